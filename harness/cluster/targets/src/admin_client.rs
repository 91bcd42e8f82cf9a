//! The admin client through which faults change the run's topic and the cluster's brokers.
//!
//! Any reachable broker may respond to a request, each within a second. A request that only one
//! broker can serve fails at once if that broker's process is stopped, because all other faults
//! wait for the response.
//!
//! A change without a response is not an error: on a busy machine, a JVM's first request of a kind
//! may time out and still be carried out. Other brokers may not know yet what the responding broker
//! reports.

mod cluster;

use admin::{Admin, AdminError, Bootstrap, NewTopic, OffsetSpec};
use inject::nodes::topic_admin::{Partition, TopicAdmin, TopicId, TopicMetadata};
use inject::process::State;
use model::admin::{ReplicaAssignment, TopicSetting};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

/// Enough for a change, which needs the metadata quorum. Callers repeat what takes longer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// For requests that are sent to every broker repeatedly, also to a stopped one. Other faults wait
/// meanwhile.
const BROKER_REQUEST_TIMEOUT: Duration = Duration::from_millis(250);

pub struct AdminClient {
    topic: String,
    /// The topic as the plan defines it.
    planned_topic: NewTopic,
    /// The ids of all nodes by name, including nodes outside the cluster.
    node_ids: BTreeMap<String, i32>,
    /// The ids of the cluster's brokers by name.
    brokers: BTreeMap<String, i32>,
    /// Brokers without a process.
    dead: BTreeSet<i32>,
    /// Brokers whose process is stopped (SIGSTOP).
    stopped: BTreeSet<i32>,
    admin: Admin,
    /// For requests to one particular broker.
    broker_admin: Admin,
}

impl AdminClient {
    pub fn new(
        planned_topic: NewTopic,
        node_ids: BTreeMap<String, i32>,
        brokers: BTreeMap<String, i32>,
        bootstrap: &Bootstrap,
    ) -> AdminClient {
        AdminClient {
            topic: planned_topic.name.clone(),
            planned_topic,
            node_ids,
            brokers,
            dead: BTreeSet::new(),
            stopped: BTreeSet::new(),
            admin: Admin::new(bootstrap, REQUEST_TIMEOUT),
            broker_admin: Admin::new(bootstrap, BROKER_REQUEST_TIMEOUT),
        }
    }

    /// Replaces the brokers that belong to the cluster.
    pub fn set_brokers(&mut self, brokers: BTreeMap<String, i32>, bootstrap: &Bootstrap) {
        self.brokers = brokers;
        self.admin = Admin::new(bootstrap, REQUEST_TIMEOUT);
        self.broker_admin = Admin::new(bootstrap, BROKER_REQUEST_TIMEOUT);
    }

    /// Sets the state of each node's process. Nodes without a process are missing in `states`.
    pub fn set_process_states(&mut self, states: &BTreeMap<String, State>) {
        let brokers_with = |matches: fn(Option<&State>) -> bool| {
            let matching = self.brokers.iter().filter(|(name, _)| matches(states.get(*name)));
            matching.map(|(_, id)| *id).collect()
        };
        self.dead = brokers_with(|state| state.is_none());
        self.stopped = brokers_with(|state| matches!(state, Some(State::Stopped { .. })));
    }

    /// All effective settings of the topic, by Kafka's names.
    pub fn settings(&mut self) -> Result<BTreeMap<String, String>, AdminError> {
        self.admin.topic_settings(&self.topic)
    }

    fn leader(&mut self, partition: u32) -> io::Result<i32> {
        match self.partition(partition)?.leader {
            leader @ 0.. => self.unless_stopped(leader),
            _ => Err(io::Error::other(format!("partition {partition} has no leader"))),
        }
    }

    /// Returns the broker, or an error if its process is stopped.
    fn unless_stopped(&self, broker: i32) -> io::Result<i32> {
        match self.stopped.contains(&broker) {
            true => Err(io::Error::other(format!("the process of broker {broker} is stopped"))),
            false => Ok(broker),
        }
    }
}

impl TopicAdmin for AdminClient {
    fn name(&self) -> &str {
        &self.topic
    }

    fn broker_id(&self, node: &str) -> Option<i32> {
        self.brokers.get(node).copied()
    }

    fn broker_ids(&self) -> Vec<i32> {
        let mut ids: Vec<i32> = self.brokers.values().copied().collect();
        ids.sort_unstable();
        ids
    }

    fn is_dead(&self, broker: i32) -> bool {
        self.dead.contains(&broker)
    }

    fn partition(&mut self, partition: u32) -> io::Result<Partition> {
        let found = self.partitions()?.into_iter().nth(partition as usize);
        found.ok_or_else(|| io::Error::other(format!("the metadata lacks partition {partition}")))
    }

    fn partitions(&mut self) -> io::Result<Vec<Partition>> {
        let topics = self.admin.topics(&[&self.topic]).map_err(io::Error::other)?;
        let mut found: Vec<_> = topics.into_iter().flat_map(|topic| topic.partitions).collect();
        found.sort_by_key(|state| state.partition);
        // Callers take the position in the list as the partition's number, so that none may be
        // missing.
        let numbers = found.iter().map(|state| state.partition);
        if !numbers.eq(0..found.len() as u32) {
            return Err(io::Error::other("the metadata lacks some of the topic's partitions"));
        }
        Ok(found.into_iter().map(to_partition).collect())
    }

    fn add_partitions(&mut self, total: u32) -> io::Result<()> {
        match self.admin.create_partitions(&self.topic, total) {
            // The topic has that many already: an earlier request succeeded, and its response was
            // lost.
            Err(AdminError::Broker { code, .. }) if code == "INVALID_PARTITIONS" => Ok(()),
            result => unless_refused(result),
        }
    }

    fn offsets(&mut self, partition: u32) -> io::Result<(i64, i64)> {
        let leader = self.leader(partition)?;
        let mut offset = |which| {
            self.admin.offset(leader, &self.topic, partition, which).map_err(io::Error::other)
        };
        let (earliest, _epoch) = offset(OffsetSpec::Earliest)?;
        let (latest, _epoch) = offset(OffsetSpec::Latest)?;
        Ok((earliest, latest))
    }

    fn fetch(&mut self, partition: u32, offset: i64) -> io::Result<()> {
        let leader = self.leader(partition)?;
        let fetched = self.broker_admin.fetch_replica(leader, &self.topic, partition, offset);
        fetched.map(drop).map_err(io::Error::other)
    }

    fn delete_records(&mut self, partition: u32, before: i64) -> io::Result<Option<i64>> {
        let leader = self.leader(partition)?;
        match self.admin.delete_records(leader, &self.topic, partition, before) {
            Ok(lowest) => Ok(lowest),
            Err(error) => unless_refused(Err(error)).map(|()| None),
        }
    }

    fn elect_unclean(&mut self, partition: u32) -> io::Result<()> {
        unless_refused(self.admin.elect_leaders(&self.topic, &[partition], true))
    }

    fn elect_preferred(&mut self, partition: u32) -> io::Result<()> {
        unless_refused(self.admin.elect_leaders(&self.topic, &[partition], false))
    }

    fn setting(&mut self, key: &str) -> io::Result<Option<TopicSetting>> {
        self.admin.topic_setting(&self.topic, key).map_err(io::Error::other)
    }

    fn change_setting(&mut self, key: &str, value: Option<&str>) -> io::Result<()> {
        unless_refused(self.admin.set_topic_setting(&self.topic, key, value))
    }

    fn reassign(&mut self, partition: u32, replicas: &[i32]) -> io::Result<()> {
        let (topic, replicas) = (self.topic.clone(), replicas.to_vec());
        let assignment = ReplicaAssignment { topic, partition, replicas };
        unless_refused(self.admin.reassign(&[assignment]))
    }

    fn cancel_reassignment(&mut self, partition: u32) -> io::Result<bool> {
        self.admin.cancel_reassignment(&self.topic, partition).map_err(io::Error::other)
    }

    fn is_reassigning(&mut self, partition: u32) -> io::Result<bool> {
        let moving = self.admin.reassignments().map_err(io::Error::other)?;
        Ok(moving.contains(&(self.topic.clone(), partition)))
    }

    fn topic_on(&mut self, broker: i32) -> io::Result<Option<TopicMetadata>> {
        let broker = self.unless_stopped(broker)?;
        let topic = self.broker_admin.topic_known_to(broker, &self.topic);
        Ok(topic.map_err(io::Error::other)?.map(|topic| TopicMetadata {
            id: *topic.id.as_bytes(),
            partitions: topic.partitions.into_iter().map(to_partition).collect(),
        }))
    }

    fn delete(&mut self, id: TopicId) -> io::Result<bool> {
        match self.admin.delete_topic_by_id(id) {
            Ok(()) => Ok(true),
            Err(AdminError::Broker { code, .. }) if code == "UNKNOWN_TOPIC_ID" => Ok(true),
            Err(error) => unless_refused(Err(error)).map(|()| false),
        }
    }

    fn create(&mut self, partitions: u32) -> io::Result<()> {
        let topic = NewTopic { partitions, ..self.planned_topic.clone() };
        match self.admin.create_topic(&topic) {
            Ok(_) => Ok(()),
            Err(AdminError::Broker { code, .. }) if code == "TOPIC_ALREADY_EXISTS" => Ok(()),
            Err(error) => unless_refused(Err(error)),
        }
    }
}

/// Returns an error only if the cluster refused the change. Without a response, or without a
/// controller that could give one, the change is indeterminate.
fn unless_refused(result: Result<(), AdminError>) -> io::Result<()> {
    let Err(error) = result else { return Ok(()) };
    match &error {
        AdminError::Broker { code, .. }
            if !["REQUEST_TIMED_OUT", "NOT_CONTROLLER"].contains(&code.as_str()) =>
        {
            Err(io::Error::other(error))
        }
        _ => {
            tracing::info!(%error, "an admin request has no answer; the change may have been made");
            Ok(())
        }
    }
}

fn to_partition(described: admin::Partition) -> Partition {
    Partition { leader: described.leader, replicas: described.replicas, isr: described.isr }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_is_not_a_refusal() {
        let (address, api) = ("n1:9092".to_string(), "ElectLeaders");
        let answered = |code: &str| AdminError::Broker {
            address: address.clone(),
            api,
            code: code.to_string(),
            error_code: 0,
            message: None,
        };
        let timeout = AdminError::TimedOut { address: address.clone(), api, within_ms: 1_000 };
        let no_broker = AdminError::NoBroker {
            addresses: address.clone(),
            last: timeout.to_string(),
            is_retriable: true,
        };
        let indeterminate =
            [timeout, no_broker, answered("REQUEST_TIMED_OUT"), answered("NOT_CONTROLLER")];
        for error in indeterminate {
            assert!(unless_refused(Err(error.clone())).is_ok(), "{error}");
        }
        let refused = unless_refused(Err(answered("INVALID_CONFIG"))).unwrap_err();
        assert_eq!(refused.to_string(), "n1:9092 returned INVALID_CONFIG for ElectLeaders");
    }
}

//! Takes the snapshot of a cluster. Only its metadata is required: every other request that fails
//! leaves a gap, which the audit reports.

mod voters;

use crate::snapshot::{
    Broker, ELR, MIN_ISR, Partition, Quorum, Settings, Snapshot, Topic, UNCLEAN, WRITE_CACHING,
};
use admin::{Admin, AdminError, Api, Bootstrap, BrokerSetting, QuorumState, TopicConfig};
use model::settings::DurabilityModel;
use plan::plan::Target;
use reports::audit::Named;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Brokers forward requests for the controller. The quorum counts as unreachable once that has
/// failed at so many brokers.
const FORWARDERS_MAX: usize = 3;
const FORWARDER_TIMEOUT: Duration = Duration::from_secs(5);
/// The settings of one topic take about 2 kB.
const TOPICS_PER_REQUEST: usize = 500;

/// Takes the snapshot. `target` adds what the cluster does not report: its durability model, and
/// further racks.
///
/// # Errors
/// The cluster's metadata cannot be read. Any other failed request only leaves a gap.
pub fn read(bootstrap: &Bootstrap, target: &Target, wall_ms: i64) -> Result<Snapshot, AdminError> {
    let mut admin = Admin::new(bootstrap, REQUEST_TIMEOUT);
    let (cluster, failed) = metadata(&mut admin)?;
    let direct = |broker: &admin::Broker| {
        (broker.id, bootstrap.at(&format!("{}:{}", broker.host, broker.port)))
    };
    let listed = cluster.brokers.iter().map(direct).collect();
    let snapshot = Snapshot {
        cluster: cluster.cluster_id.clone().unwrap_or_else(|| target.bootstrap.join(",")),
        wall_ms,
        model: target.durability.unwrap_or_default(),
        ..snapshot_from_metadata(cluster)
    };
    let mut reader = Reader { admin, listed, has_controller_failed: false, snapshot };
    for name in failed {
        let why = "the metadata has an error instead of the partitions; audit again";
        reader.add_hidden_topic(name, why);
    }
    reader.read_reassignments();
    reader.read_brokers();
    reader.read_quorum();
    reader.read_features();
    reader.read_topic_settings();
    reader.find_hidden_topics();
    add_racks(&mut reader.snapshot.racks, target.racks.as_deref().unwrap_or_default());
    Ok(reader.snapshot)
}

/// The cluster's metadata, and the names of the topics that have errors in it. One response for all
/// topics may be too large or take too long, so after an error the topics are read in pages.
fn metadata(admin: &mut Admin) -> Result<(admin::Cluster, Vec<String>), AdminError> {
    admin.cluster_and_failed_topics(None).or_else(|error| {
        let cluster = admin.cluster(Some(&[]))?;
        // Without names, this lists all topics in pages, or none if the cluster cannot do that.
        match admin.topics(&[])? {
            topics if topics.is_empty() => Err(error),
            topics => Ok((admin::Cluster { topics, ..cluster }, Vec::new())),
        }
    })
}

fn snapshot_from_metadata(cluster: admin::Cluster) -> Snapshot {
    let live: BTreeSet<i32> = cluster.brokers.iter().map(|broker| broker.id).collect();
    let mut ids = live.clone();
    ids.extend(
        cluster
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .flat_map(|partition| &partition.replicas),
    );
    let partition = |mut partition: admin::Partition| {
        partition.isr.retain(|id| live.contains(id) && !partition.offline.contains(id));
        Partition {
            number: partition.partition,
            has_leader: live.contains(&partition.leader),
            replicas: partition.replicas,
            in_sync: partition.isr,
            ..Partition::default()
        }
    };
    let topics = cluster.topics.into_iter().map(|topic| Topic {
        name: topic.name,
        is_internal: topic.internal,
        config: None,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    });
    let mut topics: Vec<Topic> = topics.collect();
    topics.sort_by(|topic, other| topic.name.cmp(&other.name));
    let broker = |id| (id, Broker { is_up: live.contains(&id), ..Broker::default() });
    let brokers = ids.into_iter().map(broker).collect();
    Snapshot { brokers, racks: cluster.racks, topics, ..Snapshot::default() }
}

/// Adds the `racks` of a cluster file: lists of node names such as `n1` or `c9`. Each is named by
/// the `broker.rack` of one of its nodes, or else by its number.
fn add_racks(racks: &mut BTreeMap<i32, String>, listed: &[Vec<String>]) {
    for (number, nodes) in (1..).zip(listed) {
        let ids = || nodes.iter().filter_map(|name| name.get(1..)?.parse::<i32>().ok());
        let reported = ids().find_map(|id| racks.get(&id).cloned());
        let name = reported.unwrap_or_else(|| format!("rack-{number}"));
        for id in ids() {
            racks.entry(id).or_insert_with(|| name.clone());
        }
    }
}

struct Reader {
    admin: Admin,
    /// The address of each broker in the metadata.
    listed: BTreeMap<i32, Bootstrap>,
    /// An earlier request for the controller has failed with a retriable error.
    has_controller_failed: bool,
    snapshot: Snapshot,
}

impl Reader {
    /// Records what could not be read. Names with the same `text` share one gap.
    fn add_gap(&mut self, name: Option<String>, text: &str) {
        let gaps = &mut self.snapshot.gaps;
        match gaps.iter_mut().find(|gap| gap.text == text) {
            Some(gap) => gap.names.extend(name),
            None => gaps.push(Named { text: text.to_string(), names: Vec::from_iter(name) }),
        }
    }

    fn add_hidden_topic(&mut self, topic: String, why: &str) {
        if self.snapshot.hidden.insert(topic.clone()) {
            self.add_gap(Some(topic), why);
        }
    }

    fn topic_index(&self, topic: &str) -> Option<usize> {
        self.snapshot.topics.binary_search_by(|known| known.name.as_str().cmp(topic)).ok()
    }

    fn read_reassignments(&mut self) {
        let all = match self.admin.describe_reassignments() {
            Ok(all) => all,
            Err(AdminError::Unsupported { .. }) => return,
            Err(error) => {
                self.has_controller_failed = error.is_retriable();
                return self.add_gap(None, &why_unread("the reassignments", "Describe", &error));
            }
        };
        for moving in all {
            let Some(at) = self.topic_index(&moving.topic) else { continue };
            let mut partitions = self.snapshot.topics[at].partitions.iter_mut();
            if let Some(partition) = partitions.find(|known| known.number == moving.partition) {
                (partition.adding, partition.removing) = (moving.adding, moving.removing);
            }
        }
    }

    fn read_brokers(&mut self) {
        // This adds only fenced brokers without replicas, which endanger nothing.
        for registered in self.admin.registered_brokers().unwrap_or_default() {
            self.snapshot.brokers.entry(registered.id).or_default();
        }
        for id in Vec::from_iter(self.snapshot.live_brokers()) {
            match self.admin.broker_settings(id).map(without_secrets) {
                Ok(settings) => {
                    self.snapshot.brokers.entry(id).or_default().settings = Some(settings)
                }
                Err(error) => {
                    let text =
                        why_unread("the defaults that topics inherit", "DescribeConfigs", &error);
                    self.add_gap(Some(format!("broker {id}")), &text);
                }
            }
        }
    }

    fn read_quorum(&mut self) {
        if matches!(self.admin.has_zookeeper(), Ok(true)) {
            self.snapshot.quorum = Quorum::ZooKeeper;
            return;
        }
        let state = match self.has_controller_failed {
            true => self.quorum_through_each_broker(),
            false => self.admin.quorum(),
        };
        let describe_again = || {
            std::thread::park_timeout(Duration::from_millis(voters::INTERVAL_MS));
            self.admin.quorum()
        };
        match state.and_then(|first| voters::confirm(first, describe_again)) {
            Ok(state) if state.voters.is_empty() => {}
            Ok(state) => {
                let is_up = |id| !state.silent_voters.contains(&id) && !self.snapshot.is_down(id);
                let voters = state.voters.iter().map(|id| (*id, is_up(*id))).collect();
                self.snapshot.quorum = Quorum::Kraft(voters);
            }
            Err(error) => {
                self.add_gap(None, &why_unread("the controller quorum", "Describe", &error))
            }
        }
    }

    /// Asks one broker after the other to describe the quorum, as the earlier failure may be that
    /// of one broker, or of one kind of request. Records the quorum as unreachable if the request
    /// fails at brokers that do respond to a request for metadata.
    fn quorum_through_each_broker(&mut self) -> Result<QuorumState, AdminError> {
        let (mut failed, mut last_error) = (Vec::new(), None);
        for (id, address) in &self.listed {
            let mut admin = Admin::new(address, FORWARDER_TIMEOUT);
            let error = match admin.quorum() {
                Err(error) if error.is_retriable() => error,
                response => return response,
            };
            if admin.cluster(Some(&[])).is_ok() {
                failed.push(*id);
                last_error = Some(error);
            }
            if failed.len() == FORWARDERS_MAX {
                break;
            }
        }
        let Some(error) = last_error else { return self.admin.quorum() };
        self.snapshot.quorum = Quorum::Unreachable(failed);
        Err(error)
    }

    fn read_features(&mut self) {
        match self.admin.feature_level(ELR) {
            Ok(level) => self.snapshot.has_elr = level.map(|level| level > 0),
            Err(error) => self.add_feature_gap(None, &error),
        }
        for id in Vec::from_iter(self.snapshot.live_brokers()) {
            match self.admin.highest_level(id, "metadata.version") {
                Ok(level) => self.snapshot.brokers.entry(id).or_default().metadata_level = level,
                Err(error) => self.add_feature_gap(Some(format!("broker {id}")), &error),
            }
        }
        // KIP-966 limits min.insync.replicas to the replication factor. It later also added
        // DescribeTopicPartitions and this setting, so a broker with either has the limit.
        let mut brokers = self.snapshot.brokers.values();
        self.snapshot.caps_min_isr = brokers
            .any(|broker| broker.setting("max.request.partition.size.limit").is_some())
            || self.admin.require(Api::DESCRIBE_TOPIC_PARTITIONS).is_ok();
    }

    fn add_feature_gap(&mut self, name: Option<String>, error: &AdminError) {
        self.snapshot.has_unread_features = true;
        self.add_gap(name, &why_unread("the features", "Describe", error));
    }

    fn read_topic_settings(&mut self) {
        let why = |error: &AdminError| why_unread("the settings", "DescribeConfigs", error);
        let mut topics = std::mem::take(&mut self.snapshot.topics);
        for chunk in topics.chunks_mut(TOPICS_PER_REQUEST) {
            let names: Vec<&str> = chunk.iter().map(|topic| topic.name.as_str()).collect();
            let mut response = self.admin.topic_configs(&names, &[MIN_ISR, UNCLEAN, WRITE_CACHING]);
            for topic in chunk {
                let text = match response.as_mut().map(|all| all.remove(&topic.name)) {
                    Ok(Some(Ok(config))) if is_complete(&config, self.snapshot.model) => {
                        topic.config = Some(config);
                        continue;
                    }
                    Ok(Some(Err(error))) => why(&error),
                    Err(error) => why(error),
                    Ok(_) => format!(
                        "the cluster does not report {MIN_ISR} and {UNCLEAN}; if it is not Apache \
                         Kafka, set `durability` in a cluster file"
                    ),
                };
                self.add_gap(Some(topic.name.clone()), &text);
            }
        }
        self.snapshot.topics = topics;
    }

    /// Records the topics that are on the brokers' disks, but not in the metadata: that silently
    /// omits the topics that the account may not describe.
    fn find_hidden_topics(&mut self) {
        let mut brokers = self.snapshot.brokers.values().filter(|broker| broker.is_up);
        let has_no_acls = brokers.all(|broker| broker.setting("authorizer.class.name") == Some(""));
        if has_no_acls {
            return;
        }
        let mut stored = BTreeSet::new();
        for id in Vec::from_iter(self.snapshot.live_brokers()) {
            match self.admin.topics_stored_on(id) {
                Ok(topics) => stored.extend(topics),
                Err(error) => {
                    let text = why_unread("whether ACLs hide topics", "Describe", &error);
                    self.add_gap(Some(format!("broker {id}")), &text);
                }
            }
        }
        stored.retain(|name| name != "__cluster_metadata" && self.topic_index(name).is_none());
        for name in stored {
            let why = "on the brokers' disks, but not in the metadata that the account gets; grant \
                       it Describe and DescribeConfigs on the topics";
            self.add_hidden_topic(name, why);
        }
    }
}

fn is_complete(config: &TopicConfig, model: DurabilityModel) -> bool {
    let value = |name| config.own.get(name).or(config.inherited.get(name));
    let has_minimum = value(MIN_ISR).is_some_and(|value| value.trim().parse::<usize>().is_ok());
    model != DurabilityModel::Isr || has_minimum && value(UNCLEAN).is_some()
}

/// Kafka hides secrets itself, but other implementations may not.
fn without_secrets(settings: BTreeMap<String, BrokerSetting>) -> Settings {
    let public = settings.into_iter().filter(|(name, _)| !plan::external::is_secret(name));
    public.filter_map(|(name, setting)| Some((name, setting.value?))).collect()
}

/// The text of the gap that a failed request leaves. `right`: the operation that an ACL has to
/// allow for it.
fn why_unread(what: &str, right: &str, error: &AdminError) -> String {
    if error.has_code("TOPIC_AUTHORIZATION_FAILED") {
        format!("the account may not read {what}; grant it {right} on the topics")
    } else if error.has_code("CLUSTER_AUTHORIZATION_FAILED") {
        format!("the account may not read {what}; grant it {right} on the cluster")
    } else {
        format!("cannot read {what}: {error}")
    }
}

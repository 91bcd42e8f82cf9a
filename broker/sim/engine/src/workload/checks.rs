//! Checks of what the clients of a schedule observed, apart from the history.

use super::{Workload, operator};
use crate::simulation::Simulation;
use crate::workload::{copies, share_groups};
use model::cluster::Observation;
use sim_clients::{AnyClient, Consumer, LostCommit, LostEpoch};
use std::collections::BTreeMap;
use wire::names::{CONSUMER_OFFSETS_TOPIC, coordinator_partition};

const MS: u64 = 1_000_000;

/// The first findings of each process of a client.
#[derive(Default)]
pub(super) struct Findings {
    protocol_errors: Vec<String>,
    late_commits: Vec<String>,
}

impl Workload {
    /// Fails the schedule if a share group did not get its records as it should have.
    pub fn check_share_groups(&self, sim: &mut Simulation) {
        let groups: BTreeMap<&str, usize> = self
            .scenario
            .share_consumers
            .iter()
            .map(|consumer| (consumer.group.as_str(), consumer.topic))
            .collect();
        for (group, topic) in groups {
            let target = self.target(topic);
            let settings = self.scenario.groups.get(group);
            share_groups::check(sim, (group, settings), &target, &self.share_observations.lock());
        }
    }

    /// The partitions that no member of their consumers' group reads. Members with other partitions
    /// make progress anyway.
    pub(super) fn unread_partitions(&self, sim: &Simulation) -> Vec<String> {
        let mut is_read: BTreeMap<(&str, u32), bool> = BTreeMap::new();
        for host in self.clients() {
            let Some(AnyClient::Consumer(consumer)) = sim.client(host) else { continue };
            for (group, partition, reads) in consumer.group_partitions() {
                *is_read.entry((group, partition)).or_default() |= reads;
            }
        }
        let unread = is_read.into_iter().filter(|(_, is_read)| !is_read);
        unread
            .map(|((group, partition), _)| {
                format!("no member of {group} reads partition {partition}")
            })
            .collect()
    }

    /// Fails the schedule if a group did not copy its input exactly once.
    pub fn check_copies(&self, sim: &mut Simulation) {
        let groups: BTreeMap<&str, (usize, usize)> = self
            .scenario
            .copiers
            .iter()
            .filter_map(|copier| {
                let topics = (copier.consumer.topic, copier.producer.topic);
                Some((copier.consumer.group.as_deref()?, topics))
            })
            .collect();
        for (group, (from, to)) in groups {
            let topics = (&self.target(from), &self.target(to));
            copies::check(sim, group, topics, &self.commits);
        }
    }

    /// Notes what the process on this host has found and reached. Called once for each process.
    pub(super) fn collect_findings(&mut self, index: usize, host: u16, sim: &mut Simulation) {
        let Some(client) = sim.client(host) else { return };
        let protocol_error = client.as_client().protocol_errors().first().cloned();
        let member = client.group_member();
        let late = member.and_then(|member| member.late_commits().first().cloned());
        let assigned = member.map_or(0, Consumer::assignments);
        let restarts = member.map_or(0, Consumer::static_restarts);
        let refused = match client {
            AnyClient::Copier(copier) => copier.offsets_refused(),
            _ => 0,
        };
        let (from_followers, returned) = member.map_or((0, 0), Consumer::follower_reads);
        sim.coverage.add("group: joined", assigned);
        sim.coverage.add("group: static member restarted", restarts);
        sim.coverage.add("consumer: read from a follower", from_followers);
        sim.coverage.add("consumer: returned to the leader", returned);
        sim.coverage.add("transaction: group offsets refused", refused);
        let name = self.name(index);
        self.findings
            .protocol_errors
            .extend(protocol_error.map(|error| format!("{name}: {error}")));
        self.findings.late_commits.extend(late.map(|late| format!("{name}: {late}")));
    }

    /// Fails the schedule for protocol violations, lost committed offsets and member epochs,
    /// partitions with two members, and commits of members that had lost the partition.
    pub(super) fn check_clients(&mut self, sim: &mut Simulation) {
        // A group whose last records were lost repeats generations or epochs that its members had
        // before.
        let may_have_forgotten = sim.monitor().may_have_lost(CONSUMER_OFFSETS_TOPIC);
        self.check_admins(sim);
        operator::check(sim);
        for (index, host) in self.clients().into_iter().enumerate() {
            self.collect_findings(index, host, sim);
        }
        if let Some(error) = self.findings.protocol_errors.first() {
            sim.fail("protocol", error.clone());
        }
        if let Some(late) = self.findings.late_commits.first().filter(|_| !may_have_forgotten) {
            sim.fail("generation-over", late.clone());
        }
        if let Some(found) = self.commits.two_owners().first().filter(|_| !may_have_forgotten) {
            sim.fail("two-owners", found.clone());
        }
        let lost = self
            .commits
            .lost_epochs()
            .into_iter()
            .find(|lost| !is_replaced(sim, &lost.group, lost.broker, lost.response_ns));
        if let Some(LostEpoch { broker, response_ns, group, epoch }) =
            lost.filter(|_| !may_have_forgotten)
        {
            let detail = format!(
                "group {group}: a member was told epoch {epoch}, but at {} ms broker {broker} did \
                 not know it",
                response_ns / MS
            );
            sim.fail("member-epoch-lost", detail);
        }
        let is_replaced = |lost: &LostCommit| {
            is_replaced(sim, &lost.group, lost.read.broker, lost.read.response_ns)
        };
        let lost = self.commits.lost().into_iter().find(|lost| !is_replaced(lost));
        if let Some(LostCommit { read, group, partition, committed, returned }) = lost
            && !may_have_forgotten
        {
            let returned = returned.map_or_else(|| "no offset".to_owned(), |at| at.to_string());
            let committed = match committed {
                Some(offset) => format!("{offset} was committed"),
                None => "no such offset was committed since the topic was created".to_owned(),
            };
            let detail = format!(
                "group {group}: {committed} for partition {partition}, but at {} ms broker {} \
                 returned {returned}",
                read.response_ns / MS,
                read.broker
            );
            sim.fail("committed-offset-lost", detail);
        }
    }
}

/// Whether the broker no longer led the group's partition when it responded. As in Kafka, a
/// coordinator that has not learned of its successor responds with the offsets and epochs that it
/// knows.
pub(super) fn is_replaced(sim: &Simulation, group: &str, broker: i32, response_ns: u64) -> bool {
    let offsets = sim.observer.partitions().filter(|state| state.topic == CONSUMER_OFFSETS_TOPIC);
    let Ok(count @ 1..) = i32::try_from(offsets.count()) else { return false };
    let partition = coordinator_partition(group, count).cast_unsigned();
    let response_ms = response_ns / MS;
    let mut leaders =
        sim.observer.observations.iter().filter_map(|observation| match observation {
            Observation::Partition(state)
                if (state.topic.as_str(), state.partition)
                    == (CONSUMER_OFFSETS_TOPIC, partition)
                    && state.at_ms <= response_ms
                    && state.leader >= 0 =>
            {
                Some(state.leader)
            }
            _ => None,
        });
    leaders.next_back().is_some_and(|leader| leader != broker)
}

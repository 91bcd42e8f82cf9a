//! Determines which faults overlapped with writes.
//!
//! A fault on a broker overlaps with writes if the broker led a partition, or was an in-sync
//! follower of it, while sends to that partition were in flight. Faults on the topic count for the
//! partitions that they change. Faults on clients and on dedicated controllers count for every
//! partition: clients write to all of them, and a controller elects all leaders. Only partitions
//! with acknowledged records count, or with acks=0 partitions with sends.

use crate::Inputs;
use crate::timeline::Timeline;
use model::facts::LogFacts;
use model::fault::{FaultRecord, Role};
use std::collections::BTreeMap;

/// Numbers of confirmed faults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Overlap {
    /// Faults that overlapped with writes.
    pub(crate) faults: u64,
    /// Those of them that hit a leader or an in-sync follower, by the name of the fault.
    pub(crate) on_replicas: BTreeMap<String, u64>,
}

pub(crate) fn overlap(inputs: &Inputs) -> Overlap {
    let is_written = |log: &&LogFacts| log.ok + log.unacknowledged > 0;
    let logs = inputs.facts.logs.iter().filter(is_written);
    let logs: Vec<_> = logs.map(|log| (log, Timeline::new(log, inputs))).collect();
    let mut overlap = Overlap::default();
    for fault in inputs.confirmed_faults() {
        let from_ms = fault.asked_ms.or(fault.confirmed_ms).unwrap_or_default();
        let to_ms = fault.cleared_ms.unwrap_or(u64::MAX);
        let is_in_flight = |(from, to): &(u64, u64)| *from <= to_ms && *to >= from_ms;
        let with_sends =
            || logs.iter().filter(|(log, _)| log.in_flight_ms.iter().any(is_in_flight));
        let is_on_replica = is_on_brokers(fault)
            && with_sends().any(|(_, timeline)| {
                let leaders = timeline.leaders(from_ms, to_ms);
                let in_sync = timeline.in_sync(from_ms, to_ms).unwrap_or_default();
                let mut brokers = fault.sides().filter_map(|node| inputs.brokers.get(node));
                brokers.any(|broker| leaders.contains(broker) || in_sync.contains(broker))
            });
        let is_on_log = with_sends().any(|(log, _)| concerns(fault, log, inputs));
        if is_on_replica {
            *overlap.on_replicas.entry(fault.name.clone()).or_default() += 1;
        }
        overlap.faults += u64::from(is_on_replica || is_on_log);
    }
    overlap
}

pub(crate) fn is_on_brokers(fault: &FaultRecord) -> bool {
    !is_on_clients(fault) && !is_on_topic(fault)
}

fn is_on_clients(fault: &FaultRecord) -> bool {
    fault.role.is_of_clients()
}

fn is_on_topic(fault: &FaultRecord) -> bool {
    matches!(fault.role, Role::Partition | Role::Topic)
}

/// Whether a fault that is not on a broker counts for this log.
fn concerns(fault: &FaultRecord, log: &LogFacts, inputs: &Inputs) -> bool {
    if is_on_topic(fault) {
        let name = format!("{}-{}", log.topic, log.log.partition);
        return fault.nodes.iter().any(|node| *node == log.topic || *node == name);
    }
    let is_controller = |node: &String| !inputs.brokers.contains_key(node);
    is_on_clients(fault) || fault.nodes.iter().any(is_controller)
}

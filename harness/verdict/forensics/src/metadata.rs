//! The leaders and ISRs of partitions over time, from the records of the metadata log.

use model::cluster::{Observation, PartitionState};
use std::collections::BTreeMap;
use uuid::Uuid;
use wire::metadata::{MetadataRecord, PartitionChangeRecord, PartitionRecord};

/// Smaller contradictions between a controller's clock and the observer are not corrected: brokers
/// learn of changes at different times.
const CLOCK_TOLERANCE_MS: i64 = 1_000;

/// The state of a partition from `at_ms` on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionChange {
    pub at_ms: u64,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    /// Eligible leader replicas (KIP-966).
    pub elr: Vec<i32>,
    /// The broker id of the leader; -1 if there is none.
    pub leader: i32,
    pub leader_epoch: i32,
}

/// Collects the changes of some partitions from the metadata log.
pub struct MetadataHistory {
    partitions: BTreeMap<(Uuid, i32), Vec<PartitionChange>>,
}

impl MetadataHistory {
    /// Collects the changes of these partitions, given by topic id and number.
    pub fn new(partitions: impl IntoIterator<Item = ([u8; 16], u32)>) -> MetadataHistory {
        let key = |(id, partition): ([u8; 16], u32)| {
            Some((Uuid::from_bytes(id), i32::try_from(partition).ok()?))
        };
        let wanted = partitions.into_iter().filter_map(key);
        MetadataHistory { partitions: wanted.map(|key| (key, Vec::new())).collect() }
    }

    /// Adds a record. Feed the records in the order of the log, those of a snapshot first.
    pub fn feed(&mut self, record: &MetadataRecord, at_ms: u64) {
        match record {
            MetadataRecord::Partition(record) => {
                let known = self.partitions.get_mut(&(record.topic_id, record.partition_id));
                let Some(changes) = known else { return };
                changes.push(created(record, at_ms));
            }
            MetadataRecord::PartitionChange(record) => {
                let known = self.partitions.get_mut(&(record.topic_id, record.partition_id));
                let Some(changes) = known else { return };
                // Without the state before it, a change has no leader epoch.
                let Some(last) = changes.last() else { return };
                let next = changed(last, record, at_ms);
                changes.push(next);
            }
            _ => {}
        }
    }

    /// The changes of a partition, oldest first.
    pub fn take(&mut self, topic_id: [u8; 16], partition: u32) -> Vec<PartitionChange> {
        let partition = i32::try_from(partition).unwrap_or(-1);
        self.partitions.remove(&(Uuid::from_bytes(topic_id), partition)).unwrap_or_default()
    }
}

fn created(record: &PartitionRecord, at_ms: u64) -> PartitionChange {
    PartitionChange {
        at_ms,
        replicas: record.replicas.clone(),
        isr: record.isr.clone(),
        elr: record.eligible_leader_replicas.clone(),
        leader: record.leader,
        leader_epoch: record.leader_epoch,
    }
}

/// The state after a change record. Such records contain no leader epoch: each one that sets the
/// leader, even to the same one or to none, increments it (Kafka's `PartitionRegistration.merge`).
fn changed(last: &PartitionChange, record: &PartitionChangeRecord, at_ms: u64) -> PartitionChange {
    let or_last = |new: &Option<Vec<i32>>, last: &Vec<i32>| new.as_ref().unwrap_or(last).clone();
    PartitionChange {
        at_ms,
        replicas: or_last(&record.replicas, &last.replicas),
        isr: or_last(&record.isr, &last.isr),
        elr: or_last(&record.eligible_leader_replicas, &last.elr),
        leader: record.leader.unwrap_or(last.leader),
        leader_epoch: last.leader_epoch + i32::from(record.leader.is_some()),
    }
}

/// Completes the changes of a partition with what the run's observer saw.
///
/// The observer's states replace those that the metadata log does not contain any more, or all of
/// them if it could not be read. They also correct the times of controllers with a wrong clock: the
/// observer cannot see a leader epoch before it began.
pub fn with_observations(
    mut changes: Vec<PartitionChange>,
    observations: &[Observation],
    topic: &str,
    partition: u32,
    topic_id: [u8; 16],
) -> Vec<PartitionChange> {
    let states = observations.iter().filter_map(|observation| match observation {
        Observation::Partition(state) => Some(state),
        _ => None,
    });
    let states = states.filter(|state| state.topic == topic && state.partition == partition);
    let mut states: Vec<&PartitionState> = states.collect();
    // The observer names the id of a topic only after it was re-created.
    let id = states.iter().find_map(|state| state.recreated_id.filter(|id| *id == topic_id));
    states.retain(|state| state.recreated_id == id);

    correct_times(&mut changes, &states);
    let first_epoch = changes.first().map_or(i32::MAX, |first| first.leader_epoch);
    let earlier = states.iter().filter(|state| state.leader_epoch < first_epoch);
    earlier.map(|state| observed(state)).chain(changes).collect()
}

/// Shifts the changes of each leader epoch by the error of the controller's clock. No change gets
/// an earlier time than the one before it.
fn correct_times(changes: &mut [PartitionChange], states: &[&PartitionState]) {
    let (mut epoch, mut wrong_by_ms, mut latest_ms) = (None, 0, 0);
    for change in changes {
        if epoch != Some(change.leader_epoch) {
            epoch = Some(change.leader_epoch);
            wrong_by_ms = clock_error_ms(change, states);
        }
        latest_ms = change.at_ms.saturating_add_signed(-wrong_by_ms).max(latest_ms);
        change.at_ms = latest_ms;
    }
}

/// By how much the time of a leader epoch's first change is too late, or too early if negative; 0
/// if the observations do not contradict it.
fn clock_error_ms(change: &PartitionChange, states: &[&PartitionState]) -> i64 {
    let first = states.iter().find(|state| state.leader_epoch >= change.leader_epoch);
    let before = states.iter().rfind(|state| state.leader_epoch < change.leader_epoch);
    let error_ms = |seen_ms: u64| change.at_ms.cast_signed() - seen_ms.cast_signed();
    let too_late = first.map(|state| error_ms(state.at_ms)).filter(|ms| *ms > CLOCK_TOLERANCE_MS);
    let too_early =
        before.map(|state| error_ms(state.at_ms)).filter(|ms| *ms < -CLOCK_TOLERANCE_MS);
    too_late.or(too_early).unwrap_or(0)
}

fn observed(state: &PartitionState) -> PartitionChange {
    PartitionChange {
        at_ms: state.at_ms,
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        elr: state.elr.clone(),
        leader: state.leader,
        leader_epoch: state.leader_epoch,
    }
}

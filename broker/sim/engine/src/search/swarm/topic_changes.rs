//! Reassigns partitions in some schedules, deletes records in others, and deletes topics and
//! creates them again in others, while other faults are injected. The draws of other modules are
//! not affected.

use super::log_directories::LOG_DIRS;
use super::{Draw, features, log};
use scenario::{FaultKind, Scenario, ScheduledFault};

const REASSIGNED_PERCENT: u64 = 20;
const CANCELLED_PERCENT: u64 = 15;
const RECREATED_PERCENT: u64 = 8;
const DELETED_PERCENT: u64 = 15;

pub(super) fn draw(scenario: &mut Scenario) {
    reassign(scenario);
    recreate(scenario);
}

/// Deletes records, where no other client needs them later.
pub(super) fn delete_records(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "deleted records");
    let policy = scenario.topics[0].properties.get("cleanup.policy");
    if !draw.feature(scenario, DELETED_PERCENT) && policy.is_none_or(|policy| policy == "compact") {
        return;
    }
    for _ in 0..draw.between(1, 4) {
        let (topic, partition) = log(&mut draw, scenario);
        if !may_delete_records(scenario, topic) {
            continue;
        }
        let at_ms = draw.between(0, scenario.phases.faults_ms);
        let percent = draw.of(&[10, 50, 90, 100, 100]);
        let kind = FaultKind::DeleteRecords { topic, partition, percent };
        scenario.faults.push(ScheduledFault::at(at_ms, 0, kind));
    }
}

/// The administrator cannot delete records of a topic that is only compacted.
fn may_delete_records(scenario: &Scenario, topic: usize) -> bool {
    let policy = scenario.topics[topic].properties.get("cleanup.policy");
    !scenario.is_copied(topic) && policy.is_none_or(|policy| policy != "compact")
}

/// Any change of a partition that an administrator can request, for a moment that the caller has
/// chosen.
pub(super) fn any(draw: &mut Draw, scenario: &Scenario, topic: usize, partition: u32) -> FaultKind {
    let brokers = scenario.cluster.brokers;
    let count = scenario.topics[topic].partitions + 1;
    let (key, value) = ("segment.ms".to_owned(), draw.scaled(50, 2_000).to_string());
    let mut changes = vec![
        (3, FaultKind::ElectPreferred),
        (1, FaultKind::AlterTopic { topic, key, value }),
        (1, FaultKind::CreatePartitions { topic, count }),
    ];
    if brokers > 1 {
        let replicas = some_brokers(draw, brokers);
        changes.push((4, FaultKind::Reassign { topic, partition, replicas }));
        changes.push((1, FaultKind::Reassign { topic, partition, replicas: Vec::new() }));
    }
    if may_delete_records(scenario, topic) {
        let percent = draw.of(&[50, 90, 100]);
        changes.push((4, FaultKind::DeleteRecords { topic, partition, percent }));
    }
    if features::DIRECTORIES(scenario) {
        let broker = u16::try_from(draw.between(1, brokers.into())).expect("few brokers");
        let log_dir = draw.of(&LOG_DIRS).to_owned();
        changes.push((6, FaultKind::MoveReplica { topic, partition, broker, log_dir }));
    }
    // Their checks need the records of one topic.
    if scenario.copiers.is_empty() && scenario.share_consumers.is_empty() {
        changes.push((1, FaultKind::RecreateTopic { topic }));
    }
    draw.weighted(&changes)
}

fn recreate(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "recreated topics");
    if draw.feature(scenario, RECREATED_PERCENT) {
        let topic = draw.between(0, scenario.topics.len() as u64 - 1) as usize;
        let at_ms = draw.between(0, scenario.phases.faults_ms);
        scenario.faults.push(ScheduledFault::at(at_ms, 0, FaultKind::RecreateTopic { topic }));
    }
}

fn reassign(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "reassignments");
    if scenario.cluster.brokers < 2 || !draw.feature(scenario, REASSIGNED_PERCENT) {
        return;
    }
    // Few partitions, so that one reassignment often meets another.
    let (topic, partition) = log(&mut draw, scenario);
    for _ in 0..draw.between(1, 5) {
        let replicas = match draw.percent(CANCELLED_PERCENT) {
            true => Vec::new(),
            false => some_brokers(&mut draw, scenario.cluster.brokers),
        };
        let at_ms = draw.between(0, scenario.phases.faults_ms);
        let kind = FaultKind::Reassign { topic, partition, replicas };
        scenario.faults.push(ScheduledFault::at(at_ms, 0, kind));
    }
}

/// One to three brokers in random order.
pub(super) fn some_brokers(draw: &mut Draw, brokers: u16) -> Vec<u16> {
    let mut left: Vec<u16> = (1..=brokers).collect();
    let count = draw.between(1, left.len().min(3) as u64);
    (0..count).map(|_| left.swap_remove(draw.0.below(left.len() as u64) as usize)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the first schedule from this seed on with nothing but this change of the first topic.
    fn holds(seed: u64, kind: FaultKind) {
        let mut scenario = (seed..)
            .map(crate::search::swarm::broad)
            .find(|scenario| {
                scenario.cluster.brokers >= 3 && scenario.topics[0].replication_factor == 3
            })
            .expect("most clusters have three brokers");
        scenario.faults = vec![ScheduledFault::at(500, 0, kind)];
        let outcome = crate::run::run(&scenario, false);
        assert_eq!(outcome.failure, None, "seed {}", scenario.seed);
        assert!(outcome.acknowledged > 0);
    }

    #[test]
    fn clients_continue_in_a_topic_that_was_created_again() {
        (0..3).for_each(|index| holds(10 * index, FaultKind::RecreateTopic { topic: 0 }));
    }

    #[test]
    fn records_are_deleted_up_to_the_requested_offset() {
        for percent in [50, 100] {
            holds(0, FaultKind::DeleteRecords { topic: 0, partition: 0, percent });
        }
    }

    #[test]
    fn a_reassigned_partition_keeps_its_records() {
        for replicas in [vec![3], vec![2, 1], vec![3, 1, 2]] {
            holds(0, FaultKind::Reassign { topic: 0, partition: 0, replicas });
        }
    }
}

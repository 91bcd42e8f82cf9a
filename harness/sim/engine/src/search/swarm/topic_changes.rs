//! Reassigns partitions in some schedules, deletes records in others, and deletes topics and
//! creates them again in others, while other faults are injected. The draws of other modules are
//! not affected.

use super::{Draw, log};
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
        let properties = &scenario.topics[topic].properties;
        // The administrator cannot delete records of a topic that is only compacted.
        if scenario.is_copied(topic)
            || properties.get("cleanup.policy").is_some_and(|policy| policy == "compact")
        {
            continue;
        }
        let at_ms = draw.between(0, scenario.phases.faults_ms);
        let percent = draw.of(&[10, 50, 90, 100, 100]);
        let kind = FaultKind::DeleteRecords { topic, partition, percent };
        scenario.faults.push(ScheduledFault::at(at_ms, 0, kind));
    }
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

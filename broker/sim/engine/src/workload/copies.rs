//! Checks that a group that copies a topic in transactions copied each record exactly once, when
//! the logs were read.
//!
//! In each partition, the copies that read_committed readers receive are those of the records below
//! the group's committed offset, in the same order. Not checked: partitions of which a replaced
//! coordinator returned an old committed offset, because it had not learned of its successor. As
//! with Apache Kafka, a copier that starts from it copies records again.

use super::checks::is_replaced;
use crate::simulation::Simulation;
use model::history::LogRef;
use sim_clients::{CommittedOffsets, LostCommit, Target};
use std::collections::BTreeSet;
use wire::names::{CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};

/// Fails the schedule for the first partition whose copies are wrong. Without the faults' permitted
/// losses, there are none.
pub(super) fn check(
    sim: &mut Simulation,
    group: &str,
    (from, to): (&Target, &Target),
    commits: &CommittedOffsets,
) {
    let topics = [CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC];
    if topics.iter().any(|topic| sim.monitor().may_have_lost(topic)) {
        return;
    }
    for partition in 0..from.partitions {
        let is_lost = |target: &Target| {
            sim.monitor().has_permitted_loss(&format!("{}-{partition}", target.name))
        };
        let Some((read, committed)) = commits.latest(group, partition) else { continue };
        let is_stale = |lost: &LostCommit| {
            (lost.group.as_str(), lost.partition) == (group, partition)
                && is_replaced(sim, group, lost.read.broker, lost.read.response_ns)
        };
        if commits.lost().iter().any(is_stale) {
            continue;
        }
        if is_lost(from) || is_lost(to) || is_replaced(sim, group, read.broker, read.response_ns) {
            continue;
        }
        let records = sim.history.final_records.as_ref();
        let records = records.and_then(|all| all.get(&LogRef { topic: from.topic, partition }));
        let copies = sim.history.final_copies.get(&LogRef { topic: to.topic, partition });
        let copies: Vec<i64> =
            copies.into_iter().flat_map(|copies| copies.values()).copied().collect();
        let nothing = BTreeSet::new();
        let committed = committed.unwrap_or(0);
        if let Some(problem) = difference(records.unwrap_or(&nothing), committed, &copies) {
            let name = format!("{}-{partition}", from.name);
            sim.fail(
                "exactly-once",
                format!("group {group} committed offset {committed} of {name}, but {problem}"),
            );
            return;
        }
    }
}

/// How the copies differ from the records below the committed offset.
fn difference(records: &BTreeSet<i64>, committed: i64, copies: &[i64]) -> Option<String> {
    let mut required = records.range(..committed);
    let mut copied = BTreeSet::new();
    for copy in copies {
        let next = required.next();
        if next == Some(copy) {
            copied.insert(copy);
            continue;
        }
        return Some(match next {
            _ if copied.contains(copy) => format!("the record at offset {copy} was copied twice"),
            Some(next) => format!("the record at offset {copy} was copied before that at {next}"),
            None => format!("the record at offset {copy} was copied"),
        });
    }
    required.next().map(|missing| format!("the record at offset {missing} was not copied"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_record_below_the_committed_offset_is_copied_once() {
        // Offset 5 has an end marker.
        let records = BTreeSet::from([3, 4, 6, 7]);
        let problem = |committed, copies: &[i64]| difference(&records, committed, copies);
        assert_eq!(problem(7, &[3, 4, 6]), None);
        assert_eq!(problem(5, &[3, 4]), None);
        assert_eq!(problem(0, &[]), None);
        let found = |committed, copies: &[i64]| problem(committed, copies).unwrap_or_default();
        assert!(found(7, &[3, 4]).contains("offset 6 was not copied"));
        assert!(found(7, &[3, 4, 6, 7]).contains("offset 7 was copied"));
        assert!(found(7, &[3, 4, 4, 6]).contains("offset 4 was copied twice"));
        assert!(found(7, &[3, 6, 4]).contains("offset 6 was copied before that at 4"));
    }
}

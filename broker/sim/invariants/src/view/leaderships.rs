//! Which broker led each partition when, as the broker itself knew it, and where its log began.
//!
//! A replaced leader responds to clients until it learns of its successor. So what a client
//! observes is explained by the leader epoch of the broker that responded, not by that of the
//! metadata.

use super::state::{LogId, PartitionState};
use std::collections::BTreeMap;

/// The process, and the leader epoch.
type Term = Option<(u32, i32)>;

#[derive(Default)]
pub struct Leaderships {
    /// Each change, with its time.
    terms: BTreeMap<(u16, LogId), Vec<(u64, Term)>>,
    log_starts: BTreeMap<(u16, LogId), Vec<(u64, i64)>>,
}

fn term(state: &PartitionState) -> Term {
    state.is_leader().then_some((state.incarnation, state.leader_epoch))
}

impl Leaderships {
    /// A replica's state changed.
    pub fn note(
        &mut self,
        now_ns: u64,
        node: u16,
        before: Option<&PartitionState>,
        now: &PartitionState,
    ) {
        if before.and_then(term) != term(now) {
            self.terms.entry((node, now.id)).or_default().push((now_ns, term(now)));
        }
        if before.is_none_or(|before| before.log_start_offset != now.log_start_offset) {
            self.log_starts.entry((node, now.id)).or_default().push((now_ns, now.log_start_offset));
        }
    }

    /// The log start offset of the broker's replica at this time. It may be above that of the next
    /// leader.
    pub fn log_start(&self, node: u16, id: LogId, at_ns: u64) -> i64 {
        let mut starts = self.log_starts.get(&(node, id)).into_iter().flatten();
        starts.rfind(|(since_ns, _)| *since_ns <= at_ns).map_or(0, |(_, offset)| *offset)
    }

    /// The highest leader epoch in which any broker has led the partition until this time.
    pub fn latest_epoch(&self, id: LogId, at_ns: u64) -> Option<i32> {
        let terms = self
            .terms
            .iter()
            .filter(|((_, topic_id), _)| *topic_id == id)
            .flat_map(|(_, terms)| terms);
        let begun = terms.filter(|(since_ns, _)| *since_ns <= at_ns);
        begun.filter_map(|(_, term)| term.map(|(_, epoch)| epoch)).max()
    }

    /// The leader epoch of the broker during this whole time. `None`: it did not lead the
    /// partition, or its epoch changed.
    pub fn epoch(&self, node: u16, id: LogId, (from_ns, to_ns): (u64, u64)) -> Option<i32> {
        let terms = self.terms.get(&(node, id))?;
        let at = terms.partition_point(|(since_ns, _)| *since_ns <= from_ns).checked_sub(1)?;
        let is_over = terms.get(at + 1).is_some_and(|(since_ns, _)| *since_ns <= to_ns);
        terms[at].1.filter(|_| !is_over).map(|(_, epoch)| epoch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::LOG;
    use node::inspect::ReplicaRole;

    #[test]
    fn an_epoch_lasts_until_the_broker_learns_of_another() {
        let mut leaderships = Leaderships::default();
        let mut before = PartitionState::new(LOG);
        for (now_ns, role, leader_epoch) in [
            (10, ReplicaRole::Leader, 3),
            (20, ReplicaRole::Follower, 4),
            (30, ReplicaRole::Leader, 5),
        ] {
            let now = PartitionState { role, leader_epoch, ..before };
            leaderships.note(now_ns, 1, Some(&before), &now);
            before = now;
        }
        let epoch = |from_ns, to_ns| leaderships.epoch(1, LOG, (from_ns, to_ns));
        assert_eq!((epoch(5, 12), epoch(10, 19), epoch(19, 20)), (None, Some(3), None));
        assert_eq!((epoch(21, 22), epoch(19, 31), epoch(40, 50)), (None, None, Some(5)));
        assert_eq!(leaderships.epoch(2, LOG, (40, 50)), None);
    }
}

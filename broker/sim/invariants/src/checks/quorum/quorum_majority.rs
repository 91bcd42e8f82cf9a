//! The quorum leader commits only records that a majority of the voters has on disk.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::{METADATA, Members, QuorumState};

pub struct QuorumMajority;

impl Invariant for QuorumMajority {
    fn name(&self) -> &'static str {
        "quorum-majority"
    }

    fn source(&self) -> &'static str {
        "Ongaro, Raft dissertation, 3.6.2; KIP-595; Kafka's \
         RaftEventSimulationTest.MajorityReachedHighWatermark"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Quorum]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Quorum { node, before, now } = event else { return Ok(()) };
        let partition_changed =
            before.is_none_or(|before| before.high_watermark < now.high_watermark);
        if !now.is_leader || !partition_changed || now.high_watermark <= 0 {
            return Ok(());
        }
        let has = |node: &u16| {
            let quorum = view.nodes.get(node).and_then(|state| state.quorum);
            // A voter may not know yet that it was added, or may know that it was removed by a
            // later record.
            let counts = |quorum: &QuorumState| quorum.is_voter || !quorum.voters.contains(*node);
            let durable = quorum.filter(counts).map_or(-1, |quorum| quorum.durable_offset);
            durable.max(view.losses.had(*node, METADATA)) >= now.high_watermark
        };
        let holders = |voters: Members| voters.iter().filter(has).count();
        let is_majority = |voters: Members| holders(voters) > voters.count() / 2;
        // The leader may have changed the voters after the commit, in the same step.
        if is_majority(now.voters) || before.is_some_and(|before| is_majority(before.voters)) {
            return Ok(());
        }
        let count = holders(now.voters);
        Err(format!(
            "quorum leader n{node} committed metadata up to offset {}, which only {count} of {} \
             voters have on disk",
            now.high_watermark,
            now.voters.count()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    fn synced(fixture: &mut Fixture, node: u16, offset: i64) -> CheckResult {
        fixture.quorum(node, |quorum| quorum.durable_offset = offset)
    }

    #[test]
    fn metadata_needs_a_majority_to_commit() {
        let mut fixture = Fixture::with_invariant(QuorumMajority);
        let ready = synced(&mut fixture, 1, 9).and(synced(&mut fixture, 2, 6));
        assert_eq!(ready.and(synced(&mut fixture, 3, 2)), Ok(()));
        let commit = |offset| {
            move |quorum: &mut QuorumState| {
                (quorum.is_leader, quorum.high_watermark) = (true, offset);
            }
        };
        assert_eq!(fixture.quorum(1, commit(6)), Ok(()));
        let result = fixture.quorum(1, commit(7)).unwrap_err();
        assert_eq!(
            result,
            "quorum leader n1 committed metadata up to offset 7, which only 1 of 3 voters have on \
             disk"
        );
    }
}

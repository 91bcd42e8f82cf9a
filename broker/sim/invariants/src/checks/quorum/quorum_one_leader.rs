//! The metadata quorum has at most one leader in each epoch, and all nodes that know a leader know
//! the same one.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct QuorumOneLeader {
    leaders: BTreeMap<i32, i32>,
}

impl Invariant for QuorumOneLeader {
    fn name(&self) -> &'static str {
        "quorum-one-leader-per-epoch"
    }

    fn source(&self) -> &'static str {
        "Ongaro, Raft dissertation, 3.4: Election Safety; KIP-595; Kafka's \
         RaftEventSimulationTest.SingleLeader"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Quorum]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Quorum { node, now, .. } = event else { return Ok(()) };
        let own = now.is_leader.then_some(i32::from(*node));
        let Some(named) = own.or(now.leader) else { return Ok(()) };
        // A voter that lost its vote to a fault may have elected two leaders.
        if view.losses.is_forgotten(now.epoch) {
            return Ok(());
        }
        let leader = *self.leaders.entry(now.epoch).or_insert(named);
        if leader == named {
            return Ok(());
        }
        Err(format!(
            "the quorum has two leaders in epoch {}: n{leader}, and according to n{node} also \
             n{named}",
            now.epoch
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::{Loss, QuorumState};

    fn lead(fixture: &mut Fixture, node: u16, epoch: i32) -> CheckResult {
        fixture.quorum(node, |quorum| {
            (quorum.epoch, quorum.is_leader) = (epoch, true);
            quorum.leader = Some(node.into());
        })
    }

    #[test]
    fn two_quorum_leaders_have_different_epochs() {
        let mut fixture = Fixture::with_invariant(QuorumOneLeader::default());
        assert_eq!(lead(&mut fixture, 1, 4), Ok(()));
        let follow = |quorum: &mut QuorumState| (quorum.epoch, quorum.leader) = (4, Some(1));
        assert_eq!(fixture.quorum(3, follow), Ok(()));
        assert_eq!(lead(&mut fixture, 2, 5), Ok(()));
        assert!(lead(&mut fixture, 3, 5).is_err());
    }

    #[test]
    fn a_wiped_voter_permits_two_leaders_in_its_old_epochs_only() {
        let wiped = || {
            let mut fixture = Fixture::with_invariant(QuorumOneLeader::default());
            assert_eq!(lead(&mut fixture, 1, 4), Ok(()));
            fixture.restart(1);
            assert_eq!(fixture.invariants.lost(0, 1, Loss::Destroyed), Ok(()));
            fixture
        };
        let mut fixture = wiped();
        assert_eq!(lead(&mut fixture, 2, 5), Ok(()));
        assert!(lead(&mut fixture, 3, 5).is_err());
        let mut fixture = wiped();
        assert!(!fixture.invariants.has_lost_metadata());
        assert_eq!(lead(&mut fixture, 2, 4), Ok(()));
        assert!(fixture.invariants.has_lost_metadata(), "their logs may differ unnoticed");
    }
}

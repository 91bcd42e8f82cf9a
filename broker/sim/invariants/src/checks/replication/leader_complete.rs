//! A new leader has every record that was committed before its epoch, unless faults destroyed all
//! eligible copies or the election was unclean.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct LeaderComplete;

impl Invariant for LeaderComplete {
    fn name(&self) -> &'static str {
        "leader-completeness"
    }

    fn source(&self) -> &'static str {
        "Ongaro, Raft dissertation, 3.6.3: Leader Completeness; KIP-966 (only what holds all that \
         is committed is eligible)"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::BecameLeader]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::BecameLeader { node, now, missing: Some(missing) } = event else {
            return Ok(());
        };
        let log = view.committed.log(now.id);
        Err(format!(
            "{}: n{node} became leader in epoch {} with log end offset {}, \
             but lacks the committed record at offset {} (required up to {})",
            view.name(now.id),
            now.leader_epoch,
            now.log_end_offset,
            missing.offset,
            log.map_or(0, |log| log.required_end_offset(now.leader_epoch))
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::Loss;

    fn committed() -> Fixture {
        let mut fixture = Fixture::with_invariant(LeaderComplete);
        let both = [entry(0, 4, 1), entry(4, 6, 1)];
        fixture.set_log(1, LOG, &both);
        fixture.set_log(2, LOG, &both);
        fixture.set_log(3, LOG, &both[..1]);
        let ready = fixture.leads(1, 1, 6).and(fixture.follows(2, 6)).and(fixture.follows(3, 4));
        assert_eq!(ready, Ok(()));
        let commit = fixture.partition(1, |partition| {
            partition.committed_isr = members(&[1, 2]);
            partition.high_watermark = 6;
        });
        assert_eq!(commit, Ok(()));
        fixture
    }

    #[test]
    fn a_new_leader_has_all_committed_records() {
        assert_eq!(committed().leads(2, 2, 6), Ok(()));
        let result = committed().leads(3, 2, 4).unwrap_err();
        assert!(result.contains("lacks the committed record at offset 4"), "{result}");
    }

    #[test]
    fn records_committed_in_the_same_epoch_are_not_required() {
        assert_eq!(committed().leads(3, 1, 4), Ok(()));
    }

    #[test]
    fn destroyed_records_are_not_required_of_a_new_leader() {
        let mut fixture = committed();
        for node in [1, 2] {
            fixture.invariants.ended(node);
            let result = fixture.invariants.lost(0, node, Loss::Unsynced);
            assert_eq!(result, Ok(()));
        }
        assert_eq!(fixture.leads(3, 2, 4), Ok(()));
    }

    #[test]
    fn topics_with_possible_losses_are_known() {
        let mut fixture = committed();
        assert!(!fixture.invariants.may_have_lost("orders"));
        for node in [1, 2] {
            fixture.invariants.ended(node);
            assert_eq!(fixture.invariants.lost(0, node, Loss::Unsynced), Ok(()));
        }
        assert!(fixture.invariants.may_have_lost("orders"));
        assert!(!fixture.invariants.may_have_lost("order"));
    }
}

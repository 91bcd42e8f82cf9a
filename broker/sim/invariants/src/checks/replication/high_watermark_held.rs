//! A leader's high watermark is at most the log end offset of every committed or proposed ISR
//! member, and no replica's high watermark is above its own log end offset.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct HighWatermarkHeld;

impl Invariant for HighWatermarkHeld {
    fn name(&self) -> &'static str {
        "high-watermark-held"
    }

    fn source(&self) -> &'static str {
        "Kafka's Partition.maybeIncrementLeaderHW; KIP-497 (the maximal ISR)"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Partition]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Partition { node, before, now } = event else { return Ok(()) };
        let (name, offset) = (view.name(now.id), now.high_watermark);
        if offset > now.log_end_offset {
            return Err(format!(
                "{name}: n{node}'s high watermark {offset} is above its log end offset {}",
                now.log_end_offset
            ));
        }
        let partition_changed = before.is_none_or(|before| before.high_watermark < offset);
        // After a loss of metadata, followers of a new leader may truncate committed records.
        if !now.is_leader() || !partition_changed || view.losses.metadata {
            return Ok(());
        }
        for member in now.maximal_isr().without(*node).iter() {
            let had = view.has_had(member, now.id);
            if had < offset {
                return Err(format!(
                    "{name}: leader n{node} has high watermark {offset}, but the log of n{member} \
                     in the ISR {} ended at offset {had}",
                    now.maximal_isr()
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::{Loss, PartitionState};

    fn high_watermark(fixture: &mut Fixture, offset: i64) -> CheckResult {
        fixture.partition(1, |partition| partition.high_watermark = offset)
    }

    #[test]
    fn the_high_watermark_waits_for_every_isr_member() {
        let mut fixture = Fixture::with_invariant(HighWatermarkHeld);
        let ready = fixture.leads(1, 1, 9).and(fixture.follows(2, 7)).and(fixture.follows(3, 5));
        assert_eq!(ready, Ok(()));
        assert_eq!(high_watermark(&mut fixture, 5), Ok(()));
        let result = high_watermark(&mut fixture, 6).unwrap_err();
        assert!(result.contains("n3 in the ISR [1, 2, 3] ended at offset 5"), "{result}");
    }

    #[test]
    fn the_high_watermark_waits_for_proposed_isr_members() {
        let mut fixture = Fixture::with_invariant(HighWatermarkHeld);
        assert_eq!(fixture.leads(1, 1, 9).and(fixture.follows(2, 7)), Ok(()));
        let shrunk = |partition: &mut PartitionState| partition.committed_isr = members(&[1, 2]);
        assert_eq!(fixture.partition(1, shrunk), Ok(()));
        assert_eq!(high_watermark(&mut fixture, 6), Ok(()));
        let grown = |partition: &mut PartitionState| partition.proposed_isr = members(&[1, 2, 3]);
        assert_eq!(fixture.partition(1, grown), Ok(()));
        assert!(high_watermark(&mut fixture, 7).is_err());
    }

    #[test]
    fn records_lost_to_a_fault_count_as_replicated() {
        let mut fixture = Fixture::with_invariant(HighWatermarkHeld);
        let ready = fixture.leads(1, 1, 9).and(fixture.follows(2, 7)).and(fixture.follows(3, 7));
        assert_eq!(ready, Ok(()));
        fixture.invariants.ended(3);
        assert_eq!(fixture.invariants.lost(0, 3, Loss::Unsynced), Ok(()));
        fixture.invariants.started(3);
        assert_eq!(fixture.follows(3, 2), Ok(()));
        assert_eq!(high_watermark(&mut fixture, 7), Ok(()));
        assert!(high_watermark(&mut fixture, 8).is_err());
    }

    #[test]
    fn a_high_watermark_is_never_above_the_log_end() {
        let mut fixture = Fixture::with_invariant(HighWatermarkHeld);
        assert_eq!(fixture.follows(2, 3), Ok(()));
        assert!(fixture.partition(2, |partition| partition.high_watermark = 4).is_err());
    }

    #[test]
    fn followers_are_not_checked_after_metadata_loss() {
        let mut fixture = Fixture::with_invariant(HighWatermarkHeld);
        assert_eq!(fixture.leads(1, 1, 9).and(fixture.follows(2, 7)), Ok(()));
        fixture.invariants.view.losses.metadata = true;
        assert_eq!(high_watermark(&mut fixture, 9), Ok(()));
        assert!(high_watermark(&mut fixture, 10).is_err(), "above its own end");
    }
}

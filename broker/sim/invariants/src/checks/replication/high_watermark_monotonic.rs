//! The high watermark never decreases at a leader within its epoch, nor at a quorum node within its
//! process.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct HighWatermarkMonotonic;

impl Invariant for HighWatermarkMonotonic {
    fn name(&self) -> &'static str {
        "high-watermark-monotonic"
    }

    fn source(&self) -> &'static str {
        "Kafka's UnifiedLog.maybeIncrementHighWatermark; KIP-207 (what readers saw stays \
         readable); KIP-595"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Partition, Kind::Quorum]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        match event {
            Event::Partition { node, before: Some(before), now } => {
                let same_leadership = before.is_leader()
                    && now.is_leader()
                    && (before.incarnation, before.leader_epoch)
                        == (now.incarnation, now.leader_epoch);
                if !same_leadership || now.high_watermark >= before.high_watermark {
                    return Ok(());
                }
                Err(format!(
                    "{}: the high watermark decreased from {} to {} at leader n{node} in leader \
                     epoch {}",
                    view.name(now.id),
                    before.high_watermark,
                    now.high_watermark,
                    now.leader_epoch
                ))
            }
            Event::Quorum { node, before: Some(before), now }
                if before.incarnation == now.incarnation =>
            {
                if now.high_watermark >= before.high_watermark {
                    return Ok(());
                }
                Err(format!(
                    "the metadata log's high watermark decreased from {} to {} at n{node}",
                    before.high_watermark, now.high_watermark
                ))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::PartitionState;

    #[test]
    fn a_leaders_high_watermark_decreases_only_with_a_new_epoch() {
        let mut fixture = Fixture::with_invariant(HighWatermarkMonotonic);
        assert_eq!(fixture.leads(1, 1, 9), Ok(()));
        let at = |offset| move |partition: &mut PartitionState| partition.high_watermark = offset;
        assert_eq!(fixture.partition(1, at(8)), Ok(()));
        let next = |partition: &mut PartitionState| {
            (partition.high_watermark, partition.leader_epoch) = (6, 2);
        };
        assert_eq!(fixture.partition(1, next), Ok(()));
        let result = fixture.partition(1, at(5)).unwrap_err();
        assert!(result.contains("from 6 to 5 at leader n1"), "{result}");
    }

    #[test]
    fn a_voters_high_watermark_decreases_only_after_a_restart() {
        let mut fixture = Fixture::with_invariant(HighWatermarkMonotonic);
        assert_eq!(fixture.quorum(1, |quorum| quorum.high_watermark = 7), Ok(()));
        fixture.restart(1);
        assert_eq!(fixture.quorum(1, |quorum| quorum.high_watermark = -1), Ok(()));
        assert_eq!(fixture.quorum(1, |quorum| quorum.high_watermark = 3), Ok(()));
        assert!(fixture.quorum(1, |quorum| quorum.high_watermark = 2).is_err());
    }
}

//! Committed records, and so those acknowledged with acks=all, exist on some disk unless faults
//! destroyed every copy that counted: no broker removes the last copy itself.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::METADATA;

pub struct AcknowledgedSurvive;

impl Invariant for AcknowledgedSurvive {
    fn name(&self) -> &'static str {
        "acknowledged-survive"
    }

    fn source(&self) -> &'static str {
        "Kafka documentation, acks=all; KIP-966; the judge's promise of durability"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::LastCopyLost]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::LastCopyLost { node, id, range } = event else { return Ok(()) };
        if *id == METADATA {
            return Ok(());
        }
        Err(format!(
            "{}: n{node} removed the last copy of committed records up to offset {}, \
             although no fault destroyed the copies of {}",
            view.name(*id),
            range.end_offset,
            range.accountable
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::Loss;

    #[test]
    fn truncating_the_last_copy_is_a_violation() {
        let mut fixture = Fixture::with_invariant(AcknowledgedSurvive);
        fixture.broker(1, false);
        fixture.set_log(1, LOG, &[entry(0, 4, 1)]);
        let commit = fixture.leads(1, 1, 4).and(fixture.partition(1, |p| p.high_watermark = 4));
        assert_eq!(commit, Ok(()));
        let cut = |fixture: &mut Fixture, node| {
            let log = fixture.invariants.view.committed.log_mut(LOG);
            match log.cut(node, 2) {
                Some(range) => fixture.publish(&Event::LastCopyLost { node, id: LOG, range }),
                None => Ok(()),
            }
        };
        assert_eq!(cut(&mut fixture, 2).and(cut(&mut fixture, 3)), Ok(()));
        let result = cut(&mut fixture, 1).unwrap_err();
        assert!(
            result.contains("n1 removed the last copy of committed records up to offset 4"),
            "{result}"
        );
    }

    #[test]
    fn a_power_loss_after_the_topic_was_deleted_is_none() {
        let mut fixture = Fixture::with_invariant(AcknowledgedSurvive);
        fixture.broker(1, false);
        fixture.set_log(1, LOG, &[entry(0, 4, 1)]);
        let commit = fixture.leads(1, 1, 4).and(fixture.partition(1, |p| p.high_watermark = 4));
        assert_eq!(commit.and(fixture.partition(1, |p| p.durable_offset = 4)), Ok(()));
        for node in 1..=3 {
            fixture.invariants.view.committed.log_mut(LOG).cut(node, 0);
        }
        fixture.invariants.ended(1);
        let lost = fixture.invariants.lost(0, 1, Loss::Unsynced);
        assert_eq!(lost.map_err(|violation| violation.message), Ok(()));
    }
}

//! The quorum leader commits records of earlier epochs only together with one of its own epoch.
//! Otherwise another leader could still replace records of an earlier epoch that a majority has.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::METADATA;

pub struct CommitsOwnEpoch;

impl Invariant for CommitsOwnEpoch {
    fn name(&self) -> &'static str {
        "commits-own-epoch"
    }

    fn source(&self) -> &'static str {
        "Ongaro and Ousterhout, In Search of an Understandable Consensus Algorithm, \
         5.4.2 and figure 8; KIP-595; Kafka's LeaderState.maybeUpdateHighWatermark"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Quorum]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Quorum { node, before: Some(before), now } = event else { return Ok(()) };
        // Records that it knew to be committed when it was elected may have any epoch.
        let led =
            before.is_leader && (before.incarnation, before.epoch) == (now.incarnation, now.epoch);
        if !led || !now.is_leader || now.high_watermark <= before.high_watermark {
            return Ok(());
        }
        let copy = view.replica_logs.copy(*node, METADATA);
        match copy.and_then(|copy| copy.entries.get(copy.index_of(now.high_watermark - 1))) {
            Some(entry) if entry.leader_epoch < now.epoch => Err(format!(
                "quorum leader n{node} of epoch {} committed metadata up to offset {}, \
                 where the last record is of epoch {}",
                now.epoch, now.high_watermark, entry.leader_epoch
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    fn committed(fixture: &mut Fixture, high_watermark: i64) -> CheckResult {
        fixture.quorum(1, |quorum| quorum.high_watermark = high_watermark)
    }

    #[test]
    fn records_of_an_earlier_epoch_need_one_of_the_current_epoch() {
        let mut fixture = Fixture::with_invariant(CommitsOwnEpoch);
        fixture.set_log(1, METADATA, &[entry(0, 4, 1), entry(4, 7, 2), entry(7, 8, 3)]);
        let elected = fixture.quorum(1, |quorum| {
            (quorum.epoch, quorum.is_leader, quorum.high_watermark) = (3, true, 4);
        });
        assert_eq!(elected, Ok(()), "committed before the election");
        assert!(committed(&mut fixture, 7).unwrap_err().contains("of epoch 2"));
        assert_eq!(committed(&mut fixture, 8), Ok(()));
    }
}

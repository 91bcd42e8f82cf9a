//! All replicas have the same batches below the high watermark, compared by offset, epoch and CRC.
//! Exception: records of which faults destroyed every copy that counted.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::METADATA;

pub struct LogsEqual;

impl Invariant for LogsEqual {
    fn name(&self) -> &'static str {
        "log-matching"
    }

    fn source(&self) -> &'static str {
        "Ongaro, Raft dissertation, 3.5: Log Matching; KIP-101, KIP-279"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Diverged]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Diverged { node, id, difference } = event else { return Ok(()) };
        if *id == METADATA || difference.may_be_lost {
            return Ok(());
        }
        let committed = &difference.committed;
        let found = match &difference.found {
            Some(found) => format!(
                "the batch {}..{} of epoch {} (CRC {:08x})",
                found.base_offset, found.next_offset, found.leader_epoch, found.crc
            ),
            None => "nothing".to_owned(),
        };
        Err(format!(
            "{}: n{node} has {found} below its high watermark, but the committed batch is {}..{} \
             of epoch {} (CRC {:08x})",
            view.name(*id),
            committed.base_offset,
            committed.next_offset,
            committed.leader_epoch,
            committed.crc
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::Loss;

    fn committed(fixture: &mut Fixture, node: u16, offset: i64) -> CheckResult {
        fixture.partition(node, |partition| {
            (partition.log_end_offset, partition.high_watermark) = (offset, offset);
        })
    }

    #[test]
    fn replicas_hold_the_same_committed_batches() {
        let mut fixture = Fixture::with_invariant(LogsEqual);
        let (first, second) = (entry(0, 4, 1), entry(4, 6, 1));
        fixture.set_log(1, LOG, &[first.clone(), second.clone()]);
        fixture.set_log(2, LOG, &[first.clone(), second, entry(6, 9, 1)]);
        fixture.set_log(3, LOG, &[first, entry(4, 6, 2)]);
        assert_eq!(fixture.leads(1, 1, 6).and(committed(&mut fixture, 1, 6)), Ok(()));
        assert_eq!(committed(&mut fixture, 2, 6), Ok(()));
        assert_eq!(committed(&mut fixture, 3, 4), Ok(()), "uncommitted batches may differ");
        let result = committed(&mut fixture, 3, 6).unwrap_err();
        assert!(result.contains("n3 has the batch 4..6 of epoch 2"), "{result}");
    }

    #[test]
    fn destroyed_records_may_be_replaced_by_others() {
        let mut fixture = Fixture::with_invariant(LogsEqual);
        fixture.set_log(1, LOG, &[entry(0, 4, 1)]);
        assert_eq!(fixture.leads(1, 1, 4).and(committed(&mut fixture, 1, 4)), Ok(()));
        for node in 1..=3 {
            assert_eq!(fixture.follows(node, 4), Ok(()));
            assert_eq!(fixture.invariants.lost(0, node, Loss::Destroyed), Ok(()));
        }
        fixture.set_log(2, LOG, &[entry(0, 3, 2)]);
        assert_eq!(committed(&mut fixture, 2, 3), Ok(()));
    }
}

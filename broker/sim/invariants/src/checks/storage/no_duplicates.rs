//! A committed log contains each batch of a producer id, epoch and sequence number once. Exception:
//! a replica whose log was reset or moved lacks the producer state of the deleted records.
//! Not checked: `__consumer_offsets`, to which the coordinator writes every batch of a transaction
//! with sequence number 0, as in Kafka.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::LogId;
use rustc_hash::FxHashMap;
use wire::names::CONSUMER_OFFSETS_TOPIC;

#[derive(Default)]
pub struct NoDuplicates {
    /// By log, producer id, producer epoch and base sequence: the base offset.
    first: FxHashMap<(LogId, i64, i16, i32), i64>,
}

impl Invariant for NoDuplicates {
    fn name(&self) -> &'static str {
        "no-duplicates"
    }

    fn source(&self) -> &'static str {
        "KIP-98 (idempotent producer); Kafka's ProducerStateManager"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Committed]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Committed { id, entry } = event else { return Ok(()) };
        if entry.producer_id < 0 || entry.base_sequence < 0 || entry.is_control {
            return Ok(());
        }
        if view.name(*id).starts_with(CONSUMER_OFFSETS_TOPIC) {
            return Ok(());
        }
        let key = (*id, entry.producer_id, entry.producer_epoch, entry.base_sequence);
        let Some(first) = self.first.insert(key, entry.base_offset) else { return Ok(()) };
        let Some(log) = view.committed.log(*id) else { return Ok(()) };
        if first < log.producer_state_lost_below() {
            cov_mark::hit!(duplicate_after_a_loss_of_producer_state);
            return Ok(());
        }
        // Faults may have destroyed the first copy.
        let entries = log.entries();
        let at = entries.partition_point(|known| known.base_offset < first);
        let is_present = entries.get(at).is_some_and(|known| {
            let same = (known.producer_id, known.producer_epoch, known.base_sequence);
            known.base_offset == first && (*id, same.0, same.1, same.2) == key
        });
        if first == entry.base_offset || !is_present {
            return Ok(());
        }
        Err(format!(
            "{}: duplicate batch of producer id {}, epoch {}, sequence {}: \
             at offset {first} and at offset {}",
            view.name(*id),
            entry.producer_id,
            entry.producer_epoch,
            entry.base_sequence,
            entry.base_offset
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::replica_logs::Entry;

    #[test]
    fn a_retried_batch_is_appended_once() {
        let batch = |base_offset, base_sequence| Entry {
            producer_id: 5,
            producer_epoch: 0,
            base_sequence,
            ..entry(base_offset, base_offset + 2, 1)
        };
        for (third, fine) in [(4, true), (0, false)] {
            let mut fixture = Fixture::with_invariant(NoDuplicates::default());
            fixture.set_log(1, LOG, &[batch(0, 0), batch(2, 2), batch(4, third)]);
            assert_eq!(fixture.leads(1, 1, 6), Ok(()));
            let result = fixture.partition(1, |partition| partition.high_watermark = 6);
            assert_eq!(result.is_ok(), fine, "{result:?}");
        }
    }

    #[test]
    fn a_replica_reset_behind_retention_may_append_a_retry_again() {
        let batch = |base_offset, base_sequence| Entry {
            producer_id: 5,
            producer_epoch: 0,
            base_sequence,
            ..entry(base_offset, base_offset + 2, 1)
        };
        for (reset_at, fine) in [(2, true), (0, false)] {
            let mut fixture = Fixture::with_invariant(NoDuplicates::default());
            fixture.set_log(1, LOG, &[batch(0, 0), batch(2, 2)]);
            assert_eq!(fixture.leads(1, 1, 4), Ok(()));
            assert_eq!(fixture.partition(1, |partition| partition.high_watermark = 4), Ok(()));
            assert_eq!(fixture.follows(2, 0), Ok(()));
            let reset = fixture.partition(2, |partition| {
                (partition.log_start_offset, partition.log_end_offset) = (reset_at, reset_at);
            });
            assert_eq!(reset, Ok(()));
            fixture.set_log(1, LOG, &[batch(4, 0)]);
            assert_eq!(fixture.leads(1, 1, 6), Ok(()));
            let result = fixture.partition(1, |partition| partition.high_watermark = 6);
            assert_eq!(result.is_ok(), fine, "{result:?}");
        }
    }
}

//! Remembers batches that were rejected with a retriable error, so that later batches of the same
//! idempotent producer get the same error.
//!
//! An idempotent producer has several requests in flight. If the first one is rejected with a
//! retriable error (not the leader yet, ISR too small, its last transaction still ending) and the
//! cause ends before the next one arrives, that one has a gap in its sequence numbers. Kafka
//! responds to it with OUT_OF_ORDER_SEQUENCE_NUMBER; librdkafka then starts a new producer epoch
//! with new sequence numbers, and so duplicates batches that were appended but not yet
//! acknowledged.
//!
//! Here, a batch behind a rejected one gets the same retriable error: it was not appended either,
//! and the producer resends both in order. That also holds for a producer's first batches: a log
//! without state of a producer accepts any first sequence number, as in Kafka, and would then
//! reject the retry of the earlier batch until the producer gives up (KAFKA-14359). A rejection
//! never becomes an append, and a gap without an earlier rejection is still out of order.

use std::collections::BTreeMap;

use metadata::image::TopicPartitionId;
use wire::batch::{Batch, BatchHeader, is_sequence_after};
use wire::error::ErrorCode;

use super::{Produces, Rejected};
use crate::broker::Broker;

/// After this time a producer is assumed to have given up the rejected batch.
const EXPIRY_MS: u64 = 30_000;
/// Limit on remembered rejections. Beyond it, gaps are out of order, as in Kafka.
const ENTRIES_MAX: usize = 10_000;

struct Rejection {
    producer_epoch: i16,
    base_sequence: i32,
    reason: ErrorCode,
    at_ms: u64,
}

#[derive(Default)]
pub(super) struct RetriableRejections {
    entries: BTreeMap<(TopicPartitionId, i64), Rejection>,
}

impl RetriableRejections {
    /// The error for a batch that must not become the producer's first in this log, because an
    /// earlier one was rejected.
    pub fn error_of_earlier(
        &self,
        now_ms: u64,
        id: TopicPartitionId,
        batch: &BatchHeader,
    ) -> Option<ErrorCode> {
        let entry = self.entries.get(&(id, batch.producer_id))?;
        let is_behind = entry.applies_to(now_ms, batch) && entry.is_before(batch);
        is_behind.then_some(entry.reason)
    }

    /// The final error of a batch, given the result of its append. Remembers or forgets rejections
    /// accordingly.
    pub fn update(
        &mut self,
        now_ms: u64,
        id: TopicPartitionId,
        batch: &BatchHeader,
        error: Option<ErrorCode>,
    ) -> Option<ErrorCode> {
        if batch.producer_id < 0 || batch.base_sequence < 0 {
            return error;
        }
        let key = (id, batch.producer_id);
        let known = self.entries.get_mut(&key).filter(|entry| entry.applies_to(now_ms, batch));
        match (error, known) {
            (Some(ErrorCode::OutOfOrderSequenceNumber), Some(entry)) if entry.is_before(batch) => {
                Some(entry.reason)
            }
            (Some(reason), Some(entry)) if is_retriable(reason) => {
                if !entry.is_before(batch) {
                    *entry = Rejection::of(batch, reason, now_ms);
                }
                error
            }
            (Some(reason), None) if is_retriable(reason) => {
                if self.entries.len() >= ENTRIES_MAX {
                    self.entries.clear();
                }
                self.entries.insert(key, Rejection::of(batch, reason, now_ms));
                error
            }
            (None, Some(entry)) => {
                if batch.base_sequence == entry.base_sequence || entry.is_before(batch) {
                    self.entries.remove(&key);
                }
                None
            }
            _ => error,
        }
    }
}

impl Produces {
    /// The error for a batch with a gap that the log cannot detect, because it has no state of the
    /// producer.
    pub(super) fn rejection_before(
        &self,
        broker: &mut Broker,
        now_ms: u64,
        id: TopicPartitionId,
        batch: &BatchHeader,
        begins_at_zero: bool,
    ) -> Option<ErrorCode> {
        let has_gap = begins_at_zero && batch.base_sequence != 0;
        let earlier = self.retriable_rejections.error_of_earlier(now_ms, id, batch);
        let reason = earlier.or_else(|| has_gap.then_some(ErrorCode::OutOfOrderSequenceNumber))?;
        let (log, _) = broker.partitions.get_mut(&id)?.leading()?;
        let is_first = log.producer_state().get(batch.producer_id).is_none();
        if is_first && !has_gap {
            cov_mark::hit!(later_batch_refused_as_first);
        }
        is_first.then_some(reason)
    }

    /// Remembers a batch that was rejected before the log saw it. An invalid one has no successors.
    pub(super) fn note_rejected(
        &mut self,
        now_ms: u64,
        id: TopicPartitionId,
        batch: Result<&Batch, &Rejected>,
        error: ErrorCode,
    ) {
        if let Ok(batch) = batch {
            self.retriable_rejections.update(now_ms, id, batch.header(), Some(error));
        }
    }
}

impl Rejection {
    fn of(batch: &BatchHeader, reason: ErrorCode, at_ms: u64) -> Rejection {
        let (producer_epoch, base_sequence) = (batch.producer_epoch, batch.base_sequence);
        Rejection { producer_epoch, base_sequence, reason, at_ms }
    }

    /// Whether the batch comes after the rejected one. Sequence numbers wrap after 2^31 records.
    fn is_before(&self, batch: &BatchHeader) -> bool {
        is_sequence_after(batch.base_sequence, self.base_sequence)
    }

    /// Whether the entry applies to this batch: same producer epoch, and not expired.
    fn applies_to(&self, now_ms: u64, batch: &BatchHeader) -> bool {
        self.producer_epoch == batch.producer_epoch
            && now_ms.saturating_sub(self.at_ms) <= EXPIRY_MS
    }
}

fn is_retriable(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::NotLeaderOrFollower
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::ConcurrentTransactions
    )
}

#[cfg(test)]
mod tests {
    use metadata::image::TopicPartitionId;
    use uuid::Uuid;
    use wire::batch::{BatchBuilder, BatchHeader, BatchView, Compression};
    use wire::error::ErrorCode;

    use super::{EXPIRY_MS, RetriableRejections};

    const ID: TopicPartitionId = TopicPartitionId { topic_id: Uuid::from_u128(1), partition: 0 };
    const GAP: Option<ErrorCode> = Some(ErrorCode::OutOfOrderSequenceNumber);
    const RETRIABLE: Option<ErrorCode> = Some(ErrorCode::NotEnoughReplicas);

    fn batch(producer_epoch: i16, base_sequence: i32) -> BatchHeader {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.append(1, None, Some(b"v"), &[]);
        let bytes = builder.build(0, 0);
        let mut header = *BatchView::new(&bytes).expect("a batch").header();
        header.producer_id = 7;
        header.producer_epoch = producer_epoch;
        header.base_sequence = base_sequence;
        header
    }

    #[test]
    fn a_gap_behind_a_rejected_batch_gets_the_same_error() {
        let mut rejections = RetriableRejections::default();
        assert_eq!(rejections.update(0, ID, &batch(0, 10), RETRIABLE), RETRIABLE);
        assert_eq!(rejections.update(1, ID, &batch(0, 20), GAP), RETRIABLE);
        assert_eq!(rejections.update(1, ID, &batch(0, 30), GAP), RETRIABLE);
        assert_eq!(rejections.update(2, ID, &batch(0, 10), None), None);
        assert_eq!(rejections.update(3, ID, &batch(0, 40), GAP), GAP, "no earlier rejection");
    }

    /// A transaction's first batch may come before the last transaction has ended, and the second
    /// one after that.
    #[test]
    fn a_batch_does_not_overtake_the_first_one_of_its_transaction() {
        let mut rejections = RetriableRejections::default();
        let ending = Some(ErrorCode::ConcurrentTransactions);
        assert_eq!(rejections.update(0, ID, &batch(4, 0), ending), ending);
        assert_eq!(rejections.error_of_earlier(1, ID, &batch(4, 1)), ending);
        assert_eq!(rejections.update(1, ID, &batch(4, 1), GAP), ending);
        assert_eq!(rejections.update(2, ID, &batch(4, 0), None), None);
        assert_eq!(rejections.update(3, ID, &batch(4, 1), None), None);
    }

    #[test]
    fn sequence_numbers_wrap_behind_a_rejected_batch() {
        let mut rejections = RetriableRejections::default();
        let rejected = batch(0, i32::MAX);
        assert_eq!(rejections.update(0, ID, &rejected, RETRIABLE), RETRIABLE);
        assert_eq!(rejections.error_of_earlier(1, ID, &batch(0, 0)), RETRIABLE);
        assert_eq!(rejections.update(1, ID, &batch(0, 0), GAP), RETRIABLE);
        assert_eq!(rejections.update(1, ID, &batch(0, 0), RETRIABLE), RETRIABLE);
        assert_eq!(rejections.update(2, ID, &rejected, None), None);
        assert_eq!(rejections.error_of_earlier(3, ID, &batch(0, 0)), None);
    }

    #[test]
    fn a_gap_in_another_producer_epoch_or_after_expiry_is_out_of_order() {
        let mut rejections = RetriableRejections::default();
        assert_eq!(rejections.update(0, ID, &batch(0, 10), RETRIABLE), RETRIABLE);
        assert_eq!(rejections.update(1, ID, &batch(1, 20), GAP), GAP);
        assert_eq!(rejections.update(1, ID, &batch(0, 5), GAP), GAP, "before the rejected batch");
        assert_eq!(rejections.update(EXPIRY_MS + 1, ID, &batch(0, 20), GAP), GAP);
    }

    #[test]
    fn a_batch_behind_a_rejected_one_is_not_accepted_as_the_producers_first() {
        let mut rejections = RetriableRejections::default();
        assert_eq!(rejections.update(0, ID, &batch(0, 10), RETRIABLE), RETRIABLE);
        assert_eq!(rejections.error_of_earlier(1, ID, &batch(0, 20)), RETRIABLE);
        assert_eq!(rejections.error_of_earlier(1, ID, &batch(0, 10)), None, "the retry itself");
        assert_eq!(rejections.error_of_earlier(1, ID, &batch(1, 20)), None);
        assert_eq!(rejections.error_of_earlier(EXPIRY_MS + 1, ID, &batch(0, 20)), None, "expired");
        assert_eq!(rejections.update(2, ID, &batch(0, 10), None), None);
        assert_eq!(rejections.error_of_earlier(3, ID, &batch(0, 20)), None);
    }
}

//! The batches of one partition, from the first record to the final response, and their sequence
//! numbers.
//!
//! Guarantees: an idempotent producer sends its batches in order, and retries them with the same
//! sequence number. A failed batch is retried before all later ones, one at a time, as in the Java
//! client. At most five batches with sequence numbers are open, because a broker remembers only
//! five.
//!
//! If a sequence gap cannot be filled any more (a batch was abandoned, or the broker lost the
//! producer state), the producer epoch is bumped and open batches are renumbered from 0, as in the
//! Java client since 2.5. Two additional rules make every duplicate a broker bug: nothing is
//! renumbered while a response is outstanding, and a batch that may have been appended is abandoned
//! instead.
//!
//! A producer may start at any sequence number, so that the wrap from the highest one to 0 is
//! tested.

use crate::keyed;
use bytes::Bytes;
use std::collections::VecDeque;
use wire::batch::{
    BatchBuilder, Compression, Compressor, Producer, increment_sequence, is_sequence_after,
};

/// How many batches with sequence numbers may be open: as many as a broker remembers of each
/// producer.
const NUMBERED_MAX: usize = 5;

/// A producer id with its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProducerIdAndEpoch {
    pub id: i64,
    pub epoch: i16,
}

pub(super) struct Batch {
    /// The number of the batch within its partition.
    pub number: u64,
    builder: BatchBuilder,
    bytes: Option<Bytes>,
    /// The producer's own record numbers, for which outcomes are recorded.
    pub records: Vec<u64>,
    pub created_ns: u64,
    pub in_flight: bool,
    /// The number of attempts that were sent.
    pub attempts: u32,
    pub retry_at_ns: u64,
    /// A completed attempt may have been appended.
    pub maybe_appended: bool,
    pub sequence: Option<i32>,
    /// The error of the last completed attempt.
    pub error: String,
}

impl Batch {
    fn last_sequence(&self) -> Option<i32> {
        Some(increment_sequence(self.sequence?, self.records.len() as i32 - 1))
    }

    /// The encoded batch; identical for retries.
    pub fn bytes(&mut self, compressor: &mut Compressor) -> Bytes {
        self.bytes.get_or_insert_with(|| self.builder.build_with(compressor, 0, -1)).clone()
    }

    /// Whether some attempt may have been appended.
    pub fn is_maybe_appended(&self) -> bool {
        self.maybe_appended || self.in_flight
    }
}

/// Decides when batches are sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchRules {
    pub idempotent: bool,
    /// At most one request in flight, so that batches keep their order even across a leader change.
    pub single_in_flight: bool,
    pub batch_records_max: usize,
    pub linger_ns: u64,
    pub compression: Compression,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextBatch {
    Nothing,
    At(u64),
    /// The index of the batch to send now.
    Now(usize),
}

#[derive(Default)]
pub(super) struct Queue {
    pub batches: VecDeque<Batch>,
    next_number: u64,
    pub in_flight: usize,
    identity: Option<ProducerIdAndEpoch>,
    /// The first sequence number of the producer; every later epoch starts at 0, as brokers
    /// require.
    first_sequence: i32,
    /// The first sequence number of this epoch.
    epoch_start: i32,
    next_sequence: i32,
    /// The last sequence number of the highest acknowledged batch; `None` at the start of an epoch.
    last_acked: Option<i32>,
    /// The sequence number after the last abandoned batch, while it is unknown whether that batch
    /// was appended.
    unresolved: Option<i32>,
    /// Open batches must be renumbered once nothing is in flight.
    renumber: bool,
}

impl Queue {
    pub fn starting_at(first_sequence: i32) -> Queue {
        Queue { first_sequence, epoch_start: first_sequence, ..Queue::default() }
    }

    pub fn append(
        &mut self,
        now_ns: u64,
        wall_ms: i64,
        sequence: u64,
        key: Option<&[u8]>,
        value: &[u8],
        rules: &BatchRules,
    ) {
        let is_open = |batch: &Batch| {
            !batch.in_flight && batch.attempts == 0 && batch.records.len() < rules.batch_records_max
        };
        if !self.batches.back().is_some_and(is_open) {
            self.next_number += 1;
            self.batches.push_back(Batch {
                number: self.next_number,
                builder: BatchBuilder::new(rules.compression),
                bytes: None,
                records: Vec::with_capacity(rules.batch_records_max.min(64)),
                created_ns: now_ns,
                in_flight: false,
                attempts: 0,
                retry_at_ns: 0,
                maybe_appended: false,
                sequence: None,
                error: String::new(),
            });
        }
        let batch = self.batches.back_mut().expect("a batch was added if none was open");
        assert!(batch.sequence.is_none() && batch.bytes.is_none(), "the batch was already sent");
        keyed::append(&mut batch.builder, wall_ms, sequence, key, value);
        batch.records.push(sequence);
    }

    /// The next batch to send, and when.
    pub fn next(
        &self,
        now_ns: u64,
        rules: &BatchRules,
        current: Option<ProducerIdAndEpoch>,
    ) -> NextBatch {
        if rules.single_in_flight && self.in_flight > 0 {
            return NextBatch::Nothing;
        }
        let Some(index) = self.batches.iter().position(|batch| !batch.in_flight) else {
            return NextBatch::Nothing;
        };
        let batch = &self.batches[index];
        if rules.idempotent && !self.can_send(index, current) {
            return NextBatch::Nothing;
        }
        let at_ns = if batch.attempts > 0 {
            batch.retry_at_ns
        } else if batch.records.len() >= rules.batch_records_max {
            0
        } else {
            batch.created_ns + rules.linger_ns
        };
        if at_ns <= now_ns { NextBatch::Now(index) } else { NextBatch::At(at_ns) }
    }

    fn can_send(&self, index: usize, current: Option<ProducerIdAndEpoch>) -> bool {
        if self.renumber || current.is_none() {
            return false;
        }
        if self.batches[index].sequence.is_some() {
            // A retry: only the first open batch may be sent.
            return index == 0;
        }
        let is_of_this_epoch = index == 0 || self.identity == current;
        self.unresolved.is_none() && index < NUMBERED_MAX && is_of_this_epoch
    }

    /// Marks a batch as sent. Assigns its sequence number on the first attempt.
    pub fn sent(&mut self, index: usize, current: Option<ProducerIdAndEpoch>) -> &mut Batch {
        self.in_flight += 1;
        if let Some(identity) = current
            && self.batches[index].sequence.is_none()
        {
            if self.identity != current {
                assert_eq!(index, 0, "batches of the previous epoch are still open");
                self.identity = current;
                self.epoch_start = if identity.epoch == 0 { self.first_sequence } else { 0 };
                self.next_sequence = self.epoch_start;
                self.last_acked = None;
            }
            let base_sequence = self.next_sequence;
            let batch = &mut self.batches[index];
            batch.sequence = Some(base_sequence);
            batch.bytes = None;
            let producer = Producer { id: identity.id, epoch: identity.epoch, base_sequence };
            let builder =
                std::mem::replace(&mut batch.builder, BatchBuilder::new(Compression::None));
            batch.builder = builder.producer(producer);
            self.next_sequence = increment_sequence(base_sequence, batch.records.len() as i32);
        }
        let batch = &mut self.batches[index];
        batch.in_flight = true;
        batch.attempts += 1;
        batch
    }

    pub fn find(&self, number: u64) -> Option<usize> {
        self.batches.iter().position(|batch| batch.number == number)
    }

    /// Removes an acknowledged batch.
    pub fn acknowledged(&mut self, index: usize) -> Batch {
        let batch = self.take(index);
        if let Some(last) = batch.last_sequence() {
            self.last_acked = Some(later(self.last_acked, last));
        }
        batch
    }

    /// An attempt failed or got no response; the batch will be retried.
    pub fn attempt_failed(&mut self, index: usize) -> &mut Batch {
        self.in_flight -= 1;
        let batch = &mut self.batches[index];
        assert!(batch.in_flight, "the batch was not in flight");
        batch.in_flight = false;
        batch
    }

    /// Abandons a batch, which may leave a sequence gap before the open ones.
    pub fn give_up(&mut self, index: usize) -> Batch {
        let batch = self.take(index);
        if let Some(last) = batch.last_sequence() {
            self.unresolved = Some(later(self.unresolved, increment_sequence(last, 1)));
        }
        batch
    }

    fn take(&mut self, index: usize) -> Batch {
        let batch = self.batches.remove(index).expect("a batch at this place");
        self.in_flight -= usize::from(batch.in_flight);
        batch
    }

    /// The broker reported an out-of-order sequence number. That is expected behind a batch that is
    /// being retried. For the next sequence number in line, it means that the gap will never be
    /// filled.
    pub fn out_of_order(&mut self, index: usize) {
        let Some(sequence) = self.batches[index].sequence else { return };
        let next_in_line = self.next_in_line();
        self.renumber |= match self.unresolved {
            None => sequence == next_in_line,
            Some(unresolved) => sequence == unresolved,
        };
    }

    /// The sequence number after the highest acknowledged batch.
    fn next_in_line(&self) -> i32 {
        self.last_acked.map_or(self.epoch_start, |last| increment_sequence(last, 1))
    }

    /// Whether open batches must be renumbered now, with a new epoch.
    pub fn needs_new_epoch(&mut self) -> bool {
        if self.in_flight > 0 {
            return false;
        }
        if self.unresolved.is_some() && self.batches.iter().all(|batch| batch.sequence.is_none()) {
            let follows = self.next_in_line();
            // A batch behind the abandoned one was acknowledged, so the abandoned one was appended.
            self.renumber |= follows != self.next_sequence;
            self.unresolved = None;
        }
        self.renumber
    }

    /// Renumbers open batches. Removes and returns those that may have been appended with their old
    /// numbers.
    pub fn start_epoch(&mut self) -> Vec<Batch> {
        assert_eq!(self.in_flight, 0, "a response is still outstanding");
        self.renumber = false;
        self.unresolved = None;
        self.identity = None;
        let (given_up, kept): (Vec<Batch>, Vec<Batch>) =
            self.batches.drain(..).partition(|batch| batch.maybe_appended);
        self.batches = kept.into();
        for batch in &mut self.batches {
            batch.sequence = None;
        }
        given_up
    }
}

/// The later of two sequence numbers.
fn later(known: Option<i32>, other: i32) -> i32 {
    known.filter(|known| is_sequence_after(*known, other)).unwrap_or(other)
}

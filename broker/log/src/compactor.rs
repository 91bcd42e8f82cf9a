//! Decides which records of a log compaction keeps, like Kafka's `Cleaner`. Works on one chunk of a
//! segment at a time.
//!
//! The first pass collects the latest offset of each key; the second one copies what is kept. A
//! [`Compactor`] has no reference to its log: it moves into an [`crate::io::IoOp::Compact`] with
//! each chunk and back with the result, because decompressing a batch can take a second.

mod key_map;
mod transactions;

use std::ops::Range;

use bytes::Bytes;
use wire::batch::{
    BatchHeader, BatchView, Compressor, Decompressor, DeleteHorizon, KeyedRecord, RecordError,
    Remaining,
};

use crate::aborted_transactions::AbortedTransaction;
use crate::batch_scan::{NextBatch, check_offsets, first_record, next_batch};
use crate::producer_state::ProducerState;
use crate::{Defect, Defects};
use key_map::KeyMap;
use transactions::{Marker, Transactions};

/// What a compaction knows about its log, as of its start.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    /// The keys below this offset were collected by earlier compactions.
    pub first_dirty: i64,
    /// The end offset of the newest segment that may be compacted.
    pub end: i64,
    /// Milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// `delete.retention.ms`.
    pub delete_retention_ms: i64,
    pub producers: ProducerState,
    pub defects: Defects,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pass {
    CollectKeys,
    CopyRecords,
}

#[derive(Clone, Debug)]
pub(crate) struct Compactor {
    rules: Rules,
    pass: Pass,
    keys: KeyMap,
    /// The keys of all records from `first_dirty` to this offset are in `keys`.
    keys_end: i64,
    /// The next batch of this pass cannot begin below this offset.
    read_end: i64,
    /// The leader epoch of the last batch that the second pass has read; 0 before that, because no
    /// epoch precedes it.
    leader_epoch: i32,
    transactions: Transactions,
}

/// A chunk of a segment that is to be compacted.
#[derive(Clone, Debug)]
pub struct CompactionStep {
    pub(crate) compactor: Compactor,
    pub(crate) chunk: Bytes,
    /// The offsets of the chunk's segment.
    pub(crate) segment: Range<i64>,
    /// The chunk ends where a group of segments ends.
    pub(crate) ends_group: bool,
}

/// The result of a [`CompactionStep`].
#[derive(Clone, Debug)]
pub struct CompactedChunk {
    pub(crate) compactor: Compactor,
    /// The size of the batches that were processed.
    pub(crate) used: usize,
    /// The size of the incomplete batch behind them; 0: none.
    pub(crate) needed: usize,
    /// The batches that are kept, and their headers.
    pub(crate) output: Vec<u8>,
    pub(crate) headers: Vec<BatchHeader>,
    /// The aborted transactions whose markers are kept.
    pub(crate) aborted: Vec<AbortedTransaction>,
    /// No more keys fit into memory.
    pub(crate) is_full: bool,
    /// Why the chunk cannot be read.
    pub(crate) damage: Option<String>,
}

#[derive(Default)]
struct Codecs {
    decompressor: Decompressor,
    compressor: Compressor,
}

impl CompactionStep {
    /// Processes the whole batches of the chunk.
    pub fn run(self) -> CompactedChunk {
        let CompactionStep { compactor, chunk, segment, ends_group } = self;
        let mut done = CompactedChunk {
            compactor,
            used: 0,
            needed: 0,
            output: Vec::new(),
            headers: Vec::new(),
            aborted: Vec::new(),
            is_full: false,
            damage: None,
        };
        let mut codecs = Codecs::default();
        while done.used < chunk.len() && !done.is_full {
            let rest = &chunk[done.used..];
            let processed = match next_batch(rest) {
                NextBatch::Batch(view) => {
                    let is_last = ends_group && view.size_bytes() == rest.len();
                    done.compactor.check(&view, &segment).and_then(|()| {
                        done.process(&view, &rest[..view.size_bytes()], is_last, &mut codecs)
                    })
                }
                NextBatch::Partial { needed } => {
                    done.needed = needed;
                    break;
                }
                NextBatch::Invalid(reason) => Err(reason.to_string()),
            };
            if let Err(reason) = processed {
                done.damage = Some(reason);
                break;
            }
        }
        done
    }
}

impl CompactedChunk {
    fn process(
        &mut self,
        view: &BatchView<'_>,
        bytes: &[u8],
        is_last: bool,
        codecs: &mut Codecs,
    ) -> Result<(), String> {
        let processed = match self.compactor.pass {
            Pass::CollectKeys => self.compactor.collect_keys(view, codecs).map(|fits| {
                self.is_full = !fits;
            }),
            Pass::CopyRecords => self.copy_batch(view, bytes, is_last, codecs),
        };
        processed.map_err(|error| format!("offset {}: {error}", view.base_offset()))?;
        if !self.is_full {
            self.used += view.size_bytes();
        }
        Ok(())
    }

    fn copy_batch(
        &mut self,
        view: &BatchView<'_>,
        bytes: &[u8],
        is_last: bool,
        codecs: &mut Codecs,
    ) -> Result<(), RecordError> {
        let (remaining, aborted) = self.compactor.filter(view, codecs)?;
        self.aborted.extend(aborted);
        let header = view.header();
        let epoch_before =
            std::mem::replace(&mut self.compactor.leader_epoch, header.partition_leader_epoch);
        let at = self.output.len();
        match remaining {
            Remaining::All => self.output.extend_from_slice(bytes),
            Remaining::Changed(changed) => self.output.extend_from_slice(&changed),
            // The last batch of a group is always kept: it shows which old segments the new one
            // replaces, in case that a crash interrupts that, and where the compacted part ends
            // (KAFKA-17076).
            Remaining::Nothing if is_last || self.compactor.is_of_producer(header) => {
                self.output.extend_from_slice(&header.without_records());
            }
            // A replica learns where an epoch starts from the first batch that it fetches of it. If
            // that were a later one, it would as a leader let followers keep records that were
            // never committed (docs/findings/compacted-divergence.md). The header stays for ever,
            // so it must not have the log's largest timestamp.
            Remaining::Nothing if header.partition_leader_epoch > epoch_before => {
                cov_mark::hit!(first_batch_of_an_epoch_compacted);
                let header = BatchHeader { max_timestamp: -1, ..*header };
                self.output.extend_from_slice(&header.without_records());
            }
            Remaining::Nothing => return Ok(()),
        }
        self.headers.push(BatchHeader::parse(&self.output[at..]).expect("a valid batch"));
        Ok(())
    }
}

impl Compactor {
    /// `aborted`: the aborted transactions from the first batch that is read on. The keys get at
    /// most `key_bytes_max` bytes of memory.
    pub fn new(rules: Rules, aborted: Vec<AbortedTransaction>, key_bytes_max: usize) -> Compactor {
        let offsets = usize::try_from(rules.end - rules.first_dirty).unwrap_or(0);
        Compactor {
            keys_end: rules.first_dirty,
            read_end: 0,
            leader_epoch: 0,
            rules,
            pass: Pass::CollectKeys,
            keys: KeyMap::new(offsets, key_bytes_max),
            transactions: Transactions::new(aborted),
        }
    }

    /// The offset after the last record whose key was collected.
    pub fn keys_end(&self) -> i64 {
        self.keys_end
    }

    /// Whether the first pass has read at least one batch.
    pub fn has_new_keys(&self) -> bool {
        self.keys_end > self.rules.first_dirty
    }

    /// All batches below this offset were read in the first pass; the last ones may have been
    /// removed earlier.
    pub fn finish_segment(&mut self, end: i64) {
        self.read_end = end;
        if self.pass == Pass::CollectKeys {
            self.keys_end = self.keys_end.max(end);
        }
    }

    /// Begins the second pass. `aborted`: all aborted transactions of the log.
    pub fn start_copying(&mut self, aborted: Vec<AbortedTransaction>) {
        self.pass = Pass::CopyRecords;
        self.read_end = 0;
        self.transactions = Transactions::new(aborted);
    }

    /// Checks the next batch of a pass. A damaged batch must not get a new, correct CRC, and a
    /// wrong offset, which no CRC covers, must not decide which record of a key is the latest.
    fn check(&mut self, view: &BatchView<'_>, segment: &Range<i64>) -> Result<(), String> {
        view.check().map_err(|reason| reason.to_string())?;
        check_offsets(view.header(), self.read_end, segment)?;
        self.read_end = view.header().next_offset();
        Ok(())
    }

    /// Returns `false` if the keys do not fit into memory. Those that did are correct, but the
    /// batch counts as not read.
    fn collect_keys(
        &mut self,
        view: &BatchView<'_>,
        codecs: &mut Codecs,
    ) -> Result<bool, RecordError> {
        let header = view.header();
        let mut fits = true;
        if header.is_control() {
            self.transactions.add_marker(header, first_record(view.records()));
        } else if !self.transactions.add_records(header)
            || self.rules.defects.has(Defect::AbortedRecordsSupersede)
        {
            view.plain_records(&mut codecs.decompressor)?.visit(|record| {
                if let Some(key) = record.key
                    && record.offset >= self.rules.first_dirty
                {
                    fits = self.keys.insert(key, record.offset);
                }
                fits
            })?;
        }
        if fits {
            self.keys_end = self.keys_end.max(header.next_offset());
        }
        Ok(fits)
    }

    /// Removes what is not needed any more from a batch. Also returns the aborted transaction if
    /// the batch is a marker that is needed.
    fn filter(
        &mut self,
        view: &BatchView<'_>,
        codecs: &mut Codecs,
    ) -> Result<(Remaining, Option<AbortedTransaction>), RecordError> {
        let header = view.header();
        let is_control = header.is_control();
        let marker =
            is_control.then(|| self.transactions.add_marker(header, first_record(view.records())));
        let aborted = match marker {
            Some(Marker::Abort(transaction)) => Some(transaction),
            _ => None,
        };
        let is_unneeded = match marker {
            Some(marker) => marker == Marker::Unneeded,
            None => self.transactions.add_records(header),
        };
        // A marker stays as long as a tombstone, for consumers that have read records of its
        // transaction (KAFKA-8522).
        if is_unneeded && (!is_control || self.is_past_horizon(header)) {
            return Ok((Remaining::Nothing, aborted));
        }
        let horizon = DeleteHorizon {
            at_ms: self.rules.now_ms.saturating_add(self.rules.delete_retention_ms),
            is_required: is_unneeded,
        };
        let keep = |record: KeyedRecord<'_>| is_control || self.keeps(header, &record);
        let records = view.plain_records(&mut codecs.decompressor)?;
        Ok((records.retain(horizon, &mut codecs.compressor, keep)?, aborted))
    }

    fn is_past_horizon(&self, header: &BatchHeader) -> bool {
        header.has_delete_horizon() && header.base_timestamp <= self.rules.now_ms
    }

    /// Whether a record is the latest one of its key, and no tombstone that has been there long
    /// enough. As in Kafka, records without a key are removed: they were written before the topic
    /// was compacted.
    fn keeps(&self, header: &BatchHeader, record: &KeyedRecord<'_>) -> bool {
        if record.offset >= self.keys_end {
            return true;
        }
        let Some(key) = record.key else { return false };
        let removes_tombstones =
            self.is_past_horizon(header) || self.rules.defects.has(Defect::TombstonesRemovedEarly);
        self.keys.latest_offset(key).is_none_or(|latest| record.offset >= latest)
            && !(record.is_tombstone && removes_tombstones)
    }

    /// Whether a batch has the state of an active producer, so that it is kept even without records
    /// (KAFKA-5490).
    ///
    /// Kafka keeps only the last batch of a producer. If that one is truncated, a restarted broker
    /// does not know the producer any more, and appends a retry of an earlier batch again. So all
    /// batches that the log remembers are kept.
    fn is_of_producer(&self, header: &BatchHeader) -> bool {
        let producer = self.rules.producers.get(header.producer_id);
        let Some(producer) = producer.filter(|_| header.has_producer()) else { return false };
        if producer.batches.is_empty() {
            // Only a marker has the current epoch, which fences older ones.
            return header.is_control() && header.producer_epoch == producer.producer_epoch;
        }
        producer.batches.iter().any(|batch| batch.last_offset == header.last_offset())
    }
}

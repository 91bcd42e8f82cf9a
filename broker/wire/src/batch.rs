//! Record batches with magic 2: the format in which Kafka writes, replicates and stores records.
//!
//! Guarantees: only log compaction ([`PlainRecords::retain`]) and a topic's `compression.type`
//! re-encode batches. A [`Batch`] has two slices of the buffer in which it was received.
//! [`Batch::assign`] copies and changes only the first 16 bytes, which the CRC does not cover.
//! Malformed input neither panics nor allocates much memory.
//!
//! Parsing a batch checks only its size and magic. [`BatchView::check`] verifies the CRC,
//! [`validate::validate_deep`] the records. Message formats before magic 2 are not supported.

mod build;
mod compact;
mod compression;
mod header;
mod legacy;
mod record;
#[cfg(test)]
mod tests;
pub mod validate;

pub use build::{BatchBuilder, Producer};
pub use compact::{DeleteHorizon, KeyedRecord, PlainRecords, Remaining};
pub use compression::{Codec, Compression, Compressor, Decompressor, MAX_UNCOMPRESSED_BYTES};
pub use header::{
    BatchHeader, HEADER_BYTES, MAGIC, TimestampType, increment_sequence, is_sequence_after,
};
pub use legacy::legacy_format;
pub use record::{Record, RecordHeader, Records};
pub use validate::{
    InvalidKind, InvalidRecord, UnvalidatedBatch, Validated, ValidationRules, validate_deep,
    validate_header,
};

use bytes::Bytes;

use crate::memory::MemoryCounter;

/// The first bytes of a batch, which the broker may change without a new CRC: base offset, length,
/// leader epoch.
const PATCHED_BYTES: usize = 16;

/// The bytes before those that the batch length includes: base offset and length.
pub const LOG_OVERHEAD_BYTES: usize = 12;

/// An invalid batch, and its position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at byte {position}: {reason}")]
pub struct BatchError {
    /// Position of the batch in the records field or segment, in bytes.
    pub position: usize,
    pub reason: InvalidBatch,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBatch {
    #[error("the batch is incomplete: {available} of {needed} bytes")]
    Truncated { needed: usize, available: usize },
    #[error("the batch length {0} is less than the size of a batch header")]
    Length(i32),
    #[error("unsupported magic {0}; only 2 is supported")]
    Magic(i8),
    #[error("CRC mismatch: the header has {stored:08x}, the data has {computed:08x}")]
    Crc { stored: u32, computed: u32 },
    #[error("the record count or the last offset delta is negative")]
    Negative,
    /// Only found by comparing batches.
    #[error("the batch has offset {found}, but {expected} or a later one must follow")]
    Offset { found: i64, expected: i64 },
}

/// The reason why the records of a batch cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    #[error("unknown compression type {0}")]
    Compression(u8),
    #[error("{0} decompression failed: {1}")]
    Decompress(&'static str, String),
    #[error("the decompressed records exceed {0} bytes")]
    TooLarge(usize),
    #[error("record {index}: {reason}")]
    Record { index: u32, reason: &'static str },
}

/// A borrowed batch.
#[derive(Clone, Copy, Debug)]
pub struct BatchView<'a> {
    header: BatchHeader,
    /// The first 16 bytes, or the whole header of 61 bytes.
    head: &'a [u8],
    rest: &'a [u8],
}

impl<'a> BatchView<'a> {
    /// Parses the batch at the start of `bytes`, which may be longer. Checks only the size and the
    /// magic.
    pub fn new(bytes: &'a [u8]) -> Result<BatchView<'a>, InvalidBatch> {
        let header = BatchHeader::parse(bytes)?;
        let needed = header.size_bytes();
        let Some(whole) = bytes.get(..needed) else {
            return Err(InvalidBatch::Truncated { needed, available: bytes.len() });
        };
        let (head, rest) = whole.split_at(PATCHED_BYTES);
        Ok(BatchView { header, head, rest })
    }

    /// Checks the record count, the last offset delta and the CRC, but not the records.
    pub fn check(&self) -> Result<(), InvalidBatch> {
        if self.header.last_offset_delta < 0 || self.header.record_count < 0 {
            return Err(InvalidBatch::Negative);
        }
        let computed = self.compute_crc();
        if computed == self.header.crc {
            return Ok(());
        }
        Err(InvalidBatch::Crc { stored: self.header.crc, computed })
    }

    fn compute_crc(&self) -> u32 {
        let start = header::CRC_START;
        if self.head.len() > start {
            return crc32c::crc32c_append(crc32c::crc32c(&self.head[start..]), self.rest);
        }
        crc32c::crc32c(&self.rest[start - self.head.len()..])
    }

    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The size of the whole batch.
    pub fn size_bytes(&self) -> usize {
        self.header.size_bytes()
    }

    pub fn base_offset(&self) -> i64 {
        self.header.base_offset
    }

    pub fn last_offset(&self) -> i64 {
        self.header.last_offset()
    }

    pub fn is_control(&self) -> bool {
        self.header.is_control()
    }

    pub fn is_transactional(&self) -> bool {
        self.header.is_transactional()
    }

    /// Returns `None` for an unknown compression type.
    pub fn compression(&self) -> Option<Compression> {
        self.header.compression()
    }

    pub fn timestamp_type(&self) -> TimestampType {
        self.header.timestamp_type()
    }

    /// The bytes after the header, possibly compressed.
    pub fn payload(&self) -> &'a [u8] {
        &self.rest[HEADER_BYTES - self.head.len()..]
    }

    /// The same records with another compression.
    fn recompressed(
        &self,
        codec: Codec,
        max_bytes: usize,
        decompressor: &mut Decompressor,
        compressor: &mut Compressor,
    ) -> Result<Batch, RecordError> {
        let plain = self.header.decompress(self.payload(), decompressor, max_bytes)?;
        let payload = compressor.compress(codec, &plain);
        let header = self.header.with_compression(codec.compression);
        Ok(Batch::new(Bytes::from(header.seal(&payload))).expect("a new batch is valid"))
    }

    /// Reads the records, decompressed to at most [`MAX_UNCOMPRESSED_BYTES`]. Copies uncompressed
    /// records once; [`Batch::records`] does not.
    pub fn records(&self) -> Result<Records, RecordError> {
        self.records_bounded(MAX_UNCOMPRESSED_BYTES)
    }

    pub fn records_bounded(&self, max_bytes: usize) -> Result<Records, RecordError> {
        let plain =
            self.header.decompress(self.payload(), &mut Decompressor::default(), max_bytes)?;
        Ok(Records::new(&self.header, Bytes::from(plain.into_owned())))
    }
}

/// An owned batch. Its buffers are reference-counted.
#[derive(Clone, Debug)]
pub struct Batch {
    header: BatchHeader,
    /// The first 16 bytes, or the whole header of 61 bytes after its timestamp was changed.
    head: Bytes,
    rest: Bytes,
    /// The size of the buffer that the batch is a slice of, as far as it is known.
    buffer_bytes: usize,
    validated: Option<Validated>,
}

/// Batches with the same bytes are equal, whatever buffers they are slices of.
impl PartialEq for Batch {
    fn eq(&self, other: &Batch) -> bool {
        self.header == other.header && self.head == other.head && self.rest == other.rest
    }
}

impl Eq for Batch {}

impl Batch {
    /// Parses a batch. `bytes` must contain exactly one.
    pub fn new(bytes: Bytes) -> Result<Batch, InvalidBatch> {
        let view = BatchView::new(&bytes)?;
        let needed = view.size_bytes();
        if needed != bytes.len() {
            return Err(InvalidBatch::Truncated { needed, available: bytes.len() });
        }
        let header = view.header;
        Ok(Batch {
            header,
            head: bytes.slice(..PATCHED_BYTES),
            rest: bytes.slice(PATCHED_BYTES..),
            buffer_bytes: needed,
            validated: None,
        })
    }

    /// The result of validating the records, if that was done before the append.
    pub fn validated(&self) -> Option<Validated> {
        self.validated
    }

    pub(crate) fn set_validated(&mut self, validated: Validated) {
        self.validated = Some(validated);
    }

    /// Declares that the batch is a slice of a buffer of this size, such as a whole request.
    pub fn set_buffer_bytes(&mut self, buffer_bytes: usize) {
        self.buffer_bytes = buffer_bytes;
    }

    /// Returns the batch in a form that can be kept: it holds at most twice its own size in memory.
    /// A batch that is less than half of its buffer is copied. Copying the others too would cost a
    /// quarter more than receiving and checking them.
    pub fn into_cached(mut self, memory: &MemoryCounter) -> Batch {
        if self.buffer_bytes > 2 * self.len() {
            self.rest = memory.share(self.rest.to_vec());
            self.head = Bytes::copy_from_slice(&self.head);
            self.buffer_bytes = self.len();
        }
        self
    }

    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    pub fn view(&self) -> BatchView<'_> {
        BatchView { header: self.header, head: &self.head, rest: &self.rest }
    }

    /// The size of the whole batch.
    #[allow(clippy::len_without_is_empty, reason = "a batch always has a header")]
    pub fn len(&self) -> usize {
        self.head.len() + self.rest.len()
    }

    pub fn base_offset(&self) -> i64 {
        self.header.base_offset
    }

    pub fn last_offset(&self) -> i64 {
        self.header.last_offset()
    }

    /// Sets the base offset and the leader epoch. Copies only the first bytes of the batch.
    pub fn assign(&mut self, base_offset: i64, partition_leader_epoch: i32) {
        self.header.base_offset = base_offset;
        self.header.partition_leader_epoch = partition_leader_epoch;
        let whole = self.header.to_bytes();
        self.head = Bytes::copy_from_slice(&whole[..self.head.len()]);
    }

    pub fn set_base_offset(&mut self, base_offset: i64) {
        self.assign(base_offset, self.header.partition_leader_epoch);
    }

    /// Sets the timestamp of all records to the broker's time, with timestamp type LogAppendTime,
    /// and updates the CRC.
    pub fn set_log_append_time(&mut self, timestamp_ms: i64) {
        self.header.attributes |= header::ATTRIBUTE_LOG_APPEND_TIME;
        self.header.max_timestamp = timestamp_ms;
        self.rewrite_header();
    }

    /// Sets the maximum timestamp, with timestamp type CreateTime, and updates the CRC. Copies
    /// nothing if both are already correct.
    pub fn set_create_time(&mut self, max_timestamp_ms: i64) {
        let attributes = self.header.attributes & !header::ATTRIBUTE_LOG_APPEND_TIME;
        if (self.header.attributes, self.header.max_timestamp) != (attributes, max_timestamp_ms) {
            (self.header.attributes, self.header.max_timestamp) = (attributes, max_timestamp_ms);
            self.rewrite_header();
        }
    }

    fn rewrite_header(&mut self) {
        let payload = self.rest.slice(HEADER_BYTES - self.head.len()..);
        let covered = &self.header.to_bytes()[header::CRC_START..];
        self.header.crc = crc32c::crc32c_append(crc32c::crc32c(covered), &payload);
        self.head = Bytes::copy_from_slice(&self.header.to_bytes());
        self.rest = payload;
    }

    /// The buffers of the batch, to be written one after the other.
    pub fn parts(&self) -> [Bytes; 2] {
        [self.head.clone(), self.rest.clone()]
    }

    /// Copies the batch into one buffer. Too slow for the data path.
    pub fn to_contiguous(&self) -> Bytes {
        let mut whole = Vec::with_capacity(self.len());
        whole.extend_from_slice(&self.head);
        whole.extend_from_slice(&self.rest);
        Bytes::from(whole)
    }

    /// Reads the records. Keys and values of an uncompressed batch are slices of it. To read many
    /// batches, use [`Batch::records_with`].
    pub fn records(&self) -> Result<Records, RecordError> {
        self.records_with(&mut Decompressor::default())
    }

    /// Like [`Batch::records`], but reuses the memory of `decompressor`.
    pub fn records_with(&self, decompressor: &mut Decompressor) -> Result<Records, RecordError> {
        let payload = self.rest.slice(HEADER_BYTES - self.head.len()..);
        if self.header.compression() == Some(Compression::None) {
            return Ok(Records::new(&self.header, payload));
        }
        let plain = self.header.decompress(&payload, decompressor, MAX_UNCOMPRESSED_BYTES)?;
        Ok(Records::new(&self.header, Bytes::from(plain.into_owned())))
    }
}

/// Splits a records field into batches without copying. Incomplete batches are an error.
pub fn split_batches(bytes: Bytes) -> Result<Vec<Batch>, BatchError> {
    split(bytes, false)
}

/// Like [`split_batches`], but ignores an incomplete last batch, because fetch responses may be
/// truncated anywhere.
pub fn split_batches_allowing_partial(bytes: Bytes) -> Result<Vec<Batch>, BatchError> {
    split(bytes, true)
}

fn split(bytes: Bytes, allow_partial: bool) -> Result<Vec<Batch>, BatchError> {
    let mut batches = Vec::new();
    let mut position = 0;
    while position < bytes.len() {
        match BatchView::new(&bytes[position..]) {
            Ok(view) => {
                let header = *view.header();
                let end = position + view.size_bytes();
                batches.push(Batch {
                    header,
                    head: bytes.slice(position..position + PATCHED_BYTES),
                    rest: bytes.slice(position + PATCHED_BYTES..end),
                    buffer_bytes: bytes.len(),
                    validated: None,
                });
                position = end;
            }
            Err(InvalidBatch::Truncated { .. }) if allow_partial => break,
            Err(reason) => return Err(BatchError { position, reason }),
        }
    }
    Ok(batches)
}

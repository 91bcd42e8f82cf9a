//! The batch header.

use super::compression::{Compression, Decompressor};
use super::{InvalidBatch, LOG_OVERHEAD_BYTES, RecordError};
use crate::codec::{Put, Reader};
use std::borrow::Cow;

/// Size of a batch header.
pub const HEADER_BYTES: usize = 61;

/// The only supported message format.
pub const MAGIC: i8 = 2;

/// The CRC covers the bytes from the attributes to the end of the batch.
pub(super) const CRC_START: usize = 21;
const MAGIC_AT: usize = 16;

const ATTRIBUTE_COMPRESSION_MASK: i16 = 0x07;
pub(super) const ATTRIBUTE_LOG_APPEND_TIME: i16 = 0x08;
pub(super) const ATTRIBUTE_TRANSACTIONAL: i16 = 0x10;
pub(super) const ATTRIBUTE_CONTROL: i16 = 0x20;
pub(super) const ATTRIBUTE_DELETE_HORIZON: i16 = 0x40;

/// The source of the records' timestamps: the producer or the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    CreateTime,
    LogAppendTime,
}

/// The fields of a batch header, in the order in which they are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    pub base_offset: i64,
    /// Number of bytes after this field.
    pub batch_length: i32,
    /// -1 until the leader appends the batch.
    pub partition_leader_epoch: i32,
    pub magic: i8,
    /// CRC-32C of all bytes after this field.
    pub crc: u32,
    pub attributes: i16,
    /// Offset of the last record relative to the base offset. Compaction does not change it.
    pub last_offset_delta: i32,
    /// Milliseconds since the Unix epoch. If the batch has a delete horizon, this field contains
    /// it.
    pub base_timestamp: i64,
    /// Milliseconds since the Unix epoch.
    pub max_timestamp: i64,
    /// -1 if the producer is not idempotent.
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub base_sequence: i32,
    pub record_count: i32,
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`. Checks the batch length and the magic.
    pub fn parse(bytes: &[u8]) -> Result<BatchHeader, InvalidBatch> {
        // Length and magic are checked before the other fields, because only they say whether those
        // are valid.
        let mut reader = Reader::new(bytes);
        let short = |_| InvalidBatch::Truncated { needed: HEADER_BYTES, available: bytes.len() };
        let base_offset = reader.i64().map_err(short)?;
        let batch_length = reader.i32().map_err(short)?;
        let partition_leader_epoch = reader.i32().map_err(short)?;
        let magic = reader.i8().map_err(short)?;
        assert_eq!(MAGIC_AT + 1, bytes.len() - reader.remaining());
        if magic != MAGIC {
            return Err(InvalidBatch::Magic(magic));
        }
        if usize::try_from(batch_length).unwrap_or(0) < HEADER_BYTES - LOG_OVERHEAD_BYTES {
            return Err(InvalidBatch::Length(batch_length));
        }
        let mut read = || {
            Ok(BatchHeader {
                base_offset,
                batch_length,
                partition_leader_epoch,
                magic,
                crc: reader.u32()?,
                attributes: reader.i16()?,
                last_offset_delta: reader.i32()?,
                base_timestamp: reader.i64()?,
                max_timestamp: reader.i64()?,
                producer_id: reader.i64()?,
                producer_epoch: reader.i16()?,
                base_sequence: reader.i32()?,
                record_count: reader.i32()?,
            })
        };
        read().map_err(short)
    }

    pub fn to_bytes(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = Vec::with_capacity(HEADER_BYTES);
        bytes.put_i64(self.base_offset);
        bytes.put_i32(self.batch_length);
        bytes.put_i32(self.partition_leader_epoch);
        bytes.put_i8(self.magic);
        bytes.put_u32(self.crc);
        bytes.put_i16(self.attributes);
        bytes.put_i32(self.last_offset_delta);
        bytes.put_i64(self.base_timestamp);
        bytes.put_i64(self.max_timestamp);
        bytes.put_i64(self.producer_id);
        bytes.put_i16(self.producer_epoch);
        bytes.put_i32(self.base_sequence);
        bytes.put_i32(self.record_count);
        bytes.try_into().expect("a header has 61 bytes")
    }

    pub(super) fn with_compression(mut self, compression: Compression) -> BatchHeader {
        self.attributes &= !ATTRIBUTE_COMPRESSION_MASK;
        self.attributes |= i16::from(compression.id());
        self
    }

    /// The batch with this header and payload. Sets the length and the CRC.
    pub(super) fn seal(mut self, payload: &[u8]) -> Vec<u8> {
        let length = HEADER_BYTES - LOG_OVERHEAD_BYTES + payload.len();
        self.batch_length = i32::try_from(length).expect("a batch is smaller than 2 GiB");
        let covered = &self.to_bytes()[CRC_START..];
        self.crc = crc32c::crc32c_append(crc32c::crc32c(covered), payload);
        let mut bytes = Vec::with_capacity(HEADER_BYTES + payload.len());
        bytes.put_raw(&self.to_bytes());
        bytes.put_raw(payload);
        bytes
    }

    /// The size of the whole batch. `parse` has checked that the length is not negative.
    pub fn size_bytes(&self) -> usize {
        LOG_OVERHEAD_BYTES + self.batch_length as usize
    }

    /// Saturates instead of overflowing if the delta is invalid, so that later checks reject the
    /// offset.
    pub fn last_offset(&self) -> i64 {
        self.base_offset.saturating_add(i64::from(self.last_offset_delta))
    }

    /// The offset after the last record.
    pub fn next_offset(&self) -> i64 {
        self.last_offset().saturating_add(1)
    }

    pub fn is_control(&self) -> bool {
        self.attributes & ATTRIBUTE_CONTROL != 0
    }

    pub fn is_transactional(&self) -> bool {
        self.attributes & ATTRIBUTE_TRANSACTIONAL != 0
    }

    pub fn has_producer(&self) -> bool {
        self.producer_id > -1
    }

    /// Set by compaction. The base timestamp is then the time after which tombstones may be
    /// deleted.
    pub fn has_delete_horizon(&self) -> bool {
        self.attributes & ATTRIBUTE_DELETE_HORIZON != 0
    }

    /// Returns `None` for an unknown compression type.
    pub fn compression(&self) -> Option<Compression> {
        Compression::from_id(self.compression_id())
    }

    pub(super) fn compression_id(&self) -> u8 {
        (self.attributes & ATTRIBUTE_COMPRESSION_MASK) as u8
    }

    pub fn timestamp_type(&self) -> TimestampType {
        if self.attributes & ATTRIBUTE_LOG_APPEND_TIME != 0 {
            TimestampType::LogAppendTime
        } else {
            TimestampType::CreateTime
        }
    }

    /// Returns the sequence number of the last record, or `None` if the producer is not idempotent.
    pub fn last_sequence(&self) -> Option<i32> {
        if !self.has_producer() || self.base_sequence < 0 {
            return None;
        }
        Some(increment_sequence(self.base_sequence, self.last_offset_delta.max(0)))
    }

    pub(super) fn decompress<'a>(
        &self,
        payload: &'a [u8],
        decompressor: &mut Decompressor,
        max_bytes: usize,
    ) -> Result<Cow<'a, [u8]>, RecordError> {
        let compression =
            self.compression().ok_or_else(|| RecordError::Compression(self.compression_id()))?;
        match compression {
            Compression::None => Ok(Cow::Borrowed(payload)),
            other => decompressor.decompress(other, payload, max_bytes).map(Cow::Owned),
        }
    }
}

/// Adds to a sequence number, which wraps from `i32::MAX` to 0.
pub fn increment_sequence(sequence: i32, by: i32) -> i32 {
    assert!(sequence >= 0 && by >= 0, "sequence numbers are not negative");
    ((i64::from(sequence) + i64::from(by)) % (i64::from(i32::MAX) + 1)) as i32
}

/// Whether a sequence number comes after another one, given that they wrap and that both are in use
/// at the same time.
pub fn is_sequence_after(sequence: i32, other: i32) -> bool {
    let distance = sequence.wrapping_sub(other) & i32::MAX;
    distance != 0 && distance < 1 << 30
}

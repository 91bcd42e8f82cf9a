//! Reads a partition of an internal topic for its new coordinator: from the log start offset to the last record that was appended before the
//! first read, until everything up to there is committed.

use bytes::{Bytes, BytesMut};
use wire::batch::{Batch, BatchError, split_batches};
use wire::error::ErrorCode;

use super::CoordinatorLog;
use crate::context::{Context, TopicPartitionId};
use crate::replica::InternalRead;

const CHUNK_BYTES: u32 = 1 << 20;
/// Delay before a failed read is retried, or before the high watermark is checked again.
pub const RETRY_MS: u64 = 20;

/// The result of reading a chunk.
pub type ReadResult = Result<InternalRead, ErrorCode>;

/// The progress of reading one partition.
#[derive(Debug, Default)]
pub struct PartitionReader {
    /// The pending read.
    tag: Option<u64>,
    /// `None`: starts at the log start offset.
    next_offset: Option<i64>,
    /// [`InternalRead::end_offset`] at the first read.
    end: Option<i64>,
}

/// How to continue after a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Read,
    /// Read again after [`RETRY_MS`].
    Wait,
    Complete,
}

/// The batches of a chunk, and how to continue.
pub struct Chunk {
    pub batches: Result<Vec<Batch>, BatchError>,
    pub next: Next,
}

impl PartitionReader {
    /// Whether a read is pending.
    pub fn is_reading(&self) -> bool {
        self.tag.is_some()
    }

    /// Whether the result with this tag is for this reader.
    pub fn awaits(&self, tag: u64) -> bool {
        self.tag == Some(tag)
    }

    /// Reads the next chunk. Returns `false` if the partition cannot be read yet.
    pub fn read(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        id: TopicPartitionId,
        tag: u64,
    ) -> bool {
        let Some(offset) = self.next_offset.or_else(|| log.log_start_offset(id)) else {
            return false;
        };
        self.tag = Some(tag);
        log.read(ctx, id, offset, CHUNK_BYTES, tag);
        true
    }

    /// Takes the result of the pending read. `only_to_high_watermark` is a seeded defect: the high watermark lags on a new leader.
    pub fn take(
        &mut self,
        result: &ReadResult,
        only_to_high_watermark: bool,
    ) -> Result<Chunk, ErrorCode> {
        self.tag = None;
        let chunk = match result {
            Ok(chunk) => chunk,
            Err(error) => {
                if *error == ErrorCode::OffsetOutOfRange {
                    // The log start offset has increased: the missing records were expired or compacted.
                    self.next_offset = None;
                }
                return Err(*error);
            }
        };
        let until = match only_to_high_watermark {
            true => chunk.high_watermark.min(chunk.end_offset),
            false => chunk.end_offset,
        };
        let end = *self.end.get_or_insert(until);
        let mut batches = split_batches(joined(&chunk.batches));
        if only_to_high_watermark && let Ok(batches) = &mut batches {
            batches.retain(|batch| batch.base_offset() < end);
        }
        self.next_offset = Some(chunk.next_offset);
        let next = if chunk.next_offset < end && !chunk.batches.is_empty() {
            Next::Read
        } else if chunk.next_offset < end || chunk.high_watermark < end {
            Next::Wait
        } else {
            Next::Complete
        };
        Ok(Chunk { batches, next })
    }
}

fn joined(parts: &[Bytes]) -> Bytes {
    match parts {
        [one] => one.clone(),
        many => {
            let mut field = BytesMut::with_capacity(many.iter().map(Bytes::len).sum());
            many.iter().for_each(|part| field.extend_from_slice(part));
            field.freeze()
        }
    }
}

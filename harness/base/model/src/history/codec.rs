//! The binary format of histories, appended to during a run.
//!
//! Guarantees: everything flushed before a crash is read back. From a truncated or damaged file,
//! the decoder returns every event of the blocks before the damage, and its position and cause. No
//! input makes it panic or allocate more than one block. There is no file IO here: callers write
//! the bytes of [`Encoder`] and pass what they read to [`Decoder`].
//!
//! `docs/reference/history.md` specifies the layout byte by byte.

mod decode;
mod encode;
#[cfg(test)]
mod tests;

pub use decode::{Decoder, FileEnd, HeaderError, read};
pub use encode::Encoder;

use super::{LogRef, RecordId, Session, Time, TopicRef};
use std::collections::BTreeMap;

/// The first bytes of a history.
pub const MAGIC: [u8; 8] = *b"HWHIST\r\n";
/// Version of the layout. Other ones are refused.
pub const VERSION: u16 = 2;
/// Magic, version, two reserved bytes, and the CRC32C of these twelve bytes.
pub const FILE_HEADER_BYTES: usize = 16;
/// Payload length, number of events, and the CRC32C of both and of the payload.
pub const BLOCK_HEADER_BYTES: usize = 12;
/// The encoder closes a block with the first event that reaches this size.
pub const BLOCK_BYTES_TARGET: usize = 64 * 1024;
/// No block is larger than this; a greater length in a block header is corruption.
pub const BLOCK_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The low five bits of an event's first byte.
mod tag {
    pub(super) const JSON: u8 = 0;
    pub(super) const SEND: u8 = 1;
    pub(super) const SENT: u8 = 2;
    pub(super) const POLLED: u8 = 3;
    pub(super) const END_OF_LOG: u8 = 4;
    pub(super) const MASK: u8 = 0x1f;
    /// The wall clock advanced exactly as the monotonic clock did, so no difference follows.
    pub(super) const WALL_AS_PREDICTED: u8 = 0x20;
}

/// The low three bits of a Sent event's outcome byte.
mod outcome {
    pub(super) const OK: u8 = 0;
    pub(super) const FAIL: u8 = 1;
    pub(super) const INFO: u8 = 2;
    pub(super) const UNACKNOWLEDGED: u8 = 3;
    pub(super) const OK_WITHOUT_OFFSET: u8 = 4;
    pub(super) const MASK: u8 = 0x07;
    pub(super) const HAS_ERROR: u8 = 0x08;
}

/// The low two bits of a polled record's first number; the other bits are the zigzag offset delta.
mod seen {
    pub(super) const RECORD: u64 = 0;
    pub(super) const CORRUPTED: u64 = 1;
    pub(super) const MISPLACED: u64 = 2;
    pub(super) const FOREIGN: u64 = 3;
    pub(super) const BITS: u32 = 2;
    pub(super) const MASK: u64 = 0x03;
    /// Replaces an offset delta of this size or more, which then follows as a number of its own.
    pub(super) const LARGE_DELTA: u64 = (1 << 61) - 1;
}

/// The previous values within a block, for delta encoding. Reset at each block, so that a block can
/// be decoded without the ones before it.
#[derive(Default)]
struct Context {
    mono_ns: u64,
    wall_ms: i64,
    /// By producer session: the last sequences sent and completed, and the last acknowledged
    /// offset.
    producers: BTreeMap<u32, ProducerContext>,
    /// By log: the last polled offset.
    polled: BTreeMap<LogRef, i64>,
    /// By session: the last polled sequence.
    polled_sequence: BTreeMap<u32, u64>,
    /// The session of the last polled record.
    polled_session: u32,
}

#[derive(Default, Clone, Copy)]
struct ProducerContext {
    sent: u64,
    completed: u64,
    offset: i64,
}

impl Context {
    /// The wall time if the wall clock advanced as the monotonic clock did.
    fn predicted_wall_ms(&self, mono_ns: u64) -> i64 {
        let elapsed = (mono_ns / 1_000_000) as i64 - (self.mono_ns / 1_000_000) as i64;
        self.wall_ms.wrapping_add(elapsed)
    }

    fn advance(&mut self, time: &Time) {
        self.mono_ns = time.mono_ns;
        self.wall_ms = time.wall_ms;
    }

    fn producer(&mut self, session: Session) -> &mut ProducerContext {
        self.producers.entry(session.0).or_default()
    }
}

/// A wrapping difference: it exists for every pair of values.
fn delta(now: u64, before: u64) -> i64 {
    now.wrapping_sub(before) as i64
}

fn add_delta(before: u64, delta: i64) -> u64 {
    before.wrapping_add(delta as u64)
}

fn log_ref(topic: u32, partition: u32) -> LogRef {
    LogRef { topic: TopicRef(topic), partition }
}

fn record_id(session: u32, sequence: u64) -> RecordId {
    RecordId { session: Session(session), sequence }
}

//! Records of compacted topics. Their keys follow from the producers' record numbers, because a
//! history has no keys.
//!
//! A key is written once, twice or some times, and then never again, so that its last record has
//! to survive all later compactions, and no later write repairs a loss. Some records are
//! tombstones: they have no value, and carry their stamp in a header.

use bytes::Bytes;
use wire::batch::{BatchBuilder, Record, RecordHeader};

/// After this many records, a producer uses other keys.
const RECORDS: u64 = 60;
const TOMBSTONE_EVERY: u64 = 7;

/// The number of the key that a producer's record has.
pub fn key_number(sequence: u64) -> u64 {
    let (first, within) = (sequence / RECORDS * RECORDS, sequence % RECORDS);
    match sequence % 4 {
        // Written once.
        1 => sequence,
        // Written twice, mostly in different segments.
        3 => first + within % 32,
        often => first + often,
    }
}

pub fn is_tombstone(sequence: u64) -> bool {
    sequence % TOMBSTONE_EVERY == TOMBSTONE_EVERY - 1
}

/// Adds a producer's record to a batch. `stamped`: its value, or its stamp if it is a tombstone.
/// Without a key, it always has a value.
pub(crate) fn append(
    builder: &mut BatchBuilder,
    wall_ms: i64,
    sequence: u64,
    key: Option<&[u8]>,
    stamped: &[u8],
) {
    if key.is_some() && is_tombstone(sequence) {
        let stamp = Some(Bytes::copy_from_slice(stamped));
        let header = RecordHeader { key: Bytes::from_static(b"stamp"), value: stamp };
        return builder.append(wall_ms, key, None, &[header]);
    }
    builder.append(wall_ms, key, Some(stamped), &[]);
}

/// The bytes of a record that have its stamp.
pub(crate) fn stamped(record: &Record) -> Option<&[u8]> {
    record.value.as_deref().or_else(|| record.headers.first()?.value.as_deref())
}

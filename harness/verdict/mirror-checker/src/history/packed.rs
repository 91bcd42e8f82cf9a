//! Stores a list of records as Base64 of variable-length differences: about 4 bytes a record.
//!
//! A record is three numbers: the difference to the previous offset, its session with its class in
//! the low bits, and the difference to the previous sequence. A misplaced record adds the topic and
//! the partition of its stamp.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use model::history::{LogRef, RecordId, Seen, Session, TopicRef};
use serde::{Deserialize, Deserializer, Serializer, de};

// The classes of records, one for each variant of `Seen`.
const INTACT: i64 = 0;
const CORRUPTED: i64 = 1;
const MISPLACED: i64 = 2;
const FOREIGN: i64 = 3;
const CLASS_BITS: u32 = 2;
const CLASS_MASK: i64 = (1 << CLASS_BITS) - 1;

pub(super) fn serialize<S: Serializer>(records: &[(i64, Seen)], to: S) -> Result<S::Ok, S::Error> {
    let (mut bytes, mut last_offset, mut last_sequence) = (Vec::new(), 0, 0);
    for &(offset, seen) in records {
        let (class, id) = match seen {
            Seen::Record(id) => (INTACT, id),
            Seen::Corrupted(id) => (CORRUPTED, id),
            Seen::Misplaced { id, .. } => (MISPLACED, id),
            Seen::Foreign => (FOREIGN, RecordId { session: Session(0), sequence: last_sequence }),
        };
        put(&mut bytes, offset.wrapping_sub(last_offset));
        put(&mut bytes, (i64::from(id.session.0) << CLASS_BITS) | class);
        put(&mut bytes, id.sequence.wrapping_sub(last_sequence) as i64);
        if let Seen::Misplaced { sent_to, .. } = seen {
            put(&mut bytes, sent_to.topic.0.into());
            put(&mut bytes, sent_to.partition.into());
        }
        (last_offset, last_sequence) = (offset, id.sequence);
    }
    to.serialize_str(&STANDARD_NO_PAD.encode(bytes))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Vec<(i64, Seen)>, D::Error> {
    let bytes = STANDARD_NO_PAD.decode(String::deserialize(from)?).map_err(de::Error::custom)?;
    unpack(&bytes).ok_or_else(|| de::Error::custom("the list of records is damaged"))
}

fn unpack(mut bytes: &[u8]) -> Option<Vec<(i64, Seen)>> {
    let (mut records, mut offset, mut sequence) = (Vec::new(), 0i64, 0u64);
    while !bytes.is_empty() {
        offset = offset.wrapping_add(take(&mut bytes)?);
        let tag = take(&mut bytes)?;
        sequence = sequence.wrapping_add_signed(take(&mut bytes)?);
        let id = RecordId { session: Session((tag >> CLASS_BITS).try_into().ok()?), sequence };
        let seen = match tag & CLASS_MASK {
            INTACT => Seen::Record(id),
            CORRUPTED => Seen::Corrupted(id),
            MISPLACED => {
                let topic = TopicRef(take(&mut bytes)?.try_into().ok()?);
                let partition = take(&mut bytes)?.try_into().ok()?;
                Seen::Misplaced { id, sent_to: LogRef { topic, partition } }
            }
            _ => Seen::Foreign,
        };
        records.push((offset, seen));
    }
    Some(records)
}

/// Appends a zigzag varint, as in Kafka's record format.
fn put(bytes: &mut Vec<u8>, value: i64) {
    let mut zigzag = ((value << 1) ^ (value >> 63)) as u64;
    while zigzag >= 0x80 {
        bytes.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    bytes.push(zigzag as u8);
}

/// Removes a zigzag varint from the start of `bytes`; `None`: it is incomplete or too long.
fn take(bytes: &mut &[u8]) -> Option<i64> {
    let mut zigzag = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        zigzag |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
        }
    }
    None
}

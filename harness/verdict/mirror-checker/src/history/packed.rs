//! Stores a list of records as Base64 of variable-length differences: about 4 bytes a record.
//!
//! Each record is the difference of its offset, its session times 4 plus its class, and the
//! difference of its sequence. A misplaced record adds the topic and partition of its stamp.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use model::history::{LogRef, RecordId, Seen, Session, TopicRef};
use serde::{Deserialize, Deserializer, Serializer, de};

pub(super) fn serialize<S: Serializer>(records: &[(i64, Seen)], to: S) -> Result<S::Ok, S::Error> {
    let (mut bytes, mut last_offset, mut last_sequence) = (Vec::new(), 0, 0);
    for &(offset, seen) in records {
        let (class, id) = match seen {
            Seen::Record(id) => (0, id),
            Seen::Corrupted(id) => (1, id),
            Seen::Misplaced { id, .. } => (2, id),
            Seen::Foreign => (3, RecordId { session: Session(0), sequence: last_sequence }),
        };
        put(&mut bytes, offset.wrapping_sub(last_offset));
        put(&mut bytes, i64::from(id.session.0) * 4 + class);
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
        let id = RecordId { session: Session((tag >> 2).try_into().ok()?), sequence };
        let seen = match tag & 3 {
            0 => Seen::Record(id),
            1 => Seen::Corrupted(id),
            2 => {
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

fn put(bytes: &mut Vec<u8>, value: i64) {
    let mut zigzag = ((value << 1) ^ (value >> 63)) as u64;
    while zigzag >= 0x80 {
        bytes.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    bytes.push(zigzag as u8);
}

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

//! The stamp in every record's value: the producer session and sequence, the log, and a checksum
//! over the whole record.
//!
//! Layout, big endian: magic `HWR1`, run u64, session u32, sequence u64, topic u32, partition u32,
//! timestamp i64 (CreateTime in milliseconds), checksum u32 (CRC-32C over the stamp without the
//! checksum, the key, and the filler), filler up to the record size. From the bytes alone a reader
//! detects records of other runs, corrupted records, and records in another log than they were sent
//! to.

use model::history::{LogRef, RecordId, Seen, Session, TopicRef};
use model::random::Random;

const MAGIC: [u8; 4] = *b"HWR1";
const CHECKSUM_AT: usize = 40;
/// Bytes of a stamp, and so of the smallest value.
pub const LEN: usize = 44;

/// The contents of a stamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// Distinguishes runs on the same topic.
    pub run: u64,
    pub id: RecordId,
    pub log: LogRef,
    /// CreateTime in milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
}

/// Filler bytes: a window into one block, selected by the sequence.
#[derive(Clone, Debug)]
pub struct Filler {
    block: Vec<u8>,
    /// The distance between the windows of consecutive records, in bytes.
    step: u64,
}

impl Filler {
    /// Random bytes, for a load without compression: consecutive windows overlap.
    pub fn new(seed: u64, record_bytes_max: usize) -> Self {
        let mut random = Random::new(seed, "filler");
        let len = record_bytes_max + 8192;
        let mut block = Vec::with_capacity(len + 8);
        while block.len() < len {
            block.extend_from_slice(&random.next().to_le_bytes());
        }
        Filler { block, step: 37 }
    }

    /// Lines of JSON, which compress about as well as an application's events. The windows of a
    /// batch rarely overlap, which would make compression look better than it is.
    pub fn compressible(seed: u64, record_bytes_max: usize) -> Self {
        const STATES: [&str; 4] = ["created", "paid", "shipped", "cancelled"];
        const SPREAD_BYTES: usize = 8 << 20;
        let (mut random, mut block) = (Random::new(seed, "filler"), String::new());
        while block.len() < record_bytes_max + SPREAD_BYTES {
            let (order, customer) = (random.next(), random.below(100_000));
            let (state, cents) = (STATES[random.below(4) as usize], random.below(50_000));
            block += &format!(
                "{{\"order\":\"{order:016x}\",\"customer\":{customer},\"state\":\"{state}\",\
                 \"amount_cents\":{cents},\"currency\":\"EUR\"}}\n"
            );
        }
        // Steps in the golden ratio spread the windows most evenly.
        Filler { block: block.into_bytes(), step: (SPREAD_BYTES as f64 * 0.618_034) as u64 }
    }

    /// The filler of the record with this sequence. `len` must not exceed `record_bytes_max`.
    pub fn window(&self, sequence: u64, len: usize) -> &[u8] {
        let start = (sequence.wrapping_mul(self.step) % (self.block.len() - len) as u64) as usize;
        &self.block[start..start + len]
    }
}

/// Writes a stamped value of `len` bytes (at least [`LEN`]) into `out`, replacing its contents.
pub fn write(stamp: &Stamp, key: Option<&[u8]>, len: usize, filler: &Filler, out: &mut Vec<u8>) {
    out.clear();
    out.extend_from_slice(&MAGIC);
    out.extend_from_slice(&stamp.run.to_be_bytes());
    out.extend_from_slice(&stamp.id.session.0.to_be_bytes());
    out.extend_from_slice(&stamp.id.sequence.to_be_bytes());
    out.extend_from_slice(&stamp.log.topic.0.to_be_bytes());
    out.extend_from_slice(&stamp.log.partition.to_be_bytes());
    out.extend_from_slice(&stamp.timestamp_ms.to_be_bytes());
    assert_eq!(out.len(), CHECKSUM_AT);
    let body = filler.window(stamp.id.sequence, len.saturating_sub(LEN));
    out.extend_from_slice(&checksum(&out[..CHECKSUM_AT], key, body).to_be_bytes());
    out.extend_from_slice(body);
}

/// Classifies a record that was read from `log`. `create_time_ms` is the record's timestamp if the
/// topic uses CreateTime, and `None` under LogAppendTime.
pub fn read(
    run: u64,
    log: LogRef,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    create_time_ms: Option<i64>,
) -> Seen {
    let Some(value) = value.filter(|value| value.len() >= LEN && value[..4] == MAGIC) else {
        return Seen::Foreign;
    };
    let stamp = Stamp {
        run: u64::from_be_bytes(field(value, 4)),
        id: RecordId {
            session: Session(u32::from_be_bytes(field(value, 12))),
            sequence: u64::from_be_bytes(field(value, 16)),
        },
        log: LogRef {
            topic: TopicRef(u32::from_be_bytes(field(value, 24))),
            partition: u32::from_be_bytes(field(value, 28)),
        },
        timestamp_ms: i64::from_be_bytes(field(value, 32)),
    };
    if stamp.run != run {
        return Seen::Foreign;
    }
    let stored = u32::from_be_bytes(field(value, CHECKSUM_AT));
    let whole = stored == checksum(&value[..CHECKSUM_AT], key, &value[LEN..])
        && create_time_ms.is_none_or(|time| time == stamp.timestamp_ms);
    match (whole, stamp.log == log) {
        (false, _) => Seen::Corrupted(stamp.id),
        (true, false) => Seen::Misplaced { id: stamp.id, sent_to: stamp.log },
        (true, true) => Seen::Record(stamp.id),
    }
}

fn field<const N: usize>(value: &[u8], at: usize) -> [u8; N] {
    let mut bytes = [0; N];
    bytes.copy_from_slice(&value[at..at + N]);
    bytes
}

fn checksum(stamp: &[u8], key: Option<&[u8]>, filler: &[u8]) -> u32 {
    let sum = crc32c::crc32c(stamp);
    // A null key and an empty key are different.
    let sum = match key {
        None => crc32c::crc32c_append(sum, &[0]),
        Some(key) => crc32c::crc32c_append(crc32c::crc32c_append(sum, &[1]), key),
    };
    crc32c::crc32c_append(sum, filler)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: LogRef = LogRef { topic: TopicRef(2), partition: 7 };
    const ID: RecordId = RecordId { session: Session(3), sequence: 99 };

    fn value(key: Option<&[u8]>) -> Vec<u8> {
        let mut out = Vec::new();
        let stamp = Stamp { run: 11, id: ID, log: LOG, timestamp_ms: 1234 };
        write(&stamp, key, 200, &Filler::new(5, 1024), &mut out);
        assert_eq!(out.len(), 200);
        out
    }

    #[test]
    fn an_unchanged_record_in_its_log_is_recognised() {
        assert_eq!(
            read(11, LOG, Some(b"k"), Some(&value(Some(b"k"))), Some(1234)),
            Seen::Record(ID)
        );
        assert_eq!(read(11, LOG, None, Some(&value(None)), None), Seen::Record(ID));
    }

    #[test]
    fn any_changed_byte_after_the_run_id_is_corruption() {
        let good = value(None);
        for at in 12..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 0x10;
            assert!(
                matches!(read(11, LOG, None, Some(&bad), Some(1234)), Seen::Corrupted(_)),
                "byte {at}"
            );
        }
    }

    #[test]
    fn another_key_or_timestamp_is_corruption() {
        assert_eq!(read(11, LOG, Some(b""), Some(&value(None)), None), Seen::Corrupted(ID));
        assert_eq!(read(11, LOG, None, Some(&value(None)), Some(1235)), Seen::Corrupted(ID));
    }

    #[test]
    fn a_record_in_another_log_is_misplaced_and_one_without_this_runs_stamp_is_foreign() {
        let other = LogRef { topic: TopicRef(2), partition: 8 };
        assert_eq!(
            read(11, other, None, Some(&value(None)), None),
            Seen::Misplaced { id: ID, sent_to: LOG }
        );
        assert_eq!(read(12, LOG, None, Some(&value(None)), None), Seen::Foreign);
        assert_eq!(read(11, LOG, None, Some(b"hello"), None), Seen::Foreign);
        assert_eq!(read(11, LOG, None, None, None), Seen::Foreign);
    }
}

//! A page of records, packed column by column.
//!
//! Records of one session without anomalies differ little: flags, passes and readers are the same
//! for the whole page, times follow the time of sending, and offsets increase within each log. A
//! record then takes two to four bytes instead of 32.

use super::{CHUNK, NOTHING, Record, flag};
use crate::storage::pages::{Page, column};

pub(crate) struct RecordPage(pub(crate) [Record; CHUNK]);

/// The first byte of a packed page if its columns contain only the fields that a record has
/// according to its flags.
const BY_FLAGS: u8 = 0;
/// The first byte if the columns contain all fields, because some record has a field that its flags
/// do not imply.
const EVERYTHING: u8 = 1;

/// Predicts the next offset of each log from the last one. Logs that share an entry only make
/// predictions worse, not wrong.
#[derive(Default)]
struct Predicted {
    offsets: [Option<i64>; 32],
    /// The last offset of any log, which is the prediction for a log without an entry.
    last: i64,
}

impl Predicted {
    fn offset(&self, log: u32) -> i64 {
        self.offsets[log as usize % self.offsets.len()].unwrap_or(self.last)
    }

    fn note(&mut self, log: u32, offset: i64) {
        self.offsets[log as usize % self.offsets.len()] = Some(offset);
        self.last = offset;
    }
}

/// Tells from the flags of a record which of its fields are stored. Each method is one field.
#[derive(Clone, Copy)]
struct StoredFields {
    everything: bool,
}

impl StoredFields {
    fn log(self, flags: u16) -> bool {
        self.everything || flags & (flag::SENT | flag::READ) != 0
    }

    fn offset(self, flags: u16) -> bool {
        self.everything || flags & (flag::READ | flag::ACKNOWLEDGED_AT) != 0
    }

    fn sent(self, flags: u16) -> bool {
        self.everything || flags & flag::SENT != 0
    }

    fn done(self, flags: u16) -> bool {
        self.everything || flags & flag::SEND_STATE != 0
    }

    fn read(self, flags: u16) -> bool {
        self.everything || flags & flag::READ != 0
    }

    /// Whether the flags imply all fields that a record has.
    fn are_sufficient(self, record: &Record) -> bool {
        let flags = record.flags;
        (self.log(flags) || record.log == NOTHING.log)
            && (self.offset(flags) || record.offset == NOTHING.offset)
            && (self.sent(flags) || record.sent_ms == NOTHING.sent_ms)
            && (self.done(flags) || record.done_ms == NOTHING.done_ms)
            && (self.read(flags)
                || (record.read_ms, record.finals, record.first_pass)
                    == (NOTHING.read_ms, NOTHING.finals, NOTHING.first_pass))
    }
}

/// A buffer for the numbers of one column.
struct Column {
    values: [u64; CHUNK],
}

impl Column {
    fn new() -> Column {
        Column { values: [0; CHUNK] }
    }

    /// Appends a column with one number for each record that has the field.
    fn put(
        &mut self,
        out: &mut Vec<u8>,
        records: &[Record; CHUNK],
        has: impl Fn(u16) -> bool,
        mut number: impl FnMut(&Record) -> u64,
    ) {
        let mut count = 0;
        for record in records {
            if has(record.flags) {
                self.values[count] = number(record);
                count += 1;
            }
        }
        column::put(out, &self.values[..count]);
    }

    /// Reads a column with one number for each record that has the field.
    fn take(
        &mut self,
        packed: &mut &[u8],
        records: &mut [Record; CHUNK],
        page_flags: PageFlags,
        has: impl Fn(u16) -> bool,
        mut set: impl FnMut(&mut Record, u64),
    ) -> Option<()> {
        let count = match page_flags {
            PageFlags::Same(flags) if has(flags) => CHUNK,
            PageFlags::Same(_) => 0,
            PageFlags::Different => records.iter().filter(|record| has(record.flags)).count(),
        };
        column::take(packed, &mut self.values[..count])?;
        if count == CHUNK {
            for (record, value) in records.iter_mut().zip(&self.values) {
                set(record, *value);
            }
        } else if count > 0 {
            let matching = records.iter_mut().filter(|record| has(record.flags));
            for (record, value) in matching.zip(&self.values) {
                set(record, *value);
            }
        }
        Some(())
    }
}

/// Whether all records of a page have the same flags.
#[derive(Clone, Copy)]
enum PageFlags {
    Same(u16),
    Different,
}

/// Maps numbers near 0, of either sign, to small unsigned ones, as the varints of Kafka do.
fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

fn unzigzag(value: u64) -> i64 {
    ((value >> 1) as i64) ^ -((value & 1) as i64)
}

impl Page for RecordPage {
    fn blank() -> RecordPage {
        RecordPage([NOTHING; CHUNK])
    }

    fn clear(&mut self) {
        self.0.fill(NOTHING);
    }

    fn pack(&self, out: &mut Vec<u8>) {
        let records = &self.0;
        let by_flags = StoredFields { everything: false };
        let everything = !records.iter().all(|record| by_flags.are_sufficient(record));
        let has = StoredFields { everything };
        out.push(if everything { EVERYTHING } else { BY_FLAGS });
        let mut column = Column::new();
        column.put(out, records, |_| true, |record| record.flags.into());
        column.put(out, records, |flags| has.log(flags), |record| record.log.into());
        let mut predicted = Predicted::default();
        let offset = |record: &Record| {
            let step = record.offset.wrapping_sub(predicted.offset(record.log));
            predicted.note(record.log, record.offset);
            zigzag(step)
        };
        column.put(out, records, |flags| has.offset(flags), offset);
        let mut before_ms = 0;
        let sent = |record: &Record| {
            let step = record.sent_ms.wrapping_sub(before_ms);
            before_ms = record.sent_ms;
            step.into()
        };
        column.put(out, records, |flags| has.sent(flags), sent);
        let since_sent = |record: &Record, ms: u32| u64::from(ms.wrapping_sub(record.sent_ms));
        let done = |record: &Record| since_sent(record, record.done_ms);
        column.put(out, records, |flags| has.done(flags), done);
        let read = |record: &Record| since_sent(record, record.read_ms);
        column.put(out, records, |flags| has.read(flags), read);
        column.put(out, records, |flags| has.read(flags), |record| record.finals.into());
        column.put(out, records, |flags| has.read(flags), |record| record.first_pass.into());
    }

    fn unpack(&mut self, packed: &[u8]) -> Option<()> {
        let (&form, mut rest) = packed.split_first()?;
        let has = StoredFields { everything: form == EVERYTHING };
        let (rest, records) = (&mut rest, &mut self.0);
        let mut column = Column::new();
        let flags = |record: &mut Record, flags| record.flags = flags as u16;
        // The flags are not known yet, but every record has this column.
        column.take(rest, records, PageFlags::Same(0), |_| true, flags)?;
        let first = records[0].flags;
        let same = records.iter().all(|record| record.flags == first);
        let page_flags = if same { PageFlags::Same(first) } else { PageFlags::Different };
        let log = |record: &mut Record, log| record.log = log as u32;
        column.take(rest, records, page_flags, |flags| has.log(flags), log)?;
        let mut predicted = Predicted::default();
        let offset = |record: &mut Record, step| {
            record.offset = predicted.offset(record.log).wrapping_add(unzigzag(step));
            predicted.note(record.log, record.offset);
        };
        column.take(rest, records, page_flags, |flags| has.offset(flags), offset)?;
        let mut before_ms = 0u32;
        let sent = |record: &mut Record, step| {
            record.sent_ms = before_ms.wrapping_add(step as u32);
            before_ms = record.sent_ms;
        };
        column.take(rest, records, page_flags, |flags| has.sent(flags), sent)?;
        let since_sent = |record: &Record, delay_ms| record.sent_ms.wrapping_add(delay_ms as u32);
        let done =
            |record: &mut Record, delay_ms: u64| record.done_ms = since_sent(record, delay_ms);
        column.take(rest, records, page_flags, |flags| has.done(flags), done)?;
        let read =
            |record: &mut Record, delay_ms: u64| record.read_ms = since_sent(record, delay_ms);
        column.take(rest, records, page_flags, |flags| has.read(flags), read)?;
        let finals = |record: &mut Record, finals| record.finals = finals as u16;
        column.take(rest, records, page_flags, |flags| has.read(flags), finals)?;
        let first_pass = |record: &mut Record, pass| record.first_pass = pass as u16;
        column.take(rest, records, page_flags, |flags| has.read(flags), first_pass)?;
        rest.is_empty().then_some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn any_record() -> impl Strategy<Value = Record> {
        let plain = (0..40u32, 0..9i64).prop_map(|(log, offset)| Record {
            offset: 1_000_000_000_000 + offset,
            log,
            sent_ms: 1000,
            done_ms: 1003,
            read_ms: 1008,
            finals: 3,
            first_pass: 1,
            flags: flag::SENT | flag::READ | flag::ACKNOWLEDGED_AT | 1,
        });
        let odd = (any::<[u32; 4]>(), any::<i64>(), any::<[u16; 3]>()).prop_map(
            |([log, sent_ms, done_ms, read_ms], offset, [finals, first_pass, flags])| Record {
                offset,
                log,
                sent_ms,
                done_ms,
                read_ms,
                finals,
                first_pass,
                flags,
            },
        );
        prop_oneof![8 => plain, 1 => odd, 1 => Just(NOTHING)]
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn a_page_is_unpacked_unchanged(
            records in prop::collection::vec(any_record(), 0..CHUNK),
            plain in any::<bool>(),
        ) {
            let mut page = RecordPage::blank();
            let wanted = records.into_iter().filter(|record| !plain || record.finals == 3);
            page.0.iter_mut().zip(wanted).for_each(|(place, record)| *place = record);
            let mut packed = Vec::new();
            page.pack(&mut packed);
            let mut back = RecordPage::blank();
            prop_assert!(back.unpack(&packed).is_some());
            prop_assert!(back.0 == page.0);
        }

        #[test]
        fn random_bytes_never_panic(packed in prop::collection::vec(any::<u8>(), 0..400)) {
            let _ = RecordPage::blank().unpack(&packed);
        }
    }
}

//! The latest record of each key in compacted topics, as clients know it.
//!
//! Guarantee: every complete final pass must contain the last record of each key that was
//! acknowledged with acks=all, or a later one. A tombstone may be gone after `delete.retention.ms`,
//! but then so must be everything before it, unless a replica was out of sync meanwhile: as in
//! Kafka, it never gets the tombstone. With `compact,delete`, this holds from the highest log start
//! offset on.

use model::history::{
    Ending, Event, LogRef, PassKind, ReaderEvent, RecordId, Seen, Session, TopicRef,
};
use model::settings::Acks;
use rustc_hash::{FxHashMap, FxHashSet};
use sim_clients::keyed::{is_tombstone, key_number};
use std::collections::BTreeMap;

/// A shorter `delete.retention.ms` can end while a schedule runs.
const DELETE_RETENTION_MS_MIN: u64 = 3_600_000;

/// A key of a partition.
type Key = (LogRef, u64);

struct Compacted {
    name: String,
    /// `delete.retention.ms` is so short that tombstones may be removed during the run.
    removes_tombstones: bool,
    /// The policy is `compact,delete`.
    deletes: bool,
}

/// A final pass.
#[derive(Default)]
struct Pass {
    /// Other readers read the other partitions.
    logs: FxHashSet<LogRef>,
    /// The last offset of each key.
    last: FxHashMap<Key, i64>,
    is_complete: bool,
}

#[derive(Default)]
pub struct LatestRecords {
    topics: FxHashMap<TopicRef, Compacted>,
    /// Producers with acks=all.
    durable: FxHashSet<Session>,
    /// By producer: the acknowledged records of its open transaction.
    uncommitted: FxHashMap<Session, Vec<(Key, i64)>>,
    /// The offsets of the last acknowledged records.
    acknowledged: BTreeMap<Key, i64>,
    /// Keys for which a tombstone was sent, acknowledged or not.
    deleted: FxHashSet<Key>,
    /// By reader.
    passes: BTreeMap<u32, Pass>,
}

impl LatestRecords {
    /// A send was acknowledged at this offset.
    pub fn acknowledged(&mut self, id: RecordId, log: LogRef, offset: i64) {
        if !self.durable.contains(&id.session) || !self.topics.contains_key(&log.topic) {
            return;
        }
        let key = (log, key_number(id.sequence));
        match self.uncommitted.get_mut(&id.session) {
            Some(records) => records.push((key, offset)),
            None => self.committed(key, offset),
        }
    }

    fn committed(&mut self, key: Key, offset: i64) {
        let latest = self.acknowledged.entry(key).or_insert(offset);
        *latest = offset.max(*latest);
    }

    pub fn event(&mut self, event: &Event) {
        match event {
            Event::Topic { topic, name, settings, .. }
                if settings.cleanup_policy.contains("compact") =>
            {
                let retention_ms = settings.properties.get("delete.retention.ms");
                let removes_tombstones = retention_ms
                    .and_then(|value| value.parse::<u64>().ok())
                    .is_some_and(|value| value < DELETE_RETENTION_MS_MIN);
                let deletes = settings.cleanup_policy.contains("delete");
                let compacted = Compacted { name: name.clone(), removes_tombstones, deletes };
                self.topics.insert(*topic, compacted);
            }
            Event::ProducerOpened { session, settings, .. } if settings.acks == Acks::All => {
                self.durable.insert(*session);
            }
            Event::Send { id, log, .. }
                if is_tombstone(id.sequence) && self.topics.contains_key(&log.topic) =>
            {
                self.deleted.insert((*log, key_number(id.sequence)));
            }
            Event::TransactionBegan { session, .. } => {
                self.uncommitted.insert(*session, Vec::new());
            }
            Event::TransactionEnded { session, ending, .. } => {
                let records = self.uncommitted.get_mut(session).map(std::mem::take);
                if *ending == Ending::Committed {
                    let records = records.into_iter().flatten();
                    records.for_each(|(key, offset)| self.committed(key, offset));
                }
            }
            Event::PassBegan { reader, kind: PassKind::Final, .. } => {
                self.passes.insert(reader.0, Default::default());
            }
            Event::Reader { reader, what: ReaderEvent::Assigned { logs }, .. } => {
                if let Some(pass) = self.passes.get_mut(&reader.0) {
                    pass.logs.extend(logs.iter().map(|(log, _)| *log));
                }
            }
            Event::Polled { reader, log, records, .. } if self.topics.contains_key(&log.topic) => {
                let Some(pass) = self.passes.get_mut(&reader.0) else { return };
                for (offset, seen) in records {
                    if let Seen::Record(id) = seen {
                        pass.last.insert((*log, key_number(id.sequence)), *offset);
                    }
                }
            }
            Event::PassEnded { reader, complete: true, .. } => {
                if let Some(pass) = self.passes.get_mut(&reader.0) {
                    pass.is_complete = true;
                }
            }
            _ => {}
        }
    }

    /// Describes the first record that a final pass lacks. `may_have_lost`: whether faults
    /// destroyed records of a log, given the name of its directory. `was_behind`: whether some
    /// replica of a partition was ever out of sync. `removed_below`: the highest log start offset.
    pub fn missing(
        &self,
        may_have_lost: impl Fn(&str) -> bool,
        was_behind: impl Fn(&str, u32) -> bool,
        removed_below: impl Fn(&str) -> i64,
    ) -> Option<String> {
        let complete = self.passes.iter().filter(|(_, pass)| pass.is_complete);
        for (reader, pass) in complete {
            for (key, &offset) in &self.acknowledged {
                let (log, number) = *key;
                if !pass.logs.contains(&log) {
                    continue;
                }
                let topic = &self.topics[&log.topic];
                let found = pass.last.get(key).copied();
                let is_deleted = topic.removes_tombstones && self.deleted.contains(key);
                if found.is_some_and(|found| found >= offset) || (found.is_none() && is_deleted) {
                    continue;
                }
                if is_deleted && was_behind(&topic.name, log.partition) {
                    continue;
                }
                let dir = format!("{}-{}", topic.name, log.partition);
                if may_have_lost(&dir) || (topic.deletes && offset < removed_below(&dir)) {
                    continue;
                }
                let found = found.map_or("none".to_owned(), |found| format!("offset {found}"));
                return Some(format!(
                    "{dir}: the last acknowledged record of key {number} has offset {offset}; \
                     the last one that reader session {reader} received: {found}"
                ));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: LogRef = LogRef { topic: TopicRef(0), partition: 0 };
    const READER: Session = Session(9);

    fn id(sequence: u64) -> RecordId {
        RecordId { session: Session(1), sequence }
    }

    /// The records 0 and 4 have the same key, and so has the tombstone 20. Their offsets are their
    /// numbers.
    fn missing(read: &[u64], acknowledged: &[u64], removes_tombstones: bool) -> Option<String> {
        missing_of(LOG, read, acknowledged, removes_tombstones, false)
    }

    /// The reader gets only `assigned`.
    fn missing_of(
        assigned: LogRef,
        read: &[u64],
        acknowledged: &[u64],
        removes_tombstones: bool,
        was_behind: bool,
    ) -> Option<String> {
        let mut records = LatestRecords::default();
        let compacted = Compacted { name: "t0".to_owned(), removes_tombstones, deletes: true };
        records.topics.insert(LOG.topic, compacted);
        records.durable.insert(Session(1));
        for sequence in acknowledged {
            records.event(&Event::Send { id: id(*sequence), log: LOG, intended_mono_ns: 0 });
            records.acknowledged(id(*sequence), LOG, *sequence as i64);
        }
        let (reader, pass) = (READER, 0);
        records.event(&Event::PassBegan { reader, pass, kind: PassKind::Final });
        let what = ReaderEvent::Assigned { logs: vec![(assigned, None)] };
        records.event(&Event::Reader { reader, pass, what });
        let read = read.iter().map(|sequence| (*sequence as i64, Seen::Record(id(*sequence))));
        records.event(&Event::Polled { reader, pass, log: LOG, records: read.collect() });
        records.event(&Event::PassEnded { reader, pass, complete: true });
        assert_eq!(records.missing(|_| false, |_, _| false, |_| 21), None, "all were deleted");
        records.missing(|_| false, |_, _| was_behind, |_| 0)
    }

    #[test]
    fn the_last_acknowledged_record_of_a_key_is_required() {
        assert_eq!([0, 4, 20].map(key_number), [0; 3]);
        assert!(is_tombstone(20));
        assert_eq!(missing(&[4], &[0, 4], false), None);
        assert_eq!(missing(&[0, 4], &[0], false), None, "a later one of unknown outcome");
        assert!(missing(&[0], &[0, 4], false).is_some_and(|text| text.ends_with("offset 0")));
        assert!(missing(&[], &[0], false).is_some());
    }

    #[test]
    fn a_reader_of_other_partitions_lacks_nothing() {
        let other = LogRef { partition: 1, ..LOG };
        assert_eq!(missing_of(other, &[], &[0], false, false), None);
    }

    #[test]
    fn a_tombstone_may_be_removed_with_all_records_before_it() {
        assert!(missing(&[], &[4, 20], false).is_some(), "before delete.retention.ms");
        assert_eq!(missing(&[], &[4, 20], true), None);
        assert!(missing(&[4], &[4, 20], true).is_some());
        let was_behind = true;
        assert_eq!(missing_of(LOG, &[4], &[4, 20], true, was_behind), None);
        assert!(missing_of(LOG, &[], &[4], true, was_behind).is_some());
    }
}

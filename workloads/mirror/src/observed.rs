//! The newest observations of all threads. They decide what groups commit and when a wait ends;
//! verdicts follow only from the history.

use crate::catalogue::Flow;
use clients::raw_consumer::Offsets;
use mirror_checker::history::{GroupKind, LogRef, RecordId, Seen, Site, TopicRef};
use model::history::Session;
use running_time::Instant;
use std::collections::{BTreeMap, BTreeSet};

/// How far the live reader of a log is.
#[derive(Clone, Debug, Default)]
pub struct Log {
    /// After the last record or transaction marker.
    pub position: i64,
    /// The last record of the run, with its offset.
    pub last: Option<(i64, RecordId)>,
    /// The highest sequence of each producer.
    sequences: BTreeMap<Session, u64>,
    /// Records that were not read before.
    records: BTreeMap<Session, u64>,
}

impl Log {
    pub fn add(&mut self, offset: i64, seen: Seen) {
        self.position = offset + 1;
        let (Seen::Record(id) | Seen::Corrupted(id) | Seen::Misplaced { id, .. }) = seen else {
            return;
        };
        self.last = Some((offset, id));
        if !self.has_reached(id) {
            self.sequences.insert(id.session, id.sequence);
            *self.records.entry(id.session).or_default() += 1;
        }
    }

    fn has_reached(&self, id: RecordId) -> bool {
        self.sequences.get(&id.session).is_some_and(|highest| *highest >= id.sequence)
    }

    /// About how many of its records a copy lacks.
    fn ahead_of(&self, copy: Option<&Log>) -> u64 {
        let copied = |session| copy.and_then(|copy| copy.records.get(session)).unwrap_or(&0);
        self.records.iter().map(|(session, count)| count.saturating_sub(*copied(session))).sum()
    }
}

/// How a mirror publishes translated offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Channel {
    Checkpoints,
    GroupOffsets,
}

/// A topic in the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Existing {
    pub id: [u8; 16],
    pub partitions: u32,
}

#[derive(Default)]
pub struct Observed {
    /// By site and name: the topics of the catalogue, and those with checkpoints.
    pub topics: [BTreeMap<String, Existing>; 2],
    pub logs: BTreeMap<LogRef, Log>,
    /// By site: of its reader in all topics, also in those with checkpoints.
    pub positions: [Offsets; 2],
    /// By the log of the copy.
    translations: BTreeMap<(Channel, GroupKind, LogRef), i64>,
    /// By the site of the copies: when a translation was last published.
    pub translated_at: [Option<Instant>; 2],
    /// When a copy last grew, or a translation changed.
    pub advanced_at: Option<Instant>,
    /// By site: the last error of its reader.
    pub read_errors: [Option<String>; 2],
    pub warnings: BTreeSet<String>,
}

impl Observed {
    pub fn exists(&self, site: Site, topic: &str) -> bool {
        self.topics[site as usize].contains_key(topic)
    }

    pub fn logs_of(&self, topic: TopicRef) -> impl Iterator<Item = (u32, &Log)> {
        let [first, last] = [0, u32::MAX].map(|partition| LogRef { topic, partition });
        self.logs.range(first..=last).map(|(log, read)| (log.partition, read))
    }

    /// For each partition of the source: the log of its copy, and its last record.
    pub fn to_copy(&self, flow: Flow<'_>) -> Vec<(LogRef, RecordId)> {
        let logs = self.logs_of(flow.source.number);
        logs.filter_map(|(partition, log)| Some((flow.copy.log(partition), log.last?.1))).collect()
    }

    /// Whether each log has this record, or a later one of its producer.
    pub fn have_reached(&self, records: &[(LogRef, RecordId)]) -> bool {
        records.iter().all(|(log, id)| self.logs.get(log).is_some_and(|log| log.has_reached(*id)))
    }

    pub fn lag_records(&self, flow: Flow<'_>) -> u64 {
        let logs = self.logs_of(flow.source.number);
        logs.map(|(partition, log)| log.ahead_of(self.logs.get(&flow.copy.log(partition)))).sum()
    }

    /// Returns whether the translation has changed.
    pub fn translate(&mut self, by: Channel, group: GroupKind, log: LogRef, offset: i64) -> bool {
        let has_changed = self.translations.insert((by, group, log), offset) != Some(offset);
        if has_changed {
            self.advanced_at = Some(Instant::now());
        }
        has_changed
    }

    pub fn translation(&self, by: Channel, group: GroupKind, log: LogRef) -> Option<i64> {
        self.translations.get(&(by, group, log)).copied()
    }

    pub fn is_translated(&self, group: GroupKind, log: LogRef) -> bool {
        let channels = [Channel::Checkpoints, Channel::GroupOffsets];
        channels.into_iter().any(|by| self.translation(by, group, log).is_some())
    }

    /// Whether the mirror has used this channel. The drill's group commits on both sites itself.
    pub fn has_used(&self, channel: Channel) -> bool {
        self.translations.keys().any(|(by, group, _)| *by == channel && *group != GroupKind::Drill)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(records: &[(u32, u64)]) -> Log {
        let mut log = Log::default();
        for (offset, &(session, sequence)) in (0..).zip(records) {
            log.add(offset, Seen::Record(RecordId { session: Session(session), sequence }));
        }
        log
    }

    #[test]
    fn duplicates_and_records_of_other_producers_do_not_hide_a_lag() {
        let source = log(&[(0, 1), (0, 4), (0, 6)]);
        let copy = log(&[(0, 1), (0, 4), (0, 1), (0, 4), (1, 9)]);
        assert_eq!(source.ahead_of(Some(&copy)), 1);
        assert!(!copy.has_reached(source.last.unwrap().1));
    }
}

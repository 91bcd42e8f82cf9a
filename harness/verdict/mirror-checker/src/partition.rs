//! Matches the records of a source partition with those of its copy, by their stamps.
//!
//! Offsets of the two are never compared, so transaction markers do not matter. A record that its
//! producer wrote to the source several times is one [`Record`], at its first offset.

use crate::history::{Claims, Pass};
use crate::ledger::{Anomaly, Ledger, Ruling};
use crate::log::{Content, Key, Row};
use crate::observed::{Activity, Flow, Observed, Topic};
use rustc_hash::FxHashMap;

/// A record of the source, and what the copy has of it.
pub(crate) struct Record<'a> {
    /// Its first occurrence in the source.
    pub row: &'a Row,
    pub times_in_source: u32,
    pub times_in_copy: u32,
    /// Its lowest and its highest offset in the copy. They mean nothing unless it is copied.
    pub first_copy: i64,
    pub last_copy: i64,
    /// When it was first read from the copy during the run.
    pub copied_ms: Option<u32>,
    /// The target has lost a copy of it.
    pub has_lost_copy: bool,
}

impl<'a> Record<'a> {
    fn new(row: &'a Row) -> Record<'a> {
        Record {
            row,
            times_in_source: 0,
            times_in_copy: 0,
            first_copy: i64::MAX,
            last_copy: -1,
            copied_ms: None,
            has_lost_copy: false,
        }
    }

    /// Whether a reader with `read_committed` has read it from the source.
    pub fn is_committed(&self) -> bool {
        self.row.was_read(Pass::Live) || self.row.was_read(Pass::Final)
    }

    pub fn is_copied(&self) -> bool {
        self.times_in_copy > 0
    }

    pub fn duplicates(&self) -> u64 {
        self.times_in_copy.saturating_sub(self.times_in_source).into()
    }
}

/// A partition of a source, together with the same partition of its copy.
pub(crate) struct Partition<'a> {
    pub observed: &'a Observed,
    pub claims: Claims,
    pub number: u32,
    pub source_topic: &'a Topic,
    pub copy_topic: &'a Topic,
    pub source: &'a Activity,
    pub copy: &'a Activity,
    /// The records of the source in its order, without those that it has lost.
    pub records: Vec<Record<'a>>,
    /// Rows that the source has lost.
    pub truncated: Vec<&'a Row>,
    /// Rows of the copy that match none of `records`, or whose content differs from their match.
    pub strays: Vec<&'a Row>,
}

impl<'a> Partition<'a> {
    pub fn new(observed: &'a Observed, flow: &Flow, number: u32) -> Partition<'a> {
        let (source_topic, copy_topic) = observed.topics_of(flow);
        let mut partition = Partition {
            observed,
            claims: flow.claims,
            number,
            source_topic,
            copy_topic,
            source: &source_topic.activity[&number],
            copy: &copy_topic.activity[&number],
            records: Vec::new(),
            truncated: Vec::new(),
            strays: Vec::new(),
        };
        let indexes = partition.index_source();
        partition.match_copy(&indexes);
        partition
    }

    /// Fills `records` and `truncated`. Returns the index of each record in `records`.
    fn index_source(&mut self) -> FxHashMap<Key, u32> {
        let mut indexes = FxHashMap::default();
        for row in &self.source.log.rows {
            if self.source_topic.has_lost(&self.source.log, row) {
                self.truncated.push(row);
                continue;
            }
            let index = *indexes.entry(row.key).or_insert_with(|| {
                self.records.push(Record::new(row));
                self.records.len() as u32 - 1
            });
            self.records[index as usize].times_in_source += 1;
        }
        indexes
    }

    /// Notes in `records` where the copy has each of them, and fills `strays`.
    fn match_copy(&mut self, indexes: &FxHashMap<Key, u32>) {
        let copy = self.copy;
        for row in &copy.log.rows {
            let is_committed = row.was_read(Pass::Live) || row.was_read(Pass::Final);
            // With identical names, producers that have failed over write to the copy itself.
            if !is_committed || copy.sent.binary_search(&row.key).is_ok() {
                continue;
            }
            let Some(&index) = indexes.get(&row.key) else {
                self.strays.push(row);
                continue;
            };
            let record = &mut self.records[index as usize];
            if row.content != Content::Intact && row.content != record.row.content {
                self.strays.push(row);
            }
            record.copied_ms = record.copied_ms.or(row.live_ms());
            if self.copy_topic.has_lost(&copy.log, row) {
                record.has_lost_copy = true;
            } else {
                record.times_in_copy += 1;
                record.first_copy = record.first_copy.min(row.offset);
                record.last_copy = row.offset;
            }
        }
    }

    pub fn committed(&self) -> impl DoubleEndedIterator<Item = &Record<'a>> {
        self.records.iter().filter(|record| record.is_committed())
    }

    /// Splits the records into those that the mirror has passed, up to the last one that it has
    /// copied, and the rest.
    pub fn split_at_mirror(&self) -> (&[Record<'a>], &[Record<'a>]) {
        let last = self.records.iter().rposition(Record::is_copied);
        self.records.split_at(last.map_or(0, |last| last + 1))
    }

    /// When the first copy was read. Earlier records have waited for the mirror to start, or to
    /// find the topic, so measurements leave them out.
    pub fn started_ms(&self) -> u32 {
        self.records.iter().find_map(|record| record.copied_ms).unwrap_or(u32::MAX)
    }

    /// Why the two logs cannot be compared.
    pub fn why_incomparable(&self) -> Option<String> {
        let sides = [(self.source_topic, self.source), (self.copy_topic, self.copy)];
        for (topic, activity) in sides {
            if topic.is_recreated {
                return Some(format!("{topic} was deleted during the run"));
            }
            if activity.log.bounds.is_none() {
                return Some(format!(
                    "partition {} of {topic} was not read to its end",
                    self.number
                ));
            }
        }
        None
    }

    /// Returns a reason if the copy has removed its oldest records, and the history does not show
    /// that its retention may have applied in this run.
    pub fn why_removal_is_unexplained(&self) -> Option<String> {
        /// Allows for the mirror's catch-up and the final reads.
        const AFTER_HEALING_MS: u64 = 3_600_000;
        let (topic, start) = (self.copy_topic, self.copy.log.start());
        let limit = |name| topic.settings.as_ref()?.properties.get(name)?.parse::<u64>().ok();
        let age_ms = self.observed.healed_ms.map_or(0, u64::from) + AFTER_HEALING_MS;
        let may_expire = limit("retention.ms").is_some_and(|retention_ms| retention_ms <= age_ms);
        let why = match limit("retention.bytes") {
            Some(_) => {
                "the history does not show that it had reached retention.bytes; raise or \
                 remove that limit"
            }
            None => "its retention does not explain that",
        };
        (start > 0 && !may_expire && !topic.is_compacted).then(|| {
            format!(
                "partition {} of {topic} has removed its records below offset {start}, and {why}",
                self.number
            )
        })
    }

    /// `Broken`, or `Unknown` if either side may have lost records. A loss elsewhere in the
    /// partition does not prove that a loss caused the anomaly.
    pub fn unless_lossy(&self) -> Ruling {
        Ruling::after_possible_loss(self.source_topic)
            .or(Ruling::after_possible_loss(self.copy_topic))
    }

    /// `Broken`, or `Unknown` if either log may have removed records that no reader had read.
    pub fn unless_removed(&self) -> Ruling {
        let ruling_for = |topic: &Topic, Activity { log, .. }: &Activity| {
            let why = format!("retention or compaction of {topic} may have removed unread records");
            Ruling::unknown_if(topic.is_compacted || !log.is_dense_below(log.start()), &why)
        };
        ruling_for(self.source_topic, self.source).or(ruling_for(self.copy_topic, self.copy))
    }

    /// Reports an anomaly that follows from the comparison of the two logs. If they cannot be
    /// compared, it is `Unknown` whatever the ruling.
    pub fn report(&self, ledger: &mut Ledger, anomaly: Anomaly, ruling: Ruling) {
        let ruling = self.why_incomparable().map_or(ruling, Ruling::Unknown);
        ledger.add(self.copy_topic, Some(self.number), anomaly, ruling);
    }
}

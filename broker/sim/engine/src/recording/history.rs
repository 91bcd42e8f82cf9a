//! Feeds the clients' events to the checker, and keeps them in memory only on request.
//!
//! Guarantee: the checker of a real run gets the same events in the same order as a real run would
//! write them to its history.

use crate::recording::latest_records::LatestRecords;
use checker::{Checker, Options, Report};
use model::history::{
    Event, LogRef, Outcome, PassKind, Phase, RecordId, Seen, Session, Time, TopicRef,
};
use node::step::Now;
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, BTreeSet};

pub struct History {
    checker: Checker,
    /// Sends without an outcome.
    open: FxHashMap<RecordId, LogRef>,
    acknowledged_of: BTreeMap<LogRef, u64>,
    pub acknowledged: u64,
    pub indeterminate: u64,
    pub failed: u64,
    pub read: u64,
    pub latest_records: LatestRecords,
    final_readers: BTreeSet<Session>,
    /// The offsets of the records that the final readers received. Recorded only on request.
    pub final_records: Option<BTreeMap<LogRef, BTreeSet<i64>>>,
    /// The input record of each copy.
    copied: FxHashMap<RecordId, i64>,
    /// The offsets of the records whose copies the final readers received, in the order of the
    /// copies.
    pub final_copies: BTreeMap<LogRef, BTreeMap<i64, i64>>,
    /// Recorded only on request.
    pub events: Option<Vec<(Time, Event)>>,
}

impl History {
    pub fn new(seed: u64) -> History {
        let mut history = History {
            checker: Checker::new(Options::default()),
            open: FxHashMap::default(),
            acknowledged_of: BTreeMap::new(),
            acknowledged: 0,
            indeterminate: 0,
            failed: 0,
            read: 0,
            latest_records: LatestRecords::default(),
            final_readers: BTreeSet::new(),
            final_records: None,
            copied: FxHashMap::default(),
            final_copies: BTreeMap::new(),
            events: None,
        };
        let began = Now { mono_ns: 0, wall_ms: scenario::WALL_MS };
        history.record(began, Event::Run { run: seed, seed, plan: "simulation".to_owned() });
        history
    }

    pub fn record(&mut self, now: Now, event: Event) {
        let time = Time { mono_ns: now.mono_ns, wall_ms: now.wall_ms };
        match &event {
            Event::Send { id, log, .. } => {
                self.open.insert(*id, *log);
            }
            Event::Sent { id, outcome, .. } => {
                let log = self.open.remove(id);
                match outcome {
                    Outcome::Ok { offset } => {
                        if let (Some(log), Some(offset)) = (log, offset) {
                            self.latest_records.acknowledged(*id, log, *offset);
                        }
                        self.acknowledged += 1;
                        if let Some(log) = log {
                            *self.acknowledged_of.entry(log).or_default() += 1;
                        }
                    }
                    Outcome::Info => self.indeterminate += 1,
                    Outcome::Fail => self.failed += 1,
                    Outcome::Unacknowledged => {}
                }
            }
            Event::Copied { id, offset, .. } => {
                self.copied.insert(*id, *offset);
            }
            Event::PassBegan { reader, kind: PassKind::Final, .. } => {
                self.final_readers.insert(*reader);
            }
            Event::Polled { reader, log, records, .. } => {
                self.read += records.len() as u64;
                if !self.copied.is_empty() && self.final_readers.contains(reader) {
                    let input = |seen: &Seen| match seen {
                        Seen::Record(id) => self.copied.get(id).copied(),
                        _ => None,
                    };
                    let copies = records.iter().filter_map(|(at, seen)| Some((*at, input(seen)?)));
                    self.final_copies.entry(*log).or_default().extend(copies);
                }
                if let Some(known) = &mut self.final_records
                    && self.final_readers.contains(reader)
                {
                    let offsets = records.iter().map(|(offset, _)| *offset);
                    known.entry(*log).or_default().extend(offsets);
                }
            }
            _ => {}
        }
        self.latest_records.event(&event);
        self.checker.feed(&time, &event);
        if let Some(events) = &mut self.events {
            events.push((time, event));
        }
    }

    pub fn phase(&mut self, now: Now, phase: Phase) {
        self.record(now, Event::Phase { phase });
    }

    /// Drops the open sends of a killed producer: they never get an outcome.
    pub fn forget(&mut self, session: Session) {
        self.open.retain(|id, _| id.session != session);
    }

    /// The number of sends without an outcome.
    pub fn open(&self) -> u64 {
        self.open.len() as u64
    }

    /// The number of acknowledged sends to each partition of a topic.
    pub fn acknowledged_of(&self, topic: u32, partitions: u32) -> Vec<u64> {
        let log = |partition| LogRef { topic: TopicRef(topic), partition };
        let count = |partition| self.acknowledged_of.get(&log(partition)).copied().unwrap_or(0);
        (0..partitions).map(count).collect()
    }

    pub fn finish(self) -> (Report, Option<Vec<(Time, Event)>>) {
        (self.checker.finish(), self.events)
    }
}

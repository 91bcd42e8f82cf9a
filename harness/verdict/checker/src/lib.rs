//! Finds anomalies in a history: in the requests of clients and their results. The checker knows no
//! faults, and uses only those settings that determine which records may be removed.
//!
//! Guarantees: exact results, without sampling or time limits, and the same ones during a run and
//! from a stored history. No history makes it panic. If a history does not allow an answer, the
//! check is `unknown` and states the reason. Memory: 32 bytes for each record in use, about 5 for
//! every other one, and a little for each anomaly; gaps between offsets and high first offsets cost
//! nothing. With a [`Spill`], records stay within the memory limit; if the spill fails, every check
//! is `unknown`.
//!
//! The judge decides whether an anomaly violates a guarantee. Feed the events in the order of the
//! history, then call `finish`.
//!
//! `feed` applies each event to `storage` and `state`; `finish` derives the findings from them.
//! [`operations`] checks histories of Jepsen's operations, and `cycle_search` passes transactions
//! to it.
//!
//! A *log* is one partition. A *reader* is a consumer, and a *pass* is one of its reads through the
//! logs; the *final* passes follow the healing of all faults. Inside the checker, a log is known by
//! its index in `Checker::logs`, and a record by a number, its *slot*.

mod cycle_search;
mod feed;
mod findings_so_far;
mod finish;
pub mod operations;
mod prose;
mod state;
mod storage;
#[cfg(test)]
mod tests;

use cycle_search::CycleSearch;
use model::facts::{HarnessPause, HistoryFacts, LogFacts, ProducerFacts, TopicFacts};
use model::finding::{Check, Counts};
use model::history::{
    Ending, Event, LogRef, Outcome, PassKind, Phase, ReaderEvent, RecordId, Seen, Session, Time,
};
use model::loss_timeline::LostRecords;
use model::replicas::ProducerEpoch;
use model::settings::{Acks, Isolation, TopicSettings};
use rustc_hash::FxHashMap;
use serde::Serialize;
use state::deliveries::Deliveries;
use state::groups::Groups;
use state::in_flight::InFlight;
use state::passes::{Pass, Passes};
use state::share_groups::ShareGroups;
use state::tiers::Tiers;
use state::transactions::Transactions;
use std::collections::BTreeMap;
use storage::log_table::{Conflict, FOREIGN, Gap, LogTable, OffsetPages};
use storage::pages::{Backing, OpenBytes, SharedBacking};
use storage::records::{self, Records, SendState, Slot};
pub use storage::spill::{Spill, SpillError};

/// The most partitions of a topic that are added in advance. Others are added at their first event.
const DECLARED_PARTITIONS_MAX: u32 = 100_000;

/// Whether a client library has given up a send after its timeout, as with librdkafka's
/// `MessageTimedOut`, Java's `TimeoutException` and franz-go's `ErrRecordTimeout`.
fn is_timeout(error: &str) -> bool {
    error == "MessageTimedOut" || error.contains("Timeout")
}

/// The checker's settings.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of independent readers that must have read a log from its start to its end before
    /// a record that they did not find counts as lost.
    pub final_readers: usize,
    /// The most findings for each kind. Counts are exact nevertheless.
    pub findings_max: usize,
    /// The most record ids in a finding.
    pub ids_max: usize,
    /// Memory for records and offsets. The rest is spilled if there is a [`Spill`], and otherwise
    /// stays in memory. It never changes a result.
    pub memory_bytes_max: u64,
    /// For how long a live reader may receive nothing after the cluster has recovered, although
    /// there are records for it, before it counts as `stuck`; `None`: not checked.
    pub stuck_ms: Option<u32>,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            final_readers: 2,
            findings_max: 4096,
            ids_max: 8,
            memory_bytes_max: 512 << 20,
            stuck_ms: None,
        }
    }
}

/// The checker's results.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// One check for each applicable [`model::finding::Kind`], in that order.
    pub checks: Vec<Check>,
    pub counts: Counts,
    pub facts: HistoryFacts,
    /// Irregularities of the history itself.
    pub warnings: Vec<String>,
    /// All records that `lost-write` counts, and the missing ones that were sent with acks=0.
    pub lost: Vec<LostRecords>,
}

/// A record that does not belong where a reader found it: corrupted, never sent, or sent to another
/// log.
#[derive(Clone, Copy)]
struct Sighting {
    id: RecordId,
    at_ms: u32,
    reader: Session,
    /// The log that it was sent to, if that is another one.
    sent_to: Option<LogRef>,
}

/// A reader that moved backward.
#[derive(Clone, Copy)]
struct Backward {
    reader: Session,
    pass: u32,
    /// The previous offset, and the one that followed it.
    from: i64,
    to: i64,
    at_ms: u32,
}

/// Log start offset and high watermark of a log's leader.
#[derive(Clone, Copy)]
struct Bounds {
    leader_epoch: i32,
    start: i64,
    end: i64,
    at_ms: u32,
    /// The leader epoch changed during the final reads.
    has_new_epoch: bool,
}

/// The first observation of a log start offset.
#[derive(Clone, Copy)]
struct Trim {
    start: i64,
    /// The highest log end offset that a replica can have had until then.
    end_max: i64,
    /// The number of sends to the log until then.
    sent: u64,
    at_ms: u32,
}

/// What the history has shown about one log so far.
struct LogState {
    log: LogRef,
    table: LogTable,
    /// The offsets that readers passed without receiving a record.
    gaps: Vec<Gap>,
    backward: Vec<Backward>,
    /// The corrupted records and the phantoms, each by offset.
    corrupted: BTreeMap<i64, Sighting>,
    phantoms: BTreeMap<i64, Sighting>,
    /// The number of records without this run's stamp.
    foreign: u64,
    /// The numbers of all sends, of acknowledged ones, and of those with acks=0.
    sent: u64,
    ok: u64,
    unacknowledged: u64,
    deliveries: Deliveries,
    first_ok_ms: Option<u32>,
    last_ok_ms: Option<u32>,
    /// See [`LogFacts::last_write_ms`].
    last_write_ms: Option<u32>,
    in_flight: InFlight,
    /// See [`LogFacts::replicated_ms`].
    replicated_ms: Vec<(u64, u64)>,
    /// The bounds after all faults were healed; `None`: they were not determined.
    settled: Option<Bounds>,
    /// The highest log start offset that was recorded.
    start_max: i64,
    /// Each rise of `start_max`.
    trims: Vec<Trim>,
    /// After healing, every broker reported that the partition does not exist.
    has_vanished: bool,
    /// DeleteRecords removed the records below this offset.
    deleted_before: i64,
    /// Offsets below `deleted_before` that the log start offset had passed before a request.
    not_deleted: Vec<std::ops::Range<i64>>,
    /// The producer epochs found in the log's own batches, if they were read.
    producer_epochs: Vec<ProducerEpoch>,
}

impl LogState {
    fn is_deleted_on_request(&self, offset: i64) -> bool {
        offset < self.deleted_before
            && !self.not_deleted.iter().any(|range| range.contains(&offset))
    }

    fn observe_start(&mut self, start: i64, high_watermark: i64, at_ms: u32) {
        if start > self.start_max {
            self.start_max = start;
            self.trims.push(Trim {
                start,
                end_max: self.end_max(high_watermark),
                sent: self.sent,
                at_ms,
            });
        }
    }

    /// Stores the bounds after healing, which may be reported more than once.
    fn set_settled(&mut self, leader_epoch: i32, start: i64, end: i64, at_ms: u32) {
        let mut bounds = Bounds { leader_epoch, start, end, at_ms, has_new_epoch: false };
        if let Some(earlier) = self.settled {
            // A new leader may still have records that its predecessor had deleted when the final
            // readers began.
            bounds.start = start.max(earlier.start.min(end));
            bounds.has_new_epoch = earlier.has_new_epoch || earlier.leader_epoch != leader_epoch;
        }
        self.settled = Some(bounds);
    }

    /// The highest log end offset that a replica can have had: it may also have had records that
    /// were never committed.
    fn end_max(&self, high_watermark: i64) -> i64 {
        let acknowledged = self.ok.max(self.deliveries.count);
        let not_acknowledged = self.sent.saturating_sub(acknowledged);
        high_watermark.max(acknowledged.cast_signed()).saturating_add_unsigned(not_acknowledged)
    }
}

/// Checks a history event by event.
pub struct Checker {
    options: Options,
    records: Records,
    offsets: OffsetPages,
    logs: Vec<LogState>,
    log_index: FxHashMap<LogRef, u32>,
    topics: BTreeMap<u32, TopicFacts>,
    producers: BTreeMap<u32, ProducerFacts>,
    /// The names of the readers, by session.
    readers: BTreeMap<u32, String>,
    passes: Passes,
    transactions: Transactions,
    groups: Groups,
    share_groups: ShareGroups,
    /// Created with the first transactional producer.
    cycles: Option<Box<CycleSearch>>,
    /// `None`: the run does not test tiered storage.
    tiers: Option<Tiers>,
    facts: HistoryFacts,
    counts: Counts,
    now_ms: u32,
    now_ns: u64,
    /// The number of outcomes without a send.
    sent_without_send: u64,
    /// The number of repeated sends or outcomes.
    repeated_events: u64,
    negative_offsets: u64,
    /// Operations of another tool, which are ignored.
    operations: u64,
}

impl Checker {
    /// A checker that keeps everything in memory.
    pub fn new(options: Options) -> Checker {
        Checker::with_optional_spill(options, None)
    }

    /// A checker that writes to `spill` what exceeds its memory limit.
    pub fn with_spill(options: Options, spill: Box<dyn Spill>) -> Checker {
        Checker::with_optional_spill(options, Some(spill))
    }

    fn with_optional_spill(options: Options, spill: Option<Box<dyn Spill>>) -> Checker {
        let open = OpenBytes::with_limit(options.memory_bytes_max);
        let packed_bytes_max = options.memory_bytes_max - open.records - open.offsets;
        let backing = SharedBacking::new(Backing::new(spill, packed_bytes_max));
        Checker {
            options,
            records: Records::new(backing.clone(), open.records),
            offsets: OffsetPages::new(backing, open.offsets),
            logs: Vec::new(),
            log_index: FxHashMap::default(),
            topics: BTreeMap::new(),
            producers: BTreeMap::new(),
            readers: BTreeMap::new(),
            passes: Passes::default(),
            transactions: Transactions::default(),
            groups: Groups::default(),
            share_groups: ShareGroups::default(),
            cycles: None,
            tiers: None,
            facts: HistoryFacts::default(),
            counts: Counts::default(),
            now_ms: 0,
            now_ns: 0,
            sent_without_send: 0,
            repeated_events: 0,
            negative_offsets: 0,
            operations: 0,
        }
    }

    /// The counts so far. Those of the final reads are only known at the end.
    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// Marks the history as truncated. Records without a send are then unknown, not phantoms.
    pub fn history_is_truncated(&mut self, because: &str) {
        self.facts.cut = Some(because.to_owned());
    }

    /// Sets the producer epochs of a log. The broker cannot detect duplicates across epochs, so
    /// they explain records that a client library sent again.
    pub fn producer_epochs(&mut self, log: LogRef, epochs: &[ProducerEpoch]) {
        if let Some(index) = self.log_index.get(&log) {
            self.logs[*index as usize].producer_epochs = epochs.to_vec();
        }
    }

    /// Checks the next event.
    pub fn feed(&mut self, time: &Time, event: &Event) {
        let now_ms = u32::try_from(time.mono_ns / 1_000_000).unwrap_or(u32::MAX);
        (self.now_ms, self.now_ns) = (now_ms, time.mono_ns);
        self.facts.last_event_ms = self.facts.last_event_ms.max(u64::from(now_ms));
        if let Some(cycles) = &mut self.cycles {
            let transactions = &self.transactions;
            cycles.feed(time, event, |reader| transactions.is_committed_reader(reader));
        }
        if let Some(tiers) = &mut self.tiers {
            tiers.feed(time, event, |reader| self.transactions.is_committed_reader(reader));
        }
        match event {
            Event::Send { .. } | Event::Sent { .. } | Event::Polled { .. } if self.has_failed() => {
            }
            Event::Send { id, log, .. } => self.feed_send(*id, *log),
            Event::Sent { id, outcome, error } => {
                if *outcome == Outcome::Info
                    && error.as_deref().is_some_and(is_timeout)
                    && let Some(producer) = self.producers.get_mut(&id.session.0)
                {
                    producer.timed_out_ms.get_or_insert(u64::from(now_ms));
                }
                self.feed_outcome(*id, *outcome);
            }
            Event::Polled { reader, pass, log, records } => {
                self.feed_poll(*reader, *pass, *log, records)
            }
            rare => self.feed_rare(rare),
        }
    }

    /// Whether records can no longer be tracked. Every check is then unknown.
    fn has_failed(&mut self) -> bool {
        self.records.has_failed() || self.offsets.has_failed()
    }

    /// Applies any event other than the frequent ones: sends, their outcomes and polls.
    fn feed_rare(&mut self, event: &Event) {
        let at_ms = u64::from(self.now_ms);
        self.facts.has_acquisitions |= matches!(event, Event::Acquired { .. });
        match event {
            Event::Run { .. } | Event::SessionClosed { .. } => {}
            Event::TieringTested => self.tiers = Some(Tiers::default()),
            Event::TiersSeen { .. } | Event::Searched { .. } | Event::SearchFailed { .. } => {}
            Event::Operation { .. } => self.operations += 1,
            Event::HarnessPaused { for_ms } => {
                let pause = HarnessPause { until_ms: at_ms, length_ms: *for_ms };
                self.facts.harness_pauses.push(pause);
            }
            Event::Topic { topic, name, topic_id, settings } => {
                let facts = TopicFacts {
                    topic: *topic,
                    name: name.clone(),
                    topic_id: *topic_id,
                    settings: vec![(at_ms, settings.clone())],
                    deleted_ms: None,
                };
                for partition in 0..settings.partitions.min(DECLARED_PARTITIONS_MAX) {
                    self.ensure_log(LogRef { topic: *topic, partition });
                }
                self.topics.entry(topic.0).or_insert(facts);
            }
            Event::Settings { topic, settings } => {
                // Partitions may have been added.
                for partition in 0..settings.partitions.min(DECLARED_PARTITIONS_MAX) {
                    self.ensure_log(LogRef { topic: *topic, partition });
                }
                if let Some(known) = self.topics.get_mut(&topic.0) {
                    known.settings.push((at_ms, settings.clone()));
                }
            }
            Event::TopicDeleted { topic } => {
                if let Some(known) = self.topics.get_mut(&topic.0) {
                    known.deleted_ms = Some(at_ms);
                }
            }
            Event::Phase { phase } => self.facts.phases.push((at_ms, *phase)),
            Event::ProducerOpened { session, name, settings } => {
                self.transactions.add_producer(*session, settings.transactional_id.as_deref());
                if settings.transactional_id.is_some() {
                    self.cycles.get_or_insert_default();
                }
                let facts = ProducerFacts {
                    session: *session,
                    name: name.clone(),
                    opened_ms: at_ms,
                    settings: settings.clone(),
                    ok: 0,
                    fail: 0,
                    info: 0,
                    unacknowledged: 0,
                    timed_out_ms: None,
                };
                self.producers.entry(session.0).or_insert(facts);
            }
            Event::ConsumerOpened { session, name, settings } => {
                self.readers.insert(session.0, name.clone());
                if settings.isolation == Isolation::ReadCommitted {
                    self.transactions.add_committed_reader(*session);
                }
                let reset = settings.properties.get("auto.offset.reset");
                if settings.library.starts_with("librdkafka")
                    && reset.is_none_or(|policy| policy != "error")
                {
                    self.facts.self_resetting_readers.insert(session.0);
                }
                self.groups.add_member(*session, settings.group.as_ref());
            }
            Event::PassBegan { reader, pass, kind } => self.begin_pass(*reader, *pass, *kind),
            Event::PassEnded { reader, pass, complete } => {
                let index = self.passes.ensure_pass(*reader, *pass);
                self.passes.list[index].ended = true;
                self.passes.list[index].ended_ms = Some(self.now_ms);
                self.passes.list[index].complete = *complete;
            }
            Event::Reader { reader, pass, what } => {
                self.feed_reader_event(*reader, *pass, what);
                self.feed_member_event(*reader, what);
            }
            Event::LogBounds { log, leader_epoch, start, end, settled } => {
                let at_ms = self.now_ms;
                let index = self.ensure_log(*log);
                let state = &mut self.logs[index as usize];
                state.observe_start(*start, *end, at_ms);
                if *settled {
                    state.set_settled(*leader_epoch, *start, *end, at_ms);
                }
            }
            Event::LogVanished { log } => {
                let index = self.ensure_log(*log);
                self.logs[index as usize].has_vanished = true;
            }
            Event::RecordsDeleted { log, from, before } => {
                let index = self.ensure_log(*log);
                let state = &mut self.logs[index as usize];
                if *from > state.deleted_before {
                    state.not_deleted.push(state.deleted_before..*from);
                }
                state.deleted_before = state.deleted_before.max(*before);
            }
            Event::Send { .. } | Event::Sent { .. } | Event::Polled { .. } => {
                unreachable!("taken by `feed`")
            }
            Event::TransactionBegan { session, transaction, reader } => {
                let now_ns = self.now_ns;
                let is_new = self.transactions.begin(*session, *transaction, *reader, now_ns);
                self.repeated_events += u64::from(!is_new);
            }
            Event::TransactionEnding { session, transaction, commit } => {
                let is_open = self.transactions.request_end(*session, *transaction, *commit);
                self.repeated_events += u64::from(!is_open);
            }
            Event::TransactionEnded { session, transaction, ending, .. } => {
                match ending {
                    Ending::Committed => self.facts.last_commit_ms = Some(self.now_ms.into()),
                    Ending::Aborted => self.facts.last_abort_ms = Some(self.now_ms.into()),
                    Ending::Info => {}
                }
                self.end_transaction(*session, *transaction, *ending);
            }
            Event::OffsetsInTransaction { .. }
            | Event::Copied { .. }
            | Event::Joined { .. }
            | Event::Processed { .. }
            | Event::CommitBegan { .. }
            | Event::CommitEnded { .. }
            | Event::CommittedSeen { .. }
            | Event::GroupReset { .. }
            | Event::ShareSubscribed { .. }
            | Event::Acquired { .. }
            | Event::AcknowledgeBegan { .. }
            | Event::AcknowledgeEnded { .. }
            | Event::ShareProgressSeen { .. } => self.feed_group_event(event),
        }
    }

    /// Returns the index of a log in `logs`, and adds the log if it is new.
    fn ensure_log(&mut self, log: LogRef) -> u32 {
        if let Some(index) = self.log_index.get(&log) {
            return *index;
        }
        let index = self.logs.len() as u32;
        self.log_index.insert(log, index);
        self.logs.push(LogState {
            log,
            table: LogTable::default(),
            gaps: Vec::new(),
            backward: Vec::new(),
            corrupted: BTreeMap::new(),
            phantoms: BTreeMap::new(),
            foreign: 0,
            sent: 0,
            ok: 0,
            deliveries: Deliveries::default(),
            unacknowledged: 0,
            first_ok_ms: None,
            last_ok_ms: None,
            last_write_ms: None,
            in_flight: InFlight::default(),
            replicated_ms: Vec::new(),
            settled: None,
            start_max: 0,
            trims: Vec::new(),
            has_vanished: false,
            deleted_before: 0,
            not_deleted: Vec::new(),
            producer_epochs: Vec::new(),
        });
        index
    }

    fn topic_name(&self, log: LogRef) -> String {
        match self.topics.get(&log.topic.0) {
            Some(topic) => topic.name.clone(),
            None => format!("topic #{}", log.topic.0),
        }
    }

    fn acks_of(&self, id: RecordId) -> Option<Acks> {
        self.producers.get(&id.session.0).map(|producer| producer.settings.acks)
    }

    /// The settings that a broker may have applied to a log at any time since `from_ms`: those in
    /// force, and older ones if faults may have kept a leader from learning about the change.
    fn settings_since(&self, log: LogRef, from_ms: u32) -> impl Iterator<Item = &TopicSettings> {
        let settings = self.topics.get(&log.topic.0).map_or(&[][..], |topic| &topic.settings);
        let from_ms = self.disturbed_since(u64::from(from_ms));
        let begin = settings.partition_point(|(at_ms, _)| *at_ms <= from_ms);
        settings[begin.saturating_sub(1)..].iter().map(|(_, settings)| settings)
    }

    /// The start of the faults that were not healed yet at `at_ms`; `at_ms` itself if there were
    /// none.
    fn disturbed_since(&self, at_ms: u64) -> u64 {
        let before = self.facts.phases.iter().take_while(|(began_ms, _)| *began_ms <= at_ms);
        before.fold(at_ms, |since, (began_ms, phase)| match phase {
            Phase::Faults => since.min(*began_ms),
            Phase::Heal => since,
            Phase::Baseline | Phase::Settle | Phase::CatchUp | Phase::FinalReads | Phase::Done => {
                at_ms
            }
        })
    }

    /// The real time between two times of the run, whose clock leaves out the pauses of the
    /// harness. The cluster keeps running during those pauses.
    fn real_time_ms(&self, from_ms: u32, to_ms: u32) -> i64 {
        let between = u64::from(from_ms)..=u64::from(to_ms);
        let pauses = self.facts.harness_pauses.iter();
        let within = pauses.filter(|pause| between.contains(&pause.until_ms));
        let run_ms = u64::from(to_ms.saturating_sub(from_ms));
        let real_ms = within.fold(run_ms, |sum, pause| sum.saturating_add(pause.length_ms));
        i64::try_from(real_ms).unwrap_or(i64::MAX)
    }

    fn is_deleted(&self, log: LogRef) -> bool {
        self.deleted_ms(log).is_some()
    }

    /// When the deletion of its topic was requested.
    fn deleted_ms(&self, log: LogRef) -> Option<u64> {
        self.topics.get(&log.topic.0)?.deleted_ms
    }

    /// Whether a later topic has the same name.
    fn was_recreated(&self, log: LogRef) -> bool {
        let Some(topic) = self.topics.get(&log.topic.0) else { return false };
        let mut later = self.topics.range(log.topic.0.saturating_add(1)..);
        later.any(|(_, other)| other.name == topic.name)
    }

    /// The latest time since which every log with sends has taken a write, and, in a history with
    /// transactions, one was committed. `None`: one of them never has.
    pub fn all_written_since_ms(&self) -> Option<u64> {
        let logs = self.logs.iter().filter(|state| state.sent > 0 && !self.is_deleted(state.log));
        let writes_ms = logs.map(|state| state.last_write_ms.map(u64::from));
        let commit_ms = (!self.transactions.is_empty()).then_some(self.facts.last_commit_ms);
        // If any of the times is `None`, so is their minimum: `None` sorts before `Some`.
        writes_ms.chain(commit_ms).min().flatten()
    }

    /// `covered` is an error, with the reason, if the final reads of the log are incomplete.
    fn log_facts(&self, state: &LogState, covered: Result<(), String>) -> LogFacts {
        LogFacts {
            log: state.log,
            topic: self.topic_name(state.log),
            ok: state.ok,
            unacknowledged: state.unacknowledged,
            first_ok_ms: state.first_ok_ms.map(u64::from),
            last_ok_ms: state.last_ok_ms.map(u64::from),
            last_write_ms: state.last_write_ms.map(u64::from),
            in_flight_ms: state.in_flight.periods_ms(self.facts.last_event_ms),
            replicated_ms: state.replicated_ms.clone(),
            start: state.settled.map(|bounds| bounds.start),
            end: state.settled.map(|bounds| bounds.end),
            leader_epoch: state.settled.map(|bounds| bounds.leader_epoch),
            finally_read: covered.is_ok(),
            has_vanished: state.has_vanished && !self.is_deleted(state.log),
            because: covered.err(),
        }
    }
}

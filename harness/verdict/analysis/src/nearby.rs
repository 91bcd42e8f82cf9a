//! Collects the operations just before, during and after the worst findings, from the history.
//!
//! Only operations on the finding's partition count. The history is read once more, and only if
//! there are findings.

use model::finding::Finding;
use model::history::{
    AcknowledgeType, AcknowledgedRange, Ending, Event, LogRef, Outcome, ReaderEvent, RecordId,
    Session, Time, TopicRef,
};
use model::verdict::Verdict;
use reports::facts::{NearbyOperation, NearbyOperations};
use reports::formatting::counted;
use rustc_hash::FxHashMap;
use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use store::history_file::{self, Format};

/// The maximum number of operations before a finding, of its own ones, and after it.
const EACH_MAX: usize = 5;

/// Operations that ended longer before or after a finding are not near it.
const NEAR_MS: u64 = 10_000;

/// The operations near the worst findings; none if the history cannot be read, because the verdict
/// does not need them.
pub fn operations(history: &Path, verdict: &Verdict) -> Vec<NearbyOperations> {
    let shown = reports::findings::worst_findings(verdict);
    let shown = shown.iter().take(reports::html::NEARBY_MAX);
    let views = shown.filter_map(|shown| View::new(shown.check, shown.number, shown.finding));
    let mut nearby = Nearby::new(views.collect());
    if !nearby.views.is_empty() {
        let read = history_file::events(history, Format::Binary, |time, event| {
            nearby.feed(&time, &event);
            Ok(())
        });
        if let Err(error) = read {
            tracing::warn!("the report lacks the operations near its findings: {error:#}");
        }
    }
    nearby.finish()
}

/// The operations near one finding.
struct View<'a> {
    finding: &'a Finding,
    /// The time of the finding: of its acknowledgements, or else of its evidence.
    first_ms: u64,
    last_ms: u64,
    /// The latest operations before `first_ms`, until they move to `found`.
    before: VecDeque<NearbyOperation>,
    /// The number of listed operations after `last_ms`.
    after: usize,
    found: NearbyOperations,
}

impl<'a> View<'a> {
    /// `None`: the time of the finding is unknown.
    fn new(check: &str, number: usize, finding: &'a Finding) -> Option<View<'a>> {
        let proofs = || finding.evidence.iter().map(|evidence| evidence.at_ms);
        let first_ms = finding.first_ack_ms.or(proofs().min())?;
        let last_ms = finding.last_ack_ms.or(proofs().max())?;
        let check = check.to_string();
        let found = NearbyOperations { check, number, operations: Vec::new(), omitted: 0 };
        Some(View { finding, first_ms, last_ms, before: VecDeque::new(), after: 0, found })
    }

    fn is_near(&self, at_ms: u64) -> bool {
        at_ms + NEAR_MS >= self.first_ms && at_ms <= self.last_ms + NEAR_MS && self.after < EACH_MAX
    }

    fn add(&mut self, id: Option<RecordId>, mut operation: NearbyOperation) {
        let overlaps_finding = |first: i64, last: i64| {
            self.finding.first_offset.is_some_and(|from| last >= from)
                && self.finding.last_offset.is_some_and(|to| first <= to)
        };
        let offsets = operation.first_offset.zip(operation.last_offset);
        operation.concerned = id.is_some_and(|id| self.finding.ids.contains(&id))
            || offsets.is_some_and(|(first, last)| overlaps_finding(first, last));
        if operation.at_ms < self.first_ms {
            self.before.push_back(operation);
            if self.before.len() > EACH_MAX {
                self.before.pop_front();
            }
            return;
        }
        self.found.operations.extend(self.before.drain(..));
        if operation.at_ms > self.last_ms {
            if self.after < EACH_MAX {
                self.after += 1;
                self.found.operations.push(operation);
            }
        } else if operation.concerned && self.count_during() < EACH_MAX {
            self.found.operations.push(operation);
        } else {
            self.found.omitted += 1;
        }
    }

    /// The number of listed operations during the finding.
    fn count_during(&self) -> usize {
        let is_during = |operation: &&NearbyOperation| operation.at_ms >= self.first_ms;
        self.found.operations.iter().filter(is_during).count()
    }

    fn finish(mut self) -> NearbyOperations {
        self.found.operations.extend(self.before);
        self.found
    }
}

/// Follows the history, and passes each operation to the views of its log.
struct Nearby<'a> {
    views: Vec<View<'a>>,
    /// For each log with a finding, the indexes of its views.
    logs: FxHashMap<LogRef, Vec<usize>>,
    topics: FxHashMap<TopicRef, String>,
    clients: FxHashMap<Session, String>,
    /// The sends to these logs without an outcome.
    open: FxHashMap<RecordId, LogRef>,
    /// The logs that each open transaction wrote to.
    transactions: FxHashMap<Session, BTreeSet<LogRef>>,
    /// The offsets of each commit in flight, by reader and number of the commit.
    commits: FxHashMap<(Session, u64), Vec<(LogRef, i64)>>,
    /// The acknowledgements in flight of a share group's members.
    acknowledgements: FxHashMap<(Session, LogRef), Vec<AcknowledgedRange>>,
}

/// An operation without its client and partition, which [`Nearby::add`] fills in.
fn operation(
    at_ms: u64,
    name: &str,
    offsets: Option<(i64, i64)>,
    result: impl Into<String>,
) -> NearbyOperation {
    NearbyOperation {
        at_ms,
        client: String::new(),
        operation: name.to_string(),
        partition: String::new(),
        first_offset: offsets.map(|(first, _)| first),
        last_offset: offsets.map(|(_, last)| last),
        result: result.into(),
        concerned: false,
    }
}

fn outcome_text(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Ok { .. } => "ok",
        Outcome::Fail => "fail",
        Outcome::Info => "indeterminate",
        Outcome::Unacknowledged => "sent without acknowledgement (acks=0)",
    }
}

fn ending_text(ending: Ending) -> &'static str {
    match ending {
        Ending::Committed => "committed",
        Ending::Aborted => "aborted",
        Ending::Info => "indeterminate",
    }
}

fn with_error(result: &str, error: &Option<String>) -> String {
    error.as_ref().map_or_else(|| result.to_string(), |error| format!("{result}: {error}"))
}

impl<'a> Nearby<'a> {
    fn new(views: Vec<View<'a>>) -> Nearby<'a> {
        let mut logs: FxHashMap<LogRef, Vec<usize>> = FxHashMap::default();
        for (index, view) in views.iter().enumerate() {
            logs.entry(view.finding.log).or_default().push(index);
        }
        Nearby {
            views,
            logs,
            topics: FxHashMap::default(),
            clients: FxHashMap::default(),
            open: FxHashMap::default(),
            transactions: FxHashMap::default(),
            commits: FxHashMap::default(),
            acknowledgements: FxHashMap::default(),
        }
    }

    fn finish(self) -> Vec<NearbyOperations> {
        let found = self.views.into_iter().map(View::finish);
        found.filter(|nearby| !nearby.operations.is_empty()).collect()
    }

    /// Whether an operation on this log may be listed.
    fn is_near(&self, log: &LogRef, at_ms: u64) -> bool {
        let views = self.logs.get(log);
        views.into_iter().flatten().any(|index| self.views[*index].is_near(at_ms))
    }

    fn feed(&mut self, time: &Time, event: &Event) {
        let at_ms = time.mono_ns / 1_000_000;
        match event {
            Event::Topic { topic, name, .. } => {
                self.topics.insert(*topic, name.clone());
            }
            Event::ProducerOpened { session, name, .. }
            | Event::ConsumerOpened { session, name, .. } => {
                self.clients.insert(*session, name.clone());
            }
            Event::Send { id, log, .. } if self.logs.contains_key(log) => {
                self.open.insert(*id, *log);
                if let Some(logs) = self.transactions.get_mut(&id.session) {
                    logs.insert(*log);
                }
            }
            Event::Sent { id, outcome, error } => {
                let log = self.open.remove(id).filter(|log| self.is_near(log, at_ms));
                let Some(log) = log else { return };
                let offsets = match outcome {
                    Outcome::Ok { offset } => offset.map(|offset| (offset, offset)),
                    _ => None,
                };
                let send =
                    operation(at_ms, "send", offsets, with_error(outcome_text(outcome), error));
                self.add(log, id.session, Some(*id), send);
            }
            Event::Polled { reader, log, records, .. } if self.is_near(log, at_ms) => {
                let offsets = records
                    .first()
                    .zip(records.last())
                    .map(|((first, _), (last, _))| (*first, *last));
                let result = counted(records.len() as u64, "record", "records");
                self.add(*log, *reader, None, operation(at_ms, "poll", offsets, result));
            }
            Event::Reader { reader, what, .. } => self.add_reader_event(at_ms, *reader, what),
            Event::Processed { reader, log, from, to } => {
                let offsets = Some((*from, to - 1));
                self.add(*log, *reader, None, operation(at_ms, "process", offsets, "ok"));
            }
            Event::AcknowledgeBegan { reader, log, ranges, .. } => {
                self.acknowledgements.insert((*reader, *log), ranges.clone());
            }
            Event::AcknowledgeEnded { reader, log, error } => {
                let result =
                    with_error(if error.is_none() { "ok" } else { "indeterminate" }, error);
                for range in self.acknowledgements.remove(&(*reader, *log)).unwrap_or_default() {
                    let what = match range.r#type {
                        AcknowledgeType::Accept => "accept",
                        AcknowledgeType::Release => "release",
                        AcknowledgeType::Reject => "reject",
                    };
                    let offsets = Some((range.from, range.to.saturating_sub(1)));
                    self.add(*log, *reader, None, operation(at_ms, what, offsets, result.clone()));
                }
            }
            Event::CommitBegan { reader, commit, offsets } => {
                self.commits.insert((*reader, *commit), offsets.clone());
            }
            Event::CommitEnded { reader, commit, ending, error } => {
                for (log, offset) in self.commits.remove(&(*reader, *commit)).unwrap_or_default() {
                    let result = with_error(ending_text(*ending), error);
                    let commit = operation(at_ms, "commit offset", Some((offset, offset)), result);
                    self.add(log, *reader, None, commit);
                }
            }
            Event::TransactionBegan { session, .. } => {
                self.transactions.insert(*session, BTreeSet::new());
            }
            Event::TransactionEnded { session, ending, error, .. } => {
                for log in self.transactions.remove(session).unwrap_or_default() {
                    let result = with_error(ending_text(*ending), error);
                    let end = operation(at_ms, "end transaction", None, result);
                    self.add(log, *session, None, end);
                }
            }
            _ => {}
        }
    }

    fn add_reader_event(&mut self, at_ms: u64, reader: Session, event: &ReaderEvent) {
        let (log, offset, name, result) = match event {
            ReaderEvent::Seek { log, offset } => (log, offset, "seek", "ok".to_string()),
            ReaderEvent::EndOfLog { log, offset } => (log, offset, "poll", "end of the log".into()),
            ReaderEvent::OutOfRange { log, offset, reset_to } => {
                let next = reset_to.map(|next| format!(", continues at {next}"));
                (log, offset, "poll", format!("out of range{}", next.unwrap_or_default()))
            }
            _ => return,
        };
        // The offset is a position, and not that of a record.
        let event = operation(at_ms, name, None, result);
        self.add(*log, reader, None, NearbyOperation { first_offset: Some(*offset), ..event });
    }

    /// Passes an operation to the views that it is near. `id`: the record, if it is a send.
    fn add(&mut self, log: LogRef, by: Session, id: Option<RecordId>, operation: NearbyOperation) {
        let Some(views) = self.logs.get(&log) else { return };
        let topic = self.topics.get(&log.topic).map_or("", String::as_str);
        let client = self.clients.get(&by);
        for index in views {
            let operation = NearbyOperation {
                client: client.cloned().unwrap_or_else(|| format!("session {}", by.0)),
                partition: format!("{topic}-{}", log.partition),
                ..operation.clone()
            };
            if self.views[*index].is_near(operation.at_ms) {
                self.views[*index].add(id, operation);
            }
        }
    }
}

#[cfg(test)]
mod tests;

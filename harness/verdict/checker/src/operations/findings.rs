//! The common parts of all findings: descriptions of keys, values and operations, and evidence.
//!
//! A *row* is one value at one offset of a key. The *main* row of a value has its writer
//! ([`super::logs`]).

use super::ids::{KeyId, OperationId, ProcessId, RowId};
use super::logs::{Logs, NO_OFFSET, SendState};
use super::order::Order;
use super::table::Table;
use super::{OperationChecker, Options, Process};
use model::finding::{Evidence, Finding, Kind};
use model::history::{LogRef, RecordId, Session, TopicRef};
use model::operation::{Names, Stage};
use rustc_hash::FxHashMap;

/// The topic in the log of a key that is no number, or a negative one. [`number_of`] refuses it,
/// because it is beyond `i64::MAX`.
const NO_NUMBER: TopicRef = TopicRef(u32::MAX);

/// Creates findings.
pub(super) struct FindingBuilder<'a> {
    pub(super) options: &'a Options,
    pub(super) logs: &'a Logs,
    pub(super) table: &'a Table,
    pub(super) orders: &'a [Order],
    pub(super) names: &'a Names,
    processes: &'a [Process],
    /// The first operation that read a row, for the rows passed to [`Self::find_readers`].
    pub(super) readers: FxHashMap<(KeyId, RowId), OperationId>,
}

impl<'a> FindingBuilder<'a> {
    pub(super) fn new(
        checker: &'a OperationChecker,
        orders: &'a [Order],
        names: &'a Names,
    ) -> FindingBuilder<'a> {
        FindingBuilder {
            options: &checker.options,
            logs: &checker.logs,
            table: &checker.table,
            orders,
            names,
            processes: &checker.processes,
            readers: FxHashMap::default(),
        }
    }

    pub(super) fn key(&self, key: KeyId) -> String {
        format!("key {}", self.names.show(self.logs.get(key).key))
    }

    pub(super) fn process(&self, process: ProcessId) -> String {
        format!("process {}", self.names.show(self.processes[process.index()].number))
    }

    pub(super) fn value(&self, key: KeyId, row: RowId) -> String {
        self.names.show(self.logs.get(key).atom(row))
    }

    /// `value 7 at offset 12`
    pub(super) fn place(&self, key: KeyId, row: RowId) -> String {
        let value = self.value(key, row);
        match self.offset(key, row) {
            Some(offset) => format!("value {value} at offset {offset}"),
            None => format!("value {value}"),
        }
    }

    /// `operation 12 (process 3)`
    pub(super) fn operation(&self, number: OperationId) -> String {
        let done = self.table.done(number);
        format!("operation {} ({})", done.index, self.process(done.process))
    }

    pub(super) fn offset(&self, key: KeyId, row: RowId) -> Option<i64> {
        let offset = self.logs.get(key).row(row).offset;
        (offset != NO_OFFSET).then_some(offset)
    }

    /// The `:process` of the history; `u32::MAX` if that is out of range.
    pub(super) fn session(&self, process: ProcessId) -> u32 {
        let number = self.processes[process.index()].number.as_number();
        number.and_then(|number| u32::try_from(number).ok()).unwrap_or(u32::MAX)
    }

    /// The record id of a row: its writer's process as the session, and its value as the sequence.
    /// `None`: the value was never sent.
    pub(super) fn id(&self, key: KeyId, row: RowId) -> Option<RecordId> {
        let log = self.logs.get(key);
        let writer = log.writer(log.main(row))?;
        let session = Session(self.session(self.table.done(writer).process));
        Some(RecordId { session, sequence: log.row(row).value as u64 })
    }

    pub(super) fn evidence(
        &self,
        what: &str,
        number: OperationId,
        record: Option<(KeyId, RowId)>,
    ) -> Evidence {
        let done = self.table.done(number);
        Evidence {
            at_ms: u64::from(done.at_ms),
            what: what.to_owned(),
            session: self.session(done.process),
            id: record.and_then(|(key, row)| self.id(key, row)),
            offset: record.and_then(|(key, row)| self.offset(key, row)),
            index: Some(done.index),
            broker: None,
        }
    }

    /// The send of a value, with its outcome.
    pub(super) fn send_evidence(&self, key: KeyId, main: RowId) -> Option<Evidence> {
        let log = self.logs.get(key);
        let what = match log.send_state(main) {
            SendState::Unsent => return None,
            SendState::Ok => "send ok",
            SendState::Info => "send info",
            SendState::Fail => "send fail",
        };
        Some(self.evidence(what, log.writer(main)?, Some((key, main))))
    }

    /// The first poll that returned a row, if it was passed to [`Self::find_readers`].
    pub(super) fn read_evidence(&self, key: KeyId, row: RowId) -> Option<Evidence> {
        let reader = *self.readers.get(&(key, row))?;
        let what = format!("polled ({})", stage(self.table.done(reader).stage));
        Some(self.evidence(&what, reader, Some((key, row))))
    }

    /// Finds the first reader of each of these rows.
    pub(super) fn find_readers(&mut self, rows: &[(KeyId, RowId)]) {
        if rows.is_empty() {
            return;
        }
        let mut wanted: FxHashMap<(KeyId, RowId), Option<OperationId>> =
            rows.iter().map(|row| (*row, None)).collect();
        for number in self.table.ids() {
            for (key, row) in self.table.reads(self.logs, number) {
                if let Some(reader @ None) = wanted.get_mut(&(key, row)) {
                    *reader = Some(number);
                }
            }
        }
        let found = wanted.into_iter().filter_map(|(row, reader)| Some((row, reader?)));
        self.readers.extend(found);
    }

    /// A finding names a log and a topic, and Jepsen has only keys. A numeric key is packed into
    /// the log, with an empty topic. Any other key becomes the topic.
    pub(super) fn log_and_topic(&self, key: KeyId) -> (LogRef, String) {
        let name = self.logs.get(key).key;
        let fallback = LogRef { topic: NO_NUMBER, partition: key.0 };
        match name.as_number() {
            Some(number) => (log_of_number(number).unwrap_or(fallback), String::new()),
            None => (fallback, self.names.show(name)),
        }
    }

    pub(super) fn finding(&self, kind: Kind, key: KeyId, count: u64, because: String) -> Finding {
        let (log, topic) = self.log_and_topic(key);
        Finding {
            kind,
            log,
            topic,
            count,
            first_offset: None,
            last_offset: None,
            ids: Vec::new(),
            outcome: None,
            first_ack_ms: None,
            last_ack_ms: None,
            last_sent_ms: None,
            because,
            evidence: Vec::new(),
            cycle: Vec::new(),
        }
    }
}

/// Stores a numeric key in the two numbers of a finding's log.
fn log_of_number(number: i64) -> Option<LogRef> {
    let number = u64::try_from(number).ok()?;
    Some(LogRef { topic: TopicRef((number >> 32) as u32), partition: number as u32 })
}

/// The numeric key of a finding; `None`: the key is not a number.
pub fn number_of(log: LogRef) -> Option<i64> {
    i64::try_from(u64::from(log.topic.0) << 32 | u64::from(log.partition)).ok()
}

pub(super) fn stage(stage: Stage) -> &'static str {
    match stage {
        Stage::Invoke => "invoke",
        Stage::Ok => "ok",
        Stage::Fail => "fail",
        Stage::Info => "info",
    }
}

/// `offset 7` or `offsets 7 to 9`
pub(super) fn offsets(first: Option<i64>, last: Option<i64>) -> String {
    match (first, last) {
        (Some(first), Some(last)) if first == last => format!("offset {first}"),
        (Some(first), Some(last)) => format!("offsets {first} to {last}"),
        _ => "an unknown offset".into(),
    }
}

/// The text with its first letter in upper case.
pub(super) fn capital(text: String) -> String {
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_uppercase().collect::<String>() + chars.as_str(),
        None => text,
    }
}

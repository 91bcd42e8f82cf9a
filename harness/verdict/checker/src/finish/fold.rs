//! Combines records with the same anomaly into runs of neighbouring offsets, and runs into
//! findings.

use super::*;
use model::finding::Evidence;

/// The most offsets, beside the first, at which the evidence of a record shows its reads.
const OTHER_OFFSETS_MAX: usize = 4;

/// One record with an anomaly.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Row {
    pub(super) log: u32,
    /// Rows of different classes are never part of the same finding. Each check defines its own,
    /// such as lost records by their acks. 0 if it has one class.
    pub(super) class: u8,
    /// `None`: the client does not know it. Such rows come first, session by session.
    pub(super) offset: Option<i64>,
    pub(super) slot: Slot,
}

impl Row {
    /// A row of a check that has only one class.
    pub(super) fn new(log: u32, offset: Option<i64>, slot: Slot) -> Row {
        Row { log, class: 0, offset, slot }
    }
}

/// Sorts rows, and divides them into runs of neighbouring offsets of one log and class. Rows
/// without an offset form one run per session.
pub(super) fn fold(analysis: &FinalAnalysis, mut rows: Vec<Row>) -> Vec<Vec<Row>> {
    let session = |row: &Row| analysis.checker.records.id(row.slot).session;
    let is_same_run = |last: &Row, next: &Row| {
        if last.log != next.log || last.class != next.class {
            return false;
        }
        match (last.offset, next.offset) {
            (Some(last_offset), Some(next_offset)) => next_offset - last_offset <= 1,
            (None, None) => session(last) == session(next),
            _ => false,
        }
    };
    rows.sort_unstable();
    rows.chunk_by(is_same_run).map(<[Row]>::to_vec).collect()
}

/// The offsets of a run in words. It must not be empty.
pub(super) fn offsets_of(run: &[Row]) -> String {
    let first = run[0].offset.unwrap_or(UNKNOWN_OFFSET);
    let last = run[run.len() - 1].offset.unwrap_or(UNKNOWN_OFFSET);
    prose::offsets(first, last)
}

impl FinalAnalysis<'_> {
    /// Creates a finding from a run of rows.
    pub(super) fn finding(&self, kind: Kind, run: &[Row], because: String) -> Finding {
        let checker = self.checker;
        let first = run[0];
        let state = &checker.logs[first.log as usize];
        let ack_times_ms = || {
            let done = |row: &Row| {
                let record = checker.records.get(row.slot);
                (record.send_state() == SendState::Ok).then_some(u64::from(record.done_ms))
            };
            run.iter().filter_map(done)
        };
        let send_times_ms = || {
            let records = run.iter().map(|row| checker.records.get(row.slot));
            records.filter(|record| record.is_sent()).map(|record| u64::from(record.sent_ms))
        };
        let mut evidence = self.evidence(first.slot);
        if let Some(last) = run.last().filter(|last| last.slot != first.slot) {
            evidence.extend(self.evidence(last.slot));
        }
        let ids_max = checker.options.ids_max;
        Finding {
            cycle: Vec::new(),
            kind,
            log: state.log,
            topic: checker.topic_name(state.log),
            count: run.len() as u64,
            first_offset: run.iter().filter_map(|row| row.offset).min(),
            last_offset: run.iter().filter_map(|row| row.offset).max(),
            ids: run.iter().take(ids_max).map(|row| checker.records.id(row.slot)).collect(),
            outcome: Some(self.outcome(first.slot).into()),
            first_ack_ms: ack_times_ms().min(),
            last_ack_ms: ack_times_ms().max(),
            last_sent_ms: if first.offset.is_none() { send_times_ms().max() } else { None },
            because,
            evidence,
        }
    }

    /// The outcome of a record's send. An indeterminate transaction has committed if one of its
    /// records was visible.
    pub(super) fn outcome(&self, slot: Slot) -> &'static str {
        let record = self.checker.records.get(slot);
        match self.must_have_committed(slot, &record) {
            true => send_state_name(SendState::Ok),
            false => send_state_name(record.send_state()),
        }
    }

    /// The known events of one record, ordered by time.
    pub(super) fn evidence(&self, slot: Slot) -> Vec<Evidence> {
        let records = &self.checker.records;
        let record = records.get(slot);
        let id = records.id(slot);
        let mut evidence = Vec::new();
        let mut add = |at_ms: u32, what: &str, session: Session, offset: Option<i64>| {
            let what = what.to_owned();
            let (at_ms, session) = (u64::from(at_ms), session.0);
            evidence.push(Evidence {
                index: None,
                at_ms,
                what,
                session,
                id: Some(id),
                offset,
                broker: None,
            });
        };
        if record.is_sent() {
            add(record.sent_ms, "send", id.session, None);
        }
        if record.send_state() != SendState::Open {
            let offset = records.acknowledged_offset(slot);
            add(record.done_ms, send_state_name(record.send_state()), id.session, offset);
        }
        if record.is_read() {
            let reader = self.checker.passes.reader_of(record.first_pass);
            add(record.read_ms, "polled", reader, Some(record.offset));
            let reads = records
                .multiple_offsets(slot)
                .map_or(&[][..], |multiple_offsets| &multiple_offsets.reads);
            let at_other_offsets = reads.iter().filter(|read| read.offset != record.offset);
            for read in at_other_offsets.take(OTHER_OFFSETS_MAX) {
                let reader = self.checker.passes.reader_of(read.pass);
                add(read.at_ms, "polled", reader, Some(read.offset));
            }
        }
        evidence.sort_by_key(|step| step.at_ms);
        evidence
    }

    /// Combines rows into runs, and creates a finding for each run.
    pub(super) fn answer(
        &self,
        kind: Kind,
        rows: Vec<Row>,
        because: impl Fn(&[Row]) -> String,
    ) -> Answer {
        let count = rows.len() as u64;
        let findings = fold(self, rows)
            .iter()
            .take(self.checker.options.findings_max)
            .map(|run| self.finding(kind, run, because(run)))
            .collect();
        Answer { count, findings, unknown: None }
    }
}

/// An outcome by Jepsen's name.
pub(super) fn send_state_name(send_state: SendState) -> &'static str {
    match send_state {
        SendState::Open | SendState::Info => "info",
        SendState::Ok => "ok",
        SendState::Fail => "fail",
        SendState::Unacknowledged => "unacknowledged",
    }
}

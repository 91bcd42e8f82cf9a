//! Pairs invocations with completions, and adds their sends and polls to the tables.
//!
//! A *row* is one value at one offset of a key, and the *main* row of a value has its writer
//! ([`super::logs`]).

use super::ids::{KeyId, OperationId, ProcessId, RowId};
use super::left_out::{Reason, unknown_move, unknown_value};
use super::logs::{NO_OFFSET, SendState};
use super::table::{Assignment, Done, DoneKind};
use super::{Claim, Open, OperationChecker, Process, Via};
use model::operation::{Atom, Function, MicroOperation, Operation, SendOffset, Shape, Stage};

/// The most empty vectors that are kept for reuse.
const SPARE_MAX: usize = 1024;

impl OperationChecker {
    /// Checks the next operation of the history.
    pub fn feed(&mut self, operation: &Operation) {
        self.feed_line(operation, self.lines + 1);
    }

    /// Like [`Self::feed`], with the line of the history at which the operation begins.
    pub fn feed_line(&mut self, operation: &Operation, line: u64) {
        let index = operation.index.unwrap_or(self.lines);
        self.lines += 1;
        // Operations without a process are of the nemesis, or of Jepsen itself.
        let Some(process) = operation.process else { return };
        let kind = operation.function.and_then(DoneKind::for_function);
        if process.as_number().is_none() {
            // Whether this is the nemesis is decided at the end, when the names are known.
            if matches!(kind, Some(DoneKind::Records | DoneKind::Assign | DoneKind::Subscribe)) {
                self.left_out.add_process(line, process);
            }
            return;
        }
        let Some(kind) = kind else {
            match operation.function {
                Some(Function::Other(function)) => {
                    self.left_out.add(line, Reason::Function(function));
                }
                None => self.left_out.add(line, Reason::NoFunction),
                // `:debug-topic-partitions` has no effect.
                Some(_) => {}
            }
            return;
        };
        let Some(stage) = operation.stage else {
            return self.left_out.add(line, Reason::NoType);
        };
        let is_known = |micro: &MicroOperation| !matches!(micro, MicroOperation::Verbatim(_));
        self.left_out.understood += u64::from(operation.micro_operations.iter().any(is_known));
        if let Some(text) = unknown_value(operation).filter(|_| kind != DoneKind::Crash) {
            self.left_out.add(line, Reason::Value(text.to_owned()));
        } else if let Some(reason) = unknown_move(operation) {
            self.left_out.add(line, reason);
        }
        let nanoseconds = u64::try_from(operation.time_ns.unwrap_or(0)).unwrap_or(0);
        let at_ms = u32::try_from(nanoseconds / 1_000_000).unwrap_or(u32::MAX);
        let process = self.ensure_process(process);
        let done = Done::new(index, at_ms, process, stage, kind);
        match (stage, kind) {
            (Stage::Invoke, DoneKind::Records) => self.invoke(operation, &done),
            (Stage::Invoke, _) => self.abandon(process),
            (_, DoneKind::Records) => self.complete(operation, done),
            _ => self.complete_move(operation, done),
        }
    }

    fn ensure_process(&mut self, number: Atom) -> ProcessId {
        *self.process_index.entry(number).or_insert_with(|| {
            self.processes.push(Process { number, open: None, last: None });
            ProcessId(self.processes.len() as u32 - 1)
        })
    }

    fn invoke(&mut self, operation: &Operation, done: &Done) {
        self.abandon(done.process);
        if self.ended_in_epoch {
            self.epoch += 1;
            self.ended_in_epoch = false;
        }
        let mut sends = self.spare.pop().unwrap_or_default();
        for micro_operation in &operation.micro_operations {
            if let MicroOperation::Send { key, value, .. } = micro_operation {
                sends.push((*key, *value));
            }
        }
        let open = Open { index: done.index, at_ms: done.at_ms, begin: self.epoch, sends };
        let process = &mut self.processes[done.process.index()];
        process.open = Some(open);
        process.last = None;
    }

    /// Ends an invocation that was never completed, as indeterminate.
    fn abandon(&mut self, process: ProcessId) {
        self.processes[process.index()].last = None;
        let Some(open) = self.processes[process.index()].open.take() else { return };
        self.irregularities.never_completed += 1;
        let mut done = Done::new(open.index, open.at_ms, process, Stage::Info, DoneKind::Records);
        (done.begin, done.end) = (open.begin, self.epoch);
        let number = self.table.next_id();
        self.add_invoked_sends(&open.sends, number, SendState::Info);
        self.table.push(done);
        self.recycle(open.sends);
    }

    pub(super) fn abandon_all(&mut self) {
        for process in 0..self.processes.len() as u32 {
            self.abandon(ProcessId(process));
        }
    }

    fn recycle(&mut self, mut sends: Vec<(Atom, Atom)>) {
        sends.clear();
        if self.spare.len() < SPARE_MAX {
            self.spare.push(sends);
        }
    }

    /// Adds the sends of an invocation, which have no offsets.
    fn add_invoked_sends(
        &mut self,
        sends: &[(Atom, Atom)],
        number: OperationId,
        send_state: SendState,
    ) {
        for (key, value) in sends {
            let key = self.logs.ensure_key(*key);
            let row = self.logs.get_mut(key).ensure_main(*value);
            self.add_send(key, row, number, send_state);
        }
    }

    fn add_send(&mut self, key: KeyId, row: RowId, number: OperationId, send_state: SendState) {
        let log = self.logs.get_mut(key);
        let main = log.main(row);
        let is_first_send = log.add_send(main, number, send_state);
        self.irregularities.sent_twice += u64::from(!is_first_send);
        self.table.add_send(key, row);
    }

    fn complete(&mut self, operation: &Operation, mut done: Done) {
        let process = &mut self.processes[done.process.index()];
        let open = process.open.take();
        if open.is_none() {
            if let Some(last) = process.last
                && self.is_repetition(operation, last)
            {
                self.irregularities.repeated += 1;
                return self.amend(operation, last);
            }
            self.irregularities.without_invocation += 1;
        }
        done.end = self.epoch;
        let number = self.table.next_id();
        let mut sends = Vec::new();
        if let Some(open) = open {
            done.begin = open.begin;
            sends = open.sends;
        }
        let send_state = send_state_of(done.stage);
        if operation.shape != Shape::MicroOperations || operation.micro_operations.is_empty() {
            // The completion does not contain the sends, but the invocation does.
            self.add_invoked_sends(&sends, number, send_state);
        }
        self.recycle(sends);
        self.add_micro_operations(operation, &mut done, number, send_state);
        self.add_rebalance(operation, &mut done);
        self.ended_in_epoch |= done.stage == Stage::Ok;
        let number = self.table.push(done);
        self.processes[done.process.index()].last = Some(number);
    }

    fn add_micro_operations(
        &mut self,
        operation: &Operation,
        done: &mut Done,
        number: OperationId,
        send_state: SendState,
    ) {
        for micro_operation in &operation.micro_operations {
            match *micro_operation {
                MicroOperation::Send { key, value, offset } => {
                    let key = self.logs.ensure_key(key);
                    let row = self.ensure_send_row(key, value, offset, number, send_state);
                    self.add_send(key, row, number, send_state);
                }
                MicroOperation::PollPending => done.polls = true,
                MicroOperation::Poll { first, count } => {
                    done.polls = true;
                    for batch in operation.batches_of(first, count) {
                        self.add_polled(operation.polled_of(batch), batch.key, done.stage);
                    }
                }
                MicroOperation::Verbatim(_) => {}
            }
        }
    }

    /// Returns the row of a send. Only an ok send gets its offset now; that of an indeterminate one
    /// is kept as a claim, until it is known whether the operation took effect.
    fn ensure_send_row(
        &mut self,
        key: KeyId,
        value: Atom,
        offset: SendOffset,
        number: OperationId,
        send_state: SendState,
    ) -> RowId {
        let offset = match offset {
            SendOffset::Known(offset) => self.validate_offset(Some(offset)),
            SendOffset::Absent | SendOffset::Unknown => NO_OFFSET,
        };
        if send_state == SendState::Ok {
            return self.logs.get_mut(key).ensure_row(value, offset);
        }
        if send_state == SendState::Info && offset != NO_OFFSET {
            self.claims.push(Claim { key, value, offset, operation: number });
        }
        self.logs.get_mut(key).ensure_main(value)
    }

    /// Returns `NO_OFFSET` for a missing or negative offset, and counts the negative ones.
    fn validate_offset(&mut self, offset: Option<i64>) -> i64 {
        match offset {
            Some(offset) if offset >= 0 => offset,
            Some(_) => {
                self.irregularities.negative_offsets += 1;
                NO_OFFSET
            }
            None => NO_OFFSET,
        }
    }

    fn add_polled(&mut self, records: &[model::operation::Polled], key: Atom, stage: Stage) {
        if records.is_empty() {
            return;
        }
        self.polled += records.len() as u64;
        let key = self.logs.ensure_key(key);
        self.table.begin_batch();
        for record in records {
            let offset = self.validate_offset(record.offset);
            let log = self.logs.get_mut(key);
            // Readers usually receive the same sequence of records, which saves a lookup.
            let expected = self.table.expected_row(log);
            let row = match expected.filter(|row| log.is_at(*row, record.value, offset)) {
                Some(row) => row,
                None => log.ensure_row(record.value, offset),
            };
            log.set_polled(row, stage == Stage::Ok);
            self.table.add_read(log, key, row);
        }
    }

    /// Completes an assign, a subscribe or a crash.
    fn complete_move(&mut self, operation: &Operation, mut done: Done) {
        self.abandon(done.process);
        if done.kind == DoneKind::Subscribe {
            self.options.via = Via::Subscribe;
        }
        let assignment = Assignment {
            keys: operation.keys.iter().map(|key| self.logs.ensure_key(*key)).collect(),
            seek_to_beginning: operation.seek_to_beginning == Some(true),
            rebalanced: self.rebalanced_keys(operation),
        };
        done.end = self.epoch;
        done.assignment = self.table.add_assignment(assignment);
        self.table.push(done);
    }

    fn rebalanced_keys(&mut self, operation: &Operation) -> Vec<KeyId> {
        let log = operation.rebalance_log.iter().flatten();
        log.flat_map(|entry| &entry.keys).map(|key| self.logs.ensure_key(*key)).collect()
    }

    fn add_rebalance(&mut self, operation: &Operation, done: &mut Done) {
        let rebalanced = self.rebalanced_keys(operation);
        if !rebalanced.is_empty() {
            done.assignment =
                self.table.add_assignment(Assignment { rebalanced, ..Default::default() });
        }
    }

    /// Whether a completion has the same contents as the previous one of its process.
    fn is_repetition(&mut self, operation: &Operation, last: OperationId) -> bool {
        let mut sends = Vec::new();
        let mut reads = Vec::new();
        for micro_operation in &operation.micro_operations {
            match *micro_operation {
                MicroOperation::Send { key, value, .. } => sends.push((key, value.raw())),
                MicroOperation::Poll { first, count } => {
                    for batch in operation.batches_of(first, count) {
                        let records = operation.polled_of(batch);
                        reads.extend(records.iter().map(|record| (batch.key, record.value.raw())));
                    }
                }
                _ => {}
            }
        }
        let describe = |(key, row): (KeyId, RowId)| {
            let log = self.logs.get(key);
            (log.key, log.row(row).value)
        };
        let sent = self.table.sends(last).iter().map(|sent| describe((sent.key, sent.row)));
        let read = self.table.reads(&self.logs, last).map(describe);
        (!sends.is_empty() || !reads.is_empty()) && sent.eq(sends) && read.eq(reads)
    }

    /// Applies a second completion of the same operation, which may report acknowledgements and
    /// offsets that the first one did not. The time of completion does not change.
    fn amend(&mut self, operation: &Operation, last: OperationId) {
        if operation.stage != Some(Stage::Ok) || self.table.done(last).stage != Stage::Info {
            return;
        }
        for micro_operation in &operation.micro_operations {
            if let MicroOperation::Send { key, value, offset } = *micro_operation {
                let key = self.logs.ensure_key(key);
                let row = self.ensure_send_row(key, value, offset, last, SendState::Ok);
                let log = self.logs.get_mut(key);
                let main = log.main(row);
                log.add_send(main, last, SendState::Ok);
            }
        }
        let reads: Vec<(KeyId, RowId)> = self.table.reads(&self.logs, last).collect();
        for (key, row) in reads {
            self.logs.get_mut(key).set_polled(row, true);
        }
    }
}

fn send_state_of(stage: Stage) -> SendState {
    match stage {
        Stage::Ok => SendState::Ok,
        Stage::Fail => SendState::Fail,
        Stage::Info | Stage::Invoke => SendState::Info,
    }
}

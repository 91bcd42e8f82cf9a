//! One pass over all operations that compares their reads and sends with the order of the logs.
//!
//! A *row* is one value at one offset of a key ([`super::logs`]). A *step* leads from one row that
//! a process read or sent to its next one of that key. It is wrong unless it advances by exactly
//! one position in the log.

use super::ids::{KeyId, OperationId, RowId};
use super::logs::{COUNTED_G1A, COUNTED_PRECOMMITTED, Logs, SendState};
use super::order::Order;
use super::table::{Done, DoneKind, Table};
use model::finding::Kind;
use model::operation::Stage;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;

/// Two rows of a key that a process read or sent one after the other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Step {
    pub(super) key: KeyId,
    pub(super) from: RowId,
    pub(super) to: RowId,
}

/// Where a wrong step first occurred, and how often it occurred.
#[derive(Clone, Copy)]
pub(super) struct Tally {
    /// The operation with the step's first row.
    pub(super) before: OperationId,
    /// The operation with its second row, which may be the same one.
    pub(super) operation: OperationId,
    pub(super) count: u64,
}

/// All wrong steps of one kind.
#[derive(Default)]
pub(super) struct Steps {
    pub(super) count: u64,
    /// The first distinct ones, up to a bound.
    pub(super) kept: BTreeMap<Step, Tally>,
}

/// A read that is an anomaly by itself.
#[derive(Clone, Copy)]
pub(super) struct BadRead {
    pub(super) key: KeyId,
    pub(super) main: RowId,
    pub(super) reader: OperationId,
}

#[derive(Default)]
pub(super) struct BadReads {
    pub(super) count: u64,
    pub(super) kept: Vec<BadRead>,
}

#[derive(Default)]
pub(super) struct WalkResult {
    steps: BTreeMap<Kind, Steps>,
    pub(super) aborted: BadReads,
    pub(super) precommitted: BadReads,
    /// By process and key: the last row that its reader received, and the operation.
    pub(super) positions: Vec<FxHashMap<KeyId, (RowId, OperationId)>>,
}

impl WalkResult {
    pub(super) fn take_steps(&mut self, kind: Kind) -> Steps {
        self.steps.remove(&kind).unwrap_or_default()
    }
}

/// The anomalies that a wrong step is, by its direction.
#[derive(Clone, Copy)]
struct StepKinds {
    /// `None`: a skip is no anomaly.
    skip: Option<Kind>,
    backward: Kind,
}

/// The reads or the sends of one operation in one key.
#[derive(Clone, Copy)]
struct Visit {
    /// The number of the operation; for its sends, with `SENDS_MARK`.
    mark: u32,
    first: RowId,
    last: RowId,
}

/// Distinguishes the sends from the reads of the same operation.
const SENDS_MARK: u32 = 1 << 31;

struct Walk<'a> {
    logs: &'a mut Logs,
    table: &'a Table,
    orders: &'a [Order],
    kept_max: usize,
    walked: WalkResult,
    /// By process and key: the last row sent, and the operation.
    sends: Vec<FxHashMap<KeyId, (RowId, OperationId)>>,
    /// By key: the latest visit.
    visits: Vec<Visit>,
    /// The keys that the current reads or sends have visited.
    touched: Vec<KeyId>,
}

pub(super) fn walk(
    logs: &mut Logs,
    table: &Table,
    orders: &[Order],
    processes: usize,
    kept_max: usize,
) -> WalkResult {
    let no_visit = Visit { mark: u32::MAX, first: RowId::NONE, last: RowId::NONE };
    let visits = vec![no_visit; logs.list.len()];
    let walked =
        WalkResult { positions: vec![FxHashMap::default(); processes], ..WalkResult::default() };
    let sends = vec![FxHashMap::default(); processes];
    let mut walk =
        Walk { logs, table, orders, kept_max, walked, sends, visits, touched: Vec::new() };
    for number in table.ids() {
        let done = table.done(number);
        match done.kind {
            DoneKind::Records => {
                walk.check_reads(number, done);
                walk.check_sends(number, done);
            }
            _ => walk.apply_assignment(done),
        }
    }
    walk.walked
}

impl Walk<'_> {
    /// Forgets the positions in keys that the assignment omits, and all of them after a seek.
    fn apply_assignment(&mut self, done: &Done) {
        let Some(assignment) = self.table.assignment(done) else { return };
        let positions = &mut self.walked.positions[done.process.index()];
        for key in &assignment.rebalanced {
            positions.remove(key);
        }
        if done.stage == Stage::Fail || done.kind == DoneKind::Crash {
            return;
        }
        if assignment.seek_to_beginning {
            positions.clear();
        } else {
            positions.retain(|key, _| assignment.keys.contains(key));
        }
    }

    fn check_reads(&mut self, number: OperationId, done: &Done) {
        let rebalanced = self.table.assignment(done).map_or(&[][..], |given| &given.rebalanced);
        for key in rebalanced {
            self.walked.positions[done.process.index()].remove(key);
        }
        self.touched.clear();
        let sends = self.table.sends(number);
        for run in self.table.runs(number) {
            self.check_read(number, done, run.key, run.row, rebalanced);
            let writes_there = sends.iter().any(|sent| sent.key == run.key);
            let (mut row, mut left) = (run.row, run.length() - 1);
            while left > 0 {
                let order = &self.orders[run.key.index()];
                // Correct steps to records whose sends did not fail need no check, unless the
                // operation may have written those records itself.
                if !writes_there && let Some((steps, last)) = order.skip_ahead(row, left) {
                    (row, left) = (last, left - steps);
                    self.visits[run.key.index()].last = row;
                    continue;
                }
                (row, left) = (self.logs.get(run.key).row(row).next, left - 1);
                self.check_read(number, done, run.key, row, rebalanced);
            }
        }
        if done.stage != Stage::Ok {
            return;
        }
        for key in &self.touched {
            let last = self.visits[key.index()].last;
            self.walked.positions[done.process.index()].insert(*key, (last, number));
        }
    }

    #[inline]
    fn check_read(
        &mut self,
        number: OperationId,
        done: &Done,
        key: KeyId,
        row: RowId,
        rebalanced: &[KeyId],
    ) {
        self.add_bad_reads(number, done, key, row);
        let visit = &mut self.visits[key.index()];
        // If the operation has read this key before, the step lies within the operation.
        if visit.mark == number.0 {
            let from = std::mem::replace(&mut visit.last, row);
            if rebalanced.is_empty() || !rebalanced.contains(&key) {
                let kinds = StepKinds {
                    skip: Some(Kind::IntPollSkip),
                    backward: Kind::IntNonmonotonicPoll,
                };
                self.check_step(kinds, Step { key, from, to: row }, number, number);
            }
            return;
        }
        *visit = Visit { mark: number.0, first: row, last: row };
        self.touched.push(key);
        let position = self.walked.positions[done.process.index()].get(&key);
        if let Some((from, before)) = position.copied() {
            let kinds = StepKinds { skip: Some(Kind::PollSkip), backward: Kind::NonmonotonicPoll };
            self.check_step(kinds, Step { key, from, to: row }, before, number);
        }
    }

    #[inline]
    fn add_bad_reads(&mut self, number: OperationId, done: &Done, key: KeyId, row: RowId) {
        let log = self.logs.get_mut(key);
        let main = log.main(row);
        let bad = BadRead { key, main, reader: number };
        if done.stage == Stage::Ok
            && log.send_state(main) == SendState::Fail
            && log.mark(main, COUNTED_G1A)
        {
            self.walked.aborted.add(bad, self.kept_max);
        }
        if log.writer(main) == Some(number) && log.mark(main, COUNTED_PRECOMMITTED) {
            self.walked.precommitted.add(bad, self.kept_max);
        }
    }

    fn check_sends(&mut self, number: OperationId, done: &Done) {
        let sends = self.table.sends(number);
        if sends.is_empty() {
            return;
        }
        self.touched.clear();
        let mark = number.0 | SENDS_MARK;
        for sent in sends {
            let visit = &mut self.visits[sent.key.index()];
            if visit.mark == mark {
                let from = std::mem::replace(&mut visit.last, sent.row);
                let kinds = StepKinds {
                    skip: Some(Kind::IntSendSkip),
                    backward: Kind::IntNonmonotonicSend,
                };
                let step = Step { key: sent.key, from, to: sent.row };
                self.check_step(kinds, step, number, number);
            } else {
                *visit = Visit { mark, first: sent.row, last: sent.row };
                self.touched.push(sent.key);
            }
        }
        if done.stage == Stage::Fail {
            return;
        }
        for at in 0..self.touched.len() {
            let key = self.touched[at];
            let Visit { first, last, .. } = self.visits[key.index()];
            let before = self.sends[done.process.index()].insert(key, (last, number));
            if let Some((from, before)) = before {
                let step = Step { key, from, to: first };
                let kinds = StepKinds { skip: None, backward: Kind::NonmonotonicSend };
                self.check_step(kinds, step, before, number);
            }
        }
    }

    /// Compares a step with the order of the log, and records it if it is wrong.
    #[inline]
    fn check_step(
        &mut self,
        kinds: StepKinds,
        step: Step,
        before: OperationId,
        operation: OperationId,
    ) {
        let order = &self.orders[step.key.index()];
        let Some(distance) = order.distance(step.from, step.to) else { return };
        let kind = match distance {
            1 => return,
            2.. => kinds.skip,
            _ => Some(kinds.backward),
        };
        let Some(kind) = kind else { return };
        if matches!(kind, Kind::PollSkip | Kind::IntPollSkip) && self.skips_only_removed(step) {
            return;
        }
        let steps = self.walked.steps.entry(kind).or_default();
        steps.count += 1;
        if let Some(tally) = steps.kept.get_mut(&step) {
            tally.count += 1;
        } else if steps.kept.len() < self.kept_max {
            steps.kept.insert(step, Tally { before, operation, count: 1 });
        }
    }

    /// Whether all records that a forward step passes may have been removed.
    fn skips_only_removed(&self, step: Step) -> bool {
        let (order, log) = (&self.orders[step.key.index()], self.logs.get(step.key));
        let Some(position @ 1..) = order.position(step.to) else { return false };
        log.row(order.row_at(position - 1)).offset < log.kept_from
    }
}

impl BadReads {
    fn add(&mut self, bad: BadRead, kept_max: usize) {
        self.count += 1;
        if self.kept.len() < kept_max {
            self.kept.push(bad);
        }
    }
}

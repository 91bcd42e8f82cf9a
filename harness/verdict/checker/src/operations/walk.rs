//! One pass over all operations that compares their reads and sends with the order of the logs.

use super::logs::{COUNTED_G1A, COUNTED_PRECOMMITTED, Logs, NONE, SendState};
use super::order::Order;
use super::table::{Done, DoneKind, Table};
use model::finding::Kind;
use model::operation::Stage;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;

/// Two consecutive rows in a wrong order, independent of the number of operations with them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Step {
    pub(super) key: u32,
    pub(super) from: u32,
    pub(super) to: u32,
}

/// The first operations with a wrong step, and the number of operations with it.
#[derive(Clone, Copy)]
pub(super) struct Tally {
    pub(super) before: u32,
    pub(super) operation: u32,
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
    pub(super) key: u32,
    pub(super) main: u32,
    pub(super) reader: u32,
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
    pub(super) positions: Vec<FxHashMap<u32, (u32, u32)>>,
}

impl WalkResult {
    pub(super) fn steps(&mut self, kind: Kind) -> Steps {
        self.steps.remove(&kind).unwrap_or_default()
    }
}

struct Walk<'a> {
    logs: &'a mut Logs,
    table: &'a Table,
    orders: &'a [Order],
    kept_max: usize,
    walked: WalkResult,
    /// By process and key: the last row sent, and the operation.
    sends: Vec<FxHashMap<u32, (u32, u32)>>,
    /// By key: the current operation, and its first and last row there.
    here: Vec<(u32, u32, u32)>,
    touched: Vec<u32>,
}

pub(super) fn walk(
    logs: &mut Logs,
    table: &Table,
    orders: &[Order],
    processes: usize,
    kept_max: usize,
) -> WalkResult {
    let here = vec![(NONE, NONE, NONE); logs.list.len()];
    let walked =
        WalkResult { positions: vec![FxHashMap::default(); processes], ..WalkResult::default() };
    let sends = vec![FxHashMap::default(); processes];
    let mut walk = Walk { logs, table, orders, kept_max, walked, sends, here, touched: Vec::new() };
    for number in 0..table.list.len() as u32 {
        let done = table.done(number);
        match done.kind {
            DoneKind::Records => {
                walk.reads(number, done);
                walk.sends(number, done);
            }
            _ => walk.moved(done),
        }
    }
    walk.walked
}

impl Walk<'_> {
    /// Forgets the positions in keys that the assignment omits, and all of them after a seek.
    fn moved(&mut self, done: &Done) {
        let Some(assignment) = self.table.assignment(done) else { return };
        let positions = &mut self.walked.positions[done.process as usize];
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

    fn reads(&mut self, number: u32, done: &Done) {
        let rebalanced = self.table.assignment(done).map_or(&[][..], |given| &given.rebalanced);
        for key in rebalanced {
            self.walked.positions[done.process as usize].remove(key);
        }
        self.touched.clear();
        let sends = self.table.sends(number);
        for run in self.table.runs(number) {
            self.read(number, done, run.key, run.row, rebalanced);
            let writes_there = sends.iter().any(|sent| sent.key == run.key);
            let (mut row, mut left) = (run.row, run.length() - 1);
            while left > 0 {
                let order = &self.orders[run.key as usize];
                // Steps of one position each, to records that may be read.
                if let Some((steps, last)) = order.ahead(row, left).filter(|_| !writes_there) {
                    (row, left) = (last, left - steps);
                    self.here[run.key as usize].2 = row;
                    continue;
                }
                (row, left) = (self.logs.get(run.key).row(row).next, left - 1);
                self.read(number, done, run.key, row, rebalanced);
            }
        }
        if done.stage != Stage::Ok {
            return;
        }
        for key in &self.touched {
            let last = self.here[*key as usize].2;
            self.walked.positions[done.process as usize].insert(*key, (last, number));
        }
    }

    #[inline]
    fn read(&mut self, number: u32, done: &Done, key: u32, row: u32, rebalanced: &[u32]) {
        self.bad_reads(number, done, key, row);
        let here = &mut self.here[key as usize];
        if here.0 == number {
            let from = std::mem::replace(&mut here.2, row);
            if rebalanced.is_empty() || !rebalanced.contains(&key) {
                let kinds = (Some(Kind::IntPollSkip), Kind::IntNonmonotonicPoll);
                self.step(kinds, Step { key, from, to: row }, number, number);
            }
            return;
        }
        *here = (number, row, row);
        self.touched.push(key);
        let position = self.walked.positions[done.process as usize].get(&key);
        if let Some((from, before)) = position.copied() {
            let kinds = (Some(Kind::PollSkip), Kind::NonmonotonicPoll);
            self.step(kinds, Step { key, from, to: row }, before, number);
        }
    }

    #[inline]
    fn bad_reads(&mut self, number: u32, done: &Done, key: u32, row: u32) {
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

    fn sends(&mut self, number: u32, done: &Done) {
        let sends = self.table.sends(number);
        if sends.is_empty() {
            return;
        }
        self.touched.clear();
        // Distinguishes the sends from the reads of the same operation.
        let mark = number | 1 << 31;
        for sent in sends {
            let here = &mut self.here[sent.key as usize];
            if here.0 == mark {
                let from = std::mem::replace(&mut here.2, sent.row);
                let kinds = (Some(Kind::IntSendSkip), Kind::IntNonmonotonicSend);
                let step = Step { key: sent.key, from, to: sent.row };
                self.step(kinds, step, number, number);
            } else {
                *here = (mark, sent.row, sent.row);
                self.touched.push(sent.key);
            }
        }
        if done.stage == Stage::Fail {
            return;
        }
        for at in 0..self.touched.len() {
            let key = self.touched[at];
            let (_, first, last) = self.here[key as usize];
            let before = self.sends[done.process as usize].insert(key, (last, number));
            if let Some((from, before)) = before {
                let step = Step { key, from, to: first };
                self.step((None, Kind::NonmonotonicSend), step, before, number);
            }
        }
    }

    /// Compares a step with the order of the log.
    #[inline]
    fn step(&mut self, kinds: (Option<Kind>, Kind), step: Step, before: u32, operation: u32) {
        let delta = self.orders[step.key as usize].step(step.from, step.to).unwrap_or(1);
        let kind = match delta {
            1 => return,
            2.. => kinds.0,
            _ => Some(kinds.1),
        };
        let Some(kind) = kind else { return };
        let steps = self.walked.steps.entry(kind).or_default();
        steps.count += 1;
        if let Some(tally) = steps.kept.get_mut(&step) {
            tally.count += 1;
        } else if steps.kept.len() < self.kept_max {
            steps.kept.insert(step, Tally { before, operation, count: 1 });
        }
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

//! The kind `stuck`: readers whose polls return nothing although there are records after their
//! position.
//!
//! Only readers with a certain position are checked: after the last record that they received, or
//! at the beginning after a seek. Only an assignment shows a reader's keys, so group members are
//! not checked.
//!
//! A *row* is one value at one offset of a key, and the *main* row of a value has its writer
//! ([`super::logs`]). Positions are ranks of offsets ([`super::order`]).

use super::ids::{KeyId, OperationId, ProcessId, RowId};
use super::logs::{Log, Logs, SendState};
use super::order::{Extent, Order};
use super::table::{Done, DoneKind, NO_BEGIN, Table};
use super::walk::WalkResult;
use model::operation::Stage;
use rustc_hash::FxHashMap;
use std::collections::VecDeque;

/// A reader that is stuck in one key.
pub(super) struct Stuck {
    pub(super) process: ProcessId,
    pub(super) key: KeyId,
    /// The last row that it received, if any.
    pub(super) after: Option<RowId>,
    /// The first and the last acknowledged record that it did not receive, and their number.
    pub(super) first: RowId,
    pub(super) last: RowId,
    pub(super) count: u64,
    /// The number of empty polls, and the last one.
    pub(super) polls: u64,
    pub(super) poll: OperationId,
}

/// The assignment of a process, and its current series of empty polls.
#[derive(Clone, Default)]
struct Reader {
    /// By key: whether the reader started at the beginning of the log.
    keys: FxHashMap<KeyId, bool>,
    /// The number of consecutive empty polls.
    polls: u64,
    /// The epochs in which the last `polls_min` of them began.
    begins: VecDeque<u32>,
    /// The last empty poll.
    poll: Option<OperationId>,
}

impl Reader {
    fn reset_empty_polls(&mut self) {
        self.polls = 0;
        self.begins.clear();
    }

    fn apply(&mut self, table: &Table, number: OperationId, done: &Done, polls_min: usize) {
        if done.kind != DoneKind::Records {
            self.reset_empty_polls();
            self.apply_assignment(table, done);
            return;
        }
        if !done.polls && done.stage == Stage::Ok {
            return;
        }
        let rebalanced = table.assignment(done);
        let has_records = !table.runs(number).is_empty();
        let is_empty_poll =
            done.polls && done.stage == Stage::Ok && !has_records && rebalanced.is_none();
        if !is_empty_poll || done.begin == NO_BEGIN {
            self.reset_empty_polls();
            if rebalanced.is_some() || done.stage == Stage::Info {
                self.keys.clear();
            }
            return;
        }
        self.polls += 1;
        self.poll = Some(number);
        self.begins.push_back(done.begin);
        if self.begins.len() > polls_min.max(1) {
            self.begins.pop_front();
        }
    }

    fn apply_assignment(&mut self, table: &Table, done: &Done) {
        let assignment = table.assignment(done);
        let (Some(assignment), DoneKind::Assign, Stage::Ok) = (assignment, done.kind, done.stage)
        else {
            // A group member, or an assignment with an unknown outcome: its keys are unknown.
            if done.stage != Stage::Fail {
                self.keys.clear();
            }
            return;
        };
        let before = std::mem::take(&mut self.keys);
        for key in &assignment.keys {
            let kept = before.get(key).copied().unwrap_or(false);
            self.keys.insert(*key, assignment.seek_to_beginning || kept);
        }
    }
}

/// Finds the readers whose last `polls_min` or more polls were empty although there were records.
pub(super) fn find_stuck(
    logs: &Logs,
    table: &Table,
    orders: &[Order],
    walked: &WalkResult,
    polls_min: usize,
) -> Vec<Stuck> {
    let mut readers = vec![Reader::default(); walked.positions.len()];
    for number in table.ids() {
        let done = table.done(number);
        readers[done.process.index()].apply(table, number, done, polls_min);
    }
    let ends: Vec<Option<u32>> =
        logs.list.iter().zip(orders).map(|(log, order)| last_acknowledged(log, order)).collect();
    let mut stuck = Vec::new();
    for (process, reader) in readers.iter().enumerate() {
        if reader.begins.len() < polls_min.max(1) {
            continue;
        }
        let mut keys: Vec<KeyId> = reader.keys.keys().copied().collect();
        keys.sort_unstable();
        for key in keys {
            let Some(end) = ends[key.index()] else { continue };
            let order = &orders[key.index()];
            let after = walked.positions[process].get(&key).map(|(row, _)| *row);
            if after.and_then(|row| order.position(row)).is_some_and(|position| position >= end) {
                continue;
            }
            stuck.extend(behind(logs, table, order, key, after, ProcessId(process as u32), reader));
        }
    }
    stuck
}

/// The highest position of an acknowledged record.
fn last_acknowledged(log: &Log, order: &Order) -> Option<u32> {
    let acknowledged = log.mains().filter(|main| log.send_state(*main) == SendState::Ok);
    acknowledged.filter_map(|main| order.extent(log, main).map(|extent| extent.first)).max()
}

/// The records after the reader's position that were acknowledged before its empty polls began.
fn behind(
    logs: &Logs,
    table: &Table,
    order: &Order,
    key: KeyId,
    after: Option<RowId>,
    process: ProcessId,
    reader: &Reader,
) -> Option<Stuck> {
    let log = logs.get(key);
    let position = match after {
        Some(row) => i64::from(order.position(row)?),
        // It started at the beginning of the log, before position 0.
        None if reader.keys[&key] => -1,
        None => return None,
    };
    let begin = *reader.begins.front()?;
    let mut count = 0;
    // The first and the last of those records, each with its position.
    let mut lowest = (u32::MAX, RowId::NONE);
    let mut highest = (0, RowId(0));
    for main in log.mains().filter(|main| log.send_state(*main) == SendState::Ok) {
        let Some(Extent { first, .. }) = order.extent(log, main) else { continue };
        let writer = log.writer(main).map(|writer| table.done(writer));
        if i64::from(first) <= position || writer.is_none_or(|writer| writer.end >= begin) {
            continue;
        }
        count += 1;
        lowest = lowest.min((first, main));
        highest = highest.max((first, main));
    }
    if count == 0 {
        return None;
    }
    let ((_, first), (_, last)) = (lowest, highest);
    Some(Stuck { process, key, after, first, last, count, polls: reader.polls, poll: reader.poll? })
}

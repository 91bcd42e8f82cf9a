//! All completed operations in the order of completion, reduced to what the checks need.
//!
//! A *row* is one value at one offset of a key, and the *main* row of a value has its writer
//! ([`super::logs`]).

use super::ids::{KeyId, OperationId, ProcessId, RowId};
use super::logs::{Log, Logs};
use model::operation::{Function, Stage};
use std::ops::Range;

/// The `begin` of an operation without an invocation: its real-time order is unknown.
pub(super) const NO_BEGIN: u32 = u32::MAX;
const NO_ASSIGNMENT: u32 = u32::MAX;

/// A completed operation.
#[derive(Clone, Copy)]
pub(super) struct Done {
    /// Its `:index`, or its line in the history.
    pub(super) index: u64,
    pub(super) at_ms: u32,
    pub(super) process: ProcessId,
    /// Real-time epochs: an operation precedes another one if it ended in an earlier epoch than the
    /// other one began in.
    pub(super) begin: u32,
    pub(super) end: u32,
    /// The ends of its sends and reads in the tables. They start at the ends of the previous
    /// operation.
    sends_end: u32,
    reads_end: u32,
    /// An index into `assignments`, or `NO_ASSIGNMENT`.
    pub(super) assignment: u32,
    pub(super) stage: Stage,
    pub(super) kind: DoneKind,
    /// It contains a poll.
    pub(super) polls: bool,
    /// One of its records was read, so it took effect, whatever its outcome.
    pub(super) committed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DoneKind {
    /// A send, a poll or a transaction.
    Records,
    Assign,
    Subscribe,
    /// A crash or another end of the client.
    Crash,
}

impl DoneKind {
    pub(super) fn for_function(function: Function) -> Option<DoneKind> {
        match function {
            Function::Send | Function::Poll | Function::Txn => Some(DoneKind::Records),
            Function::Assign => Some(DoneKind::Assign),
            Function::Subscribe => Some(DoneKind::Subscribe),
            Function::Crash => Some(DoneKind::Crash),
            Function::DebugTopicPartitions | Function::Other(_) => None,
        }
    }
}

/// A change of a reader's position: its new keys, and keys that a rebalance affected.
#[derive(Clone, Default)]
pub(super) struct Assignment {
    pub(super) keys: Vec<KeyId>,
    pub(super) seek_to_beginning: bool,
    pub(super) rebalanced: Vec<KeyId>,
}

/// Records that a poll returned in sequence: `length` rows starting at `row`, each the `next` of
/// the previous one.
#[derive(Clone, Copy)]
pub(super) struct Run {
    pub(super) key: KeyId,
    pub(super) row: RowId,
    length: u32,
}

#[derive(Clone, Copy)]
pub(super) struct Sent {
    pub(super) key: KeyId,
    pub(super) row: RowId,
}

#[derive(Default)]
pub(super) struct Table {
    pub(super) list: Vec<Done>,
    sends: Vec<Sent>,
    runs: Vec<Run>,
    assignments: Vec<Assignment>,
    /// The last row of the current run; `RowId::NONE` at the start of a batch.
    last: RowId,
}

impl Table {
    pub(super) fn add_send(&mut self, key: KeyId, row: RowId) {
        self.sends.push(Sent { key, row });
    }

    /// Starts a new batch: the records that one poll returned for one key.
    pub(super) fn begin_batch(&mut self) {
        self.last = RowId::NONE;
    }

    /// The row that earlier polls returned after the current batch's last row.
    #[inline]
    pub(super) fn expected_row(&self, log: &Log) -> Option<RowId> {
        let last = log.rows.get(self.last.index())?;
        (last.next != RowId::NONE).then_some(last.next)
    }

    /// Adds a polled row to the current batch. It extends the current run if it is the `next` of
    /// the last row, and starts a new run otherwise.
    #[inline]
    pub(super) fn add_read(&mut self, log: &mut Log, key: KeyId, row: RowId) {
        if self.last != RowId::NONE {
            let next = &mut log.rows[self.last.index()].next;
            if *next == RowId::NONE {
                *next = row;
            }
            let run = self.runs.last_mut().expect("an open batch has a run");
            if *next == row && run.length < u32::MAX {
                run.length += 1;
                self.last = row;
                return;
            }
        }
        self.runs.push(Run { key, row, length: 1 });
        self.last = row;
    }

    /// All operations, in the order of completion.
    pub(super) fn ids(&self) -> impl Iterator<Item = OperationId> + use<> {
        (0..self.list.len() as u32).map(OperationId)
    }

    /// The id that the next call of [`Table::push`] returns.
    pub(super) fn next_id(&self) -> OperationId {
        OperationId(self.list.len() as u32)
    }

    /// Adds the operation to which the latest sends and reads belong.
    pub(super) fn push(&mut self, mut done: Done) -> OperationId {
        let number = self.next_id();
        assert!(number.0 < u32::MAX / 4, "the number of operations exceeds the supported range");
        done.sends_end = self.sends.len() as u32;
        done.reads_end = self.runs.len() as u32;
        self.list.push(done);
        number
    }

    pub(super) fn add_assignment(&mut self, assignment: Assignment) -> u32 {
        self.assignments.push(assignment);
        self.assignments.len() as u32 - 1
    }

    pub(super) fn done(&self, number: OperationId) -> &Done {
        &self.list[number.index()]
    }

    pub(super) fn assignment(&self, done: &Done) -> Option<&Assignment> {
        self.assignments.get(done.assignment as usize)
    }

    pub(super) fn sends(&self, number: OperationId) -> &[Sent] {
        &self.sends[self.range(number, |done| done.sends_end)]
    }

    pub(super) fn runs(&self, number: OperationId) -> &[Run] {
        &self.runs[self.range(number, |done| done.reads_end)]
    }

    fn range(&self, number: OperationId, end: impl Fn(&Done) -> u32) -> Range<usize> {
        let start = number.index().checked_sub(1).map_or(0, |before| end(&self.list[before]));
        start as usize..end(self.done(number)) as usize
    }

    /// All rows that an operation read, in order.
    pub(super) fn reads<'a>(
        &'a self,
        logs: &'a Logs,
        number: OperationId,
    ) -> impl Iterator<Item = (KeyId, RowId)> + 'a {
        self.runs(number).iter().flat_map(|run| run.rows(logs).map(|row| (run.key, row)))
    }
}

impl Run {
    pub(super) fn rows(self, logs: &Logs) -> impl Iterator<Item = RowId> + '_ {
        let rows = &logs.get(self.key).rows;
        let mut row = self.row;
        (0..self.length).map(move |step| {
            if step > 0 {
                row = rows[row.index()].next;
            }
            row
        })
    }

    pub(super) fn length(self) -> u32 {
        self.length
    }
}

impl Done {
    pub(super) fn new(
        index: u64,
        at_ms: u32,
        process: ProcessId,
        stage: Stage,
        kind: DoneKind,
    ) -> Done {
        Done {
            index,
            at_ms,
            process,
            begin: NO_BEGIN,
            end: 0,
            sends_end: 0,
            reads_end: 0,
            assignment: NO_ASSIGNMENT,
            stage,
            kind,
            polls: false,
            committed: false,
        }
    }
}

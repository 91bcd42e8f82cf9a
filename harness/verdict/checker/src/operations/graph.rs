//! The dependency graph, with edges from each operation to those that must precede it.
//!
//! No edges are stored. Write-write and write-read dependencies are derived from the logs, and
//! process order is one link per operation. Real time is a chain of *barriers*, one for each epoch:
//! an operation points to the barrier of the epoch in which it began, and a barrier to the previous
//! one and to the operations that had ended by then. That gives the reachability of all pairs with
//! two edges per operation. An *epoch* is a tick of the logical clock `OperationChecker::epoch`.

use super::ids::{OperationId, RowId};
use super::logs::Logs;
use super::order::Order;
use super::table::{DoneKind, NO_BEGIN, Table};
use model::finding::Edge;
use model::operation::Stage;

/// The kinds of edges that a search follows, one bit each.
#[derive(Clone, Copy)]
pub(super) struct EdgeKinds(u8);

pub(super) const WRITE_WRITE: EdgeKinds = EdgeKinds(1);
pub(super) const WRITE_READ: EdgeKinds = EdgeKinds(2);
pub(super) const PROCESS: EdgeKinds = EdgeKinds(4);
pub(super) const REALTIME: EdgeKinds = EdgeKinds(8);
/// See [`EdgeKinds::reduced`].
const REDUCED: EdgeKinds = EdgeKinds(16);

impl EdgeKinds {
    pub(super) const fn with(self, other: EdgeKinds) -> EdgeKinds {
        EdgeKinds(self.0 | other.0)
    }

    pub(super) fn without(self, other: EdgeKinds) -> EdgeKinds {
        EdgeKinds(self.0 & !other.0)
    }

    #[inline]
    pub(super) fn has(self, kind: EdgeKinds) -> bool {
        self.0 & kind.0 != 0
    }

    /// Omits the reads that write-write edges imply: the same reachability with fewer edges.
    pub(super) fn reduced(self) -> EdgeKinds {
        if self.has(WRITE_WRITE) { self.with(REDUCED) } else { self }
    }
}

/// The graph's nodes are numbered: first the operations by their ids, then the barriers by their
/// epochs.
pub(super) struct Graph<'a> {
    logs: &'a Logs,
    table: &'a Table,
    orders: &'a [Order],
    /// The previous ok operation of the same process.
    process_before: Vec<OperationId>,
    /// By epoch: the index in the table of the first operation that ended in it.
    ended: Vec<u32>,
    /// The number of operations, which is also the node of the barrier of epoch 0.
    pub(super) operations: u32,
}

/// The state of an iteration over the edges of one node. The default is its start.
#[derive(Clone, Copy, Default)]
pub(super) struct EdgeCursor {
    pending: PendingEdges,
    /// For an operation, this is the index of its next send or of its current run of reads. For a
    /// barrier, it is the next operation.
    index: u32,
    /// The number of visited rows of the current run, and the last of them.
    visited: u32,
    row: RowId,
}

/// The edges that an iteration visits next, in this order.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum PendingEdges {
    #[default]
    WriteWrite,
    WriteRead,
    Process,
    Realtime,
    None,
}

impl<'a> Graph<'a> {
    pub(super) fn new(
        logs: &'a Logs,
        table: &'a Table,
        orders: &'a [Order],
        processes: usize,
        epochs: u32,
    ) -> Graph<'a> {
        let mut last = vec![OperationId::NONE; processes];
        let mut process_before = Vec::with_capacity(table.list.len());
        // The epochs are `0..=epochs`, and one more entry marks the end of the last one.
        let mut ended = Vec::with_capacity(epochs as usize + 2);
        for (number, done) in table.list.iter().enumerate() {
            while ended.len() <= done.end as usize {
                ended.push(number as u32);
            }
            let ok = done.kind == DoneKind::Records && done.stage == Stage::Ok;
            process_before.push(if ok { last[done.process.index()] } else { OperationId::NONE });
            if ok {
                last[done.process.index()] = OperationId(number as u32);
            }
        }
        let operations = table.list.len() as u32;
        ended.resize(epochs as usize + 2, operations);
        Graph { logs, table, orders, process_before, ended, operations }
    }

    /// The number of operations and barriers.
    pub(super) fn nodes(&self) -> u32 {
        self.operations + self.ended.len() as u32
    }

    pub(super) fn is_operation(&self, node: u32) -> bool {
        node < self.operations
    }

    /// The next predecessor of `node` by these kinds of edges. No node is its own predecessor.
    #[inline]
    pub(super) fn next_predecessor(
        &self,
        node: u32,
        kinds: EdgeKinds,
        cursor: &mut EdgeCursor,
    ) -> Option<(u32, Edge)> {
        if !self.is_operation(node) {
            return self.next_before_barrier(node - self.operations, cursor);
        }
        let operation = OperationId(node);
        if cursor.pending == PendingEdges::WriteWrite {
            if kinds.has(WRITE_WRITE)
                && let Some(writer) = self.next_write_write(operation, cursor)
            {
                return Some((writer.0, Edge::WriteWrite));
            }
            *cursor = EdgeCursor { pending: PendingEdges::WriteRead, ..EdgeCursor::default() };
        }
        if cursor.pending == PendingEdges::WriteRead {
            if kinds.has(WRITE_READ)
                && let Some(writer) = self.next_write_read(operation, kinds.has(REDUCED), cursor)
            {
                return Some((writer.0, Edge::WriteRead));
            }
            cursor.pending = PendingEdges::Process;
        }
        if cursor.pending == PendingEdges::Process {
            cursor.pending = PendingEdges::Realtime;
            if kinds.has(PROCESS) {
                let before = self.process_before[operation.index()];
                if before != OperationId::NONE {
                    return Some((before.0, Edge::Process));
                }
            }
        }
        if cursor.pending == PendingEdges::Realtime {
            cursor.pending = PendingEdges::None;
            if kinds.has(REALTIME) {
                let begin = self.table.done(operation).begin;
                // No operation precedes one that began in epoch 0.
                if begin != NO_BEGIN && begin > 0 {
                    return Some((self.operations + begin, Edge::Realtime));
                }
            }
        }
        None
    }

    /// The next other operation that wrote the record before one of this operation's records.
    fn next_write_write(&self, node: OperationId, cursor: &mut EdgeCursor) -> Option<OperationId> {
        let sends = self.table.sends(node);
        while let Some(sent) = sends.get(cursor.index as usize) {
            cursor.index += 1;
            let log = self.logs.get(sent.key);
            let order = &self.orders[sent.key.index()];
            let main = log.main(sent.row);
            // If a value was sent twice, only one operation counts as its writer.
            if log.writer(main) == Some(node)
                && let Some(before) = order.write_before(log, main)
                && order.writer_at(before) != node
            {
                return Some(order.writer_at(before));
            }
        }
        None
    }

    /// The next other operation that wrote a record which this operation read.
    fn next_write_read(
        &self,
        node: OperationId,
        reduced: bool,
        cursor: &mut EdgeCursor,
    ) -> Option<OperationId> {
        let runs = self.table.runs(node);
        while let Some(run) = runs.get(cursor.index as usize) {
            let log = self.logs.get(run.key);
            while cursor.visited < run.length() {
                cursor.row = if cursor.visited == 0 { run.row } else { log.row(cursor.row).next };
                cursor.visited += 1;
                let order = &self.orders[run.key.index()];
                if reduced {
                    let left = run.length() - cursor.visited;
                    if let Some((steps, row)) = order.skip_ahead(cursor.row, left) {
                        cursor.visited += steps;
                        cursor.row = row;
                    }
                    if cursor.visited < run.length() && order.is_implied(cursor.row) {
                        continue;
                    }
                }
                if let Some(writer) = log.writer(log.main(cursor.row))
                    && writer != node
                {
                    return Some(writer);
                }
            }
            cursor.index += 1;
            cursor.visited = 0;
        }
        None
    }

    /// A barrier's predecessors: the previous barrier, and the operations that ended in the
    /// previous epoch.
    fn next_before_barrier(&self, epoch: u32, cursor: &mut EdgeCursor) -> Option<(u32, Edge)> {
        let before = epoch.checked_sub(1)?;
        let is_first_edge = cursor.pending != PendingEdges::Realtime;
        if is_first_edge {
            cursor.pending = PendingEdges::Realtime;
            cursor.index = self.ended[before as usize];
            if before > 0 {
                return Some((self.operations + before, Edge::Realtime));
            }
        }
        while cursor.index < self.ended[epoch as usize] {
            let number = cursor.index;
            cursor.index += 1;
            let done = self.table.done(OperationId(number));
            if done.kind == DoneKind::Records && done.stage == Stage::Ok {
                return Some((number, Edge::Realtime));
            }
        }
        None
    }
}

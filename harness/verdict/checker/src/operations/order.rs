//! The version order of each log: the order of its records by offset.
//!
//! A *row* is one value at one offset ([`super::logs`]). Its *position* is the rank of its offset
//! among the known offsets of the log, so gaps between offsets do not count.

use super::OperationChecker;
use super::ids::{OperationId, RowId};
use super::logs::{Log, Logs, NO_OFFSET, SendState};
use model::operation::Stage;

const NO_POSITION: u32 = u32::MAX;

/// The version order of one key.
pub(super) struct Order {
    /// Position of each row; `NO_POSITION` for rows without an offset.
    position: Vec<u32>,
    /// By position: the row that represents it.
    representatives: Vec<RowId>,
    /// By position: the operation whose write determines the order of writers. `NONE`: there is no
    /// writer, or the value also has an earlier position.
    writers: Vec<OperationId>,
    /// All rows with an offset, sorted by offset.
    sorted: Vec<RowId>,
    /// One entry for each row.
    next_steps: Vec<NextStep>,
}

/// Properties of reading a row and then its `next` row, as readers without lag do.
#[derive(Clone, Copy)]
struct NextStep {
    /// The log's order alone implies that the row's writer precedes the writer of the next row.
    implied: bool,
    /// The number of such steps from this row that advance by one position each and do not reach a
    /// failed send.
    straight: u16,
}

/// The lowest and the highest position of a value. They differ for a duplicate.
#[derive(Clone, Copy)]
pub(super) struct Extent {
    pub(super) first: u32,
    pub(super) last: u32,
}

impl Order {
    fn new(log: &Log) -> Order {
        let with_offset = |row: &RowId| log.row(*row).offset != NO_OFFSET;
        let mut sorted: Vec<RowId> = log.row_ids().filter(with_offset).collect();
        // If there are different values at an offset, a row that was read represents it; among
        // these, the lowest value.
        sorted.sort_unstable_by_key(|row| {
            let place = log.row(*row);
            (place.offset, !log.is_polled(log.main(*row)), place.value)
        });
        let mut order = Order {
            position: vec![NO_POSITION; log.rows.len()],
            representatives: Vec::new(),
            writers: Vec::new(),
            sorted,
            next_steps: Vec::new(),
        };
        for row in &order.sorted {
            let offset = log.row(*row).offset;
            if order.representatives.last().is_none_or(|last| log.row(*last).offset != offset) {
                order.representatives.push(*row);
            }
            order.position[row.index()] = order.representatives.len() as u32 - 1;
        }
        order.set_writers(log);
        order.set_next_steps(log);
        order
    }

    fn set_writers(&mut self, log: &Log) {
        self.writers = vec![OperationId::NONE; self.representatives.len()];
        for (position, row) in self.representatives.iter().enumerate() {
            let main = log.main(*row);
            let Some(Extent { first, .. }) = self.extent(log, main) else { continue };
            if first as usize == position
                && let Some(writer) = log.writer(main)
            {
                self.writers[position] = writer;
            }
        }
    }

    fn set_next_steps(&mut self, log: &Log) {
        let implies = log.row_ids().map(|row| self.implies(log, row));
        self.next_steps = implies.map(|implied| NextStep { implied, straight: 0 }).collect();
        for position in (1..self.representatives.len()).rev() {
            let (row, next) = (self.representatives[position - 1], self.representatives[position]);
            let is_next = log.row(row).next == next && self.next_steps[row.index()].implied;
            if is_next && log.send_state(log.main(next)) != SendState::Fail {
                let straight = self.next_steps[next.index()].straight;
                self.next_steps[row.index()].straight = straight.saturating_add(1);
            }
        }
    }

    /// Computes [`NextStep::implied`] for a row.
    fn implies(&self, log: &Log, row: RowId) -> bool {
        let next = log.row(row).next;
        if next == RowId::NONE {
            return false;
        }
        let (Some(own), Some(after)) = (self.position(row), self.position(next)) else {
            return false;
        };
        let is_write = |row: RowId, position: u32| {
            self.row_at(position) == row && self.writer_at(position) != OperationId::NONE
        };
        own < after && is_write(row, own) && is_write(next, after)
    }

    /// Whether reading the next row implies the dependency of reading this one. Only valid with
    /// write-write dependencies.
    #[inline]
    pub(super) fn is_implied(&self, row: RowId) -> bool {
        self.next_steps[row.index()].implied
    }

    /// Skips up to `left` rows after this one that add no dependency: they have consecutive
    /// positions, are implied, and are not of a failed send. Returns their number and the last of
    /// them; `None`: no row can be skipped.
    #[inline]
    pub(super) fn skip_ahead(&self, row: RowId, left: u32) -> Option<(u32, RowId)> {
        let steps = u32::from(self.next_steps[row.index()].straight).min(left);
        if steps == 0 {
            return None;
        }
        Some((steps, self.row_at(self.position[row.index()] + steps)))
    }

    pub(super) fn position(&self, row: RowId) -> Option<u32> {
        let position = self.position[row.index()];
        (position != NO_POSITION).then_some(position)
    }

    pub(super) fn row_at(&self, position: u32) -> RowId {
        self.representatives[position as usize]
    }

    /// The positions of a value, given its main row; `None`: its offset is unknown.
    pub(super) fn extent(&self, log: &Log, main: RowId) -> Option<Extent> {
        let mut extent: Option<Extent> = None;
        for row in log.rows_of_value(main) {
            let Some(position) = self.position(row) else { continue };
            let known = extent.get_or_insert(Extent { first: position, last: position });
            known.first = known.first.min(position);
            known.last = known.last.max(position);
        }
        extent
    }

    /// The distance in positions between two rows; `None`: the offset of one of them is unknown.
    #[inline]
    pub(super) fn distance(&self, from: RowId, to: RowId) -> Option<i64> {
        Some(i64::from(self.position(to)?) - i64::from(self.position(from)?))
    }

    /// The position of the last write before the first position of a value, given its main row;
    /// `None`: one of them has no writer.
    pub(super) fn write_before(&self, log: &Log, main: RowId) -> Option<u32> {
        let first = self.extent(log, main)?.first;
        if log.main(self.row_at(first)) != main || self.writer_at(first) == OperationId::NONE {
            return None;
        }
        let earlier = &self.writers[..first as usize];
        let before = earlier.iter().rposition(|writer| *writer != OperationId::NONE)?;
        Some(before as u32)
    }

    pub(super) fn writer_at(&self, position: u32) -> OperationId {
        self.writers[position as usize]
    }

    /// The rows of each offset that has more than one.
    pub(super) fn conflicts<'a>(&'a self, log: &'a Log) -> impl Iterator<Item = &'a [RowId]> {
        self.sorted
            .chunk_by(|row, next| log.row(*row).offset == log.row(*next).offset)
            .filter(|rows| rows.len() > 1)
    }
}

impl OperationChecker {
    /// Determines which indeterminate operations took effect, and adds the offsets that were
    /// reported to them.
    pub(super) fn resolve_indeterminate(&mut self) {
        for number in self.table.ids() {
            if self.table.done(number).stage == Stage::Info {
                let read = self.table.sends(number).iter().any(|sent| {
                    let log = self.logs.get(sent.key);
                    log.is_polled(log.main(sent.row))
                });
                self.table.list[number.index()].committed = read;
            }
        }
        for claim in std::mem::take(&mut self.claims) {
            if self.table.done(claim.operation).committed {
                self.logs.get_mut(claim.key).ensure_row(claim.value, claim.offset);
            }
        }
    }
}

pub(super) fn orders(logs: &Logs) -> Vec<Order> {
    logs.list.iter().map(Order::new).collect()
}

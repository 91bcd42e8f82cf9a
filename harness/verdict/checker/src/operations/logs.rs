//! The state of each key: the offsets of its values, their writers, and whether they were read.
//!
//! A *row* is one value at one offset of a key. A value has a main row, which stores its writer,
//! and one more row for each other offset at which it was seen. A row also stores the row that a
//! poll first returned after it. Polls that return records in the same order are then stored as a
//! start and a length, independent of their number.

use super::ids::{KeyId, OperationId, RowId};
use model::operation::Atom;
use rustc_hash::FxHashMap;

pub(super) const NO_OFFSET: i64 = i64::MIN;

/// The outcome of a send, according to its own operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SendState {
    Unsent,
    Fail,
    Info,
    Ok,
}

// The bits of `Row::flags`.
const SEND_STATE: u32 = 0b11;
/// Some poll returned it, whatever the outcome of that operation.
const POLLED: u32 = 1 << 2;
/// A poll of an ok operation returned it.
const POLLED_OK: u32 = 1 << 3;
/// A further row of a value, whose `writer` is the main row.
const FURTHER: u32 = 1 << 4;
/// The value was already counted as G1a.
pub(super) const COUNTED_G1A: u32 = 1 << 5;
/// The value was already counted as a precommitted read.
pub(super) const COUNTED_PRECOMMITTED: u32 = 1 << 6;

#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) value: i64,
    pub(super) offset: i64,
    /// The [`OperationId`] of its send; for further rows, the [`RowId`] of the main row.
    writer: u32,
    /// The row that a poll first returned after it.
    pub(super) next: RowId,
    /// The next row in the list of all rows of the same value.
    also: RowId,
    flags: u32,
}

/// One key.
pub(super) struct Log {
    pub(super) key: Atom,
    pub(super) rows: Vec<Row>,
    /// Records below this offset may have been removed, so readers may skip them.
    pub(super) kept_from: i64,
    /// By value, for small values: the main row plus one; 0: the value has no entry here.
    dense: Vec<u32>,
    /// By value, for all other values: the main row.
    sparse: FxHashMap<i64, RowId>,
    /// Further rows, by main row and offset.
    further: FxHashMap<(RowId, i64), RowId>,
}

impl Log {
    pub(super) fn new(key: Atom) -> Log {
        let (sparse, further) = (FxHashMap::default(), FxHashMap::default());
        Log { key, rows: Vec::new(), kept_from: i64::MIN, dense: Vec::new(), sparse, further }
    }

    fn find(&self, value: i64) -> Option<RowId> {
        let dense = usize::try_from(value).ok().and_then(|at| self.dense.get(at));
        match dense {
            Some(row) if *row > 0 => Some(RowId(row - 1)),
            _ if self.sparse.is_empty() => None,
            _ => self.sparse.get(&value).copied(),
        }
    }

    pub(super) fn was_sent(&self, value: Atom) -> bool {
        self.find(value.raw()).is_some_and(|main| self.send_state(main) != SendState::Unsent)
    }

    fn push(&mut self, value: i64, offset: i64) -> RowId {
        let row = RowId(self.rows.len() as u32);
        assert!(row != RowId::NONE, "the number of values per key exceeds 32 bits");
        self.rows.push(Row {
            value,
            offset,
            writer: OperationId::NONE.0,
            next: RowId::NONE,
            also: RowId::NONE,
            flags: 0,
        });
        row
    }

    /// Returns the main row of a value, and adds it if the value is new.
    pub(super) fn ensure_main(&mut self, value: Atom) -> RowId {
        let value = value.raw();
        if let Some(row) = self.find(value) {
            return row;
        }
        let row = self.push(value, NO_OFFSET);
        // The size of `dense` stays proportional to the number of rows.
        let dense_max = 2 * self.rows.len() + 64;
        match usize::try_from(value) {
            Ok(at) if at <= dense_max => {
                if at >= self.dense.len() {
                    self.dense.resize(at + 1, 0);
                }
                self.dense[at] = row.0 + 1;
            }
            _ => {
                self.sparse.insert(value, row);
            }
        }
        row
    }

    /// Whether [`Log::ensure_row`] would return this row.
    #[inline]
    pub(super) fn is_at(&self, row: RowId, value: Atom, offset: i64) -> bool {
        let row = self.row(row);
        row.value == value.raw() && row.offset == offset
    }

    /// Returns the row of a value at an offset, and adds it if it is new. For an unknown offset,
    /// that is the main row.
    pub(super) fn ensure_row(&mut self, value: Atom, offset: i64) -> RowId {
        let main = self.ensure_main(value);
        let row = &mut self.rows[main.index()];
        if offset == NO_OFFSET || row.offset == offset {
            return main;
        }
        if row.offset == NO_OFFSET {
            row.offset = offset;
            return main;
        }
        if let Some(row) = self.further.get(&(main, offset)) {
            return *row;
        }
        let further = self.push(value.raw(), offset);
        self.further.insert((main, offset), further);
        let also = std::mem::replace(&mut self.rows[main.index()].also, further);
        let row = &mut self.rows[further.index()];
        row.writer = main.0;
        row.also = also;
        row.flags = FURTHER;
        further
    }

    pub(super) fn row(&self, row: RowId) -> &Row {
        &self.rows[row.index()]
    }

    /// The value of a row, as in the history.
    pub(super) fn atom(&self, row: RowId) -> Atom {
        Atom::from_raw(self.row(row).value)
    }

    pub(super) fn is_main(&self, row: RowId) -> bool {
        self.row(row).flags & FURTHER == 0
    }

    pub(super) fn main(&self, row: RowId) -> RowId {
        if self.is_main(row) { row } else { RowId(self.row(row).writer) }
    }

    /// All rows of a value, given its main row.
    pub(super) fn rows_of_value(&self, main: RowId) -> impl Iterator<Item = RowId> + '_ {
        std::iter::successors(Some(main), |row| {
            let also = self.row(*row).also;
            (also != RowId::NONE).then_some(also)
        })
    }

    /// The outcome of the send of a main row.
    pub(super) fn send_state(&self, main: RowId) -> SendState {
        match self.row(main).flags & SEND_STATE {
            0 => SendState::Unsent,
            1 => SendState::Fail,
            2 => SendState::Info,
            _ => SendState::Ok,
        }
    }

    /// The operation that sent the value of a main row.
    pub(super) fn writer(&self, main: RowId) -> Option<OperationId> {
        (self.send_state(main) != SendState::Unsent).then_some(OperationId(self.row(main).writer))
    }

    /// Records a send. `false`: the value was sent before; the more successful outcome counts.
    pub(super) fn add_send(
        &mut self,
        main: RowId,
        writer: OperationId,
        send_state: SendState,
    ) -> bool {
        let before = self.send_state(main);
        let row = &mut self.rows[main.index()];
        if before < send_state {
            row.flags = (row.flags & !SEND_STATE) | send_state as u32;
            row.writer = writer.0;
        }
        before == SendState::Unsent
    }

    /// Marks a row's value as polled. `ok` is whether the polling operation was ok.
    pub(super) fn set_polled(&mut self, row: RowId, ok: bool) {
        let main = self.main(row);
        self.rows[main.index()].flags |= if ok { POLLED | POLLED_OK } else { POLLED };
    }

    pub(super) fn is_polled(&self, main: RowId) -> bool {
        self.row(main).flags & POLLED != 0
    }

    pub(super) fn is_polled_ok(&self, main: RowId) -> bool {
        self.row(main).flags & POLLED_OK != 0
    }

    /// Sets a flag of a main row. `false`: it was already set.
    pub(super) fn mark(&mut self, main: RowId, mark: u32) -> bool {
        let flags = &mut self.rows[main.index()].flags;
        let new = *flags & mark == 0;
        *flags |= mark;
        new
    }

    pub(super) fn row_ids(&self) -> impl Iterator<Item = RowId> + use<> {
        (0..self.rows.len() as u32).map(RowId)
    }

    /// The main rows, in the order of creation.
    pub(super) fn mains(&self) -> impl Iterator<Item = RowId> + '_ {
        self.row_ids().filter(|row| self.is_main(*row))
    }
}

/// All keys, numbered in the order in which they first appear.
#[derive(Default)]
pub(super) struct Logs {
    pub(super) list: Vec<Log>,
    index: FxHashMap<Atom, KeyId>,
}

impl Logs {
    pub(super) fn ensure_key(&mut self, key: Atom) -> KeyId {
        *self.index.entry(key).or_insert_with(|| {
            self.list.push(Log::new(key));
            KeyId(self.list.len() as u32 - 1)
        })
    }

    pub(super) fn find_mut(&mut self, key: Atom) -> Option<&mut Log> {
        let key = *self.index.get(&key)?;
        Some(self.get_mut(key))
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = KeyId> + use<> {
        (0..self.list.len() as u32).map(KeyId)
    }

    pub(super) fn get(&self, key: KeyId) -> &Log {
        &self.list[key.index()]
    }

    pub(super) fn get_mut(&mut self, key: KeyId) -> &mut Log {
        &mut self.list[key.index()]
    }
}

//! Merges all reads of one partition into a [`Log`], with one [`Row`] for each record at each
//! offset.

use crate::history::{Pass, RecordId, Seen};
use std::collections::BTreeSet;
use std::ops::Range;

/// A record's id (session, sequence) in 8 bytes, not its Kafka key. No session sends 2^32 records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Key(u32, u32);

impl From<RecordId> for Key {
    fn from(id: RecordId) -> Key {
        Key(id.session.0, id.sequence as u32)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Content {
    Intact,
    Changed,
    Misplaced,
}

/// One record at one offset, however often it was read there.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    pub offset: i64,
    pub key: Key,
    pub content: Content,
    /// When any pass first read it.
    first_ms: u32,
    /// Whether each [`Pass`] has read it, indexed by the pass.
    read_by: [bool; 3],
}

impl Row {
    /// `None` for a record without a stamp of the run.
    pub fn new((offset, seen): (i64, Seen), pass: Pass, at_ms: u32) -> Option<Row> {
        let (id, content) = match seen {
            Seen::Record(id) => (id, Content::Intact),
            Seen::Corrupted(id) => (id, Content::Changed),
            Seen::Misplaced { id, .. } => (id, Content::Misplaced),
            Seen::Foreign => return None,
        };
        let read_by = std::array::from_fn(|index| index == pass as usize);
        Some(Row { offset, key: id.into(), content, first_ms: at_ms, read_by })
    }

    pub fn was_read(&self, pass: Pass) -> bool {
        self.read_by[pass as usize]
    }

    /// When it was first read during the run.
    pub fn live_ms(&self) -> Option<u32> {
        self.was_read(Pass::Live).then_some(self.first_ms)
    }

    fn identity(&self) -> (i64, Key, Content) {
        (self.offset, self.key, self.content)
    }

    /// Merges another read of the same record at the same offset; false if it is not one.
    fn absorb(&mut self, other: &Row) -> bool {
        let is_same = self.identity() == other.identity();
        if is_same {
            self.first_ms = self.first_ms.min(other.first_ms);
            self.read_by = std::array::from_fn(|pass| self.read_by[pass] || other.read_by[pass]);
        }
        is_same
    }
}

#[derive(Default)]
pub(crate) struct Log {
    /// Sorted by offset. After a truncation an offset can have several rows.
    pub rows: Vec<Row>,
    /// Rows that were read out of order. [`Log::close`] merges them into `rows`.
    unsorted: Vec<Row>,
    /// The offsets of records without a stamp of the run.
    pub foreign: BTreeSet<i64>,
    /// From the log start offset to the high watermark; `None`: the final read is incomplete.
    pub bounds: Option<Range<i64>>,
    pub was_read_uncommitted: bool,
}

impl Log {
    pub fn add(&mut self, (offset, seen): (i64, Seen), pass: Pass, at_ms: u32) {
        let Some(row) = Row::new((offset, seen), pass, at_ms) else {
            self.foreign.insert(offset);
            return;
        };
        if self.rows.last().is_none_or(|last| last.offset < row.offset) {
            return self.rows.push(row);
        }
        let index = self.rows.partition_point(|other| other.offset < row.offset);
        if !self.rows[index].absorb(&row) {
            self.unsorted.push(row);
        }
    }

    pub fn close(&mut self) {
        self.rows.extend(std::mem::take(&mut self.unsorted));
        self.rows.sort_by_key(Row::identity);
        self.rows.dedup_by(|row, kept| kept.absorb(row));
    }

    pub fn start(&self) -> i64 {
        self.bounds.as_ref().map_or(0, |bounds| bounds.start)
    }

    /// Whether the final read passed the row's offset, and did not return it.
    pub fn lacks(&self, row: &Row) -> bool {
        self.bounds.is_some() && row.offset >= self.start() && !row.was_read(Pass::Final)
    }

    /// Whether a row was read for every offset below `end`.
    pub fn is_dense_below(&self, end: i64) -> bool {
        let below = &self.rows[..self.rows.partition_point(|row| row.offset < end)];
        let distinct_offsets = below.chunk_by(|row, next| row.offset == next.offset).count();
        distinct_offsets as i64 >= end
    }
}

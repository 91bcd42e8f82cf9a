//! The state of every record that was sent or read: 32 bytes while its page is in use, a few once
//! it is packed, and a separate table for records with more than one offset.

mod page;

use super::pages::{Page, Pages, SharedBacking};
use model::history::{RecordId, Session};
use page::RecordPage;
use rustc_hash::FxHashMap;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// The number of a record in [`Records`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Slot(pub(crate) u32);

/// The number of records in a *chunk*: consecutive records of a session, stored as one page.
const CHUNK: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SendState {
    /// There is no outcome: indeterminate.
    Open,
    Ok,
    Fail,
    Info,
    Unacknowledged,
}

mod flag {
    pub(crate) const SEND_STATE: u16 = 0x07;
    pub(crate) const SENT: u16 = 0x08;
    pub(crate) const READ: u16 = 0x10;
    /// `offset` is the acknowledged one.
    pub(crate) const ACKNOWLEDGED_AT: u16 = 0x20;
    /// The record has an entry in the table of records with more than one offset.
    pub(crate) const MULTIPLE_OFFSETS: u16 = 0x40;
    pub(crate) const CORRUPTED: u16 = 0x80;
    /// The record belongs to a transaction, and a read_committed reader received it.
    pub(crate) const READ_COMMITTED: u16 = 0x100;
    /// The record was sent to a topic that was deleted, and is in the re-created one.
    pub(crate) const CARRIED_OVER: u16 = 0x200;
}

/// One record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// The offset of the first read; before that, the acknowledged one; -1: unknown.
    pub(crate) offset: i64,
    pub(crate) log: u32,
    pub(crate) sent_ms: u32,
    /// When the send got its outcome.
    pub(crate) done_ms: u32,
    /// When it was first read.
    pub(crate) read_ms: u32,
    /// The final passes that read it, one bit each.
    pub(crate) finals: u16,
    /// The ordinal of the pass that read it first.
    pub(crate) first_pass: u16,
    flags: u16,
}

/// The state of a record that no event has named.
pub(crate) const NOTHING: Record = Record {
    offset: -1,
    log: 0,
    sent_ms: 0,
    done_ms: 0,
    read_ms: 0,
    finals: 0,
    first_pass: 0,
    flags: 0,
};

impl Record {
    pub(crate) fn is_sent(&self) -> bool {
        self.flags & flag::SENT != 0
    }

    pub(crate) fn set_sent(&mut self) {
        self.flags |= flag::SENT;
    }

    pub(crate) fn is_read(&self) -> bool {
        self.flags & flag::READ != 0
    }

    pub(crate) fn is_corrupted(&self) -> bool {
        self.flags & flag::CORRUPTED != 0
    }

    pub(crate) fn set_corrupted(&mut self) {
        self.flags |= flag::CORRUPTED;
    }

    pub(crate) fn is_read_committed(&self) -> bool {
        self.flags & flag::READ_COMMITTED != 0
    }

    pub(crate) fn set_read_committed(&mut self) {
        self.flags |= flag::READ_COMMITTED;
    }

    pub(crate) fn is_carried_over(&self) -> bool {
        self.flags & flag::CARRIED_OVER != 0
    }

    pub(crate) fn has_multiple_offsets(&self) -> bool {
        self.flags & flag::MULTIPLE_OFFSETS != 0
    }

    pub(crate) fn send_state(&self) -> SendState {
        match self.flags & flag::SEND_STATE {
            1 => SendState::Ok,
            2 => SendState::Fail,
            3 => SendState::Info,
            4 => SendState::Unacknowledged,
            _ => SendState::Open,
        }
    }

    pub(crate) fn set_send_state(&mut self, send_state: SendState) {
        let bits = match send_state {
            SendState::Open => 0,
            SendState::Ok => 1,
            SendState::Fail => 2,
            SendState::Info => 3,
            SendState::Unacknowledged => 4,
        };
        self.flags = (self.flags & !flag::SEND_STATE) | bits;
    }
}

/// An offset at which a record was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadOffset {
    pub(crate) offset: i64,
    /// The final passes that read it at this offset.
    pub(crate) finals: u16,
    /// The ordinal of the pass that first read it there, and the time.
    pub(crate) pass: u16,
    pub(crate) at_ms: u32,
}

/// The offsets of a record that was acknowledged or read at more than one.
#[derive(Clone, Debug, Default)]
pub(crate) struct MultipleOffsets {
    /// The acknowledged offset, if it is not the record's `offset`.
    pub(crate) acknowledged_at: Option<i64>,
    pub(crate) reads: Vec<ReadOffset>,
}

/// The indexes in `Records::chunks` of the chunks of a session, by their number within the session.
/// Consecutive numbers from 0 on are in `dense`, all others in `sparse`.
#[derive(Default)]
struct SessionChunks {
    dense: Vec<u32>,
    sparse: BTreeMap<u64, u32>,
}

impl SessionChunks {
    fn get(&self, number: u64) -> Option<u32> {
        let dense = usize::try_from(number).ok().and_then(|number| self.dense.get(number));
        dense.or_else(|| self.sparse.get(&number)).copied()
    }

    fn in_order(&self) -> impl Iterator<Item = u32> {
        // A sparse chunk has a higher number than all dense ones, because dense ones are only
        // appended.
        self.dense.iter().copied().chain(self.sparse.values().copied())
    }
}

/// The session and the first sequence of a page.
struct Chunk {
    session: u32,
    first_sequence: u64,
}

pub(crate) struct Records {
    chunks: Vec<Chunk>,
    /// One page for each chunk. In a `RefCell`, because reading a record may have to load its page.
    pages: RefCell<Pages<RecordPage>>,
    /// Each session with its chunks, in the order of first appearance.
    sessions: Vec<(u32, SessionChunks)>,
    session_index: FxHashMap<u32, u32>,
    multiple_offsets: FxHashMap<Slot, MultipleOffsets>,
    duplicate_count: u64,
}

impl Records {
    pub(crate) fn new(backing: SharedBacking, open_bytes_max: u64) -> Records {
        Records {
            chunks: Vec::new(),
            pages: RefCell::new(Pages::new(backing, open_bytes_max)),
            sessions: Vec::new(),
            duplicate_count: 0,
            session_index: FxHashMap::default(),
            multiple_offsets: FxHashMap::default(),
        }
    }

    /// Why the records are unusable; `None`: they are not.
    pub(crate) fn why_failed(&self) -> Option<String> {
        self.pages.borrow().why_failed().map(str::to_owned)
    }

    /// Whether the records are unusable. It is cheap enough for each event: it copies no text, and
    /// `&mut self` avoids the borrow check of the `RefCell`.
    pub(crate) fn has_failed(&mut self) -> bool {
        self.pages.get_mut().why_failed().is_some()
    }

    /// The slot of a record, which is created if necessary.
    pub(crate) fn ensure_slot(&mut self, id: RecordId) -> Slot {
        let session = id.session.0;
        let index = match self.session_index.get(&session) {
            Some(index) => *index,
            None => {
                let index = self.sessions.len() as u32;
                self.session_index.insert(session, index);
                self.sessions.push((session, SessionChunks::default()));
                index
            }
        };
        let number = id.sequence / CHUNK as u64;
        let (_, chunks) = &self.sessions[index as usize];
        let chunk = match chunks.get(number) {
            Some(chunk) => chunk,
            None => self.add_chunk(index as usize, number),
        };
        Slot(chunk * CHUNK as u32 + (id.sequence % CHUNK as u64) as u32)
    }

    /// Whether the history has the send of a record.
    pub(crate) fn is_sent(&self, id: RecordId) -> bool {
        self.find(id).is_some_and(|record| record.is_sent())
    }

    /// Looks a record up without creating it. If no event has named it, the result is `None` or
    /// [`NOTHING`].
    #[inline]
    pub(crate) fn find(&self, id: RecordId) -> Option<Record> {
        let index = self.session_index.get(&id.session.0)?;
        let (_, chunks) = &self.sessions[*index as usize];
        let chunk = chunks.get(id.sequence / CHUNK as u64)?;
        Some(self.pages.borrow_mut().get(chunk).0[(id.sequence % CHUNK as u64) as usize])
    }

    /// Brings records into the processor's cache. Those of one log are far apart, and only in a
    /// short loop do their cache misses overlap.
    pub(crate) fn prefetch(&self, ids: impl Iterator<Item = RecordId>) {
        let found = ids.filter_map(|id| self.find(id));
        std::hint::black_box(found.fold(0, |flags, record| flags | record.flags));
    }

    fn add_chunk(&mut self, index: usize, number: u64) -> u32 {
        let pages = self.pages.get_mut();
        // No slot may reach the two highest numbers, `NOTHING` and `FOREIGN` of `log_table`.
        if pages.count() as u32 >= u32::MAX / CHUNK as u32 {
            pages.fail("the history has more records than the checker supports".into());
            return 0;
        }
        let chunk = pages.add();
        let (session, chunks) = &mut self.sessions[index];
        if number == chunks.dense.len() as u64 {
            chunks.dense.push(chunk);
        } else {
            chunks.sparse.insert(number, chunk);
        }
        let first_sequence = number * CHUNK as u64;
        self.chunks.push(Chunk { session: *session, first_sequence });
        chunk
    }

    pub(crate) fn id(&self, slot: Slot) -> RecordId {
        let chunk = &self.chunks[slot.0 as usize / CHUNK];
        let sequence = chunk.first_sequence + u64::from(slot.0) % CHUNK as u64;
        RecordId { session: Session(chunk.session), sequence }
    }

    pub(crate) fn get(&self, slot: Slot) -> Record {
        self.pages.borrow_mut().get(slot.0 / CHUNK as u32).0[slot.0 as usize % CHUNK]
    }

    pub(crate) fn get_mut(&mut self, slot: Slot) -> &mut Record {
        &mut self.pages.get_mut().get_mut(slot.0 / CHUNK as u32).0[slot.0 as usize % CHUNK]
    }

    pub(crate) fn multiple_offsets(&self, slot: Slot) -> Option<&MultipleOffsets> {
        self.multiple_offsets_of(slot, &self.get(slot))
    }

    /// Like [`Self::multiple_offsets`], for a record that is already loaded.
    pub(crate) fn multiple_offsets_of(
        &self,
        slot: Slot,
        record: &Record,
    ) -> Option<&MultipleOffsets> {
        if record.has_multiple_offsets() { self.multiple_offsets.get(&slot) } else { None }
    }

    /// The acknowledged offset, if it was reported.
    pub(crate) fn acknowledged_offset(&self, slot: Slot) -> Option<i64> {
        let record = self.get(slot);
        if record.flags & flag::ACKNOWLEDGED_AT != 0 {
            return Some(record.offset);
        }
        self.multiple_offsets(slot).and_then(|multiple_offsets| multiple_offsets.acknowledged_at)
    }

    pub(crate) fn set_acknowledged_offset(&mut self, slot: Slot, offset: i64) {
        let record = self.get_mut(slot);
        if !record.is_read() || record.offset == offset {
            record.offset = offset;
            record.flags |= flag::ACKNOWLEDGED_AT;
        } else {
            self.multiple_offsets_mut(slot).acknowledged_at = Some(offset);
        }
    }

    /// Undoes the reads of a record, which turned out to be of another log.
    pub(crate) fn forget_reads(&mut self, slot: Slot) {
        let record = self.get_mut(slot);
        record.flags &= !(flag::READ | flag::MULTIPLE_OFFSETS);
        record.finals = 0;
        record.offset = NOTHING.offset;
        self.multiple_offsets.remove(&slot);
    }

    /// Moves a record to the log of the re-created topic. Its previous offsets may be from the
    /// deleted one, and are discarded.
    pub(crate) fn carry_over(&mut self, slot: Slot, log: u32) {
        self.forget_reads(slot);
        let record = self.get_mut(slot);
        record.flags &= !flag::ACKNOWLEDGED_AT;
        record.flags |= flag::CARRIED_OVER;
        record.log = log;
    }

    /// Records a read of the record in `log`.
    pub(crate) fn add_read(&mut self, slot: Slot, log: u32, read: ReadOffset) {
        let record = self.get_mut(slot);
        if record.is_read() {
            return self.add_further_read(slot, read);
        }
        record.flags |= flag::READ;
        record.finals = read.finals;
        record.read_ms = read.at_ms;
        record.first_pass = read.pass;
        if !record.is_sent() {
            record.log = log;
        }
        let acknowledged_at = std::mem::replace(&mut record.offset, read.offset);
        if record.flags & flag::ACKNOWLEDGED_AT != 0 && acknowledged_at != read.offset {
            record.flags &= !flag::ACKNOWLEDGED_AT;
            self.multiple_offsets_mut(slot).acknowledged_at = Some(acknowledged_at);
        }
    }

    fn add_further_read(&mut self, slot: Slot, read: ReadOffset) {
        let record = self.get_mut(slot);
        // A record without a send is no duplicate. Nor is one whose original log was deleted,
        // together with the producer state that detects duplicates.
        let can_be_duplicate = record.is_sent() && !record.is_carried_over();
        if record.offset != read.offset || record.has_multiple_offsets() {
            let reads = &mut self.multiple_offsets_mut(slot).reads;
            match reads.iter_mut().find(|earlier| earlier.offset == read.offset) {
                Some(earlier) => earlier.finals |= read.finals,
                None => {
                    let is_second_offset = reads.len() == 1;
                    reads.push(read);
                    self.duplicate_count += u64::from(is_second_offset && can_be_duplicate);
                }
            }
        }
        self.get_mut(slot).finals |= read.finals;
    }

    /// The entry of a record with more than one offset. A new entry contains the first read.
    fn multiple_offsets_mut(&mut self, slot: Slot) -> &mut MultipleOffsets {
        let record = self.get_mut(slot);
        record.flags |= flag::MULTIPLE_OFFSETS;
        let place = ReadOffset {
            offset: record.offset,
            finals: record.finals,
            pass: record.first_pass,
            at_ms: record.read_ms,
        };
        let made = || MultipleOffsets { acknowledged_at: None, reads: vec![place] };
        self.multiple_offsets.entry(slot).or_insert_with(made)
    }

    /// The number of sent records that were read at more than one offset.
    pub(crate) fn duplicate_count(&self) -> u64 {
        self.duplicate_count
    }

    /// Removes these bits of final passes from all records, so that other passes can take them.
    pub(crate) fn clear_finals(&mut self, bits: u16) {
        let pages = self.pages.get_mut();
        for chunk in 0..self.chunks.len() as u32 {
            if pages.get(chunk).0.iter().any(|record| record.finals & bits != 0) {
                pages.get_mut(chunk).0.iter_mut().for_each(|record| record.finals &= !bits);
            }
        }
        #[allow(clippy::iter_over_hash_type, reason = "each entry is changed on its own")]
        for multiple_offsets in self.multiple_offsets.values_mut() {
            multiple_offsets.reads.iter_mut().for_each(|place| place.finals &= !bits);
        }
    }

    /// Visits every record, in the order of sessions (as they first appeared) and sequences.
    /// `each` also gets the index of the session.
    pub(crate) fn each_in_order(&self, mut each: impl FnMut(usize, Slot, &Record)) {
        let mut page = RecordPage::blank();
        for (session, (_, chunks)) in self.sessions.iter().enumerate() {
            for chunk in chunks.in_order() {
                // `each` may look up other records, so the cache must not stay borrowed.
                page.0.copy_from_slice(&self.pages.borrow_mut().get(chunk).0);
                for (at, record) in page.0.iter().enumerate() {
                    each(session, Slot(chunk * CHUNK as u32 + at as u32), record);
                }
            }
        }
    }
}

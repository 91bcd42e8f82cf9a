//! The positions of readers in each pass, and the offsets that a pass covers.
//!
//! A *pass* is one read of a reader through its logs. Logs are given by their index in the checker.

use model::history::{PassKind, Session};
use rustc_hash::FxHashMap;

/// A reader's position in a log.
#[derive(Clone, Copy, Default)]
pub(crate) struct Position {
    /// The next offset; `None`: unknown, so the next record cannot be checked.
    pub(crate) next: Option<i64>,
    /// It is at the beginning of the log and has received nothing yet.
    pub(crate) from_start: bool,
    /// The offsets that this pass covers.
    pub(crate) coverage: Coverage,
    /// When it last received a record of the log or moved within it.
    pub(crate) moved_ms: u32,
    /// When it last received a record of the log.
    pub(crate) polled_ms: u32,
}

/// The offsets of one log that a pass has read.
#[derive(Clone, Copy, Default)]
pub(crate) struct Coverage {
    /// The log was assigned to the pass.
    pub(crate) is_assigned: bool,
    /// The first offset; `None`: the beginning of the log.
    pub(crate) began_at: Option<i64>,
    /// The offset of the first record that it received.
    pub(crate) first_received: Option<i64>,
    /// The offset after the highest one that it received or started at.
    pub(crate) reached: i64,
    /// The highest offset that it moved forward to without reading the ones before.
    pub(crate) jumped_to: i64,
    /// The last end of the log that the reader reported.
    pub(crate) end: Option<i64>,
}

impl Coverage {
    /// Records that the reader continues at an offset, as one of its events explains.
    fn continue_at(&mut self, offset: i64) {
        if !self.is_assigned {
            self.is_assigned = true;
            self.began_at = Some(offset);
        } else if offset > self.reached {
            self.jumped_to = self.jumped_to.max(offset);
        }
        self.reached = self.reached.max(offset);
    }
}

impl Position {
    /// Moves past a received record. Returns the expected offset if that is known and is not the
    /// record's.
    pub(crate) fn advance(&mut self, offset: i64) -> Option<i64> {
        let expected = self.next.filter(|next| *next != offset);
        if self.next.is_none() {
            self.coverage.continue_at(offset);
        }
        self.coverage.first_received.get_or_insert(offset);
        self.coverage.reached = self.coverage.reached.max(offset + 1);
        self.next = Some(offset + 1);
        expected
    }
}

pub(crate) struct Pass {
    pub(crate) reader: Session,
    pub(crate) number: u32,
    pub(crate) kind: PassKind,
    /// Its index among all passes; `u16::MAX` if it does not fit.
    pub(crate) ordinal: u16,
    /// Its bit in masks of final passes; `None`: it is not final, or has no bit.
    pub(crate) bit: Option<u8>,
    /// `None`: its begin was not recorded.
    pub(crate) began_ms: Option<u32>,
    pub(crate) ended: bool,
    pub(crate) ended_ms: Option<u32>,
    /// The reader reported the pass as complete when it ended.
    pub(crate) complete: bool,
    /// The position in each log, by the index of the log.
    positions: Vec<Position>,
}

impl Pass {
    /// The mask of final passes that contains only this pass; 0 if it has no bit.
    pub(crate) fn finals(&self) -> u16 {
        self.bit.map_or(0, |bit| 1 << bit)
    }

    pub(crate) fn position_mut(&mut self, log: u32) -> &mut Position {
        let index = log as usize;
        if index >= self.positions.len() {
            self.positions.resize(index + 1, Position::default());
        }
        &mut self.positions[index]
    }

    pub(crate) fn positions(&self) -> &[Position] {
        &self.positions
    }

    /// Replaces the assignment. Each log has its first offset, or `None` for the log's beginning.
    pub(crate) fn assign(&mut self, logs: &[(u32, Option<i64>)], at_ms: u32) {
        let before: Vec<Option<i64>> =
            self.positions.iter_mut().map(|position| position.next.take()).collect();
        for (log, from) in logs {
            let position = self.position_mut(*log);
            let previous = before.get(*log as usize).copied().flatten();
            let next = Some(from.unwrap_or(0));
            // An assignment at the current position does not move the reader.
            if previous != next {
                position.moved_ms = at_ms;
            }
            match from {
                Some(from) => position.coverage.continue_at(*from),
                // It starts again, and reads the offsets that it had skipped.
                None => position.coverage = Coverage { is_assigned: true, ..Coverage::default() },
            }
            position.next = next;
            position.from_start = from.is_none();
        }
    }

    pub(crate) fn forget_position(&mut self, log: u32) {
        self.position_mut(log).next = None;
    }

    /// Applies a seek or a reset that the reader recorded. `None`: the new offset is unknown.
    pub(crate) fn move_to(&mut self, log: u32, offset: Option<i64>, at_ms: u32) {
        let position = self.position_mut(log);
        // A seek to the current position is not progress.
        if position.next != offset {
            position.moved_ms = at_ms;
        }
        if let Some(offset) = offset {
            position.coverage.continue_at(offset);
        }
        position.next = offset;
        position.from_start = false;
    }

    pub(crate) fn set_end(&mut self, log: u32, offset: i64) {
        let position = self.position_mut(log);
        if !position.coverage.is_assigned {
            position.coverage.continue_at(offset);
        }
        position.coverage.end = Some(offset);
    }
}

#[derive(Default)]
pub(crate) struct Passes {
    pub(crate) list: Vec<Pass>,
    /// By reader and number of the pass: its index in `list`.
    by_name: FxHashMap<(u32, u32), usize>,
    /// The bits that final passes have taken.
    bits_used: u16,
}

impl Passes {
    /// Returns the index of a reader's pass, and adds the pass if it is new. A pass without a
    /// recorded begin is a live one.
    pub(crate) fn ensure_pass(&mut self, reader: Session, number: u32) -> usize {
        if let Some(index) = self.by_name.get(&(reader.0, number)) {
            return *index;
        }
        let index = self.list.len();
        self.by_name.insert((reader.0, number), index);
        self.list.push(Pass {
            reader,
            number,
            kind: PassKind::Live,
            ordinal: u16::try_from(index).unwrap_or(u16::MAX),
            bit: None,
            began_ms: None,
            ended: false,
            ended_ms: None,
            complete: false,
            positions: Vec::new(),
        });
        index
    }

    /// The reader of the pass with this ordinal; `Session(u32::MAX)` if there is no such pass.
    pub(crate) fn reader_of(&self, ordinal: u16) -> Session {
        self.list.get(usize::from(ordinal)).map_or(Session(u32::MAX), |pass| pass.reader)
    }

    pub(crate) fn take_free_bit(&mut self) -> Option<u8> {
        let bit = self.bits_used.trailing_ones() as u8;
        if bit >= 16 {
            return None;
        }
        self.bits_used |= 1 << bit;
        Some(bit)
    }

    /// Releases the bits of incomplete passes, and returns them as a mask. Their records still
    /// count as read, but not by a final pass.
    pub(crate) fn release_bits(&mut self) -> u16 {
        let mut released = 0;
        for pass in self.list.iter_mut().filter(|pass| pass.ended && !pass.complete) {
            released |= pass.finals();
            pass.bit = None;
        }
        self.bits_used &= !released;
        released
    }
}

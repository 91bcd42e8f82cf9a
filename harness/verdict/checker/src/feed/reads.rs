//! Applies the events of readers: their passes, their positions and the records that they poll.
//!
//! Each final pass has one bit. A mask named `finals` tells which final passes have read a record.

use crate::storage::records::{ReadOffset, Record};
use crate::*;
use std::collections::BTreeSet;

/// The number of records that are prefetched at once. It is so small that their pages stay open.
const PREFETCHED_RECORDS: usize = 64;

impl Checker {
    pub(crate) fn begin_pass(&mut self, reader: Session, pass_number: u32, kind: PassKind) {
        let index = self.passes.ensure_pass(reader, pass_number);
        self.passes.list[index].kind = kind;
        self.passes.list[index].began_ms.get_or_insert(self.now_ms);
        if kind == PassKind::Final && self.passes.list[index].bit.is_none() {
            let bit = match self.passes.take_free_bit() {
                Some(bit) => Some(bit),
                None => self.reuse_bit(),
            };
            self.passes.list[index].bit = bit;
        }
    }

    /// Releases the bits of incomplete passes, and takes one of them. Call it when no bit is free.
    fn reuse_bit(&mut self) -> Option<u8> {
        let released = self.passes.release_bits();
        if released != 0 {
            self.records.clear_finals(released);
            for log in &mut self.logs {
                log.table.clear_finals(released);
            }
        }
        self.passes.take_free_bit()
    }

    pub(crate) fn feed_reader_event(
        &mut self,
        reader: Session,
        pass_number: u32,
        what: &ReaderEvent,
    ) {
        let pass = self.passes.ensure_pass(reader, pass_number);
        let now_ms = self.now_ms;
        match what {
            ReaderEvent::Assigned { logs } => {
                let logs: Vec<(u32, Option<i64>)> =
                    logs.iter().map(|(log, from)| (self.ensure_log(*log), *from)).collect();
                self.passes.list[pass].assign(&logs, now_ms);
            }
            ReaderEvent::Revoked { logs } => {
                for log in logs {
                    let index = self.ensure_log(*log);
                    self.passes.list[pass].forget_position(index);
                }
            }
            ReaderEvent::Seek { log, offset } => {
                let index = self.ensure_log(*log);
                self.passes.list[pass].move_to(index, Some(*offset), now_ms);
            }
            ReaderEvent::OutOfRange { log, reset_to, .. } => {
                let index = self.ensure_log(*log);
                self.passes.list[pass].move_to(index, *reset_to, now_ms);
            }
            ReaderEvent::EndOfLog { log, offset } => {
                let index = self.ensure_log(*log);
                self.passes.list[pass].set_end(index, *offset);
            }
            ReaderEvent::Error { .. } => {}
        }
    }

    pub(crate) fn feed_poll(
        &mut self,
        reader: Session,
        pass_number: u32,
        log: LogRef,
        polled: &[(i64, Seen)],
    ) {
        let log_index = self.ensure_log(log);
        let pass_index = self.passes.ensure_pass(reader, pass_number);
        if !self.groups.is_empty()
            && let Some((first, _)) = polled.first()
        {
            self.groups.add_poll(reader, log_index, *first);
        }
        let mut late_retries = BTreeSet::new();
        for (offset, what) in polled {
            if let Seen::Misplaced { id, sent_to } = what
                && self.resolve_misplaced(*id, *sent_to, log_index, *offset)
            {
                late_retries.insert(*id);
            }
        }
        let has_position = !self.share_groups.has_member(reader);
        let Checker { passes, logs, records, offsets, counts, transactions, .. } = self;
        let checks_transactions =
            !transactions.is_empty() && transactions.is_committed_reader(reader);
        let pass = &mut passes.list[pass_index];
        let finals = pass.finals();
        let state = &mut logs[log_index as usize];
        let now_ms = self.now_ms;
        for (index, (offset, what)) in polled.iter().enumerate() {
            if index.is_multiple_of(PREFETCHED_RECORDS) {
                let next = polled[index..].iter().take(PREFETCHED_RECORDS);
                records.prefetch(next.filter_map(|(_, what)| match what {
                    Seen::Record(id) => Some(*id),
                    _ => None,
                }));
            }
            let offset = *offset;
            // `i64::MAX` is invalid too: the position after it would overflow.
            if offset < 0 || offset == i64::MAX {
                self.negative_offsets += 1;
                continue;
            }
            counts.polled += 1;
            if has_position {
                advance_reader(pass, pass_index, log_index, state, offset, now_ms);
            } else {
                pass.position_mut(log_index).polled_ms = now_ms;
            }
            let sighting = |id, sent_to| Sighting { id, at_ms: now_ms, reader, sent_to };
            let read = ReadOffset { offset, finals, pass: pass.ordinal, at_ms: now_ms };
            // The slot of the record, or `FOREIGN` if it does not belong to this log.
            let occupant = match what {
                Seen::Misplaced { id, .. } if is_carried_over_to(records, *id, log_index) => {
                    let slot = records.ensure_slot(*id);
                    counts.read += u64::from(!records.get(slot).is_read());
                    records.add_read(slot, log_index, read);
                    slot.0
                }
                Seen::Misplaced { id, .. } if late_retries.contains(id) => FOREIGN,
                Seen::Record(id) => {
                    let slot = records.ensure_slot(*id);
                    let record = records.get_mut(slot);
                    let is_first_read = !record.is_read();
                    if record.is_sent() && record.log != log_index {
                        state.phantoms.entry(offset).or_insert(sighting(*id, None));
                        FOREIGN
                    } else {
                        records.add_read(slot, log_index, read);
                        counts.read += u64::from(is_first_read);
                        if checks_transactions
                            && let Some(index) = transactions.index_of(id.session, id.sequence)
                        {
                            let first = !records.get(slot).is_read_committed();
                            records.get_mut(slot).set_read_committed();
                            transactions.add_read(index, slot.0, offset, reader, now_ms, first);
                        }
                        slot.0
                    }
                }
                Seen::Corrupted(id) => {
                    let slot = records.ensure_slot(*id);
                    records.get_mut(slot).set_corrupted();
                    state.corrupted.entry(offset).or_insert(sighting(*id, None));
                    continue;
                }
                Seen::Misplaced { id, sent_to } => {
                    state.phantoms.entry(offset).or_insert(sighting(*id, Some(*sent_to)));
                    FOREIGN
                }
                Seen::Foreign => {
                    state.foreign += u64::from(state.table.get(offsets, offset).is_none());
                    FOREIGN
                }
            };
            let seen = Conflict { occupant, finals, at_ms: now_ms, pass: pass.ordinal };
            state.table.put(offsets, offset, seen, |slot| first_read_at(records, slot, offset));
        }
    }

    /// Handles a record found in the re-created topic although it was sent to the deleted one.
    /// Brokers identify the topic of a produce request by name, so requests in flight during the
    /// re-creation may reach either topic.
    ///
    /// Returns whether it is a late retry of a record that another request had already delivered,
    /// which says nothing about the new topic. If it was acknowledged before the deletion and has
    /// the same offset in the new topic, it is not excused: the deleted log is still served. A
    /// record that no other request is known to have delivered is carried over to the log `found`.
    fn resolve_misplaced(
        &mut self,
        id: RecordId,
        sent_to: LogRef,
        found: u32,
        offset: i64,
    ) -> bool {
        if !self.is_successor(sent_to, self.logs[found as usize].log) {
            return false;
        }
        let Some(deleted_ms) = self.deleted_ms(sent_to) else { return false };
        let slot = self.records.ensure_slot(id);
        let record = self.records.get(slot);
        if !record.is_sent() || record.log == found {
            return false;
        }
        let acknowledged =
            record.send_state() == SendState::Ok && u64::from(record.done_ms) < deleted_ms;
        if acknowledged || record.has_multiple_offsets() {
            let is_at_same_offset = self.records.acknowledged_offset(slot) == Some(offset);
            return !(acknowledged && is_at_same_offset);
        }
        self.carry_over(slot, &record, found);
        false
    }

    /// Moves a record, and its part of the counts, from a deleted log to the log `found`.
    fn carry_over(&mut self, slot: Slot, record: &Record, found: u32) {
        if record.send_state() == SendState::Ok {
            let old = &mut self.logs[record.log as usize];
            old.ok = old.ok.saturating_sub(1);
            let new = &mut self.logs[found as usize];
            new.ok += 1;
            new.first_ok_ms =
                Some(new.first_ok_ms.map_or(record.done_ms, |ms| ms.min(record.done_ms)));
            new.last_ok_ms = new.last_ok_ms.max(Some(record.done_ms));
        }
        if record.send_state() == SendState::Open {
            let (old, now_ms) = (record.log, self.now_ms);
            self.logs[old as usize].in_flight.end_send(now_ms);
            self.logs[found as usize].in_flight.begin_send(now_ms);
        }
        self.counts.read = self.counts.read.saturating_sub(u64::from(record.is_read()));
        self.records.carry_over(slot, found);
    }

    /// Whether `log` is the same partition of a later topic with the same name.
    fn is_successor(&self, former: LogRef, log: LogRef) -> bool {
        let name = |log: LogRef| self.topics.get(&log.topic.0).map(|topic| &topic.name);
        let is_later = former.topic < log.topic && former.partition == log.partition;
        is_later && name(former).is_some() && name(former) == name(log)
    }
}

/// Whether a record was sent to a deleted topic, and now counts as a record of this log.
fn is_carried_over_to(records: &mut Records, id: RecordId, log_index: u32) -> bool {
    let slot = records.ensure_slot(id);
    let record = records.get(slot);
    record.is_carried_over() && record.log == log_index
}

/// Describes the first read of a record at an offset where another record was seen later.
fn first_read_at(records: &Records, slot: u32, offset: i64) -> Conflict {
    let record = records.get(Slot(slot));
    let known = records.multiple_offsets(Slot(slot));
    let here = known.and_then(|known| known.reads.iter().find(|read| read.offset == offset));
    Conflict {
        occupant: slot,
        finals: here.map_or(record.finals, |read| read.finals),
        at_ms: here.map_or(record.read_ms, |read| read.at_ms),
        pass: record.first_pass,
    }
}

/// Advances a reader to the record that it received, and records skips and backward moves.
fn advance_reader(
    pass: &mut Pass,
    pass_index: usize,
    log_index: u32,
    state: &mut LogState,
    offset: i64,
    at_ms: u32,
) {
    let position = pass.position_mut(log_index);
    (position.moved_ms, position.polled_ms) = (at_ms, at_ms);
    let from_start = std::mem::take(&mut position.from_start);
    let Some(expected) = position.advance(offset) else { return };
    if offset > expected {
        let pass = pass_index as u32;
        state.gaps.push(Gap { from: expected, to: offset, at_ms, pass, from_start });
    } else {
        let (reader, pass) = (pass.reader, pass.number);
        state.backward.push(Backward { reader, pass, from: expected - 1, to: offset, at_ms });
    }
}

//! Handles the events of readers.

use crate::storage::records::ReadOffset;
use crate::*;
use std::collections::BTreeSet;

/// So few that their pages stay open.
const PREFETCHED_RECORDS: usize = 64;

impl Checker {
    pub(crate) fn pass_began(&mut self, reader: Session, number: u32, kind: PassKind) {
        let index = self.passes.index(reader, number);
        self.passes.list[index].kind = kind;
        self.passes.list[index].began_ms.get_or_insert(self.now_ms);
        if kind == PassKind::Final && self.passes.list[index].bit.is_none() {
            let bit = match self.passes.free_bit() {
                Some(bit) => Some(bit),
                None => self.reuse_bit(),
            };
            self.passes.list[index].bit = bit;
        }
    }

    /// There are more final passes than bits: reuses those of incomplete passes.
    fn reuse_bit(&mut self) -> Option<u8> {
        let released = self.passes.release_bits();
        if released != 0 {
            self.records.clear_finals(released);
            for log in &mut self.logs {
                log.table.clear_finals(released);
            }
        }
        self.passes.free_bit()
    }

    pub(crate) fn reader_event(&mut self, reader: Session, number: u32, what: &ReaderEvent) {
        let pass = self.passes.index(reader, number);
        let now_ms = self.now_ms;
        match what {
            ReaderEvent::Assigned { logs } => {
                let logs: Vec<(u32, Option<i64>)> =
                    logs.iter().map(|(log, from)| (self.log(*log), *from)).collect();
                self.passes.list[pass].assigned(&logs, now_ms);
            }
            ReaderEvent::Revoked { logs } => {
                for log in logs {
                    let index = self.log(*log);
                    self.passes.list[pass].forget_position(index);
                }
            }
            ReaderEvent::Seek { log, offset } => {
                let index = self.log(*log);
                self.passes.list[pass].moved_to(index, Some(*offset), now_ms);
            }
            ReaderEvent::OutOfRange { log, reset_to, .. } => {
                let index = self.log(*log);
                self.passes.list[pass].moved_to(index, *reset_to, now_ms);
            }
            ReaderEvent::EndOfLog { log, offset } => {
                let index = self.log(*log);
                self.passes.list[pass].reached_end(index, *offset);
            }
            ReaderEvent::Error { .. } => {}
        }
    }

    pub(crate) fn polled(
        &mut self,
        reader: Session,
        number: u32,
        log: LogRef,
        polled: &[(i64, Seen)],
    ) {
        let log_index = self.log(log);
        let pass_index = self.passes.index(reader, number);
        if !self.groups.is_empty()
            && let Some((first, _)) = polled.first()
        {
            self.groups.polled(reader, log_index, *first);
        }
        let mut late = BTreeSet::new();
        for (offset, what) in polled {
            if let Seen::Misplaced { id, sent_to } = what
                && self.is_late_retry(*id, *sent_to, log_index, *offset)
            {
                late.insert(*id);
            }
        }
        let has_position = !self.share_groups.has_member(reader);
        let Checker { passes, logs, records, offsets, counts, transactions, .. } = self;
        let committed = !transactions.is_empty() && transactions.is_committed_reader(reader);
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
            if offset < 0 || offset == i64::MAX {
                self.negative_offsets += 1;
                continue;
            }
            counts.polled += 1;
            if has_position {
                step(pass, pass_index, log_index, state, offset, now_ms);
            } else {
                pass.position(log_index).polled_ms = now_ms;
            }
            let sighting = |id, sent_to| Sighting { id, at_ms: now_ms, reader, sent_to };
            let read = ReadOffset { offset, finals, pass: pass.ordinal, at_ms: now_ms };
            let is_here = |id: &RecordId, records: &mut Records| {
                let slot = records.slot(*id);
                let record = records.get(slot);
                record.is_carried_over() && record.log == log_index
            };
            let occupant = match what {
                Seen::Misplaced { id, .. } if is_here(id, records) => {
                    let slot = records.slot(*id);
                    counts.read += u64::from(!records.get(slot).is_read());
                    records.add_read(slot, log_index, read);
                    slot.0
                }
                Seen::Misplaced { id, .. } if late.contains(id) => FOREIGN,
                Seen::Record(id) => {
                    let slot = records.slot(*id);
                    let record = records.get_mut(slot);
                    let first = !record.is_read();
                    if record.is_sent() && record.log != log_index {
                        state.phantoms.entry(offset).or_insert(sighting(*id, None));
                        FOREIGN
                    } else {
                        records.add_read(slot, log_index, read);
                        counts.read += u64::from(first);
                        if committed
                            && let Some(index) = transactions.index_of(id.session, id.sequence)
                        {
                            let first = !records.get(slot).is_read_committed();
                            records.get_mut(slot).set_read_committed();
                            transactions.seen(index, slot.0, offset, reader, now_ms, first);
                        }
                        slot.0
                    }
                }
                Seen::Corrupted(id) => {
                    let slot = records.slot(*id);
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
            let first_read = |slot: u32| {
                let record = records.get(Slot(slot));
                let places = records.multiple_offsets(Slot(slot)).map(|known| &known.reads);
                let here = places.into_iter().flatten().find(|place| place.offset == offset);
                Conflict {
                    occupant: slot,
                    finals: here.map_or(record.finals, |place| place.finals),
                    at_ms: here.map_or(record.read_ms, |place| place.at_ms),
                    pass: record.first_pass,
                }
            };
            state.table.put(offsets, offset, seen, first_read);
        }
    }
}

impl Checker {
    /// Handles a record found in the re-created topic although it was sent to the deleted one.
    /// Brokers identify the topic of a produce request by name, so requests in flight during the
    /// re-creation may reach either topic.
    ///
    /// Returns whether it is a late retry of a record that another request had already delivered,
    /// which says nothing about the new topic. If it was acknowledged before the deletion and has
    /// the same offset in the new topic, it is not excused: the deleted log is still served.
    fn is_late_retry(&mut self, id: RecordId, sent_to: LogRef, found: u32, offset: i64) -> bool {
        if !self.is_successor(sent_to, self.logs[found as usize].log) {
            return false;
        }
        let Some(deleted_ms) = self.deleted_ms(sent_to) else { return false };
        let slot = self.records.slot(id);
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
            self.logs[old as usize].in_flight.answered(now_ms);
            self.logs[found as usize].in_flight.sent(now_ms);
        }
        self.counts.read = self.counts.read.saturating_sub(u64::from(record.is_read()));
        self.records.carry_over(slot, found);
        false
    }

    /// Whether `log` is the same partition of a later topic with the same name.
    fn is_successor(&self, former: LogRef, log: LogRef) -> bool {
        let name = |log: LogRef| self.topics.get(&log.topic.0).map(|topic| &topic.name);
        let is_later = former.topic < log.topic && former.partition == log.partition;
        is_later && name(former).is_some() && name(former) == name(log)
    }
}

/// Advances a reader to the record that it received, and records skips and backward moves.
fn step(
    pass: &mut Pass,
    pass_index: usize,
    log_index: u32,
    state: &mut LogState,
    offset: i64,
    at_ms: u32,
) {
    let position = pass.position(log_index);
    (position.moved_ms, position.polled_ms) = (at_ms, at_ms);
    let from_start = std::mem::take(&mut position.from_start);
    let Some(next) = position.advance(offset) else { return };
    if offset > next {
        let pass = pass_index as u32;
        state.gaps.push(Gap { from: next, to: offset, at_ms, pass, from_start });
    } else {
        let (reader, pass) = (pass.reader, pass.number);
        state.backward.push(Backward { reader, pass, from: next - 1, to: offset, at_ms });
    }
}

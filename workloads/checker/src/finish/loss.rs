//! The kinds `lost-write`, `unseen` and `read-then-lost`.
//!
//! An acknowledged record is lost if it is missing from the complete final reads of its log, and neither retention nor compaction nor a requested removal
//! explains that. If the final reads are incomplete, it is lost only if a reader passed its offset after it had been sent, and no reader
//! received it; otherwise it is unseen.

use super::fold::Row;
use super::*;
use crate::prose::{
    are, at, between, count_of, independent_readers, number, offset, offsets, them, were,
};
use model::biography::LostRecords;
use std::collections::BinaryHeap;

#[derive(Default)]
pub(super) struct Losses {
    /// All records of `lost`.
    pub(super) records: Vec<LostRecords>,
    pub(super) lost: Answer,
    pub(super) unseen: Answer,
    pub(super) read_then_lost: Answer,
}

/// Whether a removal explains that a record is missing.
pub(super) enum Removal {
    Unexplained,
    Explained,
    /// The history does not show it, for this reason.
    Perhaps(&'static str),
}

/// Records that the final reads lack, or that were not read at all.
#[derive(Default)]
pub(super) struct Rows {
    lost: Vec<Row>,
    unseen: Vec<Row>,
    read_then_lost: Vec<Row>,
    /// Acknowledged and not read, in a log with incomplete final reads.
    not_looked_for: Vec<Row>,
    /// Acknowledged and removed by retention or compaction, on request, or with their topic.
    pub(super) removed: u64,
    /// Those among them that were acknowledged after the deletion of their topic had been requested, and whose topic was re-created: they
    /// may have been written to either topic.
    pub(super) of_either: u64,
    perhaps: u64,
    perhaps_because: &'static str,
}

/// Whether the records are acknowledged at the same time, and `next` is at the offset after `last`, or both have none.
fn follows(last: &LostRecords, next: &LostRecords) -> bool {
    let end = last.first_offset.map(|first| first + last.count.cast_signed());
    (last.log, last.acknowledged_ms, last.acks, end)
        == (next.log, next.acknowledged_ms, next.acks, next.first_offset)
}

/// Separates records with different outcomes and acks into different findings.
fn group_of(send_state: SendState, acks: Option<Acks>) -> u8 {
    let acks = match acks {
        None => 0,
        Some(Acks::None) => 1,
        Some(Acks::Leader) => 2,
        Some(Acks::All) => 3,
    };
    let send_state = match send_state {
        SendState::Ok => 0,
        SendState::Info | SendState::Open => 4,
        SendState::Unacknowledged => 8,
        SendState::Fail => 12,
    };
    send_state + acks
}

impl FinalAnalysis<'_> {
    pub(super) fn losses(&self, mut rows: Rows) -> Losses {
        self.passed_over(&mut rows);
        let records = self.lost_records(&mut rows.lost);
        let mut lost = self.answer(Kind::LostWrite, rows.lost, |run| self.lost_because(run));
        if rows.perhaps > 0 {
            lost.unknown = Some(format!(
                "{} {} missing, and the history does not show whether {} lost: {}",
                count_of(rows.perhaps, "acknowledged record"),
                are(rows.perhaps),
                if rows.perhaps == 1 { "it is" } else { "they are" },
                rows.perhaps_because
            ));
        }
        let unseen = self.answer(Kind::Unseen, rows.unseen, |run| self.unseen_because(run));
        let read_then_lost =
            self.answer(Kind::ReadThenLost, rows.read_then_lost, |run| self.read_because(run));
        Losses { records, lost, unseen, read_then_lost }
    }

    /// Sorts the rows, and combines those with consecutive offsets and the same time. All records of a batch have the same acknowledgement.
    fn lost_records(&self, rows: &mut [Row]) -> Vec<LostRecords> {
        rows.sort_unstable();
        let mut lost: Vec<LostRecords> = Vec::new();
        for row in rows {
            let next = LostRecords {
                log: self.checker.logs[row.log as usize].log,
                first_offset: row.offset,
                count: 1,
                acknowledged_ms: u64::from(self.acknowledged_ms(row)),
                acks: self.checker.acks_of(self.checker.records.id(row.slot)),
            };
            match lost.last_mut().filter(|last| follows(last, &next)) {
                Some(last) => last.count += 1,
                None => lost.push(next),
            }
        }
        lost
    }

    /// Classifies a record that was sent. `seen`: whether the final reads contain it; `None`: they do not cover its log.
    pub(super) fn classify_sent(
        &self,
        slot: Slot,
        record: &records::Record,
        seen: Option<bool>,
        rows: &mut Rows,
    ) {
        if seen == Some(true) {
            return;
        }
        let checker = self.checker;
        let log = checker.logs[record.log as usize].log;
        // Corrupted records are reported as `corrupted`.
        if record.is_corrupted() || self.is_uncommitted(slot) {
            return;
        }
        // Deleted together with its topic.
        if let Some(deleted_ms) = checker.deleted_ms(log) {
            let acknowledged = record.send_state() == SendState::Ok;
            rows.removed += u64::from(acknowledged);
            let meanwhile = acknowledged && u64::from(record.done_ms) >= deleted_ms;
            rows.of_either += u64::from(meanwhile && checker.was_recreated(log));
            return;
        }
        let offset = checker.records.acknowledged_offset(slot);
        let offset = offset.or_else(|| record.is_read().then_some(record.offset));
        let group = group_of(record.send_state(), checker.acks_of(checker.records.id(slot)));
        let row = Row { log: record.log, group, offset, slot };
        let acknowledged =
            record.send_state() == SendState::Ok || self.must_have_committed(slot, record);
        match seen {
            Some(true) => {}
            None if acknowledged && !record.is_read() => rows.not_looked_for.push(row),
            None => {}
            Some(false) if !acknowledged && !record.is_read() => {}
            Some(false) => match self.removal(slot, record, offset) {
                Removal::Explained => rows.removed += u64::from(acknowledged),
                Removal::Perhaps(because) => {
                    rows.perhaps += u64::from(acknowledged);
                    rows.perhaps_because = because;
                }
                Removal::Unexplained => {
                    if acknowledged {
                        rows.lost.push(row);
                    }
                    if record.is_read() {
                        rows.read_then_lost.push(row);
                    }
                }
            },
        }
    }

    pub(super) fn removal(
        &self,
        slot: Slot,
        record: &records::Record,
        offset: Option<i64>,
    ) -> Removal {
        let state = &self.checker.logs[record.log as usize];
        let Some(bounds) = state.settled else { return Removal::Unexplained };
        let settings = || self.checker.settings_since(state.log, record.sent_ms);
        let below_start = offset.unwrap_or(0) < self.start_while_read(record.log, bounds);
        if offset.is_some_and(|offset| offset < state.deleted_before) && below_start {
            return Removal::Explained;
        }
        if below_start {
            let deletes = || settings().filter(|known| known.cleanup_policy.contains("delete"));
            let age_ms = self.checker.real_time_ms(record.sent_ms, bounds.at_ms);
            let elapsed = |retention_ms: i64| retention_ms >= 0 && age_ms >= retention_ms;
            if deletes().any(|known| elapsed(known.retention_ms)) {
                return Removal::Explained;
            }
            if deletes().any(|known| known.retention_bytes >= 0) {
                return Removal::Perhaps(
                    "retention.bytes may have removed records below the log start offset",
                );
            }
            if offset.is_none() && state.deleted_before > 0 {
                return Removal::Perhaps(
                    "DeleteRecords may have removed records whose offsets are unknown",
                );
            }
        }
        if settings().any(|known| known.cleanup_policy.contains("compact")) {
            return self.compaction(slot, record.log, offset);
        }
        Removal::Unexplained
    }

    /// Compaction removes a record only for a later one with its key. The last of those is in the final reads.
    fn compaction(&self, slot: Slot, log: u32, offset: Option<i64>) -> Removal {
        let RecordId { session, sequence } = self.checker.records.id(slot);
        let producer = self.checker.producers.get(&session.0);
        let Some(sends) = producer.and_then(|producer| producer.settings.sends_per_key) else {
            return Removal::Perhaps(
                "compaction may have removed records, and the history does not show their keys",
            );
        };
        let first = sequence - sequence % u64::from(sends.get());
        let same_key = first..first.saturating_add(sends.get().into());
        let mut others = same_key
            .rev()
            .filter_map(|sequence| self.checker.records.find(RecordId { session, sequence }));
        let is_superseded = others.any(|other| {
            let may_be_later = other.has_multiple_offsets() || Some(other.offset) > offset;
            other.log == log && may_be_later && self.finally_seen(&other) == Some(true)
        });
        if is_superseded { Removal::Explained } else { Removal::Unexplained }
    }

    /// The log start offset during the final reads. A leader may have raised it after it was measured, and have been replaced by one that never
    /// learned of that. Then only the first record that a final reader received shows it.
    fn start_while_read(&self, index: u32, bounds: Bounds) -> i64 {
        if !bounds.has_new_epoch {
            return bounds.start;
        }
        let finals = self.checker.passes.list.iter().filter(|pass| pass.kind == PassKind::Final);
        let positions = finals.filter_map(|pass| pass.positions().get(index as usize));
        let first = positions.filter_map(|position| position.coverage.first_received).min();
        bounds.start.max(first.unwrap_or(bounds.end))
    }

    /// Divides the unread records of logs with incomplete final reads into lost and unseen ones.
    fn passed_over(&self, rows: &mut Rows) {
        let mut candidates = std::mem::take(&mut rows.not_looked_for);
        candidates.sort_unstable_by_key(|row| (row.log, row.offset, row.slot));
        for of_log in candidates.chunk_by(|one, next| one.log == next.log) {
            let state = &self.checker.logs[of_log[0].log as usize];
            let mut gaps: Vec<&Gap> = state.gaps.iter().filter(|gap| !gap.from_start).collect();
            gaps.sort_unstable_by_key(|gap| gap.from);
            let mut gaps = gaps.into_iter().peekable();
            // Gaps that contain the current offset, latest first.
            let mut open: BinaryHeap<(u32, i64)> = BinaryHeap::new();
            for row in of_log {
                // Without an offset, or in a compacted log, it is unknown whether a reader skipped the record.
                let compacted = self.is_compacted(row.log);
                let Some(offset) = row.offset.filter(|_| !compacted) else {
                    rows.unseen.push(*row);
                    continue;
                };
                while let Some(gap) = gaps.next_if(|gap| gap.from <= offset) {
                    open.push((gap.at_ms, gap.to));
                }
                while open.peek().is_some_and(|(_, to)| *to <= offset) {
                    open.pop();
                }
                let sent_ms = self.checker.records.get(row.slot).sent_ms;
                let gap_after = open.peek().is_some_and(|(at_ms, _)| *at_ms > sent_ms);
                // A reader received another record at this offset.
                let other =
                    self.checker.seen_at(state, offset).filter(|occupant| *occupant != FOREIGN);
                let other_after = other.is_some_and(|occupant| {
                    self.checker.records.get(Slot(occupant)).read_ms > sent_ms
                });
                let rows_of =
                    if gap_after || other_after { &mut rows.lost } else { &mut rows.unseen };
                rows_of.push(*row);
            }
        }
    }

    /// Whether compaction may have removed records of the log with this index.
    pub(super) fn is_compacted(&self, index: u32) -> bool {
        let log = self.checker.logs[index as usize].log;
        let mut settings = self.checker.settings_since(log, 0);
        settings.any(|known| known.cleanup_policy.contains("compact"))
    }

    fn lost_because(&self, run: &[Row]) -> String {
        let checker = self.checker;
        let state = &checker.logs[run[0].log as usize];
        let count = run.len() as u64;
        let mut text = format!(
            "{} of {}, acknowledged {} {}, {} lost. ",
            count_of(count, "record"),
            checker.log_name(state.log),
            self.acknowledged_where(run),
            self.acknowledged_when(run),
            are(count)
        );
        match (&self.covered[run[0].log as usize], state.settled) {
            (Ok(_), Some(bounds)) => {
                text += &format!(
                    "After healing, {} read this log from its start ({}) to its end ({}, leader epoch {}) and did not find {}.",
                    independent_readers(checker.options.final_readers),
                    offset(bounds.start),
                    offset(bounds.end),
                    bounds.leader_epoch,
                    them(count)
                );
                self.say_bounds(run, bounds, &mut text);
            }
            (Err(why), _) => {
                text += &format!(
                    "The final reads of this log are incomplete ({why}), but a reader passed {} after {} sent, and no reader received {}.",
                    if count == 1 { "its offset" } else { "their offsets" },
                    if count == 1 { "it was" } else { "they were" },
                    them(count)
                );
            }
            (Ok(_), None) => {}
        }
        self.say_overwritten(run, &mut text);
        let read = run.iter().filter(|row| checker.records.get(row.slot).is_read()).count() as u64;
        if read > 0 {
            text += &format!(" {} of them had been read before (read-then-lost).", number(read));
        }
        text
    }

    fn say_bounds(&self, run: &[Row], bounds: Bounds, text: &mut String) {
        let at_or_above = |row: &&Row| row.offset.is_some_and(|offset| offset >= bounds.end);
        let above = run.iter().filter(at_or_above).count() as u64;
        if above > 0 {
            let whose = if above == run.len() as u64 { "All".into() } else { number(above) };
            *text += &format!(
                " {whose} of them {} acknowledged at or above the end of the log.",
                were(above)
            );
        }
        let below = |row: &&Row| row.offset.is_some_and(|offset| offset < bounds.start);
        let below = run.iter().filter(below).count() as u64;
        if below > 0 {
            *text += &format!(
                " {} of them {} below the log start offset, which moved to {}. Neither retention nor DeleteRecords nor a deletion of the topic explains that.",
                number(below),
                were(below),
                offset(bounds.start)
            );
        }
    }

    fn say_overwritten(&self, run: &[Row], text: &mut String) {
        let state = &self.checker.logs[run[0].log as usize];
        let other = |row: &Row| {
            let occupant = self.checker.seen_at(state, row.offset?)?;
            (occupant != FOREIGN && occupant != row.slot.0).then_some((row.offset?, occupant))
        };
        let mut others = run.iter().filter_map(other);
        let Some((where_first, first)) = others.next() else { return };
        let count = 1 + others.count() as u64;
        let id = self.checker.records.id(Slot(first));
        *text += &format!(
            " Readers found other records at {} of these offsets: offset {} has sequence {} of session {}.",
            number(count),
            offset(where_first),
            number(id.sequence),
            id.session.0
        );
    }

    fn acknowledged_where(&self, run: &[Row]) -> String {
        let known = || run.iter().filter_map(|row| row.offset);
        let acks = match self.checker.acks_of(self.checker.records.id(run[0].slot)) {
            Some(acks) => format!(" (acks={})", acks.as_str()),
            None => String::new(),
        };
        match (known().min(), known().max()) {
            (Some(first), Some(last)) => format!("at {}{acks}", offsets(first, last)),
            _ => format!("without an offset{acks}"),
        }
    }

    /// A record of a transaction that took effect without an answer was not acknowledged, and counts from when it was sent.
    fn acknowledged_ms(&self, row: &Row) -> u32 {
        let record = self.checker.records.get(row.slot);
        record.done_ms.max(record.sent_ms)
    }

    fn acknowledged_when(&self, run: &[Row]) -> String {
        let done = || run.iter().map(|row| self.acknowledged_ms(row));
        between(done().min().unwrap_or(0), done().max().unwrap_or(0))
    }

    fn unseen_because(&self, run: &[Row]) -> String {
        let log = self.checker.logs[run[0].log as usize].log;
        let count = run.len() as u64;
        let why = self.covered[run[0].log as usize].as_ref().err().map_or("", String::as_str);
        format!(
            "{} of {}, acknowledged {} {}, {} never read. The final reads of this log are incomplete ({why}), so {} may be lost or late.",
            count_of(count, "record"),
            self.checker.log_name(log),
            self.acknowledged_where(run),
            self.acknowledged_when(run),
            were(count),
            if count == 1 { "it" } else { "they" }
        )
    }

    fn read_because(&self, run: &[Row]) -> String {
        let checker = self.checker;
        let state = &checker.logs[run[0].log as usize];
        let record = checker.records.get(run[0].slot);
        let reader = checker.passes.reader_of(record.reader);
        let count = run.len() as u64;
        let mut text = format!(
            "{} of {} (outcome {}) {} read, the first by reader session {} at offset {} {}. After healing, {} read this log from its start to its end and did not find {}.",
            count_of(count, "record"),
            checker.log_name(state.log),
            self.outcome(run[0].slot),
            were(count),
            reader.0,
            offset(record.offset),
            at(record.read_ms),
            independent_readers(checker.options.final_readers),
            them(count)
        );
        self.say_overwritten(run, &mut text);
        text
    }
}

//! The kinds `lost-write`, `unseen` and `read-then-lost`.
//!
//! An acknowledged record is lost if it is missing from the complete final reads of its log, and
//! neither retention nor compaction nor a requested removal explains that. If the final reads are
//! incomplete, it is lost only if a reader passed its offset after it had been sent, and no reader
//! received it; otherwise it is unseen.
//!
//! A *row* is one affected record, and a *run* is the rows of one finding (see `fold`).

use super::fold::Row;
use super::removal::Removal;
use super::*;
use crate::prose::{are, at, between, count_of, independent_readers, offset, offsets, them, were};
use model::loss_timeline::LostRecords;
use model::text::number;
use std::collections::BinaryHeap;

#[derive(Default)]
pub(super) struct Losses {
    /// All records of `lost`, and the missing ones that were sent with acks=0.
    pub(super) records: Vec<LostRecords>,
    pub(super) lost: Answer,
    pub(super) unseen: Answer,
    pub(super) read_then_lost: Answer,
}

/// Records that the final reads lack, or that were not read at all.
#[derive(Default)]
pub(super) struct LossRows {
    lost: Vec<Row>,
    unseen: Vec<Row>,
    read_then_lost: Vec<Row>,
    /// Sent with acks=0, and missing without an explanation.
    pub(super) unacknowledged: Vec<Row>,
    /// Acknowledged and not read, in a log with incomplete final reads.
    not_looked_for: Vec<Row>,
    /// Acknowledged and removed by retention or compaction, on request, or with their topic.
    pub(super) removed: u64,
    /// Those among them that were acknowledged after the deletion of their topic had been
    /// requested, and whose topic was re-created: they may have been written to either topic.
    pub(super) in_either_topic: u64,
    /// Those among the removed ones that no reader had received.
    pub(super) removed_unread: u64,
    /// Acknowledged and missing, and the history does not show whether they were removed.
    pub(super) undecided: u64,
    undecided_because: &'static str,
}

/// Whether the records are acknowledged at the same time, and `next` is at the offset after `last`,
/// or both have none.
fn follows(last: &LostRecords, next: &LostRecords) -> bool {
    let end = last.first_offset.map(|first| first.saturating_add_unsigned(last.count));
    last.log == next.log
        && last.acknowledged_ms == next.acknowledged_ms
        && last.acks == next.acks
        && end == next.first_offset
}

/// A distinct number for each combination of outcome and acks, so that they get separate findings.
fn class_of(send_state: SendState, acks: Option<Acks>) -> u8 {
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
    pub(super) fn losses(&self, mut rows: LossRows) -> Losses {
        self.classify_not_looked_for(&mut rows);
        let mut records = self.lost_records(&mut rows.lost);
        records.extend(self.lost_records(&mut rows.unacknowledged));
        let mut lost = self.answer(Kind::LostWrite, rows.lost, |run| self.lost_because(run));
        if rows.undecided > 0 {
            lost.unknown = Some(format!(
                "{} {} missing, and the history does not show whether {} lost: {}",
                count_of(rows.undecided, "acknowledged record"),
                are(rows.undecided),
                if rows.undecided == 1 { "it is" } else { "they are" },
                rows.undecided_because
            ));
        }
        let unseen = self.answer(Kind::Unseen, rows.unseen, |run| self.unseen_because(run));
        let read_then_lost = self.answer(Kind::ReadThenLost, rows.read_then_lost, |run| {
            self.read_then_lost_because(run)
        });
        Losses { records, lost, unseen, read_then_lost }
    }

    /// Sorts the rows, and combines those with consecutive offsets and the same time. All records
    /// of a batch have the same acknowledgement.
    fn lost_records(&self, rows: &mut [Row]) -> Vec<LostRecords> {
        rows.sort_unstable();
        let mut lost: Vec<LostRecords> = Vec::new();
        for row in rows {
            let first_id = self.checker.records.id(row.slot);
            let next = LostRecords {
                log: self.checker.logs[row.log as usize].log,
                first_id,
                first_offset: row.offset,
                count: 1,
                acknowledged_ms: u64::from(self.acknowledged_ms(row)),
                acks: self.checker.acks_of(first_id),
            };
            match lost.last_mut().filter(|last| follows(last, &next)) {
                Some(last) => last.count += 1,
                None => lost.push(next),
            }
        }
        lost
    }

    /// Classifies a record that was sent. `seen`: whether the final reads contain it; `None`: they
    /// do not cover its log.
    pub(super) fn classify_sent(
        &self,
        slot: Slot,
        record: &records::Record,
        seen: Option<bool>,
        rows: &mut LossRows,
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
        let deleted_ms = checker.deleted_ms(log);
        let is_missing = seen == Some(false) || deleted_ms.is_some();
        let offset = checker.records.acknowledged_offset(slot);
        let offset = offset.or_else(|| record.is_read().then_some(record.offset));
        let class = class_of(record.send_state(), checker.acks_of(checker.records.id(slot)));
        let row = Row { log: record.log, class, offset, slot };
        let acknowledged =
            record.send_state() == SendState::Ok || self.must_have_committed(slot, record);
        let unacknowledged = record.send_state() == SendState::Unacknowledged;
        if !is_missing {
            if acknowledged && !record.is_read() {
                rows.not_looked_for.push(row);
            }
            return;
        }
        // The record may never have been written.
        if !acknowledged && !unacknowledged && !record.is_read() {
            return;
        }
        match self.removal(slot, record, offset) {
            Removal::Explained if acknowledged => {
                rows.removed += 1;
                rows.removed_unread += u64::from(!record.is_read());
                let after_deletion =
                    deleted_ms.is_some_and(|at_ms| u64::from(record.done_ms) >= at_ms);
                rows.in_either_topic += u64::from(after_deletion && checker.was_recreated(log));
            }
            Removal::Explained => {}
            Removal::Perhaps(because) => {
                rows.undecided += u64::from(acknowledged);
                rows.undecided_because = because;
            }
            Removal::Unexplained => {
                if acknowledged {
                    rows.lost.push(row);
                } else if unacknowledged {
                    rows.unacknowledged.push(row);
                }
                if record.is_read() {
                    rows.read_then_lost.push(row);
                }
            }
        }
    }

    /// Divides the unread records of logs with incomplete final reads into lost and unseen ones.
    fn classify_not_looked_for(&self, rows: &mut LossRows) {
        let mut candidates = std::mem::take(&mut rows.not_looked_for);
        candidates.sort_unstable_by_key(|row| (row.log, row.offset, row.slot));
        for log_rows in candidates.chunk_by(|previous, next| previous.log == next.log) {
            let state = &self.checker.logs[log_rows[0].log as usize];
            let mut gaps: Vec<&Gap> = state.gaps.iter().filter(|gap| !gap.from_start).collect();
            gaps.sort_unstable_by_key(|gap| gap.from);
            let mut gaps = gaps.into_iter().peekable();
            // The time and the end of the gaps that contain the current offset, latest first.
            let mut open: BinaryHeap<(u32, i64)> = BinaryHeap::new();
            for row in log_rows {
                // Without an offset, or in a compacted log, it is unknown whether a reader skipped
                // the record.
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
                let skipped_after_send = open.peek().is_some_and(|(at_ms, _)| *at_ms > sent_ms);
                // A reader received another record at this offset.
                let other =
                    self.checker.seen_at(state, offset).filter(|occupant| *occupant != FOREIGN);
                let replaced_after_send = other.is_some_and(|occupant| {
                    self.checker.records.get(Slot(occupant)).read_ms > sent_ms
                });
                if skipped_after_send || replaced_after_send {
                    rows.lost.push(*row);
                } else {
                    rows.unseen.push(*row);
                }
            }
        }
    }

    /// Whether compaction may have removed records of the log with this index.
    pub(super) fn is_compacted(&self, index: u32) -> bool {
        let log = self.checker.logs[index as usize].log;
        let mut settings = self.checker.settings_since(log, 0);
        settings.any(TopicSettings::is_compacted)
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
                    "After healing, {} read this log from its start ({}) to its end ({}, leader \
                     epoch {}) and did not find {}.",
                    independent_readers(checker.options.final_readers),
                    offset(bounds.start),
                    offset(bounds.end),
                    bounds.leader_epoch,
                    them(count)
                );
                self.append_bounds(run, bounds, &mut text);
            }
            (Err(_), _) if checker.is_deleted(state.log) => {
                text += &format!(
                    "A reader had found {} missing before the topic was deleted.",
                    them(count)
                );
            }
            (Err(why), _) => {
                text += &format!(
                    "The final reads of this log are incomplete ({why}), but a reader passed {} \
                     after {} sent, and no reader received {}.",
                    if count == 1 { "its offset" } else { "their offsets" },
                    if count == 1 { "it was" } else { "they were" },
                    them(count)
                );
            }
            (Ok(_), None) => text += "After healing, no broker knows this partition.",
        }
        self.append_overwritten(run, &mut text);
        let read = run.iter().filter(|row| checker.records.get(row.slot).is_read()).count() as u64;
        if read > 0 {
            text += &format!(" {} of them had been read before (read-then-lost).", number(read));
        }
        text
    }

    fn append_bounds(&self, run: &[Row], bounds: Bounds, text: &mut String) {
        let at_or_above = |row: &&Row| row.offset.is_some_and(|offset| offset >= bounds.end);
        let above = run.iter().filter(at_or_above).count() as u64;
        if above > 0 {
            let whose = if above == run.len() as u64 { "All".into() } else { number(above) };
            *text += &format!(
                " {whose} of them {} acknowledged at or above the end of the log.",
                were(above)
            );
        }
        let is_below = |row: &&Row| row.offset.is_some_and(|offset| offset < bounds.start);
        let below = run.iter().filter(is_below).count() as u64;
        if below > 0 {
            *text += &format!(
                " {} of them {} below the log start offset, which moved to {}. Neither retention \
                 nor DeleteRecords explains that: they did not apply yet, \
                 or a reader had found the records missing before.",
                number(below),
                were(below),
                offset(bounds.start)
            );
        }
    }

    fn append_overwritten(&self, run: &[Row], text: &mut String) {
        let state = &self.checker.logs[run[0].log as usize];
        let other = |row: &Row| {
            let occupant = self.checker.seen_at(state, row.offset?)?;
            (occupant != FOREIGN && occupant != row.slot.0).then_some((row.offset?, occupant))
        };
        let mut others = run.iter().filter_map(other);
        let Some((first_offset, first)) = others.next() else { return };
        let count = 1 + others.count() as u64;
        let id = self.checker.records.id(Slot(first));
        *text += &format!(
            " Readers found other records at {} of these offsets: offset {} has sequence {} of \
             session {}.",
            number(count),
            offset(first_offset),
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

    /// When a record was acknowledged. If its transaction took effect but never got an outcome,
    /// this is the time of its send.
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
            "{} of {}, acknowledged {} {}, {} never read. The final reads of this log are \
             incomplete ({why}), so {} may be lost or late.",
            count_of(count, "record"),
            self.checker.log_name(log),
            self.acknowledged_where(run),
            self.acknowledged_when(run),
            were(count),
            if count == 1 { "it" } else { "they" }
        )
    }

    fn read_then_lost_because(&self, run: &[Row]) -> String {
        let checker = self.checker;
        let state = &checker.logs[run[0].log as usize];
        let record = checker.records.get(run[0].slot);
        let reader = checker.passes.reader_of(record.first_pass);
        let count = run.len() as u64;
        let later = match state.settled {
            Some(_) => format!(
                "After healing, {} read this log from its start to its end and did not find {}.",
                independent_readers(checker.options.final_readers),
                them(count)
            ),
            None => "The log does not exist any more.".to_owned(),
        };
        let mut text = format!(
            "{} of {} (outcome {}) {} read, the first by reader session {} at offset {} {}. \
             {later}",
            count_of(count, "record"),
            checker.log_name(state.log),
            self.outcome(run[0].slot),
            were(count),
            reader.0,
            offset(record.offset),
            at(record.read_ms),
        );
        self.append_overwritten(run, &mut text);
        text
    }
}

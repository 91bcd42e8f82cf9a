//! Truncation: removing records from the end of the log, or all of them.
//!
//! All offsets are lowered immediately. If the target is one of the newest batches, the active
//! segment is truncated in place. Otherwise the log waits for all IO, closes its files and reopens
//! with a recovery that stops at the target offset. The truncation is durable before
//! [`Event::Truncated`], so that a power failure cannot bring truncated records back.

use super::open::Opening;
use super::recent_batches::RecentBatch;
use super::{IoPurpose, Log, State};
use crate::Defect;
use crate::io::{IoOp, IoQueue};
use crate::producer_state::ProducerState;
use crate::segment::TimestampOffset;
use crate::types::{Event, ReadError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TruncationTarget {
    /// Removes records at or after this offset.
    To(i64),
    /// Removes all records; the log restarts at this offset.
    Restart(i64),
}

#[derive(Debug)]
pub(super) enum Truncation {
    /// The files are being truncated in place; this many operations are in progress.
    InPlace { under_way: usize },
    /// Waiting for all IO in progress.
    FinishingIo(TruncationTarget),
    /// Waiting until the files are closed.
    ClosingFiles(TruncationTarget),
    /// Deleting all segments, newest first, each durably before the next: a crash leaves no gap.
    /// `renamed`: the directory is not synced yet.
    DeletingSegments { renamed: bool },
    /// Waiting until the new segment is created.
    Restarting,
}

impl Log {
    /// Removes all batches that contain an offset at or after `offset`. Returns `true` if
    /// [`Event::Truncated`] will follow; until then appends are rejected. Returns `false` if there
    /// is nothing to remove. Only whole batches are removed, so the new log end offset may be less
    /// than `offset`; the event reports it.
    #[must_use]
    pub fn truncate_to(&mut self, offset: i64, io: &mut IoQueue) -> bool {
        let pending = self.queued_truncation.is_some() || !self.is_ready();
        if !pending && offset >= self.next_offset {
            // An epoch without records may start at the log end offset. The leader may not have
            // that epoch.
            if !self.has(Defect::StaleEpochs) && self.epochs.truncate_from_end(offset) {
                self.save_epochs(offset, io);
            }
            return false;
        }
        self.truncate(TruncationTarget::To(offset), io)
    }

    /// Removes all records and restarts the empty log at `offset`. [`Event::Truncated`] follows;
    /// until then appends are rejected. Returns `false` only if the log has failed or is closing.
    pub fn truncate_fully_and_start_at(&mut self, offset: i64, io: &mut IoQueue) -> bool {
        self.truncate(TruncationTarget::Restart(offset), io)
    }

    fn truncate(&mut self, target: TruncationTarget, io: &mut IoQueue) -> bool {
        match self.state {
            State::Ready => self.start_truncation(target, io),
            State::Opening(_) | State::Truncating(_) => {
                self.queued_truncation = Some(match (self.queued_truncation, target) {
                    (Some(TruncationTarget::To(one)), TruncationTarget::To(other)) => {
                        TruncationTarget::To(one.min(other))
                    }
                    _ => target,
                });
            }
            State::Failed(_) | State::Closing(..) | State::Closed => return false,
        }
        true
    }

    fn start_truncation(&mut self, target: TruncationTarget, io: &mut IoQueue) {
        self.unsynced_since_ms = None;
        for read in self.reads.values_mut() {
            read.stale = true;
        }
        let target = match target {
            // All records are at or after the offset, so nothing is kept.
            TruncationTarget::To(offset) if self.segment_base_for(offset).is_none() => {
                TruncationTarget::Restart(offset)
            }
            target => target,
        };
        match target {
            TruncationTarget::To(offset) => {
                let active = self.active_base();
                let cut = self
                    .recent_batches
                    .first_truncated(offset)
                    .filter(|batch| batch.segment == active);
                if let Some(&RecentBatch { end_before, position, .. }) = cut {
                    return self.truncate_in_place(end_before, position, io);
                }
                self.epoch_file.waits_for_truncation = true;
                self.lower_offsets(offset, io);
            }
            TruncationTarget::Restart(offset) => {
                self.lower_offsets(offset, io);
                self.next_offset = offset;
                self.log_start_offset = offset;
                self.log_end_offset = offset;
                if !self.has(Defect::ResetKeepsHighWatermark) {
                    self.high_watermark = offset;
                }
                self.recovery_point = offset;
                self.waiting_snapshots.clear();
                self.producers = ProducerState::new(offset);
                self.aborted.clear();
                self.epochs.clear();
                self.save_epochs(offset, io);
            }
        }
        self.recent_batches.reset(self.next_offset);
        self.fail_reads(&ReadError::NotReady);
        self.state = State::Truncating(Truncation::FinishingIo(target));
        self.step_truncation(io);
    }

    /// Lowers all offsets to at most `offset`.
    fn lower_offsets(&mut self, offset: i64, io: &mut IoQueue) {
        self.next_offset = self.next_offset.min(offset);
        self.log_end_offset = self.log_end_offset.min(offset);
        self.high_watermark = self.high_watermark.min(offset);
        self.log_start_offset = self.log_start_offset.min(offset);
        self.recovery_point = self.recovery_point.min(offset);
        self.sync_requested_to = self.sync_requested_to.min(offset);
        self.compacted_below = self.compacted_below.min(offset);
        self.sync_not_required_below = self.sync_not_required_below.min(offset);
        for segment in self.segments.values_mut() {
            segment.synced_to = segment.synced_to.min(offset);
        }
        // Snapshots below it are still written when their segment is synced.
        self.waiting_snapshots.retain(|_, (at, _)| *at <= offset);
        self.appends.retain(|append| append.base_offset < offset);
        if let Some(last) = self.appends.back_mut() {
            last.end_offset = last.end_offset.min(offset);
        }
        self.tail.truncate(offset);
        self.aborted.truncate_to(offset);
        if !self.has(Defect::StaleEpochs) && self.epochs.truncate_from_end(offset) {
            self.save_epochs_later(offset);
        }
        self.write_unsaved_epochs(io);
    }

    /// Truncates the active segment at a batch whose position is in memory.
    fn truncate_in_place(&mut self, offset: i64, position: u64, io: &mut IoQueue) {
        self.lower_offsets(offset, io);
        let mut largest = TimestampOffset::NONE;
        while let Some(batch) = self.recent_batches.pop_from(offset) {
            largest = batch.largest_before;
            if let Some(undo) = batch.undo {
                self.producers.undo(undo);
            }
        }
        self.producers.set_end_offset(offset);
        let segment = self.active();
        let relative = segment.relative_saturating(offset);
        segment.size = position;
        segment.largest_timestamp = Some(largest);
        segment.bytes_since_index_entry = 0;
        if position == 0 {
            segment.first_timestamp = None;
        }
        let base = segment.base_offset;
        let indexes = segment.indexes.as_mut().expect("the active indexes are loaded");
        let cut_position = u32::try_from(position).unwrap_or(u32::MAX);
        indexes.offset.truncate_to_position(cut_position);
        indexes.time.truncate_to_offset(relative);
        let lens = [indexes.offset.len_bytes(), indexes.time.len_bytes()];
        let files = segment.index_files.as_mut().expect("the active indexes are open");
        let mut ops = Vec::with_capacity(4);
        for (index, len) in files.iter_mut().zip(lens) {
            if index.len > len {
                index.len = len;
                ops.push(IoOp::Truncate { file: index.file, len: len as u64 });
            }
        }
        let file = self.log_file(base, io);
        ops.extend([IoOp::Truncate { file, len: position }, IoOp::Sync { file }]);
        let under_way = ops.len();
        for op in ops {
            self.submit(op, IoPurpose::Truncating, io);
        }
        self.retain_snapshots(|snapshot| snapshot <= offset, io);
        self.state = State::Truncating(Truncation::InPlace { under_way });
    }

    pub(super) fn on_truncating(&mut self) {
        if let State::Truncating(Truncation::InPlace { under_way }) = &mut self.state {
            *under_way -= 1;
        }
    }

    /// Continues a truncation as far as completed IO allows.
    pub(super) fn step_truncation(&mut self, io: &mut IoQueue) {
        loop {
            let State::Truncating(truncation) = &self.state else { return };
            let idle = self.pending_io.is_empty();
            match *truncation {
                Truncation::InPlace { under_way: 0 } if self.epoch_file.is_saved() => {
                    return self.finish_in_place(io);
                }
                Truncation::FinishingIo(target) if idle => {
                    self.close_all_files(io);
                    self.state = State::Truncating(Truncation::ClosingFiles(target));
                }
                Truncation::ClosingFiles(TruncationTarget::To(offset)) if idle => {
                    let opening = Opening::start_truncated(self, offset, io);
                    self.state = State::Opening(Box::new(opening));
                }
                Truncation::ClosingFiles(TruncationTarget::Restart(offset)) if idle => {
                    assert_eq!(offset, self.next_offset);
                    self.state = State::Truncating(Truncation::DeletingSegments { renamed: false });
                }
                Truncation::DeletingSegments { renamed } if idle => {
                    self.delete_newest_segment(renamed, io);
                }
                Truncation::Restarting if idle => return self.finish_truncation(io),
                _ => return,
            }
        }
    }

    fn delete_newest_segment(&mut self, renamed: bool, io: &mut IoQueue) {
        let newest = self.segments.keys().next_back().copied();
        let next = match newest {
            _ if renamed => {
                let path = self.dir.clone();
                self.submit(IoOp::SyncDir { path }, IoPurpose::MustSucceed, io);
                Truncation::DeletingSegments { renamed: false }
            }
            Some(newest) => {
                self.delete_segment(newest, io);
                self.retain_snapshots(|offset| offset < newest, io);
                Truncation::DeletingSegments { renamed: true }
            }
            None => {
                self.retain_snapshots(|_| false, io);
                self.create_segment(self.next_offset, io);
                Truncation::Restarting
            }
        };
        self.state = State::Truncating(next);
    }

    fn finish_in_place(&mut self, io: &mut IoQueue) {
        // The sync was the file's last operation, so it covers all remaining records.
        let next_offset = self.next_offset;
        let segment = self.active();
        segment.synced_to = segment.synced_to.max(next_offset);
        self.advance();
        self.finish_truncation(io);
    }

    /// Finishes a truncation, and starts the queued one.
    pub(super) fn finish_truncation(&mut self, io: &mut IoQueue) {
        self.state = State::Ready;
        self.sync_requested_to = self.next_offset;
        self.set_high_watermark(self.high_watermark);
        if !self.start_queued_truncation(io) {
            self.events.push(Event::Truncated { log_end_offset: self.log_end_offset });
        }
    }

    /// Starts the queued truncation. Returns `false` if there is none or it has nothing to remove.
    pub(super) fn start_queued_truncation(&mut self, io: &mut IoQueue) -> bool {
        match self.queued_truncation.take() {
            Some(TruncationTarget::To(offset)) if offset >= self.next_offset => false,
            Some(target) => {
                self.start_truncation(target, io);
                true
            }
            None => false,
        }
    }
}

//! Flushing: the log end offset, syncs, the recovery point and the leader epoch checkpoint.
//!
//! At most one sync per segment is in progress; the next one covers all records appended meanwhile.
//! A new leader epoch is written to its checkpoint with the next sync: an election that gives a
//! broker a thousand partitions would otherwise cost a thousand syncs just when its clients wait.
//! The recovery point never passes the start of an epoch that is not in the checkpoint yet, nor the
//! end of a segment whose indexes are not synced, because recovery rebuilds both only above the
//! recovery point. It does not advance while retention deletes a segment.

use bytes::Bytes;

use super::{IoPurpose, Log};
use crate::Defect;
use crate::checkpoint;
use crate::io::{IoOp, IoQueue, Token};
use crate::types::Event;

/// Changes of the leader epochs that `leader-epoch-checkpoint` does not have yet.
#[derive(Debug, Default)]
pub(super) struct EpochFile {
    /// The lowest offset of the changes that are not being written yet.
    unsaved_from: Option<i64>,
    /// The lowest offset of the changes that are being written.
    saving_from: Option<i64>,
    /// Whether a truncation has removed epochs whose segments may still exist. After a crash,
    /// recovery would not read those below the recovery point, and their records would get the last
    /// epoch that remains.
    pub waits_for_truncation: bool,
}

impl EpochFile {
    fn saved_below(&self) -> i64 {
        self.unsaved_from.unwrap_or(i64::MAX).min(self.saving_from.unwrap_or(i64::MAX))
    }

    pub fn is_saved(&self) -> bool {
        self.unsaved_from.is_none() && self.saving_from.is_none()
    }
}

impl Log {
    /// Requests a sync of all appended records; [`Event::Synced`] reports the progress.
    pub fn sync(&mut self, io: &mut IoQueue) {
        if self.is_ready() {
            self.request_sync(io);
        }
    }

    pub(super) fn request_sync(&mut self, io: &mut IoQueue) {
        self.write_unsaved_epochs(io);
        self.sync_requested_to = self.next_offset;
        self.unsynced_since_ms = None;
        let first = self.segment_base_for(self.recovery_point).unwrap_or(i64::MIN);
        let bases: smallvec::SmallVec<i64, 2> =
            self.segments.range(first..).map(|(&base, _)| base).collect();
        for base in bases {
            self.submit_sync(base, io);
        }
    }

    /// Syncs a segment's records, unless they are synced or a sync is in progress.
    pub(super) fn submit_sync(&mut self, base: i64, io: &mut IoQueue) {
        let covers = self.segment_end(base);
        let segment = &self.segments[&base];
        if segment.sync_under_way || segment.synced_to >= covers {
            return;
        }
        let file = self.log_file(base, io);
        if let Some(segment) = self.segments.get_mut(&base) {
            segment.sync_under_way = true;
        }
        self.submit(IoOp::Sync { file }, IoPurpose::Sync { base, covers }, io);
    }

    pub(super) fn on_sync(&mut self, base: i64, covers: i64, io: &mut IoQueue) {
        let next_offset = self.next_offset;
        let has_valid_offsets = self.has_valid_offsets();
        let Some(segment) = self.segments.get_mut(&base) else { return };
        segment.sync_under_way = false;
        // Records truncated meanwhile are not covered, nor are the new records at their offsets.
        segment.synced_to = segment.synced_to.max(covers.min(next_offset));
        let synced_to = segment.synced_to;
        self.write_waiting_snapshots(io);
        if !has_valid_offsets {
            return;
        }
        let wanted = self.sync_requested_to.min(self.segment_end(base));
        if synced_to < wanted || self.segment_after(base).is_some() {
            self.submit_sync(base, io);
        }
        self.advance();
    }

    pub(super) fn on_index_sync(&mut self, base: i64, io: &mut IoQueue) {
        if let Some(segment) = self.segments.get_mut(&base) {
            segment.index_syncs_under_way -= 1;
        }
        self.write_waiting_snapshots(io);
        self.advance();
    }

    /// Writes the producer snapshots of rolled segments once everything before them is durable:
    /// recovery concludes from a snapshot at the start of a segment that a crash cannot have
    /// removed anything before it.
    pub(super) fn write_waiting_snapshots(&mut self, io: &mut IoQueue) {
        // A crash can bring back the segment that is being deleted, without its unsynced records.
        if self.waiting_snapshots.is_empty() || self.oldest_deletion.is_some() {
            return;
        }
        let durable = self.durable_offset(true);
        while let Some(waiting) = self.waiting_snapshots.first_entry() {
            let rolled = self.segments.get(waiting.key());
            let indexes_pending = rolled.is_some_and(|segment| segment.index_syncs_under_way > 0);
            if indexes_pending || waiting.get().0 > durable {
                return;
            }
            let (offset, data) = waiting.remove();
            self.submit_snapshot(offset, data, io);
        }
    }

    pub(super) fn on_names_synced(&mut self, base: i64, io: &mut IoQueue) {
        if let Some(segment) = self.segments.get_mut(&base) {
            segment.names_synced = true;
        }
        self.write_waiting_snapshots(io);
        self.advance();
    }

    pub(super) fn on_append(&mut self, token: Token) {
        // An append that was truncated before it completed is no longer in the list.
        if let Some(append) = self.appends.iter_mut().find(|append| append.token == token) {
            append.done = true;
        }
        while self.appends.front().is_some_and(|append| append.done) {
            self.appends.pop_front();
        }
        self.advance();
    }

    /// Advances the log end offset and the recovery point as far as completed IO allows.
    pub(super) fn advance(&mut self) {
        if !self.has_valid_offsets() {
            return;
        }
        let written = self.appends.front().map_or(self.next_offset, |append| append.base_offset);
        let mut end = written;
        if self.config.flush_messages <= 1 && !self.has(Defect::EndBeforeSync) {
            end = end.min(self.durable_offset(false).max(self.sync_not_required_below));
        }
        if end > self.log_end_offset {
            self.log_end_offset = end;
            self.events.push(Event::Appended { log_end_offset: end });
        }
        let durable = self.durable_offset(true).min(self.epoch_file.saved_below());
        if durable > self.recovery_point && self.oldest_deletion.is_none() {
            self.recovery_point = durable;
            self.events.push(Event::Synced { offset: durable });
        }
    }

    /// The offset below which all records are durable, and with `indexes` also the indexes of all
    /// rolled segments.
    fn durable_offset(&self, indexes: bool) -> i64 {
        let mut durable = self.recovery_point;
        let first = self.segment_base_for(durable).unwrap_or(i64::MIN);
        for (&base, segment) in self.segments.range(first..) {
            if !segment.names_synced {
                break;
            }
            durable = durable.max(segment.synced_to);
            let indexes_pending = indexes && segment.index_syncs_under_way > 0;
            if segment.synced_to < self.segment_end(base) || indexes_pending {
                break;
            }
        }
        durable
    }

    /// Writes the epoch checkpoint after a change that concerns offsets from `from` on.
    pub(super) fn save_epochs(&mut self, from: i64, io: &mut IoQueue) {
        self.save_epochs_later(from);
        self.write_unsaved_epochs(io);
    }

    /// After a change that the checkpoint need not have before the records from `from` on are
    /// synced.
    pub(super) fn save_epochs_later(&mut self, from: i64) {
        let unsaved = self.epoch_file.unsaved_from.unwrap_or(i64::MAX);
        self.epoch_file.unsaved_from = Some(unsaved.min(from));
    }

    /// Writes the epoch checkpoint if it lacks changes. Waits for a write in progress, and until a
    /// truncation has deleted its segments.
    pub(super) fn write_unsaved_epochs(&mut self, io: &mut IoQueue) {
        let EpochFile { unsaved_from, saving_from, waits_for_truncation } = self.epoch_file;
        if unsaved_from.is_none() || saving_from.is_some() || waits_for_truncation {
            return;
        }
        self.epoch_file.saving_from = self.epoch_file.unsaved_from.take();
        let path = self.dir_path(checkpoint::LEADER_EPOCH_FILE);
        let data = Bytes::from(checkpoint::format_epochs(self.epochs.entries()));
        self.submit(IoOp::Replace { path, data }, IoPurpose::EpochCheckpoint, io);
    }

    pub(super) fn on_epochs_saved(&mut self, io: &mut IoQueue) {
        self.epoch_file.saving_from = None;
        self.write_unsaved_epochs(io);
        self.advance();
    }
}

//! Periodic maintenance: retention, rolls and flushes by time, producer expiration, closing idle
//! segments.

use super::{IoPurpose, Log};
use crate::Defect;
use crate::io::{IoOp, IoQueue};
use crate::segment::Segment;

impl Log {
    /// Does the maintenance that is due. Call it every few seconds, and at least every `flush.ms`.
    pub fn maintain(&mut self, now_wall_ms: i64, io: &mut IoQueue) {
        self.do_maintenance(now_wall_ms, true, io);
    }

    /// Like [`Log::maintain`], but deletes no segment: that has an interval of its own.
    pub fn maintain_without_retention(&mut self, now_wall_ms: i64, io: &mut IoQueue) {
        self.do_maintenance(now_wall_ms, false, io);
    }

    fn do_maintenance(&mut self, now_wall_ms: i64, with_retention: bool, io: &mut IoQueue) {
        self.now_ms = now_wall_ms;
        if !self.is_ready() {
            return;
        }
        self.limit_times(now_wall_ms);
        self.roll_by_time(now_wall_ms, io);
        if with_retention || self.retention_waits {
            self.apply_retention(now_wall_ms, io);
        }
        if self
            .unsynced_since_ms
            .is_some_and(|since_ms| now_wall_ms.saturating_sub(since_ms) >= self.config.flush_ms)
        {
            self.request_sync(io);
        }
        self.producers.expire(now_wall_ms, self.config.producer_id_expiration_ms);
        self.delete_renamed_files(now_wall_ms, io);
        self.tail.clear_if_idle();
        self.close_idle(io);
    }

    /// After the clock was set back, what seems to happen later has happened by now. Otherwise
    /// flushes, rolls and deletions would wait until the clock has caught up.
    fn limit_times(&mut self, now_wall_ms: i64) {
        let of_segments = self
            .segments
            .values_mut()
            .flat_map(|segment| [&mut segment.created_ms, &mut segment.appended_ms]);
        for at_ms in of_segments.chain(&mut self.unsynced_since_ms) {
            *at_ms = (*at_ms).min(now_wall_ms);
        }
    }

    /// For how long the log needs no maintenance unless it is used, in milliseconds; at most
    /// `limit_ms`.
    pub fn idle_ms(&self, now_wall_ms: i64, limit_ms: i64) -> i64 {
        let (Some((_, oldest)), Some((&active_base, active))) =
            (self.segments.first_key_value(), self.segments.last_key_value())
        else {
            return 0;
        };
        let older = || self.segments.range(..active_base).map(|(_, segment)| segment);
        if !self.is_ready()
            || self.retention_waits
            || self.oldest_deletion.is_some()
            || !self.tail.is_empty()
            || older().any(|segment| segment.log_file.is_some() || segment.indexes.is_some())
            || (older().next().is_some()
                && self.segment_end(oldest.base_offset) <= self.log_start_offset)
        {
            return 0;
        }
        let flush_ms = self.unsynced_since_ms.map(|at| at.saturating_add(self.config.flush_ms));
        let roll_ms = self.roll_after_ms(active);
        let retains = !self.config.cleanup.delete || self.config.retention_ms < 0;
        let expiry_ms = match oldest.newest_ms() {
            _ if retains || oldest.size == 0 => None,
            None => Some(now_wall_ms),
            Some(newest_ms) => Some(newest_ms.saturating_add(self.config.retention_ms)),
        };
        let times = [flush_ms, self.deleted_files.next_due_ms(), roll_ms, expiry_ms];
        let next_ms = times.into_iter().flatten().min().unwrap_or(i64::MAX);
        let limit_ms = limit_ms.min(self.config.producer_id_expiration_ms);
        next_ms.saturating_sub(now_wall_ms).clamp(0, limit_ms.max(0))
    }

    /// Increases the log start offset; the next `maintain` deletes the segments below it. Returns
    /// `false`, and changes nothing, if `offset` is above the high watermark.
    pub fn set_log_start_offset(&mut self, offset: i64, io: &mut IoQueue) -> bool {
        if offset > self.high_watermark {
            return false;
        }
        if offset > self.log_start_offset {
            self.log_start_offset = offset;
            if self.epochs.truncate_from_start(offset) {
                // An outdated checkpoint is still correct for the remaining records, so the
                // recovery point need not wait.
                self.save_epochs(i64::MAX, io);
            }
        }
        true
    }

    fn roll_by_time(&mut self, now_wall_ms: i64, io: &mut IoQueue) {
        let active = &self.segments[&self.active_base()];
        if self.roll_after_ms(active).is_some_and(|after_ms| now_wall_ms > after_ms) {
            self.roll(io);
        }
    }

    /// When the active segment is too old. `None`: it is empty.
    ///
    /// Old timestamps do not make it older than its file. Otherwise a follower that lags, or a
    /// producer of past events, would get a new segment and its syncs in every round of
    /// maintenance.
    fn roll_after_ms(&self, active: &Segment) -> Option<i64> {
        let since_ms = active.first_timestamp.unwrap_or(-1).max(active.created_ms);
        (active.size > 0).then(|| since_ms.saturating_add(self.config.roll_ms()))
    }

    /// Deletes the oldest segment if it is below the log start offset or its retention has ended,
    /// but never one above the high watermark. Called again for the next segment when the deletion
    /// is durable.
    pub(super) fn apply_retention(&mut self, now_wall_ms: i64, io: &mut IoQueue) {
        self.retention_waits = false;
        let Some((&base, segment)) = self.segments.first_key_value() else { return };
        if self.oldest_deletion.is_some()
            || self.compaction.is_some()
            || segment.opens_under_way > 0
            || segment.index_syncs_under_way > 0
            || self.is_opening_segment(base)
        {
            return;
        }
        let end = self.segment_end(base);
        let protected = end > self.high_watermark && !self.has(Defect::RetentionAboveHighWatermark);
        if protected || segment.size == 0 {
            return;
        }
        if !self.is_out_of_retention(base, end, now_wall_ms, io) {
            return;
        }
        if self.segments.len() == 1 {
            self.roll(io);
        }
        // Only the next segment's file name records the log end offset. If it were lost, the log
        // would restart at offset 0.
        if self.segments.values().nth(1).is_some_and(|next| !next.names_synced) {
            self.retention_waits = true;
            return;
        }
        self.delete_oldest_segment(base, end, now_wall_ms, io);
        self.log_start_offset = self.log_start_offset.max(end);
        self.aborted.remove_before(end);
        let first = self.segments.first_key_value().map_or(end, |(&base, _)| base);
        self.retain_snapshots(|offset| offset >= first, io);
        if self.epochs.truncate_from_start(self.log_start_offset) {
            self.save_epochs(i64::MAX, io);
        }
    }

    fn is_out_of_retention(
        &mut self,
        base: i64,
        end: i64,
        now_wall_ms: i64,
        io: &mut IoQueue,
    ) -> bool {
        let is_active = self.segments.len() == 1;
        if end <= self.log_start_offset && !is_active {
            return true;
        }
        if !self.config.cleanup.delete {
            return false;
        }
        let segment = &self.segments[&base];
        let limit = self.config.retention_bytes;
        if limit >= 0 && self.size_bytes() - segment.size >= limit as u64 {
            return true;
        }
        if self.config.retention_ms < 0 {
            return false;
        }
        let Some(mut newest_ms) = self.segments[&base].newest_ms() else {
            // Available at the next call.
            self.indexes_ready(base, None, io);
            return false;
        };
        if self.has(Defect::RetentionByOldest) {
            newest_ms = self.segments[&base].first_timestamp.unwrap_or(newest_ms);
        }
        now_wall_ms.saturating_sub(newest_ms) > self.config.retention_ms
    }

    /// Closes the files and frees the indexes of older segments that were not read since the last
    /// call.
    fn close_idle(&mut self, io: &mut IoQueue) {
        let active = self.active_base();
        let idle: Vec<i64> = self
            .segments
            .range_mut(..active)
            .filter_map(|(&base, segment)| {
                let was_used = std::mem::take(&mut segment.used);
                let busy = segment.sync_under_way
                    || segment.index_syncs_under_way > 0
                    || !segment.names_synced;
                let holds = segment.log_file.is_some() || segment.indexes.is_some();
                (!was_used && !busy && holds).then_some(base)
            })
            .collect();
        for base in idle {
            let synced = self.segments[&base].synced_to >= self.segment_end(base);
            let Some(segment) = self.segments.get_mut(&base) else { continue };
            segment.indexes = None;
            if let Some(file) = segment.log_file.take_if(|_| synced) {
                self.submit(IoOp::Close { file }, IoPurpose::MustSucceed, io);
            }
        }
    }
}

//! Recovery of segments: reads and checks their batches, one chunk at a time.

use wire::batch::{BatchView, InvalidBatch};

use super::unreadable::{Surroundings, Unreadable, Verdict};
use super::{Opening, OpeningOp};
use crate::Defect;
use crate::batch_scan::{CHUNK_BYTES, NextBatch, apply_to_producers, first_record, next_batch};
use crate::index::TimeIndex;
use crate::io::{IoOp, IoQueue};
use crate::log::recent_batches::RecentBatch;
use crate::log::{IoPurpose, Log};
use crate::producer_state::{ProducerState, snapshot};
use crate::segment::{IndexFile, Indexes, TimestampOffset, suffix};

/// The position of the recovery.
#[derive(Debug)]
pub(super) struct SegmentScan {
    /// Base offset of the segment.
    pub base: i64,
    /// Position of the next chunk.
    at: u64,
    /// Size of the segment's file.
    pub file_len: u64,
    /// The end offset of the previous batch, if it is known.
    previous_end: Option<i64>,
    /// Where the gap before the previous batch began, if there was one.
    gap_start: Option<i64>,
    /// Length of the requested chunk.
    requested_len: u32,
}

impl SegmentScan {
    pub fn new(base: i64, at: u64, file_len: u64) -> SegmentScan {
        let previous_end = (at == 0).then_some(base);
        SegmentScan { base, at, file_len, previous_end, gap_start: None, requested_len: 0 }
    }

    fn end(&self) -> i64 {
        self.previous_end.unwrap_or(self.base)
    }
}

/// The result of scanning a chunk.
enum ChunkScan {
    /// The next batch needs at least `needed` bytes.
    Continue {
        needed: usize,
    },
    /// The next batch is at or after the target of a truncation.
    Truncate,
    Unreadable(InvalidBatch),
}

/// What to do with a batch.
enum Action {
    Recover,
    Truncate,
    Reject(InvalidBatch),
}

impl Opening {
    pub(super) fn start_scan(&mut self, log: &mut Log, io: &mut IoQueue) {
        log.recent_batches.reset(self.scan_from);
        self.start_segment(log, self.scan_from, io);
    }

    fn start_segment(&mut self, log: &mut Log, base: i64, io: &mut IoQueue) {
        let Some(segment) = log.segments.get_mut(&base) else { return };
        let scan = SegmentScan::new(base, 0, segment.size);
        segment.size = 0;
        segment.indexes = Some(Indexes::default());
        segment.largest_timestamp = Some(TimestampOffset::NONE);
        segment.first_timestamp = None;
        segment.bytes_since_index_entry = 0;
        self.scan = Some(scan);
        self.read_chunk(log, 0, io);
    }

    /// Reads the next chunk of the segment, at least `needed` bytes, or finishes the segment.
    pub(super) fn read_chunk(&mut self, log: &mut Log, needed: usize, io: &mut IoQueue) {
        let Some(scan) = &self.scan else { return };
        let (base, at, left) = (scan.base, scan.at, scan.file_len - scan.at);
        if left == 0 {
            return self.finish_segment(log, io);
        }
        if (needed as u64) > left {
            let reason = InvalidBatch::Truncated { needed, available: left as usize };
            return self.examine(log, &reason, io);
        }
        let file = log.log_file(base, io);
        let len = CHUNK_BYTES.max(needed as u64).min(left) as u32;
        if let Some(scan) = &mut self.scan {
            scan.requested_len = len;
        }
        self.submit(log, IoOp::Read { file, at, len }, OpeningOp::Chunk, io);
    }

    pub(super) fn scan_chunk(&mut self, log: &mut Log, data: &[u8], io: &mut IoQueue) {
        let (used, scanned) = self.scan_batches(log, data);
        let Some(scan) = &mut self.scan else { return };
        if data.len() < scan.requested_len as usize {
            // The file was shortened after it was listed.
            scan.file_len = scan.at + data.len() as u64;
        }
        scan.at += used as u64;
        match scanned {
            ChunkScan::Continue { needed } => self.read_chunk(log, needed, io),
            ChunkScan::Truncate => self.truncate_segment(log, io),
            ChunkScan::Unreadable(reason) => self.examine(log, &reason, io),
        }
    }

    /// Recovers the batches of a chunk. Returns their total size, and how to continue.
    fn scan_batches(&mut self, log: &mut Log, data: &[u8]) -> (usize, ChunkScan) {
        let mut used = 0;
        while used < data.len() {
            if self.is_truncated_at(self.scan.as_ref().map_or(0, SegmentScan::end)) {
                return (used, ChunkScan::Truncate);
            }
            let view = match next_batch(&data[used..]) {
                NextBatch::Batch(view) => view,
                NextBatch::Partial { needed } => return (used, ChunkScan::Continue { needed }),
                NextBatch::Invalid(reason) => return (used, ChunkScan::Unreadable(reason)),
            };
            match self.check_batch(log, &view) {
                Action::Recover => self.recover_batch(log, &view),
                Action::Truncate => return (used, ChunkScan::Truncate),
                Action::Reject(reason) => return (used, ChunkScan::Unreadable(reason)),
            }
            used += view.size_bytes();
        }
        (used, ChunkScan::Continue { needed: 0 })
    }

    fn is_truncated_at(&self, last_offset: i64) -> bool {
        self.truncate_at.is_some_and(|truncate_at| last_offset >= truncate_at)
    }

    /// Checks that a batch is valid and follows the previous one. Compaction leaves gaps between
    /// offsets, and a follower copies them from its leader, so they are valid whatever the current
    /// cleanup policy is.
    fn check_batch(&self, log: &Log, view: &BatchView<'_>) -> Action {
        let Some(scan) = &self.scan else { return Action::Truncate };
        let (base_offset, last_offset) = (view.base_offset(), view.last_offset());
        if let Err(reason) = view.check()
            && !log.has(Defect::SkipCrc)
        {
            return Action::Reject(reason);
        }
        let expected = scan.end();
        let has_gap = scan.previous_end.is_some() && base_offset > expected;
        let size = log.segments.get(&scan.base).map_or(0, |segment| segment.size);
        if (base_offset < expected && !log.can_begin_with(scan.base, view.header()))
            || (has_gap && log.config.contiguous_offsets)
            || last_offset < base_offset
            || last_offset - scan.base > i64::from(i32::MAX)
            || last_offset == i64::MAX
            || u32::try_from(size).is_err()
        {
            return Action::Reject(InvalidBatch::Offset { found: base_offset, expected });
        }
        if self.is_truncated_at(last_offset) { Action::Truncate } else { Action::Recover }
    }

    fn recover_batch(&mut self, log: &mut Log, view: &BatchView<'_>) {
        let Some(scan) = &mut self.scan else { return };
        let header = view.header();
        let end_before = scan.previous_end.unwrap_or(header.base_offset);
        scan.previous_end = Some(header.next_offset());
        scan.gap_start = (end_before < header.base_offset).then_some(end_before);
        log.epochs.correct(header.partition_leader_epoch, header.base_offset, header.last_offset());
        // The index files of a clean shutdown already have their entries.
        let interval = match self.trust_files {
            true => u64::MAX,
            false => u64::from(log.config.index_interval_bytes),
        };
        let Some(segment) = log.segments.get_mut(&scan.base) else { return };
        let position = segment.size;
        let largest_before = segment.largest_timestamp.unwrap_or(TimestampOffset::NONE);
        segment.add_batch(header, view.size_bytes() as u64, interval);
        if header.last_offset() >= log.producers.end_offset() {
            let records = || first_record(view.records());
            let (producers, aborted) = (&mut log.producers, &mut log.aborted);
            let undo = apply_to_producers(producers, aborted, header, records);
            log.recent_batches.push(RecentBatch {
                end_before,
                last_offset: header.last_offset(),
                segment: scan.base,
                position,
                largest_before,
                undo,
            });
        }
    }

    /// Continues with the next segment after a valid one.
    fn finish_segment(&mut self, log: &mut Log, io: &mut IoQueue) {
        let Some(scan) = &self.scan else { return };
        let (base, end, position) = (scan.base, scan.end(), scan.at);
        let Some(next) = log.segment_after(base) else { return self.finish_scan(log, end, io) };
        if self.is_truncated_at(next - 1) || (next > end && self.lost_tail(next)) {
            return self.remove_later_segments(log, AfterRemoval::Finish(end), io);
        }
        if next < end || (next > end && log.config.contiguous_offsets) {
            let reason = format!("it ends at offset {end}, but the next segment starts at {next}");
            return self.refuse_damage(log, &log.path(base, suffix::LOG), position, &reason);
        }
        if let Some(segment) = log.segments.get_mut(&base) {
            let largest = segment.largest_timestamp.unwrap_or(TimestampOffset::NONE);
            let relative = segment.relative_saturating(largest.offset);
            let time: &mut TimeIndex = &mut segment.indexes.get_or_insert_default().time;
            time.maybe_push(largest.timestamp, relative);
        }
        self.write_indexes(log, base, false, io);
        if let Some(data) = log.aborted.file_content(base..next) {
            let path = log.path(base, suffix::TXN_INDEX);
            self.submit(log, IoOp::Replace { path, data }, OpeningOp::Write, io);
        }
        self.sync(log, base, io);
        if log.producers.end_offset() <= next {
            log.producers.advance_to(next);
            if !log.snapshots.contains(&next) {
                self.snapshots.push((next, snapshot::encode(&log.producers)));
            }
        }
        self.start_segment(log, next, io);
    }

    /// Whether a gap before the segment `next` means that a crash removed unsynced batches.
    /// Otherwise compaction left the gap: only synced segments are compacted. A log without any
    /// index was not left by a crash of this broker or of Kafka.
    fn lost_tail(&self, next: i64) -> bool {
        next > self.synced_below && !self.has_no_indexes
    }

    /// Reads the unreadable rest of a segment, to decide what it is.
    fn examine(&mut self, log: &mut Log, reason: &InvalidBatch, io: &mut IoQueue) {
        if self.trust_files {
            return self.stop_trusting(log, io);
        }
        let Some(scan) = &self.scan else { return };
        if self.is_truncated_at(scan.end()) {
            return self.truncate_segment(log, io);
        }
        // If a batch overlaps one behind a gap, that one may have the wrong offset.
        let gap_start = scan.gap_start.filter(|_| matches!(reason, InvalidBatch::Offset { .. }));
        let expected = gap_start.unwrap_or(scan.end());
        self.unreadable = Some(Unreadable::new(scan.at, scan.file_len, expected, reason));
        self.continue_examination(log, io);
    }

    pub(super) fn examine_chunk(&mut self, log: &mut Log, data: &[u8], io: &mut IoQueue) {
        if let Some(unreadable) = &mut self.unreadable {
            unreadable.add_chunk(data);
            self.continue_examination(log, io);
        }
    }

    fn continue_examination(&mut self, log: &mut Log, io: &mut IoQueue) {
        let (Some(unreadable), Some(scan)) = (&self.unreadable, &mut self.scan) else { return };
        let base = scan.base;
        if let Some((at, len)) = unreadable.next_chunk() {
            let file = log.log_file(base, io);
            return self.submit(log, IoOp::Read { file, at, len }, OpeningOp::Unreadable, io);
        }
        let later = log.segments.range(base + 1..).find(|(_, segment)| segment.size > 0);
        let was_synced = unreadable.expected < self.synced_below;
        let log_around = Surroundings { was_synced, next_segment: later.map(|(&base, _)| base) };
        match unreadable.verdict(log_around) {
            Verdict::Padding if later.is_some() => {
                let (file, len) = (log.log_file(base, io), unreadable.start);
                scan.file_len = len;
                self.submit(log, IoOp::Truncate { file, len }, OpeningOp::Write, io);
                self.finish_segment(log, io);
            }
            Verdict::Padding | Verdict::TornTail => self.truncate_segment(log, io),
            Verdict::Unsupported { format } => self.refuse_format(log, base, format),
            Verdict::Damaged => {
                let (position, reason) = (unreadable.start, unreadable.reason.clone());
                self.refuse_damage(log, &log.path(base, suffix::LOG), position, &reason);
            }
        }
    }

    /// Truncates the segment after the last recovered batch, and deletes all later segments.
    fn truncate_segment(&mut self, log: &mut Log, io: &mut IoQueue) {
        if self.trust_files {
            return self.stop_trusting(log, io);
        }
        self.remove_later_segments(log, AfterRemoval::Truncate, io);
    }

    /// Deletes all segments after the current one, newest first, each durably before the next: a
    /// crash leaves no gap.
    fn remove_later_segments(&mut self, log: &mut Log, then: AfterRemoval, io: &mut IoQueue) {
        let Some(scan) = &self.scan else { return };
        let segments: Vec<i64> = log.segments.range(scan.base + 1..).map(|(&b, _)| b).collect();
        if segments.is_empty() {
            return self.after_removal(log, then, io);
        }
        self.removal = Some(Removal { segments, renamed: false, then });
    }

    /// Continues after all IO of the last step has completed.
    pub(super) fn continue_removal(&mut self, log: &mut Log, io: &mut IoQueue) {
        let Some(removal) = &mut self.removal else { return };
        if std::mem::take(&mut removal.renamed) {
            let path = log.dir.clone();
            log.submit(IoOp::SyncDir { path }, IoPurpose::Opening(OpeningOp::SyncNames), io);
        } else if let Some(base) = removal.segments.pop() {
            removal.renamed = true;
            self.truncated_bytes += log.segments[&base].size;
            log.delete_segment(base, io);
            log.retain_snapshots(|offset| offset < base, io);
        } else if let Some(removal) = self.removal.take() {
            self.after_removal(log, removal.then, io);
        }
    }

    fn after_removal(&mut self, log: &mut Log, then: AfterRemoval, io: &mut IoQueue) {
        let Some(scan) = &self.scan else { return };
        let (base, file_len, end) = (scan.base, scan.file_len, scan.end());
        match then {
            AfterRemoval::Finish(end) => self.finish_scan(log, end, io),
            AfterRemoval::Truncate => {
                let len = log.segments.get(&base).map_or(0, |segment| segment.size);
                self.truncated_bytes += file_len - len;
                let file = log.log_file(base, io);
                self.submit(log, IoOp::Truncate { file, len }, OpeningOp::Write, io);
                self.finish_scan(log, end, io);
            }
        }
    }

    /// Finishes the recovery. `end` is the log end offset.
    fn finish_scan(&mut self, log: &mut Log, end: i64, io: &mut IoQueue) {
        let segment = log.active();
        let indexed = segment.indexes.as_ref().and_then(|indexes| indexes.offset.last());
        let is_index_ahead =
            indexed.is_some_and(|(relative, _)| segment.base_offset + i64::from(relative) >= end);
        if self.trust_files && (log.producers.end_offset() != end || is_index_ahead) {
            return self.stop_trusting(log, io);
        }
        self.scan_finished = true;
        log.epoch_file.waits_for_truncation = false;
        log.next_offset = end;
        let active = log.active_base();
        if end < log.log_start_offset {
            return self.restart_log(log, io);
        }
        if self.trust_files {
            self.open_indexes(log, active, io);
        } else {
            self.write_indexes(log, active, true, io);
            self.sync(log, active, io);
            log.producers.set_end_offset(end);
        }
        let keep: Vec<i64> = log.segments.keys().copied().collect();
        let newest = log.snapshots.range(..=end).next_back().copied();
        log.retain_snapshots(|offset| keep.contains(&offset) || Some(offset) == newest, io);
        if log.recent_batches.is_empty() {
            log.recent_batches.reset(end);
        }
        let truncated = log.epochs.truncate_from_end(end);
        let truncated = log.epochs.truncate_from_start(log.log_start_offset) || truncated;
        if truncated || !self.trust_files {
            log.save_epochs(log.log_start_offset, io);
        }
    }

    /// Deletes all segments, because the log start offset is after their end.
    fn restart_log(&mut self, log: &mut Log, io: &mut IoQueue) {
        let start = log.log_start_offset;
        for base in log.segments.keys().copied().collect::<Vec<_>>() {
            self.truncated_bytes += log.segments[&base].size;
            log.delete_segment(base, io);
        }
        log.retain_snapshots(|_| false, io);
        self.snapshots.clear();
        log.epochs.clear();
        log.save_epochs(start, io);
        log.next_offset = start;
        log.producers = ProducerState::new(start);
        log.aborted.clear();
        log.recent_batches.reset(start);
        // No segment has this base offset yet: all of them end before it.
        log.create_segment(start, io);
    }

    /// Writes the producer snapshots of recovered segments. A snapshot implies that everything
    /// before it is synced.
    pub(super) fn write_snapshots(&mut self, log: &mut Log, io: &mut IoQueue) {
        for (offset, data) in std::mem::take(&mut self.snapshots) {
            if log.segments.contains_key(&offset) && log.snapshots.insert(offset) {
                let path = log.path(offset, suffix::SNAPSHOT);
                self.submit(log, IoOp::Replace { path, data }, OpeningOp::Write, io);
            }
        }
    }

    fn sync(&mut self, log: &mut Log, base: i64, io: &mut IoQueue) {
        if log.has(Defect::RecoveredUnsynced) {
            return;
        }
        let file = log.log_file(base, io);
        self.submit(log, IoOp::Sync { file }, OpeningOp::Write, io);
    }

    /// Replaces both index files by the rebuilt indexes. Those of the active segment stay open.
    fn write_indexes(&mut self, log: &mut Log, base: i64, keep_open: bool, io: &mut IoQueue) {
        let Some(indexes) = log.segments.get(&base).and_then(|s| s.indexes.as_ref()) else {
            return;
        };
        let contents =
            [(suffix::INDEX, indexes.offset.encode()), (suffix::TIME_INDEX, indexes.time.encode())];
        let files = contents.map(|(suffix, content)| {
            let (file, len) = (io.new_file(), content.len());
            let path = log.path(base, suffix);
            let mut write = |op| self.submit(log, op, OpeningOp::Write, io);
            write(IoOp::Open { file, path, create: true });
            write(IoOp::Truncate { file, len: 0 });
            if !content.is_empty() {
                let parts = std::iter::once(content).collect();
                write(IoOp::Append { file, at: 0, parts });
            }
            if !keep_open {
                write(IoOp::Sync { file });
                write(IoOp::Close { file });
            }
            IndexFile { file, len }
        });
        if let Some(segment) = log.segments.get_mut(&base).filter(|_| keep_open) {
            segment.index_files = Some(files);
        }
    }

    /// Opens the index files of a clean shutdown and removes Kafka's preallocated space.
    fn open_indexes(&mut self, log: &mut Log, base: i64, io: &mut IoQueue) {
        let Some(indexes) = log.segments.get(&base).and_then(|s| s.indexes.as_ref()) else {
            return;
        };
        let lens = [
            (suffix::INDEX, indexes.offset.len_bytes()),
            (suffix::TIME_INDEX, indexes.time.len_bytes()),
        ];
        let files = lens.map(|(suffix, len)| {
            let file = io.new_file();
            let path = log.path(base, suffix);
            self.submit(log, IoOp::Open { file, path, create: false }, OpeningOp::Write, io);
            self.submit(log, IoOp::Truncate { file, len: len as u64 }, OpeningOp::Write, io);
            IndexFile { file, len }
        });
        if let Some(segment) = log.segments.get_mut(&base) {
            segment.index_files = Some(files);
        }
    }
}

/// Segments that are being deleted.
#[derive(Debug)]
pub(super) struct Removal {
    /// Oldest first.
    segments: Vec<i64>,
    /// The files of the last deleted segment were renamed, but the directory is not synced yet.
    renamed: bool,
    then: AfterRemoval,
}

#[derive(Clone, Copy, Debug)]
enum AfterRemoval {
    Truncate,
    /// The recovery ends at this offset.
    Finish(i64),
}

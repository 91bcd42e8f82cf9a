//! Opening a log: listing its files, and recovery if the last shutdown was not clean.
//!
//! After a clean shutdown only the end of the active segment is read. Otherwise recovery reads all
//! segments from the recovery point on. It checks size, magic, CRC and offsets of each batch, and
//! rebuilds indexes, leader epochs and producer state. The recovered records are synced before the
//! log opens: after a kill they may be in the page cache only.
//!
//! Only the torn tail of a crash is truncated ([`unreadable`]). A log that cannot be read for
//! another reason fails with [`crate::io::IoErrorKind::Unreadable`]; its records are not changed.
//!
//! A truncation whose target is no longer in memory is done the same way, as a recovery that stops
//! at the target offset.

mod files;
mod recovery;
mod refusal;
mod unreadable;

use super::{IoPurpose, Log, State};
use crate::index::{OffsetIndex, TimeIndex};
use crate::io::{IoError, IoOp, IoQueue, IoResult};
use crate::leader_epochs::EpochCache;
use crate::producer_state::{ProducerState, snapshot};
use crate::segment::{Indexes, TimestampOffset, suffix};
use crate::types::{Event, Opened, Recovery};
use crate::{aborted_transactions, checkpoint};

use files::Swaps;
use recovery::{Removal, SegmentScan};
use unreadable::Unreadable;

/// Why an IO operation was submitted while opening.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OpeningOp {
    List,
    /// Deletes or renames files left over from a crash.
    Clean,
    Epochs,
    Snapshot(i64),
    /// The `.txnindex` file of the segment with this base offset.
    AbortedTransactions(i64),
    TrustedIndex,
    TrustedTimeIndex,
    TrustedHead,
    /// The start of the oldest segment.
    FirstHead,
    Chunk,
    /// A part of a segment that recovery could not read.
    Unreadable,
    SwapChunk,
    /// Must complete before the log is open.
    Write,
    SyncNames,
}

impl OpeningOp {
    pub fn tolerates_not_found(self) -> bool {
        use OpeningOp::{AbortedTransactions, Epochs, Snapshot, TrustedIndex, TrustedTimeIndex};
        matches!(
            self,
            Epochs | Snapshot(_) | AbortedTransactions(_) | TrustedIndex | TrustedTimeIndex
        )
    }
}

#[derive(Debug)]
pub(super) struct Opening {
    recovery: Recovery,
    /// For a truncation: records at or after this offset are removed.
    truncate_at: Option<i64>,
    /// IO operations of the current stage that are in progress.
    under_way: usize,
    /// The cleanup renamed files to segments, so the directory must be listed again.
    list_again: bool,
    /// After a clean shutdown: only the end of the active segment is read.
    trust_files: bool,
    /// Base offset of the first segment to recover.
    scan_from: i64,
    scan: Option<SegmentScan>,
    /// `.txnindex` files that are being read.
    aborted_reads: usize,
    /// The first segment whose `.txnindex` file is damaged.
    damaged_from: Option<i64>,
    trusted: Trusted,
    /// `trusted` is complete when no operation is in progress.
    reads_trusted: bool,
    truncated_bytes: u64,
    /// All segments are recovered; only writes are still in progress.
    scan_finished: bool,
    /// The sync of the directory was submitted or is not needed.
    names_synced: bool,
    /// Records below this offset were synced: a crash cannot have damaged them.
    synced_below: i64,
    /// The directory has neither indexes nor producer snapshots.
    has_no_indexes: bool,
    swaps: Option<Swaps>,
    unreadable: Option<Unreadable>,
    removal: Option<Removal>,
    /// Producer snapshots of recovered segments, by offset. They are written after the segments are
    /// synced.
    snapshots: Vec<(i64, bytes::Bytes)>,
    /// Why the log cannot be opened.
    refusal: Option<IoError>,
}

/// The active segment's index files after a clean shutdown.
#[derive(Debug, Default)]
struct Trusted {
    /// `None`: the file does not exist.
    index: Option<bytes::Bytes>,
    time_index: Option<bytes::Bytes>,
    first_timestamp: Option<i64>,
}

impl Log {
    pub(super) fn step_opening(&mut self, op: OpeningOp, result: IoResult, io: &mut IoQueue) {
        let state = std::mem::replace(&mut self.state, State::Closed);
        if let State::Opening(mut opening) = state {
            opening.step(self, op, result, io);
            self.resume_opening(opening);
        } else {
            self.state = state;
        }
    }

    /// Stores the state of the opening again after a step, unless the log cannot be opened.
    fn resume_opening(&mut self, mut opening: Box<Opening>) {
        let refusal = opening.refusal.take();
        self.state = State::Opening(opening);
        if let Some(error) = refusal {
            self.fail(error);
        }
    }

    /// Opens the log when all writes have completed.
    pub(super) fn step_opening_end(&mut self, io: &mut IoQueue) {
        if !self.pending_io.is_empty() {
            return;
        }
        match std::mem::replace(&mut self.state, State::Closed) {
            State::Opening(mut opening) => {
                opening.continue_removal(self, io);
                if opening.scan_finished {
                    opening.write_snapshots(self, io);
                }
                self.resume_opening(opening);
            }
            state => self.state = state,
        }
        let dir = self.dir.clone();
        let State::Opening(opening) = &mut self.state else { return };
        if !opening.scan_finished || !self.pending_io.is_empty() {
            return;
        }
        if !std::mem::replace(&mut opening.names_synced, true) {
            // After the deleted segments are renamed, so that they cannot reappear next to newly
            // appended records.
            self.submit(IoOp::SyncDir { path: dir }, IoPurpose::Opening(OpeningOp::SyncNames), io);
            return;
        }
        let opened = Opened {
            recovered: !opening.trust_files,
            truncated_bytes: opening.truncated_bytes,
            log_start_offset: self.log_start_offset,
            log_end_offset: self.next_offset,
        };
        let is_truncation = opening.truncate_at.is_some();
        self.log_end_offset = self.next_offset;
        self.recovery_point = self.next_offset;
        self.sync_requested_to = self.next_offset;
        for base in self.segments.keys().copied().collect::<Vec<_>>() {
            let end = self.segment_end(base);
            if let Some(segment) = self.segments.get_mut(&base) {
                segment.synced_to = end;
                segment.names_synced = true;
                let first_ms = segment.first_timestamp.filter(|&at_ms| at_ms >= 0);
                segment.created_ms = first_ms.unwrap_or(segment.created_ms);
            }
        }
        if is_truncation {
            return self.finish_truncation(io);
        }
        self.state = State::Ready;
        self.high_watermark = self.log_start_offset;
        self.events.push(Event::Opened(opened));
        if self.queued_truncation.is_some() && !self.start_queued_truncation(io) {
            self.events.push(Event::Truncated { log_end_offset: self.log_end_offset });
        }
    }
}

impl Opening {
    pub fn start(log: &mut Log, recovery: Recovery, io: &mut IoQueue) -> Opening {
        let opening = Opening::new(recovery, None);
        opening.list(log, io);
        opening
    }

    /// Reopens a log whose files are closed, and removes records at or after `truncate_at`.
    pub fn start_truncated(log: &mut Log, truncate_at: i64, io: &mut IoQueue) -> Opening {
        let recovery = Recovery {
            clean: false,
            recovery_point: Some(log.recovery_point),
            log_start_offset: Some(log.log_start_offset),
        };
        let opening = Opening::new(recovery, Some(truncate_at));
        opening.list(log, io);
        opening
    }

    fn new(recovery: Recovery, truncate_at: Option<i64>) -> Opening {
        // A log that is truncated was open, and all its IO has completed.
        let synced_below = match recovery.clean || truncate_at.is_some() {
            true => i64::MAX,
            false => recovery.recovery_point.unwrap_or(i64::MIN),
        };
        Opening {
            recovery,
            truncate_at,
            under_way: 0,
            list_again: false,
            trust_files: false,
            scan_from: 0,
            scan: None,
            aborted_reads: 0,
            damaged_from: None,
            trusted: Trusted::default(),
            reads_trusted: false,
            truncated_bytes: 0,
            scan_finished: false,
            names_synced: false,
            synced_below,
            has_no_indexes: false,
            swaps: None,
            unreadable: None,
            removal: None,
            snapshots: Vec::new(),
            refusal: None,
        }
    }

    fn submit(&mut self, log: &mut Log, op: IoOp, purpose: OpeningOp, io: &mut IoQueue) {
        self.under_way += 1;
        log.submit(op, IoPurpose::Opening(purpose), io);
    }

    fn list(&self, log: &mut Log, io: &mut IoQueue) {
        let op = IoOp::List { dir: log.dir.clone() };
        log.submit(op, IoPurpose::Opening(OpeningOp::List), io);
    }

    fn step(&mut self, log: &mut Log, op: OpeningOp, result: IoResult, io: &mut IoQueue) {
        use OpeningOp::{FirstHead, List, SyncNames};
        if !matches!(op, List | SyncNames | FirstHead) {
            self.under_way -= 1;
        }
        let data = match &result {
            IoResult::Data(data) => Some(data.clone()),
            _ => None,
        };
        match op {
            OpeningOp::List => {
                let IoResult::Listed(entries) = result else { return };
                self.on_listed(log, &entries, io);
                if self.under_way == 0 {
                    self.after_cleanup(log, io);
                }
            }
            OpeningOp::Clean if self.under_way == 0 => self.after_cleanup(log, io),
            OpeningOp::Clean | OpeningOp::Write | OpeningOp::SyncNames => {}
            OpeningOp::Epochs => {
                self.on_epochs_read(log, data.as_deref());
                self.plan_recovery(log, io);
            }
            OpeningOp::Snapshot(offset) => self.on_snapshot_read(log, offset, data.as_deref(), io),
            OpeningOp::AbortedTransactions(base) => {
                self.on_aborted_read(log, base, data.as_deref(), io);
            }
            OpeningOp::TrustedIndex => self.trusted.index = data,
            OpeningOp::TrustedTimeIndex => self.trusted.time_index = data,
            OpeningOp::TrustedHead => {
                let data = data.unwrap_or_default();
                let header = wire::batch::BatchHeader::parse(&data).ok();
                self.trusted.first_timestamp = header.map(|header| header.max_timestamp);
                self.check_format(log, log.active_base(), &data);
            }
            OpeningOp::FirstHead => {
                let first = log.segments.first_key_value().map_or(0, |(&base, _)| base);
                self.check_format(log, first, &data.unwrap_or_default());
            }
            OpeningOp::Chunk => self.scan_chunk(log, &data.unwrap_or_default(), io),
            OpeningOp::Unreadable => self.examine_chunk(log, &data.unwrap_or_default(), io),
            OpeningOp::SwapChunk => self.on_swap_chunk(log, &data.unwrap_or_default(), io),
        }
        if self.under_way == 0 && std::mem::take(&mut self.reads_trusted) {
            self.on_trusted_files_read(log, io);
        }
    }

    fn after_cleanup(&mut self, log: &mut Log, io: &mut IoQueue) {
        if self.continue_swap(log, io) {
            return;
        }
        if std::mem::take(&mut self.list_again) {
            self.recovery.clean = false;
            self.recovery.recovery_point = None;
            return self.list(log, io);
        }
        if self.truncate_at.is_some() {
            return self.plan_recovery(log, io);
        }
        let path = log.dir_path(checkpoint::LEADER_EPOCH_FILE);
        self.submit(log, IoOp::ReadFile { path }, OpeningOp::Epochs, io);
    }

    fn on_epochs_read(&mut self, log: &mut Log, data: Option<&[u8]>) {
        let parsed = match data {
            None => Some(Vec::new()),
            Some(data) => {
                std::str::from_utf8(data).ok().and_then(|text| checkpoint::parse_epochs(text).ok())
            }
        };
        // A missing or damaged checkpoint is rebuilt from all batches.
        if parsed.is_none() || data.is_none() {
            self.recovery.recovery_point = None;
            self.recovery.clean = false;
        }
        log.epochs = EpochCache::from_entries(parsed.unwrap_or_default());
    }

    /// Selects the first segment to recover.
    fn plan_recovery(&mut self, log: &mut Log, io: &mut IoQueue) {
        let Some((&first, _)) = log.segments.first_key_value() else {
            let base = self.recovery.log_start_offset.unwrap_or(0).max(0);
            return self.start_empty(log, base, io);
        };
        let log_start_offset = self.recovery.log_start_offset.unwrap_or(first).max(first);
        log.log_start_offset = log_start_offset;
        // Segments below the log start offset were being deleted. Some of their files may be
        // missing, and recovery must not take the gap for the end of the log.
        let kept = log.segment_base_for(log_start_offset).unwrap_or(first);
        for below in log.segments.range(..kept).map(|(&base, _)| base).collect::<Vec<_>>() {
            log.delete_segment(below, io);
        }
        log.retain_snapshots(|offset| offset >= kept, io);
        self.scan_from = self.scan_from.max(kept);
        let first = kept;
        self.trust_files = self.recovery.clean && self.scan_from == i64::MAX;
        let trusted_below = match self.recovery.clean {
            true => i64::MAX,
            false => self.recovery.recovery_point.unwrap_or(i64::MIN),
        };
        let trusted_below = trusted_below.min(self.truncate_at.unwrap_or(i64::MAX));
        let segment = log.segment_base_for(trusted_below).unwrap_or(first);
        self.scan_from = segment.min(self.scan_from);
        // The epochs below a new log start offset are removed from their file before that offset is
        // saved, and all of them before a reset.
        let lacks_epochs = log.epochs.epoch_for_offset(log_start_offset).is_none();
        if lacks_epochs && !self.recovery.clean && self.truncate_at.is_none() {
            self.scan_from = first;
        }
        // The snapshot at the start of a segment is written after everything before it was synced.
        let synced = log.segments.keys().skip(1).rev().find(|base| log.snapshots.contains(base));
        self.synced_below = self.synced_below.max(synced.copied().unwrap_or(i64::MIN));
        if self.scan_from > first && self.truncate_at.is_none() {
            self.read_first_head(log, first, io);
        }
        self.next_snapshot(log, io);
    }

    /// Reads the start of the oldest segment, which recovery will not read: if the log has records
    /// in old message formats, they are there.
    fn read_first_head(&mut self, log: &mut Log, first: i64, io: &mut IoQueue) {
        let file = io.new_file();
        let path = log.path(first, suffix::LOG);
        log.submit(IoOp::Open { file, path, create: false }, IoPurpose::MustSucceed, io);
        let read = IoOp::Read { file, at: 0, len: wire::batch::HEADER_BYTES as u32 };
        log.submit(read, IoPurpose::Opening(OpeningOp::FirstHead), io);
        log.submit(IoOp::Close { file }, IoPurpose::MustSucceed, io);
    }

    fn check_format(&mut self, log: &Log, base: i64, head: &[u8]) {
        let len = log.segments.get(&base).map_or(0, |segment| segment.size);
        if let Some(format) = wire::batch::legacy_format(head, len) {
            self.refuse_format(log, base, format);
        }
    }

    /// Reads the newest usable producer snapshot. Later batches are applied to it.
    fn next_snapshot(&mut self, log: &mut Log, io: &mut IoQueue) {
        let bound = if self.trust_files { i64::MAX } else { self.scan_from };
        if let Some(&offset) = log.snapshots.range(..=bound).next_back() {
            let path = log.path(offset, suffix::SNAPSHOT);
            return self.submit(log, IoOp::ReadFile { path }, OpeningOp::Snapshot(offset), io);
        }
        // Without a snapshot, the producer state is rebuilt from the whole log. Unlike in Kafka,
        // this includes batches below the log start offset: their producer may still retry them.
        self.trust_files = false;
        self.include_in_scan(log, log.log_start_offset);
        if self.scan_from < log.log_start_offset {
            cov_mark::hit!(producer_state_rebuilt_from_deleted_batches);
        }
        log.producers = ProducerState::new(self.scan_from);
        log.aborted.clear();
        self.start_scan(log, io);
    }

    fn include_in_scan(&mut self, log: &Log, offset: i64) {
        let first = log.segments.first_key_value().map_or(0, |(&base, _)| base);
        self.scan_from = self.scan_from.min(log.segment_base_for(offset).unwrap_or(first));
    }

    fn on_snapshot_read(
        &mut self,
        log: &mut Log,
        offset: i64,
        data: Option<&[u8]>,
        io: &mut IoQueue,
    ) {
        let Some(Ok(state)) = data.map(|data| snapshot::decode(data, offset)) else {
            log.snapshots.remove(&offset);
            let path = log.path(offset, suffix::SNAPSHOT);
            self.submit(log, IoOp::Delete { path }, OpeningOp::Write, io);
            return self.next_snapshot(log, io);
        };
        log.producers = state;
        self.trust_files &= offset >= log.active_base();
        if !self.trust_files {
            self.include_in_scan(log, offset);
        }
        self.read_aborted(log, io);
    }

    /// Reads the aborted transactions before the end of the producer snapshot. Later ones are found
    /// in the records.
    fn read_aborted(&mut self, log: &mut Log, io: &mut IoQueue) {
        log.aborted.clear();
        let files = log.aborted.files_before(log.producers.end_offset());
        self.aborted_reads = files.len();
        for base in files {
            let path = log.path(base, suffix::TXN_INDEX);
            self.submit(log, IoOp::ReadFile { path }, OpeningOp::AbortedTransactions(base), io);
        }
        if self.aborted_reads == 0 {
            self.start_recovery(log, io);
        }
    }

    fn on_aborted_read(&mut self, log: &mut Log, base: i64, data: Option<&[u8]>, io: &mut IoQueue) {
        self.aborted_reads -= 1;
        match data.and_then(aborted_transactions::decode) {
            Some(transactions) => {
                let end = log.producers.end_offset();
                let known = transactions.into_iter().filter(|aborted| aborted.last_offset < end);
                known.for_each(|transaction| log.aborted.add(transaction));
            }
            // Recovery finds the transactions of this segment in its records again.
            None => {
                self.damaged_from = Some(self.damaged_from.map_or(base, |from| from.min(base)));
            }
        }
        if self.aborted_reads > 0 {
            return;
        }
        match self.damaged_from.take() {
            Some(base) => {
                self.trust_files = false;
                self.scan_from = self.scan_from.min(base);
                self.next_snapshot(log, io);
            }
            None => self.start_recovery(log, io),
        }
    }

    fn start_recovery(&mut self, log: &mut Log, io: &mut IoQueue) {
        match self.trust_files {
            true => self.read_trusted(log, log.active_base(), io),
            false => self.start_scan(log, io),
        }
    }

    fn read_trusted(&mut self, log: &mut Log, active: i64, io: &mut IoQueue) {
        self.reads_trusted = true;
        for (suffix, op) in [
            (suffix::INDEX, OpeningOp::TrustedIndex),
            (suffix::TIME_INDEX, OpeningOp::TrustedTimeIndex),
        ] {
            let path = log.path(active, suffix);
            self.submit(log, IoOp::ReadFile { path }, op, io);
        }
        let file = log.log_file(active, io);
        let len = wire::batch::HEADER_BYTES as u32;
        self.submit(log, IoOp::Read { file, at: 0, len }, OpeningOp::TrustedHead, io);
    }

    /// Uses the index files of a clean shutdown: only batches after the last index entry are read.
    fn on_trusted_files_read(&mut self, log: &mut Log, io: &mut IoQueue) {
        let base = log.active_base();
        let segment = log.active();
        let Trusted { index, time_index, first_timestamp } = &self.trusted;
        let offset = index.as_ref().and_then(|data| OffsetIndex::decode(data, segment.size));
        let time = time_index.as_ref().and_then(|data| TimeIndex::decode(data));
        let (Some(offset), Some(time)) = (offset, time) else {
            return self.stop_trusting(log, io);
        };
        let at = offset.last().map_or(0, |(_, position)| u64::from(position));
        segment.largest_timestamp = Some(time.last().map_or(TimestampOffset::NONE, |last| {
            TimestampOffset { timestamp: last.0, offset: base + i64::from(last.1) }
        }));
        segment.first_timestamp = *first_timestamp;
        segment.indexes = Some(Indexes { offset, time });
        self.scan = Some(SegmentScan::new(base, at, segment.size));
        segment.size = at;
        self.read_chunk(log, 0, io);
    }

    /// Recovers the whole active segment, because its files do not match a clean shutdown.
    fn stop_trusting(&mut self, log: &mut Log, io: &mut IoQueue) {
        self.trust_files = false;
        self.scan_from = log.active_base();
        if let Some(scan) = self.scan.take() {
            log.active().size = scan.file_len;
        }
        self.next_snapshot(log, io);
    }

    /// Starts a log without segments at `base`.
    fn start_empty(&mut self, log: &mut Log, base: i64, io: &mut IoQueue) {
        log.log_start_offset = base;
        log.next_offset = base;
        log.producers = ProducerState::new(base);
        log.aborted.clear();
        log.recent_batches.reset(base);
        log.retain_snapshots(|_| false, io);
        log.epoch_file.waits_for_truncation = false;
        if log.epochs.truncate_from_end(base) {
            log.save_epochs(base, io);
        }
        log.create_segment(base, io);
        self.trust_files = true;
        self.scan_finished = true;
    }
}

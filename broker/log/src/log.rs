//! The state of a log, and the dispatch of completed IO operations.
//!
//! A failed IO operation makes the whole log `Failed`, because the content of the disk is then
//! unknown: it takes no more appends or reads. `next_offset` includes appends in progress; readers
//! see offsets below `log_end_offset`, which only completed appends advance.

mod append;
mod close;
mod compaction;
mod flush;
mod index_loading;
mod maintenance;
mod open;
mod pending_read;
mod read;
mod recent_batches;
mod relocation;
mod segment_deletion;
mod tail_cache;
mod timestamp_lookup;
mod truncate;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use rustc_hash::FxHashMap;
use wire::batch::BatchHeader;
use wire::memory::Reservation;

use crate::aborted_transactions::{AbortedTransaction, AbortedTransactions};
use crate::config::LogConfig;
use crate::io::{FileId, IoError, IoErrorKind, IoOp, IoQueue, IoResult, Token};
use crate::leader_epochs::EpochCache;
use crate::producer_state::ProducerState;
use crate::segment::{Segment, suffix};
use crate::types::{AppendError, Event, ReadError, ReadId, Recovery};
use crate::{Defect, batch_scan};

pub use compaction::Backlog;

use close::{CloseKind, CloseStage};
use compaction::Compaction;
use flush::EpochFile;
use index_loading::IndexLoad;
use open::Opening;
use pending_read::PendingRead;
use recent_batches::RecentBatches;
use segment_deletion::{DeletedFiles, OldestSegmentDeletion};
use tail_cache::TailCache;
use truncate::{Truncation, TruncationTarget};

/// The log of one partition. See the crate documentation.
#[derive(Debug)]
pub struct Log {
    dir: String,
    config: LogConfig,
    state: State,
    /// By base offset. The last one is the active segment.
    segments: BTreeMap<i64, Segment>,
    epochs: EpochCache,
    epoch_file: EpochFile,
    producers: ProducerState,
    aborted: AbortedTransactions,
    log_start_offset: i64,
    high_watermark: i64,
    log_end_offset: i64,
    next_offset: i64,
    /// Records below this offset are durable, and so are the leader epochs that start below it.
    recovery_point: i64,
    /// A sync was requested for all records below this offset.
    sync_requested_to: i64,
    /// Records below this offset were appended when `flush.messages` did not require a sync: they
    /// need only be written.
    sync_not_required_below: i64,
    /// When the oldest record at or above `sync_requested_to` was appended.
    unsynced_since_ms: Option<i64>,
    appends: VecDeque<PendingAppend>,
    reads: BTreeMap<ReadId, PendingRead>,
    next_read: u64,
    index_loads: BTreeMap<i64, IndexLoad>,
    /// Offsets of the producer snapshots on disk.
    snapshots: BTreeSet<i64>,
    /// How many of them are still being written.
    snapshots_under_way: usize,
    /// By the base offset of the rolled segment: offset and content of a producer snapshot. It is
    /// written when everything before that offset is durable.
    waiting_snapshots: BTreeMap<i64, (i64, Bytes)>,
    /// Requested while another truncation was in progress.
    queued_truncation: Option<TruncationTarget>,
    pending_io: FxHashMap<Token, IoPurpose>,
    tail: TailCache,
    recent_batches: RecentBatches,
    deleted_files: DeletedFiles,
    /// The segment that retention is currently deleting.
    oldest_deletion: Option<OldestSegmentDeletion>,
    /// The deletion of the oldest segment waits for the name of the next one to be durable.
    retention_waits: bool,
    compaction: Option<Box<Compaction>>,
    /// The log has a batch that compaction cannot read.
    compaction_failed: bool,
    /// See [`Log::compacted_below`].
    compacted_below: i64,
    /// The latest wall-clock time passed by the caller.
    now_ms: i64,
    /// Returned by the next `on_io`.
    events: Vec<Event>,
    /// Requested while the log was opening or truncating.
    pending_close: Option<CloseKind>,
}

#[derive(Debug)]
enum State {
    Opening(Box<Opening>),
    Ready,
    Truncating(Truncation),
    Closing(CloseKind, CloseStage),
    Closed,
    Failed(IoError),
}

#[derive(Debug)]
struct PendingAppend {
    token: Token,
    /// Offset of the first record.
    base_offset: i64,
    /// Offset after the last record.
    end_offset: i64,
    done: bool,
    /// Of replicated records; see [`IoQueue::unwritten_replicated`].
    _reservation: Option<Reservation>,
}

/// Why an IO operation was submitted.
#[derive(Debug)]
enum IoPurpose {
    /// Must succeed; its completion has no further effect.
    MustSucceed,
    /// May fail without consequences.
    MayFail,
    Append,
    Sync {
        base: i64,
        covers: i64,
    },
    IndexSync {
        base: i64,
    },
    /// Creates a file of a new segment.
    CreateFile {
        base: i64,
    },
    /// Opens the `.log` file of an existing segment.
    OpenSegment {
        base: i64,
    },
    SyncDir {
        base: i64,
    },
    EpochCheckpoint,
    Read(ReadId),
    /// Searches a batch that ends at this position of its segment.
    Search {
        id: ReadId,
        end: u64,
    },
    LoadIndexes {
        base: i64,
        time: bool,
    },
    RebuildIndexes {
        base: i64,
    },
    RenameSegmentFile {
        to: String,
    },
    RenameOldestSegmentFile {
        to: String,
    },
    SyncOldestSegmentDeletion,
    Snapshot,
    Compaction,
    /// Renames a file of a segment that a compacted one replaces.
    RenameReplaced {
        to: String,
    },
    /// Reads the first header of a segment.
    FirstTimestamp {
        base: i64,
    },
    Opening(open::OpeningOp),
    Truncating,
    Closing,
}

impl IoPurpose {
    /// Whether the log handles this error itself instead of failing.
    fn tolerates(&self, kind: IoErrorKind) -> bool {
        let not_found = kind == IoErrorKind::NotFound;
        match self {
            IoPurpose::MayFail => true,
            IoPurpose::LoadIndexes { .. }
            | IoPurpose::RenameSegmentFile { .. }
            | IoPurpose::RenameOldestSegmentFile { .. }
            | IoPurpose::RenameReplaced { .. } => not_found,
            IoPurpose::Opening(op) => not_found && op.tolerates_not_found(),
            _ => false,
        }
    }
}

impl Log {
    /// Starts to open the log in `dir`. The directory must exist, and its name must be durable.
    /// Until [`Event::Opened`], only `close` and `delete` may be called.
    pub fn open(
        dir: &str,
        config: LogConfig,
        recovery: Recovery,
        wall_ms: i64,
        io: &mut IoQueue,
    ) -> Log {
        let mut log = Log {
            dir: dir.to_owned(),
            tail: TailCache::new(config.tail_cache_bytes),
            config,
            state: State::Closed,
            segments: BTreeMap::new(),
            epochs: EpochCache::default(),
            epoch_file: EpochFile::default(),
            producers: ProducerState::default(),
            aborted: AbortedTransactions::default(),
            log_start_offset: 0,
            high_watermark: 0,
            log_end_offset: 0,
            next_offset: 0,
            recovery_point: 0,
            sync_requested_to: 0,
            sync_not_required_below: 0,
            unsynced_since_ms: None,
            appends: VecDeque::new(),
            reads: BTreeMap::new(),
            next_read: 0,
            index_loads: BTreeMap::new(),
            snapshots: BTreeSet::new(),
            snapshots_under_way: 0,
            waiting_snapshots: BTreeMap::new(),
            queued_truncation: None,
            pending_io: FxHashMap::default(),
            recent_batches: RecentBatches::default(),
            deleted_files: DeletedFiles::default(),
            oldest_deletion: None,
            retention_waits: false,
            compaction: None,
            compaction_failed: false,
            compacted_below: 0,
            now_ms: wall_ms,
            events: Vec::new(),
            pending_close: None,
        };
        let opening = Opening::start(&mut log, recovery, io);
        log.state = State::Opening(Box::new(opening));
        log
    }

    /// Handles the result of an operation that this log submitted.
    pub fn on_io(
        &mut self,
        now_ms: i64,
        token: Token,
        result: IoResult,
        io: &mut IoQueue,
        events: &mut Vec<Event>,
    ) {
        self.now_ms = now_ms;
        let purpose = self.pending_io.remove(&token);
        assert!(
            purpose.is_some(),
            "{token:?} was not submitted by the log in {}, or has already completed",
            self.dir
        );
        let purpose = purpose.unwrap_or(IoPurpose::MayFail);
        match result {
            IoResult::Failed(error) if !purpose.tolerates(error.kind) => self.fail(error),
            _ if matches!(self.state, State::Failed(_)) => {}
            result => self.complete(token, purpose, result, io),
        }
        self.step_closing(io);
        events.append(&mut self.events);
    }

    fn complete(&mut self, token: Token, purpose: IoPurpose, result: IoResult, io: &mut IoQueue) {
        match purpose {
            IoPurpose::MustSucceed
            | IoPurpose::MayFail
            | IoPurpose::OpenSegment { .. }
            | IoPurpose::Closing => {}
            IoPurpose::Append => self.on_append(token),
            IoPurpose::Sync { base, covers } => self.on_sync(base, covers, io),
            IoPurpose::IndexSync { base } => self.on_index_sync(base, io),
            IoPurpose::CreateFile { base } => self.on_open_new(base, &result, io),
            IoPurpose::SyncDir { base } => self.on_names_synced(base, io),
            IoPurpose::EpochCheckpoint => self.on_epochs_saved(io),
            IoPurpose::Read(id) => self.on_read(id, result, io),
            IoPurpose::Search { id, end } => self.on_batch_searched(id, end, result, io),
            IoPurpose::LoadIndexes { base, time } => self.on_index_loaded(base, time, result, io),
            IoPurpose::RebuildIndexes { base } => self.on_rebuild(base, result, io),
            IoPurpose::RenameSegmentFile { to } => self.on_segment_file_renamed(to),
            IoPurpose::RenameOldestSegmentFile { to } => {
                self.on_oldest_segment_file_renamed(to, io)
            }
            IoPurpose::SyncOldestSegmentDeletion => self.on_oldest_segment_deleted(io),
            IoPurpose::Snapshot => self.snapshots_under_way -= 1,
            IoPurpose::Compaction => self.on_compaction_io(result, io),
            IoPurpose::RenameReplaced { to } => self.on_replaced_file_renamed(to),
            IoPurpose::FirstTimestamp { base } => self.on_first_timestamp(base, &result),
            IoPurpose::Opening(op) => self.step_opening(op, result, io),
            IoPurpose::Truncating => self.on_truncating(),
        }
        self.step_compaction(io);
        self.step_opening_end(io);
        self.step_truncation(io);
    }

    fn submit(&mut self, op: IoOp, purpose: IoPurpose, io: &mut IoQueue) -> Token {
        let token = io.submit(op);
        self.pending_io.insert(token, purpose);
        token
    }

    fn fail(&mut self, error: IoError) {
        if matches!(self.state, State::Failed(_) | State::Closed) {
            return;
        }
        if let State::Closing(kind, CloseStage::FinishIo | CloseStage::Snapshot) = &self.state {
            self.pending_close = Some(kind.clone());
        }
        self.state = State::Failed(error.clone());
        self.appends.clear();
        self.fail_reads(&ReadError::Io(error.clone()));
        self.events.push(Event::Failed(error));
    }

    /// Whether the log is open and not closing, truncating or failed.
    pub fn is_ready(&self) -> bool {
        matches!(self.state, State::Ready)
    }

    /// The error that made the log unusable.
    pub fn failure(&self) -> Option<&IoError> {
        match &self.state {
            State::Failed(error) => Some(error),
            _ => None,
        }
    }

    /// The log's directory, relative to the node's log directory.
    pub fn dir(&self) -> &str {
        &self.dir
    }

    fn has(&self, defect: Defect) -> bool {
        self.config.defects.has(defect)
    }

    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    pub fn update_config(&mut self, config: LogConfig) {
        self.tail.set_limit(config.tail_cache_bytes);
        // Appends in progress complete under the settings they started with: no sync was requested
        // for them.
        if self.config.flush_messages > 1 {
            self.sync_not_required_below = self.next_offset;
        }
        self.config = config;
    }

    /// The first offset that may be read.
    pub fn log_start_offset(&self) -> i64 {
        self.log_start_offset
    }

    /// The offset after the last completed append.
    pub fn log_end_offset(&self) -> i64 {
        self.log_end_offset
    }

    /// The offset of the next appended record. Includes appends in progress.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// Sets the high watermark, limited to the range from the log start offset to the log end
    /// offset.
    pub fn set_high_watermark(&mut self, high_watermark: i64) {
        self.high_watermark = high_watermark.min(self.log_end_offset).max(self.log_start_offset);
        self.recent_batches.remove_below(self.high_watermark);
        self.tail.on_high_watermark(self.high_watermark);
        self.producers.on_high_watermark(self.high_watermark);
    }

    /// The high watermark, or the first offset of an open transaction if that is lower. Its first
    /// records may have been deleted.
    pub fn last_stable_offset(&self) -> i64 {
        let unstable = self.producers.first_unstable_offset().unwrap_or(i64::MAX);
        self.high_watermark.min(unstable.max(self.log_start_offset))
    }

    /// The aborted transactions with records in a range of offsets.
    pub fn aborted_transactions(&self, offsets: std::ops::Range<i64>) -> Vec<AbortedTransaction> {
        self.aborted.within(offsets)
    }

    /// The recovery point: records below it survive a power failure, and recovery does not read
    /// them.
    pub fn synced_offset(&self) -> i64 {
        if self.has(Defect::RecoveryPointBeforeSync) {
            return self.log_end_offset;
        }
        self.recovery_point
    }

    /// Total size of all segments. Includes appends in progress.
    pub fn size_bytes(&self) -> u64 {
        self.segments.values().map(|segment| segment.size).sum()
    }

    /// Size of the batches in the tail cache.
    pub fn cached_bytes(&self) -> usize {
        self.tail.bytes()
    }

    /// Removes the oldest batches from the tail cache until at most `bytes` are left. Readers get
    /// them from the disk.
    pub fn shrink_cache(&mut self, bytes: usize) {
        self.tail.shrink_to(bytes);
    }

    /// Base offset and size in bytes of each segment, oldest first.
    pub fn segments(&self) -> impl Iterator<Item = (i64, u64)> + '_ {
        self.segments.values().map(|segment| (segment.base_offset, segment.size))
    }

    /// The producer state. Includes appends in progress.
    pub fn producer_state(&self) -> &ProducerState {
        &self.producers
    }

    /// Seeded defect: discards the producer state, so retries are no longer detected.
    pub fn forget_producer_state(&mut self) {
        self.producers = ProducerState::new(self.next_offset);
        self.recent_batches.reset(self.next_offset);
    }

    /// Seeded defect: records the sequence numbers of rejected batches as if they had been
    /// appended.
    pub fn remember_rejected(&mut self, batches: &[wire::batch::Batch]) {
        for batch in batches {
            let Some(mut noted) = batch_scan::producer_batch(batch.header()) else { continue };
            if batch.header().has_producer()
                && matches!(self.producers.check(&noted), Ok(crate::producer_state::Checked::New))
            {
                noted.last_offset += self.next_offset - noted.base_offset;
                noted.base_offset = self.next_offset;
                self.producers.append(&noted);
            }
        }
    }

    /// The leader epochs. Includes appends in progress.
    pub fn epochs(&self) -> &EpochCache {
        &self.epochs
    }

    pub fn latest_epoch(&self) -> Option<i32> {
        self.epochs.latest().map(|entry| entry.epoch)
    }

    /// Implements OffsetForLeaderEpoch: returns the largest known epoch that is at most `epoch`,
    /// and its end offset, or [`crate::leader_epochs::UNDEFINED`] if `epoch` is newer than the
    /// latest one.
    pub fn end_offset_for_epoch(&self, epoch: i32) -> (i32, i64) {
        self.epochs.end_offset_for(epoch, self.log_end_offset)
    }

    /// Records the start offset of a new leader epoch.
    pub fn assign_epoch_start(&mut self, epoch: i32, start_offset: i64, io: &mut IoQueue) {
        if self.epochs.assign(epoch, start_offset) {
            self.save_epochs_later(start_offset);
            if !self.is_ready() {
                // A truncation in progress waits until the checkpoint has all changes.
                self.write_unsaved_epochs(io);
            }
        }
    }

    /// Removes and returns the open files of a segment.
    fn take_files(&mut self, base: i64) -> Vec<FileId> {
        let Some(segment) = self.segments.get_mut(&base) else { return Vec::new() };
        let indexes = segment.index_files.take().into_iter().flatten().map(|index| index.file);
        segment.log_file.take().into_iter().chain(indexes).collect()
    }

    /// Whether the offsets and segments are valid: they are not while the log is being opened or
    /// rebuilt.
    fn has_valid_offsets(&self) -> bool {
        matches!(
            self.state,
            State::Ready | State::Truncating(Truncation::InPlace { .. }) | State::Closing(..)
        )
    }

    /// Whether the log, which has no batch before the segment `base`, can begin with this one
    /// although it starts before that offset. DeleteRecords can move the start of the leader's log
    /// into a batch, and a replica without records begins there.
    fn can_begin_with(&self, base: i64, header: &BatchHeader) -> bool {
        let first = self.segments.first_key_value();
        first.is_some_and(|(&first, segment)| first == base && segment.size == 0)
            && !self.config.contiguous_offsets
            && !self.has(Defect::UnalignedStartRefused)
            && header.base_offset >= 0
            && (header.base_offset..=header.last_offset()).contains(&base)
    }

    fn append_error(&self) -> Option<AppendError> {
        match &self.state {
            State::Ready => None,
            State::Failed(error) => Some(AppendError::Failed(error.clone())),
            _ => Some(AppendError::NotReady),
        }
    }

    fn path(&self, offset: i64, suffix: &str) -> String {
        format!("{}/{}", self.dir, crate::segment::file_name(offset, suffix))
    }

    fn dir_path(&self, name: &str) -> String {
        format!("{}/{name}", self.dir)
    }

    fn active_base(&self) -> i64 {
        *self.segments.keys().next_back().expect("an open log has a segment")
    }

    fn active(&mut self) -> &mut Segment {
        self.segments.values_mut().next_back().expect("an open log has a segment")
    }

    /// The base offset of the segment that contains, or would contain, `offset`.
    fn segment_base_for(&self, offset: i64) -> Option<i64> {
        self.segments.range(..=offset).next_back().map(|(&base, _)| base)
    }

    fn segment_after(&self, base: i64) -> Option<i64> {
        self.segments.range(base + 1..).next().map(|(&base, _)| base)
    }

    /// The offset after the segment's last record.
    fn segment_end(&self, base: i64) -> i64 {
        self.segment_after(base).unwrap_or(self.next_offset)
    }

    /// Returns the segment's `.log` file and opens it if necessary.
    fn log_file(&mut self, base: i64, io: &mut IoQueue) -> FileId {
        let segment = self.segments.get_mut(&base).expect("the segment exists");
        segment.used = true;
        if let Some(file) = segment.log_file {
            return file;
        }
        let file = io.new_file();
        segment.log_file = Some(file);
        let path = self.path(base, suffix::LOG);
        self.submit(IoOp::Open { file, path, create: false }, IoPurpose::OpenSegment { base }, io);
        file
    }

    /// Whether the segment's `.log` file is being opened. It has to keep its name until then,
    /// because a rename can overtake the opening.
    fn is_opening_segment(&self, segment: i64) -> bool {
        let mut purposes = self.pending_io.values();
        purposes
            .any(|purpose| matches!(purpose, IoPurpose::OpenSegment { base } if *base == segment))
    }
}

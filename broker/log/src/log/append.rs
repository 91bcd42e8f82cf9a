//! Appending: validation, offset assignment, rolling segments, index entries.
//!
//! Batches are not copied: the first bytes of the header are patched in a buffer of their own, and
//! both buffers go to the disk and into the tail cache.

use bytes::Bytes;
use wire::batch::{
    Batch, BatchHeader, Decompressor, InvalidKind, InvalidRecord, UnvalidatedBatch,
    ValidationRules, validate_deep, validate_header,
};

use super::recent_batches::RecentBatch;
use super::{IoPurpose, Log, PendingAppend, State};
use crate::Defect;
use crate::batch_scan::{apply_to_producers, end_marker, first_record, producer_batch};
use crate::config::TimestampType;
use crate::index::{OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES};
use crate::io::{IoError, IoErrorKind, IoOp, IoQueue, IoResult, Parts};
use crate::producer_state::{Checked, ProducerError, snapshot};
use crate::segment::{IndexFile, Indexes, Segment, TimestampOffset, suffix};
use crate::types::{AppendError, AppendOrigin, LogAppendInfo};

/// Records that are larger than this when decompressed are validated and searched elsewhere
/// ([`AppendError::Unvalidated`], [`IoOp::Search`]), because decompressing them may take a second.
/// Producers with default settings send at most half of it.
pub(super) const IMMEDIATE_UNCOMPRESSED_BYTES_MAX: usize = 2 << 20;

impl Log {
    /// Assigns offsets to the batches and appends all of them, or none. They are complete when
    /// [`crate::Event::Appended`] passes their last offset. A client's append has exactly one
    /// batch, as in Kafka. The decompressor is shared by all logs, because one for each log would
    /// need much memory.
    pub fn append_as_leader(
        &mut self,
        now_wall_ms: i64,
        mut batches: Vec<Batch>,
        leader_epoch: i32,
        origin: AppendOrigin,
        decompressor: &mut Decompressor,
        io: &mut IoQueue,
    ) -> Result<LogAppendInfo, AppendError> {
        self.now_ms = now_wall_ms;
        if let Some(error) = self.append_error() {
            return Err(error);
        }
        if batches.is_empty() {
            return Err(AppendError::Empty);
        }
        if origin == AppendOrigin::Client && batches.len() > 1 {
            let count = batches.len();
            return Err(invalid(format!("a produce request must have one batch, not {count}")));
        }
        for batch in &mut batches {
            self.validate(now_wall_ms, batch, origin, decompressor)?;
        }
        if let Some(duplicate) = self.check_producers(&batches, origin)? {
            return Ok(duplicate);
        }
        let stamped = self.config.timestamp_type == TimestampType::LogAppendTime
            && origin != AppendOrigin::Raft;
        let base_offset = self.next_offset;
        let mut offset = base_offset;
        for batch in &mut batches {
            if stamped {
                batch.set_log_append_time(now_wall_ms);
            }
            batch.assign(offset, leader_epoch);
            offset = batch.last_offset() + 1;
        }
        self.append_all(batches, true, io);
        Ok(LogAppendInfo {
            base_offset,
            last_offset: offset - 1,
            log_append_time: if stamped { now_wall_ms } else { -1 },
            log_start_offset: self.log_start_offset,
            duplicate: false,
        })
    }

    /// Appends batches replicated from the leader, with their offsets and epochs: all of them, or
    /// none. There may be gaps between their offsets, which compaction leaves, but no overlaps.
    /// Only the first batch of a log can begin before it.
    pub fn append_as_follower(
        &mut self,
        batches: Vec<Batch>,
        io: &mut IoQueue,
    ) -> Result<LogAppendInfo, AppendError> {
        if let Some(error) = self.append_error() {
            return Err(error);
        }
        if batches.is_empty() {
            return Err(AppendError::Empty);
        }
        let base_offset = self.next_offset;
        let mut expected = base_offset;
        for batch in &batches {
            batch.view().check().map_err(AppendError::Corrupt)?;
            let found = batch.base_offset();
            let has_gap = found > expected;
            let is_first =
                expected == base_offset && self.can_begin_with(base_offset, batch.header());
            if (found < expected && !is_first)
                || (has_gap && self.config.contiguous_offsets)
                || batch.last_offset() == i64::MAX
            {
                return Err(AppendError::OffsetMismatch { expected, found });
            }
            expected = batch.last_offset() + 1;
        }
        self.append_all(batches, false, io);
        Ok(LogAppendInfo {
            base_offset,
            last_offset: expected - 1,
            log_append_time: -1,
            log_start_offset: self.log_start_offset,
            duplicate: false,
        })
    }

    fn validate(
        &self,
        now_wall_ms: i64,
        batch: &mut Batch,
        origin: AppendOrigin,
        decompressor: &mut Decompressor,
    ) -> Result<(), AppendError> {
        let bytes = batch.len();
        if origin != AppendOrigin::Raft && bytes > self.config.max_message_bytes as usize {
            return Err(AppendError::TooLarge { bytes, max: self.config.max_message_bytes });
        }
        if bytes as u64 > u64::from(self.config.segment_bytes) && origin == AppendOrigin::Client {
            return Err(AppendError::LargerThanSegment { bytes, max: self.config.segment_bytes });
        }
        if origin != AppendOrigin::Client {
            // This process has just built the batch, so a fault here is a bug.
            assert!(batch.header().last_offset_delta >= 0, "an internal batch has records");
            return Ok(());
        }
        batch.view().check().map_err(AppendError::Corrupt)?;
        if batch.base_offset() != 0 {
            return Err(invalid(format!("the base offset must be 0, not {}", batch.base_offset())));
        }
        let rules = ValidationRules {
            now_ms: now_wall_ms,
            compacted: self.config.cleanup.compact,
            timestamp_type: self.config.timestamp_type,
            timestamp_before_max_ms: self.config.timestamp_before_max_ms,
            timestamp_after_max_ms: self.config.timestamp_after_max_ms,
            ..ValidationRules::default()
        };
        let own = batch.header().compression();
        let compress_as = self.config.compression.filter(|codec| own != Some(codec.compression));
        if !self.config.validate_deep && compress_as.is_none() {
            return validate_header(&batch.view(), &rules).map_err(AppendError::Invalid);
        }
        let validated = match batch.validated() {
            Some(validated) => validated,
            None if compress_as.is_some() => {
                let batch = batch.clone();
                let unvalidated = UnvalidatedBatch { batch, rules, compress_as };
                return Err(AppendError::Unvalidated(Box::new(unvalidated)));
            }
            None => {
                let max_uncompressed_bytes = IMMEDIATE_UNCOMPRESSED_BYTES_MAX;
                let immediate = ValidationRules { max_uncompressed_bytes, ..rules };
                validate_deep(&batch.view(), &immediate, decompressor).map_err(|invalid| {
                    if invalid.kind != InvalidKind::TooLarge {
                        return AppendError::Invalid(invalid);
                    }
                    let batch = batch.clone();
                    let unvalidated = UnvalidatedBatch { batch, rules, compress_as: None };
                    AppendError::Unvalidated(Box::new(unvalidated))
                })?
            }
        };
        if self.config.timestamp_type == TimestampType::CreateTime {
            batch.set_create_time(validated.max_timestamp);
        }
        Ok(())
    }

    /// Checks the sequence numbers of a client's batch, or the producer epochs of a coordinator's
    /// markers.
    fn check_producers(
        &self,
        batches: &[Batch],
        origin: AppendOrigin,
    ) -> Result<Option<LogAppendInfo>, AppendError> {
        for batch in batches {
            let header = batch.header();
            if !header.has_producer() {
                continue;
            }
            let checked = match (origin, producer_batch(header)) {
                (AppendOrigin::Client, Some(batch)) => self.producers.check(&batch),
                _ => self.check_coordinator_batch(batch).map(|()| Checked::New),
            };
            let gaps = origin == AppendOrigin::Client && self.has(Defect::SequenceGaps);
            match checked.map_err(AppendError::Producer) {
                Err(AppendError::Producer(ProducerError::OutOfOrderSequence { .. })) if gaps => {}
                Err(error) => return Err(error),
                Ok(Checked::New) => {}
                Ok(Checked::Duplicate(known)) => {
                    if known.last_offset < self.log_start_offset {
                        cov_mark::hit!(retry_of_a_deleted_batch);
                    }
                    return Ok(Some(LogAppendInfo {
                        base_offset: known.base_offset(),
                        last_offset: known.last_offset,
                        // As in Kafka, also if it is the time of the client.
                        log_append_time: known.timestamp,
                        log_start_offset: self.log_start_offset,
                        duplicate: true,
                    }));
                }
            }
        }
        Ok(None)
    }

    fn check_coordinator_batch(&self, batch: &Batch) -> Result<(), ProducerError> {
        let header = batch.header();
        let (producer_id, producer_epoch) = (header.producer_id, header.producer_epoch);
        let marker = header.is_control().then(|| end_marker(first_record(batch.records())));
        match marker.flatten() {
            Some((coordinator_epoch, _)) => {
                self.producers.check_end_marker(producer_id, producer_epoch, coordinator_epoch)
            }
            None => self.producers.check_epoch(producer_id, producer_epoch),
        }
    }

    /// Writes batches that have their offsets: one write for each segment they belong to.
    fn append_all(&mut self, batches: Vec<Batch>, cache: bool, io: &mut IoQueue) {
        let mut parts = Parts::new();
        let mut run_offset = self.next_offset;
        let mut run_position = self.active().size;
        for batch in batches {
            if self.should_roll(batch.header(), batch.len()) {
                let parts = std::mem::take(&mut parts);
                self.submit_append(run_offset, run_position, parts, !cache, io);
                self.roll(io);
                (run_offset, run_position) = (self.next_offset, 0);
            }
            self.on_batch_appended(&batch);
            parts.extend(batch.parts());
            if cache {
                self.tail.push(batch.into_cached(&io.memory));
            }
        }
        self.submit_append(run_offset, run_position, parts, !cache, io);
        self.unsynced_since_ms.get_or_insert(self.now_ms);
        let unsynced = (self.next_offset - self.sync_requested_to).max(0) as u64;
        if unsynced >= self.config.flush_messages {
            self.request_sync(io);
        }
    }

    fn submit_append(
        &mut self,
        base_offset: i64,
        at: u64,
        parts: Parts,
        is_replicated: bool,
        io: &mut IoQueue,
    ) {
        if parts.is_empty() {
            return;
        }
        let bytes = parts.iter().map(Bytes::len).sum();
        let reservation = is_replicated.then(|| io.unwritten_replicated.reserve(bytes));
        let file = self.log_file(self.active_base(), io);
        let token = self.submit(IoOp::Append { file, at, parts }, IoPurpose::Append, io);
        self.appends.push_back(PendingAppend {
            token,
            base_offset,
            end_offset: self.next_offset,
            done: false,
            _reservation: reservation,
        });
    }

    /// Updates the leader epochs, producer state, indexes and next offset for one appended batch.
    fn on_batch_appended(&mut self, batch: &Batch) {
        let header = batch.header();
        let start = header.base_offset.max(self.next_offset);
        if self.epochs.on_batch(header.partition_leader_epoch, start) {
            self.save_epochs_later(start);
        }
        let records = || first_record(batch.records());
        let undo = apply_to_producers(&mut self.producers, &mut self.aborted, header, records);
        let interval = u64::from(self.config.index_interval_bytes);
        let segment = self.segments.values_mut().next_back().expect("an open log has a segment");
        segment.appended_ms = self.now_ms;
        let position = segment.size;
        let largest_before = segment.largest_timestamp.unwrap_or(TimestampOffset::NONE);
        segment.add_batch(header, batch.len() as u64, interval);
        self.recent_batches.push(RecentBatch {
            end_before: self.next_offset,
            last_offset: header.last_offset(),
            segment: segment.base_offset,
            position,
            largest_before,
            undo,
        });
        self.next_offset = header.next_offset();
    }

    fn should_roll(&self, header: &BatchHeader, bytes: usize) -> bool {
        let segment = self.segments.values().next_back().expect("an open log has a segment");
        if segment.size == 0 {
            return false;
        }
        let indexes = segment.indexes.as_ref().expect("the active indexes are loaded");
        let index_limit = self.config.segment_index_bytes as usize;
        let since_first_ms = match segment.first_timestamp {
            Some(first) if first >= 0 => header.max_timestamp.saturating_sub(first),
            _ => self.now_ms.saturating_sub(segment.created_ms),
        };
        segment.size + bytes as u64 > u64::from(self.config.segment_bytes)
            || since_first_ms > self.config.roll_ms()
            || indexes.offset.len_bytes() + OFFSET_ENTRY_BYTES > index_limit
            || indexes.time.len_bytes() + TIME_ENTRY_BYTES > index_limit
            || header.last_offset() - segment.base_offset > i64::from(i32::MAX)
    }

    /// Rolls the log: closes the active segment and creates a new one at the next offset.
    pub(super) fn roll(&mut self, io: &mut IoQueue) {
        let rolled = self.active_base();
        assert!(self.next_offset > rolled, "an empty segment is not rolled");
        self.write_active_indexes(io);
        self.write_aborted_transactions(rolled, io);
        self.submit_sync(rolled, io);
        self.write_unsaved_epochs(io);
        for IndexFile { file, .. } in self.active().index_files.take().into_iter().flatten() {
            self.submit(IoOp::Close { file }, IoPurpose::MustSucceed, io);
        }
        // A snapshot on disk implies that the records and indexes before it are durable, so it is
        // written after their sync.
        let snapshot = (self.next_offset, snapshot::encode(&self.producers));
        self.waiting_snapshots.insert(rolled, snapshot);
        self.create_segment(self.next_offset, io);
    }

    /// Creates the files of a new active segment.
    pub(super) fn create_segment(&mut self, base: i64, io: &mut IoQueue) {
        let mut segment = Segment::new(base, 0, self.now_ms);
        segment.indexes = Some(Indexes::default());
        segment.largest_timestamp = Some(TimestampOffset::NONE);
        segment.names_synced = false;
        segment.opens_under_way = 3;
        let files = [suffix::LOG, suffix::INDEX, suffix::TIME_INDEX].map(|suffix| {
            let file = io.new_file();
            let op = IoOp::Open { file, path: self.path(base, suffix), create: true };
            self.submit(op, IoPurpose::CreateFile { base }, io);
            file
        });
        segment.log_file = Some(files[0]);
        segment.index_files = Some([files[1], files[2]].map(|file| IndexFile { file, len: 0 }));
        let old = self.segments.insert(base, segment);
        assert!(old.is_none(), "segment {base} of {} already exists", self.dir);
    }

    pub(super) fn on_open_new(&mut self, base: i64, result: &IoResult, io: &mut IoQueue) {
        if matches!(result, IoResult::Opened { len } if *len > 0) {
            // Appending to it would mix old and new records in one segment.
            let message = format!(
                "cannot create segment {base} in {}: its file exists and is not empty",
                self.dir
            );
            return self.fail(IoError { kind: IoErrorKind::Other, message });
        }
        let unsynced_names = self.has(Defect::UnsyncedNames);
        let Some(segment) = self.segments.get_mut(&base) else { return };
        segment.opens_under_way -= 1;
        if segment.opens_under_way == 0 && unsynced_names {
            self.on_names_synced(base, io);
        } else if segment.opens_under_way == 0 && !matches!(self.state, State::Opening(_)) {
            // The end of the opening syncs the names of all files.
            let path = self.dir.clone();
            self.submit(IoOp::SyncDir { path }, IoPurpose::SyncDir { base }, io);
        }
    }

    /// Completes and syncs the index files of the active segment before it is rolled or closed. As
    /// in Kafka, the time index ends with the largest timestamp.
    pub(super) fn write_active_indexes(&mut self, io: &mut IoQueue) {
        let segment = self.active();
        let base = segment.base_offset;
        let largest = segment.largest_timestamp.unwrap_or(TimestampOffset::NONE);
        let relative = segment.relative_saturating(largest.offset);
        let indexes = segment.indexes.as_mut().expect("the active indexes are loaded");
        indexes.time.maybe_push(largest.timestamp, relative);
        let contents = [indexes.offset.encode(), indexes.time.encode()];
        let files = segment.index_files.as_mut().expect("the active indexes are open");
        let mut ops = Vec::new();
        for (IndexFile { file, len }, mut content) in files.iter_mut().zip(contents) {
            let (file, at) = (*file, std::mem::replace(len, content.len()));
            let entries = content.split_off(at);
            if !entries.is_empty() {
                let parts = std::iter::once(entries).collect();
                ops.push((IoOp::Append { file, at: at as u64, parts }, IoPurpose::MustSucceed));
            }
            ops.push((IoOp::Sync { file }, IoPurpose::IndexSync { base }));
        }
        segment.index_syncs_under_way += 2;
        for (op, purpose) in ops {
            self.submit(op, purpose, io);
        }
    }

    /// Writes the `.txnindex` file of the active segment before it is rolled or closed, if it needs
    /// one.
    pub(super) fn write_aborted_transactions(&mut self, base: i64, io: &mut IoQueue) {
        let Some(data) = self.aborted.file_content(base..self.next_offset) else { return };
        self.active().index_syncs_under_way += 1;
        let path = self.path(base, suffix::TXN_INDEX);
        self.submit(IoOp::Replace { path, data }, IoPurpose::IndexSync { base }, io);
    }

    /// Writes a producer snapshot at the next offset.
    pub(super) fn write_producer_snapshot(&mut self, io: &mut IoQueue) {
        let data = snapshot::encode(&self.producers);
        self.submit_snapshot(self.next_offset, data, io);
    }

    pub(super) fn submit_snapshot(&mut self, offset: i64, data: Bytes, io: &mut IoQueue) {
        let path = self.path(offset, suffix::SNAPSHOT);
        self.snapshots.insert(offset);
        self.snapshots_under_way += 1;
        self.submit(IoOp::Replace { path, data }, IoPurpose::Snapshot, io);
    }
}

fn invalid(reason: String) -> AppendError {
    AppendError::Invalid(InvalidRecord { records: Vec::new(), kind: InvalidKind::Record, reason })
}

impl Segment {
    /// Updates size, timestamps and indexes for one appended batch.
    pub(crate) fn add_batch(&mut self, header: &BatchHeader, bytes: u64, interval: u64) {
        let last_offset = header.last_offset();
        let largest = self.largest_timestamp.unwrap_or(TimestampOffset::NONE);
        if header.max_timestamp > largest.timestamp {
            let timestamp = header.max_timestamp;
            self.largest_timestamp = Some(TimestampOffset { timestamp, offset: last_offset });
        } else {
            self.largest_timestamp = Some(largest);
        }
        self.first_timestamp.get_or_insert(header.max_timestamp);
        if self.bytes_since_index_entry > interval {
            self.bytes_since_index_entry = 0;
            let relative = self.relative(last_offset);
            let position = u32::try_from(self.size).expect("a segment is smaller than 4 GiB");
            let largest = self.largest_timestamp.unwrap_or(TimestampOffset::NONE);
            let time_relative = self.relative_saturating(largest.offset);
            let indexes = self.indexes.as_mut().expect("the active indexes are loaded");
            indexes.offset.push(relative, position);
            indexes.time.maybe_push(largest.timestamp, time_relative);
        }
        self.size += bytes;
        self.bytes_since_index_entry += bytes;
    }
}

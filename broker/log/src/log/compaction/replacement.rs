//! Replaces a group of segments by one compacted segment.
//!
//! Guarantee: a crash at any point loses nothing. The steps are Kafka's
//! (`LocalLog.replaceSegments`), and each one is on disk before the next begins. The new files are
//! named `.cleaned` until they are complete, and then `.swap`. When a log is opened, it deletes
//! `.cleaned` files, and replaces old segments by `.swap` files ([`crate::log::open`]). An open
//! file stays readable when it is renamed, so readers use the new segment as soon as the old ones
//! are being deleted.

use super::Stage;
use crate::Defect;
use crate::aborted_transactions::{self, AbortedTransaction};
use crate::io::{FileId, IoOp, IoQueue};
use crate::log::{IoPurpose, Log};
use crate::segment::{Indexes, Segment, TimestampOffset, suffix};

/// The segment that a compaction is writing.
#[derive(Debug)]
pub(super) struct Output {
    pub segment: Segment,
    /// Its `.log` file.
    pub file: FileId,
    /// The aborted transactions whose markers are in the segment.
    pub aborted: Vec<AbortedTransaction>,
    /// The segments that it replaces.
    group: Vec<i64>,
    /// The end offset of the last of them.
    end: i64,
    /// The suffixes of its files.
    suffixes: Vec<&'static str>,
}

/// The last step of a replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    FilesWritten,
    NamedSwap,
    SwapSynced,
    OldDeleted,
    DeletionSynced,
    Renamed,
    RenameSynced,
}

impl Step {
    /// Whether the replacement will be finished, by recovery if necessary.
    pub fn is_final(self) -> bool {
        self != Step::FilesWritten
    }
}

impl Log {
    pub(super) fn create_output(&mut self, group: Vec<i64>, io: &mut IoQueue) {
        let base = group[0];
        let end = self.segment_end(group[group.len() - 1]);
        let mut segment = Segment::new(base, 0, self.now_ms);
        segment.indexes = Some(Indexes::default());
        segment.largest_timestamp = Some(TimestampOffset::NONE);
        segment.synced_to = end;
        segment.names_synced = false;
        let file = io.new_file();
        segment.log_file = Some(file);
        let path = self.path(base, suffix::LOG) + suffix::CLEANED;
        let suffixes = vec![suffix::LOG, suffix::INDEX, suffix::TIME_INDEX];
        if let Some(compaction) = &mut self.compaction {
            let aborted = Vec::new();
            compaction.output = Some(Output { segment, file, aborted, group, end, suffixes });
        }
        self.submit_compaction(IoOp::Open { file, path, create: true }, io);
        self.submit_compaction(IoOp::Truncate { file, len: 0 }, io);
    }

    /// All records are copied: syncs them, and writes the other files of the segment.
    pub(super) fn write_output_files(&mut self, io: &mut IoQueue) {
        let Some(compaction) = self.compaction.as_deref_mut() else { return };
        let Some(output) = &mut compaction.output else { return };
        compaction.stage = Stage::Replace(Step::FilesWritten);
        let (base, file) = (output.segment.base_offset, output.file);
        let largest = output.segment.largest_timestamp.unwrap_or(TimestampOffset::NONE);
        let relative = output.segment.relative_saturating(largest.offset);
        let indexes = output.segment.indexes.get_or_insert_default();
        indexes.time.maybe_push(largest.timestamp, relative);
        let mut files = vec![
            (suffix::INDEX, indexes.offset.encode()),
            (suffix::TIME_INDEX, indexes.time.encode()),
        ];
        if !output.aborted.is_empty() {
            output.suffixes.push(suffix::TXN_INDEX);
            files.push((suffix::TXN_INDEX, aborted_transactions::encode(&output.aborted)));
        }
        if !self.has(Defect::CompactionUnsynced) {
            self.submit_compaction(IoOp::Sync { file }, io);
        }
        for (suffix, data) in files {
            let path = self.path(base, suffix) + suffix::CLEANED;
            self.submit_compaction(IoOp::Replace { path, data }, io);
        }
    }

    /// Takes the step after `done`. Returns `false` if it has to wait for other operations on the
    /// old segments.
    pub(super) fn continue_replacement(&mut self, done: Step, io: &mut IoQueue) -> bool {
        let next = match done {
            Step::FilesWritten => {
                self.rename_output(suffix::CLEANED, suffix::SWAP, io);
                Step::NamedSwap
            }
            Step::NamedSwap => {
                self.sync_compaction_names(io);
                Step::SwapSynced
            }
            Step::SwapSynced => {
                if !self.can_replace_group() {
                    return false;
                }
                self.replace_group(io);
                Step::OldDeleted
            }
            Step::OldDeleted => {
                self.sync_compaction_names(io);
                Step::DeletionSynced
            }
            Step::DeletionSynced => {
                self.rename_output(suffix::SWAP, "", io);
                Step::Renamed
            }
            Step::Renamed => {
                self.sync_compaction_names(io);
                Step::RenameSynced
            }
            Step::RenameSynced => {
                self.finish_group(io);
                return true;
            }
        };
        if let Some(compaction) = &mut self.compaction {
            compaction.stage = Stage::Replace(next);
        }
        true
    }

    fn sync_compaction_names(&mut self, io: &mut IoQueue) {
        let path = self.dir.clone();
        self.submit_compaction(IoOp::SyncDir { path }, io);
    }

    fn output(&self) -> Option<&Output> {
        self.compaction.as_ref()?.output.as_ref()
    }

    fn rename_output(&mut self, from: &str, to: &str, io: &mut IoQueue) {
        let Some(Output { segment, suffixes, .. }) = self.output() else { return };
        let (base, suffixes) = (segment.base_offset, suffixes.clone());
        for suffix in suffixes {
            let path = self.path(base, suffix);
            let (from, to) = (format!("{path}{from}"), format!("{path}{to}"));
            self.submit_compaction(IoOp::Rename { from, to }, io);
        }
    }

    /// Whether no operation in progress will open or change the files of the old segments, or use
    /// their indexes for the new one.
    fn can_replace_group(&self) -> bool {
        self.output().is_some_and(|output| {
            output.group.iter().all(|base| {
                let segment = &self.segments[base];
                !self.index_loads.contains_key(base)
                    && !self.is_opening_segment(*base)
                    && !segment.sync_under_way
                    && segment.index_syncs_under_way == 0
            })
        })
    }

    /// Deletes the old segments, and uses the new one from now on. Reads in progress are restarted,
    /// because positions differ.
    fn replace_group(&mut self, io: &mut IoQueue) {
        let Some(Output { segment, aborted, group, end, .. }) = self.output() else { return };
        let (segment, aborted) = (segment.clone(), aborted.clone());
        let (group, base, end) = (group.clone(), segment.base_offset, *end);
        for read in self.reads.values_mut().filter(|read| (base..end).contains(&read.base)) {
            read.stale = true;
        }
        let bytes_before: u64 = group.iter().map(|base| self.segments[base].size).sum();
        let mut renames = 0;
        for old in group {
            let purpose = |to| IoPurpose::RenameReplaced { to };
            renames += self.rename_files_to_deleted(old, purpose, io);
        }
        if let Some(compaction) = &mut self.compaction {
            compaction.under_way += renames;
            compaction.bytes_before += bytes_before;
            compaction.bytes_after += segment.size;
        }
        self.retain_snapshots(|offset| offset <= base || offset >= end, io);
        // The cached batches still have the records of aborted transactions, which are no longer in
        // the index.
        self.tail.remove_below(end);
        self.aborted.replace(base..end, aborted);
        self.segments.insert(base, segment);
    }

    pub(in crate::log) fn on_replaced_file_renamed(&mut self, to: String) {
        self.on_segment_file_renamed(to);
        if let Some(compaction) = &mut self.compaction {
            compaction.under_way -= 1;
        }
    }

    /// The new segment has its final name, by which its file is opened from now on.
    fn finish_group(&mut self, io: &mut IoQueue) {
        let output = self.compaction.as_mut().and_then(|compaction| compaction.output.take());
        let Some(Output { segment, file, .. }) = output else { return };
        if let Some(segment) = self.segments.get_mut(&segment.base_offset) {
            segment.names_synced = true;
            segment.log_file = None;
        }
        self.submit(IoOp::Close { file }, IoPurpose::MustSucceed, io);
        self.start_next_group(io);
    }

    /// Ends the compaction, and deletes the files of its unfinished output. Groups that were
    /// replaced stay so.
    pub(super) fn abandon_compaction(&mut self, io: &mut IoQueue) {
        let Some(compaction) = self.compaction.as_deref_mut() else { return };
        compaction.stage = Stage::Abandon;
        let Some(output) = compaction.output.take() else { return };
        self.submit_compaction(IoOp::Close { file: output.file }, io);
        for suffix in [suffix::LOG, suffix::INDEX, suffix::TIME_INDEX, suffix::TXN_INDEX] {
            let path = self.path(output.segment.base_offset, suffix) + suffix::CLEANED;
            self.submit_compaction(IoOp::Delete { path }, io);
        }
    }

    /// Removes and returns the open file of an output that replaces nothing yet, after the log has
    /// failed.
    pub(in crate::log) fn take_unfinished_output(&mut self) -> Option<FileId> {
        let output = self.compaction.take()?.output?;
        let segment = self.segments.get(&output.segment.base_offset);
        let is_in_use = segment.is_some_and(|segment| segment.log_file == Some(output.file));
        (!is_in_use).then_some(output.file)
    }
}

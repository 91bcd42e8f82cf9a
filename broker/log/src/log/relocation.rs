//! What a replica needs to move to another log directory: its copy becomes the partition's log
//! there.

use super::{IoPurpose, Log};
use crate::io::{IoError, IoOp, IoQueue, Token};
use crate::segment::suffix;
use crate::types::Event;

impl Log {
    /// Whether this log submitted the operation, and its result is missing.
    pub fn awaits(&self, token: Token) -> bool {
        self.pending_io.contains_key(&token)
    }

    /// Whether the log is open and has no operation in progress.
    pub fn is_idle(&self) -> bool {
        self.is_ready() && self.pending_io.is_empty()
    }

    /// The offset below which `copy` has the same records as this log. `None`: they have no leader
    /// epoch in common.
    pub fn common_end_offset(&self, copy: &Log) -> Option<i64> {
        let is_known =
            |epoch: &i32| self.epochs.entries().iter().any(|entry| entry.epoch == *epoch);
        let epoch = copy.epochs.entries().iter().rev().map(|entry| entry.epoch).find(is_known)?;
        Some(self.end_offset_for_epoch(epoch).1.min(copy.end_offset_for_epoch(epoch).1))
    }

    /// Takes over what the batches do not say from the log that this copy replaces. Both end at the
    /// same offset.
    pub fn take_over(&mut self, replaced: &Log, io: &mut IoQueue) {
        self.set_high_watermark(replaced.high_watermark);
        self.set_log_start_offset(replaced.log_start_offset, io);
        if self.producers.len() < replaced.producers.len() {
            cov_mark::hit!(moved_log_lacks_a_producer);
        }
        // The copy begins at the log start offset. A producer may still retry a batch before that.
        self.producers.clone_from(&replaced.producers);
        // A leader has an epoch before it has appended a record in it, and Kafka's compaction may
        // have removed the first batch of one.
        if self.epochs != replaced.epochs {
            self.epochs.clone_from(&replaced.epochs);
            self.save_epochs(self.log_start_offset, io);
        }
    }

    /// The log's directory was renamed to `dir` while the log was idle.
    pub fn renamed(&mut self, dir: &str, io: &mut IoQueue) {
        assert!(self.is_idle(), "{}: renamed while operations are in progress", self.dir);
        let from = std::mem::replace(&mut self.dir, dir.to_owned());
        self.deleted_files.renamed(&from, dir);
        // The storage can close the descriptor of an index, and then opens the file again by its
        // path.
        let base = self.active_base();
        let Some(mut files) = self.active().index_files.take() else { return };
        for (index, suffix) in files.iter_mut().zip([suffix::INDEX, suffix::TIME_INDEX]) {
            self.submit(IoOp::Close { file: index.file }, IoPurpose::MustSucceed, io);
            index.file = io.new_file();
            let op = IoOp::Open { file: index.file, path: self.path(base, suffix), create: false };
            self.submit(op, IoPurpose::MustSucceed, io);
        }
        self.active().index_files = Some(files);
    }

    /// The log's directory has failed: fails all reads, and closes the files without writing.
    /// [`Event::Closed`] follows.
    pub fn abandon(&mut self, error: &IoError, io: &mut IoQueue, events: &mut Vec<Event>) {
        self.fail(error.clone());
        self.close(io);
        events.append(&mut self.events);
    }
}

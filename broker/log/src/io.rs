//! The interface between a log and its storage: the operations that a log submits, and their
//! results.
//!
//! A log does no file IO. It submits an [`IoOp`] with a [`Token`] and continues; its caller
//! executes the operation and later passes the [`IoResult`] for that token to the log, exactly
//! once. Operations on one [`FileId`] complete in the order of submission, and after one of them
//! fails, all later ones fail too. Operations on different files or on paths are unordered: to
//! order them, wait for the completion of the first.
//!
//! Durability: `Append`, `WriteAt` and `Truncate` only reach the page cache. `Sync` makes a file's
//! content durable, `SyncDir` makes file names durable, and `Replace` both. Paths are relative to
//! the node's log directory; [`crate::directories`] says how a path names one of several.

use bytes::Bytes;
use smallvec::SmallVec;
use wire::batch::{Batch, InvalidRecord, RecordError, UnvalidatedBatch};
use wire::memory::MemoryCounter;

use crate::batch_search::{BatchSearch, FoundTimestamp};
use crate::compactor::{CompactedChunk, CompactionStep};

/// Identifies a submitted operation. Unique within a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// Identifies an open file. Assigned by the log, unique within a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileId(pub u64);

/// The buffers of one contiguous write. A patched batch header and the unchanged rest need not be
/// copied together.
pub type Parts = SmallVec<Bytes, 4>;

#[derive(Clone, Debug)]
pub enum IoOp {
    /// Lists a directory, sorted by name. Returns [`IoResult::Listed`].
    List {
        dir: String,
    },
    /// Creates a directory and its parents, and makes its name durable. Succeeds if it exists.
    CreateDir {
        path: String,
    },
    /// Deletes a directory and its content. Succeeds if it does not exist.
    DeleteDir {
        path: String,
    },
    /// Opens a file for reading and writing. Returns [`IoResult::Opened`].
    Open {
        file: FileId,
        path: String,
        create: bool,
    },
    /// Closes a file after its earlier operations.
    Close {
        file: FileId,
    },
    /// Writes the buffers at `at`, which is the current end of the file.
    Append {
        file: FileId,
        at: u64,
        parts: Parts,
    },
    /// Overwrites bytes of the file, or extends it.
    WriteAt {
        file: FileId,
        at: u64,
        data: Bytes,
    },
    /// Reads up to `len` bytes. Returns [`IoResult::Data`], which is shorter only at the end of the
    /// file.
    Read {
        file: FileId,
        at: u64,
        len: u32,
    },
    /// Makes the file's content and length durable.
    Sync {
        file: FileId,
    },
    /// Truncates the file to `len` bytes, or extends it with zeros.
    Truncate {
        file: FileId,
        len: u64,
    },
    /// Makes the file names in a directory durable.
    SyncDir {
        path: String,
    },
    Rename {
        from: String,
        to: String,
    },
    /// Deletes a file. Succeeds if it does not exist.
    Delete {
        path: String,
    },
    /// Reads a whole small file. Returns [`IoResult::Data`], or fails with `NotFound`.
    ReadFile {
        path: String,
    },
    /// Returns [`IoResult::Space`] of the file system that has the directory.
    Space {
        dir: String,
    },
    /// Atomically creates or replaces a small file: writes and syncs a temporary file, renames it,
    /// syncs the directory. After a crash the file has its old or its new content, and a `.tmp`
    /// file may be left over.
    Replace {
        path: String,
        data: Bytes,
    },
    /// Validates the records of a batch and changes their compression if the topic has its own,
    /// which can take as long as a disk operation. Returns [`IoResult::Validated`] with the batch
    /// to append.
    Validate(Box<UnvalidatedBatch>),
    /// Searches the records of a batch for a timestamp, which can take as long. Returns
    /// [`IoResult::Found`].
    Search(BatchSearch),
    /// Compacts a chunk of a segment, which can take as long. Returns [`IoResult::Compacted`].
    Compact(Box<CompactionStep>),
}

impl IoOp {
    /// The open file of the operation. Operations on the same file are ordered.
    pub fn file(&self) -> Option<FileId> {
        match self {
            IoOp::Open { file, .. }
            | IoOp::Close { file }
            | IoOp::Append { file, .. }
            | IoOp::WriteAt { file, .. }
            | IoOp::Read { file, .. }
            | IoOp::Sync { file }
            | IoOp::Truncate { file, .. } => Some(*file),
            _ => None,
        }
    }

    /// The path of an operation that is not on an open file.
    pub fn path(&self) -> Option<&str> {
        match self {
            IoOp::List { dir: path }
            | IoOp::Space { dir: path }
            | IoOp::CreateDir { path }
            | IoOp::DeleteDir { path }
            | IoOp::SyncDir { path }
            | IoOp::Rename { from: path, .. }
            | IoOp::Delete { path }
            | IoOp::ReadFile { path }
            | IoOp::Replace { path, .. } => Some(path),
            _ => None,
        }
    }
}

#[derive(Clone, Debug)]
pub enum IoResult {
    Done,
    Opened {
        len: u64,
    },
    Listed(Vec<DirEntry>),
    /// The size of a file system, and how much of it this process can still write.
    Space {
        total_bytes: u64,
        usable_bytes: u64,
    },
    Data(Bytes),
    Validated(Result<Batch, InvalidRecord>),
    Found(Result<Option<FoundTimestamp>, RecordError>),
    Compacted(Box<CompactedChunk>),
    Failed(IoError),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirEntry {
    pub name: String,
    pub is_dir: bool,
    pub len: u64,
    /// When its content was last changed, if the storage knows it.
    pub modified_ms: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct IoError {
    pub kind: IoErrorKind,
    /// The failed operation, its path and the cause, for the operator.
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoErrorKind {
    NotFound,
    NoSpace,
    /// An earlier operation on this file failed.
    Poisoned,
    /// The log cannot read the content of a file, and has not changed it: another message format,
    /// or damage.
    Unreadable,
    Other,
}

/// Collects the operations that logs and the node submit; the caller drains it after each step.
#[derive(Debug, Default)]
pub struct IoQueue {
    next_token: u64,
    next_file: u64,
    submitted: Vec<(Token, IoOp)>,
    /// Counts the buffers that logs allocate for cached batches.
    pub memory: MemoryCounter,
    /// Counts the records that were replicated from a leader and whose append has not completed.
    pub unwritten_replicated: MemoryCounter,
}

impl IoQueue {
    pub fn submit(&mut self, op: IoOp) -> Token {
        self.next_token += 1;
        let token = Token(self.next_token);
        self.submitted.push((token, op));
        token
    }

    /// The token of the last submitted operation; `Token(0)` before the first.
    pub fn last_token(&self) -> Token {
        Token(self.next_token)
    }

    pub fn new_file(&mut self) -> FileId {
        self.next_file += 1;
        FileId(self.next_file)
    }

    /// Removes and returns the submitted operations in order.
    pub fn drain(&mut self) -> std::vec::Drain<'_, (Token, IoOp)> {
        self.submitted.drain(..)
    }

    pub fn is_empty(&self) -> bool {
        self.submitted.is_empty()
    }
}

//! Performs each storage operation, or fails it.
//!
//! Guarantee: the same kinds of results and errors as the real storage (`server::storage`);
//! messages name the path inside the log directory.

use super::file::File;
use super::names::{Entry, StorageError};
use super::{Disk, OpenFile};
use bytes::Bytes;
use log::io::{DirEntry, FileId, IoError, IoErrorKind, IoOp, IoResult};
use scenario::FailingOp;
use std::sync::Arc;
use wire::batch::{Compressor, Decompressor};

/// The maximum file offset.
const OFFSET_MAX: u64 = i64::MAX as u64;
/// The maximum file size of ext4 with 4 KiB blocks. Larger files fail with ENOSPC, as in the real
/// storage.
const FILE_BYTES_MAX: u64 = (1 << 44) - 4096;
const VOLUME_BYTES: u64 = 1 << 40;
const INPUT_OUTPUT: StorageError = StorageError::Other("input/output error");
const INVALID: StorageError = StorageError::Other("invalid argument");

impl Disk {
    pub(super) fn perform(&mut self, op: IoOp) -> IoResult {
        match op {
            IoOp::Open { file, path, create } => self.open(file, path, create),
            IoOp::Close { file } => {
                self.open.remove(&file);
                IoResult::Done
            }
            // These are no operations on the disk, but the real storage executes them too.
            IoOp::Validate(batch) => {
                let (mut unpack, mut pack) = (Decompressor::default(), Compressor::default());
                IoResult::Validated(batch.validate(&mut unpack, &mut pack))
            }
            IoOp::Search(search) => IoResult::Found(search.run()),
            IoOp::Compact(step) => IoResult::Compacted(Box::new(step.run())),
            op => match op.file() {
                Some(file) => self.on_file(file, op),
                None => self.on_path(&op),
            },
        }
    }

    fn open(&mut self, id: FileId, path: String, create: bool) -> IoResult {
        match self.open_inode(&path, create) {
            Ok(inode) => {
                let len = self.state.files[&inode].len();
                self.open.insert(id, OpenFile { inode, path, failed: false });
                IoResult::Opened { len }
            }
            Err(error) => failed("open", &path, error),
        }
    }

    fn open_inode(&mut self, path: &str, create: bool) -> Result<u64, StorageError> {
        check_path(path)?;
        match self.state.names.file(path) {
            Err(StorageError::NotFound) if create => self.make_file(path),
            found => found,
        }
    }

    fn make_file(&mut self, path: &str) -> Result<u64, StorageError> {
        let entry_name = self.state.names.entry_name(path)?;
        self.check_space()?;
        let inode = self.state.names.make_file(entry_name);
        self.state.files.insert(inode, Arc::default());
        Ok(inode)
    }

    fn check_space(&mut self) -> Result<(), StorageError> {
        if self.full {
            self.stats.no_space += 1;
            return Err(StorageError::NoSpace);
        }
        Ok(())
    }

    fn on_file(&mut self, id: FileId, op: IoOp) -> IoResult {
        let action = match &op {
            IoOp::Append { .. } => "append to",
            IoOp::WriteAt { .. } => "write to",
            IoOp::Read { .. } => "read",
            IoOp::Sync { .. } => "sync",
            _ => "truncate",
        };
        let inode = match self.open.get(&id) {
            None => {
                let message = format!("cannot {action} file {}: it is not open", id.0);
                return IoResult::Failed(IoError { kind: IoErrorKind::Poisoned, message });
            }
            Some(open) if open.failed => {
                let message =
                    format!("cannot {action} {}: an earlier operation on it failed", open.path);
                return IoResult::Failed(IoError { kind: IoErrorKind::Poisoned, message });
            }
            Some(open) => open.inode,
        };
        self.on_inode(inode, op).unwrap_or_else(|error| {
            let open = self.open.get_mut(&id).expect("checked above");
            open.failed = true;
            failed(action, &open.path, error)
        })
    }

    fn on_inode(&mut self, inode: u64, op: IoOp) -> Result<IoResult, StorageError> {
        match op {
            // An append seeks first, even without data.
            IoOp::Append { at, .. } if at > OFFSET_MAX => return Err(INVALID),
            IoOp::Append { at, parts, .. } => self.write(inode, at, &parts)?,
            IoOp::WriteAt { at, data, .. } => self.write(inode, at, &[data])?,
            IoOp::Read { at, len, .. } => {
                if at > OFFSET_MAX && len > 0 {
                    return Err(INVALID);
                }
                self.take_injected_error(FailingOp::Read)?;
                return Ok(IoResult::Data(self.file(inode).cached().read(at, u64::from(len))));
            }
            IoOp::Sync { .. } => {
                if let Err(error) = self.take_injected_error(FailingOp::Sync) {
                    self.file_mut(inode).drop_dirty();
                    return Err(error);
                }
                self.stats.syncs += 1;
                self.file_mut(inode).sync();
            }
            IoOp::Truncate { len, .. } => {
                if len > OFFSET_MAX {
                    return Err(INVALID);
                }
                if len > FILE_BYTES_MAX {
                    return Err(StorageError::NoSpace);
                }
                self.take_injected_error(FailingOp::Write)?;
                if len > self.file(inode).len() {
                    self.check_space()?;
                }
                self.file_mut(inode).set_len(len);
            }
            other => unreachable!("not an operation on an open file: {other:?}"),
        }
        Ok(IoResult::Done)
    }

    fn write(&mut self, inode: u64, at: u64, parts: &[Bytes]) -> Result<(), StorageError> {
        let len: u64 = parts.iter().map(|part| part.len() as u64).sum();
        if len == 0 {
            return Ok(());
        }
        if at > OFFSET_MAX {
            return Err(INVALID);
        }
        if at + len > FILE_BYTES_MAX {
            return Err(StorageError::NoSpace);
        }
        let mut error = self.take_injected_error(FailingOp::Write);
        if error.is_ok() && at + len > self.file(inode).len() {
            error = self.check_space();
        }
        // A failed write may be partial.
        let count = if error.is_ok() { len } else { self.crashes.prefix(len) };
        self.write_prefix(inode, at, parts, count);
        error
    }

    /// Writes the first `count` bytes of the parts.
    pub(super) fn write_prefix(&mut self, inode: u64, at: u64, parts: &[Bytes], count: u64) {
        let mut left = count as usize;
        let prefixes = parts.iter().map(|part| {
            let prefix = &part[..part.len().min(left)];
            left -= prefix.len();
            prefix
        });
        self.file_mut(inode).write(at, prefixes);
        self.stats.bytes_written += count;
    }

    fn file(&self, inode: u64) -> &File {
        &self.state.files[&inode]
    }

    pub(super) fn file_mut(&mut self, inode: u64) -> &mut File {
        Arc::make_mut(self.state.files.get_mut(&inode).expect("a file is kept while in use"))
    }

    /// Fails once for each injected error of this kind.
    fn take_injected_error(&mut self, kind: FailingOp) -> Result<(), StorageError> {
        let armed = &mut self.failing[kind as usize];
        if *armed == 0 {
            return Ok(());
        }
        *armed -= 1;
        match kind {
            FailingOp::Write => self.stats.writes_failed += 1,
            FailingOp::Read => self.stats.reads_failed += 1,
            FailingOp::Sync => self.stats.syncs_failed += 1,
        }
        Err(INPUT_OUTPUT)
    }

    fn on_path(&mut self, op: &IoOp) -> IoResult {
        let (action, path) = match op {
            IoOp::List { dir } => ("list", dir),
            IoOp::Space { dir } => ("read the free space of", dir),
            IoOp::CreateDir { path } => ("create the directory", path),
            IoOp::DeleteDir { path } => ("delete the directory", path),
            IoOp::SyncDir { path } => ("sync the directory", path),
            IoOp::Rename { from, .. } => ("rename", from),
            IoOp::Delete { path } => ("delete", path),
            IoOp::ReadFile { path } => ("read", path),
            IoOp::Replace { path, .. } => ("replace", path),
            other => unreachable!("not an operation on a path: {other:?}"),
        };
        let result = check_path(path).and_then(|()| match op {
            IoOp::List { dir } => self.list(dir),
            IoOp::Space { dir } => self.state.names.directory(dir).map(|_| {
                let usable_bytes = if self.full { 0 } else { VOLUME_BYTES };
                IoResult::Space { total_bytes: VOLUME_BYTES, usable_bytes }
            }),
            IoOp::CreateDir { path } => self.create_dir(path),
            IoOp::DeleteDir { path } => {
                ignore_not_found(self.state.names.delete_directory(path, &mut || true))
            }
            IoOp::SyncDir { path } => self.sync_dir(path),
            IoOp::Rename { from, to } => {
                check_path(to)?;
                self.state.names.rename(from, to).map(|()| IoResult::Done)
            }
            IoOp::Delete { path } => ignore_not_found(self.state.names.delete_file(path)),
            IoOp::ReadFile { path } => {
                let inode = self.state.names.file(path)?;
                self.take_injected_error(FailingOp::Read)?;
                Ok(IoResult::Data(self.file(inode).cached().read(0, u64::MAX)))
            }
            IoOp::Replace { path, data } => self.replace(path, data),
            other => unreachable!("not an operation on a path: {other:?}"),
        });
        self.sweep_if_due();
        result.unwrap_or_else(|error| failed(action, path, error))
    }

    fn list(&self, path: &str) -> Result<IoResult, StorageError> {
        let names = &self.state.names;
        let entries = names.live(names.directory(path)?).iter().map(|(name, entry)| {
            let (is_dir, len) = match entry {
                Entry::File(inode) => (false, self.file(*inode).len()),
                Entry::Directory(_) => (true, 0),
            };
            DirEntry { name: name.to_string(), is_dir, len, modified_ms: None }
        });
        Ok(IoResult::Listed(entries.collect()))
    }

    /// Only the last directory becomes durable: only its parent is synced.
    fn create_dir(&mut self, path: &str) -> Result<IoResult, StorageError> {
        match self.state.names.directory(path) {
            Err(StorageError::NotFound) => {
                self.check_space()?;
                self.state.names.make_directories(path)?;
            }
            found => drop(found?),
        }
        if let Ok(entry_name) = self.state.names.entry_name(path) {
            self.state.names.sync_name(&entry_name);
        }
        Ok(IoResult::Done)
    }

    fn sync_dir(&mut self, path: &str) -> Result<IoResult, StorageError> {
        match self.state.names.entry(path)? {
            Entry::Directory(inode) => self.state.names.sync(inode),
            // Linux can sync anything that can be opened.
            Entry::File(inode) => self.file_mut(inode).sync(),
        }
        Ok(IoResult::Done)
    }

    fn replace(&mut self, path: &str, data: &Bytes) -> Result<IoResult, StorageError> {
        let entry_name = self.state.names.entry_name(path)?;
        let temporary = format!("{path}.tmp");
        let inode = self.make_temporary(&temporary)?;
        self.write(inode, 0, std::slice::from_ref(data))?;
        self.file_mut(inode).sync();
        self.state.names.rename(&temporary, path)?;
        self.state.names.sync_name(&entry_name);
        Ok(IoResult::Done)
    }

    /// Creates an empty file to be renamed later, or truncates a leftover one.
    pub(super) fn make_temporary(&mut self, path: &str) -> Result<u64, StorageError> {
        match self.state.names.file(path) {
            Ok(inode) => {
                self.file_mut(inode).set_len(0);
                Ok(inode)
            }
            Err(StorageError::NotFound) => self.make_file(path),
            Err(error) => Err(error),
        }
    }
}

/// Rejects a path outside the log directory.
pub(super) fn check_path(path: &str) -> Result<(), StorageError> {
    if path.starts_with('/') || path.split('/').any(|part| part == "..") {
        return Err(StorageError::Other("the path is outside the data directory"));
    }
    Ok(())
}

fn ignore_not_found(result: Result<(), StorageError>) -> Result<IoResult, StorageError> {
    match result {
        Ok(()) | Err(StorageError::NotFound) => Ok(IoResult::Done),
        Err(error) => Err(error),
    }
}

fn failed(action: &str, path: &str, error: StorageError) -> IoResult {
    let (kind, why) = match error {
        StorageError::NotFound => (IoErrorKind::NotFound, "no such file or directory"),
        StorageError::NoSpace => (IoErrorKind::NoSpace, "no space left on device"),
        StorageError::Other(why) => (IoErrorKind::Other, why),
    };
    IoResult::Failed(IoError { kind, message: format!("cannot {action} {path}: {why}") })
}

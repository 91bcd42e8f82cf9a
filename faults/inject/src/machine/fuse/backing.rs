//! The operations of a FUSE file system on its backing directory.
//!
//! Results and errors are those of the file system below. Nothing is cached, so that the backing
//! directory may be changed while no process has files open.

use super::inodes::{Entry, Handle, Inode, Inodes, key_of};
use super::rules::{Key, OperationKind, Outcome, Rules};
use super::unsynced_writes::UnsyncedWrites;
use fuser::{
    Errno, FileAttr, FileHandle, FileType, INodeNo, OpenFlags, RenameFlags, SetAttr, TimeOrNow,
};
use rustix::fs::{AtFlags, Gid, Mode, OFlags, RenameFlags as Rename, Timespec, Timestamps, Uid};
use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{DirEntryExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

/// The file that only probes use. It is in no directory listing, and not in the backing directory.
pub const PROBE_FILE: &str = ".highwater-probe";

type Reply<T> = Result<T, Errno>;

#[derive(Debug)]
pub struct Backing {
    pub inodes: Inodes,
    pub rules: Arc<Rules>,
    pub unsynced: UnsyncedWrites,
    /// The path of the probes' file.
    probe: PathBuf,
}

impl Backing {
    pub fn new(backing: &Path, probe: PathBuf, rules: Arc<Rules>) -> io::Result<Backing> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root = File::from(rustix::fs::open(backing, flags, Mode::empty())?);
        Ok(Backing {
            inodes: Inodes::new(root)?,
            rules,
            unsynced: UnsyncedWrites::default(),
            probe,
        })
    }

    pub fn inode(&self, number: INodeNo) -> Reply<Arc<Inode>> {
        self.inodes.inode(number.0).ok_or(Errno::ESTALE)
    }

    pub fn file(&self, handle: FileHandle) -> Reply<Arc<Handle>> {
        self.inodes.file(handle.0).ok_or(Errno::EBADF)
    }

    pub fn decide(&self, operation: OperationKind, inode: &Inode) -> (Duration, Outcome) {
        self.decide_named(operation, inode.key, inode.is_probe, || inode.name(&self.inodes.root()))
    }

    pub fn decide_named(
        &self,
        operation: OperationKind,
        key: Key,
        is_probe: bool,
        name: impl FnOnce() -> String,
    ) -> (Duration, Outcome) {
        self.rules.decide(operation, key, is_probe, name)
    }

    /// The same for creating, renaming or deleting a name.
    pub fn decide_name(&self, parent: &Inode, name: &OsStr) -> (Duration, Outcome) {
        let whole = || {
            let parent = parent.name(&self.inodes.root());
            Path::new(&parent).join(name).display().to_string()
        };
        self.decide_named(OperationKind::ChangeName, parent.key, false, whole)
    }

    pub fn lookup(&self, parent: INodeNo, name: &OsStr) -> Reply<(Arc<Inode>, FileAttr)> {
        let parent = self.inode(parent)?;
        let is_probe = parent.number == INodeNo::ROOT.0 && name == PROBE_FILE;
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let opened = match is_probe {
            true => rustix::fs::open(&self.probe, flags, Mode::empty()),
            false => rustix::fs::openat(&parent.file, name, flags, Mode::empty()),
        };
        let file = File::from(opened.map_err(errno)?);
        let metadata = file.metadata()?;
        let inode = self.inodes.looked_up(file, &metadata, is_probe);
        let attr = attributes(inode.number, &metadata);
        Ok((inode, attr))
    }

    pub fn set_attributes(
        &self,
        number: INodeNo,
        set: &SetAttr,
        handle: Option<FileHandle>,
    ) -> Reply<FileAttr> {
        let inode = self.inode(number)?;
        let path = inode.path();
        if let Some(mode) = set.mode {
            rustix::fs::chmod(&path, permissions(mode)).map_err(errno)?;
        }
        if set.uid.is_some() || set.gid.is_some() {
            let (owner, group) = (set.uid.map(Uid::from_raw), set.gid.map(Gid::from_raw));
            rustix::fs::chownat(rustix::fs::CWD, &path, owner, group, AtFlags::empty())
                .map_err(errno)?;
        }
        if let Some(len) = set.size {
            let handle = handle.and_then(|handle| self.inodes.file(handle.0));
            match handle {
                Some(handle) => handle.file.set_len(len)?,
                None => File::options().write(true).open(&path)?.set_len(len)?,
            }
            self.unsynced.length_changed(&inode, len);
        }
        if set.atime.is_some() || set.mtime.is_some() {
            let times = Timestamps {
                last_access: timespec(set.atime),
                last_modification: timespec(set.mtime),
            };
            rustix::fs::utimensat(rustix::fs::CWD, &path, &times, AtFlags::empty())
                .map_err(errno)?;
        }
        Ok(attributes(inode.number, &inode.file.metadata()?))
    }

    pub fn open(&self, number: INodeNo, flags: OpenFlags) -> Reply<u64> {
        let inode = self.inode(number)?;
        // The kernel handles O_CREAT, O_APPEND and the rest.
        let kept = OFlags::RWMODE | OFlags::DSYNC | OFlags::SYNC;
        let flags = (OFlags::from_bits_retain(flags.0 as u32) & kept) | OFlags::CLOEXEC;
        let file = rustix::fs::open(inode.path(), flags, Mode::empty()).map_err(errno)?;
        Ok(self.inodes.open_file(File::from(file), inode))
    }

    pub fn create(
        &self,
        parent: INodeNo,
        name: &OsStr,
        mode: fuser::Mode,
        flags: OpenFlags,
    ) -> Reply<(FileAttr, u64)> {
        let directory = self.inode(parent)?;
        let kept = OFlags::RWMODE | OFlags::EXCL | OFlags::TRUNC | OFlags::DSYNC | OFlags::SYNC;
        let flags = (OFlags::from_bits_retain(flags.0 as u32) & kept)
            | OFlags::CREATE
            | OFlags::NOFOLLOW
            | OFlags::CLOEXEC;
        let mode = permissions(mode);
        let file = rustix::fs::openat(&directory.file, name, flags, mode).map_err(errno)?;
        let (inode, attr) = self.lookup(parent, name)?;
        self.unsynced.file_created(&inode);
        Ok((attr, self.inodes.open_file(File::from(file), inode)))
    }

    pub fn read(&self, handle: FileHandle, at: u64, len: u32) -> Reply<Vec<u8>> {
        let handle = self.file(handle)?;
        let mut data = vec![0; len as usize];
        let mut done = 0;
        while done < data.len() {
            match handle.file.read_at(&mut data[done..], at + done as u64) {
                Ok(0) => break,
                Ok(count) => done += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
        data.truncate(done);
        Ok(data)
    }

    pub fn write(&self, handle: FileHandle, at: u64, data: &[u8]) -> Reply<u32> {
        let handle = self.file(handle)?;
        self.unsynced.write_begins(&handle.inode, at, data.len() as u64)?;
        handle.file.write_all_at(data, at)?;
        Ok(data.len() as u32)
    }

    pub fn fsync(&self, handle: FileHandle, data_only: bool, outcome: Outcome) -> Reply<()> {
        let handle = self.file(handle)?;
        if outcome == Outcome::ErrorAndLoss {
            self.unsynced.lose(&handle.inode, &handle.file)?;
            return Err(Errno::EIO);
        }
        // Read before the sync, which may not include later writes.
        let len = handle.file.metadata()?.len();
        if data_only {
            handle.file.sync_data()?
        } else {
            handle.file.sync_all()?
        }
        self.unsynced.file_synced(&handle.inode, len);
        Ok(())
    }

    pub fn make_directory(
        &self,
        parent: INodeNo,
        name: &OsStr,
        mode: fuser::Mode,
    ) -> Reply<FileAttr> {
        let directory = self.inode(parent)?;
        rustix::fs::mkdirat(&directory.file, name, permissions(mode)).map_err(errno)?;
        self.lookup(parent, name).map(|(_, attr)| attr)
    }

    pub fn remove(&self, parent: INodeNo, name: &OsStr, flags: AtFlags) -> Reply<()> {
        let parent = self.inode(parent)?;
        let named = named(&parent, name);
        rustix::fs::unlinkat(&parent.file, name, flags).map_err(errno)?;
        self.name_removed(named)
    }

    /// `file`: what the name stood for.
    fn name_removed(&self, file: Option<File>) -> Reply<()> {
        let Some(metadata) = file.map(|file| file.metadata()).transpose()? else { return Ok(()) };
        if metadata.nlink() == 0 {
            self.unsynced.file_deleted(key_of(&metadata));
        }
        Ok(())
    }

    pub fn rename(
        &self,
        (parent, name): (INodeNo, &OsStr),
        (to_parent, to_name): (INodeNo, &OsStr),
        flags: RenameFlags,
    ) -> Reply<()> {
        let (from, to) = (self.inode(parent)?, self.inode(to_parent)?);
        let flags = Rename::from_bits_retain(flags.bits());
        let replaced = named(&to, to_name);
        rustix::fs::renameat_with(&from.file, name, &to.file, to_name, flags).map_err(errno)?;
        self.name_removed(replaced)
    }

    pub fn list(&self, number: INodeNo) -> Reply<u64> {
        let inode = self.inode(number)?;
        let entry = |name: &str| Entry {
            number: inode.number,
            kind: FileType::Directory,
            name: name.into(),
        };
        let mut entries = vec![entry("."), entry("..")];
        for below in std::fs::read_dir(inode.path())? {
            let below = below?;
            let kind = below.file_type().ok().and_then(FileType::from_std);
            let Some(kind) = kind else { continue };
            entries.push(Entry { number: below.ino(), kind, name: below.file_name() });
        }
        Ok(self.inodes.open_directory(entries))
    }
}

fn permissions(mode: fuser::Mode) -> Mode {
    Mode::from_raw_mode(mode.bits().into())
}

/// The file with this name, if there is one.
fn named(parent: &Inode, name: &OsStr) -> Option<File> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rustix::fs::openat(&parent.file, name, flags, Mode::empty()).ok().map(File::from)
}

pub fn errno(error: rustix::io::Errno) -> Errno {
    Errno::from_i32(error.raw_os_error())
}

pub fn attributes(number: u64, metadata: &Metadata) -> FileAttr {
    let time = |seconds: i64, nanos: i64| {
        UNIX_EPOCH + Duration::new(seconds.max(0) as u64, nanos.clamp(0, 999_999_999) as u32)
    };
    let changed = time(metadata.ctime(), metadata.ctime_nsec());
    FileAttr {
        ino: INodeNo(number),
        size: metadata.len(),
        blocks: metadata.blocks(),
        atime: time(metadata.atime(), metadata.atime_nsec()),
        mtime: time(metadata.mtime(), metadata.mtime_nsec()),
        ctime: changed,
        crtime: changed,
        kind: FileType::from_std(metadata.file_type()).unwrap_or(FileType::RegularFile),
        perm: (metadata.mode() & 0o7777) as u16,
        nlink: metadata.nlink() as u32,
        uid: metadata.uid(),
        gid: metadata.gid(),
        rdev: metadata.rdev() as u32,
        blksize: metadata.blksize() as u32,
        flags: 0,
    }
}

fn timespec(time: Option<TimeOrNow>) -> Timespec {
    match time {
        None => Timespec { tv_sec: 0, tv_nsec: rustix::fs::UTIME_OMIT },
        Some(TimeOrNow::Now) => Timespec { tv_sec: 0, tv_nsec: rustix::fs::UTIME_NOW },
        Some(TimeOrNow::SpecificTime(time)) => {
            let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
            Timespec { tv_sec: since.as_secs() as i64, tv_nsec: since.subsec_nanos().into() }
        }
    }
}

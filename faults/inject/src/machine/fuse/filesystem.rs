//! The FUSE requests of the kernel: each is carried out in the backing directory, or delayed or
//! failed by a rule.
//!
//! A delayed operation does not block others. Links, special files and extended attributes are not
//! supported, because no broker uses them.

use super::backing::{Backing, attributes, errno};
use super::rules::{OperationKind, Outcome};
use fuser::{
    Errno, FileHandle, Filesystem, FopenFlags, Generation, INodeNo, LockOwner, Mode, OpenFlags,
    Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry,
    ReplyOpen, ReplyStatfs, ReplyWrite, Request, SecurityContext, SetAttr, WriteFlags,
};
use rustix::fs::{AtFlags, FallocateFlags};
use std::ffi::OsStr;
use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

/// The kernel must not cache attributes, because the backing directory may be changed.
const NO_CACHE: Duration = Duration::ZERO;
const GENERATION: Generation = Generation(0);

#[derive(Debug)]
pub struct PassThrough(pub Arc<Backing>);

impl PassThrough {
    /// Carries out an operation after a delay, on a thread of its own.
    fn after(&self, delay: Duration, act: impl FnOnce(&Backing) + Send + 'static) {
        if delay.is_zero() {
            return act(&self.0);
        }
        let shared = self.0.clone();
        let due = std::time::Instant::now() + delay;
        let wait = move || {
            while let Some(left) = due.checked_duration_since(std::time::Instant::now()) {
                std::thread::park_timeout(left);
            }
            act(&shared);
        };
        // If no thread can be started, the request is dropped with the closure, which responds to
        // it with EIO.
        let _ = std::thread::Builder::new().name("slow".to_string()).spawn(wait);
    }
}

/// Responds to a request with its result.
macro_rules! answer {
    ($reply:expr, $result:expr, |$value:pat_param| $good:expr) => {
        match $result {
            Ok($value) => $good,
            Err(error) => $reply.error(error),
        }
    };
}

/// Carries out an operation, or fails it, as the rules have decided.
macro_rules! decided {
    ($self:expr, $reply:expr, $decided:expr, |$shared:pat_param| $act:expr) => {{
        let (delay, outcome) = $decided;
        $self.after(delay, move |$shared| match outcome {
            Outcome::Error | Outcome::ErrorAndLoss => $reply.error(Errno::EIO),
            Outcome::Success => $act,
        })
    }};
}

/// The value of a result, or responds to the request with the error.
macro_rules! or_error {
    ($reply:expr, $result:expr) => {
        match $result {
            Ok(value) => value,
            Err(error) => return $reply.error(error),
        }
    };
}

impl Filesystem for PassThrough {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        answer!(reply, self.0.lookup(parent, name), |(_, attr)| {
            reply.entry(&NO_CACHE, &attr, GENERATION)
        });
    }

    fn forget(&self, _: &Request, number: INodeNo, lookups: u64) {
        self.0.inodes.forget(number.0, lookups);
    }

    fn getattr(&self, _: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let inode = or_error!(reply, self.0.inode(number));
        answer!(reply, inode.file.metadata().map_err(Errno::from), |metadata| {
            reply.attr(&NO_CACHE, &attributes(inode.number, &metadata))
        });
    }

    fn setattr(
        &self,
        _: &Request,
        number: INodeNo,
        set: SetAttr,
        handle: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let inode = or_error!(reply, self.0.inode(number));
        // Only a change of the length counts as a write.
        let decided = match set.size {
            Some(_) => self.0.decide(OperationKind::Write, &inode),
            None => (Duration::ZERO, Outcome::Success),
        };
        decided!(self, reply, decided, |shared| {
            answer!(reply, shared.set_attributes(number, &set, handle), |attr| {
                reply.attr(&NO_CACHE, &attr)
            })
        });
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let inode = or_error!(reply, self.0.inode(parent));
        let (decided, name) = (self.0.decide_name(&inode, name), name.to_owned());
        decided!(self, reply, decided, |shared| {
            answer!(reply, shared.make_directory(parent, &name, mode), |attr| {
                reply.entry(&NO_CACHE, &attr, GENERATION)
            })
        });
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let inode = or_error!(reply, self.0.inode(parent));
        let (decided, name) = (self.0.decide_name(&inode, name), name.to_owned());
        decided!(self, reply, decided, |shared| {
            answer!(reply, shared.remove(parent, &name, AtFlags::empty()), |()| reply.ok())
        });
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let inode = or_error!(reply, self.0.inode(parent));
        let (decided, name) = (self.0.decide_name(&inode, name), name.to_owned());
        decided!(self, reply, decided, |shared| {
            answer!(reply, shared.remove(parent, &name, AtFlags::REMOVEDIR), |()| reply.ok())
        });
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        to_parent: INodeNo,
        to_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let inode = or_error!(reply, self.0.inode(parent));
        let decided = self.0.decide_name(&inode, name);
        let (name, to_name) = (name.to_owned(), to_name.to_owned());
        decided!(self, reply, decided, |shared| {
            let renamed = shared.rename((parent, &name), (to_parent, &to_name), flags);
            answer!(reply, renamed, |()| reply.ok())
        });
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        flags: OpenFlags,
        _: bool,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let inode = or_error!(reply, self.0.inode(parent));
        let (decided, name) = (self.0.decide_name(&inode, name), name.to_owned());
        decided!(self, reply, decided, |shared| {
            answer!(reply, shared.create(parent, &name, mode, flags), |(attr, handle)| {
                let handle = FileHandle(handle);
                reply.created(&NO_CACHE, &attr, GENERATION, handle, FopenFlags::empty())
            })
        });
    }

    fn open(&self, _: &Request, number: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        answer!(reply, self.0.open(number, flags), |handle| {
            // Not FOPEN_KEEP_CACHE: the backing file may have been changed.
            reply.opened(FileHandle(handle), FopenFlags::empty())
        });
    }

    fn read(
        &self,
        _: &Request,
        number: INodeNo,
        handle: FileHandle,
        at: u64,
        len: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let inode = or_error!(reply, self.0.inode(number));
        decided!(self, reply, self.0.decide(OperationKind::Read, &inode), |shared| {
            answer!(reply, shared.read(handle, at, len), |data| reply.data(&data))
        });
    }

    fn write(
        &self,
        _: &Request,
        number: INodeNo,
        handle: FileHandle,
        at: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let inode = or_error!(reply, self.0.inode(number));
        let (delay, outcome) = self.0.decide(OperationKind::Write, &inode);
        if delay.is_zero() && outcome == Outcome::Success {
            // The common case needs no copy of the data.
            return answer!(reply, self.0.write(handle, at, data), |count| reply.written(count));
        }
        let data = data.to_vec();
        decided!(self, reply, (delay, outcome), |shared| {
            answer!(reply, shared.write(handle, at, &data), |count| reply.written(count))
        });
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        reply.ok();
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.0.inodes.release(handle.0);
        reply.ok();
    }

    fn fsync(
        &self,
        _: &Request,
        number: INodeNo,
        handle: FileHandle,
        data_only: bool,
        reply: ReplyEmpty,
    ) {
        let inode = or_error!(reply, self.0.inode(number));
        let (delay, outcome) = self.0.decide(OperationKind::Fsync, &inode);
        self.after(delay, move |shared| match outcome {
            Outcome::Error => reply.error(Errno::EIO),
            outcome => answer!(reply, shared.fsync(handle, data_only, outcome), |()| reply.ok()),
        });
    }

    fn opendir(&self, _: &Request, number: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        answer!(reply, self.0.list(number), |handle| {
            reply.opened(FileHandle(handle), FopenFlags::empty())
        });
    }

    fn readdir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        from: u64,
        mut reply: ReplyDirectory,
    ) {
        let Some(entries) = self.0.inodes.directory(handle.0) else {
            return reply.error(Errno::EBADF);
        };
        for (at, entry) in entries.iter().enumerate().skip(from as usize) {
            if reply.add(INodeNo(entry.number), at as u64 + 1, entry.kind, &entry.name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        reply: ReplyEmpty,
    ) {
        self.0.inodes.release(handle.0);
        reply.ok();
    }

    fn fsyncdir(&self, _: &Request, number: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        let inode = or_error!(reply, self.0.inode(number));
        decided!(self, reply, self.0.decide(OperationKind::FsyncDirectory, &inode), |_| {
            let synced = File::open(inode.path()).and_then(|directory| directory.sync_all());
            answer!(reply, synced.map_err(Errno::from), |()| reply.ok())
        });
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let stat = rustix::fs::fstatvfs(&self.0.inodes.root().file).map_err(errno);
        answer!(reply, stat, |s| {
            let (block, fragment) = (s.f_bsize as u32, s.f_frsize as u32);
            reply.statfs(
                s.f_blocks,
                s.f_bfree,
                s.f_bavail,
                s.f_files,
                s.f_ffree,
                block,
                s.f_namemax as u32,
                fragment,
            )
        });
    }

    fn fallocate(
        &self,
        _: &Request,
        number: INodeNo,
        handle: FileHandle,
        at: u64,
        len: u64,
        mode: fuser::FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let inode = or_error!(reply, self.0.inode(number));
        decided!(self, reply, self.0.decide(OperationKind::Write, &inode), |shared| {
            let mode = FallocateFlags::from_bits_retain(mode.bits() as u32);
            let file = shared.file(handle);
            let done = file.and_then(|handle| {
                rustix::fs::fallocate(&handle.file, mode, at, len).map_err(errno)
            });
            answer!(reply, done, |()| reply.ok())
        });
    }
}

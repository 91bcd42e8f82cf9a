//! A full disk: an unnamed file that takes all free space.
//!
//! The file system itself fails writes with ENOSPC. Reading and deleting work, and the node can use
//! the space of files that it deletes. The space is free again when the file is closed, also if
//! highwater is killed. With several faults, the last one frees it.

use super::Disk;
use crate::probe::operation;
use model::evidence;
use model::evidence::EvidenceItem;
use running_time::Instant;
use rustix::fs::FallocateFlags;
use rustix::io::Errno;
use std::fs::File;
use std::io;

/// The first and the last size that is allocated at a time.
const CHUNK_BYTES_MAX: u64 = 1 << 30;
const CHUNK_BYTES_MIN: u64 = 512;
/// More than the rest of a partly used block.
const PROBE_BYTES: usize = 64 << 10;

impl Disk {
    /// Fills the disk for a fault.
    pub(crate) fn fill(&mut self, fault_id: u32) -> io::Result<()> {
        self.filled_by.insert(fault_id);
        self.refill()
    }

    /// Frees the space, unless other faults fill the disk too. Returns those.
    pub fn free(&mut self, fault_id: u32) -> Vec<u32> {
        self.filled_by.remove(&fault_id);
        if self.filled_by.is_empty() {
            self.ballast = None;
        }
        self.filled_by.iter().copied().collect()
    }

    pub(super) fn refill(&mut self) -> io::Result<()> {
        if self.filled_by.is_empty() || self.ballast.is_some() || !self.has_power() {
            return Ok(());
        }
        let ballast = self.unnamed_file()?;
        let (mut at, mut chunk) = (0, CHUNK_BYTES_MAX);
        while chunk >= CHUNK_BYTES_MIN {
            match rustix::fs::fallocate(&ballast, FallocateFlags::empty(), at, chunk) {
                Ok(()) => at += chunk,
                Err(Errno::NOSPC | Errno::FBIG) => chunk /= 2,
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.ballast = Some(ballast);
        Ok(())
    }

    /// Whether a probe can write, with the evidence.
    pub(crate) fn space(&self) -> io::Result<(bool, Vec<EvidenceItem>)> {
        let stat = rustix::fs::statvfs(&self.directory)?;
        let space = evidence!(
            "disk_space",
            "{free_bytes} of {total_bytes} bytes of its disk free",
            free_bytes = stat.f_bavail * stat.f_frsize,
            total_bytes = stat.f_blocks * stat.f_frsize,
        );
        let begun = Instant::now();
        let written = self.unnamed_file().and_then(|file| write(&file));
        let took = begun.elapsed();
        let is_full = Some(Errno::NOSPC.raw_os_error());
        match written {
            Ok(()) => Ok((true, vec![space, operation("write", None, took)])),
            Err(error) if error.raw_os_error() == is_full => {
                Ok((false, vec![space, operation("write", Some(&message(&error)), took)]))
            }
            Err(error) => Err(error),
        }
    }

    #[cfg(not(target_os = "linux"))]
    fn unnamed_file(&self) -> io::Result<File> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "filling a disk needs Linux"))
    }

    #[cfg(target_os = "linux")]
    fn unnamed_file(&self) -> io::Result<File> {
        use rustix::fs::{Mode, OFlags};
        let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
        Ok(rustix::fs::open(&self.directory, flags, Mode::RUSR | Mode::WUSR)?.into())
    }
}

fn write(mut file: &File) -> io::Result<()> {
    io::Write::write_all(&mut file, &[0; PROBE_BYTES])
}

/// The message without `(os error 28)`.
fn message(error: &io::Error) -> String {
    let message = error.to_string();
    message.split(" (os error").next().unwrap_or_default().to_string()
}

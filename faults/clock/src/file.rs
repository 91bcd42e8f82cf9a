//! The clock file, mapped into memory.

use crate::table::{self, Table, WORDS};
use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};
use std::fs::{File, OpenOptions};
use std::io;
use std::path::Path;
use std::ptr::NonNull;
use std::sync::atomic::AtomicU64;

const BYTES: usize = WORDS * size_of::<AtomicU64>();

/// A node's clock file, mapped until this is dropped.
#[derive(Debug)]
pub struct ClockFile {
    words: NonNull<[AtomicU64; WORDS]>,
    writable: bool,
}

// SAFETY: only this value owns the mapping, whose address does not change and which consists of
// atomic words.
#[allow(unsafe_code, reason = "a mapping has no owner but this value")]
unsafe impl Send for ClockFile {}

impl ClockFile {
    /// Creates the file, with the machine's time.
    ///
    /// # Errors
    /// The file exists already, or cannot be created or mapped.
    pub fn create(path: &Path) -> io::Result<ClockFile> {
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(path)?;
        file.set_len(BYTES as u64)?;
        let made = ClockFile::map(&file, true)?;
        table::make(made.words());
        Ok(made)
    }

    /// Opens a file that another process writes.
    ///
    /// # Errors
    /// The file cannot be opened or mapped, or does not have the size of a clock file.
    pub fn follow(path: &Path) -> io::Result<ClockFile> {
        let file = File::open(path)?;
        // Reading a mapping after the end of its file fails with SIGBUS.
        if file.metadata()?.len() != BYTES as u64 {
            return Err(io::Error::other(format!("{} is not a clock file", path.display())));
        }
        ClockFile::map(&file, false)
    }

    /// The current shifts: a consistent copy, also while another process writes the file.
    pub fn read(&self) -> Table {
        table::read(self.words())
    }

    /// Sets the node's clock.
    ///
    /// # Errors
    /// The file was opened with [`ClockFile::follow`], which only reads.
    pub fn write(&self, table: &Table) -> io::Result<()> {
        if !self.writable {
            return Err(io::Error::other("this clock file was opened for reading"));
        }
        table::write(self.words(), table);
        Ok(())
    }

    /// The node's time in nanoseconds since the epoch.
    pub fn now_ns(&self) -> i64 {
        let true_ns = crate::true_ns();
        true_ns.saturating_add(self.read().at(true_ns))
    }

    #[allow(unsafe_code, reason = "mapping a file")]
    fn map(file: &File, writable: bool) -> io::Result<ClockFile> {
        let rights = if writable { ProtFlags::READ | ProtFlags::WRITE } else { ProtFlags::READ };
        // SAFETY: a new mapping at an address that the kernel chooses does not affect other memory.
        let at = unsafe { mmap(std::ptr::null_mut(), BYTES, rights, MapFlags::SHARED, file, 0)? };
        let words = NonNull::new(at.cast())
            .ok_or_else(|| io::Error::other("mmap returned a null pointer"))?;
        Ok(ClockFile { words, writable })
    }

    #[allow(unsafe_code, reason = "reading a mapping")]
    fn words(&self) -> &[AtomicU64; WORDS] {
        // SAFETY: it is mapped until this value is dropped, page-aligned, of this size, and
        // accessed only as atomics.
        unsafe { self.words.as_ref() }
    }
}

impl Drop for ClockFile {
    fn drop(&mut self) {
        // SAFETY: this value owns the mapping, and no borrow outlives it.
        #[allow(unsafe_code, reason = "unmapping what was mapped")]
        let unmapped = unsafe { munmap(self.words.as_ptr().cast(), BYTES) };
        // An error would only leave a page mapped.
        let _ = unmapped;
    }
}

//! A file for checker data that exceeds the memory limit.
//!
//! The file has no name, so that it disappears with the process. It is in the run's directory,
//! because a temporary directory is often in memory.

use checker::{Spill, SpillError};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// Creates the file with the first write: most histories do not need it.
pub struct FileSpill {
    directory: PathBuf,
    file: Option<File>,
}

impl FileSpill {
    /// `directory`: where the file is created.
    pub fn new(directory: &Path) -> FileSpill {
        FileSpill { directory: directory.to_owned(), file: None }
    }

    fn file(&mut self) -> io::Result<&File> {
        if self.file.is_none() {
            self.file = Some(tempfile::tempfile_in(&self.directory)?);
        }
        Ok(self.file.as_ref().expect("created above"))
    }
}

impl Spill for FileSpill {
    fn write(&mut self, position: u64, bytes: &[u8]) -> Result<(), SpillError> {
        let written = self.file().and_then(|file| file.write_all_at(bytes, position));
        written.map_err(|error| failed(&self.directory, &error))
    }

    fn read(&mut self, position: u64, into: &mut [u8]) -> Result<(), SpillError> {
        let read = self.file().and_then(|file| file.read_exact_at(into, position));
        read.map_err(|error| failed(&self.directory, &error))
    }
}

fn failed(directory: &Path, error: &io::Error) -> SpillError {
    SpillError(format!("the checker's file in {}: {error}", directory.display()))
}

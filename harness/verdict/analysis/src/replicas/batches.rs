//! Reads the batches of a log from the segments in its directory, one at a time.

use anyhow::{Context, Result};
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{BufReader, ErrorKind, Read};
use std::path::{Path, PathBuf};
use wire::batch::LOG_OVERHEAD_BYTES;

/// The batches of a replica, in the order of its segments.
pub struct Batches {
    segments: VecDeque<PathBuf>,
    reader: Option<BufReader<File>>,
    bytes: Vec<u8>,
}

impl Batches {
    pub fn open(directory: &Path) -> Result<Batches> {
        let entries = fs::read_dir(directory)
            .with_context(|| format!("cannot read {}", directory.display()))?;
        let mut segments = Vec::new();
        for entry in entries {
            let path = entry?.path();
            // Kafka names a segment by its base offset with 20 digits, so names sort by offset.
            if path.extension().is_some_and(|extension| extension == "log") {
                segments.push(path);
            }
        }
        segments.sort();
        Ok(Batches::new(segments))
    }

    /// The batches of these files: segments, or a snapshot of the metadata log, which has the same
    /// format.
    pub fn new(segments: Vec<PathBuf>) -> Batches {
        Batches { segments: segments.into(), reader: None, bytes: Vec::new() }
    }

    /// Returns the next batch as it is stored. An incomplete one ends its segment.
    pub fn next(&mut self) -> Result<Option<&[u8]>> {
        loop {
            let reader = match &mut self.reader {
                Some(reader) => reader,
                None => {
                    let Some(path) = self.segments.pop_front() else { return Ok(None) };
                    let file = File::open(&path)
                        .with_context(|| format!("cannot open {}", path.display()))?;
                    self.reader.insert(BufReader::with_capacity(1 << 20, file))
                }
            };
            self.bytes.resize(LOG_OVERHEAD_BYTES, 0);
            if !try_fill(reader, &mut self.bytes)? {
                self.reader = None;
                continue;
            }
            // A batch begins with its base offset (8 bytes) and the length of its rest (4 bytes).
            let length = i32::from_be_bytes([8, 9, 10, 11].map(|at| self.bytes[at]));
            let rest = usize::try_from(length).unwrap_or(0);
            if rest == 0 {
                // The rest of the segment is preallocated.
                self.reader = None;
                continue;
            }
            // A damaged length must not allocate more than the file has.
            if reader.take(rest as u64).read_to_end(&mut self.bytes)? < rest {
                self.reader = None;
                continue;
            }
            return Ok(Some(&self.bytes));
        }
    }
}

/// Fills the buffer; `false` if the file ends before.
fn try_fill(reader: &mut impl Read, bytes: &mut [u8]) -> Result<bool> {
    match reader.read_exact(bytes) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(false),
        Err(error) => Err(error.into()),
    }
}

//! The storage of packed pages: in memory up to a limit, and beyond it in the spill.
//!
//! A page stays where it was first stored, unless it grows and there is no room. Passes over a
//! history visit all pages in turn, repeatedly, so an LRU policy would move each page out just
//! before its next use.

use crate::storage::spill::{Spill, SpillError};

/// Sizes in the spill are rounded up to whole *grains* of this size, so that a changed page fits
/// where it was, or where another one was.
const GRAIN_BYTES: usize = 128;
const CHECKSUM_BYTES: usize = 4;
/// Estimated overhead of each page in memory, wherever it is stored: its entries in this module and
/// in the tables of sessions or logs, and the allocator's.
const DIRECTORY_BYTES: u64 = 72;

/// Where a packed page is stored.
#[derive(Default)]
pub(crate) enum StoredPage {
    #[default]
    None,
    Memory(Box<[u8]>),
    Spilled {
        position: u64,
        bytes: u32,
    },
}

pub(crate) struct Backing {
    spill: Option<Box<dyn Spill>>,
    /// The size of the packed pages that are in memory.
    packed_bytes: u64,
    directory_bytes: u64,
    memory_bytes_max: u64,
    /// The size of the spill.
    end: u64,
    /// By size in grains: free positions in the spill.
    free: Vec<Vec<u64>>,
    buffer: Vec<u8>,
}

impl Backing {
    /// Without a spill, everything stays in memory, regardless of the limit.
    pub(crate) fn new(spill: Option<Box<dyn Spill>>, memory_bytes_max: u64) -> Backing {
        Backing {
            spill,
            packed_bytes: 0,
            directory_bytes: 0,
            memory_bytes_max,
            end: 0,
            free: Vec::new(),
            buffer: Vec::new(),
        }
    }

    /// Accounts for the overhead of another page.
    pub(crate) fn count_page(&mut self) {
        self.directory_bytes += DIRECTORY_BYTES;
    }

    /// Stores a page, replacing its previous version.
    pub(crate) fn store(
        &mut self,
        stored: &mut StoredPage,
        packed: &[u8],
    ) -> Result<(), SpillError> {
        let (old_bytes, in_spill) = match stored {
            StoredPage::None => (0, false),
            StoredPage::Memory(page) => (page.len(), false),
            StoredPage::Spilled { .. } => (0, true),
        };
        let packed_bytes = self.packed_bytes - old_bytes as u64 + packed.len() as u64;
        let memory_bytes = packed_bytes + self.directory_bytes;
        let fits = packed.len() <= old_bytes || memory_bytes <= self.memory_bytes_max;
        if in_spill || (!fits && self.spill.is_some()) {
            self.write_to_spill(stored, packed)?;
            self.packed_bytes -= old_bytes as u64;
            return Ok(());
        }
        self.packed_bytes = packed_bytes;
        match stored {
            StoredPage::Memory(page) if page.len() == packed.len() => page.copy_from_slice(packed),
            _ => *stored = StoredPage::Memory(packed.into()),
        }
        Ok(())
    }

    fn write_to_spill(&mut self, stored: &mut StoredPage, packed: &[u8]) -> Result<(), SpillError> {
        let bytes = packed.len() + CHECKSUM_BYTES;
        let grains = bytes.div_ceil(GRAIN_BYTES);
        let position = match *stored {
            StoredPage::Spilled { position, bytes } if grains_of(bytes) == grains => position,
            StoredPage::Spilled { position, bytes } => {
                self.free_positions(grains_of(bytes)).push(position);
                self.allocate(grains)
            }
            StoredPage::None | StoredPage::Memory(_) => self.allocate(grains),
        };
        self.buffer.clear();
        self.buffer.extend_from_slice(packed);
        self.buffer.extend_from_slice(&crc32c::crc32c(packed).to_le_bytes());
        let spill = self.spill.as_mut().expect("pages are spilled only if there is a spill");
        spill.write(position, &self.buffer)?;
        *stored = StoredPage::Spilled { position, bytes: bytes as u32 };
        Ok(())
    }

    fn free_positions(&mut self, grains: usize) -> &mut Vec<u64> {
        if self.free.len() <= grains {
            self.free.resize(grains + 1, Vec::new());
        }
        &mut self.free[grains]
    }

    fn allocate(&mut self, grains: usize) -> u64 {
        if let Some(position) = self.free_positions(grains).pop() {
            return position;
        }
        let position = self.end;
        self.end += (grains * GRAIN_BYTES) as u64;
        position
    }

    #[cfg(test)]
    pub(super) fn packed_bytes(&self) -> u64 {
        self.packed_bytes
    }

    /// Passes a stored page to `unpack`, which returns `None` if the bytes are invalid.
    pub(crate) fn fetch(
        &mut self,
        stored: &StoredPage,
        unpack: impl FnOnce(&[u8]) -> Option<()>,
    ) -> Result<(), SpillError> {
        match stored {
            StoredPage::None => Ok(()),
            StoredPage::Memory(packed) => {
                unpack(packed).expect("a page packed in memory is valid");
                Ok(())
            }
            StoredPage::Spilled { position, bytes } => {
                self.buffer.resize(*bytes as usize, 0);
                let spill =
                    self.spill.as_mut().expect("pages are spilled only if there is a spill");
                spill.read(*position, &mut self.buffer)?;
                let (packed, checksum) = self.buffer.split_at(*bytes as usize - CHECKSUM_BYTES);
                let is_intact = crc32c::crc32c(packed).to_le_bytes() == *checksum;
                let page = if is_intact { unpack(packed) } else { None };
                page.ok_or_else(|| SpillError("the bytes read differ from those written".into()))
            }
        }
    }
}

fn grains_of(bytes: u32) -> usize {
    (bytes as usize).div_ceil(GRAIN_BYTES)
}

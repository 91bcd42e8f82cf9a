//! One file: its content in the page cache, its durable content, and the result of a power loss.
//!
//! Guarantee: data covered by a completed sync survives a power loss. Of the rest, each sector may
//! have its old or new content, whatever happened to the sectors before it. The length may be any
//! since the last sync, or a page boundary within one write; bytes that were never written back
//! read as zeros. A sector filled by several appends may contain only the first of them.
//!
//! A truncation is atomic, as in a journaling file system: either the old length and bytes return,
//! although the page of the new end may contain newer writes, or the truncated bytes are gone. Not
//! simulated, although the contract would allow it: stale bytes of other files, torn sectors, and a
//! mix of old and new bytes behind a truncation.

use super::content::{Content, PAGE_BYTES, page_of, pages_for};
use model::random::Random;
use std::collections::BTreeSet;

/// How many lengths since the last sync are remembered.
const LENGTHS_MAX: usize = 4096;

#[derive(Clone, Debug, Default)]
pub struct File {
    cached: Content,
    durable: Content,
    /// Pages of `cached` that a sync must write. All others are equal in both versions, below
    /// `shortest`.
    dirty: BTreeSet<u32>,
    /// The minimum length since the last sync.
    shortest: u64,
    /// Lengths after each growth since the last sync or truncation, ascending.
    lengths: Vec<u64>,
    /// Index into `lengths` after the last overwrite. From there on, the file only grew, so that a
    /// sector may be written back as of any of these lengths.
    append_only_from: usize,
    /// Bytes written since the last sync.
    unsynced: u64,
}

/// Which dirty sectors were written back before the power loss.
enum Writeback {
    /// Drawn for each sector.
    PerSector,
    All(bool),
    /// The first n dirty sectors; counts down.
    First(u64),
}

/// How much unsynced data a power loss keeps.
#[derive(Clone, Copy, Debug)]
pub struct PowerLossModel {
    pub survives_percent: u8,
    pub sector_bytes: u32,
}

impl PowerLossModel {
    pub fn survives(self, random: &mut Random) -> bool {
        random.below(100) < u64::from(self.survives_percent)
    }

    fn writeback(self, random: &mut Random, dirty_sectors: u64) -> Writeback {
        match random.below(3) {
            0 => Writeback::PerSector,
            1 => Writeback::All(self.survives(random)),
            // 0 % and 100 % are exact.
            _ if self.survives_percent == 0 => Writeback::All(false),
            _ if self.survives_percent >= 100 => Writeback::All(true),
            _ => Writeback::First(random.below(dirty_sectors + 1)),
        }
    }
}

/// What a power loss did to unsynced data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PowerLossEffect {
    pub sectors_kept: u64,
    pub sectors_lost: u64,
    pub bytes_cut: u64,
}

impl File {
    pub fn len(&self) -> u64 {
        self.cached.len()
    }

    pub fn cached(&self) -> &Content {
        &self.cached
    }

    #[cfg(test)]
    pub fn durable(&self) -> &Content {
        &self.durable
    }

    #[cfg(test)]
    pub fn unsynced_bytes(&self) -> u64 {
        self.unsynced
    }

    /// Whether a power loss could change the file.
    pub fn is_unsynced(&self) -> bool {
        let durable_len = self.durable.len();
        !self.dirty.is_empty() || self.shortest < durable_len || self.len() != durable_len
    }

    /// Writes several buffers one after the other, as one write.
    pub fn write<'a>(&mut self, at: u64, parts: impl IntoIterator<Item = &'a [u8]>) {
        let len_before = self.len();
        let mut end = at;
        for part in parts.into_iter().filter(|part| !part.is_empty()) {
            self.cached.write(end, part);
            end += part.len() as u64;
        }
        if end == at {
            return;
        }
        for page in page_of(at)..=page_of(end - 1) {
            // Appends mark the last page repeatedly.
            if self.dirty.last() != Some(&page) {
                self.dirty.insert(page);
            }
        }
        self.unsynced += end - at;
        if at < len_before {
            self.append_only_from = self.lengths.len();
        }
        if self.len() > len_before {
            self.record_growth();
        }
    }

    pub fn set_len(&mut self, len: u64) {
        if len > self.len() {
            self.cached.set_len(len);
            self.record_growth();
        } else if len < self.len() {
            self.cached.set_len(len);
            let _gone = self.dirty.split_off(&pages_for(len));
            if !len.is_multiple_of(PAGE_BYTES as u64) && self.cached.page(page_of(len)).is_some() {
                self.dirty.insert(page_of(len));
            }
            self.shortest = self.shortest.min(len);
            self.clear_lengths();
            self.unsynced = self.unsynced.min(len);
        }
    }

    fn record_growth(&mut self) {
        if self.lengths.len() == LENGTHS_MAX {
            self.lengths.drain(..LENGTHS_MAX / 2);
            self.append_only_from = self.append_only_from.saturating_sub(LENGTHS_MAX / 2);
        }
        self.lengths.push(self.len());
    }

    fn clear_lengths(&mut self) {
        self.lengths.clear();
        self.append_only_from = 0;
    }

    /// Makes the cached content durable.
    pub fn sync(&mut self) {
        if self.shortest < self.durable.len() {
            self.durable.set_len(self.shortest);
        }
        self.durable.set_len(self.len());
        for &page in &self.dirty {
            self.durable.set_page(page, self.cached.page(page));
        }
        self.mark_synced();
    }

    fn mark_synced(&mut self) {
        self.dirty.clear();
        self.shortest = self.len();
        self.clear_lengths();
        self.unsynced = 0;
    }

    /// A sync failed: the kernel drops the dirty pages, so that the cache has the durable content
    /// again, or zeros. The length stays, as in a kernel's inode, and the next sync succeeds and
    /// makes it durable.
    pub fn drop_dirty(&mut self) {
        let mut base = self.durable.clone();
        if self.shortest < base.len() {
            base.set_len(self.shortest);
        }
        for &page in &self.dirty {
            self.cached.set_page(page, base.page(page));
        }
        self.dirty.clear();
        self.unsynced = 0;
    }

    /// Flips a bit of a clean page, in the cache and on disk.
    pub fn rot(&mut self, at: u64, bit: u8) {
        self.cached.flip_bit(at, bit);
        self.durable.set_page(page_of(at), self.cached.page(page_of(at)));
    }

    /// Pages with data that are synced and have no newer writes.
    pub fn clean_pages(&self) -> impl Iterator<Item = u32> + '_ {
        // Behind a truncation that is not durable, the disk still has the old content.
        let is_cut = self.shortest < self.durable.len();
        let is_behind = move |page: u32| is_cut && page >= page_of(self.shortest);
        let clean = move |page: &u32| !self.dirty.contains(page) && !is_behind(*page);
        self.cached.written_pages().filter(clean)
    }

    pub fn power_loss(&mut self, model: PowerLossModel, random: &mut Random) -> PowerLossEffect {
        let mut effect = PowerLossEffect::default();
        let is_cut = self.shortest < self.durable.len();
        let mut after = self.durable.clone();
        let cut_survives = !is_cut || model.survives(random);
        if cut_survives {
            if is_cut {
                after.set_len(self.shortest);
            }
            after.set_len(self.len_after(after.len(), model, random));
        }
        // If the truncation is undone, pages written behind it are unreachable: they were allocated
        // elsewhere on the disk.
        let reachable = if cut_survives { u64::MAX } else { self.shortest };
        self.write_back_sectors(&mut after, reachable, model, random, &mut effect);
        effect.bytes_cut = self.len().saturating_sub(after.len());
        self.cached = after.clone();
        self.durable = after;
        self.mark_synced();
        effect
    }

    /// Draws the length after the power loss, given the length before all growth.
    fn len_after(&self, base: u64, model: PowerLossModel, random: &mut Random) -> u64 {
        if self.lengths.is_empty() || model.survives(random) {
            return self.len();
        }
        if model.survives_percent == 0 || random.below(2) == 0 {
            return base;
        }
        let index = random.below(self.lengths.len() as u64) as usize;
        let end = self.lengths[index];
        let start = if index == 0 { base } else { self.lengths[index - 1] };
        // The kernel copies a write to the cache page by page, and updates the length with each
        // page.
        let page_ends = (end - 1) / PAGE_BYTES as u64 - start / PAGE_BYTES as u64;
        if page_ends > 0 && random.below(2) == 0 {
            return (start / PAGE_BYTES as u64 + 1 + random.below(page_ends)) * PAGE_BYTES as u64;
        }
        end
    }

    fn write_back_sectors(
        &self,
        after: &mut Content,
        reachable: u64,
        model: PowerLossModel,
        random: &mut Random,
        effect: &mut PowerLossEffect,
    ) {
        let sector_bytes = u64::from(model.sector_bytes);
        let sectors = PAGE_BYTES as u64 / sector_bytes;
        let mut writeback = model.writeback(random, self.dirty.len() as u64 * sectors);
        for &page in &self.dirty {
            let page_start = u64::from(page) * PAGE_BYTES as u64;
            for start in (0..sectors).map(|sector| page_start + sector * sector_bytes) {
                let survives = match &mut writeback {
                    Writeback::PerSector => model.survives(random),
                    Writeback::All(survive) => *survive,
                    Writeback::First(count) => {
                        let survives = *count > 0;
                        *count = count.saturating_sub(1);
                        survives
                    }
                };
                if start >= self.len() {
                    continue;
                }
                if !survives || start >= after.len() || page_start >= reachable {
                    effect.sectors_lost += 1;
                    continue;
                }
                effect.sectors_kept += 1;
                let mut data = self.cached.read(start, sector_bytes).to_vec();
                self.drop_last_appends(start, &mut data, model, random);
                // The last page is padded with zeros, and written back like that.
                data.resize(sector_bytes as usize, 0);
                after.write_inside(start, &data);
            }
        }
    }

    /// Sometimes a sector was written back before the last appends to it.
    fn drop_last_appends(
        &self,
        start: u64,
        sector: &mut [u8],
        model: PowerLossModel,
        random: &mut Random,
    ) {
        if model.survives_percent >= 100 || random.below(8) != 0 {
            return;
        }
        let lengths = &self.lengths[self.append_only_from..];
        let from = lengths.partition_point(|&end| end <= start);
        let to = lengths.partition_point(|&end| end < start + sector.len() as u64);
        if from < to {
            let end = lengths[from + random.below((to - from) as u64) as usize];
            sector[(end - start) as usize..].fill(0);
        }
    }
}

#[cfg(test)]
mod tests;

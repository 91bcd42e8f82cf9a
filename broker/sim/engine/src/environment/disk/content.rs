//! The bytes of one version of a file, in pages that versions share until one of them is written.
//!
//! Guarantees: pages that were never written need no memory (indexes are preallocated with
//! megabytes of zeros); a copy costs one pointer for each page; bytes beyond the length read as
//! zeros when the file grows again.

use bytes::Bytes;
use std::sync::Arc;

pub const PAGE_BYTES: usize = 4096;

type Page = [u8; PAGE_BYTES];

#[derive(Clone, Debug, Default)]
pub struct Content {
    /// `None` for holes; ends with the last page that was ever written.
    pages: Vec<Option<Arc<Page>>>,
    len: u64,
}

/// The index of the page that contains a byte.
pub fn page_of(at: u64) -> u32 {
    u32::try_from(at / PAGE_BYTES as u64).expect("simulated files are small")
}

/// The number of pages for `len` bytes.
pub fn pages_for(len: u64) -> u32 {
    u32::try_from(len.div_ceil(PAGE_BYTES as u64)).expect("simulated files are small")
}

impl Content {
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Writes at any position. A gap behind the current end reads as zeros.
    pub fn write(&mut self, at: u64, data: &[u8]) {
        self.len = self.len.max(at + data.len() as u64);
        self.put(at, data);
    }

    /// Like [`Content::write`], but does not extend the file.
    pub fn write_inside(&mut self, at: u64, data: &[u8]) {
        let writable = self.len.saturating_sub(at).min(data.len() as u64);
        self.put(at, &data[..writable as usize]);
    }

    fn put(&mut self, mut at: u64, mut data: &[u8]) {
        while !data.is_empty() {
            let (index, from) = (page_of(at) as usize, (at % PAGE_BYTES as u64) as usize);
            let count = data.len().min(PAGE_BYTES - from);
            if self.pages.len() <= index {
                self.pages.resize(index + 1, None);
            }
            let page = self.pages[index].get_or_insert_with(|| Arc::new([0; PAGE_BYTES]));
            Arc::make_mut(page)[from..from + count].copy_from_slice(&data[..count]);
            data = &data[count..];
            at += count as u64;
        }
    }

    /// Reads up to `len` bytes from `at`; fewer only at the end of the file.
    pub fn read(&self, at: u64, len: u64) -> Bytes {
        let count = self.len.saturating_sub(at).min(len) as usize;
        let mut data = Vec::with_capacity(count);
        while data.len() < count {
            let here = at + data.len() as u64;
            let from = (here % PAGE_BYTES as u64) as usize;
            let part = (count - data.len()).min(PAGE_BYTES - from);
            match self.page(page_of(here)) {
                Some(page) => data.extend_from_slice(&page[from..from + part]),
                None => data.resize(data.len() + part, 0),
            }
        }
        data.into()
    }

    /// Truncates to `len` bytes, or extends with zeros.
    pub fn set_len(&mut self, len: u64) {
        if len < self.len {
            self.pages.truncate(pages_for(len) as usize);
            let kept = (len % PAGE_BYTES as u64) as usize;
            if let Some(Some(page)) = self.pages.get_mut(page_of(len) as usize) {
                Arc::make_mut(page)[kept..].fill(0);
            }
        }
        self.len = len;
    }

    /// `None`: a hole, which reads as zeros.
    pub fn page(&self, index: u32) -> Option<&Arc<Page>> {
        self.pages.get(index as usize)?.as_ref()
    }

    /// Replaces a page by another version's. The page must have no data beyond the length.
    pub fn set_page(&mut self, index: u32, page: Option<&Arc<Page>>) {
        let index = index as usize;
        if self.pages.len() <= index {
            if page.is_none() {
                return;
            }
            self.pages.resize(index + 1, None);
        }
        self.pages[index] = page.cloned();
    }

    pub fn flip_bit(&mut self, at: u64, bit: u8) {
        assert!(at < self.len, "a bit after the end");
        let flipped = self.read(at, 1)[0] ^ (1 << bit);
        self.put(at, &[flipped]);
    }

    /// The indexes of pages that are not holes.
    pub fn written_pages(&self) -> impl Iterator<Item = u32> + '_ {
        let written = self.pages.iter().enumerate().filter(|(_, page)| page.is_some());
        written.map(|(index, _)| index as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_across_pages_read_back() {
        let mut content = Content::default();
        let data: Vec<u8> = (0..10_000u32).map(|n| (n % 251) as u8).collect();
        content.write(100, &data);
        assert_eq!(content.len(), 10_100);
        assert_eq!(content.read(0, 100), vec![0; 100]);
        assert_eq!(content.read(100, 20_000), data);
        assert_eq!(content.read(4_000, 200), data[3_900..4_100]);
        assert_eq!(content.read(10_100, 5), "");
        assert_eq!(content.read(u64::MAX, 5), "");
    }

    #[test]
    fn a_truncated_file_grows_with_zeros() {
        let mut content = Content::default();
        content.write(0, &[7; 9_000]);
        content.set_len(5_000);
        content.set_len(9_000);
        assert_eq!(content.read(0, 9_000)[..5_000], [7; 5_000]);
        assert_eq!(content.read(5_000, 9_000), vec![0; 4_000]);
    }

    #[test]
    fn preallocation_allocates_no_pages() {
        let mut content = Content::default();
        content.set_len(10 << 20);
        content.write(0, b"entry");
        assert_eq!((content.len(), content.pages.len()), (10 << 20, 1));
        content.set_len(5);
        assert_eq!(content.read(0, 100), "entry");
    }

    #[test]
    fn copies_are_independent_and_share_unchanged_pages() {
        let mut content = Content::default();
        content.write(0, &[1; 8_192]);
        let copy = content.clone();
        content.write(0, &[2]);
        assert_eq!((copy.read(0, 1)[0], content.read(0, 1)[0]), (1, 2));
        let shared = |index| Arc::ptr_eq(copy.page(index).unwrap(), content.page(index).unwrap());
        assert!(!shared(0) && shared(1), "only the page that was written is copied");
    }
}

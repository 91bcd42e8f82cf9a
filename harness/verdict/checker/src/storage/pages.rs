//! A cache of pages of one type. Pages in use are *open*; all others are packed.
//!
//! Guarantees: a page keeps its contents wherever it is stored, and the number of open pages is
//! limited. If a page cannot be read back, the cache has *failed* and states the reason. It then
//! returns blank pages, so no check may use it.

mod backing;
pub(crate) mod column;

pub(crate) use backing::Backing;
use backing::StoredPage;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Memory for open pages.
pub(crate) struct OpenBytes {
    pub(crate) records: u64,
    pub(crate) offsets: u64,
}

impl OpenBytes {
    /// Takes a quarter of the memory limit, and at most 64 MiB. That is enough for the records in
    /// flight at millions of records a second. More open pages would not be used again before their
    /// eviction.
    pub(crate) fn with_limit(memory_bytes_max: u64) -> OpenBytes {
        let open = (memory_bytes_max / 4).min(64 << 20);
        let offsets = open / 8;
        OpenBytes { records: open - offsets, offsets }
    }
}

/// An open page.
pub(crate) trait Page {
    fn blank() -> Self;
    fn clear(&mut self);
    fn pack(&self, out: &mut Vec<u8>);
    /// Restores packed contents into a blank page; `None`: the bytes are invalid.
    fn unpack(&mut self, packed: &[u8]) -> Option<()>;
}

/// The storage of packed pages, shared by caches of different page types.
#[derive(Clone)]
pub(crate) struct SharedBacking(Arc<Mutex<Backing>>);

impl SharedBacking {
    pub(crate) fn new(backing: Backing) -> SharedBacking {
        SharedBacking(Arc::new(Mutex::new(backing)))
    }

    fn lock(&self) -> MutexGuard<'_, Backing> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The `frame` of a packed page.
const NOT_OPEN: u32 = u32::MAX;

/// Where one page is.
struct Entry {
    /// An index into `frames`, or [`NOT_OPEN`].
    frame: u32,
    /// The page as it was last packed. If it is open, it may have changed since.
    stored: StoredPage,
}

/// The memory for one open page.
struct Frame<P> {
    /// The number of the page that it holds.
    number: u32,
    changed: bool,
    /// Used since the clock hand last passed.
    used: bool,
    page: Box<P>,
}

pub(crate) struct Pages<P> {
    /// One entry for each page, by its number.
    entries: Vec<Entry>,
    frames: Vec<Frame<P>>,
    frames_max: usize,
    /// The next candidate for eviction. The clock algorithm evicts the first frame that was not
    /// used since the hand last passed.
    hand: usize,
    backing: SharedBacking,
    /// A buffer for the page that is being evicted.
    packed: Vec<u8>,
    failed: Option<String>,
}

impl<P: Page> Pages<P> {
    pub(crate) fn new(backing: SharedBacking, open_bytes_max: u64) -> Pages<P> {
        let frames_max = open_bytes_max / size_of::<P>() as u64;
        Pages {
            entries: Vec::new(),
            frames: Vec::new(),
            frames_max: (frames_max as usize).max(1),
            hand: 0,
            backing,
            packed: Vec::new(),
            failed: None,
        }
    }

    pub(crate) fn why_failed(&self) -> Option<&str> {
        self.failed.as_deref()
    }

    pub(crate) fn fail(&mut self, because: String) {
        self.failed.get_or_insert(because);
    }

    pub(crate) fn count(&self) -> usize {
        self.entries.len()
    }

    /// Adds a blank page and returns its number.
    pub(crate) fn add(&mut self) -> u32 {
        let number = self.entries.len() as u32;
        assert!(number < NOT_OPEN, "the number of pages exceeds 32 bits");
        self.backing.lock().count_page();
        self.entries.push(Entry { frame: NOT_OPEN, stored: StoredPage::None });
        number
    }

    pub(crate) fn get(&mut self, number: u32) -> &P {
        let frame = self.open(number);
        &self.frames[frame].page
    }

    pub(crate) fn get_mut(&mut self, number: u32) -> &mut P {
        let frame = self.open(number);
        let frame = &mut self.frames[frame];
        frame.changed = true;
        &mut frame.page
    }

    /// Opens a page if it is packed, and returns the index of its frame.
    fn open(&mut self, number: u32) -> usize {
        let frame = self.entries[number as usize].frame;
        if frame == NOT_OPEN {
            return self.load(number);
        }
        let frame = frame as usize;
        self.frames[frame].used = true;
        frame
    }

    #[cold]
    fn load(&mut self, number: u32) -> usize {
        let index = self.free_frame();
        let frame = &mut self.frames[index];
        let stored = &self.entries[number as usize].stored;
        let fetched = self.backing.lock().fetch(stored, |packed| frame.page.unpack(packed));
        if let Err(error) = fetched {
            frame.page.clear();
            self.fail(format!("cannot read back spilled records: {error}"));
        }
        let frame = &mut self.frames[index];
        (frame.number, frame.changed, frame.used) = (number, false, true);
        self.entries[number as usize].frame = index as u32;
        index
    }

    /// Returns a frame with a blank page, evicting another page if necessary.
    fn free_frame(&mut self) -> usize {
        if self.frames.len() < self.frames_max {
            let page = Box::new(P::blank());
            self.frames.push(Frame { number: NOT_OPEN, changed: false, used: false, page });
            return self.frames.len() - 1;
        }
        loop {
            let index = self.hand;
            self.hand = (index + 1) % self.frames.len();
            let frame = &mut self.frames[index];
            if !std::mem::take(&mut frame.used) {
                self.evict(index);
                return index;
            }
        }
    }

    fn evict(&mut self, index: usize) {
        let frame = &mut self.frames[index];
        let entry = &mut self.entries[frame.number as usize];
        entry.frame = NOT_OPEN;
        let mut result = Ok(());
        if frame.changed && self.failed.is_none() {
            self.packed.clear();
            frame.page.pack(&mut self.packed);
            result = self.backing.lock().store(&mut entry.stored, &self.packed);
        }
        frame.page.clear();
        if let Err(error) = result {
            self.fail(format!(
                "the records exceed the checker's memory limit and could not be spilled: {error}"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Spill, SpillError};
    use proptest::prelude::*;

    /// A page whose packed size grows with each change.
    struct Numbers(Vec<u8>);

    impl Page for Numbers {
        fn blank() -> Numbers {
            Numbers(Vec::new())
        }

        fn clear(&mut self) {
            self.0.clear();
        }

        fn pack(&self, out: &mut Vec<u8>) {
            out.extend_from_slice(&self.0);
        }

        fn unpack(&mut self, packed: &[u8]) -> Option<()> {
            self.0.extend_from_slice(packed);
            Some(())
        }
    }

    #[derive(Clone, Default)]
    struct Bytes(Arc<Mutex<Vec<u8>>>);

    impl Spill for Bytes {
        fn write(&mut self, position: u64, bytes: &[u8]) -> Result<(), SpillError> {
            let mut all = self.0.lock().unwrap();
            let end = position as usize + bytes.len();
            let length = all.len().max(end);
            all.resize(length, 0);
            all[position as usize..end].copy_from_slice(bytes);
            Ok(())
        }

        fn read(&mut self, position: u64, into: &mut [u8]) -> Result<(), SpillError> {
            into.copy_from_slice(&self.0.lock().unwrap()[position as usize..][..into.len()]);
            Ok(())
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..Default::default() })]

        #[test]
        fn pages_keep_their_contents(
            steps in prop::collection::vec((0..12u32, prop::option::of(any::<u8>())), 0..400),
            open in 1..4u64,
            memory_bytes_max in prop_oneof![Just(0), 0..2000u64],
        ) {
            let backing = Backing::new(Some(Box::new(Bytes::default())), memory_bytes_max);
            let shared = SharedBacking::new(backing);
            let mut pages: Pages<Numbers> =
                Pages::new(shared.clone(), open * size_of::<Numbers>() as u64);
            let mut wanted: Vec<Vec<u8>> = Vec::new();
            for (number, byte) in steps {
                let number = number.min(wanted.len() as u32);
                if number as usize == wanted.len() {
                    prop_assert_eq!(pages.add(), number);
                    wanted.push(Vec::new());
                }
                let page = &mut wanted[number as usize];
                if let Some(byte) = byte {
                    pages.get_mut(number).0.extend([byte; 90]);
                    page.extend([byte; 90]);
                }
                prop_assert_eq!(&pages.get(number).0, page);
                prop_assert!(pages.frames.len() as u64 <= open);
            }
            prop_assert!(pages.why_failed().is_none());
            prop_assert!(shared.lock().packed_bytes() <= memory_bytes_max);
        }
    }

    #[test]
    fn packed_pages_in_memory_stay_within_the_limit() {
        let spill = Bytes::default();
        let backing = Backing::new(Some(Box::new(spill.clone())), 10_000);
        let shared = SharedBacking::new(backing);
        let mut pages: Pages<Numbers> = Pages::new(shared.clone(), 0);
        for round in 0..4u8 {
            for number in 0..50 {
                if round == 0 {
                    pages.add();
                }
                pages.get_mut(number).0.extend([round; 100]);
            }
            assert!(shared.lock().packed_bytes() <= 10_000);
        }
        let spilled = spill.0.lock().unwrap().len();
        assert!((10_000..40_000).contains(&spilled), "{spilled} bytes");
    }
}

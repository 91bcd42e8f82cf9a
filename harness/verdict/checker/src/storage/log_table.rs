//! The record that readers saw at each offset of a log. An offset takes four bytes while its page
//! is in use, and at most two once it is packed. Ranges without reads cost nothing.

mod page;

use super::pages::{Pages, SharedBacking};
use page::{OFFSETS, OffsetPage};
use std::cell::RefCell;
use std::collections::BTreeMap;

/// No reader saw anything at this offset.
const NOTHING: u32 = u32::MAX;
/// A record without this run's stamp.
pub(crate) const FOREIGN: u32 = u32::MAX - 1;

/// A record that was seen at an offset. It is stored only if another record was seen there too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Conflict {
    /// A record's slot, or [`FOREIGN`].
    pub(crate) occupant: u32,
    /// The final passes that saw it there.
    pub(crate) finals: u16,
    /// When and in which pass it was first seen.
    pub(crate) at_ms: u32,
    pub(crate) pass: u16,
}

/// A reader advanced by more than one offset at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    /// The first offset that it skipped, and the next one that it received.
    pub(crate) from: i64,
    pub(crate) to: i64,
    pub(crate) at_ms: u32,
    pub(crate) pass: u32,
    /// It had just started at the beginning of the log.
    pub(crate) from_start: bool,
}

/// The pages of all logs' tables.
pub(crate) struct OffsetPages(RefCell<Pages<OffsetPage>>);

impl OffsetPages {
    pub(crate) fn new(backing: SharedBacking, open_bytes_max: u64) -> OffsetPages {
        OffsetPages(RefCell::new(Pages::new(backing, open_bytes_max)))
    }

    /// Why the tables are unusable; `None`: they are not.
    pub(crate) fn why_failed(&self) -> Option<String> {
        self.0.borrow().why_failed().map(str::to_owned)
    }

    pub(crate) fn has_failed(&mut self) -> bool {
        self.0.get_mut().why_failed().is_some()
    }
}

#[derive(Default)]
pub(crate) struct LogTable {
    /// By page number within the log: the number of the page in [`OffsetPages`]. It has only pages
    /// with at least one read.
    pages: BTreeMap<i64, u32>,
    /// The entry of `pages` that was used last, which is usually the next one, too.
    last: Option<(i64, u32)>,
    /// Offsets at which different records were seen, each in the order of the reads.
    pub(crate) conflicts: BTreeMap<i64, Vec<Conflict>>,
}

impl LogTable {
    fn page(&self, offset: i64) -> Option<u32> {
        let number = offset.div_euclid(OFFSETS);
        match self.last {
            Some((last, page)) if last == number => Some(page),
            _ => self.pages.get(&number).copied(),
        }
    }

    /// The record seen first at an offset: its slot, or [`FOREIGN`].
    pub(crate) fn get(&self, pages: &OffsetPages, offset: i64) -> Option<u32> {
        let page = self.page(offset)?;
        let occupant = pages.0.borrow_mut().get(page).0[offset.rem_euclid(OFFSETS) as usize];
        (occupant != NOTHING).then_some(occupant)
    }

    /// Records what was seen at an offset. If another record was seen there first, `first_read`
    /// gets its slot, and describes that read.
    pub(crate) fn put(
        &mut self,
        pages: &mut OffsetPages,
        offset: i64,
        seen: Conflict,
        first_read: impl Fn(u32) -> Conflict,
    ) {
        let pages = pages.0.get_mut();
        let number = offset.div_euclid(OFFSETS);
        let page = match self.page(offset) {
            Some(page) => page,
            None => *self.pages.entry(number).or_insert_with(|| pages.add()),
        };
        self.last = Some((number, page));
        let at = offset.rem_euclid(OFFSETS) as usize;
        let first = pages.get(page).0[at];
        if first == NOTHING {
            pages.get_mut(page).0[at] = seen.occupant;
            return;
        }
        if first == seen.occupant
            && (self.conflicts.is_empty() || !self.conflicts.contains_key(&offset))
        {
            return;
        }
        let all = self.conflicts.entry(offset).or_insert_with(|| match first {
            FOREIGN => vec![Conflict { occupant: FOREIGN, finals: 0, ..seen }],
            slot => vec![first_read(slot)],
        });
        match all.iter_mut().find(|known| known.occupant == seen.occupant) {
            Some(known) => known.finals |= seen.finals,
            None => all.push(seen),
        }
    }

    /// The record seen first at each offset of `from..to`.
    pub(crate) fn range(
        &self,
        pages: &OffsetPages,
        from: i64,
        to: i64,
    ) -> impl Iterator<Item = (i64, u32)> {
        let numbers = from.div_euclid(OFFSETS)..=to.saturating_sub(1).div_euclid(OFFSETS);
        // `BTreeMap::range` panics if its start is above its end.
        let in_range = if from < to { Some(self.pages.range(numbers)) } else { None };
        in_range
            .into_iter()
            .flatten()
            .flat_map(|(number, page)| {
                let page = pages.0.borrow_mut().get(*page).clone();
                let offset = move |at: i64| number * OFFSETS + at;
                (0..OFFSETS).map(move |at| (offset(at), page.0[at as usize]))
            })
            .filter(move |(offset, occupant)| *occupant != NOTHING && (from..to).contains(offset))
    }

    pub(crate) fn clear_finals(&mut self, bits: u16) {
        for conflict in self.conflicts.values_mut().flatten() {
            conflict.finals &= !bits;
        }
    }
}

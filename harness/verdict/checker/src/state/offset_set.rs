//! A set of offsets whose size depends on its gaps, and not on its members.

use std::collections::BTreeMap;

/// Ranges that neither overlap nor touch: their ends by their starts.
#[derive(Default)]
pub(crate) struct OffsetSet(BTreeMap<i64, i64>);

impl OffsetSet {
    /// Adds the offsets in `[from, to)`.
    pub(crate) fn insert(&mut self, mut from: i64, mut to: i64) {
        if from >= to {
            return;
        }
        while let Some((&first, &end)) = self.0.range(..=to).next_back() {
            if end < from {
                break;
            }
            (from, to) = (from.min(first), to.max(end));
            self.0.remove(&first);
        }
        self.0.insert(from, to);
    }

    pub(crate) fn contains(&self, offset: i64) -> bool {
        self.0.range(..=offset).next_back().is_some_and(|(_, end)| offset < *end)
    }

    /// The parts of `[from, to)` that are in the set, from the highest one down. `from` must be
    /// less than `to`.
    pub(crate) fn within(&self, from: i64, to: i64) -> impl Iterator<Item = (i64, i64)> {
        let overlapping = self.0.range(..to).rev().take_while(move |(_, end)| **end > from);
        overlapping.map(move |(first, end)| (from.max(*first), to.min(*end)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_that_touch_are_merged() {
        let mut set = OffsetSet::default();
        for (from, to) in [(8, 10), (0, 2), (5, 5), (2, 3), (12, 14), (9, 12)] {
            set.insert(from, to);
        }
        assert_eq!(set.within(1, 13).collect::<Vec<_>>(), [(8, 13), (1, 3)]);
        assert_eq!(set.within(3, 8).count(), 0);
        assert!(set.contains(2) && !set.contains(3) && !set.contains(5));
    }
}

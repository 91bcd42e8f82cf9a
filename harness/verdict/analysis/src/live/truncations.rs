//! Notices a loss while the load runs: a leader assigns an offset again that it or its predecessor
//! had acknowledged. Only the final reads count the lost records.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Offsets of a partition that were acknowledged, and that its leader then assigns again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Truncation {
    pub partition: u32,
    pub offsets: RangeInclusive<i64>,
}

/// What was known of a partition at some time.
#[derive(Clone, Copy, Default)]
pub(super) struct Position {
    /// The offset after the highest acknowledged one.
    end: i64,
    /// How many truncations were noticed.
    truncations: u32,
}

#[derive(Default)]
pub(super) struct Positions(BTreeMap<u32, Position>);

impl Positions {
    pub fn get(&self, partition: u32) -> Position {
        self.0.get(&partition).copied().unwrap_or_default()
    }

    /// Records an acknowledgement, and returns the truncation that it shows. `at_send` is the
    /// partition's position when the send began: acknowledgements may arrive in any order, so only
    /// those before the send count.
    pub fn acknowledge(
        &mut self,
        partition: u32,
        offset: i64,
        at_send: Position,
    ) -> Option<Truncation> {
        let now = self.0.entry(partition).or_default();
        let (end, next) = (now.end, offset.saturating_add(1));
        // The send began before the last truncation, so the former leader may have acknowledged it.
        if at_send.truncations != now.truncations {
            return None;
        }
        if offset >= at_send.end {
            now.end = end.max(next);
            return None;
        }
        *now = Position { end: next, truncations: now.truncations + 1 };
        Some(Truncation { partition, offsets: offset..=end - 1 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_that_is_assigned_again_is_reported_once() {
        let mut log = Positions::default();
        let first = log.get(0);
        assert_eq!([9, 8].map(|offset| log.acknowledge(0, offset, first)), [None, None]);
        let (later, lost) = (log.get(0), Truncation { partition: 0, offsets: 4..=9 });
        assert_eq!([4, 5].map(|offset| log.acknowledge(0, offset, later)), [Some(lost), None]);
        assert_eq!(log.acknowledge(0, 6, log.get(0)), None);
    }
}

//! The offset index and the time index of a segment, in memory and in Kafka's file formats.
//!
//! Guarantees: a decoded index is sorted and within the bounds of its segment; others are rejected
//! and have to be rebuilt from the batches. The indexes are sparse: a lookup returns the position
//! to start scanning from.

use bytes::{BufMut, Bytes, BytesMut};

/// Size of one entry of an `.index` file.
pub const OFFSET_ENTRY_BYTES: usize = 8;
/// Size of one entry of a `.timeindex` file.
pub const TIME_ENTRY_BYTES: usize = 12;

/// `.index`: for some batches, the last offset (relative to the segment's base offset) and the
/// position in the segment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetIndex {
    entries: Vec<(u32, u32)>,
}

impl OffsetIndex {
    /// Decodes an index file. Kafka preallocates index files, so one left by a killed broker ends
    /// with zeros, which are ignored. Returns `None` if the index is invalid for a segment of
    /// `segment_len` bytes.
    pub fn decode(data: &[u8], segment_len: u64) -> Option<OffsetIndex> {
        if !data.len().is_multiple_of(OFFSET_ENTRY_BYTES) {
            return None;
        }
        let mut entries = Vec::with_capacity(data.len() / OFFSET_ENTRY_BYTES);
        for entry in data.as_chunks::<OFFSET_ENTRY_BYTES>().0 {
            let relative = u32::from_be_bytes(entry[..4].try_into().ok()?);
            let position = u32::from_be_bytes(entry[4..].try_into().ok()?);
            entries.push((relative, position));
        }
        // The first batch has no index entry, so position 0 never occurs in a valid index.
        while entries.last() == Some(&(0, 0)) {
            entries.pop();
        }
        entries.shrink_to_fit();
        let increasing =
            entries.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 < pair[1].1);
        let inside = entries.last().is_none_or(|&(relative, position)| {
            relative <= i32::MAX as u32 && u64::from(position) < segment_len
        });
        (increasing && inside).then_some(OffsetIndex { entries })
    }

    pub fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(self.len_bytes());
        for &(relative, position) in &self.entries {
            bytes.put_u32(relative);
            bytes.put_u32(position);
        }
        bytes.freeze()
    }

    pub(crate) fn len_bytes(&self) -> usize {
        self.entries.len() * OFFSET_ENTRY_BYTES
    }

    pub fn push(&mut self, relative: u32, position: u32) {
        let increasing =
            self.entries.last().is_none_or(|last| last.0 < relative && last.1 < position);
        assert!(
            increasing,
            "index entry ({relative}, {position}) is not greater than the last one"
        );
        self.entries.push((relative, position));
    }

    /// Returns the position from which to scan for the batch that contains `relative`.
    pub fn lookup(&self, relative: u32) -> u32 {
        let above = self.entries.partition_point(|entry| entry.0 <= relative);
        above.checked_sub(1).map_or(0, |index| self.entries[index].1)
    }

    pub fn last(&self) -> Option<(u32, u32)> {
        self.entries.last().copied()
    }

    /// Removes the entries of batches at or after `position`.
    pub(crate) fn truncate_to_position(&mut self, position: u32) {
        self.entries.truncate(self.entries.partition_point(|entry| entry.1 < position));
    }
}

/// `.timeindex`: for some batches, the largest timestamp so far and the relative last offset of the
/// batch that has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeIndex {
    entries: Vec<(i64, u32)>,
}

impl TimeIndex {
    /// Decodes an index file, like [`OffsetIndex::decode`].
    pub fn decode(data: &[u8]) -> Option<TimeIndex> {
        if !data.len().is_multiple_of(TIME_ENTRY_BYTES) {
            return None;
        }
        let mut entries = Vec::with_capacity(data.len() / TIME_ENTRY_BYTES);
        for entry in data.as_chunks::<TIME_ENTRY_BYTES>().0 {
            let timestamp = i64::from_be_bytes(entry[..8].try_into().ok()?);
            let relative = u32::from_be_bytes(entry[8..].try_into().ok()?);
            entries.push((timestamp, relative));
        }
        while entries.len() > 1 && entries.last() == Some(&(0, 0)) {
            entries.pop();
        }
        entries.shrink_to_fit();
        let increasing =
            entries.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 < pair[1].1);
        let inside = entries.iter().all(|&(ts, relative)| ts >= 0 && relative <= i32::MAX as u32);
        (increasing && inside).then_some(TimeIndex { entries })
    }

    pub fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(self.len_bytes());
        for &(timestamp, relative) in &self.entries {
            bytes.put_i64(timestamp);
            bytes.put_u32(relative);
        }
        bytes.freeze()
    }

    pub(crate) fn len_bytes(&self) -> usize {
        self.entries.len() * TIME_ENTRY_BYTES
    }

    /// Adds an entry if `timestamp` is larger than all earlier ones.
    pub(crate) fn maybe_push(&mut self, timestamp: i64, relative: u32) {
        let last = self.entries.last();
        if timestamp >= 0 && last.is_none_or(|last| last.0 < timestamp && last.1 < relative) {
            self.entries.push((timestamp, relative));
        }
    }

    /// Returns a relative offset below which every record's timestamp is less than `timestamp`.
    pub fn lookup(&self, timestamp: i64) -> u32 {
        let above = self.entries.partition_point(|entry| entry.0 <= timestamp);
        above.checked_sub(1).map_or(0, |index| self.entries[index].1)
    }

    /// Returns the largest indexed timestamp and its relative offset.
    pub fn last(&self) -> Option<(i64, u32)> {
        self.entries.last().copied()
    }

    /// Removes the entries of batches that end at or after `relative`.
    pub(crate) fn truncate_to_offset(&mut self, relative: u32) {
        self.entries.truncate(self.entries.partition_point(|entry| entry.1 < relative));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_index_round_trips_and_looks_up_positions() {
        let mut index = OffsetIndex::default();
        index.push(9, 4_200);
        index.push(25, 9_000);
        assert_eq!(OffsetIndex::decode(&index.encode(), 10_000), Some(index.clone()));
        assert_eq!(index.lookup(0), 0);
        assert_eq!(index.lookup(8), 0);
        assert_eq!(index.lookup(9), 4_200);
        assert_eq!(index.lookup(24), 4_200);
        assert_eq!(index.lookup(1_000), 9_000);
        index.truncate_to_position(9_000);
        assert_eq!(index.last(), Some((9, 4_200)));
    }

    #[test]
    fn invalid_offset_indexes_are_rejected() {
        let mut index = OffsetIndex::default();
        index.push(9, 4_200);
        index.push(25, 9_000);
        let valid = index.encode();
        assert_eq!(OffsetIndex::decode(&valid, 9_000), None, "position after the segment's end");
        assert_eq!(OffsetIndex::decode(&valid[..15], 10_000), None, "partial entry");
        let swapped = [&valid[8..], &valid[..8]].concat();
        assert_eq!(OffsetIndex::decode(&swapped, 10_000), None, "decreasing offsets");
        let preallocated = [&valid[..], &[0; 64]].concat();
        assert_eq!(OffsetIndex::decode(&preallocated, 10_000), Some(index));
    }

    #[test]
    fn time_index_round_trips_and_looks_up_offsets() {
        let mut index = TimeIndex::default();
        index.maybe_push(1_000, 4);
        index.maybe_push(1_000, 9); // The same timestamp.
        index.maybe_push(2_000, 9);
        index.maybe_push(-1, 20);
        assert_eq!(index.len_bytes(), 2 * TIME_ENTRY_BYTES);
        assert_eq!(TimeIndex::decode(&index.encode()), Some(index.clone()));
        assert_eq!(index.lookup(999), 0);
        assert_eq!(index.lookup(1_500), 4);
        assert_eq!(index.lookup(9_999), 9);
        index.truncate_to_offset(9);
        assert_eq!(index.last(), Some((1_000, 4)));
        assert_eq!(TimeIndex::decode(&[1; 13]), None);
    }
}

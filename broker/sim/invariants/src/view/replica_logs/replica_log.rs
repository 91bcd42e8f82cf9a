//! One replica's log, batch by batch, and what its files may contain in addition.

use super::Entry;

/// One replica's log.
#[derive(Clone, Debug, Default)]
pub struct ReplicaLog {
    /// Sorted by offset.
    pub entries: Vec<Entry>,
    /// Batches that may be in the files: writes that were pending when the process ended, and data
    /// that a power loss may have restored.
    pub possible: Vec<Entry>,
    /// Batches of deleted segments whose directory was not synced since, or was deleted too. Only a
    /// power loss can restore them.
    pub deleted: Vec<Entry>,
    /// The number of deleted batches that are no longer in `deleted`.
    pub deleted_before: usize,
    /// Numbered batches that were truncated from a segment whose file was not synced since. A power
    /// loss may restore them.
    pub truncated: Vec<(u64, Entry)>,
    /// The total number of truncated batches.
    pub truncated_count: u64,
    /// Some files could not be read: a batch that is not listed may still exist.
    pub is_damaged: bool,
}

impl ReplicaLog {
    pub(super) fn insert(&mut self, entry: Entry) {
        match self.entries.last() {
            Some(last) if last.base_offset >= entry.base_offset => {
                let at = self.entries.partition_point(|e| e.base_offset < entry.base_offset);
                self.entries.insert(at, entry);
            }
            _ => self.entries.push(entry),
        }
    }

    pub(super) fn drop_segment(&mut self, segment: i64) {
        self.begin_drop(segment);
        self.entries.retain(|entry| entry.segment != segment);
    }

    /// A compacted segment with these batches has replaced all in its range. The last one is where
    /// the range ends.
    pub(super) fn compacted(&mut self, entries: Vec<Entry>) {
        let Some(last) = entries.last() else { return };
        let range = last.segment..last.next_offset;
        let old = self.entries.extract_if(.., |entry| range.contains(&entry.base_offset));
        self.deleted.extend(old);
        entries.into_iter().for_each(|entry| self.insert(entry));
    }

    /// The segment is being deleted, or already was.
    pub(super) fn begin_drop(&mut self, segment: i64) {
        let gone = self.entries.iter().filter(|entry| entry.segment == segment);
        self.deleted.extend(gone.cloned());
    }

    /// The segment's file was truncated to `len` bytes.
    pub(super) fn truncate(&mut self, segment: i64, len: u64) {
        let is_gone = |entry: &Entry| {
            entry.segment == segment && entry.position + u64::from(entry.bytes) > len
        };
        for entry in self.entries.extract_if(.., |entry| is_gone(entry)) {
            self.truncated.push((self.truncated_count, entry));
            self.truncated_count += 1;
        }
    }

    /// The segment's file was synced after this many truncated batches.
    pub(super) fn file_synced(&mut self, segment: i64, truncated_count: u64) {
        self.truncated
            .retain(|(number, entry)| entry.segment != segment || *number >= truncated_count);
    }

    /// The number of batches deleted with their segments so far.
    pub(super) fn deleted_count(&self) -> usize {
        self.deleted_before + self.deleted.len()
    }

    /// The directory was synced after this many deleted batches.
    pub(super) fn names_synced(&mut self, deleted_count: usize) {
        let gone = deleted_count.saturating_sub(self.deleted_before).min(self.deleted.len());
        self.deleted.drain(..gone);
        self.deleted_before += gone;
    }

    /// The node lost power: the directory has the state of its last sync, or a later one.
    pub(super) fn power_lost(&mut self) {
        self.deleted_before += self.deleted.len();
        self.possible.append(&mut self.deleted);
        self.possible.extend(self.truncated.drain(..).map(|(_, entry)| entry));
    }

    /// The index of the entry that contains `offset`, or of the next one.
    pub fn index_of(&self, offset: i64) -> usize {
        self.entries.partition_point(|entry| entry.next_offset <= offset)
    }

    /// The entry that begins at `offset`.
    pub fn at(&self, offset: i64) -> Option<&Entry> {
        let entry = self.entries.get(self.index_of(offset))?;
        (entry.base_offset == offset).then_some(entry)
    }

    /// The entry that contains `offset`.
    pub fn holding(&self, offset: i64) -> Option<&Entry> {
        self.entries.get(self.index_of(offset)).filter(|entry| entry.base_offset <= offset)
    }

    pub fn end_offset(&self) -> i64 {
        self.entries.last().map_or(0, |entry| entry.next_offset)
    }

    /// The end of the last complete batch at or below `offset`.
    pub fn boundary(&self, offset: i64) -> i64 {
        let at = self.entries.partition_point(|entry| entry.next_offset <= offset);
        at.checked_sub(1).and_then(|at| self.entries.get(at)).map_or(0, |entry| entry.next_offset)
    }

    /// Whether this node wrote the batch, or may have written it.
    pub(super) fn has_written(&self, entry: &Entry) -> bool {
        self.at(entry.base_offset).is_some_and(|known| known.is_same(entry))
            || self.possible.iter().any(|known| known.is_same(entry))
    }
}

#[cfg(test)]
mod tests {
    use super::ReplicaLog;
    use crate::fixture::entry;

    #[test]
    fn only_a_power_loss_restores_a_deleted_segment() {
        let mut entries = vec![entry(0, 2, 1), entry(2, 5, 1), entry(5, 6, 1)];
        (entries[1].segment, entries[2].segment) = (2, 5);
        let mut copy = ReplicaLog { entries: entries.clone(), ..ReplicaLog::default() };
        copy.drop_segment(0);
        copy.drop_segment(5);
        assert_eq!(copy.end_offset(), 5);
        assert!(
            !copy.has_written(&entries[0])
                && copy.has_written(&entries[1])
                && !copy.has_written(&entries[2])
        );
        copy.power_lost();
        assert!(entries.iter().all(|entry| copy.has_written(entry)));
    }

    #[test]
    fn a_power_loss_restores_an_unsynced_truncation() {
        let entries = vec![entry(0, 2, 1), entry(2, 5, 1)];
        let truncated_copy = || {
            let mut copy = ReplicaLog { entries: entries.clone(), ..ReplicaLog::default() };
            copy.entries[1].position = u64::from(entries[0].bytes);
            copy.truncate(0, u64::from(entries[0].bytes));
            assert_eq!(copy.end_offset(), 2);
            assert!(!copy.has_written(&entries[1]));
            copy
        };
        let mut unsynced = truncated_copy();
        unsynced.file_synced(0, 0);
        unsynced.power_lost();
        assert!(unsynced.has_written(&entries[1]));
        let mut synced = truncated_copy();
        synced.file_synced(0, synced.truncated_count);
        synced.power_lost();
        assert!(!synced.has_written(&entries[1]));
    }

    #[test]
    fn a_synced_segment_deletion_is_final() {
        let mut entries = vec![entry(0, 2, 1), entry(2, 5, 1), entry(5, 6, 1)];
        (entries[1].segment, entries[2].segment) = (2, 5);
        let mut copy = ReplicaLog { entries: entries.clone(), ..ReplicaLog::default() };
        copy.drop_segment(0);
        let requested = copy.deleted_count();
        copy.drop_segment(2);
        copy.names_synced(requested);
        copy.names_synced(requested);
        copy.power_lost();
        assert!(!copy.has_written(&entries[0]) && copy.has_written(&entries[1]));
    }
}

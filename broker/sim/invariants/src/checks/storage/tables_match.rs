//! The leader epochs, the producers and the aborted transactions of a log agree with its batches.
//!
//! Clients notice a wrong table only if its replica leads at the moment of a truncation, a retry
//! or a read of old records. Not checked: that a producer has a state at all, because it may have
//! expired.

use crate::checks::Invariant;
use crate::event::{Event, Kind, Tables};
use crate::view::ClusterView;
use std::collections::BTreeMap;

pub struct TablesMatch;

impl Invariant for TablesMatch {
    fn name(&self) -> &'static str {
        "tables-match"
    }

    fn source(&self) -> &'static str {
        "KIP-98, KIP-101; Kafka's LeaderEpochFileCache, ProducerStateManager and TransactionIndex"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Tables]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Tables { node, id, tables } = event else { return Ok(()) };
        let checked = epochs(tables).and(producers(tables)).and(aborted_transactions(tables));
        checked.map_err(|difference| format!("{}: at n{node}, {difference}", view.name(*id)))
    }
}

fn epochs(tables: &Tables<'_>) -> Result<(), String> {
    for entry in tables.entries {
        let (offset, actual) = (entry.base_offset, entry.leader_epoch);
        if tables.epochs.epoch_for_offset(offset) != Some(actual) {
            let starts = tables.epochs.entries().iter().map(|each| (each.epoch, each.start_offset));
            return Err(format!(
                "the batch at offset {offset} has the leader epoch {actual}, but the epochs and \
                 their start offsets are {:?}",
                Vec::from_iter(starts)
            ));
        }
    }
    Ok(())
}

fn producers(tables: &Tables<'_>) -> Result<(), String> {
    let last_entries =
        BTreeMap::from_iter(tables.entries.iter().map(|entry| (entry.producer_id, entry)));
    for (id, state) in tables.producers.iter() {
        let Some(last) = last_entries.get(&id) else { continue };
        let offset = last.base_offset;
        // Compaction may have removed a later marker.
        if state.producer_epoch < last.producer_epoch {
            return Err(format!(
                "producer {id} has the epoch {}, but its batch at offset {offset} has {}",
                state.producer_epoch, last.producer_epoch
            ));
        }
        let is_open = last.is_transactional && !last.is_control;
        if state.current_txn_first_offset.is_some() != is_open {
            let (listed, actual) = if is_open { ("no", "is") } else { ("an", "is not") };
            return Err(format!(
                "producer {id} has {listed} open transaction, but its last batch, at offset \
                 {offset}, {actual} within one"
            ));
        }
        let remembered = state.batches.back().map(|batch| batch.last_offset + 1);
        let is_current = !last.is_control && state.producer_epoch == last.producer_epoch;
        if is_current && remembered != Some(last.next_offset) {
            return Err(format!(
                "the state of producer {id} does not end with its last batch, at offset {offset}"
            ));
        }
    }
    Ok(())
}

fn aborted_transactions(tables: &Tables<'_>) -> Result<(), String> {
    let listed = BTreeMap::from_iter(tables.aborted.iter().map(|each| (each.last_offset, each)));
    let mut first_offsets = BTreeMap::new();
    for entry in tables.entries.iter().filter(|entry| entry.is_transactional) {
        let (producer, offset) = (entry.producer_id, entry.base_offset);
        if !entry.is_control {
            first_offsets.entry(producer).or_insert(offset);
            continue;
        }
        let Some((first, aborts)) = first_offsets.remove(&producer).zip(entry.aborts) else {
            continue;
        };
        // Its first batches may have been deleted.
        let is_listed = listed.get(&offset).is_some_and(|aborted| {
            aborted.producer_id == producer && aborted.first_offset <= first
        });
        if is_listed != aborts {
            let (actual, listed) = if aborts { ("aborted", "lacks") } else { ("committed", "has") };
            return Err(format!(
                "producer {producer} has {actual} the offsets {first} to {offset}, and the index \
                 of aborted transactions {listed} them"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::entry;
    use crate::view::replica_logs::Entry;
    use log::producer_state::ProducerBatch;
    use log::{AbortedTransaction, EpochCache, ProducerState};

    fn of_producer(entry: Entry) -> Entry {
        Entry { producer_id: 7, producer_epoch: 0, is_transactional: true, ..entry }
    }

    fn empty<'a>(entries: &'a [Entry], parts: &'a (EpochCache, ProducerState)) -> Tables<'a> {
        Tables { entries, epochs: &parts.0, producers: &parts.1, aborted: &[] }
    }

    #[test]
    fn every_batch_is_within_its_leader_epoch() {
        let (entries, mut parts) = ([entry(0, 2, 1), entry(2, 3, 4)], Default::default());
        assert!(epochs(&empty(&entries, &parts)).is_err());
        parts.0.assign(1, 0);
        assert!(epochs(&empty(&entries, &parts)).is_err());
        parts.0.assign(4, 2);
        assert_eq!(epochs(&empty(&entries, &parts)), Ok(()));
    }

    #[test]
    fn the_state_of_a_producer_ends_with_its_last_batch() {
        let entries = [of_producer(entry(0, 2, 1)), of_producer(entry(2, 3, 1))];
        let mut parts: (EpochCache, ProducerState) = Default::default();
        parts.1.append(&ProducerBatch {
            producer_id: 7,
            producer_epoch: 0,
            base_sequence: 0,
            last_sequence: 1,
            base_offset: 0,
            last_offset: 1,
            timestamp: 0,
            is_transactional: true,
        });
        assert_eq!(producers(&empty(&entries[..1], &parts)), Ok(()));
        assert!(producers(&empty(&entries, &parts)).is_err());
        let marker = Entry { is_control: true, ..entries[1].clone() };
        assert!(producers(&empty(&[marker], &parts)).is_err());
    }

    #[test]
    fn exactly_the_aborted_transactions_are_listed() {
        let parts = Default::default();
        let listed = [AbortedTransaction {
            producer_id: 7,
            first_offset: 0,
            last_offset: 2,
            last_stable_offset: 3,
        }];
        let agrees = |aborts, aborted: &[AbortedTransaction]| {
            let marker = Entry { is_control: true, aborts: Some(aborts), ..entry(2, 3, 1) };
            let entries = [entry(0, 2, 1), marker].map(of_producer);
            aborted_transactions(&Tables { aborted, ..empty(&entries, &parts) }).is_ok()
        };
        assert!(agrees(true, &listed) && agrees(false, &[]));
        assert!(!agrees(true, &[]) && !agrees(false, &listed));
    }
}

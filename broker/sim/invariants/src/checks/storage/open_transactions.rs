//! A new leader's last stable offset is not above a transaction without a marker in its log.
//!
//! Consumers notice such an error only if they fetch before the marker, and the transaction aborts.
//! Not checked: a damaged log.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use std::collections::BTreeMap;

pub struct OpenTransactions;

impl Invariant for OpenTransactions {
    fn name(&self) -> &'static str {
        "open-transactions"
    }

    fn source(&self) -> &'static str {
        "KIP-98; Kafka's ProducerStateManager.firstUnstableOffset"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::BecameLeader]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::BecameLeader { node, now, .. } = event else { return Ok(()) };
        let log = view.replica_logs.copy(*node, now.id).filter(|log| !log.is_damaged);
        let entries = log.into_iter().flat_map(|log| &log.entries);
        let mut first_offsets = BTreeMap::new();
        for entry in entries.filter(|entry| entry.base_offset >= now.log_start_offset) {
            if entry.is_control {
                first_offsets.remove(&entry.producer_id);
            } else if entry.is_transactional {
                first_offsets.entry(entry.producer_id).or_insert(entry.base_offset);
            }
        }
        match first_offsets.into_iter().find(|(_, first)| *first < now.last_stable_offset) {
            None => Ok(()),
            Some((producer, first)) => Err(format!(
                "{}: n{node} leads with the last stable offset {}, although producer {producer} \
                 has an open transaction at offset {first}",
                view.name(now.id),
                now.last_stable_offset
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::replica_logs::Entry;
    use crate::view::state::PartitionState;

    #[test]
    fn only_a_marker_makes_a_transaction_stable() {
        let log = [
            Entry { is_transactional: true, ..entry(0, 2, 1) },
            Entry { is_control: true, ..entry(2, 3, 1) },
        ];
        let lead = |entries: &[Entry], last_stable_offset| {
            let mut fixture = Fixture::with_invariant(OpenTransactions);
            fixture.set_log(1, LOG, entries);
            let now = PartitionState { last_stable_offset, ..PartitionState::new(LOG) };
            fixture.publish(&Event::BecameLeader { node: 1, now: &now, missing: None })
        };
        assert_eq!(lead(&log[..1], 0).and(lead(&log, 3)), Ok(()));
        assert!(lead(&log[..1], 2).is_err());
    }
}

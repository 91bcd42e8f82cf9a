//! The committed records of a transactional id follow Kafka's state machine: an outcome never
//! changes, an open transaction loses no partition, one that has ended has none, and the epoch of a
//! producer id never decreases.
//!
//! Not checked: a log that was allowed to lose committed records.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::LogId;
use std::collections::BTreeMap;
use wire::batch::split_batches;
use wire::names::TRANSACTION_STATE_TOPIC;
use wire::transaction_state::{TransactionStatus, TransactionValue, decode_key};

#[derive(Default)]
pub struct TransactionStates {
    /// By log: the offset after the last record that was read, and the last record of each
    /// transactional id.
    logs: BTreeMap<LogId, (i64, BTreeMap<String, TransactionValue>)>,
}

impl Invariant for TransactionStates {
    fn name(&self) -> &'static str {
        "transaction-states"
    }

    fn source(&self) -> &'static str {
        "KIP-98, KIP-890; Kafka's TransactionState.validPreviousStates"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Committed]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Committed { id, entry } = event else { return Ok(()) };
        if !view.name(*id).starts_with(TRANSACTION_STATE_TOPIC)
            || view.committed.log(*id).is_some_and(|log| log.permitted_loss().is_some())
        {
            return Ok(());
        }
        let batches = entry.content.clone().and_then(|content| split_batches(content).ok());
        let Some(batches) =
            batches.filter(|all| all.iter().all(|batch| batch.view().check().is_ok()))
        else {
            return Ok(());
        };
        let (next_offset, states) = self.logs.entry(*id).or_default();
        if std::mem::replace(next_offset, entry.next_offset) != entry.base_offset {
            states.clear();
        }
        for record in batches.iter().filter_map(|batch| batch.records().ok()).flatten().flatten() {
            let Some(Ok(Some(name))) = record.key.as_deref().map(decode_key) else { continue };
            let Ok(now) = record.value.as_deref().map(TransactionValue::decode).transpose() else {
                continue;
            };
            let before = states.remove(&name);
            if let Some(error) = error_of(before.as_ref(), now.as_ref()) {
                return Err(format!("transactional id {name}: {error}: {before:?}, then {now:?}"));
            }
            states.extend(now.map(|now| (name, now)));
        }
        Ok(())
    }
}

/// `before` is `None` if it is not known, `now` if the transactional id is deleted.
fn error_of(
    before: Option<&TransactionValue>,
    now: Option<&TransactionValue>,
) -> Option<&'static str> {
    use TransactionStatus::{
        CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit,
    };
    let is_idle =
        |value: &TransactionValue| matches!(value.status, Empty | CompleteCommit | CompleteAbort);
    let Some(now) = now else {
        return before.filter(|before| !is_idle(before)).map(|_| "it expired during a transaction");
    };
    if is_idle(now) && !now.partitions.is_empty() {
        return Some("it has partitions without a transaction");
    }
    // A snapshot repeats the record.
    let before = before.filter(|before| *before != now)?;
    let is_valid = match now.status {
        Empty => is_idle(before),
        Ongoing | PrepareAbort => is_idle(before) || before.status == Ongoing,
        PrepareCommit => before.status == Ongoing,
        CompleteCommit => before.status == PrepareCommit,
        CompleteAbort => before.status == PrepareAbort,
        _ => false,
    };
    let keeps = |(topic, partitions): (&String, &Vec<i32>)| {
        now.partitions
            .get(topic)
            .is_some_and(|kept| partitions.iter().all(|partition| kept.contains(partition)))
    };
    if !is_valid {
        Some("one state cannot follow the other")
    } else if before.status == Ongoing && !before.partitions.iter().all(keeps) {
        Some("its transaction has lost a partition")
    } else if before.producer_id == now.producer_id && now.producer_epoch < before.producer_epoch {
        Some("its producer epoch has decreased")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use TransactionStatus::*;

    fn value(
        status: TransactionStatus,
        producer_epoch: i16,
        partitions: &[i32],
    ) -> TransactionValue {
        let topic = (!partitions.is_empty()).then(|| ("t".to_owned(), partitions.to_vec()));
        TransactionValue {
            producer_id: 7,
            previous_producer_id: -1,
            next_producer_id: -1,
            producer_epoch,
            timeout_ms: 1_000,
            status,
            partitions: topic.into_iter().collect(),
            last_update_ms: 0,
            start_ms: 0,
            client_version: 2,
        }
    }

    #[test]
    fn a_transaction_keeps_its_outcome_its_partitions_and_its_epoch() {
        let valid = [
            value(Empty, 0, &[]),
            value(Ongoing, 0, &[0]),
            value(Ongoing, 0, &[0, 1]),
            value(PrepareCommit, 1, &[0, 1]),
            value(PrepareCommit, 1, &[0, 1]),
            value(CompleteCommit, 1, &[]),
            value(PrepareAbort, 2, &[]),
        ];
        for pair in valid.windows(2) {
            assert_eq!(error_of(Some(&pair[0]), Some(&pair[1])), None, "{pair:?}");
        }
        assert_eq!(error_of(Some(&valid[5]), None), None);
        for (before, now) in [
            (&valid[3], Some(value(PrepareAbort, 1, &[0, 1]))),
            (&valid[3], Some(value(CompleteCommit, 1, &[0, 1]))),
            (&valid[2], Some(value(PrepareCommit, 1, &[0]))),
            (&valid[5], Some(value(Ongoing, 0, &[0]))),
            (&valid[1], None),
        ] {
            assert!(error_of(Some(before), now.as_ref()).is_some(), "{before:?}, then {now:?}");
        }
    }
}

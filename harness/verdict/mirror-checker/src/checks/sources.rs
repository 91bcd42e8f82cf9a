//! Checks that topics keep what producers wrote to them. The checkers of the two clusters see
//! neither the probe topics nor those of the drill, where such a loss would only add to the RPO.

use crate::history::Pass;
use crate::kind::Kind;
use crate::ledger::{Anomaly, Ledger, Ruling, counted};
use crate::log::Key;
use crate::observed::{Activity, Observed, Topic};
use rustc_hash::FxHashMap;

pub(crate) fn check(observed: &Observed, ledger: &mut Ledger) {
    for (number, topic) in observed.topics.iter().filter(|(_, topic)| !topic.is_recreated) {
        let is_copy = observed.flows.iter().any(|flow| flow.copy == *number);
        for (&partition, activity) in &topic.activity {
            let mut lost = lost_records(topic, activity);
            // In a copy, only the records that the drill's producers wrote to it count here.
            lost.retain(|key, _| !is_copy || activity.sent.binary_search(key).is_ok());
            let (count, at_ms) = (lost.len() as u64, lost.into_values().min());
            if count > 0 {
                let text = format!("the final read lacks {}", counted(count, "committed record"));
                let anomaly = Anomaly { kind: Kind::LostSource, count, at_ms, text };
                ledger.add(topic, Some(partition), anomaly, Ruling::after_proven_loss(topic));
            }
        }
    }
}

/// The records that were read or acknowledged, each with that time, and that the log has lost.
fn lost_records(
    topic: &Topic,
    Activity { log, acknowledged, .. }: &Activity,
) -> FxHashMap<Key, u32> {
    let vanished = log.rows.iter().filter(|row| topic.has_lost(log, row));
    let mut lost: FxHashMap<_, _> =
        vanished.filter_map(|row| Some((row.key, row.live_ms()?))).collect();
    // An acknowledgement counts only if no record can have been removed before a reader got it.
    if log.bounds.is_some() && !topic.is_compacted && log.is_dense_below(log.start()) {
        lost.extend(acknowledged.iter().copied());
    }
    for row in log.rows.iter().filter(|row| row.was_read(Pass::Final) || row.offset < log.start()) {
        lost.remove(&row.key);
    }
    lost
}

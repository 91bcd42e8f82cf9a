//! The durability of acks=all in a cluster that acknowledges a record when a majority of its
//! replicas has synced it.
//!
//! Such a cluster has no `min.insync.replicas` and no unclean elections. Its ISRs are not used,
//! because they may list dead replicas.

use super::{Acknowledged, Coverage};
use crate::guarantee::majority;
use crate::text::{list, seconds};
use crate::timeline::{Destruction, Timeline, settings_at, settings_between};
use model::facts::TopicFacts;
use model::fault::Destroys;
use model::settings::TopicSettings;
use std::collections::BTreeSet;

/// Whether the topic syncs records before it acknowledges them. With Redpanda's `write.caching` it
/// does not.
pub(crate) fn syncs(settings: &TopicSettings) -> bool {
    settings.properties.get("write.caching").is_none_or(|value| value != "true")
}

/// A record survives unless the copies on a majority of the replicas are destroyed.
pub(crate) fn coverage(
    timeline: &Timeline,
    topic: Option<&TopicFacts>,
    sends: Acknowledged,
) -> Coverage {
    let is_synced =
        topic.is_none_or(|topic| settings_between(topic, sends.first_ms, sends.last_ms).all(syncs));
    let mut destructions = timeline.destructions(topic, sends.first_ms, sends.last_ms);
    destructions.retain(|destruction| match destruction.by_fault {
        // A reassignment copies the records to a majority of the new replicas first.
        None => false,
        Some(Destroys::Unsynced) => !is_synced,
        Some(_) => true,
    });
    let created = || Some(usize::from(settings_at(topic?, sends.first_ms)?.replication_factor));
    let replicas = timeline.fewest_replicas(sends.first_ms, u64::MAX).or_else(created).unwrap_or(1);
    let brokers_of = |is_selected: &dyn Fn(&Destruction) -> bool| -> BTreeSet<i32> {
        destructions
            .iter()
            .filter(|destruction| is_selected(destruction))
            .flat_map(|destruction| &destruction.brokers)
            .copied()
            .collect()
    };
    for at_ms in destructions.iter().map(|destruction| destruction.at_ms) {
        let brokers = brokers_of(&|destruction| {
            destruction.is_confirmed
                && (destruction.at_ms..=destruction.cleared_ms).contains(&at_ms)
        });
        if brokers.len() >= majority(replicas) {
            return Coverage::NotCovered(format!(
                "at {} the copies on broker {} were destroyed, a majority of {replicas} replicas",
                seconds(at_ms),
                list(&brokers)
            ));
        }
    }
    let brokers = brokers_of(&|_| true);
    if brokers.len() >= majority(replicas) {
        return Coverage::Unknown(format!(
            "faults hit the copies on broker {}, and it is not known whether a majority lacked the \
             records at the same time",
            list(&brokers)
        ));
    }
    Coverage::Covered(
        "an acknowledgement guarantees copies on a majority of the replicas, \
         and no majority of the copies was destroyed"
            .into(),
    )
}

//! States the promise of durability that follows from the settings.

use crate::Inputs;
use crate::coverage::majority;
use crate::guarantee::{self, Replication};
use crate::premises::{MIN_INSYNC, UNCLEAN, is_assumed, reassigned};
use model::settings::Acks;
use std::collections::BTreeSet;

/// What these settings promise about acknowledged writes.
pub(crate) fn durability(inputs: &Inputs) -> String {
    let acks: BTreeSet<Acks> =
        inputs.facts.producers.iter().map(|producer| producer.settings.acks).collect();
    let sentence = |acks| guarantee::sentence(inputs.durability, acks, weakest(inputs));
    let sentences: Vec<String> = acks.into_iter().map(sentence).collect();
    if sentences.is_empty() {
        "nothing was sent, so nothing is promised".into()
    } else if is_assumed(MIN_INSYNC, inputs) || is_assumed(UNCLEAN, inputs) {
        format!("assuming Kafka's defaults for unreported settings, {}", sentences.join("; "))
    } else {
        sentences.join("; ")
    }
}

/// The weakest of the settings that were in force.
fn weakest(inputs: &Inputs) -> Option<Replication> {
    let all = || inputs.topic_settings();
    let fewest = all()
        .min_by_key(|settings| settings.min_insync_replicas.min(settings.replication_factor))?;
    let replicas = reassigned(inputs).into_iter().map(|state| state.replicas.len());
    Some(Replication {
        factor: replicas.fold(fewest.replication_factor.into(), usize::min),
        min_insync_replicas: fewest.min_insync_replicas.into(),
        unclean_leader_election: all().any(|settings| settings.unclean_leader_election),
        caches_writes: !all().all(majority::syncs),
    })
}

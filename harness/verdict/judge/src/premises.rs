//! Lists the settings from which the promises follow, and tells reported ones from assumed ones.

use crate::Inputs;
use crate::timeline::Timeline;
use model::cluster::PartitionState;
use model::premise::{Basis, Premise};
use model::settings::{DurabilityModel, TopicSettings};

const FACTOR: &str = "replication factor";
pub(crate) const MIN_INSYNC: &str = "min.insync.replicas";
pub(crate) const UNCLEAN: &str = "unclean.leader.election.enable";

/// Whether a setting of the ISR model has Kafka's default, because the cluster does not report it.
pub(crate) fn is_assumed(name: &str, inputs: &Inputs) -> bool {
    inputs.durability == DurabilityModel::Isr
        && inputs.topic_settings().any(|topic| !topic.properties.contains_key(name))
}

/// The states in which a reassignment had left a partition with another number of replicas than its
/// topic was created with, oldest first.
pub(crate) fn reassigned<'a>(inputs: &Inputs<'a>) -> Vec<&'a PartitionState> {
    let mut states = Vec::new();
    for log in &inputs.facts.logs {
        let topic = inputs.topic(log.log);
        let Some((_, first)) = topic.and_then(|topic| topic.settings.first()) else { continue };
        let differs =
            |state: &&PartitionState| state.replicas.len() != usize::from(first.replication_factor);
        states.extend(Timeline::new(log, inputs).lasting_replicas().filter(differs));
    }
    states.sort_by_key(|state| state.at_ms);
    states
}

/// Lists the premises. A setting has one entry for each change.
pub(crate) fn all(inputs: &Inputs) -> Vec<Premise> {
    let mut all: Vec<Premise> = Vec::new();
    let mut add_if_changed = |subject: &str, at_ms, (name, value, basis): (&str, String, Basis)| {
        let last = all.iter().rfind(|known| known.subject == subject && known.name == name);
        if last.is_none_or(|last| (&last.value, last.basis) != (&value, basis)) {
            let at_ms = (basis != Basis::Assumed).then_some(at_ms);
            all.push(Premise { subject: subject.into(), name: name.into(), value, basis, at_ms });
        }
    };
    for producer in &inputs.facts.producers {
        let (settings, at_ms) = (&producer.settings, producer.opened_ms);
        add_if_changed("producers", at_ms, ("acks", settings.acks.as_str().into(), Basis::Set));
        add_if_changed(
            "producers",
            at_ms,
            ("enable.idempotence", settings.idempotence.to_string(), Basis::Set),
        );
    }
    for topic in &inputs.facts.topics {
        for (at_ms, settings) in &topic.settings {
            for setting in topic_premises(settings, inputs.durability) {
                add_if_changed(&topic.name, *at_ms, setting);
            }
        }
    }
    for state in reassigned(inputs) {
        let factor = (FACTOR, state.replicas.len().to_string(), Basis::Reported);
        add_if_changed(&format!("{}-{}", state.topic, state.partition), state.at_ms, factor);
    }
    all
}

fn topic_premises(
    topic: &TopicSettings,
    model: DurabilityModel,
) -> Vec<(&'static str, String, Basis)> {
    let setting = |name: &'static str, value: &dyn ToString| {
        let is_reported = topic.properties.contains_key(name);
        (name, value.to_string(), if is_reported { Basis::Reported } else { Basis::Assumed })
    };
    let mut all = vec![(FACTOR, topic.replication_factor.to_string(), Basis::Reported)];
    if model == DurabilityModel::Isr {
        all.push(setting(MIN_INSYNC, &topic.min_insync_replicas));
        all.push(setting(UNCLEAN, &topic.unclean_leader_election));
        all.push(setting("flush.messages", &topic.flush_messages));
    }
    all.push(setting("cleanup.policy", &topic.cleanup_policy));
    all.push(setting("retention.ms", &topic.retention_ms));
    all.push(setting("retention.bytes", &topic.retention_bytes));
    all
}

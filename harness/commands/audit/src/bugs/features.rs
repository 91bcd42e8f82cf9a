//! Whether a cluster uses a feature that a known bug needs.

use crate::Question;
use crate::snapshot::{Broker, Quorum, Snapshot, Topic};
use known_bugs::Feature;
use targets::application::Library;

/// The topics that are known to use the feature. `None`: the cluster is known not to use it.
///
/// The list is empty if the feature is not a setting of topics, or if only topics that the audit
/// could not read may use it.
pub(super) fn topics_using(
    feature: Feature,
    snapshot: &Snapshot,
    question: &Question,
) -> Option<Vec<String>> {
    let producer = question.application.producer.as_ref().map(|(_, producer)| producer);
    let library = producer.map(|producer| producer.translation.library);
    let may_be_hidden = !snapshot.gaps.is_empty();
    let has_topic = |is_wanted: fn(&str) -> bool| {
        may_be_hidden || snapshot.topics.iter().any(|topic| is_wanted(&topic.name))
    };
    let topics_with = |is_user: fn(&Topic, &Snapshot) -> bool| {
        let users = snapshot.topics.iter().filter(|topic| is_user(topic, snapshot));
        let names = Vec::from_iter(users.map(|topic| topic.name.clone()));
        (may_be_hidden || !names.is_empty()).then_some(names)
    };
    let is_used = match feature {
        Feature::Compaction => return topics_with(is_compacted),
        Feature::TieredStorage => return topics_with(is_tiered),
        Feature::TieredRetentionBySize => return topics_with(is_tiered_with_size_limit),
        Feature::Kraft => snapshot.quorum != Quorum::ZooKeeper,
        Feature::Elr => snapshot.has_elr.unwrap_or(snapshot.has_unread_features),
        Feature::NoElr => snapshot.has_elr != Some(true),
        Feature::SeveralLogDirectories => {
            snapshot.brokers.values().any(may_have_several_directories)
        }
        Feature::Transactions => {
            has_topic(|name| name == "__transaction_state")
                || producer.is_some_and(|producer| producer.is_transactional)
        }
        Feature::JavaProducer => library != Some(Library::Librdkafka),
        Feature::PipeliningLibrdkafkaProducer => {
            library != Some(Library::Java) && producer.is_none_or(|producer| producer.in_flight > 1)
        }
        Feature::MirrorMaker => question.source.is_some() || has_topic(is_mirror_maker_topic),
    };
    is_used.then(Vec::new)
}

/// The topic's own value of the setting `name`, or else each broker's value of the setting
/// `default`.
fn values<'a>(topic: &'a Topic, name: &str, default: &str, snapshot: &'a Snapshot) -> Vec<&'a str> {
    match topic.config.as_ref().and_then(|config| config.own.get(name)) {
        Some(value) => vec![value],
        None => snapshot.brokers.values().filter_map(|broker| broker.setting(default)).collect(),
    }
}

fn is_compacted(topic: &Topic, snapshot: &Snapshot) -> bool {
    let policies = values(topic, "cleanup.policy", "log.cleanup.policy", snapshot);
    policies.iter().any(|policy| policy.contains("compact"))
}

fn is_tiered(topic: &Topic, _: &Snapshot) -> bool {
    let value = topic.config.as_ref().and_then(|config| config.own.get("remote.storage.enable"));
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

fn is_tiered_with_size_limit(topic: &Topic, snapshot: &Snapshot) -> bool {
    let limits = values(topic, "retention.bytes", "log.retention.bytes", snapshot);
    let is_unlimited = |limit: &str| limit.trim().starts_with('-');
    is_tiered(topic, snapshot) && limits.iter().any(|limit| !is_unlimited(limit))
}

fn may_have_several_directories(broker: &Broker) -> bool {
    let directories = broker.setting("log.dirs").or(broker.setting("log.dir"));
    broker.settings.is_none() || directories.is_some_and(|directories| directories.contains(','))
}

/// Whether it is an internal topic of MirrorMaker. Its checkpoints are on the target cluster, and
/// by default its offset syncs (`mm2-…`) are on the source.
fn is_mirror_maker_topic(topic: &str) -> bool {
    topic.ends_with("internal") && (topic.contains("checkpoints") || topic.starts_with("mm2-"))
}

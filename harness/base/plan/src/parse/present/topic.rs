//! The settings and the replica placement of an existing topic, as keys of `[topic]`.
//!
//! A setting that the existing topic inherits from the brokers is not copied, because brokers may
//! have different values. The run's topic inherits it too.

use super::{add_missing, is_subset, number};
use crate::fault::FaultName;
use crate::parse::raw::RawTopic;
use crate::plan::{Flush, Plan};
use crate::present::PresentTopic;
use crate::units::Millis;

pub(super) const PATHS: &[&str] = &[
    "topic.partitions",
    "topic.replication_factor",
    "topic.replicas",
    "topic.min_insync_replicas",
    "topic.unclean",
    "topic.flush",
    "topic.properties",
];
const MIN_INSYNC: &str = "min.insync.replicas";
const UNCLEAN: &str = "unclean.leader.election.enable";

/// The topic's value for the key of a plan at this path.
pub(super) fn value(topic: &PresentTopic, path: &str) -> Option<String> {
    match path.strip_prefix("topic.")? {
        "partitions" => Some(topic.replicas.len().to_string()),
        "replication_factor" => Some(topic.replication_factor().to_string()),
        "min_insync_replicas" => topic.effective.get(MIN_INSYNC).cloned(),
        "unclean" => topic.effective.get(UNCLEAN).map(|value| value.to_lowercase()),
        "flush" => flush(topic).map(|flush| flush.to_string()),
        other => topic.effective.get(other.strip_prefix("properties.")?).cloned(),
    }
}

/// The topic's own flush settings as a value of the key `flush`. `None`: it cannot express them.
fn flush(topic: &PresentTopic) -> Option<Flush> {
    match (number(&topic.own, "flush.messages"), number(&topic.own, "flush.ms")) {
        (None, None) => Some(Flush::None),
        (Some(1), None) => Some(Flush::EveryBatch),
        (None, Some(ms @ 1..=3_600_000)) => Some(Flush::Every(Millis(ms))),
        _ => None,
    }
}

/// Gives the missing keys the topic's values. Returns whether the given keys have them too.
pub(super) fn fill(topic: &PresentTopic, raw: &mut RawTopic) -> bool {
    let is_unchanged = has_settings(topic, raw);
    let mut own = topic.own.clone();
    let (min_insync, unclean) = (own.remove(MIN_INSYNC), own.remove(UNCLEAN));
    raw.min_insync_replicas = raw.min_insync_replicas.or_else(|| min_insync?.parse().ok());
    raw.unclean = raw.unclean.or(unclean.map(|value| value.eq_ignore_ascii_case("true")));
    if !raw.properties.keys().any(|name| name.starts_with("flush.")) {
        raw.flush = raw.flush.or(flush(topic));
    }
    // A plan cannot have both the key `flush` and the properties that it stands for.
    if raw.flush.is_some() {
        own.retain(|name, _| !name.starts_with("flush."));
    }
    add_missing(&mut raw.properties, own);
    let has_same_placement = fill_placement(topic, raw);
    has_same_placement && is_unchanged
}

/// Whether the settings that the plan gives are in effect on the topic too.
fn has_settings(topic: &PresentTopic, raw: &RawTopic) -> bool {
    let has = |name: &str, value: String| {
        topic.effective.get(name).is_some_and(|effective| effective.eq_ignore_ascii_case(&value))
    };
    raw.min_insync_replicas.is_none_or(|count| has(MIN_INSYNC, count.to_string()))
        && raw.unclean.is_none_or(|unclean| has(UNCLEAN, unclean.to_string()))
        && raw.flush.is_none_or(|given| Some(given) == flush(topic))
        && is_subset(&raw.properties, &topic.effective)
}

/// Fills in the missing ones of `partitions`, `replication_factor` and `replicas`. Returns whether
/// the placement is then that of the topic, or of its first partitions.
fn fill_placement(topic: &PresentTopic, raw: &mut RawTopic) -> bool {
    let partitions = *raw.partitions.get_or_insert(topic.replicas.len() as u32);
    let factor = *raw.replication_factor.get_or_insert(topic.replication_factor());
    if raw.replicas.is_empty() && factor == topic.replication_factor() {
        raw.replicas = topic.replicas.get(..partitions as usize).unwrap_or_default().to_vec();
    }
    !raw.replicas.is_empty() && topic.replicas.starts_with(&raw.replicas)
}

/// Why the run does not test the topic's replica placement. `None`: it does.
pub(super) fn not_checked(topic: &PresentTopic, plan: &Plan) -> Option<String> {
    let placed = &plan.topic.replicas;
    let why = if placed.is_empty() {
        "the cluster places a topic with more partitions or another replication factor".into()
    } else if plan.faults().any(|fault| fault.name() == FaultName::DeleteAndRecreateTopic) {
        "the cluster places the topic when a fault creates it again".into()
    } else {
        let missing = topic.replicas.iter().position(|brokers| !placed.contains(brokers))?;
        format!("no partition of the run is on the brokers of its partition {missing}")
    };
    Some(format!("the replica placement of {}: {why}", topic.name))
}

//! The scope of a verdict: the settings that were tested, and what could not be checked.

use crate::Inputs;
use crate::coverage::majority;
use crate::premises::{MIN_INSYNC, UNCLEAN, is_assumed, reassigned};
use model::obligation::{Claim, Obligation, Status};
use model::replicas::ReplicaReport;
use model::settings::{DurabilityModel, TopicSettings};
use model::text::number;
use std::collections::BTreeSet;

/// Describes the settings that were in force, such as `acks=all, replication factor 3,
/// min.insync.replicas=2, clean elections`. It is empty without a producer or a topic.
pub(crate) fn tested(inputs: &Inputs) -> String {
    let producers = inputs.facts.producers.iter();
    let acks = distinct_values(producers.map(|producer| producer.settings.acks.as_str()));
    let created = inputs.topic_settings().map(|topic| usize::from(topic.replication_factor));
    let changed = reassigned(inputs).into_iter().map(|state| state.replicas.len());
    let factor = distinct_values(created.chain(changed));
    if acks.is_empty() || factor.is_empty() {
        return String::new();
    }
    let model = match inputs.durability {
        DurabilityModel::Isr => isr_settings(inputs),
        DurabilityModel::Majority if inputs.topic_settings().all(majority::syncs) => {
            "a majority with fsync".into()
        }
        DurabilityModel::Majority => "a majority without fsync".into(),
        DurabilityModel::SharedStorage => "shared storage".into(),
    };
    format!("acks={acks}, replication factor {factor}, {model}")
}

/// Describes the settings of a cluster with ISRs: `min.insync.replicas=2, clean elections`.
fn isr_settings(inputs: &Inputs) -> String {
    let topics = || inputs.topic_settings();
    let mark_if_assumed = |name| if is_assumed(name, inputs) { " (assumed)" } else { "" };
    let min_insync = distinct_values(topics().map(|topic| topic.min_insync_replicas));
    let elections = distinct_values(
        topics().map(|topic| if topic.unclean_leader_election { "unclean" } else { "clean" }),
    );
    let mut parts = vec![
        format!("{MIN_INSYNC}={min_insync}{}", mark_if_assumed(MIN_INSYNC)),
        format!("{elections} elections{}", mark_if_assumed(UNCLEAN)),
    ];
    if topics().all(|topic| topic.flush_messages == 1) {
        parts.push("flush.messages=1".into());
    }
    parts.join(", ")
}

/// All values that a setting had, such as `1/2` for one that changed.
fn distinct_values<T: ToString>(values: impl Iterator<Item = T>) -> String {
    let distinct = BTreeSet::from_iter(values.map(|value| value.to_string()));
    Vec::from_iter(distinct).join("/")
}

/// Lists what the run did not check, each with the reason. It leaves out what a promise already
/// reports as unknown.
pub(crate) fn not_checked(obligations: &[Obligation], inputs: &Inputs) -> Vec<String> {
    let mut items = match inputs.replicas {
        Some(report) => uncompared_replicas(report, inputs),
        None => vec!["replicas: the run did not compare them".to_owned()],
    };
    for obligation in obligations {
        if obligation.claim == Claim::TransactionAborted
            && let Status::Waived(why) = &obligation.status
        {
            items.push(format!("whether readers receive aborted records: {why}"));
        }
    }
    // This evidence says why it is unknown whether other brokers reach a node after its fault.
    let peers_unknown = inputs.faults.iter().find_map(|fault| fault.evidence_of("peers_unknown"));
    items.extend(peers_unknown.map(ToString::to_string));
    items.extend(crate::promise::tiers::not_checked(inputs));
    if inputs.counts.ok_removed_unread > 0 {
        items.push(format!(
            "{} acknowledged records: they were deleted on request or by compaction before any \
             reader received them",
            number(inputs.counts.ok_removed_unread)
        ));
    }
    if inputs.topic_settings().any(TopicSettings::is_compacted) {
        items.push(
            "whether readers skip records, and the loss of records whose key was written again: \
             the topic has cleanup.policy=compact"
                .into(),
        );
    }
    for (name, assumed) in [(MIN_INSYNC, "1"), (UNCLEAN, "false")] {
        if is_assumed(name, inputs) {
            items.push(format!(
                "{name}: the cluster does not report it, so {assumed} is assumed; \
                 if the cluster has no ISR, set `durability` in [target]"
            ));
        }
    }
    items
}

/// Lists what the comparison of replicas left out: whole logs, and the oldest offsets of others.
fn uncompared_replicas(report: &ReplicaReport, inputs: &Inputs) -> Vec<String> {
    let mut items = Vec::new();
    match report.omitted.as_slice() {
        [] if report.logs.is_empty() => {
            items.push("replicas: the end of no log is known".to_owned())
        }
        [] => {}
        [(log, why)] => items.push(format!("replicas of {log}: {why}")),
        [(log, why), others @ ..] => {
            items.push(format!("replicas of {log} and {} more: {why}", others.len()))
        }
    }
    // For each log, the number of offsets from its start to where the comparison began.
    let uncompared = report.logs.iter().filter_map(|compared| {
        let start = inputs.log(compared.log)?.start?;
        u64::try_from(compared.from.saturating_sub(start)).ok()
    });
    let offsets = uncompared.fold(0, u64::saturating_add);
    if offsets > 0 {
        let why = match inputs.topic_settings().any(TopicSettings::is_tiered) {
            true => "replicas delete the segments that the remote tier has",
            false => "not every replica has them any more",
        };
        items.push(format!("replicas at the {} oldest offsets: {why}", number(offsets)));
    }
    items
}

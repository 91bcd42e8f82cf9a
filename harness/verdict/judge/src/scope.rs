//! The scope of a verdict: the settings that were tested, and what could not be checked.

use crate::Inputs;
use crate::coverage::majority;
use crate::premises::{MIN_INSYNC, UNCLEAN, is_assumed, reassigned};
use model::obligation::{Claim, Obligation, Status};
use model::replicas::ReplicaReport;
use model::settings::{DurabilityModel, TopicSettings};
use model::text::number;
use std::collections::BTreeSet;

/// `acks=all, replication factor 3, min.insync.replicas=2, clean elections`. A setting that changed
/// has all its values: `1/2`.
pub(crate) fn tested(inputs: &Inputs) -> String {
    let joined = |values: BTreeSet<String>| Vec::from_iter(values).join("/");
    let values_of =
        |value: fn(&TopicSettings) -> String| joined(inputs.topic_settings().map(value).collect());
    let acks =
        inputs.facts.producers.iter().map(|producer| producer.settings.acks.as_str().to_owned());
    let created = inputs.topic_settings().map(|topic| usize::from(topic.replication_factor));
    let factors = created.chain(reassigned(inputs).into_iter().map(|state| state.replicas.len()));
    let acks = joined(acks.collect());
    let factor = joined(factors.map(|count| count.to_string()).collect());
    if acks.is_empty() || factor.is_empty() {
        return String::new();
    }
    let mark = |name| if is_assumed(name, inputs) { " (assumed)" } else { "" };
    let model = match inputs.durability {
        DurabilityModel::Isr => format!(
            "{MIN_INSYNC}={}{}, {} elections{}{}",
            values_of(|topic| topic.min_insync_replicas.to_string()),
            mark(MIN_INSYNC),
            values_of(
                |topic| if topic.unclean_leader_election { "unclean" } else { "clean" }.into()
            ),
            mark(UNCLEAN),
            if inputs.topic_settings().all(|topic| topic.flush_messages == 1) {
                ", flush.messages=1"
            } else {
                ""
            }
        ),
        DurabilityModel::Majority if inputs.topic_settings().all(majority::syncs) => {
            "a majority with fsync".into()
        }
        DurabilityModel::Majority => "a majority without fsync".into(),
        DurabilityModel::SharedStorage => "shared storage".into(),
    };
    format!("acks={acks}, replication factor {factor}, {model}")
}

/// Only what no promise reports as unknown.
pub(crate) fn not_checked(obligations: &[Obligation], inputs: &Inputs) -> Vec<String> {
    let mut items = match inputs.replicas {
        Some(report) => uncompared_replicas(report, inputs),
        None => vec!["replicas: the run did not compare them".to_owned()],
    };
    for obligation in obligations {
        if let (Claim::TransactionAborted, Status::Waived(why)) =
            (obligation.claim, &obligation.status)
        {
            items.push(format!("whether readers receive aborted records: {why}"));
        }
    }
    let unknown = inputs.faults.iter().find_map(|fault| fault.evidence_of("peers_unknown"));
    items.extend(unknown.map(ToString::to_string));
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

//! The risks of existing topics. Partitions with the same rule and the same layout are one group.

use crate::fix;
use crate::layout::{Effective, Layout, effective};
use crate::risk::{OBSERVED, Remedy, Risk, Rule};
use crate::snapshot::Snapshot;
use crate::twin::Twin;
use model::settings::DurabilityModel;
use std::collections::BTreeMap;

pub(super) fn risks(snapshot: &Snapshot) -> Vec<Risk<'_>> {
    let mut groups: BTreeMap<(Rule, Layout), Risk> = BTreeMap::new();
    for topic in &snapshot.topics {
        for effective in effective(snapshot, topic) {
            let mut found =
                rules_for_settings(snapshot.model, effective.for_loss, effective.for_outage);
            // Without the topic's settings, only the rule about one replica can be decided.
            if topic.config.is_none() {
                found.retain(|(rule, _)| *rule == Rule::SingleReplica);
            }
            if effective.is_unsatisfiable {
                found.retain(|(rule, _)| *rule != Rule::NoSpareReplica);
                found.push((Rule::MinIsrAboveReplicas, effective.for_outage));
            }
            if let Some(rule) = rule_for_state(snapshot.model, effective) {
                found.push((rule, effective.for_outage));
            }
            for (rule, layout) in found {
                let layout = relevant(rule, layout);
                let group = groups.entry((rule, layout));
                let group = group.or_insert_with(|| risk(snapshot, rule, layout));
                group.subjects.entry(topic.name.clone()).or_default().push(effective.partition);
            }
        }
    }
    groups.into_values().collect()
}

/// The rules that apply even while all replicas are in sync, worst first.
pub(super) fn rules_for_settings(
    model: DurabilityModel,
    for_loss: Layout,
    for_outage: Layout,
) -> Vec<(Rule, Layout)> {
    if model == DurabilityModel::SharedStorage {
        return Vec::new();
    }
    if for_loss.replicas <= 1 {
        return vec![(Rule::SingleReplica, for_loss)];
    }
    let rules = [
        (for_loss.copies(model) == 1).then_some((Rule::MinIsrOne, for_loss)),
        for_loss.unclean.then_some((Rule::UncleanElection, for_loss)),
        for_loss.rack_loses_records(model).then_some((Rule::RackLoss, for_loss)),
        (for_outage.spare_replicas(model) == 0).then_some((Rule::NoSpareReplica, for_outage)),
        for_outage.rack_stops_writes(model).then_some((Rule::RackOutage, for_outage)),
    ];
    rules.into_iter().flatten().collect()
}

/// The rule that applies because of the partition's present leader and ISR.
fn rule_for_state(
    model: DurabilityModel,
    Effective { partition, required, .. }: Effective,
) -> Option<Rule> {
    let in_sync = partition.in_sync.len();
    let lags = |id| !partition.in_sync.contains(id) && !partition.adding.contains(id);
    if !partition.has_leader {
        Some(Rule::Offline)
    } else if model == DurabilityModel::SharedStorage {
        None
    } else if in_sync < required {
        Some(Rule::BelowMinIsr)
    } else if in_sync == required && in_sync < partition.replicas.len() {
        Some(Rule::AtMinIsr)
    } else if partition.replicas.iter().any(lags) {
        Some(Rule::UnderReplicated)
    } else {
        None
    }
}

/// The layout without what other rules are about, so that a fix and its proof concern one cause.
fn relevant(rule: Rule, layout: Layout) -> Layout {
    let is_about_racks = matches!(rule, Rule::RackLoss | Rule::RackOutage);
    let in_one_rack = if is_about_racks { layout.in_one_rack } else { 1 };
    Layout { unclean: rule == Rule::UncleanElection, in_one_rack, ..layout }
}

/// The risk of this rule for partitions with the layout `from`. The caller adds the subjects.
fn risk<'a>(snapshot: &Snapshot, rule: Rule, from: Layout) -> Risk<'a> {
    let to = match rule {
        Rule::Offline | Rule::BelowMinIsr | Rule::AtMinIsr | Rule::UnderReplicated => from,
        Rule::UncleanElection => Layout { unclean: false, ..from },
        Rule::RackLoss | Rule::RackOutage => fix::across_racks(snapshot, from),
        _ => from.with_redundancy(),
    };
    let restore = "Start the brokers that are down. If a replica still does not catch up, see its \
                   broker's log, and any replication throttle.";
    let remedy = match from == to {
        true => Remedy::Manual(restore.into()),
        false => Remedy::Relayout { from, to },
    };
    let cause = from.describe(snapshot.model);
    Risk { rule, cause, subjects: BTreeMap::new(), remedy, twin: twin(rule, from, to) }
}

/// The twin that can prove the rule's risk, or why there is none.
pub(super) fn twin(rule: Rule, from: Layout, to: Layout) -> Result<Twin, &'static str> {
    match rule {
        Rule::SingleReplica => Ok(Twin::lost_disk(from, to)),
        Rule::MinIsrOne => Ok(Twin::lost_disk_of_lone_leader(from, to)),
        Rule::UncleanElection => Twin::unclean_election(from, to),
        Rule::RackLoss => Ok(Twin::lost_rack(from, to)),
        Rule::NoSpareReplica => Ok(Twin::broker_down(from, to)),
        Rule::AtMinIsr => Twin::further_broker_down(from),
        Rule::RackOutage => Ok(Twin::rack_down(from, to)),
        _ => OBSERVED,
    }
}

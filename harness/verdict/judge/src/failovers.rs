//! Counts the leaders and controllers that the cluster replaced during faults, and names the
//! failovers that a run did not test.

use crate::Inputs;
use crate::overlap::is_on_brokers;
use crate::timeline::{LeaderChange, SLACK_MS, Timeline};
use model::cluster::Observation;
use model::fault::{FAILOVER, FaultRecord, FaultState, Role};
use model::settings::DurabilityModel;
use model::verdict::Failovers;
use std::collections::BTreeMap;

/// Faults that replace a leader if they last long enough.
const DEPOSING: [&str; 4] = ["kill", "stall", "isolate", "cut"];

/// The node `former` lost its role as leader or controller: another node was seen with it at
/// `at_ms`.
struct Replacement {
    at_ms: u64,
    former: i32,
}

impl Replacement {
    fn from_change(change: LeaderChange) -> Replacement {
        Replacement { at_ms: change.at_ms, former: change.from }
    }

    /// Whether a target of the fault was replaced while the fault lasted.
    fn is_during(&self, fault: &FaultRecord, inputs: &Inputs) -> bool {
        let end_ms = fault.cleared_ms.unwrap_or(u64::MAX).saturating_add(SLACK_MS);
        (fault.asked_ms.unwrap_or(0)..=end_ms).contains(&self.at_ms)
            && fault.nodes.iter().any(|node| inputs.node_id(node) == Some(self.former))
    }
}

/// Whether an operator or the automatic rebalancing moved the leadership. Clusters without an ISR
/// may report every replica as in sync, also after a failover.
fn is_requested(change: &LeaderChange, inputs: &Inputs) -> bool {
    inputs.durability == DurabilityModel::Isr && change.looks_requested
}

/// Why the cluster could not replace the target of this fault; `None`: nothing prevented it.
pub(crate) fn why_prevented(fault: &FaultRecord, inputs: &Inputs) -> Option<String> {
    // A fault that also stops other brokers is confirmed only if the user allows harm to all of
    // them.
    let total_outage = fault.evidence_of("no_failover").and(fault.evidence_of("others_down"));
    if let Some(evidence) = fault.evidence_of("failover_impossible").or(total_outage) {
        return Some(evidence.to_string());
    }
    // An election after the healing does not excuse a cluster that had not reacted.
    if fault.role != Role::Leader || fault.evidence_of("failover").is_none() {
        return None;
    }
    let mut logs = inputs.facts.logs.iter();
    let log =
        logs.find(|log| fault.partition == Some(format!("{}-{}", log.topic, log.log.partition)))?;
    let mut changes = Timeline::new(log, inputs).leader_changes().into_iter();
    let first =
        changes.find(|change| Replacement::from_change(*change).is_during(fault, inputs))?;
    if !is_requested(&first, inputs) {
        return None;
    }
    Some(
        "a preferred election or a reassignment moved the leadership before the cluster had reacted"
            .into(),
    )
}

fn confirmed_on_nodes<'a>(inputs: &Inputs<'a>) -> impl Iterator<Item = &'a FaultRecord> {
    inputs.faults.iter().filter(|fault| fault.confirmed_ms.is_some() && is_on_brokers(fault))
}

/// Counts the failovers, with one entry for each kind of fault on nodes.
pub(crate) fn count(inputs: &Inputs) -> Vec<Failovers> {
    let changes =
        inputs.facts.logs.iter().flat_map(|log| Timeline::new(log, inputs).leader_changes());
    let changes =
        changes.filter(|change| change.from != change.to && !is_requested(change, inputs));
    let leaders = Vec::from_iter(changes.map(Replacement::from_change));
    let controllers = replaced_controllers(inputs);
    let mut by_name: BTreeMap<&str, Failovers> = BTreeMap::new();
    for fault in confirmed_on_nodes(inputs) {
        let is_caused = |replacement: &Replacement| replacement.is_during(fault, inputs);
        let counts = by_name.entry(&fault.name).or_default();
        counts.fault.clone_from(&fault.name);
        counts.injections += 1;
        counts.leaders += u64::from(leaders.iter().any(is_caused));
        counts.controllers += u64::from(controllers.iter().any(is_caused));
    }
    by_name.into_values().collect()
}

fn replaced_controllers(inputs: &Inputs) -> Vec<Replacement> {
    let mut replacements = Vec::new();
    let mut active: Option<i32> = None;
    for observation in inputs.cluster {
        let Observation::Quorum { at_ms, leader: Some(leader), .. } = observation else { continue };
        if let Some(former) = active
            && former != *leader
        {
            replacements.push(Replacement { at_ms: *at_ms, former });
        }
        active = Some(*leader);
    }
    replacements
}

/// Lists the failovers that the run did not test, each with the reason.
pub(crate) fn not_checked(failovers: &[Failovers], inputs: &Inputs) -> Vec<String> {
    let has_faults = inputs.faults.iter().any(|fault| fault.confirmed_ms.is_some());
    let hits_broker =
        |fault: &FaultRecord| fault.sides().any(|node| inputs.brokers.contains_key(node));
    if has_faults && !confirmed_on_nodes(inputs).any(hits_broker) {
        return vec!["whether records survive the failure of a broker: no fault hit one".into()];
    }
    let mut untested = Vec::new();
    for counts in failovers {
        let name = &counts.fault;
        if counts.leaders > 0 || !DEPOSING.contains(&name.as_str()) {
            continue;
        }
        let Some(fault) = confirmed_on_nodes(inputs).find(|fault| {
            fault.state == FaultState::Cleared && fault.name == *name && fault.role == Role::Leader
        }) else {
            continue;
        };
        let why = match why_prevented(fault, inputs) {
            Some(reason) => reason,
            None if fault.recipe.is_some() || fault.parameters.contains_key(FAILOVER) => continue,
            None => {
                "no leader was replaced; a [[fault]] with failover = true waits for that".into()
            }
        };
        untested.push(format!("a failover after `{name}`: {why}"));
    }
    untested
}

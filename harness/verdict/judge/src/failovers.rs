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

/// When another node was seen with the role of this one.
struct Replacement {
    at_ms: u64,
    former: i32,
}

impl Replacement {
    fn of_leader(change: LeaderChange) -> Replacement {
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

/// Why the cluster could not replace the target. A fault that also stops other brokers is confirmed
/// only if the user allows harm to all of them.
pub(crate) fn prevented(fault: &FaultRecord, inputs: &Inputs) -> Option<String> {
    let total_outage = fault.evidence_of("no_failover").and(fault.evidence_of("others_down"));
    if let Some(evidence) = fault.evidence_of("failover_impossible").or(total_outage) {
        return Some(evidence.to_string());
    }
    // An election after the healing does not excuse a cluster that had not reacted.
    fault.evidence_of("failover").filter(|_| fault.role == Role::Leader)?;
    let mut logs = inputs.facts.logs.iter();
    let log =
        logs.find(|log| fault.partition == Some(format!("{}-{}", log.topic, log.log.partition)))?;
    let mut changes = Timeline::new(log, inputs).leader_changes().into_iter();
    let first = changes.find(|change| Replacement::of_leader(*change).is_during(fault, inputs))?;
    is_requested(&first, inputs).then(|| {
        "a preferred election or a reassignment moved the leadership before the cluster had reacted"
            .into()
    })
}

fn on_nodes<'a>(inputs: &Inputs<'a>) -> impl Iterator<Item = &'a FaultRecord> {
    inputs.faults.iter().filter(|fault| fault.confirmed_ms.is_some() && is_on_brokers(fault))
}

/// One entry for each kind of fault on nodes.
pub(crate) fn count(inputs: &Inputs) -> Vec<Failovers> {
    let changes =
        inputs.facts.logs.iter().flat_map(|log| Timeline::new(log, inputs).leader_changes());
    let changes =
        changes.filter(|change| change.from != change.to && !is_requested(change, inputs));
    let leaders = Vec::from_iter(changes.map(Replacement::of_leader));
    let controllers = controllers(inputs);
    let mut by_name: BTreeMap<&str, Failovers> = BTreeMap::new();
    for fault in on_nodes(inputs) {
        let is_caused = |replacement: &Replacement| replacement.is_during(fault, inputs);
        let counts = by_name.entry(&fault.name).or_default();
        counts.fault.clone_from(&fault.name);
        counts.injections += 1;
        counts.leaders += u64::from(leaders.iter().any(is_caused));
        counts.controllers += u64::from(controllers.iter().any(is_caused));
    }
    by_name.into_values().collect()
}

fn controllers(inputs: &Inputs) -> Vec<Replacement> {
    let active =
        Vec::from_iter(inputs.cluster.iter().filter_map(|observation| match observation {
            Observation::Quorum { at_ms, leader: Some(leader), .. } => Some((*at_ms, *leader)),
            _ => None,
        }));
    let changes = active.iter().zip(active.iter().skip(1));
    let changes = changes.filter(|((_, former), (_, next))| former != next);
    changes.map(|(&(_, former), &(at_ms, _))| Replacement { at_ms, former }).collect()
}

pub(crate) fn not_checked(failovers: &[Failovers], inputs: &Inputs) -> Vec<String> {
    let has_faults = inputs.faults.iter().any(|fault| fault.confirmed_ms.is_some());
    let hits_broker =
        |fault: &FaultRecord| fault.sides().any(|node| inputs.brokers.contains_key(node));
    if has_faults && !on_nodes(inputs).any(hits_broker) {
        return vec!["whether records survive the failure of a broker: no fault hit one".into()];
    }
    let untested = |counts: &Failovers| {
        let name = &counts.fault;
        let mut complete = on_nodes(inputs).filter(|fault| fault.state == FaultState::Cleared);
        let fault = complete.find(|fault| fault.name == *name && fault.role == Role::Leader)?;
        let why = match prevented(fault, inputs) {
            Some(reason) => reason,
            None if fault.recipe.is_some() || fault.parameters.contains_key(FAILOVER) => {
                return None;
            }
            None => {
                "no leader was replaced; a [[fault]] with failover = true waits for that".into()
            }
        };
        Some(format!("a failover after `{name}`: {why}"))
    };
    let is_missing =
        |counts: &&Failovers| counts.leaders == 0 && DEPOSING.contains(&counts.fault.as_str());
    failovers.iter().filter(is_missing).filter_map(untested).collect()
}

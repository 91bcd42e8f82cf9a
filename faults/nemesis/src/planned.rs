//! The initial records of all faults in a schedule.

use model::fault::{FAILOVER, FaultRecord, FaultState, Role};
use plan::fault::Fault;
use plan::recipe::{Recipe, Step};
use plan::schedule::{Item, ItemKind, Schedule, needs_partition};
use plan::{Peers, Pick, role_name};
use std::collections::BTreeMap;

/// The records of one item.
pub fn planned(item: &Item, schedule: &Schedule, topic: &str) -> Vec<FaultRecord> {
    match &item.kind {
        ItemKind::Nothing => Vec::new(),
        ItemKind::Fault { fault, on, pick, peers, hold_ms, follow, failover } => {
            let mut record =
                blank(item, topic, item.first_fault, *fault, on, *pick, peers.as_ref());
            record.for_ms = Some(*hold_ms);
            if *follow {
                record.parameters.insert("follow".to_string(), "true".to_string());
            }
            if *failover {
                record.parameters.insert(FAILOVER.to_string(), "true".to_string());
            }
            vec![record]
        }
        ItemKind::Recipe(recipe) => {
            let recipe: &Recipe = &schedule.recipes[*recipe];
            let steps = (item.first_fault..).zip(recipe.faults());
            steps.filter_map(|(id, step)| step_record(item, topic, id, recipe, step)).collect()
        }
    }
}

/// The record of a `do` step.
pub fn step_record(
    item: &Item,
    topic: &str,
    id: u32,
    recipe: &Recipe,
    step: &Step,
) -> Option<FaultRecord> {
    let Step::Do { id: step_id, fault, on, pick, peers, .. } = step else { return None };
    let mut record = blank(item, topic, id, *fault, on, *pick, peers.as_ref());
    record.recipe = Some(recipe.name.clone());
    record.parameters.insert("step".to_string(), step_id.clone());
    record.parameters.insert("on".to_string(), role_name(on));
    Some(record)
}

fn blank(
    item: &Item,
    topic: &str,
    id: u32,
    fault: Fault,
    role: &Role,
    pick: Pick,
    peers: Option<&Peers>,
) -> FaultRecord {
    let mut parameters: BTreeMap<String, String> = BTreeMap::new();
    if pick != Pick::Any {
        parameters.insert("pick".to_string(), pick.as_str().to_string());
    }
    for (key, value) in fault.parameters() {
        parameters.insert(key.to_string(), value.to_string());
    }
    if let Some(peers) = peers {
        parameters.insert("peers".to_string(), peers.to_string());
    }
    let of_peers = match peers {
        Some(Peers::Role(role)) => needs_partition(role),
        _ => false,
    };
    let about_a_log = needs_partition(role) || of_peers;
    FaultRecord {
        id,
        name: fault.as_str().to_string(),
        recipe: None,
        role: role.clone(),
        partition: about_a_log.then(|| format!("{topic}-{}", item.partition)),
        nodes: Vec::new(),
        state: FaultState::Planned,
        destroys: fault.destroys(),
        consequences: fault.consequences().to_vec(),
        planned_ms: item.at_ms,
        asked_ms: None,
        confirmed_ms: None,
        healed_ms: None,
        cleared_ms: None,
        for_ms: None,
        evidence: Vec::new(),
        parameters,
        legs: Vec::new(),
    }
}

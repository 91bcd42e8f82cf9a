//! Answers whether nodes can be taken down now: afterwards each of their partitions must still take
//! writes with acks=all, and the quorum must have a majority. Accepted risks do not change that.

use crate::layout::{Effective, effective};
use crate::snapshot::{Quorum, Snapshot};
use judge::guarantee::majority;
use model::settings::DurabilityModel;
use reports::audit::{Maintenance, Named, Status};
use std::collections::{BTreeMap, BTreeSet};

/// A value of `--without`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Without {
    Node(i32),
    Rack(String),
}

impl std::str::FromStr for Without {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Without, Self::Err> {
        let parsed = match text.split_once('=') {
            Some(("broker" | "controller", id)) => id.parse().ok().map(Without::Node),
            Some(("rack", name)) => Some(Without::Rack(name.to_string())),
            _ => None,
        };
        parsed.ok_or("expected broker=ID, controller=ID or rack=NAME")
    }
}

/// Whether these nodes can be taken down together now. `None`: `without` is empty.
///
/// # Errors
/// The cluster has no such node or rack.
pub fn maintenance(
    snapshot: &Snapshot,
    without: &[Without],
) -> Result<Option<Maintenance>, String> {
    if without.is_empty() {
        return Ok(None);
    }
    let mut nodes = BTreeSet::new();
    for selection in without {
        nodes.extend(resolve(snapshot, selection)?);
    }
    let mut obstacles = harmed_topics(snapshot, &nodes);
    obstacles.extend(harmed_cluster(snapshot, &nodes));
    let doubts = doubts(snapshot, without);
    let status = crate::status(snapshot, !obstacles.is_empty(), &doubts);
    let reasons = match status {
        Status::AtRisk => obstacles,
        Status::Unknown => doubts,
        Status::Passed => remarks(snapshot, &nodes),
    };
    Ok(Some(Maintenance { nodes: nodes.into_iter().collect(), status, reasons }))
}

fn all_nodes(snapshot: &Snapshot) -> BTreeSet<i32> {
    let mut nodes: BTreeSet<i32> = snapshot.brokers.keys().copied().collect();
    if let Quorum::Kraft(voters) = &snapshot.quorum {
        nodes.extend(voters.keys());
    }
    nodes
}

fn resolve(snapshot: &Snapshot, without: &Without) -> Result<Vec<i32>, String> {
    let (nodes, racks) = (all_nodes(snapshot), BTreeSet::from_iter(snapshot.racks.values()));
    match without {
        Without::Node(id) if nodes.contains(id) => Ok(vec![*id]),
        Without::Node(id) => Err(format!("the cluster has no node {id}; its nodes are {nodes:?}")),
        Without::Rack(name) if racks.contains(name) => {
            Ok(nodes.into_iter().filter(|id| snapshot.racks.get(id) == Some(name)).collect())
        }
        Without::Rack(_) if racks.is_empty() => Err("no broker has a rack; use broker=ID".into()),
        Without::Rack(name) => {
            Err(format!("no live node is in rack `{name}`; there are {racks:?}"))
        }
    }
}

/// A partition with a replica on the nodes that are taken down.
struct Affected<'a> {
    topic: &'a str,
    /// The in-sync replicas on other nodes.
    left: usize,
    /// The in-sync replicas that a write needs.
    required: usize,
}

fn affected<'a>(snapshot: &'a Snapshot, nodes: &BTreeSet<i32>) -> Vec<Affected<'a>> {
    if snapshot.model == DurabilityModel::SharedStorage {
        return Vec::new();
    }
    let mut affected = Vec::new();
    for topic in &snapshot.topics {
        for Effective { partition, required, .. } in effective(snapshot, topic) {
            if partition.replicas.iter().any(|id| nodes.contains(id)) {
                let left = partition.in_sync.iter().filter(|id| !nodes.contains(id)).count();
                affected.push(Affected { topic: &topic.name, left, required });
            }
        }
    }
    affected
}

fn about_topics(topics: BTreeSet<&str>, text: &str) -> Named {
    Named { text: text.into(), names: topics.into_iter().map(String::from).collect() }
}

fn harmed_topics(snapshot: &Snapshot, nodes: &BTreeSet<i32>) -> Vec<Named> {
    let mut harmed: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for Affected { topic, left, required } in affected(snapshot, nodes) {
        if left >= required {
            continue;
        }
        let text = match left {
            0 => "no in-sync replica would be left",
            _ => "too few in-sync replicas would be left for writes with acks=all",
        };
        harmed.entry(text).or_default().insert(topic);
    }
    harmed.into_iter().map(|(text, topics)| about_topics(topics, text)).collect()
}

fn harmed_cluster(snapshot: &Snapshot, nodes: &BTreeSet<i32>) -> Option<Named> {
    if snapshot.live_brokers().all(|id| nodes.contains(&id)) {
        return Some(Named::plain("no broker would be left"));
    }
    if matches!(snapshot.quorum, Quorum::Unreachable(_)) {
        return Some(Named::plain("no controller responds, so no leader would be replaced"));
    }
    let Quorum::Kraft(voters) = &snapshot.quorum else { return None };
    let left = voters.iter().filter(|(id, is_up)| **is_up && !nodes.contains(id)).count();
    let text = format!("{left} of {} voters would be left, which is no majority", voters.len());
    (left < majority(voters.len())).then(|| Named::plain(text))
}

/// The reasons why the answer is not known.
fn doubts(snapshot: &Snapshot, without: &[Without]) -> Vec<Named> {
    let mut doubts = Vec::new();
    if !snapshot.gaps.is_empty() {
        doubts.push(Named::plain("parts of the cluster were not audited"));
    }
    if snapshot.quorum == Quorum::Unknown {
        doubts.push(Named::plain("the voters of the controller quorum are not known"));
    }
    let names_a_rack = without.iter().any(|selection| matches!(selection, Without::Rack(_)));
    if !names_a_rack {
        return doubts;
    }
    if snapshot.quorum == Quorum::ZooKeeper {
        let text = "the racks of ZooKeeper are not known; check them, and name the brokers instead";
        doubts.push(Named::plain(text));
    }
    let mut unplaced = all_nodes(snapshot);
    unplaced.retain(|id| !snapshot.racks.contains_key(id) && !snapshot.is_down(*id));
    doubts.extend((!unplaced.is_empty()).then(|| Named {
        text: "the rack is not known; add `racks` to a cluster file, or name the nodes".into(),
        names: unplaced.iter().map(|id| format!("node {id}")).collect(),
    }));
    doubts
}

/// What the user should know although the nodes can be taken down.
fn remarks(snapshot: &Snapshot, nodes: &BTreeSet<i32>) -> Vec<Named> {
    let alone = affected(snapshot, nodes).into_iter().filter(|partition| partition.left == 1);
    let topics: BTreeSet<&str> = alone.map(|partition| partition.topic).collect();
    if topics.is_empty() {
        return Vec::new();
    }
    vec![about_topics(topics, "writes would continue, but with only one copy")]
}

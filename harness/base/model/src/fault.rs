//! Faults as they were recorded: target nodes, times of injection, confirmation and healing, and
//! evidence.

use crate::evidence::EvidenceItem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The target of a fault, resolved to nodes when the fault is due.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// The leader of a partition.
    Leader,
    /// A follower of a partition.
    Follower,
    /// All followers of a partition.
    Followers,
    /// The active controller.
    Controller,
    ControllerFollower,
    /// A controller that is not a voter of the quorum.
    ControllerObserver,
    /// The broker that coordinates the workload's group, a transactional id, or a partition of its
    /// share group.
    Coordinator,
    /// One random broker.
    One,
    Minority,
    Majority,
    All,
    /// Every node of one rack.
    Rack,
    /// The partition's current leader, after an earlier step of the recipe hit the previous one.
    Successor,
    /// The partition's leader when the recipe began.
    PreviousLeader,
    /// The last remaining member of the partition's ISR.
    LastInSync,
    /// The nodes that earlier steps of the recipe kept from replicating.
    Starved,
    /// A partition of the topic, independent of its leader.
    Partition,
    /// The whole topic.
    Topic,
    /// One random producer of the workload.
    Producer,
    /// All producers of the workload.
    Producers,
    /// One random member of the workload's consumer group.
    Member,
    /// One random instance of the plan's program.
    Instance,
    /// All instances of the plan's program.
    Instances,
    /// One node by name.
    #[serde(untagged)]
    Node(String),
}

impl Role {
    /// Whether it selects clients of the workload, or instances of its program, and not nodes.
    pub fn is_of_clients(&self) -> bool {
        use Role::{Instance, Instances, Member, Producer, Producers};
        matches!(self, Producer | Producers | Member | Instance | Instances)
    }
}

/// The state of a planned fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum FaultState {
    Planned,
    /// The undo record is on disk and the injection was requested.
    Asked,
    /// A probe confirmed that it took effect.
    Confirmed,
    /// A probe confirmed that its effect has ended.
    Cleared,
    /// No node had its role when it was due.
    NotInjected,
    /// No probe confirmed it in time.
    NotConfirmed,
    /// No probe confirmed its end in time.
    NotCleared,
    /// It was undone completely, but its target nodes did not become available again in time.
    NotReturned,
}

/// Data that a fault destroys on its target nodes. The judge derives from it which losses were to
/// be expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Destroys {
    Nothing,
    /// All data on the node's disk.
    Disk,
    /// Data that the node had not synced.
    Unsynced,
    /// Data written since the fault began, when it is healed.
    Newer,
}

/// An effect of a fault, besides the data that it destroys, for which the verdict does not blame
/// the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Consequence {
    /// Files are left as no crash leaves them: the node may refuse to start on them.
    DamagedFiles,
    /// The disk is left empty: a controller has lost its votes and may refuse to vote.
    EmptyDisk,
    /// Records of the node's replicas are altered: they may differ from the other replicas.
    AlteredRecords,
    /// The node is stopped for good as soon as the fault is injected, long before another node has
    /// replaced it.
    Decommissioned,
    /// An unclean leader election was requested.
    UncleanElection,
}

/// One fault of a run in its final state. `faults.jsonl` has one line for each state that it went
/// through.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FaultRecord {
    /// Numbers the run's faults from 1, in the order in which they were planned.
    pub id: u32,
    /// `kill`, `stall`, `wipe`, …
    pub name: String,
    /// The recipe that this fault is a step of.
    pub recipe: Option<String>,
    pub role: Role,
    /// The log, as `topic-partition`, whose leader or followers are the target, if the role refers
    /// to one.
    pub partition: Option<String>,
    /// The target nodes, `n1`, `n2`, …; for faults on the topic its name, or its logs as
    /// `topic-partition`.
    pub nodes: Vec<String>,
    pub state: FaultState,
    pub destroys: Destroys,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<Consequence>,
    /// All times are milliseconds since the run began.
    pub planned_ms: u64,
    pub asked_ms: Option<u64>,
    pub confirmed_ms: Option<u64>,
    /// When healing was requested.
    pub healed_ms: Option<u64>,
    pub cleared_ms: Option<u64>,
    /// The planned duration.
    pub for_ms: Option<u64>,
    /// What probes measured and the nemesis decided, oldest first.
    pub evidence: Vec<EvidenceItem>,
    pub parameters: BTreeMap<String, String>,
    /// For a fault that followed its role to other nodes: its targets over time, oldest first.
    /// Empty: the targets never changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub legs: Vec<Leg>,
}

/// One set of target nodes of a fault that followed its role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Leg {
    /// The target nodes.
    pub nodes: Vec<String>,
    /// The nodes at the other end of its cuts or links.
    pub peers: Vec<String>,
    pub asked_ms: u64,
    /// `None`: at the same time as the fault itself.
    pub cleared_ms: Option<u64>,
}

/// Parameter: the nodes that the target nodes were cut off from.
pub const CUT_FROM: &str = "cut_from";
/// Parameter: the nodes whose connections to the target nodes were affected.
pub const LINKS_WITH: &str = "links_with";
/// Parameter: the group, transactional id or share partition whose coordinator was the target.
pub const COORDINATOR_OF: &str = "coordinator_of";
/// Parameter: the broker that replaced the target. It is not at either end of the fault.
pub const REPLACED_BY: &str = "replaced_by";

/// The parameter of a fault that lasts until the cluster has replaced its target.
pub const FAILOVER: &str = "failover";

/// The parameter of an event that highwater has seen, but not caused.
pub const OBSERVED: &str = "observed";

impl FaultRecord {
    /// Whether highwater only saw it. Then `asked_ms` is its beginning, and what it has destroyed
    /// is not known.
    pub fn is_observed(&self) -> bool {
        self.parameters.contains_key(OBSERVED)
    }

    /// Its first evidence of this kind (docs/reference/evidence.md).
    pub fn evidence_of(&self, kind: &str) -> Option<&EvidenceItem> {
        self.evidence.iter().find(|item| item.kind == kind)
    }

    /// The error codes of each response to the request that this fault held back; 0 is no error.
    pub fn response_codes(&self) -> impl Iterator<Item = &Vec<serde_json::Value>> {
        self.evidence.iter().filter_map(|item| item.fields.get("error_codes")?.as_array())
    }

    /// Whether the fault was recorded with this consequence, whether or not it took effect.
    pub fn has(&self, consequence: Consequence) -> bool {
        self.consequences.contains(&consequence)
    }

    /// Sets the parameter `key` ([`CUT_FROM`], [`LINKS_WITH`] or [`REPLACED_BY`]) to each node's
    /// peers: `n2 n3`, or `n1: n3; n2: n3 n4` if they differ between nodes.
    pub fn note_peers<P: AsRef<str>>(&mut self, key: &str, peers: &BTreeMap<String, Vec<P>>) {
        let words = |nodes: &[P]| nodes.iter().map(P::as_ref).collect::<Vec<_>>().join(" ");
        let distinct: BTreeSet<String> = peers.values().map(|nodes| words(nodes)).collect();
        let text = match distinct.first() {
            Some(same) if distinct.len() == 1 => same.clone(),
            _ => {
                let each = peers.iter().map(|(node, nodes)| format!("{node}: {}", words(nodes)));
                each.collect::<Vec<String>>().join("; ")
            }
        };
        if !text.is_empty() {
            self.parameters.insert(key.to_string(), text);
        }
    }

    /// The target nodes, and those at the other end of a cut or a link.
    pub fn sides(&self) -> impl Iterator<Item = &str> {
        let peers = [CUT_FROM, LINKS_WITH].into_iter().filter_map(|key| self.parameters.get(key));
        let words = peers.flat_map(|text| text.split([' ', ';', ':']));
        let others = words.filter(|word| !word.is_empty());
        self.nodes.iter().map(String::as_str).chain(others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sides_include_the_nodes_at_the_other_end_of_a_cut() {
        let peers = |nodes: &[(&str, &[&'static str])]| -> BTreeMap<String, Vec<&'static str>> {
            nodes.iter().map(|(node, peers)| (node.to_string(), peers.to_vec())).collect()
        };
        for (nodes, cut_from, text, sides) in [
            (vec!["n1"], peers(&[("n1", &["n2", "n3"])]), Some("n2 n3"), "n1 n2 n3"),
            (
                vec!["n1", "n2"],
                peers(&[("n1", &["n3", "n4"]), ("n2", &["n5"])]),
                Some("n1: n3 n4; n2: n5"),
                "n1 n2 n1 n3 n4 n2 n5",
            ),
            (vec!["n1"], peers(&[("n1", &[])]), None, "n1"),
        ] {
            let mut record = FaultRecord {
                id: 1,
                name: "cut".to_string(),
                recipe: None,
                role: Role::All,
                partition: None,
                nodes: nodes.into_iter().map(String::from).collect(),
                state: FaultState::Planned,
                destroys: Destroys::Nothing,
                consequences: Vec::new(),
                planned_ms: 0,
                asked_ms: None,
                confirmed_ms: None,
                healed_ms: None,
                cleared_ms: None,
                for_ms: None,
                evidence: Vec::new(),
                parameters: BTreeMap::new(),
                legs: Vec::new(),
            };
            record.note_peers(CUT_FROM, &cut_from);
            assert_eq!(record.parameters.get("cut_from").map(String::as_str), text);
            assert_eq!(record.sides().collect::<Vec<_>>().join(" "), sides);
        }
    }
}

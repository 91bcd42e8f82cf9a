//! Faults on the plan's topic: requests that an administrator could send to the cluster. They do
//! not count as damage to a node.

use super::text::Text;
use super::{FaultName, Value};
use std::fmt;

/// The most brokers in a list of replicas.
const BROKERS_MAX: usize = 31;
/// The new replicas must copy the whole log.
const REASSIGN_MS: u64 = 60_000;
/// All replicas of the new partitions must be created and in sync.
const ADD_PARTITIONS_MS: u64 = 20_000;
/// Every broker must apply the deletion and the creation, including a broker that is just starting.
const RECREATE_MS: u64 = 60_000;
/// Covers the change of the replica order and the election after it.
const TRANSFER_MS: u64 = 60_000;

/// The maximum length of a topic setting's name, and of its value. Kafka's longest name has 37
/// characters.
pub const CONFIG_TEXT_BYTES_MAX: usize = 48;

/// The name or the value of a topic setting.
pub type ConfigText = Text<CONFIG_TEXT_BYTES_MAX>;

/// An administrator's request that changes the plan's topic, or some of its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicFault {
    /// Elects the first replica as the leader. Needs no healing.
    ElectPreferred,
    /// Healed by restoring the former value, or by deleting the setting if the topic did not have
    /// it.
    ChangeConfig { key: ConfigText, value: ConfigText },
    /// Healed by the former replicas in their former order; with `cancel`, by cancelling the
    /// reassignment while it is in progress.
    Reassign { to: Replicas, cancel: bool },
    /// Elects a replica that is not in sync. Needs no healing.
    ElectUnclean,
    /// Cannot be undone.
    DeleteRecords { which: Oldest },
    /// Adds `count` partitions. Cannot be undone: Kafka does not remove partitions.
    AddPartitions { count: u16 },
    /// Deletes the topic and creates a new one with the same name, partitions and settings. Cannot
    /// be undone.
    Recreate,
    /// Makes an in-sync follower the first replica, and elects it. Healed by restoring the order,
    /// without an election.
    TransferLeadership,
}

/// Which records of a partition are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Oldest {
    /// This percentage of the records.
    Percent(u8),
    /// All records except this number of the newest.
    AllBut(u64),
}

/// The new replicas of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replicas {
    /// These brokers, the preferred leader first.
    Nodes(NodeList),
    /// This number of replicas: first the leader, then the other replicas in their order, then
    /// other brokers.
    Count(u8),
}

/// A list of brokers in a given order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct NodeList {
    /// The id of each broker; -1 marks the end.
    ids: [i32; BROKERS_MAX],
}

impl NodeList {
    /// `None` if the list is empty, or if a name occurs twice or is not that of a broker.
    pub fn new(names: &[String]) -> Option<NodeList> {
        let mut ids = [-1; BROKERS_MAX];
        for (at, name) in names.iter().enumerate() {
            let id: i32 = name.strip_prefix('n')?.parse().ok()?;
            if id < 0 || ids.contains(&id) {
                return None;
            }
            *ids.get_mut(at)? = id;
        }
        (!names.is_empty()).then_some(NodeList { ids })
    }

    /// The brokers in their order, such as `n2`, `n3`.
    pub fn names(&self) -> Vec<String> {
        self.ids.iter().filter(|id| **id >= 0).map(|id| format!("n{id}")).collect()
    }
}

impl fmt::Debug for NodeList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.names().fmt(f)
    }
}

impl TopicFault {
    /// The fault without its parameters.
    pub fn name(self) -> FaultName {
        match self {
            TopicFault::ElectPreferred => FaultName::ElectPreferred,
            TopicFault::ChangeConfig { .. } => FaultName::ChangeConfig,
            TopicFault::Reassign { .. } => FaultName::Reassign,
            TopicFault::ElectUnclean => FaultName::ElectUnclean,
            TopicFault::DeleteRecords { .. } => FaultName::DeleteRecords,
            TopicFault::AddPartitions { .. } => FaultName::AddPartitions,
            TopicFault::Recreate => FaultName::DeleteAndRecreateTopic,
            TopicFault::TransferLeadership => FaultName::TransferLeadership,
        }
    }

    /// How long it may take until it is confirmed, beyond the limit that applies to every fault.
    pub fn extra_confirm_ms(self) -> u64 {
        match self {
            // It is confirmed as soon as the reassignment is in progress.
            TopicFault::Reassign { cancel: true, .. } => 0,
            TopicFault::Reassign { .. } => REASSIGN_MS,
            TopicFault::AddPartitions { .. } => ADD_PARTITIONS_MS,
            TopicFault::Recreate => RECREATE_MS,
            TopicFault::TransferLeadership => TRANSFER_MS,
            TopicFault::ElectPreferred
            | TopicFault::ElectUnclean
            | TopicFault::ChangeConfig { .. }
            | TopicFault::DeleteRecords { .. } => 0,
        }
    }

    /// Whether this fault on `part` of the topic excludes `other` on `other_part`: healing one
    /// would undo the other, or a probe could not tell them apart.
    pub fn conflicts_with(self, part: &str, other: TopicFault, other_part: &str) -> bool {
        // Deleting the topic also deletes every change to it, and what healing would restore.
        let takes_all =
            matches!(self, TopicFault::Recreate) || matches!(other, TopicFault::Recreate);
        takes_all || part == other_part && self.excludes(other)
    }

    /// Whether both faults cannot be on the same part of the topic at the same time.
    fn excludes(self, other: TopicFault) -> bool {
        match (self, other) {
            (
                TopicFault::ChangeConfig { key, .. },
                TopicFault::ChangeConfig { key: other_key, .. },
            ) => key == other_key,
            (
                TopicFault::Reassign { .. } | TopicFault::TransferLeadership,
                TopicFault::Reassign { .. } | TopicFault::TransferLeadership,
            )
            | (TopicFault::AddPartitions { .. }, TopicFault::AddPartitions { .. }) => true,
            _ => false,
        }
    }

    /// Whether it applies to each partition on its own.
    pub fn is_of_partitions(self) -> bool {
        !self.changes_settings() && self != TopicFault::Recreate
    }

    /// Whether it changes which brokers have replicas.
    pub fn moves_replicas(self) -> bool {
        matches!(
            self,
            TopicFault::Reassign { .. } | TopicFault::TransferLeadership | TopicFault::Recreate
        )
    }

    /// Whether it changes a setting of the topic or its number of partitions.
    pub fn changes_settings(self) -> bool {
        matches!(self, TopicFault::ChangeConfig { .. } | TopicFault::AddPartitions { .. })
    }

    /// All parameters with their keys in a plan.
    pub fn parameters(self) -> Vec<(&'static str, Value)> {
        match self {
            TopicFault::ElectPreferred
            | TopicFault::ElectUnclean
            | TopicFault::Recreate
            | TopicFault::TransferLeadership => Vec::new(),
            TopicFault::DeleteRecords { which: Oldest::Percent(percent) } => {
                vec![("percent", Value::Number(percent.into()))]
            }
            TopicFault::DeleteRecords { which: Oldest::AllBut(keep) } => {
                vec![("keep", Value::Number(keep))]
            }
            TopicFault::AddPartitions { count } => {
                vec![("partitions", Value::Number(count.into()))]
            }
            TopicFault::ChangeConfig { key, value } => vec![
                ("key", Value::Text(key.to_string())),
                ("value", Value::Text(value.to_string())),
            ],
            TopicFault::Reassign { to, cancel } => {
                let to = match to {
                    Replicas::Nodes(nodes) => ("to", Value::List(nodes.names())),
                    Replicas::Count(count) => ("replicas", Value::Number(count.into())),
                };
                vec![to, ("cancel", Value::Bool(cancel))]
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_list_keeps_its_order_and_rejects_duplicates() {
        let list = |names: &[&str]| {
            let names: Vec<String> = names.iter().map(|name| name.to_string()).collect();
            NodeList::new(&names).map(|list| list.names().join(" "))
        };
        assert_eq!(list(&["n1003", "n0"]).as_deref(), Some("n1003 n0"));
        for wrong in [&["n1", "n1"][..], &["c1"], &["n-2"], &["x"], &[]] {
            assert_eq!(list(wrong), None, "{wrong:?}");
        }
    }
}

//! The contents of a `schedule.toml`.

mod clients;
mod fault;
mod operator;
mod paths;
mod trigger;

pub use clients::{
    Consumer, Copier, GroupProtocol, Producer, SESSION_TIMEOUT_MS, ShareConsumer, Transactions,
};
pub use fault::{FailingOp, FaultKind, FaultTarget, MetadataDamage, ScheduledFault};
pub use operator::{Operator, Setting, VERIFICATION};
pub use paths::{LinkImpairment, MessageEffect, PathEffect};
pub use trigger::{ClusterEvent, Messages, Peers};

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const SCHEMA: &str = "highwater/schedule/1";
/// The wall-clock time at which every simulation starts, in milliseconds since the epoch.
pub const WALL_MS: i64 = 1_700_000_000_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    pub schema: String,
    /// Seeds all random choices during the run.
    pub seed: u64,
    /// Seeded defects of the brokers, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub defects: Vec<String>,
    /// Whether faults may exceed the fault budget. Losses are then expected, and judged "not
    /// promised".
    #[serde(default)]
    pub exceeds_promise: bool,
    /// Whether a violated invariant fails the schedule. If not, only what clients see is judged, as
    /// in a real run.
    #[serde(rename = "insiders", default = "default_true", skip_serializing_if = "is_true")]
    pub check_invariants: bool,
    pub phases: Phases,
    pub cluster: Cluster,
    pub network: Network,
    pub disk: Disk,
    #[serde(default, rename = "topic", skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<Topic>,
    /// Settings of single groups, by group and Kafka's names: `share.isolation.level`, …
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, BTreeMap<String, String>>,
    #[serde(default, rename = "producer", skip_serializing_if = "Vec::is_empty")]
    pub producers: Vec<Producer>,
    #[serde(default, rename = "consumer", skip_serializing_if = "Vec::is_empty")]
    pub consumers: Vec<Consumer>,
    #[serde(default, rename = "share_consumer", skip_serializing_if = "Vec::is_empty")]
    pub share_consumers: Vec<ShareConsumer>,
    #[serde(default, rename = "copier", skip_serializing_if = "Vec::is_empty")]
    pub copiers: Vec<Copier>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator: Option<Operator>,
    #[serde(default, rename = "fault", skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<ScheduledFault>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn default_true() -> bool {
    true
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks for a reference")]
fn is_true(check_invariants: &bool) -> bool {
    *check_invariants
}

/// Lengths in simulated milliseconds. Faults begin when the topics exist and every client has made
/// progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Phases {
    #[serde(rename = "disasters_ms")]
    pub faults_ms: u64,
    /// The liveness bound: how long the healed cluster may take until every ISR is complete and
    /// every client makes progress.
    pub liveness_ms: u64,
    /// Nodes that stay down at first after healing: the remaining quorum must work without them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// Brokers, node ids 1, 2, …
    pub brokers: u16,
    /// Controllers on dedicated nodes, with ids after the brokers'. 0: the first
    /// `combined_controllers` brokers are also controllers.
    pub dedicated_controllers: u16,
    pub combined_controllers: u16,
    /// Whether the voters may change (KIP-853). A voter with a new disk then has a new directory
    /// id, and must be added again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dynamic_quorum: bool,
    /// More dedicated controllers of a dynamic quorum, with the last ids. They are no voters at
    /// first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub observers: u16,
    /// The number of racks, if consumers have one. The brokers are in them in turn; 0: each has its
    /// own.
    #[serde(default, skip_serializing_if = "is_default")]
    pub racks: u16,
    /// Properties of every node, by Kafka's names; they override the simulation's defaults.
    #[serde(default)]
    pub properties: BTreeMap<String, String>,
    /// Clock drift of each node in parts per million, node id 1 first; negative: the clock is slow.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clock_drift_ppm: Vec<i32>,
}

/// The network between hosts without injected faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Network {
    /// One-way delay of each segment that is sent: the minimum, and the mean of the exponentially
    /// distributed rest.
    pub delay_us_min: u64,
    pub delay_us_mean: u64,
    /// Deliver frames in several segments, split at random offsets. Each has its own delay; the
    /// order is kept.
    pub split_frames: bool,
    /// Probability per million segments that the connection is reset in both directions, losing
    /// data in flight.
    pub reset_per_million: u32,
    /// Probability per million segments that their direction is blocked for up to `clog_ms_max`.
    pub clog_per_million: u32,
    pub clog_ms_max: u64,
    /// How long a connection attempt to an unreachable host takes to fail.
    pub dial_timeout_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Disk {
    /// Latency of a read or write served by the page cache, and of a sync: the minimum, and the
    /// mean of the random rest.
    pub cached_us_min: u64,
    pub cached_us_mean: u64,
    pub sync_us_min: u64,
    pub sync_us_mean: u64,
    /// The unit that a power loss keeps or loses as a whole, in bytes: 512 or 4096.
    pub sector_bytes: u32,
    /// Probability in percent that an unsynced sector survives a power loss.
    pub unsynced_survives_percent: u8,
    /// Probability per million operations that one takes up to `stall_ms_max` longer.
    pub stall_per_million: u32,
    pub stall_ms_max: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Topic {
    pub name: String,
    pub partitions: u32,
    pub replication_factor: u16,
    /// Topic settings by Kafka's names: `min.insync.replicas`, …
    #[serde(default)]
    pub properties: BTreeMap<String, String>,
}

impl Topic {
    pub fn is_compacted(&self) -> bool {
        self.properties.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }
}

impl Scenario {
    /// The text of a `schedule.toml`, with one line for each topic, client and fault.
    pub fn to_toml(&self) -> String {
        let mut document = toml_edit::ser::to_document(self).expect("a schedule is a TOML table");
        for (_, item) in document.iter_mut() {
            let Some(list) = item.as_array_mut() else { continue };
            if list.iter().all(toml_edit::Value::is_inline_table) {
                list.iter_mut().for_each(|table| table.decor_mut().set_prefix("\n  "));
                list.set_trailing_comma(true);
                list.set_trailing("\n");
            }
        }
        document.to_string()
    }

    /// The transactions of producers and copiers.
    pub fn transactions(&self) -> impl Iterator<Item = &Transactions> {
        let own = self.producers.iter().filter_map(|producer| producer.transactions.as_ref());
        own.chain(self.copiers.iter().map(|copier| &copier.transactions))
    }

    /// The consumers that are members of a group, those of copiers included.
    pub fn group_members(&self) -> impl Iterator<Item = &Consumer> {
        let copiers = self.copiers.iter().map(|copier| &copier.consumer);
        self.consumers.iter().chain(copiers).filter(|consumer| consumer.group.is_some())
    }

    pub fn has_fault(&self, is_it: impl Fn(&FaultKind) -> bool) -> bool {
        self.faults.iter().any(|fault| is_it(&fault.kind))
    }

    /// The topic of each client: producers first, then consumers, share consumers, and copiers with
    /// their input.
    pub fn client_topics(&self) -> impl Iterator<Item = usize> {
        let producers = self.producers.iter().map(|producer| producer.topic);
        let consumers = self.consumers.iter().map(|consumer| consumer.topic);
        let share_consumers = self.share_consumers.iter().map(|consumer| consumer.topic);
        let copiers = self.copiers.iter().map(|copier| copier.consumer.topic);
        producers.chain(consumers).chain(share_consumers).chain(copiers)
    }

    /// Whether copiers read the topic or write to it.
    pub fn is_copied(&self, topic: usize) -> bool {
        let mut copiers = self.copiers.iter();
        copiers.any(|copier| [copier.consumer.topic, copier.producer.topic].contains(&topic))
    }

    /// Whether nodes and clients log in, and access control lists apply.
    pub fn is_secured(&self) -> bool {
        self.operator.as_ref().is_some_and(|operator| operator.secured)
    }

    /// The number of a broker's rack, counted from 1.
    pub fn rack_of(&self, broker: u16) -> u16 {
        (broker - 1).checked_rem(self.cluster.racks).map_or(broker, |index| index + 1)
    }

    /// Whether a consumer is in a rack.
    pub(crate) fn has_racks(&self) -> bool {
        let copiers = self.copiers.iter().map(|copier| &copier.consumer);
        self.consumers.iter().chain(copiers).any(|consumer| consumer.rack.is_some())
    }

    /// The ids of all nodes: brokers first, then dedicated controllers, then observers.
    pub fn node_ids(&self) -> impl Iterator<Item = u16> + use<> {
        1..=self.cluster.brokers + self.cluster.dedicated_controllers + self.cluster.observers
    }

    /// The ids of the nodes that are voters or may become voters.
    pub fn controller_ids(&self) -> impl Iterator<Item = u16> + use<> {
        let others = self.cluster.brokers + self.cluster.dedicated_controllers;
        self.voter_ids().chain(self.node_ids().skip(others.into()))
    }

    /// The node ids of the quorum's first voters.
    pub fn voter_ids(&self) -> impl Iterator<Item = u16> + use<> {
        let brokers = self.cluster.brokers;
        match self.cluster.dedicated_controllers {
            0 => 1..=self.cluster.combined_controllers.clamp(1, brokers),
            dedicated => brokers + 1..=brokers + dedicated,
        }
    }
}

//! A plan with all defaults filled in.
//!
//! A [`Plan`] is created only by [`crate::load`], so it has passed all checks. Printed as TOML
//! ([`Plan::to_toml`]) and loaded again it is the same plan, except for its matrix and the note on
//! optional faults. With a mirror, the printed defaults of the shared tables are those of A.

mod client;
mod failover;
mod inventory;
mod mirror;
pub(crate) mod mix;
mod profile;
mod program;
mod quorum;
pub mod recipe;
mod workload;

pub use client::{Client, CommandLine, Launch, release_numbers};
pub use mirror::{ClusterName, Drill, Mirror, MirrorKind, MirrorMaker, MirrorMode, Naming, Site};
pub use model::workload::{Consumers, WorkloadName};
pub use program::{Input, Program};
pub use workload::{Bursts, Workload};

use crate::external::{ClientProperty, NodeAccess};
use crate::fault::{CutMechanism, Fault};
use crate::present::Application;
use crate::units::{Bytes, DurationRange, Millis, Rate, RoundTrip, Share};
use mix::Mix;
use model::fault::Role;
use model::settings::DurabilityModel;
pub use profile::Profile;
pub use quorum::Quorum;
use recipe::Step;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;

/// The version of the plan format.
pub const SCHEMA: u32 = 1;

/// The description of one run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Plan {
    pub schema: u32,
    /// The name of the run's directory in `store/`.
    pub name: String,
    /// The question that the plan answers, in one sentence.
    pub about: String,
    pub target: Target,
    pub topic: Topic,
    pub workload: Workload,
    pub time: Time,
    pub limits: Limits,
    #[serde(skip_serializing_if = "Objectives::is_empty")]
    pub objectives: Objectives,
    /// A second cluster, B, and the mirror to it. With one, the other fields describe cluster A.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mirror: Option<Mirror>,
    /// A program of the user. With one, the workload only shows what the cluster does meanwhile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program: Option<Program>,
    /// The single faults. Other crates use [`Plan::faults`], which adds those of recipes and mixes.
    #[serde(rename = "fault", skip_serializing_if = "Vec::is_empty")]
    pub(crate) faults: Vec<PlannedFault>,
    #[serde(rename = "recipe", skip_serializing_if = "Vec::is_empty")]
    pub(crate) recipes: Vec<PlannedRecipe>,
    #[serde(rename = "mix", skip_serializing_if = "Vec::is_empty")]
    pub(crate) mixes: Vec<Mix>,
    /// The application whose settings the plan tests. Not printed, because the other tables have
    /// the values that were taken from it.
    #[serde(skip)]
    pub application: Application,
    /// Which optional faults were left out, and how to include them.
    #[serde(skip)]
    pub left_out: Option<String>,
    /// Axes for `compare`: the path of a setting, and its values in order. Not printed, because
    /// defaults depend on other keys: each cell has a resolved plan of its own.
    #[serde(skip)]
    pub matrix: BTreeMap<String, Vec<toml::Value>>,
}

/// The cluster under test.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Target {
    pub kind: TargetKind,
    /// The number of brokers. With combined controllers each of them is also a controller.
    pub nodes: u32,
    pub controllers: Controllers,
    pub profile: Profile,
    /// Seeded defects of the bundled broker.
    pub defects: Vec<String>,
    /// Of Apache Kafka: the directory with `libs/*.jar`; by default from the environment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kafka_home: Option<String>,
    /// Of Apache Kafka: the maximum heap of a node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heap: Option<Bytes>,
    /// Of Apache Kafka: the levels of the features with which the cluster is formatted.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub features: BTreeMap<String, u16>,
    /// The version that `upgrade` starts: for Apache Kafka a directory with `libs/*.jar`, for the
    /// bundled broker another program.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade_to: Option<String>,
    /// Of Apache Kafka: the number of log directories of each broker, all on the same disk.
    #[serde(skip_serializing_if = "is_one")]
    pub log_dirs: u32,
    /// The nodes of each rack. It is the `broker.rack` of its brokers, and a fault can target a
    /// whole rack.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub racks: Option<Vec<Vec<String>>>,
    /// The number of spare brokers, `s1` and so on, which `replace-broker` starts.
    #[serde(skip_serializing_if = "is_zero")]
    pub spares: u32,
    #[serde(skip_serializing_if = "Quorum::is_static")]
    pub quorum: Quorum,
    /// Of a dynamic quorum: the number of additional controllers that are not voters when the run
    /// begins.
    #[serde(skip_serializing_if = "is_zero")]
    pub observers: u32,
    /// What cuts the network; by default a packet filter if the machine allows it, and otherwise
    /// the proxy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cuts: Option<CutMechanism>,
    /// What the proxy adds to each round trip between two nodes. `None`: they need no proxy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub round_trip: Option<RoundTrip>,
    /// Additional properties of every node, by Kafka's names. They take precedence over the
    /// profile.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
    /// Of an external cluster: addresses of some brokers.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub bootstrap: Vec<String>,
    /// Of an external cluster: the text before `highwater-` in the names of topics, groups and
    /// transactional ids.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub prefix: String,
    /// Of an external cluster: the most brokers that any plan may harm at the same time; by default
    /// a minority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub damaged: Option<u32>,
    /// Of an external cluster: other topics that faults may make unavailable. A name that ends with
    /// `*` is a prefix.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unavailable: Vec<String>,
    /// Of an external cluster: how long it may need to recover from a fault. [`Time::heal`] is at
    /// least as long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Millis>,
    /// Of an external cluster: a file with properties of TLS and SASL, as for Kafka's tools.
    /// `client` overrides them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command_config: Option<String>,
    /// Of an external cluster: what its acknowledgements mean; by default the same as Kafka's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub durability: Option<DurabilityModel>,
    /// Of an external cluster: its `default.replication.factor`, if its operators have chosen one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_replication_factor: Option<u16>,
    /// Of an external cluster: properties of TLS and SASL, by librdkafka's names.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub client: BTreeMap<String, ClientProperty>,
    /// Of an external cluster: how to act on its nodes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node: Vec<NodeAccess>,
    /// Where the drivers of the clients run, in turn; by default on this machine.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub launch: Vec<Launch>,
}

fn is_one(count: &u32) -> bool {
    *count == 1
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

impl Target {
    /// The most brokers that faults may harm at the same time, whatever the plan's limits and
    /// recipes allow.
    pub fn damaged_max(&self) -> usize {
        let brokers = self.nodes as usize;
        match self.kind {
            TargetKind::External => {
                self.damaged.map_or(Damaged::Minority, Damaged::AtMost).among(brokers)
            }
            TargetKind::Bundled | TargetKind::Kafka => usize::MAX,
        }
    }

    /// The software and its number of nodes: `bundled ×3`, `Apache Kafka 4.3.1 ×3 + 3 controllers`.
    pub fn title(&self, software: &str) -> String {
        let mut title = match self.controllers {
            Controllers::Combined => format!("{software} ×{}", self.nodes),
            Controllers::Dedicated(1) => format!("{software} ×{} + 1 controller", self.nodes),
            Controllers::Dedicated(count) => {
                format!("{software} ×{} + {count} controllers", self.nodes)
            }
        };
        if self.observers > 0 {
            title += &format!(" + {} observing", self.observers);
        }
        match self.spares {
            0 => {}
            1 => title += " + 1 spare",
            count => title += &format!(" + {count} spares"),
        }
        title
    }
}

/// Which software the cluster runs, and whether highwater starts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum TargetKind {
    /// The broker that is part of this program, as local processes.
    Bundled,
    /// Apache Kafka, as local processes.
    Kafka,
    /// A cluster that highwater did not start.
    External,
}

impl TargetKind {
    /// Every kind, in the order of `highwater list targets`.
    pub const ALL: [TargetKind; 3] = [TargetKind::Bundled, TargetKind::Kafka, TargetKind::External];

    /// The name as it is written in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            TargetKind::Bundled => "bundled",
            TargetKind::Kafka => "kafka",
            TargetKind::External => "external",
        }
    }

    /// The description for `highwater list targets`.
    pub fn about(self) -> &'static str {
        match self {
            TargetKind::Bundled => "the broker that is part of highwater, as local processes",
            TargetKind::Kafka => {
                "Apache Kafka, as local processes; needs the directory of a Kafka release \
                 (--kafka-home)"
            }
            TargetKind::External => {
                "a cluster that highwater did not start; needs its addresses (--bootstrap, or \
                 --cluster with a file)"
            }
        }
    }
}

/// Which nodes form the metadata quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Controllers {
    /// The brokers.
    Combined,
    /// This number of dedicated controllers.
    Dedicated(u32),
}

impl Serialize for Controllers {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Controllers::Combined => to.serialize_str("combined"),
            Controllers::Dedicated(count) => to.serialize_u32(*count),
        }
    }
}

/// The topic that the workload writes to.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Topic {
    pub name: String,
    pub partitions: u32,
    pub replication_factor: u16,
    /// The brokers of each partition, the preferred leader first. Empty: the cluster chooses them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replicas: Vec<Vec<i32>>,
    /// `None`: the default of an external cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_insync_replicas: Option<u16>,
    /// `unclean.leader.election.enable`. `None`: the default of an external cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unclean: Option<bool>,
    pub flush: Flush,
    /// Closed segments move to an object store (KIP-405).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tiered: bool,
    /// Of a tiered topic: the last of the workload's topics is not tiered, for comparison.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub untiered_twin: bool,
    /// Additional topic properties, by Kafka's names.
    pub properties: BTreeMap<String, String>,
}

/// The properties of a tiered topic. With these, a segment leaves the brokers within seconds.
/// Kafka 4 allows no smaller segments.
const TIERED: [(&str, &str); 3] = [
    ("remote.storage.enable", "true"),
    ("segment.bytes", "1048576"),
    ("local.retention.ms", "1000"),
];

/// When a replica flushes its log to disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flush {
    /// Whenever the operating system does: Kafka's default.
    None,
    /// After every batch (`flush.messages=1`).
    EveryBatch,
    /// At this interval (`flush.ms`).
    Every(Millis),
}

impl std::fmt::Display for Flush {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Flush::None => f.write_str("none"),
            Flush::EveryBatch => f.write_str("every-batch"),
            Flush::Every(period) => period.fmt(f),
        }
    }
}

impl Serialize for Flush {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl Topic {
    /// How many of the bytes that producers write are on the broker with the most replicas. `None`:
    /// the cluster places the replicas.
    pub fn share_of_fullest_broker(&self, bytes: u64) -> Option<u64> {
        let mut counts = BTreeMap::<i32, u64>::new();
        self.replicas.iter().flatten().for_each(|id| *counts.entry(*id).or_default() += 1);
        let most_replicas = counts.into_values().max()?;
        let partitions = self.replicas.len() as u64;
        Some(bytes.saturating_mul(most_replicas) / partitions)
    }

    /// All properties with which the topic is created, by Kafka's names.
    pub fn all_properties(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        if let Some(count) = self.min_insync_replicas {
            all.insert("min.insync.replicas".to_string(), count.to_string());
        }
        if let Some(unclean) = self.unclean {
            all.insert("unclean.leader.election.enable".to_string(), unclean.to_string());
        }
        match self.flush {
            Flush::None => None,
            Flush::EveryBatch => all.insert("flush.messages".to_string(), "1".to_string()),
            Flush::Every(period) => all.insert("flush.ms".to_string(), period.0.to_string()),
        };
        if self.tiered {
            all.extend(TIERED.map(|(name, value)| (name.to_string(), value.to_string())));
        }
        all.extend(self.properties.clone());
        all
    }
}

/// The maximum or exact duration of each phase of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Time {
    /// Maximum time until the cluster has started and all partitions have leaders.
    pub setup: Millis,
    /// Maximum time under load, before the baseline, until every send has been acknowledged within
    /// the deadline for two seconds. These sends are checked, but not measured. 0: no warm-up.
    pub warm_up: Millis,
    /// Time under load without faults.
    pub baseline: Millis,
    /// Time under load with faults.
    pub run: Millis,
    /// Maximum time until every fault is cleared.
    pub heal: Millis,
    /// Maximum time until every replica is in sync and every send has an outcome.
    pub settle: Millis,
    /// Maximum time of the final reads.
    pub check: Millis,
    /// A send counts as available when it is acknowledged within this time of its intended start.
    pub deadline: Millis,
    /// How long a partition that has lost all eligible replicas waits for the operator. 0: there is
    /// no operator. `None`: there is one only in comparisons.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operator: Option<Millis>,
    /// In comparisons: the length of one step of the rising load. 0: the load does not rise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throughput: Option<Millis>,
}

/// Limits that apply to all faults of the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Limits {
    /// The most brokers, and likewise the most controllers, that may be damaged at the same time.
    pub damaged: Damaged,
    /// How long a fault waits for full ISRs after the previous one. Then it is injected anyway.
    pub recovery_wait: Millis,
    /// Of an external cluster: how long a partition of another topic may have no leader. Then the
    /// run ends.
    pub others_offline: Millis,
    /// In comparisons: the rate up to which the load without faults rises. `None`: it does not
    /// rise on an external cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub highest_rate: Option<Rate>,
}

/// The worst service that the user accepts of writes, from the baseline to the end of the load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Objectives {
    /// The longest outage of writes to any partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_outage: Option<Millis>,
    /// The share of all sends that are acknowledged within `time.deadline`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub availability: Option<Share>,
    /// 99 % of all sends are acknowledged within this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub p99_latency: Option<Millis>,
}

impl Objectives {
    /// Whether the plan sets no objective.
    pub fn is_empty(&self) -> bool {
        *self == Objectives::default()
    }
}

/// The number of nodes that may be damaged at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damaged {
    /// Fewer than half.
    Minority,
    AtMost(u32),
}

impl Damaged {
    /// The limit for a cluster of this size.
    pub fn among(self, nodes: usize) -> usize {
        match self {
            Damaged::Minority => nodes.saturating_sub(1) / 2,
            Damaged::AtMost(count) => count as usize,
        }
    }
}

impl Serialize for Damaged {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Damaged::Minority => to.serialize_str("minority"),
            Damaged::AtMost(count) => to.serialize_u32(*count),
        }
    }
}

/// The times at which a fault, a recipe or a mix is due, counted from the beginning of the fault
/// phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Recurrence {
    /// The first time.
    pub from: Millis,
    /// The period; absent: only once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every: Option<Millis>,
    /// All times are before this one.
    pub until: Millis,
    /// The maximum number of times.
    pub count: u32,
    /// Each time is delayed by a random duration up to this one.
    pub jitter: Millis,
}

/// A single fault. Its trigger is a [`Recurrence`], or a weight inside a mix.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlannedFault<Trigger = Recurrence> {
    /// Its name and parameters.
    #[serde(flatten)]
    pub fault: Fault,
    #[serde(serialize_with = "role_as_text")]
    pub on: Role,
    /// The other side of a cut, or of a link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peers: Option<Peers>,
    /// Which follower, if the role is `follower`.
    pub pick: Pick,
    /// The partition to which its roles refer; `None`: a random one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<u32>,
    /// How long it is held after it was confirmed.
    #[serde(rename = "for")]
    pub hold: DurationRange,
    /// Whether the fault moves when another node gets the role.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follow: bool,
    /// Whether it also lasts until the cluster has given the role to another node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failover: bool,
    #[serde(flatten)]
    pub trigger: Trigger,
}

/// The nodes or clients on the other side of a cut, or of a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Peers {
    /// The nodes with this role when the fault is injected, without the target node.
    Role(Role),
    /// Every other node, brokers and controllers.
    Nodes,
    Clients,
    /// Every other node and all clients.
    NodesAndClients,
    /// Of links: every other broker.
    Brokers,
    /// Of links: every other broker and all clients.
    BrokersAndClients,
    /// Of a mirror's workers: every broker of one cluster.
    Cluster(Site),
    /// Of a mirror's workers: every broker of both clusters.
    Clusters,
}

impl Peers {
    /// The names of a cut's peers that are not roles, with their descriptions.
    pub const WORDS: [(&str, Peers, &str); 3] = [
        ("nodes", Peers::Nodes, "every other node"),
        ("clients", Peers::Clients, "all clients"),
        ("everyone", Peers::NodesAndClients, "every other node and all clients"),
    ];
}

impl std::fmt::Display for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Peers::Role(role) => f.write_str(&role_name(role)),
            Peers::Nodes => f.write_str("nodes"),
            Peers::Clients => f.write_str("clients"),
            Peers::NodesAndClients => f.write_str("everyone"),
            Peers::Brokers => f.write_str("brokers"),
            Peers::BrokersAndClients => f.write_str("all"),
            Peers::Cluster(site) => f.write_str(site.as_str()),
            Peers::Clusters => f.write_str("clusters"),
        }
    }
}

impl Serialize for Peers {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

fn role_as_text<S: Serializer>(role: &Role, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(&role_name(role))
}

/// Which follower a fault targets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Pick {
    /// A random one.
    #[default]
    Any,
    /// The one that the controller would elect next: the first in-sync follower in the order of the
    /// replicas.
    Next,
    /// The last in-sync follower in the order of the replicas.
    Last,
    /// The first replica that is not the leader, in sync or not; in a recipe, when that began.
    First,
    /// The second such replica.
    Second,
}

impl Pick {
    /// The value of `pick` in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            Pick::Any => "any",
            Pick::Next => "next",
            Pick::Last => "last",
            Pick::First => "first",
            Pick::Second => "second",
        }
    }
}

/// A recipe with its steps. Its trigger is a [`Recurrence`], or a weight inside a mix.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlannedRecipe<Trigger = Recurrence> {
    pub name: String,
    pub about: String,
    pub damage: recipe::Damage,
    #[serde(skip_serializing_if = "recipe::PartitionChoice::is_none")]
    pub partition: recipe::PartitionChoice,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tentative: bool,
    #[serde(flatten)]
    pub trigger: Trigger,
    #[serde(rename = "step")]
    pub steps: Vec<Step>,
}

/// The name in plans and the description of every role that is not a node's name.
pub const ROLES: [(&str, Role, &str); 16] = [
    ("leader", Role::Leader, "the leader of a random partition"),
    ("follower", Role::Follower, "an in-sync follower of a partition"),
    ("followers", Role::Followers, "all followers of a partition"),
    ("controller", Role::Controller, "the active controller"),
    ("controller-follower", Role::ControllerFollower, "a voter of the quorum that is not active"),
    ("controller-observer", Role::ControllerObserver, "a controller that is currently not a voter"),
    (
        "coordinator",
        Role::Coordinator,
        "the coordinator of the workload's consumer group, or of a transactional id",
    ),
    ("one", Role::One, "a random broker"),
    ("minority", Role::Minority, "fewer than half of the brokers"),
    ("majority", Role::Majority, "more than half of the brokers"),
    ("all", Role::All, "every broker"),
    ("rack", Role::Rack, "every node of a random rack"),
    ("successor", Role::Successor, "in a recipe: the leader that replaced the first one"),
    ("previous-leader", Role::PreviousLeader, "in a recipe: the leader when the recipe began"),
    ("last-in-sync", Role::LastInSync, "the only member of the partition's ISR"),
    (
        "starved",
        Role::Starved,
        "in a recipe: the nodes that earlier steps stalled, slowed or cut off",
    ),
];

/// The name of a role in plans.
pub fn role_name(role: &Role) -> String {
    match role {
        Role::Node(name) => name.clone(),
        Role::Partition => "partition".to_string(),
        Role::Topic => "topic".to_string(),
        Role::Producer => "producer".to_string(),
        Role::Producers => "producers".to_string(),
        Role::Member => "member".to_string(),
        Role::Instance => "instance".to_string(),
        Role::Instances => "instances".to_string(),
        role => {
            let entry = ROLES.iter().find(|(_, known, _)| known == role);
            entry.map(|(name, _, _)| name.to_string()).unwrap_or_default()
        }
    }
}

impl Plan {
    /// The topics that the producers write to: `orders`, `orders-b`, `orders-c`. With numbers,
    /// their names would look like those of partitions.
    pub fn loaded_topics(&self) -> Vec<String> {
        let further = ('b'..='z').map(|letter| format!("{}-{letter}", self.topic.name));
        let all = std::iter::once(self.topic.name.clone()).chain(further);
        all.take(self.workload.topics as usize).collect()
    }

    /// The settings with which one of the run's topics is created: those of `[topic]`, and for the
    /// untiered twin without those of tiered storage.
    pub fn topic_named(&self, name: &str) -> Topic {
        let mut topic = Topic { name: name.to_string(), ..self.topic.clone() };
        if topic.untiered_twin && self.loaded_topics().last() == Some(&topic.name) {
            topic.properties = topic.all_properties();
            topic
                .properties
                .retain(|key, _| !key.starts_with("remote.") && !key.starts_with("local."));
            topic.tiered = false;
        }
        topic
    }

    /// The plan as TOML with all defaults: `plan.resolved.toml`.
    pub fn to_toml(&self) -> String {
        let mut text =
            toml::to_string(self).expect("a plan is tables, arrays, strings, numbers and booleans");
        // The faults of cluster A, which comes first, are in the text already.
        for (name, plan) in self.clusters().skip(1) {
            text += &plan.entries_to_toml(name);
        }
        text
    }

    /// The duration of the run if every phase takes its maximum time. `heal` applies twice: until
    /// every fault is over, and until every partition has taken a write.
    pub fn duration_ms_max(&self) -> u64 {
        let time = &self.time;
        [time.setup, time.warm_up, time.baseline, time.run, time.heal, time.settle, time.check]
            .iter()
            .map(|part| part.0)
            .chain([self.overtime_ms(), time.heal.0])
            .sum()
    }

    /// The number of voters when the run begins.
    pub fn controller_count(&self) -> u32 {
        match self.target.controllers {
            Controllers::Combined => self.target.nodes,
            Controllers::Dedicated(count) => count,
        }
    }
}

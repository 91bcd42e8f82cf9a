//! The keys of `[target]`.

use super::{Property, RawNode};
use crate::fault::CutMechanism;
use crate::plan::{Controllers, Launch, Profile, Quorum, TargetKind};
use crate::units::{Bytes, Millis, RoundTrip};
use model::settings::DurabilityModel;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Target")]
pub struct RawTarget {
    /// `"bundled"`: the broker that is part of highwater; `"kafka"`: [Apache
    /// Kafka](../guide/apache-kafka.md) [3.3 or later](kafka-releases.md). Both run as processes on
    /// this machine. `"external"`: [a cluster that highwater did not start](external.md), with keys
    /// of its own.
    /// Default: `"bundled"`
    pub kind: Option<TargetKind>,
    /// 1 to 31 brokers, named `n1`, `n2`, … with node ids 1, 2, …. More than 9 need dedicated
    /// `controllers`.
    /// Default: 3
    pub nodes: Option<u32>,
    /// Combined: every broker is also a controller. 1 to 9: that many dedicated controllers, named
    /// `c1`, `c2`, …, with ids after those of the brokers. An even number gives a warning.
    /// Default: `"combined"`
    pub controllers: Option<Controllers>,
    /// [timeout profile](#profiles): `"fast"` or `"kafka-defaults"`.
    /// Default: `"fast"` for bundled brokers, else `"kafka-defaults"`
    pub profile: Option<Profile>,
    /// [seeded defects](defects.md) to enable, names from `highwater list defects`.
    pub defects: Option<Vec<String>>,
    /// Kafka only: the directory that contains `libs/*.jar`. `--kafka-home` and `--kafka` set it,
    /// and `kind = "kafka"`.
    /// Default: `HIGHWATER_KAFKA_HOME`
    pub kafka_home: Option<String>,
    /// Kafka only: maximum heap of a node; 128 MiB or more.
    /// Default: `"400MiB"`
    pub heap: Option<Bytes>,
    /// Kafka 3.8 or later only: levels for `kafka-storage.sh format --feature`, such as `{
    /// "eligible.leader.replicas.version" = 0 }`.
    pub features: Option<BTreeMap<String, u16>>,
    /// The version that the fault `upgrade` starts: for Kafka another directory with `libs/*.jar`,
    /// for the bundled broker another `highwater` binary. An older version makes it a downgrade.
    pub upgrade_to: Option<String>,
    /// Log directories of each broker (`log.dirs`), 1 to 16, named `disk@1`, `disk@2`, … below its
    /// data directory. The metadata log is in the first.
    /// Default: 1
    pub log_dirs: Option<u32>,
    /// The racks, each node in exactly one: `[["n1", "c1"], ["n2"], ["n3"]]`. Sets `broker.rack` to
    /// `r1`, `r2`, …, so that replicas are spread over racks. The role `rack` selects one of them,
    /// and a `split` with shape `racks` separates them.
    pub racks: Option<Vec<Vec<String>>>,
    /// Additional brokers that are not started at first, and take the place of replaced brokers.
    /// They are named `s1`, `s2`, … and their ids follow those of all other nodes. Faults cannot
    /// target them by name. Fewer than `nodes`, and at least the number of replacements in the
    /// plan.
    /// Default: 1 if the plan has `replace-broker`, else 0
    pub spares: Option<u32>,
    /// Where the voters of the metadata quorum are defined. `"static"`: in each node's
    /// configuration. `"dynamic"`: in the metadata log ([below](#dynamic-quorums)).
    /// Default: `"dynamic"` if a fault adds or removes voters, else `"static"`
    pub quorum: Option<Quorum>,
    /// Dynamic quorum only: additional controllers that are not voters when the run begins, 0 to 9.
    /// Their names and ids follow those of the other controllers: `c4` with `controllers = 3`, `c1`
    /// with combined ones.
    /// Default: 1 if the plan has `add-voter`, else 0
    pub observers: Option<u32>,
    /// What makes [network faults](faults.md#on-the-network) on a cluster that highwater starts.
    /// Default: a packet filter if the machine allows it, else the proxy
    pub cuts: Option<CutMechanism>,
    /// What the proxy adds to each round trip between two nodes of a cluster that highwater starts:
    /// `"one-zone"` (nothing but its own time), `"three-zones"` (2 ms), `"two-regions"` (30 ms), or
    /// a duration of up to 200 ms. Each direction is rounded up to whole milliseconds. Not in the
    /// simulation.
    pub round_trip: Option<RoundTrip>,
    /// Further properties of every node, by Kafka's names; they override the profile. `highwater
    /// broker --list-properties` lists those that the bundled broker supports.
    #[serde(default)]
    pub properties: BTreeMap<String, Property>,
    /// Some brokers.
    /// Required.
    pub bootstrap: Option<Vec<String>>,
    /// Comes before `highwater-` in the names of all topics, groups and transactional ids, and of
    /// the lock: with `"payments."`, [rights](#rights-policies-and-quotas) for that prefix are
    /// enough.
    pub prefix: Option<String>,
    /// The most brokers that any plan may harm at the same time. A plan whose `[limits] damaged` is
    /// higher is refused, and so is a recipe with `damage = "any"` unless this is at least the
    /// replication factor.
    /// Default: a minority of the brokers
    pub damaged: Option<u32>,
    /// Whether faults with `optional = true` are injected.
    /// Default: `true`; on an external cluster `false`
    pub optional_faults: Option<bool>,
    /// [other topics](confirmation.md#other-topics) that faults may make unavailable; `"logs-*"` is
    /// a prefix.
    pub unavailable: Option<Vec<String>>,
    /// How long the cluster may need to [recover from a fault](confirmation.md#the-end-of-a-fault).
    /// It replaces a shorter `time.heal`.
    /// Default: `"3m"`
    pub recovery: Option<Millis>,
    /// A [`client.properties`](security.md) of Kafka's tools, with TLS and SASL.
    pub command_config: Option<String>,
    /// [what an acknowledgement means](checks-and-promises.md#durability-models): `"isr"`,
    /// `"majority"` or `"shared-storage"`.
    /// Default: `"isr"`
    pub durability: Option<DurabilityModel>,
    /// For plans that name none. The cluster's own default replaces it
    /// ([below](#which-settings-are-tested)).
    /// Default: 3
    pub default_replication_factor: Option<u16>,
    /// [TLS and SASL](security.md#targetclient), instead of `command_config`.
    #[serde(default)]
    pub client: BTreeMap<String, RawClientProperty>,
    /// [how faults reach the nodes](#targetnode).
    #[serde(default)]
    pub node: Vec<RawNode>,
    /// [where the drivers of the clients run](drivers.md#on-other-machines).
    #[serde(default)]
    pub launch: Vec<Launch>,
}

/// A value, or where it is.
#[derive(Clone, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected a value, { env = \"NAME\" }, { file = \"PATH\" } or { command = \
                 \"COMMAND\" }"
)]
pub enum RawClientProperty {
    Value(Property),
    Reference(RawReference),
}

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RawReference {
    pub env: Option<String>,
    pub file: Option<String>,
    pub command: Option<String>,
}

//! The keys of a plan file: all optional, and unknown ones are rejected.
//!
//! The comments on the keys become the JSON Schema and the tables in `docs/reference`, so their
//! links are relative to these pages.
#![allow(rustdoc::broken_intra_doc_links, reason = "the links are those of the reference")]

use crate::external::{HttpRequest, NodeIds};
use crate::fault::files::Operation;
use crate::fault::link::Distribution;
use crate::fault::{Connections, CutMechanism, Direction, FaultName, PacketAction, catalogue};
use crate::plan::recipe::{Damage, OnTimeout, PartitionChoice};
use crate::plan::{
    Client, ClusterName, CommandLine, Controllers, Damaged, Flush, Launch, MirrorKind, MirrorMode,
    Naming, Objectives, Pick, Profile, Quorum, TargetKind, WorkloadName,
};
use crate::present::Sources;
use crate::units::{
    Bytes, ClockOffset, Drift, DurationRange, Millis, Rate, RoundTrip, SizeRange, schema,
};
use model::program::Delivery;
use model::settings::{Acks, Commits, DurabilityModel, GroupProtocol};
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::{Deserializer, Error, Visitor};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Plan")]
pub struct RawPlan {
    /// Version of this format: 1.
    /// Required.
    pub schema: Option<u32>,
    /// The name of the directory under `store/`: 1 to 100 letters, digits, `-`, `_`, `.`, not
    /// starting with `.`.
    /// Required.
    pub name: Option<String>,
    /// The question that the plan answers, in one sentence.
    pub about: Option<String>,
    /// [the cluster](#target-the-cluster).
    #[serde(default)]
    pub target: RawTarget,
    /// [settings of an existing topic and its clients](application.md).
    #[serde(default)]
    pub application: Sources,
    /// [the topic](#topic-the-topic).
    #[serde(default)]
    pub topic: RawTopic,
    /// [the load](#workload-the-load).
    #[serde(default)]
    pub workload: RawWorkload,
    /// [the durations of the phases](#time-duration-of-the-phases).
    #[serde(default)]
    pub time: RawTime,
    /// [the maximum damage](#limits-maximum-damage).
    #[serde(default)]
    pub limits: RawLimits,
    /// [the service that you accept](#objectives-the-service-that-you-accept).
    #[serde(default)]
    pub objectives: Objectives,
    /// [a second cluster, and a mirror](mirror-plans.md).
    pub mirror: Option<RawMirror>,
    /// [a program of yours](programs.md).
    pub program: Option<RawProgram>,
    /// [single or repeated faults](#fault-a-single-or-repeated-fault).
    #[serde(default)]
    pub fault: Vec<RawFault>,
    /// [ordered sequences of faults](#recipe-an-ordered-sequence-of-faults).
    #[serde(default)]
    pub recipe: Vec<RawRecipe>,
    /// [faults and recipes at random](#mix-faults-and-recipes-at-random).
    #[serde(default)]
    pub mix: Vec<RawMix>,
    /// [the settings that are compared](#matrix-axes-for-highwater-compare).
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, Vec<serde_json::Value>>")]
    pub matrix: BTreeMap<String, Vec<toml::Value>>,
}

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
    /// 1 to 31 brokers, named `n1`, `n2`, … with node ids 1, 2, ….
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

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Node")]
pub struct RawNode {
    /// The node; `"*"`: all without an entry of their own.
    /// Default: `"*"`
    pub id: Option<RawNodeIds>,
    /// How faults reach the node. Without it, they are refused.
    /// Default: `"command"` or `"http"` if there is `inject`
    pub via: Option<ViaKind>,
    /// The name of its host. `{id}` in any text of the entry stands for the node's id.
    pub host: Option<String>,
    /// Where the node serves `GET /metrics` [with Kafka's names](broker.md#metrics).
    pub metrics: Option<String>,
    /// `command`, `http`: a shell command or a request that injects a fault.
    /// Required.
    pub inject: Option<RawAction>,
    /// `command`, `http`: succeeds if the fault is in effect, or over. Without it, only faults that
    /// [the protocol shows](confirmation.md) are possible.
    pub probe: Option<RawAction>,
    /// `command`, `http`: the same to end it.
    /// Required.
    pub heal: Option<RawAction>,
    /// After this time an action is ended, and has failed.
    /// Default: `"30s"`
    pub timeout: Option<Millis>,
    /// `ssh`: the broker's systemd unit.
    /// Default: `"kafka.service"`
    pub unit: Option<String>,
    /// `ssh`, instead of `unit`, and `kubernetes`: a part of the broker's command line. A
    /// supervisor has to restart it after a kill.
    /// Default: absent; `"kafka.Kafka"`
    pub process: Option<String>,
    /// `ssh` with `process`: there is such a supervisor. Otherwise faults that can end the process
    /// are refused.
    /// Default: `false`
    pub supervised: Option<bool>,
    /// `ssh`: a configuration file with users, ports, keys and jump hosts.
    /// Default: that of `ssh`
    pub ssh_config: Option<String>,
    /// `ssh`, instead of `ssh_config`: highwater [logs in itself](#logins-without-the-program-ssh).
    pub login: Option<RawLogin>,
    /// `ssh`: the broker's log directory, whose disk the fault `full` may fill.
    pub data: Option<String>,
    /// `container`: its name. `kubernetes`: the container with the broker.
    /// Default: required; with `kubernetes`, the pod's first one
    pub container: Option<String>,
    /// `container`: `docker` or `podman`. `kubernetes`: the program with its options, such as
    /// `"kubectl --context staging"`.
    /// Default: `"docker"`; `"kubectl"`
    pub program: Option<String>,
    /// `kubernetes`: the broker's pod.
    /// Required.
    pub pod: Option<String>,
    /// `kubernetes`: of the pod.
    /// Default: that of `kubectl`
    pub namespace: Option<String>,
    /// `container`, `kubernetes`: an image with `nft` or `iptables`, for [cuts without
    /// root](hosts.md#kubernetes) in the broker's container.
    pub debug_image: Option<String>,
    /// `http`: headers of every request. Secrets must be references, as in `[target.client]`.
    #[serde(default)]
    pub headers: BTreeMap<String, RawClientProperty>,
}

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Login")]
pub struct RawLogin {
    /// Root, or a user who may use `sudo -n`.
    /// Required.
    pub user: String,
    /// Of the SSH server.
    /// Default: 22
    pub port: Option<std::num::NonZeroU16>,
    /// A [reference](security.md#targetclient) to a private key without a passphrase.
    /// Default: the keys of the SSH agent
    pub key: Option<RawClientProperty>,
    /// The keys of the hosts. Names may be hashed; patterns and `@cert-authority` make no host
    /// known.
    /// Default: `~/.ssh/known_hosts`
    pub known_hosts: Option<String>,
}

/// An action on a node in the user's own words.
#[derive(Clone, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected a shell command, or a request with `url` and optionally `method`, \
                 `body` and `status`"
)]
pub enum RawAction {
    Command(String),
    Request(HttpRequest),
}

/// The value of `via`, without its parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViaKind {
    Command,
    Ssh,
    Container,
    Kubernetes,
    Http,
}

impl ViaKind {
    pub fn as_str(self) -> &'static str {
        match self {
            ViaKind::Command => "command",
            ViaKind::Ssh => "ssh",
            ViaKind::Container => "container",
            ViaKind::Kubernetes => "kubernetes",
            ViaKind::Http => "http",
        }
    }
}

/// A node's id, or `"*"`.
#[derive(Clone)]
pub struct RawNodeIds(pub NodeIds);

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Topic")]
pub struct RawTopic {
    /// Kafka's rules: up to 249 letters, digits, `-`, `_`, `.`.
    /// Default: `"highwater"`
    pub name: Option<String>,
    /// 1 to 5,000; see [the limits on a small machine](performance.md#the-limits-of-a-plan).
    /// Default: 10
    pub partitions: Option<u32>,
    /// 1 to `nodes`.
    /// Default: `nodes`, at most 3; [inherited](external.md#which-settings-are-tested) on an
    /// external cluster
    pub replication_factor: Option<u16>,
    /// The brokers of each partition, the preferred leader first.
    /// Default: the cluster chooses
    #[serde(default)]
    pub replicas: Vec<Vec<i32>>,
    /// At least 1. A value above the replication factor gives a warning, because every send with
    /// acks=all will be refused.
    /// Default: `replication_factor − 1`, at least 1; inherited on an external cluster
    pub min_insync_replicas: Option<u16>,
    /// `unclean.leader.election.enable`.
    /// Default: `false`; inherited on an external cluster
    pub unclean: Option<bool>,
    /// `"none"`: the brokers' setting, by which the operating system usually decides when to sync.
    /// `"every-batch"`: `flush.messages=1`, a batch is synced before it is acknowledged. A
    /// duration: `flush.ms`.
    /// Default: `"none"`
    pub flush: Option<Flush>,
    /// Closed segments move to an object store: see [below](#tiered-topics).
    /// Default: `false`
    #[serde(default)]
    pub tiered: bool,
    /// With `tiered`: the last of the workload's `topics` (then 2 by default) has the same
    /// placement, load and settings, but no tiering.
    /// Default: `false`
    #[serde(default)]
    pub untiered_twin: bool,
    /// Further topic properties by Kafka's names. Rejected: `min.insync.replicas`,
    /// `unclean.leader.election.enable`, and, except on an external cluster without `flush`,
    /// `flush.messages` and `flush.ms`. If `cleanup.policy` contains `compact`, records have
    /// [keys](checks-and-promises.md), each of which is used a few times.
    #[serde(default)]
    pub properties: BTreeMap<String, Property>,
}

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Workload")]
pub struct RawWorkload {
    /// The kind of load, below.
    /// Default: `"queue"`
    pub name: Option<RawWorkloadName>,
    /// The [client library](../guide/clients.md): also `"java"`, `"java:VERSION"`, `"franz-go"`, or
    /// the command of a driver.
    /// Default: `"librdkafka"`
    #[serde(default)]
    pub client: Client,
    /// 1 to 100, each with its own thread, or its own driver process.
    /// Default: 2
    pub producers: Option<u32>,
    /// `queue`, `transactions`: 0 to 100 consumers that are assigned all partitions from the start
    /// and commit no offsets. `groups`, `exactly-once`, `share-groups`, `streams`: 1 to 100 group
    /// members.
    /// Default: 2
    pub consumers: Option<u32>,
    /// Of all producers together. The schedule is open-loop: a send is due at its time, whatever
    /// happened to earlier ones. If the producers cannot keep up with the rate, they leave sends
    /// out, and the report says how many. With `"up to 1000/s"`, the run halves the rate after each
    /// fifth of `time.warm_up` without a healthy baseline, and a warning names the result; not for
    /// the paired settings of a comparison. Shipped plans use it, unless their faults or figures
    /// depend on the rate.
    /// Default: `"1000/s"`
    pub rate: Option<Rate>,
    /// The producers send at `rate` for so long, and then pause for `idle`, in turn.
    pub burst: Option<Millis>,
    /// At most half of `time.heal`. An outage counts from the first send that it delays, so such a
    /// plan cannot have `[objectives]`.
    pub idle: Option<Millis>,
    /// Size of a record's value: 64 B (it contains a stamp of 44 bytes) to 998,976 B. More, up to
    /// 10 MiB, needs `message.max.bytes` in the properties here and `max.message.bytes` in those of
    /// the topic.
    /// Default: `"1KiB"`
    pub record_bytes: Option<SizeRange>,
    /// `queue`, `groups`, `transactions`: 1 to 20 topics that each producer writes to,
    /// [below](#a-load-like-an-applications).
    /// Default: 1
    pub topics: Option<u32>,
    /// `"all"`, `"1"` or `"0"`.
    /// Default: `"all"`
    pub acks: Option<RawAcks>,
    /// Rejected with any other acks.
    /// Default: true with acks=all, else false
    pub idempotence: Option<bool>,
    /// Retries of one send inside the client library, at most 2147483647. 0 with idempotence is
    /// rejected.
    /// Default: 2147483647
    pub retries: Option<u32>,
    /// `max.in.flight.requests.per.connection`, 1 to 1,000,000. Above 5 with idempotence is
    /// rejected.
    /// Default: 5
    pub in_flight: Option<u32>,
    /// `groups` only: when a member commits its offsets. `"before"` processing (at most once),
    /// `"after"` processing (at least once), or `"automatic"`: librdkafka commits the offsets that
    /// were stored after processing (at least once).
    /// Default: `"after"`
    pub commits: Option<RawCommits>,
    /// `transactions`, `exactly-once`: maximum number of sends in a transaction, 1 to 1000; the
    /// actual number is random, from 1.
    /// Default: `10`
    pub transaction_records: Option<u32>,
    /// `transactions`, `exactly-once`: share of transactions that are aborted on purpose, `0.0` to
    /// `1.0`.
    /// Default: `0.1`
    pub aborts: Option<f64>,
    /// How often a client is replaced, below; 1 s or more. `"0s"`: never.
    /// Default: `"5s"`; `streams`: `"20s"`
    pub churn: Option<Millis>,
    /// Who assigns the partitions. `"classic"`: one of the members. The coordinator: `"consumer"`
    /// with `groups` and `exactly-once` (KIP-848; Apache Kafka 4.0 or later), `"streams"` with
    /// `streams` (KIP-1071).
    /// Default: `"classic"`; `streams`: `"streams"`
    pub group_protocol: Option<RawGroupProtocol>,
    /// The `consumers` are in these racks in turn (`client.rack`), and read from followers there
    /// (KIP-392), as in the plan `rack-lost`. The brokers need `racks` and
    /// `replica.selector.class`. With `-v`, each consumer logs the followers that it reads from.
    /// The final reads use the leaders. Not with `share-groups` and `streams`.
    #[serde(default)]
    pub consumer_racks: Vec<String>,
    /// `streams` only: the directory with the `libs/*.jar` of Kafka Streams. It may be another
    /// release than the target.
    /// Default: that of `[target]`, else `HIGHWATER_KAFKA_HOME`
    pub kafka_home: Option<String>,
    /// Further producer properties by librdkafka's names; they override the profile. Rejected:
    /// `acks`, `request.required.acks`, `enable.idempotence`, `retries`,
    /// `message.send.max.retries`, `max.in.flight`, `max.in.flight.requests.per.connection`,
    /// `bootstrap.servers`, `statistics.interval.ms`.
    #[serde(default)]
    pub properties: BTreeMap<String, Property>,
}

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Time")]
pub struct RawTime {
    /// At most: until the cluster is up and every partition has a leader and a full ISR.
    /// Default: `"1m"`
    pub setup: Option<Millis>,
    /// At most: the time to warm up, [below](#warm-up).
    /// Default: `"60s"`
    pub warm_up: Option<Millis>,
    /// Load without faults. It lasts longer until one of its sends is acknowledged, at most as long
    /// as `warm_up`. With `"0s"` the verdict cannot be better than unknown.
    /// Default: `"5s"`
    pub baseline: Option<Millis>,
    /// Load with faults, at most 7 days ([not tried](performance.md#the-limits-of-a-plan)). Times
    /// in the schedule count from the start of this phase. A recipe or fault that is still in
    /// progress or waiting at its end gets up to `heal` more time, under load.
    /// Default: `"1m"`
    pub run: Option<Millis>,
    /// At most: until probes have confirmed the end of every fault, and again until every partition
    /// has taken a write. Sends that are still open may be acknowledged during the same time. On an
    /// external cluster at least its [`recovery`](external.md#target).
    /// Default: `"30s"`
    pub heal: Option<Millis>,
    /// At most: until every replica is in sync and no log end offset changes. A partition that
    /// takes longer has *never recovered*, which breaks a promise. Consumers then get the same time
    /// again to catch up; one that receives nothing for so long is *stuck*. At least 5 s, with the
    /// profile `kafka-defaults` 15 s: a healthy cluster may need that long. A group may have to
    /// wait for a member's session to end, so `groups`, `exactly-once` and `streams` need 60 s with
    /// `kafka-defaults`; `streams` needs that also on an external cluster, and otherwise 20 s.
    /// Default: `"1m"`
    pub settle: Option<Millis>,
    /// At most: the final reads. Before them, consumers that still receive records get this time to
    /// catch up, or twice `settle` if that is longer; after that, `liveness` is unknown.
    /// Default: `"2m"`
    pub check: Option<Millis>,
    /// A send counts as successful for availability if it is acknowledged within this time of its
    /// intended time.
    /// Default: `"1s"`
    pub deadline: Option<Millis>,
    /// After this time, highwater requests an unclean election for a partition of its own topics
    /// [that needs an operator](comparison.md#partitions-that-need-an-operator). `"0s"`:
    /// never. Not in the simulation.
    /// Default: none; `"2s"` in comparisons
    pub operator: Option<Millis>,
    /// In comparisons: the length of one [step of the rising
    /// load](comparison.md#the-cost-without-faults). `"0s"`: none.
    /// Default: `"2s"`
    pub throughput: Option<Millis>,
}

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Limits")]
pub struct RawLimits {
    /// How many brokers may be under a fault at the same time, and likewise how many controllers
    /// that are voters at that time. `"minority"`: fewer than half. A plan with a single fault that
    /// needs more is rejected.
    /// Default: `"minority"`
    pub damaged: Option<Damaged>,
    /// How long a fault that is due waits for full ISRs after the last fault on a broker; then it
    /// is injected anyway. There is no wait while a broker is under a fault or replicas are being
    /// reassigned.
    /// Default: `"10s"`
    pub recovery_wait: Option<Millis>,
    /// Only with an [external](external.md) cluster: how long a partition of a topic that highwater
    /// did not create may have no leader, or no broker may respond. After that the run heals all
    /// faults and ends. A stall or a cut that would outlast it on the only replica of a partition
    /// is refused before the run.
    /// Default: `"30s"`
    pub others_offline: Option<Millis>,
    /// In comparisons: [the load without faults](comparison.md#the-cost-without-faults) rises
    /// up to this rate, for one setting at a time. Without one, it stays at `workload.rate` for
    /// each setting, which this limit does not reduce.
    /// Default: 128 MB a second; none on an external cluster
    pub highest_rate: Option<Rate>,
}

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Mirror")]
pub struct RawMirror {
    /// highwater starts [MirrorMaker 2](mirror-maker.md). `"external"`: [your
    /// mirror](#a-mirror-that-you-run).
    /// Default: `"mirror-maker"`
    pub kind: MirrorKind,
    /// A's topics are copied to B. `"active-active"`: also B's to A.
    /// Default: `"active-passive"`
    pub mode: MirrorMode,
    /// `t` on A becomes `A.t` on B. `"identity"`: a copy has the name of its source.
    /// Default: `"default"`
    pub naming: Naming,
    /// The mirror's names of the clusters. Plans and reports always say A and B.
    /// Default: `["A", "B"]`
    pub aliases: Option<[String; 2]>,
    /// Between the alias and the topic.
    /// Default: `"."`
    pub separator: Option<String>,
    /// The mirror writes in transactions, and promises no duplicates.
    /// Default: `false`
    pub exactly_once: bool,
    /// The mirror leaves out aborted records.
    /// Default: as `exactly_once`
    pub read_committed: Option<bool>,
    /// The mirror commits translated offsets on the other cluster.
    /// Default: `true`; your mirror: `false`
    pub sync_groups: Option<bool>,
    /// The limit for the first copy and translation, for each step of the drill, and for catching
    /// up at the end.
    /// Default: `"3m"`; your mirror: `"22m"`
    pub catch_up: Option<Millis>,
    /// How far the [lagging group](mirror-checks.md#translations) is behind, in time with new
    /// records.
    /// Default: `"5s"`
    pub group_lag: Option<Millis>,
    /// 1 to 9, named `w1`, `w2`, ….
    /// Default: 1
    pub workers: Option<u32>,
    /// Of MirrorMaker; Maven fetches it once.
    /// Default: 4.3.1
    pub release: Option<String>,
    /// Instead of `release`: a directory with `libs/*.jar`.
    /// Default: `$HIGHWATER_MIRROR_HOME`
    pub kafka_home: Option<String>,
    /// Of each worker.
    /// Default: `"256MiB"`
    pub heap: Option<Bytes>,
    /// Your `mm2.properties`. Its settings replace the keys from `mode` to `sync_groups`.
    pub config: Option<String>,
    /// Further properties of MirrorMaker, which take precedence over `config`. Secrets are refused.
    pub properties: BTreeMap<String, Property>,
    /// [a failover](#mirrordrill).
    pub drill: Option<RawDrill>,
    /// Cluster B.
    /// Default: a second local cluster like A
    pub target: Option<RawTarget>,
}

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Program")]
pub struct RawProgram {
    /// The program with its arguments, quoted as for a shell. No shell runs it.
    pub command: Option<CommandLine>,
    /// 1 to 16; their names are `i1`, `i2` and so on.
    /// Default: 1
    pub instances: Option<u32>,
    /// A text file with placeholders; each instance gets a copy with the same name.
    pub config: Option<String>,
    /// The first broker is also reachable at this port of 127.0.0.1.
    pub port: Option<std::num::NonZeroU16>,
    /// A topic. A record is accepted if it was acknowledged with acks=all, or is in the topic at
    /// the end.
    pub input: Option<String>,
    /// A path, which is created. A record is accepted when its line is appended.
    pub input_file: Option<String>,
    /// A URL of plain HTTP. A record is accepted if its POST gets a status of 2xx within 10 s.
    pub input_http: Option<String>,
    /// A shell command with `{record}`, which is quoted. A record is accepted if it exits with 0
    /// within 10 s.
    pub input_command: Option<String>,
    /// `{id}`: 15 digits. `{key}`: `key-0` and so on, which is also the key in a topic. `{time}`:
    /// milliseconds since 1970.
    /// Default: `{"id":"{id}","key":"{key}"}`
    pub record: Option<String>,
    /// Of all keys together; at most `2000/s`. While the program delivers records that are older
    /// than 10 s, each key gets at most one a second.
    /// Default: `20/s`
    pub rate: Option<Rate>,
    /// Topics, each of which must get every record. They are read with `read_committed`.
    pub output: Vec<String>,
    /// A shell command that prints a line for each row of a sink; with `ordered`, in the order of
    /// the writes. It runs twice a second, and must also work after the program's shutdown.
    pub output_command: Option<String>,
    /// A topic; a record in it needs no other copy.
    pub dead_letter: Option<String>,
    /// Further topics that are created, and not checked.
    pub topics: Vec<String>,
    /// Or `exactly-once`, `at-most-once`.
    /// Default: `at-least-once`
    pub promise: Delivery,
    /// The records of each key keep their order.
    /// Default: false
    pub ordered: bool,
    /// The time without progress after which the program is stuck.
    /// Default: `90s`
    pub patience: Option<Millis>,
    /// Adds the recipe `long-outage`: two brokers are down for so long.
    pub long_outage: Option<Millis>,
}

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Drill")]
pub struct RawDrill {
    /// When A is lost. A local A first completes its present faults, and gets no others while it is
    /// lost.
    /// Default: half of `[time] run`
    pub at: Option<Millis>,
    /// From the loss until the application begins to move. It is a part of the RTO.
    /// Default: `"2s"`
    pub detection: Option<Millis>,
    /// How long A stays lost after the application runs on B.
    /// Default: `"5s"`
    #[serde(rename = "for")]
    pub hold: Option<Millis>,
    /// The application returns when A has recovered.
    /// Default: `true`
    pub failback: Option<bool>,
}

/// Declares the tables that contain a fault: single faults and the steps of recipes. Each table has
/// its own keys and the parameters of all faults, so that errors in a parameter have a location.
macro_rules! fault_tables {
    (@parameters { $($parameter:ident: $type:ty,)* }) => {
        /// The parameters of all faults. Each fault takes its own.
        #[derive(Default)]
        pub struct RawParameters {
            $(pub $parameter: Option<$type>,)*
        }

        impl RawParameters {
            pub const NAMES: &[&str] = &[$(stringify!($parameter),)*];

            /// A parameter that the fault did not take.
            pub fn stray(&self) -> Option<&'static str> {
                $(if self.$parameter.is_some() {
                    return Some(stringify!($parameter));
                })*
                None
            }
        }
    };
    (
        @table $name:ident $title:literal
        { $($(#[$attribute:meta])* $field:ident: $type:ty,)* }
        { $($parameter:ident: $parameter_type:ty,)* }
    ) => {
        #[derive(Clone, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        #[schemars(rename = $title)]
        pub struct $name {
            $($(#[$attribute])* pub $field: $type,)*
            $(#[doc = "A parameter of some faults."] $parameter: Option<$parameter_type>,)*
        }

        impl $name {
            pub fn take_parameters(&mut self) -> RawParameters {
                RawParameters { $($parameter: self.$parameter.take(),)* }
            }
        }
    };
    (parameters $parameters:tt faults $faults:tt) => {
        fault_tables!(@parameters $parameters);

        fault_tables!(@table RawFault "Fault" {
            /// With a mirror: [`"A"`, `"B"` or `"mirror"`](mirror-plans.md#faults).
            /// Default: `"A"`
            cluster: Option<ClusterName>,
            /// The name of a [fault](faults.md), below.
            /// Required.
            name: FaultName,
            /// The target: a [role](#roles) or the name of a node.
            /// Default: required, with exceptions below
            on: Option<String>,
            /// Which follower, with `on = "follower"`: `"any"` (random), `"next"` (the one that a
            /// clean election prefers), `"last"` (the one that it prefers least). `"first"` and
            /// `"second"` count the replicas other than the leader, in sync or not; in a recipe, as
            /// they were when it began.
            /// Default: `"any"`
            pick: Option<Pick>,
            /// How long the fault is held, from its confirmation. Must be above 0 for faults that
            /// slow or block a node without ending it (`stall`, `stutter`, `slow`, network and link
            /// faults).
            /// Default: `"3s"`; for `replace-broker` `"0s"`
            #[serde(rename = "for")]
            hold: Option<DurationRange>,
            /// If another node takes over the role, the fault is healed on the old node, confirmed
            /// as over, and injected on the new one. `for` limits the total time. For the roles
            /// `leader`, `follower`, `followers`, `last-in-sync`, `controller`,
            /// `controller-follower` and `coordinator`, and for faults that destroy nothing.
            /// Example: with `stall` on `leader`, no leader stays available for long.
            /// Default: `false`
            follow: Option<bool>,
            /// The fault also lasts [until the cluster has replaced its
            /// target](#until-the-failover). For the roles `leader` and `controller`; not with
            /// `follow`, and not in a mix.
            /// Default: `false`
            failover: Option<bool>,
            /// The partition to which the roles in `on` and `peers` refer.
            /// Default: a random one
            partition: Option<u32>,
            /// The fault is left out unless the target has `optional_faults`; a warning and the
            /// verdict say so. Not in a mix.
            /// Default: `false`
            optional: Option<bool>,
            /// Time of the first injection, from the start of the fault phase.
            /// Default: `"2s"`, at most a quarter of `time.run`
            from: Option<Millis>,
            /// Period of repetition; at least 100 ms.
            /// Default: absent: once
            every: Option<Millis>,
            /// No injection is due at or after this time.
            /// Default: `time.run`
            until: Option<Millis>,
            /// Maximum number of injections.
            /// Default: as many as fit, up to 10,000
            count: Option<u32>,
            /// Each injection is delayed by a random time from 0 to this value.
            /// Default: a tenth of `every`, at most `"1s"`
            jitter: Option<Millis>,
            /// In a mix, instead of the keys from `from` to `jitter`: how often it is chosen.
            /// Default: 1
            weight: Option<u32>,
        } $parameters);

        fault_tables!(@table RawStep "Step" {
            /// The name by which later steps refer to this one; unique.
            /// Default: `step-1`, `step-2`, …
            id: Option<String>,
            /// The name of a fault.
            #[serde(rename = "do")]
            fault: Option<FaultName>,
            /// With `do`: a role or node; roles refer to the partition of the recipe.
            /// Default: required, except for `split` and faults on the topic
            on: Option<String>,
            /// As for `[[fault]]`.
            /// Default: `"any"`
            pick: Option<Pick>,
            /// With `on = "topic"`: the partitions of an election, a reassignment or a deletion of
            /// records, such as `[0, 3]`.
            /// Default: all
            of: Option<Vec<u32>>,
            /// The id of an earlier step, whose fault is healed.
            heal: Option<String>,
            /// The state in which the recipe continues.
            wait: Option<String>,
            /// With `wait = "time"`: how long.
            #[serde(rename = "for")]
            hold: Option<DurationRange>,
            /// With `wait = "isr"`: roles or nodes.
            is: Option<Vec<String>>,
            /// With `wait = "acked"`: the number of sends.
            /// Default: 1
            count: Option<u64>,
            /// With `wait`: the id of the step from which a change counts.
            since: Option<String>,
            /// With `wait`: the id of the step whose targets are meant.
            step: Option<String>,
            /// Of a wait, except for `"time"`.
            /// Default: `"10s"`
            timeout: Option<Millis>,
            /// What follows a timeout. `"give-up"` heals all faults, and the run is unknown.
            /// `"go-on"` continues with the next step.
            /// Default: `"give-up"`
            otherwise: Option<OnTimeout>,
            /// The step is left out on an external cluster.
            /// Default: `false`
            local: Option<bool>,
        } $parameters);
    };
}
catalogue!(fault_tables);

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Recipe")]
pub struct RawRecipe {
    /// With a mirror: [`"A"`, `"B"` or `"mirror"`](mirror-plans.md#faults).
    /// Default: `"A"`
    pub cluster: Option<ClusterName>,
    /// Shown in records and reports.
    /// Required.
    pub name: String,
    /// What the recipe does.
    pub about: Option<String>,
    /// `"limited"`: a step that would exceed `[limits]` ends the recipe. `"any"`: the recipe
    /// ignores `[limits]`, but not the [`damaged` of an external cluster](external.md#target).
    /// Default: `"limited"`
    pub damage: Option<Damage>,
    /// `"any"`: a random partition with a full ISR. `"preferred-leader"`: one whose leader is its
    /// preferred leader. A number: that partition.
    /// Default: `"any"`
    pub partition: Option<PartitionChoice>,
    /// A step that has no target or exceeds a limit for 2 s is skipped. On a local cluster the
    /// recipe also goes on if a fault is not confirmed, after 2 s unless the fault is on a process;
    /// on an external one only if the fault is on the run's topic. Such steps [do not make the run
    /// unknown](checks-and-promises.md#obligations).
    /// Default: `false`
    #[serde(default)]
    pub tentative: bool,
    /// The steps, at least one with `do`.
    pub step: Option<Vec<RawStep>>,
    /// The parameters of a shipped recipe.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub with: BTreeMap<String, toml::Value>,
    /// As for `[[fault]]`.
    pub from: Option<Millis>,
    /// As for `[[fault]]`.
    pub every: Option<Millis>,
    /// As for `[[fault]]`.
    pub until: Option<Millis>,
    /// As for `[[fault]]`.
    pub count: Option<u32>,
    /// As for `[[fault]]`.
    pub jitter: Option<Millis>,
    /// In a mix, instead of the keys from `from` to `jitter`: how often it is chosen.
    /// Default: 1
    pub weight: Option<u32>,
}

/// A mix. Its entries have a weight instead of times, but use the same tables as other entries, so
/// that the checks can explain a misplaced key.
#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Mix")]
pub struct RawMix {
    /// With a mirror: [`"A"`, `"B"` or `"mirror"`](mirror-plans.md#faults).
    /// Default: `"A"`
    pub cluster: Option<ClusterName>,
    /// The weight of doing nothing.
    /// Default: `1`
    pub none: Option<u32>,
    /// As `[[fault]]`, with `weight` instead of the schedule keys.
    #[serde(default)]
    pub fault: Vec<RawFault>,
    /// As `[[recipe]]`, shipped or inline, with `weight` instead of the schedule keys.
    #[serde(default)]
    pub recipe: Vec<RawRecipe>,
    /// As for `[[fault]]`.
    pub from: Option<Millis>,
    /// As for `[[fault]]`.
    pub every: Option<Millis>,
    /// As for `[[fault]]`.
    pub until: Option<Millis>,
    /// As for `[[fault]]`.
    pub count: Option<u32>,
    /// As for `[[fault]]`.
    pub jitter: Option<Millis>,
}

/// A value in the configuration of Kafka or librdkafka: a text, a number or a boolean, stored as
/// text.
#[derive(Clone)]
pub struct Property(pub String);

/// When the members of a group commit offsets.
#[derive(Clone)]
pub struct RawCommits(pub Commits);

#[derive(Clone)]
pub struct RawGroupProtocol(pub GroupProtocol);

#[derive(Clone)]
pub struct RawWorkloadName(pub WorkloadName);

/// `acks`, written as `"all"`, `"1"`, `1`, `"0"` or `0`.
#[derive(Clone, Copy)]
pub struct RawAcks(pub Acks);

/// Reads a value that is a text or a number.
struct WordOrNumber<T> {
    expected: &'static str,
    read: fn(&str) -> Option<T>,
}

impl<T> Visitor<'_> for WordOrNumber<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.expected)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        let wrong = || E::custom(format!("`{text}` is not {}", self.expected));
        (self.read)(text).ok_or_else(wrong)
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<T, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<T, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<T, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_bool<E: Error>(self, yes: bool) -> Result<T, E> {
        self.visit_str(if yes { "true" } else { "false" })
    }
}

macro_rules! word_or_number {
    ($type:ty, $expected:expr, $read:expr) => {
        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let read: fn(&str) -> Option<$type> = $read;
                from.deserialize_any(WordOrNumber { expected: $expected, read })
            }
        }
    };
}

word_or_number!(Property, "a text, a number or a boolean", |text| Some(Property(text.to_string())));
word_or_number!(RawAcks, "acks: \"all\", \"1\" or \"0\"", |text| match text {
    "0" => Some(RawAcks(Acks::None)),
    "1" => Some(RawAcks(Acks::Leader)),
    "all" => Some(RawAcks(Acks::All)),
    _ => None,
});
word_or_number!(Controllers, "\"combined\" or a number of dedicated controllers", |text| {
    match text {
        "combined" => Some(Controllers::Combined),
        number => number.parse().ok().filter(|&n| n > 0).map(Controllers::Dedicated),
    }
});
word_or_number!(RawNodeIds, "a node's id, or \"*\" for all other nodes", |text| match text {
    "*" => Some(RawNodeIds(NodeIds::Others)),
    number => number.parse().ok().filter(|id| *id >= 0).map(|id| RawNodeIds(NodeIds::One(id))),
});
word_or_number!(Damaged, "\"minority\" or a number of nodes", |text| match text {
    "minority" => Some(Damaged::Minority),
    number => number.parse().ok().map(Damaged::AtMost),
});
word_or_number!(Flush, "\"none\", \"every-batch\" or a period such as \"100ms\"", |text| {
    match text {
        "none" => Some(Flush::None),
        "every-batch" => Some(Flush::EveryBatch),
        period => period.parse().ok().filter(|&p: &Millis| p.0 > 0).map(Flush::Every),
    }
});
word_or_number!(RawWorkloadName, &WORKLOADS, |text| {
    WorkloadName::ALL.iter().find(|name| name.as_str() == text).copied().map(RawWorkloadName)
});

schema!(Client, { "type": "string" });
schema!(CommandLine, { "type": "string" });
schema!(Property, { "type": ["string", "number", "boolean"] });
schema!(RawAcks, { "enum": ["all", "1", "0", 1, 0] });
schema!(Controllers, { "type": ["string", "integer"], "pattern": "^(combined|[0-9]+)$" });
schema!(RawNodeIds, { "type": ["string", "integer"], "pattern": "^([*]|[0-9]+)$" });
schema!(Damaged, { "type": ["string", "integer"], "pattern": "^(minority|[0-9]+)$" });
schema!(Flush, { "type": "string", "pattern": "^(none$|every-batch$|[0-9])" });
schema!(PartitionChoice, { "type": ["string", "integer"], "pattern": "^(any|preferred-leader)$" });
schema!(RawWorkloadName, {
    "type": "string", "enum": Vec::from_iter(WorkloadName::ALL.iter().map(|name| name.as_str()))
});

static WORKLOADS: LazyLock<String> = LazyLock::new(|| {
    let names = Vec::from_iter(WorkloadName::ALL.iter().map(|name| format!("{:?}", name.as_str())));
    let (last, others) = names.split_last().expect("the catalogue has workloads");
    format!("a workload: {} or {last}", others.join(", "))
});

/// Reads an enum by its name, with an error that lists the names.
macro_rules! one_of {
    ($type:ty, $expected:expr, $($word:literal => $value:expr),+) => {
        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let read: fn(&str) -> Option<$type> = |text| match text {
                    $($word => Some($value),)+
                    _ => None,
                };
                from.deserialize_any(WordOrNumber { expected: $expected, read })
            }
        }

        schema!($type, { "type": "string", "enum": [$($word),+] });
    };
}

one_of!(TargetKind, "a target: \"bundled\", \"kafka\" or \"external\"",
    "bundled" => TargetKind::Bundled, "kafka" => TargetKind::Kafka,
        "external" => TargetKind::External);
one_of!(ViaKind,
    "a way to reach nodes: \"ssh\", \"container\", \"kubernetes\", \"http\" or \"command\"",
    "command" => ViaKind::Command, "ssh" => ViaKind::Ssh, "container" => ViaKind::Container,
    "kubernetes" => ViaKind::Kubernetes, "http" => ViaKind::Http);
one_of!(Quorum, "a quorum: \"static\" or \"dynamic\"",
    "static" => Quorum::Static, "dynamic" => Quorum::Dynamic);
one_of!(RawGroupProtocol, "a group protocol: \"classic\", \"consumer\" or \"streams\"",
    "consumer" => RawGroupProtocol(GroupProtocol::Consumer),
    "streams" => RawGroupProtocol(GroupProtocol::Streams),
        "classic" => RawGroupProtocol(GroupProtocol::Classic));
one_of!(RawCommits, "\"before\", \"after\" or \"automatic\"",
    "before" => RawCommits(Commits::Before), "after" => RawCommits(Commits::After),
    "automatic" => RawCommits(Commits::Automatic));
one_of!(Profile, "a timeout profile: \"fast\" or \"kafka-defaults\"",
    "fast" => Profile::Fast, "kafka-defaults" => Profile::KafkaDefaults);

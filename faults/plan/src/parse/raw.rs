//! The keys of a plan file: all optional, and unknown ones are rejected.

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
use crate::units::{Bytes, ClockOffset, Drift, DurationRange, Millis, Rate, RoundTrip, SizeRange};
use model::program::Delivery;
use model::settings::{Acks, Commits, DurabilityModel, GroupProtocol};
use serde::Deserialize;
use serde::de::{Deserializer, Error, Visitor};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawPlan {
    pub schema: Option<u32>,
    pub name: Option<String>,
    pub about: Option<String>,
    #[serde(default)]
    pub target: RawTarget,
    #[serde(default)]
    pub application: Sources,
    #[serde(default)]
    pub topic: RawTopic,
    #[serde(default)]
    pub workload: RawWorkload,
    #[serde(default)]
    pub time: RawTime,
    #[serde(default)]
    pub limits: RawLimits,
    #[serde(default)]
    pub objectives: Objectives,
    pub mirror: Option<RawMirror>,
    pub program: Option<RawProgram>,
    #[serde(default)]
    pub fault: Vec<RawFault>,
    #[serde(default)]
    pub recipe: Vec<RawRecipe>,
    #[serde(default)]
    pub mix: Vec<RawMix>,
    #[serde(default)]
    pub matrix: BTreeMap<String, Vec<toml::Value>>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawTarget {
    pub kind: Option<TargetKind>,
    pub nodes: Option<u32>,
    pub controllers: Option<Controllers>,
    pub profile: Option<Profile>,
    pub defects: Option<Vec<String>>,
    pub kafka_home: Option<String>,
    pub heap: Option<Bytes>,
    pub features: Option<BTreeMap<String, u16>>,
    pub upgrade_to: Option<String>,
    pub log_dirs: Option<u32>,
    pub racks: Option<Vec<Vec<String>>>,
    pub spares: Option<u32>,
    pub quorum: Option<Quorum>,
    pub observers: Option<u32>,
    pub cuts: Option<CutMechanism>,
    pub round_trip: Option<RoundTrip>,
    #[serde(default)]
    pub properties: BTreeMap<String, Property>,
    pub bootstrap: Option<Vec<String>>,
    pub prefix: Option<String>,
    pub damaged: Option<u32>,
    pub optional_faults: Option<bool>,
    pub unavailable: Option<Vec<String>>,
    pub recovery: Option<Millis>,
    pub command_config: Option<String>,
    pub durability: Option<DurabilityModel>,
    pub default_replication_factor: Option<u16>,
    #[serde(default)]
    pub client: BTreeMap<String, RawClientProperty>,
    #[serde(default)]
    pub node: Vec<RawNode>,
    #[serde(default)]
    pub launch: Vec<Launch>,
}

/// A value, or where it is.
#[derive(Clone, Deserialize)]
#[serde(
    untagged,
    expecting = "expected a value, { env = \"NAME\" }, { file = \"PATH\" } or { command = \
                 \"COMMAND\" }"
)]
pub enum RawClientProperty {
    Value(Property),
    Reference(RawReference),
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawReference {
    pub env: Option<String>,
    pub file: Option<String>,
    pub command: Option<String>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawNode {
    pub id: Option<RawNodeIds>,
    pub via: Option<ViaKind>,
    pub host: Option<String>,
    pub metrics: Option<String>,
    pub inject: Option<RawAction>,
    pub probe: Option<RawAction>,
    pub heal: Option<RawAction>,
    pub timeout: Option<Millis>,
    pub unit: Option<String>,
    pub process: Option<String>,
    pub supervised: Option<bool>,
    pub ssh_config: Option<String>,
    pub login: Option<RawLogin>,
    pub data: Option<String>,
    pub container: Option<String>,
    pub program: Option<String>,
    pub pod: Option<String>,
    pub namespace: Option<String>,
    pub debug_image: Option<String>,
    #[serde(default)]
    pub headers: BTreeMap<String, RawClientProperty>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawLogin {
    pub user: String,
    pub port: Option<std::num::NonZeroU16>,
    pub key: Option<RawClientProperty>,
    pub known_hosts: Option<String>,
}

/// An action on a node in the user's own words.
#[derive(Clone, Deserialize)]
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

#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawTopic {
    pub name: Option<String>,
    pub partitions: Option<u32>,
    pub replication_factor: Option<u16>,
    #[serde(default)]
    pub replicas: Vec<Vec<i32>>,
    pub min_insync_replicas: Option<u16>,
    pub unclean: Option<bool>,
    pub flush: Option<Flush>,
    #[serde(default)]
    pub tiered: bool,
    #[serde(default)]
    pub untiered_twin: bool,
    #[serde(default)]
    pub properties: BTreeMap<String, Property>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawWorkload {
    pub name: Option<RawWorkloadName>,
    #[serde(default)]
    pub client: Client,
    pub producers: Option<u32>,
    pub consumers: Option<u32>,
    pub rate: Option<Rate>,
    pub burst: Option<Millis>,
    pub idle: Option<Millis>,
    pub record_bytes: Option<SizeRange>,
    pub topics: Option<u32>,
    pub acks: Option<RawAcks>,
    pub idempotence: Option<bool>,
    pub retries: Option<u32>,
    pub in_flight: Option<u32>,
    pub commits: Option<RawCommits>,
    pub transaction_records: Option<u32>,
    pub aborts: Option<f64>,
    pub churn: Option<Millis>,
    pub group_protocol: Option<RawGroupProtocol>,
    #[serde(default)]
    pub consumer_racks: Vec<String>,
    pub kafka_home: Option<String>,
    #[serde(default)]
    pub properties: BTreeMap<String, Property>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawTime {
    pub setup: Option<Millis>,
    pub warm_up: Option<Millis>,
    pub baseline: Option<Millis>,
    pub run: Option<Millis>,
    pub heal: Option<Millis>,
    pub settle: Option<Millis>,
    pub check: Option<Millis>,
    pub deadline: Option<Millis>,
    pub operator: Option<Millis>,
    pub throughput: Option<Millis>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawLimits {
    pub damaged: Option<Damaged>,
    pub recovery_wait: Option<Millis>,
    pub others_offline: Option<Millis>,
    pub highest_rate: Option<Rate>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RawMirror {
    pub kind: MirrorKind,
    pub mode: MirrorMode,
    pub naming: Naming,
    pub aliases: Option<[String; 2]>,
    pub separator: Option<String>,
    pub exactly_once: bool,
    pub read_committed: Option<bool>,
    pub sync_groups: Option<bool>,
    pub catch_up: Option<Millis>,
    pub group_lag: Option<Millis>,
    pub workers: Option<u32>,
    pub release: Option<String>,
    pub kafka_home: Option<String>,
    pub heap: Option<Bytes>,
    pub config: Option<String>,
    pub properties: BTreeMap<String, Property>,
    pub drill: Option<RawDrill>,
    pub target: Option<RawTarget>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RawProgram {
    pub command: Option<CommandLine>,
    pub instances: Option<u32>,
    pub config: Option<String>,
    pub port: Option<std::num::NonZeroU16>,
    pub input: Option<String>,
    pub input_file: Option<String>,
    pub input_http: Option<String>,
    pub input_command: Option<String>,
    pub record: Option<String>,
    pub rate: Option<Rate>,
    pub output: Vec<String>,
    pub output_command: Option<String>,
    pub dead_letter: Option<String>,
    pub topics: Vec<String>,
    pub promise: Delivery,
    pub ordered: bool,
    pub patience: Option<Millis>,
    pub long_outage: Option<Millis>,
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawDrill {
    pub at: Option<Millis>,
    pub detection: Option<Millis>,
    #[serde(rename = "for")]
    pub hold: Option<Millis>,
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
        @table $name:ident
        { $($(#[$attribute:meta])* $field:ident: $type:ty,)* }
        { $($parameter:ident: $parameter_type:ty,)* }
    ) => {
        #[derive(Clone, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            $($(#[$attribute])* pub $field: $type,)*
            $($parameter: Option<$parameter_type>,)*
        }

        impl $name {
            pub fn take_parameters(&mut self) -> RawParameters {
                RawParameters { $($parameter: self.$parameter.take(),)* }
            }
        }
    };
    (parameters $parameters:tt faults $faults:tt) => {
        fault_tables!(@parameters $parameters);

        fault_tables!(@table RawFault {
            cluster: Option<ClusterName>,
            name: FaultName,
            on: Option<String>,
            pick: Option<Pick>,
            #[serde(rename = "for")]
            hold: Option<DurationRange>,
            follow: Option<bool>,
            failover: Option<bool>,
            partition: Option<u32>,
            optional: Option<bool>,
            from: Option<Millis>,
            every: Option<Millis>,
            until: Option<Millis>,
            count: Option<u32>,
            jitter: Option<Millis>,
            weight: Option<u32>,
        } $parameters);

        fault_tables!(@table RawStep {
            id: Option<String>,
            #[serde(rename = "do")]
            fault: Option<FaultName>,
            on: Option<String>,
            pick: Option<Pick>,
            of: Option<Vec<u32>>,
            heal: Option<String>,
            wait: Option<String>,
            #[serde(rename = "for")]
            hold: Option<DurationRange>,
            is: Option<Vec<String>>,
            count: Option<u64>,
            since: Option<String>,
            step: Option<String>,
            timeout: Option<Millis>,
            otherwise: Option<OnTimeout>,
            local: Option<bool>,
        } $parameters);
    };
}
catalogue!(fault_tables);

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawRecipe {
    pub cluster: Option<ClusterName>,
    pub name: String,
    pub about: Option<String>,
    pub damage: Option<Damage>,
    pub partition: Option<PartitionChoice>,
    #[serde(default)]
    pub tentative: bool,
    pub step: Option<Vec<RawStep>>,
    #[serde(default)]
    pub with: BTreeMap<String, toml::Value>,
    pub from: Option<Millis>,
    pub every: Option<Millis>,
    pub until: Option<Millis>,
    pub count: Option<u32>,
    pub jitter: Option<Millis>,
    pub weight: Option<u32>,
}

/// A mix. Its entries have a weight instead of times, but use the same tables as other entries, so
/// that the checks can explain a misplaced key.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RawMix {
    pub cluster: Option<ClusterName>,
    pub none: Option<u32>,
    #[serde(default)]
    pub fault: Vec<RawFault>,
    #[serde(default)]
    pub recipe: Vec<RawRecipe>,
    pub from: Option<Millis>,
    pub every: Option<Millis>,
    pub until: Option<Millis>,
    pub count: Option<u32>,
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

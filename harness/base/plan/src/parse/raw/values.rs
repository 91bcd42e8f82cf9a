//! The parsers and schemas of values that are written as a word or a number.

use super::{RawNodeIds, ViaKind};
use crate::external::NodeIds;
use crate::plan::recipe::PartitionChoice;
use crate::plan::{
    Client, CommandLine, Controllers, Damaged, Flush, Profile, Quorum, TargetKind, WorkloadName,
};
use crate::units::{Millis, schema};
use model::settings::{Acks, Commits, GroupProtocol};
use serde::Deserialize;
use serde::de::{Deserializer, Error, Visitor};
use std::fmt;
use std::sync::LazyLock;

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

/// Implements `Deserialize` with `$read`, which gets the value as text, also if it is a number.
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

/// What an error expects in place of an unknown workload: the list of all their names.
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

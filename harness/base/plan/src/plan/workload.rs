//! The section `[workload]` of a plan.

use super::client::Client;
use crate::units::{Millis, Rate, SizeRange};
use model::settings::{Acks, Commits, GroupProtocol};
use model::workload::WorkloadName;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;

/// The clients and their load.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Workload {
    pub name: WorkloadName,
    #[serde(skip_serializing_if = "Client::is_built_in")]
    pub client: Client,
    pub producers: u32,
    pub consumers: u32,
    /// Records per second of all producers together.
    pub rate: Rate,
    /// `None`: the producers send all the time.
    #[serde(flatten)]
    pub bursts: Option<Bursts>,
    /// The size of a record's value.
    pub record_bytes: SizeRange,
    /// How many topics each producer writes to. All have the settings of `[topic]`.
    #[serde(skip_serializing_if = "is_one")]
    pub topics: u32,
    #[serde(serialize_with = "acks_as_text")]
    pub acks: Acks,
    pub idempotence: bool,
    /// How often the client library retries a send.
    pub retries: u32,
    /// `max.in.flight.requests.per.connection`
    pub in_flight: u32,
    /// Of consumer groups: when a member commits offsets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commits: Option<Commits>,
    /// Of workloads with transactions: the maximum number of records in a transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction_records: Option<u32>,
    /// Of workloads with transactions: the share of transactions that the workload aborts, from 0
    /// to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aborts: Option<f64>,
    /// Of consumer groups: how often a member leaves and another one joins. Of transactional
    /// producers: how often a second producer takes over the transactional id of one with an open
    /// transaction. 0: never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub churn: Option<Millis>,
    /// How the members of a group get their partitions. `None`: by the classic protocol, if there
    /// is a group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_protocol: Option<GroupProtocol>,
    /// The consumers are in these racks in turn (`client.rack`), so that they read from followers
    /// there (KIP-392).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub consumer_racks: Vec<String>,
    /// Of Kafka Streams: the directory with its `libs/*.jar`. `None`: that of the target, or of the
    /// environment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kafka_home: Option<String>,
    /// Additional properties of the producers, by librdkafka's names.
    pub properties: BTreeMap<String, String>,
}

/// The producers send at their rate for `burst`, and then nothing for `idle`, in turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Bursts {
    pub burst: Millis,
    pub idle: Millis,
}

fn acks_as_text<S: Serializer>(acks: &Acks, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(acks.as_str())
}

fn is_one(count: &u32) -> bool {
    *count == 1
}

impl Workload {
    /// The codec with which the producers compress their batches.
    pub fn compression(&self) -> Option<&str> {
        let names = ["compression.type", "compression.codec"];
        let codec = names.iter().find_map(|name| self.properties.get(*name))?;
        (codec != "none").then_some(codec)
    }
}

//! Settings of topics, clients and brokers: as requested, and as in force.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::NonZeroU16;

/// The producer setting `acks`.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Acks {
    #[serde(rename = "0")]
    None,
    #[serde(rename = "1")]
    Leader,
    #[serde(rename = "all")]
    All,
}

impl Acks {
    /// The value in client configurations.
    pub fn as_str(self) -> &'static str {
        match self {
            Acks::None => "0",
            Acks::Leader => "1",
            Acks::All => "all",
        }
    }
}

/// The consumer setting `isolation.level`: whether open and aborted transactions are read too.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    ReadUncommitted,
    ReadCommitted,
}

/// The settings of a producer session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerSettings {
    pub acks: Acks,
    pub idempotence: bool,
    /// Retries of one send by the client library. Without idempotence, order is guaranteed only
    /// with 0, or with one request in flight.
    pub retries: u32,
    pub in_flight_requests_max: u32,
    /// `None`: not a transactional producer. A later session with the same id fences the earlier
    /// one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub transactional_id: Option<String>,
    /// How many consecutive sends of the session share a key, counted from sequence 0. No other
    /// record has that key, and none of them is a tombstone. `None`: the records have no keys, or
    /// unknown ones.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub sends_per_key: Option<NonZeroU16>,
    /// The size of each record's value. `None`: unknown.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub record_bytes: Option<u64>,
    /// All properties of the client library, without secrets.
    pub properties: BTreeMap<String, String>,
    /// Name and version of the client library.
    pub library: String,
}

/// When a group member commits offsets, relative to processing the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Commits {
    /// Commit, then process: at most once.
    Before,
    /// Process, then commit: at least once.
    After,
    /// `enable.auto.commit`: the client library commits the offsets of processed records
    /// periodically: at least once.
    Automatic,
    /// In one transaction with the output: exactly once.
    InTransaction,
}

impl Commits {
    /// Every way to commit. Plans cannot choose the last one: it follows from the workload.
    pub const ALL: [Commits; 4] =
        [Commits::Before, Commits::After, Commits::Automatic, Commits::InTransaction];

    /// The name in histories and plans.
    pub fn as_str(self) -> &'static str {
        match self {
            Commits::Before => "before",
            Commits::After => "after",
            Commits::Automatic => "automatic",
            Commits::InTransaction => "in_transaction",
        }
    }
}

/// The group of a consumer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupSettings {
    pub name: String,
    pub commits: Commits,
}

/// The settings in force for a share group (KIP-932). They belong to the group, and not to its
/// members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareGroupSettings {
    pub name: String,
    /// `share.delivery.count.limit`: after this many deliveries, the cluster gives a record up.
    pub delivery_count_limit: u16,
    /// `share.record.lock.duration.ms`
    pub record_lock_ms: u32,
    /// `share.session.timeout.ms`
    pub session_timeout_ms: u32,
}

impl ShareGroupSettings {
    /// For how long a member that has disappeared can keep records from the others: it keeps its
    /// partitions and its locks.
    pub fn withheld_ms_max(&self) -> u32 {
        self.session_timeout_ms.saturating_add(self.record_lock_ms)
    }
}

/// The settings of a consumer session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerSettings {
    pub isolation: Isolation,
    /// `None`: it commits no offsets, because its partitions are assigned manually, or it is a
    /// member of a share group.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub group: Option<GroupSettings>,
    pub properties: BTreeMap<String, String>,
    pub library: String,
}

/// Broker settings by Kafka's names, as reported by `DescribeConfigs`: those that highwater set,
/// and those that differ from the default on all brokers. `None`: the broker does not reveal the
/// value.
pub type BrokerSettings = BTreeMap<String, Option<String>>;

/// The settings of one topic as reported by `DescribeConfigs`; those that matter for durability
/// have their own fields. They are read before the load starts, and again after every possible
/// change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicSettings {
    pub partitions: u32,
    pub replication_factor: u16,
    pub min_insync_replicas: u16,
    pub unclean_leader_election: bool,
    pub cleanup_policy: String,
    pub retention_ms: i64,
    pub retention_bytes: i64,
    /// `CreateTime` or `LogAppendTime`.
    pub message_timestamp_type: String,
    /// Records between two fsyncs of a log. 1: fsync after each batch; `i64::MAX`: left to the
    /// operating system.
    pub flush_messages: i64,
    /// Milliseconds between two fsyncs; `i64::MAX`: left to the operating system.
    pub flush_ms: i64,
    /// All effective properties by Kafka's names.
    pub properties: BTreeMap<String, String>,
}

impl TopicSettings {
    /// Whether `cleanup.policy` includes `compact`, alone or with `delete`.
    pub fn is_compacted(&self) -> bool {
        self.cleanup_policy.contains("compact")
    }

    /// Whether closed segments are uploaded to remote storage (KIP-405).
    pub fn is_tiered(&self) -> bool {
        self.properties.get("remote.storage.enable").is_some_and(|value| value == "true")
    }

    /// Whether retention may delete a record of this age, which is followed by so many bytes in its
    /// log.
    pub fn may_expire(&self, age_ms: i64, later_bytes: i64) -> bool {
        // The ranges begin at 0 because a negative limit means that there is none.
        let by_age = (0..=age_ms).contains(&self.retention_ms);
        let by_size = (0..=later_bytes).contains(&self.retention_bytes);
        self.cleanup_policy.contains("delete") && (by_age || by_size)
    }
}

/// Where a cluster has stored a record when it acknowledges it with acks=all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DurabilityModel {
    /// On every in-sync replica, possibly only in its page cache: Apache Kafka.
    #[default]
    Isr,
    /// On a majority of the replicas, after fsync.
    Majority,
    /// In storage that the brokers share, such as an object store.
    SharedStorage,
}

/// How the members of a group get their partitions, or the instances of a Kafka Streams application
/// their tasks (`group.protocol`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum GroupProtocol {
    /// Partitions, from the group coordinator (KIP-848).
    Consumer,
    /// Tasks, from the group coordinator (KIP-1071).
    Streams,
    /// From one of the members.
    Classic,
}

impl GroupProtocol {
    /// The value of `group.protocol`, which plans use too.
    pub fn as_str(self) -> &'static str {
        match self {
            GroupProtocol::Consumer => "consumer",
            GroupProtocol::Streams => "streams",
            GroupProtocol::Classic => "classic",
        }
    }
}

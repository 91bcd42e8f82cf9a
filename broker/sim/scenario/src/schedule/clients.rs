//! The settings of producers, consumers and copiers.

use super::is_default;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Producer {
    /// Index into the scenario's topics. The producer writes to all partitions of the topic.
    pub topic: usize,
    pub acks: model::settings::Acks,
    pub idempotence: bool,
    pub retries: u32,
    pub in_flight_requests_max: u32,
    /// Mean time between sends (open loop), and the maximum number of records in a batch.
    pub send_every_us: u64,
    pub batch_records_max: u32,
    pub record_bytes: u32,
    pub request_timeout_ms: u64,
    /// `delivery.timeout.ms`: from the send to its final outcome.
    pub delivery_timeout_ms: u64,
    pub retry_backoff_ms: u64,
    pub metadata_refresh_ms: u64,
    /// 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.
    #[serde(default)]
    pub compression: i16,
    /// The first sequence number of an idempotent producer. A broker accepts any from a producer
    /// that it does not know; the highest ones are soon followed by 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub first_sequence: i32,
    /// So many sends are due at once, and then none, at the same mean rate. 0: one at a time.
    #[serde(default, skip_serializing_if = "is_default")]
    pub burst_records: u32,
    /// With transactions: it often aborts instead of repeating a Produce with an unknown outcome,
    /// as a client does whose `delivery.timeout.ms` has expired.
    #[serde(default, skip_serializing_if = "is_default")]
    pub aborts_after_timeout: bool,
    /// Sends in transactions, with acks=all and idempotence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<Transactions>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transactions {
    /// The largest number of records in a transaction.
    pub records_max: u32,
    pub abort_percent: u8,
    /// Each transaction has its own producer epoch (KIP-890).
    pub epoch_per_transaction: bool,
    /// `transaction.timeout.ms`.
    pub timeout_ms: i32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Consumer {
    pub topic: usize,
    /// The consumer group; without one, the consumer is assigned all partitions from their start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    pub fetch_wait_ms: u64,
    pub fetch_bytes_max: u32,
    /// `fetch.min.bytes`, if it is more than 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fetch_bytes_min: Option<u32>,
    pub request_timeout_ms: u64,
    pub metadata_refresh_ms: u64,
    /// How often the consumer asks for log end offsets, as a tool that shows consumer lag does, or
    /// every other time for an offset by time; 0: never.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lag_every_ms: u64,
    /// `session.timeout.ms` of the group member, which also limits the time to rejoin.
    #[serde(default = "session_timeout_ms", skip_serializing_if = "is_session_timeout")]
    pub session_timeout_ms: u64,
    #[serde(default, skip_serializing_if = "GroupProtocol::is_classic")]
    pub protocol: GroupProtocol,
    /// Each restart changes between the classic protocol and that of KIP-848, as in an upgrade or
    /// its rollback.
    #[serde(default, skip_serializing_if = "is_default")]
    pub switches_protocol: bool,
    /// A static member of its group (KIP-345), which restarts a few times by itself. Not for
    /// copiers and streams groups.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_static: bool,
    /// The consumer is in the rack with this number, and reads from a replica there (KIP-392).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<u16>,
}

/// How the members of a group divide the partitions. Where the coordinator does it,
/// `session_timeout_ms` is their rebalance timeout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GroupProtocol {
    /// One member assigns them: JoinGroup and SyncGroup.
    #[default]
    Classic,
    /// The coordinator assigns them (KIP-848).
    Consumer,
    /// The coordinator assigns the tasks of a Kafka Streams application that reads the topic
    /// (KIP-1071).
    Streams,
}

impl GroupProtocol {
    pub fn is_classic(&self) -> bool {
        *self == GroupProtocol::Classic
    }
}

/// A member of a share group (KIP-932).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShareConsumer {
    pub topic: usize,
    pub group: String,
    pub fetch_wait_ms: u64,
    /// `max.poll.records`.
    pub records_max: u32,
    /// The mean time between a fetch and the acknowledgement of its records. Locks last a second by
    /// default.
    pub process_ms: u64,
    /// How many of the records the member releases, and how many it rejects. It accepts the others.
    pub release_percent: u8,
    pub reject_percent: u8,
    pub request_timeout_ms: u64,
    pub metadata_refresh_ms: u64,
}

/// A group member that copies a topic to another one, in transactions that also commit the group's
/// offsets (KIP-447).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Copier {
    pub consumer: Consumer,
    /// Its topic has as many partitions as the consumer's. It sends only copies.
    pub producer: Producer,
    pub transactions: Transactions,
}

/// Kafka's minimum for `session.timeout.ms` (`group.min.session.timeout.ms`).
pub const SESSION_TIMEOUT_MS: u64 = 6_000;

fn session_timeout_ms() -> u64 {
    SESSION_TIMEOUT_MS
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks for a reference")]
fn is_session_timeout(ms: &u64) -> bool {
    *ms == SESSION_TIMEOUT_MS
}

//! One schedule in full: the cluster, the network and disk model, the clients and the faults.
//!
//! Guarantees: a scenario and this build decide a run; nothing else does. It is read and written as TOML, so that a person can read,
//! edit and replay a shrunk failure. Random choices during a run (delays, which sectors survive) come from `seed`, with one
//! stream for each subsystem, so that removing a fault does not shift the choices of the others.

mod check;
mod operator;
mod trigger;

pub use operator::{Operator, Setting, VERIFICATION};
pub use trigger::{ClusterEvent, Messages, Peers};

use crate::metadata_damage::MetadataDamage;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const SCHEMA: &str = "highwater/schedule/1";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scenario {
    pub schema: String,
    /// Seeds all random choices during the run.
    pub seed: u64,
    /// Seeded defects of the brokers, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub defects: Vec<String>,
    /// Whether faults may exceed the fault budget. Losses are then expected, and judged "not promised".
    #[serde(default)]
    pub exceeds_promise: bool,
    /// Whether a violated invariant fails the schedule. If not, only what clients see is judged, as in a real run.
    #[serde(rename = "insiders", default = "default_true", skip_serializing_if = "is_true")]
    pub check_invariants: bool,
    pub phases: Phases,
    pub cluster: Cluster,
    pub network: Network,
    pub disk: Disk,
    #[serde(default, rename = "topic", skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<Topic>,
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

fn default_true() -> bool {
    true
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks for a reference")]
fn is_true(check_invariants: &bool) -> bool {
    *check_invariants
}

/// Lengths in simulated milliseconds. Faults begin when the topics exist and every client has made progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Phases {
    #[serde(rename = "disasters_ms")]
    pub faults_ms: u64,
    /// The liveness bound: how long the healed cluster may take until every ISR is complete and every client makes progress.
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
    /// Controllers on dedicated nodes, with ids after the brokers'. 0: the first `combined_controllers` brokers are also
    /// controllers.
    pub dedicated_controllers: u16,
    pub combined_controllers: u16,
    /// Whether the voters may change (KIP-853). A voter with a new disk then has a new directory id, and must be added again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dynamic_quorum: bool,
    /// More dedicated controllers of a dynamic quorum, with the last ids. They are no voters at first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub observers: u16,
    /// The number of racks, if consumers have one. The brokers are in them in turn; 0: each has its own.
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
    /// One-way delay of each segment that is sent: the minimum, and the mean of the exponentially distributed rest.
    pub delay_us_min: u64,
    pub delay_us_mean: u64,
    /// Deliver frames in several segments, split at random offsets. Each has its own delay; the order is kept.
    pub split_frames: bool,
    /// Probability per million segments that the connection is reset in both directions, losing data in flight.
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
    /// Latency of a read or write served by the page cache, and of a sync: the minimum, and the mean of the random rest.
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
    /// The first sequence number of an idempotent producer. A broker accepts any from a producer that it does not know; the highest ones
    /// are soon followed by 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub first_sequence: i32,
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
    /// How often the consumer asks for log end offsets, as a tool that shows consumer lag does; 0: never.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lag_every_ms: u64,
    /// `session.timeout.ms` of the group member, which also limits the time to rejoin.
    #[serde(default = "session_timeout_ms", skip_serializing_if = "is_session_timeout")]
    pub session_timeout_ms: u64,
    #[serde(default, skip_serializing_if = "GroupProtocol::is_classic")]
    pub protocol: GroupProtocol,
    /// Each restart changes between the classic protocol and that of KIP-848, as in an upgrade or its rollback.
    #[serde(default, skip_serializing_if = "is_default")]
    pub switches_protocol: bool,
    /// A static member of its group (KIP-345), which restarts a few times by itself. Not for copiers and streams groups.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_static: bool,
    /// The consumer is in the rack with this number, and reads from a replica there (KIP-392).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<u16>,
}

/// How the members of a group divide the partitions. Where the coordinator does it, `session_timeout_ms` is their rebalance timeout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GroupProtocol {
    /// One member assigns them: JoinGroup and SyncGroup.
    #[default]
    Classic,
    /// The coordinator assigns them (KIP-848).
    Consumer,
    /// The coordinator assigns the tasks of a Kafka Streams application that reads the topic (KIP-1071).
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
    /// The mean time between a fetch and the acknowledgement of its records. Locks last a second by default.
    pub process_ms: u64,
    /// How many of the records the member releases, and how many it rejects. It accepts the others.
    pub release_percent: u8,
    pub reject_percent: u8,
    pub request_timeout_ms: u64,
    pub metadata_refresh_ms: u64,
}

/// A group member that copies a topic to another one, in transactions that also commit the group's offsets (KIP-447).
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

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A fault that is injected `at_ms` after the fault phase began and undone `for_ms` later, if it has a duration. With `upon`, it is
/// injected `after_ms` after the next such event from `at_ms` on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledFault {
    pub at_ms: u64,
    #[serde(default)]
    pub for_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upon: Option<ClusterEvent>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub after_ms: u64,
    #[serde(flatten)]
    pub kind: FaultKind,
}

/// The target node of a fault, resolved when the fault is injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultTarget {
    Node(u16),
    /// The leader of a partition: topic index, partition.
    Leader(usize, u32),
    /// The n-th follower of a partition, in replica order: topic index, partition, n.
    Follower(usize, u32, u16),
    Controller,
    /// The n-th voter that is not the active controller.
    Voter(u16),
    /// The n-th controller that is not a voter.
    Observer(u16),
    /// The node of the event that the fault waited for; without one, the first node of the last fault that had a target.
    Same,
}

impl ScheduledFault {
    pub fn at(at_ms: u64, for_ms: u64, kind: FaultKind) -> ScheduledFault {
        ScheduledFault { at_ms, for_ms, upon: None, after_ms: 0, kind }
    }
}

/// The storage operation that fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailingOp {
    Write,
    Read,
    /// EIO on a sync. The kernel drops the dirty pages, so that unsynced writes disappear from the page cache, too.
    Sync,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "kebab-case")]
pub enum FaultKind {
    /// SIGKILL; restarted on its own disk after `for_ms`. The page cache survives.
    Kill {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// The machine loses power: unsynced data may be lost, and peers get no reset.
    PowerLoss {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// All these nodes lose power at the same instant.
    PowerLossOfAll {
        nodes: Vec<u16>,
    },
    /// SIGTERM: a controlled shutdown, then a restart.
    Shutdown {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// SIGSTOP; SIGCONT after `for_ms`.
    Stall {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// SIGKILL and an empty disk.
    Wipe {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// SIGKILL, and the disk as it was `age_ms` ago, or as long ago as the oldest snapshot.
    OldSnapshot {
        #[serde(rename = "whom")]
        target: FaultTarget,
        age_ms: u64,
    },
    /// Blocks traffic from one node to another, and back unless `one_way`. Connection attempts time out.
    Cut {
        from: FaultTarget,
        to: FaultTarget,
        one_way: bool,
    },
    /// Blocks all traffic to and from a node, clients included.
    Isolate {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// Splits nodes and clients into two halves; `left` has the nodes of one of them.
    Partition {
        left: Vec<u16>,
    },
    /// Resets all connections of a node; a random suffix of the data in flight is lost.
    Reset {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// The node drops its connections while its peers keep them open (half-open).
    ForgetConnections {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// Delays all traffic to and from a node.
    SlowNetwork {
        #[serde(rename = "whom")]
        target: FaultTarget,
        delay_us_mean: u64,
    },
    /// The connection closes before the request arrives.
    LoseRequest(Messages),
    /// The request is handled, and the connection closes before its response arrives.
    LoseResponse(Messages),
    /// The request arrives late, and so does everything behind it on the connection.
    DelayApi(Messages),
    /// The same for the response.
    DelayResponse(Messages),
    SlowDisk {
        #[serde(rename = "whom")]
        target: FaultTarget,
        factor: u32,
    },
    /// The next operation of this kind fails with EIO.
    DiskError {
        #[serde(rename = "whom")]
        target: FaultTarget,
        op: FailingOp,
    },
    DiskFull {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// Flips one bit in a synced page of a log file; no operation fails.
    BitRot {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// SIGKILL, and damage to the metadata log of a voter, which must not start until the log is repaired after `for_ms`.
    DamagedMetadata {
        #[serde(rename = "whom")]
        target: FaultTarget,
        damage: MetadataDamage,
    },
    /// SIGKILL, and files and partition directories of other software appear in the node's data directory. The node must keep them.
    ForeignFiles {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// The wall clock jumps by this much; negative: backwards.
    ClockJump {
        #[serde(rename = "whom")]
        target: FaultTarget,
        by_ms: i64,
    },
    /// Kills a client process and starts a new session. The index counts producers first, then consumers, share consumers and copiers.
    RestartClient {
        client: usize,
    },
    /// Admin requests.
    ElectPreferred,
    AlterTopic {
        topic: usize,
        key: String,
        value: String,
    },
    CreatePartitions {
        topic: usize,
        count: u32,
    },
    /// Ends the clients of a topic, deletes it, creates it again with the same name, and starts new clients.
    RecreateTopic {
        topic: usize,
    },
    /// Moves a partition to these brokers; without any, cancels the reassignment in progress.
    Reassign {
        topic: usize,
        partition: u32,
        replicas: Vec<u16>,
    },
    /// Deletes this share of a partition's committed records, the oldest first.
    DeleteRecords {
        topic: usize,
        partition: u32,
        percent: u8,
    },
    /// Moves a replica to another log directory of its broker. `log_dir`: an entry of `log.dirs`.
    MoveReplica {
        topic: usize,
        partition: u32,
        broker: u16,
        log_dir: String,
    },
    /// The operator sets a setting, or deletes it. The request is repeated until it succeeds, and not undone.
    ChangeSetting {
        setting: Setting,
        set: bool,
    },
    /// Makes a controller a voter. The request is repeated until it succeeds, and not undone.
    AddVoter {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// Makes a voter an observer, unless it is the only one. The request is repeated until it succeeds, and not undone.
    RemoveVoter {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
}

impl FaultKind {
    /// The messages that the fault affects, if it affects single ones.
    pub fn messages(&self) -> Option<&Messages> {
        match self {
            FaultKind::LoseRequest(messages)
            | FaultKind::LoseResponse(messages)
            | FaultKind::DelayApi(messages)
            | FaultKind::DelayResponse(messages) => Some(messages),
            _ => None,
        }
    }

    fn unknown_api(&self) -> Option<&str> {
        let messages = self.messages().filter(|messages| messages.api_key().is_none())?;
        Some(&messages.api)
    }
}

impl Scenario {
    /// The topic of each client: producers first, then consumers, share consumers, and copiers with their input.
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
    pub fn has_racks(&self) -> bool {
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

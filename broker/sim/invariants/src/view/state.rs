//! The last known state of each node; small and cheap to copy.
//!
//! Guarantee: the state of an ended process stays until its log is opened again, so that invariants
//! can ask what a replica has even while it is down.

use log::Log;
use metadata::image::TopicPartitionId;
use node::inspect::{PartitionInspection, QuorumInspection, ReplicaRole};
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use std::fmt;
use uuid::Uuid;

/// Identifies a log: that of a partition, or the metadata log.
pub type LogId = TopicPartitionId;

/// The metadata log, with the topic id that Kafka gives it.
pub const METADATA: LogId = TopicPartitionId { topic_id: Uuid::from_u128(1), partition: 0 };

/// A set of node ids below 64.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Members(pub u64);

impl Members {
    pub fn contains(self, node: u16) -> bool {
        self.0 & bit(node) != 0
    }

    pub fn with(self, node: u16) -> Members {
        Members(self.0 | bit(node))
    }

    pub fn without(self, node: u16) -> Members {
        Members(self.0 & !bit(node))
    }

    pub fn and(self, other: Members) -> Members {
        Members(self.0 & other.0)
    }

    pub fn or(self, other: Members) -> Members {
        Members(self.0 | other.0)
    }

    pub fn minus(self, other: Members) -> Members {
        Members(self.0 & !other.0)
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn count(self) -> usize {
        self.0.count_ones() as usize
    }

    pub fn iter(self) -> impl Iterator<Item = u16> {
        (0..64).filter(move |node| self.contains(*node))
    }
}

fn bit(node: u16) -> u64 {
    assert!(node < 64, "node id {node} is too high: a simulation supports ids below 64");
    1 << node
}

impl FromIterator<i32> for Members {
    fn from_iter<T: IntoIterator<Item = i32>>(ids: T) -> Members {
        ids.into_iter().filter_map(|id| u16::try_from(id).ok()).fold(Members(0), Members::with)
    }
}

impl From<&[i32]> for Members {
    fn from(ids: &[i32]) -> Members {
        ids.iter().copied().collect()
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// The settings by which retention deletes segments; -1: unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    pub ms: i64,
    pub bytes: i64,
}

impl Retention {
    pub const UNLIMITED: Retention = Retention { ms: -1, bytes: -1 };

    fn from_log(log: &Log) -> Retention {
        let config = log.config();
        match config.cleanup.delete {
            true => Retention { ms: config.retention_ms, bytes: config.retention_bytes },
            false => Retention::UNLIMITED,
        }
    }
}

/// One replica of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionState {
    pub id: LogId,
    /// The process that opened the log last.
    pub incarnation: u32,
    /// The number of its log directory.
    pub directory: usize,
    pub role: ReplicaRole,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    pub replicas: usize,
    pub min_insync_replicas: usize,
    /// The leader's view; empty at followers.
    pub committed_isr: Members,
    pub proposed_isr: Members,
    pub log_start_offset: i64,
    pub log_end_offset: i64,
    pub high_watermark: i64,
    pub last_stable_offset: i64,
    /// Everything below survives a power loss, according to the log itself.
    pub durable_offset: i64,
    pub compacted_below: i64,
    pub retention: Retention,
    /// Whether the log has the state of any producer.
    pub has_producers: bool,
}

impl PartitionState {
    pub fn new(id: LogId) -> PartitionState {
        PartitionState {
            id,
            incarnation: 0,
            directory: 0,
            role: ReplicaRole::Offline,
            leader_epoch: -1,
            partition_epoch: -1,
            replicas: 0,
            min_insync_replicas: 1,
            committed_isr: Members(0),
            proposed_isr: Members(0),
            log_start_offset: 0,
            log_end_offset: 0,
            high_watermark: 0,
            last_stable_offset: 0,
            durable_offset: 0,
            compacted_below: 0,
            retention: Retention::UNLIMITED,
            has_producers: false,
        }
    }

    /// Updates from an inspection. A log that is not open keeps its last known state.
    pub fn update(&mut self, incarnation: u32, seen: &PartitionInspection<'_>) {
        let former_role = (self.incarnation == incarnation).then_some(self.role);
        self.role = seen.role;
        let Some(log) = seen.log else { return };
        if !self.is_open() {
            match former_role {
                // A leader can advance its high watermark and close its log in one step. Its next
                // process starts from there.
                Some(ReplicaRole::Leader) => {
                    if self.high_watermark < log.high_watermark() {
                        cov_mark::hit!(leader_commits_and_closes_in_one_step);
                    }
                    self.log_end_offset = log.log_end_offset();
                    self.high_watermark = log.high_watermark();
                }
                // A follower can append, report that to the leader, and close its log in one step.
                Some(ReplicaRole::Follower) => {
                    if self.log_end_offset < log.log_end_offset() {
                        cov_mark::hit!(follower_appends_and_closes_in_one_step);
                    }
                    self.log_end_offset = self.log_end_offset.max(log.log_end_offset());
                }
                _ => {}
            }
            return;
        }
        self.incarnation = incarnation;
        self.directory = log::directories::split(seen.dir).0;
        self.leader_epoch = seen.leader_epoch;
        self.partition_epoch = seen.partition_epoch;
        self.replicas = seen.replicas;
        self.min_insync_replicas = seen.min_insync_replicas;
        self.committed_isr = seen.committed_isr.into();
        self.proposed_isr = seen.proposed_isr.into();
        self.log_start_offset = log.log_start_offset();
        self.log_end_offset = log.log_end_offset();
        self.high_watermark = log.high_watermark();
        self.last_stable_offset = log.last_stable_offset();
        self.durable_offset = durable_offset(log);
        self.compacted_below = log.compacted_below();
        self.retention = Retention::from_log(log);
        self.has_producers = !log.producer_state().is_empty();
    }

    pub fn is_open(&self) -> bool {
        self.role != ReplicaRole::Offline
    }

    pub fn is_leader(&self) -> bool {
        self.role == ReplicaRole::Leader
    }

    /// The maximal ISR (KIP-497): committed and proposed members.
    pub fn maximal_isr(&self) -> Members {
        self.committed_isr.or(self.proposed_isr)
    }

    pub fn effective_min_isr(&self) -> usize {
        self.min_insync_replicas.min(self.replicas)
    }
}

/// The offset below which a power loss destroys nothing. If every append is synced, that is the log
/// end offset.
fn durable_offset(log: &Log) -> i64 {
    match log.config().flush_messages {
        0 | 1 => log.log_end_offset(),
        _ => log.synced_offset(),
    }
}

/// One node of the metadata quorum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuorumState {
    pub incarnation: u32,
    pub epoch: i32,
    pub leader: Option<i32>,
    pub voted: Option<i32>,
    /// Other nodes may have seen this epoch, leader and vote.
    pub announced: bool,
    pub is_leader: bool,
    pub is_voter: bool,
    /// According to this node's log.
    pub voters: Members,
    /// -1: unknown.
    pub high_watermark: i64,
    pub applied_offset: i64,
    pub log_start_offset: i64,
    pub log_end_offset: i64,
    /// The log end offset after the appends in progress.
    pub next_offset: i64,
    pub durable_offset: i64,
}

impl QuorumState {
    pub fn from_inspection(incarnation: u32, seen: &QuorumInspection<'_>) -> QuorumState {
        let offset = |get: fn(&Log) -> i64| seen.log.map_or(0, get);
        QuorumState {
            incarnation,
            epoch: seen.epoch,
            leader: seen.leader,
            voted: seen.voted,
            announced: seen.durable,
            is_leader: seen.is_leader,
            is_voter: seen.is_voter,
            voters: seen.voters.ids().collect(),
            high_watermark: seen.high_watermark.unwrap_or(-1),
            applied_offset: seen.applied_offset,
            log_start_offset: offset(Log::log_start_offset),
            log_end_offset: offset(Log::log_end_offset),
            next_offset: offset(Log::next_offset),
            durable_offset: offset(durable_offset),
        }
    }
}

/// The state of a node, whether it is up or down.
#[derive(Clone, Debug, Default)]
pub struct NodeState {
    pub up: bool,
    /// The number of the current process, counted from 1.
    pub incarnation: u32,
    pub quorum: Option<QuorumState>,
    /// The registration epoch that the broker itself uses.
    pub broker_epoch: Option<i64>,
    /// The offset of the last metadata image that was compared in this process.
    pub image_offset: i64,
    /// The latest reading of the wall clock in this process.
    pub latest_wall_ms: i64,
    /// Sorted by id.
    pub partitions: Vec<PartitionState>,
}

impl NodeState {
    pub fn partition(&self, id: LogId) -> Option<&PartitionState> {
        let at = self.partitions.binary_search_by_key(&id, |partition| partition.id).ok()?;
        self.partitions.get(at)
    }
}

pub type Nodes = BTreeMap<u16, NodeState>;

/// What a fault did to a node's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// A power loss, or dirty pages dropped by a failed sync: unsynced data may be lost.
    Unsynced,
    /// Bit rot in a log.
    Corrupted,
    /// The metadata log was deleted, with the votes. All other logs are unchanged.
    Metadata,
    /// Wiped, or replaced by an old snapshot: no data on it counts, including votes.
    Destroyed,
    /// Wiped, and the node gets a new directory id: it is not the voter that it was, so the quorum
    /// loses nothing that it relied on.
    Replaced,
}

/// Data that faults destroyed.
#[derive(Clone, Debug, Default)]
pub struct Losses {
    /// A fault destroyed synced data of a voter. Without that, no committed metadata may be lost:
    /// only synced records count for a majority.
    pub voter_disk: bool,
    /// The log end offset of a replica before a fault destroyed some of its data, or a reassignment
    /// removed it.
    had: FxHashMap<(u16, LogId), i64>,
    /// The newest quorum epoch whose votes a voter has lost.
    forgotten_epochs: BTreeMap<u16, i32>,
    /// So many copies of the metadata log are lost that committed metadata may be.
    pub metadata: bool,
    pub count: u32,
}

impl Losses {
    pub fn note_log(&mut self, node: u16, id: LogId, log_end_offset: i64) {
        let had = self.had.entry((node, id)).or_insert(0);
        *had = (*had).max(log_end_offset);
    }

    pub fn note_votes(&mut self, node: u16, epoch: i32) {
        let forgotten = self.forgotten_epochs.entry(node).or_insert(epoch);
        *forgotten = (*forgotten).max(epoch);
    }

    /// The log end offset before the loss; 0 without a loss.
    pub fn had(&self, node: u16, id: LogId) -> i64 {
        self.had.get(&(node, id)).copied().unwrap_or(0)
    }

    /// Whether some voter may have lost its vote of this epoch.
    pub fn is_forgotten(&self, epoch: i32) -> bool {
        self.forgotten_epochs.values().any(|forgotten| epoch <= *forgotten)
    }

    /// The newest epoch whose votes this node has lost; -1 if there is none.
    pub fn forgotten_by(&self, node: u16) -> i32 {
        self.forgotten_epochs.get(&node).copied().unwrap_or(-1)
    }
}

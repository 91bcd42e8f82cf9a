//! What Kafka's admin API reports, in types that the harness' admin client shares with faults and
//! workloads, which do not depend on it.

use serde::{Deserialize, Serialize};

/// A setting of a topic that is in force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSetting {
    pub value: String,
    /// Set on the topic itself, and not inherited from its broker or Kafka's default.
    pub is_own: bool,
}

/// The brokers that have the replicas of a partition, or are to have them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaAssignment {
    pub topic: String,
    pub partition: u32,
    /// The preferred leader first.
    pub replicas: Vec<i32>,
}

/// A replica of the metadata log: its node, and the id of the directory that it is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumReplica {
    pub id: i32,
    /// All zero if the cluster does not report it.
    pub directory: [u8; 16],
}

/// The metadata quorum as its leader reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumReplicas {
    pub leader: i32,
    pub epoch: i32,
    pub voters: Vec<QuorumReplica>,
    pub observers: Vec<QuorumReplica>,
    /// The leader's log end offset; `None`: the leader is not a voter any more.
    pub log_end_offset: Option<i64>,
    /// Records below this offset are committed.
    pub high_watermark: i64,
}

/// The offsets of a log, as its leader reports them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBounds {
    pub leader_epoch: i32,
    pub start: i64,
    /// Exclusive.
    pub end: i64,
}

/// How far a share group has processed a partition. Both are `None` until a leader has stored the
/// group's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareProgress {
    /// The group has finished with all records below it.
    pub start_offset: Option<i64>,
    /// The number of records that it has not finished with (KIP-1226).
    pub lag: Option<i64>,
}

/// Where the tiers of a log begin and end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TierOffsets {
    pub leader_epoch: i32,
    /// The log start offset (ListOffsets -2).
    pub start: i64,
    /// The lowest local log start offset (-4) that its replicas have reported. A record below it
    /// can only come from the remote tier.
    pub local_start: i64,
    /// The last uploaded offset (-5). `None`: there is none, or the cluster does not report it.
    pub last_uploaded: Option<i64>,
    /// The high watermark.
    pub end: i64,
}

impl TierOffsets {
    /// The number of offsets that only the remote tier has.
    pub fn remote_only(&self) -> u64 {
        self.local_start.saturating_sub(self.start).max(0).cast_unsigned()
    }

    /// The number of offsets on the brokers' disks.
    pub fn local(&self) -> u64 {
        self.end.saturating_sub(self.local_start.max(self.start)).max(0).cast_unsigned()
    }
}

/// A search for the first record whose timestamp is at least `timestamp_ms`. One leader reported
/// all three offsets in one leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    pub timestamp_ms: i64,
    /// `None`: the leader found no such record.
    pub found: Option<i64>,
    /// The high watermark before the search.
    pub end: i64,
    /// The log start offset after it.
    pub start: i64,
}

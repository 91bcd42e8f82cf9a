//! What happened to lost records: which leader acknowledged them, and what removed each replica's
//! copy.
//!
//! It is read from the nodes' files after the verdict, which it never changes. [`Forensics`] is the
//! content of `forensics.json`. Times are milliseconds since the run began. Offsets and epochs are
//! those of Kafka's log files.

use crate::history::{LogRef, RecordId};
use crate::settings::Acks;
use serde::{Deserialize, Serialize};

/// The current value of [`Forensics::schema`].
pub const SCHEMA: &str = "highwater/forensics/1";

/// Lost records with consecutive offsets that were acknowledged in the same millisecond, as the
/// checker found them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostRecords {
    pub log: LogRef,
    pub first_id: RecordId,
    /// `None`: the acknowledgements contained no offset.
    pub first_offset: Option<i64>,
    pub count: u64,
    pub acknowledged_ms: u64,
    /// The producer's setting.
    pub acks: Option<Acks>,
}

/// The contents of `forensics.json`: a timeline for each group of lost records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forensics {
    /// [`SCHEMA`]
    pub schema: String,
    /// The largest groups first, limited in number.
    pub biographies: Vec<LossTimeline>,
    /// The number of lost records that are in none of them.
    pub omitted: u64,
    /// The files that were missing, damaged or unreadable, and why.
    pub unreadable: Vec<String>,
}

/// Lost records of one log that the same leader acknowledged in one leader epoch, with the same
/// ISR, and that the same event removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LossTimeline {
    pub log: LogRef,
    pub topic: String,
    pub count: u64,
    /// The lowest and the highest offset, if the acknowledgements contained any.
    pub first_offset: Option<i64>,
    pub last_offset: Option<i64>,
    pub first_ack_ms: u64,
    pub last_ack_ms: u64,
    pub acks: Option<Acks>,
    /// `None`: neither the metadata log nor the observer shows the leader at that time.
    pub acknowledged_by: Option<Leadership>,
    /// The replicas at the time of the acknowledgements, the leader first.
    pub copies: Vec<ReplicaCopy>,
    /// Why the log does not contain the records any more; `None`: the files do not show it.
    pub removal: Option<Removal>,
    /// Leader changes, faults and truncations from the acknowledgements to the last removed copy,
    /// oldest first, limited in number.
    pub events: Vec<LogEvent>,
}

/// The leader of a log in one leader epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    pub leader: String,
    pub leader_epoch: i32,
    pub isr: Vec<String>,
}

/// One replica of a log, and what happened to its copy of the lost records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaCopy {
    pub node: String,
    /// Whether it was in the ISR. With acks=all, an in-sync replica has every acknowledged record.
    pub in_sync: bool,
    /// `None`: the files do not show what happened to the copy, or whether there was one.
    pub fate: Option<CopyFate>,
}

/// What happened to a replica's copy of lost records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
pub enum CopyFate {
    /// The node's files still contain it.
    Kept,
    /// The node truncated its log to this offset, as the leader's log required.
    Truncated { at_ms: u64, to_offset: i64 },
    /// A fault destroyed it.
    Destroyed { at_ms: u64, fault: u32, name: String },
    /// The controller removed the replica from the partition.
    Unassigned { at_ms: u64 },
}

/// The event after which a log did not contain the records any more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
pub enum Removal {
    /// The controller elected a leader without them.
    Election {
        /// `None`: the metadata log does not contain this leader epoch.
        at_ms: Option<u64>,
        leader: Option<String>,
        leader_epoch: i32,
        /// The end of the new leader's log when it was elected.
        log_end_offset: i64,
        /// `None`: the state before the election is not known.
        elected_from: Option<ElectedFrom>,
    },
    /// The log now begins at this higher offset.
    LogStart { log_start_offset: i64 },
    /// The log contains other records at these offsets, from the same leader epoch.
    OtherRecords,
    /// The log contains the records, and their producer's next transaction marker aborts them.
    Aborted { marker_offset: i64 },
    /// The first batch of a producer is at this offset, and its sequence number skips the records.
    SkippedSequences { offset: i64, base_sequence: i32 },
}

/// The set that contained a new leader before its election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ElectedFrom {
    Isr,
    /// The eligible leader replicas (KIP-966).
    Elr,
    /// Neither: it may lack acknowledged records.
    Neither,
}

/// An event in the history of a log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum LogEvent {
    /// A change of the partition in the metadata log.
    Partition {
        at_ms: u64,
        leader: Option<String>,
        leader_epoch: i32,
        isr: Vec<String>,
        elr: Vec<String>,
    },
    /// The injection of a fault on a node with a replica.
    Fault { at_ms: u64, fault: u32, name: String, nodes: Vec<String> },
    /// A new leader began its epoch at the end of its log.
    EpochStart { at_ms: u64, node: String, leader_epoch: i32, offset: i64 },
    /// `from_offset`: the end of the log before, if the node's log contains it.
    Truncated { at_ms: u64, node: String, from_offset: Option<i64>, to_offset: i64 },
}

impl LogEvent {
    /// When it happened, in milliseconds since the run began.
    pub fn at_ms(&self) -> u64 {
        match self {
            LogEvent::Partition { at_ms, .. }
            | LogEvent::Fault { at_ms, .. }
            | LogEvent::EpochStart { at_ms, .. }
            | LogEvent::Truncated { at_ms, .. } => *at_ms,
        }
    }
}

//! The faults of the simulation, with their times and targets.

use super::{ClusterEvent, Messages, PathEffect, Setting, is_default};
use serde::{Deserialize, Serialize};

/// A fault that is injected `at_ms` after the fault phase began and undone `for_ms` later, if it
/// has a duration. With `upon`, it is injected `after_ms` after the next such event from `at_ms`
/// on.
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
    /// The leader of the n-th partition of the internal topics that exist.
    Coordinator(u16),
    /// A follower of such a partition: the number of the partition, and of the follower.
    CoordinatorFollower(u16, u16),
    /// The node of the event that the fault waited for; without one, the first node of the last
    /// fault that had a target.
    Same,
}

impl ScheduledFault {
    pub fn at(at_ms: u64, for_ms: u64, kind: FaultKind) -> ScheduledFault {
        ScheduledFault { at_ms, for_ms, upon: None, after_ms: 0, kind }
    }
}

/// What happens to a voter's metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MetadataDamage {
    FlippedBit,
    /// The log ends earlier, as an older copy does.
    ShorterLog,
    MissingDirectory,
}

/// The storage operation that fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailingOp {
    Write,
    Read,
    /// EIO on a sync. The kernel drops the dirty pages, so that unsynced writes disappear from the
    /// page cache, too.
    Sync,
}

/// Every fault of the simulation. Those that serde skips come only from plans
/// ([`crate::from_plan::fault`]); a schedule file cannot name them.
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
    /// SIGTERM. The next process starts after `for_ms`, and at least 300 ms after the exit.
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
    /// Blocks traffic from one node to another, and back unless `one_way`. Connection attempts time
    /// out.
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
    /// The sender loses its connection at once, and retries. The request arrives after `delay_ms`
    /// all the same, as it does behind a proxy.
    HoldRequest(Messages),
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
    /// SIGKILL, and damage to the metadata log of a voter, which must not start until the log is
    /// repaired after `for_ms`.
    DamagedMetadata {
        #[serde(rename = "whom")]
        target: FaultTarget,
        damage: MetadataDamage,
    },
    /// SIGKILL, and files and partition directories of other software appear in the node's data
    /// directory. The node must keep them.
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
    /// Kills a client process and starts a new session. The index counts producers first, then
    /// consumers, share consumers and copiers.
    RestartClient {
        client: usize,
    },
    /// SIGSTOP for a client; SIGCONT after `for_ms`.
    PauseClient {
        client: usize,
    },
    /// Pauses a client for `for_ms`, and starts its next process at once, with the same
    /// transactional id or `group.instance.id`. The former process then continues as a zombie.
    OverlapClient {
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
    /// Ends the clients of a topic, deletes it, creates it again with the same name, and starts new
    /// clients.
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
    /// The operator sets a setting, or deletes it. The request is repeated until it succeeds, and
    /// not undone.
    ChangeSetting {
        setting: Setting,
        set: bool,
    },
    /// Makes a controller a voter. The request is repeated until it succeeds, and not undone.
    AddVoter {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// Makes a voter an observer, unless it is the only one. The request is repeated until it
    /// succeeds, and not undone.
    RemoveVoter {
        #[serde(rename = "whom")]
        target: FaultTarget,
    },
    /// Affects these paths, each from one host to another.
    #[serde(skip)]
    Paths {
        paths: Vec<(u16, u16)>,
        effect: PathEffect,
    },
    /// The wall clock is off by `by_ms` and drifts by `ppm` until the fault is undone; in every
    /// other period, unless `period_ms` is 0.
    #[serde(skip)]
    ClockShift {
        target: FaultTarget,
        by_ms: i64,
        ppm: i32,
        period_ms: u64,
    },
    /// Takes a snapshot of the disk. At the end of the fault, the node restarts on that snapshot.
    #[serde(skip)]
    Rollback {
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
            | FaultKind::HoldRequest(messages)
            | FaultKind::DelayResponse(messages) => Some(messages),
            _ => None,
        }
    }

    pub(crate) fn unknown_api(&self) -> Option<&str> {
        let messages = self.messages().filter(|messages| messages.api_key().is_none())?;
        Some(&messages.api)
    }
}

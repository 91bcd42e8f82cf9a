//! Invariants of the cluster's internal state. Each one has its own file, with its source.
//!
//! Guarantees: an invariant gets every change right after the step that caused it, and sees all nodes as of their last step. Losses
//! that injected faults can explain are no violations ([`committed`] tracks which copies still count). Nodes are never modified. A
//! violation need not be visible to clients: the checker judges that.
//!
//! The simulation must call [`Invariants::started`] before the first step of a process, [`Invariants::completed`] before a node gets the
//! result of a storage operation, [`Invariants::received`] before it gets a frame, [`Invariants::stepped`] after every step,
//! [`Invariants::resumed`] when a stopped process continues, [`Invariants::shown`] for what consumers see, [`Invariants::ended`] when a
//! process ends, and then [`Invariants::lost`] if a fault destroyed data on its disk.

pub mod committed;
pub mod complete_replicas;
mod driver;
#[cfg(test)]
mod fixture;
pub mod leaderships;
pub mod replay;
pub mod replica_logs;
pub mod share_states;
pub mod state;

mod acknowledged_in_sync;
mod acknowledged_survive;
mod broker_epochs;
mod candidate_is_voter;
mod clean_election;
mod commits_own_epoch;
mod compaction_bound;
mod coordinator_replayed;
mod elr_disjoint;
mod epochs_monotonic;
mod fenced_out;
mod high_watermark_followed;
mod high_watermark_held;
mod high_watermark_monotonic;
mod images_equal;
mod isr_in_replicas;
mod joins_complete;
mod last_stable_bound;
mod leader_complete;
mod leader_in_isr;
mod lifecycle;
mod log_start_bound;
mod log_start_monotonic;
mod logs_equal;
mod metadata_kept;
mod no_duplicates;
mod one_leader;
mod one_vote;
mod one_voter_change;
mod quorum_majority;
mod quorum_one_leader;
mod read_replica_fit;
mod recovered_prefix;
mod retention_obeyed;
mod share_start_monotonic;
mod shown_committed;
mod silent_brokers_fenced;
mod transaction_states;
mod voters_from_log;

pub use driver::Invariants;
pub use state::Loss;

use committed::{Committed, Difference, Range};
use complete_replicas::CompleteReplicas;
use leaderships::Leaderships;
use node::inspect::{Acknowledged, ControllerInspection, Redirect};
use replay::{MetadataBatch, Replay};
use replica_logs::{Entry, ReplicaLogs};
use share_states::{ShareStateChange, ShareStates};
use state::{LogId, Losses, Members, Nodes, PartitionState, QuorumState, Retention};
use std::borrow::Cow;

/// Reads a node's files through its page cache.
pub trait Files {
    fn content(&self, path: &str) -> Option<Cow<'_, [u8]>>;
}

/// An invariant that does not hold, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub invariant: &'static str,
    pub message: String,
}

/// A change. `before` is `None` for the first state.
#[derive(Debug)]
pub enum Event<'a> {
    Partition {
        node: u16,
        before: Option<&'a PartitionState>,
        now: &'a PartitionState,
    },
    Quorum {
        node: u16,
        before: Option<&'a QuorumState>,
        now: &'a QuorumState,
    },
    /// A broker learned the epoch of its registration.
    Broker {
        node: u16,
        epoch: i64,
    },
    /// A replica became leader. `missing`: the first committed record that it must have and does not.
    BecameLeader {
        node: u16,
        now: &'a PartitionState,
        missing: Option<&'a Difference>,
    },
    /// A node applied metadata records. `expected`: the digest after replaying the committed records.
    Image {
        node: u16,
        offset: i64,
        digest: u64,
        expected: Option<u64>,
    },
    /// A broker acknowledged a batch. `end_offset`: the end of the batch in the leader's log.
    Acknowledged {
        node: u16,
        acknowledged: Acknowledged,
        end_offset: Option<i64>,
        /// The replica before this step, which may also have ended its leadership.
        before: Option<PartitionState>,
    },
    /// Some replica's high watermark passed a batch for the first time.
    Committed {
        id: LogId,
        entry: &'a Entry,
    },
    /// A metadata batch was committed.
    Metadata {
        batch: &'a MetadataBatch,
    },
    /// A replica's log differs from the committed records below its own high watermark.
    Diverged {
        node: u16,
        id: LogId,
        difference: &'a Difference,
    },
    /// The last copy of committed records that must still exist was removed.
    LastCopyLost {
        node: u16,
        id: LogId,
        range: Range,
    },
    /// A node opened a log after a restart, or moved it to another log directory.
    LogRecovered {
        node: u16,
        id: LogId,
        log_end_offset: i64,
        /// The minimum log end offset. `None`: unknown, or the disk was destroyed.
        floor: Option<i64>,
        /// Describes content that was never written.
        unexpected: Option<&'a str>,
    },
    /// The log start offset of a replica increased.
    LogStartMoved {
        node: u16,
        id: LogId,
        deletion: &'a Deletion,
    },
    /// The current state of an active controller; at most every 20 ms.
    Controller {
        node: u16,
        epoch: i32,
        controller: ControllerInspection<'a>,
    },
    /// A node is about to process a broker's heartbeat.
    Heartbeat {
        node: u16,
        broker: i32,
        broker_epoch: i64,
    },
    /// A process continues after it was stopped.
    Resumed {
        node: u16,
    },
    /// A consumer received the records of a log below this offset, or a broker reported this as the log end.
    Shown {
        id: LogId,
        end_offset: i64,
    },
    /// An administrator is about to request that the records below this offset are deleted.
    DeletionRequested {
        id: LogId,
        before: i64,
    },
    /// A record of a share partition's state was committed.
    ShareState {
        change: &'a ShareStateChange,
    },
    /// A coordinator's state was compared with the records of its partition; at most every 400 ms.
    Coordinator {
        node: u16,
        id: LogId,
        difference: Option<&'a str>,
    },
    /// A leader sent a consumer to a follower. `isr`: its members before or after this step.
    Redirected {
        node: u16,
        redirect: Redirect<'a>,
        isr: Members,
    },
}

/// The records that are no longer in a log because its start offset increased.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// The log start offset after it.
    pub log_start_offset: i64,
    /// The largest timestamp of the deleted records. `None`: unknown.
    pub largest_timestamp_ms: Option<i64>,
    pub log_bytes_after: u64,
    /// Before and after the step in which they were deleted.
    pub settings: [Retention; 2],
    /// The latest reading of the node's wall clock in this process.
    pub wall_ms: i64,
}

/// The kinds of [`Event`], for subscriptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Partition,
    Quorum,
    Broker,
    BecameLeader,
    Image,
    Acknowledged,
    Committed,
    Metadata,
    Diverged,
    LastCopyLost,
    LogRecovered,
    LogStartMoved,
    Controller,
    Heartbeat,
    Resumed,
    Shown,
    DeletionRequested,
    ShareState,
    Coordinator,
    Redirected,
}

const KINDS: usize = Kind::Redirected as usize + 1;

impl Event<'_> {
    fn kind(&self) -> Kind {
        match self {
            Event::Partition { .. } => Kind::Partition,
            Event::Quorum { .. } => Kind::Quorum,
            Event::Broker { .. } => Kind::Broker,
            Event::BecameLeader { .. } => Kind::BecameLeader,
            Event::Image { .. } => Kind::Image,
            Event::Acknowledged { .. } => Kind::Acknowledged,
            Event::Committed { .. } => Kind::Committed,
            Event::Metadata { .. } => Kind::Metadata,
            Event::Diverged { .. } => Kind::Diverged,
            Event::LastCopyLost { .. } => Kind::LastCopyLost,
            Event::LogRecovered { .. } => Kind::LogRecovered,
            Event::LogStartMoved { .. } => Kind::LogStartMoved,
            Event::Controller { .. } => Kind::Controller,
            Event::Heartbeat { .. } => Kind::Heartbeat,
            Event::Resumed { .. } => Kind::Resumed,
            Event::Shown { .. } => Kind::Shown,
            Event::DeletionRequested { .. } => Kind::DeletionRequested,
            Event::ShareState { .. } => Kind::ShareState,
            Event::Coordinator { .. } => Kind::Coordinator,
            Event::Redirected { .. } => Kind::Redirected,
        }
    }
}

/// The state of the whole cluster.
#[derive(Default)]
pub struct ClusterView {
    pub now_ns: u64,
    pub nodes: Nodes,
    pub replica_logs: ReplicaLogs,
    pub committed: Committed,
    pub complete_replicas: CompleteReplicas,
    pub replay: Replay,
    pub losses: Losses,
    pub leaderships: Leaderships,
    pub share_states: ShareStates,
}

impl ClusterView {
    /// The highest log end offset that a replica is known to have had, including data that faults destroyed.
    pub fn has_had(&self, node: u16, id: LogId) -> i64 {
        let state = self.nodes.get(&node).and_then(|state| state.partition(id));
        state.map_or(0, |state| state.log_end_offset).max(self.losses.had(node, id))
    }

    /// `topic-partition`, or `?` if unknown.
    pub fn name(&self, id: LogId) -> &str {
        self.replica_logs.dir(id)
    }
}

pub trait Invariant {
    /// The name in verdicts and on the command line.
    fn name(&self) -> &'static str;
    /// The specification that requires it.
    fn source(&self) -> &'static str;
    fn events(&self) -> &'static [Kind];
    /// Returns an error that describes the violation.
    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String>;
}

/// All invariants.
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(one_leader::OneLeader::default()),
        Box::new(quorum_one_leader::QuorumOneLeader::default()),
        Box::new(one_vote::OneVote::default()),
        Box::new(epochs_monotonic::EpochsMonotonic::default()),
        Box::new(high_watermark_monotonic::HighWatermarkMonotonic),
        Box::new(high_watermark_followed::HighWatermarkFollowed::default()),
        Box::new(high_watermark_held::HighWatermarkHeld),
        Box::new(shown_committed::ShownCommitted::default()),
        Box::new(joins_complete::JoinsComplete::default()),
        Box::new(quorum_majority::QuorumMajority),
        Box::new(commits_own_epoch::CommitsOwnEpoch),
        Box::new(one_voter_change::OneVoterChange::default()),
        Box::new(voters_from_log::VotersFromLog),
        Box::new(logs_equal::LogsEqual),
        Box::new(metadata_kept::MetadataKept),
        Box::new(leader_complete::LeaderComplete),
        Box::new(acknowledged_in_sync::AcknowledgedInSync),
        Box::new(acknowledged_survive::AcknowledgedSurvive),
        Box::new(isr_in_replicas::IsrInReplicas),
        Box::new(elr_disjoint::ElrDisjoint),
        Box::new(leader_in_isr::LeaderInIsr),
        Box::new(clean_election::CleanElection),
        Box::new(fenced_out::FencedOut),
        Box::new(no_duplicates::NoDuplicates::default()),
        Box::new(images_equal::ImagesEqual),
        Box::new(recovered_prefix::RecoveredPrefix),
        Box::new(log_start_bound::LogStartBound),
        Box::new(log_start_monotonic::LogStartMonotonic),
        Box::new(last_stable_bound::LastStableBound),
        Box::new(compaction_bound::CompactionBound),
        Box::new(broker_epochs::BrokerEpochs::default()),
        Box::new(retention_obeyed::RetentionObeyed::default()),
        Box::new(silent_brokers_fenced::SilentBrokersFenced::default()),
        Box::new(share_start_monotonic::ShareStartMonotonic),
        Box::new(coordinator_replayed::CoordinatorReplayed),
        Box::new(transaction_states::TransactionStates::default()),
        Box::new(read_replica_fit::ReadReplicaFit),
        Box::new(candidate_is_voter::CandidateIsVoter::default()),
    ]
}

#[cfg(test)]
mod tests;

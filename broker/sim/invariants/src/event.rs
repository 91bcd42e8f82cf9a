//! The changes of the cluster that invariants subscribe to.

use crate::view::committed::{Difference, Range};
use crate::view::replay::MetadataBatch;
use crate::view::replica_logs::Entry;
use crate::view::share_states::ShareStateChange;
use crate::view::state::{LogId, Members, PartitionState, QuorumState, Retention};
use log::{AbortedTransaction, EpochCache, ProducerState};
use node::inspect::{Acknowledged, ControllerInspection, Redirect};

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
    /// A replica became leader. `missing`: the first committed record that it must have and does
    /// not.
    BecameLeader {
        node: u16,
        now: &'a PartitionState,
        missing: Option<&'a Difference>,
    },
    /// A node applied metadata records. `expected`: the digest after replaying the committed
    /// records.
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
    /// A consumer received the records of a log below this offset, or a broker reported this as the
    /// log end.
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
    /// ListOffsets has returned this offset for a timestamp.
    FoundByTime {
        id: LogId,
        timestamp: i64,
        offset: i64,
    },
    /// A log was opened or truncated, or has another leader epoch. No operation on it is pending.
    Tables {
        node: u16,
        id: LogId,
        tables: &'a Tables<'a>,
    },
}

/// What a log has derived from its batches, and keeps in memory and in files beside its segments.
#[derive(Debug)]
pub struct Tables<'a> {
    /// The batches from the log start offset on.
    pub entries: &'a [Entry],
    pub epochs: &'a EpochCache,
    pub producers: &'a ProducerState,
    pub aborted: &'a [AbortedTransaction],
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
    FoundByTime,
    Tables,
}

pub const KINDS: usize = Kind::Tables as usize + 1;

impl Event<'_> {
    pub fn kind(&self) -> Kind {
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
            Event::FoundByTime { .. } => Kind::FoundByTime,
            Event::Tables { .. } => Kind::Tables,
        }
    }
}

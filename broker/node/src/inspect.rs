//! Read-only access to a node's state for the simulation's invariants, which need more than the protocol exposes.
//!
//! Guarantees: borrows everything; iterating over the partitions allocates nothing. The state is consistent between two steps.
//! Not a stable interface outside this workspace.

use log::Log;
use wire::StrBytes;
use wire::batch::Batch;

use crate::context::TopicPartitionId;
use crate::image::MetadataImage;
pub use raft::QuorumInspection;

/// The current state of one node; see [`crate::node::Node::inspect`].
#[derive(Clone, Copy)]
pub struct Inspection<'a> {
    /// `None` until the quorum member has loaded its state from disk.
    pub quorum: Option<QuorumInspection<'a>>,
    pub is_active_controller: bool,
    /// `None` while this node is not the active controller.
    pub controller: Option<ControllerInspection<'a>>,
    /// `None` on a node without the broker role, and until the broker has started.
    pub broker: Option<BrokerInspection>,
    /// The committed metadata up to `image.offset`.
    pub image: &'a MetadataImage,
    pub(crate) replicas: Option<&'a crate::replica::ReplicaManager>,
    pub(crate) coordinators: Option<Coordinators<'a>>,
}

#[derive(Clone, Copy)]
pub(crate) struct Coordinators<'a> {
    pub groups: &'a crate::group::GroupCoordinator,
    pub transactions: &'a crate::transaction::TransactionCoordinator,
    pub share_states: &'a crate::share::coordinator::ShareCoordinator,
}

impl Inspection<'_> {
    /// Compares the state of a coordinator with the one that its successor would load. `batches`: the whole log of this partition of an
    /// internal topic, all of it committed. Returns whether it could: the broker has loaded the partition, and knows the outcome of its writes.
    pub fn compare_with_replay(
        &self,
        id: TopicPartitionId,
        batches: &[Batch],
    ) -> Result<bool, String> {
        let Some(coordinators) = self.coordinators else { return Ok(false) };
        Ok(coordinators.groups.compare_with_replay(id, batches)?
            || coordinators.transactions.compare_with_replay(id, batches)?
            || coordinators.share_states.compare_with_replay(id, batches)?)
    }
}

/// The active controller's own state.
#[derive(Clone, Copy, Debug)]
pub struct ControllerInspection<'a> {
    /// The metadata including records that are not committed yet.
    pub image: &'a MetadataImage,
    pub session_timeout_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerInspection {
    /// The broker epoch; `None` until the broker has registered.
    pub epoch: Option<i64>,
    /// According to this node's metadata. An unregistered broker counts as fenced.
    pub fenced: bool,
    /// Whether the broker answers client requests.
    pub serving: bool,
    /// A log directory has failed. It stays offline until the next start.
    pub has_offline_directory: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaRole {
    /// The log is not open: it is being located, recovered, closed or deleted, or it failed.
    Offline,
    /// The partition has no leader, or this replica has not yet taken its role.
    Idle,
    Leader,
    Follower,
}

/// One partition that this broker hosts.
#[derive(Clone, Copy)]
pub struct PartitionInspection<'a> {
    pub id: TopicPartitionId,
    pub topic: &'a StrBytes,
    /// The path of the partition's directory ([`log::directories`]).
    pub dir: &'a str,
    pub role: ReplicaRole,
    /// The leader epoch of the current role; -1 before the first role.
    pub leader_epoch: i32,
    /// The leader's current value; on other replicas, the value in the newest metadata.
    pub partition_epoch: i32,
    /// The number of replicas in the newest metadata.
    pub replicas: usize,
    pub min_insync_replicas: usize,
    /// The ISR that the controller confirmed, as the leader knows it; empty on other replicas.
    pub committed_isr: &'a [i32],
    /// The ISR that the leader has proposed and the controller has not yet answered; empty if there is none.
    pub proposed_isr: &'a [i32],
    /// `None` until the log is open.
    pub log: Option<&'a Log>,
    pub(crate) partition: &'a crate::replica::InspectedPartition,
}

impl<'a> PartitionInspection<'a> {
    /// Each follower's log end offset as the leader knows it (-1: not yet known); empty on other replicas.
    pub fn followers(&self) -> impl Iterator<Item = (i32, i64)> + 'a {
        self.partition.followers()
    }
}

/// A partition of a produce request that was answered without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acknowledged {
    pub id: TopicPartitionId,
    /// The offset of the first record, as returned to the producer.
    pub base_offset: i64,
    /// -1 (all) or 1.
    pub acks: i16,
}

/// A leader told a consumer to read from a follower (KIP-392).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Redirect<'a> {
    pub id: TopicPartitionId,
    pub replica: i32,
    /// The consumer's.
    pub rack: &'a str,
    /// The response is not sent yet, because the fetch waits for records.
    pub waits: bool,
}

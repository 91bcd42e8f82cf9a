//! The state of the cluster, reconstructed from the nodes' steps and storage operations.

pub mod committed;
pub mod complete_replicas;
pub mod leaderships;
pub mod replay;
pub mod replica_logs;
pub mod share_states;
pub mod state;

use committed::Committed;
use complete_replicas::CompleteReplicas;
use leaderships::Leaderships;
use replay::Replay;
use replica_logs::ReplicaLogs;
use share_states::ShareStates;
use state::{LogId, Losses, Nodes};
use std::borrow::Cow;

/// Reads a node's files through its page cache.
pub trait Files {
    fn content(&self, path: &str) -> Option<Cow<'_, [u8]>>;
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
    /// The highest log end offset that a replica is known to have had, including data that faults
    /// destroyed.
    pub fn has_had(&self, node: u16, id: LogId) -> i64 {
        let state = self.nodes.get(&node).and_then(|state| state.partition(id));
        state.map_or(0, |state| state.log_end_offset).max(self.losses.had(node, id))
    }

    /// `topic-partition`, or `?` if unknown.
    pub fn name(&self, id: LogId) -> &str {
        self.replica_logs.dir(id)
    }
}

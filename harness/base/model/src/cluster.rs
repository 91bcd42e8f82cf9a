//! The state of the cluster as the observer saw it. Each [`Observation`] is one line of
//! `cluster.jsonl`.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A change that the observer saw, with its time in milliseconds since the run began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "observed", rename_all = "snake_case")]
pub enum Observation {
    /// A partition's state changed.
    Partition(PartitionState),
    /// The metadata quorum's state changed.
    Quorum { at_ms: u64, leader: Option<i32>, epoch: i32, voters: Vec<i32>, observers: Vec<i32> },
    /// The controller's view of which brokers are alive changed.
    Brokers { at_ms: u64, alive: Vec<i32>, fenced: Vec<i32> },
    /// The coordinator of a group, a transactional id or a share partition changed; `None`: there
    /// is none at present.
    Coordinator { at_ms: u64, of: Coordinated, broker: Option<i32> },
    /// A node's process exited. `state` is its exit status, and `pid` is 0.
    Node { at_ms: u64, node: String, pid: u32, state: String },
    /// The observer could not read the state: it is unknown until the next observation.
    Blind { at_ms: u64, error: String },
    /// Requests of this kind began to get responses, or have had none since `at_ms`.
    Describe { at_ms: u64, request: DescribeRequest, answered: bool },
}

/// A request that is sent continuously to measure the availability of metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DescribeRequest {
    /// For the run's topics (Metadata). Every broker serves it from its own copy of the metadata.
    Topics,
    /// For the metadata quorum (DescribeQuorum). Brokers forward it to the active controller.
    Quorum,
}

/// What has a coordinator.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Coordinated {
    /// A consumer group, by its id.
    Group(String),
    TransactionalId(String),
    /// The state of one partition within a share group, by Kafka's key: `group:topic id:partition`.
    SharePartition(String),
}

impl fmt::Display for Coordinated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Coordinated::Group(id) => write!(f, "group {id}"),
            Coordinated::TransactionalId(id) => write!(f, "transactional id {id}"),
            Coordinated::SharePartition(key) => write!(f, "share partition {key}"),
        }
    }
}

/// The leader and the replicas of a partition from `at_ms` on. Brokers are given by their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionState {
    pub at_ms: u64,
    pub topic: String,
    pub partition: u32,
    /// -1: no leader.
    pub leader: i32,
    pub leader_epoch: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    /// Eligible leader replicas (KIP-966), if the cluster reports them.
    pub elr: Vec<i32>,
    pub offline: Vec<i32>,
    /// The topic id, if the topic was deleted and re-created during the run; `None`: the original
    /// topic.
    #[serde(rename = "anew", default, skip_serializing_if = "Option::is_none")]
    pub recreated_id: Option<[u8; 16]>,
}

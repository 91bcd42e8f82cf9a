//! The comparison of each log's replicas at the end of a run.

use crate::history::LogRef;
use serde::{Deserialize, Serialize};

/// The contents of `replicas.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaReport {
    pub logs: Vec<LogReplicas>,
    /// The logs (`orders-0`) whose replicas cannot be compared on this cluster, each with the
    /// reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub omitted: Vec<(String, String)>,
}

/// The result of the comparison for one log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogReplicas {
    pub log: LogRef,
    pub topic: String,
    /// The nodes with an in-sync replica, `n1`, `n2`, …. Each is compared with the first.
    pub nodes: Vec<String>,
    /// The compared offsets: from the highest log start offset of any replica to the end of the log
    /// (exclusive).
    pub from: i64,
    pub to: i64,
    /// One entry for each node that differs from the first.
    pub differences: Vec<ReplicaDifference>,
    /// Each epoch of each producer that wrote to the log. In a new epoch the producer's sequence
    /// numbers start again, so the broker cannot detect duplicates across epochs.
    pub producer_epochs: Vec<ProducerEpoch>,
    /// Why the replicas were not compared; `None`: they were.
    pub not_compared: Option<String>,
}

/// A producer's epoch (KIP-98), as the batches of a log contain it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerEpoch {
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// The base offset of its first batch.
    pub first_offset: i64,
}

/// The range of offsets in which the replicas of two nodes differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaDifference {
    pub nodes: [String; 2],
    pub first_offset: i64,
    pub last_offset: i64,
    /// The number of offsets in this range that differ.
    pub offsets: u64,
    /// The first difference, as a sentence.
    pub what: String,
}

impl LogReplicas {
    /// `orders-0`
    pub fn name(&self) -> String {
        format!("{}-{}", self.topic, self.log.partition)
    }
}

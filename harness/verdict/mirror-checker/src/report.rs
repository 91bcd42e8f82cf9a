//! The result of checking a mirror history: promises, findings and measurements.
//!
//! Times are milliseconds of the run's clock. A figure that was not observed is `None`, never 0.

use crate::history::{Claims, Departure, GroupKind, Site};
use crate::kind::Kind;
use model::verdict::{Promise, VerdictKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The verdicts on a mirror and on its failover drill, with their measurements.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Report {
    /// Their names begin with `mirror-`, except for `failover`.
    pub promises: Vec<Promise>,
    /// The worst first, and only the first few of each kind. The counts of promises are exact.
    pub findings: Vec<Finding>,
    /// What the run had no means to check, each with the reason. It has no promise.
    pub not_checked: Vec<String>,
    pub flows: Vec<Flow>,
    pub groups: Vec<Group>,
    /// The failover of the drill, then the move back.
    pub moves: Vec<Move>,
}

impl Report {
    /// The verdict on the promises that the mirror's settings make.
    pub fn verdict(&self) -> VerdictKind {
        let verdicts = self.promises.iter().map(|promise| promise.verdict);
        VerdictKind::worst(verdicts.filter(|verdict| *verdict != VerdictKind::NotPromised))
    }
}

/// The anomalies of one kind in one partition or topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    pub kind: Kind,
    /// Broken, unknown or not promised.
    pub verdict: VerdictKind,
    pub site: Site,
    pub topic: String,
    pub partition: Option<u32>,
    /// The number of records, settings or ACLs concerned.
    pub count: u64,
    /// When it was first observed, if that was during the run.
    pub at_ms: Option<u64>,
    /// What was observed and where; and the excuse, if there is one.
    pub because: String,
}

/// The measurements of one mirrored topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Flow {
    pub from: Site,
    pub source: String,
    pub copy: String,
    pub claims: Claims,
    /// Committed records that were read from the source.
    pub records: u64,
    /// Those of them that were read from the copy.
    pub copied: u64,
    /// Further copies of them.
    pub duplicates: u64,
    /// From the first read of a record on the source to its first read on the target.
    pub delay: Option<Delay>,
    /// One sample a second.
    pub lag: Vec<Lag>,
}

/// Percentiles of the delay of records, without those that waited for the mirror to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Delay {
    pub p50_ms: u64,
    pub p99_ms: u64,
    pub max_ms: u64,
}

/// The records that had been read from the source, and not yet from the copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lag {
    pub at_ms: u64,
    pub records: u64,
    /// The age of the oldest of them.
    pub age_ms: u64,
}

/// What a failover would have cost one group, over all partitions of one copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Group {
    pub name: String,
    pub kind: GroupKind,
    pub copy: String,
    /// The checkpoints and group offsets that were checked.
    pub translations: u64,
    /// Records that it would read again: the sum of each partition's worst translation.
    pub most_read_again: Option<u64>,
    /// The same with the last translations, after the load had stopped.
    pub read_again: Option<u64>,
    /// Records that it would skip: the sum of each partition's worst translation.
    pub skipped: Option<u64>,
}

/// One move of the drill's clients to the other cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Move {
    pub from: Site,
    pub departure: Departure,
    pub left_ms: u64,
    /// When the clients started on the other cluster.
    pub moved_ms: Option<u64>,
    /// When the lost cluster began to return.
    pub returned_ms: Option<u64>,
    /// `None` also for a planned move.
    pub rpo: Option<Rpo>,
    /// From `left_ms` to the first acknowledgement of the other cluster, in the slowest partition.
    pub producer_rto_ms: Option<u64>,
    /// From `left_ms` until the group processed a record there that it had not processed before,
    /// in the slowest partition.
    pub consumer_rto_ms: Option<u64>,
    /// Records that the group had processed before this move, and processed again after it.
    pub read_again: Option<u64>,
    /// Records that the group had not processed, and that precede the offset at which it resumed.
    pub skipped: Option<u64>,
}

/// The recovery point: the acknowledged records that the other cluster lacked during the loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Rpo {
    pub records: u64,
    /// From the acknowledgement of the oldest of them to the loss.
    pub ms: u64,
    /// All records of the drill that the lost cluster had acknowledged.
    pub acknowledged: u64,
    /// Those of `records` that were copied after the cluster had returned.
    pub copied_later: u64,
}

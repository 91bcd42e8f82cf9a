//! Tiered storage (KIP-405): what a history records about the two tiers of a log, and what the
//! checker derives from that. Times are milliseconds since the run began, unless they are the
//! timestamps of records.

pub use crate::admin::{Search, TierOffsets};
use crate::history::LogRef;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What the history of a run with tiered storage shows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TierFacts {
    /// The logs, including those of topics without tiering.
    pub logs: Vec<LogTiers>,
    /// The reads from old offsets, in the order in which they began.
    pub reads: Vec<HistoricalRead>,
    /// Records that the final reads received from the remote tier.
    pub final_remote_records: u64,
    /// Searches by time whose answer was checked.
    pub searches: u64,
    /// Those of them whose answer was only in the remote tier.
    pub remote_searches: u64,
    /// Searches without an answer, by their error.
    pub failed_searches: BTreeMap<String, u64>,
}

/// The offsets of one log's tiers over time, and how much was read from its remote tier.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogTiers {
    pub log: LogRef,
    pub topic: String,
    pub is_tiered: bool,
    /// Each observation with its time, oldest first.
    pub offsets: Vec<(u64, TierOffsets)>,
    /// Records that readers received from the remote tier, repeated reads included.
    pub remote_records: u64,
}

impl LogTiers {
    /// `orders-0`
    pub fn name(&self) -> String {
        format!("{}-{}", self.topic, self.log.partition)
    }
}

/// The last of these observations until this time.
pub fn offsets_at(observed: &[(u64, TierOffsets)], at_ms: u64) -> Option<TierOffsets> {
    let until = observed.partition_point(|(observed_ms, _)| *observed_ms <= at_ms);
    observed[..until].last().map(|(_, offsets)| *offsets)
}

/// One pass of a reader that started at an old offset.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoricalRead {
    pub began_ms: u64,
    pub ended_ms: u64,
    pub is_read_committed: bool,
    pub records: u64,
    /// The number of these records that no replica had any more when the pass began.
    pub remote_records: u64,
    /// When the reader received the first of the remote records.
    pub first_remote_ms: Option<u64>,
    pub errors: BTreeSet<String>,
}

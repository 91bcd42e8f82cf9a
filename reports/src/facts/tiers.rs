//! The measurements of a run with tiered storage.

use crate::formatting::{counted, duration, grouped};
use model::tiers::TierOffsets;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The sizes of the local and the remote tier over time, and the results of historical reads.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Tiers {
    pub logs: Vec<TieredLog>,
    pub bucket_ms: u64,
    /// The number of offsets of all tiered logs that are on a broker's disk, for each bucket.
    pub local: Vec<Option<u64>>,
    /// The same for those that only the remote tier has.
    pub remote_only: Vec<Option<u64>>,
    pub reads: Reads,
    /// By the name of a fault that was in effect when they began.
    pub reads_by_fault: Vec<(String, Reads)>,
    /// The number of reads with each error.
    pub read_errors: BTreeMap<String, u64>,
    /// Searches by time whose answer was checked.
    pub searches: u64,
    pub failed_searches: BTreeMap<String, u64>,
    pub rebuilds: Vec<Rebuild>,
}

/// The tiers of one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TieredLog {
    /// `topic-partition`
    pub name: String,
    /// At the end of the run.
    pub offsets: TierOffsets,
    /// Records that readers received from its remote tier.
    pub remote_records: u64,
}

/// Historical reads.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Reads {
    pub count: u64,
    pub with_errors: u64,
    pub without_records: u64,
    pub remote_records: u64,
    /// The median time from the start of a read to its first remote record.
    pub first_record_ms: Option<u64>,
}

/// A broker that started with an empty disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Rebuild {
    pub fault: u32,
    pub node: String,
    pub tiered: Rebuilt,
    /// `None`: the run had no topic without tiering.
    pub untiered: Option<Rebuilt>,
}

/// Its replicas of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Rebuilt {
    /// The number of offsets in the local tier afterwards.
    pub offsets: u64,
    /// From the broker's start until all of them were in sync; `None`: that was not observed.
    pub in_sync_ms: Option<u64>,
}

impl std::fmt::Display for Rebuilt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.in_sync_ms {
            Some(ms) => write!(f, "{} ({} local offsets)", duration(ms), grouped(self.offsets)),
            None => f.write_str("not in sync"),
        }
    }
}

impl Tiers {
    /// The reads in one line.
    pub(crate) fn reads_text(&self) -> String {
        format!(
            "{} records from the remote tier in {} ({} with errors), {} checked",
            grouped(self.reads.remote_records),
            counted(self.reads.count, "historical read", "historical reads"),
            grouped(self.reads.with_errors),
            counted(self.searches, "search by time", "searches by time")
        )
    }

    /// The rebuild with the median time in one line. `None`: no fault destroyed a disk.
    pub(crate) fn rebuild_text(&self) -> Option<String> {
        let mut all = Vec::from_iter(&self.rebuilds);
        all.sort_by_key(|rebuild| rebuild.tiered.in_sync_ms.unwrap_or(u64::MAX));
        let Rebuild { node, tiered, untiered, .. } = all.get(all.len() / 2)?;
        let mut text = format!("{node}: {tiered} with tiering");
        text.extend(untiered.as_ref().map(|untiered| format!(", {untiered} without")));
        text.extend((all.len() > 1).then(|| format!("; the median of {}", all.len())));
        Some(text)
    }
}

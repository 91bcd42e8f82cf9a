//! What clients could not do for a while, and which acknowledged records were lost together.
//!
//! All times are milliseconds since the run began, without the times in which the harness did not
//! run.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The outages of one kind of operation during the load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Outages {
    /// The part of the load's time without an outage, 0 to 1. For writes and reads, an outage of
    /// one partition counts.
    pub share: f64,
    /// The longest outage of each partition that had one, longest first, limited in number. Outages
    /// of metadata have no partition.
    pub longest: Vec<Outage>,
}

impl Outages {
    /// The length of the longest outage; 0: there was none.
    pub fn longest_ms(&self) -> u64 {
        self.longest.first().map_or(0, Outage::length_ms)
    }
}

/// A time in which clients could not perform an operation, in milliseconds since the run began.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Outage {
    /// `topic-partition`
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<String>,
    pub from_ms: u64,
    pub to_ms: u64,
    /// The ids of the faults that overlapped with it, or had ended less than a second before.
    pub faults: Vec<u32>,
}

impl Outage {
    /// Its duration; 0 if the outage ends before it begins.
    pub fn length_ms(&self) -> u64 {
        self.to_ms.saturating_sub(self.from_ms)
    }
}

/// Acknowledged records of one partition that were lost together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LossWindow {
    /// `topic-partition`
    pub partition: String,
    pub count: u64,
    /// When the first and the last of them were acknowledged. The time between is the loss window.
    pub first_ack_ms: u64,
    pub last_ack_ms: u64,
    /// The first fault that destroyed data, requested from a second before the end of the loss
    /// window to ten seconds after it. Without one: the last fault that was requested before its
    /// end, or within a second after it.
    pub fault: Option<u32>,
    /// From the first acknowledgement to the request of that fault: the age of the oldest lost
    /// record. 0: all of them were acknowledged during the fault.
    pub exposure_ms: Option<u64>,
    /// For how long in the loss window the partition had at most one in-sync replica; `None`: not
    /// observed.
    pub one_copy_ms: Option<u64>,
    /// For how long in the loss window it had fewer in-sync replicas than `min.insync.replicas`;
    /// `None`: not observed.
    pub below_min_isr_ms: Option<u64>,
}

impl LossWindow {
    /// From the first to the last acknowledgement; 0 for a single record.
    pub fn length_ms(&self) -> u64 {
        self.last_ack_ms.saturating_sub(self.first_ack_ms)
    }
}

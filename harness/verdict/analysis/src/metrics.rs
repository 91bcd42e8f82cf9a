//! The metrics that the nodes reported: their series, and the alerts that they would have raised.

pub(crate) mod alerts;
pub mod series;

/// Name of the file in the run directory.
pub const FILE: &str = "metrics.jsonl";
/// Interval between two requests. A virtual machine that has just started needs tenths of a second
/// for a response, so a shorter interval would be a considerable load.
pub const EVERY_MS: u64 = 1_000;

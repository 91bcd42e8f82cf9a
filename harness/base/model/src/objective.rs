//! Whether a run met the objectives of its plan.
//!
//! An objective is a limit that the user has chosen, and a promise follows from Kafka's settings.
//! So an objective never changes a verdict.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether the run met one objective of its plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ObjectiveResult {
    /// Its key in the plan's `[objectives]`.
    pub name: String,
    pub status: ObjectiveStatus,
    /// The measured value and the limit, or why the run cannot decide.
    pub because: String,
}

/// From best to worst.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ObjectiveStatus {
    Met,
    Unknown,
    Missed,
}

impl ObjectiveStatus {
    /// The name in `verdict.json`.
    pub fn as_str(self) -> &'static str {
        match self {
            ObjectiveStatus::Met => "met",
            ObjectiveStatus::Unknown => "unknown",
            ObjectiveStatus::Missed => "missed",
        }
    }
}

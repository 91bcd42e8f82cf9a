//! Logs that did not recover.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A log without a leader or a full ISR after all faults had been undone and the settle time had
/// passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnrecoveredLog {
    /// Its topic and number; `None`: the cluster did not say which partition it is.
    pub partition: Option<(String, u32)>,
    /// -1: it has none. `None`: not known.
    pub leader: Option<i32>,
    /// Its name and what was observed, for people.
    pub because: String,
}

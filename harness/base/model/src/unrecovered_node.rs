//! Nodes that did not recover.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A node that was not available again after all faults had been undone and the settle time had
/// passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnrecoveredNode {
    pub node: String,
    /// The last fault that had this node as a target; `None`: no fault had.
    pub fault: Option<u32>,
    /// The process's exit status (`exit status: 1`), or its state if it is running.
    pub state: String,
    /// What was observed, as a sentence.
    pub because: String,
    /// Evidence that the machine or highwater itself may have prevented the recovery.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub excuse: Option<String>,
    /// Logs, as `topic-partition`, that lack an in-sync replica only because of this node.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub logs: Vec<String>,
    /// Lines of the node's log since its last start.
    pub lines: Vec<String>,
}

//! What a run has to show before it can hold (docs/decisions/0068-obligations.md).
//!
//! The obligations follow from the plan, so they do not disappear with their evidence.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The part of the plan that the obligations need, besides the rest of `run.json`. The default is
/// that of runs that were recorded without it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Planned {
    /// The faults of the schedule have the ids from 1 to this number.
    pub faults: u32,
    /// The workload aborts some of its transactions.
    pub has_aborts: bool,
    pub is_tiered: bool,
    /// Observed events take the place of faults.
    pub is_watch: bool,
}

/// Something that the run has to show before its verdict can be `held`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Obligation {
    pub claim: Claim,
    /// For people: `orders-0`, `n1`, `fault 3`; empty if it is about the whole run.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    #[serde(flatten)]
    pub status: Status,
}

/// What has to be shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Claim {
    /// The run reached its final reads with working drivers, and its history is complete.
    RunComplete,
    /// The node returned after each fault, and did not fail without one.
    NodeAvailable,
    /// The fault took effect and ended.
    FaultComplete,
    /// The cluster replaced the target of a fault with `failover = true`.
    Failover,
    WritesAcknowledged,
    /// The history has the settings of each client, from which its promises follow.
    ClientsKnown,
    /// A fault hit a partition while sends to it were in flight.
    FaultDuringWrites,
    /// The same for an observed event, in `highwater watch`.
    EventDuringWrites,
    /// A fault took effect while the plan's program accepted records.
    FaultDuringInput,
    /// The partition took a write after the last fault, and at the end of the load.
    WritesResume,
    /// A transaction was committed after the last fault, and at the end of the load.
    CommitsResume,
    HealthyBaseline,
    /// The observer recorded the partition's leader and ISR.
    PartitionObserved,
    ReplicasCompared,
    TransactionsChecked,
    TransactionAborted,
    GroupChecked,
    ShareGroupChecked,
    /// A reader received a record of the partition from the remote tier.
    RemoteTierRead,
    /// A search by time got an answer.
    SearchAnswered,
}

/// Whether the run has shown it, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "status", content = "because", rename_all = "snake_case")]
pub enum Status {
    /// What is missing, and what to do. The verdict is unknown, unless a promise is broken.
    Open(String),
    /// The evidence.
    Met(String),
    /// The setting or the property of the cluster because of which it does not apply.
    Waived(String),
}

impl Claim {
    /// The name in `verdict.json`.
    pub fn name(self) -> String {
        serde_json::json!(self).as_str().expect("a claim has a name").into()
    }
}

impl Status {
    /// The value of `status` in `verdict.json`.
    pub fn word(&self) -> &'static str {
        match self {
            Status::Open(_) => "open",
            Status::Met(_) => "met",
            Status::Waived(_) => "waived",
        }
    }

    /// What is missing, the evidence, or why the obligation does not apply.
    pub fn because(&self) -> &str {
        let (Status::Open(because) | Status::Met(because) | Status::Waived(because)) = self;
        because
    }
}

impl Obligation {
    /// What is missing; `None`: it is closed.
    pub fn gap(&self) -> Option<&str> {
        match &self.status {
            Status::Open(gap) => Some(gap),
            Status::Met(_) | Status::Waived(_) => None,
        }
    }
}

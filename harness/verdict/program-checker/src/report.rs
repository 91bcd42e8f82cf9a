//! The result of checking a program: promises, findings, and one row for each fault.
//!
//! Times are milliseconds of the run's clock.

use crate::history::{Client, Setup};
use model::settings::Acks;
use model::verdict::{Promise, VerdictKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The verdicts on a program, with what it did during each fault.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Report {
    pub setup: Setup,
    /// Their names begin with `program-`.
    pub promises: Vec<Promise>,
    /// The records that the input has accepted, from the baseline to the end of the load.
    pub accepted: u64,
    /// Those of them that are in the dead-letter topic.
    pub dead_lettered: u64,
    /// Everything was read to its end. Otherwise all counts of anomalies are lower bounds.
    pub is_complete: bool,
    /// The worst first.
    pub findings: Vec<Finding>,
    pub faults: Vec<FaultResult>,
    /// What the proxy saw of the program's clients.
    pub clients: Vec<Client>,
    /// How often an instance exited by itself, and was started again.
    pub exits: u64,
    pub backlog: Backlog,
}

/// The accepted records that were not yet in the outputs, without those that are lost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Backlog {
    pub interval_ms: u64,
    /// At the end of each interval, from the start of the run.
    pub records: Vec<u64>,
}

impl Report {
    /// The number of records with this anomaly; for duplicates, of surplus copies.
    pub fn count(&self, kind: Kind) -> u64 {
        self.findings.iter().filter(|finding| finding.kind == kind).map(|found| found.count).sum()
    }
}

/// A kind of anomaly, and the check that finds it.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum Kind {
    #[serde(rename = "lost-record")]
    Lost,
    #[serde(rename = "stuck-program")]
    Stuck,
    #[serde(rename = "duplicate-record")]
    Duplicate,
    #[serde(rename = "reordered-record")]
    Reordered,
}

impl Kind {
    /// In the order of a report's promises.
    pub const ALL: [Kind; 4] = [Kind::Lost, Kind::Stuck, Kind::Duplicate, Kind::Reordered];

    /// The name of its check, as in `verdict.json`.
    pub fn as_str(self) -> &'static str {
        match self {
            Kind::Lost => "lost-record",
            Kind::Stuck => "stuck-program",
            Kind::Duplicate => "duplicate-record",
            Kind::Reordered => "reordered-record",
        }
    }

    /// What the anomaly is, as a clause without a capital letter or a full stop.
    pub fn about(self) -> &'static str {
        match self {
            Kind::Lost => "a program has moved past an accepted record that an output lacks",
            Kind::Stuck => "a program makes no progress although all faults are healed",
            Kind::Duplicate => "a record is in an output more often than in the input",
            Kind::Reordered => "a record first appears in an output after a later one of its key",
        }
    }

    /// The promise that it may break.
    pub fn promise(self) -> &'static str {
        match self {
            Kind::Lost => "program-delivery",
            Kind::Stuck => "program-progress",
            Kind::Duplicate => "program-duplicates",
            Kind::Reordered => "program-order",
        }
    }
}

/// Where a record was lost.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "name", rename_all = "kebab-case")]
pub enum Cause {
    /// No Produce request had it.
    NotSent,
    /// The last attempt got this error, or no response.
    NotRetried {
        error: Option<String>,
    },
    /// A process of the program ended with this status soon after the last attempt had failed.
    Interrupted {
        status: String,
    },
    /// It was sent with acks=0.
    Unacknowledged,
    /// It was written in a transaction that was not committed.
    NotCommitted,
    LostAfterAcknowledgement {
        acks: Acks,
    },
    NotInSink,
    RemovedFromSink,
    /// The cluster lost it from the input topic.
    InputLost,
}

impl Cause {
    /// Whether the cluster, and not the program, lost the record: from the input or an output.
    pub fn is_of_cluster(&self) -> bool {
        matches!(self, Cause::LostAfterAcknowledgement { .. } | Cause::InputLost)
    }

    /// Without details that differ between two runs with the same failure.
    pub fn as_str(&self) -> &'static str {
        match self {
            Cause::NotSent => "not sent",
            Cause::NotRetried { .. } => "not retried",
            Cause::Interrupted { .. } => "not repeated after a restart",
            Cause::Unacknowledged => "sent with acks=0",
            Cause::NotCommitted => "transaction not committed",
            Cause::LostAfterAcknowledgement { .. } => "lost after its acknowledgement",
            Cause::NotInSink => "not written to the sink",
            Cause::RemovedFromSink => "removed from the sink",
            Cause::InputLost => "lost from the input",
        }
    }
}

/// The anomalies of one kind and cause in one output, from one fault to the next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    pub kind: Kind,
    pub cause: Option<Cause>,
    /// Broken, unknown or not promised.
    pub verdict: VerdictKind,
    /// Why the verdict is not broken.
    pub excuse: Option<String>,
    pub output: String,
    /// Its place in [`Report::faults`]; `None`: it precedes the first fault.
    pub fault: Option<usize>,
    pub count: u64,
    /// All of them, in ascending order.
    pub ids: Vec<u64>,
    /// When the first and the last of them were given to the input.
    pub sent_ms: Option<(u64, u64)>,
    /// The records whose offset the program committed before their output was acknowledged.
    pub committed_early: u64,
    /// When the last anomaly was first visible; `None`: only at the end of the run.
    pub at_ms: Option<u64>,
    /// Lines that the program wrote at that time.
    #[serde(default)]
    pub log: Vec<String>,
}

/// A single fault, or the faults of one recipe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Episode {
    pub name: String,
    pub from_ms: u64,
    /// When the healing of its last fault began.
    pub healed_ms: Option<u64>,
    /// All of its faults took effect.
    pub is_confirmed: bool,
}

/// What the program did from the beginning of one episode to that of the next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FaultResult {
    #[serde(flatten)]
    pub episode: Episode,
    /// The records that were sent in this time, and accepted.
    pub accepted: u64,
    /// Those of them that the input has acknowledged before the healing.
    pub accepted_before_healing: u64,
    pub lost: u64,
    pub duplicates: u64,
    pub reordered: u64,
    /// From the healing until further records of all keys had arrived; `None`: they never did.
    pub resume_ms: Option<u64>,
    /// The longest time that one of the accepted records took from the input to the outputs.
    pub delay_max_ms: Option<u64>,
    pub exits: u64,
}

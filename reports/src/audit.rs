//! The result of `highwater audit`: its data (`audit.json`), and its page, text and JUnit.
//!
//! The data names every topic. The other formats shorten long lists, and say by how much.

mod junit;
mod known_bugs;
mod page;
mod text;

pub use junit::junit;
pub use known_bugs::{Certainty, KnownBug, KnownBugs};
pub use page::render;
pub use text::text;

use crate::formatting::{counted, date, grouped};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The current value of [`Audit::schema`].
pub const SCHEMA: &str = "highwater/audit/1";

/// The risks of a running cluster at one time: the contents of `audit.json`.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Audit {
    /// [`SCHEMA`]
    pub schema: &'static str,
    pub wall_ms: i64,
    /// Its id, or its addresses if it has none.
    pub cluster: String,
    /// Its brokers, racks and controllers, in words.
    pub nodes: String,
    pub topics: u64,
    pub partitions: u64,
    pub status: Status,
    /// The answer to `--without`.
    pub without: Option<Maintenance>,
    /// Worst first; accepted ones last.
    pub findings: Vec<Finding>,
    pub known_bugs: KnownBugs,
    /// Every topic whose settings are known is in exactly one class. Weakest first.
    pub classes: Vec<Class>,
    /// What the audit should have read, and could not.
    pub not_audited: Vec<Named>,
    /// What no client can see, and what the audit assumes instead.
    pub assumptions: Vec<String>,
}

/// The overall result of an audit, or its answer to `--without`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// Everything was read, and there is no risk that the user has not accepted.
    Passed,
    Unknown,
    AtRisk,
}

/// What a risk leads to, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// Writes fail now.
    Failing,
    Loss,
    Outage,
    /// Consumers get records twice, not at all, or of aborted transactions.
    Anomaly,
    /// It causes another risk later.
    Latent,
}

/// One risk, with all that has it for the same reason.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Finding {
    pub rule: &'static str,
    pub severity: Severity,
    /// The failure and its result.
    pub risk: &'static str,
    /// The settings or the state that cause it.
    pub cause: String,
    /// Topics, or else nodes, settings or files.
    pub names: Vec<String>,
    /// The number of partitions with the risk; 0: it is not about existing topics.
    pub partitions: u64,
    pub fix: Vec<Step>,
    /// The user's reason for accepting it.
    pub accepted: Option<String>,
    /// `None`: no proof was requested.
    pub proof: Option<Proof>,
}

/// One step of the fix of a risk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// For a shell.
    Command(String),
    /// For a person.
    Instruction(String),
}

/// The result of an attempt to reproduce a risk or a known bug.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Proof {
    /// A twin showed the harm, and did not show it with the fix.
    pub is_proven: bool,
    /// The twin and its failure, or why there is no proof.
    pub because: String,
    pub runs: Vec<ProofRun>,
}

/// One run of a proof, with or without the fix.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct ProofRun {
    pub is_fixed: bool,
    pub result: String,
    /// Relative to the audit's page.
    pub report: String,
}

/// Topics with the same promise and the same smallest failures, each by its weakest partition.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Class {
    pub promise: String,
    pub loses_records: String,
    pub stops_writes: String,
    pub topics: Vec<String>,
}

/// A statement, and the topics or nodes that it is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Named {
    pub text: String,
    pub names: Vec<String>,
}

/// Whether nodes can be taken down now.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct Maintenance {
    pub nodes: Vec<i32>,
    pub status: Status,
    pub reasons: Vec<Named>,
}

impl Status {
    /// In words, for people; the JSON has other names.
    pub fn as_str(self) -> &'static str {
        match self {
            Status::Passed => "passed",
            Status::Unknown => "unknown",
            Status::AtRisk => "at risk",
        }
    }
}

impl Severity {
    fn as_str(self) -> &'static str {
        match self {
            Severity::Failing => "failing",
            Severity::Loss => "loss",
            Severity::Outage => "outage",
            Severity::Anomaly => "anomaly",
            Severity::Latent => "latent",
        }
    }
}

impl Audit {
    /// `3 risks (2 loss, 1 outage); 1 accepted`
    pub fn headline(&self) -> String {
        let open: Vec<_> =
            self.findings.iter().filter(|finding| finding.accepted.is_none()).collect();
        let kinds = open.chunk_by(|finding, next| finding.severity == next.severity);
        let kinds = kinds.map(|kind| format!("{} {}", kind.len(), kind[0].severity.as_str()));
        let kinds = kinds.collect::<Vec<_>>().join(", ");
        let accepted = self.findings.len() - open.len();
        let mut headline = match (open.len(), accepted) {
            (0, 0) => "no risk found".to_string(),
            (0, _) => "no open risk".to_string(),
            (count, _) => format!("{} ({kinds})", counted(count as u64, "risk", "risks")),
        };
        if accepted > 0 {
            headline += &format!("; {accepted} accepted");
        }
        headline.extend(self.known_bugs.headline().map(|bugs| format!("; {bugs}")));
        if !self.not_audited.is_empty() {
            headline += "; parts of the cluster were not audited";
        }
        headline
    }

    fn byline(&self) -> String {
        let topics = counted(self.topics, "topic", "topics");
        let partitions = counted(self.partitions, "partition", "partitions");
        format!("{topics} · {partitions} · {} · {}", self.nodes, date(self.wall_ms))
    }
}

impl Finding {
    /// `orders, payments (12 partitions)`
    fn scope(&self, names_max: usize) -> String {
        let names = listed(&self.names, names_max);
        match self.partitions {
            0 => names,
            count => format!("{names} ({})", counted(count, "partition", "partitions")),
        }
    }
}

impl Proof {
    fn word(&self) -> &'static str {
        if self.is_proven { "proven" } else { "not proven" }
    }
}

impl ProofRun {
    fn label(&self) -> &'static str {
        if self.is_fixed { "with the fix" } else { "as it is" }
    }
}

impl Named {
    /// A statement without names.
    pub fn plain(text: impl Into<String>) -> Named {
        Named { text: text.into(), names: Vec::new() }
    }

    fn line(&self, names_max: usize) -> String {
        match self.names.is_empty() {
            true => self.text.clone(),
            false => format!("{}: {}", listed(&self.names, names_max), self.text),
        }
    }
}

impl Maintenance {
    fn word(&self) -> &'static str {
        match self.status {
            Status::Passed => "yes",
            Status::Unknown => "unknown",
            Status::AtRisk => "no",
        }
    }

    fn headline(&self) -> String {
        let ids: Vec<String> = self.nodes.iter().map(i32::to_string).collect();
        let nodes = format!("node{} {}", if ids.len() == 1 { "" } else { "s" }, ids.join(", "));
        match self.status {
            Status::Passed => format!("{nodes} can be taken down now"),
            Status::Unknown => format!("it is not known whether {nodes} can be taken down now"),
            Status::AtRisk => format!("{nodes} cannot be taken down now"),
        }
    }
}

/// `a, b and 1,200 more`
pub fn listed(names: &[String], max: usize) -> String {
    match names.split_at_checked(max) {
        Some((first, rest @ [_, ..])) => {
            format!("{} and {} more", first.join(", "), grouped(rest.len() as u64))
        }
        _ => names.join(", "),
    }
}

//! The distinct failures of a run, by which searches tell whether they have seen one before.
//!
//! Each violation is compared with the [known bugs](Bug) by itself, so a known one
//! does not hide another of the same check. Nothing here changes a verdict.

mod evidence;
mod known;

use evidence::Evidence;
use known_bugs::Bug;
use model::finding::Kind;
use model::verdict::VerdictKind;
use reports::Violation;
use reports::facts::{Facts, ON_B};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use store::RunDir;
use store::run_record::RunRecord;

const LIVENESS: &str = "liveness";
const NOT_RETURNED: &str = "not-returned";

/// What is equal in two runs with the same failure. It has no names, times or counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Signature {
    pub promise: String,
    pub check: Option<String>,
    /// What removed lost records, what a partition lacks, or the exception that ended a node.
    pub cause: Option<String>,
    /// The id of the known finding that the evidence shows.
    pub known: Option<String>,
}

impl Signature {
    /// A known finding is one failure, whichever checks it fails.
    pub fn is_same_failure(&self, other: &Signature) -> bool {
        self == other || self.known.is_some() && self.known == other.known
    }
}

impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.promise)?;
        self.check.iter().try_for_each(|check| write!(f, ": {check}"))?;
        self.cause.iter().try_for_each(|cause| write!(f, " ({cause})"))
    }
}

/// The worst violation with one signature.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Failure {
    pub signature: Signature,
    pub summary: String,
    /// The best estimate of when it happened, in milliseconds since the run began.
    pub at_ms: Option<u64>,
    pub partition: Option<(String, i32)>,
}

impl Failure {
    pub(crate) fn known(&self) -> Option<&'static Bug> {
        known_bugs::by_id(self.signature.known.as_deref()?)
    }
}

/// The failures of a run, new ones first. There are none unless its verdict is broken.
pub fn failures(facts: &Facts, run: &RunDir) -> Vec<Failure> {
    let mut all = cluster_failures(facts, run);
    if let Some(b) = facts.cluster_b()
        && let Some(directory) = RunDir::with_file(&run.file(store::CLUSTER_B), "run.json")
    {
        for mut failure in cluster_failures(b, &directory) {
            failure.signature.promise.insert_str(0, ON_B);
            all.push(failure);
        }
    }
    all.sort_by_key(|failure| failure.signature.known.is_some());
    all
}

fn cluster_failures(facts: &Facts, run: &RunDir) -> Vec<Failure> {
    if facts.verdict.verdict != VerdictKind::Broken {
        return Vec::new();
    }
    let record: RunRecord = run.read_json("run.json").unwrap_or_default();
    let evidence = Evidence::read(facts, &record, run);
    let mut violations = reports::violations(facts);
    let unrecovered = unrecovered(facts, &record, &evidence);
    if !unrecovered.is_empty() {
        // They replace the violation of liveness that names no check.
        violations.retain(|violation| violation.promise != LIVENESS || violation.check.is_some());
    }
    violations.extend(unrecovered);
    distinct(&violations, &evidence)
}

/// One failure for each signature, from the first violation that has it.
fn distinct(violations: &[Violation], evidence: &Evidence) -> Vec<Failure> {
    let mut all: Vec<Failure> = Vec::new();
    for violation in violations {
        let known = known::recognise(violation, evidence)
            .or_else(|| known::recognise_consequence(violation, violations, evidence));
        let signature = Signature {
            promise: violation.promise.into(),
            check: violation.check.map(Into::into),
            cause: violation.cause.map(Into::into),
            known: known.map(|known| known.id.into()),
        };
        if all.iter().any(|failure| failure.signature.is_same_failure(&signature)) {
            continue;
        }
        let mut summary = violation.summary.clone();
        if known.is_none() {
            for similar in known::similar(violation, evidence) {
                summary += &format!(" Similar, but not shown by the evidence: {similar}.");
            }
        }
        let partition = violation.partition.map(|(topic, number)| (topic.into(), number as i32));
        all.push(Failure { signature, summary, at_ms: violation.at_ms, partition });
    }
    all
}

/// The nodes and partitions for which liveness is broken. They are no findings of the checker.
fn unrecovered<'a>(
    facts: &'a Facts,
    record: &'a RunRecord,
    evidence: &Evidence,
) -> Vec<Violation<'a>> {
    let mut broken =
        facts.verdict.promises.iter().filter(|promise| promise.verdict == VerdictKind::Broken);
    if !broken.any(|promise| promise.name == LIVENESS) {
        return Vec::new();
    }
    let unrecovered = &facts.verdict.unrecovered;
    let nodes = record.absent.iter().filter(|node| unrecovered.nodes.contains(&node.node));
    let nodes = nodes.map(|node| Violation {
        promise: LIVENESS,
        check: Some(NOT_RETURNED),
        cause: node.lines.iter().find_map(|line| exception(line)),
        summary: match node.lines.first() {
            Some(line) => format!("{}. Its log: {line}", node.because),
            None => format!("{}.", node.because),
        },
        at_ms: evidence
            .faults
            .iter()
            .find(|fault| Some(fault.id) == node.fault)
            .and_then(|fault| fault.asked_ms),
        ..Violation::default()
    });
    let check = Kind::NeverRecovered.as_str();
    let logs = unrecovered.logs.iter().map(|log| {
        let partition = log.partition.as_ref().map(|(topic, number)| (topic.as_str(), *number));
        let states = partition.map(|partition| evidence.states(partition)).unwrap_or_default();
        let states_since_isr_shrank =
            states.iter().rev().take_while(|state| state.isr.len() < state.replicas.len());
        Violation {
            promise: LIVENESS,
            check: Some(check),
            cause: log.leader.map(|id| if id < 0 { "no leader" } else { "shrunk ISR" }),
            summary: format!("{}.", log.because),
            at_ms: states_since_isr_shrank.map(|state| state.at_ms).min(),
            partition,
            ..Violation::default()
        }
    });
    nodes.chain(logs).collect()
}

/// The class in the first line of a Java stack trace, without its package.
fn exception(line: &str) -> Option<&str> {
    let (_, class) = line.split([':', ' ']).next()?.rsplit_once('.')?;
    (class.ends_with("Exception") || class.ends_with("Error")).then_some(class)
}

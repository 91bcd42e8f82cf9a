//! The findings of a run in the order in which reports show them.

use model::finding::{Finding, Kind};
use model::verdict::Verdict;

/// A finding that the page shows.
pub struct ShownFinding<'a> {
    pub check: &'a str,
    /// Its number among the findings of the check, from 1.
    pub number: usize,
    pub finding: &'a Finding,
}

/// All findings, worst first. Anomalies that Kafka allows are none.
pub fn worst_findings(verdict: &Verdict) -> Vec<ShownFinding<'_>> {
    let mut findings = Vec::new();
    for check in verdict.checks.iter().filter(|check| check.has_anomalies()) {
        let numbered = (1..).zip(&check.findings);
        findings.extend(numbered.map(|(number, finding)| ShownFinding {
            check: &check.name,
            number,
            finding,
        }));
    }
    let order = |finding: &Finding| (severity(finding.kind), std::cmp::Reverse(finding.count));
    findings.sort_by_key(|shown| order(shown.finding));
    findings
}

/// The order of findings in the page, worst first.
fn severity(kind: Kind) -> u8 {
    match kind {
        Kind::LostWrite => 0,
        Kind::LostCommit => 1,
        Kind::Skipped | Kind::WrongState | Kind::ShareNotProcessed => 2,
        Kind::ReadThenLost => 3,
        Kind::TornTransaction => 4,
        Kind::StaleEpochWrite => 5,
        Kind::ReplicaDivergence => 6,
        Kind::Corrupted => 7,
        Kind::Phantom => 8,
        Kind::InconsistentOffsets => 9,
        Kind::Resurrected => 10,
        Kind::G1a => 11,
        Kind::G1b => 12,
        Kind::G1c => 13,
        Kind::G1cProcess => 14,
        Kind::G1cRealtime => 15,
        Kind::PrecommittedRead => 16,
        Kind::Reappeared => 17,
        Kind::Duplicate => 18,
        Kind::Repeated | Kind::ShareDeliveredAgain => 19,
        Kind::DoubleOwner => 20,
        Kind::CommitRegression => 21,
        Kind::NeverRecovered => 22,
        Kind::Stuck => 23,
        Kind::Reordered => 24,
        Kind::Unseen => 25,
        Kind::G0 => 26,
        Kind::G0Process => 27,
        Kind::G0Realtime => 28,
        Kind::NonmonotonicSend => 29,
        Kind::IntNonmonotonicSend => 30,
        Kind::PollSkip | Kind::WrongOffsetForTime => 31,
        Kind::IntPollSkip => 32,
        Kind::NonmonotonicPoll => 33,
        Kind::IntNonmonotonicPoll => 34,
        Kind::IntSendSkip => 35,
    }
}

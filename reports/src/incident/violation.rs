//! What broke the promises of a run, as data: for telling one failure from another.
//!
//! Every broken promise has a violation, unless all its findings are symptoms of a loss.

use super::loss::{Cause, Loss, is_symptom_of_truncation};
use super::{Incident, cluster_incidents, promise_of};
use crate::facts::{Facts, Mirror, ON_B};
use model::finding::{Finding, Kind};
use model::history::Phase;
use model::loss_timeline::{ElectedFrom, LossTimeline};
use model::verdict::{Promise, VerdictKind};

/// One finding of a broken promise, or what broke it without a listed finding.
#[derive(Clone, Debug, Default)]
pub struct Violation<'a> {
    pub promise: &'a str,
    pub check: Option<&'a str>,
    /// What removed lost records, or why the cluster has not recovered.
    pub cause: Option<&'a str>,
    pub summary: String,
    /// The best estimate of when it happened, in milliseconds since the run began.
    pub at_ms: Option<u64>,
    pub partition: Option<(&'a str, u32)>,
    pub finding: Option<&'a Finding>,
    pub timeline: Option<&'a LossTimeline>,
}

/// The violations of a cluster and of its mirror, worst first. Cluster B has facts of its own.
pub fn violations(facts: &Facts) -> Vec<Violation<'_>> {
    let (incidents, allowed): (Vec<_>, Vec<_>) = cluster_incidents(facts)
        .into_iter()
        .partition(|violation| violation.verdict == VerdictKind::Broken);
    let mut losses: Vec<&Loss> = incidents.iter().flat_map(|incident| &incident.losses).collect();
    if !losses.is_empty() {
        // One election can break the promise in some partitions, and be allowed in others.
        losses.extend(allowed.iter().flat_map(|incident| &incident.losses));
    }
    let mut all = Vec::new();
    for incident in &incidents {
        all.extend(match incident.lost {
            0 => finding_violations(facts, incident, &losses),
            _ => loss_violations(facts, incident),
        });
    }
    let findings = || incidents.iter().flat_map(|incident| &incident.findings);
    for promise in &facts.verdict.promises {
        let is_listed = all.iter().any(|violation| violation.promise == promise.name)
            || findings().any(|shown| promise.checks.iter().any(|check| check == shown.check));
        if promise.verdict == VerdictKind::Broken && !is_listed && !promise.name.starts_with(ON_B) {
            all.extend(promise_violations(facts, promise));
        }
    }
    all
}

fn loss_violations<'a>(facts: &'a Facts, incident: &Incident<'a>) -> Vec<Violation<'a>> {
    let violation_of = |loss: Option<&Loss<'a>>, finding: Option<&'a Finding>| Violation {
        promise: "durability",
        check: Some(Kind::LostWrite.as_str()),
        cause: loss.and_then(cause),
        summary: format!("{}. {}", incident.title, incident.why),
        at_ms: loss
            .map(|loss| loss.election_ms().unwrap_or(loss.times_ms().1))
            .or_else(|| finding?.last_ack_ms),
        partition: loss
            .map(|loss| (loss.main().topic.as_str(), loss.main().log.partition))
            .or(finding.map(partition)),
        finding,
        timeline: loss.map(Loss::main),
    };
    let findings = incident.findings.iter().map(|shown| shown.finding);
    let mut all: Vec<Violation> = findings
        .filter(|finding| finding.kind == Kind::LostWrite)
        .map(|finding| {
            violation_of(incident.losses.iter().find(|loss| loss.contains(finding)), Some(finding))
        })
        .collect();
    if all.is_empty() || has_unlisted(facts, Kind::LostWrite) {
        all.extend(incident.losses.iter().map(|loss| violation_of(Some(loss), None)));
        all.extend(incident.losses.is_empty().then(|| violation_of(None, None)));
    }
    all
}

fn cause(loss: &Loss) -> Option<&'static str> {
    let from = loss.election.as_ref().and_then(|election| election.from);
    Some(match loss.cause() {
        Cause::Inferred => "inferred acknowledgement",
        Cause::Destroyed => "destroyed copy",
        Cause::UncleanElection => "unclean election",
        Cause::LeaderChange if from == Some(ElectedFrom::Elr) => "election from the ELR",
        Cause::LeaderChange => "leader change",
        Cause::LogStart => "log start offset",
        Cause::Overwritten => "overwritten",
        Cause::Aborted => "abort marker",
        Cause::Unacknowledged | Cause::Unexplained | Cause::Untraced => return None,
    })
}

fn finding_violations<'a>(
    facts: &'a Facts,
    incident: &Incident<'a>,
    losses: &[&Loss],
) -> Vec<Violation<'a>> {
    let mut all = Vec::new();
    for finding in incident.findings.iter().map(|shown| shown.finding) {
        let Some(promise) = promise_of(facts, finding.kind) else { continue };
        if losses.iter().any(|loss| is_torn_by(finding, loss) || is_truncated_by(finding, loss)) {
            continue;
        }
        let violation = Violation {
            promise: &promise.name,
            check: Some(finding.kind.as_str()),
            summary: finding.because.clone(),
            at_ms: time_ms(facts, finding),
            partition: Some(partition(finding)),
            ..Violation::default()
        };
        all.push(Violation { finding: Some(finding), ..violation.clone() });
        // Findings beyond the checker's limit may have another cause.
        all.extend(has_unlisted(facts, finding.kind).then_some(violation));
    }
    all
}

fn is_torn_by(finding: &Finding, loss: &Loss) -> bool {
    let is_within =
        |(first, last)| finding.first_offset >= Some(first) && finding.last_offset <= Some(last);
    finding.kind == Kind::TornTransaction
        && finding.log == loss.main().log
        && loss.offsets().is_some_and(is_within)
}

/// An election also truncates records that were read and not acknowledged, above the lost ones.
/// A group then commits its position in the shorter log.
fn is_truncated_by(finding: &Finding, loss: &Loss) -> bool {
    let end = loss.election.as_ref().and_then(|election| election.log_end_offset);
    (is_symptom_of_truncation(finding.kind) || finding.kind == Kind::CommitRegression)
        && finding.log == loss.main().log
        && end.is_some_and(|end| finding.last_offset >= Some(end))
}

fn has_unlisted(facts: &Facts, kind: Kind) -> bool {
    let mut checks = facts.verdict.checks.iter().filter(|check| check.name == kind.as_str());
    checks
        .any(|check| check.findings.iter().map(|finding| finding.count).sum::<u64>() < check.count)
}

fn partition(finding: &Finding) -> (&str, u32) {
    (&finding.topic, finding.log.partition)
}

/// The last operation of a finding before healing: the final reads say nothing about its time.
fn time_ms(facts: &Facts, finding: &Finding) -> Option<u64> {
    let healing = facts.series.phases.iter().find(|(phase, _)| *phase == Phase::Heal);
    let times = finding.evidence.iter().map(|operation| operation.at_ms);
    times.filter(|at_ms| healing.is_none_or(|(_, heal_ms)| at_ms < heal_ms)).max()
}

/// Of a promise without findings of the cluster's checker.
fn promise_violations<'a>(facts: &'a Facts, promise: &'a Promise) -> Vec<Violation<'a>> {
    let whole = Violation {
        promise: &promise.name,
        summary: promise.because.clone(),
        ..Violation::default()
    };
    if let Some(report) = &facts.program {
        let is_own = |finding: &&program_checker::report::Finding| {
            finding.verdict == VerdictKind::Broken && finding.kind.promise() == promise.name
        };
        let violation = |finding: &'a program_checker::report::Finding| Violation {
            check: Some(finding.kind.as_str()),
            cause: finding.cause.as_ref().map(|cause| cause.as_str()),
            summary: format!("{}.", super::program::title(report, finding)),
            at_ms: finding.fault.map(|fault| report.faults[fault].episode.from_ms),
            ..whole.clone()
        };
        let own = Vec::from_iter(report.findings.iter().filter(is_own).map(violation));
        return if own.is_empty() { vec![whole] } else { own };
    }
    let of_mirror: Vec<Violation> = (facts.mirror.iter())
        .flat_map(|mirror| &mirror.report.findings)
        .filter(|finding| finding.verdict == VerdictKind::Broken)
        .filter(|finding| promise.checks.iter().any(|check| check == finding.kind.as_str()))
        .map(|finding| Violation {
            check: Some(finding.kind.as_str()),
            summary: Mirror::describe(finding),
            at_ms: finding.at_ms,
            ..whole.clone()
        })
        .collect();
    if of_mirror.is_empty() { vec![whole] } else { of_mirror }
}

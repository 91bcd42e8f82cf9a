//! Audits a running cluster: which failures would lose acknowledged records or stop writes.
//!
//! [`read`] takes a [`Snapshot`] with requests that only describe. All else is a function of it:
//! the `rules` find risks in the `layout` of each partition, each with its `fix` and with the
//! [`twin`] that can prove it; `classes` states each topic's promise; `maintenance` answers
//! `--without`; `bugs` lists the known bugs that apply.
//!
//! Guarantees: copies are counted by [`judge::guarantee`], as in a verdict. What could not be read
//! is named, and the audit then does not pass.

mod accepted;
mod bugs;
pub mod changes;
mod classes;
mod fix;
mod layout;
mod maintenance;
mod reading;
mod risk;
mod rules;
mod scope;
mod snapshot;
#[cfg(test)]
mod tests;
pub mod twin;

pub use accepted::Accepted;
pub use bugs::check_release;
pub use fix::Commands;
pub use maintenance::{Without, maintenance};
pub use reading::read;
pub use snapshot::{Application, Snapshot, Source};

use model::verdict::VerdictKind;
use reports::audit::{Audit, Finding, Named, SCHEMA, Status};
use twin::Twin;

/// What the user adds to the snapshot.
#[derive(Default)]
pub struct Question {
    pub application: Application,
    pub accepted: Accepted,
    /// The nodes and racks that the user wants to take down.
    pub without: Vec<Without>,
    pub source: Option<Source>,
    /// The brokers' release. [`check_release`] compares it with what they report.
    pub release: Option<known_bugs::Release>,
    pub fails_on_known_bugs: bool,
}

/// An audit, with what is needed to fix and to prove its findings.
pub struct Answer {
    pub audit: Audit,
    /// For each finding its twin, or why there is none.
    pub twins: Vec<Result<Twin, &'static str>>,
    /// The names and contents of the files that the fixes use.
    pub files: Vec<(String, String)>,
}

/// An audit passes only with a broker that has described the cluster, and without a risk or a gap:
/// a part of the cluster that was not audited.
fn status(snapshot: &Snapshot, has_risk: bool, gaps: &[Named]) -> Status {
    let mut parts = Vec::from_iter(snapshot.live_brokers().map(|_| VerdictKind::Held));
    if !gaps.is_empty() {
        parts.push(VerdictKind::Unknown);
    }
    if has_risk {
        parts.push(VerdictKind::Broken);
    }
    match VerdictKind::worst(parts) {
        VerdictKind::Held => Status::Passed,
        VerdictKind::Unknown => Status::Unknown,
        VerdictKind::Broken | VerdictKind::NotPromised => Status::AtRisk,
    }
}

/// The audit, without the answer about [`maintenance()`] and without proofs.
pub fn answer(snapshot: &Snapshot, question: &Question, commands: &Commands) -> Answer {
    let copy_risks =
        question.source.iter().flat_map(|source| rules::copies::risks(snapshot, source));
    let risks = rules::all(snapshot, &question.application).into_iter().chain(copy_risks);
    let mut risks: Vec<_> = risks.flat_map(|risk| question.accepted.split(risk)).collect();
    // Open risks come before accepted ones, and the worst are first.
    risks.sort_by_key(|(accepted, risk)| (accepted.is_some(), risk.rule.severity(), risk.rule));
    let twins = risks.iter().map(|(_, risk)| risk.twin.clone()).collect();
    let mut fixes = fix::Writer::new(snapshot, commands);
    let findings = risks.into_iter().map(|(accepted, risk)| Finding {
        rule: risk.rule.name(),
        severity: risk.rule.severity(),
        risk: risk.rule.risk(),
        fix: fixes.steps(&risk),
        partitions: risk.subjects.values().map(|partitions| partitions.len() as u64).sum(),
        cause: risk.cause,
        names: risk.subjects.into_keys().collect(),
        accepted,
        proof: None,
    });
    let findings: Vec<Finding> = findings.collect();
    let mut not_audited = scope::not_audited(snapshot);
    if let Some(source) = &question.source {
        not_audited.extend(rules::copies::gap(snapshot, source));
    }
    let mut has_risk = findings.iter().any(|finding| finding.accepted.is_none());
    let known_bugs = bugs::applying(snapshot, question);
    if known_bugs.fails_audit {
        has_risk |= known_bugs.open().next().is_some();
        if known_bugs.gap.is_some() {
            not_audited.push(Named::plain(format!("the known bugs of {}", known_bugs.software)));
        }
    }
    let status = status(snapshot, has_risk, &not_audited);
    let audit = Audit {
        schema: SCHEMA,
        wall_ms: snapshot.wall_ms,
        cluster: snapshot.cluster.clone(),
        nodes: scope::nodes(snapshot),
        topics: snapshot.topics.len() as u64,
        partitions: snapshot.topics.iter().map(|topic| topic.partitions.len() as u64).sum(),
        status,
        without: None,
        findings,
        known_bugs,
        classes: classes::classify(snapshot, question.application.acks()),
        not_audited,
        assumptions: scope::assumptions(snapshot, &question.application),
    };
    Answer { audit, twins, files: fixes.files }
}

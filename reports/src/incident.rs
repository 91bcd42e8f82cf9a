//! Groups the findings of a run into incidents: lost records by their cause, other findings by
//! their promise.
//!
//! Every lost record and every finding is in exactly one incident. The verdict of an incident is
//! the judge's. A cause that the nodes' files do not prove is presented as an observation.

mod cycle;
mod drawing;
mod loss;
mod loss_timeline;
mod mirror;
pub(crate) mod page;
mod prevention;
mod program;
mod prose;
pub(crate) mod violation;

pub(crate) use prevention::Prevention;

use crate::count::Count;
use crate::facts::{Facts, REPORT_OF_B};
use crate::findings::{ShownFinding, worst_findings};
use loss::{Cause, Loss};
use model::finding::{Finding, Kind};
use model::verdict::{Promise, VerdictKind};
use std::cmp::Reverse;
use std::collections::BTreeMap;

pub(crate) struct Incident<'a> {
    pub verdict: VerdictKind,
    /// The number of lost records; 0: it is about other anomalies.
    pub lost: u64,
    pub title: String,
    /// The cause in one sentence.
    pub why: String,
    pub paragraph: String,
    pub prevention: Prevention,
    /// Of the mirror: the findings besides that of the paragraph.
    further: Vec<String>,
    /// Of the program: what it printed at that time.
    pub log: Vec<String>,
    /// The paragraph and the drawing are about the first one.
    losses: Vec<Loss<'a>>,
    /// Worst first.
    findings: Vec<ShownFinding<'a>>,
}

/// The incidents of a run, worst first.
pub(crate) fn incidents(facts: &Facts) -> Vec<Incident<'_>> {
    if let Some(report) = &facts.program {
        let mut all: Vec<Incident> = program::incidents(facts, report);
        all.extend(cluster_incidents(facts));
        all.sort_by_key(|incident| Reverse((incident.verdict, incident.lost)));
        return all;
    }
    let Some(mirror) = &facts.mirror else { return cluster_incidents(facts) };
    let of_a = cluster_incidents(facts).into_iter().map(|incident| incident.on("A"));
    let of_b = mirror.b.iter().flat_map(cluster_incidents).map(|incident| Incident {
        paragraph: format!("{}\nThe proof is in {REPORT_OF_B}.", incident.paragraph),
        losses: Vec::new(),
        findings: Vec::new(),
        ..incident.on("B")
    });
    let mut all = mirror::incidents(facts, mirror);
    all.extend(of_a.chain(of_b));
    all.sort_by_key(|incident| Reverse((incident.verdict, incident.lost)));
    all
}

impl Incident<'_> {
    fn on(self, cluster: &str) -> Self {
        let named = |text: &str| format!("Cluster {cluster}: {text}");
        Incident { title: named(&self.title), why: named(&self.why), ..self }
    }
}

fn cluster_incidents(facts: &Facts) -> Vec<Incident<'_>> {
    let mut incidents = loss_incidents(facts);
    let mut others: BTreeMap<&str, Vec<ShownFinding>> = BTreeMap::new();
    for shown in worst_findings(&facts.verdict) {
        let promise = promise_of(facts, shown.finding.kind);
        match position_of(shown.finding, promise, &incidents) {
            Some(index) => incidents[index].findings.push(shown),
            None => others
                .entry(promise.map_or(shown.check, |promise| &promise.name))
                .or_default()
                .push(shown),
        }
    }
    incidents.extend(others.into_values().map(|findings| incident_from_findings(facts, findings)));
    incidents.sort_by_key(|incident| Reverse((incident.verdict, incident.lost)));
    incidents
}

/// One incident for each cause and verdict. Records without a loss timeline come last.
fn loss_incidents(facts: &Facts) -> Vec<Incident<'_>> {
    let mut groups: BTreeMap<(Cause, VerdictKind), Vec<Loss>> = BTreeMap::new();
    let mut untraced = Count::lost(&facts.verdict).lower_bound();
    let mut missing = facts.verdict.counts.unacknowledged_missing;
    for loss in loss::losses(facts) {
        untraced = untraced.saturating_sub(loss.count());
        groups.entry((loss.cause(), loss.verdict)).or_default().push(loss);
    }
    // With acks=0 the cause is known without a loss timeline.
    let unacknowledged =
        groups.remove(&(Cause::Unacknowledged, VerdictKind::NotPromised)).unwrap_or_default();
    missing = missing.max(total(&unacknowledged));
    untraced = untraced.saturating_sub(missing - total(&unacknowledged));
    let traced = groups
        .into_iter()
        .map(|((cause, verdict), losses)| (cause, verdict, total(&losses), losses));
    let all = traced.chain([
        (Cause::Unacknowledged, VerdictKind::NotPromised, missing, unacknowledged),
        (Cause::Untraced, durability(facts), untraced, Vec::new()),
    ]);
    all.filter(|(_, _, lost, _)| *lost > 0)
        .map(|(cause, verdict, lost, losses)| Incident {
            verdict,
            lost,
            title: prose::title(cause, lost, &losses),
            why: prose::why(facts, cause, &losses),
            paragraph: prose::paragraph(facts, cause, lost, &losses),
            prevention: prevention::for_losses(facts, verdict, cause, &losses),
            further: Vec::new(),
            log: Vec::new(),
            losses,
            findings: Vec::new(),
        })
        .collect()
}

fn total(losses: &[Loss]) -> u64 {
    losses.iter().map(Loss::count).sum()
}

/// The verdict on all losses together.
fn durability(facts: &Facts) -> VerdictKind {
    let promise = facts.verdict.promises.iter().find(|promise| promise.name == "durability");
    promise.map_or(VerdictKind::Unknown, |promise| promise.verdict)
}

/// Unseen records may be late, whatever the verdict on the lost ones is.
fn promise_of(facts: &Facts, kind: Kind) -> Option<&Promise> {
    let judges = |promise: &&Promise| promise.checks.iter().any(|check| check == kind.as_str());
    facts.verdict.promises.iter().find(judges).filter(|_| kind != Kind::Unseen)
}

/// The loss that a finding is a part or a symptom of. A loss never hides a promise with a worse
/// verdict.
fn position_of(
    finding: &Finding,
    promise: Option<&Promise>,
    incidents: &[Incident],
) -> Option<usize> {
    if finding.kind == Kind::LostWrite {
        let has = |incident: &Incident| incident.losses.iter().any(|loss| loss.contains(finding));
        return incidents.iter().position(has).or(incidents.len().checked_sub(1));
    }
    let verdict = promise?.verdict;
    incidents.iter().position(|incident| {
        verdict <= incident.verdict && incident.losses.iter().any(|loss| loss.has_symptom(finding))
    })
}

/// The findings of one promise that belong to no loss. There is at least one.
fn incident_from_findings<'a>(facts: &Facts, findings: Vec<ShownFinding<'a>>) -> Incident<'a> {
    let worst = findings[0].finding;
    let promise = promise_of(facts, worst.kind);
    let verdict = promise.map_or(VerdictKind::Unknown, |promise| promise.verdict);
    let counts = counts_by_kind(facts, findings.iter());
    let why = format!("Found {counts}.");
    let (name, about) = (worst.kind.as_str(), worst.kind.about());
    let example = match findings.len() {
        1 => String::new(),
        count => format!("One of {count} findings: "),
    };
    Incident {
        verdict,
        lost: 0,
        title: format!("{}: {counts}", promise.map_or("Not decided", |promise| &promise.name)),
        paragraph: format!("“{name}” means: {about}. {example}{}", worst.because),
        why,
        prevention: prevention::for_finding(facts, verdict, worst, promise),
        further: Vec::new(),
        log: Vec::new(),
        losses: Vec::new(),
        findings,
    }
}

/// `12 × duplicate, 3 × reordered`. The checker limits the number of findings, so their sum may be
/// a lower bound.
fn counts_by_kind<'a>(
    facts: &Facts,
    findings: impl Iterator<Item = &'a ShownFinding<'a>>,
) -> String {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for shown in findings {
        *counts.entry(shown.check).or_default() += shown.finding.count;
    }
    let each = facts.verdict.checks.iter().filter_map(|check| {
        let count = counts.get(check.name.as_str())?;
        let listed: u64 = check.findings.iter().map(|finding| finding.count).sum();
        Some(format!("{} × {}", Count::new(*count, listed >= check.count), check.name))
    });
    each.collect::<Vec<_>>().join(", ")
}

//! What the result of a run means for a comparison.

use super::course::{self, phase_start_ms};
use model::finding::Kind;
use model::history::Phase;
use model::outage_incident::{Operation, OutagePhase};
use model::outages::Outages;
use model::verdict::{Promise, VerdictKind};
use program_checker::report::Report;
use reports::compare::{Outcome, Trial};
use reports::count::Count;
use reports::facts::Facts;
use runner::Finished;
use std::path::Path;

/// The trial that a run amounts to. Its report is named relative to the comparison's `directory`.
pub fn from_run(finished: &Finished, directory: &Path) -> Trial {
    let (facts, verdict) = (&finished.facts, &finished.facts.verdict);
    let mirror = facts.mirror.as_ref().map(|mirror| mirror.figures());
    let copied_again = Count::Known(mirror.and_then(|figures| figures.duplicates).unwrap_or(0));
    let duplicates =
        facts.sites().map(|(_, site)| Count::from_check(&site.verdict, Kind::Duplicate));
    let counts = facts.sites().map(|(_, site)| &site.verdict.counts);
    let is_real_test =
        promise(facts, "real-test").is_some_and(|promise| promise.verdict == VerdictKind::Held);
    // Unless the run was a real test, the fault may not have happened: a count is a lower bound.
    let qualified = |count: Count| match count.lower_bound() {
        _ if is_real_test => count,
        0 => Count::Unknown,
        least => Count::AtLeast(least),
    };
    let lost = qualified(facts.lost());
    let skipped = Count::from_check(verdict, Kind::Skipped);
    let has_skipped = lost == Count::Known(0) && skipped.lower_bound() > 0;
    let outcome = match lost {
        _ if has_skipped => Outcome::Skipped,
        _ if has_lost_a_log(&finished.facts) => Outcome::LogLost,
        _ if verdict.faults.iter().any(nemesis::operator::is_by_operator) => Outcome::NeedsOperator,
        Count::Unknown => Outcome::Unknown,
        Count::Known(0) => Outcome::NoLoss,
        _ => Outcome::TailLost,
    };
    let (kind, because) = judge(facts, has_skipped);
    let longest = |outages: &Option<Outages>| {
        outages.as_ref().filter(|_| is_real_test).map(Outages::longest_ms)
    };
    let page = finished.run.file("report.html");
    let trial = Trial {
        verdict: kind,
        because,
        outcome,
        reported: counts.map(|counts| counts.ok + counts.unacknowledged).sum(),
        lost: if has_skipped { skipped } else { lost },
        duplicates: qualified(duplicates.chain([copied_again]).sum()),
        outage_ms: longest(&verdict.availability.writes),
        read_outage_ms: longest(&verdict.availability.reads),
        metadata_outage_ms: longest(&verdict.availability.metadata),
        longest_phase: longest_phase(facts).filter(|_| is_real_test),
        course: course::measure(&finished.facts, &finished.record.brokers),
        mirror: mirror.map(|figures| if is_real_test { figures } else { Default::default() }),
        program: None,
        report: page.strip_prefix(directory).unwrap_or(&page).display().to_string(),
    };
    match &facts.program {
        Some(report) => with_program(trial, facts, report),
        None => trial,
    }
}

fn promise<'a>(facts: &'a Facts, name: &str) -> Option<&'a Promise> {
    facts.verdict.promises.iter().find(|promise| promise.name == name)
}

/// The verdict of a trial, with its reason. Unless the run is unknown or broken, the promise about
/// the skipped or lost records decides.
fn judge(facts: &Facts, has_skipped: bool) -> (VerdictKind, String) {
    let decisive = match facts.verdict.verdict {
        VerdictKind::Unknown | VerdictKind::Broken => None,
        _ if has_skipped => promise(facts, "processing"),
        _ if facts.mirror.is_some() => None,
        _ => promise(facts, "durability"),
    };
    let (kind, because) = match decisive {
        Some(promise) => (promise.verdict, promise.because.clone()),
        None => (facts.verdict.verdict, facts.verdict.because.clone()),
    };
    if has_skipped && kind == VerdictKind::Held {
        return (VerdictKind::NotPromised, because);
    }
    (kind, because)
}

/// The trial with the figures of the user's program in place of those of highwater's clients.
fn with_program(trial: Trial, facts: &Facts, report: &Report) -> Trial {
    let (verdict, faults) = (&facts.verdict, &report.faults);
    let is_conclusive = report.is_complete && verdict.verdict != VerdictKind::Unknown;
    let duplicates = facts.program_count(program_checker::report::Kind::Duplicate);
    let resume_ms = faults.iter().map(|fault| fault.resume_ms).collect::<Option<Vec<_>>>();
    Trial {
        verdict: verdict.verdict,
        because: verdict.because.clone(),
        reported: report.accepted,
        duplicates: duplicates.unwrap_or(Count::Unknown),
        outage_ms: resume_ms.and_then(|all| all.into_iter().max()).filter(|_| is_conclusive),
        longest_phase: None,
        course: None,
        program: Some(if is_conclusive { faults.clone() } else { Vec::new() }),
        ..trial
    }
}

/// The longest phase of the longest outage of writes.
fn longest_phase(facts: &Facts) -> Option<OutagePhase> {
    let incidents = facts.verdict.availability.incidents.iter();
    let write_outages = incidents.filter(|incident| incident.operation == Operation::Write);
    write_outages.max_by_key(|incident| incident.length_ms())?.longest_phase().cloned()
}

/// Whether a partition lost its log from offset 0. Records that were sent with acks=0 have no
/// offsets, so a loss that spans the whole baseline counts too.
fn has_lost_a_log(facts: &Facts) -> bool {
    let mut findings = facts.verdict.checks.iter().flat_map(|check| &check.findings);
    if findings.any(|finding| finding.kind == Kind::LostWrite && finding.first_offset == Some(0)) {
        return true;
    }
    if facts.verdict.counts.ok > 0 {
        return false;
    }
    let Some(baseline_ms) = phase_start_ms(facts, Phase::Baseline) else { return false };
    let Some(faults_ms) = phase_start_ms(facts, Phase::Faults) else { return false };
    let early_ms = baseline_ms + 500;
    // After a short baseline, a lost tail would look the same.
    if faults_ms < early_ms + 1_000 {
        return false;
    }
    let mut losses = facts.verdict.losses.iter();
    losses.any(|window| window.first_ack_ms <= early_ms && window.last_ack_ms + 1_000 >= faults_ms)
}

//! `report.html`: the report of one run in a single file.

use crate::answer::Answer;
use crate::count::Count;
use crate::facts::{Excerpt, Facts, Metrics, RunInfo};
use crate::outages::{self, OutageRow};
use crate::settings::{self, Settings};
use crate::{formatting, incident, timeline};
use askama::Template;
use model::finding::{CheckVerdict, Finding, Kind};
use model::settings::{ConsumerSettings, ProducerSettings, TopicSettings};
use model::verdict::{Recovery, Verdict, VerdictKind};
use std::borrow::Borrow;
use std::collections::BTreeMap;

/// The maximum number of findings with the operations near them.
pub const NEARBY_MAX: usize = 20;
/// The maximum number of recoveries in the page.
const RECOVERIES_MAX: usize = 300;
/// The error budget of a month of 30 days at 99.9 %, in milliseconds.
const BUDGET_MS: f64 = 30.0 * 86_400_000.0 * 0.001;

pub(crate) const STYLE: &str = include_str!("../templates/style.css");
pub(crate) const INCIDENTS_STYLE: &str = include_str!("../templates/incidents.css");

/// Renders the page.
pub fn render(facts: &Facts) -> String {
    let verdict = &facts.verdict;
    let incidents = incident::incidents(facts);
    let recoveries = verdict.recoveries.iter().collect();
    let recoveries =
        formatting::largest(recoveries, RECOVERIES_MAX, |recovery: &&Recovery| recovery.pause_ms);
    let page = Page {
        style: STYLE,
        info: &facts.info,
        v: verdict,
        duplicates: Count::of(verdict, Kind::Duplicate),
        answer: Answer::of(facts, &incidents),
        incidents: incident::page::render(facts, &incidents),
        outages: outages::rows(verdict),
        unknown_checks: verdict
            .checks
            .iter()
            .filter(|c| c.verdict == CheckVerdict::Unknown)
            .map(|c| c.name.as_str())
            .collect(),
        timeline: timeline::Timeline::of(facts),
        recoveries: recoveries.into_iter().map(|recovery| recovery_view(facts, recovery)).collect(),
        metrics: &facts.metrics,
        errors: facts.errors.iter().collect(),
        excerpts: &facts.excerpts,
        topics: &facts.topics,
        producer: facts.producers.first(),
        consumer: facts.consumers.first(),
        settings: settings::table(&facts.brokers),
        files: &facts.files,
    };
    page.render().expect("writing into a string does not fail")
}

#[derive(Template)]
#[template(path = "report.html")]
struct Page<'a> {
    style: &'a str,
    info: &'a RunInfo,
    v: &'a Verdict,
    duplicates: Count,
    answer: Answer,
    incidents: String,
    outages: Vec<OutageRow<'a>>,
    unknown_checks: Vec<&'a str>,
    timeline: timeline::Timeline,
    recoveries: Vec<RecoveryView<'a>>,
    metrics: &'a Metrics,
    errors: Vec<(&'a String, &'a u64)>,
    excerpts: &'a [Excerpt],
    topics: &'a BTreeMap<String, TopicSettings>,
    producer: Option<&'a ProducerSettings>,
    consumer: Option<&'a ConsumerSettings>,
    settings: Settings<'a>,
    files: &'a [(String, String)],
}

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

struct RecoveryView<'a> {
    recovery: &'a Recovery,
    name: String,
    on: String,
    recovered: String,
    full_isr: String,
    budget: String,
}

/// The CSS class of a verdict.
pub(crate) fn class_of(verdict: impl Borrow<VerdictKind>) -> &'static str {
    match verdict.borrow() {
        VerdictKind::Held => "held",
        VerdictKind::Broken => "broken",
        VerdictKind::Unknown => "unknown",
        VerdictKind::NotPromised => "not-promised",
    }
}

pub(crate) fn check_word(verdict: impl Borrow<CheckVerdict>) -> &'static str {
    match verdict.borrow() {
        CheckVerdict::Valid => "valid",
        CheckVerdict::Invalid => "invalid",
        CheckVerdict::Unknown => "unknown",
    }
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
        Kind::PollSkip => 31,
        Kind::IntPollSkip => 32,
        Kind::NonmonotonicPoll => 33,
        Kind::IntNonmonotonicPoll => 34,
        Kind::IntSendSkip => 35,
    }
}

fn recovery_view<'a>(facts: &'a Facts, recovery: &'a Recovery) -> RecoveryView<'a> {
    let fault = facts.verdict.faults.iter().find(|f| f.id == recovery.fault);
    let bad_share = {
        let offered: u64 = facts.series.offered.iter().map(|&o| u64::from(o)).sum();
        let per_ms = offered as f64
            / (facts.series.offered.len().max(1) as f64 * facts.series.bucket_ms.max(1) as f64);
        if per_ms > 0.0 { recovery.bad_sends as f64 / per_ms / BUDGET_MS } else { 0.0 }
    };
    RecoveryView {
        recovery,
        name: fault.map(|f| f.name.clone()).unwrap_or_default(),
        on: fault
            .map(|f| format!("{} {}", formatting::role(&f.role), f.nodes.join(" ")))
            .unwrap_or_default(),
        recovered: outages::recovery_time(recovery),
        full_isr: outages::isr_time(recovery),
        budget: format!("{:.3} %", bad_share * 100.0),
    }
}

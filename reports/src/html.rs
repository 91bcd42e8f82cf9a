//! `report.html`: the report of one run in a single file.

mod mirror;
mod settings;
mod timeline;

use crate::answer::Answer;
use crate::count::Count;
use crate::facts::tiers::Tiers;
use crate::facts::{Excerpt, Facts, Metrics, RunInfo};
use crate::outages::{self, OutageGroup, OutageRow};
use crate::style::STYLE;
use crate::{formatting, incident};
use askama::Template;
use model::finding::{CheckVerdict, Kind};
use model::obligation::Obligation;
use model::settings::{ConsumerSettings, ProducerSettings, TopicSettings};
use model::verdict::{Recovery, Verdict};
use settings::Settings;
use std::borrow::Borrow;
use std::collections::BTreeMap;

/// The maximum number of findings with the operations near them.
pub const NEARBY_MAX: usize = 20;
/// The maximum number of kinds of outage in the page.
const OUTAGE_GROUPS_MAX: usize = 12;
/// The maximum number of recoveries in the page.
const RECOVERIES_MAX: usize = 300;
/// The maximum number of rows in a table about tiered storage.
const TIER_ROWS_MAX: usize = 50;
/// The error budget of a month of 30 days at 99.9 %, in milliseconds.
const BUDGET_MS: f64 = 30.0 * 86_400_000.0 * 0.001;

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
        mirror: mirror::View::new(facts),
        program: facts.program.as_deref(),
        duplicates: Count::from_check(verdict, Kind::Duplicate),
        answer: Answer::new(facts, &incidents),
        incidents: incident::page::render(facts, &incidents),
        outages: outages::rows(verdict),
        outage_groups: outages::groups(facts),
        unknown_checks: verdict
            .checks
            .iter()
            .filter(|c| c.verdict == CheckVerdict::Unknown)
            .map(|c| c.name.as_str())
            .collect(),
        timeline: timeline::Timeline::new(facts),
        recoveries: recoveries.into_iter().map(|recovery| recovery_view(facts, recovery)).collect(),
        metrics: &facts.metrics,
        errors: facts.errors.iter().collect(),
        excerpts: &facts.excerpts,
        topics: &facts.topics,
        producer: facts.producers.first(),
        consumer: facts.consumers.first(),
        settings: settings::table(&facts.brokers),
        files: &facts.files,
        tiers: facts.tiers.as_ref(),
    };
    page.render().expect("writing into a string does not fail")
}

#[derive(Template)]
#[template(path = "report.html")]
struct Page<'a> {
    style: &'a str,
    info: &'a RunInfo,
    v: &'a Verdict,
    mirror: Option<mirror::View>,
    program: Option<&'a program_checker::report::Report>,
    duplicates: Count,
    answer: Answer,
    incidents: String,
    outages: Vec<OutageRow<'a>>,
    outage_groups: Vec<OutageGroup<'a>>,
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
    tiers: Option<&'a Tiers>,
}

struct RecoveryView<'a> {
    recovery: &'a Recovery,
    name: String,
    on: String,
    recovered: String,
    full_isr: String,
    budget: String,
}

/// The first obligation with each claim and status, and the number of further ones. Open ones are
/// first.
fn obligations(verdict: &Verdict) -> Vec<(&Obligation, usize)> {
    let mut rows: Vec<(&Obligation, usize)> = Vec::new();
    let key = |obligation: &Obligation| (obligation.claim, obligation.status.word());
    for obligation in &verdict.obligations {
        match rows.iter_mut().find(|(first, _)| key(first) == key(obligation)) {
            Some((_, more)) => *more += 1,
            None => rows.push((obligation, 0)),
        }
    }
    rows.sort_by_key(|(first, _)| first.gap().is_none());
    rows
}

pub(crate) fn check_word(verdict: impl Borrow<CheckVerdict>) -> &'static str {
    match verdict.borrow() {
        CheckVerdict::Valid => "valid",
        CheckVerdict::Invalid => "invalid",
        CheckVerdict::Unknown => "unknown",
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

//! The index page of all nights.

use super::summary::remarks;
use super::{Night, NightFinding, NightRun, Nights, bounds, trend};
use crate::count::Count;
use crate::formatting;
use crate::formatting::date;
use crate::style::{STYLE, class_of};
use askama::Template;
use model::verdict::VerdictKind;

/// The most nights in the calendar, and in the table.
const CALENDAR_NIGHTS: usize = 366;
const TABLE_NIGHTS: usize = 14;
/// For the rates of findings and of seeded defects.
const RATE_NIGHTS: usize = 30;
/// The most notable runs, and remarks, above the trends.
const FIRST_SCREEN_ITEMS: usize = 3;

const NIGHTS_STYLE: &str = include_str!("../../templates/nights.css");

/// Renders the page; the last night comes first.
pub fn render(nights: &Nights) -> String {
    let newest = |count: usize| nights.nights.iter().rev().take(count);
    let shown: Vec<&Night> = newest(TABLE_NIGHTS).collect();
    let controls = newest(RATE_NIGHTS).flat_map(|night| &night.controls);
    let found = controls.clone().filter(|control| control.found).count();
    let row = |cell: &str| Row {
        cell: cell.to_string(),
        not_passed: not_passed(newest(RATE_NIGHTS).filter_map(|night| night.run(cell))),
        runs: shown.iter().map(|night| mark_of(night, cell)).collect(),
    };
    let last = nights.nights.last();
    let remarks = nights.nights.split_last().map(|(night, earlier)| remarks(night, earlier));
    let mut cells = nights.cells();
    let lost =
        |cell: &str| last.and_then(|night| night.run(cell)).map(|run| run.lost().lower_bound());
    cells.sort_by_key(|cell| std::cmp::Reverse(lost(cell)));
    let page = Page {
        style: STYLE,
        last,
        period: formatting::counted(newest(RATE_NIGHTS).count() as u64, "night", "nights"),
        controls: (found, controls.count()),
        remarks: remarks.unwrap_or_default(),
        findings: last.iter().flat_map(|night| findings(night)).collect(),
        calendar: calendar(newest(CALENDAR_NIGHTS)),
        rows: nights.cells().into_iter().map(row).collect(),
        shown,
        bounds: nights.cells().iter().flat_map(|cell| bounds::for_cell(nights, cell)).collect(),
        trends: cells.iter().filter_map(|cell| trend::for_cell(nights, cell)).collect(),
    };
    page.render().expect("writing into a string does not fail")
}

#[derive(Template)]
#[template(path = "nights.html")]
struct Page<'a> {
    style: &'a str,
    last: Option<&'a Night>,
    /// The nights that rates are about: `2 nights`.
    period: String,
    /// How many seeded defects were found, and how many had to be.
    controls: (usize, usize),
    remarks: Vec<String>,
    findings: Vec<Found<'a>>,
    /// Newest first.
    calendar: Vec<Month<'a>>,
    /// Newest first.
    shown: Vec<&'a Night>,
    rows: Vec<Row<'a>>,
    bounds: Vec<bounds::Bound>,
    trends: Vec<trend::Trend<'a>>,
}

struct Month<'a> {
    /// `2026-12`
    name: String,
    /// Oldest first.
    nights: Vec<&'a Night>,
}

/// `nights`: newest first.
fn calendar<'a>(nights: impl Iterator<Item = &'a Night>) -> Vec<Month<'a>> {
    let mut months: Vec<Month<'a>> = Vec::new();
    for night in nights {
        let name = date(night.started_wall_ms)[..7].to_string();
        match months.last_mut().filter(|month| month.name == name) {
            Some(month) => month.nights.insert(0, night),
            None => months.push(Month { name, nights: vec![night] }),
        }
    }
    months
}

/// The day of the month.
pub(crate) fn day(night: &Night) -> String {
    date(night.started_wall_ms)[8..10].to_string()
}

struct Row<'a> {
    cell: String,
    /// Empty if every run has passed.
    not_passed: String,
    runs: Vec<Option<Mark<'a>>>,
}

/// How often the cell did not pass: a cell that fails now and then is not retried until it passes.
fn not_passed<'a>(runs: impl Iterator<Item = &'a NightRun>) -> String {
    let verdicts: Vec<VerdictKind> = runs.map(|run| run.verdict).collect();
    let count = |kind| verdicts.iter().filter(|verdict| **verdict == kind).count();
    let words = [VerdictKind::Broken, VerdictKind::Unknown].into_iter();
    let words = words.filter(|kind| count(*kind) > 0);
    let words = words.map(|kind| format!("{} {}", kind.as_str(), count(kind)));
    match words.collect::<Vec<_>>().join(", ") {
        words if words.is_empty() => words,
        words => {
            format!("{words} of {}", formatting::counted(verdicts.len() as u64, "run", "runs"))
        }
    }
}

/// A run in the table.
struct Mark<'a> {
    class: String,
    word: &'static str,
    /// Empty if nothing was lost.
    lost: String,
    because: &'a str,
    report: Option<&'a str>,
}

fn mark_of<'a>(night: &'a Night, cell: &str) -> Option<Mark<'a>> {
    let not_ended = || Mark {
        class: class_of(VerdictKind::Unknown).into(),
        word: "not ended",
        lost: String::new(),
        because: "it is in progress, or highwater was killed",
        report: None,
    };
    let is_running = night.running.as_deref() == Some(cell);
    night.run(cell).map(mark).or_else(|| is_running.then(not_ended))
}

fn mark(run: &NightRun) -> Mark<'_> {
    Mark {
        class: classes(run.verdict, run.lost()),
        word: run.verdict.as_str(),
        lost: match run.lost() {
            Count::Known(0) => String::new(),
            Count::Unknown => "losses unknown".to_string(),
            lost => format!("{lost} lost"),
        },
        because: &run.because,
        report: run.report.as_deref(),
    }
}

/// The CSS classes of a run or a night.
fn classes(verdict: VerdictKind, lost: Count) -> String {
    format!("{}{}", class_of(verdict), if lost.lower_bound() > 0 { " lost" } else { "" })
}

/// A finding of the last night.
struct Found<'a> {
    status: String,
    finding: &'a NightFinding,
}

fn findings(night: &Night) -> Vec<Found<'_>> {
    let status = |finding: &NightFinding| match finding.since_wall_ms == night.started_wall_ms {
        true => "new",
        false => "ongoing",
    };
    let found = |finding| Found { status: status(finding).into(), finding };
    let resolved = |finding| Found { status: "resolved".into(), finding };
    let mut all: Vec<Found<'_>> =
        night.runs.iter().flat_map(|run| run.findings.iter().map(found)).collect();
    all.extend(
        night.open.iter().map(|open| Found { status: open.status(), finding: &open.finding }),
    );
    all.sort_by_key(|open| (open.status != "new", !open.finding.promised));
    all.extend(night.runs.iter().flat_map(|run| run.resolved.iter().map(resolved)));
    all
}

/// The first letter of the verdict, for the calendar.
pub(crate) fn letter(night: &Night) -> &'static str {
    match night.verdict {
        _ if !night.has_ended() => "×",
        VerdictKind::Held => "H",
        VerdictKind::NotPromised if night.lost().lower_bound() > 0 => "L",
        VerdictKind::NotPromised => "N",
        VerdictKind::Broken => "B",
        VerdictKind::Unknown => "?",
    }
}

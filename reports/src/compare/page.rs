//! The HTML page of a comparison: the answer, the matrix and the charts on the first screen, and
//! every trial below.

use super::answer::{self, Answer};
use super::chart::{self, Chart};
use super::samples::Unit;
use super::year::End;
use super::year::view::View;
use super::{Cell, Comparison, Outcome, Setting, letter};
use crate::formatting;
use crate::style::{STYLE, class_of};
use askama::Template;
use model::verdict::VerdictKind;

#[derive(Template)]
#[template(path = "compare.html")]
struct Page<'a> {
    comparison: &'a Comparison,
    answer: Answer,
    gaps: Vec<(String, String)>,
    charts: Vec<Chart>,
    rows: Vec<Row<'a>>,
    year: Option<View<'a>>,
}

/// A median, and a range that may be empty.
type Figure = (String, String);

struct Row<'a> {
    letter: String,
    setting: &'a Setting,
    is_recommended: bool,
    mark: &'static str,
    latency: Figure,
    latency_p99: Figure,
    throughput: Figure,
    /// With the name of the column. `None`: not run.
    cells: Vec<(&'a str, Option<CellView<'a>>)>,
}

struct CellView<'a> {
    cell: &'a Cell,
    class: &'static str,
    words: String,
    /// In records.
    lost: String,
    /// The same in seconds. `None`: the median is no loss, or is not known.
    lost_traffic: Option<String>,
    outage: Figure,
    /// The loss or the outage did, in any trial.
    lasts_whole_fault: bool,
    /// That of the worst trial.
    report: &'a str,
}

/// The HTML page. Its links to the trials' reports are relative.
pub fn render(comparison: &Comparison) -> String {
    let rows = comparison.settings.iter().enumerate().map(|(at, setting)| Row {
        letter: letter(at),
        setting,
        is_recommended: comparison.recommended == Some(at),
        mark: super::mark(&comparison.settings, at),
        latency: setting.cost.latency_p50_ms.text(Unit::Milliseconds),
        latency_p99: setting.cost.latency_p99_ms.text(Unit::Milliseconds),
        throughput: setting.cost.highest_rate(),
        cells: comparison
            .columns
            .iter()
            .map(|column| column.name.as_str())
            .zip(setting.cells.iter().map(view))
            .collect(),
    });
    let (answer, gaps, charts) = (
        answer::answer(comparison),
        answer::gaps(&comparison.columns, &comparison.settings),
        chart::charts(comparison),
    );
    let year = comparison.year.as_ref().map(View::new);
    let page = Page { comparison, answer, gaps, charts, rows: rows.collect(), year };
    page.render().expect("writing into a string does not fail")
}

fn view(cell: &Cell) -> Option<CellView<'_>> {
    let (verdict, outcome) = cell.verdict().zip(cell.outcome())?;
    let worst = cell
        .trials
        .iter()
        .max_by_key(|trial| (trial.verdict == verdict, trial.outcome, trial.lost.lower_bound()))?;
    let words = match (verdict, outcome) {
        (VerdictKind::Broken, _) => "BROKEN".to_string(),
        _ if cell.holds_with_duplicates() => "held, duplicates".to_string(),
        (_, Outcome::NoLoss | Outcome::Unknown) => verdict.as_str().to_string(),
        (VerdictKind::Unknown, _) => format!("{}, unknown", outcome.as_str()),
        // The figure says that.
        (_, Outcome::TailLost) => String::new(),
        _ => outcome.as_str().to_string(),
    };
    let class =
        if cell.has_loss() && verdict != VerdictKind::Broken { "lost" } else { class_of(verdict) };
    let lost_traffic = cell.lost_traffic().filter(|_| cell.lost().median() > Some(0.0));
    Some(CellView {
        cell,
        class,
        words,
        lost: cell.lost_headline(),
        lost_traffic,
        outage: cell.outage_ms().text(Unit::Seconds),
        lasts_whole_fault: cell
            .courses()
            .any(|course| course.loss_end.max(course.outage_end) >= End::Persistent),
        report: &worst.report,
    })
}

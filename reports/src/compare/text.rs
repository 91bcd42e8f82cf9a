//! A comparison as text: tables for a terminal, and in Markdown.

use super::answer::{answer, gaps};
use super::samples::Unit;
use super::year::view::{self, View};
use super::{Cell, Comparison, FigureTable, Outcome, letter, mark};
use crate::formatting::{counted, duration};
use model::verdict::VerdictKind;
use std::collections::BTreeMap;

/// A wider table continues below.
const WIDTH_MAX: usize = 100;
/// The outcomes that a number does not show.
const MARKS: [(Outcome, char, &str); 3] = [
    (
        Outcome::Skipped,
        '~',
        "skipped by consumers: the records are in the log, but the group never processed them",
    ),
    (
        Outcome::NeedsOperator,
        '*',
        "needs an operator: partitions had no leader until highwater requested an unclean election",
    ),
    (Outcome::LogLost, '!', "loss of the log: partitions lost their records from the first one on"),
];

/// Sentences are not wrapped.
pub fn text(comparison: &Comparison) -> String {
    let (info, answer) = (&comparison.info, answer(comparison));
    let mut lines = vec![
        format!(
            "{} · {} · seed {} · {}",
            info.plan,
            info.target,
            info.seed,
            duration(info.duration_ms)
        ),
        comparison.basis(),
    ];
    let title =
        if comparison.has_mirror() { "lost records, without the RPO" } else { "lost records" };
    lines.extend(table(comparison, title, cell_columns(comparison, lost)));
    for (outcome, mark, meaning) in MARKS {
        let mut cells = comparison.settings.iter().flat_map(|setting| &setting.cells);
        lines.extend(
            cells.any(|cell| cell.outcome() == Some(outcome)).then(|| format!("{mark} {meaning}")),
        );
    }
    for FigureTable { title, figures } in comparison.figure_tables() {
        lines.extend(table(comparison, &title, figure_columns(figures)));
    }
    if comparison.is_of_cluster() {
        let traffic = |cell: &Cell| cell.lost_traffic().unwrap_or_else(|| "?".into());
        let columns = cell_columns(comparison, traffic);
        lines.extend(table(comparison, "lost seconds of traffic", columns));
        lines.extend(table(
            comparison,
            "longest outage of writes",
            cell_columns(comparison, |cell| joined(cell.outage_ms().text(Unit::Seconds))),
        ));
        lines.extend(endings(comparison));
        lines.extend(table(comparison, "without faults", costs(comparison).to_vec()));
    }
    lines.extend(comparison.conditions());
    lines.extend(info.speed_caveat().map(String::from));
    lines.extend(year_text(comparison));
    lines.extend([String::new(), answer.headline]);
    lines.extend(answer.sentences.iter().map(|sentence| format!("  {sentence}")));
    lines.extend(answer.properties.iter().map(|line| format!("    {line}")));
    lines.push(String::new());
    lines.extend(
        gaps(&comparison.columns, &comparison.settings)
            .iter()
            .map(|(what, why)| format!("missing  {what}: {}", why.replace('\n', "\n         "))),
    );
    if !comparison.warnings.is_empty() {
        lines.push(format!(
            "warning  the report has {}",
            counted(comparison.warnings.len() as u64, "warning", "warnings")
        ));
    }
    lines.push(format!("report   {}/report.html", info.directory));
    lines.push(format!("repeat   {}", info.again));
    lines.extend(info.next.iter().map(|next| format!("next     {next}")));
    crate::text::printable(&(lines.join("\n") + "\n"))
}

/// For each column, when the loss or the outage of its settings ended.
fn endings(comparison: &Comparison) -> Vec<String> {
    let mut lines = Vec::new();
    for (at, column) in comparison.columns.iter().enumerate() {
        let mut rows = BTreeMap::<String, Vec<String>>::new();
        for (row, cell) in comparison.column(at).enumerate() {
            if let Some(ending) = cell.ending() {
                rows.entry(ending).or_default().push(letter(row));
            }
        }
        let Some(length) = comparison.fault_length(at) else { continue };
        lines.push(format!("{}, for {length}", column.name));
        lines.extend(rows.iter().map(|(ending, rows)| format!("  {}: {ending}", rows.join(", "))));
    }
    if !lines.is_empty() {
        lines.insert(0, String::new());
    }
    lines
}

/// The outcomes and medians, for a pull request or a chat.
pub fn markdown(comparison: &Comparison) -> String {
    let [latency, _, throughput] = costs(comparison);
    let mut columns =
        cell_columns(comparison, |cell| markdown_cell(cell, comparison.is_of_cluster()));
    for (at, texts) in columns.iter_mut().enumerate() {
        texts[0].extend(comparison.fault_length(at).map(|length| format!(", {length}")));
    }
    if comparison.is_of_cluster() {
        columns.extend([latency, throughput]);
    }
    let mut lines = markdown_table(comparison, &comparison.info.target, columns);
    for FigureTable { title, figures } in comparison.figure_tables() {
        lines.push(String::new());
        lines.extend(markdown_table(comparison, &title, figure_columns(figures)));
    }
    let conditions = comparison.conditions();
    lines.extend((!conditions.is_empty()).then(|| format!("\n{}", conditions.join("\n"))));
    lines.extend(comparison.info.speed_caveat().map(|caveat| format!("\n{caveat}")));
    lines.push(format!("\n{}.", answer(comparison).headline));
    lines.extend(
        gaps(&comparison.columns, &comparison.settings)
            .iter()
            .map(|(what, why)| format!("\nMissing: {what}: {why}")),
    );
    lines.extend(year_markdown(comparison));
    lines.join("\n") + "\n"
}

fn markdown_cell(cell: &Cell, is_of_cluster: bool) -> String {
    let Some((verdict, outcome)) = cell.verdict().zip(cell.outcome()) else { return String::new() };
    let lost = match cell.lost_traffic() {
        Some(time) if cell.lost().median() > Some(0.0) => format!("{time} of traffic"),
        _ => format!("{} records", cell.lost_headline()),
    };
    let mut parts = vec![match outcome {
        Outcome::NoLoss => format!("no loss, {}", verdict.as_str()),
        _ if verdict >= VerdictKind::Unknown => format!("**{lost} lost**, {}", verdict.as_str()),
        Outcome::TailLost => format!("**{lost} lost**"),
        _ => format!("**{lost} lost**, {}", outcome.as_str()),
    }];
    if is_of_cluster {
        parts.push(format!("outage {}", cell.outage_ms().text(Unit::Seconds).0));
        parts.extend(cell.ending().map(|ending| format!("*{ending}*")));
    }
    parts.join("; ")
}

fn markdown_table(comparison: &Comparison, title: &str, columns: Vec<Vec<String>>) -> Vec<String> {
    let labels = comparison.settings.iter().enumerate();
    let labels = labels
        .map(|(row, setting)| format!("`{}`{}", setting.label, mark(&comparison.settings, row)));
    let columns = [vec![column(title, labels)], columns].concat();
    let row = |at: usize| {
        format!(
            "| {} |",
            Vec::from_iter(columns.iter().map(|cells| cells[at].replace('|', "\\|"))).join(" | ")
        )
    };
    let mut lines = Vec::from_iter((0..=comparison.settings.len()).map(row));
    lines.insert(1, "|---".repeat(columns.len()) + "|");
    lines
}

fn year_text(comparison: &Comparison) -> Vec<String> {
    let Some(year) = comparison.year.as_ref().map(View::new) else { return Vec::new() };
    let tables = year.parts.into_iter().chain([("in a year", year.totals)]);
    let tables =
        tables.flat_map(|(title, columns)| table(comparison, title, year_columns(columns)));
    let mut lines = Vec::from_iter(tables.chain([String::new()]));
    lines.extend(year.assumptions.iter().map(|line| format!("assumed  {line}")));
    lines.extend(year.remarks.iter().chain(year.notes).map(|line| format!("note     {line}")));
    lines
}

fn year_markdown(comparison: &Comparison) -> Vec<String> {
    let Some(year) = comparison.year.as_ref().map(View::new) else { return Vec::new() };
    // The remarks name rows by their letters.
    let mut columns = vec![column("row", (0..comparison.settings.len()).map(letter))];
    columns.extend(year_columns(year.totals));
    let mut lines = vec![String::new()];
    lines.extend(markdown_table(comparison, "in a year", columns));
    lines.push("\nAssumptions:\n".into());
    lines.extend(year.assumptions.iter().map(|line| format!("- {line}")));
    lines.push("\nNotes:\n".into());
    lines.extend(year.remarks.iter().chain(year.notes).map(|line| format!("- {line}")));
    lines
}

fn year_columns(columns: Vec<view::Column<'_>>) -> Vec<Vec<String>> {
    let text = |entry: view::Entry| joined((entry.value, entry.range));
    columns
        .into_iter()
        .map(|source| column(source.heading, source.entries.into_iter().map(text)))
        .collect()
}

fn figure_columns(figures: Vec<(String, Vec<(String, String)>)>) -> Vec<Vec<String>> {
    figures.into_iter().map(|(name, texts)| column(&name, texts.into_iter().map(joined))).collect()
}

fn joined((median, range): (String, String)) -> String {
    format!("{median} {range}").trim_end().to_string()
}

fn lost(cell: &Cell) -> String {
    let mut text = joined(cell.lost_text());
    text.extend(
        MARKS
            .iter()
            .filter(|(outcome, ..)| cell.outcome() == Some(*outcome))
            .map(|(_, mark, _)| mark),
    );
    match cell.verdict() {
        _ if cell.holds_with_duplicates() => text + " held, duplicates",
        Some(VerdictKind::Broken) => text + " BROKEN",
        Some(VerdictKind::NotPromised) if cell.has_loss() => text,
        verdict => format!("{text} {}", verdict.map_or("", VerdictKind::as_str)),
    }
}

/// A heading, and a text for each setting.
fn column(heading: &str, texts: impl Iterator<Item = String>) -> Vec<String> {
    std::iter::once(heading.to_string()).chain(texts).collect()
}

fn cell_columns(comparison: &Comparison, text: impl Fn(&Cell) -> String) -> Vec<Vec<String>> {
    let text =
        |cell: &Cell| if cell.trials.is_empty() { "not run".to_string() } else { text(cell) };
    comparison
        .columns
        .iter()
        .enumerate()
        .map(|(at, source)| column(&source.name, comparison.column(at).map(text)))
        .collect()
}

fn costs(comparison: &Comparison) -> [Vec<String>; 3] {
    let costs = || comparison.settings.iter().map(|setting| &setting.cost);
    [
        column(
            "median latency",
            costs().map(|cost| joined(cost.latency_p50_ms.text(Unit::Milliseconds))),
        ),
        column(
            "p99 latency",
            costs().map(|cost| joined(cost.latency_p99_ms.text(Unit::Milliseconds))),
        ),
        column("highest rate", costs().map(|cost| joined(cost.highest_rate()))),
    ]
}

/// The lines of a table, after an empty one.
fn table(comparison: &Comparison, title: &str, columns: Vec<Vec<String>>) -> Vec<String> {
    let width = |texts: &[String]| texts.iter().map(|text| text.chars().count()).max().unwrap_or(0);
    let rows = 0..comparison.settings.len();
    let all = &comparison.settings;
    let labels =
        rows.clone().map(|row| format!("{} {}{}", letter(row), all[row].label, mark(all, row)));
    let (mut lines, mut part) = (vec![String::new()], column(title, labels));
    for texts in columns {
        if width(&part) + 2 + width(&texts) > WIDTH_MAX {
            lines.extend(std::mem::replace(&mut part, column("", rows.clone().map(letter))));
        }
        let before = width(&part);
        for (line, text) in part.iter_mut().zip(texts) {
            *line = format!("{line:before$}  {text}");
        }
    }
    lines.into_iter().chain(part).collect()
}

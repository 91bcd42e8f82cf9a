//! The texts of a year, which the page, the terminal and Markdown share.

use super::{Assumptions, Bounds, Failure, Figure, SettingYear, SloResult, Year, nines};
use crate::compare::letter;
use crate::formatting::grouped;

pub struct View<'a> {
    /// The columns of the result.
    pub totals: Vec<Column<'a>>,
    /// Tables with their titles, and a column for each failure.
    pub parts: [(&'static str, Vec<Column<'a>>); 2],
    pub assumptions: Vec<String>,
    pub remarks: Vec<String>,
    pub notes: &'a [String],
}

pub struct Column<'a> {
    pub heading: &'a str,
    /// One for each setting.
    pub entries: Vec<Entry>,
}

#[derive(Default)]
pub struct Entry {
    pub value: String,
    /// In parentheses, or empty.
    pub range: String,
    pub class: &'static str,
}

impl View<'_> {
    pub fn new(year: &Year) -> View<'_> {
        let column = |heading, entry: &dyn Fn(&SettingYear) -> Entry| Column {
            heading,
            entries: year.settings.iter().map(entry).collect(),
        };
        let mut totals = vec![
            column("lost records", &|setting| lost(setting.lost)),
            column("downtime", &|setting| downtime(setting.downtime_s)),
            column("nines", &|setting| availability(setting.downtime_s)),
        ];
        totals.extend(year.assumptions.slo_percent.map(|_| column("SLO", &slo)));
        let by_failure = |entry: fn(&SettingYear, usize) -> Entry| {
            let failures = year.assumptions.failures.iter().enumerate();
            failures
                .map(|(at, failure)| column(&failure.name, &|setting| entry(setting, at)))
                .collect()
        };
        let parts = [
            ("lost records a year", by_failure(|year, at| lost(year.failures[at].lost))),
            ("downtime a year", by_failure(|year, at| downtime(year.failures[at].downtime_s))),
        ];
        let (assumptions, remarks) = (assumptions(&year.assumptions), remarks(year));
        View { totals, parts, assumptions, remarks, notes: &year.notes }
    }
}

/// Two significant digits: a few trials support no more.
fn rounded(value: f64) -> String {
    let value: f64 = format!("{value:.1e}").parse().unwrap_or(value);
    if value < 1_000.0 { value.to_string() } else { grouped(value as u64) }
}

/// The largest of the units, each with its size, of which the value has at least two.
fn unit(value: f64, units: &[(f64, &'static str)]) -> (f64, &'static str) {
    *units.iter().rfind(|(size, _)| value >= 2.0 * size).unwrap_or(&units[0])
}

const TIME: &[(f64, &str)] = &[(1.0, " s"), (60.0, " min"), (3_600.0, " h"), (86_400.0, " days")];
const RECORDS: &[(f64, &str)] = &[(1.0, ""), (1e6, "M"), (1e9, "G")];

/// Each number has its own unit, because a range can span orders of magnitude.
fn entry(figure: Figure, units: &[(f64, &'static str)]) -> Entry {
    let (sign, class, bounds) = match figure {
        Figure::Known(bounds) => ("", "", bounds),
        Figure::AtLeast(bounds) => ("≥", "unknown", bounds),
        Figure::Unknown => return unknown(),
    };
    let [min, mean, max] = [bounds.min, bounds.mean, bounds.max].map(|value| {
        let (size, name) = unit(value, units);
        rounded(value / size) + name
    });
    let range = range(&min, if figure.is_known() || min == max { &max } else { "?" });
    Entry { value: format!("{sign}{mean}"), range, class }
}

fn range(min: &str, max: &str) -> String {
    if min == max { String::new() } else { format!("({min}–{max})") }
}

fn unknown() -> Entry {
    Entry { value: "?".into(), class: "unknown", ..Entry::default() }
}

fn downtime(figure: Figure) -> Entry {
    entry(figure, TIME)
}

fn lost(figure: Figure) -> Entry {
    let class = match figure {
        _ if figure.known_part().max > 0.0 => "lost",
        Figure::Known(_) => "held",
        _ => "unknown",
    };
    Entry { class, ..entry(figure, RECORDS) }
}

/// Rounds down, so that 4.99 nines are not five.
fn availability(downtime_s: Figure) -> Entry {
    let text = |seconds| {
        nines(seconds).map_or("?".into(), |nines| format!("{:.1}", (nines * 10.0).floor() / 10.0))
    };
    match downtime_s {
        Figure::Known(Bounds { mean: 0.0, max, .. }) => {
            Entry { value: format!("≥{}", text(max)), ..Entry::default() }
        }
        Figure::Known(Bounds { min, mean, max }) => {
            Entry { value: text(mean), range: range(&text(max), &text(min)), class: "" }
        }
        Figure::AtLeast(part) => Entry { value: format!("≤{}", text(part.mean)), ..unknown() },
        Figure::Unknown => unknown(),
    }
}

fn slo(setting: &SettingYear) -> Entry {
    let (value, class) = match setting.slo {
        // Availability at the price of records is not green.
        Some(SloResult::Met) if setting.lost != Figure::Known(Bounds::default()) => ("met", ""),
        Some(SloResult::Met) => ("met", "held"),
        Some(SloResult::AtRisk) => ("at risk", "unknown"),
        Some(SloResult::Missed) => ("missed", "lost"),
        Some(SloResult::Unknown) | None => ("unknown", "unknown"),
    };
    Entry { value: value.into(), class, ..Entry::default() }
}

fn time(seconds: f64) -> String {
    let (size, name) = unit(seconds, TIME);
    format!("{}{name}", (seconds / size * 100.0).round() / 100.0)
}

fn stated(Bounds { min, max, .. }: Bounds, text: fn(f64) -> String) -> String {
    if min == max { text(min) } else { format!("{} to {}", text(min), text(max)) }
}

fn assumptions(assumptions: &Assumptions) -> Vec<String> {
    let failure = |Failure { name, column, per_year, lasts_s }: &Failure| {
        let count = stated(*per_year, |count| count.to_string());
        let lasts =
            lasts_s.map_or(String::new(), |range| format!(", for {} each", stated(range, time)));
        format!("{name}: {count} a year{lasts}, represented by {column}")
    };
    let mut lines = vec![format!("writes: {} records/s", grouped(assumptions.records_per_s))];
    lines.extend(assumptions.failures.iter().map(failure));
    lines.extend(
        assumptions.operator_s.map(|after| format!("operator: acts after {}", stated(after, time))),
    );
    lines.extend(assumptions.slo_percent.zip(assumptions.budget_s()).map(|(percent, budget_s)| {
        format!("SLO: {percent} %, which allows {} of downtime a year", time(budget_s))
    }));
    lines
}

/// Each remark once, after the failures and rows to which it applies.
fn remarks(year: &Year) -> Vec<String> {
    let place = |remark: &String, at: usize, failure: &Failure| {
        let all = 0..year.settings.len();
        let rows = all.filter(|row| year.settings[*row].failures[at].remarks.contains(remark));
        match Vec::from_iter(rows.map(letter)) {
            rows if rows.is_empty() => None,
            rows if rows.len() == year.settings.len() => Some(failure.name.clone()),
            rows => Some(format!("{} ({})", failure.name, rows.join(", "))),
        }
    };
    let mut lines = Vec::new();
    for remark in year
        .settings
        .iter()
        .flat_map(|setting| &setting.failures)
        .flat_map(|failure| &failure.remarks)
    {
        let failures = year.assumptions.failures.iter().enumerate();
        let places =
            Vec::from_iter(failures.filter_map(|(at, failure)| place(remark, at, failure)));
        let line = format!("{}: {remark}", places.join(", "));
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounding_neither_hides_a_loss_nor_adds_a_nine() {
        let exactly = |value| Figure::Known(Bounds::exactly(value));
        assert_eq!(lost(exactly(0.004)).value, "0.004");
        assert_eq!(lost(exactly(123_456.0)).value, "120,000");
        assert_eq!(availability(exactly(315.0)).value, "5.0");
        assert_eq!(availability(exactly(316.0)).value, "4.9");
    }
}

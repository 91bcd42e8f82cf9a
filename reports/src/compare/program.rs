//! Configurations or versions of a program side by side: what each did under each fault.

use super::answer::Answer;
use super::samples::Unit;
use super::{Cell, Comparison, FigureTable, Samples, Setting};
use model::verdict::VerdictKind;
use program_checker::report::FaultResult;

type Value = fn(&FaultResult) -> Option<u64>;

const FIGURES: [(&str, Value, Unit); 4] = [
    ("lost records", |result| Some(result.lost), Unit::Records),
    ("duplicates", |result| Some(result.duplicates), Unit::Records),
    ("time to resume", |result| result.resume_ms, Unit::Seconds),
    ("longest delay", |result| result.delay_max_ms, Unit::Seconds),
];

fn results(cell: &Cell) -> impl Iterator<Item = &FaultResult> {
    let all = cell.trials.iter().flat_map(|trial| trial.program.iter().flatten());
    all.filter(|result| result.episode.is_confirmed)
}

/// One table for each figure, with a column for each fault. Empty without a program.
pub(super) fn tables(comparison: &Comparison) -> Vec<FigureTable> {
    let mut faults: Vec<&str> = Vec::new();
    for result in comparison.cells().flat_map(results) {
        if !faults.contains(&result.episode.name.as_str()) {
            faults.push(&result.episode.name);
        }
    }
    let table = |(title, value, unit): (&str, Value, Unit)| {
        let column = |fault: &&str| {
            let of_setting = |setting: &Setting| {
                let own = setting.cells.iter().flat_map(results);
                let values = own.filter(|result| result.episode.name == *fault).filter_map(value);
                values.map(|value| value as f64).collect::<Samples>().text(unit)
            };
            (fault.to_string(), comparison.settings.iter().map(of_setting).collect())
        };
        FigureTable {
            title: format!("{title}, by fault"),
            figures: faults.iter().map(column).collect(),
        }
    };
    FIGURES.into_iter().map(table).filter(|table| !table.figures.is_empty()).collect()
}

/// The verdict on a setting is that on all of its trials.
pub(super) fn answer(comparison: &Comparison) -> Answer {
    let verdict = |setting: &Setting| {
        VerdictKind::worst(setting.cells.iter().map(|cell| cell.verdict().unwrap_or_default()))
    };
    let mut parts = Vec::new();
    for (kind, words) in [
        (VerdictKind::Held, "kept the promise"),
        (VerdictKind::Broken, "broke the promise"),
        (VerdictKind::NotPromised, "lost records that the faults may destroy"),
        (VerdictKind::Unknown, "had no conclusive run"),
    ] {
        let rows = (0..comparison.settings.len())
            .filter(|row| verdict(&comparison.settings[*row]) == kind);
        let letters = Vec::from_iter(rows.map(super::letter));
        parts.extend((!letters.is_empty()).then(|| format!("{} {words}", letters.join(", "))));
    }
    let reason = |(row, setting): (usize, &Setting)| {
        let mut trials = setting.cells.iter().flat_map(|cell| &cell.trials);
        let worst = trials.find(|trial| trial.verdict == verdict(setting))?;
        Some(format!("{} ({}): {}", super::letter(row), setting.label, worst.because))
    };
    Answer {
        tone: VerdictKind::worst(comparison.settings.iter().map(verdict)),
        headline: parts.join("; "),
        sentences: comparison.settings.iter().enumerate().filter_map(reason).collect(),
        properties: Vec::new(),
    }
}

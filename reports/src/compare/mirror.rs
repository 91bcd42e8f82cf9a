//! The figures of a mirror in a comparison: a table for each column, and what a setting costs.

use super::samples::Unit;
use super::{Cell, Comparison, FigureTable, Samples, Setting, letter};
use crate::facts::MirrorFigures;

type Value = fn(&MirrorFigures) -> Option<u64>;

/// Lower is better for each of them.
const FIGURES: [(&str, Value, Unit); 11] = [
    ("RPO in records", |figures| figures.rpo_records, Unit::Records),
    ("RPO in time", |figures| figures.rpo_ms, Unit::Milliseconds),
    ("producer RTO", |figures| figures.producer_rto_ms, Unit::Seconds),
    ("consumer RTO", |figures| figures.consumer_rto_ms, Unit::Seconds),
    ("read again", |figures| figures.read_again, Unit::Records),
    ("skipped", |figures| figures.skipped, Unit::Records),
    ("would read again", |figures| figures.would_read_again, Unit::Records),
    ("would skip", |figures| figures.would_skip, Unit::Records),
    ("duplicate copies", |figures| figures.duplicates, Unit::Records),
    ("median lag", |figures| figures.lag_p50_ms, Unit::Milliseconds),
    ("longest lag", |figures| figures.lag_max_ms, Unit::Seconds),
];

fn samples(cell: &Cell, value: Value) -> Samples {
    cell.trials.iter().filter_map(|trial| Some(value(trial.mirror.as_ref()?)? as f64)).collect()
}

/// Empty without a mirror.
pub(super) fn tables(comparison: &Comparison) -> Vec<FigureTable> {
    let tables = comparison.columns.iter().enumerate().map(|(at, column)| {
        let figures = FIGURES.into_iter().filter_map(|(name, value, unit)| {
            let all = || comparison.column(at).map(|cell| samples(cell, value));
            let is_measured = all().any(|samples| samples.spread().is_some());
            is_measured
                .then(|| (name.to_string(), all().map(|samples| samples.text(unit)).collect()))
        });
        FigureTable {
            title: format!("the mirror under {}", column.name),
            figures: figures.collect(),
        }
    });
    tables.filter(|table| !table.figures.is_empty()).collect()
}

/// The figures in which another setting is better by more than the noise.
pub(super) fn cost(comparison: &Comparison, setting: &Setting) -> String {
    let worse = FIGURES.into_iter().filter_map(|(name, value, unit)| {
        setting.cells.iter().enumerate().find_map(|(at, cell)| {
            let own = samples(cell, value);
            let mut others = comparison.column(at).map(|other| samples(other, value)).enumerate();
            let (row, better) = others.find(|(_, other)| own.exceeds(other))?;
            let (own, better) = (own.text(unit).0, better.text(unit).0);
            Some(format!("{name} {own}, against {better} with setting {}", letter(row)))
        })
    });
    let worse = Vec::from_iter(worse).join("; ");
    if worse.is_empty() { worse } else { format!("Its cost: {worse}.") }
}

//! Turns the trials of a comparison and the user's assumptions into downtime and lost records a
//! year (decision 51).
//!
//! What was not measured is unknown, and makes each sum a lower bound. An SLO is met only if the
//! whole range is known and within it. The result changes no verdict and no recommendation.

pub mod assumptions;
mod kinds;
mod scaling;
#[cfg(test)]
mod tests;

use model::verdict::VerdictKind;
use reports::compare::year::{
    Assumptions, Failure, FailureCost, Figure, SettingYear, SloResult, YEAR_S, Year, nines,
};
use reports::compare::{Cell, Column, Comparison, Setting};
use scaling::Scaling;

/// What a year of these failures costs with each setting of a comparison.
pub fn estimate(comparison: &Comparison, assumptions: Assumptions) -> Year {
    let settings = comparison.settings.iter();
    let settings =
        settings.map(|setting| setting_year(setting, &comparison.columns, &assumptions)).collect();
    Year { settings, notes: notes(comparison, &assumptions), assumptions }
}

/// Why a comparison with these columns cannot say what the failure costs. `None`: it can.
pub fn unmeasured(failure: &Failure, columns: &[Column]) -> Option<String> {
    let name = &failure.column;
    columns.iter().all(|column| column.name != *name).then(|| {
        format!("not measured: there is no column {name}; add that recipe to `matrix.recipe`")
    })
}

fn setting_year(setting: &Setting, columns: &[Column], assumptions: &Assumptions) -> SettingYear {
    let (mut failures, mut has_enough_trials) = (Vec::new(), true);
    for failure in &assumptions.failures {
        let at = columns.iter().position(|column| column.name == failure.column);
        let cell = at.and_then(|at| setting.cells.get(at)).filter(|cell| !cell.trials.is_empty());
        has_enough_trials &= cell.is_some_and(|cell| cell.outage_ms().shows_noise());
        failures.push(match cell {
            Some(cell) => failure_cost(cell, failure, assumptions),
            None => FailureCost {
                downtime_s: Figure::Unknown,
                lost: Figure::Unknown,
                remarks: vec![unmeasured(failure, columns).unwrap_or("no trial has run".into())],
            },
        });
    }
    let sum = |figure: fn(&FailureCost) -> Figure| {
        failures.iter().map(figure).reduce(Figure::plus).unwrap_or(Figure::Unknown)
    };
    let (downtime_s, lost) = (sum(|cost| cost.downtime_s).at_most(YEAR_S), sum(|cost| cost.lost));
    SettingYear {
        downtime_s,
        nines: nines(downtime_s.known_part().mean).filter(|_| downtime_s.is_known()),
        lost,
        slo: assumptions.budget_s().map(|budget_s| slo(downtime_s, budget_s, has_enough_trials)),
        failures,
    }
}

fn failure_cost(cell: &Cell, failure: &Failure, assumptions: &Assumptions) -> FailureCost {
    let mut scaling = Scaling { failure, assumptions, remarks: Default::default() };
    let (downtimes, losses): (Vec<_>, Vec<_>) =
        cell.trials.iter().map(|trial| scaling.scale(trial)).unzip();
    let mut lost = Figure::mean_of(&losses);
    if cell.verdict() != Some(VerdictKind::Held) && !cell.has_loss() {
        lost = scaling.note_unknown("no loss was found, but no promise that held rules one out");
    }
    if !cell.outage_ms().shows_noise() {
        scaling.remarks.insert("fewer than 3 trials show neither the noise nor that an SLO is met");
    }
    FailureCost {
        downtime_s: Figure::mean_of(&downtimes).times(failure.per_year),
        lost: lost.times(failure.per_year),
        remarks: scaling.remarks.into_iter().map(String::from).collect(),
    }
}

fn slo(downtime_s: Figure, budget_s: f64, has_enough_trials: bool) -> SloResult {
    match downtime_s {
        _ if downtime_s.known_part().min > budget_s => SloResult::Missed,
        _ if downtime_s.known_part().max > budget_s => SloResult::AtRisk,
        Figure::Known(_) if has_enough_trials => SloResult::Met,
        _ => SloResult::Unknown,
    }
}

fn notes(comparison: &Comparison, assumptions: &Assumptions) -> Vec<String> {
    let is_used =
        |column: &str| assumptions.failures.iter().any(|failure| failure.column == column);
    let columns = Vec::from_iter(comparison.columns.iter().map(|column| column.name.as_str()));
    let mut notes = vec![
        "Each figure is a mean. Its range combines the best and the worst trial with the ends of \
         the assumptions, and is no confidence interval. ≥, ≤ and ?: a part is unknown."
            .to_string(),
        "Downtime: at least one partition accepts no write. A write that is accepted and then lost \
         is no downtime. Losses are scaled in proportion to the write rate."
            .to_string(),
        format!(
            "The figures apply to the size and the timeouts of the measured cluster ({}) and of \
             its clients. --quick and the profile `fast` understate them.",
            comparison.info.target
        ),
    ];
    let used =
        kinds::ALL.iter().filter(|kind| is_used(kind.column) && columns.contains(&kind.column));
    notes.extend(used.map(|kind| format!("{} {}.", kind.column, kind.bias)));
    let is_named = |name| assumptions.failures.iter().any(|failure| failure.name == name);
    let unused = kinds::ALL.iter().filter(|kind| !is_used(kind.column) && !is_named(kind.name));
    // Each name is followed by a comma, because the sentence continues.
    let unused: String = unused.flat_map(|kind| [kind.name, ", "]).collect();
    notes.push(format!("Not included: {unused}failures that overlap, and all other causes."));
    notes
}

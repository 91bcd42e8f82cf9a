//! Expands the matrix of a plan into its cells, and validates each of them.
//!
//! Axes vary in the order of their names, the last one fastest. Every cell passes the same checks
//! as a plan of its own before the first cell runs. A cell that fails them is impossible, and the
//! others can still run.

use super::locator::Locator;
use super::raw::RawPlan;
use super::{axis, present, resolve, single_error};
use crate::matrix::{Cell, ImpossibleCell};
use crate::plan::Plan;
use crate::present::Present;
use crate::problem::PlanError;
use crate::{Client, shipped};
use serde::Deserialize;
use std::collections::BTreeSet;

/// The most cells that a comparison may have.
const CELLS_MAX: usize = 200;

/// The key of a matrix that is no axis: tables with the values of the combinations to leave out.
pub(super) const EXCLUDE: &str = "exclude";

/// Each axis with one of its values.
type Combination = Vec<(String, toml::Value)>;

/// Removes the axis of a setting that the command line sets for all cells. Exclusions do not apply
/// to values that the command line has chosen.
pub(super) fn remove_axis(table: &mut toml::Table, path: &str) {
    let Some(toml::Value::Table(axes)) = table.get_mut("matrix") else { return };
    axes.retain(|axis, _| axis::path_of(axis) != path);
    // By `--set acks=1`, or by `--set matrix.acks=[…]`.
    let is_set = |axis: &String| axis::path_of(axis) == path || format!("matrix.{axis}") == path;
    if let Some(toml::Value::Array(exclusions)) = axes.get_mut(EXCLUDE) {
        exclusions.retain(|entry| entry.as_table().is_none_or(|entry| !entry.keys().any(is_set)));
    }
}

/// The combinations that the matrix leaves out.
fn excluded<'a>(
    table: &toml::Table,
    combinations: &'a [Combination],
) -> Result<Vec<&'a Combination>, String> {
    let entries = table.get("matrix").and_then(|matrix| matrix.get(EXCLUDE)?.as_array());
    let mut excluded = Vec::new();
    for entry in entries.into_iter().flatten() {
        let values = entry.as_table().ok_or(format!("the exclusion {entry} is not a table"))?;
        let matches = |combination: &&Combination| {
            values.clone().into_iter().all(|value| combination.contains(&value))
        };
        let matching = Vec::from_iter(combinations.iter().filter(matches));
        if matching.is_empty() {
            return Err(format!("the exclusion {entry} matches no cell"));
        }
        excluded.extend(matching);
    }
    if combinations.iter().all(|combination| excluded.contains(&combination)) {
        return Err("all cells are excluded".to_string());
    }
    Ok(excluded)
}

/// Every combination of the values of the plan's axes.
fn all_combinations(plan: &Plan, locator: &Locator<'_>) -> Result<Vec<Combination>, PlanError> {
    let mut combinations: Vec<Combination> = vec![Vec::new()];
    for (axis, values) in &plan.matrix {
        if values.is_empty() {
            let message = format!("the axis `{axis}` has no values");
            let help = Some("add at least one value, or remove the axis".to_string());
            return Err(single_error(locator.problem(&format!("matrix.{axis}"), message, help)));
        }
        let longer = combinations.iter().flat_map(|combination| {
            values.iter().map(|value| {
                let mut longer = combination.clone();
                longer.push((axis.clone(), value.clone()));
                longer
            })
        });
        combinations = longer.take(CELLS_MAX + 1).collect();
    }
    if combinations.len() > CELLS_MAX {
        let message = format!("the matrix has more than {CELLS_MAX} cells");
        let help =
            Some("use fewer axes or values, or set an axis to one value with --set".to_string());
        return Err(single_error(locator.problem("matrix", message, help)));
    }
    Ok(combinations)
}

/// Returns the cells that can run, and those that cannot. With an application, each client has a
/// cell with the present settings: no exclusion removes it, and it is added if the axes lack it.
pub(super) fn expand(
    plan: &Plan,
    table: &toml::Table,
    present: &Present,
    locator: &Locator<'_>,
) -> Result<(Vec<Cell>, Vec<ImpossibleCell>), PlanError> {
    if plan.matrix.is_empty() {
        return Ok(Default::default());
    }
    let combinations = all_combinations(plan, locator)?;
    let excluded = excluded(table, &combinations).map_err(|message| {
        let help = "write axes and values as in the matrix: exclude = [{ acks = \"0\" }]";
        single_error(locator.problem("matrix.exclude", message, Some(help.to_string())))
    })?;
    let (mut cells, mut impossible) = (Vec::new(), Vec::new());
    for combination in &combinations {
        match build_cell(table, combination.clone(), present, locator)? {
            Ok(cell) if cell.plan.application.is_unchanged => cells.push(cell),
            _ if excluded.contains(&combination) => {}
            Ok(cell) => cells.push(cell),
            Err(cell) => impossible.push(cell),
        }
    }
    // Adds the cell with the present settings for each client that has none yet.
    let unchanged = cells.iter().filter(|cell| cell.plan.application.is_unchanged);
    let has_present_cell =
        BTreeSet::from_iter(unchanged.map(|cell| cell.plan.workload.client.clone()));
    for client in plan.clients().difference(&has_present_cell) {
        let of_client = combinations.iter().filter(|given| client_of(given, plan) == *client);
        for combination in with_present_values(of_client, present.for_client(client)) {
            match build_cell(table, combination, present, locator)? {
                Ok(cell) if cell.plan.application.is_unchanged => cells.push(cell),
                Err(cell) if !impossible.contains(&cell) => impossible.push(cell),
                // `--set` has changed a present setting, or the matrix has this cell.
                _ => {}
            }
        }
    }
    if cells.is_empty() {
        return Err(impossible.swap_remove(0).into());
    }
    Ok((cells, impossible))
}

fn client_of(combination: &Combination, plan: &Plan) -> Client {
    let axis = combination.iter().find(|(axis, _)| axis::path_of(axis) == "workload.client");
    let chosen = axis.and_then(|(_, value)| value.clone().try_into().ok());
    chosen.unwrap_or_else(|| plan.workload.client.clone())
}

/// The distinct combinations that result if each axis that has a present value gets it.
fn with_present_values<'a>(
    combinations: impl Iterator<Item = &'a Combination>,
    present: &Present,
) -> Vec<Combination> {
    let mut distinct = Vec::new();
    for given in combinations {
        let replaced = Vec::from_iter(given.iter().cloned().map(|(axis, value)| {
            let value = present::value(present, &axis::path_of(&axis)).unwrap_or(value);
            (axis, value)
        }));
        if replaced != *given && !distinct.contains(&replaced) {
            distinct.push(replaced);
        }
    }
    distinct
}

/// Builds the cell for one combination. The outer error is a misspelt axis or value, which fails
/// the whole plan. The inner error is a combination that cannot run, which leaves the other cells.
fn build_cell(
    table: &toml::Table,
    combination: Combination,
    present: &Present,
    locator: &Locator<'_>,
) -> Result<Result<Cell, ImpossibleCell>, PlanError> {
    let mut table = table.clone();
    table.remove("matrix");
    let mut settings = Vec::new();
    for (axis, value) in combination {
        let as_text = match &value {
            toml::Value::String(text) => text.clone(),
            value => value.to_string(),
        };
        if let Err(message) = axis::set(&mut table, &axis, value) {
            let problem = locator.problem(&format!("matrix.{axis}"), message, None);
            return Err(PlanError { problems: vec![problem] });
        }
        settings.push((axis, as_text));
    }
    match resolve_cell(&table, present, locator) {
        Ok(plan) => Ok(Ok(Cell { settings, plan })),
        Err(error) => {
            let cell = ImpossibleCell { settings, problems: error.problems };
            if is_misspelt(table) { Err(cell.into()) } else { Ok(Err(cell)) }
        }
    }
}

/// Validates the plan of a cell. A `min_insync_replicas` above the replication factor, which is
/// only a warning in a plan of its own, is an error here.
fn resolve_cell(
    table: &toml::Table,
    present: &Present,
    locator: &Locator<'_>,
) -> Result<Plan, PlanError> {
    let (plan, _warnings) = resolve(table, present, locator)?;
    let factor = plan.topic.replication_factor;
    if let Some(least) = plan.topic.min_insync_replicas
        && least > factor
    {
        let message =
            format!("`min_insync_replicas` is {least}, above the replication factor {factor}");
        return Err(single_error(locator.problem("matrix", message, None)));
    }
    Ok(plan)
}

/// Whether the table has an unknown key, an unknown value, or the name of an unknown recipe.
fn is_misspelt(table: toml::Table) -> bool {
    let Ok(raw) = RawPlan::deserialize(table) else { return true };
    raw.recipe.iter().any(|recipe| recipe.step.is_none() && shipped::recipe(&recipe.name).is_none())
}

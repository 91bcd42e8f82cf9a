//! Parses the text of a plan into a [`Plan`].
//!
//! Errors have the file, the line with a caret, and help. No text causes a panic. Errors are
//! reported in three stages: a syntax error alone; then the first unknown key, unknown value or
//! wrong type of every table, together; then all other errors, together.

mod axis;
mod cells;
mod locator;
mod overrides;
mod present;
mod program;
mod raw;
mod validate;

pub use overrides::Override;

use crate::matrix::{Cell, ImpossibleCell};
use crate::plan::{Plan, Target};
use crate::present::Present;
use crate::problem::{Location, PlanError, Problem, suggest};
use locator::Locator;
use raw::{RawParameters, RawPlan};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

/// A plan that passed all checks.
#[derive(Clone, Debug)]
pub struct Loaded {
    pub plan: Plan,
    /// Problems that do not prevent the run.
    pub warnings: Vec<Problem>,
    /// The cells of the plan's matrix in order; empty without a matrix.
    pub cells: Vec<Cell>,
    /// The combinations that are no valid plan. A matrix has at least one other cell.
    pub impossible: Vec<ImpossibleCell>,
}

/// Loads a plan. `file`: its name in errors. `overrides` take precedence over the file, and later
/// ones over earlier ones.
///
/// # Errors
/// The text or an override is invalid, a check rejects the plan, or no cell of its matrix can run.
pub fn load(file: &str, text: &str, overrides: &[Override]) -> Result<Loaded, PlanError> {
    load_with(file, text, overrides, &Present::default())
}

/// Like [`load`], with the present settings that the plan's `[application]` refers to.
///
/// # Errors
/// As [`load`].
pub fn load_with(
    file: &str,
    text: &str,
    overrides: &[Override],
    present: &Present,
) -> Result<Loaded, PlanError> {
    // The text is parsed without the overrides first, because only these errors have a location.
    let toml_error = |error: toml::de::Error| single_error(from_toml(file, text, &error));
    let spanned = DeTable::parse(text).map_err(toml_error)?;
    if let Err(error) = toml::from_str::<RawPlan>(text) {
        let problems = problems_by_table(file, text, &spanned);
        return Err(if problems.is_empty() { toml_error(error) } else { PlanError { problems } });
    }
    let mut table: toml::Table = toml::from_str(text).map_err(toml_error)?;
    program::add_defaults(&mut table);
    let mut locator = Locator { file, text, root: spanned.into_inner(), set: Vec::new() };
    remove_replaced_keys(present, &mut table, &mut locator);
    apply_overrides(overrides, &mut table, &mut locator)?;
    let (plan, warnings) = resolve(&table, present, &locator)?;
    let (cells, impossible) = cells::expand(&plan, &table, present, &locator)?;
    Ok(Loaded { plan, warnings, cells, impossible })
}

/// Loads a `[target]` without a plan, from the overrides that describe it.
///
/// # Errors
/// An override is invalid, or a check rejects the target.
pub fn load_target(overrides: &[Override]) -> Result<Target, PlanError> {
    let mut locator = Locator { file: "[target]", text: "", root: DeTable::new(), set: Vec::new() };
    let mut table = toml::Table::new();
    apply_overrides(overrides, &mut table, &mut locator)?;
    validate::resolve_target(deserialize(&table, locator.file)?.target, &locator)
}

/// The JSON Schema of a plan's file. It has the keys and their types, but not their ranges.
pub fn plan_schema(generator: SchemaGenerator) -> Schema {
    let mut schema = generator.into_root_schema_for::<RawPlan>();
    schema.insert("required".into(), ["schema", "name"].into());
    schema
}

/// The JSON Schema of the file of `--cluster`.
pub fn cluster_schema(generator: SchemaGenerator) -> Schema {
    /// Only `[target]` is read, so a plan can serve as a cluster file.
    #[derive(JsonSchema)]
    #[expect(dead_code, reason = "only its schema is needed")]
    struct Cluster {
        target: raw::RawTarget,
    }
    generator.into_root_schema_for::<Cluster>()
}

/// Removes the keys of the file that the application's settings replace.
fn remove_replaced_keys(present: &Present, table: &mut toml::Table, locator: &mut Locator<'_>) {
    for (path, option) in present::paths(present) {
        if let Some((section, key)) = path.split_once('.')
            && let Some(toml::Value::Table(section)) = table.get_mut(section)
        {
            section.remove(key);
        }
        locator.set.push((path.to_string(), option.to_string()));
    }
}

fn apply_overrides(
    overrides: &[Override],
    table: &mut toml::Table,
    locator: &mut Locator<'_>,
) -> Result<(), PlanError> {
    for given in overrides {
        let origin = given.origin();
        let path = axis::set(table, &given.key, given.value.clone())
            .map_err(|message| single_error(Problem::without_location(&origin, message, None)))?;
        cells::remove_axis(table, &path);
        // Checked after each override, so that an error names the option that caused it.
        deserialize(table, &origin)?;
        locator.set.push((path, origin));
    }
    Ok(())
}

fn deserialize(table: &toml::Table, origin: &str) -> Result<RawPlan, PlanError> {
    RawPlan::deserialize(table.clone()).map_err(|error| {
        let (message, help) = explain(error.message());
        single_error(Problem::without_location(origin, message, help))
    })
}

/// Validates the table of a plan and fills in its defaults. Returns the plan and its warnings.
fn resolve(
    table: &toml::Table,
    present: &Present,
    locator: &Locator<'_>,
) -> Result<(Plan, Vec<Problem>), PlanError> {
    present::resolve(deserialize(table, locator.file)?, present, locator)
}

/// The first problem of each table, in the order of the file. Serde stops at the first error, so
/// each table is parsed as a plan of its own.
fn problems_by_table<'a>(file: &str, text: &str, plan: &Spanned<DeTable<'a>>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (key, value) in plan.get_ref() {
        let parts: Vec<Spanned<DeValue<'a>>> = match value.get_ref() {
            DeValue::Array(items) => {
                let alone = |item: &Spanned<DeValue<'a>>| {
                    let mut array = DeArray::new();
                    array.push(item.clone());
                    Spanned::new(value.span(), DeValue::Array(array))
                };
                items.iter().map(alone).collect()
            }
            _ => vec![value.clone()],
        };
        for part in parts {
            let mut table = DeTable::new();
            table.insert(key.clone(), part);
            let table = toml::Deserializer::from(Spanned::new(plan.span(), table));
            if let Err(error) = RawPlan::deserialize(table) {
                problems.push(from_toml(file, text, &error));
            }
        }
    }
    problems.sort_by_key(|problem| problem.location.as_ref().map(|at| (at.line, at.column)));
    problems.dedup();
    problems
}

fn single_error(problem: Problem) -> PlanError {
    PlanError { problems: vec![problem] }
}

impl Problem {
    fn without_location(origin: &str, message: String, help: Option<String>) -> Problem {
        Problem { origin: origin.to_string(), location: None, message, help }
    }
}

fn from_toml(file: &str, text: &str, error: &toml::de::Error) -> Problem {
    let (message, help) = explain(error.message());
    let location = error.span().map(|span| Location::from_span(text, span));
    Problem { origin: file.to_string(), location, message, help }
}

/// Turns an error of serde into a message in the terms of a plan, and help.
fn explain(message: &str) -> (String, Option<String>) {
    let message = message.trim().replace('\n', "; ").replace("missing field", "missing key");
    let unknown = if message.starts_with("unknown field") {
        "key"
    } else if message.starts_with("unknown variant") {
        "value"
    } else {
        return (message, None);
    };
    // Serde puts the unknown word in backticks, and after it each expected name.
    let quoted: Vec<&str> = message.split('`').skip(1).step_by(2).collect();
    match quoted.split_first() {
        Some((word, names)) if !names.is_empty() => {
            (format!("unknown {unknown} `{word}`"), Some(suggest_key(word, names)))
        }
        _ => (message.clone(), None),
    }
}

/// Like [`suggest`], but the keys of a fault are listed without the parameters of all faults.
fn suggest_key(word: &str, names: &[&str]) -> String {
    let help = suggest(word, names);
    let is_fault_table = RawParameters::NAMES.iter().all(|name| names.contains(name));
    if help.starts_with("did you mean") || !is_fault_table {
        return help;
    }
    let own = names.iter().copied().filter(|name| !RawParameters::NAMES.contains(name));
    format!(
        "use one of {}, or a parameter of this fault, if it has any",
        own.collect::<Vec<_>>().join(", ")
    )
}

#[cfg(test)]
mod tests;

//! Reads the file of `--year`: the write rate, the SLO, and how often each failure happens.

use super::kinds;
use anyhow::Result;
use console::Refused;
use plan::units::{DurationRange, Rate};
use reports::compare::year::{Assumptions, Bounds, Failure, YEAR_S};
use serde::Deserialize;
use std::collections::BTreeMap;
use toml::{Spanned, Value};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawAssumptions {
    rate: Rate,
    slo: Option<Value>,
    operator: Option<DurationRange>,
    failures: BTreeMap<Spanned<String>, RawFailure>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table such as { per_year = 4, lasts = \"10m\" }")]
struct RawFailure {
    per_year: Value,
    lasts: Option<DurationRange>,
    column: Option<String>,
}

/// Reads the TOML file at this path. The failures keep their order in it.
///
/// # Errors
/// The file cannot be read, or is invalid. The error quotes no line of it.
pub fn read(file: &str) -> Result<Assumptions> {
    let text = std::fs::read_to_string(file).map_err(|error| error.to_string());
    text.and_then(|text| parse(&text)).map_err(|why| {
        let help = "docs/guide/year.md has an example of the file";
        Refused::usage(format!("--year {file}: {why}\n  help: {help}")).into()
    })
}

pub(super) fn parse(text: &str) -> Result<Assumptions, String> {
    // No line is quoted: a file that was named by mistake may contain secrets.
    let raw: RawAssumptions = toml::from_str(text).map_err(|error| {
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        format!("line {}: {}", before.filter(|byte| *byte == b'\n').count() + 1, error.message())
    })?;
    let mut failures = Vec::from_iter(raw.failures);
    if failures.is_empty() {
        return Err("[failures] is empty; add one, such as crashes = { per_year = 4 }".into());
    }
    failures.sort_by_key(|(name, _)| name.span().start);
    let failures = failures.into_iter().map(|(name, raw)| {
        let name = name.into_inner();
        failure(&name, raw).map_err(|why| format!("failures.{name}: {why}"))
    });
    let slo = |value| percent(&value).ok_or("slo: expected a share below 100, such as \"99.99%\"");
    Ok(Assumptions {
        records_per_s: raw.rate.per_second.ok_or("rate: expected a number, such as \"5000/s\"")?,
        slo_percent: raw.slo.map(slo).transpose()?,
        operator_s: raw.operator.map(seconds),
        failures: failures.collect::<Result<_, _>>()?,
    })
}

fn failure(name: &str, raw: RawFailure) -> Result<Failure, String> {
    let usual = kinds::ALL.iter().find(|kind| kind.name == name).map(|kind| kind.column.into());
    let column = raw.column.or(usual).ok_or_else(|| {
        let names = kinds::ALL.map(|kind| kind.name).join(", ");
        format!("name the `column` that represents it, or use one of {names}")
    })?;
    let per_year = frequency(&raw.per_year).ok_or(
        "`per_year` has to be a number above 0, or a range such as \"2..6\"; leave out a failure \
         that never happens",
    )?;
    Ok(Failure { name: name.into(), column, per_year, lasts_s: raw.lasts.map(seconds) })
}

/// Parses a number, or a range such as `2..6`.
fn frequency(value: &Value) -> Option<Bounds> {
    let text = value.as_str().map_or_else(|| value.to_string(), String::from);
    let (min, max) = text.split_once("..").unwrap_or((&text, &text));
    let (min, max): (f64, f64) = (min.trim().parse().ok()?, max.trim().parse().ok()?);
    ((0.0..=max).contains(&min) && max > 0.0 && max <= YEAR_S).then(|| Bounds::between(min, max))
}

/// Parses a share such as `99.99%`. The sign is required: 0.999 could be a fraction.
fn percent(value: &Value) -> Option<f64> {
    let number: f64 = value.as_str()?.strip_suffix('%')?.trim().parse().ok()?;
    (number > 0.0 && number < 100.0).then_some(number)
}

fn seconds(range: DurationRange) -> Bounds {
    Bounds::between(range.least.0 as f64, range.most.0 as f64).map(|ms| ms / 1000.0)
}

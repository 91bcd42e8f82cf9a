//! Measures how many schedules `highwater sim` needs to find each seeded defect, and prints the
//! table of docs/reference/defects.md.
//!
//! Guarantees: all limits count schedules, so that one build always gives the same numbers of
//! schedules. Searches are saved as they go, and the same binary continues them, also up to a
//! higher limit. A search counts only if its last schedule holds without the defect.

use crate::interrupt;
use crate::workspace::{self, Highwater};
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;
use std::path::{Path, PathBuf};
use xshell::{Shell, cmd};

/// The distance between the first seeds of two searches for one defect.
const SEEDS_APART: u64 = 1_000_000;
/// A search is saved after so many schedules.
const SAVED_EVERY: u64 = 50;
/// The unit of the times in `/proc/PID/stat` (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

#[derive(clap::Args)]
pub struct Args {
    /// The defects to search for [default: all]
    defects: Vec<String>,
    /// Searches for each defect, each with other seeds
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    searches: u64,
    /// Give up a search after so many schedules
    #[arg(long, value_name = "SCHEDULES", default_value_t = 3_000)]
    limit: u64,
    #[command(flatten)]
    highwater: Highwater,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Search {
    schedules: u64,
    cpu_s: f64,
    /// The check that failed. `None`: the defect was not found.
    check: Option<String>,
}

/// The searches for each defect.
type Results = BTreeMap<String, Vec<Search>>;

pub fn run(sh: &Shell, args: Args) -> Result<()> {
    let highwater = args.highwater.path(sh)?;
    let defects = if args.defects.is_empty() { all_defects(sh, &highwater)? } else { args.defects };
    let file = results_file(sh, &highwater)?;
    let mut results: Results = match sh.path_exists(&file) {
        true => serde_json::from_str(&sh.read_file(&file)?)
            .with_context(|| format!("cannot read {}; delete it to start again", file.display()))?,
        false => BTreeMap::new(),
    };
    for nth in 0..args.searches {
        for defect in &defects {
            while let Some(search) = unfinished(&mut results, defect, nth, args.limit) {
                let first = (nth + 1) * SEEDS_APART + search.schedules;
                let seeds = first..first + SAVED_EVERY.min(args.limit - search.schedules);
                continue_search(search, sh, &highwater, defect, seeds)?;
                sh.write_file(&file, serde_json::to_string(&results)?)?;
                eprintln!("{}", row(defect, &results[defect]));
            }
        }
    }
    println!("| defect | schedules | CPU seconds | found in searches | usually by the check |");
    println!("|---|---|---|---|---|");
    defects.iter().for_each(|defect| println!("{}", row(defect, &results[defect])));
    Ok(())
}

/// The n-th search for a defect, unless it has found the defect or reached the limit.
fn unfinished<'a>(
    results: &'a mut Results,
    defect: &str,
    nth: u64,
    limit: u64,
) -> Option<&'a mut Search> {
    let searches = results.entry(defect.to_owned()).or_default();
    searches.resize(searches.len().max(nth as usize + 1), Search::default());
    searches
        .get_mut(nth as usize)
        .filter(|search| search.check.is_none() && search.schedules < limit)
}

fn all_defects(sh: &Shell, highwater: &Path) -> Result<Vec<String>> {
    let list: Value = cmd!(sh, "{highwater} list defects --json").read()?.parse()?;
    let defects = list.as_array().context("`highwater list defects` printed no list")?;
    Ok(defects.iter().filter_map(|defect| defect["name"].as_str().map(String::from)).collect())
}

/// The file with the searches of this binary, which is named after the binary's hash.
fn results_file(sh: &Shell, highwater: &Path) -> Result<PathBuf> {
    let mut hasher = DefaultHasher::new();
    hasher.write(&sh.read_binary_file(highwater)?);
    let name = format!("{:016x}.json", hasher.finish());
    Ok(workspace::output_directory(sh, "defects")?.join(name))
}

/// Continues a search with these seeds.
fn continue_search(
    search: &mut Search,
    sh: &Shell,
    highwater: &Path,
    defect: &str,
    seeds: Range<u64>,
) -> Result<()> {
    let store = tempfile::TempDir::with_prefix("highwater-defects-")?;
    let simulate = |options: &[String]| -> Result<Value> {
        let command = cmd!(sh, "{highwater} sim --jobs=1 --no-shrink --json {options...} --store");
        let summary = command.arg(store.path()).ignore_status().read()?;
        interrupt::check()?;
        summary.parse().with_context(|| format!("the search for {defect} has no result"))
    };
    let before_s = children_cpu_s(sh)?;
    let found = simulate(&[format!("--defect={defect}"), format!("--seeds={seeds:?}")])?;
    search.cpu_s += children_cpu_s(sh)? - before_s;
    let failed = &found["failed"][0];
    if let Some(seed) = failed["seed"].as_u64() {
        ensure!(
            simulate(&[format!("--seed={seed}")])?["failed"][0].is_null(),
            "`highwater sim --seed {seed}` fails without any defect; fix that first"
        );
    }
    search.schedules += found["schedules"].as_u64().context("the result has no `schedules`")?;
    search.check = failed["check"].as_str().map(String::from);
    Ok(())
}

/// User and system time of the child processes that have exited: fields 16 and 17 in proc(5).
fn children_cpu_s(sh: &Shell) -> Result<f64> {
    let stat = sh.read_file("/proc/self/stat")?;
    let (_, fields) = stat.rsplit_once(')').context("/proc/self/stat has no command")?;
    // The fields after the command begin with number 3.
    let ticks = fields.split_whitespace().skip(13).take(2).map(str::parse::<f64>);
    Ok(ticks.sum::<Result<f64, _>>()? / TICKS_PER_SECOND)
}

/// The defect's row of the table. It shows the median search; of an even number, the longer one of
/// the two in the middle.
fn row(defect: &str, searches: &[Search]) -> String {
    let mut sorted = searches.to_vec();
    sorted.sort_by_key(|search| (search.check.is_none(), search.schedules));
    let Search { schedules, cpu_s, check } = &sorted[sorted.len() / 2];
    let over = if check.is_none() { "over " } else { "" };
    let checks: Vec<&String> = sorted.iter().filter_map(|search| search.check.as_ref()).collect();
    let most_frequent =
        checks.iter().max_by_key(|check| checks.iter().filter(|other| other == check).count());
    let usual = most_frequent.map_or(String::new(), |check| format!("`{check}`"));
    let found = format!("{} of {}", checks.len(), searches.len());
    format!("| `{defect}` | {over}{schedules} | {over}{cpu_s:.1} | {found} | {usual} |")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_higher_limit_continues_a_search() {
        let mut results = Results::new();
        unfinished(&mut results, "d", 0, 50).expect("it is new").schedules = 50;
        assert!(unfinished(&mut results, "d", 0, 50).is_none());
        unfinished(&mut results, "d", 0, 90).expect("it goes on").check = Some("panic".into());
        assert!(unfinished(&mut results, "d", 0, 90).is_none());
    }

    #[test]
    fn searches_that_found_nothing_count_towards_the_median() {
        let found = |schedules| Search { schedules, cpu_s: 1.0, check: Some("panic".into()) };
        let missed = Search { schedules: 100, cpu_s: 9.0, check: None };
        let searches = [missed, found(30), found(2)];
        assert_eq!(row("d", &searches), "| `d` | 30 | 1.0 | 2 of 3 | `panic` |");
        assert_eq!(row("d", &searches[..2]), "| `d` | over 100 | over 9.0 | 1 of 2 | `panic` |");
    }
}

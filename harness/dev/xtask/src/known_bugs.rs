//! Measures how soon `highwater explore` finds the real bugs of the catalogue, and updates
//! harness/verdict/known-bugs/searches.json and docs/reference/known-bugs.md.
//!
//! Guarantees: each search begins with an empty corpus, and gets no option but its subject and
//! release. A search that stops early without all its bugs leaves the former result.

use crate::interrupt;
use crate::workspace::{self, Highwater};
use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use xshell::{Shell, cmd};

const FILE: &str = "harness/verdict/known-bugs/searches.json";

#[derive(clap::Args)]
pub struct Args {
    /// Run only the searches for these bugs [default: all, which takes five hours]
    bugs: Vec<String>,
    /// Seed of the explorations
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    highwater: Highwater,
}

#[derive(Serialize, Deserialize)]
struct Search {
    /// The options of `highwater explore`.
    options: String,
    budget_minutes: u64,
    /// The bugs to find, by their ids in the catalogue.
    bugs: Vec<String>,
    /// For a bug that a run cannot prove: a part of the signature of its findings.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    symptoms: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<Measured>,
}

#[derive(Serialize, Deserialize)]
struct Measured {
    date: String,
    seed: u64,
    /// For each bug, the time until the end of the first round that showed it.
    found_after_s: BTreeMap<String, u64>,
}

/// The parts of `exploration.json` that are needed here.
#[derive(Deserialize)]
struct Exploration {
    incomplete: Option<String>,
    rounds: Vec<Round>,
    findings: Vec<Finding>,
}

#[derive(Deserialize)]
struct Round {
    ended_ms: u64,
}

#[derive(Deserialize)]
struct Finding {
    signature: String,
    /// The id and the title of the known bug that it is.
    known: Option<(String, String)>,
    /// The rounds that showed it, counted from 1.
    rounds: Vec<usize>,
}

pub fn run(sh: &Shell, args: Args) -> Result<()> {
    let file = workspace::root().join(FILE);
    let mut searches: Vec<Search> = serde_json::from_str(&sh.read_file(&file)?)?;
    for bug in &args.bugs {
        ensure!(searches.iter().any(|search| search.bugs.contains(bug)), "{FILE} lacks `{bug}`");
    }
    let highwater = args.highwater.path(sh)?;
    let directory = workspace::output_directory(sh, "known-bugs")?;
    for at in 0..searches.len() {
        let search = &mut searches[at];
        if !args.bugs.is_empty() && !search.bugs.iter().any(|bug| args.bugs.contains(bug)) {
            continue;
        }
        let store = directory.join(&search.bugs[0]);
        sh.remove_path(&store)?;
        let found_after_s = explore(&highwater, search, args.seed, &store)?;
        let date = cmd!(sh, "date -u +%F").read()?;
        search.result = Some(Measured { date, seed: args.seed, found_after_s });
        sh.write_file(&file, serde_json::to_string_pretty(&searches)? + "\n")?;
    }
    // With this variable, the crate's tests generate docs/reference/known-bugs.md.
    let _update = sh.push_env("HIGHWATER_UPDATE", "1");
    workspace::cargo(sh, "test --locked --package highwater-known-bugs").map(drop)
}

/// Runs `highwater explore` until its budget is used, or all bugs are found. Returns after how many
/// seconds each bug was found.
fn explore(
    highwater: &Path,
    search: &Search,
    seed: u64,
    store: &Path,
) -> Result<BTreeMap<String, u64>> {
    let Search { options, budget_minutes, .. } = search;
    let arguments = format!("explore {options} --budget {budget_minutes}m --seed {seed} --store");
    let mut command = Command::new(highwater);
    let mut child = command.args(arguments.split(' ')).arg(store).stdin(Stdio::null()).spawn()?;
    let read = || -> Result<Exploration> {
        Ok(serde_json::from_slice(&std::fs::read(store.join("explore/latest/exploration.json"))?)?)
    };
    let has_all = |exploration: &Exploration| search.found(exploration).len() == search.bugs.len();
    while child.try_wait()?.is_none() {
        if interrupt::pause().is_err() || read().is_ok_and(|exploration| has_all(&exploration)) {
            // On SIGTERM, highwater heals its faults and stops its clusters.
            kill_process(Pid::from_child(&child), Signal::TERM)?;
            child.wait()?;
        }
    }
    interrupt::check()?;
    let exploration = read().with_context(|| format!("`explore {options}` has no result"))?;
    if let Some(why) = &exploration.incomplete {
        ensure!(has_all(&exploration), "`explore {options}` has stopped early: {why}");
    }
    Ok(search.found(&exploration))
}

impl Search {
    /// For each of its bugs that was found, after how many seconds.
    fn found(&self, exploration: &Exploration) -> BTreeMap<String, u64> {
        let after_s = |bug: &String| {
            let shows_bug = |finding: &&Finding| match &finding.known {
                Some((id, _)) => id == bug,
                None => self.symptoms.get(bug).is_some_and(|part| finding.signature.contains(part)),
            };
            let findings = exploration.findings.iter().filter(shows_bug);
            let first = findings.flat_map(|finding| &finding.rounds).min()?;
            Some((bug.clone(), exploration.rounds.get(first - 1)?.ended_ms.div_ceil(1_000)))
        };
        self.bugs.iter().filter_map(after_s).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn a_bug_is_found_by_its_id_or_by_its_symptom_in_a_finding_that_is_no_other_bug() {
        let search = json!({
            "options": "", "budget_minutes": 1, "bugs": ["a", "b", "c"],
            "symptoms": {"b": "stale", "c": "unsafe"},
        });
        let exploration = json!({
            "rounds": [{"ended_ms": 1_000}, {"ended_ms": 2_500}],
            "findings": [
                {"signature": "unsafe", "known": ["a", ""], "rounds": [2]},
                {"signature": "mirror: stale", "rounds": [1, 2]},
            ],
        });
        let search: Search = from_value(search).expect("a search");
        let found = search.found(&from_value(exploration).expect("an exploration"));
        assert_eq!(found, [("a".into(), 3), ("b".into(), 1)].into());
    }
}

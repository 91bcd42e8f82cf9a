//! The last outcome of each test. A journal keeps them, so that a later session can resume.

use super::case::{self, Outcome, Run};
use anyhow::{Context, Result, ensure};
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

const JOURNAL: &str = "journal.jsonl";
/// A test that passes in a shorter time is not printed.
const SHOWN_FROM_S: f64 = 2.0;

pub struct Results {
    out: PathBuf,
    commit: String,
    /// The number of selected tests.
    selected: usize,
    /// The outcomes of the selected tests that have one, by name.
    entries: BTreeMap<String, Entry>,
    journal: File,
}

#[derive(Deserialize, Serialize)]
struct Entry {
    name: String,
    commit: String,
    run: Run,
}

impl Results {
    /// Locks the journal, and writes it again without the earlier outcomes of the selected tests,
    /// which `names` lists. With `resume`, those that have passed stay.
    pub fn open(out: &Path, names: Vec<String>, commit: String, resume: bool) -> Result<Results> {
        let path = out.join(JOURNAL);
        let journal = File::options().create(true).append(true).open(&path);
        let mut journal = journal.with_context(|| format!("cannot open {}", path.display()))?;
        ensure!(journal.try_lock().is_ok(), "other tests are using {path:?}; wait for their end");
        let stored = fs::read_to_string(&path).unwrap_or_default();
        journal.set_len(0)?;
        let names = BTreeSet::from_iter(names);
        let mut entries = BTreeMap::new();
        for line in stored.lines() {
            // The test of a damaged line runs again.
            let Ok(entry) = serde_json::from_str::<Entry>(line) else { continue };
            if names.contains(&entry.name) {
                if !resume || entry.run.outcome != Outcome::Passed {
                    continue;
                }
                entries.insert(entry.name.clone(), entry);
            }
            writeln!(journal, "{line}")?;
        }
        println!("running {} of {} tests", names.len() - entries.len(), names.len());
        Ok(Results { out: out.into(), commit, selected: names.len(), entries, journal })
    }

    pub fn has_passed(&self, name: &str) -> bool {
        self.entries.get(name).is_some_and(|entry| entry.run.outcome == Outcome::Passed)
    }

    pub fn record(&mut self, name: &str, run: Run) -> Result<()> {
        let word = match run.outcome {
            Outcome::Passed => (run.seconds >= SHOWN_FROM_S).then_some("ok"),
            Outcome::Failed(_) => Some("FAILED"),
            Outcome::Skipped(_) => Some("skipped"),
        };
        if let Some(word) = word {
            let (ended, all) = (self.entries.len() + 1, self.selected);
            println!("{ended:4}/{all} {word:7} {:4.0} s  {name}", run.seconds);
        }
        let entry = Entry { name: name.into(), commit: self.commit.clone(), run };
        writeln!(self.journal, "{}", serde_json::to_string(&entry)?)?;
        self.entries.insert(name.into(), entry);
        Ok(())
    }

    /// Prints the summary and writes `junit.xml`. Fails if a test has failed or has no outcome,
    /// and with `is_strict` if one was skipped.
    pub fn report(&self, is_strict: bool) -> Result<()> {
        let junit = self.junit();
        fs::write(self.out.join("junit.xml"), junit.to_string()?)?;
        self.print_releases();
        self.print_skipped();
        self.print_failed();
        let older = self.entries.values().filter(|entry| entry.commit != self.commit).count();
        if older > 0 {
            println!("\n{older} tests passed on another commit; without --resume they run again.");
        }
        let (failed, skipped) = (junit.failures, junit.skipped);
        println!("\n{} passed, {failed} failed, {skipped} skipped", junit.tests - failed - skipped);
        let left = self.selected - junit.tests;
        if left > 0 {
            println!("{left} did not run to their end; the same command with --resume continues");
        }
        let unsuccessful = failed + left + if is_strict { skipped } else { 0 };
        ensure!(unsuccessful == 0, "{unsuccessful} of {} tests did not pass", self.selected);
        Ok(())
    }

    fn print_releases(&self) {
        let mut rows = Vec::from_iter(self.entries.values().flat_map(|entry| &entry.run.releases));
        if rows.is_empty() {
            return;
        }
        // 3.9 comes before 3.10.
        rows.sort_by_key(|row| row.split([' ', '.']).flat_map(str::parse).collect::<Vec<u32>>());
        println!("\n| Apache Kafka | verdict | acknowledged | lost | could not be done |");
        println!("|---|---|---|---|---|");
        rows.iter().for_each(|row| println!("{row}"));
    }

    fn print_skipped(&self) {
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, entry) in &self.entries {
            if let Outcome::Skipped(reason) = &entry.run.outcome {
                by_reason.entry(reason).or_default().push(name);
            }
        }
        if !by_reason.is_empty() {
            println!("\nSkipped, by what this machine lacks (docs/testing.md#requirements):");
        }
        for (reason, names) in by_reason {
            println!("  {reason}\n      {}", names.join("\n      "));
        }
    }

    fn print_failed(&self) {
        for (name, entry) in &self.entries {
            if let Outcome::Failed(reason) = &entry.run.outcome {
                let output = case::directory(&self.out, name).join(case::OUTPUT);
                println!("\nFAILED {name}\n  {reason}\n  {}", output.display());
            }
        }
    }

    /// One suite for each test program.
    fn junit(&self) -> Report {
        let mut suites = BTreeMap::new();
        for (name, Entry { run, .. }) in &self.entries {
            let failure = TestCaseStatus::non_success(NonSuccessKind::Failure);
            let (mut status, reason) = match &run.outcome {
                Outcome::Passed => (TestCaseStatus::success(), ""),
                Outcome::Failed(reason) => (failure, reason.as_str()),
                Outcome::Skipped(reason) => (TestCaseStatus::skipped(), reason.as_str()),
            };
            status.set_message(reason);
            let suite = Vec::from_iter(name.split("::").take(2)).join("::");
            let mut test = TestCase::new(name, status);
            test.set_classname(&suite).set_time(Duration::from_secs_f64(run.seconds));
            suites.entry(suite).or_insert_with_key(|name| TestSuite::new(name)).add_test_case(test);
        }
        let mut report = Report::new("highwater");
        report.add_test_suites(suites.into_values());
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(out: &Path, names: &[&str], resume: bool) -> Results {
        let names = names.iter().map(ToString::to_string).collect();
        let results = Results::open(out, names, "commit".into(), resume).unwrap();
        // A child of another test shares the lock between its fork and its exec.
        results.journal.unlock().unwrap();
        results
    }

    fn record(results: &mut Results, name: &str, outcome: Outcome) {
        results.record(name, Run { seconds: 0.0, outcome, releases: Vec::new() }).unwrap();
    }

    #[test]
    fn a_resumed_session_keeps_only_what_has_passed() {
        let out = tempfile::tempdir().unwrap();
        let names = ["passed", "failed", "skipped", "interrupted"];
        let passed = |results: Results| names.map(|name| results.has_passed(name));
        let mut first = open(out.path(), &names, false);
        record(&mut first, "passed", Outcome::Passed);
        record(&mut first, "failed", Outcome::Failed("lost".into()));
        record(&mut first, "skipped", Outcome::Skipped("root".into()));
        write!(first.journal, "{{\"name\":\"interr").unwrap();
        open(out.path(), &["another"], false);
        assert_eq!(passed(open(out.path(), &names, true)), [true, false, false, false]);
        assert_eq!(passed(open(out.path(), &names, false)), [false; 4]);
        assert_eq!(passed(open(out.path(), &names, true)), [false; 4]);
    }

    #[test]
    fn every_test_has_to_pass_and_only_the_default_permits_a_skip() {
        let out = tempfile::tempdir().unwrap();
        for (outcome, expected) in [
            (Some(Outcome::Passed), [true, true]),
            (Some(Outcome::Skipped("root".into())), [true, false]),
            (Some(Outcome::Failed("lost".into())), [false, false]),
            (None, [false, false]),
        ] {
            let mut results = open(out.path(), &["test"], false);
            outcome.into_iter().for_each(|outcome| record(&mut results, "test", outcome));
            assert_eq!([false, true].map(|is_strict| results.report(is_strict).is_ok()), expected);
        }
    }
}

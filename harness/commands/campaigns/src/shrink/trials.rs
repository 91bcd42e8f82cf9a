//! Runs candidates on real processes within the budget, and keeps the results on disk.

use super::Request;
use super::candidate::Candidate;
use super::search::Trials;
use super::summary::{Best, Outcome, Summary};
use crate::failure::{Signature, failures};
use crate::plans;
use anyhow::Result;
use console::{Interrupt, ProgressMode, Refused, note};
use model::verdict::VerdictKind;
use plan::{Override, Plan};
use runner::Finished;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use store::{RunDir, Store};
use targets::local::isolation;

const PLAN: &str = "plan.toml";
const CANDIDATE: &str = "candidate.toml";
/// Apache Kafka may start and warm up so much more slowly than the brokers of the search.
const RELEASE_OVERHEAD: Duration = Duration::from_secs(60);
/// The search ends when this many trials in a row could not run.
const ERRORS_MAX: u32 = 3;
/// The index of the target on which the search runs.
const SEARCH_TARGET: usize = 0;

/// The brokers of a trial, as overrides of the plan and as arguments for a shell.
#[derive(Clone)]
pub struct Target {
    pub overrides: Vec<Override>,
    pub options: Vec<String>,
}

impl Target {
    pub fn on_release(&self, version: &str, home: &Path) -> Target {
        let (mut target, home) = (self.clone(), home.display().to_string());
        target.overrides.extend([
            Override::new("target.kind", "kafka"),
            Override::new("target.kafka_home", home),
            Override::parse("target.defects", "[]"),
        ]);
        target
            .options
            .retain(|option| !option.starts_with("--kafka") && !option.starts_with("--target"));
        target.options.push(format!("--kafka {version} --set 'target.defects=[]'"));
        target
    }

    /// The candidate's plan for this target. Does not contact an external cluster.
    pub fn load(&self, candidate: &Candidate) -> Result<Plan> {
        let text = plan::print::readable(&candidate.tables());
        let loaded = plan::load("the faults of the run", &text, &self.overrides);
        let invalid = |error| secrets::mask_foreign(&format!("invalid plan\n{error}"));
        Ok(loaded.map_err(|error| Refused::usage(invalid(error)))?.plan)
    }

    fn command(&self, file: &Path) -> String {
        let run = plans::option("highwater run", &file.display().to_string());
        [&[run], &self.options[..]].concat().join(" ")
    }
}

/// Runs the trials of the search and the final trials, and records their outcomes.
pub struct Runs<'a> {
    request: &'a Request<'a>,
    /// The target of the search, then one for each release.
    targets: Vec<Target>,
    summary: Summary,
    interrupt: &'a Interrupt,
    directory: RunDir,
    deadline: Instant,
    /// What the last trial took beyond its fault phase.
    overhead: Duration,
    /// The time for the final trials.
    reserved: Duration,
    /// The directory of the last trial.
    last: PathBuf,
    /// Directories of trials. They hold the nodes' data, so they are removed unless the summary
    /// refers to them.
    removable: Vec<PathBuf>,
    /// The number of trials in a row that could not run on the target of the search.
    errors: u32,
    /// Why no further trial may begin.
    halted: Option<String>,
}

impl<'a> Runs<'a> {
    pub fn new(
        request: &'a Request,
        targets: Vec<Target>,
        mut summary: Summary,
        interrupt: &'a Interrupt,
    ) -> Result<Runs<'a>> {
        let now_ms = running_time::wall_ms();
        let directory = request.store.create_run("shrink", plans::drawn_seed(), now_ms)?;
        summary.directory = directory.path().into();
        let runs = Runs {
            request,
            targets,
            summary,
            interrupt,
            directory,
            deadline: Instant::now() + request.budget,
            overhead: Duration::ZERO,
            reserved: Duration::ZERO,
            last: PathBuf::new(),
            removable: Vec::new(),
            errors: 0,
            halted: None,
        };
        let Summary { failure, original, .. } = &runs.summary;
        runs.show(&format!("shrinking {}, of a run with {original}", failure.signature));
        Ok(runs)
    }

    /// Measures how often the best plan fails, on each target in turn. The trials of the search do
    /// not count: they have selected it.
    pub fn finish(mut self, best: Option<&Candidate>) -> Result<Summary> {
        self.reserved = Duration::ZERO;
        let count = self.targets.len();
        for target in (0..count).cycle().take(count * self.request.trials as usize) {
            let Some(outcome) = best.and_then(|best| self.run_trial(best, target)) else { break };
            self.summary.measured[target].add(&outcome, &self.last);
            self.save()?;
        }
        self.summary.cut_short = self.stop_reason().or(self.summary.cut_short.take());
        let _ = std::fs::remove_file(self.directory.file(CANDIDATE));
        self.last.clear();
        self.save()?;
        Ok(self.summary)
    }

    fn stop_reason(&self) -> Option<String> {
        let signal = self.interrupt.is_set().then(|| self.interrupt.signal());
        self.halted.clone().or(signal.map(|signal| format!("ended by {signal}")))
    }

    /// Runs the candidate once, and halts the search if no further trial may follow. `None`: the
    /// trial did not begin, or was interrupted.
    fn run_trial(&mut self, candidate: &Candidate, target: usize) -> Option<Outcome> {
        let (size, began) = (candidate.size(), Instant::now());
        let fault_phase = Duration::from_millis(size.run_ms);
        if self.stop_reason().is_some() {
            return None;
        }
        if began + fault_phase + self.overhead + self.reserved > self.deadline {
            let why = "some trials did not fit into the budget; increase --budget";
            self.summary.cut_short = Some(why.into());
            return None;
        }
        let is_external =
            self.targets[target].load(candidate).is_ok_and(|plan| plan.has_external_site());
        let finished = self.run(candidate, &self.targets[target]);
        let outcome = match &finished {
            Ok(finished) => self.record_failures(finished, target),
            Err(error) => Outcome::Unknown(format!("could not run: {error:#}")),
        };
        if finished.is_ok() {
            self.errors = 0;
        } else if target == SEARCH_TARGET {
            self.errors += 1;
        }
        // The user has allowed only the same failure to recur.
        let is_unforeseen = finished.is_err() || matches!(outcome, Outcome::Other(_));
        if let Ok(Finished { stop: Some(stop), .. }) = finished {
            self.halt_and_keep_runs(stop.into_message());
        } else if is_external && is_unforeseen {
            let why = format!("check the cluster before it gets further faults ({outcome})");
            self.halt_and_keep_runs(why);
        } else if self.errors >= ERRORS_MAX {
            self.halted = Some(format!("{ERRORS_MAX} trials in a row could not run"));
        }
        if self.interrupt.is_set() && outcome != Outcome::Same {
            return None;
        }
        if target == SEARCH_TARGET {
            self.overhead = began.elapsed().saturating_sub(fault_phase);
        }
        let on = if target == SEARCH_TARGET {
            "".into()
        } else {
            format!(" on {}", self.summary.measured[target].target)
        };
        self.show(&format!("trial {:<3}  {size}{on}: {outcome}", self.summary.trials() + 1));
        Some(outcome)
    }

    fn run(&self, candidate: &Candidate, target: &Target) -> Result<Finished> {
        self.directory.write(CANDIDATE, candidate.text(&self.request.overrides).as_bytes())?;
        let file = self.directory.file(CANDIDATE).display().to_string();
        let found = plans::load_without_warnings(&file, &target.overrides)?;
        let seed = plans::drawn_seed();
        runner::run(runner::Request {
            plan: &found.loaded.plan,
            text: &found.text,
            seed,
            store: &Store::at(self.directory.path()).inside(self.request.store),
            progress: ProgressMode::None,
            keep_data: false,
            explore: None,
            allows_repeated_failures: self.request.allows_repeated_failures,
            again: format!("{} --seed {seed}", target.command(Path::new(PLAN))),
            interrupt: self.interrupt,
            namespaces: isolation::enter(&found.loaded.plan)?,
        })
    }

    /// Adds the failures of a trial to the summary, and returns the trial's outcome.
    fn record_failures(&mut self, finished: &Finished, target: usize) -> Outcome {
        let Finished { facts, run, left_behind, .. } = finished;
        self.last = run.path().into();
        if left_behind.is_empty() {
            self.removable.push(self.last.clone());
        }
        let found = failures(facts, run);
        let is_same_target = facts.info.target == self.summary.target;
        let wanted = &self.summary.failure.signature;
        let same = found.iter().find(|failure| is_same(wanted, &failure.signature, is_same_target));
        let tally = &mut self.summary.measured[target];
        tally.target.clone_from(&facts.info.target);
        tally.known.extend(same.and_then(|failure| failure.signature.known.clone()));
        for other in found.iter().filter(|other| Some(*other) != same) {
            self.summary.add_other(other, run.path());
        }
        match (same, found.first(), facts.verdict.verdict) {
            (Some(_), ..) => Outcome::Same,
            (_, Some(other), _) => Outcome::Other(other.signature.clone()),
            (.., VerdictKind::Unknown) => Outcome::Unknown(facts.verdict.because.clone()),
            (.., verdict) => Outcome::Passed(verdict),
        }
    }

    /// Writes the summary, and removes the trials that are no longer needed.
    fn save(&mut self) -> Result<()> {
        self.directory.write_json("shrink.json", &self.summary)?;
        let is_unused = |run: &mut PathBuf| *run != self.last && !self.summary.refers_to(run);
        for run in self.removable.extract_if(.., is_unused) {
            let _ = std::fs::remove_dir_all(&run);
            let _ = std::fs::remove_file(run.with_file_name("latest"));
        }
        Ok(())
    }

    fn halt_and_keep_runs(&mut self, why: String) {
        self.halted = Some(why);
        self.removable.clear();
    }

    fn halt_on_error(&mut self, saved: Result<()>) {
        if let Err(error) = saved {
            self.halted = Some(format!("{error:#}"));
        }
    }

    fn show(&self, line: &str) {
        if self.request.progress != ProgressMode::None {
            note!("{line}");
        }
    }
}

impl Trials for Runs<'_> {
    fn reproduces(&mut self, candidate: &Candidate) -> Option<bool> {
        if self.stop_reason().is_some() || self.targets[SEARCH_TARGET].load(candidate).is_err() {
            return None;
        }
        let outcome = self.run_trial(candidate, SEARCH_TARGET)?;
        self.summary.search.add(&outcome, &self.last);
        let saved = self.save();
        self.halt_on_error(saved);
        Some(outcome == Outcome::Same)
    }

    fn accept(&mut self, candidate: &Candidate) {
        let (size, file) = (candidate.size(), self.directory.file(PLAN));
        let count = self.request.trials * self.targets.len() as u32;
        // The final trials get a margin of a quarter, because trials differ in length.
        let needed = (self.overhead + Duration::from_millis(size.run_ms)) * count * 5 / 4;
        let release_overhead = RELEASE_OVERHEAD * (count - self.request.trials);
        self.reserved = (needed + release_overhead).min(self.request.budget / 2);
        let text = candidate.text(&self.request.overrides);
        let written = self.directory.write(PLAN, text.as_bytes());
        let (again, run) = (self.targets[SEARCH_TARGET].command(&file), self.last.clone());
        self.summary.best = Some(Best { size, file, again, run });
        let saved = written.and_then(|()| self.save());
        self.halt_on_error(saved);
        self.show(&format!("best plan  {size}"));
    }
}

/// Whether a trial has found the wanted failure. Known findings belong to releases, so they are
/// compared only on the same target.
pub fn is_same(wanted: &Signature, found: &Signature, is_same_target: bool) -> bool {
    let known = if is_same_target { &wanted.known } else { &found.known };
    found.is_same_failure(wanted) || *found == Signature { known: known.clone(), ..wanted.clone() }
}

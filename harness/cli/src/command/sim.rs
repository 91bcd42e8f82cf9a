//! `highwater sim`: runs many schedules of the bundled broker in simulated time, on all cores.
//!
//! Prints the results, shrinks the first failure of each check, and stores it with the command that
//! replays it.

use crate::cli::SimArgs;
use anyhow::{Context, Result};
use campaigns::plans;
use console::{Exit, Interrupt, Refused, note};
use plan::{Plan, TargetKind};
use reports::formatting::counted;
use runner::environment::{IS_OPTIMISED, cores};
use scenario::Scenario;
use serde::Serialize;
use sim::recording::coverage::STATES;
use sim::run::{Outcome, run, run_plan};
use sim::search::tally::{FailedSchedule, Tally};
use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// The number of schedules without `--seeds` and `--budget`.
const SCHEDULES: u64 = 1_000;
/// The maximum number of runs to shrink one failure.
const SHRINK_RUNS_MAX: u32 = 400;
/// The most failed schedules that are printed; `--json` has all of them.
const FAILURES_SHOWN: usize = 20;
/// The time between two progress lines.
const PROGRESS_EVERY: Duration = Duration::from_secs(10);

/// The output of `--json`.
#[derive(Serialize)]
struct Summary<'a> {
    schema: &'static str,
    defects: &'a [String],
    schedules: u64,
    simulated_s: f64,
    wall_s: f64,
    optimised: bool,
    acknowledged: u64,
    failed: Vec<&'a FailedSchedule>,
    states: &'a BTreeMap<&'static str, u64>,
    unreached: Vec<&'static str>,
    trace_hash: String,
    /// The first failure of each check.
    kept: Vec<StoredFailure>,
}

#[derive(Serialize)]
struct StoredFailure {
    seed: u64,
    check: String,
    #[serde(rename = "story")]
    timeline: PathBuf,
    /// The command that repeats the failure, byte for byte.
    replay: String,
}

pub fn sim(args: &SimArgs, quiet: bool) -> Result<ExitCode> {
    args.defect.iter().try_for_each(|defect| super::run::require_known_defect(defect))?;
    let subject = subject(args)?;
    // Panics of the simulated broker are caught and reported with their seed, so the default hook
    // must not print them as well.
    std::panic::set_hook(Box::new(|_| {}));
    if let Some(file) = &args.replay {
        return replay(file, args);
    }
    run_campaign(&subject, args, quiet)
}

/// What each seed runs.
enum Subject {
    /// A random schedule.
    Swarm { defects: Vec<String>, check_invariants: bool },
    /// A plan, with the seed's fault schedule.
    Plan { plan: Box<Plan>, name: String, check_invariants: bool },
}

impl Subject {
    fn run(&self, seed: u64, record_timeline: bool) -> Outcome {
        match self {
            Subject::Swarm { defects, check_invariants } => {
                run(&draw_scenario(seed, defects, *check_invariants), record_timeline)
            }
            Subject::Plan { plan, check_invariants, .. } => {
                run_plan(plan, seed, *check_invariants, record_timeline)
            }
        }
    }

    fn defects(&self) -> &[String] {
        match self {
            Subject::Swarm { defects, .. } => defects,
            Subject::Plan { plan, .. } => &plan.target.defects,
        }
    }
}

fn draw_scenario(seed: u64, defects: &[String], check_invariants: bool) -> Scenario {
    Scenario { defects: defects.to_vec(), check_invariants, ..sim::search::swarm::draw(seed) }
}

fn subject(args: &SimArgs) -> Result<Subject> {
    let check_invariants = !args.clients_only;
    let Some(name) = &args.plan else {
        let defects = args.defect.iter().cloned().collect();
        return Ok(Subject::Swarm { defects, check_invariants });
    };
    let mut plan = plans::load(name, &args.set.overrides)?.loaded.plan;
    plans::is_one(&plan, name, "sim")?;
    if plan.target.kind != TargetKind::Bundled {
        return Err(Refused::usage(format!(
            "cannot simulate {name}: the simulation runs only the bundled broker, \
             and the plan has another target.kind"
        ))
        .into());
    }
    if let Some(reason) = scenario::from_plan::refusal(&plan) {
        return Err(Refused::usage(reason).into());
    }
    plan.target.defects.extend(args.defect.iter().cloned());
    Ok(Subject::Plan { plan: Box::new(plan), name: name.clone(), check_invariants })
}

fn run_campaign(subject: &Subject, args: &SimArgs, quiet: bool) -> Result<ExitCode> {
    let interrupt = Interrupt::install()?;
    let seeds = seeds(args);
    let deadline = args.budget.map(|budget| Instant::now() + budget);
    let began = Instant::now();
    let state = Campaign {
        next: AtomicU64::new(seeds.start),
        stopped: AtomicBool::new(false),
        tally: Mutex::new(Tally::default()),
    };
    let jobs = args.jobs.map_or_else(cores, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while !state.stopped.load(Ordering::Relaxed) {
                    let seed = state.next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        break;
                    }
                    let outcome = subject.run(seed, false);
                    let failed = outcome.failure.is_some();
                    state.tally().add(seed, &outcome);
                    let timed_out = deadline.is_some_and(|deadline| Instant::now() >= deadline);
                    // One failure is enough to detect a seeded defect. Without one, all schedules
                    // are run.
                    if interrupt.is_set() || timed_out || (failed && args.defect.is_some()) {
                        state.stopped.store(true, Ordering::Relaxed);
                    }
                }
            });
        }
        if !quiet && !args.json.is_json {
            scope.spawn(|| state.print_progress(began, seeds.end));
        }
    });
    let wall = began.elapsed();
    let tally = state.tally.into_inner().expect("no thread panicked while holding the lock");
    let kept = store_failures(&tally, subject, args, quiet)?;
    print(&tally, subject.defects(), wall, kept, args)?;
    if interrupt.is_set() {
        return Ok(interrupt.exit().into());
    }
    Ok(if tally.failed.is_empty() { Exit::Held } else { Exit::Broken }.into())
}

/// What the threads that run the schedules share.
struct Campaign {
    next: AtomicU64,
    stopped: AtomicBool,
    tally: Mutex<Tally>,
}

impl Campaign {
    fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().expect("no thread panicked while holding the lock")
    }

    fn print_progress(&self, began: Instant, end: u64) {
        let mut last_report = Instant::now();
        while !self.stopped.load(Ordering::Relaxed) && self.next.load(Ordering::Relaxed) < end {
            std::thread::sleep(Duration::from_millis(100));
            if last_report.elapsed() >= PROGRESS_EVERY {
                last_report = Instant::now();
                let tally = self.tally();
                note!(
                    "{:>6} s  {} schedules run, {} s simulated, {} failed",
                    began.elapsed().as_secs(),
                    tally.schedules,
                    tally.simulated_ns / 1_000_000_000,
                    tally.failed.len()
                );
            }
        }
    }
}

fn seeds(args: &SimArgs) -> Range<u64> {
    match (args.seed, &args.seeds) {
        (Some(seed), _) => seed..seed + 1,
        (None, Some(seeds)) => seeds.0.clone(),
        (None, None) => {
            let first = plans::drawn_seed();
            let count = if args.budget.is_some() { u64::from(u32::MAX) } else { SCHEDULES };
            first..first + count
        }
    }
}

/// Stores the first failure of each check, and shrinks it unless that is not wanted.
fn store_failures(
    tally: &Tally,
    subject: &Subject,
    args: &SimArgs,
    quiet: bool,
) -> Result<Vec<StoredFailure>> {
    let mut firsts: BTreeMap<&str, &FailedSchedule> = BTreeMap::new();
    for failed in tally.failed.values() {
        firsts.entry(&failed.check).or_insert(failed);
    }
    firsts.values().map(|failed| store_failure(failed, subject, args, quiet)).collect()
}

fn store_failure(
    failed: &FailedSchedule,
    subject: &Subject,
    args: &SimArgs,
    quiet: bool,
) -> Result<StoredFailure> {
    let FailedSchedule { seed, check, .. } = failed;
    let Some(failure) = subject.run(*seed, false).failure else {
        anyhow::bail!(
            "seed {seed} failed, but not when it was repeated: the simulation is not \
             deterministic, which is a bug in highwater"
        );
    };
    let dir = args.store.root.join("sim").join(format!("{seed}-{check}"));
    std::fs::create_dir_all(&dir)
        .with_context(|| format!("cannot create the directory {}", dir.display()))?;
    let write = |name: &str, text: &str| {
        let path = dir.join(name);
        std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))
    };
    let (outcome, replay) = match subject {
        // The nemesis derives the fault schedule from the plan and the seed, so these repeat the
        // failure. Nothing is shrunk.
        Subject::Plan { name, .. } => {
            let defect = args.defect.iter().map(|defect| format!(" --defect {defect}"));
            let set = args.set.words().map(|word| format!(" {word}"));
            let clients_only = args.clients_only.then(|| " --clients-only".to_owned());
            let more: String = defect.chain(set).chain(clients_only).collect();
            let name = plans::quoted(name);
            (subject.run(*seed, true), format!("highwater sim {name} --seed {seed}{more}"))
        }
        Subject::Swarm { defects, check_invariants } => {
            let runs_max = if args.no_shrink { 0 } else { SHRINK_RUNS_MAX };
            if !quiet && runs_max > 0 {
                note!("seed {seed} failed {check}: shrinking the schedule");
            }
            let scenario = draw_scenario(*seed, defects, *check_invariants);
            let shrunk = sim::search::shrink::shrink(&scenario, &failure, runs_max, |_, _| {});
            write("schedule.toml", &shrunk.scenario.to_toml())?;
            let schedule = dir.join("schedule.toml");
            let replay = plans::option("highwater sim --replay", &schedule.to_string_lossy());
            (run(&shrunk.scenario, true), replay)
        }
    };
    write("story.txt", &sim::run::timeline::render(&outcome))?;
    Ok(StoredFailure { seed: *seed, check: check.clone(), timeline: dir.join("story.txt"), replay })
}

fn print(
    tally: &Tally,
    defects: &[String],
    wall: Duration,
    kept: Vec<StoredFailure>,
    args: &SimArgs,
) -> Result<()> {
    let mut out = secrets::stdout();
    let simulated_s = tally.simulated_ns as f64 / 1e9;
    let wall_s = wall.as_secs_f64();
    if args.json.is_json {
        let summary = Summary {
            schema: "highwater/sim/1",
            defects,
            schedules: tally.schedules,
            simulated_s,
            wall_s,
            optimised: IS_OPTIMISED,
            acknowledged: tally.acknowledged,
            failed: tally.failed.values().collect(),
            states: &tally.states,
            unreached: tally.unreached(),
            trace_hash: format!("{:016x}", tally.trace_hash),
            kept,
        };
        serde_json::to_writer_pretty(&mut out, &summary)?;
        writeln!(out)?;
        return Ok(());
    }
    writeln!(
        out,
        "sim · {} · {simulated_s:.0} s simulated in {wall_s:.1} s ({:.0} times real time, {:.0} \
         schedules per minute)",
        counted(tally.schedules, "schedule", "schedules"),
        simulated_s / wall_s.max(0.001),
        tally.schedules as f64 * 60.0 / wall_s.max(0.001),
    )?;
    if !IS_OPTIMISED {
        writeln!(out, "           {}", reports::facts::SPEED_CAVEAT)?;
    }
    writeln!(out, "  load     {} acknowledged sends", tally.acknowledged)?;
    let reached = STATES.len() - tally.unreached().len();
    writeln!(out, "  states   {reached} of {} reached", STATES.len())?;
    if args.states {
        for (state, about) in STATES {
            let count = tally.states.get(state).copied().unwrap_or(0);
            writeln!(out, "           {count:>10}  {state}  ({about})")?;
        }
    } else if tally.schedules >= SCHEDULES && !tally.unreached().is_empty() {
        writeln!(out, "           not reached: {}", tally.unreached().join(", "))?;
    }
    writeln!(out, "  trace    {:016x}", tally.trace_hash)?;
    for failed in tally.failed.values().take(FAILURES_SHOWN) {
        writeln!(
            out,
            "  seed {} failed {} at {:.3} s (simulated): {}",
            failed.seed, failed.check, failed.at_s, failed.message
        )?;
    }
    if tally.failed.is_empty() {
        writeln!(out, "HELD  No schedule failed.")?;
    } else {
        writeln!(out, "BROKEN  {} of {} schedules failed.", tally.failed.len(), tally.schedules)?;
    }
    for kept in kept {
        writeln!(out, "timeline {}", kept.timeline.display())?;
        writeln!(out, "replay   {}", kept.replay)?;
    }
    Ok(())
}

/// Runs one schedule from its file and prints its timeline.
fn replay(file: &Path, args: &SimArgs) -> Result<ExitCode> {
    let text = std::fs::read_to_string(file)
        .map_err(|error| Refused::usage(format!("cannot read {}: {error}", file.display())))?;
    let scenario: Scenario = toml::from_str(&text).map_err(|error| {
        Refused::usage(format!("{} is not a valid schedule: {error}", file.display()))
    })?;
    scenario.check().map_err(|error| Refused::usage(format!("{}: {error}", file.display())))?;
    let began = Instant::now();
    let outcome: Outcome = run(&scenario, true);
    if args.json.is_json {
        let mut tally = Tally::default();
        tally.add(scenario.seed, &outcome);
        print(&tally, &scenario.defects, began.elapsed(), Vec::new(), args)?;
    } else {
        let mut out = secrets::stdout();
        write!(out, "{}", sim::run::timeline::render(&outcome))?;
        writeln!(out, "trace    {:016x}", outcome.trace_hash)?;
        match &outcome.failure {
            Some(failure) => writeln!(out, "BROKEN  {}", failure.check)?,
            None => writeln!(out, "HELD  The schedule did not fail.")?,
        }
    }
    Ok(if outcome.failure.is_some() { Exit::Broken } else { Exit::Held }.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_defect_does_not_change_the_schedule_of_a_seed() {
        for defect in metadata::defect::Defect::all() {
            for seed in 0..10 {
                let mut drawn = draw_scenario(seed, &[defect.name().to_owned()], true);
                assert_eq!(std::mem::take(&mut drawn.defects), [defect.name()]);
                assert_eq!(drawn, draw_scenario(seed, &[], true));
            }
        }
    }
}

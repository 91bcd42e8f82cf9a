//! Runs the plans of one night within its time budget, and saves the archive after every step.

use super::archive::{Archive, RUNS};
use crate::exploration::{self, Target};
use crate::nights::{self, Candidate, audited, controls, explored};
use crate::plans;
use anyhow::{Context, Result};
use console::{Exit, Interrupt, ProgressMode, note};
use inject::undo;
use plan::Override;
use plan::fault::{CutMechanism, Needs};
use reports::nights::{Night, NightRun, Nights, NotRun};
use runner::Request;
use runner::environment::COMMIT;
use running_time::{Instant, wall_ms};
use std::path::Path;
use std::time::Duration;
use store::Store;
use targets::local::isolation;

/// When the budget is nearly over, a run that takes longer than expected is ended like an
/// interrupted one: its faults are healed.
const RESERVE: Duration = Duration::from_secs(60);

/// What a night runs, and where it stores the results.
pub struct Options<'a> {
    /// Names of shipped plans, or files.
    pub plans: &'a [String],
    /// Returns the overrides of every plan. Its error is stored with the night.
    pub overrides: &'a dyn Fn() -> Result<Vec<Override>>,
    /// The same overrides as arguments for a shell.
    pub override_words: Vec<String>,
    pub store: &'a Path,
    /// The application's settings, and the accepted risks and findings.
    pub files: crate::audits::Files<'a>,
    pub budget: Duration,
    /// The rest of the budget goes to an exploration, with only these faults if there are any.
    pub explore: Option<&'a [String]>,
    /// The number of nights whose histories and logs are kept.
    pub keep: usize,
    /// The summary will be sent to another machine.
    pub notifies: bool,
    pub progress: ProgressMode,
    pub quiet: bool,
}

/// Adds a night to the archive. The exit code says only whether an error or a signal has ended it.
pub fn run(options: &Options<'_>, archive: &mut Archive) -> Exit {
    let (began, commit) = (Instant::now(), Some(COMMIT.to_string()));
    archive.nights.nights.push(Night { commit, ..Night::begun(wall_ms()) });
    let result = night(options, archive);
    archive.night().duration_ms = Some(began.elapsed().as_millis() as u64);
    result.and_then(|exit| archive.save().map(|()| exit)).unwrap_or_else(|error| {
        note!("highwater: {error:#}");
        archive.night().error = Some(format!("{error:#}"));
        // The error above is the one to report.
        let _ = archive.save();
        Exit::for_error(&error)
    })
}

/// What the next night would run, and what it could not.
///
/// # Errors
/// An option, a plan or one of the user's files is invalid, or the archive cannot be read.
pub fn preview(options: &Options<'_>) -> Result<(Vec<Candidate>, Vec<NotRun>)> {
    options.files.read()?;
    candidates(options, &Archive::open(options.store, false)?.nights)
}

fn candidates(options: &Options<'_>, nights: &Nights) -> Result<(Vec<Candidate>, Vec<NotRun>)> {
    let overrides = (options.overrides)()?;
    let (mut all, not_run) = nights::candidates(options.plans, &overrides, nights)?;
    // A process that has entered the namespaces of a packet filter reaches no other machine any
    // more.
    let is_external = |candidate: &Candidate| candidate.plan.has_external_site();
    if options.notifies || all.iter().any(is_external) {
        for candidate in all.iter_mut().filter(|candidate| !is_external(candidate)) {
            if candidate.plan.target.cuts.is_none() && candidate.plan.needs().contains(&Needs::Cuts)
            {
                candidate.plan.target.cuts = Some(CutMechanism::Proxy);
                candidate.arguments += " --set target.cuts=proxy";
            }
        }
    }
    Ok((all, not_run))
}

/// Closes the accepted findings of plans that this night does not have. No run could resolve them.
fn dismiss(candidates: &[Candidate], options: &Options<'_>, archive: &mut Archive) {
    // The cells of a plan that could not be loaded are not known.
    if !archive.night().not_run.is_empty() {
        return;
    }
    let is_planned = |cell: &str| {
        let is_explored = cell == explored::CELL && options.explore.is_some();
        is_explored || candidates.iter().any(|candidate| candidate.cell == cell)
    };
    for open in archive.nights.open_findings() {
        let fingerprint = open.finding.fingerprint;
        if !is_planned(&open.cell) && archive.accepted.reason_for_finding(&fingerprint).is_some() {
            archive.night().dismissed.push(fingerprint);
        }
    }
}

/// Runs the archive's last night. The exit code says only whether a signal has ended it.
fn night(options: &Options<'_>, archive: &mut Archive) -> Result<Exit> {
    // Old runs may have filled the disk.
    archive.shrink(options.keep);
    // Before anything that can fail or hang: the pages must not show the former night as the last.
    archive.save()?;
    archive.accepted = options.files.accepted()?;
    let started_wall_ms = archive.night().started_wall_ms;
    heal_leftovers(options.store, options.quiet)?;
    let (candidates, not_run) = candidates(options, &archive.nights)?;
    archive.night().not_run = not_run;
    dismiss(&candidates, options, archive);
    let plans = Vec::from_iter(candidates.iter().map(|candidate| &candidate.plan));
    archive.night().audits = audited::clusters(&plans, options.files.read()?, &archive.directory);
    for candidate in &candidates {
        // The candidate's run fetches again, and reports the error.
        let _ = runner::fetch(&candidate.plan, options.progress.unless(options.quiet));
    }
    // This may download a release, so it comes before the namespaces. `explore` reports an error.
    let target = options.explore.map(|faults| {
        let progress = options.progress.unless(options.quiet);
        let target = Target::find(None, (options.overrides)()?, faults, progress)?;
        explored::require_cluster_of(&candidates, &target)?;
        anyhow::Ok(target)
    });
    // Without root, a process can enter new namespaces only while it has a single thread.
    for candidate in &candidates {
        // The candidate's run tries again, and reports the error. Other plans may still run.
        let _ = isolation::enter(&candidate.plan);
    }
    running_time::start().context("the operating system refused a thread")?;
    let interrupt = Interrupt::install()?;
    let (began, budget) = (Instant::now(), options.budget);
    let usable = budget.saturating_sub(RESERVE);
    interrupt.after(usable, budget)?;
    let number = archive.nights.nights.len() - 1;
    let seed = plans::drawn_seed();
    if !candidates.is_empty() {
        archive.night().controls = controls::run(number, seed, &|| interrupt.is_set());
    }
    for candidate in &candidates {
        let left = usable.saturating_sub(began.elapsed());
        let is_first = archive.night().runs.is_empty();
        if let Some(because) = reason_to_skip(candidate, left, is_first, &interrupt) {
            // What does not even fit as the first run would be postponed every night.
            let fits_as_first = candidate.fits(usable, true);
            archive.night().not_run.push(NotRun {
                cell: candidate.cell.clone(),
                because,
                is_error: interrupt.is_signalled() || !fits_as_first,
            });
            continue;
        }
        if !options.quiet {
            note!("{}", candidate.cell);
        }
        archive.night().running = Some(candidate.cell.clone());
        archive.save()?;
        heal_leftovers(options.store, options.quiet)?;
        let mut run = run_candidate(candidate, options, archive, &interrupt);
        archive.nights.compare(&mut run, started_wall_ms);
        archive.night().running = None;
        archive.night().runs.push(run);
        archive.save()?;
    }
    if let Some(target) = target {
        let left = usable.saturating_sub(began.elapsed());
        explore(target, left, options, archive, &interrupt)?;
    }
    archive.shrink(options.keep);
    Ok(if interrupt.is_signalled() { interrupt.exit() } else { Exit::Held })
}

/// `None`: the candidate runs now.
fn reason_to_skip(
    candidate: &Candidate,
    left: Duration,
    is_first: bool,
    interrupt: &Interrupt,
) -> Option<String> {
    if interrupt.is_set() {
        return Some(format!("interrupted by {}", interrupt.signal()));
    }
    if candidate.fits(left, is_first) {
        return None;
    }
    let (expected_s, left_s) = (candidate.expected_ms / 1000, left.as_secs());
    Some(format!("it takes about {expected_s} s, and {left_s} s of the budget were left"))
}

/// Adds an exploration to the night, or the reason why there is none.
fn explore(
    target: Result<Target>,
    budget: Duration,
    options: &Options<'_>,
    archive: &mut Archive,
    interrupt: &Interrupt,
) -> Result<()> {
    let cell = explored::CELL.to_string();
    archive.night().running = Some(cell.clone());
    archive.save()?;
    heal_leftovers(options.store, options.quiet)?;
    let options = exploration::Options {
        budget,
        seed: archive.nights.seed_to_repeat(&cell).unwrap_or_else(plans::drawn_seed),
        store: &Store::at(options.store),
        results: &Store::at(archive.directory.join(RUNS)),
        progress: options.progress.unless(options.quiet),
        is_verbose: false,
        interrupt,
    };
    match target.and_then(|target| exploration::run(&target, &options)) {
        Ok((exploration, exit)) if exploration.rounds.is_empty() => {
            let because = exploration.incomplete.unwrap_or("the budget was used up".into());
            let is_error = matches!(exit, Exit::CouldNotRun | Exit::Usage);
            archive.night().not_run.push(NotRun { cell, because, is_error });
        }
        Ok((exploration, _)) => {
            let mut run = explored::result(&exploration);
            let started_wall_ms = archive.night().started_wall_ms;
            archive.nights.compare(&mut run, started_wall_ms);
            archive.night().runs.push(run);
        }
        Err(error) => {
            let because = format!("{error:#}");
            archive.night().not_run.push(NotRun { cell, because, is_error: true });
        }
    }
    archive.night().running = None;
    Ok(())
}

/// Undoes what killed nights and runs have left behind. Without a person who does it, every
/// following run would be refused.
fn heal_leftovers(store: &Path, quiet: bool) -> Result<()> {
    let undo_dir = Store::at(store).undo_dir();
    let done = undo::clean(&undo_dir)
        .with_context(|| format!("cannot read the undo records in {}", undo_dir.display()))?;
    for line in done {
        match line {
            Ok(_) if quiet => {}
            Ok(line) | Err(line) => note!("after an earlier run: {line}"),
        }
    }
    Ok(())
}

fn run_candidate(
    candidate: &Candidate,
    options: &Options<'_>,
    archive: &Archive,
    interrupt: &Interrupt,
) -> NightRun {
    let seed = archive.nights.seed_to_repeat(&candidate.cell).unwrap_or_else(plans::drawn_seed);
    let began = Instant::now();
    let store = Store::at(archive.directory.join(RUNS)).inside(&Store::at(options.store));
    let mut plan = candidate.plan.clone();
    plan.name = crate::files::directory_name(&candidate.cell);
    let finished = isolation::enter(&plan).and_then(|namespaces| {
        runner::run(Request {
            plan: &plan,
            text: &candidate.text,
            seed,
            store: &store,
            progress: options.progress.unless(options.quiet),
            keep_data: false,
            again: again(candidate, options, seed),
            interrupt,
            namespaces,
            explore: None,
            allows_repeated_failures: false,
        })
    });
    match finished {
        Ok(finished) => {
            let page = finished.run.file("report.html");
            // The store may be given by a relative path, and the run's directory is an absolute
            // one.
            let root = archive.directory.canonicalize().unwrap_or(archive.directory.clone());
            let report =
                page.strip_prefix(&root).or_else(|_| page.strip_prefix(&archive.directory));
            let report = report.unwrap_or(&page).display().to_string();
            let mut run = nights::result(&candidate.cell, &finished, report);
            run.caveats.splice(0..0, candidate.caveat());
            run
        }
        Err(error) => {
            note!("{}: {error:#}", candidate.cell);
            nights::failure(&candidate.cell, seed, began.elapsed().as_millis() as u64, &error)
        }
    }
}

/// The command that repeats the fault schedule.
fn again(candidate: &Candidate, options: &Options<'_>, seed: u64) -> String {
    let mut words = vec![format!("highwater run {}", candidate.arguments)];
    words.extend(options.override_words.clone());
    words.push(format!("--seed {seed}"));
    words.join(" ")
}

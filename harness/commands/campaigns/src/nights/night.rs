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

/// The time in which the runs of a night may take place.
struct Budget {
    began: Instant,
    /// The user's budget without the [`RESERVE`].
    usable: Duration,
}

impl Budget {
    fn left(&self) -> Duration {
        self.usable.saturating_sub(self.began.elapsed())
    }
}

/// Adds a night to the archive. The exit code says only whether an error or a signal has ended it.
pub fn run(options: &Options<'_>, archive: &mut Archive) -> Exit {
    let (began, commit) = (Instant::now(), Some(COMMIT.to_string()));
    archive.nights.nights.push(Night { commit, ..Night::begun(wall_ms()) });
    let result = run_night(options, archive);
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
    // If the night needs other machines, local plans cut the network by the proxy: a process that
    // has entered the namespaces of a packet filter reaches no other machine any more.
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
fn dismiss_findings(candidates: &[Candidate], options: &Options<'_>, archive: &mut Archive) {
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
fn run_night(options: &Options<'_>, archive: &mut Archive) -> Result<Exit> {
    // Old runs may have filled the disk.
    archive.shrink(options.keep);
    // Before anything that can fail or hang: the pages must not show the former night as the last.
    archive.save()?;
    let candidates = plan_night(options, archive)?;
    let exploration_target = fetch_software(&candidates, options);
    // Without root, a process can enter new namespaces only while it has a single thread.
    for candidate in &candidates {
        // The candidate's run tries again, and reports the error. Other plans may still run.
        let _ = isolation::enter(&candidate.plan);
    }
    running_time::start().context("the operating system refused a thread")?;
    let interrupt = Interrupt::install()?;
    let budget = Budget { began: Instant::now(), usable: options.budget.saturating_sub(RESERVE) };
    interrupt.after(budget.usable, options.budget)?;

    run_controls(&candidates, archive, &interrupt);
    for candidate in &candidates {
        run_or_skip(candidate, &budget, options, archive, &interrupt)?;
    }
    if let Some(target) = exploration_target {
        explore(target, budget.left(), options, archive, &interrupt)?;
    }
    archive.shrink(options.keep);
    Ok(if interrupt.is_signalled() { interrupt.exit() } else { Exit::Held })
}

/// Loads the plans, and audits their external clusters. Returns the candidates in the order in
/// which they run.
fn plan_night(options: &Options<'_>, archive: &mut Archive) -> Result<Vec<Candidate>> {
    archive.accepted = options.files.accepted()?;
    heal_leftovers(options.store, options.quiet)?;
    let (candidates, not_run) = candidates(options, &archive.nights)?;
    archive.night().not_run = not_run;
    dismiss_findings(&candidates, options, archive);
    let plans = Vec::from_iter(candidates.iter().map(|candidate| &candidate.plan));
    let question = options.files.read()?;
    archive.night().audits = audited::audit_clusters(&plans, question, &archive.directory);
    Ok(candidates)
}

/// Fetches what the candidates and the exploration need. That may use the network, so it precedes
/// entering namespaces. If the night explores, returns the target, whose error [`explore`] reports.
fn fetch_software(candidates: &[Candidate], options: &Options<'_>) -> Option<Result<Target>> {
    let progress = options.progress.unless(options.quiet);
    for candidate in candidates {
        // The candidate's run fetches again, and reports the error.
        let _ = runner::fetch(&candidate.plan, progress);
    }
    options.explore.map(|faults| {
        let target = Target::find(None, (options.overrides)()?, faults, progress)?;
        explored::require_cluster_of(candidates, &target)?;
        anyhow::Ok(target)
    })
}

/// Checks that the simulation finds this night's seeded defects, unless there is nothing to run.
fn run_controls(candidates: &[Candidate], archive: &mut Archive, interrupt: &Interrupt) {
    let night_number = archive.nights.nights.len() - 1;
    let seed = plans::drawn_seed();
    if !candidates.is_empty() {
        archive.night().controls = controls::run(night_number, seed, &|| interrupt.is_set());
    }
}

/// Adds a run of the candidate to the night, or the reason why there is none.
fn run_or_skip(
    candidate: &Candidate,
    budget: &Budget,
    options: &Options<'_>,
    archive: &mut Archive,
    interrupt: &Interrupt,
) -> Result<()> {
    let is_first = archive.night().runs.is_empty();
    if let Some(because) = reason_to_skip(candidate, budget.left(), is_first, interrupt) {
        // What does not even fit as the first run would be postponed every night.
        let fits_as_first = candidate.fits(budget.usable, true);
        archive.night().not_run.push(NotRun {
            cell: candidate.cell.clone(),
            because,
            is_error: interrupt.is_signalled() || !fits_as_first,
        });
        return Ok(());
    }
    if !options.quiet {
        note!("{}", candidate.cell);
    }
    archive.night().running = Some(candidate.cell.clone());
    archive.save()?;
    heal_leftovers(options.store, options.quiet)?;
    let run = run_candidate(candidate, options, archive, interrupt);
    add_run(run, archive);
    archive.night().running = None;
    archive.save()
}

/// Adds a run to the night, with what has changed since earlier nights.
fn add_run(mut run: NightRun, archive: &mut Archive) {
    let started_wall_ms = archive.night().started_wall_ms;
    archive.nights.compare(&mut run, started_wall_ms);
    archive.night().runs.push(run);
}

/// Why the candidate does not run in this night. `None`: it runs now.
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
        Ok((exploration, _)) => add_run(explored::result(&exploration), archive),
        Err(error) => {
            let because = format!("{error:#}");
            archive.night().not_run.push(NotRun { cell, because, is_error: true });
        }
    }
    archive.night().running = None;
    Ok(())
}

/// Undoes what killed nights and runs have left behind. A night is unattended, and every following
/// run would be refused until they are undone.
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
            let report = relative_path(&finished.run.file("report.html"), &archive.directory);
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

/// The path of a page from the archive's directory, or the whole path if the page is not in it.
fn relative_path(page: &Path, directory: &Path) -> String {
    // The store may be given by a relative path, and the run's directory is an absolute one.
    let absolute = directory.canonicalize().unwrap_or(directory.to_path_buf());
    let relative = page.strip_prefix(&absolute).or_else(|_| page.strip_prefix(directory));
    relative.unwrap_or(page).display().to_string()
}

/// The command that repeats the fault schedule.
fn again(candidate: &Candidate, options: &Options<'_>, seed: u64) -> String {
    let mut words = vec![format!("highwater run {}", candidate.arguments)];
    words.extend(options.override_words.clone());
    words.push(format!("--seed {seed}"));
    words.join(" ")
}

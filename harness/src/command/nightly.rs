//! `highwater nightly`: runs plans within a time budget, compares the results with those of earlier nights, and writes one page for all.

use super::plans;
use crate::cli::{FailOn, NightlyArgs};
use crate::exit::{Exit, Refused};
use crate::interrupt::Interrupt;
use crate::nights::{self, Candidate, KnownFindings, controls, notify};
use crate::recorder::wall_ms;
use crate::runner::{self, Request};
use crate::stderr::note;
use crate::store::{self, RunDir, Store};
use crate::target::isolation;
use anyhow::{Context, Result};
use inject::undo;
use model::verdict::VerdictKind;
use reports::nights::{Night, NightRun, Nights, NotRun};
use running_time::Instant;
use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// The directory of all nights in the store, and the one of their runs in it.
const DIRECTORY: &str = "nights";
const RUNS: &str = "runs";
const FILE: &str = "nightly.json";
/// The files that stay of a run that is older than `--keep` nights.
const KEPT_FILES: [&str; 4] = ["report.html", "summary.md", "verdict.json", "plan.toml"];
/// When the budget is nearly over, a run that takes longer than expected is ended like an interrupted one: its faults are healed.
const RESERVE: Duration = Duration::from_secs(60);

/// The page and the data of all nights.
struct Archive {
    directory: PathBuf,
    nights: Nights,
    /// Keeps other nights out of the directory; `None`: this one only reads.
    _lock: Option<File>,
}

impl Archive {
    fn open(store: &Path, is_written: bool) -> Result<Archive> {
        let directory = store.join(DIRECTORY);
        fs::create_dir_all(&directory).with_context(|| {
            format!("cannot create {}; choose a writable directory with --out", directory.display())
        })?;
        let lock = if is_written { Some(lock(&directory)?) } else { None };
        let path = directory.join(FILE);
        let nights = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
                let advice = "move it away to begin again; the runs themselves are not affected";
                Refused::could_not_run(format!("cannot read {}: {error}\n{advice}", path.display()))
            })?,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Nights::empty(),
            Err(error) => {
                return Err(error).with_context(|| format!("cannot read {}", path.display()));
            }
        };
        Ok(Archive { directory, nights, _lock: lock })
    }

    fn night(&mut self) -> &mut Night {
        self.nights.nights.last_mut().expect("the night has begun")
    }

    /// Saves after each run, so that a killed night keeps what it has found.
    fn save(&self) -> Result<()> {
        let night = self.nights.nights.last().expect("the night has begun");
        let files = [
            (FILE, serde_json::to_string_pretty(&self.nights)?),
            ("index.html", reports::nights::render(&self.nights)),
            ("summary.md", reports::nights::markdown(&self.nights)),
            ("junit.xml", reports::nights::junit(night)),
        ];
        for (name, content) in files {
            store::replace_file(&self.directory.join(name), content.as_bytes())?;
        }
        Ok(())
    }

    /// Removes everything but the reports of runs from before the last `keep` nights, also of runs that were killed and have no report.
    fn shrink(&self, keep: usize) {
        let first_kept = self.nights.nights.iter().rev().take(keep).next_back();
        let since = first_kept.map(|night| reports::formatting::stamp(night.started_wall_ms));
        // The name of a run's directory begins with its time.
        let is_old = |run: &RunDir| match &since {
            Some(since) => run.path().file_name().is_some_and(|name| *name < **since),
            None => true,
        };
        for run in Store::at(self.directory.join(RUNS)).runs().into_iter().filter(is_old) {
            for entry in fs::read_dir(run.path()).into_iter().flatten().flatten() {
                if KEPT_FILES.iter().any(|name| entry.file_name() == *name) {
                    continue;
                }
                // What cannot be removed only takes space.
                let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
                let _ = match is_dir {
                    true => fs::remove_dir_all(entry.path()),
                    false => fs::remove_file(entry.path()),
                };
            }
        }
    }
}

/// Locks the directory until the result is dropped. Two nights would overwrite each other's results.
fn lock(directory: &Path) -> Result<File> {
    let file =
        File::open(directory).with_context(|| format!("cannot open {}", directory.display()))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(Refused::could_not_run(format!(
            "another night is in progress in {}; start this one when it has ended, or choose another directory with --out",
            directory.display()
        ))
        .into()),
        // Some file systems have no locks.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}

pub fn nightly(args: NightlyArgs, quiet: bool) -> Result<ExitCode> {
    let notify = if args.dry_run { Vec::new() } else { args.notify.clone() };
    let result = night(args, quiet);
    if let Err(error) = &result {
        // A missing message looks like a night without findings.
        let date = reports::formatting::date(wall_ms());
        send(&notify, &format!("**failed** · {date}\n{error:#}\n"));
    }
    result
}

fn night(args: NightlyArgs, quiet: bool) -> Result<ExitCode> {
    let mut overrides = plans::target(&args.target)?;
    overrides.extend(plans::overrides(&args.set)?);
    let mut archive = Archive::open(&args.store.out, !args.dry_run)?;
    let started_wall_ms = wall_ms();
    let known = match &args.known {
        Some(path) => KnownFindings::read(path, started_wall_ms)?,
        None => KnownFindings::default(),
    };
    if !args.dry_run {
        heal_leftovers(&args.store.out, quiet)?;
    }
    let (candidates, not_run) = nights::candidates(&args.plans, &overrides, &archive.nights)?;
    if args.dry_run {
        for one in &not_run {
            note!("{} cannot run: {}", one.cell, one.because);
        }
        for one in &candidates {
            writeln!(secrets::stdout(), "{}  (about {} s)", one.cell, one.expected_ms / 1000)?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    // Without root, a process can enter new namespaces only while it has a single thread.
    let mut entered = BTreeSet::new();
    for one in &candidates {
        if entered.insert(one.plan.needs()) {
            // Its run reports an error, and the others do not need the same.
            let _ = isolation::enter(&one.plan);
        }
    }
    running_time::start().context("the operating system refused a thread")?;
    let interrupt = Interrupt::install()?;
    let (began, budget) = (Instant::now(), args.budget);
    interrupt.after(budget.saturating_sub(RESERVE), budget)?;
    archive.nights.nights.push(Night { not_run, ..Night::begun(started_wall_ms) });
    // Old runs may have filled the disk.
    archive.shrink(args.keep);
    archive.save()?;
    let number = archive.nights.nights.len() - 1;
    let seed = plans::drawn_seed();
    if !candidates.is_empty() {
        archive.night().controls = controls::run(number, seed, &|| interrupt.is_set());
    }
    for one in &candidates {
        let left = budget.saturating_sub(RESERVE).saturating_sub(began.elapsed());
        let not_run = match () {
            () if interrupt.is_set() => Some(format!("interrupted by {}", interrupt.signal())),
            () if Duration::from_millis(one.expected_ms) > left => Some(format!(
                "it takes about {} s, and {} s of the budget were left",
                one.expected_ms / 1000,
                left.as_secs()
            )),
            () => None,
        };
        if let Some(because) = not_run {
            archive.night().not_run.push(NotRun {
                cell: one.cell.clone(),
                because,
                is_error: false,
            });
            continue;
        }
        if !quiet {
            note!("{}", one.cell);
        }
        archive.night().running = Some(one.cell.clone());
        archive.save()?;
        heal_leftovers(&args.store.out, quiet)?;
        let mut run = run(one, &args, &archive, &known, &interrupt, quiet);
        archive.nights.compare(&mut run, started_wall_ms);
        archive.night().running = None;
        archive.night().runs.push(run);
        archive.save()?;
    }
    archive.night().duration_ms = Some(began.elapsed().as_millis() as u64);
    archive.save()?;
    archive.shrink(args.keep);
    finish(&args, &mut archive, &interrupt)
}

/// Undoes what killed nights and runs have left behind. Without a person who does it, every following run would be refused.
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

fn run(
    one: &Candidate,
    args: &NightlyArgs,
    archive: &Archive,
    known: &KnownFindings,
    interrupt: &Interrupt,
    quiet: bool,
) -> NightRun {
    let (seed, began) = (plans::drawn_seed(), Instant::now());
    let store = Store::at(archive.directory.join(RUNS)).with_undo_of(&Store::at(&args.store.out));
    let mut plan = one.plan.clone();
    let clean = |c: char| if c.is_ascii_alphanumeric() || "-.=".contains(c) { c } else { '_' };
    plan.name = one.cell.chars().map(clean).collect();
    let finished = isolation::enter(&plan).and_then(|namespaces| {
        runner::run(Request {
            plan: &plan,
            text: &one.text,
            seed,
            store: &store,
            progress: args.progress,
            quiet,
            keep_data: false,
            again: again(one, args, seed),
            interrupt,
            namespaces,
        })
    });
    match finished {
        Ok(finished) => {
            let page = finished.run.file("report.html");
            // The store may be given by a relative path, and the run's directory is an absolute one.
            let root = archive.directory.canonicalize().unwrap_or(archive.directory.clone());
            let report =
                page.strip_prefix(&root).or_else(|_| page.strip_prefix(&archive.directory));
            let report = report.unwrap_or(&page).display().to_string();
            nights::result(&one.cell, &finished, report, known)
        }
        Err(error) => {
            note!("{}: {error:#}", one.cell);
            nights::failure(&one.cell, seed, began.elapsed().as_millis() as u64, &error)
        }
    }
}

/// The command that repeats the fault schedule.
fn again(one: &Candidate, args: &NightlyArgs, seed: u64) -> String {
    let mut words = vec![format!("highwater run {}", one.arguments)];
    words.extend(plans::target_words(&args.target));
    words.extend(args.set.iter().map(|set| plans::option("--set", set)));
    words.push(format!("--seed {seed}"));
    words.join(" ")
}

/// Prints and sends the summary, and determines the exit code.
fn finish(args: &NightlyArgs, archive: &mut Archive, interrupt: &Interrupt) -> Result<ExitCode> {
    let summary = reports::nights::markdown(&archive.nights);
    let night = archive.night();
    let mut out = secrets::stdout();
    if args.json {
        serde_json::to_writer_pretty(&mut out, night)?;
        writeln!(out)?;
    } else {
        write!(out, "{summary}")?;
        writeln!(out, "\n{}", archive.directory.join("index.html").display())?;
    }
    send(&args.notify, &summary);
    let night = archive.night();
    let lost = night.runs.iter().filter_map(|run| run.measures).any(|measures| measures.lost > 0);
    let exit = match night.verdict() {
        VerdictKind::Broken => Exit::Broken,
        _ if lost && args.fail_on == Some(FailOn::Loss) => Exit::Broken,
        _ if interrupt.is_signalled() => interrupt.exit(),
        verdict => Exit::of(verdict),
    };
    Ok(exit.into())
}

/// A summary that cannot be sent changes nothing else.
fn send(notify: &[String], summary: &str) {
    for to in notify {
        if let Err(why) = notify::send(to, summary) {
            note!(
                "cannot send the summary: {why}; check --notify. The summary is in {DIRECTORY}/summary.md of the store"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_night_at_a_time_writes_to_a_store() {
        let store = tempfile::tempdir().expect("a directory");
        let first = Archive::open(store.path(), true).expect("an empty archive");
        let refused = Archive::open(store.path(), true).err().expect("it is in use");
        assert!(refused.to_string().contains("another night is in progress"), "{refused}");
        Archive::open(store.path(), false).expect("a dry run writes nothing");
        drop(first);
        Archive::open(store.path(), true).expect("it is free again");
    }

    #[test]
    fn old_runs_keep_only_their_reports_and_killed_ones_nothing() {
        let store = tempfile::tempdir().expect("a directory");
        let mut archive = Archive::open(store.path(), true).expect("an empty archive");
        let runs = Store::at(archive.directory.join(RUNS));
        let mut files = Vec::new();
        for day in 1..=3 {
            let started_wall_ms = day * 86_400_000;
            archive.nights.nights.push(Night::begun(started_wall_ms));
            let run = runs.create_run("smoke", 1, started_wall_ms + 5).expect("created");
            for name in ["run.json", "history.hwh", "report.html"] {
                run.write(name, b"{}").expect("written");
                files.push(run.file(name));
            }
        }
        // The second one was killed before it had a report.
        fs::remove_file(&files[5]).expect("it is there");
        archive.shrink(1);
        let left: Vec<bool> = files.iter().map(|file| file.exists()).collect();
        assert_eq!(left, [false, false, true, false, false, false, true, true, true]);
    }
}

//! The directory with the data of all nights, and the pages about them.
//!
//! Guarantees: if the data cannot be read or written, no page keeps showing an earlier night as the
//! last one.

use crate::files::{keep_only_reports, lock};
use anyhow::{Context, Result};
use audit::Accepted;
use console::Refused;
use model::verdict::VerdictKind;
use reports::nights::{Night, Nights};
use running_time::wall_ms;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use store::{RunDir, Store};

/// The directory of all nights in the store, and the one of their runs in it.
pub const DIRECTORY: &str = "nights";
pub(crate) const RUNS: &str = "runs";
const FILE: &str = "nightly.json";
/// The page about all nights.
pub const INDEX: &str = "index.html";
const PAGES: [&str; 3] = [INDEX, "summary.md", "junit.xml"];

/// The page and the data of all nights.
pub struct Archive {
    pub directory: PathBuf,
    pub nights: Nights,
    /// The findings that the user has accepted. They are marked in the last night.
    pub(super) accepted: Accepted,
    /// Keeps other nights out of the directory; `None`: this one only reads.
    _lock: Option<File>,
}

impl Archive {
    /// Reads the nights in a store. With `is_written`, locks them until the archive is dropped.
    ///
    /// # Errors
    /// The directory cannot be created, another night has locked it, or its data cannot be read.
    pub fn open(store: &Path, is_written: bool) -> Result<Archive> {
        let directory = store.join(DIRECTORY);
        fs::create_dir_all(&directory).with_context(|| {
            format!(
                "cannot create {}; choose a writable directory with --store",
                directory.display()
            )
        })?;
        let lock = if is_written { Some(lock(&directory, "night")?) } else { None };
        let nights = read(&directory.join(FILE)).inspect_err(|error| {
            if is_written {
                let error = Some(format!("{error:#}"));
                let failed = Night { error, duration_ms: Some(0), ..Night::begun(wall_ms()) };
                let _ =
                    write_pages(&directory, &Nights { nights: vec![failed], ..Nights::empty() });
            }
        })?;
        Ok(Archive { directory, nights, accepted: Accepted::default(), _lock: lock })
    }

    /// The last night. Panics if there is none.
    pub fn night(&mut self) -> &mut Night {
        self.nights.nights.last_mut().expect("the night has begun")
    }

    /// The verdict that the last night would have without its accepted findings.
    pub fn verdict_without_accepted(&mut self) -> VerdictKind {
        crate::verdict::judge_night(&self.night().without_accepted())
    }

    /// Updates the findings and verdicts, and writes the data and the pages. It is called after
    /// each run, so that a killed night keeps what it has found.
    pub(crate) fn save(&mut self) -> Result<()> {
        self.nights.carry_over();
        for finding in self.nights.nights.last_mut().into_iter().flat_map(Night::findings_mut) {
            finding.accepted = self.accepted.reason_for_finding(&finding.fingerprint);
        }
        for night in &mut self.nights.nights {
            night.verdict = crate::verdict::judge_night(night);
        }
        let data = serde_json::to_vec_pretty(&self.nights)?;
        let saved = store::replace_file(&self.directory.join(FILE), &data);
        // The pages are written even if the data could not be.
        saved.and(write_pages(&self.directory, &self.nights))
    }

    /// Removes everything but the reports of runs from before the last `keep` nights, also of runs
    /// that were killed and have no report.
    pub fn shrink(&self, keep: usize) {
        // Nights that could not run must not displace the last runs.
        let nights = self.nights.nights.iter().rev().filter(|night| night.error.is_none());
        let first_kept = nights.take(keep).last();
        let since = first_kept.map(|night| reports::formatting::stamp(night.started_wall_ms));
        // The name of a run's directory begins with its time.
        let is_old = |run: &RunDir| match &since {
            Some(since) => run.path().file_name().is_some_and(|name| *name < **since),
            None => true,
        };
        let runs = self.directory.join(RUNS);
        // Each exploration is a store of its own, with its rounds as runs.
        let mut stores = Vec::new();
        if let Ok(explorations) = fs::read_dir(runs.join(crate::exploration::DIRECTORY)) {
            stores.extend(explorations.flatten().map(|entry| entry.path()));
        }
        stores.push(runs);
        for run in stores.into_iter().flat_map(|root| Store::at(root).runs()).filter(is_old) {
            keep_only_reports(run.path());
        }
    }
}

fn read(path: &Path) -> Result<Nights> {
    if path.try_exists().is_ok_and(|exists| !exists) {
        return Ok(Nights::empty());
    }
    store::read_versioned(path, reports::nights::SCHEMA).map_err(|error| {
        let advice = "move it away to begin again; the runs themselves are not affected";
        Refused::could_not_run(format!("{error:#}\n{advice}")).into()
    })
}

/// Writes the pages. If that fails, for example on a full disk, the former pages are removed.
fn write_pages(directory: &Path, nights: &Nights) -> Result<()> {
    use reports::nights::{junit, markdown, render};
    let night = nights.nights.last().expect("the night has begun");
    let paths = PAGES.map(|name| directory.join(name));
    let mut pages = paths.iter().zip([render(nights), markdown(nights), junit(night)]);
    let written = pages.try_for_each(|(path, text)| store::replace_file(path, text.as_bytes()));
    written.inspect_err(|_| paths.iter().for_each(|path| drop(fs::remove_file(path))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use reports::nights::{NightFinding, NightRun};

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
    fn an_accepted_finding_changes_no_verdict_and_hides_nothing_else() {
        let store = tempfile::tempdir().expect("a directory");
        let mut archive = Archive::open(store.path(), true).expect("an empty archive");
        let text = "[[finding]]\nmatch = 'smoke: lost-write'\nreason = 'OPS-7'\nuntil = 1971-01-01";
        archive.accepted = Accepted::parse(text, 0).expect("valid");
        let unknown = |cell| crate::nights::failure(cell, 1, 1, &anyhow::anyhow!("test"));
        let broken = |checks: &[&str]| NightRun {
            verdict: VerdictKind::Broken,
            findings: checks.iter().map(|name| NightFinding::new("smoke", name, 1, true)).collect(),
            ..unknown("smoke")
        };
        for (runs, expected) in [
            (vec![broken(&["lost-write"])], VerdictKind::NotPromised),
            (vec![broken(&["lost-write"]), unknown("groups")], VerdictKind::Unknown),
            (vec![broken(&["lost-write", "duplicate"])], VerdictKind::Broken),
            (vec![broken(&[])], VerdictKind::Broken),
        ] {
            archive.nights.nights = vec![Night { runs, duration_ms: Some(1), ..Night::begun(1) }];
            archive.save().expect("saved");
            assert_eq!(archive.night().verdict, VerdictKind::Broken);
            assert_eq!(archive.verdict_without_accepted(), expected);
        }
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

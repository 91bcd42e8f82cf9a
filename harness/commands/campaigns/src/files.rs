//! The directories of nights and explorations: their locks, and what stays of their old runs.

use anyhow::{Context, Result};
use console::Refused;
use std::fs::{self, File, TryLockError};
use std::path::Path;

const KEPT_FILES: [&str; 5] =
    ["report.html", "summary.md", "verdict.json", "plan.toml", explorer::STEPS_FILE];

pub fn keep_only_reports(run: &Path) {
    for entry in fs::read_dir(run).into_iter().flatten().flatten() {
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_dir && entry.file_name() == store::CLUSTER_B {
            keep_only_reports(&entry.path());
        } else if !KEPT_FILES.iter().any(|name| entry.file_name() == *name) {
            // What cannot be removed only takes space.
            let _ = match is_dir {
                true => fs::remove_dir_all(entry.path()),
                false => fs::remove_file(entry.path()),
            };
        }
    }
}

/// Locks the directory until the result is dropped. Two campaigns would overwrite each other's
/// results.
pub fn lock(directory: &Path, campaign: &str) -> Result<File> {
    let file =
        File::open(directory).with_context(|| format!("cannot open {}", directory.display()))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(Refused::could_not_run(format!(
            "another {campaign} is in progress in {}; start this one when it has ended, \
             or choose another directory with --store",
            directory.display()
        ))
        .into()),
        // Some file systems have no locks.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}

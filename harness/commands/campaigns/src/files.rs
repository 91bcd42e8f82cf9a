//! The directories of campaigns: their names, their locks, and what stays of their old runs.

use anyhow::{Context, Result};
use console::Refused;
use std::fs::{self, File, TryLockError};
use std::path::Path;

const KEPT_FILES: [&str; 5] =
    ["report.html", "summary.md", "verdict.json", "plan.toml", explorer::STEPS_FILE];

/// Turns the name of a matrix cell into a name for its plan, and so for the directory of its runs.
/// A cell may contain the command of a driver, which can be long and can have secrets.
pub fn directory_name(cell: &str) -> String {
    const NAME_BYTES_MAX: usize = 200;
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-.=".contains(letter);
    let mut name = secrets::mask_foreign(cell).replace(|letter: char| !is_allowed(letter), "_");
    name.truncate(NAME_BYTES_MAX);
    name
}

/// Removes everything but the `KEPT_FILES` from the directory of a run, and of its cluster B.
pub fn keep_only_reports(run: &Path) {
    let Ok(entries) = fs::read_dir(run) else { return };
    for entry in entries.flatten() {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_directory_of_a_cell_has_no_secret_and_a_name_that_file_systems_accept() {
        let cell = format!("smoke client=./driver password=Sesame-1234 {}", "x".repeat(300));
        let name = directory_name(&cell);
        assert!(name.starts_with("smoke_client=._driver") && name.len() < 255, "{name}");
        assert!(!name.contains("Sesame"), "{name}");
    }
}

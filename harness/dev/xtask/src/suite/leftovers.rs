//! Removes what a failed or stopped test has left: its processes, and the effects of its faults.
//!
//! A process belongs to a test if it has inherited the test's own `TMPDIR`. Only Linux shows that.

use super::case::HEAL_TIMEOUT;
use crate::interrupt::POLL_INTERVAL;
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

/// Stops the test's clusters and processes, and undoes its faults. `temporary`: the test's
/// `TMPDIR`. `evidence`: its directory for results that outlive it.
pub fn remove(temporary: &Path, evidence: &Path, highwater: &Path) {
    let stores = stores_with_undo_records(temporary, evidence);
    let in_each_store = |arguments: [&str; 2]| {
        for store in &stores {
            let _ = Command::new(highwater).args(arguments).arg("--store").arg(store).output();
        }
    };
    in_each_store(["cluster", "down"]);
    // The processes get time to heal their faults and to remove their control groups.
    let began = Instant::now();
    while processes(temporary).next().is_some() && began.elapsed() < HEAL_TIMEOUT {
        std::thread::sleep(POLL_INTERVAL);
    }
    for pid in processes(temporary) {
        let _ = kill_process(pid, Signal::KILL);
    }
    in_each_store(["doctor", "--clean"]);
}

/// A test works in `evidence`, or in directories that it creates in `temporary`. Such a directory
/// is a store, or has one with the name `store`.
fn stores_with_undo_records(temporary: &Path, evidence: &Path) -> Vec<PathBuf> {
    let directories = entries(temporary).chain([evidence.to_path_buf()]);
    let stores = directories.flat_map(|directory| [directory.join("store"), directory]);
    stores.filter(|store| store.join(".undo").is_dir()).collect()
}

/// The paths in a directory, without those that cannot be read.
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let listing = fs::read_dir(directory).into_iter().flatten();
    listing.filter_map(Result::ok).map(|entry| entry.path())
}

/// The processes whose `TMPDIR` is in `temporary`.
fn processes(temporary: &Path) -> impl Iterator<Item = Pid> {
    entries(Path::new("/proc")).filter_map(move |process| {
        let pid = Pid::from_raw(process.file_name()?.to_str()?.parse().ok()?)?;
        let variables = fs::read(process.join("environ")).ok()?;
        let variables = String::from_utf8_lossy(&variables);
        let own = variables.split('\0').find_map(|variable| variable.strip_prefix("TMPDIR="))?;
        Path::new(own).starts_with(temporary).then_some(pid)
    })
}

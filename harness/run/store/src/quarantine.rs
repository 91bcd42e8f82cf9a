//! The external clusters that get no fault until the user allows it again: one file for each.
//!
//! A cluster is free only if its file is known not to exist. So a record that is empty, damaged or
//! unreadable is a quarantine, and a write that fails halfway still takes effect.

use crate::Store;
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::PathBuf;

const DIRECTORY: &str = ".quarantine";
const EXTENSION: &str = ".json";
/// File systems allow 255 bytes.
const NAME_CHARS_MAX: usize = 200;

/// Why a cluster is in quarantine. The user can allow further faults only after a broken promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    UnexpectedEffect,
    NotRecovered,
    BrokenPromise,
    /// The record cannot be read.
    Unknown,
}

/// The content of a quarantine's file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub cause: Cause,
    /// What happened, when, and in which run.
    pub because: String,
}

/// The place of one cluster's record, whether or not there is one.
#[derive(Clone, Debug)]
pub struct Quarantine {
    name: String,
    directory: PathBuf,
}

impl Quarantine {
    /// `cluster`: its id, or the addresses of a cluster that has none.
    pub fn for_cluster(store: &Store, cluster: &str) -> Quarantine {
        let is_safe = |character: char| character.is_ascii_alphanumeric() || character == '-';
        let safe = |character: char| if is_safe(character) { character } else { '_' };
        let name = cluster.chars().take(NAME_CHARS_MAX).map(safe).collect();
        Quarantine { name, directory: store.outermost_root().join(DIRECTORY) }
    }

    /// The quarantines that have a file, ordered by name.
    pub fn all(store: &Store) -> Vec<Quarantine> {
        let directory = store.outermost_root().join(DIRECTORY);
        let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
        let mut files = Vec::from_iter(entries.flatten().map(|entry| entry.file_name()));
        files.sort();
        let names = files.iter().filter_map(|file| file.to_str()?.strip_suffix(EXTENSION));
        names.map(|name| Quarantine::for_cluster(store, name)).collect()
    }

    /// The cluster, as the user names it to lift the quarantine.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// `None`: the cluster is not in quarantine.
    pub fn record(&self) -> Option<Record> {
        let path = self.path();
        if path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
            return None;
        }
        let read = || anyhow::Ok(serde_json::from_slice(&fs::read(&path)?)?);
        Some(read().unwrap_or_else(|error| Record {
            cause: Cause::Unknown,
            because: format!("cannot read {}: {error}", path.display()),
        }))
    }

    /// Checks before a run that a record could be written.
    ///
    /// # Errors
    /// The quarantines' directory, or a file in it, cannot be created.
    pub fn require_writable(&self) -> Result<()> {
        let probe = fs::create_dir_all(&self.directory)
            .and_then(|()| tempfile::tempfile_in(&self.directory));
        probe.map(drop).with_context(|| {
            let directory = self.directory.display();
            format!("cannot write in {directory}; choose a writable directory with --store")
        })
    }

    /// Writes the record to disk, unless there is one already. Only the record of a broken promise
    /// is replaced, by one with another cause, because the user may allow faults despite it.
    ///
    /// # Errors
    /// The record cannot be written or synced.
    pub fn impose(&self, record: &Record) -> Result<()> {
        let stays =
            |first: Record| first.cause != Cause::BrokenPromise || first.cause == record.cause;
        if self.record().is_some_and(stays) {
            return Ok(());
        }
        let write = || {
            fs::create_dir_all(&self.directory)?;
            let mut file = File::create(self.path())?;
            crate::write_line(&mut file, record)?;
            file.sync_all()?;
            anyhow::Ok(File::open(&self.directory)?.sync_all()?)
        };
        write().with_context(|| format!("cannot write {}", self.path().display()))
    }

    /// Deletes the record, so that the cluster may get faults again.
    ///
    /// # Errors
    /// There is no record, or it cannot be deleted.
    pub fn lift(&self) -> Result<()> {
        let path = self.path();
        fs::remove_file(&path).with_context(|| format!("cannot delete {}", path.display()))
    }

    fn path(&self) -> PathBuf {
        self.directory.join(format!("{}{EXTENSION}", self.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(cause: Cause, because: &str) -> Record {
        Record { cause, because: because.into() }
    }

    #[test]
    fn a_quarantine_applies_to_one_cluster_in_all_inner_stores_until_it_is_lifted() {
        let root = tempfile::tempdir().unwrap();
        let store = Store::at(root.path());
        let inner = Store::at(root.path().join("nights")).inside(&store);
        let first = record(Cause::NotRecovered, "first");
        Quarantine::for_cluster(&inner, "../a:1").impose(&first).unwrap();
        assert_eq!(Quarantine::for_cluster(&store, "../b:1").record(), None);
        let [listed] = &Quarantine::all(&store)[..] else { panic!("there is one") };
        assert_eq!(listed.record(), Some(first));
        Quarantine::for_cluster(&store, listed.name()).lift().unwrap();
        assert_eq!(Quarantine::for_cluster(&inner, "../a:1").record(), None);
    }

    #[test]
    fn only_a_broken_promise_is_replaced() {
        let root = tempfile::tempdir().unwrap();
        let quarantine = Quarantine::for_cluster(&Store::at(root.path()), "a");
        for (cause, because, expected) in [
            (Cause::BrokenPromise, "1", "1"),
            (Cause::BrokenPromise, "2", "1"),
            (Cause::NotRecovered, "3", "3"),
            (Cause::BrokenPromise, "4", "3"),
        ] {
            quarantine.impose(&record(cause, because)).unwrap();
            assert_eq!(quarantine.record().unwrap().because, expected);
        }
    }

    #[test]
    fn a_damaged_record_is_a_quarantine() {
        let root = tempfile::tempdir().unwrap();
        let quarantine = Quarantine::for_cluster(&Store::at(root.path()), "a");
        quarantine.require_writable().unwrap();
        for content in ["", "null", r#"{"cause": "broken_promise""#] {
            fs::write(quarantine.path(), content).unwrap();
            assert_eq!(quarantine.record().unwrap().cause, Cause::Unknown);
        }
        fs::remove_dir_all(&quarantine.directory).unwrap();
        fs::write(&quarantine.directory, "no directory").unwrap();
        assert!(quarantine.record().is_some() && quarantine.require_writable().is_err());
    }
}

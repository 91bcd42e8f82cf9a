//! Undo records: processes, files and directories that have to be removed if highwater is killed.
//!
//! Each process of highwater has a file `<pid>-<start>.jsonl` in a directory of the store, with one
//! JSON object a line, synced before the fault. It removes the file at the end of the run;
//! [`clean()`] undoes what a killed one has left behind, and what could not be undone.
//!
//! Guarantee: nothing else is signalled or removed. A process must have the pid *and* start time of
//! its record, or the record's marker in its command line; a path must not have existed when it was
//! recorded. Files of a running highwater are ignored.

mod clean;
mod cleanup;

use crate::hook::{HealActions, HealCommand};
use crate::process::{Process, boot};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

pub use clean::{Leftover, clean, leftovers};
pub use cleanup::Cleanup;

/// The version of the record format.
const SCHEMA: &str = "highwater/undo/1";
/// A shorter marker could match other processes.
const MARKER_LENGTH_MIN: usize = 8;

/// The first line of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Header {
    schema: String,
    owner: Process,
    /// Pids and start times are unique only until the next boot.
    boot: String,
}

/// A line of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "undo", rename_all = "snake_case")]
enum Record {
    /// A process is about to be started with `marker` in its command line.
    Starting { id: u64, node: String, marker: String },
    /// The process was started.
    Started { id: u64, process: Process },
    /// A process is about to be stopped.
    Stopping { id: u64, process: Process },
    /// A file or directory is about to be created.
    Creating { id: u64, path: PathBuf },
    /// A command or request is about to inject a fault into a node on another machine.
    Injecting {
        id: u64,
        node: String,
        #[serde(flatten)]
        heal: Box<HealActions>,
    },
    /// Drivers are about to be launched in another place.
    Launching { id: u64, cleanup: HealCommand },
    /// It was undone, or the process has exited.
    Undone { id: u64 },
    /// The run has ended. What is not undone by now was left behind.
    Ended,
}

/// The undo records of this process; clones write to the same file.
#[derive(Clone, Debug)]
pub struct UndoLog {
    shared: Arc<Mutex<Shared>>,
    path: PathBuf,
}

#[derive(Debug)]
struct Shared {
    file: File,
    next_id: u64,
    /// Processes that a synced record covers.
    started: BTreeMap<u64, Process>,
    /// The nodes on other machines with a fault that is not undone.
    injected: BTreeMap<u64, String>,
}

impl UndoLog {
    /// Creates the file of this process, and `directory` if it does not exist.
    ///
    /// # Errors
    /// This process cannot be identified, or the file cannot be created, written or synced.
    pub fn create(directory: &Path) -> io::Result<UndoLog> {
        std::fs::create_dir_all(directory)?;
        let owner = Process::own()?;
        // On other systems than Linux, start times have blanks and colons.
        let start: String = owner.start.chars().filter(char::is_ascii_alphanumeric).collect();
        // A process may create more than one log.
        let mut turn = 0;
        let (path, mut file) = loop {
            let suffix = if turn == 0 { String::new() } else { format!("-{turn}") };
            let path = directory.join(format!("{}-{start}{suffix}.jsonl", owner.pid));
            // Its commands have to work, so a secret in them cannot be masked.
            match OpenOptions::new().create_new(true).append(true).mode(0o600).open(&path) {
                Ok(file) => break (path, file),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists && turn < 1000 => {
                    turn += 1;
                }
                Err(error) => return Err(error),
            }
        };
        let header = Header { schema: SCHEMA.to_string(), owner, boot: boot() };
        write_line(&mut file, &header)?;
        file.sync_all()?;
        File::open(directory)?.sync_all()?;
        let (started, injected) = (BTreeMap::new(), BTreeMap::new());
        let shared = Shared { file, next_id: 1, started, injected };
        Ok(UndoLog { shared: Arc::new(Mutex::new(shared)), path })
    }

    /// The file with the records.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// To be called before a process is started. `marker`: a text of its command line that no other
    /// process has, such as `broker --config <absolute path>`; a path alone could also be open in
    /// an editor. Returns the record's id.
    ///
    /// # Errors
    /// The marker is shorter than 8 bytes, or the record cannot be written and synced.
    pub fn starting(&self, node: &str, marker: &str) -> io::Result<u64> {
        if marker.len() < MARKER_LENGTH_MIN {
            let message = format!("`{marker}` is too short to identify a process by");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        let (node, marker) = (node.to_string(), marker.to_string());
        self.record(true, |id| Record::Starting { id, node, marker })
    }

    /// To be called after the process was started.
    ///
    /// # Errors
    /// The record cannot be written and synced.
    pub fn started(&self, id: u64, pid: u32) -> io::Result<()> {
        // If it has exited already, there is nothing to undo.
        let Some(process) = Process::find(pid) else { return self.undone(id) };
        let mut shared = self.lock();
        write_line(&mut shared.file, &Record::Started { id, process: process.clone() })?;
        shared.file.sync_data()?;
        shared.started.insert(id, process);
        Ok(())
    }

    /// To be called before a process is stopped (SIGSTOP). Returns the record's id.
    pub(crate) fn stopping(&self, process: &Process) -> io::Result<u64> {
        // A started process has a synced record already, by which it is continued and killed.
        // Another sync would only delay the fault on a busy disk.
        let covered = self.lock().started.values().any(|started| started == process);
        let process = process.clone();
        self.record(!covered, |id| Record::Stopping { id, process })
    }

    /// To be called before a file or directory outside the store is created. Returns the record's
    /// id.
    ///
    /// # Errors
    /// The path exists already, or the record cannot be written and synced.
    pub fn creating(&self, path: &Path) -> io::Result<u64> {
        let path = std::path::absolute(path)?;
        if path.symlink_metadata().is_ok() {
            let message = format!("{} exists already, and would not be removed", path.display());
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, message));
        }
        self.record(true, |id| Record::Creating { id, path })
    }

    /// To be called before a command or request injects a fault into a node. Returns the record's
    /// id.
    pub(crate) fn injecting(&self, node: &str, heal: impl Into<HealActions>) -> io::Result<u64> {
        let (name, heal) = (node.to_string(), Box::new(heal.into()));
        let id = self.record(true, |id| Record::Injecting { id, node: name, heal })?;
        self.lock().injected.insert(id, node.to_string());
        Ok(id)
    }

    /// To be called after something was undone, or a process has exited. Not synced: undoing it
    /// again does no harm.
    ///
    /// # Errors
    /// The record cannot be written.
    pub fn undone(&self, id: u64) -> io::Result<()> {
        let mut shared = self.lock();
        shared.started.remove(&id);
        shared.injected.remove(&id);
        write_line(&mut shared.file, &Record::Undone { id })
    }

    /// The nodes on other machines with a fault that is not undone.
    pub fn unhealed(&self) -> BTreeSet<String> {
        self.lock().injected.values().cloned().collect()
    }

    /// Removes the file, once everything is undone or left behind on purpose. If there may still be
    /// faults on other machines, the file stays for [`clean()`]. Returns their nodes.
    ///
    /// # Errors
    /// The file cannot be removed or written.
    pub fn finish(self) -> io::Result<BTreeSet<String>> {
        let mut shared = self.lock();
        let nodes: BTreeSet<String> = std::mem::take(&mut shared.injected).into_values().collect();
        match nodes.is_empty() {
            true => std::fs::remove_file(&self.path)?,
            false => write_line(&mut shared.file, &Record::Ended)?,
        }
        Ok(nodes)
    }

    fn record(&self, sync: bool, record: impl FnOnce(u64) -> Record) -> io::Result<u64> {
        let mut shared = self.lock();
        let id = shared.next_id;
        shared.next_id += 1;
        write_line(&mut shared.file, &record(id))?;
        if sync {
            shared.file.sync_data()?;
        }
        Ok(id)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Shared> {
        // A panic during a write leaves an incomplete line at worst, which readers skip.
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writes the line with one call, so that a killed process leaves no incomplete line.
fn write_line(file: &mut File, line: &impl Serialize) -> io::Result<()> {
    let mut bytes = serde_json::to_vec(line)?;
    bytes.push(b'\n');
    file.write_all(&bytes)
}

#[cfg(test)]
pub(crate) mod tests;

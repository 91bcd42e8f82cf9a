//! Undoes what killed processes of highwater have left behind.

use super::{Header, Record, SCHEMA};
use crate::hook::{HealActions, HealCommand, Healing, NodeAction, RunningAction};
use crate::machine::control_group;
use crate::process::{Process, State, boot, with_command_line};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

/// How long a killed process may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Something that a process of highwater has left behind or still uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leftover {
    /// A process that a killed highwater started.
    Process {
        node: String,
        process: Process,
        stopped: bool,
    },
    /// A file or directory that a killed highwater created.
    Path(PathBuf),
    /// A fault on a node that highwater reaches only with commands or requests.
    Fault {
        node: String,
        heal: Box<HealActions>,
    },
    /// What launched drivers may have left, with the command that removes it.
    Drivers(HealCommand),
    /// The records of a highwater that still runs.
    InUse {
        owner: Process,
    },
    Unreadable {
        file: PathBuf,
        error: String,
    },
}

impl std::fmt::Display for Leftover {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Leftover::Process { node, process, stopped } => {
                let stopped = if *stopped { "stopped " } else { "" };
                write!(f, "{stopped}process {} ({node})", process.pid)
            }
            Leftover::Path(path) => write!(f, "{}", path.display()),
            Leftover::Fault { node, heal } => {
                write!(f, "a fault on {node}, which {} heals", heal.heal)
            }
            Leftover::Drivers(cleanup) => write!(f, "drivers, which `{}` removes", cleanup.command),
            Leftover::InUse { owner } => write!(f, "a run in progress (pid {})", owner.pid),
            Leftover::Unreadable { file, error } => {
                write!(f, "cannot read {}: {error}", file.display())
            }
        }
    }
}

/// What [`clean`] would undo.
///
/// # Errors
/// The directory exists, but cannot be listed.
pub fn leftovers(directory: &Path) -> io::Result<Vec<Leftover>> {
    let mut leftovers = Vec::new();
    for file in files(directory)? {
        leftovers.extend(read_leftovers(&file));
    }
    Ok(leftovers)
}

/// Heals the faults of killed highwaters, continues and kills their processes, removes their files,
/// and then the records. Returns a line for each; an error: it is still there.
///
/// # Errors
/// The directory exists but cannot be listed, or a file of records cannot be removed.
pub fn clean(directory: &Path) -> io::Result<Vec<Result<String, String>>> {
    let mut begun = Vec::new();
    for file in files(directory)? {
        let mut leftovers = read_leftovers(&file);
        // Processes first: a control group can be removed only when it is empty.
        leftovers.sort_by_key(|leftover| matches!(leftover, Leftover::Path(_)));
        let in_use = leftovers.iter().any(|leftover| matches!(leftover, Leftover::InUse { .. }));
        let undoing: Vec<Undoing> = leftovers.into_iter().map(begin).collect();
        begun.push((file, in_use, undoing));
    }
    let mut done = Vec::new();
    for (file, in_use, undoing) in begun {
        let results: Vec<_> = undoing.into_iter().map(|finish| finish()).collect();
        if !in_use && results.iter().all(Result::is_ok) {
            fs::remove_file(&file)?;
        }
        done.extend(results);
    }
    Ok(done)
}

fn files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let mut files = Vec::new();
    for entry in entries {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "jsonl") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// Undoes one leftover, and returns a line about it.
type Undoing = Box<dyn FnOnce() -> Result<String, String>>;

/// Begins to heal a fault, so that all of them are healed at the same time: a host that does not
/// respond delays no other. Everything else is undone by the returned function.
fn begin(leftover: Leftover) -> Undoing {
    match leftover {
        Leftover::Fault { node, heal } => {
            let healing = std::thread::spawn(|| Healing::start(*heal).finish());
            Box::new(move || match healing.join().expect("healing does not panic") {
                Ok(printed) => Ok(format!("healed {node}: {printed}")),
                Err(why) => Err(format!("cannot heal {node}: {why}")),
            })
        }
        Leftover::Process { node, process, .. } => Box::new(move || end(&node, &process)),
        Leftover::Drivers(cleanup) => Box::new(move || remove_drivers(&cleanup)),
        Leftover::Path(path) => Box::new(move || match remove(&path) {
            Ok(()) => Ok(format!("removed {}", path.display())),
            Err(error) => Err(format!("cannot remove {}: {error}", path.display())),
        }),
        Leftover::InUse { owner } => {
            Box::new(move || Ok(format!("skipped: a run in progress (pid {})", owner.pid)))
        }
        Leftover::Unreadable { file, error } => {
            Box::new(move || Err(format!("skipped: cannot read {}: {error}", file.display())))
        }
    }
}

pub(super) fn remove_drivers(cleanup: &HealCommand) -> Result<String, String> {
    let running = RunningAction::start(&NodeAction::Command(cleanup.clone()));
    match running.map_err(|error| error.to_string()).and_then(|running| running.wait()) {
        Ok(_) => Ok(format!("removed drivers with `{}`", cleanup.command)),
        Err(why) => Err(format!("cannot remove drivers with `{}`: {why}", cleanup.command)),
    }
}

fn end(node: &str, process: &Process) -> Result<String, String> {
    let pid = process.pid;
    // Some systems delay SIGKILL of a stopped process until it is continued.
    match process.resume().and_then(|()| process.kill()) {
        Ok(()) if process.wait_gone(EXIT_TIMEOUT) => Ok(format!("killed process {pid} ({node})")),
        Ok(()) => Err(format!("process {pid} ({node}) was killed and has not exited")),
        Err(error) => Err(format!("cannot kill process {pid} ({node}): {error}")),
    }
}

fn remove(path: &Path) -> io::Result<()> {
    let metadata = match path.symlink_metadata() {
        Ok(metadata) => metadata,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    if path.join("cgroup.procs").exists() {
        // The kernel removes the files in a control group with it.
        return control_group::remove(path);
    }
    // A symbolic link is removed, and not followed.
    if metadata.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
}

/// What the records of one file name and nothing has undone yet.
fn read_leftovers(file: &Path) -> Vec<Leftover> {
    let unreadable = |error: String| vec![Leftover::Unreadable { file: file.to_path_buf(), error }];
    let text = match fs::read(file) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(error) => return unreadable(error.to_string()),
    };
    if !text.contains('\n') {
        // The owner was killed while it wrote the first line, before it did anything else.
        return Vec::new();
    }
    let mut lines = text.lines();
    let header: Header = match serde_json::from_str(lines.next().unwrap_or_default()) {
        Ok(header) => header,
        Err(error) => return unreadable(error.to_string()),
    };
    if header.schema != SCHEMA {
        return unreadable(format!("schema {}", header.schema));
    }
    let same_boot = header.boot == boot();
    // An incomplete last line belongs to a fault that was not injected.
    let records: Vec<Record> = lines.filter_map(|line| serde_json::from_str(line).ok()).collect();
    if same_boot && header.owner.is_alive() && !records.contains(&Record::Ended) {
        return vec![Leftover::InUse { owner: header.owner }];
    }
    let mut open = BTreeMap::new();
    for record in &records {
        match record {
            Record::Starting { id, .. }
            | Record::Stopping { id, .. }
            | Record::Creating { id, .. }
            | Record::Launching { id, .. }
            | Record::Injecting { id, .. } => {
                open.insert(*id, (record, None));
            }
            Record::Started { id, process } => {
                if let Some(entry) = open.get_mut(id) {
                    entry.1 = Some(process);
                }
            }
            Record::Undone { id } => {
                open.remove(id);
            }
            Record::Ended => {}
        }
    }
    let mut leftovers: Vec<Leftover> = Vec::new();
    for (record, started) in open.into_values() {
        let found = match record {
            // After a reboot, the same pid and start time belong to another process.
            Record::Starting { .. } | Record::Stopping { .. } if !same_boot => Vec::new(),
            Record::Starting { node, marker, .. } => processes(node, marker, started),
            Record::Stopping { process, .. } => alive("stopped by a fault", process),
            Record::Injecting { node, heal, .. } => {
                vec![Leftover::Fault { node: node.clone(), heal: heal.clone() }]
            }
            Record::Launching { cleanup, .. } => vec![Leftover::Drivers(cleanup.clone())],
            Record::Creating { path, .. } if path.symlink_metadata().is_ok() => {
                vec![Leftover::Path(path.clone())]
            }
            _ => Vec::new(),
        };
        for leftover in found {
            let known = |other: &Leftover| match (other, &leftover) {
                (Leftover::Process { process: a, .. }, Leftover::Process { process: b, .. }) => {
                    a == b
                }
                (a, b) => a == b,
            };
            if !leftovers.iter().any(known) {
                leftovers.push(leftover);
            }
        }
    }
    leftovers
}

fn processes(node: &str, marker: &str, started: Option<&Process>) -> Vec<Leftover> {
    match started {
        // The pid and start time identify the process; the command line shows that it has not
        // replaced its program.
        Some(process) if process.command_line().contains(marker) => alive(node, process),
        Some(_) => Vec::new(),
        // highwater was killed between the start of the process and its record: only the marker is
        // known.
        None => {
            let found = with_command_line(marker);
            found.iter().flat_map(|process| alive(node, process)).collect()
        }
    }
}

fn alive(node: &str, process: &Process) -> Vec<Leftover> {
    let stopped = match process.state() {
        State::Alive(_) => false,
        State::Stopped { .. } => true,
        State::Zombie | State::Gone => return Vec::new(),
    };
    vec![Leftover::Process { node: node.to_string(), process: process.clone(), stopped }]
}

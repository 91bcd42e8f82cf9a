//! A control group for each node, with limits on its CPU time and memory.
//!
//! Supports both versions of control groups, also with a hierarchy for each controller (version 1;
//! the kernel's Documentation/admin-guide/cgroup-v1). Only groups that were created here are
//! changed. A memory limit below the memory in use fails in version 1; in version 2 the kernel
//! kills processes.
//!
//! A group is a directory that can be removed once no process is in it. The caller records it for
//! [`crate::undo`] before it is created.

use crate::process::Process;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::{fs, io};

/// The kernel's default.
const PERIOD_US: u64 = 100_000;
/// The prefix of the groups of [`can_make`].
const PROBE: &str = "highwater-probe";
static PROBES: AtomicU32 = AtomicU32::new(0);

/// The directories that this machine has control groups in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hierarchy {
    V1 { cpu: PathBuf, memory: PathBuf },
    V2 { root: PathBuf },
}

/// The kernel's counts for a CPU limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CpuUse {
    /// Periods in which the group ran.
    pub periods: u64,
    /// Periods in which it reached the limit.
    pub throttled: u64,
}

/// The kernel's counts for a memory limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryUse {
    pub bytes: u64,
    /// How often the group reached its limit, and the kernel had to reclaim memory.
    pub hits: u64,
    /// Processes that were killed because it could not.
    pub killed: u64,
}

/// The control group of one node.
#[derive(Debug)]
pub struct ControlGroup {
    hierarchy: Hierarchy,
    /// The directories that exist.
    directories: Vec<PathBuf>,
}

/// Whether control groups can be created and limited here; otherwise why not.
///
/// # Errors
/// No hierarchy is mounted, or a trial group cannot be created, limited or removed.
pub fn can_make() -> Result<(), String> {
    let number = PROBES.fetch_add(1, Ordering::Relaxed);
    let name = format!("{PROBE}-{}-{number}", std::process::id());
    let group = Hierarchy::find().and_then(|hierarchy| ControlGroup::make(hierarchy, &name));
    let group = group.map_err(|error| error.to_string())?;
    let limited = group.limit_cpu(Some(50)).and_then(|()| group.limit_memory(Some(1 << 30)));
    limited.and_then(|()| group.remove()).map_err(|error| error.to_string())
}

impl Hierarchy {
    /// The mounted hierarchy with the controllers cpu and memory; version 1 is preferred.
    ///
    /// # Errors
    /// The list of mounts cannot be read, or has no such hierarchy.
    pub fn find() -> io::Result<Hierarchy> {
        let mounts = fs::read_to_string("/proc/self/mountinfo")
            .map_err(|error| io::Error::other(format!("/proc/self/mountinfo: {error}")))?;
        Hierarchy::parse(&mounts).ok_or_else(|| {
            io::Error::other(
                "no control group hierarchy with the controllers cpu and memory is mounted",
            )
        })
    }

    /// `mounts`: the text of a `mountinfo`.
    fn parse(mounts: &str) -> Option<Hierarchy> {
        let mounted = |kind: &str, controller: Option<&str>| {
            mounts.lines().find_map(|line| {
                let (before, after) = line.split_once(" - ")?;
                let mut after = after.split(' ');
                let is_kind = after.next() == Some(kind);
                let options = after.nth(1).unwrap_or_default();
                let has =
                    controller.is_none_or(|name| options.split(',').any(|option| option == name));
                let directory = before.split(' ').nth(4)?;
                (is_kind && has).then(|| PathBuf::from(directory))
            })
        };
        let first = mounted("cgroup", Some("cpu")).zip(mounted("cgroup", Some("memory")));
        match first {
            Some((cpu, memory)) => Some(Hierarchy::V1 { cpu, memory }),
            None => mounted("cgroup2", None).map(|root| Hierarchy::V2 { root }),
        }
    }

    /// The directories of a group with this name.
    pub fn directories(&self, name: &str) -> Vec<PathBuf> {
        match self {
            Hierarchy::V1 { cpu, memory } if cpu == memory => vec![cpu.join(name)],
            Hierarchy::V1 { cpu, memory } => vec![cpu.join(name), memory.join(name)],
            Hierarchy::V2 { root } => vec![root.join(name)],
        }
    }
}

impl ControlGroup {
    /// Creates an empty group without limits, directly below the root of the hierarchy.
    ///
    /// # Errors
    /// The controllers cannot be enabled, or the group exists already or cannot be created.
    pub fn make(hierarchy: Hierarchy, name: &str) -> io::Result<ControlGroup> {
        if let Hierarchy::V2 { root } = &hierarchy {
            // Most init systems have enabled them. Otherwise this fails if there are processes in
            // the root group.
            let file = root.join("cgroup.subtree_control");
            let enabled = read(&file)?;
            let has = |name: &str| enabled.split_whitespace().any(|controller| controller == name);
            if !(has("cpu") && has("memory")) {
                write(&file, "+cpu +memory")?;
            }
        }
        let mut group = ControlGroup { hierarchy, directories: Vec::new() };
        for directory in group.hierarchy.directories(name) {
            fs::create_dir(&directory).map_err(|error| with_path(&directory, error))?;
            group.directories.push(directory);
        }
        Ok(group)
    }

    /// Moves the process into the group, and with it the processes that it starts from now on.
    ///
    /// # Errors
    /// The process does not exist, or the kernel refuses to move it.
    pub fn add_process(&self, pid: u32) -> io::Result<()> {
        for directory in &self.directories {
            write(&directory.join("cgroup.procs"), &pid.to_string())?;
        }
        Ok(())
    }

    /// Whether the kernel lists the process's pid for both controllers of the group.
    ///
    /// # Errors
    /// The group's `cgroup.procs` cannot be read.
    pub fn contains(&self, process: &Process) -> io::Result<bool> {
        for directory in &self.directories {
            let pids = read(&directory.join("cgroup.procs"))?;
            if !pids.lines().any(|pid| pid.parse() == Ok(process.pid)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// In percent of one CPU; `None`: no limit.
    pub(crate) fn limit_cpu(&self, percent: Option<u64>) -> io::Result<()> {
        let quota_us = percent.map(|percent| percent * PERIOD_US / 100);
        match &self.hierarchy {
            Hierarchy::V1 { .. } => {
                let quota = quota_us.map_or("-1".to_string(), |quota_us| quota_us.to_string());
                write(&self.cpu("cpu.cfs_period_us"), &PERIOD_US.to_string())?;
                write(&self.cpu("cpu.cfs_quota_us"), &quota)
            }
            Hierarchy::V2 { .. } => {
                let quota = quota_us.map_or("max".to_string(), |quota_us| quota_us.to_string());
                write(&self.cpu("cpu.max"), &format!("{quota} {PERIOD_US}"))
            }
        }
    }

    /// The kernel's limit in percent of one CPU.
    pub(crate) fn cpu_limit(&self) -> io::Result<Option<u64>> {
        let quota = match &self.hierarchy {
            Hierarchy::V1 { .. } => read(&self.cpu("cpu.cfs_quota_us"))?,
            Hierarchy::V2 { .. } => read(&self.cpu("cpu.max"))?,
        };
        let quota_us: Option<u64> = quota.split_whitespace().next().and_then(|us| us.parse().ok());
        Ok(quota_us.map(|quota_us| quota_us * 100 / PERIOD_US))
    }

    pub(crate) fn cpu_use(&self) -> io::Result<CpuUse> {
        let counts = read(&self.cpu("cpu.stat"))?;
        Ok(CpuUse {
            periods: number(&counts, "nr_periods"),
            throttled: number(&counts, "nr_throttled"),
        })
    }

    /// Includes the page cache of its files. `None`: no limit.
    pub(crate) fn limit_memory(&self, bytes: Option<u64>) -> io::Result<()> {
        let (file, none) = match &self.hierarchy {
            Hierarchy::V1 { .. } => ("memory.limit_in_bytes", "-1"),
            Hierarchy::V2 { .. } => ("memory.max", "max"),
        };
        let text = bytes.map_or(none.to_string(), |bytes| bytes.to_string());
        write(&self.memory(file), &text).map_err(|error| match error.kind() {
            io::ErrorKind::ResourceBusy => io::Error::other(
                "the node uses more memory than that, and the kernel could not reclaim it; \
                 set a higher `bytes`",
            ),
            _ => error,
        })
    }

    /// The kernel's limit, in whole pages.
    pub(crate) fn memory_limit(&self) -> io::Result<Option<u64>> {
        let (file, some_max) = match &self.hierarchy {
            // Without a limit, the value is the largest number of whole pages.
            Hierarchy::V1 { .. } => ("memory.limit_in_bytes", i64::MAX as u64 >> 16),
            Hierarchy::V2 { .. } => ("memory.max", u64::MAX),
        };
        let limit: Option<u64> = read(&self.memory(file))?.trim().parse().ok();
        Ok(limit.filter(|bytes| bytes >> 16 < some_max))
    }

    pub(crate) fn memory_use(&self) -> io::Result<MemoryUse> {
        let whole = |file: &str| -> io::Result<u64> {
            Ok(read(&self.memory(file))?.trim().parse().unwrap_or_default())
        };
        match &self.hierarchy {
            Hierarchy::V1 { .. } => Ok(MemoryUse {
                bytes: whole("memory.usage_in_bytes")?,
                hits: whole("memory.failcnt")?,
                killed: number(&read(&self.memory("memory.oom_control"))?, "oom_kill"),
            }),
            Hierarchy::V2 { .. } => {
                let events = read(&self.memory("memory.events"))?;
                let (hits, killed) = (number(&events, "max"), number(&events, "oom_kill"));
                Ok(MemoryUse { bytes: whole("memory.current")?, hits, killed })
            }
        }
    }

    /// Removes the group, which must have no processes.
    ///
    /// # Errors
    /// It still has processes after 10 s, or its directory cannot be removed.
    pub fn remove(mut self) -> io::Result<()> {
        std::mem::take(&mut self.directories).iter().try_for_each(|directory| remove(directory))
    }

    fn cpu(&self, file: &str) -> PathBuf {
        self.directories.first().expect("a group has a directory").join(file)
    }

    fn memory(&self, file: &str) -> PathBuf {
        self.directories.last().expect("a group has a directory").join(file)
    }
}

impl Drop for ControlGroup {
    fn drop(&mut self) {
        for directory in &self.directories {
            // Best effort: the run removes groups with `remove`, and reports errors.
            let _ = fs::remove_dir(directory);
        }
    }
}

/// Removes the directory of a group. Waits for up to 10 s, because the kernel counts processes for
/// a moment after their exit, and longer if the last one unmounts a disk.
pub(crate) fn remove(directory: &Path) -> io::Result<()> {
    for _ in 0..5_000 {
        match fs::remove_dir(directory) {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                std::thread::sleep(std::time::Duration::from_millis(2));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            other => return other.map_err(|error| with_path(directory, error)),
        }
    }
    Err(io::Error::other(format!("cannot remove {}: it still has processes", directory.display())))
}

/// The number in the line that begins with `word`.
fn number(text: &str, word: &str) -> u64 {
    let behind = |line: &str| line.strip_prefix(word)?.strip_prefix(' ')?.trim().parse().ok();
    text.lines().find_map(behind).unwrap_or_default()
}

fn read(path: &Path) -> io::Result<String> {
    fs::read_to_string(path).map_err(|error| with_path(path, error))
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    fs::write(path, text).map_err(|error| with_path(path, error))
}

fn with_path(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

#[cfg(test)]
pub(crate) mod tests;

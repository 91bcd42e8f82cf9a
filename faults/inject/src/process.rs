//! Processes of this machine: identity, state and signals.
//!
//! A [`Process`] is identified by its pid and start time, so that a reused pid is another process.
//! On Linux the data comes from `/proc`; elsewhere from `ps`, with start times in seconds and no
//! CPU time.

use rustix::io::Errno;
use rustix::process::{Pid, Signal};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

/// The identity of a process, which stays unique when its pid is reused.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Process {
    pub pid: u32,
    /// The start time as the system gives it: on Linux, clock ticks since boot.
    pub start: String,
}

/// The CPU time of each live thread of a process at one moment, in nanoseconds.
#[derive(Clone, Debug)]
pub struct CpuTimes(BTreeMap<u32, u64>);

impl CpuTimes {
    /// What the live threads have used since then. Sums cannot be compared, because they fall when
    /// a thread exits.
    pub fn since(&self, earlier: &CpuTimes) -> Duration {
        let used_ns = |(thread, now_ns): (&u32, &u64)| {
            now_ns.saturating_sub(earlier.0.get(thread).copied().unwrap_or(0))
        };
        Duration::from_nanos(self.0.iter().map(used_ns).sum())
    }
}

/// The state of a process as the kernel reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// Running or sleeping, with the kernel's letter for it.
    Alive(char),
    /// Every thread is stopped by a signal.
    Stopped { threads: usize },
    /// All its threads have exited, and its parent has not waited for it yet.
    Zombie,
    /// It has exited; the pid may belong to another process now.
    Gone,
}

impl Process {
    /// The process that has this pid now.
    pub fn find(pid: u32) -> Option<Process> {
        system::start(pid).map(|start| Process { pid, start })
    }

    /// This process.
    ///
    /// # Errors
    /// Its start time cannot be read.
    pub fn own() -> io::Result<Process> {
        let pid = std::process::id();
        Process::find(pid)
            .ok_or_else(|| io::Error::other(format!("cannot read the state of pid {pid}")))
    }

    /// Asks the system on each call. [`State::Gone`] also if another process has the pid now.
    pub fn state(&self) -> State {
        if system::start(self.pid).as_ref() != Some(&self.start) {
            return State::Gone;
        }
        system::state(self.pid)
    }

    /// Whether it runs or is stopped.
    pub fn is_alive(&self) -> bool {
        matches!(self.state(), State::Alive(_) | State::Stopped { .. })
    }

    /// The CPU time of its threads, if the system reports it in nanoseconds.
    pub fn cpu_times(&self) -> Option<CpuTimes> {
        let times = BTreeMap::from_iter(system::cpu_ns_by_thread(self.pid));
        (!times.is_empty()).then_some(CpuTimes(times))
    }

    /// Its command line, arguments separated by blanks.
    pub fn command_line(&self) -> String {
        system::command_line(self.pid)
    }

    /// SIGKILL. A process that has exited already is not an error.
    ///
    /// # Errors
    /// The pid is below 2 or invalid, or the system refuses the signal.
    pub fn kill(&self) -> io::Result<()> {
        self.signal(Signal::KILL)
    }

    /// SIGTERM. A process that has exited already is not an error.
    ///
    /// # Errors
    /// As [`Process::kill`].
    pub fn terminate(&self) -> io::Result<()> {
        self.signal(Signal::TERM)
    }

    /// SIGSTOP.
    ///
    /// # Errors
    /// As [`Process::kill`].
    pub fn stop(&self) -> io::Result<()> {
        self.signal(Signal::STOP)
    }

    /// SIGCONT.
    ///
    /// # Errors
    /// As [`Process::kill`].
    pub fn resume(&self) -> io::Result<()> {
        self.signal(Signal::CONT)
    }

    fn signal(&self, signal: Signal) -> io::Result<()> {
        let pid = i32::try_from(self.pid).ok().filter(|pid| *pid > 1).and_then(Pid::from_raw);
        let pid =
            pid.ok_or_else(|| io::Error::other(format!("{} is not a valid pid", self.pid)))?;
        match system::signal(pid, self, signal) {
            Ok(()) | Err(Errno::SRCH) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Waits until it has exited, and returns whether it has.
    pub fn wait_gone(&self, within: std::time::Duration) -> bool {
        let deadline = running_time::Instant::now() + within;
        while self.is_alive() {
            if running_time::Instant::now() >= deadline {
                return false;
            }
            std::thread::sleep(std::time::Duration::from_millis(2));
        }
        true
    }
}

/// The other processes with this text in their command line.
pub fn with_command_line(text: &str) -> Vec<Process> {
    let own = std::process::id();
    let mut found = Vec::new();
    for pid in system::pids() {
        if pid == own {
            continue;
        }
        // Compares the start time before and after: the pid may be reused in between.
        if let Some(process) = Process::find(pid)
            && process.command_line().contains(text)
            && Process::find(pid).as_ref() == Some(&process)
        {
            found.push(process);
        }
    }
    found
}

/// The children of a process, their children and so on. Parents precede their children.
pub fn descendants(pid: u32) -> Vec<Process> {
    let parent_of = |pid| Some((pid, system::parent(pid)?));
    let parents = Vec::from_iter(system::pids().into_iter().filter_map(parent_of));
    let (mut found, mut unvisited) = (Vec::new(), vec![pid]);
    while let Some(visited) = unvisited.pop() {
        for &(child, _) in parents.iter().filter(|(_, parent)| *parent == visited) {
            // The pid may have been reused since its parent was read.
            let process = Process::find(child).filter(|_| system::parent(child) == Some(visited));
            unvisited.extend(process.as_ref().map(|_| child));
            found.extend(process);
        }
    }
    found
}

/// The id of the current boot; empty if the system has none.
pub fn boot() -> String {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    id.trim().to_string()
}

#[cfg(target_os = "linux")]
mod system {
    use super::{Process, State};
    use rustix::io::Errno;
    use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
    use std::fs;

    /// The fields of `/proc/PID/stat` after the command name, which may have blanks and
    /// parentheses.
    fn stat(path: &str) -> Option<Vec<String>> {
        let text = fs::read(path).ok()?;
        let text = String::from_utf8_lossy(&text);
        let behind = text.rsplit_once(')')?.1;
        Some(behind.split_whitespace().map(str::to_string).collect())
    }

    pub fn start(pid: u32) -> Option<String> {
        // Field 22 of the whole line, the 20th after the name.
        stat(&format!("/proc/{pid}/stat"))?.get(19).cloned()
    }

    pub fn parent(pid: u32) -> Option<u32> {
        stat(&format!("/proc/{pid}/stat"))?.get(1)?.parse().ok()
    }

    pub fn state(pid: u32) -> State {
        let Some(fields) = stat(&format!("/proc/{pid}/stat")) else { return State::Gone };
        let letter = fields.first().and_then(|field| field.chars().next()).unwrap_or('?');
        // The letter is that of the first thread. Other threads may still run or exit, in a killed
        // JVM for 50 to 90 ms longer. Until then the process keeps its files and ports, and a new
        // process of the node could not use them.
        let threads = fields.get(17).and_then(|threads| threads.parse().ok()).unwrap_or(0u32);
        match letter {
            'Z' | 'X' | 'x' if threads <= 1 => State::Zombie,
            'T' => all_threads_stopped(pid),
            letter => State::Alive(letter),
        }
    }

    fn all_threads_stopped(pid: u32) -> State {
        let mut threads = 0;
        for thread in threads_of(pid) {
            let letter = stat(&format!("/proc/{pid}/task/{thread}/stat"))
                .and_then(|fields| fields.first()?.chars().next());
            match letter {
                Some('T') => threads += 1,
                // The thread has exited since it was listed.
                None | Some('Z' | 'X') => {}
                Some(letter) => return State::Alive(letter),
            }
        }
        State::Stopped { threads }
    }

    fn threads_of(pid: u32) -> Vec<u32> {
        numbers(&format!("/proc/{pid}/task"))
    }

    fn numbers(directory: &str) -> Vec<u32> {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
    }

    pub fn cpu_ns_by_thread(pid: u32) -> Vec<(u32, u64)> {
        let with_time = |thread: u32| {
            let text = fs::read_to_string(format!("/proc/{pid}/task/{thread}/schedstat")).ok()?;
            Some((thread, text.split_whitespace().next()?.parse().ok()?))
        };
        threads_of(pid).into_iter().filter_map(with_time).collect()
    }

    pub fn command_line(pid: u32) -> String {
        let bytes = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).replace('\0', " ").trim_end().to_string()
    }

    pub fn pids() -> Vec<u32> {
        numbers("/proc")
    }

    /// Signals a pid file descriptor, so that the pid cannot be reused between the check of the
    /// start time and the signal.
    pub fn signal(pid: Pid, process: &Process, signal: Signal) -> Result<(), Errno> {
        let handle = pidfd_open(pid, PidfdFlags::empty())?;
        if start(process.pid).as_ref() != Some(&process.start) {
            return Err(Errno::SRCH);
        }
        pidfd_send_signal(handle, signal)
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use super::{Process, State};
    use rustix::io::Errno;
    use rustix::process::{Pid, Signal, kill_process};
    use std::process::Command;

    fn ps(arguments: &[&str]) -> Option<String> {
        let output = Command::new("ps").args(arguments).env("LC_ALL", "C").output().ok()?;
        let text = String::from_utf8_lossy(&output.stdout).trim().to_string();
        (output.status.success() && !text.is_empty()).then_some(text)
    }

    pub fn start(pid: u32) -> Option<String> {
        ps(&["-o", "lstart=", "-p", &pid.to_string()])
    }

    pub fn parent(pid: u32) -> Option<u32> {
        ps(&["-o", "ppid=", "-p", &pid.to_string()])?.parse().ok()
    }

    pub fn state(pid: u32) -> State {
        let state = ps(&["-o", "state=", "-p", &pid.to_string()]);
        match state.and_then(|state| state.chars().next()) {
            None => State::Gone,
            Some('Z') => State::Zombie,
            Some('T') => State::Stopped { threads: 1 },
            Some(letter) => State::Alive(letter),
        }
    }

    pub fn cpu_ns_by_thread(_pid: u32) -> Vec<(u32, u64)> {
        Vec::new()
    }

    pub fn command_line(pid: u32) -> String {
        ps(&["-ww", "-o", "command=", "-p", &pid.to_string()]).unwrap_or_default()
    }

    pub fn pids() -> Vec<u32> {
        let list = ps(&["-axo", "pid="]).unwrap_or_default();
        list.split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
    }

    pub fn signal(pid: Pid, process: &Process, signal: Signal) -> Result<(), Errno> {
        if start(process.pid).as_ref() != Some(&process.start) {
            return Err(Errno::SRCH);
        }
        kill_process(pid, signal)
    }
}

#[cfg(test)]
mod tests;

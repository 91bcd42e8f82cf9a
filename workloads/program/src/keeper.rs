//! The keeper: a process of highwater between the run and a command of the user, which ends all
//! processes that the command starts.
//!
//! Its input is a pipe from the run. A byte in it sends SIGTERM to the command. Its end, which a
//! SIGKILL of the run causes too, kills all descendants. On Linux the keeper adopts orphans, so
//! a daemon does not escape it.

use inject::Process;
use inject::process::descendants;
use running_time::Instant;
use rustix::process::{WaitOptions, wait};
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{self, Duration};

const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// What a command leaves behind gets SIGTERM, and SIGKILL after this time. It may be the program
/// itself, below a shell script that has not passed a signal on.
const LEFTOVER_GRACE: Duration = Duration::from_secs(30);
/// The exit codes of a shell: for a command that it cannot start, and added to a signal's number.
const NOT_STARTED: u8 = 127;
const SIGNALLED: i32 = 128;
/// The most that a command of [`output_of`] may print.
const OUTPUT_BYTES_MAX: u64 = 256 << 20;

/// The main function of a keeper. Returns the command's exit code once no descendant is left.
pub fn keep(words: &[String]) -> u8 {
    let child = match become_reaper().and_then(|()| spawn_directly(words)) {
        Ok(child) => child,
        Err(error) => {
            let name = words.first().map_or("", String::as_str);
            let _ = writeln!(io::stderr(), "cannot start `{name}`: {error}");
            return NOT_STARTED;
        }
    };
    let (command, own_pid) = (Process::find(child.id()), std::process::id());
    let (sender, requests) = channel();
    std::thread::spawn(move || {
        while io::stdin().read_exact(&mut [0]).is_ok() && sender.send(()).is_ok() {}
    });
    let (mut code, mut kill_at) = (NOT_STARTED, None);
    loop {
        match requests.recv_timeout(POLL_INTERVAL) {
            Ok(()) => command.iter().for_each(|command| drop(command.terminate())),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => kill_at = Some(time::Instant::now()),
        }
        if kill_at.is_some_and(|at| time::Instant::now() >= at) {
            descendants(own_pid).iter().for_each(|process| drop(process.kill()));
            std::thread::sleep(POLL_INTERVAL);
        }
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if pid.as_raw_nonzero().get() as u32 == child.id() => {
                    let signalled = status.terminating_signal().map(|signal| SIGNALLED + signal);
                    code = status.exit_status().or(signalled).unwrap_or_default() as u8;
                    descendants(own_pid).iter().for_each(|process| drop(process.terminate()));
                    kill_at.get_or_insert(time::Instant::now() + LEFTOVER_GRACE);
                }
                Ok(Some(_)) => {}
                Ok(None) => break,
                // It has no more children.
                Err(_) => return code,
            }
        }
    }
}

fn spawn_directly(words: &[String]) -> io::Result<Child> {
    let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    // In a group of its own, so that `kill 0` in a script spares the keeper.
    Command::new(program).args(arguments).stdin(Stdio::null()).process_group(0).spawn()
}

#[cfg(target_os = "linux")]
fn become_reaper() -> io::Result<()> {
    // `pkill -9 highwater` must spare it. Without the new name it only works less well.
    let _ = std::fs::write("/proc/self/comm", "program-keeper");
    Ok(rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?)
}

#[cfg(not(target_os = "linux"))]
fn become_reaper() -> io::Result<()> {
    Ok(())
}

/// A command under a keeper. Dropping it kills all of its processes, and waits for that.
pub struct Kept {
    keeper: Child,
    lifeline: Option<ChildStdin>,
}

impl Kept {
    pub fn spawn(
        words: &[String],
        environment: &[(&str, String)],
        [stdout, stderr]: [Stdio; 2],
    ) -> io::Result<Kept> {
        let mut keeper = Command::new(std::env::current_exe()?)
            .args(["keep", "--"])
            .args(words)
            .envs(environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::piped())
            .stdout(stdout)
            .stderr(stderr)
            // Ctrl-C must reach only the run, which ends in order.
            .process_group(0)
            .spawn()?;
        Ok(Kept { lifeline: keeper.stdin.take(), keeper })
    }

    pub fn terminate(&mut self) {
        // An error means that it has exited.
        self.lifeline.iter_mut().for_each(|lifeline| drop(lifeline.write_all(b"t")));
    }

    /// Returns whether this was the first request.
    pub fn kill(&mut self) -> bool {
        self.lifeline.take().is_some()
    }

    /// The command's exit status, once all of its processes have exited.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.keeper.try_wait().ok().flatten()
    }

    pub fn processes(&self) -> Vec<Process> {
        descendants(self.keeper.id()).into_iter().filter(Process::is_alive).collect()
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.kill();
        let _ = self.keeper.wait();
    }
}

/// `exit code 1`, or `signal 9`.
pub fn describe(status: ExitStatus) -> String {
    match status.code() {
        Some(code) if (1..=64).contains(&(code - SIGNALLED)) => {
            format!("signal {}", code - SIGNALLED)
        }
        Some(code) => format!("exit code {code}"),
        None => status.to_string(),
    }
}

/// Runs a shell command, and returns what it has printed. The error says how it has failed.
pub fn output_of(
    script: &str,
    environment: &[(&str, String)],
    limit: Duration,
) -> Result<Vec<u8>, String> {
    let words = ["sh", "-c", script].map(String::from);
    let mut kept = Kept::spawn(&words, environment, [Stdio::piped(), Stdio::piped()])
        .map_err(|error| format!("cannot start the command: {error}"))?;
    let stdout = kept.keeper.stdout.take().expect("it is a pipe");
    let stderr = kept.keeper.stderr.take().expect("it is a pipe");
    let (status, [printed, errors]) = std::thread::scope(|scope| {
        let readers = [scope.spawn(|| read_all(stdout)), scope.spawn(|| read_all(stderr))];
        let began = Instant::now();
        while kept.status().is_none() && began.elapsed() < limit {
            std::thread::sleep(POLL_INTERVAL);
        }
        let status = kept.status();
        drop(kept);
        (status, readers.map(|reader| reader.join().expect("reading does not panic")))
    });
    let errors = String::from_utf8_lossy(&errors);
    let last_error = errors.lines().next_back().map(|line| format!(": {line:.300}"));
    match status {
        _ if printed.len() as u64 >= OUTPUT_BYTES_MAX => {
            Err(format!("the command printed more than {} MiB", OUTPUT_BYTES_MAX >> 20))
        }
        Some(status) if status.success() => Ok(printed),
        Some(status) => Err(format!(
            "the command ended with {}{}",
            describe(status),
            last_error.unwrap_or_default()
        )),
        None => Err(format!("the command did not end within {} s", limit.as_secs())),
    }
}

fn read_all(pipe: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    // Reading from a pipe does not fail.
    let _ = pipe.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes);
    bytes
}

//! Writes a worker's output to its log without secrets, and derives the worker's state from it.
//!
//! A dedicated MirrorMaker has no API for the state of its tasks. If this state causes a restart,
//! `mirror-catch-up` is not promised.

use running_time::Instant;
use std::fs::File;
use std::io::{self, BufRead, BufReader, PipeReader, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

const STARTED: &str = "Finished starting connectors and tasks";
/// After these lines, Kafka Connect does not start the task or connector again.
const FAILED: [&str; 4] = [
    // The full stop excludes an exception "during shutdown".
    "Task threw an uncaught and unrecoverable exception.",
    "Failed to start task",
    "Failed to start connector",
    "Error while starting connector",
];
/// A start ends with these causes if a rebalance has taken the connector or task from the worker.
/// Its next worker starts it again.
const REVOKED: [&str; 2] =
    ["the connector has been scheduled for shutdown", "has already been revoked from this worker"];
/// A task also fails with these if another worker has taken it over, or if its connector has newer
/// tasks. Then its worker stops it after the next rebalance, and no operator is needed.
const FENCED: [&str; 3] = [
    "ProducerFencedException",
    "InvalidProducerEpochException",
    "has already generated a new set of task configs",
];
const REBALANCE_WITHIN: Duration = Duration::from_secs(30);
/// Tasks move to a worker that has joined in two rebalances (KIP-415), about a heartbeat apart.
const STABLE_AFTER: Duration = Duration::from_secs(5);
const CAUSE_CHARS_MAX: usize = 300;

/// A task or connector that has failed.
#[derive(Clone)]
struct Failure {
    /// The line that reports the failure. It names the task.
    line: String,
    /// The innermost cause that its stack trace has shown so far.
    cause: Option<String>,
    at: Instant,
}

#[derive(Clone, Default)]
pub struct State {
    pub has_started: bool,
    /// The number of the worker's tasks that copy records.
    pub source_tasks: u32,
    /// When the worker joined its group, or last started or stopped such a task.
    pub reassigned_at: Option<Instant>,
    /// The failures of the tasks that are still assigned to the worker.
    failures: Vec<Failure>,
    /// The innermost cause of the last exception.
    pub exception: Option<String>,
    /// The process has closed its output.
    pub is_complete: bool,
    /// The current lines are the stack trace of the last failure.
    is_in_failure: bool,
}

impl State {
    pub fn is_stable(&self, now: Instant) -> bool {
        self.has_started && self.reassigned_at.is_some_and(|at| now >= at + STABLE_AFTER)
    }

    /// The exception of the first task that needs a restart.
    pub fn failed_task(&self, now: Instant) -> Option<String> {
        for (index, failure) in self.failures.iter().enumerate() {
            let Some(cause) = &failure.cause else { continue };
            if REVOKED.iter().any(|text| cause.contains(text)) {
                continue;
            }
            // The innermost cause is at the end of the stack trace, which arrives line by line.
            let is_incomplete = self.is_in_failure && index + 1 == self.failures.len();
            let may_be_fenced = is_incomplete || FENCED.iter().any(|name| cause.contains(name));
            if !may_be_fenced || now >= failure.at + REBALANCE_WITHIN {
                return Some(cause.clone());
            }
        }
        None
    }

    /// Applies the next line of the worker's output.
    pub fn read(&mut self, line: &str) {
        let begins_with_time = line.starts_with(|c: char| c.is_ascii_digit());
        let is_stack_frame = line.starts_with('\t');
        if begins_with_time {
            self.read_entry(line);
        } else if !is_stack_frame && (line.contains("Exception") || line.contains("Error")) {
            self.read_exception(line);
        }
    }

    fn read_entry(&mut self, line: &str) {
        let before = (self.has_started, self.source_tasks);
        self.has_started |= line.contains(STARTED);
        self.source_tasks += u32::from(line.contains("Starting task MirrorSourceConnector"));
        let stopped = u32::from(line.contains("Stopping task MirrorSourceConnector"));
        self.source_tasks = self.source_tasks.saturating_sub(stopped);
        if (self.has_started, self.source_tasks) != before {
            self.reassigned_at = Some(Instant::now());
        }
        self.is_in_failure = FAILED.iter().any(|text| line.contains(text));
        if self.is_in_failure {
            self.failures.push(Failure { line: line.to_string(), cause: None, at: Instant::now() });
        } else if let Some((_, rest)) = line.split_once("Stopping task ") {
            let task = format!("{{id={}}}", rest.split(' ').next().unwrap_or_default());
            self.failures.retain(|failure| !failure.line.contains(&task));
        }
    }

    fn read_exception(&mut self, line: &str) {
        let cause = secrets::mask_foreign(line.trim_start_matches("Caused by: "));
        self.exception = Some(cause.chars().take(CAUSE_CHARS_MAX).collect());
        if self.is_in_failure
            && let Some(failure) = self.failures.last_mut()
        {
            failure.cause.clone_from(&self.exception);
        }
    }
}

#[derive(Default)]
pub struct Log(Arc<Mutex<State>>);

impl Log {
    /// Appends the output to the file, until the process closes it.
    pub fn follow(output: PipeReader, path: &Path) -> io::Result<Log> {
        let mut file = File::options().create(true).append(true).open(path)?;
        let log = Log::default();
        let shared = log.0.clone();
        std::thread::Builder::new().name("worker-log".into()).spawn(move || {
            let state = || shared.lock().unwrap_or_else(PoisonError::into_inner);
            for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
                let line = String::from_utf8_lossy(&line);
                // A full disk must not block the worker. The history reports it.
                let _ = file.write_all(format!("{}\n", secrets::mask(&line)).as_bytes());
                state().read(&line);
            }
            state().is_complete = true;
        })?;
        Ok(log)
    }

    pub fn state(&self) -> State {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

//! The process of one worker, with its directory.

use super::log::Log;
use anyhow::{Context, Result};
use inject::{ControlGroup, UndoLog};
use plan::Member;
use running_time::Instant;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use std::{fs, io};

pub const LOG: &str = "worker.log";
const CONFIG: &str = "mm2.properties";
const MAIN_CLASS: &str = "org.apache.kafka.connect.mirror.MirrorMaker";
/// The least time between two starts of a worker that keeps failing.
const RESTART_AFTER: Duration = Duration::from_secs(10);

pub struct Worker {
    pub member: Member,
    pub group: Option<ControlGroup>,
    directory: PathBuf,
    undo: UndoLog,
    /// The process, with its undo record.
    running: Option<(Child, u64)>,
    started_at: Instant,
    exit: Option<ExitStatus>,
    /// The log of the newest process.
    log: Log,
}

impl Worker {
    pub fn new(member: Member, parent: &Path, properties: &str, undo: UndoLog) -> Result<Worker> {
        let directory = parent.join(&member.name);
        fs::create_dir_all(&directory)
            .and_then(|()| fs::write(directory.join(CONFIG), properties))
            .with_context(|| format!("cannot write in {}", directory.display()))?;
        let (started_at, log) = (Instant::now(), Log::default());
        Ok(Worker {
            member,
            group: None,
            directory,
            undo,
            running: None,
            started_at,
            exit: None,
            log,
        })
    }

    pub fn pid(&self) -> Option<u32> {
        self.running.as_ref().map(|(child, _)| child.id())
    }

    pub fn log_path(&self) -> PathBuf {
        self.directory.join(LOG)
    }

    pub fn has_started(&self) -> bool {
        self.running.is_some() && self.log.state().has_started
    }

    pub fn is_stable(&self) -> bool {
        self.has_started() && self.log.state().is_stable(Instant::now())
    }

    pub fn reassigned_at(&self) -> Option<Instant> {
        self.log.state().reassigned_at
    }

    pub fn copies_records(&self) -> bool {
        self.running.is_some() && self.log.state().source_tasks > 0
    }

    pub fn may_restart(&self) -> bool {
        self.started_at.elapsed() >= RESTART_AFTER
    }

    /// Starts the worker, unless it is running already. `java`: without a main class.
    pub fn start(&mut self, mut java: Command) -> io::Result<u32> {
        self.reap();
        if let Some(pid) = self.pid() {
            return Ok(pid);
        }
        self.started_at = Instant::now();
        let config = self.directory.join(CONFIG);
        let marker = format!("{MAIN_CLASS} {}", config.display());
        let record = self.undo.starting(&self.member.name, &marker)?;
        let (output, writer) = io::pipe()?;
        self.log = Log::follow(output, &self.log_path())?;
        java.arg(MAIN_CLASS).arg(config).process_group(0);
        // With `RunPolicy`, the worker exits when its input is closed.
        let child =
            java.stdin(Stdio::piped()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
        let pid = child.id();
        (self.running, self.exit) = (Some((child, record)), None);
        self.undo.started(record, pid)?;
        self.group.iter().try_for_each(|group| group.add_process(pid))?;
        Ok(pid)
    }

    /// Why the worker does not do all of its work.
    pub fn why_failed(&mut self) -> Option<String> {
        self.reap();
        let (name, log) = (&self.member.name, self.log.state());
        match self.exit {
            // The cause may be in the output that has not been read yet.
            Some(_) if !log.is_complete => None,
            Some(status) => {
                let ended_by_signal = status.code().is_none();
                let cause = log.exception.filter(|_| !ended_by_signal);
                let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
                Some(format!("{name} exited ({status}){cause}"))
            }
            None => log
                .failed_task(Instant::now())
                .map(|cause| format!("a task of {name} failed: {cause}")),
        }
    }

    pub fn kill(&mut self) {
        if let Some((child, _)) = &mut self.running {
            // An error means that it has exited.
            let _ = child.kill().and_then(|()| child.wait());
        }
        self.reap();
    }

    fn reap(&mut self) {
        if let Some((child, record)) = &mut self.running
            && let Ok(Some(status)) = child.try_wait()
        {
            // If this fails, `doctor` looks for the process and does not find it.
            let _ = self.undo.undone(*record);
            (self.running, self.exit) = (None, Some(status));
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.kill();
        if let Some(Err(error)) = self.group.take().map(ControlGroup::remove) {
            tracing::warn!(worker = self.member.name, %error, "cannot remove the control group");
        }
    }
}

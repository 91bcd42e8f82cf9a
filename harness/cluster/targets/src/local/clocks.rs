//! The wall clocks of a cluster's nodes: a clock file for each node, and a thread that asks the
//! node for its time.
//!
//! The time comes from the node itself and not through a proxy: a broker stamps a record of a topic
//! of the harness, and the active controller returns its time with its quorum state. A node that is
//! dead, stopped or cut off does not respond.

use crate::software::Software;
use admin::{Admin, AdminError};
use anyhow::{Context, Result, bail};
use clock::{ClockFile, Table};
use inject::nodes::clocks::{ClockReading, NodeClocks};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;
use std::{fs, io};

/// The topic whose records the brokers stamp. No plan's file patterns match this name: they begin
/// with the name of the plan's topic.
const TOPIC: &str = "clocks-of-highwater";
/// A later response says too little about the node's time.
const TIMEOUT: Duration = Duration::from_secs(1);
const SHIM: &str = "clock-shim.so";

/// Where and how to ask a node for its time.
#[derive(Clone, Copy, Debug)]
pub enum TimeSource {
    /// A broker that leads this partition of [`TOPIC`].
    Broker { at: SocketAddr, partition: u32 },
    /// A controller, by its node id.
    Controller { at: SocketAddr, id: i32 },
}

/// The clocks of a cluster.
pub struct Clocks {
    /// The argument that names a node's clock file; `None`: the preloaded library reads the file.
    argument: Option<&'static str>,
    shim: PathBuf,
    clocks: BTreeMap<String, NodeClock>,
}

struct NodeClock {
    path: PathBuf,
    file: ClockFile,
    /// Each message makes the clock's thread ask the node for its time.
    questions: Sender<()>,
    answers: Receiver<Result<ClockReading, String>>,
    /// A question has not been answered yet.
    is_asked: bool,
    newest: Option<ClockReading>,
}

impl Clocks {
    /// Creates a clock file in each node's directory, and the library beside those directories if
    /// the software needs it.
    pub fn prepare(
        dir: &Path,
        nodes: Vec<(String, TimeSource)>,
        software: &dyn Software,
    ) -> Result<Clocks> {
        let (argument, shim) = (software.clock_argument(), dir.join(SHIM));
        if argument.is_none() {
            let unfit = |c: char| c == ':' || c.is_whitespace();
            if shim.to_str().is_none_or(|path| path.contains(unfit)) {
                bail!(
                    "clock faults need a preloaded library, and LD_PRELOAD does not support blanks \
                     and colons in {}; choose another directory with --store",
                    shim.display()
                );
            }
            fs::write(&shim, clock::SHIM)
                .with_context(|| format!("cannot write {}", shim.display()))?;
        }
        let clocks = nodes.into_iter().map(|(node, source)| {
            let path = dir.join(&node).join("clock");
            let file = ClockFile::create(&path)
                .with_context(|| format!("cannot create {}", path.display()))?;
            let (questions, requested) = channel();
            let (answer, answers) = channel();
            let name = format!("clock of {node}");
            std::thread::Builder::new()
                .name(name)
                .spawn(move || answer_all(source, &requested, &answer))?;
            let (is_asked, newest) = (false, None);
            Ok((node, NodeClock { path, file, questions, answers, is_asked, newest }))
        });
        Ok(Clocks { argument, shim, clocks: clocks.collect::<Result<_>>()? })
    }

    /// Makes the node's process use its clock file.
    pub fn apply_to(&self, node: &str, command: &mut Command) {
        let Some(clock) = self.clocks.get(node) else { return };
        if let Some(argument) = self.argument {
            command.arg(argument).arg(&clock.path);
            return;
        }
        // Keep the libraries that the user preloads.
        let mut preloaded = self.shim.as_os_str().to_os_string();
        if let Some(others) = std::env::var_os("LD_PRELOAD").filter(|others| !others.is_empty()) {
            preloaded.push(":");
            preloaded.push(others);
        }
        command.env("LD_PRELOAD", preloaded).env(clock::FILE_VARIABLE, &clock.path);
    }
}

/// Creates the topic whose records the brokers stamp. It may exist already.
pub fn make_topic(admin: &mut Admin, brokers: &[i32]) -> Result<(), AdminError> {
    match admin.create_clock_topic(TOPIC, brokers) {
        Err(AdminError::Broker { code, .. }) if code == "TOPIC_ALREADY_EXISTS" => Ok(()),
        other => other,
    }
}

impl NodeClocks for Clocks {
    fn set(&mut self, node: &str, table: &Table) -> io::Result<()> {
        let clock = self.clocks.get(node).ok_or_else(|| unknown(node))?;
        clock.file.write(table)
    }

    fn read(&mut self, node: &str, since_ns: i64) -> Result<Option<ClockReading>, String> {
        let clock = self.clocks.get_mut(node).ok_or_else(|| unknown(node).to_string())?;
        let mut failed = None;
        while let Ok(answer) = clock.answers.try_recv() {
            clock.is_asked = false;
            match answer {
                Ok(reading) => clock.newest = Some(reading),
                Err(error) => failed = Some(error),
            }
        }
        let fresh = clock.newest.filter(|reading| reading.requested_ns >= since_ns);
        if fresh.is_none() && !clock.is_asked {
            // The thread runs as long as this value exists.
            clock.is_asked = clock.questions.send(()).is_ok();
        }
        match (fresh, failed) {
            (None, Some(error)) => Err(error),
            (fresh, _) => Ok(fresh),
        }
    }
}

fn unknown(node: &str) -> io::Error {
    io::Error::other(format!("{node} has no clock of its own"))
}

/// Asks the node once for each question. Returns when no further question can come.
fn answer_all(
    source: TimeSource,
    requested: &Receiver<()>,
    answer: &Sender<Result<ClockReading, String>>,
) {
    let at = match source {
        TimeSource::Broker { at, .. } | TimeSource::Controller { at, .. } => at.to_string(),
    };
    let mut admin = Admin::plaintext(&at, TIMEOUT);
    while requested.recv().is_ok() {
        let requested_ns = clock::true_ns();
        let node_ms = match source {
            TimeSource::Broker { partition, .. } => admin.broker_time_ms(&at, TOPIC, partition),
            TimeSource::Controller { id, .. } => admin.controller_time_ms(&at, id),
        };
        let received_ns = clock::true_ns();
        let reading = node_ms.map(|node_ms| ClockReading { node_ms, requested_ns, received_ns });
        if answer.send(reading.map_err(|error| error.to_string())).is_err() {
            return;
        }
    }
}

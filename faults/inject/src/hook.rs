//! Actions on nodes on other machines: the user's own commands and requests, or a script over SSH, on a container or in a pod.
//!
//! A shell runs commands on this machine. Each action ends within its time limit, with all processes that it has started here.

mod access;
mod http;
mod invocation;
mod ssh;

pub use access::Access;
pub(crate) use invocation::Invocation;

use crate::undo::HealCommand;
use plan::external::{ClientProperty, HttpRequest, SshLogin, Via};
use rustix::process::{Pid, Signal, kill_process_group};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// The most characters of a command's output that are kept.
const OUTPUT_CHARACTERS_MAX: usize = 300;
/// The beginning of the error of an action that has exceeded its time limit.
const TOO_LONG: &str = "the command did not end";
/// The beginning of the errors of the built-in SSH client before it runs a script.
const CANNOT_LOG_IN: &str = "cannot log in: ";
/// The same for the program `ssh`.
const SSH_FAILED: &str = "exit status: 255";

/// Whether no other action can reach the node either after an action has ended with this error.
pub fn is_unreachable(error: &str) -> bool {
    [TOO_LONG, CANNOT_LOG_IN, SSH_FAILED].iter().any(|beginning| error.starts_with(beginning))
}

/// A node, and how to reach it.
#[derive(Clone, Debug)]
pub struct HookTarget {
    pub id: i32,
    pub host: String,
    /// The `host:port` at which the run's clients reach the node. `None`: it is no broker.
    pub broker: Option<String>,
    pub via: Via,
    pub timeout: Duration,
    /// After this time at the latest, the run has healed a fault. A host that arms its own undo can use it.
    pub healed_within: Duration,
    /// The hosts of all nodes by name, for faults between nodes.
    pub hosts: BTreeMap<String, String>,
}

/// An action on a node. Undo records contain those that heal faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum NodeAction {
    Command(HealCommand),
    Request(HttpAction),
    Ssh(SshAction),
}

/// A script for a root shell on a host, to which the built-in SSH client logs in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SshAction {
    pub host: String,
    pub login: SshLogin,
    /// As that of a command, for the files and commands in `login`.
    pub directory: String,
    pub input: String,
    pub timeout_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpAction {
    pub request: HttpRequest,
    /// With references instead of secrets.
    pub headers: BTreeMap<String, ClientProperty>,
    /// As that of a command, for the files and commands in `headers`.
    #[serde(default)]
    pub directory: String,
    pub timeout_ms: u64,
}

impl fmt::Display for NodeAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeAction::Command(command) => write!(f, "`{}`", command.command),
            NodeAction::Request(HttpAction { request, .. }) => {
                write!(f, "{} {}", request.method, request.url)
            }
            NodeAction::Ssh(SshAction { host, login, .. }) => {
                write!(f, "a script for {}@{host}", login.user)
            }
        }
    }
}

/// An action in progress, or its result: what the command printed or the server answered, or why it failed.
#[derive(Debug)]
pub(crate) struct RunningAction {
    result: Receiver<Result<String, String>>,
}

impl RunningAction {
    pub fn start(action: &NodeAction) -> io::Result<RunningAction> {
        match action.clone() {
            NodeAction::Command(command) => RunningAction::run(&command, outcome),
            NodeAction::Request(request) => RunningAction::spawn(move || http::send(&request)),
            // The client stops by itself at the time limit, except while it waits for DNS or an SSH agent.
            NodeAction::Ssh(script) => {
                let timeout_ms = script.timeout_ms;
                RunningAction::spawn(move || ssh::run(&script))?.limited(timeout_ms, || ())
            }
        }
    }

    fn spawn(
        act: impl FnOnce() -> Result<String, String> + Send + 'static,
    ) -> io::Result<RunningAction> {
        let (sender, result) = channel();
        std::thread::Builder::new().name("hook".into()).spawn(move || sender.send(act()))?;
        Ok(RunningAction { result })
    }

    /// The same action, which is cancelled and fails if it takes longer than this.
    fn limited(
        self,
        timeout_ms: u64,
        cancel: impl FnOnce() + Send + 'static,
    ) -> io::Result<RunningAction> {
        RunningAction::spawn(move || {
            self.result.recv_timeout(Duration::from_millis(timeout_ms)).unwrap_or_else(|_| {
                cancel();
                Err(too_long(timeout_ms))
            })
        })
    }

    /// `result_of`: the result of a command that has ended.
    pub fn run(
        shell: &HealCommand,
        result_of: fn(&Output) -> Result<String, String>,
    ) -> io::Result<RunningAction> {
        let mut command = Command::new("sh");
        command.arg("-c").arg(&shell.command).envs(&shell.environment);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // It may have been deleted since, and most commands do not need it.
        if Path::new(&shell.directory).is_dir() {
            command.current_dir(&shell.directory);
        }
        // Its own process group, so that Ctrl-C does not end it, and a time limit ends all of its processes.
        let mut child = command.process_group(0).spawn()?;
        let (stdin, input) = (child.stdin.take(), shell.input.clone());
        let group = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
        let running = RunningAction::spawn(move || {
            // A command that does not read its input closes it.
            let _ = stdin.map(|mut stdin| stdin.write_all(input.as_bytes()));
            result_of(&child.wait_with_output().map_err(|error| error.to_string())?)
        })?;
        running.limited(shell.timeout_ms, move || {
            let _ = group.map(|group| kill_process_group(group, Signal::KILL));
        })
    }

    /// The result; `None`: it still runs.
    pub fn poll(&self) -> Option<Result<String, String>> {
        self.result.try_recv().ok()
    }

    pub fn wait(self) -> Result<String, String> {
        self.result.recv().unwrap_or_else(|_| Err("the command was lost".to_string()))
    }
}

fn too_long(timeout_ms: u64) -> String {
    format!("{TOO_LONG} within {} s", timeout_ms / 1000)
}

/// The beginning of what a command printed or a server answered.
fn shortened(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().chars().take(OUTPUT_CHARACTERS_MAX).collect()
}

fn outcome(output: &Output) -> Result<String, String> {
    let (printed, errors) = (shortened(&output.stdout), shortened(&output.stderr));
    match output.status.success() {
        true if printed.is_empty() => Ok("it succeeded".to_string()),
        true => Ok(printed),
        false if errors.is_empty() => Err(format!("{}: {printed}", output.status)),
        false => Err(format!("{}: {errors}", output.status)),
    }
}

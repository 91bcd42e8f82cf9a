//! Actions on nodes on other machines: the user's own commands and requests, or a script over SSH,
//! on a container or in a pod.
//!
//! A shell runs commands on this machine. A command is over when its shell has exited; what it has
//! started in the background continues. At its time limit, it fails, and its processes are killed
//! unless one of them may be a broker.

mod access;
mod healing;
mod http;
mod invocation;
mod repeated;
mod scripts;
pub mod secret;
mod ssh;

pub use access::{Access, ClusterFacts, HostAddresses, Pod, PodList};
pub use healing::HealActions;
pub(crate) use healing::Healing;
pub(crate) use invocation::Invocation;
pub(crate) use repeated::{Attempt, Repeated};
pub use scripts::IDENTITY as IDENTITY_SCRIPT;

use plan::external::{ClientProperty, HttpRequest, SshLogin, Via};
use rustix::process::{Pid, Signal, kill_process_group};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// The most characters of a command's output that are kept.
const OUTPUT_CHARACTERS_MAX: usize = 1000;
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
    /// After this time at the latest, the run has healed a fault. A host that arms its own undo can
    /// use it.
    pub healed_within: Duration,
    /// The hosts of all nodes by name, for faults between nodes.
    pub hosts: BTreeMap<String, String>,
    pub cluster: ClusterFacts,
}

/// An action on a node. Undo records contain those that heal faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum NodeAction {
    Command(HealCommand),
    Request(HttpAction),
    Ssh(SshAction),
}

/// A shell command, such as one that undoes a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealCommand {
    pub command: String,
    /// Where its relative paths begin; empty: in the directory of this process. An undo record may
    /// be used elsewhere.
    #[serde(default)]
    pub directory: String,
    pub environment: BTreeMap<String, String>,
    /// Its standard input.
    #[serde(default)]
    pub input: String,
    pub timeout_ms: u64,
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

impl NodeAction {
    fn timeout(&self) -> Duration {
        Duration::from_millis(match self {
            NodeAction::Command(command) => command.timeout_ms,
            NodeAction::Request(request) => request.timeout_ms,
            NodeAction::Ssh(script) => script.timeout_ms,
        })
    }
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

/// An action in progress, or its result: the command's output or the server's response, or why it
/// failed.
#[derive(Debug)]
pub(crate) struct RunningAction {
    result: Receiver<Result<String, String>>,
}

impl RunningAction {
    pub fn start(action: &NodeAction) -> io::Result<RunningAction> {
        match action.clone() {
            NodeAction::Command(command) => RunningAction::run(&command, outcome),
            NodeAction::Request(request) => RunningAction::spawn(move || http::send(&request)),
            // The client stops by itself at the time limit, except while it waits for DNS or an SSH
            // agent.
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
        let (running, group) = RunningAction::shell(shell, result_of)?;
        running.limited(shell.timeout_ms, move || {
            let _ = kill_process_group(group, Signal::KILL);
        })
    }

    /// The command fails at its time limit, but its processes continue.
    fn run_without_killing(shell: &HealCommand) -> io::Result<RunningAction> {
        RunningAction::shell(shell, outcome)?.0.limited(shell.timeout_ms, || ())
    }

    /// Starts a command without a time limit, and returns it with its process group.
    fn shell(
        shell: &HealCommand,
        result_of: fn(&Output) -> Result<String, String>,
    ) -> io::Result<(RunningAction, Pid)> {
        // Files without a name, and no pipes: a broker that inherits a pipe keeps it open, and gets
        // SIGPIPE once highwater has exited.
        let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
        let mut command = Command::new("sh");
        command.arg("-c").arg(&shell.command).envs(&shell.environment);
        command.stdin(Stdio::piped()).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
        // It may have been deleted since, and most commands do not need it.
        if Path::new(&shell.directory).is_dir() {
            command.current_dir(&shell.directory);
        }
        // Its own process group, so that Ctrl-C does not end it, and a time limit ends all of its
        // processes.
        let mut child = command.process_group(0).spawn()?;
        let (stdin, input) = (child.stdin.take(), shell.input.clone());
        let group = Pid::from_child(&child);
        let running = RunningAction::spawn(move || {
            // A command that does not read its input closes it.
            let _ = stdin.map(|mut stdin| stdin.write_all(input.as_bytes()));
            let status = child.wait().map_err(|error| error.to_string())?;
            result_of(&Output { status, stdout: beginning(&stdout)?, stderr: beginning(&stderr)? })
        })?;
        Ok((running, group))
    }

    /// The result; `None`: it still runs.
    pub fn poll(&self) -> Option<Result<String, String>> {
        self.result.try_recv().ok()
    }

    pub fn wait(self) -> Result<String, String> {
        self.result.recv().unwrap_or_else(|_| Err("the command was lost".to_string()))
    }
}

/// What a command has written to this file, up to a length that is enough for every secret.
fn beginning(file: &File) -> Result<Vec<u8>, String> {
    let mut bytes = vec![0; 1 << 20];
    let length = file.read_at(&mut bytes, 0).map_err(|error| error.to_string())?;
    bytes.truncate(length);
    Ok(bytes)
}

fn too_long(timeout_ms: u64) -> String {
    format!("{TOO_LONG} within {} s", timeout_ms / 1000)
}

/// The beginning of a command's output or a server's response.
fn shortened(bytes: &[u8]) -> String {
    secrets::mask_foreign(&String::from_utf8_lossy(bytes))
        .trim()
        .chars()
        .take(OUTPUT_CHARACTERS_MAX)
        .collect()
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

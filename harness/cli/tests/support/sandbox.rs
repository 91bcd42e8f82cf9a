//! Runs the binary in a temporary directory of the test, and checks that it leaves no processes and
//! undo records behind.
#![allow(dead_code, reason = "each test program uses its part of this file")]

use crate::verdict::Verdict;
use plan::Needs;
use serde_json::Value;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use store::Store;
use store::quarantine::Quarantine;
use tempfile::TempDir;

/// Timeout of a wait within a test. It is much longer than the wait normally takes, because the
/// machine may be busy.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout of a whole run. Its phases have limits of their own, which add up to less than half an
/// hour in every plan here: a run that takes longer hangs.
const RUN_TIMEOUT: Duration = Duration::from_secs(30 * 60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The cluster did not come up, or this machine lacks what the plan needs.
const COULD_NOT_RUN: i32 = 3;
/// The code of a process that was killed by a signal; no process exits with it.
pub const KILLED_BY_SIGNAL: i32 = -1;

/// Only one cluster of Apache Kafka runs at a time, because it needs both cores of a small machine.
/// A bundled cluster needs a fifth of one. This lock is for the threads of plain `cargo test`.
static KAFKAS: Mutex<()> = Mutex::new(());
/// The arguments that select Apache Kafka as the target.
pub const KAFKA: &[&str] = &["--target", "kafka"];

/// The arguments that select what cuts the network.
pub const PACKET_FILTER: &[&str] = &["--set", "target.cuts=packet-filter"];
pub const PROXY: &[&str] = &["--set", "target.cuts=proxy"];
/// The id of the user `nobody`.
pub const NOBODY: u32 = 65534;

pub struct Sandbox {
    root: PathBuf,
    started: AtomicU32,
    environment: Vec<(String, OsString)>,
    // Dropped in this order: the directory is removed before another test may start.
    _dir: TempDir,
    _alone: Option<MutexGuard<'static, ()>>,
}

/// Output and exit code of a process.
#[derive(Debug)]
pub struct CommandOutput {
    /// [`KILLED_BY_SIGNAL`] if a signal killed it.
    pub code: i32,
    pub out: String,
    pub err: String,
}

/// Prints a signal, so that the output of a failed test tells a crash from a kill.
fn exit_code(status: ExitStatus) -> i32 {
    status.code().unwrap_or_else(|| {
        eprintln!("the process was ended by {status}");
        KILLED_BY_SIGNAL
    })
}

/// [`KAFKA`] if `HIGHWATER_KAFKA_HOME` is set; otherwise the test counts as skipped.
#[track_caller]
pub fn kafka() -> Option<&'static [&'static str]> {
    skipped::kafka_home().map(|_| KAFKA)
}

/// Creates two tests of one function: with the bundled cluster and with Apache Kafka. The argument
/// selects the target.
#[allow(unused_macros, reason = "each test program uses its part of this file")]
macro_rules! on_both_targets {
    ($($test:ident),+ $(,)?) => {
        $(mod $test {
            #[test]
            fn bundled() {
                super::$test(&[]);
            }

            #[test]
            fn apache_kafka() {
                if let Some(target) = crate::sandbox::kafka() {
                    super::$test(target);
                }
            }
        })+
    };
}
#[allow(unused_imports, reason = "each test program uses its part of this file")]
pub(crate) use on_both_targets;

/// Long limits, for tests that are not about speed: the limits of shipped plans suit an idle
/// machine.
pub const LONG_LIMITS: [&str; 14] = [
    "--set",
    "time.setup=300s",
    "--set",
    "time.warm_up=300s",
    "--set",
    "time.deadline=20s",
    "--set",
    "time.heal=120s",
    "--set",
    "time.settle=120s",
    "--set",
    "time.check=120s",
    "--set",
    "limits.recovery_wait=60s",
];

/// Long sessions, for plans in which only faults may change leaders and ISRs. With sessions of a
/// second, the controller also fences a broker that is only busy.
pub const LONG_SESSIONS: [&str; 4] = [
    "--set",
    "target.properties.broker.session.timeout.ms=9000",
    "--set",
    "target.properties.replica.lag.time.max.ms=10000",
];

/// For [`sequential`]: holds a fault until its target node has acknowledged 100 records.
pub const UNTIL_ACKED: &str = r#"wait = "acked", count = 100, since = "$", timeout = "120s""#;
/// For [`sequential`]: holds a fault until another broker leads the partition.
pub const UNTIL_NEW_LEADER: &str = r#"wait = "leader", timeout = "120s""#;

/// A recipe that injects faults one after the other. Each entry is a fault and the step that ends
/// it, in which `$` is the fault. The next fault begins when the previous one has cleared, every
/// ISR is full and records are acknowledged again.
pub fn sequential(things: &[(&str, &str)]) -> String {
    let mut steps = String::new();
    for (number, (thing, until)) in things.iter().enumerate() {
        let id = format!("thing-{number}");
        steps.push_str(&format!("  {{ id = \"{id}\", do = {thing} }},\n"));
        for step in [
            until,
            r#"heal = "$""#,
            r#"wait = "cleared", step = "$", timeout = "120s""#,
            r#"wait = "isr-full", timeout = "120s""#,
            r#"wait = "acked", count = 20, since = "$", timeout = "120s""#,
        ] {
            steps.push_str(&format!("  {{ {} }},\n", step.replace('$', &id)));
        }
    }
    format!("[[recipe]]\nname = \"one-by-one\"\nfrom = \"500ms\"\nstep = [\n{steps}]\n")
}

/// The output of `check` without the fields that it adds to the stored findings.
pub fn as_stored(mut output: Value) -> Value {
    for check in output["checks"].as_array_mut().into_iter().flatten() {
        let findings = check.get_mut("findings").and_then(Value::as_array_mut);
        for finding in findings.into_iter().flatten() {
            let finding = finding.as_object_mut().expect("a finding");
            for word in ["key", "offset", "values", "ops"] {
                assert!(finding.remove(word).is_some(), "{word} is missing: {finding:?}");
            }
        }
    }
    output
}

impl Sandbox {
    /// For bundled clusters, and for tests without a cluster.
    pub fn new() -> Sandbox {
        Sandbox::with(None)
    }

    /// For a cluster with these arguments. If they select Apache Kafka, this waits until no other
    /// test runs it.
    pub fn on(target: &[&str]) -> Sandbox {
        let is_kafka = target.starts_with(KAFKA) || target.contains(&"--kafka-home");
        if is_kafka { Sandbox::alone() } else { Sandbox::new() }
    }

    /// For a test whose brokers or clients miss their timeouts beside other tests, or whose result
    /// depends on measured latencies or on a time budget.
    pub fn alone() -> Sandbox {
        skipped::needs_whole_machine();
        // A test that panicked has cleaned up too.
        Sandbox::with(Some(KAFKAS.lock().unwrap_or_else(PoisonError::into_inner)))
    }

    fn with(alone: Option<MutexGuard<'static, ()>>) -> Sandbox {
        let dir =
            tempfile::Builder::new().prefix("highwater-test-").tempdir().expect("a directory");
        let root = dir.path().canonicalize().expect("it is there");
        let environment = Vec::new();
        Sandbox { root, started: AtomicU32::new(0), environment, _dir: dir, _alone: alone }
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.root.join(name)
    }

    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        fs::write(&path, text).expect("the directory can be written to");
        path
    }

    /// Puts a directory of the test first in `PATH`.
    pub fn prefer_programs_of(&mut self, dir: &str) {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let all = [self.path(dir)].into_iter().chain(std::env::split_paths(&path));
        let all = std::env::join_paths(all).expect("no path has a colon");
        self.environment.push(("PATH".to_string(), all));
    }

    /// Sets `TMPDIR` to the directory of the test.
    pub fn keep_temporary_files_inside(&mut self) {
        self.environment.push(("TMPDIR".to_string(), self.root.clone().into()));
    }

    /// Sets `XDG_CACHE_HOME` to the directory of the test.
    pub fn keep_cache_inside(&mut self) {
        self.environment.push(("XDG_CACHE_HOME".to_string(), self.root.clone().into()));
    }

    fn arguments(&self, command: &mut Command) {
        command.current_dir(&self.root).env_remove("HIGHWATER_STORE").env("TERM", "dumb");
        // Tests search the output for phrases, so lines must not be wrapped.
        command.env("COLUMNS", "10000");
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
    }

    /// Runs the binary until it exits. The store is the subdirectory `store`, unless the arguments
    /// name another one.
    pub fn run<S: AsRef<OsStr>>(&self, args: impl IntoIterator<Item = S>) -> CommandOutput {
        let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
        command.args(args);
        self.run_command(command)
    }

    /// Runs a plan. The exit code must be 0: no promise was broken, and the verdict is known.
    /// `None`: this machine lacks what the plan needs, and the test counts as skipped.
    #[track_caller]
    pub fn run_plan(&self, plan: &str, more: &[&str]) -> Option<Verdict> {
        Some(Verdict(self.output_of_plan(plan, more).unless_lacking()?.code(0).json()))
    }

    /// Runs a plan with a fixed seed and `--json`.
    pub fn output_of_plan(&self, plan: &str, more: &[&str]) -> CommandOutput {
        self.write("plan.toml", plan);
        self.run(["run", "plan.toml", "--seed", "5", "--json"].iter().chain(more))
    }

    /// Lifts the quarantines of the store, and returns what `doctor` printed for each.
    pub fn lift_quarantines(&self) -> Vec<String> {
        let all = Quarantine::all(&Store::at(self.path("store")));
        let lift = |quarantine: &Quarantine| {
            self.run(["doctor", &format!("--lift-quarantine={}", quarantine.name())]).code(0).out
        };
        all.iter().map(lift).collect()
    }

    /// A command that runs the binary without root: as the user `nobody` if the tests have root.
    pub fn as_ordinary_user(&self) -> Command {
        let binary = env!("CARGO_BIN_EXE_highwater");
        if !rustix::process::geteuid().is_root() {
            return Command::new(binary);
        }
        // That user may not read the build directory. A file that this process writes could still
        // be open in a child of another test, and could not be run (ETXTBSY).
        let copied = Command::new("cp").arg(binary).arg(&self.root).status();
        assert!(copied.is_ok_and(|status| status.success()), "root can copy the binary");
        fs::set_permissions(&self.root, Permissions::from_mode(0o755)).expect("root owns it");
        chown(&self.root, Some(NOBODY), Some(NOBODY)).expect("root can change the owner");
        let mut command = Command::new(self.path("highwater"));
        command.uid(NOBODY).gid(NOBODY);
        command
    }

    /// Runs a command in this directory until it exits.
    pub fn run_command(&self, mut command: Command) -> CommandOutput {
        self.arguments(&mut command);
        let output = assert_cmd::Command::from_std(command)
            .timeout(RUN_TIMEOUT)
            .output()
            .expect("the binary starts");
        CommandOutput {
            code: exit_code(output.status),
            out: String::from_utf8(output.stdout).expect("stdout is UTF-8"),
            err: String::from_utf8(output.stderr).expect("stderr is UTF-8"),
        }
    }

    /// Starts the binary without waiting for it.
    pub fn start<S: AsRef<OsStr>>(&self, args: impl IntoIterator<Item = S>) -> Running {
        let number = self.started.fetch_add(1, Ordering::Relaxed);
        let [out, err] = ["out", "err"].map(|name| self.path(format!("running-{number}.{name}")));
        let file = |path: &Path| File::create(path).expect("the directory can be written to");
        let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
        self.arguments(&mut command);
        command.args(args).stdin(Stdio::null()).stdout(file(&out)).stderr(file(&err));
        Running { child: command.spawn().expect("the binary starts"), out, err }
    }

    /// Starts `plan.toml`, whose plan is called `name`, and waits until a fault is confirmed.
    /// `None`: this machine lacks what the plan needs, and the test counts as skipped.
    pub fn start_until_confirmed(&self, name: &str) -> Option<Running> {
        let mut running = self.start(["run", "plan.toml", "--seed", "5", "--progress", "lines"]);
        let what = "a fault is confirmed or the run ends";
        let status = wait_at_most(RUN_TIMEOUT, what, || {
            if let Some(status) = running.has_ended() {
                return Ok(Some(status));
            }
            let lines = read_json_lines(&self.path("store").join(name).join("latest/faults.jsonl"));
            let confirmed = lines.iter().any(|line| line["state"] == "confirmed");
            confirmed.then_some(None).ok_or_else(|| "none is".to_string())
        });
        if status.is_none() {
            return Some(running);
        }
        let output = running.wait().unless_lacking()?;
        panic!("it ended with {} before a fault was confirmed: {}", output.code, output.err)
    }

    pub fn undo_dir(&self) -> PathBuf {
        self.path("store/.undo")
    }

    /// The newest run of a plan.
    pub fn latest(&self, plan: &str) -> PathBuf {
        let link = self.path("store").join(plan).join("latest");
        link.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", link.display()))
    }

    /// Processes whose command line contains the path of this directory.
    pub fn processes(&self) -> Vec<(u32, String)> {
        let here = self.root.to_str().expect("a path of ASCII");
        processes().into_iter().filter(|(_, line)| line.contains(here)).collect()
    }

    /// Checks that no process and no undo record is left.
    pub fn assert_nothing_left(&self) {
        wait_for("no process of the test is left", || match self.processes().as_slice() {
            [] => Ok(()),
            left => Err(format!("{left:?}")),
        });
        let undo: Vec<_> = fs::read_dir(self.undo_dir()).into_iter().flatten().flatten().collect();
        assert!(undo.is_empty(), "undo records are left: {undo:?}");
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        // Kills the processes of a test that panicked.
        for (pid, line) in self.processes() {
            if std::thread::panicking() {
                eprintln!("ending {pid}: {line}");
            }
            signal(pid, rustix::process::Signal::KILL);
        }
        if let Some(evidence) = std::env::var_os(skipped::EVIDENCE)
            && std::thread::panicking()
        {
            // Without the file systems of disk faults.
            let copy = Path::new(&evidence).join(self.root.file_name().expect("a name"));
            let _ = Command::new("cp").arg("-Rx").arg(self.path("store")).arg(copy).output();
        }
    }
}

/// A running process of the binary.
pub struct Running {
    child: Child,
    out: PathBuf,
    err: PathBuf,
}

impl Running {
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// What it has written to stderr so far.
    pub fn progress(&self) -> String {
        read(&self.err)
    }

    /// Waits until it has written this text to stderr.
    pub fn wait_for_progress(&mut self, text: &str) {
        wait_for(&format!("it prints `{text}`"), || {
            let progress = self.progress();
            if progress.contains(text) {
                return Ok(());
            }
            self.assert_runs();
            Err(progress)
        });
    }

    pub fn signal(&self, which: rustix::process::Signal) {
        signal(self.child.id(), which);
    }

    pub fn has_ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child of this process")
    }

    /// Panics with its output if it has exited.
    pub fn assert_runs(&mut self) {
        if let Some(status) = self.has_ended() {
            panic!("it exited early: {status}\n{}\n{}", read(&self.out), read(&self.err));
        }
    }

    pub fn wait(&mut self) -> CommandOutput {
        let status = wait_at_most(RUN_TIMEOUT, "the process exits", || {
            self.has_ended().ok_or_else(|| format!("{}\n{}", read(&self.out), read(&self.err)))
        });
        CommandOutput { code: exit_code(status), out: read(&self.out), err: read(&self.err) }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl CommandOutput {
    /// `None`: the plan was refused because this machine lacks what it needs, and the test counts
    /// as skipped. A cluster that did not start has the same exit code, and is no reason to skip
    /// the test.
    #[track_caller]
    pub fn unless_lacking(self) -> Option<CommandOutput> {
        let lacks = |need: Needs| self.err.contains(&format!(" needs {}: ", need.about()));
        if self.code != COULD_NOT_RUN || !Needs::ALL.into_iter().any(lacks) {
            return Some(self);
        }
        skipped::skip(&self.err);
        None
    }

    /// Checks the exit code.
    #[track_caller]
    pub fn code(self, expected: i32) -> CommandOutput {
        let CommandOutput { code, out, err, .. } = &self;
        // The summary of the test runner has only the first line.
        let is_reason = |line: &&str| {
            ["  why ", "  \"because\"", "highwater: "].iter().any(|start| line.starts_with(start))
        };
        let reason = out.lines().chain(err.lines()).find(is_reason).unwrap_or_default();
        assert!(
            *code == expected,
            "exit code {code}, expected {expected} {reason}\nstdout:\n{out}\nstderr:\n{err}"
        );
        self
    }

    /// Checks that stderr contains each of these texts, and no panic.
    #[track_caller]
    pub fn stderr_contains(self, words: &[&str]) -> CommandOutput {
        for word in words {
            assert!(self.err.contains(word), "stderr does not contain {word:?}:\n{}", self.err);
        }
        assert!(!self.err.contains("panicked"), "{}", self.err);
        self
    }

    /// Parses stdout, which must be a single JSON document.
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| {
            panic!("stdout is not a single JSON document: {error}\n{}", self.out)
        })
    }
}

/// Waits until `check` succeeds. Panics with its last error after [`WAIT_TIMEOUT`].
#[track_caller]
pub fn wait_for<T>(what: &str, check: impl FnMut() -> Result<T, String>) -> T {
    wait_at_most(WAIT_TIMEOUT, what, check)
}

#[track_caller]
pub fn wait_at_most<T>(
    timeout: Duration,
    what: &str,
    mut check: impl FnMut() -> Result<T, String>,
) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        match check() {
            Ok(found) => return found,
            Err(reason) => assert!(
                Instant::now() < deadline,
                "timed out after {timeout:?} waiting until {what}: {reason}"
            ),
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
}

/// The content of a text file; empty if it does not exist.
pub fn read(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

pub fn read_json(path: &Path) -> Value {
    serde_json::from_str(&read(path)).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The complete lines of a JSON Lines file.
pub fn read_json_lines(path: &Path) -> Vec<Value> {
    let text = read(path);
    let whole = &text[..text.rfind('\n').map_or(0, |at| at + 1)];
    whole.lines().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
}

pub fn signal(pid: u32, which: rustix::process::Signal) {
    let pid = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw).expect("a pid");
    // The process may have exited.
    let _ = rustix::process::kill_process(pid, which);
}

/// The state of a process, such as `T` for a stopped one; `None` if it does not exist.
pub fn state(pid: u32) -> Option<char> {
    match ps(&["-o", "stat=", "-p", &pid.to_string()]) {
        Some(text) => text.trim().chars().next(),
        None => {
            // The state follows the name, which is in parentheses and may contain any character.
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
            stat[stat.rfind(')')? + 1..].trim().chars().next()
        }
    }
}

/// All processes with their command lines, which are empty for zombies.
fn processes() -> Vec<(u32, String)> {
    let line = |line: &str| {
        let (pid, command) = line.trim().split_once(' ')?;
        Some((pid.parse().ok()?, command.to_string()))
    };
    if let Some(text) = ps(&["-axww", "-o", "pid=,command="]) {
        return text.lines().filter_map(line).collect();
    }
    let entries = fs::read_dir("/proc").expect("a list of processes").flatten();
    let process = |entry: fs::DirEntry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let line = fs::read(entry.path().join("cmdline")).ok()?;
        Some((pid, String::from_utf8_lossy(&line).replace('\0', " ")))
    };
    entries.filter_map(process).collect()
}

/// The output of `ps`; `None` on Linux, where /proc has the same and `ps` may be missing.
fn ps(args: &[&str]) -> Option<String> {
    if cfg!(target_os = "linux") {
        return None;
    }
    let output = Command::new("ps").args(args).output().expect("a list of processes");
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

//! Clusters and nodes for tests. Dropping a value ends its processes, also after a panic.
//!
//! [`Cluster`] runs `highwater cluster up`. If the test process itself is killed,
//! `highwater doctor --clean` removes that cluster. [`NodeProcess`] is a single node, bundled or of
//! Apache Kafka, whose properties the test writes itself. Each node has a directory with
//! `server.properties` and `broker.log`.

#![allow(dead_code, reason = "each test program uses a part of this file")]

use admin::NewTopic;
use inject::Process;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// An arbitrary id, in the form that Kafka's storage tool writes.
pub const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAw";
/// Java starts slowly on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(300);
/// How much of each node's log a failed test prints.
const LOG_TAIL_LINES: usize = 40;

/// A node, as `cluster up --json` prints it.
#[derive(Debug, Deserialize)]
pub struct Node {
    pub process: Process,
    /// 0 on a node without this role.
    #[serde(deserialize_with = "port")]
    pub broker_port: u16,
    #[serde(deserialize_with = "port")]
    pub controller_port: u16,
    /// Contains `server.properties`, `broker.log` and `data`.
    pub directory: PathBuf,
}

fn port<'de, D: serde::Deserializer<'de>>(from: D) -> Result<u16, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

#[derive(Debug, Deserialize)]
struct State {
    bootstrap: String,
    nodes: BTreeMap<String, Node>,
}

pub struct Cluster {
    out: TempDir,
    /// `host:port` of every broker, separated by commas.
    pub bootstrap: String,
    /// By name: `n1`, `n2`, `n3`, with the broker ids 1, 2, 3.
    pub nodes: BTreeMap<String, Node>,
}

impl Cluster {
    /// Starts three nodes with further broker properties, each `key=value`.
    pub fn up(properties: &[&str]) -> Cluster {
        Cluster::up_with(3, properties)
    }

    pub fn up_with(nodes: usize, properties: &[&str]) -> Cluster {
        Cluster::up_with_options(&["--nodes", &nodes.to_string()], properties)
    }

    /// Starts a cluster with these options of `cluster up`.
    pub fn up_with_options(options: &[&str], properties: &[&str]) -> Cluster {
        let out = TempDir::new().expect("a temporary directory");
        let mut arguments = [&["cluster", "up", "--json"], options].concat();
        for property in properties {
            arguments.extend(["--property", property]);
        }
        let up = highwater(&arguments, out.path());
        assert!(up.status.success(), "cluster up: {}", text(&up));
        let state: State = serde_json::from_slice(&up.stdout).expect("the JSON of cluster up");
        Cluster { out, bootstrap: state.bootstrap, nodes: state.nodes }
    }

    /// Panics if a node is no longer the process that was started, or has logged a bug.
    pub fn assert_alive(&self) {
        for (name, node) in &self.nodes {
            let log = read_log(&node.directory);
            if let Some(bug) = log.lines().find(|line| line.contains("a bug")) {
                panic!("{name}: {bug}");
            }
            assert!(node.process.is_alive(), "{name} has exited");
        }
    }

    /// Restarts a node that has exited, with its data.
    pub fn restart(&self, name: &str) -> NodeProcess {
        NodeProcess::bundled(&self.nodes[name].directory)
    }

    /// Sends SIGTERM to all nodes, and waits until they have exited.
    pub fn shut_down(&self, mut restarted: NodeProcess) {
        let again = restarted.process();
        let all = || self.nodes.values().map(|node| &node.process).chain([&again]);
        all().for_each(|process| process.terminate().expect("SIGTERM"));
        for process in all() {
            assert!(process.wait_gone(Duration::from_secs(60)), "pid {} did not exit", process.pid);
        }
        let status = restarted.wait();
        assert!(status.success(), "the restarted node exited with {status}");
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.nodes.values().for_each(|node| print_log_tail(&node.directory));
        }
        let down = highwater(&["cluster", "down"], self.out.path());
        if !down.status.success() {
            for node in self.nodes.values() {
                let _ = node.process.kill();
            }
            if !std::thread::panicking() {
                panic!("cluster down: {}", text(&down));
            }
        }
    }
}

/// A node that is a child of the test. Drop it before its directory is removed.
pub struct NodeProcess {
    command: Command,
    child: Child,
    directory: PathBuf,
}

impl NodeProcess {
    /// Starts a bundled node with this working directory. The node formats its storage itself.
    pub fn bundled(directory: &Path) -> NodeProcess {
        let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
        command.args(["broker", "--config"]).arg(properties_file(directory)).current_dir(directory);
        NodeProcess::spawn(command, directory)
    }

    /// Starts the Apache Kafka in `home` with this working directory. Call [`format_storage`]
    /// first.
    pub fn kafka(home: &Path, directory: &Path, java_options: &[&str]) -> NodeProcess {
        let mut command = java(home, directory);
        command.args(java_options).arg("kafka.Kafka").arg(properties_file(directory));
        NodeProcess::spawn(command, directory)
    }

    /// Only the command's own process is killed on drop, so a shell must `exec` the node.
    pub fn spawn(mut command: Command, directory: &Path) -> NodeProcess {
        let log = open_to_append(&directory.join("broker.log"));
        command.stdin(Stdio::null()).stdout(log.try_clone().expect("a descriptor")).stderr(log);
        let child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
        NodeProcess { command, child, directory: directory.to_owned() }
    }

    /// Restarts the node after it has exited.
    pub fn restart(&mut self) {
        assert!(!self.is_running(), "the node still runs");
        self.child = self.command.spawn().expect("the node starts");
    }

    /// Panics with the node's log if the node exits first.
    pub fn wait_until_listening(&mut self, host: &str, port: u16) {
        let deadline = Instant::now() + START_TIMEOUT;
        while TcpStream::connect((host, port)).is_err() {
            let is_starting = self.is_running() && Instant::now() < deadline;
            assert!(is_starting, "the node did not start:\n{}", self.log());
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }

    /// Waits until the node has exited.
    pub fn wait(&mut self) -> ExitStatus {
        self.child.wait().expect("a child of this process")
    }

    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("a child of this process").is_none()
    }

    pub fn process(&self) -> Process {
        Process::find(self.child.id()).expect("the node runs")
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn log(&self) -> String {
        read_log(&self.directory)
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            print_log_tail(&self.directory);
        }
    }
}

/// A free port on loopback. Do not use its neighbours: Linux prefers odd ports for listeners, and
/// gives the even ones to outgoing connections.
pub fn free_port() -> u16 {
    // Until a node listens on a port, the kernel may return it again.
    static USED: Mutex<Vec<u16>> = Mutex::new(Vec::new());
    let mut used = USED.lock().expect("no holder of this lock panics");
    let free = |_| Some(TcpListener::bind("127.0.0.1:0").ok()?.local_addr().ok()?.port());
    let port = (0..100).filter_map(free).find(|port| !used.contains(port)).expect("a port");
    used.push(port);
    port
}

pub fn free_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

pub fn properties_file(directory: &Path) -> PathBuf {
    directory.join("server.properties")
}

/// Appends lines to a node's properties, and creates its directory and the file if necessary. The
/// last value of a property counts.
pub fn add_properties(directory: &Path, lines: &str) {
    fs::create_dir_all(directory).expect("a directory for the node");
    let mut file = open_to_append(&properties_file(directory));
    file.write_all(lines.as_bytes()).expect("the properties are written");
}

/// Formats the storage of a node of Apache Kafka. Each of `users` is `name=NAME,password=PASSWORD`,
/// and gets a credential for SCRAM-SHA-512.
pub fn format_storage(home: &Path, directory: &Path, cluster_id: &str, users: &[&str]) {
    let mut command = java(home, directory);
    command.args(["kafka.tools.StorageTool", "format", "--cluster-id", cluster_id]);
    command.arg("--config").arg(properties_file(directory));
    for user in users {
        command.arg("--add-scram").arg(format!("SCRAM-SHA-512=[{user}]"));
    }
    let output = command.output().expect("Java is installed");
    assert!(output.status.success(), "cannot format {}: {}", directory.display(), text(&output));
}

pub fn print_log_tail(directory: &Path) {
    let log = read_log(directory);
    let lines: Vec<&str> = log.lines().collect();
    let tail = lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n");
    eprintln!("the log in {} ends with:\n{tail}", directory.display());
}

pub fn new_topic(
    name: &str,
    partitions: u32,
    replication_factor: u16,
    settings: &[(&str, &str)],
) -> NewTopic {
    let settings = settings.iter().map(|&(key, value)| (key.to_owned(), value.to_owned()));
    NewTopic { name: name.to_owned(), partitions, replication_factor, settings: settings.collect() }
}

fn read_log(directory: &Path) -> String {
    fs::read_to_string(directory.join("broker.log")).unwrap_or_default()
}

fn open_to_append(path: &Path) -> File {
    let file = File::options().create(true).append(true).open(path);
    file.unwrap_or_else(|error| panic!("cannot open {}: {error}", path.display()))
}

fn java(home: &Path, directory: &Path) -> Command {
    let mut command = Command::new("java");
    command.arg("-cp").arg(home.join("libs/*")).current_dir(directory);
    command
}

fn highwater(arguments: &[&str], out: &Path) -> Output {
    Command::new(env!("CARGO_BIN_EXE_highwater"))
        .args(arguments)
        .arg("--store")
        .arg(out)
        .output()
        .expect("the binary under test runs")
}

fn text(output: &Output) -> String {
    let (stdout, stderr) = (&output.stdout, &output.stderr);
    format!("{}{}", String::from_utf8_lossy(stdout), String::from_utf8_lossy(stderr))
}

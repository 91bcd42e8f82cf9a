//! A bundled cluster for a test: `highwater cluster up`, and `cluster down` when the value is
//! dropped, also after a panic.
//!
//! If the test process itself is killed, `highwater doctor --clean` removes the cluster.

#![allow(dead_code, reason = "each test program uses a part of this file")]

use inject::Process;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;
use tempfile::TempDir;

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

    /// The last lines of every node's log.
    fn logs(&self) -> String {
        let mut text = String::new();
        for (name, node) in &self.nodes {
            let log = std::fs::read_to_string(node.directory.join("broker.log"));
            let log = log.unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let end = lines[lines.len().saturating_sub(15)..].join("\n");
            text.push_str(&format!("{name}, whose log ends with:\n{end}\n"));
        }
        text
    }

    /// Panics if a node is no longer the process that was started, or has logged a bug.
    pub fn assert_alive(&self) {
        for (name, node) in &self.nodes {
            let log = std::fs::read_to_string(node.directory.join("broker.log"));
            let log = log.unwrap_or_default();
            if let Some(bug) = log.lines().find(|line| line.contains("a bug")) {
                panic!("{name}: {bug}");
            }
            assert!(node.process.is_alive(), "{name} has exited");
        }
    }
}

/// A node that a test has restarted. It is killed when the value is dropped.
pub struct Restarted(Child);

impl Restarted {
    pub fn process(&self) -> Process {
        Process::find(self.0.id()).expect("the restarted node runs")
    }
}

impl Cluster {
    /// Restarts a node that has exited, with its data.
    pub fn restart(&self, name: &str) -> Restarted {
        let directory = &self.nodes[name].directory;
        let log = std::fs::File::options().append(true).open(directory.join("broker.log"));
        let log = log.expect("the node's log");
        let child = Command::new(env!("CARGO_BIN_EXE_highwater"))
            .args(["broker", "--config"])
            .arg(directory.join("server.properties"))
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a descriptor"))
            .stderr(log)
            .spawn();
        Restarted(child.expect("the binary under test runs"))
    }

    /// Sends SIGTERM to all nodes, and waits until they have exited.
    pub fn shut_down(&self, mut restarted: Restarted) {
        let again = restarted.process();
        let all = || self.nodes.values().map(|node| &node.process).chain([&again]);
        all().for_each(|process| process.terminate().expect("SIGTERM"));
        for process in all() {
            assert!(process.wait_gone(Duration::from_secs(60)), "pid {} did not exit", process.pid);
        }
        let status = restarted.0.wait().expect("a child of this process");
        assert!(status.success(), "the restarted node exited with {status}");
    }
}

impl Drop for Restarted {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.logs());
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

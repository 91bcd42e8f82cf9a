//! Nodes of Apache Kafka with the properties of bundled nodes.

use crate::cluster::Cluster;
use inject::Process;
use std::fs::{self, File};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const STARTED_WITHIN: Duration = Duration::from_secs(120);

pub struct Kafka {
    process: Child,
    home: PathBuf,
    directory: TempDir,
    pub port: u16,
}

/// Ports that stay reserved until a node starts: Kafka cannot choose the port of a controller
/// itself.
pub struct Ports([TcpListener; 2]);

impl Ports {
    pub fn reserve() -> Ports {
        Ports([(); 2].map(|()| TcpListener::bind(("127.0.0.1", 0)).expect("a free port")))
    }

    /// Those of the broker and of the controller.
    pub fn numbers(&self) -> [u16; 2] {
        self.0.each_ref().map(|socket| socket.local_addr().expect("an address").port())
    }
}

impl Kafka {
    /// Starts a node with the properties of each node of this bundled cluster.
    pub fn like(home: &Path, cluster: &Cluster) -> Vec<Kafka> {
        skipped::needs_whole_machine();
        let nodes: Vec<_> = cluster.nodes.values().map(|node| (node, Ports::reserve())).collect();
        let replaced: Vec<(u16, u16)> = nodes
            .iter()
            .flat_map(|(node, ports)| {
                [node.broker_port, node.controller_port].into_iter().zip(ports.numbers())
            })
            .collect();
        // No node accepts connections before most controllers run.
        std::thread::scope(|scope| {
            let starting: Vec<_> = nodes
                .into_iter()
                .map(|(node, ports)| {
                    let properties = fs::read_to_string(node.directory.join("server.properties"));
                    let mut properties = properties.expect("the properties of the bundled node");
                    for (theirs, ours) in &replaced {
                        properties = properties.replace(&format!(":{theirs}"), &format!(":{ours}"));
                    }
                    scope.spawn(move || Kafka::start(home, &properties, ports))
                })
                .collect();
            starting.into_iter().map(|node| node.join().expect("Kafka starts")).collect()
        })
    }

    /// Formats a directory, starts the node, and waits until it accepts connections.
    pub fn start(home: &Path, properties: &str, ports: Ports) -> Kafka {
        let directory = TempDir::new().expect("a temporary directory");
        let [port, _] = ports.numbers();
        let cluster_id = properties
            .lines()
            .find_map(|line| line.strip_prefix("highwater.cluster.id="))
            .expect("the cluster's id");
        let mut theirs: String = properties
            .lines()
            .filter(|line| !line.starts_with("highwater.") && !line.starts_with("log.dir"))
            .map(|line| format!("{line}\n"))
            .collect();
        theirs += &format!("log.dir={}\n", directory.path().join("data").display());
        let config = directory.path().join("server.properties");
        fs::write(&config, theirs).expect("a writable directory");

        let formatted = java(home, &directory, "kafka.tools.StorageTool")
            .args(["format", "--cluster-id", cluster_id, "--config"])
            .arg(&config)
            .status();
        assert!(formatted.is_ok_and(|status| status.success()), "{}", log_of(&directory));
        drop(ports);
        let process = spawn(home, &directory);
        let mut kafka = Kafka { process, home: home.to_owned(), directory, port };
        kafka.wait_until_started();
        kafka
    }

    /// Sends SIGTERM, and waits until the node has exited.
    pub fn shut_down(&mut self) {
        let process = Process::find(self.process.id()).expect("the node runs");
        process.terminate().expect("SIGTERM");
        self.process.wait().expect("a child of this process");
    }

    /// Starts the node again, with these further properties.
    pub fn restart(&mut self, properties: &str) {
        add_properties(self.directory.path(), properties);
        self.process = spawn(&self.home, &self.directory);
        self.wait_until_started();
    }

    fn wait_until_started(&mut self) {
        let deadline = Instant::now() + STARTED_WITHIN;
        while TcpStream::connect(("127.0.0.1", self.port)).is_err() {
            let exited = self.process.try_wait().is_ok_and(|status| status.is_some());
            assert!(!exited && Instant::now() < deadline, "{}", log_of(&self.directory));
            std::thread::park_timeout(Duration::from_millis(50));
        }
    }
}

/// Appends lines to `server.properties` in this directory.
pub fn add_properties(directory: &Path, properties: &str) {
    let path = directory.join("server.properties");
    let before = fs::read_to_string(&path).expect("the properties of a node");
    fs::write(path, before + properties).expect("a writable directory");
}

fn spawn(home: &Path, directory: &TempDir) -> Child {
    let config = directory.path().join("server.properties");
    java(home, directory, "kafka.Kafka").arg(config).spawn().expect("Java is installed")
}

fn java(home: &Path, directory: &TempDir, class: &str) -> Command {
    let log = File::options().create(true).append(true).open(directory.path().join("log"));
    let log = log.expect("a writable directory");
    let mut command = Command::new("java");
    command
        .args(["-Xmx400m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto"])
        .arg("-cp")
        .arg(home.join("libs/*"))
        .arg(class)
        .stdin(Stdio::null())
        .stdout(log.try_clone().expect("a descriptor"))
        .stderr(log);
    command
}

fn log_of(directory: &TempDir) -> String {
    let log = fs::read_to_string(directory.path().join("log")).unwrap_or_default();
    format!("Apache Kafka did not start:\n{log}")
}

impl Drop for Kafka {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

//! Nodes of Apache Kafka with the properties of bundled nodes.

use crate::cluster::{Cluster, NodeProcess, add_properties, format_storage};
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use tempfile::TempDir;

const JAVA_OPTIONS: [&str; 4] =
    ["-Xmx400m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto"];

pub struct Kafka {
    // Dropped in this order: the node is killed before its directory is removed.
    node: NodeProcess,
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
        add_properties(directory.path(), &theirs);
        format_storage(home, directory.path(), cluster_id, &[]);
        drop(ports);
        let mut node = NodeProcess::kafka(home, directory.path(), &JAVA_OPTIONS);
        node.wait_until_listening("127.0.0.1", port);
        Kafka { node, directory, port }
    }

    /// Sends SIGTERM, and waits until the node has exited.
    pub fn shut_down(&mut self) {
        self.node.process().terminate().expect("SIGTERM");
        self.node.wait();
    }

    /// Starts the node again, with these further properties.
    pub fn restart(&mut self, properties: &str) {
        add_properties(self.directory.path(), properties);
        self.node.restart();
        self.node.wait_until_listening("127.0.0.1", self.port);
    }
}

//! What was found: the nodes with their places, and what could not be determined.

use anyhow::Result;
use console::Refused;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub struct Survey {
    pub bootstrap: Vec<String>,
    /// The number of brokers, if the cluster has reported it.
    pub brokers: Option<usize>,
    pub nodes: Vec<Node>,
    pub notes: Vec<String>,
}

#[derive(Debug, Default)]
pub struct Node {
    pub id: i32,
    /// The cluster's id, or its name in Strimzi.
    pub cluster: String,
    pub is_broker: bool,
    /// The name of its pod, container or host.
    pub place: String,
    /// On Kubernetes, the name of its container in the pod.
    pub container: String,
    /// What shows that the node runs there.
    pub evidence: &'static str,
    /// A part of its command line that identifies its process, such as `kafka.Kafka`.
    pub process: String,
    pub is_pid_1: bool,
    pub listeners: Vec<Listener>,
}

#[derive(Clone, Debug)]
pub struct Listener {
    pub name: String,
    pub protocol: String,
    pub address: String,
}

impl Node {
    /// The node's name in plans and reports: `n1` for a broker, `c9` for a dedicated controller.
    pub fn name(&self) -> String {
        format!("{}{}", if self.is_broker { 'n' } else { 'c' }, self.id)
    }
}

impl Survey {
    /// Adds the node of a pod, container or host, in the order of the ids; or a note on why that
    /// has none.
    pub fn add(&mut self, place: &str, found: Result<Node, String>) {
        match found {
            Ok(node) => {
                let at = self.nodes.partition_point(|other| other.id <= node.id);
                self.nodes.insert(at, Node { place: place.to_string(), ..node });
            }
            Err(why) => self.notes.push(format!("{place} has no entry: {why}")),
        }
    }

    /// Fails unless there are nodes, all of one cluster. `searched` describes the candidates in the
    /// error.
    pub fn require_one_cluster(&self, searched: &str) -> Result<()> {
        let mut clusters: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for node in &self.nodes {
            let text = format!("{} ({})", node.place, node.name());
            clusters.entry(&node.cluster).or_default().push(text);
        }
        // Images have a default cluster id, so a repeated node id may be the only sign of a second
        // cluster.
        let ids: BTreeSet<i32> = self.nodes.iter().map(|node| node.id).collect();
        let (what, lines) = match clusters.len() {
            1 if ids.len() == self.nodes.len() => return Ok(()),
            0 => ("no node", self.notes.clone()),
            _ => {
                let lines = clusters.iter().map(|(id, all)| format!("{id}: {}", all.join(", ")));
                ("several clusters", lines.collect())
            }
        };
        let first = format!("found {what} in {searched}; select the nodes with --name PREFIX");
        Err(Refused::could_not_run([vec![first], lines].concat().join("\n  ")).into())
    }

    /// The listeners of the first broker.
    pub fn listeners(&self) -> Vec<Listener> {
        let first = self.nodes.iter().find(|node| node.is_broker && !node.listeners.is_empty());
        first.map(|node| node.listeners.clone()).unwrap_or_default()
    }

    /// The addresses of a listener on all brokers.
    pub fn addresses(&self, listener: &Listener) -> Vec<String> {
        let brokers = self.nodes.iter().filter(|node| node.is_broker);
        let all =
            brokers.flat_map(|node| &node.listeners).filter(|other| other.name == listener.name);
        let addresses: BTreeSet<&String> = all.map(|listener| &listener.address).collect();
        addresses.into_iter().cloned().collect()
    }
}

impl Listener {
    pub fn is_loopback(&self) -> bool {
        ["localhost:", "127.", "[::1]"].iter().any(|host| self.address.starts_with(host))
    }

    pub fn is_secured(&self) -> bool {
        self.protocol.contains("SSL") || self.protocol.contains("SASL")
    }
}

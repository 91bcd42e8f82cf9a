//! What the nodes of a local cluster run: the bundled broker, or Apache Kafka.

pub mod bundled;
pub(crate) mod javac;
pub mod kafka;
pub mod releases;

use anyhow::Result;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Name of the controllers' listener.
pub(crate) const LISTENER: &str = "CONTROLLER";

/// A node's `process.roles`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Roles {
    Broker,
    Controller,
    Combined,
}

impl Roles {
    pub(crate) fn has_broker(self) -> bool {
        self != Roles::Controller
    }

    pub(crate) fn has_controller(self) -> bool {
        self != Roles::Broker
    }

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Roles::Broker => "broker",
            Roles::Controller => "controller",
            Roles::Combined => "broker,controller",
        }
    }
}

/// A node whose data directory is to be formatted.
pub struct UnformattedNode<'a> {
    pub node_id: i32,
    pub roles: Roles,
    /// Path of its `server.properties`.
    pub config: &'a Path,
    pub log_dirs: Vec<PathBuf>,
    pub membership: Membership<'a>,
}

/// The role of a node in the metadata quorum when its directory is formatted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership<'a> {
    /// The quorum is static: the voters are in the configuration.
    Configured,
    /// It is a voter of this dynamic quorum: `id@host:port:directory-id`, separated by commas.
    Voter(&'a str),
    /// It is not a voter, and learns the voters from the quorum.
    Observer,
}

/// The software that every node of a local cluster runs: its properties, command lines and files.
///
/// [`crate::local::Local`] starts, stops and records the processes.
pub trait Software: Send {
    /// `bundled`, `Apache Kafka 4.3.1`.
    fn name(&self) -> String;

    /// Versions for the report, besides those of highwater and its client.
    fn versions(&self) -> BTreeMap<String, String>;

    /// Default properties for a cluster with this number of brokers. A plan may override them.
    fn defaults(&self, brokers: u32) -> Vec<(&'static str, String)>;

    /// Properties of one node that exist only in this software. `metrics`: the address for
    /// `GET /metrics`.
    fn node_properties(
        &self,
        node_id: i32,
        cluster_id: &str,
        metrics: SocketAddr,
    ) -> Vec<(&'static str, String)>;

    /// The command that runs a node in the foreground; `config` is the absolute path of its
    /// `server.properties`.
    fn command(&self, config: &Path, metrics: SocketAddr) -> Command;

    /// Why the nodes have no `GET /metrics`, and how to add it; `None`: they have it.
    fn missing_metrics(&self) -> Option<String>;

    /// A part of the command line that identifies the process on this machine.
    fn command_marker(&self, config: &Path) -> String;

    /// Formats the nodes' data directories before their first start.
    ///
    /// # Errors
    /// A directory cannot be formatted. No node may be started then.
    fn format(&self, nodes: &[UnformattedNode<'_>], cluster_id: &str) -> Result<()>;

    /// Formats an emptied data directory. The node keeps its id; the directory gets a new one.
    ///
    /// # Errors
    /// A file cannot be written.
    fn format_directory(&self, data: &Path, node_id: i32, cluster_id: &str) -> std::io::Result<()>;

    /// Whether brokers can have a listener of their own for replication.
    fn has_internal_listener(&self) -> bool;

    /// Whether `advertised.listeners` may contain a controller's listener.
    fn advertises_controllers(&self) -> bool;

    /// The client id of a broker's connections to other brokers, or a prefix of it.
    fn client_id(&self) -> fn(i32) -> String;

    /// Returns the broker or controller that uses a client id.
    fn broker_of_client_id(&self) -> fn(&str) -> Option<i32>;

    /// The argument that names the node's clock file; `None`: the clock is changed by a preloaded
    /// library.
    fn clock_argument(&self) -> Option<&'static str>;

    /// Whether nodes get time for a controlled shutdown at the end of the run.
    fn shuts_down_gracefully(&self) -> bool;
}

/// The id of a cluster or a directory, as Kafka generates them (`Uuid.randomUuid`): 16 random bytes
/// in URL-safe base64. No id starts with a dash, because Kafka's tools would parse it as an option.
pub fn cluster_id(seed: u64, wall_ms: i64) -> String {
    // Not `seed ^ wall_ms`: two ids that are made in consecutive milliseconds would often be equal.
    let mut random = model::random::Random::new(seed, &format!("cluster-id {wall_ms}"));
    loop {
        let id =
            log::checkpoint::format_uuid(uuid::Uuid::from_u64_pair(random.next(), random.next()));
        if !id.starts_with('-') {
            return id;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::cluster_id;
    use std::collections::BTreeSet;

    #[test]
    fn no_id_starts_with_a_dash() {
        for seed in 0..10_000 {
            let id = cluster_id(seed, 1_790_000_000_000);
            assert_eq!(id.len(), 22, "{id}");
            assert!(!id.starts_with('-'), "{id}");
            assert!(id.ends_with(['A', 'Q', 'g', 'w']), "{id}");
        }
    }

    /// Kafka refuses a broker with two directories of the same id. They are created within a
    /// millisecond, with consecutive seeds.
    #[test]
    fn ids_are_unique() {
        let made: BTreeSet<String> = (0..100)
            .flat_map(|seed| (0..100).map(move |ms| cluster_id(seed, 1_790_000_000_000 + ms)))
            .collect();
        assert_eq!(made.len(), 100 * 100);
    }
}

//! What the injector needs of the component that runs the nodes.
//!
//! Guarantee: a fault that needs something that the nodes do not have fails with the message beside
//! the accessor.

pub mod clients;
pub mod clocks;
pub mod cluster_admin;
pub mod cluster_probe;
pub mod quorum_admin;
pub mod topic_admin;

use crate::hook::HookTarget;
use crate::machine::control_group::ControlGroup;
use crate::machine::disk::Disk;
use crate::machine::fuse::Fuse;
use crate::machine::net::NetworkNamespaces;
use crate::machine::object_store::ObjectStore;
use crate::machine::proxies::Proxies;
use clients::Clients;
use clocks::NodeClocks;
use cluster_admin::ClusterAdmin;
use cluster_probe::ClusterProbe;
use quorum_admin::QuorumAdmin;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use topic_admin::TopicAdmin;

/// The nodes of a cluster, their processes, and what belongs to them.
pub trait Nodes {
    /// The pid of the node's newest process; `None` once that process was seen to have exited.
    fn pid(&self, node: &str) -> Option<u32>;

    /// Starts the node with its own configuration and data, and returns the new pid without waiting
    /// until the node is ready. The implementation keeps the undo record of the process.
    ///
    /// # Errors
    /// The node is unknown or is not run by highwater, or its process cannot be started.
    fn start(&mut self, node: &str) -> io::Result<u32>;

    /// The directory with the node's `meta.properties`, below any FUSE file system.
    fn data_dir(&self, node: &str) -> PathBuf;

    /// Formats the node's emptied data directory: a `meta.properties` with the same cluster id and
    /// node id, and a new directory id, as after a replaced disk.
    ///
    /// # Errors
    /// The node has no data directory on this machine, or that cannot be written.
    fn format(&mut self, node: &str) -> io::Result<()>;

    /// From the next start on, the node runs the target's other version. Returns that version, such
    /// as `Apache Kafka 4.3.1`.
    ///
    /// # Errors
    /// The target has no other version, or the node is unknown or cannot be configured.
    fn upgrade(&mut self, _node: &str) -> io::Result<String> {
        Err(unavailable("the target has no other version to upgrade to"))
    }

    /// The file system with the node's data, if the node has one of its own.
    fn disk(&mut self, _node: &str) -> Option<&mut Disk> {
        None
    }

    /// [`Nodes::disk`], for a fault that needs it.
    ///
    /// # Errors
    /// The node has no disk of its own.
    fn require_disk(&mut self, node: &str) -> io::Result<&mut Disk> {
        self.disk(node).ok_or_else(|| {
            unavailable("the node has no disk of its own; `highwater doctor` lists what is missing")
        })
    }

    /// The FUSE file system between the node and its data.
    fn fuse(&mut self, _node: &str) -> Option<&mut Fuse> {
        None
    }

    /// [`Nodes::fuse`], for a fault that needs it.
    ///
    /// # Errors
    /// The node has no FUSE file system.
    fn require_fuse(&mut self, node: &str) -> io::Result<&mut Fuse> {
        self.fuse(node).ok_or_else(|| {
            unavailable(
                "the node has no FUSE file system of its own; `highwater doctor` lists what is \
                 missing",
            )
        })
    }

    /// The control group of the node's processes.
    fn group(&mut self, _node: &str) -> Option<&ControlGroup> {
        None
    }

    /// [`Nodes::group`], for a fault that needs it.
    ///
    /// # Errors
    /// The node has no control group of its own.
    fn require_group(&mut self, node: &str) -> io::Result<&ControlGroup> {
        self.group(node).ok_or_else(|| {
            unavailable(
                "the node has no control group of its own; `highwater doctor` lists what is \
                 missing",
            )
        })
    }

    /// The network namespaces of the nodes, if each has one of its own.
    fn network(&self) -> Option<&NetworkNamespaces> {
        None
    }

    /// [`Nodes::network`], for a fault that needs it.
    ///
    /// # Errors
    /// The nodes have no network namespaces of their own.
    fn require_network(&self) -> io::Result<&NetworkNamespaces> {
        self.network().ok_or_else(|| {
            unavailable(
                "the nodes have no network namespaces of their own, which need root or user \
                 namespaces; `highwater doctor` lists what is missing",
            )
        })
    }

    /// The proxies in front of the brokers.
    fn proxies(&self) -> Option<&Proxies> {
        None
    }

    /// [`Nodes::proxies`], for a fault that needs them.
    ///
    /// # Errors
    /// The brokers have no proxies.
    fn require_proxies(&self) -> io::Result<&Proxies> {
        self.proxies().ok_or_else(|| unavailable("the brokers have no proxies in front of them"))
    }

    /// The nodes' wall clocks, if they can differ from the machine's.
    fn clocks(&mut self) -> Option<&mut dyn NodeClocks> {
        None
    }

    /// [`Nodes::clocks`], for a fault that needs them.
    ///
    /// # Errors
    /// The nodes use the machine's clock.
    fn require_clocks(&mut self) -> io::Result<&mut dyn NodeClocks> {
        self.clocks().ok_or_else(|| unavailable("the nodes use the machine's clock"))
    }

    /// The remote tier of the brokers.
    fn object_store(&self) -> Option<&ObjectStore> {
        None
    }

    /// [`Nodes::object_store`], for a fault that needs it.
    ///
    /// # Errors
    /// The cluster has no local object store.
    fn require_object_store(&self) -> io::Result<&ObjectStore> {
        self.object_store().ok_or_else(|| unavailable("the cluster has no local object store"))
    }

    /// The admin client of the plan's topic.
    fn topic(&mut self) -> Option<&mut dyn TopicAdmin> {
        None
    }

    /// [`Nodes::topic`], for a fault that needs it.
    ///
    /// # Errors
    /// There is no admin client for the topic.
    fn require_topic(&mut self) -> io::Result<&mut dyn TopicAdmin> {
        self.topic().ok_or_else(|| unavailable("there is no admin client for the topic"))
    }

    /// The admin client of the brokers' registrations and of the replicas of all topics.
    fn cluster(&mut self) -> Option<&mut dyn ClusterAdmin> {
        None
    }

    /// [`Nodes::cluster`], for a fault that needs it.
    ///
    /// # Errors
    /// There is no admin client for the cluster.
    fn require_cluster(&mut self) -> io::Result<&mut dyn ClusterAdmin> {
        self.cluster().ok_or_else(|| unavailable("there is no admin client for the cluster"))
    }

    /// The admin client of a dynamic metadata quorum.
    fn quorum(&mut self) -> Option<&mut dyn QuorumAdmin> {
        None
    }

    /// [`Nodes::quorum`], for a fault that needs it.
    ///
    /// # Errors
    /// The quorum is static.
    fn require_quorum(&mut self) -> io::Result<&mut dyn QuorumAdmin> {
        self.quorum().ok_or_else(|| {
            unavailable(
                "the quorum is static: its voters are fixed in each node's configuration; \
                 set `quorum = \"dynamic\"` in the plan",
            )
        })
    }

    /// The workload's clients.
    fn clients(&mut self) -> Option<&mut dyn Clients> {
        None
    }

    /// [`Nodes::clients`], for a fault that needs them.
    ///
    /// # Errors
    /// The workload has no clients.
    fn require_clients(&mut self) -> io::Result<&mut dyn Clients> {
        self.clients().ok_or_else(|| unavailable("the workload has no clients"))
    }

    /// The address that clients connect to.
    fn listener(&self, _node: &str) -> Option<SocketAddr> {
        None
    }

    /// [`Nodes::listener`], for a fault that needs it.
    ///
    /// # Errors
    /// The node has no listener for clients.
    fn require_listener(&self, node: &str) -> io::Result<SocketAddr> {
        self.listener(node)
            .ok_or_else(|| unavailable(&format!("{node} has no listener for clients")))
    }

    /// The user's commands for this node, if it is on a machine that highwater does not control;
    /// the error says why it must not be harmed. `None`: highwater acts on the node itself.
    fn hook(&self, _node: &str) -> Option<io::Result<HookTarget>> {
        None
    }

    /// Observes the faults that [`Nodes::hook`] injects.
    fn cluster_probe(&mut self) -> Option<&mut dyn ClusterProbe> {
        None
    }

    /// The broker `lost` will never be started again, and `spare`, which does not run yet, will
    /// replace it.
    ///
    /// # Errors
    /// `lost` is not a member, `spare` is not a spare broker, or it cannot be configured.
    fn retire(&mut self, _lost: &str, _spare: &str) -> io::Result<()> {
        Err(unavailable("there is no spare broker"))
    }

    /// The spare is a member of the cluster, and the lost broker is not any more.
    fn replaced(&mut self, _lost: &str, _spare: &str) {}
}

fn unavailable(why: &str) -> io::Error {
    io::Error::other(why)
}

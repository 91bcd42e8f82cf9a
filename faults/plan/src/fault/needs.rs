//! What a fault needs before it can be injected, and what it occupies meanwhile.

use super::FaultName;

/// What a fault needs from the machine and the target. A plan whose needs are not met is refused before the cluster starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Needs {
    /// Signals to highwater's own processes, requests to the cluster, and highwater's own clients: always available.
    Nothing,
    /// A network namespace for each node, or a proxy in front of each listener.
    Cuts,
    /// A file system for each node.
    Disks,
    /// A FUSE file system for each node, which can fail operations.
    Fuse,
    /// A control group for each node.
    ControlGroups,
    /// A proxy in front of each broker.
    Proxy,
    /// A separate wall clock for each node.
    Clocks,
}

impl Needs {
    pub const ALL: [Needs; 7] = [
        Needs::Nothing,
        Needs::Cuts,
        Needs::Disks,
        Needs::Fuse,
        Needs::ControlGroups,
        Needs::Proxy,
        Needs::Clocks,
    ];

    /// The requirements in one sentence, for `highwater doctor`.
    pub fn about(self) -> &'static str {
        match self {
            Needs::Nothing => {
                "signals to highwater's own processes, changes to their files, and requests to the cluster; no privileges needed"
            }
            Needs::Cuts => {
                "a packet filter (Linux, root or user namespaces, and the programs `ip`, `nft` and `nsenter`), or the proxy inside highwater"
            }
            Needs::Disks => {
                "an ext4 file system for each node, in a loop device: needs Linux, root, and the programs `mkfs.ext4`, `mount` and `umount`"
            }
            Needs::Fuse => {
                "a FUSE file system between each node and its data: needs Linux, root, /dev/fuse, and the program `dd`"
            }
            Needs::ControlGroups => {
                "a control group for each node: needs Linux, root, and the `cpu` and `memory` controllers (cgroup v1 or v2)"
            }
            Needs::Proxy => {
                "a proxy in front of each broker, inside highwater; no privileges needed"
            }
            Needs::Clocks => {
                "a separate wall clock for each node: any system for the bundled broker, Linux and a dynamically linked `java` for Apache Kafka; no privileges needed"
            }
        }
    }

    /// The faults with this requirement.
    pub fn faults(self) -> impl Iterator<Item = FaultName> {
        FaultName::ALL.into_iter().filter(move |fault| fault.needs() == self)
    }
}

/// The part of a node or of the cluster that a fault affects. It determines which faults may overlap on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// One fault at a time: a dead process cannot be stopped, and healing one fault would undo the other.
    Process,
    Disk,
    /// CPU and memory limits of the node's processes.
    Limits,
    Network,
    /// Connections through a proxy.
    Links,
    /// The node's wall clock.
    Clock,
    /// The plan's topic or its partitions; no node is affected.
    Topic,
    /// A controller's vote in the metadata quorum; its process is not affected.
    Quorum,
    /// The run's own clients, or connections like theirs.
    Clients,
}

impl Resource {
    /// Whether the node's process may exit because of the fault: brokers exit when their disk fails, and the kernel kills a process
    /// that exceeds its memory limit.
    pub fn can_stop_nodes(self) -> bool {
        match self {
            Resource::Process | Resource::Disk | Resource::Limits => true,
            Resource::Network | Resource::Links | Resource::Clock => false,
            Resource::Topic | Resource::Quorum | Resource::Clients => false,
        }
    }

    /// Whether two such faults may overlap on one node. For faults on the topic, [`TopicFault::conflicts_with`] decides for each
    /// partition.
    pub fn allows_overlap(self) -> bool {
        match self {
            Resource::Process | Resource::Quorum | Resource::Clients => false,
            Resource::Disk
            | Resource::Limits
            | Resource::Network
            | Resource::Links
            | Resource::Clock
            | Resource::Topic => true,
        }
    }
}

//! The properties of a fault that do not depend on its parameters.

use super::FaultName;
use model::fault::{Consequence, Destroys};

/// What every row of the catalogue states.
#[derive(Debug)]
pub struct Properties {
    /// As it is written in plans, records and reports.
    pub name: &'static str,
    /// What the fault does, in one sentence, for `highwater list faults`.
    pub about: &'static str,
    pub needs: Needs,
    pub resource: Resource,
    pub process: ProcessEffect,
    /// The node keeps running, but may fall behind the leader and leave the ISR.
    pub holds_back: bool,
    /// The data that it destroys on its target nodes. The judge excuses losses that this explains.
    pub destroys: Destroys,
    /// Other effects that the judge must not report as failures of the cluster.
    pub consequences: &'static [Consequence],
    /// It hits the loads on all topics alike, so that the settings of a comparison can share a run.
    pub hits_all_topics: bool,
}

impl Properties {
    /// Fails the build if a row would harm a cluster without its owner's consent.
    pub(super) const fn checked(self) -> Properties {
        assert!(
            matches!(self.process, ProcessEffect::Runs)
                || matches!(self.resource, Resource::Process),
            "a fault that stops a process needs `resource: Process`"
        );
        let is_harmless = !self.holds_back && matches!(self.destroys, Destroys::Nothing);
        assert!(
            is_harmless || self.resource.affects_other_topics(),
            "a fault that slows a node or destroys data needs a resource that affects other topics"
        );
        self
    }
}

/// What the injection does to the process of a target node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessEffect {
    /// Nothing, although the process may exit by itself.
    Runs,
    /// It is stopped, and its connections stay open.
    Stalls,
    ShutsDown,
    /// It ends without a controlled shutdown.
    Crashes,
}

/// What a fault needs from the machine and the target. A plan whose needs are not met is refused
/// before the cluster starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Needs {
    /// Signals to highwater's own processes, requests to the cluster, and highwater's own clients:
    /// always available.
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
    /// Every requirement, in the order in which `highwater doctor` lists them.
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
                "signals to highwater's own processes, changes to their files, \
                 and requests to the cluster; no privileges needed"
            }
            Needs::Cuts => {
                "a packet filter (Linux, root or user namespaces, and the programs `ip`, `nft` and \
                 `nsenter`), or the proxy inside highwater"
            }
            Needs::Disks => {
                "an ext4 file system for each node, in a loop device: needs Linux, root, \
                 and the programs `mkfs.ext4`, `mount` and `umount`"
            }
            Needs::Fuse => {
                "a FUSE file system between each node and its data: needs Linux, root, /dev/fuse, \
                 and the program `dd`"
            }
            Needs::ControlGroups => {
                "a control group for each node: needs Linux, root, and the `cpu` and `memory` \
                 controllers (cgroup v1 or v2)"
            }
            Needs::Proxy => {
                "a proxy in front of each broker, inside highwater; no privileges needed"
            }
            Needs::Clocks => {
                "a separate wall clock for each node: any system for the bundled broker, \
                 Linux and a dynamically linked `java` for Apache Kafka; no privileges needed"
            }
        }
    }

    /// The faults with this requirement.
    pub fn faults(self) -> impl Iterator<Item = FaultName> {
        FaultName::ALL.into_iter().filter(move |fault| fault.needs() == self)
    }
}

/// The part of a node or of the cluster that a fault affects. It determines which faults may
/// overlap on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// One fault at a time: a dead process cannot be stopped, and healing one fault would undo the
    /// other.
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
    /// The object store of a tiered topic; no node is affected.
    Store,
    /// A controller's vote in the metadata quorum; its process is not affected.
    Quorum,
    /// The run's own clients, or connections like theirs.
    Clients,
}

impl Resource {
    /// Whether the node's process may exit because of the fault: brokers exit when their disk
    /// fails, and the kernel kills a process that exceeds its memory limit.
    pub fn can_stop_nodes(self) -> bool {
        match self {
            Resource::Process | Resource::Disk | Resource::Limits => true,
            Resource::Network | Resource::Links | Resource::Clock => false,
            Resource::Topic | Resource::Store | Resource::Quorum | Resource::Clients => false,
        }
    }

    /// Whether the fault can make topics unavailable that are not the run's own: [`crate::harm`].
    pub const fn affects_other_topics(self) -> bool {
        match self {
            Resource::Process | Resource::Disk | Resource::Limits => true,
            Resource::Network | Resource::Links => true,
            Resource::Clock | Resource::Topic | Resource::Quorum | Resource::Clients => false,
            // Only the store of a local cluster gets faults.
            Resource::Store => false,
        }
    }

    /// Whether two such faults may overlap on one node. For faults on the topic,
    /// `TopicFault::conflicts_with` decides for each partition.
    pub fn allows_overlap(self) -> bool {
        match self {
            Resource::Process | Resource::Store | Resource::Quorum | Resource::Clients => false,
            Resource::Disk
            | Resource::Limits
            | Resource::Network
            | Resource::Links
            | Resource::Clock
            | Resource::Topic => true,
        }
    }
}

//! What is known about a cluster at one time, and about the application that uses it.

use admin::TopicConfig;
use model::settings::{Acks, DurabilityModel};
use reports::audit::Named;
use std::collections::{BTreeMap, BTreeSet};
use targets::application::{ConsumerConfig, ProducerConfig};

pub(crate) const MIN_ISR: &str = "min.insync.replicas";
pub(crate) const UNCLEAN: &str = "unclean.leader.election.enable";
pub(crate) const WRITE_CACHING: &str = "write.caching";
pub(crate) const ELR: &str = "eligible.leader.replicas.version";

pub(crate) type Settings = BTreeMap<String, String>;

/// The nodes, topics and settings of a cluster, and which of them could not be read.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// The cluster's id, or its addresses if it has none.
    pub cluster: String,
    pub(crate) wall_ms: i64,
    pub(crate) model: DurabilityModel,
    /// The brokers that are registered, or have replicas.
    pub(crate) brokers: BTreeMap<i32, Broker>,
    /// The rack of each node for which it is known.
    pub(crate) racks: BTreeMap<i32, String>,
    pub(crate) quorum: Quorum,
    /// Whether eligible leader replicas (KIP-966) are on; `None`: the software has no such feature.
    pub(crate) has_elr: Option<bool>,
    /// A request for the features has failed, so that their absence says nothing.
    pub(crate) has_unread_features: bool,
    /// It is known that a `min.insync.replicas` above the replication factor counts as the latter.
    pub(crate) caps_min_isr: bool,
    pub(crate) topics: Vec<Topic>,
    /// The topics that exist, but whose partitions are not known.
    pub(crate) hidden: BTreeSet<String>,
    /// What could not be read.
    pub(crate) gaps: Vec<Named>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Broker {
    pub is_up: bool,
    /// `None`: they could not be read.
    pub settings: Option<Settings>,
    /// The highest level of `metadata.version` that it supports, if it has reported one.
    pub metadata_level: Option<i16>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Quorum {
    /// For each voter, whether it is up.
    Kraft(BTreeMap<i32, bool>),
    ZooKeeper,
    /// These brokers respond, but not to the requests that they forward to the active controller.
    Unreachable(Vec<i32>),
    /// The software has no DescribeQuorum, or the request failed.
    #[default]
    Unknown,
}

#[derive(Clone, Debug)]
pub(crate) struct Topic {
    pub name: String,
    pub is_internal: bool,
    /// `None`: it could not be read.
    pub config: Option<TopicConfig>,
    pub partitions: Vec<Partition>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Partition {
    pub number: u32,
    pub has_leader: bool,
    /// During a reassignment, this has both the former and the new replicas.
    pub replicas: Vec<i32>,
    /// The ISR without brokers that are down: Kafka may keep its last member although that is down.
    pub in_sync: Vec<i32>,
    /// The replicas that a reassignment adds.
    pub adding: Vec<i32>,
    /// The replicas that a reassignment removes.
    pub removing: Vec<i32>,
}

/// A cluster whose topics are mirrored to the audited one.
pub struct Source {
    pub snapshot: Snapshot,
    /// What the name of a copy has before that of its source.
    pub prefix: String,
}

/// The clients' settings, each with the name of its file.
#[derive(Default)]
pub struct Application {
    pub producer: Option<(String, ProducerConfig)>,
    pub consumer: Option<(String, ConsumerConfig)>,
}

impl Application {
    pub(crate) fn acks(&self) -> Acks {
        self.producer.as_ref().map_or(Acks::All, |(_, producer)| producer.acks)
    }
}

impl Broker {
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.as_ref()?.get(name).map(String::as_str)
    }
}

impl Partition {
    /// The replicas that it has when its reassignment, if any, is complete.
    pub fn target(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }
}

impl Snapshot {
    pub(crate) fn live_brokers(&self) -> impl Iterator<Item = i32> {
        self.brokers.iter().filter(|(_, broker)| broker.is_up).map(|(id, _)| *id)
    }

    pub(crate) fn is_down(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(|broker| !broker.is_up)
    }

    /// Whether a voter is a broker too.
    pub(crate) fn has_combined_nodes(&self) -> bool {
        let Quorum::Kraft(voters) = &self.quorum else { return false };
        voters.keys().any(|id| self.brokers.contains_key(id))
    }

    /// The number of different racks that brokers are known to be in.
    pub(crate) fn rack_count(&self) -> usize {
        self.brokers.keys().filter_map(|id| self.racks.get(id)).collect::<BTreeSet<_>>().len()
    }

    /// How many of the nodes are known to be in the rack of the node `id`.
    pub(crate) fn in_rack_of(&self, id: i32, nodes: &[i32]) -> usize {
        let Some(rack) = self.racks.get(&id) else { return 0 };
        nodes.iter().filter(|node| self.racks.get(node) == Some(rack)).count()
    }

    /// The largest number of the nodes that are known to share a rack; at least 1.
    pub(crate) fn most_in_one_rack(&self, nodes: &[i32]) -> usize {
        nodes.iter().map(|id| self.in_rack_of(*id, nodes)).fold(1, usize::max)
    }
}

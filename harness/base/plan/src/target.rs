//! The interface between the nemesis and a cluster: the nemesis returns actions and receives
//! events.
//!
//! It has no clock, IO or async, so that real processes and the simulation can implement it. The
//! implementation writes the undo record before it carries an action out, responds to every
//! [`Action`] with the events listed there (at once or later), and never reports a fault that it
//! did not inject.

pub use crate::fault::{
    Connections, Cut, Direction, DutyCycle, Fault, FaultName, Needs, PacketAction, Resource,
};

use crate::plan::Site;
use model::cluster::Observation;
use model::evidence::EvidenceItem;
use std::fmt;

/// The other side of a cut, or of a link.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Peer {
    Node(String),
    /// All clients of the run, and highwater itself.
    Clients,
}

/// For a mirror's worker, a cluster is one peer.
impl From<Site> for Peer {
    fn from(site: Site) -> Peer {
        Peer::Node(site.as_str().to_string())
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Peer::Node(name) => f.write_str(name),
            Peer::Clients => f.write_str("clients"),
        }
    }
}

/// What a probe checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expect {
    /// The fault is in effect: the response is [`Event::Confirmed`] or [`Event::NotConfirmed`].
    InEffect,
    /// The fault is over: the response is [`Event::Cleared`] or [`Event::NotCleared`].
    Over,
}

/// A request of the nemesis. `fault_id` is the id of the [`model::fault::FaultRecord`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Write the undo record, then inject the fault. The response is [`Event::Done`] or
    /// [`Event::Failed`]. `peers`: for faults between nodes, never empty and never the node itself;
    /// for a replacement, the spare broker.
    Inject { fault_id: u32, node: String, fault: Fault, peers: Vec<Peer> },
    /// Switch a periodic fault ([`Fault::duty_cycle`]) on or off. The response is [`Event::Done`]
    /// or [`Event::Failed`].
    Pulse { fault_id: u32, node: String, on: bool },
    /// Undo the fault. The response is [`Event::Done`] or [`Event::Failed`]; repeated after a
    /// failure.
    Heal { fault_id: u32, node: String },
    /// Check whether the fault is in effect, or over. Repeated after each response until it is, or
    /// until the nemesis gives up.
    Probe { fault_id: u32, node: String, expect: Expect },
}

/// What the nemesis receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The fault phase begins; the times of the schedule count from here.
    Begin,
    /// Time has passed.
    Tick,
    /// The observer saw a change of the cluster.
    Observed(Observation),
    /// Acknowledged sends since the run began, for each partition of the plan's topic.
    Acked { counts: Vec<u64> },
    /// Whether other topics, and voters on other machines, have recovered from the faults. The
    /// observer does not watch them.
    Others { have_recovered: bool },
    /// An `Inject`, `Pulse` or `Heal` was carried out. Only a probe shows whether it had an effect.
    Done { fault_id: u32, node: String },
    /// An `Inject`, `Pulse` or `Heal` could not be carried out.
    Failed { fault_id: u32, node: String, error: String },
    /// A probe saw the fault in effect. `evidence`: what it measured.
    Confirmed { fault_id: u32, node: String, evidence: Vec<EvidenceItem> },
    /// A probe has not seen the fault in effect yet.
    NotConfirmed { fault_id: u32, node: String, reason: String },
    /// The fault has found nothing to damage on the node, so it cannot be confirmed.
    NothingToActOn { fault_id: u32, node: String, reason: String },
    /// The fault has an effect other than the expected one. It may have been confirmed before.
    Refuted { fault_id: u32, node: String, reason: String },
    /// A probe takes longer, such as one on another machine: neither in effect nor given up. It is
    /// requested again.
    Probing { fault_id: u32, node: String },
    /// A probe saw that the fault is over.
    Cleared { fault_id: u32, node: String, evidence: Vec<EvidenceItem> },
    /// A probe saw that the fault is not over yet.
    NotCleared { fault_id: u32, node: String, reason: String },
}

/// One node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Kafka's `node.id`.
    pub id: i32,
    /// The name in records and reports: `n1`, `c1`, ….
    pub name: String,
}

/// The nodes of the cluster. A combined node is in both lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    pub brokers: Vec<Member>,
    pub controllers: Vec<Member>,
    /// Brokers that are not started yet, and have no role until they replace a lost broker.
    pub spares: Vec<Member>,
}

impl Topology {
    /// The name of a node id.
    pub fn name(&self, id: i32) -> Option<&str> {
        let mut members = self.brokers.iter().chain(&self.controllers).chain(&self.spares);
        members.find(|member| member.id == id).map(|member| member.name.as_str())
    }

    /// The node id of a name.
    pub fn id(&self, name: &str) -> Option<i32> {
        let mut members = self.brokers.iter().chain(&self.controllers).chain(&self.spares);
        members.find(|member| member.name == name).map(|member| member.id)
    }

    /// Puts a spare broker in the place of a lost one.
    pub fn replace(&mut self, lost: &str, spare: &str) {
        let lost = self.brokers.iter().position(|member| member.name == lost);
        let spare = self.spares.iter().position(|member| member.name == spare);
        if let (Some(lost), Some(spare)) = (lost, spare) {
            self.brokers[lost] = self.spares.remove(spare);
        }
    }

    /// Every node of the cluster once, brokers first.
    pub fn nodes(&self) -> Vec<String> {
        let mut nodes: Vec<String> = Vec::new();
        for member in self.brokers.iter().chain(&self.controllers) {
            if !nodes.contains(&member.name) {
                nodes.push(member.name.clone());
            }
        }
        nodes
    }

    /// A spare broker counts only after it has replaced a lost one.
    pub fn is_broker(&self, name: &str) -> bool {
        self.brokers.iter().any(|member| member.name == name)
    }

    /// True also for a broker that is a controller at the same time.
    pub fn is_controller(&self, name: &str) -> bool {
        self.controllers.iter().any(|member| member.name == name)
    }
}

//! Observes faults through the Kafka protocol, independently of the commands that inject and heal
//! them.

use model::evidence::EvidenceItem;
use plan::{Fault, Peer};

/// A fault on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FaultOnNode {
    pub fault_id: u32,
    pub node_id: i32,
}

/// What the protocol shows of a fault that was injected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    Seen(Vec<EvidenceItem>),
    /// With the reason. It may be seen later.
    Missing(String),
    /// The protocol cannot show it, so a probe on the host has to.
    Invisible,
}

/// The state of a node after its fault was healed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recovery {
    /// It does not respond.
    Down,
    /// It responds, but the cluster has not recovered, for this reason.
    CatchingUp(String),
    Complete(Vec<EvidenceItem>),
    /// The recovery is complete, but another program or person has restarted the node during it.
    CompleteAfterRestart(Vec<EvidenceItem>),
}

/// No call waits for the cluster.
pub trait ClusterProbe {
    /// To be called before the fault is injected.
    fn injecting(&mut self, on: FaultOnNode, fault: Fault, peers: &[Peer]);

    /// To be called after the injection, until the effect is seen. From then on, the effect must
    /// last until the fault is healed.
    fn effect(&mut self, on: FaultOnNode) -> Effect;

    /// A later pulse of a periodic fault could not be injected.
    fn refute(&mut self, on: FaultOnNode, reason: String);

    /// To be called before the fault is healed.
    fn healing(&mut self, on: FaultOnNode);

    /// To be called after the fault was healed, until the recovery is complete.
    fn recovery(&mut self, on: FaultOnNode) -> Recovery;

    /// The fault is over.
    fn cleared(&mut self, on: FaultOnNode);
}

//! Which faults may be combined, so that a lost record is a bug of the cluster.
//!
//! Outages are within the envelope: acks=all promises durability, not availability. These rules
//! only narrow what the nemesis allows.

use model::fault::Destroys;
use model::settings::{Acks, TopicSettings};
use nemesis::OngoingFault;
use plan::external::NodeAccess;
use plan::fault::Resource;
use plan::{Fault, FaultName, Plan, TargetKind};
use std::collections::BTreeSet;

pub(crate) struct Envelope {
    /// The copies that an acknowledgement guarantees.
    copies: usize,
    has_acks_all: bool,
    elects_uncleanly: bool,
    syncs_every_batch: bool,
    /// The workload depends on internal topics, whose settings and ISRs are not observed.
    has_coordinators: bool,
    /// Of an external cluster: the nodes that its owner has listed.
    external: Option<Vec<NodeAccess>>,
}

/// The faults since the cluster was last healthy, with their nodes. Healing does not remove one:
/// the replica may not have caught up.
pub(crate) struct Exposure {
    /// Whether every replica had shown its records at that time.
    pub were_copies_complete: bool,
    pub faults: Vec<(Fault, BTreeSet<i32>)>,
}

impl Exposure {
    fn nodes_with(&self, is_such: impl Fn(Fault) -> bool) -> BTreeSet<i32> {
        let such = self.faults.iter().filter(|(fault, _)| is_such(*fault));
        such.flat_map(|(_, nodes)| nodes).copied().collect()
    }
}

impl Envelope {
    /// `settings`: those that were read back from the cluster.
    pub fn new(plan: &Plan, settings: &TopicSettings) -> Envelope {
        Envelope {
            copies: settings.min_insync_replicas.min(settings.replication_factor).into(),
            has_acks_all: plan.workload.acks == Acks::All,
            elects_uncleanly: settings.unclean_leader_election,
            syncs_every_batch: settings.flush_messages == 1,
            has_coordinators: plan.workload.name.has_coordinators(),
            external: (plan.target.kind == TargetKind::External).then(|| plan.target.node.clone()),
        }
    }

    pub fn allows(
        &self,
        fault: Fault,
        nodes: &BTreeSet<i32>,
        exposure: &Exposure,
        ongoing: &[OngoingFault],
    ) -> bool {
        let spares = |access: &Vec<NodeAccess>| spares_other_topics(access, fault, nodes, ongoing);
        self.keeps_elections_clean(fault, nodes, exposure)
            && self.keeps_a_copy(fault, nodes, exposure)
            && self.external.as_ref().is_none_or(spares)
    }

    fn keeps_elections_clean(&self, fault: Fault, nodes: &BTreeSet<i32>, past: &Exposure) -> bool {
        use FaultName::*;
        match fault.name() {
            ElectUnclean | ChangeConfig => false,
            DeleteRecords | KillProducer | StallConsumer | Fence => true,
            // Any election may lose a record that only the leader has.
            _ if !self.has_acks_all => false,
            _ if !self.elects_uncleanly => true,
            // Another replica has to stay in sync.
            Kill | Terminate | Stall | Isolate | TransferLeadership | ElectPreferred => {
                (&past.nodes_with(|_| true) | nodes).len() <= 1
            }
            _ => false,
        }
    }

    fn keeps_a_copy(&self, fault: Fault, nodes: &BTreeSet<i32>, past: &Exposure) -> bool {
        // A reassignment removes copies, and lowers the number that an acknowledgement guarantees.
        let reassigns = |fault: Fault| fault.name() == FaultName::Reassign;
        let destroyed = past.nodes_with(|fault| self.destroys(fault));
        if reassigns(fault) {
            return destroyed.is_empty();
        }
        if !self.destroys(fault) {
            return true;
        }
        let is_alone = nodes.len() == 1 && past.nodes_with(|_| true).is_empty();
        past.were_copies_complete
            && (&destroyed | nodes).len() < self.copies
            && !past.faults.iter().any(|(fault, _)| reassigns(*fault))
            && (is_alone || !self.has_coordinators)
    }

    fn destroys(&self, fault: Fault) -> bool {
        match fault.destroys() {
            Destroys::Nothing => false,
            Destroys::Unsynced => !self.syncs_every_batch || self.has_coordinators,
            Destroys::Disk | Destroys::Newer => true,
        }
    }
}

/// The further rules on an external cluster.
fn spares_other_topics(
    access: &[NodeAccess],
    fault: Fault,
    nodes: &BTreeSet<i32>,
    ongoing: &[OngoingFault],
) -> bool {
    let is_listed = |id: &i32| NodeAccess::find(access, *id).is_some_and(|node| node.via.is_some());
    // The damage limit does not count the peers of a cut, which may leave ISRs too. And the cluster
    // could not confirm each of two faults on one node.
    let may_overlap = |other: &OngoingFault| {
        [fault, other.fault].iter().all(|fault| fault.resource() == Resource::Process)
            && other.nodes.is_disjoint(nodes)
    };
    fault.destroys() == Destroys::Nothing
        && nodes.iter().all(is_listed)
        && ongoing.iter().filter(|other| !other.nodes.is_empty()).all(may_overlap)
}

//! The outage of a failover drill: one fault on all nodes, whose beginning and end the caller
//! decides.
//!
//! It ignores the plan's limits, so it is never planned on a cluster that highwater did not start.
//! No other fault begins during the loss of a cluster.

use super::planned::planned;
use super::{Fault, Nemesis, Targets};
use model::fault::{FaultRecord, FaultState, Role};
use plan::schedule::{Item, ItemKind};
use plan::target::Peer;
use plan::{Peers, Pick, Site};

/// The `recipe` in the record of an outage.
pub const FAILOVER_DRILL: &str = "failover-drill";

pub(super) struct Outage {
    id: u32,
    fault: Fault,
    peer: Option<Site>,
    is_requested: bool,
    /// The acknowledged sends of each partition when it was healed.
    acked: Vec<u64>,
}

impl Nemesis {
    /// Adds the outage to the records. `peer`: the other side, if the fault is a cut.
    pub fn plan_outage(&mut self, at_ms: u64, fault: Fault, peer: Option<Site>) {
        assert!(self.recovery_ms.is_none(), "an external cluster is never lost as a whole");
        let id = self.schedule.fault_count() + 1;
        let (on, pick, peers) = (Role::All, Pick::Any, peer.map(Peers::Cluster));
        let kind =
            ItemKind::Fault { fault, on, pick, peers, hold_ms: 0, follow: false, failover: false };
        let item = Item { at_ms, first_fault: id, partition: 0, draw: 0, mix: None, kind };
        for record in planned(&item, &self.schedule, &self.topic) {
            let recipe = Some(FAILOVER_DRILL.to_string());
            self.records.insert(id, FaultRecord { recipe, for_ms: None, ..record });
        }
        self.outage = Some(Outage { id, fault, peer, is_requested: false, acked: Vec::new() });
    }

    /// The loss of a cluster begins when its other faults are over, a cut with the next event.
    pub fn begin_outage(&mut self) {
        self.outage.iter_mut().for_each(|outage| outage.is_requested = true);
    }

    /// Heals the outage, or withdraws one that has not begun.
    pub fn end_outage(&mut self, now_ms: u64) {
        let Some(outage) = &mut self.outage else { return };
        outage.acked.clone_from(&self.acked);
        match self.active_faults.get_mut(&outage.id) {
            Some(active) => active.heal(now_ms),
            None => outage.is_requested = false,
        }
    }

    /// Whether a lost cluster acknowledges sends again, with full ISRs. The view alone does not
    /// tell: it keeps the state from before the loss until the observer gets a response.
    pub fn serves_after_outage(&self) -> bool {
        let before = self.outage.iter().flat_map(|outage| &outage.acked);
        self.view.isr_full() && before.zip(&self.acked).all(|(before, now)| now > before)
    }

    /// `None`: no outage was planned.
    pub fn outage_state(&self) -> Option<FaultState> {
        self.outage.as_ref().map(|outage| self.records[&outage.id].state)
    }

    /// Injects the outage if it is due. Returns whether other faults have to wait.
    pub(super) fn admit_outage(&mut self, now_ms: u64) -> bool {
        let Some(Outage { id, fault, peer, is_requested: true, .. }) = self.outage else {
            return false;
        };
        let is_exclusive = !fault.resource().allows_overlap();
        let is_planned = self.records[&id].state == FaultState::Planned;
        if is_planned && (self.is_idle() || !is_exclusive) {
            let peers = || peer.into_iter().map(Peer::from).collect();
            let targets =
                Targets::from_iter(self.topology.nodes().into_iter().map(|n| (n, peers())));
            self.inject(now_ms, id, fault, targets, None);
        }
        is_exclusive
            && (is_planned || self.active_faults.get(&id).is_some_and(|active| active.is_active()))
    }
}

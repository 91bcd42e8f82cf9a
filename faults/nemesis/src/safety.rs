//! The further limits on a cluster that highwater did not start.
//!
//! No fault makes another topic unavailable without consent. The fault phase ends with the first
//! fault that does not have its expected effect, or from which the cluster does not recover.
//! Only a tentative step on the run's own topic may be without an effect.

use super::{Action, Fault, Nemesis, Targets};
use model::fault::{FaultRecord, FaultState};
use plan::harm::Placement;

impl Nemesis {
    /// Replaces the partitions of other topics, which must stay available.
    pub fn protect(&mut self, placements: Vec<Placement>) {
        self.placements = placements;
    }

    /// Sets why no fault may begin now. Due faults wait; a step of a recipe waits as long as for a
    /// node with its role.
    pub fn set_obstacle(&mut self, obstacle: Option<String>) {
        self.obstacle = obstacle;
    }

    /// Ends the fault phase, and takes back a fault that was requested but has reached no target.
    pub fn withdraw(&mut self, now_ms: u64, id: u32, why: &str) {
        if self.active_faults.get_mut(&id).is_some_and(|active| active.withdraw()) {
            self.withdrawn.insert(id);
            let record = self.records.get_mut(&id).expect("every fault has a record");
            // Otherwise it was about to follow its role.
            if record.confirmed_ms.is_none() {
                (record.asked_ms, record.healed_ms) = (None, None);
                self.not_injected(id, why);
            }
        }
        self.end_fault_phase(now_ms, why);
        self.publish();
    }

    /// Such an action must not be executed.
    pub fn is_withdrawn(&self, action: &Action) -> bool {
        let (Action::Inject { fault_id, .. }
        | Action::Pulse { fault_id, .. }
        | Action::Heal { fault_id, .. }
        | Action::Probe { fault_id, .. }) = action;
        self.withdrawn.contains(fault_id)
    }

    /// Why the nemesis has ended the fault phase itself.
    pub fn halted(&self) -> Option<&str> {
        self.halted.as_deref()
    }

    /// Whether a fault is not over, and the cluster still has time to recover from it.
    pub fn awaits_recovery(&self, now_ms: u64) -> bool {
        let mut ongoing = self.active_faults.iter().filter(|(_, active)| active.is_active());
        ongoing.any(|(id, _)| !self.is_overdue(&self.records[id], now_ms))
    }

    /// Whether other topics lack replicas, although no node has a fault.
    pub(super) fn are_others_degraded(&self) -> bool {
        !self.others_have_recovered
            && !self.ongoing().any(|active| active.resource().affects_other_topics())
    }

    fn is_overdue(&self, record: &FaultRecord, now_ms: u64) -> bool {
        let times = record.healed_ms.zip(self.recovery_ms).filter(|_| record.cleared_ms.is_none());
        times.is_some_and(|(healed_ms, recovery_ms)| now_ms >= healed_ms + recovery_ms)
    }

    pub(super) fn halt_if_unsafe(&mut self, now_ms: u64) {
        if self.healing || self.recovery_ms.is_none() {
            return;
        }
        self.halted = self.records.values().find_map(|record| {
            let FaultRecord { id, name, .. } = record;
            match record.state {
                FaultState::NotConfirmed if !self.is_tentative_on_topic(*id) => {
                    Some(format!("fault {id} ({name}) did not have its expected effect"))
                }
                _ => self.is_overdue(record, now_ms).then(|| {
                    format!(
                        "the cluster did not recover from fault {id} ({name}) in time ([target] \
                         recovery)"
                    )
                }),
            }
        });
        if let Some(why) = self.halted.clone() {
            self.end_fault_phase(now_ms, &why);
        }
    }

    /// Why this fault, together with those that are not over, would harm another topic without
    /// consent.
    pub(super) fn harm_to_others(&self, fault: Fault, targets: &Targets) -> Option<String> {
        let ongoing =
            self.ongoing().filter(|active| active.fault().resource().affects_other_topics());
        let nodes = ongoing.flat_map(|active| active.nodes());
        let nodes = nodes.chain(targets.keys().map(String::as_str));
        let lost = nodes.filter_map(|node| self.topology.id(node)).collect();
        let is_harmed = |placement: &&Placement| {
            !self.consent.allows(fault, placement, placement.replicas_among(&lost))
        };
        self.placements.iter().find(is_harmed).map(|placement| placement.refusal(fault))
    }
}

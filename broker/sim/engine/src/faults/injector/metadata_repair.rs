//! Repairs the metadata logs that a schedule damaged.

use super::{Injector, metadata_damage};
use crate::environment::machine::Machine;
use crate::simulation::Simulation;
use invariants::Loss;

impl Injector {
    /// Checks that the node left its disk alone, and repairs the metadata log.
    pub(super) fn repair_metadata(&mut self, id: u16, sim: &mut Simulation) {
        let Some(damaged) = self.damaged_metadata.remove(&id) else { return };
        sim.end_process(id);
        if let Some(path) = damaged.changed_file(&sim.machine(id).disk) {
            let text = format!("n{id} changed {path} although its metadata log is damaged");
            sim.fail("damaged-metadata", text);
        }
        if other_voters_have_a_leader(id, sim) {
            metadata_damage::delete_log(&mut sim.machine(id).disk);
            self.deleted_metadata.insert(id);
            sim.apply_loss(id, Loss::Metadata);
        } else {
            damaged.restore(&mut sim.machine(id).disk);
        }
        sim.machine(id).forget_snapshots();
        sim.start_at(id, sim.now_ns);
    }
}

pub(super) fn is_voting(machine: &Machine) -> bool {
    let quorum = machine.node().and_then(|node| node.inspect().quorum);
    quorum.is_some_and(|quorum| quorum.is_voter)
}

/// Whether a voter can fetch the metadata log from the others: all of them vote, and there is a
/// leader.
fn other_voters_have_a_leader(id: u16, sim: &Simulation) -> bool {
    let is_other = |machine: &&Machine| {
        machine.id != id && sim.observer.voters().contains(&i32::from(machine.id))
    };
    let others: Vec<&Machine> = sim.machines.values().filter(is_other).collect();
    let is_leader = |machine: &&Machine| {
        let quorum = machine.node().and_then(|node| node.inspect().quorum);
        quorum.is_some_and(|quorum| quorum.is_leader)
    };
    others.iter().all(|machine| is_voting(machine)) && others.iter().any(is_leader)
}

//! Changes of the quorum's voters (KIP-853), as an operator makes them: each with its own admin
//! client, so that they may overlap.
//!
//! Guarantee: a majority of the voters always keeps its disks. A controller loses its disk only
//! among at least three voters, one at a time, and not in a schedule that has changed the voters
//! otherwise: a late request could remove a voter that the majority needs.

use crate::environment::machine::Machine;
use crate::simulation::Simulation;
use crate::workload::Workload;
use log::checkpoint::{META_PROPERTIES_FILE, parse_meta_properties};
use sim_clients::Command;
use std::collections::BTreeSet;
use uuid::Uuid;

#[derive(Default)]
pub(super) struct VoterChanges {
    /// Whether a fault has added or removed a voter.
    has_changed: bool,
    /// Voters that have lost their disks.
    replaced: BTreeSet<u16>,
    /// The last of them, until its new directory is that of a voter.
    replacement: Option<Replacement>,
}

#[derive(Clone, Copy)]
struct Replacement {
    node: u16,
    lost_directory: Uuid,
    /// `None` until the node has formatted its new disk.
    new_directory: Option<Uuid>,
}

impl VoterChanges {
    /// Requests that the controller is added or removed. `None`: not now.
    pub fn change(
        &mut self,
        (node, adds): (u16, bool),
        sim: &mut Simulation,
        workload: &mut Workload,
    ) -> Option<()> {
        let machine = &sim.machines[&node];
        if !self.replaced.is_empty() || !machine.config().process_roles.controller {
            return None;
        }
        let directory = directory_of(machine)?;
        let command = match adds {
            true => Command::AddVoter { node, directory },
            false => Command::RemoveVoter { node, directory },
        };
        workload.start_admin(sim, [command]);
        self.has_changed = true;
        Some(())
    }

    /// Whether the node is a voter that may lose its disk now.
    pub fn may_replace(&self, node: u16, sim: &Simulation) -> bool {
        let voters = sim.observer.voters();
        !self.has_changed
            && self.replacement.is_none()
            && !self.replaced.contains(&node)
            && voters.len() >= 3
            && voters.contains(&i32::from(node))
    }

    /// The voter is about to lose its disk.
    pub fn begin_replacement(&mut self, machine: &Machine) -> Option<()> {
        let (node, lost_directory) = (machine.id, directory_of(machine)?);
        self.replacement = Some(Replacement { node, lost_directory, new_directory: None });
        self.replaced.insert(node);
        Some(())
    }

    /// Replaces the lost directory in the voters when the node runs again, unless the node does
    /// that itself (KIP-1186).
    pub fn advance(&mut self, sim: &mut Simulation, workload: &mut Workload) {
        let Some(replacement) = &mut self.replacement else { return };
        let node = replacement.node;
        if let Some(directory) = replacement.new_directory {
            if sim.monitor().is_committed_voter(node, directory) {
                self.replacement = None;
                sim.coverage.reached("quorum: disk replaced");
            }
            return;
        }
        // Before its quorum member runs, the new `meta.properties` may not be synced.
        let machine = &sim.machines[&node];
        let is_running = machine.node().is_some_and(|node| node.inspect().quorum.is_some());
        let Some(directory) = is_running.then(|| directory_of(machine)).flatten() else { return };
        replacement.new_directory = Some(directory);
        if !machine.config().controller_quorum_auto_join_enable {
            let removal = Command::RemoveVoter { node, directory: replacement.lost_directory };
            workload.start_admin(sim, [removal, Command::AddVoter { node, directory }]);
        }
    }

    /// What a healed cluster still lacks.
    pub fn missing(&self) -> Option<String> {
        self.replacement
            .map(|replacement| format!("n{} is not a voter with its new disk", replacement.node))
    }
}

fn directory_of(machine: &Machine) -> Option<Uuid> {
    let content = machine.disk.content(META_PROPERTIES_FILE)?;
    let properties = parse_meta_properties(std::str::from_utf8(&content).ok()?).ok()?;
    Some(properties.directory_id)
}

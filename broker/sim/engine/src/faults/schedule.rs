//! Decides when and on which nodes the faults of a [`Scenario`] are injected and undone.
//!
//! Guarantees: a fault's target is resolved from the observer's state when the fault is due: at its
//! time, or after the event that it waits for. A fault without a target, or one that the
//! [`FaultBudget`] forbids, is recorded as not injected. Every other fault is undone after its
//! duration or by [`FaultSource::heal`]. Each fault has one [`FaultRecord`], for the judge.

mod targets;

use super::FaultSource;
use super::budget::{ClusterState, Damage, FaultBudget, damage_of};
use super::injector::{Injector, Undo};
use crate::environment::machine::Machine;
use crate::simulation::Simulation;
use crate::workload::Workload;
use model::fault::{Destroys, FaultRecord, FaultState, Role};
use plan::FaultName;
use scenario::{FailingOp, FaultKind, Scenario, ScheduledFault};
use std::collections::{BTreeMap, BTreeSet};
use targets::{has_process, includes_every_voter, resolve_targets};

pub struct ScheduleFaults {
    faults: Vec<ScheduledFault>,
    /// When the faults began; `at_ms` of a fault counts from here.
    began_ns: u64,
    next: usize,
    /// Faults whose time has come and that wait for an event, by index.
    waiting: Vec<usize>,
    /// How many of the observer's events were compared with the waiting faults.
    events_seen: usize,
    /// Faults whose event has occurred, by due time and index, with the event's node.
    triggered: BTreeMap<(u64, usize), u16>,
    /// The first node of the last fault that had a target.
    last_target: Option<u16>,
    /// By due time and fault index: how to undo the fault, and which nodes may leave an ISR until
    /// then.
    pending_undos: BTreeMap<(u64, usize), (Undo, Vec<u16>)>,
    /// Faults that wait for the next sync of a node, by index.
    failing_syncs: BTreeMap<usize, u16>,
    budget: FaultBudget,
    injector: Injector,
    records: Vec<FaultRecord>,
}

impl ScheduleFaults {
    pub fn new(scenario: &Scenario, began_ns: u64) -> ScheduleFaults {
        let mut faults = scenario.faults.clone();
        faults.sort_by_key(|fault| fault.at_ms);
        let records =
            faults.iter().enumerate().map(|(index, fault)| planned_record(index, fault, began_ns));
        ScheduleFaults {
            began_ns,
            next: 0,
            waiting: Vec::new(),
            events_seen: 0,
            triggered: BTreeMap::new(),
            last_target: None,
            pending_undos: BTreeMap::new(),
            failing_syncs: BTreeMap::new(),
            budget: FaultBudget::new(scenario),
            injector: Injector::new(scenario),
            records: records.collect(),
            faults,
        }
    }
}

impl FaultSource for ScheduleFaults {
    fn next_ns(&self) -> Option<u64> {
        let inject =
            self.faults.get(self.next).map(|fault| self.began_ns + fault.at_ms * 1_000_000);
        let undo = self.pending_undos.keys().next().map(|(at_ns, _)| *at_ns);
        let triggered = self.triggered.keys().next().map(|(at_ns, _)| *at_ns);
        [inject, undo, triggered].into_iter().flatten().min()
    }

    fn inject_due(&mut self, sim: &mut Simulation, workload: &mut Workload) {
        // The judge must know when the dirty pages were dropped, which can be long after the fault
        // was injected.
        let has_failed =
            |_: &usize, id: &mut u16| !sim.machines[id].disk.will_fail(FailingOp::Sync);
        for (index, _) in self.failing_syncs.extract_if(.., has_failed) {
            if self.records[index].asked_ms.is_some_and(|asked_ms| asked_ms + 500 < sim.now_ms()) {
                cov_mark::hit!(sync_fails_long_after_the_fault);
            }
            self.records[index].confirmed_ms = Some(sim.now_ms());
        }
        while let Some(undo) =
            self.pending_undos.first_entry().filter(|undo| undo.key().0 <= sim.now_ns)
        {
            let ((_, index), (undo, _)) = undo.remove_entry();
            self.undo(index, undo, sim);
        }
        self.injector.advance(sim, workload);
        self.observe_events(sim);
        while let Some(due) = self.triggered.first_entry().filter(|due| due.key().0 <= sim.now_ns) {
            let ((_, index), node) = due.remove_entry();
            self.inject(index, Some(node), sim, workload);
        }
        while let Some(fault) = self.faults.get(self.next) {
            if self.began_ns + fault.at_ms * 1_000_000 > sim.now_ns {
                break;
            }
            let (index, waits) = (self.next, fault.upon.is_some());
            self.next += 1;
            if waits {
                self.waiting.push(index);
            } else {
                self.inject(index, None, sim, workload);
            }
        }
    }

    fn heal(&mut self, sim: &mut Simulation, _: &mut Workload, left_out: &[u16]) {
        self.next = self.faults.len();
        self.waiting.clear();
        self.triggered.clear();
        for ((_, index), (undo, _)) in std::mem::take(&mut self.pending_undos) {
            self.undo(index, undo, sim);
        }
        self.injector.heal(sim, left_out);
    }

    fn is_over(&self) -> bool {
        self.next == self.faults.len()
            && self.waiting.is_empty()
            && self.triggered.is_empty()
            && self.pending_undos.is_empty()
    }

    fn is_idle(&self) -> bool {
        self.pending_undos.is_empty()
    }

    fn missing(&self) -> Option<String> {
        self.injector.missing()
    }

    fn records(&self) -> Vec<FaultRecord> {
        self.records.clone()
    }

    fn may_leave_out(&mut self, sim: &Simulation, nodes: &[u16]) -> bool {
        self.injector.has_intact_quorum(sim) && self.allows(Damage::Availability, nodes, None, sim)
    }

    fn exceeded_budget(&self) -> bool {
        self.budget.was_exceeded()
    }
}

impl ScheduleFaults {
    /// Brokers that the metadata does not describe correctly, that are about to end, or that are
    /// under a fault that may remove them from an ISR.
    fn unhealthy_brokers(&self, sim: &Simulation) -> BTreeSet<u16> {
        let is_healthy = |machine: &&Machine| {
            let Some(inspection) = machine.node().map(|node| node.inspect()) else { return false };
            let Some(epoch) = inspection.broker.and_then(|broker| broker.epoch) else {
                return false;
            };
            let registered = inspection.image.broker(i32::from(machine.id));
            registered.is_some_and(|known| known.epoch == epoch && !known.fenced)
                && !machine.disk.is_failing()
                && !machine.has_offline_directory()
                && !self.injector.has_impaired(machine)
                && !self.pending_undos.values().any(|(_, nodes)| nodes.contains(&machine.id))
        };
        sim.machines
            .values()
            .filter(|machine| !is_healthy(machine))
            .map(|machine| machine.id)
            .collect()
    }

    /// Schedules the faults that wait for one of the new events.
    fn observe_events(&mut self, sim: &Simulation) {
        let events = sim.observer.events.get(self.events_seen..).unwrap_or_default();
        self.events_seen = sim.observer.events.len();
        if self.waiting.is_empty() {
            return;
        }
        for (event, node) in events {
            let Ok(node) = u16::try_from(*node) else { continue };
            for index in
                self.waiting.extract_if(.., |index| self.faults[*index].upon == Some(*event))
            {
                let at_ns = sim.now_ns + self.faults[index].after_ms * 1_000_000;
                self.triggered.insert((at_ns, index), node);
            }
        }
    }

    fn allows(
        &mut self,
        damage: Damage,
        nodes: &[u16],
        replaced_voter: Option<u16>,
        sim: &Simulation,
    ) -> bool {
        let partitions = sim.observer.partitions().collect();
        let cluster =
            ClusterState { partitions, unhealthy: self.unhealthy_brokers(sim), replaced_voter };
        self.budget.allows(damage, nodes, &cluster)
    }

    fn inject(
        &mut self,
        index: usize,
        event_node: Option<u16>,
        sim: &mut Simulation,
        workload: &mut Workload,
    ) {
        let fault = self.faults[index].clone();
        let targets = resolve_targets(&fault.kind, sim, event_node.or(self.last_target));
        let nodes: Vec<u16> = targets.clone().unwrap_or_default();
        self.last_target = nodes.first().copied().or(self.last_target);
        let damage = damage_of(&fault.kind);
        // A partition affects both sides, but names only one. While the only voter is isolated, a
        // replaced leader does not learn that it was replaced.
        let affects_all = match fault.kind {
            FaultKind::Partition { .. } => true,
            FaultKind::Isolate { .. } => includes_every_voter(&nodes, sim),
            // Without heartbeats and metadata, the controller may fence every broker.
            _ if fault.kind.messages().is_some() => {
                let active = sim.observer.controller();
                nodes.first().is_none_or(|id| active == Some(i32::from(*id)))
            }
            _ => false,
        };
        let affected: Vec<u16> =
            if affects_all { sim.machines.keys().copied().collect() } else { nodes.clone() };
        // Further damage to such a disk would hide whether the node leaves it alone.
        let is_damaged = |id: &u16| self.injector.has_damaged_metadata(*id);
        let is_hidden =
            matches!(damage, Damage::Unsynced | Damage::Disk) && nodes.iter().any(is_damaged);
        let replaced =
            nodes.first().copied().filter(|id| self.injector.replaces_voter(&fault.kind, *id, sim));
        let allowed = targets.is_some()
            && !is_hidden
            && self.allows(damage, &affected, replaced, sim)
            && has_process(&fault.kind, &nodes, sim);
        let undo =
            if allowed { self.injector.inject(&fault.kind, &nodes, sim, workload) } else { None };
        if damage == Damage::Disk {
            self.injector.forget_foreign_files(&nodes);
        }
        let Some(undo) = undo else {
            self.records[index].state = FaultState::NotInjected;
            return;
        };
        let now_ms = sim.now_ms();
        let text = || format!("fault {}: {}", index + 1, describe(&fault, &nodes));
        sim.log_event(nodes.first().copied().unwrap_or(0), text);
        let record = &mut self.records[index];
        record.nodes = affected.iter().map(|id| format!("n{id}")).collect();
        record.state = FaultState::Confirmed;
        record.asked_ms = Some(now_ms);
        record.confirmed_ms = Some(now_ms);
        record.destroys = match damage {
            Damage::None | Damage::Availability => Destroys::Nothing,
            Damage::Unsynced => Destroys::Unsynced,
            Damage::Disk => Destroys::Disk,
        };
        if let FaultKind::DiskError { op: FailingOp::Sync, .. } = fault.kind {
            self.failing_syncs.insert(index, nodes[0]);
        }
        let affected_until_undone = if damage == Damage::None { Vec::new() } else { affected };
        self.pending_undos
            .insert((sim.now_ns + fault.for_ms * 1_000_000, index), (undo, affected_until_undone));
    }

    fn undo(&mut self, index: usize, undo: Undo, sim: &mut Simulation) {
        self.injector.undo(undo, sim);
        let record = &mut self.records[index];
        record.state = FaultState::Cleared;
        record.healed_ms = Some(sim.now_ms());
        record.cleared_ms = Some(sim.now_ms());
    }
}

fn planned_record(index: usize, fault: &ScheduledFault, began_ns: u64) -> FaultRecord {
    let mut name = serde_json::to_value(&fault.kind).unwrap_or_default();
    let name = name["fault"].take().as_str().unwrap_or("fault").to_owned();
    let consequences = FaultName::parse(&name).map_or(&[][..], FaultName::consequences).to_vec();
    FaultRecord {
        id: u32::try_from(index + 1).expect("few faults"),
        name,
        recipe: None,
        role: Role::One,
        partition: None,
        nodes: Vec::new(),
        state: FaultState::Planned,
        destroys: Destroys::Nothing,
        consequences,
        planned_ms: began_ns / 1_000_000 + fault.at_ms,
        asked_ms: None,
        confirmed_ms: None,
        healed_ms: None,
        cleared_ms: None,
        for_ms: Some(fault.for_ms),
        evidence: Vec::new(),
        parameters: BTreeMap::new(),
        legs: Vec::new(),
    }
}

fn describe(fault: &ScheduledFault, nodes: &[u16]) -> String {
    let (kind, for_ms) = (&fault.kind, fault.for_ms);
    let mut name = serde_json::to_value(kind).unwrap_or_default();
    let name = name["fault"].take();
    let on: Vec<String> = nodes.iter().map(|id| format!("n{id}")).collect();
    let on = if on.is_empty() { String::new() } else { format!(" {}", on.join(", ")) };
    let lasting = if for_ms > 0 { format!(" for {for_ms} ms") } else { String::new() };
    let api = kind.messages().map_or(String::new(), |messages| format!(" {}", messages.api));
    let event = serde_json::to_value(fault.upon).unwrap_or_default();
    let upon = event.as_str().map_or(String::new(), |event| format!(", upon {event}"));
    format!("{}{api}{on}{lasting}{upon}", name.as_str().unwrap_or("fault"))
}

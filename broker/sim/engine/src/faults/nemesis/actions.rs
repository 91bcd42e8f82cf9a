//! Executes the nemesis' actions: has the [`Injector`] inject and undo faults, and probes them.
//!
//! A reset is confirmed only if there was a connection to reset, and a fault on messages only if
//! there was a message.

use crate::environment::machine::Machine;
use crate::environment::network::Host;
use crate::faults::injector::{Injector, Undo};
use crate::simulation::Simulation;
use crate::workload::Workload;
use model::evidence;
use model::evidence::{Count, EvidenceItem, texts};
use plan::fault::link::Link;
use plan::target::{Action, Event, Expect, Peer};
use plan::{Fault, Millis};
use scenario::{FaultKind, PathEffect, from_plan};
use std::collections::BTreeMap;

/// The id of a fault, and the name of one of its nodes.
type Key = (u32, String);

/// A fault injected on one node.
struct InjectedFault {
    planned: Fault,
    kind: FaultKind,
    undo: Undo,
    injected_ns: u64,
    healed: bool,
    /// The process did not exit within its grace period.
    exceeded_grace: bool,
    /// How many connections, paths or messages a link fault has affected.
    affected: u64,
}

pub struct Executor {
    ids: BTreeMap<String, u16>,
    injector: Injector,
    injected: BTreeMap<Key, InjectedFault>,
}

impl Executor {
    pub fn new(ids: BTreeMap<String, u16>, injector: Injector) -> Executor {
        Executor { ids, injector, injected: BTreeMap::new() }
    }

    /// Executes an action. Returns the resulting event for the nemesis.
    pub fn execute(
        &mut self,
        sim: &mut Simulation,
        workload: &mut Workload,
        action: Action,
    ) -> Event {
        match action {
            Action::Inject { fault_id, node, fault, peers } => {
                sim.log_event(self.ids[&node], || format!("fault {fault_id}: {fault}"));
                self.inject(sim, workload, (fault_id, node.clone()), fault, &peers);
                Event::Done { fault_id, node }
            }
            Action::Pulse { fault_id, node, on } => {
                self.pulse(sim, workload, &(fault_id, node.clone()), on);
                Event::Done { fault_id, node }
            }
            Action::Heal { fault_id, node } => {
                self.heal(sim, workload, &(fault_id, node.clone()));
                Event::Done { fault_id, node }
            }
            Action::Probe { fault_id, node, expect } => {
                let (holds, evidence) = self.probe(sim, &(fault_id, node.clone()));
                let reason = || texts(&evidence);
                match (expect, holds) {
                    (Expect::InEffect, true) => Event::Confirmed { fault_id, node, evidence },
                    (Expect::InEffect, false) => {
                        Event::NotConfirmed { fault_id, node, reason: reason() }
                    }
                    (Expect::Over, false) => Event::Cleared { fault_id, node, evidence },
                    (Expect::Over, true) => Event::NotCleared { fault_id, node, reason: reason() },
                }
            }
        }
    }

    fn inject(
        &mut self,
        sim: &mut Simulation,
        workload: &mut Workload,
        key: Key,
        planned: Fault,
        peers: &[Peer],
    ) {
        let id = self.ids[&key.1];
        let hosts = |peer: &Peer| match peer {
            Peer::Node(name) => vec![self.ids[name]],
            Peer::Clients => sim.client_hosts().collect(),
        };
        let peers: Vec<u16> = peers.iter().flat_map(hosts).collect();
        let kind = from_plan::fault(planned, id, &peers).expect("the plan was not refused");
        let mut fault = InjectedFault {
            planned,
            kind,
            undo: Undo::Nothing,
            injected_ns: sim.now_ns,
            healed: false,
            exceeded_grace: false,
            affected: 0,
        };
        fault.inject(&mut self.injector, id, sim, workload);
        if let Some(evidence) = fault.probe_link(sim)
            && fault.affected > 0
        {
            sim.log_event(id, || evidence.text);
        }
        self.injected.insert(key, fault);
    }

    fn pulse(&mut self, sim: &mut Simulation, workload: &mut Workload, key: &Key, on: bool) {
        let Some(fault) = self.injected.get_mut(key).filter(|fault| !fault.healed) else { return };
        if !on {
            fault.undo(&mut self.injector, sim);
        } else if !fault.is_cutting() {
            fault.inject(&mut self.injector, self.ids[&key.1], sim, workload);
        }
    }

    /// The nemesis repeats this until a probe finds that the fault is over.
    fn heal(&mut self, sim: &mut Simulation, workload: &mut Workload, key: &Key) {
        let id = self.ids[&key.1];
        let Some(fault) = self.injected.get_mut(key) else { return };
        fault.healed = true;
        if let Undo::PassMessages(_) = fault.undo
            && let Some(evidence) = fault.probe_link(sim)
        {
            sim.log_event(id, || evidence.text);
        }
        // These faults can end while a process runs. If it exits, the next heal starts another.
        let may_run = matches!(
            fault.planned,
            Fault::CrashLoop { .. } | Fault::Terminate { .. } | Fault::OldSnapshot
        );
        if may_run && matches!(fault.undo, Undo::Start(_)) && sim.machine(id).is_up() {
            return;
        }
        fault.undo(&mut self.injector, sim);
        if fault.fails_io() {
            // An error that no operation has got ends too. Those of other faults stay.
            let now_ns = sim.now_ns;
            sim.machine(id).disk.heal(now_ns);
            for ((_, node), other) in &mut self.injected {
                if *node == key.1 && other.fails_io() && !other.healed {
                    other.inject(&mut self.injector, id, sim, workload);
                }
            }
        }
    }

    /// Whether the fault is in effect, and the evidence.
    fn probe(&mut self, sim: &mut Simulation, key: &Key) -> (bool, Vec<EvidenceItem>) {
        let id = self.ids[&key.1];
        let Some(fault) = self.injected.get_mut(key) else {
            return (false, vec![evidence!("nothing_to_undo", "there was nothing to undo")]);
        };
        if let FaultKind::Paths { effect: PathEffect::Cut, .. } = fault.kind {
            return self.probe_cut(sim, &self.injected[key]);
        }
        if let Some(evidence) = fault.probe_link(sim) {
            return (fault.affected > 0 && !fault.healed, vec![evidence]);
        }
        let mut evidence = vec![process_state(sim.machine(id))];
        if let Fault::Terminate { grace } = fault.planned
            && !fault.healed
        {
            evidence.extend(fault.await_exit(sim, id, grace));
        }
        let machine = sim.machine(id);
        let holds = match fault.kind {
            FaultKind::Stall { .. } => machine.is_stalled(),
            FaultKind::ClockShift { .. } => !fault.healed,
            // A node that exited because of the fault must be restarted before the fault is over.
            FaultKind::DiskFull { .. }
            | FaultKind::DiskError { .. }
            | FaultKind::Rollback { .. } => !fault.healed || !machine.is_up(),
            _ => !machine.is_up(),
        };
        (holds, evidence)
    }

    fn probe_cut(&self, sim: &Simulation, fault: &InjectedFault) -> (bool, Vec<EvidenceItem>) {
        let paths = fault.paths();
        let is_cut = |path: &&(u16, u16)| sim.network.cuts_between(Host(path.0), Host(path.1)) > 0;
        let cut = paths.iter().filter(is_cut).count();
        let count = |count: usize| Count(count as u64, "network path");
        if fault.is_cutting() {
            let cut_paths = evidence!("paths_cut", "{count} cut", count = count(cut));
            return (cut == paths.len(), vec![cut_paths]);
        }
        let open = count(paths.len() - cut);
        let mut evidence = vec![evidence!("paths_open", "{count} open again", count = open)];
        let mut others: BTreeMap<u32, u64> = BTreeMap::new();
        for path in paths {
            let cuts = |other: &InjectedFault| other.is_cutting() && other.paths().contains(path);
            if let Some(((fault_id, _), _)) = self.injected.iter().rfind(|(_, other)| cuts(other)) {
                *others.entry(*fault_id).or_default() += 1;
            }
        }
        for (fault_id, paths) in others {
            evidence.push(evidence!(
                "other_fault_still_holds",
                "fault {fault} still cuts {paths}",
                fault = fault_id,
                paths = Count(paths, "path"),
            ));
        }
        (false, evidence)
    }
}

impl InjectedFault {
    fn inject(
        &mut self,
        injector: &mut Injector,
        id: u16,
        sim: &mut Simulation,
        workload: &mut Workload,
    ) {
        let undo = injector.inject(&self.kind, &[id], sim, workload);
        self.undo = match self.kind {
            // `await_exit` keeps the supervisor from starting the next process.
            FaultKind::Shutdown { .. } => Undo::Start(id),
            _ => undo.expect("the faults of plans apply to a node in any state"),
        };
    }

    /// A repeated call only starts or resumes the process again.
    fn undo(&mut self, injector: &mut Injector, sim: &mut Simulation) {
        let repeated = match self.undo {
            Undo::Start(id) | Undo::RestoreSnapshot(id, _) => Undo::Start(id),
            Undo::Resume(id) => Undo::Resume(id),
            _ => Undo::Nothing,
        };
        injector.undo(std::mem::replace(&mut self.undo, repeated), sim);
    }

    fn is_cutting(&self) -> bool {
        matches!(self.undo, Undo::HealCuts(_))
    }

    fn fails_io(&self) -> bool {
        matches!(self.kind, FaultKind::DiskFull { .. } | FaultKind::DiskError { .. })
    }

    fn paths(&self) -> &[(u16, u16)] {
        if let FaultKind::Paths { paths, .. } = &self.kind { paths } else { &[] }
    }

    /// Counts what a link fault has affected so far. `None`: it is another fault.
    fn probe_link(&mut self, sim: &Simulation) -> Option<EvidenceItem> {
        let Fault::Link(link) = self.planned else { return None };
        self.affected = match self.undo {
            Undo::PassMessages(number) => sim.network.messages_affected(number),
            Undo::Reset { connections } => connections as u64,
            Undo::RestoreLinks(_) => self.paths().len() as u64,
            _ => self.affected,
        };
        Some(link_evidence(link, self.affected))
    }

    /// Kills a process that exceeds its grace period, and keeps an exited one down. Returns how it
    /// exited, once it has.
    fn await_exit(&mut self, sim: &mut Simulation, id: u16, grace: Millis) -> Option<EvidenceItem> {
        if !sim.machine(id).is_up() {
            // The supervisor must not restart it before the fault is healed.
            sim.cancel_start(id);
            let took_ms = (sim.now_ns - self.injected_ns) / 1_000_000;
            return Some(match self.exceeded_grace {
                true => evidence!(
                    "grace_period_exceeded",
                    "still running {grace_ms} ms after SIGTERM, killed with SIGKILL",
                    grace_ms = grace.0,
                ),
                false => evidence!(
                    "exited_after_sigterm",
                    "exited {took_ms} ms after SIGTERM",
                    took_ms = took_ms,
                ),
            });
        }
        if sim.now_ns >= self.injected_ns + grace.0 * 1_000_000 {
            self.exceeded_grace = true;
            sim.kill(id);
        }
        None
    }
}

fn link_evidence(link: Link, affected: u64) -> EvidenceItem {
    match link {
        Link::LoseResponse { api, .. } => evidence!(
            "responses_lost",
            "{count} of {api} lost",
            api = api.name,
            count = Count(affected, "response"),
        ),
        Link::DelayApi { api, delay } => evidence!(
            "requests_delayed",
            "{count} of {api} delayed by {total_ms} ms in total",
            api = api.name,
            count = Count(affected, "request"),
            total_ms = affected * delay.0,
        ),
        Link::Reset { .. } => {
            let connections = Count(affected, "connection");
            evidence!("connections_reset", "{count} reset", count = connections)
        }
        _ => {
            let paths = Count(affected, "network path");
            evidence!("paths_slowed", "{count} slowed", count = paths)
        }
    }
}

fn process_state(machine: &Machine) -> EvidenceItem {
    match (machine.is_up(), machine.is_stalled()) {
        (false, _) => evidence!("process_dead", "the process is dead"),
        (true, true) => evidence!("process_stopped", "the process is stopped"),
        (true, false) => evidence!("process_runs", "the process runs"),
    }
}

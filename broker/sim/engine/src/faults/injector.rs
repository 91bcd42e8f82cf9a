//! Applies faults to the simulated cluster, and undoes them.
//!
//! The caller decides when, and on which nodes. The injector tracks the damage that outlasts a
//! fault, and repairs it in [`Injector::heal`].

mod foreign_files;
mod metadata_damage;
mod metadata_repair;
mod paths;
mod voters;

use crate::environment::clock::WallShift;
use crate::environment::disk::Snapshot;
use crate::environment::machine::Machine;
use crate::environment::network::Host;
use crate::simulation::Simulation;
use crate::workload::Workload;
use foreign_files::ForeignFiles;
use invariants::Loss;
use metadata_damage::DamagedDisk;
use metadata_repair::is_voting;
use model::random::Random;
use paths::{affect, cut_pairs, message_effect, message_paths};
use scenario::{FaultKind, PathEffect, Scenario};
use std::collections::{BTreeMap, BTreeSet};
use voters::VoterChanges;

/// How a fault is undone.
pub enum Undo {
    Start(u16),
    AllowRestart(u16),
    Resume(u16),
    /// By its host.
    ResumeClient(u16),
    HealCuts(Vec<(Host, Host)>),
    RestoreNetworkSpeed(Host),
    RestoreDiskSpeed(u16),
    FreeDiskSpace(u16),
    RepairMetadata(u16),
    /// By the number of the fault on messages.
    PassMessages(u32),
    /// By the number of the impairment.
    RestoreLinks(u32),
    RestoreClock(u16, WallShift),
    RestoreSnapshot(u16, Box<Snapshot>),
    /// Nothing: the hosts open new connections in place of these.
    Reset {
        connections: usize,
    },
    Nothing,
}

pub struct Injector {
    /// Nodes that got SIGTERM, with the process that got it. Such a broker leaves every ISR.
    shutting_down: BTreeMap<u16, u32>,
    /// Nodes with bit rot. Their disks are replaced before the cluster counts as healed.
    corrupted_disks: BTreeSet<u16>,
    /// Nodes with a damaged metadata log.
    damaged_metadata: BTreeMap<u16, DamagedDisk>,
    /// Nodes whose metadata log was deleted, to be fetched from the other voters.
    deleted_metadata: BTreeSet<u16>,
    /// By node. No later fault has changed these files.
    foreign_files: BTreeMap<u16, Vec<ForeignFiles>>,
    /// `None` with a static quorum.
    voter_changes: Option<VoterChanges>,
    random: Random,
}

impl Injector {
    pub fn new(scenario: &Scenario) -> Injector {
        Injector {
            shutting_down: BTreeMap::new(),
            corrupted_disks: BTreeSet::new(),
            damaged_metadata: BTreeMap::new(),
            deleted_metadata: BTreeSet::new(),
            foreign_files: BTreeMap::new(),
            voter_changes: scenario.cluster.dynamic_quorum.then(VoterChanges::default),
            random: Random::new(scenario.seed, "strikes"),
        }
    }

    /// Injects the fault on `nodes`, its resolved targets. `None`: their state does not allow it.
    pub fn inject(
        &mut self,
        kind: &FaultKind,
        nodes: &[u16],
        sim: &mut Simulation,
        workload: &mut Workload,
    ) -> Option<Undo> {
        let first = nodes.first().copied().unwrap_or(0);
        match kind {
            FaultKind::Kill { .. } => {
                sim.kill(first);
                Some(Undo::Start(first))
            }
            FaultKind::PowerLoss { .. } => {
                sim.cut_power(first);
                sim.cancel_start(first);
                Some(Undo::Start(first))
            }
            FaultKind::PowerLossOfAll { .. } => {
                for id in nodes {
                    sim.cut_power(*id);
                    // Every machine takes its own time to boot.
                    let boot_ns = 50_000_000 + self.random.below(500_000_000);
                    sim.start_at(*id, sim.now_ns + boot_ns);
                }
                Some(Undo::Nothing)
            }
            FaultKind::Shutdown { .. } => {
                self.shutting_down.insert(first, sim.machine(first).incarnation);
                sim.shut_down(first);
                Some(Undo::AllowRestart(first))
            }
            FaultKind::Stall { .. } => {
                sim.stall(first);
                Some(Undo::Resume(first))
            }
            FaultKind::Wipe { .. } => {
                let is_replaced = self.replaces_voter(kind, first, sim);
                if is_replaced {
                    self.voter_changes.as_mut()?.begin_replacement(sim.machine(first))?;
                }
                sim.kill(first);
                sim.apply_loss(first, if is_replaced { Loss::Replaced } else { Loss::Destroyed });
                sim.machine(first).disk.wipe();
                Some(Undo::Start(first))
            }
            FaultKind::OldSnapshot { age_ms, .. } => {
                sim.kill(first);
                let now_ns = sim.now_ns;
                sim.machine(first).restore_snapshot(now_ns, age_ms * 1_000_000)?;
                sim.apply_loss(first, Loss::Destroyed);
                Some(Undo::Start(first))
            }
            FaultKind::Rollback { .. } => {
                Some(Undo::RestoreSnapshot(first, Box::new(sim.machine(first).disk.snapshot())))
            }
            FaultKind::Cut { .. } | FaultKind::Isolate { .. } | FaultKind::Partition { .. } => {
                Some(affect(cut_pairs(kind, nodes, sim), PathEffect::Cut, sim))
            }
            FaultKind::Paths { paths, effect } => {
                let paths = paths.iter().map(|(from, to)| (Host(*from), Host(*to)));
                Some(affect(paths.collect(), *effect, sim))
            }
            FaultKind::Reset { .. } => {
                sim.network.reset_all(sim.now_ns, Host(first));
                Some(Undo::Nothing)
            }
            FaultKind::ForgetConnections { .. } => {
                sim.network.forget_all(sim.now_ns, Host(first));
                Some(Undo::Nothing)
            }
            FaultKind::SlowNetwork { delay_us_mean, .. } => {
                sim.network.slow(Host(first), Some(*delay_us_mean));
                Some(Undo::RestoreNetworkSpeed(Host(first)))
            }
            FaultKind::SlowDisk { factor, .. } => {
                let now_ns = sim.now_ns;
                sim.machine(first).disk.slow(now_ns, Some(*factor));
                Some(Undo::RestoreDiskSpeed(first))
            }
            FaultKind::LoseRequest(messages)
            | FaultKind::LoseResponse(messages)
            | FaultKind::DelayApi(messages)
            | FaultKind::HoldRequest(messages)
            | FaultKind::DelayResponse(messages) => {
                let effect = PathEffect::Messages {
                    api: messages.api_key()?,
                    effect: message_effect(kind, messages),
                    percent: 100,
                    messages_max: messages.messages,
                };
                Some(affect(message_paths(messages, nodes.first().copied(), sim), effect, sim))
            }
            FaultKind::DiskError { op, .. } => {
                sim.machine(first).disk.fail_next(*op);
                Some(Undo::Nothing)
            }
            FaultKind::DiskFull { .. } => {
                sim.machine(first).disk.set_full(true);
                Some(Undo::FreeDiskSpace(first))
            }
            FaultKind::BitRot { .. } => {
                let mut random = self.random.clone();
                self.random.next();
                let (path, at) = sim.machine(first).disk.rot(&mut random)?;
                sim.apply_loss(first, Loss::Corrupted);
                self.corrupted_disks.insert(first);
                sim.log_event(first, || format!("a bit flipped in {path} at {at}"));
                Some(Undo::Nothing)
            }
            FaultKind::DamagedMetadata { damage, .. }
                if !self.damaged_metadata.contains_key(&first) =>
            {
                let mut random = self.random.clone();
                self.random.next();
                sim.end_process(first);
                sim.start_at(first, sim.now_ns);
                let disk = &mut sim.machine(first).disk;
                // Without committed records, the fault is only a restart.
                if let Some(damaged) = metadata_damage::inflict(disk, *damage, &mut random) {
                    self.damaged_metadata.insert(first, damaged);
                }
                Some(Undo::RepairMetadata(first))
            }
            // A node refuses a directory that has files, but no identity.
            FaultKind::ForeignFiles { .. }
                if !self.damaged_metadata.contains_key(&first)
                    && sim.machine(first).disk.content("meta.properties").is_some() =>
            {
                sim.kill(first);
                let number = self.foreign_files.values().map(Vec::len).sum();
                let added = foreign_files::add(&mut sim.machine(first).disk, number);
                self.foreign_files.entry(first).or_default().push(added);
                Some(Undo::Start(first))
            }
            FaultKind::ClockJump { by_ms, .. } => {
                sim.machine(first).clock.jump(*by_ms);
                Some(Undo::Nothing)
            }
            &FaultKind::ClockShift { by_ms, ppm, period_ms, .. } => {
                let period_ns = period_ms * 1_000_000;
                let shift = WallShift { by_ms, ppm, period_ns, from_ns: sim.now_ns };
                sim.machine(first).clock.add_shift(shift);
                Some(Undo::RestoreClock(first, shift))
            }
            FaultKind::RecreateTopic { topic } => {
                workload.recreate_topic(*topic, sim).then_some(Undo::Nothing)
            }
            FaultKind::RestartClient { client } => {
                workload.restart(*client, sim).then_some(Undo::Nothing)
            }
            FaultKind::PauseClient { client } => {
                workload.pause(*client, sim).map(Undo::ResumeClient)
            }
            FaultKind::OverlapClient { client } => {
                workload.overlap(*client, sim).map(Undo::ResumeClient)
            }
            FaultKind::ElectPreferred
            | FaultKind::AlterTopic { .. }
            | FaultKind::CreatePartitions { .. }
            | FaultKind::Reassign { .. }
            | FaultKind::DeleteRecords { .. }
            | FaultKind::MoveReplica { .. } => {
                workload.run_admin_command(kind, sim).then_some(Undo::Nothing)
            }
            FaultKind::ChangeSetting { setting, set } => {
                workload.change_setting(*setting, *set, sim).then_some(Undo::Nothing)
            }
            FaultKind::AddVoter { .. } | FaultKind::RemoveVoter { .. } => {
                let adds = matches!(kind, FaultKind::AddVoter { .. });
                self.voter_changes.as_mut()?.change((first, adds), sim, workload)?;
                Some(Undo::Nothing)
            }
            FaultKind::DamagedMetadata { .. } | FaultKind::ForeignFiles { .. } => None,
        }
    }

    pub fn undo(&mut self, undo: Undo, sim: &mut Simulation) {
        match undo {
            Undo::Start(id) => {
                sim.allow_restart(id);
                sim.start_at(id, sim.now_ns);
            }
            Undo::AllowRestart(id) => sim.allow_restart(id),
            Undo::Resume(id) => sim.resume(id),
            Undo::ResumeClient(host) => sim.resume_client(host),
            Undo::HealCuts(cut_pairs) => {
                for (from, to) in cut_pairs {
                    sim.network.heal_cut(from, to);
                }
            }
            Undo::RestoreNetworkSpeed(host) => sim.network.slow(host, None),
            Undo::RestoreDiskSpeed(id) => {
                let now_ns = sim.now_ns;
                sim.machine(id).disk.slow(now_ns, None);
            }
            Undo::PassMessages(number) => sim.network.remove_message_fault(number),
            Undo::FreeDiskSpace(id) => sim.machine(id).disk.set_full(false),
            Undo::RepairMetadata(id) => self.repair_metadata(id, sim),
            Undo::RestoreLinks(number) => sim.network.restore_links(sim.now_ns, number),
            Undo::RestoreClock(id, shift) => sim.machine(id).clock.remove_shift(shift),
            Undo::RestoreSnapshot(id, snapshot) => {
                sim.kill(id);
                sim.machine(id).disk.restore(&snapshot);
                sim.apply_loss(id, Loss::Destroyed);
                sim.start_at(id, sim.now_ns);
            }
            Undo::Reset { .. } | Undo::Nothing => {}
        }
    }

    /// Continues the replacement of a voter that has lost its disk.
    pub fn advance(&mut self, sim: &mut Simulation, workload: &mut Workload) {
        if let Some(changes) = &mut self.voter_changes {
            changes.advance(sim, workload);
        }
    }

    /// Repairs network and disks, and starts all nodes but those in `left_out`.
    pub fn heal(&mut self, sim: &mut Simulation, left_out: &[u16]) {
        sim.network.heal(sim.now_ns);
        self.check_foreign_files(sim);
        for id in self.corrupted_disks.clone() {
            sim.end_process(id);
            sim.apply_loss(id, Loss::Destroyed);
            sim.machine(id).disk.wipe();
            self.foreign_files.remove(&id);
        }
        self.corrupted_disks.clear();
        let ids: Vec<u16> = sim.machines.keys().copied().collect();
        for id in ids {
            let now_ns = sim.now_ns;
            sim.machine(id).disk.heal(now_ns);
            if left_out.contains(&id) {
                sim.kill(id);
            } else {
                sim.resume(id);
                if !sim.machine(id).is_up() {
                    sim.start_at(id, sim.now_ns);
                }
            }
        }
    }

    /// What the healed cluster has not repaired yet.
    pub fn missing(&self) -> Option<String> {
        self.voter_changes.as_ref()?.missing()
    }

    /// Whether the quorum works while a minority of the scenario's voters is down.
    pub fn has_intact_quorum(&self, sim: &Simulation) -> bool {
        // A voter that restores its metadata log does not vote, so that the quorum needs all
        // others.
        let is_restored = |id: &u16| is_voting(&sim.machines[id]);
        // A dynamic quorum may have too few voters.
        self.voter_changes.is_none()
            && self.damaged_metadata.is_empty()
            && self.deleted_metadata.iter().all(is_restored)
    }

    /// Whether an earlier fault will end the machine's process, or has corrupted its disk.
    pub fn has_impaired(&self, machine: &Machine) -> bool {
        self.corrupted_disks.contains(&machine.id)
            || self.shutting_down.get(&machine.id) == Some(&machine.incarnation)
    }

    pub fn has_damaged_metadata(&self, node: u16) -> bool {
        self.damaged_metadata.contains_key(&node)
    }

    /// Stops checking the foreign files of nodes on which a fault may destroy them.
    pub fn forget_foreign_files(&mut self, nodes: &[u16]) {
        self.foreign_files.retain(|id, _| !nodes.contains(id));
    }

    /// Whether the fault wipes a voter that the quorum can replace.
    pub fn replaces_voter(&self, kind: &FaultKind, node: u16, sim: &Simulation) -> bool {
        matches!(kind, FaultKind::Wipe { .. })
            && self.voter_changes.as_ref().is_some_and(|changes| changes.may_replace(node, sim))
    }

    fn check_foreign_files(&self, sim: &mut Simulation) {
        for (id, files) in &self.foreign_files {
            let disk = &sim.machines[id].disk;
            if let Some(name) = files.iter().find_map(|files| files.missing(disk)) {
                let text = format!("n{id} changed or deleted {name}, a file that it did not write");
                sim.fail("foreign-files", text);
            }
        }
    }
}

//! The mirror's part of a run: its workers, if highwater starts them, and the watch that records
//! what it copies.

use super::worker_faults::WorkerFaults;
use crate::lockstep::{Failover, Party};
use crate::request::{Mode, Request};
use crate::stages::faults::fault_log::FaultLog;
use crate::stages::prepare::Control;
use crate::stepper::Stepper;
use crate::testbed::Testbed;
use crate::variant::ActiveVariant;
use anyhow::Result;
use console::Refused;
use inject::UndoLog;
use mirror::{Claims, Departure, Disturbance, DrillSetup, MirrorWatch, Timing};
use nemesis::Nemesis;
use plan::{Mirror, MirrorMode, Naming, Plan, TargetKind};
use std::collections::BTreeSet;
use std::time::Duration;
use store::run_record::RunRecord;
use store::{MIRROR_FAULTS, MIRROR_HISTORY, RunDir};
use targets::mirror::Workers;

/// The rate of the drill's producers, if the workload's rate is unlimited.
const DRILL_RATE_PER_S: u64 = 1_000;

pub struct MirrorRun<'a> {
    plan: &'a Plan,
    mirror: &'a Mirror,
    seed: u64,
    keeps_topics: bool,
    /// The run directory of cluster A.
    directory: RunDir,
    workers: Option<Workers>,
    watch: Option<MirrorWatch>,
    warnings: Vec<String>,
    /// The mirror has begun to copy, so faults may have followed.
    pub has_copied: bool,
}

impl<'a> MirrorRun<'a> {
    pub fn new(request: &Request<'a>, mirror: &'a Mirror, directory: RunDir) -> MirrorRun<'a> {
        let (plan, seed, keeps_topics) = (request.plan, request.seed, request.keep_data);
        MirrorRun {
            plan,
            mirror,
            seed,
            keeps_topics,
            directory,
            workers: None,
            watch: None,
            warnings: Vec::new(),
            has_copied: false,
        }
    }

    /// Starts the watch, and then the workers, so that they find its topics and groups at once. The
    /// arrays have cluster A first, and then B.
    pub fn start(
        &mut self,
        loads: [&ActiveVariant; 2],
        testbeds: &[Testbed; 2],
        control: &Control<'_>,
    ) -> Result<()> {
        let directory = self.directory.subdirectory("mirror")?;
        if self.mirror.maker.is_some() {
            self.workers = Some(Workers::prepare(targets::mirror::Setup {
                plan: self.plan,
                sites: [0, 1].map(|at| targets::mirror::SiteSetup {
                    cluster: testbeds[at].cluster.as_ref(),
                    run: loads[at].context.run,
                    topics: loads[at]
                        .context
                        .loaded_topics()
                        .iter()
                        .map(|topic| topic.name.clone())
                        .collect(),
                }),
                seed: self.seed,
                directory: directory.path().to_path_buf(),
                keeps_topics: self.keeps_topics,
                undo: testbeds[0].undo.clone(),
            })?);
        }
        for line in self.workers.iter().flat_map(Workers::warnings) {
            control.progress.event(&line);
        }
        let setup = self.watch_setup(loads, testbeds, control);
        self.watch = Some(MirrorWatch::start(setup, &|| control.interrupt.is_set())?);
        self.workers.iter_mut().try_for_each(Workers::start_all)
    }

    fn watch_setup(
        &self,
        loads: [&ActiveVariant; 2],
        testbeds: &[Testbed; 2],
        control: &Control<'_>,
    ) -> mirror::Setup {
        let (mirror, workers) = (self.mirror, self.workers.as_ref());
        let aliases = workers.map_or_else(|| mirror.aliases.clone(), Workers::aliases);
        let active_active = mirror.mode == MirrorMode::ActiveActive;
        let is_identity = mirror.naming == Naming::Identity;
        let has_drill = mirror.drill.is_some() && control.mode == Mode::Run;
        let workers_copy_back = workers.is_some() && mirror.copies_back();
        mirror::Setup {
            history: self.directory.file(MIRROR_HISTORY),
            clock: control.clock,
            sites: [0, 1].map(|at| mirror::SiteSetup {
                alias: aliases[at].clone(),
                bootstrap: loads[at].bootstrap.clone(),
                context: loads[at].context.clone(),
                is_external: testbeds[at].is_external,
            }),
            naming: mirror::Naming { separator: mirror.separator.clone(), is_identity },
            active_active,
            claims: Claims {
                exactly_once: mirror.exactly_once,
                read_committed: mirror.read_committed,
                checkpoints: workers.is_some_and(Workers::emits_checkpoints),
                group_offsets: workers.map_or(mirror.sync_groups, Workers::syncs_groups),
                settings: workers.is_some_and(Workers::syncs_settings),
                acls: workers.is_some_and(Workers::syncs_acls),
            },
            timing: workers
                .into_iter()
                .flat_map(Workers::flows)
                .map(|property| Timing::from_properties(&property))
                .reduce(Timing::longer),
            drill: has_drill.then(|| DrillSetup {
                rate_per_s: self.plan.workload.rate.per_second.unwrap_or(DRILL_RATE_PER_S),
                copies_back: !is_identity && (active_active || workers_copy_back),
            }),
            copies_within: Duration::from_millis(mirror.catch_up.0),
            group_lag: Duration::from_millis(mirror.group_lag.0),
            keeps_topics: self.keeps_topics,
        }
    }

    /// The failover drill, if the plan has one. It does not harm an external cluster.
    pub fn failover(&self) -> Option<Failover> {
        let departure = match (self.plan.target.kind, &self.workers) {
            (TargetKind::Bundled | TargetKind::Kafka, _) => Departure::Killed,
            (TargetKind::External, Some(_)) => Departure::CutOff,
            (TargetKind::External, None) => Departure::Abandoned,
        };
        let application = self.watch.as_ref()?.drill()?;
        Some(Failover::new(self.mirror.drill?, departure, application, self.mirror.catch_up))
    }

    /// Waits until the mirror copies, injects the faults on its workers, and reads the copies. An
    /// error ends the faults on both clusters.
    pub fn record(
        &mut self,
        mut party: Party,
        undo: UndoLog,
        mut control: Control<'_>,
    ) -> Result<()> {
        self.wait_until_copying(&party, &mut control)
            .and_then(|()| self.inject(&mut party, undo, &mut control))
            .and_then(|()| self.read(&party, &mut control))
            .inspect_err(|error| party.end(&format!("{error:#}")))
    }

    fn wait_until_copying(&mut self, party: &Party, control: &mut Control<'_>) -> Result<()> {
        let Control { progress, interrupt, .. } = control;
        progress.phase("up", &format!("{}; waiting until it copies", self.name()));
        let watch = self.watch.as_mut().expect("the watch was started");
        watch.wait_until_copying(&|| interrupt.is_set(), &mut |waiting_for| {
            progress.tick(&format!("waiting for {waiting_for}"));
            if let Some(why) = party.why_ended() {
                return Err(Refused::could_not_run(why).into());
            }
            self.workers.iter_mut().try_for_each(|workers| workers.require_running())
        })
    }

    fn inject(
        &mut self,
        party: &mut Party,
        undo: UndoLog,
        control: &mut Control<'_>,
    ) -> Result<()> {
        self.has_copied = true;
        let (plan, seed) = (&self.mirror.of_workers, party.cluster.seed(self.seed));
        let topology = self.workers.as_ref().map(Workers::topology).unwrap_or_default();
        let nemesis = Nemesis::new(plan, control.mode.schedule(plan, seed), topology);
        let faults = WorkerFaults {
            workers: self.workers.as_mut(),
            watch: self.watch.as_ref().expect("the watch was started"),
            stepper: Stepper::new(nemesis, undo, seed, control.clock),
            log: FaultLog::new(self.directory.create(MIRROR_FAULTS)?, &plan.topic.name),
            on_copying_workers: Default::default(),
            next_status_ms: 0,
            party,
            control,
        };
        self.warnings = faults.run(plan.time)?;
        Ok(())
    }

    fn read(&mut self, party: &Party, control: &mut Control<'_>) -> Result<()> {
        let Control { progress, interrupt, .. } = control;
        progress.phase("read", "waiting until it has caught up, then reading sources and copies");
        let watch = self.watch.as_mut().expect("the watch was started");
        // A run that has ended early does not wait long for the mirror.
        let is_healed =
            party.have_all_recovered() && party.why_ended().is_none() && !interrupt.is_set();
        let mut reassigned_at = self.workers.as_ref().and_then(Workers::reassigned_at);
        watch.catch_up_and_read(is_healed, &|| interrupt.is_urgent(), &mut |waiting_for| {
            progress.tick(&format!("waiting for {waiting_for}"));
            let Some(workers) = &mut self.workers else { return Vec::new() };
            let restarts = workers.supervise(&BTreeSet::new());
            restarts.iter().for_each(|line| progress.event(line));
            let before = std::mem::replace(&mut reassigned_at, workers.reassigned_at());
            // The first reassignment counts too, because `None` is less than any time.
            let rebalance = (reassigned_at > before).then_some(Disturbance::Rebalance);
            restarts.into_iter().map(|why| Disturbance::Restart { why }).chain(rebalance).collect()
        })
    }

    fn name(&self) -> String {
        self.workers.as_ref().map_or("a mirror that highwater did not start".into(), Workers::name)
    }

    /// Adds the mirror to the record of cluster A.
    pub fn add_to_record(&self, record: &mut RunRecord) {
        record.versions.insert(reports::facts::MIRROR.to_string(), self.name());
        record
            .user_names
            .extend(["A", "B"].map(String::from).into_iter().zip(self.mirror.aliases.clone()));
        record.not_checked.extend(self.mirror.of_workers.left_out.clone());
        record.warnings.extend_from_slice(&self.warnings);
        record.warnings.extend(self.workers.iter().flat_map(Workers::warnings));
        record.warnings.extend(self.watch.iter().flat_map(MirrorWatch::warnings));
    }

    /// Returns what could not be removed from the clusters.
    pub fn stop_workers(&mut self) -> Vec<String> {
        self.workers.take().map(|mut workers| workers.stop()).unwrap_or_default()
    }

    /// Returns what could not be removed from the clusters.
    pub fn remove_copies(mut self) -> Vec<String> {
        self.watch.as_mut().map(MirrorWatch::remove).unwrap_or_default()
    }
}

//! Injects and heals the plan's faults during the load: passes observations to the nemesis, and executes the actions that it returns.

use super::ActiveRun;
use super::cluster_log::ClusterLog;
use super::fault_log::FaultLog;
use super::load::{Load, Shared};
use super::load_status::LoadStatus;
use super::startup::new_topic;
use super::topic_changes::TopicChanges;
use crate::live_analysis::Counters;
use anyhow::{Result, bail};
use inject::Injector;
use model::cluster::Observation;
use model::fault::FaultRecord;
use model::history::{Event as HistoryEvent, Phase};
use plan::{Nemesis, Schedule, TargetKind};
use std::sync::Arc;
use std::time::Duration;

/// The longest wait in a step.
const STEP_MS: u64 = 20;

pub struct FaultStage<'s, 'a> {
    pub(super) run: &'s mut ActiveRun<'a>,
    pub(super) counters: Arc<Counters>,
    nemesis: Nemesis,
    /// Actions that the nemesis has requested and that are not executed yet.
    actions: Vec<plan::Action>,
    injector: Injector,
    pub(super) shared: Shared,
    cluster_log: ClusterLog,
    fault_log: FaultLog,
    topic_changes: TopicChanges,
    load_status: LoadStatus,
    /// Why the run was interrupted.
    interrupted: Option<String>,
}

/// The result of the stage. The observer is still running.
pub struct InjectedFaults {
    pub faults: Vec<FaultRecord>,
    pub cluster_log: ClusterLog,
    /// Why the run was interrupted, if it was.
    pub interrupted: Option<String>,
}

impl<'s, 'a> FaultStage<'s, 'a> {
    pub fn new(
        run: &'s mut ActiveRun<'a>,
        schedule: Schedule,
        shared: &Shared,
        counters: Arc<Counters>,
    ) -> Result<Self> {
        let cluster_log = ClusterLog::start(run, shared)?;
        let fault_log = FaultLog::create(&run.directory)?;
        run.cluster.enable_admin_faults(new_topic(run.plan, run.plan.topic.name.clone()));
        Ok(FaultStage {
            nemesis: Nemesis::new(run.plan, schedule, run.cluster.topology()),
            actions: Vec::new(),
            injector: Injector::new(run.undo.clone(), shared.seed),
            run,
            counters,
            shared: shared.clone(),
            cluster_log,
            fault_log,
            topic_changes: TopicChanges::new(shared.clone()),
            load_status: LoadStatus::default(),
            interrupted: None,
        })
    }

    /// Runs the baseline, injects faults for the plan's `time.run`, and heals all of them.
    pub fn execute(&mut self, load: &Load) -> Result<()> {
        let (run_ms, heal_ms) = (self.run.plan.time.run.0, self.run.plan.time.heal.0);
        self.run_baseline(load)?;
        self.run.name_baseline_errors(&self.shared, &self.counters);
        if self.run.plan.target.kind == TargetKind::External
            && !self.is_interrupted()
            && let Some(why) = self.baseline_failure()
        {
            self.end_early(why);
            load.abandon_sends();
        }

        let began_ms = self.now_ms();
        self.record_phase(Phase::Faults);
        let planned = format!("{} planned", self.nemesis.records().len());
        self.run.progress.phase(began_ms, "faults", &planned);
        // Otherwise a fault that is due at once would be injected.
        if !self.is_interrupted() {
            self.notify(plan::Event::Begin);
        }
        self.step_until(began_ms + run_ms, |_| false)?;
        // The load continues until recipes and delayed faults are complete, for at most `time.heal`.
        self.step_until(self.now_ms() + heal_ms, Nemesis::is_finished)?;

        let now_ms = self.now_ms();
        if let Some(problem) = self.run.cluster.unrecovered_others()
            && self.nemesis.is_idle()
            && !self.nemesis.is_finished()
        {
            self.run.progress.event(now_ms, &format!("no further fault was injected: {problem}"));
        }
        self.record_phase(Phase::Heal);
        load.stop_producers();
        self.load_status.stop();
        self.run.progress.phase(now_ms, "heal", "the load has stopped; healing all faults");
        let actions = self.nemesis.heal_all(now_ms);
        self.actions.extend(actions);
        self.execute_actions()?;
        self.step_until_healed(now_ms + heal_ms)?;
        self.nemesis.close(self.now_ms());
        self.record_faults()
    }

    pub fn finish(mut self) -> Result<InjectedFaults> {
        self.nemesis.close(self.now_ms());
        self.record_faults()?;
        let FaultStage { nemesis, cluster_log, interrupted, .. } = self;
        Ok(InjectedFaults { faults: nemesis.records(), cluster_log, interrupted })
    }

    pub(super) fn is_interrupted(&self) -> bool {
        let must_end = self.run.cluster.must_end().is_some();
        self.interrupted.is_some() || self.run.interrupt.is_set() || must_end
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.run.clock.ms()
    }

    pub(super) fn record_phase(&self, phase: Phase) {
        self.shared.recorder.note(HistoryEvent::Phase { phase });
    }

    /// Steps until `end_ms`, an interruption, or until `done` returns true.
    fn step_until(&mut self, end_ms: u64, done: impl Fn(&Nemesis) -> bool) -> Result<()> {
        while self.interrupted.is_none() && self.now_ms() < end_ms && !done(&self.nemesis) {
            if let Some(why) = self.run.cluster.must_end() {
                self.end_early(why);
                return Ok(());
            }
            if self.run.interrupt.is_set() {
                self.interrupted = Some(format!("interrupted by {}", self.run.interrupt.signal()));
                self.run.progress.event(
                    self.now_ms(),
                    "interrupted: healing all faults, then reading and judging what was written; interrupt again to stop waiting",
                );
                return Ok(());
            }
            self.step(end_ms)?;
            if let Some(why) = self.nemesis.halted() {
                self.end_early(why.to_string());
            }
        }
        Ok(())
    }

    fn end_early(&mut self, why: String) {
        self.run.progress.event(self.now_ms(), &format!("ending the run: {why}"));
        self.interrupted = Some(why);
    }

    /// Only a second interruption ends the healing early.
    fn step_until_healed(&mut self, end_ms: u64) -> Result<()> {
        while self.now_ms() < end_ms
            && (self.nemesis.awaits_recovery(self.now_ms()) || self.injector.expects_late_exits())
            && !self.run.interrupt.is_urgent()
        {
            self.step(end_ms)?;
        }
        Ok(())
    }

    /// Passes all new observations to the nemesis and executes its actions once. Actions that follow from their results wait for the next
    /// step, so that a slow probe does not delay observations.
    pub(super) fn step(&mut self, end_ms: u64) -> Result<()> {
        let now_ms = self.now_ms();
        let tick_ms = self.nemesis.next_tick_ms(now_ms).unwrap_or(u64::MAX);
        let wait_ms = tick_ms.min(end_ms).min(now_ms + STEP_MS).saturating_sub(now_ms).max(1);
        let timeout = match self.actions.is_empty() {
            true => Duration::from_millis(wait_ms),
            false => Duration::ZERO,
        };
        for observation in self.cluster_log.receive(timeout)? {
            self.notify(plan::Event::Observed(observation));
        }
        let have_recovered = self.run.cluster.unrecovered_others().is_none();
        if let Some(placements) = self.run.cluster.take_placements() {
            self.nemesis.protect(placements);
        }
        self.notify_refuted();
        self.notify(plan::Event::Others { have_recovered });
        self.notify(plan::Event::Acked { counts: self.counters.acknowledged() });
        self.notify(plan::Event::Tick);
        self.execute_actions()?;
        for (node, status) in self.run.cluster.take_exited() {
            self.node_exited(node, status)?;
        }
        if let Some(error) = self.shared.recorder.error() {
            bail!(
                "cannot write the history in {}: {error}; is the disk full?\nfree disk space, or choose another directory with --out; `highwater check` reads what was written",
                self.run.directory.path().display()
            );
        }
        self.load_status.print(self.run.clock.ms(), &self.counters, &mut self.run.progress);
        Ok(())
    }

    /// Records the exit of a node, with a warning if no fault explains it.
    fn node_exited(&mut self, node: String, status: String) -> Result<()> {
        let at_ms = self.now_ms();
        let is_explained = self.nemesis.stopped_nodes().contains(&node)
            || self.injector.restart_after_late_exit(&node, self.run.cluster.as_mut());
        if !is_explained {
            let text = format!("{node} exited, although no fault had stopped it: {status}");
            self.run.progress.event(at_ms, &text);
            self.run.record.warnings.push(format!(
                "{node} exited at {at_ms} ms, although no fault had stopped it: {status}; see nodes/{node}/broker.log"
            ));
        }
        self.cluster_log.record(Observation::Node { at_ms, node, pid: 0, state: status })
    }

    fn notify(&mut self, event: plan::Event) {
        self.actions.extend(self.nemesis.on_event(self.run.clock.ms(), event));
    }

    fn notify_refuted(&mut self) {
        self.run.cluster.take_refuted().into_iter().for_each(|event| self.notify(event));
    }

    fn execute_actions(&mut self) -> Result<()> {
        for action in std::mem::take(&mut self.actions) {
            let result = self.injector.act(&action, self.run.cluster.as_mut());
            let (plan, cluster) = (self.run.plan, self.run.cluster.as_mut());
            self.topic_changes.record(&result, &self.injector, plan, cluster);
            // Records that were acknowledged during the action do not count as acknowledged after it.
            self.notify(plan::Event::Acked { counts: self.counters.acknowledged() });
            // Before the end of this fault lets the next one begin.
            self.notify_refuted();
            self.notify(result);
        }
        self.record_faults()
    }

    fn record_faults(&mut self) -> Result<()> {
        let changes = self.nemesis.take_changes();
        self.fault_log.record(changes, self.run.clock.ms(), &self.run.progress)
    }
}

//! Stage 3: runs the baseline, injects the plan's faults during the load, and undoes them. Passes
//! observations to the nemesis, and executes the actions that it returns.

mod baseline;
mod exploration;
pub mod fault_log;
mod load_status;
mod observed;
mod recovery;
mod refusals;
mod safety;
mod steady_load;
mod topic_changes;

use super::prepare::Control;
use crate::gate::Gate;
use crate::lockstep::{Failover, Milestone, Party};
use crate::observe::ClusterLog;
use crate::request::Mode;
use crate::stepper::Stepper;
use crate::testbed::Testbed;
use crate::variant::ActiveVariant;
use crate::watch::InterimReport;
use admin::Admin;
use anyhow::{Result, bail};
use exploration::Exploration;
use explorer::Explored;
use fault_log::FaultLog;
use load_status::LoadStatus;
use model::cluster::Observation;
use model::fault::FaultRecord;
use model::history::Phase;
use nemesis::Nemesis;
use nemesis::operator::Operator;
use plan::{Plan, Schedule, TargetKind};
use recovery::FinalCheck;
use std::collections::BTreeMap;
use std::time::Duration;
use targets::{Cluster, topics};
use topic_changes::TopicChanges;

/// The longest wait in a step.
const STEP_MS: u64 = 20;

/// The end of a wait that has no time limit.
const NEVER_MS: u64 = u64::MAX;

/// Observed events, which are what others do to the cluster, share their ids with the faults. Their
/// ids begin at a multiple of this, and leave room for the faults of the explorer and the operator.
const EVENT_IDS_FROM: u32 = 1_000;

/// What the stage did to one variant.
pub struct Injected {
    /// The last state of each fault.
    pub faults: Vec<FaultRecord>,
    /// Why the run ended early.
    pub interrupted: Option<String>,
    pub warnings: Vec<String>,
    /// By name, what happened to the nodes that failed without a fault.
    pub failed_nodes: BTreeMap<String, String>,
    pub final_check: FinalCheck,
    pub explored: Option<Explored>,
}

impl Injected {
    /// Records a failure after this stage.
    pub fn add_failed_node(&mut self, node: &str, because: &str) {
        self.warnings.push(because.to_string());
        self.failed_nodes.entry(node.to_string()).or_insert(because.to_string());
    }
}

/// The sentence for a node whose process has exited by itself.
pub fn unexplained_exit(node: &str, when: &str, status: &str) -> String {
    format!(
        "{node} exited {when}, although no fault had stopped it: {status}; \
         see nodes/{node}/broker.log"
    )
}

pub fn inject(
    plan: &Plan,
    variants: &[ActiveVariant],
    testbed: &mut Testbed,
    cluster_log: &mut ClusterLog,
    party: &mut Party,
    control: &mut Control<'_>,
) -> Result<Vec<Injected>> {
    let mut stage = FaultStage::new(plan, variants, testbed, cluster_log, party, control)?;
    let executed = stage.execute().inspect_err(|error| stage.party.end(&format!("{error:#}")));
    // Also after an error, the last state of every fault is stored.
    stage.stepper.close();
    let explored = stage.exploration.take().map(|round| round.finish(&variants[0].directory));
    stage.record_faults().and(executed)?;
    let mut explored = explored.transpose()?;
    if stage.control.mode == Mode::Rehearsal {
        stage.end_failed_rehearsal()?;
    }
    let lowered_rate = stage.lowered_rate_warning();
    let into_injected = |VariantFaults { log, mut warnings, .. }| {
        let faults = log.records();
        warnings.extend(fault_log::warnings(&faults).chain(lowered_rate.clone()));
        Injected {
            faults,
            interrupted: stage.interrupted.clone(),
            warnings,
            failed_nodes: stage.failed_nodes.clone(),
            final_check: stage.final_check.clone(),
            explored: explored.take(),
        }
    };
    Ok(stage.per_variant.into_iter().map(into_injected).collect())
}

fn create_nemesis(
    plan: &Plan,
    schedule: Schedule,
    variants: &[ActiveVariant],
    cluster: &mut dyn Cluster,
) -> Nemesis {
    let mut nemesis = Nemesis::new(plan, schedule, cluster.topology());
    if plan.failover_count() > 0 {
        let brokers = || variants[0].record.broker_settings.values();
        // For each setting, the limit uses the highest value that any broker has.
        let limit_ms = plan.failover_limit_ms(|name| {
            brokers().filter_map(|settings| settings.get(name)?.as_ref()?.parse().ok()).max()
        });
        nemesis.set_failover_limit(limit_ms);
        cluster.expect_faults_of(Duration::from_millis(limit_ms));
    }
    // The nemesis's waits include the further topics, unless a fault such as a reassignment changes
    // only the first topic, and so gives it a state of its own.
    let has_topic_faults = plan.faults().any(|fault| matches!(fault, plan::Fault::Topic(_)));
    if !has_topic_faults || variants.len() > 1 {
        let loaded = variants.iter().flat_map(|variant| variant.context.loaded_topics());
        loaded.skip(1).for_each(|topic| nemesis.pair_with(&topic.name));
    }
    nemesis
}

/// The state of the stage for one variant.
struct VariantFaults {
    log: FaultLog,
    /// Decides when a partition needs an unclean election, as a human operator would.
    operator: Operator,
    warnings: Vec<String>,
}

struct FaultStage<'s, 'a> {
    plan: &'s Plan,
    variants: &'s [ActiveVariant],
    cluster: &'s mut dyn Cluster,
    /// `None` on a local cluster, and in a rehearsal.
    gate: Option<&'s Gate>,
    control: &'s mut Control<'a>,
    stepper: Stepper,
    exploration: Option<Exploration>,
    per_variant: Vec<VariantFaults>,
    cluster_log: &'s mut ClusterLog,
    party: &'s mut Party,
    topic_changes: TopicChanges,
    load_status: LoadStatus,
    /// A node has exited by itself in a round of an exploration. That ends the round, because the
    /// explorer would wait for the node in vain.
    is_round_over: bool,
    /// How often the rate was halved during the warm-up.
    halvings: u64,
    failed_nodes: BTreeMap<String, String>,
    final_check: FinalCheck,
    /// The offset that is added to the id of each observed event.
    event_ids_from: u32,
    /// The report that a watch keeps current.
    interim: Option<InterimReport>,
    /// How often a watch has seen acknowledged records being truncated.
    truncations: u64,
    /// When the healing of a fault last began.
    healed_ms: Option<u64>,
    /// Why the run ends early, whether by a signal or for another reason.
    interrupted: Option<String>,
}

impl<'s, 'a> FaultStage<'s, 'a> {
    fn new(
        plan: &'s Plan,
        variants: &'s [ActiveVariant],
        testbed: &'s mut Testbed,
        cluster_log: &'s mut ClusterLog,
        party: &'s mut Party,
        control: &'s mut Control<'a>,
    ) -> Result<Self> {
        let cluster = testbed.cluster.as_mut();
        let seed = party.cluster.seed(variants[0].context.seed);
        // In a round, the explorer chooses the faults of the plan's mixes.
        let unmixed = control.round.map(|_| plan.with_recipes_for_mixes([]));
        let schedule = control.mode.schedule(unmixed.as_ref().unwrap_or(plan), seed);
        match control.watch {
            Some(_) => cluster.only_observe(),
            None => {
                cluster.enable_admin_faults(topics::creation(&plan.topic, plan.topic.name.clone()))
            }
        }
        let mut nemesis = create_nemesis(plan, schedule, variants, cluster);
        if let Some(failover) = &party.failover {
            failover.plan(&mut nemesis);
        }
        let next_id = nemesis.records().last().map_or(1, |last| last.id + 1);
        // In a round, an unclean election would excuse the losses that it looks for.
        let allows_operator = control.round.is_none() && control.watch.is_none();
        let reaction_ms = match plan.time.operator {
            Some(reaction) if allows_operator => reaction.0,
            // With 0, the operator never acts.
            _ => 0,
        };
        let event_ids_from = match control.watch {
            Some(_) => 0,
            None => (next_id + EVENT_IDS_FROM / 2).next_multiple_of(EVENT_IDS_FROM),
        };
        let variant_faults = |variant: &ActiveVariant| {
            Ok(VariantFaults {
                log: FaultLog::new(variant.directory.create("faults.jsonl")?, variant.topic()),
                operator: Operator::new(variant.topics(), reaction_ms, cluster.brokers(), next_id),
                warnings: Vec::new(),
            })
        };
        Ok(FaultStage {
            stepper: Stepper::new(nemesis, testbed.undo.clone(), seed, control.clock),
            event_ids_from,
            interim: None,
            truncations: 0,
            healed_ms: None,
            exploration: None,
            per_variant: variants.iter().map(variant_faults).collect::<Result<_>>()?,
            cluster_log,
            party,
            // Plans with faults on their topic are not paired.
            topic_changes: TopicChanges::new(variants[0].context.clone()),
            plan,
            cluster,
            gate: testbed.gate.as_ref().filter(|_| control.mode == Mode::Run),
            control,
            variants,
            load_status: LoadStatus::default(),
            is_round_over: false,
            halvings: 0,
            failed_nodes: BTreeMap::new(),
            final_check: FinalCheck::default(),
            interrupted: None,
        })
    }

    /// Runs the baseline, injects faults for the plan's `time.run`, and heals all of them.
    fn execute(&mut self) -> Result<()> {
        let (run_ms, heal_ms) = (self.plan.time.run.0, self.plan.time.heal.0);
        self.wait_for_mirror()?;
        self.run_baseline()?;
        self.warn_of_baseline_errors();
        if self.plan.target.kind == TargetKind::External
            && !self.is_interrupted()
            && let Some(why) = self.baseline_failure()
        {
            self.end_early(why);
            self.variants.iter().for_each(|variant| variant.load.abandon_sends());
        }
        self.wait_for_all(Milestone::BaselineOver)?;

        let began_ms = self.now_ms();
        self.record_phase(Phase::Faults);
        self.variants.iter().for_each(|variant| variant.load.end_baseline());
        match self.control.watch {
            Some(watch) if self.is_interrupted() => self.skip_command(watch),
            Some(watch) => self.watch(watch, began_ms + run_ms)?,
            None => self.run_schedule(began_ms)?,
        }
        if self.control.watch.is_some() {
            // This does not wait: if the watch is interrupted, it only records the reason.
            self.step_until(NEVER_MS, |stage| !stage.is_interrupted())?;
        }
        self.wait_for_final_writes()?;
        self.wait_for_all(Milestone::FaultsOver)?;
        self.party.failover.iter_mut().for_each(Failover::end);
        if self.cluster.must_end().is_some() {
            // The event that ends the run may have begun after the last step.
            self.record_events()?;
        }

        let now_ms = self.now_ms();
        self.record_phase(Phase::Heal);
        self.variants.iter().for_each(|variant| variant.load.stop_producers());
        self.load_status.stop();
        if self.control.watch.is_none() {
            self.control.progress.phase("heal", "the load has stopped; healing all faults");
        }
        self.close_gate_after_harm();
        self.stepper.heal_all();
        self.execute_actions()?;
        self.step_until_healed(now_ms + heal_ms)
    }

    fn run_schedule(&mut self, began_ms: u64) -> Result<()> {
        let planned = match self.control.round {
            Some(_) => "chosen from the state of the cluster".to_string(),
            None => format!("{} planned", self.stepper.nemesis.records().len()),
        };
        self.control.progress.phase("faults", &planned);
        // An interrupted run must not begin the schedule, whose first fault may be due at once.
        if !self.is_interrupted() {
            self.party.failover.iter_mut().for_each(|failover| failover.begin(began_ms));
            let start = |round| Exploration::start(round, &self.variants[0], self.control.clock);
            self.exploration = self.control.round.map(start);
            self.stepper.notify(plan::Event::Begin);
        }
        self.step_until(began_ms + self.plan.time.run.0, |stage| stage.is_round_over)?;
        self.step_until(NEVER_MS, |stage| stage.party.is_drill_over())?;
        // The load continues until recipes, delayed faults and an operator's elections are
        // complete.
        self.step_until(self.now_ms() + self.plan.overtime_ms(), |stage| {
            stage.is_round_over
                || stage.stepper.nemesis.is_finished()
                    && stage.per_variant.iter().all(|variant| variant.operator.is_idle())
        })?;
        if let Some(problem) = self.cluster.unrecovered_others()
            && self.stepper.nemesis.is_idle()
            && !self.stepper.nemesis.is_finished()
        {
            self.control.progress.event(&format!("no further fault was injected: {problem}"));
        }
        Ok(())
    }

    fn wait_for_all(&mut self, milestone: Milestone) -> Result<()> {
        // The others must not begin their faults if this cluster has to end the run.
        if let Some(why) = self.cluster.must_end()
            && self.interrupted.is_none()
        {
            self.end_early(why);
        }
        self.party.reach(milestone);
        self.step_until(NEVER_MS, |stage| stage.party.have_all_reached(milestone))?;
        if self.interrupted.is_none() {
            self.interrupted = self.party.why_ended();
        }
        Ok(())
    }

    fn is_interrupted(&self) -> bool {
        let must_end = self.cluster.must_end().or(self.party.why_ended()).is_some();
        self.interrupted.is_some() || self.control.interrupt.is_set() || must_end
    }

    /// The variants whose drivers, if they have any, have not failed.
    fn working_variants(&self) -> impl Iterator<Item = &ActiveVariant> {
        self.variants.iter().filter(|variant| !variant.has_failed_driver())
    }

    fn now_ms(&self) -> u64 {
        self.control.clock.ms()
    }

    fn record_phase(&self, phase: Phase) {
        self.variants.iter().for_each(|variant| variant.record_phase(phase));
    }

    /// Steps until `end_ms`, an interruption, or until `done` returns true.
    fn step_until(&mut self, end_ms: u64, done: impl Fn(&Self) -> bool) -> Result<()> {
        while self.interrupted.is_none() && self.now_ms() < end_ms && !done(self) {
            if let Some(why) = self.cluster.must_end() {
                self.end_early(why);
                return Ok(());
            }
            if let Some(why) = self.party.why_ended() {
                self.interrupted = Some(why);
                return Ok(());
            }
            if self.control.interrupt.is_set() {
                self.interrupted =
                    Some(format!("interrupted by {}", self.control.interrupt.signal()));
                self.control.progress.event(
                    "interrupted: healing all faults, then reading and judging what was written; \
                     interrupt again to stop waiting",
                );
                return Ok(());
            }
            self.step(end_ms)?;
            if let Some(why) = self.halt_reason()
                && self.interrupted.is_none()
            {
                self.end_early(why);
            }
        }
        Ok(())
    }

    /// Why the nemesis or the gate allows no further fault.
    fn halt_reason(&self) -> Option<String> {
        match self.stepper.nemesis.halted() {
            Some(why) => Some(String::from(why)),
            None => self.gate.and_then(Gate::refusal),
        }
    }

    fn end_early(&mut self, why: String) {
        self.control.progress.event(&format!("ending the run: {why}"));
        self.party.end(&why);
        self.interrupted = Some(why);
    }

    /// Steps until all faults are healed, or until `end_ms`. Only a second signal ends it early.
    fn step_until_healed(&mut self, end_ms: u64) -> Result<()> {
        while self.now_ms() < end_ms
            && (self.stepper.nemesis.awaits_recovery(self.now_ms())
                || self.stepper.injector.expects_late_exits())
            && !self.control.interrupt.is_urgent()
        {
            self.step(end_ms)?;
        }
        Ok(())
    }

    /// Passes all new observations to the nemesis and executes its actions once.
    fn step(&mut self, end_ms: u64) -> Result<()> {
        let now_ms = self.now_ms();
        let tick_ms = self.stepper.nemesis.next_tick_ms(now_ms).unwrap_or(NEVER_MS);
        let wait_ms = tick_ms.min(end_ms).min(now_ms + STEP_MS).saturating_sub(now_ms).max(1);
        let timeout = Duration::from_millis(if self.stepper.has_actions() { 0 } else { wait_ms });
        let observations = self.cluster_log.receive(timeout)?;
        // The gate comes first, because any event may let the nemesis begin a fault.
        self.update_gate()?;
        for observation in observations {
            self.per_variant.iter_mut().for_each(|variant| variant.operator.observe(&observation));
            self.stepper.notify(plan::Event::Observed(observation));
        }
        self.notify_acknowledged();
        if let Some(exploration) = &mut self.exploration {
            exploration.steer(self.control.clock.ms(), &mut self.stepper.nemesis);
        }
        self.stepper.notify(plan::Event::Tick);
        self.party.advance_drill(self.now_ms(), &mut self.stepper.nemesis, &self.control.progress);
        self.execute_actions()?;
        self.act_as_operator()?;
        for (node, status) in self.cluster.take_exited() {
            self.record_exit(node, status)?;
        }
        if let Some(error) = self.variants.iter().find_map(|variant| variant.recorder.error()) {
            bail!(
                "cannot write the history in {}: {error}; is the disk full?\n\
                 free disk space, or choose another directory with --store; `highwater check` \
                 reads what was written",
                self.variants[0].directory.path().display()
            );
        }
        if self.interrupted.is_none() && self.working_variants().next().is_none() {
            self.end_early("a driver has failed".into());
        }
        self.publish_watch();
        let counters = Vec::from_iter(self.variants.iter().map(ActiveVariant::counters));
        let now_ms = self.now_ms();
        let status = self.variants[0].workload.status();
        self.load_status.print(now_ms, &counters, status, &mut self.control.progress);
        Ok(())
    }

    /// Records the exit of a node, with a warning if no fault explains it.
    fn record_exit(&mut self, node: String, status: String) -> Result<()> {
        let at_ms = self.now_ms();
        let is_explained = self.stepper.nemesis.stopped_nodes().contains(&node)
            || self.stepper.injector.restart_after_late_exit(&node, self.cluster);
        if !is_explained {
            self.is_round_over = self.exploration.is_some();
            let because = unexplained_exit(&node, &format!("at {at_ms} ms"), &status);
            self.record_failed_node(&node, because);
        }
        self.cluster_log.record(&Observation::Node { at_ms, node, pid: 0, state: status })
    }

    fn record_failed_node(&mut self, node: &str, because: String) {
        self.control.progress.event(&because);
        self.per_variant.iter_mut().for_each(|variant| variant.warnings.push(because.clone()));
        self.failed_nodes.entry(node.to_string()).or_insert(because);
    }

    fn notify_refuted(&mut self) {
        self.cluster.take_refuted().into_iter().for_each(|event| self.stepper.notify(event));
    }

    fn execute_actions(&mut self) -> Result<()> {
        for action in self.stepper.take_actions() {
            let now_ms = self.now_ms();
            if let Some(gate) = self.gate {
                self.record_faults()?;
                if !gate.permits(&action, &mut self.stepper.nemesis, now_ms) {
                    continue;
                }
            }
            let result = self.stepper.injector.act(&action, self.cluster);
            self.topic_changes.record(&result, &self.stepper.injector, self.cluster);
            // Records that were acknowledged during the action do not count as acknowledged after
            // it.
            self.notify_acknowledged();
            // The result may end this fault, and so let the next one begin.
            self.update_nemesis();
            self.stepper.notify(result);
        }
        self.record_faults()
    }

    /// Tells the nemesis the acknowledged sends of each partition, by the variant with the fewest:
    /// a recipe that waits for acknowledgements waits for those of every variant.
    fn notify_acknowledged(&mut self) {
        let totals = self.working_variants().map(|variant| variant.counters().acknowledged());
        let least = totals.reduce(|least, other| {
            least.into_iter().zip(other).map(|(left, right)| left.min(right)).collect()
        });
        self.stepper.notify(plan::Event::Acked { counts: least.unwrap_or_default() });
    }

    fn act_as_operator(&mut self) -> Result<()> {
        let now_ms = self.now_ms();
        for (VariantFaults { operator, log, .. }, variant) in
            self.per_variant.iter_mut().zip(self.variants)
        {
            let due = operator.due(now_ms);
            for election in operator.take_changes() {
                log.print(&election, &self.control.progress);
                log.record(election)?;
            }
            for (topic, partitions) in due {
                let mut admin = Admin::new(&variant.bootstrap, Duration::from_secs(1));
                let is_unclean = true;
                if let Err(error) = admin.elect_leaders(&topic, &partitions, is_unclean) {
                    self.control
                        .progress
                        .event(&format!("  cannot elect leaders for {topic} yet: {error}"));
                }
            }
        }
        Ok(())
    }

    fn record_faults(&mut self) -> Result<()> {
        let changes = self.stepper.nemesis.take_changes();
        // The gate comes first: a full disk ends the loop below with an error.
        if let Some(gate) = self.gate {
            changes.iter().for_each(|fault| gate.after_fault(fault, &self.cluster.names()));
        }
        for fault in changes {
            self.healed_ms = self.healed_ms.max(fault.healed_ms);
            self.per_variant.iter_mut().for_each(|variant| variant.operator.note_fault(&fault));
            self.per_variant
                .iter_mut()
                .try_for_each(|variant| variant.log.record_planned(&fault))?;
            self.per_variant[0].log.print(&fault, &self.control.progress);
        }
        Ok(())
    }
}

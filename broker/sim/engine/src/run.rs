//! Runs one schedule from start to verdict: startup, faults, healing, liveness, final reads, judge.
//!
//! Guarantees: every phase ends when it reaches its goal or its time limit; a missed limit is a
//! failure that names what was missing. A panic of the broker is a failure. Otherwise the judge
//! decides: a broken promise fails the schedule, a loss that was not promised does not. If the
//! schedule exceeded the fault budget, findings that follow from the destroyed data do not fail it
//! (`permitted_loss`). If faults destroyed committed metadata and the cluster does not recover, or
//! a topic was created again, there is no verdict.

mod permitted_loss;
pub mod timeline;

use crate::faults::nemesis::PlanFaults;
use crate::faults::schedule::ScheduleFaults;
use crate::faults::{FaultSource, NoFaults};
use crate::recording::history::History;
use crate::simulation::{Failure, Simulation, TimelineEvent};
use crate::workload::Workload;
use judge::{Inputs, Judgement, Liveness};
use model::cluster::Observation;
use model::finding::Check;
use model::history::{Event, Phase, Time};
use model::verdict::VerdictKind;
use plan::Plan;
use scenario::{Scenario, from_plan};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Limit for starting the cluster with its topics and clients, in simulated time.
const UP_NS: u64 = 60_000_000_000;
/// Limit for completing open sends, and for the final reads.
const DRAIN_NS: u64 = 60_000_000_000;
/// How often a phase checks its goal.
const GOAL_CHECK_NS: u64 = 5_000_000;

/// The result of a schedule.
#[derive(Debug)]
pub struct Outcome {
    pub failure: Option<Failure>,
    pub states: BTreeMap<&'static str, u64>,
    pub trace_hash: u64,
    /// Number of inputs and effects in the trace.
    pub steps: u64,
    pub simulated_ns: u64,
    pub acknowledged: u64,
    /// `None` if the schedule failed before the final reads, or lost committed metadata.
    pub judgement: Option<Judgement>,
    pub checks: Vec<Check>,
    pub timeline: Vec<TimelineEvent>,
    pub observations: Vec<Observation>,
    pub events: Vec<(Time, Event)>,
}

/// Runs a schedule. `record_timeline`: also return its events, for [`timeline`].
pub fn run(scenario: &Scenario, record_timeline: bool) -> Outcome {
    execute(scenario, None, record_timeline)
}

/// Runs a plan's cluster, workload and faults, with the fault schedule of this seed.
pub fn run_plan(plan: &Plan, seed: u64, check_invariants: bool, record_timeline: bool) -> Outcome {
    execute(
        &Scenario { check_invariants, ..from_plan::scenario(plan, seed) },
        Some(plan),
        record_timeline,
    )
}

fn execute(scenario: &Scenario, plan: Option<&Plan>, record_timeline: bool) -> Outcome {
    let mut sim = Simulation::new(scenario);
    if record_timeline {
        sim.timeline = Some(Vec::new());
        sim.history.events = Some(Vec::new());
    }
    let faults: Box<dyn FaultSource> = Box::new(NoFaults);
    if let Some(why) = plan.and_then(from_plan::refusal) {
        sim.fail("plan", why);
    }
    let mut execution = Execution {
        scenario,
        plan,
        workload: Workload::new(scenario),
        faults,
        metadata_lost: false,
    };
    // The broker checks its internal assumptions with assertions, also in release builds: a failed
    // one is a finding.
    let result = catch_unwind(AssertUnwindSafe(|| execution.run_phases(&mut sim)));
    if let Err(panic) = result {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or(panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        sim.fail("panic", text.unwrap_or_else(|| "panic without a message".to_owned()));
    }
    execution.verdict(sim)
}

/// What the goal of a phase is checked against.
struct View<'a> {
    sim: &'a Simulation,
    workload: &'a Workload,
    faults: &'a dyn FaultSource,
}

struct Execution<'a> {
    scenario: &'a Scenario,
    plan: Option<&'a Plan>,
    workload: Workload,
    faults: Box<dyn FaultSource>,
    /// A goal was missed after faults had destroyed committed metadata.
    metadata_lost: bool,
}

impl Execution<'_> {
    fn run_phases(&mut self, sim: &mut Simulation) {
        if sim.failure.is_some() {
            return;
        }
        self.phase(sim, Phase::Baseline);
        self.start_cluster(sim);
        self.phase(sim, Phase::Faults);
        self.inject_faults(sim);
        self.phase(sim, Phase::Heal);
        self.heal(sim);
        // A deleted topic may have returned with the older metadata, and clients would take its
        // records for those of the new one.
        self.metadata_lost |=
            sim.monitor().has_lost_metadata() && self.workload.has_recreated_topic();
        if self.can_continue(sim) {
            self.final_reads(sim);
        }
        self.phase(sim, Phase::Done);
    }

    fn final_reads(&mut self, sim: &mut Simulation) {
        self.phase(sim, Phase::FinalReads);
        self.workload.stop_sending(sim);
        let until_ns = sim.now_ns + DRAIN_NS;
        if !self.run_until(sim, until_ns, |view| view.workload.is_drained(view.sim)) {
            let missing = self.workload.missing(sim);
            self.fail_phase(sim, "drain", "producers and consumers did not finish", &missing);
        }
        self.workload.start_final_reads(sim);
        let until_ns = sim.now_ns + DRAIN_NS;
        if !self.run_until(sim, until_ns, |view| view.workload.final_reads_done(view.sim)) {
            let missing = self.workload.missing(sim);
            let problem = "the final readers did not reach the end of every log";
            self.fail_phase(sim, "final-reads", problem, &missing);
        }
        if self.can_continue(sim) {
            self.workload.check_share_groups(sim);
            self.workload.check_copies(sim);
        }
    }

    fn phase(&self, sim: &mut Simulation, phase: Phase) {
        sim.log_event(0, || format!("phase: {phase:?}"));
        let now = sim.client_now();
        sim.history.phase(now, phase);
    }

    fn start_cluster(&mut self, sim: &mut Simulation) {
        for id in self.scenario.node_ids() {
            sim.start_at(id, u64::from(id) * 1_000_000);
        }
        self.workload.create_topics(sim);
        let until_ns = sim.now_ns + UP_NS;
        if !self.run_until(sim, until_ns, |view| view.workload.is_up(view.sim)) {
            let missing = self.workload.missing(sim);
            let problem = "the cluster, its topics and its clients did not start";
            self.fail_phase(sim, "start", problem, &missing);
        }
        if self.scenario.cluster.dynamic_quorum {
            for id in self.scenario.voter_ids() {
                sim.machine(id).configure(scenario::properties::node_config(
                    self.scenario,
                    id,
                    false,
                ));
            }
        }
    }

    fn inject_faults(&mut self, sim: &mut Simulation) {
        let until_ns = sim.now_ns + self.scenario.phases.faults_ms * 1_000_000;
        self.faults = match self.plan {
            Some(plan) => Box::new(PlanFaults::new(plan, self.scenario, sim)),
            None => Box::new(ScheduleFaults::new(self.scenario, sim.now_ns)),
        };
        self.run_until(sim, until_ns, |_| false);
        if let Some(plan) = self.plan {
            // A recipe that has begun is completed, as in a real run.
            let until_ns = sim.now_ns + plan.time.heal.0 * 1_000_000;
            self.run_until(sim, until_ns, |view| view.faults.is_over());
        }
    }

    /// Heals all nodes but the ones left out, then those: both times the cluster must recover
    /// within the bound.
    fn heal(&mut self, sim: &mut Simulation) {
        let bound_ns = self.scenario.phases.liveness_ms * 1_000_000;
        self.workload.end_faults(sim);
        let left_out = self.scenario.phases.left_out.clone();
        let damaged = sim.observer.partitions().any(|p| p.isr.len() < p.replicas.len());
        if !left_out.is_empty() && self.faults.may_leave_out(sim, &left_out) {
            self.faults.heal(sim, &mut self.workload, &left_out);
            let until_ns = sim.now_ns + bound_ns;
            if !self.run_until(sim, until_ns, |view| {
                view.workload.missing_without(view.sim, &left_out).is_empty()
            }) {
                let missing = self.workload.missing_without(sim, &left_out);
                let problem =
                    format!("the healed cluster without nodes {left_out:?} did not recover");
                self.fail_phase(sim, "liveness", &problem, &missing);
            }
        }
        self.faults.heal(sim, &mut self.workload, &[]);
        self.workload.record_progress(sim);
        let until_ns = sim.now_ns + bound_ns;
        if !self.run_until(sim, until_ns, |view| {
            view.faults.is_idle()
                && view.faults.missing().is_none()
                && view.workload.missing(view.sim).is_empty()
        }) {
            let mut missing = self.workload.missing(sim);
            missing.extend(self.faults.missing());
            self.fail_phase(sim, "liveness", "the healed cluster did not recover", &missing);
        }
        if damaged && self.can_continue(sim) {
            sim.coverage.reached("liveness: healed");
        }
    }

    fn fail_phase(&mut self, sim: &mut Simulation, check: &str, problem: &str, missing: &[String]) {
        let text = format!("{problem} ({})", missing.join("; "));
        if sim.failure.is_none() && sim.monitor().has_lost_metadata() {
            sim.log_event(0, || {
                format!("not promised, because committed metadata was destroyed: {text}")
            });
            self.metadata_lost = true;
        } else {
            sim.fail(check, text);
        }
    }

    fn can_continue(&self, sim: &Simulation) -> bool {
        sim.failure.is_none() && !self.metadata_lost
    }

    /// Runs the simulation until the goal is reached or the time is over. Returns whether the goal
    /// was reached.
    fn run_until(
        &mut self,
        sim: &mut Simulation,
        until_ns: u64,
        goal: impl Fn(&View<'_>) -> bool,
    ) -> bool {
        let mut check_ns = sim.now_ns;
        while self.can_continue(sim) {
            self.workload.advance(sim);
            if sim.now_ns >= check_ns.min(until_ns) {
                if goal(&View { sim, workload: &self.workload, faults: &*self.faults }) {
                    return true;
                }
                if sim.now_ns >= until_ns {
                    return false;
                }
                check_ns = sim.now_ns + GOAL_CHECK_NS;
            }
            let next_fault_ns = self.faults.next_ns().unwrap_or(u64::MAX);
            sim.advance(until_ns.min(next_fault_ns).min(check_ns));
            self.faults.inject_due(sim, &mut self.workload);
        }
        false
    }

    fn verdict(self, mut sim: Simulation) -> Outcome {
        sim.count_coverage();
        let history = std::mem::replace(&mut sim.history, History::new(0));
        let acknowledged = history.acknowledged;
        let missing = history.latest_records.missing(
            |dir| sim.monitor().has_permitted_loss(dir),
            |topic, partition| sim.observer.was_behind(topic, partition),
            |dir| sim.monitor().removed_below(dir),
        );
        let (report, events) = history.finish();
        let mut judgement = None;
        if self.can_continue(&sim) {
            let brokers = 1..=self.scenario.cluster.brokers;
            let brokers = brokers.map(|id| (format!("n{id}"), i32::from(id))).collect();
            let liveness = Liveness {
                measured: true,
                deadline_ms: self.scenario.phases.liveness_ms,
                ..Liveness::default()
            };
            let faults = self.faults.records();
            let lost = |log| sim.monitor().permitted_loss(sim.log_id(log));
            let forgotten = |log| sim.monitor().producer_state_lost_below(sim.log_id(log));
            let deleted = |log| sim.monitor().deleted_below(&sim.dir(log));
            let mut held = permitted_loss::without_permitted_duplicates(&report.checks, forgotten);
            held = permitted_loss::without_returned_records(&held, deleted);
            if self.faults.exceeded_budget() {
                held = permitted_loss::without_permitted_losses(&held, lost);
            }
            let inputs = |checks| Inputs {
                expected: Default::default(),
                has_mirror: false,
                driver_failures: &[],
                checks,
                counts: &report.counts,
                facts: &report.facts,
                durability: model::settings::DurabilityModel::Isr,
                faults: &faults,
                replicas: None,
                cluster: &sim.observer.observations,
                brokers: &brokers,
                baseline: None,
                liveness: &liveness,
                interrupted: None,
            };
            let judged = judge::judge(inputs(report.checks.as_slice()));
            let held = judge::judge(inputs(held.as_slice()));
            let broken =
                held.promises.into_iter().find(|promise| promise.verdict == VerdictKind::Broken);
            if let Some(promise) = broken {
                sim.fail(&promise.name, promise.because);
            }
            if let Some(missing) = missing {
                sim.fail("latest-record", missing);
            }
            judgement = Some(judged);
        }
        Outcome {
            failure: sim.failure,
            states: sim.coverage.counts().clone(),
            trace_hash: sim.trace.hash(),
            steps: sim.trace.steps(),
            simulated_ns: sim.now_ns,
            acknowledged,
            judgement,
            checks: report.checks,
            observations: sim.observer.observations,
            timeline: sim.timeline.unwrap_or_default(),
            events: events.unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests;

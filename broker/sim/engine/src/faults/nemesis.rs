//! Runs a plan's nemesis against the simulated cluster, through the same interface as in a real
//! run.
//!
//! Guarantees: `faults/nemesis` itself decides schedule, roles and waits. Each fault has the effect
//! of a real one, and probes see it at once. Plans with faults that cannot be simulated are refused
//! before the start ([`from_plan::refusal`]). Durations are in simulated time.

mod actions;

use super::FaultSource;
use super::injector::Injector;
use crate::simulation::Simulation;
use crate::workload::Workload;
use actions::Executor;
use model::cluster::{Coordinated, Observation};
use model::fault::FaultRecord;
use nemesis::Nemesis;
use plan::target::{Action, Event, Member, Topology};
use plan::{Plan, Schedule};
use scenario::{Scenario, from_plan};
use std::collections::{BTreeMap, VecDeque};
use wire::names::{CONSUMER_OFFSETS_TOPIC, coordinator_partition};

pub struct PlanFaults {
    nemesis: Nemesis,
    executor: Executor,
    partitions: u32,
    /// The number of observations that the nemesis has got.
    observations_seen: usize,
    /// The coordinator of the workload's group, as last reported to the nemesis.
    coordinator: Option<i32>,
    next_ns: Option<u64>,
    started: bool,
}

impl PlanFaults {
    pub fn new(plan: &Plan, scenario: &Scenario, sim: &Simulation) -> PlanFaults {
        let names = names(sim);
        let members = |has_role: fn(&metadata::config::Roles) -> bool| {
            let nodes = sim.machines.values().filter(|m| has_role(&m.config().process_roles));
            nodes.map(|m| Member { id: i32::from(m.id), name: names[&m.id].clone() }).collect()
        };
        let topology = Topology {
            brokers: members(|r| r.broker),
            controllers: members(|r| r.controller),
            spares: Vec::new(),
        };
        PlanFaults {
            nemesis: Nemesis::new(plan, Schedule::new(plan, scenario.seed), topology),
            executor: Executor::new(
                names.into_iter().map(|(id, name)| (name, id)).collect(),
                Injector::new(scenario),
            ),
            partitions: plan.topic.partitions,
            observations_seen: 0,
            coordinator: None,
            next_ns: Some(sim.now_ns),
            started: false,
        }
    }

    fn notify(&mut self, sim: &mut Simulation, workload: &mut Workload, event: Event) {
        let actions = self.nemesis.on_event(sim.now_ms(), event);
        self.execute(sim, workload, actions);
    }

    /// Reports a new group coordinator: the leader of the group's partition of
    /// `__consumer_offsets`.
    fn observe_coordinator(&mut self, sim: &mut Simulation, workload: &mut Workload) {
        let offsets =
            sim.observer.partitions().filter(|partition| partition.topic == CONSUMER_OFFSETS_TOPIC);
        let count = i32::try_from(offsets.count()).expect("a topic has few partitions");
        if count == 0 {
            return;
        }
        let partition = coordinator_partition(from_plan::GROUP, count).unsigned_abs();
        let state = sim.observer.partition(CONSUMER_OFFSETS_TOPIC, partition);
        let broker = state.map(|state| state.leader).filter(|leader| *leader >= 0);
        if broker != self.coordinator {
            self.coordinator = broker;
            let of = Coordinated::Group(from_plan::GROUP.to_owned());
            let at_ms = sim.now_ms();
            self.notify(
                sim,
                workload,
                Event::Observed(Observation::Coordinator { at_ms, of, broker }),
            );
        }
    }

    fn execute(&mut self, sim: &mut Simulation, workload: &mut Workload, actions: Vec<Action>) {
        let mut actions: VecDeque<Action> = actions.into();
        while let Some(action) = actions.pop_front() {
            let event = self.executor.execute(sim, workload, action);
            actions.extend(self.nemesis.on_event(sim.now_ms(), event));
        }
    }
}

impl FaultSource for PlanFaults {
    fn next_ns(&self) -> Option<u64> {
        self.next_ns
    }

    fn inject_due(&mut self, sim: &mut Simulation, workload: &mut Workload) {
        if self.next_ns.is_none_or(|at_ns| at_ns > sim.now_ns) {
            return;
        }
        if !self.started {
            self.started = true;
            self.notify(sim, workload, Event::Begin);
        }
        while let Some(observation) = sim.observer.observations.get(self.observations_seen).cloned()
        {
            self.observations_seen += 1;
            self.notify(sim, workload, Event::Observed(observation));
        }
        self.observe_coordinator(sim, workload);
        let counts = sim.history.acknowledged_of(0, self.partitions);
        self.notify(sim, workload, Event::Acked { counts });
        self.notify(sim, workload, Event::Tick);
        let wanted_ns = self.nemesis.next_tick_ms(sim.now_ms()).map(|at_ms| at_ms * 1_000_000);
        // The nemesis must get new observations before the next fault.
        let look_ns = sim.now_ns + 100_000_000;
        self.next_ns = Some(wanted_ns.unwrap_or(look_ns).clamp(sim.now_ns + 1_000_000, look_ns));
    }

    fn heal(&mut self, sim: &mut Simulation, workload: &mut Workload, _: &[u16]) {
        let actions = self.nemesis.heal_all(sim.now_ms());
        self.execute(sim, workload, actions);
        self.next_ns = Some(sim.now_ns);
    }

    fn is_over(&self) -> bool {
        self.started && self.nemesis.is_finished()
    }

    fn is_idle(&self) -> bool {
        self.nemesis.is_idle()
    }

    fn records(&self) -> Vec<FaultRecord> {
        self.nemesis.records()
    }
}

/// Node names as in plans: brokers `n1`, `n2`, …, dedicated controllers `c1`, `c2`, ….
fn names(sim: &Simulation) -> BTreeMap<u16, String> {
    let is_broker = |id: &u16| sim.machines[id].config().process_roles.broker;
    let (brokers, others): (Vec<u16>, Vec<u16>) = sim.machines.keys().partition(|id| is_broker(id));
    let named = |prefix: char, ids: Vec<u16>| {
        (1..).zip(ids).map(move |(n, id): (u16, u16)| (id, format!("{prefix}{n}")))
    };
    named('n', brokers).chain(named('c', others)).collect()
}

#[cfg(test)]
mod tests;

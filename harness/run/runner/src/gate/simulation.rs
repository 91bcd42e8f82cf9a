//! Series of runs in simulated time, on drawn clusters with commands that lie, hang or hit other
//! nodes. The gate, the nemesis and the monitor's rules are real; the brokers and commands are not.
//!
//! Each injection is checked against the true state of the brokers, which none of the three sees.

use super::Gate;
use admin::Partition;
use inject::nodes::cluster_probe::{Effect, FaultOnNode, Recovery};
use model::fault::FaultState;
use model::random::Random;
use nemesis::Nemesis;
use plan::{Action, Event, Expect, Fault, Member, Plan, Schedule, Topology};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use targets::external::monitor::{Reach, Sample, Setup, Span, Tracker};

const STEP_MS: u64 = 200;
const BASELINE_MS: u64 = 1_000;
/// A broker that went down within this time may not have been noticed.
const UNNOTICED_MS: u64 = 1_000;
/// The same for a follower that has stopped fetching.
const LAG_UNNOTICED_MS: u64 = 1_500;
/// The id for a failure that no fault has caused. Those of faults begin at 1.
const NO_FAULT: u32 = 0;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mistake {
    NoEffect,
    Fails,
    Hangs,
    WrongNode,
    AllNodes,
    NoHealing,
    UnreachableForPeers,
    /// Another broker fails when the fault is over.
    LateFailure,
}
use Mistake::*;
const MISTAKES: [Mistake; 8] =
    [NoEffect, Fails, Hangs, WrongNode, AllNodes, NoHealing, UnreachableForPeers, LateFailure];

struct Run {
    seed: u64,
    gate: Gate,
    nemesis: Nemesis,
    tracker: Tracker,
    topology: Topology,
    limit: usize,
    now_ms: u64,
    actions: Vec<Action>,
    /// With the id of the fault whose commands make it.
    mistake: Option<(u32, Mistake)>,
    /// The true state: by fault and broker, what it has, and since when.
    down: BTreeMap<(u32, i32), (Fault, u64)>,
    unreachable: Option<i32>,
    /// When a follower stops fetching, although it responds and stays in the ISR.
    replicates_until_ms: u64,
    /// The faults that are not cleared.
    ongoing: BTreeSet<FaultOnNode>,
    injections: u32,
}

impl Run {
    fn new(plan: &Plan, brokers: i32, seed: u64, gate: Gate) -> Run {
        let brokers = (1..=brokers).map(|id| Member { id, name: format!("n{id}") }).collect();
        let topology = Topology { brokers, ..Topology::default() };
        let setup = Setup {
            topology: topology.clone(),
            may_harm_all: false,
            has_isr: true,
            in_isr_after_crash_ms: None,
        };
        Run {
            seed,
            gate,
            nemesis: Nemesis::new(plan, Schedule::new(plan, seed), topology.clone()),
            tracker: Tracker::new(setup),
            topology,
            limit: plan.target.damaged_max(),
            now_ms: 0,
            actions: Vec::new(),
            mistake: None,
            down: BTreeMap::new(),
            unreachable: None,
            replicates_until_ms: u64::MAX,
            ongoing: BTreeSet::new(),
            injections: 0,
        }
    }

    /// Unlike a real run, it goes on in a quarantine: the gate alone has to prevent faults.
    fn run(&mut self, plan: &Plan) {
        self.steps(BASELINE_MS);
        self.notify(Event::Begin);
        self.steps(plan.time.run.0);
        while !self.nemesis.is_finished() && self.gate.refusal().is_none() {
            assert!(self.now_ms < 600_000, "seed {}: {:#?}", self.seed, self.nemesis.records());
            if self.nemesis.halted().is_some() && !self.nemesis.awaits_recovery(self.now_ms) {
                self.nemesis.close(self.now_ms);
            }
            self.steps(STEP_MS);
        }
        self.steps(UNNOTICED_MS);
    }

    fn steps(&mut self, for_ms: u64) {
        for _ in 0..for_ms / STEP_MS {
            self.now_ms += STEP_MS;
            self.sample();
            for broker in take(&mut self.tracker.failed) {
                self.gate.after_failure(&broker, &self.nemesis.records(), &self.topology.nodes());
            }
            self.notify(Event::Tick);
            for action in take(&mut self.actions) {
                if self.gate.permits(&action, &mut self.nemesis, self.now_ms) {
                    let result = self.act(action);
                    self.notify(result);
                }
            }
        }
    }

    fn notify(&mut self, event: Event) {
        for event in take(&mut self.tracker.refuted).into_iter().chain([event]) {
            self.nemesis
                .set_obstacle(self.gate.refusal().or(self.tracker.missing_node(self.now_ms)));
            self.actions.extend(self.nemesis.on_event(self.now_ms, event));
            for fault in self.nemesis.take_changes() {
                self.gate.after_fault(&fault, &self.topology.nodes());
            }
        }
    }

    fn brokers(&self) -> Vec<i32> {
        self.topology.brokers.iter().map(|broker| broker.id).collect()
    }

    fn replicated_ms(&self) -> u64 {
        self.now_ms.min(self.replicates_until_ms)
    }

    fn sample(&mut self) {
        let span = Span { from_ms: self.now_ms - 1, to_ms: self.now_ms };
        let (replicas, isr) = (self.brokers(), self.brokers());
        let (offline, elr) = Default::default();
        let partition =
            Partition { partition: 0, leader: 1, leader_epoch: 0, replicas, isr, offline, elr };
        for broker in self.brokers() {
            let faults = self.down.iter().filter(|((_, id), _)| *id == broker);
            let faults = Vec::from_iter(faults.map(|(_, (fault, _))| *fault));
            if faults.contains(&Fault::Kill) {
                self.tracker.observe(span, Sample::Closed { broker });
            }
            // Neither a killed nor a stalled broker responds.
            if !faults.is_empty() {
                continue;
            }
            let partitions = vec![partition.clone()];
            self.tracker.observe(span, Sample::Metadata { broker, partitions });
            if broker == partition.leader {
                // One record a millisecond.
                let [log_ends, watermarks] =
                    [self.now_ms, self.replicated_ms()].map(|ms| [(0, ms as i64)].into());
                self.tracker.observe(span, Sample::Offsets { broker, log_ends, watermarks });
            }
            if self.unreachable != Some(broker) {
                self.tracker.observe(span, Sample::Peers { broker, reach: Reach::Fetched });
            }
        }
        self.tracker.observe(span, Sample::OutOfSync(BTreeSet::new()));
    }

    fn act(&mut self, action: Action) -> Event {
        let (Action::Inject { fault_id, node, .. }
        | Action::Heal { fault_id, node }
        | Action::Pulse { fault_id, node, .. }
        | Action::Probe { fault_id, node, .. }) = action.clone();
        let on = FaultOnNode { fault_id, node_id: self.topology.id(&node).unwrap() };
        let mistake = self.mistake.filter(|(id, _)| *id == fault_id).map(|(_, mistake)| mistake);
        match action {
            Action::Inject { fault, .. } => {
                self.inject(on, fault, mistake);
                if mistake == Some(Fails) {
                    return Event::Failed { fault_id, node, error: "exit code 1".into() };
                }
            }
            Action::Heal { .. } => {
                self.tracker.healing(self.now_ms, on);
                self.down.retain(|(id, _), _| *id != fault_id || mistake == Some(NoHealing));
            }
            Action::Pulse { .. } => unreachable!("no fault of the plan is periodic"),
            Action::Probe { expect, .. } => return self.probe(on, node, expect, mistake),
        }
        Event::Done { fault_id, node }
    }

    fn inject(&mut self, on: FaultOnNode, fault: Fault, mistake: Option<Mistake>) {
        let seed = self.seed;
        assert_eq!(self.gate.quarantine.record(), None, "seed {seed}: {on:?}");
        let lag_ms = self.now_ms - self.replicated_ms();
        let is_excused = lag_ms <= LAG_UNNOTICED_MS || !self.ongoing.is_empty();
        assert!(is_excused, "seed {seed}: {on:?} begins at a lag of {lag_ms} ms");
        self.ongoing.insert(on);
        let targets = BTreeSet::from_iter(self.ongoing.iter().map(|on| on.node_id));
        assert!(targets.len() <= self.limit, "seed {seed}: {targets:?}");
        for ((_, broker), (_, since_ms)) in &self.down {
            let is_excused = targets.contains(broker) || self.now_ms <= since_ms + UNNOTICED_MS;
            assert!(is_excused, "seed {seed}: {on:?} begins while n{broker} is down");
        }
        self.injections += 1;
        self.tracker.injecting(self.now_ms, on, fault, &[]);
        let hit = match mistake {
            Some(NoEffect | Hangs) => Vec::new(),
            Some(WrongNode) => vec![self.bystander()],
            Some(AllNodes) => self.brokers(),
            _ => vec![on.node_id],
        };
        self.down.extend(hit.into_iter().map(|id| ((on.fault_id, id), (fault, self.now_ms))));
        if mistake == Some(UnreachableForPeers) {
            self.unreachable = Some(on.node_id);
        }
    }

    fn bystander(&self) -> i32 {
        let is_spared = |id: &i32| self.ongoing.iter().all(|on| on.node_id != *id);
        self.brokers().into_iter().find(is_spared).unwrap()
    }

    fn probe(
        &mut self,
        on: FaultOnNode,
        node: String,
        expect: Expect,
        mistake: Option<Mistake>,
    ) -> Event {
        let (fault_id, reason) = (on.fault_id, "not yet".to_string());
        if expect == Expect::InEffect {
            return match (mistake != Some(Hangs)).then(|| self.tracker.effect(self.now_ms, on)) {
                Some(Effect::Seen(evidence)) => Event::Confirmed { fault_id, node, evidence },
                _ => Event::NotConfirmed { fault_id, node, reason },
            };
        }
        let Recovery::Complete(evidence) = self.tracker.recovery(self.now_ms, on) else {
            return Event::NotCleared { fault_id, node, reason };
        };
        if mistake == Some(LateFailure) {
            self.down.insert((NO_FAULT, self.bystander()), (Fault::Kill, self.now_ms));
        }
        self.tracker.cleared(on);
        self.ongoing.remove(&on);
        Event::Cleared { fault_id, node, evidence }
    }
}

/// Four faults, which may overlap.
fn drawn_plan(brokers: u64, random: &mut Random) -> Plan {
    let mut text = format!(
        "schema = 1\nname = 'drawn'\n[time]\nrun = '10s'\n[limits]\nrecovery_wait = '1s'\n\
         [target]\nkind = 'external'\nbootstrap = ['kafka:9092']\nnodes = {brokers}\n\
         recovery = '10s'\n[[target.node]]\ninject = 'i'\nheal = 'h'\n"
    );
    for _ in 0..4 {
        let (name, from_ms) = (["kill", "stall"][random.below(2) as usize], random.below(7_000));
        text += &format!("[[fault]]\nname = '{name}'\non = 'one'\nfrom = '{from_ms}ms'\n");
        text += "for = '1200ms..3s'\n";
    }
    plan::load("drawn", &text, &[]).unwrap_or_else(|error| panic!("{error}")).plan
}

#[test]
fn every_mistake_ends_in_a_quarantine_and_no_fault_begins_in_one_or_beyond_the_limit() {
    for seed in 0..u64::from(skipped::cases(3_000)) {
        let mut random = Random::for_faults(seed, "gate");
        let (root, brokers) = (tempfile::tempdir().unwrap(), random.between(3, 7));
        let plan = drawn_plan(brokers, &mut random);
        // Two of ten seeds have no mistake.
        let mistake = MISTAKES.get(random.below(10) as usize).copied();
        // The second run finds a healthy cluster, and commands that work. After a mistake, it also
        // finds the quarantine in `root`, and must inject nothing.
        let [first, second] = [mistake, None].map(|mistake| {
            let mut run = Run::new(&plan, brokers as i32, seed, super::tests::gate(root.path()));
            run.mistake = mistake.map(|mistake| (random.between(1, 4) as u32, mistake));
            run.run(&plan);
            run
        });
        let records = first.nemesis.records();
        let context = || format!("seed {seed}, {:?}: {records:#?}", first.mistake);
        assert_eq!(second.injections, if mistake.is_some() { 0 } else { 4 }, "{}", context());
        let is_complete = records.iter().all(|fault| fault.state == FaultState::Cleared);
        assert!(is_complete || mistake.is_some(), "{}", context());
    }
}

#[test]
fn no_fault_begins_after_a_follower_has_stopped_fetching() {
    let mut injections = BTreeSet::new();
    for seed in 0..u64::from(skipped::cases(1_000)) {
        let mut random = Random::for_faults(seed, "gate");
        let (root, brokers) = (tempfile::tempdir().unwrap(), random.between(3, 7));
        let plan = drawn_plan(brokers, &mut random);
        let mut run = Run::new(&plan, brokers as i32, seed, super::tests::gate(root.path()));
        run.replicates_until_ms = random.below(5_000);
        run.steps(BASELINE_MS);
        run.notify(Event::Begin);
        run.steps(2 * plan.time.run.0);
        injections.insert(run.injections);
    }
    // The follower stops before the first fault of some runs, and between two faults of others.
    assert!(injections.is_superset(&[0, 1].into()), "faults in a run: {injections:?}");
}

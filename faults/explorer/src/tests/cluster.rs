//! A model cluster: a broker with a severe fault leaves the ISRs, and rejoins them after healing.

use crate::{Coverage, Explorer, Guidance, LeaderOffsets, OffsetReport, Subject};
use model::cluster::{Observation, PartitionState};
use model::fault::Destroys;
use model::settings::TopicSettings;
use nemesis::Nemesis;
use plan::fault::Resource;
use plan::{Action, Event, Expect, Fault, Member, Peer, Plan, Schedule, Topology};
use std::collections::{BTreeMap, BTreeSet};

const TICK_MS: u64 = 200;
const REACTION_MS: u64 = 800;

pub struct Injection {
    pub fault: Fault,
    pub node: i32,
    pub peers: Vec<Peer>,
    since_ms: u64,
    healed_ms: Option<u64>,
}

pub struct Cluster {
    pub nemesis: Nemesis,
    pub explorer: Explorer,
    /// The faults from which their nodes have not recovered.
    pub faults: BTreeMap<(u32, String), Injection>,
    /// Brokers that have lost data, and have not copied it again.
    pub destroyed: BTreeSet<i32>,
    pub confirms: bool,
    pub recovers: bool,
    pub reports_offsets: bool,
    pub have_others_recovered: bool,
    now_ms: u64,
    end_ms: u64,
    topology: Topology,
    partitions: Vec<PartitionState>,
}

pub fn settings(plan: &Plan) -> TopicSettings {
    TopicSettings {
        partitions: plan.topic.partitions,
        replication_factor: 3,
        min_insync_replicas: plan.topic.min_insync_replicas.unwrap_or(2),
        unclean_leader_election: plan.topic.unclean == Some(true),
        cleanup_policy: "delete".into(),
        retention_ms: -1,
        retention_bytes: -1,
        message_timestamp_type: "CreateTime".into(),
        flush_messages: i64::MAX,
        flush_ms: i64::MAX,
        properties: BTreeMap::new(),
    }
}

pub fn partition(partition: u32, leader: i32, replicas: &[i32], isr: &[i32]) -> PartitionState {
    PartitionState {
        at_ms: 0,
        topic: "highwater".into(),
        partition,
        leader,
        leader_epoch: 0,
        replicas: replicas.to_vec(),
        isr: isr.to_vec(),
        elr: Vec::new(),
        offline: Vec::new(),
        recreated_id: None,
    }
}

impl Cluster {
    pub fn new(plan: &Plan, seed: u64) -> Cluster {
        let nodes = plan.target.nodes;
        let topology = Topology {
            brokers: (1..=nodes as i32).map(|id| Member { id, name: format!("n{id}") }).collect(),
            controllers: vec![Member { id: 101, name: "c1".into() }],
            spares: Vec::new(),
        };
        let placed = |number: u32| {
            let replicas = [0, 1, 2].map(|at| ((number + at) % nodes + 1) as i32);
            partition(number, replicas[0], &replicas, &replicas)
        };
        let schedule = Schedule::new(&plan.with_recipes_for_mixes([]), seed);
        Cluster {
            nemesis: Nemesis::new(plan, schedule, topology.clone()),
            explorer: Explorer::new(
                0,
                plan,
                &settings(plan),
                Guidance { subject: Subject::Replication, known: &Coverage::default() },
                seed,
            ),
            faults: BTreeMap::new(),
            destroyed: BTreeSet::new(),
            confirms: true,
            recovers: true,
            reports_offsets: true,
            have_others_recovered: true,
            now_ms: 0,
            end_ms: plan.time.run.0,
            topology,
            partitions: (0..plan.topic.partitions).map(placed).collect(),
        }
    }

    /// Calls `check` after every tick.
    pub fn run(mut self, mut check: impl FnMut(&mut Cluster)) -> Cluster {
        let (leader, voters, observers) = (Some(101), vec![101], Vec::new());
        let quorum = Observation::Quorum { at_ms: 0, leader, epoch: 1, voters, observers };
        self.send(Event::Observed(quorum));
        self.send(Event::Begin);
        while self.now_ms < self.end_ms || !self.nemesis.is_finished() {
            assert!(self.now_ms < 10 * self.end_ms, "the round does not end");
            self.now_ms += TICK_MS;
            self.replicate();
            self.report_offsets();
            self.send(Event::Others { have_recovered: self.have_others_recovered });
            // A real run ticks so often that a choice takes no time.
            loop {
                self.explorer.steer(self.now_ms, &mut self.nemesis);
                self.send(Event::Tick);
                if !self.nemesis.awaits_steps() {
                    break;
                }
            }
            check(&mut self);
        }
        self
    }

    pub fn damaged_brokers(&self) -> BTreeSet<i32> {
        self.faults.values().map(|fault| fault.node).filter(|id| *id < 100).collect()
    }

    fn replicate(&mut self) {
        let is_past = |at_ms: u64| self.now_ms >= at_ms + REACTION_MS;
        let severe = self.faults.values().filter(|fault| fault.fault.resource() != Resource::Links);
        let out =
            Vec::from_iter(severe.filter(|fault| is_past(fault.since_ms)).map(|fault| fault.node));
        self.faults.retain(|_, fault| !fault.healed_ms.is_some_and(is_past));
        for log in &mut self.partitions {
            log.isr = if self.recovers { log.replicas.clone() } else { log.isr.clone() };
            log.isr.retain(|id| !out.contains(id));
            if !log.isr.contains(&log.leader) {
                log.leader = log.isr.first().copied().unwrap_or(-1);
            }
        }
        if self.faults.is_empty() {
            self.destroyed.clear();
        }
        for log in self.partitions.clone() {
            if self.nemesis.view().partition(log.partition) != Some(&log) {
                self.send(Event::Observed(Observation::Partition(log)));
            }
        }
    }

    fn report_offsets(&mut self) {
        let (damaged, at_ms, end) = (self.damaged_brokers(), self.now_ms, self.now_ms as i64);
        let brokers = self.topology.brokers.iter().map(|member| member.id);
        for broker in brokers.filter(|id| self.reports_offsets && !damaged.contains(id)) {
            let offsets = LeaderOffsets { high_watermark: end, last_stable: end };
            let led = self.partitions.iter().filter(|log| log.leader == broker);
            let led = led.map(|log| (log.partition, offsets)).collect();
            let log_ends = self.partitions.iter().map(|log| (log.partition, end)).collect();
            self.explorer.observe(OffsetReport { broker, at_ms, log_ends, led });
        }
    }

    fn send(&mut self, event: Event) {
        for action in self.nemesis.on_event(self.now_ms, event) {
            let result = self.act(action);
            self.send(result);
        }
    }

    fn act(&mut self, action: Action) -> Event {
        let (evidence, reason) = (Vec::new(), String::new());
        match action {
            Action::Inject { fault_id, node, fault, peers } => {
                if let Some(id) = self.topology.id(&node) {
                    let (since_ms, healed_ms) = (self.now_ms, None);
                    let injection = Injection { fault, node: id, peers, since_ms, healed_ms };
                    self.faults.insert((fault_id, node.clone()), injection);
                    self.destroyed.extend((fault.destroys() != Destroys::Nothing).then_some(id));
                }
                Event::Done { fault_id, node }
            }
            Action::Heal { fault_id, node } => {
                if let Some(fault) = self.faults.get_mut(&(fault_id, node.clone())) {
                    fault.healed_ms.get_or_insert(self.now_ms);
                }
                Event::Done { fault_id, node }
            }
            Action::Pulse { fault_id, node, .. } => Event::Done { fault_id, node },
            Action::Probe { fault_id, node, expect: Expect::InEffect } => match self.confirms {
                true => Event::Confirmed { fault_id, node, evidence },
                false => Event::NotConfirmed { fault_id, node, reason },
            },
            Action::Probe { fault_id, node, expect: Expect::Over } => {
                match self.faults.contains_key(&(fault_id, node.clone())) {
                    true => Event::NotCleared { fault_id, node, reason },
                    false => Event::Cleared { fault_id, node, evidence },
                }
            }
        }
    }
}

//! A fake cluster that carries the actions of the nemesis out, and responds to them.

use crate::Nemesis;
use model::cluster::{Coordinated, Observation, PartitionState};
use model::evidence;
use model::random::Random;
use plan::Plan;
use plan::fault::voter::VoterFault;
use plan::fault::{Fault, ProcessEffect, Resource};
use plan::schedule::Schedule;
use plan::target::{Action, Event, Expect, Member, Peer, Topology};
use plan::{load, shipped};
use std::collections::{BTreeMap, BTreeSet};

/// Timeouts of the profile `fast`, unless the plan sets them.
const SESSION_MS: u64 = 1_000;
const LAG_MS: u64 = 1_500;
/// The time from the start of a broker until it is unfenced.
const REJOIN_MS: u64 = 300;
/// The time until a broker with an empty disk is in sync.
const COPY_MS: u64 = 600;
/// The time until a spare broker has copied all replicas.
const REPLACE_MS: u64 = 2_000;
pub const TICK_MS: u64 = 20;

pub fn plan(text: &str) -> Plan {
    let text = format!("schema = 1\nname = \"test\"\n{text}");
    load("test", &text, &[]).unwrap_or_else(|error| panic!("{error}")).plan
}

pub fn shipped_plan(name: &str) -> Plan {
    load(name, shipped::plan(name).unwrap().text, &[]).unwrap().plan
}

#[derive(Clone, Debug, Default)]
struct Node {
    down: bool,
    stalled: bool,
    /// When its process last changed its state.
    since_ms: u64,
    fenced: bool,
    wiped: bool,
    /// Faults on its disk, including copies of it.
    disk: BTreeSet<u32>,
    /// Faults that cut it off from its peers.
    cuts: BTreeMap<u32, Cutoff>,
}

#[derive(Clone, Debug)]
struct Cutoff {
    peers: Vec<Peer>,
    since_ms: u64,
    /// A flap is in its `off` time.
    whole: bool,
}

impl Node {
    /// Since when it has not reached the other node.
    fn cut_from(&self, other: &str) -> Option<u64> {
        let closed = |cut: &&Cutoff| !cut.whole && cut.peers.contains(&Peer::Node(other.into()));
        self.cuts.values().filter(closed).map(|cut| cut.since_ms).min()
    }
}

/// How the fake cluster misbehaves.
#[derive(Clone, Copy, Debug, Default)]
pub struct Misbehavior {
    /// The percentage of injections and healings that fail.
    pub action_failure_percent: u64,
    /// The percentage of probes that do not see the state of the node.
    pub probe_failure_percent: u64,
    /// Faults have no effect.
    pub no_effect: bool,
    /// The period of the observer.
    pub observe_every_ms: u64,
    /// Restarted nodes exit again.
    pub nodes_exit: bool,
    /// Healing always fails.
    pub healing_fails: bool,
}

pub struct FakeCluster {
    pub nemesis: Nemesis,
    pub now_ms: u64,
    nodes: BTreeMap<String, Node>,
    topology: Topology,
    partitions: Vec<PartitionState>,
    controller: i32,
    voters: BTreeSet<i32>,
    acked: Vec<u64>,
    session_ms: u64,
    lag_ms: u64,
    observed: Vec<Observation>,
    misbehavior: Misbehavior,
    stream: Random,
    /// Every action with its time.
    pub actions: Vec<(u64, Action)>,
    /// The most nodes that were damaged at the same time.
    pub damaged_max: usize,
    /// How often a node with a fault got another one.
    pub overlaps: usize,
    faults: BTreeMap<u32, Fault>,
    healed: BTreeSet<u32>,
    /// Faults on the topic, voters and clients that are in effect, each with its target.
    changes: BTreeSet<(u32, String)>,
    /// Replacements in progress: since when, the lost broker, the spare.
    replacing: BTreeMap<u32, (u64, String, String)>,
    replaced: BTreeSet<u32>,
}

impl FakeCluster {
    pub fn new(plan: &Plan, seed: u64, misbehavior: Misbehavior) -> FakeCluster {
        let member = |prefix: &str, id: i32, n: u32| Member { id, name: format!("{prefix}{n}") };
        let brokers: Vec<Member> =
            (1..=plan.target.nodes).map(|n| member("n", n as i32, n)).collect();
        let mut controllers = match plan.target.controllers {
            plan::Controllers::Combined => brokers.clone(),
            plan::Controllers::Dedicated(_) => Vec::new(),
        };
        let apart = 1..=plan.target.dedicated_controllers();
        controllers.extend(apart.map(|n| member("c", 100 + n as i32, n)));
        let voters = controllers.iter().take(plan.controller_count() as usize);
        let voters = voters.map(|member| member.id).collect();
        let count = plan.target.nodes;
        let partitions = (0..plan.topic.partitions).map(|partition| {
            let replica = |n: u32| ((partition + n) % count + 1) as i32;
            let replicas: Vec<i32> =
                (0..u32::from(plan.topic.replication_factor)).map(replica).collect();
            PartitionState {
                at_ms: 0,
                topic: plan.topic.name.clone(),
                partition,
                leader: replicas[0],
                leader_epoch: 0,
                isr: replicas.clone(),
                replicas,
                elr: Vec::new(),
                offline: Vec::new(),
                recreated_id: None,
            }
        });
        let spare = |n: u32| member("s", 200 + n as i32, n);
        let spares = (1..=plan.target.spares).map(spare).collect();
        let topology = Topology { brokers, controllers, spares };
        let names = topology.brokers.iter().chain(&topology.controllers).chain(&topology.spares);
        let nodes = names.map(|member| (member.name.clone(), Node::default())).collect();
        let schedule = Schedule::new(plan, seed);
        let property = |name: &str| plan.target.properties.get(name)?.parse().ok();
        FakeCluster {
            session_ms: property("broker.session.timeout.ms").unwrap_or(SESSION_MS),
            lag_ms: property("replica.lag.time.max.ms").unwrap_or(LAG_MS),
            nemesis: Nemesis::new(plan, schedule, topology.clone()),
            now_ms: 0,
            nodes,
            partitions: partitions.collect(),
            controller: topology.controllers[0].id,
            voters,
            topology,
            acked: vec![0; plan.topic.partitions as usize],
            observed: Vec::new(),
            misbehavior,
            stream: Random::for_faults(seed, "world"),
            actions: Vec::new(),
            damaged_max: 0,
            overlaps: 0,
            faults: BTreeMap::new(),
            healed: BTreeSet::new(),
            changes: BTreeSet::new(),
            replacing: BTreeMap::new(),
            replaced: BTreeSet::new(),
        }
    }

    pub fn begin(&mut self) {
        self.observe_all();
        self.send(Event::Begin);
    }

    /// Runs the fault phase and heals, like the real runner.
    pub fn run(&mut self, plan: &Plan) {
        self.begin();
        let end_ms = plan.time.run.0 + plan.overtime_ms();
        while self.now_ms < end_ms && !self.nemesis.is_finished() {
            self.tick();
        }
        self.end(plan);
    }

    /// Like [`Self::run`], but no fault may begin in the first `delay_ms`.
    pub fn run_late(&mut self, plan: &Plan, delay_ms: u64) {
        self.nemesis.set_obstacle(Some("n2 does not respond".into()));
        self.begin();
        self.tick_for(delay_ms);
        self.nemesis.set_obstacle(None);
        self.run(plan);
    }

    /// Ends the fault phase and waits until everything is healed.
    pub fn end(&mut self, plan: &Plan) {
        let actions = self.nemesis.heal_all(self.now_ms);
        self.carry_out(actions);
        let deadline_ms = self.now_ms + plan.time.heal.0;
        while self.now_ms < deadline_ms && !self.nemesis.is_idle() {
            self.tick();
        }
        self.nemesis.close(self.now_ms);
    }

    pub fn tick_for(&mut self, length_ms: u64) {
        (0..length_ms / TICK_MS).for_each(|_| self.tick());
    }

    pub fn tick(&mut self) {
        self.now_ms += TICK_MS;
        self.advance();
        self.observe_all();
        self.send(Event::Acked { counts: self.acked.clone() });
        self.send(Event::Tick);
        self.damaged_max = self.damaged_max.max(self.damaged().len());
    }

    /// Nodes that are down, stalled or cut off.
    pub fn damaged(&self) -> BTreeSet<String> {
        let is_damaged = |node: &Node| node.down || node.stalled || !node.cuts.is_empty();
        let damaged = self.nodes.iter().filter(|(_, node)| is_damaged(node));
        damaged.map(|(name, _)| name.clone()).collect()
    }

    pub fn leader(&self, partition: usize) -> i32 {
        self.partitions[partition].leader
    }

    /// The coordinators of a group and of one transactional id per partition: the leader of that
    /// partition.
    pub fn coordinators(&self) -> Vec<(Coordinated, Option<i32>)> {
        let leader = |state: &PartitionState| Some(state.leader).filter(|leader| *leader >= 0);
        let id = |number: u32| Coordinated::TransactionalId(format!("t{number}"));
        let ids = self.partitions.iter().map(|state| (id(state.partition), leader(state)));
        let group = (Coordinated::Group("g".to_string()), leader(&self.partitions[0]));
        [group].into_iter().chain(ids).collect()
    }

    pub fn isr(&self, partition: usize) -> &[i32] {
        &self.partitions[partition].isr
    }

    pub fn was_wiped(&self, node: &str) -> bool {
        self.nodes[node].wiped
    }

    pub fn send(&mut self, event: Event) {
        let actions = self.nemesis.on_event(self.now_ms, event);
        self.carry_out(actions);
    }

    fn carry_out(&mut self, actions: Vec<Action>) {
        for action in actions {
            self.actions.push((self.now_ms, action.clone()));
            let event = self.answer(&action);
            self.send(event);
        }
    }

    fn chance(&mut self, percent: u64) -> bool {
        self.stream.below(100) < percent
    }

    fn answer(&mut self, action: &Action) -> Event {
        let fails = self.chance(self.misbehavior.action_failure_percent);
        let blind = self.chance(self.misbehavior.probe_failure_percent);
        match action {
            Action::Inject { fault_id, node, .. }
            | Action::Pulse { fault_id, node, .. }
            | Action::Heal { fault_id, node }
                if fails =>
            {
                let (fault_id, node) = (*fault_id, node.clone());
                Event::Failed { fault_id, node, error: "no".to_string() }
            }
            Action::Inject { fault_id, node, fault, peers } => {
                self.faults.insert(*fault_id, *fault);
                self.inject(*fault_id, node, *fault, peers);
                Event::Done { fault_id: *fault_id, node: node.clone() }
            }
            Action::Pulse { fault_id, node: name, on } => {
                let node = self.nodes.get_mut(name).expect("a node of this cluster");
                let stutters = matches!(self.faults.get(fault_id), Some(Fault::Stutter { .. }));
                let loops = matches!(self.faults.get(fault_id), Some(Fault::CrashLoop { .. }));
                match node.cuts.get_mut(fault_id) {
                    Some(cut) => (cut.whole, cut.since_ms) = (!on, self.now_ms),
                    // A pulse after the healing has no effect.
                    None if stutters && !self.healed.contains(fault_id) => node.stalled = *on,
                    None if loops && !self.healed.contains(fault_id) => node.down = *on,
                    None => {}
                }
                Event::Done { fault_id: *fault_id, node: name.clone() }
            }
            Action::Heal { fault_id, node } if self.misbehavior.healing_fails => {
                let (fault_id, node) = (*fault_id, node.clone());
                Event::Failed { fault_id, node, error: "mount failed".to_string() }
            }
            Action::Heal { fault_id, node } => {
                if !self.misbehavior.nodes_exit {
                    self.heal(*fault_id, node);
                }
                Event::Done { fault_id: *fault_id, node: node.clone() }
            }
            Action::Probe { fault_id, node, expect } if blind => {
                let (fault_id, node, reason) = (*fault_id, node.clone(), "no answer".to_string());
                match expect {
                    Expect::InEffect => Event::NotConfirmed { fault_id, node, reason },
                    Expect::Over => Event::NotCleared { fault_id, node, reason },
                }
            }
            Action::Probe { fault_id, node: name, expect } => {
                let in_effect = match self.faults.get(fault_id) {
                    None => false,
                    Some(Fault::Topic(_)) if self.misbehavior.no_effect => false,
                    Some(
                        Fault::Topic(_) | Fault::Store(_) | Fault::Voter(_) | Fault::Client(_),
                    ) => self.changes.contains(&(*fault_id, name.clone())),
                    Some(fault) => self.is_in_effect(*fault_id, *fault, &self.nodes[name]),
                };
                let (fault_id, node) = (*fault_id, name.clone());
                let seen = evidence!("looked", "in effect: {in_effect}", in_effect = in_effect);
                let (reason, evidence) = (seen.text.clone(), vec![seen]);
                if self.faults.get(&fault_id) == Some(&Fault::ReplaceBroker) {
                    // A replacement takes effect when it ends. One that was never started is over.
                    return match (expect, in_effect || !self.replacing.contains_key(&fault_id)) {
                        (Expect::InEffect, true) => Event::Confirmed { fault_id, node, evidence },
                        (Expect::InEffect, false) => Event::NotConfirmed { fault_id, node, reason },
                        (Expect::Over, true) => Event::Cleared { fault_id, node, evidence },
                        (Expect::Over, false) => Event::NotCleared { fault_id, node, reason },
                    };
                }
                match (expect, in_effect) {
                    (Expect::InEffect, true) => Event::Confirmed { fault_id, node, evidence },
                    (Expect::InEffect, false) => Event::NotConfirmed { fault_id, node, reason },
                    (Expect::Over, false) => Event::Cleared { fault_id, node, evidence },
                    (Expect::Over, true) => Event::NotCleared { fault_id, node, reason },
                }
            }
        }
    }

    fn is_in_effect(&self, fault_id: u32, fault: Fault, node: &Node) -> bool {
        match fault {
            Fault::OldSnapshot => node.disk.contains(&fault_id),
            Fault::ReplaceBroker => self.replaced.contains(&fault_id),
            Fault::Stall | Fault::Stutter { .. } => node.stalled,
            fault => match fault.resource() {
                Resource::Process => node.down,
                Resource::Disk | Resource::Limits | Resource::Clock => {
                    node.disk.contains(&fault_id)
                }
                _ => node.cuts.contains_key(&fault_id),
            },
        }
    }

    fn inject(&mut self, fault_id: u32, name: &str, fault: Fault, peers: &[Peer]) {
        let now_ms = self.now_ms;
        if let Fault::Topic(fault) = fault {
            let like = |(other, part): &(u32, String)| {
                let other = self.faults.get(other).copied();
                matches!(
                    other,
                    Some(Fault::Topic(other)) if fault.conflicts_with(name, other, part)
                )
            };
            assert!(!self.changes.iter().any(like), "{name} has two conflicting changes");
            self.changes.insert((fault_id, name.to_string()));
            return;
        }
        if let Fault::Voter(fault) = fault {
            self.set_voter(name, fault == VoterFault::Add);
            self.changes.insert((fault_id, name.to_string()));
            return;
        }
        if let Fault::Store(_) = fault {
            let mut others = self.changes.iter().filter_map(|(other, _)| self.faults.get(other));
            assert!(!others.any(|other| matches!(other, Fault::Store(_))), "the store has a fault");
            self.changes.insert((fault_id, name.to_string()));
            return;
        }
        if let Fault::Client(_) = fault {
            let of_clients = |other: &u32| matches!(self.faults.get(other), Some(Fault::Client(_)));
            let mut others =
                self.changes.iter().filter(|(other, part)| part == name && of_clients(other));
            assert_eq!(others.next(), None, "{name} already has a fault");
            self.changes.insert((fault_id, name.to_string()));
            return;
        }
        let node = self.nodes.get_mut(name).expect("a node of this cluster");
        let is_process = fault.resource() == Resource::Process;
        assert!(
            !is_process || !(node.down || node.stalled),
            "the process of {name} already has a fault"
        );
        let has_peers = matches!(fault.resource(), Resource::Network | Resource::Links)
            || fault == Fault::ReplaceBroker;
        assert_eq!(has_peers, !peers.is_empty(), "fault {fault}");
        assert!(!peers.contains(&Peer::Node(name.to_string())), "{name} is its own peer");
        let is_damaged =
            node.down || node.stalled || !node.cuts.is_empty() || !node.disk.is_empty();
        self.overlaps += usize::from(is_damaged);
        if self.misbehavior.no_effect {
            return;
        }
        match (fault.process(), fault.resource()) {
            (_, Resource::Topic | Resource::Store | Resource::Quorum | Resource::Clients) => {
                unreachable!("handled above")
            }
            (ProcessEffect::Stalls, _) => node.stalled = true,
            (ProcessEffect::Crashes | ProcessEffect::ShutsDown, _) => {
                node.down = true;
                node.fenced = true;
                node.wiped |= fault == Fault::Wipe;
            }
            // Link faults are simulated in their strongest form: no data arrives.
            (ProcessEffect::Runs, Resource::Network | Resource::Links) => {
                let peers = peers.to_vec();
                node.cuts.insert(fault_id, Cutoff { peers, since_ms: now_ms, whole: false });
            }
            (ProcessEffect::Runs, _) => {
                node.disk.insert(fault_id);
            }
        }
        if is_process {
            node.since_ms = now_ms;
        }
        if fault == Fault::ReplaceBroker {
            assert!(self.replacing.is_empty(), "two replacements at the same time");
            assert!(!is_damaged, "{name} is replaced while it has another fault");
            let [Peer::Node(spare)] = peers else { panic!("no spare: {peers:?}") };
            self.replacing.insert(fault_id, (now_ms, name.to_string(), spare.clone()));
        }
    }

    /// Completes a replacement whose time is over.
    fn replace(&mut self) {
        let ready = |(_, (since_ms, _, _)): &(&u32, &(u64, String, String))| {
            self.now_ms >= since_ms + REPLACE_MS
        };
        let Some(fault_id) = self.replacing.iter().find(ready).map(|(fault_id, _)| *fault_id)
        else {
            return;
        };
        let (_, lost, spare) = self.replacing.remove(&fault_id).expect("it is there");
        let id = |name: &str| self.topology.id(name).expect("known");
        let (from, to) = (id(&lost), id(&spare));
        for state in &mut self.partitions {
            for replica in state.replicas.iter_mut().filter(|id| **id == from) {
                *replica = to;
            }
            state.isr.retain(|id| *id != from);
        }
        self.topology.replace(&lost, &spare);
        self.replaced.insert(fault_id);
    }

    fn heal(&mut self, fault_id: u32, name: &str) {
        self.healed.insert(fault_id);
        if let Some(Fault::Voter(fault)) = self.faults.get(&fault_id).copied()
            && self.changes.contains(&(fault_id, name.to_string()))
        {
            self.set_voter(name, fault == VoterFault::Remove);
        }
        let of_no_node = [Resource::Topic, Resource::Store, Resource::Quorum, Resource::Clients];
        if self.faults.get(&fault_id).is_some_and(|fault| of_no_node.contains(&fault.resource())) {
            self.changes.remove(&(fault_id, name.to_string()));
            return;
        }
        if self.faults.get(&fault_id) == Some(&Fault::ReplaceBroker) {
            return;
        }
        let node = self.nodes.get_mut(name).expect("a node of this cluster");
        node.disk.remove(&fault_id);
        match self.faults.get(&fault_id).map(|fault| fault.resource()) {
            Some(Resource::Network | Resource::Links) => {
                let was_cut = node.cuts.remove(&fault_id).is_some();
                node.since_ms = if was_cut { self.now_ms } else { node.since_ms };
            }
            Some(Resource::Process) if node.down || node.stalled => {
                (node.down, node.stalled) = (false, false);
                node.since_ms = self.now_ms;
            }
            _ => {}
        }
    }

    /// Adds a controller to the voters, or removes it.
    fn set_voter(&mut self, name: &str, votes: bool) {
        let id = self.topology.id(name).expect("a node of this cluster");
        let is_new = if votes { self.voters.insert(id) } else { self.voters.remove(&id) };
        assert!(is_new && !self.voters.is_empty(), "{name}: voter {votes}");
    }

    /// Advances the cluster: sessions, elections, ISRs and acknowledged sends.
    fn advance(&mut self) {
        self.replace();
        let now_ms = self.now_ms;
        let mut controller = self.topology.name(self.controller).expect("known").to_string();
        let mut others = self.topology.controllers.iter().filter(|node| node.name != controller);
        if others.clone().all(|other| self.nodes[&controller].cut_from(&other.name).is_some())
            && let Some(successor) = others.next()
        {
            (self.controller, controller) = (successor.id, successor.name.clone());
        }
        // A cut on either node separates both.
        let apart = |nodes: &BTreeMap<String, Node>, a: &str, b: &str| {
            let (one, other) = (nodes[a].cut_from(b), nodes[b].cut_from(a));
            one.into_iter().chain(other).min()
        };
        for name in self.nodes.keys().cloned().collect::<Vec<_>>() {
            let cut_ms = apart(&self.nodes, &name, &controller);
            let node = self.nodes.get_mut(&name).expect("a node of this cluster");
            let age_ms = now_ms - node.since_ms;
            let is_expired = cut_ms.is_some_and(|since_ms| now_ms - since_ms >= self.session_ms);
            if (node.stalled && age_ms >= self.session_ms) || is_expired {
                node.fenced = true;
            } else if !node.down && !node.stalled && cut_ms.is_none() && age_ms >= REJOIN_MS {
                node.fenced = false;
            }
        }
        let find = |id: i32| &self.nodes[self.topology.name(id).expect("known")];
        if find(self.controller).fenced || !self.voters.contains(&self.controller) {
            let mut able = self.topology.controllers.iter();
            let able =
                able.find(|member| !find(member.id).fenced && self.voters.contains(&member.id));
            self.controller = able.map_or(self.controller, |member| member.id);
        }
        for (state, acked) in self.partitions.iter_mut().zip(&mut self.acked) {
            let fenced = |id: i32| find(id).fenced;
            let in_sync: Vec<i32> = state.isr.iter().copied().filter(|id| !fenced(*id)).collect();
            if !in_sync.is_empty() {
                state.isr = in_sync;
            }
            if state.leader < 0 || fenced(state.leader) {
                let candidate =
                    state.replicas.iter().find(|id| state.isr.contains(id) && !fenced(**id));
                let candidate = candidate.copied().unwrap_or(-1);
                state.leader_epoch += i32::from(candidate != state.leader);
                state.leader = candidate;
            }
            if state.leader < 0 || find(state.leader).stalled {
                continue;
            }
            // The leader removes lagging replicas from the ISR, and adds those that have caught up.
            let leader = self.topology.name(state.leader).expect("known");
            let cut_ms =
                |id: i32| apart(&self.nodes, self.topology.name(id).expect("known"), leader);
            let lags = |id: i32| {
                let stalled_ms = find(id).stalled.then_some(find(id).since_ms);
                let since_ms = stalled_ms.into_iter().chain(cut_ms(id)).min();
                since_ms.is_some_and(|since_ms| now_ms - since_ms >= self.lag_ms)
            };
            state.isr.retain(|id| *id == state.leader || !lags(*id));
            for id in &state.replicas {
                let node = find(*id);
                let copies = node.wiped && now_ms - node.since_ms < COPY_MS;
                let runs = !node.fenced && !node.stalled && !node.down;
                let well = runs && !copies && cut_ms(*id).is_none();
                if well && !state.isr.contains(id) {
                    state.isr.push(*id);
                }
            }
            *acked += 1;
        }
    }

    fn observe_all(&mut self) {
        if self.misbehavior.observe_every_ms > 0
            && self.now_ms % self.misbehavior.observe_every_ms >= TICK_MS
        {
            return;
        }
        let at_ms = 0;
        let (fenced, alive): (Vec<_>, Vec<_>) =
            self.topology.brokers.iter().partition(|member| self.nodes[&member.name].fenced);
        let ids = |members: Vec<&Member>| members.into_iter().map(|member| member.id).collect();
        let brokers = Observation::Brokers { at_ms, alive: ids(alive), fenced: ids(fenced) };
        let (leader, voters) = (Some(self.controller), self.voters.iter().copied().collect());
        let quorum = Observation::Quorum { at_ms, leader, epoch: 1, voters, observers: Vec::new() };
        let partitions = self.partitions.clone().into_iter().map(Observation::Partition);
        // Like the real observer, it reports only changes.
        let coordinators = self.coordinators().into_iter();
        let coordinators =
            coordinators.map(|(of, broker)| Observation::Coordinator { at_ms, of, broker });
        let all: Vec<Observation> =
            partitions.chain([brokers, quorum]).chain(coordinators).collect();
        let known = std::mem::replace(&mut self.observed, all.clone());
        for (at, observation) in all.into_iter().enumerate() {
            if known.get(at) != Some(&observation) {
                self.send(Event::Observed(observation));
            }
        }
    }
}

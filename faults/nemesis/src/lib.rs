//! The nemesis: determines the target nodes of each due fault from their roles, injects it, holds
//! it, heals it, and has probes confirm that it took effect and that it ended.
//!
//! Guarantees:
//! - It is a deterministic state machine: events in, actions out, and time only as a parameter.
//! - There is at most one fault on a node's process at a time. Other faults may overlap on a node.
//! - No more nodes are damaged at the same time than the plan's limits allow; a node with two
//!   faults counts once. A recipe may exceed the limits if it says so, and then runs alone.
//! - After [`Nemesis::heal_all`] no new fault is injected, and healing is repeated until a probe
//!   sees that each fault is over.
//! - On an external cluster, other topics and unexpected effects limit the faults further
//!   (`safety`).
//! - Every fault of the schedule ends as one [`FaultRecord`], injected or not.
//!
//! Not guaranteed: that a fault is injected at its scheduled time. It waits for a node with its
//! role, for the limits, and for the cluster to recover from the previous fault.

mod active_fault;
mod failover;
mod follow;
pub mod operator;
mod outage;
mod peers;
mod planned;
mod quorum;
mod recipe_run;
mod replace;
mod roles;
mod safety;
mod spacing;
mod steer;
mod view;

pub use outage::FAILOVER_DRILL;
pub use steer::OngoingFault;
pub use view::View;

use active_fault::{ActiveFault, ClusterState};
use follow::Following;
use model::evidence;
use model::fault::{FaultRecord, FaultState, Role};
use plan::fault::{Fault, Resource};
use plan::harm::{Consent, Placement};
use plan::schedule::{Item, ItemKind, Schedule};
use plan::target::{Action, Event, Peer, Topology};
use plan::{Limits, Peers, Pick, Plan, TargetKind};
use planned::planned;
use recipe_run::RecipeRun;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The targets of a fault (nodes, clients, the topic or its partitions), each with its peers if the
/// fault has peers.
type Targets = BTreeMap<String, BTreeSet<Peer>>;

/// How long a due fault waits for a node with its role.
const ROLE_WAIT_MS: u64 = 5_000;
/// The time to the next tick while any fault is in progress.
const BUSY_TICK_MS: u64 = 10;

/// The state machine that injects and heals the faults of a run.
pub struct Nemesis {
    topology: Topology,
    topic: String,
    /// Producers of the workload, and its consumers or group members.
    producers: u32,
    consumers: u32,
    /// Of the plan's program.
    instances: u32,
    limits: Limits,
    racks: Vec<Vec<String>>,
    schedule: Schedule,
    view: View,
    /// Acknowledged sends of each partition since the run began.
    acked: Vec<u64>,
    /// When the fault phase began.
    begun_ms: Option<u64>,
    /// The first item that is not yet due.
    next_item: usize,
    /// Items that are due and not started, and since when the first one waits.
    due: VecDeque<usize>,
    head_since_ms: Option<u64>,
    active_faults: BTreeMap<u32, ActiveFault>,
    /// Those of them that follow a role.
    following: BTreeMap<u32, Following>,
    /// Those of them that wait for a failover, and how long they do.
    failovers: BTreeMap<u32, failover::Awaited>,
    failover_limit_ms: u64,
    recipe: Option<RecipeRun>,
    outage: Option<outage::Outage>,
    records: BTreeMap<u32, FaultRecord>,
    changed: BTreeSet<u32>,
    changes: Vec<FaultRecord>,
    /// Each record as it was last added to `changes`.
    published: BTreeMap<u32, FaultRecord>,
    /// When the last fault on a broker, or the last fault at all, was over; the recovery wait
    /// counts from here.
    quiet_since_ms: u64,
    /// The last [`Event::Others`].
    others_have_recovered: bool,
    /// [`Nemesis::wait_for_workload`]
    waits_for_workload: bool,
    /// [`Nemesis::set_obstacle`]
    obstacle: Option<String>,
    /// [`Nemesis::withdraw`]
    withdrawn: BTreeSet<u32>,
    /// [`plan::Target::damaged_max`]
    damaged_max: usize,
    consent: Consent,
    /// The partitions of other topics.
    placements: Vec<Placement>,
    /// Of an external cluster: `time.heal`.
    recovery_ms: Option<u64>,
    /// Why the nemesis has ended the fault phase itself.
    halted: Option<String>,
    healing: bool,
}

impl Nemesis {
    /// Creates the nemesis for one run. It does nothing before [`Event::Begin`].
    pub fn new(plan: &Plan, schedule: Schedule, topology: Topology) -> Nemesis {
        let mut records = BTreeMap::new();
        for item in &schedule.items {
            for record in planned(item, &schedule, &plan.topic.name) {
                records.insert(record.id, record);
            }
        }
        // The topology lists the voters before the observers.
        let voters = topology.controllers.iter().take(plan.controller_count() as usize);
        let voters = voters.map(|member| member.id).collect();
        Nemesis {
            topology,
            topic: plan.topic.name.clone(),
            producers: plan.workload.producers,
            consumers: plan.workload.consumers,
            instances: plan.program.as_ref().map_or(0, |program| program.instances),
            limits: plan.limits,
            racks: plan.target.racks.clone().unwrap_or_default(),
            schedule,
            view: View::new(&plan.topic.name, voters),
            acked: vec![0; plan.topic.partitions as usize],
            begun_ms: None,
            next_item: 0,
            due: VecDeque::new(),
            head_since_ms: None,
            active_faults: BTreeMap::new(),
            following: BTreeMap::new(),
            failovers: BTreeMap::new(),
            failover_limit_ms: plan.failover_limit_ms(|_| None),
            recipe: None,
            outage: None,
            records,
            changed: BTreeSet::new(),
            changes: Vec::new(),
            published: BTreeMap::new(),
            quiet_since_ms: 0,
            others_have_recovered: true,
            waits_for_workload: false,
            obstacle: None,
            withdrawn: BTreeSet::new(),
            damaged_max: plan.target.damaged_max(),
            consent: Consent::from_target(&plan.target),
            placements: Vec::new(),
            recovery_ms: (plan.target.kind == TargetKind::External).then_some(plan.time.heal.0),
            halted: None,
            healing: false,
        }
    }

    /// Adds the topic of a [paired plan](Plan::can_pair_with). Waits include it; roles still refer
    /// to the first topic.
    pub fn pair_with(&mut self, topic: &str) {
        self.view.pair_with(topic);
    }

    /// Handles an event and returns the actions to carry out now. `now_ms`: monotonic milliseconds
    /// since the run began.
    pub fn on_event(&mut self, now_ms: u64, event: Event) -> Vec<Action> {
        let mut actions = Vec::new();
        match &event {
            Event::Begin if self.begun_ms.is_none() => self.begin(now_ms),
            Event::Begin | Event::Tick => {}
            Event::Observed(observation) => self.view.observe(observation),
            Event::Acked { counts } => self.acked.clone_from(counts),
            Event::Others { have_recovered } => self.others_have_recovered = *have_recovered,
            Event::Done { fault_id, node }
            | Event::Failed { fault_id, node, .. }
            | Event::Confirmed { fault_id, node, .. }
            | Event::NotConfirmed { fault_id, node, .. }
            | Event::NothingToActOn { fault_id, node, .. }
            | Event::Refuted { fault_id, node, .. }
            | Event::Probing { fault_id, node }
            | Event::Cleared { fault_id, node, .. }
            | Event::NotCleared { fault_id, node, .. } => {
                let active = self.active_faults.get_mut(fault_id);
                let record = self.records.get_mut(fault_id);
                if let (Some(active), Some(record)) = (active, record) {
                    active.on_answer(now_ms, node, &event, record);
                    self.changed.insert(*fault_id);
                }
                if let Event::Confirmed { .. } | Event::Cleared { .. } = &event {
                    self.note_replaced(*fault_id, node);
                }
            }
        }
        self.advance(now_ms, &mut actions);
        actions
    }

    /// While it is set, no fault or recipe begins on a calm cluster. A running recipe goes on.
    pub fn wait_for_workload(&mut self, waits: bool) {
        self.waits_for_workload = waits;
    }

    /// Ends the fault phase: faults that were not injected never will be, and all others are
    /// healed. The caller continues to send events until [`Nemesis::is_idle`].
    pub fn heal_all(&mut self, now_ms: u64) -> Vec<Action> {
        let mut actions = Vec::new();
        let why = match &self.obstacle {
            _ if self.due.is_empty() => "the fault phase ended before it was due",
            Some(obstacle) => obstacle,
            None if !self.others_have_recovered => "other topics or nodes had not recovered",
            None => "the fault phase ended while it waited for earlier faults or for the cluster",
        }
        .to_string();
        self.end_fault_phase(now_ms, &why);
        self.advance(now_ms, &mut actions);
        actions
    }

    /// `why`: the evidence of the faults that are not injected.
    fn end_fault_phase(&mut self, now_ms: u64, why: &str) {
        self.healing = true;
        self.due.clear();
        self.next_item = self.schedule.items.len();
        if let Some(run) = &mut self.recipe {
            run.stop();
        }
        let planned: Vec<u32> = self.in_state(FaultState::Planned).collect();
        for id in planned {
            self.not_injected(id, why);
        }
        for active in self.active_faults.values_mut() {
            active.heal(now_ms);
        }
    }

    /// Closes all records. Faults whose end no probe saw are recorded as not cleared.
    pub fn close(&mut self, now_ms: u64) {
        // The returned actions are ignored; the call ends all planned faults.
        let _ = self.heal_all(now_ms);
        for (id, active) in &self.active_faults {
            let record = self.records.get_mut(id).expect("every fault has a record");
            if active.is_active() {
                if record.state != FaultState::NotConfirmed {
                    record.state = match active.awaits_nodes() {
                        true => FaultState::NotReturned,
                        false => FaultState::NotCleared,
                    };
                }
                record.evidence.extend(active.not_cleared());
                self.changed.insert(*id);
            }
        }
        self.publish();
    }

    /// The current record of every fault of the schedule, by id.
    pub fn records(&self) -> Vec<FaultRecord> {
        self.records.values().cloned().collect()
    }

    /// The records that changed since the last call, in order: the lines of `faults.jsonl`.
    pub fn take_changes(&mut self) -> Vec<FaultRecord> {
        std::mem::take(&mut self.changes)
    }

    /// Whether no fault is in effect, as far as probes can see, and no action is pending.
    pub fn is_idle(&self) -> bool {
        let moving = self.following.values().any(|following| following.moves_until_ms.is_some());
        self.recipe.is_none() && !moving && !self.active_faults.values().any(ActiveFault::is_active)
    }

    /// Whether a fault is in effect whose healing has not begun.
    pub fn has_unhealed_faults(&self) -> bool {
        self.ongoing().any(|active| !active.is_healed())
    }

    /// Whether no broker has a fault and no replica is being moved. Then replicas that are out of
    /// sync are catching up, and the next fault must not damage another copy before they have.
    fn is_calm(&self) -> bool {
        let moves = |fault| matches!(fault, Fault::Topic(fault) if fault.moves_replicas());
        let disturbs = |active: &ActiveFault| {
            moves(active.fault()) || active.nodes().any(|node| self.topology.is_broker(node))
        };
        let moving = self.following.values().any(|following| following.moves_until_ms.is_some());
        self.recipe.is_none() && !moving && !self.ongoing().any(disturbs)
    }

    /// Whether all faults of the schedule are over.
    pub fn is_finished(&self) -> bool {
        self.is_idle() && self.due.is_empty() && self.next_item == self.schedule.items.len()
    }

    fn ongoing(&self) -> impl Iterator<Item = &ActiveFault> {
        self.active_faults.values().filter(|active| active.is_active())
    }

    /// Nodes whose processes may have been stopped by a fault that is not over.
    pub fn stopped_nodes(&self) -> BTreeSet<String> {
        let may_have_ended = self.ongoing().filter(|active| active.resource().can_stop_nodes());
        may_have_ended.flat_map(|active| active.nodes().map(str::to_string)).collect()
    }

    /// The latest time for the next [`Event::Tick`]; `None` when nothing is left to do.
    pub fn next_tick_ms(&self, now_ms: u64) -> Option<u64> {
        if !self.is_idle() || !self.due.is_empty() {
            return Some(now_ms + BUSY_TICK_MS);
        }
        let begun_ms = self.begun_ms?;
        let item = self.schedule.items.get(self.next_item)?;
        Some((begun_ms + item.at_ms).max(now_ms))
    }

    /// The last observed state of the cluster.
    pub fn view(&self) -> &View {
        &self.view
    }

    fn begin(&mut self, now_ms: u64) {
        self.begun_ms = Some(now_ms);
        self.quiet_since_ms = now_ms;
        for record in self.records.values_mut() {
            record.planned_ms += now_ms;
            self.changed.insert(record.id);
        }
    }

    fn advance(&mut self, now_ms: u64, actions: &mut Vec<Action>) {
        let was = (self.is_idle(), self.is_calm());
        self.come_due(now_ms);
        self.hold_for_failovers(now_ms);
        self.drive_faults(now_ms, actions);
        self.halt_if_unsafe(now_ms);
        self.follow(now_ms);
        self.drive_recipe(now_ms, actions);
        if self.admit_outage(now_ms) {
            self.head_since_ms = None;
        } else {
            self.admit(now_ms, actions);
        }
        self.hold_for_failovers(now_ms);
        self.drive_faults(now_ms, actions);
        if (!was.0 && self.is_idle()) || (!was.1 && self.is_calm()) {
            self.quiet_since_ms = now_ms;
        }
        self.publish();
    }

    fn come_due(&mut self, now_ms: u64) {
        let Some(begun_ms) = self.begun_ms else { return };
        while let Some(item) = self.schedule.items.get(self.next_item) {
            if begun_ms + item.at_ms > now_ms {
                break;
            }
            self.due.push_back(self.next_item);
            self.next_item += 1;
        }
    }

    fn drive_faults(&mut self, now_ms: u64, actions: &mut Vec<Action>) {
        let impaired: Vec<(u32, BTreeSet<String>)> = self
            .active_faults
            .iter()
            .filter(|(_, active)| active.is_active())
            .map(|(id, active)| (*id, active.impaired_nodes()))
            .collect();
        let deferred = self.deferred_probes(now_ms);
        let driven = self.active_faults.iter_mut().filter(|(id, _)| !deferred.contains(id));
        for (id, active) in driven.filter(|(_, active)| active.is_active()) {
            let record = self.records.get_mut(id).expect("every fault has a record");
            let others = impaired.iter().filter(|(other, _)| other != id);
            let impaired_by_others = others.flat_map(|(_, nodes)| nodes).cloned().collect();
            let around =
                ClusterState { view: &self.view, topology: &self.topology, impaired_by_others };
            if active.drive(now_ms, &around, record, actions) {
                self.changed.insert(*id);
            }
        }
    }

    /// Starts due items in order, as far as the limits and the recovery of the cluster allow.
    fn admit(&mut self, now_ms: u64, actions: &mut Vec<Action>) {
        while let Some(&at) = self.due.front() {
            if self.recipe.is_some() || self.healing {
                return;
            }
            let head_since_ms = *self.head_since_ms.get_or_insert(now_ms);
            if self.obstacle.is_some()
                || self.is_calm() && !self.recovered(now_ms)
                || self.waits_for_earlier(at, now_ms)
            {
                // The wait for a node with the role begins when the cluster has recovered.
                self.head_since_ms = Some(now_ms);
                return;
            }
            let patient = now_ms < head_since_ms + ROLE_WAIT_MS;
            let item = self.schedule.items[at].clone();
            let started = match &item.kind {
                ItemKind::Nothing => Admission::Started,
                ItemKind::Fault { .. } => self.admit_fault(now_ms, &item),
                ItemKind::Recipe(recipe) => self.admit_recipe(now_ms, &item, *recipe),
            };
            match started {
                Admission::Started => {}
                Admission::Blocked => {
                    self.head_since_ms = Some(now_ms);
                    return;
                }
                Admission::NoTarget(_) if patient => return,
                Admission::NoTarget(why) => {
                    let ids = self.records_of(&item);
                    for id in ids {
                        self.not_injected(id, &why);
                    }
                }
            }
            self.due.pop_front();
            self.head_since_ms = None;
            self.drive_recipe(now_ms, actions);
        }
    }

    fn admit_fault(&mut self, now_ms: u64, item: &Item) -> Admission {
        let ItemKind::Fault { fault, on, pick, peers, hold_ms, follow, failover } = &item.kind
        else {
            unreachable!("recipes are started by `admit_recipe`")
        };
        let (id, fault, pick) = (item.first_fault, *fault, *pick);
        let (partition, draw) = (item.partition, item.draw);
        let targets = match self.targets(fault, on, pick, peers.as_ref(), partition, draw, None) {
            Ok(targets) => targets,
            Err(why) => return Admission::NoTarget(why),
        };
        if self.conflicting_target(fault, &targets).is_some()
            || !self.within_limits(fault, &targets)
            || item.mix.is_some() && self.waits_for_mixed(fault, &targets)
        {
            return Admission::Blocked;
        }
        if let Some(why) = self.harm_to_others(fault, &targets) {
            return if self.is_idle() { Admission::NoTarget(why) } else { Admission::Blocked };
        }
        if *follow {
            let following = Following {
                fault,
                on: on.clone(),
                pick,
                peers: peers.clone(),
                partition,
                draw,
                targets: targets.clone(),
                ever: targets.clone(),
                moves_until_ms: None,
            };
            self.following.insert(id, following);
        }
        self.note_coordinated(id, on, draw, None);
        self.inject(now_ms, id, fault, targets, Some(*hold_ms));
        if *failover {
            self.await_failover(id, fault, partition);
        }
        Admission::Started
    }

    fn admit_recipe(&mut self, now_ms: u64, item: &Item, recipe: usize) -> Admission {
        if !self.is_idle() {
            return Admission::Blocked;
        }
        let steps = self.schedule.recipes[recipe].clone();
        match self.choose_partition(steps.partition, item.partition) {
            Ok(partition) => {
                let log =
                    (!steps.partition.is_none()).then(|| format!("{}-{partition}", self.topic));
                for id in self.records_of(item) {
                    let record = self.records.get_mut(&id).expect("every fault has a record");
                    record.partition.clone_from(&log);
                }
                let run = RecipeRun::new(
                    steps,
                    item.first_fault,
                    partition,
                    &self.view,
                    item.draw,
                    now_ms,
                );
                self.recipe = Some(run);
                Admission::Started
            }
            Err(why) => Admission::NoTarget(why),
        }
    }

    /// Injects a fault. The targets must not have a conflicting one.
    fn inject(
        &mut self,
        now_ms: u64,
        id: u32,
        fault: Fault,
        targets: Targets,
        hold_ms: Option<u64>,
    ) {
        assert!(!targets.is_empty(), "fault {id} has no target");
        assert_eq!(self.obstacle, None, "fault {id} must not begin");
        let conflict = self.conflicting_target(fault, &targets);
        assert!(conflict.is_none(), "fault {id}: {conflict:?} has a conflicting fault");
        let record = self.records.get_mut(&id).expect("every fault has a record");
        record.nodes = targets.keys().cloned().collect();
        record.state = FaultState::Asked;
        record.asked_ms = Some(now_ms);
        if let (Role::Partition, Some(log)) = (&record.role, targets.keys().next()) {
            // An election targets the first partition that needs one, which may not be the one that
            // was drawn.
            record.partition = Some(log.clone());
        }
        peers::note(record, fault, &targets);
        self.active_faults.insert(id, ActiveFault::new(id, fault, targets, hold_ms));
        self.changed.insert(id);
    }

    /// A target with a fault that excludes this one.
    fn conflicting_target(&self, fault: Fault, targets: &Targets) -> Option<String> {
        if let Some(node) = self.replacement_conflict(fault, targets) {
            return Some(node);
        }
        if let Fault::Topic(fault) = fault {
            let under_way = self.ongoing().filter_map(|active| match active.fault() {
                Fault::Topic(other) => Some((other, active)),
                _ => None,
            });
            let mut parts = under_way
                .flat_map(|(other, active)| active.nodes().map(move |affected| (other, affected)));
            let meets = |other, affected: &str| {
                targets.keys().any(|part| fault.conflicts_with(part, other, affected))
            };
            return parts
                .find(|(other, affected)| meets(*other, affected))
                .map(|(_, affected)| affected.to_string());
        }
        let resource = fault.resource();
        if resource.allows_overlap() {
            return None;
        }
        let alike = self.ongoing().filter(|active| active.resource() == resource);
        let mut hit = alike.flat_map(|active| active.nodes());
        hit.find(|node| resource == Resource::Store || targets.contains_key(*node))
            .map(str::to_string)
    }

    /// Whether the limits allow the fault, for the brokers and for the voters of the quorum.
    fn within_limits(&self, fault: Fault, targets: &Targets) -> bool {
        let damaged = self.damaged_with(fault, targets);
        self.brokers_among(&damaged) <= self.limits.damaged.among(self.topology.brokers.len())
            && self.quorum_within_limits(fault, targets, &damaged)
    }

    /// Whether the cluster's owner allows the fault. Recipes that ignore the plan's limits have to
    /// ask too.
    fn has_consent(&self, fault: Fault, targets: &Targets) -> bool {
        self.brokers_among(&self.damaged_with(fault, targets)) <= self.damaged_max
    }

    /// The nodes that would be damaged with this fault.
    fn damaged_with<'a>(&'a self, fault: Fault, targets: &'a Targets) -> BTreeSet<&'a str> {
        let counts = |fault: Fault| fault.resource() != Resource::Quorum;
        let ongoing = self.ongoing().filter(|active| counts(active.fault()));
        let mut damaged: BTreeSet<&str> = ongoing.flat_map(|active| active.nodes()).collect();
        damaged.extend(targets.keys().map(String::as_str).filter(|_| counts(fault)));
        damaged
    }

    fn brokers_among(&self, nodes: &BTreeSet<&str>) -> usize {
        self.topology.brokers.iter().filter(|member| nodes.contains(member.name.as_str())).count()
    }

    /// Whether all ISRs are full, or the recovery wait is over. The wait for the topics of others
    /// has no limit.
    fn recovered(&self, now_ms: u64) -> bool {
        let waited_ms = now_ms.saturating_sub(self.quiet_since_ms);
        let is_due = self.view.isr_full() || waited_ms >= self.limits.recovery_wait.0;
        is_due && self.others_have_recovered && !self.waits_for_workload
    }

    fn not_injected(&mut self, id: u32, why: &str) {
        let record = self.records.get_mut(&id).expect("every fault has a record");
        record.state = FaultState::NotInjected;
        record.evidence.push(evidence!("not_injected", "{reason}", reason = why));
        self.changed.insert(id);
    }

    fn in_state(&self, state: FaultState) -> impl Iterator<Item = u32> + '_ {
        self.records.values().filter(move |record| record.state == state).map(|record| record.id)
    }

    fn records_of(&self, item: &Item) -> Vec<u32> {
        let count = item.kind.fault_count(&self.schedule.recipes);
        (item.first_fault..item.first_fault + count).collect()
    }

    fn publish(&mut self) {
        for id in std::mem::take(&mut self.changed) {
            let record = &self.records[&id];
            // An event about one of several nodes may leave the record unchanged.
            if self.published.get(&id) != Some(record) {
                self.published.insert(id, record.clone());
                self.changes.push(record.clone());
            }
        }
    }
}

/// Whether a due item could be started.
enum Admission {
    Started,
    /// The limits or another fault prevent it for now.
    Blocked,
    /// No node has its role, with the reason.
    NoTarget(String),
}

#[cfg(test)]
mod tests;

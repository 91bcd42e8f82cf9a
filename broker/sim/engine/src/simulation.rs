//! The event loop: processes the next due event and schedules its consequences.
//!
//! Guarantees: one thread and a fixed order. Events due at the same nanosecond are processed in the
//! order of [`Due`], then by node or client number. All effects of a step are applied before the
//! next step.

mod step;

use crate::environment::clock::Clock;
use crate::environment::disk::Disk;
use crate::environment::machine::Machine;
use crate::environment::network::{Host, Network};
use crate::recording::coverage::Coverage;
use crate::recording::events::StorageEvents;
use crate::recording::history::History;
use crate::recording::monitor::InvariantMonitor;
use crate::recording::observer::Observer;
use crate::recording::trace::Trace;
use invariants::{LogId, Loss, Violation};
use log::io::{IoResult, Token};
use model::history::{LogRef, TopicRef};
use model::random::Random;
use node::step::{Effect, Input, Now};
use scenario::{Scenario, WALL_MS, properties};
use sim_clients::{AnyClient, ClientEffect};
use std::collections::BTreeMap;
use uuid::Uuid;

/// The first client's host number. Nodes use their node id.
pub const FIRST_CLIENT: u16 = 1000;
/// How long the supervisor waits before it restarts a broker that exited.
const RESTART_DELAY_NS: u64 = 300_000_000;
/// How long a broker runs with an offline log directory before an operator restarts it.
const REPAIR_DELAY_NS: u64 = 1_000_000_000;
/// How often disk snapshots are considered; doing so after each step is too expensive.
const SNAPSHOT_CHECK_NS: u64 = 100_000_000;
/// Steps without progress of simulated time. More mean that a node or client is in a busy loop,
/// which is a bug.
const STEPS_AT_SAME_TIME_MAX: u32 = 100_000;

/// Why a schedule failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The violated invariant, promise or bound: `high-watermark-monotonic`, `durability`,
    /// `liveness`, `panic`, …
    pub check: String,
    /// Simulated time since the start of the simulation.
    pub at_ns: u64,
    pub message: String,
}

struct ClientSlot {
    client: AnyClient,
    deadline_ns: Option<u64>,
    /// The inputs that have arrived since the process was paused.
    paused: Option<Vec<Input>>,
}

/// A log line of a node, or an action on it.
#[derive(Clone, Debug)]
pub struct TimelineEvent {
    pub at_ns: u64,
    pub host: u16,
    pub text: String,
}

pub struct Simulation {
    pub now_ns: u64,
    pub machines: BTreeMap<u16, Machine>,
    pub network: Network,
    pub observer: Observer,
    pub coverage: Coverage,
    pub history: History,
    pub trace: Trace,
    pub failure: Option<Failure>,
    /// Recorded only on request.
    pub timeline: Option<Vec<TimelineEvent>>,
    /// When to start the process of a machine, by node id.
    starts: BTreeMap<u16, u64>,
    /// Nodes that the supervisor must not restart yet. For those that have exited: when it would.
    kept_down: BTreeMap<u16, Option<u64>>,
    /// When to end the process of a machine because a log directory is offline, by node id.
    repairs: BTreeMap<u16, u64>,
    clients: BTreeMap<u16, ClientSlot>,
    monitor: InvariantMonitor,
    storage_events: StorageEvents,
    /// Whether a violated invariant fails the schedule.
    check_invariants: bool,
    topics: Vec<String>,
    /// The names and ids of all topics that were created. Topics that are created again have the
    /// same name.
    created: BTreeMap<TopicRef, (String, Uuid)>,
    snapshots_due_ns: u64,
    steps_at_same_time: u32,
    effects: Vec<Effect>,
    client_effects: Vec<ClientEffect>,
    delivered: Vec<(Host, Input)>,
    completed: Vec<(Token, IoResult)>,
}

/// The next event. The order of the variants breaks ties.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    Start(u16),
    Repair(u16),
    Unmute(u16),
    Network,
    Disk(u16),
    Node(u16),
    Client(u16),
    Snapshots,
}

impl Simulation {
    pub fn new(scenario: &Scenario) -> Simulation {
        let random = |salt: &str| Random::new(scenario.seed, salt);
        let mut clocks = random("clocks");
        let machine = |id: u16| {
            let drift = scenario.cluster.clock_drift_ppm.get(usize::from(id) - 1).copied();
            // Monotonic clocks have arbitrary origins, so that comparing them across nodes fails.
            let clock = Clock::new(clocks.below(1 << 40), drift.unwrap_or(0));
            let disk = Disk::new(scenario.disk, random(&format!("disk {id}")));
            let config = properties::node_config(scenario, id, true);
            (id, Machine::new(id, config, disk, clock, random(&format!("node {id}"))))
        };
        let machines: BTreeMap<u16, Machine> = scenario.node_ids().map(machine).collect();
        let voters = scenario.voter_ids().map(i32::from).collect();
        let mut history = History::new(scenario.seed);
        let compares_records = !scenario.share_consumers.is_empty() || !scenario.copiers.is_empty();
        history.final_records = compares_records.then(BTreeMap::new);
        Simulation {
            now_ns: 0,
            machines,
            network: Network::new(scenario.network, random("network")),
            observer: Observer::new(voters),
            coverage: Coverage::default(),
            history,
            trace: Trace::default(),
            failure: None,
            timeline: None,
            starts: BTreeMap::new(),
            kept_down: BTreeMap::new(),
            repairs: BTreeMap::new(),
            clients: BTreeMap::new(),
            monitor: InvariantMonitor::default(),
            storage_events: StorageEvents::default(),
            check_invariants: scenario.check_invariants,
            topics: scenario.topics.iter().map(|topic| topic.name.clone()).collect(),
            created: BTreeMap::new(),
            snapshots_due_ns: 0,
            steps_at_same_time: 0,
            effects: Vec::new(),
            client_effects: Vec::new(),
            delivered: Vec::new(),
            completed: Vec::new(),
        }
    }

    pub fn now_ms(&self) -> u64 {
        self.now_ns / 1_000_000
    }

    pub fn fail(&mut self, check: &str, message: String) {
        let at_ns = self.now_ns;
        self.failure.get_or_insert(Failure { check: check.to_owned(), at_ns, message });
    }

    /// Adds an event to the timeline, if one is recorded.
    pub fn log_event(&mut self, host: u16, text: impl FnOnce() -> String) {
        if let Some(timeline) = &mut self.timeline {
            timeline.push(TimelineEvent { at_ns: self.now_ns, host, text: text() });
        }
    }

    pub fn machine(&mut self, id: u16) -> &mut Machine {
        self.machines.get_mut(&id).expect("a machine of this cluster")
    }

    pub fn monitor(&self) -> &InvariantMonitor {
        &self.monitor
    }

    /// The name of a topic by its index in the scenario.
    pub fn topic(&self, index: usize) -> &str {
        &self.topics[index]
    }

    /// How the brokers identify a log of the history.
    pub fn log_id(&self, log: LogRef) -> LogId {
        let (_, topic_id) = self.created[&log.topic];
        LogId { topic_id, partition: log.partition.cast_signed() }
    }

    /// The directory of a log of the history.
    pub fn dir(&self, log: LogRef) -> String {
        let (name, _) = &self.created[&log.topic];
        format!("{name}-{}", log.partition)
    }

    pub fn client_hosts(&self) -> impl Iterator<Item = u16> {
        self.clients.keys().copied()
    }

    /// Clients use the simulated time without drift.
    pub fn client_now(&self) -> Now {
        let wall_ms = i64::try_from(self.now_ms()).expect("less than centuries");
        Now { mono_ns: self.now_ns, wall_ms: WALL_MS + wall_ms }
    }

    // Processes.

    /// Starts the machine's process at `at_ns`, unless it runs by then or the start is cancelled.
    pub fn start_at(&mut self, id: u16, at_ns: u64) {
        self.starts.insert(id, at_ns.max(self.now_ns));
    }

    /// Keeps the process down until the next [`Simulation::start_at`].
    pub fn cancel_start(&mut self, id: u16) {
        self.starts.remove(&id);
    }

    fn start(&mut self, id: u16) {
        let machine = self.machines.get_mut(&id).expect("a machine of this cluster");
        if machine.is_up() {
            return;
        }
        machine.start();
        self.kept_down.remove(&id);
        self.repairs.remove(&id);
        self.network.power_restored(self.now_ns, Host(id));
        for (port, listener) in properties::ports(machine.config()) {
            self.network.listen(Host(id), port, listener);
        }
        self.log_event(id, || "process started".to_owned());
        self.monitor.started(id);
        self.observer.process_started(i32::from(id));
        self.step_node(id, Input::Start);
    }

    /// SIGKILL, or an exit: the kernel closes the process's files and connections.
    pub fn end_process(&mut self, id: u16) {
        self.coverage.process_ended(id);
        // A stalled process learns late that a sync has failed. What it has committed until then is
        // behind the dropped pages, and lost too.
        if self.monitor.has_lost_dirty_pages(id) {
            self.apply_loss(id, Loss::Unsynced);
        }
        let machine = self.machines.get_mut(&id).expect("a machine of this cluster");
        if machine.is_up() {
            self.monitor.ended(id);
            machine.end_process();
            self.run_disk(id, Disk::kill);
            self.network.process_ended(self.now_ns, Host(id));
            self.observe_process_end(id);
        }
    }

    /// Ends the process, and keeps it down until the next [`Simulation::start_at`].
    pub fn kill(&mut self, id: u16) {
        self.end_process(id);
        self.cancel_start(id);
    }

    fn restart(&mut self, id: u16) {
        self.end_process(id);
        let start_ns = self.now_ns + RESTART_DELAY_NS;
        match self.kept_down.get_mut(&id) {
            Some(deferred_ns) => *deferred_ns = Some(start_ns),
            None => drop(self.starts.entry(id).or_insert(start_ns)),
        }
    }

    /// Ends the effect of [`Simulation::shut_down`] on the supervisor.
    pub fn allow_restart(&mut self, id: u16) {
        if let Some(start_ns) = self.kept_down.remove(&id).flatten() {
            self.starts.entry(id).or_insert(start_ns.max(self.now_ns));
        }
    }

    /// Lets a disk finish operations. A sync that fails drops dirty pages.
    fn run_disk(&mut self, id: u16, run: impl FnOnce(&mut Disk)) {
        let disk = &mut self.machines.get_mut(&id).expect("a machine of this cluster").disk;
        let syncs_failed = disk.stats().syncs_failed;
        run(disk);
        if disk.stats().syncs_failed > syncs_failed {
            self.apply_loss(id, Loss::Unsynced);
        }
    }

    fn observe_process_end(&mut self, id: u16) {
        let before = self.observer.observations.len();
        self.observer.process_ended(self.now_ms(), i32::from(id));
        self.count_observed(self.observer.observations.len() - before);
    }

    /// Counts the newest observations as states that were reached.
    fn count_observed(&mut self, new: usize) {
        let seen = &self.observer.observations;
        for observation in &seen[seen.len() - new..] {
            self.coverage.observed(observation, self.history.open());
        }
    }

    /// Cuts the machine's power. Its peers get no reset.
    pub fn cut_power(&mut self, id: u16) {
        let machine = self.machines.get_mut(&id).expect("a machine of this cluster");
        if machine.is_up() {
            self.monitor.ended(id);
            machine.end_process();
            self.observe_process_end(id);
        }
        self.network.power_lost(self.now_ns, Host(id));
        self.machine(id).disk.power_loss();
        self.apply_loss(id, Loss::Unsynced);
    }

    /// Tells the invariants that a fault destroyed data on the node's disk.
    pub fn apply_loss(&mut self, id: u16, loss: Loss) {
        let found = self.monitor.lost(self.now_ns, id, loss);
        self.record_violation(found);
    }

    pub fn stall(&mut self, id: u16) {
        self.machines.get_mut(&id).expect("a machine of this cluster").stall();
    }

    pub fn resume(&mut self, id: u16) {
        let machine = self.machines.get_mut(&id).expect("a machine of this cluster");
        if !machine.is_stalled() {
            return;
        }
        let inputs = machine.resume();
        let found = self.monitor.resumed(self.now_ns, id);
        self.record_violation(found);
        for input in inputs {
            self.step_node(id, input);
        }
        self.step_node(id, Input::Tick);
    }

    /// SIGTERM. The supervisor starts no other process until [`Simulation::allow_restart`].
    pub fn shut_down(&mut self, id: u16) {
        self.kept_down.insert(id, None);
        self.step_node(id, Input::Shutdown);
    }

    // Clients.

    pub fn start_client(&mut self, host: u16, client: AnyClient) {
        assert!(host >= FIRST_CLIENT, "host numbers below {FIRST_CLIENT} are the nodes'");
        self.clients.insert(host, ClientSlot { client, deadline_ns: None, paused: None });
        self.step_client(host, Input::Start);
    }

    /// Kills the client's process.
    pub fn kill_client(&mut self, host: u16) {
        self.clients.remove(&host);
        self.network.process_ended(self.now_ns, Host(host));
    }

    /// SIGSTOP.
    pub fn pause_client(&mut self, host: u16) {
        if let Some(slot) = self.clients.get_mut(&host) {
            slot.paused.get_or_insert_default();
            slot.deadline_ns = None;
        }
    }

    pub fn is_client_paused(&self, host: u16) -> bool {
        self.clients.get(&host).is_some_and(|slot| slot.paused.is_some())
    }

    pub fn resume_client(&mut self, host: u16) {
        let slot = self.clients.get_mut(&host);
        let Some(inputs) = slot.and_then(|slot| slot.paused.take()) else { return };
        self.coverage.reached("client: resumed");
        for input in inputs.into_iter().chain([Input::Tick]) {
            self.step_client(host, input);
        }
    }

    pub fn client(&self, host: u16) -> Option<&AnyClient> {
        self.clients.get(&host).map(|slot| &slot.client)
    }

    /// Changes a client's state and steps it.
    pub fn with_client(&mut self, host: u16, act: impl FnOnce(&mut AnyClient)) {
        if let Some(slot) = self.clients.get_mut(&host) {
            act(&mut slot.client);
            self.step_client(host, Input::Tick);
        }
    }

    // Time.

    /// Processes the next event if it is due by `until_ns`; otherwise advances the time to
    /// `until_ns`. Returns `false` if nothing was due, or if the schedule has failed.
    pub fn advance(&mut self, until_ns: u64) -> bool {
        if self.failure.is_some() {
            return false;
        }
        let (at_ns, due) = self.next();
        if at_ns > until_ns {
            self.now_ns = self.now_ns.max(until_ns);
            return false;
        }
        self.steps_at_same_time = if at_ns > self.now_ns { 0 } else { self.steps_at_same_time + 1 };
        self.now_ns = self.now_ns.max(at_ns);
        if self.steps_at_same_time > STEPS_AT_SAME_TIME_MAX {
            self.fail(
                "spinning",
                format!("simulated time does not advance: {due:?} is always due"),
            );
            return false;
        }
        self.handle(due);
        self.failure.is_none()
    }

    /// The earliest event; ties are broken by the order of [`Due`].
    fn next(&self) -> (u64, Due) {
        let mut next = (self.snapshots_due_ns, Due::Snapshots);
        // Times are nearly always different, so events are compared only for equal ones.
        let mut consider = |at_ns: u64, due: Due| {
            if at_ns < next.0 || (at_ns == next.0 && due < next.1) {
                next = (at_ns, due);
            }
        };
        for (id, at_ns) in &self.starts {
            consider(*at_ns, Due::Start(*id));
        }
        for (id, at_ns) in &self.repairs {
            consider(*at_ns, Due::Repair(*id));
        }
        if let Some(at_ns) = self.network.next_ns() {
            consider(at_ns, Due::Network);
        }
        for machine in self.machines.values() {
            if let Some(at_ns) = machine.disk.next_ns() {
                consider(at_ns, Due::Disk(machine.id));
            }
            if let Some(at_ns) = machine.unmute_ns() {
                consider(at_ns, Due::Unmute(machine.id));
            }
            if let Some(at_ns) = machine.deadline_ns() {
                consider(at_ns, Due::Node(machine.id));
            }
        }
        for (host, slot) in &self.clients {
            if let Some(at_ns) = slot.deadline_ns {
                consider(at_ns, Due::Client(*host));
            }
        }
        next
    }

    fn handle(&mut self, due: Due) {
        match due {
            Due::Start(id) => {
                self.starts.remove(&id);
                self.start(id);
            }
            Due::Repair(id) => {
                self.repairs.remove(&id);
                if self.machines[&id].is_up() {
                    self.log_event(id, || "killed, to bring a log directory back".to_owned());
                    self.restart(id);
                }
            }
            Due::Unmute(id) => {
                let now_ns = self.now_ns;
                for input in self.machine(id).unmute(now_ns) {
                    self.step_node(id, input);
                }
            }
            Due::Network => {
                let mut delivered = std::mem::take(&mut self.delivered);
                self.network.advance(self.now_ns, &mut delivered);
                for (host, input) in delivered.drain(..) {
                    self.deliver(host, input);
                }
                self.delivered = delivered;
            }
            Due::Disk(id) => {
                let mut completed = std::mem::take(&mut self.completed);
                let now_ns = self.now_ns;
                self.run_disk(id, |disk| disk.advance(now_ns, &mut completed));
                for (token, result) in completed.drain(..) {
                    let found = self.monitor.completed(self.now_ns, id, token, &result);
                    self.record_violation(found);
                    self.step_node(id, Input::Io { token, result });
                }
                self.completed = completed;
            }
            Due::Node(id) => self.step_node(id, Input::Tick),
            Due::Client(host) => self.step_client(host, Input::Tick),
            Due::Snapshots => {
                self.snapshots_due_ns = self.now_ns + SNAPSHOT_CHECK_NS;
                self.take_snapshots();
            }
        }
    }

    /// Takes disk snapshots where they are due.
    fn take_snapshots(&mut self) {
        let now_ns = self.now_ns;
        self.machines.values_mut().for_each(|machine| machine.snapshot_if_due(now_ns));
    }

    fn record_violation(&mut self, found: Result<(), Violation>) {
        if let (Err(violation), true) = (found, self.check_invariants) {
            self.fail(violation.invariant, violation.message);
        }
    }

    fn deliver(&mut self, host: Host, input: Input) {
        if host.0 >= FIRST_CLIENT {
            self.step_client(host.0, input);
        } else if let Some(input) = self.machine(host.0).unless_muted(input) {
            self.step_node(host.0, input);
        }
    }

    /// Adds the counters of the network and the disks to the coverage. Called once, at the end.
    pub fn count_coverage(&mut self) {
        self.coverage.network(self.network.stats());
        self.coverage.add("quorum: metadata destroyed", self.monitor.has_lost_metadata().into());
        for machine in self.machines.values() {
            self.coverage.disk(&machine.disk.stats());
        }
    }
}

//! One machine of the cluster: a disk, a clock, and at most one broker process.
//!
//! Guarantees: a stalled process gets no input until it resumes, and then every input in order. A
//! new process starts with the state on the disk alone. The same holds for the inputs of a
//! connection that the node has muted.

use crate::environment::clock::Clock;
use crate::environment::disk::{Disk, Snapshot};
use metadata::config::NodeConfig;
use model::random::Random;
use node::Node;
use node::step::{ConnId, Effect, Input, Step};
use std::collections::{BTreeMap, VecDeque};

/// How often the disk is saved for `old-snapshot` faults, and how many of these snapshots are kept.
const SNAPSHOT_EVERY_NS: u64 = 500_000_000;
const SNAPSHOTS_MAX: usize = 12;

pub struct Machine {
    pub id: u16,
    pub disk: Disk,
    pub clock: Clock,
    config: NodeConfig,
    node: Option<Box<Node>>,
    /// Inputs that arrived while the process was stopped. `None`: it runs.
    stalled: Option<VecDeque<Input>>,
    /// Connections that are not read because of a quota: until when, and what has arrived.
    muted: BTreeMap<ConnId, (u64, Vec<Input>)>,
    /// The number of the current process, counted from 1.
    pub incarnation: u32,
    /// Seeds each process.
    random: Random,
    /// The wall clock at the last step.
    pub wall_ms: i64,
    /// When the node must be stepped again, in simulated time.
    deadline_ns: Option<u64>,
    snapshots: VecDeque<(u64, Snapshot)>,
}

impl Machine {
    pub fn new(id: u16, config: NodeConfig, disk: Disk, clock: Clock, random: Random) -> Machine {
        Machine {
            id,
            disk,
            clock,
            config,
            node: None,
            stalled: None,
            muted: BTreeMap::new(),
            incarnation: 0,
            random,
            wall_ms: 0,
            deadline_ns: None,
            snapshots: VecDeque::new(),
        }
    }

    pub fn config(&self) -> &NodeConfig {
        &self.config
    }

    /// The next process has this configuration.
    pub fn configure(&mut self, config: NodeConfig) {
        self.config = config;
    }

    /// The node's state, also while its process is stopped.
    pub fn node(&self) -> Option<&Node> {
        self.node.as_deref()
    }

    pub fn is_up(&self) -> bool {
        self.node.is_some()
    }

    pub fn is_stalled(&self) -> bool {
        self.stalled.is_some()
    }

    /// Creates a new process. The caller takes its first step.
    pub fn start(&mut self) {
        assert!(self.node.is_none(), "n{} runs already", self.id);
        let mut node = Node::new(self.config.clone(), self.random.next());
        node.observe_acknowledgements();
        self.node = Some(Box::new(node));
        self.incarnation += 1;
        self.deadline_ns = None;
    }

    /// Ends the process and drops its memory.
    pub fn end_process(&mut self) {
        self.node = None;
        self.stalled = None;
        self.muted.clear();
        self.deadline_ns = None;
    }

    pub fn stall(&mut self) {
        if self.node.is_some() && self.stalled.is_none() {
            self.stalled = Some(VecDeque::new());
        }
    }

    /// Resumes the process. Returns the inputs that arrived meanwhile, for the caller to step.
    pub fn resume(&mut self) -> VecDeque<Input> {
        self.stalled.take().unwrap_or_default()
    }

    /// Holds back the inputs of a connection until this time.
    pub fn mute(&mut self, conn: ConnId, until_ns: u64) {
        let (due_ns, _) = self.muted.entry(conn).or_default();
        *due_ns = until_ns.max(*due_ns);
    }

    /// Ends the time for which the inputs of a connection are held back.
    pub fn admit(&mut self, conn: ConnId, now_ns: u64) {
        self.muted.entry(conn).or_default().0 = now_ns;
    }

    /// The node has closed a connection, and reads nothing more from it.
    pub fn closed(&mut self, conn: ConnId) {
        self.muted.remove(&conn);
    }

    /// Returns the input, unless its connection is muted.
    pub fn unless_muted(&mut self, input: Input) -> Option<Input> {
        let (Input::Frame { conn, .. } | Input::Closed { conn }) = &input else {
            return Some(input);
        };
        let Some((_, held_back)) = self.muted.get_mut(conn) else { return Some(input) };
        held_back.push(input);
        None
    }

    /// When the next muted connection is read again.
    pub fn unmute_ns(&self) -> Option<u64> {
        self.muted.values().map(|(due_ns, _)| *due_ns).min()
    }

    /// Returns the inputs of the connections that are read again now, for the caller to step.
    pub fn unmute(&mut self, now_ns: u64) -> Vec<Input> {
        let due = self.muted.extract_if(.., |_, (due_ns, _)| *due_ns <= now_ns);
        due.flat_map(|(_, (_, inputs))| inputs).collect()
    }

    /// Whether the node has just processed its input, and a quota depends on how long that took.
    pub fn measures_requests(&self) -> bool {
        !self.is_stalled() && self.node().is_some_and(Step::measures_requests)
    }

    /// Whether a log directory of the running broker has failed.
    pub fn has_offline_directory(&self) -> bool {
        let broker = self.node().and_then(|node| node.inspect().broker);
        broker.is_some_and(|broker| broker.has_offline_directory)
    }

    /// Steps the process, or queues the input while it is stopped. Returns whether the process took
    /// the step.
    pub fn step(&mut self, now_ns: u64, input: Input, effects: &mut Vec<Effect>) -> bool {
        if let Some(inbox) = &mut self.stalled {
            inbox.push_back(input);
            return false;
        }
        let Some(node) = &mut self.node else { return false };
        let now = self.clock.now(now_ns);
        self.wall_ms = now.wall_ms;
        node.step(now, input, effects);
        self.deadline_ns = node.deadline().map(|mono_ns| self.clock.sim_ns(mono_ns).max(now_ns));
        true
    }

    pub fn deadline_ns(&self) -> Option<u64> {
        if self.stalled.is_some() { None } else { self.deadline_ns }
    }

    /// Saves a snapshot of the disk if the last one is old enough.
    pub fn snapshot_if_due(&mut self, now_ns: u64) {
        if self.snapshots.back().is_some_and(|(at_ns, _)| now_ns - at_ns < SNAPSHOT_EVERY_NS) {
            return;
        }
        self.snapshots.push_back((now_ns, self.disk.snapshot()));
        if self.snapshots.len() > SNAPSHOTS_MAX {
            self.snapshots.pop_front();
        }
    }

    /// Forgets the saved snapshots, which contain damage that no fault may bring back.
    pub fn forget_snapshots(&mut self) {
        self.snapshots.clear();
    }

    /// Restores the disk as it was `age_ns` ago, or the oldest snapshot. Returns the snapshot's
    /// real age.
    pub fn restore_snapshot(&mut self, now_ns: u64, age_ns: u64) -> Option<u64> {
        assert!(self.node.is_none(), "n{} is using its disk", self.id);
        let wanted_ns = now_ns.saturating_sub(age_ns);
        let found = self.snapshots.iter().rev().find(|(at_ns, _)| *at_ns <= wanted_ns);
        let (at_ns, snapshot) = found.or(self.snapshots.front())?;
        self.disk.restore(snapshot);
        Some(now_ns - at_ns)
    }
}

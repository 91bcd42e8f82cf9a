//! One machine of the cluster: a disk, a clock, and at most one broker process.
//!
//! Guarantees: a stalled process gets no input until it resumes, and then every input in order. A new process starts with the state
//! on the disk alone.

use crate::clock::Clock;
use crate::disk::{Disk, Snapshot};
use generator::random::Random;
use node::config::NodeConfig;
use node::node::Node;
use node::step::{Effect, Input, Step};
use std::collections::VecDeque;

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

    /// Steps the process, or queues the input while it is stopped. Returns whether the process took the step.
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

    /// Restores the disk as it was `age_ns` ago, or the oldest snapshot. Returns the snapshot's real age.
    pub fn restore_snapshot(&mut self, now_ns: u64, age_ns: u64) -> Option<u64> {
        assert!(self.node.is_none(), "n{} is using its disk", self.id);
        let wanted_ns = now_ns.saturating_sub(age_ns);
        let found = self.snapshots.iter().rev().find(|(at_ns, _)| *at_ns <= wanted_ns);
        let (at_ns, snapshot) = found.or(self.snapshots.front())?;
        self.disk.restore(snapshot);
        Some(now_ns - at_ns)
    }
}

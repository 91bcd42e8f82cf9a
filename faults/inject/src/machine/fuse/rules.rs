//! The rules of a FUSE file system, and their effect on each operation.
//!
//! Rules can overlap and be removed in any order. Delays add up, and one rule with an error is
//! enough. Each rule counts the affected operations of the node and of probes separately, and keeps
//! the counts after it was removed.

use model::random::Random;
use plan::fault::files::{Operation, Pattern};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A file of the backing directory: device and inode.
pub type Key = (u64, u64);

/// What a fault does to the operations on a node's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Fails a share of the operations with EIO.
    Error { operation: Operation, percent: u8, path: Pattern },
    /// Fails the next sync of each file with EIO, and loses the data that it was to sync. Later
    /// syncs succeed.
    FsyncError { path: Pattern },
    /// Delays each operation.
    Slow { operation: Operation, delay: Duration },
}

/// The kinds of operations that rules distinguish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationKind {
    Write,
    Read,
    /// On a file.
    Fsync,
    /// On a directory.
    FsyncDirectory,
    /// Creates, renames or deletes a file or a directory.
    ChangeName,
}

impl OperationKind {
    fn is_one_of(self, operations: Operation) -> bool {
        match operations {
            Operation::Write => self == OperationKind::Write,
            Operation::Read => self == OperationKind::Read,
            Operation::Fsync => {
                matches!(self, OperationKind::Fsync | OperationKind::FsyncDirectory)
            }
            Operation::All => true,
        }
    }
}

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Success,
    Error,
    /// A sync fails and loses the data that it was to sync.
    ErrorAndLoss,
}

/// The operations that a rule has affected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub of_node: u64,
    pub of_probes: u64,
}

#[derive(Debug)]
struct ActiveRule {
    rule: Rule,
    removed: bool,
    random: Random,
    tally: Tally,
    /// Files whose sync has failed.
    failed: BTreeSet<Key>,
}

impl ActiveRule {
    /// Whether it affects this operation. Counts it if so.
    fn affects(&mut self, kind: OperationKind, key: Key, name: &str, is_probe: bool) -> bool {
        let named = |path: &Pattern| is_probe || path.matches(name);
        let affects = match &self.rule {
            Rule::Error { operation, percent, path } => {
                kind.is_one_of(*operation)
                    && named(path)
                    && self.random.below(100) < u64::from(*percent)
            }
            Rule::FsyncError { path } => {
                kind == OperationKind::Fsync && named(path) && self.failed.insert(key)
            }
            Rule::Slow { operation, .. } => kind.is_one_of(*operation),
        };
        if affects {
            let count = if is_probe { &mut self.tally.of_probes } else { &mut self.tally.of_node };
            *count += 1;
        }
        affects
    }
}

/// The rules of one file system, by fault id.
#[derive(Debug, Default)]
pub struct Rules {
    held: Mutex<BTreeMap<u32, ActiveRule>>,
    /// Whether any rule applies: during most of a run there is none.
    any: AtomicBool,
}

impl Rules {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u32, ActiveRule>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `seed`: of its random choices.
    pub fn add(&self, fault_id: u32, rule: Rule, seed: u64) {
        let random = Random::for_faults(seed, "operations that fail");
        let (tally, failed) = (Tally::default(), BTreeSet::new());
        self.lock().insert(fault_id, ActiveRule { rule, removed: false, random, tally, failed });
        self.any.store(true, Ordering::SeqCst);
    }

    /// Ends the effect of the fault's rule, and keeps its tally. An unknown id is ignored.
    pub fn remove(&self, fault_id: u32) {
        let mut held = self.lock();
        if let Some(held) = held.get_mut(&fault_id) {
            held.removed = true;
        }
        let any = held.values().any(|held| !held.removed);
        self.any.store(any, Ordering::SeqCst);
    }

    /// The counts of a rule, and whether it still applies.
    pub fn tally(&self, fault_id: u32) -> Option<(Tally, bool)> {
        self.lock().get(&fault_id).map(|held| (held.tally, !held.removed))
    }

    /// Other faults with rules that still apply.
    pub fn others(&self, fault_id: u32) -> Vec<u32> {
        let held = self.lock();
        let others = held.iter().filter(|(other, held)| **other != fault_id && !held.removed);
        others.map(|(other, _)| *other).collect()
    }

    /// The delay and the outcome of an operation. `name` is called only if there are rules.
    pub fn decide(
        &self,
        kind: OperationKind,
        key: Key,
        is_probe: bool,
        name: impl FnOnce() -> String,
    ) -> (Duration, Outcome) {
        let (mut delay, mut outcome) = (Duration::ZERO, Outcome::Success);
        if !self.any.load(Ordering::SeqCst) {
            return (delay, outcome);
        }
        let name = name();
        for held in self.lock().values_mut().filter(|held| !held.removed) {
            if !held.affects(kind, key, &name, is_probe) {
                continue;
            }
            match held.rule {
                Rule::Slow { delay: more, .. } => delay += more,
                Rule::FsyncError { .. } => outcome = Outcome::ErrorAndLoss,
                Rule::Error { .. } if outcome == Outcome::Success => outcome = Outcome::Error,
                Rule::Error { .. } => {}
            }
        }
        (delay, outcome)
    }
}

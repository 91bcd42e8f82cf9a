//! Derives the abstract states of each partition from its metadata, offsets and faults.
//!
//! States only steer the search; no verdict depends on them. One that lasts for less than the
//! interval of the observations may be missed.

use crate::offsets::Offsets;
use crate::state::{Circumstance, Replication, State};
use model::cluster::PartitionState;
use model::fault::Destroys;
use model::settings::TopicSettings;
use nemesis::{OngoingFault, View};
use plan::fault::{ProcessEffect, Resource};
use plan::{Fault, FaultName};
use std::collections::{BTreeMap, BTreeSet};

const NEW_LEADER_MS: u64 = 1_000;

/// All that is known about the cluster at one time.
pub(crate) struct Snapshot<'a> {
    pub now_ms: u64,
    pub view: &'a View,
    pub offsets: &'a Offsets,
    pub faults: Vec<OngoingFault>,
}

impl Snapshot<'_> {
    /// Whether the node has such a fault that is not over.
    fn has(&self, node: i32, is_such: impl Fn(Fault) -> bool) -> bool {
        self.faults.iter().any(|ongoing| ongoing.nodes.contains(&node) && is_such(ongoing.fault))
    }

    /// Whether a fault that is not healed stops the node or cuts it off.
    pub fn is_impaired(&self, node: i32) -> bool {
        self.faults.iter().any(|ongoing| {
            let is_severe = ongoing.fault.resource() != Resource::Links;
            is_severe && !ongoing.is_healed && ongoing.nodes.contains(&node)
        })
    }

    /// Whether the node is dead or stalled, or has not returned from that.
    pub fn is_down(&self, node: i32) -> bool {
        self.has(node, |fault| fault.process() != ProcessEffect::Runs)
    }

    /// Whether the active controller and a majority of the voters can work.
    pub fn has_quorum(&self) -> bool {
        let (voters, works) = (self.view.voters(), |id: &i32| !self.is_impaired(*id));
        let working = voters.iter().filter(|id| works(id)).count();
        self.view.controller().iter().all(works)
            && (voters.is_empty() || 2 * working > voters.len())
    }

    /// Whether a broker can forward requests to the active controller. Otherwise the injector, and
    /// with it every other step, would wait for their timeouts.
    pub fn can_administer(&self) -> bool {
        let mut brokers = self.view.partitions().flat_map(|log| &log.replicas);
        self.has_quorum() && brokers.any(|id| !self.is_impaired(*id) && !self.is_down(*id))
    }

    /// Whether each replica has shown that it has its leader's records. The ISR may be out of date.
    pub fn are_copies_complete(&self) -> bool {
        self.view.partitions().all(|PartitionState { replicas, leader, partition, .. }| {
            let lags = |id: &i32| self.offsets.lags(self.now_ms, *id, *leader, *partition);
            replicas.iter().all(|id| lags(id) == Some(false))
        })
    }
}

pub(crate) struct Tracker {
    replication_factor: usize,
    min_isr: usize,
    partitions: BTreeMap<u32, (Past, BTreeSet<State>)>,
}

/// What the states of a partition need to know of earlier observations.
#[derive(Default)]
struct Past {
    /// The last leader that it had.
    leader: Option<i32>,
    elected_ms: Option<u64>,
    /// Since the ISR was last full.
    elections: u32,
    replicas: Vec<i32>,
    added: BTreeSet<i32>,
    diverged: BTreeSet<i32>,
    crashed: BTreeSet<i32>,
    destroyed: BTreeSet<i32>,
}

impl Tracker {
    pub fn new(settings: &TopicSettings) -> Tracker {
        Tracker {
            replication_factor: settings.replication_factor.into(),
            min_isr: settings.min_insync_replicas.into(),
            partitions: BTreeMap::new(),
        }
    }

    /// Returns a state for each partition that has entered it.
    pub fn update(&mut self, now: &Snapshot<'_>) -> Vec<State> {
        let mut entered = Vec::new();
        for log in now.view.partitions() {
            let (mut past, before) = self.partitions.remove(&log.partition).unwrap_or_default();
            past.update(log, now);
            let replication = self.replication(log, &past);
            let state = |circumstance| State { replication, circumstance };
            let holds =
                |state: &State| state.is_consistent() && past.has(state.circumstance, log, now);
            let mut states: BTreeSet<State> =
                Circumstance::ALL.into_iter().map(state).filter(holds).collect();
            if states.is_empty() {
                states.insert(state(Circumstance::Plain));
            }
            entered.extend(states.difference(&before));
            self.partitions.insert(log.partition, (past, states));
        }
        entered
    }

    /// The states of this partition, and of those with the same last leader: a step is about the
    /// same to all of them.
    pub fn states_around(&self, partition: u32) -> BTreeSet<State> {
        let leader = self.partitions.get(&partition).and_then(|(past, _)| past.leader);
        let alike = self.partitions.values().filter(|(past, _)| past.leader == leader);
        alike.flat_map(|(_, states)| states).copied().collect()
    }

    fn replication(&self, log: &PartitionState, past: &Past) -> Replication {
        let by_elr = |without, with| if log.elr.is_empty() { without } else { with };
        if log.leader < 0 {
            by_elr(Replication::Offline, Replication::OfflineWithElr)
        } else if !past.added.is_empty() {
            Replication::Reassigning
        } else if log.replicas.len() < self.replication_factor {
            Replication::FewerReplicas
        } else if log.isr.len() < self.min_isr {
            by_elr(Replication::BelowMinIsr, Replication::BelowMinIsrWithElr)
        } else if log.isr.len() < log.replicas.len() {
            Replication::UnderReplicated
        } else {
            Replication::InSync
        }
    }
}

impl Past {
    fn update(&mut self, log: &PartitionState, now: &Snapshot<'_>) {
        if log.leader >= 0
            && let Some(former) = self.leader.replace(log.leader).filter(|id| *id != log.leader)
        {
            self.elected_ms = Some(now.now_ms);
            self.elections += 1;
            self.diverged.extend(now.offsets.has_tail(former, log.partition).then_some(former));
        }
        if log.isr.len() == log.replicas.len() {
            self.elections = 0;
        }
        let former = std::mem::replace(&mut self.replicas, log.replicas.clone());
        let is_added = |id: &&i32| !former.is_empty() && !former.contains(id);
        self.added.extend(log.replicas.iter().filter(is_added));
        for brokers in [&mut self.added, &mut self.diverged, &mut self.crashed, &mut self.destroyed]
        {
            brokers.retain(|id| log.replicas.contains(id) && !log.isr.contains(id));
        }
        let with = |is_such: fn(Fault) -> bool| {
            log.replicas.iter().filter(move |id| now.has(**id, is_such))
        };
        self.crashed.extend(with(|fault| fault.process() == ProcessEffect::Crashes));
        self.destroyed.extend(with(|fault| fault.destroys() != Destroys::Nothing));
    }

    fn has(&self, circumstance: Circumstance, log: &PartitionState, now: &Snapshot<'_>) -> bool {
        use Circumstance::*;
        let (offsets, now_ms, leader, partition) =
            (now.offsets, now.now_ms, log.leader, log.partition);
        let mut followers = log.replicas.iter().copied().filter(|id| *id != leader);
        let mut confirmed = now.faults.iter().filter(|ongoing| ongoing.is_in_effect);
        match circumstance {
            Plain => false,
            UncommittedTail => offsets.has_tail(leader, partition),
            LaggingFollower => followers.filter(|id| log.isr.contains(id)).any(|id| {
                now.is_down(id)
                    || offsets.is_silent(now_ms, id)
                    || offsets.lags(now_ms, id, leader, partition) == Some(true)
            }),
            CatchingUp => followers.any(|id| {
                !log.isr.contains(&id) && !now.is_impaired(id) && !offsets.is_silent(now_ms, id)
            }),
            FailedLeader => now.is_down(leader),
            NewLeader => self.elected_ms.is_some_and(|at_ms| now_ms < at_ms + NEW_LEADER_MS),
            RepeatedElection => self.elections > 1,
            StaleLeader => followers
                .filter_map(|id| offsets.recent(now_ms, id).filter(|_| !log.isr.contains(&id)))
                .any(|report| report.at_ms > log.at_ms && report.led.contains_key(&partition)),
            DivergedReplica => !self.diverged.is_empty(),
            CrashedReplica => !self.crashed.is_empty(),
            DestroyedCopy => !self.destroyed.is_empty(),
            DeletedRecords => confirmed.any(|ongoing| {
                ongoing.fault.name() == FaultName::DeleteRecords
                    && ongoing.partitions.contains(&partition)
            }),
            OpenTransaction => offsets
                .recent(now_ms, leader)
                .and_then(|report| report.led.get(&partition))
                .is_some_and(|led| led.last_stable < led.high_watermark),
            ImpairedCoordinator => now.view.coordinators().any(|id| now.is_impaired(id)),
            ImpairedController => now.view.voters().iter().any(|id| now.is_impaired(*id)),
            HeldMessage => confirmed.any(|ongoing| ongoing.fault.is_hold()),
        }
    }
}

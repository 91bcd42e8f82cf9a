//! One episode: a recipe on one partition, from a healthy cluster back to a healthy one.
//!
//! A fault on a broker meets the other partitions in other roles and states. Administration applies
//! to a few partitions at a time, so that they differ further.

use crate::envelope::{Envelope, Exposure};
use crate::pace::{Pace, pause, until};
use crate::strategy::{Candidate, Purpose};
use crate::tracker::Snapshot;
use model::cluster::PartitionState;
use model::fault::Role;
use model::random::Random;
use nemesis::Nemesis;
use plan::fault::topic::{Replicas, TopicFault};
use plan::fault::{ProcessEffect, Resource};
use plan::{Fault, FaultName, Peers, Pick, Step, Wait};
use std::collections::BTreeSet;

/// The most partitions of one step: the injector sends their requests one after the other.
const PARTITIONS_MAX: usize = 4;
/// Records are deleted only in every fourth partition, because that may delete evidence of a loss.
const TRIMMED_EVERY: u32 = 4;

/// A fault of the repertoire, with its weight in this round.
pub(crate) struct Entry {
    pub fault: Fault,
    pub on: Role,
    pub peers: Option<Peers>,
    pub label: String,
    pub weight: f64,
}

pub(crate) struct Episode {
    pub partition: u32,
    pub began_ms: u64,
    pub steps: Vec<Step>,
    /// How many steps of administration precede the faults.
    pub preparations: u64,
    /// How many steps the strategy may still choose.
    pub choices: u64,
    pub emphasis: Purpose,
    pub last: Option<Purpose>,
    /// The nodes of the fault that the last step has healed.
    pub recovering: BTreeSet<i32>,
    pub is_healed: bool,
    /// Whose failover it tests: the leader's or a coordinator's.
    failing: Role,
    exposure: Exposure,
    /// The faults that no step has healed, by their steps' ids.
    unhealed: Vec<(String, Candidate)>,
    /// When a process was last ended.
    ended_ms: Option<u64>,
}

impl Episode {
    pub fn new(now: &Snapshot<'_>, entries: &[Entry], random: &mut Random) -> Episode {
        let has_coordinator = entries.iter().any(|entry| entry.on == Role::Coordinator);
        let is_of_coordinator = has_coordinator && random.below(2) == 0;
        let were_copies_complete = now.are_copies_complete();
        Episode {
            partition: random.below(now.view.partitions().count() as u64) as u32,
            began_ms: now.now_ms,
            steps: Vec::new(),
            preparations: random.below(5).saturating_sub(2),
            choices: random.between(3, 8),
            emphasis: Purpose::ALL[random.below(Purpose::ALL.len() as u64) as usize],
            last: None,
            recovering: BTreeSet::new(),
            is_healed: false,
            failing: if is_of_coordinator { Role::Coordinator } else { Role::Leader },
            exposure: Exposure { were_copies_complete, faults: Vec::new() },
            unhealed: Vec::new(),
            ended_ms: None,
        }
    }

    /// The ways to inject this fault that both the nemesis and the envelope allow.
    pub fn injections(
        &self,
        entry: &Entry,
        (nemesis, envelope): (&Nemesis, &Envelope),
        now: &Snapshot<'_>,
        random: &mut Random,
    ) -> Vec<Candidate> {
        let (fault, peers) = (entry.fault, &entry.peers);
        let Some(of) = self.partitions_for(fault, now, random) else { return Vec::new() };
        let id = format!("{fault}-{}", self.exposure.faults.len() + 1);
        let purpose = Purpose::for_fault(fault, &entry.on, peers.as_ref());
        let leader = now.view.leader(self.partition);
        let candidate = |(on, pick)| {
            let (id, peers, of) = (id.clone(), peers.clone(), of.clone());
            let step = Step::Do { id, fault, on, pick, peers, of };
            let nodes = nemesis.admissible(&step)?;
            let has_role = entry.on != Role::Follower || nodes.first() != leader.as_ref();
            let is_useful = !nodes.iter().any(|id| now.is_down(*id))
                && !self.unhealed.iter().any(|(_, other)| {
                    other.label == entry.label && other.nodes == nodes && !nodes.is_empty()
                });
            let is_safe = envelope.allows(fault, &nodes, &self.exposure, &now.faults);
            // A leader that is being replaced still has its role for a moment.
            let is_replaced = self.unhealed.iter().any(|(_, other)| {
                other.purpose == Purpose::FailOver && !other.nodes.is_disjoint(&nodes)
            });
            let weight = self.weight_of(entry) / if is_replaced { 5.0 } else { 1.0 };
            let label = entry.label.clone();
            (has_role && is_useful && is_safe).then_some(Candidate {
                step,
                fault,
                nodes,
                label,
                purpose,
                weight,
            })
        };
        roles(&entry.on).into_iter().filter_map(candidate).collect()
    }

    fn weight_of(&self, entry: &Entry) -> f64 {
        match &entry.on {
            Role::Leader | Role::Coordinator if entry.on != self.failing => entry.weight / 5.0,
            // Each of two followers is a candidate.
            Role::Follower => entry.weight / 2.0,
            _ => entry.weight,
        }
    }

    /// The partitions of a fault on partitions; empty for other faults. `None`: none is suitable.
    fn partitions_for(
        &self,
        fault: Fault,
        now: &Snapshot<'_>,
        random: &mut Random,
    ) -> Option<Vec<u32>> {
        let Fault::Topic(change) = fault else { return Some(Vec::new()) };
        if !now.can_administer() {
            return None;
        }
        if change == TopicFault::ElectPreferred || !change.is_of_partitions() {
            return Some(Vec::new());
        }
        let leader = now.view.leader(self.partition);
        let mut logs =
            Vec::from_iter(now.view.partitions().filter(|log| self.suits(change, log, now)));
        random.shuffle(&mut logs);
        let (mut alike, others): (Vec<_>, Vec<_>) =
            logs.into_iter().partition(|log| Some(log.leader) == leader);
        if change == TopicFault::TransferLeadership {
            alike.sort_by_key(|log| log.partition != self.partition);
        } else {
            alike.truncate(1);
            alike.extend(others);
        }
        let mut numbers =
            Vec::from_iter(alike.iter().take(PARTITIONS_MAX).map(|log| log.partition));
        numbers.sort_unstable();
        (!numbers.is_empty()).then_some(numbers)
    }

    fn suits(&self, change: TopicFault, log: &PartitionState, now: &Snapshot<'_>) -> bool {
        let is_moving = now.faults.iter().any(|ongoing| {
            matches!(ongoing.fault, Fault::Topic(other) if other.moves_replicas())
                && ongoing.partitions.contains(&log.partition)
        });
        let has_leader = log.leader >= 0 && !now.is_down(log.leader);
        has_leader
            && match change {
                TopicFault::DeleteRecords { .. } => log.partition.is_multiple_of(TRIMMED_EVERY),
                // The roles of the steps refer to the replicas of the episode's partition.
                TopicFault::Reassign { to, .. } => {
                    let is_change = to != Replicas::Count(log.replicas.len() as u8);
                    is_change && !is_moving && log.partition != self.partition
                }
                _ => !is_moving && log.isr.len() > 1,
            }
    }

    /// The faults that a step can heal now.
    pub fn healings(&self, now: &Snapshot<'_>) -> Vec<Candidate> {
        let healing = |(id, injected): &(String, Candidate)| {
            let ongoing = now.faults.iter().find(|ongoing| ongoing.step.as_ref() == Some(id))?;
            let weight = match injected.fault.name() {
                _ if !ongoing.is_in_effect => return None,
                FaultName::Reassign if now.can_administer() => 3.0,
                _ if injected.fault.resource() == Resource::Topic => return None,
                _ if injected.purpose == Purpose::FailOver => 1.0,
                _ => 2.0,
            };
            let (step, label) =
                (Step::Heal { step: id.clone() }, format!("heal {}", injected.label));
            Some(Candidate { step, label, purpose: Purpose::Heal, weight, ..injected.clone() })
        };
        self.unhealed.iter().filter_map(healing).collect()
    }

    /// The chosen step, and those that follow it at once.
    pub fn take(&mut self, now_ms: u64, chosen: &Candidate, random: &mut Random) -> Vec<Step> {
        let mut steps = vec![chosen.step.clone()];
        self.recovering.clear();
        match &chosen.step {
            Step::Do { id, .. } => {
                self.exposure.faults.push((chosen.fault, chosen.nodes.clone()));
                self.unhealed.push((id.clone(), chosen.clone()));
                if ends_process(chosen.fault) {
                    self.ended_ms = Some(now_ms);
                }
            }
            Step::Heal { step } => {
                self.unhealed.retain(|(id, _)| id != step);
                self.recovering.clone_from(&chosen.nodes);
            }
            Step::Wait { .. } => {}
        }
        if chosen.purpose == Purpose::FailOver {
            // A follower that is behind can be elected only if it returns within its session. And
            // the former order of the replicas lets a preferred election undo a transfer.
            let releases = random.below(3) > 0;
            steps.extend(self.heal(|fault| match fault.purpose {
                Purpose::HoldBack => releases && fault.fault.process() == ProcessEffect::Stalls,
                Purpose::FailOver => fault.fault.resource() == Resource::Topic,
                _ => false,
            }));
        }
        steps
    }

    fn heal(&mut self, is_such: impl Fn(&Candidate) -> bool) -> Vec<Step> {
        let such = self.unhealed.extract_if(.., |(_, injected)| is_such(injected));
        such.map(|(step, _)| Step::Heal { step }).collect()
    }

    /// The steps that heal everything: first the nodes, which administration needs.
    pub fn heal_all(&mut self, now_ms: u64, pace: Pace, random: &mut Random) -> Vec<Step> {
        self.is_healed = true;
        random.shuffle(&mut self.unhealed);
        let mut steps = self.heal(|injected| injected.fault.resource() != Resource::Topic);
        // Until its session has expired, a dead broker may be in every ISR.
        let noticed_ms = self.ended_ms.map_or(0, |at_ms| at_ms + pace.session_ms);
        steps.push(pause(noticed_ms.saturating_sub(now_ms).next_multiple_of(100) + 300));
        steps.push(until(Wait::IsrFull, pace.recovery_ms));
        for heal in self.heal(|_| true) {
            if let Step::Heal { step } = heal.clone() {
                steps.extend([heal, until(Wait::Cleared { step }, pace.recovery_ms)]);
            }
        }
        steps
    }
}

pub(crate) fn ends_process(fault: Fault) -> bool {
    matches!(fault.process(), ProcessEffect::Crashes | ProcessEffect::ShutsDown)
}

/// The roles that say exactly which node is meant. After an election, any replica of the episode's
/// partition may be a follower.
fn roles(on: &Role) -> Vec<(Role, Pick)> {
    match on {
        Role::Follower => vec![
            (Role::Follower, Pick::First),
            (Role::Follower, Pick::Second),
            (Role::PreviousLeader, Pick::Any),
        ],
        _ => vec![(on.clone(), Pick::Any)],
    }
}

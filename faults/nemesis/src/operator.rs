//! Decides when a partition of the run's topics needs an operator's unclean election.
//!
//! It needs one if it has no leader, faults have destroyed the disks of its last leader and of all
//! in-sync and eligible replicas, and another replica is available. Kafka never elects that replica
//! by itself, so the election hides no failure of the cluster. Like the nemesis, this is a state
//! machine without IO. Its elections are recorded as faults, so that the judge and the reports know
//! of them.

use model::cluster::{Observation, PartitionState};
use model::evidence;
use model::fault::{Destroys, FaultRecord, FaultState, Role};
use plan::fault::Fault;
use plan::fault::topic::TopicFault;
use std::collections::{BTreeMap, BTreeSet};

/// The parameter that marks the record of an operator's election.
const BY: (&str, &str) = ("by", "operator");
/// The time between two requests for one partition.
const REPEAT_MS: u64 = 1_000;

/// Whether this is the record of an operator's election, and not of a planned fault.
pub fn is_by_operator(fault: &FaultRecord) -> bool {
    fault.parameters.get(BY.0).is_some_and(|by| by == BY.1)
}

/// The model of a person who requests unclean elections, after a reaction time.
pub struct Operator {
    topics: Vec<String>,
    reaction_ms: u64,
    /// The ids of the brokers by name.
    brokers: BTreeMap<String, i32>,
    alive: BTreeSet<i32>,
    /// The confirmed faults that destroyed disks, each with one of its brokers.
    counted: BTreeSet<(u32, i32)>,
    /// By topic and partition.
    partitions: BTreeMap<(String, u32), Watched>,
    next_id: u32,
    changes: Vec<FaultRecord>,
}

struct Watched {
    state: PartitionState,
    last_leader: i32,
    /// Brokers that have lost their copy, and have not joined the ISR since.
    destroyed: BTreeSet<i32>,
    /// When the next election is requested, if the partition needs one until then.
    due_ms: Option<u64>,
    /// The election that was requested and not observed yet.
    election: Option<FaultRecord>,
}

impl Watched {
    fn needs_operator(&self, alive: &BTreeSet<i32>) -> bool {
        let PartitionState { leader, isr, elr, replicas, .. } = &self.state;
        let mut eligible = isr.iter().chain(elr).chain([&self.last_leader]);
        *leader < 0
            && eligible.all(|id| self.destroyed.contains(id))
            && replicas.iter().any(|id| alive.contains(id) && !self.destroyed.contains(id))
    }
}

impl Operator {
    /// `first_id`: above the ids of all planned faults. With a `reaction_ms` of 0 it never acts.
    pub fn new(
        topics: Vec<String>,
        reaction_ms: u64,
        brokers: BTreeMap<String, i32>,
        first_id: u32,
    ) -> Operator {
        Operator {
            topics: if reaction_ms == 0 { Vec::new() } else { topics },
            reaction_ms,
            brokers,
            alive: BTreeSet::new(),
            counted: BTreeSet::new(),
            partitions: BTreeMap::new(),
            next_id: first_id,
            changes: Vec::new(),
        }
    }

    /// Takes a changed record of the nemesis.
    pub fn note_fault(&mut self, fault: &FaultRecord) {
        if fault.destroys != Destroys::Disk || fault.state != FaultState::Confirmed {
            return;
        }
        for broker in fault.nodes.iter().filter_map(|node| self.brokers.get(node)) {
            if self.counted.insert((fault.id, *broker)) {
                self.partitions.values_mut().for_each(|state| state.destroyed.extend([broker]));
            }
        }
    }

    /// Updates the live brokers and the watched partitions. Other observations are ignored.
    pub fn observe(&mut self, observation: &Observation) {
        match observation {
            Observation::Brokers { alive, .. } => self.alive = alive.iter().copied().collect(),
            Observation::Partition(state) if self.topics.contains(&state.topic) => {
                self.observe_partition(state)
            }
            _ => {}
        }
    }

    fn observe_partition(&mut self, state: &PartitionState) {
        let watched =
            self.partitions.entry((state.topic.clone(), state.partition)).or_insert_with(|| {
                Watched {
                    state: state.clone(),
                    last_leader: state.leader,
                    destroyed: BTreeSet::new(),
                    due_ms: None,
                    election: None,
                }
            });
        let before = std::mem::replace(&mut watched.state, state.clone());
        if state.leader < 0 {
            return;
        }
        watched.last_leader = state.leader;
        watched
            .destroyed
            .retain(|id| !state.isr.contains(id) || before.isr.contains(id) && before.leader >= 0);
        if let Some(mut record) = watched.election.take() {
            let at_ms = record.asked_ms.max(Some(state.at_ms));
            (record.confirmed_ms, record.healed_ms, record.cleared_ms) = (at_ms, at_ms, at_ms);
            record.state = FaultState::Cleared;
            record.evidence.push(evidence!(
                "operator_elected",
                "no eligible replica had its disk, so highwater requested an unclean election, \
                 as an operator would; broker {leader} leads",
                leader = state.leader,
            ));
            self.changes.push(record);
        }
    }

    /// The partitions, by topic, for which the caller requests an unclean election now.
    pub fn due(&mut self, now_ms: u64) -> BTreeMap<String, Vec<u32>> {
        let mut due: BTreeMap<String, Vec<u32>> = BTreeMap::new();
        for ((topic, partition), watched) in &mut self.partitions {
            if !watched.needs_operator(&self.alive) {
                watched.due_ms = None;
            } else if now_ms >= *watched.due_ms.get_or_insert(now_ms + self.reaction_ms) {
                watched.due_ms = Some(now_ms + REPEAT_MS);
                due.entry(topic.clone()).or_default().push(*partition);
                if watched.election.is_none() {
                    let record = election(self.next_id, format!("{topic}-{partition}"), now_ms);
                    self.next_id += 1;
                    self.changes.push(watched.election.insert(record).clone());
                }
            }
        }
        due
    }

    /// Whether no partition waits for an election.
    pub fn is_idle(&self) -> bool {
        self.partitions.values().all(|watched| watched.due_ms.is_none())
    }

    /// The records that changed since the last call, in order.
    pub fn take_changes(&mut self) -> Vec<FaultRecord> {
        std::mem::take(&mut self.changes)
    }
}

fn election(id: u32, log: String, now_ms: u64) -> FaultRecord {
    let fault = Fault::Topic(TopicFault::ElectUnclean);
    FaultRecord {
        id,
        name: fault.as_str().to_string(),
        recipe: None,
        role: Role::Partition,
        partition: Some(log.clone()),
        nodes: vec![log],
        state: FaultState::Asked,
        destroys: fault.destroys(),
        consequences: fault.consequences().to_vec(),
        planned_ms: now_ms,
        asked_ms: Some(now_ms),
        confirmed_ms: None,
        healed_ms: None,
        cleared_ms: None,
        for_ms: None,
        evidence: Vec::new(),
        parameters: [(BY.0.to_string(), BY.1.to_string())].into(),
        legs: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(topic: &str, leader: i32, isr: &[i32], elr: &[i32]) -> Observation {
        Observation::Partition(PartitionState {
            at_ms: 0,
            topic: topic.to_string(),
            partition: 0,
            leader,
            leader_epoch: 0,
            replicas: vec![1, 2, 3],
            isr: isr.to_vec(),
            elr: elr.to_vec(),
            offline: Vec::new(),
            recreated_id: None,
        })
    }

    /// Broker 1 was the only in-sync replica when a fault hit it.
    fn after(destroys: Destroys, alive: &[i32], seen: &[Observation]) -> Operator {
        let mut operator = Operator::new(vec!["own".into()], 2_000, [("n1".into(), 1)].into(), 7);
        for topic in ["own", "orders"] {
            operator.observe(&state(topic, 1, &[1], &[]));
        }
        operator.note_fault(&FaultRecord {
            destroys,
            state: FaultState::Confirmed,
            ..election(1, "n1".into(), 0)
        });
        operator.observe(&Observation::Brokers {
            at_ms: 0,
            alive: alive.to_vec(),
            fenced: Vec::new(),
        });
        seen.iter().for_each(|observation| operator.observe(observation));
        assert!(operator.due(0).is_empty() && operator.due(1_999).is_empty());
        operator
    }

    #[test]
    fn a_partition_without_an_eligible_disk_gets_an_election() {
        // With ELR, without it, and after the empty broker has registered again.
        for (isr, elr) in [(&[][..], &[1][..]), (&[1], &[]), (&[], &[])] {
            let mut operator = after(Destroys::Disk, &[2], &[state("own", -1, isr, elr)]);
            assert_eq!(operator.due(2_000)["own"], [0]);
            assert!(operator.due(2_001).is_empty() && !operator.due(3_000).is_empty());
            operator.observe(&state("own", 2, &[2], &[]));
            let changes = operator.take_changes();
            assert!(changes.iter().all(|record| record.id == 7 && is_by_operator(record)));
            assert_eq!(
                Vec::from_iter(changes.iter().map(|record| record.state)),
                [FaultState::Asked, FaultState::Cleared]
            );
        }
    }

    #[test]
    fn no_other_partition_gets_one() {
        let offline = state("own", -1, &[], &[1]);
        let refilled =
            vec![state("own", 2, &[2], &[]), state("own", 1, &[1], &[]), offline.clone()];
        for (why, destroys, alive, seen) in [
            ("the leader was only killed", Destroys::Nothing, 2, vec![offline.clone()]),
            ("only the empty broker is alive", Destroys::Disk, 1, vec![offline]),
            (
                "the cluster must elect broker 2",
                Destroys::Disk,
                2,
                vec![state("own", -1, &[], &[1, 2])],
            ),
            ("it is another topic", Destroys::Disk, 2, vec![state("orders", -1, &[], &[1])]),
            ("broker 1 has copied the log again", Destroys::Disk, 2, refilled),
        ] {
            assert!(after(destroys, &[alive], &seen).due(60_000).is_empty(), "{why}");
        }
    }
}

//! The latest state of the cluster that the observer reported.
//!
//! It may be out of date, and nothing in it is guessed. Only the voters are known before the first
//! observation: the plan defines them.

use model::cluster::{Coordinated, Observation, PartitionState};
use model::random::Random;
use plan::recipe::Change;
use plan::target::Topology;
use std::collections::{BTreeMap, BTreeSet};

/// The latest observations of one topic and of the quorum.
#[derive(Clone, Debug)]
pub struct View {
    topic: String,
    partitions: BTreeMap<u32, PartitionState>,
    /// The partitions of the topics of paired plans, by topic.
    paired: BTreeMap<String, BTreeMap<u32, PartitionState>>,
    controller: Option<i32>,
    /// The voters of the plan, until the quorum's leader reports them.
    voters: BTreeSet<i32>,
    /// Brokers that are registered and not fenced; `None` before the first observation.
    alive: Option<BTreeSet<i32>>,
    /// The coordinators of the workload's group and of its transactional ids.
    coordinators: BTreeMap<Coordinated, Option<i32>>,
}

impl View {
    /// `voters`: those of the quorum when the run begins.
    pub fn new(topic: &str, voters: BTreeSet<i32>) -> View {
        let topic = topic.to_string();
        let (partitions, coordinators) = (BTreeMap::new(), BTreeMap::new());
        let paired = BTreeMap::new();
        View { topic, partitions, paired, controller: None, voters, alive: None, coordinators }
    }

    pub(crate) fn pair_with(&mut self, topic: &str) {
        self.paired.entry(topic.to_string()).or_default();
    }

    /// The partitions of the topic, and those of the paired topics.
    pub(crate) fn with_paired(&self) -> impl Iterator<Item = &PartitionState> {
        self.partitions().chain(self.paired.values().flat_map(BTreeMap::values))
    }

    /// Whether a partition was observed in this state, in the topic and in all paired ones.
    pub(crate) fn holds_for(
        &self,
        partition: u32,
        state: impl Fn(&PartitionState) -> bool,
    ) -> bool {
        let mut topics = self.paired.values().chain([&self.partitions]);
        topics.all(|partitions| partitions.get(&partition).is_some_and(&state))
    }

    /// Replaces the earlier observation of the same subject. Unrelated topics are ignored.
    pub fn observe(&mut self, observation: &Observation) {
        match observation {
            Observation::Partition(state) if state.topic == self.topic => {
                self.partitions.insert(state.partition, state.clone());
            }
            Observation::Partition(state) => {
                if let Some(partitions) = self.paired.get_mut(&state.topic) {
                    partitions.insert(state.partition, state.clone());
                }
            }
            Observation::Quorum { leader, voters, .. } => {
                self.controller = *leader;
                self.voters = voters.iter().copied().collect();
            }
            Observation::Brokers { alive, fenced, .. } => {
                let alive: BTreeSet<i32> = alive.iter().copied().collect();
                let fenced: BTreeSet<i32> = fenced.iter().copied().collect();
                self.alive = Some(&alive - &fenced);
            }
            Observation::Coordinator { of, broker, .. } => {
                self.coordinators.insert(of.clone(), *broker);
            }
            // While the observer cannot reach the cluster, the last known state remains.
            Observation::Node { .. } | Observation::Blind { .. } | Observation::Describe { .. } => {
            }
        }
    }

    /// `None`: it was not observed yet.
    pub fn partition(&self, partition: u32) -> Option<&PartitionState> {
        self.partitions.get(&partition)
    }

    /// The observed partitions of the topic in ascending order, without those of paired topics.
    pub fn partitions(&self) -> impl Iterator<Item = &PartitionState> {
        self.partitions.values()
    }

    /// The id of the quorum leader; `None`: it is not known, or there is none.
    pub fn controller(&self) -> Option<i32> {
        self.controller
    }

    /// The voters that the quorum's leader reported last, or those of the plan before that.
    pub fn voters(&self) -> &BTreeSet<i32> {
        &self.voters
    }

    /// The leader of a partition, if it has one.
    pub fn leader(&self, partition: u32) -> Option<i32> {
        self.partition(partition).map(|state| state.leader).filter(|leader| *leader >= 0)
    }

    /// The other replicas of a partition in their order, whether or not they are in sync.
    pub(crate) fn followers(&self, partition: u32) -> Vec<i32> {
        let Some(state) = self.partition(partition) else { return Vec::new() };
        state.replicas.iter().copied().filter(|id| *id != state.leader).collect()
    }

    /// The brokers that coordinate anything of the workload.
    pub fn coordinators(&self) -> impl Iterator<Item = i32> {
        self.coordinators.values().flatten().copied()
    }

    /// The workload's group or one of its transactional ids or share partitions, drawn at random,
    /// with its coordinator. If the workload has both, the group is drawn half of the time.
    pub fn coordinated(&self, draw: u64) -> Option<(&Coordinated, Option<i32>)> {
        let is_group = |subject: &Coordinated| matches!(subject, Coordinated::Group(_));
        let (groups, ids): (Vec<_>, Vec<_>) =
            self.coordinators.iter().partition(|(subject, _)| is_group(subject));
        let mut stream = Random::for_faults(draw, "coordinator");
        let among = match (groups.is_empty(), ids.is_empty()) {
            (true, _) => ids,
            (false, true) => groups,
            (false, false) if stream.next().is_multiple_of(2) => groups,
            (false, false) => ids,
        };
        let at = stream.next() % (among.len() as u64).max(1);
        among.get(at as usize).map(|(subject, broker)| (*subject, **broker))
    }

    /// Whether the broker is registered and not fenced; `None` before the first observation.
    pub fn is_alive(&self, broker: i32) -> Option<bool> {
        self.alive.as_ref().map(|alive| alive.contains(&broker))
    }

    /// In-sync followers in the order in which the controller would elect them: the order of the
    /// replicas.
    pub fn election_candidates(&self, partition: u32) -> Vec<i32> {
        let Some(state) = self.partition(partition) else { return Vec::new() };
        let heir = |id: &&i32| **id != state.leader && state.isr.contains(id);
        state.replicas.iter().filter(heir).copied().collect()
    }

    /// Whether every observed partition has a leader and a full ISR. False before the first
    /// observation.
    pub fn isr_full(&self) -> bool {
        let full = |state: &PartitionState| {
            state.leader >= 0 && state.replicas.iter().all(|id| state.isr.contains(id))
        };
        !self.partitions.is_empty() && self.with_paired().all(full)
    }

    /// Whether this differs from an earlier view. The lack of a leader is no change of the leader.
    pub(crate) fn has_changed(&self, what: Change, partition: u32, earlier: &View) -> bool {
        let nodes = |view: &View| match what {
            Change::Leader => view.leader(partition).map(|id| BTreeSet::from([id])),
            Change::Isr => {
                view.partition(partition).map(|state| state.isr.iter().copied().collect())
            }
            Change::Controller => view.controller.map(|id| BTreeSet::from([id])),
        };
        nodes(self).is_some_and(|now| Some(now) != nodes(earlier))
    }

    /// The names of these nodes; unknown ids are left out.
    pub fn names(ids: &[i32], topology: &Topology) -> Vec<String> {
        ids.iter().filter_map(|id| topology.name(*id)).map(str::to_string).collect()
    }
}

//! Observes every committed change of leaders, ISRs and brokers, when the first node has applied
//! it.
//!
//! Fault targets and the judge rely on these observations, as in a real run. Not guaranteed:
//! intermediate states between two records of one metadata batch.

use metadata::image::MetadataImage;
use model::cluster::{Observation, PartitionState};
use node::Node;
use scenario::ClusterEvent;
use std::collections::BTreeMap;
use wire::Uuid;
use wire::names::is_internal_topic;

#[derive(Default)]
pub struct Observer {
    offset: i64,
    partitions: BTreeMap<(String, u32), PartitionState>,
    /// By name: the first topic, and the current one.
    topics: BTreeMap<String, [Uuid; 2]>,
    alive: Vec<i32>,
    fenced: Vec<i32>,
    /// By broker: its epoch, and whether it is in a controlled shutdown.
    registrations: BTreeMap<i32, (i64, bool)>,
    /// By topic and partition.
    last_known_elrs: BTreeMap<(Uuid, i32), Vec<i32>>,
    controller: Option<i32>,
    quorum_epoch: i32,
    voters: Vec<i32>,
    /// All observations so far.
    pub observations: Vec<Observation>,
    /// Events that faults can wait for, in order, with the node of each.
    pub events: Vec<(ClusterEvent, i32)>,
}

impl Observer {
    pub fn new(voters: Vec<i32>) -> Observer {
        Observer { offset: -1, quorum_epoch: -1, voters, ..Observer::default() }
    }

    /// Observes the node after a step. Returns the number of new observations.
    pub fn observe(&mut self, at_ms: u64, id: i32, node: &Node) -> usize {
        let before = self.observations.len();
        let inspection = node.inspect();
        // A controller that has learned of a newer epoch stays active until it has persisted that
        // epoch, but not as its leader.
        let epoch = inspection.quorum.filter(|quorum| quorum.is_leader).map_or(-1, |q| q.epoch);
        if inspection.is_active_controller && epoch > self.quorum_epoch {
            self.quorum(at_ms, Some(id), epoch);
        }
        if let Some(quorum) = inspection.quorum
            && (self.controller, self.quorum_epoch) == (Some(id), epoch)
            && !quorum.voters.ids().eq(self.voters.iter().copied())
        {
            self.voters = quorum.voters.ids().collect();
            self.events.push((ClusterEvent::VotersChanged, id));
            self.record_quorum(at_ms);
        }
        if inspection.image.offset > self.offset {
            self.offset = inspection.image.offset;
            self.image(at_ms, inspection.image);
            self.registrations(inspection.image);
            self.last_known_elrs(inspection.image);
        }
        self.observations.len() - before
    }

    /// Notes an event in a step of the node.
    pub fn note(&mut self, event: Option<ClusterEvent>, node: u16) {
        self.events.extend(event.map(|event| (event, i32::from(node))));
    }

    pub fn process_started(&mut self, id: i32) {
        self.events.push((ClusterEvent::ProcessStarted, id));
    }

    /// A process ended. If it was the active controller, the quorum has no leader.
    pub fn process_ended(&mut self, at_ms: u64, id: i32) {
        self.events.push((ClusterEvent::ProcessEnded, id));
        if self.controller == Some(id) {
            self.quorum(at_ms, None, self.quorum_epoch);
        }
    }

    fn quorum(&mut self, at_ms: u64, leader: Option<i32>, epoch: i32) {
        self.controller = leader;
        self.quorum_epoch = epoch;
        self.events.extend(leader.map(|leader| (ClusterEvent::ControllerElected, leader)));
        self.record_quorum(at_ms);
    }

    fn record_quorum(&mut self, at_ms: u64) {
        self.observations.push(Observation::Quorum {
            at_ms,
            leader: self.controller,
            epoch: self.quorum_epoch,
            voters: self.voters.clone(),
            observers: Vec::new(),
        });
    }

    fn image(&mut self, at_ms: u64, image: &MetadataImage) {
        self.partitions.retain(|(name, _), _| image.topic(name).is_some());
        for (id, topic) in &image.topics {
            let ids = self.topics.entry(topic.name.clone()).or_insert([*id; 2]);
            if std::mem::replace(&mut ids[1], *id) != *id {
                self.partitions.retain(|(name, _), _| *name != topic.name);
            }
            let recreated_id = (ids[0] != *id).then(|| *id.as_bytes());
            for (partition, state) in &topic.partitions {
                let partition = u32::try_from(*partition).expect("partitions count from 0");
                let key = (topic.name.clone(), partition);
                let known = self.partitions.get(&key);
                let same = known.is_some_and(|known| {
                    (known.leader, known.leader_epoch) == (state.leader, state.leader_epoch)
                        && known.isr == state.isr
                        && known.elr == state.elr
                        && known.replicas == state.replicas
                });
                if same {
                    continue;
                }
                let is_offline =
                    |id: &&i32| image.brokers.get(id).is_none_or(|broker| broker.fenced);
                let observed = PartitionState {
                    at_ms,
                    topic: topic.name.clone(),
                    partition,
                    leader: state.leader,
                    leader_epoch: state.leader_epoch,
                    replicas: state.replicas.clone(),
                    isr: state.isr.clone(),
                    elr: state.elr.clone(),
                    offline: state.replicas.iter().filter(is_offline).copied().collect(),
                    recreated_id,
                };
                if let Some(known) = self.partitions.insert(key, observed.clone()) {
                    self.events.extend(changes(&known, &observed));
                }
                self.observations.push(Observation::Partition(observed));
            }
        }
        let brokers_with = |fenced: bool| {
            let brokers = image.brokers.values().filter(move |broker| broker.fenced == fenced);
            brokers.map(|broker| broker.id).collect::<Vec<i32>>()
        };
        let (alive, fenced) = (brokers_with(false), brokers_with(true));
        if alive != self.alive || fenced != self.fenced {
            self.events.extend(newly(&fenced, &self.fenced, ClusterEvent::BrokerFenced));
            self.events.extend(newly(&alive, &self.alive, ClusterEvent::BrokerUnfenced));
            self.alive.clone_from(&alive);
            self.fenced.clone_from(&fenced);
            self.observations.push(Observation::Brokers { at_ms, alive, fenced });
        }
    }

    fn registrations(&mut self, image: &MetadataImage) {
        for broker in image.brokers.values() {
            let now = (broker.epoch, broker.in_controlled_shutdown);
            if self.registrations.insert(broker.id, now) != Some(now) {
                let event = match broker.in_controlled_shutdown {
                    true => ClusterEvent::ShutdownBegan,
                    false => ClusterEvent::BrokerRegistered,
                };
                self.events.push((event, broker.id));
            }
        }
    }

    fn last_known_elrs(&mut self, image: &MetadataImage) {
        for (id, topic) in &image.topics {
            for (partition, state) in &topic.partitions {
                let known = self.last_known_elrs.entry((*id, *partition)).or_default();
                let now = &state.last_known_elr;
                self.events.extend(newly(now, known, ClusterEvent::LastKnownElrJoined));
                known.clone_from(now);
            }
        }
    }

    pub fn controller(&self) -> Option<i32> {
        self.controller
    }

    /// The voters of the latest active controller. Their last change may not be committed.
    pub fn voters(&self) -> &[i32] {
        &self.voters
    }

    /// The current topic with this name.
    pub fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.topics.get(name).map(|ids| ids[1])
    }

    pub fn partition(&self, topic: &str, partition: u32) -> Option<&PartitionState> {
        self.partitions.get(&(topic.to_owned(), partition))
    }

    /// Whether some replica of the partition was ever out of sync.
    pub fn was_behind(&self, topic: &str, partition: u32) -> bool {
        self.observations.iter().any(|observation| match observation {
            Observation::Partition(state) => {
                (state.topic.as_str(), state.partition) == (topic, partition)
                    && state.isr.len() < state.replicas.len()
            }
            _ => false,
        })
    }

    pub fn partitions(&self) -> impl Iterator<Item = &PartitionState> + Clone {
        self.partitions.values()
    }
}

/// The events of a partition's change.
fn changes(before: &PartitionState, now: &PartitionState) -> Vec<(ClusterEvent, i32)> {
    let mut events = Vec::new();
    if before.leader != now.leader {
        let leaders = [
            (ClusterEvent::LeaderReplaced, before.leader),
            (ClusterEvent::LeaderElected, now.leader),
        ];
        events.extend(leaders.into_iter().filter(|(_, leader)| *leader >= 0));
        if now.leader >= 0 && is_internal_topic(&now.topic) {
            events.push((ClusterEvent::CoordinatorElected, now.leader));
        }
    }
    events.extend(newly(&before.isr, &now.isr, ClusterEvent::IsrShrunk));
    events.extend(newly(&now.isr, &before.isr, ClusterEvent::IsrExpanded));
    events.extend(newly(&now.elr, &before.elr, ClusterEvent::ElrJoined));
    events.extend(newly(&now.replicas, &before.replicas, ClusterEvent::ReplicaAdded));
    events.extend(newly(&before.replicas, &now.replicas, ClusterEvent::ReplicaRemoved));
    if now.isr == [now.leader] && before.isr.len() > 1 {
        events.push((ClusterEvent::LeaderAlone, now.leader));
    }
    events
}

/// The event for each of `nodes` that is not among `others`.
fn newly(
    nodes: &[i32],
    others: &[i32],
    event: ClusterEvent,
) -> impl Iterator<Item = (ClusterEvent, i32)> {
    nodes.iter().filter(|id| !others.contains(id)).map(move |id| (event, *id))
}

//! Limits how many copies faults may damage at the same time, so that every acknowledged record
//! still has to survive.
//!
//! A copy is damaged when a fault destroyed data on it: a wiped disk, a restored old snapshot,
//! unsynced data after a power loss or a failed sync. The budget is the smallest
//! `min.insync.replicas` of any topic minus one, and zero without eligible leader replicas or
//! unclean recovery. Any number of brokers may be killed at the same time: that destroys nothing,
//! and the controller finds the complete copy.
//!
//! Guarantee: a loss in a schedule that stays within the budget is a bug. Schedules with
//! `exceeds_promise` are not limited. Modelled on TigerBeetle's `ClusterFaultAtlas`
//! (src/testing/storage.zig).

use model::cluster::PartitionState;
use scenario::{FailingOp, FaultKind, Messages, Peers, Scenario};
use std::collections::BTreeSet;

#[derive(Clone, Debug)]
pub struct FaultBudget {
    may_exceed: bool,
    /// How many copies may be damaged at the same time.
    spare_copies: usize,
    /// Topics whose acknowledged records are always on several copies.
    replicated: BTreeSet<String>,
    /// Every topic syncs each batch before it acknowledges it, so that power losses destroy no
    /// acknowledged data.
    all_synced: bool,
    controllers: BTreeSet<u16>,
    /// The brokers of reassignments that leave a partition with one replica. If that is damaged, a
    /// controller that has not learned it yet deletes the other copies, as Kafka's does.
    sole_replicas: BTreeSet<u16>,
    /// The highest broker id. Nodes above it hold no copies.
    brokers: u16,
    /// Brokers with damaged copies. One leaves the set when it has registered again and is back in
    /// every ISR: until then the metadata may still describe the process that had the data.
    damaged: BTreeSet<u16>,
    exceeded: bool,
}

/// Losing this many messages costs no more than a reset of the connection.
const FEW_MESSAGES: u64 = 3;

/// What a fault does to the copies on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    None,
    /// No data is lost, but the process may end, or leave an ISR.
    Availability,
    Unsynced,
    Disk,
}

pub fn damage_of(kind: &FaultKind) -> Damage {
    match kind {
        FaultKind::PowerLoss { .. } | FaultKind::PowerLossOfAll { .. } => Damage::Unsynced,
        // The kernel drops the dirty pages with the error (Rebello et al., "Can Applications
        // Recover from fsync Failures?", ATC 2020).
        FaultKind::DiskError { op: FailingOp::Sync, .. } => Damage::Unsynced,
        FaultKind::Wipe { .. }
        | FaultKind::OldSnapshot { .. }
        | FaultKind::Rollback { .. }
        | FaultKind::BitRot { .. } => Damage::Disk,
        // A broker shuts down when it cannot write.
        FaultKind::Kill { .. } | FaultKind::DiskError { .. } | FaultKind::DiskFull { .. } => {
            Damage::Availability
        }
        // The voter must refuse to start until it is repaired, so that nothing is lost.
        FaultKind::DamagedMetadata { .. } | FaultKind::ForeignFiles { .. } => Damage::Availability,
        FaultKind::Shutdown { .. } | FaultKind::Stall { .. } | FaultKind::ClockJump { .. } => {
            Damage::Availability
        }
        FaultKind::Cut { .. } | FaultKind::Isolate { .. } | FaultKind::Partition { .. } => {
            Damage::Availability
        }
        FaultKind::SlowNetwork { .. } | FaultKind::SlowDisk { .. } => Damage::Availability,
        FaultKind::Paths { .. } | FaultKind::ClockShift { .. } => Damage::Availability,
        FaultKind::LoseRequest(Messages { messages: 1..=FEW_MESSAGES, .. })
        | FaultKind::LoseResponse(Messages { messages: 1..=FEW_MESSAGES, .. }) => Damage::None,
        FaultKind::LoseRequest(messages)
        | FaultKind::LoseResponse(messages)
        | FaultKind::DelayApi(messages)
        | FaultKind::HoldRequest(messages)
        | FaultKind::DelayResponse(messages) => match messages.peers {
            Peers::Clients => Damage::None,
            Peers::All | Peers::Nodes => Damage::Availability,
        },
        FaultKind::Reset { .. }
        | FaultKind::ForgetConnections { .. }
        | FaultKind::PauseClient { .. }
        | FaultKind::OverlapClient { .. }
        | FaultKind::RestartClient { .. } => Damage::None,
        FaultKind::ElectPreferred
        | FaultKind::AlterTopic { .. }
        | FaultKind::CreatePartitions { .. }
        | FaultKind::RecreateTopic { .. }
        | FaultKind::Reassign { .. }
        | FaultKind::DeleteRecords { .. }
        | FaultKind::ChangeSetting { .. }
        | FaultKind::AddVoter { .. }
        | FaultKind::RemoveVoter { .. }
        | FaultKind::MoveReplica { .. } => Damage::None,
    }
}

/// The cluster at the moment when a fault is about to be injected.
pub struct ClusterState<'a> {
    /// Every partition according to the committed metadata.
    pub partitions: Vec<&'a PartitionState>,
    /// Brokers that are down, about to go down, under a fault, or restarted but not registered yet:
    /// the metadata still describes their previous process.
    pub unhealthy: BTreeSet<u16>,
    /// A voter that the fault gives a new disk, and with it a new directory id.
    pub replaced_voter: Option<u16>,
}

impl ClusterState<'_> {
    /// The metadata describes the running process, which is in sync in every partition that it has
    /// a copy of.
    fn is_healthy(&self, node: u16) -> bool {
        let id = i32::from(node);
        let in_sync = |p: &&PartitionState| !p.replicas.contains(&id) || p.isr.contains(&id);
        !self.unhealthy.contains(&node) && self.partitions.iter().all(in_sync)
    }
}

/// On how many replicas the acknowledged records of a topic are, at its lowest setting.
fn acknowledged_copies(scenario: &Scenario, index: usize) -> usize {
    const MIN_ISR: &str = "min.insync.replicas";
    let later = scenario.faults.iter().filter_map(|fault| match &fault.kind {
        FaultKind::AlterTopic { topic, key, value } if *topic == index && key == MIN_ISR => {
            value.parse().ok()
        }
        _ => None,
    });
    let topic = &scenario.topics[index];
    let first = topic.properties.get(MIN_ISR).and_then(|value| value.parse().ok());
    later.fold(first.unwrap_or(1), usize::min).min(topic.replication_factor.into())
}

impl FaultBudget {
    pub fn new(scenario: &Scenario) -> FaultBudget {
        let property = |key: &'static str| {
            scenario.topics.iter().map(move |topic| topic.properties.get(key).map(String::as_str))
        };
        let copies = scenario.topics.iter().enumerate();
        let copies = copies.map(|(index, topic)| (topic, acknowledged_copies(scenario, index)));
        let replicated = copies.clone().filter(|(_, copies)| *copies > 1);
        // Without eligible leader replicas, the broker that was fenced last stays in the ISR and
        // leads when it returns, damaged or not (the "last replica standing" of KIP-966): stalling
        // the others is enough.
        // Without unclean recovery, the last leader is elected in the same way.
        let is_on = |key: &str| scenario.cluster.properties.get(key).is_none_or(|on| on != "false");
        let elr = is_on("highwater.elr") && is_on("unclean.recovery.manager.enabled");
        // The topics of the coordinators do not sync each batch.
        let coordinators = scenario.consumers.iter().any(|consumer| consumer.group.is_some())
            || scenario.transactions().next().is_some()
            || !scenario.share_consumers.is_empty()
            || scenario.operator.is_some();
        let sole_replicas = scenario.faults.iter().filter_map(|fault| match &fault.kind {
            FaultKind::Reassign { replicas, .. } if replicas.len() == 1 => Some(replicas[0]),
            _ => None,
        });
        FaultBudget {
            sole_replicas: sole_replicas.collect(),
            may_exceed: scenario.exceeds_promise,
            spare_copies: if elr {
                copies.map(|(_, copies)| copies).min().unwrap_or(1).saturating_sub(1)
            } else {
                0
            },
            replicated: replicated.map(|(topic, _)| topic.name.clone()).collect(),
            all_synced: !coordinators && property("flush.messages").all(|value| value == Some("1")),
            controllers: scenario.controller_ids().collect(),
            brokers: scenario.cluster.brokers,
            damaged: BTreeSet::new(),
            // With unclean elections, a kill is enough to lose records.
            exceeded: scenario.exceeds_promise
                && property("unclean.leader.election.enable").any(|value| value == Some("true")),
        }
    }

    /// Whether some copy may be damaged at all.
    pub fn has_spare_copies(&self) -> bool {
        self.spare_copies > 0
    }

    /// Whether a fault was allowed only because the schedule may exceed the budget, or damaged what
    /// may become the only replica.
    pub fn was_exceeded(&self) -> bool {
        self.exceeded
    }

    /// Whether a fault may do this damage to these nodes now. If so, the damage is counted.
    pub fn allows(&mut self, damage: Damage, nodes: &[u16], cluster: &ClusterState<'_>) -> bool {
        self.damaged.retain(|node| !cluster.is_healthy(*node));
        let keeps_its_id =
            |node: &u16| self.controllers.contains(node) && cluster.replaced_voter != Some(*node);
        let (is_damage, is_survivable) = match damage {
            Damage::None => return true,
            Damage::Availability => (false, true),
            Damage::Unsynced => (!self.all_synced, true),
            // KRaft guarantees nothing when a voter returns with another disk under the same
            // directory id.
            Damage::Disk => (true, !nodes.iter().any(keeps_its_id)),
        };
        let mut damaged = self.damaged.clone();
        damaged.extend(nodes.iter().filter(|node| is_damage && **node <= self.brokers));
        let is_in_spare = !is_damage || damaged.len() <= self.spare_copies;
        let fits = is_survivable && is_in_spare && self.keeps_a_copy(&damaged, nodes, cluster);
        let allowed = self.may_exceed || fits;
        if allowed {
            if fits && !self.exceeded && !damaged.is_disjoint(&self.sole_replicas) {
                cov_mark::hit!(future_sole_replica_damaged);
            }
            self.exceeded |= !fits || !damaged.is_disjoint(&self.sole_replicas);
            self.damaged = damaged;
        }
        allowed
    }

    /// Whether every partition keeps an undamaged copy in its ISR or ELR.
    ///
    /// If the records of a topic are always on several copies, this one may be down: after unclean
    /// shutdowns of all eligible brokers the controller waits for all of them, and elects the one
    /// with the most complete log. Otherwise it must be healthy, and this fault must not affect it:
    /// the broker that remains alone in the ISR acknowledges records that no other one has.
    fn keeps_a_copy(
        &self,
        damaged: &BTreeSet<u16>,
        affected: &[u16],
        cluster: &ClusterState<'_>,
    ) -> bool {
        let is = |nodes: &BTreeSet<u16>, id: &i32| {
            u16::try_from(*id).is_ok_and(|node| nodes.contains(&node))
        };
        let is_healthy = |id: &i32| {
            !is(&cluster.unhealthy, id) && !affected.iter().any(|node| i32::from(*node) == *id)
        };
        cluster.partitions.iter().all(|partition| {
            let may_be_down =
                partition.replicas.len() > 1 && self.replicated.contains(&*partition.topic);
            let mut eligible = partition.isr.iter().chain(&partition.elr);
            !partition.replicas.iter().any(|id| is(damaged, id))
                || eligible.any(|id| !is(damaged, id) && (may_be_down || is_healthy(id)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenario::FaultTarget;

    #[test]
    fn the_lowest_minimum_of_a_topic_counts() {
        let mut scenario = crate::search::swarm::draw(1);
        let key = "min.insync.replicas".to_owned();
        scenario.topics[0].replication_factor = 3;
        scenario.topics[0].properties.insert(key.clone(), "2".to_owned());
        for (value, copies) in [("3", 2), ("1", 1)] {
            let kind = FaultKind::AlterTopic { topic: 0, key: key.clone(), value: value.into() };
            scenario.faults = vec![scenario::ScheduledFault::at(0, 0, kind)];
            assert_eq!(acknowledged_copies(&scenario, 0), copies);
        }
    }

    fn budget(min_isr: &str) -> FaultBudget {
        budget_with(min_isr, "true")
    }

    fn budget_with(min_isr: &str, elr: &str) -> FaultBudget {
        let mut scenario = crate::search::swarm::draw(1);
        scenario.exceeds_promise = false;
        scenario.cluster.brokers = 4;
        scenario.cluster.properties.insert("highwater.elr".to_owned(), elr.to_owned());
        scenario.cluster.dedicated_controllers = 3;
        scenario.consumers.clear();
        scenario.topics.truncate(1);
        scenario.topics[0].replication_factor = 3;
        let properties = [("min.insync.replicas".to_owned(), min_isr.to_owned())];
        scenario.topics[0].properties = properties.into();
        FaultBudget::new(&scenario)
    }

    fn partition(replicas: &[i32], isr: &[i32], elr: &[i32]) -> PartitionState {
        PartitionState {
            at_ms: 0,
            topic: "t0".into(),
            partition: 0,
            leader: isr.first().copied().unwrap_or(-1),
            leader_epoch: 0,
            replicas: replicas.to_vec(),
            isr: isr.to_vec(),
            elr: elr.to_vec(),
            offline: Vec::new(),
            recreated_id: None,
        }
    }

    fn cluster<'a>(partition: &'a PartitionState, unhealthy: &[u16]) -> ClusterState<'a> {
        ClusterState {
            partitions: vec![partition],
            unhealthy: unhealthy.iter().copied().collect(),
            replaced_voter: None,
        }
    }

    #[test]
    fn a_restarted_broker_is_unhealthy_until_it_has_registered_and_rejoined_every_isr() {
        let mut budget = budget("2");
        let full = partition(&[1, 2, 3], &[1, 2, 3], &[]);
        assert!(budget.allows(Damage::Unsynced, &[1], &cluster(&full, &[])));
        // Restarted and not registered yet: the metadata has the previous process in the ISR until
        // its session expires.
        assert!(!budget.allows(Damage::Unsynced, &[2], &cluster(&full, &[1])));
        let fenced = partition(&[1, 2, 3], &[2, 3], &[]);
        assert!(
            !budget.allows(Damage::Unsynced, &[2], &cluster(&fenced, &[])),
            "1 is not in sync yet"
        );
        assert!(budget.allows(Damage::Unsynced, &[2], &cluster(&full, &[])));
    }

    #[test]
    fn all_brokers_may_be_killed_while_one_copy_is_damaged() {
        let mut budget = budget("2");
        // Brokers 2 and 3 are down. Broker 3 was fenced while 1 and 2 were in the ISR, so it is in
        // no ELR.
        let alone = partition(&[1, 2, 3], &[1], &[2]);
        assert!(budget.allows(Damage::Unsynced, &[1], &cluster(&alone, &[2, 3])));
        let empty = partition(&[1, 2, 3], &[], &[1, 2]);
        assert!(budget.allows(Damage::Availability, &[2], &cluster(&empty, &[1, 3])));
        assert!(!budget.allows(Damage::Unsynced, &[2], &cluster(&empty, &[1, 3])));
    }

    #[test]
    fn a_partition_keeps_an_undamaged_copy_in_its_isr_or_elr() {
        let mut budget = budget("2");
        // A reassignment has just added brokers 2 and 3, which have no records yet.
        let added = partition(&[1, 2, 3], &[1], &[]);
        assert!(!budget.allows(Damage::Unsynced, &[1], &cluster(&added, &[])));
        assert!(budget.allows(Damage::Unsynced, &[2], &cluster(&added, &[])));
    }

    #[test]
    fn without_several_copies_a_healthy_broker_must_remain() {
        let mut budget = budget("2");
        let state_with = |isr: &[i32], elr: &[i32]| PartitionState {
            topic: "__consumer_offsets".into(),
            ..partition(&[1, 2, 3], isr, elr)
        };
        let two = state_with(&[1, 2], &[]);
        assert!(!budget.allows(Damage::Unsynced, &[1], &cluster(&two, &[2, 3])));
        assert!(budget.allows(Damage::Unsynced, &[1], &cluster(&two, &[3])));
        let target = || FaultTarget::Node(2);
        let stall = damage_of(&FaultKind::Stall { target: target() });
        assert!(!budget.allows(stall, &[2], &cluster(&two, &[1, 3])));
    }

    #[test]
    fn exceeding_the_budget_is_recorded() {
        let mut budget = FaultBudget { may_exceed: true, ..budget("2") };
        let full = partition(&[1, 2, 3], &[1, 2, 3], &[]);
        assert!(budget.allows(Damage::Unsynced, &[1], &cluster(&full, &[])));
        assert!(!budget.was_exceeded());
        assert!(budget.allows(Damage::Disk, &[2], &cluster(&full, &[1])));
        assert!(budget.was_exceeded());
    }

    #[test]
    fn dedicated_controllers_hold_no_copies_and_voters_keep_their_disk() {
        let mut budget = budget("2");
        let full = partition(&[1, 2, 3], &[1, 2, 3], &[]);
        assert!(budget.allows(Damage::Unsynced, &[5, 6, 7], &cluster(&full, &[])));
        assert!(!budget.allows(Damage::Disk, &[5], &cluster(&full, &[])));
        assert!(budget.allows(Damage::Disk, &[1], &cluster(&full, &[])));
        assert!(!self::budget("1").allows(Damage::Disk, &[1], &cluster(&full, &[])));
        assert!(!budget_with("2", "false").allows(Damage::Unsynced, &[1], &cluster(&full, &[])));
        assert!(budget_with("2", "false").allows(Damage::Availability, &[1], &cluster(&full, &[])));
    }
}

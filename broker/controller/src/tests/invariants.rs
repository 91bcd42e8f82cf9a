//! Property test: invariants of the metadata hold for any sequence of broker events.

use std::collections::{BTreeMap, BTreeSet};

use metadata::image::{LeaderRecoveryState, MetadataImage, NO_LEADER, PartitionImage};
use proptest::prelude::*;
use wire::messages::elect_leaders_request::TopicPartitions;
use wire::messages::{ElectLeadersRequest, TopicName};
use wire::metadata::MetadataRecord;

use super::reassignments::reassign;
use super::{Cluster, text};
use crate::ControllerRequest;

const BROKERS: i32 = 4;
const TOPICS: [(&str, &[i32], &str, &str); 4] = [
    ("strict", &[1, 2, 3], "2", "false"),
    ("loose", &[2, 3, 4], "1", "false"),
    ("unclean", &[3, 4, 1], "2", "true"),
    ("single", &[4], "1", "false"),
];

#[derive(Clone, Debug)]
enum Event {
    Kill(i32),
    /// Restarts the broker; `true`: after a clean shutdown.
    Restart(i32, bool),
    /// All brokers are killed and restarted. Those whose bits are set have lost their disks.
    RestartAll(u8),
    Heartbeat(i32),
    Stop(i32),
    /// The topic's leader proposes an ISR of the replicas whose bits are set.
    Propose(usize, u8),
    Elect(usize, i8),
    /// Reassigns the topic to the brokers whose bits are set.
    Reassign(usize, u8),
    CancelReassignment(usize),
    Sleep(u64),
    Tick,
    Failover,
    MinInsync(usize, i32),
}

fn event() -> impl Strategy<Value = Event> {
    let broker = 1..=BROKERS;
    let topic = 0..TOPICS.len();
    prop_oneof![
        3 => broker.clone().prop_map(Event::Kill),
        3 => (broker.clone(), any::<bool>()).prop_map(|(id, clean)| Event::Restart(id, clean)),
        1 => any::<u8>().prop_map(Event::RestartAll),
        6 => broker.clone().prop_map(Event::Heartbeat),
        1 => broker.prop_map(Event::Stop),
        4 => (topic.clone(), any::<u8>()).prop_map(|(topic, bits)| Event::Propose(topic, bits)),
        2 => (topic.clone(), 0..2_i8).prop_map(|(topic, kind)| Event::Elect(topic, kind)),
        2 => (topic.clone(), any::<u8>()).prop_map(|(topic, bits)| Event::Reassign(topic, bits)),
        1 => topic.clone().prop_map(Event::CancelReassignment),
        1 => (1..700_u64).prop_map(Event::Sleep),
        1 => Just(Event::Tick),
        1 => Just(Event::Failover),
        1 => (topic, 1..3).prop_map(|(topic, min)| Event::MinInsync(topic, min)),
    ]
}

fn perform(cluster: &mut Cluster, event: &Event, held: impl Fn(&str, i32) -> i64) {
    match *event {
        Event::Kill(id) => cluster.kill(id),
        Event::RestartAll(_) => {
            (1..=BROKERS).for_each(|id| cluster.kill(id));
            (1..=BROKERS).for_each(|id| cluster.register(id));
        }
        Event::Restart(id, clean) => {
            let previous = if clean { cluster.registrations[&id].epoch } else { -1 };
            let request = cluster.registration(id).with_previous_broker_epoch(previous);
            cluster.register_as(request);
        }
        Event::Heartbeat(id) => {
            cluster.report_each(id, |topic| (0, held(topic, id)));
        }
        Event::Stop(id) => {
            cluster.heartbeat(id, false, true);
        }
        Event::Propose(topic, bits) => {
            let (name, ..) = TOPICS[topic];
            let PartitionImage { leader, replicas, .. } = cluster.partition(name, 0).clone();
            if leader != NO_LEADER {
                let others = replicas.into_iter().filter(|id| *id != leader);
                let named = others.filter(|id| bits >> id & 1 == 1);
                let isr: Vec<i32> = named.chain([leader]).collect();
                cluster.propose(leader, name, &isr);
            }
        }
        Event::Elect(topic, kind) => {
            let requested = TopicPartitions::default()
                .with_topic(TopicName(text(TOPICS[topic].0)))
                .with_partitions(vec![0]);
            let request = ElectLeadersRequest::default()
                .with_election_type(kind)
                .with_topic_partitions(Some(vec![requested]));
            cluster.request(2, ControllerRequest::ElectLeaders(request));
        }
        Event::Reassign(topic, bits) => {
            let brokers: Vec<i32> = (1..=BROKERS).filter(|id| bits >> id & 1 == 1).collect();
            reassign(cluster, TOPICS[topic].0, Some(&brokers));
        }
        Event::CancelReassignment(topic) => {
            reassign(cluster, TOPICS[topic].0, None);
        }
        Event::Sleep(ms) => cluster.ms += ms,
        Event::Tick => {
            let records = cluster.controller.on_tick(cluster.now());
            cluster.replay(records);
        }
        Event::Failover => {
            let image = cluster.image().clone();
            cluster.controller.resign();
            let next = cluster.last_offset() + 1;
            let records = cluster.controller.become_active(cluster.now(), image, 1, next);
            cluster.replay(records);
        }
        Event::MinInsync(topic, min) => super::configs::set(
            cluster,
            2,
            TOPICS[topic].0,
            "min.insync.replicas",
            &min.to_string(),
        ),
    }
}

/// Invariants of a partition's state.
fn check_partition(image: &MetadataImage, elr: bool, partition: &PartitionImage) {
    let PartitionImage { replicas, isr, leader, .. } = partition;
    assert!(isr.iter().all(|id| replicas.contains(id)), "ISR within replicas: {partition:?}");
    assert!(partition.last_known_elr.iter().all(|id| replicas.contains(id)), "{partition:?}");
    assert_eq!(partition.directories.len(), replicas.len(), "{partition:?}");
    assert!(partition.elr.iter().all(|id| replicas.contains(id)), "{partition:?}");
    assert!(!partition.elr.iter().any(|id| isr.contains(id)), "ELR outside ISR: {partition:?}");
    if *leader != NO_LEADER {
        assert!(isr.contains(leader), "leader in ISR: {partition:?}");
        assert!(image.is_unfenced(*leader), "leader unfenced: {partition:?}");
        assert!(isr.iter().all(|id| image.is_unfenced(*id)), "ISR unfenced: {partition:?}");
        assert!(!partition.last_known_elr.contains(leader), "{partition:?}");
    }
    if elr {
        let led = *leader != NO_LEADER;
        assert_eq!(
            !isr.is_empty(),
            led,
            "with ELR, the ISR is empty exactly without a leader: {partition:?}"
        );
    } else {
        assert!(!isr.is_empty(), "without ELR, the ISR is never empty: {partition:?}");
        assert!(partition.elr.is_empty() && partition.last_known_elr.is_empty());
    }
}

/// Invariants of a change. `is_proposed`: by the leader, which its own proposal replaces if that
/// completes a reassignment.
fn check_change(
    before: &PartitionImage,
    after: &PartitionImage,
    unclean_allowed: bool,
    is_proposed: bool,
) {
    if before == after {
        return;
    }
    assert!(after.partition_epoch > before.partition_epoch, "{before:?} -> {after:?}");
    assert!(after.leader_epoch >= before.leader_epoch);
    if after.leader != before.leader {
        assert!(after.leader_epoch > before.leader_epoch, "{before:?} -> {after:?}");
    }
    let uncleanly = after.leader_recovery_state == LeaderRecoveryState::Recovering;
    if after.leader != NO_LEADER && after.leader_epoch > before.leader_epoch && !uncleanly {
        let from_elr = before.elr.contains(&after.leader) && after.isr == [after.leader];
        let joined = is_proposed && after.isr.contains(&after.leader);
        let eligible = before.isr.contains(&after.leader) || from_elr || joined;
        assert!(eligible, "a clean election: {before:?} -> {after:?}");
    }
    if uncleanly && after.leader_epoch > before.leader_epoch {
        assert!(
            before.awaits_recovery()
                || unclean_allowed
                || before.leader_recovery_state == LeaderRecoveryState::Recovering
        );
    }
}

/// Tracks which replicas hold the acknowledged records. With ELR, a clean election must lose none
/// of them, even if an unclean shutdown loses a broker's whole disk. After unclean shutdowns of all
/// eligible replicas, one undamaged disk suffices.
#[derive(Default)]
struct Acknowledged {
    /// Counts all records, so that no two of them have the same number.
    written: i64,
    /// The last acknowledged record.
    newest: i64,
    held: BTreeMap<i32, i64>,
    /// Replicas whose disk was lost since they were in sync.
    damaged: BTreeSet<i32>,
}

impl Acknowledged {
    fn held_by(&self, id: i32) -> i64 {
        self.held.get(&id).copied().unwrap_or(0)
    }

    fn wipe(&mut self, id: i32) {
        self.held.remove(&id);
        self.damaged.insert(id);
    }

    fn follow(
        &mut self,
        before: &PartitionImage,
        after: &PartitionImage,
        min_isr: usize,
        is_proposed: bool,
    ) {
        if is_proposed {
            // A proposed replica has caught up with the leader.
            let holds = self.held_by(before.leader);
            let joined = after.isr.iter().filter(|id| !before.isr.contains(id));
            self.held.extend(joined.map(|id| (*id, holds)));
        }
        // A removed replica deletes its data.
        self.held.retain(|id, _| after.replicas.contains(id));
        if after.leader != NO_LEADER {
            self.lead(before, after, min_isr);
        } else if after.leader_epoch > before.leader_epoch + 1 {
            // In between, a leader was elected that has lost its leadership again.
            let known = after.elr.iter().chain(&after.last_known_elr);
            let held = known.filter(|id| !self.damaged.contains(id)).map(|id| self.held_by(*id));
            self.newest = held.min().unwrap_or(0).min(self.newest);
        }
        for id in after.elr.iter().chain(&after.last_known_elr) {
            let holds = self.held_by(*id) >= self.newest;
            assert!(holds || self.damaged.contains(id), "{id} lacks records: {after:?}");
        }
    }

    fn lead(&mut self, before: &PartitionImage, after: &PartitionImage, min_isr: usize) {
        let leader_holds = self.held_by(after.leader);
        if after.leader_epoch > before.leader_epoch {
            let is_recovering = after.leader_recovery_state == LeaderRecoveryState::Recovering;
            // Without an unclean election on request, the other known replicas stay known.
            let is_recovered = before.awaits_recovery() && !after.last_known_elr.is_empty();
            let is_intact = |id: &i32| !self.damaged.contains(id);
            if !is_recovering || is_recovered && before.last_known_elr.iter().any(is_intact) {
                assert!(leader_holds >= self.newest, "lost by {before:?} -> {after:?}");
            }
            self.newest = self.newest.min(leader_holds);
        }
        for joined in after.isr.iter().filter(|id| !before.isr.contains(id)) {
            self.held.insert(*joined, leader_holds);
        }
        self.damaged.retain(|id| !after.isr.contains(id));
        if after.isr.len() >= min_isr {
            self.written += 1;
            self.newest = self.written;
            self.held.extend(after.isr.iter().map(|id| (*id, self.newest)));
        }
    }
}

fn run(elr: bool, events: &[Event]) {
    let file = format!("unclean.recovery.timeout.ms=700\nhighwater.elr={elr}\n");
    let mut cluster = Cluster::of(BROKERS, &file);
    for (name, replicas, min, unclean) in TOPICS {
        let configs = [("min.insync.replicas", min), ("unclean.leader.election.enable", unclean)];
        cluster.topic(name, replicas, &configs);
    }
    let mut acknowledged: [Acknowledged; TOPICS.len()] = Default::default();
    for event in events {
        let before = cluster.image().clone();
        let held = |topic: &str, id| {
            let index = TOPICS.iter().position(|(name, ..)| *name == topic);
            index.map_or(0, |index| acknowledged[index].held_by(id))
        };
        perform(&mut cluster, event, held);
        if let Event::RestartAll(bits) = event {
            for id in (1..=BROKERS).filter(|id| bits >> id & 1 == 1) {
                acknowledged.iter_mut().for_each(|topic| topic.wipe(id));
            }
        }
        let asked_for_unclean = matches!(event, Event::Elect(_, 1));
        let is_proposed = matches!(event, Event::Propose(..));
        for ((name, _, _, unclean), acknowledged) in TOPICS.into_iter().zip(&mut acknowledged) {
            let after = cluster.partition(name, 0);
            check_partition(cluster.image(), elr, after);
            let before = before.partition_by_name(name, 0).expect("the partition exists");
            let unclean_allowed = asked_for_unclean || unclean == "true";
            check_change(before, after, unclean_allowed, is_proposed);
            if elr {
                let min = cluster.image().recorded_min_insync_replicas(name);
                let min = min.min(after.replicas.len());
                acknowledged.follow(before, after, min, is_proposed);
            }
        }
    }
    let image = cluster.image();
    let records: Vec<MetadataRecord> = image.to_records();
    let rebuilt = MetadataImage::from_records(&records, image.offset, image.epoch);
    assert_eq!(rebuilt.as_ref(), Ok(image), "a snapshot restores the image");
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: skipped::cases(400),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn metadata_invariants_hold(
        elr in any::<bool>(),
        events in proptest::collection::vec(event(), 1..100),
    ) {
        run(elr, &events);
    }
}

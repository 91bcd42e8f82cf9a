//! A fake cluster for the invariants' tests, whose nodes have the state that the test sets.

use crate::checks::Invariant;
use crate::driver::Invariants;
use crate::event::Event;
use crate::view::replay::{Change, MetadataBatch};
use crate::view::replica_logs::{Entry, ReplicaLog};
use crate::view::state::{LogId, Members, PartitionState, QuorumState};
use metadata::image::{BrokerImage, LeaderRecoveryState, PartitionImage};
use node::inspect::ReplicaRole;
use uuid::Uuid;

/// The partition that the tests use.
pub const LOG: LogId = LogId { topic_id: Uuid::from_u128(7), partition: 0 };

pub type CheckResult = Result<(), String>;

pub struct Fixture {
    pub invariants: Invariants,
}

pub fn members(ids: &[i32]) -> Members {
    ids.into()
}

pub fn entry(base_offset: i64, next_offset: i64, leader_epoch: i32) -> Entry {
    Entry {
        base_offset,
        next_offset,
        leader_epoch,
        crc: u32::try_from(base_offset * 31 + next_offset).unwrap_or(0),
        max_timestamp: 0,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        is_control: false,
        is_transactional: false,
        aborts: None,
        segment: 0,
        position: 0,
        bytes: 100,
        content: None,
    }
}

/// A partition on brokers 1 to 3, led by broker 1 in epoch 1.
pub fn partition_image() -> PartitionImage {
    PartitionImage {
        replicas: vec![1, 2, 3],
        directories: vec![Uuid::nil(); 3],
        isr: vec![1, 2, 3],
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader: 1,
        leader_epoch: 1,
        partition_epoch: 1,
        leader_recovery_state: LeaderRecoveryState::Recovered,
        removing: Vec::new(),
        adding: Vec::new(),
    }
}

impl Fixture {
    pub fn with_invariant(invariant: impl Invariant + 'static) -> Fixture {
        let mut invariants = Invariants::new(vec![Box::new(invariant)]);
        (1..=3).for_each(|node| invariants.started(node));
        invariants.view.replica_logs.name(LOG, "orders-0");
        Fixture { invariants }
    }

    pub fn publish(&mut self, event: &Event<'_>) -> CheckResult {
        self.invariants.publish(event).map_err(|violation| violation.message)
    }

    /// Changes a replica of the partition.
    pub fn partition(
        &mut self,
        node: u16,
        change: impl FnOnce(&mut PartitionState),
    ) -> CheckResult {
        let state = self.invariants.view.nodes.entry(node).or_default();
        let before = state.partitions.first().copied();
        let mut now = before.unwrap_or(PartitionState {
            role: ReplicaRole::Follower,
            replicas: 3,
            min_insync_replicas: 2,
            leader_epoch: 1,
            ..PartitionState::new(LOG)
        });
        now.incarnation = state.incarnation;
        change(&mut now);
        state.partitions = vec![now];
        let partition_changed = self.invariants.partition_changed(node, before.as_ref(), &now);
        partition_changed.map_err(|violation| violation.message)
    }

    /// Makes a replica the leader, with this log end offset and all three replicas in the ISR.
    pub fn leads(&mut self, node: u16, leader_epoch: i32, log_end_offset: i64) -> CheckResult {
        self.partition(node, |partition| {
            partition.role = ReplicaRole::Leader;
            partition.leader_epoch = leader_epoch;
            partition.committed_isr = members(&[1, 2, 3]);
            partition.log_end_offset = log_end_offset;
        })
    }

    pub fn follows(&mut self, node: u16, log_end_offset: i64) -> CheckResult {
        self.partition(node, |partition| {
            partition.role = ReplicaRole::Follower;
            partition.committed_isr = Members(0);
            partition.log_end_offset = log_end_offset;
        })
    }

    /// Changes a voter of the quorum.
    pub fn quorum(&mut self, node: u16, change: impl FnOnce(&mut QuorumState)) -> CheckResult {
        let state = self.invariants.view.nodes.entry(node).or_default();
        let before = state.quorum;
        let mut now = before.unwrap_or(QuorumState {
            is_voter: true,
            voters: Members(0b1110),
            announced: true,
            ..QuorumState::default()
        });
        now.incarnation = state.incarnation;
        change(&mut now);
        state.quorum = Some(now);
        let partition_changed = self.invariants.quorum_changed(node, before.as_ref(), &now);
        partition_changed.map_err(|violation| violation.message)
    }

    pub fn restart(&mut self, node: u16) {
        self.invariants.ended(node);
        self.invariants.started(node);
    }

    /// Sets the content of a replica's log.
    pub fn set_log(&mut self, node: u16, id: LogId, entries: &[Entry]) {
        let copy = ReplicaLog { entries: entries.to_vec(), ..ReplicaLog::default() };
        self.invariants.view.replica_logs.put(node, id, copy);
    }

    pub fn broker(&mut self, id: i32, fenced: bool) {
        let broker = BrokerImage {
            id,
            epoch: 1,
            incarnation_id: Uuid::nil(),
            endpoints: Vec::new(),
            features: Default::default(),
            rack: None,
            fenced,
            in_controlled_shutdown: false,
            log_dirs: Vec::new(),
            cordoned_log_dirs: Vec::new(),
        };
        self.invariants.view.replay.image.brokers.insert(id, broker);
    }

    /// Publishes a committed change of the partition.
    pub fn change(
        &mut self,
        before: Option<PartitionImage>,
        change: impl FnOnce(&mut PartitionImage),
    ) -> CheckResult {
        let mut after = before.clone().unwrap_or(partition_image());
        if before.is_some() {
            after.partition_epoch += 1;
        }
        change(&mut after);
        let image = &self.invariants.view.replay.image;
        let is_fenced = |id: &i32| !image.is_unfenced(*id);
        let fenced = after.isr.iter().copied().filter(is_fenced).collect();
        let change = Change { id: LOG, topic: "orders".to_owned(), before, after, fenced };
        let batch = MetadataBatch { changes: vec![change], ..MetadataBatch::default() };
        self.publish(&Event::Metadata { batch: &batch })
    }
}

//! Process starts and ends, and the effect of disk faults on the copies that count.

use super::{Invariants, Violation};
use crate::event::Event;
use crate::view::ClusterView;
use crate::view::committed::PermittedLoss;
use crate::view::state::{LogId, Loss, METADATA};
use bytes::Bytes;
use node::inspect::ReplicaRole;
use wire::api::key;
use wire::frame::{decode_request, read_request_head};
use wire::messages::BrokerHeartbeatRequest;

impl Invariants {
    /// A new process is about to take its first step.
    pub fn started(&mut self, node: u16) {
        let state = self.view.nodes.entry(node).or_default();
        state.up = true;
        state.incarnation += 1;
        state.image_offset = -1;
        state.latest_wall_ms = i64::MIN;
        state.broker_epoch = None;
        for id in self.view.committed.ids() {
            self.view.committed.log_mut(id).restarted(node);
        }
    }

    /// A process ended. Its disk is unchanged, page cache included.
    pub fn ended(&mut self, node: u16) {
        let Some(state) = self.view.nodes.get_mut(&node) else { return };
        if !std::mem::replace(&mut state.up, false) {
            return;
        }
        let incarnation = state.incarnation;
        let lost_dirty_pages = self.lost_dirty_pages.contains(node);
        self.lost_dirty_pages = self.lost_dirty_pages.without(node);
        let corrupted = self.corrupted.contains(node);
        let mut floors: Vec<(LogId, i64)> = Vec::with_capacity(state.partitions.len() + 1);
        let image = &self.view.replay.image;
        for partition in &mut state.partitions {
            partition.role = ReplicaRole::Offline;
            // What a reassignment removed need not survive.
            let is_replica = image
                .partition(partition.id.topic_id, partition.id.partition)
                .is_some_and(|known| known.replicas.contains(&i32::from(node)));
            if partition.incarnation == incarnation && is_replica {
                let end = if lost_dirty_pages {
                    partition.durable_offset
                } else {
                    partition.log_end_offset
                };
                // A reset to a later offset deletes the old segments one by one, so any prefix of
                // them may be left.
                let copy = self.view.replica_logs.copy(node, partition.id);
                let last = copy.and_then(|copy| copy.entries.last());
                let is_resetting =
                    last.is_some_and(|last| last.next_offset < partition.log_start_offset);
                if is_resetting {
                    cov_mark::hit!(process_ends_during_a_log_reset);
                }
                floors.push((partition.id, if is_resetting { 0 } else { end }));
            }
        }
        if let Some(quorum) =
            state.quorum.as_mut().filter(|quorum| quorum.incarnation == incarnation)
        {
            quorum.is_leader = false;
            floors.push((METADATA, quorum.log_end_offset));
        }
        // After bit rot, nothing is required of the disk, because it is not tracked which bit of
        // which log flipped.
        for (id, end) in floors.into_iter().filter(|_| !corrupted) {
            let copy = self.view.replica_logs.copy(node, id);
            // A power loss within a batch loses the whole batch.
            self.floors.insert((node, id), copy.map_or(0, |copy| copy.boundary(end)));
        }
        self.view.replica_logs.process_ended(node);
    }

    /// Whether a sync has failed since the node's process started.
    pub fn has_lost_dirty_pages(&self, node: u16) -> bool {
        self.lost_dirty_pages.contains(node)
    }

    /// A process continues after it was stopped.
    pub fn resumed(&mut self, now_ns: u64, node: u16) -> Result<(), Violation> {
        self.view.now_ns = now_ns;
        self.publish(&Event::Resumed { node })
    }

    /// A node is about to process a frame.
    pub fn received(&mut self, now_ns: u64, node: u16, frame: &Bytes) -> Result<(), Violation> {
        // A response begins with its correlation id, which is never as high as this key in the
        // first two bytes.
        if frame.first_chunk::<2>() != Some(&key::BROKER_HEARTBEAT.to_be_bytes()) {
            return Ok(());
        }
        let mut body = frame.clone();
        let Ok(head) = read_request_head(&mut body) else { return Ok(()) };
        let Ok(heartbeat) = decode_request::<BrokerHeartbeatRequest>(&mut body, head.api_version)
        else {
            return Ok(());
        };
        self.view.now_ns = now_ns;
        let (broker, broker_epoch) = (heartbeat.broker_id.0, heartbeat.broker_epoch);
        self.publish(&Event::Heartbeat { node, broker, broker_epoch })
    }

    /// A fault destroyed data on the node's disk. Call after [`Invariants::ended`], unless the
    /// process survives the fault.
    pub fn lost(&mut self, now_ns: u64, node: u16, loss: Loss) -> Result<(), Violation> {
        self.view.now_ns = now_ns;
        self.view.losses.count += 1;
        let Some(state) = self.view.nodes.get(&node) else { return Ok(()) };
        match (loss, state.up) {
            (Loss::Unsynced, true) => self.lost_dirty_pages = self.lost_dirty_pages.with(node),
            (Loss::Unsynced, false) => self.view.replica_logs.power_lost(node),
            _ => {}
        }
        if loss != Loss::Unsynced {
            self.view.replica_logs.forget_snapshots(node);
        }
        if loss == Loss::Corrupted {
            self.corrupted = self.corrupted.with(node);
        }
        let quorum = state.quorum;
        if matches!(loss, Loss::Metadata | Loss::Replaced) {
            // Not counted as a loss of committed metadata: the voter must restore its log, or be
            // added again, before it votes.
            self.floors.remove(&(node, METADATA));
            if let Some(quorum) = quorum {
                self.view.losses.note_log(node, METADATA, quorum.log_end_offset);
                self.view.losses.note_votes(node, quorum.epoch);
            }
        }
        if loss == Loss::Metadata {
            return Ok(());
        }
        let logs: Vec<(LogId, i64, i64)> = state
            .partitions
            .iter()
            .map(|log| (log.id, log.log_end_offset, log.durable_offset))
            .collect();
        for (id, end, durable) in logs {
            let from = if loss == Loss::Unsynced { durable } else { 0 };
            self.view.losses.note_log(node, id, end);
            self.lower_floor(node, id, loss, durable);
            let complete = self.view.complete_replicas.of(id);
            let log = self.view.committed.log_mut(id);
            let missing = log.destroyed(now_ns, node, from, complete);
            if let Some(range) = missing.filter(|_| self.must_exist(id)) {
                self.publish(&Event::LastCopyLost { node, id, range })?;
            }
        }
        let Some(quorum) = quorum.filter(|_| loss != Loss::Replaced) else { return Ok(()) };
        let losses = &mut self.view.losses;
        losses.note_log(node, METADATA, quorum.log_end_offset);
        losses.voter_disk |= quorum.is_voter && loss != Loss::Unsynced;
        if loss == Loss::Destroyed {
            losses.note_votes(node, quorum.epoch);
        }
        let from = if loss == Loss::Unsynced { quorum.durable_offset } else { 0 };
        let metadata = self.view.committed.log_mut(METADATA);
        if quorum.is_voter && metadata.destroyed_at_voter(node, from, quorum.voters.count()) {
            self.view.losses.metadata |= self.view.losses.voter_disk;
        }
        self.lower_floor(node, METADATA, loss, quorum.durable_offset);
        Ok(())
    }

    /// Whether faults destroyed every copy that counted of some committed record of this topic, or
    /// the metadata that says which replicas have them.
    pub fn may_have_lost(&self, topic: &str) -> bool {
        let ClusterView { committed, replica_logs, losses, .. } = &self.view;
        if losses.metadata {
            return true;
        }
        let is_of = |dir: &str| dir.rsplit_once('-').is_some_and(|(name, _)| name == topic);
        let mut ids = committed.ids().into_iter().filter(|id| is_of(replica_logs.dir(*id)));
        ids.any(|id| committed.log(id).is_some_and(|log| log.permitted_loss().is_some()))
    }

    /// The committed records of this partition that faults may have destroyed for good.
    /// `id`: `None` if no broker has had the partition.
    pub fn permitted_loss(&self, id: Option<LogId>) -> Option<PermittedLoss> {
        if self.view.losses.metadata {
            // With new metadata, any replica may be elected, whatever it has.
            return Some(PermittedLoss { from_offset: 0, until_ns: u64::MAX });
        }
        self.view.committed.log(id?)?.permitted_loss()
    }

    /// Below this offset of the partition, some replica lacks the producer state because its log
    /// was reset behind retention.
    pub fn producer_state_lost_below(&self, id: LogId) -> i64 {
        self.view.committed.log(id).map_or(0, |log| log.producer_state_lost_below())
    }

    /// The highest log start offset that a leader of the partition has had.
    pub fn highest_log_start(&self, dir: &str) -> i64 {
        let id = self.view.replica_logs.id_of(dir);
        id.and_then(|id| self.view.committed.log(id)).map_or(0, |log| log.start_offset())
    }

    fn lower_floor(&mut self, node: u16, id: LogId, loss: Loss, durable: i64) {
        match loss {
            Loss::Destroyed | Loss::Corrupted | Loss::Metadata | Loss::Replaced => {
                self.floors.remove(&(node, id));
            }
            Loss::Unsynced => {
                let copy = self.view.replica_logs.copy(node, id);
                let boundary = copy.map_or(0, |copy| copy.boundary(durable));
                if let Some(floor) = self.floors.get_mut(&(node, id)) {
                    *floor = (*floor).min(boundary);
                }
            }
        }
    }
}

//! Compares each node with its state before the step, and publishes the changes to the invariants.

mod coordinators;
mod lifecycle;
mod tables;

use crate::checks::{Invariant, all};
use crate::event::{Deletion, Event, KINDS, Kind};
use crate::view::committed::Advance;
use crate::view::replay::{self, Change};
use crate::view::state::{LogId, METADATA, Members, NodeState, PartitionState, QuorumState};
use crate::view::{ClusterView, Files};
use log::Log;
use log::directories::split;
use log::io::{IoResult, Token};
use metadata::config::NodeConfig;
use metadata::image::{LeaderRecoveryState, MetadataImage, NO_LEADER};
use node::inspect::{Acknowledged, Inspection, PartitionInspection};
use node::step::{Effect, Now};
use rustc_hash::{FxHashMap, FxHashSet};
use wire::names::{SHARE_GROUP_STATE_TOPIC, is_internal_topic};

/// An invariant that does not hold, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub invariant: &'static str,
    pub message: String,
}

/// The minimum time between two comparisons of a node's metadata image.
const IMAGE_NS: u64 = 100_000_000;
/// The minimum time between two checks of an active controller's sessions.
const SESSIONS_NS: u64 = 20_000_000;

/// All invariants and the state that they check.
pub struct Invariants {
    list: Vec<Box<dyn Invariant>>,
    /// The indexes of subscribed invariants, by kind of event.
    subscribers: [Vec<usize>; KINDS],
    pub(crate) view: ClusterView,
    /// The minimum log end offset of each log that is closed.
    floors: FxHashMap<(u16, LogId), i64>,
    /// Nodes that lost dirty pages while their process kept running.
    lost_dirty_pages: Members,
    /// Nodes with bit rot. A restored snapshot of their disk may contain it as well.
    corrupted: Members,
    /// The first leader of each epoch of the metadata quorum.
    quorum_leaders: FxHashMap<i32, u16>,
    /// When the metadata image of each node is compared next.
    image_due_ns: FxHashMap<u16, u64>,
    /// When the sessions of each controller are checked next.
    sessions_due_ns: FxHashMap<u16, u64>,
    /// When the coordinators of each node are compared with their records next.
    coordinators_due_ns: FxHashMap<u16, u64>,
    /// The leader epoch and log end offset at the last comparison.
    compared: FxHashMap<(u16, LogId), (i32, i64)>,
    /// The logs whose tables are compared with their batches when they are next at rest.
    tables_due: FxHashSet<(u16, LogId)>,
}

impl Default for Invariants {
    fn default() -> Invariants {
        Invariants::new(all())
    }
}

impl Invariants {
    pub(crate) fn new(list: Vec<Box<dyn Invariant>>) -> Invariants {
        let mut subscribers: [Vec<usize>; KINDS] = Default::default();
        for (index, invariant) in list.iter().enumerate() {
            for kind in invariant.events() {
                subscribers[*kind as usize].push(index);
            }
        }
        Invariants {
            list,
            subscribers,
            view: ClusterView::default(),
            floors: FxHashMap::default(),
            lost_dirty_pages: Members(0),
            corrupted: Members(0),
            quorum_leaders: FxHashMap::default(),
            image_due_ns: FxHashMap::default(),
            sessions_due_ns: FxHashMap::default(),
            coordinators_due_ns: FxHashMap::default(),
            compared: FxHashMap::default(),
            tables_due: FxHashSet::default(),
        }
    }

    pub fn view(&self) -> &ClusterView {
        &self.view
    }

    /// Whether so many copies of the metadata log are lost that committed metadata may be. Such a
    /// cluster has no guarantees.
    pub fn has_lost_metadata(&self) -> bool {
        self.view.losses.metadata
    }

    /// A storage operation completed, and the node is about to get its result.
    pub fn completed(
        &mut self,
        now_ns: u64,
        node: u16,
        token: Token,
        result: &IoResult,
    ) -> Result<(), Violation> {
        self.view.now_ns = now_ns;
        let Some(cut) = self.view.replica_logs.completed(node, token, result) else {
            return Ok(());
        };
        // Records that are in a snapshot may be deleted from the log.
        let kept = if cut.id == METADATA { self.view.replica_logs.snapshot_end(node) } else { 0 };
        let log = self.view.committed.log_mut(cut.id);
        let missing = log.cut(node, cut.end_offset).and_then(|_| log.missing_above(kept));
        let missing = missing.filter(|_| cut.id == METADATA || self.must_exist(cut.id));
        match missing {
            Some(range) => self.publish(&Event::LastCopyLost { node, id: cut.id, range }),
            None => Ok(()),
        }
    }

    /// Whether a partition's records must be on some replica: unless its topic was deleted, or a
    /// replica has a disk with bit rot, whose copies do not count even if they are intact.
    fn must_exist(&self, id: LogId) -> bool {
        let partition = self.view.replay.image.partition(id.topic_id, id.partition);
        partition.is_some_and(|partition| {
            Members::from(partition.replicas.as_slice()).and(self.corrupted).is_empty()
        })
    }

    /// A node took a step. `now`: the simulated time, and the node's wall clock.
    pub fn stepped(
        &mut self,
        now: Now,
        node: u16,
        inspection: &Inspection<'_>,
        effects: &[Effect],
        files: &dyn Files,
    ) -> Result<(), Violation> {
        self.view.now_ns = now.mono_ns;
        let state = self.state(node);
        state.latest_wall_ms = state.latest_wall_ms.max(now.wall_ms);
        let known = |acknowledged: &Acknowledged| state.partition(acknowledged.id).copied();
        let before: Vec<_> = inspection.acknowledged().iter().map(known).collect();
        for effect in effects {
            if let Effect::Io { token, op } = effect {
                self.view.replica_logs.submitted(node, *token, op);
            }
        }
        // The node exits in this step: its memory does not matter any more, but its last writes may
        // still reach the disk.
        if effects.iter().any(|effect| matches!(effect, Effect::Exit { .. })) {
            return Ok(());
        }
        self.check_quorum(node, inspection, files)?;
        self.check_image(node, inspection.image)?;
        self.check_sessions(node, inspection)?;
        if let Some(epoch) = inspection.broker.and_then(|broker| broker.epoch)
            && self.state(node).broker_epoch != Some(epoch)
        {
            self.state(node).broker_epoch = Some(epoch);
            self.publish(&Event::Broker { node, epoch })?;
        }
        self.check_redirects(node, inspection)?;
        let mut at = 0;
        for partition in inspection.partitions() {
            at = self.check_partition(node, at, &partition, files)?;
        }
        self.forget_removed(node, at, None);
        self.check_coordinators(node, inspection)?;
        for (&acknowledged, before) in inspection.acknowledged().iter().zip(before) {
            let copy = self.view.replica_logs.copy(node, acknowledged.id);
            let entry = copy.and_then(|copy| copy.at(acknowledged.base_offset));
            // A retried batch may be behind a flipped bit, where the copy lists none. It has at
            // least one record.
            let unlisted =
                copy.filter(|copy| copy.is_damaged).map(|_| acknowledged.base_offset + 1);
            if entry.is_none() && unlisted.is_some() {
                cov_mark::hit!(acknowledged_behind_a_flipped_bit);
            }
            let end_offset = entry.map(|entry| entry.next_offset).or(unlisted);
            self.publish(&Event::Acknowledged { node, acknowledged, end_offset, before })?;
        }
        Ok(())
    }

    /// A consumer received the records of a partition below this offset, or a broker reported this
    /// as the log end.
    pub fn shown(&mut self, now_ns: u64, dir: &str, end_offset: i64) -> Result<(), Violation> {
        self.view.now_ns = now_ns;
        // If the record of its deletion was lost, an earlier topic has the name again.
        if self.view.losses.metadata && self.view.replica_logs.all_ids_of(dir).len() > 1 {
            cov_mark::hit!(reused_topic_name_read_after_a_loss_of_metadata);
            return Ok(());
        }
        match self.view.replica_logs.id_of(dir) {
            Some(id) => self.publish(&Event::Shown { id, end_offset }),
            None => Ok(()),
        }
    }

    /// A broker has answered a search by time. If several topics have had the name, it is unknown
    /// for which of them.
    pub fn found_by_time(
        &mut self,
        dir: &str,
        timestamp: i64,
        offset: i64,
    ) -> Result<(), Violation> {
        match self.view.replica_logs.all_ids_of(dir)[..] {
            [id] => self.publish(&Event::FoundByTime { id, timestamp, offset }),
            _ => Ok(()),
        }
    }

    /// Another topic has the name of this one now.
    pub fn topic_replaced(&mut self, topic_id: wire::Uuid) {
        self.view.replica_logs.topic_replaced(topic_id);
    }

    /// An administrator is about to request that the records of a partition below this offset are
    /// deleted.
    pub fn deletion_requested(&mut self, dir: &str, before: i64) -> Result<(), Violation> {
        // The request has only the name. A broker that has not learned of a topic's deletion
        // applies it to that topic.
        let ids = self.view.replica_logs.all_ids_of(dir);
        ids.into_iter().try_for_each(|id| self.publish(&Event::DeletionRequested { id, before }))
    }

    fn state(&mut self, node: u16) -> &mut NodeState {
        self.view.nodes.entry(node).or_default()
    }

    /// Passes an event to the subscribed invariants.
    pub(crate) fn publish(&mut self, event: &Event<'_>) -> Result<(), Violation> {
        publish(&mut self.list, &self.subscribers, event, &self.view)
    }

    fn check_quorum(
        &mut self,
        node: u16,
        inspection: &Inspection<'_>,
        files: &dyn Files,
    ) -> Result<(), Violation> {
        let Some(seen) = &inspection.quorum else { return Ok(()) };
        let state = self.state(node);
        let now = QuorumState::from_inspection(state.incarnation, seen);
        if state.quorum == Some(now) {
            return Ok(());
        }
        let before = state.quorum.replace(now);
        if before.is_none_or(|before| before.incarnation != now.incarnation)
            && let Some(log) = seen.log
        {
            self.reopened(node, (METADATA, 0), log, files)?;
        }
        self.quorum_changed(node, before.as_ref(), &now)
    }

    /// A quorum node's state changed.
    pub(crate) fn quorum_changed(
        &mut self,
        node: u16,
        before: Option<&QuorumState>,
        now: &QuorumState,
    ) -> Result<(), Violation> {
        self.publish(&Event::Quorum { node, before, now })?;
        // A voter that lost its vote has elected two leaders. Their logs have different records of
        // one epoch, which no follower can detect.
        if now.is_leader && *self.quorum_leaders.entry(now.epoch).or_insert(node) != node {
            cov_mark::hit!(two_quorum_leaders_in_one_epoch);
            self.view.losses.metadata |= self.view.losses.is_forgotten(now.epoch);
        }
        let same_incarnation = before.filter(|before| before.incarnation == now.incarnation);
        if same_incarnation.is_none_or(|before| before.high_watermark < now.high_watermark) {
            self.advance_metadata(node, now)?;
        }
        Ok(())
    }

    fn advance_metadata(&mut self, node: u16, now: &QuorumState) -> Result<(), Violation> {
        let has = |quorum: &QuorumState| quorum.durable_offset >= now.high_watermark;
        let replica_logs = &self.view.replica_logs;
        let epoch = |node| {
            let entry = replica_logs.copy(node, METADATA)?.holding(now.high_watermark - 1)?;
            Some(entry.leader_epoch)
        };
        // A log of the same length may contain older records there, which the leader could not
        // commit.
        let is_older =
            |other| epoch(other).zip(epoch(node)).is_some_and(|(theirs, ours)| theirs < ours);
        let is_holder = |node: u16, state: &NodeState| {
            let is_as_long = state.quorum.as_ref().is_some_and(|q| q.is_voter && has(q));
            if is_as_long && is_older(node) {
                cov_mark::hit!(voter_log_as_long_but_older);
            }
            is_as_long && !is_older(node)
        };
        let nodes = self.view.nodes.iter();
        let holders = nodes.filter(|(node, state)| is_holder(**node, state));
        let holders = holders.fold(Members(0), |members, (node, _)| members.with(*node));
        let advance = Advance {
            now_ns: self.view.now_ns,
            node,
            leads: now.is_leader,
            counts: now.is_voter,
            log_start_offset: now.log_start_offset,
            high_watermark: now.high_watermark,
            leader_epoch: now.epoch,
            holders,
        };
        self.advance(METADATA, &advance)?;
        let committed = &self.view.committed;
        if committed.log(METADATA).is_some_and(|log| log.majority_may_lack_last(now.voters.count()))
        {
            self.view.losses.metadata |= self.view.losses.voter_disk;
        }
        Ok(())
    }

    pub(crate) fn advance(&mut self, id: LogId, advance: &Advance) -> Result<(), Violation> {
        let node = advance.node;
        // A running process has the correct data in memory; the next one truncates the log at the
        // flipped bit.
        let advance = &Advance {
            counts: advance.counts && !self.corrupted.contains(node),
            holders: advance.holders.minus(self.corrupted),
            ..*advance
        };
        let ClusterView { replica_logs, committed, .. } = &mut self.view;
        let Some(copy) = replica_logs.copy(node, id) else { return Ok(()) };
        let advanced = committed.log_mut(id).advance(copy, advance);
        if let Some(difference) = &advanced.difference {
            self.publish(&Event::Diverged { node, id, difference })?;
        }
        for index in advanced.fresh {
            self.committed(id, index)?;
        }
        Ok(())
    }

    fn committed(&mut self, id: LogId, index: usize) -> Result<(), Violation> {
        let entries = self.view.committed.log(id).map_or(&[][..], |log| log.entries());
        let Some(entry) = entries.get(index) else { return Ok(()) };
        if id != METADATA {
            let has_share_states = || self.view.name(id).starts_with(SHARE_GROUP_STATE_TOPIC);
            let content = entry.content.as_ref().filter(|_| has_share_states()).cloned();
            let event = Event::Committed { id, entry };
            publish(&mut self.list, &self.subscribers, &event, &self.view)?;
            return content.map_or(Ok(()), |content| self.share_states_committed(id, content));
        }
        let entry = entry.clone();
        let view = &mut self.view;
        let ClusterView { now_ns, committed, complete_replicas, replay, losses, .. } = view;
        if losses.metadata {
            return Ok(());
        }
        let batch = replay.apply(&entry).map_err(|error| Violation {
            invariant: "metadata-kept",
            message: format!(
                "cannot apply the committed metadata records at offset {}: {error}",
                entry.base_offset
            ),
        })?;
        for change in &batch.changes {
            let log = committed.log_mut(change.id);
            let is_allowed =
                replay.image.unclean_election_enabled(&change.topic, &NodeConfig::default());
            if is_allowed && is_unclean(change) {
                log.elected_uncleanly(*now_ns, change.after.leader_epoch);
            }
            // These replicas delete their logs, and may start again without records.
            let before = change.before.iter().flat_map(|before| &before.replicas);
            for removed in before.filter(|id| !change.after.replicas.contains(id)) {
                u16::try_from(*removed)
                    .ok()
                    .and_then(|node| self.floors.remove(&(node, change.id)));
            }
            let former_isr = change.before.as_ref().map_or(&[][..], |before| &before.isr);
            let joined = Members::from(&*change.after.isr).minus(former_isr.into());
            for node in joined.minus(self.corrupted).iter() {
                if let Some(copy) = view.replica_logs.copy(node, change.id) {
                    log.joined(node, copy);
                }
            }
            log.electable(*now_ns, complete_replicas.update(change, &replay.image));
        }
        self.publish(&Event::Metadata { batch: &batch })
    }

    fn check_image(&mut self, node: u16, image: &MetadataImage) -> Result<(), Violation> {
        let now_ns = self.view.now_ns;
        let state = self.state(node);
        if state.image_offset == image.offset {
            return Ok(());
        }
        let due_ns = self.image_due_ns.entry(node).or_insert(0);
        if now_ns < *due_ns {
            return Ok(());
        }
        *due_ns = now_ns + IMAGE_NS;
        self.state(node).image_offset = image.offset;
        let expected = self.view.replay.digest_at(image.offset);
        let digest = replay::digest(image);
        self.publish(&Event::Image { node, offset: image.offset, digest, expected })
    }

    /// Forgets replicas from index `at` to `next` that this process had and does not list any more:
    /// it deleted them, and may get them again, without records. Returns the index of `next`.
    fn forget_removed(&mut self, node: u16, at: usize, next: Option<LogId>) -> usize {
        let ClusterView { nodes, losses, .. } = &mut self.view;
        let state = nodes.entry(node).or_default();
        let mut index = at;
        while let Some(partition) =
            state.partitions.get(index).filter(|known| next.is_none_or(|next| known.id < next))
        {
            if partition.incarnation == state.incarnation {
                // A replaced leader may still rely on what it was told before.
                losses.note_log(node, partition.id, partition.log_end_offset);
                state.partitions.remove(index);
            } else {
                index += 1;
            }
        }
        index
    }

    /// Checks the next partition, which is at or after index `at`. Returns the index to continue
    /// from.
    fn check_partition(
        &mut self,
        node: u16,
        at: usize,
        seen: &PartitionInspection<'_>,
        files: &dyn Files,
    ) -> Result<usize, Violation> {
        let index = self.forget_removed(node, at, Some(seen.id));
        let state = self.view.nodes.entry(node).or_default();
        let is_new = state.partitions.get(index).is_none_or(|partition| partition.id != seen.id);
        if is_new {
            state.partitions.insert(index, PartitionState::new(seen.id));
            self.view.replica_logs.name(seen.id, split(seen.dir).1);
        }
        let Some(known) = state.partitions.get_mut(index) else { return Ok(index) };
        let before = *known;
        known.update(state.incarnation, seen);
        let now = *known;
        if now == before {
            return Ok(index + 1);
        }
        // A reassignment removed the replica, and the next one added it before its log was deleted:
        // it was listed all the time.
        if !before.is_open() && now.log_end_offset < before.log_end_offset {
            if now.incarnation == before.incarnation {
                cov_mark::hit!(replica_deleted_and_added_at_once);
            }
            self.view.losses.note_log(node, seen.id, before.log_end_offset);
        }
        // The broker compacts no internal topics, although they have the policy.
        let config = seen.log.map(Log::config).filter(|_| !is_internal_topic(seen.topic));
        if config.is_some_and(|config| config.cleanup.compact) {
            self.view.committed.log_mut(seen.id).compacted();
        }
        // Also after a restart: the last process may have deleted records in the step in which it
        // closed the log.
        if now.log_start_offset > before.log_start_offset
            && let Some(log) = seen.log
        {
            if !is_new && now.incarnation != before.incarnation && before.log_end_offset > 0 {
                cov_mark::hit!(log_start_moved_between_processes);
            }
            self.log_start_moved(node, &before, &now, log.size_bytes())?;
        }
        match seen.log.filter(|_| now.is_open()) {
            Some(log) if now.incarnation != before.incarnation => {
                self.reopened(node, (seen.id, now.directory), log, files)?;
            }
            Some(log) if now.directory != before.directory => {
                self.moved(node, &before, now.directory, log, files)?;
            }
            _ => {}
        }
        self.partition_changed(node, (!is_new).then_some(&before), &now)?;
        if let Some(log) = seen.log.filter(|_| now.is_open()) {
            self.check_tables(node, &before, &now, log)?;
        }
        Ok(index + 1)
    }

    /// A replica's state changed.
    pub(crate) fn partition_changed(
        &mut self,
        node: u16,
        before: Option<&PartitionState>,
        now: &PartitionState,
    ) -> Result<(), Violation> {
        self.publish(&Event::Partition { node, before, now })?;
        self.view.leaderships.note(self.view.now_ns, node, before, now);
        if !now.is_open() {
            return Ok(());
        }
        let id = now.id;
        let is_reset = !now.has_producers
            && before.is_some_and(|before| before.high_watermark < now.log_start_offset);
        // A move copies only the remaining batches, as Kafka's ReplicaAlterLogDirsThread does.
        if is_reset || before.is_some_and(|before| before.directory != now.directory) {
            self.view.committed.log_mut(id).reset_to(now.log_start_offset);
        }
        let same_incarnation = before.filter(|before| before.incarnation == now.incarnation);
        if same_incarnation.is_none_or(|before| before.high_watermark < now.high_watermark) {
            let holders = if now.is_leader() { now.maximal_isr() } else { Members(0) };
            let advance = Advance {
                now_ns: self.view.now_ns,
                node,
                leads: now.is_leader(),
                counts: true,
                log_start_offset: now.log_start_offset,
                high_watermark: now.high_watermark,
                leader_epoch: now.leader_epoch,
                holders: holders.with(node),
            };
            if now.is_leader() && self.lost_dirty_pages.contains(node) {
                cov_mark::hit!(leader_commits_after_a_failed_sync);
            }
            self.advance(id, &advance)?;
        }
        if now.is_leader() {
            let taken = same_incarnation.is_none_or(|before| {
                !before.is_leader() || before.leader_epoch != now.leader_epoch
            });
            // Retention also runs while a partition has no leader.
            if taken || before.is_some_and(|before| before.log_start_offset < now.log_start_offset)
            {
                let committed = self.view.committed.log_mut(id);
                if taken && committed.start_offset() < now.log_start_offset {
                    cov_mark::hit!(records_deleted_before_the_election);
                }
                committed.trim(now.log_start_offset);
            }
            if taken {
                let ClusterView { replica_logs, committed, .. } = &self.view;
                let missing = committed.missing(node, now, replica_logs);
                self.publish(&Event::BecameLeader { node, now, missing: missing.as_ref() })?;
            }
        }
        Ok(())
    }

    fn log_start_moved(
        &mut self,
        node: u16,
        before: &PartitionState,
        now: &PartitionState,
        log_bytes_after: u64,
    ) -> Result<(), Violation> {
        let copy = self.view.replica_logs.copy(node, now.id).filter(|copy| !copy.is_damaged);
        let entries = copy.map_or(&[][..], |copy| copy.entries.as_slice());
        let deleted = entries
            .iter()
            .take_while(|entry| entry.base_offset < now.log_start_offset)
            .filter(|entry| entry.next_offset > before.log_start_offset);
        let deletion = Deletion {
            log_start_offset: now.log_start_offset,
            largest_timestamp_ms: deleted.map(|entry| entry.max_timestamp).max(),
            log_bytes_after,
            settings: [before.retention, now.retention],
            wall_ms: self.state(node).latest_wall_ms,
        };
        self.publish(&Event::LogStartMoved { node, id: now.id, deletion: &deletion })
    }

    fn check_sessions(&mut self, node: u16, inspection: &Inspection<'_>) -> Result<(), Violation> {
        let Some(controller) = inspection.controller else { return Ok(()) };
        let now_ns = self.view.now_ns;
        let due_ns = self.sessions_due_ns.entry(node).or_insert(0);
        if now_ns < *due_ns {
            return Ok(());
        }
        *due_ns = now_ns + SESSIONS_NS;
        let epoch = inspection.quorum.map_or(-1, |quorum| quorum.epoch);
        self.publish(&Event::Controller { node, epoch, controller })
    }

    /// The replica has another log, in this log directory.
    fn moved(
        &mut self,
        node: u16,
        before: &PartitionState,
        directory: usize,
        log: &Log,
        files: &dyn Files,
    ) -> Result<(), Violation> {
        let (id, log_end_offset) = (before.id, log.log_end_offset());
        let unexpected =
            self.view.replica_logs.reopen(node, (id, directory), log.segments(), files);
        // A replica that was closed in between may be a new one. A disk that has failed may lack
        // anything.
        let is_intact = !self.corrupted.or(self.lost_dirty_pages).contains(node);
        let floor = (before.is_open() && is_intact).then_some(before.log_end_offset);
        let unexpected = unexpected.as_deref().filter(|_| floor.is_some());
        self.publish(&Event::LogRecovered { node, id, log_end_offset, floor, unexpected })
    }

    fn check_redirects(&mut self, node: u16, inspection: &Inspection<'_>) -> Result<(), Violation> {
        for redirect in inspection.redirects() {
            let before =
                self.state(node).partition(redirect.id).map(|replica| replica.committed_isr);
            let now = inspection
                .partition(redirect.id)
                .map(|replica| Members::from(replica.committed_isr));
            let isr = before.unwrap_or_default().or(now.unwrap_or_default());
            self.publish(&Event::Redirected { node, redirect, isr })?;
        }
        Ok(())
    }

    fn reopened(
        &mut self,
        node: u16,
        (id, directory): (LogId, usize),
        log: &Log,
        files: &dyn Files,
    ) -> Result<(), Violation> {
        let log_end_offset = log.log_end_offset();
        // Without the metadata it is unknown whether a reassignment removed this replica, which
        // then starts with an empty log.
        let may_be_new = self.view.losses.metadata && log_end_offset == log.log_start_offset();
        let floor = self.floors.remove(&(node, id)).filter(|_| id == METADATA || !may_be_new);
        let unexpected =
            self.view.replica_logs.reopen(node, (id, directory), log.segments(), files);
        let committed = self.view.committed.log_mut(id);
        committed.reopened(node);
        if log_end_offset == log.log_start_offset() {
            committed.reopened_empty(node, log_end_offset);
        }
        // Without expectations for this log, no content is unexpected.
        let unexpected = unexpected.filter(|_| floor.is_some());
        let unexpected = unexpected.as_deref();
        self.publish(&Event::LogRecovered { node, id, log_end_offset, floor, unexpected })
    }
}

fn publish(
    list: &mut [Box<dyn Invariant>],
    subscribers: &[Vec<usize>; KINDS],
    event: &Event<'_>,
    view: &ClusterView,
) -> Result<(), Violation> {
    // A cluster without its metadata may assign the same epoch to two leaders, which breaks all
    // cluster-wide invariants.
    let is_local = matches!(
        event.kind(),
        Kind::Partition | Kind::Committed | Kind::LogRecovered | Kind::Shown
    );
    if view.losses.metadata && !is_local {
        return Ok(());
    }
    for index in &subscribers[event.kind() as usize] {
        let invariant = &mut list[*index];
        invariant
            .on_event(event, view)
            .map_err(|message| Violation { invariant: invariant.name(), message })?;
    }
    Ok(())
}

/// Whether a leader was elected that may lack committed records.
fn is_unclean(change: &Change) -> bool {
    let Change { before, after, .. } = change;
    let elected = before.as_ref().is_some_and(|before| before.leader != after.leader);
    let recovering = after.leader_recovery_state == LeaderRecoveryState::Recovering;
    elected && after.leader != NO_LEADER && recovering
}

//! Reports every event of the simulation to the invariants.
//!
//! Guarantee: every process start and end, storage operation and step is reported, in order. No
//! check is implemented here.

use crate::environment::disk::Disk;
use crate::environment::machine::Machine;
use bytes::Bytes;
use invariants::{Files, Invariants, LogId, Loss, PermittedLoss, ShareState, Violation};
use log::io::{IoResult, Token};
use node::step::{Effect, Now};
use std::borrow::Cow;
use std::collections::BTreeMap;
use wire::share_state::SharePartitionKey;

#[derive(Default)]
pub struct InvariantMonitor {
    invariants: Invariants,
    /// Below which offset an administrator had the records of a partition deleted, by the name of
    /// its directory.
    deletions: BTreeMap<String, i64>,
}

struct PageCache<'a>(&'a Disk);

impl Files for PageCache<'_> {
    fn content(&self, path: &str) -> Option<Cow<'_, [u8]>> {
        self.0.content(path).map(|bytes| Cow::Owned(bytes.into()))
    }
}

impl InvariantMonitor {
    pub fn started(&mut self, id: u16) {
        self.invariants.started(id);
    }

    pub fn ended(&mut self, id: u16) {
        self.invariants.ended(id);
    }

    pub fn lost(&mut self, now_ns: u64, id: u16, loss: Loss) -> Result<(), Violation> {
        self.invariants.lost(now_ns, id, loss)
    }

    /// Whether a sync has failed since the node's process started.
    pub fn has_lost_dirty_pages(&self, id: u16) -> bool {
        self.invariants.has_lost_dirty_pages(id)
    }

    pub fn completed(
        &mut self,
        now_ns: u64,
        id: u16,
        token: Token,
        result: &IoResult,
    ) -> Result<(), Violation> {
        self.invariants.completed(now_ns, id, token, result)
    }

    /// Whether faults destroyed so many copies of the metadata log that committed metadata may be
    /// lost.
    pub fn has_lost_metadata(&self) -> bool {
        self.invariants.has_lost_metadata()
    }

    /// Whether faults destroyed every copy that counted of some committed record of this topic.
    pub fn may_have_lost(&self, topic: &str) -> bool {
        self.invariants.may_have_lost(topic)
    }

    /// The committed records of this partition that faults may have destroyed for good.
    pub fn permitted_loss(&self, id: LogId) -> Option<PermittedLoss> {
        self.invariants.permitted_loss(Some(id))
    }

    /// Whether faults may have destroyed committed records of the partition that has this directory
    /// now.
    pub fn has_permitted_loss(&self, dir: &str) -> bool {
        self.invariants.permitted_loss(self.invariants.view().replica_logs.id_of(dir)).is_some()
    }

    /// Below this offset of the partition, some replica lacks the producer state because its log
    /// was reset behind retention.
    pub fn producer_state_lost_below(&self, id: LogId) -> i64 {
        self.invariants.producer_state_lost_below(id)
    }

    /// Whether the committed records make the node a voter with this directory.
    pub fn is_committed_voter(&self, node: u16, directory: uuid::Uuid) -> bool {
        self.invariants.view().replay.is_voter(node, directory)
    }

    /// The leader epoch of the broker during this whole time. `None`: it did not lead the
    /// partition, or its epoch changed.
    pub fn leader_epoch(&self, node: u16, id: LogId, (from_ns, to_ns): (u64, u64)) -> Option<i32> {
        self.invariants.view().leaderships.epoch(node, id, (from_ns, to_ns))
    }

    /// The highest leader epoch in which any broker has led the partition until this time.
    pub fn latest_leader_epoch(&self, id: LogId, at_ns: u64) -> Option<i32> {
        self.invariants.view().leaderships.latest_epoch(id, at_ns)
    }

    /// The log start offset of the broker's replica at this time.
    pub fn log_start(&self, node: u16, id: LogId, at_ns: u64) -> i64 {
        self.invariants.view().leaderships.log_start(node, id, at_ns)
    }

    /// The committed state of a share partition.
    pub fn share_state(&self, share_key: &SharePartitionKey) -> Option<&ShareState> {
        self.invariants.view().share_states.get(share_key)
    }

    /// A consumer received the records of a partition below this offset, or a broker reported this
    /// as the log end.
    pub fn shown(&mut self, now_ns: u64, dir: &str, end_offset: i64) -> Result<(), Violation> {
        self.invariants.shown(now_ns, dir, end_offset)
    }

    /// A broker has answered a search by time.
    pub fn found_by_time(
        &mut self,
        dir: &str,
        timestamp: i64,
        offset: i64,
    ) -> Result<(), Violation> {
        self.invariants.found_by_time(dir, timestamp, offset)
    }

    /// Another topic has the name of this one now.
    pub fn topic_replaced(&mut self, topic_id: wire::Uuid) {
        self.invariants.topic_replaced(topic_id);
    }

    /// An administrator is about to request that the records of a partition below this offset are
    /// deleted.
    pub fn deletion_requested(&mut self, dir: &str, before: i64) -> Result<(), Violation> {
        let below = self.deletions.entry(dir.to_owned()).or_default();
        *below = before.max(*below);
        self.invariants.deletion_requested(dir, before)
    }

    /// Below this offset, an administrator had the records of the partition deleted.
    pub fn deleted_below(&self, dir: &str) -> i64 {
        self.deletions.get(dir).copied().unwrap_or(0)
    }

    /// Below this offset, retention or an administrator has deleted the records of the partition.
    /// The next leader may still have some.
    pub fn removed_below(&self, dir: &str) -> i64 {
        self.deleted_below(dir).max(self.invariants.highest_log_start(dir))
    }

    /// The node is about to process a request or response.
    pub fn received(&mut self, now_ns: u64, id: u16, frame: &Bytes) -> Result<(), Violation> {
        self.invariants.received(now_ns, id, frame)
    }

    /// The node's process runs again after it was stopped.
    pub fn resumed(&mut self, now_ns: u64, id: u16) -> Result<(), Violation> {
        self.invariants.resumed(now_ns, id)
    }

    /// The machine's node has just taken a step.
    pub fn stepped(
        &mut self,
        now_ns: u64,
        machine: &Machine,
        effects: &[Effect],
    ) -> Result<(), Violation> {
        let Some(node) = machine.node() else { return Ok(()) };
        let files = PageCache(&machine.disk);
        let now = Now { mono_ns: now_ns, wall_ms: machine.wall_ms };
        self.invariants.stepped(now, machine.id, &node.inspect(), effects, &files)
    }
}

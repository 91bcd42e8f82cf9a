//! The leader's state of one partition in one leader epoch: the ISR, the proposed ISR, and how far
//! each follower has fetched.
//!
//! An ISR change is in effect only when the controller has confirmed it. Until then the leader uses
//! the *maximal* ISR (confirmed and proposed together) wherever a smaller one could acknowledge
//! writes too early. There is at most one open proposal.
//!
//! Callers of [`LeaderState::record_fetch`] must have checked the follower's last epoch.

use metadata::defect::{Defect, Defects};
use metadata::image::PartitionImage;
use smallvec::SmallVec;

use super::follower_rules::FollowerRules;
use super::waiters::PositionId;

pub(crate) type ReplicaSet = SmallVec<i32, 4>;

/// An unknown log end offset: lower than any real one, so that it holds the high watermark back.
pub(super) const UNKNOWN_OFFSET: i64 = -1;

/// What the leader knows about a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Follower {
    pub id: i32,
    /// The offset of its last fetch: it has everything below. [`UNKNOWN_OFFSET`] before the first
    /// fetch.
    pub log_end_offset: i64,
    /// Where its log starts, as of its last fetch. [`UNKNOWN_OFFSET`] before the first fetch.
    pub log_start_offset: i64,
    /// The leader's log end offset at the last fetch. A follower that later reaches it had caught
    /// up at that time.
    leader_end_at_last_fetch: i64,
    last_fetch_ms: u64,
    pub last_caught_up_ms: u64,
    /// Whether the two times above are valid.
    ever_caught_up: bool,
    /// The broker epoch in its last fetch; -1: none.
    pub broker_epoch: i64,
    /// The position of its last fetch.
    position: Option<PositionId>,
}

impl Follower {
    fn new(id: i32, in_sync: bool, now_ms: u64) -> Self {
        Self {
            id,
            log_end_offset: UNKNOWN_OFFSET,
            log_start_offset: UNKNOWN_OFFSET,
            leader_end_at_last_fetch: i64::MAX,
            last_fetch_ms: now_ms,
            last_caught_up_ms: now_ms,
            ever_caught_up: in_sync,
            broker_epoch: -1,
            position: None,
        }
    }

    /// Records a fetch from `offset`. Returns whether the follower's log end offset changed.
    fn fetched(&mut self, offset: i64, leader_end: i64, at_ms: u64) -> bool {
        if offset >= leader_end {
            self.last_caught_up_ms = at_ms;
            self.ever_caught_up = true;
        } else if offset >= self.leader_end_at_last_fetch {
            self.last_caught_up_ms = self.last_caught_up_ms.max(self.last_fetch_ms);
            self.ever_caught_up = true;
        }
        self.leader_end_at_last_fetch = leader_end;
        self.last_fetch_ms = at_ms;
        std::mem::replace(&mut self.log_end_offset, offset) != offset
    }

    /// Whether the follower is at the leader's log end offset, or was so within the allowed lag.
    pub(crate) fn is_caught_up(&self, leader_end: i64, now_ms: u64, max_lag_ms: u64) -> bool {
        self.log_end_offset == leader_end
            || (self.ever_caught_up && now_ms.saturating_sub(self.last_caught_up_ms) <= max_lag_ms)
    }
}

/// An ISR change that the controller has not confirmed yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Proposal {
    pub isr: ReplicaSet,
    /// The partition epoch on which the proposal is based.
    pub partition_epoch: i32,
    /// The AlterPartition call with this proposal; `None`: not sent yet.
    pub call: Option<u64>,
    /// The controller rejected it because this leader's metadata is outdated; newer metadata ends
    /// it.
    pub awaiting_metadata: bool,
}

/// The leader's state of one partition in one leader epoch.
#[derive(Clone, Debug)]
pub(crate) struct LeaderState {
    local: i32,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    /// The log end offset at the start of this leader epoch. A follower below it may lack records
    /// of earlier leaders.
    pub epoch_start_offset: i64,
    replicas: ReplicaSet,
    pub(crate) committed_isr: ReplicaSet,
    proposal: Option<Proposal>,
    /// The leader's log end offset from which followers have fetched since it last advanced.
    log_end_offset: i64,
    pub(crate) followers: SmallVec<Follower, 4>,
    pub(crate) defects: Defects,
}

/// Whether a broker can join the ISR according to the metadata: active, and with this broker epoch.
pub(super) type Eligible<'a> = &'a dyn Fn(i32, i64) -> bool;

impl LeaderState {
    pub fn new(local: i32, image: &PartitionImage, log_end_offset: i64, now_ms: u64) -> Self {
        let mut leadership = Self {
            local,
            leader_epoch: image.leader_epoch,
            partition_epoch: image.partition_epoch,
            epoch_start_offset: log_end_offset,
            replicas: SmallVec::new(),
            committed_isr: SmallVec::new(),
            proposal: None,
            log_end_offset,
            followers: SmallVec::new(),
            defects: Defects::default(),
        };
        leadership.set_assignment(image, now_ms);
        leadership
    }

    pub fn with_defects(mut self, defects: Defects) -> Self {
        self.defects = defects;
        self
    }

    /// Applies newer metadata of the same leader epoch, which ends any open proposal.
    pub fn update(&mut self, image: &PartitionImage, now_ms: u64) {
        assert_eq!(image.leader_epoch, self.leader_epoch, "a new leader epoch needs a new state");
        if image.partition_epoch <= self.partition_epoch {
            return;
        }
        self.partition_epoch = image.partition_epoch;
        self.set_assignment(image, now_ms);
    }

    fn set_assignment(&mut self, image: &PartitionImage, now_ms: u64) {
        self.replicas = SmallVec::from(image.replicas.as_slice());
        self.committed_isr = SmallVec::from(image.isr.as_slice());
        self.proposal = None;
        self.followers.retain(|follower| image.replicas.contains(&follower.id));
        for &id in &image.replicas {
            if id != self.local && self.follower(id).is_none() {
                self.followers.push(Follower::new(id, image.isr.contains(&id), now_ms));
            }
        }
    }

    /// The id of this broker, the leader.
    pub fn local(&self) -> i32 {
        self.local
    }

    pub fn follower(&self, id: i32) -> Option<&Follower> {
        self.followers.iter().find(|follower| follower.id == id)
    }

    pub fn followers(&self) -> &[Follower] {
        &self.followers
    }

    pub fn all_followers_are_at(&self, log_end_offset: i64) -> bool {
        self.followers.iter().all(|follower| follower.log_end_offset == log_end_offset)
    }

    pub fn is_replica(&self, id: i32) -> bool {
        self.replicas.contains(&id)
    }

    pub fn committed_isr(&self) -> &[i32] {
        &self.committed_isr
    }

    pub fn proposal(&self) -> Option<&Proposal> {
        self.proposal.as_ref()
    }

    pub fn in_maximal_isr(&self, id: i32) -> bool {
        self.committed_isr.contains(&id)
            || self.proposal.as_ref().is_some_and(|proposal| proposal.isr.contains(&id))
    }

    /// `min.insync.replicas`, limited to the number of replicas.
    pub fn effective_min_isr(&self, min_insync_replicas: usize) -> usize {
        min_insync_replicas.min(self.replicas.len())
    }

    /// Whether the committed ISR is too small for acks=all writes.
    pub fn is_under_min_isr(&self, min_insync_replicas: usize) -> bool {
        let isr = self.unconfirmed_shrink().unwrap_or(&self.committed_isr);
        isr.len() < self.effective_min_isr(min_insync_replicas)
            && !self.defects.has(Defect::MinInsyncUnchecked)
    }

    /// Seeded defect `shrink-isr-unasked`: the smaller ISR that is only proposed.
    pub(crate) fn unconfirmed_shrink(&self) -> Option<&ReplicaSet> {
        let proposal = self.proposal.as_ref()?;
        let smaller = proposal.isr.len() < self.committed_isr.len();
        (smaller && self.defects.has(Defect::ShrinkIsrUnasked)).then_some(&proposal.isr)
    }

    /// Records a fetch: the follower has everything below `offset`. Returns whether its log end
    /// offset changed.
    pub fn record_fetch(
        &mut self,
        id: i32,
        offset: i64,
        broker_epoch: i64,
        leader_end: i64,
        now_ms: u64,
    ) -> bool {
        self.log_end_offset = leader_end;
        let Some(follower) = self.followers.iter_mut().find(|follower| follower.id == id) else {
            return false;
        };
        follower.broker_epoch = broker_epoch;
        follower.fetched(offset, leader_end, now_ms)
    }

    /// Records the position of the follower's last fetch, which later requests of its session
    /// repeat. Returns the one before.
    pub fn set_position(&mut self, id: i32, position: PositionId) -> Option<PositionId> {
        let follower = self.followers.iter_mut().find(|follower| follower.id == id)?;
        follower.position.replace(position)
    }

    /// Whether this is the recorded position of the follower.
    pub fn has_position(&self, id: i32, position: PositionId) -> bool {
        self.follower(id).is_none_or(|follower| follower.position == Some(position))
    }

    /// Whether the follower has fetched in this leader epoch.
    pub fn has_fetched(&self, id: i32) -> bool {
        self.follower(id).is_none_or(|follower| follower.position.is_some())
    }

    /// Records the fetches of followers that did not name this partition again because their
    /// position has not changed.
    pub fn refresh_fetch_times(&mut self, rules: &FollowerRules<'_>) {
        for follower in &mut self.followers {
            let fetched_ms = follower.position.and_then(|position| rules.last_fetch_ms(position));
            if let Some(at_ms) = fetched_ms.filter(|at_ms| *at_ms > follower.last_fetch_ms) {
                follower.fetched(follower.log_end_offset, self.log_end_offset, at_ms);
            }
        }
    }

    pub fn set_log_end_offset(&mut self, log_end_offset: i64) {
        self.log_end_offset = log_end_offset;
    }

    /// Records where the follower's log starts.
    pub fn record_log_start(&mut self, id: i32, offset: i64) {
        if let Some(follower) = self.followers.iter_mut().find(|follower| follower.id == id) {
            follower.log_start_offset = offset;
        }
    }

    /// Proposes to add followers that have all committed records and all records of earlier leader
    /// epochs. A follower must also have fetched recently: one that has stopped would only hold
    /// back the high watermark until it is removed again.
    pub fn propose_expansion(
        &mut self,
        high_watermark: i64,
        now_ms: u64,
        max_lag_ms: u64,
        eligible: Eligible<'_>,
    ) -> bool {
        if self.proposal.is_some() {
            return false;
        }
        let enough = match self.defects.has(Defect::JoinIsrAtHighWatermark) {
            true => high_watermark,
            false => high_watermark.max(self.epoch_start_offset),
        };
        let joins = |follower: &&Follower| {
            !self.committed_isr.contains(&follower.id)
                && follower.log_end_offset >= enough
                && now_ms.saturating_sub(follower.last_fetch_ms) <= max_lag_ms
                && eligible(follower.id, follower.broker_epoch)
        };
        let joining = self.followers.iter().filter(joins).map(|follower| follower.id);
        let isr: ReplicaSet = self.committed_isr.iter().copied().chain(joining).collect();
        if isr.len() == self.committed_isr.len() {
            return false;
        }
        self.propose(isr);
        true
    }

    /// Proposes to remove followers that have lagged for too long.
    pub fn propose_shrink(&mut self, log_end_offset: i64, now_ms: u64, max_lag_ms: u64) -> bool {
        if self.proposal.is_some() {
            return false;
        }
        let lags = |id: i32| {
            id != self.local
                && !self.follower(id).is_some_and(|follower| {
                    follower.is_caught_up(log_end_offset, now_ms, max_lag_ms)
                })
        };
        if !self.committed_isr.iter().any(|id| lags(*id)) {
            return false;
        }
        let isr: ReplicaSet = self.committed_isr.iter().copied().filter(|id| !lags(*id)).collect();
        self.propose(isr);
        true
    }

    fn propose(&mut self, isr: ReplicaSet) {
        assert!(self.proposal.is_none(), "at most one open proposal");
        assert!(isr.contains(&self.local), "the leader is in its own ISR");
        let partition_epoch = self.partition_epoch;
        self.proposal =
            Some(Proposal { isr, partition_epoch, call: None, awaiting_metadata: false });
    }

    /// Records which call carries the proposal.
    pub fn proposal_sent(&mut self, call: u64) {
        if let Some(proposal) = self.proposal.as_mut() {
            proposal.call = Some(call);
        }
    }

    fn proposal_of(&mut self, call: u64) -> Option<&mut Proposal> {
        self.proposal.as_mut().filter(|proposal| proposal.call == Some(call))
    }

    /// The response was lost or asks for a retry. The proposal stays open, since the controller may
    /// have applied it.
    pub fn proposal_to_retry(&mut self, call: u64) -> bool {
        self.proposal_of(call).map(|proposal| proposal.call = None).is_some()
    }

    /// The controller rejected the proposal without applying it: the committed ISR stays.
    pub fn proposal_rejected(&mut self, call: u64) {
        if self.proposal_of(call).is_some() {
            self.proposal = None;
        }
    }

    /// The controller rejected the proposal because this leader's metadata is outdated. An earlier
    /// attempt may have been applied, so the proposal counts for the maximal ISR until newer
    /// metadata arrives.
    pub fn proposal_outdated(&mut self, call: u64) {
        if let Some(proposal) = self.proposal_of(call) {
            proposal.awaiting_metadata = true;
        }
    }

    /// The controller confirmed an ISR. One that is older than the current one is ignored.
    pub fn proposal_committed(&mut self, isr: &[i32], partition_epoch: i32) -> bool {
        if partition_epoch < self.partition_epoch {
            return false;
        }
        self.committed_isr = SmallVec::from(isr);
        self.partition_epoch = partition_epoch;
        self.proposal = None;
        true
    }

    /// The proposed ISR with each member's broker epoch.
    pub fn proposed_with_epochs(&self, local_broker_epoch: i64) -> Vec<(i32, i64)> {
        let Some(proposal) = &self.proposal else { return Vec::new() };
        let epoch_of = |id: i32| match id == self.local {
            true => local_broker_epoch,
            false => self.follower(id).map_or(-1, |follower| follower.broker_epoch),
        };
        proposal.isr.iter().map(|id| (*id, epoch_of(*id))).collect()
    }
}

#[cfg(test)]
mod tests;

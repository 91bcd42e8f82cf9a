//! Starts to serve a partition of `__consumer_offsets` that was loaded, and stops when this broker
//! is no longer its leader.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use metadata::defect::{Defect, Defects};
use metadata::image::TopicPartitionId;
use request::Context;
use wire::batch::Batch;
use wire::error::ErrorCode;

use super::classic::state::{Group, State};
use super::consumer::ConsumerSessions;
use super::expiry::EXPIRY_CHECK_INTERVAL_MS;
use super::stored::{Change, GroupRecord, Membership};
use super::streams::StreamsSessions;
use super::timers::{GroupTimers, TimerKind};
use super::{GroupCoordinator, Shard, Transient};
use crate::runtime::{Entry, EntryKind, compare};

impl GroupCoordinator {
    /// Gives all members new sessions.
    pub(super) fn on_loaded(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId) {
        let Some(Shard { states, transient, .. }) = self.runtime.shard_mut(id) else { return };
        let now_ms = ctx.now.mono_ms();
        let stored = states.latest();
        // Some groups have only offsets in open transactions.
        let in_transactions = stored.open_transactions.groups();
        let names: BTreeSet<&str> =
            stored.memberships().map(|(name, _)| name.as_str()).chain(in_transactions).collect();
        for name in names {
            let timers =
                &mut GroupTimers { timers: &mut self.timers, shard: id, group: name, now_ms };
            match stored.membership(name) {
                Membership::None => _ = transient.classic.insert(name.into(), Group::new(name, -1)),
                Membership::Classic(value) => {
                    transient.classic.insert(name.into(), Group::load(name, value.clone(), timers));
                }
                Membership::Consumer(state) => {
                    let timeout_ms =
                        self.settings.of_consumers(name, ctx.config).session_timeout_ms;
                    let is_lost = ctx.config.highwater_defects.has(Defect::MemberSessionsLost);
                    let timeout_ms = (!is_lost).then_some(timeout_ms);
                    let sessions = ConsumerSessions::load(state, timeout_ms, timers);
                    transient.consumer.insert(name.into(), sessions);
                }
                Membership::Streams(state) => {
                    let timeout_ms = self.settings.of_streams(name, ctx.config).session_timeout_ms;
                    let sessions = StreamsSessions::load(state, timeout_ms, timers);
                    transient.streams.insert(name.into(), sessions);
                }
                Membership::Share(state) => {
                    let timeout_ms =
                        self.settings.of_share_group(name, ctx.config).session_timeout_ms;
                    transient.share.entry(name.into()).or_default().load(state, timeout_ms, timers);
                }
            }
        }
        self.timers.set(now_ms + EXPIRY_CHECK_INTERVAL_MS, id, "", TimerKind::ExpireOffsets);
        self.delete_offsets_after_loading(id);
        self.rebalance_large_groups(ctx, id);
    }

    /// `group.max.size` may be lower than when the members joined: those that join last are
    /// refused.
    fn rebalance_large_groups(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId) {
        let max = usize::try_from(ctx.config.group_max_size).unwrap_or(0);
        let Some(shard) = self.runtime.shard(id) else { return };
        let large = shard.transient.classic.values().filter(|group| group.members.len() > max);
        for group in large.map(|group| group.id.clone()).collect::<Vec<_>>() {
            self.with_group(ctx, id, &group, |group, env| group.maybe_prepare_rebalance(env));
        }
    }

    /// Responds to all pending requests with NOT_COORDINATOR.
    pub(super) fn on_unloaded(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartitionId,
        transient: Transient,
    ) {
        self.timers.drop_shard(id);
        self.end_share_tasks(ctx, id);
        for mut group in transient.classic.into_values() {
            group.fail_requests(ctx, ErrorCode::NotCoordinator);
        }
    }

    /// See `node::inspect::Inspection::compare_with_replay`.
    pub fn compare_with_replay(
        &self,
        id: TopicPartitionId,
        batches: &[Batch],
    ) -> Result<bool, String> {
        let is_compared = self.runtime.compare_with_replay(id, batches)?;
        let Some(shard) = self.runtime.shard(id).filter(|_| is_compared) else { return Ok(false) };
        // Other states of a classic group are not stored.
        let stable =
            shard.transient.classic.iter().filter(|(_, group)| group.state == State::Stable);
        let held = stable.clone().map(|(name, group)| {
            let members = group.members.iter().map(|(id, member)| (id, &member.assignment));
            (name, (group.generation, members.collect::<BTreeMap<&String, &Bytes>>()))
        });
        let stored =
            stable.filter_map(|(name, _)| match shard.states.committed().membership(name) {
                Membership::Classic(value) => {
                    let members =
                        value.members.iter().map(|member| (&member.member_id, &member.assignment));
                    Some((name, (value.generation, members.collect())))
                }
                _ => None,
            });
        compare("group", held, stored).map(|()| true)
    }
}

/// The seeded defects that leave out records while a partition is loaded.
#[derive(Default)]
pub(super) struct LoadDefects {
    records: usize,
    deleted_groups: BTreeSet<String>,
    open_transactions: BTreeMap<i64, Vec<Entry<GroupRecord>>>,
}

impl LoadDefects {
    /// How many records [`Defect::LoadFirstBatches`] loads.
    const FIRST_RECORDS: usize = 32;

    /// The entries that are replayed in place of this one.
    pub fn filter(
        &mut self,
        entry: Entry<GroupRecord>,
        defects: &Defects,
    ) -> Vec<Entry<GroupRecord>> {
        self.records += 1;
        if defects.has(Defect::LoadFirstBatches) && self.records > LoadDefects::FIRST_RECORDS {
            return Vec::new();
        }
        if defects.has(Defect::ReusedGroupIdDropped)
            && let Some(GroupRecord { group, change, .. }) = entry.record()
        {
            match change {
                Change::Classic(None) => _ = self.deleted_groups.insert(group.clone()),
                Change::Classic(Some(_)) => _ = self.deleted_groups.remove(group),
                Change::Offset(..) if self.deleted_groups.contains(group) => return Vec::new(),
                _ => {}
            }
        }
        match entry.kind {
            _ if !defects.has(Defect::OpenOffsetsForgotten) => vec![entry],
            EntryKind::Transactional { producer_id, .. } => {
                self.open_transactions.entry(producer_id).or_default().push(entry);
                Vec::new()
            }
            EntryKind::End { producer_id, .. } => {
                let ended = self.open_transactions.remove(&producer_id);
                ended.into_iter().flatten().chain([entry]).collect()
            }
            EntryKind::Record(_) | EntryKind::Repeated(_) => vec![entry],
        }
    }
}

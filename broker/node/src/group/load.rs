//! Loads and unloads a partition of `__consumer_offsets` when this broker becomes its leader or stops being it.
//!
//! Groups are served only after all records up to the log end offset at the leader change are read and committed. As in Kafka, invalid
//! records are skipped and counted, so that one damaged group does not block the others.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use wire::batch::{Batch, BatchError};
use wire::consumer_groups::{ConsumerKey, ConsumerRecord};
use wire::consumer_offsets::{GroupKey, GroupMetadataValue, OffsetCommitValue};
use wire::control::ControlRecord;
use wire::error::ErrorCode;
use wire::share_groups::ShareGroupRecord;
use wire::streams_groups::{StreamsKey, StreamsRecord};

use super::consumer::{ConsumerGroup, GroupState, GroupTimers};
use super::draft::Replay;
use super::offsets::EXPIRY_CHECK_INTERVAL_MS;
use super::share::ShareGroupState;
use super::snapshot::is_repeated;
use super::state::{Group, State};
use super::streams::{self, StreamsGroup};
use super::timers::TimerKind;
use super::transactions::OpenTransactions;
use super::{GroupCoordinator, Shard};
use crate::context::{Context, Severity, TopicPartitionId};
use crate::coordinator::reader::{Next, PartitionReader, RETRY_MS, ReadResult};
use crate::coordinator::{CoordinatorLog, compare};
use crate::defect::Defect;

/// A partition that is being loaded.
#[derive(Default)]
pub(super) struct Loading {
    reader: PartitionReader,
    /// Classic groups.
    groups: BTreeMap<String, Option<GroupMetadataValue>>,
    consumer_groups: BTreeMap<String, GroupState>,
    share_groups: BTreeMap<String, ShareGroupState>,
    streams_groups: BTreeMap<String, streams::GroupState>,
    offsets: BTreeMap<(String, String, i32), OffsetCommitValue>,
    open_transactions: OpenTransactions,
    records: u64,
    damaged: u64,
    has_unknown_records: bool,
    /// Topics that were deleted or created since the start of the loading.
    pub renewed_topics: BTreeSet<String>,
}

impl GroupCoordinator {
    /// This broker became the leader of the partition.
    pub(super) fn start_loading(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        id: TopicPartitionId,
    ) {
        self.unload(ctx, id);
        let shard = Shard { loading: Some(Loading::default()), ..Shard::default() };
        self.shards.insert(id, shard);
        self.continue_loading(ctx, log, id);
    }

    pub(super) fn continue_loading(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        id: TopicPartitionId,
    ) {
        let tag = self.next_tag(id);
        let loading = self.shards.get_mut(&id).and_then(|shard| shard.loading.as_mut());
        let reader = loading.map(|loading| &mut loading.reader);
        let Some(reader) = reader.filter(|reader| !reader.is_reading()) else {
            self.tags.remove(&tag);
            return;
        };
        if !reader.read(ctx, log, id, tag) {
            self.tags.remove(&tag);
            self.timers.set(ctx.now.mono_ms() + RETRY_MS, id, "", TimerKind::ContinueLoading);
        }
    }

    /// Handles the result of a read.
    pub(super) fn read_done(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        tag: u64,
        result: &ReadResult,
    ) {
        let Some(id) = self.tags.remove(&tag) else { return };
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let Some(loading) = shard.loading.as_mut().filter(|one| one.reader.awaits(tag)) else {
            return;
        };
        let retry_ms = ctx.now.mono_ms() + RETRY_MS;
        let only_to_high_watermark = ctx.config.highwater_defects.has(Defect::LoadToHighWatermark);
        let next = match loading.reader.take(result, only_to_high_watermark) {
            Ok(mut chunk) => {
                if ctx.config.highwater_defects.has(Defect::LoadFirstBatches) {
                    chunk.batches.iter_mut().for_each(|batches| batches.truncate(16));
                }
                loading.replay(chunk.batches);
                chunk.next
            }
            Err(error) => {
                let message =
                    format!("cannot read __consumer_offsets-{}: {error}; retrying", id.partition);
                ctx.log_line(Severity::Warn, message);
                Next::Wait
            }
        };
        match next {
            Next::Read => self.continue_loading(ctx, log, id),
            Next::Wait => self.timers.set(retry_ms, id, "", TimerKind::ContinueLoading),
            Next::Complete => self.finish_loading(ctx, id),
        }
    }

    fn finish_loading(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId) {
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let Some(mut loading) = shard.loading.take() else { return };
        let renewed_topics = std::mem::take(&mut loading.renewed_topics);
        let (records, damaged) = (loading.records, loading.damaged);
        if !ctx.config.highwater_defects.has(Defect::OpenOffsetsForgotten) {
            shard.open_transactions = std::mem::take(&mut loading.open_transactions);
        }
        if ctx.config.highwater_defects.has(Defect::ReusedGroupIdDropped) {
            let groups = &loading.groups;
            loading.offsets.retain(|(group, ..), _| groups.get(group) != Some(&None));
        }
        shard.log.records = records;
        shard.log.has_unknown_records = loading.has_unknown_records || damaged > 0;
        let now_ms = ctx.now.mono_ms();
        let consumer_groups = std::mem::take(&mut loading.consumer_groups);
        let streams_groups = std::mem::take(&mut loading.streams_groups);
        shard.load_share_groups(std::mem::take(&mut loading.share_groups));
        shard.groups = loading.into_groups(now_ms);
        for (name, state) in consumer_groups.into_iter().filter(|(_, state)| state.exists()) {
            let settings = self.settings.of_consumers(&name, ctx.config);
            let timeout_ms = Some(settings.session_timeout_ms)
                .filter(|_| !ctx.config.highwater_defects.has(Defect::MemberSessionsLost));
            let mut timers =
                GroupTimers { timers: &mut self.timers, shard: id, group: &name, now_ms };
            let consumer = ConsumerGroup::load(state, timeout_ms, &mut timers);
            let group = shard.groups.entry(name).or_insert_with_key(|name| Group::new(name, -1));
            group.consumer = Some(Box::new(consumer));
        }
        for (name, state) in streams_groups.into_iter().filter(|(_, state)| state.exists()) {
            let timeout_ms = self.settings.of_streams(&name, ctx.config).session_timeout_ms;
            let mut timers =
                GroupTimers { timers: &mut self.timers, shard: id, group: &name, now_ms };
            let streams = StreamsGroup::load(state, timeout_ms, &mut timers);
            let group = shard.groups.entry(name).or_insert_with_key(|name| Group::new(name, -1));
            group.streams = Some(Box::new(streams));
        }
        // Groups that have only offsets in open transactions.
        for name in shard.open_transactions.groups() {
            let new = |name: &String| Group::new(name, -1);
            shard.groups.entry(name.to_owned()).or_insert_with_key(new);
        }
        for group in shard.groups.values() {
            for member in group.members.values() {
                let kind = TimerKind::Session { member: member.id.clone() };
                self.timers.set(member.session_due_ms, id, &group.id, kind);
            }
        }
        self.timers.set(now_ms + EXPIRY_CHECK_INTERVAL_MS, id, "", TimerKind::ExpireOffsets);
        let groups = shard.groups.len() + shard.share_groups.len();
        let severity = if damaged > 0 { Severity::Warn } else { Severity::Debug };
        ctx.log_line(
            severity,
            format!(
                "loaded {} groups from __consumer_offsets-{} ({records} records, {damaged} invalid)",
                groups, id.partition
            ),
        );
        self.start_share_sessions(ctx, id);
        self.identify_offsets(id, renewed_topics);
        self.rebalance_large_groups(ctx, id);
    }

    /// `group.max.size` may be lower than when the members joined: those that join last are refused.
    fn rebalance_large_groups(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId) {
        let max = usize::try_from(ctx.config.group_max_size).unwrap_or(0);
        let Some(shard) = self.shards.get(&id) else { return };
        let large = shard.groups.values().filter(|group| group.members.len() > max);
        for group in large.map(|group| group.id.clone()).collect::<Vec<_>>() {
            self.with_group(ctx, id, &group, |group, env| group.maybe_prepare_rebalance(env));
        }
    }

    /// This broker is no longer the leader of the partition: answers all pending requests with NOT_COORDINATOR.
    pub(super) fn unload(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId) {
        let Some(mut shard) = self.shards.remove(&id) else { return };
        self.timers.drop_shard(id);
        self.fail_writes(ctx, std::mem::take(&mut shard.writes));
        self.end_share_tasks(ctx, id);
        self.tags.retain(|_, shard| *shard != id);
        for group in shard.groups.values_mut() {
            group.fail_requests(ctx, ErrorCode::NotCoordinator);
        }
    }

    /// See [`crate::inspect::Inspection::compare_with_replay`].
    pub(crate) fn compare_with_replay(
        &self,
        id: TopicPartitionId,
        batches: &[Batch],
    ) -> Result<bool, String> {
        let is_settled = |shard: &&Shard| shard.loading.is_none() && shard.writes.is_empty();
        let Some(shard) = self.shards.get(&id).filter(is_settled) else { return Ok(false) };
        let mut loaded = Loading::default();
        batches.iter().for_each(|batch| loaded.replay_batch(batch));
        let open = loaded.open_transactions.iter();
        compare("the transaction of producer", shard.open_transactions.iter(), open)?;
        loaded.compare_coordinated_groups(shard)?;
        let groups = loaded.into_groups(0);
        compare("the committed offset", offsets(&shard.groups), offsets(&groups))?;
        // Other states of a classic group are not stored.
        let stable = shard.groups.iter().filter(|(_, group)| group.state == State::Stable);
        let stored =
            stable.clone().filter_map(|(name, _)| Some((name, generation(groups.get(name)?))));
        compare("group", stable.map(|(name, group)| (name, generation(group))), stored)?;
        Ok(true)
    }
}

fn offsets(
    groups: &BTreeMap<String, Group>,
) -> impl Iterator<Item = ((&String, &(String, i32)), &OffsetCommitValue)> {
    let groups = groups.iter();
    groups.flat_map(|(name, group)| group.offsets.iter().map(move |(of, at)| ((name, of), at)))
}

/// The generation of a classic group, and its members with their assignments.
fn generation(group: &Group) -> (i32, Vec<(&String, &Bytes)>) {
    let members = group.members.iter().map(|(id, member)| (id, &member.assignment));
    (group.generation, members.collect())
}

impl Loading {
    /// Compares the groups whose partitions the coordinator assigns.
    fn compare_coordinated_groups(&self, shard: &Shard) -> Result<(), String> {
        let groups = shard.groups.iter();
        let held =
            groups.clone().filter_map(|(name, group)| Some((name, group.consumer.as_ref()?)));
        compare(
            "consumer group",
            held.map(|(name, group)| (name, &group.committed)).filter(|(_, state)| state.exists()),
            self.consumer_groups.iter().filter(|(_, state)| state.exists()),
        )?;
        let held = groups.filter_map(|(name, group)| Some((name, group.streams.as_ref()?)));
        compare(
            "streams group",
            held.map(|(name, group)| (name, &group.committed)).filter(|(_, state)| state.exists()),
            self.streams_groups.iter().filter(|(_, state)| state.exists()),
        )?;
        let held = shard.share_groups.iter();
        compare(
            "share group",
            held.map(|(name, group)| (name, &group.committed)).filter(|(_, state)| state.exists()),
            self.share_groups.iter().filter(|(_, state)| state.exists()),
        )
    }

    /// Applies the records of a chunk.
    fn replay(&mut self, batches: Result<Vec<Batch>, BatchError>) {
        match batches {
            Ok(batches) => batches.iter().for_each(|batch| self.replay_batch(batch)),
            Err(_) => self.damaged += 1,
        }
    }

    fn replay_batch(&mut self, batch: &Batch) {
        let header = batch.header();
        let (Ok(()), Ok(records)) = (batch.view().check(), batch.records()) else {
            self.damaged += 1;
            return;
        };
        let transaction =
            header.is_transactional().then_some((header.producer_id, header.base_offset));
        for record in records {
            self.records += 1;
            let replayed = record.ok().and_then(|record| {
                let (key, value) = (record.key.as_deref()?, record.value.as_deref());
                match transaction {
                    _ if header.is_control() => self.replay_marker(header.producer_id, key, value?),
                    None => self.replay_record(key, value, is_repeated(&record)),
                    Some(of) => self.replay_transactional(of, key, value?),
                }
            });
            if replayed.is_none() {
                self.damaged += 1;
            }
        }
    }

    /// A transaction has ended.
    fn replay_marker(&mut self, producer_id: i64, key: &[u8], value: &[u8]) -> Option<()> {
        let marker = ControlRecord::decode(key, value).ok();
        let commit = matches!(marker, Some(ControlRecord::Commit { .. }));
        let committed = self.open_transactions.end(producer_id, commit);
        self.offsets.extend(
            committed
                .into_iter()
                .map(|((group, (topic, partition)), value)| ((group, topic, partition), value)),
        );
        marker.map(|_| ())
    }

    /// An offset in a transaction of this producer, at this offset of the log.
    fn replay_transactional(
        &mut self,
        (producer_id, offset): (i64, i64),
        key: &[u8],
        value: &[u8],
    ) -> Option<()> {
        let GroupKey::Offset { group, topic, partition } = GroupKey::decode(key).ok()? else {
            return None;
        };
        let value = OffsetCommitValue::decode(value).ok()?;
        self.open_transactions.add(producer_id, offset, &group, [((topic, partition), value)]);
        Some(())
    }

    fn replay_record(&mut self, key: &[u8], value: Option<&[u8]>, is_repeated: bool) -> Option<()> {
        match GroupKey::decode(key).ok()? {
            GroupKey::Other { .. } => self.has_unknown_records = true,
            GroupKey::Group { group } => {
                let value = value.map(GroupMetadataValue::decode).transpose().ok()?;
                // An empty group changes its type with its next member. The later record decides.
                if value.is_some() {
                    self.streams_groups.remove(&group);
                    self.consumer_groups.remove(&group);
                }
                self.groups.insert(group, value);
            }
            GroupKey::Consumer { group, key } => {
                let begins_epoch = key == ConsumerKey::Group && value.is_some();
                let record = ConsumerRecord::decode(key, value).ok()?;
                if begins_epoch {
                    self.groups.remove(&group);
                }
                self.consumer_groups.entry(group).or_default().replay(&record);
            }
            GroupKey::Streams { group, key } => {
                let begins_epoch = key == StreamsKey::Group && value.is_some();
                let record = StreamsRecord::decode(key, value).ok()?;
                if begins_epoch {
                    self.groups.remove(&group);
                }
                self.streams_groups.entry(group).or_default().replay(&record);
            }
            GroupKey::Share { group, key } => {
                let record = ShareGroupRecord::decode(key, value).ok()?;
                self.share_groups.entry(group).or_default().replay(&record);
            }
            GroupKey::Offset { group, topic, partition } => {
                let value = value.map(OffsetCommitValue::decode).transpose().ok()?;
                let of = (topic.clone(), partition);
                match value {
                    _ if is_repeated => {}
                    Some(_) => self.open_transactions.replace_offset(&group, &of),
                    None => self.open_transactions.delete_offset(&group, &of),
                }
                let key = (group, topic, partition);
                match value {
                    // The end marker of a transaction may have been written just before. Then what is known is newer.
                    Some(_) if is_repeated && self.offsets.contains_key(&key) => None,
                    Some(value) => self.offsets.insert(key, value),
                    None => self.offsets.remove(&key),
                };
            }
        }
        Some(())
    }

    fn into_groups(self, now_ms: u64) -> BTreeMap<String, Group> {
        let mut groups = BTreeMap::new();
        for (id, value) in self.groups {
            if let Some(value) = value {
                let group = Group::load(&id, value, now_ms);
                groups.insert(id, group);
            }
        }
        for ((id, topic, partition), value) in self.offsets {
            let group = groups.entry(id).or_insert_with_key(|id| Group::new(id, -1));
            group.offsets.insert((topic, partition), value);
        }
        groups
    }
}

//! The partitions of one internal topic that this broker leads, and their reads and appends.
//!
//! An append has no timeout: it ends when it is committed, or when this broker loses the partition.
//! Only its waiters have one, so records that are committed after their client got an error still
//! take effect, in the order of the log.

use std::collections::{BTreeMap, BTreeSet};

use metadata::image::{MetadataImage, TopicPartitionId};
use replica::{InternalRead, ReplicaEvent};
use request::{Context, Severity};
use uuid::Uuid;
use wire::batch::Batch;
use wire::error::ErrorCode;
use wire::names::coordinator_partition;

use super::batches::{Entry, Skipped, decode, repeating_batches};
use super::load::{CHUNK_BYTES, Loading, Next};
use super::snapshot::{Snapshots, Step};
use super::{CoordinatorLog, StateMachine, States, error_of_append};

/// Longer than any process runs.
const NO_TIMEOUT_MS: u64 = 1 << 42;
/// Delay before a failed read is retried, or before the high watermark is checked again.
const LOAD_RETRY_MS: u64 = 20;
/// Delay before a part of a snapshot is appended again that the log has refused.
const SNAPSHOT_RETRY_MS: u64 = 500;

/// A loaded partition (Kafka's coordinator shard).
pub struct Shard<S: StateMachine> {
    pub leader_epoch: i32,
    pub states: States<S>,
    pub transient: S::Transient,
    snapshots: Snapshots<S::Key>,
}

struct LoadingShard<S: StateMachine> {
    leader_epoch: i32,
    loading: Loading<S>,
    transient: S::Transient,
}

struct Waiting<W> {
    shard: TopicPartitionId,
    due_ms: Option<u64>,
    waiter: W,
}

/// What a coordinator has to handle.
pub enum Event<S: StateMachine> {
    /// The partition's requests are served from now on.
    Loaded(TopicPartitionId),
    /// This broker has lost a loaded partition. Its waiters have already failed.
    Unloaded(TopicPartitionId, S::Transient),
    /// The records of a waiter are committed. With an error, which is that for the client, they may
    /// be committed later or never.
    Done { shard: TopicPartitionId, waiter: S::Waiter, outcome: Result<(), ErrorCode> },
}

/// See the module's documentation.
pub struct Runtime<S: StateMachine> {
    /// The topic's id and its number of partitions.
    topic: Option<(Uuid, i32)>,
    shards: BTreeMap<TopicPartitionId, Shard<S>>,
    loading: BTreeMap<TopicPartitionId, LoadingShard<S>>,
    /// Pending reads and appends, by tag.
    tags: BTreeMap<u64, TopicPartitionId>,
    next_tag: u64,
    /// By number. All have the same timeout, so the first is due first.
    waiting: BTreeMap<u64, Waiting<S::Waiter>>,
    next_waiter: u64,
    /// When to continue the loading or the snapshot of a partition.
    retries: BTreeSet<(u64, TopicPartitionId)>,
}

impl<S: StateMachine> Default for Runtime<S> {
    fn default() -> Runtime<S> {
        Runtime {
            topic: None,
            shards: BTreeMap::new(),
            loading: BTreeMap::new(),
            tags: BTreeMap::new(),
            next_tag: S::FIRST_TAG,
            waiting: BTreeMap::new(),
            next_waiter: 0,
            retries: BTreeSet::new(),
        }
    }
}

impl<S: StateMachine> Runtime<S> {
    /// The partition of a group, transactional id or share partition, if this broker is its
    /// coordinator and has loaded it.
    pub fn shard_of(&self, key: &str) -> Result<TopicPartitionId, ErrorCode> {
        let (topic_id, count) = self.topic.ok_or(ErrorCode::NotCoordinator)?;
        let id = TopicPartitionId { topic_id, partition: coordinator_partition(key, count.max(1)) };
        match self.shards.contains_key(&id) {
            true => Ok(id),
            false if self.loading.contains_key(&id) => Err(ErrorCode::CoordinatorLoadInProgress),
            false => Err(ErrorCode::NotCoordinator),
        }
    }

    pub fn shard(&self, id: TopicPartitionId) -> Option<&Shard<S>> {
        self.shards.get(&id)
    }

    pub fn shard_mut(&mut self, id: TopicPartitionId) -> Option<&mut Shard<S>> {
        self.shards.get_mut(&id)
    }

    /// The loaded partitions.
    pub fn shards(&self) -> impl Iterator<Item = (TopicPartitionId, &Shard<S>)> {
        self.shards.iter().map(|(id, shard)| (*id, shard))
    }

    /// The ids of the loaded partitions.
    pub fn shard_ids(&self) -> Vec<TopicPartitionId> {
        self.shards.keys().copied().collect()
    }

    /// Whether any partition is being loaded.
    pub fn is_loading(&self) -> bool {
        !self.loading.is_empty()
    }

    /// Whether this broker leads no partition of the topic.
    pub fn is_empty(&self) -> bool {
        self.shards.is_empty() && self.loading.is_empty()
    }

    /// What the partitions that are being loaded will start with.
    pub fn loading_transients(&mut self) -> impl Iterator<Item = &mut S::Transient> {
        self.loading.values_mut().map(|shard| &mut shard.transient)
    }

    /// Appends batches and replays them into the latest state. Returns the tag of the append, or
    /// the error of the log: then nothing has changed.
    pub fn append(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        id: TopicPartitionId,
        batches: Vec<Batch>,
    ) -> Result<u64, ErrorCode> {
        let shard = self.shards.get_mut(&id).ok_or(ErrorCode::NotLeaderOrFollower)?;
        let mut skipped = Skipped::default();
        let mut entries: Vec<_> =
            batches.iter().flat_map(|batch| decode::<S>(batch, &mut skipped)).collect();
        if skipped != Skipped::default() {
            let line = format!(
                "refusing to write a record to {}-{} that could not be loaded again (a bug: please \
                 report it)",
                S::TOPIC,
                id.partition
            );
            ctx.log_line(Severity::Error, line);
            return Err(ErrorCode::UnknownServerError);
        }
        let tag = self.next_tag;
        let base_offset = log.append(ctx, id, batches, NO_TIMEOUT_MS, tag)?;
        self.next_tag += 1;
        self.tags.insert(tag, id);
        entries.iter_mut().zip(base_offset..).for_each(|(entry, offset)| entry.offset = offset);
        shard.snapshots.count(entries.len());
        shard.states.append(tag, entries);
        Ok(tag)
    }

    /// Holds a waiter until the last appended record for which `depends_on` is true is committed;
    /// then [`Event::Done`] has it. Returns the waiter if all such records are committed.
    #[must_use]
    pub fn wait_for(
        &mut self,
        ctx: &Context<'_>,
        id: TopicPartitionId,
        waiter: S::Waiter,
        depends_on: impl Fn(&S::Record) -> bool,
    ) -> Option<S::Waiter> {
        // A snapshot changes nothing.
        let matches =
            |entry: &Entry<_>| !entry.is_repeated() && entry.record().is_some_and(&depends_on);
        self.hold(ctx, id, waiter, matches)
    }

    /// Holds a waiter until everything that was appended to the partition is committed. There must
    /// be such an append.
    pub fn wait_for_appended(
        &mut self,
        ctx: &Context<'_>,
        id: TopicPartitionId,
        waiter: S::Waiter,
    ) {
        let returned = self.hold(ctx, id, waiter, |_| true);
        assert!(returned.is_none(), "no append to {} is pending", S::TOPIC);
    }

    /// Whether the partition is loaded, and has records that are not known to be committed.
    pub fn has_pending_appends(&self, id: TopicPartitionId) -> bool {
        self.shards.get(&id).is_some_and(|shard| shard.states.last_tag().is_some())
    }

    fn hold(
        &mut self,
        ctx: &Context<'_>,
        id: TopicPartitionId,
        waiter: S::Waiter,
        depends_on: impl Fn(&Entry<S::Record>) -> bool,
    ) -> Option<S::Waiter> {
        let shard = self.shards.get_mut(&id).expect("the records are in a loaded partition");
        let Some(waiters) = shard.states.waiters_of_last(depends_on) else { return Some(waiter) };
        waiters.push(self.next_waiter);
        let due_ms = S::timeout_ms(ctx.config).map(|ms| ctx.now.mono_ms().saturating_add(ms));
        self.waiting.insert(self.next_waiter, Waiting { shard: id, due_ms, waiter });
        self.next_waiter += 1;
        None
    }

    /// Must be called before the replica manager's events of the same image are delivered.
    pub fn on_image(&mut self, image: &MetadataImage) {
        let topic = image.topic(S::TOPIC);
        self.topic = topic
            .map(|topic| (topic.id, i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)));
    }

    /// Handles an event of the replica manager; irrelevant ones are ignored.
    #[must_use]
    pub fn on_replica_event(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        event: &ReplicaEvent,
    ) -> Vec<Event<S>> {
        let is_own = |id: &TopicPartitionId| self.topic.is_some_and(|(own, _)| own == id.topic_id);
        match event {
            ReplicaEvent::BecameLeader { id, leader_epoch } if is_own(id) => {
                let events = self.unload(*id);
                let (loading, transient) = Default::default();
                self.loading
                    .insert(*id, LoadingShard { leader_epoch: *leader_epoch, loading, transient });
                self.read(ctx, log, *id);
                events
            }
            ReplicaEvent::LostLeadership { id } => self.unload(*id),
            ReplicaEvent::AppendDone { tag, result } => self.append_done(ctx, log, *tag, *result),
            ReplicaEvent::ReadDone { tag, result } => {
                Vec::from_iter(self.read_done(ctx, log, *tag, result).map(Event::Loaded))
            }
            _ => Vec::new(),
        }
    }

    /// Does everything that is due.
    #[must_use]
    pub fn on_tick(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
    ) -> Vec<Event<S>> {
        let now_ms = ctx.now.mono_ms();
        while self.retries.first().is_some_and(|(due_ms, _)| *due_ms <= now_ms)
            && let Some((_, id)) = self.retries.pop_first()
        {
            self.read(ctx, log, id);
            self.continue_snapshot(ctx, log, id);
        }
        let mut events = Vec::new();
        while let Some(first) = self.waiting.first_entry()
            && first.get().due_ms.is_some_and(|due_ms| due_ms <= now_ms)
        {
            events.push(first.remove().done(Err(error_of_append(ErrorCode::RequestTimedOut))));
        }
        events
    }

    /// When [`Runtime::on_tick`] must be called at the latest, in `mono_ms`.
    pub fn deadline(&self) -> Option<u64> {
        let timeout = self.waiting.first_key_value().and_then(|(_, first)| first.due_ms);
        timeout.into_iter().chain(self.retries.first().map(|(due_ms, _)| *due_ms)).min()
    }

    /// See `node::inspect::Inspection::compare_with_replay`.
    pub fn compare_with_replay(
        &self,
        id: TopicPartitionId,
        batches: &[Batch],
    ) -> Result<bool, String> {
        let shard = self.shards.get(&id).filter(|shard| shard.states.last_tag().is_none());
        let Some(shard) = shard else { return Ok(false) };
        let mut loading = Loading::<S>::default();
        for batch in batches {
            loading.entries(batch).iter().for_each(|entry| loading.state.replay(entry));
        }
        shard.states.committed().compare(&loading.state).map(|()| true)
    }

    /// Reads the next chunk of a partition that is being loaded.
    fn read(&mut self, ctx: &mut Context<'_>, log: &mut dyn CoordinatorLog, id: TopicPartitionId) {
        let loading = self.loading.get_mut(&id).map(|shard| &mut shard.loading);
        let Some(loading) = loading.filter(|loading| loading.read.is_none()) else { return };
        let Some(offset) = loading.next_offset.or_else(|| log.log_start_offset(id)) else {
            self.retries.insert((ctx.now.mono_ms() + LOAD_RETRY_MS, id));
            return;
        };
        let tag = self.next_tag;
        self.next_tag += 1;
        loading.read = Some(tag);
        self.tags.insert(tag, id);
        log.read(ctx, id, offset, CHUNK_BYTES, tag);
    }

    /// Returns the partition if it is loaded now.
    fn read_done(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        tag: u64,
        result: &Result<InternalRead, ErrorCode>,
    ) -> Option<TopicPartitionId> {
        let id = self.tags.remove(&tag)?;
        let LoadingShard { loading, transient, .. } = self.loading.get_mut(&id)?;
        assert_eq!(loading.read.take(), Some(tag), "a partition has one read at a time");
        let next = match result {
            Ok(chunk) => loading.replay(chunk, transient, &ctx.config.highwater_defects),
            Err(error) => {
                if *error == ErrorCode::OffsetOutOfRange {
                    // The log start offset has increased. The missing records may be tombstones of
                    // what was replayed.
                    *loading = Loading::default();
                }
                let line = format!("cannot read {}-{}: {error}; retrying", S::TOPIC, id.partition);
                ctx.log_line(Severity::Warn, line);
                Next::Wait
            }
        };
        match next {
            Next::Read => self.read(ctx, log, id),
            Next::Wait => _ = self.retries.insert((ctx.now.mono_ms() + LOAD_RETRY_MS, id)),
            Next::Complete => self.finish_loading(ctx, id),
        }
        (next == Next::Complete).then_some(id)
    }

    fn finish_loading(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId) {
        let shard = self.loading.remove(&id).expect("the partition was being loaded");
        let LoadingShard { leader_epoch, loading, transient } = shard;
        let Loading { state, next_offset, records, repeated_records, skipped, .. } = loading;
        let severity = if skipped.invalid > 0 { Severity::Warn } else { Severity::Debug };
        let (topic, partition, invalid) = (S::TOPIC, id.partition, skipped.invalid);
        let line = format!("loaded {topic}-{partition} ({records} records, {invalid} invalid)");
        ctx.log_line(severity, line);
        let states = States::loaded(state, next_offset.unwrap_or(0));
        let snapshots = Snapshots::new(records, repeated_records, skipped != Skipped::default());
        self.shards.insert(id, Shard { leader_epoch, states, transient, snapshots });
    }

    /// Forgets a partition. The outcome of its appends can no longer be determined here, so their
    /// clients find the next coordinator.
    fn unload(&mut self, id: TopicPartitionId) -> Vec<Event<S>> {
        let (loading, shard) = (self.loading.remove(&id), self.shards.remove(&id));
        if loading.is_none() && shard.is_none() {
            return Vec::new();
        }
        self.tags.retain(|_, of| *of != id);
        self.retries.retain(|(_, of)| *of != id);
        let waiting = self.waiting.extract_if(.., |_, waiting| waiting.shard == id);
        let failed = waiting.map(|(_, waiting)| waiting.done(Err(ErrorCode::NotCoordinator)));
        failed.chain(shard.map(|shard| Event::Unloaded(id, shard.transient))).collect()
    }

    fn append_done(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        tag: u64,
        result: Result<i64, ErrorCode>,
    ) -> Vec<Event<S>> {
        let Some(&id) = self.tags.get(&tag) else { return Vec::new() };
        let states = &mut self.shards.get_mut(&id).expect("tags end with their partition").states;
        let (waiters, outcome) = match result {
            // The records are committed, although the ISR had become too small.
            Ok(_) | Err(ErrorCode::NotEnoughReplicasAfterAppend) => {
                self.tags.remove(&tag);
                (states.commit(tag), Ok(()))
            }
            // The records stay in the latest state: they are in the log, until this broker loses
            // the partition.
            Err(error) => {
                let waiters = states.waiters_of(tag).map(std::mem::take);
                (waiters.unwrap_or_default(), Err(error_of_append(error)))
            }
        };
        if outcome.is_ok() && waiters.iter().any(|number| !self.waiting.contains_key(number)) {
            cov_mark::hit!(record_committed_after_its_timeout);
        }
        let waiting = waiters.iter().filter_map(|number| self.waiting.remove(number));
        let events = waiting.map(|waiting| waiting.done(outcome)).collect();
        if outcome.is_ok() {
            self.continue_snapshot(ctx, log, id);
        }
        events
    }

    fn continue_snapshot(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        id: TopicPartitionId,
    ) {
        let is_delayed = self.retries.iter().any(|(_, of)| *of == id);
        let Some(shard) = self.shards.get_mut(&id).filter(|_| !is_delayed) else { return };
        let records_max = ctx.config.highwater_offsets_snapshot_records;
        let (records, last_key) = match shard.snapshots.next_step(&shard.states, records_max) {
            None => return,
            Some(Step::DeleteBefore(offset)) => return log.delete_before(ctx, id, offset),
            Some(Step::Append(records, last_key)) => (records, last_key),
        };
        let batches = repeating_batches(ctx.now.wall_ms, &records);
        match (self.append(ctx, log, id, batches), self.shards.get_mut(&id)) {
            (Ok(tag), Some(shard)) => shard.snapshots.part_appended(tag, records.len(), last_key),
            (Err(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge), Some(shard)) => {
                shard.snapshots.give_up();
                let (topic, partition) = (S::TOPIC, id.partition);
                let line = format!(
                    "cannot delete superseded records of {topic}-{partition}: a batch is too \
                     large; increase max.message.bytes of the topic, and restart this broker"
                );
                ctx.log_line(Severity::Error, line);
            }
            _ => _ = self.retries.insert((ctx.now.mono_ms() + SNAPSHOT_RETRY_MS, id)),
        }
    }
}

impl<W> Waiting<W> {
    fn done<S: StateMachine<Waiter = W>>(self, outcome: Result<(), ErrorCode>) -> Event<S> {
        Event::Done { shard: self.shard, waiter: self.waiter, outcome }
    }
}

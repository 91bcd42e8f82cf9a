//! Fetches records for a member: reads the partitions of its session that have any for the group,
//! waits if there is too little, and then locks them for the member.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use metadata::image::TopicPartitionId;
use replica::InternalRead;
use request::Context;
use wire::error::ErrorCode;
use wire::share_messages::{AcquiredRecords, Records, ShareFetchRequest, ShareFetchedPartition};

use super::batches::{BatchParts, batches_of};
use super::in_flight::Wanted;
use super::{Env, Key, Refusal, ShareLeader};
use crate::share::settings::ShareSettings;

/// `ShareAcquireMode`: never more than the requested number of records.
const RECORD_LIMIT: i8 = 1;
/// The most that is read of one partition. There is no point in reading much more than a member may
/// have in flight.
const PARTITION_BYTES_MAX: usize = 1 << 20;

/// The part of a request that fetches records.
pub(super) struct Fetch {
    pub partitions: Vec<TopicPartitionId>,
    pub deadline_ms: u64,
    min_bytes: usize,
    max_bytes: usize,
    max_records: i64,
    batch_size: i64,
    is_strict: bool,
    /// What is being read, with the offset from which it is read, and what was found.
    reads: BTreeMap<TopicPartitionId, (i64, Option<Result<InternalRead, ErrorCode>>)>,
    /// Another partition could be read while these reads were running.
    must_read_again: bool,
    is_done: bool,
    /// The whole request gets this error at its deadline.
    pub refusal: Option<Refusal>,
}

impl Fetch {
    pub fn new(
        ctx: &Context<'_>,
        body: &ShareFetchRequest,
        partitions: Vec<TopicPartitionId>,
    ) -> Fetch {
        let max_bytes = body.max_bytes.min(ctx.config.fetch_max_bytes);
        let size = |bytes: i32| usize::try_from(bytes).unwrap_or(0);
        Fetch {
            deadline_ms: ctx.now.mono_ms() + u64::try_from(body.max_wait_ms).unwrap_or(0),
            min_bytes: size(body.min_bytes.min(max_bytes)),
            max_bytes: size(max_bytes),
            max_records: i64::from(body.max_records),
            batch_size: i64::from(body.batch_size).max(1),
            is_strict: body.share_acquire_mode == RECORD_LIMIT,
            reads: BTreeMap::new(),
            must_read_again: false,
            is_done: false,
            refusal: None,
            partitions,
        }
    }

    /// It acquires no further record, and is complete after the reads in progress.
    pub fn cancel(&mut self) {
        self.max_records = 0;
    }
}

impl ShareLeader {
    /// Continues a request, and responds to it if it is complete.
    pub(super) fn evaluate(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let now_ms = env.ctx.now.mono_ms();
        let Some(operation) = self.operations.get_mut(&number) else { return };
        let is_fetching = operation.fetch.as_ref().is_some_and(|fetch| !fetch.is_done);
        if is_fetching && !self.fetch(env, number, now_ms) {
            return;
        }
        let Some(operation) = self.operations.get(&number) else { return };
        if operation.unstored == 0 {
            self.respond(env, number);
        }
    }

    /// Begins to read what can be read. Returns whether the fetch is complete.
    fn fetch(&mut self, env: &mut Env<'_, '_>, number: u64, now_ms: u64) -> bool {
        let Some(operation) = self.operations.get_mut(&number) else { return false };
        let group = operation.session.0.clone();
        let Some(fetch) = &mut operation.fetch else { return true };
        if !fetch.reads.is_empty() {
            fetch.must_read_again = true;
            if fetch.reads.values().all(|(_, found)| found.is_some()) {
                self.all_read(env, number);
            }
            return false;
        }
        let is_expired = fetch.deadline_ms <= now_ms;
        let asks_for_nothing = fetch.max_records <= 0 || fetch.max_bytes == 0;
        if (fetch.refusal.is_some() && is_expired)
            || (fetch.refusal.is_none() && (fetch.partitions.is_empty() || asks_for_nothing))
        {
            fetch.is_done = true;
            return true;
        }
        let settings = env.settings(&group);
        let partitions = fetch.partitions.clone();
        let mut readable = Vec::new();
        for id in partitions {
            match self.next_offset(env, (id, group.clone()), number, &settings) {
                Ok(Some(offset)) => readable.push((id, offset)),
                Ok(None) => {}
                Err(refusal) => self.fetch_failed(number, id, &refusal),
            }
        }
        let Some(operation) = self.operations.get_mut(&number) else { return false };
        let Some(fetch) = &mut operation.fetch else { return true };
        if readable.is_empty() {
            fetch.is_done = is_expired || !operation.fetched.is_empty();
            return fetch.is_done;
        }
        let share = (fetch.max_bytes / readable.len()).clamp(1, PARTITION_BYTES_MAX);
        let limits = (u32::try_from(share).unwrap_or(u32::MAX), settings.read_committed);
        fetch.reads = readable.iter().map(|(id, offset)| (*id, (*offset, None))).collect();
        for (id, offset) in readable {
            self.last_tag += 1;
            self.reads.insert(self.last_tag, (number, id));
            env.replicas.read_for_share_group(env.ctx, id, offset, limits, self.last_tag);
        }
        false
    }

    /// The offset from which this request can read the partition now. `None`: it has to wait.
    fn next_offset(
        &mut self,
        env: &mut Env<'_, '_>,
        key: Key,
        number: u64,
        settings: &ShareSettings,
    ) -> Result<Option<i64>, Refusal> {
        let TopicPartitionId { topic_id, partition } = key.0;
        if env.image.topic_by_id(topic_id).is_none() {
            return Err((ErrorCode::UnknownTopicId, String::new()));
        }
        if env.image.partition(topic_id, partition).is_none() {
            return Err((ErrorCode::UnknownTopicOrPartition, String::new()));
        }
        let partition = self.open(env, &key)?;
        let Some(in_flight) = &partition.in_flight else {
            partition.waiting.insert(number);
            return Ok(None);
        };
        if partition.reader.is_some() {
            partition.blocked.insert(number);
            return Ok(None);
        }
        if !in_flight.has_room(settings.partition_max_record_locks) {
            partition.waiting.insert(number);
            return Ok(None);
        }
        partition.reader = Some(number);
        partition.changes_at_read = partition.changes;
        Ok(Some(in_flight.next_offset()))
    }

    /// A partition of a request has an error, with which the request is complete.
    pub(super) fn fetch_failed(&mut self, number: u64, id: TopicPartitionId, refusal: &Refusal) {
        let Some(operation) = self.operations.get_mut(&number) else { return };
        let Some(fetch) = operation.fetch.as_mut().filter(|fetch| !fetch.is_done) else { return };
        if let Some((_, result @ None)) = fetch.reads.get_mut(&id) {
            *result = Some(Err(refusal.0));
        }
        let failed = ShareFetchedPartition {
            partition: id.partition,
            error_code: refusal.0.code(),
            error_message: Some(refusal.1.clone()).filter(|message| !message.is_empty()),
            ..ShareFetchedPartition::default()
        };
        operation.fetched.insert(id, failed);
        self.woken.insert(number);
    }

    pub(super) fn read_done(
        &mut self,
        env: &mut Env<'_, '_>,
        tag: u64,
        result: &Result<InternalRead, ErrorCode>,
    ) {
        let Some((number, id)) = self.reads.remove(&tag) else { return };
        let operation = self.operations.get_mut(&number);
        let Some(fetch) = operation.and_then(|operation| operation.fetch.as_mut()) else { return };
        if let Some((_, found @ None)) = fetch.reads.get_mut(&id) {
            *found = Some(result.clone());
        }
        if fetch.reads.values().all(|(_, found)| found.is_some()) {
            self.all_read(env, number);
        }
    }

    /// Everything is read: locks the records for the member if they are enough, or waits for more.
    fn all_read(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let now_ms = env.ctx.now.mono_ms();
        let Some(operation) = self.operations.get_mut(&number) else { return };
        let (group, member) = (operation.session.0.clone(), operation.member.clone());
        let Some(fetch) = &mut operation.fetch else { return };
        let reads = std::mem::take(&mut fetch.reads);
        let is_expired = fetch.deadline_ms <= now_ms;
        let found = reads.values().filter_map(|(_, found)| found.as_ref()?.as_ref().ok());
        let bytes: usize = found.clone().flat_map(|read| &read.batches).map(Bytes::len).sum();
        let has_more = found.clone().any(|read| read.next_offset < read.high_watermark);
        let is_enough = bytes > 0 && (bytes >= fetch.min_bytes || has_more || is_expired);
        let (mut left, batch_size, is_strict) =
            (fetch.max_records, fetch.batch_size, fetch.is_strict);
        let mut must_read_again = std::mem::take(&mut fetch.must_read_again);
        for (id, (from, found)) in reads {
            let key = (id, group.clone());
            match found {
                Some(Ok(read)) if is_enough && left > 0 => {
                    let wants = Wants { member: &member, from, left, batch_size, is_strict };
                    if let Some(fetched) = self.lock_records(env, &key, &read, &wants) {
                        left -= fetched.acquired.iter().map(length).sum::<i64>();
                        self.add_fetched(number, id, fetched);
                    }
                }
                Some(Err(ErrorCode::OffsetOutOfRange)) => {
                    must_read_again |= self.move_start(env, &key);
                }
                Some(Err(error)) => self.fetch_failed(number, id, &(error, String::new())),
                _ => {}
            }
            must_read_again |= self.end_read(&key, number);
        }
        let Some(operation) = self.operations.get_mut(&number) else { return };
        let is_complete = is_expired || !operation.fetched.is_empty();
        if let Some(fetch) = &mut operation.fetch {
            fetch.is_done |= is_complete;
        }
        if is_complete || must_read_again {
            self.woken.insert(number);
        }
    }

    fn add_fetched(&mut self, number: u64, id: TopicPartitionId, fetched: ShareFetchedPartition) {
        if let Some(operation) = self.operations.get_mut(&number) {
            operation.fetched.insert(id, fetched);
        }
    }

    /// Another request can read the partition. Returns whether there may be more records than this
    /// one has found.
    fn end_read(&mut self, key: &Key, number: u64) -> bool {
        let Some(partition) = self.partitions.get_mut(key) else { return false };
        if partition.reader.take_if(|reader| *reader == number).is_none() {
            return false;
        }
        self.woken.append(&mut partition.blocked);
        partition.waiting.insert(number);
        partition.changes != partition.changes_at_read
    }

    /// A request no longer exists.
    pub(super) fn release_readers(&mut self, number: u64) {
        let read = |partition: &super::SharePartition| partition.reader == Some(number);
        let keys: Vec<Key> = self
            .partitions
            .iter()
            .filter(|(_, partition)| read(partition))
            .map(|(key, _)| key.clone())
            .collect();
        for key in keys {
            self.end_read(&key, number);
        }
    }

    /// Records before the log start offset were deleted. Returns whether the group continues at
    /// another offset now.
    fn move_start(&mut self, env: &Env<'_, '_>, key: &Key) -> bool {
        let start = env.replicas.log_start_offset(key.0.topic_id, key.0.partition);
        let partition = self.partitions.get_mut(key);
        let in_flight = partition.and_then(|partition| partition.in_flight.as_mut());
        let (Some(start), Some(in_flight)) = (start, in_flight) else { return false };
        let is_behind = in_flight.next_offset() < start;
        in_flight.move_start(start);
        is_behind
    }

    fn lock_records(
        &mut self,
        env: &mut Env<'_, '_>,
        key: &Key,
        read: &InternalRead,
        wants: &Wants<'_>,
    ) -> Option<ShareFetchedPartition> {
        let settings = env.settings(&key.1);
        let partition = self.partitions.get_mut(key)?;
        let in_flight = partition.in_flight.as_mut()?;
        let batches = batches_of(&read.batches);
        let ranges: Vec<(i64, i64)> = batches.iter().map(|batch| batch.offsets).collect();
        let wanted = Wanted {
            member: wants.member,
            due_ms: env.ctx.now.mono_ms() + settings.record_lock_duration_ms,
            from: wants.from,
            batches: &ranges,
            records_max: wants.left,
            is_strict: wants.is_strict,
            batch_size: wants.batch_size,
            limit: settings.delivery_count_limit,
            locks_max: settings.partition_max_record_locks,
        };
        let mut acquired = in_flight.acquire(&wanted);
        if settings.read_committed {
            let aborted = aborted(env, key.0, &batches);
            acquired = in_flight.without(acquired, &aborted);
            // There may be records after those that were aborted.
            partition.changes +=
                u64::from(acquired.is_empty() && in_flight.next_offset() != wants.from);
        }
        self.watch_locks(key);
        let (first, last) = (acquired.first()?.first_offset, acquired.last()?.last_offset);
        let is_part = |batch: &&BatchParts| batch.offsets.1 >= first && batch.offsets.0 <= last;
        let records = batches.iter().filter(is_part).flat_map(|batch| batch.parts.clone());
        Some(ShareFetchedPartition {
            partition: key.0.partition,
            records: Records(records.collect()),
            acquired,
            ..ShareFetchedPartition::default()
        })
    }
}

/// What one request can still get.
struct Wants<'a> {
    member: &'a Arc<str>,
    from: i64,
    left: i64,
    batch_size: i64,
    is_strict: bool,
}

fn length(acquired: &AcquiredRecords) -> i64 {
    acquired.last_offset - acquired.first_offset + 1
}

/// The aborted batches, by their offsets.
fn aborted(env: &Env<'_, '_>, id: TopicPartitionId, batches: &[BatchParts]) -> Vec<(i64, i64)> {
    let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return Vec::new() };
    let aborted = env.replicas.aborted_transactions(id, first.offsets.0..last.offsets.1 + 1);
    let is_aborted = |batch: &&BatchParts| {
        aborted.iter().any(|transaction| {
            batch.producer_id == Some(transaction.producer_id)
                && (transaction.first_offset..transaction.last_offset).contains(&batch.offsets.0)
        })
    };
    batches.iter().filter(is_aborted).map(|batch| batch.offsets).collect()
}

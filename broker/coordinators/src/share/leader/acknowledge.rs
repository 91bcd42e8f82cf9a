//! Acknowledgements, the writes of their results, and the release of records that their member does
//! not process.

use metadata::defect::Defect;
use metadata::image::{MetadataImage, TopicPartitionId};
use request::Context;
use wire::error::ErrorCode;
use wire::share_messages::{AcknowledgedTopic, AcknowledgementBatch};

use super::in_flight::are_valid;
use super::sessions::SessionKey;
use super::{Env, Key, PendingRequest, Refusal, ShareLeader, of_coordinator};
use crate::share::persister::StateRequest;
use crate::share::settings::ShareSettings;

/// The first version in which locks can be renewed, with acknowledgements of type 4.
const WITH_RENEWAL: i16 = 2;

impl ShareLeader {
    /// Applies the acknowledgements of a request. Their results follow, some of them later.
    pub(super) fn acknowledge(
        &mut self,
        env: &mut Env<'_, '_>,
        number: u64,
        topics: &[AcknowledgedTopic],
        renews: bool,
    ) {
        let partitions = || topics.iter().flat_map(|topic| &topic.partitions);
        // As in Kafka, partitions without acknowledgements have a result only beside others.
        let has_others = partitions().any(|partition| !partition.batches.is_empty());
        for topic in topics {
            for acknowledged in &topic.partitions {
                let id = TopicPartitionId {
                    topic_id: topic.topic_id,
                    partition: acknowledged.partition,
                };
                match self.acknowledge_partition(env, number, id, &acknowledged.batches, renews) {
                    Ok(false) if !has_others => {}
                    Ok(true) => {}
                    Ok(false) => self.set_result(number, id, Ok(())),
                    Err(refusal) => self.set_result(number, id, Err(refusal)),
                }
            }
        }
    }

    fn set_result(&mut self, number: u64, id: TopicPartitionId, result: Result<(), Refusal>) {
        if let Some(operation) = self.operations.get_mut(&number) {
            operation.acknowledged.insert(id, result);
        }
    }

    /// Returns whether the result has to be stored first.
    fn acknowledge_partition(
        &mut self,
        env: &mut Env<'_, '_>,
        number: u64,
        id: TopicPartitionId,
        batches: &[AcknowledgementBatch],
        renews: bool,
    ) -> Result<bool, Refusal> {
        let refuse = |error: ErrorCode| Err((error, String::new()));
        let Some(operation) = self.operations.get_mut(&number) else { return Ok(false) };
        if env.image.topic_by_id(id.topic_id).is_none() {
            return refuse(ErrorCode::UnknownTopicId);
        }
        let with_renewal = operation.requester.head.api_version >= WITH_RENEWAL;
        if !are_valid(batches, if with_renewal { 4 } else { 3 }, renews) {
            return refuse(ErrorCode::InvalidRequest);
        }
        if env.image.partition(id.topic_id, id.partition).is_none() {
            return refuse(ErrorCode::UnknownTopicOrPartition);
        }
        if batches.is_empty() {
            return Ok(false);
        }
        let key = (id, operation.session.0.clone());
        let settings = env.settings(&key.1);
        if renews && !settings.renew_acknowledge_enable {
            let message = "Renewing acquisition locks is not enabled for the group.";
            return Err((ErrorCode::InvalidRecordState, message.to_owned()));
        }
        let partition = self.partitions.get_mut(&key);
        let Some(partition) = partition else { return refuse(ErrorCode::UnknownTopicOrPartition) };
        let write = partition.next_write();
        let Some(in_flight) = &mut partition.in_flight else {
            return refuse(ErrorCode::InvalidRecordState);
        };
        let due_ms = env.ctx.now.mono_ms() + settings.record_lock_duration_ms;
        let limits = (due_ms, settings.delivery_count_limit);
        let changes = in_flight.acknowledge(&operation.member, batches, write, limits)?;
        let waits = !changes.is_empty()
            && !env.ctx.config.highwater_defects.has(Defect::AcceptedBeforeStored);
        operation.unstored += usize::from(waits);
        partition.store(changes, waits.then_some(number));
        self.write(env.ctx, &key);
        self.watch_locks(&key);
        Ok(waits)
    }

    /// Begins the next write if there is something to write.
    fn write(&mut self, ctx: &Context<'_>, key: &Key) {
        let Some(partition) = self.partitions.get_mut(key) else { return };
        if let Some((write, written)) = partition.begin_write(key.0.partition) {
            self.submit(
                ctx.now.mono_ms(),
                key,
                StateRequest::Write(written),
                PendingRequest::Write(write),
            );
        }
    }

    /// A write has succeeded or failed.
    pub(super) fn stored(
        &mut self,
        env: &mut Env<'_, '_>,
        key: &Key,
        write: u64,
        result: Result<(), Refusal>,
    ) {
        let limit = env.settings(&key.1).delivery_count_limit;
        let Some(partition) = self.partitions.get_mut(key) else { return };
        if let Some(in_flight) = &mut partition.in_flight {
            in_flight.written(write, result.is_ok(), env.ctx.now.mono_ms(), limit);
        }
        let result = result.map_err(of_coordinator);
        for number in partition.end_write(write) {
            self.acknowledged(number, key.0, result.clone());
        }
        // Another leader has the partition, or the group's state was deleted or initialized again.
        if let Err(refusal) = &result
            && matches!(
                refusal.0,
                ErrorCode::NotLeaderOrFollower
                    | ErrorCode::GroupIdNotFound
                    | ErrorCode::UnknownTopicOrPartition
            )
        {
            return self.drop_partition(key, refusal);
        }
        self.write(env.ctx, key);
        self.watch_locks(key);
        self.wake_partition(key);
        self.drop_unused(&key.1);
    }

    /// The result of an acknowledgement that was stored, or could not be.
    pub(super) fn acknowledged(
        &mut self,
        number: u64,
        id: TopicPartitionId,
        result: Result<(), Refusal>,
    ) {
        let Some(operation) = self.operations.get_mut(&number) else { return };
        operation.acknowledged.insert(id, result);
        operation.unstored -= 1;
        self.woken.insert(number);
    }

    /// Ends a session, if there is one. The records that the member has are released.
    pub(super) fn close_session(
        &mut self,
        ctx: &mut Context<'_>,
        image: &MetadataImage,
        session: &SessionKey,
    ) {
        let Some(closed) = self.sessions.close(session) else { return };
        // A request on another connection may still wait. Nothing would release its records, and
        // it would load the partitions again that `drop_unused` forgets.
        for (number, operation) in &mut self.operations {
            if let Some(fetch) = operation.fetch.as_mut().filter(|_| operation.session == *session)
            {
                cov_mark::hit!(share_fetch_outlives_its_session);
                fetch.cancel();
                self.woken.insert(*number);
            }
        }
        let (group, member) = session;
        let limit = ShareSettings::of(image, ctx.config, group).delivery_count_limit;
        // Also in partitions that the session has forgotten, or that only an earlier session of the
        // member had.
        let of_group = self.partitions.keys().filter(|(_, of)| of == group);
        for key in of_group.cloned().collect::<Vec<_>>() {
            let Some(partition) = self.partitions.get_mut(&key) else { continue };
            let write = partition.next_write();
            let Some(in_flight) = &mut partition.in_flight else { continue };
            let changes = in_flight.release(member, write, limit);
            if !changes.is_empty() && !closed.partitions.contains(&key.0) {
                cov_mark::hit!(lock_outside_the_closed_share_session);
            }
            partition.store(changes, None);
            self.write(ctx, &key);
        }
        self.drop_unused(group);
    }

    /// Forgets the share partitions of a group without sessions here: an administrator may change
    /// their offsets now.
    pub(super) fn drop_unused(&mut self, group: &str) {
        if !self.sessions.has_group(group) {
            self.partitions.retain(|(_, of), partition| {
                of != group || partition.is_writing() || partition.in_flight.is_none()
            });
        }
    }

    /// Releases records whose locks have expired.
    pub(super) fn expire_locks(&mut self, env: &mut Env<'_, '_>, now_ms: u64) {
        while self.locks.first().is_some_and(|(due_ms, _)| *due_ms <= now_ms)
            && let Some((_, key)) = self.locks.pop_first()
        {
            let limit = env.settings(&key.1).delivery_count_limit;
            let Some(partition) = self.partitions.get_mut(&key) else { continue };
            let Some(in_flight) = &mut partition.in_flight else { continue };
            if env.ctx.config.highwater_defects.has(Defect::ExpiryWhileStored) {
                in_flight.forget_writes(now_ms);
            }
            let changes = in_flight.expire(now_ms, limit);
            if !changes.is_empty() {
                partition.store(changes, None);
                self.write(env.ctx, &key);
                self.wake_partition(&key);
            }
            self.watch_locks(&key);
        }
    }

    /// Makes the next expiry of a lock due. An earlier time that no longer applies costs one check.
    pub(super) fn watch_locks(&mut self, key: &Key) {
        let in_flight = self.partitions.get(key).and_then(|partition| partition.in_flight.as_ref());
        if let Some(due_ms) = in_flight.and_then(|in_flight| in_flight.next_expiry_ms()) {
            self.locks.insert((due_ms, key.clone()));
        }
    }
}

//! Writes records to `__consumer_offsets` and applies their effect when they are committed.
//!
//! Effects are applied in log order. A waiting client gets one response: when the record is committed, when it is rejected, or after a
//! timeout. A record can still be committed after its timeout. Its effect then comes late, but before that of any later record.

use std::collections::BTreeMap;

use bytes::Bytes;
use wire::batch::{Batch, BatchBuilder, Compression, Producer, RecordHeader};
use wire::consumer_groups::ConsumerRecord;
use wire::consumer_offsets::{GroupKey, GroupMetadataValue, OffsetCommitValue};
use wire::error::ErrorCode;
use wire::messages::{OffsetCommitResponse, OffsetDeleteResponse};
use wire::share_groups::ShareGroupRecord;
use wire::streams_groups::StreamsRecord;

use super::consumer::{Answer, answer_members};
use super::describe::DeletionItem;
use super::share::Then;
use super::state::Group;
use super::timers::TimerKind;
use super::transactions::answer_commit;
use super::{GroupCoordinator, streams};
use crate::context::{Context, Severity, TopicPartitionId};
use crate::coordinator::{BATCH_BYTES, CoordinatorLog, Requester, error_of_append, next_part};
use crate::defect::Defect;

/// The key and value of a record; `None` is a tombstone.
pub(super) type RecordToWrite = (GroupKey, Option<Bytes>);

/// Records to write in one batch.
pub(super) struct WriteRequest {
    pub shard: TopicPartitionId,
    pub group: String,
    pub records: Vec<RecordToWrite>,
    /// Writes them in the open transaction of this producer.
    pub producer: Option<Producer>,
    pub purpose: WritePurpose,
}

impl WriteRequest {
    /// Stores the group's current state.
    pub fn group(
        shard: TopicPartitionId,
        group: &Group,
        wall_ms: i64,
        purpose: WritePurpose,
    ) -> WriteRequest {
        let (key, value) = group.record(wall_ms);
        let records = vec![(key, Some(value.encode()))];
        WriteRequest { shard, group: group.id.clone(), records, producer: None, purpose }
    }
}

/// Why records are written, which determines their effect when they are committed or fail.
#[derive(Debug)]
pub(super) enum WritePurpose {
    /// The last member left the group.
    GroupEmptied,
    Assignment {
        generation: i32,
        assignments: BTreeMap<String, Bytes>,
    },
    StaticMemberReplaced {
        old: String,
        new: String,
        old_protocols: Vec<(String, Bytes)>,
        old_timeouts: (u64, u64),
        old_leader: Option<String>,
        skip_assignment: bool,
    },
    OffsetCommit {
        offsets: Vec<((String, i32), OffsetCommitValue)>,
        /// The producer id: the offsets take effect with its transaction.
        transaction: Option<i64>,
        /// Partitions without an error in this response are those that are written.
        response: OffsetCommitResponse,
        requester: Requester,
    },
    /// An administrator deletes the group with these offsets.
    GroupDeletion {
        offsets: Vec<(String, i32)>,
        item: DeletionItem,
    },
    /// Changes a consumer group.
    ConsumerGroup {
        records: Vec<ConsumerRecord>,
        /// Sent when the records are committed.
        answers: Vec<(Requester, Answer)>,
        /// The version of the topics that the records take into account.
        topics_version: Option<u64>,
    },
    /// Changes a streams group.
    StreamsGroup {
        records: Vec<StreamsRecord>,
        answers: Vec<streams::Answer>,
    },
    /// Changes a share group.
    ShareGroup {
        records: Vec<ShareGroupRecord>,
        then: Vec<Then>,
    },
    /// Only members with the classic protocol are left in a consumer group, or none.
    BecomeClassic(GroupMetadataValue),
    /// Deletes expired offsets or those of a deleted topic; with `all`, the group too.
    Expiry {
        offsets: Vec<(String, i32)>,
        all: bool,
    },
    /// An administrator deletes offsets.
    OffsetDeletion {
        offsets: Vec<(String, i32)>,
        response: OffsetDeleteResponse,
        requester: Requester,
    },
    /// Repeats the current state, so that the records before can be deleted.
    Snapshot,
}

/// An append that is not known to be committed.
#[derive(Debug)]
pub(super) struct PendingWrite {
    pub group: String,
    pub purpose: WritePurpose,
    /// The offset of the first record.
    pub offset: i64,
    /// The client has received an error, because the outcome was unknown at the timeout.
    pub answered: bool,
}

impl PendingWrite {
    /// Tombstones whose outcome was unknown at the timeout.
    pub fn is_late_expiry(&self) -> bool {
        self.answered && matches!(self.purpose, WritePurpose::Expiry { .. })
    }
}

/// The batches of a write. Only deletions can have several: each tombstone has an effect of its own.
fn encoded(wall_ms: i64, write_request: &WriteRequest) -> Vec<Batch> {
    if write_request.purpose.deletes() {
        return batches(wall_ms, &write_request.records, &[]);
    }
    let mut builder = BatchBuilder::new(Compression::None);
    if let Some(producer) = write_request.producer {
        builder = builder.producer(producer).transactional();
    }
    for (key, value) in &write_request.records {
        builder.append(wall_ms, Some(&key.encode()), value.as_deref(), &[]);
    }
    vec![Batch::new(builder.build(0, -1)).expect("a new batch is valid")]
}

/// Independent records with these headers, in as many batches as they need.
pub(super) fn batches(
    wall_ms: i64,
    records: &[RecordToWrite],
    headers: &[RecordHeader],
) -> Vec<Batch> {
    let mut records = records.iter().map(|(key, value)| (key.encode(), value)).peekable();
    let mut batches = Vec::new();
    while records.peek().is_some() {
        let part = next_part(&mut records, BATCH_BYTES, |(key, value)| {
            key.len() + value.as_ref().map_or(0, Bytes::len)
        });
        let mut builder = BatchBuilder::new(Compression::None);
        for (key, value) in part {
            builder.append(wall_ms, Some(&key), value.as_deref(), headers);
        }
        batches.push(Batch::new(builder.build(0, -1)).expect("a new batch is valid"));
    }
    batches
}

impl GroupCoordinator {
    /// Writes the records requested in this step, and those that follow from them.
    pub(super) fn process_write_requests(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
    ) {
        while !self.write_requests.is_empty() {
            for write_request in std::mem::take(&mut self.write_requests) {
                self.write(ctx, log, write_request);
            }
        }
    }

    fn write(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        write_request: WriteRequest,
    ) {
        let batches = encoded(ctx.now.wall_ms, &write_request);
        let count = write_request.records.len();
        let tag = self.next_tag(write_request.shard);
        let timeout_ms = ctx.config.offsets_commit_timeout_ms;
        let mut write = PendingWrite {
            group: write_request.group,
            purpose: write_request.purpose,
            offset: -1,
            answered: false,
        };
        let appended = if self.shards.contains_key(&write_request.shard) {
            log.append(ctx, write_request.shard, batches, timeout_ms, tag)
        } else {
            Err(ErrorCode::NotLeaderOrFollower)
        };
        let defects = &ctx.config.highwater_defects;
        let early = match write.purpose {
            WritePurpose::OffsetCommit { .. } => defects.has(Defect::OffsetCommitBeforeIsr),
            WritePurpose::ConsumerGroup { .. } => defects.has(Defect::HeartbeatBeforeCommit),
            _ => false,
        };
        if appended.is_ok() && ctx.config.highwater_defects.has(Defect::OffsetVisibleBeforeCommit) {
            self.apply_offsets(ctx, write_request.shard, &write);
        }
        if let Ok(offset) = appended {
            self.consumer_records_appended(ctx, write_request.shard, &write);
            self.share_records_appended(ctx, write_request.shard, &write);
            self.streams_records_appended(ctx, write_request.shard, &write);
            self.count_records(ctx, write_request.shard, count, offset);
        }
        match appended {
            Ok(_) if early => {
                self.tags.remove(&tag);
                self.finish(ctx, write_request.shard, write, Ok(()));
            }
            Ok(offset) => {
                write.offset = offset;
                if let Some(shard) = self.shards.get_mut(&write_request.shard) {
                    shard.writes.insert(tag, write);
                }
            }
            Err(error) => {
                self.tags.remove(&tag);
                let error = write.purpose.error_of_append(error);
                self.finish(ctx, write_request.shard, write, Err(error));
            }
        }
    }

    /// Handles the result of an append.
    pub(super) fn append_done(
        &mut self,
        ctx: &mut Context<'_>,
        tag: u64,
        result: Result<i64, ErrorCode>,
    ) {
        let Some(shard_id) = self.tags.get(&tag).copied() else { return };
        let Some(shard) = self.shards.get_mut(&shard_id) else { return };
        let committed = match result {
            // The records are committed, although the ISR had become too small.
            Err(ErrorCode::NotEnoughReplicasAfterAppend) | Ok(_) => true,
            Err(_) => false,
        };
        if !committed {
            let Some(write) = shard.writes.get_mut(&tag) else { return };
            let PendingWrite { group, purpose, offset, answered } = write;
            let error = result.err().unwrap_or(ErrorCode::UnknownServerError);
            let error = purpose.error_of_append(error);
            let offset = *offset;
            if !std::mem::replace(answered, true) {
                let repeated = match purpose {
                    WritePurpose::Expiry { offsets, .. } => offsets.clone(),
                    _ => Vec::new(),
                };
                let (group, purpose) = (group.clone(), purpose.for_failure());
                match purpose {
                    Some(purpose) => {
                        let write = PendingWrite { group, purpose, offset, answered: false };
                        self.finish(ctx, shard_id, write, Err(error));
                    }
                    None => ctx.log_line(
                        Severity::Warn,
                        format!("a record of group {group} was not committed within offsets.commit.timeout.ms: {error}"),
                    ),
                }
                if !repeated.is_empty() {
                    self.retry_tombstones(ctx, shard_id, &repeated);
                }
            }
            return;
        }
        self.tags.remove(&tag);
        // All earlier appends are committed too.
        let later = shard.writes.split_off(&(tag + 1));
        for (other, write) in std::mem::replace(&mut shard.writes, later) {
            let error = result.err().filter(|_| other == tag);
            let outcome = error.map_or(Ok(()), |error| Err(write.purpose.error_of_append(error)));
            if outcome.is_err() && !write.answered {
                self.apply_committed(ctx, shard_id, &write);
            }
            self.finish(ctx, shard_id, write, outcome);
        }
    }

    fn apply_committed(
        &mut self,
        ctx: &Context<'_>,
        shard: TopicPartitionId,
        write: &PendingWrite,
    ) {
        self.apply_offsets(ctx, shard, write);
        self.consumer_records_committed(shard, write);
        self.share_records_committed(shard, write);
        self.streams_records_committed(shard, write);
    }

    /// Applies committed offsets, even if the client gets an error.
    fn apply_offsets(&mut self, ctx: &Context<'_>, shard: TopicPartitionId, write: &PendingWrite) {
        let WritePurpose::OffsetCommit { offsets, transaction, .. } = &write.purpose else {
            return;
        };
        let Some(shard) = self.shards.get_mut(&shard) else { return };
        if let Some(producer_id) = transaction {
            let offsets = offsets.iter().cloned();
            shard.open_transactions.add(*producer_id, write.offset, &write.group, offsets);
            return;
        }
        let wall_ms = ctx.now.wall_ms;
        let group = shard
            .groups
            .entry(write.group.clone())
            .or_insert_with(|| Group::new(&write.group, wall_ms));
        for (of, value) in offsets {
            shard.open_transactions.replace_offset(&write.group, of);
            group.offsets.insert(of.clone(), value.clone());
        }
    }

    /// Applies the effect of a write and answers the client.
    fn finish(
        &mut self,
        ctx: &mut Context<'_>,
        shard: TopicPartitionId,
        write: PendingWrite,
        result: Result<(), ErrorCode>,
    ) {
        if result.is_ok() {
            self.apply_committed(ctx, shard, &write);
        }
        let PendingWrite { group, purpose, answered, .. } = write;
        match purpose {
            WritePurpose::OffsetCommit { mut response, requester, .. } if !answered => {
                if let Err(error) = result {
                    super::offsets::fail(&mut response, error);
                }
                answer_commit(ctx, &requester, &response);
            }
            WritePurpose::OffsetCommit { .. } => {}
            WritePurpose::ConsumerGroup { answers, .. } => answer_members(ctx, answers, result),
            WritePurpose::StreamsGroup { answers, .. } => {
                streams::answer_members(ctx, answers, result);
            }
            WritePurpose::ShareGroup { then, .. } => {
                self.follow(ctx, Some(shard), &group, then, result);
            }
            WritePurpose::GroupDeletion { offsets, item } => {
                if result.is_ok() {
                    self.expired(shard, &group, &offsets, false);
                }
                self.deleted(ctx, shard, &group, item, result, answered);
            }
            WritePurpose::Expiry { offsets, all } => match result {
                Ok(()) => self.expired(shard, &group, &offsets, all),
                Err(_) => self.retry_tombstones(ctx, shard, &offsets),
            },
            WritePurpose::OffsetDeletion { offsets, response, requester } => {
                if result.is_ok() {
                    self.expired(shard, &group, &offsets, false);
                }
                if !answered {
                    let code = result.err().unwrap_or(ErrorCode::None).code();
                    requester.answer(ctx, &response.with_error_code(code));
                }
            }
            WritePurpose::GroupEmptied => {
                if let Err(error) = result {
                    ctx.log_line(
                        Severity::Warn,
                        format!("cannot store that group {group} is empty: {error}"),
                    );
                }
            }
            WritePurpose::BecomeClassic(_) => {
                if let Err(error) = result {
                    let line = format!("cannot store that group {group} is a classic one: {error}");
                    ctx.log_line(Severity::Warn, line);
                }
            }
            WritePurpose::Assignment { generation, assignments } => {
                self.with_group(ctx, shard, &group, |group, env| {
                    group.assigned(env, generation, &assignments, result);
                });
            }
            WritePurpose::Snapshot => {
                self.timers.set(ctx.now.mono_ms(), shard, "", TimerKind::ContinueSnapshot);
            }
            replaced @ WritePurpose::StaticMemberReplaced { .. } => {
                self.with_group(ctx, shard, &group, |group, env| {
                    group.static_replaced(env, replaced, result);
                });
            }
        }
    }

    /// Fails pending writes after this broker lost the partition: it can no longer determine their outcome.
    pub(super) fn fail_writes(
        &mut self,
        ctx: &mut Context<'_>,
        writes: BTreeMap<u64, PendingWrite>,
    ) {
        for (tag, write) in writes {
            self.tags.remove(&tag);
            if write.answered {
                continue;
            }
            match write.purpose {
                WritePurpose::OffsetCommit { mut response, requester, .. } => {
                    if !ctx.config.highwater_defects.has(Defect::PendingCommitConfirmed) {
                        super::offsets::fail(&mut response, ErrorCode::NotCoordinator);
                    }
                    answer_commit(ctx, &requester, &response);
                }
                WritePurpose::ConsumerGroup { answers, .. } => {
                    answer_members(ctx, answers, Err(ErrorCode::NotCoordinator));
                }
                WritePurpose::StreamsGroup { answers, .. } => {
                    streams::answer_members(ctx, answers, Err(ErrorCode::NotCoordinator));
                }
                WritePurpose::ShareGroup { then, .. } => {
                    self.follow(ctx, None, &write.group, then, Err(ErrorCode::NotCoordinator));
                }
                WritePurpose::GroupDeletion { item, .. } => {
                    self.complete_deletion(ctx, item, ErrorCode::NotCoordinator);
                }
                WritePurpose::OffsetDeletion { response, requester, .. } => {
                    let code = ErrorCode::NotCoordinator.code();
                    requester.answer(ctx, &response.with_error_code(code));
                }
                // The members' pending requests are answered when the group is unloaded.
                WritePurpose::GroupEmptied
                | WritePurpose::BecomeClassic(_)
                | WritePurpose::Assignment { .. }
                | WritePurpose::StaticMemberReplaced { .. }
                | WritePurpose::Expiry { .. }
                | WritePurpose::Snapshot => {}
            }
        }
    }
}

impl WritePurpose {
    fn deletes(&self) -> bool {
        matches!(
            self,
            WritePurpose::Expiry { .. }
                | WritePurpose::GroupDeletion { .. }
                | WritePurpose::OffsetDeletion { .. }
        )
    }

    /// The error for a client whose records could not be appended. Only commits of offsets have their own for too many records.
    fn error_of_append(&self, error: ErrorCode) -> ErrorCode {
        match (self, error) {
            (
                WritePurpose::OffsetCommit { .. },
                ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge,
            ) => ErrorCode::InvalidCommitOffsetSize,
            _ => error_of_append(error),
        }
    }

    /// What to do when a write timed out but may still be committed: the part that answers the client. The part that changes the
    /// group's state stays with the write.
    fn for_failure(&mut self) -> Option<WritePurpose> {
        match self {
            WritePurpose::OffsetCommit { transaction, response, requester, .. } => {
                Some(WritePurpose::OffsetCommit {
                    offsets: Vec::new(),
                    transaction: *transaction,
                    response: response.clone(),
                    requester: requester.clone(),
                })
            }
            WritePurpose::ConsumerGroup { answers, .. } => {
                let answers = std::mem::take(answers);
                let (records, topics_version) = (Vec::new(), None);
                Some(WritePurpose::ConsumerGroup { records, answers, topics_version })
            }
            WritePurpose::StreamsGroup { answers, .. } => {
                let (records, answers) = (Vec::new(), std::mem::take(answers));
                Some(WritePurpose::StreamsGroup { records, answers })
            }
            WritePurpose::ShareGroup { then, .. } => {
                let (records, then) = (Vec::new(), std::mem::take(then));
                Some(WritePurpose::ShareGroup { records, then })
            }
            WritePurpose::GroupDeletion { item, .. } => {
                Some(WritePurpose::GroupDeletion { offsets: Vec::new(), item: *item })
            }
            WritePurpose::OffsetDeletion { response, requester, .. } => {
                Some(WritePurpose::OffsetDeletion {
                    offsets: Vec::new(),
                    response: response.clone(),
                    requester: requester.clone(),
                })
            }
            WritePurpose::Assignment { generation, assignments } => {
                let assignments = std::mem::take(assignments);
                Some(WritePurpose::Assignment { generation: *generation, assignments })
            }
            WritePurpose::StaticMemberReplaced {
                old,
                new,
                old_protocols,
                old_timeouts,
                old_leader,
                skip_assignment,
            } => Some(WritePurpose::StaticMemberReplaced {
                old: old.clone(),
                new: new.clone(),
                old_protocols: std::mem::take(old_protocols),
                old_timeouts: *old_timeouts,
                old_leader: old_leader.clone(),
                skip_assignment: *skip_assignment,
            }),
            WritePurpose::GroupEmptied
            | WritePurpose::BecomeClassic(_)
            | WritePurpose::Expiry { .. }
            | WritePurpose::Snapshot => None,
        }
    }
}

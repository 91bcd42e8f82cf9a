//! Writes records to `__transaction_state`, and applies them when they are committed.
//!
//! A change has no time limit: until its record is committed or this broker loses the partition, nothing else can change the transaction,
//! so the state in memory never differs from the log. A client that no longer waits sends its request again.

use wire::batch::{Batch, BatchBuilder, Compression};
use wire::error::ErrorCode;
use wire::transaction_state::{TransactionValue, encode_key};

use super::requests::PartitionsAnswer;
use super::state::{Change, Transaction};
use super::{Env, TransactionCoordinator};
use crate::context::TopicPartitionId;
use crate::coordinator::{Requester, error_of_append};
use crate::defect::Defect;

/// Longer than any process runs, so that an append ends only with its commit or with the leadership.
pub(super) const NO_TIMEOUT_MS: u64 = 1 << 42;

/// What follows when a change is committed.
#[derive(Debug)]
pub(super) enum Then {
    /// The producer gets its id and epoch.
    Initialize(Requester),
    AddPartitions(PartitionsAnswer),
    /// The markers are sent. A client that ended its transaction gets an answer ([`super::waiting_ends`]).
    End(Option<Requester>),
    /// The markers are sent. The client that wants to replace the producer has to wait for them.
    Fence(Requester),
    Complete,
}

/// Records that are not known to be committed.
#[derive(Debug)]
pub(super) struct Write {
    pub shard: TopicPartitionId,
    /// The offset of the first record.
    pub offset: i64,
    pub purpose: Purpose,
}

#[derive(Debug)]
pub(super) enum Purpose {
    Change {
        id: String,
        change: Change,
        then: Then,
    },
    /// Deletes expired transactional ids.
    Expire(Vec<String>),
    /// Repeats current states, so that older records can be deleted.
    Move(Vec<String>),
}

impl TransactionCoordinator {
    /// Writes a change. If the result is an error, nothing was appended, and `then` has been answered with it.
    pub(super) fn change(
        &mut self,
        env: &mut Env<'_, '_>,
        shard: TopicPartitionId,
        id: &str,
        change: Change,
        then: Then,
    ) -> Result<(), ErrorCode> {
        let ids = [change.value.producer_id, change.value.next_producer_id];
        self.new_producer_id = self.new_producer_id.filter(|id| !ids.contains(id));
        let defects = &env.ctx.config.highwater_defects;
        let mut value = change.value.encode();
        if let (Then::Complete, true) = (&then, defects.has(Defect::CompleteKeepsPartitions))
            && let Some(transaction) = self.transaction_mut(shard, id)
        {
            let partitions = transaction.value.partitions.clone();
            value = TransactionValue { partitions, ..change.value.clone() }.encode();
        }
        let stays_pending = defects.has(Defect::FailedChangePending);
        let appended = self.append(env, shard, &[(id.to_owned(), Some(value))]);
        if let Some(transaction) = self.transaction_mut(shard, id) {
            transaction.is_changing |= appended.is_ok() || stays_pending;
        }
        match appended {
            Ok((tag, offset)) => {
                let purpose = Purpose::Change { id: id.to_owned(), change, then };
                self.writes.insert(tag, Write { shard, offset, purpose });
                Ok(())
            }
            Err(error) => {
                self.fail(env, then, error);
                Err(error)
            }
        }
    }

    fn transaction_mut(&mut self, shard: TopicPartitionId, id: &str) -> Option<&mut Transaction> {
        self.shards.get_mut(&shard)?.transactions.get_mut(id)
    }

    /// Appends one batch, and returns its tag and offset.
    pub(super) fn append(
        &mut self,
        env: &mut Env<'_, '_>,
        shard: TopicPartitionId,
        records: &[(String, Option<bytes::Bytes>)],
    ) -> Result<(u64, i64), ErrorCode> {
        let mut builder = BatchBuilder::new(Compression::None);
        for (id, value) in records {
            builder.append(env.ctx.now.wall_ms, Some(&encode_key(id)), value.as_deref(), &[]);
        }
        let batch = Batch::new(builder.build(0, -1)).expect("a new batch is valid");
        let tag = self.next_tag();
        let offset = env
            .log
            .append(env.ctx, shard, vec![batch], NO_TIMEOUT_MS, tag)
            .map_err(error_of_append)?;
        self.count_records(env, shard, records.len(), offset);
        Ok((tag, offset))
    }

    /// Handles the result of an append.
    pub(super) fn append_done(
        &mut self,
        env: &mut Env<'_, '_>,
        tag: u64,
        result: Result<i64, ErrorCode>,
    ) {
        let Some(Write { shard, offset, purpose }) = self.writes.remove(&tag) else { return };
        match result {
            // The records are committed, although the ISR had become too small.
            Ok(_) | Err(ErrorCode::NotEnoughReplicasAfterAppend) => {
                self.committed(env, shard, offset, purpose);
            }
            // This broker loses the partition, and with it everything that it knows about the transactions.
            Err(error) => {
                if let Purpose::Change { then, .. } = purpose {
                    self.fail(env, then, error_of_append(error));
                }
            }
        }
    }

    fn committed(
        &mut self,
        env: &mut Env<'_, '_>,
        shard_id: TopicPartitionId,
        offset: i64,
        purpose: Purpose,
    ) {
        let Some(shard) = self.shards.get_mut(&shard_id) else { return };
        match purpose {
            Purpose::Change { id, change, then } => {
                let Some(transaction) = shard.transactions.get_mut(&id) else { return };
                let is_older = change.value.last_update_ms < transaction.value.last_update_ms;
                if is_older && env.ctx.config.highwater_defects.has(Defect::OlderChangeIgnored) {
                    return;
                }
                transaction.apply(change, offset);
                self.follow_up(env, shard_id, &id, then);
            }
            Purpose::Expire(ids) => {
                for id in &ids {
                    shard.transactions.remove(id);
                }
                self.expire_ids_of(env, shard_id);
            }
            Purpose::Move(ids) => {
                for id in &ids {
                    if let Some(transaction) = shard.transactions.get_mut(id) {
                        transaction.record_offset = transaction.record_offset.max(offset);
                    }
                }
                self.continue_moving(env, shard_id);
            }
        }
    }

    fn follow_up(&mut self, env: &mut Env<'_, '_>, shard: TopicPartitionId, id: &str, then: Then) {
        let transaction = self.shards.get(&shard).and_then(|shard| shard.transactions.get(id));
        let Some(transaction) = transaction else { return };
        match then {
            Then::Initialize(requester) => {
                super::requests::initialized(env.ctx, &requester, &transaction.value);
            }
            Then::AddPartitions(answer) => self.partitions_added(env.ctx, answer, ErrorCode::None),
            Then::End(requester) => {
                // The producer continues with what it has after the transaction.
                let next = transaction.complete(env.ctx.now.wall_ms).value;
                if let Some(requester) = requester {
                    self.ends.add(env.ctx, id, requester, next);
                }
                self.start_markers(env, shard, id);
            }
            Then::Fence(requester) => {
                let error = ErrorCode::ConcurrentTransactions;
                super::requests::not_initialized(env.ctx, &requester, error);
                self.start_markers(env, shard, id);
            }
            Then::Complete => self.ends.answer(env.ctx, id),
        }
    }

    /// Answers a request whose change was not written, or whose outcome this broker cannot determine.
    pub(super) fn fail(&mut self, env: &mut Env<'_, '_>, then: Then, error: ErrorCode) {
        match then {
            Then::Initialize(requester) | Then::Fence(requester) => {
                super::requests::not_initialized(env.ctx, &requester, error);
            }
            Then::AddPartitions(answer) => self.partitions_added(env.ctx, answer, error),
            Then::End(Some(requester)) => super::requests::ended(env.ctx, &requester, Err(error)),
            Then::End(None) | Then::Complete => {}
        }
    }
}

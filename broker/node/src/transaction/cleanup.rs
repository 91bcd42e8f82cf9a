//! What the coordinator does by itself: it aborts transactions that are open too long, deletes transactional ids that are no longer used, and
//! removes superseded records of `__transaction_state`, which is not compacted.
//!
//! To remove superseded records, the coordinator writes the current state again of every transactional id whose record is before a certain
//! offset, and then deletes everything before that offset.

use bytes::Bytes;

use super::write::{Purpose, Then, Write};
use super::{Env, TransactionCoordinator};
use crate::context::{Severity, TopicPartitionId};
use crate::coordinator::next_part;
use crate::defect::Defect;

/// A partition with this many records for each transactional id is cleaned.
const RECORDS_PER_ID: u64 = 4;
/// Size of the batches that repeat states or delete ids, in bytes.
const PART_BYTES: usize = 64 << 10;
/// Size of a record without its key and value, at most.
const RECORD_BYTES: usize = 32;
const RETRY_MS: u64 = 500;

/// What a partition's log contains, and the cleaning that is in progress.
#[derive(Debug, Default)]
pub(super) struct LogContent {
    pub records: u64,
    /// Records that cannot be read are kept.
    pub is_damaged: bool,
    /// Records before this offset are being superseded.
    clean_before: Option<i64>,
}

/// The first of these records, as many as fit into a batch.
fn part(records: impl Iterator<Item = (String, Option<Bytes>)>) -> Vec<(String, Option<Bytes>)> {
    next_part(&mut records.peekable(), PART_BYTES, |(id, value)| {
        id.len() + value.as_ref().map_or(0, Bytes::len) + RECORD_BYTES
    })
}

impl TransactionCoordinator {
    /// Aborts the transactions that are open for longer than their timeout.
    pub(super) fn abort_timed_out(&mut self, env: &mut Env<'_, '_>) {
        let now_ms = env.ctx.now.wall_ms;
        let mut due = Vec::new();
        for (shard_id, shard) in &self.shards {
            let timed_out = shard
                .transactions
                .iter()
                .filter(|(_, transaction)| transaction.has_timed_out(now_ms));
            due.extend(timed_out.map(|(id, _)| (*shard_id, id.clone())));
        }
        for (shard, id) in due {
            let transaction = self.shards.get(&shard).and_then(|one| one.transactions.get(&id));
            let change = transaction.map(|one| one.fence(self.new_producer_id, now_ms));
            // If there is no change, or it cannot be written now, the next check tries again.
            let Some(Ok(mut change)) = change else { continue };
            if env.ctx.config.highwater_defects.has(Defect::TimeoutKeepsEpoch) {
                change.value.producer_epoch -= 1;
                change.value.client_version = 0;
            }
            let line =
                format!("aborting the transaction of {id}: it is open for longer than its timeout");
            env.ctx.log_line(Severity::Info, line);
            let _ = self.change(env, shard, &id, change, Then::End(None));
        }
    }

    /// Deletes the transactional ids that were not used for `transactional.id.expiration.ms`.
    pub(super) fn expire_ids(&mut self, env: &mut Env<'_, '_>) {
        let shards: Vec<TopicPartitionId> = self.shards.keys().copied().collect();
        for shard in shards {
            self.expire_ids_of(env, shard);
        }
    }

    /// Deletes expired ids of a partition. The next ones follow when that is committed.
    pub(super) fn expire_ids_of(&mut self, env: &mut Env<'_, '_>, shard_id: TopicPartitionId) {
        let now_ms = env.ctx.now.wall_ms;
        let expiration_ms = env.ctx.config.transactional_id_expiration_ms;
        let Some(shard) = self.shards.get(&shard_id) else { return };
        let expired = shard
            .transactions
            .iter()
            .filter(|(_, transaction)| transaction.has_expired(now_ms, expiration_ms));
        let tombstones = part(expired.map(|(id, _)| (id.clone(), None)));
        if tombstones.is_empty() {
            return;
        }
        let Ok((tag, offset)) = self.append(env, shard_id, &tombstones) else { return };
        let expired: Vec<String> = tombstones.into_iter().map(|(id, _)| id).collect();
        // Until the tombstone is committed, the id cannot be used: its new record would be deleted.
        if let Some(shard) = self.shards.get_mut(&shard_id) {
            for id in &expired {
                if let Some(transaction) = shard.transactions.get_mut(id) {
                    transaction.is_changing = true;
                }
            }
        }
        self.writes
            .insert(tag, Write { shard: shard_id, offset, purpose: Purpose::Expire(expired) });
    }

    /// Records were appended at `offset`: starts to clean the partition if most of its records are superseded.
    pub(super) fn count_records(
        &mut self,
        env: &Env<'_, '_>,
        id: TopicPartitionId,
        added: usize,
        offset: i64,
    ) {
        let Some(shard) = self.shards.get_mut(&id) else { return };
        shard.log.records += added as u64;
        let needed = shard.transactions.len() as u64 * RECORDS_PER_ID;
        let limit = env.ctx.config.highwater_offsets_snapshot_records.max(needed);
        if shard.log.records > limit && shard.log.clean_before.is_none() && !shard.log.is_damaged {
            shard.log.clean_before = Some(offset);
            self.cleanings_to_continue.insert((env.ctx.now.mono_ms(), id));
        }
    }

    /// Writes the next states again, or deletes the records before them if there are none left.
    pub(super) fn continue_moving(&mut self, env: &mut Env<'_, '_>, id: TopicPartitionId) {
        let Some(shard) = self.shards.get(&id) else { return };
        let Some(clean_before) = shard.log.clean_before else { return };
        let old = || shard.transactions.iter().filter(|(_, one)| one.record_offset < clean_before);
        if old().next().is_none() {
            env.log.delete_before(env.ctx, id, clean_before);
            let live = shard.transactions.len() as u64;
            if let Some(shard) = self.shards.get_mut(&id) {
                shard.log.records = live;
                shard.log.clean_before = None;
            }
            return;
        }
        // A change that is being written supersedes the old record itself.
        let idle = old().filter(|(_, transaction)| !transaction.is_changing);
        let records =
            part(idle.map(|(id, transaction)| (id.clone(), Some(transaction.value.encode()))));
        let appended = match records.is_empty() {
            true => None,
            false => self.append(env, id, &records).ok(),
        };
        match appended {
            Some((tag, offset)) => {
                let ids = records.into_iter().map(|(id, _)| id).collect();
                self.writes.insert(tag, Write { shard: id, offset, purpose: Purpose::Move(ids) });
            }
            None => {
                self.cleanings_to_continue.insert((env.ctx.now.mono_ms() + RETRY_MS, id));
            }
        }
    }
}

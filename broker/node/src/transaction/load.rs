//! Loads a partition of `__transaction_state` when this broker becomes its leader, and ends the transactions whose outcome was decided by the
//! coordinator before.

use std::collections::BTreeMap;

use wire::batch::Batch;
use wire::transaction_state::{TransactionValue, decode_key};

use super::state::Transaction;
use super::write::Purpose;
use super::{Env, Shard, TransactionCoordinator};
use crate::context::{Severity, TopicPartitionId};
use crate::coordinator::compare;
use crate::coordinator::reader::{Next, PartitionReader, RETRY_MS, ReadResult};
use crate::defect::Defect;

/// A partition that is being read.
#[derive(Debug, Default)]
pub(super) struct Loading {
    reader: PartitionReader,
    /// The newest value of each transactional id, and its offset.
    values: BTreeMap<String, (TransactionValue, i64)>,
    records: u64,
    damaged: u64,
}

impl TransactionCoordinator {
    /// This broker became the leader of the partition, in this leader epoch.
    pub(super) fn start_loading(
        &mut self,
        env: &mut Env<'_, '_>,
        id: TopicPartitionId,
        epoch: i32,
    ) {
        self.unload(env, id);
        self.shards.insert(id, Shard::loading(epoch));
        self.continue_loading(env, id);
    }

    pub(super) fn continue_loading(&mut self, env: &mut Env<'_, '_>, id: TopicPartitionId) {
        let tag = self.next_tag();
        let loading = self.shards.get_mut(&id).and_then(|shard| shard.loading.as_mut());
        let Some(loading) = loading.filter(|loading| !loading.reader.is_reading()) else { return };
        self.reads.insert(tag, id);
        if !loading.reader.read(env.ctx, env.log, id, tag) {
            self.reads.remove(&tag);
            self.loads_to_continue.insert((env.ctx.now.mono_ms() + RETRY_MS, id));
        }
    }

    /// Handles the result of a read.
    pub(super) fn read_done(&mut self, env: &mut Env<'_, '_>, tag: u64, result: &ReadResult) {
        let Some(id) = self.reads.remove(&tag) else { return };
        let loading = self.shards.get_mut(&id).and_then(|shard| shard.loading.as_mut());
        let Some(loading) = loading.filter(|loading| loading.reader.awaits(tag)) else { return };
        let only_to_high_watermark =
            env.ctx.config.highwater_defects.has(Defect::LoadToHighWatermark);
        let next = match loading.reader.take(result, only_to_high_watermark) {
            Ok(chunk) => {
                match &chunk.batches {
                    Ok(batches) => batches.iter().for_each(|batch| loading.replay(batch)),
                    Err(_) => loading.damaged += 1,
                }
                chunk.next
            }
            Err(error) => {
                let partition = id.partition;
                let line =
                    format!("cannot read __transaction_state-{partition}: {error}; retrying");
                env.ctx.log_line(Severity::Warn, line);
                Next::Wait
            }
        };
        match next {
            Next::Read => self.continue_loading(env, id),
            Next::Wait => {
                self.loads_to_continue.insert((env.ctx.now.mono_ms() + RETRY_MS, id));
            }
            Next::Complete => self.finish_loading(env, id),
        }
    }

    fn finish_loading(&mut self, env: &mut Env<'_, '_>, id: TopicPartitionId) {
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let Some(Loading { values, records, damaged, .. }) = shard.loading.take() else { return };
        let transactions =
            values.into_iter().map(|(id, (value, offset))| (id, Transaction::load(value, offset)));
        shard.transactions = transactions.collect();
        shard.log.records = records;
        shard.log.is_damaged = damaged > 0;
        let ending = shard.transactions.iter().filter(|(_, transaction)| transaction.is_ending());
        let ending: Vec<String> = ending.map(|(id, _)| id.clone()).collect();
        let severity = if damaged > 0 { Severity::Warn } else { Severity::Debug };
        let line = format!(
            "loaded {} transactional ids from __transaction_state-{} ({records} records, {damaged} invalid); {} transactions to end",
            shard.transactions.len(),
            id.partition,
            ending.len()
        );
        env.ctx.log_line(severity, line);
        if env.ctx.config.highwater_defects.has(Defect::ForgetDecidedOutcomes) {
            return;
        }
        for transactional_id in ending {
            self.start_markers(env, id, &transactional_id);
        }
    }

    /// This broker is no longer the leader of the partition. Pending requests are answered: their clients find the new coordinator.
    pub(super) fn unload(&mut self, env: &mut Env<'_, '_>, id: TopicPartitionId) {
        if self.shards.remove(&id).is_none() {
            return;
        }
        self.markers.drop_shard(id);
        self.reads.retain(|_, shard| *shard != id);
        let lost: Vec<u64> = self
            .writes
            .iter()
            .filter(|(_, write)| write.shard == id)
            .map(|(tag, _)| *tag)
            .collect();
        for tag in lost {
            if let Some(Purpose::Change { then, .. }) =
                self.writes.remove(&tag).map(|write| write.purpose)
            {
                self.fail(env, then, wire::error::ErrorCode::NotCoordinator);
            }
        }
    }

    /// See [`crate::inspect::Inspection::compare_with_replay`].
    pub(crate) fn compare_with_replay(
        &self,
        id: TopicPartitionId,
        batches: &[Batch],
    ) -> Result<bool, String> {
        let is_writing = self.writes.values().any(|write| write.shard == id);
        let shard = self.shards.get(&id).filter(|shard| shard.loading.is_none() && !is_writing);
        let Some(shard) = shard else { return Ok(false) };
        let mut loaded = Loading::default();
        batches.iter().for_each(|batch| loaded.replay(batch));
        // The first record of a new transactional id may have been refused.
        let stored = shard.transactions.iter().filter(|(_, one)| one.record_offset < i64::MAX);
        compare(
            "transactional id",
            stored.map(|(id, transaction)| (id, &transaction.value)),
            loaded.values.iter().map(|(id, (value, _))| (id, value)),
        )?;
        Ok(true)
    }
}

impl Loading {
    fn replay(&mut self, batch: &Batch) {
        if batch.header().is_control() {
            return;
        }
        let (Ok(()), Ok(records)) = (batch.view().check(), batch.records()) else {
            self.damaged += 1;
            return;
        };
        for (record, offset) in records.zip(batch.base_offset()..) {
            self.records += 1;
            let replayed = record.ok().and_then(|record| {
                let Some(id) = decode_key(record.key.as_deref()?).ok()? else { return Some(()) };
                match record.value.as_deref().map(TransactionValue::decode).transpose().ok()? {
                    Some(value) => self.values.insert(id, (value, offset)),
                    None => self.values.remove(&id),
                };
                Some(())
            });
            if replayed.is_none() {
                self.damaged += 1;
            }
        }
    }
}

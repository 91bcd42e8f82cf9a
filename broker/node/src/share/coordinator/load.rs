//! Loads a partition of `__share_group_state` when this broker becomes its leader.

use wire::batch::Batch;
use wire::error::ErrorCode;
use wire::share_state::ShareStateRecord;

use super::{Env, Shard, ShareCoordinator};
use crate::context::{Context, Severity, TopicPartitionId};
use crate::coordinator::compare;
use crate::coordinator::reader::{Next, PartitionReader, RETRY_MS, ReadResult};
use crate::defect::Defect;

/// A partition that is being read.
#[derive(Debug, Default)]
pub(super) struct Loading {
    reader: PartitionReader,
    damaged: u64,
}

impl ShareCoordinator {
    /// This broker became the leader of the partition.
    pub(super) fn start_loading(&mut self, env: &mut Env<'_, '_>, id: TopicPartitionId) {
        self.unload(env.ctx, id);
        self.shards.insert(id, Shard { loading: Some(Loading::default()), ..Shard::default() });
        self.cleanup_due_ms.get_or_insert(env.ctx.now.mono_ms());
        self.continue_loading(env, id);
    }

    pub(super) fn continue_loading(&mut self, env: &mut Env<'_, '_>, id: TopicPartitionId) {
        let tag = self.next_tag(id);
        let loading = self.shards.get_mut(&id).and_then(|shard| shard.loading.as_mut());
        let reader = loading.map(|loading| &mut loading.reader);
        let Some(reader) = reader.filter(|reader| !reader.is_reading()) else {
            self.tags.remove(&tag);
            return;
        };
        if !reader.read(env.ctx, env.log, id, tag) {
            self.tags.remove(&tag);
            self.loads_to_continue.insert((env.ctx.now.mono_ms() + RETRY_MS, id));
        }
    }

    /// Handles the result of a read.
    pub(super) fn read_done(&mut self, env: &mut Env<'_, '_>, tag: u64, result: &ReadResult) {
        let Some(id) = self.tags.remove(&tag) else { return };
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let Some(mut loading) = shard.loading.take_if(|loading| loading.reader.awaits(tag)) else {
            return;
        };
        let only_to_high_watermark =
            env.ctx.config.highwater_defects.has(Defect::LoadToHighWatermark);
        let next = match loading.reader.take(result, only_to_high_watermark) {
            Ok(chunk) => {
                match &chunk.batches {
                    Ok(batches) => {
                        loading.damaged +=
                            batches.iter().map(|batch| shard.replay_batch(batch)).sum::<u64>();
                    }
                    Err(_) => loading.damaged += 1,
                }
                chunk.next
            }
            Err(error) => {
                let partition = id.partition;
                let line =
                    format!("cannot read __share_group_state-{partition}: {error}; retrying");
                env.ctx.log_line(Severity::Warn, line);
                Next::Wait
            }
        };
        let damaged = loading.damaged;
        if next != Next::Complete {
            shard.loading = Some(loading);
        }
        match next {
            Next::Read => self.continue_loading(env, id),
            Next::Wait => {
                self.loads_to_continue.insert((env.ctx.now.mono_ms() + RETRY_MS, id));
            }
            Next::Complete => {
                let severity = if damaged > 0 { Severity::Warn } else { Severity::Debug };
                let line = format!(
                    "loaded {} share partitions from __share_group_state-{} ({damaged} invalid records)",
                    shard.states.len(),
                    id.partition
                );
                env.ctx.log_line(severity, line);
                self.delete_states(env);
            }
        }
    }

    /// This broker is no longer the leader of the partition. Pending requests are answered: their senders find the new coordinator.
    pub(super) fn unload(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId) {
        let Some(shard) = self.shards.remove(&id) else { return };
        self.tags.retain(|_, shard| *shard != id);
        for position in shard.writes.into_values().flatten() {
            self.complete(ctx, position, Err(ErrorCode::NotCoordinator));
        }
    }

    /// See [`crate::inspect::Inspection::compare_with_replay`].
    pub(crate) fn compare_with_replay(
        &self,
        id: TopicPartitionId,
        batches: &[Batch],
    ) -> Result<bool, String> {
        let shard = self.shards.get(&id).filter(|shard| shard.loading.is_none());
        let Some(shard) = shard else { return Ok(false) };
        let mut loaded = Shard::default();
        for batch in batches {
            loaded.replay_batch(batch);
        }
        compare("share partition", &shard.states, &loaded.states)?;
        Ok(true)
    }
}

impl Shard {
    /// Applies the records of a batch. Returns how many are invalid.
    fn replay_batch(&mut self, batch: &Batch) -> u64 {
        if batch.header().is_control() {
            return 0;
        }
        let (Ok(()), Ok(records)) = (batch.view().check(), batch.records()) else { return 1 };
        let mut damaged = 0;
        for (record, offset) in records.zip(batch.base_offset()..) {
            let decoded = record.ok().and_then(|record| {
                ShareStateRecord::decode(record.key.as_deref()?, record.value.as_deref()).ok()
            });
            match decoded {
                Some(Some(record)) => self.replay(&record, offset),
                Some(None) => {}
                None => damaged += 1,
            }
        }
        damaged
    }

    /// The only way in which a state changes.
    pub(super) fn replay(&mut self, record: &ShareStateRecord, offset: i64) {
        self.next_offset = offset + 1;
        match record {
            ShareStateRecord::Snapshot(key, Some(snapshot)) => {
                self.states.entry(key.clone()).or_default().replay_snapshot(snapshot, offset);
            }
            ShareStateRecord::Snapshot(key, None) => {
                self.states.remove(key);
            }
            ShareStateRecord::Update(key, update) => {
                let state = self.states.entry(key.clone()).or_default();
                state.replay_update(update);
            }
        }
    }
}

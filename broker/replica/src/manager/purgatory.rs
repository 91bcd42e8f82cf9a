//! Completes the requests that wait for a partition, after its offsets changed or it lost its role.
//!
//! At the end of a step each changed partition is processed once, and each delayed fetch that waits
//! for any of them is woken once.

use metadata::defect::Defect;
use metadata::image::TopicPartitionId;
use request::{Context, Severity};
use wire::error::ErrorCode;

use super::ReplicaManager;
use crate::broker::mark_changed;
use crate::events::ReplicaEvent;

impl ReplicaManager {
    /// Ends a step: completes delayed produce and fetch requests, then sends the AlterPartition and
    /// Fetch requests that are due.
    pub(super) fn finish_step(&mut self, ctx: &mut Context<'_>) {
        let mut completed = Vec::new();
        // A woken fetch of a follower can advance a high watermark and thereby wake other fetches.
        while !self.broker.changed.is_empty() {
            let mut woken = Vec::new();
            for id in std::mem::take(&mut self.broker.changed) {
                self.release_unopened(ctx, id);
                let Some(partition) = self.broker.partitions.get_mut(&id) else { continue };
                partition.is_marked_changed = false;
                partition.complete_appends(&mut completed);
                if partition.high_watermark_moved
                    && std::mem::take(&mut partition.watchers.share_groups)
                {
                    self.broker.events.push(ReplicaEvent::Readable { id });
                }
                self.fetches.notify(partition, &mut woken);
            }
            self.produces.complete(ctx, &mut self.broker, &mut completed);
            woken.sort_unstable();
            woken.dedup();
            for fetch in woken {
                self.fetches.wake(ctx, &mut self.broker, &mut self.isr, fetch);
            }
        }
        assert!(self.broker.unopened_are_opening());
        self.delete_records.complete(ctx, &self.broker);
        self.isr.schedule_expansion(ctx);
        self.isr.send_alter_partition(ctx, &mut self.broker);
        self.logs.send_assignments(ctx, &self.broker);
        self.fetchers.send_fetches(ctx, &mut self.broker);
        if !self.ready {
            self.update_ready();
        }
    }

    /// Fails all requests that wait for this partition.
    pub(super) fn fail_delayed_requests(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartitionId,
        error: ErrorCode,
    ) {
        let keeps_producers = self.broker.has(Defect::KeepWaitingProducers);
        let mut completed = Vec::new();
        let Some(partition) = self.broker.partitions.get_mut(&id) else { return };
        let keep = error == ErrorCode::NotLeaderOrFollower && keeps_producers;
        if !keep {
            partition.fail_appends(error, &mut completed);
        }
        partition.log_end_moved = true;
        partition.high_watermark_moved = true;
        mark_changed(&mut self.broker.changed, partition);
        if !completed.is_empty() {
            let name = partition.name.clone();
            ctx.log_line(
                Severity::Info,
                format!(
                    "{name}: {} appends fail with {error}: this broker can no longer tell whether \
                     they will be committed",
                    completed.len()
                ),
            );
        }
        self.produces.complete(ctx, &mut self.broker, &mut completed);
    }

    /// Continues the requests that waited for the log of this changed partition, whether it is
    /// open, has failed, or is no longer needed.
    fn release_unopened(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId) {
        if !self.broker.end_wait_for_log(id) {
            return;
        }
        self.produces.release_appends(ctx, &mut self.broker, id);
        self.list_offsets.release(ctx, &mut self.broker, id);
    }
}

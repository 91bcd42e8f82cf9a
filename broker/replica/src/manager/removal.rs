//! Ends the use of partitions that this broker no longer hosts. [`crate::log_manager::stray`] says
//! when their data is deleted, and when it is set aside.

use metadata::image::TopicPartitionId;
use request::{Context, IoOwner, Severity};
use wire::error::ErrorCode;
use wire::names::{RenamedDir, renamed_dir_name};

use super::ReplicaManager;
use crate::partition::Stage;

/// Why this broker no longer hosts a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Removal {
    /// A committed record deleted the topic, or removed this replica.
    Committed,
    /// A metadata snapshot does not have the partition or this replica.
    AbsentFromSnapshot,
}

impl ReplicaManager {
    /// Ends the use of a partition that this broker no longer hosts.
    pub(super) fn remove_partition(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartitionId,
        removal: Removal,
    ) {
        self.lose_leadership(ctx, id);
        self.cancel_move(ctx, id);
        let error = match self.broker.metadata.leader(id.topic_id, id.partition) {
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => ErrorCode::UnknownTopicOrPartition,
        };
        self.fail_delayed_requests(ctx, id, error);
        self.fetchers.unfollow(id);
        let Some(partition) = self.broker.partitions.get(&id) else { return };
        let is_lost = self.logs.is_in_offline_directory(partition);
        if removal == Removal::Committed {
            self.logs.note_removed(&self.broker, id);
        }
        if is_lost {
            return self.drop_partition(ctx, id);
        }
        let Some(partition) = self.broker.partitions.get_mut(&id) else { return };
        match (partition.stage, partition.log.as_mut()) {
            (Stage::Deleting | Stage::SettingAside, _) => {
                partition.is_hosted_again = false;
                return;
            }
            // Without a log, an offline partition's directory is being set aside.
            (Stage::Waiting, _) | (Stage::Offline, None) => {
                self.drop_partition(ctx, id);
                return;
            }
            (_, Some(log)) if removal == Removal::AbsentFromSnapshot || !self.broker.registered => {
                if removal == Removal::Committed {
                    cov_mark::hit!(open_log_removed_before_the_registration);
                }
                log.close(ctx.io);
                ctx.claim_io(IoOwner::Partition(id));
                self.broker.stages.change(partition, Stage::SettingAside);
                return;
            }
            (_, Some(log)) => {
                let trash = renamed_dir_name(&partition.dir, id.topic_id, RenamedDir::Deleted);
                log.delete(&trash, ctx.io);
                self.broker.stages.change(partition, Stage::Deleting);
                ctx.claim_io(IoOwner::Partition(id));
            }
            // The directory is being created, and is deleted after that: operations on different
            // paths have no order.
            (_, None) => {
                self.logs.abandon_directory(&partition.dir);
                self.drop_partition(ctx, id);
            }
        }
        ctx.log_line(Severity::Info, format!("deleting {}", self.broker.partition_name(id)));
    }

    /// The log of a partition that this broker no longer hosts is closed.
    pub(super) fn set_aside_closed(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId) {
        let Some(partition) = self.broker.partitions.get(&id) else { return };
        let dir = partition.dir.clone();
        self.logs.unclaim_directory(&dir, id.topic_id);
        self.drop_partition(ctx, id);
        // A new partition with the same name may need the directory at once. This one may have been
        // given back, and then uses it again.
        if self.broker.registered && !self.broker.partitions.contains_key(&id) {
            self.logs.clear_directory(ctx, &self.broker, &dir);
        }
        self.logs.continue_shutdown(ctx, &mut self.broker);
    }

    pub(super) fn drop_partition(&mut self, ctx: &mut Context<'_>, id: TopicPartitionId) {
        // Waiting requests must get their responses while the partition can still be found.
        self.finish_step(ctx);
        self.logs.forget_partition(ctx, &mut self.broker, id);
    }
}

//! TxnOffsetCommit: an OffsetCommit that takes effect when its transaction is committed.

use metadata::image::MetadataImage;
use replica::{Checked, TransactionalWrite, error_for_producer};
use request::{Context, Request};
use wire::api::key;
use wire::batch::Producer;
use wire::error::ErrorCode;
use wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use wire::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use wire::messages::{
    OffsetCommitRequest, OffsetCommitResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};

use super::offset_commit::read_commit;
use crate::group::{GroupCoordinator, Requester};
use crate::runtime::CoordinatorLog;

/// The first version whose clients know COORDINATOR_LOAD_IN_PROGRESS (KAFKA-7296).
const KNOWS_LOADING: i16 = 2;

/// The first version whose clients do not add the partition to their transaction themselves.
const ADDS_PARTITION: i16 = 5;

impl GroupCoordinator {
    /// What a TxnOffsetCommit request is about to write; `None`: this broker does not serve the
    /// group.
    pub fn transactional_write(
        &self,
        ctx: &mut Context<'_>,
        request: &Request,
    ) -> Option<TransactionalWrite> {
        let body = request.decode::<TxnOffsetCommitRequest>(ctx)?;
        let shard_id = self.shard_of(&body.group_id).ok()?;
        Some(TransactionalWrite {
            transactional_id: body.transactional_id.to_string(),
            producer_id: body.producer_id.0,
            producer_epoch: body.producer_epoch,
            partitions: vec![shard_id],
            adds_partitions: request.head.api_version >= ADDS_PARTITION,
        })
    }

    /// Handles TxnOffsetCommit. `checked`: the coordinator's response, if its transaction has to
    /// include the group's partition.
    pub fn handle_txn_offset_commit(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        image: &MetadataImage,
        request: &Request,
        checked: &Checked,
    ) {
        let Some(body) = request.decode::<TxnOffsetCommitRequest>(ctx) else { return };
        let producer =
            Producer { id: body.producer_id.0, epoch: body.producer_epoch, base_sequence: 0 };
        let checked = checked.values().next().copied().unwrap_or(ErrorCode::None);
        let version = request.head.api_version;
        let checked = match error_for_producer(checked, version, ADDS_PARTITION) {
            ErrorCode::NotEnoughReplicas => ErrorCode::CoordinatorNotAvailable,
            error => error,
        };
        let body = plain_commit(body);
        let read = read_commit(ctx, image, request, &body, &[]);
        self.commit_offsets(ctx, request, &body, read, Some(producer), checked);
        self.process_write_requests(ctx, log);
    }
}

/// The same commit outside of a transaction.
fn plain_commit(body: TxnOffsetCommitRequest) -> OffsetCommitRequest {
    let topics = body.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(partition.partition_index)
                .with_committed_offset(partition.committed_offset)
                .with_committed_leader_epoch(partition.committed_leader_epoch)
                .with_committed_metadata(partition.committed_metadata)
        });
        OffsetCommitRequestTopic::default()
            .with_name(topic.name)
            .with_partitions(partitions.collect())
    });
    OffsetCommitRequest::default()
        .with_group_id(body.group_id)
        .with_generation_id_or_member_epoch(body.generation_id_or_member_epoch)
        .with_member_id(body.member_id)
        .with_group_instance_id(body.group_instance_id)
        .with_topics(topics.collect())
}

/// Responds to OffsetCommit or TxnOffsetCommit.
pub(in crate::group) fn answer_commit(
    ctx: &mut Context<'_>,
    requester: &Requester,
    response: &OffsetCommitResponse,
) {
    if requester.head.api_key != key::TXN_OFFSET_COMMIT {
        return requester.answer(ctx, response);
    }
    let code_of = |code: i16| match ErrorCode::from_code(code) {
        Some(ErrorCode::CoordinatorLoadInProgress)
            if requester.head.api_version < KNOWS_LOADING =>
        {
            ErrorCode::CoordinatorNotAvailable.code()
        }
        _ => code,
    };
    let topics = response.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            TxnOffsetCommitResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(code_of(partition.error_code))
        });
        TxnOffsetCommitResponseTopic::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    requester.answer(ctx, &TxnOffsetCommitResponse::default().with_topics(topics.collect()));
}

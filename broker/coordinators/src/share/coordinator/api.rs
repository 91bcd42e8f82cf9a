//! The requests for the states of share partitions, with Kafka's checks in its order. Each
//! partition of a request has its own result.

use metadata::defect::Defect;
use request::{Context, Request};
use wire::api::key;
use wire::error::ErrorCode;
use wire::share_messages::*;
use wire::share_state::{SharePartitionKey, ShareSnapshot, ShareStateRecord, ShareUpdate};
use wire::{Encodable, Uuid};

use super::state::ShareState;
use super::{Env, ShareCoordinator};
use crate::runtime::{Requester, atomic_batch, error_of_append};
use crate::share::coordinator_key;
use crate::share::persister::{Refusal, Reply, StateRequest};

fn refuse<T>(error: ErrorCode, message: &str) -> Result<T, Refusal> {
    Err((error, message.to_owned()))
}

/// A request whose records are not committed yet.
pub(super) struct Operation {
    requester: Requester,
    results: Vec<(Uuid, i32, Result<Reply, Refusal>)>,
    outstanding: usize,
}

/// The result at this index of an operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    operation: u64,
    index: usize,
}

impl ShareCoordinator {
    pub(super) fn handle_state_request(&mut self, env: &mut Env<'_, '_>, request: &Request) {
        let Some((group, state_requests)) = state_requests(env.ctx, request) else { return };
        self.last_operation += 1;
        let operation = self.last_operation;
        let (mut results, mut outstanding) = (Vec::new(), 0);
        // As in Kafka, a request without a group has no results.
        for (topic_id, partition, state_request) in
            state_requests.into_iter().filter(|_| !group.is_empty())
        {
            let of = SharePartitionKey { group: group.clone(), topic_id, partition };
            let position = Position { operation, index: results.len() };
            let result = self.answer(env, &of, &state_request, position);
            outstanding += usize::from(matches!(result, Ok((_, true))));
            results.push((topic_id, partition, result.map(|(reply, _)| reply)));
        }
        let operation = Operation { requester: Requester::of(request), results, outstanding };
        if outstanding == 0 {
            respond(env.ctx, operation);
        } else {
            self.operations.insert(self.last_operation, operation);
        }
    }

    /// The result for one partition, and whether it has to wait for records.
    fn answer(
        &mut self,
        env: &mut Env<'_, '_>,
        of: &SharePartitionKey,
        state_request: &StateRequest,
        position: Position,
    ) -> Result<(Reply, bool), Refusal> {
        let of_coordinator = |error: ErrorCode| (error, format!("The share coordinator: {error}"));
        let id = self.runtime.shard_of(&coordinator_key(of)).map_err(of_coordinator)?;
        let state = self.runtime.shard(id).and_then(|shard| shard.states.latest().get(of));
        let (reply, record) = decide(env, of, state, state_request)?;
        if let Some(record) = record {
            let batch = atomic_batch(env.ctx.now.wall_ms, &[record.encode()], None);
            let appended = self.runtime.append(env.ctx, env.log, id, vec![batch]);
            appended.map_err(|error| of_coordinator(error_of_append(error)))?;
        }
        let is_early = env.ctx.config.highwater_defects.has(Defect::DeliveryStateBeforeCommit);
        let is_behind_reply = |record: &ShareStateRecord| record.partition() == of;
        let waits =
            !is_early && self.runtime.wait_for(env.ctx, id, position, is_behind_reply).is_none();
        Ok((reply, waits))
    }

    /// The records behind a result are committed, or it is not known whether they will be.
    pub(super) fn complete(
        &mut self,
        ctx: &mut Context<'_>,
        position: Position,
        outcome: Result<(), ErrorCode>,
    ) {
        let Some(operation) = self.operations.get_mut(&position.operation) else { return };
        if let (Err(error), Some((.., result))) =
            (outcome, operation.results.get_mut(position.index))
        {
            *result = Err((error, format!("The share coordinator: {error}")));
        }
        operation.outstanding -= 1;
        if operation.outstanding == 0
            && let Some(operation) = self.operations.remove(&position.operation)
        {
            respond(ctx, operation);
        }
    }
}

/// The reply, and the record that it needs.
fn decide(
    env: &Env<'_, '_>,
    of: &SharePartitionKey,
    state: Option<&ShareState>,
    state_request: &StateRequest,
) -> Result<(Reply, Option<ShareStateRecord>), Refusal> {
    if of.partition < 0 {
        let message = "The partition id cannot be a negative number.";
        return refuse(ErrorCode::InvalidRequest, message);
    }
    check_epochs(env, state, state_request)?;
    if env.image.partition(of.topic_id, of.partition).is_none() {
        let message = "This server does not host this topic-partition.";
        return refuse(ErrorCode::UnknownTopicOrPartition, message);
    }
    let wall_ms = env.ctx.now.wall_ms;
    Ok(match (state_request, state) {
        // The request is repeated, perhaps in a later epoch, or a copy of it is late: the group
        // reads the partition already.
        (StateRequest::Initialize { start_offset: -1, .. }, Some(state))
            if state.start_offset >= 0 =>
        {
            cov_mark::hit!(share_partition_initialized_again);
            (Reply::Changed, None)
        }
        // Each change by an administrator begins an epoch, so this is a copy of a request that has
        // taken effect.
        (StateRequest::Initialize { state_epoch, .. }, Some(state))
            if *state_epoch == state.state_epoch =>
        {
            (Reply::Changed, None)
        }
        (StateRequest::Initialize { state_epoch, start_offset }, _) => {
            let snapshot = ShareSnapshot {
                snapshot_epoch: state.map_or(0, |state| state.snapshot_epoch.saturating_add(1)),
                state_epoch: *state_epoch,
                start_offset: *start_offset,
                create_timestamp: wall_ms,
                write_timestamp: wall_ms,
                delivery_complete_count: if *start_offset == -1 { -1 } else { 0 },
                ..ShareSnapshot::default()
            };
            (Reply::Changed, Some(ShareStateRecord::Snapshot(of.clone(), Some(snapshot))))
        }
        (StateRequest::Write(written), Some(state)) => {
            // A request whose copy got a response can arrive after later ones (apache/kafka#23074).
            let is_late = written.start_offset < state.start_offset
                && !env.ctx.config.highwater_defects.has(Defect::LateShareState);
            let start_offset = if is_late { state.start_offset } else { written.start_offset };
            let update = ShareUpdate {
                snapshot_epoch: state.snapshot_epoch,
                leader_epoch: state.leader_epoch,
                start_offset,
                batches: written.batches.clone(),
                delivery_complete_count: written.delivery_complete_count,
            };
            (Reply::Changed, Some(record_of(env, of, state, update)))
        }
        (StateRequest::Read { leader_epoch }, Some(state)) => {
            let (epoch, start_offset) = (state.state_epoch, state.start_offset);
            let reply = Reply::State { epoch, start_offset, batches: state.batches() };
            let is_known = *leader_epoch == -1 || *leader_epoch == state.fencing_epoch;
            let update = ShareUpdate {
                snapshot_epoch: state.snapshot_epoch,
                leader_epoch: *leader_epoch,
                start_offset,
                batches: Vec::new(),
                delivery_complete_count: state.delivery_complete_count,
            };
            (reply, (!is_known).then(|| record_of(env, of, state, update)))
        }
        (StateRequest::Write(_), None) => {
            let message = "Write operation on uninitialized share partition not allowed.";
            return refuse(ErrorCode::InvalidRequest, message);
        }
        (StateRequest::Read { .. }, None) => {
            let message = "Read operation on uninitialized share partition not allowed.";
            return refuse(ErrorCode::InvalidRequest, message);
        }
        (StateRequest::Delete, _) => {
            (Reply::Changed, state.map(|_| ShareStateRecord::Snapshot(of.clone(), None)))
        }
        (StateRequest::Summarize, state) => {
            let summary = |state: &ShareState| Reply::Summary {
                epoch: state.state_epoch,
                leader_epoch: state.leader_epoch,
                start_offset: state.start_offset,
                delivery_complete_count: state.delivery_complete_count,
            };
            let unknown = Reply::Summary {
                epoch: 0,
                leader_epoch: 0,
                start_offset: -1,
                delivery_complete_count: 0,
            };
            (state.map_or(unknown, summary), None)
        }
        (StateRequest::Offset { .. }, _) => unreachable!("partition leaders answer this"),
    })
}

/// Rejects the former leaders of a partition, and what they know of a state that was initialized
/// again.
fn check_epochs(
    env: &Env<'_, '_>,
    state: Option<&ShareState>,
    state_request: &StateRequest,
) -> Result<(), Refusal> {
    let Some(state) = state else { return Ok(()) };
    let (leader_epoch, state_epoch) = match state_request {
        StateRequest::Initialize { state_epoch, .. } => (-1, *state_epoch),
        StateRequest::Read { leader_epoch } => (*leader_epoch, -1),
        StateRequest::Write(written) => (written.leader_epoch, written.state_epoch),
        StateRequest::Delete | StateRequest::Summarize | StateRequest::Offset { .. } => (-1, -1),
    };
    let is_fencing = !env.ctx.config.highwater_defects.has(Defect::FormerLeadersDeliver);
    if leader_epoch != -1 && leader_epoch < state.fencing_epoch && is_fencing {
        let message = "The leader epoch in the request is older than the epoch on the broker.";
        return refuse(ErrorCode::FencedLeaderEpoch, message);
    }
    if state_epoch != -1 && state_epoch < state.state_epoch {
        let message = "The share coordinator rejected the request because the share-group state \
                       epoch did not match.";
        return refuse(ErrorCode::FencedStateEpoch, message);
    }
    Ok(())
}

/// The update, or from time to time a snapshot with it, which supersedes the records before.
fn record_of(
    env: &Env<'_, '_>,
    of: &SharePartitionKey,
    state: &ShareState,
    update: ShareUpdate,
) -> ShareStateRecord {
    if state.updates < env.ctx.config.share_coordinator_snapshot_update_records_per_snapshot {
        return ShareStateRecord::Update(of.clone(), update);
    }
    let mut next = state.clone();
    next.replay_update(&update);
    let wall_ms = env.ctx.now.wall_ms;
    let snapshot =
        ShareSnapshot { create_timestamp: wall_ms, write_timestamp: wall_ms, ..next.snapshot() };
    ShareStateRecord::Snapshot(of.clone(), Some(snapshot))
}

type PartitionRequests = Vec<(Uuid, i32, StateRequest)>;

/// The group, and the request for each partition. `None`: it was not valid.
fn state_requests(ctx: &mut Context<'_>, request: &Request) -> Option<(String, PartitionRequests)> {
    Some(match request.head.api_key {
        key::INITIALIZE_SHARE_GROUP_STATE => {
            let body = request.decode::<InitializeShareGroupStateRequest>(ctx)?;
            let of = |topic: InitializedTopic| {
                topic.partitions.into_iter().map(move |initialized| {
                    let InitializedPartition { partition, state_epoch, start_offset } = initialized;
                    (
                        topic.topic_id,
                        partition,
                        StateRequest::Initialize { state_epoch, start_offset },
                    )
                })
            };
            (body.group_id, body.topics.into_iter().flat_map(of).collect())
        }
        key::READ_SHARE_GROUP_STATE => {
            let body = request.decode::<ReadShareGroupStateRequest>(ctx)?;
            let of = |topic: ReadTopic| {
                topic.partitions.into_iter().map(move |read| {
                    let state_request = StateRequest::Read { leader_epoch: read.leader_epoch };
                    (topic.topic_id, read.partition, state_request)
                })
            };
            (body.group_id, body.topics.into_iter().flat_map(of).collect())
        }
        key::WRITE_SHARE_GROUP_STATE => {
            let body = request.decode::<WriteShareGroupStateRequest>(ctx)?;
            let of = |topic: WrittenTopic| {
                let partitions = topic.partitions.into_iter();
                partitions.map(move |written| {
                    (topic.topic_id, written.partition, StateRequest::Write(written))
                })
            };
            (body.group_id, body.topics.into_iter().flat_map(of).collect())
        }
        key::DELETE_SHARE_GROUP_STATE => {
            let body = request.decode::<DeleteShareGroupStateRequest>(ctx)?;
            let of = |topic: DeletedPartitions| {
                let partitions = topic.partitions.into_iter();
                partitions
                    .map(move |deleted| (topic.topic_id, deleted.partition, StateRequest::Delete))
            };
            (body.group_id, body.topics.into_iter().flat_map(of).collect())
        }
        key::READ_SHARE_GROUP_STATE_SUMMARY => {
            let body = request.decode::<ReadShareGroupStateSummaryRequest>(ctx)?;
            let of = |topic: ReadTopic| {
                let partitions = topic.partitions.into_iter();
                partitions
                    .map(move |read| (topic.topic_id, read.partition, StateRequest::Summarize))
            };
            (body.group_id, body.topics.into_iter().flat_map(of).collect())
        }
        other => panic!("the share coordinator does not serve {}", wire::api::api_name(other)),
    })
}

fn respond(ctx: &mut Context<'_>, operation: Operation) {
    let Operation { requester, results, .. } = operation;
    match requester.head.api_key {
        key::READ_SHARE_GROUP_STATE => {
            let results = by_topic(results, |partition, result| {
                let state = PartitionState { partition, ..PartitionState::default() };
                match result {
                    Ok(Reply::State { epoch, start_offset, batches }) => {
                        PartitionState { state_epoch: epoch, start_offset, batches, ..state }
                    }
                    Ok(_) => state,
                    Err((error, message)) => PartitionState {
                        error_code: error.code(),
                        error_message: Some(message),
                        ..state
                    },
                }
            });
            let results =
                results.map(|(topic_id, partitions)| TopicState { topic_id, partitions }).collect();
            send(ctx, &requester, &ReadShareGroupStateResponse { results });
        }
        key::READ_SHARE_GROUP_STATE_SUMMARY => {
            let results = by_topic(results, |partition, result| {
                let summary = PartitionSummary { partition, ..PartitionSummary::default() };
                match result {
                    Ok(Reply::Summary {
                        epoch,
                        leader_epoch,
                        start_offset,
                        delivery_complete_count,
                    }) => PartitionSummary {
                        state_epoch: epoch,
                        leader_epoch,
                        start_offset,
                        delivery_complete_count,
                        ..summary
                    },
                    Ok(_) => summary,
                    Err((error, message)) => PartitionSummary {
                        error_code: error.code(),
                        error_message: Some(message),
                        ..summary
                    },
                }
            });
            let results = results
                .map(|(topic_id, partitions)| TopicSummary { topic_id, partitions })
                .collect();
            send(ctx, &requester, &ReadShareGroupStateSummaryResponse { results });
        }
        _ => {
            let results = by_topic(results, |partition, result| {
                let (error, error_message) = result.err().unzip();
                let error_code = error.unwrap_or(ErrorCode::None).code();
                PartitionResult { partition, error_code, error_message }
            });
            let results = results
                .map(|(topic_id, partitions)| TopicResult { topic_id, partitions })
                .collect();
            send(ctx, &requester, &ShareGroupStateChanged { results });
        }
    }
}

fn send(ctx: &mut Context<'_>, requester: &Requester, body: &impl Encodable) {
    requester.answer(ctx, body);
}

/// Groups consecutive results by topic.
fn by_topic<T>(
    results: Vec<(Uuid, i32, Result<Reply, Refusal>)>,
    result: impl Fn(i32, Result<Reply, Refusal>) -> T,
) -> impl Iterator<Item = (Uuid, Vec<T>)> {
    let mut topics: Vec<(Uuid, Vec<T>)> = Vec::new();
    for (topic, partition, outcome) in results {
        let entry = result(partition, outcome);
        match topics.last_mut() {
            Some((last, partitions)) if *last == topic => partitions.push(entry),
            _ => topics.push((topic, vec![entry])),
        }
    }
    topics.into_iter()
}

//! Produce: appends record batches as leader.
//!
//! An error before the append (the batch is not in the log) and one after it (the outcome is
//! unknown) have different codes, and one partition's error does not affect the others. With acks=0
//! there is no response, so an error closes the connection, as in Kafka.

pub(crate) mod acknowledged;
mod deferred_append;
mod delayed_produce;
pub(crate) mod first_write;
mod retriable_rejections;

use std::collections::BTreeSet;

use bytes::Bytes;
use log::{AppendError, AppendOrigin, LogAppendInfo};
use metadata::defect::Defect;
use metadata::image::TopicPartitionId;
use request::{Context, IoOwner, Request, Severity};
use smallvec::SmallVec;
use uuid::Uuid;
use wire::StrBytes;
use wire::batch::{
    Batch, Compression, Decompressor, InvalidBatch, UnvalidatedBatch,
    split_batches_allowing_partial,
};
use wire::connection::ConnId;
use wire::error::ErrorCode;
use wire::frame::RequestHead;
use wire::messages::produce_request::TopicProduceData;
use wire::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
    TopicProduceResponse,
};
use wire::messages::{ProduceRequest, ProduceResponse, TopicName};
use wire::names::is_internal_topic;

use crate::broker::{Broker, hosted};
use crate::partition::waiters::AwaitedOffset;
use acknowledged::Acknowledged;
use deferred_append::{AppendRequester, ClientAppend, DeferredAppends};
use delayed_produce::{DelayedProduce, DelayedProduces, Requester, delay_produce};
use first_write::{ADDS_PARTITIONS, Checked, error_for_producer, transactional_producers};
use retriable_rejections::RetriableRejections;

/// The first version that identifies topics by id.
const BY_TOPIC_ID: i16 = 13;
/// The first version that names the current leader with NOT_LEADER_OR_FOLLOWER.
const WITH_CURRENT_LEADER: i16 = 10;
/// The first version that allows zstd.
const WITH_ZSTD: i16 = 7;
/// The client id with which Kafka's tools may write to internal topics.
const ADMIN_CLIENT_ID: &str = "__admin_client";
const ACKS_NONE: i16 = 0;
const ACKS_LEADER: i16 = 1;
const ACKS_ALL: i16 = -1;

/// The error of an append that was rejected.
#[derive(Debug)]
pub(crate) struct Rejected {
    pub error: ErrorCode,
    /// The index of each invalid record, and what is wrong with it.
    pub records: Vec<(i32, String)>,
    pub message: Option<String>,
    /// -1: the log does not matter for the error.
    pub log_start_offset: i64,
    /// The batch is not rejected but must be validated first; see [`deferred_append`].
    pub unvalidated: Option<Box<UnvalidatedBatch>>,
}

impl From<ErrorCode> for Rejected {
    fn from(error: ErrorCode) -> Self {
        Rejected {
            error,
            records: Vec::new(),
            message: None,
            log_start_offset: -1,
            unvalidated: None,
        }
    }
}

/// The appends that are not complete, and the recent rejections.
#[derive(Default)]
pub(crate) struct Produces {
    delayed: DelayedProduces,
    deferred: DeferredAppends,
    /// Used to validate compressed batches of all partitions.
    decompressor: Decompressor,
    retriable_rejections: RetriableRejections,
    /// Produce requests acknowledged in this step; `None`: not recorded.
    acknowledged: Option<Vec<Acknowledged>>,
}

impl Produces {
    pub fn handle(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        request: &Request,
        checked: &Checked,
    ) {
        let Some(produce) = request.decode::<ProduceRequest>(ctx) else { return };
        let version = request.head.api_version;
        let is_transactional = produce.transactional_id.is_some();
        let rejection = match produce.acks {
            _ if is_transactional && transactional_producers(&produce).len() > 1 => {
                Some(ErrorCode::InvalidProducerIdMapping)
            }
            ACKS_ALL | ACKS_NONE | ACKS_LEADER => None,
            _ => Some(ErrorCode::InvalidRequiredAcks),
        };
        let is_admin = request.head.client_id.as_deref() == Some(ADMIN_CLIENT_ID);
        let op = self.delayed.next_op();
        let mut outstanding = SmallVec::new();
        let (mut failed, mut is_replicated) = (false, false);
        let mut responses = Vec::with_capacity(produce.topic_data.len());
        for (topic_index, topic) in produce.topic_data.into_iter().enumerate() {
            let topic_id = topic_id_of(broker, version, &topic);
            let mut partitions = Vec::with_capacity(topic.partition_data.len());
            for (index, data) in topic.partition_data.into_iter().enumerate() {
                let position = (topic_index as u32, index as u32);
                let appended = match (rejection, topic_id) {
                    (Some(error), _) => Err(error.into()),
                    (None, Err(error)) => Err(error.into()),
                    (None, Ok(topic_id)) => {
                        let id = TopicPartitionId { topic_id, partition: data.index };
                        is_replicated = is_replicated
                            || broker
                                .partitions
                                .get(&id)
                                .is_some_and(|partition| partition.image.replicas.len() > 1);
                        let requester = match produce.acks {
                            ACKS_NONE => AppendRequester::Connection(request.id.conn),
                            _ => AppendRequester::Response { op, position },
                        };
                        let error = checked.get(&id).copied().unwrap_or(ErrorCode::None);
                        let batch = client_batch(data.records, version, is_transactional);
                        match error_for_producer(error, version, ADDS_PARTITIONS) {
                            ErrorCode::None => batch
                                .and_then(|batch| check_topic(broker, topic_id, is_admin, batch))
                                .and_then(|batch| {
                                    self.append_records(
                                        ctx,
                                        broker,
                                        request,
                                        id,
                                        batch,
                                        produce.acks,
                                        requester,
                                    )
                                })
                                .map(|appended| (id, appended)),
                            error => {
                                // Later batches of the producer must not overtake this one.
                                self.note_rejected(ctx.now.mono_ms(), id, batch.as_ref(), error);
                                Err(error.into())
                            }
                        }
                    }
                };
                let response = PartitionProduceResponse::default().with_index(data.index);
                partitions.push(match appended {
                    Ok((id, Some((appended, awaited)))) => {
                        // A request with acks=0 does not wait. Its number is used for the next
                        // request, which a leftover waiter would acknowledge too early.
                        if produce.acks != ACKS_NONE
                            && delay_produce(broker, id, awaited, op, position, &appended)
                        {
                            outstanding.push(position);
                        }
                        response
                            .with_base_offset(appended.base_offset)
                            .with_log_append_time_ms(appended.log_append_time)
                            .with_log_start_offset(appended.log_start_offset)
                    }
                    Ok((_, None)) => {
                        if produce.acks != ACKS_NONE {
                            outstanding.push(position);
                        }
                        response.with_base_offset(-1).with_log_append_time_ms(-1)
                    }
                    Err(rejected) => {
                        failed = true;
                        error_response(response, rejected)
                    }
                });
            }
            responses.push(
                TopicProduceResponse::default()
                    .with_name(topic.name)
                    .with_topic_id(topic.topic_id)
                    .with_partition_responses(partitions),
            );
        }
        if produce.acks == ACKS_NONE {
            if failed {
                ctx.drop_connection(request.id.conn);
            } else {
                ctx.no_response(request.id);
            }
            return;
        }
        let mut response = ProduceResponse::default().with_responses(responses);
        self.record_acknowledged(broker, &response, &outstanding, produce.acks, version);
        if outstanding.is_empty() {
            add_current_leaders(ctx, broker, request.id.conn, version, &mut response);
            ctx.respond(request, &response);
            return;
        }
        // In Kafka the client's timeout only limits the wait for followers, not the leader's own
        // write. Here a request that waits for no follower still needs a limit, in case the disk
        // hangs.
        let timeout_ms = u64::try_from(produce.timeout_ms).unwrap_or(0);
        let timeout_ms = match is_replicated && produce.acks == ACKS_ALL {
            true => timeout_ms,
            false => timeout_ms.max(ctx.config.request_timeout_ms),
        };
        // Names in the response and the client id are slices of the request. A request that waits
        // for its followers must not keep its records in memory: they are freed when they are
        // written.
        for topic in &mut response.responses {
            topic.name = TopicName(StrBytes::from_string(topic.name.to_string()));
        }
        let head = RequestHead { client_id: None, ..request.head.clone() };
        let added = self.delayed.add(DelayedProduce {
            deadline_ms: ctx.now.mono_ms().saturating_add(timeout_ms),
            timeout_ms,
            outstanding,
            acks: produce.acks,
            requester: Requester::Client { id: request.id, head, response },
        });
        assert_eq!(added, op, "the delayed appends carry this number");
    }

    /// Appends what a client sent for one partition. `None`: the append is deferred, and the
    /// requester gets its result later.
    fn append_records(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        request: &Request,
        id: TopicPartitionId,
        mut batch: Batch,
        acks: i16,
        requester: AppendRequester,
    ) -> Result<Option<(LogAppendInfo, AwaitedOffset)>, Rejected> {
        batch.set_buffer_bytes(request.body.len());
        let begins_at_zero =
            request.head.api_version >= ADDS_PARTITIONS && batch.header().is_transactional();
        let append = ClientAppend { batch, acks, requester, begins_at_zero, is_outdated: false };
        let appended = self.append_or_defer(ctx, broker, id, append);
        appended.transpose().map_err(|rejected| with_log_start(broker, id, rejected))
    }

    fn append_batch(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        id: TopicPartitionId,
        batch: Batch,
        acks: i16,
        begins_at_zero: bool,
    ) -> Result<(LogAppendInfo, AwaitedOffset), Rejected> {
        let header = *batch.header();
        let now_ms = ctx.now.mono_ms();
        if let Some(reason) = self.rejection_before(broker, now_ms, id, &header, begins_at_zero) {
            return Err(reason.into());
        }
        let batches = vec![batch];
        let appended = match self.append_as_leader(
            ctx,
            broker,
            id,
            batches,
            acks == ACKS_ALL,
            AppendOrigin::Client,
        ) {
            Err(rejected) if rejected.unvalidated.is_some() => return Err(rejected),
            appended => appended,
        };
        let error = appended.as_ref().err().map(|rejected| rejected.error);
        let judged = self.retriable_rejections.update(now_ms, id, &header, error);
        if let Some(reason) = judged.filter(|_| judged != error) {
            return Err(reason.into());
        }
        let mut appended = appended?;
        let at_once = broker.has(Defect::AckBeforeIsr)
            || (appended.duplicate && broker.has(Defect::AckDuplicateAtOnce));
        if appended.duplicate && broker.has(Defect::DuplicateAtLogEnd) {
            appended.base_offset = broker.hosted(id)?.log_end_offset();
        }
        let awaited = match acks {
            ACKS_ALL if !at_once => AwaitedOffset::HighWatermark,
            _ => AwaitedOffset::LogEnd,
        };
        Ok((appended, awaited))
    }

    fn append_as_leader(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        id: TopicPartitionId,
        batches: Vec<Batch>,
        acks_all: bool,
        origin: AppendOrigin,
    ) -> Result<LogAppendInfo, Rejected> {
        let remember_rejected = broker.has(Defect::SequenceNotedBeforeChecks);
        let stale_epoch = broker.has(Defect::StaleEpochStamp);
        let partition = hosted(&broker.metadata, &mut broker.partitions, id)?;
        partition.check_leader(-1, true)?;
        if partition.is_being_replaced() {
            // Clients' appends wait instead; a coordinator tries again.
            return Err(ErrorCode::NotEnoughReplicas.into());
        }
        let min_insync_replicas = partition.min_insync_replicas;
        let mut leader_epoch = partition.leader_epoch;
        let Some((log, leadership)) = partition.leading() else {
            return Err(ErrorCode::NotLeaderOrFollower.into());
        };
        if acks_all && leadership.is_under_min_isr(min_insync_replicas) {
            if remember_rejected && origin == AppendOrigin::Client {
                log.remember_rejected(&batches);
            }
            return Err(ErrorCode::NotEnoughReplicas.into());
        }
        if stale_epoch {
            leader_epoch = log.latest_epoch().unwrap_or(leader_epoch);
        }
        let wall_ms = ctx.now.wall_ms;
        let bytes = batches.iter().map(Batch::len).sum();
        let unpack = &mut self.decompressor;
        let appended = log.append_as_leader(wall_ms, batches, leader_epoch, origin, unpack, ctx.io);
        ctx.claim_io(IoOwner::Partition(id));
        if let Err(AppendError::Producer(error)) = &appended {
            let line = format!("{}: rejected a batch: {error}", broker.partition_name(id));
            ctx.log_line(Severity::Warn, line);
        }
        broker.limit_caches(ctx.config, bytes);
        appended.map_err(rejected_by_log)
    }

    /// Appends the broker's own batches with acks=all, and returns the base offset.
    pub fn append_internal(
        &mut self,
        ctx: &mut Context<'_>,
        broker: &mut Broker,
        id: TopicPartitionId,
        batches: Vec<Batch>,
        timeout_ms: u64,
        tag: u64,
    ) -> Result<i64, ErrorCode> {
        let appended = self
            .append_as_leader(ctx, broker, id, batches, true, AppendOrigin::Coordinator)
            .map_err(|rejected| rejected.error)?;
        let op = self.delayed.add(DelayedProduce {
            deadline_ms: ctx.now.mono_ms().saturating_add(timeout_ms),
            timeout_ms,
            outstanding: SmallVec::from([(0, 0)]),
            acks: ACKS_ALL,
            requester: Requester::Internal { tag },
        });
        let awaited = match broker.has(Defect::AckBeforeIsr) {
            true => AwaitedOffset::LogEnd,
            false => AwaitedOffset::HighWatermark,
        };
        delay_produce(broker, id, awaited, op, (0, 0), &appended);
        Ok(appended.base_offset)
    }
}

/// Clients cannot write to internal topics.
fn check_topic(broker: &Broker, id: Uuid, is_admin: bool, batch: Batch) -> Result<Batch, Rejected> {
    match broker.metadata.topic_name(id) {
        Some(name) if !is_admin && is_internal_topic(name) => Err(Rejected {
            message: Some(format!("Cannot append to internal topic {name}")),
            ..Rejected::from(ErrorCode::InvalidTopicException)
        }),
        _ => Ok(batch),
    }
}

/// Adds the log start offset to the errors with which Kafka returns it.
fn with_log_start(broker: &Broker, id: TopicPartitionId, rejected: Rejected) -> Rejected {
    let without = [
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::UnknownTopicId,
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::MessageTooLarge,
        ErrorCode::RecordListTooLarge,
        ErrorCode::CorruptMessage,
        ErrorCode::KafkaStorageError,
    ];
    if without.contains(&rejected.error) {
        return rejected;
    }
    let log_start_offset = broker.log_start_offset(id.topic_id, id.partition).unwrap_or(-1);
    Rejected { log_start_offset, ..rejected }
}

pub(crate) fn topic_id_of(
    broker: &Broker,
    version: i16,
    topic: &TopicProduceData,
) -> Result<Uuid, ErrorCode> {
    if version >= BY_TOPIC_ID {
        let known = broker.metadata.topic_name(topic.topic_id).is_some();
        known.then_some(topic.topic_id).ok_or(ErrorCode::UnknownTopicId)
    } else {
        broker.metadata.topic_id(&topic.name).ok_or(ErrorCode::UnknownTopicOrPartition)
    }
}

/// Adds the current leader and its address to NOT_LEADER_OR_FOLLOWER errors (KIP-951).
fn add_current_leaders(
    ctx: &Context<'_>,
    broker: &Broker,
    conn: ConnId,
    version: i16,
    response: &mut ProduceResponse,
) {
    if version < WITH_CURRENT_LEADER {
        return;
    }
    let mut named: BTreeSet<i32> = BTreeSet::new();
    for topic in &mut response.responses {
        let by_name = || broker.metadata.topic_id(&topic.name);
        let topic_id = if version >= BY_TOPIC_ID { Some(topic.topic_id) } else { by_name() };
        for partition in &mut topic.partition_responses {
            if partition.error_code != ErrorCode::NotLeaderOrFollower.code() {
                continue;
            }
            let Some(leader) = topic_id.and_then(|id| broker.metadata.leader(id, partition.index))
            else {
                continue;
            };
            partition.current_leader = LeaderIdAndEpoch::default()
                .with_leader_id(leader.id.into())
                .with_leader_epoch(leader.epoch);
            named.insert(leader.id);
        }
    }
    let listener = ctx.config.client_listener(conn);
    response.node_endpoints = named
        .into_iter()
        .filter_map(|id| broker.metadata.endpoint(id, listener))
        .map(|endpoint| {
            NodeEndpoint::default()
                .with_node_id(endpoint.id.into())
                .with_host(endpoint.host.clone())
                .with_port(endpoint.port)
                .with_rack(endpoint.rack.clone())
        })
        .collect();
}

fn rejected_by_log(error: AppendError) -> Rejected {
    let mut rejected = Rejected::from(error.error_code());
    rejected.message = Some(error.to_string());
    match error {
        AppendError::Invalid(invalid) => rejected.records = invalid.records,
        AppendError::Unvalidated(batch) => rejected.unvalidated = Some(batch),
        _ => {}
    }
    rejected
}

/// Validates what a client sent: exactly one batch without control records, and with a
/// transactional id if it belongs to a transaction.
fn client_batch(
    records: Option<Bytes>,
    version: i16,
    is_transactional: bool,
) -> Result<Batch, Rejected> {
    let rejected = |error: ErrorCode, message: String| Rejected {
        message: Some(message),
        ..Rejected::from(error)
    };
    let invalid = |message| rejected(ErrorCode::InvalidRecord, message);
    let Some(records) = records else {
        return Err(invalid(
            "a produce request must contain one record batch per partition, but it contains none"
                .into(),
        ));
    };
    // As in Kafka, an incomplete batch does not count, and the formats before version 2 are
    // invalid, not corrupt.
    let mut batches =
        split_batches_allowing_partial(records).map_err(|error| match error.reason {
            InvalidBatch::Magic(0 | 1) if error.position == 0 => invalid(error.to_string()),
            _ => rejected(ErrorCode::CorruptMessage, error.to_string()),
        })?;
    let count = batches.len();
    let Some(batch) = batches.pop().filter(|_| count == 1) else {
        return Err(invalid(format!(
            "a produce request must contain one record batch per partition, but it contains {count}"
        )));
    };
    let header = batch.header();
    if header.is_control() {
        return Err(invalid("clients cannot write control records".into()));
    }
    if header.is_transactional() && !is_transactional {
        return Err(ErrorCode::InvalidTxnState.into());
    }
    match header.compression() {
        None => return Err(ErrorCode::UnsupportedCompressionType.into()),
        Some(Compression::Zstd) if version < WITH_ZSTD => {
            return Err(ErrorCode::UnsupportedCompressionType.into());
        }
        Some(_) => {}
    }
    Ok(batch)
}

fn error_response(
    response: PartitionProduceResponse,
    rejected: Rejected,
) -> PartitionProduceResponse {
    let records = rejected.records.into_iter().map(|(index, message)| {
        BatchIndexAndErrorMessage::default()
            .with_batch_index(index)
            .with_batch_index_error_message(Some(StrBytes::from_string(message)))
    });
    // Kafka's brokers send no message with this error, and Kafka's Java client then shows its own.
    let message = rejected.message.filter(|_| rejected.error != ErrorCode::MessageTooLarge);
    response
        .with_error_code(rejected.error.code())
        .with_base_offset(-1)
        .with_log_append_time_ms(-1)
        .with_log_start_offset(rejected.log_start_offset)
        .with_error_message(message.map(StrBytes::from_string))
        .with_record_errors(records.collect())
}

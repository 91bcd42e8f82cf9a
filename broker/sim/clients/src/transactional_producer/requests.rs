//! The requests of a transactional producer, and their responses.

use super::*;
use crate::connection::read;
use wire::StrBytes;
use wire::api::key;
use wire::error::{ErrorCode, name_of};
use wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest, EndTxnResponse,
    FindCoordinatorRequest, FindCoordinatorResponse, InitProducerIdRequest, InitProducerIdResponse,
    ProduceRequest, ProduceResponse, TransactionalId,
};

const FIND_COORDINATOR_VERSION: i16 = 3;
const TRANSACTION: i8 = 1;
const INIT_PRODUCER_ID_VERSION: i16 = 4;
const ADD_PARTITIONS_VERSION: i16 = 3;
/// The last versions in which a producer keeps its epoch, and the first ones in which each
/// transaction has a new one (KIP-890).
const PRODUCE_VERSIONS: (i16, i16) = (11, 12);
const END_TXN_VERSIONS: (i16, i16) = (4, 5);

/// Identifies a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Request {
    Coordinator,
    Init,
    AddPartition,
    Produce,
    GroupCoordinator,
    AddOffsets,
    CommitOffsets,
    End,
}

/// Whether the same request can succeed later.
fn is_retriable(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::ConcurrentTransactions
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::NotEnoughReplicasAfterAppend
            | ErrorCode::RequestTimedOut
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::KafkaStorageError
    )
}

fn may_have_appended(error_code: i16) -> bool {
    use ErrorCode::{NotEnoughReplicasAfterAppend, NotLeaderOrFollower, RequestTimedOut};
    let error = ErrorCode::from_code(error_code);
    matches!(error, Some(NotEnoughReplicasAfterAppend | NotLeaderOrFollower | RequestTimedOut))
}

impl TransactionalProducer {
    pub(super) fn transactional_id(&self) -> TransactionalId {
        TransactionalId(StrBytes::from_string(self.setup.name.clone()))
    }

    /// Sends the request that the state requires, if there is one and its broker is connected.
    pub(super) fn send_next_request(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) {
        let batch = match &self.state {
            State::Idle => return,
            State::Initializing => None,
            State::Open(transaction) => transaction.batches.front(),
        };
        if let Some(batch) = batch.filter(|batch| batch.is_added) {
            let (partition, bytes) = (batch.partition, batch.bytes.clone());
            return self.produce(now_ns, partition, bytes, effects);
        }
        let partition = batch.map(|batch| batch.partition);
        if partition.is_none()
            && let Some(offsets) = self.offsets().filter(|offsets| offsets.is_added)
        {
            let body = self.commit_offsets_body(offsets);
            return self.commit_offsets(now_ns, &body, effects);
        }
        let Some(coordinator) = self.coordinator else {
            return self.find_coordinator(now_ns, effects);
        };
        let peer = coordinator_peer(coordinator);
        if !self.connect(now_ns, peer, |own| own.coordinator = None, effects) {
            return;
        }
        match (&self.state, partition) {
            (State::Initializing, _) => self.init(now_ns, peer, effects),
            (_, Some(partition)) => self.add_partition(now_ns, peer, partition, effects),
            (_, None) if self.offsets().is_some() => self.add_offsets(now_ns, peer, effects),
            (_, None) => self.end(now_ns, peer, effects),
        }
    }

    /// Returns whether a coordinator is connected. If it cannot be reached, `forget` lets it be
    /// looked up again: its address may belong to a broker that is down.
    pub(super) fn connect(
        &mut self,
        now_ns: u64,
        peer: Peer,
        forget: fn(&mut TransactionalProducer),
        effects: &mut Vec<ClientEffect>,
    ) -> bool {
        if self.cluster.connections.open(now_ns, peer, effects) {
            return true;
        }
        if !self.cluster.connections.is_dialing(peer) {
            forget(self);
            self.retry(now_ns);
            self.wake_ns = Some(self.retry_at_ns);
        }
        false
    }

    pub(super) fn send<B: wire::Encodable>(
        &mut self,
        now_ns: u64,
        peer: Peer,
        (api_key, highest): (i16, i16),
        body: &B,
        request: Request,
        effects: &mut Vec<ClientEffect>,
    ) {
        let version = self.cluster.connections.version(peer, api_key, highest).unwrap_or(highest);
        let timeout_ns = self.cluster.request_timeout_ns;
        self.request_in_flight = true;
        let request = Some(request);
        self.cluster.send(now_ns, peer, api_key, version, body, timeout_ns, request, effects);
    }

    fn find_coordinator(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) {
        let body = FindCoordinatorRequest::default()
            .with_key(self.transactional_id().0)
            .with_key_type(TRANSACTION);
        self.send_find_coordinator(now_ns, &body, Request::Coordinator, effects);
    }

    pub(super) fn send_find_coordinator(
        &mut self,
        now_ns: u64,
        body: &FindCoordinatorRequest,
        request: Request,
        effects: &mut Vec<ClientEffect>,
    ) {
        let Some(peer) = self.cluster.any_ready(now_ns, Purpose::Data, effects) else { return };
        let api = (key::FIND_COORDINATOR, FIND_COORDINATOR_VERSION);
        self.send(now_ns, peer, api, body, request, effects);
    }

    fn init(&mut self, now_ns: u64, peer: Peer, effects: &mut Vec<ClientEffect>) {
        let (id, epoch) =
            if self.bumps_epoch { (self.producer.id, self.producer.epoch) } else { (-1, -1) };
        let body = InitProducerIdRequest::default()
            .with_transactional_id(Some(self.transactional_id()))
            .with_transaction_timeout_ms(self.transactions.timeout_ms)
            .with_producer_id(id.into())
            .with_producer_epoch(epoch);
        let api = (key::INIT_PRODUCER_ID, INIT_PRODUCER_ID_VERSION);
        self.send(now_ns, peer, api, &body, Request::Init, effects);
    }

    fn add_partition(
        &mut self,
        now_ns: u64,
        peer: Peer,
        partition: u32,
        effects: &mut Vec<ClientEffect>,
    ) {
        let topic = AddPartitionsToTxnTopic::default()
            .with_name(self.cluster.topic_name())
            .with_partitions(vec![partition.cast_signed()]);
        let body = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.transactional_id())
            .with_v3_and_below_producer_id(self.producer.id.into())
            .with_v3_and_below_producer_epoch(self.producer.epoch)
            .with_v3_and_below_topics(vec![topic]);
        let api = (key::ADD_PARTITIONS_TO_TXN, ADD_PARTITIONS_VERSION);
        self.send(now_ns, peer, api, &body, Request::AddPartition, effects);
    }

    fn produce(
        &mut self,
        now_ns: u64,
        partition: u32,
        bytes: Bytes,
        effects: &mut Vec<ClientEffect>,
    ) {
        let Some(leader) = self.cluster.leader(partition) else {
            self.cluster.refresh_soon(now_ns);
            return;
        };
        let peer = Peer { broker: leader.broker, purpose: Purpose::Data };
        if !self.cluster.connections.open(now_ns, peer, effects) {
            return;
        }
        let data = PartitionProduceData::default()
            .with_index(partition.cast_signed())
            .with_records(Some(bytes));
        let topic = TopicProduceData::default()
            .with_name(self.cluster.topic_name())
            .with_partition_data(vec![data]);
        let timeout_ms = i32::try_from(self.settings.request_timeout_ms).unwrap_or(i32::MAX);
        let body = ProduceRequest::default()
            .with_transactional_id(Some(self.transactional_id()))
            .with_acks(-1)
            .with_timeout_ms(timeout_ms)
            .with_topic_data(vec![topic]);
        let api = (key::PRODUCE, self.version_of(PRODUCE_VERSIONS));
        self.send(now_ns, peer, api, &body, Request::Produce, effects);
    }

    fn end(&mut self, now_ns: u64, peer: Peer, effects: &mut Vec<ClientEffect>) {
        let State::Open(transaction) = &self.state else { return };
        let body = EndTxnRequest::default()
            .with_transactional_id(self.transactional_id())
            .with_producer_id(self.producer.id.into())
            .with_producer_epoch(self.producer.epoch)
            .with_committed(transaction.commit);
        let api = (key::END_TXN, self.version_of(END_TXN_VERSIONS));
        self.send(now_ns, peer, api, &body, Request::End, effects);
    }

    pub(super) fn version_of(&self, (one_epoch, epoch_per_transaction): (i16, i16)) -> i16 {
        if self.transactions.epoch_per_transaction { epoch_per_transaction } else { one_epoch }
    }

    pub(super) fn on_connection_event(
        &mut self,
        now_ns: u64,
        event: ConnectionEvent<Request>,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<Request>>,
    ) {
        match event {
            ConnectionEvent::Disconnected { .. } => {}
            // The request may have been carried out; it is repeated.
            ConnectionEvent::RequestFailed { request, .. } => {
                if request == Request::Produce {
                    self.maybe_give_up(effects);
                }
                self.request_in_flight = false;
                self.coordinator = None;
                self.group_coordinator = None;
                self.cluster.refresh_soon(now_ns);
                self.retry(now_ns);
            }
            ConnectionEvent::Response { peer, request, version, body } => {
                self.request_in_flight = false;
                match self.take_response(peer, request, version, body, effects) {
                    Ok(0) => {}
                    Ok(error_code) if request == Request::CommitOffsets => {
                        self.on_offsets_refused(now_ns, error_code, effects);
                    }
                    Ok(error_code) => {
                        if request == Request::Produce && may_have_appended(error_code) {
                            self.maybe_give_up(effects);
                        }
                        self.on_error(now_ns, error_code, effects);
                    }
                    Err(protocol_error) => {
                        self.retry(now_ns);
                        self.cluster.on_invalid_response(
                            now_ns,
                            peer,
                            protocol_error,
                            effects,
                            out,
                        );
                    }
                }
            }
        }
    }

    /// Applies a successful response. Otherwise, returns its error code.
    fn take_response(
        &mut self,
        peer: Peer,
        request: Request,
        version: i16,
        body: Bytes,
        effects: &mut Vec<ClientEffect>,
    ) -> Result<i16, String> {
        let error_code = match request {
            Request::Coordinator => {
                let response = read::<FindCoordinatorResponse>(peer, version, body)?;
                self.coordinator = (response.error_code == 0).then_some(response.node_id.0);
                response.error_code
            }
            Request::Init => {
                let response = read::<InitProducerIdResponse>(peer, version, body)?;
                if response.error_code == 0 {
                    self.initialized(response.producer_id.0, response.producer_epoch, effects);
                }
                response.error_code
            }
            Request::AddPartition => {
                let response = read::<AddPartitionsToTxnResponse>(peer, version, body)?;
                let topics = response.results_by_topic_v3_and_below.iter();
                let result = topics.flat_map(|topic| &topic.results_by_partition).next();
                let result = result.ok_or("AddPartitionsToTxn has no result for the partition")?;
                if result.partition_error_code == 0
                    && let State::Open(transaction) = &mut self.state
                    && let Some(batch) = transaction.batches.front_mut()
                {
                    batch.is_added = true;
                }
                result.partition_error_code
            }
            Request::Produce => {
                let response = read::<ProduceResponse>(peer, version, body)?;
                let result = response.responses.iter().flat_map(|topic| &topic.partition_responses);
                let result = result.into_iter().next().ok_or("Produce has no result")?;
                if result.error_code == 0 {
                    self.acknowledged(result.base_offset, effects);
                }
                result.error_code
            }
            Request::GroupCoordinator | Request::AddOffsets | Request::CommitOffsets => {
                self.take_offsets_response(peer, request, version, body, effects)?
            }
            Request::End => {
                let response = read::<EndTxnResponse>(peer, version, body)?;
                if response.error_code == 0 {
                    self.ended(effects);
                    if self.transactions.epoch_per_transaction {
                        self.continue_as(response.producer_id.0, response.producer_epoch);
                    }
                }
                response.error_code
            }
        };
        Ok(error_code)
    }

    pub(super) fn on_error(
        &mut self,
        now_ns: u64,
        error_code: i16,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.retry(now_ns);
        self.cluster.refresh_soon(now_ns);
        match ErrorCode::from_code(error_code) {
            Some(ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable) => {
                self.coordinator = None;
            }
            Some(error) if is_retriable(error) => {}
            _ => self.replace_session(&name_of(error_code), effects),
        }
    }
}

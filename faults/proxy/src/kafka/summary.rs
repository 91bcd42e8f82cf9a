//! What a held message says, for the evidence of its fault.
//!
//! A summary has ids, epochs, offsets and error codes, and never the content of records. There is
//! none for other APIs than those below, or for a version that is newer than this code.

use super::frames;
use bytes::Bytes;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Decodable;
use std::collections::BTreeSet;

/// The decoded fields of a request or a response that the evidence of a hold shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// One for each partition, transaction or other subject of the message.
    pub details: Vec<String>,
    /// Of a response: the codes of all its subjects. 0: the request was accepted for one.
    pub error_codes: BTreeSet<i16>,
}

/// A message after its header.
struct Body {
    bytes: Bytes,
    version: i16,
}

impl Body {
    fn read<T: Decodable>(mut self) -> Option<T> {
        T::decode(&mut self.bytes, self.version).ok()
    }
}

/// `frame`: with its length.
pub(crate) fn from_request(head: &frames::RequestHeader, frame: &Bytes) -> Option<Summary> {
    let (key, mut bytes) = (ApiKey::try_from(head.api).ok()?, frame.slice(4..));
    RequestHeader::decode(&mut bytes, key.request_header_version(head.version)).ok()?;
    let details = request_details(key, Body { bytes, version: head.version })?;
    Some(Summary { details, ..Summary::default() })
}

fn request_details(key: ApiKey, body: Body) -> Option<Vec<String>> {
    let end = |commits: bool, producer: ProducerId, epoch: i16| {
        let result = if commits { "commit" } else { "abort" };
        format!("{result} of producer {} in epoch {epoch}", producer.0)
    };
    Some(match key {
        ApiKey::Produce => {
            let topics = body.read::<ProduceRequest>()?.topic_data.into_iter();
            let partitions = topics.flat_map(|topic| topic.partition_data);
            partitions.map(|partition| format!("partition {}", partition.index)).collect()
        }
        ApiKey::EndTxn => {
            let request: EndTxnRequest = body.read()?;
            vec![end(request.committed, request.producer_id, request.producer_epoch)]
        }
        ApiKey::WriteTxnMarkers => {
            let markers = body.read::<WriteTxnMarkersRequest>()?.markers.into_iter();
            markers
                .map(|marker| {
                    end(marker.transaction_result, marker.producer_id, marker.producer_epoch)
                })
                .collect()
        }
        ApiKey::AlterPartition => {
            let topics = body.read::<AlterPartitionRequest>()?.topics.into_iter();
            topics.flat_map(|topic| topic.partitions).map(proposed_isr).collect()
        }
        _ => return None,
    })
}

fn proposed_isr(proposal: alter_partition_request::PartitionData) -> String {
    let with_epochs = proposal.new_isr_with_epochs.iter().map(|member| &member.broker_id);
    let isr = Vec::from_iter(proposal.new_isr.iter().chain(with_epochs).map(|id| id.0));
    let (partition, epoch) = (proposal.partition_index, proposal.partition_epoch);
    format!("ISR {isr:?} for partition {partition} in partition epoch {epoch}")
}

/// `frame`: with its length.
pub(crate) fn from_response(request: &frames::RequestHeader, frame: &Bytes) -> Option<Summary> {
    let (key, mut bytes) = (ApiKey::try_from(request.api).ok()?, frame.slice(4..));
    ResponseHeader::decode(&mut bytes, key.response_header_version(request.version)).ok()?;
    let body = Body { bytes, version: request.version };
    match key {
        ApiKey::Produce => body.read().map(produced),
        _ => Some(Summary { details: Vec::new(), error_codes: error_codes(key, body)? }),
    }
}

fn produced(response: ProduceResponse) -> Summary {
    let mut summary = Summary::default();
    for partition in response.responses.iter().flat_map(|topic| &topic.partition_responses) {
        summary.error_codes.insert(partition.error_code);
        if partition.error_code == 0 {
            summary
                .details
                .push(format!("partition {} at offset {}", partition.index, partition.base_offset));
        }
    }
    summary
}

fn error_codes(key: ApiKey, body: Body) -> Option<BTreeSet<i16>> {
    // The codes at the end of a path of lists; `or`: the code of the whole response, which counts
    // if it is an error or the lists are empty.
    macro_rules! codes {
        ($type:ty) => { BTreeSet::from([body.read::<$type>()?.error_code]) };
        ($type:ty, $($list:ident).+ => $code:ident $(or $whole:ident)?) => {{
            let response: $type = body.read()?;
            let items = std::iter::once(&response)$(.flat_map(|item| &item.$list))+;
            let codes = BTreeSet::from_iter(items.map(|item| item.$code));
            $(let codes = match response.$whole {
                0 if !codes.is_empty() => codes,
                code => BTreeSet::from([code]),
            };)?
            codes
        }};
    }
    use ApiKey::*;
    Some(match key {
        Fetch => codes!(FetchResponse, responses.partitions => error_code or error_code),
        ListOffsets => codes!(ListOffsetsResponse, topics.partitions => error_code),
        OffsetCommit => codes!(OffsetCommitResponse, topics.partitions => error_code),
        JoinGroup => codes!(JoinGroupResponse),
        SyncGroup => codes!(SyncGroupResponse),
        Heartbeat => codes!(HeartbeatResponse),
        ConsumerGroupHeartbeat => codes!(ConsumerGroupHeartbeatResponse),
        InitProducerId => codes!(InitProducerIdResponse),
        AddPartitionsToTxn if body.version <= 3 => codes!(
            AddPartitionsToTxnResponse,
            results_by_topic_v3_and_below.results_by_partition => partition_error_code
        ),
        AddPartitionsToTxn => codes!(
            AddPartitionsToTxnResponse,
            results_by_transaction.topic_results.results_by_partition
                => partition_error_code or error_code
        ),
        AddOffsetsToTxn => codes!(AddOffsetsToTxnResponse),
        TxnOffsetCommit => codes!(TxnOffsetCommitResponse, topics.partitions => error_code),
        EndTxn => codes!(EndTxnResponse),
        WriteTxnMarkers => codes!(WriteTxnMarkersResponse, markers.topics.partitions => error_code),
        Vote => codes!(VoteResponse, topics.partitions => error_code or error_code),
        BeginQuorumEpoch => {
            codes!(BeginQuorumEpochResponse, topics.partitions => error_code or error_code)
        }
        EndQuorumEpoch => {
            codes!(EndQuorumEpochResponse, topics.partitions => error_code or error_code)
        }
        AlterPartition => {
            codes!(AlterPartitionResponse, topics.partitions => error_code or error_code)
        }
        BrokerRegistration => codes!(BrokerRegistrationResponse),
        BrokerHeartbeat => codes!(BrokerHeartbeatResponse),
        AllocateProducerIds => codes!(AllocateProducerIdsResponse),
        _ => return None,
    })
}

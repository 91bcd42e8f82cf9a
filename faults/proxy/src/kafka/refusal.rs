//! Error responses that the proxy sends instead of the broker.
//!
//! The response has the request's version, with the error code for every topic, partition or other
//! item in it. A request that cannot be decoded is an error, and is forwarded to the broker.

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable};

const REFUSABLE: [ApiKey; 10] = [
    ApiKey::Produce,
    ApiKey::ListOffsets,
    ApiKey::OffsetCommit,
    ApiKey::FindCoordinator,
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
    ApiKey::Heartbeat,
    ApiKey::InitProducerId,
    ApiKey::AddPartitionsToTxn,
    ApiKey::EndTxn,
];

/// The keys of the APIs to which the proxy can respond with an error.
pub fn refusable() -> impl Iterator<Item = i16> {
    REFUSABLE.into_iter().map(|key| key as i16)
}

/// The response, with its length, to a request without its length.
pub(crate) fn refuse(mut request: Bytes, error: i16) -> Result<Vec<u8>> {
    ensure!(request.len() >= 8, "a request of {} bytes is too short", request.len());
    let api = i16::from_be_bytes([request[0], request[1]]);
    let key = ApiKey::try_from(api).ok().context("unknown API key")?;
    let version = i16::from_be_bytes([request[2], request[3]]);
    let versions = key.valid_versions();
    ensure!(
        (versions.min..=versions.max).contains(&version),
        "{key:?} version {version} is not supported"
    );
    let head = RequestHeader::decode(&mut request, key.request_header_version(version))?;
    let mut out = BytesMut::zeroed(4);
    ResponseHeader::default()
        .with_correlation_id(head.correlation_id)
        .encode(&mut out, key.response_header_version(version))?;
    body(key, version, &mut request, error, &mut out)?;
    ensure!(!request.has_remaining(), "{key:?} has more bytes than its fields");
    let length = u32::try_from(out.len() - 4)?;
    out[..4].copy_from_slice(&length.to_be_bytes());
    Ok(out.to_vec())
}

fn body(
    key: ApiKey,
    version: i16,
    request: &mut Bytes,
    error: i16,
    out: &mut BytesMut,
) -> Result<()> {
    match key {
        ApiKey::Produce => produce(request, version, error)?.encode(out, version),
        ApiKey::ListOffsets => list_offsets(request, version, error)?.encode(out, version),
        ApiKey::OffsetCommit => offset_commit(request, version, error)?.encode(out, version),
        ApiKey::FindCoordinator => find_coordinator(request, version, error)?.encode(out, version),
        ApiKey::AddPartitionsToTxn => add_partitions(request, version, error)?.encode(out, version),
        ApiKey::JoinGroup => {
            let request = JoinGroupRequest::decode(request, version)?;
            let response = JoinGroupResponse::default().with_error_code(error);
            response.with_member_id(request.member_id).encode(out, version)
        }
        ApiKey::SyncGroup => {
            SyncGroupRequest::decode(request, version)?;
            SyncGroupResponse::default().with_error_code(error).encode(out, version)
        }
        ApiKey::Heartbeat => {
            HeartbeatRequest::decode(request, version)?;
            HeartbeatResponse::default().with_error_code(error).encode(out, version)
        }
        ApiKey::InitProducerId => {
            InitProducerIdRequest::decode(request, version)?;
            let response = InitProducerIdResponse::default().with_error_code(error);
            response.with_producer_id((-1).into()).with_producer_epoch(-1).encode(out, version)
        }
        ApiKey::EndTxn => {
            EndTxnRequest::decode(request, version)?;
            EndTxnResponse::default().with_error_code(error).encode(out, version)
        }
        other => bail!("{other:?} cannot be answered with an error"),
    }
}

fn produce(request: &mut Bytes, version: i16, error: i16) -> Result<ProduceResponse> {
    let request = ProduceRequest::decode(request, version)?;
    let topics = request.topic_data.into_iter().map(|topic| {
        let partitions = topic.partition_data.iter().map(|partition| {
            PartitionProduceResponse::default()
                .with_index(partition.index)
                .with_error_code(error)
                .with_base_offset(-1)
        });
        TopicProduceResponse::default()
            .with_partition_responses(partitions.collect())
            .with_name(topic.name)
            .with_topic_id(topic.topic_id)
    });
    Ok(ProduceResponse::default().with_responses(topics.collect()))
}

fn list_offsets(request: &mut Bytes, version: i16, error: i16) -> Result<ListOffsetsResponse> {
    let request = ListOffsetsRequest::decode(request, version)?;
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            ListOffsetsPartitionResponse::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(error)
        });
        ListOffsetsTopicResponse::default()
            .with_partitions(partitions.collect())
            .with_name(topic.name)
    });
    Ok(ListOffsetsResponse::default().with_topics(topics.collect()))
}

fn offset_commit(request: &mut Bytes, version: i16, error: i16) -> Result<OffsetCommitResponse> {
    let request = OffsetCommitRequest::decode(request, version)?;
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            OffsetCommitResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(error)
        });
        OffsetCommitResponseTopic::default()
            .with_partitions(partitions.collect())
            .with_name(topic.name)
            .with_topic_id(topic.topic_id)
    });
    Ok(OffsetCommitResponse::default().with_topics(topics.collect()))
}

fn find_coordinator(
    request: &mut Bytes,
    version: i16,
    error: i16,
) -> Result<FindCoordinatorResponse> {
    let request = FindCoordinatorRequest::decode(request, version)?;
    let response = FindCoordinatorResponse::default();
    if version < 4 {
        let none = response.with_node_id((-1).into()).with_port(-1);
        return Ok(none.with_error_code(error));
    }
    let none = |key| {
        let none = Coordinator::default().with_node_id((-1).into()).with_port(-1);
        none.with_key(key).with_error_code(error)
    };
    Ok(response.with_coordinators(request.coordinator_keys.into_iter().map(none).collect()))
}

fn add_partitions(
    request: &mut Bytes,
    version: i16,
    error: i16,
) -> Result<AddPartitionsToTxnResponse> {
    let request = AddPartitionsToTxnRequest::decode(request, version)?;
    let topic = |name: &TopicName, partitions: &[i32]| {
        let results = partitions.iter().map(|partition| {
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(*partition)
                .with_partition_error_code(error)
        });
        AddPartitionsToTxnTopicResult::default()
            .with_name(name.clone())
            .with_results_by_partition(results.collect())
    };
    let response = AddPartitionsToTxnResponse::default();
    if version < 4 {
        let topics = request.v3_and_below_topics.iter();
        let results =
            topics.map(|requested| topic(&requested.name, &requested.partitions)).collect();
        return Ok(response.with_results_by_topic_v3_and_below(results));
    }
    let results = request.transactions.into_iter().map(|transaction| {
        let topics = transaction
            .topics
            .iter()
            .map(|requested| topic(&requested.name, &requested.partitions));
        AddPartitionsToTxnResult::default()
            .with_topic_results(topics.collect())
            .with_transactional_id(transaction.transactional_id)
    });
    Ok(response.with_results_by_transaction(results.collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
    use kafka_protocol::protocol::StrBytes;

    fn encoded(key: ApiKey, version: i16, body: &impl Encodable) -> Bytes {
        let mut out = BytesMut::new();
        RequestHeader::default()
            .with_request_api_key(key as i16)
            .with_request_api_version(version)
            .with_correlation_id(77)
            .with_client_id(Some(StrBytes::from_static_str("x")))
            .encode(&mut out, key.request_header_version(version))
            .unwrap();
        body.encode(&mut out, version).unwrap();
        out.freeze()
    }

    #[test]
    fn produce_requests_of_every_version_are_rejected() {
        for version in 3..=13 {
            let partition = |index| {
                let records = Some(Bytes::from_static(b"not looked at"));
                PartitionProduceData::default().with_index(index).with_records(records)
            };
            let mut topic =
                TopicProduceData::default().with_partition_data(vec![partition(0), partition(4)]);
            topic = match version {
                13 => topic.with_topic_id(uuid(9)),
                _ => topic.with_name(TopicName(StrBytes::from_static_str("t"))),
            };
            let body = ProduceRequest::default().with_acks(-1).with_topic_data(vec![topic]);
            let answer = refuse(encoded(ApiKey::Produce, version, &body), 19).unwrap();
            let mut answer = Bytes::from(answer);
            assert_eq!(answer.get_u32() as usize, answer.remaining());
            let header = ApiKey::Produce.response_header_version(version);
            assert_eq!(ResponseHeader::decode(&mut answer, header).unwrap().correlation_id, 77);
            let answer = ProduceResponse::decode(&mut answer, version).unwrap();
            let partitions = &answer.responses[0].partition_responses;
            let errors: Vec<_> = partitions.iter().map(|p| (p.index, p.error_code)).collect();
            assert_eq!(errors, [(0, 19), (4, 19)]);
        }
    }

    fn uuid(n: u128) -> uuid::Uuid {
        uuid::Uuid::from_u128(n)
    }

    #[test]
    fn every_supported_api_is_rejected_in_every_version() {
        for key in REFUSABLE {
            let versions = key.valid_versions();
            for version in versions.min..=versions.max {
                // The crate has only the response of this version.
                if key == ApiKey::InitProducerId && version == versions.max {
                    continue;
                }
                let request = match key {
                    ApiKey::Produce => encoded(key, version, &ProduceRequest::default()),
                    ApiKey::ListOffsets => encoded(key, version, &ListOffsetsRequest::default()),
                    ApiKey::OffsetCommit => encoded(
                        key,
                        version,
                        &OffsetCommitRequest::default().with_retention_time_ms(-1),
                    ),
                    ApiKey::FindCoordinator => {
                        encoded(key, version, &FindCoordinatorRequest::default())
                    }
                    ApiKey::JoinGroup => encoded(key, version, &JoinGroupRequest::default()),
                    ApiKey::SyncGroup => encoded(key, version, &SyncGroupRequest::default()),
                    ApiKey::Heartbeat => encoded(key, version, &HeartbeatRequest::default()),
                    ApiKey::InitProducerId => {
                        encoded(key, version, &InitProducerIdRequest::default())
                    }
                    ApiKey::AddPartitionsToTxn => {
                        encoded(key, version, &AddPartitionsToTxnRequest::default())
                    }
                    ApiKey::EndTxn => encoded(key, version, &EndTxnRequest::default()),
                    other => panic!("no request of {other:?}"),
                };
                refuse(request, 7).unwrap_or_else(|e| panic!("{key:?} version {version}: {e}"));
            }
        }
    }

    #[test]
    fn an_invalid_request_is_an_error() {
        let whole = encoded(ApiKey::Heartbeat, 4, &HeartbeatRequest::default());
        for length in 0..whole.len() {
            assert!(refuse(whole.slice(..length), 7).is_err(), "{length} bytes");
        }
        assert!(refuse(Bytes::from_static(&[0, 200, 0, 0, 0, 0, 0, 0]), 7).is_err());
    }
}

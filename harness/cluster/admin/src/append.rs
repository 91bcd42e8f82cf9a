//! Appends single records that do not belong to the workload.

use crate::connection::{Admin, AdminError, Api};
use crate::describe::{check, topic_name};
use crate::topics::NO_LEADER_EPOCH;
use model::settings::Acks;
use wire::batch::{BatchBuilder, Compression};
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::produce_response::PartitionProduceResponse;
use wire::messages::{ProduceRequest, ProduceResponse};

const TIMEOUT_MS: i32 = 10_000;

impl Admin {
    /// Appends a record to partition 0, and returns its offset.
    ///
    /// # Errors
    /// The broker does not respond, or returns an error. The record may have been appended.
    ///
    /// # Panics
    /// With [`Acks::None`], to which a broker sends no response.
    pub fn append(
        &mut self,
        leader: i32,
        topic: &str,
        acks: Acks,
        wall_ms: i64,
    ) -> Result<i64, AdminError> {
        let acks = match acks {
            Acks::None => panic!("the offset is known only from a response"),
            Acks::Leader => 1,
            Acks::All => -1,
        };
        let request = one_record_request(topic, 0, wall_ms).with_acks(acks);
        let (address, response) = self.send_to_broker(leader, Api::PRODUCE, &request)?;
        produce_result(&address, response).map(|result| result.base_offset)
    }
}

/// A request with acks=1. The record has a key, because the topic may be compacted.
pub(crate) fn one_record_request(topic: &str, partition: u32, wall_ms: i64) -> ProduceRequest {
    let mut batch = BatchBuilder::new(Compression::None);
    batch.append(wall_ms, Some(b"highwater"), Some(b""), &[]);
    let data = PartitionProduceData::default()
        .with_index(partition as i32)
        .with_records(Some(batch.build(0, NO_LEADER_EPOCH)));
    let topic =
        TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(1).with_timeout_ms(TIMEOUT_MS).with_topic_data(vec![topic])
}

/// The partition's result in the response to [`one_record_request`], or its error.
pub(crate) fn produce_result(
    address: &str,
    response: ProduceResponse,
) -> Result<PartitionProduceResponse, AdminError> {
    let mut results = response.responses.into_iter().flat_map(|topic| topic.partition_responses);
    let Some(result) = results.next() else {
        let (address, reason) = (address.to_string(), "the response has no partition".to_string());
        return Err(AdminError::Protocol { address, api: Api::PRODUCE.name, reason });
    };
    check(address, Api::PRODUCE, result.error_code, result.error_message.as_ref())?;
    Ok(result)
}

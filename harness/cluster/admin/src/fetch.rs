//! Reads the batches of one replica, leader or follower, with the replica id that Kafka's replica
//! verification tool uses, and counts those of a leader.

use crate::connection::{Admin, AdminError, Api};
use crate::describe::{check, topic_name};
use crate::topics::{CONSUMER, DEBUGGING_REPLICA};
use wire::batch::BatchHeader;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::{BrokerId, FetchRequest, FetchResponse};

const BYTES_MAX: i32 = 1 << 20;

/// Record batches, without control batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchCounts {
    pub transactional: u64,
    pub plain: u64,
    /// The offset after the last batch, if there was one.
    pub next_offset: Option<i64>,
}

/// The response to a fetch of one partition.
#[derive(Clone, Debug, Default)]
pub struct Fetched {
    pub bytes: Vec<u8>,
    /// The client has exceeded a quota (KIP-219).
    pub is_throttled: bool,
}

impl Admin {
    /// The batches of a broker's replica, from the one with this offset on. The last one may be
    /// incomplete. There are none if the broker throttles the client, or does not know yet that
    /// they are committed.
    ///
    /// # Errors
    /// The broker does not respond, or returns an error such as OFFSET_OUT_OF_RANGE.
    pub fn fetch_replica(
        &mut self,
        broker: i32,
        topic: &str,
        partition: u32,
        offset: i64,
    ) -> Result<Fetched, AdminError> {
        self.fetch_as(DEBUGGING_REPLICA, broker, topic, partition, offset)
    }

    /// Counts the batches of one fetch from the leader. It needs only the rights of a consumer.
    ///
    /// # Errors
    /// The broker does not respond, or returns an error such as OFFSET_OUT_OF_RANGE.
    pub fn count_batches(
        &mut self,
        leader: i32,
        topic: &str,
        partition: u32,
        offset: i64,
    ) -> Result<BatchCounts, AdminError> {
        let bytes = self.fetch_as(CONSUMER, leader, topic, partition, offset)?.bytes;
        let (mut rest, mut counts) = (&bytes[..], BatchCounts::default());
        while let Ok(header) = BatchHeader::parse(rest) {
            match (header.is_control(), header.is_transactional()) {
                (true, _) => {}
                (false, true) => counts.transactional += 1,
                (false, false) => counts.plain += 1,
            }
            counts.next_offset = Some(header.next_offset());
            rest = rest.get(header.size_bytes()..).unwrap_or_default();
        }
        Ok(counts)
    }

    fn fetch_as(
        &mut self,
        replica: BrokerId,
        broker: i32,
        topic: &str,
        partition: u32,
        offset: i64,
    ) -> Result<Fetched, AdminError> {
        let partition = FetchPartition::default()
            .with_partition(partition as i32)
            .with_fetch_offset(offset)
            .with_partition_max_bytes(BYTES_MAX);
        let topic =
            FetchTopic::default().with_topic(topic_name(topic)).with_partitions(vec![partition]);
        let request = FetchRequest::default()
            .with_replica_id(replica)
            .with_max_bytes(BYTES_MAX)
            .with_topics(vec![topic]);
        let (address, response): (_, FetchResponse) =
            self.send_to_broker(broker, Api::FETCH, &request)?;
        check(&address, Api::FETCH, response.error_code, None)?;
        let is_throttled = response.throttle_time_ms > 0;
        let Some(result) = response.responses.into_iter().flat_map(|topic| topic.partitions).next()
        else {
            return Ok(Fetched { bytes: Vec::new(), is_throttled });
        };
        check(&address, Api::FETCH, result.error_code, None)?;
        Ok(Fetched { bytes: result.records.unwrap_or_default().into(), is_throttled })
    }
}

//! A synchronous commit of offsets with a time limit.
//!
//! The library's own has none, and blocks its caller for ever if the library has deadlocked. A
//! caller that polls again lets the [watchdog](super::watchdog) detect that.
#![allow(unsafe_code, reason = "the rdkafka crate does not expose rd_kafka_commit_queue")]

use rdkafka::client::{Client, ClientContext};
use rdkafka::error::{KafkaError, KafkaResult};
use rdkafka::topic_partition_list::TopicPartitionList;
use rdkafka::types::RDKafkaRespErr;
use rdkafka_sys as sys;
use std::collections::BTreeMap;
use std::time::Duration;

/// librdkafka sends an OffsetCommit request up to three times (`RD_KAFKA_REQUEST_DEFAULT_RETRIES`).
const ATTEMPTS: u32 = 3;
/// For connections, backoffs and a slow machine.
const MARGIN: Duration = Duration::from_secs(10);

/// The time after which a consumer with these properties should have had a result: librdkafka waits
/// for a coordinator for a session, and for each response for the socket's timeout.
pub(crate) fn time_limit(properties: &BTreeMap<String, String>) -> Duration {
    let timeout = |name: &str, default_ms| {
        let chosen_ms = properties.get(name).and_then(|value| value.parse().ok());
        Duration::from_millis(chosen_ms.unwrap_or(default_ms))
    };
    timeout("session.timeout.ms", 45_000) + ATTEMPTS * timeout("socket.timeout.ms", 60_000) + MARGIN
}

/// Commits the offsets of a consumer. After `limit` it returns a timeout, and the commit may still
/// take effect.
pub(crate) fn commit_within<C: ClientContext>(
    consumer: &Client<C>,
    offsets: &TopicPartitionList,
    limit: Duration,
) -> KafkaResult<()> {
    const NO_ERROR: RDKafkaRespErr = RDKafkaRespErr::RD_KAFKA_RESP_ERR_NO_ERROR;
    let handle = consumer.native_ptr();
    let limit_ms = i32::try_from(limit.as_millis()).unwrap_or(i32::MAX);
    // SAFETY: the handle and the list outlive these calls, and the library copies the list. It
    // discards a result whose queue was destroyed.
    let code = unsafe {
        let queue = sys::rd_kafka_queue_new(handle);
        let mut code =
            sys::rd_kafka_commit_queue(handle, offsets.ptr(), queue, None, std::ptr::null_mut());
        if code == NO_ERROR {
            let result = sys::rd_kafka_queue_poll(queue, limit_ms);
            if result.is_null() {
                code = RDKafkaRespErr::RD_KAFKA_RESP_ERR__TIMED_OUT;
            } else {
                code = sys::rd_kafka_event_error(result);
                sys::rd_kafka_event_destroy(result);
            }
        }
        sys::rd_kafka_queue_destroy(queue);
        code
    };
    if code == NO_ERROR { Ok(()) } else { Err(KafkaError::ConsumerCommit(code.into())) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::{Class, ClientError};
    use crate::librdkafka::offset_list;
    use rdkafka::ClientConfig;
    use rdkafka::consumer::{BaseConsumer, Consumer};
    use rdkafka::mocking::MockCluster;
    use rdkafka::topic_partition_list::Offset;
    use rdkafka::types::RDKafkaApiKey;

    #[test]
    fn a_commit_returns_the_coordinators_result_or_an_indeterminate_timeout() {
        let cluster = MockCluster::new(1).unwrap();
        cluster.create_topic("queue", 1, 1).unwrap();
        let consumer: BaseConsumer = ClientConfig::new()
            .set("bootstrap.servers", cluster.bootstrap_servers())
            .set("group.id", "group")
            .create()
            .unwrap();
        let offsets = offset_list("queue", &[(0, 7)].into()).unwrap();
        let commit = |limit| commit_within(consumer.client(), &offsets, limit);
        let class = |error| ClientError::from(error).class;

        assert_eq!(commit(Duration::MAX), Ok(()));
        let committed = consumer.committed_offsets(offsets.clone(), None).unwrap();
        assert_eq!(committed.elements()[0].offset(), Offset::Offset(7));

        let refusal = RDKafkaRespErr::RD_KAFKA_RESP_ERR_OFFSET_METADATA_TOO_LARGE;
        cluster.request_errors(RDKafkaApiKey::OffsetCommit, &[refusal]);
        assert_eq!(commit(Duration::MAX).map_err(class), Err(Class::Refused));

        cluster.broker_down(1).unwrap();
        assert_eq!(commit(Duration::ZERO).map_err(class), Err(Class::Other));
        // Closing the consumer waits for the commit.
        cluster.broker_up(1).unwrap();
    }

    #[test]
    fn the_limit_follows_from_the_consumers_timeouts() {
        assert_eq!(time_limit(&BTreeMap::new()), Duration::from_secs(235));
        let short =
            ["session.timeout.ms", "socket.timeout.ms"].map(|name| (name.into(), "2000".into()));
        assert_eq!(time_limit(&short.into()), Duration::from_secs(18));
    }
}

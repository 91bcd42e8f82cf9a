//! Keeps error codes away from the rdkafka crate that it cannot represent.
//!
//! librdkafka reports a broker's error code as it is, and the crate reads it as a Rust enum. A code
//! without a variant is undefined behaviour there: INCONSISTENT_TOPIC_ID, which Apache Kafka
//! returns to consumers of a recreated topic, ended highwater with SIGILL until librdkafka learned
//! that code. The linker replaces the functions below (`ld --wrap`, in `build.rs`), so that such a
//! code arrives as `Unknown`.

use rdkafka_sys::{rd_kafka_event_t, rd_kafka_message_t, rd_kafka_resp_err_t};
use std::ffi::c_int;

const FIRST: c_int = rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR__BEGIN as c_int;
const UNKNOWN: c_int = rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_UNKNOWN as c_int;

#[allow(unsafe_code, reason = "librdkafka's own functions, with codes as numbers")]
unsafe extern "C" {
    fn __real_rd_kafka_event_error(event: *mut rd_kafka_event_t) -> c_int;
    fn __real_rd_kafka_event_message_next(event: *mut rd_kafka_event_t) -> *mut rd_kafka_message_t;
}

/// The code if librdkafka has a name for it, or else `UNKNOWN`. The crate's enum has those names.
#[allow(unsafe_code, reason = "the crate does not expose the table of codes")]
fn known(code: c_int) -> c_int {
    let (mut table, mut length) = (std::ptr::null(), 0);
    // SAFETY: the function returns a static table.
    let table = unsafe {
        rdkafka_sys::rd_kafka_get_err_descs(&raw mut table, &raw mut length);
        std::slice::from_raw_parts(table, length)
    };
    // The table has an entry for each number from the first code; those without a code are empty.
    let entry =
        usize::try_from(i64::from(code) - i64::from(FIRST)).ok().and_then(|index| table.get(index));
    if entry.is_some_and(|entry| !entry.desc.is_null()) {
        return code;
    }
    tracing::debug!(code, "a broker returned an error code that librdkafka does not know");
    UNKNOWN
}

#[allow(unsafe_code, reason = "called by the rdkafka crate")]
#[unsafe(no_mangle)]
extern "C" fn __wrap_rd_kafka_event_error(event: *mut rd_kafka_event_t) -> c_int {
    // SAFETY: the caller passes its event.
    known(unsafe { __real_rd_kafka_event_error(event) })
}

#[allow(unsafe_code, reason = "called by the rdkafka crate")]
#[unsafe(no_mangle)]
extern "C" fn __wrap_rd_kafka_event_message_next(
    event: *mut rd_kafka_event_t,
) -> *mut rd_kafka_message_t {
    // SAFETY: the caller passes its event, and no other code uses the event's messages.
    unsafe {
        let message = __real_rd_kafka_event_message_next(event);
        if !message.is_null() {
            let code = (&raw mut (*message).err).cast::<c_int>();
            *code = known(*code);
        }
        message
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::consumer::{BaseConsumer, Consumer};
    use rdkafka::error::{KafkaError, RDKafkaErrorCode};
    use rdkafka::{ClientConfig, Offset, TopicPartitionList};
    use std::ffi::c_int;
    use std::time::Duration;

    const FETCH: i16 = 1;
    const UNKNOWN_TOPIC_ID: c_int = 100;
    const FETCH_SESSION_TOPIC_ID_ERROR: c_int = 106;

    #[test]
    #[allow(unsafe_code, reason = "the rdkafka crate sets only errors that it knows")]
    fn an_unknown_error_code_of_a_broker_arrives_as_unknown() {
        let mut config = ClientConfig::new();
        config.set("group.id", "readers").set("test.mock.num.brokers", "1");
        let consumer: BaseConsumer = config.create().expect("a consumer");
        let errors = [FETCH_SESSION_TOPIC_ID_ERROR; 3];
        // SAFETY: the consumer has a mock cluster, which copies the codes.
        unsafe {
            let cluster = rdkafka_sys::rd_kafka_handle_mock_cluster(consumer.client().native_ptr());
            rdkafka_sys::rd_kafka_mock_topic_create(cluster, c"queue".as_ptr(), 1, 1);
            let codes = errors.as_ptr().cast();
            rdkafka_sys::rd_kafka_mock_push_request_errors_array(
                cluster,
                FETCH,
                errors.len(),
                codes,
            );
        }
        let mut partitions = TopicPartitionList::new();
        partitions.add_partition_offset("queue", 0, Offset::Beginning).expect("an offset");
        consumer.assign(&partitions).expect("assigned");
        let error = std::iter::repeat_with(|| consumer.poll(Duration::from_secs(1)))
            .find_map(|polled| polled?.err());
        assert_eq!(error, Some(KafkaError::MessageConsumption(RDKafkaErrorCode::Unknown)));
    }

    #[test]
    fn known_codes_stay() {
        for code in [-185, 0, 3, UNKNOWN_TOPIC_ID] {
            assert_eq!(super::known(code), code);
        }
        for code in [FETCH_SESSION_TOPIC_ID_ERROR, 9_999, -9_999] {
            assert_eq!(super::known(code), -1);
        }
    }
}

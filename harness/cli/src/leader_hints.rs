//! Keeps librdkafka from crashing on a Fetch response that reports a partition without a leader.
//!
//! `rd_kafka_handle_Fetch_metadata_update` allocates an entry for each leader hint (KIP-951), but
//! skips those with the id -1, and later reads their uninitialised memory. The linker replaces the
//! function that reads a hint (`ld --wrap`, in `build.rs`), so that such a hint names an unknown
//! broker. librdkafka fills in that entry, and then ignores it.

use std::ffi::{c_int, c_void};

const UNKNOWN_BROKER: i32 = i32::MAX;

/// `rd_kafkap_CurrentLeader_t`
#[repr(C)]
struct CurrentLeader {
    id: i32,
    epoch: i32,
}

#[allow(unsafe_code, reason = "an internal function of librdkafka (rdkafka_request.h)")]
unsafe extern "C" {
    fn __real_rd_kafka_buf_read_CurrentLeader(from: *mut c_void, to: *mut CurrentLeader) -> c_int;
}

#[allow(unsafe_code, reason = "called by librdkafka")]
#[unsafe(no_mangle)]
extern "C" fn __wrap_rd_kafka_buf_read_CurrentLeader(
    response: *mut c_void,
    leader: *mut CurrentLeader,
) -> c_int {
    // SAFETY: the caller passes its buffer and its hint, which is written unless the result is -1.
    unsafe {
        let result = __real_rd_kafka_buf_read_CurrentLeader(response, leader);
        // Responses of share groups have the id and the epoch -1 where they have no hint.
        if result != -1 && (*leader).id < 0 && (*leader).epoch >= 0 {
            (*leader).id = UNKNOWN_BROKER;
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use rdkafka::consumer::{BaseConsumer, Consumer};
    use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
    use rdkafka::{ClientConfig, Offset, TopicPartitionList};
    use rdkafka_sys::rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NOT_LEADER_FOR_PARTITION as NOT_LEADER;
    use std::ffi::c_int;
    use std::time::Duration;

    const FETCH: i16 = 1;
    /// Makes glibc fill new memory with a pattern, so that reading it always has one effect.
    const M_PERTURB: c_int = -6;

    #[allow(unsafe_code, reason = "a function of glibc")]
    unsafe extern "C" {
        fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }

    #[test]
    #[allow(unsafe_code, reason = "the rdkafka crate cannot set a leader hint")]
    fn a_consumer_survives_a_response_with_one_leader_and_one_partition_without() {
        let producer: BaseProducer =
            ClientConfig::new().set("test.mock.num.brokers", "1").create().expect("a producer");
        let mock = producer.client().mock_cluster().expect("it has a mock cluster");
        mock.create_topic("queue", 2, 1).expect("a topic");
        let mut config = ClientConfig::new();
        config.set("group.id", "readers").set("bootstrap.servers", mock.bootstrap_servers());
        let consumer: BaseConsumer = config.create().expect("a consumer");
        let mut partitions = TopicPartitionList::new();
        partitions.add_partition_range("queue", 0, 1);
        partitions.set_all_offsets(Offset::Beginning).expect("offsets");
        consumer.assign(&partitions).expect("assigned");
        let pass_records = || {
            for partition in [0, 1] {
                let record = BaseRecord::<(), _>::to("queue").partition(partition).payload("x");
                producer.send(record).expect("queued");
            }
            producer.flush(None).expect("acknowledged");
            let polls = std::iter::repeat_with(|| consumer.poll(Duration::from_secs(1)));
            polls.flatten().flatten().nth(1).expect("polling does not end");
        };

        pass_records();
        // SAFETY: the producer owns the mock cluster, which copies its arguments.
        unsafe {
            mallopt(M_PERTURB, 0xAA);
            let cluster = rdkafka_sys::rd_kafka_handle_mock_cluster(producer.client().native_ptr());
            let topic = c"queue".as_ptr();
            rdkafka_sys::rd_kafka_mock_partition_push_leader_response(cluster, topic, 0, -1, 1);
            rdkafka_sys::rd_kafka_mock_push_request_errors_array(cluster, FETCH, 1, &NOT_LEADER);
        }
        pass_records();
    }
}

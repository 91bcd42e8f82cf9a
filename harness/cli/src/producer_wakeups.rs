//! Keeps librdkafka's idempotent producer from using a whole core while a broker does not respond.
//!
//! If a batch is ready, `rd_kafka_toppar_producer_serve` asks to be called again at once, and only
//! then finds that five records are in flight already. The linker replaces the function that sets
//! this time (`ld --wrap`, in `build.rs`). A response, or a request that can be written, still ends
//! the thread's wait at once.

use std::ffi::c_void;

/// The longest delay of a batch that waits for a response on another connection.
const RETRY_US: i64 = 10_000;

#[allow(unsafe_code, reason = "an internal function of librdkafka (rdkafka_msg.h)")]
unsafe extern "C" {
    fn __real_rd_kafka_msgq_allow_wakeup_at(
        queue: *mut c_void,
        to_transmit: *const c_void,
        wakeup_us: *mut i64,
        now_us: i64,
        linger_us: i64,
        batch_records: i32,
        batch_bytes: i64,
    ) -> u8;
}

#[allow(unsafe_code, reason = "called by librdkafka")]
#[unsafe(no_mangle)]
extern "C" fn __wrap_rd_kafka_msgq_allow_wakeup_at(
    queue: *mut c_void,
    to_transmit: *const c_void,
    wakeup_us: Option<&mut i64>,
    now_us: i64,
    linger_us: i64,
    batch_records: i32,
    batch_bytes: i64,
) -> u8 {
    let mut due_us = i64::MAX;
    // SAFETY: the caller passes its queues, and holds their lock.
    let is_ready = unsafe {
        __real_rd_kafka_msgq_allow_wakeup_at(
            queue,
            to_transmit,
            &raw mut due_us,
            now_us,
            linger_us,
            batch_records,
            batch_bytes,
        )
    };
    if let Some(wakeup_us) = wakeup_us {
        *wakeup_us = (*wakeup_us).min(if due_us <= now_us { now_us + RETRY_US } else { due_us });
    }
    is_ready
}

#[cfg(test)]
mod tests {
    use rdkafka::mocking::MockCluster;
    use rdkafka::producer::{BaseProducer, BaseRecord, DeliveryResult, Producer, ProducerContext};
    use rdkafka::{ClientConfig, ClientContext, Statistics};
    use std::sync::OnceLock;
    use std::time::Duration;

    /// The first statistics with many unanswered sends.
    struct Backlog(OnceLock<Statistics>);

    impl ClientContext for Backlog {
        fn stats(&self, statistics: Statistics) {
            if statistics.msg_cnt > 100 {
                self.0.get_or_init(|| statistics);
            }
        }
    }

    impl ProducerContext for Backlog {
        type DeliveryOpaque = ();

        fn delivery(&self, _: &DeliveryResult<'_>, (): ()) {}
    }

    #[test]
    fn a_producer_with_unanswered_sends_waits() {
        let (_, version) = rdkafka::util::get_rdkafka_version();
        assert!(version.starts_with("2.16."), "compare the signature with {version}'s");
        let cluster = MockCluster::new(1).unwrap();
        cluster.create_topic("queue", 1, 1).unwrap();
        let producer: BaseProducer<Backlog> = ClientConfig::new()
            .set("bootstrap.servers", cluster.bootstrap_servers())
            .set("enable.idempotence", "true")
            .set("statistics.interval.ms", "100")
            .create_with_context(Backlog(OnceLock::new()))
            .unwrap();
        let send = || producer.send(BaseRecord::<(), _>::to("queue").payload("a")).unwrap();
        send();
        producer.flush(Duration::from_secs(60)).unwrap();
        cluster.broker_round_trip_time(1, Duration::from_secs(600)).unwrap();
        while producer.context().0.get().is_none() {
            send();
            producer.poll(Duration::from_millis(10));
        }
        let statistics = producer.context().0.get().unwrap();
        let wakeups: u64 = statistics.brokers.values().filter_map(|broker| broker.wakeups).sum();
        let age_ms = statistics.age as u64 / 1_000;
        assert!(wakeups < age_ms, "{wakeups} wake-ups in {age_ms} ms");
    }
}

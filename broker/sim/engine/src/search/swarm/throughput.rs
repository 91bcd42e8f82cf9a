//! Keeps the drawn fetch size large enough for the drawn load and network, so that a failure is a
//! bug and not an overload.
//!
//! Guarantee: followers can fetch several times what producers send. Not guaranteed: that producers
//! send everything before their delivery timeout; an overloaded producer is a valid test.

use scenario::{Producer, Scenario};

/// The size of a batch with one record, without the record.
const BATCH_BYTES: u64 = 80;
/// How many times the produced volume followers must be able to fetch.
const FETCH_HEADROOM: u64 = 4;

/// `replica.fetch.wait.max.ms` in schedules with `replica.fetch.min.bytes`.
pub(super) const FETCH_WAIT_MS: u64 = 30;

const FETCH_BYTES: &str = "replica.fetch.max.bytes";

/// Raises `replica.fetch.max.bytes` where followers could not keep up and ISRs would shrink and
/// grow forever.
pub(super) fn ensure_fetch_bytes(scenario: &mut Scenario) {
    let least = min_fetch_bytes(scenario);
    let partitions: u64 = scenario.topics.iter().map(|topic| u64::from(topic.partitions)).sum();
    let properties = &mut scenario.cluster.properties;
    raise(properties.get_mut(FETCH_BYTES), least);
    raise(properties.get_mut("replica.fetch.response.max.bytes"), least * partitions);
}

/// Raises a number, if it is set.
pub(super) fn raise(value: Option<&mut String>, least: u64) {
    if let Some(value) = value.filter(|value| value.parse().is_ok_and(|drawn: u64| drawn < least)) {
        *value = least.to_string();
    }
}

/// Whether the producer catches up after a fault, even with one record in flight at a time.
pub(super) fn keeps_up(scenario: &Scenario, producer: &Producer) -> bool {
    let (network, disk) = (&scenario.network, &scenario.disk);
    // To the leader, to a follower, and back; both may sync.
    let acknowledged_us = 4 * (network.delay_us_min + network.delay_us_mean)
        + 2 * (disk.sync_us_min + disk.sync_us_mean);
    2 * acknowledged_us < producer.send_every_us
        && !scenario.cluster.properties.contains_key("replica.fetch.min.bytes")
        && scenario.operator.iter().all(|operator| operator.quotas.is_empty())
}

fn min_fetch_bytes(scenario: &Scenario) -> u64 {
    let (network, disk) = (&scenario.network, &scenario.disk);
    let latency_us = network.delay_us_min + network.delay_us_mean;
    let write_us = disk.cached_us_min + disk.cached_us_mean;
    // The follower may sync each partition's records, one after the other, before its next fetch.
    let partitions: u64 = scenario.topics.iter().map(|topic| u64::from(topic.partitions)).sum();
    let append_us = 2 * write_us + disk.sync_us_min + disk.sync_us_mean;
    // A response that cannot reach `replica.fetch.min.bytes` is sent after the whole wait.
    let waits = scenario.cluster.properties.contains_key("replica.fetch.min.bytes");
    let wait_us = if waits { 1_000 * FETCH_WAIT_MS } else { 0 };
    let fetch_us = 2 * latency_us + partitions * append_us + wait_us;
    let of_producer = |producer: &Producer| {
        let partitions = u64::from(scenario.topics[producer.topic].partitions);
        let record_bytes = u64::from(producer.record_bytes) + BATCH_BYTES;
        FETCH_HEADROOM * record_bytes * fetch_us / (producer.send_every_us * partitions)
    };
    let of_topic = |topic: usize| -> u64 {
        scenario.producers.iter().filter(|producer| producer.topic == topic).map(of_producer).sum()
    };
    (0..scenario.topics.len()).map(of_topic).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_keep_up_on_a_slow_network() {
        let mut scenario = crate::search::swarm::broad(1);
        scenario.network.delay_us_min = 1_000;
        scenario.network.delay_us_mean = 19_000;
        for producer in &mut scenario.producers {
            producer.send_every_us = 4_000;
            producer.record_bytes = 920;
        }
        for topic in &mut scenario.topics {
            topic.partitions = 1;
        }
        let fetch_bytes = |scenario: &Scenario| -> u64 {
            scenario.cluster.properties[FETCH_BYTES].parse().expect("a number")
        };
        scenario.cluster.properties.insert(FETCH_BYTES.to_owned(), "200".to_owned());
        ensure_fetch_bytes(&mut scenario);
        // Ten sends in 40 ms, with the headroom of four.
        assert!(fetch_bytes(&scenario) >= 40_000, "{}", fetch_bytes(&scenario));
        scenario.cluster.properties.insert(FETCH_BYTES.to_owned(), "90000000".to_owned());
        ensure_fetch_bytes(&mut scenario);
        assert_eq!(fetch_bytes(&scenario), 90_000_000, "a sufficient value is kept");
        scenario.cluster.properties.remove(FETCH_BYTES);
        ensure_fetch_bytes(&mut scenario);
        assert!(!scenario.cluster.properties.contains_key(FETCH_BYTES));
    }
}

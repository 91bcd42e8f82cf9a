//! Removes from a schedule what a correct broker does not survive: the known weaknesses of Kafka's
//! protocol (`docs/reference/broker.md`), and settings with which it cannot keep up with the load.
//!
//! Guarantee: [`apply`] is idempotent. So faults and settings can be drawn, or changed later,
//! without regard to each other.

use super::throughput::{FETCH_WAIT_MS, ensure_fetch_bytes, keeps_up, raise};
use super::{features, retention};
use scenario::{FaultKind, Producer, Scenario, VERIFICATION};
use std::collections::BTreeMap;

/// The size of the smallest batch of a producer, and of an entry of a time index.
const BATCH_BYTES_MIN: u64 = 130;
const INDEX_ENTRY_BYTES: u64 = 12;
/// The drawn limits on the size of a batch permit records up to this size.
const RECORD_BYTES_USUAL: u32 = 1_500;

pub(crate) fn apply(scenario: &mut Scenario) {
    late_requests(scenario);
    late_batches(scenario);
    end_markers(scenario);
    bit_rot(scenario);
    refusals(scenario);
    clock_jumps(scenario);
    elections(scenario);
    producer_expiration(scenario);
    consumer_quotas(scenario);
    sizes(scenario);
    ensure_fetch_bytes(scenario);
}

/// Without an epoch for each transaction, no broker can tell these late requests from those of the
/// producer's next transaction (KAFKA-17754, KIP-1228).
fn late_requests(scenario: &mut Scenario) {
    if scenario.transactions().all(|transactions| transactions.epoch_per_transaction) {
        return;
    }
    for fault in &mut scenario.faults {
        if let FaultKind::DelayApi(late) | FaultKind::HoldRequest(late) = &fault.kind
            && ["txn-offset-commit", "end-txn", "write-txn-markers"].contains(&late.api.as_str())
        {
            fault.kind = FaultKind::DelayResponse(late.clone());
        }
    }
}

/// Without verification, a batch that arrives after its abort begins a transaction that no
/// coordinator ends (KIP-890).
fn late_batches(scenario: &mut Scenario) {
    if scenario.cluster.properties.contains_key(VERIFICATION) {
        let of_copiers = scenario.copiers.iter_mut().map(|copier| &mut copier.producer);
        for producer in scenario.producers.iter_mut().chain(of_copiers) {
            producer.aborts_after_timeout = false;
        }
    }
}

/// Keeps the end markers of topics that can have several replicas. One that is out of sync for
/// longer than `delete.retention.ms` may never get a marker, and the next one then decides its
/// transaction.
fn end_markers(scenario: &mut Scenario) {
    for producer in scenario.producers.iter().filter(|producer| producer.transactions.is_some()) {
        let is_reassigned = scenario.has_fault(
            |kind| matches!(kind, FaultKind::Reassign { topic, .. } if *topic == producer.topic),
        );
        let topic = &mut scenario.topics[producer.topic];
        if topic.replication_factor > 1 || is_reassigned {
            topic.properties.remove("delete.retention.ms");
        }
    }
}

/// A disk with bit rot is replaced when the cluster is healed. A reassignment may have left the
/// only copy on it.
fn bit_rot(scenario: &mut Scenario) {
    if features::REASSIGNMENT(scenario) {
        scenario.faults.retain(|fault| !matches!(fault.kind, FaultKind::BitRot { .. }));
    }
}

/// All batches of an overloaded producer are full and old, so that these limits would refuse each.
/// So would they the batches of a burst, and large records.
fn refusals(scenario: &mut Scenario) {
    for producer in &scenario.producers {
        let is_large = producer.burst_records > 0 || producer.record_bytes > RECORD_BYTES_USUAL;
        if is_large || !keeps_up(scenario, producer) {
            let properties = &mut scenario.topics[producer.topic].properties;
            properties.remove("max.message.bytes");
            properties.remove("message.timestamp.before.max.ms");
        }
    }
}

/// A jump is not undone, so that all records may count as too old or too new for ever.
fn clock_jumps(scenario: &mut Scenario) {
    let by_time =
        ["retention.ms", "message.timestamp.before.max.ms", "message.timestamp.after.max.ms"];
    let mut keys = scenario.topics.iter().flat_map(|topic| topic.properties.keys());
    if keys.any(|key| by_time.contains(&key.as_str())) {
        scenario.faults.retain(|fault| !matches!(fault.kind, FaultKind::ClockJump { .. }));
    }
}

/// Unclean elections lose records by design. So does the election of the last leader after faults
/// beyond the budget, where the invariants expect that of the most complete log.
fn elections(scenario: &mut Scenario) {
    if scenario.exceeds_promise {
        scenario.cluster.properties.remove("unclean.recovery.manager.enabled");
        return;
    }
    for topic in &mut scenario.topics {
        topic.properties.remove("unclean.leader.election.enable");
    }
}

/// A broker appends a retry again when the state of its producer has expired, unless the
/// coordinator knows that its transaction has ended.
fn producer_expiration(scenario: &mut Scenario) {
    let needs_state = |producer: &Producer| producer.idempotence && producer.transactions.is_none();
    if scenario.producers.iter().any(needs_state)
        || scenario.transactions().any(|transactions| !transactions.epoch_per_transaction)
    {
        scenario.cluster.properties.remove("producer.id.expiration.ms");
    }
}

/// A response that exceeds the quota is sent without its records (`KafkaApis.handleFetchRequest`).
/// So a consumer may never get a batch that exceeds the quota of the shortest window, one second.
fn consumer_quotas(scenario: &mut Scenario) {
    let batch_bytes = retention::batch_bytes_max(scenario);
    let quotas = scenario.operator.iter_mut().flat_map(|operator| &mut operator.quotas);
    for (_, bytes) in quotas.filter(|(client, _)| client.starts_with('c')) {
        *bytes = batch_bytes.max(*bytes);
    }
}

/// A fetch ends with its segment, which ends when it or its index is full.
fn sizes(scenario: &mut Scenario) {
    let entries = retention::inflow_bytes(scenario) / BATCH_BYTES_MIN + 2;
    let least = BTreeMap::from([
        ("segment.bytes", retention::segment_bytes_min(scenario)),
        ("segment.index.bytes", entries * INDEX_ENTRY_BYTES),
    ]);
    let first = scenario.topics.iter_mut().flat_map(|topic| &mut topic.properties);
    let later = scenario.faults.iter_mut().filter_map(|fault| match &mut fault.kind {
        FaultKind::AlterTopic { key, value, .. } => Some((&*key, value)),
        _ => None,
    });
    for (key, value) in first.chain(later) {
        raise(Some(value), least.get(key.as_str()).copied().unwrap_or(0));
    }
    let properties = &mut scenario.cluster.properties;
    raise(properties.get_mut("log.segment.bytes"), least["segment.bytes"]);
    raise(properties.get_mut("log.index.size.max.bytes"), least["segment.index.bytes"]);
    // Each acknowledgement may wait for as long as a fetch does.
    if properties.contains_key("replica.fetch.min.bytes") {
        properties.insert("replica.fetch.wait.max.ms".to_owned(), FETCH_WAIT_MS.to_string());
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_producer_that_keeps_up_gets_limits_on_its_batches() {
        let mut scenario = crate::search::swarm::without_faults(0);
        for (send_every_us, is_kept) in [(1_000_000, true), (100, false)] {
            scenario.producers[0].send_every_us = send_every_us;
            scenario.topics[0].properties.insert("max.message.bytes".into(), "4000".into());
            super::apply(&mut scenario);
            assert_eq!(scenario.topics[0].properties.contains_key("max.message.bytes"), is_kept);
        }
    }

    #[test]
    fn the_quota_of_a_consumer_permits_the_largest_batch_of_any_producer() {
        let mut scenario = crate::search::swarm::without_faults(0);
        let second = &mut scenario.producers[1];
        (second.topic, second.batch_records_max, second.record_bytes) = (0, 7, 1_440);
        let quotas = ["p1", "c1"].map(|client| (client.to_owned(), 4_787)).into();
        scenario.operator = Some(scenario::Operator { quotas, ..Default::default() });
        super::apply(&mut scenario);
        let quotas = scenario.operator.expect("an operator").quotas;
        assert!(quotas["c1"] > 7 * 1_440, "{quotas:?}");
        assert_eq!(quotas["p1"], 4_787, "a broker appends a batch that exceeds the quota");
    }

    #[test]
    fn drawn_schedules_are_within_the_limits() {
        for seed in 0..300 {
            let drawn = crate::search::swarm::draw(seed);
            let mut limited = drawn.clone();
            super::apply(&mut limited);
            assert_eq!(limited, drawn);
        }
    }
}

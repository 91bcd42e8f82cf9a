//! Loads that fill the buffers and tables of the broker, and producers that do not wait for the
//! outcome of every request.
//!
//! The draws of other modules are not affected.

use super::Draw;
use scenario::{Producer, Scenario};

const BURSTS_PERCENT: u64 = 30;
const LARGE_RECORDS_PERCENT: u64 = 4;
const ABORTS_AFTER_TIMEOUT_PERCENT: u64 = 50;
/// From one burst to the next. It is near the sessions and the allowed lag.
const PERIOD_US_MAX: u64 = 1_500_000;

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "load");
    if draw.percent(BURSTS_PERCENT) {
        // With only some of them, a partition is never idle.
        let count = draw.of(&[1, scenario.producers.len(), scenario.producers.len()]);
        scenario.producers.iter_mut().take(count).for_each(|each| send_in_bursts(&mut draw, each));
    } else if draw.percent(LARGE_RECORDS_PERCENT) && scenario.operator.is_none() {
        send_large_records(&mut draw, &mut scenario.producers[0]);
    }
    let of_copiers = scenario.copiers.iter_mut().map(|copier| &mut copier.producer);
    let producers = scenario.producers.iter_mut().filter(|each| each.transactions.is_some());
    for producer in producers.chain(of_copiers) {
        producer.aborts_after_timeout = draw.percent(ABORTS_AFTER_TIMEOUT_PERCENT);
    }
}

/// Either batches of dozens of records, or more batches than may be in flight.
fn send_in_bursts(draw: &mut Draw, producer: &mut Producer) {
    let most = (PERIOD_US_MAX / producer.send_every_us).clamp(4, 200);
    producer.burst_records = u32::try_from(draw.between(most / 3, most)).expect("few records");
    producer.record_bytes = producer.record_bytes.min(150);
    if draw.percent(60) || producer.transactions.is_some() {
        producer.batch_records_max = producer.burst_records.max(20);
    }
}

/// A log soon exceeds the megabyte in which recovery, compaction and moves read it.
fn send_large_records(draw: &mut Draw, producer: &mut Producer) {
    producer.record_bytes = draw.u32(20_000, 80_000);
    producer.send_every_us = draw.between(30_000, 80_000);
    producer.batch_records_max = producer.batch_records_max.min(4);
    if let Some(transactions) = &mut producer.transactions {
        transactions.records_max = transactions.records_max.min(producer.batch_records_max);
    }
}

#[cfg(test)]
mod tests {
    use crate::run::run;
    use scenario::{FaultKind, FaultTarget, Messages, Peers, Scenario, ScheduledFault};

    fn with_transactions() -> Scenario {
        let text = include_str!("../../../tests/long/regressions/late-end-txn.toml");
        toml::from_str(text).expect("a schedule")
    }

    #[test]
    fn a_batch_that_arrives_after_its_abort_is_refused() {
        for epoch_per_transaction in [false, true] {
            let mut scenario = with_transactions();
            let producer = &mut scenario.producers[0];
            producer.aborts_after_timeout = true;
            producer.transactions.as_mut().expect("it has some").epoch_per_transaction =
                epoch_per_transaction;
            let (api, peers) = ("produce".to_owned(), Peers::Clients);
            let late = Messages { target: None, peers, api, messages: 8, delay_ms: 300 };
            scenario.phases.faults_ms = 1_500;
            scenario.faults = vec![ScheduledFault::at(100, 1_000, FaultKind::HoldRequest(late))];
            let outcome = run(&scenario, false);
            assert_eq!(outcome.failure, None);
            assert!(outcome.states.contains_key("producer: gave up"));
        }
    }

    #[test]
    fn a_broker_that_was_shut_down_stays_down_for_the_time_of_the_fault() {
        let mut scenario = with_transactions();
        let shutdown = FaultKind::Shutdown { target: FaultTarget::Node(1) };
        scenario.phases.faults_ms = 6_000;
        scenario.faults = vec![ScheduledFault::at(100, 5_000, shutdown)];
        let timeline = run(&scenario, true).timeline;
        let last_ms = |text: &str| {
            let mut of_node = timeline.iter().filter(|event| event.host == 1);
            of_node.rfind(|event| event.text.starts_with(text)).expect(text).at_ns / 1_000_000
        };
        assert_eq!(last_ms("process started") - last_ms("fault 1"), 5_000);
    }
}

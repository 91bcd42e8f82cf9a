//! Adds group members that copy a topic in transactions to some schedules, with faults on their
//! requests. The draws of other modules are not affected.

use super::{Draw, messages, retention};
use model::settings::Acks;
use scenario::{
    Consumer, Copier, FaultKind, GroupProtocol, Messages, Peers, Producer, Scenario,
    ScheduledFault, Topic, Transactions,
};
use std::collections::BTreeMap;

const CHANCE_PERCENT: u64 = 12;
/// The name of the topic with the copies.
const COPIES: &str = "copies";

pub(super) const OF_COPIERS: &[&str] = &[
    OFFSETS,
    OFFSETS,
    END_TXN,
    END_TXN,
    "offset-fetch",
    "add-offsets-to-txn",
    "add-partitions-to-txn",
    "init-producer-id",
];
const OFFSETS: &str = "txn-offset-commit";
const END_TXN: &str = "end-txn";
const MARKERS: &str = "write-txn-markers";
pub(super) const OF_BROKERS: &[&str] = &[MARKERS, MARKERS, "add-partitions-to-txn"];

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "copiers");
    if scenario.exceeds_promise || !draw.feature(scenario, CHANCE_PERCENT) {
        return;
    }
    let topics: Vec<usize> =
        (0..scenario.topics.len()).filter(|topic| keeps_records(scenario, *topic)).collect();
    if topics.is_empty() {
        return;
    }
    let topic = draw.of(&topics);
    let members = draw.between(1, scenario.topics[topic].partitions.min(2).into());
    add(&mut draw, scenario, topic, members);
    if draw.percent(60) {
        for _ in 0..draw.between(1, 4) {
            lose_messages(&mut draw, scenario);
        }
    }
    if draw.percent(60) {
        for _ in 0..draw.between(1, 3) {
            restart(&mut draw, scenario);
        }
    }
}

/// Whether every record stays until the end of the schedule.
fn keeps_records(scenario: &Scenario, index: usize) -> bool {
    let topic = &scenario.topics[index];
    let is_recreated = |fault: &ScheduledFault| {
        matches!(
            fault.kind,
            FaultKind::RecreateTopic { topic } if topic == index
        )
    };
    !topic.properties.contains_key("cleanup.policy")
        && !retention::is_short(topic)
        && !scenario.faults.iter().any(is_recreated)
}

/// Adds a topic, and members of one group that copy this one to it.
pub(super) fn add(draw: &mut Draw, scenario: &mut Scenario, from: usize, members: u64) {
    let input = &scenario.topics[from];
    let partitions = input.partitions;
    let replicas = scenario.cluster.brokers.min(3);
    let min_isr = replicas.min(2).to_string();
    let output = Topic {
        name: COPIES.to_owned(),
        partitions,
        replication_factor: replicas,
        properties: BTreeMap::from([("min.insync.replicas".to_owned(), min_isr)]),
    };
    let to = scenario.topics.len();
    scenario.topics.push(output);
    let protocol = draw.of(&[GroupProtocol::Classic, GroupProtocol::Consumer]);
    let epoch_per_transaction = draw.percent(50);
    for _ in 0..members {
        let transactions = Transactions {
            records_max: u32::try_from(draw.scaled(1, 200)).expect("few records"),
            abort_percent: draw.of(&[0, 10, 30]),
            epoch_per_transaction,
            timeout_ms: i32::try_from(draw.scaled(1_000, 5_000)).expect("seconds"),
        };
        let consumer = Consumer {
            topic: from,
            group: Some(COPIES.to_owned()),
            fetch_wait_ms: draw.scaled(20, 500),
            fetch_bytes_max: u32::try_from(draw.scaled(2_000, 100_000)).expect("few bytes"),
            request_timeout_ms: draw.between(600, 2_500),
            metadata_refresh_ms: draw.scaled(50, 1_000),
            lag_every_ms: 0,
            session_timeout_ms: draw.between(1_500, 6_000),
            protocol,
            switches_protocol: false,
            is_static: false,
            fetch_bytes_min: None,
            rack: None,
        };
        let producer = Producer {
            topic: to,
            acks: Acks::All,
            idempotence: true,
            retries: 1_000_000,
            in_flight_requests_max: 1,
            send_every_us: 0,
            batch_records_max: 1,
            record_bytes: 64,
            request_timeout_ms: draw.between(300, 2_000),
            delivery_timeout_ms: 10_000,
            retry_backoff_ms: draw.scaled(5, 100),
            metadata_refresh_ms: draw.scaled(50, 1_000),
            compression: 0,
            first_sequence: 0,
            burst_records: 0,
            aborts_after_timeout: false,
            transactions: None,
        };
        scenario.copiers.push(Copier { consumer, producer, transactions });
    }
}

/// Some requests or responses are lost or late.
fn lose_messages(draw: &mut Draw, scenario: &mut Scenario) {
    let (api, peers) = match draw.percent(75) {
        true => (draw.of(OF_COPIERS), Peers::Clients),
        false => (draw.of(OF_BROKERS), Peers::Nodes),
    };
    let messages = Messages { target: None, peers, api: api.to_owned(), messages: 0, delay_ms: 0 };
    let at_ms = draw.between(0, scenario.phases.faults_ms);
    let (for_ms, kind) = messages::fault_on(draw, messages);
    scenario.faults.push(ScheduledFault::at(at_ms, for_ms, kind));
}

fn restart(draw: &mut Draw, scenario: &mut Scenario) {
    let copiers = scenario.copiers.len();
    let first = scenario.client_topics().count() - copiers;
    let client = first + draw.between(0, copiers as u64 - 1) as usize;
    let at_ms = draw.between(0, scenario.phases.faults_ms);
    scenario.faults.push(ScheduledFault::at(at_ms, 0, FaultKind::RestartClient { client }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "a long test"]
    fn restarted_copiers_copy_each_record_once() {
        for seed in 0..4 {
            let mut scenario = crate::search::swarm::broad(seed);
            scenario.exceeds_promise = false;
            scenario.faults.retain(|fault| !matches!(fault.kind, FaultKind::RecreateTopic { .. }));
            scenario.copiers.clear();
            let mut draw = Draw::new(seed, "copiers");
            let members = scenario.topics[1].partitions.min(2).into();
            add(&mut draw, &mut scenario, 1, members);
            (0..3).for_each(|_| restart(&mut draw, &mut scenario));
            assert_eq!(scenario.check(), Ok(()), "seed {seed}");
            let outcome = crate::run::run(&scenario, false);
            assert_eq!(outcome.failure, None, "seed {seed}");
            assert!(outcome.states.contains_key("transaction: group offsets"), "seed {seed}");
        }
    }

    #[test]
    fn few_schedules_have_copiers() {
        let some = (0..200).filter(|seed| !crate::search::swarm::broad(*seed).copiers.is_empty());
        assert!((5..60).contains(&some.count()));
    }
}

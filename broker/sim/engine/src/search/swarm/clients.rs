//! Clients as they are in production: several write to one topic, they pause, they overlap with
//! their successors, and their requests arrive after the retries. Nodes retry in the same way.

use super::features::{self, Feature};
use super::{Draw, producer};
use scenario::{FaultKind, Messages, Peers, Scenario, ScheduledFault, Transactions};

const CHANCE_PERCENT: u64 = 35;
const SHARED_TOPIC_PERCENT: u64 = 15;

/// The requests of clients that change something.
const OF_CLIENTS: &[(Feature, &[&str])] = &[
    (features::ANY, &["produce", "produce"]),
    (features::GROUPS, &["offset-commit"]),
    (features::CLASSIC_GROUPS, &["join-group", "sync-group", "heartbeat"]),
    (features::CONSUMER_GROUPS, &["consumer-group-heartbeat"; 2]),
    (features::STREAMS_GROUPS, &["streams-group-heartbeat"; 2]),
    (features::SHARE_GROUPS, &["share-fetch", "share-acknowledge", "share-group-heartbeat"]),
    (features::TRANSACTIONS, &["produce", "init-producer-id", "add-partitions-to-txn", "end-txn"]),
    (features::COPIERS, &["add-offsets-to-txn", "txn-offset-commit"]),
];
const OF_NODES: &[(Feature, &[&str])] = &[
    (features::ANY, &["fetch", "broker-heartbeat", "broker-registration"]),
    (features::REPLICATION, &["fetch", "alter-partition", "alter-partition"]),
    (features::QUORUM, &["vote", "begin-quorum-epoch", "end-quorum-epoch"]),
    (features::DIRECTORIES, &["assign-replicas-to-dirs"]),
    (features::TRANSACTIONS, &["add-partitions-to-txn", "write-txn-markers", "write-txn-markers"]),
    (features::SHARE_GROUPS, &["write-share-group-state", "read-share-group-state"]),
];

/// Adds a producer to the first topic of some schedules, so that batches and transactions
/// interleave. It shifts the indexes of consumers, and segments must be sized for it.
pub(super) fn share_a_topic(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "shared topic");
    if !draw.feature(scenario, SHARED_TOPIC_PERCENT) {
        return;
    }
    let mut second = producer(&mut draw, 0, scenario);
    second.send_every_us = draw.scaled(15_000, 400_000);
    if second.idempotence && !scenario.exceeds_promise && draw.percent(60) {
        second.transactions = Some(Transactions {
            records_max: draw.u32(1, 8),
            abort_percent: draw.of(&[10, 50]),
            epoch_per_transaction: draw.percent(70),
            timeout_ms: draw.u32(1_000, 5_000).cast_signed(),
        });
    }
    scenario.producers.push(second);
}

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "client faults");
    for consumer in scenario.consumers.iter_mut().filter(|consumer| consumer.lag_every_ms == 0) {
        if draw.percent(25) {
            consumer.lag_every_ms = draw.scaled(20, 300);
        }
    }
    if draw.percent(CHANCE_PERCENT) {
        for _ in 0..draw.between(1, 4) {
            scenario.faults.push(fault(&mut draw, scenario));
        }
    }
}

/// A fault on the process of a client, or a held request.
pub(super) fn fault(draw: &mut Draw, scenario: &Scenario) -> ScheduledFault {
    let at_ms = draw.between(0, scenario.phases.faults_ms * 3 / 4);
    let client = client(draw, scenario);
    // Half of the pauses can outlast sessions, locks and transactions.
    let pause_ms =
        if draw.percent(50) { draw.between(1_000, 4_000) } else { draw.scaled(5, 1_000) };
    let (for_ms, kind) = match draw.between(0, 9) {
        0 | 1 => (pause_ms, FaultKind::PauseClient { client }),
        2 | 3 => (pause_ms, FaultKind::OverlapClient { client }),
        4 => (0, FaultKind::OverlapClient { client }),
        5..=7 => hold(draw, scenario, Peers::Clients),
        _ => hold(draw, scenario, Peers::Nodes),
    };
    ScheduledFault::at(at_ms, for_ms, kind)
}

/// The index of a client; mostly of one that has state at a coordinator.
pub(super) fn client(draw: &mut Draw, scenario: &Scenario) -> usize {
    let producers = scenario.producers.iter().map(|producer| producer.transactions.is_some());
    let consumers = scenario.consumers.iter().map(|consumer| consumer.group.is_some());
    let has_state = producers.chain(consumers).chain(std::iter::repeat(true));
    let weighted = (0..scenario.client_topics().count())
        .zip(has_state)
        .flat_map(|(index, has_state)| std::iter::repeat_n(index, if has_state { 6 } else { 1 }));
    draw.of(&weighted.collect::<Vec<_>>())
}

fn hold(draw: &mut Draw, scenario: &Scenario, peers: Peers) -> (u64, FaultKind) {
    let apis = if peers == Peers::Clients { OF_CLIENTS } else { OF_NODES };
    let api = (*draw.of(&features::applicable(apis, scenario))).to_owned();
    let (messages, delay_ms) = (draw.of(&[1, 1, 2, 4]), draw.scaled(30, 3_000));
    let held = Messages { target: None, peers, api, messages, delay_ms };
    (draw.between(500, 3_000), FaultKind::HoldRequest(held))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::{Outcome, run};

    /// Runs one transactional producer with this fault.
    fn with(epoch_per_transaction: bool, for_ms: u64, kind: FaultKind) -> Outcome {
        let text = include_str!("../../../tests/long/regressions/late-end-txn.toml");
        let mut scenario: Scenario = toml::from_str(text).expect("a schedule");
        let transactions = scenario.producers[0].transactions.as_mut().expect("it has some");
        transactions.epoch_per_transaction = epoch_per_transaction;
        scenario.phases.faults_ms = 1_000;
        scenario.faults = vec![ScheduledFault::at(100, for_ms, kind)];
        let outcome = run(&scenario, false);
        assert_eq!(outcome.failure, None);
        outcome
    }

    #[test]
    fn a_zombie_is_fenced_and_a_paused_client_is_not() {
        for (epoch_per_transaction, pause_ms) in [(true, 0), (false, 500)] {
            let outcome =
                with(epoch_per_transaction, pause_ms, FaultKind::OverlapClient { client: 0 });
            assert_eq!(outcome.states.get("client: zombie fenced"), Some(&1));
        }
        let outcome = with(true, 300, FaultKind::PauseClient { client: 0 });
        assert_eq!(outcome.states.get("client: resumed"), Some(&1));
        assert_eq!(outcome.states.get("producer: indeterminate"), None);
    }
}

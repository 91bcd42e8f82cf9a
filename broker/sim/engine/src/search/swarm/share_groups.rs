//! Adds the members of a share group to some schedules, with faults on their requests. The draws of
//! other modules are not affected.

use super::{Draw, log, messages};
use scenario::{FaultKind, Messages, Peers, Scenario, ScheduledFault, ShareConsumer};

const CHANCE_PERCENT: u64 = 20;

pub(super) const OF_MEMBERS: &[&str] = &[
    "share-fetch",
    "share-fetch",
    "share-acknowledge",
    "share-acknowledge",
    "share-group-heartbeat",
];
pub(super) const OF_BROKERS: &[&str] = &[
    "write-share-group-state",
    "write-share-group-state",
    "write-share-group-state",
    "read-share-group-state",
    "initialize-share-group-state",
];

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "share groups");
    if !draw.feature(scenario, CHANCE_PERCENT) {
        return;
    }
    let (topic, _) = log(&mut draw, scenario);
    join(&mut draw, scenario, topic);
    if draw.percent(60) {
        for _ in 0..draw.between(1, 4) {
            lose_messages(&mut draw, scenario);
        }
    }
    if draw.percent(30) {
        for _ in 0..draw.between(1, 3) {
            restart_member(&mut draw, scenario);
        }
    }
}

/// Adds members of one group.
pub(super) fn join(draw: &mut Draw, scenario: &mut Scenario, topic: usize) {
    let members = draw.between(1, 3);
    let is_slow = draw.percent(20);
    for _ in 0..members {
        scenario.share_consumers.push(ShareConsumer {
            topic,
            group: format!("s{topic}"),
            fetch_wait_ms: draw.scaled(20, 500),
            records_max: draw.u32(1, 9) * draw.of(&[1, 10, 50]),
            // Some take longer than their locks last.
            process_ms: if is_slow { draw.between(300, 1_200) } else { draw.scaled(1, 100) },
            release_percent: draw.of(&[0, 5, 30]),
            reject_percent: draw.of(&[0, 0, 5]),
            request_timeout_ms: draw.between(600, 2_500),
            metadata_refresh_ms: draw.scaled(50, 1_000),
        });
    }
    let updates = draw.of(&["0", "3", "20", "500"]).to_owned();
    let key = "share.coordinator.snapshot.update.records.per.snapshot".to_owned();
    scenario.cluster.properties.insert(key, updates);
}

/// Some requests or responses are lost or late.
fn lose_messages(draw: &mut Draw, scenario: &mut Scenario) {
    let (api, peers) = match draw.percent(50) {
        true => (draw.of(OF_MEMBERS), Peers::Clients),
        false => (draw.of(OF_BROKERS), Peers::Nodes),
    };
    let messages = Messages { target: None, peers, api: api.to_owned(), messages: 0, delay_ms: 0 };
    let at_ms = draw.between(0, scenario.phases.faults_ms);
    let (for_ms, kind) = messages::fault_on(draw, messages);
    scenario.faults.push(ScheduledFault::at(at_ms, for_ms, kind));
}

fn restart_member(draw: &mut Draw, scenario: &mut Scenario) {
    let members = scenario.share_consumers.len() as u64;
    let first = scenario.producers.len() + scenario.consumers.len();
    let client = first + draw.between(0, members - 1) as usize;
    let at_ms = draw.between(0, scenario.phases.faults_ms);
    scenario.faults.push(ScheduledFault::at(at_ms, 0, FaultKind::RestartClient { client }));
}

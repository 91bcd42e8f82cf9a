//! Draws times that interact near each other: sessions, allowed lag, elections, client timeouts,
//! the age of segments, and how long faults last.
//!
//! A fault that ends just before or after a timeout, or two timeouts that expire together, leave
//! states that independent times hardly ever reach.

use super::Draw;
use scenario::Scenario;

const CHANCE_PERCENT: u64 = 35;
/// Kafka's `delivery.timeout.ms` is at least `request.timeout.ms` plus `linger.ms`.
const LINGER_MS: u64 = 10;
/// Below this, a group member's heartbeats would come too late.
const GROUP_SESSION_MS_MIN: u64 = 600;

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "timing");
    if !draw.percent(CHANCE_PERCENT) {
        return;
    }
    let base_ms = draw.between(300, 1_200);
    of_cluster(&mut draw, base_ms, scenario);
    of_clients(&mut draw, base_ms, scenario);
    for topic in &mut scenario.topics {
        if draw.percent(40) {
            topic.properties.insert("segment.ms".to_owned(), near(&mut draw, base_ms).to_string());
        }
    }
    for fault in &mut scenario.faults {
        if fault.for_ms > 50 && draw.percent(40) {
            fault.for_ms = near(&mut draw, base_ms);
        }
    }
}

/// Within 15 % of the base.
pub(super) fn near(draw: &mut Draw, base_ms: u64) -> u64 {
    draw.between(base_ms * 85 / 100, base_ms * 115 / 100)
}

fn of_cluster(draw: &mut Draw, base_ms: u64, scenario: &mut Scenario) {
    let mut set = |key: &str, value_ms: u64| {
        scenario.cluster.properties.insert(key.to_owned(), value_ms.to_string());
    };
    if draw.percent(60) {
        let session_ms = near(draw, base_ms);
        set("broker.session.timeout.ms", session_ms);
        set("broker.heartbeat.interval.ms", session_ms / 5);
    }
    if draw.percent(60) {
        let lag_ms = near(draw, base_ms);
        set("replica.lag.time.max.ms", lag_ms);
        set("replica.fetch.wait.max.ms", (lag_ms / 6).clamp(20, 120));
    }
    if draw.percent(60) {
        let fetch_ms = near(draw, base_ms);
        set("controller.quorum.fetch.timeout.ms", fetch_ms);
        set("controller.quorum.election.timeout.ms", fetch_ms / 2);
        set("controller.quorum.fetch.max.wait.ms", (fetch_ms / 6).clamp(20, 100));
    }
    if draw.percent(40) {
        set("offsets.commit.timeout.ms", near(draw, base_ms));
    }
}

fn of_clients(draw: &mut Draw, base_ms: u64, scenario: &mut Scenario) {
    for producer in &mut scenario.producers {
        if draw.percent(60) {
            producer.request_timeout_ms = near(draw, base_ms);
            let rest_ms = draw.of(&[1, 2, 4]) * near(draw, base_ms);
            producer.delivery_timeout_ms = producer.request_timeout_ms + LINGER_MS + rest_ms;
        }
    }
    for consumer in &mut scenario.consumers {
        if consumer.group.is_some() && draw.percent(60) {
            consumer.session_timeout_ms = near(draw, base_ms).max(GROUP_SESSION_MS_MIN);
        }
    }
}

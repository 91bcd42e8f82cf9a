//! Focused schedules: a small cluster with one topic, in which all faults aim at one or two
//! features of the broker.
//!
//! A `subject` says which nodes hold a feature's state, which requests carry it, and which
//! operations change it. A `pattern` is an order of faults that is dangerous for any replicated
//! state. Every pattern is drawn with every subject, so that the order which revealed a bug in one
//! feature is tried on all others.

mod episode;
mod pattern;
mod subject;

use super::{Draw, retention};
use episode::Episode;
use scenario::Scenario;
use subject::Subject;

/// How long the faults go on after the last episode: some of its faults wait for events.
const TAIL_MS: u64 = 300;

/// Adds the features and faults of a focused schedule to one that has neither.
pub(super) fn draw(scenario: &mut Scenario) {
    let draw = &mut Draw::new(scenario.seed, "focus");
    reduce(draw, scenario);
    poll_less(scenario);
    leave_more_unsynced(draw, scenario);
    let timeouts = Timeouts::draw(draw, scenario);
    let subjects = Subject::draw_some(draw);
    subjects.iter().for_each(|subject| subject.prepare(draw, scenario, &subjects));
    let mut at_ms = draw.between(50, 600);
    let until_ms = draw.between(1_000, 5_000);
    while at_ms < until_ms {
        let subject = draw.of(&subjects);
        let mut episode = Episode::new(draw, scenario, subject, timeouts, at_ms);
        pattern::draw(&mut episode);
        let end_ms = episode.end_ms();
        // Some episodes begin before the last one has ended.
        at_ms = if draw.percent(20) { draw.between(at_ms, end_ms) } else { end_ms };
        at_ms += draw.scaled(50, 800);
    }
    let ends = scenario.faults.iter().map(|fault| fault.at_ms + fault.after_ms + fault.for_ms);
    scenario.phases.faults_ms = ends.max().unwrap_or(0) + TAIL_MS;
    retention::stop(scenario);
}

/// Three brokers and one topic, mostly with settings under which the fault budget allows much.
fn reduce(draw: &mut Draw, scenario: &mut Scenario) {
    scenario.exceeds_promise = false;
    let cluster = &mut scenario.cluster;
    (cluster.brokers, cluster.combined_controllers) = (3, 3);
    cluster.dedicated_controllers = draw.of(&[1, 1, 1, 1, 3, 0]);
    cluster.clock_drift_ppm.clear();
    cluster.properties.remove("highwater.elr");
    if draw.percent(50) {
        // For `__consumer_offsets`.
        set(scenario, "min.insync.replicas", 2);
    }
    // One coordinator of each kind, at which faults can aim.
    for topic in ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"] {
        set(scenario, &format!("{topic}.num.partitions"), 1);
    }
    scenario.topics.truncate(1);
    let topic = &mut scenario.topics[0];
    (topic.partitions, topic.replication_factor) = (draw.of(&[1, 1, 2]), 3);
    topic.properties.insert("min.insync.replicas".to_owned(), "2".to_owned());
    scenario.producers.iter_mut().for_each(|producer| producer.topic = 0);
    for consumer in &mut scenario.consumers {
        (consumer.topic, consumer.group) = (0, None);
    }
}

/// Requests that return nothing take much of a schedule's CPU time. Broad schedules have them.
fn poll_less(scenario: &mut Scenario) {
    let properties = &mut scenario.cluster.properties;
    properties.retain(|key, _| !key.starts_with("controller.quorum."));
    properties.remove("replica.fetch.wait.max.ms");
    for consumer in &mut scenario.consumers {
        consumer.fetch_wait_ms = consumer.fetch_wait_ms.max(150);
        consumer.metadata_refresh_ms = consumer.metadata_refresh_ms.max(300);
    }
}

/// A power loss destroys something, and checkpoints may be as rare as they are in production.
fn leave_more_unsynced(draw: &mut Draw, scenario: &mut Scenario) {
    scenario.disk.sector_bytes = 512;
    scenario.disk.unsynced_survives_percent = draw.of(&[0, 0, 50, 90]);
    if draw.percent(50) {
        for offset in ["replica.high.watermark", "log.flush.offset", "log.flush.start.offset"] {
            set(scenario, &format!("{offset}.checkpoint.interval.ms"), 5_000);
        }
    }
}

fn set(scenario: &mut Scenario, key: &str, value: u64) {
    scenario.cluster.properties.insert(key.to_owned(), value.to_string());
}

/// After how long a silent broker is fenced, and a silent follower leaves the ISR.
#[derive(Clone, Copy)]
struct Timeouts {
    session_ms: u64,
    lag_ms: u64,
}

impl Timeouts {
    /// Either may expire long before the other, and clients give up before both or after both.
    fn draw(draw: &mut Draw, scenario: &mut Scenario) -> Timeouts {
        let (session_ms, lag_ms) =
            draw.of(&[(300, 3_000), (500, 3_000), (600, 400), (600, 800), (1_500, 400)]);
        set(scenario, "broker.session.timeout.ms", session_ms);
        set(scenario, "broker.heartbeat.interval.ms", (session_ms / 5).min(150));
        set(scenario, "replica.lag.time.max.ms", lag_ms);
        set(scenario, "offsets.commit.timeout.ms", draw.of(&[1_000, 5_000]));
        for producer in &mut scenario.producers {
            producer.request_timeout_ms = draw.of(&[300, producer.request_timeout_ms, 5_000]);
            producer.delivery_timeout_ms += producer.request_timeout_ms;
        }
        for consumer in &mut scenario.consumers {
            consumer.request_timeout_ms = draw.of(&[300, consumer.request_timeout_ms, 5_000]);
            consumer.fetch_wait_ms = consumer.fetch_wait_ms.min(consumer.request_timeout_ms / 2);
        }
        Timeouts { session_ms, lag_ms }
    }
}

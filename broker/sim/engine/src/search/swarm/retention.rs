//! Short retention, with a consumer that is disconnected for longer than that.
//!
//! Few schedules get this, because the judge cannot miss records that retention may have deleted.
//! Retention is switched off before the final readers look for the log ends. The draws of other
//! modules are not affected.

use super::{Draw, timing};
use scenario::{FaultKind, Producer, Scenario, ScheduledFault, Topic};

const CHANCE_PERCENT: u64 = 9;
const LIMITS: [&str; 2] = ["retention.ms", "retention.bytes"];
/// Upper bounds for the overhead of a batch, and of a record beyond its value.
const BATCH_BYTES: u64 = 100;
const RECORD_BYTES: u32 = 40;

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "forget");
    if draw.feature(scenario, CHANCE_PERCENT) {
        shorten_retention(&mut draw, scenario);
    }
}

/// Limits the first topic by time or by size, until [`stop`].
pub(super) fn limit(draw: &mut Draw, scenario: &mut Scenario) {
    let interval_ms = draw.scaled(20, 300).to_string();
    scenario.cluster.properties.insert("log.retention.check.interval.ms".to_owned(), interval_ms);
    // After a clock jump all records may count as old, and clients could not tell why they are
    // gone.
    let jumps =
        scenario.faults.iter().any(|fault| matches!(fault.kind, FaultKind::ClockJump { .. }));
    let (key, least) = if draw.percent(50) && !jumps {
        ("retention.ms", draw.scaled(200, 1_000))
    } else {
        ("retention.bytes", draw.scaled(2_000, 16_000))
    };
    let segment_bytes = draw.scaled(1_000, 8_000).max(segment_bytes_min(scenario));
    let topic = &mut scenario.topics[0];
    topic.properties.insert(key.to_owned(), least.to_string());
    topic.properties.insert("segment.bytes".to_owned(), segment_bytes.to_string());
    if key == "retention.ms" && draw.percent(60) {
        // Segments are rolled by time shortly before or after their records may be deleted.
        let segment_ms = timing::near(draw, least);
        topic.properties.insert("segment.ms".to_owned(), segment_ms.to_string());
    }
}

fn shorten_retention(draw: &mut Draw, scenario: &mut Scenario) {
    limit(draw, scenario);
    // The partition separates the second producer and consumer from all nodes, while the first
    // producer goes on sending.
    let reader = &mut scenario.consumers[1];
    if reader.topic != 0 {
        (reader.topic, reader.group) = (0, None);
    }
    let faults_ms = scenario.phases.faults_ms;
    let disconnect = ScheduledFault::at(
        draw.between(0, faults_ms / 2),
        draw.between(1_000, 2_500),
        FaultKind::Partition { left: scenario.node_ids().collect() },
    );
    scenario.faults.push(disconnect);
    stop(scenario);
}

/// Switches the retention of the first topic off at the end of the faults, if it has one.
pub(super) fn stop(scenario: &mut Scenario) {
    let at_ms = scenario.phases.faults_ms.saturating_sub(100);
    for key in LIMITS.into_iter().filter(|key| scenario.topics[0].properties.contains_key(*key)) {
        let kind = FaultKind::AlterTopic { topic: 0, key: key.to_owned(), value: "-1".to_owned() };
        scenario.faults.push(ScheduledFault::at(at_ms, 0, kind));
    }
}

pub(super) fn is_short(topic: &Topic) -> bool {
    LIMITS.iter().any(|key| topic.properties.contains_key(*key))
}

/// The smallest segments that the load permits.
pub(super) fn segment_bytes_min(scenario: &Scenario) -> u64 {
    // The broker rejects a batch that is larger than a segment.
    batch_bytes_max(scenario).max(inflow_bytes(scenario))
}

/// An upper bound for the size of a batch of any producer.
pub(super) fn batch_bytes_max(scenario: &Scenario) -> u64 {
    let batch_bytes = |producer: &Producer| {
        BATCH_BYTES + u64::from(producer.batch_records_max * (RECORD_BYTES + producer.record_bytes))
    };
    scenario.producers.iter().map(batch_bytes).max().unwrap_or(0)
}

/// What producers send during one fetch of a follower, with headroom. A fetch ends at the segment
/// end, so that with smaller segments followers would never catch up.
pub(super) fn inflow_bytes(scenario: &Scenario) -> u64 {
    let syncs = scenario.topics.iter().any(|topic| topic.properties.contains_key("flush.messages"));
    let sync_us = if syncs { scenario.disk.sync_us_min + scenario.disk.sync_us_mean } else { 0 };
    let fetch_us = 4 * scenario.network.delay_us_mean + sync_us;
    let inflow = |producer: &Producer| {
        let record = u64::from(RECORD_BYTES + producer.record_bytes);
        2 * BATCH_BYTES + 4 * record * fetch_us / producer.send_every_us.max(1)
    };
    scenario.producers.iter().map(inflow).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenario::FaultTarget;

    #[test]
    #[ignore = "a long test"]
    fn retention_deletes_the_position_of_a_disconnected_reader() {
        let mut reached = 0;
        for seed in 0..6 {
            let mut scenario = crate::search::swarm::broad(seed);
            scenario.faults.clear();
            shorten_retention(&mut Draw::new(seed, "forget"), &mut scenario);
            assert_eq!(scenario.check(), Ok(()), "seed {seed}");
            let outcome = crate::run::run(&scenario, false);
            assert_eq!(outcome.failure, None, "seed {seed}");
            reached += u64::from(outcome.states.contains_key("consumer: out of range"));
        }
        assert!(reached >= 3, "{reached} of 6");
    }

    #[test]
    fn time_based_retention_is_not_combined_with_clock_jumps() {
        for seed in 0..20 {
            let mut scenario = crate::search::swarm::broad(seed);
            let kind = FaultKind::ClockJump { target: FaultTarget::Node(1), by_ms: 50_000 };
            scenario.faults.push(ScheduledFault::at(0, 0, kind));
            scenario.topics[0].properties.remove("retention.ms");
            shorten_retention(&mut Draw::new(seed, "forget"), &mut scenario);
            assert!(!scenario.topics[0].properties.contains_key("retention.ms"), "seed {seed}");
        }
    }

    /// Regression test: a follower synced one segment with one record for each fetch, and got 300
    /// of the 332 records of each second.
    #[test]
    fn followers_that_sync_each_fetch_catch_up() {
        let scenario = crate::search::swarm::broad(75_023_608);
        assert_eq!(crate::run::run(&scenario, false).failure, None);
    }

    #[test]
    fn few_schedules_have_short_retention() {
        let has_short_retention =
            |seed: &u64| is_short(&crate::search::swarm::broad(*seed).topics[0]);
        let some = (0..200).filter(has_short_retention).count();
        assert!((4..50).contains(&some), "{some}");
    }
}

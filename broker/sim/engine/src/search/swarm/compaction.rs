//! A compacted topic with small segments, so that its logs are compacted while there are faults.
//!
//! The draws of other modules are not affected.

use super::{Draw, retention};
use scenario::Scenario;

const CHANCE_PERCENT: u64 = 10;

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "compaction");
    if draw.feature(scenario, CHANCE_PERCENT) {
        compact(&mut draw, scenario);
        if draw.percent(30) || retention::is_short(&scenario.topics[0]) {
            let settings = &mut scenario.topics[0].properties;
            settings.insert("cleanup.policy".to_owned(), "compact,delete".to_owned());
        }
    }
}

/// Compacts the first topic often.
pub(super) fn compact(draw: &mut Draw, scenario: &mut Scenario) {
    let backoff_ms = draw.scaled(20, 500).to_string();
    scenario.cluster.properties.insert("log.cleaner.backoff.ms".to_owned(), backoff_ms);
    let segment_bytes = draw.scaled(1_000, 16_000).max(retention::segment_bytes_min(scenario));
    let settings = &mut scenario.topics[0].properties;
    let mut set = |key: &str, value: String| settings.insert(key.to_owned(), value);
    set("cleanup.policy", "compact".to_owned());
    set("segment.bytes", segment_bytes.to_string());
    set("min.cleanable.dirty.ratio", draw.of(&["0", "0.2", "0.5"]).to_owned());
    if draw.percent(30) {
        set("delete.retention.ms", draw.scaled(1, 2_000).to_string());
    }
    if draw.percent(20) {
        set("min.compaction.lag.ms", draw.scaled(50, 2_000).to_string());
    }
    if draw.percent(50) {
        // For 10 to 100 keys: the map is full within a segment, or within a batch.
        let bytes = draw.scaled(300, 3_000).to_string();
        scenario.cluster.properties.insert("log.cleaner.dedupe.buffer.size".to_owned(), bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compacted_topics_keep_their_latest_records() {
        let mut reached = 0;
        for seed in 0..3 {
            let mut scenario = crate::search::swarm::broad(seed);
            compact(&mut Draw::new(seed, "compaction"), &mut scenario);
            assert_eq!(scenario.check(), Ok(()), "seed {seed}");
            let outcome = crate::run::run(&scenario, false);
            assert_eq!(outcome.failure, None, "seed {seed}");
            reached += u64::from(outcome.states.contains_key("log: compacted"));
        }
        assert!(reached >= 2, "{reached} of 3");
    }
}

//! A follower's high watermark is never above every high watermark that a leader of the log has
//! had.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::LogId;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct HighWatermarkFollowed {
    /// The highest high watermark of a leader.
    led: BTreeMap<LogId, i64>,
}

impl Invariant for HighWatermarkFollowed {
    fn name(&self) -> &'static str {
        "high-watermark-followed"
    }

    fn source(&self) -> &'static str {
        "Kafka's ReplicaFetcherThread.processPartitionData: a follower takes the high watermark \
         from the leader's response"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Partition]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Partition { node, before, now } = event else { return Ok(()) };
        let led = self.led.entry(now.id).or_insert(0);
        // A leader can advance its high watermark, respond to a follower and lose its role in one
        // step.
        if now.is_leader() || before.is_some_and(|before| before.is_leader()) {
            *led = now.high_watermark.max(*led);
            return Ok(());
        }
        if now.high_watermark <= *led {
            return Ok(());
        }
        Err(format!(
            "{}: n{node} follows with high watermark {}, but no leader's was ever above {led}",
            view.name(now.id),
            now.high_watermark
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::PartitionState;

    #[test]
    fn a_follower_knows_only_high_watermarks_of_leaders() {
        let mut fixture = Fixture::with_invariant(HighWatermarkFollowed::default());
        let at = |offset| move |partition: &mut PartitionState| partition.high_watermark = offset;
        assert_eq!(fixture.leads(1, 1, 9), Ok(()));
        assert_eq!(fixture.partition(1, at(7)), Ok(()));
        assert_eq!(fixture.follows(2, 9), Ok(()));
        assert_eq!(fixture.partition(2, at(7)), Ok(()));
        // The leader advances and steps down at once.
        let steps_down = |partition: &mut PartitionState| {
            partition.role = node::inspect::ReplicaRole::Follower;
            partition.high_watermark = 8;
        };
        assert_eq!(fixture.partition(1, steps_down), Ok(()));
        assert_eq!(fixture.partition(2, at(8)), Ok(()));
        let result = fixture.partition(2, at(9)).unwrap_err();
        assert!(result.contains("n2 follows with high watermark 9"), "{result}");
    }
}

//! The last stable offset is never above the high watermark.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct LastStableBound;

impl Invariant for LastStableBound {
    fn name(&self) -> &'static str {
        "last-stable-bound"
    }

    fn source(&self) -> &'static str {
        "KIP-98; Kafka's UnifiedLog.lastStableOffset"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Partition]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Partition { node, now, .. } = event else { return Ok(()) };
        if now.last_stable_offset <= now.high_watermark {
            return Ok(());
        }
        Err(format!(
            "{}: n{node}'s last stable offset {} is above its high watermark {}",
            view.name(now.id),
            now.last_stable_offset,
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
    fn the_last_stable_offset_is_at_most_the_high_watermark() {
        let mut fixture = Fixture::with_invariant(LastStableBound);
        let stable = |offset| {
            move |partition: &mut PartitionState| {
                (partition.last_stable_offset, partition.high_watermark) = (offset, 5);
            }
        };
        assert_eq!(fixture.partition(1, stable(5)), Ok(()));
        assert!(fixture.partition(1, stable(6)).is_err());
    }
}

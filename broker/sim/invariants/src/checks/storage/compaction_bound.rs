//! Compaction stays below the last stable offset: the records above it may be truncated or aborted,
//! and must not replace others.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct CompactionBound;

impl Invariant for CompactionBound {
    fn name(&self) -> &'static str {
        "compaction-bound"
    }

    fn source(&self) -> &'static str {
        "KAFKA-13194; Kafka's LogCleanerManager.cleanableOffsets"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Partition]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Partition { node, before: Some(before), now } = event else { return Ok(()) };
        // After a restart, the high watermark is that of an older checkpoint.
        let is_new =
            before.incarnation == now.incarnation && before.compacted_below < now.compacted_below;
        if !is_new || now.compacted_below <= now.last_stable_offset {
            return Ok(());
        }
        Err(format!(
            "{}: n{node} compacted its log up to offset {}, above its last stable offset {}",
            view.name(now.id),
            now.compacted_below,
            now.last_stable_offset
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::PartitionState;

    #[test]
    fn only_stable_records_are_compacted() {
        let mut fixture = Fixture::with_invariant(CompactionBound);
        let compacted = |offset| {
            move |partition: &mut PartitionState| {
                (partition.compacted_below, partition.last_stable_offset) = (offset, 5);
            }
        };
        assert_eq!(fixture.partition(1, compacted(0)), Ok(()));
        assert_eq!(fixture.partition(1, compacted(5)), Ok(()));
        assert!(fixture.partition(1, compacted(6)).is_err());
    }
}

//! The log start offset is never above the high watermark: retention and DeleteRecords delete only
//! committed records.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct LogStartBound;

impl Invariant for LogStartBound {
    fn name(&self) -> &'static str {
        "log-start-bound"
    }

    fn source(&self) -> &'static str {
        "KIP-107; Kafka's UnifiedLog.maybeIncrementLogStartOffset"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Partition]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Partition { node, now, .. } = event else { return Ok(()) };
        if now.log_start_offset <= now.high_watermark {
            return Ok(());
        }
        Err(format!(
            "{}: n{node}'s log start offset {} is above its high watermark {}",
            view.name(now.id),
            now.log_start_offset,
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
    fn the_log_start_offset_is_at_most_the_high_watermark() {
        let mut fixture = Fixture::with_invariant(LogStartBound);
        let starts = |offset| {
            move |partition: &mut PartitionState| {
                (partition.log_start_offset, partition.high_watermark) = (offset, 5);
            }
        };
        assert_eq!(fixture.partition(1, starts(5)), Ok(()));
        assert!(fixture.partition(1, starts(6)).is_err());
    }
}

//! The log start offset of a replica never decreases within its process, unless its log is reset:
//! deleted records do not return.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct LogStartMonotonic;

impl Invariant for LogStartMonotonic {
    fn name(&self) -> &'static str {
        "log-start-monotonic"
    }

    fn source(&self) -> &'static str {
        "KIP-107; Kafka's UnifiedLog.maybeIncrementLogStartOffset"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Partition]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Partition { node, before: Some(before), now } = event else { return Ok(()) };
        let is_same = before.incarnation == now.incarnation && before.is_open() && now.is_open();
        let is_new = now.log_start_offset == now.log_end_offset;
        if !is_same || is_new || now.log_start_offset >= before.log_start_offset {
            return Ok(());
        }
        Err(format!(
            "{}: n{node}'s log start offset decreased from {} to {}",
            view.name(now.id),
            before.log_start_offset,
            now.log_start_offset
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::PartitionState;

    #[test]
    fn the_log_start_offset_only_increases() {
        let mut fixture = Fixture::with_invariant(LogStartMonotonic);
        let log = |start, end| {
            move |partition: &mut PartitionState| {
                (partition.log_start_offset, partition.log_end_offset) = (start, end);
            }
        };
        assert_eq!(fixture.partition(1, log(5, 9)), Ok(()));
        assert_eq!(fixture.partition(2, log(3, 9)), Ok(()), "another replica");
        assert_eq!(fixture.partition(1, log(6, 9)), Ok(()));
        assert!(fixture.partition(1, log(5, 9)).is_err());
        assert_eq!(fixture.partition(2, log(2, 2)), Ok(()), "a new log");
    }
}

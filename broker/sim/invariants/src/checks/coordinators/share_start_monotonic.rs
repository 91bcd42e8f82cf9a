//! The start offset of a share partition never decreases, unless an administrator initializes it
//! again.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct ShareStartMonotonic;

impl Invariant for ShareStartMonotonic {
    fn name(&self) -> &'static str {
        "share-start-monotonic"
    }

    fn source(&self) -> &'static str {
        "KIP-932 (share-partition start offset); apache/kafka#23074"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::ShareState]
    }

    fn on_event(&mut self, event: &Event<'_>, _: &ClusterView) -> Result<(), String> {
        let Event::ShareState { change } = event else { return Ok(()) };
        let Some((state_epoch, before)) = change.before else { return Ok(()) };
        let (epoch_now, now) = change.now;
        if epoch_now != state_epoch || now >= before {
            return Ok(());
        }
        Err(format!(
            "group {}, partition {}: the start offset went back from {before} to {now} in state \
             epoch {state_epoch}",
            change.of.group, change.of.partition
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Fixture, LOG};
    use crate::view::share_states::ShareStateChange;
    use wire::share_state::SharePartitionKey;

    #[test]
    fn a_start_offset_goes_back_only_in_another_epoch() {
        let mut fixture = Fixture::with_invariant(ShareStartMonotonic);
        let (topic_id, partition) = (LOG.topic_id, LOG.partition);
        let share_key = SharePartitionKey { group: "g".to_owned(), topic_id, partition };
        let mut result = |before, now| {
            let change = ShareStateChange { of: share_key.clone(), before, now };
            fixture.publish(&Event::ShareState { change: &change }).is_ok()
        };
        assert!(result(None, (1, -1)) && result(Some((1, -1)), (1, 7)));
        assert!(result(Some((1, 7)), (1, 7)) && result(Some((1, 7)), (2, 3)));
        assert!(!result(Some((1, 7)), (1, 6)) && !result(Some((1, 7)), (1, -1)));
    }
}

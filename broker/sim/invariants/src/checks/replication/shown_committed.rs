//! Consumers see only committed data: both the records and the log end offsets that they get are
//! below a high watermark.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::LogId;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct ShownCommitted {
    /// The highest high watermark that any replica of a log has had.
    reached: BTreeMap<LogId, i64>,
}

impl Invariant for ShownCommitted {
    fn name(&self) -> &'static str {
        "shown-committed"
    }

    fn source(&self) -> &'static str {
        "Kafka documentation, consumers see committed messages only; KIP-207 (ListOffsets answers \
         with the high watermark)"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Partition, Kind::Shown]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        match event {
            Event::Partition { now, .. } => {
                let reached = self.reached.entry(now.id).or_insert(0);
                *reached = now.high_watermark.max(*reached);
                Ok(())
            }
            Event::Shown { id, end_offset } => {
                let reached = self.reached.get(id).copied().unwrap_or(0);
                if *end_offset <= reached {
                    return Ok(());
                }
                Err(format!(
                    "{}: a consumer saw offsets up to {end_offset}, but no replica's high \
                     watermark was ever above {reached}",
                    view.name(*id)
                ))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    #[test]
    fn readers_see_only_records_below_a_high_watermark() {
        let mut fixture = Fixture::with_invariant(ShownCommitted::default());
        let high_watermark = |offset| {
            move |partition: &mut crate::view::state::PartitionState| {
                partition.high_watermark = offset;
            }
        };
        assert_eq!(fixture.partition(1, high_watermark(5)), Ok(()));
        assert_eq!(
            fixture.partition(1, high_watermark(3)),
            Ok(()),
            "offset 5 was committed before"
        );
        let shown = |fixture: &mut Fixture, end_offset| {
            fixture.publish(&Event::Shown { id: LOG, end_offset })
        };
        assert_eq!(shown(&mut fixture, 5), Ok(()));
        assert!(shown(&mut fixture, 6).unwrap_err().contains("high watermark was ever above 5"));
    }
}

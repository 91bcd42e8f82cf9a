//! A recovered log is a prefix of what the node appended, and contains everything that must
//! survive: all appends after a kill, and all synced records after a power loss.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct RecoveredPrefix;

impl Invariant for RecoveredPrefix {
    fn name(&self) -> &'static str {
        "recovered-prefix"
    }

    fn source(&self) -> &'static str {
        "Pillai et al., All File Systems Are Not Created Equal (OSDI 2014); Kafka's LogLoader; \
         log::io"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::LogRecovered]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::LogRecovered { node, id, log_end_offset, floor, unexpected } = event else {
            return Ok(());
        };
        let name = view.name(*id);
        if let Some(unexpected) = unexpected {
            return Err(format!(
                "{name}: n{node}'s recovered log has unexpected content: {unexpected}"
            ));
        }
        match floor {
            Some(floor) if log_end_offset < floor => Err(format!(
                "{name}: n{node}'s recovered log ends at offset {log_end_offset}, \
                 but records up to {floor} had to survive"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    fn reopened(log_end_offset: i64, floor: Option<i64>, unexpected: Option<&str>) -> Event<'_> {
        Event::LogRecovered { node: 1, id: LOG, log_end_offset, floor, unexpected }
    }

    #[test]
    fn a_recovered_log_keeps_everything_durable() {
        let mut fixture = Fixture::with_invariant(RecoveredPrefix);
        assert_eq!(fixture.publish(&reopened(7, Some(5), None)), Ok(()));
        assert_eq!(fixture.publish(&reopened(0, None, None)), Ok(()), "its disk was wiped");
        assert!(fixture.publish(&reopened(4, Some(5), None)).is_err());
        assert!(fixture.publish(&reopened(7, Some(5), Some("an unknown batch"))).is_err());
    }
}

//! A leader is in its ISR. After an unclean election, the ISR contains only the new leader.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use metadata::image::NO_LEADER;

pub struct LeaderInIsr;

impl Invariant for LeaderInIsr {
    fn name(&self) -> &'static str {
        "leader-in-isr"
    }

    fn source(&self) -> &'static str {
        "KIP-497; Kafka's PartitionChangeBuilder"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Metadata]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Metadata { batch } = event else { return Ok(()) };
        batch.changes.iter().try_for_each(|change| {
            let (name, after) = (view.name(change.id), &change.after);
            if after.leader == NO_LEADER || after.isr.contains(&after.leader) {
                return Ok(());
            }
            let (leader, isr) = (after.leader, &after.isr);
            Err(format!("{name}: broker {leader} is the leader, but not in the ISR {isr:?}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    #[test]
    fn a_leader_is_in_its_isr() {
        let mut fixture = Fixture::with_invariant(LeaderInIsr);
        assert_eq!(fixture.change(None, |_| {}), Ok(()));
        assert_eq!(fixture.change(None, |after| after.leader = NO_LEADER), Ok(()));
        assert!(fixture.change(None, |after| after.isr = vec![2, 3]).is_err());
    }
}

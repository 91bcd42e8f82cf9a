//! The ISR contains only replicas, each of them once.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct IsrInReplicas;

impl Invariant for IsrInReplicas {
    fn name(&self) -> &'static str {
        "isr-in-replicas"
    }

    fn source(&self) -> &'static str {
        "KIP-497, KIP-966; Kafka's PartitionRegistration"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Metadata]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Metadata { batch } = event else { return Ok(()) };
        batch.changes.iter().try_for_each(|change| {
            let (name, after) = (view.name(change.id), &change.after);
            let unknown_replica = after.isr.iter().find(|id| !after.replicas.contains(id));
            let mut isr = after.isr.clone();
            isr.sort_unstable();
            isr.dedup();
            if unknown_replica.is_some() || isr.len() < after.isr.len() {
                let (isr, replicas) = (&after.isr, &after.replicas);
                return Err(format!("{name}: invalid ISR {isr:?} for the replicas {replicas:?}"));
            }
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    #[test]
    fn isr_members_are_replicas_and_unique() {
        let mut fixture = Fixture::with_invariant(IsrInReplicas);
        assert_eq!(fixture.change(None, |after| after.isr = vec![2]), Ok(()));
        assert!(fixture.change(None, |after| after.isr = vec![2, 4]).is_err());
        assert!(fixture.change(None, |after| after.isr = vec![2, 2]).is_err());
    }
}

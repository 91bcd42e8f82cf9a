//! Eligible leader replicas are replicas, and not in the ISR.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub struct ElrDisjoint;

impl Invariant for ElrDisjoint {
    fn name(&self) -> &'static str {
        "elr-disjoint"
    }

    fn source(&self) -> &'static str {
        "KIP-966: ELR and ISR are disjoint"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Metadata]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Metadata { batch } = event else { return Ok(()) };
        batch.changes.iter().try_for_each(|change| {
            let (name, after) = (view.name(change.id), &change.after);
            let is_wrong = |id: &&i32| after.isr.contains(id) || !after.replicas.contains(id);
            match after.elr.iter().find(is_wrong) {
                None => Ok(()),
                Some(id) => Err(format!(
                    "{name}: broker {id} is in the ELR {:?}; ISR {:?}, replicas {:?}",
                    after.elr, after.isr, after.replicas
                )),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use metadata::image::PartitionImage;

    #[test]
    fn elr_and_isr_are_disjoint() {
        let mut fixture = Fixture::with_invariant(ElrDisjoint);
        let change = |isr: &[i32], elr: &[i32]| {
            let (isr, elr) = (isr.to_vec(), elr.to_vec());
            move |after: &mut PartitionImage| (after.isr, after.elr) = (isr, elr)
        };
        assert_eq!(fixture.change(None, change(&[1], &[2, 3])), Ok(()));
        assert!(fixture.change(None, change(&[1, 2], &[2, 3])).is_err());
        assert!(fixture.change(None, change(&[1], &[4])).is_err());
    }
}

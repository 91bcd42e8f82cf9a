//! A fenced broker is neither elected nor added to an ISR. It may still acknowledge batches that
//! its whole ISR has, as in Kafka.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use metadata::image::NO_LEADER;

pub struct FencedOut;

impl Invariant for FencedOut {
    fn name(&self) -> &'static str {
        "fenced-out"
    }

    fn source(&self) -> &'static str {
        "KIP-631 (fencing), KIP-841 (fenced replicas stay out of the ISR), KIP-903"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Metadata]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Metadata { batch } = event else { return Ok(()) };
        batch.changes.iter().try_for_each(|change| {
            let (name, after) = (view.name(change.id), &change.after);
            let (old_leader, old_isr) = match &change.before {
                Some(before) => (before.leader, before.isr.as_slice()),
                None => (NO_LEADER, &[][..]),
            };
            // Only the end of a batch counts: several brokers may be fenced in one batch and lead
            // in between, and a broker may be unfenced after the record that adds it.
            let image = &view.replay.image;
            let is_fenced = |id: i32| change.fenced.contains(&id) && !image.is_unfenced(id);
            let elected = after.leader != NO_LEADER && after.leader != old_leader;
            if elected && is_fenced(after.leader) {
                return Err(format!("{name}: broker {} was elected while fenced", after.leader));
            }
            let let_in = |id: &&i32| !old_isr.contains(id) && is_fenced(**id);
            match after.isr.iter().find(let_in) {
                None => Ok(()),
                Some(id) => Err(format!(
                    "{name}: broker {id} was added to the ISR {:?} while fenced",
                    after.isr
                )),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::replay::{Change, MetadataBatch};

    #[test]
    fn fenced_brokers_are_neither_elected_nor_in_an_isr() {
        let mut fixture = Fixture::with_invariant(FencedOut);
        (1..=2).for_each(|id| fixture.broker(id, false));
        fixture.broker(3, true);
        assert_eq!(fixture.change(None, |after| after.isr = vec![1, 2]), Ok(()));
        let image = partition_image();
        assert_eq!(fixture.change(Some(image.clone()), |after| after.leader = 2), Ok(()));
        let result = fixture.change(Some(image.clone()), |after| after.leader = 3).unwrap_err();
        assert_eq!(result, "orders-0: broker 3 was elected while fenced");
        let mut shrunk = image;
        shrunk.isr = vec![1, 2];
        assert!(fixture.change(Some(shrunk), |after| after.isr = vec![1, 2, 3]).is_err());
    }

    #[test]
    fn fencing_is_judged_at_the_record_of_the_election() {
        let mut fixture = Fixture::with_invariant(FencedOut);
        fixture.broker(2, true);
        let (before, mut after) = (partition_image(), partition_image());
        after.leader = 2;
        for (fenced, fine) in [(vec![], true), (vec![2], false)] {
            let (before, after) = (Some(before.clone()), after.clone());
            let change = Change { id: LOG, topic: "orders".to_owned(), before, after, fenced };
            let batch = MetadataBatch { changes: vec![change], ..MetadataBatch::default() };
            assert_eq!(fixture.publish(&Event::Metadata { batch: &batch }).is_ok(), fine);
        }
    }
}

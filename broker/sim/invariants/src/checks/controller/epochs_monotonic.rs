//! Epochs never decrease: the leader and partition epochs in the metadata and at each replica, and
//! the quorum epoch at each node, also across restarts.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct EpochsMonotonic {
    /// By node: the newest quorum epoch that other nodes may have seen.
    announced: BTreeMap<u16, i32>,
}

impl Invariant for EpochsMonotonic {
    fn name(&self) -> &'static str {
        "epochs-monotonic"
    }

    fn source(&self) -> &'static str {
        "KIP-101, KIP-497 (partition epochs), KIP-595; Kafka's \
         RaftEventSimulationTest.MonotonicEpoch"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Partition, Kind::Quorum, Kind::Metadata]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        match event {
            Event::Partition { node, before: Some(before), now }
                if before.incarnation == now.incarnation =>
            {
                let name = view.name(now.id);
                check(name, *node, "leader epoch", before.leader_epoch, now.leader_epoch)?;
                let same_leadership = before.is_leader()
                    && now.is_leader()
                    && before.leader_epoch == now.leader_epoch;
                if same_leadership {
                    let (before, now) = (before.partition_epoch, now.partition_epoch);
                    check(name, *node, "partition epoch", before, now)?;
                }
                Ok(())
            }
            Event::Quorum { node, before, now } => {
                if let Some(before) = before.filter(|before| before.incarnation == now.incarnation)
                {
                    check("the quorum", *node, "epoch", before.epoch, now.epoch)?;
                }
                let announced = self.announced.entry(*node).or_insert(-1);
                if now.epoch < *announced && *announced > view.losses.forgotten_by(*node) {
                    return check("the quorum", *node, "announced epoch", *announced, now.epoch);
                }
                if now.announced {
                    *announced = now.epoch;
                }
                Ok(())
            }
            Event::Metadata { batch } => batch.changes.iter().try_for_each(|change| {
                let Some(before) = &change.before else { return Ok(()) };
                let (name, after) = (view.name(change.id), &change.after);
                let (old, new) = (before.leader_epoch, after.leader_epoch);
                if new < old || after.partition_epoch <= before.partition_epoch {
                    return Err(format!(
                        "{name}: the metadata goes from leader epoch {old}, partition epoch {} to \
                         leader epoch {new}, partition epoch {}",
                        before.partition_epoch, after.partition_epoch
                    ));
                }
                Ok(())
            }),
            _ => Ok(()),
        }
    }
}

fn check(whose: &str, node: u16, what: &str, before: i32, now: i32) -> Result<(), String> {
    if now >= before {
        return Ok(());
    }
    Err(format!("{whose}: the {what} decreased from {before} to {now} at n{node}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::QuorumState;

    #[test]
    fn a_replicas_epochs_never_decrease_within_a_process() {
        let mut fixture = Fixture::with_invariant(EpochsMonotonic::default());
        assert_eq!(fixture.leads(1, 5, 0), Ok(()));
        fixture.restart(1);
        assert_eq!(fixture.follows(1, 0).and(fixture.leads(1, 5, 0)), Ok(()));
        assert_eq!(fixture.partition(1, |partition| partition.partition_epoch = 3), Ok(()));
        assert!(fixture.partition(1, |partition| partition.partition_epoch = 2).is_err());
        assert!(fixture.partition(1, |partition| partition.leader_epoch = 4).is_err());
    }

    #[test]
    fn a_voters_epoch_never_decreases_across_restarts() {
        let mut fixture = Fixture::with_invariant(EpochsMonotonic::default());
        assert_eq!(fixture.quorum(1, |quorum| quorum.epoch = 5), Ok(()));
        let unannounced = |quorum: &mut QuorumState| (quorum.epoch, quorum.announced) = (6, false);
        assert_eq!(fixture.quorum(1, unannounced), Ok(()));
        fixture.restart(1);
        let again = |quorum: &mut QuorumState| (quorum.epoch, quorum.announced) = (5, true);
        assert_eq!(fixture.quorum(1, again), Ok(()), "no other node had seen epoch 6");
        fixture.restart(1);
        assert!(fixture.quorum(1, |quorum| quorum.epoch = 4).is_err());
    }

    #[test]
    fn every_partition_change_increases_the_partition_epoch() {
        let mut fixture = Fixture::with_invariant(EpochsMonotonic::default());
        let image = partition_image();
        assert_eq!(fixture.change(Some(image.clone()), |after| after.leader_epoch += 1), Ok(()));
        assert!(fixture.change(Some(image.clone()), |after| after.partition_epoch -= 1).is_err());
        assert!(fixture.change(Some(image), |after| after.leader_epoch -= 1).is_err());
    }
}

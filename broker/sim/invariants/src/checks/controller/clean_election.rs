//! Only a member of the ISR or an eligible leader replica is elected. An unclean election marks the
//! partition as recovering.
//!
//! A leader that adds the last missing replica to the ISR may thereby complete a reassignment that
//! removes the leader itself. The same record then has the new ISR and elects one of its members.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use metadata::image::{LeaderRecoveryState, NO_LEADER};

pub struct CleanElection;

impl Invariant for CleanElection {
    fn name(&self) -> &'static str {
        "clean-election"
    }

    fn source(&self) -> &'static str {
        "KIP-966; KIP-841; Kafka's PartitionChangeBuilder.electLeader"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Metadata]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Metadata { batch } = event else { return Ok(()) };
        batch.changes.iter().try_for_each(|change| {
            let (name, after) = (view.name(change.id), &change.after);
            let Some(before) = &change.before else { return Ok(()) };
            let leader = after.leader;
            let is_eligible = [&before.isr, &before.elr].iter().any(|ids| ids.contains(&leader));
            let is_unclean = after.leader_recovery_state == LeaderRecoveryState::Recovering;
            if leader == NO_LEADER || leader == before.leader || is_eligible || is_unclean {
                return Ok(());
            }
            let is_reassigned = before.is_reassigning() && !after.is_reassigning();
            if is_reassigned
                && !after.replicas.contains(&before.leader)
                && after.isr.contains(&leader)
            {
                return Ok(());
            }
            Err(format!(
                "{name}: broker {leader} was elected, but was in neither the ISR {:?} nor the ELR \
                 {:?}",
                before.isr, before.elr
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use metadata::image::PartitionImage;

    #[test]
    fn only_isr_or_elr_members_are_elected_cleanly() {
        let mut fixture = Fixture::with_invariant(CleanElection);
        let mut image = partition_image();
        (image.isr, image.elr) = (vec![1], vec![2]);
        let elect = |leader| {
            move |after: &mut PartitionImage| (after.leader, after.isr) = (leader, vec![leader])
        };
        assert_eq!(fixture.change(Some(image.clone()), elect(2)), Ok(()));
        assert!(fixture.change(Some(image.clone()), elect(3)).is_err());
        let uncleanly = |after: &mut PartitionImage| {
            elect(3)(after);
            after.leader_recovery_state = LeaderRecoveryState::Recovering;
        };
        assert_eq!(fixture.change(Some(image.clone()), uncleanly), Ok(()));
        let reassigned = |after: &mut PartitionImage| {
            elect(3)(after);
            (after.replicas, after.removing) = (vec![3], Vec::new());
        };
        assert!(fixture.change(Some(image.clone()), reassigned).is_err(), "nothing was completed");
        image.removing = vec![1, 2];
        assert_eq!(fixture.change(Some(image), reassigned), Ok(()));
    }
}

//! A batch acknowledged with acks=all is on every member of the committed and of any proposed ISR,
//! and the committed ISR has at least `min.insync.replicas` members.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::Members;

pub struct AcknowledgedInSync;

impl Invariant for AcknowledgedInSync {
    fn name(&self) -> &'static str {
        "acknowledged-in-sync"
    }

    fn source(&self) -> &'static str {
        "Kafka documentation, acks and min.insync.replicas; Kafka's \
         Partition.checkEnoughReplicasReachOffset; ARCHITECTURE.md"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Acknowledged]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Acknowledged { node, acknowledged, end_offset, before } = event else {
            return Ok(());
        };
        let id = acknowledged.id;
        let state = view.nodes.get(node).and_then(|state| state.partition(id));
        let (true, Some(state)) = (acknowledged.acks == -1, state) else { return Ok(()) };
        let name = view.name(id);
        let base_offset = acknowledged.base_offset;
        let what = format!("{name}: n{node} acknowledged the batch at offset {base_offset}");
        let Some(state) = [state].into_iter().chain(before).find(|state| state.is_leader()) else {
            return Err(format!("{what}, but is not the leader"));
        };
        if base_offset < state.log_start_offset {
            // A retry of a batch that retention has deleted since. Only committed records are
            // deleted.
            return Ok(());
        }
        let Some(end_offset) = *end_offset else {
            return Err(format!("{what}, but does not have it in its log"));
        };
        let (isr, min) = (state.committed_isr, state.effective_min_isr());
        if isr.count() < min {
            return Err(format!("{what} with the ISR {isr}, but min.insync.replicas is {min}"));
        }
        let image = view.replay.image.partition(id.topic_id, id.partition);
        let image = image.filter(|image| image.leader_epoch == state.leader_epoch);
        let by_metadata = image.map_or(Members(0), |image| Members::from(image.isr.as_slice()));
        let lacking = |member: &u16| view.has_had(*member, id) < end_offset;
        match state.maximal_isr().or(by_metadata).with(*node).iter().find(lacking) {
            None => Ok(()),
            Some(member) => Err(format!(
                "{what} (up to {end_offset}), but the log of n{member} ended at offset {}. ISR \
                 {isr}, proposed {}, in the metadata {by_metadata}; the leader's high watermark is \
                 {}",
                view.has_had(member, id),
                state.proposed_isr,
                state.high_watermark
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::PartitionState;
    use node::inspect::Acknowledged;

    fn acknowledge(fixture: &mut Fixture, acks: i16, end_offset: i64) -> CheckResult {
        let acknowledged = Acknowledged { id: LOG, base_offset: end_offset - 1, acks };
        let end_offset = Some(end_offset);
        fixture.publish(&Event::Acknowledged { node: 1, acknowledged, end_offset, before: None })
    }

    #[test]
    fn a_batch_deleted_by_retention_may_be_acknowledged_again() {
        let mut fixture = Fixture::with_invariant(AcknowledgedInSync);
        assert_eq!(
            fixture.leads(1, 1, 9).and(fixture.follows(2, 9)).and(fixture.follows(3, 9)),
            Ok(())
        );
        let again = |fixture: &mut Fixture| {
            let acknowledged = Acknowledged { id: LOG, base_offset: 4, acks: -1 };
            fixture.publish(&Event::Acknowledged {
                node: 1,
                acknowledged,
                end_offset: None,
                before: None,
            })
        };
        assert!(again(&mut fixture).is_err(), "the batch was never in the log");
        assert_eq!(fixture.partition(1, |partition| partition.log_start_offset = 5), Ok(()));
        assert_eq!(again(&mut fixture), Ok(()));
    }

    #[test]
    fn every_isr_member_has_an_acknowledged_batch() {
        let mut fixture = Fixture::with_invariant(AcknowledgedInSync);
        let ready = fixture.leads(1, 1, 9).and(fixture.follows(2, 7)).and(fixture.follows(3, 5));
        assert_eq!(ready, Ok(()));
        assert_eq!(acknowledge(&mut fixture, -1, 5), Ok(()));
        assert_eq!(acknowledge(&mut fixture, 1, 6), Ok(()), "acks=1 requires only the leader");
        let result = acknowledge(&mut fixture, -1, 6).unwrap_err();
        assert!(result.contains("the log of n3 ended at offset 5"), "{result}");
    }

    #[test]
    fn a_leader_may_acknowledge_in_the_step_that_ends_its_leadership() {
        let mut fixture = Fixture::with_invariant(AcknowledgedInSync);
        let ready = fixture.leads(1, 1, 9).and(fixture.follows(2, 7)).and(fixture.follows(3, 5));
        assert_eq!(ready, Ok(()));
        let mut before = None;
        let remember = |partition: &mut PartitionState| before = Some(*partition);
        assert_eq!(fixture.partition(1, remember).and(fixture.follows(1, 9)), Ok(()));
        let mut acknowledge = |end: i64, before| {
            let acknowledged = Acknowledged { id: LOG, base_offset: end - 1, acks: -1 };
            let end_offset = Some(end);
            fixture.publish(&Event::Acknowledged { node: 1, acknowledged, end_offset, before })
        };
        assert_eq!(acknowledge(5, before), Ok(()));
        assert!(acknowledge(6, before).unwrap_err().contains("the log of n3 ended at offset 5"));
        assert!(acknowledge(5, None).unwrap_err().contains("is not the leader"));
    }

    #[test]
    fn proposed_isr_members_must_have_it_too() {
        let mut fixture = Fixture::with_invariant(AcknowledgedInSync);
        assert_eq!(fixture.leads(1, 1, 9).and(fixture.follows(2, 7)), Ok(()));
        let shrunk = |partition: &mut PartitionState| partition.committed_isr = members(&[1, 2]);
        assert_eq!(fixture.partition(1, shrunk), Ok(()));
        assert_eq!(acknowledge(&mut fixture, -1, 7), Ok(()));
        let grown = |partition: &mut PartitionState| partition.proposed_isr = members(&[1, 2, 3]);
        assert_eq!(fixture.partition(1, grown), Ok(()));
        assert!(acknowledge(&mut fixture, -1, 7).is_err());
    }

    #[test]
    fn an_isr_below_min_insync_replicas_acknowledges_nothing() {
        let mut fixture = Fixture::with_invariant(AcknowledgedInSync);
        assert_eq!(fixture.leads(1, 1, 9), Ok(()));
        let alone = |partition: &mut PartitionState| partition.committed_isr = members(&[1]);
        assert_eq!(fixture.partition(1, alone), Ok(()));
        let result = acknowledge(&mut fixture, -1, 5).unwrap_err();
        assert!(result.contains("min.insync.replicas is 2"), "{result}");
    }
}

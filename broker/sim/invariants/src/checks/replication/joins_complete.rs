//! A replica that joins the ISR has all committed records, and all records from before the leader's
//! epoch, because it may lead next.
//!
//! A new leader's high watermark lags behind, so that reaching it is not sufficient. Data that a
//! replica had before a fault destroyed it counts, unless the replica has registered again since
//! with less.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::{LogId, PartitionState};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct JoinsComplete {
    /// By log: the leader, its epoch, and the log end offset at the start of that epoch.
    starts: BTreeMap<LogId, (u16, i32, i64)>,
}

impl JoinsComplete {
    fn proposed(
        &self,
        node: u16,
        before: Option<&PartitionState>,
        now: &PartitionState,
        view: &ClusterView,
    ) -> Result<(), String> {
        let started = self
            .starts
            .get(&now.id)
            .filter(|(leader, epoch, _)| (*leader, *epoch) == (node, now.leader_epoch));
        let Some((_, epoch, start)) = started else { return Ok(()) };
        let known = before.filter(|before| before.leader_epoch == now.leader_epoch);
        let known = known.map_or(now.committed_isr, |before| before.maximal_isr());
        let joining = now.proposed_isr.iter().filter(|id| !known.contains(*id) && *id != node);
        for id in joining {
            let had = view.has_had(id, now.id);
            if had < *start {
                return Err(format!(
                    "{}: leader n{node} adds n{id} to the ISR, whose log ended at offset {had}, \
                     before the start of leader epoch {epoch} at {start}",
                    view.name(now.id)
                ));
            }
        }
        Ok(())
    }
}

impl Invariant for JoinsComplete {
    fn name(&self) -> &'static str {
        "joins-complete"
    }

    fn source(&self) -> &'static str {
        "KAFKA-7128 and Kafka's Partition.isFollowerInSync (not before the start of the leader's \
         epoch); KIP-903 (not on the strength of an earlier life)"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::BecameLeader, Kind::Partition, Kind::Metadata]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        match event {
            Event::BecameLeader { node, now, .. } => {
                let start = (*node, now.leader_epoch, now.log_end_offset);
                self.starts.insert(now.id, start);
                Ok(())
            }
            // After a loss of metadata, the same epoch may begin again at another leader.
            Event::Partition { node, before, now } if now.is_leader() && !view.losses.metadata => {
                self.proposed(*node, *before, now, view)
            }
            Event::Metadata { batch } => batch.changes.iter().try_for_each(|change| {
                let Some(before) = &change.before else { return Ok(()) };
                let (id, after) = (change.id, &change.after);
                let leader =
                    u16::try_from(after.leader).ok().filter(|_| before.leader == after.leader);
                let leader = leader.and_then(|leader| view.nodes.get(&leader)?.partition(id));
                let Some(leader) = leader.filter(|leader| {
                    leader.is_leader() && leader.leader_epoch == after.leader_epoch
                }) else {
                    return Ok(());
                };
                for joined in after.isr.iter().filter(|id| !before.isr.contains(id)) {
                    let Ok(node) = u16::try_from(*joined) else { continue };
                    let Some(state) = view.nodes.get(&node) else { continue };
                    // Only if the controller knows the current process: the log of an earlier one
                    // does not count.
                    let registered = view.replay.image.broker(*joined).map(|broker| broker.epoch);
                    if !state.up || registered.is_none() || registered != state.broker_epoch {
                        continue;
                    }
                    let has = state.partition(id).map_or(0, |partition| partition.log_end_offset);
                    if has < leader.high_watermark {
                        return Err(format!(
                            "{}: broker {joined} joined the ISR {:?} with log end offset {has}, \
                             below the leader's high watermark {}",
                            view.name(id),
                            after.isr,
                            leader.high_watermark
                        ));
                    }
                }
                Ok(())
            }),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    fn proposes(fixture: &mut Fixture, isr: &[i32]) -> CheckResult {
        fixture.partition(1, |partition| partition.proposed_isr = members(isr))
    }

    fn fixture(follower_end_offset: i64) -> Fixture {
        let mut fixture = Fixture::with_invariant(JoinsComplete::default());
        assert_eq!(fixture.follows(3, follower_end_offset), Ok(()));
        let led = fixture.partition(1, |partition| {
            partition.role = node::inspect::ReplicaRole::Leader;
            partition.committed_isr = members(&[1, 2]);
            (partition.log_end_offset, partition.high_watermark) = (9, 5);
        });
        assert_eq!(led, Ok(()));
        fixture
    }

    #[test]
    fn a_joining_replica_must_reach_the_start_of_the_leader_epoch() {
        let result = proposes(&mut fixture(6), &[1, 2, 3]).unwrap_err();
        assert!(
            result.contains("ended at offset 6, before the start of leader epoch 1 at 9"),
            "{result}"
        );
        assert_eq!(proposes(&mut fixture(9), &[1, 2, 3]), Ok(()));
        let mut forgotten = fixture(6);
        forgotten.invariants.view.losses.metadata = true;
        assert_eq!(proposes(&mut forgotten, &[1, 2, 3]), Ok(()), "the epoch may have begun twice");
    }

    #[test]
    fn the_log_end_of_an_earlier_incarnation_does_not_admit_a_broker() {
        let join = |registered: i64, living: Option<i64>| {
            let mut fixture = fixture(4);
            fixture.broker(3, false);
            let image = &mut fixture.invariants.view.replay.image;
            image.brokers.get_mut(&3).expect("inserted above").epoch = registered;
            fixture.invariants.view.nodes.entry(3).or_default().broker_epoch = living;
            let mut before = partition_image();
            before.isr = vec![1, 2];
            fixture.change(Some(before), |after| after.isr = vec![1, 2, 3])
        };
        assert!(join(8, Some(8)).unwrap_err().contains("with log end offset 4"));
        assert_eq!(join(7, Some(8)), Ok(()), "the new process is not registered yet");
        assert_eq!(join(7, None), Ok(()), "the broker has just been killed");
    }
}

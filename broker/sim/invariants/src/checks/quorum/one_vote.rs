//! A voter votes for one candidate in each epoch, also after a restart: a vote is persisted before
//! other nodes can see it.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct OneVote {
    votes: BTreeMap<(u16, i32), i32>,
}

impl Invariant for OneVote {
    fn name(&self) -> &'static str {
        "one-vote-per-epoch"
    }

    fn source(&self) -> &'static str {
        "Ongaro, Raft dissertation, 3.4 and 3.8 (votedFor is persistent); KIP-595 (quorum-state)"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Quorum]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Quorum { node, now, .. } = event else { return Ok(()) };
        if !now.announced || !now.is_voter || now.epoch <= view.losses.forgotten_by(*node) {
            return Ok(());
        }
        let Some(voted) = now.voted else {
            // The next candidate would get a second vote.
            return match self.votes.get(&(*node, now.epoch)) {
                Some(before) => Err(format!(
                    "n{node} voted for n{before} in epoch {} and has lost that vote",
                    now.epoch
                )),
                None => Ok(()),
            };
        };
        let before = *self.votes.entry((*node, now.epoch)).or_insert(voted);
        if before == voted {
            return Ok(());
        }
        Err(format!("n{node} voted for both n{before} and n{voted} in epoch {}", now.epoch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::Loss;

    fn vote(fixture: &mut Fixture, epoch: i32, candidate: i32, announced: bool) -> CheckResult {
        fixture.quorum(1, |quorum| {
            (quorum.epoch, quorum.voted, quorum.announced) = (epoch, Some(candidate), announced);
        })
    }

    #[test]
    fn an_announced_vote_is_not_changed() {
        let mut fixture = Fixture::with_invariant(OneVote::default());
        assert_eq!(vote(&mut fixture, 3, 2, false), Ok(()));
        fixture.restart(1);
        assert_eq!(vote(&mut fixture, 3, 1, true), Ok(()), "no other node had seen the first vote");
        fixture.restart(1);
        assert_eq!(vote(&mut fixture, 4, 2, true), Ok(()));
        assert!(vote(&mut fixture, 3, 2, true).is_err());
    }

    #[test]
    fn an_announced_vote_is_not_forgotten() {
        let mut fixture = Fixture::with_invariant(OneVote::default());
        assert_eq!(vote(&mut fixture, 3, 2, true), Ok(()));
        fixture.restart(1);
        let result = fixture.quorum(1, |quorum| quorum.voted = None).unwrap_err();
        assert_eq!(result, "n1 voted for n2 in epoch 3 and has lost that vote");
        assert_eq!(fixture.quorum(1, |quorum| quorum.epoch = 4), Ok(()), "a new epoch has no vote");
    }

    #[test]
    fn a_wiped_voter_may_vote_again() {
        let mut fixture = Fixture::with_invariant(OneVote::default());
        assert_eq!(vote(&mut fixture, 3, 2, true), Ok(()));
        fixture.restart(1);
        assert_eq!(fixture.invariants.lost(0, 1, Loss::Destroyed), Ok(()));
        assert_eq!(vote(&mut fixture, 3, 1, true), Ok(()));
    }
}

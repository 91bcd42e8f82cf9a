//! A controller that has never been a voter does not vote for itself. One whose removal is not
//! committed may have to.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::Members;

#[derive(Default)]
pub struct CandidateIsVoter {
    /// In the log of any node, at any time.
    voters: Members,
}

impl Invariant for CandidateIsVoter {
    fn name(&self) -> &'static str {
        "candidate-is-voter"
    }

    fn source(&self) -> &'static str {
        "Ongaro, Raft dissertation, 4.2.2; KIP-853"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Quorum]
    }

    fn on_event(&mut self, event: &Event<'_>, _view: &ClusterView) -> Result<(), String> {
        let Event::Quorum { node, now, .. } = event else { return Ok(()) };
        self.voters = self.voters.or(now.voters);
        if now.voted != Some(i32::from(*node)) || self.voters.contains(*node) {
            return Ok(());
        }
        Err(format!("n{node} has never been a voter, but is a candidate in epoch {}", now.epoch))
    }
}

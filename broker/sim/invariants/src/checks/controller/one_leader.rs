//! A partition has at most one leader in a leader epoch, over the whole history.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::LogId;
use rustc_hash::FxHashMap;

#[derive(Default)]
pub struct OneLeader {
    leaders: FxHashMap<(LogId, i32), u16>,
}

impl Invariant for OneLeader {
    fn name(&self) -> &'static str {
        "one-leader-per-epoch"
    }

    fn source(&self) -> &'static str {
        "KIP-101 (leader epochs); Kafka's Partition.makeLeader: the controller gives each leader \
         an epoch of its own"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Partition]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let Event::Partition { node, now, .. } = event else { return Ok(()) };
        if !now.is_leader() || view.losses.metadata {
            return Ok(());
        }
        let leader = *self.leaders.entry((now.id, now.leader_epoch)).or_insert(*node);
        if leader == *node {
            return Ok(());
        }
        Err(format!(
            "n{leader} and n{node} were both leader of {} in leader epoch {}",
            view.name(now.id),
            now.leader_epoch
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    #[test]
    fn two_leaders_have_different_epochs() {
        let mut fixture = Fixture::with_invariant(OneLeader::default());
        assert_eq!(fixture.leads(1, 1, 0), Ok(()));
        assert_eq!(fixture.leads(2, 2, 0), Ok(()));
        fixture.restart(1);
        assert_eq!(fixture.leads(1, 3, 0), Ok(()));
        let result = fixture.leads(2, 3, 0).unwrap_err();
        assert_eq!(result, "n1 and n2 were both leader of orders-0 in leader epoch 3");
    }
}

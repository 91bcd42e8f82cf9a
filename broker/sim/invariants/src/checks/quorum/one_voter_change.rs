//! The quorum leader adds or removes one voter at a time, and only when its previous change and a
//! record of its own epoch are committed.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct OneVoterChange {
    /// By leader: an offset that must be committed before its next change. Its first record, or its
    /// last change, is at or above it.
    awaited: BTreeMap<u16, i64>,
}

impl Invariant for OneVoterChange {
    fn name(&self) -> &'static str {
        "one-voter-change"
    }

    fn source(&self) -> &'static str {
        "Ongaro, Raft dissertation, 4.1, and its correction on raft-dev (July 2015); KIP-853"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Quorum]
    }

    fn on_event(&mut self, event: &Event<'_>, _: &ClusterView) -> Result<(), String> {
        let Event::Quorum { node, before, now } = event else { return Ok(()) };
        let before = before.filter(|before| before.incarnation == now.incarnation);
        let Some(before) = before.filter(|_| now.is_leader) else {
            self.awaited.remove(node);
            return Ok(());
        };
        if !before.is_leader || before.epoch != now.epoch {
            self.awaited.insert(*node, before.next_offset);
            return Ok(());
        }
        if before.voters == now.voters {
            return Ok(());
        }
        let awaited = self.awaited.insert(*node, before.next_offset).unwrap_or(-1);
        let changed = before.voters.minus(now.voters).or(now.voters.minus(before.voters));
        if changed.count() == 1 && awaited < now.high_watermark {
            return Ok(());
        }
        Err(format!(
            "quorum leader n{node} changed the voters from {} to {} at high watermark {}; \
             one voter may change, after offset {awaited} is committed",
            before.voters, now.voters, now.high_watermark
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::state::Members;

    /// A leader whose first record is at offset 5.
    fn leader() -> Fixture {
        let mut fixture = Fixture::with_invariant(OneVoterChange::default());
        assert_eq!(fixture.quorum(1, |quorum| quorum.next_offset = 5), Ok(()));
        assert_eq!(
            fixture.quorum(1, |quorum| (quorum.is_leader, quorum.next_offset) = (true, 6)),
            Ok(())
        );
        fixture
    }

    fn change(fixture: &mut Fixture, voters: &[i32], high_watermark: i64) -> CheckResult {
        fixture.quorum(1, |quorum| {
            (quorum.voters, quorum.high_watermark) = (Members::from(voters), high_watermark);
            quorum.next_offset += 1;
        })
    }

    #[test]
    fn each_change_waits_for_a_commit_and_concerns_one_voter() {
        assert!(change(&mut leader(), &[1, 2], 5).is_err(), "nothing of its epoch is committed");
        assert!(change(&mut leader(), &[1, 2, 4], 6).is_err(), "two voters change");
        for (high_watermark, is_valid) in [(6, false), (7, true)] {
            let mut fixture = leader();
            assert_eq!(change(&mut fixture, &[1, 2], 6), Ok(()));
            assert_eq!(change(&mut fixture, &[1], high_watermark).is_ok(), is_valid);
        }
    }
}

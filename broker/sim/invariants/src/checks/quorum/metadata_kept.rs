//! Committed metadata records are never lost or changed: every quorum node's log has them below its
//! high watermark.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::state::METADATA;

pub struct MetadataKept;

impl Invariant for MetadataKept {
    fn name(&self) -> &'static str {
        "metadata-kept"
    }

    fn source(&self) -> &'static str {
        "Ongaro, Raft dissertation, 3.6.3: State Machine Safety; KIP-595, KIP-630"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::Diverged, Kind::LastCopyLost]
    }

    fn on_event(&mut self, event: &Event<'_>, _glimpse: &ClusterView) -> Result<(), String> {
        match event {
            Event::Diverged { node, id: METADATA, difference } if !difference.may_be_lost => {
                Err(format!(
                    "n{node}'s metadata differs from the committed record at offset {}: \
                     (epoch, CRC) is {:?}, expected {:?}",
                    difference.offset,
                    difference.found.as_ref().map(|found| (found.leader_epoch, found.crc)),
                    (difference.committed.leader_epoch, difference.committed.crc)
                ))
            }
            Event::LastCopyLost { node, id: METADATA, range } => Err(format!(
                "n{node} truncated the last copy of committed metadata up to offset {}",
                range.end_offset
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::view::replica_logs::Entry;
    use crate::view::state::{Loss, QuorumState};

    #[test]
    fn committed_metadata_never_changes() {
        let mut fixture = Fixture::with_invariant(MetadataKept);
        let mut first = entry(0, 4, 1);
        first.is_control = true;
        let mut other = first.clone();
        other.leader_epoch = 2;
        fixture.set_log(1, METADATA, &[first.clone()]);
        fixture.set_log(2, METADATA, &[first]);
        fixture.set_log(3, METADATA, &[other]);
        let commit = |quorum: &mut QuorumState| {
            (quorum.durable_offset, quorum.high_watermark) = (4, 4);
        };
        assert_eq!(fixture.quorum(1, commit).and(fixture.quorum(2, commit)), Ok(()));
        let result = fixture.quorum(3, commit).unwrap_err();
        assert!(result.starts_with("n3's metadata differs"), "{result}");
    }

    #[test]
    fn power_losses_excuse_no_loss_of_metadata() {
        let mut fixture = Fixture::with_invariant(MetadataKept);
        for node in [1, 2] {
            fixture.set_log(node, METADATA, &[Entry { is_control: true, ..entry(0, 4, 1) }]);
            assert_eq!(fixture.quorum(node, |_| {}), Ok(()));
        }
        fixture.invariants.ended(1);
        assert_eq!(fixture.invariants.lost(0, 1, Loss::Unsynced), Ok(()));
        for node in [1, 2] {
            assert_eq!(fixture.quorum(node, |quorum| quorum.durable_offset = 4), Ok(()));
        }
        assert_eq!(fixture.quorum(2, |quorum| quorum.high_watermark = 4), Ok(()));
        assert!(!fixture.invariants.has_lost_metadata());
    }

    #[test]
    fn an_equally_long_log_of_an_older_epoch_is_not_a_copy() {
        for (theirs, is_lost) in [(3, false), (2, true)] {
            let mut fixture = Fixture::with_invariant(MetadataKept);
            let log = |epoch| {
                [(0, 4, 1), (4, 8, epoch)]
                    .map(|(from, to, epoch)| Entry { is_control: true, ..entry(from, to, epoch) })
            };
            fixture.set_log(1, METADATA, &log(theirs));
            for node in [2, 3] {
                fixture.set_log(node, METADATA, &log(3));
            }
            for node in [1, 2, 3] {
                assert_eq!(fixture.quorum(node, |quorum| quorum.durable_offset = 8), Ok(()));
            }
            assert_eq!(fixture.quorum(2, |quorum| quorum.high_watermark = 8), Ok(()));
            fixture.invariants.ended(2);
            assert_eq!(fixture.invariants.lost(0, 2, Loss::Destroyed), Ok(()));
            assert_eq!(fixture.invariants.has_lost_metadata(), is_lost);
        }
    }
}

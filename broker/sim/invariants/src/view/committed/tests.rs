//! Which replicas are accountable for committed records, and which records may be lost.

use super::*;
use crate::fixture::entry;

fn copy(ends: &[i64]) -> ReplicaLog {
    let mut from = 0;
    let entries = ends.iter().map(|end| entry(std::mem::replace(&mut from, *end), *end, 1));
    ReplicaLog { entries: entries.collect(), ..ReplicaLog::default() }
}

fn by(node: u16, high_watermark: i64, holders: Members) -> Advance {
    let (counts, log_start_offset, leader_epoch) = (true, 0, 1);
    let (now_ns, leads) = (NOW, false);
    Advance { now_ns, node, leads, counts, log_start_offset, high_watermark, leader_epoch, holders }
}

const NOW: u64 = 1;
const ALL: Members = Members(0b1110);

#[test]
fn a_different_batch_below_the_high_watermark_is_a_divergence() {
    let mut log = CommittedLog::default();
    assert_eq!(log.advance(&copy(&[5, 8]), &by(1, 8, ALL)).fresh, 0..2);
    assert!(log.advance(&copy(&[5, 8, 9]), &by(2, 8, ALL)).difference.is_none());
    let difference = log.advance(&copy(&[5, 9]), &by(3, 9, ALL)).difference;
    assert_eq!(difference.map(|d| (d.offset, d.may_be_lost)), Some((5, false)));
}

#[test]
fn destroyed_records_may_be_lost_and_truncated_records_may_not() {
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5, 8]), &by(1, 8, ALL));
    assert_eq!(log.destroyed(NOW, 1, 5, ALL), None);
    assert_eq!(log.destroyed(NOW, 2, 5, ALL), None);
    assert_eq!(log.required_end_offset(2), 8, "node 3 still has everything");
    let missing = log.cut(3, 6).expect("it was the last copy");
    assert_eq!((missing.end_offset, missing.accountable), (8, Members(0b1000)));
    assert_eq!(log.destroyed(NOW, 3, 0, ALL), None, "node 1 and 2 still have the first batch");
    assert_eq!(log.required_end_offset(2), 5);
    // Other records may replace them now.
    assert!(log.advance(&copy(&[5, 6, 7]), &by(2, 7, ALL)).difference.is_none());
    assert_eq!(log.entries().len(), 3);
}

#[test]
fn a_returning_replica_may_still_have_lost_records() {
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5, 8]), &by(1, 8, ALL));
    log.permit_all_losses(NOW);
    assert!(log.permitted_loss().is_some());
    let other =
        ReplicaLog { entries: vec![entry(0, 5, 1), entry(5, 6, 3)], ..ReplicaLog::default() };
    let reset = Advance { leader_epoch: 3, ..by(2, 6, Members(0b100)) };
    assert_eq!(log.advance(&other, &reset).fresh, 1..2);
    assert!(log.advance(&copy(&[5, 8]), &by(3, 8, Members(0))).difference.is_none());
    assert_eq!(log.end_offset(), 6, "lost records are not committed again");
    let third =
        ReplicaLog { entries: vec![entry(0, 5, 1), entry(5, 7, 3)], ..ReplicaLog::default() };
    let difference = log.advance(&third, &Advance { node: 3, ..reset }).difference;
    assert_eq!(difference.map(|d| d.offset), Some(5), "this batch was never committed");
}

#[test]
fn a_returning_replica_does_not_replace_newly_committed_records() {
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5, 8]), &by(1, 8, ALL));
    log.permit_all_losses(NOW);
    let other = ReplicaLog { entries: vec![entry(0, 6, 3)], ..ReplicaLog::default() };
    // No copy counts, because of bit rot.
    let reset = Advance { leader_epoch: 3, counts: false, ..by(2, 6, Members(0)) };
    assert_eq!(log.advance(&other, &reset).fresh, 0..1);
    let back = Advance { leader_epoch: 3, ..by(3, 8, Members(0b1000)) };
    let advanced = log.advance(&copy(&[5, 8]), &back);
    assert!(advanced.fresh.is_empty() && advanced.difference.is_none());
    assert_eq!(log.end_offset(), 6);
    // Unless it becomes the leader.
    let elected = Advance { leads: true, leader_epoch: 4, ..back };
    assert_eq!(log.advance(&copy(&[5, 8]), &elected).fresh, 0..2);
}

#[test]
fn a_copy_counts_again_after_it_was_fetched_again() {
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5]), &by(1, 5, ALL));
    log.destroyed(NOW, 2, 0, ALL);
    log.advance(&copy(&[5]), &by(2, 5, ALL));
    log.destroyed(NOW, 1, 0, ALL);
    log.destroyed(NOW, 3, 0, ALL);
    assert_eq!(log.required_end_offset(2), 5);
}

#[test]
fn records_may_be_lost_when_only_damaged_replicas_are_eligible() {
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5, 8]), &by(1, 8, Members(0b110)));
    log.electable(NOW, Members(0b100));
    assert_eq!(log.required_end_offset(2), 8, "no fault affected node 2");
    log.destroyed(NOW, 2, 5, Members(0b110));
    log.electable(NOW, Members(0));
    log.electable(NOW, Members(0b1100));
    assert_eq!(
        log.required_end_offset(2),
        8,
        "node 3 never had the records, but no fault affected it"
    );
    let mut again = CommittedLog::default();
    again.advance(&copy(&[5, 8]), &by(1, 8, Members(0b110)));
    again.destroyed(NOW, 2, 5, Members(0b110));
    again.advance(&copy(&[5, 8]), &by(2, 8, Members(0b110)));
    again.electable(NOW, Members(0b100));
    assert_eq!(again.required_end_offset(2), 8, "node 2 fetched it again");
    log.electable(NOW, Members(0b100));
    assert_eq!(log.required_end_offset(2), 5, "the controller cannot know what node 2 lost");
    assert_eq!(log.permitted_loss(), Some(PermittedLoss { from_offset: 5, until_ns: NOW }));
    assert_eq!(again.permitted_loss(), None);
}

#[test]
fn a_replaced_leader_may_rely_on_a_replica_that_has_lost_its_records() {
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5]), &by(3, 5, Members(0b1100)));
    log.electable(NOW, Members(0b100));
    log.destroyed(NOW, 2, 0, Members(0b100));
    log.advance(&copy(&[5, 8]), &by(3, 8, Members(0b1100)));
    assert_eq!(log.cut(3, 5), None, "node 2 leads, without the records");
}

#[test]
fn metadata_may_be_lost_when_a_majority_of_voters_may_lack_it() {
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5]), &by(1, 5, Members(0b0110)));
    assert!(log.destroyed_at_voter(1, 0, 3), "nodes 1 and 3 may elect each other");
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5]), &by(1, 5, ALL));
    assert!(!log.destroyed_at_voter(1, 0, 3));
    // Node 1 lost everything that it had reported. Only node 2 has the next records.
    assert!(!log.majority_may_lack_last(3));
    log.advance(&copy(&[5, 8]), &by(2, 8, Members(0b0110)));
    assert!(log.majority_may_lack_last(3));
}

#[test]
fn a_permitted_loss_is_kept_after_retention() {
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5, 8, 9]), &by(1, 9, ALL));
    log.trim(5);
    log.permit_all_losses(3);
    let first = PermittedLoss { from_offset: 0, until_ns: 3 };
    assert_eq!(log.permitted_loss(), Some(first), "everything that retention left is lost");
    log.trim(9);
    let others = ReplicaLog { entries: vec![entry(9, 11, 2)], ..ReplicaLog::default() };
    log.advance(&others, &Advance { log_start_offset: 9, leader_epoch: 2, ..by(2, 11, ALL) });
    assert_eq!(log.permitted_loss(), Some(first));
    log.permit_all_losses(4);
    assert_eq!(log.permitted_loss(), Some(PermittedLoss { until_ns: 4, ..first }));
}

#[test]
fn expired_records_may_be_lost_with_the_last_eligible_replica() {
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5]), &by(1, 5, ALL));
    log.trim(5);
    log.electable(NOW, Members(0b0110));
    log.destroyed(NOW, 1, 0, Members(0b0110));
    assert_eq!(log.permitted_loss(), None, "node 2 knows where the log starts");
    log.electable(2, Members(0b0010));
    assert_eq!(log.permitted_loss(), Some(PermittedLoss { from_offset: 0, until_ns: 2 }));
}

#[test]
fn a_node_is_not_accountable_for_records_lost_before_their_commit() {
    let both = Members(0b0110);
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5]), &by(1, 5, both));
    // Node 2 had fetched and reported more before it lost power.
    assert_eq!(log.destroyed(NOW, 2, 5, both), None);
    log.advance(&copy(&[5, 8]), &by(1, 8, both));
    assert_eq!(
        log.ranges().last().map(|range| (range.accountable, range.damaged)),
        Some((Members(2), Members(4)))
    );
    // After it has fetched the records again, it is accountable.
    log.restarted(2);
    log.reopened(2);
    log.advance(&copy(&[5, 8]), &by(2, 8, both));
    assert_eq!(
        log.ranges().last().map(|range| (range.accountable, range.damaged)),
        Some((both, Members(0)))
    );
    log.advance(&copy(&[5, 8, 9]), &by(1, 9, both));
    assert_eq!(log.ranges().last().map(|range| range.accountable), Some(both));
}

#[test]
fn what_a_leader_commits_after_its_unclean_replacement_may_be_lost() {
    let former = |high_watermark| Advance { leads: true, ..by(1, high_watermark, Members(0b10)) };
    let mut log = CommittedLog::default();
    log.advance(&copy(&[5]), &former(5));
    log.elected_uncleanly(NOW, 2);
    log.advance(&copy(&[5, 8]), &former(8));
    assert_eq!(log.required_end_offset(3), 0);

    let new = ReplicaLog { entries: vec![entry(0, 2, 2)], ..ReplicaLog::default() };
    log.advance(&new, &Advance { leads: true, leader_epoch: 2, ..by(2, 2, Members(0b100)) });
    log.advance(&copy(&[5, 8, 9]), &Advance { log_start_offset: 8, ..former(9) });
    assert_eq!((log.end_offset(), log.cut(1, 0)), (2, None));
    assert!(log.cut(2, 0).is_some(), "the records of the new leader must survive");
}

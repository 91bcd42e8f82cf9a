//! Offsets in transactions, and other changes of the same offsets.

use proptest::prelude::*;
use wire::api::key;
use wire::error::ErrorCode;
use wire::fields::text;
use wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use wire::messages::{GroupId, OffsetFetchRequest, OffsetFetchResponse};

use super::broker::{GROUP, TestBroker, commit_body, transactional_commit};
use super::offsets::{delete, delete_offsets, deleted, fetch};

fn commit(broker: &mut TestBroker, offset: i64) {
    broker.send(key::OFFSET_COMMIT, 8, &commit_body("", -1, "t", 0, offset));
}

fn commit_in_transaction(broker: &mut TestBroker, offset: i64) {
    commit_in_transaction_of(broker, 1, offset);
}

fn commit_in_transaction_of(broker: &mut TestBroker, producer_id: i64, offset: i64) {
    let body = transactional_commit("", -1, offset).with_producer_id(producer_id.into());
    broker.send(key::TXN_OFFSET_COMMIT, 3, &body);
}

/// The group's offset, also for the next coordinator.
fn offset(broker: &mut TestBroker) -> Option<i64> {
    broker.commit();
    let before = fetch(broker, 9, true);
    broker.lose_all();
    broker.lead_all();
    assert_eq!(fetch(broker, 9, true), before, "the log says something else");
    before.first().map(|(_, offset, _)| *offset)
}

#[test]
fn a_later_commit_replaces_an_offset_in_an_open_transaction() {
    let mut broker = TestBroker::new();
    commit(&mut broker, 1);
    commit_in_transaction(&mut broker, 2);
    commit(&mut broker, 3);
    broker.end_transaction(true);
    assert_eq!(offset(&mut broker), Some(3));
    commit_in_transaction(&mut broker, 4);
    broker.end_transaction(true);
    assert_eq!(offset(&mut broker), Some(4));
}

/// As in Kafka, whose coordinator does not know which of the two offsets will remain.
#[test]
fn an_offset_is_unstable_until_all_transactions_with_it_have_ended() {
    let mut broker = TestBroker::new();
    let stable = |broker: &mut TestBroker| {
        broker.commit();
        let body = OffsetFetchRequest::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_topics(None)
            .with_require_stable(true);
        let answer: OffsetFetchResponse = broker.request(key::OFFSET_FETCH, 7, &body);
        let partition = &answer.topics[0].partitions[0];
        (partition.committed_offset, ErrorCode::from_code(partition.error_code))
    };
    commit_in_transaction(&mut broker, 1);
    commit(&mut broker, 2);
    assert_eq!(stable(&mut broker), (-1, Some(ErrorCode::UnstableOffsetCommit)));
    broker.end_transaction(true);
    assert_eq!(stable(&mut broker), (2, Some(ErrorCode::None)));
}

#[test]
fn the_later_of_two_transactional_commits_remains_in_whichever_order_they_end() {
    for order in [[1, 2], [2, 1]] {
        let mut broker = TestBroker::new();
        commit_in_transaction_of(&mut broker, 1, 5);
        commit_in_transaction_of(&mut broker, 2, 6);
        for producer_id in order {
            broker.end_transaction_of(producer_id, true);
        }
        assert_eq!(offset(&mut broker), Some(6), "{order:?}");
    }
}

#[test]
fn a_group_whose_only_offsets_are_in_an_open_transaction_can_be_deleted() {
    let fail_over = |broker: &mut TestBroker| {
        broker.lose_all();
        broker.lead_all();
    };
    for wait in [fail_over, |broker: &mut TestBroker| broker.pass_ms(700_000)] {
        let mut broker = TestBroker::new();
        commit_in_transaction(&mut broker, 2);
        broker.commit();
        wait(&mut broker);
        let slot = delete(&mut broker);
        broker.commit();
        assert_eq!(deleted(&broker, slot)[0], ErrorCode::None);
        broker.end_transaction(true);
        assert_eq!(offset(&mut broker), None);
    }
}

#[test]
fn deleted_offsets_do_not_return_with_an_open_transaction() {
    for delete in [delete, |broker: &mut TestBroker| delete_offsets(broker, GROUP, "t")] {
        let mut broker = TestBroker::new();
        commit_in_transaction(&mut broker, 2);
        broker.commit();
        delete(&mut broker);
        broker.end_transaction(true);
        assert_eq!(offset(&mut broker), None);
    }
}

/// The first deletion seemed to have failed.
#[test]
fn a_group_that_is_deleted_twice_does_not_return() {
    let mut broker = TestBroker::new();
    commit(&mut broker, 1);
    delete(&mut broker);
    broker.fail(ErrorCode::RequestTimedOut);
    commit_in_transaction(&mut broker, 2);
    delete(&mut broker);
    broker.end_transaction(true);
    assert_eq!(offset(&mut broker), None);
}

#[test]
fn an_offset_whose_commit_timed_out_takes_effect_with_its_transaction() {
    let mut broker = TestBroker::new();
    commit_in_transaction(&mut broker, 2);
    broker.fail(ErrorCode::RequestTimedOut);
    broker.end_transaction(true);
    assert_eq!(offset(&mut broker), Some(2));
}

#[test]
fn a_fetch_of_stable_offsets_waits_for_the_records_before_it() {
    let fetched = |end: fn(&mut TestBroker)| {
        let mut broker = TestBroker::new();
        commit(&mut broker, 1);
        broker.commit();
        commit_in_transaction(&mut broker, 2);
        broker.end_transaction(true);
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(GroupId(text(GROUP)))
            .with_topics(None);
        let body = OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(true);
        let slot = broker.send(key::OFFSET_FETCH, 9, &body);
        assert!(!broker.is_answered(slot));
        end(&mut broker);
        let group = broker.answer::<OffsetFetchResponse>(slot).groups.remove(0);
        let offset = group.topics.first().map(|topic| topic.partitions[0].committed_offset);
        (ErrorCode::from_code(group.error_code).expect("a known error"), offset)
    };
    assert_eq!(fetched(TestBroker::commit), (ErrorCode::None, Some(2)));
    assert_eq!(fetched(TestBroker::lose_all), (ErrorCode::NotCoordinator, None));
    assert_eq!(fetched(|broker| broker.pass_ms(5_000)), (ErrorCode::CoordinatorNotAvailable, None));
}

/// The records of the transaction are deleted, but not those of the snapshot that was written while
/// it was open.
#[test]
fn a_later_snapshot_replaces_the_offsets_of_an_earlier_one() {
    let mut broker = TestBroker::with_snapshots_from(5);
    let fill = |broker: &mut TestBroker| {
        for offset in 0..12 {
            broker.send(key::OFFSET_COMMIT, 8, &commit_body("", -1, "t", 1, offset));
            broker.commit();
            broker.pass_ms(1);
        }
    };
    commit(&mut broker, 1);
    commit_in_transaction(&mut broker, 2);
    let mut other = transactional_commit("", -1, 9).with_producer_id(2.into());
    other.topics[0].partitions[0].partition_index = 2;
    broker.send(key::TXN_OFFSET_COMMIT, 3, &other);
    fill(&mut broker);
    broker.end_transaction(true);
    fill(&mut broker);
    assert!(broker.log.log_start.values().any(|start| *start == 2), "{:?}", broker.log.log_start);
    broker.end_transaction_of(2, false);
    assert_eq!(offset(&mut broker), Some(2));
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Commit,
    CommitInTransaction(i64),
    EndTransaction(i64, bool),
    DeleteGroup,
    DeleteOffset,
    CommitLog,
    FailLog,
    Failover,
    Pass(u64),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        3 => Just(Event::Commit),
        5 => (1..3i64).prop_map(Event::CommitInTransaction),
        3 => (1..3i64, any::<bool>()).prop_map(|(of, commit)| Event::EndTransaction(of, commit)),
        1 => Just(Event::DeleteGroup),
        1 => Just(Event::DeleteOffset),
        4 => Just(Event::CommitLog),
        1 => Just(Event::FailLog),
        1 => Just(Event::Failover),
        3 => (1..600u64).prop_map(Event::Pass),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(skipped::cases(1000)))]
    /// With a snapshot every few records, which must not replace offsets in open transactions.
    #[test]
    fn the_next_coordinator_has_the_same_offsets(
        events in proptest::collection::vec(event(), 1..60)
    ) {
        let mut broker = TestBroker::with_snapshots_from(5);
        for (event, at) in events.into_iter().zip(1..) {
            match event {
                Event::Commit => commit(&mut broker, at),
                Event::CommitInTransaction(of) => commit_in_transaction_of(&mut broker, of, at),
                Event::EndTransaction(of, commit) => broker.end_transaction_of(of, commit),
                Event::DeleteGroup => {
                    delete(&mut broker);
                }
                Event::DeleteOffset => {
                    delete_offsets(&mut broker, GROUP, "t");
                }
                Event::CommitLog => broker.commit(),
                Event::FailLog => broker.fail(ErrorCode::RequestTimedOut),
                Event::Failover => {
                    broker.lose_all();
                    broker.lead_all();
                }
                Event::Pass(ms) => broker.pass_ms(ms),
            }
            broker.compare_with_replay();
        }
        offset(&mut broker);
        broker.end_transaction(true);
        offset(&mut broker);
    }
}

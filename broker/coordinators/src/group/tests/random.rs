//! Property test: invariants of groups hold for any sequence of requests and failures.

use proptest::prelude::*;
use wire::api::key;
use wire::error::ErrorCode;
use wire::messages::JoinGroupResponse;

use super::broker::{Client, TestBroker, commit_body};
use crate::group::classic::state::State;

#[derive(Clone, Copy, Debug)]
enum Event {
    Join(usize),
    /// The client forgets its member id, and joins again.
    Restart(usize),
    Sync(usize),
    Heartbeat(usize),
    Commit(usize, i64),
    Pass(u64),
    CommitLog,
    FailLog,
    Refuse(bool),
    Failover,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (0..4usize).prop_map(Event::Join),
        1 => (0..4usize).prop_map(Event::Restart),
        4 => (0..4usize).prop_map(Event::Sync),
        2 => (0..4usize).prop_map(Event::Heartbeat),
        2 => (0..4usize, 0..100i64).prop_map(|(who, offset)| Event::Commit(who, offset)),
        3 => (1..12_000u64).prop_map(Event::Pass),
        4 => Just(Event::CommitLog),
        1 => Just(Event::FailLog),
        1 => any::<bool>().prop_map(Event::Refuse),
        1 => Just(Event::Failover),
    ]
}

/// Events after which this client is the only member of a stable group. Random events seldom get
/// that far.
fn stable_group_of(who: usize) -> [Event; 5] {
    [Event::Join(who), Event::Join(who), Event::Pass(500), Event::Sync(who), Event::CommitLog]
}

/// A client's view of its membership.
struct TestMember {
    client: Client,
    version: i16,
    generation: i32,
    join: Option<u64>,
}

fn update_from_response(broker: &TestBroker, member: &mut TestMember) {
    let Some(slot) = member.join.filter(|slot| broker.is_answered(*slot)) else { return };
    member.join = None;
    let answer: JoinGroupResponse = broker.answer(slot);
    match ErrorCode::from_code(answer.error_code) {
        Some(ErrorCode::None) => {
            member.client.member_id = answer.member_id.to_string();
            member.generation = answer.generation_id;
        }
        Some(ErrorCode::MemberIdRequired) => {
            member.client.member_id = answer.member_id.to_string();
        }
        Some(ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId) => {
            member.client.member_id.clear();
        }
        _ => {}
    }
}

fn check(broker: &TestBroker) {
    broker.compare_with_replay();
    for (_, shard) in broker.groups.runtime.shards() {
        for group in shard.transient.classic.values() {
            let leads = |leader: &String| group.members.contains_key(leader);
            assert!(group.leader.as_ref().is_none_or(leads), "{group:?}");
            assert!(group.members.is_empty() || group.leader.is_some(), "{group:?}");
            assert_eq!(group.state == State::PreparingRebalance, group.join_wait.is_some());
            for (instance, id) in &group.static_members {
                let member = group.members.get(id).expect("a member");
                assert_eq!(member.instance.as_deref(), Some(instance.as_str()));
            }
            for member in group.members.values() {
                assert!(member.joining.is_none() || member.syncing.is_none());
                if group.state == State::Stable {
                    assert!(member.syncing.is_none());
                }
            }
            if group.state == State::Empty {
                assert!(group.members.is_empty());
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(skipped::cases(1000)))]
    #[test]
    fn every_request_is_answered_once_and_groups_stay_consistent(
        first in proptest::option::of(0..4usize),
        events in proptest::collection::vec(event(), 1..60),
    ) {
        let mut broker = TestBroker::with_snapshots_from(5);
        let mut members: Vec<TestMember> = [None, None, Some("one"), Some("two")]
            .into_iter()
            .zip([5, 9, 5, 9])
            .map(|(instance, version)| TestMember {
                client: Client { instance, ..Client::new() },
                version,
                generation: -1,
                join: None,
            })
            .collect();
        for event in first.into_iter().flat_map(stable_group_of).chain(events) {
            match event {
                Event::Join(who) | Event::Restart(who) => {
                    let member = &mut members[who];
                    if matches!(event, Event::Restart(_)) {
                        member.client.member_id.clear();
                    }
                    // Also while a JoinGroup is pending: the client has given it up.
                    member.join = Some(member.client.join(&mut broker, member.version));
                }
                Event::Sync(who) => {
                    let member = &members[who];
                    let all: Vec<String> =
                        members.iter().map(|member| member.client.member_id.clone()).collect();
                    let assignments: Vec<(&str, &str)> =
                        all.iter().map(|id| (id.as_str(), "x")).collect();
                    member.client.sync(&mut broker, member.generation, &assignments);
                }
                Event::Heartbeat(who) => {
                    members[who].client.heartbeat(&mut broker, members[who].generation);
                }
                Event::Commit(who, offset) => {
                    let member = &members[who];
                    member.client.commit(&mut broker, member.generation, 0, offset);
                }
                Event::Pass(ms) => broker.pass_ms(ms),
                Event::CommitLog => broker.commit(),
                Event::FailLog => broker.fail(ErrorCode::RequestTimedOut),
                Event::Refuse(yes) => {
                    broker.log.refuse = yes.then_some(ErrorCode::NotEnoughReplicas);
                }
                Event::Failover => {
                    broker.lose_all();
                    broker.lead_all();
                }
            }
            members.iter_mut().for_each(|member| update_from_response(&broker, member));
            check(&broker);
        }
        broker.log.refuse = None;
        for _ in 0..30 {
            broker.pass_ms(60_000);
            broker.commit();
            check(&broker);
        }
        prop_assert_eq!(broker.unanswered(), 0);
        // After half an hour without requests, all groups are empty.
        prop_assert!(
            broker.shard().transient.classic.values().all(|group| group.state == State::Empty)
        );
        // The next coordinator finds the same offsets. A commit without a response becomes visible
        // with the next record.
        broker.send(key::OFFSET_COMMIT, 8, &commit_body("", -1, "t", 2, 7));
        broker.commit();
        let offsets = |broker: &TestBroker| {
            let offsets = broker.shard().states.committed().all_offsets();
            offsets.map(|(_, of, offset)| (of.clone(), offset.value.clone())).collect::<Vec<_>>()
        };
        let before = offsets(&broker);
        broker.lose_all();
        broker.lead_all();
        prop_assert_eq!(before, offsets(&broker));
    }
}

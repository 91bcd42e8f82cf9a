//! Property test: for any sequence of requests and failures, a partition belongs to one member, and
//! the log describes the same group as the coordinator's memory. Some members use the classic
//! protocol, so the group changes its protocol.

use proptest::prelude::*;
use wire::error::ErrorCode;
use wire::messages::JoinGroupResponse;

use super::broker::{Client, GROUP, TestBroker};
use super::consumer_member::Member;
use super::consumer_migration::client;
use crate::group::consumer::GroupState;
use crate::group::stored::Membership;

#[derive(Clone, Copy, Debug)]
enum Event {
    /// A member with the classic protocol sends its next request.
    Classic(usize),
    Heartbeat(usize),
    /// The response is lost.
    Lost(usize),
    /// A heartbeat arrives that the member gave up long ago. The member does not notice.
    Delayed(usize),
    Revokes(usize, bool),
    Leave(usize),
    Commit(usize, i32),
    Pass(u64),
    CommitLog,
    FailLog,
    Refuse(bool),
    Failover,
}

const MEMBERS: usize = 4;
const CLASSIC_MEMBERS: usize = 2;

/// A member with the classic protocol. It never assigns partitions.
struct ClassicMember {
    client: Client,
    /// `None`: it has to join.
    generation: Option<i32>,
    joins: Option<u64>,
}

impl ClassicMember {
    fn step(&mut self, broker: &mut TestBroker) {
        if let Some(slot) = self.joins {
            if !broker.is_answered(slot) {
                return;
            }
            self.joins = None;
            let answer: JoinGroupResponse = broker.answer(slot);
            let error = ErrorCode::from_code(answer.error_code).expect("a Kafka error code");
            if error == ErrorCode::None {
                self.generation = Some(answer.generation_id);
                self.client.sync(broker, answer.generation_id, &[]);
            }
            match error {
                ErrorCode::None | ErrorCode::MemberIdRequired => {
                    self.client.member_id = answer.member_id.to_string();
                }
                ErrorCode::UnknownMemberId => self.client.member_id.clear(),
                _ => {}
            }
        } else if let Some(generation) = self.generation {
            match self.client.heartbeat(broker, generation) {
                ErrorCode::None | ErrorCode::NotCoordinator => {}
                error => {
                    self.generation = None;
                    if error == ErrorCode::UnknownMemberId {
                        self.client.member_id.clear();
                    }
                }
            }
        } else {
            self.joins = Some(self.client.join(broker, 5));
        }
    }
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => (0..CLASSIC_MEMBERS).prop_map(Event::Classic),
        8 => (0..MEMBERS).prop_map(Event::Heartbeat),
        2 => (0..MEMBERS).prop_map(Event::Lost),
        2 => (0..MEMBERS).prop_map(Event::Delayed),
        2 => (0..MEMBERS, any::<bool>()).prop_map(|(who, yes)| Event::Revokes(who, yes)),
        1 => (0..MEMBERS).prop_map(Event::Leave),
        2 => (0..MEMBERS, 0..3i32).prop_map(|(who, partition)| Event::Commit(who, partition)),
        3 => (1..30_000u64).prop_map(Event::Pass),
        4 => Just(Event::CommitLog),
        1 => Just(Event::FailLog),
        1 => any::<bool>().prop_map(Event::Refuse),
        1 => Just(Event::Failover),
    ]
}

fn state(broker: &TestBroker) -> Option<GroupState> {
    let mut shards = broker.groups.runtime.shards();
    shards.find_map(|(_, shard)| match shard.states.latest().membership(GROUP) {
        Membership::Consumer(state) => Some(state.clone()),
        _ => None,
    })
}

fn check(broker: &TestBroker) {
    let Some(state) = state(broker) else { return };
    let mut owners = std::collections::BTreeMap::new();
    for (id, member) in &state.members {
        for owned in [&member.current.assigned, &member.current.revoking] {
            for partition in owned.values().flat_map(|partitions| partitions.keys()) {
                let other = owners.insert(*partition, id);
                assert!(other.is_none(), "{partition} belongs to {other:?} and {id}");
            }
        }
        assert!(member.current.epoch <= state.target_epoch.epoch, "{state:?}");
    }
    assert!(state.target_epoch.epoch <= state.group.epoch, "{state:?}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(skipped::cases(500)))]
    #[test]
    fn a_partition_has_one_member_and_the_log_has_the_same_state(
        events in proptest::collection::vec(event(), 1..80)
    ) {
        let mut broker = TestBroker::with_snapshots_from(10);
        let mut members = ["a", "b"].map(Member::new).to_vec();
        members.extend(
            [("c", "one"), ("d", "two")].map(|(id, instance)| Member::fixed(id, instance))
        );
        let classic = || ClassicMember { client: client(), generation: None, joins: None };
        let mut classic = [classic(), classic()];
        for event in events {
            match event {
                Event::Classic(who) => classic[who].step(&mut broker),
                Event::Heartbeat(who) => {
                    members[who].heartbeat(&mut broker).ok();
                }
                Event::Lost(who) => {
                    members[who].send(&mut broker);
                    members[who].lost = true;
                }
                Event::Delayed(who) => {
                    members[who].send(&mut broker);
                }
                Event::Revokes(who, yes) => members[who].revokes = yes,
                Event::Leave(who) => {
                    let member = &mut members[who];
                    let epoch = if member.instance.is_some() { -2 } else { -1 };
                    member.leave(&mut broker, epoch);
                    *member = Member { epoch: 0, owned: Default::default(), ..member.clone() };
                }
                Event::Commit(who, partition) => {
                    let member = members[who].clone();
                    member.commit(&mut broker, member.epoch, partition, 5);
                }
                Event::Pass(ms) => broker.pass_ms(ms),
                Event::CommitLog => broker.commit(),
                Event::FailLog => broker.fail(ErrorCode::RequestTimedOut),
                Event::Refuse(yes) => {
                    broker.log.refuse = yes.then_some(ErrorCode::NotEnoughReplicas);
                }
                Event::Failover => {
                    // An empty group may be about to be deleted.
                    let has_members = |state: &GroupState| !state.members.is_empty();
                    let before = state(&broker).filter(has_members);
                    broker.lose_all();
                    broker.lead_all();
                    prop_assert_eq!(before, state(&broker).filter(has_members));
                }
            }
            check(&broker);
        }
        broker.log.refuse = None;
        // Whatever happened, live members divide the partitions in the end.
        for _ in 0..20 {
            broker.commit();
            classic.iter_mut().for_each(|member| member.step(&mut broker));
            for member in &mut members {
                member.revokes = true;
                member.heartbeat(&mut broker).ok();
            }
            broker.pass_ms(1_000);
        }
        let state = state(&broker).expect("a consumer group");
        prop_assert_eq!(state.members.len(), MEMBERS + CLASSIC_MEMBERS);
        let assigned = state.members.values().flat_map(|member| member.current.assigned.values());
        let mut assigned: Vec<i32> =
            assigned.flat_map(|of_topic| of_topic.keys().copied()).collect();
        assigned.sort_unstable();
        prop_assert_eq!(assigned, vec![0, 1, 2]);
        for member in &members {
            let assigned = state.members[&member.id].current.assigned.values();
            prop_assert!(
                assigned.flat_map(|of_topic| of_topic.keys()).eq(&member.owned),
                "{:?}",
                member
            );
        }
        for _ in 0..10 {
            broker.pass_ms(60_000);
            broker.commit();
        }
        prop_assert_eq!(broker.unanswered(), 0);
        prop_assert!(self::state(&broker).is_none_or(|state| state.members.is_empty()));
    }
}

//! Groups of both protocols and their offsets.

use crate::requests::{RequestNames, Write, text, topic_name};
use crate::session::Session;
use crate::topic_id_requests::{offset_commit, offset_fetch};
use bytes::Bytes;
use wire::api::key;
use wire::messages as m;
use wire::messages::GroupId;
use wire::{StrBytes, Uuid};

pub fn compare(session: &mut Session, names: &RequestNames) {
    coordinators(session);
    classic_errors(session);
    classic_group(session);
    offsets(session, names);
    consumer_group(session);
    administration(session);
}

fn id(name: &str) -> GroupId {
    GroupId(text(name))
}

fn coordinators(session: &mut Session) {
    for key_type in [0, 1, 3, 9] {
        let keys = vec![text("a"), text("")];
        let body = m::FindCoordinatorRequest::default().with_key_type(key_type);
        session.ask(&format!("type {key_type}"), 5, &body.with_coordinator_keys(keys));
    }
    session.ask("type 0", 3, &m::FindCoordinatorRequest::default().with_key(text("a")));
    session.ask("no keys", 5, &m::FindCoordinatorRequest::default());
}

fn join(group: &str, member: &str) -> m::JoinGroupRequest {
    let protocol = m::join_group_request::JoinGroupRequestProtocol::default()
        .with_name(text("range"))
        .with_metadata(Bytes::from_static(b"\0\0\0\0\0\0\0\0\0\0"));
    m::JoinGroupRequest::default()
        .with_group_id(id(group))
        .with_member_id(text(member))
        .with_session_timeout_ms(30_000)
        .with_rebalance_timeout_ms(30_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

fn classic_errors(session: &mut Session) {
    session.ask("no group id", 9, &join("", ""));
    session.ask("an unknown member", 9, &join("classic-0", "unknown"));
    session.ask("a short session", 9, &join("classic-0", "").with_session_timeout_ms(1));
    session.ask("a long session", 9, &join("classic-0", "").with_session_timeout_ms(i32::MAX));
    session.ask("no protocols", 9, &join("classic-0", "").with_protocols(vec![]));
    session.ask("no protocol type", 9, &join("classic-0", "").with_protocol_type(text("")));
    session.ask("a member id is needed", 9, &join("classic-0", ""));
    for group in ["", "absent"] {
        let body = m::HeartbeatRequest::default().with_group_id(id(group));
        session.ask(&format!("group {group:?}"), 4, &body.with_member_id(text("x")));
        let body = m::SyncGroupRequest::default().with_group_id(id(group));
        session.ask(&format!("group {group:?}"), 5, &body.with_member_id(text("x")));
        let member = m::leave_group_request::MemberIdentity::default();
        let body = m::LeaveGroupRequest::default().with_group_id(id(group));
        let members = vec![member.with_member_id(text("x"))];
        session.ask(&format!("group {group:?}"), 5, &body.clone().with_members(members));
        session.ask(&format!("group {group:?}, nobody"), 5, &body);
    }
}

fn classic_group(session: &mut Session) {
    const GROUP: &str = "classic";
    let first = session.ask("new member", 9, &join(GROUP, "")).expect("an answer");
    let member = first.member_id.clone();
    let joined = session.ask("member with its id", 9, &join(GROUP, &member)).expect("an answer");
    let generation = joined.generation_id;
    let beat = |generation, member: &StrBytes| {
        m::HeartbeatRequest::default()
            .with_group_id(id(GROUP))
            .with_generation_id(generation)
            .with_member_id(member.clone())
    };
    session.ask("before the assignment", 4, &beat(generation, &member));
    let sync = |generation, protocol: &str| {
        let assignment = m::sync_group_request::SyncGroupRequestAssignment::default();
        m::SyncGroupRequest::default()
            .with_group_id(id(GROUP))
            .with_generation_id(generation)
            .with_member_id(member.clone())
            .with_protocol_type(Some(text("consumer")))
            .with_protocol_name(Some(text(protocol)))
            .with_assignments(vec![
                assignment.with_member_id(member.clone()).with_assignment(Bytes::from_static(b"a")),
            ])
    };
    session.ask("wrong generation", 5, &sync(generation + 1, "range"));
    session.ask("wrong protocol", 5, &sync(generation, "sticky"));
    session.ask("leader", 5, &sync(generation, "range"));
    session.ask("again", 5, &sync(generation, "range"));
    session.ask("stable", 4, &beat(generation, &member));
    session.ask("wrong generation", 4, &beat(generation + 1, &member));
    session.ask("unknown member", 4, &beat(generation, &text("x")));
    for version in [0, 4, 5, 6] {
        let groups = vec![id(GROUP), id("absent"), id("")];
        let body = m::DescribeGroupsRequest::default().with_groups(groups);
        let body = body.with_include_authorized_operations(version >= 4);
        session.ask("stable", version, &body);
    }
    let delete = m::DeleteGroupsRequest::default().with_groups_names(vec![id(GROUP), id("")]);
    session.ask("with a member", 2, &delete);
    let other = m::join_group_request::JoinGroupRequestProtocol::default().with_name(text("z"));
    session.ask("another protocol", 9, &join(GROUP, "").with_protocols(vec![other]));
    session.ask("another type", 9, &join(GROUP, "").with_protocol_type(text("connect")));
    let leave = m::leave_group_request::MemberIdentity::default().with_member_id(member);
    let leave = m::LeaveGroupRequest::default().with_group_id(id(GROUP)).with_members(vec![leave]);
    session.ask("member", 5, &leave);
    session.ask("member again", 5, &leave);
    session.ask("empty group", 2, &delete);
    session.ask("deleted group", 2, &delete);
}

fn commit(group: &str, topic: &str, partition: i32, offset: i64) -> m::OffsetCommitRequest {
    use m::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    let partition = OffsetCommitRequestPartition::default()
        .with_partition_index(partition)
        .with_committed_offset(offset)
        .with_committed_metadata(Some(text("m")));
    let topic = OffsetCommitRequestTopic::default()
        .with_name(topic_name(topic))
        .with_partitions(vec![partition]);
    m::OffsetCommitRequest::default()
        .with_group_id(id(group))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic])
}

fn fetch(groups: &[&str], topics: Option<&[&str]>) -> m::OffsetFetchRequest {
    use m::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
    let topic = |name: &&str| {
        OffsetFetchRequestTopics::default()
            .with_name(topic_name(name))
            .with_partition_indexes(vec![0, 5])
    };
    let group = |name: &&str| {
        OffsetFetchRequestGroup::default()
            .with_group_id(id(name))
            .with_topics(topics.map(|topics| topics.iter().map(topic).collect()))
    };
    m::OffsetFetchRequest::default().with_groups(groups.iter().map(group).collect())
}

fn offsets(session: &mut Session, names: &RequestNames) {
    let long = "m".repeat(5_000);
    session.ask("new group", 9, &commit("offsets", "orders", 0, 4));
    session.ask("absent partition", 9, &commit("offsets", "orders", 5, 4));
    session.ask("absent topic", 9, &commit("offsets", "absent", 0, 4));
    session.ask("negative offset", 9, &commit("offsets", "orders", 0, -5));
    session.ask("no group id", 9, &commit("", "orders", 0, 4));
    let mut large = commit("offsets", "orders", 0, 4);
    large.topics[0].partitions[0].committed_metadata = Some(text(&long));
    session.ask("large metadata", 9, &large);
    for version in [8, 9] {
        let member = commit("offsets", "orders", 0, 4).with_generation_id_or_member_epoch(3);
        session.ask("a generation", version, &member.with_member_id(text("x")));
        let absent = commit("absent", "orders", 0, 4).with_generation_id_or_member_epoch(3);
        session.ask("a generation of no group", version, &absent.with_member_id(text("x")));
    }
    let groups = ["offsets", "absent", ""];
    session.ask("all topics", 9, &fetch(&groups, None));
    session.ask("some topics", 9, &fetch(&groups, Some(&["orders", "absent"])));
    session.ask("no topics", 9, &fetch(&groups, Some(&[])));
    session.ask("stable offsets", 9, &fetch(&groups, None).with_require_stable(true));
    let (known, unknown) = (names.topic_id, Uuid::from_u128(5));
    let write = Write { api_key: key::OFFSET_COMMIT, version: 10 };
    for (name, topic_id) in [("known", known), ("unknown", unknown), ("nil", Uuid::nil())] {
        let frame = offset_commit("offsets", topic_id, write);
        session.ask_frame(&format!("{name} id"), key::OFFSET_COMMIT, 10, &frame);
    }
    let write = Write { api_key: key::OFFSET_FETCH, version: 10 };
    for (name, ids) in [("all", None), ("two", Some(&[unknown, known][..])), ("none", Some(&[]))] {
        let frame = offset_fetch("offsets", ids, write);
        session.ask_frame(&format!("{name} by id"), key::OFFSET_FETCH, 10, &frame);
    }
}

fn beat(group: &str, member: &str, epoch: i32) -> m::ConsumerGroupHeartbeatRequest {
    m::ConsumerGroupHeartbeatRequest::default()
        .with_group_id(id(group))
        .with_member_id(text(member))
        .with_member_epoch(epoch)
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![topic_name("orders")]))
        .with_topic_partitions(Some(vec![]))
}

fn consumer_group(session: &mut Session) {
    let regex = |regex: &str| Some(text(regex));
    let base = beat("modern", "one", 0);
    session.ask("no group id", 1, &beat("", "one", 0));
    session.ask("blank group id", 1, &beat(" ", "one", 0));
    session.ask("no member id", 1, &beat("modern", "", 0));
    session.ask("no rebalance timeout", 1, &base.clone().with_rebalance_timeout_ms(-1));
    session.ask("no partitions", 1, &base.clone().with_topic_partitions(None));
    session.ask("no subscription", 1, &base.clone().with_subscribed_topic_names(None));
    session.ask("unknown assignor", 1, &base.clone().with_server_assignor(regex("x")));
    session.ask("empty assignor", 1, &base.clone().with_server_assignor(regex("")));
    session.ask("empty rack", 1, &base.clone().with_rack_id(regex("")));
    session.ask("empty instance", 1, &base.clone().with_instance_id(regex("")));
    session.ask("invalid expression", 1, &base.clone().with_subscribed_topic_regex(regex("(")));
    session.ask("epoch of an absent group", 1, &beat("modern", "one", 5));
    session.ask("leave an absent group", 1, &beat("modern", "one", -1));
    session.ask("invalid epoch", 1, &beat("modern", "one", -3));
    session.ask("static leave without instance", 1, &beat("modern", "one", -2));
    let joined = session.ask("join", 1, &base).expect("an answer");
    let epoch = joined.member_epoch;
    session.ask("a future epoch", 1, &beat("modern", "one", epoch + 7));
    session.ask("an unknown member", 1, &beat("modern", "two", epoch));
    for include in [false, true] {
        let groups = vec![id("modern"), id("absent"), id("offsets"), id("")];
        let body = m::ConsumerGroupDescribeRequest::default().with_group_ids(groups);
        session.ask("groups", 1, &body.with_include_authorized_operations(include));
    }
    session.ask("classic member", 9, &join("modern", ""));
    let groups = vec![id("modern")];
    session.ask("modern group", 6, &m::DescribeGroupsRequest::default().with_groups(groups));
    session.ask("by no member", 9, &commit("modern", "orders", 0, 4));
    for (name, member, epoch) in [("member", "one", epoch), ("old", "one", 0), ("new", "one", 99)] {
        let body = commit("modern", "orders", 0, 4).with_generation_id_or_member_epoch(epoch);
        for version in [8, 9] {
            session.ask(name, version, &body.clone().with_member_id(text(member)));
        }
    }
    let list = m::ListGroupsRequest::default();
    // The sessions of members that the examples have added expire.
    session.wait_until(5, &list, |answer| {
        answer.groups.iter().all(|group| !group.group_state.ends_with("Rebalance"))
    });
    for (states, types) in [
        (vec![], vec![]),
        (vec!["Stable"], vec![]),
        (vec!["stable", "empty"], vec![]),
        (vec!["x"], vec![]),
        (vec![], vec!["consumer"]),
        (vec![], vec!["Classic"]),
        (vec![], vec!["x"]),
    ] {
        let name = format!("{states:?} {types:?}");
        let body = list.clone().with_states_filter(states.into_iter().map(text).collect());
        session.ask(&name, 5, &body.with_types_filter(types.into_iter().map(text).collect()));
    }
    session.ask("leave", 1, &beat("modern", "one", -1));
}

fn administration(session: &mut Session) {
    use m::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
    for (group, topic, partition) in [
        ("offsets", "orders", 5),
        ("offsets", "absent", 0),
        ("offsets", "orders", 0),
        ("absent", "orders", 0),
        ("", "orders", 0),
    ] {
        let requested_partition =
            OffsetDeleteRequestPartition::default().with_partition_index(partition);
        let requested_topic = OffsetDeleteRequestTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![requested_partition]);
        let body = m::OffsetDeleteRequest::default().with_group_id(id(group));
        session.ask(
            &format!("{group:?} {topic}-{partition}"),
            0,
            &body.with_topics(vec![requested_topic]),
        );
    }
    let groups = vec![id("modern"), id("absent"), id("modern")];
    session.ask("groups", 2, &m::DeleteGroupsRequest::default().with_groups_names(groups));
}

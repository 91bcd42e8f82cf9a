//! Share groups: their members, the records that they get, and their settings.

use super::configs::{GROUP, SET, alter_quietly, settle};
use crate::answer::Fields;
use crate::requests::{self, RequestNames, Write};
use crate::session::Session;
use wire::api::key;
use wire::batch::Compression;
use wire::share_messages::*;
use wire::{Encodable, Uuid};

const GROUP_ID: &str = "sharers";

pub fn compare(session: &mut Session, names: &RequestNames) {
    heartbeats(session);
    for (setting, value) in [
        ("share.auto.offset.reset", "earliest"),
        ("share.record.lock.duration.ms", "20000"),
        ("share.delivery.count.limit", "3"),
        ("share.heartbeat.interval.ms", "6000"),
    ] {
        alter_quietly(session, GROUP, GROUP_ID, &[(setting, SET, Some(value))]);
    }
    settle(session);
    session.send(7, &requests::create_topic("shared", 1));
    let topic =
        session.ask_until("the shared topic", 12, &requests::metadata("shared"), |answer| {
            answer.topics.iter().all(|topic| topic.error_code == 0)
        });
    let topic_id = topic.expect("an answer").topics[0].topic_id;
    let names = RequestNames { topic: "shared".to_owned(), topic_id, ..names.clone() };
    for value in [&b"one"[..], b"two", b"three"] {
        let records = requests::batch(&[value, value], Compression::None);
        session.ask("shared records", 12, &requests::produce(&names, 12, -1, records));
    }
    members(session);
    deliveries(session, topic_id);
    offsets(session);
}

fn ask(
    session: &mut Session,
    name: &str,
    api: (i16, i16),
    body: &impl Encodable,
    done: impl Fn(&Fields) -> bool,
) {
    let frame = Write { api_key: api.0, version: api.1 }.body(body);
    session.ask_frame_until(name, api, &frame, done);
}

fn beat(group: &str, member: &str, epoch: i32) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: group.to_owned(),
        member_id: member.to_owned(),
        member_epoch: epoch,
        rack_id: None,
        subscribed_topic_names: Some(vec!["shared".to_owned()]),
    }
}

fn heartbeats(session: &mut Session) {
    let without_topics =
        |topics| ShareGroupHeartbeatRequest { subscribed_topic_names: topics, ..beat("s", "a", 0) };
    let rack = Some(String::new());
    for (name, body) in [
        ("no group id", beat("", "a", 0)),
        ("a blank group id", beat(" ", "a", 0)),
        ("no member id", beat("s", "", 0)),
        ("a long member id", beat("s", &"a".repeat(40), 0)),
        ("an invalid epoch", beat("s", "a", -2)),
        ("no subscription", without_topics(None)),
        ("an empty subscription", without_topics(Some(Vec::new()))),
        ("an empty rack", ShareGroupHeartbeatRequest { rack_id: rack, ..beat("s", "a", 0) }),
        ("an absent group", beat("absent", "a", 5)),
        ("leave an absent group", beat("absent", "a", -1)),
        ("a classic group", beat("offsets", "a", 0)),
    ] {
        ask(session, name, (key::SHARE_GROUP_HEARTBEAT, 1), &body, |_| true);
    }
}

fn members(session: &mut Session) {
    let api = (key::SHARE_GROUP_HEARTBEAT, 1);
    let is_assigned =
        |fields: &Fields| fields.keys().any(|field| field.starts_with("assignment.partitions[0]"));
    ask(session, "join", api, &beat(GROUP_ID, "one", 0), is_assigned);
    ask(session, "a future epoch", api, &beat(GROUP_ID, "one", 99), |_| true);
    ask(session, "an unknown member", api, &beat(GROUP_ID, "two", 2), |_| true);
    let group_ids = [GROUP_ID, "absent", "offsets", ""].map(str::to_owned).to_vec();
    for include_authorized_operations in [false, true] {
        let group_ids = group_ids.clone();
        let body = ShareGroupDescribeRequest { group_ids, include_authorized_operations };
        ask(session, "groups", (key::SHARE_GROUP_DESCRIBE, 1), &body, |_| true);
    }
}

fn fetch(epoch: i32, topic_id: Uuid, batches: Vec<AcknowledgementBatch>) -> ShareFetchRequest {
    let partition = AcknowledgedPartition { partition: 0, batches };
    ShareFetchRequest {
        group_id: Some(GROUP_ID.to_owned()),
        member_id: Some("one".to_owned()),
        share_session_epoch: epoch,
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 1 << 20,
        max_records: 2,
        batch_size: 2,
        topics: vec![AcknowledgedTopic { topic_id, partitions: vec![partition] }],
        ..ShareFetchRequest::default()
    }
}

fn types(first_offset: i64, last_offset: i64, types: &[i8]) -> Vec<AcknowledgementBatch> {
    vec![AcknowledgementBatch { first_offset, last_offset, types: types.to_vec() }]
}

/// Follows one member through its session, whose epoch each valid request increments.
fn deliveries(session: &mut Session, topic_id: Uuid) {
    let api = (key::SHARE_FETCH, 2);
    let unknown = Uuid::from_u128(5);
    let nothing = Vec::new;
    let request_of = |group: Option<&str>, member: Option<&str>| ShareFetchRequest {
        group_id: group.map(str::to_owned),
        member_id: member.map(str::to_owned),
        ..fetch(0, topic_id, nothing())
    };
    for (name, body) in [
        ("no group", request_of(None, Some("one"))),
        ("no member", request_of(Some(GROUP_ID), None)),
        ("an empty member id", request_of(Some(GROUP_ID), Some(""))),
        ("no session", fetch(3, topic_id, nothing())),
        ("close no session", fetch(-1, topic_id, nothing())),
        ("acknowledge in a new session", fetch(0, topic_id, types(0, 0, &[1]))),
    ] {
        ask(session, name, api, &body, |_| true);
    }
    let has_records = |fields: &Fields| fields.keys().any(|field| field.contains("acquired["));
    ask(session, "the first records", api, &fetch(0, topic_id, nothing()), has_records);
    let mut epoch = 0;
    for (name, batches) in [
        ("accept and release", types(0, 1, &[1, 2])),
        ("release again", types(1, 1, &[2])),
        ("release the last time", types(1, 1, &[2])),
        ("accept what is not acquired", types(0, 1, &[1])),
        ("accept later records", types(50, 60, &[1])),
        ("accept nothing", nothing()),
    ] {
        epoch += 1;
        ask(session, name, api, &fetch(epoch, topic_id, batches), |_| true);
    }
    for (name, batches) in [
        ("an unknown type", types(2, 3, &[7])),
        ("too few types", types(2, 5, &[1, 1])),
        ("a negative length", types(3, 2, &[1])),
        ("a renewal without the flag", types(2, 3, &[4])),
    ] {
        epoch += 1;
        ask(session, name, api, &fetch(epoch, topic_id, batches), |_| true);
    }
    ask(session, "an old epoch", api, &fetch(1, topic_id, nothing()), |_| true);
    epoch += 1;
    ask(session, "an unknown topic", api, &fetch(epoch, unknown, nothing()), |_| true);
    let acknowledge = |epoch, renews, batches| ShareAcknowledgeRequest {
        group_id: Some(GROUP_ID.to_owned()),
        member_id: Some("one".to_owned()),
        share_session_epoch: epoch,
        is_renew_ack: renews,
        topics: fetch(epoch, topic_id, batches).topics,
    };
    let api = (key::SHARE_ACKNOWLEDGE, 2);
    ask(session, "no session", api, &acknowledge(99, false, nothing()), |_| true);
    ask(session, "a new session", api, &acknowledge(0, false, types(2, 2, &[1])), |_| true);
    epoch += 1;
    ask(session, "renew", api, &acknowledge(epoch, true, types(2, 3, &[4])), |_| true);
    epoch += 1;
    ask(session, "accept", api, &acknowledge(epoch, false, types(2, 3, &[1])), |_| true);
    ask(session, "close the session", api, &acknowledge(-1, false, nothing()), |_| true);
}

fn offsets(session: &mut Session) {
    let describe = |group: &str, topics: Option<Vec<&str>>| {
        let topic =
            |name: &str| TopicOffsetsRequest { topic_name: name.to_owned(), partitions: vec![0] };
        let topics = topics.map(|topics| topics.into_iter().map(topic).collect());
        let groups = vec![GroupOffsetsRequest { group_id: group.to_owned(), topics }];
        DescribeShareGroupOffsetsRequest { groups }
    };
    let alter = |group: &str, topic: &str, partition| AlterShareGroupOffsetsRequest {
        group_id: group.to_owned(),
        topics: vec![AlteredTopic {
            topic_name: topic.to_owned(),
            partitions: vec![AlteredPartition { partition, start_offset: 1 }],
        }],
    };
    let delete = |group: &str, topic: &str| DeleteShareGroupOffsetsRequest {
        group_id: group.to_owned(),
        topics: vec![DeletedTopic { topic_name: topic.to_owned() }],
    };
    let (alters, deletes) =
        ((key::ALTER_SHARE_GROUP_OFFSETS, 0), (key::DELETE_SHARE_GROUP_OFFSETS, 0));
    ask(session, "a group with a member", alters, &alter(GROUP_ID, "shared", 0), |_| true);
    ask(session, "a group with a member", deletes, &delete(GROUP_ID, "shared"), |_| true);
    let api = (key::SHARE_GROUP_HEARTBEAT, 1);
    ask(session, "leave", api, &beat(GROUP_ID, "one", -1), |_| true);
    let api = (key::DESCRIBE_SHARE_GROUP_OFFSETS, 1);
    for group in [GROUP_ID, "absent", "offsets", ""] {
        ask(session, &format!("all of {group:?}"), api, &describe(group, None), |_| true);
        let topics = Some(vec!["shared"]);
        // Of partitions without a state, Kafka sometimes does not respond to this.
        if group == GROUP_ID {
            ask(session, &format!("topics of {group:?}"), api, &describe(group, topics), |_| true);
        }
        ask(
            session,
            &format!("no topics of {group:?}"),
            api,
            &describe(group, Some(vec![])),
            |_| true,
        );
    }
    for (group, topic, partition) in [
        (GROUP_ID, "absent", 0),
        (GROUP_ID, "shared", 5),
        (GROUP_ID, "shared", 0),
        ("absent", "shared", 0),
        ("offsets", "shared", 0),
        ("", "shared", 0),
    ] {
        let name = format!("{group:?} {topic}-{partition}");
        ask(session, &name, alters, &alter(group, topic, partition), |_| true);
    }
    ask(session, "altered", api, &describe(GROUP_ID, None), |_| true);
    for (group, topic) in [
        (GROUP_ID, "absent"),
        (GROUP_ID, "shared"),
        (GROUP_ID, "shared"),
        ("absent", "shared"),
        ("offsets", "shared"),
        ("", "shared"),
    ] {
        ask(session, &format!("{group:?} {topic}"), deletes, &delete(group, topic), |_| true);
    }
}

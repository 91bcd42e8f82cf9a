//! The requests that are compared: first every version of every API, then one file for each area
//! with its rules and errors.

pub mod authorization;
mod configs;
mod data;
mod groups;
mod metadata;
mod old_clients;
pub mod replicas;
mod security;
mod share;
mod streams;
mod topics;
mod transactions;

use crate::requests::{self, RequestNames, Write, topic_name};
use crate::session::Session;
use wire::api::{self, ApiSet, Versions, key};
use wire::messages as m;
use wire::share_messages::ShareGroupHeartbeatRequest;
use wire::streams_messages::StreamsGroupHeartbeatRequest;

/// The topic that most cases use. It has one partition.
const TOPIC: &str = "orders";

/// APIs of share groups have their own cases, because their responses depend on the group's state.
/// Some are only for brokers. Kafka does not respond to DescribeUserScramCredentials if the user
/// has no right to it.
const NOT_COMPARED: [i16; 11] = [
    key::DESCRIBE_USER_SCRAM_CREDENTIALS,
    key::SHARE_FETCH,
    key::SHARE_ACKNOWLEDGE,
    key::INITIALIZE_SHARE_GROUP_STATE,
    key::READ_SHARE_GROUP_STATE,
    key::WRITE_SHARE_GROUP_STATE,
    key::DELETE_SHARE_GROUP_STATE,
    key::READ_SHARE_GROUP_STATE_SUMMARY,
    key::DESCRIBE_SHARE_GROUP_OFFSETS,
    key::ALTER_SHARE_GROUP_OFFSETS,
    key::DELETE_SHARE_GROUP_OFFSETS,
];

pub fn all(session: &mut Session) {
    metadata::before_any_topic(session);
    let names = names(session);
    every_version_of(session, &names, |versions| (versions.min..=versions.max).collect());
    leave(session, &names);
    metadata::compare(session, &names);
    topics::compare(session);
    data::compare(session, &names);
    groups::compare(session, &names);
    transactions::compare(session, &names);
    share::compare(session, &names);
    streams::compare(session);
    old_clients::compare(session, &names);
    // The last one, because retention deletes records with some of its settings.
    configs::compare(session);
}

/// Creates the topic and waits for its leader.
fn names(session: &mut Session) -> RequestNames {
    let created = session.ask("a new topic", 7, &requests::create_topic(TOPIC, 1));
    let topic_id = created.expect("an answer").topics[0].topic_id;
    session.ask_until("the new topic", 12, &requests::metadata(TOPIC), |answer| {
        answer.topics.iter().all(|topic| topic.error_code == 0)
    });
    session.send(7, &requests::create_topic("marker", 1));
    for key_type in [0, 1] {
        let body = m::FindCoordinatorRequest::default()
            .with_key_type(key_type)
            .with_coordinator_keys(vec![requests::text("any")]);
        session.ask("a coordinator", 5, &body);
    }
    let cluster = session.send(1, &m::DescribeClusterRequest::default()).expect("an answer");
    RequestNames {
        cluster_id: cluster.cluster_id.to_string(),
        topic: TOPIC.to_owned(),
        topic_id,
        doomed: "doomed".to_owned(),
        group: "readers".to_owned(),
    }
}

/// Sends valid requests of all APIs, in the chosen versions. The controller may respond before the
/// broker knows of a change, such as a deleted topic, so each request waits for earlier ones.
fn every_version_of(
    session: &mut Session,
    names: &RequestNames,
    chosen: impl Fn(Versions) -> Vec<i16>,
) {
    let mut admin = match session.user {
        Some(_) => Session::of_user(session.port, "admin"),
        None => Session::new(session.port),
    };
    for (api_key, versions) in api::all(ApiSet::Broker) {
        if NOT_COMPARED.contains(api_key) {
            continue;
        }
        let first = if *api_key == key::PRODUCE { api::PRODUCE_MIN_SERVED } else { versions.min };
        for version in chosen(Versions { min: first, max: versions.max }) {
            let request = requests::example(names, *api_key, version);
            session.ask_frame("an example", *api_key, version, &request);
            configs::settle_after_step(&mut admin, session.steps.len());
        }
    }
}

/// Ends the memberships that the examples have begun, so that no session expires during the other
/// cases.
fn leave(session: &mut Session, names: &RequestNames) {
    let consumer = m::ConsumerGroupHeartbeatRequest::default()
        .with_group_id(requests::text(&format!("{}-of-consumers", names.group)).into())
        .with_member_id(requests::text("one"))
        .with_member_epoch(-1);
    session.ask("leave", 1, &consumer);
    let share = ShareGroupHeartbeatRequest {
        group_id: format!("{}-that-shares", names.group),
        member_id: "one".to_owned(),
        member_epoch: -1,
        ..ShareGroupHeartbeatRequest::default()
    };
    let write = Write { api_key: key::SHARE_GROUP_HEARTBEAT, version: 1 };
    session.ask_frame("leave", write.api_key, write.version, &write.body(&share));
    let streams = StreamsGroupHeartbeatRequest {
        group_id: format!("{}-that-streams", names.group),
        member_id: "one".to_owned(),
        member_epoch: -1,
        ..StreamsGroupHeartbeatRequest::default()
    };
    let write = Write { api_key: key::STREAMS_GROUP_HEARTBEAT, version: 0 };
    session.ask_frame("leave", write.api_key, write.version, &write.body(&streams));
}

fn topic(name: &str) -> m::create_topics_request::CreatableTopic {
    m::create_topics_request::CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(1)
        .with_replication_factor(1)
}

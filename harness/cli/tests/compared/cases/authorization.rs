//! What users with different rights may do. Every request is sent by each of them.

use super::{every_version_of, topic};
use crate::requests::{self, RequestNames, Write, text, topic_name};
use crate::session::{Session, Step};
use bytes::Bytes;
use wire::Uuid;
use wire::api::key;
use wire::batch::Compression;
use wire::messages as m;
use wire::messages::{BrokerId, GroupId, ProducerId, TransactionalId};
use wire::share_messages::{
    AcknowledgedTopic, ShareAcknowledgeRequest, ShareFetchRequest, ShareGroupHeartbeatRequest,
};

/// May use the topics whose names begin with `orders`, a group and a transactional id, as
/// applications do.
const OWNER: &str = "owner";
/// May only read the topic `orders` in a group.
const READER: &str = "reader";
/// Has no rights.
const STRANGER: &str = "stranger";
/// Has the rights on the cluster, but not on its topics and groups.
const OPERATOR: &str = "operator";

const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONAL_ID: i8 = 5;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const ALL: i8 = 2;
const READ: i8 = 3;

/// The topics `orders`, which some may use, and `secret`, which only the administrator may use.
struct Topics {
    orders: Uuid,
    secret: Uuid,
}

pub fn all(port: u16) -> Vec<Step> {
    let mut admin = Session::of_user(port, "admin");
    let names = super::names(&mut admin);
    admin.send(7, &requests::create_topic("secret", 1)).expect("an answer");
    admin.ask_until("the other topic", 12, &requests::metadata("secret"), |answer| {
        answer.topics.iter().all(|topic| topic.error_code == 0)
    });
    let secret = admin.send(12, &requests::metadata("secret")).expect("an answer");
    let topics = Topics { orders: names.topic_id, secret: secret.topics[0].topic_id };
    grant(&mut admin);
    let mut steps = Vec::new();
    for user in [STRANGER, READER, OPERATOR, OWNER] {
        let mut session = Session::of_user(port, user);
        every_version_of(&mut session, &names, |versions| vec![versions.min, versions.max]);
        metadata(&mut session, &topics);
        records(&mut session, &names, &topics);
        groups(&mut session);
        share_groups(&mut session, &topics);
        transactions(&mut session);
        administration(&mut session, &topics);
        steps.append(&mut session.steps);
    }
    super::security::compare(&mut admin);
    steps.append(&mut admin.steps);
    steps
}

fn grant(admin: &mut Session) {
    use m::create_acls_request::AclCreation;
    let allowed = [
        (OWNER, TOPIC, PREFIXED, "orders", ALL),
        (OWNER, GROUP, LITERAL, "readers", ALL),
        (OWNER, TRANSACTIONAL_ID, LITERAL, "transfers", ALL),
        (READER, TOPIC, LITERAL, "orders", READ),
        (READER, GROUP, LITERAL, "readers", READ),
        (OPERATOR, CLUSTER, LITERAL, "kafka-cluster", ALL),
    ];
    let creation = |(user, kind, pattern, name, operation)| {
        AclCreation::default()
            .with_principal(text(&format!("User:{user}")))
            .with_host(text("*"))
            .with_resource_type(kind)
            .with_resource_pattern_type(pattern)
            .with_resource_name(text(name))
            .with_operation(operation)
            .with_permission_type(3)
    };
    let creations = allowed.map(creation).to_vec();
    admin.ask("rights", 3, &m::CreateAclsRequest::default().with_creations(creations));
    let every = m::DescribeAclsRequest::default()
        .with_resource_type_filter(1)
        .with_pattern_type_filter(1)
        .with_resource_name_filter(None)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1);
    admin.ask_until("rights", 3, &every, |answer| {
        answer.resources.iter().map(|resource| resource.acls.len()).sum::<usize>() == allowed.len()
    });
}

fn metadata(session: &mut Session, topics: &Topics) {
    use m::metadata_request::MetadataRequestTopic;
    let names = ["orders", "secret", "absent", "orders-absent", "a b"];
    let named = |name: &str| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let body = m::MetadataRequest::default().with_topics(Some(names.map(named).to_vec()));
    for creates in [false, true] {
        let body = body.clone().with_allow_auto_topic_creation(creates);
        // A topic that the first request creates exists for the next one.
        for version in if creates { vec![13] } else { vec![4, 9, 13] } {
            session.ask(&format!("topics, create {creates}"), version, &body);
        }
    }
    if session.user == Some(OWNER) {
        // The last request has created it.
        session.wait_until(13, &requests::metadata("orders-absent"), |answer| {
            answer.topics.iter().all(|topic| topic.error_code == 0)
        });
    }
    let all = m::MetadataRequest::default().with_topics(None);
    session.ask("all topics", 13, &all.with_include_topic_authorized_operations(true));
    let with_id = |id| MetadataRequestTopic::default().with_name(None).with_topic_id(id);
    let ids = [topics.orders, topics.secret, Uuid::from_u128(5)].map(with_id).to_vec();
    session.ask("by id", 13, &m::MetadataRequest::default().with_topics(Some(ids)));
    let cluster = m::DescribeClusterRequest::default();
    session.ask("rights", 2, &cluster.with_include_cluster_authorized_operations(true));
    use m::describe_topic_partitions_request::TopicRequest;
    let body = m::DescribeTopicPartitionsRequest::default().with_response_partition_limit(10);
    session.ask("all topics", 0, &body);
    let some = names.map(|name| TopicRequest::default().with_name(topic_name(name)));
    session.ask("topics", 0, &body.with_topics(some.to_vec()));
}

fn records(session: &mut Session, names: &RequestNames, topics: &Topics) {
    for version in [12, 13] {
        let batch = requests::batch(&[b"one"], Compression::None);
        let mut produce = requests::produce(names, version, -1, batch);
        let mut fetch = requests::fetch(names, version, 0, 10);
        let (mut written, mut read) = (produce.topic_data[0].clone(), fetch.topics[0].clone());
        if version == 12 {
            (written.name, read.topic) = (topic_name("secret"), topic_name("secret"));
        } else {
            (written.topic_id, read.topic_id) = (topics.secret, topics.secret);
        }
        produce.topic_data.push(written);
        fetch.topics.push(read);
        session.ask("two topics", version, &produce);
        session.ask("two topics", version, &fetch);
    }
    use m::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
    let partition = || ListOffsetsPartition::default().with_timestamp(-2);
    let listed = ["orders", "secret", "absent"].map(|name| {
        let partitions = vec![partition().with_current_leader_epoch(-1)];
        ListOffsetsTopic::default().with_name(topic_name(name)).with_partitions(partitions)
    });
    let body = m::ListOffsetsRequest::default().with_replica_id(BrokerId(-1));
    session.ask("topics", 10, &body.with_topics(listed.to_vec()));
    use m::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
    let partition = || OffsetForLeaderPartition::default().with_current_leader_epoch(-1);
    let epochs = ["orders", "secret", "absent"].map(|name| {
        OffsetForLeaderTopic::default()
            .with_topic(topic_name(name))
            .with_partitions(vec![partition()])
    });
    let body = m::OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1));
    session.ask("topics", 4, &body.with_topics(epochs.to_vec()));
    use m::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
    let deleted = ["orders", "secret", "absent"].map(|name| {
        DeleteRecordsTopic::default()
            .with_name(topic_name(name))
            .with_partitions(vec![DeleteRecordsPartition::default()])
    });
    let body = m::DeleteRecordsRequest::default().with_timeout_ms(9_000);
    session.ask("topics", 2, &body.with_topics(deleted.to_vec()));
    use m::describe_producers_request::TopicRequest;
    let described = ["orders", "secret", "absent"]
        .map(|name| TopicRequest::default().with_name(topic_name(name)));
    let described = described.map(|topic| topic.with_partition_indexes(vec![7])).to_vec();
    session.ask("topics", 0, &m::DescribeProducersRequest::default().with_topics(described));
}

fn groups(session: &mut Session) {
    for (key_type, keys) in [(0, ["readers", "others"]), (1, ["transfers", "others"])] {
        let body = m::FindCoordinatorRequest::default().with_key_type(key_type);
        let keys = keys.map(text).to_vec();
        session.ask(&format!("type {key_type}"), 5, &body.with_coordinator_keys(keys));
    }
    let ids = || ["readers", "others"].map(|name| GroupId(text(name)));
    for group in ids() {
        use m::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(1);
        let committed = ["orders", "secret", "absent"].map(|name| {
            OffsetCommitRequestTopic::default()
                .with_name(topic_name(name))
                .with_partitions(vec![partition.clone()])
        });
        let body = m::OffsetCommitRequest::default()
            .with_group_id(group.clone())
            .with_generation_id_or_member_epoch(-1)
            .with_topics(committed.to_vec());
        session.ask(&format!("{group:?}"), 9, &body);
        use m::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
        let partition = OffsetDeleteRequestPartition::default().with_partition_index(9);
        let deleted = ["orders", "secret", "absent"].map(|name| {
            OffsetDeleteRequestTopic::default()
                .with_name(topic_name(name))
                .with_partitions(vec![partition.clone()])
        });
        let body = m::OffsetDeleteRequest::default().with_group_id(group.clone());
        session.ask(&format!("{group:?}"), 0, &body.with_topics(deleted.to_vec()));
    }
    use m::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
    let fetched = ["orders", "secret", "absent"].map(|name| {
        OffsetFetchRequestTopics::default()
            .with_name(topic_name(name))
            .with_partition_indexes(vec![0])
    });
    for topics in [None, Some(fetched.to_vec())] {
        let groups = ids().map(|id| {
            OffsetFetchRequestGroup::default().with_group_id(id).with_topics(topics.clone())
        });
        let name = format!("all topics: {}", topics.is_none());
        session.ask(&name, 9, &m::OffsetFetchRequest::default().with_groups(groups.to_vec()));
    }
    let body = m::DescribeGroupsRequest::default().with_groups(ids().to_vec());
    session.ask("groups", 6, &body.with_include_authorized_operations(true));
    let body = m::ConsumerGroupDescribeRequest::default().with_group_ids(ids().to_vec());
    session.ask("groups", 1, &body.with_include_authorized_operations(true));
    session.ask("groups", 5, &m::ListGroupsRequest::default());
    let absent = vec![GroupId(text("absent")), GroupId(text("others"))];
    session.ask("groups", 2, &m::DeleteGroupsRequest::default().with_groups_names(absent));
    for topic in ["orders", "secret"] {
        let body = m::ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text("readers")))
            .with_member_id(text("one"))
            .with_member_epoch(9)
            .with_subscribed_topic_names(Some(vec![topic_name(topic)]));
        session.ask(&format!("subscribe to {topic}"), 1, &body);
    }
}

/// The session epochs are wrong, so that only the rights decide the response.
fn share_groups(session: &mut Session, topics: &Topics) {
    let mut ask = |name: &str, api_key, version, body: &dyn Fn(Write) -> Bytes| {
        session.ask_frame(name, api_key, version, &body(Write { api_key, version }));
    };
    for group in ["readers", "others"] {
        let (group_id, member_id) = (Some(group.to_owned()), Some("one".to_owned()));
        let topic = |topic_id| AcknowledgedTopic { topic_id, partitions: Vec::new() };
        let topics = [topics.orders, topics.secret].map(topic).to_vec();
        let fetch = ShareFetchRequest {
            group_id: group_id.clone(),
            member_id: member_id.clone(),
            share_session_epoch: 9,
            topics: topics.clone(),
            ..ShareFetchRequest::default()
        };
        ask(group, key::SHARE_FETCH, 2, &|write| write.body(&fetch));
        let acknowledge = ShareAcknowledgeRequest {
            group_id,
            member_id,
            share_session_epoch: 9,
            is_renew_ack: false,
            topics,
        };
        ask(group, key::SHARE_ACKNOWLEDGE, 2, &|write| write.body(&acknowledge));
        for topic in ["orders", "secret"] {
            let beat = ShareGroupHeartbeatRequest {
                group_id: format!("{group}-that-share"),
                member_id: "one".to_owned(),
                member_epoch: 9,
                rack_id: None,
                subscribed_topic_names: Some(vec![topic.to_owned()]),
            };
            ask(topic, key::SHARE_GROUP_HEARTBEAT, 1, &|write| write.body(&beat));
        }
    }
}

fn transactions(session: &mut Session) {
    use m::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
    let id = |name: &str| TransactionalId(text(name));
    for name in ["transfers", "others"] {
        let body = m::InitProducerIdRequest::default()
            .with_transactional_id(Some(id(name)))
            .with_transaction_timeout_ms(60_000)
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1);
        let producer = session.ask(name, 5, &body).expect("an answer");
        let (producer_id, epoch) = (producer.producer_id, producer.producer_epoch);
        let topics = ["orders", "secret", "absent"].map(|name| {
            AddPartitionsToTxnTopic::default().with_name(topic_name(name)).with_partitions(vec![0])
        });
        let body = m::AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(id(name))
            .with_v3_and_below_producer_id(producer_id)
            .with_v3_and_below_producer_epoch(epoch)
            .with_v3_and_below_topics(topics.to_vec());
        session.ask(name, 3, &body);
        for group in ["readers", "others"] {
            let body = m::AddOffsetsToTxnRequest::default()
                .with_transactional_id(id(name))
                .with_producer_id(producer_id)
                .with_producer_epoch(epoch)
                .with_group_id(GroupId(text(group)));
            session.ask(&format!("{name}, {group}"), 3, &body);
        }
        let body = m::EndTxnRequest::default()
            .with_transactional_id(id(name))
            .with_producer_id(producer_id)
            .with_producer_epoch(epoch);
        session.ask(name, 3, &body);
    }
    let ids = vec![id("transfers"), id("others"), id("absent")];
    let body = m::DescribeTransactionsRequest::default().with_transactional_ids(ids);
    session.ask_until("transactions", 0, &body, |answer| {
        answer
            .transaction_states
            .iter()
            .all(|state| !state.transaction_state.starts_with("Prepare"))
    });
    session.ask("transactions", 2, &m::ListTransactionsRequest::default());
}

fn administration(session: &mut Session, topics: &Topics) {
    let created = ["orders", "secret", "secret-2", "a b"].map(topic).to_vec();
    let body = m::CreateTopicsRequest::default().with_topics(created).with_timeout_ms(9_000);
    session.ask("topics", 7, &body.with_validate_only(true));
    use m::create_partitions_request::CreatePartitionsTopic;
    let grown = ["orders", "secret", "absent"].map(|name| {
        CreatePartitionsTopic::default()
            .with_name(topic_name(name))
            .with_count(3)
            .with_assignments(None)
    });
    let body = m::CreatePartitionsRequest::default().with_topics(grown.to_vec());
    session.ask("topics", 3, &body.with_timeout_ms(9_000).with_validate_only(true));
    let absent = ["absent", "orders-absent"].map(topic_name).to_vec();
    let body = m::DeleteTopicsRequest::default().with_timeout_ms(9_000);
    session.ask("absent topics", 5, &body.clone().with_topic_names(absent));
    if session.user != Some(OPERATOR) && session.user != Some(OWNER) {
        use m::delete_topics_request::DeleteTopicState;
        let with_id = |id| DeleteTopicState::default().with_name(None).with_topic_id(id);
        let ids = [topics.orders, topics.secret, Uuid::from_u128(5)].map(with_id).to_vec();
        session.ask("by id", 6, &body.with_topics(ids));
    }
    let resources = [(2, "orders"), (2, "secret"), (2, "absent"), (4, "1"), (4, ""), (8, "1")];
    let resources =
        [&resources[..], &[(16, "latencies"), (32, "readers"), (32, "others")]].concat();
    describe_and_alter_configs(session, &resources);
    for version in [0, 1] {
        session.ask("resources", version, &m::ListConfigResourcesRequest::default());
    }
    use m::elect_leaders_request::TopicPartitions;
    let elected =
        ["orders", "secret"].map(|name| TopicPartitions::default().with_topic(topic_name(name)));
    let elected = elected.map(|topic| topic.with_partitions(vec![0])).to_vec();
    let body = m::ElectLeadersRequest::default().with_timeout_ms(9_000);
    session.ask("topics", 2, &body.with_topic_partitions(Some(elected)));
}

fn describe_and_alter_configs(session: &mut Session, resources: &[(i8, &str)]) {
    use m::describe_configs_request::DescribeConfigsResource;
    let described = |(kind, name): &(i8, &str)| {
        DescribeConfigsResource::default()
            .with_resource_type(*kind)
            .with_resource_name(text(name))
            .with_configuration_keys(Some(vec![text("retention.ms")]))
    };
    let body = m::DescribeConfigsRequest::default();
    let described = resources.iter().map(described).collect();
    session.ask("resources", 4, &body.with_resources(described));
    use m::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let altered = |(kind, name): &(i8, &str)| {
        let config = AlterableConfig::default().with_name(text("absent"));
        AlterConfigsResource::default()
            .with_resource_type(*kind)
            .with_resource_name(text(name))
            .with_configs(vec![config.with_value(Some(text("1")))])
    };
    let altered = resources.iter().filter(|(kind, _)| *kind != 8).map(altered).collect();
    let body = m::IncrementalAlterConfigsRequest::default().with_resources(altered);
    session.ask("resources", 1, &body);
}

//! Error codes: the brokers return the same ones as Apache Kafka.
//!
//! The expected codes are those of Apache Kafka 4.3.1. One test verifies them on a node of it.

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::consumer_groups;
use crate::fixture::{Topic, assert_still_serving, eventually, shared_cluster};
use crate::kafka::Kafka;
use crate::requests::{self, RequestNames, text, topic_name};
use bytes::Bytes;
use wire::StrBytes;
use wire::api::key;
use wire::batch::{BatchBuilder, Compression, Producer};
use wire::error::{ErrorCode, name_of};
use wire::messages as m;
use wire::messages::{BrokerId, GroupId, ProducerId};

/// The request, the error code in the response, and the expected one.
pub type Row = (&'static str, i16, ErrorCode);

#[test]
fn error_codes_are_those_of_apache_kafka() {
    let cluster = shared_cluster();
    let topic = Topic::create(&cluster, "errors");
    let mut connection = topic.connect();
    assert_as_expected(all_rows(&mut connection, &topic.names));
    assert_still_serving(&cluster, &topic);
}

/// Apache Kafka returns UNKNOWN_SERVER_ERROR for these, because it does not expect them. The
/// bundled broker returns a specific code.
#[test]
fn records_that_cannot_be_decompressed_have_specific_errors() {
    let cluster = shared_cluster();
    let topic = Topic::create(&cluster, "unpacked");
    let mut connection = topic.connect();
    let packed = requests::batch(&[&[7; 500][..]], Compression::Lz4);
    let mut row = |requested, records, expected| {
        (requested, produce_error(&mut connection, &topic.names, 12, -1, records), expected)
    };
    assert_as_expected(vec![
        row(
            "an unknown compression",
            forged(&packed, 22, 4),
            ErrorCode::UnsupportedCompressionType,
        ),
        row("invalid lz4 data", forged(&packed, 62, 255), ErrorCode::CorruptMessage),
    ]);
    assert_still_serving(&cluster, &topic);
}

/// Verifies the expected codes, and not the bundled broker.
#[test]
fn apache_kafka_returns_the_expected_codes() {
    let Some(home) = skipped::kafka_home() else { return };
    let properties = ["broker.session.timeout.ms=30000", "log.retention.ms=-1"];
    let model = Cluster::up_with_options(&["--nodes", "1", "--kafka-defaults"], &properties);
    let nodes = Kafka::like(&home, &model);
    let topic = Topic::create_at(nodes[0].port, "errors", 1);
    assert_as_expected(all_rows(&mut topic.connect(), &topic.names));
}

fn assert_as_expected(rows: Vec<Row>) {
    let wrong: Vec<String> = rows
        .iter()
        .filter(|(_, answered, expected)| *answered != expected.code())
        .map(|(requested, answered, expected)| {
            format!("{requested}: {} instead of {expected}", name_of(*answered))
        })
        .collect();
    assert!(wrong.is_empty(), "{} of {}:\n{}", wrong.len(), rows.len(), wrong.join("\n"));
}

fn all_rows(connection: &mut Connection, names: &RequestNames) -> Vec<Row> {
    let mut rows = produce_rows(connection, names);
    rows.extend(idempotence_rows(connection, names));
    rows.extend(fetch_rows(connection, names));
    rows.extend(offset_rows(connection, names));
    rows.extend(created_topic_rows(connection, names));
    rows.extend(changed_topic_rows(connection, names));
    rows.extend(described_topic_rows(connection, names));
    rows.extend(config_rows(connection, names));
    rows.extend(group_rows(connection, names));
    rows.extend(consumer_groups::rows(connection, names));
    rows
}

fn unknown_topic(names: &RequestNames) -> RequestNames {
    RequestNames {
        topic: "there-is-no-such-topic".into(),
        topic_id: wire::Uuid::from_u128(77),
        ..names.clone()
    }
}

fn produce_error(
    connection: &mut Connection,
    names: &RequestNames,
    version: i16,
    acks: i16,
    records: Bytes,
) -> i16 {
    let body = requests::produce(names, version, acks, records);
    let answer: m::ProduceResponse = connection.ask(key::PRODUCE, version, &body);
    answer.responses[0].partition_responses[0].error_code
}

/// The batch with flipped bits in one byte, and a matching CRC.
fn forged(batch: &Bytes, at: usize, bits: u8) -> Bytes {
    let mut records = batch.to_vec();
    records[at] ^= bits;
    let crc = crc32c::crc32c(&records[21..]);
    records[17..21].copy_from_slice(&crc.to_be_bytes());
    records.into()
}

/// The batch with flipped bits in one byte, and its former CRC.
fn damaged(batch: &Bytes, at: usize, bits: u8) -> Bytes {
    let mut records = batch.to_vec();
    records[at] ^= bits;
    records.into()
}

fn produce_rows(connection: &mut Connection, names: &RequestNames) -> Vec<Row> {
    use ErrorCode as E;
    let sound = requests::batch(&[b"sound", b"records"], Compression::None);
    let zstd = requests::batch(&[b"z"], Compression::Zstd);
    let too_large = requests::batch(&[&vec![1; 2 << 20]], Compression::None);
    let twice: Bytes = [sound.clone(), sound.clone()].concat().into();
    let mut row = |requested, records: &Bytes, expected| {
        (requested, produce_error(connection, names, 12, -1, records.clone()), expected)
    };
    let mut rows = vec![
        row("a valid batch", &sound, E::None),
        row("a wrong CRC", &damaged(&sound, 17, 1), E::CorruptMessage),
        row("a flipped bit in a value", &damaged(&sound, sound.len() - 3, 1), E::CorruptMessage),
        row("magic 1", &damaged(&sound, 16, 3), E::InvalidRecord),
        row("magic 3", &damaged(&sound, 16, 1), E::CorruptMessage),
        row("no batch", &Bytes::new(), E::InvalidRecord),
        row("two batches", &twice, E::InvalidRecord),
        row("half a batch", &sound.slice(..sound.len() / 2), E::InvalidRecord),
        row(
            "a batch and further bytes",
            &[&sound[..], &[0; 20]].concat().into(),
            E::CorruptMessage,
        ),
        row("a wrong record count", &forged(&sound, 60, 1), E::InvalidRecord),
        row("a wrong last offset", &forged(&sound, 26, 2), E::InvalidRecord),
        row("a control batch from a client", &forged(&sound, 22, 0x20), E::InvalidRecord),
        row("a batch that is too large", &too_large, E::MessageTooLarge),
    ];
    rows.extend([
        ("acks=2", produce_error(connection, names, 12, 2, sound.clone()), E::InvalidRequiredAcks),
        (
            "zstd before version 7",
            produce_error(connection, names, 6, -1, zstd),
            E::UnsupportedCompressionType,
        ),
        (
            "produce to an unknown topic name",
            produce_error(connection, &unknown_topic(names), 12, -1, sound.clone()),
            E::UnknownTopicOrPartition,
        ),
        (
            "produce to an unknown topic id",
            produce_error(connection, &unknown_topic(names), 13, -1, sound.clone()),
            E::UnknownTopicId,
        ),
    ]);
    for version in [12, 13] {
        let mut body = requests::produce(names, version, -1, sound.clone());
        body.topic_data[0].partition_data[0].index = 99;
        let answer: m::ProduceResponse = connection.ask(key::PRODUCE, version, &body);
        let error_code = answer.responses[0].partition_responses[0].error_code;
        rows.push(("produce to partition 99", error_code, E::UnknownTopicOrPartition));
    }
    rows
}

fn idempotence_rows(connection: &mut Connection, names: &RequestNames) -> Vec<Row> {
    use ErrorCode as E;
    let body = m::InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_transaction_timeout_ms(60_000)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    let answer = eventually("the coordinator returns producer ids", || {
        let answer: m::InitProducerIdResponse = connection.ask(key::INIT_PRODUCER_ID, 4, &body);
        (answer.error_code != E::CoordinatorLoadInProgress.code()).then_some(answer)
    });
    let ProducerId(id) = answer.producer_id;
    let mut row = |requested, epoch, base_sequence, expected| {
        let producer = Producer { id, epoch, base_sequence };
        let mut builder = BatchBuilder::new(Compression::None).producer(producer);
        builder.append(1_700_000_000_000, None, Some(bytes_of(requested)), &[]);
        let records = builder.build(0, -1);
        (requested, produce_error(connection, names, 12, -1, records), expected)
    };
    let mut rows = vec![
        ("InitProducerId", answer.error_code, E::None),
        row("sequence number 0", 0, 0, E::None),
        row("sequence number 1", 0, 1, E::None),
        row("a repeated sequence number", 0, 0, E::None),
        row("a gap in the sequence numbers", 0, 5, E::OutOfOrderSequenceNumber),
        row("a new epoch that does not start at 0", 1, 7, E::OutOfOrderSequenceNumber),
        row("a new epoch", 1, 0, E::None),
        row("the previous epoch", 0, 2, E::InvalidProducerEpoch),
    ];
    let body = body.with_producer_epoch(3);
    let answer: m::InitProducerIdResponse = connection.ask(key::INIT_PRODUCER_ID, 4, &body);
    rows.push((
        "InitProducerId with an epoch and without an id",
        answer.error_code,
        E::InvalidRequest,
    ));
    rows
}

fn bytes_of(requested: &'static str) -> &'static [u8] {
    requested.as_bytes()
}

fn fetch_rows(connection: &mut Connection, names: &RequestNames) -> Vec<Row> {
    use ErrorCode as E;
    let mut ask = |version, body: &m::FetchRequest| {
        let answer: m::FetchResponse = connection.ask(key::FETCH, version, body);
        let partition = answer.responses.first().and_then(|topic| topic.partitions.first());
        (answer.error_code, partition.map_or(0, |partition| partition.error_code))
    };
    let fetch = |names: &RequestNames, version, offset| requests::fetch(names, version, offset, 0);
    let mut epoch_ahead = fetch(names, 12, 0);
    epoch_ahead.topics[0].partitions[0].current_leader_epoch = 1_000;
    let mut diverged = fetch(names, 12, 1);
    diverged.topics[0].partitions[0].last_fetched_epoch = 1_000;
    let mut partition_99 = fetch(names, 12, 0);
    partition_99.topics[0].partitions[0].partition = 99;
    let no_session = fetch(names, 12, 0).with_session_id(123).with_session_epoch(5);
    let offset = 1 << 40;
    vec![
        ("fetch above the log end", ask(12, &fetch(names, 12, offset)).1, E::OffsetOutOfRange),
        ("fetch below the log start", ask(12, &fetch(names, 12, -5)).1, E::OffsetOutOfRange),
        (
            "fetch an unknown name",
            ask(12, &fetch(&unknown_topic(names), 12, 0)).1,
            E::UnknownTopicOrPartition,
        ),
        ("fetch an unknown id", ask(13, &fetch(&unknown_topic(names), 13, 0)).1, E::UnknownTopicId),
        ("fetch from partition 99", ask(12, &partition_99).1, E::UnknownTopicOrPartition),
        ("fetch with a future leader epoch", ask(12, &epoch_ahead).1, E::UnknownLeaderEpoch),
        ("fetch after an unknown epoch", ask(12, &diverged).1, E::OffsetOutOfRange),
        ("fetch in an unknown session", ask(12, &no_session).0, E::FetchSessionIdNotFound),
    ]
}

fn offset_rows(connection: &mut Connection, names: &RequestNames) -> Vec<Row> {
    use ErrorCode as E;
    let mut list = |topic: &str, index, epoch, timestamp| {
        use m::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
        let partition = ListOffsetsPartition::default()
            .with_partition_index(index)
            .with_current_leader_epoch(epoch)
            .with_timestamp(timestamp);
        let topic = ListOffsetsTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![partition]);
        let body = m::ListOffsetsRequest::default().with_replica_id(BrokerId(-1));
        let body = body.with_topics(vec![topic]);
        let answer: m::ListOffsetsResponse = connection.ask(key::LIST_OFFSETS, 8, &body);
        let partition = &answer.topics[0].partitions[0];
        (partition.error_code, partition.offset)
    };
    let future = list(&names.topic, 0, -1, 1 << 50);
    let earliest = list(&names.topic, 0, -1, -2);
    let latest = list(&names.topic, 0, -1, -1);
    assert_eq!((future.1, earliest.1), (-1, 0), "no record after that time, and the first offset");
    assert!(latest.1 > 0, "earlier rows have written records");
    let mut rows = vec![
        ("offset of a future time", future.0, E::None),
        ("the earliest offset", earliest.0, E::None),
        ("the latest offset", latest.0, E::None),
        ("offset of an unknown topic", list("no-topic", 0, -1, -1).0, E::UnknownTopicOrPartition),
        ("offset of partition 99", list(&names.topic, 99, -1, -1).0, E::UnknownTopicOrPartition),
        (
            "offset with a future leader epoch",
            list(&names.topic, 0, 99, -1).0,
            E::UnknownLeaderEpoch,
        ),
    ];
    for (requested, name, current_epoch, expected) in [
        ("end of an epoch", names.topic.as_str(), -1, E::None),
        ("end of an epoch of an unknown topic", "no-topic", -1, E::UnknownTopicOrPartition),
        (
            "end of an epoch, with a future leader epoch",
            names.topic.as_str(),
            99,
            E::UnknownLeaderEpoch,
        ),
    ] {
        use m::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
        let partition = OffsetForLeaderPartition::default()
            .with_leader_epoch(0)
            .with_current_leader_epoch(current_epoch);
        let topic = OffsetForLeaderTopic::default()
            .with_topic(topic_name(name))
            .with_partitions(vec![partition]);
        let body = m::OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
        let answer: m::OffsetForLeaderEpochResponse =
            connection.ask(key::OFFSET_FOR_LEADER_EPOCH, 4, &body);
        rows.push((requested, answer.topics[0].partitions[0].error_code, expected));
    }
    rows
}

fn created_topic_rows(connection: &mut Connection, names: &RequestNames) -> Vec<Row> {
    use ErrorCode as E;
    let mut rows = Vec::new();
    let long = "x".repeat(250);
    for (requested, name, partitions, replicas, expected) in [
        ("create an existing topic", names.topic.as_str(), 1, -1, E::TopicAlreadyExists),
        ("create a topic with a blank in its name", "bad name", 1, -1, E::InvalidTopicException),
        ("create the topic `..`", "..", 1, -1, E::InvalidTopicException),
        (
            "create a topic with a name that is too long",
            long.as_str(),
            1,
            -1,
            E::InvalidTopicException,
        ),
        ("create a topic with an empty name", "", 1, -1, E::InvalidTopicException),
        ("create a topic with no partitions", "none", 0, -1, E::InvalidPartitions),
        ("create a topic with too many replicas", "many", 1, 9, E::InvalidReplicationFactor),
        ("create a topic with no replicas", "few", 1, 0, E::InvalidReplicationFactor),
    ] {
        let mut body = requests::create_topic(name, replicas);
        body.topics[0].num_partitions = partitions;
        let answer: m::CreateTopicsResponse = connection.ask(key::CREATE_TOPICS, 7, &body);
        rows.push((requested, answer.topics[0].error_code, expected));
    }
    let mut named = requests::create_topic("configured", -1);
    for (requested, name, value, expected) in [
        ("create a topic with an unknown setting", "no.such.setting", "1", E::InvalidConfig),
        ("create a topic with an invalid value", "retention.ms", "soon", E::InvalidConfig),
    ] {
        let config = m::create_topics_request::CreatableTopicConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)));
        named.topics[0].configs = vec![config];
        let answer: m::CreateTopicsResponse = connection.ask(key::CREATE_TOPICS, 7, &named);
        rows.push((requested, answer.topics[0].error_code, expected));
    }
    rows
}

fn changed_topic_rows(connection: &mut Connection, names: &RequestNames) -> Vec<Row> {
    use ErrorCode as E;
    let mut rows = Vec::new();
    let state = m::delete_topics_request::DeleteTopicState::default;
    for (requested, state, expected) in [
        (
            "delete an unknown topic name",
            state().with_name(Some(topic_name("no-topic"))),
            E::UnknownTopicOrPartition,
        ),
        (
            "delete an unknown topic id",
            state().with_name(None).with_topic_id(wire::Uuid::from_u128(77)),
            E::UnknownTopicId,
        ),
    ] {
        let body =
            m::DeleteTopicsRequest::default().with_topics(vec![state]).with_timeout_ms(9_000);
        let answer: m::DeleteTopicsResponse = connection.ask(key::DELETE_TOPICS, 6, &body);
        rows.push((requested, answer.responses[0].error_code, expected));
    }
    for (requested, name, count, expected) in [
        ("change to the same number of partitions", names.topic.as_str(), 1, E::InvalidPartitions),
        ("change to no partitions", names.topic.as_str(), 0, E::InvalidPartitions),
        ("change the partitions of an unknown topic", "no-topic", 5, E::UnknownTopicOrPartition),
    ] {
        let topic = m::create_partitions_request::CreatePartitionsTopic::default()
            .with_name(topic_name(name))
            .with_count(count)
            .with_assignments(None);
        let body = m::CreatePartitionsRequest::default().with_topics(vec![topic]);
        let body = body.with_timeout_ms(9_000);
        let answer: m::CreatePartitionsResponse = connection.ask(key::CREATE_PARTITIONS, 3, &body);
        rows.push((requested, answer.results[0].error_code, expected));
    }
    rows
}

fn described_topic_rows(connection: &mut Connection, names: &RequestNames) -> Vec<Row> {
    use ErrorCode as E;
    let mut rows = Vec::new();
    for (requested, name, expected) in [
        ("describe an unknown topic", "no-topic", E::UnknownTopicOrPartition),
        ("describe a topic with an invalid name", "bad name", E::InvalidTopicException),
    ] {
        let body = requests::metadata(name).with_allow_auto_topic_creation(false);
        let answer: m::MetadataResponse = connection.ask(key::METADATA, 12, &body);
        rows.push((requested, answer.topics[0].error_code, expected));
        let topic = m::describe_topic_partitions_request::TopicRequest::default();
        let body = m::DescribeTopicPartitionsRequest::default()
            .with_topics(vec![topic.with_name(topic_name(name))])
            .with_response_partition_limit(100);
        let answer: m::DescribeTopicPartitionsResponse =
            connection.ask(key::DESCRIBE_TOPIC_PARTITIONS, 0, &body);
        rows.push((requested, answer.topics[0].error_code, expected));
    }
    for (requested, name, kind, expected) in [
        ("an unnecessary election", names.topic.as_str(), 0, E::ElectionNotNeeded),
        ("an election in an unknown topic", "no-topic", 0, E::UnknownTopicOrPartition),
    ] {
        let topic = m::elect_leaders_request::TopicPartitions::default()
            .with_topic(topic_name(name))
            .with_partitions(vec![0]);
        let body = m::ElectLeadersRequest::default()
            .with_topic_partitions(Some(vec![topic]))
            .with_election_type(kind)
            .with_timeout_ms(9_000);
        let answer: m::ElectLeadersResponse = connection.ask(key::ELECT_LEADERS, 2, &body);
        let result = &answer.replica_election_results[0].partition_result[0];
        rows.push((requested, result.error_code, expected));
    }
    rows
}

fn config_rows(connection: &mut Connection, names: &RequestNames) -> Vec<Row> {
    use ErrorCode as E;
    let mut rows = Vec::new();
    let topic = names.topic.as_str();
    for (requested, kind, name, expected) in [
        ("configuration of a topic", 2, topic, E::None),
        ("configuration of an unknown topic", 2, "no-topic", E::UnknownTopicOrPartition),
        ("configuration of an invalid name", 2, "bad name", E::InvalidTopicException),
        ("configuration of this broker", 4, "1", E::None),
        ("configuration of another broker", 4, "99", E::InvalidRequest),
        ("configuration of a broker without a number", 4, "one", E::InvalidRequest),
        ("configuration of all brokers", 4, "", E::None),
    ] {
        // A broker only describes itself, and the connection is to the leader.
        if kind == 4 && name == "1" {
            continue;
        }
        let resource = m::describe_configs_request::DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configuration_keys(None);
        let body = m::DescribeConfigsRequest::default().with_resources(vec![resource]);
        let answer: m::DescribeConfigsResponse = connection.ask(key::DESCRIBE_CONFIGS, 4, &body);
        rows.push((requested, answer.results[0].error_code, expected));
    }
    const SET: i8 = 0;
    const APPEND: i8 = 2;
    let value = |value: &'static str| Some(StrBytes::from_static_str(value));
    for (requested, name, setting, operation, value, expected) in [
        ("set a setting", topic, "retention.ms", SET, value("1000000"), E::None),
        (
            "set a setting of an unknown topic",
            "no-topic",
            "retention.ms",
            SET,
            value("1"),
            E::UnknownTopicOrPartition,
        ),
        ("set an unknown setting", topic, "no.such.setting", SET, value("1"), E::InvalidConfig),
        ("set an invalid value", topic, "retention.ms", SET, value("soon"), E::InvalidConfig),
        ("set a value out of range", topic, "retention.ms", SET, value("-5"), E::InvalidConfig),
        ("set no value", topic, "retention.ms", SET, None, E::InvalidRequest),
        ("append to a number", topic, "retention.ms", APPEND, value("1"), E::InvalidConfig),
    ] {
        use m::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
        let config = AlterableConfig::default()
            .with_name(text(setting))
            .with_config_operation(operation)
            .with_value(value);
        let resource = AlterConfigsResource::default()
            .with_resource_type(2)
            .with_resource_name(text(name))
            .with_configs(vec![config]);
        let body = m::IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        let answer: m::IncrementalAlterConfigsResponse =
            connection.ask(key::INCREMENTAL_ALTER_CONFIGS, 1, &body);
        rows.push((requested, answer.responses[0].error_code, expected));
    }
    rows
}

/// Waits until the group's coordinator has loaded it, and connects to the coordinator.
pub fn coordinator(connection: &mut Connection, group: &GroupId) -> Connection {
    eventually("the group has a coordinator", || {
        let body =
            m::FindCoordinatorRequest::default().with_coordinator_keys(vec![group.0.clone()]);
        let answer: m::FindCoordinatorResponse = connection.ask(key::FIND_COORDINATOR, 4, &body);
        let found = answer.coordinators.first().filter(|found| found.error_code == 0)?;
        let mut coordinator = Connection::to(u16::try_from(found.port).expect("a port"));
        let body = m::DescribeGroupsRequest::default().with_groups(vec![group.clone()]);
        let answer: m::DescribeGroupsResponse = coordinator.ask(key::DESCRIBE_GROUPS, 5, &body);
        (answer.groups[0].error_code == 0).then_some(coordinator)
    })
}

fn group_rows(connection: &mut Connection, names: &RequestNames) -> Vec<Row> {
    use ErrorCode as E;
    let group = GroupId(text(&names.group));
    let connection = &mut coordinator(connection, &group);
    let mut join = |group: &GroupId, member: &str, session_timeout_ms, protocols: bool| {
        let protocol = m::join_group_request::JoinGroupRequestProtocol::default()
            .with_name(text("range"))
            .with_metadata(Bytes::from_static(b"\0\0\0\0\0\0\0\0\0\0"));
        let body = m::JoinGroupRequest::default()
            .with_group_id(group.clone())
            .with_member_id(text(member))
            .with_session_timeout_ms(session_timeout_ms)
            .with_rebalance_timeout_ms(60_000)
            .with_protocol_type(text("consumer"))
            .with_protocols(if protocols { vec![protocol] } else { vec![] });
        let answer: m::JoinGroupResponse = connection.ask(key::JOIN_GROUP, 9, &body);
        answer.error_code
    };
    let empty_id = GroupId(text(""));
    let mut rows = vec![
        ("join without a member id", join(&group, "", 10_000, true), E::MemberIdRequired),
        (
            "join with an unknown member id",
            join(&group, "nobody", 10_000, true),
            E::UnknownMemberId,
        ),
        ("join a group with an empty id", join(&empty_id, "", 10_000, true), E::InvalidGroupId),
        ("join with a session of 1 ms", join(&group, "", 1, true), E::InvalidSessionTimeout),
        ("join without a protocol", join(&group, "", 10_000, false), E::InconsistentGroupProtocol),
    ];
    let unknown_group = GroupId(text("never-heard-of"));
    let elsewhere = &mut coordinator(connection, &unknown_group);
    for (requested, group, expected) in [
        ("heartbeat of an unknown member", &group, E::UnknownMemberId),
        ("heartbeat in an unknown group", &unknown_group, E::UnknownMemberId),
        ("heartbeat in a group with an empty id", &empty_id, E::InvalidGroupId),
    ] {
        let body = m::HeartbeatRequest::default().with_group_id(group.clone());
        let body = body.with_member_id(text("nobody")).with_generation_id(1);
        let target = if *group == unknown_group { &mut *elsewhere } else { &mut *connection };
        let answer: m::HeartbeatResponse = target.ask(key::HEARTBEAT, 4, &body);
        rows.push((requested, answer.error_code, expected));
    }
    let body = m::SyncGroupRequest::default().with_group_id(unknown_group.clone());
    let body = body.with_member_id(text("nobody")).with_generation_id(1);
    let body =
        body.with_protocol_type(Some(text("consumer"))).with_protocol_name(Some(text("range")));
    let answer: m::SyncGroupResponse = elsewhere.ask(key::SYNC_GROUP, 5, &body);
    rows.push(("sync in an unknown group", answer.error_code, E::UnknownMemberId));
    let member = m::leave_group_request::MemberIdentity::default().with_member_id(text("nobody"));
    let body = m::LeaveGroupRequest::default().with_group_id(group.clone());
    let body = body.with_members(vec![member]);
    let answer: m::LeaveGroupResponse = connection.ask(key::LEAVE_GROUP, 5, &body);
    rows.push(("leave as an unknown member", answer.error_code, E::None));
    rows.push((
        "leave as an unknown member: its own code",
        answer.members[0].error_code,
        E::UnknownMemberId,
    ));
    rows.extend(committed_rows(connection, names, &group));
    for (requested, version, expected) in [
        ("describe an unknown group before version 6", 5, E::None),
        ("describe an unknown group", 6, E::GroupIdNotFound),
    ] {
        let body = m::DescribeGroupsRequest::default().with_groups(vec![unknown_group.clone()]);
        let answer: m::DescribeGroupsResponse = elsewhere.ask(key::DESCRIBE_GROUPS, version, &body);
        rows.push((requested, answer.groups[0].error_code, expected));
    }
    let body = m::DeleteGroupsRequest::default().with_groups_names(vec![unknown_group]);
    let answer: m::DeleteGroupsResponse = elsewhere.ask(key::DELETE_GROUPS, 2, &body);
    rows.push(("delete an unknown group", answer.results[0].error_code, E::GroupIdNotFound));
    rows
}

fn committed_rows(connection: &mut Connection, names: &RequestNames, group: &GroupId) -> Vec<Row> {
    use ErrorCode as E;
    use m::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    let huge = "m".repeat(5_000);
    let mut rows = Vec::new();
    for (requested, topic, member, generation, metadata, expected) in [
        ("commit without a member id", names.topic.as_str(), "", -1, "", E::None),
        ("commit for an unknown topic", "no-topic", "", -1, "", E::UnknownTopicOrPartition),
        (
            "commit in an unknown generation",
            names.topic.as_str(),
            "nobody",
            5,
            "",
            E::UnknownMemberId,
        ),
        (
            "commit with large metadata",
            names.topic.as_str(),
            "",
            -1,
            huge.as_str(),
            E::OffsetMetadataTooLarge,
        ),
    ] {
        let partition = OffsetCommitRequestPartition::default()
            .with_committed_offset(1)
            .with_committed_metadata(Some(text(metadata)));
        let topic = OffsetCommitRequestTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![partition]);
        let body = m::OffsetCommitRequest::default()
            .with_group_id(group.clone())
            .with_member_id(text(member))
            .with_generation_id_or_member_epoch(generation)
            .with_topics(vec![topic]);
        let answer: m::OffsetCommitResponse = connection.ask(key::OFFSET_COMMIT, 9, &body);
        rows.push((requested, answer.topics[0].partitions[0].error_code, expected));
    }
    rows
}

//! Records and offsets of a partition.

use crate::requests::{self, RequestNames, text, topic_name};
use crate::session::Session;
use bytes::Bytes;
use wire::Uuid;
use wire::batch::{BatchBuilder, Compression, Producer};
use wire::messages as m;
use wire::messages::{BrokerId, ProducerId};

pub fn compare(session: &mut Session, names: &RequestNames) {
    produce(session, names);
    // Before there are batches with producer ids, which differ.
    fetch(session, names);
    idempotent_producer(session, names);
    offsets(session);
    epochs(session);
    deletion(session);
    producers(session);
}

fn produce(session: &mut Session, names: &RequestNames) {
    let records = || requests::batch(&[b"one", b"two"], Compression::None);
    let body = |acks, records| requests::produce(names, 12, acks, records);
    session.ask("acks 2", 12, &body(2, records()));
    session.ask("acks 1", 12, &body(1, records()));
    session.ask("no time, one replica", 12, &body(-1, records()).with_timeout_ms(0));
    session.ask("no records", 12, &body(1, Bytes::new()));
    let mut damaged = records().to_vec();
    let last = damaged.len() - 1;
    damaged[last] ^= 1;
    session.ask("a damaged batch", 12, &body(-1, damaged.into()));
    session.ask("a cut batch", 12, &body(-1, records().slice(..50)));
    let two = [records(), records()].concat();
    session.ask("two batches", 12, &body(-1, two.into()));
    let large = vec![7; 1_100_000];
    let large = requests::batch(&[&large], Compression::None);
    session.ask("a large batch", 12, &body(-1, large));
    let mut late = BatchBuilder::new(Compression::None);
    late.append(4_000_000_000_000, None, Some(b"late"), &[]);
    session.ask("a record from the future", 12, &body(-1, late.build(0, -1)));
    for (name, topic, partition) in [
        ("an absent topic", "absent", 0),
        ("an absent partition", "orders", 5),
        ("an internal topic", "__consumer_offsets", 0),
        ("a compacted topic without keys", "compacted", 0),
    ] {
        let mut body = body(-1, records());
        body.topic_data[0].name = topic_name(topic);
        body.topic_data[0].partition_data[0].index = partition;
        session.ask(name, 12, &body);
    }
    let mut unknown = requests::produce(names, 13, -1, records());
    unknown.topic_data[0].topic_id = Uuid::from_u128(5);
    session.ask("an unknown topic id", 13, &unknown);
    for compression in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd]
    {
        let records = requests::batch(&[b"one", b"two"], compression);
        session.ask(&format!("{compression:?}"), 12, &body(-1, records));
    }
}

fn idempotent_producer(session: &mut Session, names: &RequestNames) {
    let id = session.send(5, &m::InitProducerIdRequest::default().with_transactional_id(None));
    let id = id.expect("an answer").producer_id.0;
    for (name, epoch, sequence) in [
        ("first", 0, 0),
        ("repeated", 0, 0),
        ("next", 0, 1),
        ("gap", 0, 5),
        ("new epoch with a gap", 1, 5),
        ("new epoch", 1, 0),
        ("old epoch", 0, 2),
    ] {
        let producer = Producer { id, epoch, base_sequence: sequence };
        let mut batch = BatchBuilder::new(Compression::None).producer(producer);
        batch.append(1_700_000_000_000, None, Some(b"value"), &[]);
        let body = requests::produce(names, 12, -1, batch.build(0, -1));
        session.ask(&format!("idempotent, {name}"), 12, &body);
    }
}

fn fetch(session: &mut Session, names: &RequestNames) {
    for version in [4, 12, 17, 18] {
        for offset in [0, 1, 5_000, -1] {
            let body = requests::fetch(names, version, offset, 10);
            session.ask(&format!("offset {offset}"), version, &body);
        }
    }
    let body = || requests::fetch(names, 17, 0, 10);
    let mut unknown = body();
    unknown.topics[0].topic_id = Uuid::from_u128(5);
    session.ask("an unknown topic id", 17, &unknown);
    for (name, epoch) in [("old", -1), ("current", 0), ("future", 9)] {
        let mut fenced = body();
        fenced.topics[0].partitions[0].current_leader_epoch = epoch;
        session.ask(&format!("{name} leader epoch"), 17, &fenced);
    }
    let mut absent = body();
    absent.topics[0].partitions[0].partition = 5;
    session.ask("an absent partition", 17, &absent);
    session.ask("an unknown session", 17, &body().with_session_id(77).with_session_epoch(3));
    session.ask("an invalid epoch", 17, &body().with_session_id(77).with_session_epoch(0));
}

fn offsets(session: &mut Session) {
    use m::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
    let ask = |session: &mut Session, name: &str, version, topic, partition, timestamp, epoch| {
        let partition = ListOffsetsPartition::default()
            .with_partition_index(partition)
            .with_timestamp(timestamp)
            .with_current_leader_epoch(epoch);
        let topic = ListOffsetsTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![partition]);
        let body = m::ListOffsetsRequest::default().with_replica_id(BrokerId(-1));
        session.ask(name, version, &body.with_topics(vec![topic]));
    };
    for timestamp in [-1, -2, -3, -4, -5, -6, -7, 0, 1_700_000_000_000, 1_900_000_000_000] {
        for version in [1, 6, 7, 8, 9, 10, 11] {
            ask(session, &format!("time {timestamp}"), version, "orders", 0, timestamp, -1);
        }
    }
    ask(session, "an absent topic", 10, "absent", 0, -1, -1);
    ask(session, "an unknown time in an absent topic", 10, "absent", 0, -7, -1);
    ask(session, "an absent partition", 10, "orders", 5, -1, -1);
    ask(session, "a future epoch", 10, "orders", 0, -1, 9);
    ask(session, "an empty log", 10, "automatic", 0, -3, -1);
    ask(session, "an empty log", 10, "automatic", 0, -2, -1);
    ask(session, "an empty log", 10, "automatic", 0, 5, -1);
}

fn epochs(session: &mut Session) {
    use m::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
    for (name, partition, current, epoch) in [
        ("orders", 0, -1, 0),
        ("orders", 0, 0, 0),
        ("orders", 0, -1, 5),
        ("orders", 0, 5, 0),
        ("orders", 0, -1, -1),
        ("orders", 5, -1, 0),
        ("absent", 0, -1, 0),
        ("automatic", 0, -1, 0),
    ] {
        let partition = OffsetForLeaderPartition::default()
            .with_partition(partition)
            .with_current_leader_epoch(current)
            .with_leader_epoch(epoch);
        let topic = OffsetForLeaderTopic::default()
            .with_topic(topic_name(name))
            .with_partitions(vec![partition]);
        let body = m::OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1));
        let shown = format!("{name}, current {current}, epoch {epoch}");
        session.ask(&shown, 4, &body.with_topics(vec![topic]));
    }
}

fn deletion(session: &mut Session) {
    use m::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
    for (name, partition, offset) in [
        ("orders", 0, 1),
        ("orders", 0, 1),
        ("orders", 0, 0),
        ("orders", 0, -1),
        ("orders", 0, -2),
        ("orders", 0, 99_999),
        ("orders", 5, 0),
        ("absent", 0, 0),
        ("compacted", 0, 0),
        ("__consumer_offsets", 0, 0),
    ] {
        let requested = DeleteRecordsPartition::default().with_partition_index(partition);
        let topic = DeleteRecordsTopic::default()
            .with_name(topic_name(name))
            .with_partitions(vec![requested.with_offset(offset)]);
        let body = m::DeleteRecordsRequest::default().with_topics(vec![topic]);
        let shown = format!("{name}-{partition} before {offset}");
        session.ask(&shown, 2, &body.with_timeout_ms(9_000));
    }
}

fn producers(session: &mut Session) {
    use m::describe_producers_request::TopicRequest;
    for (name, partition) in [("orders", 0), ("orders", 5), ("absent", 0), ("a b", 0)] {
        let topic = TopicRequest::default().with_name(topic_name(name));
        let topic = topic.with_partition_indexes(vec![partition]);
        let body = m::DescribeProducersRequest::default().with_topics(vec![topic]);
        session.ask(&format!("{name}-{partition}"), 0, &body);
    }
    for (id, timeout_ms, producer) in [
        (None, 1, -1),
        (None, 0, 5),
        (Some(""), 5_000, -1),
        (Some("t"), 0, -1),
        (Some("t"), 99_000_000, -1),
        (Some("t"), 5_000, 99),
    ] {
        let epoch = if producer < 0 { -1 } else { 0 };
        let body = m::InitProducerIdRequest::default()
            .with_transactional_id(id.map(|id| text(id).into()))
            .with_transaction_timeout_ms(timeout_ms)
            .with_producer_id(ProducerId(producer))
            .with_producer_epoch(epoch);
        session.ask(&format!("{id:?}, {timeout_ms} ms, producer {producer}"), 5, &body);
    }
}

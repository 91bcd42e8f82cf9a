//! Produce requests: when they are acknowledged, and which are rejected.

use bytes::Bytes;
use wire::api::key;
use wire::batch::{BatchBuilder, Compression};
use wire::error::ErrorCode;
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::{ProduceRequest, ProduceResponse, TopicName};

use super::cluster::{Cluster, TOPIC, TOPIC_ID, TP, batch};

const OK: i16 = 0;

#[test]
fn acks_all_waits_for_all_in_sync_replicas() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.create_topic(&[1, 2, 3], 2);
    cluster.disconnect(1, 3);
    let sent = cluster.produce(1, -1, &["a", "b"]);
    cluster.advance(300);
    assert_eq!(cluster.acked(sent), None, "3 does not have it");
    assert_eq!(cluster.offsets(1), (2, 0));
    cluster.heal();
    cluster.advance(300);
    assert_eq!(cluster.acked(sent), Some((OK, 0)));
    assert_eq!(cluster.consume(1), ["a", "b"]);
    cluster.advance(600);
    assert_eq!((cluster.offsets(2), cluster.offsets(3)), ((2, 2), (2, 2)));
}

#[test]
fn acks_1_waits_for_the_leaders_disk_only() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    cluster.disconnect(1, 2);
    cluster.node(1).stall_io = true;
    let sent = cluster.produce(1, 1, &["a"]);
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), None, "the append has not completed");
    cluster.node(1).stall_io = false;
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), Some((OK, 0)));
    assert_eq!(cluster.offsets(1), (1, 0));
}

#[test]
fn acks_0_has_no_response_and_an_error_closes_the_connection() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    let sent = cluster.produce(1, 0, &["a"]);
    cluster.run_until_idle();
    assert!(cluster.is_answered(sent) && cluster.produced(sent).is_none());
    assert_eq!(cluster.offsets(1).0, 1);
    let refused = cluster.produce(2, 0, &["b"]);
    cluster.run_until_idle();
    assert!(cluster.is_answered(refused) && cluster.produced(refused).is_none());
}

/// The metadata names the leader of a new partition before its log is created.
#[test]
fn writes_to_a_new_partition_wait_for_its_log() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.node(1).stall_io = true;
    cluster.create_topic(&[1, 2], 1);
    cluster.produce(1, 0, &["a"]);
    let sent = cluster.produce(1, -1, &["b"]);
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), None);
    let begins_transaction = cluster.nodes[&1].manager.lacks_transaction(TP, 1_000, 0);
    assert!(begins_transaction, "a transactional write is checked before it waits");
    cluster.node(1).stall_io = false;
    cluster.advance(300);
    assert_eq!(cluster.acked(sent), Some((OK, 1)));
    assert_eq!(cluster.consume(1), ["a", "b"]);
}

/// Writes that wait for a log get a response, too, if the log is no longer needed.
#[test]
fn writes_to_a_new_partition_end_with_its_leadership() {
    for deleted in [false, true] {
        let mut cluster = Cluster::new(&[1, 2]);
        cluster.node(1).stall_io = true;
        cluster.create_topic(&[1, 2], 1);
        let sent = cluster.produce(1, -1, &["a"]);
        cluster.run_until_idle();
        assert_eq!(cluster.acked(sent), None);
        match deleted {
            true => cluster.delete(TOPIC_ID),
            false => cluster.elect(2),
        }
        cluster.run_until_idle();
        let refused = match deleted {
            true => ErrorCode::UnknownTopicOrPartition,
            false => ErrorCode::NotLeaderOrFollower,
        };
        assert_eq!(cluster.acked(sent), Some((refused.code(), -1)));
    }
}

/// Regression test, found by the simulation: a delayed append of an acks=0 request had the number
/// of the next request.
#[test]
fn an_acks_0_request_does_not_acknowledge_the_next_request() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.create_topic(&[1, 2, 3], 2);
    cluster.disconnect(1, 3);
    cluster.node(1).stall_io = true;
    cluster.produce(1, 0, &["a"]);
    let sent = cluster.produce(1, -1, &["b"]);
    cluster.node(1).stall_io = false;
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), None, "3 has neither record");
    cluster.heal();
    cluster.advance(300);
    assert_eq!(cluster.acked(sent), Some((OK, 1)));
}

#[test]
fn acks_all_is_rejected_before_the_append_if_the_isr_is_too_small() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.create_topic(&[1, 2, 3], 2);
    cluster.kill(2);
    cluster.kill(3);
    let sent = cluster.produce(1, -1, &["a"]);
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), Some((ErrorCode::NotEnoughReplicas.code(), -1)));
    assert_eq!(cluster.offsets(1).0, 0, "nothing was appended");
    let sent = cluster.produce(1, 1, &["b"]);
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), Some((OK, 0)), "acks=1 does not depend on the ISR");
    assert_eq!(cluster.offsets(1), (1, 0), "nothing is committed below min.insync.replicas");
}

#[test]
fn a_pending_append_is_committed_when_min_insync_replicas_is_lowered() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.create_topic(&[1, 2, 3], 2);
    cluster.stall(2);
    cluster.stall(3);
    let sent = cluster.produce_records(1, -1, batch(&["a"], None), 10_000);
    cluster.advance(300);
    assert_eq!(cluster.acked(sent), None);
    let partition = cluster.partition_mut();
    partition.isr = vec![1];
    partition.partition_epoch += 1;
    cluster.publish();
    cluster.advance(2_000);
    assert_eq!(cluster.acked(sent), None, "the ISR is smaller than min.insync.replicas");
    cluster.image.configs.values_mut().for_each(|values| {
        values.insert("min.insync.replicas".into(), "1".into());
    });
    cluster.publish();
    cluster.run_until_idle();
    assert_eq!(
        cluster.acked(sent),
        Some((OK, 0)),
        "with min.insync.replicas=1 the leader alone suffices"
    );
}

#[test]
fn a_committed_append_gets_an_error_if_the_isr_has_become_too_small() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.create_topic(&[1, 2, 3], 2);
    cluster.node(1).stall_io = true;
    let sent = cluster.produce(1, -1, &["a"]);
    cluster.run_until_idle();
    cluster.node(1).stall_io = false;
    cluster.stall(2);
    cluster.stall(3);
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), None);
    // The followers fetch the record, but before the append is completed the ISR shrinks to the
    // leader.
    let manager = &mut cluster.node(1).manager;
    let partition = manager.broker.partitions.get_mut(&super::cluster::TP).expect("hosted");
    let log = partition.log.as_mut().expect("open");
    log.set_high_watermark(1);
    let mut image = partition.image.clone();
    image.isr = vec![1];
    image.partition_epoch += 1;
    let leadership = partition.leadership_mut().expect("the leader");
    leadership.update(&image, 0);
    let mut completed = Vec::new();
    partition.complete_appends(&mut completed);
    assert_eq!(completed[0].1, ErrorCode::NotEnoughReplicasAfterAppend);
}

/// As on Apache Kafka 4.3.1, according to librdkafka's log.
#[test]
fn the_requests_of_a_connection_time_out_one_after_the_other() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 2);
    cluster.disconnect(1, 2);
    let produce = |cluster: &mut Cluster| cluster.produce_records(1, -1, batch(&["a"], None), 200);
    cluster.shares_connection = true;
    let pipelined = [(); 3].map(|()| produce(&mut cluster));
    cluster.shares_connection = false;
    let other = produce(&mut cluster);
    for sent in pipelined {
        cluster.advance(199);
        assert_eq!(cluster.acked(sent), None);
        cluster.advance(1);
        assert_eq!(cluster.acked(sent), Some((ErrorCode::RequestTimedOut.code(), -1)));
        assert!(cluster.acked(other).is_some());
    }
}

#[test]
fn a_delayed_produce_times_out() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 2);
    cluster.disconnect(1, 2);
    let sent = cluster.produce_records(1, -1, batch(&["a"], None), 500);
    cluster.advance(499);
    assert_eq!(cluster.acked(sent), None);
    cluster.advance(1);
    assert_eq!(cluster.acked(sent), Some((ErrorCode::RequestTimedOut.code(), -1)));
    cluster.heal();
    cluster.advance(500);
    assert_eq!(cluster.offsets(1), (1, 1), "the record is committed nevertheless");
    assert_eq!(cluster.nodes[&1].manager.produces.waiting(), 0);
}

#[test]
fn a_follower_rejects_a_write_and_names_the_leader() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    let sent = cluster.produce(2, -1, &["a"]);
    cluster.run_until_idle();
    let response: ProduceResponse = cluster.answer(sent).expect("answered");
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, ErrorCode::NotLeaderOrFollower.code());
    assert_eq!(
        (partition.current_leader.leader_id.0, partition.current_leader.leader_epoch),
        (1, 0)
    );
    assert_eq!(response.node_endpoints.len(), 1);
    assert_eq!(response.node_endpoints[0].port, 9102);
}

#[test]
fn a_replaced_leader_fails_its_uncommitted_appends() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.create_topic(&[1, 2], 1);
    cluster.disconnect(1, 2);
    let sent = cluster.produce(1, -1, &["a"]);
    cluster.run_until_idle();
    cluster.elect(2);
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), Some((ErrorCode::NotLeaderOrFollower.code(), -1)));
}

#[test]
fn unknown_topics_are_rejected_by_name_and_by_id() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create_topic(&[1], 1);
    let partition = PartitionProduceData::default().with_records(Some(batch(&["a"], None)));
    let by = |name: &str, id: u128| {
        TopicProduceData::default()
            .with_name(TopicName(wire::StrBytes::from_string(name.into())))
            .with_topic_id(uuid::Uuid::from_u128(id))
            .with_partition_data(vec![partition.clone()])
    };
    let body = |topics| {
        ProduceRequest::default().with_acks(-1).with_timeout_ms(1000).with_topic_data(topics)
    };
    let named = cluster.send(1, key::PRODUCE, 9, &body(vec![by(TOPIC, 0), by("nothing", 0)]));
    let numbered =
        cluster.send(1, key::PRODUCE, 13, &body(vec![by("", TOPIC_ID.as_u128()), by("", 99)]));
    cluster.run_until_idle();
    let errors = |cluster: &Cluster, sent| -> Vec<i16> {
        let response: ProduceResponse = cluster.answer(sent).expect("answered");
        response.responses.iter().map(|topic| topic.partition_responses[0].error_code).collect()
    };
    assert_eq!(errors(&cluster, named), [0, ErrorCode::UnknownTopicOrPartition.code()]);
    assert_eq!(errors(&cluster, numbered), [0, ErrorCode::UnknownTopicId.code()]);
}

#[test]
fn invalid_batches_are_rejected_with_kafkas_error_codes() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create(
        TOPIC,
        TOPIC_ID,
        &[1],
        &[("max.message.bytes", "200"), ("min.insync.replicas", "1")],
    );
    let refused = |cluster: &mut Cluster, records: bytes::Bytes| {
        let sent = cluster.produce_records(1, -1, records, 1000);
        cluster.run_until_idle();
        cluster.acked(sent).expect("answered").0
    };
    let large = "x".repeat(300);
    let code = refused(&mut cluster, batch(&[&large], None));
    assert_eq!(code, ErrorCode::MessageTooLarge.code());
    let mut corrupt = batch(&["a"], None).to_vec();
    *corrupt.last_mut().expect("bytes") ^= 1;
    assert_eq!(refused(&mut cluster, corrupt.into()), ErrorCode::CorruptMessage.code());
    let cut = batch(&["a"], None).slice(..40);
    assert_eq!(refused(&mut cluster, cut), ErrorCode::InvalidRecord.code(), "as in Kafka");
    let two = [batch(&["a"], None), batch(&["b"], None)].concat();
    assert_eq!(refused(&mut cluster, two.into()), ErrorCode::InvalidRecord.code());
    let sent = cluster.send(
        1,
        key::PRODUCE,
        13,
        &ProduceRequest::default().with_acks(7).with_topic_data(vec![
            TopicProduceData::default()
                .with_topic_id(TOPIC_ID)
                .with_partition_data(vec![PartitionProduceData::default()]),
        ]),
    );
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), Some((ErrorCode::InvalidRequiredAcks.code(), -1)));
    assert_eq!(cluster.offsets(1).0, 0);
}

/// As in Kafka, which reads a batch only when all of it is there.
#[test]
fn bytes_behind_a_batch_are_ignored() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create_topic(&[1], 1);
    let records = [&batch(&["a"], None)[..], &[0; 5]].concat();
    let sent = cluster.produce_records(1, -1, records.into(), 1000);
    cluster.run_until_idle();
    assert_eq!(cluster.acked(sent), Some((OK, 0)));
    assert_eq!(cluster.consume(1), ["a"]);
}

/// A value that is small when compressed and takes long to decompress.
fn large_when_decompressed(value_bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::Zstd);
    builder.append(1_700_000_000_000, None, Some(&vec![0; value_bytes]), &[]);
    builder.build(0, -1)
}

/// Otherwise the quorum, which shares the thread, would wait for the decompression of up to
/// 128 MiB.
#[test]
fn a_batch_that_takes_long_to_validate_is_validated_elsewhere_and_keeps_its_place() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create_topic(&[1], 1);
    cluster.node(1).stall_io = true;
    let large = cluster.produce_records(1, 1, large_when_decompressed(5 << 20), 1000);
    let small = cluster.produce(1, 1, &["small"]);
    cluster.run_until_idle();
    let partition = &cluster.node(1).manager.broker.partitions[&TP];
    let next_offset = partition.log.as_ref().map(log::Log::next_offset);
    assert_eq!(next_offset, Some(0), "nothing is appended before the first batch is validated");
    cluster.node(1).stall_io = false;
    cluster.run_until_idle();
    assert_eq!((cluster.acked(large), cluster.acked(small)), (Some((OK, 0)), Some((OK, 1))));
}

#[test]
fn a_large_batch_is_rejected_for_the_same_reasons_as_a_small_one() {
    let mut cluster = Cluster::new(&[1]);
    cluster.create_topic(&[1], 1);
    let too_large = cluster.produce_records(1, 1, large_when_decompressed(129 << 20), 1000);
    let next = cluster.produce(1, 1, &["next"]);
    cluster.run_until_idle();
    let error = cluster.acked(too_large).map(|(error, _)| error);
    assert_eq!(error, Some(ErrorCode::CorruptMessage.code()));
    assert_eq!(cluster.acked(next), Some((OK, 0)));
}

//! Transactions of both protocol generations on three nodes, with coordinators that fail.

pub(super) mod client;
mod defects;

use wire::api::key;
use wire::error::ErrorCode;
use wire::messages::{ListTransactionsRequest, ListTransactionsResponse, ProduceResponse};

use super::cluster::TestCluster;
use super::create_topic;
use client::{Generation, Producer, committed_offset, read_committed};

const GENERATIONS: [Generation; 2] = [Generation::OneEpoch, Generation::EpochPerTransaction];

fn cluster_with_topic() -> TestCluster {
    let mut cluster = TestCluster::new(3);
    cluster.start_all();
    create_topic(&mut cluster, 1, 2, 3);
    cluster
}

/// A partition and its leader, which is not the producer's coordinator.
fn led_by_another_broker(cluster: &mut TestCluster, producer: &Producer) -> (i32, i32) {
    let coordinator = producer.coordinator(cluster);
    let mut leaders = (0..3).map(|partition| (partition, client::leader_of(cluster, partition)));
    leaders.find(|(_, leader)| *leader != coordinator).expect("each broker leads one")
}

#[test]
fn consumers_read_committed_transactions_only() {
    for generation in GENERATIONS {
        let mut cluster = cluster_with_topic();
        let mut producer = Producer::start(&mut cluster, "pay", generation);
        for (value, commit) in [("a", true), ("b", false), ("c", true)] {
            for partition in 0..2 {
                producer.write(&mut cluster, partition, value);
            }
            producer.end(&mut cluster, commit);
        }
        let mut other = Producer::start(&mut cluster, "other", generation);
        other.write(&mut cluster, 0, "open");
        producer.write(&mut cluster, 0, "d");
        producer.end(&mut cluster, true);
        assert_eq!(read_committed(&mut cluster, 0), ["a", "c"], "{generation:?}: one is open");
        assert_eq!(read_committed(&mut cluster, 1), ["a", "c"], "{generation:?}");
        other.end(&mut cluster, true);
        assert_eq!(read_committed(&mut cluster, 0), ["a", "c", "open", "d"], "{generation:?}");
    }
}

#[test]
fn the_next_transaction_can_begin_when_the_last_one_is_confirmed() {
    let mut cluster = cluster_with_topic();
    let mut producer = Producer::start(&mut cluster, "pay", Generation::OneEpoch);
    producer.write(&mut cluster, 0, "a");
    let coordinator = producer.coordinator(&mut cluster);
    producer.end(&mut cluster, true);
    let body = ListTransactionsRequest::default();
    let listed: ListTransactionsResponse =
        cluster.request(coordinator, key::LIST_TRANSACTIONS, 0, &body);
    assert_eq!(listed.transaction_states[0].transaction_state.as_str(), "CompleteCommit");
}

/// The end marker cannot be written, because the only replica of its partition is down.
#[test]
fn a_commit_is_confirmed_without_its_end_markers() {
    let mut cluster = TestCluster::new(3);
    cluster.start_all();
    create_topic(&mut cluster, 1, 3, 1);
    let mut producer = Producer::start(&mut cluster, "pay", Generation::OneEpoch);
    let (partition, leader) = led_by_another_broker(&mut cluster, &producer);
    producer.write(&mut cluster, partition, "a");
    cluster.kill(leader);
    cluster.run_for(3_000);
    producer.end(&mut cluster, true);
    cluster.start(leader);
    cluster.run_for(3_000);
    assert_eq!(read_committed(&mut cluster, partition), ["a"]);
}

#[test]
fn a_new_producer_fences_the_old_one_and_aborts_its_transaction() {
    for generation in GENERATIONS {
        let mut cluster = cluster_with_topic();
        let mut old = Producer::start(&mut cluster, "pay", generation);
        old.write(&mut cluster, 0, "old");
        let mut new = Producer::start(&mut cluster, "pay", generation);
        let error = old.try_write(&mut cluster, 0, "late");
        assert_eq!(error, Err(ErrorCode::InvalidProducerEpoch), "{generation:?}");
        assert_eq!(
            old.try_end(&mut cluster, true),
            Err(ErrorCode::ProducerFenced),
            "{generation:?}"
        );
        new.write(&mut cluster, 0, "new");
        new.end(&mut cluster, true);
        assert_eq!(read_committed(&mut cluster, 0), ["new"], "{generation:?}");
    }
}

#[test]
fn a_transaction_ends_although_its_coordinator_fails() {
    for generation in GENERATIONS {
        for (round, commit) in [true, false].into_iter().enumerate() {
            let mut cluster = TestCluster::with(3, "highwater.end.txn.wait.max.ms=0\n");
            cluster.start_all();
            create_topic(&mut cluster, 1, 2, 3);
            let mut producer = Producer::start(&mut cluster, "pay", generation);
            producer.write(&mut cluster, 0, "a");
            producer.write(&mut cluster, 1, "a");
            // The outcome is committed, and the markers are on their way.
            producer.end(&mut cluster, commit);
            let coordinator = producer.coordinator(&mut cluster);
            cluster.kill(coordinator);
            cluster.run_for(5_000);
            let expected: &[&str] = if commit { &["a"] } else { &[] };
            for partition in 0..2 {
                assert_eq!(
                    read_committed(&mut cluster, partition),
                    expected,
                    "{generation:?} {round}"
                );
            }
            producer.write(&mut cluster, 0, "b");
            producer.end(&mut cluster, true);
            assert_eq!(read_committed(&mut cluster, 0), [expected, &["b"]].concat());
        }
    }
}

#[test]
fn a_transaction_that_is_open_too_long_is_aborted() {
    let mut cluster =
        TestCluster::with(3, "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000\n");
    cluster.start_all();
    create_topic(&mut cluster, 1, 2, 3);
    let mut producer = Producer::start(&mut cluster, "pay", Generation::OneEpoch);
    producer.write(&mut cluster, 0, "a");
    cluster.run_for(client::TIMEOUT_MS / 2);
    assert_eq!(read_committed(&mut cluster, 0), [""; 0]);
    cluster.run_for(client::TIMEOUT_MS);
    assert_eq!(producer.try_end(&mut cluster, true), Err(ErrorCode::ProducerFenced));
    let mut next = Producer::start(&mut cluster, "pay", Generation::OneEpoch);
    next.write(&mut cluster, 0, "b");
    next.end(&mut cluster, true);
    assert_eq!(read_committed(&mut cluster, 0), ["b"]);
}

fn transactional_ids(cluster: &mut TestCluster) -> usize {
    let body = ListTransactionsRequest::default();
    let list = |node| -> ListTransactionsResponse {
        cluster.request(node, key::LIST_TRANSACTIONS, 0, &body)
    };
    (1..=3).map(list).map(|answer| answer.transaction_states.len()).sum()
}

/// Together they are larger than a batch may be.
#[test]
fn long_transactional_ids_expire() {
    let properties = "transactional.id.expiration.ms=5000\n\
                      transaction.remove.expired.transaction.cleanup.interval.ms=10000\n";
    let mut cluster = TestCluster::with(3, properties);
    cluster.start_all();
    for number in 0..80 {
        let id: &'static str = format!("{number:030000}").leak();
        Producer::start(&mut cluster, id, Generation::OneEpoch);
    }
    assert_eq!(transactional_ids(&mut cluster), 80);
    cluster.run_for(20_000);
    assert_eq!(transactional_ids(&mut cluster), 0);
}

/// Without the check, the late write would begin a transaction that nothing ends (KIP-890).
#[test]
fn a_write_after_the_end_of_its_transaction_is_rejected() {
    let mut cluster = cluster_with_topic();
    let mut producer = Producer::start(&mut cluster, "pay", Generation::OneEpoch);
    producer.write(&mut cluster, 0, "a");
    producer.end(&mut cluster, true);
    cluster.run_for(1_000);
    let late = producer.produce(&mut cluster, 0, "late");
    assert_eq!(late, Err(ErrorCode::InvalidTxnState));
    assert_eq!(read_committed(&mut cluster, 0), ["a"]);
}

/// It is in time, but has to be compressed before it is appended.
#[test]
fn a_write_that_waits_until_its_transaction_has_ended_is_rejected() {
    let mut cluster = TestCluster::with(3, "compression.type=gzip\n");
    cluster.start_all();
    create_topic(&mut cluster, 1, 2, 3);
    let mut producer = Producer::start(&mut cluster, "pay", Generation::OneEpoch);
    producer.write(&mut cluster, 0, "a");
    let leader = client::leader_of(&mut cluster, 0);
    producer.queue_write(&mut cluster, leader, 0, "late");
    producer.send_marker(&mut cluster, leader, 0, producer.epoch);
    let mut other = Producer::start(&mut cluster, "other", Generation::OneEpoch);
    other.write(&mut cluster, 0, "b");
    other.end(&mut cluster, true);
    assert_eq!(read_committed(&mut cluster, 0), ["a", "b"], "no transaction is open");
}

/// Each broker leads two partitions. When the request arrives, only one of them needs a check.
#[test]
fn a_write_is_rejected_if_its_transaction_ends_during_the_check_of_another_partition() {
    let mut cluster = TestCluster::new(3);
    cluster.start_all();
    create_topic(&mut cluster, 1, 6, 3);
    let mut producer = Producer::start(&mut cluster, "pay", Generation::OneEpoch);
    let (partition, leader) = led_by_another_broker(&mut cluster, &producer);
    producer.write(&mut cluster, partition, "a");
    producer.queue_writes(&mut cluster, &[0, 1, 2, 3, 4, 5], "late");
    producer.send_marker(&mut cluster, leader, partition, producer.epoch);
    let mut other = Producer::start(&mut cluster, "other", Generation::OneEpoch);
    other.write(&mut cluster, partition, "b");
    other.end(&mut cluster, true);
    assert_eq!(read_committed(&mut cluster, partition), ["a", "b"], "no transaction is open");
}

/// The coordinator responds when the killed broker has left the ISRs. By then the request's broker
/// leads one more partition, which the coordinator has not added to the transaction.
#[test]
fn a_broker_that_is_elected_during_a_check_appends_nothing_unchecked() {
    for partition in 0..3 {
        let mut cluster = TestCluster::new(3);
        cluster.start_all();
        create_topic(&mut cluster, 1, 3, 3);
        let mut producer = Producer::start(&mut cluster, "pay", Generation::EpochPerTransaction);
        let leader = client::leader_of(&mut cluster, partition);
        cluster.kill(leader);
        producer.queue_writes(&mut cluster, &[0, 1, 2], "aborted");
        cluster.run_for(3_000);
        producer.end(&mut cluster, false);
        producer.write(&mut cluster, partition, "committed");
        producer.end(&mut cluster, true);
        assert_eq!(read_committed(&mut cluster, partition), ["committed"], "{partition}");
    }
}

/// Only one of them would be checked.
#[test]
fn a_request_does_not_write_in_the_transactions_of_two_producers() {
    let mut cluster = cluster_with_topic();
    let start = |id| Producer::start(&mut cluster, id, Generation::EpochPerTransaction);
    let producers = ["one", "two"].map(start);
    let (version, mut body) = producers[0].produce_request(0, "a");
    body.topic_data.extend(producers[1].produce_request(1, "b").1.topic_data);
    let leader = client::leader_of(&mut cluster, 0);
    let answer: ProduceResponse = cluster.request(leader, key::PRODUCE, version, &body);
    for topic in answer.responses {
        let error = topic.partition_responses[0].error_code;
        assert_eq!(error, ErrorCode::InvalidProducerIdMapping.code());
    }
}

/// The log has no state of the producer yet, but each transaction begins with sequence number 0
/// (KIP-890).
#[test]
fn a_transaction_cannot_lack_its_first_record() {
    let mut cluster = cluster_with_topic();
    let mut producer = Producer::start(&mut cluster, "pay", Generation::EpochPerTransaction);
    producer.lose_write(0);
    let second = producer.try_write(&mut cluster, 0, "b");
    assert_eq!(second, Err(ErrorCode::OutOfOrderSequenceNumber));
}

/// The check that this setting turns off also adds the partitions of such clients to the
/// transaction. A producer does not wait for the responses. Each request begins the transaction in
/// a partition, or continues it in one of the request before.
#[test]
fn requests_that_begin_a_transaction_keep_their_order() {
    let mut cluster = TestCluster::new(1);
    cluster.start(1);
    create_topic(&mut cluster, 1, 2, 1);
    let mut producer = Producer::start(&mut cluster, "pay", Generation::EpochPerTransaction);
    for (partitions, value) in [(&[0][..], "a"), (&[0, 1], "b"), (&[1], "c"), (&[0], "d")] {
        producer.queue_writes(&mut cluster, partitions, value);
    }
    cluster.run_for(1_000);
    producer.end(&mut cluster, true);
    assert_eq!(read_committed(&mut cluster, 0), ["a", "b", "d"]);
    assert_eq!(read_committed(&mut cluster, 1), ["b", "c"]);
}

#[test]
fn transactions_work_without_the_verification_of_partitions() {
    let mut cluster = TestCluster::with(3, "transaction.partition.verification.enable=false\n");
    cluster.start_all();
    create_topic(&mut cluster, 1, 2, 3);
    for generation in GENERATIONS {
        let mut producer = Producer::start(&mut cluster, "pay", generation);
        producer.write(&mut cluster, 0, "a");
        producer.end(&mut cluster, true);
    }
    assert_eq!(read_committed(&mut cluster, 0), ["a", "a"]);
}

#[test]
fn a_fenced_producer_cannot_commit_offsets_without_the_verification_of_partitions() {
    let mut cluster = TestCluster::with(3, "transaction.partition.verification.enable=false\n");
    cluster.start_all();
    create_topic(&mut cluster, 1, 2, 3);
    let old = Producer::start(&mut cluster, "copy", Generation::OneEpoch);
    old.commit_offset(&mut cluster, 10);
    Producer::start(&mut cluster, "copy", Generation::OneEpoch);
    let fenced = old.write_offset(&mut cluster, 20);
    assert_eq!(fenced, Err(ErrorCode::InvalidProducerEpoch));
}

/// The marker of the first transaction has the epoch of the second one (KIP-1228).
#[test]
fn a_late_marker_does_not_end_the_next_transaction() {
    let mut cluster = cluster_with_topic();
    let mut producer = Producer::start(&mut cluster, "pay", Generation::EpochPerTransaction);
    producer.write(&mut cluster, 0, "a");
    producer.end(&mut cluster, true);
    producer.write(&mut cluster, 0, "b");
    let leader = client::leader_of(&mut cluster, 0);
    producer.send_marker(&mut cluster, leader, 0, producer.epoch);
    cluster.run_for(1_000);
    assert_eq!(read_committed(&mut cluster, 0), ["a"], "the second transaction is open");
    producer.end(&mut cluster, false);
    assert_eq!(read_committed(&mut cluster, 0), ["a"]);
}

#[test]
fn offsets_in_a_transaction_take_effect_with_it() {
    for generation in GENERATIONS {
        let mut cluster = cluster_with_topic();
        let mut producer = Producer::start(&mut cluster, "copy", generation);
        let mut expected = -1;
        for (offset, commit) in [(10, true), (20, false), (30, true)] {
            producer.write(&mut cluster, 0, "a");
            producer.commit_offset(&mut cluster, offset);
            let open = committed_offset(&mut cluster, true);
            assert_eq!(open, Err(ErrorCode::UnstableOffsetCommit), "{generation:?}");
            assert_eq!(committed_offset(&mut cluster, false), Ok(expected), "{generation:?}");
            // The next coordinator of the group also knows that the transaction is open.
            let coordinator = client::group_coordinator(&mut cluster);
            cluster.kill(coordinator);
            producer.end(&mut cluster, commit);
            cluster.run_for(5_000);
            if commit {
                expected = offset;
            }
            assert_eq!(committed_offset(&mut cluster, true), Ok(expected), "{generation:?}");
            cluster.start(coordinator);
            cluster.run_for(3_000);
        }
    }
}

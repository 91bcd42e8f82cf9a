//! What each seeded defect of transactions changes.

use metadata::image::TopicPartitionId;

use super::client::{self, Generation, Producer, read_committed};
use super::led_by_another_broker;
use crate::node::tests::cluster::TestCluster;
use crate::node::tests::{create_topic, topic_name};

fn cluster_with(defect: &'static str) -> TestCluster {
    // Commits are confirmed while their end markers are under way.
    let mut cluster =
        TestCluster::with(3, format!("{defect}highwater.end.txn.wait.max.ms=0\n").leak());
    cluster.start_all();
    create_topic(&mut cluster, 1, 2, 3);
    cluster
}

/// What a read_committed consumer reads after `act`, without the defect and with it.
fn compare(
    defect: &'static str,
    act: impl Fn(&mut TestCluster, &mut Producer),
) -> [Vec<String>; 2] {
    ["", defect].map(|defect| {
        let mut cluster = cluster_with(defect);
        let mut producer = Producer::start(&mut cluster, "pay", Generation::EpochPerTransaction);
        act(&mut cluster, &mut producer);
        read_committed(&mut cluster, 0)
    })
}

#[test]
fn join_ending_transaction_takes_the_last_transaction_for_the_next_one() {
    let is_first_write = |defect| {
        let mut cluster = cluster_with(defect);
        let mut producer = Producer::start(&mut cluster, "pay", Generation::EpochPerTransaction);
        producer.write(&mut cluster, 0, "a");
        let leader = client::leader_of(&mut cluster, 0);
        let node = cluster.node_mut(leader);
        let topic_id = node.image.topic(&topic_name()).expect("the topic").id;
        let id = TopicPartitionId { topic_id, partition: 0 };
        let replicas = &node.broker.as_ref().expect("a broker").replicas;
        let lacks = |epoch| replicas.lacks_transaction(id, producer.id, epoch);
        (lacks(producer.epoch), lacks(producer.epoch + 1))
    };
    assert_eq!(is_first_write(""), (false, true));
    assert_eq!(is_first_write("highwater.defects=join-ending-transaction\n"), (false, false));
}

#[test]
fn read_open_transactions_returns_their_records() {
    let read = compare("highwater.defects=read-open-transactions\n", |cluster, producer| {
        producer.write(cluster, 0, "open");
    });
    assert_eq!(read, [vec![], vec!["open"]]);
}

#[test]
fn aborts_not_listed_shows_aborted_records() {
    let read = compare("highwater.defects=aborts-not-listed\n", |cluster, producer| {
        producer.write(cluster, 0, "aborted");
        producer.end(cluster, false);
        cluster.run_for(1_000);
    });
    assert_eq!(read, [vec![], vec!["aborted"]]);
}

#[test]
fn end_marker_before_isr_does_not_wait_for_the_disks() {
    let responses = |defect| {
        let mut cluster = cluster_with(defect);
        let mut producer = Producer::start(&mut cluster, "pay", Generation::EpochPerTransaction);
        producer.write(&mut cluster, 0, "a");
        let leader = client::leader_of(&mut cluster, 0);
        cluster.stall_disks();
        producer.send_marker(&mut cluster, leader, 0, producer.epoch + 1);
        cluster.unread_responses()
    };
    assert_eq!(responses("log.flush.interval.messages=1\n"), 0);
    let defect = "log.flush.interval.messages=1\nhighwater.defects=end-marker-before-isr\n";
    assert_eq!(responses(defect), 1);
}

#[test]
fn forget_decided_outcomes_leaves_a_transaction_open() {
    let read = |defect| {
        let mut cluster = cluster_with(defect);
        let mut producer = Producer::start(&mut cluster, "pay", Generation::EpochPerTransaction);
        let coordinator = producer.coordinator(&mut cluster);
        let (partition, leader) = led_by_another_broker(&mut cluster, &producer);
        producer.write(&mut cluster, partition, "a");
        // The outcome is decided, and the partition's leader cannot get its marker.
        cluster.kill(leader);
        producer.end(&mut cluster, true);
        cluster.kill(coordinator);
        cluster.start(leader);
        cluster.start(coordinator);
        cluster.run_for(5_000);
        read_committed(&mut cluster, partition)
    };
    assert_eq!(read(""), ["a"]);
    assert_eq!(read("highwater.defects=forget-decided-outcomes\n"), [""; 0]);
}

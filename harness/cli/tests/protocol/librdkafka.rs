//! Consumers of librdkafka with `group.protocol=consumer` (KIP-848), and groups that change to it.

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::fixture::eventually;
use crate::requests::create_topic;
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::Message;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use std::collections::BTreeSet;
use std::time::Duration;
use wire::api::key;
use wire::messages as m;

const PARTITIONS: i32 = 4;
const POLL: Duration = Duration::from_millis(20);
const PROPERTIES: [&str; 4] = [
    "broker.session.timeout.ms=30000",
    "replica.lag.time.max.ms=30000",
    "group.consumer.heartbeat.interval.ms=200",
    "group.consumer.assignment.interval.ms=100",
];

struct Member {
    consumer: BaseConsumer,
    read: BTreeSet<Vec<u8>>,
}

impl Member {
    /// `topic`: a name, or a regular expression that begins with `^`. `protocol`: `classic` or
    /// `consumer`.
    fn new(cluster: &Cluster, topic: &str, protocol: &str) -> Member {
        let consumer: BaseConsumer = ClientConfig::new()
            .set("bootstrap.servers", &cluster.bootstrap)
            .set("group.id", "readers")
            .set("group.protocol", protocol)
            .set("auto.offset.reset", "earliest")
            .set("enable.auto.commit", "false")
            .set("topic.metadata.refresh.interval.ms", "500")
            .create()
            .expect("a consumer");
        consumer.subscribe(&[topic]).expect("a subscription");
        Member { consumer, read: BTreeSet::new() }
    }

    fn poll(&mut self) {
        if let Some(polled) = self.consumer.poll(POLL) {
            let message = polled.expect("a record");
            self.read.insert(message.payload().expect("a value").to_vec());
        }
    }

    fn partitions(&self) -> usize {
        self.consumer.assignment().expect("the assignment").count()
    }
}

fn create(cluster: &Cluster, name: &str) {
    let mut body = create_topic(name, 3);
    body.topics[0].num_partitions = PARTITIONS;
    let created: m::CreateTopicsResponse =
        Connection::to(cluster.nodes["n1"].broker_port).ask(key::CREATE_TOPICS, 7, &body);
    assert_eq!(created.topics[0].error_code, 0, "{created:?}");
}

fn write(cluster: &Cluster, topic: &str, values: std::ops::Range<u32>) {
    let producer: BaseProducer = ClientConfig::new()
        .set("bootstrap.servers", &cluster.bootstrap)
        .create()
        .expect("a producer");
    for value in values {
        let (value, partition) = (value.to_string(), (value % PARTITIONS.cast_unsigned()) as i32);
        let record = BaseRecord::<(), _>::to(topic).payload(&value).partition(partition);
        producer.send(record).expect("room in the queue");
    }
    producer.flush(Duration::from_secs(60)).expect("all records acknowledged");
}

#[test]
fn members_divide_the_partitions_and_continue_at_the_committed_offsets() {
    let cluster = Cluster::up(&PROPERTIES);
    create(&cluster, "orders");
    write(&cluster, "orders", 0..100);
    let mut first = Member::new(&cluster, "orders", "consumer");
    eventually("the first member has read all records", || {
        first.poll();
        (first.read.len() == 100).then_some(())
    });
    first.consumer.commit_consumer_state(CommitMode::Sync).expect("committed offsets");
    let mut two = Member::new(&cluster, "^ord.*", "consumer");
    eventually("each member has half of the partitions", || {
        first.poll();
        two.poll();
        (first.partitions() == 2 && two.partitions() == 2).then_some(())
    });
    write(&cluster, "orders", 100..200);
    eventually("both have read the new records", || {
        first.poll();
        two.poll();
        (first.read.len() + two.read.len() >= 200).then_some(())
    });
    assert!(first.read.is_disjoint(&two.read), "the second member began at the committed offsets");
    drop(first);
    eventually("the second member has all partitions", || {
        two.poll();
        (two.partitions() == 4).then_some(())
    });
    cluster.assert_alive();
}

#[test]
fn a_group_changes_its_protocol_with_its_consumers() {
    let cluster = Cluster::up(&PROPERTIES);
    create(&cluster, "orders");
    write(&cluster, "orders", 0..100);
    let mut old = Member::new(&cluster, "orders", "classic");
    eventually("the classic member has read all records", || {
        old.poll();
        (old.read.len() == 100).then_some(())
    });
    old.consumer.commit_consumer_state(CommitMode::Sync).expect("committed offsets");
    let mut new = Member::new(&cluster, "orders", "consumer");
    eventually("each member has half of the partitions", || {
        old.poll();
        new.poll();
        (old.partitions() == 2 && new.partitions() == 2).then_some(())
    });
    write(&cluster, "orders", 100..200);
    eventually("both have read the new records", || {
        old.poll();
        new.poll();
        (old.read.len() + new.read.len() >= 200).then_some(())
    });
    assert!(old.read.is_disjoint(&new.read), "the new member began at the committed offsets");
    drop(new);
    eventually("the classic member has all partitions", || {
        old.poll();
        (old.partitions() == 4).then_some(())
    });
    cluster.assert_alive();
}

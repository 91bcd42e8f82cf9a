//! A run with kills on a cluster that others use too: what the run did not create stays as it was.

use crate::fixture::new_topic;
use crate::local_ssh;
use crate::sandbox::{KAFKA, LONG_LIMITS, Sandbox, kafka, read_json, sequential};
use crate::supervised::{Software, Supervised, segments};
use crate::verdict::Verdict;
use admin::BrokerSetting;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::{Header, Message, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Offset, TopicPartitionList};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Timeout of a single call of the client library.
const CALL: Duration = Duration::from_secs(120);
const GROUP: &str = "billing";
const PARTITIONS: i32 = 2;
/// A busy machine alone may delay a record for so long.
const DELAY_MS_MAX: i64 = 5_000;
/// After a fault, clients need some time to find the next leader.
const RECONNECT_MS: i64 = 10_000;
/// Written before the run, and during it.
const ORDERS: &str = "orders";
const PAYMENTS: &str = "payments";

const PLAN: &str = r#"
schema = 1
name = "kills"
[topic]
partitions = 3
[workload]
name = "groups"
consumers = 2
rate = "200/s"
record_bytes = "256B"
[time]
baseline = "2s"
run = "3s"
"#;
const KILLS: [(&str, &str); 3] = [
    (r#""kill", on = "leader""#, BRIEFLY),
    (r#""kill", on = "follower""#, BRIEFLY),
    (r#""kill", on = "leader""#, BRIEFLY),
];
const BRIEFLY: &str = r#"wait = "time", for = "500ms""#;

#[test]
fn bundled() {
    others_notice_only_the_kills(Software::Bundled, Sandbox::new());
}

#[test]
fn apache_kafka() {
    if kafka().is_some() {
        let home = std::env::var_os("HIGHWATER_KAFKA_HOME").expect("it is set");
        others_notice_only_the_kills(Software::Kafka(home.into()), Sandbox::on(KAFKA));
    }
}

fn others_notice_only_the_kills(software: Software, mut sandbox: Sandbox) {
    local_ssh::install(&mut sandbox);
    let cluster = Supervised::local(software, &[]);
    let others = Others { cluster: &cluster };
    others.create_topics();
    others.write_orders();
    others.commit_offsets();
    cluster.wait_until_in_sync();
    let before = others.state();

    let plan = format!("{PLAN}{}{}", sequential(&KILLS), cluster.target("kafka-{id}", ""));
    let has_ended = AtomicBool::new(false);
    let (output, sent_ms, read_ms) = std::thread::scope(|scope| {
        let payments = scope.spawn(|| others.write_payments(&has_ended));
        let reader = scope.spawn(|| others.follow_payments(&has_ended));
        let output = sandbox.output_of_plan(&plan, &LONG_LIMITS);
        has_ended.store(true, Ordering::Relaxed);
        let sent = payments.join().expect("the producer does not panic");
        (output, sent, reader.join().expect("the consumer does not panic"))
    });
    let (sent, ended_ms) = (sent_ms.len() as u64, now_ms());
    // What was not read until the end is as late as if it had been read then.
    let read_ms = read_ms.into_iter().chain(std::iter::repeat(ended_ms));
    let payments: Vec<(i64, i64)> = sent_ms.into_iter().zip(read_ms).collect();
    let verdict = Verdict(output.code(0).json());
    verdict.assert_held();
    for kill in verdict.faults() {
        let output = kill.last("command_confirmed")["output"].to_string();
        assert!(output.contains("has ended"), "{output}");
    }
    let run = read_json(&sandbox.latest("kills").join("run.json"));
    assert_only_faults_delay(&verdict, run["started_wall_ms"].as_i64(), &payments);

    cluster.wait_until_in_sync();
    let after = others.state();
    for (path, content) in &before.segments {
        let is_same = after.segments.get(path) == Some(content);
        assert!(is_same, "{} has changed", path.display());
    }
    assert_eq!(before.segments.len(), after.segments.len());
    assert_eq!(before.described, after.described);
    let expected: Vec<String> = (0..sent).map(|number| number.to_string()).collect();
    // Each waits for the one before, which takes half a second if other work keeps both cores busy.
    assert!(sent > 20, "the producer was busy during the run: {sent}");
    assert!(others.read_payments(sent) == expected, "each payment is there once, in order");
    sandbox.assert_nothing_left();
}

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as i64
}

/// A consumer may be behind only during a fault, or shortly after it. `payments`: when each was
/// sent and read, in milliseconds since 1970.
#[track_caller]
fn assert_only_faults_delay(verdict: &Verdict, started_ms: Option<i64>, payments: &[(i64, i64)]) {
    let started_ms = started_ms.expect("a time");
    let faults = verdict.0["faults"].as_array().expect("faults").iter();
    let faults: Vec<(i64, i64)> = faults
        .map(|fault| ["asked_ms", "cleared_ms"].map(|at| fault[at].as_i64().expect("a time")))
        .map(|[from, to]| (started_ms + from, started_ms + to + RECONNECT_MS))
        .collect();
    for (number, (sent, read)) in payments.iter().enumerate() {
        let is_explained = faults.iter().any(|(from, to)| from <= read && sent <= to);
        let delay_ms = read - sent;
        assert!(
            delay_ms <= DELAY_MS_MAX || is_explained,
            "payment {number} was read after {delay_ms} ms, without a fault: {faults:?}"
        );
    }
}

struct State {
    described: Described,
    /// The content of every segment of [`ORDERS`] on every broker.
    segments: BTreeMap<PathBuf, Vec<u8>>,
}

#[derive(Debug, PartialEq)]
struct Described {
    /// The id of each topic, and the replicas of its partitions.
    topics: BTreeMap<String, (String, Vec<Vec<i32>>)>,
    topic_settings: BTreeMap<String, BTreeMap<String, String>>,
    broker_settings: Vec<BTreeMap<String, BrokerSetting>>,
    groups: BTreeSet<String>,
    /// Partition, offset and metadata.
    committed: Vec<(i32, Offset, String)>,
}

/// The clients of others.
struct Others<'a> {
    cluster: &'a Supervised,
}

impl Others<'_> {
    fn config(&self) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", self.cluster.bootstrap());
        config.set("enable.idempotence", "true").set("reconnect.backoff.max.ms", "200");
        config.set("group.id", GROUP).set("enable.auto.commit", "false");
        config.set_log_level(rdkafka::config::RDKafkaLogLevel::Critical);
        config
    }

    fn consumer(&self) -> BaseConsumer {
        self.config().create().expect("a consumer")
    }

    fn create_topics(&self) {
        let settings = [("min.insync.replicas", "2"), ("retention.ms", "86400000")];
        for (name, partitions) in [(ORDERS, PARTITIONS as u32), (PAYMENTS, 1)] {
            let topic = new_topic(name, partitions, 3, &settings);
            self.cluster.admin().create_topic(&topic).expect("created");
        }
        self.cluster.wait_until_in_sync();
    }

    fn write_orders(&self) {
        let producer: BaseProducer = self.config().create().expect("a producer");
        for number in 0..500 {
            let (key, value) = (format!("customer {}", number % 7), "pears ".repeat(number % 50));
            let headers = OwnedHeaders::new().insert(Header { key: "trace", value: Some(&key) });
            let record = BaseRecord::to(ORDERS)
                .partition(number as i32 % PARTITIONS)
                .key(&key)
                .payload(&value)
                .headers(headers);
            producer.send(record).map_err(|(error, _)| error).expect("the queue has room");
        }
        producer.flush(CALL).expect("every record is acknowledged");
    }

    fn orders(&self, offset: impl Fn(i32) -> Offset) -> TopicPartitionList {
        let mut list = TopicPartitionList::new();
        for partition in 0..PARTITIONS {
            list.add_partition_offset(ORDERS, partition, offset(partition)).expect("an offset");
        }
        list
    }

    fn commit_offsets(&self) {
        let offsets = self.orders(|partition| Offset::Offset(100 + i64::from(partition)));
        self.consumer().commit(&offsets, CommitMode::Sync).expect("committed");
    }

    /// Sends one payment after the other until the run has ended, and returns when each was
    /// acknowledged.
    fn write_payments(&self, has_ended: &AtomicBool) -> Vec<i64> {
        let mut config = self.config();
        let producer: BaseProducer =
            config.set("message.timeout.ms", "600000").create().expect("a producer");
        let mut sent_ms = Vec::new();
        while !has_ended.load(Ordering::Relaxed) {
            let number = sent_ms.len().to_string();
            let record: BaseRecord<'_, str, str> =
                BaseRecord::to(PAYMENTS).payload(number.as_str());
            producer.send(record).map_err(|(error, _)| error).expect("the queue has room");
            producer.flush(CALL).expect("it is acknowledged");
            sent_ms.push(now_ms());
        }
        sent_ms
    }

    /// Reads from the first payment on.
    fn payments(&self) -> BaseConsumer {
        let consumer = self.consumer();
        let mut list = TopicPartitionList::new();
        list.add_partition_offset(PAYMENTS, 0, Offset::Beginning).expect("an offset");
        consumer.assign(&list).expect("assigned");
        consumer
    }

    /// Reads payments until the run has ended, and returns when each was there.
    fn follow_payments(&self, has_ended: &AtomicBool) -> Vec<i64> {
        let consumer = self.payments();
        let mut read_ms = Vec::new();
        while !has_ended.load(Ordering::Relaxed) {
            // Errors are those of brokers that were killed.
            if let Some(Ok(_)) = consumer.poll(Duration::from_millis(100)) {
                read_ms.push(now_ms());
            }
        }
        read_ms
    }

    fn read_payments(&self, count: u64) -> Vec<String> {
        let consumer = self.payments();
        let (_, end) = consumer.fetch_watermarks(PAYMENTS, 0, CALL).expect("offsets");
        assert_eq!(end as u64, count);
        let read = (0..count).map(|_| {
            let message = consumer.poll(CALL).expect("a record").expect("no error");
            String::from_utf8_lossy(message.payload().unwrap_or_default()).into_owned()
        });
        read.collect()
    }

    fn state(&self) -> State {
        let mut admin = self.cluster.admin();
        let topics = admin.cluster(None).expect("the topics").topics;
        let setting = |topic: &admin::Topic| {
            let settings = self.cluster.admin().topic_settings(&topic.name).expect("settings");
            (topic.name.clone(), settings)
        };
        let topic_settings = topics.iter().map(setting).collect();
        let topic = |topic: &admin::Topic| {
            let replicas =
                topic.partitions.iter().map(|partition| partition.replicas.clone()).collect();
            (topic.name.clone(), (topic.id.to_string(), replicas))
        };
        let topics = topics.iter().map(topic).collect();
        let broker_settings =
            (1..=3).map(|id| admin.broker_settings(id).expect("settings")).collect();
        let consumer = self.consumer();
        let groups = consumer.fetch_group_list(None, CALL).expect("the groups");
        let groups = groups.groups().iter().map(|group| group.name().to_string()).collect();
        let committed = consumer.committed_offsets(self.orders(|_| Offset::Invalid), CALL);
        let committed = committed.expect("offsets");
        let committed = committed
            .elements()
            .iter()
            .map(|element| (element.partition(), element.offset(), element.metadata().to_string()))
            .collect();
        let directories = (1..=3).flat_map(|id| {
            let data = self.cluster.node(id).join("data");
            (0..PARTITIONS).map(move |partition| data.join(format!("{ORDERS}-{partition}")))
        });
        let segments = directories.flat_map(|directory| segments(&directory)).collect();
        let described = Described { topics, topic_settings, broker_settings, groups, committed };
        State { described, segments }
    }
}

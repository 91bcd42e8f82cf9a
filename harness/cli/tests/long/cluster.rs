//! `highwater cluster` with real clients: librdkafka producers, a subscribed consumer group, and
//! metadata, while brokers are terminated and restarted.

use crate::fixture::new_topic;
use crate::sandbox::{self, Running, Sandbox, read, state, wait_for};
use rdkafka::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::{BorrowedMessage, DeliveryResult, Message};
use rdkafka::metadata::MetadataPartition;
use rdkafka::producer::{BaseRecord, Producer, ProducerContext, ThreadedProducer};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const COULD_NOT_RUN: i32 = 3;
/// How long one poll of a consumer waits.
const POLL: Duration = Duration::from_millis(50);
/// Timeout of a single call of the client library.
const CALL: Duration = Duration::from_secs(60);

/// A cluster that runs until the end of its test.
struct RunningCluster {
    sandbox: Sandbox,
    bootstrap: String,
    nodes: BTreeMap<String, u32>,
}

fn up(args: &[&str]) -> RunningCluster {
    let sandbox = Sandbox::new();
    let state = sandbox.run(["cluster", "up", "--json"].iter().chain(args)).code(0).json();
    assert_eq!(state["schema"], "highwater/cluster/1");
    let bootstrap = state["bootstrap"].as_str().expect("addresses").to_string();
    let nodes = state["nodes"].as_object().expect("nodes");
    let pid = |node: &Value| node["process"]["pid"].as_u64().expect("a pid") as u32;
    let nodes = nodes.iter().map(|(name, node)| (name.clone(), pid(node))).collect();
    RunningCluster { sandbox, bootstrap, nodes }
}

impl RunningCluster {
    fn admin(&self) -> admin::Admin {
        admin::Admin::plaintext(&self.bootstrap, Duration::from_secs(5))
    }

    /// Creates a topic with three replicas and waits until every partition has a leader and a full
    /// ISR.
    fn topic(&self, name: &str, partitions: u32) {
        let new = new_topic(name, partitions, 3, &[("min.insync.replicas", "2")]);
        self.admin().create_topic(&new).expect("the topic can be created");
        self.wait_until_in_sync(name);
    }

    fn partitions(&self, topic: &str) -> Result<Vec<admin::Partition>, String> {
        let topics = self.admin().topics(&[topic]).map_err(|error| error.to_string())?;
        let topic = topics.into_iter().next().ok_or("it is not in the metadata")?;
        Ok(topic.partitions)
    }

    fn wait_until_in_sync(&self, topic: &str) {
        wait_for("every replica is in sync", || {
            let partitions = self.partitions(topic)?;
            let is_full = |p: &admin::Partition| p.leader > 0 && p.isr.len() == p.replicas.len();
            if !partitions.is_empty() && partitions.iter().all(is_full) {
                Ok(())
            } else {
                Err(format!("{partitions:?}"))
            }
        });
    }

    fn config(&self, pairs: &[(&str, &str)]) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &self.bootstrap).set("reconnect.backoff.max.ms", "200");
        pairs.iter().for_each(|(name, value)| {
            config.set(*name, *value);
        });
        config
    }

    fn producer(&self) -> Load {
        let pairs = [("acks", "all"), ("enable.idempotence", "true"), ("linger.ms", "2")];
        let acks = Acks::default();
        let producer = self.config(&pairs).create_with_context(acks.clone()).expect("a producer");
        Load { producer, acks, sent: 0 }
    }

    /// A member of a group. It begins at the start of a partition for which the group has committed
    /// nothing.
    fn member(&self, group: &str, topic: &str) -> BaseConsumer {
        let pairs = [
            ("group.id", group),
            ("enable.auto.commit", "false"),
            ("auto.offset.reset", "earliest"),
            ("session.timeout.ms", "6000"),
            ("heartbeat.interval.ms", "300"),
        ];
        let member: BaseConsumer = self.config(&pairs).create().expect("a consumer");
        member.subscribe(&[topic]).expect("subscribing sends no request");
        member
    }

    fn stop(&self, pid: u32) {
        sandbox::signal(pid, Signal::TERM);
        wait_for("the broker exits after SIGTERM", || match state(pid) {
            None | Some('Z') => Ok(()),
            Some(state) => Err(format!("it is in state {state}")),
        });
    }

    /// Restarts a broker as a child process of this test.
    fn restart(&self, node: &str) -> Running {
        let config = self.sandbox.path(format!("store/.cluster/{node}/server.properties"));
        self.sandbox.start(["broker", "--config", config.to_str().expect("a path of ASCII")])
    }

    fn down(self) {
        let down = self.sandbox.run(["cluster", "down"]).code(0);
        assert_eq!(down.err, "", "every node exited after SIGTERM");
        self.sandbox.assert_nothing_left();
    }
}

/// The outcome of each send.
#[derive(Clone, Default)]
struct Acks(Arc<Mutex<Outcomes>>);

#[derive(Default)]
struct Outcomes {
    /// Partition and offset of each record that was acknowledged, by its key.
    ok: BTreeMap<u64, (i32, i64)>,
    failed: Vec<String>,
}

impl ClientContext for Acks {}

impl ProducerContext for Acks {
    type DeliveryOpaque = Box<u64>;

    fn delivery(&self, result: &DeliveryResult<'_>, key: Box<u64>) {
        let mut outcomes = self.0.lock().expect("callbacks do not panic");
        match result {
            Ok(message) => {
                outcomes.ok.insert(*key, (message.partition(), message.offset()));
            }
            Err((error, _)) => outcomes.failed.push(format!("{key}: {error}")),
        }
    }
}

/// A producer of numbered records, which go to the partitions in turn.
struct Load {
    producer: ThreadedProducer<Acks>,
    acks: Acks,
    sent: u64,
}

impl Load {
    fn send(&mut self, topic: &str, partitions: u64) {
        let (key, payload) = (self.sent.to_string(), [b'x'; 100]);
        let record = BaseRecord::with_opaque_to(topic, Box::new(self.sent))
            .partition((self.sent % partitions) as i32)
            .key(&key)
            .payload(&payload);
        self.producer.send(record).map_err(|(error, _)| error).expect("the queue has room");
        self.sent += 1;
    }

    /// Sends until 200 sends are in flight.
    fn keep_busy(&mut self, topic: &str, partitions: u64) {
        while self.producer.in_flight_count() < 200 {
            self.send(topic, partitions);
        }
    }

    fn acknowledged(&self) -> usize {
        self.acks.0.lock().expect("callbacks do not panic").ok.len()
    }

    /// Waits until every send is acknowledged. None may fail.
    fn finish(self) -> BTreeMap<u64, (i32, i64)> {
        self.producer.flush(CALL).expect("every send gets a response");
        let mut outcomes = self.acks.0.lock().expect("callbacks do not panic");
        assert!(outcomes.failed.is_empty(), "{:?}", outcomes.failed);
        let ok = std::mem::take(&mut outcomes.ok);
        assert_eq!(ok.len() as u64, self.sent);
        ok
    }
}

fn key_of(message: &BorrowedMessage<'_>) -> u64 {
    let key = std::str::from_utf8(message.key().expect("a key")).expect("text");
    key.parse().expect("a number")
}

/// The partitions that are assigned to a member.
fn assigned(member: &BaseConsumer) -> BTreeSet<i32> {
    let assignment = member.assignment().expect("the library knows it");
    assignment.elements().iter().map(|element| element.partition()).collect()
}

/// The offsets that the group has committed, by partition. The list of the client library must be
/// dropped before the member.
fn committed(member: &BaseConsumer) -> Vec<i64> {
    let list = member.committed(CALL).expect("committed offsets");
    list.elements().iter().filter_map(|element| element.offset().to_raw()).collect()
}

/// Polls all members in turn until `done`, and adds the records to `read`. A record that is read
/// twice is an error.
fn poll_until(
    what: &str,
    members: &[&BaseConsumer],
    read: &mut BTreeMap<u64, (i32, i64)>,
    done: impl Fn(&BTreeMap<u64, (i32, i64)>) -> bool,
) {
    wait_for(what, || {
        let mut problem = String::new();
        for member in members {
            // Until no record is buffered. Errors are retriable: another broker takes over from the
            // terminated one.
            while let Some(polled) = member.poll(POLL) {
                match polled {
                    Ok(message) => {
                        let position = (message.partition(), message.offset());
                        let before = read.insert(key_of(&message), position);
                        assert_eq!(before, None, "record {} was read twice", key_of(&message));
                    }
                    Err(error) => problem = error.to_string(),
                }
            }
        }
        if done(read) { Ok(()) } else { Err(format!("{} records read; {problem}", read.len())) }
    });
}

#[test]
fn a_cluster_is_started_described_and_stopped() {
    let cluster = up(&["--nodes", "3"]);
    assert_eq!(cluster.bootstrap.split(',').count(), 3, "{}", cluster.bootstrap);
    assert_eq!(cluster.nodes.len(), 3);
    let sandbox = &cluster.sandbox;
    assert_eq!(sandbox.processes().len(), 3, "{:?}", sandbox.processes());

    let second = sandbox.run(["cluster", "up"]).code(COULD_NOT_RUN);
    second.stderr_contains(&[
        "a cluster is up",
        "highwater cluster status",
        "highwater cluster down",
    ]);
    assert_eq!(sandbox.processes().len(), 3, "no further process was started");
    // The cluster is meant to keep running, so doctor does not report it.
    assert!(sandbox.run(["doctor", "--clean"]).code(0).out.contains("nothing was left behind"));

    cluster.topic("events", 4);
    let status = sandbox.run(["cluster", "status"]).code(0).out;
    assert!(status.contains(&cluster.bootstrap) && status.contains("quorum leader"), "{status}");
    for (node, pid) in &cluster.nodes {
        let line = status.lines().find(|line| line.starts_with(node.as_str()));
        let line = line.unwrap_or_else(|| panic!("{node} is not in\n{status}"));
        assert!(line.contains("up") && line.contains(&pid.to_string()), "{line}");
    }
    for partition in 0..4 {
        assert!(status.contains(&format!("events-{partition} leader ")), "{status}");
    }
    let state = sandbox.run(["cluster", "status", "--json"]).code(0).json();
    assert_eq!(state["topics"][0]["name"], "events");
    assert_eq!(state["quorum"]["voters"].as_array().map(Vec::len), Some(3));

    let store = sandbox.path("store/.cluster");
    sandbox.run(["cluster", "down"]).code(0);
    assert!(!store.exists(), "its data is deleted");
    sandbox.assert_nothing_left();
    sandbox.run(["cluster", "status"]).code(COULD_NOT_RUN).stderr_contains(&["no cluster is up"]);
}

#[test]
fn a_cluster_can_have_dedicated_controllers_and_further_properties() {
    let property = ["--property", "num.partitions=5"];
    let cluster = up(&[&["--nodes", "1", "--controllers", "1"][..], &property].concat());
    let names: Vec<&str> = cluster.nodes.keys().map(String::as_str).collect();
    assert_eq!(names, ["c1", "n1"]);
    let written = read(&cluster.sandbox.path("store/.cluster/n1/server.properties"));
    assert!(written.contains("process.roles=broker\n") && written.contains("num.partitions=5\n"));
    cluster.down();
}

#[test]
fn a_client_lists_brokers_partitions_and_offsets() {
    let cluster = up(&["--nodes", "3"]);
    cluster.topic("events", 6);
    let client: BaseConsumer = cluster.config(&[]).create().expect("a client");
    // The broker that responds may have old metadata, and a slow replica may have left the ISR for
    // a while.
    let metadata =
        wait_for("the metadata has six partitions with full ISRs and three leaders", || {
            let metadata = client.fetch_metadata(None, CALL).map_err(|error| error.to_string())?;
            let topics = metadata.topics().iter().filter(|topic| topic.name() == "events");
            let partitions: Vec<_> = topics.flat_map(|topic| topic.partitions()).collect();
            let leaders: BTreeSet<i32> = partitions.iter().map(|p| p.leader()).collect();
            let is_full = partitions.len() == 6
                && partitions.iter().all(|p| {
                    let (replicas, isr) = (p.replicas(), p.isr());
                    p.error().is_none() && replicas.len() == 3 && isr.len() == 3
                });
            if is_full && leaders.len() == 3 && !leaders.contains(&-1) {
                return Ok(metadata);
            }
            let state =
                |p: &&MetadataPartition| format!("{}: {} {:?}", p.id(), p.leader(), p.isr());
            Err(partitions.iter().map(state).collect::<Vec<_>>().join("; "))
        });
    assert_eq!(metadata.brokers().len(), 3);
    let addresses: BTreeSet<String> =
        metadata.brokers().iter().map(|b| format!("{}:{}", b.host(), b.port())).collect();
    assert_eq!(addresses, cluster.bootstrap.split(',').map(String::from).collect());
    // The leader may be the last broker to get the new metadata.
    let bounds = wait_for("the leader returns its offsets", || {
        client.fetch_watermarks("events", 0, CALL).map_err(|error| error.to_string())
    });
    assert_eq!(bounds, (0, 0), "the log is empty");
    cluster.down();
}

#[test]
fn a_group_rebalances_and_resumes_at_its_committed_offsets() {
    const PARTITIONS: u64 = 6;
    let cluster = up(&["--nodes", "3"]);
    cluster.topic("events", PARTITIONS as u32);
    let mut load = cluster.producer();
    let mut read = BTreeMap::new();

    let first = cluster.member("shared", "events");
    poll_until("one member has all partitions", &[&first], &mut read, |_| {
        assigned(&first).len() == 6
    });
    let second = cluster.member("shared", "events");
    poll_until("two members have half each", &[&first, &second], &mut read, |_| {
        let (one, two) = (assigned(&first), assigned(&second));
        one.len() == 3 && two.len() == 3 && one.is_disjoint(&two)
    });
    (0..600).for_each(|_| load.send("events", PARTITIONS));
    poll_until("600 records are read", &[&first, &second], &mut read, |read| read.len() == 600);
    for member in [&first, &second] {
        member.commit_consumer_state(CommitMode::Sync).expect("positions are committed");
    }

    // When one member leaves, the other gets all partitions, and continues at the offsets that both
    // have committed.
    drop(second);
    poll_until("one member has all partitions again", &[&first], &mut read, |_| {
        assigned(&first).len() == 6
    });
    (0..60).for_each(|_| load.send("events", PARTITIONS));
    poll_until("60 new records are read", &[&first], &mut read, |read| read.len() == 660);
    first.commit_consumer_state(CommitMode::Sync).expect("positions are committed");
    drop(first);

    // A rolling restart moves the group to another coordinator at least once.
    let mut restarted = Vec::new();
    for (node, pid) in &cluster.nodes {
        cluster.stop(*pid);
        restarted.push(cluster.restart(node));
        cluster.wait_until_in_sync("events");
        cluster.wait_until_in_sync("__consumer_offsets");
    }
    (0..60).for_each(|_| load.send("events", PARTITIONS));
    let third = cluster.member("shared", "events");
    poll_until("60 new records are read, and no others", &[&third], &mut read, |read| {
        read.len() == 720
    });
    assert_eq!(
        committed(&third),
        [110; PARTITIONS as usize],
        "the offsets after the records that were read before"
    );
    drop(third);
    assert_eq!(
        load.finish(),
        read,
        "each record was read once, at the offset that was acknowledged"
    );
    for mut broker in restarted {
        broker.signal(Signal::TERM);
        broker.wait().code(0);
    }
    cluster.down();
}

#[test]
fn a_terminated_broker_hands_over_its_leadership_first() {
    const PARTITIONS: u64 = 6;
    let cluster = up(&["--nodes", "3"]);
    cluster.topic("events", PARTITIONS as u32);
    let mut load = cluster.producer();
    let leader = cluster.partitions("events").expect("metadata")[0].leader;
    let node = format!("n{leader}");
    let progress = |load: &mut Load, what: &str| {
        let goal = load.acknowledged() + 1000;
        wait_for(what, || {
            load.keep_busy("events", PARTITIONS);
            let acknowledged = load.acknowledged();
            if acknowledged >= goal { Ok(()) } else { Err(format!("{acknowledged} of {goal}")) }
        });
    };
    progress(&mut load, "the load has begun");

    let pid = cluster.nodes[&node];
    sandbox::signal(pid, Signal::TERM);
    wait_for("the broker exits under load", || {
        load.keep_busy("events", PARTITIONS);
        match state(pid) {
            None | Some('Z') => Ok(()),
            Some(state) => Err(format!("it is in state {state}")),
        }
    });
    for partition in cluster.partitions("events").expect("metadata") {
        assert_ne!(partition.leader, leader, "{partition:?}");
        assert!(partition.leader > 0, "every partition has a leader: {partition:?}");
    }
    progress(&mut load, "the load continues without it");

    let mut restarted = cluster.restart(&node);
    wait_for("it is in sync again under load", || {
        restarted.assert_runs();
        load.keep_busy("events", PARTITIONS);
        let partitions = cluster.partitions("events")?;
        let is_full = |p: &admin::Partition| p.isr.len() == 3;
        if partitions.iter().all(is_full) { Ok(()) } else { Err(format!("{partitions:?}")) }
    });
    progress(&mut load, "the load continues with it");

    let acknowledged = load.finish();
    let mut read = BTreeMap::new();
    let reader = cluster.member("reader", "events");
    poll_until("all records are read", &[&reader], &mut read, |read| {
        read.len() >= acknowledged.len()
    });
    assert_eq!(
        read, acknowledged,
        "each record is there once, at the offset that was acknowledged"
    );
    drop(reader);
    restarted.signal(Signal::TERM);
    restarted.wait().code(0);
    cluster.down();
}

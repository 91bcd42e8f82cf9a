//! Sends the same requests to bundled nodes and to nodes of Apache Kafka with the same properties,
//! and compares the responses field by field.
//!
//! [`cases`] has the requests, and [`exceptions`] the differences that are intended, each with its
//! reason. Ids, ports and times differ by nature, so only their presence is compared ([`answer`]).
//!
//! Needs `HIGHWATER_KAFKA_HOME` with Apache Kafka 4.3; otherwise the test counts as skipped.
#![allow(
    clippy::disallowed_methods,
    reason = "the brokers under test are real processes, and polling them takes a clock"
)]

#[allow(dead_code, reason = "another test program uses the rest")]
#[path = "../protocol/admin_requests.rs"]
mod admin_requests;
mod answer;
mod cases;
#[path = "../support/cluster.rs"]
mod cluster;
#[allow(dead_code, reason = "another test program uses the rest")]
#[path = "../protocol/connection.rs"]
mod connection;
mod exceptions;
mod kafka;
#[allow(dead_code, reason = "another test program uses the rest")]
#[path = "../protocol/requests.rs"]
mod requests;
mod secured;
mod session;
#[path = "../protocol/share_requests.rs"]
mod share_requests;
#[path = "../protocol/topic_id_requests.rs"]
mod topic_id_requests;
#[path = "../protocol/transactional_requests.rs"]
mod transactional_requests;

use cases::replicas::Brokers;
use cluster::{Cluster, NodeProcess, add_properties};
use kafka::Kafka;
use session::{Session, Step};
use std::fmt::Write;
use std::time::Duration;

/// Long sessions, so that a busy machine fences no broker, and no retention, because the records
/// are old.
const PROPERTIES: [&str; 6] = [
    "broker.session.timeout.ms=30000",
    "controller.quorum.fetch.timeout.ms=30000",
    "group.consumer.assignment.interval.ms=0",
    "auto.create.topics.enable=true",
    "min.insync.replicas=1",
    "log.retention.ms=-1",
];

#[test]
fn apache_kafka_gives_the_same_answers() {
    let Some(home) = skipped::kafka_home() else { return };
    let cluster = Cluster::up_with(1, &PROPERTIES);
    let node = &cluster.nodes["n1"];
    let kafka = Kafka::like(&home, &cluster);
    let (bundled, theirs) = std::thread::scope(|scope| {
        let bundled = scope.spawn(|| record(node.broker_port));
        let theirs = record(kafka[0].port);
        (bundled.join().expect("the bundled node answers"), theirs)
    });
    cluster.assert_alive();
    assert_same(&theirs, &bundled);
}

#[test]
fn apache_kafka_gives_users_the_same_answers() {
    let Some(home) = skipped::kafka_home() else { return };
    skipped::needs_whole_machine();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (mut node, port) = secured::bundled(directory.path());
    let (bundled, theirs) = std::thread::scope(|scope| {
        let bundled = scope.spawn(|| cases::authorization::all(port));
        let theirs = cases::authorization::all(secured::kafka(&home).port);
        (bundled.join().expect("the bundled node answers"), theirs)
    });
    assert!(node.is_running(), "the bundled node has exited");
    assert_same(&theirs, &bundled);
}

#[test]
fn three_brokers_of_apache_kafka_give_the_same_answers() {
    let Some(home) = skipped::kafka_home() else { return };
    let properties = [
        "auto.leader.rebalance.enable=false",
        "log.retention.ms=-1",
        "offsets.topic.num.partitions=1",
        "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector",
        "transaction.state.log.num.partitions=1",
    ];
    let cluster = Cluster::up_with_options(&["--nodes", "3", "--kafka-defaults"], &properties);
    let mut kafka = Kafka::like(&home, &cluster);
    let theirs = cases::replicas::all(&mut kafka);
    drop(kafka);
    let ours = cases::replicas::all(&mut Bundled { restarted: None, cluster });
    assert_same(&theirs.steps, &ours.steps);
}

struct Bundled {
    restarted: Option<NodeProcess>,
    cluster: Cluster,
}

impl Brokers for Bundled {
    fn port(&self, id: i32) -> u16 {
        self.cluster.nodes[&format!("n{id}")].broker_port
    }

    fn shut_down_third(&mut self) {
        let again = self.restarted.as_ref().map(NodeProcess::process);
        let process = again.as_ref().unwrap_or(&self.cluster.nodes["n3"].process);
        process.terminate().expect("SIGTERM");
        assert!(process.wait_gone(Duration::from_secs(60)), "n3 did not exit");
    }

    fn restart_third(&mut self, properties: &str) {
        add_properties(&self.cluster.nodes["n3"].directory, properties);
        let mut node = self.cluster.restart("n3");
        node.wait_until_listening("127.0.0.1", self.port(3));
        self.restarted = Some(node);
    }
}

impl Brokers for Vec<Kafka> {
    fn port(&self, id: i32) -> u16 {
        self[id as usize - 1].port
    }

    fn shut_down_third(&mut self) {
        self[2].shut_down();
    }

    fn restart_third(&mut self, properties: &str) {
        self[2].restart(properties);
    }
}

fn assert_same(theirs: &[Step], ours: &[Step]) {
    let differences = differences(theirs, ours);
    let mut text = String::new();
    for line in &differences {
        let _ = writeln!(text, "{line}");
    }
    let (differing, compared) = (differences.len(), theirs.len());
    assert!(differing == 0, "{differing} differences in {compared} answers:\n{text}");
    assert!(compared > 300, "only {compared} answers were compared");
}

fn record(port: u16) -> Vec<Step> {
    let mut session = Session::new(port);
    cases::all(&mut session);
    session.steps
}

fn differences(theirs: &[Step], ours: &[Step]) -> Vec<String> {
    assert_eq!(theirs.len(), ours.len(), "both sessions have the same steps");
    let mut found = Vec::new();
    for (theirs, ours) in theirs.iter().zip(ours) {
        assert_eq!(theirs.name, ours.name);
        let fields = theirs.fields.keys().chain(ours.fields.keys());
        let fields: std::collections::BTreeSet<_> = fields.collect();
        for field in fields {
            let (expected, actual) = (theirs.fields.get(field), ours.fields.get(field));
            let is_same = match (expected, actual) {
                (Some(expected), Some(actual)) => answer::is_same(field, expected, actual),
                _ => false,
            };
            if !is_same && !exceptions::covers(&theirs.name, field) {
                let shown = |value: Option<&String>| value.map_or("absent", |v| v).to_owned();
                let (expected, actual) = (shown(expected), shown(actual));
                found.push(format!("{}: {field}: expected {expected}, got {actual}", theirs.name));
            }
        }
    }
    found
}

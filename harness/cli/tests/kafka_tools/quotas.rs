//! Client quotas and replication throttles, set with Kafka's tools and observed by Kafka's
//! producer.

use std::time::{Duration, Instant};

use admin::Admin;

use super::cluster::{Cluster, new_topic};
use super::tools::{self, Tools};

#[test]
fn quotas_and_throttles_set_with_kafkas_tools_have_effect() {
    let Some(home) = tools::home() else { return };
    let cluster = Cluster::up(&[]);
    let tools = Tools::new(home, &cluster.bootstrap);
    let mut admin = Admin::plaintext(&cluster.bootstrap, Duration::from_secs(5));
    admin.create_topic(&new_topic("orders", 1, 1, &[])).expect("creates the topic");
    producer_quota(&tools);
    throttled_reassignment(&tools, &mut admin);
    cluster.assert_alive();
}

/// The quota allows 100,000 bytes at once; after them, the producer has to pause.
fn producer_quota(tools: &Tools) {
    let entity = ["--entity-type", "users", "--entity-default", "--entity-type", "clients"];
    let entity = [&entity[..], &["--entity-name", "loader"]].concat();
    let quota = ["--alter", "--add-config", "producer_byte_rate=10000"];
    tools
        .run("kafka-configs", &[&entity[..], &quota].concat())
        .assert_contains("Completed updating default config for users in the cluster.");
    tools.run("kafka-configs", &[&entity[..], &["--describe"]].concat()).assert_contains(
        "Quota configs for the default user-principal, client-id 'loader' are \
         producer_byte_rate=10000.0",
    );
    let load = ["--topic", "orders", "--num-records", "120", "--record-size", "1000"];
    let client =
        ["--throughput", "-1", "--print-metrics", "--command-property", "client.id=loader"];
    let produced = tools.run("kafka-producer-perf-test", &[&load[..], &client].concat());
    let metric = produced.line("producer-metrics:produce-throttle-time-max:");
    let throttle_ms = metric.rsplit(':').next().and_then(|value| value.trim().parse::<f64>().ok());
    assert!(throttle_ms.is_some_and(|ms| ms > 0.0), "{metric}");
}

fn throttled_reassignment(tools: &Tools, admin: &mut Admin) {
    let leader = admin.topics(&["orders"]).expect("the topic")[0].partitions[0].leader;
    let to = 1 + leader % 3;
    let plan = format!(
        r#"{{"version": 1, "partitions": [{{"topic": "orders", "partition": 0, "replicas": [{to}]}}]}}"#
    );
    let reassign = |action: &[&str]| {
        let arguments = [&["--reassignment-json-file", "/dev/stdin"], action].concat();
        tools.run_with_input("kafka-reassign-partitions", &arguments, &plan)
    };
    reassign(&["--execute", "--throttle", "50000000"])
        .assert_contains("The inter-broker throttle limit was set to 50000000 B/s")
        .assert_contains("Successfully started partition reassignment for orders-0");
    let throttled = |admin: &mut Admin| {
        let settings = admin.topic_settings("orders").expect("the topic's settings");
        settings["leader.replication.throttled.replicas"].clone()
    };
    assert_eq!(throttled(admin), format!("0:{leader}"));
    let deadline = Instant::now() + Duration::from_secs(60);
    while !admin.reassignments().is_ok_and(|ongoing| ongoing.is_empty()) {
        assert!(Instant::now() < deadline, "the reassignment is not completed");
        std::thread::park_timeout(Duration::from_millis(50));
    }
    reassign(&["--verify"])
        .assert_contains("Reassignment of partition orders-0 is completed.")
        .assert_contains("Clearing topic-level throttles on topic orders");
    assert_eq!(throttled(admin), "");
}

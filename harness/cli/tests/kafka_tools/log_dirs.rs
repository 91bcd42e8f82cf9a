//! `kafka-log-dirs` and `kafka-reassign-partitions` with `log_dirs`, on brokers with two log
//! directories each.

use crate::cluster::Cluster;
use crate::tools::{Tools, home};
use serde_json::Value;
use std::time::{Duration, Instant};

const SETTINGS: [&str; 2] = ["broker.session.timeout.ms=30000", "replica.lag.time.max.ms=30000"];

#[test]
fn replicas_move_between_log_directories() {
    let Some(home) = home() else { return };
    let cluster = Cluster::up_with_options(&["--nodes", "3", "--log-dirs", "2"], &SETTINGS);
    let tools = Tools::new(home, &cluster.bootstrap);
    let topic = ["--topic", "orders"];
    tools.run("kafka-topics", &[&topic[..], &["--create", "--replica-assignment", "1:2"]].concat());
    tools.run_with_input("kafka-console-producer", &topic, "apple\nbanana\n");

    let described = describe(&tools);
    let from = directory_of(&described, 1).expect("broker 1 has the replica");
    let directories: Vec<&Value> = log_dirs(&described, 1).collect();
    assert_eq!(directories.len(), 2);
    assert!(directories.iter().all(|directory| directory["error"].is_null()), "{described}");
    let to = |broker: &str, number: u32| {
        let data = cluster.nodes[broker].directory.join("data");
        data.join(format!("disk@{number}")).display().to_string()
    };
    let number = if from.ends_with("disk@1") { 2 } else { 1 };
    let (moved, added) = (to("n1", number), to("n3", 2));

    // One replica changes its directory, and another one its broker.
    let plan = format!(
        r#"{{"version": 1, "partitions": [{{"topic": "orders", "partition": 0, "replicas": [1, 3], "log_dirs": ["{moved}", "{added}"]}}]}}"#
    );
    let reassign = |action: &str| {
        let arguments = ["--reassignment-json-file", "/dev/stdin", action];
        tools.run_with_input("kafka-reassign-partitions", &arguments, &plan)
    };
    reassign("--execute")
        .assert_contains("Successfully started partition reassignment for orders-0")
        .assert_contains(&format!(
            "moving log directory to {moved} for replica orders-0 with broker 1"
        ))
        .assert_contains(&format!(
            "moving log directory to {added} for replica orders-0 with broker 3"
        ));
    let deadline = Instant::now() + Duration::from_secs(60);
    let is_moved = || {
        std::path::Path::new(&moved).join("orders-0").exists()
            && std::path::Path::new(&added).join("orders-0").exists()
            && !std::path::Path::new(&from).join("orders-0").exists()
    };
    while !is_moved() {
        assert!(Instant::now() < deadline, "the replicas are not moved");
        std::thread::park_timeout(Duration::from_millis(20));
    }
    reassign("--verify")
        .assert_contains("Reassignment of partition orders-0 is completed.")
        .assert_contains("Reassignment of replica orders-0-1 completed successfully.")
        .assert_contains("Reassignment of replica orders-0-3 completed successfully.");
    let described = describe(&tools);
    assert_eq!(directory_of(&described, 1), Some(moved));
    assert_eq!(directory_of(&described, 3), Some(added));
    tools
        .run(
            "kafka-console-consumer",
            &[&topic[..], &["--from-beginning", "--max-messages", "2"]].concat(),
        )
        .assert_contains("apple\nbanana");
    cluster.assert_alive();
}

#[test]
fn a_cordoned_log_directory_gets_no_new_replicas() {
    let Some(home) = home() else { return };
    let cluster = Cluster::up_with_options(&["--nodes", "1", "--log-dirs", "2"], &SETTINGS);
    let tools = Tools::new(home, &cluster.bootstrap);
    let cordoned = cluster.nodes["n1"].directory.join("data/disk@1").display().to_string();
    let setting = format!("cordoned.log.dirs={cordoned}");
    tools.run("kafka-configs", &["--alter", "--broker", "1", "--add-config", &setting]);
    tools.run("kafka-topics", &["--create", "--topic", "orders", "--partitions", "4"]);
    // When a record is written, the logs exist.
    tools.run_with_input("kafka-console-producer", &["--topic", "orders"], "apple\n");
    let described = describe(&tools);
    for directory in log_dirs(&described, 1) {
        let is_cordoned = directory["logDir"] == cordoned;
        let partitions = directory["partitions"].as_array().map(Vec::len);
        assert_eq!(partitions, Some(if is_cordoned { 0 } else { 4 }), "{described}");
    }
    cluster.assert_alive();
}

fn describe(tools: &Tools) -> Value {
    let output = tools.run("kafka-log-dirs", &["--describe", "--topic-list", "orders"]);
    serde_json::from_str(output.line("{\"")).expect("the JSON of kafka-log-dirs")
}

fn log_dirs(described: &Value, broker: i64) -> impl Iterator<Item = &Value> {
    let brokers = described["brokers"].as_array().into_iter().flatten();
    let own = brokers.filter(move |entry| entry["broker"] == broker);
    own.flat_map(|entry| entry["logDirs"].as_array().into_iter().flatten())
}

/// The directory in which the broker has the partition.
fn directory_of(described: &Value, broker: i64) -> Option<String> {
    let has_partition = |directory: &&Value| {
        directory["partitions"].as_array().is_some_and(|partitions| !partitions.is_empty())
    };
    let found = log_dirs(described, broker).find(has_partition)?;
    found["logDir"].as_str().map(str::to_owned)
}

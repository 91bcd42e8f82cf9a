//! Properties of Apache Kafka as the target: the run records its version and logs, the brokers
//! report their effective settings, and a consumer group copies each record exactly once.

use crate::history::History;
use crate::sandbox::{Sandbox, kafka, read, read_json, sequential};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;

const HEAD: &str = r#"
schema = 1
name = "three-faults"
[target]
controllers = 1
[topic]
partitions = 3
[workload]
rate = "200/s"
record_bytes = "256B"
[time]
setup = "300s"
warm_up = "300s"
baseline = "2s"
run = "3s"
settle = "120s"
heal = "300s"
deadline = "20s"
"#;

const FAULTS: [(&str, &str); 3] = [
    (r#""kill", on = "leader""#, BRIEFLY),
    (r#""stall", on = "leader""#, BRIEFLY),
    (r#""wipe", on = "follower""#, BRIEFLY),
];
const BRIEFLY: &str = r#"wait = "time", for = "1s""#;

#[test]
fn killed_stalled_and_wiped_brokers_lose_nothing_acknowledged() {
    let Some(target) = kafka() else { return };
    let sandbox = Sandbox::on(target);
    let verdict = sandbox.run_plan(&format!("{HEAD}{}", sequential(&FAULTS)), target);
    let verdict = verdict.expect("processes can be stopped and killed on any machine");
    verdict.assert_held();
    sandbox.assert_nothing_left();
    let name = verdict.0["target"].as_str().expect("a target");
    assert!(name.starts_with("Apache Kafka ") && name.ends_with("×3 + 1 controller"), "{name}");
    let run = sandbox.latest("three-faults");
    let record = read_json(&run.join("run.json"));
    for program in ["kafka", "java"] {
        assert!(record["versions"][program].is_string(), "{}", record["versions"]);
    }
    // The report selects excerpts by the UTC time at the start of each line.
    let log = read(&run.join("nodes/n1/broker.log"));
    let line = log.lines().find(|line| line.contains(" INFO ")).expect("a line of Apache Kafka");
    assert!(line.as_bytes()[..4].iter().all(u8::is_ascii_digit), "{line}");
    assert!(line[..25].contains("Z "), "{line}");
}

const SETTINGS: &str = r#"
schema = 1
name = "settings"
[target]
kind = "kafka"
nodes = 2
controllers = 1
[target.properties]
"min.insync.replicas" = 2
[topic]
partitions = 1
replication_factor = 2
[workload]
rate = "100/s"
record_bytes = "256B"
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "1s"
settle = "120s"
heal = "120s"
deadline = "20s"
"#;

/// If the controller's configuration file lacks `min.insync.replicas`, 1 is effective on all
/// brokers, whatever their own files contain (KAFKA-16540).
const JAVA_WITHOUT_SETTING: &str = r#"#!/bin/sh
for last; do :; done
case "$*" in
  *kafka.Kafka*/c1/server.properties) sed -i '/^min.insync.replicas=/d' "$last";;
esac
PATH=${PATH#*:} exec java "$@"
"#;

/// Returns the warnings of a run without faults, whose verdict is therefore unknown, and the
/// effective setting on n2.
fn settings_in_force(sandbox: &Sandbox) -> (Vec<String>, Value) {
    let verdict = sandbox.run(["run", "plan.toml", "--seed", "3", "--json"]).code(2).json();
    let record = read_json(&sandbox.latest("settings").join("run.json"));
    let warnings = serde_json::from_value(verdict["warnings"].clone()).expect("sentences");
    (warnings, record["broker_settings"]["n2"]["min.insync.replicas"].clone())
}

#[test]
fn a_setting_in_force_that_differs_from_the_plan_is_a_warning() {
    let Some(target) = kafka() else { return };
    let mut sandbox = Sandbox::on(target);
    sandbox.write("plan.toml", SETTINGS);
    assert_eq!(settings_in_force(&sandbox), (Vec::new(), json!("2")));

    fs::create_dir(sandbox.path("programs")).expect("the test owns the directory");
    let java = sandbox.write("programs/java", JAVA_WITHOUT_SETTING);
    fs::set_permissions(java, fs::Permissions::from_mode(0o755)).expect("the test owns the file");
    sandbox.prefer_programs_of("programs");
    let (warnings, value) = settings_in_force(&sandbox);
    assert_eq!(value, "1");
    let [warning] = &warnings[..] else { panic!("one warning: {warnings:?}") };
    for part in ["min.insync.replicas=2", "min.insync.replicas=1", "n1, n2"] {
        assert!(warning.contains(part), "{warning}");
    }
    let page = read(&sandbox.latest("settings").join("report.html"));
    assert!(page.contains(&format!("<p class=\"warn\">{warning}</p>")), "the report shows it");
}

/// Every four seconds a member leaves the group during a transaction. A leader is killed.
const COPIES: &str = r#"
schema = 1
name = "copies"
[topic]
partitions = 3
[workload]
name = "exactly-once"
consumers = 2
rate = "100/s"
record_bytes = "256B"
aborts = 0.3
transaction_records = 20
churn = "4s"
[time]
setup = "300s"
warm_up = "300s"
baseline = "2s"
run = "24s"
settle = "120s"
heal = "120s"
deadline = "60s"
[[fault]]
name = "kill"
on = "leader"
from = "16s"
for = "1s"
"#;

#[test]
fn each_record_is_copied_exactly_once() {
    let Some(target) = kafka() else { return };
    let sandbox = Sandbox::on(target);
    let verdict = sandbox.run_plan(COPIES, target).expect("a process can be killed on any machine");
    assert_eq!(verdict.0["verdict"], "held", "{}", verdict.0["because"]);
    verdict.assert_all_cleared();
    for name in ["skipped", "repeated", "lost-commit", "torn-transaction", "G1a"] {
        assert_eq!(verdict.check(name)["verdict"], "valid", "{name}");
    }
    // The run contains copied records, aborted transactions, and transactions with the group's
    // offsets.
    let history = History::read(&sandbox, "copies");
    assert!(!history.events("copied").is_empty());
    assert!(!history.events("offsets_in_transaction").is_empty());
    let ended = history.events("transaction_ended");
    for ending in ["committed", "aborted"] {
        assert!(ended.iter().any(|transaction| transaction["ending"] == ending), "none {ending}");
    }
    sandbox.assert_nothing_left();
}

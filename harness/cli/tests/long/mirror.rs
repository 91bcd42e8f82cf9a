//! The failover drill with MirrorMaker 2, between local and between external clusters.

use crate::fixture::Cluster;
use crate::sandbox::{Sandbox, kafka, read_json_lines};
use crate::verdict::Verdict;
use serde_json::Value;

const PLAN: &str = r#"
schema = 1
name = "drill"
mirror.drill = { at = "3s", for = "1s" }
topic = { partitions = 2 }
workload = { producers = 1, consumers = 1, rate = "50/s" }
time = { baseline = "2s", run = "5s", deadline = "30s" }
"#;

/// Runs the drill, and returns the last state of the last fault in this file of the run.
fn outage(options: &[&str], faults: &str) -> Option<Value> {
    // A machine with Apache Kafka has Java and Maven.
    let sandbox = Sandbox::on(kafka()?);
    sandbox.write("plan.toml", PLAN);
    let output = sandbox.run([&["run", "plan.toml", "--json"], options].concat()).code(0);
    Verdict(output.json()).assert_held();
    output.stderr_contains(&["the application runs on B", "drill     complete"]);
    sandbox.assert_nothing_left();
    let outage = read_json_lines(&sandbox.latest("drill").join(faults)).pop().expect("a fault");
    assert_eq!(outage["state"], "cleared");
    Some(outage)
}

#[test]
fn a_local_cluster_is_killed_with_its_controller() {
    let Some(outage) = outage(&["--set", "controllers=1"], "faults.jsonl") else { return };
    assert_eq!(outage["nodes"], serde_json::json!(["c1", "n1", "n2", "n3"]));
}

#[test]
fn an_external_cluster_is_cut_off_and_not_harmed() {
    let (a, b) = (Cluster::up(&[]), Cluster::up(&[]));
    let options = ["--bootstrap", &a.bootstrap, "--bootstrap-b", &b.bootstrap];
    let Some(outage) = outage(&options, "mirror/faults.jsonl") else { return };
    assert_eq!(outage["name"], "cut");
    a.assert_alive();
}

#[test]
fn a_drill_that_does_not_complete_is_unknown() {
    let Some(alone) = kafka() else { return };
    // The loss of A waits for this fault, which outlasts `catch_up`.
    let stall = r#"fault = [{ name = "stall", on = "one", from = "0s", for = "10m" }]"#;
    let sandbox = Sandbox::on(alone);
    sandbox.write("plan.toml", &format!("{PLAN}{stall}\nmirror.catch_up = \"70s\""));
    let output = sandbox.run(["run", "plan.toml", "--json"]);
    assert_eq!(output.json()["verdict"], "unknown");
    output.stderr_contains(&["the failover drill is incomplete"]);
}

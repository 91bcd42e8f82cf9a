//! Every fault on the workers of MirrorMaker 2 and on their links that needs no privileges.

use crate::sandbox::{Sandbox, kafka, read_json_lines};
use crate::verdict::Verdict;
use std::collections::BTreeMap;

const PLAN: &str = r#"
schema = 1
name = "workers"
mirror = { workers = 2 }
target = { nodes = 1 }
topic = { partitions = 2, replication_factor = 1, min_insync_replicas = 1 }
workload = { producers = 1, consumers = 1, rate = "50/s" }
time = { baseline = "2s", run = "40s", heal = "3m" }
"#;

const FAULTS: [&str; 19] = [
    "name = 'lose-response', on = 'all', peers = 'B'",
    "name = 'fail-api', on = 'all', peers = 'B', api = 'produce', error = 'NOT_ENOUGH_REPLICAS'",
    "name = 'delay-api', on = 'all', peers = 'A', api = 'fetch', delay = '100ms'",
    "name = 'stale-metadata', on = 'one', peers = 'A'",
    "name = 'delay', on = 'all', peers = 'A', delay = '100ms'",
    "name = 'rate', on = 'one', bytes_per_second = '10KiB'",
    "name = 'reset', on = 'all'",
    "name = 'slice', on = 'one', bytes = '100B'",
    "name = 'limit-bytes', on = 'one', bytes = '10KiB'",
    "name = 'loss', on = 'one', percent = 20",
    "name = 'half-open', on = 'one'",
    "name = 'cut', on = 'all', peers = 'A'",
    "name = 'flap', on = 'one', peers = 'B'",
    "name = 'isolate', on = 'one'",
    "name = 'stall', on = 'one'",
    "name = 'stutter', on = 'one'",
    "name = 'terminate', on = 'w1'",
    "name = 'crash-loop', on = 'w2'",
    "name = 'kill', on = 'all'",
];

#[test]
fn each_fault_is_confirmed_and_cleared() {
    // A machine with Apache Kafka has Java and Maven.
    let Some(target) = kafka() else { return };
    let sandbox = Sandbox::on(target);
    let entry = |(fault, from_s)| {
        format!("{{ cluster = 'mirror', {fault}, from = '{from_s}s', for = '1s', count = 1 }},\n")
    };
    let entries = String::from_iter(FAULTS.iter().zip((0..).step_by(2)).map(entry));
    sandbox.write("plan.toml", &format!("{PLAN}fault = [{entries}]"));
    Verdict(sandbox.run(["run", "plan.toml", "--json"]).code(0).json()).assert_held();
    let changes = read_json_lines(&sandbox.latest("workers").join("mirror/faults.jsonl"));
    let faults = BTreeMap::from_iter(changes.iter().map(|fault| (fault["id"].as_u64(), fault)));
    assert_eq!(faults.len(), FAULTS.len());
    faults.values().for_each(|fault| assert_eq!(fault["state"], "cleared", "{fault}"));

    // The last fault kills all workers. The mirror is not healed while they still start.
    let restarted_ms = faults.values().filter_map(|fault| fault["healed_ms"].as_u64()).max();
    let history = read_json_lines(&sandbox.latest("workers").join("mirror/history.jsonl"));
    let copy = &history.iter().find(|event| event["event"] == "flow").unwrap()["copy"];
    let before_healed = history.iter().take_while(|event| event["event"] != "healed");
    let copies =
        before_healed.filter(|event| event["event"] == "read" && event["log"]["topic"] == *copy);
    let copied_ms = copies.filter_map(|event| event["at_ms"].as_u64()).max();
    assert!(copied_ms > restarted_ms, "last copy {copied_ms:?}, restart {restarted_ms:?}");
    sandbox.assert_nothing_left();
}

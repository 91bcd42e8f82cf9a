//! The nodes' metrics during a fault: a leader counts its under-replicated partitions, and a node
//! that does not respond has a gap in its metrics, not zeros. Apache Kafka reports the same metrics
//! under the same names.

use crate::sandbox::{Sandbox, kafka, read, read_json, read_json_lines};
use crate::verdict::{Fault, Verdict};
use serde_json::Value;
use std::path::Path;

const UNDER_REPLICATED: &str = "kafka_server_replicamanager_underreplicatedpartitions";
const ACTIVE: &str = "kafka_controller_kafkacontroller_activecontrollercount";
const NAMES: [&str; 15] = [
    "kafka_controller_kafkacontroller_activecontrollercount",
    "kafka_controller_kafkacontroller_offlinepartitionscount",
    "kafka_server_raft_metrics_current_epoch",
    "kafka_server_raft_metrics_current_leader",
    "kafka_server_raft_metrics_current_state",
    "kafka_server_raft_metrics_high_watermark",
    "kafka_server_raft_metrics_log_end_offset",
    "kafka_server_replicafetchermanager_maxlag{clientId=\"Replica\"}",
    "kafka_server_replicamanager_isrexpands_total",
    "kafka_server_replicamanager_isrshrinks_total",
    "kafka_server_replicamanager_leadercount",
    "kafka_server_replicamanager_offlinereplicacount",
    "kafka_server_replicamanager_partitioncount",
    "kafka_server_replicamanager_underminisrpartitioncount",
    "kafka_server_replicamanager_underreplicatedpartitions",
];

/// How long the follower is out of the ISR. Each node is scraped once a second, and a response
/// after more than 0.9 s counts as missing, so a busy node has some gaps.
const OUT_OF_SYNC_MS: u64 = 8_000;

/// A fault affects a follower until its leader has removed it from the ISR, and for some time after
/// that. Sessions and `replica.lag.time.max.ms` are so long that no other replica leaves the ISR on
/// a busy machine.
const PLAN: &str = r#"
schema = 1
name = "metrics"
[target]
profile = "fast"
[target.properties]
"broker.session.timeout.ms" = 5000
"replica.lag.time.max.ms" = 5000
[topic]
partitions = 3
[workload]
rate = "100/s"
record_bytes = "128B"
[time]
setup = "300s"
warm_up = "300s"
baseline = "2s"
run = "3s"
heal = "300s"
settle = "120s"
deadline = "20s"
[[recipe]]
name = "metrics"
from = "500ms"
step = [
  { id = "missing", do = "FAULT", on = "follower" },
  { wait = "isr-without", step = "missing", timeout = "120s" },
  { wait = "time", for = "8s" },
  { heal = "missing" },
  { wait = "cleared", step = "missing", timeout = "120s" },
  { wait = "isr-full", timeout = "120s" },
]
"#;

#[track_caller]
fn run(fault: &str, target: &[&str]) -> Option<(Sandbox, Verdict)> {
    let sandbox = Sandbox::on(target);
    let verdict = sandbox.run_plan(&PLAN.replace("FAULT", fault), target)?;
    verdict.assert_held();
    sandbox.assert_nothing_left();
    Some((sandbox, verdict))
}

/// The names of the series in a response, without labels that differ from node to node.
/// The names that both targets report. The memory budget is only the bundled broker's.
fn common_names(scrape: &Value) -> Vec<&str> {
    let values = scrape["values"].as_object().expect("values");
    let names = values.keys().map(|key| key.split("{state=").next().unwrap_or(key));
    names.filter(|name| !name.contains("_memorypool")).collect()
}

/// The values of one series in all responses that contain it: time, node and value.
fn series<'a>(scrapes: &'a [Value], name: &str) -> Vec<(u64, &'a str, f64)> {
    let value = |scrape: &'a Value| {
        let value = scrape["values"][name].as_f64()?;
        Some((scrape["at_ms"].as_u64()?, scrape["node"].as_str()?, value))
    };
    scrapes.iter().filter_map(value).collect()
}

/// Leaders report under-replicated partitions until the follower is back in sync. The follower
/// itself does not respond.
#[track_caller]
fn assert_missing_replica_is_counted(run: &Path, fault: Fault<'_>) {
    let scrapes = read_json_lines(&run.join("metrics.jsonl"));
    let whole = scrapes.iter().find(|scrape| scrape["values"][UNDER_REPLICATED].is_number());
    assert_eq!(common_names(whole.expect("a node reported its metrics")), NAMES);

    let follower = fault.nodes()[0];
    let healed_ms = fault.at_ms("healed_ms");
    let out_of_sync = healed_ms - OUT_OF_SYNC_MS..healed_ms;
    let counts = series(&scrapes, UNDER_REPLICATED);
    let counted = counts.iter().any(|(at_ms, node, count)| {
        out_of_sync.contains(at_ms) && *node != follower && *count > 0.0
    });
    assert!(counted, "no leader counted the missing replica within {out_of_sync:?}: {counts:?}");
    for node in ["n1", "n2", "n3"] {
        let last = counts.iter().rfind(|(_, counted, _)| *counted == node);
        let (at_ms, _, count) = last.expect("each node reported its metrics");
        assert!(*at_ms > healed_ms && *count == 0.0, "{node} at {at_ms} ms: {count}");
    }
    let during = fault.at_ms("asked_ms").saturating_sub(1_000)..fault.at_ms("cleared_ms") + 1_000;
    let is_silent = |scrape: &Value| {
        scrape["node"] == follower
            && scrape["error"].is_string()
            && scrape["values"].is_null()
            && scrape["at_ms"].as_u64().is_some_and(|at_ms| during.contains(&at_ms))
    };
    assert!(scrapes.iter().any(is_silent), "{follower} answered within {during:?}");
    assert!(series(&scrapes, ACTIVE).iter().any(|(_, _, count)| *count == 1.0));
}

#[test]
fn a_stalled_follower_is_counted_as_missing_until_it_returns() {
    let (sandbox, verdict) = run("stall", &[]).expect("a process can be stopped on any machine");
    let run = sandbox.latest("metrics");
    let fault = verdict.fault("stall");
    assert_missing_replica_is_counted(&run, fault);

    // The facts for the report contain the same values.
    let metrics = &read_json(&run.join("facts.json"))["metrics"];
    let counts = metrics["under_replicated"].as_array().expect("counts");
    assert!(counts.iter().any(|count| count.as_u64() > Some(0)), "{metrics}");
    let silences = metrics["silences"].as_array().expect("silences");
    assert!(silences.iter().any(|silence| silence["node"] == fault.nodes()[0]), "{metrics}");
    let alerts = metrics["alerts"].as_array().expect("alerts");
    let for_minutes = |alert: &&Value| alert["rule"].as_str().is_some_and(|r| r.contains("5 min"));
    let alert = alerts.iter().find(for_minutes).expect("a rule about five minutes");
    assert!(alert["could_not"].is_string(), "the run is shorter than that: {alert}");
    let page = read(&run.join("report.html"));
    assert!(page.contains("<b>Metrics</b>") && page.contains("5 min"), "the report shows them");
}

#[test]
fn the_metrics_of_an_isolated_follower_are_missing() {
    let Some((sandbox, verdict)) = run("isolate", &[]) else { return };
    assert_missing_replica_is_counted(&sandbox.latest("metrics"), verdict.fault("isolate"));
}

#[test]
fn apache_kafka_reports_the_same_metrics() {
    let Some(target) = kafka() else { return };
    let (sandbox, verdict) = run("kill", target).expect("a process can be killed on any machine");
    let run = sandbox.latest("metrics");
    // Apache Kafka does not include the JMX exporter: `harness/dev/scripts/get-metrics-agent.sh`
    // downloads it.
    let missing = read_json(&run.join("run.json"))["metrics_missing"].clone();
    let doctor = sandbox.run(["doctor", "--json"]).code(0).json();
    let mut abilities = doctor["abilities"].as_array().expect("abilities").iter();
    let ability = abilities.find(|ability| ability["what"] == "metrics of Apache Kafka");
    let ability = ability.expect("doctor says whether there are metrics");
    assert_eq!(ability["possible"], missing.is_null(), "{ability}");
    match missing.as_str() {
        None => assert_missing_replica_is_counted(&run, verdict.fault("kill")),
        Some(why) => {
            assert!(why.contains("get-metrics-agent.sh"), "{why}");
            assert!(read(&run.join("report.html")).contains("get-metrics-agent.sh"));
        }
    }
}

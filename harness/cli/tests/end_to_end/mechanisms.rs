//! One run of a real cluster for each mechanism that injects faults. Each fault must be confirmed
//! and cleared, its evidence must contain the expected measurements, and every acknowledged record
//! must be read back.
//!
//! The long tests have every fault on both targets.

use crate::sandbox::{
    LONG_SESSIONS, PACKET_FILTER, Sandbox, UNTIL_ACKED, UNTIL_NEW_LEADER, kafka, read_json_lines,
    sequential,
};
use crate::verdict::Verdict;

const HEAD: &str = r#"
schema = 1
name = "mechanism"
[target]
controllers = 1
[topic]
name = "queue"
partitions = 2
[workload]
rate = "200/s"
record_bytes = "256B"
[limits]
damaged = 3
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "2s"
settle = "120s"
heal = "300s"
deadline = "20s"
"#;

const BRIEFLY: &str = r#"wait = "time", for = "300ms""#;
const UNTIL_HELD: &str = r#"wait = "held", step = "$", timeout = "120s""#;

/// Injects these faults one after the other. `None`: this machine lacks what they need.
#[track_caller]
fn run(faults: &[(&str, &str)], more: &[&str]) -> Option<(Sandbox, Verdict)> {
    let sandbox = Sandbox::on(more);
    let plan = format!("{HEAD}{}", sequential(faults));
    let verdict = sandbox.run_plan(&plan, &[more, &LONG_SESSIONS].concat())?;
    verdict.assert_held();
    assert_eq!(verdict.faults().len(), faults.len());
    sandbox.assert_nothing_left();
    Some((sandbox, verdict))
}

#[test]
fn processes() {
    let faults = [
        (r#""terminate", grace = "60s", on = "leader""#, UNTIL_NEW_LEADER),
        (r#""stutter", on = "leader""#, r#"wait = "time", for = "1s""#),
        (r#""wipe", on = "follower""#, UNTIL_ACKED),
    ];
    let (_, verdict) = run(&faults, &[]).expect("processes can be ended on any machine");
    let [terminated, stuttered, wiped] = verdict.faults()[..] else { panic!("three faults") };
    assert!(terminated.has("exited_after_sigterm") && !terminated.has("grace_period_exceeded"));
    assert!(stuttered.sum("times_stopped", "count") > 0);
    assert!(wiped.sum("data_deleted", "bytes") > 0);
}

#[test]
fn networks() {
    let faults = [
        (r#""cut", on = "leader", peers = "followers""#, BRIEFLY),
        (r#""isolate", on = "follower", how = "reject""#, BRIEFLY),
    ];
    let Some((_, verdict)) = run(&faults, PACKET_FILTER) else { return };
    // Both directions between a leader and two followers; then between a follower and two brokers,
    // a controller and the clients.
    let [cut, isolated] = verdict.faults()[..] else { panic!("two faults") };
    assert_eq!(cut.sum("paths_cut", "count"), 4);
    assert_eq!(isolated.sum("paths_cut", "count"), 8);
    assert!(cut.sum("packets_dropped", "count") > 0);
    assert!(isolated.sum("packets_rejected", "count") > 0);
}

#[test]
fn links() {
    let faults = [
        (
            r#""lose-response", on = "leader", percent = 30"#,
            r#"wait = "acked", count = 400, since = "$", timeout = "120s""#,
        ),
        (
            r#""delay", on = "followers", peers = "brokers", delay = "50ms", spread = "10ms""#,
            UNTIL_ACKED,
        ),
        (r#""reset", on = "leader", peers = "all""#, BRIEFLY),
        (r#""hold-request", on = "controller", api = "broker-heartbeat""#, UNTIL_HELD),
        (r#""hold-response", on = "leader""#, UNTIL_HELD),
    ];
    let (_, verdict) = run(&faults, &[]).expect("proxies can be started on any machine");
    let lost = verdict.fault("lose-response").last("responses_lost");
    assert_eq!(lost["api"], "produce");
    assert!(verdict.fault("delay").sum("chunks_delayed", "count") > 0);
    assert!(verdict.fault("reset").sum("connections_reset", "count") > 0);
    assert_eq!(verdict.fault("hold-request").last("message_held")["to"], "c1");
    assert!(verdict.fault("hold-request").has("message_delivered"));
    assert_eq!(verdict.fault("hold-response").last("message_held")["api"], "produce");
    assert_eq!(verdict.found("duplicate"), 0, "producers are idempotent");
}

#[test]
fn disks() {
    let faults = [
        (r#""io-error", on = "leader""#, UNTIL_NEW_LEADER),
        (r#""slow", delay = "10ms", on = "follower""#, UNTIL_ACKED),
        (r#""power-loss", on = "leader""#, UNTIL_NEW_LEADER),
        (r#""bit-flip", bits = 5, on = "follower""#, BRIEFLY),
    ];
    let Some((sandbox, verdict)) = run(&faults, &[]) else { return };
    assert_eq!(verdict.fault("io-error").last("disk_probe_failed")["error"], "Input/output error");
    assert!(verdict.fault("slow").sum("operations_slowed", "count") > 0);
    assert!(verdict.fault("power-loss").has("power_cut"));
    assert!(verdict.fault("bit-flip").has("bit_flipped"));
    for node in ["n1", "n2", "n3"] {
        let backing = sandbox.latest("mechanism").join("nodes").join(node).join("backing");
        assert!(!backing.exists(), "{} is left", backing.display());
    }
}

#[test]
fn clocks() {
    let faults = [
        (r#""clock-jump", by = "1h", on = "n1""#, BRIEFLY),
        (r#""clock-drift", rate = "+50%", on = "controller""#, r#"wait = "time", for = "1s""#),
    ];
    let (_, verdict) = run(&faults, &[]).expect("clocks can be moved on any machine");
    let jumped = verdict.fault("clock-jump").all("clock_offset")[0];
    let [offset_ms, round_trip_ms] =
        ["offset_ms", "round_trip_ms"].map(|field| jumped[field].as_f64().expect("a number"));
    assert!((offset_ms - 3_600_000.0).abs() <= round_trip_ms + 5.0, "{jumped}");
}

#[test]
fn control_groups() {
    let faults = [
        (r#""cpu-limit", percent = 10, on = "n1""#, UNTIL_ACKED),
        (r#""memory-limit", bytes = "1GiB", on = "n2""#, UNTIL_ACKED),
    ];
    let Some((_, verdict)) = run(&faults, &[]) else { return };
    assert_eq!(verdict.fault("cpu-limit").all("cpu_limit")[0]["percent"], 10);
    assert_eq!(verdict.fault("memory-limit").all("memory_limit")[0]["bytes"], 1 << 30);
}

#[test]
fn topics() {
    let faults = [
        (r#""change-config", key = "min.insync.replicas", value = 1"#, BRIEFLY),
        (r#""add-partitions", partitions = 2"#, BRIEFLY),
        (r#""delete-records", on = "topic""#, BRIEFLY),
        (r#""delete-and-recreate-topic""#, UNTIL_ACKED),
    ];
    let (_, verdict) = run(&faults, &[]).expect("topics can be changed on any machine");
    let changed = verdict.fault("change-config").all("setting_changed")[0];
    assert_eq!((&changed["value"], &changed["former"]), (&"1".into(), &"2".into()));
    let added = verdict.fault("add-partitions").last("partitions_added");
    assert_eq!((&added["partitions"], &added["former"]), (&4.into(), &2.into()));
    assert!(verdict.fault("delete-records").has("low_watermark"));
    assert!(verdict.fault("delete-and-recreate-topic").has("topic_recreated"));
}

#[test]
fn clients() {
    let faults = [
        (r#""kill-producer""#, BRIEFLY),
        (r#""stall-consumer""#, BRIEFLY),
        (r#""connection-storm", on = "leader", sockets = 50"#, BRIEFLY),
    ];
    let group = [
        "--set",
        "workload.name=groups",
        "--set",
        "workload.consumers=3",
        "--set",
        "workload.churn=0s",
        "--set",
        "topic.partitions=6",
    ];
    let (_, verdict) = run(&faults, &group).expect("clients can be ended on any machine");
    assert!(verdict.fault("kill-producer").sum("producer_killed", "sends_in_flight") > 0);
    assert!(verdict.fault("stall-consumer").has("partitions_assigned"));
    assert!(verdict.fault("connection-storm").sum("connections_open", "count") > 0);
    for check in ["skipped", "lost-commit", "commit-regression"] {
        assert_eq!(verdict.found(check), 0, "{check}");
    }
}

/// Without acknowledgements and without a linger, no send stays open.
#[test]
fn a_producer_that_is_never_busy_is_killed_too() {
    let plan = "schema = 1\nname = 'idle'\ntarget.nodes = 1\ntopic.partitions = 1\n\
                workload = { acks = 0, rate = '4/s', properties = { 'linger.ms' = 0 } }\n\
                time = { baseline = '1s', run = '1s' }\n\
                fault = [{ name = 'kill-producer', for = '100ms' }]";
    let verdict = Sandbox::new().run_plan(plan, &[]).expect("it needs no privileges");
    assert!(verdict.fault("kill-producer").has("producer_killed"));
}

/// A group copies records in transactions, while a member is fenced in the middle of one and
/// coordinators fail.
#[test]
fn transactions() {
    let faults = [
        (r#""fence""#, BRIEFLY),
        (r#""kill", on = "coordinator""#, UNTIL_ACKED),
        (r#""kill", on = "leader""#, UNTIL_NEW_LEADER),
    ];
    let copies = [
        "--set",
        "workload.name=exactly-once",
        "--set",
        "workload.churn=0s",
        "--set",
        "workload.transaction_records=20",
    ];
    let (_, verdict) = run(&faults, &copies).expect("processes can be ended on any machine");
    assert!(verdict.fault("fence").has("producer_fenced"));
    for check in ["skipped", "repeated", "lost-commit", "torn-transaction", "G1a"] {
        assert_eq!(verdict.check(check)["verdict"], "valid", "{check}");
    }
}

/// Faults of several mechanisms on one cluster of Apache Kafka.
#[test]
fn apache_kafka() {
    let Some(target) = kafka() else { return };
    let faults = [
        (r#""remove-voter", on = "controller""#, BRIEFLY),
        (r#""reassign", replicas = 1"#, BRIEFLY),
        (r#""delete-records""#, BRIEFLY),
        (r#""terminate", grace = "60s", on = "leader""#, UNTIL_NEW_LEADER),
    ];
    let more =
        [target, &["--set", "target.controllers=combined", "--set", "topic.partitions=1"]].concat();
    let (sandbox, verdict) = run(&faults, &more).expect("they need nothing but Apache Kafka");
    let voters = verdict.fault("remove-voter").all("quorum_voters");
    let count = |entry: &serde_json::Value| entry["voters"].as_array().map_or(0, Vec::len);
    assert_eq!(voters.into_iter().map(count).collect::<Vec<_>>(), [2, 3]);
    assert!(verdict.total("ok_removed") > 0);
    let lines = read_json_lines(&sandbox.latest("mechanism").join("cluster.jsonl"));
    let reassigned =
        |line: &serde_json::Value| line["replicas"].as_array().map(Vec::len) == Some(1);
    assert!(lines.iter().any(reassigned), "one replica was left for a while");
}

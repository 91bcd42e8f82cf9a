//! Disk faults under running brokers: I/O errors, full disks, torn writes and restored old copies.
//!
//! Most tests need root, and FUSE or loop devices. Power losses are in `power`.

use crate::sandbox::{
    LONG_SESSIONS, Sandbox, UNTIL_ACKED, UNTIL_NEW_LEADER, kafka, on_both_targets, read, read_json,
    read_json_lines, sequential,
};
use crate::verdict::Verdict;
use serde_json::{Value, json};
use std::path::Path;

on_both_targets!(
    failing_disks_lose_nothing_acknowledged,
    damaged_files_and_full_disks_lose_nothing_acknowledged,
    flipped_bits_lose_nothing_acknowledged,
    a_slow_disk_can_lose_its_power_too,
    replaced_data_survives_a_power_loss,
    the_data_of_several_log_directories_is_replaced,
);

/// Each fault waits until every replica is in sync, because no promise covers the loss of data on
/// two disks at once.
const HEAD: &str = r#"
schema = 1
name = "disks"
[target]
controllers = 1
[topic]
partitions = 2
[workload]
rate = "200/s"
record_bytes = "256B"
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "3s"
heal = "300s"
settle = "120s"
deadline = "20s"
"#;

/// A broker that cannot write exits, and another one is elected. A slow broker stays in the ISR.
const FAILING: [(&str, &str); 4] = [
    (r#""io-error", on = "leader""#, UNTIL_NEW_LEADER),
    (r#""slow", delay = "20ms", on = "follower""#, UNTIL_ACKED),
    (r#""fsync-error", on = "leader""#, BRIEFLY),
    (r#""torn-write", on = "leader""#, BRIEFLY),
];

const DAMAGED: [(&str, &str); 4] = [
    (r#""truncate-tail", on = "leader""#, BRIEFLY),
    (r#""old-snapshot", on = "follower""#, UNTIL_ACKED),
    (r#""full", on = "leader""#, BRIEFLY),
    (r#""wipe", on = "follower""#, UNTIL_ACKED),
];

const BRIEFLY: &str = r#"wait = "time", for = "1s""#;

/// The power of a slow disk is cut and restored while the disk is still slow.
const SLOW_WITHOUT_POWER: &str = r#"
[[recipe]]
name = "slow-without-power"
from = "500ms"
step = [
  { id = "slow", do = "slow", delay = "5ms", on = "n2" },
  { wait = "acked", count = 50, since = "slow", timeout = "120s" },
  { id = "power", do = "power-loss", on = "n2" },
  { heal = "power" },
  { wait = "cleared", step = "power", timeout = "120s" },
  { wait = "isr-full", timeout = "120s" },
  { heal = "slow" },
  { wait = "cleared", step = "slow", timeout = "120s" },
  { wait = "isr-full", timeout = "120s" },
  { id = "error", do = "io-error", on = "n2" },
  { wait = "isr-without", step = "error", timeout = "120s" },
]
"#;

/// `None`: this machine lacks what the faults need.
#[track_caller]
fn run(plan: &str, more: &[&str]) -> Option<(Sandbox, Verdict)> {
    let sandbox = Sandbox::on(more);
    // With sessions of one second, a busy machine could cause an election before the fault affects
    // the broker.
    let more = [more, &LONG_SESSIONS].concat();
    let verdict = sandbox.run_plan(&format!("{HEAD}{plan}"), &more)?;
    verdict.assert_held();
    sandbox.assert_nothing_left();
    Some((sandbox, verdict))
}

/// The run directory contains no disk image and no backing directory of a node any more.
#[track_caller]
fn assert_no_disk_left(run: &Path) {
    for node in ["n1", "n2", "n3"] {
        for left in ["backing", "disk.img"] {
            let left = run.join("nodes").join(node).join(left);
            assert!(!left.exists(), "{} is left", left.display());
        }
    }
}

fn failing_disks_lose_nothing_acknowledged(target: &[&str]) {
    let Some((sandbox, verdict)) = run(&sequential(&FAILING), target) else { return };
    let failed = verdict.fault("io-error");
    assert_eq!(failed.last("disk_probe_failed")["error"], "Input/output error");
    assert!(failed.has("disk_probe_completed"), "writes succeed again: {}", failed.0);
    assert!(failed.sum("operations_failed", "count") > 0, "the broker's own operations failed");
    assert!(failed.has("process_dead"), "the broker exited: {}", failed.0);
    assert!(verdict.fault("slow").sum("operations_slowed", "count") > 0);
    let synced = verdict.fault("fsync-error").last("disk_probe_failed");
    assert_eq!(
        (&synced["operation"], &synced["error"]),
        (&json!("fsync"), &json!("Input/output error"))
    );
    assert!(verdict.fault("torn-write").has("write_torn"));
    let run = sandbox.latest("disks");
    assert_no_disk_left(&run);
    if target.is_empty() {
        // If a fault explains an exit, there is no warning.
        assert_eq!(read_json(&run.join("run.json"))["warnings"], json!([]));
        let logs =
            ["n1", "n2", "n3"].map(|node| read(&run.join("nodes").join(node).join("broker.log")));
        let mut errors = logs.iter().flat_map(|log| log.lines()).filter(|l| l.contains(" ERROR "));
        assert!(
            errors.any(|line| line.contains("Input/output error")),
            "the broker logs its reason"
        );
    }
}

/// `docs/findings/failed-index-sync.md`: the replica stays in the ISR for a while, and no write is
/// acknowledged.
#[test]
fn a_replica_of_apache_kafka_that_stops_fetching_breaks_liveness() {
    let Some(target) = kafka() else { return };
    let plan = include_str!("../../../../docs/findings/failed-index-sync/plan.toml");
    let sandbox = Sandbox::on(target);
    let Some(output) = sandbox.output_of_plan(plan, target).unless_lacking() else { return };
    let verdict = Verdict(output.code(1).json());
    let liveness = verdict.promise("liveness");
    assert_eq!(liveness["verdict"], "broken", "{liveness}");
    assert!(verdict.fault("fsync-error").has("disk_probe_failed"));
}

/// highwater writes these files, so the node does not sync them.
fn replaced_data_survives_a_power_loss(target: &[&str]) {
    let power_loss = (r#""power-loss", on = "n2""#, BRIEFLY);
    let wipe = (r#""wipe", on = "n2""#, BRIEFLY);
    let old_snapshot = (r#""old-snapshot", on = "n2""#, BRIEFLY);
    run(&sequential(&[wipe, power_loss, old_snapshot, power_loss]), target);
}

fn the_data_of_several_log_directories_is_replaced(target: &[&str]) {
    let faults = [(r#""wipe", on = "n2""#, BRIEFLY), (r#""old-snapshot", on = "n2""#, BRIEFLY)];
    run(&sequential(&faults), &[target, &["--set", "target.log_dirs=2"]].concat());
}

fn damaged_files_and_full_disks_lose_nothing_acknowledged(target: &[&str]) {
    let Some((_, verdict)) = run(&sequential(&DAMAGED), target) else { return };
    assert!(verdict.fault("truncate-tail").has("file_length_changed"));
    let old = verdict.fault("old-snapshot");
    assert!(old.sum("data_copied", "logs") > 0 && old.has("copy_restored"), "{}", old.0);
    let full = verdict.fault("full");
    assert_eq!(full.last("disk_probe_failed")["error"], "No space left on device");
    assert!(full.has("disk_probe_completed"), "writes succeed again: {}", full.0);
    assert!(verdict.fault("wipe").sum("data_deleted", "bytes") > 0);
}

/// No checksum covers the leader epoch of a batch, and a replica with a changed epoch may never be
/// in sync again. Records are so large that only one byte in 16,000 belongs to a leader epoch.
fn flipped_bits_lose_nothing_acknowledged(target: &[&str]) {
    let faults = [(r#""bit-flip", bits = 5, on = "follower""#, BRIEFLY)];
    let records = ["--set", "workload.record_bytes=64KiB", "--set", "workload.rate=50/s"];
    let more = [target, &records].concat();
    let Some((_, verdict)) = run(&sequential(&faults), &more) else { return };
    assert!(verdict.fault("bit-flip").has("bit_flipped"));
}

/// Every replica syncs each batch before it reports the new log end offset. The next sync of each
/// log fails on every broker.
#[test]
fn a_batch_whose_sync_failed_is_not_acknowledged() {
    // All brokers exit, so the observer gets no metadata. The plan therefore waits for a fixed
    // time.
    let faults = [(
        r#""fsync-error", path = "highwater-*.log", on = "all""#,
        r#"wait = "time", for = "5s""#,
    )];
    let plan = format!("[limits]\ndamaged = 3\n{}", sequential(&faults));
    // There are no consumers: the final reads show which records were lost.
    let more = ["--set", "flush=every-batch", "--set", "workload.consumers=0"];
    let Some((_, verdict)) = run(&plan, &more) else { return };
    assert!(verdict.fault("fsync-error").has("process_dead"));
}

fn a_slow_disk_can_lose_its_power_too(target: &[&str]) {
    let Some((sandbox, verdict)) = run(SLOW_WITHOUT_POWER, target) else { return };
    let power = verdict.fault("power-loss");
    assert!(power.has("power_cut") && power.has("disk_remounted"), "{}", power.0);
    assert!(verdict.fault("slow").sum("operations_slowed", "count") > 0);
    let failed = verdict.fault("io-error");
    assert_eq!(failed.last("disk_probe_failed")["error"], "Input/output error");
    assert_no_disk_left(&sandbox.latest("disks"));
}

#[test]
fn a_killed_harness_leaves_no_process_that_waits_for_its_disk() {
    let sandbox = Sandbox::new();
    let fault =
        "[[fault]]\nname = \"io-error\"\non = \"leader\"\nfrom = \"500ms\"\nfor = \"60s\"\n";
    sandbox.write("plan.toml", &format!("{HEAD}{fault}"));
    let Some(mut running) = sandbox.start_until_confirmed("disks") else { return };
    running.signal(rustix::process::Signal::KILL);
    running.wait();
    sandbox.run(["doctor", "--clean"]).code(0);
    sandbox.assert_nothing_left();
}

/// One of a broker's two log directories fails. Then logs in both directories of another broker are
/// truncated.
#[test]
fn apache_kafka_continues_without_one_of_its_log_directories() {
    let Some(target) = kafka() else { return };
    let faults = [
        // A broker reports a failed directory with its next heartbeat, five times a second with the
        // profile `fast`.
        (r#""log-dir-offline", on = "leader""#, r#"wait = "time", for = "6s""#),
        (r#""truncate-tail", on = "follower""#, BRIEFLY),
    ];
    let settings = [
        "--set",
        "target.log_dirs=2",
        "--set",
        "target.profile=fast",
        "--set",
        "topic.partitions=4",
    ];
    let more = [target, &settings].concat();
    let Some((sandbox, verdict)) = run(&sequential(&faults), &more) else { return };
    let offline = verdict.fault("log-dir-offline");
    assert!(offline.sum("operations_failed", "count") > 0);
    assert!(offline.has("process_dead"), "it was restarted to take the directory back");
    let truncated = verdict.fault("truncate-tail").all("file_length_changed");
    for directory in ["disk@1/", "disk@2/"] {
        let is_in = |entry: &&Value| entry["path"].as_str().is_some_and(|p| p.contains(directory));
        assert!(truncated.iter().any(is_in), "no log in {directory}: {truncated:?}");
    }

    // Only the replicas in that directory were offline: the broker was not fenced.
    let run = sandbox.latest("disks");
    let observed = read_json_lines(&run.join("cluster.jsonl"));
    let (from_ms, to_ms) = (offline.at_ms("asked_ms"), offline.at_ms("healed_ms"));
    let during = |line: &&Value| {
        line["at_ms"].as_u64().is_some_and(|at_ms| (from_ms..to_ms).contains(&at_ms))
    };
    let observations_of = |what: &'static str| {
        observed.iter().filter(during).filter(move |line| line["observed"] == what)
    };
    assert!(
        observations_of("partition").any(|line| line["offline"] != json!([])),
        "no replica was offline"
    );
    let broker = offline.nodes()[0][1..].parse::<i32>().expect("a broker's number is its id");
    let is_fenced =
        |line: &Value| line["fenced"].as_array().is_some_and(|ids| ids.contains(&json!(broker)));
    assert!(!observations_of("brokers").any(is_fenced), "n{broker} was fenced");
    for log in read_json(&run.join("replicas.json"))["logs"].as_array().expect("logs") {
        assert!(log["not_compared"].is_null() && log["differences"] == json!([]), "{log}");
    }
}

//! A run gets the evidence that it needs, and does not hold without it.

use crate::cluster::Cluster;
use crate::external::target;
use crate::sandbox::{LONG_LIMITS, Sandbox, read_json, wait_for};
use admin::Admin;
use rustix::process::Signal;
use std::fs;
use std::time::Duration;

const PLAN: &str = r#"
schema   = 1
name     = "plan"
topic    = { partitions = 2 }
workload = { producers = 1, consumers = 1, rate = "50/s", idempotence = false }
time     = { baseline = "1s", run = "1s" }
fault    = [{ name = "stall", on = "leader", for = "500ms", failover = true }]
"#;

#[test]
fn a_short_stall_lasts_until_a_long_session_has_expired() {
    let (cluster, sandbox) = (Cluster::up(&["broker.session.timeout.ms=9000"]), Sandbox::new());
    sandbox.write("plan.toml", &format!("{PLAN}{}", target(&cluster)));
    let printed = sandbox.run(["run", "plan.toml"].into_iter().chain(LONG_LIMITS)).code(0).out;
    assert!(printed.contains("The cluster replaced 1 leader (stall 1)"), "{printed}");
}

#[test]
fn a_cluster_that_refuses_all_writes_after_the_fault_does_not_hold() {
    let (cluster, sandbox) = (Cluster::up(&[]), Sandbox::new());
    let target = target(&cluster)
        .replace("[target]", "[target]\nrecovery = '15s'")
        .replace("kill -STOP", "touch due; until [ -e refusing ]; do sleep 0.1; done; kill -STOP");
    sandbox.write("plan.toml", &format!("{PLAN}{target}"));
    let arguments = ["run", "plan.toml"].into_iter().chain(LONG_LIMITS);
    let mut running = sandbox.start(arguments.chain(["--set", "time.heal=15s"]));
    wait_for("the fault is due", || sandbox.path("due").metadata().map_err(|why| why.to_string()));
    let mut admin = Admin::plaintext(&cluster.bootstrap, Duration::from_secs(10));
    let topics = admin.cluster(None).expect("the topics").topics;
    let topic = topics.iter().find(|topic| topic.partitions.len() == 2).expect("that of the run");
    admin.set_topic_setting(&topic.name, "max.message.bytes", Some("70")).expect("it is changed");
    sandbox.write("refusing", "");
    let printed = running.wait().code(2).out;
    assert!(printed.contains("acknowledged no write in the"), "{printed}");
    assert!(sandbox.lift_quarantines().concat().contains("took no write"));
}

#[test]
fn a_night_with_a_plan_that_can_never_fit_does_not_hold() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", PLAN);
    sandbox.write("long.toml", &PLAN.replace("plan", "long").replace("run = \"1s", "run = \"2h"));
    let command = "nightly plan.toml long.toml --budget 1h --json";
    let night = sandbox.run(command.split(' ').chain(LONG_LIMITS)).code(2).json();
    assert_eq!([&night["runs"][0]["verdict"], &night["verdict"]], ["held", "unknown"]);
}

/// The broker soon closes the file of its first segment, and only the final reads open it again.
const ROLLING: &str = r#"
schema   = 1
name     = "plan"
target   = { nodes = 1, properties = { "highwater.tail.cache.bytes" = "0" } }
workload = { producers = 1, consumers = 1, rate = "50/s" }
time     = { baseline = "1s", run = "10m" }
limits   = { damaged = 1 }
fault    = [{ name = "stall", on = "leader", from = "9m", for = "1s" }]

[topic]
partitions          = 1
replication_factor  = 1
min_insync_replicas = 1
properties          = { "segment.ms" = "500" }
"#;

#[test]
fn a_broker_that_exits_during_the_final_reads_is_not_available() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", ROLLING);
    let arguments = ["run", "plan.toml", "--json", "--progress", "lines"].into_iter();
    let short_reads = ["--set", "time.check=5s", "--set", "time.settle=15s"];
    let mut running = sandbox.start(arguments.chain(LONG_LIMITS).chain(short_reads));
    running.wait_for_progress("1 planned");
    let segment = sandbox.latest("plan").join("nodes/n1/data/highwater-0/00000000000000000000.log");
    let segment = segment.canonicalize().expect("the first segment");
    wait_for("the broker has closed its first segment", || {
        let descriptors = |(pid, _)| fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten();
        let mut open = sandbox.processes().into_iter().flat_map(descriptors).flatten();
        let is_open = open.any(|file| fs::read_link(file.path()).is_ok_and(|to| to == segment));
        (!is_open).then_some(()).ok_or_else(|| "it is open".to_string())
    });
    fs::remove_file(segment).expect("the segment is removed");
    running.signal(Signal::INT);
    running.wait();

    let verdict = read_json(&sandbox.latest("plan").join("verdict.json"));
    let mut obligations = verdict["obligations"].as_array().expect("a list").iter();
    let of_node = obligations.find(|obligation| obligation["claim"] == "node-available");
    let of_node = of_node.expect("that of n1").to_string();
    assert!(of_node.contains("n1 exited after the faults"), "{of_node}");
    sandbox.assert_nothing_left();
}

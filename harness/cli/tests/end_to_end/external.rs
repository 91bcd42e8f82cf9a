//! A cluster that highwater did not start: reached by its addresses, and harmed only by the plan's
//! commands.

use crate::cluster::{Cluster, Node, new_topic};
use crate::sandbox::{
    LONG_LIMITS, Sandbox, read, read_json, read_json_lines, signal, state, wait_for,
};
use crate::verdict::Verdict;
use admin::{Admin, NewTopic};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::time::Duration;

/// `PID`: the process of the node; `METRICS`: where it serves `GET /metrics`.
const NODE: &str = r#"
[[target.node]]
id      = ID
host    = "kafka-{id}"
metrics = "METRICS"
inject  = "kill -STOP PID && echo $HIGHWATER_FAULT on $HIGHWATER_HOST"
heal    = "kill -CONT PID"
probe   = """
state=$(ps -o stat= -p PID)
case $HIGHWATER_ACTION-$state in
  probe-effect-T*) echo stopped ;;
  probe-effect-* | probe-cleared-T*) exit 1 ;;
  *) echo running ;;
esac
"""
"#;

const PLAN: &str = r#"
schema = 1
name   = "stalled"

[topic]
partitions = 3
min_insync_replicas = 2

[workload]
producers = 1
consumers = 1
rate      = "200/s"

[[fault]]
name = "stall"
on   = "leader"
from = "500ms"
for  = "2s"

[[fault]]
name  = "change-config"
key   = "min.insync.replicas"
value = "1"
from  = "4s"
for   = "1s"

[time]
baseline = "2s"
run      = "6s"
"#;

/// The fault of the plan that needs a way to reach the nodes.
const STALL: &str = "name = \"stall\"\non   = \"leader\"";

/// With seed 5, longer than the run would take. It may be short, so it is not refused.
const OUTAGE: &str = r#"
schema = 1
name   = "outage"

[workload]
rate = "200/s"

[[fault]]
name = "stall"
on   = "n1"
from = "100ms"
for  = "5s..10m"

[limits]
others_offline = "1s"

[time]
baseline = "1s"
run      = "10m"
"#;

/// The `[target]` of the cluster, whose nodes are reached by commands.
pub fn target(cluster: &Cluster) -> String {
    let node = |(id, node): (u32, &Node)| {
        let properties = read(&node.directory.join("server.properties"));
        let mut lines = properties.lines();
        let metrics = lines.find_map(|line| line.strip_prefix("highwater.metrics.listener="));
        NODE.replace("ID\n", &format!("{id}\n"))
            .replace("METRICS", metrics.expect("each node has them"))
            .replace("PID", &node.process.pid.to_string())
    };
    let nodes: String = (1..).zip(cluster.nodes.values()).map(node).collect();
    target_with(cluster, &nodes)
}

/// The same, where `orders` may be unavailable.
fn target_with_consent(cluster: &Cluster) -> String {
    target(cluster).replace("[target]\n", "[target]\nunavailable = [\"orders\"]\n")
}

/// The `[target]` of the cluster with these entries of `[[target.node]]`.
pub fn target_with(cluster: &Cluster, nodes: &str) -> String {
    let bootstrap = cluster.bootstrap.replace(',', "\", \"");
    format!(
        "[target]\nkind = \"external\"\nbootstrap = [\"{bootstrap}\"]\nprofile = \"fast\"\n{nodes}"
    )
}

#[test]
fn a_night_on_a_running_cluster() {
    let cluster = Cluster::up(&[]);
    let mut admin = Admin::plaintext(&cluster.bootstrap, Duration::from_secs(10));
    let orders = new_topic("orders", 1, 3, &[]);
    admin.create_topic(&orders).expect("a topic of another application");

    let sandbox = Sandbox::new();
    sandbox.write("cluster.toml", &target(&cluster));
    sandbox.write("stalled.toml", PLAN);
    let dry = sandbox.run(["run", "stalled.toml", "--cluster", "cluster.toml", "--dry-run"]);
    let command = format!("#   stall: kill -STOP {}", cluster.nodes["n1"].process.pid);
    assert!(dry.out.contains(&command) && dry.out.contains("MiB to each broker"), "{}", dry.out);
    let arguments =
        ["nightly", "stalled.toml", "--cluster", "cluster.toml", "--budget", "2h", "--json"];
    let output = sandbox.run(arguments.iter().chain(&LONG_LIMITS)).code(0);

    let night = output.json();
    let run = &night["runs"][0];
    assert_eq!((&run["cell"], &run["verdict"]), (&"stalled".into(), &"held".into()), "{night:#}");
    let controls = night["controls"].as_array().expect("controls");
    assert!(
        controls.len() == 3 && controls.iter().all(|control| control["found"] == true),
        "{night:#}"
    );
    let nights = sandbox.path("store/nights");
    let report = nights.join(run["report"].as_str().expect("a report"));
    let verdict = Verdict(read_json(&report.with_file_name("verdict.json")));
    verdict.assert_held();
    assert_eq!(verdict.promise("replicas")["verdict"], "held");
    let stall = verdict.fault("stall");
    assert_eq!(stall.last("command_confirmed")["output"], "stopped");
    assert_eq!(stall.last("broker_silent")["result"], "timed_out");
    assert_eq!(stall.last("command_cleared")["output"], "running");
    let metrics = read_json_lines(&report.with_file_name("metrics.jsonl"));
    let has_values = |name: &&str| {
        metrics.iter().any(|line| line["node"] == *name && line["values"].is_object())
    };
    assert_eq!(["n1", "n2", "n3"].iter().filter(|name| has_values(name)).count(), 3);
    let page = read(&nights.join("index.html"));
    assert!(page.contains("stalled") && page.contains("report.html"));

    // Neither the run's topics nor the lock are left.
    let topics = admin.cluster(None).expect("the topics").topics;
    let names: Vec<&str> =
        topics.iter().filter(|topic| !topic.internal).map(|topic| topic.name.as_str()).collect();
    assert_eq!(names, ["orders"]);
    cluster.assert_alive();

    cluster.nodes["n3"].process.kill().expect("killed");
    wait_for("a replica is missing", || {
        let topics = admin.cluster(None).map_err(|error| error.to_string())?.topics;
        let mut partitions = topics.iter().flat_map(|topic| &topic.partitions);
        let is_missing = partitions.any(|partition| partition.isr.len() < partition.replicas.len());
        if is_missing { Ok(()) } else { Err(format!("{topics:?}")) }
    });
    let damaged = ["run", "stalled.toml", "--cluster", "cluster.toml", "--set", "time.setup=1s"];
    sandbox
        .run(damaged)
        .code(3)
        .stderr_contains(&["a cluster that is not healthy", "wait until every replica is in sync"]);
    sandbox.assert_nothing_left();
}

#[test]
fn a_lasting_outage_of_another_topic_ends_the_run() {
    let cluster = Cluster::up(&[]);
    let mut admin = Admin::plaintext(&cluster.bootstrap, Duration::from_secs(10));
    // Its only replica is on n1.
    admin.create_clock_topic("orders", &[1]).expect("a topic of another application");
    let sandbox = Sandbox::new();
    sandbox.write("outage.toml", &format!("{OUTAGE}{}", target(&cluster)));
    let refusal = ["would make the topic orders unavailable", "unavailable = [\"orders\"]"];
    sandbox.run(["run", "outage.toml"]).code(3).stderr_contains(&refusal);
    sandbox.write("outage.toml", &format!("{OUTAGE}{}", target_with_consent(&cluster)));
    let refusal = ["without its only replica", "--set limits.others_offline=20m"];
    sandbox
        .run(["run", "outage.toml", "--set", "fault.0.for=10m"])
        .code(3)
        .stderr_contains(&refusal);
    // The verdict is unknown.
    sandbox.run(["run", "outage.toml", "--seed", "5"].iter().chain(&LONG_LIMITS)).code(2);
    let run = read_json(&sandbox.latest("outage").join("run.json"));
    let why = run["interrupted"].as_str().expect("it has ended early");
    assert!(why.contains("orders-0 of another topic has been unavailable for 1 s"), "{why}");
    assert_ne!(state(cluster.nodes["n1"].process.pid), Some('T'), "the fault was healed");
    assert!(sandbox.lift_quarantines().concat().contains("orders-0"));
    cluster.assert_alive();
    sandbox.assert_nothing_left();
}

#[test]
fn an_outage_of_another_topic_ends_the_run_before_its_first_fault_too() {
    let cluster = Cluster::up(&[]);
    let mut admin = Admin::plaintext(&cluster.bootstrap, Duration::from_secs(10));
    admin.create_clock_topic("orders", &[1]).expect("a topic of another application");
    let sandbox = Sandbox::new();
    let plan = OUTAGE.replace("baseline = \"1s\"", "baseline = \"10m\"").replace("100ms", "0s");
    sandbox.write("outage.toml", &format!("{plan}{}", target_with_consent(&cluster)));
    let mut running = sandbox.start(["run", "outage.toml"].iter().chain(&LONG_LIMITS));
    running.wait_for_progress(" baseline ");
    let pid = cluster.nodes["n1"].process.pid;
    signal(pid, Signal::STOP);
    // Because of the topic or of its broker, whichever is noticed first.
    running.wait_for_progress("ending the run: ");
    signal(pid, Signal::CONT);
    running.wait().code(2);
    let verdict = Verdict(read_json(&sandbox.latest("outage").join("verdict.json")));
    assert_eq!(verdict.fault("stall").0["state"], "not-injected");
    assert!(sandbox.lift_quarantines().is_empty(), "no fault has caused it");
    sandbox.assert_nothing_left();
}

/// Its first fault kills a controller, which the plan's commands do not start again.
const CONTROLLER_LOST: &str = r#"
schema = 1
name   = "controller-lost"

[workload]
rate = "100/s"

[[fault]]
name = "kill"
on   = "c1"
for  = "6s"

[[fault]]
name = "elect-preferred"
from = "8s"

[time]
baseline = "1s"
run      = "9s"
"#;

#[test]
fn no_fault_is_injected_while_a_controller_is_missing() {
    let cluster = Cluster::up_with_options(&["--controllers", "3"], &[]);
    let properties = read(&cluster.nodes["c1"].directory.join("server.properties"));
    let id = properties.lines().find_map(|line| line.strip_prefix("node.id=")).expect("its id");
    let node = format!(
        "[[target.node]]\nid = {id}\ninject = \"kill -KILL {}\"\nheal = \"true\"\n",
        cluster.nodes["c1"].process.pid
    );
    let target = target_with(&cluster, &node);
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", &(CONTROLLER_LOST.replace("c1", &format!("c{id}")) + &target));
    let dry = sandbox.run(["run", "plan.toml", "--dry-run"]).code(0).out;
    assert!(dry.contains("kill: kill -KILL"), "controllers are listed too: {dry}");

    let briefly =
        ["--set", "time.heal=5s", "--set", "target.recovery=5s", "--set", "time.settle=10s"];
    let run = ["run", "plan.toml", "--json"].iter().chain(&LONG_LIMITS).chain(&briefly);
    let output = sandbox.run(run).code(2);
    let verdict = Verdict(output.json());
    assert_eq!(verdict.fault("elect-preferred").0["state"], "not-injected");
    assert_eq!(verdict.promise("liveness")["verdict"], "unknown", "highwater did not restart it");
    let record = read_json(&sandbox.latest("controller-lost").join("run.json"));
    assert!(record["repair"].to_string().contains("doctor --clean"), "{record}");
    sandbox.run(["doctor", "--clean"]).code(0);
    assert_eq!(sandbox.lift_quarantines().len(), 1, "cleaning lifts no quarantine");
    let missing = format!("the controllers [{id}] do not fetch");
    sandbox
        .run(["run", "plan.toml", "--set", "time.setup=1s"])
        .code(3)
        .stderr_contains(&[&missing]);
    sandbox.assert_nothing_left();
}

#[test]
fn a_command_that_succeeds_without_an_effect_confirms_no_fault() {
    // A broker that waits 250 ms for the processor looks stalled.
    skipped::needs_whole_machine();
    let cluster = Cluster::up(&[]);
    let sandbox = Sandbox::new();
    let node = "[[target.node]]\ninject = \"true\"\nprobe = \"true\"\nheal = \"true\"\n";
    let target = target_with(&cluster, node);
    let plan = PLAN.replace("\"4s\"", "\"9m\"").replace("\"6s\"", "\"10m\"");
    let output = sandbox.output_of_plan(&format!("{plan}{target}"), &LONG_LIMITS);
    let verdict = Verdict(output.code(2).json());
    let reason = verdict.fault("stall").last("not_confirmed")["reason"].to_string();
    assert!(reason.contains("the broker still responds"), "{reason}");
    assert_eq!(verdict.fault("change-config").0["state"], "not-injected");
    sandbox.assert_nothing_left();
}

#[test]
fn an_external_cluster_is_refused_before_anything_is_touched() {
    let sandbox = Sandbox::new();
    sandbox.write("stalled.toml", PLAN);
    let nobody = ["run", "stalled.toml", "--bootstrap", "127.0.0.1:1"];
    // The plan's stall needs a way to reach the nodes.
    let refused = sandbox.run(nobody).code(64);
    assert!(refused.err.contains("[[target.node]]"), "{}", refused.err);
    sandbox.write("config.toml", &PLAN.replace(STALL, "name = \"elect-preferred\""));
    let unreachable = ["run", "config.toml", "--bootstrap", "127.0.0.1:1"];
    let refused = sandbox.run(unreachable).code(3);
    assert!(refused.err.contains("cannot reach the cluster: "), "{}", refused.err);
    assert!(!sandbox.path("store").join("stalled").exists());
}

#[test]
fn waiting_for_the_lock_of_a_killed_run_can_be_interrupted() {
    let cluster = Cluster::up(&[]);
    let mut admin = Admin::plaintext(&cluster.bootstrap, Duration::from_secs(10));
    let lock = new_topic("highwater-lock", 1, 3, &[]);
    admin.create_topic(&lock).expect("the lock of a run that was killed");
    let sandbox = Sandbox::new();
    sandbox.write("config.toml", &PLAN.replace(STALL, "name = \"elect-preferred\""));
    let mut running =
        sandbox.start(["run", "config.toml", "--bootstrap", cluster.bootstrap.as_str()]);
    running.wait_for_progress("the cluster is locked");
    running.signal(Signal::INT);
    running.wait().code(3).stderr_contains(&["interrupted while waiting for the lock"]);
}

#[test]
fn the_group_of_a_killed_run_is_named_until_it_is_deleted() {
    let cluster = Cluster::up(&["group.initial.rebalance.delay.ms=0"]);
    let (sandbox, group) = (Sandbox::new(), format!("highwater-{:020}", 7));
    let name = format!("{group}-queue");
    let topic = NewTopic { name, partitions: 1, replication_factor: 3, settings: BTreeMap::new() };
    Admin::plaintext(&cluster.bootstrap, Duration::from_secs(30)).create_topic(&topic).unwrap();
    let mut config = rdkafka::ClientConfig::new();
    config.set("bootstrap.servers", &cluster.bootstrap).set("group.id", &group);
    config.set("topic.metadata.refresh.interval.ms", "200");
    let member: BaseConsumer = config.create().unwrap();
    member.subscribe(&[&topic.name]).unwrap();
    wait_for("the member has its partition", || {
        member.poll(Duration::ZERO);
        (member.assignment().unwrap().count() == 1).then_some(()).ok_or("it has none".to_string())
    });
    let plan = "schema = 1\nname = \"clean\"\n[[fault]]\nname = \"elect-preferred\"\n";
    sandbox.write("plan.toml", &(plan.to_string() + &target_with(&cluster, "")));
    let clean = || sandbox.run(["doctor", "--clean", "plan.toml"]);
    assert!(clean().code(3).out.contains("NON_EMPTY_GROUP"));
    drop(member);
    assert!(clean().code(0).out.contains(&topic.name));
}

#[test]
fn a_broker_that_fails_without_a_fault_ends_an_exploration() {
    let (cluster, sandbox) = (Cluster::up(&[]), Sandbox::new());
    let options = "explore -v --json --set workload.name=queue --set time.baseline=10m --bootstrap";
    let mut running = sandbox.start(options.split(' ').chain([cluster.bootstrap.as_str()]));
    let pid = cluster.nodes["n1"].process.pid;
    for (text, next) in [(" in flight", Signal::STOP), ("ending the run: n1", Signal::CONT)] {
        running.wait_for_progress(text);
        signal(pid, next);
    }
    let result = running.wait().code(2).json();
    assert!(result["incomplete"].to_string().contains("n1 stopped responding"), "{result:#}");
    sandbox.assert_nothing_left();
}

//! A node that does not return after a fault breaks the promise of liveness. The verdict names the
//! node, the fault and the reason from the node's log.

use crate::sandbox::{Running, Sandbox, on_both_targets, read, read_json, read_json_lines, signal};
use crate::verdict::Verdict;
use rustix::process::Signal;
use std::fs;
use std::path::Path;

on_both_targets!(a_node_that_does_not_return_breaks_liveness);
on_both_targets!(a_cluster_that_ends_without_a_quorum_has_not_held);

/// The broker is down until the controller has fenced it, so that the observer sees its restart.
/// The test has ten seconds after that to change a file on the broker's disk.
const PLAN: &str = r#"
schema = 1
name = "absent"
[target]
kind = "KIND"
profile = "fast"
[topic]
partitions = 3
[workload]
rate = "200/s"
record_bytes = "256B"
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "14s"
heal = "4s"
settle = "20s"
deadline = "20s"
[[recipe]]
name = "killed"
from = "500ms"
step = [
  { id = "dead", do = "kill", on = "n3" },
  { wait = "fenced", step = "dead", timeout = "60s" },
  { wait = "time", for = "10s" },
]
"#;

/// A node id that no node of the cluster has.
const OTHER_ID: &str = "987654321";

fn a_node_that_does_not_return_breaks_liveness(target: &[&str]) {
    let sandbox = Sandbox::on(target);
    let kind = if target.is_empty() { "bundled" } else { "kafka" };
    sandbox.write("plan.toml", &PLAN.replace("KIND", kind));
    let running = sandbox.start_until_confirmed("absent");
    let mut running = running.expect("a process can be killed on any machine");
    let run = sandbox.latest("absent");
    set_other_id(&run.join("nodes/n3/data"));

    let output = running.wait().code(1);
    let verdict = Verdict(read_json(&run.join("verdict.json")));
    assert_eq!(verdict.fault("kill").0["state"], "not-returned");
    let absent = verdict.0["absent"].as_array().expect("nodes that did not return");
    let [absent] = &absent[..] else { panic!("one node did not return: {absent:?}") };
    assert_eq!(absent["node"], "n3");
    assert_eq!(absent["fault"], 1);
    assert_eq!(absent["state"], "exit status: 1");
    let liveness = verdict.promise("liveness");
    assert_eq!(liveness["verdict"], "broken", "{liveness}");
    let because = absent["because"].as_str().expect("a sentence");
    let reason = liveness["because"].as_str().expect("a sentence");
    assert!(reason.contains(because), "{reason}");
    assert_eq!(verdict.promise("real-test")["verdict"], "held");

    // The node's log contains the id in its data directory.
    assert!(absent["lines"].to_string().contains(OTHER_ID), "{}", absent["lines"]);
    assert!(output.out.contains(OTHER_ID), "{}", output.out);
    for name in ["report.html", "junit.xml"] {
        assert!(read(&run.join(name)).contains(OTHER_ID), "{name} does not say why");
    }
    let again = sandbox.run(["check", "store/absent/latest", "--json"]).code(1).json();
    assert_eq!(again, verdict.0);
    sandbox.assert_nothing_left();
}

/// As with KAFKA-14946, after which the process neither works nor exits.
#[test]
fn a_controller_that_runs_but_does_not_fetch_breaks_liveness() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", &PLAN.replace("KIND\"", "bundled\"\ncontrollers = 3"));
    let mut running = sandbox.start_until_confirmed("absent").expect("a kill needs nothing");
    stop(&sandbox, "c2");
    running.wait().code(1);
    let verdict = read_json(&sandbox.latest("absent").join("verdict.json"));
    assert_eq!(verdict["absent"][0]["node"], "c2", "{}", verdict["because"]);
    sandbox.assert_nothing_left();
}

/// Brokers serve without a controller until a leader or an ISR has to change. This stall
/// changes neither.
const SHORT_STALL: &str = r#"
schema = 1
name = "absent"
[target]
kind = "KIND"
profile = "kafka-defaults"
controllers = 3
[topic]
partitions = 3
[workload]
rate = "100/s"
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "15s"
settle = "30s"
deadline = "20s"
[[fault]]
name = "stall"
on = "n3"
from = "200ms"
for = "300ms"
"#;

fn start_until_the_stall_is_cleared(sandbox: &Sandbox, kind: &str) -> Running {
    sandbox.write("plan.toml", &SHORT_STALL.replace("KIND", kind));
    let mut running = sandbox.start_until_confirmed("absent").expect("a stall needs nothing");
    running.wait_for_progress("cleared, ");
    running
}

fn a_cluster_that_ends_without_a_quorum_has_not_held(target: &[&str]) {
    let sandbox = Sandbox::on(target);
    let kind = if target.is_empty() { "bundled" } else { "kafka" };
    let mut running = start_until_the_stall_is_cleared(&sandbox, kind);
    stop(&sandbox, "c1");
    stop(&sandbox, "c2");
    running.wait().code(2);
    let verdict = Verdict(read_json(&sandbox.latest("absent").join("verdict.json")));
    let liveness = verdict.promise("liveness");
    assert_eq!(liveness["verdict"], "unknown");
    assert!(liveness["because"].to_string().contains("cannot describe the quorum"), "{liveness}");
    sandbox.assert_nothing_left();
}

#[test]
fn a_node_breaks_no_promise_if_the_wait_for_it_is_interrupted() {
    let sandbox = Sandbox::new();
    let mut running = start_until_the_stall_is_cleared(&sandbox, "bundled");
    stop(&sandbox, "c2");
    running.wait_for_progress("waiting for c2");
    // Two equal signals may arrive as one.
    running.signal(Signal::INT);
    running.signal(Signal::TERM);
    running.wait().code(2);
    let verdict = Verdict(read_json(&sandbox.latest("absent").join("verdict.json")));
    assert_eq!(verdict.0["absent"][0]["node"], "c2");
    assert_eq!(verdict.promise("liveness")["verdict"], "unknown");
    sandbox.assert_nothing_left();
}

#[test]
fn a_controller_that_stops_just_before_the_end_has_not_returned() {
    let sandbox = Sandbox::new();
    let mut running = start_until_the_stall_is_cleared(&sandbox, "bundled");
    let observations = read_json_lines(&sandbox.latest("absent").join("cluster.jsonl"));
    let quorum = observations.iter().rfind(|seen| seen["observed"] == "quorum").expect("a quorum");
    let follower = if quorum["leader"] == quorum["voters"][0] { "c2" } else { "c1" };
    stop(&sandbox, follower);
    running.signal(Signal::INT);
    running.wait();
    let verdict = read_json(&sandbox.latest("absent").join("verdict.json"));
    assert_eq!(verdict["absent"][0]["node"], follower, "{}", verdict["because"]);
    sandbox.assert_nothing_left();
}

fn stop(sandbox: &Sandbox, node: &str) {
    let (mut processes, directory) = (sandbox.processes().into_iter(), format!("/{node}/"));
    let (pid, _) = processes.find(|(_, command)| command.contains(&directory)).expect("it runs");
    signal(pid, Signal::STOP);
}

/// Writes another node's id into the data directory. The node then refuses to start.
fn set_other_id(data: &Path) {
    let path = data.join("meta.properties");
    let text = fs::read_to_string(&path).expect("its disk is formatted");
    assert!(text.contains("node.id=3"), "{text}");
    let text = text.replace("node.id=3", &format!("node.id={OTHER_ID}"));
    fs::write(&path, text).expect("the test owns the file");
}

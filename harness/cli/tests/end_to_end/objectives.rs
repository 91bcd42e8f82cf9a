//! Objectives and `--fail-on` decide the exit code, and leave the verdict as it is.

use crate::cluster::Cluster;
use crate::sandbox::{LONG_LIMITS, Sandbox, read};
use crate::verdict::named;

/// No broker replaces a leader within a second, so the stall is an outage.
const PLAN: &str = r#"
schema     = 1
name       = "plan"
topic      = { partitions = 2 }
workload   = { producers = 1, consumers = 0, rate = "50/s" }
time       = { baseline = "1s", run = "1s" }
fault      = [{ name = "stall", on = "leader", for = "1s", failover = true }]
objectives = { longest_outage = "300ms", availability = "50%", p99_latency = "1h" }
"#;

#[test]
fn a_missed_objective_fails_a_run_that_holds() {
    let sandbox = Sandbox::new();
    let more = [&LONG_LIMITS[..], &["--set", "objectives.availability=99.999%"]].concat();
    let verdict = sandbox.output_of_plan(PLAN, &more).code(4).json();
    assert_eq!(verdict["verdict"], "held");
    let status = |name| &named(&verdict["objectives"], name)["status"];
    assert_eq!(status("longest_outage"), "missed");
    assert_eq!(status("availability"), "unknown", "it needs 300,000 sends");
    let junit = read(&sandbox.latest("plan").join("junit.xml"));
    assert_eq!([junit.contains("<failure"), junit.contains("<error")], [true; 2], "{junit}");
    let printed = sandbox.run(["check", "store/plan/latest"]).code(4).out;
    assert!(printed.contains("1 OF 3 OBJECTIVES MISSED"), "{printed}");
}

#[test]
fn a_missed_objective_fails_a_night_that_holds() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", PLAN);
    let command = ["nightly", "plan.toml", "--json"];
    let night = sandbox.run(command.into_iter().chain(LONG_LIMITS)).code(4).json();
    assert_eq!(night["verdict"], "held");
    assert_eq!(named(&night["runs"][0]["objectives"], "availability")["status"], "met");
    for file in ["summary.md", "index.html", "junit.xml"] {
        let text = read(&sandbox.path("store/nights").join(file));
        assert!(text.contains("longest_outage missed: writes stopped for"), "{file}: {text}");
    }
}

#[test]
fn a_watch_is_too_short_for_an_objective_of_an_hour() {
    let (cluster, sandbox) = (Cluster::up(&[]), Sandbox::new());
    let command = "watch --time 1s --fail-on loss --set objectives.longest_outage=1h --json";
    let arguments = command.split(' ').chain(["--bootstrap", &cluster.bootstrap]);
    let verdict = sandbox.run(arguments.chain(LONG_LIMITS)).code(2).json();
    assert_eq!(verdict["objectives"][0]["status"], "unknown");
}

/// The leader acknowledges records while it is cut off, and truncates them afterwards.
const LOSSY: &str = r#"
schema   = 1
name     = "lossy"
topic    = { partitions = 1 }
workload = { producers = 1, consumers = 0, rate = "50/s", acks = 1 }
time     = { baseline = "1s", run = "1s" }
fault    = [{ name = "cut", on = "leader", peers = "nodes", for = "1s", failover = true }]
"#;

#[test]
fn a_loss_without_a_promise_fails_a_run_on_request() {
    let more = [&LONG_LIMITS[..], &["--fail-on", "loss"]].concat();
    let verdict = Sandbox::new().output_of_plan(LOSSY, &more).code(1).json();
    assert_eq!(verdict["verdict"], "not promised");
}

//! Commands that lie, or do something else than they should: the run is unknown, injects nothing
//! more, and restores the cluster.

use crate::sandbox::{LONG_LIMITS, Sandbox};
use crate::unsupervised::{SCRIPT, Unsupervised};
use crate::verdict::Verdict;

pub const KILL: &str = r#"name = "kill", on = "n1", for = "2s""#;
const STALL: &str = r#"name = "stall", on = "n1", for = "1m""#;
const CUT: &str = r#"name = "cut", on = "n1", peers = "nodes", for = "1m""#;
pub const TERMINATE: &str = "kill -TERM $(cat $HIGHWATER_NODE_ID.pid)";
const RUN: [&str; 2] = ["run", "plan.toml"];

/// A plan with this fault, and a kill of n3 that is due at once after it.
pub fn plan(fault: &str, target: &str) -> String {
    format!(
        "schema = 1\nname = \"effects\"\n\
         fault = [{{ {fault}, from = \"0s\" }}, {{ name = \"kill\", on = \"n3\", from = \"10ms\", \
         for = \"1s\" }}]\n\
         [topic]\npartitions = 3\n[workload]\nrate = \"200/s\"\n[time]\nbaseline = \"1s\"\n\
         run = \"1s\"\n{target}"
    )
}

/// Why the run with this fault is unknown. The fault after it must not have been injected.
#[track_caller]
pub fn reason(sandbox: &Sandbox, fault: &str, target: &str) -> String {
    sandbox.write("plan.toml", &plan(fault, target));
    let verdict =
        Verdict(sandbox.run(RUN.iter().chain(&LONG_LIMITS).chain(&["--json"])).code(2).json());
    let states: Vec<_> = verdict.faults().iter().map(|fault| &fault.0["state"]).collect();
    assert_eq!(states, ["not-confirmed", "not-injected"], "{}", verdict.0["because"]);
    assert_eq!(sandbox.lift_quarantines().len(), 1);
    verdict.0["because"].to_string()
}

#[test]
fn a_fault_with_another_effect_ends_the_run() {
    let sandbox = Sandbox::new();
    let cluster = Unsupervised::bundled(&sandbox);
    let as_kill = "HIGHWATER_FAULT=kill sh node.sh";
    let on_n2 = "HIGHWATER_NODE_ID=2 sh node.sh";
    let on_two = &format!("{SCRIPT}; {on_n2}");
    for (fault, inject, heal, expected) in [
        (CUT, "true", "true", "still replicates"),
        (KILL, "HIGHWATER_FAULT=stall sh node.sh", SCRIPT, "its process has not ended"),
        (KILL, on_n2, on_n2, "n2 stopped responding"),
        (STALL, as_kill, as_kill, "its process has ended"),
        (STALL, on_two, on_two, "n2 stopped responding"),
    ] {
        let reason = reason(&sandbox, fault, &cluster.target(inject, heal, None));
        assert!(reason.contains(expected), "{inject}: {reason}");
        assert_eq!(cluster.missing(), 0, "{inject}");
    }
    let reason = reason(&sandbox, KILL, &cluster.target(TERMINATE, SCRIPT, Some(SCRIPT)));
    assert!(reason.contains("controlled shutdown"), "{reason}");
    cluster.stop();
}

#[test]
fn a_short_exit_of_another_broker_is_noticed_during_a_stall() {
    let sandbox = Sandbox::new();
    let cluster = Unsupervised::bundled(&sandbox);
    let on_n2 = "HIGHWATER_NODE_ID=2 HIGHWATER_FAULT=kill sh node.sh";
    let heal = format!("kill -KILL $(cat 2.pid); sleep 1; {on_n2}; {SCRIPT}");
    let reason = reason(&sandbox, &STALL.replace("1m", "3s"), &cluster.target(SCRIPT, &heal, None));
    assert!(reason.contains("n2 stopped responding"), "{reason}");
    cluster.stop();
}

#[test]
fn a_broker_that_highwater_cannot_restart_is_not_the_failure_of_the_cluster() {
    let sandbox = Sandbox::new();
    let cluster = Unsupervised::bundled(&sandbox);
    let target = cluster.target(SCRIPT, "[ ! -e repaired ] || sh node.sh", None);
    sandbox.write("plan.toml", &plan(KILL, &target));
    let briefly =
        ["--set", "target.recovery=5s", "--set", "time.heal=5s", "--set", "time.settle=20s"];
    let output = sandbox.run(RUN.iter().chain(&LONG_LIMITS).chain(&briefly)).code(2);
    let last = output.out.lines().last().expect("a summary");
    assert!(last.contains("repair n1: `highwater doctor --clean"), "{}", output.out);
    sandbox.write("repaired", "");
    sandbox.run(["doctor", "--clean"]).code(0);
    cluster.wait_until_up();
    cluster.stop();
}

#[test]
fn a_broker_that_heal_runs_in_the_foreground_outlives_the_time_limit() {
    let sandbox = Sandbox::new();
    let cluster = Unsupervised::bundled(&sandbox);
    let heal = "echo $$ > $HIGHWATER_NODE_ID.pid; exec sh $HIGHWATER_NODE_ID.command";
    let target = cluster.target(SCRIPT, heal, Some(SCRIPT)) + "timeout = \"5s\"\n";
    sandbox.write("plan.toml", &plan(KILL, &target));
    sandbox.run(RUN.iter().chain(&LONG_LIMITS)).code(0);
    assert_eq!(cluster.missing(), 0);
    cluster.stop();
}

#[test]
fn no_fault_follows_a_failed_baseline() {
    let sandbox = Sandbox::new();
    let cluster = Unsupervised::bundled(&sandbox);
    sandbox.write("plan.toml", &plan(KILL, &cluster.target("touch injected", SCRIPT, None)));
    // Producers linger for longer than this.
    let late = ["--set", "time.deadline=1ms", "--set", "time.warm_up=1s"];
    sandbox.run(RUN.iter().chain(&late)).code(2).stderr_contains(&["no fault was injected"]);
    assert!(!sandbox.path("injected").exists());
    cluster.stop();
}

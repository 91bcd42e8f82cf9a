//! A harness that fails, or is killed or interrupted: `doctor` finds and removes what is left, and
//! the history so far can be judged.

use crate::sandbox::{
    KILLED_BY_SIGNAL, Running, Sandbox, read, read_json, read_json_lines, signal, state, wait_for,
};
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

const UNKNOWN: i32 = 2;

/// A leader is stopped for longer than the test takes, so it is stopped when the run ends.
const PLAN: &str = r#"
schema = 1
name   = "long-stall"

[target]
kind  = "bundled"
nodes = 3

[topic]
partitions         = 3
replication_factor = 3
min_insync_replicas = 2

[workload]
producers    = 1
consumers    = 1
rate         = "500/s"
record_bytes = "256B"

[[fault]]
name = "stall"
on   = "leader"
from = "200ms"
for  = "100s"

[time]
baseline = "1s"
run      = "110s"
heal     = "120s"
settle   = "120s"
check    = "120s"
"#;

/// Starts the plan and waits until its node is stopped. The file name contains markup, because the
/// report shows it.
fn start_until_stalled(sandbox: &Sandbox) -> (Running, PathBuf, u32) {
    let name = "<b>long&stall.toml";
    sandbox.write(name, PLAN);
    let mut running = sandbox.start(["run", name, "--seed", "3", "--progress", "lines"]);
    let run = wait_for("the run has a directory", || {
        running.assert_runs();
        let link = sandbox.path("store/long-stall/latest");
        link.canonicalize().map_err(|error| error.to_string())
    });
    let stall = wait_for("the stall is confirmed", || {
        running.assert_runs();
        let lines = read_json_lines(&run.join("faults.jsonl"));
        let confirmed = |line: &&Value| line["name"] == "stall" && line["state"] == "confirmed";
        lines.iter().find(confirmed).cloned().ok_or_else(|| format!("{lines:?}"))
    });
    let node = stall["nodes"][0].as_str().expect("a node").to_string();
    let marker = format!("/nodes/{node}/server.properties");
    let processes = sandbox.processes();
    let stopped = processes.iter().find(|(_, line)| line.contains(&marker));
    let (pid, _) = stopped.unwrap_or_else(|| panic!("{node} is not among {processes:?}"));
    assert_eq!(state(*pid), Some('T'), "{node} is stopped");
    (running, run, *pid)
}

/// Judges the interrupted run again. No promise is broken, and nothing panics.
fn judged(sandbox: &Sandbox, run: &Path) -> Value {
    let path = run.to_str().expect("a path of ASCII");
    let output = sandbox.run(["check", path, "--json"]);
    assert!([0, UNKNOWN].contains(&output.code), "{output:?}");
    output.stderr_contains(&[]).json()
}

#[test]
fn doctor_removes_what_a_killed_harness_leaves_behind() {
    let sandbox = Sandbox::new();
    let (mut running, run, stalled) = start_until_stalled(&sandbox);
    let busy = sandbox.run(["doctor"]).code(0).out;
    assert!(busy.contains(&format!("a run in progress (pid {})", running.pid())), "{busy}");
    let busy = sandbox.run(["doctor", "--json"]).code(0).json();
    assert_eq!(busy["left_behind"], serde_json::json!([]));
    let alone = sandbox.run(["doctor", "--clean"]).code(0).out;
    assert!(alone.contains("skipped: a run in progress"), "{alone}");
    running.assert_runs();

    running.signal(Signal::KILL);
    assert_eq!(running.wait().code, KILLED_BY_SIGNAL);
    // When a process group becomes orphaned, the kernel sends SIGHUP and SIGCONT to its stopped
    // processes. So the stalled node exits, unless the test runs under nohup. It is excluded here;
    // the others keep running.
    let mut alive = sandbox.processes();
    alive.retain(|(pid, _)| *pid != stalled);
    assert!(alive.len() >= 2, "the other brokers keep running: {alive:?}");
    let (stopped, _) = alive.first().expect("a broker that was not stalled");
    signal(*stopped, Signal::STOP);
    // Its threads stop one after the other, and the process counts as stopped after the last one.
    let left = wait_for("doctor reports the stopped process", || {
        let left = sandbox.run(["doctor"]).code(0).out;
        match left.contains(&format!("stopped process {stopped} (n")) {
            true => Ok(left),
            false => Err(left),
        }
    });
    for (pid, _) in &alive {
        assert!(left.contains(&format!("process {pid} (n")), "{pid} is not in\n{left}");
    }
    assert_eq!(state(*stopped), Some('T'), "doctor changes nothing without --clean");
    let report = sandbox.run(["doctor", "--json"]).code(0).json();
    assert!(report["left_behind"].as_array().map(Vec::len) >= Some(alive.len()), "{report}");

    let done = sandbox.run(["doctor", "--clean"]).code(0).out;
    for (pid, _) in &alive {
        assert!(done.contains(&format!("killed process {pid} (n")), "{pid} is not in\n{done}");
        assert!(state(*pid).is_none_or(|state| state == 'Z'), "{pid} is still there");
    }
    sandbox.assert_nothing_left();
    assert!(sandbox.run(["doctor"]).code(0).out.contains("nothing was left behind"));
    assert!(sandbox.run(["doctor", "--clean"]).code(0).out.contains("nothing was left behind"));

    let verdict = judged(&sandbox, &run);
    assert_eq!(verdict["verdict"], "unknown", "there are no final reads: {verdict}");
    assert!(verdict["counts"]["ok"].as_u64() > Some(0), "the recorded sends count");
    assert_eq!(verdict["faults"][0]["state"], "confirmed");
    let path = run.to_str().expect("a path of ASCII");
    sandbox.run(["report", path]).code(0);
    assert!(read(&run.join("report.html")).contains("<b>Interrupted:</b>"));
    assert_eq!(read_json(&run.join("verdict.json"))["verdict"], "unknown");
    assert!(sandbox.run(["list", "runs"]).code(0).out.contains("unknown"));
    a_history_truncated_anywhere_can_be_judged(&sandbox, &run);
}

/// A killed harness may leave an incomplete last block.
fn a_history_truncated_anywhere_can_be_judged(sandbox: &Sandbox, run: &Path) {
    let history = fs::read(run.join("history.hwh")).expect("a history");
    let length = history.len();
    let cuts = [0, 1, 7, 16, length / 3, length / 2, length - 1000, length - 7, length - 1];
    for cut in cuts {
        fs::write(run.join("history.hwh"), &history[..cut])
            .expect("the directory can be written to");
        let verdict = judged(sandbox, run);
        assert_eq!(
            verdict["verdict"], "unknown",
            "truncated to {cut} of {length} bytes: {verdict}"
        );
    }
    fs::remove_file(run.join("history.hwh")).expect("it is there");
    assert_eq!(judged(sandbox, run)["verdict"], "unknown", "a run without a history");
}

#[test]
fn a_harness_killed_while_its_cluster_starts_leaves_nothing_behind() {
    let sandbox = Sandbox::new();
    let mut running = sandbox.start(["run", "smoke", "--progress", "none"]);
    wait_for("a broker is running", || {
        running.assert_runs();
        let brokers = sandbox.processes().into_iter().filter(|(pid, _)| *pid != running.pid());
        if brokers.count() > 0 { Ok(()) } else { Err("no broker is running".to_string()) }
    });
    running.signal(Signal::KILL);
    assert_eq!(running.wait().code, KILLED_BY_SIGNAL);
    sandbox.run(["doctor", "--clean"]).code(0);
    sandbox.assert_nothing_left();
    judged(&sandbox, &sandbox.latest("smoke"));
}

#[test]
fn a_cluster_that_does_not_start_leaves_its_logs_and_no_data() {
    let sandbox = Sandbox::new();
    let never = "target.properties.controller.quorum.election.timeout.ms=86400000";
    let arguments = ["run", "smoke", "--set", never, "--set", "time.setup=2s"];
    sandbox.run(arguments).code(3).stderr_contains(&["the cluster did not start"]);
    sandbox.assert_nothing_left();
    let node = sandbox.latest("smoke").join("nodes/n1");
    assert!(node.join("broker.log").exists() && !node.join("data").exists());
}

#[test]
fn an_interrupted_start_of_a_cluster_leaves_nothing_behind() {
    let sandbox = Sandbox::new();
    // The cluster cannot be ready before the signal, because no controller is elected.
    let never = "controller.quorum.election.timeout.ms=86400000";
    let mut running = sandbox.start(["cluster", "up", "--property", never]);
    wait_for("a broker is running", || {
        running.assert_runs();
        let brokers = sandbox.processes().into_iter().filter(|(pid, _)| *pid != running.pid());
        if brokers.count() > 0 { Ok(()) } else { Err("no broker is running".to_string()) }
    });
    running.signal(Signal::INT);
    running.wait().code(3).stderr_contains(&["interrupted while waiting"]);
    sandbox.assert_nothing_left();
}

#[test]
fn an_interrupted_run_heals_its_faults_and_has_a_verdict() {
    let sandbox = Sandbox::new();
    let (mut running, run, stopped) = start_until_stalled(&sandbox);
    running.signal(Signal::INT);
    let output = running.wait().code(130).stderr_contains(&["interrupted: healing", "cleared, "]);
    assert!(output.out.contains("interrupted"), "{output:?}");
    assert!(state(stopped).is_none_or(|state| state == 'Z'), "no broker is stopped any more");
    sandbox.assert_nothing_left();

    let verdict = read_json(&run.join("verdict.json"));
    let fault = &verdict["faults"][0];
    assert_eq!((fault["name"].as_str(), fault["state"].as_str()), (Some("stall"), Some("cleared")));
    let counts = &verdict["counts"];
    assert!(counts["ok"].as_u64() > Some(0), "{counts}");
    assert_eq!(counts["ok"], counts["ok_read"], "every acknowledged record was read: {counts}");
    assert_ne!(verdict["verdict"], "broken", "{}", verdict["because"]);
    assert_eq!(judged(&sandbox, &run), verdict, "the stored run has the same verdict");

    let page = read(&run.join("report.html"));
    assert!(page.contains("<b>Interrupted:</b>"));
    assert!(!page.contains("<b>long"), "the name of the plan's file is escaped");
    assert!(page.contains("long&#38;stall.toml") || page.contains("long&amp;stall.toml"));
}

#[test]
fn a_terminated_run_exits_with_143() {
    let sandbox = Sandbox::new();
    let (mut running, run, stopped) = start_until_stalled(&sandbox);
    running.signal(Signal::TERM);
    running.wait().code(143);
    assert!(state(stopped).is_none_or(|state| state == 'Z'));
    sandbox.assert_nothing_left();
    assert!(run.join("verdict.json").is_file() && run.join("report.html").is_file());
}

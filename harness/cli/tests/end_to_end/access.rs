//! Nodes that highwater reaches in pods and by HTTP requests, and `highwater doctor PLAN` for their
//! cluster.
//!
//! A fake `kubectl` runs the commands for a pod in local processes, and an agent that the test
//! plays sends signals.

use crate::cluster::Cluster;
use crate::sandbox::{KILLED_BY_SIGNAL, LONG_LIMITS, Sandbox, read, signal, state, wait_for};
use crate::verdict::Verdict;
use admin::Admin;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

/// `POD`: the pod's directory for temporary files.
const KUBECTL: &str = r#"#!/bin/sh
case "$*" in
  "get pod kafka-1 "*"{{if .items}}"*) echo kafka-1,uid, ;;
  "get pod kafka-1 "*) printf 'uid||StatefulSet||True|||kafka\nkafka|0|started|\n' ;;
  "exec --stdin kafka-1 --container kafka -- sh -s") sed 's|/dev/shm|POD|g' | sh -s ;;
  *) echo "unexpected: $*" >&2; exit 1 ;;
esac
"#;

/// The first node is in a pod, and an agent acts on the others.
const TARGET: &str = r#"
[target]
kind      = "external"
bootstrap = [BOOTSTRAP]
profile   = "fast"

[[target.node]]
id      = 1
via     = "kubernetes"
pod     = "kafka-{id}"
process = "PROCESS"

[[target.node]]
id     = "*"
inject = { url = "http://AGENT/{node_id}/{fault}" }
heal   = { url = "http://AGENT/{node_id}/{fault}", method = "DELETE" }
probe  = { url = "http://AGENT/{node_id}/{action}", method = "GET" }
"#;

const PLAN: &str = r#"
schema = 1
name   = "reached"

[topic]
partitions = 3

[workload]
producers = 1
consumers = 1
rate      = "200/s"

[[fault]]
name = "stall"
on   = "n1"
from = "500ms"
for  = "POD_STALLS"

[[fault]]
name = "stall"
on   = "n2"
from = "5s"
for  = "2s"

[time]
baseline = "2s"
run      = "RUN"
"#;

/// Responds to one request: stops or continues a process, or says whether it is in the expected
/// state.
fn serve(stream: TcpStream, pids: &BTreeMap<String, u32>) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let (mut request, mut line) = (String::new(), String::new());
    reader.read_line(&mut request).ok()?;
    while reader.read_line(&mut line).ok()? > 2 {
        line.clear();
    }
    let mut words = request.split([' ', '/']);
    let (method, _, node, what) = (words.next()?, words.next()?, words.next()?, words.next()?);
    let pid = pids[node];
    let is_stopped = || state(pid) == Some('T');
    let is_done = match (method, what) {
        ("POST", "stall") => {
            signal(pid, Signal::STOP);
            true
        }
        ("DELETE", "stall") => {
            signal(pid, Signal::CONT);
            true
        }
        ("GET", "probe-effect") => is_stopped(),
        ("GET", "probe-cleared") => !is_stopped(),
        _ => false,
    };
    let status = if is_done { "200 OK" } else { "409 Conflict" };
    let answer =
        format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: 5\r\n\r\nagent");
    reader.into_inner().write_all(answer.as_bytes()).ok()
}

/// Starts an agent that serves until the test process ends, and returns its address.
fn agent(cluster: &Cluster) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("its address").to_string();
    let pids = (1..).zip(cluster.nodes.values()).map(|(id, node)| (id, node.process.pid));
    let pids: BTreeMap<String, u32> =
        pids.map(|(id, pid): (u32, _)| (id.to_string(), pid)).collect();
    std::thread::spawn(move || {
        listener.incoming().flatten().for_each(|stream| {
            // A client may close its connection.
            let _ = serve(stream, &pids);
        });
    });
    address
}

/// A directory with `plan.toml` and `kubectl` for the cluster.
fn prepared(cluster: &Cluster, pod_stalls: &str, run: &str) -> Sandbox {
    let mut sandbox = Sandbox::new();
    for directory in ["programs", "pod"] {
        std::fs::create_dir(sandbox.path(directory)).expect("created");
    }
    let pod = sandbox.path("pod").display().to_string();
    let kubectl = sandbox.write("programs/kubectl", &KUBECTL.replace("POD", &pod));
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(kubectl, executable).expect("executable");
    sandbox.prefer_programs_of("programs");
    let bootstrap: Vec<String> =
        cluster.bootstrap.split(',').map(|address| format!("{address:?}")).collect();
    let process = cluster.nodes["n1"].directory.join("server.properties");
    let target = TARGET
        .replace("BOOTSTRAP", &bootstrap.join(", "))
        .replace("PROCESS", &process.display().to_string())
        .replace("AGENT", &agent(cluster));
    let plan = PLAN.replace("POD_STALLS", pod_stalls).replace("RUN", run);
    sandbox.write("plan.toml", &format!("{plan}\n{target}"));
    sandbox
}

#[test]
fn faults_reach_nodes_in_pods_and_by_requests() {
    let cluster = Cluster::up(&[]);
    let sandbox = prepared(&cluster, "2s", "8s");
    let verdict = sandbox.run_plan(&read(&sandbox.path("plan.toml")), &LONG_LIMITS);
    let verdict = verdict.expect("it needs nothing of this machine");
    verdict.assert_held();
    let outputs = |verdict: &Verdict, kind: &str| {
        let faults = verdict.faults().into_iter();
        let output = faults.map(|fault| fault.last(kind)["output"].as_str().map(str::to_string));
        output.map(|output| output.expect("a text")).collect::<Vec<_>>()
    };
    let pid = cluster.nodes["n1"].process.pid;
    let stopped = format!("pid {pid} is stopped");
    assert_eq!(outputs(&verdict, "command_confirmed"), [stopped, "200 OK agent".to_string()]);
    let runs = format!("pid {pid} runs");
    assert_eq!(outputs(&verdict, "command_cleared"), [runs, "200 OK agent".to_string()]);
    cluster.assert_alive();
    sandbox.assert_nothing_left();
}

/// The text without its line breaks, which depend on its length.
fn in_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn doctor_checks_a_cluster_and_removes_what_a_killed_run_has_left_there() {
    let cluster = Cluster::up(&[]);
    let sandbox = prepared(&cluster, "10m", "10m");
    let pid = cluster.nodes["n1"].process.pid;
    let rehearsal = sandbox.run(["doctor", "plan.toml", "-q", "--set", "time.deadline=20s"]);
    assert!(!rehearsal.err.contains("baseline"), "-q shows no progress:\n{}", rehearsal.err);
    let checks = in_one_line(&rehearsal.code(0).out);
    for expected in
        ["can run on this cluster", format!("stall: pid {pid}").as_str(), "200 OK agent"]
    {
        assert!(checks.contains(expected), "{expected}\n{checks}");
    }
    let plan = read(&sandbox.path("plan.toml"));
    sandbox.write("wrong.toml", &plan.replace("id      = 1\n", "id      = 9\n"));
    let wrong = sandbox.run(["doctor", "wrong.toml", "--json"]).code(3).json();
    let failed =
        wrong["checks"].as_array().expect("checks").iter().find(|check| check["ok"] == false);
    let how = failed.expect("a failed check")["how"].to_string();
    assert!(how.contains("has id = 9, but the cluster's nodes are 1, 2, 3"), "{how}");

    let mut running = sandbox.start_until_confirmed("reached").expect("it can run here");
    let busy = in_one_line(&sandbox.run(["doctor", "plan.toml"]).code(3).out);
    assert!(busy.contains("a run is in progress or was killed"), "{busy}");
    let stopped = format!(":{} it does not respond within 5 s", cluster.nodes["n1"].broker_port);
    assert!(busy.contains(&stopped), "{stopped}\n{busy}");
    sandbox
        .run(["doctor", "--clean", "plan.toml"])
        .code(3)
        .stderr_contains(&["another run is injecting faults"]);
    running.assert_runs();
    assert_eq!(state(pid), Some('T'), "the fault of the run is still in effect");
    running.signal(Signal::KILL);
    assert_eq!(running.wait().code, KILLED_BY_SIGNAL);

    // As on another machine, without the records of the run.
    let clean = ["doctor", "--clean", "plan.toml", "--store", "elsewhere"];
    let done = in_one_line(&sandbox.run(clean).code(0).out);
    for expected in ["healed: stall", "released the lock", "deleted"] {
        assert!(done.contains(expected), "{expected}\n{done}");
    }
    wait_for("the broker runs", || match state(pid) {
        Some('T') => Err("it is stopped".to_string()),
        _ => Ok(()),
    });
    // The broker that was stopped may still have to learn of it.
    let mut admin = Admin::plaintext(&cluster.bootstrap, Duration::from_secs(10));
    wait_for("all topics of the run are deleted", || {
        let topics = admin.cluster(None).expect("the topics").topics;
        match topics.iter().all(|topic| topic.internal) {
            true => Ok(()),
            false => Err(format!("{topics:?}")),
        }
    });
    assert!(sandbox.run(["doctor", "--clean"]).code(0).out.contains("healed n1"));
    cluster.assert_alive();
    sandbox.assert_nothing_left();
}

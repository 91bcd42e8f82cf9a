//! `highwater watch` on a bundled cluster.

use crate::cluster::Cluster;
use crate::sandbox::{LONG_LIMITS, Running, Sandbox, read, read_json, signal, state, wait_for};
use admin::Admin;
use rustix::process::Signal;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

fn start(cluster: &Cluster, sandbox: &Sandbox, more: &[&str]) -> Running {
    sandbox.start([&["watch", "--bootstrap", &cluster.bootstrap], &LONG_LIMITS[..], more].concat())
}

fn wait_for_metric(running: &mut Running, line: &str) {
    wait_for(line, || {
        running.assert_runs();
        let (progress, mut response) = (running.progress(), String::new());
        let (url, _) = progress.split_once("/metrics").ok_or("no address yet")?;
        let mut stream = TcpStream::connect(url.rsplit('/').next().unwrap()).unwrap();
        stream.write_all(b"GET /metrics HTTP/1.1\r\n\r\n").unwrap();
        stream.read_to_string(&mut response).unwrap();
        response.contains(line).then_some(()).ok_or(response)
    });
}

#[test]
fn it_outlasts_a_total_outage_and_ctrl_c_ends_it_with_a_verdict() {
    let (cluster, sandbox) = (Cluster::up(&["min.insync.replicas=2"]), Sandbox::new());
    let mut running = start(&cluster, &sandbox, &["--metrics", "127.0.0.1:0"]);
    let report = || std::fs::read_to_string(sandbox.path("store/watch/latest/report.html"));
    assert!(
        wait_for("a report", || report().map_err(|why| why.to_string())).contains("In progress")
    );
    cluster.nodes.values().for_each(|node| signal(node.process.pid, Signal::STOP));
    wait_for_metric(&mut running, "highwater_watch_open_events 3");
    cluster.nodes.values().for_each(|node| node.process.kill().expect("SIGKILL"));
    assert!(cluster.nodes.values().all(|node| node.process.wait_gone(Duration::from_secs(60))));
    wait_for("three restarts", || {
        let events = read(&sandbox.latest("watch").join("faults.jsonl"));
        let has_exited =
            |node| events.lines().any(|line| line.contains(node) && line.contains("restart"));
        ["n1", "n2", "n3"].into_iter().all(has_exited).then_some(()).ok_or(events)
    });
    let _nodes = ["n1", "n2", "n3"].map(|name| cluster.restart(name));
    running.signal(Signal::INT);
    let printed = running.wait().code(0).out;
    assert_eq!(printed.matches(" restart at ").count(), 3, "{printed}");
    assert!(!report().unwrap().contains("In progress") && sandbox.lift_quarantines().is_empty());
    sandbox.run(["check", "store/watch/latest"]).code(0);
}

#[test]
fn a_command_that_fails_or_does_not_end_is_named_and_its_processes_continue() {
    let (cluster, sandbox) = (Cluster::up(&[]), Sandbox::new());
    for (limit, script, expected) in [
        ("1h", "sleep 600 & echo $! > pid; exit 7", "the command failed (exit status: 7)"),
        ("2s", "echo $$ > pid; exec sleep 600", "the watch ended before the command"),
    ] {
        let output = start(&cluster, &sandbox, &["--time", limit, "--", "sh", "-c", script]).wait();
        let pid = read(&sandbox.path("pid")).trim().parse().expect("a pid");
        assert!(state(pid).is_some_and(|state| state != 'Z'));
        signal(pid, Signal::KILL);
        assert!(output.code != 0 && output.out.contains(expected), "{}", output.out);
    }
}

#[test]
fn writes_that_stop_without_an_event_are_named() {
    let (cluster, sandbox) = (Cluster::up(&[]), Sandbox::new());
    let script =
        "printf %s $HIGHWATER_TOPIC > t; mv t topic; until [ -e done ]; do sleep 0.1; done";
    let limits = ["--set", "target.recovery=10s", "--set", "time.heal=10s"];
    let mut running =
        start(&cluster, &sandbox, &[&limits[..], &["--", "sh", "-c", script]].concat());
    let topic = wait_for("the command runs", || {
        std::fs::read_to_string(sandbox.path("topic")).map_err(|why| why.to_string())
    });
    let mut admin = Admin::plaintext(&cluster.bootstrap, Duration::from_secs(10));
    admin.set_topic_setting(&topic, "max.message.bytes", Some("70")).expect("it is changed");
    sandbox.write("done", "");
    running.wait().code(2);
    let verdict = read_json(&sandbox.latest("watch").join("verdict.json"));
    assert!(verdict["because"].to_string().contains("no write in the last"), "{verdict}");
}

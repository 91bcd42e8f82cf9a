//! Network splits by the proxy: they need no privilege and no program, and they have the effects of
//! a split on real clusters.

use crate::sandbox::{
    LONG_LIMITS, PACKET_FILTER, PROXY, Sandbox, UNTIL_NEW_LEADER, on_both_targets, read,
    read_json_lines, sequential, wait_for,
};
use crate::verdict::Verdict;
use rustix::process::Signal;
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

on_both_targets!(an_isolated_quorum_leader_is_replaced);

const HEAD: &str = r#"
schema = 1
name = "splits"
[topic]
partitions = 2
[workload]
rate = "200/s"
record_bytes = "256B"
idempotence = false
[time]
baseline = "1s"
run = "2s"
"#;

const RUN: [&str; 5] = ["run", "plan.toml", "--seed", "5", "--json"];
const CUT_LEADER: (&str, &str) = (r#""cut", on = "leader", peers = "nodes""#, UNTIL_NEW_LEADER);
const BRIEFLY: &str = r#"wait = "time", for = "500ms""#;

#[test]
fn an_ordinary_user_without_other_programs_gets_kills_splits_and_stalls() {
    let sandbox = Sandbox::new();
    let faults = [
        (r#""kill", on = "leader""#, UNTIL_NEW_LEADER),
        CUT_LEADER,
        (r#""stall", on = "leader""#, BRIEFLY),
        (r#""isolate", on = "controller", how = "reject""#, BRIEFLY),
        (r#""split", shape = "halves""#, BRIEFLY),
        (r#""flap", on = "leader", peers = "clients", cut = "100ms", whole = "100ms""#, BRIEFLY),
        (
            r#""cut", on = "leader", peers = "followers", direction = "out", connections = "established""#,
            BRIEFLY,
        ),
    ];
    sandbox.write("plan.toml", &format!("{HEAD}{}", sequential(&faults)));
    let run = |arguments: &[&str]| {
        let mut command = sandbox.as_ordinary_user();
        command.env("PATH", sandbox.path("no-programs")).args(arguments);
        sandbox.run_command(command)
    };
    assert!(run(&["doctor"]).code(0).out.contains("by the proxy inside highwater"));
    run(&[&RUN, PACKET_FILTER].concat())
        .code(3)
        .stderr_contains(&["is missing", "to use the proxy"]);

    let verdict = Verdict(run(&[&RUN[..], &LONG_LIMITS].concat()).code(0).json());
    verdict.assert_held();
    let cuts: Vec<_> =
        verdict.faults().into_iter().flat_map(|fault| fault.all("paths_cut")).collect();
    assert!(cuts.iter().all(|cut| cut["by"] == "proxy"), "{cuts:?}");
    assert_eq!(cuts.iter().map(|cut| &cut["count"]).collect::<Vec<_>>(), [4, 6, 4, 2, 2]);
    assert!(read(&sandbox.latest("splits").join("report.html")).contains("cut by the proxy"));
    sandbox.assert_nothing_left();
}

/// Clients still reach the leader, which acknowledges their records alone while the other nodes
/// replace it.
#[test]
fn a_split_alone_detects_a_seeded_defect() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", &format!("{HEAD}{}", sequential(&[CUT_LEADER])));
    let arguments = [&RUN, PROXY, &LONG_LIMITS, &["--defect", "ack-before-isr"]].concat();
    let verdict = Verdict(sandbox.run(arguments).code(1).json());
    assert_eq!(verdict.promise("durability")["verdict"], "broken");
    assert!(verdict.found("lost-write") > 0);
    assert_eq!(verdict.fault("cut").last("paths_cut")["by"], "proxy");
    sandbox.assert_nothing_left();
}

/// The fault lasts until the test has seen the election, and interrupts the run.
fn an_isolated_quorum_leader_is_replaced(target: &[&str]) {
    let sandbox = Sandbox::on(target);
    let fault = "[[fault]]\nname = \"isolate\"\non = \"controller\"\nfor = \"10m\"\n";
    sandbox.write("plan.toml", &format!("{HEAD}{fault}"));
    let mut running =
        sandbox.start([&RUN, PROXY, &LONG_LIMITS, target, &["--time", "15m"]].concat());
    let lines = |file: &str| read_json_lines(&sandbox.path("store/splits/latest").join(file));
    let fault = wait_for("the fault is confirmed", || {
        running.assert_runs();
        lines("faults.jsonl")
            .into_iter()
            .find(|line| line["state"] == "confirmed")
            .ok_or_else(|| running.progress())
    });
    let is_election = |line: &Value| {
        line["at_ms"].as_u64() > fault["asked_ms"].as_u64()
            && line["leader"].as_u64().is_some_and(|id| fault["nodes"][0] != format!("n{id}"))
    };
    wait_for("the quorum has another leader", || {
        running.assert_runs();
        let mut quorums = lines("cluster.jsonl");
        quorums.retain(|line| line["voters"].is_array());
        let (node, asked_ms) = (&fault["nodes"][0], &fault["asked_ms"]);
        let found = quorums.iter().any(is_election).then_some(());
        found.ok_or_else(|| format!("{node} at {asked_ms} ms: {}", Value::from(quorums)))
    });
    running.signal(Signal::INT);
    let verdict = Verdict(running.wait().json());
    verdict.assert_all_cleared();
    assert!(verdict.fault("isolate").sum("sockets_audited", "count") > 0);
    assert_eq!(verdict.found("lost-write"), 0);
    sandbox.assert_nothing_left();
}

/// In the namespaces of a packet filter, the web hook would be unreachable.
#[test]
fn a_night_with_splits_reaches_its_web_hook() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", &format!("{HEAD}{}", sequential(&[CUT_LEADER])));
    let hook = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/", hook.local_addr().expect("its address"));
    let served = std::thread::spawn(move || {
        let (mut stream, _) = hook.accept().expect("a connection");
        BufReader::new(&stream).skip_until(b'}').expect("a request");
        stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").expect("sent");
    });
    // The namespaces would be entered before the first run, for which this budget is too small.
    let output = sandbox.run(["nightly", "plan.toml", "--budget", "61s", "--notify", &url]);
    assert!(!output.err.contains("cannot send"), "{}", output.err);
    wait_for("the web hook is called", || {
        served.is_finished().then_some(()).ok_or(output.err.clone())
    });
}

//! A Kafka Streams application: a correct cluster keeps its promises with both group protocols, and
//! seeded defects break them. The tests need a JDK and Kafka's jars, but not root.

use crate::sandbox::{LONG_LIMITS, Sandbox, as_stored, on_both_targets, sequential};
use crate::verdict::Verdict;

on_both_targets!(an_application_continues_with_other_leaders_and_coordinators);

const BROKEN: i32 = 1;

const HEAD: &str = r#"
schema = 1
name = "counted"
[target]
profile = "fast"
[topic]
partitions = 2
[workload]
name = "streams"
producers = 1
rate = "100/s"
record_bytes = "256B"
churn = "0s"
[limits]
damaged = 3
[time]
setup = "300s"
warm_up = "300s"
baseline = "5s"
run = "3s"
settle = "120s"
heal = "300s"
deadline = "20s"
"#;

/// Waits until so many more records are acknowledged.
fn acknowledged(count: u32) -> String {
    format!(r#"wait = "acked", count = {count}, since = "$", timeout = "120s""#)
}

fn has_streams() -> bool {
    let Some(home) = skipped::kafka_home() else { return false };
    let jars = std::fs::read_dir(home.join("libs")).expect("a directory of Kafka");
    let mut names = jars.map(|jar| jar.expect("a file").file_name());
    let has = names.any(|name| name.to_string_lossy().starts_with("kafka-streams-4"));
    if !has {
        skipped::skip(
            "HIGHWATER_KAFKA_HOME lacks Kafka Streams 4 (harness/dev/scripts/get-kafka.sh)",
        );
    }
    has
}

#[track_caller]
fn assert_promises_kept(verdict: &Verdict) {
    verdict.assert_held();
    for promise in ["processing", "commits", "state", "atomicity"] {
        assert_eq!(verdict.promise(promise)["verdict"], "held", "{promise}");
    }
}

#[test]
fn the_shipped_plan_holds_with_both_protocols() {
    if !has_streams() {
        return;
    }
    for protocol in ["workload.group_protocol=streams", "workload.group_protocol=classic"] {
        let sandbox = Sandbox::alone();
        let arguments = ["run", "streams", "--seed", "11", "--json", "--set", protocol];
        let verdict = Verdict(sandbox.run(arguments.iter().chain(&LONG_LIMITS)).code(0).json());
        assert_promises_kept(&verdict);
        let again = sandbox.run(["check", "store/streams/latest", "--json"]).code(0).json();
        assert_eq!(as_stored(again), verdict.0, "the stored history gives the same verdict");
        sandbox.assert_nothing_left();
    }
}

fn an_application_continues_with_other_leaders_and_coordinators(target: &[&str]) {
    if !has_streams() {
        return;
    }
    let sandbox = Sandbox::alone();
    let faults = sequential(&[
        (r#""stall-consumer""#, &acknowledged(300)),
        (r#""kill", on = "leader""#, &acknowledged(300)),
        (r#""kill", on = "coordinator""#, &acknowledged(300)),
        (
            r#""lose-response", on = "coordinator", peers = "clients", api = "txn-offset-commit", percent = 20"#,
            &acknowledged(500),
        ),
        (
            r#""delay-api", on = "coordinator", peers = "clients", api = "streams-group-heartbeat", delay = "200ms""#,
            &acknowledged(300),
        ),
    ]);
    let verdict = sandbox.run_plan(&format!("{HEAD}{faults}"), target);
    assert_promises_kept(&verdict.expect("these faults are possible on any machine"));
    sandbox.assert_nothing_left();
}

fn run_with(defect: &str, fault: (&str, &str), settings: &[&str]) -> Verdict {
    let sandbox = Sandbox::alone();
    sandbox.write("counted.toml", &format!("{HEAD}{}", sequential(&[fault])));
    let defects = format!("target.defects=[\"{defect}\"]");
    let settings = settings.iter().copied().chain([defects.as_str()]);
    let arguments = ["run", "counted.toml", "--json"].into_iter();
    let arguments = arguments.chain(settings.flat_map(|setting| ["--set", setting]));
    let verdict = Verdict(sandbox.run(arguments).code(BROKEN).json());
    sandbox.assert_nothing_left();
    verdict
}

/// The stalled instance has written to the changelog in a transaction that is then aborted.
#[test]
fn a_changelog_with_aborted_records_is_found() {
    if !has_streams() {
        return;
    }
    let verdict = run_with("aborts-not-listed", (r#""stall-consumer""#, &acknowledged(1000)), &[]);
    assert_eq!(verdict.promise("state")["verdict"], "broken");
}

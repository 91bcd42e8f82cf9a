//! Faults on clients: producers killed with sends in flight, group members that stop polling,
//! fenced transactional ids, and connection storms. None of them needs root.

use crate::history::{History, at_ms};
use crate::sandbox::{Sandbox, UNTIL_ACKED, on_both_targets, sequential};
use crate::verdict::Verdict;
use serde_json::{Value, json};
use std::collections::BTreeSet;

on_both_targets!(
    sends_in_flight_of_a_killed_producer_are_indeterminate,
    a_member_that_commits_after_its_work_leaves_it_to_be_repeated,
    a_member_that_commits_before_its_work_leaves_nothing_to_be_repeated,
    copies_of_a_member_that_leaves_its_group_are_made_once,
    the_open_transaction_of_a_fenced_producer_is_not_committed,
    the_open_transaction_of_a_fenced_member_is_not_committed,
    churn_fences_no_producer_during_the_baseline,
    a_connection_storm_is_counted,
);

const HEAD: &str = r#"
schema = 1
name = "clients"
[target]
profile = "fast"
[topic]
name = "queue"
partitions = 2
[workload]
rate = "400/s"
record_bytes = "256B"
[limits]
damaged = 3
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "3s"
settle = "120s"
heal = "300s"
deadline = "20s"
"#;

/// Kills one producer, then all. Meanwhile every response is delayed, so that each producer has
/// sends in flight when it is killed: an idle machine responds within a millisecond.
const KILLED: &str = r#"
[[recipe]]
name = "killed-with-sends-in-flight"
from = "500ms"
step = [
  { id = "delayed", do = "delay", on = "all", peers = "clients", delay = "200ms" },
  { id = "one", do = "kill-producer" },
  { heal = "one" },
  { wait = "cleared", step = "one", timeout = "120s" },
  { wait = "acked", count = 50, since = "one", timeout = "120s" },
  { id = "all", do = "kill-producer", on = "producers" },
  { heal = "all" },
  { wait = "cleared", step = "all", timeout = "120s" },
  { wait = "acked", count = 50, since = "all", timeout = "120s" },
]
"#;

const STALLED: (&str, &str) = (r#""stall-consumer""#, UNTIL_ACKED);
const BRIEFLY: &str = r#"wait = "time", for = "500ms""#;

/// Three members with two partitions each. When one leaves the group, its partitions are assigned
/// to the two others.
const THREE_MEMBERS: [&str; 4] = ["--set", "workload.consumers=3", "--set", "topic.partitions=6"];

#[track_caller]
fn run(plan: &str, more: &[&str]) -> (Sandbox, Verdict) {
    let sandbox = Sandbox::on(more);
    let verdict = sandbox.run_plan(&format!("{HEAD}{plan}"), more);
    let verdict = verdict.expect("faults of clients are possible on any machine");
    verdict.assert_held();
    sandbox.assert_nothing_left();
    (sandbox, verdict)
}

fn sessions(events: &[&Value]) -> BTreeSet<u64> {
    events.iter().filter_map(|event| event["session"].as_u64()).collect()
}

fn sends_in_flight_of_a_killed_producer_are_indeterminate(target: &[&str]) {
    let (sandbox, verdict) = run(KILLED, target);
    let [_, one, all] = verdict.faults()[..] else { panic!("three faults") };
    assert_eq!(one.0["role"], "producer");
    assert_eq!(all.nodes(), ["p1", "p2"]);
    for fault in [one, all] {
        for producer in fault.nodes() {
            let evidence_of =
                |kind| fault.all(kind).into_iter().find(|entry| entry["node"] == producer);
            let killed = evidence_of("producer_killed").expect("it was killed");
            assert!(killed["sends_in_flight"].as_u64() > Some(0), "{killed}");
            let replaced = evidence_of("producer_replaced").expect("another session replaced it");
            assert_eq!(replaced["former"], killed["session"]);
        }
    }
    assert!(verdict.total("info") >= 3, "each of three killed sessions had a send in flight");
    let history = History::read(&sandbox, "clients");
    let opened = history.events("producer_opened");
    assert_eq!(opened.len(), 5, "two sessions at the start, and three that replaced another one");
    assert!(sessions(&opened).is_subset(&sessions(&history.events("session_closed"))));
}

/// The stalled member's partitions were reassigned, and it got some again after it had resumed
/// polling.
#[track_caller]
fn assert_partitions_moved(verdict: &Verdict) {
    let stall = verdict.fault("stall-consumer");
    assert_eq!(stall.0["role"], "member");
    assert!(stall.has("member_stalled") && stall.has("partitions_assigned"), "{}", stall.0);
    assert_ne!(stall.last("member_active")["partitions"], json!([]));
}

/// Stalls a member between processing and commit, or between commit and processing.
fn stalled(target: &[&str], commits: &str) -> (Sandbox, Verdict) {
    let commits = format!("workload.commits={commits}");
    let group = ["--set", "workload.name=groups", "--set", "workload.churn=0s", "--set", &commits];
    let more = [target, &group, &THREE_MEMBERS].concat();
    let (sandbox, verdict) = run(&sequential(&[STALLED]), &more);
    assert_partitions_moved(&verdict);
    for check in ["lost-commit", "commit-regression", "poll-skip"] {
        assert_eq!(verdict.found(check), 0, "{check}");
    }
    (sandbox, verdict)
}

fn a_member_that_commits_after_its_work_leaves_it_to_be_repeated(target: &[&str]) {
    let (sandbox, verdict) = stalled(target, "after");
    assert_eq!(verdict.found("skipped"), 0);
    assert!(verdict.found("repeated") > 0, "its work was done and not committed");
    let history = History::read(&sandbox, "clients");
    let members = history.events("consumer_opened").into_iter().map(|event| &event["settings"]);
    let graces: BTreeSet<Option<&str>> = members
        .filter(|settings| !settings["group"].is_null())
        .map(|settings| settings["properties"]["max.poll.interval.ms"].as_str())
        .collect();
    assert_eq!(graces, BTreeSet::from([Some("2500")]), "the default `grace` of the fault");
}

fn a_member_that_commits_before_its_work_leaves_nothing_to_be_repeated(target: &[&str]) {
    let (sandbox, verdict) = stalled(target, "before");
    assert_eq!(verdict.found("repeated"), 0);
    // A member does not process records if its commit got no response. If the coordinator stored
    // that commit, no other member does either.
    let history = History::read(&sandbox, "clients");
    let mut commits = history.events("commit_ended").into_iter();
    if !commits.any(|commit| commit["ending"] == "info") {
        assert_eq!(verdict.found("skipped"), 0);
    }
}

fn copies_of_a_member_that_leaves_its_group_are_made_once(target: &[&str]) {
    let more = [target, &["--set", "workload.name=exactly-once"], &THREE_MEMBERS].concat();
    let (_, verdict) = run(&sequential(&[STALLED]), &more);
    assert_partitions_moved(&verdict);
}

/// Fences a session with an open transaction, twice: another session takes its transactional id.
/// Members neither join nor leave otherwise.
fn fenced(target: &[&str], workload: &str, role: &str) {
    let name = format!("workload.name={workload}");
    let more = [target, &["--set", &name, "--set", "workload.churn=0s"]].concat();
    let faults = [(r#""fence""#, BRIEFLY), (r#""fence""#, BRIEFLY)];
    let (sandbox, verdict) = run(&sequential(&faults), &more);
    let history = History::read(&sandbox, "clients");
    let ended = history.events("transaction_ended");
    for fault in verdict.faults() {
        assert_eq!(fault.0["role"], role);
        assert!(fault.sum("transactions_committed", "count") > 0);
        let fenced = &fault.last("producer_fenced")["session"];
        let last = ended.iter().rfind(|transaction| transaction["session"] == *fenced);
        assert_ne!(last.expect("it had a transaction")["ending"], "committed", "{fenced}");
    }
}

fn the_open_transaction_of_a_fenced_producer_is_not_committed(target: &[&str]) {
    fenced(target, "transactions", "producer");
}

fn the_open_transaction_of_a_fenced_member_is_not_committed(target: &[&str]) {
    fenced(target, "exactly-once", "member");
}

/// The sends of a fenced session fail, so a healthy cluster would have no valid baseline.
fn churn_fences_no_producer_during_the_baseline(target: &[&str]) {
    let settings = ["workload.name=transactions", "workload.churn=1s", "time.baseline=3s"];
    let more = [target, &settings.map(|setting| ["--set", setting]).concat()].concat();
    let (sandbox, _) = run(&sequential(&[(r#""kill", on = "leader""#, UNTIL_ACKED)]), &more);
    let history = History::read(&sandbox, "clients");
    let faults = history.events("phase").into_iter().find(|event| event["phase"] == "faults");
    let faults_ms = at_ms(faults.expect("the baseline has ended"));
    let opened = history.events("producer_opened");
    let before = opened.iter().filter(|event| at_ms(event) < faults_ms).count();
    assert_eq!(before, 2, "one session for each producer");
    assert!(opened.len() > before, "churn begins after the baseline");
}

fn a_connection_storm_is_counted(target: &[&str]) {
    let storm = [(r#""connection-storm", on = "leader", sockets = 150"#, BRIEFLY)];
    let (_, verdict) = run(&sequential(&storm), target);
    let storm = verdict.fault("connection-storm");
    let open = storm.last("connections_open");
    assert_eq!(open["requested"], 150);
    assert_eq!(open["count"], open["answered"], "the broker answered on every open connection");
    assert_eq!(storm.last("storm_ended")["closed_by_broker"], 0);
    // A busy broker may not accept all of them in time.
    assert!(open["count"] == open["requested"] || storm.has("connection_failed"), "{}", storm.0);
}

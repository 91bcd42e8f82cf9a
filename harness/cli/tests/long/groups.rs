//! Consumer groups whose members join and leave while leaders and coordinators are killed: each
//! commit mode keeps its promise, and a group continues with a new coordinator. The tests do not
//! need root.

use crate::history::{History, at_ms};
use crate::sandbox::{
    LONG_LIMITS, Sandbox, as_stored, on_both_targets, read_json, read_json_lines, sequential,
};
use crate::verdict::Verdict;
use serde_json::Value;

on_both_targets!(
    a_group_continues_with_another_coordinator,
    the_coordinator_assigns_partitions,
    transactions_outlive_their_coordinators,
    an_abort_without_a_response_loses_no_later_record,
);

/// The group has a coordinator only after Apache Kafka has created the topic of committed offsets,
/// in the first seconds of the load. The baseline lasts longer than that.
const HEAD: &str = r#"
schema = 1
name = "members"
[target]
profile = "fast"
[target.properties]
"auto.leader.rebalance.enable" = false
[topic]
partitions = 6
[workload]
name = "groups"
consumers = 3
rate = "400/s"
record_bytes = "256B"
[time]
setup = "300s"
warm_up = "300s"
baseline = "5s"
run = "3s"
settle = "120s"
heal = "300s"
deadline = "20s"
"#;

/// No check found an anomaly in commits and positions. That is promised in every commit mode.
#[track_caller]
fn assert_commits_kept(verdict: &Verdict) {
    verdict.assert_held();
    assert_eq!(verdict.promise("commits")["verdict"], "held");
    for name in ["lost-commit", "commit-regression", "poll-skip", "nonmonotonic-poll"] {
        assert_eq!(verdict.check(name)["verdict"], "valid", "{name}");
        assert_eq!(verdict.found(name), 0, "{name}");
    }
}

/// Runs the shipped plan with one commit mode.
#[track_caller]
fn run_shipped_plan(sandbox: &Sandbox, commits: &str) -> Verdict {
    let commits = format!("workload.commits={commits}");
    let arguments = ["run", "groups", "--seed", "11", "--json", "--set", &commits];
    let verdict = Verdict(sandbox.run(arguments.iter().chain(&LONG_LIMITS)).code(0).json());
    assert_commits_kept(&verdict);
    sandbox.assert_nothing_left();
    verdict
}

#[test]
fn members_that_commit_after_their_work_skip_nothing() {
    let sandbox = Sandbox::new();
    let verdict = run_shipped_plan(&sandbox, "after");
    assert_eq!(verdict.found("skipped"), 0);
    let again = sandbox.run(["check", "store/groups/latest", "--json"]).code(0).json();
    assert_eq!(as_stored(again), verdict.0, "the stored history gives the same verdict");
}

#[test]
fn members_that_commit_automatically_skip_nothing() {
    assert_eq!(run_shipped_plan(&Sandbox::new(), "automatic").found("skipped"), 0);
}

#[test]
fn members_that_commit_before_their_work_repeat_nothing() {
    assert_eq!(run_shipped_plan(&Sandbox::new(), "before").found("repeated"), 0);
}

/// Every second member that is replaced exits between processing and commit, or between commit and
/// processing. Members process records only while their group does not rebalance, so the only fault
/// is one more connection to a broker, which does not disturb the group. It lasts until one of the
/// six partitions has 1,500 more acknowledged records, which takes at least 22 s.
fn run_with_exits(commits: &str) -> Verdict {
    const CONNECTION: (&str, &str) = (
        r#""connection-storm", on = "leader", sockets = 1"#,
        r#"wait = "acked", count = 1500, since = "$", timeout = "300s""#,
    );
    let sandbox = Sandbox::new();
    let plan = format!("{HEAD}{}", sequential(&[CONNECTION]));
    let commits = format!("workload.commits={commits}");
    let verdict = sandbox.run_plan(&plan, &["--set", "workload.churn=3s", "--set", &commits]);
    let verdict = verdict.expect("connections are possible on any machine");
    assert_commits_kept(&verdict);
    assert_eq!(verdict.promise("processing")["verdict"], "not promised");
    sandbox.assert_nothing_left();
    verdict
}

#[test]
fn work_of_a_member_that_exits_before_its_commit_is_repeated() {
    let verdict = run_with_exits("after");
    assert_eq!(verdict.found("skipped"), 0);
    assert!(verdict.found("repeated") > 0);
}

#[test]
fn work_of_a_member_that_exits_after_its_commit_is_skipped() {
    let verdict = run_with_exits("before");
    assert_eq!(verdict.found("repeated"), 0);
    assert!(verdict.found("skipped") > 0);
}

/// The coordinator is killed twice, each time until the controller has fenced it. Then the load
/// continues for some seconds, so that members commit again. The group rebalances most of the time.
const COORDINATORS: &str = r#"
[[recipe]]
name = "coordinators"
from = "500ms"
step = [
  { id = "first", do = "kill", on = "coordinator" },
  { wait = "fenced", step = "first", timeout = "120s" },
  { heal = "first" },
  { wait = "cleared", step = "first", timeout = "120s" },
  { wait = "isr-full", timeout = "120s" },
  { wait = "acked", count = 300, since = "first", timeout = "120s" },
  { id = "second", do = "kill", on = "coordinator" },
  { wait = "fenced", step = "second", timeout = "120s" },
  { heal = "second" },
  { wait = "cleared", step = "second", timeout = "120s" },
  { wait = "isr-full", timeout = "120s" },
  { wait = "acked", count = 300, since = "second", timeout = "120s" },
]
"#;

fn a_group_continues_with_another_coordinator(target: &[&str]) {
    let sandbox = Sandbox::on(target);
    let more = [target, &["--set", "workload.churn=1500ms"]].concat();
    let verdict = sandbox.run_plan(&format!("{HEAD}{COORDINATORS}"), &more);
    let verdict = verdict.expect("a process can be killed on any machine");
    verdict.assert_held();
    sandbox.assert_nothing_left();

    let run = sandbox.latest("members");
    let brokers = &read_json(&run.join("run.json"))["brokers"];
    let observed = read_json_lines(&run.join("cluster.jsonl"));
    let coordinators: Vec<(u64, &Value)> = observed
        .iter()
        .filter(|line| !line["of"]["group"].is_null())
        .map(|line| (line["at_ms"].as_u64().expect("a time"), &line["broker"]))
        .collect();
    let history = History::read(&sandbox, "members");
    let commits = history.events("commit_ended");
    for fault in verdict.faults() {
        let asked_ms = fault.at_ms("asked_ms");
        let killed = &brokers[fault.nodes()[0]];
        let before = coordinators.iter().rfind(|(at_ms, _)| *at_ms <= asked_ms);
        assert_eq!(before.expect("it was observed").1, killed, "{coordinators:?}");
        let mut later = coordinators.iter().filter(|(at_ms, _)| *at_ms > asked_ms);
        let next = later.find(|(_, broker)| !broker.is_null() && *broker != killed);
        let (next_ms, _) = next.expect("another broker coordinates the group");
        let is_kept = |commit: &&Value| commit["ending"] == "committed" && at_ms(commit) > *next_ms;
        assert!(commits.iter().any(is_kept), "no commit after {next_ms} ms");
    }
}

/// With the protocol of KIP-848, members keep some partitions while others move.
fn the_coordinator_assigns_partitions(target: &[&str]) {
    for workload in ["workload.name=groups", "workload.name=exactly-once"] {
        let sandbox = Sandbox::on(target);
        let settings = [workload, "workload.group_protocol=consumer", "workload.churn=1500ms"];
        let more = [target, settings.map(|setting| ["--set", setting]).as_flattened()].concat();
        let verdict = sandbox.run_plan(&format!("{HEAD}{COORDINATORS}"), &more);
        assert_commits_kept(&verdict.expect("a process can be killed on any machine"));
        sandbox.assert_nothing_left();
        let history = History::read(&sandbox, "members");
        let opened = history.events("consumer_opened");
        let protocol = |event: &Value| event["settings"]["properties"]["group.protocol"].clone();
        assert!(opened.iter().any(|event| protocol(event) == "consumer"), "{opened:?}");
    }
}

fn transactions_outlive_their_coordinators(target: &[&str]) {
    let sandbox = Sandbox::on(target);
    let more =
        [target, &["--set", "workload.name=transactions", "--set", "workload.rate=100/s"]].concat();
    let verdict = sandbox.run_plan(&format!("{HEAD}{COORDINATORS}"), &more);
    let verdict = verdict.expect("a process can be killed on any machine");
    verdict.assert_held();
    assert_eq!(verdict.check("torn-transaction")["verdict"], "valid");
    sandbox.assert_nothing_left();
}

/// Each transaction has one record, which is written but not acknowledged when most of them abort.
const ABORTS_WITHOUT_A_RESPONSE: &str = r#"
schema = 1
name = "aborts"
[target]
profile = "fast"
[topic]
partitions = 1
[workload]
name = "transactions"
producers = 8
rate = "40/s"
record_bytes = "128B"
transaction_records = 1
aborts = 0.7
churn = "0s"
[time]
setup = "300s"
warm_up = "300s"
run = "20s"
settle = "120s"
heal = "300s"
deadline = "20s"
[[fault]]
name = "lose-response"
on = "leader"
peers = "clients"
from = "1s"
every = "10s"
count = 2
for = "6s"
"#;

/// librdkafka would give the next record the sequence number of the aborted one
/// (`docs/reference/outcomes.md`).
fn an_abort_without_a_response_loses_no_later_record(target: &[&str]) {
    let sandbox = Sandbox::on(target);
    let verdict = sandbox.run_plan(ABORTS_WITHOUT_A_RESPONSE, target);
    verdict.expect("the proxy works on any machine").assert_held();
    let errors = &read_json(&sandbox.latest("aborts").join("facts.json"))["errors"];
    assert!(errors["PurgeQueue"].as_u64() > Some(0), "no abort purged a send: {errors}");
    sandbox.assert_nothing_left();
}

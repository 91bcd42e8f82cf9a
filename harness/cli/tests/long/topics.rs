//! Faults on the whole topic by requests of an administrator: changed settings, added partitions,
//! deleted records, and a topic that is deleted and recreated with the same name. They do not need
//! root. Faults on replicas and leaders are in `replicas`.

use crate::history::History;
use crate::sandbox::{Sandbox, UNTIL_ACKED, on_both_targets, read, sequential};
use crate::verdict::Verdict;
use serde_json::{Value, json};
use std::collections::BTreeSet;

on_both_targets!(
    a_changed_setting_is_restored,
    added_partitions_are_written_to_and_read,
    records_deleted_on_request_are_counted_and_not_lost,
    the_load_continues_in_a_recreated_topic,
    a_topic_recreated_amid_other_faults_loses_nothing_acknowledged,
    a_broker_does_not_serve_the_log_of_a_deleted_topic,
);

/// Only faults move leadership, because automatic rebalancing is off. With the profile `fast`, both
/// targets elect a new leader when the old one has been down for three seconds.
const HEAD: &str = r#"
schema = 1
name = "admin"
[target]
profile = "fast"
[target.properties]
"auto.leader.rebalance.enable" = false
[topic]
name = "queue"
partitions = 2
[workload]
rate = "200/s"
record_bytes = "256B"
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "8s"
settle = "120s"
heal = "300s"
deadline = "20s"
"#;

/// Two overlapping changes of settings.
const SETTINGS: &str = r#"
[[fault]]
name = "change-config"
key = "min.insync.replicas"
value = 1
from = "500ms"
for = "1s"
[[fault]]
name = "change-config"
key = "retention.ms"
value = 86400000
from = "600ms"
for = "2s"
"#;

/// Deletes half of the records of one partition, and then all but 20 records of both.
const DELETIONS: &str = r#"
[[recipe]]
name = "deletions"
from = "2s"
step = [
  { id = "half", do = "delete-records" },
  { wait = "acked", count = 100, since = "half", timeout = "120s" },
  { heal = "half" },
  { wait = "cleared", step = "half", timeout = "120s" },
  { id = "most", do = "delete-records", on = "topic", keep = 20 },
]
"#;

/// The recreated topic acknowledges sends that waited while the topic did not exist. Each of the
/// two producers holds at most 100 of them, so at least 100 of 300 acknowledged records were sent
/// to the new topic.
const RECREATED: &str = r#"
[workload.properties]
"queue.buffering.max.messages" = 100
[[recipe]]
name = "recreated-twice"
from = "1s"
step = [
  { id = "second", do = "delete-and-recreate-topic" },
  { wait = "acked", count = 300, since = "second", timeout = "120s" },
  { heal = "second" },
  { wait = "cleared", step = "second", timeout = "120s" },
  { id = "third", do = "delete-and-recreate-topic" },
  { wait = "acked", count = 300, since = "third", timeout = "120s" },
]
"#;

/// The topic is recreated after an election, and while a broker is stopped. Each fault waits until
/// every replica is in sync after the previous one, except the second and third, which are due
/// together.
const RECREATED_AMID_FAULTS: &str = r#"
[[fault]]
name = "kill"
on = "leader"
from = "500ms"
for = "1s"
[[fault]]
name = "stall"
on = "leader"
from = "5s"
for = "2s"
[[fault]]
name = "delete-and-recreate-topic"
from = "5100ms"
for = "500ms"
[[fault]]
name = "kill"
on = "leader"
from = "17s"
for = "1s"
"#;

/// A broker is down while the topic is recreated, and returns with the log of the deleted topic.
const OLD_LOG: &str = r#"
[[recipe]]
name = "old-log"
from = "2s"
step = [
  { id = "dead", do = "kill", on = "leader" },
  { id = "recreated", do = "delete-and-recreate-topic" },
  { wait = "acked", count = 50, since = "recreated", timeout = "120s" },
  { heal = "dead" },
  { wait = "isr-full", timeout = "120s" },
]
"#;

/// Runs faults on the topic `queue`, which has two partitions.
#[track_caller]
pub fn run(plan: &str, more: &[&str]) -> (Sandbox, Verdict) {
    let sandbox = Sandbox::on(more);
    let verdict = sandbox.run_plan(&format!("{HEAD}{plan}"), more);
    let verdict = verdict.expect("a topic can be changed on any machine");
    sandbox.assert_nothing_left();
    (sandbox, verdict)
}

/// The events of one kind that concern one incarnation of the topic, numbered from 0.
fn in_topic<'a>(history: &'a History, event: &str, topic: usize) -> Vec<&'a Value> {
    let mut events = history.events(event);
    events.retain(|event| event["log"]["topic"] == topic);
    events
}

fn readers<'a>(polled: impl IntoIterator<Item = &'a Value>) -> BTreeSet<u64> {
    polled.into_iter().filter_map(|event| event["reader"].as_u64()).collect()
}

fn a_changed_setting_is_restored(target: &[&str]) {
    let (sandbox, verdict) = run(SETTINGS, target);
    verdict.assert_held();
    // The plan sets the first one on the topic. The second one returns to the brokers' default.
    let expected =
        [("min.insync.replicas", "1", "topic"), ("retention.ms", "86400000", "inherited")];
    for (fault, (key, value, source)) in verdict.faults().into_iter().zip(expected) {
        let [changed, restored] = fault.all("setting_changed")[..] else { panic!("{}", fault.0) };
        assert_eq!((&changed["key"], &changed["value"]), (&json!(key), &json!(value)));
        assert_ne!(changed["value"], changed["former"]);
        assert_eq!((&restored["key"], &restored["value"]), (&json!(key), &changed["former"]));
        assert_eq!(restored["source"], source);
    }
    let history = History::read(&sandbox, "admin");
    let minimum = history.topic_setting("min_insync_replicas");
    assert_eq!((minimum.first(), minimum.last()), (Some(&&json!(2)), Some(&&json!(2))));
    assert!(minimum.contains(&&json!(1)), "{minimum:?}");
}

fn added_partitions_are_written_to_and_read(target: &[&str]) {
    let (sandbox, verdict) =
        run(&sequential(&[(r#""add-partitions", partitions = 2"#, UNTIL_ACKED)]), target);
    verdict.assert_held();
    let added = verdict.fault("add-partitions").all("partitions_added");
    assert_eq!(added.len(), 2, "when they were added, and at the end of the fault");
    assert!(
        added.iter().all(|entry| entry["partitions"] == 4 && entry["former"] == 2),
        "{added:?}"
    );
    let history = History::read(&sandbox, "admin");
    assert_eq!(history.topic_setting("partitions").last(), Some(&&json!(4)));
    let mut polled = history.events("polled");
    polled.retain(|event| event["log"]["partition"] == 3);
    assert_eq!(readers(polled).len(), 4, "two consumers, and two final reads");
}

fn records_deleted_on_request_are_counted_and_not_lost(target: &[&str]) {
    let (sandbox, verdict) = run(DELETIONS, target);
    verdict.assert_held();
    assert!(verdict.total("ok_removed") > 0);
    let [half, most] = verdict.faults()[..] else { panic!("two faults") };
    assert_eq!(half.nodes().len(), 1);
    assert_eq!(most.nodes(), ["queue-0", "queue-1"]);
    for fault in [half, most] {
        for log in fault.nodes() {
            let evidence_of =
                |kind| fault.all(kind).into_iter().rfind(|entry| entry["node"] == log);
            let start = evidence_of("log_start_offset").expect("the log starts later");
            assert!(start["offset"].as_i64() > start["former"].as_i64(), "{start}");
            let low_watermark =
                evidence_of("low_watermark").expect("every live replica starts later");
            assert!(
                low_watermark["offset"].as_i64() >= start["offset"].as_i64(),
                "{low_watermark}"
            );
        }
    }
    assert_eq!(History::read(&sandbox, "admin").events("records_deleted").len(), 3);

    // If the history lacks the delete requests, the checker reports the same records as lost.
    let lines = read(&sandbox.path("history.jsonl"));
    let kept = lines.lines().filter(|line| !line.contains("\"records_deleted\""));
    sandbox.write("without.jsonl", &format!("{}\n", kept.collect::<Vec<_>>().join("\n")));
    let without = Verdict(sandbox.run(["check", "without.jsonl", "--json"]).code(1).json());
    assert_eq!(without.check("lost-write")["verdict"], "invalid");
}

fn the_load_continues_in_a_recreated_topic(target: &[&str]) {
    let (sandbox, verdict) = run(RECREATED, target);
    verdict.assert_held();
    assert!(verdict.total("ok_removed") > 0);
    for fault in verdict.faults() {
        assert_eq!(fault.nodes(), ["queue"]);
        let [created, end] = fault.all("topic_recreated")[..] else { panic!("{}", fault.0) };
        assert_ne!(created["topic_id"], created["former"]);
        assert_eq!(created["topic_id"], end["topic_id"]);
    }
    let history = History::read(&sandbox, "admin");
    assert_eq!(history.events("topic").len(), 3);
    assert_eq!(history.events("topic_deleted").len(), 2);
    for topic in 0..3 {
        assert!(!in_topic(&history, "send", topic).is_empty(), "no send to topic {topic}");
        // Two consumers, and two final reads of the last topic. An earlier topic may be deleted
        // before a consumer has found it.
        let readers = readers(in_topic(&history, "polled", topic)).len();
        let expected = if topic == 2 { 4..=4 } else { 0..=2 };
        assert!(expected.contains(&readers), "{readers} readers of topic {topic}");
    }
}

fn a_topic_recreated_amid_other_faults_loses_nothing_acknowledged(target: &[&str]) {
    // Producers are not idempotent: librdkafka may resend a batch under a new producer epoch
    // although a stalled leader had appended it (issue 4953). Only the segments of the deleted
    // topic could show that the client caused such a duplicate.
    let more = ["time.run=20s", "topic.partitions=1", "workload.idempotence=false"];
    let more = more.into_iter().flat_map(|setting| ["--set", setting]);
    let more: Vec<&str> = target.iter().copied().chain(more).collect();
    let (sandbox, verdict) = run(RECREATED_AMID_FAULTS, &more);
    verdict.assert_held();
    let history = History::read(&sandbox, "admin");
    for event in ["send", "polled"] {
        assert!(!in_topic(&history, event, 1).is_empty(), "no {event} in the new topic");
    }
}

fn a_broker_does_not_serve_the_log_of_a_deleted_topic(target: &[&str]) {
    let more = [target, &["--set", "topic.partitions=1"]].concat();
    let (_, verdict) = run(OLD_LOG, &more);
    verdict.assert_held();
    let killed = verdict.fault("kill").nodes()[0].trim_start_matches('n').parse::<u32>();
    let recreated = verdict.fault("delete-and-recreate-topic").all("topic_recreated")[0];
    assert_eq!(recreated["dead_brokers"], json!([killed.expect("a broker's number is its id")]));
}

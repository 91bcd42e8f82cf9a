//! Faults on links and on Kafka requests, injected by proxies in front of real brokers: clients and
//! brokers are affected, and no acknowledged record is lost. The tests do not need root, except for
//! simultaneous cuts of the same links.
//!
//! The effect of each fault on a single connection is tested in `faults/proxy`.

use crate::sandbox::{
    LONG_SESSIONS, PACKET_FILTER, Sandbox, UNTIL_ACKED, on_both_targets, read, sequential,
};
use crate::verdict::{Fault, Verdict};
use serde_json::Value;
use std::collections::BTreeMap;

on_both_targets!(
    lost_responses_cause_no_duplicates_with_idempotence,
    lost_responses_cause_duplicates_without_idempotence,
    delayed_held_and_reset_links_lose_nothing_acknowledged,
    slow_and_lossy_links_lose_nothing_acknowledged,
    delayed_and_failed_requests_lose_nothing_acknowledged,
    two_delays_end_independently,
    a_delayed_link_can_be_cut_too,
);

/// Each broker leads a partition, so that every broker gets produce requests. Batches are small, so
/// that there are many requests even on a busy machine, on which producers build larger batches.
const HEAD: &str = r#"
schema = 1
name = "links"
[topic]
partitions = 3
[workload]
rate = "300/s"
record_bytes = "512B"
[workload.properties]
"batch.num.messages" = 10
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

const LOST: [(&str, &str); 1] = [(r#""lose-response", on = "all", percent = 30"#, UNTIL_ACKED)];

const BRIEFLY: &str = r#"wait = "time", for = "500ms""#;

/// The older of two delays ends first. Each delay ends after 200 more acknowledged records, most of
/// which were sent after the previous end: two producers have at most 5 requests of 10 records in
/// flight to a broker.
const STACKED: &str = r#"
[[recipe]]
name = "stacked"
from = "500ms"
step = [
  { id = "first", do = "delay-api", on = "all", delay = "100ms" },
  { id = "long", do = "delay-api", on = "all", delay = "200ms" },
  { heal = "first" },
  { wait = "cleared", step = "first", timeout = "120s" },
  { wait = "acked", count = 200, since = "first", timeout = "120s" },
  { id = "last", do = "delay-api", on = "all", delay = "100ms" },
  { heal = "last" },
  { wait = "cleared", step = "last", timeout = "120s" },
  { wait = "acked", count = 200, since = "last", timeout = "120s" },
  { heal = "long" },
  { wait = "cleared", step = "long", timeout = "120s" },
]
"#;

/// The leader removes its followers from the ISR: their fetches reach the proxy in front of the
/// leader, but not through the cut.
const DELAYED_AND_CUT: &str = r#"
[target]
controllers = 1
[[recipe]]
name = "delayed-and-cut"
from = "500ms"
step = [
  { id = "delayed", do = "delay", on = "all", peers = "all", delay = "30ms", spread = "5ms" },
  { id = "followers", do = "cut", on = "leader", peers = "followers" },
  { wait = "isr", is = ["previous-leader"], timeout = "120s" },
  { heal = "followers" },
  { wait = "cleared", step = "followers", timeout = "120s" },
  { id = "clients", do = "cut", on = "one", peers = "clients" },
  { wait = "time", for = "1s" },
  { heal = "clients" },
  { wait = "cleared", step = "clients", timeout = "120s" },
]
"#;

/// `None`: this machine lacks what the faults need.
#[track_caller]
fn run_where_possible(plan: &str, more: &[&str]) -> Option<(Sandbox, Verdict)> {
    let sandbox = Sandbox::on(more);
    let verdict = sandbox.run_plan(&format!("{HEAD}{plan}"), more)?;
    verdict.assert_held();
    sandbox.assert_nothing_left();
    Some((sandbox, verdict))
}

#[track_caller]
fn run(plan: &str, more: &[&str]) -> (Sandbox, Verdict) {
    run_where_possible(plan, more).expect("proxies can be started on any machine")
}

/// The increase of a number between the confirmation of a fault and its end, summed over its nodes.
/// The confirmation may be due to a probe of the harness; the increase after it is traffic of the
/// cluster.
#[track_caller]
fn growth(fault: Fault<'_>, kind: &str, field: &str) -> u64 {
    let mut first: BTreeMap<Option<&str>, u64> = BTreeMap::new();
    for entry in fault.all(kind) {
        let number = entry[field].as_u64().expect("a number");
        first.entry(entry["node"].as_str()).or_insert(number);
    }
    fault.sum(kind, field) - first.into_values().sum::<u64>()
}

fn lost_responses_cause_no_duplicates_with_idempotence(target: &[&str]) {
    let (_, verdict) = run(&sequential(&LOST), target);
    assert!(verdict.fault("lose-response").sum("responses_lost", "count") > 0);
    assert_eq!(verdict.found("duplicate"), 0, "producers with acks=all are idempotent by default");
}

fn lost_responses_cause_duplicates_without_idempotence(target: &[&str]) {
    let more = [target, &["--set", "idempotence=false"]].concat();
    let (_, verdict) = run(&sequential(&LOST), &more);
    assert!(verdict.fault("lose-response").sum("responses_lost", "count") > 0);
    assert!(verdict.found("duplicate") > 0, "the producers sent those records again");
}

fn delayed_held_and_reset_links_lose_nothing_acknowledged(target: &[&str]) {
    let faults = [
        (
            r#""delay", on = "followers", peers = "brokers", delay = "100ms", spread = "20ms""#,
            UNTIL_ACKED,
        ),
        (r#""half-open", on = "leader", peers = "clients""#, BRIEFLY),
        (r#""reset", on = "leader", peers = "all""#, BRIEFLY),
    ];
    let (sandbox, verdict) = run(&sequential(&faults), target);
    let [delayed, held, reset] = verdict.faults()[..] else { panic!("three faults") };
    assert_eq!(delayed.nodes().len(), 2);
    assert!(growth(delayed, "chunks_delayed", "count") > 0, "the fetches of followers are delayed");
    let is_silent = |probe: &&Value| probe["route"] == "proxy" && probe["result"] == "timed_out";
    assert!(held.all("connection_probed").iter().any(is_silent), "{}", held.0["evidence"]);
    // Connections of the probe and of a producer, which had just received an acknowledgement from
    // this leader.
    assert!(reset.sum("connections_reset", "count") > 1, "{}", reset.0["evidence"]);
    // Brokers advertise only the addresses of the proxies.
    let config = read(&sandbox.latest("links").join("nodes/n1/server.properties"));
    let address = |name: &str| {
        let line = config.lines().find(|line| line.starts_with(name)).expect("it is set");
        line.split_once("PLAINTEXT://").map(|(_, at)| at.split(',').next().map(str::to_string))
    };
    assert_ne!(address("advertised.listeners="), address("listeners="), "{config}");
}

fn slow_and_lossy_links_lose_nothing_acknowledged(target: &[&str]) {
    let faults = [
        (r#""rate", on = "leader", peers = "all", bytes_per_second = "100KiB""#, UNTIL_ACKED),
        (
            r#""slice", on = "leader", peers = "clients", bytes = "200B", pause = "1ms""#,
            UNTIL_ACKED,
        ),
        // A larger request would never pass.
        (r#""limit-bytes", on = "leader", peers = "clients", bytes = "50KiB""#, BRIEFLY),
        (r#""loss", on = "follower", peers = "leader", percent = 20, stop = "50ms""#, UNTIL_ACKED),
    ];
    let (_, verdict) = run(&sequential(&faults), target);
    let [limited, sliced, closed, lossy] = verdict.faults()[..] else { panic!("four faults") };
    assert_eq!(limited.last("rate_limited")["bytes_per_second"], 100 * 1024);
    assert!(growth(limited, "rate_limited", "bytes") > 0);
    assert!(growth(sliced, "bytes_sliced", "slices") > 0);
    assert!(closed.sum("connections_closed", "count") > 0);
    assert!(lossy.sum("segments_lost", "count") > 0);
    assert_eq!(verdict.found("duplicate"), 0);
}

fn delayed_and_failed_requests_lose_nothing_acknowledged(target: &[&str]) {
    let faults = [
        (r#""stale-metadata", on = "one""#, BRIEFLY),
        (r#""fail-api", on = "all", error = "NOT_ENOUGH_REPLICAS", percent = 50"#, UNTIL_ACKED),
        (r#""delay-api", on = "all", delay = "200ms""#, UNTIL_ACKED),
        (r#""stall-request", on = "all", pause = "100ms""#, UNTIL_ACKED),
    ];
    let (_, verdict) = run(&sequential(&faults), target);
    let [stale, failed, delayed, stalled] = verdict.faults()[..] else { panic!("four faults") };
    assert!(stalled.sum("requests_delayed", "count") > 0);
    let leaders = stale.last("metadata_replaced")["leaders"].as_object().expect("leaders");
    assert!(leaders.contains_key("highwater-0"), "{leaders:?}");
    let rejected = failed.last("requests_rejected");
    assert_eq!(
        (&rejected["api"], &rejected["error"]),
        (&"produce".into(), &"NOT_ENOUGH_REPLICAS".into())
    );
    // Probes send no produce requests, so the affected ones are those of producers.
    assert!(failed.sum("requests_rejected", "count") > 0);
    assert!(delayed.sum("requests_delayed", "count") > 0);
    assert_eq!(verdict.found("duplicate"), 0);
}

fn two_delays_end_independently(target: &[&str]) {
    let (_, verdict) = run(STACKED, target);
    let [first, long, last] = verdict.faults()[..] else { panic!("three faults") };
    for short in [first, last] {
        assert!(short.sum("requests_delayed", "count") > 0);
    }
    // Of 200 records that were acknowledged after the end of a delay, at least 100 were sent after
    // it, in at least 10 requests.
    assert!(growth(long, "requests_delayed", "count") >= 20, "{}", long.0["evidence"]);
}

fn a_delayed_link_can_be_cut_too(target: &[&str]) {
    let more = [target, &LONG_SESSIONS, PACKET_FILTER].concat();
    let Some((_, verdict)) = run_where_possible(DELAYED_AND_CUT, &more) else { return };
    let [delayed, followers, clients] = verdict.faults()[..] else { panic!("three faults") };
    assert!(growth(delayed, "chunks_delayed", "count") > 0);
    for cut in [followers, clients] {
        assert!(cut.sum("packets_dropped", "count") > 0, "{}", cut.0["evidence"]);
    }
}

//! Cuts by each mechanism, and brokers that pause: a leader without followers acknowledges nothing,
//! and no partition of the network loses an acknowledged record. The packet filter needs root or
//! user namespaces.

use crate::history::{self, History};
use crate::sandbox::{LONG_SESSIONS, PACKET_FILTER, PROXY, Sandbox, sequential};
use crate::verdict::Verdict;
use serde_json::Value;

/// Creates tests of each function for both mechanisms on both targets.
macro_rules! by_both_mechanisms {
    ($($test:ident),+ $(,)?) => {
        $(mod $test {
            crate::sandbox::on_both_targets!(packet_filter, proxy);

            fn packet_filter(target: &[&str]) {
                super::$test(&[target, super::PACKET_FILTER].concat());
            }

            fn proxy(target: &[&str]) {
                super::$test(&[target, super::PROXY].concat());
            }
        })+
    };
}

by_both_mechanisms!(
    a_leader_without_followers_does_not_acknowledge,
    brokers_that_pause_or_are_isolated_lose_nothing_acknowledged,
    a_partitioned_cluster_loses_nothing_acknowledged,
);

const HEAD: &str = r#"
schema = 1
name = "networks"
[target]
controllers = 1
[topic]
partitions = 4
[workload]
rate = "200/s"
record_bytes = "256B"
[limits]
damaged = 3
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "3s"
heal = "300s"
settle = "120s"
deadline = "20s"
"#;

/// The leader can still reach the controller, so it keeps its leadership. It removes its followers
/// from the ISR, which then has fewer members than `min.insync.replicas`.
const ALONE: &str = r#"
[[recipe]]
name = "alone"
from = "500ms"
step = [
  { id = "cut", do = "cut", on = "leader", peers = "followers" },
  { wait = "isr", is = ["previous-leader"], timeout = "120s" },
  { wait = "time", for = "1s" },
  { heal = "cut" },
  { wait = "cleared", step = "cut", timeout = "120s" },
  { wait = "isr-full", timeout = "120s" },
]
"#;

/// Both faults last for several of their periods of 400 ms and 500 ms.
const PAUSED: [(&str, &str); 4] = [
    (r#""stutter", on = "leader""#, FOR_A_WHILE),
    (r#""flap", on = "leader", peers = "followers", cut = "200ms", whole = "200ms""#, FOR_A_WHILE),
    (r#""isolate", on = "leader""#, FOR_A_WHILE),
    (r#""isolate", on = "follower", how = "reject""#, FOR_A_WHILE),
];
const FOR_A_WHILE: &str = r#"wait = "time", for = "3s""#;

const PARTITIONED: [(&str, &str); 4] = [
    (r#""split", shape = "halves""#, BRIEFLY),
    (r#""split", shape = "bridge""#, BRIEFLY),
    (r#""split", shape = "majorities-ring""#, BRIEFLY),
    (r#""split", shape = "racks", racks = [["n1", "c1"], ["n2"], ["n3", "n4"]]"#, BRIEFLY),
];
const BRIEFLY: &str = r#"wait = "time", for = "1500ms""#;

const FOUR_BROKERS: [&str; 4] = ["--set", "target.nodes=4", "--set", "limits.damaged=4"];

/// `None`: this machine lacks what the faults need.
#[track_caller]
fn run(plan: &str, more: &[&str]) -> Option<(Sandbox, Verdict)> {
    let sandbox = Sandbox::on(more);
    let verdict = sandbox.run_plan(&format!("{HEAD}{plan}"), more)?;
    verdict.assert_held();
    sandbox.assert_nothing_left();
    Some((sandbox, verdict))
}

fn a_leader_without_followers_does_not_acknowledge(target: &[&str]) {
    let Some((sandbox, verdict)) = run(ALONE, &[target, &LONG_SESSIONS].concat()) else { return };
    let cut = verdict.fault("cut");
    // Both directions between the leader and each of its two followers.
    assert_eq!(cut.sum("paths_cut", "count"), 4);
    assert_eq!(cut.sum("paths_open", "count"), 4);
    let partition = cut.0["partition"].as_str().and_then(|log| log.rsplit('-').next());
    let partition: u64 = partition.and_then(|p| p.parse().ok()).expect("`topic-partition`");

    let history = History::read(&sandbox, "networks");
    let cut_off = cut.at_ms("confirmed_ms")..cut.at_ms("healed_ms");
    let during = |event: &&&Value| cut_off.contains(&history::at_ms(event));
    let sends = history.events("send");
    let sends = sends.iter().filter(during).filter(|send| send["log"]["partition"] == partition);
    let sends: Vec<String> = sends.map(|send| send["id"].to_string()).collect();
    assert!(!sends.is_empty(), "the load continues without acknowledgements");
    let sent = history.events("sent");
    let acknowledged = sent.iter().filter(during).filter(|sent| sent["outcome"]["ok"].is_object());
    let early: Vec<_> = acknowledged.filter(|ok| sends.contains(&ok["id"].to_string())).collect();
    assert!(early.is_empty(), "acknowledged while no follower could fetch them: {early:?}");
}

fn brokers_that_pause_or_are_isolated_lose_nothing_acknowledged(target: &[&str]) {
    let more = [target, &FOUR_BROKERS].concat();
    let Some((_, verdict)) = run(&sequential(&PAUSED), &more) else { return };
    let [stuttered, flapped, isolated, rejected] = verdict.faults()[..] else { panic!("four") };
    assert!(stuttered.has("process_stopped") && stuttered.sum("times_stopped", "count") > 1);
    assert!(flapped.sum("times_cut", "count") > 1, "{}", flapped.0);
    // Both directions between the broker and three others, the controller and the clients.
    assert_eq!(isolated.sum("paths_cut", "count"), 10);
    let [dropped, reset] = match target.ends_with(PROXY) {
        true => ["connections_stopped", "connections_reset"],
        false => ["packets_dropped", "packets_rejected"],
    };
    assert!(isolated.sum(dropped, "count") > 0);
    assert_eq!(rejected.sum("paths_cut", "count"), 10);
    assert!(rejected.sum(reset, "count") > 0);
}

fn a_partitioned_cluster_loses_nothing_acknowledged(target: &[&str]) {
    let more = [target, &FOUR_BROKERS].concat();
    let Some((_, verdict)) = run(&sequential(&PARTITIONED), &more) else { return };
    // Both directions, counted at each node on either side: two nodes from three; two from two;
    // five from two each; one from four and two from three.
    for (fault, cut) in verdict.faults().into_iter().zip([12, 8, 20, 20]) {
        assert_eq!(fault.sum("paths_cut", "count"), cut, "{}", fault.0["parameters"]);
    }
}

/// The shipped recipe cuts all responses to clients, kills the leader, and reconnects the clients
/// to the next one.
#[test]
fn sends_whose_responses_were_lost_in_a_failover_are_there_once() {
    let recipe = "[[recipe]]\nname = \"cut-clients-kill-leader\"\nfrom = \"500ms\"\n";
    let more = [&["--set", "topic.partitions=1"][..], &LONG_SESSIONS].concat();
    let Some((_, verdict)) = run(recipe, &more) else { return };
    let names: Vec<_> = verdict.faults().iter().map(|fault| fault.0["name"].as_str()).collect();
    assert_eq!(names, [Some("cut"), Some("kill")]);
    for check in ["lost-write", "duplicate"] {
        assert_eq!(verdict.found(check), 0, "{check}");
    }
}

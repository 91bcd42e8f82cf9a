//! Ten nights of `highwater nightly` on a cluster that highwater did not start: one with a release
//! that loses records, one on a slower cluster, and one in which highwater is killed.

use crate::local_ssh;
use crate::sandbox::{
    KILLED_BY_SIGNAL, LONG_LIMITS, Sandbox, read, read_json, read_json_lines, state, wait_for,
};
use crate::supervised::{LONG_SESSIONS, Software, Supervised};
use rustix::process::Signal;
use serde_json::Value;

/// Producers wait 100 ms for more records, and the longest outage is the stall, so that the
/// measures hardly depend on the load of this machine.
const PLAN: &str = r#"
schema = 1
name   = "leaders"

[topic]
partitions = 3

[workload]
producers    = 1
consumers    = 1
rate         = "300/s"
record_bytes = "256B"

[workload.properties]
"linger.ms" = 100

[[fault]]
name = "stall"
on   = "leader"
from = "200ms"
for  = "1s"

[[fault]]
name = "kill"
on   = "leader"
from = "3s"
for  = "500ms"

[time]
baseline = "1s"
run      = "4s"
"#;

/// Followers get new records only every half a second, and so do acknowledgements.
const SLOWER: [&str; 2] = ["replica.fetch.min.bytes=100000000", "replica.fetch.wait.max.ms=500"];
/// Acknowledgements do not wait for the followers.
const LOSES_RECORDS: [&str; 1] = ["highwater.defects=ack-before-isr"];
/// The faults of that night. Followers must keep up until a fault begins, so the kill itself stops
/// them until the leader has acknowledged a batch that they lack. Five appends ensure that: one for
/// each of the two partitions that it follows, one for the fetch that waits, that batch, and one
/// after its acknowledgement.
const KILL_AHEAD_OF_FOLLOWERS: &str = r#"
cd "${1%/*}/$HIGHWATER_NODE_ID" || exit
target=$(cat pid)
followers=$(cat ../[123]/pid | grep -vx "$target")
log_bytes() { cat data/highwater-*-[0-9]/*.log | wc -c; }
case $HIGHWATER_ACTION-$HIGHWATER_FAULT in
  inject-stall) kill -STOP "$target" ;;
  heal-stall) kill -CONT "$target" ;;
  inject-kill)
    kill -STOP $followers
    for _ in 1 2 3 4 5; do
      before=$(log_bytes)
      while [ "$(log_bytes)" = "$before" ]; do sleep 0.01; done
    done
    kill -KILL "$target"
    kill -CONT $followers ;;
esac
"#;

const LOSS: usize = 4;
const SLOW: usize = 8;
const KILLED: usize = 9;
const NIGHTS: usize = 10;

const NIGHTLY: [&str; 6] =
    ["nightly", "leaders.toml", "--cluster", "cluster.toml", "--quiet", "--json"];

#[test]
fn ten_nights_on_a_running_cluster() {
    let mut sandbox = Sandbox::alone();
    local_ssh::install(&mut sandbox);
    let cluster = Supervised::local(Software::Bundled, &LONG_SESSIONS);
    let with_ssh = cluster.target("kafka-{id}", "");
    let script = sandbox.write("faults.sh", KILL_AHEAD_OF_FOLLOWERS);
    let command = format!("sh '{}' '{}'", script.display(), cluster.node(1).display());
    let (target, _) = with_ssh.split_once("via =").expect("an entry for the nodes");
    let with_script = format!("{target}inject = {command:?}\nheal = {command:?}\n");
    sandbox.write("leaders.toml", PLAN);
    for night in 1..=NIGHTS {
        sandbox.write("cluster.toml", if night == LOSS { &with_script } else { &with_ssh });
        match night {
            LOSS => cluster.restart_with(&LOSES_RECORDS),
            SLOW => cluster.restart_with(&SLOWER),
            _ if [LOSS, SLOW].contains(&(night - 1)) => cluster.restart_with(&[]),
            _ => {}
        }
        if night == KILLED {
            kill_during_a_stall(&sandbox, &cluster);
            continue;
        }
        let expected = i32::from(night == LOSS);
        sandbox.run(NIGHTLY.iter().chain(&LONG_LIMITS)).code(expected);
        assert_eq!(sandbox.lift_quarantines().len(), usize::from(night == LOSS));
    }
    let archive = sandbox.path("store/nights");
    let nights = read_json(&archive.join("nightly.json"));
    let nights = nights["nights"].as_array().expect("nights");
    assert_eq!(nights.len(), NIGHTS);
    for (number, night) in (1..).zip(nights) {
        check(number, night);
    }
    assert_eq!(
        nights[LOSS]["runs"][0]["seed"],
        nights[LOSS - 1]["runs"][0]["seed"],
        "it is repeated"
    );
    let last = sandbox.path("store/nights/runs/leaders/latest/run.json");
    let again = read_json(&last)["again"].to_string();
    assert!(again.contains("highwater run leaders.toml --cluster cluster.toml --set"), "{again}");
    let summary = read(&archive.join("summary.md"));
    assert!(summary.contains("highwater was killed during leaders"), "{summary}");
    let page = read(&archive.join("index.html"));
    assert!(page.contains(" ×</span>"), "the calendar shows the killed night");
    // Nothing of the killed night is left on the cluster.
    let checks = ["doctor", "leaders.toml", "--cluster", "cluster.toml"];
    sandbox.run(checks).code(0);
    sandbox.assert_nothing_left();
}

fn check(number: usize, night: &Value) {
    if number == KILLED {
        assert!(night["duration_ms"].is_null(), "{night:#}");
        assert_eq!(night["running"], "leaders");
        return;
    }
    let run = &night["runs"][0];
    let expected = if number == LOSS { "broken" } else { "held" };
    assert_eq!(run["verdict"], expected, "night {number}: {run:#}");
    let lost = "leaders: lost-write";
    let has_loss = |list: &str| {
        let list = run[list].as_array().expect("findings");
        list.iter().any(|finding| finding["fingerprint"] == lost)
    };
    assert_eq!(has_loss("findings"), number == LOSS, "night {number}: {run:#}");
    // The fifth clean run.
    assert_eq!(has_loss("resolved"), number == NIGHTS, "night {number}: {run:#}");
    for finding in run["findings"].as_array().expect("findings") {
        assert_eq!(finding["since_wall_ms"], night["started_wall_ms"], "it is new: {finding}");
    }
    let changes = run["changes"].as_array().expect("changes");
    assert_eq!(!changes.is_empty(), number == SLOW, "night {number}: {changes:?}");
}

/// Leaves a broker behind that is stopped.
fn kill_during_a_stall(sandbox: &Sandbox, cluster: &Supervised) {
    let latest = sandbox.path("store/nights/runs/leaders/latest");
    let before = latest.canonicalize().expect("the last run");
    let mut running = sandbox.start(NIGHTLY.iter().chain(&LONG_LIMITS));
    wait_for("a broker is stopped", || {
        running.assert_runs();
        let run = latest.canonicalize().map_err(|error| error.to_string())?;
        let faults = read_json_lines(&run.join("faults.jsonl"));
        let is_confirmed = faults.iter().any(|fault| fault["state"] == "confirmed");
        if run != before && is_confirmed { Ok(()) } else { Err(format!("{faults:?}")) }
    });
    running.signal(Signal::KILL);
    assert_eq!(running.wait().code, KILLED_BY_SIGNAL);
    let stopped = (1..=3).filter(|id| state(cluster.pid(*id)) == Some('T')).count();
    assert_eq!(stopped, 1, "the fault is still in effect");
}

/// acks=1, and followers that copy records only every half a second: a killed leader has records
/// that no other broker has.
const NOT_PROMISED: &str = r#"
schema = 1
name   = "one-acknowledgement"

[target.properties]
"replica.fetch.min.bytes" = 100000000
"replica.fetch.wait.max.ms" = 500

[workload]
acks = 1
rate = "500/s"

[[fault]]
name = "kill"
on   = "leader"
from = "500ms"
for  = "1s"

[time]
baseline = "1s"
run      = "3s"
"#;

#[test]
fn losses_without_a_promise_fail_a_night_only_on_request() {
    let sandbox = Sandbox::new();
    sandbox.write("lossy.toml", NOT_PROMISED);
    let mail = sandbox.path("mail");
    let command = format!("cat > '{}'", mail.display());
    let night = ["nightly", "lossy.toml", "--quiet", "--notify", &command];
    sandbox.run(night.iter().chain(&LONG_LIMITS)).code(0);
    assert!(read(&mail).starts_with("**not promised** · "), "{}", read(&mail));
    let headline = read(&mail).lines().next().map(String::from).unwrap_or_default();
    assert!(headline.contains(" lost in 1 of 1 run"), "{headline}");
    let page = read(&sandbox.path("store/nights/index.html"));
    assert!(page.contains("<code>acks=all</code>"), "the page says what to change");
    let strict = [&night[..], &["--fail-on", "loss", "--notify", "exit 3"]].concat();
    let output = sandbox.run(strict.iter().chain(&LONG_LIMITS)).code(1);
    output.stderr_contains(&["cannot send the summary: `exit`: exit status: 3"]);
    let summary = read(&sandbox.path("store/nights/summary.md"));
    assert!(summary.contains("one-acknowledgement: lost-write ("), "{summary}");
    assert!(summary.contains(", not promised)"), "{summary}");
    // highwater keeps a minute of the budget for healing and reports.
    let short = [&night[..], &["--budget", "61s"]].concat();
    sandbox.run(short.iter().chain(&LONG_LIMITS)).code(2);
    let summary = read(&sandbox.path("store/nights/summary.md"));
    assert!(summary.contains("one-acknowledgement did not run: "), "{summary}");
    sandbox.assert_nothing_left();
}

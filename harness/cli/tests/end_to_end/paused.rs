//! A harness that does not run for a while: its own pause never breaks a promise, and the report
//! says for how long it was.

use crate::sandbox::{Sandbox, state, wait_for};
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// The proxies that delay requests are part of the harness, so the cluster's connections stop with
/// it.
const PLAN: &str = r#"
schema = 1
name   = "paused"

[target]
nodes = 3

[topic]
partitions = 3

[workload]
producers    = 1
consumers    = 2
rate         = "100/s"
record_bytes = "1KiB"

[[fault]]
name  = "delay-api"
api   = "fetch"
on    = "leader"
peers = "all"
delay = "300ms"
from  = "100ms"
for   = "1s"

[time]
baseline = "1s"
run      = "2s"
heal     = "60s"
settle   = "10s"
"#;
/// Longer than the cluster may take to recover.
const PAUSE: Duration = Duration::from_secs(12);

#[test]
fn a_harness_that_is_stopped_while_the_cluster_recovers_breaks_no_promise() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", PLAN);
    let mut running = sandbox.start(["run", "plan.toml", "--json", "--progress", "lines"]);
    running.wait_for_progress("s  settle ");
    running.signal(Signal::STOP);
    wait_for("it is stopped", || match state(running.pid()) {
        Some('T') => Ok(()),
        other => Err(format!("{other:?}")),
    });
    // Only real time shows that the limit does not count it.
    let stopped = Instant::now();
    wait_for("the limit is over", || match stopped.elapsed() >= PAUSE {
        true => Ok(()),
        false => Err(format!("{:?}", stopped.elapsed())),
    });
    running.signal(Signal::CONT);
    let output = running.wait();
    assert!([0, 2].contains(&output.code), "{}: {}", output.code, output.err);
    let verdict = output.json();
    let pauses = verdict["harness_pauses"].as_array().expect("pauses");
    let longest_ms = pauses.iter().filter_map(|pause| pause["length_ms"].as_u64()).max();
    assert!(longest_ms >= Some(PAUSE.as_millis() as u64), "{pauses:?}");
    let warnings = verdict["warnings"].as_array().expect("warnings");
    let says = |warning: &serde_json::Value| {
        warning.as_str().is_some_and(|text| text.contains("highwater itself did not run for"))
    };
    assert!(warnings.iter().any(says), "{warnings:?}");
    let run = sandbox.latest("paused");
    let again = sandbox.run(["check", run.to_str().expect("a path of ASCII"), "--json"]).json();
    assert_eq!(again["verdict"], verdict["verdict"], "the history contains the pauses");
    assert_eq!(again["harness_pauses"], verdict["harness_pauses"]);
}

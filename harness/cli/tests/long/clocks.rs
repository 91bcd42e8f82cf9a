//! Brokers and controllers with wrong wall clocks keep acknowledged records. The evidence of each
//! fault is a time that the node itself reported. The tests do not need root; Apache Kafka's clocks
//! can be shifted only on Linux.

use crate::sandbox::{Sandbox, on_both_targets, read_json};
use crate::verdict::Fault;
use serde_json::json;

on_both_targets!(wrong_clocks_lose_nothing_acknowledged);
on_both_targets!(a_quorum_leader_whose_clock_is_set_back_has_returned);

/// Three overlapping faults on the clock of one broker, and one on the controller's clock. They do
/// not end in the order in which they began. A probe allows the node one second to report its time,
/// so each half of the strobe lasts longer than that.
const PLAN: &str = r#"
schema = 1
name = "clocks"
[target]
controllers = 1
[topic]
partitions = 2
[workload]
rate = "200/s"
record_bytes = "256B"
[limits]
damaged = 1
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "3s"
heal = "300s"
settle = "120s"
deadline = "20s"
[[recipe]]
name = "clocks"
from = "500ms"
step = [
  { id = "jump", do = "clock-jump", by = "1h", on = "n1" },
  { id = "drift", do = "clock-drift", rate = "-50%", on = "n1" },
  { id = "controller", do = "clock-drift", rate = "+10%", on = "controller" },
  { id = "strobe", do = "clock-strobe", by = "-10m", period = "1500ms", on = "n1" },
  { wait = "time", for = "1s" },
  { heal = "controller" },
  { wait = "cleared", step = "controller", timeout = "120s" },
  { heal = "drift" },
  { wait = "cleared", step = "drift", timeout = "120s" },
  { heal = "jump" },
  { wait = "cleared", step = "jump", timeout = "120s" },
  { heal = "strobe" },
  { wait = "cleared", step = "strobe", timeout = "120s" },
  # Apache Kafka computes its reconnect backoff from the wall clock. A broker that lost a connection when its clock was
  # set back by an hour would stay out of the ISR for that hour.
  { do = "kill", on = "n1" },
]
"#;

fn wrong_clocks_lose_nothing_acknowledged(target: &[&str]) {
    let sandbox = Sandbox::on(target);
    let Some(verdict) = sandbox.run_plan(PLAN, target) else { return };
    verdict.assert_held();
    sandbox.assert_nothing_left();
    let [jump, drift, controller, strobe, _] = verdict.faults()[..] else { panic!("five faults") };
    let offset_ms = |fault: Fault<'_>, reading: usize| {
        fault.all("clock_offset")[reading]["offset_ms"].as_f64().expect("a number")
    };
    // The node may have read its clock at any time during the round trip.
    let trip_ms = jump.all("clock_offset")[0]["round_trip_ms"].as_f64().expect("a number");
    assert!((offset_ms(jump, 0) - 3_600_000.0).abs() <= trip_ms + 5.0, "{}", jump.0["evidence"]);
    assert!(drift.all("clock_offset")[0]["elapsed_ms"].as_f64() > Some(0.0));
    // The offset is ten minutes, and then none. The drift adds some seconds to both.
    let strobed_ms = (offset_ms(strobe, 0) - offset_ms(strobe, 1)).abs();
    assert!((500_000.0..700_000.0).contains(&strobed_ms), "{}", strobe.0["evidence"]);
    for stacked in [drift, strobe] {
        let others = &stacked.all("clock_offset")[0]["other_faults"];
        assert_ne!(*others, json!([]), "{}", stacked.0["evidence"]);
    }
    assert_eq!(controller.last("clock_offset")["node"], "c1");
    if target.is_empty() {
        let record = read_json(&sandbox.latest("clocks").join("run.json"));
        assert_eq!(record["warnings"], json!([]));
    }
}

/// A leader resigns after a jump that is longer than the fetch timeout, and then reports no time.
const QUORUM_LEADER: &str = r#"
schema   = 1
name     = "clocks"
target   = { controllers = 3, properties = { "controller.quorum.fetch.timeout.ms" = "180000" } }
workload = { rate = "100/s" }
time     = { setup = "300s", warm_up = "300s", baseline = "1s", run = "6s", deadline = "20s" }
fault    = [{ name = "clock-jump", on = "controller", by = "2m", from = "500ms", for = "3s" }]
"#;

/// Apache Kafka then reports that the other voters have fetched in the future.
fn a_quorum_leader_whose_clock_is_set_back_has_returned(target: &[&str]) {
    let sandbox = Sandbox::on(target);
    let Some(verdict) = sandbox.run_plan(QUORUM_LEADER, target) else { return };
    verdict.assert_held();
    sandbox.assert_nothing_left();
}

#[test]
fn a_killed_harness_leaves_no_broker_with_a_wrong_clock() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", &PLAN.replace("for = \"1s\"", "for = \"60s\""));
    let running = sandbox.start_until_confirmed("clocks");
    let mut running = running.expect("the bundled broker's clock can be set on any machine");
    running.signal(rustix::process::Signal::KILL);
    running.wait();
    sandbox.run(["doctor", "--clean"]).code(0);
    sandbox.assert_nothing_left();
}

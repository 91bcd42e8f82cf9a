//! `highwater shrink` on a run of the bundled broker with a seeded defect.

use crate::sandbox::{Sandbox, read, wait_for};
use rustix::process::Signal;

const RUN: &str = "store/noisy/latest";
/// The stall of the followers and the kill of the leader lose records on any machine.
const NOISY: &str = r#"
schema = 1
name = "noisy"
target = { controllers = 1, defects = ["ack-before-isr"], profile = "kafka-defaults" }
topic = { partitions = 1 }
workload = { rate = "200/s", idempotence = false, in_flight = 100 }
time = { baseline = "1s", run = "5s" }
fault = [{ name = "kill-producer", from = "0s", for = "100ms" }]
recipe = [{ name = "starve-followers-kill-leader", from = "2s", with = { acked = 50 } }]
"#;

#[test]
fn an_interrupted_search_keeps_its_plan_and_a_repaired_broker_is_not_blamed() {
    let sandbox = Sandbox::new();
    sandbox.write("noisy.toml", NOISY);
    sandbox.run(["run", "noisy.toml"]).code(1);
    let verdict = read(&sandbox.latest("noisy").join("verdict.json"));

    let mut search = sandbox.start(["shrink", RUN]);
    let plan = sandbox.path("store/shrink/latest/plan.toml");
    wait_for("the first plan", || plan.is_file().then_some(()).ok_or(search.progress()));
    search.signal(Signal::INT);
    let out = search.wait().code(1).out;
    assert!(out.contains("ended by SIGINT") && out.contains("not measured"), "{out}");
    assert!(!read(&plan).contains("kill-producer"));
    sandbox.run(["run", "store/shrink/latest/plan.toml"]).code(1);

    let repaired = ["shrink", RUN, "--set", "target.defects=[]", "--trials", "1"];
    let out = sandbox.run(repaired).code(2).out;
    assert!(out.contains("NOT REPRODUCED") && out.contains(&format!("{RUN}/report.html")), "{out}");
    assert_eq!(read(&sandbox.latest("noisy").join("verdict.json")), verdict);
    sandbox.assert_nothing_left();
}

//! The phases of a real outage, and the comparison that its report prints.

use crate::sandbox::{LONG_LIMITS, LONG_SESSIONS, Sandbox, read_json};

const PLAN: &str = r#"
schema   = 1
name     = "plan"
topic    = { partitions = 1 }
workload = { producers = 1, consumers = 0, rate = "50/s" }
target   = { controllers = 1 }
time     = { baseline = "1s", run = "1s" }
fault    = [{ name = "stall", on = "leader", for = "1s", failover = true }]
"#;

#[test]
fn a_stall_has_a_detection_and_its_plan_can_be_compared() {
    let sandbox = Sandbox::new();
    let verdict = sandbox.run_plan(PLAN, &[&LONG_LIMITS[..], &LONG_SESSIONS].concat());
    let verdict = verdict.expect("it needs nothing").0;
    let incidents = verdict["availability"]["incidents"].as_array().expect("incidents");
    let phases = incidents.iter().flat_map(|incident| incident["phases"].as_array().unwrap());
    let detection = Vec::from_iter(phases.filter(|phase| phase["kind"] == "leader-detection"));
    assert!(!detection.is_empty(), "{incidents:#?}");

    let facts = read_json(&sandbox.latest("plan").join("facts.json"));
    let compare = facts["info"]["compare"].as_str().expect("a command");
    let matrix = "matrix.target.properties.broker.session.timeout.ms=[4500,9000]";
    let arguments = compare.split(' ').skip(1).chain(["--set", matrix, "--dry-run"]);
    let printed = sandbox.run(arguments).code(0).out;
    assert!(printed.contains("A target.properties.broker.session.timeout.ms=4500"), "{printed}");
}

#[test]
fn the_verbose_log_has_that_of_librdkafka() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", PLAN);
    let arguments = ["-vv", "run", "plan.toml", "--set", "workload.properties.debug=broker"];
    let output = sandbox.run(arguments.iter().chain(&LONG_LIMITS).chain(&LONG_SESSIONS)).code(0);
    output.stderr_contains(&["facility=\"STATE\""]);
}

//! Explorations that take their time: of a seeded defect, and at the end of a night.

use crate::sandbox::{Sandbox, read, read_json, wait_at_most};
use rustix::process::Signal;
use std::time::Duration;

#[test]
fn the_search_goes_on_past_a_finding_and_keeps_its_evidence() {
    let sandbox = Sandbox::new();
    let mut running = sandbox.start(["explore", "--defect", "ack-before-isr", "--json"]);
    let directory = sandbox.path("store/explore/latest");
    let finding = wait_at_most(Duration::from_secs(900), "records were lost in two rounds", || {
        running.assert_runs();
        let file = directory.join("exploration.json");
        let saved = if file.exists() { read_json(&file) } else { Default::default() };
        let findings = saved["findings"].as_array().into_iter().flatten();
        let mut losses = findings.filter(|it| it["signature"].to_string().contains("lost-write"));
        losses.find(|it| it["rounds"][1].is_u64()).cloned().ok_or_else(|| running.progress())
    });
    running.signal(Signal::INT);
    assert_eq!(running.wait().code(1).json()["verdict"], "broken");
    let run = directory.join(finding["run"].as_str().expect("a directory"));
    assert!(run.join("nodes/n1/data").is_dir() && run.join("forensics.json").is_file());
    assert!(read(&run.join("steps.toml")).contains("ack-before-isr"));
    sandbox.run(["check".as_ref(), run.as_os_str()]).code(1);
    sandbox.assert_nothing_left();
}

#[test]
fn a_night_spends_the_rest_of_its_budget_on_an_exploration() {
    let sandbox = Sandbox::new();
    let options = "nightly smoke --explore --faults kill,stall --budget 150s --json";
    let night = sandbox.run(options.split(' ')).code(0).json();
    assert_eq!(night["runs"][1]["cell"], "explore", "{night:#}");
    let report = night["runs"][1]["report"].as_str().expect("a report");
    assert!(read(&sandbox.path("store/nights").join(report)).contains("States never reached"));
    assert!(sandbox.path("store/corpus/bundled/coverage.json").is_file());
    sandbox.assert_nothing_left();
}

/// `docs/findings/first-batch.md`. Not every restart of the producer loses records.
#[test]
fn the_loss_of_a_first_batch_is_explained_by_its_sequence_numbers() {
    let sandbox = Sandbox::new();
    let plan = include_str!("../../../../docs/findings/first-batch.toml");
    sandbox.write("plan.toml", &plan.replace("count = 2", "count = 8"));
    let output = sandbox.run(["run", "plan.toml", "--time", "56s"]).code(1);
    assert!(output.out.contains("KAFKA-19880"), "{}", output.out);
}

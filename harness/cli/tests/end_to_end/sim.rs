//! The output, stored files and exit codes of `highwater sim`.

use crate::sandbox::Sandbox;
use serde_json::Value;
use std::fs;

const HELD: i32 = 0;
const BROKEN: i32 = 1;
const USAGE: i32 = 64;

#[test]
fn the_same_seeds_give_the_same_traces_in_any_order() {
    let sandbox = Sandbox::new();
    let run = |jobs: &str| {
        let args = ["sim", "--seeds", "10..16", "--jobs", jobs, "--json"];
        sandbox.run(args).code(HELD).json()
    };
    let (alone, together) = (run("1"), run("2"));
    for field in ["schedules", "simulated_s", "failed", "states", "trace_hash", "acknowledged"] {
        assert_eq!(alone[field], together[field], "{field}");
    }
    assert_eq!(alone["schedules"], 6);
    assert_eq!(alone["failed"], Value::Array(vec![]));
    assert!(alone["simulated_s"].as_f64() > Some(20.0) && alone["wall_s"].as_f64() > Some(0.0));
    assert!(alone["states"]["producer: acknowledged"].as_u64() > Some(1_000));
}

#[test]
fn a_defect_is_detected_shrunk_and_replayed_byte_for_byte() {
    let sandbox = Sandbox::new();
    let args = ["sim", "--defect", "ack-before-isr", "--seeds", "0..200", "--jobs", "1", "--json"];
    let found = sandbox.run(args).code(BROKEN).json();
    let failed = &found["failed"][0];
    assert_eq!(failed["check"], "acknowledged-in-sync", "{failed}");
    assert!(failed["seed"].is_u64() && failed["at_s"].is_f64(), "{failed}");
    let kept = &found["kept"][0];
    let replay = kept["replay"].as_str().expect("a command");
    let words: Vec<&str> = replay.split(' ').skip(1).collect();
    let (first, second) =
        (sandbox.run(&words).code(BROKEN).out, sandbox.run(&words).code(BROKEN).out);
    assert!(first == second, "two replays differ");
    assert!(first.contains("FAILED acknowledged-in-sync"), "{first}");
    let timeline = fs::read_to_string(sandbox.path(kept["story"].as_str().expect("a path")));
    let timeline = timeline.expect("a stored timeline");
    assert!(first.starts_with(timeline.as_str()), "the replay prints the stored timeline");
    // The schedule was shrunk to the faults that the failure needs.
    let schedule =
        fs::read_to_string(sandbox.path(words.last().expect("a file"))).expect("a schedule");
    assert!(schedule.matches("{ at_ms = ").count() <= 2, "{schedule}");
    // The same schedule holds without the defect.
    let healthy = schedule.replace("defects = [\"ack-before-isr\"]\n", "");
    assert_ne!(healthy, schedule);
    sandbox.write("healthy.toml", &healthy);
    assert!(sandbox.run(["sim", "--replay", "healthy.toml"]).code(HELD).out.contains("HELD"));
}

#[test]
fn plans_run_in_simulated_time() {
    let sandbox = Sandbox::new();
    // Until the first recipe has ended.
    let short =
        ["--seed=1", "--set=time.run=10s", "--set=workload.rate=50/s", "--no-shrink", "--json"];
    for (defect, check) in
        [("ack-before-isr", "acknowledged-in-sync"), ("forget-producer-state", "no-duplicates")]
    {
        let plan = format!("defect-{defect}");
        let healthy =
            sandbox.run(["sim", plan.as_str()].into_iter().chain(short)).code(HELD).json();
        assert_eq!(healthy["schedules"], 1);
        let args = ["sim", plan.as_str(), "--defect", defect].into_iter().chain(short);
        let found = sandbox.run(args).code(BROKEN).json();
        assert_eq!(found["failed"][0]["check"], check, "{}", found["failed"]);
    }
    let smoke = || sandbox.run(["sim", "smoke", "--seed", "3", "--json"]).code(HELD).json();
    let (first, second) = (smoke(), smoke());
    assert_eq!(first["trace_hash"], second["trace_hash"]);
    assert!(first["acknowledged"].as_u64() > Some(5_000), "{first}");
}

#[test]
fn invalid_arguments_are_usage_errors() {
    let sandbox = Sandbox::new();
    sandbox.write("no.toml", "schema = \"highwater/schedule/1\"\nbrokers = 3\n");
    for (args, words) in [
        (vec!["sim", "--seeds", "5..5"], vec!["0..1000"]),
        (vec!["sim", "--seeds", "many"], vec!["0..1000"]),
        (vec!["sim", "--budget", "long"], vec!["long"]),
        (vec!["sim", "--defect", "none"], vec!["no defect `none`"]),
        (vec!["sim", "--replay", "gone.toml"], vec!["cannot read gone.toml"]),
        (vec!["sim", "--replay", "no.toml"], vec!["no.toml is not a valid schedule", "brokers"]),
        (vec!["sim", "gone"], vec!["no plan or file `gone`"]),
        (vec!["sim", "acks-and-min-insync"], vec!["highwater compare"]),
    ] {
        let output = sandbox.run(&args).code(USAGE);
        for word in words {
            assert!(output.err.contains(word), "{args:?}: {}", output.err);
        }
        assert!(!output.err.contains("panicked"), "{}", output.err);
    }
}

//! `highwater compare`: paired settings, the operator, impossible cells and interruptions.

use crate::sandbox::{
    LONG_LIMITS, LONG_SESSIONS, Sandbox, read, read_json, read_json_lines, wait_for,
};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

const PLAN: &str = "acks-and-min-insync";

fn arguments(settings: &[&'static str]) -> Vec<&'static str> {
    let settings = settings.iter().flat_map(|setting| ["--set", setting]);
    ["compare", "--quick", "--jobs", "2", "--trials", "1", "--json"]
        .into_iter()
        .chain(settings)
        .chain(LONG_LIMITS)
        .chain(LONG_SESSIONS)
        .collect()
}

/// The replicas of each partition.
fn placement(run: &Path) -> BTreeMap<u64, Value> {
    let observations = read_json_lines(&run.join("cluster.jsonl")).into_iter();
    observations
        .filter_map(|observation| {
            Some((observation["partition"].as_u64()?, observation["replicas"].clone()))
        })
        .collect()
}

#[test]
fn paired_settings_get_the_same_lost_disk_and_verdicts_of_their_own() {
    let sandbox = Sandbox::new();
    let settings = ["recipe=lost-disk", "acks=all", "matrix.min_insync_replicas=[1, 2, 4]"];
    let comparison = sandbox.run(arguments(&settings)).code(0).json();
    let directory = sandbox.latest(PLAN);
    assert_eq!(comparison, read_json(&directory.join("comparison.json")));
    let cell = |row: usize| &comparison["settings"][row]["cells"][0];
    let [one, two] = [0, 1].map(|row| &cell(row)["trials"][0]);
    assert_eq!([&one["verdict"], &one["outcome"]], ["not promised", "needs-operator"], "{one}");
    assert!(one["lost"]["known"].as_u64() > Some(0), "{one}");
    assert_eq!([&two["verdict"], &two["lost"]], [&json!("held"), &json!({ "known": 0 })], "{two}");
    assert_eq!(comparison["recommended"], 1);
    assert!(comparison["settings"][1]["cost"]["latency_p50_ms"][0].as_f64() > Some(0.0));
    let page = read(&directory.join("report.html"));
    assert!(
        page.contains("above the replication factor 3") && page.contains("min.insync.replicas=2\n")
    );

    let runs = [one, two]
        .map(|trial| directory.join(trial["report"].as_str().expect("a path")).with_file_name(""));
    assert_eq!(placement(&runs[0]).len(), 3);
    assert_eq!(placement(&runs[0]), placement(&runs[1]));
    let verdicts = runs.each_ref().map(|run| read_json(&run.join("verdict.json")));
    assert_eq!(verdicts[0]["faults"][1]["confirmed_ms"], verdicts[1]["faults"][1]["confirmed_ms"]);
    for (run, verdict) in runs.iter().zip(&verdicts) {
        assert!(run.join("nodes/n1/broker.log").is_file());
        let checked = sandbox.run([Path::new("check"), run, Path::new("--json")]).code(0).json();
        assert_eq!(checked["promises"], verdict["promises"]);
    }
    sandbox.run([Path::new("report"), &directory]).code(0);
    assert_eq!(page, read(&directory.join("report.html")));
    sandbox.assert_nothing_left();
}

#[test]
fn an_interrupted_comparison_says_what_is_missing() {
    let sandbox = Sandbox::new();
    let mut running = sandbox.start(arguments(&["acks=all", "time.baseline=1h"]));
    wait_for("the first trial has begun", || {
        Some(running.progress())
            .filter(|lines| lines.contains("baseline "))
            .ok_or(running.progress())
    });
    running.signal(Signal::INT);
    let comparison = running.wait().code(130).json();
    let setting = &comparison["settings"][0];
    assert!(setting["cost"]["latency_p50_ms"][0].is_number());
    assert_eq!(setting["cells"][0]["trials"][0]["lost"], "unknown", "no fault was injected");
    assert_eq!(setting["cells"][3], json!({ "trials": [], "missing": "interrupted by SIGINT" }));
    assert!(comparison["recommended"].is_null());
    assert!(!read(&sandbox.latest(PLAN).join("report.html")).contains("0 lost"));
    sandbox.assert_nothing_left();
}

#[test]
fn a_setting_that_cannot_spare_a_broker_is_down_for_the_whole_of_each_restart() {
    let sandbox = Sandbox::new();
    let assume = |lasts: &str| {
        let failures = format!("failures.restarts = {{ per_year = 10, lasts = '{lasts}' }}");
        sandbox.write("year.toml", &format!("rate = '1000/s'\nslo = '99.99%'\n{failures}"));
    };
    let hours = |comparison: &Value| {
        [0, 1].map(|row| {
            let year = &comparison["year"]["settings"][row];
            let mean_s =
                year["downtime_s"].as_object().and_then(|settings| settings.values().next());
            mean_s
                .and_then(|figure| figure["mean"].as_f64())
                .map(|mean_s| (mean_s / 3_600.0).round())
        })
    };
    assume("1h");
    let settings = ["recipe=rolling-restart", "acks=all", "matrix.min_insync_replicas=[2, 3]"];
    let compare = [arguments(&settings), vec!["--year", "year.toml"]].concat();
    let comparison = sandbox.run(compare).code(0).json();
    assert_eq!(hours(&comparison), [Some(0.0), Some(10.0)], "{comparison}");
    assert_eq!(comparison["year"]["settings"][1]["slo"], "missed");

    let directory = sandbox.latest(PLAN);
    assume("2h");
    sandbox.run([Path::new("report"), &directory, Path::new("--year=year.toml")]).code(0);
    assert_eq!(hours(&read_json(&directory.join("comparison.json"))), [Some(0.0), Some(20.0)]);
    assert!(read(&directory.join("report.html")).contains("10 a year, for 2 h each"));
    sandbox.assert_nothing_left();
}

#[test]
fn two_brokers_down_stop_the_writes_that_need_two_replicas_for_the_whole_fault() {
    let sandbox = Sandbox::new();
    let settings = ["recipe=two-brokers-down", "acks=all", "matrix.min_insync_replicas=[1, 2]"];
    let comparison = sandbox.run(arguments(&settings)).code(0).json();
    let [one, two] = [0, 1].map(|row| &comparison["settings"][row]["cells"][0]["trials"][0]);
    assert_ne!(one["course"]["outage_end"], "with-fault", "{one}");
    assert_eq!([&two["verdict"], &two["course"]["outage_end"]], ["held", "with-fault"], "{two}");
    let page = read(&sandbox.latest(PLAN).join("report.html"));
    for words in ["outage: whole fault", "delays links by 100 ms", "timeouts are shortened"] {
        assert!(page.contains(words), "{words}");
    }
    sandbox.assert_nothing_left();
}

/// The delay of `broker-kill` is shorter than the distance, and the distance longer than the
/// silence that confirms a cut. A busy machine can only lengthen the measured times.
#[test]
fn columns_run_side_by_side_on_distant_nodes_and_the_load_rises_to_its_limit() {
    let sandbox = Sandbox::new();
    let settings = [
        "profile=kafka-defaults",
        "round_trip=60ms",
        "acks=all",
        "min_insync_replicas=2",
        "matrix.recipe=['broker-kill', 'network-split']",
        "recipe.0.with.lag={ broker-kill = '10ms' }",
        "time.throughput=2s",
        "limits.highest_rate=150/s",
    ];
    let comparison = sandbox.run(arguments(&settings)).code(0).json();
    assert!(comparison["method"].to_string().contains("side by side"));
    let (cost, cells) = (&comparison["settings"][0]["cost"], &comparison["settings"][0]["cells"]);
    assert_eq!([0, 1].map(|column| &cells[column]["trials"][0]["verdict"]), ["held"; 2]);
    assert!(cost["round_trip_ms"].as_f64() > Some(0.0), "{cost}");
    assert!(cost["latency_p50_ms"][0].as_f64() >= Some(60.0), "{cost}");
    assert_eq!((&cost["steps"][0]["rate_per_s"], &cost["steps"][1]), (&json!(150), &Value::Null));
    sandbox.assert_nothing_left();
}

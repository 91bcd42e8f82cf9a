//! A complete run: its verdict and files, the same verdict from the stored files, and no processes
//! left behind.

use crate::sandbox::{LONG_LIMITS, Sandbox, read, read_json, read_json_lines};
use crate::verdict::Verdict;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

const REPORT_BYTES_MAX: u64 = 2_000_000;

#[test]
fn a_complete_run() {
    let sandbox = Sandbox::new();
    let arguments = ["run", "smoke", "--seed", "7", "--json"];
    let output = sandbox.run(arguments.iter().chain(&LONG_LIMITS)).code(0);
    let printed = output.json();
    let run = sandbox.latest("smoke");
    let stored = read_json(&run.join("verdict.json"));
    assert_eq!(printed, stored, "--json prints verdict.json");
    assert!(
        output.err.contains("killed") || output.err.contains("kill "),
        "progress is printed as lines: {output:?}"
    );

    verdict_has_its_fields(&stored);
    every_acknowledged_record_was_read(&stored);
    faults_took_effect_and_ended(&stored, &run);
    outages_are_measured(&stored, &run);
    the_page_needs_nothing_else(&run);
    let has_caveat = read(&run.join("report.html")).contains(reports::facts::SPEED_CAVEAT);
    assert_eq!(has_caveat, !runner::environment::IS_OPTIMISED);
    nothing_heavy_is_kept(&sandbox, &run);
    it_can_be_judged_again(&sandbox, &run, &stored);
    it_can_be_rendered_again(&sandbox, &run);
    sandbox.assert_nothing_left();
}

fn verdict_has_its_fields(verdict: &Value) {
    assert_eq!(verdict["schema"], "highwater/verdict/3");
    assert_eq!(verdict["plan"], "smoke");
    assert_eq!(verdict["target"], "bundled ×3");
    assert_eq!(verdict["seed"], 7);
    assert_eq!(verdict["defects"], json!([]));
    let warnings = verdict["warnings"].to_string();
    assert!(!warnings.contains("in force"), "all settings are those of the plan: {warnings}");
    assert_eq!(verdict["verdict"], "held", "{}", verdict["because"]);
    for words in ["promise", "because"] {
        assert!(verdict[words].as_str().is_some_and(|text| !text.is_empty()), "{words}");
    }
    let promises = verdict["promises"].as_array().expect("promises");
    // The three replicas of each log were compared.
    for name in ["durability", "replicas"] {
        let promise = promises.iter().find(|promise| promise["name"] == name).expect(name);
        assert_eq!(promise["verdict"], "held", "{promise}");
    }
    for promise in promises {
        let word = promise["verdict"].as_str().expect("a word");
        assert!(["held", "not promised"].contains(&word), "{promise}");
    }
    let checks = verdict["checks"].as_array().expect("checks");
    let asked = [
        "lost-write",
        "unseen",
        "duplicate",
        "reordered",
        "inconsistent-offsets",
        "corrupted",
        "phantom",
        "resurrected",
        "nonmonotonic-poll",
        "poll-skip",
    ];
    for name in asked {
        let check = checks.iter().find(|check| check["name"] == name);
        let check = check.unwrap_or_else(|| panic!("there is no check {name}"));
        assert_eq!((&check["verdict"], &check["count"]), (&json!("valid"), &json!(0)), "{check}");
    }
    for name in ["ok", "fail", "info", "read"] {
        assert!(verdict["counts"][name].is_u64(), "counts.{name}");
    }
    for name in ["request", "windowed"] {
        let share = verdict["availability"][name].as_f64().expect("a share");
        assert!((0.0..=1.0).contains(&share), "availability.{name} is {share}");
    }
    assert!(verdict["availability"]["longest_outage_ms"].is_u64());
    assert_eq!(verdict["injections"], 2);
    assert_eq!(verdict["faults_with_sends_in_flight"], 2, "both faults hit a leader under load");
}

fn every_acknowledged_record_was_read(verdict: &Value) {
    let counts = &verdict["counts"];
    assert!(counts["ok"].as_u64() > Some(1000), "{counts}");
    assert_eq!(counts["ok"], counts["ok_read"], "{counts}");
    assert!(counts["read"].as_u64() >= counts["ok"].as_u64(), "{counts}");
}

fn faults_took_effect_and_ended(verdict: &Value, run: &Path) {
    let faults = verdict["faults"].as_array().expect("faults");
    for name in ["kill", "stall"] {
        let fault = faults.iter().find(|fault| fault["name"] == name);
        let fault = fault.unwrap_or_else(|| panic!("there was no {name}: {faults:?}"));
        assert_eq!(fault["role"], "leader");
        assert_eq!(fault["nodes"].as_array().map(Vec::len), Some(1), "{fault}");
        let at = |field: &str| fault[field].as_u64().unwrap_or_else(|| panic!("{field}: {fault}"));
        assert!(at("asked_ms") <= at("confirmed_ms") && at("confirmed_ms") <= at("cleared_ms"));
        // Each state change is recorded, in order.
        let changes = read_json_lines(&run.join("faults.jsonl"));
        let states: Vec<&str> = changes
            .iter()
            .filter(|change| change["id"] == fault["id"])
            .filter_map(|change| change["state"].as_str())
            .collect();
        let index_of = |state: &str| states.iter().position(|known| *known == state);
        assert!(index_of("asked") < index_of("confirmed"), "{states:?}");
        assert!(index_of("confirmed") < index_of("cleared"), "{states:?}");
    }
    let reached = verdict["reached"].as_array().expect("states that the run reached");
    let changed = |state: &&Value| state["state"] == "a partition's leader changed";
    assert!(reached.iter().find(changed).is_some_and(|state| state["count"].as_u64() > Some(0)));
}

/// For each kind of operation there is a share, and the longest outages with the faults that
/// overlapped.
fn outages_are_measured(verdict: &Value, run: &Path) {
    for kind in ["writes", "reads", "metadata", "controller"] {
        let outages = &verdict["availability"][kind];
        let share = outages["share"].as_f64().unwrap_or_else(|| panic!("{kind} are not measured"));
        assert!((0.0..=1.0).contains(&share), "{kind}: {outages}");
        for outage in outages["longest"].as_array().expect("outages") {
            let at = |field: &str| outage[field].as_u64().expect(field);
            assert!(at("to_ms") >= at("from_ms") + 250, "{kind}: {outage}");
            let is_of_partition = matches!(kind, "writes" | "reads");
            let partition = outage["partition"].as_str().unwrap_or_default();
            assert_eq!(partition.starts_with("highwater-"), is_of_partition, "{kind}: {outage}");
        }
    }
    // A stalled leader acknowledges nothing, and is not replaced for 250 ms.
    for kind in ["writes", "reads"] {
        let longest = verdict["availability"][kind]["longest"].as_array().expect("outages");
        let has_fault =
            |outage: &Value| outage["faults"].as_array().is_some_and(|ids| !ids.is_empty());
        assert!(longest.iter().any(has_fault), "{kind}: {longest:?}");
    }
    let observations = read_json_lines(&run.join("cluster.jsonl"));
    for request in ["topics", "quorum"] {
        let first = observations.iter().find(|observation| observation["request"] == request);
        assert_eq!(first.expect(request)["answered"], true);
    }
    // Less than ten seconds are between the faults, so the recovery from the first one has only a
    // lower bound.
    let recovery = &verdict["recoveries"][0];
    assert_eq!(recovery["recovery_time_ms"], Value::Null, "{recovery}");
    assert!(recovery["next_fault_ms"].as_u64() < Some(10_000), "{recovery}");
}

fn the_page_needs_nothing_else(run: &Path) {
    let path = run.join("report.html");
    let page = read(&path);
    assert!(fs::metadata(&path).expect("a page").len() < REPORT_BYTES_MAX);
    assert!(page.contains("http-equiv=\"Content-Security-Policy\" content=\"default-src 'none';"));
    for word in ["http://", "https://", "<link", "<iframe", "@import", " src=", "url("] {
        assert!(!page.contains(word), "the page holds {word}");
    }
    assert_eq!(page.matches("<script").count(), 1, "only that of the timeline");
    for word in ["held", "smoke", "seed 7", "What happened when", "kill", "stall", "<svg"] {
        assert!(page.contains(word), "the page does not hold {word}");
    }
    // Every linked file exists.
    for link in page.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next()) {
        match link.strip_prefix('#') {
            Some(id) => assert!(page.contains(&format!("id=\"{id}\"")), "the page has no {link}"),
            None => assert!(run.join(link).is_file(), "{link} is not in the run directory"),
        }
    }
}

fn nothing_heavy_is_kept(sandbox: &Sandbox, run: &Path) {
    for node in ["n1", "n2", "n3"] {
        assert!(run.join("nodes").join(node).join("broker.log").is_file());
        assert!(!run.join("nodes").join(node).join("data").exists(), "no promise was broken");
    }
    let runs = sandbox.run(["list", "runs"]).code(0).out;
    assert!(runs.contains("store/smoke/") && runs.contains("held"), "{runs}");
}

/// `check` gives the same verdict from the stored files, also after the directory was moved.
fn it_can_be_judged_again(sandbox: &Sandbox, run: &Path, verdict: &Value) {
    let again = sandbox.run(["check", "store/smoke/latest", "--json"]).code(0).json();
    for field in ["verdict", "because", "checks", "promises", "counts", "faults", "availability"] {
        assert_eq!(again[field], verdict[field], "{field}");
    }
    assert_eq!(&again, verdict);
    let moved = sandbox.path("moved");
    fs::rename(run, &moved).expect("a run directory can be moved");
    assert_eq!(&sandbox.run(["check", "moved", "--json"]).code(0).json(), verdict);
    assert!(sandbox.run(["check", "moved"]).code(0).out.contains("HELD"));
    // The history alone gives the same checks, except for stuck readers, whose time limit is in the
    // plan, and the comparison of replicas, which needs the nodes' files.
    let bare = sandbox.run(["check", "moved/history.hwh", "--json"]).code(0).json();
    let mut checks = verdict["checks"].as_array().expect("checks").clone();
    let all = checks.len();
    checks.retain(|check| check["name"] != "stuck" && check["name"] != "replica-divergence");
    assert_eq!(checks.len() + 2, all, "a run has both of these checks");
    assert_eq!((&bare["verdict"], &bare["checks"]), (&json!("valid"), &json!(checks)));
    fs::rename(&moved, run).expect("the directory can be moved back");
}

fn it_can_be_rendered_again(sandbox: &Sandbox, run: &Path) {
    let names = ["report.html", "junit.xml", "summary.md", "verdict.json"];
    let files = || names.map(|name| read(&run.join(name)));
    let first = files();
    for _ in 0..2 {
        sandbox.run(["report", "store/smoke/latest"]).code(0);
        for (name, (before, after)) in names.iter().zip(first.iter().zip(files())) {
            assert!(*before == after, "{name} differs after it was rendered again");
        }
    }
    for (format, name) in
        [("html", "report.html"), ("junit", "junit.xml"), ("json", "verdict.json")]
    {
        let output = sandbox.run(["report", "store/smoke/latest", "--format", format]).code(0);
        assert!(output.out == read(&run.join(name)), "--format {format} is {name}");
    }
}

/// Records expire all the time, also between the request for a log's start and the first poll of a
/// final reader.
const EXPIRING: &str = r#"
schema = 1
name   = "expiring"

[target]
nodes      = 1
properties = { "log.retention.check.interval.ms" = "20" }

[topic]
partitions          = 2
replication_factor  = 1
min_insync_replicas = 1
properties          = { "retention.ms" = "4000", "segment.ms" = "100" }

[workload]
producers = 1
consumers = 1
rate      = "500/s"

[[fault]]
name = "stall"
on   = "leader"
from = "500ms"
for  = "500ms"

[limits]
damaged = 1

[time]
baseline = "2s"
run      = "6s"
"#;

#[test]
fn records_that_expire_during_the_final_reads_are_not_lost() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", EXPIRING);
    let arguments = ["run", "plan.toml", "--json"];
    let verdict = Verdict(sandbox.run(arguments.iter().chain(&LONG_LIMITS)).json());
    assert_eq!(verdict.found("lost-write"), 0, "{}", verdict.promise("durability"));
    assert!(verdict.0["counts"]["ok_removed"].as_u64() > Some(0), "{}", verdict.0["counts"]);
    sandbox.assert_nothing_left();
}

#[test]
fn the_final_reads_of_a_log_whose_records_have_all_expired_are_complete() {
    let sandbox = Sandbox::new();
    let at_once = EXPIRING.replace(r#""4000""#, r#""1""#).replace(r#""20""#, r#""1""#);
    sandbox.write("plan.toml", &at_once);
    let arguments = ["run", "plan.toml", "--json"];
    let verdict = Verdict(sandbox.run(arguments.iter().chain(&LONG_LIMITS)).json());
    let count = |name: &str| verdict.0["counts"][name].as_u64().expect("a count");
    // Only complete final reads give a record one of these results.
    let classified = count("ok_read") + count("ok_removed") + count("ok_undecided");
    assert!(classified > 0 && classified == count("ok"), "{}", verdict.0["because"]);
    sandbox.assert_nothing_left();
}

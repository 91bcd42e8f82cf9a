//! Removes evidence from a held run of each workload: each file, each kind of event, and each
//! partition's events, all of them or those after the first fault. The run must not hold without
//! it, unless it is listed here. After the loss of a record, it must not hold without any of it.

use crate::sandbox::{LONG_LIMITS, Sandbox};
use model::history::codec::Encoder;
use model::history::{Event, TOPIC, Time};
use model::verdict::VerdictKind;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use store::RunDir;
use store::history_file::{self, Format};

const HISTORY: &str = "history.hwh";

/// What no promise depends on, with the reason.
const DISPENSABLE: &[(&str, &str)] = &[
    ("facts.json junit.xml report.html summary.md verdict.json", "results, and no evidence"),
    ("plan.toml plan.resolved.toml", "run.json has what the obligations need"),
    ("metrics.jsonl", "metrics decide no promise"),
    ("run session_closed", "no check needs them"),
    ("reader", "the polls show what was read; an assignment or a seek excuses a jump"),
    ("transaction_ending", "`transaction_ended` has the outcome"),
    ("share_progress_seen", "it matters only for records that no member has processed"),
    ("harness_paused", "a pause only excuses a late recovery"),
];

const PLAN: &str = r#"
schema   = 1
name     = "plan"
topic    = { partitions = 2 }
workload = { name = "WORKLOAD", rate = "50/s" }
time     = { baseline = "1s", run = "2s" }
fault    = [{ name = "kill", on = "leader", for = "500ms", failover = true }]
"#;

/// An event, with the names of the removals that include it.
struct Entry {
    time: Time,
    event: Event,
    groups: Vec<String>,
}

fn entries(run: &RunDir) -> Vec<Entry> {
    let (mut all, mut is_late) = (Vec::new(), false);
    let read = history_file::events(&run.file(HISTORY), Format::Binary, |time, event| {
        let json = serde_json::to_value(&event)?;
        is_late |= json["phase"] == "faults";
        let kind = json["event"].as_str().expect("its kind");
        let mut groups = vec![kind.to_string()];
        if json["log"] != Value::Null {
            groups.push(format!("all events of {}", json["log"]));
            groups.extend(is_late.then(|| format!("later events of {}", json["log"])));
        }
        all.push(Entry { time, event, groups });
        Ok(())
    });
    assert_eq!(read.expect("a history"), None, "it is complete");
    all
}

fn write_history<'a>(run: &RunDir, entries: impl Iterator<Item = &'a Entry>) {
    let (mut encoder, mut bytes) = (Encoder::new(), Vec::new());
    entries.for_each(|entry| encoder.append(&entry.time, &entry.event, &mut bytes));
    encoder.flush_block(&mut bytes);
    fs::write(run.file(HISTORY), bytes).expect("the history is replaced");
}

/// `None`: the run cannot be judged.
fn verdict(run: &RunDir) -> Option<VerdictKind> {
    analysis::stored::facts_of(run).ok().map(|facts| facts.verdict.verdict)
}

/// The removals after which the run passes. `complete`: its verdict without any.
fn passes_without(run: &RunDir, entries: &[Entry], complete: VerdictKind) -> Vec<String> {
    let passes = || matches!(verdict(run), Some(VerdictKind::Held | VerdictKind::NotPromised));
    let mut found = Vec::new();
    for group in BTreeSet::from_iter(entries.iter().flat_map(|entry| &entry.groups)) {
        write_history(run, entries.iter().filter(|entry| !entry.groups.contains(group)));
        found.extend(passes().then(|| group.clone()));
    }
    write_history(run, entries.iter());
    assert_eq!(verdict(run), Some(complete));
    for file in Vec::from_iter(fs::read_dir(run.path()).expect("a directory").flatten()) {
        let Ok(content) = fs::read(file.path()) else { continue };
        fs::remove_file(file.path()).expect("the file is removed");
        found.extend(passes().then(|| file.file_name().to_string_lossy().into_owned()));
        fs::write(file.path(), &content[..content.len() / 2]).expect("half of it is restored");
        found.extend(passes().then(|| file.file_name().to_string_lossy().into_owned()));
        fs::write(file.path(), content).expect("the file is restored");
    }
    found
}

#[track_caller]
fn needs_its_evidence(workload: &str) {
    let sandbox = Sandbox::new();
    sandbox.output_of_plan(&PLAN.replace("WORKLOAD", workload), &LONG_LIMITS).code(0);
    let run = RunDir::with_file(&sandbox.latest("plan"), "run.json").expect("a run");
    let mut entries = entries(&run);
    let listed = || DISPENSABLE.iter().flat_map(|(names, _)| names.split(' '));
    let mut unlisted = passes_without(&run, &entries, VerdictKind::Held);
    unlisted.retain(|name| !listed().any(|listed| listed == name));
    assert_eq!(unlisted, [""; 0], "the run holds without these");

    let first = entries[0].event.clone();
    entries[0].event = Event::Run { run: 1, seed: 1, plan: "another".into() };
    write_history(&run, entries.iter());
    assert_eq!(verdict(&run), Some(VerdictKind::Unknown), "with the history of another run");
    entries[0].event = first;

    // Several records, because some are in aborted transactions.
    for entry in &mut entries {
        if let Event::Polled { log, records, .. } = &mut entry.event
            && log.topic == TOPIC
        {
            records.retain(|(offset, _)| !(1..30).contains(offset));
        }
    }
    assert_eq!(passes_without(&run, &entries, VerdictKind::Broken), [""; 0]);
}

#[test]
fn queue() {
    needs_its_evidence("queue");
}

#[test]
fn transactions() {
    needs_its_evidence("transactions");
}

#[test]
fn groups() {
    needs_its_evidence("groups");
}

#[test]
fn exactly_once() {
    needs_its_evidence("exactly-once");
}

#[test]
fn share_groups() {
    needs_its_evidence("share-groups");
}

#[test]
fn streams() {
    if skipped::kafka_home().is_some() {
        skipped::needs_whole_machine();
        needs_its_evidence("streams");
    }
}

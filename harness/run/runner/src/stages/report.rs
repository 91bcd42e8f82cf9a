//! Stage 7: writes the verdict and all reports to the run directory.

use super::judge::Judged;
use crate::gate::Gate;
use crate::request::{Finished, Stop};
use analysis::lost_records;
use anyhow::Result;
use console::{Exit, Interrupt};
use reports::facts::Facts;
use store::RunDir;
use store::run_record::{RunRecord, State};

/// Maximum number of findings of a check that are written to files of their own.
const ANOMALY_FILES_MAX: usize = 20;

/// The files that are listed only if they exist. The others are always listed, because some of
/// them are written only after the list is made.
const OPTIONAL: [&str; 5] =
    [explorer::STEPS_FILE, "history.hwh", "metrics.jsonl", "replicas.json", lost_records::FILE];

pub fn report(
    mut variants: Vec<Judged>,
    gates: &[Gate],
    left_behind: &[String],
    interrupt: &Interrupt,
) -> Result<Vec<Finished>> {
    let stop = conclude(gates, &mut variants, left_behind);
    let mut finished = Vec::new();
    for Judged { run, record, mut facts, explored } in variants {
        write_reports(&run, &mut facts)?;
        let mut exit = Exit::for_verdict(facts.verdict.verdict);
        if record.interrupted.is_some() && exit != Exit::Broken {
            exit = interrupt.exit();
        }
        let (left_behind, stop) = (left_behind.to_vec(), stop.clone());
        finished.push(Finished { facts, run, record, exit, left_behind, stop, explored });
    }
    Ok(finished)
}

/// Adds the quarantines of a run's clusters to its reports. Returns why a series of runs must end.
fn conclude(gates: &[Gate], all: &mut [Judged], left_behind: &[String]) -> Option<Stop> {
    // Only external clusters have a gate.
    let is_round = gates.first()?.is_round;
    let refusals = Vec::from_iter(gates.iter().filter_map(Gate::refusal));
    if !refusals.is_empty() {
        let quarantine = refusals.join("; ");
        for Judged { facts, record, .. } in all {
            facts.info.next = Some(match &record.repair {
                Some(repair) => format!("{repair}; {quarantine}"),
                None => quarantine.clone(),
            });
        }
        return Some(Stop::Quarantine(quarantine));
    }
    let mut faults = all.iter().flat_map(|judged| &judged.facts.verdict.faults);
    let has_injected = faults.any(|fault| fault.asked_ms.is_some());
    if (is_round || has_injected)
        && let Some(why) = all.iter().find_map(|judged| judged.record.interrupted.clone())
    {
        return Some(Stop::EarlyEnd(why));
    }
    left_behind.first().cloned().map(Stop::LeftBehind)
}

/// Writes the verdict and all reports. The verdict comes first, so that an error in a report does
/// not lose it.
///
/// # Errors
/// A file cannot be written in the run directory.
pub fn write_reports(run: &RunDir, facts: &mut Facts) -> Result<()> {
    run.write_json("verdict.json", &facts.verdict_json())?;
    for check in &facts.verdict.checks {
        for (number, finding) in check.findings.iter().take(ANOMALY_FILES_MAX).enumerate() {
            run.write_json(&format!("anomalies/{}/{}.json", check.name, number + 1), finding)?;
        }
    }
    facts.files = files(run, facts);
    run.write_json("facts.json", facts)?;
    run.write("report.html", reports::html::render(facts).as_bytes())?;
    run.write("junit.xml", reports::junit::render(facts).as_bytes())?;
    run.write("summary.md", reports::markdown::render(facts).as_bytes())?;
    if let Ok(mut record) = run.read_json::<RunRecord>("run.json") {
        record.state = State::Judged;
        run.write_json("run.json", &record)?;
    }
    Ok(())
}

/// The files that the report lists, each with its description.
fn files(run: &RunDir, facts: &Facts) -> Vec<(String, String)> {
    let known = [
        ("verdict.json", "checks, promises, counts, faults"),
        ("summary.md", "summary for a pull request or a chat"),
        ("junit.xml", "test results for CI"),
        ("plan.toml", "the plan as it was given"),
        ("plan.resolved.toml", "the plan with all defaults"),
        (explorer::STEPS_FILE, "the plan that repeats the steps of this round"),
        ("history.hwh", "every operation of every client"),
        ("faults.jsonl", "every state change of every fault"),
        ("cluster.jsonl", "leaders, ISRs and the quorum over time"),
        ("metrics.jsonl", "metrics of the nodes over time"),
        ("replicas.json", "the comparison of the replicas' log files"),
        (lost_records::FILE, "what happened to the lost records"),
        ("run.json", "configuration and state of the run"),
        ("facts.json", "the data of this page"),
    ];
    let mut files: Vec<(String, String)> = known
        .iter()
        .filter(|(name, _)| run.file(name).exists() || !OPTIONAL.contains(name))
        .map(|(name, what)| (name.to_string(), what.to_string()))
        .collect();
    let mirror_files = [
        (store::MIRROR_HISTORY, "what clients observed of the mirror, and the drill"),
        (store::MIRROR_FAULTS, "every state change of every fault on the workers"),
        (reports::facts::REPORT_OF_B, "the report of cluster B"),
    ];
    if facts.mirror.is_some() {
        files.extend(mirror_files.map(|(name, what)| (name.to_string(), what.to_string())));
    }
    if let Some(program) = &facts.program {
        let about = "the records that the program got and wrote, and its requests";
        files.push((store::PROGRAM_HISTORY.to_string(), about.to_string()));
        for number in 1..=program.setup.instances {
            files.push((store::program_log(number), format!("the output of instance i{number}")));
        }
    }
    for node in facts.brokers.keys() {
        files.push((format!("nodes/{node}/broker.log"), format!("the log of {node}")));
    }
    files
}

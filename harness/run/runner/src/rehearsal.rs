//! A rehearsal is a short run with an empty fault schedule. The cluster is prepared for the whole
//! plan, so whatever refuses the run refuses its rehearsal.

use crate::driver::Driver;
use crate::request::{Finished, Mode, Request, Stop};
use crate::run::run_as;
use crate::stages::prepare::settings;
use model::verdict::VerdictKind;
use plan::Plan;
use reports::formatting::{grouped, percent};
use store::Store;
use targets::external::Line;

/// Rehearses the plans. Returns lines with the warnings, and a last one, labelled `name`, that says
/// whether they can run. The rehearsal's files are deleted unless a promise was broken.
pub fn rehearse(name: &str, request: Request<'_>, paired: &[Plan]) -> Vec<Line> {
    let directory = request.store.root().join(format!(".rehearsal-{}", request.seed));
    let store = Store::at(&directory).inside(request.store);
    let mut lines = Vec::new();
    let mut is_broken = false;
    let result = match run_as(Mode::Rehearsal, Request { store: &store, ..request }, paired) {
        Ok(all) => {
            is_broken =
                all.iter().any(|finished| finished.facts.verdict.verdict == VerdictKind::Broken);
            lines = remarks(&all);
            all.iter().map(outcome).reduce(Result::and).expect("a run has a plan")
        }
        Err(error) => Err(format!("{error:#}")),
    };
    if !is_broken {
        // What cannot be deleted only takes space.
        let _ = std::fs::remove_dir_all(directory);
    }
    lines.push((name.to_string(), result.map_err(|why| without_deleted_logs(&why))));
    lines
}

/// The warnings and what was not checked, each only once, and then the drivers.
fn remarks(all: &[Finished]) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    for finished in all {
        let verdict = &finished.facts.verdict;
        let warnings = verdict.warnings.iter().map(|warning| ("warning", warning));
        let gaps = verdict.not_checked.iter().map(|gap| ("not checked", gap));
        for (kind, text) in warnings.chain(gaps) {
            let line = (kind.to_string(), Ok(text.clone()));
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
    }
    let drivers = all.iter().filter_map(|finished| finished.facts.info.driver());
    lines.extend(drivers.map(|driver| ("client".to_string(), Ok(driver))));
    lines
}

/// Starts the plan's driver without a cluster, and returns its library if it can run the workload.
///
/// # Errors
/// The driver cannot be built or started, is of the wrong release, or cannot run the workload.
pub fn check_client(plan: &Plan, store: &Store) -> anyhow::Result<String> {
    let (logs, run) = (tempfile::tempdir()?, running_time::wall_ms() as u64);
    let driver =
        Driver::start(plan, run, &mut settings(plan), logs.path(), store).map_err(|error| {
            console::Refused::could_not_run(without_deleted_logs(&format!("{error:#}")))
        })?;
    Ok(driver.map_or_else(clients::library, |driver| driver.library()))
}

/// Rewrites a driver's failure so that it does not refer to logs that are deleted by now.
fn without_deleted_logs(message: &str) -> String {
    message.replace(".log in the run directory", ".log after `highwater run` with these options")
}

/// The sentence that the plan can run, or the problems that prevent it, one in each line.
fn outcome(finished: &Finished) -> Result<String, String> {
    let verdict = &finished.facts.verdict;
    let mut problems = finished.left_behind.clone();
    if let Some(Stop::Quarantine(why) | Stop::EarlyEnd(why)) = &finished.stop {
        problems.push(why.clone());
    }
    problems.extend(finished.record.driver_failures.iter().cloned());
    let baseline = verdict.availability.baseline;
    if baseline.is_nan() || baseline < judge::BASELINE_MIN {
        problems.push(format!(
            "only {} of the sends were acknowledged in time; lower workload.rate, \
             or raise time.deadline",
            percent(baseline)
        ));
    }
    // Without faults, no run is a real test.
    for promise in verdict.promises.iter().filter(|promise| promise.name != "real-test") {
        if matches!(promise.verdict, VerdictKind::Broken | VerdictKind::Unknown) {
            problems.push(format!(
                "{} is {} without any fault: {}",
                promise.name,
                promise.verdict.as_str(),
                promise.because
            ));
        }
    }
    if verdict.verdict == VerdictKind::Broken {
        problems.push(format!("see {}", finished.run.file("report.html").display()));
    }
    if !problems.is_empty() {
        return Err(problems.join("\n"));
    }
    Ok(format!(
        "can run on this cluster: a rehearsal has locked it, created the topics, \
         run the workload with {} records, read them back, and cleaned up",
        grouped(verdict.counts.ok + verdict.counts.unacknowledged)
    ))
}

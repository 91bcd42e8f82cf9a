//! Analyses a run again from the files in its directory.

use crate::measure::Measure;
use crate::verdict::{self, Recorded};
use crate::{lost_records, metrics, mirror, program};
use anyhow::Result;
use checker::Checker;
use model::history::Event;
use model::verdict::VerdictKind;
use reports::facts::Facts;
use std::path::Path;
use store::history_file::{self, Format};
use store::run_record::{RunRecord, Site};
use store::{CLUSTER_B, FileSpill, REPLICAS, RunDir};

/// Analyses a stored run from its records.
///
/// # Errors
/// If `run.json` is missing, or a file with a cluster's records cannot be read or parsed.
pub fn facts_of(run: &RunDir) -> Result<Facts> {
    let record: RunRecord = run.read_json("run.json")?;
    if record.has_program {
        let mut facts = cluster_facts(run, record)?;
        program::join(run, &mut facts);
        return Ok(facts);
    }
    if record.site != Some(Site::A) {
        return cluster_facts(run, record);
    }
    // The run has a mirror, and this is the directory of its cluster A.
    let b = match RunDir::with_file(&run.file(CLUSTER_B), "run.json") {
        Some(run_b) => Some(cluster_facts(&run_b, run_b.read_json("run.json")?)?),
        None => None,
    };
    Ok(mirror::join(run, cluster_facts(run, record)?, b))
}

/// Analyses what a run that has not ended has recorded so far. `news`: what it has noticed.
///
/// # Errors
/// If `run.json` is missing, or a file with the cluster's records cannot be read or parsed.
pub fn facts_so_far(run: &RunDir, news: &[String]) -> Result<Facts> {
    let record = RunRecord {
        interrupted: Some("it is still in progress".into()),
        ..run.read_json("run.json")?
    };
    let mut facts = cluster_facts(run, record)?;
    if facts.verdict.verdict == VerdictKind::Unknown {
        let date = reports::formatting::date(running_time::wall_ms());
        facts.verdict.because = format!("In progress at {date}: only the final reads decide.");
        facts.verdict.because.extend(news.iter().map(|line| format!(" {line}.")));
    }
    Ok(facts)
}

fn cluster_facts(run: &RunDir, mut record: RunRecord) -> Result<Facts> {
    let mut checker = checker_over(run.path(), verdict::checker_options(record.settle_ms));
    let mut measure = Measure::new(record.deadline_ms);
    let history = run.file("history.hwh");
    record.cut = if history.exists() {
        history_file::events(&history, Format::Binary, |time, event| {
            if matches!(event, Event::Run { run, .. } if run != record.run) {
                record.interrupted = Some("history.hwh and run.json are of different runs".into());
            }
            measure.feed(&time, &event);
            checker.feed(&time, &event);
            Ok(())
        })?
    } else {
        Some("the run ended before its load started: there is no history".to_string())
    };
    let faults = verdict::final_states(run.read_json_lines("faults.jsonl")?);
    let observations = run.read_json_lines("cluster.jsonl")?;
    if record.interrupted.is_none() && record.state == store::run_record::State::Running {
        record.interrupted = Some("highwater was killed or crashed".to_string());
    }
    let compared = run.file(REPLICAS).exists();
    let replicas = compared.then(|| run.read_json(REPLICAS)).transpose()?;
    let metrics = metrics::series::read(run);
    let recorded = Recorded { record, checker, measure, faults, observations, replicas, metrics };
    let verdict::Analysis { mut facts, losses } = verdict::analyse(recorded);
    // A stored explanation may be that of an earlier version, which judged otherwise.
    if losses.records.is_empty() {
        return Ok(facts);
    }
    // The stored explanation is preferred: the nodes' files may have been deleted since.
    if run.file(lost_records::FILE).exists() {
        facts.forensics = Some(run.read_json(lost_records::FILE)?);
    } else {
        facts.forensics = Some(lost_records::explain(run, &facts, &losses, |_| None));
    }
    Ok(facts)
}

/// A checker that spills to a file in this directory.
pub fn checker_over(directory: &Path, options: checker::Options) -> Checker {
    // The parent of a file name without a directory is the empty path.
    let here = directory.as_os_str().is_empty();
    let directory = if here { Path::new(".") } else { directory };
    Checker::with_spill(options, Box::new(FileSpill::new(directory)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_without_losses_ignores_a_stored_explanation() {
        let store = tempfile::tempdir().unwrap();
        let run = store::Store::at(store.path()).create_run("plan", 1, 0).unwrap();
        run.write_json("run.json", &RunRecord::default()).unwrap();
        let stale = br#"{"schema": "", "biographies": [], "omitted": 7, "unreadable": []}"#;
        run.write(lost_records::FILE, stale).unwrap();
        assert_eq!(facts_of(&run).unwrap().forensics, None);
    }
}

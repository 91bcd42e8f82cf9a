//! Stage 6: stores what the stages before have found. When the nodes have stopped, it compares the
//! replicas, judges the run, and explains its losses.

use super::faults::{Injected, fault_log};
use super::heal::{Healed, unrecovered_nodes};
use super::read::Reads;
use crate::observe::MetricsGaps;
use crate::testbed::Testbed;
use crate::variant::FinishedHistory;
use analysis::replicas::{self, FinalLog};
use analysis::verdict::{self, Analysis, Losses, Recorded};
use analysis::{excerpts, lost_records, metrics, nearby};
use anyhow::Result;
use console::Interrupt;
use explorer::Explored;
use model::fault::FaultRecord;
use model::replicas::ReplicaReport;
use model::settings::DurabilityModel;
use plan::Millis;
use reports::facts::Facts;
use std::time::Duration;
use store::run_record::{RunRecord, State};
use store::{REPLICAS, RunDir};

/// The results of the earlier stages for one variant.
pub struct Outcome {
    pub history: FinishedHistory,
    pub injected: Injected,
    pub healed: Healed,
    pub reads: Reads,
}

/// A variant whose records are complete, and stored.
pub struct RecordedVariant {
    directory: RunDir,
    recorded: Recorded,
    final_logs: Vec<FinalLog>,
    explored: Option<Explored>,
}

pub struct Judged {
    pub run: RunDir,
    pub record: RunRecord,
    pub facts: Facts,
    pub explored: Option<Explored>,
}

impl Outcome {
    /// Completes `run.json`. From here on, `highwater check` can judge the run from its files.
    pub fn save(self, gaps: &MetricsGaps, testbed: &Testbed) -> Result<RecordedVariant> {
        let Outcome { history, injected, healed, reads } = self;
        let FinishedHistory { directory, record, checker, measure, quotas } = history;
        let final_logs = reads.final_logs(&checker);
        let (faults, observations) = (injected.faults, healed.observations);
        let doubt_about_nodes = injected.final_check.missing_voter.or(healed.nodes_unknown);
        let mut record = RunRecord {
            state: State::Recorded,
            observations: observations.len(),
            interrupted: injected.interrupted,
            failed_nodes: injected.failed_nodes,
            final_writes_from_ms: injected.final_check.began_ms,
            unrecovered_others: doubt_about_nodes.or(reads.recovery_unknown),
            absent: healed.absent,
            never_recovered: healed.never_recovered,
            throttled_ms: reads.throttled_ms,
            metrics_missing: gaps.missing.clone(),
            ..record
        };
        record.warnings.extend([injected.warnings, healed.warnings, reads.warnings].concat());
        record.warnings.extend(gaps.warning.iter().cloned().chain(quotas));
        if testbed.is_external {
            record.warnings.extend(fault_log::may_arrive_late(&faults));
            record.repair =
                unrecovered_nodes::repair(&record.absent, testbed.undo.unhealed(), &testbed.store);
        }
        directory.write_json("run.json", &record)?;
        let metrics = metrics::series::read(&directory);
        let recorded =
            Recorded { record, checker, measure, faults, observations, replicas: None, metrics };
        Ok(RecordedVariant { directory, recorded, final_logs, explored: injected.explored })
    }
}

impl RecordedVariant {
    pub fn faults(&self) -> &[FaultRecord] {
        &self.recorded.faults
    }

    /// Whether the run has ended as planned, with all nodes and all replicas of its topics.
    pub fn has_recovered(&self) -> bool {
        let record = &self.recorded.record;
        record.interrupted.is_none() && record.has_recovered()
    }

    /// Changes its `run.json`.
    pub fn amend(&mut self, change: impl FnOnce(&mut RunRecord)) -> Result<()> {
        change(&mut self.recorded.record);
        self.directory.write_json("run.json", &self.recorded.record)
    }
}

/// Judges each variant and explains its losses. The nodes have stopped, but still have their data.
/// `limit` is the time for fetching the replicas of an external cluster.
pub fn judge(
    variants: Vec<RecordedVariant>,
    stopped: &Testbed,
    limit: Millis,
    interrupt: &Interrupt,
) -> Result<Vec<Judged>> {
    let judge = |variant| {
        let (mut judged, losses) = analyse(variant, stopped, limit, interrupt)?;
        judged.explain(&losses, stopped).map(|()| judged)
    };
    variants.into_iter().map(judge).collect()
}

/// Compares the replicas and determines the verdict. The nodes may still run.
pub fn analyse(
    variant: RecordedVariant,
    testbed: &Testbed,
    limit: Millis,
    interrupt: &Interrupt,
) -> Result<(Judged, Losses)> {
    let RecordedVariant { directory: run, mut recorded, final_logs, explored } = variant;
    let record = recorded.record.clone();
    if record.interrupted.is_none() {
        let replicas = compare_replicas(&final_logs, testbed, record.durability, limit, interrupt);
        run.write_json(REPLICAS, &replicas)?;
        recorded.replicas = Some(replicas);
    }
    let Analysis { mut facts, losses } = verdict::analyse(recorded);
    if record.has_program {
        analysis::program::join(&run, &mut facts);
    }
    testbed.gate.iter().for_each(|gate| gate.after_verdict(&facts));
    facts.excerpts = excerpts::around_faults(&run, &facts);
    facts.nearby = nearby::operations(&run.file("history.hwh"), &facts.verdict);
    Ok((Judged { run, record, facts, explored }, losses))
}

impl Judged {
    /// Adds what the nodes' files show about the lost records.
    pub fn explain(&mut self, losses: &Losses, stopped: &Testbed) -> Result<()> {
        if losses.records.is_empty() {
            return Ok(());
        }
        // The verdict is saved first: it does not depend on the explanation.
        self.run.write_json("verdict.json", &self.facts.verdict)?;
        let data_dir = |node: &str| stopped.cluster.stopped_data_dir(node);
        let explained = lost_records::explain(&self.run, &self.facts, losses, data_dir);
        self.run.write_json(lost_records::FILE, &explained)?;
        self.facts.forensics = Some(explained);
        Ok(())
    }
}

/// Compares the files of stopped nodes, or what running brokers return.
fn compare_replicas(
    logs: &[FinalLog],
    testbed: &Testbed,
    durability: DurabilityModel,
    limit: Millis,
    interrupt: &Interrupt,
) -> ReplicaReport {
    let cluster = &testbed.cluster;
    if testbed.is_stopped && !testbed.is_external {
        return replicas::compare(logs, |node| cluster.stopped_data_dir(node).unwrap_or_default());
    }
    let limit = Duration::from_millis(limit.0);
    let running = replicas::RunningCluster {
        // A broker that throttles a client does not read its next request for a while.
        admin: admin::Admin::new(&cluster.bootstrap(), limit.min(Duration::from_secs(30))).into(),
        brokers: &cluster.brokers(),
        durability,
        deadline: running_time::Instant::now() + limit,
        interrupted: &|| interrupt.is_urgent(),
    };
    running.compare(logs)
}

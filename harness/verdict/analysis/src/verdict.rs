//! Derives the verdict and the report's facts from the records of a run. A run and
//! `highwater check` use the same code, so they give the same result.

pub(crate) mod losses;
mod reached;

use crate::measure::{Measure, Measured};
use crate::metrics::alerts;
use crate::objectives::{self, Doubt};
use crate::{outage_incidents, replicas};
use checker::Checker;
use judge::{Expected, Liveness};
use model::cluster::Observation;
use model::facts::{HarnessPause, HistoryFacts, TopicFacts};
use model::fault::FaultRecord;
use model::finding::Counts;
use model::history::LogRef;
use model::loss_timeline::LostRecords;
use model::obligation::Obligation;
use model::replicas::ReplicaReport;
use model::settings::{Acks, ProducerSettings, TopicSettings};
use model::verdict::{Reached, SCHEMA, Verdict};
use reports::facts::{Facts, LossContext, Metrics, RunInfo};
use reports::formatting::{counted, duration};
use std::collections::BTreeMap;
use store::run_record::RunRecord;

/// The records of a run.
pub struct Recorded {
    pub record: RunRecord,
    pub checker: Checker,
    pub measure: Measure,
    pub faults: Vec<FaultRecord>,
    pub observations: Vec<Observation>,
    /// The comparison of replicas; `None`: the run ended before it.
    pub replicas: Option<ReplicaReport>,
    /// The metrics that the nodes reported.
    pub metrics: Metrics,
}

/// The result of the analysis of a run.
pub struct Analysis {
    pub facts: Facts,
    pub losses: Losses,
}

/// The lost records of a run, and the names that explain them.
pub struct Losses {
    /// The id in the stamps of the records.
    pub run: u64,
    pub records: Vec<LostRecords>,
    pub topics: Vec<TopicFacts>,
    /// The final log start offsets.
    pub starts: BTreeMap<LogRef, i64>,
    /// Broker ids by node name.
    pub brokers: BTreeMap<String, i32>,
}

/// The final state of each fault. Their file has one line for each change.
pub(crate) fn final_states(changes: Vec<FaultRecord>) -> Vec<FaultRecord> {
    BTreeMap::from_iter(changes.into_iter().map(|fault| (fault.id, fault))).into_values().collect()
}

/// Options of the checker for a run. A reader is stuck if it receives nothing for the time that
/// ISRs have to fill up.
pub fn checker_options(settle_ms: u64) -> checker::Options {
    let stuck_ms = Some(u32::try_from(settle_ms).unwrap_or(u32::MAX));
    checker::Options { stuck_ms, ..checker::Options::default() }
}

/// Checks, measures and judges a run.
pub fn analyse(recorded: Recorded) -> Analysis {
    let Recorded { record, mut checker, measure, faults, observations, replicas, mut metrics } =
        recorded;
    if let Some(because) = &record.cut {
        checker.history_is_truncated(because);
    }
    for log in replicas.iter().flat_map(|compared| &compared.logs) {
        checker.producer_epochs(log.log, &log.producer_epochs);
    }
    let mut report = checker.finish();
    if let Some(compared) = &replicas
        && !compared.logs.is_empty()
    {
        report.checks.push(replicas::check(compared));
    }
    let mut measured = measure.finish(&faults, &observations);
    let judgement = judge::judge(judge::Inputs {
        expected: expected(&record),
        checks: &report.checks,
        counts: &report.counts,
        facts: &report.facts,
        durability: record.durability,
        faults: &faults,
        has_mirror: record.site.is_some(),
        replicas: replicas.as_ref(),
        cluster: &observations,
        brokers: &record.brokers,
        baseline: measured.has_baseline.then_some(measured.availability.baseline),
        liveness: &liveness(&record),
        interrupted: record.interrupted.as_deref(),
        driver_failures: &record.driver_failures,
    });
    let reached: Vec<Reached> = reached::reached(&report, &measured, &faults, &observations);
    let loss_windows = losses::loss_windows(
        &report.checks,
        &report.lost,
        &report.facts.topics,
        &faults,
        &observations,
    );
    let warnings = collect_warnings(&record, &report, &measured);
    let doubt = doubt(&record, &report.counts, &judgement.obligations);
    let objectives = objectives::judge(&record.objectives, &measured.service, doubt);
    let verdict = Verdict {
        schema: SCHEMA.into(),
        plan: record.plan.clone(),
        target: record.target.clone(),
        seed: record.seed,
        defects: record.defects.clone(),
        promise: judgement.promise,
        verdict: judgement.verdict,
        because: judgement.because,
        tested: judgement.tested,
        weaker_defaults: record.weaker_defaults.clone(),
        not_checked: [judgement.not_checked, record.not_checked.clone()].concat(),
        obligations: judgement.obligations,
        failovers: judgement.failovers,
        premises: [judgement.premises, record.premises.clone()].concat(),
        unrecovered: judgement.unrecovered,
        promises: judgement.promises,
        objectives,
        checks: report.checks,
        counts: report.counts,
        availability: measured.availability.clone(),
        faults,
        absent: record.absent.clone(),
        recoveries: measured.recoveries.clone(),
        losses: loss_windows,
        reached,
        warnings,
        injections: judgement.injections,
        faults_with_sends_in_flight: judgement.faults_with_sends_in_flight.values().sum(),
        sends_in_flight_by_fault: judgement.faults_with_sends_in_flight,
        duration_ms: measured.duration_ms,
        harness_pauses: report.facts.harness_pauses.clone(),
    };
    metrics.missing = record.metrics_missing.clone();
    metrics.alerts = alerts::evaluate(&metrics);
    metrics.undetected = alerts::undetected(&metrics.alerts, &verdict);
    let (run, brokers) = (record.run, record.brokers.clone());
    let (gaps, controllers) = (std::mem::take(&mut measured.gaps), record.controllers.clone());
    let mut facts = base_facts(record, verdict, measured, &report.facts, observations, metrics);
    facts.overlapping_faults = judgement.overlapping_faults;
    facts.loss_context.rulings = judgement.lost_writes;
    outage_incidents::add(&mut facts, &gaps, &report.facts.topics, &controllers);
    facts.tiers = report.facts.tiers.map(|tiers| crate::tiers::summary(&tiers, &facts));
    let starts = report.facts.logs.iter().filter_map(|log| Some((log.log, log.start?))).collect();
    let losses = Losses { run, records: report.lost, topics: report.facts.topics, starts, brokers };
    Analysis { facts, losses }
}

fn collect_warnings(
    record: &RunRecord,
    report: &checker::Report,
    measured: &Measured,
) -> Vec<String> {
    let mut warnings = record.warnings.clone();
    warnings.extend(record.driver_failures.iter().map(|failure| {
        format!("{failure}; outages and latencies after that do not describe the cluster")
    }));
    warnings.extend(pause_warning(&report.facts.harness_pauses));
    if measured.service.has_event_in_warm_up {
        warnings.push(objectives::EVENT_IN_WARM_UP.into());
    }
    warnings.extend(report.warnings.iter().cloned());
    warnings
}

/// Whether the measurements are those of the planned load under the planned faults.
fn doubt<'a>(record: &'a RunRecord, counts: &Counts, obligations: &'a [Obligation]) -> Doubt<'a> {
    if counts.unacknowledged > 0 {
        return Doubt::Invalid("with acks=0 no broker acknowledges a send; use acks=1 or acks=all");
    }
    if let Some(failure) = record.driver_failures.first() {
        return Doubt::Invalid(failure);
    }
    obligations.iter().find_map(Obligation::gap).map_or(Doubt::None, Doubt::Incomplete)
}

fn liveness(record: &RunRecord) -> Liveness {
    Liveness {
        measured: record.never_recovered.is_some(),
        never_recovered: record.never_recovered.clone().unwrap_or_default(),
        absent: record.absent.clone(),
        failed_nodes: record.failed_nodes.clone(),
        unrecovered_others: record.unrecovered_others.clone(),
        deadline_ms: record.settle_ms,
        throttled_ms: record.throttled_ms,
    }
}

fn expected(record: &RunRecord) -> Expected<'_> {
    let RunRecord { planned, partitions, checks, controllers, .. } = record;
    Expected {
        planned: *planned,
        partitions: *partitions,
        observations: record.observations,
        final_writes_from_ms: record.final_writes_from_ms,
        checks,
        controllers,
    }
}

/// Says for how long highwater itself did not run. `None`: for less than a second in total, which a
/// busy machine may cause.
fn pause_warning(pauses: &[HarnessPause]) -> Option<String> {
    let total_ms: u64 = pauses.iter().map(|pause| pause.length_ms).sum();
    let longest = pauses.iter().max_by_key(|pause| pause.length_ms)?;
    (total_ms >= HarnessPause::DISTURBING_MS).then(|| {
        format!(
            "highwater itself did not run for {} ({}, the longest of {} until {}): it was stopped, \
             had no processor, or could not write its history; all times, \
             limits and outages leave this time out",
            duration(total_ms),
            counted(pauses.len() as u64, "pause", "pauses"),
            duration(longest.length_ms),
            duration(longest.until_ms)
        )
    })
}

/// The facts that need no further analysis. The callers fill in the fields that are left empty.
fn base_facts(
    record: RunRecord,
    verdict: Verdict,
    measured: Measured,
    history: &HistoryFacts,
    observations: Vec<Observation>,
    metrics: Metrics,
) -> Facts {
    let topics: BTreeMap<String, TopicSettings> = history
        .topics
        .iter()
        .filter_map(|topic| {
            let (_, latest) = topic.settings.last()?;
            Some((topic.name.clone(), latest.clone()))
        })
        .collect();
    let producers: Vec<ProducerSettings> =
        history.producers.iter().map(|producer| producer.settings.clone()).collect();
    let info = RunInfo {
        plan: record.plan.clone(),
        target: record.target.clone(),
        settings: settings_summary(&producers, &topics),
        seed: record.seed,
        started_wall_ms: record.started_wall_ms,
        duration_ms: measured.duration_ms,
        again: record.again.clone(),
        compare: record.compare.clone(),
        is_external: record.is_external,
        next: next_step(&record, &verdict),
        directory: record.directory.clone(),
        versions: record.versions.clone(),
        machine: record.machine.clone(),
        workload: record.workload.clone(),
        profile: record.profile.clone(),
        user_names: record.user_names.clone(),
        interrupted: record.interrupted.is_some() || record.cut.is_some(),
    };
    Facts {
        info,
        verdict,
        observations,
        topics,
        producers,
        consumers: record.consumers,
        brokers: record.broker_settings,
        series: measured.series,
        metrics,
        errors: measured.errors,
        excerpts: Vec::new(),
        forensics: None,
        mirror: None,
        program: None,
        overlapping_faults: 0,
        loss_context: LossContext {
            rulings: Vec::new(),
            broker_ids: record.brokers,
            durability: record.durability,
        },
        nearby: Vec::new(),
        tiers: None,
        files: Vec::new(),
    }
}

/// The settings in one line, such as `acks=all idempotent min.insync=2`.
fn settings_summary(
    producers: &[ProducerSettings],
    topics: &BTreeMap<String, TopicSettings>,
) -> String {
    let mut words = Vec::new();
    if let Some(producer) = producers.first() {
        words.push(format!("acks={}", producer.acks.as_str()));
        if producer.acks == Acks::All && !producer.idempotence {
            words.push("not idempotent".to_string());
        }
    }
    if let Some(topic) = topics.values().next() {
        words.push(format!("min.insync={}", topic.min_insync_replicas));
    }
    words.join(" ")
}

/// The command that the report suggests to run next.
fn next_step(record: &RunRecord, verdict: &Verdict) -> Option<String> {
    if record.repair.is_some() {
        return record.repair.clone();
    }
    if !verdict.defects.is_empty() {
        return None;
    }
    let is_default_plan = record.plan == plan::shipped::DEFAULT_PLAN;
    is_default_plan.then(|| "highwater compare   (what does each setting cost?)".to_string())
}

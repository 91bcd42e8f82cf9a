//! Joins the checks of the plan's program and the facts of its cluster into one verdict.
//!
//! Guarantees: the program is judged from its stored history, so a run and `highwater check` agree.
//! A history that is missing or incomplete makes the verdict unknown, unless a promise is broken.

use judge::REAL_TEST;
use judge::guarantee::Replication;
use model::fault::FaultRecord;
use model::obligation::{Claim, Obligation, Status};
use model::verdict::{Verdict, VerdictKind};
use program_checker::Circumstances;
use program_checker::history::Entry;
use program_checker::observed::Observed;
use program_checker::report::{Episode, Finding, Kind, Report};
use reports::facts::Facts;
use reports::formatting::{counted, duration};
use store::{PROGRAM_HISTORY, RunDir};

/// The default `delivery.timeout.ms` of librdkafka, which exceeds that of the Java producer.
const DELIVERY_TIMEOUT_MS: u64 = 300_000;
/// Of the program's log, for each finding.
const LOG_LINES_MAX: usize = 20;
/// A program may log an error a little after the next record has arrived.
const LOG_MARGIN_MS: u64 = 1_000;

/// Adds the report on the program to the facts of its cluster, and replaces their verdict with the
/// joint one.
pub fn join(run: &RunDir, facts: &mut Facts) {
    let mut observed = Observed::default();
    match run.read_json_lines::<Entry>(PROGRAM_HISTORY) {
        Ok(entries) => entries.into_iter().for_each(|entry| observed.add(entry)),
        Err(error) => facts.verdict.warnings.push(format!("{error:#}")),
    }
    let mut report = program_checker::check(&observed, &circumstances(facts));
    let log = read_logs(run, report.setup.instances);
    for index in 0..report.findings.len() {
        report.findings[index].log = excerpt(&log, &report.findings[index], &report);
    }
    facts.info.settings = report.setup.delivery.words().into();
    if let Some(topic) = facts.topics.values().next() {
        facts.verdict.tested = format!(
            "{}, with replication factor {} and min.insync.replicas={} for the outputs",
            counted(u64::from(report.setup.instances), "instance", "instances"),
            topic.replication_factor,
            topic.min_insync_replicas
        );
    }
    judge(&mut facts.verdict, &report);
    facts.program = Some(Box::new(report));
}

fn circumstances(facts: &Facts) -> Circumstances {
    let (verdict, context) = (&facts.verdict, &facts.loss_context);
    // The program's topics have the replication of the workload's.
    let may_lose = |min_insync_replicas: Option<usize>| {
        let topic = facts.topics.values().next()?;
        let replication = Replication {
            factor: topic.replication_factor.into(),
            min_insync_replicas: min_insync_replicas.unwrap_or(topic.min_insync_replicas.into()),
            unclean_leader_election: topic.unclean_leader_election,
            caches_writes: false,
        };
        let (model, brokers) = (context.durability, &context.broker_ids);
        judge::mirror::may_have_lost(replication, model, brokers, &verdict.faults)
    };
    let is_live = (verdict.promises.iter())
        .any(|promise| promise.name == "liveness" && promise.verdict == VerdictKind::Held);
    let mut resumptions =
        verdict.obligations.iter().filter(|obligation| obligation.claim == Claim::WritesResume);
    Circumstances {
        episodes: episodes(&verdict.faults),
        may_lose_input: may_lose(Some(1)),
        may_lose_output: may_lose(None),
        has_cluster_recovered: is_live && resumptions.all(|writes| writes.gap().is_none()),
    }
}

/// The steps of a recipe are planned for the same time, and have consecutive ids.
fn episodes(faults: &[FaultRecord]) -> Vec<Episode> {
    let is_same = |step: &FaultRecord, next: &FaultRecord| {
        step.recipe.is_some() && (&step.recipe, step.planned_ms) == (&next.recipe, next.planned_ms)
    };
    let episode = |steps: &[FaultRecord]| {
        Some(Episode {
            name: steps[0].recipe.clone().unwrap_or_else(|| steps[0].name.clone()),
            from_ms: steps.iter().filter_map(|step| step.asked_ms).min()?,
            healed_ms: steps.iter().filter_map(|step| step.healed_ms).max(),
            is_confirmed: steps.iter().all(|step| step.confirmed_ms.is_some()),
        })
    };
    let mut episodes = Vec::from_iter(faults.chunk_by(is_same).filter_map(episode));
    episodes.sort_by_key(|episode| episode.from_ms);
    episodes
}

fn judge(verdict: &mut Verdict, report: &Report) {
    let under_fault = under_fault(report);
    let confirmed = report.faults.iter().filter(|fault| fault.episode.is_confirmed).count();
    let faults = counted(confirmed as u64, "fault", "faults");
    let mut parts = vec![match under_fault.gap() {
        Some(gap) => (VerdictKind::Unknown, gap.to_string()),
        None => (VerdictKind::Held, format!("The program kept its promise through {faults}.")),
    }];
    let promises = report.promises.iter();
    parts.extend(
        promises.map(|promise| (promise.verdict, format!("{}: {}", promise.name, promise.because))),
    );
    parts.push(match verdict.verdict {
        VerdictKind::Unknown => (
            verdict.verdict,
            verdict.because.clone() + &late_resumption(report).unwrap_or_default(),
        ),
        kind => (kind, format!("In highwater's own records: {}", verdict.because)),
    });
    (verdict.verdict, verdict.because) = VerdictKind::with_reason(parts);
    let delivery = report.setup.delivery.words();
    verdict.promise = format!("The program writes each accepted record {delivery}.");
    for promise in verdict.promises.iter_mut().filter(|promise| promise.name != REAL_TEST) {
        promise.promised.insert_str(0, "for highwater's own records: ");
    }
    verdict.promises.splice(0..0, report.promises.iter().cloned());
    verdict.obligations.push(under_fault);
    verdict.not_checked.extend(longer_outages(report));
    verdict.not_checked.extend(idle_times(report));
}

/// What was not checked because the program may have been idle during the faults.
fn idle_times(report: &Report) -> Vec<String> {
    let mut items = Vec::new();
    if report.setup.instances > 1 && report.setup.is_input_topic {
        items.push("whether an instance had records to process when a fault hit it alone".into());
    }
    if report.faults.iter().all(|fault| fault.accepted_before_healing == 0) {
        items.push("records that arrive during a fault: the input accepted none".into());
    }
    items
}

/// It explains why later faults were not injected.
fn late_resumption(report: &Report) -> Option<String> {
    let resume_ms = report.faults.last()?.resume_ms.filter(|ms| *ms > report.setup.patience_ms)?;
    Some(format!(" The program needed {} to resume; raise --patience.", duration(resume_ms)))
}

fn under_fault(report: &Report) -> Obligation {
    let tested =
        report.faults.iter().filter(|fault| fault.episode.is_confirmed && fault.accepted > 0);
    let status = match tested.count() {
        0 => Status::Open("no fault took effect while the program accepted records".into()),
        count => Status::Met(format!("{count} of the faults")),
    };
    Obligation { claim: Claim::FaultDuringInput, subject: String::new(), status }
}

fn longer_outages(report: &Report) -> Option<String> {
    let episodes = report.faults.iter().map(|fault| &fault.episode);
    let longest_ms =
        episodes.filter_map(|episode| episode.healed_ms?.checked_sub(episode.from_ms)).max()?;
    (longest_ms <= DELIVERY_TIMEOUT_MS).then(|| {
        format!(
            "outages longer than {}: by default, producers give up after 120 s (Java) or 300 s \
             (librdkafka); see --long-outage",
            duration(longest_ms)
        )
    })
}

struct LogLine {
    at_ms: u64,
    text: String,
}

/// Of all instances, in the order of time. A log that is missing has no lines.
fn read_logs(run: &RunDir, instances: u32) -> Vec<LogLine> {
    let mut lines = Vec::new();
    for number in 1..=instances {
        let bytes = std::fs::read(run.file(&store::program_log(number))).unwrap_or_default();
        for line in String::from_utf8_lossy(&bytes).lines() {
            let Some((time, text)) = line.split_once('\t') else { continue };
            let Ok(at_ms) = time.parse::<u64>() else { continue };
            lines.push(LogLine {
                at_ms,
                text: format!("{} i{number} {text:.300}", duration(at_ms)),
            });
        }
    }
    lines.sort_by_key(|line| line.at_ms);
    lines
}

/// The lines from the finding's fault, or its first lost record, to the finding. If they are too
/// many, the first and the last ones that look like errors.
fn excerpt(log: &[LogLine], finding: &Finding, report: &Report) -> Vec<String> {
    let fault_ms = finding.fault.map_or(0, |fault| report.faults[fault].episode.from_ms);
    let lost_ms = finding.sent_ms.filter(|_| finding.kind == Kind::Lost);
    let from_ms = lost_ms.map_or(fault_ms, |(first_ms, _)| first_ms.min(fault_ms));
    let to_ms = finding.at_ms.map_or(u64::MAX, |at_ms| at_ms + LOG_MARGIN_MS);
    let during = log.iter().filter(|line| (from_ms..=to_ms).contains(&line.at_ms));
    let mut lines = Vec::from_iter(during.map(|line| line.text.clone()));
    if lines.len() > LOG_LINES_MAX && lines.iter().any(|line| is_notable(line)) {
        lines.retain(|line| is_notable(line));
    }
    if lines.len() > LOG_LINES_MAX {
        let omitted = LOG_LINES_MAX / 2..lines.len() - LOG_LINES_MAX / 2;
        lines.splice(omitted.clone(), [format!("… {} more", omitted.len())]);
    }
    lines
}

fn is_notable(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    ["[highwater]", "error", "warn", "exception", "fail"].iter().any(|word| line.contains(word))
}

//! Checks the user's program that ran beside highwater's own workload, and joins the verdicts on
//! both into one.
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
use program_checker::report::{Episode, FaultResult, Finding, Kind, Report};
use reports::facts::Facts;
use reports::formatting::{counted, duration};
use store::{PROGRAM_HISTORY, RunDir};

/// The default `delivery.timeout.ms` of librdkafka, which exceeds that of the Java producer.
const DELIVERY_TIMEOUT_MS: u64 = 300_000;
/// The `min.insync.replicas` with which a run creates the program's input topic.
const INPUT_MIN_INSYNC_REPLICAS: usize = 1;
/// The most lines of the program's log that a finding shows.
const LOG_LINES_MAX: usize = 20;
const LINE_CHARACTERS_MAX: usize = 300;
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
    for finding in &mut report.findings {
        finding.log = excerpt(&log, finding, &report.faults);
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
    join_verdicts(&mut facts.verdict, &report);
    add_program_promises(&mut facts.verdict, &report);
    facts.verdict.not_checked.extend(unchecked_long_outages(&report));
    facts.verdict.not_checked.extend(unchecked_while_idle(&report));
    facts.program = Some(Box::new(report));
}

/// What the program's checker needs to know about the cluster and its faults.
fn circumstances(facts: &Facts) -> Circumstances {
    let (verdict, context) = (&facts.verdict, &facts.loss_context);
    // The program's topics are replicated like the workload's topic.
    let output = facts.topics.values().next().map(|topic| Replication {
        factor: topic.replication_factor.into(),
        min_insync_replicas: topic.min_insync_replicas.into(),
        unclean_leader_election: topic.unclean_leader_election,
        caches_writes: false,
    });
    let input =
        output.map(|topic| Replication { min_insync_replicas: INPUT_MIN_INSYNC_REPLICAS, ..topic });
    let why_may_lose = |topic: Replication| {
        let (model, brokers) = (context.durability, &context.broker_ids);
        judge::mirror::may_have_lost(topic, model, brokers, &verdict.faults)
    };
    Circumstances {
        episodes: episodes(&verdict.faults),
        may_lose_input: input.and_then(why_may_lose),
        may_lose_output: output.and_then(why_may_lose),
        has_cluster_recovered: has_cluster_recovered(verdict),
    }
}

/// Whether the promise of liveness held, and the workload's writes resumed on every partition.
fn has_cluster_recovered(verdict: &Verdict) -> bool {
    let mut promises = verdict.promises.iter();
    let is_live =
        promises.any(|promise| promise.name == "liveness" && promise.verdict == VerdictKind::Held);
    let mut resumptions =
        verdict.obligations.iter().filter(|obligation| obligation.claim == Claim::WritesResume);
    is_live && resumptions.all(|resumption| resumption.gap().is_none())
}

/// Groups the faults into episodes: a single fault, or all steps of one recipe.
fn episodes(faults: &[FaultRecord]) -> Vec<Episode> {
    // The steps of a recipe are planned for the same time, and have consecutive ids.
    let is_same_recipe = |step: &FaultRecord, next: &FaultRecord| {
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
    let mut episodes = Vec::from_iter(faults.chunk_by(is_same_recipe).filter_map(episode));
    episodes.sort_by_key(|episode| episode.from_ms);
    episodes
}

/// Replaces the cluster's verdict with the worst of three parts: whether the faults tested the
/// program, the program's promises, and the cluster's verdict. Among equally bad parts, the first
/// gives the reason.
fn join_verdicts(verdict: &mut Verdict, report: &Report) {
    let obligation = fault_during_input(report);
    let confirmed = report.faults.iter().filter(|fault| fault.episode.is_confirmed).count();
    let faults = counted(confirmed as u64, "fault", "faults");
    let tested = match obligation.gap() {
        Some(missing) => (VerdictKind::Unknown, missing.to_string()),
        None => (VerdictKind::Held, format!("The program kept its promise through {faults}.")),
    };
    let mut parts = vec![tested];
    for promise in &report.promises {
        parts.push((promise.verdict, format!("{}: {}", promise.name, promise.because)));
    }
    let cluster_reason = if verdict.verdict == VerdictKind::Unknown {
        let advice = patience_advice(report).unwrap_or_default();
        format!("{}{advice}", verdict.because)
    } else {
        format!("In highwater's own records: {}", verdict.because)
    };
    parts.push((verdict.verdict, cluster_reason));
    (verdict.verdict, verdict.because) = VerdictKind::with_reason(parts);
    verdict.obligations.push(obligation);
}

/// Lists the program's promises first, and marks the others as those of highwater's own workload.
fn add_program_promises(verdict: &mut Verdict, report: &Report) {
    let delivery = report.setup.delivery.words();
    verdict.promise = format!("The program writes each accepted record {delivery}.");
    for promise in verdict.promises.iter_mut().filter(|promise| promise.name != REAL_TEST) {
        promise.promised.insert_str(0, "for highwater's own records: ");
    }
    verdict.promises.splice(0..0, report.promises.iter().cloned());
}

/// What was not checked because the program may have been idle during the faults.
fn unchecked_while_idle(report: &Report) -> Vec<String> {
    let mut items = Vec::new();
    if report.setup.instances > 1 && report.setup.is_input_topic {
        items.push("whether an instance had records to process when a fault hit it alone".into());
    }
    if report.faults.iter().all(|fault| fault.accepted_before_healing == 0) {
        items.push("records that arrive during a fault: the input accepted none".into());
    }
    items
}

/// A sentence for a program that took longer than `--patience` to resume after its last fault. That
/// explains why later faults were not injected.
fn patience_advice(report: &Report) -> Option<String> {
    let resume_ms = report.faults.last()?.resume_ms?;
    (resume_ms > report.setup.patience_ms).then(|| {
        format!(" The program needed {} to resume; raise --patience.", duration(resume_ms))
    })
}

/// The obligation that at least one fault took effect while the program accepted records.
fn fault_during_input(report: &Report) -> Obligation {
    let tested =
        report.faults.iter().filter(|fault| fault.episode.is_confirmed && fault.accepted > 0);
    let status = match tested.count() {
        0 => Status::Open("no fault took effect while the program accepted records".into()),
        count => Status::Met(format!("{count} of the faults")),
    };
    Obligation { claim: Claim::FaultDuringInput, subject: String::new(), status }
}

/// A note for `not_checked` if no episode outlasted the default delivery timeout of producers.
fn unchecked_long_outages(report: &Report) -> Option<String> {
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

/// Reads the logs of all instances, and merges them in the order of time. A missing log has no
/// lines.
fn read_logs(run: &RunDir, instances: u32) -> Vec<LogLine> {
    let mut lines = Vec::new();
    for number in 1..=instances {
        let bytes = std::fs::read(run.file(&store::program_log(number))).unwrap_or_default();
        for line in String::from_utf8_lossy(&bytes).lines() {
            let Some((time, text)) = line.split_once('\t') else { continue };
            let Ok(at_ms) = time.parse::<u64>() else { continue };
            let text = format!("{} i{number} {text:.LINE_CHARACTERS_MAX$}", duration(at_ms));
            lines.push(LogLine { at_ms, text });
        }
    }
    lines.sort_by_key(|line| line.at_ms);
    lines
}

/// The log lines from the finding's fault, or its first lost record, to the finding. If there are
/// too many, it keeps the notable ones; if there are still too many, the first and the last.
fn excerpt(log: &[LogLine], finding: &Finding, faults: &[FaultResult]) -> Vec<String> {
    let fault_ms = finding.fault.map_or(0, |index| faults[index].episode.from_ms);
    let from_ms = match (finding.kind, finding.sent_ms) {
        (Kind::Lost, Some((first_sent_ms, _))) => first_sent_ms.min(fault_ms),
        _ => fault_ms,
    };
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

/// Whether the line looks like an error, or is a remark that highwater added to the log.
fn is_notable(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    ["[highwater]", "error", "warn", "exception", "fail"].iter().any(|word| line.contains(word))
}

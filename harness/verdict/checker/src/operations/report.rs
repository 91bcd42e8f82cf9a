//! Combines the findings of each kind into checks.

use super::cycles::{Cycles, cycles};
use super::findings::FindingBuilder;
use super::graph::Graph;
use super::logs::{Logs, SendState};
use super::order::orders;
use super::stuck::find_stuck;
use super::walk::walk;
use super::{OperationChecker, OperationReport, Options, Via};
use crate::prose::count_of;
use model::finding::{Check, CheckVerdict, Counts, Finding, Kind};
use model::operation::Names;
use std::collections::BTreeMap;

/// The result for one kind.
#[derive(Default)]
pub(super) struct Answer {
    pub(super) count: u64,
    pub(super) findings: Vec<Finding>,
    /// Why the history does not show whether the findings are anomalies.
    pub(super) unknown: Option<String>,
    /// A remark in addition to the verdict.
    pub(super) note: Option<String>,
}

/// The kinds that operations can show, in the order of reports.
const KINDS: [Kind; 20] = [
    Kind::LostWrite,
    Kind::Unseen,
    Kind::Duplicate,
    Kind::InconsistentOffsets,
    Kind::Phantom,
    Kind::PollSkip,
    Kind::NonmonotonicPoll,
    Kind::IntPollSkip,
    Kind::IntNonmonotonicPoll,
    Kind::NonmonotonicSend,
    Kind::IntNonmonotonicSend,
    Kind::IntSendSkip,
    Kind::G1a,
    Kind::PrecommittedRead,
    Kind::G0,
    Kind::G0Process,
    Kind::G0Realtime,
    Kind::G1c,
    Kind::G1cProcess,
    Kind::G1cRealtime,
];

/// The kinds that two operations prove by themselves, whatever others did.
const PROVEN: [Kind; 3] =
    [Kind::InconsistentOffsets, Kind::NonmonotonicSend, Kind::IntNonmonotonicSend];

/// Why Kafka allows a kind of anomaly; `None`: it does not.
fn why_allowed(kind: Kind, options: &Options) -> Option<&'static str> {
    match kind {
        Kind::IntSendSkip => {
            Some("allowed: records of other writers may be between those of a Kafka transaction")
        }
        Kind::G0 | Kind::G0Process | Kind::G0Realtime => {
            Some("allowed: Kafka's transactions do not isolate writes")
        }
        Kind::G1c | Kind::G1cProcess | Kind::G1cRealtime
            if options.ww_deps && !options.reads_apart =>
        {
            Some(
                "allowed: Kafka's transactions do not isolate writes, so cycles with write-write \
                 dependencies are legal",
            )
        }
        Kind::PollSkip | Kind::NonmonotonicPoll if options.via == Via::Subscribe => {
            Some("allowed: a rebalance may move a subscribed reader between its polls")
        }
        _ => None,
    }
}

/// Runs all checks on a history that has ended.
pub(super) fn report(mut checker: OperationChecker, names: &Names) -> OperationReport {
    checker.resolve_indeterminate();
    let orders = orders(&checker.logs);
    let processes = checker.processes.len();
    let kept_max = checker.options.findings_max;
    let mut walked = walk(&mut checker.logs, &checker.table, &orders, processes, kept_max);
    let graph = Graph::new(&checker.logs, &checker.table, &orders, processes, checker.epoch);
    let mut found_cycles = all_cycles(&graph, &checker.options);
    let polls_min = checker.options.stuck_polls_min;
    let found_stuck = match checker.cut {
        Some(_) => Vec::new(),
        None => find_stuck(&checker.logs, &checker.table, &orders, &walked, polls_min),
    };
    let counts = counts(&checker.logs, checker.polled);
    let not_understood = checker.left_out.report(names);
    let no_answer = match &not_understood {
        Some(left_out) => Some(left_out.because()),
        None if has_no_evidence(&checker, &counts) => {
            Some("nothing was acknowledged and nothing was read".to_owned())
        }
        None => None,
    };
    let no_answer = no_answer.as_deref();
    let mut builder = FindingBuilder::new(&checker, &orders, names);
    let mut checks = Vec::new();
    for kind in KINDS {
        let answer = match kind {
            Kind::LostWrite => builder.lost(),
            Kind::Unseen => builder.unseen(),
            Kind::Duplicate => builder.duplicates(),
            Kind::InconsistentOffsets => builder.inconsistent_offsets(),
            Kind::Phantom => builder.phantoms(),
            Kind::G1a => builder.bad_reads(kind, &walked.aborted),
            Kind::PrecommittedRead => builder.bad_reads(kind, &walked.precommitted),
            Kind::G0
            | Kind::G0Process
            | Kind::G0Realtime
            | Kind::G1c
            | Kind::G1cProcess
            | Kind::G1cRealtime => {
                let found = found_cycles.remove(&kind).unwrap_or_default();
                let findings = found.kept.iter().map(|cycle| builder.cycle(kind, cycle)).collect();
                Answer { count: found.count, findings, ..Answer::default() }
            }
            _ => builder.steps(kind, walked.take_steps(kind)),
        };
        checks.push(check(kind, answer, &checker, no_answer));
    }
    let findings = found_stuck.iter().take(kept_max).map(|stuck| builder.stuck(stuck)).collect();
    let answer = Answer { count: found_stuck.len() as u64, findings, ..Answer::default() };
    checks.push(check(Kind::Stuck, answer, &checker, no_answer));
    OperationReport {
        checks,
        counts,
        operations: checker.table.list.len() as u64,
        warnings: checker.warnings(),
        not_understood,
    }
}

fn has_no_evidence(checker: &OperationChecker, counts: &Counts) -> bool {
    match checker.options.is_part {
        true => checker.polled == 0 && checker.logs.list.iter().all(|log| log.rows.is_empty()),
        false => counts.ok == 0 && counts.polled == 0,
    }
}

/// Finds the cycles of each kind, in two searches if [`Options::reads_apart`] is set.
fn all_cycles(graph: &Graph<'_>, options: &Options) -> BTreeMap<Kind, Cycles> {
    let mut found = cycles(graph, options);
    if options.reads_apart {
        found.retain(|kind, _| !kind.has_reads());
        found.extend(cycles(graph, &Options { ww_deps: false, ..options.clone() }));
    }
    found
}

/// Gives an answer its verdict. `no_answer` is why the history proves neither that there are
/// anomalies of this kind nor that there are none.
fn check(kind: Kind, answer: Answer, checker: &OperationChecker, no_answer: Option<&str>) -> Check {
    let name = kind.as_str().to_owned();
    let is_proven = answer.count > 0 && PROVEN.contains(&kind);
    if !is_proven && let Some(because) = no_answer {
        let (verdict, because) = (CheckVerdict::Unknown, Some(because.to_owned()));
        return Check { name, verdict, count: 0, because, findings: Vec::new() };
    }
    let unknown = answer.unknown.or_else(|| why_reads_are_missing(kind, checker));
    let (verdict, because) = if answer.count == 0 {
        match unknown {
            // A truncated history is not searched for stuck readers, so 0 proves nothing.
            Some(because) if kind == Kind::Stuck => (CheckVerdict::Unknown, Some(because)),
            _ => (CheckVerdict::Valid, answer.note),
        }
    } else if let Some(because) = why_allowed(kind, &checker.options) {
        (CheckVerdict::Valid, Some(because.to_owned()))
    } else if unknown.is_some() {
        (CheckVerdict::Unknown, unknown)
    } else {
        (CheckVerdict::Invalid, answer.note)
    };
    Check { name, verdict, count: answer.count, because, findings: answer.findings }
}

/// Why the history may lack reads that this kind depends on.
fn why_reads_are_missing(kind: Kind, checker: &OperationChecker) -> Option<String> {
    match (kind, &checker.cut) {
        (Kind::Unseen | Kind::Stuck, Some(because)) => {
            Some(format!("the history is truncated: {because}"))
        }
        // Without a reader, no client could have seen the records.
        (Kind::Unseen, None) if checker.polled == 0 => Some("no poll returned any record".into()),
        _ => None,
    }
}

fn counts(logs: &Logs, polled: u64) -> Counts {
    let mut counts = Counts { polled, ..Counts::default() };
    for log in &logs.list {
        for main in log.mains() {
            let read = u64::from(log.is_polled(main));
            match log.send_state(main) {
                SendState::Unsent => continue,
                SendState::Fail => counts.fail += 1,
                SendState::Info => {
                    counts.info += 1;
                    counts.info_read += read;
                }
                SendState::Ok => {
                    counts.ok += 1;
                    counts.ok_read += read;
                }
            }
            counts.read += read;
        }
    }
    counts
}

impl OperationChecker {
    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let mut say = |count: u64, noun: &str, rest: &str| {
            if count > 0 {
                warnings.push(format!("the history contains {} {rest}", count_of(count, noun)));
            }
        };
        let irregularities = &self.irregularities;
        say(irregularities.repeated, "completion", "that only repeat an earlier one");
        say(irregularities.without_invocation, "completion", "without an invocation");
        say(irregularities.never_completed, "invocation", "without a completion, treated as :info");
        say(irregularities.negative_offsets, "offset", "below 0, treated as unknown");
        say(irregularities.sent_twice, "value", "sent more than once to the same key");
        if let Some(because) = &self.cut {
            warnings.push(format!("the history is truncated: {because}"));
        }
        warnings
    }
}

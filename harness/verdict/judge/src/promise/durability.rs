//! The promise of durability: decides for each lost record whether it had to survive the faults.

use crate::Inputs;
use crate::coverage::{Acknowledged, Coverage, acknowledged, coverage};
use crate::ruling::names_of;
use model::finding::{Finding, Kind};
use model::settings::Acks;
use model::text::{counted, number};
use model::verdict::{Promise, VerdictKind};
use std::collections::{BTreeMap, BTreeSet};

/// Lost records by whether they had to survive.
#[derive(Default)]
struct Losses {
    broken: u64,
    not_promised: u64,
    unknown: u64,
    /// By verdict, the reasons with the logs that they apply to.
    reasons: BTreeMap<VerdictKind, BTreeMap<String, BTreeSet<String>>>,
}

impl Losses {
    fn add(&mut self, log: String, count: u64, covered: Coverage) {
        let (verdict, why) = covered.ruling();
        let total = match verdict {
            VerdictKind::Broken => &mut self.broken,
            VerdictKind::Unknown => &mut self.unknown,
            VerdictKind::NotPromised | VerdictKind::Held => &mut self.not_promised,
        };
        *total += count;
        self.reasons.entry(verdict).or_default().entry(why).or_default().insert(log);
    }

    /// The first reasons for a verdict.
    fn why(&self, verdict: VerdictKind) -> String {
        let Some(reasons) = self.reasons.get(&verdict) else { return String::new() };
        let text = reasons.iter().take(2).map(|(why, logs)| {
            let names: Vec<&str> = logs.iter().take(3).map(String::as_str).collect();
            let more = logs.len().saturating_sub(names.len());
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            format!("{}{more}: {why}", names.join(", "))
        });
        let mut text = text.collect::<Vec<_>>().join("; ");
        if reasons.len() > 2 {
            text += &format!("; and {} more reasons", reasons.len() - 2);
        }
        text
    }
}

/// Whether the records of a finding had to survive.
fn coverage_of(finding: &Finding, inputs: &Inputs) -> Coverage {
    match (inputs.log(finding.log), acknowledged(finding, inputs)) {
        (Some(log), Some(sends)) => coverage(log, sends, inputs),
        _ => Coverage::Unknown("the history does not contain the producer's settings".into()),
    }
}

/// The verdict on each finding of `lost-write`, with its reason.
pub(crate) fn lost_writes(inputs: &Inputs) -> Vec<(VerdictKind, String)> {
    inputs.findings(Kind::LostWrite).map(|lost| coverage_of(lost, inputs).ruling()).collect()
}

fn judge_losses(inputs: &Inputs) -> Losses {
    let mut losses = Losses::default();
    let lost = inputs.findings(Kind::LostWrite);
    // `lost-write` already contains acknowledged records that were read and then lost.
    let read = inputs.findings(Kind::ReadThenLost);
    let read = read.filter(|finding| finding.outcome.as_deref() == Some("info"));
    for finding in lost.chain(read) {
        let name = format!("{}-{}", finding.topic, finding.log.partition);
        losses.add(name, finding.count, coverage_of(finding, inputs));
    }
    // The number of findings is limited, the counts are exact.
    let judged: u64 = inputs.findings(Kind::LostWrite).map(|finding| finding.count).sum();
    let total = inputs.count(Kind::LostWrite);
    if total > judged {
        let why = "there are more findings than can be judged one by one".to_string();
        losses.add("others".into(), total - judged, Coverage::Unknown(why));
    }
    losses
}

/// Judges the durability of acknowledged writes.
pub(crate) fn promise(inputs: &Inputs, promised: String) -> Promise {
    let losses = judge_losses(inputs);
    let counts = inputs.counts;
    let lost = losses.broken + losses.not_promised + losses.unknown;
    let unseen = inputs.count(Kind::Unseen);
    let (verdict, because, count) = if losses.broken > 0 {
        (VerdictKind::Broken, why_broken(&losses), losses.broken)
    } else if losses.unknown > 0 {
        let because = format!(
            "{} lost, and it is unknown whether {} had to survive. {}.",
            counted(losses.unknown, "record was", "records were"),
            pronoun(losses.unknown),
            losses.why(VerdictKind::Unknown)
        );
        (VerdictKind::Unknown, because, losses.unknown)
    } else if unseen > 0 {
        let because = format!(
            "{} never read, and the final reads are incomplete: {} may be lost or late.",
            counted(unseen, "acknowledged record was", "acknowledged records were"),
            if unseen == 1 { "the record" } else { "the records" }
        );
        (VerdictKind::Unknown, because, unseen)
    } else if let Some(because) = inputs.why_check_missing(&[Kind::LostWrite, Kind::ReadThenLost]) {
        (VerdictKind::Unknown, because, counts.ok_undecided)
    } else if counts.ok_undecided > 0 {
        let because = format!(
            "{} lost that did not have to survive. {} missing, \
             and may be lost, or removed by retention, compaction or request.",
            counted(lost, "record was", "records were"),
            counted(counts.ok_undecided, "more is", "more are")
        );
        (VerdictKind::Unknown, because, counts.ok_undecided)
    } else {
        let (verdict, because) = nothing_broken(inputs, &losses, lost);
        (verdict, because, lost + counts.unacknowledged_missing)
    };
    let checks = names_of(&[Kind::LostWrite, Kind::Unseen, Kind::ReadThenLost]);
    Promise { name: "durability".into(), verdict, promised, because, count, checks }
}

fn why_broken(losses: &Losses) -> String {
    let mut because = format!(
        "{} lost, although {} had to survive. {}.",
        counted(losses.broken, "record was", "records were"),
        pronoun(losses.broken),
        losses.why(VerdictKind::Broken)
    );
    if losses.not_promised > 0 {
        let more = counted(losses.not_promised, "more was", "more were");
        because += &format!(" {more} lost that did not have to survive.");
    }
    if losses.unknown > 0 {
        because += &format!(
            " {} lost, and it is unknown whether {} had to survive.",
            counted(losses.unknown, "more was", "more were"),
            pronoun(losses.unknown)
        );
    }
    because
}

/// The word for this number of records.
fn pronoun(count: u64) -> &'static str {
    if count == 1 { "it" } else { "they" }
}

/// The verdict if no lost record had to survive.
fn nothing_broken(inputs: &Inputs, losses: &Losses, lost: u64) -> (VerdictKind, String) {
    let counts = inputs.counts;
    if lost > 0 {
        let acknowledged = inputs.count(Kind::LostWrite);
        let mut records = counted(acknowledged, "acknowledged record", "acknowledged records");
        let read = lost.saturating_sub(acknowledged);
        if read > 0 {
            let others = counted(read, "indeterminate one", "indeterminate ones");
            records += &format!(" and {others} that had been read");
        }
        let outcome = match lost {
            1 => "was lost, and it did not have to survive",
            _ => "were lost, and none of them had to survive",
        };
        let because = format!("{records} {outcome}. {}.", losses.why(VerdictKind::NotPromised));
        return (VerdictKind::NotPromised, because);
    }
    let uncovered = uncovered_logs(inputs);
    if counts.unacknowledged > 0 && counts.ok == 0 {
        let accounted = counts.unacknowledged_read + counts.unacknowledged_missing;
        let removed = match counts.unacknowledged.saturating_sub(accounted) {
            0 => String::new(),
            more => format!(
                ", apart from {} that may be lost, or removed by retention, compaction or request",
                number(more)
            ),
        };
        let because = format!(
            "acks=0 promises nothing; {} of {} records sent are missing{removed}.",
            number(counts.unacknowledged_missing),
            number(counts.unacknowledged)
        );
        return (VerdictKind::NotPromised, because);
    }
    if uncovered.not_promised > 0 {
        let because = format!(
            "No acknowledged record was lost, but the promise did not cover all faults. {}.",
            uncovered.why(VerdictKind::NotPromised)
        );
        return (VerdictKind::NotPromised, because);
    }
    let all = match (counts.ok, counts.ok_removed) {
        (0, _) => "No record was acknowledged, so none was lost.".to_string(),
        (ok, 0) => format!("All {} acknowledged records were read back.", number(ok)),
        (ok, removed) => format!(
            "All {} acknowledged records were read back, except {} that were deleted on request, \
             or by retention or compaction.",
            number(ok),
            number(removed)
        ),
    };
    (VerdictKind::Held, all)
}

/// The logs whose records did not have to survive the faults, whether or not any was lost.
fn uncovered_logs(inputs: &Inputs) -> Losses {
    let producers = inputs.facts.producers.iter().filter(|producer| producer.ok > 0);
    let used_acks: BTreeSet<Acks> = producers.map(|producer| producer.settings.acks).collect();
    let mut uncovered = Losses::default();
    // A topic that was deleted on request promises nothing.
    for log in inputs.facts.logs.iter().filter(|log| !inputs.was_deleted(log.log)) {
        let name = format!("{}-{}", log.topic, log.log.partition);
        let Some(first_ms) = log.first_ok_ms else { continue };
        for &acks in &used_acks {
            let sends = Acknowledged { acks, first_ms, last_ms: first_ms };
            if let Coverage::NotCovered(why) = coverage(log, sends, inputs) {
                uncovered.add(name.clone(), 1, Coverage::NotCovered(why));
            }
        }
    }
    uncovered
}

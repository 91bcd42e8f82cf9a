//! The promises of a program, and the verdict on each.
//!
//! A promise is broken if a finding breaks it, and otherwise unknown if a part of the run was not
//! observed. Else it has the verdict of its worst finding, or holds if it has none. What the user
//! has not stated as a promise of the program is left out.

use crate::checks::Checked;
use crate::observed::Observed;
use crate::report::{Finding, Kind};
use model::text::counted;
use model::verdict::{Promise, VerdictKind};

pub(crate) fn all(observed: &Observed, checked: &Checked, findings: &[Finding]) -> Vec<Promise> {
    let setup = &observed.setup;
    let is_promised = |kind: &Kind| match kind {
        Kind::Lost => !setup.delivery.allows_losses(),
        Kind::Duplicate => !setup.delivery.allows_duplicates(),
        Kind::Reordered => setup.is_ordered,
        Kind::Stuck => true,
    };
    let promise = |kind| promise(kind, observed, checked, findings);
    Kind::ALL.into_iter().filter(is_promised).map(promise).collect()
}

/// `findings` are sorted, with the worst verdict first.
fn promise(kind: Kind, observed: &Observed, checked: &Checked, findings: &[Finding]) -> Promise {
    let own = Vec::from_iter(findings.iter().filter(|finding| finding.kind == kind));
    let worst = own.first();
    let worst_verdict = worst.map(|finding| finding.verdict);
    let equally_bad = own.iter().filter(|finding| Some(finding.verdict) == worst_verdict);
    let count = equally_bad.map(|finding| finding.count).sum();
    let (verdict, because) = match (worst, why_unknown(kind, observed, checked)) {
        (Some(worst), _) if worst.verdict == VerdictKind::Broken => {
            (worst.verdict, describe_findings(kind, count, observed))
        }
        (_, Some(why)) => (VerdictKind::Unknown, why),
        (Some(worst), None) => {
            let excuse = worst.excuse.as_deref().unwrap_or_default();
            (worst.verdict, format!("{}, but {excuse}", describe_findings(kind, count, observed)))
        }
        (None, None) => (VerdictKind::Held, why_held(kind, observed, checked)),
    };
    Promise {
        name: kind.promise().into(),
        verdict,
        promised: promised(kind).into(),
        because,
        count,
        checks: vec![kind.as_str().into()],
    }
}

fn why_unknown(kind: Kind, observed: &Observed, checked: &Checked) -> Option<String> {
    if let Some(why) = observed.why_incomplete() {
        return Some(why);
    }
    let has_waiting = checked.anomalies.iter().any(|anomaly| anomaly.kind == Kind::Stuck);
    match kind {
        _ if checked.delivered == 0 => Some("no record has reached the outputs".into()),
        Kind::Lost if has_waiting => Some("the program is stuck, and may still deliver".into()),
        Kind::Reordered if checked.ordered_pairs == 0 => Some("no key has two records".into()),
        Kind::Reordered => checked.order_unknown.clone(),
        Kind::Lost => checked.delivery_unknown.clone(),
        Kind::Duplicate => checked.duplicates_unknown.clone(),
        Kind::Stuck => None,
    }
}

fn promised(kind: Kind) -> &'static str {
    match kind {
        Kind::Lost => "each accepted record reaches every output, or the dead-letter topic",
        Kind::Stuck => {
            "the program resumes after each fault, with no help but restarts after exits"
        }
        Kind::Duplicate => "no record is in an output more often than in the input",
        Kind::Reordered => "the records of a key first appear in an output in their input's order",
    }
}

fn describe_findings(kind: Kind, count: u64, observed: &Observed) -> String {
    let records = counted(count, "record is", "records are");
    let patience_s = observed.setup.patience_ms / 1000;
    match kind {
        Kind::Lost => format!("{records} lost"),
        Kind::Stuck if count == 0 => format!("the program did not resume within {patience_s} s"),
        Kind::Stuck => format!("{records} still waiting after {patience_s} s without progress"),
        Kind::Duplicate => {
            format!("the outputs have {}", counted(count, "duplicate", "duplicates"))
        }
        Kind::Reordered => format!("{records} out of order"),
    }
}

fn why_held(kind: Kind, observed: &Observed, checked: &Checked) -> String {
    let records = |count| counted(count, "record", "records");
    match kind {
        Kind::Lost => format!("no loss in {}", records(observed.due().count() as u64)),
        Kind::Stuck => {
            "records of all keys arrived after the last fault, and after the load".into()
        }
        Kind::Duplicate => format!("no duplicate in {}", records(checked.delivered)),
        Kind::Reordered => {
            format!("no inversion in {}", counted(checked.ordered_pairs, "pair", "pairs"))
        }
    }
}

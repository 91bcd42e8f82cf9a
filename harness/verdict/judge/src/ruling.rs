//! Turns findings into the verdict on a promise, by a ruling on each of them.

use crate::Inputs;
use crate::coverage::{Coverage, coverage_of_all};
use model::fault::Destroys;
use model::finding::{Finding, Kind};
use model::settings::DurabilityModel;
use model::text::number;
use model::verdict::{Promise, VerdictKind};

/// What a finding means for a promise. The texts are reasons.
pub(crate) enum Ruling {
    Broken,
    NotCovered(String),
    Unknown(String),
}

impl From<Coverage> for Ruling {
    /// The ruling on a finding that lost records explain: it follows the ruling on their loss.
    fn from(coverage: Coverage) -> Ruling {
        match coverage {
            Coverage::Covered(_) => Ruling::Broken,
            Coverage::NotCovered(why) => Ruling::NotCovered(why),
            Coverage::Unknown(why) => Ruling::Unknown(why),
        }
    }
}

/// Judges a promise by all findings of these kinds.
pub(crate) fn judge_findings(
    name: &str,
    promised: &str,
    kinds: &[Kind],
    inputs: &Inputs,
    rule: impl Fn(&Finding) -> Ruling,
) -> Promise {
    let mut ruled = 0;
    // The first reason for each kind of ruling.
    let (mut example, mut not_covered, mut unknown) = (None, None, None);
    for finding in kinds.iter().flat_map(|kind| inputs.findings(*kind)) {
        ruled += finding.count;
        match rule(finding) {
            Ruling::Broken => {
                example.get_or_insert(&finding.because);
            }
            Ruling::NotCovered(why) => {
                not_covered.get_or_insert(why);
            }
            Ruling::Unknown(why) => {
                unknown.get_or_insert(why);
            }
        }
    }
    let count: u64 = kinds.iter().map(|kind| inputs.count(*kind)).sum();
    let found = || {
        let each = kinds.iter().filter(|kind| inputs.count(**kind) > 0);
        let each = each.map(|kind| format!("{} {}", number(inputs.count(*kind)), kind.as_str()));
        each.collect::<Vec<_>>().join(", ")
    };
    let (verdict, because) = if let Some(example) = example {
        (VerdictKind::Broken, format!("Found {}. {example}", found()))
    } else if let Some(why) = unknown {
        let found = found();
        (
            VerdictKind::Unknown,
            format!("Found {found}, which may or may not break the promise: {why}."),
        )
    } else if count > ruled {
        (VerdictKind::Unknown, format!("Found {}, more than can be judged one by one.", found()))
    } else if let Some(because) = inputs.why_check_missing(kinds) {
        (VerdictKind::Unknown, because)
    } else if let Some(why) = not_covered {
        (
            VerdictKind::NotPromised,
            format!("Found {}, which the promise does not cover: {why}.", found()),
        )
    } else {
        (VerdictKind::Held, none_of(kinds))
    };
    let checks = names_of(kinds);
    Promise { name: name.into(), verdict, promised: promised.into(), because, count, checks }
}

pub(crate) fn names_of(kinds: &[Kind]) -> Vec<String> {
    kinds.iter().map(|kind| kind.as_str().to_owned()).collect()
}

/// The reason of a promise that held, such as `No corrupted or phantom records.`
fn none_of(kinds: &[Kind]) -> String {
    // The names of the other kinds are nouns.
    let describes_records = |kind: &Kind| {
        matches!(
            kind,
            Kind::Corrupted
                | Kind::Phantom
                | Kind::Resurrected
                | Kind::Duplicate
                | Kind::Reordered
                | Kind::Skipped
                | Kind::Repeated
        )
    };
    let what = if kinds.iter().all(describes_records) { "records" } else { "findings" };
    let names: Vec<&str> = kinds.iter().map(|kind| kind.as_str()).collect();
    match names.as_slice() {
        [] => "No findings.".to_string(),
        [name] => format!("No {name} {what}."),
        [first @ .., last] => format!("No {} or {last} {what}.", first.join(", ")),
    }
}

/// Broken, unless the log's durability promise was lifted, or may have been.
pub(crate) fn broken_unless_lifted(finding: &Finding, inputs: &Inputs) -> Ruling {
    let log = inputs.log(finding.log);
    log.map_or(Ruling::Broken, |log| coverage_of_all(log, inputs).into())
}

/// Unknown, if faults may have destroyed a group's state. It is stored in internal topics, whose
/// replicas are not observed. `what` names that state in the reason.
pub(crate) fn unknown_if_destroyed(what: &str, inputs: &Inputs) -> Option<Ruling> {
    // A fault that was not confirmed may have taken effect.
    let mut injected = inputs.faults.iter().filter(|fault| fault.asked_ms.is_some());
    let destroys_copies = |destroys| match inputs.durability {
        DurabilityModel::Isr => destroys != Destroys::Nothing,
        DurabilityModel::Majority => matches!(destroys, Destroys::Disk | Destroys::Newer),
        DurabilityModel::SharedStorage => false,
    };
    injected.any(|fault| destroys_copies(fault.destroys)).then(|| {
        Ruling::Unknown(format!(
            "faults destroyed copies, and it is not recorded whether they contained the group's \
             {what}"
        ))
    })
}

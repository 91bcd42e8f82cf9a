//! The answer of a run in three lines: whether records were lost, why, and what to change. Page,
//! terminal and Markdown show the same one.

mod mirror;
mod program;

use crate::count::Count;
use crate::facts::Facts;
use crate::formatting::{counted, grouped};
use crate::incident::{Incident, Prevention};
use model::obligation::Claim;
use model::verdict::{Failovers, Promise, Verdict, VerdictKind};

const REPEAT: &str =
    "This run does not show whether the settings are safe. Remove the cause above, and repeat it.";
const DO_NOT_RELY: &str =
    "Do not rely on this result: with these settings, the same faults can lose records.";
const NO_FAILOVER: &str = "This run does not show whether the settings survive the failure of a \
                           leader. The plan `smoke` tests that, and `highwater audit` predicts it.";

pub(crate) struct Answer {
    pub has_losses: bool,
    pub headline: String,
    pub why: String,
    pub change: Prevention,
    /// What the verdict means for the lost records, or its reason if they do not decide it. Empty
    /// without losses.
    pub promise: String,
}

impl Answer {
    pub fn new(facts: &Facts, incidents: &[Incident]) -> Answer {
        if let Some(mirror) = &facts.mirror {
            return mirror::answer(facts, mirror, incidents);
        }
        if let Some(report) = &facts.program {
            return program::answer(facts, report, incidents);
        }
        let verdict = &facts.verdict;
        let headline = headline(verdict);
        let losses: Vec<&Incident> =
            incidents.iter().filter(|incident| incident.lost > 0).collect();
        let Some((worst, others)) = losses.split_first() else {
            let (why, change) = without_losses(facts, incidents.first());
            return Answer { has_losses: false, headline, why, change, promise: String::new() };
        };
        let (mut why, mut change) = (worst.why.clone(), worst.prevention.clone());
        if !others.is_empty() {
            let lost: u64 = others.iter().map(|other| other.lost).sum();
            let others = counted(others.len() as u64, "other incident", "other incidents");
            why += &format!(" {others} lost {} of the records.", grouped(lost));
        }
        if !change.properties.is_empty() {
            for (property, place) in others.iter().flat_map(|other| &other.prevention.properties) {
                change.set(property, place);
            }
        }
        let promise = match (verdict.verdict, worst.verdict) {
            (VerdictKind::NotPromised, _) => "These settings allow this loss.".into(),
            (VerdictKind::Broken, VerdictKind::Broken) if others.is_empty() => {
                "With these settings the records had to survive.".into()
            }
            _ => verdict.because.clone(),
        };
        Answer { has_losses: true, headline, why, change, promise }
    }
}

fn headline(verdict: &Verdict) -> String {
    let counts = &verdict.counts;
    let all = grouped(counts.ok + counts.unacknowledged);
    let records = match (counts.ok, counts.unacknowledged) {
        (0, 0) => return "No record was acknowledged.".into(),
        (_, 0) => format!("{all} acknowledged records"),
        (0, _) => format!("{all} records sent with acks=0"),
        _ => format!("{all} records that producers reported as written"),
    };
    let were = |lost| if lost == 1 { "was" } else { "were" };
    match Count::lost(verdict) {
        Count::Known(0) if verdict.verdict == VerdictKind::Broken => {
            format!("None of {records} was lost, but a promise was broken.")
        }
        Count::Known(0) if verdict.verdict == VerdictKind::Unknown => {
            format!("None of {records} was lost, but the run is not conclusive.")
        }
        Count::Known(0) => format!("None of {records} was lost."),
        Count::Known(lost) => format!("{} of {records} {} lost.", grouped(lost), were(lost)),
        Count::AtLeast(lost) => {
            format!("At least {} of {records} {} lost.", grouped(lost), were(lost))
        }
        Count::Unknown => format!("It is unknown whether any of {records} were lost."),
    }
}

fn without_losses(facts: &Facts, worst: Option<&Incident>) -> (String, Prevention) {
    let verdict = &facts.verdict;
    let mut why = verdict.because.clone();
    if verdict.verdict == VerdictKind::Held {
        why += &format!(" {}", replaced(&verdict.failovers));
    }
    // A partition that waits for an operator explains why records could not be read.
    if let Some(liveness) = excused_outage(verdict) {
        why += &format!(" {}", liveness.because);
    }
    let change = match (verdict.verdict, worst) {
        (VerdictKind::Broken, _) => Prevention::none_at_fault(facts),
        (VerdictKind::Unknown, _) => Prevention::note(REPEAT),
        (_, Some(incident)) => {
            why += &format!(" {}", incident.why);
            incident.prevention.clone()
        }
        (VerdictKind::NotPromised, None) => Prevention::note(DO_NOT_RELY),
        (VerdictKind::Held, None) if !verdict.weaker_defaults.is_empty() => Prevention::note(
            "Test the cluster's defaults too, if your topics have them: they are weaker.",
        ),
        (VerdictKind::Held, None) if is_watch(verdict) => Prevention::note(format!(
            "Nothing for durability: the settings kept their promise through {}.",
            counted(verdict.injections, "observed event", "observed events")
        )),
        (VerdictKind::Held, None) if lacks_failover(verdict) => Prevention::note(NO_FAILOVER),
        (VerdictKind::Held, None) => Prevention::note(format!(
            "Nothing for durability: the settings kept their promise through {}.",
            counted(verdict.injections, "confirmed fault", "confirmed faults")
        )),
    };
    (why, change)
}

pub(crate) fn is_watch(verdict: &Verdict) -> bool {
    verdict.obligations.iter().any(|obligation| obligation.claim == Claim::EventDuringWrites)
}

fn lacks_failover(verdict: &Verdict) -> bool {
    verdict.failovers.iter().all(|kind| kind.leaders == 0)
}

/// `The cluster replaced 3 leaders (kill 2, stall 1) and no controller.`
pub(crate) fn replaced(failovers: &[Failovers]) -> String {
    if failovers.is_empty() {
        return "No failure of a broker or controller was tested.".into();
    }
    let phrase = |role: &str, count: fn(&Failovers) -> u64| {
        let kinds = failovers.iter().filter(|kind| count(kind) > 0);
        let kinds = Vec::from_iter(kinds.map(|kind| format!("{} {}", kind.fault, count(kind))));
        match failovers.iter().map(count).sum() {
            0 => format!("no {role}"),
            all => format!("{} ({})", counted(all, role, &format!("{role}s")), kinds.join(", ")),
        }
    };
    format!(
        "The cluster replaced {} and {}.",
        phrase("leader", |kind| kind.leaders),
        phrase("controller", |kind| kind.controllers)
    )
}

/// The promise of liveness, if the faults excuse that a partition or a node did not recover. No
/// incident shows that.
pub(crate) fn excused_outage(verdict: &Verdict) -> Option<&Promise> {
    verdict
        .promises
        .iter()
        .find(|promise| promise.name == "liveness" && promise.verdict == VerdictKind::NotPromised)
}

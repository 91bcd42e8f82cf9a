//! Lists what a run has to show, and looks for the evidence of each item.
//!
//! The list follows from the plan; the records can only add to it. An obligation stays open unless
//! its rule finds evidence or a waiver, and an open one makes its promise unknown.

pub(crate) mod faults;
mod partitions;
pub(crate) mod run;
mod workload;

use crate::Inputs;
use crate::text::capitalized;
use model::obligation::{Claim, Obligation, Status};
use model::verdict::{Promise, VerdictKind};

/// The name of the promise that a run tested something. Its verdict is `held` or `unknown`.
pub const REAL_TEST: &str = "real-test";

/// All obligations of the run. The likely causes of an open one come before their consequences.
pub(crate) fn all(inputs: &Inputs) -> Vec<Obligation> {
    let mut all = vec![run_obligation(Claim::RunComplete, run::complete(inputs))];
    all.extend(run::nodes(inputs));
    all.extend(faults::all(inputs));
    all.push(run_obligation(Claim::WritesAcknowledged, run::writes(inputs)));
    all.push(run_obligation(Claim::ClientsKnown, run::clients(inputs)));
    all.push(match inputs.expected.planned.is_watch {
        true => run_obligation(Claim::EventDuringWrites, faults::event_during_writes(inputs)),
        false => run_obligation(Claim::FaultDuringWrites, faults::during_writes(inputs)),
    });
    all.push(run_obligation(Claim::HealthyBaseline, run::baseline(inputs)));
    all.extend(partitions::all(inputs));
    all.extend(workload::all(inputs));
    all
}

fn run_obligation(claim: Claim, status: Status) -> Obligation {
    Obligation { claim, subject: String::new(), status }
}

/// The status of an obligation: met if there is evidence, or else open. `gap` says what is missing.
fn shown_by(evidence: Option<String>, gap: impl Into<String>) -> Status {
    evidence.map_or_else(|| Status::Open(gap.into()), Status::Met)
}

/// The name of the promise that cannot hold without this claim.
pub(crate) fn promise_of(claim: Claim) -> &'static str {
    match claim {
        Claim::RunComplete
        | Claim::NodeAvailable
        | Claim::FaultComplete
        | Claim::Failover
        | Claim::WritesAcknowledged
        | Claim::ClientsKnown
        | Claim::FaultDuringWrites
        | Claim::EventDuringWrites
        | Claim::FaultDuringInput
        | Claim::WritesResume
        | Claim::CommitsResume
        | Claim::HealthyBaseline
        | Claim::PartitionObserved => REAL_TEST,
        Claim::ReplicasCompared => "replicas",
        Claim::TransactionsChecked => "atomicity",
        Claim::TransactionAborted => "isolation",
        Claim::GroupChecked => "processing",
        Claim::ShareGroupChecked => "delivery",
        Claim::RemoteTierRead => "remote-reads",
        Claim::SearchAnswered => "search",
    }
}

/// Makes each promise with an open obligation unknown, unless it is broken. If that promise is not
/// in the list, it is added.
pub(crate) fn apply(obligations: &[Obligation], promises: &mut Vec<Promise>) {
    for open in obligations.iter().filter(|obligation| obligation.gap().is_some()) {
        let name = promise_of(open.claim);
        let position = promises.iter().position(|promise| promise.name == name);
        let keeps_its_verdict =
            |at: usize| matches!(promises[at].verdict, VerdictKind::Broken | VerdictKind::Unknown);
        if position.is_some_and(keeps_its_verdict) {
            continue;
        }
        let gaps = gaps(obligations.iter().filter(|other| promise_of(other.claim) == name));
        let (verdict, because) = (VerdictKind::Unknown, capitalized(&gaps.join("; ")) + ".");
        match position {
            Some(at) => (promises[at].verdict, promises[at].because) = (verdict, because),
            None => promises.push(Promise {
                name: name.into(),
                verdict,
                promised: "the plan asks for this check".into(),
                because,
                count: 0,
                checks: Vec::new(),
            }),
        }
    }
}

/// The open obligations of one claim.
struct OpenClaim<'a> {
    claim: Claim,
    first_gap: &'a str,
    further_gaps: usize,
}

/// Says what is missing, with one text for each claim that has open obligations.
pub(crate) fn gaps<'a>(obligations: impl Iterator<Item = &'a Obligation>) -> Vec<String> {
    let mut claims: Vec<OpenClaim<'a>> = Vec::new();
    for obligation in obligations {
        let Some(first_gap) = obligation.gap() else { continue };
        match claims.iter_mut().find(|open| open.claim == obligation.claim) {
            Some(open) => open.further_gaps += 1,
            None => claims.push(OpenClaim { claim: obligation.claim, first_gap, further_gaps: 0 }),
        }
    }
    // If the run is incomplete, or no write was ever acknowledged, it is only a consequence that
    // writes and commits did not resume. The texts name the cause alone.
    let had_no_chance_to_resume = claims
        .iter()
        .any(|open| matches!(open.claim, Claim::RunComplete | Claim::WritesAcknowledged));
    if had_no_chance_to_resume {
        claims.retain(|open| !matches!(open.claim, Claim::WritesResume | Claim::CommitsResume));
    }
    let texts = claims.iter().map(|open| match open.further_gaps {
        0 => open.first_gap.to_string(),
        more => format!("{} (and {more} more)", open.first_gap),
    });
    texts.collect()
}

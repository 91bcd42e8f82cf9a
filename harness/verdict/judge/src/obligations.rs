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

pub const REAL_TEST: &str = "real-test";

/// The likely causes come before their consequences.
pub(crate) fn all(inputs: &Inputs) -> Vec<Obligation> {
    let mut all = vec![of_run(Claim::RunComplete, run::complete(inputs))];
    all.extend(run::nodes(inputs));
    all.extend(faults::all(inputs));
    all.push(of_run(Claim::WritesAcknowledged, run::writes(inputs)));
    all.push(of_run(Claim::ClientsKnown, run::clients(inputs)));
    all.push(match inputs.expected.planned.is_watch {
        true => of_run(Claim::EventDuringWrites, faults::event_during_writes(inputs)),
        false => of_run(Claim::FaultDuringWrites, faults::during_writes(inputs)),
    });
    all.push(of_run(Claim::HealthyBaseline, run::baseline(inputs)));
    all.extend(partitions::all(inputs));
    all.extend(workload::all(inputs));
    all
}

fn of_run(claim: Claim, status: Status) -> Obligation {
    Obligation { claim, subject: String::new(), status }
}

/// Met with this evidence, or else open.
fn shown_by(evidence: Option<String>, gap: impl Into<String>) -> Status {
    evidence.map_or_else(|| Status::Open(gap.into()), Status::Met)
}

/// The promise that cannot hold without it.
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

/// Makes each promise with an open obligation unknown, unless it is broken. Adds a missing one.
pub(crate) fn apply(obligations: &[Obligation], promises: &mut Vec<Promise>) {
    for open in obligations.iter().filter(|obligation| obligation.gap().is_some()) {
        let name = promise_of(open.claim);
        let position = promises.iter().position(|promise| promise.name == name);
        let is_decided =
            |at: usize| matches!(promises[at].verdict, VerdictKind::Broken | VerdictKind::Unknown);
        if position.is_some_and(is_decided) {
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

/// One text for each claim with open obligations.
pub(crate) fn gaps<'a>(obligations: impl Iterator<Item = &'a Obligation>) -> Vec<String> {
    let mut first: Vec<(Claim, &str, usize)> = Vec::new();
    for (claim, gap) in obligations.filter_map(|open| Some((open.claim, open.gap()?))) {
        match first.iter_mut().find(|(known, ..)| *known == claim) {
            Some((.., more)) => *more += 1,
            None => first.push((claim, gap, 0)),
        }
    }
    // The load of a run that has ended early did not wait for the cluster.
    if first
        .iter()
        .any(|(claim, ..)| matches!(claim, Claim::RunComplete | Claim::WritesAcknowledged))
    {
        first.retain(|(claim, ..)| !matches!(claim, Claim::WritesResume | Claim::CommitsResume));
    }
    let text = |(_, gap, more): (Claim, &str, usize)| match more {
        0 => gap.to_string(),
        more => format!("{gap} (and {more} more)"),
    };
    first.into_iter().map(text).collect()
}

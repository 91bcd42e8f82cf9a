//! The obligations of the run as a whole, and of its nodes.

use super::shown_by;
use crate::Inputs;
use crate::absent::ruling;
use crate::ruling::Ruling;
use model::history::Phase;
use model::obligation::{Claim, Obligation, Status};
use model::text::number;
use std::collections::BTreeSet;

/// The smallest share of sends in the baseline that must be acknowledged in time.
pub const BASELINE_MIN: f64 = 0.999;

/// Whether the run reached its final reads, and its files are complete.
pub(super) fn complete(inputs: &Inputs) -> Status {
    let mut gaps = Vec::from_iter(inputs.driver_failures.first().cloned());
    gaps.extend(inputs.interrupted.map(|why| format!("the run ended early: {why}")));
    gaps.extend(inputs.facts.cut.as_ref().map(|why| format!("the history is truncated: {why}")));
    if gaps.is_empty() {
        gaps.extend(contradiction(inputs).map(|what| format!("{what}; repeat the run")));
    }
    if !gaps.is_empty() {
        return Status::Open(gaps.join("; "));
    }
    let read = inputs.facts.phases.iter().find(|(_, phase)| *phase == Phase::FinalReads);
    let evidence = read.map(|(at_ms, _)| format!("the final reads began at {at_ms} ms"));
    shown_by(evidence, "the history ends before the final reads")
}

/// How the run's files contradict each other, if they do.
fn contradiction(inputs: &Inputs) -> Option<&'static str> {
    let created = inputs.topic_settings().next().map_or(0, |first| first.partitions);
    let last_event_ms = inputs.facts.last_event_ms;
    let mut cleared_ms = inputs.faults.iter().filter_map(|fault| fault.cleared_ms);
    if inputs.cluster.len() < inputs.expected.observations {
        Some("cluster.jsonl is truncated")
    } else if cleared_ms.any(|at_ms| at_ms > last_event_ms) {
        Some("a fault in faults.jsonl ends after the history")
    } else if (1..created).contains(&inputs.expected.partitions) {
        Some("the history has more partitions than run.json")
    } else {
        None
    }
}

fn write_count(inputs: &Inputs) -> u64 {
    inputs.facts.logs.iter().map(|log| log.ok + log.unacknowledged).sum()
}

/// Whether the history has the settings of every client that wrote or read.
pub(super) fn clients(inputs: &Inputs) -> Status {
    let producers = &inputs.facts.producers;
    let known_writes: u64 =
        producers.iter().map(|producer| producer.ok + producer.unacknowledged).sum();
    let is_known = known_writes >= write_count(inputs) && !inputs.facts.has_unknown_reader;
    let evidence =
        is_known.then(|| "every write and read is of a client with known settings".into());
    shown_by(evidence, "the history lacks the settings of a client; repeat the run")
}

pub(super) fn writes(inputs: &Inputs) -> Status {
    let count = write_count(inputs);
    shown_by((count > 0).then(|| format!("{} writes", number(count))), "no write was acknowledged")
}

pub(super) fn baseline(inputs: &Inputs) -> Status {
    let Some(share) = inputs.baseline else {
        return Status::Open("there was no baseline before the first fault".into());
    };
    let in_time = format!("{:.2} % of the sends were acknowledged in time", share * 100.0);
    if share >= BASELINE_MIN {
        Status::Met(in_time)
    } else if share.is_nan() {
        Status::Open(
            "no send of the baseline was answered before the first fault: \
             the cluster was not warm yet (increase `time.warm_up`), or is too slow for this load"
                .into(),
        )
    } else {
        Status::Open(format!("before the first fault only {in_time}, below 99.9 %"))
    }
}

/// The obligation to be available after healing, for each broker, and for each other node that has
/// failed.
pub(super) fn nodes(inputs: &Inputs) -> Vec<Obligation> {
    let (liveness, claim) = (inputs.liveness, Claim::NodeAvailable);
    let mut names = BTreeSet::from_iter(inputs.brokers.keys().chain(liveness.failed_nodes.keys()));
    names.extend(liveness.absent.iter().map(|absent| &absent.node));
    let mut all = Vec::new();
    for name in names {
        all.push(Obligation { claim, subject: name.clone(), status: node(name, inputs) });
    }
    if let Some(why) = &liveness.unrecovered_others {
        let gap = format!("highwater did not see a complete recovery: {why}");
        all.push(super::run_obligation(claim, Status::Open(gap)));
    }
    all
}

fn node(name: &str, inputs: &Inputs) -> Status {
    let liveness = inputs.liveness;
    if let Some(absent) = liveness.absent.iter().find(|absent| absent.node == name) {
        return match ruling(absent, inputs) {
            Ruling::Broken => Status::Waived("it did not return, which `liveness` judges".into()),
            Ruling::NotCovered(_) | Ruling::Unknown(_) => {
                Status::Open(format!("{name} did not return ({})", absent.state))
            }
        };
    }
    if let Some(failure) = liveness.failed_nodes.get(name) {
        return Status::Open(failure.clone());
    }
    let evidence = liveness.measured.then(|| "it was checked after healing".into());
    shown_by(evidence, format!("the recovery of {name} was not checked"))
}

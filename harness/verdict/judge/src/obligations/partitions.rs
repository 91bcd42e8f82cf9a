//! The obligations of each partition of the plan, and of each further one that got sends.

use super::faults::last_fault_ms;
use super::shown_by;
use crate::Inputs;
use crate::text::seconds;
use crate::timeline::Timeline;
use model::facts::LogFacts;
use model::history::{LogRef, Phase, TOPIC};
use model::obligation::{Claim, Obligation, Status};
use std::collections::BTreeSet;

pub(super) fn all(inputs: &Inputs) -> Vec<Obligation> {
    let is_planned = |log: LogRef| log.topic == TOPIC && log.partition < inputs.expected.partitions;
    let mut all = Vec::from_iter(missing(inputs));
    for log in inputs.facts.logs.iter().filter(|log| !inputs.was_deleted(log.log)) {
        let subject = format!("{}-{}", log.topic, log.log.partition);
        let mut add =
            |claim, status| all.push(Obligation { claim, subject: subject.clone(), status });
        if is_planned(log.log) || !log.in_flight_ms.is_empty() {
            let what = format!("{subject} acknowledged no write");
            add(Claim::WritesResume, resumed(log.last_write_ms, &what, inputs));
        }
        if is_planned(log.log) {
            add(Claim::PartitionObserved, observed(log, &subject, inputs));
            add(Claim::ReplicasCompared, compared(log, &subject, inputs));
            if inputs.expected.planned.is_tiered {
                add(Claim::RemoteTierRead, read_remotely(log, &subject, inputs));
            }
        }
    }
    all
}

/// An open obligation for the first partition of the plan of which the history has no event.
fn missing(inputs: &Inputs) -> Option<Obligation> {
    let recorded = BTreeSet::from_iter(inputs.facts.logs.iter().map(|log| log.log));
    let mut planned =
        (0..inputs.expected.partitions).map(|partition| LogRef { topic: TOPIC, partition });
    let log = planned.find(|log| !recorded.contains(log))?;
    let subject = format!("partition {}", log.partition);
    let status = Status::Open(format!("the history has no write to {subject}"));
    Some(Obligation { claim: Claim::WritesResume, subject, status })
}

/// Whether the last success, at `last_ms`, came after the last fault and at the end of the load. If
/// not, the history does not show whether the client or the cluster is at fault, and `missing`
/// begins the sentence that says so.
pub(super) fn resumed(last_ms: Option<u64>, missing: &str, inputs: &Inputs) -> Status {
    let heal = inputs.facts.phases.iter().find(|(_, phase)| *phase == Phase::Heal);
    let load_end_ms = heal.map_or(inputs.facts.last_event_ms, |(at_ms, _)| *at_ms);
    let since_ms = last_fault_ms(inputs.faults, load_end_ms);
    let resumed_ms = last_ms.filter(|at_ms| *at_ms > since_ms);
    if let Some(at_ms) = resumed_ms.filter(|at_ms| *at_ms > inputs.expected.final_writes_from_ms) {
        return Status::Met(format!("at {at_ms} ms; the last fault ended at {since_ms} ms"));
    }
    if !inputs.liveness.never_recovered.is_empty() || !inputs.liveness.absent.is_empty() {
        return Status::Waived("the cluster did not recover, which `liveness` judges".into());
    }
    let length = seconds(load_end_ms.saturating_sub(resumed_ms.unwrap_or(since_ms)));
    let when = match resumed_ms {
        Some(_) => format!("in the last {length} of the load"),
        None => format!("in the {length} after the last fault had ended"),
    };
    Status::Open(format!("{missing} {when}; see the clients' errors in the report"))
}

/// Whether the observer saw the partition's leader and ISR.
fn observed(log: &LogFacts, name: &str, inputs: &Inputs) -> Status {
    let first_ms = Timeline::new(log, inputs).states.first().map(|state| state.at_ms);
    let gap = format!("cluster.jsonl has no leader and no ISR of {name}");
    shown_by(first_ms.map(|at_ms| format!("since {at_ms} ms")), gap)
}

/// Whether the partition's replicas were compared.
fn compared(log: &LogFacts, name: &str, inputs: &Inputs) -> Status {
    let Some(report) = inputs.replicas else {
        let why = match inputs.interrupted {
            Some(_) => "the run ended early",
            None => "replicas.json is missing",
        };
        return Status::Open(format!("the replicas of {name} were not compared: {why}"));
    };
    if let Some((_, why)) = report.omitted.iter().find(|(omitted, _)| omitted == name) {
        return Status::Waived(why.clone());
    }
    let in_sync = Timeline::new(log, inputs).states.last().map_or(1, |state| state.isr.len());
    let entry = report.logs.iter().find(|entry| (entry.log, &entry.topic) == (log.log, &log.topic));
    let entry = entry.filter(|entry| {
        let has_enough_replicas = entry.nodes.len() >= in_sync.min(2);
        let has_plausible_end = entry.to != 0 || log.end == Some(0);
        entry.not_compared.is_none() && has_enough_replicas && has_plausible_end
    });
    let evidence = entry.map(|entry| format!("offsets {} to {}", entry.from, entry.to));
    shown_by(evidence, format!("the replicas of {name} were not compared"))
}

fn read_remotely(log: &LogFacts, name: &str, inputs: &Inputs) -> Status {
    let mut all = inputs.facts.tiers.iter().flat_map(|tiers| &tiers.logs);
    let read = all.find(|tiers| tiers.log == log.log && tiers.remote_records > 0);
    let gap = format!("no record of {name} was read from the remote tier; increase `time.run`");
    shown_by(read.map(|tiers| format!("{} records", tiers.remote_records)), gap)
}

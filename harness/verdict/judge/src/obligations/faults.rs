//! The obligations of each fault: it takes effect, causes its failover, and ends.

use super::shown_by;
use crate::overlap::overlap;
use crate::text::reason;
use crate::{Inputs, failovers};
use model::fault::{Destroys, FAILOVER, FaultRecord, FaultState};
use model::finding::Kind;
use model::obligation::{Claim, Obligation, Status};
use std::collections::BTreeSet;

/// When the last fault had ended; 0 without faults. For a fault whose node returned only after
/// `load_end_ms`, that is when its healing began.
pub fn last_fault_ms(faults: &[FaultRecord], load_end_ms: u64) -> u64 {
    let end_ms = |fault: &FaultRecord| {
        fault.cleared_ms.filter(|ms| *ms < load_end_ms).or(fault.healed_ms).or(fault.asked_ms)
    };
    faults.iter().filter_map(end_ms).max().unwrap_or(0)
}

pub(super) fn all(inputs: &Inputs) -> Vec<Obligation> {
    // Such a fault is left out: the obligation of its node says more.
    let is_of_absent_node = |fault: &FaultRecord| {
        fault.state == FaultState::NotReturned
            && inputs.liveness.absent.iter().any(|absent| fault.nodes.contains(&absent.node))
    };
    let mut faults = Vec::from_iter(inputs.faults.iter().filter(|fault| !is_of_absent_node(fault)));
    // The faults that were injected come first.
    faults.sort_by_key(|fault| fault.asked_ms.is_none());
    let mut all = Vec::from_iter(faults.into_iter().map(complete));
    let recorded = BTreeSet::from_iter(inputs.faults.iter().map(|fault| fault.id));
    if let Some(id) = (1..=inputs.expected.planned.faults).find(|id| !recorded.contains(id)) {
        let gap = format!("fault {id} of the plan is missing in faults.jsonl");
        all.push(fault_obligation(Claim::FaultComplete, id, Status::Open(gap)));
    }
    // Only a cleared fault needs a failover. For any other state, `complete` reports the fault.
    let needs_failover = |fault: &&FaultRecord| {
        fault.parameters.contains_key(FAILOVER) && fault.state == FaultState::Cleared
    };
    for fault in inputs.faults.iter().filter(needs_failover) {
        all.push(fault_obligation(Claim::Failover, fault.id, failover(fault, inputs)));
    }
    all
}

fn fault_obligation(claim: Claim, id: u32, status: Status) -> Obligation {
    Obligation { claim, subject: format!("fault {id}"), status }
}

/// The obligation that this fault took effect and ended.
pub(crate) fn complete(fault: &FaultRecord) -> Obligation {
    let open = |what: &str| {
        Status::Open(format!("fault {} ({}): {what}{}", fault.id, fault.name, reason(fault)))
    };
    let status = match (fault.state, fault.confirmed_ms.zip(fault.cleared_ms)) {
        (FaultState::Cleared, Some((confirmed_ms, cleared_ms))) => {
            Status::Met(format!("confirmed at {confirmed_ms} ms, cleared at {cleared_ms} ms"))
        }
        _ if fault.is_observed() => Status::Open(format!(
            "event {} ({} of {}) had not ended when the load stopped",
            fault.id,
            fault.name,
            fault.nodes.join(" ")
        )),
        _ if is_idle_step(fault) => Status::Waived("its recipe is tentative".into()),
        (FaultState::NotInjected, _) => open("not injected"),
        (FaultState::NotConfirmed | FaultState::Cleared, _) => open("not confirmed"),
        (FaultState::NotCleared | FaultState::NotReturned, _) => open("not cleared"),
        (FaultState::Planned, _) => open("not due before the end of the run"),
        (FaultState::Asked, _) => open("injected, but not confirmed before the end of the run"),
        (FaultState::Confirmed, _) => open("not healed before the end of the run"),
    };
    fault_obligation(Claim::FaultComplete, fault.id, status)
}

/// Whether this is a step of a tentative recipe that was skipped, or found nothing to act on and
/// was undone. It counts as no fault, unless it may have destroyed data, or had an unexpected
/// effect.
pub(crate) fn is_idle_step(fault: &FaultRecord) -> bool {
    // With several nodes, the step may have found something on another one.
    let has_found_nothing =
        fault.nodes.len() == 1 && fault.evidence_of("nothing_to_act_on").is_some();
    let is_harmless = fault.cleared_ms.is_some()
        && fault.confirmed_ms.is_none()
        && (fault.destroys == Destroys::Nothing || has_found_nothing)
        && fault.evidence_of("refuted").is_none();
    fault.parameters.contains_key("tentative")
        && match fault.state {
            FaultState::NotInjected => true,
            FaultState::NotConfirmed => is_harmless,
            _ => false,
        }
}

fn failover(fault: &FaultRecord, inputs: &Inputs) -> Status {
    if let Some(reason) = failovers::why_prevented(fault, inputs) {
        return Status::Waived(reason);
    }
    let why = match fault.evidence_of("no_failover") {
        Some(item) => format!("{item}; if its timeouts are longer, raise the fault's `for`"),
        None => "it was healed before".into(),
    };
    let gap = format!("fault {} ({}) caused no failover: {why}", fault.id, fault.name);
    shown_by(fault.evidence_of("failover").map(ToString::to_string), gap)
}

/// Whether at least one fault overlapped with writes.
pub(super) fn during_writes(inputs: &Inputs) -> Status {
    match overlap(inputs).faults {
        count @ 1.. => Status::Met(format!("{count} of the faults")),
        0 if inputs.has_mirror => Status::Waived("the faults of both clusters count".into()),
        0 => Status::Open(
            "no fault overlapped with writes: none hit a partition while sends to it were in flight"
                .into(),
        ),
    }
}

/// Whether at least one event of a watch overlapped with writes.
pub(super) fn event_during_writes(inputs: &Inputs) -> Status {
    match overlap(inputs).faults {
        count @ 1.. => Status::Met(format!("{count} of the events")),
        0 if inputs.count(Kind::LostWrite) > 0 => Status::Waived("records were lost".into()),
        0 if inputs.faults.is_empty() => Status::Open(
            "nothing happened to the cluster: no node stopped responding, and no leader or ISR of \
             the watched topic changed; watch until the maintenance has ended"
                .into(),
        ),
        0 => Status::Open("no event hit a partition while sends to it were in flight".into()),
    }
}

//! Judges whether a run tested anything: faults must take effect, end, and overlap with
//! acknowledged writes on a healthy cluster.

use super::absent::ruling;
use crate::Inputs;
use crate::overlap::overlap;
use crate::ruling::Ruling;
use crate::text::reason;
use model::fault::{Destroys, FaultRecord, FaultState};
use model::verdict::{Promise, VerdictKind};

/// The smallest share of sends in the baseline that must be acknowledged in time.
pub const BASELINE_MIN: f64 = 0.999;

/// Clients that have sent for so long to a healed cluster should have got an acknowledgement.
const RESUMPTION_MS: u64 = 10_000;

/// The verdict is `held` or `unknown`.
pub(crate) fn real_test(inputs: &Inputs) -> Promise {
    let mut doubts = Vec::from_iter(inputs.driver_failures.first().cloned());
    doubts.extend(inputs.interrupted.map(|why| format!("the run ended early: {why}")));
    doubts.extend(inputs.facts.cut.as_ref().map(|why| format!("the history is truncated: {why}")));
    doubts.extend(not_as_planned(inputs));
    let overlapping = overlap(inputs).faults;
    let is_acknowledged = inputs.facts.logs.iter().any(|log| log.ok + log.unacknowledged > 0);
    if !is_acknowledged {
        doubts.push("no write was acknowledged".into());
    } else if overlapping == 0 && !inputs.has_mirror {
        doubts.push(
            "no fault overlapped with writes: none hit a partition while sends to it were in \
             flight"
                .into(),
        );
    }
    doubts.extend(writes_never_resumed(inputs));
    match inputs.baseline {
        None => doubts.push("there was no baseline before the first fault".into()),
        Some(share) if share >= BASELINE_MIN => {}
        Some(share) if share.is_nan() => doubts.push(
            "no send of the baseline was answered before the first fault: \
             the cluster was not warm yet (increase `time.warm_up`), or is too slow for this load"
                .into(),
        ),
        Some(share) => doubts.push(format!(
            "before the first fault only {:.2} % of the sends were acknowledged in time, \
             below 99.9 %",
            share * 100.0
        )),
    }
    let confirmed = inputs.faults.iter().filter(|fault| fault.confirmed_ms.is_some()).count();
    let idle = match inputs.faults.iter().filter(|fault| is_idle_step(fault)).count() {
        0 => String::new(),
        count => format!(" Tentative steps without a confirmed effect: {count}."),
    };
    let (verdict, because) = if doubts.is_empty() {
        (
            VerdictKind::Held,
            format!(
                "{confirmed} faults took effect and ended; {overlapping} of them overlapped with \
                 writes.{idle}"
            ),
        )
    } else {
        (VerdictKind::Unknown, capitalized(&format!("{}.", doubts.join("; "))))
    };
    Promise {
        name: "real-test".into(),
        verdict,
        promised:
            "every fault takes effect and ends, and at least one overlaps with acknowledged writes \
             on a cluster that was healthy before"
                .into(),
        because,
        count: doubts.len() as u64,
        checks: Vec::new(),
    }
}

/// The history does not show whether the client or the cluster is at fault. A cluster that has
/// visibly not recovered is the subject of `liveness`.
fn writes_never_resumed(inputs: &Inputs) -> Option<String> {
    let (logs, liveness) = (&inputs.facts.logs, inputs.liveness);
    let acknowledged_ms = logs.iter().filter_map(|log| log.last_ok_ms).max()?;
    let (_, sent_ms) = logs.iter().flat_map(|log| &log.in_flight_ms).max_by_key(|(_, to)| to)?;
    let healed_ms = inputs.faults.iter().filter_map(|fault| fault.cleared_ms).max()?;
    let has_recovered = liveness.never_recovered.is_empty() && liveness.absent.is_empty();
    let tried_ms = sent_ms.saturating_sub(healed_ms);
    (has_recovered && acknowledged_ms < healed_ms && tried_ms >= RESUMPTION_MS).then(|| {
        format!(
            "no write was acknowledged in the {} s after the last fault had ended; see the \
             clients' errors, or increase `time.run`",
            tried_ms / 1_000
        )
    })
}

fn not_as_planned(inputs: &Inputs) -> Vec<String> {
    let mut doubts = Vec::new();
    // A node that breaks a promise by not returning is a result of the test, and no doubt about it.
    let absent = &inputs.liveness.absent;
    let excused = absent.iter().filter(|absent| !matches!(ruling(absent, inputs), Ruling::Broken));
    doubts
        .extend(excused.map(|absent| format!("{} did not return ({})", absent.node, absent.state)));
    let is_reported = |fault: &FaultRecord| {
        fault.state == FaultState::NotReturned
            && absent.iter().any(|absent| fault.nodes.contains(&absent.node))
    };
    doubts.extend(incomplete(
        inputs.faults.iter().filter(|fault| !is_reported(fault) && !is_idle_step(fault)),
    ));
    doubts
}

/// A step of a tentative recipe that was skipped, or found nothing to act on and was undone. It
/// counts as no fault. One that may have destroyed data, or had an unexpected effect, is a doubt.
fn is_idle_step(fault: &FaultRecord) -> bool {
    let is_harmless = fault.cleared_ms.is_some()
        && fault.confirmed_ms.is_none()
        && fault.destroys == Destroys::Nothing
        && fault.evidence.iter().all(|item| item.kind != "refuted");
    fault.parameters.contains_key("tentative")
        && match fault.state {
            FaultState::NotInjected => true,
            FaultState::NotConfirmed => is_harmless,
            _ => false,
        }
}

/// The faults that did not take effect or did not end, with one text for each state.
pub(crate) fn incomplete<'a>(faults: impl Iterator<Item = &'a FaultRecord> + Clone) -> Vec<String> {
    let mut doubts = Vec::new();
    for (state, what) in [
        (FaultState::NotInjected, "not injected"),
        (FaultState::NotConfirmed, "not confirmed"),
        (FaultState::NotCleared, "not cleared"),
        (FaultState::NotReturned, "not cleared"),
        (FaultState::Planned, "not due before the end of the run"),
        (FaultState::Asked, "injected, but not confirmed before the end of the run"),
        (FaultState::Confirmed, "not healed before the end of the run"),
    ] {
        let of = Vec::from_iter(faults.clone().filter(|fault| fault.state == state));
        let Some(first) = of.first() else { continue };
        let reason = reason(first);
        let more = if of.len() > 1 { format!(" and {} more", of.len() - 1) } else { String::new() };
        doubts.push(format!("fault {} ({}){more}: {what}{reason}", first.id, first.name));
    }
    doubts
}

pub(crate) fn capitalized(text: &str) -> String {
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_uppercase().chain(chars).collect(),
        None => String::new(),
    }
}

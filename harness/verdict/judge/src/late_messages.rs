//! What a held request or response can hide from the history.
//!
//! Kafka's promises hold on a network that delays messages, so a hold lifts none of them. But the
//! history has only the times at which clients got their results, and no retries of their
//! libraries. A finding that depends on these is unknown.

use crate::Inputs;
use crate::timeline::SLACK_MS;
use model::fault::FaultRecord;
use model::finding::{Finding, Kind};

/// The holds with this name whose message reached its receiver.
fn delivered<'a>(name: &str, inputs: &Inputs<'a>) -> impl Iterator<Item = &'a FaultRecord> {
    inputs.faults.iter().filter(move |fault| {
        fault.name == name && fault.evidence.iter().any(|item| item.kind == "message_delivered")
    })
}

/// The holds that may have delayed an acknowledgement until this time, each as the fault's id and
/// the time at which it caught its response. The API does not matter: acknowledgements wait behind
/// any response on their connection.
pub(crate) fn before_acknowledgement(at_ms: u64, inputs: &Inputs) -> Vec<(u32, u64)> {
    let holds = delivered("hold-response", inputs).filter_map(|fault| {
        let release = fault.healed_ms?..=fault.cleared_ms?.saturating_add(SLACK_MS);
        let applies = release.contains(&at_ms) && fault.sides().any(|side| side == "clients");
        applies.then_some((fault.id, fault.confirmed_ms.or(fault.asked_ms)?))
    });
    holds.collect()
}

/// Why the group's offset may have moved back before this finding. OffsetCommit has no sequence
/// number, so a coordinator cannot tell the late copy of a commit from a new one.
pub(crate) fn late_commit(finding: &Finding, inputs: &Inputs) -> Option<String> {
    let last_step_ms = finding.evidence.iter().map(|step| step.at_ms).max();
    let found_ms = match finding.kind {
        // The evidence of a repeated record need not include its second processing.
        Kind::Repeated => u64::MAX,
        _ => last_step_ms.unwrap_or(u64::MAX),
    };
    let fault = delivered("hold-request", inputs).find(|fault| {
        fault.parameters.get("api").is_some_and(|api| api == "offset-commit")
            && fault.healed_ms.is_some_and(|released_ms| released_ms <= found_ms)
            && !was_rejected(fault)
    })?;
    Some(format!(
        "fault {} delivered an earlier OffsetCommit late, and a coordinator applies commits in the \
         order of their arrival",
        fault.id
    ))
}

/// Whether a response to the held request had only errors.
fn was_rejected(fault: &FaultRecord) -> bool {
    fault.response_codes().any(|codes| !codes.is_empty() && codes.iter().all(|code| *code != 0))
}

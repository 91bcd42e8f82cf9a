//! Formats times and evidence for the reasons of verdicts.

use model::fault::FaultRecord;
use std::collections::BTreeSet;

/// `12.345 s`
pub(crate) fn seconds(ms: u64) -> String {
    format!("{}.{:03} s", ms / 1000, ms % 1000)
}

pub(crate) fn list(brokers: &BTreeSet<i32>) -> String {
    brokers.iter().map(i32::to_string).collect::<Vec<_>>().join(" and ")
}

/// The evidence of the nemesis or the last probe for a fault that did not go as planned, in
/// parentheses; empty without evidence.
pub(crate) fn reason(fault: &FaultRecord) -> String {
    const REASONS: [&str; 7] = [
        "not_injected",
        "injection_failed",
        "not_confirmed",
        "nothing_to_act_on",
        "healed_before_confirmed",
        "not_cleared",
        "heal_failed",
    ];
    let reason = fault.evidence.iter().rfind(|item| REASONS.contains(&item.kind.as_ref()));
    // A refutation explains what follows it.
    let refuted = fault.evidence.iter().find(|item| item.kind == "refuted");
    let reason = refuted.or(reason).or(fault.evidence.last());
    reason.map(|item| format!(" ({item})")).unwrap_or_default()
}

pub(crate) fn capitalized(text: &str) -> String {
    let mut chars = text.chars();
    match chars.next() {
        // The name of a node or of a partition keeps its spelling.
        Some(first) if text.chars().take_while(|c| *c != ' ').all(char::is_alphabetic) => {
            first.to_uppercase().chain(chars).collect()
        }
        _ => text.to_string(),
    }
}

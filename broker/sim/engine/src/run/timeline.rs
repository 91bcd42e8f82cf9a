//! Renders an outcome for a person: one line for each relevant event, in order of simulated time.
//!
//! Contains faults, process starts and exits, leader and ISR changes, log lines of the nodes,
//! findings and the failure. A line that repeats within two seconds is shown once.

use crate::run::Outcome;
use model::cluster::Observation;
use std::collections::BTreeMap;
use std::fmt::Write;

/// A repeated line is shown again only after this time.
const REPEAT_AFTER_MS: u64 = 2_000;

/// Renders an outcome that was run with `record_timeline`.
pub fn render(outcome: &Outcome) -> String {
    let mut entries: Vec<(u64, String)> = Vec::new();
    for event in &outcome.timeline {
        let host = if event.host == 0 { String::new() } else { format!("n{}: ", event.host) };
        entries.push((event.at_ns / 1_000_000, format!("{host}{}", event.text)));
    }
    entries.extend(
        outcome.observations.iter().filter_map(|seen| Some((at_ms(seen)?, describe(seen)?))),
    );
    // Without the final reads, the checks cannot tell what is missing.
    let checks = outcome.judgement.iter().flat_map(|_| &outcome.checks);
    for check in checks {
        for finding in &check.findings {
            let when = finding.evidence.iter().map(|evidence| evidence.at_ms).max();
            let at_ms = when.or(finding.last_ack_ms).unwrap_or(0);
            entries.push((at_ms, format!("{}: {}", check.name, finding.because)));
        }
    }
    entries.sort_by_key(|(at_ms, _)| *at_ms);
    let mut text = String::new();
    // Retries log the same line over and over.
    let mut last_shown_ms: BTreeMap<String, u64> = BTreeMap::new();
    for (at_ms, line) in entries {
        let previous_ms = last_shown_ms.insert(line.clone(), at_ms);
        if previous_ms.is_none_or(|previous_ms| at_ms - previous_ms > REPEAT_AFTER_MS) {
            let _ = writeln!(text, "{at_ms:>7} ms  {line}");
        }
    }
    if let Some(failure) = &outcome.failure {
        let at_ms = failure.at_ns / 1_000_000;
        let _ = writeln!(text, "{at_ms:>7} ms  FAILED {}: {}", failure.check, failure.message);
    }
    text
}

fn at_ms(seen: &Observation) -> Option<u64> {
    match seen {
        Observation::Partition(state) => Some(state.at_ms),
        Observation::Quorum { at_ms, .. } => Some(*at_ms),
        _ => None,
    }
}

fn describe(seen: &Observation) -> Option<String> {
    match seen {
        Observation::Partition(state) => {
            let leader = match state.leader {
                leader if leader < 0 => "has no leader".to_owned(),
                leader => format!("is led by n{leader} in epoch {}", state.leader_epoch),
            };
            let elr =
                if state.elr.is_empty() { String::new() } else { format!(", ELR {:?}", state.elr) };
            Some(format!("{}-{} {leader}, ISR {:?}{elr}", state.topic, state.partition, state.isr))
        }
        Observation::Quorum { leader: Some(leader), epoch, .. } => {
            Some(format!("n{leader} is the active controller in epoch {epoch}"))
        }
        _ => None,
    }
}

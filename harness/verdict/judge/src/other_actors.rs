//! What stays unknown if an operator or a provider acts on the cluster during a run.
//!
//! The protocol shows that a node was down, but not what happened to its disk, or who requested an
//! election. That never excuses a loss, but it can leave open whether a promise was broken.

use crate::Inputs;
use crate::text::seconds;
use crate::timeline::{Election, SLACK_MS, Timeline};
use model::cluster::Observation;
use model::facts::LogFacts;
use std::collections::BTreeSet;

/// Why records that were acknowledged from `since_ms` on may not have had to survive.
pub(crate) fn why_in_doubt(log: &LogFacts, since_ms: u64, inputs: &Inputs) -> Option<String> {
    if !inputs.has_other_actors() {
        return None;
    }
    let is_recreated = inputs
        .cluster
        .iter()
        .any(|seen| matches!(seen, Observation::Partition(state) if state.recreated_id.is_some()));
    if log.has_vanished || is_recreated {
        return Some("an operator may have deleted the topic".into());
    }
    let timeline = Timeline::new(log, inputs);
    let is_later = |at_ms: u64| at_ms.saturating_add(SLACK_MS) >= since_ms;
    let mut changes = timeline.leader_changes();
    changes.retain(|change| is_later(change.at_ms));
    if let Some(change) = changes.iter().find(|change| change.election == Election::Unclean) {
        return Some(format!(
            "broker {} was elected at {} although it was not in sync, which an operator can force",
            change.to,
            seconds(change.at_ms)
        ));
    }
    if let Some(start @ 1..) = log.start {
        return Some(format!(
            "the log starts at offset {start}, and an operator may have deleted records"
        ));
    }
    let may_have_been_offline = timeline.was_unobserved_after(since_ms)
        || timeline.states.iter().any(|state| state.leader < 0 && is_later(state.at_ms))
        || changes.iter().any(|change| change.election == Election::Unseen);
    may_have_been_offline.then(|| {
        "all in-sync replicas may have been down at once, and highwater cannot see whether their \
         disks kept the data"
            .into()
    })
}

/// In a watch, names the brokers whose failover was not checked because they led no partition at
/// first.
pub(crate) fn not_checked(inputs: &Inputs) -> Vec<String> {
    if !inputs.expected.planned.is_watch {
        return Vec::new();
    }
    let first_leader = |log| Some(Timeline::new(log, inputs).states.first()?.leader);
    let leaders = BTreeSet::from_iter(inputs.facts.logs.iter().filter_map(first_leader));
    let others = inputs.brokers.iter().filter(|(_, id)| !leaders.contains(id));
    let names = Vec::from_iter(others.map(|(name, _)| name.as_str()));
    if names.is_empty() {
        return Vec::new();
    }
    vec![format!("the failover of {}: no watched partition had its leader there", names.join(", "))]
}

//! The known bugs that may lose data in a cluster, by its release and the features that it uses.
//!
//! Guarantees: a bug is left out only if the snapshot excludes it. Software that the catalogue does
//! not cover is named as such, and is never reported as free of bugs.

mod features;
mod releases;
#[cfg(test)]
mod tests;

use crate::Question;
use crate::snapshot::Snapshot;
use known_bugs::{Bug, Component, Release};
use releases::Releases;
use reports::audit::{Certainty, KnownBug, KnownBugs};

/// The rule by which the file of `--accepted` names a bug of the catalogue: `known-bug: ID`.
pub(crate) const RULE: &str = "known-bug";

/// Compares the release that the user has stated with what the brokers report.
///
/// # Errors
/// The brokers contradict it. The error says what they report.
pub fn check_release(snapshot: &Snapshot, stated: Release) -> Result<(), String> {
    Releases::reported(snapshot).check(stated)
}

/// The bugs that lose data, and that the cluster may have.
pub(crate) fn applying(snapshot: &Snapshot, question: &Question) -> KnownBugs {
    let releases = question.release.map_or_else(|| Releases::reported(snapshot), Releases::Stated);
    let losing_data = known_bugs::ALL.iter().filter(|bug| bug.effect.loses_data());
    KnownBugs {
        catalogue_date: known_bugs::DATE,
        software: releases.to_string(),
        gap: releases.gap(),
        fails_audit: question.fails_on_known_bugs,
        bugs: losing_data.filter_map(|bug| entry_for(bug, &releases, snapshot, question)).collect(),
    }
}

/// The bug as the audit lists it. `None`: the cluster does not have it.
fn entry_for(
    bug: &'static Bug,
    releases: &Releases,
    snapshot: &Snapshot,
    question: &Question,
) -> Option<KnownBug> {
    let certainty = match bug.component {
        Component::Broker => releases.certainty_of(bug)?,
        // Brokers do not report the releases of their clients.
        Component::JavaClient | Component::MirrorMaker => Certainty::May,
    };
    let mut topics = Vec::new();
    for feature in bug.needs {
        // A cluster that does not use one of the features does not have the bug.
        topics.extend(features::topics_using(*feature, snapshot, question)?);
    }
    Some(KnownBug {
        id: bug.id,
        title: bug.title,
        certainty,
        releases: format!("{}: {}", bug.component.as_str(), bug.releases()),
        conditions: bug.conditions,
        topics,
        remedy: bug.remedy,
        sources: bug.sources(),
        accepted: question.accepted.reason_for_risk(RULE, bug.id),
        proof: None,
    })
}

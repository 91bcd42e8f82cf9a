//! Checks what a program did with the records that it was given, by the ids in its outputs.
//!
//! A [`history`] adds up to what was [`observed`]. The `checks` find anomalies in it without
//! knowing the faults. The `findings` group them by fault, and decide the `promises` of the
//! [`report`].
//!
//! Guarantees: a record is lost only if every output was read to its end, and the program has
//! moved past the record. A promise is held only if records were examined for it.

mod backlog;
mod checks;
mod findings;
pub mod history;
pub mod observed;
mod promises;
pub mod report;
#[cfg(test)]
mod tests;

use observed::Observed;
use report::{Episode, Report};

/// What the run knows about the cluster and its faults.
#[derive(Clone, Debug, Default)]
pub struct Circumstances {
    /// In the order of time.
    pub episodes: Vec<Episode>,
    /// Why the faults may have destroyed acknowledged records of the input topic.
    pub may_lose_input: Option<String>,
    /// The same for records of the output topics that were acknowledged with acks=all.
    pub may_lose_output: Option<String>,
    /// Every fault was healed, and the cluster accepted writes again.
    pub has_cluster_recovered: bool,
}

/// Checks a history, and judges the program by its stated promise.
pub fn check(observed: &Observed, circumstances: &Circumstances) -> Report {
    let healed_ms = circumstances.episodes.iter().filter_map(|episode| episode.healed_ms).max();
    let checked = checks::all(observed, healed_ms.unwrap_or(0));
    let findings = findings::grouped(&checked.anomalies, observed, circumstances);
    Report {
        setup: observed.setup.clone(),
        promises: promises::all(observed, &checked, &findings),
        accepted: observed.due().count() as u64,
        dead_lettered: observed.due().filter(|record| observed.is_dead_letter(record)).count()
            as u64,
        is_complete: observed.why_incomplete().is_none(),
        faults: findings::by_fault(&findings, observed, &circumstances.episodes),
        findings,
        clients: observed.clients.iter().cloned().collect(),
        exits: observed.exits.len() as u64,
        backlog: backlog::measure(observed, &checked.anomalies),
    }
}

//! Judges a run: decides which promises the settings and the injected faults allowed, and which of
//! them were broken.
//!
//! Guarantees: the result depends only on the inputs, no input causes a panic, and every verdict
//! comes with a sentence that explains it. Proof of a broken promise counts even if a probe failed
//! elsewhere. The checker reads the history and knows no faults; the judge knows the faults and
//! reads only what the checker found.
//!
//! From the `inputs` follow the `timeline` of each log, the `overlap` of faults with writes, and
//! the `coverage`: whether records had to survive. Each `promise` makes a `ruling` on its findings
//! with them. `scope` says what was not checked. [`mirror`] has the rules for two clusters.

mod coverage;
pub mod guarantee;
mod inputs;
mod late_messages;
pub mod mirror;
mod overlap;
mod promise;
mod ruling;
mod scope;
#[cfg(test)]
mod tests;
mod text;
mod timeline;

pub use inputs::{Inputs, Liveness};
pub use promise::real_test::BASELINE_MIN;

use model::verdict::{Promise, VerdictKind};
use std::collections::BTreeMap;

/// The verdict on a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judgement {
    pub promises: Vec<Promise>,
    pub verdict: VerdictKind,
    /// The reason, as a sentence.
    pub because: String,
    /// What the settings promise about acknowledged writes, as a sentence.
    pub promise: String,
    /// The durability settings that were in force.
    pub tested: String,
    /// What the verdict says nothing about, each with the reason.
    pub not_checked: Vec<String>,
    /// The verdict on each finding of `lost-write`, with its reason.
    pub lost_writes: Vec<(VerdictKind, String)>,
    /// The number of confirmed faults that overlapped with writes.
    pub overlapping_faults: u64,
    /// By name, the number of confirmed faults on a broker that led a partition, or was an in-sync
    /// follower, while sends to it were in flight.
    pub faults_with_sends_in_flight: BTreeMap<String, u64>,
}

/// Judges a run.
///
/// The verdict is `broken` if any promise is broken, else `unknown` if any is unknown, else that of
/// durability: a run whose losses were not promised to be prevented must not be `held` because no
/// record was corrupted.
pub fn judge(inputs: Inputs<'_>) -> Judgement {
    let promise = promise::sentence::durability(&inputs);
    let promises = promise::all(&inputs);
    let durability = promises[0].verdict;
    let verdict = promises
        .iter()
        .map(|promise| promise.verdict)
        .filter(|verdict| matches!(verdict, VerdictKind::Broken | VerdictKind::Unknown))
        .max()
        .unwrap_or(durability);
    let deciding: Vec<&Promise> =
        promises.iter().filter(|promise| promise.verdict == verdict).collect();
    // If the run tested nothing, that is the most important reason.
    let first = match verdict {
        VerdictKind::Unknown => deciding.iter().find(|promise| promise.name == "real-test"),
        _ => None,
    };
    let first = first.or(deciding.first());
    let because = first.map_or_else(String::new, |promise| match verdict {
        VerdictKind::Held | VerdictKind::NotPromised => promise.because.clone(),
        VerdictKind::Broken | VerdictKind::Unknown => {
            format!("{}: {}", promise.name, promise.because)
        }
    });
    let overlap = overlap::overlap(&inputs);
    let (tested, not_checked) = (scope::tested(&inputs), scope::not_checked(&inputs));
    Judgement {
        promises,
        verdict,
        because,
        promise,
        tested,
        not_checked,
        lost_writes: promise::durability::lost_writes(&inputs)
            .into_iter()
            .map(|ruling| promise::drivers::doubted(ruling, &inputs))
            .collect(),
        overlapping_faults: overlap.faults,
        faults_with_sends_in_flight: overlap.on_replicas,
    }
}

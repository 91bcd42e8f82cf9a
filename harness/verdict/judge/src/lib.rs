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
//! with them, and holds only if its `obligations` are closed. `scope` says what was not checked.
//! [`mirror`] has the rules for two clusters.

mod absent;
mod coverage;
mod failovers;
pub mod guarantee;
mod inputs;
mod late_messages;
pub mod mirror;
mod obligations;
mod other_actors;
mod overlap;
mod premises;
mod promise;
mod ruling;
mod scope;
#[cfg(test)]
mod tests;
mod text;
mod timeline;

pub use inputs::{Expected, Inputs, Liveness};
pub use obligations::REAL_TEST;
pub use obligations::faults::last_fault_ms;
pub use obligations::run::BASELINE_MIN;

use model::obligation::Obligation;
use model::premise::Premise;
use model::verdict::{Failovers, Promise, Unrecovered, VerdictKind};
use std::collections::BTreeMap;

/// The verdict on a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judgement {
    pub promises: Vec<Promise>,
    pub obligations: Vec<Obligation>,
    pub failovers: Vec<Failovers>,
    pub premises: Vec<Premise>,
    pub unrecovered: Unrecovered,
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
    /// The number of confirmed faults; in a watch, of observed events.
    pub injections: u64,
    /// The number of confirmed faults that overlapped with writes.
    pub overlapping_faults: u64,
    /// By name, the number of confirmed faults on a broker that led a partition, or was an in-sync
    /// follower, while sends to it were in flight.
    pub faults_with_sends_in_flight: BTreeMap<String, u64>,
}

/// Judges a run.
///
/// The verdict is `broken` if any promise is broken, else `unknown` if any is unknown, else that of
/// durability. So if durability was not promised, the other promises do not make the run `held`.
pub fn judge(inputs: Inputs<'_>) -> Judgement {
    let promise = promise::sentence::durability(&inputs);
    let obligations = obligations::all(&inputs);
    let promises = promise::all(&obligations, &inputs);
    let verdicts = promises.iter().map(|promise| promise.verdict);
    let promised = verdicts.filter(|verdict| *verdict != VerdictKind::NotPromised);
    let durability = &promises[0];
    let verdict = VerdictKind::worst(promised.chain([durability.verdict]));
    let because = deciding_reason(verdict, &promises);
    let overlap = overlap::overlap(&inputs);
    let tested = scope::tested(&inputs);
    let failovers = failovers::count(&inputs);
    let not_checked = [
        failovers::not_checked(&failovers, &inputs),
        scope::not_checked(&obligations, &inputs),
        other_actors::not_checked(&inputs),
    ]
    .concat();
    Judgement {
        promises,
        obligations,
        failovers,
        premises: premises::all(&inputs),
        unrecovered: promise::liveness::violations(&inputs),
        verdict,
        because,
        promise,
        tested,
        not_checked,
        lost_writes: promise::durability::lost_writes(&inputs)
            .into_iter()
            .map(|ruling| promise::drivers::doubt_ruling(ruling, &inputs))
            .collect(),
        injections: inputs.confirmed_faults().count() as u64,
        overlapping_faults: overlap.faults,
        faults_with_sends_in_flight: overlap.on_replicas,
    }
}

/// The reason of the most important promise with this verdict.
fn deciding_reason(verdict: VerdictKind, promises: &[Promise]) -> String {
    let deciding = || promises.iter().filter(|promise| promise.verdict == verdict);
    // If the run tested nothing, that is the most important reason.
    let real_test = match verdict {
        VerdictKind::Unknown => deciding().find(|promise| promise.name == REAL_TEST),
        _ => None,
    };
    let Some(promise) = real_test.or(deciding().next()) else { return String::new() };
    match verdict {
        VerdictKind::Held | VerdictKind::NotPromised => promise.because.clone(),
        VerdictKind::Broken | VerdictKind::Unknown => {
            format!("{}: {}", promise.name, promise.because)
        }
    }
}

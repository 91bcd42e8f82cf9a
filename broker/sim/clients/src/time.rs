//! Deadlines and backoffs, in nanoseconds of simulated time.

use model::random::Random;

pub(crate) const MS: u64 = 1_000_000;

/// A duration of `ms` ± 20 %, so that clients do not retry simultaneously after a common failure.
pub(crate) fn jittered_ns(random: &mut Random, ms: u64) -> u64 {
    let ns = ms * MS;
    ns - ns / 5 + random.below(ns / 5 * 2 + 1)
}

/// The earlier of two times; `None` is never.
pub(crate) fn sooner(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (one, other) => one.or(other),
    }
}

//! Aggregates the outcomes of many schedules.
//!
//! Guarantee: the result does not depend on the order of the outcomes, so that schedules may run in
//! parallel.

use crate::run::Outcome;
use serde::Serialize;
use std::collections::BTreeMap;

/// One failed schedule.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FailedSchedule {
    pub seed: u64,
    pub check: String,
    /// Simulated seconds since the start of the simulation.
    pub at_s: f64,
    pub message: String,
}

#[derive(Clone, Debug, Default)]
pub struct Tally {
    pub schedules: u64,
    pub simulated_ns: u64,
    pub steps: u64,
    pub acknowledged: u64,
    /// By seed.
    pub failed: BTreeMap<u64, FailedSchedule>,
    pub states: BTreeMap<&'static str, u64>,
    /// Covers the traces of all schedules and their seeds.
    pub trace_hash: u64,
}

impl Tally {
    pub fn add(&mut self, seed: u64, outcome: &Outcome) {
        self.schedules += 1;
        self.simulated_ns += outcome.simulated_ns;
        self.steps += outcome.steps;
        self.acknowledged += outcome.acknowledged;
        for (state, count) in &outcome.states {
            *self.states.entry(state).or_default() += count;
        }
        // Addition makes the sum independent of the order; the seed distinguishes equal traces of
        // different seeds.
        let mixed = (outcome.trace_hash ^ seed.rotate_left(32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        self.trace_hash = self.trace_hash.wrapping_add(mixed);
        if let Some(failure) = &outcome.failure {
            let failed = FailedSchedule {
                seed,
                check: failure.check.clone(),
                at_s: (failure.at_ns / 1_000_000) as f64 / 1000.0,
                message: failure.message.clone(),
            };
            self.failed.insert(seed, failed);
        }
    }

    /// States of [`crate::recording::coverage::STATES`] that no schedule reached.
    pub fn unreached(&self) -> Vec<&'static str> {
        let all = crate::recording::coverage::STATES.iter().map(|(state, _)| *state);
        all.filter(|state| !self.states.contains_key(state)).collect()
    }
}

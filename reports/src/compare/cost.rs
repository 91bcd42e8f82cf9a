//! What a setting costs without faults: its latency under a rising load, and its highest rate.

use super::samples::Unit;
use super::{Samples, Setting};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Measurements without faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Cost {
    /// The plan's rate, at which the next two were measured.
    pub rate_per_s: Option<u64>,
    /// From the time at which a send was due. With acks=0, until it was transmitted.
    pub latency_p50_ms: Samples,
    pub latency_p99_ms: Samples,
    /// Higher rates in rising order. Only the last one may not be sustained.
    #[serde(default)]
    pub steps: Vec<LoadStep>,
    /// Records that all in-sync replicas stored at a rate that was not sustained. Empty unless the
    /// processors of this machine had time left.
    pub throughput_per_s: Samples,
    /// Between two brokers, as measured. `None`: the plan sets none.
    pub round_trip_ms: Option<f64>,
    /// Why there are fewer measurements than planned.
    pub missing: Option<String>,
}

/// The load of one producer at one rate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LoadStep {
    pub rate_per_s: u64,
    pub latency_p50_ms: Samples,
    pub latency_p99_ms: Samples,
    /// The in-sync replicas stored the records at about that rate.
    pub is_sustained: bool,
    /// The processors of this machine had little time left. `None`: it does not report that.
    pub is_machine_busy: Option<bool>,
}

impl Cost {
    fn is_limited_by_machine(&self) -> bool {
        self.steps
            .last()
            .is_some_and(|step| !step.is_sustained && step.is_machine_busy == Some(true))
    }

    /// The highest rate, and its range.
    pub(super) fn highest_rate(&self) -> (String, String) {
        if self.is_limited_by_machine() {
            return ("CPU-bound".into(), String::new());
        }
        let sustained = self.steps.iter().rfind(|step| step.is_sustained);
        match sustained.filter(|_| self.throughput_per_s.median().is_none()) {
            Some(step) => {
                (format!("≥{}", Unit::Thousands.text(step.rate_per_s as f64)), String::new())
            }
            None => self.throughput_per_s.text(Unit::Thousands),
        }
    }
}

pub(super) fn conditions(settings: &[Setting]) -> impl Iterator<Item = String> {
    let round_trips =
        Samples::from_iter(settings.iter().filter_map(|setting| setting.cost.round_trip_ms));
    let round_trip = round_trips.spread().map(|spread| {
        let mut ends = [spread.min, spread.max].map(|ms| Unit::Milliseconds.text(ms)).to_vec();
        ends.dedup();
        format!("The measured round trip between nodes is {}.", ends.join(" to "))
    });
    let is_limited = settings.iter().any(|setting| setting.cost.is_limited_by_machine());
    let limit = "CPU-bound: the processors of this machine limit the rate, not the setting.";
    round_trip.into_iter().chain(is_limited.then(|| limit.to_string()))
}

//! Reduces a failing scenario to a smaller one that fails the same check.
//!
//! Guarantees: deterministic, and the result fails the same check as the input. Not guaranteed: the
//! smallest such scenario. The budget counts runs, because every candidate is a full run. Delta
//! debugging (Zeller and Hildebrandt, TSE 2002) removes faults; the rest is simplified one property
//! at a time.

use crate::run::{Outcome, run};
use crate::simulation::Failure;
use scenario::{Disk, Network, Scenario, ScheduledFault};
use std::collections::BTreeSet;

/// The result of shrinking.
#[derive(Debug)]
pub struct Shrunk {
    pub scenario: Scenario,
    pub failure: Failure,
    /// How many schedules were run.
    pub runs: u32,
}

/// Returns a simpler scenario, or `None` if nothing is left to simplify.
type Simplify = fn(&Scenario) -> Option<Scenario>;

const SIMPLIFICATIONS: &[Simplify] = &[
    no_left_out,
    no_drift,
    calm_network,
    calm_disk,
    first_sequence_zero,
    no_operator,
    fewer_copiers,
    fewer_consumers,
    fewer_producers,
    one_partition,
    no_compression,
    single_record_batches,
    default_properties,
    no_group_settings,
];

/// Shrinks `scenario`, which failed with `failure`, in at most `runs_max` runs. Calls `progress`
/// after each round.
pub fn shrink(
    scenario: &Scenario,
    failure: &Failure,
    runs_max: u32,
    mut progress: impl FnMut(&Scenario, u32),
) -> Shrunk {
    let mut shrinker =
        Shrinker { best: scenario.clone(), failure: failure.clone(), runs: 0, runs_max };
    loop {
        let before = shrinker.best.clone();
        shrinker.end_early();
        // Fewer records make all further runs cheaper.
        shrinker.repeat(slower_sends);
        shrinker.fewer_faults();
        shrinker.fewer_events();
        shrinker.simpler();
        shrinker.shorter_faults();
        progress(&shrinker.best, shrinker.runs);
        if shrinker.best == before || shrinker.runs >= shrinker.runs_max {
            break;
        }
    }
    let Shrinker { best, failure, runs, .. } = shrinker;
    Shrunk { scenario: best, failure, runs }
}

/// Whether the same check fails. If a phase does not reach its goal, the same must be missing:
/// without its producers, any consumer makes no progress.
fn is_same(one: &Failure, other: &Failure) -> bool {
    let [missing, of_other] = [one, other].map(|failure| missing(&failure.message));
    let misses_goal = ["start", "liveness", "drain", "final-reads"].contains(&one.check.as_str());
    one.check == other.check && (!misses_goal || !missing.is_disjoint(&of_other))
}

/// What the message lists in brackets, without numbers.
fn missing(message: &str) -> BTreeSet<String> {
    let listed = message.split_once('(').map_or("", |(_, listed)| listed);
    listed.split("; ").map(|item| item.replace(|c: char| c.is_ascii_digit(), "")).collect()
}

struct Shrinker {
    best: Scenario,
    failure: Failure,
    runs: u32,
    runs_max: u32,
}

impl Shrinker {
    /// Runs the candidate and keeps it if it fails in the same way.
    fn accept(&mut self, candidate: Scenario) -> bool {
        if self.runs >= self.runs_max || candidate == self.best {
            return false;
        }
        self.runs += 1;
        let Outcome { failure, .. } = run(&candidate, false);
        match failure {
            Some(failure) if is_same(&failure, &self.failure) => {
                self.best = candidate;
                self.failure = failure;
                true
            }
            _ => false,
        }
    }

    /// Removes faults after the failure: they cannot have caused it.
    fn end_early(&mut self) {
        let latest_ms = self.failure.at_ns / 1_000_000;
        let mut candidate = self.best.clone();
        candidate.faults.retain(|fault| fault.at_ms <= latest_ms);
        let end_ms = |fault: &ScheduledFault| fault.at_ms + fault.after_ms + fault.for_ms;
        let last_ms = candidate.faults.iter().map(end_ms).max().unwrap_or(0);
        candidate.phases.faults_ms = candidate.phases.faults_ms.min(last_ms + 500);
        self.accept(candidate);
    }

    /// Removes halves, then quarters, … of the faults.
    fn fewer_faults(&mut self) {
        let mut chunk = self.best.faults.len().div_ceil(2);
        while chunk > 0 {
            let mut at = 0;
            while at < self.best.faults.len() {
                let mut candidate = self.best.clone();
                let end = (at + chunk).min(candidate.faults.len());
                candidate.faults.drain(at..end);
                if !self.accept(candidate) {
                    at += chunk;
                }
            }
            chunk /= 2;
        }
    }

    fn simpler(&mut self) {
        SIMPLIFICATIONS.iter().for_each(|simplify| self.repeat(*simplify));
        self.fewer_properties();
    }

    fn repeat(&mut self, simplify: Simplify) {
        while simplify(&self.best).is_some_and(|candidate| self.accept(candidate)) {}
    }

    fn fewer_properties(&mut self) {
        for key in self.best.cluster.properties.keys().cloned().collect::<Vec<_>>() {
            let mut candidate = self.best.clone();
            candidate.cluster.properties.remove(&key);
            self.accept(candidate);
        }
        for index in 0..self.best.topics.len() {
            for key in self.best.topics[index].properties.keys().cloned().collect::<Vec<_>>() {
                let mut candidate = self.best.clone();
                candidate.topics[index].properties.remove(&key);
                self.accept(candidate);
            }
        }
    }

    /// Injects faults at their time instead of upon an event, where that suffices.
    fn fewer_events(&mut self) {
        for index in 0..self.best.faults.len() {
            let mut candidate = self.best.clone();
            let fault = &mut candidate.faults[index];
            (fault.upon, fault.after_ms) = (None, 0);
            self.accept(candidate);
        }
    }

    /// Rounds durations, which are then easier to read, and moves the faults to the start, so that
    /// a replay is shorter.
    fn shorter_faults(&mut self) {
        for index in 0..self.best.faults.len() {
            for unit_ms in [1_000, 100, 10] {
                let mut candidate = self.best.clone();
                let fault = &mut candidate.faults[index];
                fault.for_ms = fault.for_ms / unit_ms * unit_ms;
                if self.accept(candidate) {
                    break;
                }
            }
        }
        let first_ms = self.best.faults.first().map_or(0, |fault| fault.at_ms);
        for keep_ms in [0, first_ms / 4, first_ms / 2] {
            let mut candidate = self.best.clone();
            let earlier_ms = first_ms - keep_ms;
            candidate.faults.iter_mut().for_each(|fault| fault.at_ms -= earlier_ms);
            candidate.phases.faults_ms = candidate.phases.faults_ms.saturating_sub(earlier_ms);
            if self.accept(candidate) {
                break;
            }
        }
    }
}

fn changed(scenario: &Scenario, change: impl FnOnce(&mut Scenario)) -> Option<Scenario> {
    let mut candidate = scenario.clone();
    change(&mut candidate);
    (candidate != *scenario).then_some(candidate)
}

fn no_operator(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| s.operator = None)
}

fn no_left_out(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| s.phases.left_out.clear())
}

fn no_drift(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| s.cluster.clock_drift_ppm.clear())
}

fn calm_network(scenario: &Scenario) -> Option<Scenario> {
    let calm = Network {
        delay_us_min: 100,
        delay_us_mean: 100,
        split_frames: false,
        reset_per_million: 0,
        clog_per_million: 0,
        clog_ms_max: 10,
        dial_timeout_ms: 500,
    };
    changed(scenario, |s| s.network = calm)
}

fn calm_disk(scenario: &Scenario) -> Option<Scenario> {
    let calm = Disk {
        cached_us_min: 10,
        cached_us_mean: 10,
        sync_us_min: 500,
        sync_us_mean: 500,
        sector_bytes: 4096,
        unsynced_survives_percent: 0,
        stall_per_million: 0,
        stall_ms_max: 10,
    };
    changed(scenario, |s| s.disk = calm)
}

fn first_sequence_zero(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| s.producers.iter_mut().for_each(|p| p.first_sequence = 0))
}

fn fewer_copiers(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| {
        s.copiers.pop();
    })
}

/// Faults refer to clients by index, so that only the last one can be removed.
fn fewer_consumers(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| {
        s.consumers.pop();
    })
}

fn fewer_producers(scenario: &Scenario) -> Option<Scenario> {
    if scenario.producers.len() < 2 {
        return None;
    }
    changed(scenario, |s| {
        s.producers.pop();
    })
}

fn one_partition(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| s.topics.iter_mut().for_each(|topic| topic.partitions = 1))
}

fn no_compression(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| s.producers.iter_mut().for_each(|p| p.compression = 0))
}

fn single_record_batches(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| s.producers.iter_mut().for_each(|p| p.batch_records_max = 1))
}

fn default_properties(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| s.cluster.properties.clear())
}

fn no_group_settings(scenario: &Scenario) -> Option<Scenario> {
    changed(scenario, |s| s.groups.clear())
}

fn slower_sends(scenario: &Scenario) -> Option<Scenario> {
    if scenario.producers.iter().all(|p| p.send_every_us >= 100_000) {
        return None;
    }
    changed(scenario, |s| s.producers.iter_mut().for_each(|p| p.send_every_us *= 2))
}

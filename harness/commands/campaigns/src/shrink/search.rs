//! Which candidates are tried, and when one is accepted: delta debugging (Zeller and Hildebrandt,
//! 2002) for trials that are slow, and that show a failure only sometimes.
//!
//! The *patience* is the number of runs that a candidate gets to show the failure. It grows if the
//! accepted candidates have failed only rarely.

use super::candidate::{Candidate, PAUSE_MS_MIN, Part};

/// About the time to start a cluster and to read its logs.
const OVERHEAD_MS: u64 = 15_000;
const PATIENCE_MAX: u32 = 4;

pub trait Trials {
    /// Whether one run shows the same failure. `None`: the plan is invalid, or there is no time.
    fn reproduces(&mut self, candidate: &Candidate) -> Option<bool>;
    /// The candidate of the last trial is the best one so far.
    fn accept(&mut self, candidate: &Candidate);
}

/// Reduces the first of `starts` that fails, until no further part can be removed. `None`: none of
/// them reproduced the failure in this number of attempts.
pub fn search(starts: Vec<Candidate>, attempts: u32, trials: &mut dyn Trials) -> Option<Candidate> {
    let (best, runs) = first_to_fail(starts, attempts, trials)?;
    trials.accept(&best);
    let mut search = Search { trials, best, runs, failures: 1, rejected: Vec::new() };
    loop {
        let before = (search.best.clone(), search.patience());
        search.remove(Part::Entries);
        search.shorten_pauses();
        search.remove(Part::Steps);
        search.attempt(search.best.with_plain_load(), Gain::Readability);
        search.remove(Part::Properties);
        search.remove(Part::Waits);
        if before == (search.best.clone(), search.patience()) {
            return Some(search.best);
        }
    }
}

/// Gives each start about the same time. Returns the first that fails, and its number of runs.
fn first_to_fail(
    starts: Vec<Candidate>,
    attempts: u32,
    trials: &mut dyn Trials,
) -> Option<(Candidate, u32)> {
    let spent_after_next_run_ms =
        |start: &Candidate, runs: u32| u64::from(runs + 1) * (OVERHEAD_MS + start.size().run_ms);
    let mut starts: Vec<(Candidate, u32)> = starts.into_iter().map(|start| (start, 0)).collect();
    loop {
        let with_attempts_left = starts.iter_mut().filter(|(_, runs)| *runs < attempts);
        let (start, runs) =
            with_attempts_left.min_by_key(|(start, runs)| spent_after_next_run_ms(start, *runs))?;
        match trials.reproduces(start) {
            Some(true) => return Some((start.clone(), *runs + 1)),
            Some(false) => *runs += 1,
            // It cannot run, so it gets no further attempt.
            None => *runs = attempts,
        }
    }
}

/// What makes a candidate better than the best one so far.
#[derive(Clone, Copy)]
enum Gain {
    /// Fewer faults or a shorter run.
    Size,
    /// Fewer keys in the plan, with the same faults.
    Readability,
}

impl Gain {
    /// For each failure that a candidate must show, the number of runs that it gets for it.
    fn run_limits(self, patience: u32) -> Vec<u32> {
        match self {
            // Two failures: single ones would lead to plans that hardly ever fail.
            Gain::Size => vec![patience, patience + 1],
            // Three in a row: readability is not worth a plan that fails less often.
            Gain::Readability => vec![1, 1, 1],
        }
    }
}

/// A candidate that did not fail often enough. It is tried again when the patience has grown.
struct Rejected {
    tables: toml::Table,
    patience: u32,
}

struct Search<'a> {
    trials: &'a mut dyn Trials,
    best: Candidate,
    /// The runs of all accepted candidates, and how many of those showed the failure.
    runs: u32,
    failures: u32,
    rejected: Vec<Rejected>,
}

impl Search<'_> {
    /// The number of runs in which a failure is to be expected.
    fn patience(&self) -> u32 {
        self.runs.div_ceil(self.failures).min(PATIENCE_MAX)
    }

    /// Tries to remove all parts of a kind, then each half, and so on down to single ones.
    fn remove(&mut self, part: Part) {
        let is_fault = matches!(part, Part::Entries | Part::Steps);
        let gain = if is_fault { Gain::Size } else { Gain::Readability };
        let mut length = self.best.count(part);
        while length > 0 {
            // From the end, so that a removal does not change the remaining numbers.
            let mut end = self.best.count(part);
            while end > 0 {
                let removed = end.saturating_sub(length)..end;
                self.attempt(self.best.filtered(part, |at| !removed.contains(&at)), gain);
                end = removed.start;
            }
            length = if length == 1 { 0 } else { length.div_ceil(2) };
        }
    }

    fn shorten_pauses(&mut self) {
        for pause_ms_max in [PAUSE_MS_MIN, 10_000, 30_000, 120_000] {
            if pause_ms_max < self.best.pause_ms_max {
                self.attempt(Candidate { pause_ms_max, ..self.best.clone() }, Gain::Size);
            }
        }
    }

    /// Accepts the candidate if it fails as often as its gain demands.
    fn attempt(&mut self, candidate: Candidate, gain: Gain) {
        let (tables, patience) = (candidate.tables(), self.patience());
        let is_same = |earlier: &Rejected| earlier.tables == tables && earlier.patience >= patience;
        if self.rejected.iter().any(is_same) || tables == self.best.tables() {
            return;
        }
        let limits = gain.run_limits(patience);
        let mut runs = 0;
        for limit in &limits {
            match self.runs_until_failure(&candidate, *limit) {
                Some(needed) => runs += needed,
                None => {
                    self.rejected.push(Rejected { tables, patience });
                    return;
                }
            }
        }
        self.runs += runs;
        self.failures += limits.len() as u32;
        self.trials.accept(&candidate);
        self.best = candidate;
    }

    fn runs_until_failure(&mut self, candidate: &Candidate, limit: u32) -> Option<u32> {
        let mut results = (0..limit).map_while(|_| self.trials.reproduces(candidate));
        results.position(|has_failed| has_failed).map(|before| before as u32 + 1)
    }
}

//! Findings that are not resolved, and the evidence that they are gone.
//!
//! Guarantees: only a run with a known verdict is evidence. A finding is resolved when the seed of
//! its last occurrence was repeated without it, and so many runs in a row were clean that chance is
//! an unlikely reason.

use super::{NightFinding, NightRun, Nights};
use model::verdict::VerdictKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The probability of enough clean runs by chance, if the finding is as frequent as it was.
const DOUBT: f64 = 0.05;
const CLEAN_RUNS_MIN: u32 = 3;
const CLEAN_RUNS_MAX: u32 = 30;

/// A finding of an earlier night, with the evidence so far that it is resolved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OpenFinding {
    pub cell: String,
    /// As it was last seen, with this seed.
    pub finding: NightFinding,
    pub seed: u64,
    /// Runs without it since then.
    pub clean_runs: u32,
    pub clean_runs_needed: u32,
    /// One of them had the same seed.
    pub is_seed_repeated: bool,
}

impl OpenFinding {
    /// Whether the last result of its cell is a broken promise.
    pub fn is_broken(&self) -> bool {
        self.finding.promised && self.clean_runs == 0
    }

    /// Why it is not among the findings of a night, and what is missing until it is resolved.
    pub(super) fn status(&self) -> String {
        let OpenFinding { clean_runs, clean_runs_needed, seed, .. } = self;
        let repeated = if self.is_seed_repeated { "repeated" } else { "not repeated yet" };
        match clean_runs {
            0 => "open, not tested tonight".to_string(),
            _ => format!(
                "not seen tonight ({clean_runs} of {clean_runs_needed} clean runs, seed {seed} \
                 {repeated})"
            ),
        }
    }

    /// Counts the run if it is evidence.
    pub(super) fn count(&mut self, run: &NightRun) {
        let is_evidence = run.verdict != VerdictKind::Unknown && !run.omits_earlier_failures;
        if run.cell == self.cell && is_evidence && !run.has(&self.finding) {
            self.clean_runs += 1;
            self.is_seed_repeated |= run.seed == self.seed;
        }
    }

    pub(super) fn is_resolved(&self) -> bool {
        self.is_seed_repeated && self.clean_runs >= self.clean_runs_needed
    }
}

/// A finding in all nights, also after it was resolved: one that returns is rarer than it seemed.
struct Occurrences {
    last: OpenFinding,
    is_open: bool,
    seen: u32,
    /// Clean runs between the first occurrence and the last.
    missed: u32,
}

impl Occurrences {
    fn after(earlier: Option<&Occurrences>, run: &NightRun, finding: &NightFinding) -> Occurrences {
        let seen = earlier.map_or(0, |earlier| earlier.seen) + 1;
        let missed = earlier.map_or(0, |earlier| earlier.missed + earlier.last.clean_runs);
        // Laplace's rule of succession, for the runs after the first occurrence.
        let frequency = f64::from(seen) / f64::from(seen + missed + 1);
        let needed = (DOUBT.ln() / (1.0 - frequency).ln()).ceil() as u32;
        let last = OpenFinding {
            cell: run.cell.clone(),
            finding: finding.clone(),
            seed: run.seed,
            clean_runs: 0,
            clean_runs_needed: needed.clamp(CLEAN_RUNS_MIN, CLEAN_RUNS_MAX),
            is_seed_repeated: false,
        };
        Occurrences { last, is_open: true, seen, missed }
    }
}

impl Nights {
    /// The findings of all nights that are neither resolved nor dismissed.
    pub fn open_findings(&self) -> Vec<OpenFinding> {
        let mut all: BTreeMap<&String, Occurrences> = BTreeMap::new();
        for night in &self.nights {
            all.retain(|fingerprint, _| !night.dismissed.contains(fingerprint));
            for run in &night.runs {
                for (fingerprint, known) in &mut all {
                    known.last.count(run);
                    known.is_open &=
                        run.resolved.iter().all(|gone| gone.fingerprint != **fingerprint);
                }
                for finding in &run.findings {
                    let known = Occurrences::after(all.get(&finding.fingerprint), run, finding);
                    all.insert(&finding.fingerprint, known);
                }
            }
        }
        all.into_values().filter(|known| known.is_open).map(|known| known.last).collect()
    }

    /// Gives the last night the open findings that its own runs do not have.
    pub fn carry_over(&mut self) {
        let mut open = self.open_findings();
        if let Some(night) = self.nights.last_mut() {
            open.retain(|open| !night.runs.iter().any(|run| run.has(&open.finding)));
            night.open = open;
        }
    }

    /// The seed that the next run of a cell has to repeat. Settings may allow an anomaly in every
    /// night, so such a finding leaves the cell its new seeds until a run is clean.
    pub fn seed_to_repeat(&self, cell: &str) -> Option<u64> {
        let mut due = self.open_findings();
        due.retain(|open| open.cell == cell && !open.is_seed_repeated);
        due.retain(|open| open.finding.promised || open.clean_runs > 0);
        due.iter().max_by_key(|open| (open.finding.promised, open.clean_runs)).map(|open| open.seed)
    }
}

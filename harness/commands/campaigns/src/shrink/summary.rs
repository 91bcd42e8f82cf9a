//! The result of shrinking: `shrink.json`, and its text for the terminal.

use super::Request;
use super::candidate::Size;
use crate::failure::{Failure, Signature};
use model::verdict::VerdictKind;
use reports::facts::Facts;
use reports::formatting::{counted, duration};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

/// The shortest plan that reproduces a failure, and how often it does so on each target.
#[derive(Serialize, JsonSchema)]
pub struct Summary {
    schema: &'static str,
    pub(super) directory: PathBuf,
    /// The original run, and its target.
    run: PathBuf,
    pub(super) target: String,
    pub(super) failure: Failure,
    pub(super) original: Size,
    /// `None`: no trial has reproduced the failure.
    pub(super) best: Option<Best>,
    pub(super) search: Tally,
    /// The final trials: on the target of the search, and on each release.
    pub(super) measured: Vec<Tally>,
    others: Vec<Other>,
    /// Why trials were left out.
    pub(super) cut_short: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub struct Best {
    pub size: Size,
    pub file: PathBuf,
    pub again: String,
    /// A trial in which it failed.
    pub run: PathBuf,
}

/// A further failure of the original run or of a trial.
#[derive(Serialize, JsonSchema)]
struct Other {
    failure: Failure,
    run: PathBuf,
    /// Among those of the original run.
    number: Option<usize>,
}

#[derive(Default, Serialize, JsonSchema)]
pub struct Tally {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub target: String,
    trials: u64,
    reproduced: u64,
    other_failures: u64,
    unknown: u64,
    last_unknown: Option<String>,
    /// The known findings as which the failure was recognised on this target.
    pub known: BTreeSet<String>,
    /// The last trial that reproduced the failure.
    run: Option<PathBuf>,
}

/// The result of one trial.
#[derive(PartialEq)]
pub enum Outcome {
    /// It had the failure that is shrunk.
    Same,
    /// It had only other failures, of which this is the first.
    Other(Signature),
    Passed(VerdictKind),
    Unknown(String),
}

impl Tally {
    pub fn add(&mut self, outcome: &Outcome, run: &Path) {
        self.trials += 1;
        match outcome {
            Outcome::Same => {
                self.reproduced += 1;
                self.run = Some(run.into());
            }
            Outcome::Other(_) => self.other_failures += 1,
            Outcome::Passed(_) => {}
            Outcome::Unknown(why) => {
                self.unknown += 1;
                self.last_unknown = Some(why.clone());
            }
        }
    }
}

impl Summary {
    pub(super) fn new(
        request: &Request,
        facts: &Facts,
        failure: Failure,
        others: Vec<Failure>,
        original: Size,
    ) -> Summary {
        let releases = request.releases.iter().map(|version| format!("Apache Kafka {version}"));
        let targets = [facts.info.target.clone()].into_iter().chain(releases);
        let numbers = (1..).filter(|number| *number != request.failure).map(Some);
        let other = |(failure, number)| Other { failure, run: request.run.into(), number };
        Summary {
            schema: "highwater/shrink/1",
            directory: PathBuf::new(),
            run: request.run.into(),
            target: facts.info.target.clone(),
            failure,
            original,
            best: None,
            search: Tally::default(),
            measured: targets.map(|target| Tally { target, ..Tally::default() }).collect(),
            others: others.into_iter().zip(numbers).map(other).collect(),
            cut_short: None,
        }
    }

    pub(super) fn add_other(&mut self, failure: &Failure, run: &Path) {
        if self.others.iter().all(|other| other.failure.signature != failure.signature) {
            self.others.push(Other { failure: failure.clone(), run: run.into(), number: None });
        }
    }

    fn tallies(&self) -> impl Iterator<Item = &Tally> {
        self.measured.iter().chain([&self.search])
    }

    /// The report of a run of the shortest plan. `None`: no trial has reproduced the failure.
    pub fn report(&self) -> Option<PathBuf> {
        self.best.as_ref().map(|best| best.run.join("report.html"))
    }

    pub(super) fn trials(&self) -> u64 {
        self.tallies().map(|tally| tally.trials).sum()
    }

    pub(super) fn refers_to(&self, run: &Path) -> bool {
        self.best.iter().any(|best| best.run == run)
            || self.others.iter().any(|other| other.run == run)
            || self.tallies().any(|tally| tally.run.as_deref() == Some(run))
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let conclusive_trials = self.search.trials - self.search.unknown;
        let word = match (&self.best, conclusive_trials) {
            (Some(_), _) => "REPRODUCED",
            (None, 0) => "UNKNOWN",
            (None, _) => "NOT REPRODUCED",
        };
        writeln!(f, "{word}  {}", self.failure.signature)?;
        let mut row = |label: &str, text: &dyn fmt::Display| writeln!(f, "{label:<10}{text}");
        self.failure.known().iter().try_for_each(|known| row("known", known))?;
        row(
            "original",
            &format!("{} on {}. {}", self.original, self.target, self.failure.summary),
        )?;
        if let Some(best) = &self.best {
            let trials = counted(self.search.trials, "trial", "trials");
            row("plan", &format!("{}, after {trials}", best.size))?;
            self.measured.iter().try_for_each(|tally| row("fails", tally))?;
            row("report", &best.run.join("report.html").display())?;
            row("repeat", &best.again)?;
        } else {
            row("fails", &self.search)?;
            row("verdict", &"The original run is still broken. Its report has the evidence.")?;
            row("report", &self.run.join("report.html").display())?;
        }
        for Other { failure, run, number } in &self.others {
            let known = failure.known().map(|known| format!(", known as {}", known.id));
            let place = match number {
                Some(number) => format!("the original run (--failure {number})"),
                None => run.display().to_string(),
            };
            row(
                "also",
                &format!("{}{}, in {place}", failure.signature, known.unwrap_or_default()),
            )?;
        }
        self.cut_short.iter().try_for_each(|why| row("note", why))
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.trials {
            0 => f.write_str("not measured")?,
            all => write!(f, "in {} of {}", self.reproduced, counted(all, "trial", "trials"))?,
        }
        if !self.target.is_empty() {
            write!(f, " on {}", self.target)?;
        }
        self.known.iter().try_for_each(|id| write!(f, ", known as {id}"))?;
        if self.other_failures > 0 {
            write!(f, "; {} had another failure", self.other_failures)?;
        }
        self.last_unknown.iter().try_for_each(|why| write!(f, "; {} unknown: {why}", self.unknown))
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}", counted(self.faults, "fault", "faults"), duration(self.run_ms))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Same => f.write_str("same failure"),
            Outcome::Other(signature) => write!(f, "another failure, {signature}"),
            Outcome::Passed(verdict) => f.write_str(verdict.as_str()),
            Outcome::Unknown(why) => write!(f, "unknown: {why}"),
        }
    }
}

//! `highwater explore`: a series of rounds within a time budget. Each round is an ordinary run,
//! whose steps the `explorer` chooses.
//!
//! The `target` says what is possible, the `planner` combines drawn `settings`, a `load` and
//! perhaps a `mirror` with entries of the `corpus`, and the `journal` collects the results.
//!
//! Guarantees: the report and the corpus are saved after every round. No round follows one that
//! may have left an external cluster unhealthy, or in which it has failed.

mod corpus;
mod draw;
mod journal;
mod load;
mod mirror;
mod planner;
mod retention;
mod settings;
mod suspicion;
mod target;

pub use explorer::Subject;
pub use target::Target;

use anyhow::{Context, Result};
use console::{Exit, Interrupt, Progress, ProgressMode};
use corpus::Corpus;
use explorer::Guidance;
use journal::Journal;
use model::verdict::VerdictKind;
use planner::{PlannedRound, Planner};
use reports::exploration::{Exploration, Round};
use runner::{Request, ReusedCluster, Stop};
use running_time::Clock;
use std::time::Duration;
use store::Store;

/// The directory of explorations in a store.
pub(crate) const DIRECTORY: &str = "explore";
/// After so many rounds in a row that could not run, the drawn settings are not the reason.
const ERRORS_MAX: usize = 3;
/// The time left for a round that no budget shortens.
const UNLIMITED_MS: u64 = u64::MAX;

/// The time budget and the seed of an exploration, and where it stores its results.
pub struct Options<'a> {
    pub budget: Duration,
    pub seed: u64,
    /// The store with the corpus and the undo records.
    pub store: &'a Store,
    /// The store in which the directory of the exploration is created.
    pub results: &'a Store,
    pub progress: ProgressMode,
    /// Shows the progress of each round as that of a run.
    pub is_verbose: bool,
    pub interrupt: &'a Interrupt,
}

/// The plan of a round without a corpus entry, with all faults that it may inject.
///
/// # Errors
/// No valid round can be drawn, or an external cluster cannot be surveyed.
pub fn preview(target: &Target, seed: u64) -> Result<String> {
    let round = Planner::new(target, seed).draw_round(UNLIMITED_MS)?;
    let mut text = round.plan.to_toml();
    for what in target.not_checked() {
        text += &format!("# not checked: {what}\n");
    }
    if target.is_external() {
        for line in targets::external::reach(&round.plan)?.lines() {
            text += &format!("# {line}\n");
        }
    }
    Ok(text)
}

/// Runs rounds until the budget is used up, or until no further one may follow.
///
/// # Errors
/// No round was begun. A later error makes the exploration incomplete instead.
pub fn run(target: &Target, options: &Options<'_>) -> Result<(Exploration, Exit)> {
    // Invalid usage is reported before anything is created.
    Planner::new(target, options.seed).draw_round(UNLIMITED_MS)?;
    running_time::start().context("the operating system refused a thread")?;
    let corpus = Corpus::open(options.store, &target.name, target.subject)?;
    let (clock, budget_ms) = (Clock::start(), options.budget.as_millis() as u64);
    let journal = Journal::create(target, &corpus, options.results, options.seed)?;
    let mode =
        if options.progress == ProgressMode::None { options.progress } else { ProgressMode::Lines };
    let mut rounds = Rounds {
        // With the same seed and a grown corpus, the search covers new ground.
        planner: Planner::new(target, options.seed ^ (corpus.rounds() << 32)),
        store: Store::at(journal.directory().path()).inside(options.store),
        progress: Progress::start(mode, clock, budget_ms),
        cluster: ReusedCluster::default(),
        errors: 0,
        target,
        options,
        clock,
        corpus,
        journal,
    };
    let (incomplete, exit) = match rounds.run_until(budget_ms) {
        _ if options.interrupt.is_signalled() => {
            let why = format!("interrupted by {}", options.interrupt.signal());
            (Some(why), options.interrupt.exit())
        }
        Ok(incomplete) => (incomplete, Exit::Held),
        Err(error) => (Some(format!("{error:#}")), Exit::for_error(&error)),
    };
    rounds.journal.add_unrepeated(&rounds.corpus);
    let exploration = rounds.journal.finish(incomplete, clock.ms());
    let exit = exit.worst(Exit::for_verdict(exploration.verdict));
    Ok((exploration, exit))
}

struct Rounds<'a> {
    target: &'a Target,
    options: &'a Options<'a>,
    clock: Clock,
    progress: Progress,
    store: Store,
    planner: Planner<'a>,
    cluster: ReusedCluster,
    corpus: Corpus,
    journal: Journal,
    /// How many rounds in a row could not run.
    errors: usize,
}

impl Rounds<'_> {
    /// Runs rounds until `end_ms`. Returns the reason if they had to stop before that.
    fn run_until(&mut self, end_ms: u64) -> Result<Option<String>> {
        let (name, seed) = (&self.target.name, self.options.seed);
        self.progress.event(&format!("exploring {name}, seed {seed}; {}", self.corpus.summary()));
        let (overhead_ms, least_ms) = self.target.round_overhead_and_least_ms();
        if end_ms <= overhead_ms + least_ms {
            let seconds = (overhead_ms + least_ms).div_ceil(1000);
            return Ok(Some(format!("a round needs more than {seconds} s; raise --budget")));
        }
        loop {
            let left_ms = end_ms.saturating_sub(self.clock.ms() + overhead_ms);
            if left_ms < least_ms || self.options.interrupt.is_set() {
                return Ok(None);
            }
            let planned = self.planner.next(&mut self.corpus, left_ms)?;
            if let Some(why) = self.run_one(&planned)? {
                return Ok(Some(why));
            }
        }
    }

    /// Runs one round, and records it. Returns the reason if no further round may follow.
    fn run_one(&mut self, planned: &PlannedRound) -> Result<Option<String>> {
        let (number, began_ms) = (self.journal.next_number(), self.clock.ms());
        let mut round = Round {
            settings: planned.description(),
            entry: planned.entry.clone(),
            is_cluster_reused: self.cluster.serves(&planned.plan),
            ..Round::unknown(String::new())
        };
        let entry =
            round.entry.as_ref().map_or(String::new(), |name| format!("; begins with {name}"));
        self.progress.event(&format!("round {number}  {}{entry}", round.settings));
        let result = self.cluster.run(Request {
            plan: &planned.plan,
            text: &planned.text,
            seed: planned.seed,
            store: &self.store,
            progress: self.options.progress.unless(!self.options.is_verbose),
            keep_data: false,
            again: String::new(),
            interrupt: self.options.interrupt,
            namespaces: None,
            explore: Some(Guidance { subject: self.target.subject, known: self.corpus.coverage() }),
            allows_repeated_failures: false,
        });
        round.ended_ms = self.clock.ms();
        if !self.cluster.serves(&planned.plan) {
            self.planner.change_cluster();
        }
        let finished = match result {
            Ok(finished) => finished,
            Err(error) => return self.record_error(round, error).map(|()| None),
        };
        self.errors = 0;
        round.is_interrupted =
            self.options.interrupt.is_set() && finished.record.interrupted.is_some();
        if finished.facts.verdict.verdict != VerdictKind::Unknown {
            self.corpus.unrepeated.retain(|name| Some(name) != planned.entry.as_ref());
        }
        let failures = crate::failure::failures(&finished.facts, &finished.run);
        // The findings are recorded even if the corpus cannot be written.
        let learned = self.corpus.learn(&finished, &failures);
        let novelty = learned.as_ref().copied().unwrap_or_default();
        (round.new_states, round.new_pairs) = (novelty.states, novelty.pairs);
        self.journal.add_states(&planned.plan, &finished, began_ms);
        let line = outcome(self.journal.add_finished(round, &finished, &failures));
        self.progress.event(&format!("round {number}  {line}"));
        self.journal.save(self.target).and(learned)?;
        Ok(reason_to_stop(finished.stop, self.options.interrupt.is_set()))
    }

    /// Records a round that could not run. Returns the error if no further round may follow.
    fn record_error(&mut self, mut round: Round, error: anyhow::Error) -> Result<()> {
        let (interrupt, is_refused) = (self.options.interrupt, error.is::<console::Refused>());
        // After a signal the search is incomplete anyway. The end of the budget explains only that
        // a round did not start.
        if interrupt.is_signalled() || interrupt.is_set() && is_refused {
            return Ok(());
        }
        self.errors += 1;
        round.because = format!("it could not run: {error:#}");
        // Only an external cluster's refusal is harmless. Any other error may have come after the
        // faults, and may hide a broken promise.
        round.is_suspect = !(self.target.is_external() && is_refused);
        let line = format!("round {}  {}", self.journal.next_number(), round.because);
        self.journal.add(round);
        if self.target.is_external() || self.errors == ERRORS_MAX {
            return Err(error);
        }
        self.progress.event(&line);
        self.journal.save(self.target)
    }
}

/// Why no round may follow one that ended with `stop`. The end of the budget explains a round's
/// early end, but not a quarantine.
fn reason_to_stop(stop: Option<Stop>, is_budget_over: bool) -> Option<String> {
    match stop? {
        Stop::EarlyEnd(_) if is_budget_over => None,
        stop => Some(stop.into_message()),
    }
}

fn outcome(round: &Round) -> String {
    let Round { verdict, faults, new_states, new_pairs, because, .. } = round;
    let counts = format!("faults {faults}, new states {new_states}, new steps {new_pairs}");
    match *verdict == VerdictKind::Held && !round.needs_attention() {
        true => format!("held · {counts}"),
        false => format!("{} · {counts} · {because}", verdict.as_str()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_the_budget_does_not_hide_a_quarantine() {
        let stops = |stop, is_budget_over| reason_to_stop(Some(stop), is_budget_over).is_some();
        assert!(stops(Stop::Quarantine(String::new()), true));
        assert!(stops(Stop::EarlyEnd(String::new()), false));
        assert!(!stops(Stop::EarlyEnd(String::new()), true));
    }
}

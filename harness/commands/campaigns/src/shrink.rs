//! `highwater shrink`: reduces a failing run on real processes to a short plan (decision 64).
//!
//! The run's faults become a `candidate` (`original`), which the `search` reduces by `trials`. Each
//! trial is an ordinary run. The best plan and the [`Summary`] are on disk after every trial, and
//! the original run is only read. An external cluster is never taken from the stored plan.

mod candidate;
mod original;
mod search;
mod summary;
#[cfg(test)]
mod tests;
mod trials;

pub use summary::Summary;

use crate::failure::{Failure, failures};
use anyhow::Result;
use console::{Exit, Interrupt, ProgressMode, Refused};
use original::Original;
use plan::{Override, Plan};
use reports::facts::Facts;
use std::path::Path;
use std::time::Duration;
use store::{RunDir, Store};
use targets::local::isolation;
use targets::software::releases::Release;
use trials::{Runs, Target};

/// Which failure of which stored run is shrunk, on which brokers, and within what time.
pub struct Request<'a> {
    pub run: &'a Path,
    /// Which of the run's failures, from 1.
    pub failure: usize,
    pub budget: Duration,
    /// The number of trials that measure how often the result reproduces the failure.
    pub trials: u32,
    /// The releases of Apache Kafka on which the result is also measured.
    pub releases: &'a [String],
    pub overrides: Vec<Override>,
    /// The same overrides as arguments for a shell.
    pub options: Vec<String>,
    /// The user's consent to provoke the failure on an external cluster.
    pub allows_repeated_failures: bool,
    pub store: &'a Store,
    pub progress: ProgressMode,
}

/// The failure that [`shrink`] would reduce, and the plan that it begins with. Runs nothing.
///
/// # Errors
/// The run cannot be read or has no such failure, or its external cluster is not named again.
pub fn preview(request: &Request) -> Result<String> {
    let (run, facts) = open(request.run)?;
    let failure = take_requested(&mut failures(&facts, &run), request, &facts)?;
    let original = Original::read(&run, &facts, &failure, &request.overrides)?;
    let plan = original.whole.text(&request.overrides);
    Ok(format!("# failure {}: {}\n{plan}", request.failure, failure.signature))
}

/// Searches for a short plan with the failure, and measures how often that plan fails. Must be
/// called before the process has a second thread.
///
/// # Errors
/// As for [`preview`]; or consent or software is missing, or the results cannot be written.
pub fn shrink(request: &Request) -> Result<(Summary, Exit)> {
    let (run, facts) = open(request.run)?;
    let mut others = failures(&facts, &run);
    let failure = take_requested(&mut others, request, &facts)?;
    let original = Original::read(&run, &facts, &failure, &request.overrides)?;
    let own = Target { overrides: request.overrides.clone(), options: request.options.clone() };
    let plan = own.load(&original.whole)?;
    require_consent(&plan, request)?;
    runner::fetch(&plan, request.progress)?;
    let mut targets = vec![own];
    for version in request.releases {
        let release = Release::new(version)?;
        release.fetch(request.progress)?;
        let target = targets[0].on_release(version, release.home());
        // The whole plan may be invalid for this release, and the reduced plan still be valid.
        if let Ok(plan) = target.load(&original.whole) {
            runner::fetch(&plan, request.progress)?;
        }
        targets.push(target);
    }
    isolation::enter(&plan)?;
    let interrupt = Interrupt::install()?;
    // The budget ends a trial, but does not shorten its healing.
    let healing_limit = request.budget + Duration::from_millis(plan.duration_ms_max());
    interrupt.after(request.budget, healing_limit)?;

    let summary = Summary::new(request, &facts, failure, others, original.whole.size());
    let mut runs = Runs::new(request, targets, summary, &interrupt)?;
    let best = search::search(original.starts(), request.trials, &mut runs);
    let summary = runs.finish(best.as_ref())?;
    let exit = if best.is_some() { Exit::Broken } else { interrupt.exit() };
    Ok((summary, exit))
}

fn open(directory: &Path) -> Result<(RunDir, Facts)> {
    let run = RunDir::open(directory)?;
    let facts = run.read_json("facts.json").or_else(|_| analysis::stored::facts_of(&run))?;
    Ok((run, facts))
}

fn take_requested(all: &mut Vec<Failure>, request: &Request, facts: &Facts) -> Result<Failure> {
    if (1..=all.len()).contains(&request.failure) {
        return Ok(all.remove(request.failure - 1));
    }
    let (run, verdict) = (request.run.display(), facts.verdict.verdict.as_str());
    let mut list = String::new();
    for (number, failure) in (1..).zip(all.iter()) {
        list += &format!("\n  {number}  {}", failure.signature);
    }
    let why = if all.is_empty() {
        format!("nothing to shrink: the verdict of {run} is {verdict}; name a broken run")
    } else {
        format!("{run} has no failure {}; use one of:{list}", request.failure)
    };
    Err(Refused::usage(why).into())
}

fn require_consent(plan: &Plan, request: &Request) -> Result<()> {
    if !plan.has_external_site() {
        return Ok(());
    }
    let why = if !request.allows_repeated_failures {
        "shrinking provokes the failure many times, which could also lose records of other topics \
         on this cluster; add --allow-repeated-failures, or use local brokers with --kafka VERSION"
    } else if !request.releases.is_empty() {
        "--releases needs local brokers; shrink the run without it, and then one of its trials \
         with --kafka VERSION and --releases"
    } else {
        return Ok(());
    };
    Err(Refused::usage(why).into())
}

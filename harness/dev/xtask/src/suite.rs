//! Runs the tests, each in a process of its own (docs/testing.md).
//!
//! `set_up` provides what they need, and `catalogue` builds and lists them. `schedule` decides
//! which run side by side, `case` runs one, and `results` records and reports the outcomes.

mod case;
mod catalogue;
mod leftovers;
mod results;
mod schedule;
pub mod set_up;

use crate::workspace;
use anyhow::{Result, ensure};
use case::{Case, Environment};
use results::Results;
use std::num::NonZero;
use xshell::{Shell, cmd};

#[derive(clap::Args)]
pub struct Args {
    /// Run only tests whose name contains a WORD
    #[arg(value_name = "WORD")]
    words: Vec<String>,
    /// Fetch what the tests need, name missing system packages, and fail instead of skipping
    #[arg(long)]
    strict: bool,
    /// Run the default suite and then the long tests, which take hours; implies --strict
    #[arg(long)]
    all: bool,
    /// Run only the long tests; implies --strict
    #[arg(long, conflicts_with = "all")]
    long: bool,
    /// Leave out the tests that have passed since they last ran without this option
    #[arg(long)]
    resume: bool,
    /// How many tests with real processes run side by side [default: two for each core]
    #[arg(long, short, value_name = "N")]
    jobs: Option<NonZero<usize>>,
}

/// The suites in ascending order: the long tests need all that the default suite needs.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub enum Suite {
    Default,
    Long,
}

pub fn run(sh: &Shell, args: Args) -> Result<()> {
    let largest = if args.all || args.long { Suite::Long } else { Suite::Default };
    let is_strict = args.strict || largest == Suite::Long;
    // Selected tests need only a part of the packages, and each fails without its own.
    if is_strict && args.words.is_empty() {
        set_up::check_machine(sh, largest)?;
    }
    let variables = if is_strict { set_up::fetch(sh, largest)? } else { Vec::new() };

    let mut catalogues = Vec::new();
    if !args.long {
        catalogues.push(catalogue::default_suite(sh)?);
    }
    if largest == Suite::Long {
        catalogues.push(catalogue::long_suite(sh)?);
    }
    let words = &args.words;
    let is_selected =
        |case: &Case| words.is_empty() || words.iter().any(|word| case.name.contains(word));
    catalogues.iter_mut().for_each(|catalogue| catalogue.cases.retain(is_selected));
    let cases = catalogues.iter().flat_map(|catalogue| &catalogue.cases);
    let names: Vec<String> = cases.map(|case| case.name.clone()).collect();
    ensure!(
        !names.is_empty(),
        "no test's name contains {}{}",
        words.join(" or "),
        if args.all { "" } else { "; --all searches both suites" }
    );

    let out = workspace::output_directory(sh, "tests")?;
    let mut results = Results::open(&out, names, commit(sh), args.resume)?;
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let limits = schedule::Limits { cores, waiting: args.jobs.map_or(2 * cores, NonZero::get) };
    let ended = catalogues.into_iter().try_for_each(|mut catalogue| {
        catalogue.cases.retain(|case| !results.has_passed(&case.name));
        let environment =
            Environment { out: &out, variables: &variables, highwater: &catalogue.highwater };
        let run = |case: &Case, company| case.run(&environment, company);
        schedule::run(&catalogue.cases, limits, run, |case, run| results.record(&case.name, run))
    });
    // The results are reported also after an error or an interrupt.
    ended.and(results.report(is_strict))
}

fn commit(sh: &Shell) -> String {
    let root = workspace::root();
    let described = cmd!(sh, "git -C {root} describe --always --dirty").ignore_stderr().read();
    described.unwrap_or_else(|_| "unknown".into())
}

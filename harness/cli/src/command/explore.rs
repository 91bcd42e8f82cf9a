//! `highwater explore`.

use crate::cli::ExploreArgs;
use crate::overrides;
use anyhow::Result;
use campaigns::exploration::{self, Options, Target};
use campaigns::plans;
use console::{Interrupt, terminal};
use std::io::Write;
use std::process::ExitCode;
use store::Store;

pub fn explore(args: &ExploreArgs, quiet: bool, is_verbose: bool) -> Result<ExitCode> {
    let mut overrides = overrides::of(&args.target, &args.application, &args.set)?;
    if let Some(defect) = &args.defect {
        super::run::known_defect(defect)?;
        overrides.push(("target.defects".into(), format!("[{defect:?}]")));
    }
    let progress = args.progress.unless(quiet);
    overrides::fetch_kafka(&args.target, progress)?;
    let target = Target::find(args.subject, overrides, &args.faults, progress)?;
    let seed = args.seed.unwrap_or_else(plans::drawn_seed);
    if args.dry_run {
        write!(secrets::stdout(), "{}", exploration::preview(&target, seed)?)?;
        return Ok(ExitCode::SUCCESS);
    }
    let (store, interrupt) = (&Store::at(&args.store.out), &Interrupt::install()?);
    let options = Options {
        budget: args.budget,
        seed,
        store,
        results: store,
        progress,
        is_verbose,
        interrupt,
    };
    let (exploration, exit) = exploration::run(&target, &options)?;
    let printed = match args.json {
        true => serde_json::to_string_pretty(&exploration)? + "\n",
        false => reports::exploration::text(&exploration),
    };
    // A closed pipe must not change the exit code.
    let _ = write!(terminal::stdout_unless(args.json), "{printed}");
    Ok(exit.into())
}

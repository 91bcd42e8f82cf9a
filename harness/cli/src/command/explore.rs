//! `highwater explore`: searches for bugs in rounds with drawn settings and faults.

use crate::cli::ExploreArgs;
use crate::plan_options::PlanOptions;
use anyhow::Result;
use campaigns::exploration::{self, Options, Target};
use campaigns::plans;
use console::Interrupt;
use plan::Override;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

pub fn explore(args: &ExploreArgs, quiet: bool, is_verbose: bool) -> Result<ExitCode> {
    let options = PlanOptions {
        set: args.set.clone(),
        software: args.software.clone(),
        cluster: args.cluster.clone(),
        application: args.application.clone(),
        mirror_maker: args.mirror_maker.clone(),
        ..PlanOptions::default()
    };
    let mut overrides = options.overrides()?;
    if let Some(defect) = &args.defect {
        super::run::require_known_defect(defect)?;
        overrides
            .push(Override::new("target.defects", vec![defect.as_str()]).by_option("--defect"));
    }
    let progress = args.output.progress.unless(quiet);
    let browser = args.output.browser();
    options.fetch_kafka(progress)?;
    let target = Target::find(args.subject, overrides, &args.faults, progress)?;
    let seed = args.seed.unwrap_or_else(plans::drawn_seed);
    if args.dry_run {
        write!(secrets::stdout(), "{}", exploration::preview(&target, seed)?)?;
        return Ok(ExitCode::SUCCESS);
    }
    let (store, interrupt) = (&args.output.store(), &Interrupt::install()?);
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
    args.output.print(&exploration, &reports::exploration::text(&exploration))?;
    browser.show(&Path::new(&exploration.directory).join("report.html"));
    Ok(exit.into())
}

//! `highwater shrink`.

use crate::cli::ShrinkArgs;
use crate::overrides;
use anyhow::Result;
use campaigns::shrink::Request;
use std::io::Write;
use std::process::ExitCode;
use store::Store;

pub fn shrink(args: &ShrinkArgs, quiet: bool) -> Result<ExitCode> {
    let progress = args.progress.unless(quiet);
    overrides::fetch_kafka(&args.target, progress)?;
    let (summary, exit) = campaigns::shrink::shrink(&Request {
        run: &args.run,
        failure: args.failure,
        budget: args.budget,
        trials: args.trials,
        releases: &args.releases,
        overrides: overrides::of(&args.target, &args.application, &args.set)?,
        options: overrides::words(&args.target, &args.application, &args.set),
        allows_repeated_failures: args.allow_repeated_failures,
        store: &Store::at(&args.store.out),
        progress,
    })?;
    let text = match args.json {
        true => serde_json::to_string_pretty(&summary)? + "\n",
        false => summary.to_string(),
    };
    write!(console::terminal::stdout_unless(args.json), "{text}")?;
    Ok(exit.into())
}

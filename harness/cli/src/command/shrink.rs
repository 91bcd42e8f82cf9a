//! `highwater shrink`: reduces a broken run to a short plan that reproduces its failure.

use crate::cli::ShrinkArgs;
use anyhow::Result;
use campaigns::shrink::Request;
use std::io::Write;
use std::process::ExitCode;

pub fn shrink(args: &ShrinkArgs, quiet: bool) -> Result<ExitCode> {
    let request = Request {
        run: &args.run,
        failure: args.failure,
        budget: args.budget,
        trials: args.trials,
        releases: &args.releases,
        overrides: args.options.overrides()?,
        options: args.options.words(),
        allows_repeated_failures: args.allow_repeated_failures,
        store: &args.output.store(),
        progress: args.output.progress.unless(quiet),
    };
    if args.dry_run {
        write!(secrets::stdout(), "{}", campaigns::shrink::preview(&request)?)?;
        return Ok(ExitCode::SUCCESS);
    }
    let browser = args.output.browser();
    args.options.fetch_kafka(request.progress)?;
    let (summary, exit) = campaigns::shrink::shrink(&request)?;
    args.output.print(&summary, &summary.to_string())?;
    if let Some(page) = summary.report() {
        browser.show(&page);
    }
    Ok(exit.into())
}

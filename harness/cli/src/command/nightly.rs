//! `highwater nightly`: runs plans within a time budget, compares the results with those of earlier
//! nights, and writes one page for all.

use crate::cli::{FailOn, NightlyArgs};
use anyhow::Result;
use campaigns::nights::archive::{Archive, DIRECTORY, INDEX};
use campaigns::nights::night::{self, Options};
use campaigns::nights::notify;
use console::{Exit, note, terminal};
use running_time::wall_ms;
use std::io::Write;
use std::process::ExitCode;

pub fn nightly(args: NightlyArgs, quiet: bool) -> Result<ExitCode> {
    let options = Options {
        plans: &args.plans,
        overrides: &|| {
            // The fetch is in this callback, so that its error is in the night's summary.
            if !args.dry_run {
                args.options.fetch_kafka(args.output.progress.unless(quiet))?;
            }
            args.options.overrides()
        },
        override_words: args.options.words(),
        store: &args.output.store.root,
        files: campaigns::audits::Files {
            producer_config: args.options.application.properties.producer_config.as_deref(),
            consumer_config: args.options.application.properties.consumer_config.as_deref(),
            accepted: args.accepted.as_deref(),
        },
        budget: args.budget,
        explore: args.explore.then_some(&args.faults[..]),
        keep: args.keep,
        notifies: !args.notify.is_empty(),
        progress: args.output.progress,
        quiet,
    };
    if args.dry_run {
        return dry_run(&options);
    }
    let browser = args.output.browser();
    let mut archive = Archive::open(&args.output.store.root, true).inspect_err(|error| {
        // Without a message, this would look like a night without findings.
        let date = reports::formatting::date(wall_ms());
        let summary = format!("**unknown** · {date}\n- the night could not run: {error:#}\n");
        send(&args.notify, &summary);
    })?;
    let ended = night::run(&options, &mut archive);
    let exit = finish(&args, &mut archive)?;
    browser.show(&archive.directory.join(INDEX));
    Ok(exit.worst(ended).into())
}

fn dry_run(options: &Options<'_>) -> Result<ExitCode> {
    let (candidates, not_run) = night::preview(options)?;
    for failed in &not_run {
        note!("{} cannot run: {}", failed.cell, failed.because);
    }
    for candidate in &candidates {
        let seconds = candidate.expected_ms / 1000;
        writeln!(terminal::stdout(), "{}  (about {seconds} s)", candidate.cell)?;
    }
    if options.explore.is_some() {
        writeln!(terminal::stdout(), "explore  (the rest of the budget)")?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints and sends the summary, and determines the exit code.
fn finish(args: &NightlyArgs, archive: &mut Archive) -> Result<Exit> {
    let summary = reports::nights::markdown(&archive.nights);
    let text = reports::nights::text(&archive.nights);
    let text = format!("{text}report   {}\n", archive.directory.join(INDEX).display());
    let verdict = archive.verdict_without_accepted();
    let night = archive.night();
    // A night with nothing but an error is not printed: the error is on stderr already.
    let has_result = night.error.is_none() || !night.runs.is_empty() || !night.open.is_empty();
    // The summary must be sent also if it cannot be printed.
    if has_result && let Err(error) = args.output.print(night, &text) {
        note!("cannot print the summary: {error}");
    }
    send(&args.notify, &summary);
    for to in &args.metrics {
        if let Err(why) = notify::publish(to, &reports::prometheus::night(night)) {
            note!("cannot publish the metrics: {why}; check --metrics");
        }
    }
    let exit = match args.fail_on.contains(&FailOn::Loss) && night.has_loss() {
        true => Exit::Broken,
        false => Exit::for_verdict(verdict).worst(Exit::for_objectives(night.objectives())),
    };
    if !args.fail_on.contains(&FailOn::Risk) {
        return Ok(exit);
    }
    Ok(night.audits.iter().map(|audit| super::audit::exit_of(audit.status)).fold(exit, Exit::worst))
}

/// Sends the summary to each target of `--notify`. A failure is only printed.
fn send(notify: &[String], summary: &str) {
    for to in notify {
        if let Err(why) = notify::send(to, summary) {
            note!(
                "cannot send the summary: {why}; check --notify. The summary is in \
                 {DIRECTORY}/summary.md of the store"
            );
        }
    }
}

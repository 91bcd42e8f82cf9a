//! `highwater nightly`: runs plans within a time budget, compares the results with those of earlier
//! nights, and writes one page for all.

use crate::cli::{FailOn, NightlyArgs};
use crate::overrides;
use anyhow::Result;
use campaigns::nights::archive::{Archive, DIRECTORY};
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
            // Here, a failed fetch is an error of the night, and is in its summary.
            if !args.dry_run {
                overrides::fetch_kafka(&args.target, args.progress.unless(quiet))?;
            }
            overrides::of(&args.target, &args.application, &args.set)
        },
        override_words: overrides::words(&args.target, &args.application, &args.set),
        store: &args.store.out,
        known: args.known.as_deref(),
        audit: campaigns::audits::Files {
            producer_config: args.application.producer_config.as_deref(),
            consumer_config: args.application.consumer_config.as_deref(),
            accepted: args.accepted.as_deref(),
        },
        dismiss: &args.dismiss,
        budget: args.budget,
        explore: args.explore.then_some(&args.faults[..]),
        keep: args.keep,
        notifies: !args.notify.is_empty(),
        progress: args.progress,
        quiet,
    };
    if args.dry_run {
        return dry_run(&options);
    }
    let mut archive = Archive::open(&args.store.out, true).inspect_err(|error| {
        // A missing message looks like a night without findings.
        let date = reports::formatting::date(wall_ms());
        send(
            &args.notify,
            &format!("**unknown** · {date}\n- the night could not run: {error:#}\n"),
        );
    })?;
    let ended = night::run(&options, &mut archive);
    Ok(finish(&args, &mut archive)?.worst(ended).into())
}

fn dry_run(options: &Options<'_>) -> Result<ExitCode> {
    let (candidates, not_run) = night::preview(options)?;
    for one in &not_run {
        note!("{} cannot run: {}", one.cell, one.because);
    }
    for one in &candidates {
        writeln!(terminal::stdout(), "{}  (about {} s)", one.cell, one.expected_ms / 1000)?;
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
    let page = archive.directory.join("index.html");
    let night = archive.night();
    let printed = match args.json {
        true => serde_json::to_string_pretty(night)?,
        false => format!("{text}report   {}", page.display()),
    };
    // An error alone is on stderr already.
    if night.error.is_none() || !night.runs.is_empty() || !night.open.is_empty() {
        // A closed pipe must change neither the message nor the exit code.
        let _ = writeln!(terminal::stdout_unless(args.json), "{printed}");
    }
    send(&args.notify, &summary);
    for to in &args.metrics {
        if let Err(why) = notify::publish(to, &reports::prometheus::night(night)) {
            note!("cannot publish the metrics: {why}; check --metrics");
        }
    }
    let exit = match args.fail_on.contains(&FailOn::Loss) && night.has_loss() {
        true => Exit::Broken,
        false => Exit::of(night.verdict).worst(Exit::of_objectives(night.objectives())),
    };
    let audits = night.audits.iter().filter(|_| args.fail_on.contains(&FailOn::Risk));
    Ok(audits.map(|audit| super::audit::exit_of(audit.status)).fold(exit, Exit::worst))
}

/// A summary that cannot be sent changes nothing else.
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

//! The `highwater` binary: parses the command line, runs the command and turns its result into an
//! exit code.
#![allow(
    clippy::disallowed_methods,
    reason = "the harness runs real processes and reads real clocks"
)]

mod cli;
mod command;
#[cfg(target_os = "linux")]
mod error_codes;
mod help;
#[cfg(target_os = "linux")]
mod leader_hints;
mod output;
mod plan_options;
#[cfg(target_os = "linux")]
mod producer_wakeups;

use clap::FromArgMatches;
use clap::error::ErrorKind;
use cli::{Cli, Command};
use console::{Exit, note, terminal};
use std::borrow::Cow;
use std::io::Write;
use std::process::ExitCode;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

fn main() -> ExitCode {
    secrets::register_process();
    mask_panics();
    let cli = match parse() {
        Ok(cli) => cli,
        Err(error) => return report_usage(&error),
    };
    let is_broker = matches!(cli.command, Command::Broker(_));
    if !is_broker {
        // The warnings of clients would bury the one line that each trial has.
        let has_trials = matches!(cli.command, Command::Shrink(_));
        start_logging(cli.verbose, cli.quiet || has_trials);
    }
    // Unwinding stops all processes that the command has started, before the process exits.
    match std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| command::dispatch(cli))) {
        Ok(Ok(code)) => code,
        Err(_) => {
            note!("highwater: this is a bug in highwater; please report it with the lines above");
            Exit::Bug.into()
        }
        // Not `note!`, which wraps lines: a broker's log has one line for each message.
        Ok(Err(error)) if is_broker => {
            let _ = writeln!(secrets::stderr(), "highwater: {error:#}");
            Exit::for_error(&error).into()
        }
        Ok(Err(error)) => {
            note!("highwater: {error:#}");
            Exit::for_error(&error).into()
        }
    }
}

/// Without a command, highwater runs the default plan.
fn parse() -> Result<Cli, clap::Error> {
    let mut matches = help::command().try_get_matches()?;
    if matches.subcommand().is_none() {
        let arguments = std::env::args_os().chain(["run".into()]);
        matches = help::command().try_get_matches_from(arguments)?;
    }
    Cli::from_arg_matches(&matches)
}

/// clap would exit with 2 for invalid usage, which means "unknown" here.
fn report_usage(error: &clap::Error) -> ExitCode {
    // The masked text is borrowed if it has no secret. clap then prints it, with its colours.
    match (help::renamed(error), secrets::mask(&error.to_string())) {
        (Some(renamed), _) => note!("highwater: {renamed}"),
        (None, Cow::Borrowed(_)) => drop(error.print()),
        (None, Cow::Owned(masked)) => note!("{masked}"),
    }
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => ExitCode::SUCCESS,
        _ => Exit::Usage.into(),
    }
}

/// Installs a panic hook that prints a message with a secret masked, and any other as usual.
fn mask_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| match secrets::mask(&panic.to_string()) {
        Cow::Borrowed(_) => print(panic),
        Cow::Owned(masked) => note!("{masked}"),
    }));
}

fn start_logging(verbose: u8, quiet: bool) {
    let lines = tracing_subscriber::fmt::layer().with_writer(terminal::stderr).with_target(false);
    tracing_subscriber::registry().with(lines).with(log_filter(verbose, quiet)).init();
}

/// Warnings by default, more with `-v` and `-vv`. `-q` leaves out those of the clients, but not
/// those about what a run leaves behind.
fn log_filter(verbose: u8, quiet: bool) -> Targets {
    let level = match verbose {
        0 => Level::WARN,
        1 => Level::INFO,
        _ => Level::DEBUG,
    };
    let client_level = if quiet && verbose == 0 { Level::ERROR } else { level };
    Targets::new().with_default(level).with_targets(
        ["highwater_clients", "rdkafka", "librdkafka"].map(|target| (target, client_level)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quiet_leaves_out_only_the_warnings_of_clients() {
        let warns = |target, quiet| log_filter(0, quiet).would_enable(target, &Level::WARN);
        let client = std::any::type_name::<dyn clients::History>().trim_start_matches("dyn ");
        assert!(warns(client, false) && !warns(client, true) && warns(module_path!(), true));
    }
}

//! The `highwater` binary: parses the command line, runs the command and turns its result into an exit code.
#![allow(
    clippy::disallowed_methods,
    reason = "the harness runs real processes and reads real clocks"
)]

mod analysis;
mod cli;
mod command;
mod describe_probe;
#[cfg(target_os = "linux")]
mod error_codes;
mod exit;
mod history_file;
mod interrupt;
mod live_analysis;
mod lost_records;
mod measure;
mod metrics;
mod nearby;
mod nights;
mod observer;
mod obstacles;
mod progress;
mod recorder;
mod render;
mod replicas;
mod run_record;
mod runner;
mod spill;
mod stderr;
mod store;
mod target;

use clap::Parser;
use clap::error::ErrorKind;
use cli::{Cli, Command};
use exit::Exit;
use std::borrow::Cow;
use std::process::ExitCode;
use stderr::note;

fn main() -> ExitCode {
    secrets::register_process();
    mask_panics();
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            // clap exits with 2 for invalid usage, which means "unknown" here.
            match secrets::mask(&error.to_string()) {
                Cow::Borrowed(_) => drop(error.print()),
                Cow::Owned(masked) => note!("{masked}"),
            }
            let requested =
                matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
            return if requested { ExitCode::SUCCESS } else { Exit::Usage.into() };
        }
    };
    let is_broker = matches!(cli.command, Some(Command::Broker(_)));
    if !is_broker {
        start_logging(cli.verbose);
    }
    // Unwinding stops all processes that the command has started, before the process exits.
    match std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| command::dispatch(cli))) {
        Ok(Ok(code)) => code,
        Err(_) => {
            note!("highwater: this is a bug in highwater; please report it with the lines above");
            Exit::Bug.into()
        }
        // The reader has closed the pipe: `highwater list runs | head`.
        Ok(Err(error)) if is_broken_pipe(&error) => ExitCode::SUCCESS,
        Ok(Err(error)) => {
            note!("highwater: {error:#}");
            Exit::of_error(&error).into()
        }
    }
}

fn mask_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| match secrets::mask(&panic.to_string()) {
        Cow::Borrowed(_) => print(panic),
        Cow::Owned(masked) => note!("{masked}"),
    }));
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let io = |cause: &(dyn std::error::Error + 'static)| {
        let direct = cause.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
        direct.or_else(|| cause.downcast_ref::<serde_json::Error>()?.io_error_kind())
    };
    error.chain().any(|cause| io(cause) == Some(std::io::ErrorKind::BrokenPipe))
}

/// Logs to stderr: warnings by default, more with `-v` and `-vv`.
fn start_logging(verbose: u8) {
    let level = match verbose {
        0 => tracing::Level::WARN,
        1 => tracing::Level::INFO,
        _ => tracing::Level::DEBUG,
    };
    tracing_subscriber::fmt()
        .with_max_level(level)
        .with_writer(secrets::stderr)
        .with_target(false)
        .init();
}

//! The commands, one file each.

mod app;
mod audit;
mod broker;
mod check;
mod cluster;
mod compare;
mod doctor;
mod driver;
mod explore;
mod history;
mod init;
mod list;
mod nightly;
mod report;
mod run;
mod shrink;
mod sim;
mod watch;

use crate::cli::{Cli, Command};
use anyhow::Result;
use clap::CommandFactory;
use std::io::Write;
use std::process::ExitCode;

/// Runs the command.
pub fn dispatch(cli: Cli) -> Result<ExitCode> {
    let quiet = cli.quiet;
    match cli.command {
        Command::Run(args) => run::run(args, quiet),
        Command::App(args) => app::app(args, quiet),
        Command::Keep { command } => Ok(program::keep(&command).into()),
        Command::Audit(args) => audit::audit(&args, quiet),
        Command::Watch(args) => watch::watch(args, quiet),
        Command::Init(args) => init::init(args),
        Command::Check(args) => check::check(&args),
        Command::History(command) => history::history(&command),
        Command::Report(args) => report::report(&args),
        Command::Shrink(args) => shrink::shrink(&args, quiet),
        Command::Compare(args) => compare::compare(args, quiet),
        Command::Explore(args) => explore::explore(&args, quiet, cli.verbose > 0),
        Command::Nightly(args) => nightly::nightly(args, quiet),
        Command::Sim(args) => sim::sim(&args, quiet),
        Command::Cluster(command) => cluster::cluster(command),
        Command::Broker(args) => broker::broker(&args),
        Command::Driver(command) => driver::driver(command, quiet),
        Command::List(args) => list::list(&args),
        Command::Doctor(args) => doctor::doctor(&args, cli.quiet),
        Command::Completions { shell } => {
            // Into memory first: clap panics if it cannot write.
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "highwater", &mut script);
            secrets::stdout().write_all(&script)?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Man { directory } => {
            clap_mangen::generate_to(Cli::command(), directory)?;
            Ok(ExitCode::SUCCESS)
        }
    }
}

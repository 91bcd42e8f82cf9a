//! Tasks of highwater's developers: `cargo xtask --help`.
//!
//! Each task is a module. They share `workspace`, which calls Cargo, and `interrupt`. They use
//! highwater only as a program, so this crate builds without the rest of the workspace.
#![allow(clippy::disallowed_methods, reason = "tasks run real processes and read real clocks")]

mod defects;
mod dist;
mod interrupt;
mod known_bugs;
mod lint;
mod manual;
mod measure;
mod message_schemas;
mod shipped_plans;
mod suite;
mod workspace;

use clap::Parser;
use std::process::ExitCode;

/// Tasks of highwater's developers
#[derive(Parser)]
#[command(bin_name = "cargo xtask", max_term_width = 100)]
#[command(after_help = "Exit codes: 0 success, 1 failure, 64 invalid usage, 130 interrupted.")]
enum Task {
    /// Run the tests (docs/testing.md)
    Test(suite::Args),
    /// Print the Debian packages that `test --strict` needs and this machine lacks
    MissingPackages(suite::set_up::Args),
    /// Run Clippy, and require documentation of public items
    Lint,
    /// Build the manual in target/manual, and check its links
    Manual,
    /// Build the release archive and the container image
    Dist(dist::Args),
    /// Run the shipped plans and check their verdicts (docs/reference/shipped-plans.md)
    ShippedPlans(shipped_plans::Args),
    /// Measure how soon the simulation finds each seeded defect (docs/reference/defects.md)
    Defects(defects::Args),
    /// Measure how soon `explore` finds each real bug (docs/reference/known-bugs.md); needs root
    KnownBugs(known_bugs::Args),
    /// Measure the memory of a broker whose disk stalls under full load; needs root and kcat
    DiskStall(measure::disk_stall::Args),
    /// Measure three bundled brokers with many partitions
    Partitions(measure::partitions::Args),
    /// Generate broker/wire/src/schema/messages.rs from Kafka's message schemas
    MessageSchemas(message_schemas::Args),
}

const EXIT_USAGE: u8 = 64;
const EXIT_INTERRUPTED: u8 = 130;

fn main() -> ExitCode {
    let task = match Task::try_parse() {
        Ok(task) => task,
        Err(usage) => {
            let _ = usage.print();
            // clap also returns the help as an error, but prints it on stdout.
            return if usage.use_stderr() { EXIT_USAGE.into() } else { ExitCode::SUCCESS };
        }
    };
    match run(task) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            if interrupt::check().is_err() { EXIT_INTERRUPTED.into() } else { ExitCode::FAILURE }
        }
    }
}

fn run(task: Task) -> anyhow::Result<()> {
    interrupt::install()?;
    let sh = &xshell::Shell::new()?;
    match task {
        Task::Dist(args) => dist::run(sh, args),
        Task::Lint => lint::run(sh),
        Task::Manual => manual::build(sh).map(drop),
        Task::Test(args) => suite::run(sh, args),
        Task::MissingPackages(args) => suite::set_up::print_missing_packages(sh, args),
        Task::ShippedPlans(args) => shipped_plans::run(sh, args),
        Task::Defects(args) => defects::run(sh, args),
        Task::KnownBugs(args) => known_bugs::run(sh, args),
        Task::DiskStall(args) => measure::disk_stall::run(sh, args),
        Task::Partitions(args) => measure::partitions::run(sh, args),
        Task::MessageSchemas(args) => message_schemas::run(sh, args),
    }
}

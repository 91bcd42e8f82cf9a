//! Runs the drawn schedules of a range of seeds, and prints those that fail.
//!
//! Unlike `highwater sim`, it needs only the broker and the simulation to be built. So
//! `harness/dev/scripts/sim-coverage.sh` uses it.

use std::process::ExitCode;

fn main() -> ExitCode {
    let numbers: Result<Vec<u64>, _> = std::env::args().skip(1).map(|text| text.parse()).collect();
    let Ok(&[first, end]) = numbers.as_deref() else {
        eprintln!("usage: schedules FIRST_SEED END_SEED");
        return ExitCode::from(64);
    };
    let mut exit = ExitCode::SUCCESS;
    for seed in first..end {
        if let Some(failure) = sim::run::run(&sim::search::swarm::draw(seed), false).failure {
            println!("seed {seed}: {}: {}", failure.check, failure.message);
            exit = ExitCode::FAILURE;
        }
    }
    exit
}

//! Runs programs written with the client libraries that people use, against a bundled cluster.
//!
//! Each directory here has one for a language. It takes the bootstrap addresses, runs its
//! scenarios, prints a line for each, and exits with 1 if one failed. Every scenario was first run
//! against Apache Kafka 4.3, by hand: Kafka's response is right.
//!
//! These are long tests, because they download the libraries.
#![allow(
    clippy::disallowed_methods,
    reason = "the brokers under test are real processes, and polling them takes a clock"
)]

#[path = "../support/cluster.rs"]
mod cluster;
mod go;
mod java;
mod node;
mod python;

use cluster::Cluster;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Short enough for scenarios that wait for a group.
const PROPERTIES: [&str; 1] = ["group.initial.rebalance.delay.ms=0"];

/// Runs a language's program on a new cluster. `build` installs the libraries in a directory that
/// later runs reuse, and returns the command to which the addresses are added.
#[track_caller]
fn scenarios_pass(language: &str, build: impl Fn(&Path, &Path) -> Command) {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients").join(language);
    let libraries = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("clients").join(language);
    std::fs::create_dir_all(&libraries).expect("a directory for the libraries");
    let mut program = build(&sources, &libraries);
    let cluster = Cluster::up(&PROPERTIES);
    let output = program.arg(&cluster.bootstrap).output();
    let output = output.unwrap_or_else(|error| panic!("{program:?}: {error}"));
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&text));
    cluster.assert_alive();
}

/// Runs a step of a language's build. Without the language's compiler, the test fails.
#[track_caller]
fn run(command: &mut Command) {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let text = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&text));
}

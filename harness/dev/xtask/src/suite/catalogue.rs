//! Builds the test programs, and lists the tests of each suite.

use super::case::{Case, Load};
use crate::shipped_plans;
use crate::workspace::{self, Artifact};
use anyhow::{Context, Result};
use std::path::PathBuf;
use xshell::{Shell, cmd};

/// The packages whose tests wait for processes or sockets, with timeouts.
const WAITING: [&str; 6] = [
    "reports",
    "harness/cli",
    "faults/inject",
    "faults/proxy",
    "broker/server",
    "workloads/clients",
];
/// The libraries with `#[ignore = "a long test"]` or [`skipped::cases`]; tidy checks that.
const WITH_LONG_UNIT_TESTS: [&str; 8] = [
    "highwater-runner",
    "highwater-checker",
    "highwater-controller",
    "highwater-coordinators",
    "highwater-log",
    "highwater-raft",
    "highwater-replica",
    "highwater-sim",
];

pub struct Catalogue {
    /// The binary under test.
    pub highwater: PathBuf,
    pub cases: Vec<Case>,
}

/// The tests of `cargo test --workspace`, in the build of `cargo run`.
pub fn default_suite(sh: &Shell) -> Result<Catalogue> {
    let programs = workspace::build_tests(sh, "--workspace --tests")?;
    Ok(Catalogue { highwater: binary(&programs)?, cases: list(sh, &programs)? })
}

/// All other tests and the shipped plans, in the release build.
pub fn long_suite(sh: &Shell) -> Result<Catalogue> {
    let targets = workspace::further_test_targets(sh)?.join(" --test ");
    let programs = workspace::build_tests(sh, &format!("--release --workspace --test {targets}"))?;
    let highwater = binary(&programs)?;
    let mut cases = list(sh, &programs)?;
    cases.extend(long_unit_tests(sh)?);
    cases.extend(shipped_plans::all(sh, &highwater).into_iter().map(|run| Case {
        name: format!("plan::{}::{}", run.target, run.plan),
        load: if run.needs_whole_machine() { Load::WholeMachine } else { Load::Waits },
        program: highwater.clone(),
        arguments: run.arguments,
        directory: workspace::root().into(),
        verdict: Some(run.expected),
    }));
    cases.push(kerberos());
    Ok(Catalogue { highwater, cases })
}

/// One case for each library: all its tests, also the ignored ones, with all their random cases.
fn long_unit_tests(sh: &Shell) -> Result<Vec<Case>> {
    // With the binary's package, dependencies have the features with which they are built already.
    let selection =
        format!("--release --lib -p highwater -p {}", WITH_LONG_UNIT_TESTS.join(" -p "));
    let case = |program: &Artifact| Case {
        name: format!("{}::unit::all-cases", program.package()),
        load: Load::Computes,
        program: "env".into(),
        arguments: vec![
            format!("{}=1", skipped::ALL_CASES),
            program.executable.display().to_string(),
            "--include-ignored".into(),
        ],
        directory: workspace::root().join(program.package()),
        verdict: None,
    };
    Ok(workspace::build_tests(sh, &selection)?.iter().map(case).collect())
}

/// The test of Kerberos. It needs another feature, so it is a call of Cargo, whose build replaces
/// the binary of the default suite.
fn kerberos() -> Case {
    let arguments = "test --locked --features kerberos --test kafka_tools kerberos -- --nocapture";
    Case {
        name: "harness/cli::kafka_tools::kerberos".into(),
        load: Load::WholeMachine,
        program: "cargo".into(),
        arguments: arguments.split(' ').map(String::from).collect(),
        directory: workspace::root().into(),
        verdict: None,
    }
}

fn binary(programs: &[Artifact]) -> Result<PathBuf> {
    let is_binary = |program: &&Artifact| program.target.name == "highwater" && !program.is_test();
    Ok(programs.iter().find(is_binary).context("Cargo built no binary")?.executable.clone())
}

/// Each test of these programs that is not ignored.
fn list(sh: &Shell, programs: &[Artifact]) -> Result<Vec<Case>> {
    let mut cases = Vec::new();
    for program in programs.iter().filter(|program| program.is_test()) {
        let (Artifact { executable, target, .. }, package) = (program, program.package());
        let group = if target.kind == ["test"] { &target.name } else { "unit" };
        let load = if WAITING.contains(&package.as_str()) { Load::Waits } else { Load::Computes };
        let all = cmd!(sh, "{executable} --list --format terse").read()?;
        let ignored = cmd!(sh, "{executable} --list --format terse --ignored").read()?;
        for line in all.lines() {
            let Some(test) = line.strip_suffix(": test") else { continue };
            if ignored.lines().any(|other| other == line) {
                continue;
            }
            let arguments = ["--exact", test, "--nocapture"];
            cases.push(Case {
                name: format!("{package}::{group}::{test}"),
                load,
                program: executable.clone(),
                arguments: arguments.map(String::from).into(),
                directory: workspace::root().join(&package),
                verdict: None,
            });
        }
    }
    cases.sort_by_cached_key(|case| case.name.clone());
    Ok(cases)
}

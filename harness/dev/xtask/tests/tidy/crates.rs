//! The layers of the workspace, and the size and structure of each crate.

use crate::source::Source;
use crate::{assert_none, imports, tree};
use serde_json::Value;
use std::path::Path;
use std::process::Command;

/// A crate depends only on crates in the rows before its own.
const LAYERS: &[&[&str]] = &[
    &[SKIPPED_TESTS],
    &[XTASK],
    &[
        "harness/base/http-client",
        "harness/base/model",
        "harness/base/running-time",
        "harness/base/secrets",
    ],
    &[
        "harness/verdict/checker",
        "workloads/drivers",
        "workloads/generator",
        "harness/verdict/mirror-checker",
    ],
    &["harness/verdict/program-checker"],
    &["workloads/clients"],
    &["workloads/suite"],
    &["faults/clock", "harness/base/plan", "faults/proxy", "reports"],
    &["faults/nemesis"],
    &["faults/explorer", "faults/inject"],
    &["broker/keystore", "broker/wire"],
    &["broker/auth", "broker/log"],
    &["broker/raft"],
    &["broker/metadata"],
    &["broker/request"],
    &["broker/controller", "broker/replica"],
    &["broker/coordinators"],
    &["broker/node"],
    &["broker/server"],
    &[
        "harness/base/console",
        "harness/verdict/forensics",
        "harness/verdict/judge",
        "harness/cluster/security",
    ],
    &["harness/cluster/admin", "harness/verdict/known-bugs", "broker/sim/scenario"],
    &["harness/run/store", "broker/sim/clients", "broker/sim/invariants"],
    &["harness/verdict/analysis", "harness/cluster/targets", "broker/sim/engine"],
    &["workloads/mirror", "workloads/program"],
    &["harness/commands/audit", "harness/commands/init", "harness/run/runner"],
    &["harness/commands/campaigns"],
    &[BINARY],
];
const SKIPPED_TESTS: &str = "harness/dev/skipped-tests";
const XTASK: &str = "harness/dev/xtask";
const BINARY: &str = "harness/cli";
const LINES_MAX: usize = 20_000;
const BINARY_LINES_MAX: usize = 4_000;

fn layer(directory: &str) -> usize {
    let row = LAYERS.iter().position(|row| row.contains(&directory));
    row.unwrap_or_else(|| panic!("add {directory} to LAYERS in {}", file!()))
}

fn is_broker(directory: &str) -> bool {
    directory.starts_with("broker/") && !directory.starts_with("broker/sim/")
}

fn may_depend(from: &str, to: &str, is_for_tests: bool) -> bool {
    match (from, to) {
        (_, SKIPPED_TESTS) => is_for_tests || from == XTASK,
        ("broker/server", "faults/clock") => true,
        // The broker shares no code with its checker, so that one bug cannot hide another.
        _ if is_broker(from) && !is_broker(to) => false,
        _ => layer(to) < layer(from) || from == to,
    }
}

#[test]
fn crates_depend_only_on_lower_layers() {
    let arguments = ["metadata", "--no-deps", "--offline", "--format-version=1"];
    let output = Command::new(env!("CARGO")).args(arguments).current_dir(tree::root()).output();
    let metadata: Value = serde_json::from_slice(&output.unwrap().stdout).unwrap();
    let root = metadata["workspace_root"].as_str().unwrap();
    let directory = |path: &Value| {
        let path = Path::new(path.as_str()?.trim_end_matches("/Cargo.toml"));
        Some(path.strip_prefix(root).ok()?.display().to_string())
    };
    let mut problems = Vec::new();
    for package in metadata["packages"].as_array().unwrap() {
        let from = directory(&package["manifest_path"]).unwrap();
        for dependency in package["dependencies"].as_array().unwrap() {
            if let Some(to) = directory(&dependency["path"])
                && !may_depend(&from, &to, dependency["kind"] == "dev")
            {
                problems.push(format!("{from} must not depend on {to}; see {}", file!()));
            }
        }
    }
    assert_none(&problems);
}

#[test]
fn crates_are_small() {
    let too_large = directories().filter_map(|directory| {
        let lines: usize = modules(directory).map(|(_, text)| text.lines().count()).sum();
        let limit = if directory == BINARY { BINARY_LINES_MAX } else { LINES_MAX };
        (lines > limit).then(|| format!("{directory} has {lines} lines; the limit is {limit}"))
    });
    assert_none(&too_large.collect::<Vec<_>>());
}

#[test]
fn top_level_modules_form_no_cycle() {
    let problems = directories().flat_map(|directory| {
        let files: Vec<_> =
            modules(directory).map(|(path, text)| (path, Source::new(text))).collect();
        imports::in_cycles(&files)
            .into_iter()
            .map(move |import| format!("{directory}/src/{import}"))
    });
    assert_none(&problems.collect::<Vec<_>>());
}

fn directories() -> impl Iterator<Item = &'static str> {
    tree::files(".toml").filter_map(|file| file.strip_suffix("/Cargo.toml"))
}

/// The path within `src` and the text of each module, without tests.
fn modules(directory: &str) -> impl Iterator<Item = (&'static str, String)> {
    let is_test =
        |name: &str| name.ends_with("tests") || ["testing", "fixture", "fixtures"].contains(&name);
    tree::files(".rs").filter_map(move |file| {
        let path = file.strip_prefix(directory)?.strip_prefix("/src/")?.strip_suffix(".rs")?;
        (!path.split('/').any(is_test)).then(|| (path, without_tests(&tree::read(file))))
    })
}

/// A module of tests is the last item of its file; Clippy checks that.
fn without_tests(text: &str) -> String {
    let opens_module = |line: &str| line.contains("mod ") && line.ends_with('{');
    let parts = text.split("#[cfg(test)]\n");
    parts.take_while(|part| !part.lines().next().is_some_and(opens_module)).collect()
}

//! The rules of docs/CONTRIBUTING.md that neither rustfmt nor Clippy checks.

mod build;
mod crates;
mod imports;
mod links;
mod source;
mod tree;

use source::Source;
use std::process::Command;

const COLUMNS_MAX: usize = 100;

#[track_caller]
fn assert_none(problems: &[String]) {
    assert!(problems.is_empty(), "{} problems:\n{}", problems.len(), problems.join("\n"));
}

#[test]
fn lines_are_short() {
    let mut problems = Vec::new();
    for file in tree::files(".rs") {
        let source = Source::new(tree::read(file));
        let problem = |line| format!("{file}:{line}: more than {COLUMNS_MAX} columns");
        problems.extend(source.lines_longer_than(COLUMNS_MAX).into_iter().map(problem));
    }
    assert_none(&problems);
}

#[test]
fn the_top_level_has_only_the_known_entries() {
    // Untracked files do not count. Outside a repository the list is empty.
    let git = Command::new("git").arg("ls-files").current_dir(tree::root()).output();
    let tracked = String::from_utf8(git.map(|git| git.stdout).unwrap_or_default()).unwrap();
    let is_known = |path: &str| match path.split_once('/') {
        Some((directory, _)) => tree::DIRECTORIES.contains(&directory),
        None => tree::FILES.contains(&path),
    };
    let unknown = tracked.lines().filter(|path| !path.starts_with('.') && !is_known(path));
    let problem = |path| format!("{path}: move it into one of {:?}", tree::DIRECTORIES);
    assert_none(&unknown.map(problem).collect::<Vec<_>>());
}

#[test]
fn the_long_tests_run_what_the_default_suite_leaves_out() {
    const CATALOGUE: &str = "harness/dev/xtask/src/suite/catalogue.rs";
    let is_in_long_suite = |file: &str| {
        let Some((package, _)) = file.split_once("/src/") else { return false };
        let manifest = tree::read(format!("{package}/Cargo.toml"));
        let name = manifest.lines().find_map(|line| line.strip_prefix("name = ")).unwrap();
        tree::read(CATALOGUE).contains(&format!("    {name},\n"))
    };
    let leaves_out = |line: &str| {
        let is_no_test = line.contains("\"a benchmark") || line.contains("\"a child process");
        line.trim().starts_with("#[ignore") && !is_no_test || line.contains("skipped::cases(")
    };
    let files = tree::files(".rs").filter(|file| *file != file!());
    let never_run =
        files.filter(|file| tree::read(file).lines().any(leaves_out) && !is_in_long_suite(file));
    let problem = |file| format!("{file}: no suite runs all of its tests; see {CATALOGUE}");
    assert_none(&never_run.map(problem).collect::<Vec<_>>());
}

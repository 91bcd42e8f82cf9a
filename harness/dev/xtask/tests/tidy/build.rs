//! The README's two commands share one build, which names missing tools at its start.

use crate::{assert_none, tree};
use std::collections::BTreeSet;
use std::process::Command;

/// Each package that these options select, with its features.
fn packages(options: &str) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--offline", "--prefix=none", "--format={p} {f}"]).args(options.split(' '));
    let output = cargo.current_dir(tree::root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = String::from_utf8(output.stdout).unwrap();
    lines.lines().map(|line| line.trim_end_matches(" (*)").to_string()).collect()
}

#[test]
fn the_tests_use_the_dependencies_of_the_binary_unchanged() {
    let of_binary = packages("--package=highwater --edges=normal,build");
    let of_tests = packages("--workspace --edges=normal,build,dev");
    let problem = |package| {
        format!("{package}: the tests enable more features; add them to harness/cli/Cargo.toml")
    };
    assert_none(&Vec::from_iter(of_binary.difference(&of_tests).map(problem)));
}

#[test]
fn a_missing_tool_is_named() {
    let programs = tempfile::tempdir().unwrap();
    let compile = || {
        let mut wrapper = Command::new(tree::root().join(".cargo/check-tools"));
        wrapper.env_clear().env("PATH", programs.path()).env("CARGO_PKG_NAME", "proc-macro2");
        wrapper.arg("/usr/bin/true").output().unwrap()
    };
    for (program, name) in [("cc", "a C compiler"), ("make", "`make`"), ("perl", "Perl")] {
        let output = compile();
        let message = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && message.contains(name), "{message}");
        std::os::unix::fs::symlink("/usr/bin/true", programs.path().join(program)).unwrap();
    }
    assert!(compile().status.success());
}

//! Finds the commit and the optimisation level that runs record.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=HIGHWATER_COMMIT");
    let commit = std::env::var("HIGHWATER_COMMIT").ok().or_else(checked_out_commit);
    println!("cargo::rustc-env=BUILT_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
    let level = std::env::var("OPT_LEVEL").expect("Cargo sets it");
    println!("cargo::rustc-env=BUILT_OPT_LEVEL={level}");
}

/// Returns the commit of HEAD, and has Cargo run this script again when HEAD moves. Changes that
/// are not committed are not noticed.
fn checked_out_commit() -> Option<String> {
    for name in ["HEAD", "logs/HEAD"] {
        let path = rev_parse(&["--git-path", name])?;
        // With a file that does not exist, Cargo would run this script in every build.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    rev_parse(&["--short=12", "HEAD"])
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    // Without `--git-dir`, git could find another repository into which the sources were copied.
    let output = Command::new("git")
        .args(["--git-dir=../../../.git", "rev-parse"])
        .args(arguments)
        .output()
        .ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_string())
}

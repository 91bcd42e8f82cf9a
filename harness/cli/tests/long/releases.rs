//! Each release of Apache Kafka that people run: highwater starts it, kills one leader and stalls
//! another, and no acknowledged record may be lost.
//!
//! `harness/dev/scripts/get-kafka.sh` downloads missing releases into `HIGHWATER_KAFKA_RELEASES`,
//! or into the build directory without it. Each test prints one row of the table in
//! `docs/reference/kafka-releases.md`, which `cargo xtask test --long` collects.

use crate::sandbox::{CommandOutput, KAFKA, LONG_LIMITS, Sandbox, read_json};
use crate::verdict::Verdict;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;

/// One test for each minor release, with its newest patch.
macro_rules! releases {
    ($($test:ident $version:literal,)+) => {
        $(#[test]
        fn $test() {
            loses_nothing_acknowledged($version);
        })+
    };
}

releases! {
    kafka_3_3 "3.3.2",
    kafka_3_4 "3.4.1",
    kafka_3_5 "3.5.2",
    kafka_3_6 "3.6.2",
    kafka_3_7 "3.7.2",
    kafka_3_8 "3.8.1",
    kafka_3_9 "3.9.2",
    kafka_4_0 "4.0.2",
    kafka_4_1 "4.1.2",
    kafka_4_2 "4.2.2",
    kafka_4_3 "4.3.2",
    kafka_4_4 "4.4.0",
}

#[track_caller]
fn loses_nothing_acknowledged(version: &str) {
    let Some(home) = release(version) else { return };
    let sandbox = Sandbox::on(KAFKA);
    let home = home.to_str().expect("a path in UTF-8");
    let arguments = ["run", "smoke", "--kafka-home", home, "--seed", "5", "--json"];
    let output = sandbox.run(arguments.iter().chain(&LONG_LIMITS));
    print_row(version, &sandbox, &output);
    Verdict(output.code(0).json()).assert_held();
    sandbox.assert_nothing_left();
}

/// The directory of a release. `None`: it cannot be downloaded, and the calling test counts as
/// skipped.
#[track_caller]
pub fn release(version: &str) -> Option<PathBuf> {
    // Two tests must not download into one directory.
    skipped::needs_whole_machine();
    let releases = std::env::var_os("HIGHWATER_KAFKA_RELEASES").map(PathBuf::from);
    let releases =
        releases.unwrap_or_else(|| Path::new(env!("CARGO_TARGET_TMPDIR")).join("kafka-releases"));
    let home = releases.join(format!("kafka-{version}"));
    // The script creates `libs` when it has all jars.
    if !home.join("libs").is_dir() {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../dev/scripts/get-kafka.sh");
        let output = Command::new(script).arg(&home).arg(version).output();
        let output = output.expect("the script starts");
        if !output.status.success() {
            let text = [output.stdout, output.stderr].concat();
            let text = String::from_utf8_lossy(&text);
            let mut errors = text.lines().filter_map(|line| line.split_once("[ERROR] "));
            let reason = errors.next().map_or(text.trim(), |(_, error)| error);
            println!("\nrow | {version} | skipped | | | {reason} |");
            skipped::skip(format!("Apache Kafka {version} cannot be downloaded: {reason}"));
            return None;
        }
    }
    Some(home)
}

/// Prints the verdict, the acknowledged records, those of them that are lost, and what could not be
/// done.
pub fn print_row(version: &str, sandbox: &Sandbox, output: &CommandOutput) {
    let Ok(verdict) = serde_json::from_str(&output.out).map(Verdict) else {
        let reason = output.err.trim().replace('\n', " ");
        println!("\nrow | {version} | could not run | | | {reason} |");
        return;
    };
    let text = |field: &str| verdict.0[field].as_str().expect("a text");
    let run = read_json(&sandbox.latest(text("plan")).join("run.json"));
    let warnings = verdict.0["warnings"].as_array().into_iter().flatten();
    let could_not = warnings.chain([&run["metrics_missing"]]).filter_map(Value::as_str);
    let could_not = could_not.collect::<Vec<_>>().join("; ");
    let acknowledged = verdict.total("ok");
    let lost = acknowledged - verdict.total("ok_read") - verdict.total("ok_removed");
    let result = text("verdict");
    println!("\nrow | {version} | {result} | {acknowledged} | {lost} | {could_not} |");
}

//! What a test tells `cargo xtask test`: that it cannot run on this machine, or not beside others.
//!
//! A test that lacks a program, a privilege or Apache Kafka calls [`skip`] and returns. The runner
//! lists it with the reason. With `HIGHWATER_TESTS_REQUIRE=all` it fails instead.
#![allow(clippy::disallowed_methods, reason = "the runner sets environment variables")]

use std::fmt::Display;
use std::io::{self, Write};
use std::panic::Location;
use std::path::PathBuf;

/// Set to `all`, it makes each skipped test fail.
pub const REQUIRE: &str = "HIGHWATER_TESTS_REQUIRE";
/// The runner sets this variable for a test that does not run alone.
pub const BESIDE_OTHERS: &str = "HIGHWATER_TEST_BESIDE_OTHERS";
/// The runner sets this variable to a directory that it keeps if the test fails.
pub const EVIDENCE: &str = "HIGHWATER_TEST_EVIDENCE";
/// The long tests set this variable; see [`cases`].
pub const ALL_CASES: &str = "HIGHWATER_TESTS_ALL_CASES";
/// The message of [`needs_whole_machine`].
pub const NEEDS_WHOLE_MACHINE: &str = "this test needs the whole machine";

/// How many of its random cases a test runs: all in the long tests, otherwise a tenth.
pub fn cases(all: u32) -> u32 {
    if std::env::var_os(ALL_CASES).is_some() { all } else { all.div_ceil(10) }
}

/// Declares that the calling test must run alone, like a cluster of Apache Kafka.
///
/// # Panics
///
/// If the runner has started it beside other tests. The runner then starts it alone, after them.
pub fn needs_whole_machine() {
    assert!(std::env::var_os(BESIDE_OTHERS).is_none(), "{NEEDS_WHOLE_MACHINE}");
}

/// Records that the calling test cannot run here, and why.
///
/// # Panics
///
/// If `HIGHWATER_TESTS_REQUIRE=all` is set: this machine is expected to have everything.
#[track_caller]
pub fn skip(reason: impl Display) {
    let reason = reason.to_string().trim().replace('\n', " ");
    match std::env::var(REQUIRE).as_deref() {
        Ok("all") => panic!("{REQUIRE}=all is set, and this test cannot run: {reason}"),
        Ok(other) => panic!("invalid {REQUIRE}={other}: set it to `all` or unset it"),
        Err(_) => {}
    }
    // With one thread, the line with the test's name has not ended yet.
    let line = format!("\nskipped the test {}: {reason}\n", test_name(Location::caller()));
    // Not `eprintln!`: `cargo test` captures its output and discards it if the test passes.
    io::stderr().write_all(line.as_bytes()).expect("stderr can be written to");
}

/// The reason that [`skip`] has written into this output of a test.
pub fn reason_in(output: &str) -> Option<&str> {
    output
        .lines()
        .find_map(|line| Some(line.strip_prefix("skipped the test ")?.split_once(": ")?.1))
}

/// The directory with Apache Kafka's jars and tools that `HIGHWATER_KAFKA_HOME` names. `None`: the
/// calling test is skipped.
#[track_caller]
pub fn kafka_home() -> Option<PathBuf> {
    let home = std::env::var_os("HIGHWATER_KAFKA_HOME");
    if home.is_none() {
        skip(
            "set HIGHWATER_KAFKA_HOME to a directory with Apache Kafka \
             (harness/dev/scripts/get-kafka.sh)",
        );
    }
    home.map(PathBuf::from)
}

/// The test runner names each thread after its test. With a single thread for all tests, this is
/// the position in the source.
fn test_name(caller: &Location<'_>) -> String {
    let thread = std::thread::current();
    match thread.name() {
        Some(name) if name != "main" => name.to_string(),
        _ => format!("{}:{}", caller.file(), caller.line()),
    }
}

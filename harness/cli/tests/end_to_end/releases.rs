//! `--kafka VERSION` with the real scripts, and with substitutes for Maven and Java.

use crate::sandbox::{Running, Sandbox, read, wait_for};
use rustix::process::Signal;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;

const DOCTOR: [&str; 4] = ["doctor", "--kafka", "4.0.7", "--json"];
/// Waits while the test locks `gate`.
const MAVEN: &str = r#"cd "$(dirname "$0")/.."
for argument; do case $argument in -Dmdep.outputFile=*)
  echo fetch >> fetches
  flock gate touch kafka-clients-4.0.7.jar
  echo "$PWD/kafka-clients-4.0.7.jar" > "${argument#*=}"
esac; done"#;

fn with_maven(script: &str) -> Sandbox {
    let mut sandbox = Sandbox::new();
    fs::create_dir(sandbox.path("bin")).expect("created");
    for (name, text) in [("bin/mvn", script), ("bin/java", "echo version 17 >&2; exit 1")] {
        let path = sandbox.write(name, &format!("#!/bin/sh\n{text}\n"));
        fs::set_permissions(path, Permissions::from_mode(0o755)).expect("changed");
    }
    sandbox.prefer_programs_of("bin");
    sandbox.keep_cache_inside();
    sandbox
}

fn start_waiting(sandbox: &Sandbox) -> Running {
    let mut running = sandbox.start(DOCTOR);
    running.wait_for_progress("waiting for another");
    running
}

#[test]
fn after_a_killed_fetch_one_of_two_processes_fetches_and_later_ones_need_no_maven() {
    let sandbox = with_maven(MAVEN);
    let gate = File::create(sandbox.path("gate")).expect("created");
    gate.lock().expect("locked");
    let mut killed = sandbox.start(DOCTOR);
    wait_for("Maven runs", || fs::metadata(sandbox.path("fetches")).map_err(|_| killed.progress()));
    killed.signal(Signal::KILL);
    killed.wait();
    let leftover = sandbox.write("highwater/kafka/4.0.7/leftover", "");
    let waiting = [start_waiting(&sandbox), start_waiting(&sandbox)];
    gate.unlock().expect("unlocked");
    for mut running in waiting {
        assert!(running.wait().out.contains("Apache Kafka 4.0.7"));
    }
    assert!(sandbox.run(DOCTOR).out.contains("Apache Kafka 4.0.7"));
    assert_eq!(read(&sandbox.path("fetches")).lines().count(), 2);
    assert!(!leftover.exists());
}

#[test]
fn a_failed_fetch_says_why_and_leaves_no_release() {
    for (error, expected) in [
        ("Could not find artifact org.apache.kafka:kafka_2.13:jar:4.0.7", "no such release"),
        ("Could not transfer artifact org.apache.kafka:kafka_2.13:pom:4.0.7", "settings.xml"),
    ] {
        let sandbox = with_maven(&format!("echo '[ERROR] {error}'; exit 1"));
        sandbox.run(["run", "--kafka", "4.0.7"]).code(3).stderr_contains(&[expected]);
        assert!(!sandbox.path("highwater/kafka/4.0.7").exists());
    }
}

#[test]
fn invalid_versions_and_dry_runs_fetch_nothing() {
    let sandbox = with_maven(MAVEN);
    for (version, why) in [("4.0", "three"), ("../4.0.7", "three"), ("2.8.2", "ZooKeeper")] {
        sandbox.run(["run", "--kafka", version]).code(64).stderr_contains(&[why]);
    }
    for command in ["run", "compare", "nightly"] {
        let plan = if command == "compare" { "acks-and-min-insync" } else { "smoke" };
        sandbox.run([command, plan, "--kafka", "4.0.7", "--dry-run"]).code(0);
    }
    assert!(!sandbox.path("fetches").exists());
}

//! Python: kafka-python, aiokafka, and what uses librdkafka: confluent-kafka and kcat.

use super::{run, scenarios_pass};
use std::process::Command;

const CODECS: [&str; 4] =
    ["cramjam==2.16.0", "lz4==4.4.5", "python-snappy==0.7.3", "zstandard==0.26.0"];

/// Runs the scenarios of these modules, separated by commas, in an environment with these
/// libraries.
#[track_caller]
fn modules_pass(modules: &str, libraries: &[&str]) {
    scenarios_pass("python", |sources, directory| {
        // Tests run at the same time, so each has an environment of its own.
        let environment = directory.join(libraries[0]);
        run(Command::new("python3").args(["-m", "venv"]).arg(&environment));
        let python = environment.join("bin/python");
        run(Command::new(&python).args(["-m", "pip", "install", "--quiet"]).args(libraries));
        let mut program = Command::new(python);
        program.arg("-B").arg(sources.join("scenarios.py")).arg(modules);
        program
    });
}

#[test]
fn kafka_python_2() {
    modules_pass("with_kafka_python", &[&["kafka-python==2.3.3"], &CODECS[..]].concat());
}

#[test]
fn kafka_python_3() {
    modules_pass("with_kafka_python", &[&["kafka-python==3.0.13"], &CODECS[..]].concat());
}

#[test]
fn aiokafka() {
    let libraries = ["aiokafka==0.15.0", "async-timeout==5.0.1", "packaging==26.4"];
    modules_pass("with_aiokafka", &[&libraries, &CODECS[..]].concat());
}

/// Needs the program `kcat`.
#[test]
fn librdkafka() {
    let modules = "with_librdkafka,with_librdkafka_groups,with_librdkafka_admin,with_kcat";
    modules_pass(modules, &["confluent-kafka==2.16.2"]);
}

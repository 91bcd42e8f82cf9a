//! Plans that the target or this machine does not support are refused with the reason, before any
//! file is created.

use crate::sandbox::Sandbox;

const BAD_USAGE: i32 = 64;
const COULD_NOT_RUN: i32 = 3;

/// Invalid faults: the beginning of the plan, the fault, and the expected error message.
const REFUSED: [(&str, &str, &[&str]); 6] = [
    ("", "name = \"replace-broker\"\non = \"leader\"", &["use dedicated controllers"]),
    (
        "[target]\nquorum = \"static\"\n",
        "name = \"remove-voter\"\non = \"controller\"",
        &["the voters of a static quorum cannot be changed"],
    ),
    ("", "name = \"cpu-limit\"\npercent = 0\non = \"n1\"", &["use 1 to 10000"]),
    (
        "",
        "name = \"cpu-limit\"\nbytes = \"1MiB\"\non = \"n1\"",
        &["`bytes` is not a parameter of `cpu-limit`"],
    ),
    ("", "name = \"memory-limit\"\non = \"n1\"", &["`bytes` is missing"]),
    ("", "name = \"stall\"\non = \"majority\"", &["damaged"]),
];

#[test]
fn faults_that_are_invalid_or_unsupported_by_the_target() {
    let sandbox = Sandbox::new();
    for (head, fault, words) in REFUSED {
        sandbox
            .write("plan.toml", &format!("schema = 1\nname = \"x\"\n{head}[[fault]]\n{fault}\n"));
        sandbox.run(["run", "plan.toml"]).code(BAD_USAGE).stderr_contains(words);
    }
    assert!(!sandbox.path("store").exists(), "no file is created");
}

#[test]
fn a_directory_without_kafkas_jars() {
    let sandbox = Sandbox::new();
    for (home, words) in [(".", "libs/kafka-clients-*.jar"), ("nowhere", "nowhere")] {
        sandbox
            .run(["run", "smoke", "--kafka-home", home])
            .code(COULD_NOT_RUN)
            .stderr_contains(&[words]);
    }
    let defect = ["run", "smoke", "--target", "kafka", "--defect", "ack-before-isr"];
    sandbox.run(defect).code(BAD_USAGE).stderr_contains(&["--defect"]);
    assert!(!sandbox.path("store").exists(), "no file is created");
}

/// Its directory `old` looks like this release. `None`: the test is skipped, because highwater
/// reports a missing Java first.
fn sandbox_with_release(version: &str) -> Option<Sandbox> {
    if let Err(error) = std::process::Command::new("java").arg("-version").output() {
        skipped::skip(format!("java does not start: {error}"));
        return None;
    }
    let sandbox = Sandbox::new();
    std::fs::create_dir_all(sandbox.path("old/libs")).expect("a directory");
    sandbox.write(&format!("old/libs/kafka-clients-{version}.jar"), "");
    Some(sandbox)
}

#[test]
fn a_release_of_kafka_without_dynamic_quorums() {
    let Some(sandbox) = sandbox_with_release("3.8.1") else { return };
    let fault = "[[fault]]\nname = \"remove-voter\"\non = \"controller\"\n";
    let plan = format!("schema = 1\nname = \"x\"\n[target]\nkind = \"kafka\"\n{fault}");
    sandbox.write("plan.toml", &plan);
    let output = sandbox.run(["run", "plan.toml", "--kafka-home", "old"]).code(COULD_NOT_RUN);
    output.stderr_contains(&["needs Apache Kafka 3.9 or later (KIP-853)"]);
    assert!(!sandbox.path("store").exists(), "no file is created");
}

#[test]
fn a_release_of_kafka_that_needs_zookeeper() {
    let Some(sandbox) = sandbox_with_release("2.8.2") else { return };
    let output = sandbox.run(["run", "smoke", "--kafka-home", "old"]);
    output.code(COULD_NOT_RUN).stderr_contains(&["Apache Kafka 3.3 or later", "--cluster"]);
    assert!(!sandbox.path("store").exists(), "no file is created");
}

#[test]
fn an_invalid_clock_file() {
    let sandbox = Sandbox::new();
    sandbox.write(
        "server.properties",
        "node.id=1\nprocess.roles=broker,controller\nlog.dirs=data\n\
         listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@127.0.0.1:9093\n",
    );
    sandbox.write("other", "no clock");
    for clock in ["missing", "other"] {
        let broker = ["broker", "--config", "server.properties", "--clock", clock];
        let words = format!("cannot read the clock file {clock}");
        sandbox.run(broker).code(COULD_NOT_RUN).stderr_contains(&[&words]);
    }
}

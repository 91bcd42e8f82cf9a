//! Apache Kafka's own clients, Kafka Streams, Kafka Connect, and its tools.
//!
//! `java/kafka-4.3.1.txt` has what the scenarios saw on Apache Kafka, as
//! `java -Drecord=FILE Scenarios ADDRESSES` writes it. They must see the same here. Kafka's jars
//! are those of `HIGHWATER_KAFKA_HOME`; what is missing there is downloaded.

use super::{run, scenarios_pass};
use std::path::Path;
use std::process::Command;

/// Jars that a directory made for brokers and tools may lack.
const ADDITIONAL: [&str; 5] = [
    "org.apache.kafka:kafka-streams:4.3.1",
    "org.apache.kafka:connect-file:4.3.1",
    "org.apache.kafka:connect-mirror:4.3.1",
    "org.apache.kafka:connect-mirror-client:4.3.1",
    "org.rocksdb:rocksdbjni:10.1.3",
];

#[test]
fn kafkas_own_clients_and_tools_see_what_they_see_on_apache_kafka() {
    let Some(home) = skipped::kafka_home() else { return };
    skipped::needs_whole_machine();
    scenarios_pass("java", |sources, libraries| {
        let jars = home.join("libs");
        for artifact in ADDITIONAL {
            let [_, name, version] = artifact.split(':').collect::<Vec<_>>()[..] else { continue };
            let jar = format!("{name}-{version}.jar");
            if !jars.join(&jar).exists() && !libraries.join(&jar).exists() {
                run(Command::new("mvn")
                    .args(["-q", "dependency:copy", &format!("-Dartifact={artifact}")])
                    .arg(format!("-DoutputDirectory={}", libraries.display())));
            }
        }
        let path = |directory: &Path| directory.join("*").display().to_string();
        let path = format!("{}:{}:{}", libraries.display(), path(&jars), path(libraries));
        let files = std::fs::read_dir(sources).expect("the sources");
        let files = files.map(|file| file.expect("a file").path());
        let files = files.filter(|file| file.extension().is_some_and(|name| name == "java"));
        run(Command::new("javac").args(["-nowarn", "-cp", &path, "-d"]).arg(libraries).args(files));
        let mut program = Command::new("java");
        program
            .args(["-Xmx700m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
            // The JVM ignores TMPDIR, which the test runner removes after the test.
            .arg(format!("-Djava.io.tmpdir={}", std::env::temp_dir().display()))
            .arg(format!("-Dlog4j2.configurationFile={}", sources.join("log4j2.xml").display()))
            .arg(format!("-Dexpected={}", sources.join("kafka-4.3.1.txt").display()))
            .args(["-cp", &path, "Scenarios"]);
        program
    });
}

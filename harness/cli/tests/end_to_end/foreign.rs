//! A data directory that Kafka's storage tool formatted is refused by the bundled broker, and not
//! changed.

use crate::cluster::free_port;
use crate::tools::{Tools, home};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(directory).expect("the data directory");
    let files = entries.map(|entry| entry.expect("an entry"));
    files
        .filter(|entry| entry.file_name() != ".lock")
        .map(|entry| {
            (
                entry.file_name().to_string_lossy().into_owned(),
                fs::read(entry.path()).expect("a file"),
            )
        })
        .collect()
}

#[test]
fn a_directory_formatted_by_apache_kafka_is_refused_in_one_message() {
    let Some(home) = home() else { return };
    let directory = tempfile::tempdir().expect("a temporary directory");
    let data = directory.path().join("data");
    let config = directory.path().join("server.properties");
    // The node exits before it serves, but binds its ports.
    let ports = [(); 2].map(|()| free_port());
    let properties = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@127.0.0.1:{1}\n\
         listeners=PLAINTEXT://127.0.0.1:{0},CONTROLLER://127.0.0.1:{1}\n\
         controller.listener.names=CONTROLLER\nlog.dirs={2}\n",
        ports[0],
        ports[1],
        data.display()
    );
    fs::write(&config, properties).expect("writes");
    let path = config.to_str().expect("text");
    Tools::new(home, "").run_offline(
        "kafka-storage",
        &["format", "--cluster-id", "MkU3OEVBNTcwNTJENDM2Qk", "--config", path],
    );
    let before = files(&data);
    assert!(before.contains_key("meta.properties"), "{:?}", before.keys());
    let output = Command::new(env!("CARGO_BIN_EXE_highwater"))
        .args(["broker", "--config", path])
        .output()
        .expect("the binary under test runs");
    let log = [output.stdout, output.stderr].concat();
    let log = String::from_utf8_lossy(&log);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert_eq!(log.matches("was written by Apache Kafka").count(), 1, "{log}");
    assert_eq!(files(&data), before);
}

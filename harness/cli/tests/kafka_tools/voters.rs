//! `kafka-metadata-quorum` adds a dedicated controller to the quorum, and removes the active one.

use crate::cluster::{NodeProcess, add_properties, free_address, properties_file};
use crate::tools::{Tools, home};
use admin::Admin;
use std::path::Path;
use std::time::{Duration, Instant};

const WITHIN: Duration = Duration::from_secs(30);

/// `servers`: the addresses of the controllers.
fn start(dir: &Path, id: u32, role: &str, address: &str, servers: &str) -> NodeProcess {
    let listener = if role == "broker" { "PLAINTEXT" } else { "CONTROLLER" };
    let directory = dir.join(id.to_string());
    let properties = format!(
        "process.roles={role}\nnode.id={id}\ncontroller.quorum.bootstrap.servers={servers}\n\
         listeners={listener}://{address}\ncontroller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
         highwater.cluster.id=MkU3OEVBNTcwNTJENDM2Qk\nlog.dirs={}\n",
        directory.join("data").display()
    );
    add_properties(&directory, &properties);
    NodeProcess::bundled(&directory)
}

/// Waits until the quorum has these voters and observers.
#[track_caller]
fn wait_for(admin: &mut Admin, voters: &[i32], observers: &[i32]) {
    let deadline = Instant::now() + WITHIN;
    loop {
        let seen = admin.quorum_replicas().map(|quorum| {
            let ids = |replicas: &[model::admin::QuorumReplica]| {
                replicas.iter().map(|replica| replica.id).collect()
            };
            (ids(&quorum.voters), ids(&quorum.observers))
        });
        let expected: (Vec<i32>, Vec<i32>) = (voters.to_vec(), observers.to_vec());
        if seen.as_ref().is_ok_and(|seen| *seen == expected) {
            return;
        }
        assert!(Instant::now() < deadline, "expected {expected:?}, the quorum has {seen:?}");
        std::thread::park_timeout(Duration::from_millis(20));
    }
}

#[test]
fn controllers_are_added_and_removed_by_kafkas_tool() {
    let Some(home) = home() else { return };
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [first, second, broker] = [(); 3].map(|()| free_address());
    let both = format!("{first},{second}");
    // The first controller names only itself, so it is the first voter.
    let _active = start(dir.path(), 1, "controller", &first, &first);
    let joining = start(dir.path(), 2, "controller", &second, &both);
    let _broker = start(dir.path(), 3, "broker", &broker, &both);
    let mut admin = Admin::plaintext(&broker, Duration::from_secs(2));
    wait_for(&mut admin, &[1], &[2, 3]);

    let tools = Tools::new(home, &broker);
    let config = properties_file(joining.directory());
    let config = config.to_str().expect("text");
    tools
        .run("kafka-metadata-quorum", &["--command-config", config, "add-controller"])
        .assert_contains("Added controller 2 with directory id");
    let status = tools.run("kafka-metadata-quorum", &["describe", "--status"]);
    let voters = status.line("CurrentVoters:");
    assert_eq!(status.line("LeaderId:").split_whitespace().last(), Some("1"));
    assert_eq!(voters.matches("\"directoryId\"").count(), 2, "{voters}");
    assert!(voters.contains(&format!("CONTROLLER://{second}")), "{voters}");

    // The active controller resigns, and the other one takes over.
    let directory = voters.split("\"directoryId\": \"").nth(1).and_then(|id| id.split('"').next());
    let directory = directory.expect("the directory id of the first voter");
    let removal = ["remove-controller", "-i", "1", "-d", directory];
    tools
        .run_offline(
            "kafka-metadata-quorum",
            &[&["--bootstrap-controller", &first], &removal[..]].concat(),
        )
        .assert_contains("Removed  KRaft controller 1 with directory id");
    wait_for(&mut admin, &[2], &[1, 3]);
    tools.refuses("kafka-metadata-quorum", &removal, "Cannot remove voter");
}

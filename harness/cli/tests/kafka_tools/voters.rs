//! `kafka-metadata-quorum` adds a dedicated controller to the quorum, and removes the active one.

use crate::tools::{Tools, home};
use admin::Admin;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const WITHIN: Duration = Duration::from_secs(30);

/// A node that is killed when the value is dropped.
struct Node {
    process: Child,
    config: PathBuf,
    log: PathBuf,
}

impl Node {
    /// `servers`: the addresses of the controllers.
    fn start(dir: &Path, id: u32, role: &str, port: u16, servers: &str) -> Node {
        let listener = if role == "broker" { "PLAINTEXT" } else { "CONTROLLER" };
        let data = dir.join(format!("{id}"));
        let properties = format!(
            "process.roles={role}\nnode.id={id}\ncontroller.quorum.bootstrap.servers={servers}\n\
             listeners={listener}://127.0.0.1:{port}\ncontroller.listener.names=CONTROLLER\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
             highwater.cluster.id=MkU3OEVBNTcwNTJENDM2Qk\nlog.dirs={}\n",
            data.display()
        );
        let (config, log) = (data.with_extension("properties"), data.with_extension("log"));
        fs::write(&config, properties).expect("writes");
        let output = fs::File::create(&log).expect("writes");
        let process = Command::new(env!("CARGO_BIN_EXE_highwater"))
            .args(["broker", "--config"])
            .arg(&config)
            .stdin(Stdio::null())
            .stdout(output.try_clone().expect("a descriptor"))
            .stderr(output)
            .spawn()
            .expect("the binary under test runs");
        Node { process, config, log }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("{}", fs::read_to_string(&self.log).unwrap_or_default());
        }
    }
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
    let held = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let ports = held.map(|listener| listener.local_addr().expect("bound").port());
    let (first, second) = (format!("127.0.0.1:{}", ports[0]), format!("127.0.0.1:{}", ports[1]));
    let both = format!("{first},{second}");
    // The first controller names only itself, so it is the first voter.
    let _active = Node::start(dir.path(), 1, "controller", ports[0], &first);
    let joining = Node::start(dir.path(), 2, "controller", ports[1], &both);
    let _broker = Node::start(dir.path(), 3, "broker", ports[2], &both);
    let broker = format!("127.0.0.1:{}", ports[2]);
    let mut admin = Admin::plaintext(&broker, Duration::from_secs(2));
    wait_for(&mut admin, &[1], &[2, 3]);

    let tools = Tools::new(home, &broker);
    let config = joining.config.to_str().expect("text");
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

//! Releases of Apache Kafka with ZooKeeper, which highwater does not start: it reaches the cluster by its addresses, and the plan's own
//! commands kill, stop and start the nodes.

use crate::releases::{print_row, release};
use crate::sandbox::{
    KAFKA, LONG_LIMITS, Sandbox, UNTIL_ACKED, UNTIL_NEW_LEADER, read, sequential, signal, wait_for,
};
use crate::supervised::Host;
use crate::verdict::Verdict;
use admin::Admin;
use rustix::process::Signal;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const BROKERS: u16 = 3;
const ZOOKEEPER: &str = "zookeeper";
const NODE_SCRIPT: &str = include_str!("zookeeper/node.sh");

/// `PORT`: where clients connect.
const ZOOKEEPER_PROPERTIES: &str = "\
dataDir=DIRECTORY/data-zookeeper
clientPort=PORT
clientPortAddress=127.0.0.1
admin.enableServer=false
";

/// `ENSEMBLE`: the port of ZooKeeper.
const BROKER_PROPERTIES: &str = "\
broker.id=ID
listeners=PLAINTEXT://127.0.0.1:PORT
zookeeper.connect=127.0.0.1:ENSEMBLE
zookeeper.session.timeout.ms=6000
log.dirs=DIRECTORY/data-ID
auto.create.topics.enable=false
offsets.topic.num.partitions=5
offsets.topic.replication.factor=3
group.initial.rebalance.delay.ms=0
";

const PLAN: &str = r#"
schema = 1
name = "zookeeper"
[topic]
partitions = 3
[workload]
name = "groups"
consumers = 2
rate = "200/s"
record_bytes = "256B"
[time]
baseline = "2s"
run = "3s"
"#;

/// On nodes, on the topic, and on the controller, which only the metadata names.
const FAULTS: [(&str, &str); 6] = [
    (r#""kill", on = "leader""#, UNTIL_NEW_LEADER),
    (r#""stall", on = "controller""#, r#"wait = "time", for = "1s""#),
    (r#""elect-preferred", on = "topic""#, UNTIL_ACKED),
    (r#""transfer-leadership""#, UNTIL_ACKED),
    (r#""change-config", key = "min.insync.replicas", value = 1"#, UNTIL_ACKED),
    (r#""delete-records""#, UNTIL_ACKED),
];

#[test]
fn kafka_2_8() {
    loses_nothing_acknowledged("2.8.2");
}

/// The last minor release with ZooKeeper.
#[test]
fn kafka_3_9() {
    loses_nothing_acknowledged("3.9.2");
}

#[track_caller]
fn loses_nothing_acknowledged(version: &str) {
    let Some(home) = release(version) else { return };
    let sandbox = Sandbox::on(KAFKA);
    let cluster = Cluster::start(&home, &sandbox);
    sandbox.write("plan.toml", &format!("{PLAN}{}{}", sequential(&FAULTS), cluster.target()));
    sandbox.run(["doctor", "plan.toml"].iter().chain(&LONG_LIMITS)).code(0);
    let arguments = ["run", "plan.toml", "--seed", "5", "--json"];
    let output = sandbox.run(arguments.iter().chain(&LONG_LIMITS));
    print_row(&format!("{version} with ZooKeeper"), &sandbox, &output);
    Verdict(output.code(0).json()).assert_held();
    cluster.stop();
    sandbox.assert_nothing_left();
}

/// Its processes end with the sandbox at the latest, because their command lines contain its path.
struct Cluster<'a> {
    sandbox: &'a Sandbox,
    bootstrap: Vec<String>,
}

impl Cluster<'_> {
    fn start<'a>(home: &Path, sandbox: &'a Sandbox) -> Cluster<'a> {
        symlink(home.join("libs"), sandbox.path("libs")).expect("the directory can be written to");
        sandbox.write("node.sh", NODE_SCRIPT);
        let ensemble = Host::local().port.to_string();
        let write = |node: &str, properties: &str, port: &str| {
            let directory = sandbox.root().to_str().expect("a path of ASCII");
            // The directory comes last: its name is random.
            let properties = properties
                .replace("ENSEMBLE", &ensemble)
                .replace("PORT", port)
                .replace("ID", node)
                .replace("DIRECTORY", directory);
            sandbox.write(&format!("{node}.properties"), &properties);
            let start =
                Command::new("sh").arg(sandbox.path("node.sh")).args(["start", node]).status();
            assert!(start.expect("a shell").success(), "{node} starts");
        };
        write(ZOOKEEPER, ZOOKEEPER_PROPERTIES, &ensemble);
        let broker = |id: u16| {
            let port = Host::local().port.to_string();
            write(&id.to_string(), BROKER_PROPERTIES, &port);
            format!("127.0.0.1:{port}")
        };
        let cluster = Cluster { sandbox, bootstrap: (1..=BROKERS).map(broker).collect() };
        let mut admin = Admin::plaintext(&cluster.bootstrap.join(","), Duration::from_secs(5));
        wait_for("every broker is registered", || match admin.cluster(Some(&[])) {
            Ok(cluster) if cluster.brokers.len() == usize::from(BROKERS) => Ok(()),
            other => Err(format!("{other:?}")),
        });
        cluster
    }

    fn target(&self) -> String {
        let command = format!("sh '{}'", self.sandbox.path("node.sh").display());
        format!(
            "[target]\nkind = \"external\"\nbootstrap = {:?}\n[[target.node]]\ninject = \"{command}\"\nheal = \"{command}\"\nprobe = \"{command}\"\n",
            self.bootstrap
        )
    }

    fn stop(self) {
        for node in (1..=BROKERS).map(|id| id.to_string()).chain([ZOOKEEPER.to_string()]) {
            let pid = read(&self.sandbox.path(format!("{node}.pid"))).trim().parse();
            signal(pid.expect("the script has written it"), Signal::KILL);
        }
    }
}

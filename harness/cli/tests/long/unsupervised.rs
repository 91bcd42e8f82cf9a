//! Three brokers with their default timeouts and without a supervisor, which the commands of a
//! cluster file kill, stop and start.

use crate::fixture::{CLUSTER_ID, free_address, free_port};
use crate::sandbox::{Sandbox, read, signal, state, wait_for};
use admin::Admin;
use rustix::process::Signal;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

const BROKERS: [&str; 3] = ["1", "2", "3"];
const NODE_SCRIPT: &str = include_str!("unsupervised/node.sh");
/// The command for `inject`, `heal` and `probe`.
pub const SCRIPT: &str = "sh node.sh";

const COMMON: &str = "\
auto.create.topics.enable=false
offsets.topic.num.partitions=5
offsets.topic.replication.factor=3
default.replication.factor=3
min.insync.replicas=2
group.initial.rebalance.delay.ms=0
";

/// Its processes end with the sandbox at the latest, because their command lines contain its path.
pub struct Unsupervised<'a> {
    sandbox: &'a Sandbox,
    pub bootstrap: [String; 3],
    nodes: Vec<&'static str>,
}

impl<'a> Unsupervised<'a> {
    /// Bundled nodes, which are controllers too.
    pub fn bundled(sandbox: &'a Sandbox) -> Self {
        let program = format!("'{}' broker --config", env!("CARGO_BIN_EXE_highwater"));
        Unsupervised::combined(sandbox, &program)
    }

    /// Likewise of Apache Kafka. Each start takes the release that the link `kafka` leads to.
    pub fn with_kraft(home: &Path, sandbox: &'a Sandbox) -> Self {
        std::os::unix::fs::symlink(home, sandbox.path("kafka")).expect("a link");
        sandbox.write("kafka.sh", include_str!("unsupervised/kafka.sh"));
        Unsupervised::combined(sandbox, "sh kafka.sh")
    }

    fn combined(sandbox: &'a Sandbox, program: &str) -> Self {
        let mut cluster = Unsupervised::new(sandbox);
        let voters = BROKERS.map(|id| format!("{id}@{}", free_address()));
        for (at, id) in BROKERS.into_iter().enumerate() {
            let properties = format!(
                "{COMMON}node.id={id}\nprocess.roles=broker,controller\nlog.dirs=data-{id}\n\
                 controller.listener.names=CONTROLLER\n\
                 listeners=PLAINTEXT://{},CONTROLLER://{}\ncontroller.quorum.voters={}\n\
                 highwater.cluster.id={CLUSTER_ID}\n",
                cluster.bootstrap[at],
                &voters[at][2..],
                voters.join(",")
            );
            cluster.start(id, program, &properties);
        }
        cluster.wait_until_up();
        cluster
    }

    /// The release of Apache Kafka in `home`. `overrides`: further properties of the brokers.
    pub fn with_zookeeper(home: &Path, sandbox: &'a Sandbox, overrides: &[&str]) -> Self {
        let mut cluster = Unsupervised::new(sandbox);
        let java = |class| format!("java -Xmx300m -cp '{}/libs/*' {class}", home.display());
        let port = free_port();
        cluster.start(
            "zookeeper",
            &java("org.apache.zookeeper.server.quorum.QuorumPeerMain"),
            &format!(
                "dataDir=data-zookeeper\nclientPort={port}\nclientPortAddress=127.0.0.1\n\
                 admin.enableServer=false\n"
            ),
        );
        for (id, address) in BROKERS.into_iter().zip(cluster.bootstrap.clone()) {
            let properties = format!(
                "{COMMON}broker.id={id}\nlisteners=PLAINTEXT://{address}\n\
                 zookeeper.connect=127.0.0.1:{port}\nlog.dirs=data-{id}\n{}\n",
                overrides.join("\n")
            );
            cluster.start(id, &java("kafka.Kafka"), &properties);
        }
        cluster.wait_until_up();
        cluster
    }

    fn new(sandbox: &'a Sandbox) -> Self {
        sandbox.write("node.sh", NODE_SCRIPT);
        Unsupervised { sandbox, bootstrap: BROKERS.map(|_| free_address()), nodes: Vec::new() }
    }

    fn start(&mut self, node: &'static str, program: &str, properties: &str) {
        let file = self.sandbox.write(&format!("{node}.properties"), properties);
        self.sandbox
            .write(&format!("{node}.command"), &format!("exec {program} '{}'", file.display()));
        self.start_again(node);
        self.nodes.push(node);
    }

    pub fn start_again(&self, node: &str) {
        let mut start = Command::new("sh");
        start.arg(self.sandbox.path("node.sh")).args(["start", node]).stderr(Stdio::null());
        assert!(start.status().expect("a shell").success(), "{node} starts");
    }

    /// Waits until the process has exited.
    pub fn end(&self, node: &str, how: Signal) {
        let pid = read(&self.sandbox.path(format!("{node}.pid"))).trim().parse().expect("a pid");
        signal(pid, how);
        wait_for("the node has exited", || {
            state(pid).filter(|state| *state != 'Z').map_or(Ok(()), |state| Err(state.into()))
        });
    }

    /// The number of brokers that do not respond now, or do not know all others.
    pub fn missing(&self) -> usize {
        let is_missing = |address: &&String| {
            let cluster = Admin::plaintext(address, Duration::from_secs(10)).cluster(Some(&[]));
            !cluster.is_ok_and(|cluster| cluster.brokers.len() == BROKERS.len())
        };
        self.bootstrap.iter().filter(is_missing).count()
    }

    pub fn admin(&self) -> Admin {
        Admin::plaintext(&self.bootstrap.join(","), Duration::from_secs(10))
    }

    pub fn wait_until_up(&self) {
        wait_for("every broker is registered", || match self.missing() {
            0 => Ok(()),
            count => Err(format!("{count} are missing")),
        });
    }

    /// The `[target]` of the cluster, with these commands.
    pub fn target(&self, inject: &str, heal: &str, probe: Option<&str>) -> String {
        let probe = probe.map(|probe| format!("probe = {probe:?}\n")).unwrap_or_default();
        format!(
            "[target]\nkind = \"external\"\nbootstrap = {:?}\n[[target.node]]\n\
             inject = {inject:?}\nheal = {heal:?}\n{probe}",
            self.bootstrap
        )
    }

    pub fn stop(self) {
        self.nodes.iter().for_each(|node| self.end(node, Signal::KILL));
        self.sandbox.assert_nothing_left();
    }
}

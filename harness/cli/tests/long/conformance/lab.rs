//! Three brokers and a controller on real systemd, podman, Docker or Kubernetes, in a network of
//! the test's own. `lab.sh` runs them.

use super::{agent, watcher};
use crate::sandbox::{KAFKA, Sandbox, read, wait_at_most};
use admin::{Admin, Bootstrap};
use inject::NetworkNamespaces;
use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

pub const BROKERS: [&str; 3] = ["10.79.0.11:9092", "10.79.0.12:9092", "10.79.0.13:9092"];
const CONTROLLER_ID: u32 = 4;
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/long/conformance/lab.sh");
/// The lab reaches no registry, so the image gets the programs of this machine.
const HELPER_IMAGE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../commands/init/templates/helper-image.sh");
/// Longer than the longest backoff of the kubelet.
const START_TIMEOUT: Duration = Duration::from_secs(400);

const PROPERTIES: &str = "log.dirs=data
controller.quorum.voters=4@kafka-4:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CLIENTS:PLAINTEXT,NODES:PLAINTEXT,CONTROLLER:PLAINTEXT
highwater.cluster.id=AAAAAAAAAAAAAAAAAAAAAw
broker.heartbeat.interval.ms=500
replica.lag.time.max.ms=10000
replica.socket.timeout.ms=5000
min.insync.replicas=2
offsets.topic.num.partitions=3
leader.imbalance.check.interval.seconds=3
";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Ssh,
    Podman,
    Docker,
    Kubernetes,
    Command,
    Http,
}

impl Mechanism {
    /// The argument of `lab.sh`, and the programs that it needs.
    fn platform(self) -> (&'static str, &'static str) {
        match self {
            Mechanism::Ssh => ("systemd", "podman nft iptables tc systemctl sshd ssh"),
            Mechanism::Kubernetes => (
                "kubernetes",
                "kube-apiserver kubelet kubectl etcd containerd runc tini nft openssl",
            ),
            Mechanism::Docker => ("docker", "dockerd docker docker-compose iptables nft"),
            _ => ("podman", "podman nft"),
        }
    }

    /// Whether highwater's own scripts act on the nodes.
    pub fn is_scripted(self) -> bool {
        !matches!(self, Mechanism::Command | Mechanism::Http)
    }

    fn is_available(self) -> bool {
        let (_, programs) = self.platform();
        let found = Command::new("bash").args(["-c", &format!("hash {programs}")]).output();
        let is_available = found.is_ok_and(|output| output.status.success())
            && rustix::process::geteuid().is_root();
        if !is_available {
            skipped::skip(format!("root and the programs {programs}"));
        }
        is_available
    }
}

pub struct Lab {
    pub mechanism: Mechanism,
    pub is_kafka: bool,
    /// The keys of `[[target.node]]`.
    pub entry: String,
    script: Child,
    pub sandbox: Sandbox,
    _network: NetworkNamespaces,
}

impl Lab {
    /// Moves this thread into the lab's network. `None`: the test cannot run here.
    pub fn start(mechanism: Mechanism, kafka_home: Option<PathBuf>) -> Option<Lab> {
        if !mechanism.is_available() {
            return None;
        }
        let is_kafka = kafka_home.is_some();
        let mut sandbox = Sandbox::on(if is_kafka { KAFKA } else { &[] });
        sandbox.keep_temporary_files_inside();
        if mechanism == Mechanism::Docker {
            sandbox.prefer_programs_of(".");
        }
        let _network = NetworkNamespaces::enter().expect("root can create a network");
        configure(&sandbox, "");
        sandbox.write("shared/sabotage", "");
        fs::copy(env!("CARGO_BIN_EXE_highwater"), sandbox.path("shared/highwater"))
            .expect("copied");
        let log = File::create(sandbox.path("lab.log")).expect("created");
        let mut script = Command::new("bash");
        script.args([SCRIPT, mechanism.platform().0]).current_dir(sandbox.root());
        script.env("KAFKA_HOME", kafka_home.unwrap_or_default());
        script.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log);
        // It has to outlast an interrupted test in order to clean up.
        let script = script.process_group(0).spawn().expect("bash starts");
        let entry = entry(mechanism, is_kafka, sandbox.root());
        let mut lab = Lab { mechanism, is_kafka, entry, script, sandbox, _network };
        wait_at_most(START_TIMEOUT, "the lab has started", || {
            let log = read(&lab.sandbox.path("lab.log"));
            assert!(lab.script.try_wait().expect("a child").is_none(), "lab.sh failed: {log}");
            lab.sandbox.path("started").exists().then_some(()).ok_or(log)
        });
        if matches!(mechanism, Mechanism::Podman | Mechanism::Docker) {
            let mut build = Command::new("sh");
            build.arg(HELPER_IMAGE).arg(lab.sandbox.path(mechanism.platform().0));
            lab.sandbox.run_command(build).code(0);
        }
        lab.wait_until_healthy();
        Some(lab)
    }

    pub fn admin(&self) -> Admin {
        Admin::new(&Bootstrap::plaintext(&BROKERS.join(",")), Duration::from_secs(10))
    }

    /// Waits until every broker responds, and every replica is in sync.
    pub fn wait_until_healthy(&self) {
        wait_at_most(START_TIMEOUT, "the cluster is healthy", || {
            if let down @ [_, ..] = watcher::down().as_slice() {
                return Err(format!("no response from {down:?}"));
            }
            let cluster = self.admin().cluster(None).map_err(|error| error.to_string())?;
            let mut partitions = cluster.topics.iter().flat_map(|topic| &topic.partitions);
            let is_in_sync =
                partitions.all(|partition| partition.isr.len() == partition.replicas.len());
            let is_healthy = is_in_sync && cluster.brokers.len() == BROKERS.len();
            is_healthy.then_some(()).ok_or_else(|| format!("{cluster:?}"))
        });
    }

    /// Waits until no rule or queueing discipline of a fault is in effect on a broker, as the
    /// kernel reports them.
    pub fn wait_until_network_is_whole(&self) {
        // nft shows `expires` until the kernel stops applying the rules.
        let script = "for pid in $(pgrep -f 'server[.]properties'); do
            nsenter --target $pid --net sh -c 'nft list ruleset; iptables-save; tc qdisc'
            done | grep -E 'expires|-j hw|inet agent|qdisc htb' && sleep 1";
        wait_at_most(START_TIMEOUT, "no fault on the network is in effect", || {
            let mut command = Command::new(self.sandbox.path("inside"));
            command.args(["sh", "-c", script]);
            let found = self.sandbox.run_command(command).out;
            if found.is_empty() { Ok(()) } else { Err(found) }
        });
    }

    pub fn restart_with(&self, properties: &str) {
        configure(&self.sandbox, properties);
        self.sandbox.run_command(Command::new(self.sandbox.path("restart"))).code(0);
        self.wait_until_healthy();
    }

    /// How often each broker has logged a start after an unclean shutdown.
    pub fn unclean_starts(&self) -> [usize; 3] {
        let line = if self.is_kafka {
            "no clean shutdown file was found"
        } else {
            "the last shutdown was not clean"
        };
        [1, 2, 3].map(|id| self.log(id).matches(line).count())
    }

    fn log(&self, id: u32) -> String {
        read(&self.sandbox.path(format!("shared/{id}/broker.log")))
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        for id in (1..=CONTROLLER_ID).filter(|_| std::thread::panicking()) {
            let log = self.log(id);
            if let Some(evidence) = std::env::var_os(skipped::EVIDENCE) {
                let _ = fs::write(Path::new(&evidence).join(format!("node-{id}.log")), &log);
            }
            let lines: Vec<&str> = log.lines().collect();
            eprintln!("node {id}:\n{}", lines[lines.len().saturating_sub(5)..].join("\n"));
        }
        // This closes its input.
        let _ = self.script.wait();
    }
}

/// `more`: further properties of the brokers.
fn configure(sandbox: &Sandbox, more: &str) {
    for id in 1..=CONTROLLER_ID {
        let own = match BROKERS.get(id as usize - 1) {
            Some(address) => format!(
                "process.roles=broker\nlisteners=CLIENTS://0.0.0.0:9092,NODES://0.0.0.0:9093\n\
                 inter.broker.listener.name=NODES\n\
                 advertised.listeners=CLIENTS://{address},NODES://kafka-{id}:9093\n{more}"
            ),
            None => format!(
                "process.roles=controller\nlisteners=CONTROLLER://0.0.0.0:9093\n\
                 advertised.listeners=CONTROLLER://kafka-{id}:9093"
            ),
        };
        fs::create_dir_all(sandbox.path(format!("shared/{id}"))).expect("created");
        sandbox.write(
            &format!("shared/{id}/server.properties"),
            &format!("node.id={id}\n{PROPERTIES}{own}\n"),
        );
    }
}

fn entry(mechanism: Mechanism, is_kafka: bool, directory: &Path) -> String {
    let lab = directory.display();
    let actions =
        |action: String| format!("inject = {action}\nprobe = {action}\nheal = {action}\n");
    let container = |engine, name| {
        format!(
            "via = 'container'\ncontainer = '{name}-{{id}}'\nprogram = '{lab}/{engine}'\n\
             debug_image = 'localhost/highwater-helper:1'\n"
        )
    };
    match mechanism {
        Mechanism::Ssh => {
            format!("via = 'ssh'\nhost = '10.79.0.1{{id}}'\nssh_config = '{lab}/ssh_config'\n")
        }
        Mechanism::Podman => container("podman", "kafka"),
        Mechanism::Docker => container("docker", "lab-kafka"),
        Mechanism::Kubernetes => format!(
            "via = 'kubernetes'\ntimeout = '2m'\npod = 'kafka-{{id}}'\n\
             process = 'server.properties'\nprogram = '{lab}/kubectl --as highwater'\n{}",
            if is_kafka { "debug_image = 'localhost/highwater:1'\n" } else { "" }
        ),
        Mechanism::Command => {
            actions(format!("'sh {lab}/agent.sh $HIGHWATER_ACTION $HIGHWATER_FAULT {{id}}'"))
        }
        Mechanism::Http => {
            let address = agent::start(directory.join("agent.sh"));
            actions(format!("{{ url = 'http://{address}/{{action}}/{{fault}}/{{id}}' }}"))
        }
    }
}

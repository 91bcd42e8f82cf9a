//! A cluster that highwater did not start: three brokers and a controller, each with a supervisor
//! that restarts it after two seconds.
//!
//! Dropping the value ends all of its processes.

use crate::fixture::{CLUSTER_ID, format_storage, free_port, print_log_tail};
use crate::sandbox::{self, wait_for};
use admin::Admin;
use plan::Profile;
use rustix::process::{Pid, Signal, kill_process_group};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

const BROKERS: usize = 3;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

const COMMON: [&str; 3] = [
    "controller.listener.names=CONTROLLER",
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "offsets.topic.num.partitions=5",
];

/// Longer than the stalls of the tests, with the commands that inject and heal them.
pub const LONG_SESSIONS: [&str; 2] =
    ["broker.session.timeout.ms=9000", "replica.lag.time.max.ms=10000"];

/// The user of highwater on a secured cluster, and the password of that user and of the keystore.
const USER: &str = "highwater";
pub const PASSWORD: &str = "open-sesame";

/// Of a secured cluster's brokers. Their first listener stays open, for the other brokers and for
/// the test itself.
const SECURED: [&str; 5] = [
    "inter.broker.listener.name=PLAINTEXT",
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
    "listener.name.sasl_ssl.sasl.enabled.mechanisms=SCRAM-SHA-512",
    "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.\
     ScramLoginModule required;",
    "ssl.keystore.type=PKCS12",
];

const SUPERVISOR: &str = "cd 'DIRECTORY' || exit
while :; do
  COMMAND >> broker.log 2>&1 < /dev/null &
  echo $! > pid
  wait $!
  sleep 2
done
";

/// What runs on the nodes.
pub enum Software {
    Bundled,
    /// Apache Kafka from this directory.
    Kafka(PathBuf),
    /// The same, with a second listener that demands TLS and SCRAM.
    SecuredKafka(PathBuf),
}

impl Software {
    /// A part of a node's command line that no other process has.
    fn process(&self, config: &str) -> String {
        match self {
            Software::Bundled => format!("broker --config {config}"),
            Software::Kafka(_) | Software::SecuredKafka(_) => format!("kafka.Kafka {config}"),
        }
    }

    /// The shell command that starts a node.
    fn command(&self, config: &str) -> String {
        let process = self.process(config);
        match self {
            Software::Bundled => format!("'{}' {process}", env!("CARGO_BIN_EXE_highwater")),
            Software::Kafka(home) | Software::SecuredKafka(home) => {
                format!("java -Xmx300m -cp '{}/libs/*' {process}", home.display())
            }
        }
    }

    /// The bundled broker formats its directory itself.
    fn format(&self, directories: &[PathBuf]) {
        let (Software::Kafka(home) | Software::SecuredKafka(home)) = self else { return };
        let user = format!("name={USER},password={PASSWORD}");
        let users = if self.is_secured() { vec![user.as_str()] } else { Vec::new() };
        let users = users.as_slice();
        std::thread::scope(|scope| {
            for directory in directories {
                scope.spawn(move || format_storage(home, directory, CLUSTER_ID, users));
            }
        });
    }

    fn is_secured(&self) -> bool {
        matches!(self, Software::SecuredKafka(_))
    }

    fn properties(&self) -> &'static [&'static str] {
        match self {
            Software::Bundled => &["highwater.cluster.id=AAAAAAAAAAAAAAAAAAAAAw"],
            Software::Kafka(_) | Software::SecuredKafka(_) => &[
                "auto.create.topics.enable=false",
                "offsets.topic.replication.factor=3",
                "share.coordinator.state.topic.replication.factor=3",
                "share.coordinator.state.topic.min.isr=2",
            ],
        }
    }
}

/// Where a node runs.
pub struct Host {
    pub address: String,
    pub port: u16,
    /// Of the listener with TLS and SCRAM.
    pub secured_port: u16,
    /// The beginning of the command line of everything that runs there, such as
    /// `ip netns exec NAME`.
    pub within: Vec<String>,
}

impl Host {
    /// This machine, with free ports.
    pub fn local() -> Host {
        let address = "127.0.0.1".to_string();
        Host { address, port: free_port(), secured_port: free_port(), within: Vec::new() }
    }

    /// The address of the listener with TLS and SCRAM.
    fn secured(&self) -> String {
        format!("{}:{}", self.address, self.secured_port)
    }
}

pub struct Supervised {
    software: Software,
    /// The brokers 1 to 3, and the controller 4.
    hosts: Vec<Host>,
    supervisors: Vec<Child>,
    profile: Profile,
    /// Of all nodes, in addition to the profile.
    properties: &'static [&'static str],
    directory: TempDir,
}

impl Supervised {
    pub fn local(software: Software, properties: &'static [&'static str]) -> Supervised {
        let hosts = (0..=BROKERS).map(|_| Host::local()).collect();
        Supervised::start(software, hosts, properties)
    }

    /// `hosts`: of the three brokers, and of the controller. Without one for it, the brokers are
    /// the controllers, and each needs an address of its own.
    pub fn start(
        software: Software,
        hosts: Vec<Host>,
        properties: &'static [&'static str],
    ) -> Supervised {
        Supervised::with_profile(software, hosts, Profile::Fast, properties)
    }

    pub fn with_profile(
        software: Software,
        hosts: Vec<Host>,
        profile: Profile,
        properties: &'static [&'static str],
    ) -> Supervised {
        assert!([BROKERS, BROKERS + 1].contains(&hosts.len()));
        let directory = TempDir::new().expect("a temporary directory");
        let supervisors = Vec::new();
        let mut cluster =
            Supervised { software, hosts, supervisors, profile, properties, directory };
        if cluster.software.is_secured() {
            cluster.create_keystore();
        }
        cluster.configure(&[]);
        let directories: Vec<PathBuf> = cluster.ids().map(|id| cluster.node(id)).collect();
        cluster.software.format(&directories);
        for id in cluster.ids() {
            let node = cluster.node(id);
            let config = node.join("server.properties");
            let command = cluster.software.command(config.to_str().expect("a path of ASCII"));
            let script = SUPERVISOR
                .replace("DIRECTORY", node.to_str().expect("a path of ASCII"))
                .replace("COMMAND", &command);
            fs::write(node.join("supervise"), script).expect("written");
            let mut words = cluster.hosts[id - 1].within.clone();
            words.push("sh".to_string());
            let supervisor = Command::new(&words[0])
                .args(&words[1..])
                .arg(node.join("supervise"))
                // With the node, so that both can be ended.
                .process_group(0)
                .stdin(Stdio::null())
                .spawn();
            cluster.supervisors.push(supervisor.expect("a shell starts"));
        }
        cluster.wait_until_in_sync();
        cluster
    }

    fn ids(&self) -> std::ops::RangeInclusive<usize> {
        1..=self.hosts.len()
    }

    /// The directory of a node, with `server.properties`, `broker.log`, `pid` and `data`.
    pub fn node(&self, id: usize) -> PathBuf {
        self.directory.path().join(id.to_string())
    }

    fn keystore(&self) -> PathBuf {
        self.directory.path().join("store.p12")
    }

    /// One certificate for the addresses of all hosts, which has signed itself.
    fn create_keystore(&self) {
        let names: Vec<_> = self.hosts.iter().map(|host| format!("ip:{}", host.address)).collect();
        let mut keytool = Command::new("keytool");
        keytool.args([
            "-genkeypair",
            "-keyalg",
            "EC",
            "-dname",
            "CN=kafka",
            "-storepass",
            PASSWORD,
        ]);
        keytool.args(["-ext", &format!("SAN={}", names.join(","))]);
        let output = keytool.arg("-keystore").arg(self.keystore()).output().expect("keytool runs");
        assert!(output.status.success(), "{output:?}");
        fs::write(self.directory.path().join("password"), PASSWORD).expect("written");
    }

    /// Writes the configuration of all nodes. `more`: further properties of the brokers.
    fn configure(&self, more: &[&str]) {
        let address = |id: usize| {
            let host = &self.hosts[id - 1];
            format!("{}:{}", host.address, host.port)
        };
        let controller = BROKERS + 1;
        let is_combined = self.hosts.len() == BROKERS;
        let of_quorum = |id: usize| format!("{}:9099", self.hosts[id - 1].address);
        let voters = match is_combined {
            true => {
                Vec::from_iter(self.ids().map(|id| format!("{id}@{}", of_quorum(id)))).join(",")
            }
            false => format!("{controller}@{}", address(controller)),
        };
        for id in self.ids() {
            let node = self.node(id);
            fs::create_dir_all(&node).expect("created");
            let (role, listener) = match id == controller {
                true => ("controller", "CONTROLLER"),
                false => ("broker", "PLAINTEXT"),
            };
            let mut own = vec![
                format!("node.id={id}"),
                format!("process.roles={role}"),
                format!("listeners={listener}://{}", address(id)),
                format!("controller.quorum.voters={voters}"),
                format!("log.dirs={}", node.join("data").display()),
            ];
            if is_combined {
                own.push("process.roles=broker,controller".to_string());
                own.push(format!(
                    "listeners={listener}://{},CONTROLLER://{}",
                    address(id),
                    of_quorum(id)
                ));
            }
            if self.software.is_secured() && id != controller {
                own.extend(SECURED.map(str::to_string));
                own.extend([
                    format!(
                        "listeners={listener}://{},SASL_SSL://{}",
                        address(id),
                        self.hosts[id - 1].secured()
                    ),
                    format!("ssl.keystore.location={}", self.keystore().display()),
                    format!("ssl.keystore.password={PASSWORD}"),
                ]);
            }
            let profile = self.profile.properties().iter();
            let mut properties: BTreeMap<&str, &str> = profile.copied().collect();
            let more = more.iter().filter(|_| id != controller);
            let given = COMMON.iter().chain(self.software.properties()).chain(self.properties);
            let given = given.chain(more).copied().chain(own.iter().map(String::as_str));
            properties.extend(given.map(|line| line.split_once('=').expect("a property")));
            let lines = properties.iter().map(|(name, value)| format!("{name}={value}\n"));
            fs::write(node.join("server.properties"), lines.collect::<String>()).expect("written");
        }
    }

    pub fn bootstrap(&self) -> String {
        let address = |host: &Host| format!("{}:{}", host.address, host.port);
        self.hosts[..BROKERS].iter().map(address).collect::<Vec<_>>().join(",")
    }

    pub fn admin(&self) -> Admin {
        Admin::plaintext(&self.bootstrap(), REQUEST_TIMEOUT)
    }

    /// The `[target]` of this cluster, whose nodes are reached over SSH. `host`: its name, with
    /// `{id}`; `more`: further keys of the node.
    pub fn target(&self, host: &str, more: &str) -> String {
        let (addresses, client) = match self.software.is_secured() {
            true => (self.hosts[0].secured(), self.client()),
            false => (self.bootstrap().replace(',', "\", \""), String::new()),
        };
        let profile = self.profile.as_str();
        let config = self.directory.path().join("{id}/server.properties");
        let process = self.software.process(config.to_str().expect("a path of ASCII"));
        format!(
            "[target]\nkind = \"external\"\nbootstrap = [\"{addresses}\"]\n\
             profile = \"{profile}\"\n{client}[[target.node]]\nvia = \"ssh\"\nhost = \"{host}\"\n\
             process = \"{process}\"\nsupervised = true\n{more}\n"
        )
    }

    /// The `[target.client]` of a secured cluster.
    fn client(&self) -> String {
        let (store, password) = (self.keystore(), self.directory.path().join("password"));
        format!(
            r#"[target.client]
"security.protocol" = "SASL_SSL"
"sasl.mechanism" = "SCRAM-SHA-512"
"sasl.username" = "{USER}"
"sasl.password" = {{ file = {password:?} }}
"ssl.truststore.location" = {store:?}
"ssl.truststore.password" = {{ file = {password:?} }}
"#
        )
    }

    /// The current process of a node.
    pub fn pid(&self, id: usize) -> u32 {
        wait_for("the supervisor has written the pid", || {
            let text = sandbox::read(&self.node(id).join("pid"));
            text.trim().parse().map_err(|error| format!("{text:?}: {error}"))
        })
    }

    /// Restarts all brokers with these properties in addition to the usual ones.
    pub fn restart_with(&self, properties: &[&str]) {
        self.configure(properties);
        let before: Vec<u32> = (1..=BROKERS).map(|id| self.pid(id)).collect();
        before.iter().for_each(|pid| sandbox::signal(*pid, Signal::TERM));
        wait_for("every broker was restarted", || {
            match (1..=BROKERS).all(|id| !before.contains(&self.pid(id))) {
                true => Ok(()),
                false => Err(format!("the pids were {before:?}")),
            }
        });
        self.wait_until_in_sync();
    }

    pub fn wait_until_in_sync(&self) {
        let mut admin = self.admin();
        wait_for("every replica is in sync", || {
            let cluster = admin.cluster(None).map_err(|error| error.to_string())?;
            let mut partitions = cluster.topics.iter().flat_map(|topic| &topic.partitions);
            let is_full = |p: &admin::Partition| p.leader > 0 && p.isr.len() == p.replicas.len();
            match cluster.brokers.len() == BROKERS && partitions.all(is_full) {
                true => Ok(()),
                false => Err(format!("{cluster:?}")),
            }
        });
    }
}

impl Drop for Supervised {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.ids().for_each(|id| print_log_tail(&self.node(id)));
        }
        for supervisor in &mut self.supervisors {
            let group = i32::try_from(supervisor.id()).ok().and_then(Pid::from_raw);
            let _ = group.map(|group| kill_process_group(group, Signal::KILL));
            let _ = supervisor.wait();
        }
    }
}

/// The log segments of a partition's directory, with their content.
pub fn segments(directory: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let entries = fs::read_dir(directory).expect("a directory").flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    paths.sort();
    paths.into_iter().map(|path| (path.clone(), fs::read(path).expect("a segment"))).collect()
}

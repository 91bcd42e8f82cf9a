//! Nodes on hosts of their own, each with an SSH server and a network namespace: faults over SSH
//! give the same verdicts as on nodes that highwater starts. The tests need root and an OpenSSH
//! server.

use crate::fixture::new_topic;
use crate::sandbox::{KAFKA, LONG_LIMITS, Sandbox, read, sequential, wait_at_most, wait_for};
use crate::supervised::{Host, PASSWORD, Software, Supervised};
use crate::verdict::Verdict;
use inject::NetworkNamespaces;
use serde_json::Value;
use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const SERVER: &str = "/usr/sbin/sshd";
/// Three brokers and a controller.
const NODES: u32 = 4;

const HEAD: &str = r#"
schema = 1
name = "hosts"
[topic]
partitions = 3
[workload]
rate = "200/s"
record_bytes = "256B"
[time]
baseline = "1s"
run = "3s"
"#;

const FAULTS: [(&str, &str); 5] = [
    // Longer than the supervisor waits until it restarts the broker.
    (r#""kill", on = "leader""#, r#"wait = "time", for = "4s""#),
    (r#""stall", on = "leader""#, BRIEFLY),
    (r#""cut", on = "leader", peers = "followers""#, BRIEFLY),
    (r#""cut", on = "leader", peers = "clients""#, BRIEFLY),
    (r#""loss", on = "leader", peers = "all", percent = 10"#, BRIEFLY),
];
const BRIEFLY: &str = r#"wait = "time", for = "1s""#;

/// With kills, stalls and cuts.
const SHIPPED: [&str; 3] = ["smoke", "zombie-leader", "leader-cut-from-followers"];

/// Runs what a client has sent as an ordinary user, for whom sudo has the rules in the directory
/// `RULES`.
const AS_USER: &str = r#"ForceCommand=unshare --mount sh -c 'mount --bind RULES /etc/sudoers.d && exec setpriv --reuid=65534 --regid=65534 --clear-groups sh -c "$SSH_ORIGINAL_COMMAND"'"#;

const LOCAL: &str =
    "[target]\nkind = \"bundled\"\nnodes = 3\ncontrollers = 1\nprofile = \"fast\"\n";

const CUT: &str = r#"
schema = 1
name = "cut-off"
[topic]
partitions = 3
[workload]
rate = "200/s"
[[fault]]
name = "cut"
on = "leader"
peers = "followers"
from = "200ms"
for = "6s"
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "6s"
heal = "20s"
"#;

/// SSH servers of hosts in a network of their own.
struct Hosts {
    network: NetworkNamespaces,
    servers: Vec<Child>,
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for server in &mut self.servers {
            let _ = server.kill();
            let _ = server.wait();
        }
    }
}

/// Creates a key, and returns its public part.
fn key(dir: &Path, name: &str) -> String {
    let path = dir.join(name);
    let mut command = Command::new("ssh-keygen");
    command.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&path);
    assert!(command.status().expect("ssh-keygen runs").success());
    read(&path.with_extension("pub"))
}

impl Hosts {
    /// Moves this thread and its children into a new network. `None`: the test cannot run here.
    fn start(sandbox: &Sandbox) -> Option<Hosts> {
        Hosts::start_with(sandbox, |_| None)
    }

    /// `option`: a further one of a host's server.
    fn start_with(sandbox: &Sandbox, option: impl Fn(u32) -> Option<String>) -> Option<Hosts> {
        if !rustix::process::geteuid().is_root() || !Path::new(SERVER).exists() {
            skipped::skip("root and an OpenSSH server");
            return None;
        }
        let mut network = NetworkNamespaces::enter().expect("root can create a network");
        let dir = sandbox.root();
        let (host, user) = (key(dir, "host"), key(dir, "user"));
        sandbox.write("authorized", &user);
        let known = (1..=NODES).map(|id| format!("10.88.0.1{id} {host}"));
        sandbox.write("known", &known.collect::<String>());
        let shown = dir.display();
        sandbox.write(
            "client",
            &format!(
                "Host *\n User root\n IdentityFile {shown}/user\n IdentitiesOnly yes\n \
                 UserKnownHostsFile {shown}/known\n GlobalKnownHostsFile none\n"
            ),
        );
        fs::create_dir_all("/run/sshd").expect("the server's directory");
        let mut servers = Vec::new();
        for id in 1..=NODES {
            let address = network.add_node(&format!("n{id}"), id).expect("a namespace");
            let undo = sandbox.path(undo_dir(id));
            fs::create_dir(&undo).expect("created");
            let options = [
                "PidFile=none".to_string(),
                "StrictModes=no".to_string(),
                format!("ListenAddress={address}:22"),
                format!("HostKey={shown}/host"),
                format!("AuthorizedKeysFile={shown}/authorized"),
                format!("SetEnv=HIGHWATER_DIRECTORY={}", undo.display()),
            ];
            let mut server = network.command(&format!("n{id}"), SERVER).expect("a namespace");
            server.args(["-D", "-e", "-f", "/dev/null"]);
            let options = options.into_iter().chain(option(id));
            server.args(options.flat_map(|option| ["-o".to_string(), option]));
            server.stdin(Stdio::null()).stderr(Stdio::null());
            servers.push(server.spawn().expect("the server starts"));
            wait_for("the server listens", || {
                TcpStream::connect((address, 22)).map(drop).map_err(|error| error.to_string())
            });
        }
        Some(Hosts { network, servers })
    }

    /// A cluster with a node on each host.
    fn cluster(&self, software: Software) -> Supervised {
        Supervised::start(software, self.first(NODES), &[])
    }

    fn first(&self, count: u32) -> Vec<Host> {
        let host = |id: u32| {
            let name = format!("n{id}");
            let shell = self.network.command(&name, "sh").expect("a namespace");
            let mut within = vec![shell.get_program().to_string_lossy().into_owned()];
            within.extend(shell.get_args().map(|word| word.to_string_lossy().into_owned()));
            // The cluster adds the shell itself.
            within.pop();
            let address = self.network.address(&name).expect("it has one").to_string();
            Host { address, port: 9092, secured_port: 9093, within }
        };
        (1..=count).map(host).collect()
    }

    /// The tables with highwater's rules on all hosts.
    fn rules(&self) -> String {
        let tables = |id: u32| {
            let mut nft = self.network.command(&format!("n{id}"), "nft").expect("a namespace");
            let output = nft.args(["list", "tables"]).output().expect("nft runs");
            String::from_utf8_lossy(&output.stdout).into_owned()
        };
        (1..=NODES).map(tables).collect()
    }
}

/// The directory in which a host keeps the records of its undos.
fn undo_dir(id: u32) -> String {
    format!("undo-of-{id}")
}

/// The host's address from its id, and the login of the built-in SSH client.
fn target(cluster: &Supervised) -> String {
    let login = r#"login = { user = "root", key = { file = "user" }, known_hosts = "known" }"#;
    cluster.target("10.88.0.1{id}", login)
}

/// What a verdict says about the cluster: each promise, and each fault with its state.
fn results(verdict: &Verdict) -> Vec<(String, String)> {
    let pairs_in = |list: &str, field: &str| -> Vec<(String, String)> {
        let text = |entry: &Value, field: &str| entry[field].as_str().expect("a text").to_string();
        let entries = verdict.0[list].as_array().expect("a list").iter();
        // The files of nodes on other machines are not compared.
        let entries = entries.filter(|entry| entry["name"] != "replicas");
        entries.map(|entry| (text(entry, "name"), text(entry, field))).collect()
    };
    [pairs_in("promises", "verdict"), pairs_in("faults", "state")].concat()
}

#[test]
fn faults_over_ssh_give_the_same_verdicts_as_on_local_nodes() {
    let sandbox = Sandbox::new();
    let Some(hosts) = Hosts::start(&sandbox) else { return };
    let plan = format!("{HEAD}{}", sequential(&FAULTS));
    let local = sandbox.run_plan(&format!("{plan}{LOCAL}"), &LONG_LIMITS).expect("root");
    local.assert_held();

    let cluster = hosts.cluster(Software::Bundled);
    let plan = format!("{plan}{}", target(&cluster));
    let verdict = sandbox.run_plan(&plan, &LONG_LIMITS).expect("root");
    verdict.assert_held();
    assert_eq!(results(&verdict), results(&local));
    let output = |fault: &str, kind: &str| verdict.fault(fault).last(kind)["output"].to_string();
    assert!(output("kill", "command_confirmed").contains("has ended"));
    // The supervisor ended the fault before its time: that is reported, and the broker is not
    // killed again.
    let returned = output("kill", "command_cleared");
    assert!(returned.contains("; a supervisor had started pid "), "{returned}");
    let cut = output("cut", "command_confirmed");
    assert!(cut.ends_with("packets hit the rules\""), "{cut}");
    assert!(verdict.fault("stall").has("broker_silent"));
    assert_eq!(hosts.rules(), "");
    // The servers have the directory in their command lines.
    drop(hosts);
    sandbox.assert_nothing_left();
}

#[test]
fn shipped_plans_give_the_same_verdicts_on_apache_kafka_with_tls_and_scram() {
    let Some(home) = skipped::kafka_home() else { return };
    let sandbox = Sandbox::on(KAFKA);
    let Some(hosts) = Hosts::start(&sandbox) else { return };
    let run = |plan: &str, target: &[&str]| {
        let arguments = [&["run", plan, "--seed", "5", "--json"], target, &LONG_LIMITS].concat();
        let verdict = Verdict(sandbox.run(arguments).code(0).json());
        verdict.assert_held();
        results(&verdict)
    };
    let local = SHIPPED.map(|plan| run(plan, KAFKA));

    let cluster = hosts.cluster(Software::SecuredKafka(home));
    sandbox.write("cluster.toml", &target(&cluster));
    assert_eq!(SHIPPED.map(|plan| run(plan, &["--cluster", "cluster.toml"])), local);
    let mut grep = Command::new("grep");
    grep.args(["-rl", PASSWORD, "store"]);
    assert_eq!(sandbox.run_command(grep).out, "", "these files have the password");
    assert_eq!(hosts.rules(), "");
    drop(hosts);
    sandbox.assert_nothing_left();
}

/// Runs the default plan, each of whose ten faults has to cause a failover.
fn run_with_failovers(sandbox: &Sandbox, options: &[&str]) -> Verdict {
    let arguments = ["run", "--json", "--set", "workload.rate=up to 500/s"];
    let mut running = sandbox.start(arguments.iter().chain(options));
    wait_at_most(Duration::from_secs(1_800), "the run has ended", || {
        running.has_ended().ok_or(String::new())
    });
    let verdict = Verdict(running.wait().code(0).json());
    println!("{}", verdict.0["failovers"]);
    assert_eq!(verdict.faults().iter().filter(|fault| fault.has("failover")).count(), 10);
    verdict
}

#[test]
fn with_default_timeouts_and_one_acknowledgement_a_split_of_local_apache_kafka_loses_records() {
    let Some(target) = crate::sandbox::kafka() else { return };
    let options = [target, &["--set", "profile=kafka-defaults", "--set", "acks=1"]].concat();
    let verdict = run_with_failovers(&Sandbox::on(target), &options);
    // A kill or a stall loses only the few records that are not replicated yet.
    assert!(verdict.found("lost-write") > 100, "{}", verdict.0["because"]);
}

#[test]
fn with_default_timeouts_every_fault_causes_a_failover_of_external_apache_kafka() {
    let Some(home) = skipped::kafka_home() else { return };
    let sandbox = Sandbox::on(KAFKA);
    let Some(hosts) = Hosts::start(&sandbox) else { return };
    let cluster = Supervised::with_profile(
        Software::Kafka(home),
        hosts.first(3),
        plan::Profile::KafkaDefaults,
        &[],
    );
    sandbox.write("cluster.toml", &target(&cluster));
    let options = ["--cluster", "cluster.toml", "--set", "target.optional_faults=true"];
    run_with_failovers(&sandbox, &options).assert_held();
}

#[test]
fn each_host_that_faults_cannot_reach_is_named_before_anything_is_touched() {
    if !Path::new("/etc/sudoers.d").exists() {
        return skipped::skip("sudo");
    }
    let sandbox = Sandbox::new();
    for directory in ["no-rules", "rules"] {
        fs::create_dir(sandbox.path(directory)).expect("created");
    }
    sandbox.write("rules/user", "#65534 ALL=(root) NOPASSWD: ALL\n");
    let as_user = |rules| AS_USER.replace("RULES", &sandbox.path(rules).display().to_string());
    let option = |id| Some(as_user(if id == 1 { "no-rules" } else { "rules" }));
    let Some(mut hosts) = Hosts::start_with(&sandbox, option) else { return };
    let cluster = hosts.cluster(Software::Bundled);
    sandbox.write("known", &read(&sandbox.path("known")).replace("10.88.0.12 ", "other "));
    hosts.servers[2].kill().expect("killed");
    sandbox.write("plan.toml", &format!("{CUT}{}", target(&cluster)));

    let refused = sandbox.run(["run", "plan.toml"]).code(3).err;
    let refused = refused.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut rest = refused.as_str();
    for part in [
        "n1 10.88.0.11: cut: ",
        "/etc/sudoers.d",
        "n2 10.88.0.12: cut: ",
        "compare the",
        "n3 10.88.0.13: cut: ",
        "has an SSH server",
    ] {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part:?}: {refused}")).1;
    }
    assert!(!refused.contains("10.88.0.14"), "sudo works there: {refused}");
    assert_eq!(cluster.admin().cluster(None).expect("the topics").topics.len(), 0);
    drop(hosts);
    sandbox.assert_nothing_left();
}

#[test]
fn the_comparison_runs_on_three_combined_nodes_of_apache_kafka() {
    let Some(home) = skipped::kafka_home() else { return };
    let sandbox = Sandbox::on(KAFKA);
    let Some(hosts) = Hosts::start(&sandbox) else { return };
    let cluster = Supervised::with_profile(
        Software::Kafka(home),
        hosts.first(3),
        plan::Profile::KafkaDefaults,
        &[],
    );
    let orders = new_topic("orders", 3, 3, &[("min.insync.replicas", "2")]);
    cluster.admin().create_topic(&orders).expect("created");
    sandbox.write("cluster.toml", &target(&cluster));
    let comparison =
        crate::compare::compared(&sandbox, &["--cluster", "cluster.toml", "--trials", "1"], 0);
    let outcomes = crate::compare::outcomes(&comparison);
    assert_eq!(outcomes[4], ["no loss", "no loss", "no loss", "no loss", "not run", "not run"]);
    assert_eq!(outcomes[2][2], "loss of a tail", "acks=1 in a split");
    assert_eq!(comparison.recommended, Some(4));
    let why = comparison.settings[4].cells[5].missing.as_deref().unwrap_or_default();
    assert!(why.contains("dedicated controllers") && why.contains("damaged = 3"), "{why}");
    assert_eq!(hosts.rules(), "");
}

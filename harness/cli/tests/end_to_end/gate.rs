//! No command injects a fault into a cluster that is in quarantine, or has hidden topics.

use crate::cluster::{Cluster, Node, NodeProcess, add_properties};
use crate::external::target_with;
use crate::sandbox::{LONG_LIMITS, Sandbox, read, wait_for};
use admin::{Admin, TopicAcl};
use std::time::Duration;

const PLAN: &str = r#"
schema   = 1
name     = "NAME"
topic    = { partitions = 2 }
workload = { producers = 1, consumers = 1, rate = "100/s" }
time     = { baseline = "1s", run = "2s" }
fault    = [{ name = "stall", on = "n1", for = "5s" }]
"#;

/// Each command must name this reason.
#[track_caller]
fn assert_all_refuse(sandbox: &Sandbox, reason: &str) {
    for command in ["run a.toml", "doctor a.toml", "explore --faults stall"] {
        let output =
            sandbox.run(command.split(' ').chain(["--cluster", "cluster.toml"]).chain(LONG_LIMITS));
        let printed = Vec::from_iter((output.out + &output.err).split_whitespace()).join(" ");
        assert!(printed.contains(reason), "{command}: {printed}");
    }
}

#[test]
fn no_fault_follows_one_that_hit_all_brokers_until_the_quarantine_is_lifted() {
    let (cluster, sandbox) = (Cluster::up(&[]), Sandbox::new());
    let pids =
        Vec::from_iter(cluster.nodes.values().map(|node| node.process.pid.to_string())).join(" ");
    let node = format!(
        "[[target.node]]\ninject = 'echo >> injected; kill -STOP {pids}'\n\
         heal = 'kill -CONT {pids}'\n"
    );
    sandbox.write("cluster.toml", &target_with(&cluster, &node));
    for name in ["a", "b"] {
        sandbox.write(&format!("{name}.toml"), &PLAN.replace("NAME", name));
    }
    let injections = || read(&sandbox.path("injected")).lines().count();
    let night = || {
        let command = "nightly a.toml b.toml --cluster cluster.toml --json";
        sandbox.run(command.split(' ').chain(LONG_LIMITS)).code(2).json()
    };
    night();
    // The quarantine does not depend on this file, and a first night has the quickest controls.
    std::fs::remove_file(sandbox.path("store/nights/nightly.json")).expect("it exists");
    assert_eq!(night()["audits"].as_array().map(Vec::len), Some(1));
    assert!(read(&sandbox.path("store/nights/summary.md")).contains("--lift-quarantine"));
    assert_all_refuse(&sandbox, "--lift-quarantine");
    let compared = sandbox.run(["compare", "--cluster", "cluster.toml"]).code(3);
    assert!(compared.out.contains("--lift-quarantine"), "{}", compared.out);
    assert_eq!(injections(), 1);

    sandbox.run(["doctor", "--lift-quarantine", "another"]).code(64);
    assert!(sandbox.lift_quarantines().concat().contains("stopped responding"));
    sandbox.run("run a.toml --cluster cluster.toml".split(' ').chain(LONG_LIMITS)).code(2);
    assert_eq!(injections(), 2);
    sandbox.assert_nothing_left();
}

/// Gives a node that has exited the listener `SECOND`, which it advertises at 127.0.0.2.
fn restart_listening_at(cluster: &Cluster, name: &str, address: &str, more: &str) -> NodeProcess {
    let Node { directory, broker_port, controller_port, .. } = &cluster.nodes[name];
    let first = format!("PLAINTEXT://127.0.0.1:{broker_port}");
    // No other test has the ports of this cluster.
    let mut from_own = cluster.nodes.iter().cycle().skip_while(|(other, _)| *other != name);
    let port = from_own.nth(1).expect("the next node").1.broker_port;
    let lines = format!(
        "listeners={first},SECOND://{address}:{port},CONTROLLER://127.0.0.1:{controller_port}\n\
         advertised.listeners={first},SECOND://127.0.0.2:{port}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECOND:{more}\n"
    );
    add_properties(directory, &lines);
    cluster.restart(name)
}

/// `more`: the listener's protocol, and further lines of properties.
fn add_listener(cluster: &Cluster, more: &str) -> ([NodeProcess; 3], Admin) {
    let mut admin = Admin::plaintext(&cluster.bootstrap, Duration::from_secs(10));
    let nodes = ["n1", "n2", "n3"].map(|name| {
        cluster.nodes[name].process.kill().expect("SIGKILL");
        assert!(cluster.nodes[name].process.wait_gone(Duration::from_secs(60)));
        restart_listening_at(cluster, name, "127.0.0.2", more)
    });
    wait_for("all brokers serve", || {
        let serves = |id| admin.topics_known_to(id).map(drop).map_err(|why| why.to_string());
        (1..=3).try_for_each(serves)?;
        let brokers = admin.cluster(None).map_err(|why| why.to_string())?.brokers;
        (brokers.len() == 3).then_some(()).ok_or(format!("{brokers:?}"))
    });
    (nodes, admin)
}

const WITH_ACLS: &str = r#"SASL_PLAINTEXT
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
allow.everyone.if.no.acl.found=true
super.users=User:ANONYMOUS
listener.name.second.sasl.enabled.mechanisms=PLAIN
listener.name.second.plain.sasl.jaas.config=\
  org.apache.kafka.common.security.plain.PlainLoginModule required user_tester="example";"#;

const ACCOUNT: &str = r#"
[target.client]
"security.protocol" = "SASL_PLAINTEXT"
"sasl.mechanism"    = "PLAIN"
"sasl.username"     = "tester"
"sasl.password"     = { file = "password" }
[[target.node]]
inject = "false"
heal   = "true"
"#;

#[test]
fn a_topic_that_the_account_cannot_see_needs_consent() {
    let (cluster, sandbox) = (Cluster::up(&[]), Sandbox::new());
    let (_nodes, mut admin) = add_listener(&cluster, WITH_ACLS);
    let owner =
        TopicAcl { principal: "User:shop".into(), host: "*".into(), operation: "ALL", allow: true };
    admin.create_topic_acls("orders", &[owner]).expect("only its owner sees the topic");
    admin.create_clock_topic("orders", &[1]).expect("a topic with one replica");
    wait_for("the topic is stored", || match admin.topics_stored_on(1) {
        Ok(topics) if topics.contains("orders") => Ok(()),
        other => Err(format!("{other:?}")),
    });
    sandbox.write("a.toml", &PLAN.replace("NAME", "a"));
    sandbox.write("password", "example");
    sandbox
        .write("cluster.toml", &target_with(&cluster, ACCOUNT).replace("127.0.0.1", "127.0.0.2"));
    assert_all_refuse(&sandbox, "of the topics on the brokers: orders");
    let allowed = "doctor a.toml --cluster cluster.toml --set target.unavailable=['orders']";
    sandbox.run(allowed.split(' ').chain(LONG_LIMITS)).code(0);
    sandbox.assert_nothing_left();
}

#[test]
fn peers_that_fetch_only_after_the_acknowledgement_have_reached_a_broker() {
    let late_followers = [
        "highwater.defects=ack-before-isr",
        "replica.fetch.min.bytes=100000000",
        "replica.fetch.wait.max.ms=500",
        "broker.session.timeout.ms=30000",
        "replica.lag.time.max.ms=30000",
    ];
    let (cluster, sandbox) = (Cluster::up(&late_followers), Sandbox::new());
    let pid = cluster.nodes["n1"].process.pid;
    let node = format!(
        "recovery = '30s'\n[[target.node]]\ninject = 'kill -STOP {pid}'\n\
         heal = 'kill -CONT {pid}'\n"
    );
    sandbox.write("a.toml", &(PLAN.replace("NAME", "a") + &target_with(&cluster, &node)));
    let verdict = sandbox.run(["run", "a.toml", "--json"].into_iter().chain(LONG_LIMITS)).json();
    assert_eq!(verdict["faults"][0]["state"], "cleared", "{}", verdict["because"]);
    assert_eq!(sandbox.lift_quarantines().len(), 0);
}

#[test]
fn a_broker_that_fetches_but_that_its_peers_cannot_reach_has_not_recovered() {
    // Like Apache Kafka, the controller then ignores refused connections.
    const FOR_PEERS: &str =
        "PLAINTEXT\nhighwater.crash.detection=false\ninter.broker.listener.name=SECOND";
    let (cluster, sandbox) = (Cluster::up(&[]), Sandbox::new());
    let ([n1, _n2, _n3], mut admin) = add_listener(&cluster, FOR_PEERS);
    let node = format!(
        "recovery = '20s'\n[[target.node]]\ninject = 'kill -9 {}'\nheal = 'touch healed'\n",
        n1.process().pid
    );
    let plan = PLAN.replace("NAME", "a").replace("stall", "kill");
    sandbox.write("a.toml", &(plan + &target_with(&cluster, &node)));
    // If n1 keeps a leadership, that partition never has a full ISR again.
    let limits = ["--set", "time.heal=20s", "--set", "time.settle=20s"];
    let mut running = sandbox.start(["run", "a.toml"].into_iter().chain(LONG_LIMITS).chain(limits));
    wait_for("the fault is healed", || {
        sandbox.path("healed").metadata().map_err(|why| why.to_string())
    });
    drop(n1);
    let _n1 = restart_listening_at(&cluster, "n1", "127.0.0.3", FOR_PEERS);
    let printed = running.wait().code(2).out;
    assert!(printed.contains("the other brokers have not fetched from it"), "{printed}");
    assert_eq!(sandbox.lift_quarantines().len(), 1);
    wait_for("no topic is left", || match admin.cluster(None).map(|cluster| cluster.topics) {
        Ok(topics) if topics.iter().all(|topic| topic.internal) => Ok(()),
        left => Err(format!("{left:?}")),
    });
}

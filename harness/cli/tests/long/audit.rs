//! `highwater audit` finds planted risks on Apache Kafka with an account that may only describe,
//! its commands fix them, and its twins prove them. `docs/reference/audit.md` cites the public
//! reports of these risks.

mod lab;

use crate::fixture::new_topic;
use crate::releases::release;
use crate::sandbox::{KAFKA, Sandbox, wait_for};
use crate::unsupervised::Unsupervised;
use lab::Lab;
use model::admin::ReplicaAssignment;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Instant;

/// Topic, replicas, setting, and the rules that must find it. Brokers 1 and 4 share a rack.
const PLANTED: [(&str, &[i32], &str, &[&str]); 7] = [
    ("changelog", &[3], "", &["single-replica"]),
    ("__consumer_offsets", &[1], "", &["single-replica"]),
    ("orders", &[1, 2, 3], "min.insync.replicas=1", &["min-isr-one"]),
    ("clicks", &[1, 2, 3], "unclean.leader.election.enable=true", &["unclean-election"]),
    ("ledger", &[1, 2, 3], "min.insync.replicas=3", &["no-spare-replica"]),
    ("cheap", &[2, 3], "", &["no-spare-replica"]),
    ("moved", &[1, 4, 2], "min.insync.replicas=2", &["rack-loss", "rack-outage"]),
];
const ODD_BROKER: &str = "broker.rack=a\nlog.retention.hours=1\ndefault.replication.factor=1\n\
                          transaction.state.log.min.isr=1\n";
const OF_ODD_BROKER: [&str; 5] = [
    "settings-differ: default.replication.factor",
    "settings-differ: log.retention.hours",
    "settings-differ: transaction.state.log.min.isr",
    "weak-defaults: __transaction_state",
    "weak-defaults: new topics",
];
const OF_CLIENTS: [&str; 3] = ["producer-acks", "producer-duplicates", "consumer-skips"];

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

/// Each as `rule: name`.
fn found(audit: &Value) -> BTreeSet<String> {
    let each = list(&audit["findings"]).iter().flat_map(|finding| {
        let rule = text(&finding["rule"]);
        list(&finding["names"]).iter().map(move |name| format!("{rule}: {}", text(name)))
    });
    each.collect()
}

/// Audits until the brokers' metadata has caught up with the test.
fn audit_until(sandbox: &Sandbox, arguments: &str, is_expected: impl Fn(&Value) -> bool) -> Value {
    wait_for("the audit is as expected", || {
        let output = sandbox.run(format!("audit --json {arguments}").split(' '));
        let audit = serde_json::from_str(&output.out).map_err(|_| output.err)?;
        match is_expected(&audit) {
            true => Ok(audit),
            false => Err(format!("{:?} {}", found(&audit), audit["not_audited"])),
        }
    })
}

#[test]
fn planted_risks_on_kafka_3_9() {
    let Some(home) = release("3.9.2") else { return };
    finds_and_fixes(&home, "3.9");
}

#[test]
fn planted_risks_on_kafka_4() {
    let Some(home) = skipped::kafka_home() else { return };
    finds_and_fixes(&home, "4");
}

fn finds_and_fixes(home: &Path, version: &str) {
    let sandbox = Sandbox::on(KAFKA);
    let mut lab = Lab::up(&sandbox, Some((home, version)), ["a", "b", "c"], "");
    let auditor =
        format!("--bootstrap {} --command-config auditor.properties", lab.addresses[0][2]);
    let exits =
        |more: &str, code| sandbox.run(format!("audit {auditor}{more}").split(' ')).code(code).out;
    lab.create("sound", &[1, 2, 3], "");
    audit_until(&sandbox, &auditor, |audit| audit["status"] == "unknown");
    let rights = "--operation Describe --operation DescribeConfigs --cluster --topic '*'";
    lab.tool("acls", &format!("--add --allow-principal User:auditor {rights}"));
    audit_until(&sandbox, &auditor, |audit| audit["status"] == "passed" && audit["topics"] == 1);
    exits(" --without rack=a", 0);
    let known = exits(" --fail-on known-bug", 1);
    assert!(known.contains(&format!("The brokers are Apache Kafka {version}.")), "{known}");
    assert_eq!(known.contains("last-replica-standing"), version < "4", "{known}");
    exits(" --release 3.8.1", 64);
    assert_eq!(lab.admin().topics(&[]).expect("pages").len(), 1, "as for large clusters");

    let expected = plant(&mut lab, version);
    let clients = format!("{auditor} --producer-config client --consumer-config client");
    sandbox.write("client", "acks=1\nauto.offset.reset=latest\n");
    audit_until(&sandbox, &clients, |audit| found(audit) == expected);
    println!("{} risks\n{}", expected.len(), exits("", 1));
    assert!(exits(" --without rack=a", 1).contains("moved: too few in-sync replicas"));
    run_fixes(&sandbox, &lab);
    let manual = |risk: &String| risk.starts_with("settings-differ") || risk.starts_with("weak-");
    audit_until(&sandbox, &auditor, |audit| found(audit).iter().all(manual));

    lab.create("alone", &[3], "");
    lab.create("pair", &[2, 3], "");
    lab.kill(3);
    for denied in ["All --topic orders", "DescribeConfigs --topic clicks"] {
        lab.tool("acls", &format!("--add --deny-principal User:auditor --operation {denied}"));
    }
    let degraded = [
        "offline: alone",
        "below-min-isr: pair",
        "at-min-isr: sound",
        "node-down: broker 3",
        "no-spare-voter: controller quorum",
    ];
    let audit = audit_until(&sandbox, &auditor, |audit| {
        let unread = list(&audit["not_audited"]).iter().flat_map(|gap| list(&gap["names"]));
        unread.map(text).eq(["clicks", "orders", "broker 3"])
            && degraded.iter().all(|risk| found(audit).contains(*risk))
    });
    assert!(!audit["classes"].to_string().contains("clicks"));
    println!("{}", exits(" --without broker=2", 1));
    refuses_to_copy(&sandbox, &lab, &auditor);

    lab.kill(2);
    audit_until(&sandbox, &auditor, |audit| audit["findings"][0]["rule"] == "no-active-controller");
}

/// Broker 3 is down, and ACLs deny access to `orders` and `clicks`.
fn refuses_to_copy(sandbox: &Sandbox, lab: &Lab, auditor: &str) {
    let mut admin = lab.admin();
    for (name, added) in [("uneven", 2), ("moving", 3)] {
        let topic = new_topic(name, 2, 1, &[]);
        admin.create_topic_on(&topic, &[vec![1], vec![1]]).expect("created");
        let assignment =
            ReplicaAssignment { topic: name.into(), partition: 0, replicas: vec![1, added] };
        admin.reassign(&[assignment]).expect("begun");
    }
    sandbox.write("like.toml", "schema = 1\nname = 'like'\nfault = [{ name = 'kill-producer' }]");
    for (topic, why) in [
        ("uneven", "different numbers of replicas"),
        ("moving", "being reassigned"),
        ("orders", "allow this account Describe"),
        ("clicks", "allow this account Describe"),
    ] {
        let refused = wait_for(why, || {
            let output =
                sandbox.run(format!("run like.toml --dry-run --like {topic} {auditor}").split(' '));
            if output.err.contains(why) { Ok(output) } else { Err(output.err) }
        });
        println!("{}", refused.code(3).err);
    }
}

/// Returns all that the audit must find.
fn plant(lab: &mut Lab, version: &str) -> BTreeSet<String> {
    let mut expected = BTreeSet::from(OF_ODD_BROKER.map(String::from));
    expected.extend(OF_CLIENTS.map(|rule| format!("{rule}: client")));
    lab.start(4, &format!("{ODD_BROKER}min.insync.replicas=1\n"));
    lab.wait_for_brokers();
    lab.create("inherits", &[2, 3, 4], "");
    if version < "4" {
        expected.extend(
            ["min-isr-one: inherits", "settings-differ: min.insync.replicas"].map(String::from),
        );
    } else {
        // The default that the controller has written overrides the broker's file (KAFKA-16540).
        lab.tool("features", "downgrade --feature eligible.leader.replicas.version=0");
        expected.insert("elr-disabled: all topics".into());
    }
    for (topic, replicas, setting, rules) in PLANTED {
        lab.create(topic, replicas, setting);
        expected.extend(rules.iter().map(|rule| format!("{rule}: {topic}")));
    }
    expected
}

/// As a super user.
fn run_fixes(sandbox: &Sandbox, lab: &Lab) {
    let audit = sandbox.run(["audit", "--json", "--bootstrap", lab.bootstrap()]).json();
    let steps = list(&audit["findings"]).iter().flat_map(|finding| list(&finding["fix"]));
    for command in steps.filter_map(|step| step["command"].as_str()) {
        lab.run(command);
        lab.wait_for_reassignments();
    }
}

#[test]
fn a_cluster_with_zookeeper() {
    let Some(home) = release("2.8.2") else { return };
    let sandbox = Sandbox::on(KAFKA);
    let cluster = Unsupervised::with_zookeeper(&home, &sandbox, &[]);
    sandbox.write("cluster.toml", &cluster.target("false", "false", None));
    let audit =
        audit_until(&sandbox, "--cluster cluster.toml", |audit| audit["status"] == "passed");
    assert!(audit["assumptions"].to_string().contains("ZooKeeper"));
    assert!(text(&audit["known_bugs"]["software"]).contains("ZooKeeper"));
    cluster.admin().create_topic(&new_topic("t", 1, 1, &[])).expect("created");
    let expected = ["min-isr-above-replicas: t", "single-replica: t"];
    audit_until(&sandbox, "--cluster cluster.toml", |audit| found(audit).iter().eq(expected));
    cluster.stop();
}

#[test]
fn ten_thousand_partitions_are_audited_faster_than_kafka_topics_lists_them() {
    let Some(home) = skipped::kafka_home() else { return };
    let sandbox = Sandbox::on(KAFKA);
    let lab = Lab::up(&sandbox, Some((&home, "4")), ["a", "b", "c"], "");
    let mut admin = lab.admin();
    for name in (0..200).map(|number| format!("t{number}")) {
        admin.create_topic(&new_topic(&name, 50, 1, &[])).expect("created");
    }
    lab.wait_for_topic("t199");
    let arguments = format!("--bootstrap {}", lab.bootstrap());
    audit_until(&sandbox, &arguments, |audit| audit["partitions"] == 10_000);
    let fastest = |run: &dyn Fn()| {
        let times = (0..3).map(|_| Instant::now()).inspect(|_| run());
        times.map(|began| began.elapsed()).min().expect("three times")
    };
    let audit = fastest(&|| drop(sandbox.run(["audit", "--bootstrap", lab.bootstrap()]).code(1)));
    let listing = fastest(&|| assert!(lab.tool("topics", "--describe").lines().count() > 10_000));
    println!("audit: {audit:?}, kafka-topics --describe: {listing:?}");
    assert!(audit < listing);
}

#[test]
fn twins_show_the_known_bugs_of_a_release_and_their_remedies() {
    let Some(home) = release("4.4.0") else { return };
    let sandbox = Sandbox::on(KAFKA);
    let lab = Lab::up(&sandbox, Some((&home, "4")), ["a", "b", "c"], "");
    lab.create("__transaction_state", &[1, 2, 3], "");
    let arguments = format!("--bootstrap {} --release 4.4.0", lab.bootstrap());
    audit_until(&sandbox, &arguments, |audit| audit["status"] == "passed" && audit["topics"] == 1);
    // Their plans have to meet a race.
    let races = "[[risk]]\nreason = ''\nuntil = 2999-01-01\nmatch = ['known-bug: first-batch', \
                 'known-bug: late-end-txn', 'known-bug: skipped-markers']";
    sandbox.write("races.toml", races);
    let arguments = format!("audit --json --prove --accepted races.toml {arguments} --kafka-home");
    let audit = sandbox.run(arguments.split(' ').chain(home.to_str())).code(0).json();
    let bugs = list(&audit["known_bugs"]["bugs"]);
    assert!(bugs.iter().any(|bug| bug["id"] == "skipped-markers" && bug["certainty"] == "has"));
    let bug = bugs.iter().find(|bug| bug["id"] == "reassigned-partition").expect("it is listed");
    let proof = &bug["proof"];
    assert_eq!(proof["is_proven"], true, "{proof}");
    assert!(text(&proof["runs"][1]["result"]).ends_with("(held)"), "{proof}");
    assert!(sandbox.latest("audits").join(text(&proof["runs"][1]["report"])).is_file());
}

/// For each rule, one test with twins on bundled brokers, and one on Apache Kafka.
macro_rules! twins {
    ($($rule:ident)+) => {
        mod bundled_twin {
            $(#[test]
            fn $rule() {
                super::proves(&super::Sandbox::new(), stringify!($rule), &[]);
            })+
        }

        mod kafka_twin {
            $(#[test]
            fn $rule() {
                let Some(home) = skipped::kafka_home() else { return };
                let software = ["--kafka-home", home.to_str().expect("a path in UTF-8")];
                super::proves(&super::Sandbox::on(super::KAFKA), stringify!($rule), &software);
            })+
        }
    };
}

twins! {
    producer_acks single_replica min_isr_one unclean_election rack_loss no_spare_replica at_min_isr
    rack_outage no_spare_voter quorum_in_one_rack producer_duplicates elr_disabled
}

fn proves(sandbox: &Sandbox, rule: &str, software: &[&str]) {
    let rule = rule.replace('_', "-");
    let elr = format!("highwater.elr={}", rule != "elr-disabled");
    let mut lab = Lab::up(sandbox, None, ["a", "a", "b"], &elr);
    match rule.as_str() {
        "single-replica" => lab.create("t", &[1], ""),
        "min-isr-one" => lab.create("t", &[1, 2, 3], "min.insync.replicas=1"),
        "no-spare-replica" => lab.create("t", &[1, 3], ""),
        _ => lab.create("t", &[1, 2, 3], "unclean.leader.election.enable=true"),
    }
    if ["at-min-isr", "no-spare-voter"].contains(&rule.as_str()) {
        lab.kill(3);
    }
    sandbox.write("producer.properties", "acks=1\n");
    let arguments =
        format!("--bootstrap {} --producer-config producer.properties", lab.bootstrap());
    let audit = audit_until(sandbox, &arguments, |audit| {
        found(audit).iter().any(|risk| risk.starts_with(&rule))
    });
    // Accepted risks get no twin.
    let others = list(&audit["findings"]).iter().filter(|finding| finding["rule"] != rule);
    let entry = |finding: &Value| {
        let rule = text(&finding["rule"]);
        format!("[[risk]]\nmatch = '{rule}: *'\nreason = ''\nuntil = 2999-01-01\n")
    };
    sandbox.write("others.toml", &others.map(entry).collect::<String>());
    let arguments = format!("audit --json --prove --accepted others.toml {arguments}");
    let output = sandbox.run(arguments.split(' ').chain(software.iter().copied())).code(1);
    let audit = output.json();
    let finding = list(&audit["findings"]).iter().find(|finding| finding["rule"] == rule);
    let proof = &finding.expect("it is still found")["proof"];
    println!("{rule}: {proof}");
    assert_eq!(proof["is_proven"], true, "{}", output.err);
    let report = sandbox.latest("audits").join(text(&proof["runs"][1]["report"]));
    assert!(report.is_file());
    let record = std::fs::read(report.with_file_name("run.json")).expect("it is stored");
    let record: Value = serde_json::from_slice(&record).expect("it is JSON");
    assert!(text(&record["again"]).contains(" --seed "), "{}", record["again"]);
    drop(lab);
    sandbox.assert_nothing_left();
}

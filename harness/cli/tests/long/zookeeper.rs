//! Releases of Apache Kafka with ZooKeeper, which highwater does not start: it reaches the cluster
//! by its addresses, and the plan's own commands kill, stop and start the nodes.

use crate::effects::{KILL, TERMINATE, plan, reason};
use crate::releases::{print_row, release};
use crate::sandbox::{KAFKA, LONG_LIMITS, Sandbox, UNTIL_ACKED, UNTIL_NEW_LEADER, sequential};
use crate::unsupervised::{SCRIPT, Unsupervised};
use crate::verdict::Verdict;
use rustix::process::Signal;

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
    // The killed leader may be the controller. Its successor would elect the preferred leaders 5 s
    // after its own election (KafkaController.onControllerFailover), before `elect-preferred` does.
    let overrides = ["auto.leader.rebalance.enable=false"];
    let cluster = Unsupervised::with_zookeeper(&home, &sandbox, &overrides);
    let target = cluster.target(SCRIPT, SCRIPT, Some(SCRIPT));
    sandbox.write("plan.toml", &format!("{PLAN}{}{target}", sequential(&FAULTS)));
    sandbox.run(["doctor", "plan.toml"].iter().chain(&LONG_LIMITS)).code(0);
    // These releases refuse every such send, with an error that librdkafka retries and does not
    // report.
    if version.starts_with("2.") {
        let impossible = ["--set", "topic.min_insync_replicas=4", "--set", "time.warm_up=5s"];
        let checks = sandbox.run(["doctor", "plan.toml"].iter().chain(&impossible)).code(3).out;
        assert!(checks.contains("NOT_ENOUGH_REPLICAS"), "{checks}");
    }
    let arguments = ["run", "plan.toml", "--seed", "5", "--json"];
    let output = sandbox.run(arguments.iter().chain(&LONG_LIMITS));
    print_row(&format!("{version} with ZooKeeper"), &sandbox, &output);
    let verdict = Verdict(output.code(0).json());
    verdict.assert_held();
    assert_eq!(verdict.0["not_checked"], serde_json::json!([]), "the replicas were compared");
    cluster.stop();
}

/// A restarted broker exits for as long as ZooKeeper has the session of the killed one: 18 s.
#[test]
fn smoke_holds_with_default_timeouts() {
    let Some(home) = release("2.8.2") else { return };
    let sandbox = Sandbox::on(KAFKA);
    let cluster = Unsupervised::with_zookeeper(&home, &sandbox, &[]);
    sandbox.write("cluster.toml", &cluster.target(SCRIPT, SCRIPT, Some(SCRIPT)));
    let repeats =
        std::env::var("HIGHWATER_TEST_REPEATS").map_or(1, |n| n.parse().expect("a number"));
    for _ in 0..repeats {
        let output = sandbox.run(["run", "smoke", "--cluster", "cluster.toml", "--json"]).code(0);
        println!("{}", output.err);
        let verdict = Verdict(output.json());
        verdict.assert_held();
        // The controller lists the killed broker as alive and in sync all the time.
        let (kill, stall) = (verdict.fault("kill"), verdict.fault("stall"));
        assert!(
            kill.at_ms("asked_ms") + kill.sum("node_outage", "outage_ms") < stall.at_ms("asked_ms")
        );
    }
    cluster.stop();
}

#[test]
fn a_controlled_shutdown_is_noticed_and_doctor_restarts_a_killed_broker() {
    let Some(home) = release("2.8.2") else { return };
    let sandbox = Sandbox::on(KAFKA);
    let cluster = Unsupervised::with_zookeeper(&home, &sandbox, &[]);
    // highwater is stopped until n3 has closed its port, so that it cannot see the handover.
    let port = cluster.bootstrap[2].replace(':', "/");
    let unseen = format!(
        "grep -qx highwater /proc/$PPID/comm || exit 1; kill -STOP $PPID; {TERMINATE}; \
         while bash -c ': < /dev/tcp/{port}'; do sleep 0.05; done; kill -CONT $PPID"
    );
    for (node, inject) in [("n1", TERMINATE), ("n2", TERMINATE), ("n3", &unseen)] {
        let target = cluster.target(inject, SCRIPT, Some(SCRIPT));
        let reason = reason(&sandbox, &KILL.replace("n1", node), &target);
        assert!(reason.contains("controlled shutdown"), "{reason}");
    }
    let target = cluster.target(SCRIPT, SCRIPT, Some(SCRIPT));
    sandbox.write("plan.toml", &plan(&KILL.replace("2s", "5m"), &target));
    let mut running = sandbox.start_until_confirmed("effects").expect("it runs");
    running.signal(Signal::KILL);
    running.wait();
    sandbox.run(["doctor", "--clean", "plan.toml"]).code(0);
    assert_eq!(cluster.missing(), 0);
    cluster.stop();
}

/// The commands of this cluster know no `cut`, and say so.
#[test]
fn the_comparison_runs_the_columns_that_the_cluster_allows() {
    let Some(home) = release("2.8.2") else { return };
    let sandbox = Sandbox::on(KAFKA);
    let cluster = Unsupervised::with_zookeeper(&home, &sandbox, &[]);
    sandbox
        .write("cluster.toml", &cluster.target(crate::compare::WITHOUT_CUTS, SCRIPT, Some(SCRIPT)));
    let comparison = crate::compare::compared(
        &sandbox,
        &["--cluster", "cluster.toml", "--quick", "--trials", "1"],
        2,
    );
    assert_eq!(
        crate::compare::outcomes(&comparison)[4],
        ["no loss", "no loss", "unknown", "not run", "not run", "not run"]
    );
    assert_eq!(comparison.recommended, Some(4));
    cluster.stop();
}

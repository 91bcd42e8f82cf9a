//! Tiered storage on Apache Kafka: the shipped plans find a known defect only where it exists, and
//! a running cluster is tested through the protocol.

use crate::releases::release;
use crate::sandbox::{Sandbox, read};
use crate::verdict::Verdict;

const WITH_KAFKA_17062: &str = "3.8.0";
const NEWEST: &str = "4.4.0";

#[track_caller]
fn run(plan: &str, version: &str) -> Option<Verdict> {
    let (home, sandbox) = (release(version)?, Sandbox::new());
    let home = home.to_str().expect("a path in UTF-8");
    let output = sandbox.run(["run", plan, "--kafka-home", home, "--seed", "1", "--json"]);
    sandbox.assert_nothing_left();
    Some(Verdict(output.json()))
}

#[test]
fn both_plans_find_that_failed_uploads_count_for_retention() {
    for plan in ["tiered-storage", "tiered-at-random"] {
        let Some(verdict) = run(plan, WITH_KAFKA_17062) else { return };
        assert!(verdict.found("lost-write") > 0, "{plan}");
    }
}

/// The run may still be broken: these releases have other defects (`docs/findings`).
#[test]
fn fixed_releases_lose_nothing_under_any_fault_on_the_store() {
    for version in ["3.9.1", NEWEST] {
        let Some(verdict) = run("tiered-storage", version) else { return };
        verdict.assert_all_cleared();
        let lost = verdict.check("lost-write");
        assert_eq!(lost["verdict"], "valid", "{version}: {:#}", lost["findings"][0]);
        for kind in ["store_requests_affected", "object_lost", "upload_interrupted"] {
            assert!(verdict.faults().into_iter().any(|fault| fault.has(kind)), "{version}: {kind}");
        }
    }
}

const ONE_BROKER: &str = r#"
schema   = 1
name     = "one-broker"
target   = { nodes = 1 }
topic    = { partitions = 1, tiered = true }
workload = { rate = "20/s", record_bytes = "16KiB" }
time     = { run = "25s", setup = "3m", deadline = "20s" }
fault    = [{ name = "kill-producer", from = "15s" }]
"#;

#[test]
fn an_external_cluster_serves_reads_from_its_remote_tier() {
    let Some(home) = release(NEWEST) else { return };
    // Another run provides the cluster.
    let host = Sandbox::new();
    let plan = ONE_BROKER.replace("nodes = 1", &format!("nodes = 1, kafka_home = {home:?}"));
    host.write(
        "plan.toml",
        &plan.replace("25s", "30m").replace("15s", "1s").replace("20/s", "2/s"),
    );
    let Some(_running) = host.start_until_confirmed("one-broker") else { return };
    let properties = read(&host.latest("one-broker").join("nodes/n1/server.properties"));
    let address =
        properties.lines().find_map(|line| line.strip_prefix("advertised.listeners=PLAINTEXT://"));
    let options = ["--bootstrap", address.expect("the broker has a listener")];
    Sandbox::new().run_plan(ONE_BROKER, &options).expect("it needs no privileges").assert_held();
}

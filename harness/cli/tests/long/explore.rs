//! Explorations that take their time: of a seeded defect, and at the end of a night.

use crate::connection::Connection;
use crate::sandbox::{Sandbox, kafka, read, read_json, wait_at_most, wait_for};
use crate::verdict::Verdict;
use admin::{Admin, NewTopic};
use model::admin::ReplicaAssignment;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rustix::process::Signal;
use serde_json::Value;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use wire::messages::{ApiKey, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};

#[test]
fn the_search_goes_on_past_a_finding_and_keeps_its_evidence() {
    let sandbox = Sandbox::new();
    let mut running = sandbox.start(["explore", "--defect", "ack-before-isr", "--json"]);
    let directory = sandbox.path("store/explore/latest");
    let finding = wait_at_most(Duration::from_secs(900), "records were lost in two rounds", || {
        running.assert_runs();
        let file = directory.join("exploration.json");
        let saved = if file.exists() { read_json(&file) } else { Default::default() };
        let findings = saved["findings"].as_array().into_iter().flatten();
        let mut losses =
            findings.filter(|finding| finding["signature"].to_string().contains("lost-write"));
        losses
            .find(|finding| finding["rounds"][1].is_u64())
            .cloned()
            .ok_or_else(|| running.progress())
    });
    running.signal(Signal::INT);
    assert_eq!(running.wait().code(1).json()["verdict"], "broken");
    let run = directory.join(finding["run"].as_str().expect("a directory"));
    assert!(run.join("nodes/n1/data").is_dir() && run.join("forensics.json").is_file());
    assert!(read(&run.join("steps.toml")).contains("ack-before-isr"));
    sandbox.run(["check".as_ref(), run.as_os_str()]).code(1);
    sandbox.assert_nothing_left();
}

/// The keys are those of the rounds that find it.
#[test]
fn a_search_of_the_java_client_recognises_records_in_a_reused_buffer() {
    // A machine with Apache Kafka has Java and Maven.
    let Some(target) = kafka() else { return };
    let sandbox = Sandbox::on(target);
    let options = "explore --client java:3.9.1 --faults stall-request --budget 10m --json \
                   --set workload.name=queue --set workload.idempotence=false \
                   --set workload.record_bytes=10KiB --set workload.properties.batch.size=16384";
    let mut running = sandbox.start(options.split_whitespace());
    let file = sandbox.path("store/explore/latest/exploration.json");
    wait_at_most(Duration::from_secs(900), "KAFKA-19012 is found", || {
        running.assert_runs();
        let saved = if file.exists() { read_json(&file) } else { Default::default() };
        let mut findings = saved["findings"].as_array().into_iter().flatten();
        let is_found = findings.any(|finding| finding["known"][0] == "reused-buffer");
        is_found.then_some(()).ok_or_else(|| running.progress())
    });
    running.signal(Signal::INT);
    assert_eq!(running.wait().code(1).json()["verdict"], "broken");
    sandbox.assert_nothing_left();
}

#[test]
fn a_round_on_a_mirror_has_faults_on_its_workers_and_a_plan_that_repeats_them() {
    let Some(target) = kafka() else { return };
    let sandbox = Sandbox::on(target);
    let options = "explore --subject mirror --faults kill --budget 100s --seed 1 --json \
                   --set mirror.workers=1 --set workload.rate=100/s";
    let exploration = sandbox.run(options.split_whitespace()).code(0).json();
    assert!(exploration["target"].to_string().contains("MirrorMaker"), "{exploration:#}");
    let run = exploration["rounds"][0]["run"].as_str().expect("a round");
    let run = sandbox.path("store/explore/latest").join(run);
    assert!(exploration["rounds"][0]["faults"].as_u64() > Some(0), "{exploration:#}");
    let steps = run.join("steps.toml");
    let repeated = sandbox.run(["run".as_ref(), steps.as_os_str(), "--dry-run".as_ref()]).code(0);
    assert!(repeated.out.contains("cluster = \"mirror\""), "{}", repeated.out);
    sandbox.assert_nothing_left();
}

#[test]
fn a_night_spends_the_rest_of_its_budget_on_an_exploration() {
    let sandbox = Sandbox::alone();
    let options = "nightly smoke --explore --faults kill,stall --budget 150s --json";
    let night = sandbox.run(options.split(' ')).code(0).json();
    assert_eq!(night["runs"][1]["cell"], "explore", "{night:#}");
    let report = night["runs"][1]["report"].as_str().expect("a report");
    assert!(read(&sandbox.path("store/nights").join(report)).contains("States never reached"));
    assert!(sandbox.path("store/corpus/bundled/coverage.json").is_file());
    sandbox.assert_nothing_left();
}

#[test]
fn an_interruption_after_the_load_does_not_prevent_the_comparison_of_replicas() {
    let (round, verdict) = interrupt_after_the_load(|_| {});
    assert_eq!(verdict.promise("replicas")["verdict"], "held");
    assert_eq!(round["is_suspect"], false, "{round:#}");
}

#[test]
fn an_interruption_after_the_load_does_not_hide_that_another_topic_lacks_a_replica() {
    let (round, _) = interrupt_after_the_load(add_replica_that_never_catches_up);
    assert_eq!(round["verdict"], "unknown", "{round:#}");
    assert_eq!(round["is_suspect"], true, "{round:#}");
    assert!(round["because"].to_string().contains("other-0"), "{round:#}");
}

#[test]
fn the_end_of_the_budget_does_not_hide_the_error_of_a_round() {
    let sandbox = Sandbox::alone();
    // This plan cannot run, so the exploration begins at once. The night interrupts its round after
    // 25 s, while it waits for the replica.
    let target = "target = { kind = 'external', bootstrap = ['127.0.0.1:1'] }";
    sandbox.write("plan.toml", &format!("schema = 1\nname = 'unreachable'\n{target}"));
    let options = format!("nightly plan.toml --explore --budget 85s {ROUNDS}");
    let mut running = sandbox.start(options.split(' '));
    let directory = sandbox.path("store/nights/runs/explore/latest");
    add_replica_that_never_catches_up(wait_for_a_fault(&directory));
    std::fs::create_dir(directory.join("round/latest/verdict.json")).expect("not written yet");
    running.wait();
    let exploration = read_json(&directory.join("exploration.json"));
    assert_eq!(exploration["rounds"][0]["is_suspect"], true, "{}", exploration["rounds"]);
    assert!(exploration["rounds"][0]["because"].to_string().contains("verdict.json"));
    sandbox.assert_nothing_left();
}

/// Short rounds that share a cluster.
const ROUNDS: &str = "--json --faults transfer-leadership --set time.run=10s --set time.settle=20s \
                      --set workload.name=queue --set topic.tiered=false \
                      --set topic.properties.cleanup.policy=delete";

/// Returns the address of a broker.
fn wait_for_a_fault(exploration: &Path) -> SocketAddr {
    wait_for("the first round has a fault", || {
        let faults = read(&exploration.join("round/latest/faults.jsonl"));
        (!faults.is_empty()).then_some(()).ok_or(faults)
    });
    let properties = read(&exploration.join("reused-cluster/latest/nodes/n1/server.properties"));
    let address =
        properties.lines().find_map(|line| line.strip_prefix("advertised.listeners=PLAINTEXT://"));
    address.expect("a listener").parse().expect("an address")
}

/// Returns the first round and its verdict. The signal acts like the end of a night's budget.
fn interrupt_after_the_load(during_load: fn(SocketAddr)) -> (Value, Verdict) {
    let sandbox = Sandbox::new();
    let mut running = sandbox.start(format!("explore -v --seed 1 {ROUNDS}").split(' '));
    let directory = sandbox.path("store/explore/latest");
    during_load(wait_for_a_fault(&directory));
    running.wait_for_progress("the load has stopped");
    running.signal(Signal::INT);
    let round = running.wait().code(130).json()["rounds"][0].take();
    let run = directory.join(round["run"].as_str().expect("its reports are kept"));
    sandbox.assert_nothing_left();
    (round, Verdict(read_json(&run.join("verdict.json"))))
}

fn throttle_leaders_to_one_byte_a_second(broker: SocketAddr) {
    const BROKER_RESOURCE: i8 = 4;
    let rate = AlterableConfig::default()
        .with_name("leader.replication.throttled.rate".into())
        .with_value(Some("1".into()));
    let all_brokers = AlterConfigsResource::default()
        .with_resource_type(BROKER_RESOURCE)
        .with_configs(vec![rate]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![all_brokers]);
    let response: IncrementalAlterConfigsResponse =
        Connection::to(broker.port()).ask(ApiKey::IncrementalAlterConfigs as i16, 1, &request);
    assert_eq!(response.responses[0].error_code, 0);
}

fn add_replica_that_never_catches_up(broker: SocketAddr) {
    throttle_leaders_to_one_byte_a_second(broker);
    let (name, address, timeout) = ("other", &broker.to_string(), Duration::from_secs(30));
    let settings = [("leader.replication.throttled.replicas".into(), "*".into())].into();
    let topic = NewTopic { name: name.into(), partitions: 1, replication_factor: 1, settings };
    let mut admin = Admin::plaintext(address, timeout);
    admin.create_topic_on(&topic, &[vec![1]]).expect("created");
    let mut config = rdkafka::ClientConfig::new();
    config.set("bootstrap.servers", address).set("acks", "1");
    let producer: BaseProducer = config.create().expect("valid properties");
    // More than the first fetch returns.
    let value = vec![0_u8; 900_000];
    for _ in 0..4 {
        assert!(producer.send(BaseRecord::<(), _>::to(name).payload(&value)).is_ok());
    }
    producer.flush(timeout).expect("written");
    let assignment = ReplicaAssignment { topic: name.into(), partition: 0, replicas: vec![1, 2] };
    admin.reassign(&[assignment]).expect("begun");
}

/// `docs/findings/first-batch.md`. Not every restart of the producer loses records.
#[test]
fn the_loss_of_a_first_batch_is_explained_by_its_sequence_numbers() {
    let sandbox = Sandbox::new();
    let plan = include_str!("../../../../docs/findings/first-batch/plan.toml");
    sandbox.write("plan.toml", &plan.replace("count = 2", "count = 8"));
    let output = sandbox.run(["run", "plan.toml", "--time", "56s"]).code(1);
    assert!(output.out.contains("KAFKA-19880"), "{}", output.out);
}

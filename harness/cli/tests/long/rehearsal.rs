//! `highwater doctor PLAN` and runs on clusters with ACLs, quotas and limits: both name what is in
//! the way.

use crate::connection::Connection;
use crate::fixture::Cluster;
use crate::sandbox::{CommandOutput, Running, Sandbox, signal, wait_for};
use crate::verdict::Verdict;
use admin::Admin;
use rustix::process::Signal;
use std::time::Duration;
use wire::StrBytes;
use wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use wire::messages::create_acls_request::AclCreation;
use wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, ApiKey, CreateAclsRequest,
    CreateAclsResponse,
};

const PLAN: &str = r#"
schema   = 1
name     = "plan"
topic    = { partitions = 2 }
workload = { producers = 1, consumers = 1, rate = "100/s" }
time     = { baseline = "2s", run = "5s", deadline = "20s" }
"#;
const CHANGE_CONFIG: &str =
    r#"name = "change-config", key = "segment.ms", value = "600000", for = "1s""#;

/// Kafka's codes of resource types, pattern types and operations.
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONAL_ID: i8 = 5;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const ALL: i8 = 2;
const CLUSTER_ACTION: i8 = 9;
/// Read, Write, Create, DescribeConfigs and AlterConfigs.
const WITHOUT_DELETE: [i8; 5] = [3, 4, 5, 10, 11];
const ALLOW: i8 = 3;

/// A cluster, and a directory with a plan for it.
struct Target {
    cluster: Cluster,
    sandbox: Sandbox,
}

impl Target {
    fn up(properties: &[&str]) -> Target {
        let cluster = Cluster::up_with_options(&["--nodes", "1", "--kafka-defaults"], properties);
        Target { cluster, sandbox: Sandbox::new() }
    }

    /// The account has all rights for the prefix `all.`, those on topics for `topics.`, and cannot
    /// delete topics with `kept.`.
    fn with_acls() -> Target {
        let target = Target::up(&[
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true",
        ]);
        let allow = |resource, name, pattern, operation| {
            AclCreation::default()
                .with_resource_type(resource)
                .with_resource_name(text(name))
                .with_resource_pattern_type(pattern)
                .with_principal(text("User:ANONYMOUS"))
                .with_host(text("*"))
                .with_operation(operation)
                .with_permission_type(ALLOW)
        };
        let mut rules = vec![
            allow(CLUSTER, "kafka-cluster", LITERAL, CLUSTER_ACTION),
            allow(TOPIC, "topics.", PREFIXED, ALL),
        ];
        rules.extend(WITHOUT_DELETE.map(|operation| allow(TOPIC, "kept.", PREFIXED, operation)));
        rules.push(allow(GROUP, "kept.", PREFIXED, ALL));
        for resource in [TOPIC, GROUP, TRANSACTIONAL_ID] {
            rules.push(allow(resource, "all.", PREFIXED, ALL));
            rules.push(allow(resource, "*", LITERAL, ALL).with_principal(text("User:operator")));
        }
        let request = CreateAclsRequest::default().with_creations(rules);
        let response: CreateAclsResponse =
            target.connect().ask(ApiKey::CreateAcls as i16, 2, &request);
        assert!(response.results.iter().all(|result| result.error_code == 0), "{response:?}");
        let mut admin = Admin::plaintext(&target.cluster.bootstrap, Duration::from_secs(10));
        wait_for("the ACLs apply", || admin.topics(&["orders"]).err().ok_or("allowed".to_string()));
        target
    }

    fn connect(&self) -> Connection {
        Connection::to(self.cluster.nodes["n1"].broker_port)
    }

    fn run(&self, command: &str, fault: &str, settings: &[&str]) -> CommandOutput {
        self.start(command, fault, settings).wait()
    }

    fn start(&self, command: &str, fault: &str, settings: &[&str]) -> Running {
        self.sandbox.write("plan.toml", &format!("{PLAN}fault = [{{ from = '1s', {fault} }}]"));
        let arguments = [command, "plan.toml", "--json", "--bootstrap", &self.cluster.bootstrap];
        self.sandbox.start(
            arguments.into_iter().chain(settings.iter().flat_map(|setting| ["--set", setting])),
        )
    }

    #[track_caller]
    fn doctor_refuses(&self, fault: &str, settings: &[&str], reason: &str) {
        let checks = self.run("doctor", fault, settings).code(3).out;
        assert!(checks.contains(reason), "{reason}\n{checks}");
    }

    #[track_caller]
    fn both_refuse(&self, fault: &str, settings: &[&str], reason: &str) {
        self.doctor_refuses(fault, settings, reason);
        self.run("run", fault, settings).code(3).stderr_contains(&[reason]);
    }
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

#[test]
fn rights_for_one_prefix_are_enough_for_two_runs() {
    let target = Target::with_acls();
    for command in ["doctor", "run", "run"] {
        target
            .run(command, CHANGE_CONFIG, &["target.prefix=all.", "workload.name=exactly-once"])
            .code(0);
    }
    target.sandbox.assert_nothing_left();
}

#[test]
fn each_missing_right_is_named() {
    let target = Target::with_acls();
    target.both_refuse(CHANGE_CONFIG, &[], "set `prefix` in [target]");
    target.run("doctor", CHANGE_CONFIG, &["target.prefix=topics."]).code(0);
    target.both_refuse(
        CHANGE_CONFIG,
        &["target.prefix=topics.", "workload.name=groups"],
        "GroupAuthorizationFailed",
    );
    target.both_refuse(
        CHANGE_CONFIG,
        &["target.prefix=topics.", "workload.name=transactions"],
        "TransactionalIdAuthorizationFailed",
    );
    for fault in ["name = 'elect-preferred'", "name = 'reassign', replicas = 1"] {
        target.both_refuse(fault, &["target.prefix=all."], "CLUSTER_AUTHORIZATION_FAILED");
    }
    target.doctor_refuses(
        CHANGE_CONFIG,
        &["target.prefix=kept."],
        "cannot delete kept.highwater-lock",
    );
    target.sandbox.assert_nothing_left();
}

/// `None`: of every client.
fn set_consumer_quota(target: &Target, client_id: Option<&'static str>, bytes_per_second: f64) {
    let client = EntityData::default()
        .with_entity_type(text("client-id"))
        .with_entity_name(client_id.map(text));
    let quota = OpData::default().with_key(text("consumer_byte_rate")).with_value(bytes_per_second);
    let entry = EntryData::default().with_entity(vec![client]).with_ops(vec![quota]);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    let response: AlterClientQuotasResponse =
        target.connect().ask(ApiKey::AlterClientQuotas as i16, 0, &request);
    assert_eq!(response.entries[0].error_code, 0);
}

fn start_with_a_slow_consumer(target: &Target) -> Running {
    set_consumer_quota(target, Some("c1"), 500_000.0);
    // c1 needs about 100 s for these records.
    let settings = "topic.partitions=1 workload.record_bytes=64KiB workload.rate=40/s \
                    time.run=20s time.settle=15s time.check=30s";
    target.start("run", CHANGE_CONFIG, &Vec::from_iter(settings.split(' ')))
}

#[test]
fn a_broker_that_fails_during_the_final_reads_is_named() {
    let target = Target { cluster: Cluster::up(&[]), sandbox: Sandbox::new() };
    let mut running = start_with_a_slow_consumer(&target);
    running.wait_for_progress("two readers read");
    signal(target.cluster.nodes["n3"].process.pid, Signal::KILL);
    let verdict = Verdict(running.wait().code(2).json());
    let because = verdict.promise("liveness")["because"].to_string();
    assert!(because.contains("n3 failed during the final reads"), "{because}");
}

#[test]
fn a_broker_that_pauses_during_the_final_reads_gets_a_warning() {
    let target = Target { cluster: Cluster::up(&[]), sandbox: Sandbox::new() };
    let mut running = start_with_a_slow_consumer(&target);
    let pid = target.cluster.nodes["n3"].process.pid;
    running.wait_for_progress("two readers read");
    signal(pid, Signal::STOP);
    running.wait_for_progress("waiting for n3");
    signal(pid, Signal::CONT);
    let warnings = running.wait().json()["warnings"].to_string();
    assert!(warnings.contains("n3 did not serve requests for a time"), "{warnings}");
}

/// The checker finds a stuck consumer only when all others have stopped receiving.
#[test]
fn liveness_is_unknown_while_a_consumer_is_still_catching_up() {
    let target = Target::up(&[]);
    let verdict = Verdict(start_with_a_slow_consumer(&target).wait().code(2).json());
    assert_eq!(verdict.promise("durability")["verdict"], "held");
    let liveness = verdict.promise("liveness");
    assert!(liveness["because"].to_string().contains("raise `time.check`"), "{liveness}");
}

#[test]
fn a_quota_is_named() {
    let target = Target::up(&[]);
    set_consumer_quota(&target, None, 16_384.0);
    target.doctor_refuses(CHANGE_CONFIG, &[], "consumer_byte_rate");
    let verdict = target.run("run", CHANGE_CONFIG, &["time.check=5s"]).code(2).json();
    assert!(verdict["warnings"].to_string().contains("consumer_byte_rate"), "{verdict:#}");
}

#[test]
fn refused_records_and_settings_are_named() {
    let target = Target::up(&[]);
    target.both_refuse(
        CHANGE_CONFIG,
        &["topic.properties.max.message.bytes=500"],
        "MessageSizeTooLarge",
    );
    target.both_refuse(&CHANGE_CONFIG.replace("600000", "soon"), &[], "INVALID_CONFIG");
}

#[test]
fn a_run_with_another_prefix_has_the_lock_too() {
    let target = Target::up(&[]);
    target.sandbox.write("long.toml", &PLAN.replace("5s", "10m"));
    let mut other =
        target.sandbox.start(["run", "long.toml", "--bootstrap", &target.cluster.bootstrap]);
    other.wait_for_progress(" baseline ");
    target.both_refuse(CHANGE_CONFIG, &["target.prefix=payments."], "another run is injecting");
}

#[test]
fn an_error_in_the_plan_keeps_its_lines() {
    let Target { cluster, sandbox } = Target::up(&[]);
    sandbox.write("plan.toml", "schema = 1\nname = 'plan'\n[topic]\nreplication_factor  = 3\n");
    let checks =
        sandbox.run(["doctor", "plan.toml", "--bootstrap", &cluster.bootstrap]).code(3).out;
    let column = |part| checks.lines().find_map(|line| line.find(part));
    assert!(column("^").is_some() && column("  = 3") == column("    ^"), "{checks}");
    assert!(!checks.contains("raise nodes"), "{checks}");
}

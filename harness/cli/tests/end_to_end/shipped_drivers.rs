//! The shipped drivers follow the rules of their protocol, with one bundled broker.

use crate::cluster::Cluster;
use crate::sandbox::{Sandbox, wait_for};
use crate::shipped_driver::export;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Lines, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

const BROKER: &[&str] = &["auto.create.topics.enable=true", "num.partitions=1"];
const VALUE: &str = "aGk=";
const ZOMBIE: u32 = 1;
const PRODUCER: u32 = 2;
const CONSUMER: u32 = 3;

#[test]
fn java_follows_the_protocol() {
    follows_the_protocol("java");
}

#[test]
fn franz_go_follows_the_protocol() {
    follows_the_protocol("franz-go");
}

#[test]
fn no_topic_is_deleted_that_java_would_create_again() {
    let sandbox = Sandbox::new();
    let Some(program) = export(&sandbox, "java") else { return };
    let cluster = Cluster::up_with(1, BROKER);
    let drivers = program.trim_end_matches("/java/driver");
    let plan = format!(
        r#"schema = 1
        name = "recreate"
        target.launch = [{{ command = "env", drivers = "{drivers}" }}]
        topic = {{ replication_factor = 1, min_insync_replicas = 1 }}
        workload.client = "java"
        fault = [{{ name = "delete-and-recreate-topic", from = "1s", for = "1s" }}]"#
    );
    sandbox.write("plan.toml", &plan);
    let output = sandbox.run(["run", "plan.toml", "--bootstrap", &cluster.bootstrap]);
    assert!(output.err.contains("auto.create.topics.enable=true"), "{}", output.err);
}

fn follows_the_protocol(name: &str) {
    let sandbox = Sandbox::new();
    let Some(program) = export(&sandbox, name) else { return };
    let cluster = Cluster::up_with(1, BROKER);
    let mut driver = Driver::start(&program, &cluster.bootstrap);
    a_fenced_producer_cannot_commit(&mut driver);
    a_reader_passes_markers_and_never_resets(&mut driver);
    a_member_starts_at_the_offsets_of_a_transaction(&mut driver);
    a_refused_record_fails_its_transaction(&mut driver);
    a_close_ends_open_sends(&mut driver);
    // Closes its input.
    assert!(driver.process.wait().unwrap().success());
}

/// Leaves an aborted record at offset 0 and a committed one at 2, each with its marker.
fn a_fenced_producer_cannot_commit(driver: &mut Driver) {
    let properties = json!({
        "transactional.id": "t", "acks": "all", "enable.idempotence": "true", "no.such": "1",
        "allow.auto.create.topics": "true", "message.max.bytes": "1000", "retry.backoff.ms": "20",
        "topic.metadata.refresh.interval.ms": "100",
    });
    for (producer, offset) in [(ZOMBIE, 0), (PRODUCER, 2)] {
        let opened = driver.ok("open_producer", producer, json!({"properties": properties}));
        assert_eq!(opened["producer"]["acks"], "all");
        assert!(opened["untranslated"].as_array().unwrap().contains(&json!("no.such")));
        driver.ok("init_transactions", producer, json!({}));
        assert_eq!(driver.begin_with(producer, VALUE)["offset"], offset);
    }
    assert_eq!(driver.call("commit_transaction", ZOMBIE, json!({}))["error"]["class"], "fatal");
    driver.ok("commit_transaction", PRODUCER, json!({}));
}

fn a_reader_passes_markers_and_never_resets(driver: &mut Driver) {
    let properties = json!({"isolation.level": "read_committed", "fetch.wait.max.ms": "20"});
    driver.ok("open_reader", CONSUMER, json!({"properties": properties, "offsets": at(0)}));
    let mut records = Vec::new();
    driver.poll_until(|reply| {
        records.extend(reply["records"].as_array().cloned().unwrap_or_default());
        reply["positions"] == at(4)
    });
    let read = Vec::from_iter(records.iter().map(|record| [&record["offset"], &record["value"]]));
    assert_eq!(json!(read), json!([[2, VALUE]]));
    driver.ok("close", CONSUMER, json!({}));

    driver.ok("open_reader", CONSUMER, json!({"properties": properties, "offsets": at(99)}));
    driver.poll_until(|reply| reply["error"]["class"] == "out_of_range");
    driver.ok("close", CONSUMER, json!({}));
}

fn a_member_starts_at_the_offsets_of_a_transaction(driver: &mut Driver) {
    let properties = json!({"group.id": "g", "fetch.wait.max.ms": "20"});
    let member = json!({"properties": properties, "topics": ["t"]});
    driver.ok("open_member", CONSUMER, member.clone());
    driver.poll_until(|reply| reply["records"][0].is_object());
    driver.ok("commit", CONSUMER, json!({"offsets": at(1)}));
    driver.begin_with(PRODUCER, VALUE);
    driver.ok("send_offsets", PRODUCER, json!({"member": CONSUMER, "offsets": at(3)}));
    driver.ok("commit_transaction", PRODUCER, json!({}));
    driver.ok("close", CONSUMER, json!({}));

    driver.ok("open_member", CONSUMER, member);
    driver.poll_until(|reply| reply["rebalances"][0]["committed"] == at(3));
}

fn a_refused_record_fails_its_transaction(driver: &mut Driver) {
    assert_ne!(driver.begin_with(PRODUCER, &"A".repeat(4000))["outcome"], "ok");
    let reply = driver.call("commit_transaction", PRODUCER, json!({}));
    assert_eq!(reply["error"]["class"], "abortable");
    driver.ok("abort_transaction", PRODUCER, json!({}));
}

fn a_close_ends_open_sends(driver: &mut Driver) {
    const UNCONNECTED: u32 = 4;
    driver.bootstrap = "127.0.0.1:1".into();
    driver.ok("open_producer", UNCONNECTED, json!({"properties": {}}));
    driver.send(UNCONNECTED, VALUE);
    let first = driver.call("close", UNCONNECTED, json!({}));
    assert!(first["outcomes"][0]["error"].is_string(), "{first}");
    assert_eq!(driver.read()["type"], "reply");
}

fn at(offset: i64) -> Value {
    json!([{"topic": "t", "partition": 0, "offset": offset}])
}

struct Driver {
    process: Child,
    output: Lines<BufReader<ChildStdout>>,
    bootstrap: String,
}

impl Driver {
    fn start(program: &str, bootstrap: &str) -> Driver {
        let mut command = Command::new(program);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = command.spawn().expect("the driver starts");
        let output = BufReader::new(process.stdout.take().unwrap()).lines();
        let mut driver = Driver { process, output, bootstrap: bootstrap.into() };
        assert_eq!(driver.read()["protocol"], 1);
        for expected in ["hello", "pong"] {
            assert_eq!(driver.call("ping", 0, json!({}))["type"], expected);
        }
        driver
    }

    fn read(&mut self) -> Value {
        serde_json::from_str(&self.output.next().expect("the driver runs").unwrap()).unwrap()
    }

    fn write(&mut self, kind: &str, instance: u32, mut fields: Value) {
        fields["type"] = json!(kind);
        fields["instance"] = json!(instance);
        fields["bootstrap_servers"] = json!(self.bootstrap);
        writeln!(self.process.stdin.as_mut().unwrap(), "{fields}").unwrap();
    }

    fn call(&mut self, kind: &str, instance: u32, fields: Value) -> Value {
        self.write(kind, instance, fields);
        self.read()
    }

    #[track_caller]
    fn ok(&mut self, kind: &str, instance: u32, fields: Value) -> Value {
        let reply = self.call(kind, instance, fields);
        assert!(reply["type"] == "reply" && reply["error"].is_null(), "{kind}: {reply}");
        reply
    }

    fn send(&mut self, producer: u32, value: &str) {
        let now_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
        let record = json!({"topic": "t", "partition": 0, "timestamp_ms": now_ms, "value": value});
        self.write("send", producer, json!({"records": [record]}));
    }

    /// Begins a transaction with one send, and returns the outcome of that.
    fn begin_with(&mut self, producer: u32, value: &str) -> Value {
        self.ok("begin_transaction", producer, json!({}));
        self.send(producer, value);
        self.read()["outcomes"][0].take()
    }

    #[track_caller]
    fn poll_until(&mut self, mut is_expected: impl FnMut(&Value) -> bool) {
        wait_for("the expected reply", || {
            let reply = self.call("poll", CONSUMER, json!({"wait_ms": 50, "records_max": 100}));
            if is_expected(&reply) { Ok(()) } else { Err(reply.to_string()) }
        })
    }
}

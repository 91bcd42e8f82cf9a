//! Settings of topics, brokers, groups and client metrics.

use crate::requests::text;
use crate::session::Session;
use wire::messages as m;
use wire::messages::describe_configs_request::DescribeConfigsResource;

const TOPIC: i8 = 2;
pub const BROKER: i8 = 4;
const LOGGER: i8 = 8;
const METRICS: i8 = 16;
pub const GROUP: i8 = 32;

pub const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

pub fn compare(session: &mut Session) {
    changes(session);
    limits_of_brokers(session);
    groups(session);
    client_metrics(session);
    replacements(session);
    spellings(session);
    descriptions(session);
}

pub type Change<'a> = (&'a str, i8, Option<&'a str>);

pub fn incremental(
    kind: i8,
    name: &str,
    changes: &[Change<'_>],
) -> m::IncrementalAlterConfigsRequest {
    use m::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let config = |(key, operation, value): &Change<'_>| {
        AlterableConfig::default()
            .with_name(text(key))
            .with_config_operation(*operation)
            .with_value(value.map(text))
    };
    let resource = AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_configs(changes.iter().map(config).collect());
    m::IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

fn alter(session: &mut Session, kind: i8, name: &str, changes: &[Change<'_>]) {
    let shown = format!("{kind} {name:?}: {changes:?}");
    let body = incremental(kind, name, changes);
    session.ask(&format!("{shown}, validated"), 1, &body.clone().with_validate_only(true));
    session.ask(&shown, 1, &body);
}

/// Changes settings that other cases need.
pub fn alter_quietly(session: &mut Session, kind: i8, name: &str, changes: &[Change<'_>]) {
    let answer = session.send(1, &incremental(kind, name, changes)).expect("an answer");
    assert_eq!(answer.responses[0].error_code, 0, "{answer:?}");
}

fn describe(session: &mut Session, kind: i8, name: &str, keys: Option<&[&str]>) {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_configuration_keys(keys.map(|keys| keys.iter().copied().map(text).collect()));
    let body = m::DescribeConfigsRequest::default().with_resources(vec![resource]);
    session.ask(&format!("{kind} {name:?}: {keys:?}"), 4, &body.with_include_synonyms(true));
}

/// Waits until the broker has all earlier changes: it gets them from the controller, in their
/// order.
pub fn settle(session: &mut Session) {
    settle_after_step(session, session.steps.len());
}

/// Like [`settle`], for the changes of another session, whose user may lack the rights for this.
/// `step` has to differ from that of the last call.
pub fn settle_after_step(session: &mut Session, step: usize) {
    let marker = format!("{}", 1_000 + step);
    let key = "delete.retention.ms";
    let change = incremental(TOPIC, "marker", &[(key, SET, Some(&marker))]);
    session.send(1, &change).expect("an answer");
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text("marker"))
        .with_configuration_keys(Some(vec![text(key)]));
    let body = m::DescribeConfigsRequest::default().with_resources(vec![resource]);
    session.wait_until(4, &body, |answer| {
        let configs = answer.results.iter().flat_map(|result| &result.configs);
        configs.into_iter().any(|config| config.value.as_deref() == Some(marker.as_str()))
    });
}

fn changes(session: &mut Session) {
    for (key, operation, value) in [
        ("retention.ms", SET, Some("60000")),
        ("retention.ms", SET, Some("")),
        ("retention.ms", SET, Some(" 70000 ")),
        ("retention.ms", SET, Some("never")),
        ("retention.ms", SET, Some("-2")),
        ("retention.ms", SET, None),
        ("retention.ms", APPEND, Some("5")),
        ("retention.ms", DELETE, None),
        ("retention.ms", DELETE, Some("5")),
        ("retention.ms", 9, Some("5")),
        ("cleanup.policy", SET, Some("delete")),
        ("cleanup.policy", APPEND, Some("compact")),
        ("cleanup.policy", SUBTRACT, Some("compact")),
        ("cleanup.policy", SUBTRACT, Some("delete")),
        ("cleanup.policy", SET, Some("archive")),
        ("cleanup.policy", SET, Some("")),
        ("cleanup.policy", SET, Some("delete,delete")),
        ("compression.type", SET, Some("gzip")),
        ("compression.type", SET, Some("brotli")),
        ("compression.gzip.level", SET, Some("3")),
        ("compression.gzip.level", SET, Some("99")),
        ("compression.lz4.level", SET, Some("9")),
        ("compression.zstd.level", SET, Some("30")),
        ("compression.type", DELETE, None),
        ("compression.gzip.level", DELETE, None),
        ("compression.lz4.level", DELETE, None),
        ("min.cleanable.dirty.ratio", SET, Some("1.5")),
        ("min.cleanable.dirty.ratio", SET, Some("0.4")),
        ("preallocate", SET, Some("TRUE")),
        ("preallocate", SET, Some("yes")),
        ("min.insync.replicas", SET, Some("0")),
        ("min.insync.replicas", SET, Some("1")),
        ("min.insync.replicas", SET, Some("2")),
        ("max.message.bytes", SET, Some("99999999999")),
        ("message.timestamp.type", SET, Some("Never")),
        ("segment.bytes", SET, Some("1")),
        ("segment.bytes", SET, Some("2000000")),
        ("follower.replication.throttled.replicas", SET, Some("*")),
        ("follower.replication.throttled.replicas", SET, Some("x")),
        ("remote.storage.enable", SET, Some("true")),
        ("message.downconversion.enable", SET, Some("true")),
        ("min.compaction.lag.ms", SET, Some("9")),
        ("max.compaction.lag.ms", SET, Some("5")),
        ("absent", SET, Some("5")),
        ("absent", DELETE, None),
        ("", SET, Some("5")),
    ] {
        alter(session, TOPIC, "orders", &[(key, operation, value)]);
    }
    let twice = [("retention.ms", SET, Some("5")), ("retention.ms", DELETE, None)];
    alter(session, TOPIC, "orders", &twice);
    alter(session, TOPIC, "orders", &[]);
    for name in ["absent", "", "a b"] {
        alter(session, TOPIC, name, &[("retention.ms", SET, Some("5"))]);
    }
    for (key, value) in [
        ("message.max.bytes", "2000000"),
        ("message.max.bytes", "-1"),
        ("log.retention.ms", "90000000"),
        ("node.id", "7"),
        ("absent", "7"),
        ("compression.type", "zstd"),
        ("num.partitions", "2"),
    ] {
        for name in ["1", ""] {
            alter(session, BROKER, name, &[(key, SET, Some(value))]);
            alter(session, BROKER, name, &[(key, DELETE, None)]);
        }
    }
    for name in ["2", "x", "-1"] {
        alter(session, BROKER, name, &[("message.max.bytes", SET, Some("2000000"))]);
    }
    alter(session, 0, "orders", &[("retention.ms", SET, Some("5"))]);
    alter(session, 3, "orders", &[("retention.ms", SET, Some("5"))]);
}

/// Only validated: some of these values would lock out the session.
fn limits_of_brokers(session: &mut Session) {
    let numbers = [
        "background.threads",
        "group.consumer.assignment.interval.ms",
        "group.coordinator.cached.buffer.max.bytes",
        "listener.name.plaintext.max.connection.creation.rate",
        "listener.name.plaintext.max.connections",
        "log.cleaner.backoff.ms",
        "log.cleaner.dedupe.buffer.size",
        "log.cleaner.threads",
        "max.connection.creation.rate",
        "max.connections",
        "max.connections.per.ip",
        "num.io.threads",
        "num.replica.fetchers",
        "producer.id.expiration.ms",
        "remote.fetch.max.wait.ms",
    ];
    let numbers = numbers.into_iter().flat_map(|key| ["-1", "0", "2", "many"].map(|n| (key, n)));
    for (key, value) in numbers.chain([
        ("group.share.assignment.interval.ms", "15000"),
        ("group.share.assignment.interval.ms", "15001"),
        ("listener.name.plaintext.num.network.threads", "50"),
        ("log.retention.ms", "0"),
        ("listener.name.plaintext.plain.sasl.jaas.config", "A required;"),
        ("listener.name.plaintext.sasl.enabled.mechanisms", "PLAIN"),
        ("listener.name.plaintext.ssl.client.auth", "required"),
        ("listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"),
        ("listeners", "nonsense"),
        ("max.connections.per.ip.overrides", "127.0.0.2"),
        ("max.connections.per.ip.overrides", "127.0.0.2:5"),
        ("sasl.enabled.mechanisms", "PLAIN"),
    ]) {
        for name in ["1", ""] {
            let body = incremental(BROKER, name, &[(key, SET, Some(value))]);
            session.ask(
                &format!("broker {name:?}: {key}={value}"),
                1,
                &body.with_validate_only(true),
            );
        }
    }
}

fn groups(session: &mut Session) {
    for (key, value) in [
        ("consumer.session.timeout.ms", "50000"),
        ("consumer.session.timeout.ms", "1"),
        ("consumer.session.timeout.ms", "99999999"),
        ("consumer.session.timeout.ms", "x"),
        ("consumer.heartbeat.interval.ms", "6000"),
        ("consumer.heartbeat.interval.ms", "1"),
        ("consumer.heartbeat.interval.ms", "60000"),
        ("consumer.assignment.interval.ms", "5"),
        ("share.session.timeout.ms", "50000"),
        ("share.session.timeout.ms", "1"),
        ("share.heartbeat.interval.ms", "6000"),
        ("share.heartbeat.interval.ms", "1"),
        ("share.record.lock.duration.ms", "20000"),
        ("share.record.lock.duration.ms", "1"),
        ("share.delivery.count.limit", "3"),
        ("share.delivery.count.limit", "1"),
        ("share.partition.max.record.locks", "500"),
        ("share.partition.max.record.locks", "1"),
        ("share.auto.offset.reset", "earliest"),
        ("share.auto.offset.reset", "by_duration:PT1H"),
        ("share.auto.offset.reset", "by_duration:x"),
        ("share.auto.offset.reset", "never"),
        ("share.isolation.level", "read_committed"),
        ("share.isolation.level", "x"),
        ("share.renew.acknowledge.enable", "false"),
        ("streams.session.timeout.ms", "50000"),
        ("streams.heartbeat.interval.ms", "6000"),
        ("streams.num.standby.replicas", "1"),
        ("streams.num.standby.replicas", "5"),
        ("absent", "5"),
    ] {
        alter(session, GROUP, "readers", &[(key, SET, Some(value))]);
    }
    alter(session, GROUP, "readers", &[("share.session.timeout.ms", DELETE, None)]);
    alter(session, GROUP, "readers", &[("share.session.timeout.ms", APPEND, Some("1"))]);
    alter(session, GROUP, "", &[("consumer.session.timeout.ms", SET, Some("50000"))]);
    settle(session);
    for name in ["readers", "absent", ""] {
        describe(session, GROUP, name, None);
    }
    describe(session, GROUP, "readers", Some(&["consumer.session.timeout.ms", "absent"]));
    let types = m::ListConfigResourcesRequest::default().with_resource_types(vec![GROUP, METRICS]);
    session.ask("groups", 1, &types);
}

fn client_metrics(session: &mut Session) {
    for (key, value) in [
        ("interval.ms", "5000"),
        ("interval.ms", "10"),
        ("interval.ms", "3600001"),
        ("interval.ms", "x"),
        ("metrics", "org.apache.kafka.producer."),
        ("metrics", "*"),
        ("metrics", ""),
        ("match", "client_software_name=java,client_id=a.*"),
        ("match", "client_software=java"),
        ("match", "client_id"),
        ("match", "client_id=("),
        ("absent", "5"),
    ] {
        alter(session, METRICS, "latencies", &[(key, SET, Some(value))]);
    }
    alter(session, METRICS, "", &[("interval.ms", SET, Some("5000"))]);
    alter(session, METRICS, "latencies", &[("match", DELETE, None)]);
    alter(session, METRICS, "latencies", &[("metrics", APPEND, Some("b"))]);
    settle(session);
    for name in ["latencies", "absent", ""] {
        describe(session, METRICS, name, None);
    }
    session.ask("one", 0, &m::ListConfigResourcesRequest::default());
    let all = [("interval.ms", DELETE, None), ("metrics", DELETE, None)];
    alter(session, METRICS, "latencies", &all);
    settle(session);
    session.ask("none", 0, &m::ListConfigResourcesRequest::default());
}

fn replacements(session: &mut Session) {
    use m::alter_configs_request::{AlterConfigsResource, AlterableConfig};
    for (kind, name, key, value) in [
        (TOPIC, "orders", "retention.ms", Some("80000")),
        (TOPIC, "orders", "retention.ms", Some("soon")),
        (TOPIC, "orders", "retention.ms", None),
        (TOPIC, "orders", "absent", Some("5")),
        (TOPIC, "absent", "retention.ms", Some("5")),
        (BROKER, "", "message.max.bytes", Some("2000000")),
        (BROKER, "1", "max.connections.per.ip", Some("0")),
        (BROKER, "2", "message.max.bytes", Some("2000000")),
        (GROUP, "writers", "consumer.session.timeout.ms", Some("50000")),
        (METRICS, "errors", "interval.ms", Some("5000")),
        (LOGGER, "1", "root", Some("INFO")),
        (0, "orders", "retention.ms", Some("5")),
    ] {
        let config = AlterableConfig::default().with_name(text(key)).with_value(value.map(text));
        let resource = AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configs(vec![config]);
        let body = m::AlterConfigsRequest::default().with_resources(vec![resource]);
        session.ask(&format!("{kind} {name:?}: {key} to {value:?}"), 2, &body);
    }
}

/// Values are described as Kafka prints them.
fn spellings(session: &mut Session) {
    for (kind, name, key, value) in [
        (BROKER, "1", "log.cleaner.min.cleanable.ratio", "1"),
        (BROKER, "1", "log.index.interval.bytes", " +9 "),
        (BROKER, "1", "log.preallocate", "FALSE"),
        (BROKER, "", "log.index.interval.bytes", " +9 "),
        (TOPIC, "orders", "cleanup.policy", "compact , delete"),
        (TOPIC, "orders", "min.cleanable.dirty.ratio", ".50"),
        (TOPIC, "orders", "preallocate", "False"),
    ] {
        alter_quietly(session, kind, name, &[(key, SET, Some(value))]);
        settle(session);
        describe(session, kind, name, Some(&[key]));
        alter_quietly(session, kind, name, &[(key, DELETE, None)]);
    }
}

fn descriptions(session: &mut Session) {
    settle(session);
    describe(session, TOPIC, "orders", None);
    describe(session, TOPIC, "orders", Some(&["retention.ms", "absent"]));
    describe(session, TOPIC, "orders", Some(&[]));
    describe(session, TOPIC, "__consumer_offsets", None);
    describe(session, TOPIC, "__transaction_state", None);
    for name in ["absent", "", "a b"] {
        describe(session, TOPIC, name, None);
    }
    let common = [
        "log.retention.ms",
        "log.retention.hours",
        "message.max.bytes",
        "num.partitions",
        "compression.type",
        "log.cleanup.policy",
        "auto.create.topics.enable",
        "broker.id",
        "node.id",
        "log.segment.bytes",
        "min.insync.replicas",
        "unclean.leader.election.enable",
        "process.roles",
        "group.consumer.session.timeout.ms",
        "default.replication.factor",
    ];
    describe(session, BROKER, "1", Some(&common));
    for name in ["", "2", "x"] {
        describe(session, BROKER, name, None);
    }
    describe(session, LOGGER, "2", None);
    describe(session, 0, "orders", None);
    describe(session, 3, "orders", None);
}

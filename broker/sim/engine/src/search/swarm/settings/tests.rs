//! Compares the broker's tables of settings with what schedules contain.

use metadata::config::PROPERTIES;
use metadata::config::group::GROUP_PROPERTIES;
use metadata::config::throttles::DYNAMIC_BROKER_PROPERTIES;
use metadata::config::topic::{TOPIC_PROPERTIES, TopicProperty};
use scenario::{Scenario, properties};
use std::collections::BTreeMap;

/// Reasons, and the settings that are not drawn for each. A name that ends with a dot is a prefix.
type Exemptions = &'static [(&'static str, &'static [&'static str])];

const OF_BROKERS: Exemptions = &[
    (
        "names a node, a listener or a directory",
        &[
            "node.id",
            "broker.id",
            "advertised.listeners",
            "inter.broker.listener.name",
            "security.inter.broker.protocol",
            "controller.listener.names",
            "log.dir",
        ],
    ),
    ("the faults on the metadata log expect it in the first log directory", &["metadata.log.dir"]),
    (
        "only `broker/server` reads it, which the simulation replaces",
        &[
            "connections.max.idle.ms",
            "highwater.socket.backlog.max.bytes",
            "highwater.io.threads",
            "highwater.metrics.listener",
            "highwater.seed",
        ],
    ),
    ("TLS and access tokens are not simulated", &["ssl.", "sasl.oauthbearer."]),
    ("the user selects them", &["highwater.defects"]),
    (
        "the default of a drawn setting of topics, which the checks read from the topic",
        &[
            "unclean.leader.election.enable",
            "log.cleanup.policy",
            "log.retention.ms",
            "log.retention.bytes",
            "log.cleaner.delete.retention.ms",
        ],
    ),
    (
        "the default of a drawn setting that each compacted topic has",
        &["log.cleaner.min.cleanable.ratio"],
    ),
    (
        "the default of a drawn setting; a low one would stop copiers and coordinators",
        &["message.max.bytes"],
    ),
    (
        "the operator changes it while the brokers run",
        &["log.message.timestamp.before.max.ms", "log.message.timestamp.after.max.ms"],
    ),
    (
        "its unit is longer than the faults of a schedule last",
        &[
            "log.roll.hours",
            "log.retention.minutes",
            "log.retention.hours",
            "offsets.retention.minutes",
        ],
    ),
    (
        "refuses a request each time, so that its client would make no progress",
        &[
            "delete.topic.enable",
            "socket.request.max.bytes",
            "sasl.server.max.receive.size",
            "group.min.session.timeout.ms",
            "group.max.session.timeout.ms",
            "transaction.max.timeout.ms",
        ],
    ),
    (
        "model clients never close idle connections, so that others would wait for ever",
        &["max.connections", "max.connections.per.ip", "max.connections.per.ip.overrides"],
    ),
    (
        "model clients create each topic explicitly, with its size and without a quota",
        &[
            "auto.create.topics.enable",
            "num.partitions",
            "default.replication.factor",
            "controller.quota.window.num",
            "controller.quota.window.size.seconds",
        ],
    ),
    ("no model client sends DescribeTopicPartitions", &["max.request.partition.size.limit"]),
    ("model clients commit offsets without metadata", &["offset.metadata.max.bytes"]),
    (
        "the operator does not renew its token, and expects it until it has expired it",
        &["delegation.token.max.lifetime.ms", "delegation.token.expiry.time.ms"],
    ),
    ("the model application has no stateful task", &["group.streams.num.standby.replicas"]),
];

const OF_TOPICS: Exemptions = &[(
    "has no effect on this broker",
    &["compression.lz4.level", "local.retention.", "remote.", "preallocate", "segment.jitter.ms"],
)];

const OF_GROUPS: Exemptions = &[
    ("model members do not renew locks", &["share.renew.acknowledge.enable"]),
    ("the model application has no stateful task", &["streams.num.standby.replicas"]),
];

type Settings = BTreeMap<String, String>;

fn schedules() -> impl Iterator<Item = Scenario> {
    (0..2_000).map(crate::search::swarm::draw)
}

/// The names with their defaults.
fn defaults(properties: &[TopicProperty]) -> Vec<(&'static str, &'static str)> {
    properties.iter().map(|property| (property.name, property.default)).collect()
}

/// A setting counts as drawn if two of `drawn` have different values in effect.
fn problems(known: &[(&str, &str)], drawn: &[Settings], exemptions: Exemptions) -> Vec<String> {
    let covers = |exempt: &str, name: &str| {
        name == exempt || (exempt.ends_with('.') && name.starts_with(exempt))
    };
    let exempt = || exemptions.iter().flat_map(|(_, names)| *names);
    let unknown = exempt().filter(|exempt| !known.iter().any(|(name, _)| covers(exempt, name)));
    let mut problems: Vec<_> =
        unknown.map(|name| format!("{name} is exempt, but unknown")).collect();
    for (name, default) in known {
        let mut values = drawn.iter().map(|all| all.get(*name).map_or(*default, String::as_str));
        let first = values.next();
        let is_drawn = values.any(|value| Some(value) != first);
        match (is_drawn, exempt().any(|exempt| covers(exempt, name))) {
            (true, true) => problems.push(format!("{name} is drawn: remove its exemption")),
            (false, false) => problems.push(format!(
                "{name} is not drawn: add it to settings/table.rs, or exempt it with the reason"
            )),
            _ => {}
        }
    }
    problems
}

#[test]
fn every_setting_of_brokers_is_drawn_or_exempt() {
    let of_first_broker = |scenario: Scenario| {
        let mut settings = properties::node_config(&scenario, 1, false).given;
        settings.extend(scenario.operator.into_iter().flat_map(|own| own.broker_settings));
        settings
    };
    let drawn: Vec<Settings> = schedules().map(of_first_broker).collect();
    let mut known = defaults(DYNAMIC_BROKER_PROPERTIES);
    known.extend(PROPERTIES.iter().map(|property| (property.name, property.default)));
    assert_eq!(problems(&known, &drawn, OF_BROKERS), [""; 0]);
}

#[test]
fn every_setting_of_topics_is_drawn_or_exempt() {
    let topics = schedules().flat_map(|scenario| scenario.topics);
    let drawn: Vec<Settings> = topics.map(|topic| topic.properties).collect();
    assert_eq!(problems(&defaults(TOPIC_PROPERTIES), &drawn, OF_TOPICS), [""; 0]);
    for TopicProperty { name, default, allowed, .. } in TOPIC_PROPERTIES {
        for value in allowed.iter().filter(|value| *value != default) {
            let mut values = drawn.iter().filter_map(|settings| settings.get(*name));
            assert!(values.any(|drawn| drawn == value), "{name}={value} is not drawn");
        }
    }
}

#[test]
fn every_setting_of_groups_is_drawn_or_exempt() {
    let drawn: Vec<Settings> =
        schedules().flat_map(|scenario| scenario.groups.into_values()).collect();
    assert_eq!(problems(&defaults(GROUP_PROPERTIES), &drawn, OF_GROUPS), [""; 0]);
}

#[test]
fn a_new_setting_and_an_outdated_exemption_are_reported() {
    let drawn = [Settings::new(), Settings::from([("a".to_owned(), "1".to_owned())])];
    assert_eq!(problems(&[("a", "0")], &drawn, &[]), [""; 0]);
    assert!(problems(&[("a", "1")], &drawn, &[])[0].starts_with("a is not drawn"));
    assert!(problems(&[("b", "0")], &drawn, &[])[0].starts_with("b is not drawn"));
    assert_eq!(problems(&[("a", "0")], &drawn, &[("reason", &["a", "b"])]).len(), 2);
}

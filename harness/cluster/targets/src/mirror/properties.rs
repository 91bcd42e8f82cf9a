//! Builds the workers' `mm2.properties`. The user's properties override highwater's defaults, and
//! the properties that confine the workers to the run override both.

use super::given::{Given, PACKAGE};
use super::keys::{EXACTLY_ONCE, ISOLATION, SYNC_GROUPS, Scope, other};
use super::names::Names;
use plan::{MirrorMaker, Naming, Site};
use std::collections::BTreeMap;

/// Defaults for short runs. MirrorMaker's own intervals are 1 to 10 minutes, longer than most runs.
const FAST: [(&str, &str); 9] = [
    ("sync.group.offsets.interval.seconds", "1"),
    ("emit.checkpoints.interval.seconds", "1"),
    ("refresh.topics.interval.seconds", "5"),
    ("refresh.groups.interval.seconds", "5"),
    ("sync.topic.configs.interval.seconds", "5"),
    ("sync.topic.acls.interval.seconds", "5"),
    ("offset.storage.partitions", "1"),
    ("status.storage.partitions", "1"),
    // The default searches every class, which takes most of a start (KIP-898).
    ("plugin.discovery", "service_load"),
];
/// The same for the workers' keys, which need the prefix of a cluster.
const FAST_WORKERS: [(&str, &str); 6] = [
    ("offset.flush.interval.ms", "1000"),
    ("scheduled.rebalance.max.delay.ms", "0"),
    // The least that brokers accept by default.
    ("session.timeout.ms", "6000"),
    ("heartbeat.interval.ms", "1000"),
    // A worker cannot read its positions while a killed one has an open transaction.
    ("producer.transaction.timeout.ms", "10000"),
    ("plugin.discovery", "service_load"),
];
/// What Kafka Connect stores in its internal topics.
const STORES: [&str; 3] = ["offset", "config", "status"];

/// Values by scope and name.
#[derive(Default)]
pub struct Properties(pub BTreeMap<(Scope, String), String>);

/// All properties except those that connect to the clusters. `brokers`: how many each cluster has.
pub fn complete(
    given: &Given,
    names: &Names<'_>,
    maker: &MirrorMaker,
    brokers: [usize; 2],
) -> Properties {
    let mut properties = Properties::default();
    // A user's file is tested with its own intervals, and with MirrorMaker's defaults.
    if maker.config.is_none() {
        properties.set_defaults(maker, brokers);
    }
    properties.set(Scope::All, SYNC_GROUPS, names.mirror.sync_groups);
    for source in names.sources() {
        if names.mirror.exactly_once {
            properties.set(Scope::Cluster(other(*source)), EXACTLY_ONCE, "enabled");
        }
        if names.mirror.read_committed {
            properties.set(Scope::Cluster(*source), ISOLATION, "read_committed");
        }
    }
    properties.override_with(&given.properties);
    properties.set_flows(names);
    properties.set_policy(names);
    if maker.workers > 1 || names.mirror.exactly_once {
        properties.set(Scope::All, "dedicated.mode.enable.internal.rest", true);
        properties.set(Scope::All, "listeners", "http://127.0.0.1:0");
    }
    properties
}

impl Properties {
    pub fn set(&mut self, scope: Scope, name: &str, value: impl ToString) {
        self.0.insert((scope, name.to_string()), value.to_string());
    }

    pub fn get(&self, scope: Scope, name: &str) -> Option<&str> {
        self.0.get(&(scope, name.to_string())).map(String::as_str)
    }

    /// The value that the connectors of a flow get.
    pub fn flow_value(&self, source: Site, name: &str) -> Option<&str> {
        self.get(Scope::Flow(source), name).or(self.get(Scope::All, name))
    }

    /// The sources of the enabled flows. Only a run sets `enabled`, and never to `false`.
    pub fn sources(&self) -> impl Iterator<Item = Site> {
        Site::ALL.into_iter().filter(|source| self.flow_value(*source, "enabled").is_some())
    }

    /// Whether every flow does a periodic job. A negative interval disables a job too.
    pub fn is_enabled(&self, job: &str, by_default: bool) -> bool {
        self.sources().all(|source| {
            let job_value = |suffix| self.flow_value(source, &format!("{job}.{suffix}"));
            job_value("enabled").map_or(by_default, |value| value.eq_ignore_ascii_case("true"))
                && job_value("interval.seconds").is_none_or(|seconds| !seconds.starts_with('-'))
        })
    }

    pub fn to_text(&self, aliases: &[String; 2]) -> String {
        let line = |((scope, name), value): (&(Scope, String), &String)| {
            let key = escaped(&format!("{}{name}", scope.prefix(aliases)), " =:");
            format!("{key} = {}\n", escaped(value, ""))
        };
        self.0.iter().map(line).collect()
    }

    fn set_defaults(&mut self, maker: &MirrorMaker, brokers: [usize; 2]) {
        FAST.iter().for_each(|(name, value)| self.set(Scope::All, name, value));
        self.set(Scope::All, "tasks.max", maker.workers);
        let replicas_on_both = brokers[0].min(brokers[1]).min(3);
        self.set(Scope::All, "offset-syncs.topic.replication.factor", replicas_on_both);
        for target in Site::ALL {
            let (cluster, replicas) = (Scope::Cluster(target), brokers[target as usize].min(3));
            FAST_WORKERS.iter().for_each(|(name, value)| self.set(cluster, name, value));
            for store in STORES {
                self.set(cluster, &format!("{store}.storage.replication.factor"), replicas);
            }
            for topic in ["", "checkpoints.topic.", "heartbeats.topic."] {
                self.set(
                    Scope::Flow(other(target)),
                    &format!("{topic}replication.factor"),
                    replicas,
                );
            }
        }
    }

    /// Adds the user's properties. MirrorMaker prefers `A.x` to `x`, so a given `x` also removes
    /// the default `A.x`.
    fn override_with(&mut self, given: &Properties) {
        self.0.retain(|(_, name), _| given.get(Scope::All, name).is_none());
        self.0.extend(given.0.clone());
    }

    fn set_flows(&mut self, names: &Names<'_>) {
        self.0.retain(|(_, name), _| name != "topics" && name != "groups");
        self.set(Scope::All, "clusters", names.aliases.join(","));
        // With heartbeats, MirrorMaker also runs workers for a flow that is not enabled.
        self.set(Scope::All, "emit.heartbeats.enabled", false);
        for source in names.sources() {
            let flow = Scope::Flow(*source);
            self.set(flow, "enabled", true);
            self.set(flow, "topics", names.topics_pattern(*source));
            self.set(flow, "groups", names.own_pattern(*source));
        }
    }

    fn set_policy(&mut self, names: &Names<'_>) {
        let is_identity = names.mirror.naming == Naming::Identity;
        self.set(Scope::All, "replication.policy.separator", &names.mirror.separator);
        if names.is_confined {
            self.set(Scope::All, "replication.policy.identity", is_identity);
            return self.confine_to_run(names);
        }
        let policy = if is_identity { "Identity" } else { "Default" };
        let class = format!("{PACKAGE}.{policy}ReplicationPolicy");
        self.set(Scope::All, "replication.policy.class", class);
    }

    /// On an external cluster, every topic that the workers create must have a name of the run.
    /// `RunPolicy.java` names those of the connectors, and these keys those of Kafka Connect.
    fn confine_to_run(&mut self, names: &Names<'_>) {
        self.set(Scope::All, "replication.policy.class", "RunPolicy");
        self.set(Scope::All, "replication.policy.aliases", names.aliases.join(","));
        for source in names.sources() {
            for store in STORES {
                let topic = format!("{}.{store}.internal", names.alias(*source));
                self.set(Scope::Cluster(other(*source)), &format!("{store}.storage.topic"), topic);
            }
        }
    }
}

/// Escapes a text for `java.util.Properties`, which reads ISO 8859-1. `special`: further characters
/// that need a backslash.
fn escaped(text: &str, special: &str) -> String {
    let escape = |unit: u16| match char::from_u32(unit.into()) {
        Some(c) if c == '\\' || special.contains(c) => format!("\\{c}"),
        Some(c @ ' '..='~') => c.to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(escape).collect()
}

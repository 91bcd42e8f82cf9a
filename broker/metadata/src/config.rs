//! A node's configuration, parsed from Kafka's `server.properties`.
//!
//! Guarantees: every property that has an effect is in the table in `properties`. Other properties
//! of Kafka are named in a warning, or are errors if ignoring them would break what they promise
//! (`unsupported`). An error has the key, the value, the line and the remedy. All invalid values
//! and missing properties of a file are reported together; contradictions between properties are
//! reported once every value is valid.

pub mod client_metrics;
pub mod dynamic;
pub mod group;
pub mod ignored;
mod listeners;
mod properties;
mod quorum;
pub mod security;
pub mod text;
pub mod throttles;
pub mod topic;
mod unsupported;

use std::collections::BTreeMap;
use std::fmt;

use uuid::Uuid;

pub use properties::{NodeConfig, PROPERTIES, Property, Source, find as find_property};
pub use security::{ListenerSecurity, SecurityProtocol};

use wire::connection::{ConnId, Endpoint, Listener};

/// The operations of IncrementalAlterConfigs.
pub mod operation {
    pub const SET: i8 = 0;
    pub const DELETE: i8 = 1;
    pub const APPEND: i8 = 2;
    pub const SUBTRACT: i8 = 3;

    /// The list with the `given` items if the operation is [`APPEND`], otherwise without them.
    pub fn change_list(list: &str, operation: i8, given: &str) -> String {
        let mut items: Vec<&str> =
            list.split(',').map(str::trim).filter(|item| !item.is_empty()).collect();
        for item in given.split(',').map(str::trim) {
            if operation != APPEND {
                items.retain(|other| *other != item);
            } else if !items.contains(&item) {
                items.push(item);
            }
        }
        items.join(",")
    }
}

/// An invalid, missing or unsupported property.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ConfigError {
    pub key: String,
    /// `None`: the key is missing.
    pub value: Option<String>,
    /// Counted from 1; `None` if the error belongs to no single line.
    pub line: Option<usize>,
    /// What is expected, or why the value is not supported and what to use instead.
    pub problem: String,
}

impl fmt::Display for ConfigError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, value, line, problem } = self;
        match (value, line) {
            (Some(value), Some(line)) => write!(formatter, "line {line}: {key}={value}: {problem}"),
            (Some(value), None) => write!(formatter, "{key}={value}: {problem}"),
            _ => write!(formatter, "{key} is missing: {problem}"),
        }
    }
}

/// The errors and warnings of a file, and what it sets.
struct Report {
    /// The values in effect with their lines: a repeated key has its last value.
    given: BTreeMap<String, (usize, String)>,
    errors: Vec<ConfigError>,
    warnings: Vec<String>,
}

impl Report {
    fn new(pairs: Vec<(usize, String, String)>) -> Report {
        let mut given = BTreeMap::new();
        let mut warnings = Vec::new();
        for (line, key, value) in pairs {
            let value = value.trim().to_owned();
            if let Some((first, _)) = given.insert(key.clone(), (line, value)) {
                warnings.push(format!(
                    "line {line}: {key} is already set in line {first}; using the value from line \
                     {line}"
                ));
            }
        }
        Report { given, errors: Vec::new(), warnings }
    }

    fn value(&self, key: &str) -> Option<&str> {
        self.given.get(key).map(|(_, value)| value.as_str())
    }

    fn error(&mut self, key: &str, problem: impl Into<String>) {
        let (line, value) = self.given.get(key).cloned().unzip();
        let value =
            value.map(|value| if security::is_secret(key) { "[hidden]".into() } else { value });
        let problem = problem.into();
        self.errors.push(ConfigError { key: key.to_owned(), value, line, problem });
    }
}

/// The roles in `process.roles`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Roles {
    pub broker: bool,
    pub controller: bool,
}

/// An address to listen on or to advertise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerAddress {
    /// In upper case, as Kafka normalises it.
    pub name: String,
    /// Empty: all addresses of this machine (for listening only).
    pub host: String,
    pub port: u16,
}

impl ListenerAddress {
    pub fn endpoint(&self) -> Endpoint {
        Endpoint { host: self.host.clone(), port: self.port }
    }
}

/// One entry of `controller.quorum.voters`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumVoter {
    pub id: i32,
    pub host: String,
    pub port: u16,
}

impl NodeConfig {
    /// Parses the text of a `server.properties` for a machine named `localhost`. The second value
    /// holds the warnings.
    pub fn parse(text: &str) -> Result<(NodeConfig, Vec<String>), Vec<ConfigError>> {
        NodeConfig::parse_on(text, &|| "localhost".to_owned())
    }

    /// Like [`NodeConfig::parse`]. `machine` returns this machine's name, which is advertised for
    /// listeners without a host.
    pub fn parse_on(
        text: &str,
        machine: &dyn Fn() -> String,
    ) -> Result<(NodeConfig, Vec<String>), Vec<ConfigError>> {
        let mut report = Report::new(text::pairs(text));
        if let Some(error) = unsupported::zookeeper_mode(&report) {
            return Err(vec![error]);
        }
        let mut config = properties::defaults();
        config.read(&mut report);
        let invalid = std::mem::take(&mut report.errors);
        config.check(&mut report, machine);
        // An invalid value was replaced by the default, so a contradiction with it may be false. A
        // missing property is missing anyway.
        let all_valid = invalid.is_empty();
        let checked = report.errors.into_iter();
        let mut errors = invalid;
        errors.extend(checked.filter(|error| all_valid || error.value.is_none()));
        if errors.is_empty() { Ok((config, report.warnings)) } else { Err(errors) }
    }

    fn read(&mut self, report: &mut Report) {
        let mut ignored = Vec::new();
        let mut given: Vec<_> = report.given.clone().into_iter().collect();
        given.sort_by_key(|(_, (line, _))| *line);
        for (key, (line, value)) in given {
            if let Some(problem) = unsupported::problem(&key, &value) {
                report.error(&key, problem);
            } else if let Some(property) = properties::find(&key) {
                if let Err(expected) = (property.set)(self, &value) {
                    report.error(&key, format!("expected {expected}"));
                }
            } else if group::is_limit(&key) {
                if value.trim().parse::<i32>().is_err() {
                    report.error(&key, "expected a whole number".to_owned());
                }
            } else if !security::is_of_listener(&key) {
                ignored.push(format!("{key} (line {line})"));
            }
            self.given.insert(key, value);
        }
        if !ignored.is_empty() {
            let ignored = ignored.join(", ");
            report
                .warnings
                .push(format!("these properties have no effect on this broker: {ignored}"));
        }
    }

    /// Checks that depend on more than one property, and values that follow from others.
    fn check(&mut self, report: &mut Report, machine: &dyn Fn() -> String) {
        if self.node_id < 0 {
            self.node_id = self.broker_id;
        }
        // As in Kafka, each of the two properties has the value of the other one.
        for key in ["broker.id", "node.id"] {
            self.given.entry(key.to_owned()).or_insert_with(|| self.node_id.to_string());
        }
        if self.node_id < 0 {
            report.error("node.id", "expected a number of at least 0 that no other node uses");
        } else if self.broker_id >= 0 && self.broker_id != self.node_id {
            let node_id = self.node_id;
            report.error(
                "broker.id",
                format!("expected the value of node.id ({node_id}), or no broker.id"),
            );
        }
        if !self.process_roles.broker && !self.process_roles.controller {
            report.error("process.roles", "expected broker, controller, or broker,controller");
        }
        if self.controller_listener_names.is_empty() {
            let problem = "expected the name of the controllers' listener, as CONTROLLER";
            report.error("controller.listener.names", problem);
        } else {
            self.resolve_listeners(report, machine);
            self.resolve_security(report);
        }
        self.resolve_voters(report, machine);
        let cordoned: Vec<&str> = self.cordoned_log_dirs.iter().map(String::as_str).collect();
        if self.check_cordoned(&cordoned).is_err() {
            report.error("cordoned.log.dirs", "expected entries of log.dirs, or only *");
        }
        if self.retention_ms() == 0 {
            let keys = ["log.retention.ms", "log.retention.minutes", "log.retention.hours"];
            let key = keys.into_iter().find(|key| report.value(key).is_some_and(|v| !v.is_empty()));
            report.error(key.unwrap_or(keys[0]), "expected at least 1, or -1 for no limit");
        }
        if self.has_authorizer()
            && self.super_users.is_empty()
            && self.controller_quorum_voters.len() > 1
        {
            report.warnings.push(
                "super.users is empty: the controllers refuse each other's requests; add the \
                 principal of this cluster's nodes, which is User:ANONYMOUS on listeners without \
                 authentication"
                    .into(),
            );
        }
        let heartbeat_ms = u64::try_from(self.group_consumer_heartbeat_interval_ms).unwrap_or(0);
        if heartbeat_ms >= self.group_consumer_session_timeout_ms {
            let problem = format!(
                "expected less than group.consumer.session.timeout.ms ({})",
                self.group_consumer_session_timeout_ms
            );
            report.error("group.consumer.heartbeat.interval.ms", problem);
        }
        if self.broker_heartbeat_interval_ms > self.broker_session_timeout_ms / 2 {
            report.warnings.push(format!(
                "broker.heartbeat.interval.ms ({}) is more than half of broker.session.timeout.ms \
                 ({}): the controller can fence this broker after one lost heartbeat",
                self.broker_heartbeat_interval_ms, self.broker_session_timeout_ms
            ));
        }
    }

    pub fn is_broker(&self) -> bool {
        self.process_roles.broker
    }

    pub fn is_controller(&self) -> bool {
        self.process_roles.controller
    }

    /// Whether access control lists decide what clients may do.
    pub fn has_authorizer(&self) -> bool {
        !self.authorizer_class_name.is_empty()
    }

    /// The client id of this node's requests to other nodes.
    pub fn client_id(&self) -> String {
        format!("highwater-{}", self.node_id)
    }

    /// The directory of the metadata log.
    pub fn data_dir(&self) -> &str {
        let first = || self.log_dirs.first().map_or(self.log_dir.as_str(), String::as_str);
        self.metadata_log_dir.as_deref().unwrap_or_else(first)
    }

    /// All log directories by their numbers in paths ([`log::directories`]): first the one of the
    /// metadata log.
    pub fn directories(&self) -> Vec<&str> {
        let others = self.log_dirs.iter().map(String::as_str).filter(|dir| *dir != self.data_dir());
        std::iter::once(self.data_dir()).chain(others).collect()
    }

    /// Whether partitions can be in this directory. `metadata.log.dir` may name one that has only
    /// the metadata log.
    pub fn has_partitions(&self, directory: &str) -> bool {
        match self.log_dirs.is_empty() {
            true => directory == self.log_dir,
            false => self.log_dirs.iter().any(|dir| dir == directory),
        }
    }

    /// Whether this log directory gets no new replicas (KIP-1066).
    pub fn is_cordoned(&self, directory: &str) -> bool {
        self.cordoned_log_dirs.iter().any(|cordoned| cordoned == "*" || cordoned == directory)
    }

    /// Checks a value of `cordoned.log.dirs`. The error has Kafka's words.
    pub(crate) fn check_cordoned(&self, entries: &[&str]) -> Result<(), String> {
        let missing: Vec<&str> =
            entries.iter().copied().filter(|directory| !self.has_partitions(directory)).collect();
        match entries {
            ["*"] => Ok(()),
            _ if entries.contains(&"*") => {
                Err("When cordoned.log.dirs is set to *, it must not contain other values".into())
            }
            _ if missing.is_empty() => Ok(()),
            _ => Err(format!(
                "All entries in cordoned.log.dirs must be present in log.dirs or log.dir. \
                 Missing entries : {}",
                missing.join(", ")
            )),
        }
    }

    pub fn listener_kind(&self, name: &str) -> Listener {
        if self.controller_listener_names.iter().any(|n| n == name) {
            Listener::Controller
        } else {
            Listener::Broker
        }
    }

    /// The configured listeners of that kind, in the order of `listeners`.
    pub fn listeners_of(&self, kind: Listener) -> impl Iterator<Item = &ListenerAddress> {
        self.listeners.iter().filter(move |listener| self.listener_kind(&listener.name) == kind)
    }

    /// The addresses that this node registers for its listeners of that kind.
    pub fn advertised(&self, kind: Listener) -> impl Iterator<Item = &ListenerAddress> {
        let advertised = self.advertised_listeners.iter();
        advertised.filter(move |listener| self.listener_kind(&listener.name) == kind)
    }

    /// The name of the broker listener on which a client connected. Requests of this node itself
    /// have the one for brokers.
    pub fn client_listener(&self, conn: ConnId) -> &str {
        let listener =
            conn.listener_index().and_then(|at| self.listeners_of(Listener::Broker).nth(at));
        listener.map_or(self.inter_broker_listener_name.as_str(), |listener| &listener.name)
    }

    /// Whether the first voters are in `controller.quorum.voters`. Otherwise this node is the first
    /// voter, or learns them from the quorum.
    pub fn has_configured_voters(&self) -> bool {
        self.given.get("controller.quorum.voters").is_some_and(|voters| !voters.is_empty())
    }

    /// The voter's controller endpoint.
    pub(crate) fn voter_endpoint(&self, id: i32) -> Option<Endpoint> {
        let voter = self.controller_quorum_voters.iter().find(|voter| voter.id == id)?;
        Some(Endpoint { host: voter.host.clone(), port: voter.port })
    }

    /// The first that is set of `log.retention.ms`, `.minutes` and `.hours`. -1: unlimited.
    pub(crate) fn retention_ms(&self) -> i64 {
        let hours = self.log_retention_hours;
        let ms = self
            .log_retention_ms
            .or(self.log_retention_minutes.map(|m| m.saturating_mul(60_000)))
            .unwrap_or(hours.saturating_mul(3_600_000));
        if ms < 0 { -1 } else { ms }
    }

    /// `log.roll.ms` or `.hours`.
    pub(crate) fn roll_ms(&self) -> i64 {
        self.log_roll_ms.unwrap_or(self.log_roll_hours.saturating_mul(3_600_000))
    }

    /// The cluster id for an empty directory: the configured one, else derived from the voters, so
    /// that all nodes of a cluster get the same id without a formatting step. `None`: neither is
    /// known.
    pub fn initial_cluster_id(&self) -> Option<String> {
        if self.highwater_cluster_id.is_some() || self.controller_quorum_voters.is_empty() {
            return self.highwater_cluster_id.clone();
        }
        let mut seed = String::from("cluster");
        for voter in &self.controller_quorum_voters {
            seed.push_str(&format!("|{}@{}:{}", voter.id, voter.host, voter.port));
        }
        Some(log::checkpoint::format_uuid(derived_uuid(&seed)))
    }
}

/// A UUID derived from the text alone (two rounds of FNV-1a; not cryptographic).
pub fn derived_uuid(text: &str) -> Uuid {
    let mut bytes = [0u8; 16];
    for (half, salt) in bytes
        .as_chunks_mut::<8>()
        .0
        .iter_mut()
        .zip([0xcbf2_9ce4_8422_2325u64, 0x9ae1_6a3b_2f90_404f])
    {
        let mut hash = salt;
        for byte in text.bytes() {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
        hash ^= hash >> 29;
        hash = hash.wrapping_mul(0xbf58_476d_1ce4_e5b9);
        hash ^= hash >> 32;
        half.copy_from_slice(&hash.to_be_bytes());
    }
    // The version and variant bits of Kafka's own random ids.
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    Uuid::from_bytes(bytes)
}

#[cfg(test)]
pub(crate) mod tests;

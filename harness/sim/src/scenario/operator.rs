//! The operator of a schedule, and the settings that it changes.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A client that sends the requests of Kafka's tools to every broker (`client/operator.rs`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operator {
    /// The mean time between two questions to one broker.
    pub ask_every_ms: u64,
    /// Nodes and clients log in with SASL, and access control lists apply.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub secured: bool,
    /// In a secured cluster, brokers log in to each other with SCRAM instead of PLAIN.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub brokers_use_scram: bool,
    /// Dynamic settings of all brokers, which apply until the faults end: rates of replication throttles, …
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub broker_settings: BTreeMap<String, String>,
    /// Bytes a second that a client may produce, and fetch, at each broker; by its name (`p1`, `c2`).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub quotas: BTreeMap<String, u64>,
}

/// What the operator can set and delete. No other client depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Setting {
    /// Allows the user `guest` to describe a topic.
    GuestAcl,
    /// For a prefix that matches no topic, and sorts between another prefix and its topics.
    PrefixAcl,
    /// The password with which the user `visitor` logs in by SCRAM.
    Password,
    /// A client may produce one byte a second.
    Quota,
    /// The operator's topic refuses old timestamps.
    TopicConfig,
    /// This broker refuses timestamps in the future.
    BrokerConfig(u16),
    /// A default of all brokers.
    ClusterConfig,
    /// The committed offset of a group without members.
    GroupOffset,
}

impl Setting {
    /// The settings of a cluster with these brokers.
    pub fn all(brokers: u16, secured: bool) -> Vec<Setting> {
        let of_security = [Setting::GuestAcl, Setting::PrefixAcl, Setting::Password];
        let others =
            [Setting::Quota, Setting::TopicConfig, Setting::ClusterConfig, Setting::GroupOffset];
        let of_security = of_security.into_iter().filter(|_| secured);
        of_security.chain(others).chain((1..=brokers).map(Setting::BrokerConfig)).collect()
    }
}

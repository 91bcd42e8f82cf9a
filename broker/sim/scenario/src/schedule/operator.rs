//! The operator of a schedule, and the settings that it changes.

use super::Scenario;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A client that sends the requests of Kafka's tools to every broker
/// (`broker/sim/clients/src/operator.rs`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Operator {
    /// The mean time between two queries to one broker.
    pub ask_every_ms: u64,
    /// Nodes and clients log in with SASL, and access control lists apply.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub secured: bool,
    /// In a secured cluster, brokers log in to each other with SCRAM instead of PLAIN.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub brokers_use_scram: bool,
    /// Dynamic settings of all brokers, which apply until the faults end: rates of replication
    /// throttles, …
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub broker_settings: BTreeMap<String, String>,
    /// Bytes a second that a client may produce, and fetch, at each broker; by its name (`p1`,
    /// `c2`).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub quotas: BTreeMap<String, u64>,
    /// The share of each broker's time that these clients may use, in percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_percentage: Option<u64>,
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
    /// A delegation token, with which the same user logs in (KIP-48).
    Token,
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
    /// An open transaction in the operator's topic that no coordinator knows. It is deleted by
    /// aborting it (KIP-664).
    HangingTransaction,
}

/// With this property of the brokers set to `false`, a client can begin a transaction without its
/// coordinator.
pub const VERIFICATION: &str = "transaction.partition.verification.enable";

impl Setting {
    /// The settings that the operator of this schedule can change.
    pub fn all(scenario: &Scenario) -> Vec<Setting> {
        use Setting::*;
        let mut all = Vec::new();
        if scenario.is_secured() {
            all.extend([GuestAcl, PrefixAcl, Password, Token]);
        }
        all.extend([Quota, TopicConfig, ClusterConfig, GroupOffset]);
        all.extend((1..=scenario.cluster.brokers).map(BrokerConfig));
        if scenario.cluster.properties.get(VERIFICATION).is_some_and(|value| value == "false") {
            all.push(HangingTransaction);
        }
        all
    }
}

//! The keys of `[topic]`.

use super::Property;
use crate::plan::Flush;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Topic")]
pub struct RawTopic {
    /// Kafka's rules: up to 249 letters, digits, `-`, `_`, `.`.
    /// Default: `"highwater"`
    pub name: Option<String>,
    /// 1 to 5,000; see [the limits on a small machine](performance.md#the-limits-of-a-plan).
    /// Default: 10
    pub partitions: Option<u32>,
    /// 1 to `nodes`.
    /// Default: `nodes`, at most 3; [inherited](external.md#which-settings-are-tested) on an
    /// external cluster
    pub replication_factor: Option<u16>,
    /// The brokers of each partition, the preferred leader first.
    /// Default: the cluster chooses
    #[serde(default)]
    pub replicas: Vec<Vec<i32>>,
    /// At least 1. A value above the replication factor gives a warning, because every send with
    /// acks=all will be refused.
    /// Default: `replication_factor − 1`, at least 1; inherited on an external cluster
    pub min_insync_replicas: Option<u16>,
    /// `unclean.leader.election.enable`.
    /// Default: `false`; inherited on an external cluster
    pub unclean: Option<bool>,
    /// `"none"`: the brokers' setting, by which the operating system usually decides when to sync.
    /// `"every-batch"`: `flush.messages=1`, a batch is synced before it is acknowledged. A
    /// duration: `flush.ms`.
    /// Default: `"none"`
    pub flush: Option<Flush>,
    /// Closed segments move to an object store: see [below](#tiered-topics).
    /// Default: `false`
    #[serde(default)]
    pub tiered: bool,
    /// With `tiered`: the last of the workload's `topics` (then 2 by default) has the same
    /// placement, load and settings, but no tiering.
    /// Default: `false`
    #[serde(default)]
    pub untiered_twin: bool,
    /// Further topic properties by Kafka's names. Rejected: `min.insync.replicas`,
    /// `unclean.leader.election.enable`, and, except on an external cluster without `flush`,
    /// `flush.messages` and `flush.ms`. If `cleanup.policy` contains `compact`, records have
    /// [keys](checks-and-promises.md), each of which is used a few times.
    #[serde(default)]
    pub properties: BTreeMap<String, Property>,
}

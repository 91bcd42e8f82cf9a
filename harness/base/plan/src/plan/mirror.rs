//! The second cluster of a plan, the mirror between the two, and the failover drill.
//!
//! The plan that has a [`Mirror`] is that of cluster A. Cluster B and the mirror's workers have
//! plans of their own, so that schedules, the nemesis and the mechanisms know only one cluster.

use super::{Plan, TargetKind};
use crate::units::{Bytes, Millis};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;

/// The table `[mirror]`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Mirror {
    pub kind: MirrorKind,
    pub mode: MirrorMode,
    pub naming: Naming,
    /// The mirror's names of A and of B, which are part of the names of copies.
    pub aliases: [String; 2],
    /// `replication.policy.separator`
    pub separator: String,
    pub exactly_once: bool,
    /// Whether the mirror leaves out the records of aborted transactions.
    pub read_committed: bool,
    /// Whether it commits translated offsets for the groups on the other cluster.
    pub sync_groups: bool,
    /// Maximum time until the mirror copies the first record, and until it has caught up after the
    /// faults.
    pub catch_up: Millis,
    /// How far the commits of the lagging group are behind the end of the log.
    pub group_lag: Millis,
    /// The MirrorMaker that highwater starts. `None`: the user runs the mirror.
    #[serde(flatten)]
    pub maker: Option<MirrorMaker>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drill: Option<Drill>,
    /// The plan of cluster B. Its topic has another name than that of A.
    #[serde(rename = "target", serialize_with = "serialize_target")]
    pub b: Box<Plan>,
    /// The faults on MirrorMaker's worker processes, as the plan of a cluster whose brokers are
    /// `w1`, `w2`, ….
    #[serde(skip)]
    pub of_workers: Box<Plan>,
}

fn serialize_target<S: Serializer>(plan: &Plan, to: S) -> Result<S::Ok, S::Error> {
    plan.target.serialize(to)
}

/// MirrorMaker 2, as highwater starts it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MirrorMaker {
    pub workers: u32,
    /// The release of Apache Kafka to fetch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// Instead of a release: a directory with `libs/*.jar`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kafka_home: Option<String>,
    /// The maximum heap of a worker.
    pub heap: Bytes,
    /// The user's `mm2.properties`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<String>,
    /// Further lines of `mm2.properties`. They take precedence over `config`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
}

/// Whether highwater starts MirrorMaker 2, or tests a mirror that you run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MirrorKind {
    #[default]
    MirrorMaker,
    /// A mirror that highwater did not start.
    External,
}

/// In which directions the mirror copies topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MirrorMode {
    /// The workload's topics on A are copied to B.
    #[default]
    ActivePassive,
    /// Those on B are also copied to A.
    ActiveActive,
}

/// The replication policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Naming {
    /// `t` on A becomes `A.t` on B.
    #[default]
    Default,
    /// A copy has the name of its source.
    Identity,
}

/// The failover drill: A is lost, and an application moves to B.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Drill {
    /// When A is lost, counted from the beginning of the fault phase.
    pub at: Millis,
    /// The time from the loss until the application begins to move.
    pub detection: Millis,
    /// How long A stays lost after the application has moved.
    #[serde(rename = "for")]
    pub hold: Millis,
    /// Whether the application returns to A.
    pub failback: bool,
}

/// One of the two clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Site {
    A,
    B,
}

impl Site {
    /// Both clusters, A first.
    pub const ALL: [Site; 2] = [Site::A, Site::B];

    /// The name in plans and reports. The mirror's own name for it is [`Mirror::alias`].
    pub fn as_str(self) -> &'static str {
        match self {
            Site::A => "A",
            Site::B => "B",
        }
    }
}

/// The value of `cluster` in a fault, a recipe or a mix.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum ClusterName {
    #[default]
    A,
    B,
    /// The workers.
    #[serde(rename = "mirror")]
    Mirror,
}

impl ClusterName {
    /// The value of `cluster` in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            ClusterName::A => "A",
            ClusterName::B => "B",
            ClusterName::Mirror => "mirror",
        }
    }

    /// The seed of this cluster's schedule. It differs between the clusters, so that equal entries
    /// for two of them do not draw equal faults.
    pub fn seed(self, run_seed: u64) -> u64 {
        run_seed ^ ((self as u64) << 40)
    }
}

impl Mirror {
    /// The mirror's name for this cluster.
    pub fn alias(&self, site: Site) -> &str {
        &self.aliases[site as usize]
    }

    /// The name that a topic of `source` has on the other cluster.
    pub fn copy_of(&self, topic: &str, source: Site) -> String {
        match self.naming {
            Naming::Default => format!("{}{}{topic}", self.alias(source), self.separator),
            Naming::Identity => topic.to_string(),
        }
    }

    /// Whether anything is copied from B to A: the workload's topics, or that of the drill.
    pub fn copies_back(&self) -> bool {
        self.mode == MirrorMode::ActiveActive || self.drill.is_some_and(|drill| drill.failback)
    }
}

impl Plan {
    /// This plan, and with a mirror also that of cluster B.
    pub fn sites(&self) -> impl Iterator<Item = &Plan> {
        std::iter::once(self).chain(self.mirror.iter().map(|mirror| &*mirror.b))
    }

    /// Like [`Plan::sites`], followed by the plan of the workers.
    pub fn clusters(&self) -> impl Iterator<Item = (ClusterName, &Plan)> {
        let plans = self.sites().chain(self.mirror.iter().map(|mirror| &*mirror.of_workers));
        [ClusterName::A, ClusterName::B, ClusterName::Mirror].into_iter().zip(plans)
    }

    /// The plan's mirror, if highwater starts it.
    pub fn mirror_maker(&self) -> Option<&MirrorMaker> {
        self.mirror.as_ref()?.maker.as_ref()
    }

    /// Whether highwater does not start one of the plan's clusters.
    pub fn has_external_site(&self) -> bool {
        self.sites().any(|plan| plan.target.kind == TargetKind::External)
    }

    /// The faults, recipes and mixes as TOML, each with the key `cluster`.
    pub(super) fn entries_to_toml(&self, cluster: ClusterName) -> String {
        [
            tables("fault", &self.faults, cluster),
            tables("recipe", &self.recipes, cluster),
            tables("mix", &self.mixes, cluster),
        ]
        .concat()
    }
}

/// The entries as TOML tables `[[key]]`, each with the key `cluster` added.
fn tables<T: Serialize>(key: &str, entries: &[T], cluster: ClusterName) -> String {
    #[derive(Serialize)]
    struct Entry<'a, T> {
        cluster: ClusterName,
        #[serde(flatten)]
        entry: &'a T,
    }
    let table = |entry| {
        let text = toml::to_string(&BTreeMap::from([(key, [Entry { cluster, entry }])]));
        format!("\n{}", text.expect("an entry is a table"))
    };
    entries.iter().map(table).collect()
}

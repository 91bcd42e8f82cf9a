//! `run.json`: the configuration and the state of a run. It is written at the start and after each
//! phase.

pub use mirror_checker::history::Site;
use model::finding::Scope;
use model::obligation::Planned;
use model::premise::Premise;
use model::settings::{BrokerSettings, ConsumerSettings, DurabilityModel};
use model::unrecovered_log::UnrecoveredLog;
use model::unrecovered_node::UnrecoveredNode;
use plan::Objectives;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The format of `run.json`. A run with another one cannot be opened.
pub const SCHEMA: &str = "highwater/run/2";

/// The progress of a run. Files of later states do not exist yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The cluster is starting or running.
    #[default]
    Running,
    /// The history is complete, and there is no verdict yet.
    Recorded,
    Judged,
}

/// The content of `run.json`. Results of the run have their defaults until [`State::Recorded`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RunRecord {
    pub schema: String,
    pub state: State,
    pub plan: String,
    pub seed: u64,
    /// Number of the run, which is part of every record.
    pub run: u64,
    pub started_wall_ms: i64,
    /// `bundled ×3`
    pub target: String,
    /// highwater did not start the cluster.
    pub is_external: bool,
    /// Which cluster of a plan with a mirror this is; `None`: the plan has no mirror.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<Site>,
    /// The plan has a program, whose history is a part of the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_program: bool,
    pub defects: Vec<String>,
    /// Broker ids by node name.
    pub brokers: BTreeMap<String, i32>,
    /// The names and ids of the controllers.
    pub controllers: Vec<(String, i32)>,
    /// The latest time after its intended time at which an acknowledged send counts as a success.
    pub deadline_ms: u64,
    #[serde(default, skip_serializing_if = "Objectives::is_empty")]
    pub objectives: Objectives,
    pub partitions: u32,
    /// Time from the start of the first process until the topics existed.
    pub up_ms: Option<u64>,
    /// `queue`, `transactions`, …
    pub workload: String,
    /// The checks that the workload is for.
    pub checks: Vec<Scope>,
    pub planned: Planned,
    /// The number of lines in `cluster.jsonl`; 0 until it is complete.
    pub observations: usize,
    /// What the plan says or assumes about the cluster.
    pub premises: Vec<Premise>,
    /// The names of properties, and of the clusters `A` and `B`, in the user's own files.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub user_names: BTreeMap<String, String>,
    /// Timeout profile and deadline, as text.
    pub profile: String,
    /// The command that repeats the fault schedule.
    pub again: String,
    /// The command that compares settings under the same faults, without its matrix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compare: Option<String>,
    /// Path of the run directory, as it was given.
    pub directory: String,
    pub versions: BTreeMap<String, String>,
    pub machine: BTreeMap<String, String>,
    /// The settings in force by node; empty for dedicated controllers.
    pub broker_settings: BTreeMap<String, BrokerSettings>,
    pub durability: DurabilityModel,
    /// The defaults of an external cluster that are weaker than the settings of the run's topic.
    pub weaker_defaults: Vec<String>,
    /// What the run could not find out about the cluster, each with the reason.
    pub not_checked: Vec<String>,
    pub consumers: Vec<ConsumerSettings>,
    pub warnings: Vec<String>,
    /// Why no metrics were collected, and how to enable them; `None` if they were.
    pub metrics_missing: Option<String>,
    /// Logs that had no leader or no full ISR after healing; `None` if the run ended before that
    /// was checked.
    pub never_recovered: Option<Vec<UnrecoveredLog>>,
    /// Nodes that did not return after healing.
    pub absent: Vec<UnrecoveredNode>,
    /// By name, what happened to the nodes that failed without a fault.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_nodes: BTreeMap<String, String>,
    /// When the schedule or the watch was over. The load went on until each partition had taken a
    /// later write. 0 in runs that ended early.
    pub final_writes_from_ms: u64,
    /// What else was not seen to recover: the quorum, the live consumers, or in a reused cluster
    /// another topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unrecovered_others: Option<String>,
    /// How to bring back the nodes of an external cluster that have not recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repair: Option<String>,
    pub settle_ms: u64,
    /// The longest time for which a broker delayed a live consumer because of a quota.
    pub throttled_ms: u64,
    /// How drivers crashed, hung, or violated their protocol.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub driver_failures: Vec<String>,
    /// Why the run ended early.
    pub interrupted: Option<String>,
    /// Why the history is truncated. Determined each time the history is read.
    #[serde(skip)]
    pub cut: Option<String>,
}

impl RunRecord {
    /// Whether every node has returned, every partition was seen with a leader and a full ISR, and
    /// nothing else is in doubt.
    pub fn has_recovered(&self) -> bool {
        self.absent.is_empty()
            && self.never_recovered.as_ref().is_some_and(Vec::is_empty)
            && self.unrecovered_others.is_none()
    }
}

//! The data of a report. The harness fills it in, and all renderers read it. It is stored as
//! `facts.json`.

mod mirror;
pub mod tiers;

pub use mirror::{MIRROR, Mirror, MirrorFigures, ON_B, REPORT_OF_B};

use model::cluster::Observation;
use model::history::Phase;
use model::loss_timeline::Forensics;
use model::settings::{
    BrokerSettings, ConsumerSettings, DurabilityModel, ProducerSettings, TopicSettings,
};
use model::verdict::{Verdict, VerdictKind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The entry of [`RunInfo::versions`] that names what cuts the network of a local cluster.
pub const NETWORK_CUTS: &str = "network cuts";
/// The entry with the client library of the load, and its version.
pub const CLIENT: &str = "client";
/// The entry that says where the driver of each client ran, if the library has a driver.
pub const DRIVERS: &str = "drivers";
/// The entry that says how highwater was compiled.
pub const BUILD: &str = "highwater build";
/// The value of [`BUILD`] for a build without `--release`.
pub const NOT_OPTIMISED: &str = "not optimised";
/// Stands beside each figure of speed that such a build has measured.
pub const SPEED_CAVEAT: &str =
    "This build of highwater is not optimised: to measure speed, build it with --release.";

/// The data of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Facts {
    pub info: RunInfo,
    pub verdict: Verdict,
    /// With a mirror, the verdict, its promises and its remarks are those of the whole run. All
    /// other data is that of cluster A.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<Box<Mirror>>,
    /// With a program, the verdict and its promises include it. The counts and measurements are
    /// those of highwater's own records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<Box<program_checker::report::Report>>,
    /// The number of confirmed faults that overlapped with writes.
    pub overlapping_faults: u64,
    pub observations: Vec<Observation>,
    /// By topic name, as read back from the cluster.
    pub topics: BTreeMap<String, TopicSettings>,
    pub producers: Vec<ProducerSettings>,
    pub consumers: Vec<ConsumerSettings>,
    /// The effective settings of each broker, by name; empty for dedicated controllers.
    pub brokers: BTreeMap<String, BrokerSettings>,
    pub series: Series,
    /// The metrics of the nodes.
    pub metrics: Metrics,
    /// How often each error of the client library occurred for sends that were not acknowledged.
    pub errors: BTreeMap<String, u64>,
    /// Log lines of the nodes around faults and findings, oldest first, limited in number.
    pub excerpts: Vec<Excerpt>,
    /// What happened to lost records; `None`: none were lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forensics: Option<Forensics>,
    pub loss_context: LossContext,
    /// The operations near the worst findings.
    pub nearby: Vec<NearbyOperations>,
    /// `None`: the run did not test tiered storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tiers: Option<tiers::Tiers>,
    /// Files of the run directory, relative to the report, with their descriptions.
    pub files: Vec<(String, String)>,
}

/// What incidents need in addition to the verdict and the loss timelines.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LossContext {
    /// The judge's verdict on each finding of `lost-write`, with its reason.
    pub rulings: Vec<(VerdictKind, String)>,
    /// By node name.
    pub broker_ids: BTreeMap<String, i32>,
    pub durability: DurabilityModel,
}

impl RunInfo {
    /// Advice has an effect only with this name.
    pub(crate) fn user_name(&self, name: &str) -> String {
        self.user_names.get(name).map_or(name, String::as_str).to_string()
    }

    /// [`SPEED_CAVEAT`], if it applies to the build that made this run.
    pub fn speed_caveat(&self) -> Option<&'static str> {
        (self.versions.get(BUILD)? == NOT_OPTIMISED).then_some(SPEED_CAVEAT)
    }

    /// The library that a driver ran, and where. `None`: the run had no driver.
    pub fn driver(&self) -> Option<String> {
        Some(format!("{}: {}", self.versions.get(CLIENT)?, self.versions.get(DRIVERS)?))
    }
}

/// What was run, when and where, and the commands that repeat it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunInfo {
    pub plan: String,
    /// `bundled ×3`
    pub target: String,
    /// `acks=all min.insync=2`
    pub settings: String,
    /// The names of properties, and of the clusters `A` and `B`, in the user's own files.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub user_names: BTreeMap<String, String>,
    pub seed: u64,
    pub started_wall_ms: i64,
    pub duration_ms: u64,
    /// The command that repeats the schedule.
    pub again: String,
    /// The command that compares settings under this run's faults, without its matrix. `None`: the
    /// run's resolved plan does not repeat it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compare: Option<String>,
    /// highwater did not start the cluster, and cannot change the settings of its nodes.
    pub is_external: bool,
    /// A command to try next.
    pub next: Option<String>,
    /// The path of the run directory, relative to the user's working directory.
    pub directory: String,
    /// highwater, librdkafka, broker versions.
    pub versions: BTreeMap<String, String>,
    /// Cores, memory, kernel.
    pub machine: BTreeMap<String, String>,
    /// `queue`, `transactions`, …
    pub workload: String,
    /// The timeout profile, and the deadline for sends.
    pub profile: String,
    /// The run was interrupted, or highwater crashed: the data is incomplete.
    pub interrupted: bool,
}

/// Rates and latencies in buckets of equal length from the start of the run. Every vector has one
/// entry for each bucket.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Series {
    pub bucket_ms: u64,
    /// Sends by their intended time.
    pub offered: Vec<u32>,
    /// The same sends by outcome.
    pub ok: Vec<u32>,
    pub fail: Vec<u32>,
    pub info: Vec<u32>,
    pub unacknowledged: Vec<u32>,
    /// Acknowledged, but later than the deadline.
    pub late: Vec<u32>,
    /// Latency of acknowledged sends from their intended time, in milliseconds; `None` if there
    /// were none.
    pub latency_p50_ms: Vec<Option<f32>>,
    pub latency_p99_ms: Vec<Option<f32>>,
    pub latency_max_ms: Vec<Option<f32>>,
    /// Acknowledged records that no consumer had read at the end of the bucket.
    pub unread: Vec<u64>,
    /// The beginning of each phase, in milliseconds since the run began.
    pub phases: Vec<(Phase, u64)>,
}

/// Metrics of the nodes in buckets of equal length from the start of the run. A value is `None` if
/// no node that could know it responded. All vectors have the same length.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Metrics {
    /// Why there are no metrics, and what to do; `None` if there are some, or if the reason is
    /// unknown.
    pub missing: Option<String>,
    pub bucket_ms: u64,
    /// The sum over all nodes that responded, of each node's maximum in the bucket.
    pub under_replicated: Vec<Option<u64>>,
    /// The maximum over all controllers.
    pub offline: Vec<Option<u64>>,
    /// The number of ISR shrinks in the bucket.
    pub isr_shrinks: Vec<Option<u64>>,
    /// The maximum over all brokers.
    pub lag_max: Vec<Option<u64>>,
    /// The number of nodes whose last response in the bucket said that they are the active
    /// controller.
    pub active_controllers: Vec<Option<u64>>,
    /// Times in which a node did not respond, ordered by their ends, limited in number.
    #[serde(rename = "silences")]
    pub scrape_gaps: Vec<ScrapeGap>,
    pub alerts: Vec<Alert>,
    /// Losses and outages for which no alert would have fired.
    #[serde(rename = "untold")]
    pub undetected: Vec<String>,
}

/// A time in which a node did not respond: from the first request without a response to the next
/// one with a response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ScrapeGap {
    pub node: String,
    pub from_ms: u64,
    pub to_ms: u64,
    /// Why the first request failed.
    #[serde(rename = "why")]
    pub reason: String,
}

/// One of the usual alert rules, applied to the run's metrics.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Alert {
    pub rule: String,
    /// When the alert would have fired, and when it would have ended.
    pub fired: Vec<(u64, u64)>,
    /// Why the alert could not fire, for example because the run was too short.
    #[serde(rename = "could_not")]
    pub not_applicable: Option<String>,
}

/// Lines of a node's log around one event of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Excerpt {
    pub node: String,
    pub at_ms: u64,
    /// The reason for the excerpt: `fault 3: kill leader`.
    pub around: String,
    pub lines: Vec<String>,
}

/// The operations on a finding's partition just before, during and after it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NearbyOperations {
    /// The finding, as in `anomalies/<check>/<number>.json`.
    pub check: String,
    pub number: usize,
    /// In the order in which they ended, limited in number.
    pub operations: Vec<NearbyOperation>,
    /// The number of operations during the finding that are left out.
    pub omitted: u64,
}

/// An operation of a client that is shown as context of a finding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NearbyOperation {
    /// When the client had its result.
    pub at_ms: u64,
    /// The client's name: `p1`.
    pub client: String,
    /// `send`, `poll`, `seek`, `process`, `commit offset`, `end transaction`
    pub operation: String,
    /// `topic-partition`
    pub partition: String,
    pub first_offset: Option<i64>,
    pub last_offset: Option<i64>,
    pub result: String,
    /// It is about a record or an offset of the finding.
    pub concerned: bool,
}

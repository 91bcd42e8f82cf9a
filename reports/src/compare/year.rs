//! What each setting costs in a year, under the user's assumptions: the format of `year` in
//! `comparison.json`.

mod figure;
pub(super) mod view;

pub use figure::{Bounds, Figure};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// 365.25 days.
pub const YEAR_S: f64 = 31_557_600.0;

/// The expected downtime and lost records of each setting in a year.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Year {
    pub assumptions: Assumptions,
    /// One for each setting of the comparison.
    pub settings: Vec<SettingYear>,
    /// What the figures leave out, exaggerate or understate.
    pub notes: Vec<String>,
}

/// What the user states about the load, the SLO and the failures in production.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Assumptions {
    pub records_per_s: u64,
    /// The part of the time in which every partition has to accept writes.
    pub slo_percent: Option<f64>,
    /// Until a person requests an unclean election.
    pub operator_s: Option<Bounds>,
    pub failures: Vec<Failure>,
}

/// A kind of failure, with its assumed frequency and duration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Failure {
    pub name: String,
    /// One trial of this column stands for one failure.
    pub column: String,
    pub per_year: Bounds,
    pub lasts_s: Option<Bounds>,
}

/// The downtime and the lost records of one setting in a year, from all failures together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SettingYear {
    pub downtime_s: Figure,
    /// `None`: the downtime is not known completely, or is 0.
    pub nines: Option<f64>,
    pub lost: Figure,
    /// `None`: the assumptions have no SLO.
    pub slo: Option<SloResult>,
    /// One for each failure of the assumptions.
    pub failures: Vec<FailureCost>,
}

/// The downtime and the lost records that one kind of failure causes in a year.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FailureCost {
    pub downtime_s: Figure,
    pub lost: Figure,
    /// Why a figure is unknown, or differs from the measurement times the frequency.
    pub remarks: Vec<String>,
}

/// Whether the range of a year's downtime is within the limit of the SLO.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SloResult {
    /// In the whole range.
    Met,
    /// The limit is within the range.
    AtRisk,
    /// In the whole range.
    Missed,
    Unknown,
}

/// What is needed to scale a trial to another rate, and to a failure of another duration.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Course {
    pub records_per_s: f64,
    /// From the injection to the request to heal, of the shortest fault.
    pub fault_ms: u64,
    /// The same of the longest fault. 0: the comparison was stored without it.
    #[serde(default)]
    pub longest_fault_ms: u64,
    /// The time in which at least one partition accepted no write.
    pub downtime_ms: u64,
    pub outage_end: End,
    pub loss_end: End,
    pub needed_operator: bool,
}

/// When an outage, or the loss of new records, ended. From best to worst.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum End {
    /// There was none, or neither a failover nor the healing ended it.
    Independent,
    /// At the latest when the clients had followed the failover.
    WithFailover,
    /// Long after the failover, but before the healing, as by a timeout of the client.
    AfterFailover,
    /// It was in progress when the fault was healed, but the cluster had failed over: it might have
    /// ended without the healing.
    Unclear,
    /// The same, long after the failover, as if clients stay with an isolated leader.
    Persistent,
    /// With the healing, when the partitions still depended on the target nodes.
    WithFault,
    /// It was in progress when the load ended.
    NotObserved,
}

impl Assumptions {
    /// The downtime that the SLO allows in a year.
    pub fn budget_s(&self) -> Option<f64> {
        self.slo_percent.map(|percent| YEAR_S * (100.0 - percent) / 100.0)
    }
}

/// −log₁₀ of the part of a year. `None`: there is no downtime.
pub fn nines(downtime_s: f64) -> Option<f64> {
    (downtime_s > 0.0).then(|| (YEAR_S / downtime_s).log10().max(0.0))
}

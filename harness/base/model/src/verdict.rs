//! Guarantees, verdicts, and the format of `verdict.json`.

use crate::facts::HarnessPause;
use crate::fault::FaultRecord;
use crate::finding::{Check, Counts};
use crate::objective::ObjectiveResult;
use crate::obligation::Obligation;
use crate::outage_incident::OutageIncident;
use crate::outages::{LossWindow, Outages};
use crate::premise::Premise;
use crate::unrecovered_log::UnrecoveredLog;
use crate::unrecovered_node::UnrecoveredNode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The verdict on one guarantee, or on a run.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum VerdictKind {
    #[serde(rename = "not promised")]
    NotPromised,
    #[serde(rename = "held")]
    Held,
    #[serde(rename = "unknown")]
    #[default]
    Unknown,
    #[serde(rename = "broken")]
    Broken,
}

impl VerdictKind {
    /// The verdict on a whole: a run, a mirror, a cell, a night, an exploration or an audit. It is
    /// held only if there is a part, and every part is held.
    pub fn worst(parts: impl IntoIterator<Item = VerdictKind>) -> VerdictKind {
        let severity = |verdict: &VerdictKind| match verdict {
            VerdictKind::Held => 0,
            VerdictKind::NotPromised => 1,
            VerdictKind::Unknown => 2,
            VerdictKind::Broken => 3,
        };
        parts.into_iter().max_by_key(severity).unwrap_or_default()
    }

    /// [`VerdictKind::worst`], with the reason of the first part that has this verdict.
    pub fn with_reason(parts: Vec<(VerdictKind, String)>) -> (VerdictKind, String) {
        let verdict = VerdictKind::worst(parts.iter().map(|(verdict, _)| *verdict));
        let deciding = parts.into_iter().find(|(kind, _)| *kind == verdict);
        deciding.unwrap_or_else(|| (verdict, "nothing was checked".into()))
    }

    /// The name in `verdict.json`.
    pub fn as_str(self) -> &'static str {
        match self {
            VerdictKind::NotPromised => "not promised",
            VerdictKind::Held => "held",
            VerdictKind::Unknown => "unknown",
            VerdictKind::Broken => "broken",
        }
    }
}

/// The verdict on one guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Promise {
    /// Such as `durability` or `order`. docs/reference/checks-and-promises.md has the promises of a
    /// cluster; mirrors and programs have their own.
    pub name: String,
    pub verdict: VerdictKind,
    /// What was guaranteed with these settings and faults, as a sentence.
    pub promised: String,
    /// What was found, and why it leads to this verdict.
    pub because: String,
    /// The number of records concerned.
    pub count: u64,
    /// The names of the checks whose findings may break it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<String>,
}

/// How well the cluster served the load: successful sends, their latency, and outages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Availability {
    /// No send was due after the warm-up, so the figures of sends mean nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unmeasured: bool,
    /// Successful / scheduled sends, 0 to 1. A send is successful if it is acknowledged within
    /// `deadline_ms` of its scheduled time.
    pub request: f64,
    /// Fraction of one-second windows with at least 99 % successful sends, 0 to 1.
    pub windowed: f64,
    /// The longest time in which a partition acknowledged no record although sends were due.
    pub longest_outage_ms: u64,
    pub total_outage_ms: u64,
    pub deadline_ms: u64,
    /// Latency of acknowledged sends from their scheduled times.
    pub latency_p50_ms: f64,
    pub latency_p99_ms: f64,
    pub latency_p999_ms: f64,
    pub latency_max_ms: f64,
    /// Fraction of sends acknowledged within the deadline while no fault was active and the cluster
    /// was not recovering from one.
    pub outside_faults: f64,
    /// The same fraction during the baseline, before the first fault.
    pub baseline: f64,
    /// Times in which a partition acknowledged no record although sends were due.
    /// `None`: the load did not begin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writes: Option<Outages>,
    /// Times in which no reader received a record of a partition although sends to it were due;
    /// `None`: no reader ran during the load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<Outages>,
    /// Times in which no broker described the run's topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Outages>,
    /// Times in which no broker had a response from the active controller; `None`: the cluster does
    /// not support or allow the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub controller: Option<Outages>,
    /// The outages of writes, and those of reads that outlasted them, in the order of time. If
    /// there are too many, the longest ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incidents: Vec<OutageIncident>,
    /// The number of further outages of single partitions.
    pub omitted_outages: u64,
}

/// The effect of one fault on the load, and the recovery from it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Recovery {
    pub fault: u32,
    /// From the injection to the first failed or late send.
    pub detection_ms: Option<u64>,
    /// From the injection until the slowest of the affected partitions acknowledged a send again.
    pub first_success_ms: Option<u64>,
    /// From the injection to the start of the first 10 s with ≥ 99 % successful sends. `None`: not
    /// before the next fault.
    pub recovery_time_ms: Option<u64>,
    /// Without a recovery time: from the injection to the end of the last second with less
    /// successful sends. The recovery took longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unrecovered_ms: Option<u64>,
    /// From the injection until all replicas are in sync again.
    pub full_isr_ms: Option<u64>,
    /// If an ISR had shrunk and did not fill up: from the injection to the next fault, or to the
    /// end of the load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete_isr_ms: Option<u64>,
    /// From the injection to that of the next fault; `None`: the load ended first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_fault_ms: Option<u64>,
    /// The longest interval between acknowledged sends that this fault caused.
    pub pause_ms: u64,
    /// Sends without an outcome when the fault was confirmed.
    pub in_flight: u64,
    /// Sends that failed, were indeterminate or late, between the injection and the recovery.
    pub bad_sends: u64,
}

/// How often the run reached a state that a meaningful test must reach.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Reached {
    /// `an election happened with sends in flight`, …
    pub state: String,
    pub count: u64,
}

/// What the confirmed faults of one kind on nodes did to the cluster, as the observer saw it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Failovers {
    /// `kill`, `stall`, …
    pub fault: String,
    pub injections: u64,
    /// Those during which a target lost the leadership of a partition to another broker.
    pub leaders: u64,
    /// Those during which a target was replaced as the active controller.
    pub controllers: u64,
}

/// What has not recovered, and has no excuse for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Unrecovered {
    pub nodes: Vec<String>,
    pub logs: Vec<UnrecoveredLog>,
}

/// The current value of [`Verdict::schema`].
pub const SCHEMA: &str = "highwater/verdict/3";

/// The contents of `verdict.json`, and the output of `--json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Verdict {
    /// The name and the version of this format.
    pub schema: String,
    pub plan: String,
    pub target: String,
    pub seed: u64,
    pub defects: Vec<String>,
    /// The whole guarantee as a sentence.
    pub promise: String,
    pub verdict: VerdictKind,
    /// The reason for the verdict, as a sentence.
    pub because: String,
    /// The durability settings that were in force, such as `acks=all, replication factor 3, …`.
    pub tested: String,
    /// The defaults of an external cluster that are weaker than those, such as
    /// `min.insync.replicas=1`.
    pub weaker_defaults: Vec<String>,
    /// What the verdict says nothing about, each with the reason.
    pub not_checked: Vec<String>,
    pub promises: Vec<Promise>,
    /// One for each objective of the plan. They have no part in `verdict`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objectives: Vec<ObjectiveResult>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub obligations: Vec<Obligation>,
    pub premises: Vec<Premise>,
    pub unrecovered: Unrecovered,
    /// Empty if no fault hit a node.
    pub failovers: Vec<Failovers>,
    pub checks: Vec<Check>,
    pub counts: Counts,
    pub availability: Availability,
    pub faults: Vec<FaultRecord>,
    /// Nodes that did not recover, with the end of their logs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<UnrecoveredNode>,
    pub recoveries: Vec<Recovery>,
    /// The lost acknowledged records, by partition and time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<LossWindow>,
    pub reached: Vec<Reached>,
    /// What may make the numbers unreliable: settings that differ from the plan, or a load below
    /// the planned rate.
    pub warnings: Vec<String>,
    /// The number of confirmed faults.
    pub injections: u64,
    /// Those on a broker that led a partition, or was an in-sync follower, while sends to it were
    /// in flight.
    pub faults_with_sends_in_flight: u64,
    /// The same by the name of the fault.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sends_in_flight_by_fault: BTreeMap<String, u64>,
    /// In milliseconds since the run began, as all times: without the pauses of the harness.
    pub duration_ms: u64,
    /// Times in which highwater itself did not run. They are not part of any measurement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub harness_pauses: Vec<HarnessPause>,
}

#[cfg(test)]
mod tests {
    use super::VerdictKind::{self, Broken, Held, NotPromised, Unknown};

    #[test]
    fn a_whole_has_the_verdict_and_the_reason_of_its_first_worst_part() {
        for (verdicts, expected, reason) in [
            (vec![], Unknown, "nothing was checked"),
            (vec![Held, Held], Held, "part 0"),
            (vec![Held, NotPromised], NotPromised, "part 1"),
            (vec![NotPromised, Unknown, Held], Unknown, "part 1"),
            (vec![Unknown, Broken, Broken], Broken, "part 1"),
        ] {
            let reasons = (0..).map(|number| format!("part {number}"));
            let parts = verdicts.into_iter().zip(reasons).collect();
            assert_eq!(VerdictKind::with_reason(parts), (expected, reason.into()));
        }
    }
}

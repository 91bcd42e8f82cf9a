//! The facts that a verdict is based on.

use model::cluster::Observation;
use model::facts::{HistoryFacts, LogFacts, ProducerFacts, TopicFacts};
use model::fault::FaultRecord;
use model::finding::{Check, CheckVerdict, Counts, Finding, Kind, Scope};
use model::history::LogRef;
use model::obligation::Planned;
use model::replicas::ReplicaReport;
use model::settings::{DurabilityModel, TopicSettings};
use model::unrecovered_log::UnrecoveredLog;
use model::unrecovered_node::UnrecoveredNode;
use std::collections::BTreeMap;

/// The state of the cluster after all faults were healed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Liveness {
    /// Whether the run got far enough to check it.
    pub measured: bool,
    /// Logs (`topic-partition`) that had no leader or no full ISR within `deadline_ms`, each with
    /// the reason.
    pub never_recovered: Vec<UnrecoveredLog>,
    /// Nodes that did not return. Logs that need only these nodes are listed with them.
    pub absent: Vec<UnrecoveredNode>,
    /// By name, what happened to the nodes that failed without a fault.
    pub failed_nodes: BTreeMap<String, String>,
    /// What else was not seen to recover: the quorum, the live consumers, or another topic.
    pub unrecovered_others: Option<String>,
    /// The time that logs had to recover after healing.
    pub deadline_ms: u64,
    /// The longest time for which a broker delayed a consumer because of a quota.
    pub throttled_ms: u64,
}

/// What `run.json` says that the other records have to show.
#[derive(Clone, Copy, Debug, Default)]
pub struct Expected<'a> {
    pub planned: Planned,
    /// The number of partitions of the load's first topic.
    pub partitions: u32,
    /// The number of observations that the observer has recorded.
    pub observations: usize,
    /// Each partition has to take a write after this time, and after the last fault.
    pub final_writes_from_ms: u64,
    /// The checks that the workload is for.
    pub checks: &'a [Scope],
    /// The names and ids of the controllers.
    pub controllers: &'a [(String, i32)],
}

/// The facts that a verdict is based on.
#[derive(Clone, Copy, Debug)]
pub struct Inputs<'a> {
    pub expected: Expected<'a>,
    pub checks: &'a [Check],
    pub counts: &'a Counts,
    /// Topics with their settings over time, producers, logs, and the completeness of the final
    /// reads.
    pub facts: &'a HistoryFacts,
    pub durability: DurabilityModel,
    /// Every fault in its final state.
    pub faults: &'a [FaultRecord],
    /// The cluster is one of two with a mirror between them: it needs no fault of its own.
    pub has_mirror: bool,
    /// The comparison of the replicas, if the run got that far.
    pub replicas: Option<&'a ReplicaReport>,
    pub cluster: &'a [Observation],
    /// Ids of the brokers by node name (`n1` → 1). Dedicated controllers are not included.
    pub brokers: &'a BTreeMap<String, i32>,
    /// Share of the sends before the first fault that were acknowledged in time, 0 to 1; `None`:
    /// not measured.
    pub baseline: Option<f64>,
    pub liveness: &'a Liveness,
    /// Why the run ended early, if it did.
    pub interrupted: Option<&'a str>,
    /// How drivers of the client library crashed, hung, or violated their protocol.
    pub driver_failures: &'a [String],
}

impl Inputs<'_> {
    /// The faults that took effect. Observed events count only in a watch: they do not replace the
    /// faults of a plan.
    pub(crate) fn confirmed_faults(&self) -> impl Iterator<Item = &FaultRecord> {
        let confirmed = self.faults.iter().filter(|fault| fault.confirmed_ms.is_some());
        confirmed.filter(|fault| self.expected.planned.is_watch || !fault.is_observed())
    }

    /// Whether an operator or a provider may have acted on the cluster during the run.
    pub(crate) fn has_other_actors(&self) -> bool {
        self.expected.planned.is_watch || self.faults.iter().any(FaultRecord::is_observed)
    }

    /// The settings of all topics at all times.
    pub(crate) fn topic_settings(&self) -> impl Iterator<Item = &TopicSettings> {
        self.facts.topics.iter().flat_map(|topic| &topic.settings).map(|(_, settings)| settings)
    }

    pub(crate) fn node_id(&self, node: &str) -> Option<i32> {
        let controller = self.expected.controllers.iter().find(|(name, _)| name == node);
        self.brokers.get(node).or(controller.map(|(_, id)| id)).copied()
    }

    pub(crate) fn log(&self, log: LogRef) -> Option<&LogFacts> {
        self.facts.logs.iter().find(|known| known.log == log)
    }

    pub(crate) fn topic(&self, log: LogRef) -> Option<&TopicFacts> {
        self.facts.topics.iter().find(|topic| topic.topic == log.topic)
    }

    /// The producer of the finding's first record.
    pub(crate) fn producer(&self, finding: &Finding) -> Option<&ProducerFacts> {
        let session = finding.ids.first()?.session;
        self.facts.producers.iter().find(|producer| producer.session == session)
    }

    /// Whether the log's topic was deleted on request.
    pub(crate) fn was_deleted(&self, log: LogRef) -> bool {
        self.topic(log).is_some_and(|topic| topic.deleted_ms.is_some())
    }

    pub(crate) fn check(&self, kind: Kind) -> Option<&Check> {
        self.checks.iter().find(|check| check.name == kind.as_str())
    }

    pub(crate) fn count(&self, kind: Kind) -> u64 {
        self.check(kind).map_or(0, |check| check.count)
    }

    pub(crate) fn findings(&self, kind: Kind) -> impl Iterator<Item = &Finding> {
        self.check(kind).into_iter().flat_map(|check| check.findings.iter())
    }

    /// Why one of these checks has no result; `None`: all of them have one.
    pub(crate) fn why_check_missing(&self, kinds: &[Kind]) -> Option<String> {
        kinds.iter().find_map(|kind| match self.check(*kind) {
            None => Some(format!("The check {} did not run.", kind.as_str())),
            Some(check) if check.verdict == CheckVerdict::Unknown => {
                let because = check.because.clone().unwrap_or_else(|| "without a reason".into());
                Some(format!("The check {} has no result: {because}.", kind.as_str()))
            }
            Some(_) => None,
        })
    }
}

//! An outage with its phases: what the clients waited for, and which setting decided for how long
//! (docs/reference/outages.md).
//!
//! All times are milliseconds since the run began.

use crate::premise::Basis;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The outages of one or several partitions at the same time, during the same fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OutageIncident {
    pub operation: Operation,
    /// `topic-partition`: the one with the longest outage. The times and the phases are its own.
    pub partition: String,
    /// The number of partitions.
    pub partitions: u64,
    pub from_ms: u64,
    pub to_ms: u64,
    /// Its end was not seen: it lasted at least until `to_ms`.
    pub is_open: bool,
    /// The id of the fault during which it began.
    pub fault: Option<u32>,
    /// In order, and without gaps from `from_ms` to `to_ms`. A backlog follows after `to_ms`.
    pub phases: Vec<OutagePhase>,
}

/// What the clients could not do during an outage.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    Write,
    Read,
}

/// A part of an outage in which the clients waited for one thing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OutagePhase {
    pub kind: PhaseKind,
    pub from_ms: u64,
    pub to_ms: u64,
    /// `None`: no known setting agrees with the length of the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setting: Option<GoverningSetting>,
}

/// What the clients waited for.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum PhaseKind {
    /// No broker responded to requests for metadata.
    NoBroker,
    /// The active controller had failed together with the broker.
    ControllerElection,
    /// The controller had not fenced the failed leader yet.
    LeaderDetection,
    /// The controller had not fenced a failed in-sync follower yet.
    FollowerDetection,
    /// The leader had not removed a follower from the ISR yet.
    FollowerLag,
    NoLeader,
    /// The ISR was below `min.insync.replicas`.
    TooFewReplicas,
    /// A fault was in effect on a replica, and ended before the cluster reacted to it.
    Undetected,
    /// The partition was available, and the client used it within its backoff.
    Retry,
    /// The client waited for a response of the former leader.
    RequestTimeout,
    /// The client kept using the former leader, which did not know that it was replaced.
    StaleLeader,
    /// Of reads: the partition was available, but the producers stored no record in it.
    NoWrites,
    /// Of reads: the group had not assigned the partition to a working member yet.
    Rebalance,
    /// After the outage: sends that were due during it were not all acknowledged yet.
    Backlog,
    Unexplained,
}

/// Where the time of a phase was spent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Cluster,
    Client,
    /// An outage of reads was caused by an outage or a loss of writes.
    Writes,
    Unexplained,
}

/// The setting that determined the length of a phase, such as a session timeout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GoverningSetting {
    pub place: Place,
    /// As the cluster or the client library calls it.
    pub name: String,
    pub value: String,
    pub basis: Basis,
}

/// Where a setting has its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    Controller,
    Broker,
    Topic,
    Producer,
    Consumer,
}

impl Operation {
    /// `writes` or `reads`.
    pub fn plural(self) -> &'static str {
        match self {
            Operation::Write => "writes",
            Operation::Read => "reads",
        }
    }
}

impl Place {
    /// The name in `verdict.json`.
    pub fn as_str(self) -> &'static str {
        match self {
            Place::Controller => "controller",
            Place::Broker => "broker",
            Place::Topic => "topic",
            Place::Producer => "producer",
            Place::Consumer => "consumer",
        }
    }
}

impl PhaseKind {
    /// Where the time of such a phase is spent. `None`: the phase is no part of the outage.
    pub fn side(self) -> Option<Side> {
        use PhaseKind::*;
        match self {
            NoBroker | ControllerElection | LeaderDetection | FollowerDetection | FollowerLag
            | NoLeader | TooFewReplicas | Undetected => Some(Side::Cluster),
            Retry | RequestTimeout | StaleLeader | Rebalance => Some(Side::Client),
            NoWrites => Some(Side::Writes),
            Unexplained => Some(Side::Unexplained),
            Backlog => None,
        }
    }
}

impl OutagePhase {
    /// Its duration; 0 if the phase ends before it begins.
    pub fn length_ms(&self) -> u64 {
        self.to_ms.saturating_sub(self.from_ms)
    }
}

impl OutageIncident {
    /// Its duration without the backlog. If the outage is open, it has lasted at least so long.
    pub fn length_ms(&self) -> u64 {
        self.to_ms.saturating_sub(self.from_ms)
    }

    /// The sum of the phases of one side.
    pub fn time_ms(&self, side: Side) -> u64 {
        let phases = self.phases.iter().filter(|phase| phase.kind.side() == Some(side));
        phases.map(OutagePhase::length_ms).fold(0, u64::saturating_add)
    }

    /// The longest phase other than the backlog.
    pub fn longest_phase(&self) -> Option<&OutagePhase> {
        let phases = self.phases.iter().filter(|phase| phase.kind.side().is_some());
        phases.max_by_key(|phase| phase.length_ms())
    }
}

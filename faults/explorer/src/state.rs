//! The abstract states of a partition: a table of its replication by its circumstances.
//!
//! A partition is in one row at a time, and in one or more columns. States name no broker, offset
//! or time, so those of different rounds and clusters can be compared.

use model::fault::{Destroys, Role};
use plan::fault::ProcessEffect;
use plan::{Fault, FaultName, Plan, TargetKind};
use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! named {
    ($(#[$doc:meta])* $type:ident { $($variant:ident $name:literal $about:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $type {
            $(#[doc = $about] $variant,)*
        }

        impl $type {
            /// In the order of their declaration.
            pub const ALL: [$type; [$($name),*].len()] = [$($type::$variant),*];

            /// Its name in reports and in stored coverage.
            pub fn as_str(self) -> &'static str {
                match self { $($type::$variant => $name,)* }
            }

            /// Its meaning, as a clause for reports.
            pub fn about(self) -> &'static str {
                match self { $($type::$variant => $about,)* }
            }
        }
    };
}

named! {
    /// What the metadata says about a partition. If several apply, the last one counts.
    Replication {
        InSync "in-sync" "it has a leader, and all replicas are in sync",
        UnderReplicated "under-replicated" "a replica is not in the ISR",
        BelowMinIsr "below-min-isr" "the ISR is smaller than min.insync.replicas",
        BelowMinIsrWithElr "below-min-isr-with-elr"
            "the ISR is smaller than min.insync.replicas, and there are eligible leader replicas",
        FewerReplicas "fewer-replicas" "a reassignment has reduced its replication factor",
        Reassigning "reassigning" "a replica was added, and is not in sync yet",
        Offline "offline" "it has no leader",
        OfflineWithElr "offline-with-elr" "it has no leader, but eligible leader replicas",
    }
}

named! {
    /// What else is true of a partition, its brokers or the cluster.
    Circumstance {
        Plain "plain" "none of the other circumstances",
        UncommittedTail "uncommitted-tail" "the leader has records that wait for the followers",
        LaggingFollower "lagging-follower" "an in-sync follower lags, or does not respond",
        CatchingUp "catching-up" "a replica outside the ISR runs without a fault",
        FailedLeader "failed-leader" "the leader is dead or stalled, and not replaced yet",
        NewLeader "new-leader" "a leader was elected within the last second",
        RepeatedElection "repeated-election"
            "two leaders were elected since all replicas were last in sync",
        StaleLeader "stale-leader" "a replaced leader still considers itself the leader",
        DivergedReplica "diverged-replica"
            "a leader was replaced with an uncommitted tail, and has not rejoined the ISR",
        CrashedReplica "crashed-replica" "a replica has crashed, and has not rejoined the ISR",
        DestroyedCopy "destroyed-copy" "a replica has lost data, and has not rejoined the ISR",
        DeletedRecords "deleted-records" "DeleteRecords has just moved its log start offset",
        OpenTransaction "open-transaction" "its last stable offset is below the high watermark",
        ImpairedCoordinator "impaired-coordinator" "a coordinator of the workload has a fault",
        ImpairedController "impaired-controller" "a voter of the metadata quorum has a fault",
        HeldMessage "held-message" "the proxy holds a request or a response",
    }
}

/// An abstract state of a partition. It is stored as text, such as `in-sync, new-leader`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct State {
    pub replication: Replication,
    pub circumstance: Circumstance,
}

impl Replication {
    pub(crate) fn is_offline(self) -> bool {
        matches!(self, Replication::Offline | Replication::OfflineWithElr)
    }
}

impl State {
    /// All states that do not contradict themselves.
    pub fn all() -> impl Iterator<Item = State> {
        let row =
            |replication| Circumstance::ALL.map(|circumstance| State { replication, circumstance });
        Replication::ALL.into_iter().flat_map(row).filter(|state| state.is_consistent())
    }

    /// The states that the plan's workload, faults and limits do not rule out. The plan does not
    /// say whether the cluster has eligible leader replicas.
    pub fn possible(plan: &Plan) -> Vec<State> {
        State::all().filter(|state| state.has_row_in(plan) && state.has_column_in(plan)).collect()
    }

    pub(crate) fn is_consistent(self) -> bool {
        use Circumstance::*;
        match self.circumstance {
            UncommittedTail | LaggingFollower | FailedLeader | NewLeader | OpenTransaction => {
                !self.replication.is_offline()
            }
            CatchingUp | RepeatedElection | DivergedReplica => {
                self.replication != Replication::InSync
            }
            _ => true,
        }
    }

    fn has_row_in(self, plan: &Plan) -> bool {
        use Replication::*;
        let replicas = usize::from(plan.topic.replication_factor);
        let min_isr = usize::from(plan.topic.min_insync_replicas.unwrap_or(2));
        let damaged = plan.limits.damaged.among(plan.target.nodes as usize);
        // Elsewhere, a cut and a reassignment can remove several replicas from the ISR.
        let lost = if plan.target.kind == TargetKind::External { damaged } else { replicas };
        match self.replication {
            InSync => true,
            UnderReplicated => replicas > min_isr,
            BelowMinIsr | BelowMinIsrWithElr => {
                let least = if self.circumstance == Circumstance::LaggingFollower { 2 } else { 1 };
                min_isr > least && lost + min_isr > replicas
            }
            FewerReplicas | Reassigning => {
                plan.faults().any(|fault| fault.name() == FaultName::Reassign)
            }
            Offline | OfflineWithElr => lost >= replicas,
        }
    }

    fn has_column_in(self, plan: &Plan) -> bool {
        use Circumstance::*;
        let has = |is_such: fn(Fault) -> bool| plan.faults().any(is_such);
        match self.circumstance {
            FailedLeader => has(|fault| fault.process() != ProcessEffect::Runs),
            CrashedReplica => has(|fault| fault.process() == ProcessEffect::Crashes),
            DestroyedCopy => has(|fault| fault.destroys() != Destroys::Nothing),
            DeletedRecords => has(|fault| fault.name() == FaultName::DeleteRecords),
            HeldMessage => has(Fault::is_hold),
            OpenTransaction => plan.workload.name.is_transactional(),
            ImpairedCoordinator => plan.workload.name.has_coordinators(),
            ImpairedController => plan.uses_role(&Role::Controller),
            _ => true,
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.replication.as_str(), self.circumstance.as_str())
    }
}

impl From<State> for String {
    fn from(state: State) -> String {
        state.to_string()
    }
}

impl TryFrom<String> for State {
    type Error = String;

    fn try_from(text: String) -> Result<State, String> {
        let names = text.split_once(", ");
        State::all()
            .find(|state| names == Some((state.replication.as_str(), state.circumstance.as_str())))
            .ok_or_else(|| format!("unknown state `{text}`"))
    }
}

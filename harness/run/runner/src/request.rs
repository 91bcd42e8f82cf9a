//! What a caller gives to a run, and what it gets back.

use console::{Exit, Interrupt, ProgressMode};
use explorer::{Explored, Guidance};
use inject::NetworkNamespaces;
use plan::{Plan, Schedule};
use reports::facts::Facts;
use store::run_record::RunRecord;
use store::{RunDir, Store};

/// The arguments of a run.
pub struct Request<'a> {
    pub plan: &'a Plan,
    /// The plan's source text, which is stored with the run.
    pub text: &'a str,
    pub seed: u64,
    pub store: &'a Store,
    pub progress: ProgressMode,
    pub keep_data: bool,
    /// The command that repeats the fault schedule.
    pub again: String,
    pub interrupt: &'a Interrupt,
    /// The run's network namespaces ([`targets::local::isolation::enter`]), if the plan's faults
    /// need them.
    pub namespaces: Option<NetworkNamespaces>,
    /// Makes the run a round of an exploration, in which the [`explorer`] chooses among the faults
    /// of the plan's mixes.
    pub explore: Option<Guidance<'a>>,
    /// The user allows faults on a cluster that is in quarantine only for a broken promise.
    pub allows_repeated_failures: bool,
}

/// The part of a request that the explorer needs, if the run is a round of an exploration.
#[derive(Clone, Copy)]
pub struct Round<'a> {
    /// The plan as it was requested, before its topic is named after the run.
    pub plan: &'a Plan,
    pub guidance: Guidance<'a>,
}

/// The result of a run.
pub struct Finished {
    pub facts: Facts,
    pub run: RunDir,
    pub record: RunRecord,
    pub exit: Exit,
    /// What could not be removed from the cluster, and why.
    pub left_behind: Vec<String>,
    pub stop: Option<Stop>,
    /// What a round of an exploration has reached, if its fault phase has begun.
    pub explored: Option<Explored>,
}

/// Why no further run of a series may follow on an external cluster.
#[derive(Clone, Debug)]
pub enum Stop {
    Quarantine(String),
    EarlyEnd(String),
    /// The first of [`Finished::left_behind`].
    LeftBehind(String),
}

impl Stop {
    /// The reason as a sentence for the user.
    pub fn into_message(self) -> String {
        let (Stop::Quarantine(why) | Stop::EarlyEnd(why) | Stop::LeftBehind(why)) = self;
        why
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Run,
    /// See [`crate::rehearsal`].
    Rehearsal,
    /// See [`mod@crate::watch`].
    Watch,
}

impl Mode {
    pub fn schedule(self, plan: &Plan, seed: u64) -> Schedule {
        let mut schedule = Schedule::new(plan, seed);
        if self == Mode::Rehearsal {
            schedule.items.clear();
        }
        schedule
    }

    /// The plan with the times of this mode.
    pub fn timed(self, plan: &Plan) -> Plan {
        /// Kafka measures quotas over 11 s (`quota.window.num`), and allows a shorter load to
        /// exceed them.
        const REHEARSAL_MS: u64 = 12_000;
        let mut plan = plan.clone();
        if self == Mode::Rehearsal {
            let time = &mut plan.time;
            time.baseline.0 = time.baseline.0.min(REHEARSAL_MS);
            time.run.0 = time.run.0.min(REHEARSAL_MS - time.baseline.0);
        }
        plan
    }
}

//! What an episode waits for after a step.
//!
//! The next step comes either before the cluster can have noticed this one, or just after its
//! reaction. Waits for states, unlike times, repeat that on a slower machine or another release.

use crate::strategy::{Candidate, Purpose};
use crate::subject::Subject;
use model::fault::Role;
use model::random::Random;
use plan::fault::ProcessEffect;
use plan::fault::link::Link;
use plan::recipe::{Change, OnTimeout};
use plan::{DurationRange, Fault, Millis, Plan, Step, TargetKind, Wait};

/// For a virtual machine on a busy host.
const RESTART_MS: u64 = 20_000;
/// Until a client has sent a periodic request, or has lost its membership.
const CLIENT_MS: u64 = 3_000;
/// Longer than most of the timeouts that are drawn for a client.
const CLIENT_TIMEOUTS_MS: u64 = 7_000;
/// Until several segments are due for an upload or for deletion.
const STORE_MS: u64 = 12_000;

/// The timeouts of the cluster.
#[derive(Clone, Copy)]
pub(crate) struct Pace {
    pub session_ms: u64,
    lag_ms: u64,
    pub recovery_ms: u64,
    subject: Subject,
}

pub(crate) fn until(until: Wait, timeout_ms: u64) -> Step {
    Step::Wait { until, timeout: Millis(timeout_ms), otherwise: OnTimeout::GoOn }
}

pub(crate) fn pause(time_ms: u64) -> Step {
    let until = Wait::Time(DurationRange::exactly(time_ms));
    Step::Wait { until, timeout: Millis(time_ms), otherwise: OnTimeout::default() }
}

impl Pace {
    pub fn for_plan(plan: &Plan, subject: Subject) -> Pace {
        let profile = plan.target.profile;
        let set = |name: &str| plan.target.properties.get(name)?.parse().ok();
        Pace {
            session_ms: set("broker.session.timeout.ms").unwrap_or(profile.session_timeout_ms()),
            lag_ms: set("replica.lag.time.max.ms").unwrap_or(profile.replica_lag_time_max_ms()),
            recovery_ms: match plan.target.kind {
                // A stuck replica is for the settle phase to judge.
                TargetKind::Bundled => plan.time.heal.0.min(RESTART_MS),
                TargetKind::Kafka | TargetKind::External => plan.time.heal.0,
            },
            subject,
        }
    }

    /// After this time, an episode takes no further step.
    pub fn episode_ms(self) -> u64 {
        (15 * self.session_ms).clamp(15_000, 45_000)
    }

    /// `has_quorum`: otherwise no broker can return.
    pub fn after(self, taken: &Candidate, has_quorum: bool, random: &mut Random) -> Vec<Step> {
        let reaction = self.reaction(taken, has_quorum, random);
        // Long enough for some batches, and shorter than any session.
        let brief = pause(10 * random.between(15, 45));
        let (hasty_percent, pause_percent) = match taken.purpose {
            Purpose::HoldBack => (55, 100),
            Purpose::FailOver => (15, 55),
            Purpose::Heal => (40, 35),
            Purpose::Controller => (60, 50),
            Purpose::Message | Purpose::Client => (0, 70),
            Purpose::Administer | Purpose::Store => (0, 30),
        };
        let reaction = reaction.filter(|_| random.below(100) >= hasty_percent);
        reaction.into_iter().chain((random.below(100) < pause_percent).then_some(brief)).collect()
    }

    /// The wait for the cluster's reaction to a step.
    fn reaction(self, taken: &Candidate, has_quorum: bool, random: &mut Random) -> Option<Step> {
        // A leader looks for lagging followers twice in `replica.lag.time.max.ms`.
        let (fence_ms, shrink_ms) = (2 * self.session_ms, 2 * self.lag_ms);
        let (step, on) = match &taken.step {
            Step::Do { id, on, .. } => (id.clone(), on),
            Step::Heal { step } if has_quorum && taken.fault.process() != ProcessEffect::Runs => {
                return Some(until(Wait::Cleared { step: step.clone() }, RESTART_MS));
            }
            Step::Heal { step } => {
                return Some(until(Wait::Changed { what: Change::Isr, since: step.clone() }, 800));
            }
            Step::Wait { .. } => return None,
        };
        Some(match (taken.purpose, taken.fault) {
            // Only a later step makes a leader send AlterPartition.
            (_, Fault::Link(Link::HoldRequest { api, .. } | Link::HoldResponse { api, .. })) => {
                (api.name != "alter-partition").then(|| until(Wait::Held { step }, 1_000))?
            }
            (Purpose::Client, _) => pause(CLIENT_MS / 2),
            (Purpose::Store, _) if self.subject == Subject::Tiers => {
                pause(random.between(CLIENT_MS, STORE_MS))
            }
            (Purpose::Store, _) => pause(CLIENT_MS),
            (Purpose::Message, _) if self.subject == Subject::Client => {
                pause(random.between(CLIENT_MS, CLIENT_TIMEOUTS_MS))
            }
            (_, Fault::Link(_)) => pause(200),
            (_, Fault::Topic(_)) => return None,
            (Purpose::Controller, _) => {
                until(Wait::Changed { what: Change::Controller, since: step }, fence_ms)
            }
            (Purpose::HoldBack, _) if *on == Role::Leader => {
                until(Wait::Isr(vec![Role::Leader]), shrink_ms)
            }
            (Purpose::HoldBack, _) => until(Wait::IsrWithout { step }, shrink_ms),
            _ => until(Wait::IsrWithout { step }, fence_ms),
        })
    }
}

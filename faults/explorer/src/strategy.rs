//! Chooses the next step: first its purpose by the state, then a step with that purpose.
//!
//! Most replication bugs need replicas that differ, an election while they do, and the return of
//! the others. A real cluster has time for too few steps to learn that, so it is the prior. Both
//! choices prefer what is new in the present states, or has led to rare ones (Mallory, CCS 2023).

use crate::coverage::Coverage;
use crate::state::{Circumstance, Replication, State};
use crate::subject::Subject;
use model::fault::Role;
use model::random::Random;
use plan::fault::Resource;
use plan::{Fault, FaultName, Peers, Step};
use std::collections::BTreeSet;

/// The factor of the purpose that an episode prefers.
const EMPHASIS: f64 = 3.0;
/// The factor of the purpose that tests the exploration's subject.
const OF_SUBJECT: f64 = 10.0;
/// The factor of a fault on a node that is recovering from the previous one.
const ON_RECOVERY: f64 = 4.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Makes followers fall behind.
    HoldBack,
    /// Replaces a leader or a coordinator.
    FailOver,
    Heal,
    /// Holds or loses requests and responses.
    Message,
    Administer,
    Controller,
    Client,
    /// Impairs the remote tier.
    Store,
}

impl Purpose {
    pub const ALL: [Purpose; 8] = {
        use Purpose::*;
        [HoldBack, FailOver, Heal, Message, Administer, Controller, Client, Store]
    };

    pub fn for_fault(fault: Fault, on: &Role, peers: Option<&Peers>) -> Purpose {
        use FaultName::{Delay, ElectPreferred, Rate, TransferLeadership};
        match (fault.name(), fault.resource(), on) {
            (TransferLeadership | ElectPreferred, ..) => Purpose::FailOver,
            (Delay | Rate, ..) if peers != Some(&Peers::Clients) => Purpose::HoldBack,
            (_, Resource::Topic, _) => Purpose::Administer,
            (_, Resource::Store, _) => Purpose::Store,
            (_, Resource::Clients, _) => Purpose::Client,
            (_, Resource::Links, _) => Purpose::Message,
            (.., Role::Controller | Role::ControllerFollower | Role::ControllerObserver) => {
                Purpose::Controller
            }
            (.., Role::Follower | Role::Followers) => Purpose::HoldBack,
            _ if peers == Some(&Peers::Role(Role::Followers)) => Purpose::HoldBack,
            _ => Purpose::FailOver,
        }
    }
}

/// A step that is possible now.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub step: Step,
    /// The fault that it injects or heals, and its nodes.
    pub fault: Fault,
    pub nodes: BTreeSet<i32>,
    /// Its name in the coverage.
    pub label: String,
    pub purpose: Purpose,
    pub weight: f64,
}

/// What the choice depends on.
pub(crate) struct Situation<'a> {
    pub states: &'a BTreeSet<State>,
    pub has_leader: bool,
    /// The effect of the last step may not have been observed yet.
    pub last: Option<Purpose>,
    pub emphasis: Purpose,
    pub subject: Subject,
    /// The nodes of the fault that the last step has healed.
    pub recovering: &'a BTreeSet<i32>,
}

impl Situation<'_> {
    /// The weights of [`Purpose::ALL`].
    fn prior(&self) -> [u8; 8] {
        use Circumstance::{LaggingFollower, UncommittedTail};
        use Replication::{FewerReplicas, InSync};
        let differs = |state: &State| {
            !matches!(state.replication, InSync | FewerReplicas)
                || matches!(state.circumstance, UncommittedTail | LaggingFollower)
        };
        match self.last {
            _ if !self.has_leader => [1, 1, 20, 0, 0, 1, 0, 0],
            None => [20, 2, 0, 4, 1, 1, 2, 3],
            Some(Purpose::FailOver) => [3, 6, 7, 1, 2, 1, 1, 1],
            Some(Purpose::HoldBack) => [1, 14, 2, 3, 1, 1, 1, 1],
            Some(Purpose::Heal) => [4, 10, 3, 2, 1, 1, 1, 1],
            Some(Purpose::Store) => [3, 10, 5, 0, 2, 0, 0, 0],
            _ if self.states.iter().any(differs) => [2, 10, 5, 1, 1, 1, 1, 1],
            _ => [10, 3, 4, 1, 1, 1, 1, 1],
        }
    }

    /// How much more likely this step is than its purpose and its weight say.
    fn preference(&self, candidate: &Candidate) -> f64 {
        let tests_subject = matches!(
            (self.subject, candidate.purpose),
            (Subject::Client, Purpose::Message) | (Subject::Tiers, Purpose::Store)
        );
        let factors = [
            (candidate.purpose == self.emphasis, EMPHASIS),
            (tests_subject, OF_SUBJECT),
            (!candidate.nodes.is_disjoint(self.recovering), ON_RECOVERY),
        ];
        factors.into_iter().filter_map(|(applies, factor)| applies.then_some(factor)).product()
    }
}

pub(crate) fn choose<'a>(
    candidates: &'a [Candidate],
    situation: &Situation<'_>,
    coverage: &Coverage,
    random: &mut Random,
) -> Option<&'a Candidate> {
    let mut totals = [0.0; Purpose::ALL.len()];
    candidates.iter().for_each(|candidate| totals[candidate.purpose as usize] += candidate.weight);
    let prior = situation.prior();
    let weight = |candidate: &Candidate| {
        let at = candidate.purpose as usize;
        let share = f64::from(prior[at]) * candidate.weight / totals[at];
        share
            * situation.preference(candidate)
            * coverage.appeal(situation.states, &candidate.label)
    };
    draw(candidates, weight, random)
}

/// A random item, in proportion to its weight.
pub(crate) fn draw<'a, T>(
    items: &'a [T],
    weight: impl Fn(&T) -> f64,
    random: &mut Random,
) -> Option<&'a T> {
    const RESOLUTION: u64 = 1 << 32;
    let weights: Vec<f64> = items.iter().map(weight).collect();
    let share = random.below(RESOLUTION) as f64 / RESOLUTION as f64;
    let mut left = share * weights.iter().sum::<f64>();
    items.iter().zip(weights).find_map(|(item, weight)| {
        left -= weight;
        (left < 0.0).then_some(item)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How often each of two equally heavy steps is chosen in 1,000 draws.
    fn counts(subject: Subject, recovering: &[i32], steps: [(Purpose, i32); 2]) -> [u32; 2] {
        let candidates = steps.map(|(purpose, node)| Candidate {
            step: Step::Heal { step: String::new() },
            fault: Fault::Kill,
            nodes: [node].into(),
            label: String::new(),
            purpose,
            weight: 1.0,
        });
        let situation = Situation {
            states: &[State {
                replication: Replication::InSync,
                circumstance: Circumstance::Plain,
            }]
            .into(),
            has_leader: true,
            last: Some(Purpose::Heal),
            emphasis: Purpose::Controller,
            subject,
            recovering: &recovering.iter().copied().collect(),
        };
        let (mut random, mut counts) = (Random::new(1, "test"), [0, 0]);
        for _ in 0..1_000 {
            let chosen = choose(&candidates, &situation, &Coverage::default(), &mut random);
            counts[usize::from(chosen.expect("a step").nodes == candidates[1].nodes)] += 1;
        }
        counts
    }

    #[test]
    fn a_second_fault_prefers_the_node_that_recovers_from_the_first() {
        let steps = [(Purpose::FailOver, 1), (Purpose::FailOver, 2)];
        let [other, recovering] = counts(Subject::Replication, &[2], steps);
        assert!(recovering > 3 * other, "{recovering} and {other}");
    }

    #[test]
    fn the_subject_decides_which_purpose_prevails() {
        let steps = [(Purpose::FailOver, 1), (Purpose::Message, 2)];
        let [failovers, messages] = counts(Subject::Replication, &[], steps);
        assert!(failovers > messages);
        let [failovers, messages] = counts(Subject::Client, &[], steps);
        assert!(failovers < messages);
    }
}

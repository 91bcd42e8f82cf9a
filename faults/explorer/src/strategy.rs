//! Chooses the next step: first its purpose by the state, then a step with that purpose.
//!
//! Most replication bugs need replicas that differ, an election while they do, and the return of
//! the others. A real cluster has time for too few steps to learn that, so it is the prior. Both
//! choices prefer what is new in the present states, or has led to rare ones (Mallory, CCS 2023).

use crate::coverage::Coverage;
use crate::state::{Circumstance, Replication, State};
use model::fault::Role;
use model::random::Random;
use plan::fault::Resource;
use plan::{Fault, FaultName, Peers, Step};
use std::collections::BTreeSet;

/// The factor of the purpose that an episode prefers.
const EMPHASIS: f64 = 3.0;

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
}

impl Purpose {
    pub const ALL: [Purpose; 7] = {
        use Purpose::*;
        [HoldBack, FailOver, Heal, Message, Administer, Controller, Client]
    };

    pub fn of(fault: Fault, on: &Role, peers: Option<&Peers>) -> Purpose {
        use FaultName::{Delay, ElectPreferred, Rate, TransferLeadership};
        match (fault.name(), fault.resource(), on) {
            (TransferLeadership | ElectPreferred, ..) => Purpose::FailOver,
            (Delay | Rate, ..) => Purpose::HoldBack,
            (_, Resource::Topic | Resource::Store, _) => Purpose::Administer,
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
}

impl Situation<'_> {
    /// The weights of [`Purpose::ALL`].
    fn prior(&self) -> [u8; 7] {
        use Circumstance::{LaggingFollower, UncommittedTail};
        use Replication::{FewerReplicas, InSync};
        let differs = |state: &State| {
            !matches!(state.replication, InSync | FewerReplicas)
                || matches!(state.circumstance, UncommittedTail | LaggingFollower)
        };
        match self.last {
            _ if !self.has_leader => [1, 1, 20, 0, 0, 1, 0],
            None => [20, 2, 0, 4, 1, 1, 2],
            Some(Purpose::FailOver) => [3, 6, 7, 1, 2, 1, 1],
            Some(Purpose::HoldBack) => [1, 14, 2, 3, 1, 1, 1],
            Some(Purpose::Heal) => [4, 10, 3, 2, 1, 1, 1],
            _ if self.states.iter().any(differs) => [2, 10, 5, 1, 1, 1, 1],
            _ => [10, 3, 4, 1, 1, 1, 1],
        }
    }
}

pub(crate) fn choose<'a>(
    candidates: &'a [Candidate],
    situation: &Situation<'_>,
    coverage: &Coverage,
    random: &mut Random,
) -> Option<&'a Candidate> {
    let mut totals = [0.0; Purpose::ALL.len()];
    candidates.iter().for_each(|one| totals[one.purpose as usize] += one.weight);
    let prior = situation.prior();
    let weight = |one: &Candidate| {
        let at = one.purpose as usize;
        let emphasis = if one.purpose == situation.emphasis { EMPHASIS } else { 1.0 };
        let share = f64::from(prior[at]) * emphasis * one.weight / totals[at];
        share * coverage.appeal(situation.states, &one.label)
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

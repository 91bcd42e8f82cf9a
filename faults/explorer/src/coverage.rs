//! How often each state was reached, and which steps were taken in it.

use crate::state::State;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The visits of each state, and the steps that were tried in it, of one round or of many.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Coverage(BTreeMap<State, Reached>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Reached {
    /// How often a partition entered the state.
    visits: u64,
    steps: BTreeMap<String, Tried>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Tried {
    times: u64,
    /// How often a rare state followed.
    discoveries: u64,
}

/// What was seen for the first time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Novelty {
    pub states: usize,
    /// Pairs of a state and a step that was taken in it.
    pub pairs: usize,
}

impl Coverage {
    /// Adds the counts of another round. Returns what only that one had.
    pub fn merge(&mut self, other: &Coverage) -> Novelty {
        let (states, pairs) = (self.0.len(), self.pair_count());
        for (state, theirs) in &other.0 {
            let ours = self.0.entry(*state).or_default();
            ours.visits = ours.visits.saturating_add(theirs.visits);
            for (step, tried) in &theirs.steps {
                let sum = ours.steps.entry(step.clone()).or_default();
                sum.times = sum.times.saturating_add(tried.times);
                sum.discoveries = sum.discoveries.saturating_add(tried.discoveries);
            }
        }
        Novelty { states: self.0.len() - states, pairs: self.pair_count() - pairs }
    }

    /// How often a partition entered the state.
    pub fn visits(&self, state: State) -> u64 {
        self.0.get(&state).map_or(0, |reached| reached.visits)
    }

    /// The states that were reached, with their visits.
    pub fn states(&self) -> impl Iterator<Item = (State, u64)> {
        self.0.iter().map(|(state, reached)| (*state, reached.visits))
    }

    pub(crate) fn pair_count(&self) -> usize {
        self.0.values().map(|reached| reached.steps.len()).sum()
    }

    /// Counts a partition that has entered the state.
    pub fn visit(&mut self, state: State) {
        let visits = &mut self.0.entry(state).or_default().visits;
        *visits = visits.saturating_add(1);
    }

    /// The counts of a single step.
    pub(crate) fn for_step(states: &BTreeSet<State>, step: &str, has_discovered: bool) -> Coverage {
        let tried = Tried { times: 1, discoveries: has_discovered.into() };
        let reached = Reached { visits: 0, steps: [(step.to_string(), tried)].into() };
        Coverage(states.iter().map(|state| (*state, reached.clone())).collect())
    }

    /// 1 for a step that is new in all these states. It falls with each time that the step led to
    /// no rare state, but slowly: a race needs several attempts.
    pub(crate) fn appeal(&self, states: &BTreeSet<State>, step: &str) -> f64 {
        let in_state = |state| {
            let tried = self.0.get(state).and_then(|reached| reached.steps.get(step));
            let Tried { times, discoveries } = tried.copied().unwrap_or_default();
            ((1.0 + discoveries as f64) / (1.0 + times as f64)).sqrt()
        };
        states.iter().map(in_state).sum::<f64>() / states.len().max(1) as f64
    }
}

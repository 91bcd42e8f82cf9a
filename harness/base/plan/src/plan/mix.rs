//! Random mixes: each time that a mix is due, it selects one of its faults and recipes at random,
//! or none.
//!
//! The selection depends only on the weights and on the random stream, not on earlier events of the
//! run.

use super::{PlannedFault, PlannedRecipe, Recurrence};
use model::random::Random;
use serde::Serialize;

/// The entries of a mix, and when it is due.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Mix {
    #[serde(flatten)]
    pub recurrence: Recurrence,
    /// The weight of selecting no entry.
    pub none: u32,
    #[serde(rename = "fault", skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<PlannedFault<Weight>>,
    #[serde(rename = "recipe", skip_serializing_if = "Vec::is_empty")]
    pub recipes: Vec<PlannedRecipe<Weight>>,
}

/// How often an entry is selected, relative to the others. With weight 0 it is never selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Weight {
    pub weight: u32,
}

/// What a mix selected.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Choice<'a> {
    Nothing,
    Fault(&'a PlannedFault<Weight>),
    /// An index into [`Mix::recipes`].
    Recipe(usize),
}

impl Mix {
    /// All possible choices with their weights.
    fn choices(&self) -> impl Iterator<Item = (u32, Choice<'_>)> {
        let faults = self.faults.iter().map(|fault| (fault.trigger.weight, Choice::Fault(fault)));
        let recipes = self.recipes.iter().enumerate();
        let recipes = recipes.map(|(at, recipe)| (recipe.trigger.weight, Choice::Recipe(at)));
        [(self.none, Choice::Nothing)].into_iter().chain(faults).chain(recipes)
    }

    /// Selects an entry. Takes exactly one value from the stream.
    pub fn draw(&self, stream: &mut Random) -> Choice<'_> {
        let all = self.choices().map(|(weight, _)| u64::from(weight)).sum();
        let mut left = stream.below(all);
        for (weight, drawn) in self.choices() {
            match left.checked_sub(weight.into()) {
                Some(less) => left = less,
                None => return drawn,
            }
        }
        unreachable!("a draw is below the sum of all weights")
    }
}

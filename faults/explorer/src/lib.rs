//! Chooses the faults of one round of an exploration from the observed state of the cluster.
//!
//! A round is a series of *episodes*. Each is a recipe that begins on a healthy cluster, gets its
//! steps while the nemesis carries it out, and ends with everything healed. The nemesis enforces
//! the plan's limits and the owner's consent, as for any recipe.
//!
//! Guarantees: no IO, no clock, and no randomness except from the seed. Only faults of the plan's
//! mixes are injected, and only in combinations that the settings promise to survive.

mod coverage;
mod envelope;
mod episode;
mod offsets;
mod pace;
mod repertoire;
mod round;
mod state;
mod strategy;
mod subject;
mod tracker;

pub use coverage::{Coverage, Novelty};
pub use offsets::{LeaderOffsets, OffsetReport};
pub use repertoire::repertoire;
pub use round::{Explored, Explorer};
pub use state::{Circumstance, Replication, State};
pub use subject::{Guidance, Subject};

/// The file in a round's directory with the plan that repeats its steps.
pub const STEPS_FILE: &str = "steps.toml";

#[cfg(test)]
mod tests;

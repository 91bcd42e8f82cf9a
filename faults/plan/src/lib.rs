//! Plans as data: plan files, recipes, the schedule of faults drawn from a seed, and the nemesis, which injects and heals the faults.
//!
//! Guarantees: no IO, no clock, no async and no randomness except from the seed, so that the same code drives real processes and the
//! simulation. The same plan and seed give the same schedule. Every injected fault is healed.
//!
//! Not guaranteed: that a fault took effect. The [`target`] must prove it; a fault without proof is recorded as not confirmed.

mod axis;
mod check;
pub mod client_fault;
pub mod clock_fault;
mod cut;
pub mod external;
pub mod fault;
pub mod files;
pub mod harm;
mod inventory;
pub mod link;
pub mod matrix;
mod mix;
pub mod nemesis;
pub mod operator;
pub mod parse;
pub mod plan;
pub mod problem;
mod profile;
mod quorum;
pub mod random;
mod raw;
pub mod recipe;
pub mod schedule;
pub mod shape;
pub mod shipped;
pub mod target;
pub mod text;
pub mod topic_fault;
pub mod units;
pub mod view;
pub mod voter_fault;

pub use fault::{Fault, FaultName, Needs};
pub use matrix::Cell;
pub use mix::Mix;
pub use nemesis::Nemesis;
pub use parse::{Loaded, load};
pub use plan::*;
pub use problem::{PlanError, Problem};
pub use recipe::{Recipe, Step, Wait};
pub use schedule::Schedule;
pub use target::{Action, Event, Expect, Member, Peer, Topology};
pub use units::{Bytes, DurationRange, Millis, Rate};

//! Plans as data: plan files, recipes, the catalogue of faults, and the schedule of faults that a
//! seed determines.
//!
//! Guarantees: no IO, no clock, no async and no randomness except from the seed, so that the same
//! plan drives real processes and the simulation. The same plan and seed give the same schedule.
//!
//! Modules, from the bottom up:
//! - [`fault`]: the catalogue of faults and their parameters, in [`units`].
//! - [`present`]: the settings of an application, which a plan can take over.
//! - [`plan`]: a valid plan, with its [`external`] cluster and its [`matrix`].
//! - [`parse`]: from text to a plan, or to its [`problem`]s; [`shipped`] has the built-in texts.
//! - [`schedule`]: when each fault is due, drawn from the seed.
//! - [`target`]: what the nemesis and a cluster exchange; [`harm`]: what its owner allows.

pub mod external;
pub mod fault;
pub mod harm;
pub mod matrix;
pub mod parse;
pub mod plan;
pub mod present;
pub mod print;
pub mod problem;
pub mod schedule;
pub mod shell;
pub mod shipped;
pub mod target;
pub mod units;

pub use fault::{Fault, FaultName, Needs};
pub use matrix::Cell;
pub use parse::{Loaded, Override, load, load_target, load_with};
pub use plan::mix::Mix;
pub use plan::recipe::{Recipe, Step, Wait};
pub use plan::*;
pub use problem::{PlanError, Problem};
pub use schedule::Schedule;
pub use target::{Action, Event, Expect, Member, Peer, Topology};
pub use units::{Bytes, DurationRange, Millis, Rate, Share};

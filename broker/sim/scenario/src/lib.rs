//! The input of a simulation: the cluster, the network and disk model, the clients and the faults.
//!
//! Guarantees: a scenario and this build decide a run; nothing else does. It is read and written as
//! TOML, so that a person can read, edit and replay a shrunk failure. Random choices during a run
//! (delays, which sectors survive) come from `seed`, with one stream for each subsystem, so that
//! removing a fault does not shift the choices of the others.
//!
//! - `schedule` has the [`Scenario`] and its parts; `check` validates one that a person wrote.
//! - [`properties`]: the configuration of each node.
//! - [`from_plan`] translates a plan, and [`to_plan`] a scenario.

mod check;
pub mod from_plan;
pub mod properties;
mod schedule;
pub mod to_plan;

pub use schedule::*;

//! Deterministic simulation of whole clusters of the bundled broker in one thread, with a seeded
//! network, disk and clocks.
//!
//! Guarantees: a [`scenario::Scenario`] decides everything; the same scenario gives the same trace,
//! byte for byte. Nodes run the code that `highwater run` starts, unchanged. The checker and the
//! judge of a real run give the verdict; in addition, invariants check the state inside the nodes.
//! Deliberately absent: real time, real IO, ambient randomness, threads, async, librdkafka.
//!
//! Each module uses only those before it:
//! - [`environment`]: network, disks, clocks and machines.
//! - [`recording`]: history, observations, trace and coverage; it feeds the [`invariants`].
//! - `simulation`: the event loop.
//! - `workload` starts, stops and checks the clients of [`sim_clients`].
//! - `faults` injects the faults of a schedule or of a plan.
//! - [`run`] executes one scenario from start to verdict.
//! - [`search`] draws scenarios from seeds, and shrinks those that fail.

pub mod environment;
mod faults;
pub mod recording;
pub mod run;
pub mod search;
mod simulation;
mod workload;

pub use simulation::{Failure, TimelineEvent};

//! Records what happens in a simulation.
//!
//! - For the verdict: the clients' `history` and `latest_records`, the `observer` of the metadata,
//!   and the `monitor`, which feeds the invariants.
//! - For faults that wait: the `events` in the steps of nodes.
//! - About the simulation itself: the hash of its `trace`, and its [`coverage`] of states.

pub mod coverage;
pub(crate) mod events;
pub(crate) mod history;
pub(crate) mod latest_records;
pub(crate) mod monitor;
pub(crate) mod observer;
pub(crate) mod trace;

//! Runs a program of the user as a workload, and records what it does with the records that it is
//! given (docs/decisions/0072-programs.md).
//!
//! [`start`] creates the `topics`, starts the `instances` under a `keeper` each, and shows in the
//! `baseline` that the program can be checked. From then on the `workload` feeds its `input`,
//! reads its `outputs` and watches its `traffic`. All of them write to the `history`.
//!
//! Guarantees: a record is in the history before the input gets it. Every process that the program
//! starts ends with the run, also if highwater is killed. The environment is never stored.
#![allow(clippy::disallowed_methods, reason = "it runs real processes and threads")]

mod baseline;
mod history;
mod ids;
mod input;
mod instances;
mod keeper;
mod log;
mod outputs;
mod placeholders;
mod topics;
mod traffic;
mod workload;

pub use keeper::keep;
pub use workload::{Running, Setup, start};

/// Of highwater's own clients of the program's topics.
const CLIENT_ID: &str = "highwater-program";

//! One run, from a plan to its reports. Begin with `run.rs` and `life_cycle.rs`, which call the
//! `stages` in their order.
//!
//! Guarantees: faults are healed and processes are stopped however the run ends. Every step is
//! saved before the next one begins, so that an error in a later step does not lose the history.
#![allow(clippy::disallowed_methods, reason = "a run has real threads and reads real clocks")]

pub mod cost;
pub mod driver;
pub mod environment;
pub mod gate;
mod life_cycle;
mod lockstep;
mod mirrored;
mod observe;
pub mod processors;
mod recorder;
pub mod rehearsal;
mod request;
mod reused;
mod run;
mod stages;
mod stepper;
mod testbed;
mod variant;
pub mod watch;

pub use request::{Finished, Request, Stop};
pub use reused::ReusedCluster;
pub use run::{fetch, run, run_paired, watch};
pub use stages::report::write_reports;
pub use variant::in_parallel;

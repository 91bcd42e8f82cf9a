//! Writes the mirror history, and carries out the failover drill.
//!
//! It sees a mirror only through topics, group offsets and ACLs, so it does not matter who runs the
//! mirror. It records and waits, but never judges: that is the task of `mirror_checker`.
//!
//! Guarantees: everything that it creates, changes or deletes has the number of a run in its name.
//! It harms no node: the caller loses and restores a cluster. Begin with [`MirrorWatch`].
#![allow(clippy::disallowed_methods, reason = "clients run on real threads, with real timeouts")]

mod catalogue;
mod catch_up;
mod checkpoint;
mod cleanup;
mod create;
mod describe;
mod drill;
mod final_reads;
mod follower;
mod groups;
mod observed;
mod producer;
mod readiness;
mod recorder;
mod setup;
mod sites;
mod watch;

pub use drill::Drill;
pub use mirror_checker::history::{Claims, Departure};
pub use setup::{DrillSetup, Naming, Setup, SiteSetup, Timing};
pub use watch::{Disturbance, MirrorWatch};

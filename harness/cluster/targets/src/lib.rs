//! The clusters that a run tests, behind the trait [`Cluster`]: [`local`] processes with their
//! [`software`], or an [`external`] cluster that is running already.
//!
//! [`Found`] creates the cluster of a plan, and [`startup`] makes it ready for the load.
//! [`mirror`] runs MirrorMaker 2 between two clusters.
#![allow(clippy::disallowed_methods, reason = "it runs real processes and reads real clocks")]

mod admin_client;
pub mod application;
mod cluster;
pub mod connection;
pub mod external;
mod found;
pub mod local;
mod log_admin;
pub mod mirror;
mod properties_file;
pub mod reuse;
pub mod software;
pub mod startup;
pub mod tiering;
pub mod topics;

pub use cluster::{Cluster, ExcludedNodes, RequestedSettings};
pub use found::{Found, Prepared, Setup};
pub use log_admin::LogAdminClient;

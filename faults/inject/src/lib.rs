//! Injects the nemesis' faults into local processes, their data, networks, clocks and clients, and into the cluster; confirms and heals
//! them.
//!
//! Guarantees: what has to be undone after a crash of highwater is on disk before it is done ([`undo`]). A process is identified by its pid
//! *and* start time, so that a reused pid is never signalled. Evidence is what a probe measured, not what was requested.
//!
//! Not guaranteed: that a node is ready when it was started (the observer reports that); that anything survives a reboot.

#![allow(clippy::disallowed_methods, reason = "this crate waits for real processes")]

pub mod clients;
pub mod cluster_admin;
pub mod cluster_probe;
#[cfg(target_os = "linux")]
pub mod fuse;
#[cfg(not(target_os = "linux"))]
#[path = "fuse_unsupported.rs"]
pub mod fuse;
pub mod group;
mod hook;
mod injector;
pub mod links;
mod mechanism;
pub mod net;
pub mod node_clocks;
mod nodes;
mod open_files;
pub mod power;
mod probe;
pub mod process;
pub mod quorum_admin;
pub mod secret;
pub mod topic_admin;
pub mod undo;

pub use clients::Clients;
pub use cluster_admin::ClusterAdmin;
pub use fuse::Fuse;
pub use group::Group;
pub use hook::{Access, ClusterFacts, HookTarget, HostAddresses, is_unreachable};
pub use injector::Injector;
pub use links::Proxies;
pub use mechanism::{PermanentChange, log_dirs};
pub use net::NetworkNamespaces;
pub use node_clocks::NodeClocks;
pub use nodes::Nodes;
pub use power::Disk;
pub use process::Process;
pub use proxy::{Network, Route, UsedBy};
pub use quorum_admin::QuorumAdmin;
pub use topic_admin::TopicAdmin;
pub use undo::UndoLog;

//! Injects the nemesis' faults into local processes, their data, networks, clocks and clients, and
//! into the cluster; confirms and heals them.
//!
//! Guarantees: what has to be undone after a crash of highwater is on disk before it is done
//! ([`undo`]). A process is identified by its pid *and* start time, so that a reused pid is never
//! signalled. Evidence is what a probe measured, not what was requested.
//!
//! Not guaranteed: that a node is ready when it was started (the observer reports that); that
//! anything survives a reboot.
//!
//! Modules, from the top down:
//! - `injector`: gives each action of the nemesis to a `mechanism`, which injects, probes and heals
//!   one kind of faults.
//! - [`nodes`]: the traits through which mechanisms reach the cluster and the clients.
//! - [`undo`]: the records of what must be undone after a crash.
//! - [`machine`] and [`process`]: networks, disks, limits and signals of local nodes; `hook`:
//!   commands for nodes on other machines.

#![allow(clippy::disallowed_methods, reason = "this crate waits for real processes")]

mod hook;
mod injector;
pub mod machine;
mod mechanism;
pub mod nodes;
mod probe;
pub mod process;
pub mod undo;

pub use hook::{
    Access, ClusterFacts, HookTarget, HostAddresses, IDENTITY_SCRIPT, Pod, PodList, is_unreachable,
    secret,
};
pub use injector::Injector;
pub use machine::control_group::ControlGroup;
pub use machine::disk::Disk;
pub use machine::fuse::Fuse;
pub use machine::net::NetworkNamespaces;
pub use machine::object_store::ObjectStore;
pub use machine::proxies::Proxies;
pub use mechanism::{PermanentChange, log_dirs};
pub use nodes::Nodes;
pub use nodes::clients::Clients;
pub use nodes::clocks::NodeClocks;
pub use nodes::cluster_admin::ClusterAdmin;
pub use nodes::quorum_admin::QuorumAdmin;
pub use nodes::topic_admin::TopicAdmin;
pub use process::Process;
pub use proxy::{Network, Route, UsedBy};
pub use undo::UndoLog;

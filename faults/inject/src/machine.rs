//! What this machine provides for each local node, so that a fault affects only that node: a
//! network, proxies, a disk, a FUSE file system and a control group. The nodes share an object
//! store.

pub mod control_group;
pub mod disk;
#[cfg(not(target_os = "linux"))]
#[path = "machine/fuse_unsupported.rs"]
pub mod fuse;
#[cfg(target_os = "linux")]
pub mod fuse;
pub mod namespace;
pub mod net;
pub mod object_store;
pub mod open_files;
pub mod program;
pub(crate) mod proxies;
pub mod redirect;

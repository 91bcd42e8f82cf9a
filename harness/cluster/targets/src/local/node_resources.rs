//! Creates a node's own disk and control group, if the plan's faults need them.

use anyhow::{Context, Result};
use inject::machine::control_group::Hierarchy;
use inject::{ControlGroup, Disk, UndoLog};
use std::fs;
use std::path::Path;

/// Maximum size of a node's disk. Its image is sparse.
const DISK_BYTES: u64 = 8 << 30;

/// Creates a file system for the data of the node with this directory.
pub(super) fn create_disk(dir: &Path, data: &Path) -> Result<Disk> {
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    Disk::make(&dir.join("disk.img"), data, DISK_BYTES)
        .with_context(|| format!("cannot create a disk image in {}", dir.display()))
}

/// Creates a control group. Its undo records are written first.
pub(crate) fn create_control_group(name: &str, undo: &UndoLog) -> Result<ControlGroup> {
    let made = || {
        let hierarchy = Hierarchy::find()?;
        let name = format!("highwater-{name}");
        for directory in hierarchy.directories(&name) {
            undo.creating(&directory)?;
        }
        ControlGroup::make(hierarchy, &name)
    };
    made().with_context(|| format!("cannot create a control group for {name}"))
}

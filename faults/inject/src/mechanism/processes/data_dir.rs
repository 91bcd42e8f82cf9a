//! Deletes the data of a node.
//!
//! Only a directory with a broker's `meta.properties` is touched. That file is deleted last, so
//! that a failed deletion can be repeated.

use super::file_damage::log_dirs;
use model::evidence;
use model::evidence::{Count, EvidenceItem};
use std::io;
use std::path::Path;

/// Deletes every file in a node's data directory, and returns how much that was.
pub fn delete_data(directory: &Path) -> io::Result<EvidenceItem> {
    let metadata = directory.symlink_metadata()?;
    let first_logs = log_dirs(directory).swap_remove(0);
    let marker = first_logs.join("meta.properties");
    // Every log directory of a broker has this file. Without it, the directory may belong to
    // something else.
    if !metadata.is_dir() || !marker.is_file() {
        let message = format!("{} is not a broker's data directory", directory.display());
        return Err(io::Error::other(message));
    }
    let (mut files, mut bytes) = (0, 0);
    for parent in [directory, &first_logs] {
        for entry in std::fs::read_dir(parent)? {
            let path = entry?.path();
            if !marker.starts_with(&path) {
                delete(&path, &mut files, &mut bytes)?;
            }
        }
    }
    delete(&marker, &mut files, &mut bytes)?;
    Ok(evidence!(
        "data_deleted",
        "{files} with {bytes} bytes deleted",
        files = Count(files, "file"),
        bytes = bytes,
    ))
}

fn delete(path: &Path, files: &mut u64, bytes: &mut u64) -> io::Result<()> {
    let metadata = path.symlink_metadata()?;
    if metadata.is_dir() {
        for entry in std::fs::read_dir(path)? {
            delete(&entry?.path(), files, bytes)?;
        }
        return std::fs::remove_dir(path);
    }
    *files += 1;
    *bytes += metadata.len();
    std::fs::remove_file(path)
}

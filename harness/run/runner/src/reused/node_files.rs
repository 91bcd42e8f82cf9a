//! The directory of a reused cluster, from which each run gets its part of the nodes' files.

use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom};
use std::path::Path;
use store::RunDir;

const LOG: &str = "broker.log";
const PROPERTIES: &str = "server.properties";

pub struct NodeFiles {
    directory: RunDir,
    /// By node, the length of the part of its log that runs have got.
    copied_bytes: BTreeMap<String, u64>,
}

impl NodeFiles {
    pub fn new(directory: RunDir, nodes: Vec<String>) -> NodeFiles {
        NodeFiles { directory, copied_bytes: nodes.into_iter().map(|node| (node, 0)).collect() }
    }

    /// Gives the run each node's properties, and what it has logged since the last call.
    pub fn copy_new_lines(&mut self, run: &RunDir) -> Result<()> {
        for (node, copied) in &mut self.copied_bytes {
            let to = run.node_dir(node);
            *copied += copy(&self.directory.node_dir(node), *copied, &to)
                .with_context(|| format!("cannot write in {}; is the disk full?", to.display()))?;
        }
        Ok(())
    }

    /// Gives the run the data of the stopped nodes, and their whole logs if it was not the first.
    pub fn move_to(&self, run: &RunDir, has_earlier_runs: bool) -> Result<()> {
        let renames: &[(&str, &str)] = match has_earlier_runs {
            true => &[(LOG, "all-runs.log"), ("data", "data")],
            false => &[("data", "data")],
        };
        for node in self.copied_bytes.keys() {
            for (name, new_name) in renames {
                let from = self.directory.node_dir(node).join(name);
                if from.exists() {
                    fs::rename(&from, run.node_dir(node).join(new_name))
                        .with_context(|| format!("cannot move {} to its run", from.display()))?;
                }
            }
        }
        Ok(())
    }

    /// Deletes the directory. Errors are ignored: what remains only takes space.
    pub fn delete(self) {
        let path = self.directory.path();
        let _ = fs::remove_dir_all(path);
        let _ = fs::remove_file(path.with_file_name("latest"));
        let _ = path.parent().map(fs::remove_dir);
    }
}

/// Copies a node's properties, and appends its log from `position` on. Returns the appended bytes.
fn copy(from: &Path, position: u64, to: &Path) -> io::Result<u64> {
    fs::create_dir_all(to)?;
    fs::copy(from.join(PROPERTIES), to.join(PROPERTIES))?;
    // A node that was never started has no log.
    let Ok(mut log) = File::open(from.join(LOG)) else { return Ok(0) };
    log.seek(SeekFrom::Start(position))?;
    io::copy(&mut log, &mut File::options().create(true).append(true).open(to.join(LOG))?)
}

//! The broker that is part of this binary.

use super::{Membership, Software, UnformattedNode};
use crate::software::LISTENER;
use anyhow::{Context, Result};
use console::Refused;
use log::checkpoint::{META_PROPERTIES_FILE, MetaProperties, format_meta_properties};
use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The broker of a highwater binary as the software of local nodes.
pub struct Bundled {
    binary: PathBuf,
    name: String,
    defects: Vec<String>,
    seed: u64,
}

impl Bundled {
    /// The broker of this binary, with these seeded defects. Each node's seed derives from `seed`.
    ///
    /// # Errors
    /// The path of this program is unknown.
    pub fn new(defects: Vec<String>, seed: u64) -> Result<Bundled> {
        let binary = std::env::current_exe().context("cannot find the path of this program")?;
        Ok(Bundled { binary, name: "bundled".to_string(), defects, seed })
    }

    /// The broker of another highwater binary, which reports its version.
    pub(crate) fn with_binary(binary: &str) -> Result<Bundled> {
        let refused = |why: String| Refused::could_not_run(format!("{binary}: {why}"));
        let binary =
            Path::new(binary).canonicalize().map_err(|error| refused(error.to_string()))?;
        let output = Command::new(&binary).arg("--version").output();
        let output = output.map_err(|error| refused(error.to_string()))?;
        let version = String::from_utf8_lossy(&output.stdout).trim().to_string();
        if !output.status.success() || !version.starts_with("highwater ") {
            return Err(refused("it is not a highwater binary (see its `--version`)".into()).into());
        }
        Ok(Bundled { binary, name: version, defects: Vec::new(), seed: 0 })
    }
}

impl Software for Bundled {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn versions(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn defaults(&self, _brokers: u32) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    fn node_properties(
        &self,
        node_id: i32,
        cluster_id: &str,
        metrics: SocketAddr,
    ) -> Vec<(&'static str, String)> {
        let mut own = vec![
            ("highwater.metrics.listener", metrics.to_string()),
            ("highwater.cluster.id", cluster_id.to_string()),
            ("highwater.seed", (self.seed ^ node_id as u64).to_string()),
        ];
        if !self.defects.is_empty() {
            own.push(("highwater.defects", self.defects.join(",")));
        }
        own
    }

    fn command(&self, config: &Path, _metrics: SocketAddr) -> Command {
        let mut command = Command::new(&self.binary);
        command.arg("broker").arg("--config").arg(config);
        command
    }

    fn missing_metrics(&self) -> Option<String> {
        None
    }

    fn command_marker(&self, config: &Path) -> String {
        format!("broker --config {}", config.display())
    }

    fn format(&self, nodes: &[UnformattedNode<'_>], cluster_id: &str) -> Result<()> {
        // The broker formats an empty directory itself, except those of the first voters if its
        // configuration does not contain them.
        for node in nodes {
            if let Membership::Voter(initial) = node.membership {
                let directory = &node.log_dirs[0];
                format_voter(directory, node.node_id, initial, cluster_id)
                    .with_context(|| format!("cannot format {}", directory.display()))?;
            }
        }
        Ok(())
    }

    fn format_directory(
        &self,
        _data: &Path,
        _node_id: i32,
        _cluster_id: &str,
    ) -> std::io::Result<()> {
        Ok(())
    }

    fn has_internal_listener(&self) -> bool {
        false
    }

    fn advertises_controllers(&self) -> bool {
        true
    }

    fn client_id(&self) -> fn(i32) -> String {
        |id| format!("highwater-{id}")
    }

    fn broker_of_client_id(&self) -> fn(&str) -> Option<i32> {
        |name| name.strip_prefix("highwater-")?.parse().ok()
    }

    fn clock_argument(&self) -> Option<&'static str> {
        Some("--clock")
    }

    fn shuts_down_gracefully(&self) -> bool {
        true
    }
}

/// Writes what `kafka-storage format --initial-controllers` writes, without starting a JVM.
fn format_voter(directory: &Path, node_id: i32, initial: &str, cluster_id: &str) -> Result<()> {
    let voters: Option<Vec<raft::Voter>> = initial.split(',').map(parse_voter).collect();
    let voters = voters.with_context(|| format!("invalid voters: {initial}"))?;
    let own = voters.iter().find(|voter| voter.id == node_id).context("it is not a voter")?;
    let directory_id = own.directory_id;
    let cluster_id = cluster_id.to_owned();
    let identity = MetaProperties { cluster_id, node_id, directory_id };
    let voters = raft::VoterSet::new(voters).map_err(anyhow::Error::msg)?;
    let metadata = directory.join(raft::DIR);
    fs::create_dir_all(&metadata)?;
    let snapshot = metadata.join(raft::snapshot::BOOTSTRAP.file_name());
    fs::write(snapshot, raft::snapshot::bootstrap(voters, LISTENER))?;
    let offsets = directory.join(raft::OFFSETS_FILE);
    fs::write(offsets, raft::StoredOffsets::default().format())?;
    fs::write(directory.join(META_PROPERTIES_FILE), format_meta_properties(&identity))?;
    Ok(())
}

/// Parses `id@host:port:directory-id`.
fn parse_voter(text: &str) -> Option<raft::Voter> {
    let (id, address) = text.split_once('@')?;
    let (address, directory_id) = address.rsplit_once(':')?;
    let (host, port) = address.rsplit_once(':')?;
    Some(raft::Voter {
        id: id.parse().ok()?,
        directory_id: log::checkpoint::parse_uuid(directory_id)?,
        host: host.to_owned(),
        port: port.parse().ok()?,
    })
}

//! The cluster of a run with its undo records, from its creation to its removal.

use crate::gate::Gate;
use crate::request::Request;
use anyhow::{Context, Result};
use console::note;
use inject::UndoLog;
use plan::{Plan, TargetKind};
use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;
use store::{RunDir, Store};
use targets::{Cluster, Found, Prepared, Setup};

/// Time for a controlled shutdown at the end of a run.
const STOP_GRACE: Duration = Duration::from_secs(10);

pub struct Testbed {
    pub cluster: Box<dyn Cluster>,
    /// Whether the cluster was running before the run.
    pub is_external: bool,
    /// Only an external cluster has a gate.
    pub gate: Option<Gate>,
    pub is_stopped: bool,
    /// The name of the cluster's software, such as `Apache Kafka 4.3.1`.
    pub software: String,
    pub versions: BTreeMap<String, String>,
    pub undo: UndoLog,
    /// The store with the undo records.
    pub store: Store,
    /// The run directory with the directories of local nodes.
    directory: RunDir,
}

impl Testbed {
    /// Prepares the cluster, but does not start it. `plans` has each plan with its run id.
    pub fn create(
        found: Found,
        request: &mut Request<'_>,
        plans: &[(u64, Plan)],
        directory: RunDir,
        started_wall_ms: i64,
    ) -> Result<Testbed> {
        let (store, undo) = (request.store.clone(), create_undo(request.store)?);
        let gate = Gate::for_run(&found, request);
        let Prepared { cluster, software, versions } = found.prepare(Setup {
            plans,
            seed: request.seed,
            started_wall_ms,
            keeps_topics: request.keep_data,
            namespaces: request.namespaces.take(),
            nodes: directory.file("nodes"),
            undo: undo.clone(),
        })?;
        let is_external = request.plan.target.kind == TargetKind::External;
        Ok(Testbed {
            cluster,
            is_external,
            gate,
            is_stopped: false,
            software,
            versions,
            undo,
            store,
            directory,
        })
    }

    pub fn stop_nodes(&mut self) {
        self.cluster.stop(STOP_GRACE);
        self.is_stopped = true;
    }

    /// Removes the cluster and the undo records.
    pub fn remove(mut self, keeps_data: bool) -> Removal {
        self.cluster.remove(keeps_data);
        if !keeps_data {
            delete_data(&self.directory, &self.cluster.names());
        }
        Removal {
            gates: Vec::from_iter(self.gate),
            left_behind: self.cluster.left_behind(),
            error: finish_undo(self.undo).err(),
        }
    }
}

/// What remains after the removal of clusters.
#[derive(Default)]
pub struct Removal {
    /// The gates of the external clusters, which may be in quarantine now.
    pub gates: Vec<Gate>,
    /// What could not be removed from the clusters, and why.
    pub left_behind: Vec<String>,
    /// Why the undo records could not be removed.
    pub error: Option<anyhow::Error>,
}

impl Removal {
    pub fn and(mut self, other: Removal) -> Removal {
        self.gates.extend(other.gates);
        self.left_behind.extend(other.left_behind);
        Removal { error: self.error.or(other.error), ..self }
    }

    pub fn into_result(self) -> Result<()> {
        self.error.map_or(Ok(()), Err)
    }
}

fn create_undo(store: &Store) -> Result<UndoLog> {
    UndoLog::create(&store.undo_dir()).with_context(|| {
        format!(
            "cannot write undo records in {}; without them a killed run could not be cleaned up",
            store.undo_dir().display()
        )
    })
}

/// Removes the undo records, except those of faults that could not be healed.
fn finish_undo(undo: UndoLog) -> Result<()> {
    let nodes = undo.finish().context("cannot remove the undo records")?;
    if !nodes.is_empty() {
        let nodes = nodes.into_iter().collect::<Vec<_>>().join(", ");
        note!("a fault may still be in effect on {nodes}; `highwater doctor --clean` heals it");
    }
    Ok(())
}

/// Deletes the nodes' data. What cannot be deleted only takes space.
fn delete_data(run: &RunDir, nodes: &[String]) {
    // A gigabyte takes the kernel about a second.
    std::thread::scope(|scope| {
        for node in nodes {
            let data = run.node_dir(node).join("data");
            scope.spawn(|| drop(fs::remove_dir_all(data)));
        }
    });
}

//! What a run needs of any cluster.

use crate::admin_client::AdminClient;
use admin::{Bootstrap, NewTopic};
use anyhow::Result;
use inject::{Clients, Nodes};
use model::fault::FaultRecord;
use plan::target::Topology;
use running_time::Clock;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// What a run needs of a cluster. Faults reach the nodes through [`Nodes`].
///
/// The defaults are those of a cluster whose processes highwater does not see.
pub trait Cluster: Nodes + Send {
    /// Makes the cluster ready for the first request. It may not serve yet.
    ///
    /// # Errors
    /// A node cannot be started, or the run must not begin on this cluster. The error says why.
    fn make_ready(&mut self, interrupted: &dyn Fn() -> bool) -> Result<()>;

    /// Every broker that belongs to the cluster now.
    fn bootstrap(&self) -> Bootstrap;

    /// The brokers, controllers and spares now. A replacement of a broker changes them.
    fn topology(&self) -> Topology;

    /// The ids of all brokers by name, including those that do not belong to the cluster now. They
    /// do not change during a run.
    fn brokers(&self) -> BTreeMap<String, i32>;

    /// The names of all nodes, including spares.
    fn names(&self) -> Vec<String>;

    /// Enables faults on this topic, and on the voters of a dynamic quorum.
    fn enable_admin_faults(&mut self, topic: NewTopic);

    /// Reports every disturbance as an event, and lets none end the run. A watch calls this instead
    /// of [`Cluster::enable_admin_faults`].
    fn only_observe(&mut self) {}

    /// The events that have begun, changed or ended since the last call, with ids from 1. An event
    /// is something that another program or person does to the cluster.
    fn take_events(&mut self, _clock: Clock) -> Vec<FaultRecord> {
        Vec::new()
    }

    /// Enables faults on these clients.
    fn set_clients(&mut self, clients: Box<dyn Clients>);

    /// The admin client for faults on the run's topic.
    fn admin_client(&mut self) -> Option<&mut AdminClient>;

    /// The address of each node's `GET /metrics`.
    ///
    /// # Errors
    /// Why there are no metrics, and how to get them.
    fn metrics(&self) -> Result<Vec<(String, SocketAddr)>, String>;

    /// The nodes that are not asked for metrics, updated as nodes are replaced.
    fn excluded(&self) -> ExcludedNodes {
        ExcludedNodes::default()
    }

    /// Nodes whose process has exited since the last call, with the exit status.
    fn take_exited(&mut self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Why the run must end now, if the faults harm others too much.
    fn must_end(&self) -> Option<String> {
        None
    }

    /// The outage of another topic that has lasted longer than the plan allows.
    fn harm_to_others(&self) -> Option<String> {
        None
    }

    /// A broker or voter without a fault that does not respond or replicate. No fault begins then.
    fn unresponsive_node(&self) -> Option<String> {
        None
    }

    /// Why the quorum is not known to be complete now, although no fault is in effect.
    fn missing_voter(&self) -> Option<String> {
        None
    }

    /// Announces that a fault may last so long, because it waits for a failover.
    fn expect_faults_of(&mut self, _length: Duration) {}

    /// Brokers without a known process that have stopped responding between faults, since the last
    /// call.
    fn take_failed(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// What has not recovered from the faults, apart from the run's topics. The next fault waits
    /// for it.
    fn unrecovered_others(&self) -> Option<String> {
        None
    }

    /// The replicas of the other topics, if there is newer information than at the last call.
    fn take_placements(&mut self) -> Option<Vec<plan::harm::Placement>> {
        None
    }

    /// A [`plan::Event::Refuted`] for each fault that has had an unexpected effect since the last
    /// call.
    fn take_refuted(&mut self) -> Vec<plan::Event> {
        Vec::new()
    }

    /// Whether the node is known to have no process.
    fn is_down(&self, _node: &str) -> bool {
        false
    }

    /// The node's log since its last start; of a long one only the end.
    fn log_since_start(&self, _node: &str) -> String {
        String::new()
    }

    /// Ids of the brokers that stamp records to report their time; empty without clock faults.
    fn stamping_brokers(&self) -> Vec<i32> {
        Vec::new()
    }

    /// The settings that each broker should have.
    fn requested_settings(&self) -> Vec<RequestedSettings>;

    /// The data directory of a node whose process has ended; `None`: it is on another machine, or
    /// in use.
    fn stopped_data_dir(&self, _node: &str) -> Option<PathBuf> {
        None
    }

    /// Ends what the run has started, within about `grace`.
    fn stop(&mut self, grace: Duration);

    /// Removes what the run has created. With `keep`, the nodes' data stays in the run directory.
    fn remove(&mut self, keep: bool);

    /// What [`Cluster::remove`] could not remove, and why.
    fn left_behind(&self) -> Vec<String> {
        Vec::new()
    }
}

/// The settings that a broker should have.
pub struct RequestedSettings {
    pub node: String,
    pub id: i32,
    /// Settings from the defaults, the profile and the plan.
    pub settings: BTreeMap<String, String>,
    /// Names of the settings with the node's identity and addresses.
    pub own: BTreeSet<String>,
}

/// Nodes that do not belong to the cluster, and are not asked for metrics.
#[derive(Clone, Debug, Default)]
pub struct ExcludedNodes(Arc<Mutex<BTreeSet<String>>>);

impl ExcludedNodes {
    /// Stops the requests for this node's metrics, in all clones.
    pub fn exclude(&self, node: &str) {
        self.nodes().insert(node.to_string());
    }

    /// Undoes [`Self::exclude`], for a spare that joins the cluster.
    pub fn include(&self, node: &str) {
        self.nodes().remove(node);
    }

    /// Whether the node is excluded now.
    pub fn contains(&self, node: &str) -> bool {
        self.nodes().contains(node)
    }

    fn nodes(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

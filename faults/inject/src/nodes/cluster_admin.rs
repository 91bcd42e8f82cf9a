//! The whole cluster, as the replacement of a broker needs it.

use model::admin::ReplicaAssignment;
use std::io;

/// A broker as the controller lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegisteredBroker {
    pub id: i32,
    pub fenced: bool,
}

/// No call waits for long. The controller has accepted a change without an error, but not every
/// broker may know of it yet.
pub trait ClusterAdmin {
    /// The id of a node, whether it is a member of the cluster or not.
    fn node_id(&self, node: &str) -> Option<i32>;

    /// All brokers that the controller lists, including fenced ones.
    ///
    /// # Errors
    /// The request fails.
    fn registered_brokers(&mut self) -> io::Result<Vec<RegisteredBroker>>;

    /// The replicas of all topics, including internal ones, according to this broker.
    ///
    /// # Errors
    /// The broker is not running, or the request fails.
    fn assignments(&mut self, broker: i32) -> io::Result<Vec<ReplicaAssignment>>;

    /// The partitions that are being reassigned.
    ///
    /// # Errors
    /// The request fails.
    fn reassignments(&mut self) -> io::Result<Vec<(String, u32)>>;

    /// Requests these assignments. A partition that has its replicas already is not an error.
    ///
    /// # Errors
    /// The controller refuses an assignment, or does not respond.
    fn reassign_replicas(&mut self, assignments: &[ReplicaAssignment]) -> io::Result<()>;

    /// Unregisters a broker. An unknown broker is not an error.
    ///
    /// # Errors
    /// The controller refuses the request, or does not respond.
    fn unregister(&mut self, broker: i32) -> io::Result<()>;
}

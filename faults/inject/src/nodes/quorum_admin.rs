//! The metadata quorum, as faults on its voters need it.

use model::admin::{QuorumReplica, QuorumReplicas};
use std::io;

/// No call waits for long. A change without an error is committed. After an error, or without a
/// response, it may still be made.
pub trait QuorumAdmin {
    /// The id of a controller; `None`: there is none with this name.
    fn controller_id(&self, node: &str) -> Option<i32>;

    /// The voters and observers, as the quorum leader reports them.
    ///
    /// # Errors
    /// The request fails, for example because the quorum has no leader.
    fn quorum(&mut self) -> io::Result<QuorumReplicas>;

    /// Makes an observer a voter.
    ///
    /// # Errors
    /// The controller's address is unknown, or the quorum leader refuses or does not respond.
    fn add_voter(&mut self, voter: QuorumReplica) -> io::Result<()>;

    /// Makes a voter an observer.
    ///
    /// # Errors
    /// The quorum leader refuses the change, or does not respond.
    fn remove_voter(&mut self, voter: QuorumReplica) -> io::Result<()>;
}

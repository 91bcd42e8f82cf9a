//! The nodes' wall clocks, as faults on clocks need them.

use clock::Table;
use std::io;

/// A timestamp of a node, and the machine's time when it was requested and when the response
/// arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockReading {
    pub node_ms: i64,
    /// Nanoseconds since the epoch, as [`clock::true_ns`].
    pub requested_ns: i64,
    pub received_ns: i64,
}

/// No call waits for a node.
pub trait NodeClocks {
    /// Sets the node's wall clock to the machine's plus the shifts of this table. This also applies
    /// to processes that start later.
    ///
    /// # Errors
    /// The node is unknown, or its clock file cannot be written.
    fn set(&mut self, node: &str, table: &Table) -> io::Result<()>;

    /// The node's response to a request sent at `since_ns` or later; `None`: none yet. Sends a
    /// request if none is pending.
    ///
    /// # Errors
    /// The node is unknown, or the latest request failed and there is no such response.
    fn read(&mut self, node: &str, since_ns: i64) -> Result<Option<ClockReading>, String>;
}

//! A watch is a run in which highwater injects nothing, and observed events take the place of
//! faults. It ends with its command, after `time.run`, or at the first signal.
//!
//! Guarantee: neither the command nor a process that it has started gets a signal from highwater.

mod exporter;
mod interim;

pub use exporter::Exporter;
pub(crate) use interim::InterimReport;

use std::sync::OnceLock;

/// What a watch needs in addition to its [`Request`](crate::Request).
#[derive(Default)]
pub struct Watch {
    /// The program and its arguments, which start after the baseline. May be empty.
    pub command: Vec<String>,
    pub exporter: Option<Exporter>,
    /// Set by the run: why the command did not succeed.
    pub failure: OnceLock<String>,
}

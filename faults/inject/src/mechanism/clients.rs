//! The mechanisms of faults on the run's clients, and of connections like theirs.

pub(crate) mod connection_storms;
pub(crate) mod consumer_stalls;
#[cfg(test)]
mod fake;
pub(crate) mod fencing;
pub(crate) mod interruptions;
pub(crate) mod producer_sessions;

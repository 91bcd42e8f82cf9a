//! The search for failures: [`swarm`] draws scenarios, [`tally`] aggregates their outcomes, and
//! [`shrink`] reduces a scenario that failed.

pub mod shrink;
pub mod swarm;
pub mod tally;

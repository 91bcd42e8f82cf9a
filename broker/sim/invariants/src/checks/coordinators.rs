//! Invariants of the coordinators of groups, transactions and share groups.

pub mod coordinator_replayed;
pub mod share_start_monotonic;
pub mod transaction_states;

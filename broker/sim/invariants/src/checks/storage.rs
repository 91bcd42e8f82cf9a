//! Invariants of one log: its offsets, recovery, retention and compaction.

pub mod compaction_bound;
pub mod last_stable_bound;
pub mod log_start_bound;
pub mod log_start_monotonic;
pub mod no_duplicates;
pub mod open_transactions;
pub mod recovered_prefix;
pub mod retention_obeyed;
pub mod tables_match;
pub mod time_search;

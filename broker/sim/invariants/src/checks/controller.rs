//! Invariants of the controller's decisions, and of the metadata that records them.

pub mod broker_epochs;
pub mod clean_election;
pub mod elr_disjoint;
pub mod epochs_monotonic;
pub mod fenced_out;
pub mod images_equal;
pub mod isr_in_replicas;
pub mod leader_in_isr;
pub mod one_leader;
pub mod producer_ids;
pub mod silent_brokers_fenced;

//! Explains lost records: which leader acknowledged them, in which leader epoch and with which ISR,
//! and what removed each copy.
//!
//! The input is decoded from the files of stopped nodes: the metadata log ([`MetadataHistory`]),
//! the replicas' batches and leader epochs ([`ReplicaLog`]), and the lines that nodes wrote to
//! their logs ([`NodeEvent`]). The formats are Kafka's, so this works for the bundled broker and
//! for Apache Kafka. Every input may be missing: a loss timeline then contains less. This crate
//! does no IO. Memory grows with the number of producers, leader changes and ISR changes, and not
//! with the length of the logs.

mod loss_timeline;
mod metadata;
mod node_log;
mod replica;
mod run_time;
#[cfg(test)]
mod tests;

pub use loss_timeline::{Evidence, loss_timelines};
pub use metadata::{MetadataHistory, PartitionChange, with_observations};
pub use node_log::{NodeEvent, NodeEventKind, parse_line, wall_ms};
pub use replica::ReplicaLog;
pub use run_time::RunTime;

//! A proxy in front of each node's listeners that cuts links, and injects faults into connections and Kafka requests.
//!
//! ```text
//!   client ──► proxy of n1 ──► n1          one thread for each listener,
//!   broker ──► proxy of n1 ──► n1          one connection to the broker for each that was accepted
//! ```
//!
//! Guarantees: without a rule, every byte of any protocol arrives unchanged and in order. A rule affects only the links that it names, and
//! nothing after it is removed. Rules can be combined and removed in any order, and each counts what it affected ([`Tally`]). Random
//! choices come from the rule's seed.
//!
//! Not guaranteed: that the proxy is invisible. A connection to a node that is starting is accepted and then reset, while the node's own
//! port would refuse it. Rules on requests have no effect on encrypted connections.

#![allow(
    clippy::disallowed_methods,
    reason = "this crate uses threads, sockets and the real clock"
)]

mod connection;
mod draws;
mod frames;
mod links;
mod listener;
mod metadata;
mod network;
pub mod probe;
mod protocol;
mod proxy;
mod refusal;
mod rule;
mod send_queue;
mod sockets;
mod worker;

pub use links::OpenedBy;
pub use metadata::Snapshot;
pub use network::{Network, on_a_thread};
pub use proxy::{BrokerByClientId, Proxy, Route, UsedBy};
pub use refusal::refusable;
pub use rule::{CutConnections, Distribution, Effect, End, Links, Rule, Tally, TrafficDirection};

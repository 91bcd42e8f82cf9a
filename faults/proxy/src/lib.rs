//! A proxy in front of each node's listeners that cuts links, and injects faults into connections
//! and Kafka requests.
//!
//! ```text
//!   client ──► proxy of n1 ──► n1          one thread for each listener,
//!   broker ──► proxy of n1 ──► n1          one connection to the broker for each that was accepted
//! ```
//!
//! Guarantees: without a rule, every byte of any protocol arrives unchanged and in order. A rule
//! affects only the links that it names, and nothing after it is removed. Rules can be combined and
//! removed in any order, and each counts what it affected ([`Tally`]). Random choices come from the
//! rule's seed.
//!
//! Not guaranteed: that the proxy is invisible. A connection to a node that is starting is accepted
//! and then reset, while the node's own port would refuse it. Rules on requests have no effect on
//! encrypted connections.
//!
//! A `proxy` has a `worker` thread for each `route`, in the `network` of its node. A worker serves
//! `connection`s, which apply each `rule` to bytes, or to the frames that `kafka` decodes. A
//! [`probe`] measures the effect, and a [`Tap`] sees what clients send and receive.

#![allow(
    clippy::disallowed_methods,
    reason = "this crate uses threads, sockets and the real clock"
)]

mod connection;
mod kafka;
mod network;
pub mod probe;
mod proxy;
mod route;
mod rule;
mod sockets;
mod tap;
mod worker;

pub use kafka::metadata::Snapshot;
pub use kafka::refusal::refusable;
pub use kafka::summary::Summary;
pub use network::{Network, Stream, on_a_thread};
pub use proxy::Proxy;
pub use route::{BrokerByClientId, Route, UsedBy};
pub use rule::active::OpenedBy;
pub use rule::hold::{Caught, Delivery, Hold, Message, Selection};
pub use rule::{CutConnections, Distribution, Effect, End, Links, Rule, Tally, TrafficDirection};
pub use tap::Tap;

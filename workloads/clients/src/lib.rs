//! The clients of real runs: producers and consumers of librdkafka or of a [`driver`], and Kafka
//! Streams, which record what they do and observe.
//!
//! Guarantees: a send is in the history before it leaves the process. Outcomes are what the client
//! library reported, classified by [`outcome`]. The load uses these libraries and none of
//! highwater's own protocol code, because a bug in code shared with the bundled broker could go
//! unnoticed.
//!
//! The clients are a [`producer`], a [`reader`], producers with a [`transaction`], members of a
//! [`group`], instances of Kafka [`streams`], and the [`meter`]. They share a [`connection`] and a
//! [`profile`] of timeouts.
#![allow(
    clippy::disallowed_methods,
    reason = "clients run on real threads and read the real clock"
)]

pub mod connection;
pub mod distribution;
pub mod driver;
mod error;
pub mod group;
pub mod headers;
mod librdkafka;
pub mod meter;
pub mod outcome;
pub mod producer;
pub mod profile;
pub mod raw_consumer;
pub mod raw_producer;
pub mod reader;
pub mod streams;
#[cfg(test)]
mod tests;
mod topic;
pub mod transaction;

pub use error::ClientError;
use model::history::{Event, Time};
pub use topic::{Incarnation, TopicInUse};

/// Where clients record events. Shared by all threads.
pub trait History: Send + Sync {
    /// The run's clock.
    fn now(&self) -> Time;
    /// Records that `event` happened at `time`. The event may stay in memory until the next
    /// [`History::commit`].
    fn record(&self, time: Time, event: Event);
    /// The same for several events.
    fn record_all(&self, time: Time, events: &mut dyn Iterator<Item = Event>) {
        events.for_each(|event| self.record(time, event));
    }
    /// Returns once everything recorded so far is in the history's file.
    fn commit(&self);
    /// Records an event with the current time, and commits it.
    fn note(&self, event: Event) {
        self.record(self.now(), event);
        self.commit();
    }
    /// Reports that a broker has delayed a client because of a quota. This is not an event of the
    /// history.
    fn throttled(&self, _client: ClientKind, _for_ms: u64) {}
    /// Reports the name of an error that belongs to no event.
    fn failed(&self, _error: &str) {}
}

/// The kind of client that a broker has throttled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientKind {
    Producer,
    Consumer,
}

/// Name and version of the client library.
pub fn library() -> String {
    format!("librdkafka {}", rdkafka::util::get_rdkafka_version().1)
}

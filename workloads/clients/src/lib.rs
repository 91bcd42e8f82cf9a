//! The clients of real runs: librdkafka producers and consumers, and Kafka Streams, which record what they do and observe.
//!
//! Guarantees: a send is in the history before it leaves the process. Outcomes are what the client library reported, classified by
//! [`outcome`]. The load uses these libraries and none of highwater's own protocol code, because a bug in code shared with the bundled broker
//! could go unnoticed.
#![allow(
    clippy::disallowed_methods,
    reason = "clients run on real threads and read the real clock"
)]

pub mod connection;
pub mod copier;
mod event_queue;
pub mod fencing;
mod follower_reads;
pub mod member;
pub mod member_slot;
pub mod member_thread;
pub mod meter;
pub mod outcome;
pub mod producer;
pub mod profile;
pub mod reader;
mod share_consumer;
pub mod share_member;
mod statistics;
pub mod streams;
pub mod token;
mod transaction;
pub mod transactional_producer;
mod watchdog;

use model::history::{Event, Time, TopicRef};
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// Where clients record events. Shared by all threads.
pub trait History: Send + Sync {
    /// The run's clock.
    fn now(&self) -> Time;
    /// Records that `event` happened at `time`. The event may stay in memory until the next [`History::commit`].
    fn record(&self, time: Time, event: Event);
    /// The same for several events.
    fn record_all(&self, time: Time, events: &mut dyn Iterator<Item = Event>) {
        events.for_each(|event| self.record(time, event));
    }
    /// Returns once everything recorded so far is in the history's file.
    fn commit(&self);
    /// Reports that a broker has delayed a client because of a quota. This is not an event of the history.
    fn throttled(&self, _client: ClientKind, _for_ms: u64) {}
    /// Reports the name of an error that belongs to no event.
    fn failed(&self, _error: &str) {}
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClientKind {
    Producer,
    Consumer,
}

/// The topic that all clients of a run use, and its number of partitions. Clients of the queue workload follow changes of it while they
/// run; all others keep what they started with.
#[derive(Debug)]
pub struct TopicInUse {
    partitions: AtomicU32,
    /// The [`TopicRef`], shifted left by one; the lowest bit says that the topic was deleted.
    topic: AtomicU64,
}

/// One of the topics that successively had the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Incarnation {
    pub topic: TopicRef,
    /// Its deletion was requested, and its successor may already exist.
    pub is_deleted: bool,
}

impl TopicInUse {
    pub fn new(topic: TopicRef, partitions: u32) -> TopicInUse {
        let topic = AtomicU64::new(u64::from(topic.0) << 1);
        TopicInUse { partitions: AtomicU32::new(partitions), topic }
    }

    pub fn partitions(&self) -> u32 {
        self.partitions.load(Ordering::Relaxed)
    }

    /// Raises the number of partitions; lower numbers have no effect, because Kafka cannot remove partitions.
    pub fn add_partitions(&self, count: u32) {
        self.partitions.fetch_max(count, Ordering::Relaxed);
    }

    pub fn current(&self) -> Incarnation {
        let word = self.topic.load(Ordering::SeqCst);
        Incarnation { topic: TopicRef((word >> 1) as u32), is_deleted: word & 1 == 1 }
    }

    /// Must be called before the deletion is requested.
    pub fn mark_deleted(&self) {
        self.topic.fetch_or(1, Ordering::SeqCst);
    }

    /// Clients use `topic` from now on. Must be called only once every broker has it in its metadata.
    pub fn switch_to(&self, topic: TopicRef) {
        self.topic.store(u64::from(topic.0) << 1, Ordering::SeqCst);
    }
}

/// Name and version of the client library.
pub fn library() -> String {
    format!("librdkafka {}", rdkafka::util::get_rdkafka_version().1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deleted_topic_is_distinguished_from_its_successor() {
        let topic = TopicInUse::new(TopicRef(3), 2);
        topic.mark_deleted();
        topic.mark_deleted();
        assert_eq!(topic.current(), Incarnation { topic: TopicRef(3), is_deleted: true });
        topic.switch_to(TopicRef(4));
        assert_eq!(topic.current(), Incarnation { topic: TopicRef(4), is_deleted: false });
        topic.add_partitions(1);
        assert_eq!(topic.partitions(), 2);
    }
}

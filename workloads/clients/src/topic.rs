//! The topic of a run, which faults may extend, or delete and create again.

use model::history::TopicRef;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// The topic that all clients of a run use, and its number of partitions. Clients of the queue
/// workload follow changes of it while they run; all others keep what they started with.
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
    /// A topic that exists, with its initial number of partitions.
    pub fn new(topic: TopicRef, partitions: u32) -> TopicInUse {
        let topic = AtomicU64::new(u64::from(topic.0) << 1);
        TopicInUse { partitions: AtomicU32::new(partitions), topic }
    }

    /// The current number of partitions. It never decreases.
    pub fn partitions(&self) -> u32 {
        self.partitions.load(Ordering::Relaxed)
    }

    /// Raises the number of partitions; lower numbers have no effect, because Kafka cannot remove
    /// partitions.
    pub fn add_partitions(&self, count: u32) {
        self.partitions.fetch_max(count, Ordering::Relaxed);
    }

    /// The topic that has the name now, or had it last.
    pub fn current(&self) -> Incarnation {
        let word = self.topic.load(Ordering::SeqCst);
        Incarnation { topic: TopicRef((word >> 1) as u32), is_deleted: word & 1 == 1 }
    }

    /// Must be called before the deletion is requested.
    pub fn mark_deleted(&self) {
        self.topic.fetch_or(1, Ordering::SeqCst);
    }

    /// Clients use `topic` from now on. Must be called only once every broker has it in its
    /// metadata.
    pub fn switch_to(&self, topic: TopicRef) {
        self.topic.store(u64::from(topic.0) << 1, Ordering::SeqCst);
    }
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

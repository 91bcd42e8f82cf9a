//! Asks one broker for its own view of a topic: the metadata, and the offsets of its replicas.
//!
//! The monitor of an external cluster and the explorer have a sampler for each broker, so that a
//! stalled broker delays no sample of another.

use crate::{Admin, AdminError, Bootstrap, OffsetSpec, Partition};
use std::collections::BTreeMap;
use std::time::Duration;

/// Offsets by partition.
pub type PartitionOffsets = BTreeMap<u32, i64>;

/// Takes the samples of one broker, through connections of its own.
pub struct BrokerSampler {
    admin: Admin,
    broker: i32,
    topic: String,
}

impl BrokerSampler {
    /// `timeout` applies to each request.
    pub fn new(bootstrap: &Bootstrap, timeout: Duration, broker: i32, topic: &str) -> Self {
        BrokerSampler { admin: Admin::new(bootstrap, timeout), broker, topic: topic.to_string() }
    }

    /// The partitions in the broker's metadata; none if it does not know the topic.
    ///
    /// # Errors
    /// The broker does not respond, or returns an error.
    pub fn partitions(&mut self) -> Result<Vec<Partition>, AdminError> {
        let topic = self.admin.topic_known_to(self.broker, &self.topic)?;
        Ok(topic.map(|topic| topic.partitions).unwrap_or_default())
    }

    /// The log end offsets of the broker's replicas, without those that have an error: not every
    /// implementation reports the offsets of followers. `None`: the request has failed.
    pub fn log_ends(&mut self, known: &[Partition]) -> Option<PartitionOffsets> {
        let broker = self.broker;
        let replicated = known.iter().filter(|log| log.replicas.contains(&broker));
        self.offsets(replicated, OffsetSpec::LogEnd)
    }

    /// Like [`Self::log_ends`], for the partitions that the broker leads.
    pub fn leader_offsets(
        &mut self,
        known: &[Partition],
        spec: OffsetSpec,
    ) -> Option<PartitionOffsets> {
        let broker = self.broker;
        self.offsets(known.iter().filter(|log| log.leader == broker), spec)
    }

    /// Asks any broker for the addresses of all, because a new process may advertise another one.
    pub fn refresh_address(&mut self) {
        // After an error, the old address is tried again.
        let _ = self.admin.cluster(Some(&[]));
    }

    fn offsets<'a>(
        &mut self,
        logs: impl Iterator<Item = &'a Partition>,
        spec: OffsetSpec,
    ) -> Option<PartitionOffsets> {
        let partitions: Vec<u32> = logs.map(|log| log.partition).collect();
        let mut offsets = PartitionOffsets::new();
        if partitions.is_empty() {
            return Some(offsets);
        }
        let results = self.admin.offsets(self.broker, &self.topic, &partitions, spec).ok()?;
        for (partition, result) in results {
            if let Ok((offset, _leader_epoch)) = result {
                offsets.insert(partition, offset);
            }
        }
        Some(offsets)
    }
}

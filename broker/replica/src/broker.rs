//! The state that all components work on: the hosted partitions, the metadata, and what the current
//! step has changed. The replica manager lends it for each call.

pub(crate) mod memory_limits;

use std::collections::{BTreeMap, BTreeSet};

use metadata::defect::{Defect, Defects};
use metadata::image::TopicPartitionId;
use request::quota::replication::ReplicationThrottles;
use uuid::Uuid;
use wire::error::ErrorCode;

use crate::events::ReplicaEvent;
use crate::metadata_cache::MetadataCache;
use crate::partition::{Partition, Stage, StageCounts};

/// How far the shutdown is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Lifecycle {
    #[default]
    Running,
    ClosingLogs,
    WritingCheckpoints,
    /// The clean shutdown markers.
    WritingMarkers,
    Stopped,
}

impl Lifecycle {
    pub fn is_stopping(self) -> bool {
        self != Lifecycle::Running
    }
}

/// This broker and the partitions that it hosts.
#[derive(Default)]
pub(crate) struct Broker {
    pub node_id: i32,
    pub epoch: i64,
    /// Whether the metadata includes this broker's registration; until then it takes no roles.
    pub registered: bool,
    pub lifecycle: Lifecycle,
    pub defects: Defects,
    pub metadata: MetadataCache,
    pub throttles: ReplicationThrottles,
    pub partitions: BTreeMap<TopicPartitionId, Partition>,
    pub stages: StageCounts,
    /// Partitions that changed in this step.
    pub changed: Vec<TopicPartitionId>,
    pub events: Vec<ReplicaEvent>,
    /// The partitions for whose log appends or ListOffsets requests wait.
    unopened: BTreeSet<TopicPartitionId>,
    /// Bytes appended since the sizes of the tail caches were last added up; see [`memory_limits`].
    appended_since_cache_check: usize,
}

impl Broker {
    pub fn new(node_id: i32, defects: Defects) -> Self {
        let metadata = MetadataCache::new(defects.clone());
        Self { node_id, epoch: -1, defects, metadata, ..Self::default() }
    }

    pub fn has(&self, defect: Defect) -> bool {
        self.defects.has(defect)
    }

    pub fn partition_name(&self, id: TopicPartitionId) -> String {
        match self.partitions.get(&id) {
            Some(partition) => partition.name.clone(),
            None => match self.metadata.topic_name(id.topic_id) {
                Some(name) => wire::names::partition_dir_name(name, id.partition),
                None => format!("{}-{}", id.topic_id, id.partition),
            },
        }
    }

    /// The hosted partition, or the error for a request to it.
    pub fn hosted(&mut self, id: TopicPartitionId) -> Result<&mut Partition, ErrorCode> {
        hosted(&self.metadata, &mut self.partitions, id)
    }

    /// Whether this broker is the leader as soon as the log is open.
    pub fn is_opening_to_lead(&self, id: TopicPartitionId) -> bool {
        let is_opening = |partition: &Partition| {
            matches!(partition.stage, Stage::Waiting | Stage::Opening)
                && partition.image.leader == self.node_id
        };
        self.registered
            && !self.lifecycle.is_stopping()
            && self.partitions.get(&id).is_some_and(is_opening)
    }

    /// Notes that requests wait until this partition is no longer opening its log.
    pub fn await_log(&mut self, id: TopicPartitionId) {
        self.unopened.insert(id);
    }

    /// Marks a partition whose metadata or log changed, or that was removed, if requests wait for
    /// its log.
    pub fn recheck_unopened(&mut self, id: TopicPartitionId) {
        if !self.unopened.contains(&id) {
            return;
        }
        match self.partitions.get_mut(&id) {
            Some(partition) => mark_changed(&mut self.changed, partition),
            None => self.changed.push(id),
        }
    }

    /// Returns `true`, once, if requests wait for a log that is no longer being opened.
    pub fn end_wait_for_log(&mut self, id: TopicPartitionId) -> bool {
        self.unopened.contains(&id) && !self.is_opening_to_lead(id) && self.unopened.remove(&id)
    }

    /// Whether each partition whose appends wait for its log is still opening it. Every step
    /// asserts this, so only the first ones count: a forgotten partition remains until it is first.
    pub fn unopened_are_opening(&self) -> bool {
        const CHECKED_MAX: usize = 16;
        self.unopened.iter().take(CHECKED_MAX).all(|id| self.is_opening_to_lead(*id))
    }

    pub fn log_start_offset(&self, topic_id: Uuid, partition: i32) -> Option<i64> {
        let partition = self.partitions.get(&TopicPartitionId { topic_id, partition })?;
        partition.leadership()?;
        partition.log.as_ref().map(log::Log::log_start_offset)
    }
}

/// Like [`Broker::hosted`], for callers that use other fields at the same time.
pub(crate) fn hosted<'a>(
    metadata: &MetadataCache,
    partitions: &'a mut BTreeMap<TopicPartitionId, Partition>,
    id: TopicPartitionId,
) -> Result<&'a mut Partition, ErrorCode> {
    partitions.get_mut(&id).ok_or_else(|| match metadata.leader(id.topic_id, id.partition) {
        Some(_) => ErrorCode::NotLeaderOrFollower,
        None => ErrorCode::UnknownTopicOrPartition,
    })
}

/// Adds a partition to those that are processed at the end of the step.
pub(crate) fn mark_changed(changed: &mut Vec<TopicPartitionId>, partition: &mut Partition) {
    if !partition.is_marked_changed {
        partition.is_marked_changed = true;
        changed.push(partition.id);
    }
}

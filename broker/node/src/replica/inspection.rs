//! The replica manager's part of an [`Inspection`].

use wire::messages::ProduceResponse;

use super::ReplicaManager;
use super::metadata_cache::MetadataCache;
use super::partition::{Partition, Role, Stage};
use crate::context::TopicPartitionId;
use crate::inspect::{Acknowledged, Inspection, PartitionInspection, Redirect, ReplicaRole};

/// The first version that identifies topics by id.
const BY_TOPIC_ID: i16 = 13;

/// A [`Redirect`] with the number of its fetch context.
pub(super) struct Redirected {
    pub id: TopicPartitionId,
    pub replica: i32,
    pub rack: Box<str>,
    pub context: u64,
}

impl<'a> Inspection<'a> {
    /// All partitions that this broker hosts, ordered by id.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionInspection<'a>> + use<'a> {
        self.replicas.into_iter().flat_map(|replicas| replicas.partitions.values().map(inspect))
    }

    /// The produce requests that the last step acknowledged. Recorded only after [`crate::node::Node::observe_acknowledgements`] was
    /// called.
    pub fn acknowledged(&self) -> &'a [Acknowledged] {
        self.replicas.and_then(|replicas| replicas.acknowledged.as_deref()).unwrap_or_default()
    }

    /// The consumers that the last step redirected. Recorded together with [`Inspection::acknowledged`].
    pub fn redirects(&self) -> impl Iterator<Item = Redirect<'a>> + use<'a> {
        self.replicas.into_iter().flat_map(|replicas| {
            replicas.redirects.iter().flatten().map(|one| Redirect {
                id: one.id,
                replica: one.replica,
                rack: &one.rack,
                waits: replicas.fetches.is_waiting(one.context),
            })
        })
    }

    pub fn partition(&self, id: TopicPartitionId) -> Option<PartitionInspection<'a>> {
        self.replicas?.partitions.get(&id).map(inspect)
    }
}

fn inspect(partition: &Partition) -> PartitionInspection<'_> {
    let leadership = partition.leadership();
    let role = match (&partition.role, partition.stage) {
        (Role::Leader(_), Stage::Online) => ReplicaRole::Leader,
        (Role::Follower(_), Stage::Online) => ReplicaRole::Follower,
        (Role::Idle, Stage::Online) => ReplicaRole::Idle,
        _ => ReplicaRole::Offline,
    };
    let partition_epoch =
        leadership.map_or(partition.image.partition_epoch, |leadership| leadership.partition_epoch);
    let proposal = leadership.and_then(|leadership| leadership.proposal());
    PartitionInspection {
        id: partition.id,
        topic: &partition.topic,
        dir: &partition.dir,
        role,
        leader_epoch: partition.leader_epoch,
        partition_epoch,
        replicas: partition.image.replicas.len(),
        min_insync_replicas: partition.min_insync_replicas,
        committed_isr: leadership.map_or(&[], |leadership| leadership.committed_isr()),
        proposed_isr: proposal.map_or(&[], |proposal| proposal.isr.as_slice()),
        log: partition.log.as_ref(),
        partition,
    }
}

impl Partition {
    pub(crate) fn followers(&self) -> impl Iterator<Item = (i32, i64)> + '_ {
        let followers = self.leadership().map_or(&[][..], |leadership| leadership.followers());
        followers.iter().map(|follower| (follower.id, follower.log_end_offset))
    }
}

impl MetadataCache {
    /// The acknowledgement of one partition in a produce response, if it has no error.
    pub(crate) fn acknowledged(
        &self,
        response: &ProduceResponse,
        (topic, partition): (u32, u32),
        acks: i16,
        version: i16,
    ) -> Option<Acknowledged> {
        let topic = response.responses.get(topic as usize)?;
        let partition = topic.partition_responses.get(partition as usize)?;
        let topic_id = match version >= BY_TOPIC_ID {
            true => topic.topic_id,
            false => self.topic_id(&topic.name)?,
        };
        let id = TopicPartitionId { topic_id, partition: partition.index };
        let fine = partition.error_code == 0 && partition.base_offset >= 0;
        fine.then_some(Acknowledged { id, base_offset: partition.base_offset, acks })
    }
}

impl ReplicaManager {
    /// Starts recording acknowledgements and redirects, and clears those recorded so far.
    pub(crate) fn clear_acknowledged(&mut self) {
        self.acknowledged.get_or_insert_default().clear();
        self.redirects.get_or_insert_default().clear();
    }

    /// Records the partitions of a response that were acknowledged without waiting.
    pub(super) fn record_acknowledged(
        &mut self,
        response: &ProduceResponse,
        outstanding: &[(u32, u32)],
        acks: i16,
        version: i16,
    ) {
        let Some(acknowledged) = &mut self.acknowledged else { return };
        for (topic_index, topic) in response.responses.iter().enumerate() {
            for index in 0..topic.partition_responses.len() {
                let position = (topic_index as u32, index as u32);
                if !outstanding.contains(&position) {
                    acknowledged
                        .extend(self.metadata.acknowledged(response, position, acks, version));
                }
            }
        }
    }
}

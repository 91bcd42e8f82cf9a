//! Reads and sets the committed offsets of a consumer group, without joining it.

use crate::KeyType;
use crate::connection::{Admin, AdminError, Api};
use crate::describe::{check, topic_name};
use std::collections::BTreeMap;
use wire::StrBytes;
use wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use wire::messages::{
    GroupId, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
};

/// The committed offsets of a group, by topic and partition.
pub type GroupOffsets = BTreeMap<(String, u32), i64>;

impl Admin {
    /// All offsets of a group. A group that does not exist has none.
    ///
    /// # Errors
    /// The group has no coordinator, or its coordinator does not respond or returns an error.
    pub fn group_offsets(&mut self, group: &str) -> Result<GroupOffsets, AdminError> {
        let (api, coordinator) = (Api::OFFSET_FETCH, self.group_coordinator(group)?);
        let request = OffsetFetchRequest::default().with_group_id(id(group)).with_topics(None);
        let (address, response): (_, OffsetFetchResponse) =
            self.send_to_broker(coordinator, api, &request)?;
        check(&address, api, response.error_code, None)?;
        let mut offsets = GroupOffsets::new();
        for topic in &response.topics {
            for result in &topic.partitions {
                check(&address, api, result.error_code, None)?;
                if result.committed_offset >= 0 {
                    let partition = (topic.name.to_string(), result.partition_index as u32);
                    offsets.insert(partition, result.committed_offset);
                }
            }
        }
        Ok(offsets)
    }

    /// Sets offsets of a group, which must have no members.
    ///
    /// # Errors
    /// No coordinator responds, or it refuses an offset. Some of the offsets may be committed.
    pub fn commit_offsets(
        &mut self,
        group: &str,
        offsets: &GroupOffsets,
    ) -> Result<(), AdminError> {
        let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for ((topic, partition), offset) in offsets {
            let committed = OffsetCommitRequestPartition::default()
                .with_partition_index(*partition as i32)
                .with_committed_offset(*offset);
            topics.entry(topic).or_default().push(committed);
        }
        let topics = topics.into_iter().map(|(name, partitions)| {
            OffsetCommitRequestTopic::default()
                .with_name(topic_name(name))
                .with_partitions(partitions)
        });
        let request =
            OffsetCommitRequest::default().with_group_id(id(group)).with_topics(topics.collect());
        let (api, coordinator) = (Api::OFFSET_COMMIT, self.group_coordinator(group)?);
        let (address, response): (_, OffsetCommitResponse) =
            self.send_to_broker(coordinator, api, &request)?;
        let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
        results.try_for_each(|result| check(&address, api, result.error_code, None))
    }

    fn group_coordinator(&mut self, group: &str) -> Result<i32, AdminError> {
        self.coordinator(KeyType::Group, group)?.ok_or_else(|| AdminError::Unreachable {
            address: format!("the coordinator of {group}"),
            reason: "there is none, or this account may not describe the group".to_string(),
        })
    }
}

fn id(group: &str) -> GroupId {
    GroupId(StrBytes::from_string(group.to_string()))
}

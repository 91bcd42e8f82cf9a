//! Creates and deletes topics, reads offsets, and elects leaders.

use crate::connection::{Admin, AdminError, Api};
use crate::describe::{check, topic_name};
use std::collections::BTreeMap;
use uuid::Uuid;
use wire::StrBytes;
use wire::error::ErrorCode;
use wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use wire::messages::delete_topics_request::DeleteTopicState;
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::messages::list_offsets_response::ListOffsetsPartitionResponse;
use wire::messages::{
    BrokerId, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, DeleteTopicsResponse,
    ElectLeadersRequest, ElectLeadersResponse, ListOffsetsRequest, ListOffsetsResponse,
    elect_leaders_request,
};

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    pub name: String,
    pub partitions: u32,
    pub replication_factor: u16,
    /// Settings by Kafka's names.
    pub settings: BTreeMap<String, String>,
}

/// Which offset of a partition to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The log start offset.
    Earliest,
    /// The high watermark.
    Latest,
    /// The last stable offset.
    LastStable,
    /// The log end offset of the replica that is asked, which may be a follower.
    LogEnd,
    /// The log start offset of the replica that is asked, which may be a follower.
    LogStart,
    /// The first offset on the disk of the replica that is asked, which may be a follower.
    LocalLogStart,
    /// The last offset in the remote tier, or -1.
    LastUploaded,
    /// The first offset with this timestamp or a later one, or -1.
    Timestamp(i64),
}

/// The replica id for which a leader returns the log end offset instead of the high watermark
/// (Kafka's ListOffsetsRequest.DEBUGGING_REPLICA_ID).
pub(crate) const DEBUGGING_REPLICA: BrokerId = BrokerId(-2);
pub(crate) const CONSUMER: BrokerId = BrokerId(-1);
pub(crate) const NO_LEADER_EPOCH: i32 = -1;

// The timestamps with a special meaning in Kafka's ListOffsetsRequest.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

const TIMEOUT_MS: i32 = 10_000;

/// An offset and its leader epoch, or the error of that partition.
pub type OffsetAndEpoch = Result<(i64, i32), AdminError>;

impl Admin {
    /// Creates a topic and returns its id, which is zero if the cluster is too old to report it.
    ///
    /// # Errors
    /// The controller does not respond, or refuses: TOPIC_ALREADY_EXISTS if the topic exists.
    pub fn create_topic(&mut self, topic: &NewTopic) -> Result<Uuid, AdminError> {
        self.create_topic_on(topic, &[])
    }

    /// Like [`Admin::create_topic`], with the brokers of each partition in `placement`. If that is
    /// empty, the controller assigns the replicas.
    ///
    /// # Errors
    /// As [`Admin::create_topic`].
    pub fn create_topic_on(
        &mut self,
        topic: &NewTopic,
        placement: &[Vec<i32>],
    ) -> Result<Uuid, AdminError> {
        let assignments = (0..).zip(placement).map(|(partition, brokers)| {
            CreatableReplicaAssignment::default()
                .with_partition_index(partition)
                .with_broker_ids(brokers.iter().copied().map(BrokerId).collect())
        });
        // With assignments, the number of partitions and the replication factor must be -1.
        let (partitions, replicas) = match placement.is_empty() {
            false => (-1, -1),
            true => (topic.partitions as i32, topic.replication_factor as i16),
        };
        let settings = topic.settings.iter().map(|(name, value)| {
            CreatableTopicConfig::default()
                .with_name(StrBytes::from_string(name.clone()))
                .with_value(Some(StrBytes::from_string(value.clone())))
        });
        let creatable = CreatableTopic::default()
            .with_name(topic_name(&topic.name))
            .with_num_partitions(partitions)
            .with_replication_factor(replicas)
            .with_assignments(assignments.collect())
            .with_configs(settings.collect());
        let request =
            CreateTopicsRequest::default().with_topics(vec![creatable]).with_timeout_ms(TIMEOUT_MS);
        let (address, response): (_, CreateTopicsResponse) =
            self.send_to_controller(Api::CREATE_TOPICS, &request)?;
        let Some(result) = response.topics.first() else {
            let reason = "the response has no topic".to_string();
            return Err(AdminError::Protocol { address, api: Api::CREATE_TOPICS.name, reason });
        };
        check(&address, Api::CREATE_TOPICS, result.error_code, result.error_message.as_ref())?;
        Ok(result.topic_id)
    }

    /// Deletes the topic with this id, but not another one that has got its name since.
    ///
    /// # Errors
    /// The controller does not respond, or refuses: UNKNOWN_TOPIC_ID if the topic does not exist.
    pub fn delete_topic_by_id(&mut self, id: [u8; 16]) -> Result<(), AdminError> {
        let state = DeleteTopicState::default().with_name(None).with_topic_id(Uuid::from_bytes(id));
        let request =
            DeleteTopicsRequest::default().with_topics(vec![state]).with_timeout_ms(TIMEOUT_MS);
        let api = Api::DELETE_TOPICS_BY_ID;
        let (address, response): (_, DeleteTopicsResponse) =
            self.send_to_controller(api, &request)?;
        for result in &response.responses {
            check(&address, api, result.error_code, result.error_message.as_ref())?;
        }
        Ok(())
    }

    /// Deletes the topic that has this name now. Brokers may still list it for a moment.
    ///
    /// # Errors
    /// The controller does not respond, or refuses: UNKNOWN_TOPIC_OR_PARTITION if there is none.
    pub fn delete_topic(&mut self, name: &str) -> Result<(), AdminError> {
        let request = DeleteTopicsRequest::default()
            .with_topic_names(vec![topic_name(name)])
            .with_timeout_ms(TIMEOUT_MS);
        let (address, response): (_, DeleteTopicsResponse) =
            self.send_to_controller(Api::DELETE_TOPICS, &request)?;
        match response.responses.first() {
            Some(result) => check(
                &address,
                Api::DELETE_TOPICS,
                result.error_code,
                result.error_message.as_ref(),
            ),
            None => Ok(()),
        }
    }

    /// Reads an offset and its leader epoch from the leader of a partition.
    ///
    /// # Errors
    /// The broker does not respond, or returns an error or nothing for the partition.
    pub fn offset(
        &mut self,
        leader: i32,
        topic: &str,
        partition: u32,
        spec: OffsetSpec,
    ) -> Result<(i64, i32), AdminError> {
        let mut offsets = self.offsets(leader, topic, &[partition], spec)?;
        offsets.remove(&partition).unwrap_or_else(|| {
            let (address, api) = (format!("broker {leader}"), Api::LIST_OFFSETS.name);
            let reason = "the response has no partition".to_string();
            Err(AdminError::Protocol { address, api, reason })
        })
    }

    /// Reads the offsets of several partitions, and their leader epochs, from the broker that leads
    /// all of them.
    ///
    /// # Errors
    /// The broker does not respond, or does not support this kind of offset.
    pub fn offsets(
        &mut self,
        leader: i32,
        topic: &str,
        partitions: &[u32],
        spec: OffsetSpec,
    ) -> Result<BTreeMap<u32, OffsetAndEpoch>, AdminError> {
        self.offsets_in_epoch(leader, NO_LEADER_EPOCH, topic, partitions, spec)
    }

    /// Like [`Admin::offsets`], but the broker refuses if it is in another leader epoch. With
    /// [`NO_LEADER_EPOCH`] it does not check that.
    pub(crate) fn offsets_in_epoch(
        &mut self,
        leader: i32,
        leader_epoch: i32,
        topic: &str,
        partitions: &[u32],
        spec: OffsetSpec,
    ) -> Result<BTreeMap<u32, OffsetAndEpoch>, AdminError> {
        let api = match spec {
            OffsetSpec::LocalLogStart => Api::LIST_LOCAL_OFFSETS,
            OffsetSpec::LastUploaded => Api::LIST_UPLOADED_OFFSETS,
            _ => Api::LIST_OFFSETS,
        };
        let (timestamp, replica_id) = match spec {
            OffsetSpec::Earliest => (EARLIEST, CONSUMER),
            OffsetSpec::Latest | OffsetSpec::LastStable => (LATEST, CONSUMER),
            OffsetSpec::LogStart => (EARLIEST, DEBUGGING_REPLICA),
            OffsetSpec::LogEnd => (LATEST, DEBUGGING_REPLICA),
            OffsetSpec::LocalLogStart => (EARLIEST_LOCAL, DEBUGGING_REPLICA),
            OffsetSpec::LastUploaded => (LATEST_TIERED, CONSUMER),
            OffsetSpec::Timestamp(timestamp_ms) => (timestamp_ms, CONSUMER),
        };
        let requested = |partition: &u32| {
            ListOffsetsPartition::default()
                .with_partition_index(*partition as i32)
                .with_current_leader_epoch(leader_epoch)
                .with_timestamp(timestamp)
        };
        let topics = vec![
            ListOffsetsTopic::default()
                .with_name(topic_name(topic))
                .with_partitions(partitions.iter().map(requested).collect()),
        ];
        let request = ListOffsetsRequest::default()
            .with_isolation_level(i8::from(spec == OffsetSpec::LastStable))
            .with_replica_id(replica_id)
            .with_topics(topics);
        let (address, response): (_, ListOffsetsResponse) =
            self.send_to_broker(leader, api, &request)?;
        let results = response.topics.iter().flat_map(|topic| &topic.partitions);
        let offset = |result: &ListOffsetsPartitionResponse| {
            let checked = check(&address, Api::LIST_OFFSETS, result.error_code, None);
            let offset = checked.map(|()| (result.offset, result.leader_epoch));
            (result.partition_index as u32, offset)
        };
        Ok(results.map(offset).collect())
    }

    /// Requests a preferred or unclean election. Succeeds if no election is needed.
    ///
    /// # Errors
    /// The controller does not respond, refuses the request, or cannot elect one of the leaders.
    pub fn elect_leaders(
        &mut self,
        topic: &str,
        partitions: &[u32],
        unclean: bool,
    ) -> Result<(), AdminError> {
        let named = elect_leaders_request::TopicPartitions::default()
            .with_topic(topic_name(topic))
            .with_partitions(partitions.iter().map(|&p| p as i32).collect());
        let request = ElectLeadersRequest::default()
            .with_election_type(i8::from(unclean))
            .with_topic_partitions(Some(vec![named]))
            .with_timeout_ms(TIMEOUT_MS);
        let (address, response): (_, ElectLeadersResponse) =
            self.send_to_controller(Api::ELECT_LEADERS, &request)?;
        check(&address, Api::ELECT_LEADERS, response.error_code, None)?;
        let results = response.replica_election_results.iter().flat_map(|t| &t.partition_result);
        for result in results {
            let needed = result.error_code != ErrorCode::ElectionNotNeeded as i16;
            let error_code = if needed { result.error_code } else { 0 };
            check(&address, Api::ELECT_LEADERS, error_code, result.error_message.as_ref())?;
        }
        Ok(())
    }
}

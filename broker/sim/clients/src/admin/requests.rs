//! Admin requests and their responses.

use super::*;
use crate::connection::read;
use crate::fetcher::{LATEST, LIST_OFFSETS_VERSION};
use bytes::Bytes;
use scenario::properties::{CONTROLLER_LISTENER, CONTROLLER_PORT};
use std::collections::BTreeMap;
use wire::api::key;
use wire::error::{ErrorCode, name_of};
use wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use wire::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use wire::messages::create_partitions_request::CreatePartitionsTopic;
use wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use wire::messages::delete_topics_request::DeleteTopicState;
use wire::messages::describe_configs_request::DescribeConfigsResource;
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::messages::metadata_request::MetadataRequestTopic;
use wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, BrokerId, CreatePartitionsRequest,
    CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse, DeleteRecordsRequest,
    DeleteRecordsResponse, DeleteTopicsRequest, DeleteTopicsResponse, DescribeConfigsRequest,
    DescribeConfigsResponse, ElectLeadersRequest, ElectLeadersResponse,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, ListOffsetsRequest,
    ListOffsetsResponse, MetadataRequest, MetadataResponse, RemoveRaftVoterRequest,
    RemoveRaftVoterResponse, TopicName,
};
use wire::voter_messages::{AddRaftVoterRequest, AddRaftVoterResponse, VoterListener};
use wire::{Encodable, StrBytes};

/// Codes of Kafka's protocol: resource types, config operation, election type.
const TOPIC: i8 = 2;
const GROUP: i8 = 32;
const SET: i8 = 0;
const PREFERRED: i8 = 0;

/// The steps of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Execute,
    /// Wait until every partition has a leader, and a new topic is fully in sync.
    Wait,
    /// Wait until the settings are visible.
    Describe,
    /// Look up the log end offset of a partition.
    LogEnd,
    Delete,
}

/// What a response means for the command.
pub(super) enum Progress {
    Retry,
    Next(Step),
    Done,
    Settings(Box<TopicSettings>),
    Failed(String),
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn alteration<'a>(
    resource_type: i8,
    name: &str,
    settings: impl IntoIterator<Item = (&'a String, &'a String)>,
) -> IncrementalAlterConfigsRequest {
    let configs = settings.into_iter().map(|(key, value)| {
        AlterableConfig::default()
            .with_name(text(key))
            .with_config_operation(SET)
            .with_value(Some(text(value)))
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(text(name))
        .with_configs(configs.collect());
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

fn addition(node: u16, voter_directory_id: Uuid) -> AddRaftVoterRequest {
    let (name, host) = (CONTROLLER_LISTENER.to_owned(), format!("n{node}"));
    AddRaftVoterRequest {
        timeout_ms: REQUEST_TIMEOUT_MS as i32,
        voter_id: i32::from(node),
        voter_directory_id,
        listeners: vec![VoterListener { name, host, port: CONTROLLER_PORT + node }],
        ack_when_committed: true,
        ..AddRaftVoterRequest::default()
    }
}

/// `done_before`: the error if the voters are as requested, perhaps by an earlier request whose
/// response was lost.
fn after_voter_change(code: i16, done_before: ErrorCode) -> Progress {
    match ErrorCode::from_code(code) {
        Some(error) if error == ErrorCode::None || error == done_before => Progress::Done,
        Some(
            ErrorCode::RequestTimedOut | ErrorCode::NotLeaderOrFollower | ErrorCode::NotController,
        ) => Progress::Retry,
        _ => Progress::Failed(name_of(code)),
    }
}

impl Command {
    fn topic_name(&self) -> &str {
        match self {
            Command::CreateTopic { spec, .. } => &spec.name,
            Command::AlterTopic { name, .. }
            | Command::CreatePartitions { name, .. }
            | Command::Reassign { name, .. }
            | Command::MoveReplica { name, .. }
            | Command::DeleteRecords { name, .. } => name,
            Command::DeleteTopic { .. }
            | Command::AlterGroup { .. }
            | Command::ElectPreferred
            | Command::AddVoter { .. }
            | Command::RemoveVoter { .. } => "",
        }
    }
}

impl Admin {
    /// Sends the request of the first command's current step.
    pub(super) fn send_next_request(
        &mut self,
        now_ns: u64,
        peer: Peer,
        effects: &mut Vec<ClientEffect>,
    ) {
        let Some(command) = self.commands.front().cloned() else { return };
        let timeout_ms = REQUEST_TIMEOUT_MS as i32;
        match (self.step, &command) {
            (Step::Wait, _) | (Step::Execute, Command::DeleteRecords { .. }) => {
                let name = Some(TopicName(text(command.topic_name())));
                let topic = MetadataRequestTopic::default().with_name(name);
                let body = MetadataRequest::default()
                    .with_topics(Some(vec![topic]))
                    .with_allow_auto_topic_creation(false);
                self.send(now_ns, peer, (key::METADATA, 12), &body, effects);
            }
            (Step::Describe, _) => {
                let resource = DescribeConfigsResource::default()
                    .with_resource_type(TOPIC)
                    .with_resource_name(text(command.topic_name()))
                    .with_configuration_keys(None);
                let body = DescribeConfigsRequest::default().with_resources(vec![resource]);
                self.send(now_ns, peer, (key::DESCRIBE_CONFIGS, 4), &body, effects);
            }
            (Step::LogEnd, Command::DeleteRecords { name, partition, .. }) => {
                let partition = ListOffsetsPartition::default()
                    .with_partition_index(*partition as i32)
                    .with_timestamp(LATEST);
                let topic = ListOffsetsTopic::default()
                    .with_name(TopicName(text(name)))
                    .with_partitions(vec![partition]);
                let body = ListOffsetsRequest::default()
                    .with_replica_id(BrokerId(-1))
                    .with_topics(vec![topic]);
                self.send(now_ns, peer, (key::LIST_OFFSETS, LIST_OFFSETS_VERSION), &body, effects);
            }
            (Step::Delete, Command::DeleteRecords { name, partition, .. }) => {
                let partition = DeleteRecordsPartition::default()
                    .with_partition_index(*partition as i32)
                    .with_offset(self.delete_before.unwrap_or(0));
                let topic = DeleteRecordsTopic::default()
                    .with_name(TopicName(text(name)))
                    .with_partitions(vec![partition]);
                let body = DeleteRecordsRequest::default()
                    .with_topics(vec![topic])
                    .with_timeout_ms(timeout_ms);
                self.send(now_ns, peer, (key::DELETE_RECORDS, 2), &body, effects);
            }
            (Step::LogEnd | Step::Delete, _) => unreachable!("only to delete records"),
            (Step::Execute, Command::CreateTopic { spec, .. }) => {
                let body = CreateTopicsRequest::default()
                    .with_topics(vec![creatable(spec)])
                    .with_timeout_ms(timeout_ms);
                self.send(now_ns, peer, (key::CREATE_TOPICS, 7), &body, effects);
            }
            (Step::Execute, Command::DeleteTopic { topic }) => {
                // By id: a repeated request that arrives late must not delete the next topic with
                // this name.
                let id = self.created.get(topic).copied().unwrap_or_default();
                let topic = DeleteTopicState::default().with_name(None).with_topic_id(id);
                let body = DeleteTopicsRequest::default()
                    .with_topics(vec![topic])
                    .with_timeout_ms(timeout_ms);
                self.send(now_ns, peer, (key::DELETE_TOPICS, 6), &body, effects);
            }
            (Step::Execute, Command::AlterTopic { name, key: property, value, .. }) => {
                let body = alteration(TOPIC, name, [(property, value)]);
                self.send(now_ns, peer, (key::INCREMENTAL_ALTER_CONFIGS, 1), &body, effects);
            }
            (Step::Execute, Command::AlterGroup { group, settings }) => {
                let body = alteration(GROUP, group, settings);
                self.send(now_ns, peer, (key::INCREMENTAL_ALTER_CONFIGS, 1), &body, effects);
            }
            (Step::Execute, Command::CreatePartitions { name, count, .. }) => {
                let topic = CreatePartitionsTopic::default()
                    .with_name(TopicName(text(name)))
                    .with_count(*count as i32)
                    .with_assignments(None);
                let body = CreatePartitionsRequest::default()
                    .with_topics(vec![topic])
                    .with_timeout_ms(timeout_ms);
                self.send(now_ns, peer, (key::CREATE_PARTITIONS, 3), &body, effects);
            }
            (Step::Execute, Command::Reassign { name, partition, replicas }) => {
                let ids = replicas.iter().map(|id| BrokerId(i32::from(*id))).collect();
                let partition = ReassignablePartition::default()
                    .with_partition_index(*partition as i32)
                    .with_replicas((!replicas.is_empty()).then_some(ids));
                let topic = ReassignableTopic::default()
                    .with_name(TopicName(text(name)))
                    .with_partitions(vec![partition]);
                let body = AlterPartitionReassignmentsRequest::default()
                    .with_topics(vec![topic])
                    .with_timeout_ms(timeout_ms);
                self.send(now_ns, peer, (key::ALTER_PARTITION_REASSIGNMENTS, 1), &body, effects);
            }
            (Step::Execute, Command::MoveReplica { name, partition, log_dir, .. }) => {
                let topic = AlterReplicaLogDirTopic::default()
                    .with_name(TopicName(text(name)))
                    .with_partitions(vec![*partition as i32]);
                let directory =
                    AlterReplicaLogDir::default().with_path(text(log_dir)).with_topics(vec![topic]);
                let body = AlterReplicaLogDirsRequest::default().with_dirs(vec![directory]);
                self.send(now_ns, peer, (key::ALTER_REPLICA_LOG_DIRS, 2), &body, effects);
            }
            (Step::Execute, Command::ElectPreferred) => {
                let body = ElectLeadersRequest::default()
                    .with_election_type(PREFERRED)
                    .with_topic_partitions(None)
                    .with_timeout_ms(timeout_ms);
                self.send(now_ns, peer, (key::ELECT_LEADERS, 2), &body, effects);
            }
            (Step::Execute, Command::AddVoter { node, directory }) => {
                self.send(
                    now_ns,
                    peer,
                    (key::ADD_RAFT_VOTER, 1),
                    &addition(*node, *directory),
                    effects,
                );
            }
            (Step::Execute, Command::RemoveVoter { node, directory }) => {
                let body = RemoveRaftVoterRequest::default()
                    .with_cluster_id(None)
                    .with_voter_id(i32::from(*node))
                    .with_voter_directory_id(*directory);
                self.send(now_ns, peer, (key::REMOVE_RAFT_VOTER, 0), &body, effects);
            }
        }
    }

    fn send<B: Encodable>(
        &mut self,
        now_ns: u64,
        peer: Peer,
        (api_key, highest): (i16, i16),
        body: &B,
        effects: &mut Vec<ClientEffect>,
    ) {
        let Some(version) = self.cluster.connections.version(peer, api_key, highest) else {
            self.retry(now_ns);
            return;
        };
        self.request_in_flight = true;
        // The broker has its own timeout; this one leaves time for its response.
        let timeout_ns = self.cluster.request_timeout_ns / 3 * 4;
        let request = Some(self.step);
        self.cluster.send(now_ns, peer, api_key, version, body, timeout_ns, request, effects);
    }

    pub(super) fn on_response(
        &mut self,
        peer: Peer,
        step: Step,
        version: i16,
        body: Bytes,
    ) -> Result<Progress, String> {
        let Some(command) = self.commands.front() else { return Ok(Progress::Retry) };
        if let Command::DeleteRecords { partition, percent, .. } = command {
            let (partition, percent) = (*partition as usize, i64::from(*percent));
            return self.on_deletion_response(peer, step, version, body, (partition, percent));
        }
        match (step, command) {
            (Step::Wait, _) => Ok(self.on_metadata(&read(peer, version, body)?)),
            (Step::Describe, _) => Ok(self.on_settings(&read(peer, version, body)?)),
            (Step::LogEnd | Step::Delete, _) | (_, Command::DeleteRecords { .. }) => {
                unreachable!("handled above")
            }
            (Step::Execute, Command::CreateTopic { .. }) => {
                let response: CreateTopicsResponse = read(peer, version, body)?;
                let code = response.topics.first().map(|topic| topic.error_code);
                Ok(after(code, ErrorCode::TopicAlreadyExists))
            }
            (Step::Execute, Command::DeleteTopic { .. }) => {
                let response: DeleteTopicsResponse = read(peer, version, body)?;
                let code = response.responses.first().map(|topic| topic.error_code);
                // It does not exist: an earlier request succeeded, but its response was lost.
                let is_over = code == Some(0) || code == Some(ErrorCode::UnknownTopicId.code());
                Ok(if is_over { Progress::Done } else { Progress::Retry })
            }
            (Step::Execute, Command::AlterTopic { .. }) => {
                let response: IncrementalAlterConfigsResponse = read(peer, version, body)?;
                let code = response.responses.first().map(|resource| resource.error_code);
                Ok(after(code, ErrorCode::None))
            }
            (Step::Execute, Command::AlterGroup { .. }) => {
                let response: IncrementalAlterConfigsResponse = read(peer, version, body)?;
                Ok(match response.responses.first().map(|resource| resource.error_code) {
                    Some(0) => Progress::Done,
                    code => after(code, ErrorCode::None),
                })
            }
            (Step::Execute, Command::CreatePartitions { .. }) => {
                let response: CreatePartitionsResponse = read(peer, version, body)?;
                let code = response.results.first().map(|topic| topic.error_code);
                // The topic already has this many partitions: an earlier request succeeded, but its
                // response was lost.
                Ok(after(code, ErrorCode::InvalidPartitions))
            }
            (Step::Execute, Command::Reassign { .. }) => {
                let response: AlterPartitionReassignmentsResponse = read(peer, version, body)?;
                let partition =
                    response.responses.first().and_then(|topic| topic.partitions.first());
                let code = partition.map_or(response.error_code, |partition| partition.error_code);
                // A target that is refused, or nothing to cancel.
                let refused = [
                    ErrorCode::InvalidReplicaAssignment,
                    ErrorCode::NoReassignmentInProgress,
                    ErrorCode::UnknownTopicOrPartition,
                ];
                let is_over = code == 0 || refused.iter().any(|error| error.code() == code);
                Ok(if is_over { Progress::Done } else { Progress::Retry })
            }
            (Step::Execute, Command::MoveReplica { .. }) => {
                read::<AlterReplicaLogDirsResponse>(peer, version, body)?;
                Ok(Progress::Done)
            }
            (Step::Execute, Command::ElectPreferred) => {
                let response: ElectLeadersResponse = read(peer, version, body)?;
                let is_over = response.error_code == 0
                    || response.error_code == ErrorCode::ElectionNotNeeded.code();
                Ok(if is_over { Progress::Done } else { Progress::Retry })
            }
            (Step::Execute, Command::AddVoter { .. }) => {
                let response: AddRaftVoterResponse = read(peer, version, body)?;
                Ok(after_voter_change(response.error_code, ErrorCode::DuplicateVoter))
            }
            (Step::Execute, Command::RemoveVoter { .. }) => {
                let response: RemoveRaftVoterResponse = read(peer, version, body)?;
                Ok(after_voter_change(response.error_code, ErrorCode::VoterNotFound))
            }
        }
    }

    /// Handles the responses on the way to deleting records of a partition.
    fn on_deletion_response(
        &mut self,
        peer: Peer,
        step: Step,
        version: i16,
        body: Bytes,
        (partition, percent): (usize, i64),
    ) -> Result<Progress, String> {
        match step {
            Step::LogEnd => {
                let response: ListOffsetsResponse = read(peer, version, body)?;
                let found = response.topics.first().and_then(|topic| topic.partitions.first());
                let Some(found) = found.filter(|found| found.error_code == 0) else {
                    return Ok(Progress::Retry);
                };
                self.delete_before = Some(found.offset * percent / 100);
                Ok(Progress::Next(Step::Delete))
            }
            Step::Delete => {
                let response: DeleteRecordsResponse = read(peer, version, body)?;
                let found = response.topics.first().and_then(|topic| topic.partitions.first());
                let Some(found) = found else { return Ok(Progress::Retry) };
                let before = self.delete_before.unwrap_or(0);
                if found.error_code == 0 && found.low_watermark < before {
                    return Err(format!(
                        "broker {} deleted the records below offset {before}, \
                         but the low watermark is {}",
                        peer.broker, found.low_watermark
                    ));
                }
                // After a loss, the log may end before the offset.
                let is_over = [ErrorCode::None, ErrorCode::OffsetOutOfRange]
                    .iter()
                    .any(|error| error.code() == found.error_code);
                Ok(if is_over { Progress::Done } else { Progress::Retry })
            }
            _ => {
                let response: MetadataResponse = read(peer, version, body)?;
                let partitions = response.topics.first().map(|topic| topic.partitions.as_slice());
                let mut partitions = partitions.into_iter().flatten();
                let found = partitions.find(|result| result.partition_index as usize == partition);
                let Some(found) = found.filter(|found| found.leader_id.0 >= 0) else {
                    return Ok(Progress::Retry);
                };
                self.leader = found.leader_id.0;
                let is_known = self.delete_before.is_some();
                Ok(Progress::Next(if is_known { Step::Delete } else { Step::LogEnd }))
            }
        }
    }

    fn on_metadata(&mut self, response: &MetadataResponse) -> Progress {
        let Some(command) = self.commands.front() else { return Progress::Retry };
        let Some(topic) = response.topics.first().filter(|topic| topic.error_code == 0) else {
            return Progress::Retry;
        };
        let is_new = matches!(command, Command::CreateTopic { .. });
        if is_new && self.created.values().any(|id| *id == topic.topic_id) {
            return Progress::Retry;
        }
        let count = topic.partitions.len();
        let ready = match command {
            Command::CreateTopic { spec, .. } => {
                let factor = usize::from(spec.replication_factor);
                let whole = topic.partitions.iter().all(|p| p.isr_nodes.len() >= factor);
                count >= spec.partitions as usize && whole
            }
            Command::CreatePartitions { count: wanted, .. } => count >= *wanted as usize,
            _ => true,
        };
        let led = topic.partitions.iter().all(|partition| partition.leader_id.0 >= 0);
        if !ready || (is_new && !led) || count == 0 {
            return Progress::Retry;
        }
        self.topic_id = topic.topic_id;
        self.partitions = count as u32;
        self.replication_factor = topic.partitions[0].replica_nodes.len() as u16;
        Progress::Next(Step::Describe)
    }

    fn on_settings(&self, response: &DescribeConfigsResponse) -> Progress {
        let Some(result) = response.results.first().filter(|result| result.error_code == 0) else {
            return Progress::Retry;
        };
        let reported = result.configs.iter().filter_map(|config| {
            config.value.as_ref().map(|value| (config.name.to_string(), value.to_string()))
        });
        let properties: BTreeMap<String, String> = reported.collect();
        if let Some(Command::AlterTopic { key, value, .. }) = self.commands.front()
            && properties.get(key) != Some(value)
        {
            return Progress::Retry;
        }
        let settings = effective(self.partitions, self.replication_factor, properties);
        Progress::Settings(Box::new(settings))
    }
}

fn creatable(topic: &scenario::Topic) -> CreatableTopic {
    let configs = topic.properties.iter().map(|(name, value)| {
        CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
    });
    CreatableTopic::default()
        .with_name(TopicName(text(&topic.name)))
        .with_num_partitions(topic.partitions as i32)
        .with_replication_factor(topic.replication_factor as i16)
        .with_configs(configs.collect())
}

/// The progress after the response to a change. `also`: the error code that means that an earlier
/// attempt succeeded.
fn after(error_code: Option<i16>, also: ErrorCode) -> Progress {
    let Some(error_code) = error_code else { return Progress::Retry };
    if error_code == 0 || error_code == also.code() {
        return Progress::Next(Step::Wait);
    }
    let is_definite = ErrorCode::from_code(error_code).is_some_and(|error| {
        matches!(
            error,
            ErrorCode::InvalidConfig
                | ErrorCode::InvalidRequest
                | ErrorCode::InvalidTopicException
                | ErrorCode::InvalidPartitions
                | ErrorCode::PolicyViolation
                | ErrorCode::UnsupportedVersion
        )
    });
    if is_definite { Progress::Failed(name_of(error_code)) } else { Progress::Retry }
}

/// The settings that decide durability, taken from the properties.
fn effective(
    partitions: u32,
    replication_factor: u16,
    properties: BTreeMap<String, String>,
) -> TopicSettings {
    let number = |name: &str, absent: i64| {
        properties.get(name).and_then(|value| value.parse::<i64>().ok()).unwrap_or(absent)
    };
    let word = |name: &str, absent: &str| {
        properties.get(name).cloned().unwrap_or_else(|| absent.to_owned())
    };
    TopicSettings {
        partitions,
        replication_factor,
        min_insync_replicas: u16::try_from(number("min.insync.replicas", 1)).unwrap_or(1),
        unclean_leader_election: word("unclean.leader.election.enable", "false") == "true",
        cleanup_policy: word("cleanup.policy", "delete"),
        retention_ms: number("retention.ms", 604_800_000),
        retention_bytes: number("retention.bytes", -1),
        message_timestamp_type: word("message.timestamp.type", "CreateTime"),
        flush_messages: number("flush.messages", i64::MAX),
        flush_ms: number("flush.ms", i64::MAX),
        properties,
    }
}

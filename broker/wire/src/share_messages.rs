//! The messages of share groups (KIP-932) in all versions of Kafka 4.3.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use uuid::Uuid;

use crate::structure::{Parts, messages, structures};

pub use crate::structure::Records;

impl ShareFetchResponse {
    /// Encodes the body without copying the records. [`crate::frame::encode_response_parts`] adds
    /// the response header.
    pub fn parts(&self, version: i16) -> Vec<Bytes> {
        Parts::of(self, version)
    }
}

messages! {
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
    ShareGroupDescribeRequest, ShareGroupDescribeResponse,
    ShareFetchRequest, ShareFetchResponse,
    ShareAcknowledgeRequest, ShareAcknowledgeResponse,
    InitializeShareGroupStateRequest, ReadShareGroupStateRequest, WriteShareGroupStateRequest,
    DeleteShareGroupStateRequest, ReadShareGroupStateSummaryRequest,
    ShareGroupStateChanged, ReadShareGroupStateResponse, ReadShareGroupStateSummaryResponse,
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
}

// The group coordinator.
structures! {
    ShareGroupHeartbeatRequest {
        group_id: String;
        member_id: String;
        /// 0: joins. -1: leaves.
        member_epoch: i32;
        rack_id: Option<String>;
        /// `None`: unchanged since the last heartbeat.
        subscribed_topic_names: Option<Vec<String>>;
    }

    ShareGroupHeartbeatResponse {
        throttle_time_ms: i32;
        error_code: i16;
        error_message: Option<String>;
        member_id: Option<String>;
        member_epoch: i32;
        heartbeat_interval_ms: i32;
        /// `None`: unchanged since the last response.
        assignment: Option<MemberPartitions>;
    }

    MemberPartitions {
        partitions: BTreeMap<Uuid, BTreeSet<i32>>;
    }

    ShareGroupDescribeRequest {
        group_ids: Vec<String>;
        include_authorized_operations: bool;
    }

    ShareGroupDescribeResponse {
        throttle_time_ms: i32;
        groups: Vec<DescribedShareGroup>;
    }

    DescribedShareGroup {
        error_code: i16;
        error_message: Option<String>;
        group_id: String;
        group_state: String;
        group_epoch: i32;
        assignment_epoch: i32;
        assignor_name: String;
        members: Vec<DescribedShareMember>;
        authorized_operations: i32;
    }

    DescribedShareMember {
        member_id: String;
        rack_id: Option<String>;
        member_epoch: i32;
        client_id: String;
        client_host: String;
        subscribed_topic_names: Vec<String>;
        assignment: DescribedPartitions;
    }

    DescribedPartitions {
        topics: Vec<TopicPartitions>;
    }

    TopicPartitions {
        topic_id: Uuid;
        topic_name: String;
        partitions: Vec<i32>;
    }

    DescribeShareGroupOffsetsRequest {
        groups: Vec<GroupOffsetsRequest>;
    }

    GroupOffsetsRequest {
        group_id: String;
        /// `None`: all partitions of the group.
        topics: Option<Vec<TopicOffsetsRequest>>;
    }

    TopicOffsetsRequest {
        topic_name: String;
        partitions: Vec<i32>;
    }

    DescribeShareGroupOffsetsResponse {
        throttle_time_ms: i32;
        groups: Vec<GroupOffsets>;
    }

    GroupOffsets {
        group_id: String;
        topics: Vec<TopicOffsets>;
        error_code: i16;
        error_message: Option<String>;
    }

    TopicOffsets {
        topic_name: String;
        topic_id: Uuid;
        partitions: Vec<PartitionOffset>;
    }

    PartitionOffset {
        partition: i32;
        start_offset: i64;
        leader_epoch: i32;
        lag: i64 => since 1 or -1;
        error_code: i16;
        error_message: Option<String>;
    }

    AlterShareGroupOffsetsRequest {
        group_id: String;
        topics: Vec<AlteredTopic>;
    }

    AlteredTopic {
        topic_name: String;
        partitions: Vec<AlteredPartition>;
    }

    AlteredPartition {
        partition: i32;
        start_offset: i64;
    }

    AlterShareGroupOffsetsResponse {
        throttle_time_ms: i32;
        error_code: i16;
        error_message: Option<String>;
        topics: Vec<AlteredTopicResult>;
    }

    AlteredTopicResult {
        topic_name: String;
        topic_id: Uuid;
        partitions: Vec<PartitionResult>;
    }

    /// The result for one partition of a request.
    PartitionResult {
        partition: i32;
        error_code: i16;
        error_message: Option<String>;
    }

    DeleteShareGroupOffsetsRequest {
        group_id: String;
        topics: Vec<DeletedTopic>;
    }

    DeletedTopic {
        topic_name: String;
    }

    DeleteShareGroupOffsetsResponse {
        throttle_time_ms: i32;
        error_code: i16;
        error_message: Option<String>;
        topics: Vec<DeletedTopicResult>;
    }

    DeletedTopicResult {
        topic_name: String;
        topic_id: Uuid;
        error_code: i16;
        error_message: Option<String>;
    }
}

// The leaders of partitions.
structures! {
    ShareFetchRequest {
        group_id: Option<String>;
        member_id: Option<String>;
        /// 0: opens a session. -1: closes it.
        share_session_epoch: i32;
        max_wait_ms: i32;
        min_bytes: i32;
        max_bytes: i32;
        max_records: i32;
        /// How many records one batch of acquired records should have.
        batch_size: i32;
        /// 0: whole batches of the log. 1: never more than `max_records`.
        share_acquire_mode: i8 => since 2 or 0;
        /// The request only renews acquisition locks.
        is_renew_ack: bool => since 2 or false;
        topics: Vec<AcknowledgedTopic>;
        forgotten_topics: BTreeMap<Uuid, BTreeSet<i32>>;
    }

    AcknowledgedTopic {
        topic_id: Uuid;
        partitions: Vec<AcknowledgedPartition>;
    }

    AcknowledgedPartition {
        partition: i32;
        batches: Vec<AcknowledgementBatch>;
    }

    AcknowledgementBatch {
        first_offset: i64;
        last_offset: i64;
        /// One for all offsets, or one for each: 0 gap, 1 accept, 2 release, 3 reject, 4 renew.
        types: Vec<i8>;
    }

    ShareFetchResponse {
        throttle_time_ms: i32;
        error_code: i16;
        error_message: Option<String>;
        acquisition_lock_timeout_ms: i32;
        topics: Vec<ShareFetchedTopic>;
        node_endpoints: Vec<LeaderEndpoint>;
    }

    ShareFetchedTopic {
        topic_id: Uuid;
        partitions: Vec<ShareFetchedPartition>;
    }

    ShareFetchedPartition {
        partition: i32;
        error_code: i16;
        error_message: Option<String>;
        acknowledge_error_code: i16;
        acknowledge_error_message: Option<String>;
        current_leader: CurrentLeader;
        records: Records;
        acquired: Vec<AcquiredRecords>;
    }

    CurrentLeader {
        leader_id: i32;
        leader_epoch: i32;
    }

    AcquiredRecords {
        first_offset: i64;
        last_offset: i64;
        delivery_count: i16;
    }

    LeaderEndpoint {
        node_id: i32;
        host: String;
        port: i32;
        rack: Option<String>;
    }

    ShareAcknowledgeRequest {
        group_id: Option<String>;
        member_id: Option<String>;
        share_session_epoch: i32;
        is_renew_ack: bool => since 2 or false;
        topics: Vec<AcknowledgedTopic>;
    }

    ShareAcknowledgeResponse {
        throttle_time_ms: i32;
        error_code: i16;
        error_message: Option<String>;
        acquisition_lock_timeout_ms: i32 => since 2 or 0;
        topics: Vec<AcknowledgedTopicResult>;
        node_endpoints: Vec<LeaderEndpoint>;
    }

    AcknowledgedTopicResult {
        topic_id: Uuid;
        partitions: Vec<AcknowledgedPartitionResult>;
    }

    AcknowledgedPartitionResult {
        partition: i32;
        error_code: i16;
        error_message: Option<String>;
        current_leader: CurrentLeader;
    }
}

// The share coordinator.
structures! {
    InitializeShareGroupStateRequest {
        group_id: String;
        topics: Vec<InitializedTopic>;
    }

    InitializedTopic {
        topic_id: Uuid;
        partitions: Vec<InitializedPartition>;
    }

    InitializedPartition {
        partition: i32;
        state_epoch: i32;
        /// -1: the leader decides when records are first fetched.
        start_offset: i64;
    }

    ReadShareGroupStateRequest {
        group_id: String;
        topics: Vec<ReadTopic>;
    }

    ReadShareGroupStateSummaryRequest {
        group_id: String;
        topics: Vec<ReadTopic>;
    }

    ReadTopic {
        topic_id: Uuid;
        partitions: Vec<ReadPartition>;
    }

    ReadPartition {
        partition: i32;
        leader_epoch: i32;
    }

    WriteShareGroupStateRequest {
        group_id: String;
        topics: Vec<WrittenTopic>;
    }

    WrittenTopic {
        topic_id: Uuid;
        partitions: Vec<WrittenPartition>;
    }

    WrittenPartition {
        partition: i32;
        state_epoch: i32;
        leader_epoch: i32;
        /// -1: unchanged.
        start_offset: i64;
        /// The number of accepted and archived records from the start offset on. -1: unknown.
        delivery_complete_count: i32 => since 1 or -1;
        batches: Vec<StateBatch>;
    }

    /// Records with the same state of delivery.
    StateBatch {
        first_offset: i64;
        last_offset: i64;
        /// 0: available. 2: accepted. 4: archived.
        delivery_state: i8;
        delivery_count: i16;
    }

    DeleteShareGroupStateRequest {
        group_id: String;
        topics: Vec<DeletedPartitions>;
    }

    DeletedPartitions {
        topic_id: Uuid;
        partitions: Vec<DeletedPartition>;
    }

    DeletedPartition {
        partition: i32;
    }

    /// The response to InitializeShareGroupState, WriteShareGroupState and DeleteShareGroupState.
    ShareGroupStateChanged {
        results: Vec<TopicResult>;
    }

    TopicResult {
        topic_id: Uuid;
        partitions: Vec<PartitionResult>;
    }

    ReadShareGroupStateResponse {
        results: Vec<TopicState>;
    }

    TopicState {
        topic_id: Uuid;
        partitions: Vec<PartitionState>;
    }

    PartitionState {
        partition: i32;
        error_code: i16;
        error_message: Option<String>;
        state_epoch: i32;
        /// -1: not decided yet.
        start_offset: i64;
        batches: Vec<StateBatch>;
    }

    ReadShareGroupStateSummaryResponse {
        results: Vec<TopicSummary>;
    }

    TopicSummary {
        topic_id: Uuid;
        partitions: Vec<PartitionSummary>;
    }

    PartitionSummary {
        partition: i32;
        error_code: i16;
        error_message: Option<String>;
        state_epoch: i32;
        leader_epoch: i32;
        start_offset: i64;
        delivery_complete_count: i32 => since 1 or -1;
    }
}

#[cfg(test)]
mod tests;

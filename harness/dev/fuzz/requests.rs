//! The request type of each API, for the target `frames` and its seeds.

use bytes::{Bytes, BytesMut};
use wire::{Encodable, Guarded, api, frame};

/// The functions of a request type. They take the version of the format.
pub struct RequestType {
    name: &'static str,
    /// Encodes a body with default values, if the version allows them.
    pub default_body: fn(i16) -> Option<Bytes>,
    /// Decodes a body and encodes it again. `None`: it is malformed.
    pub reencode: fn(Bytes, i16) -> Option<Bytes>,
}

impl RequestType {
    /// Panics if the table below lacks the API, so that a new API cannot be left out.
    pub fn for_key(api_key: i16) -> &'static RequestType {
        let name = api::api_name(api_key);
        let found = TYPES.iter().find(|request| request.name.strip_suffix("Request") == Some(name));
        found.unwrap_or_else(|| panic!("add {name}Request to requests.rs"))
    }
}

fn encode(request: &impl Encodable, version: i16) -> Option<Bytes> {
    let mut body = BytesMut::new();
    request.encode(&mut body, version).ok().map(|()| body.freeze())
}

fn reencode<T: Guarded + Encodable>(mut body: Bytes, version: i16) -> Option<Bytes> {
    let decoded = frame::decode_request::<T>(&mut body, version).inspect_err(|error| {
        let disagree = error.to_string().contains("remain after the message");
        assert!(!disagree, "the schema differs from the decoder: {error}");
    });
    Some(encode(&decoded.ok()?, version).expect("a decoded request can be encoded"))
}

macro_rules! types {
    ($($module:ident { $($name:ident)* })*) => {
        &[$($(RequestType {
            name: stringify!($name),
            default_body: |version| encode(&wire::$module::$name::default(), version),
            reencode: reencode::<wire::$module::$name>,
        },)*)*]
    };
}

static TYPES: &[RequestType] = types! {
    messages {
        ProduceRequest FetchRequest ListOffsetsRequest MetadataRequest OffsetCommitRequest
        OffsetFetchRequest FindCoordinatorRequest JoinGroupRequest HeartbeatRequest
        LeaveGroupRequest SyncGroupRequest DescribeGroupsRequest ListGroupsRequest
        ApiVersionsRequest CreateTopicsRequest DeleteTopicsRequest InitProducerIdRequest
        OffsetForLeaderEpochRequest DescribeConfigsRequest CreatePartitionsRequest
        DeleteGroupsRequest ElectLeadersRequest IncrementalAlterConfigsRequest
        ListPartitionReassignmentsRequest VoteRequest BeginQuorumEpochRequest EndQuorumEpochRequest
        DescribeQuorumRequest AlterPartitionRequest EnvelopeRequest FetchSnapshotRequest
        DescribeClusterRequest BrokerRegistrationRequest BrokerHeartbeatRequest
        UnregisterBrokerRequest AllocateProducerIdsRequest ControllerRegistrationRequest
        DescribeTopicPartitionsRequest AlterPartitionReassignmentsRequest DeleteRecordsRequest
        DescribeLogDirsRequest DescribeProducersRequest OffsetDeleteRequest
        AssignReplicasToDirsRequest ListConfigResourcesRequest ConsumerGroupDescribeRequest
        RemoveRaftVoterRequest UpdateRaftVoterRequest AlterConfigsRequest AlterReplicaLogDirsRequest
        ListTransactionsRequest DescribeTransactionsRequest DescribeAclsRequest CreateAclsRequest
        DeleteAclsRequest DescribeClientQuotasRequest AlterClientQuotasRequest
        DescribeUserScramCredentialsRequest AlterUserScramCredentialsRequest UpdateFeaturesRequest
        SaslHandshakeRequest SaslAuthenticateRequest CreateDelegationTokenRequest
        RenewDelegationTokenRequest ExpireDelegationTokenRequest DescribeDelegationTokenRequest
        AddPartitionsToTxnRequest AddOffsetsToTxnRequest EndTxnRequest TxnOffsetCommitRequest
        ConsumerGroupHeartbeatRequest
    }
    share_messages {
        ShareGroupHeartbeatRequest ShareGroupDescribeRequest ShareFetchRequest
        ShareAcknowledgeRequest InitializeShareGroupStateRequest ReadShareGroupStateRequest
        WriteShareGroupStateRequest DeleteShareGroupStateRequest ReadShareGroupStateSummaryRequest
        DescribeShareGroupOffsetsRequest AlterShareGroupOffsetsRequest
        DeleteShareGroupOffsetsRequest
    }
    streams_messages {
        StreamsGroupHeartbeatRequest StreamsGroupDescribeRequest
    }
    voter_messages {
        AddRaftVoterRequest
    }
    end_markers {
        WriteTxnMarkersRequest
    }
};

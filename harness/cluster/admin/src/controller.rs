//! Responses to requests that only the active controller carries out. Not every implementation
//! forwards such requests.

use wire::Guarded;
use wire::error::ErrorCode;
use wire::messages::{
    AlterPartitionReassignmentsResponse, CreatePartitionsResponse, CreateTopicsResponse,
    DeleteTopicsResponse, DescribeQuorumResponse, ElectLeadersResponse,
    IncrementalAlterConfigsResponse, ListPartitionReassignmentsResponse, RemoveRaftVoterResponse,
    UnregisterBrokerResponse,
};
use wire::voter_messages::AddRaftVoterResponse;

pub(crate) trait ControllerResponse: Guarded {
    /// Whether the broker has refused the request because it is not the controller.
    fn is_not_controller(&self) -> bool;
}

/// Implements [`ControllerResponse`]. Each line has a type, and the parts of such a response that
/// have error codes.
macro_rules! controller_responses {
    ($($message:ty: |$response:ident| $parts:expr;)+) => {
        $(impl ControllerResponse for $message {
            fn is_not_controller(&self) -> bool {
                let $response = self;
                $parts.iter().any(|part| part.error_code == ErrorCode::NotController.code())
            }
        })+
    };
}

controller_responses! {
    AddRaftVoterResponse: |response| [response];
    AlterPartitionReassignmentsResponse: |response| [response];
    CreatePartitionsResponse: |response| response.results;
    CreateTopicsResponse: |response| response.topics;
    DeleteTopicsResponse: |response| response.responses;
    DescribeQuorumResponse: |response| [response];
    ElectLeadersResponse: |response| [response];
    IncrementalAlterConfigsResponse: |response| response.responses;
    ListPartitionReassignmentsResponse: |response| [response];
    RemoveRaftVoterResponse: |response| [response];
    UnregisterBrokerResponse: |response| [response];
}

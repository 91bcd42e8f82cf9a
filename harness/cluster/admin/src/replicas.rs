//! Moves replicas between brokers, and unregisters brokers.
//!
//! A response without an error means that the controller has accepted the change. Brokers may apply
//! it later.

use crate::connection::{Admin, AdminError, Api};
use crate::describe::{check, ids, topic_name};
use model::admin::ReplicaAssignment;
use std::collections::BTreeMap;
use wire::error::ErrorCode;
use wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, UnregisterBrokerRequest,
    UnregisterBrokerResponse,
};

const TIMEOUT_MS: i32 = 10_000;

/// The replicas that a reassignment in progress changes. The metadata lists both kinds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reassignment {
    pub topic: String,
    pub partition: u32,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

impl Admin {
    /// Starts reassignments; copying the replicas may take long.
    ///
    /// # Errors
    /// The controller does not respond, or refuses a reassignment. It still starts the others.
    pub fn reassign(&mut self, assignments: &[ReplicaAssignment]) -> Result<(), AdminError> {
        let mut topics: BTreeMap<&str, Vec<ReassignablePartition>> = BTreeMap::new();
        for assignment in assignments {
            let replicas = assignment.replicas.iter().map(|id| BrokerId(*id)).collect();
            let partition = ReassignablePartition::default()
                .with_partition_index(assignment.partition as i32)
                .with_replicas(Some(replicas));
            topics.entry(&assignment.topic).or_default().push(partition);
        }
        let topics = topics.into_iter().map(|(name, partitions)| {
            ReassignableTopic::default().with_name(topic_name(name)).with_partitions(partitions)
        });
        self.alter_reassignments(topics.collect())
    }

    /// Cancels the reassignment of a partition, which keeps its former replicas. Returns `false` if
    /// none was in progress.
    ///
    /// # Errors
    /// The controller does not respond, or refuses the request.
    pub fn cancel_reassignment(&mut self, topic: &str, partition: u32) -> Result<bool, AdminError> {
        let partition = ReassignablePartition::default()
            .with_partition_index(partition as i32)
            .with_replicas(None);
        let topic = ReassignableTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![partition]);
        match self.alter_reassignments(vec![topic]) {
            Ok(()) => Ok(true),
            Err(AdminError::Broker { error_code, .. })
                if error_code == ErrorCode::NoReassignmentInProgress as i16 =>
            {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    fn alter_reassignments(&mut self, topics: Vec<ReassignableTopic>) -> Result<(), AdminError> {
        let request = AlterPartitionReassignmentsRequest::default()
            .with_timeout_ms(TIMEOUT_MS)
            .with_topics(topics);
        let api = Api::ALTER_PARTITION_REASSIGNMENTS;
        let (address, response): (_, AlterPartitionReassignmentsResponse) =
            self.send_to_controller(api, &request)?;
        check(&address, api, response.error_code, response.error_message.as_ref())?;
        for result in response.responses.iter().flat_map(|topic| &topic.partitions) {
            check(&address, api, result.error_code, result.error_message.as_ref())?;
        }
        Ok(())
    }

    /// Every partition with a reassignment in progress.
    ///
    /// # Errors
    /// The controller does not respond, or refuses the request.
    pub fn reassignments(&mut self) -> Result<Vec<(String, u32)>, AdminError> {
        let all = self.describe_reassignments()?;
        Ok(all.into_iter().map(|moved| (moved.topic, moved.partition)).collect())
    }

    /// Every reassignment in progress.
    ///
    /// # Errors
    /// The controller does not respond, or refuses the request.
    pub fn describe_reassignments(&mut self) -> Result<Vec<Reassignment>, AdminError> {
        let request = ListPartitionReassignmentsRequest::default()
            .with_timeout_ms(TIMEOUT_MS)
            .with_topics(None);
        let api = Api::LIST_PARTITION_REASSIGNMENTS;
        let (address, response): (_, ListPartitionReassignmentsResponse) =
            self.send_to_controller(api, &request)?;
        check(&address, api, response.error_code, response.error_message.as_ref())?;
        let all = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| Reassignment {
                topic: topic.name.to_string(),
                partition: partition.partition_index as u32,
                adding: ids(&partition.adding_replicas),
                removing: ids(&partition.removing_replicas),
            })
        });
        Ok(all.collect())
    }

    /// Unregisters a broker that will not return. Succeeds if it is not registered.
    ///
    /// # Errors
    /// The controller does not respond, or refuses the request.
    pub fn unregister_broker(&mut self, broker: i32) -> Result<(), AdminError> {
        let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(broker));
        let api = Api::UNREGISTER_BROKER;
        let (address, response): (_, UnregisterBrokerResponse) =
            self.send_to_controller(api, &request)?;
        let is_known = response.error_code != ErrorCode::BrokerIdNotRegistered as i16;
        let error_code = if is_known { response.error_code } else { 0 };
        check(&address, api, error_code, response.error_message.as_ref())
    }
}

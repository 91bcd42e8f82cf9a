//! Reads the wall clock of a node: from the timestamp that a broker gives a record, or from the
//! active controller.

use crate::append::{one_record_request, produce_result};
use crate::connection::{Admin, AdminError, Api};
use crate::describe::{check, quorum_request, topic_name};
use std::collections::BTreeMap;
use wire::StrBytes;
use wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use wire::messages::{BrokerId, CreateTopicsRequest, CreateTopicsResponse, DescribeQuorumResponse};

const TIMEOUT_MS: i32 = 10_000;

impl Admin {
    /// Creates a topic with one partition for each broker, which has its only replica there. The
    /// brokers give its records their own time (LogAppendTime).
    ///
    /// # Errors
    /// The controller does not respond, or refuses: TOPIC_ALREADY_EXISTS if the topic exists.
    pub fn create_clock_topic(&mut self, name: &str, brokers: &[i32]) -> Result<(), AdminError> {
        let partitions = (0..).zip(brokers).map(|(partition, broker)| {
            CreatableReplicaAssignment::default()
                .with_partition_index(partition)
                .with_broker_ids(vec![BrokerId(*broker)])
        });
        let settings = BTreeMap::from([
            ("message.timestamp.type", "LogAppendTime"),
            ("min.insync.replicas", "1"),
        ]);
        let settings = settings.into_iter().map(|(name, value)| {
            CreatableTopicConfig::default()
                .with_name(StrBytes::from_static_str(name))
                .with_value(Some(StrBytes::from_static_str(value)))
        });
        // With assignments, the number of partitions and the replication factor must be -1.
        let topic = CreatableTopic::default()
            .with_name(topic_name(name))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(partitions.collect())
            .with_configs(settings.collect());
        let request =
            CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
        let (address, response): (_, CreateTopicsResponse) =
            self.send_to_controller(Api::CREATE_TOPICS, &request)?;
        response.topics.iter().try_for_each(|topic| {
            check(&address, Api::CREATE_TOPICS, topic.error_code, topic.error_message.as_ref())
        })
    }

    /// The wall clock of the broker at this address, in milliseconds since the epoch: the timestamp
    /// of a record that is appended to its partition of the clock topic.
    ///
    /// # Errors
    /// The broker does not respond, refuses the record, or does not give it a timestamp.
    pub fn broker_time_ms(
        &mut self,
        address: &str,
        topic: &str,
        partition: u32,
    ) -> Result<i64, AdminError> {
        let response =
            self.send(address, Api::PRODUCE, &one_record_request(topic, partition, 0))?;
        match produce_result(address, response)?.log_append_time_ms {
            time_ms @ 0.. => Ok(time_ms),
            _ => Err(AdminError::Protocol {
                address: address.to_string(),
                api: Api::PRODUCE.name,
                reason: "the record has no log append time".to_string(),
            }),
        }
    }

    /// The wall clock of the active controller at this address, in milliseconds since the epoch:
    /// the time at which it caught up with its own log.
    ///
    /// # Errors
    /// The node does not respond, returns an error, or is not the active controller.
    pub fn controller_time_ms(&mut self, address: &str, id: i32) -> Result<i64, AdminError> {
        let api = Api::DESCRIBE_QUORUM;
        let response: DescribeQuorumResponse = self.send(address, api, &quorum_request())?;
        check(address, api, response.error_code, response.error_message.as_ref())?;
        let state = response.topics.first().and_then(|topic| topic.partitions.first());
        if let Some(state) = state {
            check(address, api, state.error_code, state.error_message.as_ref())?;
        }
        let own = state
            .filter(|state| state.leader_id.0 == id)
            .and_then(|state| state.current_voters.iter().find(|voter| voter.replica_id.0 == id));
        let time_ms = own.map(|own| own.last_caught_up_timestamp).filter(|time_ms| *time_ms > 0);
        time_ms.ok_or_else(|| AdminError::Protocol {
            address: address.to_string(),
            api: api.name,
            reason: "it is not the active controller, so it does not report its own time"
                .to_string(),
        })
    }
}

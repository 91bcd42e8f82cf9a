//! Changes topics: their settings, their number of partitions, and their records.
//!
//! A response without an error means that the controller has accepted the change. Brokers may apply
//! it later.

use crate::connection::{Admin, AdminError, Api};
use crate::describe::{TOPIC_RESOURCE, TOPIC_SOURCE, check, settings_request, topic_name};
use model::admin::TopicSetting;
use wire::StrBytes;
use wire::error::ErrorCode;
use wire::messages::create_partitions_request::CreatePartitionsTopic;
use wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use wire::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, DeleteRecordsRequest, DeleteRecordsResponse,
    DescribeConfigsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};

/// Kafka's AlterConfigOp.OpType.
const SET: i8 = 0;
const DELETE: i8 = 1;
const TIMEOUT_MS: i32 = 10_000;
/// How long a leader waits for its followers to delete records. It must be shorter than the
/// client's own timeout.
const FOLLOWERS_MS: i32 = 400;

impl Admin {
    /// One setting of a topic by Kafka's name; `None` if it does not exist.
    ///
    /// # Errors
    /// No broker responds, the topic does not exist, or the account may not describe it.
    pub fn topic_setting(
        &mut self,
        topic: &str,
        key: &str,
    ) -> Result<Option<TopicSetting>, AdminError> {
        let request = settings_request(TOPIC_RESOURCE, topic);
        let (address, response): (_, DescribeConfigsResponse) =
            self.send_to_any(Api::DESCRIBE_CONFIGS, &request)?;
        let Some(result) = response.results.first() else {
            let reason = "the response has no resource".to_string();
            return Err(AdminError::Protocol { address, api: Api::DESCRIBE_CONFIGS.name, reason });
        };
        check(&address, Api::DESCRIBE_CONFIGS, result.error_code, result.error_message.as_ref())?;
        let found = result.configs.iter().find(|config| config.name.as_str() == key);
        Ok(found.and_then(|config| {
            let value = config.value.as_ref()?.to_string();
            Some(TopicSetting { value, is_own: config.config_source == TOPIC_SOURCE })
        }))
    }

    /// Sets a value on the topic, or deletes it with `None`, so that the default applies.
    ///
    /// # Errors
    /// The controller does not respond, or refuses the change.
    pub fn set_topic_setting(
        &mut self,
        topic: &str,
        key: &str,
        value: Option<&str>,
    ) -> Result<(), AdminError> {
        self.set_setting(TOPIC_RESOURCE, topic, key, value)
    }

    pub(crate) fn set_setting(
        &mut self,
        resource_type: i8,
        name: &str,
        key: &str,
        value: Option<&str>,
    ) -> Result<(), AdminError> {
        self.alter_setting(setting_request(resource_type, name, key, value))
    }

    /// Asks whether the cluster would accept this value, without setting it.
    ///
    /// # Errors
    /// The controller does not respond, or would refuse the change.
    pub fn validate_topic_setting(
        &mut self,
        topic: &str,
        key: &str,
        value: &str,
    ) -> Result<(), AdminError> {
        let request = setting_request(TOPIC_RESOURCE, topic, key, Some(value));
        self.alter_setting(request.with_validate_only(true))
    }

    fn alter_setting(&mut self, request: IncrementalAlterConfigsRequest) -> Result<(), AdminError> {
        let api = Api::INCREMENTAL_ALTER_CONFIGS;
        let (address, response): (_, IncrementalAlterConfigsResponse) =
            self.send_to_controller(api, &request)?;
        for result in &response.responses {
            check(&address, api, result.error_code, result.error_message.as_ref())?;
        }
        Ok(())
    }

    /// Increases the number of partitions to `total`. The controller assigns their replicas.
    ///
    /// # Errors
    /// The controller does not respond, or refuses: INVALID_PARTITIONS if the topic has as many.
    pub fn create_partitions(&mut self, topic: &str, total: u32) -> Result<(), AdminError> {
        self.alter_partitions(partitions_request(topic, total))
    }

    /// Asks whether the cluster would accept this number of partitions, without creating any.
    ///
    /// # Errors
    /// The controller does not respond, or would refuse the change.
    pub fn validate_partitions(&mut self, topic: &str, total: u32) -> Result<(), AdminError> {
        self.alter_partitions(partitions_request(topic, total).with_validate_only(true))
    }

    fn alter_partitions(&mut self, request: CreatePartitionsRequest) -> Result<(), AdminError> {
        let api = Api::CREATE_PARTITIONS;
        let (address, response): (_, CreatePartitionsResponse) =
            self.send_to_controller(api, &request)?;
        for result in &response.results {
            check(&address, api, result.error_code, result.error_message.as_ref())?;
        }
        Ok(())
    }

    /// Deletes the records before an offset. Returns the low watermark, the lowest log start offset
    /// of all live replicas; `None` if the leader deleted the records, but a follower did not
    /// within the time limit.
    ///
    /// # Errors
    /// The broker does not respond, is not the leader, or refuses the deletion.
    pub fn delete_records(
        &mut self,
        leader: i32,
        topic: &str,
        partition: u32,
        before: i64,
    ) -> Result<Option<i64>, AdminError> {
        let requested = DeleteRecordsPartition::default()
            .with_partition_index(partition as i32)
            .with_offset(before);
        let topic = DeleteRecordsTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![requested]);
        let request =
            DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(FOLLOWERS_MS);
        let api = Api::DELETE_RECORDS;
        let (address, response): (_, DeleteRecordsResponse) =
            self.send_to_broker(leader, api, &request)?;
        let Some(result) = response.topics.first().and_then(|topic| topic.partitions.first())
        else {
            let reason = "the response has no partition".to_string();
            return Err(AdminError::Protocol { address, api: api.name, reason });
        };
        if result.error_code == ErrorCode::RequestTimedOut as i16 {
            return Ok(None);
        }
        check(&address, api, result.error_code, None)?;
        Ok(Some(result.low_watermark))
    }
}

fn setting_request(
    resource_type: i8,
    name: &str,
    key: &str,
    value: Option<&str>,
) -> IncrementalAlterConfigsRequest {
    let config = AlterableConfig::default()
        .with_name(StrBytes::from_string(key.to_string()))
        .with_config_operation(if value.is_some() { SET } else { DELETE })
        .with_value(value.map(|value| StrBytes::from_string(value.to_string())));
    let resource = AlterConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(StrBytes::from_string(name.to_string()))
        .with_configs(vec![config]);
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

fn partitions_request(topic: &str, total: u32) -> CreatePartitionsRequest {
    let requested = CreatePartitionsTopic::default()
        .with_name(topic_name(topic))
        .with_count(total as i32)
        .with_assignments(None);
    CreatePartitionsRequest::default().with_topics(vec![requested]).with_timeout_ms(TIMEOUT_MS)
}

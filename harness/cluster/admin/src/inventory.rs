//! Describes a whole cluster at once: the settings of many topics, features, and what the metadata
//! does not show. Every request needs at most the rights Describe and DescribeConfigs.

use crate::connection::{Admin, AdminError, Api};
use crate::describe::{TOPIC_RESOURCE, TOPIC_SOURCE, check, settings_request};
use std::collections::{BTreeMap, BTreeSet};
use wire::StrBytes;
use wire::messages::describe_configs_response::DescribeConfigsResult;
use wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, DescribeConfigsRequest, DescribeConfigsResponse,
    DescribeLogDirsRequest, DescribeLogDirsResponse,
};

/// The effective settings of a topic, by their origin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicConfig {
    /// Set on the topic, and therefore the same on all brokers.
    pub own: BTreeMap<String, String>,
    /// The defaults of the broker that responded.
    pub inherited: BTreeMap<String, String>,
}

impl Admin {
    /// The settings of each topic, or its error. `inherited`: the names of the defaults to keep.
    ///
    /// # Errors
    /// No broker responds, or none supports DescribeConfigs.
    pub fn topic_configs(
        &mut self,
        topics: &[&str],
        inherited: &[&str],
    ) -> Result<BTreeMap<String, Result<TopicConfig, AdminError>>, AdminError> {
        let resources =
            topics.iter().flat_map(|topic| settings_request(TOPIC_RESOURCE, topic).resources);
        let request = DescribeConfigsRequest::default().with_resources(resources.collect());
        let api = Api::DESCRIBE_CONFIGS;
        let (address, response): (_, DescribeConfigsResponse) = self.send_to_any(api, &request)?;
        let settings_in = |result: &DescribeConfigsResult| {
            let checked = check(&address, api, result.error_code, None);
            (result.resource_name.to_string(), checked.map(|()| topic_config(result, inherited)))
        };
        Ok(response.results.iter().map(settings_in).collect())
    }

    /// The level of a feature (KIP-584); 0: it is off. `None`: the software does not have it.
    ///
    /// # Errors
    /// No broker responds, or the one that does returns an error.
    pub fn feature_level(&mut self, name: &str) -> Result<Option<i16>, AdminError> {
        let (address, response): (_, ApiVersionsResponse) =
            match self.send_to_any(Api::FEATURES, &features_request()) {
                Err(AdminError::Unsupported { .. }) => return Ok(None),
                response => response?,
            };
        check(&address, Api::FEATURES, response.error_code, None)?;
        let finalized =
            response.finalized_features.iter().find(|feature| feature.name.as_str() == name);
        let is_supported =
            response.supported_features.iter().any(|feature| feature.name.as_str() == name);
        Ok(match finalized {
            Some(feature) => Some(feature.max_version_level),
            None if is_supported => Some(0),
            None => None,
        })
    }

    /// The highest level of a feature that this broker supports. `None`: it does not have it.
    ///
    /// # Errors
    /// The broker does not respond, or returns an error.
    pub fn highest_level(&mut self, broker: i32, name: &str) -> Result<Option<i16>, AdminError> {
        let (address, response): (_, ApiVersionsResponse) =
            match self.send_to_broker(broker, Api::FEATURES, &features_request()) {
                Err(AdminError::Unsupported { .. }) => return Ok(None),
                response => response?,
            };
        check(&address, Api::FEATURES, response.error_code, None)?;
        let mut features = response.supported_features.iter();
        Ok(features.find(|feature| feature.name.as_str() == name).map(|found| found.max_version))
    }

    /// The topics with a replica on this broker, also those that ACLs hide from the metadata.
    ///
    /// # Errors
    /// The broker does not respond, or the account may not describe the cluster.
    pub fn topics_stored_on(&mut self, broker: i32) -> Result<BTreeSet<String>, AdminError> {
        let (api, request) = (Api::LIST_LOGS, DescribeLogDirsRequest::default().with_topics(None));
        let (address, response): (_, DescribeLogDirsResponse) =
            self.send_to_broker(broker, api, &request)?;
        check(&address, api, response.error_code, None)?;
        // Before version 3, a broker refuses an account by returning no directories.
        if response.results.is_empty() {
            let reason = "it lists no log directory".to_string();
            return Err(AdminError::Protocol { address, api: api.name, reason });
        }
        let topics = response.results.iter().flat_map(|directory| &directory.topics);
        Ok(topics.map(|topic| topic.name.to_string()).collect())
    }

    /// Whether the cluster keeps its metadata in ZooKeeper.
    ///
    /// # Errors
    /// It has ZooKeeper, but no broker returns metadata. If none can be connected, this is `false`.
    pub fn has_zookeeper(&mut self) -> Result<bool, AdminError> {
        Ok(self.zookeeper_controller()?.is_some())
    }
}

fn features_request() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("highwater"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")))
}

fn topic_config(result: &DescribeConfigsResult, inherited: &[&str]) -> TopicConfig {
    let mut config = TopicConfig::default();
    for setting in result.configs.iter().filter(|setting| !setting.is_sensitive) {
        let Some(value) = &setting.value else { continue };
        if setting.config_source == TOPIC_SOURCE {
            config.own.insert(setting.name.to_string(), value.to_string());
        } else if inherited.contains(&setting.name.as_str()) {
            config.inherited.insert(setting.name.to_string(), value.to_string());
        }
    }
    config
}

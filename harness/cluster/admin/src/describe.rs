//! Describes a cluster: brokers, topics, partitions, the metadata quorum, and settings.

use crate::connection::{Admin, AdminError, Api};
use std::collections::BTreeMap;
use uuid::Uuid;
use wire::StrBytes;
use wire::error::ErrorCode;
use wire::messages::describe_cluster_response::DescribeClusterBroker;
use wire::messages::describe_configs_request::DescribeConfigsResource;
use wire::messages::describe_configs_response::DescribeConfigsResourceResult;
use wire::messages::describe_quorum_response::{PartitionData, ReplicaState};
use wire::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use wire::messages::describe_topic_partitions_response::{
    DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use wire::messages::metadata_request::MetadataRequestTopic;
use wire::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use wire::messages::{
    BrokerId, DescribeClusterRequest, DescribeClusterResponse, DescribeConfigsRequest,
    DescribeConfigsResponse, DescribeQuorumRequest, DescribeQuorumResponse,
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, MetadataRequest,
    MetadataResponse, TopicName, describe_quorum_request,
};

/// A broker with the address that it advertises to this client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    pub id: i32,
    pub host: String,
    pub port: i32,
    pub fenced: bool,
}

impl Broker {
    /// Its `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

/// The metadata of a cluster, according to the broker that responded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    pub cluster_id: Option<String>,
    pub brokers: Vec<Broker>,
    /// The `broker.rack` of the brokers that have one, by their ids.
    pub racks: BTreeMap<i32, String>,
    pub topics: Vec<Topic>,
}

/// The metadata of a topic, with its partitions in ascending order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    /// Zero if the cluster does not report it.
    pub id: Uuid,
    pub internal: bool,
    pub partitions: Vec<Partition>,
}

/// The leader and the replicas of a partition, by the ids of their brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    pub partition: u32,
    /// -1 if there is none.
    pub leader: i32,
    pub leader_epoch: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    pub offline: Vec<i32>,
    /// Eligible leader replicas (KIP-966), if the cluster reports them.
    pub elr: Vec<i32>,
}

/// The metadata quorum (KIP-595), according to its leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumState {
    pub leader: i32,
    pub epoch: i32,
    pub high_watermark: i64,
    pub voters: Vec<i32>,
    pub observers: Vec<i32>,
    /// The voters that have not fetched from the leader lately. Empty before Kafka 3.3, which does
    /// not report it (KIP-836).
    pub silent_voters: Vec<i32>,
    /// When each voter and observer last fetched, in milliseconds of the leader's clock; -1 before
    /// Kafka 3.3.
    pub last_fetch_ms: BTreeMap<i32, i64>,
    /// The log end offset of each voter, as its last fetch showed it.
    pub log_ends: BTreeMap<i32, i64>,
}

impl QuorumState {
    /// [`QuorumState::last_fetch_ms`] of one replica.
    pub fn fetched_ms(&self, id: i32) -> i64 {
        self.last_fetch_ms.get(&id).copied().unwrap_or(-1)
    }

    /// The voters that are not seen to have sent a fetch after this time of the leader's clock.
    pub fn silent_since(&self, time_ms: i64) -> Vec<i32> {
        let since_ms = time_ms.saturating_add(HELD_FETCH_MS);
        let is_silent = |id: &i32| *id != self.leader && self.fetched_ms(*id) <= since_ms;
        self.voters.iter().copied().filter(is_silent).collect()
    }

    /// The leader's clock when it responded, from its own entry. -1 before Kafka 3.3.
    pub fn leader_time_ms(&self) -> i64 {
        self.voters.iter().map(|id| self.fetched_ms(*id)).max().unwrap_or(-1)
    }
}

/// A voter fetches at least twice a second, and by default gives up its leader after two seconds
/// (`controller.quorum.fetch.timeout.ms`).
const VOTER_SILENT_MS: i64 = 3_000;
/// The leader holds a fetch for up to 500 ms (`KafkaRaftClient.MAX_FETCH_WAIT_MS`), and may record
/// it again when it responds.
const HELD_FETCH_MS: i64 = 600;

/// The most partitions in one response of DescribeTopicPartitions: Kafka's
/// `max.request.partition.size.limit`.
const PAGE_PARTITIONS_MAX: i32 = 2_000;

/// The effective value of a broker setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerSetting {
    /// `None` if the broker does not report it: Kafka hides secrets, and settings that it does not
    /// know.
    pub value: Option<String>,
    /// Kafka's default, not set anywhere.
    pub is_default: bool,
}

pub(crate) fn ids(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}

impl Admin {
    /// The metadata of these topics, or of all, from this broker, or from any. No topic is created.
    fn metadata(
        &mut self,
        broker: Option<i32>,
        names: Option<&[&str]>,
    ) -> Result<(String, MetadataResponse), AdminError> {
        let mut send = |api, request: MetadataRequest| -> Result<(_, MetadataResponse), _> {
            match broker {
                Some(broker) => self.send_to_broker(broker, api, &request),
                None => self.send_to_any(api, &request),
            }
        };
        let all = MetadataRequest::default().with_topics(None);
        let Some(names) = names else { return send(Api::METADATA, all) };
        let topic = |name: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let named = MetadataRequest::default()
            .with_topics(Some(names.iter().map(topic).collect()))
            .with_allow_auto_topic_creation(false);
        match send(Api::METADATA_WITHOUT_CREATION, named) {
            Err(AdminError::Unsupported { .. }) => {
                let (address, mut response) = send(Api::METADATA, all)?;
                response.topics.retain(|topic| {
                    topic.name.as_ref().is_some_and(|name| names.contains(&name.as_str()))
                });
                Ok((address, response))
            }
            response => response,
        }
    }

    /// The brokers, and these topics, or all with `None`. Topics that do not exist are left out.
    ///
    /// # Errors
    /// No broker responds.
    pub fn cluster(&mut self, topics: Option<&[&str]>) -> Result<Cluster, AdminError> {
        self.cluster_and_failed_topics(topics).map(|(cluster, _)| cluster)
    }

    /// Like [`Admin::cluster`], with the names of the topics that are left out because of an error.
    ///
    /// # Errors
    /// No broker responds.
    pub fn cluster_and_failed_topics(
        &mut self,
        topics: Option<&[&str]>,
    ) -> Result<(Cluster, Vec<String>), AdminError> {
        let (_, response) = self.metadata(None, topics)?;
        self.note_brokers(&response);
        let mut cluster = Cluster {
            cluster_id: response.cluster_id.as_ref().map(|id| id.to_string()),
            brokers: Vec::new(),
            racks: BTreeMap::new(),
            topics: Vec::new(),
        };
        for broker in &response.brokers {
            let id = broker.node_id.0;
            let host = broker.host.to_string();
            cluster.brokers.push(Broker { id, host, port: broker.port, fenced: false });
            if let Some(rack) = &broker.rack {
                cluster.racks.insert(id, rack.to_string());
            }
        }
        let mut failed = Vec::new();
        for topic in &response.topics {
            match topic.error_code {
                0 => cluster.topics.push(topic_of_metadata(topic)),
                _ => failed.push(topic_of_metadata(topic).name),
            }
        }
        Ok((cluster, failed))
    }

    /// The leader of partition 0; -1: there is none.
    ///
    /// # Errors
    /// No broker responds.
    pub fn first_leader(&mut self, topic: &str) -> Result<i32, AdminError> {
        let topics = self.cluster(Some(&[topic]))?.topics;
        Ok(topics
            .first()
            .and_then(|topic| topic.partitions.first())
            .map_or(-1, |partition| partition.leader))
    }

    /// All topics, including internal ones, in the metadata of one broker.
    ///
    /// # Errors
    /// The broker does not respond.
    pub fn topics_known_to(&mut self, broker: i32) -> Result<Vec<Topic>, AdminError> {
        let (_, response) = self.metadata(Some(broker), None)?;
        let described = response.topics.iter().filter(|topic| topic.error_code == 0);
        Ok(described.map(topic_of_metadata).collect())
    }

    /// A topic in the metadata of one broker; `None` if it is not there.
    ///
    /// # Errors
    /// The broker does not respond, or returns another error for the topic.
    pub fn topic_known_to(&mut self, broker: i32, name: &str) -> Result<Option<Topic>, AdminError> {
        let (address, response) = self.metadata(Some(broker), Some(&[name]))?;
        let unknown = ErrorCode::UnknownTopicOrPartition as i16;
        let Some(topic) = response.topics.iter().find(|topic| topic.error_code != unknown) else {
            return Ok(None);
        };
        check(&address, Api::METADATA, topic.error_code, None)?;
        Ok(Some(topic_of_metadata(topic)))
    }

    /// These topics with their eligible leader replicas, if the cluster supports the request (Kafka
    /// 3.8 and later), otherwise as from [`Admin::cluster`]. Topics that do not exist are left out.
    ///
    /// # Errors
    /// No broker responds, a topic has an error, or it is re-created between two pages.
    pub fn topics(&mut self, names: &[&str]) -> Result<Vec<Topic>, AdminError> {
        let api = Api::DESCRIBE_TOPIC_PARTITIONS;
        let topics =
            names.iter().map(|name| TopicRequest::default().with_name(topic_name(name))).collect();
        let mut request = DescribeTopicPartitionsRequest::default()
            .with_topics(topics)
            .with_response_partition_limit(PAGE_PARTITIONS_MAX);
        let mut found: Vec<Topic> = Vec::new();
        loop {
            let response: Result<(_, DescribeTopicPartitionsResponse), _> =
                self.send_to_any(api, &request);
            let (address, response) = match response {
                Err(AdminError::NoBroker { .. } | AdminError::Unsupported { .. })
                    if request.cursor.is_none() =>
                {
                    return Ok(self.cluster(Some(names))?.topics);
                }
                response => response?,
            };
            for topic in &response.topics {
                if topic.error_code != ErrorCode::UnknownTopicOrPartition as i16 {
                    check(&address, api, topic.error_code, None)?;
                    add_page(&mut found, topic_of_page(topic))?;
                }
            }
            let Some(next) = response.next_cursor else { return Ok(found) };
            let next = Cursor::default()
                .with_topic_name(next.topic_name)
                .with_partition_index(next.partition_index);
            if request.cursor.as_ref() == Some(&next) {
                let reason = "two pages end at the same partition".to_string();
                return Err(AdminError::Protocol { address, api: api.name, reason });
            }
            request.cursor = Some(next);
        }
    }

    /// The metadata quorum, as its leader reports it. A cluster with ZooKeeper, or without
    /// DescribeQuorum, has no voters, and its leader is the controller that its metadata names.
    ///
    /// # Errors
    /// The quorum's leader does not respond, or the cluster refuses the request.
    pub fn quorum(&mut self) -> Result<QuorumState, AdminError> {
        let without_voters =
            |leader| QuorumState { leader, high_watermark: -1, ..QuorumState::default() };
        if let Some(leader) = self.zookeeper_controller()? {
            return Ok(without_voters(leader));
        }
        let state = match self.quorum_state() {
            Err(AdminError::Unsupported { .. }) => {
                return self.named_controller().map(without_voters);
            }
            state => state?,
        };
        let replica_ids = |replicas: &[ReplicaState]| {
            replicas.iter().map(|replica| replica.replica_id.0).collect()
        };
        let replicas = state.current_voters.iter().chain(&state.observers);
        Ok(QuorumState {
            last_fetch_ms: replicas
                .map(|replica| (replica.replica_id.0, replica.last_fetch_timestamp))
                .collect(),
            log_ends: state
                .current_voters
                .iter()
                .map(|voter| (voter.replica_id.0, voter.log_end_offset))
                .collect(),
            silent_voters: silent_voters(&state),
            leader: state.leader_id.0,
            epoch: state.leader_epoch,
            high_watermark: state.high_watermark,
            voters: replica_ids(&state.current_voters),
            observers: replica_ids(&state.observers),
        })
    }

    /// The response of the quorum's leader.
    pub(crate) fn quorum_state(&mut self) -> Result<PartitionData, AdminError> {
        let (address, response): (_, DescribeQuorumResponse) =
            self.send_to_controller(Api::DESCRIBE_QUORUM, &quorum_request())?;
        check(
            &address,
            Api::DESCRIBE_QUORUM,
            response.error_code,
            response.error_message.as_ref(),
        )?;
        let mut partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
        let Some(state) = partitions.next() else {
            let reason = "the response has no partition".to_string();
            return Err(AdminError::Protocol { address, api: Api::DESCRIBE_QUORUM.name, reason });
        };
        check(&address, Api::DESCRIBE_QUORUM, state.error_code, state.error_message.as_ref())?;
        Ok(state)
    }

    /// Every registered broker; fenced ones only if the cluster reports them (Kafka 4.0 and later).
    ///
    /// # Errors
    /// No broker responds, or the cluster refuses the request.
    pub fn registered_brokers(&mut self) -> Result<Vec<Broker>, AdminError> {
        let mut brokers = match self.described_brokers() {
            Err(AdminError::Unsupported { .. }) => self.cluster(Some(&[]))?.brokers,
            brokers => brokers?,
        };
        // With ZooKeeper, each response may have another order.
        brokers.sort_by_key(|broker| broker.id);
        Ok(brokers)
    }

    fn described_brokers(&mut self) -> Result<Vec<Broker>, AdminError> {
        let request = DescribeClusterRequest::default();
        let with_fenced = request.clone().with_include_fenced_brokers(true);
        let (address, response): (_, DescribeClusterResponse) = self
            .send_to_any(Api::DESCRIBE_CLUSTER_FENCED, &with_fenced)
            .or_else(|_| self.send_to_any(Api::DESCRIBE_CLUSTER, &request))?;
        check(
            &address,
            Api::DESCRIBE_CLUSTER,
            response.error_code,
            response.error_message.as_ref(),
        )?;
        let broker = |listed: &DescribeClusterBroker| Broker {
            id: listed.broker_id.0,
            host: listed.host.to_string(),
            port: listed.port,
            fenced: listed.is_fenced,
        };
        Ok(response.brokers.iter().map(broker).collect())
    }

    /// The effective settings of a topic, by Kafka's names.
    ///
    /// # Errors
    /// No broker responds, the topic does not exist, or the account may not describe it.
    pub fn topic_settings(&mut self, topic: &str) -> Result<BTreeMap<String, String>, AdminError> {
        self.effective_settings(TOPIC_RESOURCE, topic)
    }

    /// The settings of a topic, without those that the cluster reports as inherited.
    ///
    /// # Errors
    /// As [`Admin::topic_settings`].
    pub fn own_topic_settings(
        &mut self,
        topic: &str,
    ) -> Result<BTreeMap<String, String>, AdminError> {
        let (address, mut response): (_, DescribeConfigsResponse) =
            self.send_to_any(Api::DESCRIBE_CONFIGS, &settings_request(TOPIC_RESOURCE, topic))?;
        for result in &mut response.results {
            result.configs.retain(|setting| !INHERITED_SOURCES.contains(&setting.config_source));
        }
        let own = settings_of_response(address, response)?.into_iter();
        Ok(own.filter_map(|(name, setting)| Some((name, setting.value?))).collect())
    }

    /// One effective setting of many topics, without those that the account may not describe or
    /// that lack it.
    ///
    /// # Errors
    /// No broker responds, or none supports DescribeConfigs.
    pub fn setting_of_topics(
        &mut self,
        name: &'static str,
        topics: &[&str],
    ) -> Result<BTreeMap<String, String>, AdminError> {
        let keys = Some(vec![StrBytes::from_static_str(name)]);
        let resources =
            topics.iter().flat_map(|topic| settings_request(TOPIC_RESOURCE, topic).resources);
        let resources = resources.map(|resource| resource.with_configuration_keys(keys.clone()));
        let request = DescribeConfigsRequest::default().with_resources(resources.collect());
        let (_, response): (_, DescribeConfigsResponse) =
            self.send_to_any(Api::DESCRIBE_CONFIGS, &request)?;
        let values = response.results.iter().filter_map(|result| {
            let setting = result.configs.iter().find(|setting| setting.name.as_str() == name)?;
            Some((result.resource_name.to_string(), setting.value.as_ref()?.to_string()))
        });
        Ok(values.collect())
    }

    pub(crate) fn effective_settings(
        &mut self,
        resource_type: i8,
        name: &str,
    ) -> Result<BTreeMap<String, String>, AdminError> {
        let request = settings_request(resource_type, name);
        let (address, response) = self.send_to_any(Api::DESCRIBE_CONFIGS, &request)?;
        let reported = settings_of_response(address, response)?;
        Ok(reported
            .into_iter()
            .filter_map(|(name, setting)| Some((name, setting.value?)))
            .collect())
    }

    /// The effective settings of a broker, as it reports them itself.
    ///
    /// # Errors
    /// The broker does not respond, or refuses the request.
    pub fn broker_settings(
        &mut self,
        broker: i32,
    ) -> Result<BTreeMap<String, BrokerSetting>, AdminError> {
        self.settings_known_to(broker, BROKER_RESOURCE, &broker.to_string())
    }

    pub(crate) fn settings_known_to(
        &mut self,
        broker: i32,
        resource_type: i8,
        name: &str,
    ) -> Result<BTreeMap<String, BrokerSetting>, AdminError> {
        let request = settings_request(resource_type, name);
        let (address, response) = self.send_to_broker(broker, Api::DESCRIBE_CONFIGS, &request)?;
        settings_of_response(address, response)
    }
}

/// The followers whose last fetch is more than [`VOTER_SILENT_MS`] before the newest of any voter.
fn silent_voters(state: &PartitionData) -> Vec<i32> {
    // The leader's own entry has its current time. After its clock was set back, Kafka keeps
    // the later times of the others (`LeaderState.ReplicaState.updateFollowerState`).
    let fetch_times = state.current_voters.iter().map(|voter| voter.last_fetch_timestamp);
    let Some(newest_ms) = fetch_times.max() else { return Vec::new() };
    let silent = state.current_voters.iter().filter(|voter| {
        voter.replica_id != state.leader_id
            && newest_ms.saturating_sub(voter.last_fetch_timestamp) > VOTER_SILENT_MS
    });
    silent.map(|voter| voter.replica_id.0).collect()
}

/// A request for the state of the metadata quorum.
pub(crate) fn quorum_request() -> DescribeQuorumRequest {
    let partition = describe_quorum_request::PartitionData::default().with_partition_index(0);
    let topic = describe_quorum_request::TopicData::default()
        .with_topic_name(topic_name("__cluster_metadata"))
        .with_partitions(vec![partition]);
    DescribeQuorumRequest::default().with_topics(vec![topic])
}

pub(crate) fn settings_request(resource_type: i8, name: &str) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(StrBytes::from_string(name.to_string()))
        .with_configuration_keys(None);
    DescribeConfigsRequest::default().with_resources(vec![resource])
}

// The codes of Kafka's ConfigResource.Type.
pub(crate) const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;

/// Kafka's ConfigSource.DYNAMIC_TOPIC_CONFIG: the value is set on the topic itself.
pub(crate) const TOPIC_SOURCE: i8 = 1;
/// Kafka's ConfigSource.DEFAULT_CONFIG: the value is not set anywhere.
const DEFAULT_SOURCE: i8 = 5;
/// The dynamic and static settings of brokers, and the default.
const INHERITED_SOURCES: [i8; 4] = [2, 3, 4, DEFAULT_SOURCE];

fn settings_of_response(
    address: String,
    response: DescribeConfigsResponse,
) -> Result<BTreeMap<String, BrokerSetting>, AdminError> {
    let Some(result) = response.results.first() else {
        let reason = "the response has no resource".to_string();
        return Err(AdminError::Protocol { address, api: Api::DESCRIBE_CONFIGS.name, reason });
    };
    check(&address, Api::DESCRIBE_CONFIGS, result.error_code, result.error_message.as_ref())?;
    let setting = |reported: &DescribeConfigsResourceResult| {
        let value =
            reported.value.as_ref().filter(|_| !reported.is_sensitive).map(|v| v.to_string());
        let is_default = reported.config_source == DEFAULT_SOURCE;
        (reported.name.to_string(), BrokerSetting { value, is_default })
    };
    Ok(result.configs.iter().map(setting).collect())
}

fn topic_of_metadata(topic: &MetadataResponseTopic) -> Topic {
    let partition = |state: &MetadataResponsePartition| Partition {
        partition: state.partition_index as u32,
        leader: state.leader_id.0,
        leader_epoch: state.leader_epoch,
        replicas: ids(&state.replica_nodes),
        isr: ids(&state.isr_nodes),
        offline: ids(&state.offline_replicas),
        elr: vec![],
    };
    let partitions = topic.partitions.iter().map(partition).collect();
    sorted_topic(topic.name.as_ref(), topic.topic_id, topic.is_internal, partitions)
}

fn topic_of_page(topic: &DescribeTopicPartitionsResponseTopic) -> Topic {
    let partition = |state: &DescribeTopicPartitionsResponsePartition| Partition {
        partition: state.partition_index as u32,
        leader: state.leader_id.0,
        leader_epoch: state.leader_epoch,
        replicas: ids(&state.replica_nodes),
        isr: ids(&state.isr_nodes),
        offline: ids(&state.offline_replicas),
        elr: state.eligible_leader_replicas.as_deref().map(ids).unwrap_or_default(),
    };
    let partitions = topic.partitions.iter().map(partition).collect();
    sorted_topic(topic.name.as_ref(), topic.topic_id, topic.is_internal, partitions)
}

/// Adds the partitions of one page to their topic.
fn add_page(topics: &mut Vec<Topic>, page: Topic) -> Result<(), AdminError> {
    match topics.last_mut().filter(|topic| topic.name == page.name) {
        Some(topic) if topic.id == page.id => topic.partitions.extend(page.partitions),
        Some(_) => return Err(AdminError::Recreated { topic: page.name }),
        None => topics.push(page),
    }
    Ok(())
}

fn sorted_topic(
    name: Option<&TopicName>,
    id: Uuid,
    internal: bool,
    mut partitions: Vec<Partition>,
) -> Topic {
    partitions.sort_by_key(|state| state.partition);
    Topic { name: name.map(|n| n.0.to_string()).unwrap_or_default(), id, internal, partitions }
}

pub(crate) fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_string()))
}

/// Turns an error code into an error.
pub(crate) fn check(
    address: &str,
    api: Api,
    error_code: i16,
    message: Option<&StrBytes>,
) -> Result<(), AdminError> {
    if error_code == 0 {
        return Ok(());
    }
    let code = ErrorCode::from_code(error_code)
        .map_or_else(|| format!("error {error_code}"), |code| code.name().to_string());
    let message = message.map(|m| m.to_string());
    Err(AdminError::Broker {
        address: address.to_string(),
        api: api.name,
        code,
        error_code,
        message,
    })
}

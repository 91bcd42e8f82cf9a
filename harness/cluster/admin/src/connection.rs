//! Connections to brokers: version negotiation, and one request at a time.

mod opening;

use crate::Bootstrap;
use crate::controller::ControllerResponse;
use bytes::Bytes;
use opening::Opener;
use running_time::Instant;
use security::Stream;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::time::Duration;
use wire::messages::{ApiVersionsRequest, ApiVersionsResponse, MetadataRequest, MetadataResponse};
use wire::{Encodable, Guarded};

/// A longer response is not a response of the Kafka protocol.
const RESPONSE_BYTES_MAX: usize = 100 << 20;

/// A failed request, with the broker.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AdminError {
    #[error("cannot connect to {address}: {reason}")]
    Unreachable { address: String, reason: String },
    /// The broker responds, but TLS or SASL has failed.
    #[error("cannot log in to {address}: {reason}")]
    Login { address: String, reason: String },
    #[error("{address} did not respond to {api} within {within_ms} ms")]
    TimedOut { address: String, api: &'static str, within_ms: u128 },
    #[error("{address} returned an invalid response to {api}: {reason}")]
    Protocol { address: String, api: &'static str, reason: String },
    /// An error code of the broker, by Kafka's name.
    #[error(
        "{address} returned {code} for {api}{}",
        message.as_ref().map(|m| format!(": {m}")).unwrap_or_default()
    )]
    Broker {
        address: String,
        api: &'static str,
        code: String,
        error_code: i16,
        message: Option<String>,
    },
    /// The broker lacks the API, or has it only in versions that this client does not know.
    #[error(
        "{address} does not support {api}{}",
        offered.map(
            |(low, high)| format!(" in a version that highwater uses, only in {low} to {high}")
        ).unwrap_or_default()
    )]
    Unsupported { address: String, api: &'static str, offered: Option<(i16, i16)> },
    #[error("no broker of {addresses} responded; last error: {last}")]
    NoBroker {
        addresses: String,
        last: String,
        /// At least one of them may respond later.
        is_retriable: bool,
    },
    #[error("the topic {topic} was re-created while its partitions were listed")]
    Recreated { topic: String },
}

/// The key of an API that only brokers with ZooKeeper have.
const LEADER_AND_ISR: i16 = 4;

/// The error codes that Kafka's clients retry: the exceptions of
/// `org.apache.kafka.common.protocol.Errors` (4.3.1) that extend `RetriableException`.
const RETRIABLE: [i16; 32] = [
    2, 3, 5, 6, 7, 9, 13, 14, 15, 16, 19, 20, 41, 51, 56, 70, 71, 72, 74, 75, 78, 80, 83, 84, 88,
    89, 100, 103, 106, 122, 123, 133,
];

impl AdminError {
    /// Whether a broker returned this error code, by Kafka's name.
    pub fn has_code(&self, name: &str) -> bool {
        matches!(self, AdminError::Broker { code, .. } if code == name)
    }

    /// Whether the same request may succeed later.
    pub fn is_retriable(&self) -> bool {
        match self {
            AdminError::Unreachable { .. }
            | AdminError::TimedOut { .. }
            // A broker that has just started may not know the credentials yet.
            | AdminError::Login { .. }
            | AdminError::Recreated { .. } => true,
            AdminError::Protocol { .. } | AdminError::Unsupported { .. } => false,
            AdminError::Broker { error_code, .. } => RETRIABLE.contains(error_code),
            AdminError::NoBroker { is_retriable, .. } => *is_retriable,
        }
    }
}

struct Connection {
    stream: Stream,
    /// When a new connection replaces it, because the broker is about to end its session (KIP-368).
    replace_at: Option<std::time::Instant>,
    correlation_id: i32,
}

/// The lowest and the highest version that a broker supports, by API key.
type Versions = BTreeMap<i16, (i16, i16)>;

/// An admin client of one cluster.
pub struct Admin {
    /// The addresses of the bootstrap brokers, in the order in which requests try them.
    bootstrap: Vec<String>,
    opener: Opener,
    timeout: Duration,
    connections: BTreeMap<String, Connection>,
    /// What each broker supported when it was last connected.
    versions: BTreeMap<String, Versions>,
    /// The addresses of brokers by id, from the latest metadata.
    brokers: BTreeMap<i32, String>,
}

impl Admin {
    /// A client of a cluster without TLS and SASL. `servers`: `host:port`, separated by commas.
    pub fn plaintext(servers: &str, timeout: Duration) -> Self {
        Admin::new(&Bootstrap::plaintext(servers), timeout)
    }

    /// Connections are opened by the first requests. To ask one broker, use [`Bootstrap::at`].
    pub fn new(bootstrap: &Bootstrap, timeout: Duration) -> Self {
        Admin {
            bootstrap: bootstrap.addresses().map(String::from).collect(),
            opener: Opener::new(bootstrap.security().clone()),
            timeout,
            connections: BTreeMap::new(),
            versions: BTreeMap::new(),
            brokers: BTreeMap::new(),
        }
    }

    /// Sends a request to the first bootstrap broker that responds.
    pub(crate) fn send_to_any<Q: Encodable, A: Guarded>(
        &mut self,
        api: Api,
        request: &Q,
    ) -> Result<(String, A), AdminError> {
        self.send_in_turn(api, request, |_| false)
    }

    /// Sends a request to the active controller, or to a broker that forwards it there. If two
    /// brokers time out, it is probably the controller that does not respond, and no other broker
    /// could help. A single broker may only be cut off from it.
    ///
    /// After NOT_CONTROLLER, the request is repeated once, at the controller that the metadata
    /// names.
    pub(crate) fn send_to_controller<Q: Encodable, A: ControllerResponse>(
        &mut self,
        api: Api,
        request: &Q,
    ) -> Result<(String, A), AdminError> {
        if let Some(controller) = self.zookeeper_controller()? {
            return self.send_to_broker(controller, api, request);
        }
        let mut timeouts = 0;
        let (address, response): (_, A) = self.send_in_turn(api, request, |error| {
            timeouts += u32::from(matches!(error, AdminError::TimedOut { .. }));
            timeouts == 2
        })?;
        if response.is_not_controller()
            && let Ok(controller @ 0..) = self.named_controller()
        {
            return self.send_to_broker(controller, api, request);
        }
        Ok((address, response))
    }

    /// The active controller of a cluster with ZooKeeper, whose brokers do not forward requests to
    /// it. `None`: there is no ZooKeeper.
    pub(crate) fn zookeeper_controller(&mut self) -> Result<Option<i32>, AdminError> {
        // The APIs of any one broker show whether there is ZooKeeper, so one connection suffices.
        for address in self.bootstrap.clone() {
            if !self.versions.is_empty() {
                break;
            }
            match self.connect(&address) {
                Ok(connection) => {
                    self.connections.insert(address, connection);
                }
                Err(_) => self.ask_last(address),
            }
        }
        if !self.versions.values().any(|apis| apis.contains_key(&LEADER_AND_ISR)) {
            return Ok(None);
        }
        self.named_controller().map(Some)
    }

    /// The controller according to the metadata; -1: there is none. With KRaft it is a random
    /// broker.
    pub(crate) fn named_controller(&mut self) -> Result<i32, AdminError> {
        let request = MetadataRequest::default().with_topics(Some(vec![]));
        let (_, response): (_, MetadataResponse) = self.send_to_any(Api::METADATA, &request)?;
        self.note_brokers(&response);
        Ok(response.controller_id.0)
    }

    /// The address of the bootstrap broker that requests try first. It changes when that one fails.
    pub fn asked_first(&self) -> &str {
        self.bootstrap.first().map_or("", String::as_str)
    }

    /// Lets later requests try this broker last.
    fn ask_last(&mut self, address: String) {
        self.bootstrap.retain(|other| *other != address);
        self.bootstrap.push(address);
    }

    /// Tries the bootstrap brokers in turn. A broker that failed is tried last by later requests,
    /// because it may be stalled for long. One that only lacks the API keeps its place. Its error
    /// is returned if no other broker responds, because it names the cause. If `is_final` accepts
    /// an error, no further broker is tried.
    fn send_in_turn<Q: Encodable, A: Guarded>(
        &mut self,
        api: Api,
        request: &Q,
        mut is_final: impl FnMut(&AdminError) -> bool,
    ) -> Result<(String, A), AdminError> {
        let mut last = String::new();
        let mut is_retriable = false;
        let mut unsupported = None;
        for address in self.bootstrap.clone() {
            match self.send(&address, api, request) {
                Ok(response) => return Ok((address, response)),
                Err(error @ AdminError::Unsupported { .. }) => unsupported = Some(error),
                Err(error) => {
                    self.ask_last(address);
                    if is_final(&error) {
                        return Err(error);
                    }
                    is_retriable |= error.is_retriable();
                    last = error.to_string();
                }
            }
        }
        let addresses = self.bootstrap.join(",");
        Err(unsupported.unwrap_or(AdminError::NoBroker { addresses, last, is_retriable }))
    }

    /// Sends a request to the broker with this id, whose address comes from the cluster's metadata.
    pub(crate) fn send_to_broker<Q: Encodable, A: Guarded>(
        &mut self,
        broker: i32,
        api: Api,
        request: &Q,
    ) -> Result<(String, A), AdminError> {
        if !self.brokers.contains_key(&broker) {
            self.update_brokers()?;
        }
        let Some(address) = self.brokers.get(&broker).cloned() else {
            let reason = "it is not in the cluster's metadata".to_string();
            return Err(AdminError::Unreachable { address: format!("broker {broker}"), reason });
        };
        let response = self.send(&address, api, request)?;
        Ok((address, response))
    }

    fn update_brokers(&mut self) -> Result<(), AdminError> {
        let request = MetadataRequest::default().with_topics(Some(vec![]));
        let (_, response): (_, MetadataResponse) = self.send_to_any(Api::METADATA, &request)?;
        self.note_brokers(&response);
        Ok(())
    }

    pub(crate) fn note_brokers(&mut self, response: &MetadataResponse) {
        self.brokers = response
            .brokers
            .iter()
            .map(|broker| (broker.node_id.0, format!("{}:{}", broker.host.as_str(), broker.port)))
            .collect();
    }

    /// Sends one request and reads its response. If an open connection turns out to be closed, the
    /// request is repeated once on a new one, because the broker may have restarted.
    pub(crate) fn send<Q: Encodable, A: Guarded>(
        &mut self,
        address: &str,
        api: Api,
        request: &Q,
    ) -> Result<A, AdminError> {
        let was_open = self.connections.contains_key(address);
        match self.send_once(address, api, request) {
            Err(AdminError::Unreachable { .. }) if was_open => {
                self.send_once(address, api, request)
            }
            other => other,
        }
    }

    fn send_once<Q: Encodable, A: Guarded>(
        &mut self,
        address: &str,
        api: Api,
        request: &Q,
    ) -> Result<A, AdminError> {
        // Fail before connecting if the broker is known to lack the API: it may be stalled.
        self.version(address, api)?;
        let mut connection = match self.connections.remove(address).filter(Connection::has_session)
        {
            Some(connection) => connection,
            None => self.connect(address)?,
        };
        let version = self.version(address, api)?;
        let response = connection.exchange(address, self.timeout, api, version, request)?;
        self.connections.insert(address.to_string(), connection);
        Ok(response)
    }

    /// The version for requests to this broker. Before the first connection, it is the highest that
    /// this client knows.
    fn version(&self, address: &str, api: Api) -> Result<i16, AdminError> {
        let Some(versions) = self.versions.get(address) else { return Ok(api.max) };
        let offered = versions.get(&api.key).copied();
        if let Some((low, high)) = offered {
            let version = api.max.min(high);
            if version >= api.min.max(low) {
                return Ok(version);
            }
        }
        Err(AdminError::Unsupported { address: address.to_string(), api: api.name, offered })
    }

    /// Checks that the cluster supports this API, without using it. Only the first broker that
    /// responds is checked.
    ///
    /// # Errors
    /// [`AdminError::Unsupported`] if it lacks the API; another error if no broker responds.
    pub fn require(&mut self, api: Api) -> Result<(), AdminError> {
        let request = MetadataRequest::default().with_topics(Some(vec![]));
        let (address, _): (_, MetadataResponse) = self.send_to_any(Api::METADATA, &request)?;
        self.version(&address, api).map(drop)
    }

    /// Opens a new connection to this broker: TCP, TLS, one request, and the login.
    ///
    /// # Errors
    /// One of these steps fails or times out.
    pub fn check_connection(&mut self, address: &str) -> Result<(), AdminError> {
        self.connect(address).map(drop)
    }

    fn connect(&mut self, address: &str) -> Result<Connection, AdminError> {
        let (connection, versions) =
            self.opener.open(address, self.timeout).map_err(|error| match error {
                // The operating system accepted the connection, but the broker did not respond.
                AdminError::TimedOut { .. } => AdminError::Unreachable {
                    address: address.to_string(),
                    reason: error.to_string(),
                },
                other => other,
            })?;
        self.versions.insert(address.to_string(), versions);
        Ok(connection)
    }
}

/// An API, and the versions that this client supports. An API has several constants if some uses
/// need newer versions; the comment of a constant says what its versions offer.
#[derive(Clone, Copy, Debug)]
pub struct Api {
    pub(crate) key: i16,
    pub(crate) name: &'static str,
    pub(crate) min: i16,
    pub(crate) max: i16,
}

impl Api {
    const fn new(key: i16, name: &'static str, min: i16, max: i16) -> Api {
        Api { key, name, min, max }
    }
    /// Only for single records that do not belong to the workload.
    pub const PRODUCE: Api = Api::new(0, "Produce", 3, 9);
    /// These versions name their topics, and have no tagged fields: in version 12, kfake sends a
    /// tagged field of version 16, which the decoder rejects.
    pub const FETCH: Api = Api::new(1, "Fetch", 4, 11);
    /// With the isolation level, for the last stable offset.
    pub const LIST_OFFSETS: Api = Api::new(2, "ListOffsets", 2, 7);
    /// With the local log start offset (KIP-405).
    pub const LIST_LOCAL_OFFSETS: Api = Api::new(2, "ListOffsets", 8, 8);
    /// With the last uploaded offset (KIP-1005).
    pub const LIST_UPLOADED_OFFSETS: Api = Api::new(2, "ListOffsets", 9, 9);
    /// For all topics or for none.
    pub const METADATA: Api = Api::new(3, "Metadata", 1, 12);
    /// Older versions may create the topics that a request names.
    pub const METADATA_WITHOUT_CREATION: Api = Api::new(3, "Metadata", 4, 12);
    /// Kafka 2.8 and later (KIP-516).
    pub const METADATA_WITH_TOPIC_IDS: Api = Api::new(3, "Metadata", 10, 12);
    pub(crate) const OFFSET_COMMIT: Api = Api::new(8, "OffsetCommit", 2, 8);
    /// For one group.
    pub const OFFSET_FETCH: Api = Api::new(9, "OffsetFetch", 2, 7);
    /// For one key.
    pub const FIND_COORDINATOR: Api = Api::new(10, "FindCoordinator", 1, 3);
    /// For many keys: Kafka 3.0 and later.
    pub const FIND_COORDINATORS: Api = Api::new(10, "FindCoordinator", 4, 6);
    pub(crate) const LIST_GROUPS: Api = Api::new(16, "ListGroups", 0, 4);
    pub(crate) const API_VERSIONS: Api = Api::new(18, "ApiVersions", 0, 3);
    /// Version 4 also lists the features that can be off (KAFKA-17011).
    pub const FEATURES: Api = Api::new(18, "ApiVersions", 3, 4);
    /// Only version 7 returns the id of the topic.
    pub const CREATE_TOPICS: Api = Api::new(19, "CreateTopics", 2, 7);
    /// By the names of the topics.
    pub const DELETE_TOPICS: Api = Api::new(20, "DeleteTopics", 1, 5);
    /// By the ids of the topics: Kafka 2.8 and later.
    pub const DELETE_TOPICS_BY_ID: Api = Api::new(20, "DeleteTopics", 6, 6);
    /// Advances the log start offset (KIP-107).
    pub const DELETE_RECORDS: Api = Api::new(21, "DeleteRecords", 0, 2);
    pub(crate) const DESCRIBE_ACLS: Api = Api::new(29, "DescribeAcls", 1, 3);
    pub(crate) const CREATE_ACLS: Api = Api::new(30, "CreateAcls", 1, 3);
    pub(crate) const DELETE_ACLS: Api = Api::new(31, "DeleteAcls", 1, 3);
    /// With the source of each value (KIP-226).
    pub const DESCRIBE_CONFIGS: Api = Api::new(32, "DescribeConfigs", 1, 4);
    /// With the sizes of the disks: Kafka 3.3 and later.
    pub const DESCRIBE_LOG_DIRS: Api = Api::new(35, "DescribeLogDirs", 4, 4);
    pub(crate) const LIST_LOGS: Api = Api::new(35, "DescribeLogDirs", 1, 4);
    /// Adds partitions to an existing topic (KIP-195).
    pub const CREATE_PARTITIONS: Api = Api::new(37, "CreatePartitions", 0, 3);
    /// Kafka 1.1 and later (KIP-229).
    pub const DELETE_GROUPS: Api = Api::new(42, "DeleteGroups", 0, 2);
    /// With unclean elections: Kafka 2.4 and later (KIP-460).
    pub const ELECT_LEADERS: Api = Api::new(43, "ElectLeaders", 1, 2);
    /// Changes single settings: Kafka 2.3 and later (KIP-339).
    pub const INCREMENTAL_ALTER_CONFIGS: Api = Api::new(44, "IncrementalAlterConfigs", 0, 1);
    /// Starts or cancels reassignments: Kafka 2.4 and later (KIP-455).
    pub const ALTER_PARTITION_REASSIGNMENTS: Api =
        Api::new(45, "AlterPartitionReassignments", 0, 0);
    /// Kafka 2.4 and later (KIP-455).
    pub const LIST_PARTITION_REASSIGNMENTS: Api = Api::new(46, "ListPartitionReassignments", 0, 0);
    pub(crate) const DESCRIBE_QUORUM: Api = Api::new(55, "DescribeQuorum", 0, 2);
    pub(crate) const DESCRIBE_CLUSTER: Api = Api::new(60, "DescribeCluster", 0, 2);
    /// With fenced brokers: Kafka 4.0 and later.
    pub const DESCRIBE_CLUSTER_FENCED: Api = Api::new(60, "DescribeCluster", 2, 2);
    pub(crate) const UNREGISTER_BROKER: Api = Api::new(64, "UnregisterBroker", 0, 0);
    pub(crate) const ADD_RAFT_VOTER: Api = Api::new(80, "AddRaftVoter", 0, 0);
    pub(crate) const REMOVE_RAFT_VOTER: Api = Api::new(81, "RemoveRaftVoter", 0, 0);
    /// With the eligible leader replicas (KIP-966).
    pub const DESCRIBE_TOPIC_PARTITIONS: Api = Api::new(75, "DescribeTopicPartitions", 0, 0);
    /// For [`Admin::require`]: only consumers send it (KIP-848).
    pub const CONSUMER_GROUP_HEARTBEAT: Api = Api::new(68, "ConsumerGroupHeartbeat", 1, 1);
    /// For [`Admin::require`]: only Kafka Streams sends it (KIP-1071).
    pub const STREAMS_GROUP_HEARTBEAT: Api = Api::new(88, "StreamsGroupHeartbeat", 0, 0);
    /// With the lag: Kafka 4.2 and later.
    pub const DESCRIBE_SHARE_GROUP_OFFSETS: Api = Api::new(90, "DescribeShareGroupOffsets", 1, 1);
}

impl Connection {
    /// Asks the broker which versions it supports.
    fn negotiate(&mut self, address: &str, timeout: Duration) -> Result<Versions, AdminError> {
        // Every broker supports version 0.
        let request = ApiVersionsRequest::default();
        let response: ApiVersionsResponse =
            self.exchange(address, timeout, Api::API_VERSIONS, 0, &request)?;
        let versions = response.api_keys.iter();
        Ok(versions.map(|api| (api.api_key, (api.min_version, api.max_version))).collect())
    }

    /// Writes one request, and reads and decodes its response.
    fn exchange<Q: Encodable, A: Guarded>(
        &mut self,
        address: &str,
        timeout: Duration,
        api: Api,
        version: i16,
        request: &Q,
    ) -> Result<A, AdminError> {
        let protocol_error = |reason: String| AdminError::Protocol {
            address: address.to_string(),
            api: api.name,
            reason,
        };
        let io_error = |error: std::io::Error| match error.kind() {
            ErrorKind::TimedOut | ErrorKind::WouldBlock => AdminError::TimedOut {
                address: address.to_string(),
                api: api.name,
                within_ms: timeout.as_millis(),
            },
            _ => {
                AdminError::Unreachable { address: address.to_string(), reason: error.to_string() }
            }
        };
        self.correlation_id += 1;
        let frame = wire::frame::encode_request(
            api.key,
            version,
            self.correlation_id,
            "highwater",
            request,
        )
        .map_err(|error| protocol_error(error.to_string()))?;
        let deadline = Instant::now() + timeout;
        self.stream.socket().set_write_timeout(Some(timeout)).map_err(io_error)?;
        let frame = [&(frame.len() as u32).to_be_bytes(), &frame[..]].concat();
        self.stream.write_all(&frame).map_err(io_error)?;
        let mut response = self.read_frame(deadline).map_err(io_error)?;
        let correlation_id = wire::frame::read_response_head(&mut response, api.key, version)
            .map_err(|error| protocol_error(error.to_string()))?;
        if correlation_id != self.correlation_id {
            return Err(protocol_error(format!(
                "the response is to request {correlation_id}, not to {}",
                self.correlation_id
            )));
        }
        // `decode_request` ignores bytes after the message, as Kafka's clients do. librdkafka's
        // mock cluster sends one.
        wire::frame::decode_request(&mut response, version)
            .map_err(|error| protocol_error(error.to_string()))
    }

    fn read_frame(&mut self, deadline: Instant) -> std::io::Result<Bytes> {
        let mut prefix = [0; 4];
        self.read_exact(&mut prefix, deadline)?;
        let len = u32::from_be_bytes(prefix) as usize;
        if len > RESPONSE_BYTES_MAX {
            return Err(std::io::Error::other(format!(
                "a response of {len} bytes: is this a Kafka listener?"
            )));
        }
        let mut frame = vec![0; len];
        self.read_exact(&mut frame, deadline)?;
        Ok(frame.into())
    }

    fn read_exact(&mut self, mut buffer: &mut [u8], deadline: Instant) -> std::io::Result<()> {
        while !buffer.is_empty() {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(ErrorKind::TimedOut.into());
            }
            self.stream.socket().set_read_timeout(Some(left))?;
            match self.stream.read(buffer) {
                Ok(0) => {
                    return Err(std::io::Error::new(
                        ErrorKind::UnexpectedEof,
                        "the connection was closed",
                    ));
                }
                Ok(count) => buffer = &mut buffer[count..],
                // The socket's timeout also counts the time in which highwater did not run.
                Err(error) if is_timeout_or_interruption(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

fn is_timeout_or_interruption(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}

#[cfg(test)]
mod tests;

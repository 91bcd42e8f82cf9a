//! The APIs and versions that the broker supports, for each listener. ApiVersions returns these
//! tables.
//!
//! Produce is an exception: versions below [`PRODUCE_MIN_SERVED`] are advertised but rejected as
//! unsupported, because librdkafka does not compress unless version 0 is advertised (KAFKA-18659).

/// API keys, named as in Kafka.
pub mod key {
    pub const PRODUCE: i16 = 0;
    pub const FETCH: i16 = 1;
    pub const LIST_OFFSETS: i16 = 2;
    pub const METADATA: i16 = 3;
    pub const OFFSET_COMMIT: i16 = 8;
    pub const OFFSET_FETCH: i16 = 9;
    pub const FIND_COORDINATOR: i16 = 10;
    pub const JOIN_GROUP: i16 = 11;
    pub const HEARTBEAT: i16 = 12;
    pub const LEAVE_GROUP: i16 = 13;
    pub const SYNC_GROUP: i16 = 14;
    pub const DESCRIBE_GROUPS: i16 = 15;
    pub const LIST_GROUPS: i16 = 16;
    pub const SASL_HANDSHAKE: i16 = 17;
    pub const API_VERSIONS: i16 = 18;
    pub const CREATE_TOPICS: i16 = 19;
    pub const DELETE_TOPICS: i16 = 20;
    pub const DELETE_RECORDS: i16 = 21;
    pub const INIT_PRODUCER_ID: i16 = 22;
    pub const OFFSET_FOR_LEADER_EPOCH: i16 = 23;
    pub const ADD_PARTITIONS_TO_TXN: i16 = 24;
    pub const ADD_OFFSETS_TO_TXN: i16 = 25;
    pub const END_TXN: i16 = 26;
    pub const WRITE_TXN_MARKERS: i16 = 27;
    pub const TXN_OFFSET_COMMIT: i16 = 28;
    pub const DESCRIBE_ACLS: i16 = 29;
    pub const CREATE_ACLS: i16 = 30;
    pub const DELETE_ACLS: i16 = 31;
    pub const DESCRIBE_CONFIGS: i16 = 32;
    pub const ALTER_CONFIGS: i16 = 33;
    pub const ALTER_REPLICA_LOG_DIRS: i16 = 34;
    pub const DESCRIBE_LOG_DIRS: i16 = 35;
    pub const SASL_AUTHENTICATE: i16 = 36;
    pub const CREATE_PARTITIONS: i16 = 37;
    pub const CREATE_DELEGATION_TOKEN: i16 = 38;
    pub const RENEW_DELEGATION_TOKEN: i16 = 39;
    pub const EXPIRE_DELEGATION_TOKEN: i16 = 40;
    pub const DESCRIBE_DELEGATION_TOKEN: i16 = 41;
    pub const DELETE_GROUPS: i16 = 42;
    pub const ELECT_LEADERS: i16 = 43;
    pub const INCREMENTAL_ALTER_CONFIGS: i16 = 44;
    pub const ALTER_PARTITION_REASSIGNMENTS: i16 = 45;
    pub const LIST_PARTITION_REASSIGNMENTS: i16 = 46;
    pub const OFFSET_DELETE: i16 = 47;
    pub const DESCRIBE_CLIENT_QUOTAS: i16 = 48;
    pub const ALTER_CLIENT_QUOTAS: i16 = 49;
    pub const DESCRIBE_USER_SCRAM_CREDENTIALS: i16 = 50;
    pub const ALTER_USER_SCRAM_CREDENTIALS: i16 = 51;
    pub const VOTE: i16 = 52;
    pub const BEGIN_QUORUM_EPOCH: i16 = 53;
    pub const END_QUORUM_EPOCH: i16 = 54;
    pub const DESCRIBE_QUORUM: i16 = 55;
    pub const ALTER_PARTITION: i16 = 56;
    pub const UPDATE_FEATURES: i16 = 57;
    pub const ENVELOPE: i16 = 58;
    pub const FETCH_SNAPSHOT: i16 = 59;
    pub const DESCRIBE_CLUSTER: i16 = 60;
    pub const DESCRIBE_PRODUCERS: i16 = 61;
    pub const BROKER_REGISTRATION: i16 = 62;
    pub const BROKER_HEARTBEAT: i16 = 63;
    pub const UNREGISTER_BROKER: i16 = 64;
    pub const DESCRIBE_TRANSACTIONS: i16 = 65;
    pub const LIST_TRANSACTIONS: i16 = 66;
    pub const ALLOCATE_PRODUCER_IDS: i16 = 67;
    pub const CONSUMER_GROUP_HEARTBEAT: i16 = 68;
    pub const CONSUMER_GROUP_DESCRIBE: i16 = 69;
    pub const CONTROLLER_REGISTRATION: i16 = 70;
    pub const ASSIGN_REPLICAS_TO_DIRS: i16 = 73;
    pub const LIST_CONFIG_RESOURCES: i16 = 74;
    pub const DESCRIBE_TOPIC_PARTITIONS: i16 = 75;
    pub const SHARE_GROUP_HEARTBEAT: i16 = 76;
    pub const SHARE_GROUP_DESCRIBE: i16 = 77;
    pub const SHARE_FETCH: i16 = 78;
    pub const SHARE_ACKNOWLEDGE: i16 = 79;
    pub const ADD_RAFT_VOTER: i16 = 80;
    pub const REMOVE_RAFT_VOTER: i16 = 81;
    pub const UPDATE_RAFT_VOTER: i16 = 82;
    pub const INITIALIZE_SHARE_GROUP_STATE: i16 = 83;
    pub const READ_SHARE_GROUP_STATE: i16 = 84;
    pub const WRITE_SHARE_GROUP_STATE: i16 = 85;
    pub const DELETE_SHARE_GROUP_STATE: i16 = 86;
    pub const READ_SHARE_GROUP_STATE_SUMMARY: i16 = 87;
    pub const STREAMS_GROUP_HEARTBEAT: i16 = 88;
    pub const STREAMS_GROUP_DESCRIBE: i16 = 89;
    pub const DESCRIBE_SHARE_GROUP_OFFSETS: i16 = 90;
    pub const ALTER_SHARE_GROUP_OFFSETS: i16 = 91;
    pub const DELETE_SHARE_GROUP_OFFSETS: i16 = 92;
}

/// The lowest accepted version of Produce. Lower ones use message formats before magic 2.
pub const PRODUCE_MIN_SERVED: i16 = 3;

/// A range of API versions. Both ends are included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    pub min: i16,
    pub max: i16,
}

impl Versions {
    pub fn contains(self, version: i16) -> bool {
        (self.min..=self.max).contains(&version)
    }
}

/// The APIs of a listener: clients use the broker's, quorum members and brokers the controller's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ApiSet {
    Broker,
    Controller,
}

const fn row(key: i16, min: i16, max: i16) -> (i16, Versions) {
    (key, Versions { min, max })
}

static BROKER: &[(i16, Versions)] = &[
    row(key::PRODUCE, 0, 13),
    row(key::FETCH, 4, 18),
    row(key::LIST_OFFSETS, 1, 11),
    row(key::METADATA, 0, 13),
    row(key::OFFSET_COMMIT, 2, 10),
    row(key::OFFSET_FETCH, 1, 10),
    row(key::FIND_COORDINATOR, 0, 6),
    row(key::JOIN_GROUP, 0, 9),
    row(key::HEARTBEAT, 0, 4),
    row(key::LEAVE_GROUP, 0, 5),
    row(key::SYNC_GROUP, 0, 5),
    row(key::DESCRIBE_GROUPS, 0, 6),
    row(key::LIST_GROUPS, 0, 5),
    row(key::SASL_HANDSHAKE, 0, 1),
    row(key::API_VERSIONS, 0, 4),
    row(key::CREATE_TOPICS, 2, 7),
    row(key::DELETE_TOPICS, 1, 6),
    row(key::DELETE_RECORDS, 0, 2),
    row(key::INIT_PRODUCER_ID, 0, 5),
    row(key::OFFSET_FOR_LEADER_EPOCH, 2, 4),
    row(key::ADD_PARTITIONS_TO_TXN, 0, 5),
    row(key::ADD_OFFSETS_TO_TXN, 0, 4),
    row(key::END_TXN, 0, 5),
    row(key::WRITE_TXN_MARKERS, 1, 2),
    row(key::TXN_OFFSET_COMMIT, 0, 5),
    row(key::DESCRIBE_ACLS, 1, 3),
    row(key::CREATE_ACLS, 1, 3),
    row(key::DELETE_ACLS, 1, 3),
    row(key::DESCRIBE_CONFIGS, 1, 4),
    row(key::ALTER_CONFIGS, 0, 2),
    row(key::ALTER_REPLICA_LOG_DIRS, 1, 2),
    row(key::DESCRIBE_LOG_DIRS, 1, 5),
    row(key::SASL_AUTHENTICATE, 0, 2),
    row(key::CREATE_PARTITIONS, 0, 3),
    row(key::CREATE_DELEGATION_TOKEN, 1, 3),
    row(key::RENEW_DELEGATION_TOKEN, 1, 2),
    row(key::EXPIRE_DELEGATION_TOKEN, 1, 2),
    row(key::DESCRIBE_DELEGATION_TOKEN, 1, 3),
    row(key::DELETE_GROUPS, 0, 2),
    row(key::ELECT_LEADERS, 0, 2),
    row(key::INCREMENTAL_ALTER_CONFIGS, 0, 1),
    row(key::ALTER_PARTITION_REASSIGNMENTS, 0, 1),
    row(key::LIST_PARTITION_REASSIGNMENTS, 0, 0),
    row(key::OFFSET_DELETE, 0, 0),
    row(key::DESCRIBE_CLIENT_QUOTAS, 0, 1),
    row(key::ALTER_CLIENT_QUOTAS, 0, 1),
    row(key::DESCRIBE_USER_SCRAM_CREDENTIALS, 0, 0),
    row(key::ALTER_USER_SCRAM_CREDENTIALS, 0, 0),
    row(key::DESCRIBE_QUORUM, 0, 2),
    row(key::UPDATE_FEATURES, 0, 2),
    row(key::DESCRIBE_CLUSTER, 0, 2),
    row(key::DESCRIBE_PRODUCERS, 0, 0),
    row(key::UNREGISTER_BROKER, 0, 0),
    row(key::DESCRIBE_TRANSACTIONS, 0, 0),
    row(key::LIST_TRANSACTIONS, 0, 2),
    row(key::CONSUMER_GROUP_HEARTBEAT, 0, 1),
    row(key::CONSUMER_GROUP_DESCRIBE, 0, 1),
    row(key::LIST_CONFIG_RESOURCES, 0, 1),
    row(key::DESCRIBE_TOPIC_PARTITIONS, 0, 0),
    row(key::SHARE_GROUP_HEARTBEAT, 1, 1),
    row(key::SHARE_GROUP_DESCRIBE, 1, 1),
    row(key::SHARE_FETCH, 1, 2),
    row(key::SHARE_ACKNOWLEDGE, 1, 2),
    row(key::ADD_RAFT_VOTER, 0, 1),
    row(key::REMOVE_RAFT_VOTER, 0, 0),
    row(key::INITIALIZE_SHARE_GROUP_STATE, 0, 0),
    row(key::READ_SHARE_GROUP_STATE, 0, 0),
    row(key::WRITE_SHARE_GROUP_STATE, 0, 1),
    row(key::DELETE_SHARE_GROUP_STATE, 0, 0),
    row(key::READ_SHARE_GROUP_STATE_SUMMARY, 0, 1),
    row(key::STREAMS_GROUP_HEARTBEAT, 0, 0),
    row(key::STREAMS_GROUP_DESCRIBE, 0, 0),
    row(key::DESCRIBE_SHARE_GROUP_OFFSETS, 0, 1),
    row(key::ALTER_SHARE_GROUP_OFFSETS, 0, 0),
    row(key::DELETE_SHARE_GROUP_OFFSETS, 0, 0),
];

static CONTROLLER: &[(i16, Versions)] = &[
    row(key::FETCH, 4, 18),
    row(key::SASL_HANDSHAKE, 0, 1),
    row(key::API_VERSIONS, 0, 4),
    row(key::CREATE_TOPICS, 2, 7),
    row(key::DELETE_TOPICS, 1, 6),
    row(key::DESCRIBE_ACLS, 1, 3),
    row(key::CREATE_ACLS, 1, 3),
    row(key::DELETE_ACLS, 1, 3),
    row(key::DESCRIBE_CONFIGS, 1, 4),
    row(key::ALTER_CONFIGS, 0, 2),
    row(key::SASL_AUTHENTICATE, 0, 2),
    row(key::CREATE_PARTITIONS, 0, 3),
    row(key::CREATE_DELEGATION_TOKEN, 1, 3),
    row(key::RENEW_DELEGATION_TOKEN, 1, 2),
    row(key::EXPIRE_DELEGATION_TOKEN, 1, 2),
    row(key::ELECT_LEADERS, 0, 2),
    row(key::INCREMENTAL_ALTER_CONFIGS, 0, 1),
    row(key::ALTER_PARTITION_REASSIGNMENTS, 0, 1),
    row(key::LIST_PARTITION_REASSIGNMENTS, 0, 0),
    row(key::ALTER_CLIENT_QUOTAS, 0, 1),
    row(key::ALTER_USER_SCRAM_CREDENTIALS, 0, 0),
    row(key::VOTE, 0, 2),
    row(key::BEGIN_QUORUM_EPOCH, 0, 1),
    row(key::END_QUORUM_EPOCH, 0, 1),
    row(key::DESCRIBE_QUORUM, 0, 2),
    row(key::ALTER_PARTITION, 2, 3),
    row(key::UPDATE_FEATURES, 0, 2),
    row(key::ENVELOPE, 0, 0),
    row(key::FETCH_SNAPSHOT, 0, 1),
    row(key::DESCRIBE_CLUSTER, 0, 2),
    row(key::BROKER_REGISTRATION, 0, 4),
    row(key::BROKER_HEARTBEAT, 0, 1),
    row(key::UNREGISTER_BROKER, 0, 0),
    row(key::ALLOCATE_PRODUCER_IDS, 0, 0),
    row(key::CONTROLLER_REGISTRATION, 0, 0),
    row(key::ASSIGN_REPLICAS_TO_DIRS, 0, 0),
    row(key::ADD_RAFT_VOTER, 0, 1),
    row(key::REMOVE_RAFT_VOTER, 0, 0),
    row(key::UPDATE_RAFT_VOTER, 0, 0),
];

/// Returns all APIs of a listener with their advertised versions, sorted by key.
pub fn all(set: ApiSet) -> &'static [(i16, Versions)] {
    match set {
        ApiSet::Broker => BROKER,
        ApiSet::Controller => CONTROLLER,
    }
}

/// Returns the advertised versions of an API, or `None` if the listener does not support it.
pub fn supported(set: ApiSet, api_key: i16) -> Option<Versions> {
    let rows = all(set);
    rows.binary_search_by_key(&api_key, |row| row.0).ok().map(|at| rows[at].1)
}

/// Whether the listener accepts requests of this API and version.
pub fn is_served(set: ApiSet, api_key: i16, version: i16) -> bool {
    supported(set, api_key).is_some_and(|versions| versions.contains(version))
        && (api_key != key::PRODUCE || version >= PRODUCE_MIN_SERVED)
}

/// Returns Kafka's name of an API, for logs and metrics.
pub fn api_name(api_key: i16) -> &'static str {
    match api_key {
        key::PRODUCE => "Produce",
        key::FETCH => "Fetch",
        key::LIST_OFFSETS => "ListOffsets",
        key::METADATA => "Metadata",
        key::OFFSET_COMMIT => "OffsetCommit",
        key::OFFSET_FETCH => "OffsetFetch",
        key::FIND_COORDINATOR => "FindCoordinator",
        key::JOIN_GROUP => "JoinGroup",
        key::HEARTBEAT => "Heartbeat",
        key::LEAVE_GROUP => "LeaveGroup",
        key::SYNC_GROUP => "SyncGroup",
        key::DESCRIBE_GROUPS => "DescribeGroups",
        key::LIST_GROUPS => "ListGroups",
        key::SASL_HANDSHAKE => "SaslHandshake",
        key::API_VERSIONS => "ApiVersions",
        key::CREATE_TOPICS => "CreateTopics",
        key::DELETE_TOPICS => "DeleteTopics",
        key::DELETE_RECORDS => "DeleteRecords",
        key::INIT_PRODUCER_ID => "InitProducerId",
        key::OFFSET_FOR_LEADER_EPOCH => "OffsetForLeaderEpoch",
        key::ADD_PARTITIONS_TO_TXN => "AddPartitionsToTxn",
        key::ADD_OFFSETS_TO_TXN => "AddOffsetsToTxn",
        key::END_TXN => "EndTxn",
        key::WRITE_TXN_MARKERS => "WriteTxnMarkers",
        key::TXN_OFFSET_COMMIT => "TxnOffsetCommit",
        key::DESCRIBE_ACLS => "DescribeAcls",
        key::CREATE_ACLS => "CreateAcls",
        key::DELETE_ACLS => "DeleteAcls",
        key::DESCRIBE_CONFIGS => "DescribeConfigs",
        key::ALTER_CONFIGS => "AlterConfigs",
        key::ALTER_REPLICA_LOG_DIRS => "AlterReplicaLogDirs",
        key::DESCRIBE_LOG_DIRS => "DescribeLogDirs",
        key::SASL_AUTHENTICATE => "SaslAuthenticate",
        key::CREATE_PARTITIONS => "CreatePartitions",
        key::CREATE_DELEGATION_TOKEN => "CreateDelegationToken",
        key::RENEW_DELEGATION_TOKEN => "RenewDelegationToken",
        key::EXPIRE_DELEGATION_TOKEN => "ExpireDelegationToken",
        key::DESCRIBE_DELEGATION_TOKEN => "DescribeDelegationToken",
        key::DELETE_GROUPS => "DeleteGroups",
        key::ELECT_LEADERS => "ElectLeaders",
        key::INCREMENTAL_ALTER_CONFIGS => "IncrementalAlterConfigs",
        key::ALTER_PARTITION_REASSIGNMENTS => "AlterPartitionReassignments",
        key::LIST_PARTITION_REASSIGNMENTS => "ListPartitionReassignments",
        key::OFFSET_DELETE => "OffsetDelete",
        key::DESCRIBE_CLIENT_QUOTAS => "DescribeClientQuotas",
        key::ALTER_CLIENT_QUOTAS => "AlterClientQuotas",
        key::DESCRIBE_USER_SCRAM_CREDENTIALS => "DescribeUserScramCredentials",
        key::ALTER_USER_SCRAM_CREDENTIALS => "AlterUserScramCredentials",
        key::VOTE => "Vote",
        key::BEGIN_QUORUM_EPOCH => "BeginQuorumEpoch",
        key::END_QUORUM_EPOCH => "EndQuorumEpoch",
        key::DESCRIBE_QUORUM => "DescribeQuorum",
        key::ALTER_PARTITION => "AlterPartition",
        key::UPDATE_FEATURES => "UpdateFeatures",
        key::ENVELOPE => "Envelope",
        key::FETCH_SNAPSHOT => "FetchSnapshot",
        key::DESCRIBE_CLUSTER => "DescribeCluster",
        key::DESCRIBE_PRODUCERS => "DescribeProducers",
        key::BROKER_REGISTRATION => "BrokerRegistration",
        key::BROKER_HEARTBEAT => "BrokerHeartbeat",
        key::UNREGISTER_BROKER => "UnregisterBroker",
        key::DESCRIBE_TRANSACTIONS => "DescribeTransactions",
        key::LIST_TRANSACTIONS => "ListTransactions",
        key::ALLOCATE_PRODUCER_IDS => "AllocateProducerIds",
        key::CONSUMER_GROUP_HEARTBEAT => "ConsumerGroupHeartbeat",
        key::CONSUMER_GROUP_DESCRIBE => "ConsumerGroupDescribe",
        key::CONTROLLER_REGISTRATION => "ControllerRegistration",
        key::ASSIGN_REPLICAS_TO_DIRS => "AssignReplicasToDirs",
        key::LIST_CONFIG_RESOURCES => "ListConfigResources",
        key::DESCRIBE_TOPIC_PARTITIONS => "DescribeTopicPartitions",
        key::SHARE_GROUP_HEARTBEAT => "ShareGroupHeartbeat",
        key::SHARE_GROUP_DESCRIBE => "ShareGroupDescribe",
        key::SHARE_FETCH => "ShareFetch",
        key::SHARE_ACKNOWLEDGE => "ShareAcknowledge",
        key::ADD_RAFT_VOTER => "AddRaftVoter",
        key::REMOVE_RAFT_VOTER => "RemoveRaftVoter",
        key::UPDATE_RAFT_VOTER => "UpdateRaftVoter",
        key::INITIALIZE_SHARE_GROUP_STATE => "InitializeShareGroupState",
        key::READ_SHARE_GROUP_STATE => "ReadShareGroupState",
        key::WRITE_SHARE_GROUP_STATE => "WriteShareGroupState",
        key::DELETE_SHARE_GROUP_STATE => "DeleteShareGroupState",
        key::READ_SHARE_GROUP_STATE_SUMMARY => "ReadShareGroupStateSummary",
        key::DESCRIBE_SHARE_GROUP_OFFSETS => "DescribeShareGroupOffsets",
        key::ALTER_SHARE_GROUP_OFFSETS => "AlterShareGroupOffsets",
        key::DELETE_SHARE_GROUP_OFFSETS => "DeleteShareGroupOffsets",
        key::STREAMS_GROUP_HEARTBEAT => "StreamsGroupHeartbeat",
        key::STREAMS_GROUP_DESCRIBE => "StreamsGroupDescribe",
        _ => "unknown API",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::ApiKey;

    #[test]
    fn tables_are_sorted_named_and_decodable() {
        for set in [ApiSet::Broker, ApiSet::Controller] {
            assert!(all(set).is_sorted_by(|a, b| a.0 < b.0));
            for (api_key, versions) in all(set) {
                let theirs = ApiKey::try_from(*api_key).expect("an API that Kafka has");
                assert_eq!(api_name(*api_key), format!("{theirs:?}"));
                let range = theirs.valid_versions();
                let min = if *api_key == key::PRODUCE { PRODUCE_MIN_SERVED } else { versions.min };
                assert!(range.min <= min && versions.max <= range.max, "{theirs:?}");
            }
        }
    }

    #[test]
    fn produce_is_advertised_from_version_0_but_accepted_from_version_3() {
        assert_eq!(supported(ApiSet::Broker, key::PRODUCE), Some(Versions { min: 0, max: 13 }));
        assert!(!is_served(ApiSet::Broker, key::PRODUCE, 2));
        assert!(is_served(ApiSet::Broker, key::PRODUCE, 3));
        assert!(!is_served(ApiSet::Controller, key::PRODUCE, 9));
        assert!(!is_served(ApiSet::Broker, 999, 0));
    }
}

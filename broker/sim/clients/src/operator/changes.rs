//! The operator's changes, and their requests.

use super::{
    GROUP, Operator, REQUEST_TIMEOUT_NS, Request, Sender, TOPIC, Token, VISITOR, Value, hanging,
    text,
};
use crate::client::ClientEffect;
use crate::connection::{Peer, read};
use bytes::Bytes;
use metadata::acl::{Operation, PatternType, Permission, ResourceType};
use scenario::Setting;
use scenario::properties::{NODE_USER, SCRAM, User};
use std::collections::VecDeque;
use std::num::NonZeroU32;
use wire::Encodable;
use wire::api::key;
use wire::end_markers::WriteTxnMarkersResponse;
use wire::error::ErrorCode;
use wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use wire::messages::create_acls_request::AclCreation;
use wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use wire::messages::delete_acls_request::DeleteAclsFilter;
use wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use wire::messages::{
    alter_configs_request as whole, incremental_alter_configs_request as part, *,
};

/// A topic that need not exist. Applications may use it because of its prefix.
pub(super) const GUARDED_TOPIC: &str = "t99";
pub(super) const CLIENT_ID: &str = "client-id";
pub(super) const PRODUCER_RATE: &str = "producer_byte_rate";
const MIN_ISR: &str = "min.insync.replicas";
/// Codes of Kafka's protocol: resource types, and operations on a setting.
pub(super) const OF_TOPIC: i8 = 2;
const OF_BROKER: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;
/// The fewest that SCRAM allows.
const ITERATIONS: u32 = 4_096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// With more replicas than there are brokers, and with [`Setting::TopicConfig`], which the next
    /// topic with its name must not have.
    RefusedTopic,
    Topic,
    /// Has `__consumer_offsets` created.
    FindCoordinator,
    Permissions,
    /// With which brokers log in to each other by SCRAM.
    NodePassword,
    /// Creates a delegation token that is never deleted.
    Token,
    /// Sets them, or deletes them.
    BrokerSettings(bool),
    Quotas,
    /// `is_other_request`: AlterConfigs instead of IncrementalAlterConfigs, DeleteGroups instead of
    /// OffsetDelete.
    Set {
        setting: Setting,
        value: Value,
        is_other_request: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Confirmed,
    Unknown,
}

/// A setting of a topic or of brokers.
pub(super) struct Config {
    pub resource_type: i8,
    pub resource: String,
    pub key: &'static str,
    pub value: &'static str,
}

impl Config {
    pub fn for_setting(setting: Setting) -> Option<Config> {
        let (resource_type, resource, key, value) = match setting {
            // One day, twenty minutes, and three days.
            Setting::TopicConfig => {
                (OF_TOPIC, TOPIC.to_owned(), "message.timestamp.before.max.ms", "86400000")
            }
            Setting::BrokerConfig(id) => {
                (OF_BROKER, id.to_string(), "log.message.timestamp.after.max.ms", "1200000")
            }
            Setting::ClusterConfig => {
                (OF_BROKER, String::new(), "log.message.timestamp.before.max.ms", "259200000")
            }
            _ => return None,
        };
        Some(Config { resource_type, resource, key, value })
    }
}

fn allow(user: User, operation: Operation, resource_type: ResourceType, name: &str) -> AclCreation {
    AclCreation::default()
        .with_resource_type(resource_type as i8)
        .with_resource_name(text(name))
        .with_resource_pattern_type(PatternType::Literal as i8)
        .with_principal(text(&format!("User:{}", user.name())))
        .with_host(text("*"))
        .with_operation(operation as i8)
        .with_permission_type(Permission::Allow as i8)
}

fn allow_prefix(prefix: &str) -> AclCreation {
    allow(User::Application, Operation::All, ResourceType::Topic, prefix)
        .with_resource_pattern_type(PatternType::Prefixed as i8)
}

/// The entry of a setting that is an access control list.
pub(super) fn acl_of(setting: Setting) -> AclCreation {
    match setting {
        Setting::GuestAcl => {
            allow(User::Guest, Operation::Describe, ResourceType::Topic, GUARDED_TOPIC)
        }
        _ => allow_prefix("t-"),
    }
}

/// `None` deletes the quotas.
fn quota(client_id: &str, keys: &[&str], limit: Option<u64>) -> EntryData {
    let entity = EntityData::default()
        .with_entity_type(text(CLIENT_ID))
        .with_entity_name(Some(text(client_id)));
    let op = |key: &&str| {
        let value = limit.unwrap_or(0) as f64;
        OpData::default().with_key(text(key)).with_value(value).with_remove(limit.is_none())
    };
    EntryData::default().with_entity(vec![entity]).with_ops(keys.iter().map(op).collect())
}

/// `None` deletes a setting.
fn alter<'a>(
    resource_type: i8,
    resource: &str,
    configs: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
) -> IncrementalAlterConfigsRequest {
    let configs = configs.into_iter().map(|(key, value)| {
        part::AlterableConfig::default()
            .with_name(text(key))
            .with_config_operation(if value.is_some() { SET } else { DELETE })
            .with_value(value.map(text))
    });
    let resource = part::AlterConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(text(resource))
        .with_configs(configs.collect());
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

impl Change {
    /// What precedes the start of the other clients.
    pub fn preparations(operator: &scenario::Operator) -> VecDeque<Change> {
        let changes = [
            (Change::NodePassword, operator.secured && operator.brokers_use_scram),
            (Change::RefusedTopic, true),
            (Change::Topic, true),
            (Change::FindCoordinator, true),
            (Change::Permissions, operator.secured),
            (Change::Token, operator.secured),
            (Change::BrokerSettings(true), !operator.broker_settings.is_empty()),
            (Change::Quotas, !operator.quotas.is_empty()),
        ];
        changes.into_iter().filter_map(|(change, is_needed)| is_needed.then_some(change)).collect()
    }
}

impl Operator {
    /// The error is a malformed response.
    pub(super) fn outcome(
        &mut self,
        change: Change,
        peer: Peer,
        version: i16,
        body: Bytes,
    ) -> Result<Outcome, String> {
        /// The error codes in a response.
        macro_rules! codes {
            ($response:ty, $list:ident) => {
                read::<$response>(peer, version, body)?
                    .$list
                    .iter()
                    .map(|result| result.error_code)
                    .collect()
            };
        }
        let (codes, done_before): (Vec<i16>, ErrorCode) = match change {
            Change::RefusedTopic => {
                (codes!(CreateTopicsResponse, topics), ErrorCode::InvalidReplicationFactor)
            }
            Change::Topic => (codes!(CreateTopicsResponse, topics), ErrorCode::TopicAlreadyExists),
            Change::FindCoordinator => {
                (codes!(FindCoordinatorResponse, coordinators), ErrorCode::None)
            }
            Change::Permissions
            | Change::Set { setting: Setting::GuestAcl | Setting::PrefixAcl, value: 1, .. } => {
                (codes!(CreateAclsResponse, results), ErrorCode::None)
            }
            Change::Set { setting: Setting::GuestAcl | Setting::PrefixAcl, .. } => {
                (codes!(DeleteAclsResponse, filter_results), ErrorCode::None)
            }
            Change::NodePassword | Change::Set { setting: Setting::Password, .. } => {
                (codes!(AlterUserScramCredentialsResponse, results), ErrorCode::ResourceNotFound)
            }
            Change::Token => {
                let response: CreateDelegationTokenResponse = read(peer, version, body)?;
                (vec![response.error_code], ErrorCode::None)
            }
            Change::Set { setting: Setting::Token, value: 1, .. } => {
                let response: CreateDelegationTokenResponse = read(peer, version, body)?;
                if response.error_code == 0 {
                    self.token = Token { id: response.token_id, hmac: response.hmac };
                }
                (vec![response.error_code], ErrorCode::None)
            }
            Change::Set { setting: Setting::Token, .. } => {
                let response: ExpireDelegationTokenResponse = read(peer, version, body)?;
                (vec![response.error_code], ErrorCode::DelegationTokenNotFound)
            }
            Change::Set { setting: Setting::HangingTransaction, value: 1, .. } => {
                let response: ProduceResponse = read(peer, version, body)?;
                let partitions =
                    response.responses.iter().flat_map(|topic| &topic.partition_responses);
                (partitions.map(|partition| partition.error_code).collect(), ErrorCode::None)
            }
            Change::Set { setting: Setting::HangingTransaction, .. } => {
                let response: WriteTxnMarkersResponse = read(peer, version, body)?;
                let topics = response.markers.iter().flat_map(|marker| &marker.topics);
                let partitions = topics.flat_map(|topic| &topic.partitions);
                (partitions.map(|partition| partition.error_code).collect(), ErrorCode::None)
            }
            Change::Quotas | Change::Set { setting: Setting::Quota, .. } => {
                (codes!(AlterClientQuotasResponse, entries), ErrorCode::None)
            }
            Change::Set { setting: Setting::GroupOffset, value: 1.., .. } => {
                let response: OffsetCommitResponse = read(peer, version, body)?;
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                (partitions.map(|partition| partition.error_code).collect(), ErrorCode::None)
            }
            Change::Set { setting: Setting::GroupOffset, is_other_request: true, .. } => {
                (codes!(DeleteGroupsResponse, results), ErrorCode::GroupIdNotFound)
            }
            Change::Set { setting: Setting::GroupOffset, .. } => {
                let response: OffsetDeleteResponse = read(peer, version, body)?;
                let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
                let codes =
                    partitions.map(|partition| partition.error_code).chain([response.error_code]);
                (codes.collect(), ErrorCode::GroupIdNotFound)
            }
            Change::Set { setting: Setting::TopicConfig, is_other_request: true, .. } => {
                (codes!(AlterConfigsResponse, responses), ErrorCode::None)
            }
            Change::BrokerSettings(_) | Change::Set { .. } => {
                (codes!(IncrementalAlterConfigsResponse, responses), ErrorCode::None)
            }
        };
        let is_confirmed = |code: &i16| *code == 0 || *code == done_before.code();
        let all = !codes.is_empty() && codes.iter().all(is_confirmed);
        Ok(if all { Outcome::Confirmed } else { Outcome::Unknown })
    }
}

/// A connection that is ready for a change.
struct Link<'a> {
    operator: &'a mut Operator,
    now_ns: u64,
    peer: Peer,
    change: Change,
    effects: &'a mut Vec<ClientEffect>,
}

impl Operator {
    pub(super) fn send_change(
        &mut self,
        now_ns: u64,
        peer: Peer,
        change: Change,
        effects: &mut Vec<ClientEffect>,
    ) {
        let mut link = Link { operator: self, now_ns, peer, change, effects };
        match change {
            Change::RefusedTopic => {
                link.create_topic(i16::MAX, Config::for_setting(Setting::TopicConfig))
            }
            Change::Topic => link.create_topic(link.replication_factor(), None),
            Change::FindCoordinator => {
                let body =
                    FindCoordinatorRequest::default().with_coordinator_keys(vec![text(GROUP)]);
                link.send(key::FIND_COORDINATOR, 4, &body);
            }
            Change::Permissions => link.create_permissions(),
            Change::NodePassword => link.set_password(NODE_USER, true),
            Change::Token => link.set_token(true),
            Change::BrokerSettings(is_set) => {
                let settings = link.operator.settings.broker_settings.iter();
                let settings =
                    settings.map(|(key, value)| (key.as_str(), is_set.then_some(value.as_str())));
                let body = alter(OF_BROKER, "", settings);
                link.send(key::INCREMENTAL_ALTER_CONFIGS, 1, &body);
            }
            Change::Quotas => link.limit_clients(),
            Change::Set { setting, value, is_other_request } => match setting {
                Setting::GuestAcl | Setting::PrefixAcl => link.set_acl(acl_of(setting), value > 0),
                Setting::Password => link.set_password(VISITOR, value > 0),
                Setting::Token => link.set_token(value > 0),
                Setting::HangingTransaction => link.set_hanging_transaction(value > 0),
                Setting::Quota => {
                    let bytes = (value > 0).then_some(1);
                    link.alter_quotas(vec![quota(
                        Sender::Limited.client_id(),
                        &[PRODUCER_RATE],
                        bytes,
                    )]);
                }
                Setting::GroupOffset => link.set_offset(value, is_other_request),
                _ => link.set_config(setting, value > 0, is_other_request),
            },
        }
    }
}

impl Link<'_> {
    fn send(&mut self, api_key: i16, version: i16, body: &impl Encodable) {
        let Link { operator, now_ns, peer, change, effects } = self;
        let connections = &mut operator.connections[Sender::Admin as usize];
        let request = Some(Request::Change(*change));
        connections.send(
            *now_ns,
            *peer,
            api_key,
            version,
            body,
            REQUEST_TIMEOUT_NS,
            request,
            effects,
        );
    }

    fn replication_factor(&self) -> i16 {
        self.operator.cycles.len().min(3) as i16
    }

    fn min_isr(&self) -> String {
        self.replication_factor().min(2).to_string()
    }

    fn create_topic(&mut self, replication_factor: i16, config: Option<Config>) {
        let min_isr = self.min_isr();
        let configs = config.map(|config| (config.key, config.value)).into_iter();
        let configs = configs.chain([(MIN_ISR, min_isr.as_str())]).map(|(key, value)| {
            CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
        });
        let topic = CreatableTopic::default()
            .with_name(text(TOPIC).into())
            .with_num_partitions(1)
            .with_replication_factor(replication_factor)
            .with_configs(configs.collect());
        let body = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(3_000);
        self.send(key::CREATE_TOPICS, 7, &body);
    }

    /// Applications may use their topics, and all groups and transactional ids. The guest may only
    /// write to the operator's topic.
    fn create_permissions(&mut self) {
        let all =
            |resource_type, name| allow(User::Application, Operation::All, resource_type, name);
        let mut creations = vec![
            allow_prefix("t"),
            all(ResourceType::Group, "*"),
            all(ResourceType::TransactionalId, "*"),
            allow(User::Application, Operation::Describe, ResourceType::Cluster, "kafka-cluster"),
            allow(User::Guest, Operation::Write, ResourceType::Topic, TOPIC),
        ];
        creations.extend(self.operator.topics.iter().map(|topic| all(ResourceType::Topic, topic)));
        self.send(key::CREATE_ACLS, 3, &CreateAclsRequest::default().with_creations(creations));
    }

    fn set_acl(&mut self, acl: AclCreation, is_set: bool) {
        if is_set {
            let body = CreateAclsRequest::default().with_creations(vec![acl]);
            return self.send(key::CREATE_ACLS, 3, &body);
        }
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(acl.resource_type)
            .with_resource_name_filter(Some(acl.resource_name))
            .with_pattern_type_filter(acl.resource_pattern_type)
            .with_principal_filter(Some(acl.principal))
            .with_host_filter(Some(acl.host))
            .with_operation(acl.operation)
            .with_permission_type(acl.permission_type);
        self.send(key::DELETE_ACLS, 3, &DeleteAclsRequest::default().with_filters(vec![filter]));
    }

    /// The password is the user's name.
    fn set_password(&mut self, user: &str, is_set: bool) {
        let mut body = AlterUserScramCredentialsRequest::default();
        if is_set {
            let salt = Bytes::from_static(b"salt");
            let iterations = NonZeroU32::new(ITERATIONS).expect("positive");
            let upsertion = ScramCredentialUpsertion::default()
                .with_name(text(user))
                .with_mechanism(SCRAM as i8)
                .with_iterations(ITERATIONS.cast_signed())
                .with_salted_password(SCRAM.salted(user.as_bytes(), &salt, iterations).into())
                .with_salt(salt);
            body.upsertions.push(upsertion);
        } else {
            let deletion = ScramCredentialDeletion::default().with_name(text(user));
            body.deletions.push(deletion.with_mechanism(SCRAM as i8));
        }
        self.send(key::ALTER_USER_SCRAM_CREDENTIALS, 0, &body);
    }

    fn set_token(&mut self, is_set: bool) {
        if is_set {
            let body = CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
            return self.send(key::CREATE_DELEGATION_TOKEN, 2, &body);
        }
        let body = ExpireDelegationTokenRequest::default()
            .with_hmac(self.operator.token.hmac.clone())
            .with_expiry_time_period_ms(-1);
        self.send(key::EXPIRE_DELEGATION_TOKEN, 2, &body);
    }

    fn set_hanging_transaction(&mut self, is_set: bool) {
        let epoch = self.operator.hanging_epoch;
        match is_set {
            true => self.send(key::PRODUCE, 9, &hanging::begin(epoch, self.now_ns)),
            false => self.send(key::WRITE_TXN_MARKERS, 1, &hanging::abort(epoch)),
        }
    }

    fn limit_clients(&mut self) {
        let scenario::Operator { quotas, request_percentage, .. } = &self.operator.settings;
        let entries = quotas.iter().map(|(name, bytes)| {
            let mut entry = quota(name, &[PRODUCER_RATE, "consumer_byte_rate"], Some(*bytes));
            if request_percentage.is_some() {
                entry.ops.extend(quota(name, &["request_percentage"], *request_percentage).ops);
            }
            entry
        });
        self.alter_quotas(entries.collect());
    }

    fn alter_quotas(&mut self, entries: Vec<EntryData>) {
        let body = AlterClientQuotasRequest::default().with_entries(entries);
        self.send(key::ALTER_CLIENT_QUOTAS, 1, &body);
    }

    fn set_config(&mut self, setting: Setting, is_set: bool, replaces_all: bool) {
        let Config { resource_type, resource, key, value } =
            Config::for_setting(setting).expect("a config");
        let value = is_set.then_some(value);
        if !(replaces_all && setting == Setting::TopicConfig) {
            let body = alter(resource_type, &resource, [(key, value)]);
            return self.send(key::INCREMENTAL_ALTER_CONFIGS, 1, &body);
        }
        let min_isr = self.min_isr();
        let configs = value.map(|value| (key, value)).into_iter();
        let configs = configs.chain([(MIN_ISR, min_isr.as_str())]).map(|(key, value)| {
            whole::AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)))
        });
        let resource = whole::AlterConfigsResource::default()
            .with_resource_type(resource_type)
            .with_resource_name(text(&resource))
            .with_configs(configs.collect());
        self.send(
            key::ALTER_CONFIGS,
            2,
            &AlterConfigsRequest::default().with_resources(vec![resource]),
        );
    }

    fn set_offset(&mut self, offset: Value, deletes_group: bool) {
        let (group, name) = (GroupId(text(GROUP)), TopicName(text(TOPIC)));
        if offset > 0 {
            let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
            let topic = OffsetCommitRequestTopic::default()
                .with_name(name)
                .with_partitions(vec![partition]);
            let body = OffsetCommitRequest::default().with_group_id(group).with_topics(vec![topic]);
            self.send(key::OFFSET_COMMIT, 8, &body);
        } else if deletes_group {
            let body = DeleteGroupsRequest::default().with_groups_names(vec![group]);
            self.send(key::DELETE_GROUPS, 2, &body);
        } else {
            let partitions = vec![OffsetDeleteRequestPartition::default()];
            let topic =
                OffsetDeleteRequestTopic::default().with_name(name).with_partitions(partitions);
            let body = OffsetDeleteRequest::default().with_group_id(group).with_topics(vec![topic]);
            self.send(key::OFFSET_DELETE, 0, &body);
        }
    }
}

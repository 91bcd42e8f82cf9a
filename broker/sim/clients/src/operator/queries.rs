//! What the operator asks each broker, and what the responses mean.

use super::changes::{CLIENT_ID, Config, GUARDED_TOPIC, OF_TOPIC, PRODUCER_RATE, acl_of};
use super::{
    GROUP, Operator, REQUEST_TIMEOUT_NS, Request, Sender, TOPIC, VISITOR, Value, hanging, text,
};
use crate::client::ClientEffect;
use crate::connection::{Peer, read};
use bytes::Bytes;
use node::step::Now;
use scenario::Setting;
use scenario::properties::SCRAM;
use std::collections::BTreeSet;
use wire::Encodable;
use wire::api::key;
use wire::batch::{BatchBuilder, Compression, Producer};
use wire::error::{ErrorCode, name_of};
use wire::messages::describe_client_quotas_request::ComponentData;
use wire::messages::describe_configs_request::DescribeConfigsResource;
use wire::messages::describe_producers_request::TopicRequest;
use wire::messages::describe_user_scram_credentials_request::UserName;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::metadata_request::MetadataRequestTopic;
use wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wire::messages::*;

const MINUTE_MS: i64 = 60_000;
/// The last version of Fetch whose clients read only from leaders (KIP-392).
const FETCH_FROM_LEADER: i16 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Query {
    /// The value of a setting, as the broker describes it.
    Describe(Setting),
    /// The value of a setting, as the broker applies it to a request.
    Try(Setting),
    /// Fetches as an old client. The value is the id of the broker, if it responds as the leader.
    Leader,
    // What these responses must show does not depend on a setting.
    ApplicationDescribes,
    GuestProduces,
    GuestFetches,
    GuestUsesTransaction,
    GuestGrantsAccess,
    Tokens,
    ConfigResources,
    LogDirs,
    Producers,
    ListTransactions,
    DescribeTransactions,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum QueryResult {
    Value(Value),
    /// Nothing is wrong, or only a leader or a coordinator has the value.
    Fine,
    /// What the broker does wrong.
    Wrong(String),
}

impl Query {
    pub fn all(broker: u16, settings: &[Setting], secured: bool) -> Vec<Query> {
        use Query::*;
        let mut all = vec![
            Leader,
            ConfigResources,
            LogDirs,
            Producers,
            ListTransactions,
            DescribeTransactions,
        ];
        if secured {
            all.extend([
                ApplicationDescribes,
                GuestProduces,
                GuestFetches,
                GuestUsesTransaction,
                GuestGrantsAccess,
                Tokens,
            ]);
        }
        for setting in settings.iter().copied() {
            match setting {
                Setting::BrokerConfig(other) if other != broker => {}
                Setting::PrefixAcl | Setting::ClusterConfig | Setting::GroupOffset => {
                    all.push(Describe(setting));
                }
                _ => all.extend([Describe(setting), Try(setting)]),
            }
        }
        all
    }

    pub fn setting(self) -> Option<Setting> {
        match self {
            Query::Describe(setting) | Query::Try(setting) => Some(setting),
            _ => None,
        }
    }

    pub fn sender(self) -> Sender {
        match self {
            Query::Try(Setting::Quota) => Sender::Limited,
            Query::Try(Setting::Password | Setting::Token) => Sender::Visitor,
            Query::ApplicationDescribes => Sender::Application,
            Query::Try(Setting::GuestAcl)
            | Query::GuestProduces
            | Query::GuestFetches
            | Query::GuestUsesTransaction
            | Query::GuestGrantsAccess => Sender::Guest,
            _ => Sender::Admin,
        }
    }
}

fn produce(topic: &str, timestamp_ms: i64, is_transactional: bool) -> ProduceRequest {
    let mut batch = BatchBuilder::new(Compression::None);
    if is_transactional {
        batch =
            batch.producer(Producer { id: i64::MAX, epoch: 0, base_sequence: 0 }).transactional();
    }
    produce_request(topic, batch, timestamp_ms)
        .with_transactional_id(is_transactional.then(|| text("guest").into()))
}

/// One record for the first partition, with acks=1.
pub(super) fn produce_request(
    topic: &str,
    mut batch: BatchBuilder,
    timestamp_ms: i64,
) -> ProduceRequest {
    batch.append(timestamp_ms, None, Some(b"operator"), &[]);
    let partition = PartitionProduceData::default().with_records(Some(batch.build(0, -1)));
    let topic = TopicProduceData::default()
        .with_name(text(topic).into())
        .with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(1).with_timeout_ms(1_000).with_topic_data(vec![topic])
}

fn fetch(topic: &str) -> FetchRequest {
    let partition = FetchPartition::default().with_partition_max_bytes(1);
    let topic =
        FetchTopic::default().with_topic(text(topic).into()).with_partitions(vec![partition]);
    FetchRequest::default().with_topics(vec![topic])
}

/// A connection that is ready for a query.
struct Link<'a> {
    operator: &'a mut Operator,
    now: Now,
    peer: Peer,
    query: Query,
    effects: &'a mut Vec<ClientEffect>,
}

impl Link<'_> {
    fn send(&mut self, api_key: i16, version: i16, body: &impl Encodable) {
        let request = Request::Query { query: self.query, requested_ns: self.now.mono_ns };
        self.send_as(request, api_key, version, body);
    }

    fn send_as(&mut self, request: Request, api_key: i16, version: i16, body: &impl Encodable) {
        let Link { operator, now, peer, query, effects } = self;
        let connections = &mut operator.connections[query.sender() as usize];
        connections.send(
            now.mono_ns,
            *peer,
            api_key,
            version,
            body,
            REQUEST_TIMEOUT_NS,
            Some(request),
            effects,
        );
    }

    /// Writes a record whose timestamp is this far in the future.
    fn produce(&mut self, topic: &str, ahead_ms: i64, is_transactional: bool) {
        self.send(key::PRODUCE, 9, &produce(topic, self.now.wall_ms + ahead_ms, is_transactional));
    }

    /// As in Kafka, the response to the first message shows whether the user has a password, or the
    /// token exists.
    fn begin_login(&mut self, name: &str, is_token: bool) {
        let handshake = SaslHandshakeRequest::default().with_mechanism(text(SCRAM.name()));
        self.send_as(Request::Handshake, key::SASL_HANDSHAKE, 1, &handshake);
        let message = format!("n,,n={name},r=nonce,tokenauth={is_token}");
        let body = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
        self.send(key::SASL_AUTHENTICATE, 2, &body);
    }

    fn describe_tokens(&mut self) {
        let body = DescribeDelegationTokenRequest::default().with_owners(None);
        self.send(key::DESCRIBE_DELEGATION_TOKEN, 2, &body);
    }

    fn describe_producers(&mut self, topic: &str) {
        let topic =
            TopicRequest::default().with_name(text(topic).into()).with_partition_indexes(vec![0]);
        let body = DescribeProducersRequest::default().with_topics(vec![topic]);
        self.send(key::DESCRIBE_PRODUCERS, 0, &body);
    }

    fn describe(&mut self, setting: Setting) {
        if let Some(config) = Config::for_setting(setting) {
            let resource = DescribeConfigsResource::default()
                .with_resource_type(config.resource_type)
                .with_resource_name(text(&config.resource))
                .with_configuration_keys(Some(vec![text(config.key)]));
            let body = DescribeConfigsRequest::default().with_resources(vec![resource]);
            self.send(key::DESCRIBE_CONFIGS, 4, &body);
        } else if setting == Setting::Quota {
            let client = ComponentData::default()
                .with_entity_type(text(CLIENT_ID))
                .with_match(Some(text(Sender::Limited.client_id())));
            let body = DescribeClientQuotasRequest::default().with_components(vec![client]);
            self.send(key::DESCRIBE_CLIENT_QUOTAS, 1, &body);
        } else if setting == Setting::Password {
            let users = vec![UserName::default().with_name(text(VISITOR))];
            let body = DescribeUserScramCredentialsRequest::default().with_users(Some(users));
            self.send(key::DESCRIBE_USER_SCRAM_CREDENTIALS, 0, &body);
        } else if setting == Setting::GroupOffset {
            let topic = OffsetFetchRequestTopic::default()
                .with_name(text(TOPIC).into())
                .with_partition_indexes(vec![0]);
            let body = OffsetFetchRequest::default()
                .with_group_id(text(GROUP).into())
                .with_topics(Some(vec![topic]));
            self.send(key::OFFSET_FETCH, 7, &body);
        } else {
            let acl = acl_of(setting);
            let body = DescribeAclsRequest::default()
                .with_resource_type_filter(acl.resource_type)
                .with_resource_name_filter(Some(acl.resource_name))
                .with_pattern_type_filter(acl.resource_pattern_type)
                .with_principal_filter(Some(acl.principal))
                .with_host_filter(Some(acl.host))
                .with_operation(acl.operation)
                .with_permission_type(acl.permission_type);
            self.send(key::DESCRIBE_ACLS, 3, &body);
        }
    }
}

impl Operator {
    pub(super) fn ask(
        &mut self,
        now: Now,
        peer: Peer,
        query: Query,
        effects: &mut Vec<ClientEffect>,
    ) {
        let of_others = self.topics[0].clone();
        let mut link = Link { operator: self, now, peer, query, effects };
        match query {
            Query::Describe(Setting::Token) | Query::Tokens => link.describe_tokens(),
            Query::Describe(Setting::HangingTransaction) => link.describe_producers(TOPIC),
            Query::Describe(setting) => link.describe(setting),
            Query::Try(Setting::GuestAcl) | Query::ApplicationDescribes => {
                let topic =
                    MetadataRequestTopic::default().with_name(Some(text(GUARDED_TOPIC).into()));
                let body = MetadataRequest::default()
                    .with_topics(Some(vec![topic]))
                    .with_allow_auto_topic_creation(false);
                link.send(key::METADATA, 12, &body);
            }
            Query::Try(Setting::TopicConfig) => {
                link.produce(TOPIC, -2 * 24 * 60 * MINUTE_MS, false)
            }
            Query::Try(Setting::BrokerConfig(_)) => link.produce(TOPIC, 40 * MINUTE_MS, false),
            Query::Try(Setting::Password) => link.begin_login(VISITOR, false),
            Query::Try(Setting::Token) => {
                let id = link.operator.token.id.clone();
                link.begin_login(if id.is_empty() { "none" } else { &id }, true);
            }
            Query::Try(Setting::HangingTransaction) => link.send(key::FETCH, 12, &fetch(TOPIC)),
            Query::Try(_) => link.produce(TOPIC, 0, false),
            Query::Leader => link.send(key::FETCH, FETCH_FROM_LEADER, &fetch(TOPIC)),
            Query::GuestProduces => link.produce(&of_others, 0, false),
            Query::GuestFetches => link.send(key::FETCH, 12, &fetch(&of_others)),
            Query::GuestUsesTransaction => link.produce(TOPIC, 0, true),
            Query::GuestGrantsAccess => {
                let body =
                    CreateAclsRequest::default().with_creations(vec![acl_of(Setting::GuestAcl)]);
                link.send(key::CREATE_ACLS, 3, &body);
            }
            Query::ConfigResources => {
                let body =
                    ListConfigResourcesRequest::default().with_resource_types(vec![OF_TOPIC]);
                link.send(key::LIST_CONFIG_RESOURCES, 1, &body);
            }
            Query::LogDirs => {
                link.send(
                    key::DESCRIBE_LOG_DIRS,
                    4,
                    &DescribeLogDirsRequest::default().with_topics(None),
                );
            }
            Query::Producers => link.describe_producers(&of_others),
            Query::ListTransactions => {
                link.send(key::LIST_TRANSACTIONS, 1, &ListTransactionsRequest::default());
            }
            Query::DescribeTransactions => {
                let ids = link.operator.cycle(peer.broker).transactional_ids.clone();
                let body = DescribeTransactionsRequest::default().with_transactional_ids(ids);
                link.send(key::DESCRIBE_TRANSACTIONS, 0, &body);
            }
        }
    }

    /// `None`: the broker cannot tell now. The error is a malformed response.
    pub(super) fn interpret(
        &mut self,
        peer: Peer,
        query: Query,
        version: i16,
        body: Bytes,
    ) -> Result<Option<QueryResult>, String> {
        let response = Response { peer, version, body };
        let is_refused = |code| code == ErrorCode::TopicAuthorizationFailed.code();
        Ok(Some(match query {
            Query::Describe(Setting::Token) => {
                let tokens = response.read::<DescribeDelegationTokenResponse>()?.tokens;
                QueryResult::Value(
                    tokens.iter().any(|token| token.token_id == self.token.id).into(),
                )
            }
            Query::Describe(Setting::HangingTransaction) => {
                let topic = response.only(response.read::<DescribeProducersResponse>()?.topics)?;
                let partition = response.only(topic.partitions)?;
                if_replica(partition.error_code, hanging::value(&partition))
            }
            Query::Describe(setting) => return response.described(setting),
            Query::Try(Setting::GuestAcl) => {
                QueryResult::Value((!is_refused(response.of_metadata()?)).into())
            }
            Query::Try(Setting::Quota) => QueryResult::Value(
                (response.read::<ProduceResponse>()?.throttle_time_ms > 0).into(),
            ),
            Query::Try(Setting::HangingTransaction) => {
                let partition = response.fetched()?;
                let is_held_back = partition.last_stable_offset < partition.high_watermark;
                if_replica(partition.error_code, is_held_back.into())
            }
            Query::Try(Setting::Password | Setting::Token) => QueryResult::Value(
                (response.read::<SaslAuthenticateResponse>()?.error_code == 0).into(),
            ),
            Query::Try(_) => match ErrorCode::from_code(response.of_produce()?) {
                Some(ErrorCode::None) => QueryResult::Value(0),
                Some(ErrorCode::InvalidTimestamp) => QueryResult::Value(1),
                _ => QueryResult::Fine,
            },
            Query::Leader if response.fetched()?.error_code == 0 => {
                QueryResult::Value(peer.broker.into())
            }
            Query::Leader => QueryResult::Fine,
            Query::ApplicationDescribes => {
                unless(is_refused(response.of_metadata()?), "refuses a user with permission")
            }
            Query::GuestProduces => {
                refusal(response.of_produce()?, ErrorCode::TopicAuthorizationFailed)
            }
            Query::GuestFetches => {
                refusal(response.fetched()?.error_code, ErrorCode::TopicAuthorizationFailed)
            }
            Query::GuestUsesTransaction => {
                refusal(response.of_produce()?, ErrorCode::TransactionalIdAuthorizationFailed)
            }
            // The controller decides, and may not be reachable.
            Query::GuestGrantsAccess => {
                let results = response.read::<CreateAclsResponse>()?.results;
                unless(
                    results.iter().any(|result| result.error_code == 0),
                    "lets a guest grant access",
                )
            }
            Query::Tokens => {
                let tokens = response.read::<DescribeDelegationTokenResponse>()?.tokens;
                unless(tokens.is_empty(), "does not describe a delegation token")
            }
            Query::ConfigResources => {
                let resources = response.read::<ListConfigResourcesResponse>()?.config_resources;
                let is_missing =
                    resources.iter().all(|resource| resource.resource_name.as_str() != TOPIC);
                unless(is_missing, "does not list a topic among the resources with settings")
            }
            Query::LogDirs => log_dirs(&response.read()?),
            Query::Producers => producers(&response.read()?),
            Query::ListTransactions => {
                let states = response.read::<ListTransactionsResponse>()?.transaction_states;
                let ids: Vec<_> = states.into_iter().map(|state| state.transactional_id).collect();
                let result = unless(has_duplicates(&ids), "lists a transactional id twice");
                self.cycle(peer.broker).transactional_ids = ids;
                result
            }
            Query::DescribeTransactions => transactions(&response.read()?),
        }))
    }
}

struct Response {
    peer: Peer,
    version: i16,
    body: Bytes,
}

impl Response {
    fn read<T: wire::Guarded>(&self) -> Result<T, String> {
        read(self.peer, self.version, self.body.clone())
    }

    /// The only part of the response.
    fn only<T>(&self, parts: impl IntoIterator<Item = T>) -> Result<T, String> {
        let mut parts = parts.into_iter();
        let only = parts.next().filter(|_| parts.next().is_none());
        only.ok_or_else(|| {
            format!("broker {} did not answer exactly what was asked", self.peer.broker)
        })
    }

    fn of_metadata(&self) -> Result<i16, String> {
        Ok(self.only(self.read::<MetadataResponse>()?.topics)?.error_code)
    }

    fn of_produce(&self) -> Result<i16, String> {
        let topic = self.only(self.read::<ProduceResponse>()?.responses)?;
        Ok(self.only(topic.partition_responses)?.error_code)
    }

    fn fetched(&self) -> Result<fetch_response::PartitionData, String> {
        let topic = self.only(self.read::<FetchResponse>()?.responses)?;
        self.only(topic.partitions)
    }

    fn described(&self, setting: Setting) -> Result<Option<QueryResult>, String> {
        let (code, value) = if let Some(config) = Config::for_setting(setting) {
            let result = self.only(self.read::<DescribeConfigsResponse>()?.results)?;
            let mut configs =
                result.configs.iter().filter(|entry| entry.name.as_str() == config.key);
            (
                result.error_code,
                configs.any(|entry| entry.value.as_deref() == Some(config.value)).into(),
            )
        } else if setting == Setting::Quota {
            let response: DescribeClientQuotasResponse = self.read()?;
            let mut values = response.entries.iter().flatten().flat_map(|entry| &entry.values);
            (response.error_code, values.any(|quota| quota.key.as_str() == PRODUCER_RATE).into())
        } else if setting == Setting::Password {
            let response: DescribeUserScramCredentialsResponse = self.read()?;
            let credentials = self.only(response.results)?.credential_infos;
            (response.error_code, (!credentials.is_empty()).into())
        } else if setting == Setting::GroupOffset {
            let response: OffsetFetchResponse = self.read()?;
            match ErrorCode::from_code(response.error_code) {
                Some(ErrorCode::None) => {}
                Some(ErrorCode::NotCoordinator) => return Ok(Some(QueryResult::Fine)),
                _ => return Ok(None),
            }
            let partition = self.only(self.only(response.topics)?.partitions)?;
            (partition.error_code, partition.committed_offset.max(0))
        } else {
            let response: DescribeAclsResponse = self.read()?;
            (response.error_code, (!response.resources.is_empty()).into())
        };
        Ok((code == 0).then_some(QueryResult::Value(value)))
    }
}

fn unless(is_wrong: bool, what: &str) -> QueryResult {
    if is_wrong { QueryResult::Wrong(what.to_owned()) } else { QueryResult::Fine }
}

/// Brokers without a replica of the operator's topic respond with an error.
fn if_replica(code: i16, value: Value) -> QueryResult {
    if code == 0 { QueryResult::Value(value) } else { QueryResult::Fine }
}

fn refusal(code: i16, expected: ErrorCode) -> QueryResult {
    let what = format!("answers a guest with {}, not with {expected}", name_of(code));
    unless(code != expected.code(), &what)
}

fn has_duplicates<T: Ord>(items: impl IntoIterator<Item = T>) -> bool {
    let mut seen = BTreeSet::new();
    !items.into_iter().all(|item| seen.insert(item))
}

fn log_dirs(response: &DescribeLogDirsResponse) -> QueryResult {
    let topics = response.results.iter().flat_map(|directory| &directory.topics);
    if topics.clone().any(|topic| topic.partitions.is_empty()) {
        return QueryResult::Wrong(
            "describes a topic without partitions in a log directory".to_owned(),
        );
    }
    let replicas = topics.flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|partition| (&topic.name, partition.partition_index, partition.is_future_key))
    });
    unless(has_duplicates(replicas), "describes a replica in two log directories")
}

fn producers(response: &DescribeProducersResponse) -> QueryResult {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let producers = partitions.flat_map(|partition| &partition.active_producers);
    unless(
        has_duplicates(producers.map(|producer| producer.producer_id)),
        "describes a producer twice",
    )
}

/// Tools find hanging transactions by the partitions that the coordinator names (KIP-664).
fn transactions(response: &DescribeTransactionsResponse) -> QueryResult {
    let mut states = response.transaction_states.iter().filter(|state| state.error_code == 0);
    let wrong = states.find(|state| match state.transaction_state.as_str() {
        "Ongoing" => state.topics.is_empty(),
        "PrepareCommit" | "PrepareAbort" => false,
        _ => !state.topics.is_empty(),
    });
    wrong.map_or(QueryResult::Fine, |transaction| {
        let (state, topics) = (&transaction.transaction_state, transaction.topics.len());
        QueryResult::Wrong(format!(
            "describes a transaction in the state {state} with {topics} topics"
        ))
    })
}

//! The keys of `mm2.properties`: where MirrorMaker reads each, and which ones belong to the run.
//!
//! The names are those of Apache Kafka 4.3, with the ones that 4.0 has removed.

use plan::Site;

/// What the prefix of a key selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// No prefix.
    All,
    /// `A.`: the clients of this cluster, and the workers of the flow to it.
    Cluster(Site),
    /// `A->B.`: the connectors of the flow from this cluster.
    Flow(Site),
}

pub fn other(site: Site) -> Site {
    Site::ALL[1 - site as usize]
}

impl Scope {
    /// The scope of a key, and its name without the prefix.
    pub fn split_key<'k>(key: &'k str, aliases: &[String; 2]) -> (Scope, &'k str) {
        let mut scopes =
            Site::ALL.into_iter().flat_map(|site| [Scope::Flow(site), Scope::Cluster(site)]);
        let prefixed =
            scopes.find_map(|scope| Some((scope, key.strip_prefix(&scope.prefix(aliases))?)));
        prefixed.unwrap_or((Scope::All, key))
    }

    pub fn prefix(self, aliases: &[String; 2]) -> String {
        let alias = |site: Site| &aliases[site as usize];
        match self {
            Scope::All => String::new(),
            Scope::Cluster(site) => format!("{}.", alias(site)),
            Scope::Flow(source) => format!("{}->{}.", alias(source), alias(other(source))),
        }
    }
}

/// Names, separated by blanks. `*` at the beginning or at the end stands for any text.
pub struct Set(&'static str);

impl Set {
    pub fn contains(&self, name: &str) -> bool {
        self.0.split(' ').any(|entry| {
            let text = entry.trim_matches('*');
            match (entry.starts_with('*'), entry.ends_with('*')) {
                (true, true) => name.contains(text),
                (true, false) => name.ends_with(text),
                (false, true) => name.starts_with(text),
                (false, false) => name == text,
            }
        })
    }
}

pub const EXACTLY_ONCE: &str = "exactly.once.source.support";
pub const SYNC_GROUPS: &str = "sync.group.offsets.enabled";
pub const ISOLATION: &str = "consumer.isolation.level";

/// The connectors' keys. They are read without a prefix, or with that of a flow.
const OF_CONNECTORS: Set = Set("admin.timeout.ms checkpoints.topic.replication.factor \
    config.action.reload config.properties.blacklist config.properties.exclude \
    config.property.filter.class consumer.poll.timeout.ms emit.checkpoints.enabled \
    emit.checkpoints.interval.seconds emit.heartbeats.interval.seconds emit.offset-syncs.enabled \
    errors.* groups groups.blacklist groups.exclude heartbeats.replication.enabled \
    heartbeats.topic.replication.factor metric.names.formats offset-syncs.topic.location \
    offset-syncs.topic.replication.factor offset.lag.max refresh.groups.enabled \
    refresh.groups.interval.seconds refresh.topics.enabled refresh.topics.interval.seconds \
    replication.factor sync.group.offsets.enabled sync.group.offsets.interval.seconds \
    sync.topic.acls.enabled sync.topic.acls.interval.seconds sync.topic.configs.enabled \
    sync.topic.configs.interval.seconds tasks.max tasks.max.enforce topics topics.blacklist \
    topics.exclude use.incremental.alter.configs add.source.alias.to.metrics");

/// The workers' keys that are read only with the prefix of the target cluster.
const OF_WORKERS: Set =
    Set("client.dns.lookup client.id connect.protocol connections.max.idle.ms \
    connector.client.config.override.policy exactly.once.source.support heartbeat.interval.ms \
    inter.worker.* metadata.* offset.flush.interval.ms offset.flush.timeout.ms \
    rebalance.timeout.ms receive.buffer.bytes reconnect.backoff.* request.timeout.ms \
    retry.backoff.* scheduled.rebalance.max.delay.ms send.buffer.bytes session.timeout.ms \
    socket.connection.* topic.creation.enable topic.tracking.*");

/// The workers' keys that are also read without a prefix.
const OF_ALL_WORKERS: Set = Set("offset.storage.* config.storage.* status.storage.* \
    key.converter* value.converter* header.converter* task.* worker.* config.providers* plugin.*");

/// The clients' keys. They are read with the prefix of a cluster or of a flow.
const OF_CLIENTS: Set = Set("producer.* consumer.* admin.*");

/// The keys that are read only with the prefix of a flow.
const OF_FLOWS: Set = Set("source.* target.* topic.creation.* transaction.boundary* \
    exactly.once.support use.defaults.from");

pub const SECURITY: Set = Set("*security.protocol *ssl.* *sasl.*");

/// The keys that only highwater sets. With the user's values, the workers could reach other
/// clusters, join or fence the user's own workers, or write to the user's topics.
pub const OF_THE_RUN: Set = Set("clusters enabled name connector.class *bootstrap.servers \
    *cluster.alias alias *group.id *transactional.id *storage.topic replication.policy.* \
    emit.heartbeats.enabled *listeners listeners.* rest.* dedicated.mode.* *metric.reporters \
    *interceptor.classes task.assigned.*");

/// The keys that are known not to be secrets. With a prefix such as `producer.` or
/// `value.converter.`, MirrorMaker passes on any name, also that of a plug-in's secret.
const PUBLIC: Set = Set("*.ms *.bytes *.size *.memory *.records *acks *retries *.enable *.level \
    *.idempotence *.connection *.type *.reset *.strategy *.class *.converter *.factor *.partitions \
    *.policy *client.id *.rack *.lookup *.commit errors.* plugin.* config.providers* \
    transaction.boundary exactly.once.support use.defaults.from");

/// Whether the value of a key that MirrorMaker reads may be stored.
pub fn is_public(name: &str) -> bool {
    [OF_CONNECTORS, OF_WORKERS, PUBLIC].iter().any(|set| set.contains(name))
}

/// The keys that name code which may select other topics, or rename or change records.
pub const PLUGINS: Set = Set("transforms* predicates* topic.filter.class group.filter.class \
    *forwarding.admin.class");

/// Whether MirrorMaker reads a key.
#[derive(Debug, PartialEq, Eq)]
pub enum Use {
    Read,
    /// It would read the name in this other scope.
    Ignored(Scope),
    /// The name is in no list, though a later release may know it. Has the name that was probably
    /// meant.
    Unknown(Option<&'static str>),
}

pub fn use_of(scope: Scope, name: &str) -> Use {
    let source = if let Scope::Flow(source) = scope { source } else { Site::A };
    let (is_read, proper_scope) = if OF_CONNECTORS.contains(name) {
        (!matches!(scope, Scope::Cluster(_)), Scope::All)
    } else if OF_WORKERS.contains(name) {
        (matches!(scope, Scope::Cluster(_)), Scope::Cluster(other(source)))
    } else if OF_CLIENTS.contains(name) {
        let site = if name.starts_with("consumer.") { source } else { other(source) };
        (scope != Scope::All, Scope::Cluster(site))
    } else if OF_ALL_WORKERS.contains(name) {
        (!matches!(scope, Scope::Flow(_)) || name.contains("converter"), Scope::All)
    } else if OF_FLOWS.contains(name) {
        (matches!(scope, Scope::Flow(_)), Scope::Flow(source))
    } else {
        let known = OF_CONNECTORS.0.split(' ').chain(OF_WORKERS.0.split(' ')).chain([ISOLATION]);
        return Use::Unknown(plan::problem::did_you_mean(name, known));
    };
    if is_read { Use::Read } else { Use::Ignored(proper_scope) }
}

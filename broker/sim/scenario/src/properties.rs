//! The configuration of each simulated node: Kafka's property names, with timeouts scaled down to
//! schedules of some seconds.
//!
//! Node ids, ports and roles are defined only here. Properties of the scenario override these
//! defaults.

use crate::schedule::Scenario;
use auth::sasl::ScramMechanism;
use metadata::config::NodeConfig;
use node::step::Listener;

/// A node `n<id>` serves clients at this port plus its id.
pub(crate) const BROKER_PORT: u16 = 9_000;
pub const CONTROLLER_PORT: u16 = 9_100;
pub const CONTROLLER_LISTENER: &str = "CONTROLLER";
/// A node that learns the voters from the quorum cannot derive the cluster id from them.
const DYNAMIC_CLUSTER_ID: &str = "c2ltdWxhdGVkLXF1b3J1bQ";

/// All timeouts are scaled down, so that ten simulated seconds contain many elections.
const DEFAULTS: &[(&str, &str)] = &[
    ("log.dirs", "data"),
    ("controller.listener.names", CONTROLLER_LISTENER),
    ("broker.session.timeout.ms", "600"),
    ("broker.heartbeat.interval.ms", "150"),
    ("controller.quorum.fetch.timeout.ms", "500"),
    ("controller.quorum.election.timeout.ms", "300"),
    ("controller.quorum.election.backoff.max.ms", "200"),
    ("controller.quorum.request.timeout.ms", "500"),
    ("controller.quorum.fetch.max.wait.ms", "250"),
    ("replica.lag.time.max.ms", "800"),
    ("replica.fetch.wait.max.ms", "200"),
    ("replica.fetch.backoff.ms", "100"),
    ("replica.socket.timeout.ms", "800"),
    ("request.timeout.ms", "1000"),
    ("initial.broker.registration.timeout.ms", "600000"),
    ("log.flush.offset.checkpoint.interval.ms", "500"),
    ("log.flush.start.offset.checkpoint.interval.ms", "500"),
    ("replica.high.watermark.checkpoint.interval.ms", "300"),
    ("log.segment.delete.delay.ms", "200"),
    ("log.index.size.max.bytes", "65536"),
    ("log.index.interval.bytes", "512"),
    ("highwater.tail.cache.bytes", "65536"),
    ("highwater.controlled.shutdown.max.ms", "2000"),
    // As in Kafka, a producer's next transaction can begin while the last one ends.
    ("highwater.end.txn.wait.max.ms", "0"),
    ("offsets.topic.num.partitions", "2"),
    ("transaction.state.log.num.partitions", "2"),
    ("offsets.commit.timeout.ms", "1000"),
    ("highwater.offsets.snapshot.records", "100"),
    ("group.initial.rebalance.delay.ms", "100"),
    ("group.min.session.timeout.ms", "300"),
    ("group.consumer.session.timeout.ms", "3000"),
    ("group.consumer.heartbeat.interval.ms", "500"),
    ("group.consumer.assignment.interval.ms", "100"),
    ("group.streams.session.timeout.ms", "3000"),
    ("group.streams.heartbeat.interval.ms", "500"),
    ("group.streams.initial.rebalance.delay.ms", "100"),
    ("group.streams.assignment.interval.ms", "100"),
    ("group.share.session.timeout.ms", "3000"),
    ("group.share.heartbeat.interval.ms", "500"),
    ("group.share.assignment.interval.ms", "100"),
    ("group.share.record.lock.duration.ms", "1000"),
    ("group.share.initialize.retry.interval.ms", "2000"),
    ("share.coordinator.state.topic.num.partitions", "2"),
    ("share.coordinator.write.timeout.ms", "1000"),
];

/// Without these, a broker refuses the settings of any group, because the timeouts are too short.
const GROUP_LIMITS: &[(&str, &str)] = &[
    ("group.consumer.min.session.timeout.ms", "1"),
    ("group.consumer.min.heartbeat.interval.ms", "1"),
    ("group.streams.min.session.timeout.ms", "1"),
    ("group.streams.min.heartbeat.interval.ms", "1"),
    ("group.share.min.session.timeout.ms", "1"),
    ("group.share.min.heartbeat.interval.ms", "1"),
    ("group.share.min.record.lock.duration.ms", "1000"),
];

/// The name of the rack with this number.
pub fn rack(number: u16) -> String {
    format!("r{number}")
}

/// The users of clients in a secured cluster. Each one's password is its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum User {
    /// May do everything.
    Admin,
    /// Of producers and consumers.
    Application,
    Guest,
}

impl User {
    pub fn name(self) -> &'static str {
        match self {
            User::Admin => "admin",
            User::Application => "application",
            User::Guest => "guest",
        }
    }
}

/// The user of all nodes, and its password.
pub const NODE_USER: &str = "node";
pub const SCRAM: ScramMechanism = ScramMechanism::Sha256;

/// SASL on both listeners, delegation tokens, and access control lists.
fn security(brokers_use_scram: bool) -> Vec<String> {
    let users = [User::Admin, User::Application, User::Guest].map(User::name);
    let passwords = users.map(|name| format!("user_{name}=\"{name}\"")).join(" ");
    let own = format!("required username=\"{NODE_USER}\" password=\"{NODE_USER}\"");
    let login = format!("PlainLoginModule {own} user_{NODE_USER}=\"{NODE_USER}\"");
    let of_brokers = if brokers_use_scram { SCRAM.name() } else { "PLAIN" };
    vec![
        format!(
            "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,\
             {CONTROLLER_LISTENER}:SASL_PLAINTEXT"
        ),
        "sasl.enabled.mechanisms=PLAIN".to_owned(),
        format!("listener.name.plaintext.sasl.enabled.mechanisms=PLAIN,{}", SCRAM.name()),
        format!("sasl.mechanism.inter.broker.protocol={of_brokers}"),
        "sasl.mechanism.controller.protocol=PLAIN".to_owned(),
        format!("listener.name.plaintext.plain.sasl.jaas.config={login} {passwords};"),
        format!("listener.name.plaintext.scram-sha-256.sasl.jaas.config=ScramLoginModule {own};"),
        "delegation.token.secret.key=simulated".to_owned(),
        format!("listener.name.controller.plain.sasl.jaas.config={login};"),
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned(),
        format!("super.users=User:{NODE_USER};User:{}", User::Admin.name()),
    ]
}

/// The configuration of one node. In a dynamic quorum, only the first voters are told the voters,
/// and only for their first start: with a new disk they must not take themselves for voters
/// (docs/decisions/0029-controllers-that-join-later.md).
///
/// # Panics
/// If the scenario's properties are invalid. [`check`] reports that as an error.
pub fn node_config(scenario: &Scenario, id: u16, is_first_start: bool) -> NodeConfig {
    match NodeConfig::parse(&text(scenario, id, is_first_start)) {
        Ok((config, _)) => config,
        Err(errors) => panic!("n{id}: {}", errors.first().map_or(String::new(), |e| e.to_string())),
    }
}

/// Validates the scenario's properties.
pub fn check(scenario: &Scenario) -> Result<(), String> {
    for id in scenario.node_ids() {
        if let Err(errors) = NodeConfig::parse(&text(scenario, id, true)) {
            return Err(errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "));
        }
    }
    Ok(())
}

/// How the node finds the quorum.
fn quorum(scenario: &Scenario, id: u16, is_first_start: bool) -> Vec<String> {
    let address = |id: u16| format!("n{id}:{}", CONTROLLER_PORT + id);
    let voters: Vec<String> =
        scenario.voter_ids().map(|id| format!("{id}@{}", address(id))).collect();
    let voters = format!("controller.quorum.voters={}", voters.join(","));
    if !scenario.cluster.dynamic_quorum {
        return vec![voters];
    }
    let servers: Vec<String> = scenario.controller_ids().map(address).collect();
    let servers = format!("controller.quorum.bootstrap.servers={}", servers.join(","));
    let is_told = is_first_start && scenario.voter_ids().any(|voter| voter == id);
    vec![
        if is_told { voters } else { servers },
        format!("highwater.cluster.id={DYNAMIC_CLUSTER_ID}"),
    ]
}

fn text(scenario: &Scenario, id: u16, is_first_start: bool) -> String {
    let is_controller = scenario.controller_ids().any(|controller| controller == id);
    let is_broker = id <= scenario.cluster.brokers;
    let roles: Vec<&str> = [(is_broker, "broker"), (is_controller, "controller")]
        .into_iter()
        .filter_map(|(has, role)| has.then_some(role))
        .collect();
    let listeners: Vec<String> = [
        (is_broker, format!("PLAINTEXT://n{id}:{}", BROKER_PORT + id)),
        (is_controller, format!("{CONTROLLER_LISTENER}://n{id}:{}", CONTROLLER_PORT + id)),
    ]
    .into_iter()
    .filter_map(|(has, listener)| has.then_some(listener))
    .collect();
    let factor = scenario.cluster.brokers.min(3);
    let mut lines = vec![
        format!("process.roles={}", roles.join(",")),
        format!("node.id={id}"),
        format!("listeners={}", listeners.join(",")),
        format!("offsets.topic.replication.factor={factor}"),
        format!("transaction.state.log.replication.factor={factor}"),
        format!("transaction.state.log.min.isr={}", factor.min(2)),
        format!("share.coordinator.state.topic.replication.factor={factor}"),
        format!("share.coordinator.state.topic.min.isr={}", factor.min(2)),
    ];
    lines.extend(quorum(scenario, id, is_first_start));
    if scenario.has_racks() {
        let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
        lines.push(format!("replica.selector.class={selector}"));
        lines.push(format!("broker.rack={}", rack(scenario.rack_of(id))));
    }
    if let Some(operator) = scenario.operator.as_ref().filter(|operator| operator.secured) {
        lines.extend(security(operator.brokers_use_scram));
    }
    let overrides = &scenario.cluster.properties;
    let limits = GROUP_LIMITS.iter().filter(|_| !scenario.groups.is_empty());
    let defaults = DEFAULTS.iter().chain(limits).filter(|(key, _)| !overrides.contains_key(*key));
    lines.extend(defaults.map(|(key, value)| format!("{key}={value}")));
    lines.extend(overrides.iter().map(|(key, value)| format!("{key}={value}")));
    if !scenario.defects.is_empty() {
        lines.push(format!("highwater.defects={}", scenario.defects.join(",")));
    }
    lines.join("\n")
}

/// The ports that a node listens on.
pub fn ports(config: &NodeConfig) -> Vec<(u16, Listener)> {
    let id = u16::try_from(config.node_id).expect("node ids are small here");
    let broker = config.process_roles.broker.then_some((BROKER_PORT + id, Listener::Broker));
    let controller =
        config.process_roles.controller.then_some((CONTROLLER_PORT + id, Listener::Controller));
    broker.into_iter().chain(controller).collect()
}

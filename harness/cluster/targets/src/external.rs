//! A cluster that highwater did not start.
//!
//! Guarantees: a run begins only if the cluster has the APIs that the run needs, every partition
//! and voter is in sync, and no other run has the cluster's lock. It writes only to topics that it
//! has created and deletes them at its end. Topics of killed runs are deleted by the next one. A
//! node is harmed only if the plan says how to reach it. The run ends if a topic that is not its
//! own has no leader for too long, or if another run has taken over the lock.

mod access;
mod apis;
mod bootstrap;
mod client;
mod commands;
mod copies;
pub mod defaults;
pub mod doctor;
pub(crate) mod health;
mod hidden_topics;
pub mod like;
mod lock;
pub mod monitor;
mod names;
mod pair;
mod placements;
pub mod rights;
mod safety;
pub mod volume;
mod watch;

pub use access::{Line, reach, require_possible};
pub use copies::Copies;
pub use names::group_of;
pub use pair::reach_of_mirror;

use super::admin_client::AdminClient;
use super::{Cluster, RequestedSettings};
use crate::{tiering, topics};
use admin::refusals::explained;
use admin::{Admin, AdminError, Bootstrap, NewTopic};
use anyhow::Result;
use apis::NeededApi;
use console::{Refused, note};
use inject::nodes::cluster_probe::ClusterProbe;
use inject::{Clients, ClusterAdmin, HookTarget, Nodes, TopicAdmin};
use lock::{Lock, LockError};
use model::fault::FaultRecord;
use monitor::Monitor;
use names::{is_ours, run_of, runs_in};
use placements::Placements;
use plan::Plan;
use plan::external::NodeAccess;
use plan::fault::Fault;
use plan::harm::Placement;
use plan::target::{Member, Topology};
use running_time::Clock;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::time::Duration;
use watch::Watch;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// `n1` for a broker, also if it is a controller too, and `c1` for a dedicated controller.
fn node_name(id: i32, is_broker: bool) -> String {
    format!("{}{id}", if is_broker { 'n' } else { 'c' })
}

/// The addresses of the cluster, those that respond first, and its metadata without topics.
///
/// # Errors
/// The properties of TLS and SASL are wrong, or no broker responds.
pub fn connect(target: &plan::Target) -> Result<(Bootstrap, admin::Cluster)> {
    let bootstrap = client::bootstrap(target).map_err(Refused::could_not_run)?;
    Ok(bootstrap::responding_first(&bootstrap).map_err(|error| cannot_reach(&error))?)
}

/// The metadata with the topics, whose replicas show the brokers that are down.
///
/// # Errors
/// No broker responds, or the response is too large.
pub fn with_all_topics(admin: &mut Admin) -> Result<admin::Cluster, Refused> {
    admin.cluster(None).map_err(|error| {
        Refused::could_not_run(format!(
            "cannot list the cluster's topics: {error}\n\
             repeat this command; if the response is too large, only `highwater audit` can read \
             this cluster"
        ))
    })
}

/// The brokers of a cluster, as clients see them.
pub struct Survey {
    /// The addresses for clients.
    bootstrap: Bootstrap,
    /// The cluster's name in reports: `cluster ID`.
    pub software: String,
    cluster_id: Option<String>,
    brokers: Vec<admin::Broker>,
    /// The ids of the brokers with replicas, which may be restarting now.
    with_replicas: BTreeSet<i32>,
    /// The rack of each broker, by its id.
    racks: BTreeMap<i32, String>,
    /// The ids of the voters; empty if the cluster does not report them.
    voters: Vec<i32>,
    /// As in [`Size`].
    replication_factor: Option<u16>,
}

impl Survey {
    /// Asks the cluster of a plan for its nodes, which must be those of the plan.
    ///
    /// # Errors
    /// The cluster does not respond, has no broker, or lacks a node that the plan names.
    pub fn take(plan: &Plan) -> Result<Survey> {
        let survey = Survey::connect(plan)?;
        match access::unknown_nodes(plan, &survey) {
            None => Ok(survey),
            Some(why) => Err(Refused::could_not_run(why).into()),
        }
    }

    fn connect(plan: &Plan) -> Result<Survey> {
        let mut survey = Survey::from_running_nodes(plan)?;
        survey.add_brokers_with_replicas()?;
        Ok(survey)
    }

    fn add_brokers_with_replicas(&mut self) -> Result<(), Refused> {
        let topics = with_all_topics(&mut Admin::new(&self.bootstrap, REQUEST_TIMEOUT))?.topics;
        let partitions = topics.into_iter().flat_map(|topic| topic.partitions);
        self.with_replicas = partitions.flat_map(|partition| partition.replicas).collect();
        Ok(())
    }

    fn from_running_nodes(plan: &Plan) -> Result<Survey> {
        let (bootstrap, cluster) = connect(&plan.target)?;
        let brokers = cluster.brokers;
        if brokers.is_empty() {
            let why = "the cluster has no broker yet; start this run when one is registered";
            return Err(Refused::could_not_run(why).into());
        }
        let mut admin = Admin::new(&bootstrap, REQUEST_TIMEOUT);
        // `require_safe_faults` asks again before a node is harmed.
        let voters = admin.quorum().map(|quorum| quorum.voters).unwrap_or_default();
        let cluster_id = cluster.cluster_id;
        let id = cluster_id.as_deref().unwrap_or("without an id");
        let software = format!("cluster {id}");
        Ok(Survey {
            replication_factor: default_replication_factor(&mut admin, &brokers),
            bootstrap,
            software,
            cluster_id,
            brokers,
            with_replicas: BTreeSet::new(),
            racks: cluster.racks,
            voters,
        })
    }

    /// The cluster's id. Without one, the addresses that the user gave.
    pub fn identity(&self) -> String {
        self.cluster_id.clone().unwrap_or_else(|| {
            let addresses = BTreeSet::from_iter(self.bootstrap.addresses().map(String::from));
            Vec::from_iter(addresses).join(",")
        })
    }

    /// The ids of all brokers, also of those that are restarting.
    fn broker_ids(&self) -> BTreeSet<i32> {
        let responding = self.brokers.iter().map(|broker| broker.id);
        responding.chain(self.with_replicas.iter().copied()).collect()
    }

    /// The names of the brokers and the voters, by their ids.
    fn names(&self) -> BTreeMap<i32, String> {
        let brokers = self.broker_ids();
        let ids = brokers.iter().chain(&self.voters);
        ids.map(|id| (*id, node_name(*id, brokers.contains(id)))).collect()
    }

    /// The size of the cluster, including the brokers that are down but have replicas.
    pub fn size(&self) -> Size {
        let brokers = self.broker_ids();
        let is_combined = self.voters.iter().any(|voter| brokers.contains(voter));
        let dedicated = if is_combined { 0 } else { self.voters.len() as u32 };
        let mut racks: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        if brokers.iter().all(|id| self.racks.contains_key(id)) {
            for (id, rack) in &self.racks {
                racks.entry(rack).or_default().push(node_name(*id, true));
            }
        }
        Size {
            brokers: brokers.len() as u32,
            dedicated_controllers: (!self.voters.is_empty()).then_some(dedicated),
            racks: racks.into_values().collect(),
            replication_factor: self.replication_factor,
        }
    }
}

/// What the checks of a plan need to know of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Size {
    pub brokers: u32,
    /// 0: a broker is a voter too. `None`: the cluster does not report its voters.
    pub dedicated_controllers: Option<u32>,
    /// The brokers of each rack; empty unless every broker reports one.
    pub racks: Vec<Vec<String>>,
    /// The cluster's `default.replication.factor`, if its operators have chosen one.
    pub replication_factor: Option<u16>,
}

/// The brokers' `default.replication.factor`. Kafka's built-in 1 does not count: the applications
/// of such a cluster name their own, and one replica would test no replication.
fn default_replication_factor(admin: &mut Admin, brokers: &[admin::Broker]) -> Option<u16> {
    let mut settings =
        brokers.iter().take(2).find_map(|broker| admin.broker_settings(broker.id).ok())?;
    let setting = settings.remove("default.replication.factor")?;
    let least = if setting.is_default { 2 } else { 1 };
    setting.value?.parse().ok().filter(|factor| *factor >= least)
}

/// The message for a cluster that cannot be asked, with what to do next.
fn cannot_reach(error: &impl Display) -> Refused {
    let text = error.to_string();
    let signs = ["closed", "invalid response", "Kafka listener"];
    let may_need_security = signs.iter().any(|sign| text.contains(sign));
    let advice = match may_need_security {
        true => {
            "if this listener uses TLS or SASL, add --command-config client.properties, \
             or set security.protocol in [target.client]"
        }
        false => {
            "the addresses are in [target] bootstrap, everything else in [target.client] or \
             --command-config"
        }
    };
    Refused::could_not_run(format!("cannot reach the cluster: {text}\n{advice}"))
}

/// A running cluster as a run uses it. When it is dropped, it releases the cluster's lock.
pub struct External {
    bootstrap: Bootstrap,
    brokers: Vec<admin::Broker>,
    voters: Vec<i32>,
    topology: Topology,
    /// The plan's entries of `[[target.node]]`.
    nodes: Vec<NodeAccess>,
    /// The facts that do not change. `current_facts` adds those about the current brokers.
    facts: inject::ClusterFacts,
    /// The plan's faults that act on nodes.
    faults: Vec<Fault>,
    needed_apis: Vec<NeededApi>,
    /// How long the cluster may need until every replica is in sync.
    ready_within: Duration,
    /// After this time at the latest, all faults are healed.
    healed_within: Duration,
    /// How long a single fault lasts at most, without the time of its commands.
    longest_fault: Duration,
    /// The most that the run writes to each broker.
    bytes_max: u64,
    /// The topics and groups that the run creates.
    topics: Vec<String>,
    groups: Vec<String>,
    keeps_topics: bool,
    prefix: String,
    planned_topic: NewTopic,
    /// What could not be deleted, and why.
    left_behind: Vec<String>,
    lock: Option<Lock>,
    /// How long a partition of others may have no leader.
    others_offline: Duration,
    /// Watches the topics of others.
    watch: Option<Watch>,
    /// Confirms faults and recoveries.
    monitor: Option<Monitor>,
    /// See [`monitor::Setup`].
    in_isr_after_crash_ms: Option<u64>,
    placements: Placements,
    plan: Plan,
    admin_client: Option<AdminClient>,
    clients: Option<Box<dyn Clients>>,
}

impl External {
    /// `groups`: the consumer groups of the run. `keeps_topics`: its topics are not deleted at its
    /// end.
    pub fn new(plan: &Plan, survey: Survey, groups: Vec<String>, keeps_topics: bool) -> External {
        let time = &plan.time;
        let mut cluster = External {
            bootstrap: survey.bootstrap,
            brokers: Vec::new(),
            voters: survey.voters,
            topology: Topology::default(),
            nodes: plan.target.node.clone(),
            facts: access::facts(plan, survey.cluster_id),
            faults: access::node_faults(plan),
            needed_apis: apis::needed(plan, !groups.is_empty()),
            ready_within: Duration::from_millis(time.setup.0),
            healed_within: Duration::from_millis(time.run.0 + plan.overtime_ms() + 2 * time.heal.0),
            longest_fault: Duration::from_millis(plan.longest_fault().0),
            bytes_max: 0,
            topics: Vec::new(),
            groups: Vec::new(),
            keeps_topics,
            prefix: plan.target.prefix.clone(),
            planned_topic: topics::creation(&plan.topic, plan.topic.name.clone()),
            left_behind: Vec::new(),
            lock: None,
            others_offline: Duration::from_millis(plan.limits.others_offline.0),
            watch: None,
            monitor: None,
            in_isr_after_crash_ms: None,
            placements: Placements::new(plan.target.durability.unwrap_or_default()),
            plan: plan.clone(),
            admin_client: None,
            clients: None,
        };
        cluster.set_brokers(survey.brokers);
        cluster.add_plan(plan, groups);
        cluster
    }

    /// Adds what a plan creates. Paired plans share the cluster.
    pub(crate) fn add_plan(&mut self, plan: &Plan, groups: Vec<String>) {
        self.bytes_max = self.bytes_max.saturating_add(volume::bytes_max(plan, self.brokers.len()));
        self.topics.extend(topics::names(plan));
        let workload = suite::workloads::new(plan.workload.name);
        self.topics.extend(groups.iter().flat_map(|group| workload.internal_topics(group)));
        self.groups.extend(groups);
    }

    fn set_brokers(&mut self, mut brokers: Vec<admin::Broker>) {
        brokers.sort_by_key(|broker| broker.id);
        let is_broker = |id: i32| brokers.iter().any(|broker| broker.id == id);
        let member = |id: i32| Member { id, name: node_name(id, is_broker(id)) };
        self.topology = Topology {
            brokers: brokers.iter().map(|broker| member(broker.id)).collect(),
            controllers: self.voters.iter().map(|id| member(*id)).collect(),
            spares: Vec::new(),
        };
        // The plan may name only one broker, which may be the target of a fault.
        for broker in &brokers {
            let address = broker.address();
            if self.bootstrap.addresses().all(|known| known != address) {
                self.bootstrap =
                    self.bootstrap.at(&format!("{},{address}", self.bootstrap.servers()));
            }
        }
        self.brokers = brokers;
    }

    fn has_voters(&self) -> bool {
        !self.voters.is_empty()
    }

    /// The node's id, and its entry of `[[target.node]]`.
    fn entry(&self, node: &str) -> Option<(i32, NodeAccess)> {
        let id = self.topology.id(node)?;
        NodeAccess::for_node(&self.nodes, id).map(|entry| (id, entry))
    }

    /// The `host:port` at which the run's clients reach a broker.
    fn address(&self, id: i32) -> Option<String> {
        let broker = self.brokers.iter().find(|broker| broker.id == id)?;
        Some(broker.address())
    }

    /// Deletes the run's topics and groups. The next run deletes topics that are left.
    fn delete_own(&mut self) {
        let topics = std::mem::take(&mut self.topics);
        if topics.is_empty() || self.lock.is_none() {
            return;
        }
        let mut admin = Admin::new(&self.bootstrap, REQUEST_TIMEOUT);
        match admin.delete_groups(&self.groups) {
            Ok(()) => {}
            // The session of a member that has crashed may still last. The group expires with its
            // topics' offsets.
            Err(error) if error.is_retriable() || error.has_code("NON_EMPTY_GROUP") => {
                tracing::warn!(%error, "cannot delete the run's consumer groups");
            }
            Err(error) => self.report_left_behind("the run's group", &error),
        }
        // The topics of other runs stay, because another run may have taken over the lock since.
        if let Err(error) = delete_topics(&mut admin, &topics) {
            self.report_left_behind(&topics.join(", "), &error);
        }
    }

    fn report_left_behind(&mut self, what: &str, error: &AdminError) {
        let why = format!("cannot delete {what}: {}", explained(error, &self.prefix));
        note!("{why}");
        self.left_behind.push(why);
    }

    fn acquire_lock(&self, interrupted: &dyn Fn() -> bool) -> Result<Lock, LockError> {
        Lock::acquire(
            &self.bootstrap,
            &self.prefix,
            &self.planned_topic,
            self.brokers.len(),
            interrupted,
        )
    }
}

/// Deletes the groups of the runs that created these topics, or their sources.
fn delete_groups_of(admin: &mut Admin, prefix: &str, topics: &[String]) -> Result<(), AdminError> {
    let runs: BTreeSet<u64> = topics.iter().flat_map(|topic| runs_in(topic)).collect();
    if runs.is_empty() {
        return Ok(());
    }
    // Only runs with a mirror have further groups. Other runs work without ListGroups, so its error
    // is ignored.
    let mut groups = admin.groups().unwrap_or_default();
    groups.retain(|group| runs_in(group).any(|run| runs.contains(&run)));
    groups.extend(runs.into_iter().map(|run| group_of(prefix, run)));
    admin.delete_groups(&groups)
}

/// Deletes the topics and groups of all runs with this prefix. The caller has the lock, so none of
/// them is in use.
fn delete_runs(admin: &mut Admin, prefix: &str) -> Result<(), AdminError> {
    let names = admin.cluster(None)?.topics.into_iter().map(|topic| topic.name);
    let left: Vec<String> = names.filter(|name| run_of(prefix, name).is_some()).collect();
    left.iter().for_each(|topic| note!("deleting {topic}, which an earlier run has left"));
    // First the groups, because only the topics say which ones there are.
    if let Err(error) = delete_groups_of(admin, prefix, &left) {
        tracing::warn!(%error, "cannot delete the groups of earlier runs");
    }
    delete_acls_of(admin, &left);
    delete_topics(admin, &left)
}

/// Deletes the ACLs of the runs that created these topics. A run with a mirror has a topic
/// `STEM-probe`, and ACLs on the name `STEM-acls`, which no topic has.
fn delete_acls_of(admin: &mut Admin, topics: &[String]) {
    for stem in topics.iter().filter_map(|topic| topic.strip_suffix("-probe")) {
        // Without an authorizer, or without the right, the run could not create any.
        if let Err(error) = admin.delete_topic_acls(&format!("{stem}-acls")) {
            tracing::info!(%error, "cannot delete the ACLs of an earlier run");
        }
    }
}

/// Deletes as many of these topics as possible, and returns the last error. One that does not exist
/// any more is no error.
pub(crate) fn delete_topics(admin: &mut Admin, topics: &[String]) -> Result<(), AdminError> {
    let mut result = Ok(());
    for topic in topics {
        match admin.delete_topic(topic) {
            Err(AdminError::Broker { code, .. }) if code == "UNKNOWN_TOPIC_OR_PARTITION" => {}
            Err(error) => result = Err(error),
            Ok(()) => {}
        }
    }
    result
}

impl Cluster for External {
    fn make_ready(&mut self, interrupted: &dyn Fn() -> bool) -> Result<()> {
        let missing = apis::missing(&self.bootstrap, &self.needed_apis);
        if let Some(missing) = missing.map_err(|error| cannot_reach(&error))? {
            return Err(Refused::could_not_run(missing).into());
        }
        let mut admin = Admin::new(&self.bootstrap, REQUEST_TIMEOUT);
        let problem = health::wait(&mut admin, self.has_voters(), self.ready_within, interrupted);
        if let Some(problem) = problem.map_err(|error| cannot_reach(&error))? {
            let why = format!(
                "no fault is injected into a cluster that is not healthy: {problem}\n\
                 wait until every replica is in sync"
            );
            return Err(Refused::could_not_run(why).into());
        }
        // Brokers may have started since the survey.
        let current = admin.cluster(Some(&[])).map_err(|error| cannot_reach(&error))?;
        self.set_brokers(current.brokers);
        if self.plan.topic.tiered {
            tiering::require_on_brokers(&mut admin, &self.brokers)?;
        }
        volume::check(self.bytes_max, &self.bootstrap, &self.brokers, "workload.rate=500/s")
            .map_err(Refused::could_not_run)?;
        self.require_safe_faults(&mut admin).map_err(Refused::could_not_run)?;
        super::connection::check(&self.bootstrap).map_err(Refused::could_not_run)?;
        access::require_reachable(self, &self.faults)?;
        rights::require_deletion(&mut admin, &self.prefix)?;
        let lock = self.acquire_lock(interrupted);
        self.lock = Some(lock.map_err(|error| Refused::could_not_run(error.to_string()))?);
        if let Err(error) = delete_runs(&mut admin, &self.prefix) {
            tracing::warn!(%error, "cannot delete the topics of earlier runs");
        }
        Ok(())
    }

    fn bootstrap(&self) -> Bootstrap {
        self.bootstrap.clone()
    }

    fn topology(&self) -> Topology {
        self.topology.clone()
    }

    fn brokers(&self) -> BTreeMap<String, i32> {
        self.topology.brokers.iter().map(|broker| (broker.name.clone(), broker.id)).collect()
    }

    fn names(&self) -> Vec<String> {
        self.topology.nodes()
    }

    fn enable_admin_faults(&mut self, topic: NewTopic) {
        let (ids, brokers) = (self.brokers(), self.brokers());
        self.admin_client = Some(AdminClient::new(topic, ids, brokers, &self.bootstrap));
        self.start_watching();
    }

    fn only_observe(&mut self) {
        self.monitor.insert(self.start_monitor()).only_observe();
    }

    fn take_events(&mut self, clock: Clock) -> Vec<FaultRecord> {
        self.monitor.iter().flat_map(|monitor| monitor.take_events(clock)).collect()
    }

    fn set_clients(&mut self, clients: Box<dyn Clients>) {
        self.clients = Some(clients);
    }

    fn admin_client(&mut self) -> Option<&mut AdminClient> {
        self.admin_client.as_mut()
    }

    fn metrics(&self) -> Result<Vec<(String, SocketAddr)>, String> {
        let mut addresses = Vec::new();
        for node in self.topology.nodes() {
            let Some(address) = self.entry(&node).and_then(|(_, entry)| entry.metrics) else {
                continue;
            };
            let resolved = address.to_socket_addrs().map_err(|error| error.to_string());
            let found = resolved.and_then(|mut all| all.next().ok_or("no address".to_string()));
            addresses.push((node, found.map_err(|why| format!("metrics of {address}: {why}"))?));
        }
        match addresses.is_empty() {
            true => {
                Err("the plan names no endpoint; add metrics = \"{host}:9404\" to [[target.node]]"
                    .to_string())
            }
            false => Ok(addresses),
        }
    }

    /// No settings are requested, because the cluster's operators have chosen them.
    fn requested_settings(&self) -> Vec<RequestedSettings> {
        let requested_for = |member: &Member| RequestedSettings {
            node: member.name.clone(),
            id: member.id,
            settings: BTreeMap::new(),
            own: IDENTITY.iter().map(|name| name.to_string()).collect(),
        };
        self.topology.brokers.iter().map(requested_for).collect()
    }

    fn must_end(&self) -> Option<String> {
        // Without a token, the cluster would only seem to be unavailable.
        if let Some(tokens) = self.bootstrap.security().tokens()
            && let Some(why) = tokens.problem()
        {
            return Some(why);
        }
        if let Some(why) = self.lock.as_ref().and_then(Lock::why_lost) {
            return Some(why);
        }
        if let Some(why) = self.monitor.as_ref().and_then(Monitor::collision) {
            return Some(why);
        }
        self.harm_to_others()
    }

    fn harm_to_others(&self) -> Option<String> {
        self.watch.as_ref().and_then(Watch::why_run_must_end)
    }

    fn unresponsive_node(&self) -> Option<String> {
        self.monitor
            .as_ref()
            .map_or(Some("the nodes are not watched".into()), Monitor::why_no_fault_may_begin)
    }

    fn missing_voter(&self) -> Option<String> {
        self.monitor.as_ref()?.missing_voter()
    }

    fn expect_faults_of(&mut self, length: Duration) {
        self.longest_fault = self.longest_fault.max(length);
    }

    fn unrecovered_others(&self) -> Option<String> {
        if let Some(why) = self.unresponsive_node() {
            return Some(why);
        }
        if let Some(why) = self.watch.as_ref().and_then(Watch::why_unrecovered) {
            return Some(why);
        }
        self.monitor.as_ref().and_then(Monitor::why_wait_for_operator)
    }

    fn take_placements(&mut self) -> Option<Vec<Placement>> {
        self.watch.as_ref().and_then(Watch::take_placements)
    }

    fn take_failed(&mut self) -> Vec<String> {
        self.monitor.iter().flat_map(Monitor::take_failed).collect()
    }

    fn take_refuted(&mut self) -> Vec<plan::Event> {
        self.monitor.iter().flat_map(Monitor::take_refuted).collect()
    }

    fn stop(&mut self, _grace: Duration) {
        self.watch = None;
        self.topics.extend(self.monitor.take().into_iter().flat_map(Monitor::stop));
    }

    fn remove(&mut self, _keep: bool) {
        self.stop(Duration::ZERO);
        if !self.keeps_topics {
            self.delete_own();
        }
        self.topics.clear();
        if let Some(Err(error)) = self.lock.take().map(|mut lock| lock.release()) {
            self.report_left_behind(&names::lock_topic(&self.prefix), &error);
        }
    }

    fn left_behind(&self) -> Vec<String> {
        self.left_behind.clone()
    }
}

/// Settings that describe a node's identity and addresses, and not its behaviour.
const IDENTITY: [&str; 12] = [
    "advertised.listeners",
    "broker.id",
    "broker.rack",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "log.dir",
    "log.dirs",
    "node.id",
];

impl Drop for External {
    fn drop(&mut self) {
        // The run may have failed.
        self.remove(false);
    }
}

impl Nodes for External {
    fn pid(&self, _node: &str) -> Option<u32> {
        None
    }

    fn start(&mut self, node: &str) -> io::Result<u32> {
        Err(io::Error::other(format!("highwater did not start {node}, and cannot restart it")))
    }

    fn data_dir(&self, _node: &str) -> PathBuf {
        PathBuf::new()
    }

    fn format(&mut self, node: &str) -> io::Result<()> {
        Err(io::Error::other(format!("the disk of {node} is on another machine")))
    }

    fn topic(&mut self) -> Option<&mut dyn TopicAdmin> {
        self.admin_client.as_mut().map(|admin| admin as &mut dyn TopicAdmin)
    }

    fn cluster(&mut self) -> Option<&mut dyn ClusterAdmin> {
        self.admin_client.as_mut().map(|admin| admin as &mut dyn ClusterAdmin)
    }

    fn clients(&mut self) -> Option<&mut dyn Clients> {
        self.clients.as_deref_mut().map(|clients| clients as &mut dyn Clients)
    }

    /// Only listeners without TLS and SASL respond on the connections of `connection-storm`.
    fn listener(&self, node: &str) -> Option<SocketAddr> {
        let id = self.topology.id(node).filter(|_| self.bootstrap.security().is_none())?;
        self.address(id)?.to_socket_addrs().ok()?.next()
    }

    fn cluster_probe(&mut self) -> Option<&mut dyn ClusterProbe> {
        self.monitor.as_mut().map(|monitor| monitor as &mut dyn ClusterProbe)
    }

    fn hook(&self, node: &str) -> Option<io::Result<HookTarget>> {
        let Some((id, NodeAccess { host, via: Some(via), timeout, .. })) = self.entry(node) else {
            let why = format!(
                "no [[target.node]] of the plan has commands for {node}, so it must not be harmed"
            );
            return Some(Err(io::Error::other(why)));
        };
        let host_of = |name: String| self.host(&name).map(|host| (name, host));
        let timeout = Duration::from_millis(timeout.0);
        // One command injects the fault, and another one confirms it.
        let healed_within = self.healed_within.min(self.longest_fault.saturating_add(2 * timeout));
        Some(Ok(HookTarget {
            id,
            host,
            broker: self.address(id),
            via,
            timeout,
            healed_within,
            hosts: self.topology.nodes().into_iter().filter_map(host_of).collect(),
            cluster: self.current_facts(),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broker(id: i32) -> admin::Broker {
        admin::Broker { id, host: "kafka".to_string(), port: 9091 + id, fenced: false }
    }

    /// Two brokers, which are reached like this, and a stall of three seconds in a run of an hour.
    fn cluster(node: &str) -> External {
        let text = format!(
            "schema = 1\nname = \"p\"\n[target]\nkind = \"external\"\n\
             bootstrap = [\"kafka:9092\"]\n[[target.node]]\n{node}\n\
             [[fault]]\nname = \"stall\"\non = \"leader\"\nfor = \"3s\"\n[time]\nrun = \"1h\"\n"
        );
        let plan = plan::load("p", &text, &[]).expect("a valid plan").plan;
        let survey = Survey { brokers: vec![broker(1), broker(2)], ..Survey::from_entries(&plan) };
        External::new(&plan, survey, Vec::new(), true)
    }

    #[test]
    fn a_host_undoes_a_short_fault_long_before_the_end_of_the_run() {
        let cluster = cluster("via = \"ssh\"\nhost = \"kafka-{id}\"\ntimeout = \"10s\"");
        // The fault, the limit for its confirmation, and two commands.
        assert_eq!(cluster.targets()[0].1.healed_within, Duration::from_secs(3 + 5 + 2 * 10));
    }

    #[test]
    fn a_failed_request_is_no_empty_response() {
        let mut cluster = cluster("via = \"ssh\"\nhost = \"kafka-{id}\"");
        // The port of the discard service: no broker listens there.
        let bootstrap = Bootstrap::plaintext("127.0.0.1:9");
        let mut admin = Admin::new(&bootstrap, REQUEST_TIMEOUT);
        let mut survey = Survey { bootstrap, ..Survey::from_entries(&cluster.plan) };
        let why = survey.add_brokers_with_replicas().expect_err("refused").to_string();
        assert!(why.contains("cannot list the cluster's topics"), "{why}");
        let why = cluster.require_safe_faults(&mut admin).expect_err("refused");
        assert!(why.contains("to the quorum"), "{why}");
        assert!(health::why_unhealthy(&mut admin, true, &[]).is_some());
        assert_eq!(health::why_unhealthy(&mut admin, false, &[]), None);
    }

    #[test]
    fn a_kill_needs_a_unit_or_a_supervisor() {
        for (keys, may_kill) in
            [("", true), ("process = 'k'", false), ("process = 'k'\nsupervised = true", true)]
        {
            let mut cluster = cluster(&format!("via = 'ssh'\nhost = 'kafka'\n{keys}"));
            assert_eq!(cluster.require_restartable(), Ok(()), "a stall needs neither");
            cluster.faults.push(Fault::Kill);
            assert_eq!(cluster.require_restartable().is_ok(), may_kill, "{keys}");
        }
    }

    #[test]
    fn two_nodes_cannot_be_the_same_process() {
        let same = cluster("via = \"container\"\ncontainer = \"kafka\"\nprogram = \"false\"");
        let refused =
            access::require_reachable(&same, &same.faults).expect_err("refused").to_string();
        assert!(
            refused.contains("n2: its entry names the same process as that of n1"),
            "{refused}"
        );
    }

    #[test]
    fn a_broker_that_restarts_during_the_survey_belongs_to_the_cluster() {
        let text = "schema = 1\nname = \"p\"\n[target]\nkind = \"external\"\n\
                    bootstrap = [\"kafka:9092\"]\n\
                    [[target.node]]\nid = 3\nhost = \"kafka-3\"\n[[fault]]\n\
                    name = \"elect-preferred\"\n";
        let plan = plan::load("p", text, &[]).expect("a valid plan").plan;
        let survey = |voters: &[i32]| Survey {
            bootstrap: Bootstrap::plaintext("kafka:9092"),
            software: String::new(),
            cluster_id: None,
            brokers: vec![broker(2), broker(1)],
            with_replicas: BTreeSet::from([1, 3]),
            racks: [(1, "b"), (2, "a"), (3, "b")].map(|(id, rack)| (id, rack.to_string())).into(),
            voters: voters.to_vec(),
            replication_factor: None,
        };
        let size = survey(&[9]).size();
        assert_eq!((size.brokers, size.dedicated_controllers), (3, Some(1)));
        assert_eq!(size.racks, [vec!["n2"], vec!["n1", "n3"]]);
        assert_eq!(survey(&[]).size().dedicated_controllers, None);
        assert_eq!(survey(&[3, 8, 9]).size().dedicated_controllers, Some(0));
        assert_eq!(access::unknown_nodes(&plan, &survey(&[9])), None);
        let stall = "name = \"stall\"\non = \"c3\"\nfor = \"1s\"";
        let named = text.replace("name = \"elect-preferred\"", stall);
        let named = named.replace("host =", "via = \"ssh\"\nhost =");
        let named = plan::load("p", &named, &[]).expect("a valid plan").plan;
        let why = access::unknown_nodes(&named, &survey(&[9])).expect("node 3 is a broker");
        assert!(why.contains("names c3, but the cluster's nodes are n1, n2, n3, c9"), "{why}");
        let mut cluster = External::new(&plan, survey(&[1, 2, 3]), Vec::new(), true);
        cluster.set_brokers(vec![broker(1), broker(3), broker(2)]);
        let names = |members: &[Member]| {
            members.iter().map(|member| member.name.clone()).collect::<Vec<_>>()
        };
        assert_eq!(names(&cluster.topology.brokers), ["n1", "n2", "n3"]);
        assert_eq!(names(&cluster.topology.controllers), ["n1", "n2", "n3"]);
        assert_eq!(
            cluster.bootstrap().servers(),
            "kafka:9092,kafka:9093,kafka:9094",
            "all can be asked"
        );
    }
}

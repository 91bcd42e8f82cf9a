//! The clients of a schedule: its producers and consumers, the admin client that creates the
//! topics, and the final readers.
//!
//! Guarantees: clients start when their topics exist. A restarted client gets a new session
//! (`processes`). Producers finish before consumers are stopped.

mod admins;
mod checks;
mod copies;
mod operator;
mod processes;
mod share_groups;

use crate::simulation::{FIRST_CLIENT, Simulation};
use admins::{ADMIN, submit};
use generator::stamp::Filler;
use model::cluster::PartitionState;
use model::history::TopicRef;
use model::random::Random;
use operator::with_operator;
use processes::Zombie;
use scenario::properties::User;
use scenario::{GroupProtocol, Scenario};
use sim_clients::{
    Admin, AnyClient, Client, Command, CommittedOffsets, Consumer, Copier, FinalReader, LogEnds,
    Operator, Producer, Sessions, Setup, ShareConsumer, ShareObservations, Target,
    TransactionalProducer,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The host of the first topic's `LogEnds`; the others follow.
const LOG_ENDS: u16 = 1910;
const LOG_ENDS_RECHECK: u16 = 1930;
const FINAL_READERS: u16 = 1950;
/// Final readers for each topic. The checker requires two.
const READERS_PER_TOPIC: u16 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    CreateTopics,
    Load,
    DrainProducers,
    DrainConsumers,
    FindLogEnds,
    FinalReads,
    RecheckLogBounds,
}

pub struct Workload {
    scenario: Scenario,
    sessions: Sessions,
    filler: Arc<Filler>,
    commits: CommittedOffsets,
    share_observations: ShareObservations,
    stage: Stage,
    /// The current topics of the schedule. A topic that is created again is another one.
    topics: Vec<TopicRef>,
    /// Topics that are being deleted and created again. Their clients start afterwards.
    recreated: BTreeSet<usize>,
    /// The host of each client's newest process, in the order of [`Scenario::client_topics`].
    hosts: Vec<u16>,
    zombies: Vec<Zombie>,
    /// What processes have found, also those that have ended.
    findings: checks::Findings,
    /// The number of processes that each client host has started.
    incarnations: BTreeMap<u16, u32>,
    /// Each client's progress when the cluster was healed.
    progress_at_heal: BTreeMap<u16, u64>,
    /// How many clients were started to change the voters.
    voter_admins: u16,
}

impl Workload {
    pub fn new(scenario: &Scenario) -> Workload {
        let of_copiers = scenario.copiers.iter().map(|copier| &copier.producer);
        let producers = scenario.producers.iter().chain(of_copiers);
        let bytes = producers.map(|p| p.record_bytes as usize).max().unwrap_or(64);
        Workload {
            sessions: Sessions::default(),
            filler: Arc::new(Filler::new(scenario.seed, bytes)),
            commits: CommittedOffsets::default(),
            share_observations: ShareObservations::default(),
            stage: Stage::CreateTopics,
            topics: Vec::new(),
            recreated: BTreeSet::new(),
            hosts: hosts(scenario.client_topics().count()),
            zombies: Vec::new(),
            findings: checks::Findings::default(),
            incarnations: BTreeMap::new(),
            progress_at_heal: BTreeMap::new(),
            voter_admins: 0,
            scenario: scenario.clone(),
        }
    }

    /// Starts the admin client, which creates the topics. The clients start when the topics exist.
    pub fn create_topics(&mut self, sim: &mut Simulation) {
        let mut admin = Admin::new(self.setup(ADMIN, "admin"));
        // First, so that a broker that knows the topics also knows these settings.
        for (group, settings) in self.scenario.groups.clone() {
            admin.submit(Command::AlterGroup { group, settings });
        }
        for spec in self.scenario.topics.clone() {
            let topic = self.next_topic();
            self.topics.push(topic);
            admin.submit(Command::CreateTopic { topic, spec });
        }
        sim.start_client(ADMIN, AnyClient::Admin(Box::new(admin)));
        self.start_operator(sim);
    }

    /// Starts the next stage when the current one has finished.
    pub fn advance(&mut self, sim: &mut Simulation) {
        self.advance_zombies(sim);
        match self.stage {
            Stage::CreateTopics => self.start_clients(sim),
            Stage::Load if !self.recreated.is_empty() => self.start_clients_of_recreated(sim),
            Stage::DrainProducers if self.are_done(sim, &self.producers()) => {
                self.stage = Stage::DrainConsumers;
                for host in self.consumers() {
                    sim.with_client(host, |client| client.as_client_mut().stop_sending());
                }
            }
            Stage::FindLogEnds => self.start_final_readers(sim),
            // Retention may delete records between the first check and the reads: the log start
            // offsets are recorded again.
            Stage::FinalReads if self.are_done(sim, &self.final_readers()) => {
                self.stage = Stage::RecheckLogBounds;
                self.find_log_ends(LOG_ENDS_RECHECK, sim);
            }
            _ => {}
        }
    }

    fn start_clients(&mut self, sim: &mut Simulation) {
        let Some(AnyClient::Admin(admin)) = sim.client(ADMIN) else { return };
        if let Some(failure) = admin.failures.first() {
            let message = format!("cannot create a topic: {failure}");
            sim.fail("start", message);
        } else if admin.is_idle() && operator::unsettled(sim).is_none() {
            with_operator(sim, Operator::set_prepared);
            self.stage = Stage::Load;
            for host in self.clients() {
                self.start_client(host, sim);
            }
        }
    }

    /// The newest topic is always one of the current ones.
    fn next_topic(&self) -> TopicRef {
        TopicRef(self.topics.iter().map(|topic| topic.0 + 1).max().unwrap_or(0))
    }

    /// Ends the clients of a topic, and requests to delete it and to create it again. Returns
    /// `false` if that is already under way, or the load has not begun or has ended, or copiers use
    /// the topic.
    pub fn recreate_topic(&mut self, index: usize, sim: &mut Simulation) -> bool {
        let Some(spec) = self.scenario.topics.get(index).cloned() else { return false };
        if self.scenario.is_copied(index) {
            return false;
        }
        if self.stage != Stage::Load || !self.recreated.insert(index) {
            return false;
        }
        self.end_zombies(sim);
        for host in self.clients_of(index) {
            self.end_process(self.index_of(host), host, sim);
        }
        for group in self.scenario.consumers.iter().filter(|consumer| consumer.topic == index) {
            group.group.iter().for_each(|group| self.commits.topic_deleted(group));
        }
        let old = self.topics[index];
        self.topics[index] = self.next_topic();
        let delete = Command::DeleteTopic { topic: old };
        let create = Command::CreateTopic { topic: self.topics[index], spec };
        submit(sim, [delete, create]);
        true
    }

    pub fn has_recreated_topic(&self) -> bool {
        self.topics.iter().zip(0..).any(|(topic, first)| topic.0 != first)
    }

    fn start_clients_of_recreated(&mut self, sim: &mut Simulation) {
        let Some(AnyClient::Admin(admin)) = sim.client(ADMIN) else { return };
        if let Some(failure) = admin.failures.first() {
            let message = format!("cannot create a topic again: {failure}");
            sim.fail("start", message);
            return;
        }
        // A broker that does not know the new topic yet accepts records for the old one, as in
        // Kafka.
        let is_known = |index: &usize| knows_topic(sim, &self.scenario.topics[*index].name);
        if admin.is_idle() && self.recreated.iter().all(is_known) {
            for index in std::mem::take(&mut self.recreated) {
                for host in self.clients_of(index) {
                    self.start_client(host, sim);
                }
            }
        }
    }

    /// The hosts of a topic's producers and consumers.
    fn clients_of(&self, topic: usize) -> Vec<u16> {
        self.clients()
            .into_iter()
            .zip(self.scenario.client_topics())
            .filter(|(_, client_topic)| *client_topic == topic)
            .map(|(host, _)| host)
            .collect()
    }

    fn producers(&self) -> Vec<u16> {
        self.hosts[..self.scenario.producers.len()].to_vec()
    }

    /// Share consumers and copiers are among them.
    fn consumers(&self) -> Vec<u16> {
        self.clients().split_off(self.scenario.producers.len())
    }

    fn clients(&self) -> Vec<u16> {
        self.hosts.clone()
    }

    /// The index of the client whose newest process is on this host.
    fn index_of(&self, host: u16) -> usize {
        self.hosts.iter().position(|own| *own == host).expect("the host of a client")
    }

    fn setup(&mut self, host: u16, name: &str) -> Setup {
        let incarnation = self.incarnations.entry(host).or_default();
        *incarnation += 1;
        let user = if name == "admin" { User::Admin } else { User::Application };
        Setup {
            run: self.scenario.seed,
            name: name.to_owned(),
            user: self.scenario.is_secured().then_some(user),
            brokers: (1..=self.scenario.cluster.brokers).collect(),
            sessions: self.sessions.clone(),
            random: Random::new(self.scenario.seed, &format!("client {host} life {incarnation}")),
            incarnation: *incarnation,
        }
    }

    fn target(&self, index: usize) -> Target {
        let topic = &self.scenario.topics[index];
        let default = self.scenario.cluster.properties.get("log.message.timestamp.type");
        let kind = topic.properties.get("message.timestamp.type").or(default).map(String::as_str);
        Target {
            topic: self.topics[index],
            name: topic.name.clone(),
            partitions: topic.partitions,
            create_time: kind != Some("LogAppendTime"),
            read_committed: self
                .scenario
                .producers
                .iter()
                .any(|producer| producer.topic == index && producer.transactions.is_some())
                || self.scenario.copiers.iter().any(|copier| copier.producer.topic == index),
            is_compacted: topic.is_compacted(),
        }
    }

    /// Starts a new process of the client on this host.
    fn start_client(&mut self, host: u16, sim: &mut Simulation) {
        let index = self.index_of(host);
        let client = match self.scenario.producers.get(index).cloned() {
            Some(settings) => {
                let setup = self.setup(host, &format!("p{}", index + 1));
                let (target, filler) = (self.target(settings.topic), self.filler.clone());
                match settings.transactions {
                    Some(transactions) => {
                        let producer = TransactionalProducer::new(
                            setup,
                            &settings,
                            transactions,
                            target,
                            filler,
                        );
                        AnyClient::TransactionalProducer(Box::new(producer))
                    }
                    None => {
                        let producer = Producer::new(setup, &settings, target, filler);
                        AnyClient::Producer(Box::new(producer))
                    }
                }
            }
            None => {
                let index = index - self.scenario.producers.len();
                self.consumer(host, index)
            }
        };
        sim.start_client(host, client);
    }

    /// The consumer with this index, which counts consumers first, then share consumers and
    /// copiers.
    fn consumer(&mut self, host: u16, index: usize) -> AnyClient {
        if let Some(mut settings) = self.scenario.consumers.get(index).cloned() {
            let setup = self.setup(host, &format!("c{}", index + 1));
            if settings.switches_protocol && setup.incarnation.is_multiple_of(2) {
                settings.protocol = match settings.protocol {
                    GroupProtocol::Classic => GroupProtocol::Consumer,
                    _ => GroupProtocol::Classic,
                };
            }
            let (target, commits) = (self.target(settings.topic), self.commits.clone());
            return AnyClient::Consumer(Box::new(Consumer::new(setup, &settings, target, commits)));
        }
        let index = index - self.scenario.consumers.len();
        if let Some(index) = index.checked_sub(self.scenario.share_consumers.len()) {
            let settings = self.scenario.copiers[index].clone();
            let setup = self.setup(host, &format!("x{}", index + 1));
            let topics =
                (self.target(settings.consumer.topic), self.target(settings.producer.topic));
            let (commits, filler) = (self.commits.clone(), self.filler.clone());
            let copier = Copier::new(setup, &settings, topics, commits, filler);
            return AnyClient::Copier(Box::new(copier));
        }
        let settings = self.scenario.share_consumers[index].clone();
        let setup = self.setup(host, &format!("s{}", index + 1));
        let (target, observations) = (self.target(settings.topic), self.share_observations.clone());
        let consumer = ShareConsumer::new(setup, &settings, target, observations);
        AnyClient::ShareConsumer(Box::new(consumer))
    }

    /// Whether every topic exists and is fully in sync, and every client has made progress. With
    /// throttled replication, a follower that has left the ISR may not return until the faults end.
    pub fn is_up(&self, sim: &Simulation) -> bool {
        // With short retention and a slow network, the records of each transaction may be deleted
        // before it is committed.
        let is_started = |host: &u16| {
            let consumer = sim.client(*host).and_then(AnyClient::group_member);
            progress(sim, *host) > 0 || consumer.is_some_and(Consumer::has_missed_records)
        };
        let is_throttled =
            self.scenario.operator.iter().any(|operator| !operator.broker_settings.is_empty());
        let has_started = self.stage == Stage::Load && self.clients().iter().all(is_started);
        if has_started && self.clients().iter().any(|host| progress(sim, *host) == 0) {
            cov_mark::hit!(consumer_starts_without_a_record);
        }
        if has_started && is_throttled && !topic_problems(sim, &self.scenario).is_empty() {
            cov_mark::hit!(throttled_follower_lags_before_the_faults);
        }
        has_started && (is_throttled || topic_problems(sim, &self.scenario).is_empty())
    }

    /// From now on, [`Workload::missing`] requires progress beyond the current state.
    pub fn record_progress(&mut self, sim: &mut Simulation) {
        let now_ns = sim.now_ns;
        with_operator(sim, |operator| operator.settle(now_ns));
        self.progress_at_heal =
            self.clients().into_iter().map(|host| (host, progress(sim, host))).collect();
    }

    /// What a healed cluster still lacks.
    pub fn missing(&self, sim: &Simulation) -> Vec<String> {
        let mut missing = topic_problems(sim, &self.scenario);
        if sim.observer.controller().is_none() {
            missing.push("there is no active controller".to_owned());
        }
        for (id, machine) in &sim.machines {
            if !machine.is_up() {
                missing.push(format!("n{id} is down"));
            }
        }
        missing.extend(operator::unsettled(sim));
        if self.stage != Stage::Load {
            return missing;
        }
        missing.extend(self.open_voter_changes(sim));
        if !self.zombies.is_empty() {
            missing.push("a zombie is still running".to_owned());
        }
        missing.extend(self.unread_partitions(sim));
        for host in self.clients() {
            let member = sim.client(host).and_then(AnyClient::group_member);
            if member.is_some_and(Consumer::has_nothing_to_read) {
                continue;
            }
            if may_be_stuck(sim, host) {
                continue;
            }
            let is_stuck = match self.progress_at_heal.get(&host) {
                Some(baseline) => progress(sim, host) <= *baseline,
                None => progress(sim, host) == 0,
            };
            if is_stuck {
                missing.push(format!("{} makes no progress", self.name(self.index_of(host))));
            }
        }
        missing
    }

    /// What the cluster still lacks while these nodes are down.
    pub fn missing_without(&self, sim: &Simulation, left_out: &[u16]) -> Vec<String> {
        let is_out = |id: &i32| u16::try_from(*id).is_ok_and(|id| left_out.contains(&id));
        let mut missing = Vec::new();
        if sim.observer.controller().is_none_or(|id| is_out(&id)) {
            missing.push("there is no active controller".to_owned());
        }
        for state in sim.observer.partitions() {
            let may_lead = state.isr.iter().chain(&state.elr).any(|id| !is_out(id));
            let name = || format!("{}-{}", state.topic, state.partition);
            if may_lead && (state.leader < 0 || is_out(&state.leader)) {
                missing.push(format!(
                    "{} is led by {} (ISR {:?})",
                    name(),
                    state.leader,
                    state.isr
                ));
            }
            let mut core = state.replicas.iter().filter(|id| !is_out(id));
            if may_lead && core.any(|id| !state.isr.contains(id)) {
                missing.push(format!(
                    "{}'s ISR is {:?} of {:?}",
                    name(),
                    state.isr,
                    state.replicas
                ));
            }
        }
        missing
    }

    fn name(&self, index: usize) -> String {
        let Some(index) = index.checked_sub(self.scenario.producers.len()) else {
            return format!("producer p{}", index + 1);
        };
        match index.checked_sub(self.scenario.consumers.len()) {
            None => format!("consumer c{}", index + 1),
            Some(index) => match index.checked_sub(self.scenario.share_consumers.len()) {
                None => format!("share consumer s{}", index + 1),
                Some(index) => format!("copier x{}", index + 1),
            },
        }
    }

    /// Stops the producers: open sends are completed or expire.
    pub fn stop_sending(&mut self, sim: &mut Simulation) {
        self.stage = Stage::DrainProducers;
        with_operator(sim, Operator::stop_sending);
        for host in self.producers() {
            sim.with_client(host, |client| client.as_client_mut().stop_sending());
        }
    }

    pub fn is_drained(&self, sim: &Simulation) -> bool {
        let mut hosts = self.consumers();
        hosts.retain(|host| !may_be_stuck(sim, *host));
        self.stage >= Stage::DrainConsumers && self.are_done(sim, &hosts)
    }

    fn are_done(&self, sim: &Simulation, hosts: &[u16]) -> bool {
        let is_done =
            |host: &u16| sim.client(*host).is_none_or(|client| client.as_client().is_done());
        hosts.iter().all(is_done)
    }

    /// Starts two readers for every topic, which read each log from its start to its settled end.
    pub fn start_final_reads(&mut self, sim: &mut Simulation) {
        self.check_clients(sim);
        self.stage = Stage::FindLogEnds;
        self.find_log_ends(LOG_ENDS, sim);
    }

    fn find_log_ends(&mut self, first_host: u16, sim: &mut Simulation) {
        for index in 0..self.scenario.topics.len() {
            let host = first_host + index as u16;
            let (setup, target) = (self.setup(host, "ends"), self.target(index));
            // The ends that the final readers used do not change any more.
            let given = match sim.client(LOG_ENDS + index as u16) {
                Some(AnyClient::LogEnds(before)) => before.found().clone(),
                _ => BTreeMap::new(),
            };
            let ends = LogEnds::after(setup, target, given);
            sim.start_client(host, AnyClient::LogEnds(Box::new(ends)));
        }
    }

    fn start_final_readers(&mut self, sim: &mut Simulation) {
        let topics = self.scenario.topics.len();
        if !self.are_done(sim, &(0..topics as u16).map(|i| LOG_ENDS + i).collect::<Vec<_>>()) {
            return;
        }
        self.stage = Stage::FinalReads;
        for index in 0..topics {
            let Some(AnyClient::LogEnds(ends)) = sim.client(LOG_ENDS + index as u16) else {
                continue;
            };
            let ends = ends.found().clone();
            for reader in 0..READERS_PER_TOPIC {
                let host = FINAL_READERS + READERS_PER_TOPIC * index as u16 + reader;
                let setup = self.setup(host, &format!("final-{}", reader + 1));
                let reader = FinalReader::new(setup, self.target(index), &ends);
                sim.start_client(host, AnyClient::FinalReader(Box::new(reader)));
            }
        }
    }

    pub fn final_reads_done(&self, sim: &Simulation) -> bool {
        let topics = self.scenario.topics.len() as u16;
        let hosts: Vec<u16> = (0..topics).map(|index| LOG_ENDS_RECHECK + index).collect();
        self.stage == Stage::RecheckLogBounds && self.are_done(sim, &hosts)
    }

    fn final_readers(&self) -> Vec<u16> {
        let readers = READERS_PER_TOPIC * self.scenario.topics.len() as u16;
        (0..readers).map(|index| FINAL_READERS + index).collect()
    }
}

/// Whether the client is a member of a share group whose state faults may have destroyed. As in
/// Kafka, only an administrator can repair that.
fn may_be_stuck(sim: &Simulation, host: u16) -> bool {
    matches!(sim.client(host), Some(AnyClient::ShareConsumer(_)))
        && share_groups::may_have_lost_state(sim)
}

/// Whether every running broker has the current topic with this name.
fn knows_topic(sim: &Simulation, name: &str) -> bool {
    let current = sim.observer.topic_id(name);
    let mut nodes = sim.machines.values().filter_map(|machine| machine.node());
    nodes.all(|node| node.inspect().image.topic(name).map(|topic| topic.id) == current)
}

fn hosts(count: usize) -> Vec<u16> {
    let host = |index: usize| FIRST_CLIENT + u16::try_from(index).expect("few clients");
    (0..count).map(host).collect()
}

fn progress(sim: &Simulation, host: u16) -> u64 {
    sim.client(host).map_or(0, |client| client.as_client().progress())
}

/// Why a partition is not healthy. `None`: it is.
fn partition_problem(state: &PartitionState) -> Option<String> {
    let name = || format!("{}-{}", state.topic, state.partition);
    if state.leader < 0 {
        return Some(format!(
            "{} has no leader (isr {:?}, elr {:?})",
            name(),
            state.isr,
            state.elr
        ));
    }
    if state.isr.len() < state.replicas.len() {
        return Some(format!(
            "{} has ISR {:?} of replicas {:?}",
            name(),
            state.isr,
            state.replicas
        ));
    }
    None
}

/// Why the scenario's topics are not healthy.
fn topic_problems(sim: &Simulation, scenario: &Scenario) -> Vec<String> {
    let mut missing = Vec::new();
    for topic in &scenario.topics {
        for partition in 0..topic.partitions {
            match sim.observer.partition(&topic.name, partition) {
                Some(state) => missing.extend(partition_problem(state)),
                None => missing.push(format!("{}-{partition} does not exist", topic.name)),
            }
        }
    }
    missing
}

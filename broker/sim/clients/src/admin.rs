//! An admin client: creates topics and changes them or the voters, one command after the other, and
//! records the settings in force.
//!
//! Guarantees: commands are executed in order, and retried until they succeed or a broker returns a
//! definite error. Recorded settings are those that a broker described after the change was
//! visible. There is no timeout while the cluster is unavailable.

mod requests;

use crate::client::{Client, ClientEffect, Setup};
use crate::connection::{ConnectionEvent, Peer, Purpose};
use crate::metadata::Cluster;
use crate::time::{jittered_ns, sooner};
use model::history::{Event, LogRef, TopicRef};
use model::random::Random;
use model::settings::TopicSettings;
use node::step::{Input, Now};
use requests::{Progress, Step};
use std::collections::{BTreeMap, VecDeque};
use wire::Uuid;

const BACKOFF_MS: u64 = 100;
const REQUEST_TIMEOUT_MS: u64 = 3_000;
const REFRESH_MS: u64 = 10_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Creates a topic, waits until all replicas are in sync, and records [`Event::Topic`].
    CreateTopic { topic: TopicRef, spec: scenario::Topic },
    /// Deletes a topic, and records [`Event::TopicDeleted`].
    DeleteTopic { topic: TopicRef },
    /// Sets a topic property, waits until it is visible, and records [`Event::Settings`].
    AlterTopic { topic: TopicRef, name: String, key: String, value: String },
    /// Sets properties of a group. Done when the controller has accepted them.
    AlterGroup { group: String, settings: BTreeMap<String, String> },
    /// Increases the number of partitions, and records [`Event::Settings`].
    CreatePartitions { topic: TopicRef, name: String, count: u32 },
    /// Requests a reassignment; without replicas, cancels the one in progress. Done when it is
    /// accepted or refused, not when it is complete.
    Reassign { name: String, partition: u32, replicas: Vec<u16> },
    /// Requests that a broker moves its replica to another log directory. Done with any response.
    MoveReplica { name: String, partition: u32, broker: u16, log_dir: String },
    /// Deletes this share of a partition's committed records, the oldest first. Records
    /// [`Event::RecordsDeleted`] before the request.
    DeleteRecords { topic: TopicRef, name: String, partition: u32, percent: u8 },
    /// Requests a preferred leader election for all partitions. Done with any response.
    ElectPreferred,
    /// Makes a controller a voter (KIP-853). Done when that is committed, or it is one.
    AddVoter { node: u16, directory: Uuid },
    /// Done when the removal is committed, or the controller is no voter, or the only one.
    RemoveVoter { node: u16, directory: Uuid },
}

pub struct Admin {
    cluster: Cluster<Step>,
    random: Random,
    commands: VecDeque<Command>,
    /// The current step of the first command.
    step: Step,
    request_in_flight: bool,
    retry_at_ns: u64,
    topic_id: Uuid,
    /// Of the partition whose records are deleted: its leader, and the offset below which they are.
    leader: i32,
    delete_before: Option<i64>,
    /// The topics that this client created. A broker may still return one that was deleted since,
    /// by the name of its successor.
    created: BTreeMap<TopicRef, Uuid>,
    /// From the latest metadata response.
    partitions: u32,
    replication_factor: u16,
    /// Commands that failed with a definite error, and the error.
    pub failures: Vec<String>,
    finished: u64,
    done: bool,
    stopping: bool,
    wake_ns: Option<u64>,
}

impl Admin {
    pub fn new(setup: Setup) -> Admin {
        Admin {
            // Admin requests name their own topics. The cluster view is only used for broker
            // addresses.
            cluster: Cluster::new(&setup, "none", Purpose::Data, REFRESH_MS, REQUEST_TIMEOUT_MS),
            random: setup.random.clone(),
            commands: VecDeque::new(),
            step: Step::Execute,
            request_in_flight: false,
            retry_at_ns: 0,
            topic_id: Uuid::nil(),
            leader: -1,
            delete_before: None,
            created: BTreeMap::new(),
            partitions: 0,
            replication_factor: 0,
            failures: Vec::new(),
            finished: 0,
            done: false,
            stopping: false,
            wake_ns: None,
        }
    }

    /// Queues a command. The client must be stepped then.
    pub fn submit(&mut self, command: Command) {
        self.commands.push_back(command);
        self.wake_ns = Some(0);
    }

    /// The command in progress.
    pub fn command(&self) -> Option<&Command> {
        self.commands.front()
    }

    /// Whether all commands are done.
    pub fn is_idle(&self) -> bool {
        self.commands.is_empty()
    }

    fn drive(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) {
        self.wake_ns = None;
        if self.done {
            return;
        }
        if self.stopping {
            self.cluster.connections.close_all(effects);
            self.done = true;
            return;
        }
        if !self.commands.is_empty() && !self.request_in_flight {
            if now_ns < self.retry_at_ns {
                self.wake_ns = Some(self.retry_at_ns);
            } else if let Some(peer) = self.ready_peer(now_ns, effects) {
                self.send_next_request(now_ns, peer, effects);
            }
        }
        // An idle admin client does not refresh metadata.
        self.wake_ns = sooner(self.wake_ns, self.cluster.connections.deadline());
    }

    /// The broker that a command names or concerns, or any.
    fn ready_peer(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) -> Option<Peer> {
        let broker = match self.commands.front() {
            Some(Command::MoveReplica { broker, .. }) => i32::from(*broker),
            Some(Command::DeleteRecords { .. }) if self.step != Step::Execute => self.leader,
            _ => return self.cluster.any_ready(now_ns, Purpose::Data, effects),
        };
        let peer = Peer { broker, purpose: Purpose::Data };
        let connections = &mut self.cluster.connections;
        if connections.is_ready(peer) {
            return Some(peer);
        }
        if !connections.is_dialing(peer) {
            connections.open(now_ns, peer, effects);
        }
        None
    }

    fn on_connection_event(
        &mut self,
        now_ns: u64,
        event: ConnectionEvent<Step>,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<Step>>,
    ) {
        match event {
            ConnectionEvent::Disconnected { .. } => {
                let deletes = matches!(self.commands.front(), Some(Command::DeleteRecords { .. }));
                if deletes && !self.request_in_flight {
                    self.retry(now_ns);
                }
            }
            ConnectionEvent::RequestFailed { .. } => self.retry(now_ns),
            ConnectionEvent::Response { peer, request, version, body } => {
                self.request_in_flight = false;
                match self.on_response(peer, request, version, body) {
                    Ok(progress) => self.apply_progress(now_ns, progress, effects),
                    Err(protocol_error) => {
                        self.retry(now_ns);
                        self.cluster.on_invalid_response(
                            now_ns,
                            peer,
                            protocol_error,
                            effects,
                            out,
                        );
                    }
                }
            }
        }
    }

    fn retry(&mut self, now_ns: u64) {
        self.request_in_flight = false;
        if let Some(Command::DeleteRecords { .. }) = self.commands.front() {
            // The partition may have another leader.
            self.step = Step::Execute;
        }
        self.retry_at_ns = now_ns + jittered_ns(&mut self.random, BACKOFF_MS);
    }

    fn apply_progress(&mut self, now_ns: u64, progress: Progress, effects: &mut Vec<ClientEffect>) {
        match progress {
            Progress::Retry => self.retry(now_ns),
            Progress::Next(step) => {
                self.step = step;
                if let (Step::Delete, Some(Command::DeleteRecords { topic, partition, .. })) =
                    (step, self.commands.front())
                {
                    let log = LogRef { topic: *topic, partition: *partition };
                    let before = self.delete_before.unwrap_or(0);
                    effects.push(ClientEffect::Record(Event::RecordsDeleted {
                        log,
                        from: 0,
                        before,
                    }));
                }
            }
            Progress::Failed(why) => {
                if let Some(command) = self.commands.front() {
                    self.failures.push(format!("{command:?}: {why}"));
                }
                self.next_command();
            }
            Progress::Done => {
                if let Some(Command::DeleteTopic { topic }) = self.commands.front() {
                    effects.push(ClientEffect::Record(Event::TopicDeleted { topic: *topic }));
                }
                self.next_command();
            }
            Progress::Settings(settings) => {
                let event = self.settings_event(*settings);
                effects.extend(event.map(ClientEffect::Record));
                self.next_command();
            }
        }
    }

    fn settings_event(&mut self, settings: TopicSettings) -> Option<Event> {
        match self.commands.front()? {
            Command::CreateTopic { topic, spec } => {
                let (topic, name) = (*topic, spec.name.clone());
                let topic_id = *self.topic_id.as_bytes();
                self.created.insert(topic, self.topic_id);
                Some(Event::Topic { topic, name, topic_id, settings })
            }
            Command::AlterTopic { topic, .. } | Command::CreatePartitions { topic, .. } => {
                Some(Event::Settings { topic: *topic, settings })
            }
            Command::DeleteTopic { .. }
            | Command::AlterGroup { .. }
            | Command::Reassign { .. }
            | Command::MoveReplica { .. }
            | Command::DeleteRecords { .. }
            | Command::AddVoter { .. }
            | Command::RemoveVoter { .. }
            | Command::ElectPreferred => None,
        }
    }

    fn next_command(&mut self) {
        self.commands.pop_front();
        self.step = Step::Execute;
        self.delete_before = None;
        self.retry_at_ns = 0;
        self.finished += 1;
    }
}

impl Client for Admin {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>) {
        if self.done {
            return;
        }
        let mut events = Vec::new();
        self.cluster.on_input(now.mono_ns, input, effects, &mut events);
        while !events.is_empty() {
            for next in std::mem::take(&mut events) {
                self.on_connection_event(now.mono_ns, next, effects, &mut events);
            }
        }
        self.drive(now.mono_ns, effects);
    }

    fn deadline(&self) -> Option<u64> {
        self.wake_ns
    }

    /// Drops unfinished commands.
    fn stop_sending(&mut self) {
        self.commands.clear();
        self.stopping = true;
        if !self.done {
            self.wake_ns = Some(0);
        }
    }

    fn is_done(&self) -> bool {
        self.done
    }

    fn progress(&self) -> u64 {
        self.finished
    }

    fn protocol_errors(&self) -> &[String] {
        &self.cluster.connections.protocol_errors
    }
}

//! An operator: changes settings during faults, and keeps asking every broker about them with the
//! requests of Kafka's tools.
//!
//! A broker that is cut off may describe and apply old settings. So responses about settings are
//! compared only when the cluster is healed ([`Operator::unsettled`]): all brokers must describe
//! the same value and behave by it, and it must be the last one that was confirmed, or one whose
//! request had an unknown outcome. Other responses must be right at any time, such as the refusal
//! of a user without permission.
//!
//! The operator has a topic and a group of its own, which are not part of the history.

mod changes;
mod hanging;
mod queries;

use crate::client::{Client, ClientEffect, Setup};
use crate::connection::{ConnectionEvent, Connections, Peer, Purpose};
use crate::time::{jittered_ns, sooner};
use bytes::Bytes;
use changes::{Change, Outcome};
use model::random::Random;
use node::step::{Input, Now};
use queries::{Query, QueryResult};
use scenario::properties::User;
use scenario::{Scenario, Setting};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use wire::names::CONSUMER_OFFSETS_TOPIC;

const TOPIC: &str = "tools";
const GROUP: &str = "idle";
const VISITOR: &str = "visitor";
const REQUEST_TIMEOUT_NS: u64 = 3_000 * crate::time::MS;
const BACKOFF_MS: u64 = 50;
/// The time between two queries to a broker while the schedule waits for the responses.
const SETTLING_MS: u64 = 5;

/// 0: the setting is absent. Only an offset can be higher than 1.
type Value = i64;

/// Who sends a request. Each has its own connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sender {
    Admin,
    /// The user of producers and consumers.
    Application,
    /// A user with hardly any permission.
    Guest,
    /// The client that [`Setting::Quota`] limits.
    Limited,
    /// Has not logged in, and tries that with SCRAM.
    Visitor,
}

impl Sender {
    const ALL: [Sender; 5] =
        [Sender::Admin, Sender::Application, Sender::Guest, Sender::Limited, Sender::Visitor];

    fn client_id(self) -> &'static str {
        if self == Sender::Limited { "limited" } else { "operator" }
    }

    fn user(self) -> Option<User> {
        match self {
            Sender::Admin => Some(User::Admin),
            Sender::Application | Sender::Limited => Some(User::Application),
            Sender::Guest => Some(User::Guest),
            Sender::Visitor => None,
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Request {
    /// One of the queued changes: the first when it was sent.
    Change(Change),
    /// Precedes a query that is a login.
    Handshake,
    Query {
        query: Query,
        requested_ns: u64,
    },
}

/// The values that a setting may have when nothing is under way any more.
#[derive(Clone, Debug, Default)]
struct PossibleValues {
    confirmed: Value,
    /// Of requests with an unknown outcome, which may take effect at any later time.
    unknown: BTreeSet<Value>,
    /// Confirmed earlier. As in Kafka, a replaced controller or coordinator confirms a change
    /// without a record if its own state has it.
    replaced: BTreeSet<Value>,
}

impl PossibleValues {
    fn note(&mut self, setting: Setting, value: Value, outcome: Outcome) {
        match (outcome, setting) {
            // The operator repeats a request until it is confirmed. A late copy then is about
            // another token, or has an old epoch.
            (Outcome::Unknown, Setting::Token | Setting::HangingTransaction) => {}
            (Outcome::Unknown, _) => _ = self.unknown.insert(value),
            (Outcome::Confirmed, _) => {
                self.replaced.insert(std::mem::replace(&mut self.confirmed, value));
                let is_always_written = matches!(
                    (setting, value),
                    (Setting::GroupOffset | Setting::Token, 1..) | (Setting::HangingTransaction, _)
                );
                if is_always_written {
                    self.replaced.clear();
                }
            }
        }
    }
}

/// The delegation token that was created last.
#[derive(Default)]
struct Token {
    id: wire::StrBytes,
    hmac: Bytes,
}

/// The queries to one broker: one after the other, over and over.
struct QueryCycle {
    queries: Vec<Query>,
    next: usize,
    in_flight: bool,
    due_ns: u64,
    /// The last response to each query, and when it was asked.
    results: BTreeMap<Query, (u64, QueryResult)>,
    /// From the last list of transactions.
    transactional_ids: Vec<wire::messages::TransactionalId>,
}

pub struct Operator {
    settings: scenario::Operator,
    /// The topics of the other clients.
    topics: Vec<String>,
    /// By [`Sender`].
    connections: [Connections<Request>; Sender::ALL.len()],
    random: Random,
    changes: VecDeque<Change>,
    is_changing: bool,
    change_due_ns: u64,
    /// The broker that gets the next change, unless only a certain one can.
    forwarder: i32,
    values: BTreeMap<Setting, PossibleValues>,
    last_offset: Value,
    token: Token,
    /// The producer epoch of the hanging transaction. Each one has its own.
    hanging_epoch: i16,
    cycles: BTreeMap<i32, QueryCycle>,
    /// From when on responses count. `None`: there are faults.
    settling_since_ns: Option<u64>,
    /// Every broker has had the first settings, so some responses must always be right.
    is_prepared: bool,
    wrong_responses: Vec<String>,
    changed: u64,
    is_stopping: bool,
    is_done: bool,
    wake_ns: Option<u64>,
}

impl Operator {
    /// # Panics
    /// If the schedule has no operator.
    pub fn new(mut setup: Setup, scenario: &Scenario) -> Operator {
        let settings = scenario.operator.as_ref().expect("the schedule has an operator");
        let (secured, all) = (settings.secured, Setting::all(scenario));
        let connections = Sender::ALL.map(|sender| {
            let random = Random::new(setup.random.next(), "connections");
            let user = sender.user().filter(|_| secured);
            Connections::new(sender.client_id(), user, &setup.brokers, sender as u32, random)
        });
        let cycle = |broker: &u16| {
            let cycle = QueryCycle {
                queries: Query::all(*broker, &all, secured),
                next: usize::from(*broker),
                in_flight: false,
                due_ns: 0,
                results: BTreeMap::new(),
                transactional_ids: Vec::new(),
            };
            (i32::from(*broker), cycle)
        };
        Operator {
            topics: scenario.topics.iter().map(|topic| topic.name.clone()).collect(),
            connections,
            changes: Change::preparations(settings),
            is_changing: false,
            change_due_ns: 0,
            forwarder: 1,
            values: all.iter().map(|setting| (*setting, PossibleValues::default())).collect(),
            last_offset: 0,
            token: Token::default(),
            hanging_epoch: 0,
            cycles: setup.brokers.iter().map(cycle).collect(),
            settling_since_ns: Some(0),
            is_prepared: false,
            wrong_responses: Vec::new(),
            changed: 0,
            is_stopping: false,
            is_done: false,
            wake_ns: None,
            random: setup.random,
            settings: settings.clone(),
        }
    }

    /// Every broker has the first settings, and other clients can start.
    pub fn set_prepared(&mut self) {
        (self.is_prepared, self.settling_since_ns) = (true, None);
    }

    /// Queues a change: sets the setting, or deletes it. The client must be stepped then.
    pub fn change(&mut self, setting: Setting, is_set: bool) {
        let value = match (setting, is_set) {
            (Setting::GroupOffset, true) => {
                self.last_offset += 1;
                self.last_offset
            }
            _ => is_set.into(),
        };
        // Kafka has two requests for some changes.
        let is_other_request = self.random.below(2) == 0;
        self.changes.push_back(Change::Set { setting, value, is_other_request });
    }

    /// Lifts the throttles of replication, below which a follower may never catch up.
    pub fn end_faults(&mut self) {
        if !self.settings.broker_settings.is_empty() {
            // Before changes that wait for a broker that stays down.
            self.changes.push_front(Change::BrokerSettings(false));
        }
    }

    /// The cluster is healed: responses count from now on.
    pub fn settle(&mut self, now_ns: u64) {
        self.settling_since_ns = Some(now_ns);
        self.cycles.values_mut().for_each(|cycle| cycle.due_ns = now_ns);
    }

    /// Responses that no broker may give at any time.
    pub fn wrong_responses(&self) -> &[String] {
        &self.wrong_responses
    }

    /// Why the brokers do not have the operator's settings yet. `had_failover`: the controller or
    /// coordinator of this setting was replaced. `may_have_lost`: faults may have destroyed
    /// committed records of this topic.
    pub fn unsettled(
        &self,
        had_failover: impl Fn(Setting) -> bool,
        may_have_lost: impl Fn(&str) -> bool,
    ) -> Option<String> {
        if let Some(change) = self.changes.front() {
            return Some(format!("the operator's {change:?} is not confirmed"));
        }
        let since_ns = self.settling_since_ns?;
        let mut values: BTreeMap<Option<Setting>, (i32, Query, Value)> = BTreeMap::new();
        for (broker, cycle) in &self.cycles {
            for query in &cycle.queries {
                let value = match cycle.results.get(query) {
                    Some((requested_ns, QueryResult::Value(value)))
                        if *requested_ns >= since_ns =>
                    {
                        *value
                    }
                    Some((requested_ns, QueryResult::Fine)) if *requested_ns >= since_ns => {
                        continue;
                    }
                    Some((_, QueryResult::Wrong(why))) => {
                        return Some(format!("broker {broker} {why}"));
                    }
                    _ => return Some(format!("broker {broker} does not answer {query:?}")),
                };
                let first = values.entry(query.setting()).or_insert((*broker, *query, value));
                if first.2 != value {
                    let (other, asked, other_value) = first;
                    return Some(format!(
                        "{asked:?} at broker {other} shows {other_value}, but {query:?} at broker \
                         {broker} shows {value}"
                    ));
                }
            }
        }
        let is_kept = |setting| match setting {
            Setting::GroupOffset => !may_have_lost(CONSUMER_OFFSETS_TOPIC),
            Setting::HangingTransaction => !may_have_lost(TOPIC),
            _ => true,
        };
        self.values.iter().filter(|(setting, _)| is_kept(**setting)).find_map(
            |(setting, possible)| {
                let Some((.., value)) = values.get(&Some(*setting)) else {
                    return Some(format!("no broker shows {setting:?}"));
                };
                let is_possible = *value == possible.confirmed
                    || possible.unknown.contains(value)
                    || (possible.replaced.contains(value) && had_failover(*setting));
                let confirmed = possible.confirmed;
                (!is_possible)
                    .then(|| format!("{setting:?} is {value}, but {confirmed} was confirmed"))
            },
        )
    }

    fn drive(&mut self, now: Now, effects: &mut Vec<ClientEffect>) {
        self.wake_ns = None;
        if self.is_stopping {
            self.connections.iter_mut().for_each(|connections| connections.close_all(effects));
            self.is_done = true;
            return;
        }
        self.drive_change(now.mono_ns, effects);
        // Until then the topic and the permissions may not exist.
        if self.is_prepared || self.changes.is_empty() {
            for broker in 1..=self.cycles.len() as i32 {
                self.drive_interview(now, broker, effects);
            }
        }
        let deadlines = self.connections.iter().map(Connections::deadline);
        self.wake_ns = deadlines.fold(self.wake_ns, sooner);
    }

    /// Whether this time has come. If not, the client wakes then.
    fn is_due(&mut self, now_ns: u64, due_ns: u64) -> bool {
        self.wake_ns = sooner(self.wake_ns, Some(due_ns).filter(|due_ns| *due_ns > now_ns));
        due_ns <= now_ns
    }

    fn drive_change(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) {
        let Some(change) = self.changes.front().copied() else { return };
        if self.is_changing || !self.is_due(now_ns, self.change_due_ns) {
            return;
        }
        let broker = match change {
            Change::Set { setting: Setting::BrokerConfig(broker), .. } => broker.into(),
            Change::Set { setting: Setting::GroupOffset, .. } => {
                self.last_with_value(Query::Describe(Setting::GroupOffset))
            }
            Change::Set { setting: Setting::HangingTransaction, .. } => {
                self.last_with_value(Query::Leader)
            }
            _ => self.forwarder,
        };
        let peer = Peer { broker, purpose: Purpose::Control };
        if self.connections[Sender::Admin as usize].open(now_ns, peer, effects) {
            self.is_changing = true;
            self.send_change(now_ns, peer, change, effects);
        }
    }

    /// The broker that has most recently given a response that only a coordinator or a leader
    /// gives, or any broker.
    fn last_with_value(&self, query: Query) -> i32 {
        let responded =
            self.cycles.iter().filter_map(|(broker, cycle)| match cycle.results.get(&query)? {
                (requested_ns, QueryResult::Value(_)) => Some((*requested_ns, *broker)),
                _ => None,
            });
        responded.max().map_or(self.forwarder, |(_, broker)| broker)
    }

    fn drive_interview(&mut self, now: Now, broker: i32, effects: &mut Vec<ClientEffect>) {
        let QueryCycle { queries, next, in_flight, due_ns, .. } = &self.cycles[&broker];
        let query = queries[next % queries.len()];
        if *in_flight || !self.is_due(now.mono_ns, *due_ns) {
            return;
        }
        let peer = Peer { broker, purpose: Purpose::Data };
        if self.connections[query.sender() as usize].open(now.mono_ns, peer, effects) {
            self.cycle(broker).in_flight = true;
            self.ask(now, peer, query, effects);
        }
    }

    fn cycle(&mut self, broker: i32) -> &mut QueryCycle {
        self.cycles.get_mut(&broker).expect("a broker of the cluster")
    }

    fn on_event(
        &mut self,
        now_ns: u64,
        event: ConnectionEvent<Request>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let (peer, request, response) = match event {
            ConnectionEvent::Response { peer, request, version, body } => {
                (peer, request, Some((version, body)))
            }
            ConnectionEvent::RequestFailed { peer, request, .. } => (peer, request, None),
            ConnectionEvent::Disconnected { peer } => {
                if peer.purpose == Purpose::Control {
                    self.forwarder = self.forwarder % self.cycles.len() as i32 + 1;
                }
                return;
            }
        };
        match request {
            Request::Handshake => {}
            Request::Change(change) => self.on_change_response(now_ns, peer, change, response),
            Request::Query { query, requested_ns } => {
                if let sender @ (Sender::Limited | Sender::Visitor) = query.sender() {
                    // The broker may read nothing from this connection for minutes, or expects the
                    // rest of the login.
                    self.connections[sender as usize].hang_up(peer, effects);
                }
                self.on_query_response(now_ns, peer, (query, requested_ns), response);
            }
        }
    }

    fn on_change_response(
        &mut self,
        now_ns: u64,
        peer: Peer,
        change: Change,
        response: Option<(i16, Bytes)>,
    ) {
        self.is_changing = false;
        let outcome = response.map(|(version, body)| self.outcome(change, peer, version, body));
        let outcome = self.checked(outcome).unwrap_or(Outcome::Unknown);
        if let Change::Set { setting, value, .. } = change {
            self.values.entry(setting).or_default().note(setting, value, outcome);
            if (setting, value, outcome) == (Setting::HangingTransaction, 0, Outcome::Confirmed) {
                self.hanging_epoch += 1;
            }
        }
        self.forwarder = 1 + self.random.below(self.cycles.len() as u64) as i32;
        if outcome == Outcome::Unknown {
            self.change_due_ns = now_ns + jittered_ns(&mut self.random, BACKOFF_MS);
            return;
        }
        if let Some(at) = self.changes.iter().position(|queued| *queued == change) {
            self.changes.remove(at);
        }
        self.changed += u64::from(matches!(change, Change::Set { .. }));
        self.settling_since_ns = self.settling_since_ns.map(|_| now_ns);
    }

    fn on_query_response(
        &mut self,
        now_ns: u64,
        peer: Peer,
        (query, requested_ns): (Query, u64),
        response: Option<(i16, Bytes)>,
    ) {
        let result = response.map(|(version, body)| self.interpret(peer, query, version, body));
        let result = self.checked(result).flatten();
        if let (Some(QueryResult::Wrong(why)), true) = (&result, self.is_prepared) {
            self.wrong_responses.push(format!(
                "at {} ms broker {} {why}",
                now_ns / crate::time::MS,
                peer.broker
            ));
        }
        let pause_ms = self.settling_since_ns.map_or(self.settings.ask_every_ms, |_| SETTLING_MS);
        let due_ns = now_ns + jittered_ns(&mut self.random, pause_ms);
        let cycle = self.cycle(peer.broker);
        cycle.results.extend(result.map(|result| (query, (requested_ns, result))));
        (cycle.in_flight, cycle.due_ns) = (false, due_ns);
        cycle.next += 1;
    }

    /// `None`: there was no response, or a malformed one.
    fn checked<T>(&mut self, decoded: Option<Result<T, String>>) -> Option<T> {
        let connections = &mut self.connections[Sender::Admin as usize];
        decoded?.map_err(|error| connections.report_protocol_error(error)).ok()
    }
}

impl Client for Operator {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>) {
        if self.is_done {
            return;
        }
        let mut events = Vec::new();
        for connections in &mut self.connections {
            connections.on_input(now.mono_ns, input.clone(), effects, &mut events);
        }
        for event in events {
            self.on_event(now.mono_ns, event, effects);
        }
        self.drive(now, effects);
    }

    fn deadline(&self) -> Option<u64> {
        self.wake_ns
    }

    fn stop_sending(&mut self) {
        self.changes.clear();
        self.settling_since_ns = None;
        self.is_stopping = true;
    }

    fn is_done(&self) -> bool {
        self.is_done
    }

    fn progress(&self) -> u64 {
        self.changed
    }

    fn protocol_errors(&self) -> &[String] {
        let mut errors =
            self.connections.iter().map(|connections| connections.protocol_errors.as_slice());
        errors.find(|errors| !errors.is_empty()).unwrap_or_default()
    }
}

fn text(text: &str) -> wire::StrBytes {
    wire::StrBytes::from_string(text.to_owned())
}

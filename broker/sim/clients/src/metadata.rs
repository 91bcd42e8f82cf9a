//! A client's view of the cluster: broker addresses and partition leaders.
//!
//! Guarantees: a known leader is replaced only by one of a higher leader epoch (KIP-320), from
//! Metadata or from an error response (KIP-951). Metadata is refreshed periodically, and
//! immediately, with exponential backoff, after an error that shows it to be stale.

use crate::client::{ClientEffect, Setup};
use crate::connection::{ConnectionEvent, Connections, Peer, Purpose, read};
use crate::time::{MS, jittered_ns, sooner};
use model::random::Random;
use node::step::Input;
use wire::api::key;
use wire::messages::metadata_request::MetadataRequestTopic;
use wire::messages::{MetadataRequest, MetadataResponse, TopicName};
use wire::{StrBytes, Uuid};

const METADATA_VERSION: i16 = 12;
/// Initial and maximum backoff between urgent refreshes.
const URGENT_MS: u64 = 20;
const URGENT_MS_MAX: u64 = 200;

/// A metadata request, or one of the client.
#[derive(Debug)]
pub(crate) enum Request<Q> {
    Metadata,
    Own(Q),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    /// -1: none.
    pub broker: i32,
    pub epoch: i32,
}

pub(crate) struct Cluster<Q> {
    pub connections: Connections<Request<Q>>,
    pub request_timeout_ns: u64,
    topic: String,
    topic_id: Uuid,
    partitions: Vec<Leader>,
    /// The purpose of the connections that metadata requests use.
    purpose: Purpose,
    refresh_ns: u64,
    random: Random,
    /// When the next refresh is due.
    due_ns: u64,
    /// Consecutive urgent refreshes that changed nothing.
    unchanged_responses: u32,
    urgent: bool,
    request_in_flight: bool,
    /// A refresh is due, but no broker is connected; it continues when a connection is ready.
    unconnected: bool,
    /// Rotates over the brokers for requests and dials.
    cursor: usize,
}

impl<Q> Cluster<Q> {
    pub fn new(
        setup: &Setup,
        topic: &str,
        purpose: Purpose,
        refresh_ms: u64,
        request_timeout_ms: u64,
    ) -> Cluster<Q> {
        let mut random = setup.random.clone();
        let of_connections = Random::new(random.next(), "connections");
        let cursor = random.below(64) as usize;
        Cluster {
            connections: Connections::new(
                &setup.name,
                setup.user,
                &setup.brokers,
                setup.incarnation,
                of_connections,
            ),
            request_timeout_ns: request_timeout_ms * MS,
            topic: topic.to_owned(),
            topic_id: Uuid::nil(),
            partitions: Vec::new(),
            purpose,
            refresh_ns: refresh_ms * MS,
            random,
            due_ns: 0,
            unchanged_responses: 0,
            urgent: true,
            request_in_flight: false,
            unconnected: false,
            cursor,
        }
    }

    /// The known leader of a partition.
    pub fn leader(&self, partition: u32) -> Option<Leader> {
        self.partitions.get(partition as usize).copied().filter(|leader| leader.broker >= 0)
    }

    pub fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    pub fn topic_name(&self) -> TopicName {
        TopicName(StrBytes::from_string(self.topic.clone()))
    }

    /// An error showed that the metadata is stale.
    pub fn refresh_soon(&mut self, now_ns: u64) {
        if self.urgent {
            return;
        }
        self.urgent = true;
        let wait_ms = (URGENT_MS << self.unchanged_responses.min(4)).min(URGENT_MS_MAX);
        self.due_ns = self.due_ns.min(now_ns + jittered_ns(&mut self.random, wait_ms));
    }

    /// An error response named a newer leader.
    pub fn hint(&mut self, partition: i32, broker: i32, epoch: i32) {
        let known = usize::try_from(partition).ok().and_then(|at| self.partitions.get_mut(at));
        if let Some(known) = known
            && broker >= 0
            && epoch > known.epoch
        {
            *known = Leader { broker, epoch };
        }
    }

    /// Handles an input. Events for the client itself go into `out`.
    pub fn on_input(
        &mut self,
        now_ns: u64,
        input: Input,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<Q>>,
    ) {
        let mut events = Vec::new();
        self.connections.on_input(now_ns, input, effects, &mut events);
        self.dispatch(now_ns, events, effects, out);
    }

    fn dispatch(
        &mut self,
        now_ns: u64,
        events: Vec<ConnectionEvent<Request<Q>>>,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<Q>>,
    ) {
        for next in events {
            match next {
                ConnectionEvent::Response {
                    peer,
                    request: Request::Own(request),
                    version,
                    body,
                } => {
                    out.push(ConnectionEvent::Response { peer, request, version, body });
                }
                ConnectionEvent::RequestFailed { peer, request: Request::Own(request), reason } => {
                    out.push(ConnectionEvent::RequestFailed { peer, request, reason });
                }
                ConnectionEvent::Disconnected { peer } => {
                    self.refresh_soon(now_ns);
                    out.push(ConnectionEvent::Disconnected { peer });
                }
                ConnectionEvent::Response { peer, request: Request::Metadata, version, body } => {
                    self.request_in_flight = false;
                    match read::<MetadataResponse>(peer, version, body) {
                        Ok(response) => self.on_metadata(now_ns, &response),
                        Err(protocol_error) => {
                            self.on_invalid_response(now_ns, peer, protocol_error, effects, out)
                        }
                    }
                }
                ConnectionEvent::RequestFailed { request: Request::Metadata, .. } => {
                    self.request_in_flight = false;
                    self.urgent = false;
                    self.refresh_soon(now_ns);
                }
            }
        }
    }

    /// Records an invalid response and closes the connection.
    pub fn on_invalid_response(
        &mut self,
        now_ns: u64,
        peer: Peer,
        protocol_error: String,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<Q>>,
    ) {
        let mut events = Vec::new();
        self.connections.on_invalid_response(now_ns, peer, protocol_error, effects, &mut events);
        self.dispatch(now_ns, events, effects, out);
    }

    fn on_metadata(&mut self, now_ns: u64, response: &MetadataResponse) {
        for broker in &response.brokers {
            let port = u16::try_from(broker.port).unwrap_or(0);
            self.connections.locate(broker.node_id.0, &broker.host, port);
        }
        let was_urgent = std::mem::take(&mut self.urgent);
        let mut changed = false;
        if let Some(topic) = response.topics.iter().find(|topic| topic.error_code == 0) {
            if topic.topic_id != self.topic_id {
                self.topic_id = topic.topic_id;
                self.partitions.clear();
                changed = true;
            }
            for partition in &topic.partitions {
                let Ok(index) = usize::try_from(partition.partition_index) else { continue };
                while self.partitions.len() <= index {
                    self.partitions.push(Leader { broker: -1, epoch: -1 });
                }
                let known = &mut self.partitions[index];
                let reported =
                    Leader { broker: partition.leader_id.0, epoch: partition.leader_epoch };
                // In the same epoch, one broker may already report that the leader is offline, and
                // another not yet.
                if reported.epoch >= known.epoch && reported != *known {
                    *known = reported;
                    changed = true;
                }
            }
        }
        self.due_ns = now_ns + jittered_ns(&mut self.random, self.refresh_ns / MS);
        self.unchanged_responses =
            if changed { 0 } else { self.unchanged_responses + u32::from(was_urgent) };
        if self.partitions.is_empty() || self.partitions.iter().any(|leader| leader.broker < 0) {
            self.refresh_soon(now_ns);
        }
    }

    /// Sends a request on a ready connection. `request`: identifies the response, `None` if there
    /// will be none.
    pub fn send<B: wire::Encodable>(
        &mut self,
        now_ns: u64,
        peer: Peer,
        api_key: i16,
        version: i16,
        body: &B,
        timeout_ns: u64,
        request: Option<Q>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let request = request.map(Request::Own);
        self.connections.send(now_ns, peer, api_key, version, body, timeout_ns, request, effects);
    }

    /// Sends a metadata request if one is due.
    pub fn drive(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) {
        self.unconnected = false;
        if self.request_in_flight || now_ns < self.due_ns {
            return;
        }
        let Some(peer) = self.any_ready(now_ns, self.purpose, effects) else {
            self.unconnected = true;
            return;
        };
        let Some(version) = self.connections.version(peer, key::METADATA, METADATA_VERSION) else {
            self.connections
                .report_protocol_error(format!("broker {} does not support Metadata", peer.broker));
            self.due_ns = now_ns + self.refresh_ns;
            return;
        };
        let topic = MetadataRequestTopic::default().with_name(Some(self.topic_name()));
        let body = MetadataRequest::default()
            .with_topics(Some(vec![topic]))
            .with_allow_auto_topic_creation(false);
        self.request_in_flight = true;
        let (timeout_ns, request) = (self.request_timeout_ns, Some(Request::Metadata));
        self.connections.send(
            now_ns,
            peer,
            key::METADATA,
            version,
            &body,
            timeout_ns,
            request,
            effects,
        );
    }

    /// The connected broker with the fewest requests in flight. If none is connected, dials one
    /// after the other.
    pub fn any_ready(
        &mut self,
        now_ns: u64,
        purpose: Purpose,
        effects: &mut Vec<ClientEffect>,
    ) -> Option<Peer> {
        let connections = &self.connections;
        let peers = connections.brokers().map(|broker| Peer { broker, purpose });
        let mut peers: Vec<Peer> = peers.collect();
        let count = peers.len();
        if count == 0 {
            return None;
        }
        peers.rotate_left(self.cursor % count);
        let ready = peers.iter().filter(|peer| connections.is_ready(**peer));
        if let Some(peer) = ready.min_by_key(|peer| connections.in_flight(**peer)) {
            self.cursor += 1;
            return Some(*peer);
        }
        if !peers.iter().any(|peer| connections.is_dialing(*peer)) {
            self.cursor += 1;
            self.connections.open(now_ns, peers[0], effects);
        }
        None
    }

    pub fn deadline(&self) -> Option<u64> {
        let due_ns = (!self.request_in_flight && !self.unconnected).then_some(self.due_ns);
        sooner(self.connections.deadline(), due_ns)
    }
}

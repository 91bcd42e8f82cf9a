//! Connections to brokers: dialing, ApiVersions, a login with SASL PLAIN, requests, responses and
//! timeouts.
//!
//! Guarantee: every request gets exactly one result: a response, or a loss. A request that times
//! out closes its connection, as in Kafka's clients, so that a late response is ignored. Reconnects
//! back off exponentially. A lost request may still have been executed.

use crate::client::{ClientEffect, broker_endpoint};
use crate::time::{MS, jittered_ns, sooner};
use bytes::Bytes;
use model::random::Random;
use node::step::{ConnId, Endpoint, Input};
use scenario::properties::User;
use std::collections::{BTreeMap, VecDeque};
use wire::api::key;
use wire::frame::{FrameError, decode};
use wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest, SaslHandshakeResponse,
};
use wire::{Encodable, Guarded, StrBytes};

/// `socket.connection.setup.timeout.ms`, handshake included.
const SETUP_TIMEOUT_NS: u64 = 1_000 * MS;
/// `reconnect.backoff.ms` and its maximum.
const BACKOFF_MS: u64 = 20;
const BACKOFF_MS_MAX: u64 = 200;
const API_VERSIONS_VERSION: i16 = 3;
const PROTOCOL_ERRORS_MAX: usize = 20;

/// A broker and the purpose of the connection. A slow response delays only requests of the same
/// purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Peer {
    pub broker: i32,
    pub purpose: Purpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    Data,
    /// Metadata, while the broker holds fetches on the other connection.
    Control,
    /// Requests to the group coordinator, which may hold a join for seconds.
    Group,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureReason {
    TimedOut,
    Closed,
}

/// The result of a request, or the end of a connection.
#[derive(Debug)]
pub(crate) enum ConnectionEvent<Q> {
    /// A response body, without its header.
    Response {
        peer: Peer,
        request: Q,
        version: i16,
        body: Bytes,
    },
    RequestFailed {
        peer: Peer,
        request: Q,
        reason: FailureReason,
    },
    /// The connection was closed or could not be established.
    Disconnected {
        peer: Peer,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Closed { retry_at_ns: u64 },
    Dialing { since_ns: u64 },
    Ready,
}

struct Pending<Q> {
    correlation_id: i32,
    api_key: i16,
    version: i16,
    due_ns: u64,
    /// `None`: it sets up the connection.
    request: Option<Q>,
}

struct Link<Q> {
    peer: Peer,
    conn: ConnId,
    state: State,
    /// Consecutive failures.
    failures: u32,
    /// The client waits for the backoff to end.
    wanted: bool,
    correlation_id: i32,
    /// (API key, minimum version, maximum version).
    versions: Vec<(i16, i16, i16)>,
    pending: VecDeque<Pending<Q>>,
    /// How long a login lasts; 0: for ever. The client logs in again when most of that has passed,
    /// and no request is open (KIP-368).
    session_ns: u64,
    ready_since_ns: u64,
}

pub(crate) struct Connections<Q> {
    client_id: String,
    user: Option<User>,
    next_conn: u64,
    random: Random,
    endpoints: BTreeMap<i32, Endpoint>,
    links: Vec<Link<Q>>,
    pub protocol_errors: Vec<String>,
}

impl<Q> Connections<Q> {
    pub fn new(
        client_id: &str,
        user: Option<User>,
        brokers: &[u16],
        incarnation: u32,
        random: Random,
    ) -> Connections<Q> {
        let endpoints = brokers.iter().map(|id| (i32::from(*id), broker_endpoint(*id))).collect();
        Connections {
            client_id: client_id.to_owned(),
            user,
            next_conn: ConnId::DIALED + (u64::from(incarnation) << 32),
            random,
            endpoints,
            links: Vec::new(),
            protocol_errors: Vec::new(),
        }
    }

    pub fn brokers(&self) -> impl Iterator<Item = i32> {
        self.endpoints.keys().copied()
    }

    /// Updates a broker's address from metadata. Open connections are kept.
    pub fn locate(&mut self, broker: i32, host: &str, port: u16) {
        let known = self.endpoints.get(&broker);
        if known.is_none_or(|known| known.host != host || known.port != port) {
            self.endpoints.insert(broker, Endpoint { host: host.to_owned(), port });
        }
    }

    fn link(&self, peer: Peer) -> Option<&Link<Q>> {
        self.links.iter().find(|link| link.peer == peer)
    }

    pub fn is_ready(&self, peer: Peer) -> bool {
        self.link(peer).is_some_and(|link| link.state == State::Ready)
    }

    pub fn is_dialing(&self, peer: Peer) -> bool {
        self.link(peer).is_some_and(|link| matches!(link.state, State::Dialing { .. }))
    }

    /// The number of requests in flight.
    pub fn in_flight(&self, peer: Peer) -> usize {
        self.link(peer).map_or(0, |link| link.pending.len())
    }

    /// Whether the connection is ready for requests. If not, it is dialed as soon as the backoff
    /// allows.
    pub fn open(&mut self, now_ns: u64, peer: Peer, effects: &mut Vec<ClientEffect>) -> bool {
        let index = match self.links.iter().position(|link| link.peer == peer) {
            Some(index) => index,
            None => {
                self.links.push(Link {
                    peer,
                    conn: ConnId(0),
                    state: State::Closed { retry_at_ns: 0 },
                    failures: 0,
                    wanted: false,
                    correlation_id: 0,
                    versions: Vec::new(),
                    pending: VecDeque::new(),
                    session_ns: 0,
                    ready_since_ns: 0,
                });
                self.links.len() - 1
            }
        };
        let link = &mut self.links[index];
        match link.state {
            State::Ready => return true,
            State::Dialing { .. } => {}
            State::Closed { retry_at_ns } if retry_at_ns > now_ns => link.wanted = true,
            State::Closed { .. } => {
                let Some(to) = self.endpoints.get(&peer.broker) else { return false };
                link.conn = ConnId(self.next_conn);
                self.next_conn += 1;
                link.state = State::Dialing { since_ns: now_ns };
                link.wanted = false;
                effects.push(ClientEffect::Dial { conn: link.conn, to: to.clone() });
            }
        }
        false
    }

    /// The highest version of an API that both sides support, up to `highest`.
    pub fn version(&self, peer: Peer, api_key: i16, highest: i16) -> Option<i16> {
        let link = self.link(peer)?;
        let (_, low, high) = link.versions.iter().find(|(key, ..)| *key == api_key)?;
        let version = highest.min(*high);
        (version >= *low).then_some(version)
    }

    /// Sends a request on a ready connection. `request`: `None` if the broker sends no response
    /// (acks=0).
    pub fn send<B: Encodable>(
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
        let Connections { links, client_id, .. } = self;
        let link = links.iter_mut().find(|link| link.peer == peer).expect("it was opened");
        assert!(
            link.state == State::Ready,
            "the connection to broker {} is not ready",
            peer.broker
        );
        let correlation_id = link.send(api_key, version, body, client_id, effects);
        if let Some(request) = request {
            let due_ns = now_ns + timeout_ns;
            let request = Some(request);
            link.pending.push_back(Pending { correlation_id, api_key, version, due_ns, request });
        }
    }

    /// Handles an input, and closes connections whose requests have timed out.
    pub fn on_input(
        &mut self,
        now_ns: u64,
        input: Input,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<Q>>,
    ) {
        match input {
            Input::Dialed { conn } => self.send_api_versions(now_ns, conn, effects),
            Input::DialFailed { conn, .. } | Input::Closed { conn } => {
                if let Some(index) = self.index_of(conn) {
                    self.down(index, now_ns, FailureReason::Closed, out);
                }
            }
            Input::Frame { conn, bytes } => {
                if let Some(index) = self.index_of(conn)
                    && let Err(protocol_error) = self.on_frame(now_ns, index, bytes, effects, out)
                {
                    self.report_protocol_error(protocol_error);
                    self.close(index, now_ns, FailureReason::Closed, effects, out);
                }
            }
            _ => {}
        }
        self.expire(now_ns, effects, out);
    }

    fn index_of(&self, conn: ConnId) -> Option<usize> {
        self.links
            .iter()
            .position(|link| link.conn == conn && !matches!(link.state, State::Closed { .. }))
    }

    fn send_api_versions(&mut self, now_ns: u64, conn: ConnId, effects: &mut Vec<ClientEffect>) {
        let Some(index) = self.index_of(conn) else { return };
        self.links[index].correlation_id = 0;
        let body = ApiVersionsRequest::default()
            .with_client_software_name(StrBytes::from_static_str("highwater-model"))
            .with_client_software_version(StrBytes::from_static_str("1"));
        self.set_up(now_ns, index, (key::API_VERSIONS, API_VERSIONS_VERSION), &body, effects);
    }

    fn log_in(&mut self, now_ns: u64, index: usize, effects: &mut Vec<ClientEffect>) {
        let body =
            SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str("PLAIN"));
        self.set_up(now_ns, index, (key::SASL_HANDSHAKE, 1), &body, effects);
    }

    /// Sends a request that precedes those of the client.
    fn set_up(
        &mut self,
        now_ns: u64,
        index: usize,
        (api_key, version): (i16, i16),
        body: &impl Encodable,
        effects: &mut Vec<ClientEffect>,
    ) {
        let link = &mut self.links[index];
        let correlation_id = link.send(api_key, version, body, &self.client_id, effects);
        let due_ns = now_ns + SETUP_TIMEOUT_NS;
        link.pending.push_back(Pending { correlation_id, api_key, version, due_ns, request: None });
    }

    fn on_frame(
        &mut self,
        now_ns: u64,
        index: usize,
        mut frame: Bytes,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<Q>>,
    ) -> Result<(), String> {
        let link = &mut self.links[index];
        let broker = link.peer.broker;
        let Some(pending) = link.pending.front() else {
            return Err(format!("broker {broker} sent a response without a request"));
        };
        let (api_key, version) = (pending.api_key, pending.version);
        let name = wire::api::api_name(api_key);
        let bad = |error: &dyn std::fmt::Display| {
            format!("broker {broker} sent an invalid {name} response (version {version}): {error}")
        };
        let correlation_id = wire::frame::read_response_head(&mut frame, api_key, version)
            .map_err(|error| bad(&error))?;
        if correlation_id != pending.correlation_id {
            let wanted = pending.correlation_id;
            return Err(bad(&format!("correlation id {correlation_id}, expected {wanted}")));
        }
        let pending = link.pending.pop_front().expect("the queue is not empty");
        if let Some(request) = pending.request {
            out.push(ConnectionEvent::Response { peer: link.peer, request, version, body: frame });
            return Ok(());
        }
        let code = link.on_setup_response(api_key, version, frame).map_err(|error| bad(&error))?;
        if code != 0 {
            return Err(bad(&wire::error::name_of(code)));
        }
        match (api_key, self.user.map(User::name)) {
            (key::API_VERSIONS, Some(_)) => self.log_in(now_ns, index, effects),
            (key::SASL_HANDSHAKE, Some(name)) => {
                let message = format!("\0{name}\0{name}");
                let body = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
                self.set_up(now_ns, index, (key::SASL_AUTHENTICATE, 2), &body, effects);
            }
            _ => (link.state, link.failures, link.ready_since_ns) = (State::Ready, 0, now_ns),
        }
        Ok(())
    }

    fn expire(
        &mut self,
        now_ns: u64,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<Q>>,
    ) {
        for index in 0..self.links.len() {
            let link = &mut self.links[index];
            let late = match link.state {
                State::Closed { retry_at_ns } => {
                    // The backoff is over: the client opens the connection again in this step if it
                    // still needs it.
                    link.wanted &= retry_at_ns > now_ns;
                    false
                }
                State::Dialing { since_ns } => now_ns >= since_ns + SETUP_TIMEOUT_NS,
                State::Ready if link.must_log_in_again(now_ns) => {
                    link.state = State::Dialing { since_ns: now_ns };
                    self.log_in(now_ns, index, effects);
                    false
                }
                State::Ready => link.pending.iter().any(|pending| now_ns >= pending.due_ns),
            };
            if late {
                self.close(index, now_ns, FailureReason::TimedOut, effects, out);
            }
        }
    }

    fn close(
        &mut self,
        index: usize,
        now_ns: u64,
        reason: FailureReason,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<Q>>,
    ) {
        effects.push(ClientEffect::Close { conn: self.links[index].conn });
        self.down(index, now_ns, reason, out);
    }

    fn down(
        &mut self,
        index: usize,
        now_ns: u64,
        reason: FailureReason,
        out: &mut Vec<ConnectionEvent<Q>>,
    ) {
        let Connections { links, random, .. } = self;
        let link = &mut links[index];
        let backoff_ms = (BACKOFF_MS << link.failures.min(4)).min(BACKOFF_MS_MAX);
        link.failures += 1;
        link.state = State::Closed { retry_at_ns: now_ns + jittered_ns(random, backoff_ms) };
        link.wanted = false;
        let peer = link.peer;
        let lost = link.pending.drain(..).filter_map(|pending| pending.request);
        out.extend(lost.map(|request| ConnectionEvent::RequestFailed { peer, request, reason }));
        out.push(ConnectionEvent::Disconnected { peer });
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
        self.report_protocol_error(protocol_error);
        if let Some(index) = self.links.iter().position(|link| link.peer == peer)
            && !matches!(self.links[index].state, State::Closed { .. })
        {
            self.close(index, now_ns, FailureReason::Closed, effects, out);
        }
    }

    pub fn report_protocol_error(&mut self, protocol_error: String) {
        if self.protocol_errors.len() < PROTOCOL_ERRORS_MAX {
            self.protocol_errors.push(protocol_error);
        }
    }

    pub fn close_all(&mut self, effects: &mut Vec<ClientEffect>) {
        self.forget(|_| true, effects);
    }

    /// Closes a connection without requests. The next one needs no backoff.
    pub fn hang_up(&mut self, peer: Peer, effects: &mut Vec<ClientEffect>) {
        self.forget(|other| other == peer, effects);
    }

    fn forget(&mut self, which: impl Fn(Peer) -> bool, effects: &mut Vec<ClientEffect>) {
        for link in self.links.extract_if(.., |link| which(link.peer)) {
            if !matches!(link.state, State::Closed { .. }) {
                effects.push(ClientEffect::Close { conn: link.conn });
            }
        }
    }

    pub fn deadline(&self) -> Option<u64> {
        let due_ns = |link: &Link<Q>| match link.state {
            State::Closed { retry_at_ns } => link.wanted.then_some(retry_at_ns),
            State::Dialing { since_ns } => Some(since_ns + SETUP_TIMEOUT_NS),
            State::Ready => link.pending.iter().map(|pending| pending.due_ns).min(),
        };
        self.links.iter().map(due_ns).fold(None, sooner)
    }
}

impl<Q> Link<Q> {
    fn must_log_in_again(&self, now_ns: u64) -> bool {
        self.session_ns > 0
            && self.pending.is_empty()
            && now_ns >= self.ready_since_ns + self.session_ns * 3 / 4
    }

    /// Returns the error code of the response.
    fn on_setup_response(
        &mut self,
        api_key: i16,
        version: i16,
        mut body: Bytes,
    ) -> Result<i16, FrameError> {
        Ok(match api_key {
            key::API_VERSIONS => {
                let response: ApiVersionsResponse = decode(&mut body, version)?;
                let versions = response.api_keys.iter();
                self.versions =
                    versions.map(|api| (api.api_key, api.min_version, api.max_version)).collect();
                response.error_code
            }
            key::SASL_HANDSHAKE => decode::<SaslHandshakeResponse>(&mut body, version)?.error_code,
            _ => {
                let response: SaslAuthenticateResponse = decode(&mut body, version)?;
                self.session_ns = u64::try_from(response.session_lifetime_ms).unwrap_or(0) * MS;
                response.error_code
            }
        })
    }

    fn send<B: Encodable>(
        &mut self,
        api_key: i16,
        version: i16,
        body: &B,
        client_id: &str,
        effects: &mut Vec<ClientEffect>,
    ) -> i32 {
        let correlation_id = self.correlation_id;
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let frame = wire::frame::encode_request(api_key, version, correlation_id, client_id, body)
            .expect("the version was negotiated");
        effects.push(ClientEffect::Send { conn: self.conn, parts: vec![frame] });
        correlation_id
    }
}

/// Decodes a response body.
pub(crate) fn read<T: Guarded>(peer: Peer, version: i16, mut body: Bytes) -> Result<T, String> {
    decode(&mut body, version).map_err(|error| {
        format!("broker {} sent a malformed response (version {version}): {error}", peer.broker)
    })
}

//! One node: the metadata quorum member, the controller and the broker of one process, behind one
//! [`Step`] implementation.
//!
//! The components meet only here. The node carries out their responses, calls, storage operations
//! and log lines before a step ends. Requests of one connection are processed concurrently and get
//! their responses in order. Components see only committed metadata.
//!
//! - Startup and shutdown: [`boot`], [`shutdown`].
//! - Connections: [`network`].
//! - Authorization and routing of requests: [`dispatch`].
//! - The quorum, the controller and the broker: [`adapters`].

mod adapters;
mod boot;
mod dispatch;
mod inspection;
mod network;
mod shutdown;
mod topic_creation;

use auth::sasl::{KeysOfListeners, Nonces};
use bytes::Bytes;
use log::io::{IoQueue, IoResult, Token};
use metadata::config::NodeConfig;
use metadata::image::MetadataImage;
use request::quota::ClientQuotas;
use request::quota::connections::ConnectionQuotas;
use request::quota::listeners::ListenerLimits;
use request::{CallTag, Channel, Context, IoOwner, Outbox, OutgoingCall, Peer, Request, Severity};
use rustc_hash::FxHashMap;
use wire::connection::{ConnId, Endpoint};
use wire::memory::MemoryCounter;
use wire::time::Now;

use crate::api::ClusterView;
use crate::loggers::Loggers;
use crate::step::{Effect, Input, Step};
use adapters::broker::Broker;
use adapters::controller::ControllerAdapter;
use adapters::raft::QuorumMember;
use boot::{Boot, Identity};
use dispatch::own_settings::CertificateChecks;
use network::authentication::RefusedClients;
use network::connections::Connections;
use network::loopback::LoopbackRequests;
use network::peers::{CompletedCall, Lost, Peers};
use shutdown::ShutdownState;

/// What the node lends to its components.
struct Shared {
    config: NodeConfig,
    io: IoQueue,
    outbox: Outbox,
    now: Now,
    quotas: ClientQuotas,
}

impl Shared {
    fn context(&mut self) -> Context<'_> {
        Context {
            now: self.now,
            io: &mut self.io,
            outbox: &mut self.outbox,
            config: &self.config,
            quotas: &mut self.quotas,
        }
    }

    fn now_ms(&self) -> u64 {
        self.now.mono_ms()
    }

    fn log_line(&mut self, severity: Severity, message: String) {
        self.outbox.log_lines.push((severity, message));
    }
}

/// One node of a cluster; see the module's documentation.
pub struct Node {
    shared: Shared,
    seed: u64,
    boot: Boot,
    identity: Option<Identity>,
    image: MetadataImage,
    connections: Connections,
    refused_clients: RefusedClients,
    nonces: Nonces,
    token_keys: KeysOfListeners,
    certificate_checks: CertificateChecks,
    connection_quotas: ConnectionQuotas,
    listener_limits: ListenerLimits,
    peers: Peers,
    loopback: LoopbackRequests,
    io_owners: FxHashMap<Token, IoOwner>,
    quorum: Option<QuorumMember>,
    controller: Option<ControllerAdapter>,
    broker: Option<Broker>,
    /// Frames received before the component that handles them has started.
    deferred_frames: Vec<(ConnId, Bytes)>,
    shutdown: ShutdownState,
    loggers: Loggers,
    effects: Vec<Effect>,
    completed_calls: Vec<CompletedCall>,
    /// Whether acknowledged writes are recorded for an inspection; used by the simulation.
    records_acknowledgements: bool,
}

impl Node {
    /// A node that does nothing before [`Input::Start`]. `seed` determines every random choice.
    pub fn new(config: NodeConfig, seed: u64) -> Node {
        let now = Now { mono_ns: 0, wall_ms: 0 };
        let peers = Peers::new(&config, seed);
        let connection_quotas = ConnectionQuotas::new(&config);
        let listener_limits = ListenerLimits::new(&config);
        let quotas = ClientQuotas::new(&config);
        let (io, outbox) = (IoQueue::default(), Outbox::default());
        Node {
            shared: Shared { config, io, outbox, now, quotas },
            seed,
            boot: Boot::default(),
            identity: None,
            image: MetadataImage::empty(),
            connections: Connections::default(),
            refused_clients: RefusedClients::default(),
            nonces: Nonces::new(seed),
            token_keys: KeysOfListeners::default(),
            certificate_checks: CertificateChecks::default(),
            connection_quotas,
            listener_limits,
            peers,
            loopback: LoopbackRequests::default(),
            io_owners: FxHashMap::default(),
            quorum: None,
            controller: None,
            broker: None,
            deferred_frames: Vec::new(),
            shutdown: ShutdownState::Running,
            loggers: Loggers::default(),
            effects: Vec::new(),
            completed_calls: Vec::new(),
            records_acknowledgements: false,
        }
    }

    /// Counts the record batches that this node caches in `memory`.
    pub fn count_memory_in(&mut self, memory: MemoryCounter) {
        self.shared.io.memory = memory;
    }

    /// What the response to `request` is computed from.
    fn cluster_view<'a>(&'a self, request: &'a Request) -> ClusterView<'a> {
        let cluster_id = self.identity.as_ref().map_or("", |identity| identity.cluster_id.as_str());
        let config = &self.shared.config;
        let listener = config.client_listener(request.id.conn);
        let access = self.access(request);
        let loggers = &self.loggers;
        ClusterView { image: &self.image, config, cluster_id, listener, access, loggers }
    }

    fn leader(&self) -> Option<i32> {
        self.quorum.as_ref().and_then(|member| member.leader)
    }

    fn on_input(&mut self, input: Input) {
        match input {
            Input::Start => self.start(),
            Input::Opened { conn, listener, peer_host } => {
                self.on_opened(conn, listener, peer_host);
            }
            Input::Certificate { conn, certificate } => self.on_certificate(conn, &certificate),
            Input::Frame { conn, bytes } if conn.0 >= ConnId::DIALED => {
                let now_ms = self.shared.now_ms();
                self.peers.on_frame(
                    conn,
                    bytes,
                    now_ms,
                    &mut self.effects,
                    &mut self.completed_calls,
                );
            }
            Input::Frame { conn, bytes } => self.on_frame(conn, bytes),
            Input::Processed { conn, busy_ns } => self.on_processed(conn, busy_ns),
            Input::Dialed { conn } => {
                let now_ms = self.shared.now_ms();
                self.peers.on_dialed(conn, now_ms, &mut self.effects);
            }
            Input::DialFailed { conn, refused } => self.on_lost(conn, refused),
            Input::Closed { conn } if conn.0 >= ConnId::DIALED => self.on_lost(conn, false),
            Input::Closed { conn } => self.on_closed(conn),
            Input::Io { token, result } => self.on_io(token, result),
            Input::TokenKeys { listener, keys } => self.token_keys.set(listener, keys),
            Input::CertificatesChecked { check, result } => {
                self.on_certificates_checked(check, result);
            }
            Input::Tick => {}
            Input::Shutdown => self.shut_down(),
        }
    }

    fn on_io(&mut self, token: Token, result: IoResult) {
        let owner = self.io_owners.remove(&token);
        match owner.expect("every operation has an owner and completes once") {
            IoOwner::Node => self.on_boot_io(token, result),
            IoOwner::Raft => self.on_quorum_io(token, result),
            owner => {
                if let Some(broker) = &mut self.broker {
                    let ctx = &mut self.shared.context();
                    broker.replicas.on_io(ctx, &owner, token, result);
                }
            }
        }
    }

    fn on_lost(&mut self, conn: ConnId, refused: bool) {
        let now_ms = self.shared.now_ms();
        let refused = refused && self.shared.config.highwater_crash_detection;
        match self.peers.on_lost(conn, refused, now_ms, &mut self.completed_calls) {
            Lost::Closed(peer) => self.probe(peer.node),
            Lost::DialFailed { peer, refused: true } => self.on_node_down(peer.node),
            Lost::DialFailed { .. } | Lost::Unknown => {}
        }
    }

    fn on_closed(&mut self, conn: ConnId) {
        let node = self.connections.closed(conn).and_then(|inbound| inbound.peer_node);
        if let Some(node) = node {
            self.probe(node);
        }
        self.listener_limits.forget(conn);
        self.forget_client(conn);
    }

    /// Closes an inbound connection, unless it is closed.
    fn close(&mut self, conn: ConnId) {
        if self.connections.closed(conn).is_some() {
            self.effects.push(Effect::Close { conn });
            self.forget_client(conn);
        }
    }

    /// A connection is closed, by either side: nothing waits or is kept for its client any more.
    fn forget_client(&mut self, conn: ConnId) {
        if let Some(broker) = &mut self.broker {
            broker.replicas.on_connection_closed(conn);
            let ctx = &mut self.shared.context();
            broker.shares.on_connection_closed(ctx, &self.image, conn);
        }
    }

    /// A connection to or from that node closed: dials it to find out whether its process still
    /// runs.
    fn probe(&mut self, node: i32) {
        // Bootstrap servers have negative ids.
        if node < 0 || node == self.shared.config.node_id || !self.watches_peers() {
            return;
        }
        if let Some(endpoint) = self.endpoint(Peer { node, channel: Channel::Probe }) {
            let due_ms = self.shared.now_ms() + self.shared.config.broker_session_timeout_ms;
            self.peers.probe(node, endpoint, due_ms, &mut self.effects);
        }
    }

    /// The node's host refused a connection: its process is not running.
    fn on_node_down(&mut self, node: i32) {
        self.on_quorum_peer_down(node);
        self.fence_stopped_broker(node);
    }

    fn endpoint(&self, peer: Peer) -> Option<Endpoint> {
        endpoint_of(&self.shared.config, &self.image, self.quorum.as_ref(), peer)
    }

    /// Carries out the requests of the components until there are no more.
    fn process_outbox(&mut self) {
        /// Time stands still within a step, so no timeout ends a cycle of calls within the node.
        const PASSES_MAX: u32 = 1_000_000;
        for pass in 0.. {
            assert!(pass < PASSES_MAX, "the components of the node call each other endlessly");
            self.run_quorum_outputs();
            self.drive_broker();
            self.send_replies();
            self.send_calls();
            let now_ms = self.shared.now_ms();
            let (config, image, quorum) = (&self.shared.config, &self.image, self.quorum.as_ref());
            let endpoint = |peer| endpoint_of(config, image, quorum, peer);
            self.peers.drive(now_ms, endpoint, &mut self.effects, &mut self.completed_calls);
            self.loopback.expire(now_ms, &mut self.completed_calls);
            if self.completed_calls.is_empty() && !self.has_pending_work() {
                break;
            }
            for completed in std::mem::take(&mut self.completed_calls) {
                self.on_completed_call(completed);
            }
        }
        self.submit_io();
        self.shared.outbox.log_lines.extend(self.peers.take_log_lines());
        for (severity, message) in self.shared.outbox.log_lines.drain(..) {
            self.effects.push(Effect::LogLine { severity, message });
        }
        if let Some(message) = self.shared.outbox.fatal.take() {
            self.exit_with_error(message);
        }
    }

    fn has_pending_work(&self) -> bool {
        let outbox = &self.shared.outbox;
        !outbox.replies.is_empty()
            || !outbox.calls.is_empty()
            || !outbox.drops.is_empty()
            || self.quorum.as_ref().is_some_and(QuorumMember::has_outputs)
    }

    fn send_replies(&mut self) {
        for (id, answer) in std::mem::take(&mut self.shared.outbox.replies) {
            let Some(mut answer) = self.amend(id, answer) else { continue };
            if network::loopback::is_loopback(id.conn) {
                self.on_loopback_reply(id.conn, answer);
            } else {
                self.throttle(id, &mut answer);
                self.connections.answer(id, answer, &mut self.effects);
            }
        }
        for conn in std::mem::take(&mut self.shared.outbox.drops) {
            if network::loopback::is_loopback(conn) {
                self.on_loopback_drop(conn);
            } else {
                self.close(conn);
            }
        }
    }

    fn send_calls(&mut self) {
        for call in std::mem::take(&mut self.shared.outbox.calls) {
            self.send_call(call);
        }
    }

    fn send_call(&mut self, mut call: OutgoingCall) {
        if call.peer.node == Peer::ACTIVE_CONTROLLER {
            match self.leader() {
                Some(leader) => call.peer.node = leader,
                None => {
                    self.completed_calls.push(CompletedCall::failed(call.peer, call.tag));
                    return;
                }
            }
        }
        let due_ms =
            self.shared.now_ms() + call.timeout_ms.unwrap_or(self.timeout_ms(call.peer.channel));
        if call.peer.node == self.shared.config.node_id {
            self.call_loopback(call, due_ms);
        } else {
            self.peers.call(call, due_ms);
        }
    }

    /// The default timeout of calls on a connection.
    fn timeout_ms(&self, channel: Channel) -> u64 {
        let config = &self.shared.config;
        match channel {
            Channel::Raft | Channel::Election => config.controller_quorum_request_timeout_ms,
            // A heartbeat that takes longer than the session timeout cannot keep the session.
            Channel::Heartbeat | Channel::Probe => config.broker_session_timeout_ms,
            Channel::Controller | Channel::ShareStates | Channel::Transactions => {
                config.request_timeout_ms
            }
            Channel::Fetch(_) => config.replica_socket_timeout_ms,
        }
    }

    fn on_completed_call(&mut self, completed: CompletedCall) {
        let CompletedCall { peer, tag, answer } = completed;
        match tag {
            CallTag::Raft { call } => self.on_quorum_answer(peer.node, call, answer),
            CallTag::ControllerRegistration => {
                if let Some(controller) = &mut self.controller {
                    controller.registration.on_response(&mut self.shared.context(), answer);
                }
            }
            tag => self.on_broker_answer(tag, answer),
        }
    }

    fn submit_io(&mut self) {
        let owners = std::mem::take(&mut self.shared.outbox.io_owners);
        let mut claims = owners.into_iter().peekable();
        for (token, op) in self.shared.io.drain() {
            while claims.peek().is_some_and(|(_, last, _)| *last < token) {
                claims.next();
            }
            let claim = claims.peek().filter(|(first, ..)| *first <= token);
            let (_, _, owner) =
                claim.expect("every operation is claimed in the step that submits it");
            self.io_owners.insert(token, owner.clone());
            self.effects.push(Effect::Io { token, op });
        }
    }
}

/// The address for a connection to a peer: controllers from the quorum, brokers from the metadata.
fn endpoint_of(
    config: &NodeConfig,
    image: &MetadataImage,
    quorum: Option<&QuorumMember>,
    peer: Peer,
) -> Option<Endpoint> {
    let by_quorum = || quorum?.endpoint(peer.node);
    let by_metadata = || {
        let broker = image.broker(peer.node)?;
        let endpoint = broker
            .endpoint(&config.inter_broker_listener_name)
            .or_else(|| broker.endpoints.first())?;
        Some(Endpoint { host: endpoint.host.clone(), port: endpoint.port })
    };
    match peer.channel {
        Channel::Fetch(_) | Channel::ShareStates | Channel::Transactions => by_metadata(),
        Channel::Probe => by_quorum().or_else(by_metadata),
        _ => by_quorum(),
    }
}

impl Step for Node {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<Effect>) {
        if matches!(self.shutdown, ShutdownState::Stopped) {
            return;
        }
        self.shared.now = now;
        self.clear_acknowledged();
        self.on_input(input);
        self.on_deadlines();
        self.process_outbox();
        effects.append(&mut self.effects);
    }

    fn deadline(&self) -> Option<u64> {
        if matches!(self.shutdown, ShutdownState::Stopped) {
            return None;
        }
        let deadlines = [
            self.quorum.as_ref().and_then(QuorumMember::deadline_ms),
            self.controller.as_ref().and_then(ControllerAdapter::deadline_ms),
            self.broker.as_ref().and_then(Broker::deadline_ms),
            self.peers.deadline_ms(),
            self.refused_clients.deadline_ms(),
            self.loopback.deadline_ms(),
            self.shutdown_deadline_ms(),
            self.connection_quotas.deadline_ms(),
            self.listener_limits.deadline_ms(self.connections.per_listener()),
        ];
        let deadline_ms = deadlines.into_iter().flatten().min()?;
        Some(deadline_ms.saturating_mul(1_000_000))
    }

    fn measures_requests(&self) -> bool {
        self.shared.quotas.measures_time()
    }
}

impl Node {
    /// Runs everything that is due, whatever the input was.
    fn on_deadlines(&mut self) {
        self.tick_quorum();
        self.tick_controller();
        self.tick_broker();
        self.answer_refused_clients();
        self.close_refused();
        self.admit_waiting(None);
        self.close_excess();
    }
}

#[cfg(test)]
mod tests;

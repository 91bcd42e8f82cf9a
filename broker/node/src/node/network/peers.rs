//! Outbound connections, one for each peer and kind of traffic, and the calls on them.
//!
//! Every call gets exactly one result: a response, or a failure when it times out, its connection
//! closes, or the peer cannot be dialed. A timed-out call closes its connection, because responses
//! arrive in order. Failed dials are retried with exponential backoff up to a limit; calls made in
//! the meantime wait for the next attempt.

mod security;

use std::collections::{BTreeMap, VecDeque};

use auth::sasl::{Login, LoginProgress};
use bytes::{BufMut, Bytes, BytesMut};
use metadata::config::NodeConfig;
use request::{CallFailed, CallResult, CallTag, Channel, OutgoingCall, Peer, Severity};
use wire::connection::{ConnId, Endpoint};
use wire::frame;

use crate::step::Effect;
use security::PeerSecurity;

const BACKOFF_MS_MIN: u64 = 20;
const BACKOFF_MS_MAX: u64 = 200;
/// Limit on consecutive probes that a node accepts and then closes. A process that is exiting does
/// so until its listener closes; a node that always does would be probed without end. After the
/// limit, only its session decides.
const CLOSED_PROBES_MAX: u32 = 10;

/// The result of a call.
pub struct CompletedCall {
    pub peer: Peer,
    pub tag: CallTag,
    pub answer: CallResult,
}

impl CompletedCall {
    /// A call that could not be sent or has no response, which says nothing about the state of the
    /// peer.
    pub fn failed(peer: Peer, tag: CallTag) -> CompletedCall {
        CompletedCall { peer, tag, answer: Err(CallFailed { refused: false, timed_out: false }) }
    }
}

/// How an outbound connection was lost.
#[derive(Debug, PartialEq, Eq)]
pub enum Lost {
    /// The connection is not known, or the loss has no consequence.
    Unknown,
    /// An established connection or an accepted probe was closed: the peer's process may have
    /// stopped.
    Closed(Peer),
    /// The connection could not be established.
    DialFailed { peer: Peer, refused: bool },
}

struct Call {
    api_key: i16,
    version: i16,
    frame: Bytes,
    tag: CallTag,
    due_ms: u64,
}

enum State {
    /// Not connected; can be dialed from `from_ms` on.
    Down {
        from_ms: u64,
    },
    Dialing(ConnId),
    /// An accepted probe. A killed process still accepts connections while the kernel closes its
    /// other sockets; the probe is closed together with the listener.
    Accepted(ConnId),
    /// Established, and not yet authenticated, or not again.
    LoggingIn(ConnId, Box<Login>),
    Up(ConnId),
}

struct Link {
    state: State,
    /// Calls that are not sent yet.
    waiting: VecDeque<Call>,
    /// Calls that wait for a response, by correlation id.
    sent: BTreeMap<i32, Call>,
    next_correlation: i32,
    backoff_ms: u64,
    /// When the session must be renewed, because the other node ends it soon after.
    renew_at_ms: Option<u64>,
    /// The log says that the other node refuses logins.
    login_failed: bool,
    /// The timeout of the current dial, login or accepted probe.
    dial_due_ms: u64,
    /// Consecutive probes that the node accepted and then closed.
    closed_probes: u32,
}

#[derive(Default)]
pub struct Peers {
    links: BTreeMap<Peer, Link>,
    by_conn: BTreeMap<ConnId, Peer>,
    dialed: u64,
    security: PeerSecurity,
    log_lines: Vec<(Severity, String)>,
}

impl Peers {
    /// `seed` determines the nonces of logins.
    pub fn new(config: &NodeConfig, seed: u64) -> Peers {
        Peers { security: PeerSecurity::new(config, seed), ..Peers::default() }
    }

    /// Returns the log lines since the last call.
    pub fn take_log_lines(&mut self) -> Vec<(Severity, String)> {
        std::mem::take(&mut self.log_lines)
    }

    /// Queues a call to another node. The next [`Peers::drive`] sends it.
    pub fn call(&mut self, call: OutgoingCall, due_ms: u64) {
        let link = self.links.entry(call.peer).or_insert_with(Link::new);
        let OutgoingCall { api_key, version, frame, tag, .. } = call;
        link.waiting.push_back(Call { api_key, version, frame, tag, due_ms });
    }

    /// Dials peers with queued calls, sends calls on established connections, and fails calls that
    /// timed out.
    pub fn drive(
        &mut self,
        now_ms: u64,
        endpoint_of: impl Fn(Peer) -> Option<Endpoint>,
        effects: &mut Vec<Effect>,
        completed: &mut Vec<CompletedCall>,
    ) {
        let mut overdue = Vec::new();
        for (peer, link) in &mut self.links {
            if link.is_overdue(now_ms) {
                overdue.push(*peer);
                continue;
            }
            match link.state {
                State::Up(conn) if !link.must_renew(now_ms) => link.send_waiting(conn, effects),
                // Earlier calls get their responses first, and those after it wait.
                State::Up(conn) if link.sent.is_empty() && !link.waiting.is_empty() => {
                    link.log_in(conn, peer.channel, now_ms, &mut self.security, effects);
                }
                State::Down { from_ms } if now_ms >= from_ms && !link.waiting.is_empty() => {
                    let Some(to) = endpoint_of(*peer) else {
                        let failed = CallFailed { refused: false, timed_out: false };
                        link.fail_all(*peer, failed, completed);
                        continue;
                    };
                    self.dialed += 1;
                    let conn = ConnId(ConnId::DIALED + self.dialed);
                    let tls = self.security.tls(peer.channel);
                    effects.push(Effect::Dial { conn, to, tls });
                    self.by_conn.insert(conn, *peer);
                    link.state = State::Dialing(conn);
                    link.dial_due_ms = link.first_due_ms(now_ms);
                }
                _ => {}
            }
        }
        for peer in overdue {
            self.give_up(peer, now_ms, effects, completed);
        }
    }

    /// Dials the node to find out whether it accepts connections. An accepted connection is held
    /// until `due_ms`. If the node closes it earlier, that is a lost connection, and the node is
    /// probed again.
    pub fn probe(&mut self, node: i32, to: Endpoint, due_ms: u64, effects: &mut Vec<Effect>) {
        let peer = Peer { node, channel: Channel::Probe };
        let link = self.links.entry(peer).or_insert_with(Link::new);
        if !matches!(link.state, State::Down { .. }) {
            return;
        }
        self.dialed += 1;
        let conn = ConnId(ConnId::DIALED + self.dialed);
        effects.push(Effect::Dial { conn, to, tls: None });
        self.by_conn.insert(conn, peer);
        link.state = State::Dialing(conn);
        link.dial_due_ms = due_ms;
    }

    pub fn on_dialed(&mut self, conn: ConnId, now_ms: u64, effects: &mut Vec<Effect>) {
        let Some(peer) = self.by_conn.get(&conn).copied() else {
            effects.push(Effect::Close { conn });
            return;
        };
        let link = self.links.get_mut(&peer).expect("each connection has its link");
        if peer.channel == Channel::Probe {
            link.state = State::Accepted(conn);
            return;
        }
        link.log_in(conn, peer.channel, now_ms, &mut self.security, effects);
    }

    /// A connection was closed by the peer or the network, or a dial failed.
    pub fn on_lost(
        &mut self,
        conn: ConnId,
        refused: bool,
        now_ms: u64,
        completed: &mut Vec<CompletedCall>,
    ) -> Lost {
        let Some(peer) = self.by_conn.remove(&conn) else { return Lost::Unknown };
        let link = self.links.get_mut(&peer).expect("each connection has its link");
        if matches!(link.state, State::Accepted(_)) {
            link.state = State::Down { from_ms: now_ms };
            link.closed_probes += 1;
            let again = link.closed_probes <= CLOSED_PROBES_MAX;
            return if again { Lost::Closed(peer) } else { Lost::Unknown };
        }
        link.closed_probes = 0;
        let was_up = matches!(link.state, State::Up(_));
        if was_up {
            // The first dial after a loss has no backoff: a refused connection shows at once that
            // the process has stopped.
            link.state = State::Down { from_ms: now_ms };
            link.fail_sent(peer, CallFailed { refused: false, timed_out: false }, completed);
            return Lost::Closed(peer);
        }
        link.back_off(now_ms);
        link.fail_all(peer, CallFailed { refused, timed_out: false }, completed);
        Lost::DialFailed { peer, refused }
    }

    /// Handles a frame from a peer. An invalid response closes the connection.
    pub fn on_frame(
        &mut self,
        conn: ConnId,
        mut bytes: Bytes,
        now_ms: u64,
        effects: &mut Vec<Effect>,
        completed: &mut Vec<CompletedCall>,
    ) {
        let Some(peer) = self.by_conn.get(&conn).copied() else { return };
        let link = self.links.get_mut(&peer).expect("each connection has its link");
        if let State::LoggingIn(_, login) = &mut link.state {
            match login.on_frame(bytes) {
                LoginProgress::Send(frame) => {
                    effects.push(Effect::Send { conn, parts: vec![frame] });
                }
                LoginProgress::Done { lifetime_ms } => {
                    let renewed_after_ms = (lifetime_ms > 0).then_some(lifetime_ms * 4 / 5);
                    link.renew_at_ms = renewed_after_ms.map(|after_ms| now_ms + after_ms);
                    link.login_failed = false;
                    link.up(conn, effects);
                }
                LoginProgress::Failed { reason } => {
                    self.on_login_failed(peer, conn, &reason, now_ms, effects, completed);
                }
            }
            return;
        }
        let correlation_id = bytes.first_chunk::<4>().map(|first| i32::from_be_bytes(*first));
        let call = correlation_id.and_then(|id| link.sent.remove(&id));
        let Some(call) = call else {
            self.give_up(peer, now_ms, effects, completed);
            return;
        };
        match frame::read_response_head(&mut bytes, call.api_key, call.version) {
            Ok(_) => {
                let answer = Ok((call.version, bytes));
                completed.push(CompletedCall { peer, tag: call.tag, answer });
            }
            Err(_) => {
                let answer = Err(CallFailed { refused: false, timed_out: false });
                completed.push(CompletedCall { peer, tag: call.tag, answer });
                self.give_up(peer, now_ms, effects, completed);
            }
        }
    }

    /// The other node refuses this node. Tries again after the backoff: its settings, or the
    /// credentials in the metadata, can change.
    fn on_login_failed(
        &mut self,
        peer: Peer,
        conn: ConnId,
        reason: &str,
        now_ms: u64,
        effects: &mut Vec<Effect>,
        completed: &mut Vec<CompletedCall>,
    ) {
        effects.push(Effect::Close { conn });
        self.by_conn.remove(&conn);
        let link = self.links.get_mut(&peer).expect("each connection has its link");
        if !link.login_failed {
            link.login_failed = true;
            let line = format!(
                "node {} refuses this node: {reason}; check the username and password in \
                 sasl.jaas.config of both nodes; retrying",
                peer.node
            );
            self.log_lines.push((Severity::Error, line));
        }
        link.back_off(now_ms);
        link.fail_all(peer, CallFailed { refused: false, timed_out: false }, completed);
    }

    /// Fails all calls that were sent to a node as the active controller, because it no longer is.
    pub fn drop_controller(
        &mut self,
        node: i32,
        effects: &mut Vec<Effect>,
        completed: &mut Vec<CompletedCall>,
    ) {
        for channel in [Channel::Controller, Channel::Heartbeat] {
            let peer = Peer { node, channel };
            if self.links.contains_key(&peer) {
                self.give_up(peer, 0, effects, completed);
            }
        }
    }

    /// When [`Peers::drive`] must be called at the latest.
    pub fn deadline_ms(&self) -> Option<u64> {
        self.links.values().filter_map(Link::deadline_ms).min()
    }

    fn give_up(
        &mut self,
        peer: Peer,
        now_ms: u64,
        effects: &mut Vec<Effect>,
        completed: &mut Vec<CompletedCall>,
    ) {
        let link = self.links.get_mut(&peer).expect("a link that exists");
        link.closed_probes = 0;
        if let State::Dialing(conn)
        | State::Accepted(conn)
        | State::LoggingIn(conn, _)
        | State::Up(conn) = link.state
        {
            effects.push(Effect::Close { conn });
            self.by_conn.remove(&conn);
        }
        link.state = State::Down { from_ms: now_ms };
        link.fail_all(peer, CallFailed { refused: false, timed_out: true }, completed);
    }
}

impl Link {
    fn new() -> Link {
        Link {
            state: State::Down { from_ms: 0 },
            waiting: VecDeque::new(),
            sent: BTreeMap::new(),
            next_correlation: 0,
            backoff_ms: 0,
            renew_at_ms: None,
            login_failed: false,
            dial_due_ms: 0,
            closed_probes: 0,
        }
    }

    /// Authenticates this node if the connection needs it. Then the waiting calls are sent.
    fn log_in(
        &mut self,
        conn: ConnId,
        channel: Channel,
        now_ms: u64,
        security: &mut PeerSecurity,
        effects: &mut Vec<Effect>,
    ) {
        let Some((login, first)) = security.begin_login(channel, now_ms) else {
            self.up(conn, effects);
            return;
        };
        effects.push(Effect::Send { conn, parts: vec![first] });
        self.state = State::LoggingIn(conn, login);
        self.dial_due_ms = self.first_due_ms(now_ms);
    }

    fn up(&mut self, conn: ConnId, effects: &mut Vec<Effect>) {
        self.state = State::Up(conn);
        self.backoff_ms = 0;
        self.send_waiting(conn, effects);
    }

    fn must_renew(&self, now_ms: u64) -> bool {
        self.renew_at_ms.is_some_and(|at_ms| now_ms >= at_ms)
    }

    fn back_off(&mut self, now_ms: u64) {
        self.backoff_ms = (self.backoff_ms * 2).clamp(BACKOFF_MS_MIN, BACKOFF_MS_MAX);
        self.state = State::Down { from_ms: now_ms + self.backoff_ms };
    }

    /// When the first of the waiting calls times out.
    fn first_due_ms(&self, now_ms: u64) -> u64 {
        self.waiting.iter().map(|call| call.due_ms).min().unwrap_or(now_ms)
    }

    fn is_overdue(&self, now_ms: u64) -> bool {
        let is_pending =
            matches!(self.state, State::Dialing(_) | State::Accepted(_) | State::LoggingIn(..));
        is_pending && now_ms >= self.dial_due_ms || self.calls().any(|call| now_ms >= call.due_ms)
    }

    fn calls(&self) -> impl Iterator<Item = &Call> {
        self.waiting.iter().chain(self.sent.values())
    }

    fn deadline_ms(&self) -> Option<u64> {
        let due = self.calls().map(|call| call.due_ms).min();
        match self.state {
            State::Down { from_ms } if !self.waiting.is_empty() => {
                Some(due.map_or(from_ms, |due| due.min(from_ms)))
            }
            State::Dialing(_) | State::Accepted(_) | State::LoggingIn(..) => {
                Some(due.map_or(self.dial_due_ms, |due| due.min(self.dial_due_ms)))
            }
            _ => due,
        }
    }

    fn send_waiting(&mut self, conn: ConnId, effects: &mut Vec<Effect>) {
        while let Some(call) = self.waiting.pop_front() {
            self.next_correlation = self.next_correlation.wrapping_add(1) & i32::MAX;
            let parts = with_correlation_id(&call.frame, self.next_correlation);
            effects.push(Effect::Send { conn, parts });
            self.sent.insert(self.next_correlation, call);
        }
    }

    fn fail_sent(&mut self, peer: Peer, failed: CallFailed, completed: &mut Vec<CompletedCall>) {
        for (_, call) in std::mem::take(&mut self.sent) {
            completed.push(CompletedCall { peer, tag: call.tag, answer: Err(failed) });
        }
    }

    fn fail_all(&mut self, peer: Peer, failed: CallFailed, completed: &mut Vec<CompletedCall>) {
        self.fail_sent(peer, failed, completed);
        for call in std::mem::take(&mut self.waiting) {
            completed.push(CompletedCall { peer, tag: call.tag, answer: Err(failed) });
        }
    }
}

/// Sets the correlation id (bytes 4 to 8 of the request header) without copying the rest of the
/// request.
fn with_correlation_id(request: &Bytes, correlation_id: i32) -> Vec<Bytes> {
    assert!(request.len() >= 8, "every request has a header");
    let mut head = BytesMut::with_capacity(8);
    head.put_slice(&request[..4]);
    head.put_i32(correlation_id);
    vec![head.freeze(), request.slice(8..)]
}

#[cfg(test)]
mod tests;

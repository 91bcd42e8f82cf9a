//! The broker's listeners and connections, and the poll that watches them.
//!
//! A connection is closed if the peer does not read its responses
//! (`highwater.socket.backlog.max.bytes`) or sends a frame with an invalid length. Errors of a
//! listener report its address and what to change.

mod back_pressure;
mod bind;
mod muted;
#[cfg(test)]
mod tests;
mod waiting;

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use bytes::Bytes;
use metadata::config::NodeConfig;
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token, Waker};
use node::step::{ConnId, Endpoint, Listener, Severity};
use rustc_hash::FxHashMap;
use rustix::io::Errno;
use rustix::net::sockopt;

use crate::connection::{CloseReason, Connection};
use crate::logging::log_line;
use crate::memory::MemoryBudget;
use crate::startup::client_descriptors_end;
use crate::tls::{ListenerTls, NodeTls, TlsStream};

use back_pressure::HeldBack;
use bind::{bind, bind_failed};
use muted::Muted;

pub const WAKER: Token = Token(usize::MAX - 1);
pub const SIGNALS: Token = Token(usize::MAX - 2);
/// The token of the first listener. No connection has a token that is as large.
const FIRST_LISTENER: usize = usize::MAX - 1_000;

/// Bytes read from one connection before the next one is read.
const READ_BUDGET_BYTES: usize = 1 << 20;
/// Delay before accepting connections again after an error, such as too many open files.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);
/// Linux sends no reset for a handshake that is in progress when the listener closes. A probe sends
/// no data, so only a keepalive shows that its peer has crashed. No shorter time can be set.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(1);

pub struct Network {
    pub poll: Poll,
    pub waker: Arc<Waker>,
    /// In the order of the property `listeners`.
    listeners: Vec<BoundListener>,
    connections: FxHashMap<u64, Connection>,
    pub(crate) tls: NodeTls,
    /// The TLS of connections whose host is being resolved.
    unresolved_tls: FxHashMap<u64, TlsStream>,
    accepted: u64,
    /// Connections with newly queued frames.
    dirty: Vec<ConnId>,
    /// Connections with more bytes to read.
    unread: Vec<ConnId>,
    memory: MemoryBudget,
    held_back: HeldBack,
    muted: Muted,
    scratch: Vec<u8>,
    frame_bytes_max: i32,
    backlog_bytes_max: u64,
    idle_max: Option<Duration>,
    accept_again: Option<Instant>,
    /// The last attempt to accept a connection failed, and the log says so.
    cannot_accept: bool,
    client_descriptors_end: RawFd,
}

struct BoundListener {
    name: String,
    kind: Listener,
    /// The index among the listeners of its kind.
    index: u8,
    /// The longest message of a client that has not logged in. `None`: clients do not have to.
    login_bytes_max: Option<i32>,
    socket: TcpListener,
    /// The number of its connections that exceed a limit.
    waiting: usize,
}

/// A network event for the node.
pub enum NetworkEvent {
    Opened {
        conn: ConnId,
        listener: Listener,
        peer_host: String,
    },
    /// A client's, before its first frames.
    Certificate {
        conn: ConnId,
        certificate: Bytes,
    },
    Dialed {
        conn: ConnId,
    },
    DialFailed {
        conn: ConnId,
        refused: bool,
    },
    Frames {
        conn: ConnId,
        frames: Vec<Bytes>,
    },
    Closed {
        conn: ConnId,
    },
}

impl Network {
    pub fn bind(config: &NodeConfig) -> anyhow::Result<Network> {
        let poll = Poll::new().context("cannot create an epoll instance; too many open files?")?;
        let waker = Waker::new(poll.registry(), WAKER).context("cannot create a waker")?;
        let mut listeners: Vec<BoundListener> = Vec::new();
        for address in &config.listeners {
            let mut socket = bind(&address.host, address.port)
                .map_err(|error| bind_failed(&address.name, &address.host, address.port, &error))?;
            let token = Token(FIRST_LISTENER + listeners.len());
            poll.registry().register(&mut socket, token, Interest::READABLE)?;
            log_line(
                Severity::Info,
                &format!("listening on {}://{}:{}", address.name, address.host, address.port),
            );
            let kind = config.listener_kind(&address.name);
            let index = listeners.iter().filter(|other| other.kind == kind).count();
            let index = u8::try_from(index).context("more than 256 listeners; remove some")?;
            let name = address.name.clone();
            let sasl = config.security.get(&name).and_then(|security| security.sasl.as_ref());
            let login_bytes_max = sasl.map(|sasl| {
                let bytes_max = i32::try_from(sasl.message_bytes_max).unwrap_or(i32::MAX);
                bytes_max.min(config.socket_request_max_bytes)
            });
            listeners.push(BoundListener {
                name,
                kind,
                index,
                login_bytes_max,
                socket,
                waiting: 0,
            });
        }
        let idle_ms = u64::try_from(config.connections_max_idle_ms).ok().filter(|ms| *ms > 0);
        Ok(Network {
            poll,
            waker: Arc::new(waker),
            listeners,
            connections: FxHashMap::default(),
            tls: NodeTls::new(config)?,
            unresolved_tls: FxHashMap::default(),
            accepted: 0,
            dirty: Vec::new(),
            unread: Vec::new(),
            memory: MemoryBudget::new(config),
            held_back: HeldBack::default(),
            muted: Muted::default(),
            scratch: vec![0; 64 << 10],
            frame_bytes_max: config.socket_request_max_bytes,
            backlog_bytes_max: config.highwater_socket_backlog_max_bytes.unsigned_abs(),
            idle_max: idle_ms.map(Duration::from_millis),
            accept_again: None,
            cannot_accept: false,
            client_descriptors_end: client_descriptors_end(),
        })
    }

    pub(crate) fn memory(&self) -> &MemoryBudget {
        &self.memory
    }

    /// The bound address of the first listener of that kind. With port 0 the kernel chooses the
    /// port.
    pub fn local_address(&self, kind: Listener) -> Option<SocketAddr> {
        let listener = self.listeners.iter().find(|listener| listener.kind == kind)?;
        listener.socket.local_addr().ok()
    }

    /// The bound ports of all listeners, in the order of the property `listeners`.
    pub fn ports(&self) -> io::Result<Vec<u16>> {
        let port = |listener: &BoundListener| Ok(listener.socket.local_addr()?.port());
        self.listeners.iter().map(port).collect()
    }

    /// New connections use this TLS from now on.
    pub(crate) fn replace_tls(&mut self, listener: String, tls: ListenerTls) {
        if self.tls.of(&listener).is_none_or(|current| !current.has_same_certificate(&tls)) {
            let line = format!("listener {listener}: new connections use the renewed certificate");
            log_line(Severity::Info, &line);
        }
        self.tls.replace(listener, tls);
    }

    /// Waits for network events, at most for `timeout`.
    pub fn wait(&mut self, events: &mut Events, timeout: Option<Duration>) -> io::Result<()> {
        let stall_check = self.held_back.deadline();
        let memory_freed = !self.held_back.is_empty() && !self.memory.is_used_up();
        let until = |at: Instant| at.saturating_duration_since(Instant::now());
        let bounds = [
            timeout,
            (!self.unread.is_empty() || memory_freed).then_some(Duration::ZERO),
            self.accept_again.map(until),
            stall_check.map(until),
            self.muted.deadline().map(until),
        ];
        let timeout = bounds.into_iter().flatten().min();
        match self.poll.poll(events, timeout) {
            Err(error) if error.kind() != ErrorKind::Interrupted => Err(error),
            _ => Ok(()),
        }
    }

    /// Handles an event of the poll. [`Network::read_ready`] reads the frames.
    pub fn on_event(
        &mut self,
        event: &mio::event::Event,
        now: Instant,
        out: &mut Vec<NetworkEvent>,
    ) {
        if let Some(index) = event.token().0.checked_sub(FIRST_LISTENER) {
            self.accept(index, now, out);
            return;
        }
        let conn = ConnId(event.token().0 as u64);
        let Some(connection) = self.connections.get_mut(&conn.0) else { return };
        if connection.dialing {
            self.finish_dial(conn, out);
        }
        let Some(connection) = self.connections.get_mut(&conn.0) else { return };
        if event.is_writable() && !connection.dialing {
            connection.set_writable();
            self.dirty.push(conn);
        }
        let ended = event.is_read_closed() || event.is_error();
        connection.ended |= ended;
        // A failed connection is read even if its next request waits for memory: the read reports
        // the failure.
        let is_waiting = connection.readable && !(connection.held_back && event.is_error());
        if (event.is_readable() || ended) && !is_waiting && !connection.dialing {
            connection.readable = true;
            self.unread.push(conn);
        }
    }

    /// Reads all readable connections, each up to its budget, and those that waited for memory
    /// first.
    pub fn read_ready(&mut self, now: Instant, out: &mut Vec<NetworkEvent>) {
        self.unmute_due(now);
        let unread = std::mem::take(&mut self.unread);
        self.read_held_back(now, out);
        for conn in unread {
            self.read_connection(conn, now, out);
        }
    }

    fn read_connection(&mut self, conn: ConnId, now: Instant, out: &mut Vec<NetworkEvent>) {
        let Some(connection) = self.connections.get_mut(&conn.0) else { return };
        if connection.muted_until.is_some() || connection.is_waiting {
            return;
        }
        let mut frames = Vec::new();
        let (frame_bytes_max, property) = match connection.login_bytes_max {
            Some(bytes_max) => (bytes_max, "sasl.server.max.receive.size, before a login"),
            None => (self.frame_bytes_max, "socket.request.max.bytes"),
        };
        let end = connection
            .read(&mut self.scratch, frame_bytes_max, READ_BUDGET_BYTES, &mut frames)
            .err();
        connection.last_active = now;
        let closing = connection.closing;
        match connection.take_handshake() {
            Some(_) if !connection.inbound => out.push(NetworkEvent::Dialed { conn }),
            Some(Some(certificate)) => out.push(NetworkEvent::Certificate { conn, certificate }),
            _ => {}
        }
        if !frames.is_empty() && !closing {
            out.push(NetworkEvent::Frames { conn, frames });
        }
        let Some(end) = end else {
            if connection.held_back {
                self.held_back.push(conn, now);
            } else if connection.readable {
                self.unread.push(conn);
            }
            return;
        };
        let why = match end {
            CloseReason::Disconnected => None,
            CloseReason::InvalidLength(length) => Some(format!(
                "invalid request size {length}; the maximum is {frame_bytes_max} ({property})"
            )),
            CloseReason::Tls(error) => Some(format!("TLS failed: {error}")),
        };
        if let Some(why) = why {
            let way = if connection.inbound { "from" } else { "to" };
            let line = format!("closing the connection {way} {}: {why}", connection.peer);
            log_line(Severity::Warn, &line);
        }
        self.remove(conn);
        if !closing {
            out.push(NetworkEvent::Closed { conn });
        }
    }

    /// The client may send long requests from now on.
    pub(crate) fn on_authenticated(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn.0) {
            connection.login_bytes_max = None;
        }
    }

    /// The fetches of this client are not those of a follower.
    pub(crate) fn on_client_with_id_of_node(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn.0) {
            connection.is_client = true;
        }
    }

    pub fn send(&mut self, conn: ConnId, parts: Vec<Bytes>, out: &mut Vec<NetworkEvent>) {
        let Some(connection) = self.connections.get_mut(&conn.0) else { return };
        if connection.closing {
            return;
        }
        if connection.queue(parts) > self.backlog_bytes_max {
            log_line(
                Severity::Warn,
                &format!(
                    "closing the connection to {}: it has more than {} unread bytes \
                     (highwater.socket.backlog.max.bytes)",
                    connection.peer, self.backlog_bytes_max
                ),
            );
            self.remove(conn);
            out.push(NetworkEvent::Closed { conn });
            return;
        }
        self.dirty.push(conn);
    }

    /// Sends the queued frames as far as the sockets accept them.
    pub fn flush(&mut self, out: &mut Vec<NetworkEvent>) {
        for conn in std::mem::take(&mut self.dirty) {
            let Some(connection) = self.connections.get_mut(&conn.0) else { continue };
            if connection.dialing {
                continue;
            }
            let failed = connection.flush().is_err();
            if failed || (connection.closing && !connection.has_unsent()) {
                let report = !connection.closing;
                self.remove(conn);
                if report {
                    out.push(NetworkEvent::Closed { conn });
                }
            }
        }
    }

    /// Closes a connection after its queued frames are sent.
    pub fn close(&mut self, conn: ConnId) {
        let Some(connection) = self.connections.get_mut(&conn.0) else { return };
        if connection.dialing || !connection.has_unsent() {
            self.remove(conn);
        } else {
            connection.closing = true;
            self.dirty.push(conn);
        }
    }

    /// Opens a connection. Returns the endpoint if its host must be resolved first; then call
    /// [`Network::connect`].
    pub fn dial(
        &mut self,
        conn: ConnId,
        to: Endpoint,
        tls: Option<Listener>,
        now: Instant,
        out: &mut Vec<NetworkEvent>,
    ) -> Option<Endpoint> {
        match tls.map(|kind| self.tls.connect(kind, &to)).transpose() {
            Ok(tls) => self.unresolved_tls.extend(tls.map(|tls| (conn.0, tls))),
            Err(error) => {
                let line = format!("cannot use TLS to {}:{}: {error}", to.host, to.port);
                log_line(Severity::Warn, &line);
                out.push(NetworkEvent::DialFailed { conn, refused: false });
                return None;
            }
        }
        match to.host.parse::<IpAddr>() {
            Ok(address) => self.connect(conn, SocketAddr::new(address, to.port), now, out),
            Err(_) => return Some(to),
        }
        None
    }

    /// The host of a connection cannot be resolved.
    pub(crate) fn cannot_resolve(&mut self, conn: ConnId, out: &mut Vec<NetworkEvent>) {
        self.unresolved_tls.remove(&conn.0);
        out.push(NetworkEvent::DialFailed { conn, refused: false });
    }

    pub fn connect(
        &mut self,
        conn: ConnId,
        to: SocketAddr,
        now: Instant,
        out: &mut Vec<NetworkEvent>,
    ) {
        let tls = self.unresolved_tls.remove(&conn.0);
        let connected = TcpStream::connect(to).and_then(|mut stream| {
            let interest = Interest::READABLE | Interest::WRITABLE;
            self.poll.registry().register(&mut stream, Token(conn.0 as usize), interest)?;
            Ok(stream)
        });
        match connected {
            Ok(stream) => {
                // Responses of other nodes are always read.
                let peer = to.to_string();
                let connection =
                    Connection::new(stream, tls, false, false, peer, &self.memory, now);
                self.connections.insert(conn.0, connection);
            }
            Err(error) => {
                out.push(NetworkEvent::DialFailed {
                    conn,
                    refused: error.kind() == ErrorKind::ConnectionRefused,
                });
            }
        }
    }

    /// Accepts connections again after an error, or when none waits any more.
    pub fn retry_accept(&mut self, now: Instant, out: &mut Vec<NetworkEvent>) {
        if self.accept_again.is_some_and(|at| now >= at) {
            self.accept_again = None;
            for index in 0..self.listeners.len() {
                self.accept(index, now, out);
            }
        }
    }

    /// Closes inbound connections that have been idle for longer than `connections.max.idle.ms`.
    pub fn close_idle(&mut self, now: Instant, out: &mut Vec<NetworkEvent>) {
        let Some(idle_max) = self.idle_max else { return };
        let idle: Vec<u64> = self
            .connections
            .iter()
            .filter(|(_, c)| c.inbound && !c.held_back)
            .filter(|(_, c)| now.saturating_duration_since(c.last_active) > idle_max)
            .map(|(conn, _)| *conn)
            .collect();
        for conn in idle {
            self.remove(ConnId(conn));
            out.push(NetworkEvent::Closed { conn: ConnId(conn) });
        }
    }

    fn accept(&mut self, index: usize, now: Instant, out: &mut Vec<NetworkEvent>) {
        loop {
            let Some(listener) = self.listeners.get(index).filter(|listener| listener.waiting == 0)
            else {
                return;
            };
            let accepted = listener.socket.accept().and_then(|(stream, peer)| {
                // The kernel gives a connection the lowest free descriptor.
                let is_reserved = listener.kind == Listener::Broker
                    && stream.as_raw_fd() >= self.client_descriptors_end;
                if is_reserved { Err(Errno::MFILE.into()) } else { Ok((stream, peer)) }
            });
            let (mut stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) if error.kind() == ErrorKind::ConnectionAborted => continue,
                Err(error) => {
                    if !std::mem::replace(&mut self.cannot_accept, true) {
                        log_line(
                            Severity::Error,
                            &format!(
                                "cannot accept connections: {error}; if too many files are open, \
                                 raise the limit (ulimit -n)"
                            ),
                        );
                    }
                    self.accept_again = Some(now + ACCEPT_RETRY);
                    return;
                }
            };
            self.cannot_accept = false;
            let tls = self.tls.accept(&listener.name);
            let login_bytes_max = listener.login_bytes_max;
            let (listener, index) = (listener.kind, listener.index);
            self.accepted += 1;
            let conn = ConnId::at_listener(index, self.accepted);
            let _ = stream.set_nodelay(true);
            let interest = Interest::READABLE | Interest::WRITABLE;
            let id = Token(conn.0 as usize);
            if self.poll.registry().register(&mut stream, id, interest).is_err() {
                continue;
            }
            let waits = listener == Listener::Broker;
            let address = peer.to_string();
            let mut connection =
                Connection::new(stream, tls, true, waits, address, &self.memory, now);
            connection.login_bytes_max = login_bytes_max;
            self.connections.insert(conn.0, connection);
            let peer_host = peer.ip().to_canonical().to_string();
            out.push(NetworkEvent::Opened { conn, listener, peer_host });
        }
    }

    fn finish_dial(&mut self, conn: ConnId, out: &mut Vec<NetworkEvent>) {
        let Some(connection) = self.connections.get_mut(&conn.0) else { return };
        let failed = match connection.stream.take_error() {
            Ok(None) => match connection.stream.peer_addr() {
                Ok(_) => None,
                // The connection is still being established.
                Err(error) if error.kind() == ErrorKind::NotConnected => return,
                Err(error) => Some(error),
            },
            Ok(Some(error)) | Err(error) => Some(error),
        };
        match failed {
            None => {
                connection.dialing = false;
                let _ = connection.stream.set_nodelay(true);
                let _ = sockopt::set_tcp_keepidle(&connection.stream, KEEPALIVE_IDLE);
                let _ = sockopt::set_socket_keepalive(&connection.stream, true);
                // With TLS, when the handshake is complete.
                if !connection.has_tls() {
                    out.push(NetworkEvent::Dialed { conn });
                }
            }
            // Only an established connection is reset. The node probes the peer again after a
            // closed connection, but not after a failed dial.
            Some(error) if error.kind() == ErrorKind::ConnectionReset && !connection.has_tls() => {
                self.remove(conn);
                out.extend([NetworkEvent::Dialed { conn }, NetworkEvent::Closed { conn }]);
            }
            Some(error) => {
                self.remove(conn);
                out.push(NetworkEvent::DialFailed {
                    conn,
                    refused: error.kind() == ErrorKind::ConnectionRefused,
                });
            }
        }
    }

    fn remove(&mut self, conn: ConnId) {
        self.admit(conn);
        if let Some(mut connection) = self.connections.remove(&conn.0) {
            connection.say_end();
            // Closing the socket would remove it from the poll anyway.
            let _ = self.poll.registry().deregister(&mut connection.stream);
        }
    }
}

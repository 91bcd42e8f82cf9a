//! The thread of one route, with its listener and its connections.
//!
//! [`WorkerHandle::applied`] is set after a change of the rules has taken effect on all
//! connections. A connection with much data does not block the others.

mod listener;
pub(crate) mod shared;

use crate::connection::{Connection, Next};
use crate::route::{Route, UsedBy};
use crate::rule::active::{ActiveRule, OpenedBy, cut_by, opened_by_node};
use crate::rule::{Effect, Rule, active};
use crate::sockets::abort;
use crate::tap::Tapped;
use listener::{LISTENER, Listener};
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token, Waker};
use rustc_hash::FxHashMap;
use shared::Shared;
use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const WAKER: Token = Token(1);
/// The buffer for one read.
const SCRATCH_BYTES: usize = 256 << 10;
/// The pause after an error of `accept`, such as too many open files.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// For the other threads: wakes a worker, and reports its progress.
#[derive(Debug)]
pub struct WorkerHandle {
    pub waker: Waker,
    /// The version of the rules that applies to all its connections.
    pub applied: AtomicU64,
    /// The node is being started, and the worker does not know that yet.
    pub node_starts: AtomicBool,
    sources: Mutex<FxHashMap<u16, OpenedBy>>,
}

impl WorkerHandle {
    /// The source of each connection, by its port.
    pub fn sources(&self) -> MutexGuard<'_, FxHashMap<u16, OpenedBy>> {
        self.sources.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub struct Worker {
    poll: Poll,
    listener: Listener,
    route: Route,
    shared: Arc<Shared>,
    handle: Arc<WorkerHandle>,
    connections: FxHashMap<usize, Connection>,
    last: usize,
    rules: Vec<Arc<Rule>>,
    /// Rules that reset connections, with the time of the next reset.
    resets: Vec<(Arc<Rule>, Option<Instant>)>,
    due: BTreeSet<usize>,
    timers: FxHashMap<usize, Instant>,
    accept_at: Option<Instant>,
    scratch: Vec<u8>,
}

impl Worker {
    pub fn new(
        listener: TcpListener,
        route: Route,
        shared: Arc<Shared>,
    ) -> io::Result<(Worker, Arc<WorkerHandle>)> {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), WAKER)?;
        let listener = Listener::new(listener, poll.registry())?;
        let handle = Arc::new(WorkerHandle {
            waker,
            applied: AtomicU64::new(0),
            node_starts: AtomicBool::new(false),
            sources: Mutex::default(),
        });
        let worker = Worker {
            poll,
            listener,
            route,
            shared,
            handle: handle.clone(),
            connections: FxHashMap::default(),
            last: 0,
            rules: Vec::new(),
            resets: Vec::new(),
            due: BTreeSet::new(),
            timers: FxHashMap::default(),
            accept_at: None,
            scratch: vec![0; SCRATCH_BYTES],
        };
        Ok((worker, handle))
    }

    /// Runs until the proxy stops, and closes its connections then.
    pub fn run(mut self) {
        if self.route.network.enter().is_err() {
            // Without the network, no broker can be reached. Unlikely: the listener was created in
            // it a moment ago.
            return;
        }
        let mut events = Events::with_capacity(256);
        while !self.shared.stops() {
            let timeout = self.timeout();
            if let Err(error) = self.poll.poll(&mut events, timeout)
                && error.kind() != io::ErrorKind::Interrupted
            {
                // Nothing can be forwarded any more. The connections end, which probes report.
                return;
            }
            let now = Instant::now();
            for event in &events {
                match event.token() {
                    LISTENER => self.accept_at = Some(now),
                    WAKER => {}
                    token => self.on_event(token, event),
                }
            }
            if self.accept_at.is_some_and(|at| at <= now) {
                self.accept(now);
            }
            self.update_rules(now);
            self.update_listener(now);
            self.reset(now);
            let due = &mut self.due;
            self.timers.retain(|id, at| {
                let is_due = *at <= now;
                if is_due {
                    due.insert(*id);
                }
                !is_due
            });
            for id in std::mem::take(&mut self.due) {
                self.forward(id);
            }
        }
    }

    fn timeout(&self) -> Option<Duration> {
        if !self.due.is_empty() {
            return Some(Duration::ZERO);
        }
        let resets = self.resets.iter().filter_map(|(_, at)| *at);
        let next = self.timers.values().copied().chain(resets).chain(self.accept_at).min()?;
        Some(next.saturating_duration_since(Instant::now()))
    }

    fn on_event(&mut self, token: Token, event: &mio::event::Event) {
        let (id, side) = (token.0 / 2, token.0 % 2);
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let is_connecting = side == 1 && !connection.connected && !connection.is_refused;
        if is_connecting && (event.is_writable() || event.is_error()) {
            connection.finish_connecting();
            if connection.connected {
                self.listener.node_accepted();
            } else if connection.is_refused && !matches!(self.route.used_by, UsedBy::Only(_)) {
                self.listener.node_refused();
            }
        }
        let side = &mut connection.sides[side];
        side.readable |= event.is_readable() || event.is_read_closed() || event.is_error();
        side.is_closed |= event.is_read_closed() || event.is_error();
        side.writable |= event.is_writable() || event.is_error();
        self.due.insert(id);
    }

    fn update_listener(&mut self, now: Instant) {
        if self.handle.node_starts.swap(false, Ordering::AcqRel) {
            self.listener.node_starts();
        }
        let is_cut = self.rules.iter().any(|rule| rule.cuts(self.route.node));
        if self.listener.update(is_cut, self.poll.registry()).is_err() {
            self.accept_at = Some(now + ACCEPT_RETRY);
        }
    }

    fn accept(&mut self, now: Instant) {
        self.accept_at = None;
        loop {
            match self.listener.accept() {
                Ok(stream) => {
                    if let Err((stream, _)) = self.open(stream) {
                        abort(&stream);
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => {
                    self.accept_at = Some(now + ACCEPT_RETRY);
                    return;
                }
            }
        }
    }

    fn open(&mut self, mut stream: TcpStream) -> Result<(), (TcpStream, io::Error)> {
        let mut broker = match TcpStream::connect(self.route.upstream) {
            Ok(broker) => broker,
            Err(error) => return Err((stream, error)),
        };
        self.last += 1;
        let id = self.last;
        let both = Interest::READABLE | Interest::WRITABLE;
        let registry = self.poll.registry();
        let registered = registry
            .register(&mut stream, Token(2 * id), both)
            .and_then(|()| registry.register(&mut broker, Token(2 * id + 1), both));
        if let Err(error) = registered {
            return Err((stream, error));
        }
        let from = match self.route.used_by {
            UsedBy::Clients => OpenedBy::Client,
            UsedBy::Only(id) => OpenedBy::Broker(Some(id)),
            UsedBy::Brokers | UsedBy::Both | UsedBy::Quorum => OpenedBy::Unknown,
        };
        let mut connection =
            Connection::new(stream, broker, self.route.node, from, active::number());
        if let (UsedBy::Clients | UsedBy::Both, Some(tap)) =
            (self.route.used_by, self.shared.tap.get())
        {
            connection.tapped = Some(Tapped::new(tap.clone(), self.shared.broker_by_client_id));
        }
        self.handle.sources().insert(connection.source_port, from);
        self.connections.insert(id, connection);
        self.apply_rules(id);
        self.due.insert(id);
        Ok(())
    }

    fn end(&mut self, id: usize) {
        if let Some(connection) = self.connections.remove(&id) {
            self.handle.sources().remove(&connection.source_port);
        }
        self.timers.remove(&id);
        self.due.remove(&id);
    }

    fn forward(&mut self, id: usize) {
        let now = Instant::now();
        let Some(connection) = self.connections.get_mut(&id) else { return };
        self.timers.remove(&id);
        match connection.forward(&mut self.scratch, now) {
            Next::Wait(None) => {}
            Next::Wait(Some(at)) => {
                self.timers.insert(id, at);
            }
            Next::Closed => return self.end(id),
            Next::Continue => {
                self.due.insert(id);
            }
        }
        if connection.opened_by == OpenedBy::Unknown
            && let Some(client_id) = &connection.client_id
        {
            let broker = client_id.as_deref().and_then(self.shared.broker_by_client_id);
            connection.opened_by = match (self.route.used_by, broker) {
                (UsedBy::Both, None) | (UsedBy::Clients, _) => OpenedBy::Client,
                (_, broker) => OpenedBy::Broker(broker),
            };
            if connection.has_first_request() {
                self.handle.sources().insert(connection.source_port, connection.opened_by);
            }
            self.apply_rules(id);
        }
    }

    /// Applies the rules for a connection's link to it.
    fn apply_rules(&mut self, id: usize) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let (node, from, number) = (self.route.node, connection.opened_by, connection.number);
        connection.may_be_cut = self.rules.iter().any(|rule| rule.cuts(node));
        let mut rules: Vec<ActiveRule> = Vec::new();
        for rule in &self.rules {
            // Only the first rule of a fault applies to a link between two of its nodes. But each
            // reset has to reach its own probe, which connects after the earlier ones.
            let twice = rules.iter().any(|active| active.rule.fault == rule.fault)
                && !matches!(rule.effect, Effect::Reset { .. });
            let by_node = if rule.is_cut() {
                cut_by(rule, node, from, number)
            } else if twice {
                None
            } else {
                let is_to_controller = self.route.used_by == UsedBy::Quorum;
                let applies = |by_node: &bool| match rule.hold() {
                    Some(hold) => hold.selection.includes(is_to_controller, *by_node),
                    None => !is_to_controller || rule.fault == Rule::DISTANCE,
                };
                opened_by_node(&rule.links, node, from, &self.shared.brokers).filter(applies)
            };
            if let Some(by_node) = by_node {
                let known = connection.rules.iter().any(|old| Arc::ptr_eq(&old.rule, rule));
                rules.push(ActiveRule::new(rule.clone(), by_node, number, !known));
            }
        }
        if connection.set_rules(rules) {
            connection.abort();
            self.end(id);
        }
    }

    /// Applies changes of the rules to all connections.
    fn update_rules(&mut self, now: Instant) {
        let Some((version, rules)) =
            self.shared.rules_after(self.handle.applied.load(Ordering::Acquire))
        else {
            return;
        };
        for rule in &rules {
            let known = self.rules.iter().any(|old| Arc::ptr_eq(old, rule));
            if matches!(rule.effect, Effect::Reset { .. }) && !known {
                self.resets.push((rule.clone(), Some(now)));
            }
        }
        self.resets.retain(|(rule, _)| rules.iter().any(|current| Arc::ptr_eq(current, rule)));
        self.rules = rules;
        let ids: Vec<usize> = self.connections.keys().copied().collect();
        for id in ids {
            self.apply_rules(id);
            self.due.insert(id);
        }
        // Connections are reset before the rule is reported to be in force.
        self.reset(now);
        self.update_listener(now);
        self.handle.applied.store(version, Ordering::Release);
    }

    fn reset(&mut self, now: Instant) {
        let mut hit = BTreeSet::new();
        for (rule, at) in self.resets.iter_mut().filter(|(_, at)| at.is_some_and(|at| at <= now)) {
            for (id, connection) in &self.connections {
                if connection.rules.iter().any(|active| Arc::ptr_eq(&active.rule, rule)) {
                    rule.tally.count();
                    hit.insert(*id);
                }
            }
            *at = match rule.effect {
                Effect::Reset { every: Some(every) } => Some(now + every),
                _ => None,
            };
        }
        for id in hit {
            if let Some(connection) = self.connections.get(&id) {
                connection.abort();
            }
            self.end(id);
        }
    }
}

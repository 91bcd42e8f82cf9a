//! The network between simulated hosts: ordered byte streams with delays, cuts and resets.
//!
//! Guarantees: frames arrive in order and at most once, reassembled by the server's own code; a
//! loss takes a suffix. A host gets exactly one `Closed` for a connection, after all frames before
//! it, and none if it closed the connection itself or its process ended. Events due at the same
//! time have a fixed order. `tests/simulation/conformance_network.rs` compares this with real
//! sockets.
//!
//! TCP semantics: the kernel of a killed process sends a FIN or a reset. A host without power sends
//! nothing, and responds with resets after it is back. Data that meets a cut is retransmitted;
//! after `GIVE_UP_NS` without an acknowledgement the sender's kernel closes the connection, while
//! the peer keeps it (half-open). Not simulated: bandwidth, congestion control, flow control,
//! keepalive.

mod arrivals;
mod connection;
mod dials;
mod faults;
mod link_model;
mod links;
mod messages;
mod schedule;
mod stream;

use bytes::Bytes;
use connection::{Connection, Side, State};
use link_model::LinkModel;
use links::ImpairedLinks;
pub use messages::MessageFault;
use messages::{ActiveMessageFault, Fate};
use model::random::Random;
use node::step::{ConnId, Input, Listener};
use rustc_hash::FxHashMap;
use schedule::{Due, Schedule, TimerKind};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use stream::Item;

/// How long a kernel retransmits before it closes the connection.
pub(crate) const GIVE_UP_NS: u64 = 30_000_000_000;

/// Kafka's default of `socket.request.max.bytes`. A longer frame closes its connection.
pub(crate) const FRAME_BYTES_MAX: i32 = 104_857_600;

/// A host on the network: nodes have their node id, clients start at `Host::FIRST_CLIENT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Host(pub u16);

impl Host {
    pub(crate) const FIRST_CLIENT: u16 = 1000;
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.checked_sub(Host::FIRST_CLIENT) {
            None => write!(f, "n{}", self.0),
            Some(client) => write!(f, "c{client}"),
        }
    }
}

/// A port of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Port {
    pub host: Host,
    pub port: u16,
}

/// Counters since the start of the simulation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    pub dials: u64,
    pub dials_refused: u64,
    pub dials_timed_out: u64,
    pub frames_sent: u64,
    pub frames_delivered: u64,
    /// Frames in flight when their connection was reset or dropped.
    pub frames_lost: u64,
    /// Frames that were sent in several segments.
    pub splits: u64,
    /// Connections that were reset in both directions.
    pub resets: u64,
    pub clogs: u64,
    /// Data for a connection that the receiving host had dropped or never accepted.
    pub half_open: u64,
    /// Streams that were blocked by a cut or by a host without power.
    pub blocked: u64,
    /// Connections that a kernel closed after retransmitting for too long.
    pub given_up: u64,
    /// Messages affected by a [`MessageFault`].
    pub requests_lost: u64,
    pub responses_lost: u64,
    pub requests_late: u64,
    pub responses_late: u64,
    pub requests_held: u64,
}

pub struct Network {
    link_model: LinkModel,
    schedule: Schedule,
    connections: Vec<Option<Box<Connection>>>,
    free: Vec<usize>,
    /// By host and connection id: every end that a process holds. Never iterated, because the order
    /// would not be deterministic.
    ends: FxHashMap<(Host, ConnId), (usize, Side)>,
    listeners: BTreeMap<Port, Listener>,
    /// The number of inbound connections so far, by host.
    accepted: BTreeMap<Host, u64>,
    /// The number of cuts on each path.
    cuts: FxHashMap<(Host, Host), u32>,
    /// Link impairments by their number.
    impaired: BTreeMap<u32, ImpairedLinks>,
    /// Faults on messages by their number.
    message_faults: BTreeMap<u32, ActiveMessageFault>,
    /// The last number of an impairment or a fault on messages.
    last_impairment: u32,
    /// Hosts without power.
    down: BTreeSet<Host>,
    /// Draws what is lost of the data in flight.
    losses: Random,
    stats: Stats,
    /// The latest time passed by the caller.
    now_ns: u64,
    frames: Vec<Bytes>,
}

impl Network {
    pub fn new(settings: scenario::Network, mut random: Random) -> Network {
        let losses = Random::new(random.next(), "losses");
        Network {
            link_model: LinkModel::new(settings, &mut random),
            schedule: Schedule::default(),
            connections: Vec::new(),
            free: Vec::new(),
            ends: FxHashMap::default(),
            listeners: BTreeMap::new(),
            accepted: BTreeMap::new(),
            cuts: FxHashMap::default(),
            impaired: BTreeMap::new(),
            message_faults: BTreeMap::new(),
            last_impairment: 0,
            down: BTreeSet::new(),
            losses,
            stats: Stats::default(),
            now_ns: 0,
            frames: Vec::new(),
        }
    }

    pub(crate) fn stats(&self) -> &Stats {
        &self.stats
    }

    /// The number of frames in flight. Iterates over all connections.
    #[cfg(test)]
    pub(crate) fn frames_in_flight(&self) -> u64 {
        let connections = self.connections.iter().flatten();
        connections.flat_map(|c| &c.streams).map(|stream| stream.frames()).sum()
    }

    /// The number of connections with at least one open end.
    #[cfg(test)]
    pub(crate) fn connections(&self) -> usize {
        self.connections.len() - self.free.len()
    }

    pub fn listen(&mut self, host: Host, port: u16, listener: Listener) {
        let before = self.listeners.insert(Port { host, port }, listener);
        assert!(before.is_none(), "{host} listens on port {port} already");
    }

    pub(crate) fn unlisten_all(&mut self, host: Host) {
        self.listeners.retain(|port, _| port.host != host);
    }

    /// Sends one frame, without its length prefix. Queued until the connection is established; lost
    /// if it is closed.
    pub fn send(&mut self, now_ns: u64, from: Host, conn: ConnId, parts: Vec<Bytes>) {
        self.advance_clock(now_ns);
        let Some(&(slot, side)) = self.ends.get(&(from, conn)) else { return };
        let connection = self.connection(slot);
        match (&mut connection.dial, connection.ends[side].state) {
            (Some(dial), _) => dial.queued.push(parts),
            (None, State::Up) if !connection.streams[side].ended => {
                self.transmit(slot, side, now_ns, parts);
            }
            // The connection has ended, and the process is about to be notified.
            (None, _) => {}
        }
        self.settle();
    }

    /// Closes a connection after the frames sent before. Abandons an unfinished dial.
    pub fn close(&mut self, now_ns: u64, from: Host, conn: ConnId) {
        self.advance_clock(now_ns);
        let Some(&(slot, side)) = self.ends.get(&(from, conn)) else { return };
        if self.connection(slot).dial.is_some() {
            self.forget_dial(slot);
        } else {
            self.mark_closed(slot, side);
            if !self.connection(slot).streams[side].ended {
                self.push(slot, side, now_ns, Item::Fin);
            }
            self.release_if_over(slot);
        }
        self.settle();
    }

    /// When the next event is due.
    pub fn next_ns(&self) -> Option<u64> {
        self.schedule.next_ns()
    }

    /// Delivers everything that is due by `now_ns`, in order.
    pub fn advance(&mut self, now_ns: u64, out: &mut Vec<(Host, Input)>) {
        self.advance_clock(now_ns);
        while let Some(due) = self.schedule.pop_due(now_ns) {
            if !self.is_current(&due) {
                continue;
            }
            match due.kind {
                TimerKind::Stream(side) => self.stream_is_due(due.slot, side, due.at_ns, out),
                TimerKind::GiveUp(side) => self.maybe_give_up(due.slot, side, due.at_ns, out),
                TimerKind::Dial => self.advance_dial(due.slot, due.at_ns, out),
                TimerKind::DialTimeout => self.dial_timed_out(due.slot, out),
            }
        }
        self.settle();
    }

    // Sending.

    fn transmit(&mut self, slot: usize, side: Side, now_ns: u64, parts: Vec<Bytes>) {
        self.stats.frames_sent += 1;
        let mut late_ns = 0;
        if !self.message_faults.is_empty() {
            match self.fate_of(slot, side, &parts) {
                Fate::Late(ns) => late_ns = ns,
                Fate::Held(ns) => {
                    self.push(slot, side, now_ns + ns, Item::Frame(parts));
                    return self.close_connection(slot, now_ns);
                }
                Fate::Lost => {
                    self.stats.frames_lost += 1;
                    self.close_connection(slot, now_ns);
                    return;
                }
            }
        }
        let items = match self.link_model.split(&parts) {
            None => return self.push_data(slot, side, now_ns, late_ns, Item::Frame(parts)),
            Some(pieces) => pieces,
        };
        self.stats.splits += u64::from(items.len() > 1);
        for item in items {
            if self.connection(slot).streams[side].ended {
                self.stats.frames_lost += 1;
                return; // the connection was reset with the previous segment
            }
            self.push_data(slot, side, now_ns, late_ns, item);
        }
    }

    /// Sends a segment; it may be delayed further, or reset the connection, by chance.
    fn push_data(&mut self, slot: usize, side: Side, now_ns: u64, late_ns: u64, item: Item) {
        let clogged_ns = self.link_model.clog_ns();
        self.stats.clogs += u64::from(clogged_ns > 0);
        self.push(slot, side, now_ns + late_ns + clogged_ns, item);
        if self.link_model.resets() {
            self.reset_connection(slot, now_ns);
        }
    }

    /// Puts an item in flight, behind everything sent before.
    fn push(&mut self, slot: usize, side: Side, at_ns: u64, item: Item) {
        let (from, to) = self.path(slot, side);
        let mut at_ns = at_ns + self.link_model.delay_ns(from, to);
        if !self.impaired.is_empty() {
            let after_ns = self.connection(slot).streams[side].last_ns();
            at_ns = self.impaired_arrival_ns((from, to), at_ns, after_ns, &item);
        }
        self.connection(slot).streams[side].push(at_ns, item);
        self.schedule_stream(slot, side);
    }

    /// Schedules a stream for the arrival of its first item.
    fn schedule_stream(&mut self, slot: usize, side: Side) {
        let connection = self.connections[slot].as_mut().expect("a known connection");
        let stream = &mut connection.streams[side];
        if stream.blocked_ns.is_some() {
            return;
        }
        let first_ns = stream.first_ns();
        if first_ns != stream.scheduled.map(|(at_ns, _)| at_ns) {
            let kind = TimerKind::Stream(side);
            stream.scheduled = first_ns.map(|at| (at, self.schedule.add(at, slot, kind)));
        }
    }

    // Ending.

    fn notify_closed(&mut self, slot: usize, side: Side, out: &mut Vec<(Host, Input)>) {
        let end = &self.connection(slot).ends[side];
        out.push((end.host, Input::Closed { conn: end.conn }));
        self.mark_closed(slot, side);
    }

    /// The process at this end no longer holds the connection.
    fn mark_closed(&mut self, slot: usize, side: Side) {
        let end = &mut self.connection(slot).ends[side];
        end.state = State::Gone;
        let key = (end.host, end.conn);
        self.ends.remove(&key);
    }

    fn release_if_over(&mut self, slot: usize) {
        if self.connections[slot].as_ref().is_some_and(|connection| connection.is_closed()) {
            self.connections[slot] = None;
            self.free.push(slot);
        }
    }

    // Helpers.

    fn advance_clock(&mut self, now_ns: u64) {
        self.now_ns = self.now_ns.max(now_ns);
    }

    fn connection(&mut self, slot: usize) -> &mut Connection {
        self.connections[slot].as_mut().expect("a known connection")
    }

    /// The sender and the receiver of a stream.
    fn path(&self, slot: usize, side: Side) -> (Host, Host) {
        let ends = &self.connections[slot].as_ref().expect("a known connection").ends;
        (ends[side].host, ends[1 - side].host)
    }

    fn is_blocked(&self, from: Host, to: Host) -> bool {
        (!self.cuts.is_empty() && self.cuts.contains_key(&(from, to)))
            || (!self.down.is_empty() && self.down.contains(&to))
    }

    /// Whether a scheduled entry is still valid. Outdated entries are not removed but skipped.
    fn is_current(&self, due: &Due) -> bool {
        let connection = self.connections[due.slot].as_ref();
        connection.is_some_and(|connection| connection.is_waiting_for(due))
    }

    /// Drops outdated entries from the front of the schedule, so that `next_ns` is exact.
    fn settle(&mut self) {
        while self.schedule.peek().is_some_and(|due| !self.is_current(due)) {
            self.schedule.pop();
        }
    }
}

#[cfg(test)]
mod tests;

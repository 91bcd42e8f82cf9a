//! A connection: two ends, a stream in each direction, and the handshake before that.

use super::schedule::{Due, TimerKind};
use super::stream::Stream;
use super::{Host, Port};
use bytes::Bytes;
use node::step::ConnId;
use std::collections::VecDeque;

/// The index of an end. The stream with the same index is the one that this end sends.
pub(super) type Side = usize;
pub(super) const DIALER: Side = 0;
pub(super) const ACCEPTOR: Side = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The handshake is not complete at this end.
    Waiting,
    Up,
    /// Its kernel dropped the connection, and its process is about to be notified.
    Forgotten,
    /// Its process closed the connection, was notified of its end, or ended.
    Gone,
}

#[derive(Debug)]
pub(super) struct End {
    pub host: Host,
    pub conn: ConnId,
    pub state: State,
}

/// A handshake that is not complete at the dialer.
#[derive(Debug)]
pub(super) struct Dial {
    pub stage: Stage,
    /// Retransmissions so far.
    pub attempts: u32,
    /// Frames to be sent when the connection is established.
    pub queued: Vec<Vec<Bytes>>,
    /// The numbers of the valid schedule entries.
    pub number: u64,
    pub timeout_number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The host name is unknown.
    Unresolved,
    /// The SYN is in flight.
    SynSent,
    /// The SYN-ACK or the reset is in flight.
    SynAckSent { accepted: bool },
}

#[derive(Debug)]
pub(super) struct Connection {
    pub ends: [End; 2],
    pub streams: [Stream; 2],
    pub port: Port,
    pub dial: Option<Box<Dial>>,
    /// Correlation id and API key of the requests without a response; only while there is a fault
    /// on messages.
    pub requests: VecDeque<(i32, i16)>,
}

impl Connection {
    pub fn new(from: Host, conn: ConnId, port: Port, dial: Dial) -> Connection {
        let end = |host, conn| End { host, conn, state: State::Waiting };
        Connection {
            ends: [end(from, conn), end(port.host, ConnId(0))],
            streams: [Stream::default(), Stream::default()],
            port,
            dial: Some(Box::new(dial)),
            requests: VecDeque::new(),
        }
    }

    /// Whether no end will get another event.
    pub fn is_closed(&self) -> bool {
        match (self.ends[DIALER].state, self.ends[ACCEPTOR].state) {
            (State::Gone, State::Gone) => true,
            // The acceptor may still get the connection when the first item arrives.
            (State::Gone, State::Waiting) => self.streams[DIALER].is_empty(),
            _ => false,
        }
    }

    pub fn is_waiting_for(&self, due: &Due) -> bool {
        let dial = self.dial.as_ref();
        match due.kind {
            TimerKind::Stream(side) => {
                self.streams[side].scheduled.is_some_and(|(_, number)| number == due.number)
            }
            TimerKind::GiveUp(side) => self.streams[side].give_up == Some(due.number),
            TimerKind::Dial => dial.is_some_and(|dial| dial.number == due.number),
            TimerKind::DialTimeout => dial.is_some_and(|dial| dial.timeout_number == due.number),
        }
    }
}

//! The interface between a node and its owner (the server process or the simulation): inputs, effects, and the [`Step`] trait.
//!
//! Guarantees: a node does no IO, reads no clock and draws randomness only from its seed; the same inputs give the same effects.
//! The work of one step is bounded. Effects are ordered only as [`Effect`] says.

use bytes::Bytes;
pub use log::io::{IoOp, IoQueue, IoResult, Token};

use crate::authentication::TokenKeys;
use crate::config::security::TlsSettings;

/// The current time, supplied by the owner. Faults inject clock skew and clock jumps here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Now {
    /// Monotonic time in nanoseconds, from an arbitrary origin.
    pub mono_ns: u64,
    /// Wall-clock time in milliseconds since the Unix epoch; used for record timestamps only.
    pub wall_ms: i64,
}

impl Now {
    pub fn mono_ms(self) -> u64 {
        self.mono_ns / 1_000_000
    }
}

/// Identifies one connection. The owner numbers inbound connections from 1, and adds the listener with [`ConnId::at_listener`] if the
/// node has several of a kind; the node numbers those that it opens, from [`ConnId::DIALED`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);

impl ConnId {
    pub const DIALED: u64 = 1 << 63;
    /// From here on, ids belong to requests of the node itself, without a socket.
    pub const LOOPBACK: u64 = 1 << 62;
    const LISTENER_SHIFT: u32 = 48;

    /// The id of inbound connection `number` to the listener that is at `index` among those of its kind, counted from 0.
    pub fn at_listener(index: u8, number: u64) -> ConnId {
        assert!(number < 1 << Self::LISTENER_SHIFT, "2^48 connections take centuries");
        ConnId(u64::from(index) << Self::LISTENER_SHIFT | number)
    }

    /// The index that [`ConnId::at_listener`] got. `None`: not an inbound connection.
    pub fn listener_index(self) -> Option<usize> {
        (self.0 < Self::LOOPBACK).then_some((self.0 >> Self::LISTENER_SHIFT) as usize)
    }
}

/// The listener on which a connection was accepted. Each listener serves its own set of APIs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Listener {
    Broker,
    Controller,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    pub host: String,
    pub port: u16,
}

#[derive(Clone, Debug)]
pub enum Input {
    /// Always the first input: the node reads its data directory and starts.
    Start,
    /// A client, broker or controller connected to one of this node's listeners.
    Opened {
        conn: ConnId,
        listener: Listener,
        peer_host: String,
    },
    /// The client has proved with TLS that it owns this certificate (in DER). Arrives after `Opened`, and before the first frame.
    Certificate {
        conn: ConnId,
        certificate: Bytes,
    },
    /// A connection requested by [`Effect::Dial`] is established.
    Dialed {
        conn: ConnId,
    },
    /// An [`Effect::Dial`] failed. `refused`: the host refused the connection, so the process is not running; other errors can be
    /// network faults.
    DialFailed {
        conn: ConnId,
        refused: bool,
    },
    /// One whole frame, without its length prefix.
    Frame {
        conn: ConnId,
        bytes: Bytes,
    },
    /// The owner's thread worked for this long on the last frame of the connection. Only sent while [`Step::measures_requests`].
    Processed {
        conn: ConnId,
        busy_ns: u64,
    },
    /// The peer or the network closed the connection. Not sent for connections that the node itself closed.
    Closed {
        conn: ConnId,
    },
    Io {
        token: Token,
        result: IoResult,
    },
    /// The keys with which access tokens for a listener are signed. The owner reads them before the first frame, and at intervals.
    TokenKeys {
        listener: String,
        keys: TokenKeys,
    },
    /// The answer to [`Effect::ReadCertificates`] with this check. The error says why a listener cannot use them.
    CertificatesChecked {
        check: u64,
        result: Result<(), String>,
    },
    /// The time of [`Step::deadline`] has been reached.
    Tick,
    /// SIGTERM: starts a controlled shutdown, which ends with [`Effect::Exit`].
    Shutdown,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Debug,
    Info,
    Warn,
    Error,
}

/// An action that the owner carries out. Frames on one connection are sent in order; a close takes effect after the frames
/// before it were handed to the network; storage operations follow the ordering rules of [`log::io`].
#[derive(Clone, Debug)]
pub enum Effect {
    /// One frame, without its length prefix, as parts to be written one after the other.
    Send {
        conn: ConnId,
        parts: Vec<Bytes>,
    },
    Dial {
        conn: ConnId,
        to: Endpoint,
        /// Use TLS, with the settings for this kind of listener.
        tls: Option<Listener>,
    },
    Close {
        conn: ConnId,
    },
    /// A new connection exceeds a limit of its listener. Nothing is read from it before [`Effect::Admit`], and the listener should accept no
    /// others meanwhile.
    Hold {
        conn: ConnId,
    },
    Admit {
        conn: ConnId,
    },
    /// No more requests are read from an inbound connection for this time: its client has exceeded a quota. Frames are still sent.
    Mute {
        conn: ConnId,
        for_ms: u64,
    },
    /// The requests of an inbound connection have the client id of a node, but a client sends them: they wait for memory like those of others.
    NotANode {
        conn: ConnId,
    },
    /// The client of an inbound connection has logged in. Before that, it can only send short messages (`sasl.server.max.receive.size`).
    Authenticated {
        conn: ConnId,
    },
    Io {
        token: Token,
        op: IoOp,
    },
    /// A client has an access token with an unknown key: the owner reads the keys for this listener again.
    ReadTokenKeys {
        listener: String,
    },
    /// Read the keystores and truststores of these listeners. Without a `check`, new connections use them from now on, unless they are
    /// invalid, which the owner logs.
    ReadCertificates {
        listeners: Vec<(String, TlsSettings)>,
        check: Option<u64>,
    },
    /// A line for the node's diagnostic log.
    LogLine {
        severity: Severity,
        message: String,
    },
    /// From now on, less severe lines are not written to the log.
    LogLevel {
        severity: Severity,
    },
    /// The process exits: with 0 after a controlled shutdown, otherwise after an error that a `LogLine` describes.
    Exit {
        code: u8,
    },
}

/// A node that an owner can drive: the real broker, or a stub in a test.
pub trait Step {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<Effect>);
    /// When the node needs a `Tick` at the latest, in `mono_ns`. `None`: it waits for other inputs only.
    fn deadline(&self) -> Option<u64>;
    /// Whether the owner has to say how long it worked on each request, with [`Input::Processed`].
    fn measures_requests(&self) -> bool {
        false
    }
}

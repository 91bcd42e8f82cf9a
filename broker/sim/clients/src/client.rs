//! The interface of a model client, and the parameters that all clients have.

use crate::keyed;
use bytes::Bytes;
use model::history::{Event, LogRef, Session, TopicRef};
use model::random::Random;
use node::step::{ConnId, Endpoint, Input, Now};
use scenario::properties::User;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The library name of model clients in the history.
pub const LIBRARY: &str = "highwater model client";

/// The result of a step, to be applied in this order. Sends on one connection keep their order; a
/// close takes effect after earlier sends.
#[derive(Clone, Debug)]
pub enum ClientEffect {
    Dial {
        conn: ConnId,
        to: Endpoint,
    },
    /// One frame, without its length prefix.
    Send {
        conn: ConnId,
        parts: Vec<Bytes>,
    },
    Close {
        conn: ConnId,
    },
    /// Adds an event to the history, at the time of the step.
    Record(Event),
    /// A broker returned the records of a log below this offset, or reported it as the log end.
    Shown {
        log: LogRef,
        end_offset: i64,
    },
    /// A broker named this offset as the first with a record that is not older than the timestamp.
    FoundByTime {
        log: LogRef,
        timestamp: i64,
        offset: i64,
    },
}

pub trait Client {
    /// The first input is [`Input::Start`]. [`Input::Tick`] must come at the deadline and is
    /// allowed at any time.
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>);

    /// The latest time for the next tick, in `mono_ns`; a time in the past means now.
    fn deadline(&self) -> Option<u64>;

    /// Ends the load: the next steps complete or abandon what is open. The deadline is then now.
    fn stop_sending(&mut self);

    /// Nothing is open, and no more events will be recorded.
    fn is_done(&self) -> bool;

    /// The number of acknowledged sends (with acks=0: sends), of records read, or of completed
    /// commands.
    fn progress(&self) -> u64;

    /// Protocol violations by brokers: malformed responses, or responses to no request.
    fn protocol_errors(&self) -> &[String];
}

/// Assigns session numbers, which are unique over all clients of a run.
#[derive(Clone, Debug, Default)]
pub struct Sessions(Arc<AtomicU32>);

impl Sessions {
    pub fn open(&self) -> Session {
        Session(self.0.fetch_add(1, Ordering::Relaxed))
    }
}

/// The common parameters of all clients.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The run id in record stamps, which distinguishes the records of different runs.
    pub run: u64,
    /// `p1`, `c2`, …: the name in the history, and the client id.
    pub name: String,
    /// `None`: the cluster needs no login.
    pub user: Option<User>,
    /// The bootstrap brokers.
    pub brokers: Vec<u16>,
    pub sessions: Sessions,
    pub random: Random,
    /// The number of processes that this host has started. It makes connection ids unique over all
    /// of them.
    pub incarnation: u32,
}

/// The topic that a client uses.
#[derive(Clone, Debug)]
pub struct Target {
    pub topic: TopicRef,
    pub name: String,
    /// The partitions that are written and read, even if more are created later.
    pub partitions: u32,
    /// The topic uses CreateTime: a record's timestamp must be the one that was sent.
    pub create_time: bool,
    /// The topic has transactions: consumers read only committed ones.
    pub read_committed: bool,
    /// The topic is compacted: its records have keys.
    pub is_compacted: bool,
}

impl Target {
    /// The key of a producer's record with this number.
    pub(crate) fn key(&self, sequence: u64) -> Option<[u8; 8]> {
        self.is_compacted.then(|| keyed::key_number(sequence).to_be_bytes())
    }
}

/// The address of a broker's client listener; metadata may report another one.
pub fn broker_endpoint(broker: u16) -> Endpoint {
    Endpoint { host: format!("n{broker}"), port: 9_000 + broker }
}

/// The client library whose requests are imitated. It is drawn, so that brokers get both forms of
/// requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// librdkafka: topics by name, one batch in each request.
    Names,
    /// Java clients: topics by id, one request with all batches for a broker.
    Ids,
}

impl Dialect {
    pub(crate) fn draw(random: &mut Random) -> Dialect {
        if random.below(2) == 0 { Dialect::Names } else { Dialect::Ids }
    }
}

//! Rules: the links that they apply to, their effects, and counts of what they affected.

pub(crate) mod active;
pub(crate) mod draws;
pub(crate) mod hold;

use crate::kafka::metadata::Snapshot;
use hold::Hold;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// One end of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum End {
    /// All clients that are not brokers.
    Clients,
    /// The broker with this id.
    Node(i32),
}

/// The connections between a node and its peers, whichever side opened them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Links {
    pub node: i32,
    pub peers: BTreeSet<End>,
}

/// The direction, as seen from the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TrafficDirection {
    #[default]
    Both,
    /// To the node.
    In,
    /// From the node.
    Out,
}

/// The distribution of random delays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Distribution {
    /// Delay ± jitter.
    #[default]
    Uniform,
    /// Mean: the delay; standard deviation: the jitter; at least 0.
    Normal,
    /// At least the delay, with a long tail. The mean is the delay plus half the jitter.
    Pareto,
}

/// The connections that a cut applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CutConnections {
    All,
    /// Accepted before the rule was created.
    Established,
    New,
}

/// What a rule does to its links.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Like dropped packets: data, closes and resets in this direction wait until the rule is
    /// removed. A new connection carries nothing in either direction, and nothing at all if it is
    /// closed before that. `rejects`: the connections are reset instead.
    Cut { direction: TrafficDirection, connections: CutConnections, rejects: bool },
    /// Data arrives later, and in order. The delays of several rules add up.
    Delay {
        delay: Duration,
        jitter: Duration,
        distribution: Distribution,
        direction: TrafficDirection,
    },
    /// Limits each connection, in each direction. Of several rates the lowest applies.
    Rate { bytes_per_second: u64 },
    /// Resets established connections, once or periodically.
    Reset { every: Option<Duration> },
    /// Forwards nothing and closes nothing. When the rule is removed, the held connections are
    /// reset.
    HalfOpen,
    /// Forwards data in slices, with a pause after each.
    Slice { bytes: u64, pause: Duration },
    /// Closes a connection after this many bytes in both directions together.
    LimitBytes { bytes: u64 },
    /// Loses a share of the segments of `SEGMENT_BYTES`. Each stops
    /// its direction for the timeout, which doubles each time that the same segment is lost again.
    Loss { percent: u8, timeout: Duration },
    /// Forwards the request, drops its response and closes the connection.
    LoseResponse { api: i16, percent: u8 },
    /// Delays requests, and everything after them on the connection.
    DelayApi { api: i16, delay: Duration },
    /// Stops in the middle of each request, and reads nothing from its sender for `pause`.
    StallRequest { api: i16, pause: Duration },
    /// Responds to requests with an error instead of forwarding them.
    FailApi { api: i16, error: i16, percent: u8 },
    /// Changes Metadata responses to an earlier state.
    StaleMetadata(Arc<Snapshot>),
    /// Holds one message until the rule is removed. Rules that share the hold catch one in all.
    Hold(Arc<Hold>),
}

/// The payload of a TCP segment on an Ethernet.
pub const SEGMENT_BYTES: u64 = 1448;

/// One effect on the links of one node.
#[derive(Debug)]
pub struct Rule {
    /// On a link between two nodes of one fault, only one of its rules applies, unless they are
    /// cuts.
    pub fault: u32,
    pub links: Links,
    pub effect: Effect,
    pub seed: u64,
    pub tally: Arc<Tally>,
    /// Connections with a higher number were accepted after it was created.
    pub(crate) number: u64,
    /// It was removed: adding it later has no effect.
    pub(crate) removed: AtomicBool,
}

impl Rule {
    /// The `fault` of the rules that make the distance between the nodes. They belong to no fault,
    /// and apply to the listeners of controllers too.
    pub const DISTANCE: u32 = u32::MAX;

    /// Connections that were accepted before this call count as established for the rule.
    pub fn new(fault: u32, links: Links, effect: Effect, seed: u64) -> Rule {
        let (tally, removed) = (Arc::default(), AtomicBool::new(false));
        Rule { fault, links, effect, seed, tally, number: active::number(), removed }
    }

    /// A copy that can be added after this rule was removed, with the same counts.
    pub fn renewed(&self) -> Rule {
        let (links, effect) = (self.links.clone(), self.effect.clone());
        Rule { tally: self.tally.clone(), ..Rule::new(self.fault, links, effect, self.seed) }
    }

    pub(crate) fn is_cut(&self) -> bool {
        matches!(self.effect, Effect::Cut { .. })
    }

    pub(crate) fn hold(&self) -> Option<&Arc<Hold>> {
        if let Effect::Hold(hold) = &self.effect { Some(hold) } else { None }
    }

    /// Whether it cuts any link of this node.
    pub(crate) fn cuts(&self, node: i32) -> bool {
        self.is_cut() && (self.links.node == node || self.links.peers.contains(&End::Node(node)))
    }

    /// Whether it applies to Kafka requests or responses.
    pub fn is_on_frames(&self) -> bool {
        matches!(
            self.effect,
            Effect::LoseResponse { .. }
                | Effect::DelayApi { .. }
                | Effect::StallRequest { .. }
                | Effect::FailApi { .. }
                | Effect::StaleMetadata(_)
                | Effect::Hold(_)
        )
    }
}

/// What a rule has affected so far.
#[derive(Debug, Default)]
pub struct Tally {
    /// Connections that it has applied to.
    connections: AtomicU64,
    /// Pieces, frames or connections that it changed.
    affected: AtomicU64,
    /// Bytes forwarded under it.
    bytes: AtomicU64,
    /// The sum of its delays.
    delayed_us: AtomicU64,
}

impl Tally {
    /// The number of connections that the rule has applied to.
    pub fn connections(&self) -> u64 {
        self.connections.load(Ordering::Relaxed)
    }

    /// The number of pieces, frames or connections that the rule has changed, depending on its
    /// effect.
    pub fn affected(&self) -> u64 {
        self.affected.load(Ordering::Relaxed)
    }

    /// The bytes that were forwarded under the rule.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// The sum of all delays that the rule has added.
    pub fn delayed(&self) -> Duration {
        Duration::from_micros(self.delayed_us.load(Ordering::Relaxed))
    }

    pub(crate) fn connected(&self) {
        self.connections.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count(&self) {
        self.affected.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn forward(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn delay(&self, time: Duration) {
        self.delayed_us.fetch_add(time.as_micros() as u64, Ordering::Relaxed);
    }
}

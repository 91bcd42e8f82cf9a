//! The rules that apply to a connection, with their state for it.

use super::draws::Draws;
use super::{CutConnections, Effect, End, Links, Rule, SEGMENT_BYTES, TrafficDirection};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Who opened a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenedBy {
    /// No request has arrived yet.
    Unknown,
    Client,
    /// A broker or controller, with its id if its client id has one.
    Broker(Option<i32>),
}

/// A direction of a connection to a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    ToBroker,
    FromBroker,
}

impl Direction {
    pub const BOTH: [Direction; 2] = [Direction::ToBroker, Direction::FromBroker];
}

/// If a connection to the broker `to` belongs to these links: whether the links' node opened it.
pub fn opened_by_node(
    links: &Links,
    to: i32,
    from: OpenedBy,
    brokers: &BTreeSet<i32>,
) -> Option<bool> {
    let belongs = match from {
        OpenedBy::Unknown => return None,
        OpenedBy::Client => links.node == to && links.peers.contains(&End::Clients),
        OpenedBy::Broker(Some(id)) => {
            if id == links.node && id != to {
                return links.peers.contains(&End::Node(to)).then_some(true);
            }
            links.node == to && links.peers.contains(&End::Node(id))
        }
        // An unidentified broker belongs to the links if all other brokers do.
        OpenedBy::Broker(None) => {
            let mut others = brokers.iter().filter(|id| **id != to);
            links.node == to && others.all(|id| links.peers.contains(&End::Node(*id)))
        }
    };
    belongs.then_some(false)
}

/// Like [`opened_by_node`], for the connection with this number and a cut. A connection of an
/// unidentified node is cut if it may belong to the links.
pub fn cut_by(rule: &Rule, to: i32, from: OpenedBy, number: u64) -> Option<bool> {
    let Effect::Cut { connections, .. } = rule.effect else { return None };
    let is_new = number > rule.number;
    let is_spared = match connections {
        CutConnections::All => false,
        CutConnections::Established => is_new,
        CutConnections::New => !is_new,
    };
    match from {
        _ if is_spared => None,
        OpenedBy::Broker(None) => {
            let has_nodes = rule.links.peers.iter().any(|peer| *peer != End::Clients);
            (has_nodes && rule.cuts(to)).then_some(rule.links.node != to)
        }
        _ => opened_by_node(&rule.links, to, from, &BTreeSet::new()),
    }
}

/// A rule that applies to a connection.
#[derive(Debug)]
pub struct ActiveRule {
    pub rule: Arc<Rule>,
    /// Whether it applies, by direction.
    directions: [bool; 2],
    draws: [Draws; 2],
    /// Bytes until the next lost segment, by direction.
    until_loss: [u64; 2],
    /// Bytes forwarded under the rule, in both directions.
    pub carried: u64,
    /// Of a cut: it has stopped data of the connection.
    pub has_stopped: bool,
}

static STREAMS: AtomicU64 = AtomicU64::new(0);

impl ActiveRule {
    /// `by_node`: the rule's node opened the connection. `is_first`: the rule did not apply to it
    /// before.
    pub fn new(rule: Arc<Rule>, by_node: bool, number: u64, is_first: bool) -> ActiveRule {
        if is_first {
            rule.tally.connected();
        }
        let directions = match &rule.effect {
            // A TCP handshake needs both directions.
            Effect::Cut { .. } if number > rule.number => [true, true],
            Effect::Delay { direction, .. } | Effect::Cut { direction, .. } => {
                match (direction, by_node) {
                    (TrafficDirection::Both, _) => [true, true],
                    (TrafficDirection::In, false) | (TrafficDirection::Out, true) => [true, false],
                    (TrafficDirection::In, true) | (TrafficDirection::Out, false) => [false, true],
                }
            }
            _ => [true, true],
        };
        let mut draws = [Draws::new(rule.seed, 2 * number), Draws::new(rule.seed, 2 * number + 1)];
        let until_loss = match &rule.effect {
            Effect::Loss { percent, .. } => [0, 1].map(|at: usize| loss(&mut draws[at], *percent)),
            _ => [u64::MAX; 2],
        };
        ActiveRule { rule, directions, draws, until_loss, carried: 0, has_stopped: false }
    }

    pub fn is_on(&self, direction: Direction) -> bool {
        self.directions[direction as usize]
    }

    pub fn draws(&mut self, direction: Direction) -> &mut Draws {
        &mut self.draws[direction as usize]
    }

    pub fn until_loss(&mut self, direction: Direction) -> &mut u64 {
        &mut self.until_loss[direction as usize]
    }

    /// Draws the next lost segment.
    pub fn draw_next_loss(&mut self, direction: Direction, percent: u8) {
        let at = direction as usize;
        // The retransmitted segment arrives first.
        self.until_loss[at] = loss(&mut self.draws[at], percent).max(SEGMENT_BYTES);
    }
}

fn loss(draws: &mut Draws, percent: u8) -> u64 {
    draws.until_failure(percent).saturating_mul(SEGMENT_BYTES)
}

/// The number of a new connection, for its random streams and its age.
pub fn number() -> u64 {
    STREAMS.fetch_add(1, Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_identified_by_both_ends_whichever_of_them_opened_the_connection() {
        let brokers = BTreeSet::from([1, 2, 3]);
        let links = |node, peers: &[End]| Links { node, peers: peers.iter().copied().collect() };
        let opened = |links: &Links, to, from| opened_by_node(links, to, from, &brokers);
        let clients = links(2, &[End::Clients]);
        assert_eq!(opened(&clients, 2, OpenedBy::Client), Some(false));
        assert_eq!(opened(&clients, 1, OpenedBy::Client), None);
        assert_eq!(opened(&clients, 2, OpenedBy::Broker(Some(1))), None);
        let single = links(2, &[End::Node(1)]);
        assert_eq!(opened(&single, 2, OpenedBy::Broker(Some(1))), Some(false));
        assert_eq!(opened(&single, 1, OpenedBy::Broker(Some(2))), Some(true));
        assert_eq!(opened(&single, 1, OpenedBy::Broker(Some(3))), None);
        assert_eq!(opened(&single, 2, OpenedBy::Broker(None)), None);
        let all = links(2, &[End::Node(1), End::Node(3)]);
        assert_eq!(opened(&all, 2, OpenedBy::Broker(None)), Some(false));
        assert_eq!(opened(&all, 2, OpenedBy::Unknown), None);
        assert_eq!(opened(&all, 2, OpenedBy::Client), None);
    }
}

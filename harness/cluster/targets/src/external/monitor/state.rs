//! The state of the cluster according to the latest samples: which nodes respond, and between which
//! of them data is replicated.

use super::Setup;
use super::lag::Replication;
use super::pods::{Listed, Pods};
use admin::{Partition, QuorumState};
use std::collections::{BTreeMap, BTreeSet};

/// A broker counts as down after this time without a response. It is longer than an ordinary pause
/// of the garbage collector.
const DOWN_AFTER_MS: u64 = 3_000;
/// The same for its first response, which also needs a connection and a login.
const FIRST_RESPONSE_MS: u64 = 10_000;
/// A dedicated controller counts as down after this time. It is longer than an election, and a
/// request for the quorum's state that a stalled broker has delayed.
pub const CONTROLLER_DOWN_MS: u64 = 8_000;
/// A voter's fetch waits for so long if there are no records (`KafkaRaftClient.MAX_FETCH_WAIT_MS`).
const QUORUM_FETCH_MS: u64 = 500;
/// A fault begins only if every voter is known to have fetched within this time.
const VOTER_FRESH_MS: u64 = 1_500;

/// An offset for each partition of the run's topic.
pub type Offsets = admin::PartitionOffsets;

/// The period within which something happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    pub from_ms: u64,
    pub to_ms: u64,
}

/// The replication from one node to another, by their ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    pub follower: i32,
    pub leader: i32,
}

/// What one request has shown of the cluster.
pub enum Sample {
    /// The run's topic, according to this broker.
    Metadata {
        broker: i32,
        partitions: Vec<Partition>,
    },
    Offsets {
        broker: i32,
        log_ends: Offsets,
        watermarks: Offsets,
    },
    /// The connection was closed or refused.
    Closed {
        broker: i32,
    },
    /// A request timed out. This changes no state, but lets time pass for the rules while no broker
    /// responds.
    TimedOut,
    Quorum(QuorumState),
    Pods(Listed),
    /// The replicas of all topics that are not in sync.
    OutOfSync(BTreeSet<Link>),
    Peers {
        broker: i32,
        reach: Reach,
    },
}

/// Whether other brokers have fetched a new record from a broker.
#[derive(Debug)]
pub enum Reach {
    Fetched,
    NotFetched,
    /// The cluster refuses the test, with this error.
    Unknown(String),
}

/// The tests of whether peers reach the brokers that have had a fault.
#[derive(Debug, Default)]
pub struct Peers {
    pub untested: BTreeSet<i32>,
    /// Since when the cluster has recovered in every other respect.
    pub due_ms: Option<u64>,
    /// The error with which the cluster has refused a test.
    pub refusal: Option<String>,
}

impl Peers {
    /// The broker to test now.
    pub fn due(&self) -> Option<i32> {
        if self.due_ms.is_some() { self.untested.first().copied() } else { None }
    }

    fn apply(&mut self, span: Span, broker: i32, reach: Reach) {
        if self.due_ms.is_none_or(|due_ms| span.from_ms < due_ms) {
            return;
        }
        match reach {
            Reach::NotFetched => return,
            Reach::Fetched => {}
            Reach::Unknown(error) => self.refusal = Some(error),
        }
        self.untested.remove(&broker);
    }
}

/// The last occurrence of something that recurs.
#[derive(Clone, Copy, Debug)]
pub struct Activity {
    pub last: Span,
    /// The time since the occurrence before.
    pub period_ms: u64,
}

impl Activity {
    /// The activity after a new occurrence within `last`.
    fn after(before: Option<&Activity>, last: Span, period_min_ms: u64) -> Activity {
        let period_ms = before.map_or(0, |before| last.to_ms.saturating_sub(before.last.to_ms));
        Activity { last, period_ms: period_ms.max(period_min_ms) }
    }

    pub fn is_recent(&self, now_ms: u64) -> bool {
        now_ms < self.last.to_ms + DOWN_AFTER_MS
    }
}

/// What the samples have shown of one node.
#[derive(Debug, Default)]
pub struct Node {
    /// A broker's responses, or a dedicated controller's fetches from the quorum's leader.
    pub responses: Option<Activity>,
    /// The number of connections that were closed or refused since the last response.
    pub closed: u32,
    /// The run's topic, according to this broker.
    pub partitions: Vec<Partition>,
    pub log_ends: Offsets,
    pub watermarks: Offsets,
    /// When the offsets were requested.
    pub offsets_ms: u64,
}

impl Node {
    /// Whether it has responded to a request that was sent after this time.
    pub fn has_responded_since(&self, ms: u64) -> bool {
        self.responses.is_some_and(|responses| responses.last.from_ms > ms)
    }

    /// Whether its high watermark has reached an earlier log end offset. The log may have been
    /// truncated since.
    pub fn has_replicated(&self, partition: u32, offset: i64) -> bool {
        let offsets = self.watermarks.get(&partition).zip(self.log_ends.get(&partition));
        offsets.is_some_and(|(watermark, log_end)| *watermark >= offset.min(*log_end))
    }

    /// Whether its process has ended. A single closed connection may be the network's fault.
    pub fn has_exited(&self) -> bool {
        self.closed >= 2
    }

    pub fn is_up(&self, now_ms: u64) -> bool {
        !self.has_exited() && self.responses.is_some_and(|responses| responses.is_recent(now_ms))
    }

    /// Whether it has not responded yet, and is not late. Every broker was healthy before the
    /// monitor started.
    pub fn is_awaited(&self, now_ms: u64) -> bool {
        self.responses.is_none() && now_ms < FIRST_RESPONSE_MS
    }
}

#[derive(Debug)]
pub struct State {
    pub setup: Setup,
    pub nodes: BTreeMap<i32, Node>,
    /// Replication of the run's topic, and of the metadata log.
    pub links: BTreeMap<Link, Activity>,
    /// The last [`Sample::OutOfSync`], and when it was taken.
    pub out_of_sync: (Span, BTreeSet<Link>),
    /// The replication of each partition of the run's topic.
    pub replication: BTreeMap<u32, Replication>,
    pub peers: Peers,
    pub pods: Pods,
    /// The last description of the quorum, and when it was taken.
    quorum: (Span, QuorumState),
    /// The last sample at which no broker was up, and so none could describe the quorum.
    total_outage_ms: u64,
}

impl State {
    pub fn new(setup: Setup) -> State {
        let members = setup.topology.brokers.iter().chain(&setup.topology.controllers);
        let nodes = members.map(|member| (member.id, Node::default())).collect();
        State {
            setup,
            nodes,
            links: BTreeMap::new(),
            out_of_sync: Default::default(),
            replication: BTreeMap::new(),
            peers: Peers::default(),
            pods: Pods::default(),
            quorum: Default::default(),
            total_outage_ms: 0,
        }
    }

    pub fn name(&self, id: i32) -> &str {
        self.setup.topology.name(id).unwrap_or("an unknown node")
    }

    pub fn is_broker(&self, id: i32) -> bool {
        self.setup.topology.brokers.iter().any(|broker| broker.id == id)
    }

    /// Until when a response of the node would have been noticed. Only the quorum's leader reports
    /// on other dedicated controllers.
    pub fn observed_until(&self, id: i32, now_ms: u64) -> u64 {
        let (span, quorum) = &self.quorum;
        if self.is_broker(id) || quorum.leader == id { now_ms } else { span.from_ms }
    }

    /// Whether a node has stopped responding. Only brokers report on dedicated controllers, and one
    /// that they have never described is not silent.
    pub fn is_silent(&self, id: i32, now_ms: u64) -> bool {
        let node = &self.nodes[&id];
        let (described, quorum) = &self.quorum;
        if self.is_broker(id) {
            return !node.is_up(now_ms) && !node.is_awaited(now_ms);
        }
        if node.responses.is_none() {
            return false;
        }
        // Without a successor, no description of the quorum shows that its leader is missing.
        let has_no_leader = now_ms > described.to_ms.max(self.total_outage_ms) + CONTROLLER_DOWN_MS;
        fetch_age_ms(quorum, id) > DOWN_AFTER_MS || (quorum.leader == id && has_no_leader)
    }

    /// The newest state of each partition that a responding broker knows.
    pub fn partitions(&self, now_ms: u64) -> Vec<&Partition> {
        let viewers = self.nodes.iter().filter(|(_, node)| node.is_up(now_ms));
        let mut newest = BTreeMap::new();
        for (viewer, node) in viewers {
            for partition in &node.partitions {
                // The newest leader epoch wins, and within an epoch the leader's own view.
                let rank = (partition.leader_epoch, partition.leader == *viewer);
                if newest.get(&partition.partition).is_none_or(|(known, _)| rank > *known) {
                    newest.insert(partition.partition, (rank, partition));
                }
            }
        }
        newest.into_values().map(|(_, partition)| partition).collect()
    }

    /// Why the quorum is not known to be complete. Before Kafka 3.3, all times of fetches are -1.
    pub fn missing_voter(&self, now_ms: u64) -> Option<String> {
        if self.setup.topology.controllers.is_empty() {
            return None;
        }
        let (span, quorum) = &self.quorum;
        let age_ms = now_ms.saturating_sub(span.to_ms);
        if quorum.voters.is_empty() || age_ms > VOTER_FRESH_MS {
            return Some("the quorum's leader does not respond".into());
        }
        let is_stale =
            |id: &&i32| age_ms.saturating_add(fetch_age_ms(quorum, **id)) > VOTER_FRESH_MS;
        let id = quorum.voters.iter().find(is_stale)?;
        Some(format!("{} does not fetch from the quorum's leader", self.name(*id)))
    }

    pub fn apply(&mut self, span: Span, sample: Sample) {
        let mut brokers = self.setup.topology.brokers.iter();
        if !brokers.any(|broker| self.nodes[&broker.id].is_up(span.to_ms)) {
            self.total_outage_ms = span.to_ms;
        }
        match sample {
            Sample::Metadata { broker, partitions } => {
                let node = self.nodes.entry(broker).or_default();
                if node.partitions != partitions {
                    // It is not known under which leader and ISR the offsets have grown.
                    node.log_ends.clear();
                    node.watermarks.clear();
                    node.offsets_ms = 0;
                }
                node.responses = Some(Activity::after(node.responses.as_ref(), span, 0));
                node.partitions = partitions;
                node.closed = 0;
            }
            Sample::Closed { broker } => self.nodes.entry(broker).or_default().closed += 1,
            Sample::Offsets { broker, log_ends, watermarks } => {
                self.apply_offsets(span, broker, log_ends, watermarks);
            }
            Sample::Quorum(quorum) => self.apply_quorum(span, quorum),
            Sample::Peers { broker, reach } => self.peers.apply(span, broker, reach),
            Sample::TimedOut => {}
            Sample::Pods(listed) => self.pods.apply(span.from_ms, listed),
            Sample::OutOfSync(links) => self.out_of_sync = (span, links),
        }
    }

    fn apply_offsets(&mut self, span: Span, broker: i32, log_ends: Offsets, watermarks: Offsets) {
        let node = &self.nodes[&broker];
        let mut active = BTreeSet::new();
        for Partition { partition, leader, isr, .. } in &node.partitions {
            let has_grown = |before: &Offsets, now: &Offsets| {
                before.get(partition).zip(now.get(partition)).is_some_and(|(old, new)| new > old)
            };
            if has_grown(&node.log_ends, &log_ends) {
                active.insert(Link { follower: broker, leader: *leader });
            }
            // If a follower is cut off from this machine, only the leader's high watermark shows
            // that it fetches.
            if self.setup.has_isr && has_grown(&node.watermarks, &watermarks) {
                let is_silent =
                    |id: &&i32| self.nodes.get(id).is_some_and(|known| !known.is_up(span.to_ms));
                let silent = isr.iter().filter(is_silent);
                active.extend(silent.map(|id| Link { follower: *id, leader: broker }));
            }
        }
        let grown = Span { from_ms: node.offsets_ms, ..span };
        active.into_iter().for_each(|link| self.record_replication(link, grown, 0));
        let node = self.nodes.entry(broker).or_default();
        node.log_ends = log_ends;
        node.watermarks = watermarks;
        node.offsets_ms = span.from_ms;
        for partition in &node.partitions {
            let replication = self.replication.entry(partition.partition).or_default();
            replication.update(broker, node, partition);
        }
    }

    fn apply_quorum(&mut self, span: Span, quorum: QuorumState) {
        let (span_before, before) = std::mem::take(&mut self.quorum);
        let fetched = Span { from_ms: span_before.from_ms, to_ms: span.to_ms };
        for (id, fetch_ms) in &quorum.last_fetch_ms {
            // The times of two epochs may come from the clocks of two leaders.
            let has_fetched = quorum.epoch == before.epoch
                && before.last_fetch_ms.get(id).is_some_and(|before_ms| before_ms < fetch_ms);
            if !has_fetched {
                continue;
            }
            self.record_replication(
                Link { follower: *id, leader: quorum.leader },
                fetched,
                QUORUM_FETCH_MS,
            );
            if !self.is_broker(*id) {
                let responses = &mut self.nodes.entry(*id).or_default().responses;
                *responses = Some(Activity::after(responses.as_ref(), fetched, QUORUM_FETCH_MS));
            }
        }
        self.quorum = (span, quorum);
    }

    fn record_replication(&mut self, link: Link, span: Span, period_min_ms: u64) {
        self.links.insert(link, Activity::after(self.links.get(&link), span, period_min_ms));
    }
}

/// The time from a replica's last fetch until the quorum's leader responded, by the leader's clock.
fn fetch_age_ms(quorum: &QuorumState, id: i32) -> u64 {
    quorum.leader_time_ms().abs_diff(quorum.fetched_ms(id))
}

/// The replicas that could catch up with the partition's leader, and have not.
pub fn out_of_sync(partition: &Partition) -> impl Iterator<Item = Link> {
    let missing = partition.replicas.iter().filter(|id| !partition.isr.contains(id));
    let links = missing.map(|id| Link { follower: *id, leader: partition.leader });
    links.filter(|link| link.leader >= 0)
}

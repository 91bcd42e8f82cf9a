//! Membership in a group: join, fetch offsets, heartbeat, commit; with the classic protocol, or
//! with one in which the coordinator assigns the partitions ([`coordinated`]).
//!
//! Guarantees: partitions are read and committed under the generation that assigned them, and
//! revoked, with a final commit where possible, before the next join. All members report their
//! commits and the committed offsets that they read to [`CommittedOffsets`], which finds lost
//! commits. A member reports a late commit if one is acknowledged although a later generation had
//! begun, or another member had got the partition. Members can be static ([`static_member`]).
//! Deliberately absent: cooperative rebalancing with the classic protocol.

mod assignor;
mod committed;
mod coordinated;
mod requests;
mod responses;
mod static_member;

pub use committed::{CommittedOffsets, LostCommit, LostEpoch, Read};

use crate::client::{ClientEffect, Setup, Target};
use crate::connection::{ConnectionEvent, Peer, Purpose};
use crate::consumer_request::ConsumerRequest;
use crate::fetcher::Fetcher;
use crate::metadata::Cluster;
use crate::time::{MS, jittered_ns, sooner};
use coordinated::Assignment;
use model::random::Random;
use static_member::Instance;
use std::collections::BTreeMap;

const HEARTBEAT_NS: u64 = 500 * MS;
/// `auto.commit.interval.ms`.
const COMMIT_NS: u64 = 200 * MS;
/// How often a member reads the committed offsets of all partitions, as `consumer.committed()`
/// does.
const READ_COMMITTED_NS: u64 = 250 * MS;
const BACKOFF_MS: u64 = 100;
const LATE_COMMITS_MAX: usize = 20;

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Join,
    /// Joined. The leader has the encoded assignments of all members.
    Sync(Vec<(String, Vec<u8>)>),
    /// Assigned these partitions; fetch their committed offsets.
    Offsets(Vec<u32>),
    Stable,
    /// A rebalance has begun; commit before the next join.
    Return,
    Leave,
    Left,
}

/// A member of a group, as a TxnOffsetCommit request names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Membership {
    pub group: String,
    pub member_id: String,
    /// The generation of the group, or the epoch of the member.
    pub generation: i32,
}

pub(crate) struct Group {
    name: String,
    target: Target,
    committed_offsets: CommittedOffsets,
    random: Random,
    request_timeout_ns: u64,
    /// Both session timeout and rebalance timeout.
    session_timeout_ms: u64,
    protocol: scenario::GroupProtocol,
    assignment: Assignment,
    state: State,
    coordinator: Option<i32>,
    /// `None`: a dynamic member.
    instance: Option<Instance>,
    member_id: String,
    generation: i32,
    /// A request other than a heartbeat or commit is in flight.
    request_in_flight: bool,
    heartbeat_in_flight: bool,
    commit_in_flight: bool,
    read_in_flight: bool,
    retry_at_ns: u64,
    heartbeat_at_ns: u64,
    commit_at_ns: u64,
    read_committed_at_ns: u64,
    /// One more commit is due before the next join.
    commit_before_return: bool,
    /// Acknowledged commits of the current assignment.
    committed: BTreeMap<u32, i64>,
    /// Commits that were acknowledged for a generation that had ended.
    pub late_commits: Vec<String>,
    /// The number of assignments.
    pub assignments: u64,
    /// Its offsets are committed in transactions, not by the member itself.
    pub commits_in_transactions: bool,
    /// A transaction is open that may commit offsets of the group: the committed ones must not be
    /// fetched as positions yet.
    pub transaction_is_open: bool,
    pub wake_ns: Option<u64>,
}

impl Group {
    pub fn new(
        setup: &Setup,
        name: &str,
        target: &Target,
        committed_offsets: CommittedOffsets,
        settings: &scenario::Consumer,
    ) -> Group {
        let mut random = setup.random.clone();
        if !settings.protocol.is_classic() {
            committed_offsets.has_member_epochs(name);
        }
        Group {
            name: name.to_owned(),
            target: target.clone(),
            committed_offsets,
            random: Random::new(random.next(), "group"),
            request_timeout_ns: settings.request_timeout_ms * MS,
            session_timeout_ms: settings.session_timeout_ms,
            protocol: settings.protocol,
            assignment: Assignment::default(),
            state: State::Join,
            coordinator: None,
            instance: settings.is_static.then(|| Instance::new(&setup.name)),
            member_id: String::new(),
            generation: -1,
            request_in_flight: false,
            heartbeat_in_flight: false,
            commit_in_flight: false,
            read_in_flight: false,
            retry_at_ns: 0,
            heartbeat_at_ns: 0,
            commit_at_ns: 0,
            read_committed_at_ns: 0,
            commit_before_return: false,
            committed: BTreeMap::new(),
            late_commits: Vec::new(),
            assignments: 0,
            commits_in_transactions: false,
            transaction_is_open: false,
            wake_ns: None,
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// For each partition that producers use, whether this member reads it.
    pub fn reads(&self) -> impl Iterator<Item = (u32, bool)> {
        let reads = |partition| {
            self.state == State::Stable && self.assignment.partitions.contains(&partition)
        };
        (0..self.target.partitions).map(move |partition| (partition, reads(partition)))
    }

    pub fn has_left(&self) -> bool {
        self.state == State::Left
    }

    /// Whether an event is the result of a group request.
    pub fn handles(&self, event: &ConnectionEvent<ConsumerRequest>) -> bool {
        match event {
            ConnectionEvent::Response { request, .. }
            | ConnectionEvent::RequestFailed { request, .. } => {
                matches!(request, ConsumerRequest::Group(_))
            }
            ConnectionEvent::Disconnected { .. } => false,
        }
    }

    /// The classic protocol has no request with which a static member leaves for a restart.
    fn leave(&mut self) {
        self.request_in_flight = false;
        let is_member = self.coordinator.is_some() && !self.member_id.is_empty();
        let is_silent = self.instance.is_some() && self.protocol.is_classic();
        self.state = if is_member && !is_silent { State::Leave } else { State::Left };
    }

    fn wake_at(&mut self, at_ns: u64) {
        self.wake_ns = sooner(self.wake_ns, Some(at_ns));
    }

    fn back_off(&mut self, now_ns: u64) {
        self.retry_at_ns = now_ns + jittered_ns(&mut self.random, BACKOFF_MS);
    }

    pub fn drive(
        &mut self,
        now_ns: u64,
        stopping: bool,
        cluster: &mut Cluster<ConsumerRequest>,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.wake_ns = None;
        if stopping && !matches!(self.state, State::Leave | State::Left) {
            // Commit what was read. The client does not wait for the response.
            self.commit(now_ns, cluster, fetcher, effects);
            self.leave();
        }
        if !stopping {
            self.drive_restart(now_ns, fetcher, effects);
        }
        if self.state == State::Left {
            return;
        }
        let Some(coordinator) = self.coordinator else {
            if self.state == State::Leave {
                self.state = State::Left;
                return;
            }
            self.find_coordinator(now_ns, cluster, effects);
            return;
        };
        let peer = Peer { broker: coordinator, purpose: Purpose::Group };
        if !cluster.connections.open(now_ns, peer, effects) {
            if self.state == State::Leave {
                self.state = State::Left;
            }
            return;
        }
        // Committed offsets may be unstable for longer than the session timeout.
        let waits_for_offsets =
            self.commits_in_transactions && matches!(self.state, State::Offsets(_));
        if self.state == State::Stable || waits_for_offsets {
            self.send_heartbeat_and_commit(now_ns, peer, cluster, fetcher, effects);
        }
        if self.state == State::Return && !self.commit_in_flight {
            if std::mem::take(&mut self.commit_before_return) {
                self.commit(now_ns, cluster, fetcher, effects);
            }
            if !self.commit_in_flight {
                fetcher.revoke(effects);
                match self.assignment.next.take() {
                    Some(partitions) => self.take_over(partitions),
                    None => self.state = State::Join,
                }
            }
        }
        if self.request_in_flight || matches!(self.state, State::Stable | State::Return) {
            return;
        }
        if self.transaction_is_open && matches!(self.state, State::Offsets(_)) {
            return;
        }
        if now_ns < self.retry_at_ns && self.state != State::Leave {
            self.wake_at(self.retry_at_ns);
            return;
        }
        self.send_next_request(now_ns, peer, cluster, effects);
    }

    /// Sends heartbeats and commits and reads committed offsets, when they are due.
    fn send_heartbeat_and_commit(
        &mut self,
        now_ns: u64,
        peer: Peer,
        cluster: &mut Cluster<ConsumerRequest>,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
    ) {
        if now_ns >= self.heartbeat_at_ns && !self.heartbeat_in_flight {
            self.heartbeat(now_ns, peer, cluster, effects);
        }
        if now_ns >= self.commit_at_ns && !self.commit_in_flight {
            self.commit(now_ns, cluster, fetcher, effects);
            self.commit_at_ns = now_ns + COMMIT_NS;
        }
        if now_ns >= self.read_committed_at_ns && !self.read_in_flight {
            self.read_committed(now_ns, peer, cluster, effects);
            self.read_committed_at_ns = now_ns + READ_COMMITTED_NS;
        }
        if !self.read_in_flight {
            self.wake_at(self.read_committed_at_ns);
        }
        if !self.heartbeat_in_flight {
            self.wake_at(self.heartbeat_at_ns);
        }
        if !self.commit_in_flight {
            self.wake_at(self.commit_at_ns);
        }
    }

    /// Starts again from the committed offsets, after a transaction that may not have been
    /// committed.
    pub fn return_to_committed(&mut self, fetcher: &mut Fetcher, effects: &mut Vec<ClientEffect>) {
        if self.state == State::Stable {
            let partitions = std::mem::take(&mut self.assignment.partitions);
            fetcher.revoke(effects);
            self.take_over(partitions);
        }
    }

    /// What a transaction that commits offsets of the group names (KIP-447). `None`: the member has
    /// no partitions at the moment.
    pub fn membership(&self) -> Option<Membership> {
        (self.state == State::Stable).then(|| Membership {
            group: self.name.clone(),
            member_id: self.member_id.clone(),
            generation: self.generation,
        })
    }

    /// The member was removed, or another generation began without it: its partitions may belong to
    /// another member.
    fn lost_membership(
        &mut self,
        forget_id: bool,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
    ) {
        fetcher.revoke(effects);
        if forget_id {
            self.member_id.clear();
        }
        self.generation = -1;
        self.assignment = Assignment::default();
        self.state = State::Join;
    }
}

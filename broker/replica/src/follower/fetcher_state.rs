//! The state of one replica fetcher: which of its partitions the leader knows, and its fetch
//! session (KIP-227).
//!
//! Each request names only the partitions whose state has changed. At most two requests are in
//! flight: one that the leader holds, and one that ends that wait. If the leader has no room for a
//! session, every request names all partitions.

use std::collections::{BTreeMap, BTreeSet};

use metadata::image::TopicPartitionId;
use smallvec::SmallVec;

use crate::api::fetch::sessions::next_epoch;

/// How long a fetch waits for partitions whose appends have not completed, so that all go in one
/// request.
const BATCHING_DELAY_MS: u64 = 20;
/// Delay before a leader that had no room for a session is asked again.
const SESSION_RETRY_MS: u64 = 30_000;

/// What was last sent to the leader for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sent {
    pub call: u64,
    pub offset: i64,
    pub leader_epoch: i32,
    pub log_start_offset: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchState {
    /// The next request names the partition.
    Ready,
    /// The leader has its position and has not responded with anything that needs an action.
    Sent(Sent),
    /// An append or truncation has to complete first.
    Busy,
    /// After an error.
    Delayed { until_ms: u64 },
    /// The leader was asked where its log starts and ends; see [`super::out_of_range`].
    Querying,
}

#[derive(Debug)]
enum Session {
    /// The next request opens a session, and ends the one with this id; 0: none.
    New { previous: i32 },
    /// With the epoch of the next request.
    Open { id: i32, epoch: i32 },
    /// The leader has no room for a session.
    Refused { until_ms: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    OpensSession,
    Incremental,
    Sessionless,
}

/// What the next request contains.
pub(super) struct NextRequest {
    pub named: Vec<TopicPartitionId>,
    pub forgotten: BTreeSet<TopicPartitionId>,
    pub session_id: i32,
    pub session_epoch: i32,
    /// Whether the leader may hold the request until it has data.
    pub may_wait: bool,
}

/// The partitions that one fetcher fetches from one leader.
#[derive(Debug)]
pub(super) struct Fetcher {
    pub partitions: BTreeMap<TopicPartitionId, FetchState>,
    ready: BTreeSet<TopicPartitionId>,
    delayed: BTreeSet<(u64, TopicPartitionId)>,
    /// Number of partitions in the states `Busy` and `Sent`.
    busy: usize,
    sent: usize,
    /// Partitions that the session has and that are not followed any more.
    forgotten: BTreeSet<TopicPartitionId>,
    session: Session,
    in_flight: SmallVec<(u64, Kind), 2>,
    /// The first partition of the next request that names all. It rotates, because only the first
    /// partition with records is sure to get a batch that is larger than `replica.fetch.max.bytes`
    /// (KIP-74). In a session, the leader rotates them.
    first: Option<TopicPartitionId>,
    /// The delay after a failed request ends then.
    pub retry_at_ms: Option<u64>,
    /// When the last response arrived, whose appends may not have completed.
    answered_ms: u64,
}

impl Default for Fetcher {
    fn default() -> Self {
        Self {
            partitions: BTreeMap::new(),
            ready: BTreeSet::new(),
            delayed: BTreeSet::new(),
            busy: 0,
            sent: 0,
            forgotten: BTreeSet::new(),
            session: Session::New { previous: 0 },
            in_flight: SmallVec::new(),
            first: None,
            retry_at_ms: None,
            answered_ms: 0,
        }
    }
}

impl Fetcher {
    /// Adds a partition. Its state must be set next.
    pub fn follow(&mut self, id: TopicPartitionId) {
        self.forgotten.remove(&id);
        self.partitions.insert(id, FetchState::Querying);
    }

    pub fn unfollow(&mut self, id: TopicPartitionId) {
        if self.partitions.contains_key(&id) {
            self.set_state(id, FetchState::Querying);
            self.partitions.remove(&id);
            self.forgotten.insert(id);
        }
    }

    /// Changes the state of a partition, if it is still followed.
    pub fn set_state(&mut self, id: TopicPartitionId, to: FetchState) {
        let Some(state) = self.partitions.get_mut(&id) else { return };
        match std::mem::replace(state, to) {
            FetchState::Ready => drop(self.ready.remove(&id)),
            FetchState::Sent(_) => self.sent -= 1,
            FetchState::Busy => self.busy -= 1,
            FetchState::Delayed { until_ms } => drop(self.delayed.remove(&(until_ms, id))),
            FetchState::Querying => {}
        }
        match to {
            FetchState::Ready => drop(self.ready.insert(id)),
            FetchState::Sent(_) => self.sent += 1,
            FetchState::Busy => self.busy += 1,
            FetchState::Delayed { until_ms } => drop(self.delayed.insert((until_ms, id))),
            FetchState::Querying => {}
        }
    }

    /// What the leader has for the partition, if it has its position.
    pub fn sent(&self, id: TopicPartitionId) -> Option<Sent> {
        match self.partitions.get(&id)? {
            FetchState::Sent(sent) => Some(*sent),
            _ => None,
        }
    }

    /// The partitions that the next request names.
    pub fn ready(&self) -> impl Iterator<Item = TopicPartitionId> {
        self.ready.iter().copied()
    }

    pub fn is_idle(&self) -> bool {
        let is_open = matches!(self.session, Session::Open { .. });
        self.partitions.is_empty() && self.in_flight.is_empty() && !is_open
    }

    /// Removes and returns the partitions whose delay is over.
    pub fn end_delays(&mut self, now_ms: u64) -> Vec<TopicPartitionId> {
        let mut ended = Vec::new();
        while let Some((until_ms, id)) = self.delayed.first().copied() {
            if until_ms > now_ms {
                break;
            }
            self.set_state(id, FetchState::Querying);
            ended.push(id);
        }
        ended
    }

    /// Whether a request should be sent now.
    pub fn is_due(&self, now_ms: u64) -> bool {
        if self.retry_at_ms.is_some_and(|at_ms| at_ms > now_ms) {
            return false;
        }
        let has_news = !self.ready.is_empty();
        match (self.in_flight.len(), &self.session) {
            (0, _) if self.busy > 0 && now_ms < self.answered_ms + BATCHING_DELAY_MS => false,
            (0, Session::Open { .. }) => has_news || self.sent > 0 || !self.forgotten.is_empty(),
            (0, _) => has_news,
            // The leader responds to the request that it holds when this one arrives.
            (1, Session::Open { .. } | Session::Refused { .. }) => has_news,
            _ => false,
        }
    }

    /// When the next request is due that waits only for time.
    pub fn deadline_ms(&self, now_ms: u64) -> Option<u64> {
        let delayed = self.delayed.first().map(|(until_ms, _)| *until_ms);
        let batching = (self.busy > 0 && self.in_flight.is_empty())
            .then_some(self.answered_ms + BATCHING_DELAY_MS);
        let times = [self.retry_at_ms, delayed, batching].into_iter().flatten();
        times.filter(|at_ms| *at_ms > now_ms).min()
    }

    /// Starts the next request. The caller sets the state of the partitions that it names.
    pub fn next_request(&mut self, call: u64, now_ms: u64) -> NextRequest {
        if matches!(self.session, Session::Refused { until_ms } if until_ms <= now_ms)
            && self.in_flight.is_empty()
        {
            self.session = Session::New { previous: 0 };
        }
        self.retry_at_ms = None;
        let (kind, session_id, session_epoch) = match &mut self.session {
            Session::New { previous } => (Kind::OpensSession, *previous, 0),
            Session::Open { id, epoch } => {
                let current = std::mem::replace(epoch, next_epoch(*epoch));
                (Kind::Incremental, *id, current)
            }
            Session::Refused { .. } => (Kind::Sessionless, 0, -1),
        };
        self.in_flight.push((call, kind));
        let forgotten = std::mem::take(&mut self.forgotten);
        if kind == Kind::Incremental {
            let named = self.ready.iter().copied().collect();
            return NextRequest { named, forgotten, session_id, session_epoch, may_wait: true };
        }
        let named = self.name_all();
        self.first = named.get(1).copied();
        // The session exists only when the leader has responded, so the leader must not hold this
        // request.
        let may_wait = kind == Kind::Sessionless;
        let forgotten = BTreeSet::new();
        NextRequest { named, forgotten, session_id, session_epoch, may_wait }
    }

    fn name_all(&self) -> Vec<TopicPartitionId> {
        let can_fetch = |(_, state): &(&TopicPartitionId, &FetchState)| {
            matches!(state, FetchState::Ready | FetchState::Sent(_))
        };
        let Some(first) = self.first.or(self.partitions.keys().next().copied()) else {
            return Vec::new();
        };
        let rotated = self.partitions.range(first..).chain(self.partitions.range(..first));
        rotated.filter(can_fetch).map(|(id, _)| *id).collect()
    }

    /// A request got a response with this session id; `None`: it failed. Returns `false` if the
    /// request does not matter any more.
    pub fn on_response(&mut self, call: u64, session_id: Option<i32>, now_ms: u64) -> bool {
        let Some(at) = self.in_flight.iter().position(|(other, _)| *other == call) else {
            return false;
        };
        let (_, kind) = self.in_flight.remove(at);
        self.answered_ms = now_ms;
        match (kind, session_id) {
            (_, None) => self.restart_session(),
            (Kind::OpensSession, Some(0)) => {
                self.session = Session::Refused { until_ms: now_ms + SESSION_RETRY_MS };
            }
            (Kind::OpensSession, Some(id)) => {
                self.session = Session::Open { id, epoch: next_epoch(0) };
            }
            (Kind::Incremental, Some(0)) => {
                // The leader ends a session that has no partitions.
                self.restart_session();
                self.session = Session::New { previous: 0 };
            }
            (Kind::Incremental | Kind::Sessionless, _) => {}
        }
        true
    }

    /// The response has been processed. Without a session, the leader forgets the positions with
    /// it.
    pub fn end_response(&mut self, call: u64) {
        if matches!(self.session, Session::Refused { .. }) {
            self.make_ready(|sent| sent.call == call);
        }
    }

    /// Opens a new session with the next request.
    pub fn restart_session(&mut self) {
        let previous = match self.session {
            Session::New { previous } => previous,
            Session::Open { id, .. } => id,
            Session::Refused { .. } => 0,
        };
        self.session = Session::New { previous };
        self.in_flight.clear();
        self.forgotten.clear();
        self.make_ready(|_| true);
    }

    fn make_ready(&mut self, lost: impl Fn(Sent) -> bool) {
        let sent = self.partitions.iter().filter_map(|(id, state)| match state {
            FetchState::Sent(sent) if lost(*sent) => Some(*id),
            _ => None,
        });
        for id in sent.collect::<Vec<_>>() {
            self.set_state(id, FetchState::Ready);
        }
    }
}

//! Fetches the partitions of a topic; shared by all consumers.
//!
//! Guarantees: records are recorded as the broker returned them, offset by offset, and each skipped
//! record has a reason in the history. After a leader change, the end offset of the last record's
//! epoch is validated first (KIP-320). A truncated or out-of-range position is recorded together
//! with the new one: the offset where the logs diverge, or the nearer bound. A corrupt batch is
//! recorded and fetched again. With a rack, it reads from the follower that the leader names
//! (KIP-392), and from the leader after any error.

mod position;
mod responses;

use crate::client::{ClientEffect, Dialect, LIBRARY, Setup, Target};
use crate::connection::{ConnectionEvent, Peer, Purpose};
use crate::consumer_request::{ConsumerRequest, RequestedPartition};
use crate::metadata::Cluster;
use crate::time::{MS, jittered_ns, sooner};
use model::history::{Event, LogRef, PassKind, ReaderEvent, Session};
use model::random::Random;
use model::settings::{ConsumerSettings, Isolation};
use position::{Position, Stage};
use scenario::properties::rack;
use std::collections::BTreeMap;
use wire::StrBytes;
use wire::api::key;
use wire::batch::Decompressor;
use wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use wire::messages::{BrokerId, FetchRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest};

const FETCH_BY_NAME: i16 = 12;
const FETCH_BY_ID: i16 = 17;
const FIRST_FETCH_BY_ID: i16 = 13;
pub(crate) const LIST_OFFSETS_VERSION: i16 = 7;
const OFFSET_FOR_LEADER_EPOCH_VERSION: i16 = 4;
pub(crate) const EARLIEST: i64 = -2;
pub(crate) const LATEST: i64 = -1;
/// `fetch.error.backoff.ms`.
const BACKOFF_MS: u64 = 50;
/// How long a consumer reads from a follower before it asks the leader again
/// (`metadata.max.age.ms`).
const READ_REPLICA_NS: u64 = 1_000 * MS;

#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchSettings {
    pub wait_ms: u64,
    pub bytes_min: u32,
    pub bytes_max: u32,
    /// How often to request a log end offset or, every other time, an offset by time; 0: never.
    pub lag_every_ms: u64,
    /// The number of the client's rack.
    pub rack: Option<u16>,
}

pub(crate) struct Fetcher {
    run: u64,
    target: Target,
    pub session: Session,
    pass: u32,
    dialect: Dialect,
    settings: FetchSettings,
    random: Random,
    positions: BTreeMap<u32, Position>,
    decompressor: Decompressor,
    assignment: u32,
    /// Brokers with a Fetch in flight.
    fetching: Vec<i32>,
    turn: usize,
    log_end_requested: bool,
    end_turn: usize,
    end_at_ns: u64,
    /// Of the batches that were read.
    timestamps: Vec<i64>,
    /// The number of records read.
    pub read: u64,
    /// How many of them came from a follower, and how often an error led back to the leader.
    pub read_from_followers: u64,
    pub returned_to_leader: u64,
    /// Whether records were deleted before it could read them.
    pub has_missed_records: bool,
    pub wake_ns: Option<u64>,
}

impl Fetcher {
    pub fn new(setup: &Setup, target: &Target, settings: FetchSettings) -> Fetcher {
        let mut random = setup.random.clone();
        Fetcher {
            run: setup.run,
            target: target.clone(),
            session: setup.sessions.open(),
            pass: 0,
            dialect: Dialect::draw(&mut random),
            settings,
            random,
            positions: BTreeMap::new(),
            decompressor: Decompressor::default(),
            assignment: 0,
            fetching: Vec::new(),
            turn: 0,
            log_end_requested: false,
            end_turn: 0,
            end_at_ns: 0,
            timestamps: Vec::new(),
            read: 0,
            read_from_followers: 0,
            returned_to_leader: 0,
            has_missed_records: false,
            wake_ns: None,
        }
    }

    pub fn log(&self, partition: u32) -> LogRef {
        LogRef { topic: self.target.topic, partition }
    }

    pub fn record(&self, what: ReaderEvent, effects: &mut Vec<ClientEffect>) {
        let (reader, pass) = (self.session, self.pass);
        effects.push(ClientEffect::Record(Event::Reader { reader, pass, what }));
    }

    /// Records the start of the session and its pass. `in_transactions`: the group's offsets are
    /// committed in transactions.
    pub fn open(
        &self,
        name: &str,
        kind: PassKind,
        group: Option<&str>,
        in_transactions: bool,
        effects: &mut Vec<ClientEffect>,
    ) {
        let (isolation, isolation_name) = match self.target.read_committed {
            true => (Isolation::ReadCommitted, "read_committed"),
            false => (Isolation::ReadUncommitted, "read_uncommitted"),
        };
        let pairs = [
            ("auto.offset.reset", "error".to_owned()),
            ("check.crcs", "true".to_owned()),
            ("client.id", name.to_owned()),
            ("enable.auto.commit", (group.is_some() && !in_transactions).to_string()),
            ("fetch.max.bytes", self.settings.bytes_max.to_string()),
            ("fetch.wait.max.ms", self.settings.wait_ms.to_string()),
            ("group.id", group.unwrap_or("highwater-readers").to_owned()),
            ("isolation.level", isolation_name.to_owned()),
        ];
        let settings = ConsumerSettings {
            group: None,
            isolation,
            properties: pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            library: LIBRARY.to_owned(),
        };
        let (session, pass) = (self.session, self.pass);
        let opened = Event::ConsumerOpened { session, name: name.to_owned(), settings };
        effects.push(ClientEffect::Record(opened));
        effects.push(ClientEffect::Record(Event::PassBegan { reader: session, pass, kind }));
    }

    pub fn close(&self, complete: bool, effects: &mut Vec<ClientEffect>) {
        let (session, pass) = (self.session, self.pass);
        let ended = Event::PassEnded { reader: session, pass, complete };
        effects.push(ClientEffect::Record(ended));
        effects.push(ClientEffect::Record(Event::SessionClosed { session }));
    }

    /// Replaces the assignment. `Some`: the offset to start from, and the leader epoch of the
    /// record before it or -1. `None`: the log start.
    pub fn assign(
        &mut self,
        partitions: &BTreeMap<u32, Option<(i64, i32)>>,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.assignment += 1;
        let position = |from: &Option<(i64, i32)>| match from {
            None => Position::new(Stage::Start, 0, -1),
            Some((offset, epoch)) => Position::new(Stage::Fetch, *offset, *epoch),
        };
        self.positions = partitions.iter().map(|(p, from)| (*p, position(from))).collect();
        let log = |(partition, from): (&u32, &Option<(i64, i32)>)| {
            (self.log(*partition), from.map(|(offset, _)| offset))
        };
        let logs = partitions.iter().map(log).collect();
        self.record(ReaderEvent::Assigned { logs }, effects);
    }

    pub fn assign_all(&mut self, effects: &mut Vec<ClientEffect>) {
        let all = (0..self.target.partitions).map(|partition| (partition, None)).collect();
        self.assign(&all, effects);
    }

    pub fn revoke(&mut self, effects: &mut Vec<ClientEffect>) {
        if self.positions.is_empty() {
            return;
        }
        self.assignment += 1;
        let logs = self.positions.keys().map(|partition| self.log(*partition)).collect();
        self.positions.clear();
        self.record(ReaderEvent::Revoked { logs }, effects);
    }

    /// Every known position: partition, next offset, and leader epoch of the record before it.
    pub fn positions(&self) -> impl Iterator<Item = (u32, i64, i32)> {
        let known = self.positions.iter().filter(|(_, position)| position.stage != Stage::Start);
        known.map(|(partition, position)| (*partition, position.offset, position.last_epoch))
    }

    /// The next offset, once the log start offset is known.
    pub fn offset(&self, partition: u32) -> Option<i64> {
        let position = self.positions.get(&partition)?;
        (position.stage != Stage::Start).then_some(position.offset)
    }

    /// Sends the next request for each partition that has none in flight.
    pub fn drive(
        &mut self,
        now_ns: u64,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.wake_ns = None;
        self.request_log_end(now_ns, cluster, effects);
        let mut fetches: Vec<(i32, Vec<(u32, i32)>)> = Vec::new();
        for (partition, position) in &mut self.positions {
            if position.busy {
                continue;
            }
            let Some(leader) = cluster.leader(*partition) else {
                cluster.refresh_soon(now_ns);
                continue;
            };
            position.set_leader_epoch(leader.epoch);
            if position.retry_at_ns > now_ns {
                self.wake_ns = sooner(self.wake_ns, Some(position.retry_at_ns));
                continue;
            }
            let purpose = Purpose::Data;
            if position.stage == Stage::Fetch {
                let broker = position.read_from(now_ns, leader.broker);
                if self.fetching.contains(&broker) {
                    continue;
                }
                let peer = Peer { broker, purpose };
                match fetches.iter_mut().find(|(other, _)| *other == broker) {
                    Some((_, partitions)) => partitions.push((*partition, leader.epoch)),
                    None if cluster.connections.open(now_ns, peer, effects) => {
                        fetches.push((broker, vec![(*partition, leader.epoch)]));
                    }
                    None => {}
                }
                continue;
            }
            let peer = Peer { broker: leader.broker, purpose };
            if !cluster.connections.open(now_ns, peer, effects) {
                continue;
            }
            position.busy = true;
            let (partition, offset, assignment) = (*partition, position.offset, self.assignment);
            let requested = RequestedPartition { partition, offset, assignment };
            match position.stage {
                Stage::Start | Stage::Bounds { start: None } => {
                    request_offset(now_ns, peer, requested, false, leader.epoch, cluster, effects);
                }
                Stage::Bounds { start: Some(_) } => {
                    request_offset(now_ns, peer, requested, true, leader.epoch, cluster, effects);
                }
                Stage::Validate => {
                    let epochs = (leader.epoch, position.last_epoch);
                    request_epoch_end(now_ns, peer, requested, epochs, cluster, effects);
                }
                Stage::Fetch => unreachable!("fetches are batched by broker"),
            }
        }
        for (broker, partitions) in fetches {
            self.fetch(now_ns, broker, partitions, cluster, effects);
        }
    }

    fn fetch(
        &mut self,
        now_ns: u64,
        broker: i32,
        mut partitions: Vec<(u32, i32)>,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let peer = Peer { broker, purpose: Purpose::Data };
        let highest = if self.dialect == Dialect::Names { FETCH_BY_NAME } else { FETCH_BY_ID };
        let Some(version) = cluster.connections.version(peer, key::FETCH, highest) else { return };
        // Rotate the order: with a small size limit, the last partition would never get records.
        let turn = self.turn % partitions.len();
        self.turn += 1;
        partitions.rotate_left(turn);
        let bytes_max = i32::try_from(self.settings.bytes_max).unwrap_or(i32::MAX);
        let mut requested = Vec::with_capacity(partitions.len());
        let mut wanted = Vec::with_capacity(partitions.len());
        for (partition, leader_epoch) in partitions {
            let position = self.positions.get_mut(&partition).expect("the position exists");
            position.busy = true;
            let (offset, assignment) = (position.offset, self.assignment);
            requested.push(RequestedPartition { partition, offset, assignment });
            wanted.push(
                FetchPartition::default()
                    .with_partition(partition as i32)
                    .with_current_leader_epoch(leader_epoch)
                    .with_fetch_offset(offset)
                    .with_partition_max_bytes(bytes_max),
            );
        }
        let topic = FetchTopic::default().with_partitions(wanted);
        let topic = if version >= FIRST_FETCH_BY_ID {
            topic.with_topic_id(cluster.topic_id())
        } else {
            topic.with_topic(cluster.topic_name())
        };
        let body = FetchRequest::default()
            .with_max_wait_ms(i32::try_from(self.settings.wait_ms).unwrap_or(i32::MAX))
            .with_min_bytes(i32::try_from(self.settings.bytes_min).unwrap_or(i32::MAX))
            .with_max_bytes(bytes_max)
            .with_isolation_level(i8::from(self.target.read_committed))
            .with_session_epoch(-1)
            .with_rack_id(StrBytes::from_string(self.settings.rack.map(rack).unwrap_or_default()))
            .with_topics(vec![topic]);
        self.fetching.push(broker);
        let timeout_ns = cluster.request_timeout_ns + self.settings.wait_ms * MS;
        let request = Some(ConsumerRequest::Fetch(requested));
        cluster.send(now_ns, peer, key::FETCH, version, &body, timeout_ns, request, effects);
    }

    /// Requests the log end offset of one partition after the other, as lag monitoring does.
    fn request_log_end(
        &mut self,
        now_ns: u64,
        cluster: &mut Cluster<ConsumerRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        if self.settings.lag_every_ms == 0 || self.log_end_requested || self.positions.is_empty() {
            return;
        }
        if now_ns >= self.end_at_ns {
            self.end_at_ns = now_ns + self.settings.lag_every_ms * MS;
            self.end_turn += 1;
            let partition = self.positions.keys().nth(self.end_turn / 2 % self.positions.len());
            let partition = partition.copied().unwrap_or(0);
            if let Some(leader) = cluster.leader(partition) {
                let peer = Peer { broker: leader.broker, purpose: Purpose::Control };
                if cluster.connections.open(now_ns, peer, effects) {
                    let version =
                        cluster.connections.version(peer, key::LIST_OFFSETS, LIST_OFFSETS_VERSION);
                    let version = version.unwrap_or(LIST_OFFSETS_VERSION);
                    let mut body = list_offsets(cluster, partition, true, leader.epoch);
                    let mut request = ConsumerRequest::End(partition);
                    if let Some(timestamp) = self.time_to_search() {
                        body.topics[0].partitions[0].timestamp = timestamp;
                        request = ConsumerRequest::Time { partition, timestamp };
                    }
                    let (timeout_ns, request) = (cluster.request_timeout_ns, Some(request));
                    self.log_end_requested = true;
                    let api_key = key::LIST_OFFSETS;
                    cluster
                        .send(now_ns, peer, api_key, version, &body, timeout_ns, request, effects);
                    return;
                }
            }
        }
        self.wake_ns = sooner(self.wake_ns, Some(self.end_at_ns));
    }

    /// At every other turn: the time of a batch that was read, or the millisecond after it.
    fn time_to_search(&mut self) -> Option<i64> {
        if self.end_turn.is_multiple_of(2) || self.timestamps.is_empty() {
            return None;
        }
        let at = self.random.below(self.timestamps.len() as u64) as usize;
        Some(self.timestamps[at] + self.random.below(2).cast_signed())
    }

    fn backoff_ns(&mut self, now_ns: u64) -> u64 {
        now_ns + jittered_ns(&mut self.random, BACKOFF_MS)
    }
}

/// Sends ListOffsets for one end of a log.
fn request_offset(
    now_ns: u64,
    peer: Peer,
    requested: RequestedPartition,
    latest: bool,
    leader_epoch: i32,
    cluster: &mut Cluster<ConsumerRequest>,
    effects: &mut Vec<ClientEffect>,
) {
    let api_key = key::LIST_OFFSETS;
    let version = cluster.connections.version(peer, api_key, LIST_OFFSETS_VERSION);
    let body = list_offsets(cluster, requested.partition, latest, leader_epoch);
    let timeout_ns = cluster.request_timeout_ns;
    let request = Some(ConsumerRequest::Offset { requested, latest });
    let version = version.unwrap_or(LIST_OFFSETS_VERSION);
    cluster.send(now_ns, peer, api_key, version, &body, timeout_ns, request, effects);
}

pub(crate) fn list_offsets<Q>(
    cluster: &Cluster<Q>,
    partition: u32,
    latest: bool,
    leader_epoch: i32,
) -> ListOffsetsRequest {
    let partition = ListOffsetsPartition::default()
        .with_partition_index(partition as i32)
        .with_current_leader_epoch(leader_epoch)
        .with_timestamp(if latest { LATEST } else { EARLIEST });
    let topic = ListOffsetsTopic::default()
        .with_name(cluster.topic_name())
        .with_partitions(vec![partition]);
    ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic])
}

/// Sends OffsetForLeaderEpoch: where does the epoch of the last record read end in the leader's
/// log?
fn request_epoch_end(
    now_ns: u64,
    peer: Peer,
    requested: RequestedPartition,
    (leader_epoch, last_epoch): (i32, i32),
    cluster: &mut Cluster<ConsumerRequest>,
    effects: &mut Vec<ClientEffect>,
) {
    let api_key = key::OFFSET_FOR_LEADER_EPOCH;
    let version = cluster.connections.version(peer, api_key, OFFSET_FOR_LEADER_EPOCH_VERSION);
    let partition = OffsetForLeaderPartition::default()
        .with_partition(requested.partition as i32)
        .with_current_leader_epoch(leader_epoch)
        .with_leader_epoch(last_epoch);
    let topic = OffsetForLeaderTopic::default()
        .with_topic(cluster.topic_name())
        .with_partitions(vec![partition]);
    let body = OffsetForLeaderEpochRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_topics(vec![topic]);
    let timeout_ns = cluster.request_timeout_ns;
    let request = Some(ConsumerRequest::Epoch(requested));
    let version = version.unwrap_or(OFFSET_FOR_LEADER_EPOCH_VERSION);
    cluster.send(now_ns, peer, api_key, version, &body, timeout_ns, request, effects);
}

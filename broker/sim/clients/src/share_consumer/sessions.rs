//! Share sessions with the leaders of the assigned partitions: ShareFetch, and ShareAcknowledge.
//!
//! Each broker has one session and one request in flight. After a fetch, the member processes the
//! records for a while, and acknowledges all of them with its next request: a ShareAcknowledge, or
//! the next ShareFetch.

mod responses;

use super::Request as AnyRequest;
use super::observations::{Acknowledgement, Outcome, SentRequest, ShareObservations};
use crate::client::{ClientEffect, Setup, Target};
use crate::connection::{Peer, Purpose};
use crate::metadata::Cluster;
use crate::time::{MS, jittered_ns, sooner};
use model::random::Random;
use std::collections::{BTreeMap, BTreeSet};
use wire::Uuid;
use wire::api::key;
use wire::batch::Decompressor;
use wire::share_messages::{
    AcknowledgedPartition, AcknowledgedTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
    ShareFetchRequest,
};
use wire::share_state::SharePartitionKey;

/// The epochs of requests that open and close a session.
const OPEN: i32 = 0;
const CLOSE: i32 = -1;
const BACKOFF_MS: u64 = 50;
const BYTES_MAX: i32 = 50 << 20;
/// `max.poll.records` when the load has ended.
const RECORDS_MAX: i32 = 500;

/// The records of the last fetch.
#[derive(Clone, Debug, Default)]
struct Held {
    fetched_ns: u64,
    /// When the member has processed them.
    processed_ns: u64,
    /// By partition: offsets, and types of acknowledgements.
    records: BTreeMap<u32, Vec<(i64, i8)>>,
}

#[derive(Debug)]
pub(super) struct Request {
    sent: SentRequest,
    topic_id: Uuid,
    /// The epoch of the session.
    epoch: i32,
    /// What it acknowledges.
    held: Held,
    /// The partitions from which it fetches. `None`: it is a ShareAcknowledge.
    fetches: Option<BTreeSet<u32>>,
}

struct Session {
    /// Identifies it in the observations.
    number: usize,
    /// That of the next request.
    epoch: i32,
    partitions: BTreeSet<u32>,
    request_in_flight: bool,
    retry_at_ns: u64,
    held: Held,
}

pub(super) struct Sessions {
    run: u64,
    settings: scenario::ShareConsumer,
    target: Target,
    member_id: String,
    observations: ShareObservations,
    /// Kafka's clients of different versions.
    version_max: i16,
    /// `share.acquire.mode=record_limit`.
    is_strict: bool,
    random: Random,
    decompressor: Decompressor,
    by_broker: BTreeMap<i32, Session>,
    /// The member accepts every record at once.
    accepts_all: bool,
    /// The number of deliveries to the group when a fetch was counted last.
    counted_deliveries: u64,
    /// Successful fetches, each after new deliveries to the group.
    pub fetched: u64,
    pub wake_ns: Option<u64>,
}

impl Session {
    fn new(observations: &ShareObservations) -> Session {
        Session {
            number: observations.open_session(),
            epoch: OPEN,
            partitions: BTreeSet::new(),
            request_in_flight: false,
            retry_at_ns: 0,
            held: Held::default(),
        }
    }
}

impl Sessions {
    pub fn new(
        setup: &Setup,
        settings: &scenario::ShareConsumer,
        target: Target,
        member_id: String,
        observations: ShareObservations,
    ) -> Sessions {
        let mut random = Random::new(setup.random.clone().next(), "share sessions");
        Sessions {
            run: setup.run,
            settings: settings.clone(),
            target,
            member_id,
            observations,
            version_max: if random.below(4) == 0 { 1 } else { 2 },
            is_strict: random.below(4) == 0,
            random,
            decompressor: Decompressor::default(),
            by_broker: BTreeMap::new(),
            accepts_all: false,
            counted_deliveries: 0,
            fetched: 0,
            wake_ns: None,
        }
    }

    pub fn accept_all(&mut self) {
        self.accepts_all = true;
    }

    pub fn are_closed(&self) -> bool {
        self.by_broker.is_empty()
    }

    fn key(&self, topic_id: Uuid, partition: u32) -> SharePartitionKey {
        let group = self.settings.group.clone();
        SharePartitionKey { group, topic_id, partition: partition.cast_signed() }
    }

    /// Sends the next request to every leader of an assigned partition. Without any, the sessions
    /// are closed.
    pub fn drive(
        &mut self,
        now_ns: u64,
        assigned: &BTreeSet<u32>,
        cluster: &mut Cluster<AnyRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        self.wake_ns = None;
        let mut wanted: BTreeMap<i32, BTreeSet<u32>> = BTreeMap::new();
        for partition in assigned {
            match cluster.leader(*partition) {
                Some(leader) => {
                    wanted.entry(leader.broker).or_default().insert(*partition);
                }
                None => cluster.refresh_soon(now_ns),
            }
        }
        for broker in wanted.keys() {
            self.by_broker.entry(*broker).or_insert_with(|| Session::new(&self.observations));
        }
        let brokers: Vec<i32> = self.by_broker.keys().copied().collect();
        for broker in brokers {
            let wanted = wanted.remove(&broker).unwrap_or_default();
            self.send_next(now_ns, broker, wanted, cluster, effects);
        }
    }

    fn send_next(
        &mut self,
        now_ns: u64,
        broker: i32,
        wanted: BTreeSet<u32>,
        cluster: &mut Cluster<AnyRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let Some(session) = self.by_broker.get_mut(&broker) else { return };
        if session.request_in_flight {
            return;
        }
        if wanted.is_empty() && session.epoch == OPEN {
            self.by_broker.remove(&broker);
            return;
        }
        let processed_ns = if self.accepts_all { 0 } else { session.held.processed_ns };
        let due_ns = session.retry_at_ns.max(processed_ns);
        if now_ns < due_ns {
            self.wake_ns = sooner(self.wake_ns, Some(due_ns));
            return;
        }
        let peer = Peer { broker, purpose: Purpose::Data };
        if !cluster.connections.open(now_ns, peer, effects) {
            return;
        }
        let held = std::mem::take(&mut session.held);
        let closes = wanted.is_empty();
        let is_forgotten = held.records.keys().any(|partition| !wanted.contains(partition));
        let acknowledges = !held.records.is_empty() && (is_forgotten || self.random.below(2) == 0);
        session.request_in_flight = true;
        let request = Request {
            sent: SentRequest { broker, session: session.number, sent_ns: now_ns },
            topic_id: cluster.topic_id(),
            epoch: if closes { CLOSE } else { session.epoch },
            held,
            fetches: (!closes && !acknowledges).then_some(wanted),
        };
        for (partition, records) in &request.held.records {
            self.observations.acknowledges(&self.key(request.topic_id, *partition), records);
        }
        if request.fetches.is_some() {
            self.fetch(now_ns, peer, request, cluster, effects);
        } else {
            self.acknowledge(now_ns, peer, request, cluster, effects);
        }
    }

    fn fetch(
        &mut self,
        now_ns: u64,
        peer: Peer,
        request: Request,
        cluster: &mut Cluster<AnyRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let before = self.by_broker.get(&peer.broker).map(|session| session.partitions.clone());
        let (before, wanted) = (before.unwrap_or_default(), request.fetches.iter().flatten());
        let wanted: BTreeSet<u32> = wanted.copied().collect();
        // Only what has changed, and what is acknowledged.
        let added = wanted.difference(&before).copied();
        let named: BTreeSet<u32> = added.chain(request.held.records.keys().copied()).collect();
        let forgotten: BTreeSet<i32> =
            before.difference(&wanted).map(|partition| partition.cast_signed()).collect();
        let max_records = match self.accepts_all {
            true => RECORDS_MAX,
            false => i32::try_from(self.settings.records_max).unwrap_or(i32::MAX),
        };
        let body = ShareFetchRequest {
            group_id: Some(self.settings.group.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch: request.epoch,
            max_wait_ms: i32::try_from(self.settings.fetch_wait_ms).unwrap_or(i32::MAX),
            min_bytes: 1,
            max_bytes: BYTES_MAX,
            max_records,
            batch_size: max_records,
            share_acquire_mode: i8::from(self.is_strict),
            is_renew_ack: false,
            topics: topics(&request, &named),
            forgotten_topics: (!forgotten.is_empty())
                .then_some((request.topic_id, forgotten))
                .into_iter()
                .collect(),
        };
        let timeout_ns = cluster.request_timeout_ns + self.settings.fetch_wait_ms * MS;
        let api_key = key::SHARE_FETCH;
        let version = cluster.connections.version(peer, api_key, self.version_max).unwrap_or(1);
        let request = Some(AnyRequest::Leader(request));
        cluster.send(now_ns, peer, api_key, version, &body, timeout_ns, request, effects);
    }

    fn acknowledge(
        &mut self,
        now_ns: u64,
        peer: Peer,
        request: Request,
        cluster: &mut Cluster<AnyRequest>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let named = request.held.records.keys().copied().collect();
        let body = ShareAcknowledgeRequest {
            group_id: Some(self.settings.group.clone()),
            member_id: Some(self.member_id.clone()),
            share_session_epoch: request.epoch,
            is_renew_ack: false,
            topics: topics(&request, &named),
        };
        let timeout_ns = cluster.request_timeout_ns;
        let api_key = key::SHARE_ACKNOWLEDGE;
        let version = cluster.connections.version(peer, api_key, self.version_max).unwrap_or(1);
        let request = Some(AnyRequest::Leader(request));
        cluster.send(now_ns, peer, api_key, version, &body, timeout_ns, request, effects);
    }

    /// There was no response, or the broker rejected the whole request: the member opens a new
    /// session. It cannot acknowledge the records of the last one any more.
    pub fn lost(&mut self, now_ns: u64, request: &Request) {
        for partition in request.held.records.keys() {
            self.note_outcome(request, *partition, Outcome::Unknown);
        }
        let retry_at_ns = now_ns + jittered_ns(&mut self.random, BACKOFF_MS);
        let session = Session { retry_at_ns, ..Session::new(&self.observations) };
        self.by_broker.insert(request.sent.broker, session);
    }

    fn note_outcome(&self, request: &Request, partition: u32, outcome: Outcome) {
        let Some(records) = request.held.records.get(&partition) else { return };
        let (sent, fetched_ns) = (request.sent, request.held.fetched_ns);
        let acknowledgement =
            Acknowledgement { sent, fetched_ns, records: records.clone(), outcome };
        self.observations.acknowledged(&self.key(request.topic_id, partition), acknowledgement);
    }
}

/// The named partitions, with what the request acknowledges in them.
fn topics(request: &Request, named: &BTreeSet<u32>) -> Vec<AcknowledgedTopic> {
    if named.is_empty() {
        return Vec::new();
    }
    let partition = |partition: &u32| AcknowledgedPartition {
        partition: partition.cast_signed(),
        batches: batches(request.held.records.get(partition).map_or(&[], Vec::as_slice)),
    };
    let partitions = named.iter().map(partition).collect();
    vec![AcknowledgedTopic { topic_id: request.topic_id, partitions }]
}

/// Consecutive offsets are one batch, with one type if all are equal.
fn batches(records: &[(i64, i8)]) -> Vec<AcknowledgementBatch> {
    let mut batches: Vec<AcknowledgementBatch> = Vec::new();
    for (offset, kind) in records {
        match batches.last_mut() {
            Some(last) if last.last_offset + 1 == *offset => {
                last.last_offset = *offset;
                last.types.push(*kind);
            }
            _ => batches.push(AcknowledgementBatch {
                first_offset: *offset,
                last_offset: *offset,
                types: vec![*kind],
            }),
        }
    }
    for batch in &mut batches {
        if batch.types.iter().all(|kind| kind == &batch.types[0]) {
            batch.types.truncate(1);
        }
    }
    batches
}

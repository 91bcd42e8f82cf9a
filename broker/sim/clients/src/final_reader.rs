//! The final reads: finds the end of every log, and reads each log from its start to that end.
//!
//! Guarantees: a log end is settled when the leader returned the same high watermark twice within
//! one leader epoch, and its log end offset is equal to it. Otherwise records acknowledged with
//! acks=1 may not be replicated yet. The end is recorded once, as [`Event::LogBounds`]. All final
//! readers read to the ends that one [`LogEnds`] found, as in a real run, because sends without a
//! response (acks=0, or expired) may still extend a log meanwhile. A pass is complete when it has
//! read every log to its end. There is no timeout.

use crate::client::{Client, ClientEffect, Setup, Target};
use crate::connection::{ConnectionEvent, Peer, Purpose, read};
use crate::consumer_request::ConsumerRequest;
use crate::fetcher::{self, FetchSettings, Fetcher};
use crate::metadata::Cluster;
use crate::time::{MS, jittered_ns, sooner};
use model::history::{Event, LogRef, PassKind, Session};
use model::random::Random;
use node::step::{Input, Now};
use std::collections::BTreeMap;
use wire::api::key;
use wire::messages::{BrokerId, ListOffsetsResponse};

/// The time between the two requests for the high watermark.
const SECOND_CHECK_NS: u64 = 20 * MS;
/// With this replica id, ListOffsets returns the log end offset instead of the high watermark
/// (Kafka's ListOffsetsRequest.DEBUGGING_REPLICA_ID).
const DEBUGGING_REPLICA: BrokerId = BrokerId(-2);
const BACKOFF_MS: u64 = 50;
const REFRESH_MS: u64 = 500;
const REQUEST_TIMEOUT_MS: u64 = 2_000;
const FETCH: FetchSettings =
    FetchSettings { wait_ms: 100, bytes_min: 1, bytes_max: 1 << 20, lag_every_ms: 0, rack: None };

/// What is known of a log's bounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Bounds {
    leader_epoch: i32,
    start: Option<i64>,
    first_end: Option<i64>,
    /// The second high watermark was equal to the first one.
    is_agreed: bool,
}

struct Search {
    bounds: Bounds,
    busy: bool,
    next_ns: u64,
}

/// Identifies the response to a ListOffsets request.
#[derive(Debug)]
struct BoundsRequest {
    partition: u32,
    leader_epoch: i32,
}

/// Finds the settled log ends of a topic.
pub struct LogEnds {
    target: Target,
    cluster: Cluster<BoundsRequest>,
    random: Random,
    searches: BTreeMap<u32, Search>,
    found: BTreeMap<u32, i64>,
    /// Log ends to record, whatever the current ones are.
    fixed_ends: BTreeMap<u32, i64>,
    started: bool,
    done: bool,
    wake_ns: Option<u64>,
}

impl LogEnds {
    pub fn new(setup: Setup, target: Target) -> LogEnds {
        LogEnds::after(setup, target, BTreeMap::new())
    }

    /// Looks up the log start offsets again after the final passes, which read to these ends.
    pub fn after(setup: Setup, target: Target, fixed_ends: BTreeMap<u32, i64>) -> LogEnds {
        let search = || Search { bounds: Bounds::default(), busy: false, next_ns: 0 };
        LogEnds {
            cluster: Cluster::new(
                &setup,
                &target.name,
                Purpose::Data,
                REFRESH_MS,
                REQUEST_TIMEOUT_MS,
            ),
            random: setup.random.clone(),
            searches: (0..target.partitions).map(|partition| (partition, search())).collect(),
            found: BTreeMap::new(),
            fixed_ends,
            started: false,
            done: false,
            wake_ns: None,
            target,
        }
    }

    /// The exclusive end offset of each settled log. Contains all logs unless the client was
    /// stopped.
    pub fn found(&self) -> &BTreeMap<u32, i64> {
        &self.found
    }

    fn drive(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) {
        self.wake_ns = None;
        if self.done || !self.started {
            return;
        }
        if self.searches.is_empty() {
            self.finish(effects);
            return;
        }
        for (partition, search) in &mut self.searches {
            if search.busy {
                continue;
            }
            if search.next_ns > now_ns {
                self.wake_ns = sooner(self.wake_ns, Some(search.next_ns));
                continue;
            }
            let Some(leader) = self.cluster.leader(*partition) else {
                self.cluster.refresh_soon(now_ns);
                continue;
            };
            let peer = Peer { broker: leader.broker, purpose: Purpose::Data };
            if !self.cluster.connections.open(now_ns, peer, effects) {
                continue;
            }
            if search.bounds.leader_epoch != leader.epoch {
                search.bounds = Bounds { leader_epoch: leader.epoch, ..Bounds::default() };
            }
            let highest = fetcher::LIST_OFFSETS_VERSION;
            let connections = &self.cluster.connections;
            let Some(version) = connections.version(peer, key::LIST_OFFSETS, highest) else {
                continue;
            };
            search.busy = true;
            let latest = search.bounds.start.is_some();
            let mut body = fetcher::list_offsets(&self.cluster, *partition, latest, leader.epoch);
            if search.bounds.is_agreed {
                body.replica_id = DEBUGGING_REPLICA;
            }
            let timeout_ns = self.cluster.request_timeout_ns;
            let request = Some(BoundsRequest { partition: *partition, leader_epoch: leader.epoch });
            let api_key = key::LIST_OFFSETS;
            self.cluster.send(now_ns, peer, api_key, version, &body, timeout_ns, request, effects);
        }
        self.cluster.drive(now_ns, effects);
        self.wake_ns = sooner(self.wake_ns, self.cluster.deadline());
    }

    fn finish(&mut self, effects: &mut Vec<ClientEffect>) {
        self.cluster.connections.close_all(effects);
        self.done = true;
        self.wake_ns = None;
    }

    fn on_connection_event(
        &mut self,
        now_ns: u64,
        event: ConnectionEvent<BoundsRequest>,
        effects: &mut Vec<ClientEffect>,
        out: &mut Vec<ConnectionEvent<BoundsRequest>>,
    ) {
        match event {
            ConnectionEvent::Disconnected { .. } => {}
            ConnectionEvent::RequestFailed { request, .. } => self.retry(now_ns, request.partition),
            ConnectionEvent::Response { peer, request, version, body } => {
                match read::<ListOffsetsResponse>(peer, version, body) {
                    Ok(response) => {
                        let response =
                            response.topics.iter().flat_map(|topic| &topic.partitions).next();
                        let response = response
                            .filter(|response| response.error_code == 0 && response.offset >= 0);
                        match response {
                            Some(response) => {
                                self.on_offset(now_ns, &request, response.offset, effects)
                            }
                            None => self.retry(now_ns, request.partition),
                        }
                    }
                    Err(protocol_error) => {
                        self.retry(now_ns, request.partition);
                        self.cluster.on_invalid_response(
                            now_ns,
                            peer,
                            protocol_error,
                            effects,
                            out,
                        );
                    }
                }
            }
        }
    }

    /// Starts again after a backoff, with refreshed metadata.
    fn retry(&mut self, now_ns: u64, partition: u32) {
        self.cluster.refresh_soon(now_ns);
        let next_ns = now_ns + jittered_ns(&mut self.random, BACKOFF_MS);
        if let Some(search) = self.searches.get_mut(&partition) {
            *search = Search { bounds: Bounds::default(), busy: false, next_ns };
        }
    }

    fn on_offset(
        &mut self,
        now_ns: u64,
        request: &BoundsRequest,
        offset: i64,
        effects: &mut Vec<ClientEffect>,
    ) {
        let partition = request.partition;
        let Some(search) = self.searches.get_mut(&partition) else { return };
        search.busy = false;
        // All responses must come from the same leader epoch.
        let leader = self.cluster.leader(partition);
        if leader.is_none_or(|leader| leader.epoch != request.leader_epoch) {
            self.retry(now_ns, partition);
            return;
        }
        let bounds = &mut search.bounds;
        match (bounds.start, bounds.first_end) {
            (None, _) => bounds.start = Some(offset),
            (Some(_), None) => {
                bounds.first_end = Some(offset);
                search.next_ns = now_ns + SECOND_CHECK_NS;
            }
            (Some(_), Some(first)) if first == offset && !bounds.is_agreed => {
                bounds.is_agreed = true;
            }
            (Some(start), Some(first)) if first == offset => {
                let log = LogRef { topic: self.target.topic, partition };
                let end = self.fixed_ends.get(&partition).copied().unwrap_or(offset);
                let leader_epoch = request.leader_epoch;
                let event = Event::LogBounds { log, leader_epoch, start, end, settled: true };
                effects.push(ClientEffect::Record(event));
                self.found.insert(partition, end);
                self.searches.remove(&partition);
            }
            // The offsets are still changing.
            _ => self.retry(now_ns, partition),
        }
    }
}

impl Client for LogEnds {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>) {
        if self.done {
            return;
        }
        self.started |= matches!(input, Input::Start);
        let mut events = Vec::new();
        self.cluster.on_input(now.mono_ns, input, effects, &mut events);
        while !events.is_empty() {
            for next in std::mem::take(&mut events) {
                self.on_connection_event(now.mono_ns, next, effects, &mut events);
            }
        }
        self.drive(now.mono_ns, effects);
    }

    fn deadline(&self) -> Option<u64> {
        self.wake_ns
    }

    /// Logs without a settled end are not reported.
    fn stop_sending(&mut self) {
        self.searches.clear();
        if !self.done {
            self.wake_ns = Some(0);
        }
    }

    fn is_done(&self) -> bool {
        self.done
    }

    fn progress(&self) -> u64 {
        self.found.len() as u64
    }

    fn protocol_errors(&self) -> &[String] {
        &self.cluster.connections.protocol_errors
    }
}

/// Reads every log of a topic once, from its start to its end.
pub struct FinalReader {
    name: String,
    cluster: Cluster<ConsumerRequest>,
    fetcher: Fetcher,
    /// Logs that are not read to their end yet.
    ends: BTreeMap<u32, i64>,
    /// The pass was stopped and will stay incomplete.
    given_up: bool,
    complete: bool,
    started: bool,
    done: bool,
    wake_ns: Option<u64>,
}

impl FinalReader {
    /// `ends`: the result of a [`LogEnds`]. Logs without an end are not waited for, as in a real
    /// run; the checker then reports them as unknown.
    pub fn new(setup: Setup, target: Target, ends: &BTreeMap<u32, i64>) -> FinalReader {
        let control = Purpose::Control;
        FinalReader {
            cluster: Cluster::new(&setup, &target.name, control, REFRESH_MS, REQUEST_TIMEOUT_MS),
            fetcher: Fetcher::new(&setup, &target, FETCH),
            ends: ends.clone(),
            given_up: false,
            complete: false,
            started: false,
            done: false,
            wake_ns: None,
            name: setup.name,
        }
    }

    pub fn session(&self) -> Session {
        self.fetcher.session
    }

    /// Whether every log was read to its end.
    pub fn is_complete(&self) -> bool {
        self.complete
    }

    fn drive(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) {
        self.wake_ns = None;
        if self.done || !self.started {
            return;
        }
        let fetcher = &self.fetcher;
        self.ends.retain(|partition, end| fetcher.offset(*partition).is_none_or(|at| at < *end));
        if self.ends.is_empty() || self.given_up {
            self.complete = self.ends.is_empty();
            self.cluster.connections.close_all(effects);
            self.fetcher.close(self.complete, effects);
            self.done = true;
            return;
        }
        self.fetcher.drive(now_ns, &mut self.cluster, effects);
        self.cluster.drive(now_ns, effects);
        self.wake_ns = sooner(self.fetcher.wake_ns, self.cluster.deadline());
    }
}

impl Client for FinalReader {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>) {
        if self.done {
            return;
        }
        if matches!(input, Input::Start) {
            self.started = true;
            self.fetcher.open(&self.name, PassKind::Final, None, false, effects);
            self.fetcher.assign_all(effects);
        }
        let mut events = Vec::new();
        self.cluster.on_input(now.mono_ns, input, effects, &mut events);
        while !events.is_empty() {
            for next in std::mem::take(&mut events) {
                let out = &mut events;
                self.fetcher.on_connection_event(
                    now.mono_ns,
                    next,
                    &mut self.cluster,
                    effects,
                    out,
                );
            }
        }
        self.drive(now.mono_ns, effects);
    }

    fn deadline(&self) -> Option<u64> {
        self.wake_ns
    }

    fn stop_sending(&mut self) {
        self.given_up = true;
        if !self.done {
            self.wake_ns = Some(0);
        }
    }

    fn is_done(&self) -> bool {
        self.done
    }

    fn progress(&self) -> u64 {
        self.fetcher.read
    }

    fn protocol_errors(&self) -> &[String] {
        &self.cluster.connections.protocol_errors
    }
}

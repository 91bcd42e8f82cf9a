//! A producer with an open-loop schedule, batches by partition, and the retry rules of Kafka's
//! clients.
//!
//! Guarantees: every recorded send gets exactly one outcome, at the latest when its delivery
//! timeout expires; a stopped producer is done by then. Idempotence implies acks=all and at most
//! five requests in flight, as in real clients. The history has the effective settings.

mod accumulator;
mod outcome;
mod sending;

use crate::client::{Client, ClientEffect, Dialect, LIBRARY, Setup, Target};
use crate::connection::{ConnectionEvent, FailureReason, Purpose};
use crate::metadata::Cluster;
use crate::time::{MS, sooner};
use accumulator::{Batch, BatchRules, NextBatch, ProducerIdAndEpoch, Queue};
use generator::open_loop::{Due, OpenLoop};
use generator::stamp::{self, Filler, Stamp};
use model::history::{Event, Outcome, RecordId, Session};
use model::random::Random;
use model::settings::{Acks, ProducerSettings};
use node::step::{Input, Now};
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::batch::{Compression, Compressor};

/// `linger.ms`.
const LINGER_MS: u64 = 5;
/// How many batches of an idempotent producer a broker remembers.
const IDEMPOTENT_IN_FLIGHT_MAX: u32 = 5;

/// Identifies the response to a producer's request.
#[derive(Debug)]
enum Request {
    InitProducerId,
    /// The batches in the request: partition and batch number.
    Produce(Vec<(u32, u64)>),
}

pub struct Producer {
    setup: Setup,
    settings: scenario::Producer,
    target: Target,
    filler: Arc<Filler>,
    session: Session,
    dialect: Dialect,
    rules: BatchRules,
    cluster: Cluster<Request>,
    events: Vec<ConnectionEvent<Request>>,
    random: Random,
    /// `None` before the producer is started.
    schedule: Option<OpenLoop>,
    due: Vec<Due>,
    value: Vec<u8>,
    queues: Vec<Queue>,
    compressor: Compressor,
    /// Rotates over the partitions, so that each one gets its turn.
    next_partition: u32,
    identity: Option<ProducerIdAndEpoch>,
    producer_id_requested: bool,
    producer_id_retry_ns: u64,
    stopping: bool,
    done: bool,
    wake_ns: Option<u64>,
    progress: u64,
}

impl Producer {
    pub fn new(
        setup: Setup,
        settings: &scenario::Producer,
        target: Target,
        filler: Arc<Filler>,
    ) -> Producer {
        let mut settings = settings.clone();
        if settings.idempotence {
            settings.acks = Acks::All;
            settings.in_flight_requests_max =
                settings.in_flight_requests_max.min(IDEMPOTENT_IN_FLIGHT_MAX);
        }
        settings.in_flight_requests_max = settings.in_flight_requests_max.max(1);
        settings.batch_records_max = settings.batch_records_max.max(1);
        let compression = u8::try_from(settings.compression).ok().and_then(Compression::from_id);
        let rules = BatchRules {
            idempotent: settings.idempotence,
            single_in_flight: settings.in_flight_requests_max == 1,
            batch_records_max: settings.batch_records_max as usize,
            linger_ns: LINGER_MS * MS,
            compression: compression.expect("the scenario has an unknown compression id"),
        };
        let mut random = setup.random.clone();
        let dialect = Dialect::draw(&mut random);
        // The broker has its own request timeout. The client waits a little longer for its
        // response.
        let client_timeout_ms = settings.request_timeout_ms + settings.request_timeout_ms / 3;
        let refresh_ms = settings.metadata_refresh_ms;
        let cluster =
            Cluster::new(&setup, &target.name, Purpose::Data, refresh_ms, client_timeout_ms);
        Producer {
            session: setup.sessions.open(),
            dialect,
            rules,
            cluster,
            events: Vec::new(),
            random,
            schedule: None,
            due: Vec::new(),
            value: Vec::new(),
            queues: (0..target.partitions)
                .map(|_| Queue::starting_at(settings.first_sequence))
                .collect(),
            compressor: Compressor::default(),
            next_partition: 0,
            identity: None,
            producer_id_requested: false,
            producer_id_retry_ns: 0,
            stopping: false,
            done: false,
            wake_ns: None,
            progress: 0,
            setup,
            settings,
            target,
            filler,
        }
    }

    pub fn session(&self) -> Session {
        self.session
    }

    fn start(&mut self, now: Now, effects: &mut Vec<ClientEffect>) {
        let random = Random::new(self.random.next(), "load");
        self.schedule =
            Some(crate::load::schedule(&self.settings, &self.target, now.mono_ns, random));
        effects.push(ClientEffect::Record(Event::ProducerOpened {
            session: self.session,
            name: self.setup.name.clone(),
            settings: self.settings_in_force(),
        }));
    }

    fn settings_in_force(&self) -> ProducerSettings {
        let chosen = &self.settings;
        let pairs = [
            ("acks", chosen.acks.as_str().to_owned()),
            ("batch.num.messages", chosen.batch_records_max.to_string()),
            ("client.id", self.setup.name.clone()),
            ("compression.codec", self.rules.compression.name().to_owned()),
            ("enable.idempotence", chosen.idempotence.to_string()),
            ("linger.ms", LINGER_MS.to_string()),
            ("max.in.flight.requests.per.connection", chosen.in_flight_requests_max.to_string()),
            ("message.timeout.ms", chosen.delivery_timeout_ms.to_string()),
            ("metadata.max.age.ms", chosen.metadata_refresh_ms.to_string()),
            ("request.timeout.ms", chosen.request_timeout_ms.to_string()),
            ("retries", chosen.retries.to_string()),
            ("retry.backoff.ms", chosen.retry_backoff_ms.to_string()),
        ];
        let properties: BTreeMap<String, String> =
            pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        ProducerSettings {
            transactional_id: None,
            sends_per_key: None,
            record_bytes: None,
            acks: chosen.acks,
            idempotence: chosen.idempotence,
            retries: chosen.retries,
            in_flight_requests_max: chosen.in_flight_requests_max,
            properties,
            library: LIBRARY.to_owned(),
        }
    }

    /// Does everything that is due.
    fn drive(&mut self, now: Now, effects: &mut Vec<ClientEffect>) {
        self.wake_ns = None;
        if self.done || self.schedule.is_none() {
            return;
        }
        self.append_due(now, effects);
        self.expire(now.mono_ns, effects);
        if self.rules.idempotent {
            self.renumber(effects);
            self.request_producer_id(now.mono_ns, effects);
        }
        self.send_batches(now.mono_ns, effects);
        if self.stopping && self.queues.iter().all(|queue| queue.batches.is_empty()) {
            self.cluster.connections.close_all(effects);
            effects.push(ClientEffect::Record(Event::SessionClosed { session: self.session }));
            self.done = true;
            self.wake_ns = None;
            return;
        }
        self.cluster.drive(now.mono_ns, effects);
        self.plan_wake();
    }

    fn plan_wake(&mut self) {
        let mut wake_ns = sooner(self.wake_ns, self.cluster.deadline());
        if !self.stopping {
            wake_ns = sooner(wake_ns, self.schedule.as_ref().map(OpenLoop::next_due_ns));
        }
        let timeout_ns = self.settings.delivery_timeout_ms * MS;
        let oldest = self.queues.iter().filter_map(|queue| queue.batches.front());
        let expiry = oldest.map(|batch| batch.created_ns + timeout_ns).min();
        self.wake_ns = sooner(wake_ns, expiry);
    }

    fn append_due(&mut self, now: Now, effects: &mut Vec<ClientEffect>) {
        if self.stopping {
            return;
        }
        let mut due = std::mem::take(&mut self.due);
        due.clear();
        if let Some(schedule) = &mut self.schedule {
            schedule.take_due(now.mono_ns, &mut due);
        }
        for send in &due {
            let id = RecordId { session: self.session, sequence: send.sequence };
            let (log, intended_mono_ns) = (send.log, send.intended_mono_ns);
            effects.push(ClientEffect::Record(Event::Send { id, log, intended_mono_ns }));
            let stamp = Stamp { run: self.setup.run, id, log, timestamp_ms: now.wall_ms };
            let len = self.settings.record_bytes as usize;
            let key = self.target.key(send.sequence);
            let key = key.as_ref().map(|key| &key[..]);
            stamp::write(&stamp, key, len, &self.filler, &mut self.value);
            let queue = &mut self.queues[log.partition as usize];
            queue.append(now.mono_ns, now.wall_ms, send.sequence, key, &self.value, &self.rules);
        }
        self.due = due;
    }

    fn expire(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) {
        let timeout_ns = self.settings.delivery_timeout_ms * MS;
        for partition in 0..self.queues.len() {
            let queue = &mut self.queues[partition];
            while queue.batches.front().is_some_and(|batch| batch.created_ns + timeout_ns <= now_ns)
            {
                let maybe_appended = queue.batches[0].is_maybe_appended();
                let batch = queue.give_up(0);
                let outcome = outcome::given_up(maybe_appended, self.settings.acks);
                record(self.session, &batch, |_| outcome, Some("MessageTimedOut"), effects);
            }
        }
    }

    /// Bumps the producer epoch where a sequence gap cannot be filled any more.
    fn renumber(&mut self, effects: &mut Vec<ClientEffect>) {
        for queue in &mut self.queues {
            if !queue.needs_new_epoch() {
                continue;
            }
            let Some(identity) = &mut self.identity else { continue };
            identity.epoch =
                identity.epoch.checked_add(1).expect("fewer than 2^15 epochs in a run");
            for batch in queue.start_epoch() {
                record(self.session, &batch, |_| Outcome::Info, Some(&batch.error), effects);
            }
        }
    }
}

/// Records the outcome of every record of a batch.
fn record(
    session: Session,
    batch: &Batch,
    outcome: impl Fn(usize) -> Outcome,
    error: Option<&str>,
    effects: &mut Vec<ClientEffect>,
) {
    for (index, sequence) in batch.records.iter().enumerate() {
        let id = RecordId { session, sequence: *sequence };
        let (outcome, error) = (outcome(index), error.map(str::to_owned));
        effects.push(ClientEffect::Record(Event::Sent { id, outcome, error }));
    }
}

impl Client for Producer {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>) {
        if self.done {
            return;
        }
        if matches!(input, Input::Start) {
            self.start(now, effects);
        }
        let mut events = std::mem::take(&mut self.events);
        self.cluster.on_input(now.mono_ns, input, effects, &mut events);
        while !events.is_empty() {
            for next in std::mem::take(&mut events) {
                self.on_connection_event(now.mono_ns, next, effects, &mut events);
            }
        }
        self.events = events;
        self.drive(now, effects);
    }

    fn deadline(&self) -> Option<u64> {
        self.wake_ns
    }

    fn stop_sending(&mut self) {
        self.stopping = true;
        if !self.done {
            self.wake_ns = Some(0);
        }
    }

    fn is_done(&self) -> bool {
        self.done
    }

    fn progress(&self) -> u64 {
        self.progress
    }

    fn protocol_errors(&self) -> &[String] {
        &self.cluster.connections.protocol_errors
    }
}

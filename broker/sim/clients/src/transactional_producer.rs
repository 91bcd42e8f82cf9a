//! A producer that sends the records that are due in transactions, and commits or aborts them. A
//! [`crate::copier`] gives it the records of each transaction, and the offsets of a group that are
//! committed with them.
//!
//! Guarantees: one request at a time, repeated until its outcome is known, so each transaction of a
//! session has an ending. With `aborts_after_timeout`, an abort may replace the repetition of a
//! Produce. If the cluster ends the session (another one took its transactional id,
//! or its transaction was open too long), a new session continues with the same id.

mod offsets;
mod requests;

use crate::client::{Client, ClientEffect, LIBRARY, Setup, Target};
use crate::connection::{ConnectionEvent, Peer, Purpose};
use crate::keyed;
use crate::metadata::Cluster;
use crate::time::{jittered_ns, sooner};
use bytes::Bytes;
use generator::open_loop::{Due, OpenLoop};
use generator::stamp::{self, Filler, Stamp};
use model::history::{Ending, Event, LogRef, Outcome, RecordId, Session};
use model::random::Random;
use model::settings::{Acks, ProducerSettings};
use node::step::{Input, Now};
pub(crate) use offsets::GroupOffsets;
use requests::Request;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use wire::batch::{self, BatchBuilder, Compression};

/// The error of the sends that a producer abandons before it aborts.
pub const GAVE_UP: &str = "delivery timed out in a transaction";

/// What the producer does next.
enum State {
    /// The session has no producer id yet.
    Initializing,
    Idle,
    Open(Transaction),
}

struct Transaction {
    number: u64,
    commit: bool,
    /// Not acknowledged yet; the first one is sent.
    batches: VecDeque<Batch>,
    /// To be committed with the transaction, after the batches are acknowledged.
    offsets: Option<GroupOffsets>,
    records: u64,
    /// A batch with an unknown outcome was abandoned, so its sequence numbers may be used or not.
    has_abandoned_batch: bool,
}

/// An input record, and the partition of the output topic that its copy is sent to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Copy {
    pub input: LogRef,
    pub offset: i64,
    pub to: u32,
}

/// The records of a transaction for one partition.
struct Batch {
    partition: u32,
    records: Vec<RecordId>,
    bytes: Bytes,
    /// The coordinator has the partition in the transaction, or the partition's leader adds it.
    is_added: bool,
}

pub struct TransactionalProducer {
    setup: Setup,
    settings: scenario::Producer,
    transactions: scenario::Transactions,
    target: Target,
    filler: Arc<Filler>,
    session: Session,
    cluster: Cluster<Request>,
    random: Random,
    started: bool,
    /// Sends no records of its own.
    only_copies: bool,
    schedule: Option<OpenLoop>,
    /// Sends that are due and in no transaction yet.
    pending: VecDeque<Due>,
    /// The number of copies that were sent.
    copies: u64,
    coordinator: Option<i32>,
    group_coordinator: Option<i32>,
    producer: batch::Producer,
    /// InitProducerId asks for the next epoch of the present producer id (KIP-360).
    bumps_epoch: bool,
    /// The next sequence number of each partition.
    sequences: Vec<i32>,
    state: State,
    /// The number of the session's next transaction.
    next_transaction: u64,
    /// The ending of the last transaction, until it is taken.
    ending: Option<Ending>,
    /// How often a group's coordinator refused the offsets, because the member had lost its
    /// partitions.
    pub(crate) offsets_refused: u64,
    request_in_flight: bool,
    retry_at_ns: u64,
    stopping: bool,
    done: bool,
    wake_ns: Option<u64>,
    progress: u64,
}

impl TransactionalProducer {
    pub fn new(
        setup: Setup,
        settings: &scenario::Producer,
        transactions: scenario::Transactions,
        target: Target,
        filler: Arc<Filler>,
    ) -> TransactionalProducer {
        let client_timeout_ms = settings.request_timeout_ms + settings.request_timeout_ms / 3;
        let refresh_ms = settings.metadata_refresh_ms;
        let cluster =
            Cluster::new(&setup, &target.name, Purpose::Data, refresh_ms, client_timeout_ms);
        TransactionalProducer {
            session: setup.sessions.open(),
            cluster,
            random: setup.random.clone(),
            started: false,
            only_copies: false,
            schedule: None,
            pending: VecDeque::new(),
            copies: 0,
            coordinator: None,
            group_coordinator: None,
            producer: batch::Producer { id: -1, epoch: -1, base_sequence: 0 },
            bumps_epoch: false,
            sequences: vec![0; target.partitions as usize],
            state: State::Initializing,
            next_transaction: 0,
            ending: None,
            offsets_refused: 0,
            request_in_flight: false,
            retry_at_ns: 0,
            stopping: false,
            done: false,
            wake_ns: None,
            progress: 0,
            settings: settings.clone(),
            transactions,
            setup,
            target,
            filler,
        }
    }

    pub fn session(&self) -> Session {
        self.session
    }

    /// Sends only copies ([`TransactionalProducer::begin_copy`]).
    pub(crate) fn only_copies(mut self) -> TransactionalProducer {
        self.only_copies = true;
        self
    }

    /// Whether a transaction can begin.
    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.state, State::Idle)
    }

    /// Whether it has no producer epoch yet, or has lost it.
    pub(crate) fn is_initializing(&self) -> bool {
        matches!(self.state, State::Initializing)
    }

    /// The ending of the last transaction, once.
    pub(crate) fn take_ending(&mut self) -> Option<Ending> {
        self.ending.take()
    }

    fn start(&mut self, now: Now) {
        self.started = true;
        if self.only_copies {
            return;
        }
        let random = Random::new(self.random.next(), "load");
        self.schedule =
            Some(crate::load::schedule(&self.settings, &self.target, now.mono_ns, random));
    }

    fn settings_in_force(&self) -> ProducerSettings {
        let pairs = [
            ("acks", Acks::All.as_str().to_owned()),
            ("client.id", self.setup.name.clone()),
            ("enable.idempotence", "true".to_owned()),
            ("transaction.timeout.ms", self.transactions.timeout_ms.to_string()),
            ("transactional.id", self.setup.name.clone()),
        ];
        let properties: BTreeMap<String, String> =
            pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        ProducerSettings {
            transactional_id: Some(self.setup.name.clone()),
            sends_per_key: None,
            record_bytes: None,
            acks: Acks::All,
            idempotence: true,
            retries: self.settings.retries,
            in_flight_requests_max: 1,
            properties,
            library: LIBRARY.to_owned(),
        }
    }

    fn drive(&mut self, now: Now, effects: &mut Vec<ClientEffect>) {
        self.wake_ns = None;
        if self.done {
            return;
        }
        if !self.started {
            return;
        }
        if let Some(schedule) = self.schedule.as_mut().filter(|_| !self.stopping) {
            let mut due = Vec::new();
            schedule.take_due(now.mono_ns, &mut due);
            self.pending.extend(due);
        }
        if matches!(self.state, State::Idle) {
            if self.stopping {
                self.cluster.connections.close_all(effects);
                effects.push(ClientEffect::Record(Event::SessionClosed { session: self.session }));
                self.done = true;
                return;
            }
            self.begin(now, effects);
        }
        if !self.request_in_flight {
            if self.retry_at_ns > now.mono_ns {
                self.wake_ns = Some(self.retry_at_ns);
            } else {
                self.send_next_request(now.mono_ns, effects);
            }
        }
        self.cluster.drive(now.mono_ns, effects);
        let next_due_ns = self.schedule.as_ref().map(OpenLoop::next_due_ns);
        self.wake_ns = sooner(self.wake_ns, next_due_ns.filter(|_| !self.stopping));
        self.wake_ns = sooner(self.wake_ns, self.cluster.deadline());
    }

    /// Begins a transaction with the sends that are due.
    fn begin(&mut self, now: Now, effects: &mut Vec<ClientEffect>) {
        let count = self.random.below(u64::from(self.transactions.records_max.max(1))) + 1;
        let count = self.pending.len().min(usize::try_from(count).unwrap_or(usize::MAX));
        if count == 0 {
            return;
        }
        let sends: Vec<Due> = self.pending.drain(..count).collect();
        self.begin_with(now, &sends, None, effects);
    }

    /// Begins a transaction with copies of records that `reader` has read, and the group's offsets
    /// after them.
    pub(crate) fn begin_copy(
        &mut self,
        now: Now,
        copies: &[Copy],
        (reader, mut offsets): (Session, GroupOffsets),
        effects: &mut Vec<ClientEffect>,
    ) {
        assert!(self.is_idle(), "one transaction at a time");
        let first = self.copies;
        self.copies += copies.len() as u64;
        let due = |(copy, sequence): (&Copy, u64)| Due {
            sequence,
            log: LogRef { topic: self.target.topic, partition: copy.to },
            intended_mono_ns: now.mono_ns,
        };
        let sends: Vec<Due> = copies.iter().zip(first..).map(due).collect();
        self.begin_with(now, &sends, Some(reader), effects);
        for (copy, sequence) in copies.iter().zip(first..) {
            let id = RecordId { session: self.session, sequence };
            let copied = Event::Copied { id, log: copy.input, offset: copy.offset, count: None };
            effects.push(ClientEffect::Record(copied));
        }
        let State::Open(transaction) = &mut self.state else { return };
        effects.push(ClientEffect::Record(Event::OffsetsInTransaction {
            session: self.session,
            transaction: transaction.number,
            reader,
            offsets: offsets.offsets.clone(),
        }));
        offsets.is_added = self.transactions.epoch_per_transaction;
        transaction.offsets = Some(offsets);
    }

    fn begin_with(
        &mut self,
        now: Now,
        sends: &[Due],
        reader: Option<Session>,
        effects: &mut Vec<ClientEffect>,
    ) {
        let (session, number) = (self.session, self.next_transaction);
        self.next_transaction += 1;
        let began = Event::TransactionBegan { session, transaction: number, reader };
        effects.push(ClientEffect::Record(began));
        let mut by_partition: BTreeMap<u32, (Vec<RecordId>, BatchBuilder)> = BTreeMap::new();
        let mut value = Vec::new();
        for send in sends {
            let id = RecordId { session, sequence: send.sequence };
            let (log, intended_mono_ns) = (send.log, send.intended_mono_ns);
            effects.push(ClientEffect::Record(Event::Send { id, log, intended_mono_ns }));
            let stamp = Stamp { run: self.setup.run, id, log, timestamp_ms: now.wall_ms };
            let len = self.settings.record_bytes as usize;
            let key = self.target.key(send.sequence);
            let key = key.as_ref().map(|key| &key[..]);
            stamp::write(&stamp, key, len, &self.filler, &mut value);
            let base_sequence = self.sequences[log.partition as usize];
            let producer = batch::Producer { base_sequence, ..self.producer };
            let (records, builder) = by_partition.entry(log.partition).or_insert_with(|| {
                let builder = BatchBuilder::new(Compression::None);
                (Vec::new(), builder.producer(producer).transactional())
            });
            keyed::append(builder, now.wall_ms, send.sequence, key, &value);
            records.push(id);
        }
        let is_added = self.transactions.epoch_per_transaction;
        let batches = by_partition.into_iter().map(|(partition, (records, builder))| Batch {
            partition,
            records,
            bytes: builder.build(0, -1),
            is_added,
        });
        let batches = batches.collect();
        let commit = self.random.below(100) >= u64::from(self.transactions.abort_percent);
        let records = sends.len() as u64;
        self.state = State::Open(Transaction {
            number,
            commit,
            batches,
            offsets: None,
            records,
            has_abandoned_batch: false,
        });
    }

    /// The first batch of the transaction is acknowledged.
    fn acknowledged(&mut self, base_offset: i64, effects: &mut Vec<ClientEffect>) {
        let State::Open(transaction) = &mut self.state else { return };
        let Some(batch) = transaction.batches.pop_front() else { return };
        for (id, offset) in batch.records.iter().zip(base_offset..) {
            let outcome = Outcome::Ok { offset: (base_offset >= 0).then_some(offset) };
            effects.push(ClientEffect::Record(Event::Sent { id: *id, outcome, error: None }));
        }
        let sequence = &mut self.sequences[batch.partition as usize];
        *sequence += i32::try_from(batch.records.len()).expect("few records");
        self.end_if_complete(effects);
    }

    /// Once all parts of the transaction are acknowledged, EndTxn is the next request.
    fn end_if_complete(&self, effects: &mut Vec<ClientEffect>) {
        let State::Open(transaction) = &self.state else { return };
        if transaction.batches.is_empty() && transaction.offsets.is_none() {
            let (session, number) = (self.session, transaction.number);
            let commit = transaction.commit;
            let ending = Event::TransactionEnding { session, transaction: number, commit };
            effects.push(ClientEffect::Record(ending));
        }
    }

    /// The outcome of a Produce is unknown: it may still arrive, even after the abort.
    fn maybe_give_up(&mut self, effects: &mut Vec<ClientEffect>) {
        let State::Open(transaction) = &mut self.state else { return };
        if !self.settings.aborts_after_timeout || self.random.below(3) == 0 {
            return;
        }
        for id in transaction.batches.drain(..).flat_map(|batch| batch.records) {
            let (outcome, error) = (Outcome::Info, Some(GAVE_UP.to_owned()));
            effects.push(ClientEffect::Record(Event::Sent { id, outcome, error }));
        }
        (transaction.commit, transaction.offsets) = (false, None);
        transaction.has_abandoned_batch = true;
        self.end_if_complete(effects);
    }

    fn ended(&mut self, effects: &mut Vec<ClientEffect>) {
        let State::Open(transaction) = &self.state else { return };
        let ending = if transaction.commit { Ending::Committed } else { Ending::Aborted };
        let (session, number) = (self.session, transaction.number);
        let ended = Event::TransactionEnded { session, transaction: number, ending, error: None };
        effects.push(ClientEffect::Record(ended));
        self.progress += transaction.records;
        self.ending = Some(ending);
        // With KIP-890, the response to EndTxn has the next epoch.
        if transaction.has_abandoned_batch && !self.transactions.epoch_per_transaction {
            (self.state, self.bumps_epoch) = (State::Initializing, true);
            self.open_next_session(effects);
        } else {
            self.state = State::Idle;
        }
    }

    fn open_next_session(&mut self, effects: &mut Vec<ClientEffect>) {
        effects.push(ClientEffect::Record(Event::SessionClosed { session: self.session }));
        self.session = self.setup.sessions.open();
        self.next_transaction = 0;
    }

    /// The session cannot continue: its open transaction has an unknown outcome, and a new session
    /// begins.
    fn replace_session(&mut self, error: &str, effects: &mut Vec<ClientEffect>) {
        self.bumps_epoch = false;
        if let State::Open(transaction) = std::mem::replace(&mut self.state, State::Initializing) {
            for id in transaction.batches.iter().flat_map(|batch| &batch.records) {
                let (outcome, error) = (Outcome::Info, Some(error.to_owned()));
                effects.push(ClientEffect::Record(Event::Sent { id: *id, outcome, error }));
            }
            effects.push(ClientEffect::Record(Event::TransactionEnded {
                session: self.session,
                transaction: transaction.number,
                ending: Ending::Info,
                error: Some(error.to_owned()),
            }));
            self.open_next_session(effects);
            self.ending = Some(Ending::Info);
        }
    }

    /// The session has its producer id; earlier sessions with its transactional id are fenced.
    fn initialized(&mut self, id: i64, epoch: i16, effects: &mut Vec<ClientEffect>) {
        self.continue_as(id, epoch);
        self.state = State::Idle;
        effects.push(ClientEffect::Record(Event::ProducerOpened {
            session: self.session,
            name: self.setup.name.clone(),
            settings: self.settings_in_force(),
        }));
    }

    /// A new producer epoch begins with sequence number 0 in each partition.
    fn continue_as(&mut self, id: i64, epoch: i16) {
        self.producer = batch::Producer { id, epoch, base_sequence: 0 };
        self.sequences.fill(0);
    }

    fn retry(&mut self, now_ns: u64) {
        let backoff_ms = self.settings.retry_backoff_ms.max(10);
        self.retry_at_ns = now_ns + jittered_ns(&mut self.random, backoff_ms);
    }
}

impl Client for TransactionalProducer {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>) {
        if self.done {
            return;
        }
        if matches!(input, Input::Start) {
            self.start(now);
        }
        let mut events = Vec::new();
        self.cluster.on_input(now.mono_ns, input, effects, &mut events);
        while !events.is_empty() {
            for next in std::mem::take(&mut events) {
                self.on_connection_event(now.mono_ns, next, effects, &mut events);
            }
        }
        self.drive(now, effects);
    }

    fn deadline(&self) -> Option<u64> {
        self.wake_ns
    }

    fn stop_sending(&mut self) {
        self.stopping = true;
        self.pending.clear();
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

/// The connection for requests to the transaction coordinator.
fn coordinator_peer(broker: i32) -> Peer {
    Peer { broker, purpose: Purpose::Group }
}

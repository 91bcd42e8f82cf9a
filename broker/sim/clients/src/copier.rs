//! A group member that copies the records of a topic to another one, in transactions that also
//! commit the group's offsets (consume-transform-produce, KIP-98 and KIP-447).
//!
//! Guarantees: like a correct application, it starts again from the committed offsets after each
//! transaction that was not certainly committed, and fetches none while its own transaction is
//! open. Each copy goes to the partition with the number of the input's. The input of each copy is
//! in the history. When it is stopped, it ends its transaction and fetches the committed offsets
//! before it leaves the group.

use crate::client::{Client, ClientEffect, Setup, Target};
use crate::consumer::Consumer;
use crate::group::CommittedOffsets;
use crate::time::sooner;
use crate::transactional_producer::{Copy, GroupOffsets, TransactionalProducer};
use generator::stamp::Filler;
use model::history::{Ending, Event, LogRef, ReaderEvent, Session};
use node::step::{Input, Now};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Added to the producer's connection numbers, so that they differ from the consumer's.
const OF_PRODUCER: u32 = 1 << 30;

pub struct Copier {
    consumer: Consumer,
    producer: TransactionalProducer,
    committed_offsets: CommittedOffsets,
    group: String,
    from: Target,
    copies_max: usize,
    /// Records that were read since the last assignment and are in no transaction yet.
    read: VecDeque<(LogRef, i64)>,
    open: Option<OpenTransaction>,
    /// When the last transaction ended.
    ended_ns: u64,
    has_joined: bool,
    stopping: bool,
    progress: u64,
    wake_ns: Option<u64>,
}

struct OpenTransaction {
    /// The group's offsets after the copied records.
    offsets: Vec<(LogRef, i64)>,
    copies: u64,
    /// When the commit was requested.
    commit_ns: Option<u64>,
}

impl Copier {
    pub fn new(
        setup: Setup,
        settings: &scenario::Copier,
        (from, to): (Target, Target),
        committed_offsets: CommittedOffsets,
        filler: Arc<Filler>,
    ) -> Copier {
        let of_producer = Setup { incarnation: setup.incarnation | OF_PRODUCER, ..setup.clone() };
        let transactions = settings.transactions;
        let producer =
            TransactionalProducer::new(of_producer, &settings.producer, transactions, to, filler);
        let consumer =
            Consumer::new(setup, &settings.consumer, from.clone(), committed_offsets.clone());
        Copier {
            consumer: consumer.commits_in_transactions(),
            producer: producer.only_copies(),
            committed_offsets,
            group: settings.consumer.group.clone().unwrap_or_default(),
            from,
            copies_max: transactions.records_max.max(1) as usize,
            read: VecDeque::new(),
            open: None,
            ended_ns: 0,
            has_joined: false,
            stopping: false,
            progress: 0,
            wake_ns: None,
        }
    }

    /// How often the group's coordinator refused its offsets, because it had lost its partitions.
    pub fn offsets_refused(&self) -> u64 {
        self.producer.offsets_refused
    }

    pub fn consumer(&self) -> &Consumer {
        &self.consumer
    }

    pub(crate) fn producer(&self) -> &TransactionalProducer {
        &self.producer
    }

    /// The current session of its producer.
    pub fn session(&self) -> Session {
        self.producer.session()
    }

    /// Notes what the consumer received, and when the producer requested a commit.
    fn observe(&mut self, now_ns: u64, effects: &[ClientEffect]) {
        for effect in effects {
            let ClientEffect::Record(event) = effect else { continue };
            match event {
                Event::Polled { log, records, .. } => {
                    self.read.extend(records.iter().map(|(offset, _)| (*log, *offset)));
                }
                Event::Reader {
                    what: ReaderEvent::Assigned { .. } | ReaderEvent::Revoked { .. },
                    ..
                } => self.read.clear(),
                Event::TransactionEnding { commit: true, .. } => {
                    let Some(open) = &mut self.open else { continue };
                    open.commit_ns = Some(now_ns);
                    for (log, offset) in &open.offsets {
                        self.committed_offsets.sent(now_ns, &self.group, log.partition, *offset);
                    }
                }
                _ => {}
            }
        }
    }

    /// Handles the end of a transaction. Returns whether the next one can begin.
    fn has_ended(&mut self, now_ns: u64, effects: &mut Vec<ClientEffect>) -> bool {
        if !self.producer.is_idle() {
            return false;
        }
        let Some(ending) = self.producer.take_ending() else { return true };
        let Some(open) = self.open.take() else { return true };
        self.ended_ns = now_ns;
        match (ending, open.commit_ns) {
            (Ending::Committed, Some(commit_ns)) => {
                for (log, offset) in open.offsets {
                    let (group, committed) = (&self.group, (log.partition, offset));
                    self.committed_offsets.acknowledged(now_ns, commit_ns, group, committed);
                }
                self.progress += open.copies;
            }
            _ => self.consumer.return_to_committed(effects),
        }
        true
    }

    /// Begins a transaction with the next records.
    fn begin(&mut self, now: Now, effects: &mut Vec<ClientEffect>) {
        let Some(membership) = self.consumer.membership().filter(|_| !self.read.is_empty()) else {
            return;
        };
        let count = self.read.len().min(self.copies_max);
        let copy = |(input, offset): (LogRef, i64)| Copy { input, offset, to: input.partition };
        let copies: Vec<Copy> = self.read.drain(..count).map(copy).collect();
        let next: BTreeMap<LogRef, i64> =
            copies.iter().map(|copy| (copy.input, copy.offset + 1)).collect();
        let offsets: Vec<(LogRef, i64)> = next.into_iter().collect();
        self.open = Some(OpenTransaction {
            offsets: offsets.clone(),
            copies: copies.len() as u64,
            commit_ns: None,
        });
        let topic = self.from.name.clone();
        let of_group = GroupOffsets { membership, topic, offsets, is_added: false };
        let reader = self.consumer.session();
        self.producer.begin_copy(now, &copies, (reader, of_group), effects);
    }

    /// Whether the committed offsets of all partitions were fetched after the last transaction.
    fn knows_committed_offsets(&self) -> bool {
        let is_known = |partition: u32| {
            let latest = self.committed_offsets.latest(&self.group, partition);
            latest.is_some_and(|(read, _)| read.requested_ns > self.ended_ns)
        };
        (0..self.from.partitions).all(is_known)
    }
}

impl Client for Copier {
    fn step(&mut self, now: Now, input: Input, effects: &mut Vec<ClientEffect>) {
        let (now_ns, before) = (now.mono_ns, effects.len());
        self.producer.step(now, input.clone(), effects);
        if self.has_joined {
            self.consumer.set_transaction_is_open(!self.producer.is_idle());
            self.consumer.step(now, input, effects);
        }
        self.observe(now_ns, &effects[before..]);
        self.wake_ns = None;
        let before = effects.len();
        if !self.has_ended(now_ns, effects) {
            return;
        }
        if !self.has_joined {
            // InitProducerId comes first: it ends an open transaction of the process before.
            self.has_joined = true;
            self.consumer.step(now, Input::Start, effects);
        }
        if !self.stopping {
            self.begin(now, effects);
        } else if self.knows_committed_offsets() {
            self.consumer.stop_sending();
            self.producer.stop_sending();
        }
        self.consumer.set_transaction_is_open(!self.producer.is_idle());
        self.producer.step(now, Input::Tick, effects);
        self.consumer.step(now, Input::Tick, effects);
        self.observe(now_ns, &effects[before..]);
    }

    fn deadline(&self) -> Option<u64> {
        let of_consumer = self.consumer.deadline().filter(|_| self.has_joined);
        sooner(self.wake_ns, sooner(of_consumer, self.producer.deadline()))
    }

    fn stop_sending(&mut self) {
        self.stopping = true;
        self.wake_ns = Some(0);
    }

    fn is_done(&self) -> bool {
        self.producer.is_done() && self.consumer.is_done()
    }

    /// The number of records whose copies are committed.
    fn progress(&self) -> u64 {
        self.progress
    }

    fn protocol_errors(&self) -> &[String] {
        match self.producer.protocol_errors() {
            [] => self.consumer.protocol_errors(),
            errors => errors,
        }
    }
}

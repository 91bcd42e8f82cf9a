//! Converts the events of a highwater history to operations as Jepsen defines them, for EDN export
//! and for the search for cycles.
//!
//! A transaction is one operation from its begin to its end, a plain send is one from its intent to
//! its outcome, and the records of one log that a poll returned are one. When a poll was invoked,
//! and empty polls, are not in a history, so they are not in the result. A Jepsen process performs
//! one operation at a time: concurrent sends of a session get separate processes. Settings and
//! phases are omitted.
//!
//! The polls of a transaction belong to its producer's process, all others to the reader's. If a
//! poll of a process need not follow the one before it, the operation has a rebalance log with its
//! key: the reader moved, or polled for the other process in between.

use super::{Ending, Event, LogRef, Outcome, ReaderEvent, RecordId, Seen, Session, Time, TopicRef};
use crate::operation::{
    Atom, Batch, Function, MicroOperation, Operation, Polled, Rebalance, SendOffset, Shape, Stage,
};
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

/// Keys of one topic: Kafka numbers partitions with 31 bits.
const KEYS_PER_TOPIC: i64 = 1 << 31;
/// Values of one producer session.
const VALUES_PER_SESSION: i64 = 1 << 36;
/// Distance between the processes of a session's concurrent sends.
const PROCESS_STRIDE: i64 = 1 << 32;

/// The key of a log.
pub fn key_of(log: LogRef) -> Atom {
    let number =
        i64::from(log.topic.0) * KEYS_PER_TOPIC + i64::from(log.partition) % KEYS_PER_TOPIC;
    Atom::number(number).expect("a key is never negative")
}

/// The log of a key.
pub fn log_of(key: Atom) -> Option<LogRef> {
    let number = key.as_number().filter(|number| *number >= 0)?;
    let topic = TopicRef(u32::try_from(number / KEYS_PER_TOPIC).ok()?);
    Some(LogRef { topic, partition: u32::try_from(number % KEYS_PER_TOPIC).ok()? })
}

/// The value of a record, unique within a history.
pub fn value_of(id: RecordId) -> Atom {
    let sequence = i64::try_from(id.sequence % VALUES_PER_SESSION as u64).unwrap_or(0);
    let number = (i64::from(id.session.0) % (1 << 27)) * VALUES_PER_SESSION + sequence;
    Atom::number(number).expect("a value is never negative")
}

/// The record of a value.
pub fn id_of(value: Atom) -> Option<RecordId> {
    let number = value.as_number().filter(|number| *number >= 0)?;
    let session = Session(u32::try_from(number / VALUES_PER_SESSION).ok()?);
    Some(RecordId { session, sequence: (number % VALUES_PER_SESSION).unsigned_abs() })
}

/// Calls `each` with the name of everything in an event that operations cannot express.
pub fn omitted(event: &Event, mut each: impl FnMut(&'static str)) {
    let name = match event {
        Event::Send { .. }
        | Event::Sent { .. }
        | Event::TransactionBegan { .. }
        | Event::TransactionEnded { .. }
        | Event::Operation { .. } => return,
        Event::Polled { records, .. } => {
            for (_, seen) in records {
                match seen {
                    Seen::Record(_) => {}
                    Seen::Corrupted(_) => each("that a record was corrupted"),
                    Seen::Misplaced { .. } => each("that a record was misplaced"),
                    Seen::Foreign => each("foreign record"),
                }
            }
            return;
        }
        Event::Reader { what: ReaderEvent::Assigned { .. }, .. } => return,
        Event::Reader { .. } => "reader",
        Event::Run { .. } => "run",
        Event::Topic { .. } => "topic",
        Event::Settings { .. } => "settings",
        Event::TopicDeleted { .. } => "topic_deleted",
        Event::Phase { .. } => "phase",
        Event::ProducerOpened { .. } => "producer_opened",
        Event::ConsumerOpened { .. } => "consumer_opened",
        Event::SessionClosed { .. } => "session_closed",
        Event::PassBegan { .. } => "pass_began",
        Event::PassEnded { .. } => "pass_ended",
        Event::LogBounds { .. } => "log_bounds",
        Event::LogVanished { .. } => "log_vanished",
        Event::RecordsDeleted { .. } => "records_deleted",
        Event::TransactionEnding { .. } => "transaction_ending",
        Event::OffsetsInTransaction { .. } => "offsets_in_transaction",
        Event::Copied { .. } => "copied",
        Event::Joined { .. } => "joined",
        Event::Processed { .. } => "processed",
        Event::CommitBegan { .. } => "commit_began",
        Event::CommitEnded { .. } => "commit_ended",
        Event::CommittedSeen { .. } => "committed_seen",
        Event::GroupReset { .. } => "group_reset",
        Event::HarnessPaused { .. } => "harness_paused",
        Event::ShareSubscribed { .. } => "share_subscribed, with the member's polls",
        Event::Acquired { .. } => "acquired",
        Event::AcknowledgeBegan { .. } => "acknowledge_began",
        Event::AcknowledgeEnded { .. } => "acknowledge_ended",
        Event::ShareProgressSeen { .. } => "share_progress_seen",
        Event::TieringTested => "tiering_tested",
        Event::TiersSeen { .. } => "tiers_seen",
        Event::Searched { .. } => "searched",
        Event::SearchFailed { .. } => "search_failed",
    };
    each(name);
}

/// A transaction that has not ended.
struct OpenTransaction {
    reader: Option<Session>,
    operation: Operation,
    /// The index of each send among the micro-operations, by sequence.
    sends: FxHashMap<u64, usize>,
}

/// A send outside transactions that has no outcome yet.
#[derive(Clone, Copy)]
struct PlainSend {
    lane: u32,
    key: Atom,
}

/// By reader: the keys whose next poll need not follow the one before it in the same process.
#[derive(Default)]
struct Moves {
    outside_transactions: FxHashMap<u32, BTreeSet<Atom>>,
    in_transactions: FxHashMap<u32, BTreeSet<Atom>>,
}

impl Moves {
    fn by_reader(&mut self, in_transaction: bool) -> &mut FxHashMap<u32, BTreeSet<Atom>> {
        if in_transaction { &mut self.in_transactions } else { &mut self.outside_transactions }
    }
}

/// The lanes of one session. A lane is a process that performs its sends one at a time.
#[derive(Default)]
struct Lanes {
    free: Vec<u32>,
    count: u32,
}

impl Lanes {
    /// A free lane, or else a new one.
    fn take(&mut self) -> u32 {
        if let Some(lane) = self.free.pop() {
            return lane;
        }
        self.count += 1;
        self.count - 1
    }
}

/// Converts events to operations.
#[derive(Default)]
pub struct OperationConverter {
    transactions: FxHashMap<u32, OpenTransaction>,
    /// By reader: the session in whose transaction it polls.
    readers: FxHashMap<u32, u32>,
    /// Members of share groups. A poll of an operation continues the one before it, and theirs do
    /// not.
    share_members: BTreeSet<Session>,
    plain: FxHashMap<RecordId, PlainSend>,
    /// `None`: operations do not say how readers moved between them.
    moves: Option<Moves>,
    /// By session.
    lanes: FxHashMap<u32, Lanes>,
    index: u64,
    last_ns: i64,
    /// The previous operation, whose memory the next one reuses.
    spare: Operation,
}

impl OperationConverter {
    /// A converter whose polls have a rebalance log if their reader has moved.
    pub fn new() -> OperationConverter {
        OperationConverter { moves: Some(Moves::default()), ..OperationConverter::default() }
    }

    /// A converter for a search that does not compare the polls of different operations.
    pub fn without_moves() -> OperationConverter {
        OperationConverter::default()
    }

    /// Whether the reader's polls currently belong to a transaction.
    pub fn reads_in_transaction(&self, reader: Session) -> bool {
        self.readers.contains_key(&reader.0)
    }

    /// Takes the next event, and calls `give` with each operation that it invokes or completes.
    pub fn feed(&mut self, time: &Time, event: &Event, mut give: impl FnMut(&Operation)) {
        self.last_ns = i64::try_from(time.mono_ns).unwrap_or(i64::MAX);
        match event {
            Event::Send { id, log, .. } => self.send(*id, key_of(*log), &mut give),
            Event::Sent { id, outcome, error } => {
                self.sent(*id, *outcome, error.as_deref(), &mut give);
            }
            Event::ShareSubscribed { reader, .. } => {
                self.share_members.insert(*reader);
            }
            Event::Polled { reader, .. } if self.share_members.contains(reader) => {}
            Event::Polled { reader, log, records, .. } => {
                self.polled(*reader, key_of(*log), records, &mut give);
            }
            Event::Reader { reader, what, .. } => self.moved(*reader, what, &mut give),
            Event::TransactionBegan { session, reader, .. } => {
                self.began(*session, *reader, &mut give);
            }
            Event::TransactionEnded { session, ending, error, .. } => {
                self.ended(*session, *ending, error.as_deref(), &mut give);
            }
            _ => {}
        }
    }

    /// Call it after the last event: completes open transactions as indeterminate, with what they
    /// had done.
    pub fn finish(&mut self, mut give: impl FnMut(&Operation)) {
        let mut open: Vec<u32> = self.transactions.keys().copied().collect();
        open.sort_unstable();
        for session in open {
            self.ended(Session(session), Ending::Info, None, &mut give);
        }
    }

    fn give(&mut self, mut operation: Operation, give: &mut impl FnMut(&Operation)) -> Operation {
        operation.index = Some(self.index);
        operation.time_ns = Some(self.last_ns);
        self.index += 1;
        give(&operation);
        operation
    }

    /// Creates an operation of a process, reusing the memory of the previous one.
    fn make(&mut self, process: i64, stage: Stage, function: Function) -> Operation {
        let mut operation = std::mem::take(&mut self.spare);
        operation.clear();
        operation.process = Atom::number(process);
        operation.stage = Some(stage);
        operation.function = Some(function);
        operation.shape = Shape::MicroOperations;
        operation
    }

    fn began(
        &mut self,
        session: Session,
        reader: Option<Session>,
        give: &mut impl FnMut(&Operation),
    ) {
        if self.transactions.contains_key(&session.0) {
            self.ended(session, Ending::Info, None, give);
        }
        let process = i64::from(session.0);
        let invoked = self.make(process, Stage::Invoke, Function::Txn);
        self.spare = self.give(invoked, give);
        let operation = Operation {
            process: Atom::number(process),
            function: Some(Function::Txn),
            shape: Shape::MicroOperations,
            ..Operation::default()
        };
        self.readers.extend(reader.map(|reader| (reader.0, session.0)));
        let open = OpenTransaction { reader, operation, sends: FxHashMap::default() };
        self.transactions.insert(session.0, open);
    }

    fn ended(
        &mut self,
        session: Session,
        ending: Ending,
        error: Option<&str>,
        give: &mut impl FnMut(&Operation),
    ) {
        let Some(mut open) = self.transactions.remove(&session.0) else { return };
        if let Some(reader) = open.reader {
            self.readers.remove(&reader.0);
            // Only the polls of committed transactions count for the position of a process.
            if ending != Ending::Committed {
                let polled = open.operation.batches.iter().map(|batch| batch.key);
                self.add_moves(reader, true, polled);
            }
        }
        open.operation.stage = Some(match ending {
            Ending::Committed => Stage::Ok,
            Ending::Aborted => Stage::Fail,
            Ending::Info => Stage::Info,
        });
        open.operation.error = error.map(text);
        self.give(open.operation, give);
    }

    fn send(&mut self, id: RecordId, key: Atom, give: &mut impl FnMut(&Operation)) {
        let send = MicroOperation::Send { key, value: value_of(id), offset: SendOffset::Absent };
        if let Some(open) = self.transactions.get_mut(&id.session.0) {
            open.sends.insert(id.sequence, open.operation.micro_operations.len());
            open.operation.micro_operations.push(send);
            return;
        }
        let lane = self.lanes.entry(id.session.0).or_default().take();
        self.plain.insert(id, PlainSend { lane, key });
        let mut invoked = self.make(process_of(id.session, lane), Stage::Invoke, Function::Send);
        invoked.micro_operations.push(send);
        self.spare = self.give(invoked, give);
    }

    fn sent(
        &mut self,
        id: RecordId,
        outcome: Outcome,
        error: Option<&str>,
        give: &mut impl FnMut(&Operation),
    ) {
        let known = match outcome {
            Outcome::Ok { offset: Some(offset) } => SendOffset::Known(offset),
            Outcome::Ok { offset: None } => SendOffset::Unknown,
            Outcome::Fail | Outcome::Info | Outcome::Unacknowledged => SendOffset::Absent,
        };
        if let Some(open) = self.transactions.get_mut(&id.session.0) {
            let at = open.sends.get(&id.sequence);
            let slot = at.and_then(|at| open.operation.micro_operations.get_mut(*at));
            if let Some(MicroOperation::Send { offset, .. }) = slot {
                *offset = known;
            }
            return;
        }
        let Some(PlainSend { lane, key }) = self.plain.remove(&id) else { return };
        let stage = match outcome {
            Outcome::Ok { .. } => Stage::Ok,
            Outcome::Fail => Stage::Fail,
            // With acks=0 the outcome is not known either.
            Outcome::Info | Outcome::Unacknowledged => Stage::Info,
        };
        let mut done = self.make(process_of(id.session, lane), stage, Function::Send);
        done.micro_operations.push(MicroOperation::Send {
            key,
            value: value_of(id),
            offset: known,
        });
        done.error = error.map(text);
        self.spare = self.give(done, give);
        // Jepsen never reuses a process after an indeterminate operation.
        if stage != Stage::Info {
            self.lanes.entry(id.session.0).or_default().free.push(lane);
        }
    }

    fn polled(
        &mut self,
        reader: Session,
        key: Atom,
        records: &[(i64, Seen)],
        give: &mut impl FnMut(&Operation),
    ) {
        let seen = records.iter().filter_map(|(offset, what)| match what {
            Seen::Record(id) | Seen::Corrupted(id) | Seen::Misplaced { id, .. } => {
                Some(Polled { offset: Some(*offset), value: value_of(*id) })
            }
            Seen::Foreign => None,
        });
        let owner = self.readers.get(&reader.0).copied();
        let moved = self.take_moves(reader, owner.is_some());
        self.add_moves(reader, owner.is_none(), [key]);
        if let Some(open) = owner.and_then(|session| self.transactions.get_mut(&session)) {
            push_moves(&mut open.operation, moved);
            push_poll(&mut open.operation, key, seen);
            return;
        }
        let process = i64::from(reader.0);
        let mut invoked = self.make(process, Stage::Invoke, Function::Poll);
        invoked.micro_operations.push(MicroOperation::PollPending);
        self.spare = self.give(invoked, give);
        let mut done = self.make(process, Stage::Ok, Function::Poll);
        push_moves(&mut done, moved);
        push_poll(&mut done, key, seen);
        self.spare = self.give(done, give);
    }

    fn add_moves(
        &mut self,
        reader: Session,
        in_transaction: bool,
        keys: impl IntoIterator<Item = Atom>,
    ) {
        if let Some(moves) = &mut self.moves {
            moves.by_reader(in_transaction).entry(reader.0).or_default().extend(keys);
        }
    }

    fn take_moves(&mut self, reader: Session, in_transaction: bool) -> BTreeSet<Atom> {
        let Some(moves) = &mut self.moves else { return BTreeSet::new() };
        moves.by_reader(in_transaction).remove(&reader.0).unwrap_or_default()
    }

    /// A change of a reader's position: within a transaction an entry of its rebalance log,
    /// otherwise an assign operation.
    fn moved(&mut self, reader: Session, what: &ReaderEvent, give: &mut impl FnMut(&Operation)) {
        let (word, keys): (&str, Vec<Atom>) = match what {
            ReaderEvent::Assigned { logs } => {
                (":assigned", logs.iter().map(|(log, _)| key_of(*log)).collect())
            }
            ReaderEvent::Revoked { logs } => {
                (":revoked", logs.iter().map(|log| key_of(*log)).collect())
            }
            ReaderEvent::Seek { log, .. } | ReaderEvent::OutOfRange { log, .. } => {
                (":assigned", vec![key_of(*log)])
            }
            ReaderEvent::EndOfLog { .. } | ReaderEvent::Error { .. } => return,
        };
        let owner = self.readers.get(&reader.0).copied();
        if let Some(open) = owner.and_then(|session| self.transactions.get_mut(&session)) {
            let entry =
                Rebalance { kind: Some(word.to_owned()), keys: keys.clone(), rest: Vec::new() };
            open.operation.rebalance_log.get_or_insert_default().push(entry);
            return self.add_moves(reader, false, keys);
        }
        let from_start = match what {
            ReaderEvent::Assigned { logs } => logs.iter().all(|(_, from)| from.is_none()),
            _ => false,
        };
        self.add_moves(reader, true, keys.iter().copied());
        if !from_start {
            self.add_moves(reader, false, keys.iter().copied());
        }
        if !matches!(what, ReaderEvent::Assigned { .. }) {
            return;
        }
        for stage in [Stage::Invoke, Stage::Ok] {
            let mut assigned = self.make(i64::from(reader.0), stage, Function::Assign);
            assigned.shape = Shape::Keys;
            assigned.keys.extend(&keys);
            assigned.seek_to_beginning = from_start.then_some(true);
            self.spare = self.give(assigned, give);
        }
    }
}

fn process_of(session: Session, lane: u32) -> i64 {
    i64::from(session.0) + i64::from(lane) * PROCESS_STRIDE
}

fn push_moves(operation: &mut Operation, keys: BTreeSet<Atom>) {
    if !keys.is_empty() {
        let kind = Some(":assigned".to_owned());
        let entry = Rebalance { kind, keys: keys.into_iter().collect(), rest: Vec::new() };
        operation.rebalance_log.get_or_insert_default().push(entry);
    }
}

fn push_poll(operation: &mut Operation, key: Atom, seen: impl Iterator<Item = Polled>) {
    let first = operation.polled.len() as u32;
    operation.polled.extend(seen);
    let count = operation.polled.len() as u32 - first;
    let batch = operation.batches.len() as u32;
    operation.batches.push(Batch { key, first, count });
    operation.micro_operations.push(MicroOperation::Poll { first: batch, count: 1 });
}

/// A string as EDN.
fn text(error: &str) -> String {
    serde_json::to_string(error).expect("a text is written to memory")
}

#[cfg(test)]
mod tests;

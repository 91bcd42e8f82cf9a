//! Converts the events of a highwater history to operations as Jepsen defines them, for EDN export
//! and for the search for cycles.
//!
//! A transaction is one operation from its begin to its end, a plain send is one from its intent to
//! its outcome, and the records of one log that a poll returned are one. When a poll was invoked,
//! and empty polls, are not in a history, so they are not in the result. A Jepsen process performs
//! one operation at a time: concurrent sends of a session get separate processes. Settings and
//! phases are omitted.
//!
//! The polls of a transaction belong to its producer's process, all others to the reader's. A poll
//! normally continues where the previous poll of its process ended. After a *move* it need not: the
//! reader changed its position, or polled for the other process in between. The operation then has
//! a rebalance log with the key, which is Jepsen's term for a log.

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
/// So many sessions have distinct values within an `i64`.
const SESSIONS_MAX: i64 = 1 << 27;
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
    let number = (i64::from(id.session.0) % SESSIONS_MAX) * VALUES_PER_SESSION + sequence;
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

/// Which of a reader's two processes a poll belongs to.
#[derive(Clone, Copy)]
enum PollProcess {
    Reader,
    Transaction,
}

/// By reader: the keys whose next poll need not follow the one before it in the same process.
#[derive(Default)]
struct Moves {
    outside_transactions: FxHashMap<u32, BTreeSet<Atom>>,
    in_transactions: FxHashMap<u32, BTreeSet<Atom>>,
}

impl Moves {
    fn by_reader(&mut self, process: PollProcess) -> &mut FxHashMap<u32, BTreeSet<Atom>> {
        match process {
            PollProcess::Reader => &mut self.outside_transactions,
            PollProcess::Transaction => &mut self.in_transactions,
        }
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
    /// The open transactions, by the session of their producer.
    transactions: FxHashMap<u32, OpenTransaction>,
    /// By reader: the session in whose transaction it polls.
    readers: FxHashMap<u32, u32>,
    /// Members of share groups. Their polls are left out, because they do not continue where the
    /// previous one ended.
    share_members: BTreeSet<Session>,
    plain: FxHashMap<RecordId, PlainSend>,
    /// `None`: operations do not say how readers moved between them.
    moves: Option<Moves>,
    /// By session.
    lanes: FxHashMap<u32, Lanes>,
    /// The `:index` of the next operation.
    index: u64,
    /// The time of the last event.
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

    /// Takes the next event, and calls `each` with each operation that it invokes or completes.
    pub fn feed(&mut self, time: &Time, event: &Event, mut each: impl FnMut(&Operation)) {
        self.last_ns = i64::try_from(time.mono_ns).unwrap_or(i64::MAX);
        match event {
            Event::Send { id, log, .. } => self.invoke_send(*id, key_of(*log), &mut each),
            Event::Sent { id, outcome, error } => {
                self.complete_send(*id, *outcome, error.as_deref(), &mut each);
            }
            Event::ShareSubscribed { reader, .. } => {
                self.share_members.insert(*reader);
            }
            Event::Polled { reader, .. } if self.share_members.contains(reader) => {}
            Event::Polled { reader, log, records, .. } => {
                self.add_poll(*reader, key_of(*log), records, &mut each);
            }
            Event::Reader { reader, what, .. } => {
                self.add_position_change(*reader, what, &mut each)
            }
            Event::TransactionBegan { session, reader, .. } => {
                self.begin_transaction(*session, *reader, &mut each);
            }
            Event::TransactionEnded { session, ending, error, .. } => {
                self.end_transaction(*session, *ending, error.as_deref(), &mut each);
            }
            _ => {}
        }
    }

    /// Call it after the last event: completes open transactions as indeterminate, with what they
    /// had done.
    pub fn finish(&mut self, mut each: impl FnMut(&Operation)) {
        let mut open: Vec<u32> = self.transactions.keys().copied().collect();
        open.sort_unstable();
        for session in open {
            self.end_transaction(Session(session), Ending::Info, None, &mut each);
        }
    }

    /// Numbers an operation and passes it to `each`. Returns it, so that its memory can be reused.
    fn emit(&mut self, mut operation: Operation, each: &mut impl FnMut(&Operation)) -> Operation {
        operation.index = Some(self.index);
        operation.time_ns = Some(self.last_ns);
        self.index += 1;
        each(&operation);
        operation
    }

    /// Creates an operation of a process, reusing the memory of the previous one.
    fn new_operation(&mut self, process: i64, stage: Stage, function: Function) -> Operation {
        let mut operation = std::mem::take(&mut self.spare);
        operation.clear();
        operation.process = Atom::number(process);
        operation.stage = Some(stage);
        operation.function = Some(function);
        operation.shape = Shape::MicroOperations;
        operation
    }

    fn begin_transaction(
        &mut self,
        session: Session,
        reader: Option<Session>,
        each: &mut impl FnMut(&Operation),
    ) {
        if self.transactions.contains_key(&session.0) {
            self.end_transaction(session, Ending::Info, None, each);
        }
        let process = i64::from(session.0);
        let invoked = self.new_operation(process, Stage::Invoke, Function::Txn);
        self.spare = self.emit(invoked, each);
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

    fn end_transaction(
        &mut self,
        session: Session,
        ending: Ending,
        error: Option<&str>,
        each: &mut impl FnMut(&Operation),
    ) {
        let Some(mut open) = self.transactions.remove(&session.0) else { return };
        if let Some(reader) = open.reader {
            self.readers.remove(&reader.0);
            // Only the polls of committed transactions count for the position of a process.
            if ending != Ending::Committed {
                let polled = open.operation.batches.iter().map(|batch| batch.key);
                self.add_moves(reader, PollProcess::Transaction, polled);
            }
        }
        open.operation.stage = Some(match ending {
            Ending::Committed => Stage::Ok,
            Ending::Aborted => Stage::Fail,
            Ending::Info => Stage::Info,
        });
        open.operation.error = error.map(edn_string);
        self.emit(open.operation, each);
    }

    fn invoke_send(&mut self, id: RecordId, key: Atom, each: &mut impl FnMut(&Operation)) {
        let send = MicroOperation::Send { key, value: value_of(id), offset: SendOffset::Absent };
        if let Some(open) = self.transactions.get_mut(&id.session.0) {
            open.sends.insert(id.sequence, open.operation.micro_operations.len());
            open.operation.micro_operations.push(send);
            return;
        }
        let lane = self.lanes.entry(id.session.0).or_default().take();
        self.plain.insert(id, PlainSend { lane, key });
        let mut invoked =
            self.new_operation(process_of(id.session, lane), Stage::Invoke, Function::Send);
        invoked.micro_operations.push(send);
        self.spare = self.emit(invoked, each);
    }

    fn complete_send(
        &mut self,
        id: RecordId,
        outcome: Outcome,
        error: Option<&str>,
        each: &mut impl FnMut(&Operation),
    ) {
        let sent_offset = match outcome {
            Outcome::Ok { offset: Some(offset) } => SendOffset::Known(offset),
            Outcome::Ok { offset: None } => SendOffset::Unknown,
            Outcome::Fail | Outcome::Info | Outcome::Unacknowledged => SendOffset::Absent,
        };
        if let Some(open) = self.transactions.get_mut(&id.session.0) {
            let index = open.sends.get(&id.sequence);
            let send = index.and_then(|index| open.operation.micro_operations.get_mut(*index));
            if let Some(MicroOperation::Send { offset, .. }) = send {
                *offset = sent_offset;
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
        let mut done = self.new_operation(process_of(id.session, lane), stage, Function::Send);
        done.micro_operations.push(MicroOperation::Send {
            key,
            value: value_of(id),
            offset: sent_offset,
        });
        done.error = error.map(edn_string);
        self.spare = self.emit(done, each);
        // Jepsen never reuses a process after an indeterminate operation.
        if stage != Stage::Info {
            self.lanes.entry(id.session.0).or_default().free.push(lane);
        }
    }

    fn add_poll(
        &mut self,
        reader: Session,
        key: Atom,
        records: &[(i64, Seen)],
        each: &mut impl FnMut(&Operation),
    ) {
        let seen = records.iter().filter_map(|(offset, what)| match what {
            Seen::Record(id) | Seen::Corrupted(id) | Seen::Misplaced { id, .. } => {
                Some(Polled { offset: Some(*offset), value: value_of(*id) })
            }
            Seen::Foreign => None,
        });
        let owner = self.readers.get(&reader.0).copied();
        let (polling, other) = match owner {
            Some(_) => (PollProcess::Transaction, PollProcess::Reader),
            None => (PollProcess::Reader, PollProcess::Transaction),
        };
        let moved = self.take_moves(reader, polling);
        // The other process does not get these records, so its next poll skips them.
        self.add_moves(reader, other, [key]);
        if let Some(open) = owner.and_then(|session| self.transactions.get_mut(&session)) {
            push_moves(&mut open.operation, moved);
            push_poll(&mut open.operation, key, seen);
            return;
        }
        let process = i64::from(reader.0);
        let mut invoked = self.new_operation(process, Stage::Invoke, Function::Poll);
        invoked.micro_operations.push(MicroOperation::PollPending);
        self.spare = self.emit(invoked, each);
        let mut done = self.new_operation(process, Stage::Ok, Function::Poll);
        push_moves(&mut done, moved);
        push_poll(&mut done, key, seen);
        self.spare = self.emit(done, each);
    }

    fn add_moves(
        &mut self,
        reader: Session,
        process: PollProcess,
        keys: impl IntoIterator<Item = Atom>,
    ) {
        if let Some(moves) = &mut self.moves {
            moves.by_reader(process).entry(reader.0).or_default().extend(keys);
        }
    }

    fn take_moves(&mut self, reader: Session, process: PollProcess) -> BTreeSet<Atom> {
        let Some(moves) = &mut self.moves else { return BTreeSet::new() };
        moves.by_reader(process).remove(&reader.0).unwrap_or_default()
    }

    /// Converts a change of a reader's position. Within a transaction it becomes an entry of the
    /// rebalance log. Outside of one it is a move, and an assignment also becomes an operation.
    fn add_position_change(
        &mut self,
        reader: Session,
        what: &ReaderEvent,
        each: &mut impl FnMut(&Operation),
    ) {
        let (kind, keys): (&str, Vec<Atom>) = match what {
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
                Rebalance { kind: Some(kind.to_owned()), keys: keys.clone(), rest: Vec::new() };
            open.operation.rebalance_log.get_or_insert_default().push(entry);
            return self.add_moves(reader, PollProcess::Reader, keys);
        }
        let from_start = match what {
            ReaderEvent::Assigned { logs } => logs.iter().all(|(_, from)| from.is_none()),
            _ => false,
        };
        self.add_moves(reader, PollProcess::Transaction, keys.iter().copied());
        if !from_start {
            self.add_moves(reader, PollProcess::Reader, keys.iter().copied());
        }
        if !matches!(what, ReaderEvent::Assigned { .. }) {
            return;
        }
        for stage in [Stage::Invoke, Stage::Ok] {
            let mut assigned = self.new_operation(i64::from(reader.0), stage, Function::Assign);
            assigned.shape = Shape::Keys;
            assigned.keys.extend(&keys);
            assigned.seek_to_beginning = from_start.then_some(true);
            self.spare = self.emit(assigned, each);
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
fn edn_string(text: &str) -> String {
    serde_json::to_string(text).expect("a text is written to memory")
}

#[cfg(test)]
mod tests;

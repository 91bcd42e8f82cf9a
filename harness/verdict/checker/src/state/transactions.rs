//! The state of transactions: their records, their outcomes, and what read_committed readers
//! received too early.
//!
//! Guarantees: a send within a transaction has the transaction's outcome, whatever its own delivery
//! report said. A transaction without a known outcome counts as committed once a read_committed
//! reader receives one of its records. Memory grows with the number of transactions, not of
//! records.

use model::history::{Ending, Session};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeMap;

/// The state of a transaction according to its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Open,
    /// The client has requested a commit or an abort.
    Ending {
        commit: bool,
    },
    Ended(Ending),
}

/// One transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transaction {
    pub(crate) session: Session,
    pub(crate) number: u64,
    pub(crate) began_ns: u64,
    pub(crate) ended_ms: u32,
    pub(crate) state: State,
    /// Its sends have the session's sequences `[first_sequence, end_sequence)`.
    pub(crate) first_sequence: u64,
    pub(crate) end_sequence: u64,
    /// The reader whose polls belong to it.
    pub(crate) reader: Option<Session>,
    /// A later session had taken the transactional id before this one requested a commit.
    pub(crate) was_fenced: bool,
    /// A read_committed reader received one of its records.
    pub(crate) is_visible: bool,
}

impl Transaction {
    /// Whether read_committed readers must receive its records, as far as clients can know.
    pub(crate) fn is_committed(&self) -> bool {
        match self.state {
            State::Ended(Ending::Committed) => true,
            State::Ended(Ending::Aborted) => false,
            State::Ended(Ending::Info) | State::Open | State::Ending { .. } => self.is_visible,
        }
    }

    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.state, State::Ended(_))
    }

    pub(crate) fn is_aborted(&self) -> bool {
        self.state == State::Ended(Ending::Aborted)
    }
}

/// A record that a read_committed reader received before the commit was requested.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EarlyRead {
    pub(crate) slot: u32,
    /// An index into `Transactions::list`.
    pub(crate) transaction: u32,
    pub(crate) offset: i64,
    pub(crate) at_ms: u32,
    pub(crate) reader: Session,
    /// The reader belongs to the same transaction as the record.
    pub(crate) own: bool,
}

#[derive(Default)]
struct SessionTransactions {
    /// Indexes into `Transactions::list`, in the order of their first sequences.
    transactions: Vec<u32>,
    /// The sequence after the highest one sent.
    next_sequence: u64,
    /// The sequences sent in its open transaction. A list, because they may be far apart.
    sent: Vec<u64>,
    /// A later session has taken its transactional id.
    is_fenced: bool,
}

#[derive(Default)]
pub(crate) struct Transactions {
    pub(crate) list: Vec<Transaction>,
    sessions: FxHashMap<u32, SessionTransactions>,
    /// By transactional id: the sessions that have taken it.
    by_id: BTreeMap<String, Vec<u32>>,
    /// The read_committed readers.
    committed_readers: FxHashSet<u32>,
    pub(crate) early: Vec<EarlyRead>,
    /// Records that read_committed readers received after their transactions had been aborted.
    /// By slot, with the first such reader and its time.
    pub(crate) aborted_reads: FxHashMap<u32, (Session, u32)>,
}

impl Transactions {
    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(crate) fn has_sessions(&self) -> bool {
        !self.sessions.is_empty()
    }

    /// Gives a session its transactional id, which fences all earlier sessions with that id.
    pub(crate) fn add_producer(&mut self, session: Session, transactional_id: Option<&str>) {
        let Some(id) = transactional_id else { return };
        let owners = self.by_id.entry(id.to_owned()).or_default();
        for earlier in owners.iter().filter(|earlier| **earlier != session.0) {
            let Some(state) = self.sessions.get_mut(earlier) else { continue };
            state.is_fenced = true;
            if let Some(last) = state.transactions.last() {
                let last = &mut self.list[*last as usize];
                last.was_fenced |= last.state == State::Open;
            }
        }
        owners.push(session.0);
        self.sessions.entry(session.0).or_default();
    }

    pub(crate) fn add_committed_reader(&mut self, reader: Session) {
        self.committed_readers.insert(reader.0);
    }

    pub(crate) fn is_committed_reader(&self, reader: Session) -> bool {
        self.committed_readers.contains(&reader.0)
    }

    /// Begins a transaction. Returns `false` if the session has already begun it, or a later one.
    pub(crate) fn begin(
        &mut self,
        session: Session,
        number: u64,
        reader: Option<Session>,
        now_ns: u64,
    ) -> bool {
        let state = self.sessions.entry(session.0).or_default();
        let last = state.transactions.last().map(|last| self.list[*last as usize]);
        if last.is_some_and(|last| last.number >= number) {
            return false;
        }
        state.transactions.push(self.list.len() as u32);
        state.sent.clear();
        self.list.push(Transaction {
            session,
            number,
            began_ns: now_ns,
            ended_ms: 0,
            state: State::Open,
            first_sequence: state.next_sequence,
            end_sequence: state.next_sequence,
            reader,
            was_fenced: state.is_fenced,
            is_visible: false,
        });
        true
    }

    /// The session's last transaction, if it has this number and has not ended.
    fn unended_mut(&mut self, session: Session, number: u64) -> Option<&mut Transaction> {
        let last = *self.sessions.get(&session.0)?.transactions.last()?;
        let last = &mut self.list[last as usize];
        (last.number == number && !last.has_ended()).then_some(last)
    }

    /// The reader whose polls belong to the session's open transaction.
    pub(crate) fn reader_in(&self, session: Session) -> Option<Session> {
        let last = *self.sessions.get(&session.0)?.transactions.last()?;
        let last = &self.list[last as usize];
        if last.has_ended() { None } else { last.reader }
    }

    /// Records the request to commit or abort. Returns `false` if the transaction is not open.
    pub(crate) fn request_end(&mut self, session: Session, number: u64, commit: bool) -> bool {
        let Some(open) = self.unended_mut(session, number) else { return false };
        open.state = State::Ending { commit };
        true
    }

    /// Ends a transaction. Returns it and the sequences that were sent in it; `None`: it was not
    /// open.
    pub(crate) fn end(
        &mut self,
        session: Session,
        number: u64,
        ending: Ending,
        at_ms: u32,
    ) -> Option<(Transaction, Vec<u64>)> {
        let open = self.unended_mut(session, number)?;
        open.state = State::Ended(ending);
        open.ended_ms = at_ms;
        let ended = *open;
        let state = self.sessions.get_mut(&session.0).expect("it has an open transaction");
        Some((ended, std::mem::take(&mut state.sent)))
    }

    /// Records a send, which belongs to the session's open transaction if there is one.
    pub(crate) fn add_send(&mut self, session: Session, sequence: u64) {
        let Some(state) = self.sessions.get_mut(&session.0) else { return };
        state.next_sequence = state.next_sequence.max(sequence.saturating_add(1));
        let Some(last) = state.transactions.last() else { return };
        let last = &mut self.list[*last as usize];
        if !last.has_ended() && sequence >= last.first_sequence {
            last.end_sequence = state.next_sequence;
            state.sent.push(sequence);
        }
    }

    /// The index in `list` of the transaction that a record belongs to.
    pub(crate) fn index_of(&self, session: Session, sequence: u64) -> Option<u32> {
        let indexes = &self.sessions.get(&session.0)?.transactions;
        let after =
            indexes.partition_point(|at| self.list[*at as usize].first_sequence <= sequence);
        // All earlier transactions had ended before this one began.
        let last = *indexes[..after].last()?;
        (sequence < self.list[last as usize].end_sequence).then_some(last)
    }

    /// Records that a read_committed reader received a record of the transaction at `index`.
    /// `first` means that no such reader had received that record before.
    pub(crate) fn add_read(
        &mut self,
        index: u32,
        slot: u32,
        offset: i64,
        reader: Session,
        at_ms: u32,
        first: bool,
    ) {
        let transaction = &mut self.list[index as usize];
        let own = transaction.reader == Some(reader);
        match transaction.state {
            // The commit may have taken effect before its response reached the client.
            State::Ending { commit: true } => {}
            State::Open | State::Ending { commit: false } => {
                self.early.push(EarlyRead { slot, transaction: index, offset, at_ms, reader, own });
            }
            State::Ended(Ending::Aborted) if first => {
                self.aborted_reads.insert(slot, (reader, at_ms));
            }
            State::Ended(_) => {}
        }
        transaction.is_visible = true;
    }
}

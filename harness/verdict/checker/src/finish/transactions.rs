//! The kinds `G1a`, `G1b`, `precommitted-read`, `torn-transaction` and `stale-epoch-write`.
//!
//! A record is visible if a read_committed reader received it. A transaction is torn only if the
//! final reads of its logs are complete; otherwise the missing records may be late. The operation
//! checker finds cycles (`operations`).
//!
//! A *row* is one affected record, and a *run* is the rows of one finding (see `fold`).

use super::fold::Row;
use super::removal::Removal;
use super::*;
use crate::prose::{at, count_of, offset};
use crate::state::transactions::{EarlyRead, State, Transaction};
use model::text::number;
use rustc_hash::FxHashMap;

/// Records of transactions, by the check that they are relevant to.
#[derive(Default)]
pub(super) struct TransactionRows {
    /// Records of aborted transactions that read_committed readers received.
    aborted: Vec<Row>,
    /// Records of fenced producers that read_committed readers received.
    stale: Vec<Row>,
    /// By transaction: the number of records that read_committed readers received and the final
    /// reads do not lack.
    visible: FxHashMap<u32, u64>,
    /// Records that the final reads lack, with their transactions.
    missing: Vec<(u32, Row)>,
}

impl FinalAnalysis<'_> {
    /// Classifies a record if it belongs to a transaction. `seen` is whether the final reads
    /// contain it; `None`: they do not cover its log.
    pub(super) fn classify_transactional(
        &self,
        slot: Slot,
        record: &records::Record,
        seen: Option<bool>,
        collected: &mut TransactionRows,
    ) {
        let Some((index, transaction)) = self.transaction_of(slot) else { return };
        let offset = self.checker.records.acknowledged_offset(slot);
        let offset = offset.or_else(|| record.is_read().then_some(record.offset));
        let row = Row::new(record.log, offset, slot);
        if record.is_read_committed() {
            if transaction.is_aborted() {
                collected.aborted.push(row);
            }
            if transaction.was_fenced {
                collected.stale.push(row);
            }
        }
        let is_gone = seen == Some(false);
        if record.is_read_committed() && !is_gone {
            *collected.visible.entry(index).or_insert(0) += 1;
        } else if is_gone && matches!(self.removal(slot, record, offset), Removal::Unexplained) {
            collected.missing.push((index, row));
        }
    }

    /// The transaction of a record, with its index.
    pub(super) fn transaction_of(&self, slot: Slot) -> Option<(u32, &Transaction)> {
        let transactions = &self.checker.transactions;
        if transactions.is_empty() {
            return None;
        }
        let id = self.checker.records.id(slot);
        let index = transactions.index_of(id.session, id.sequence)?;
        Some((index, &transactions.list[index as usize]))
    }

    /// Whether a record belongs to a transaction that did not commit, as far as clients can know.
    /// Read_committed readers need not receive it.
    pub(super) fn is_uncommitted(&self, slot: Slot) -> bool {
        self.transaction_of(slot).is_some_and(|(_, transaction)| !transaction.is_committed())
    }

    /// Whether a record belongs to an indeterminate transaction that must have committed, because a
    /// read_committed reader received part of it. If such readers also receive aborted records,
    /// that proves nothing about an unread record: it may never have been written.
    pub(super) fn must_have_committed(&self, slot: Slot, record: &records::Record) -> bool {
        let is_doubtful = !self.checker.transactions.aborted_reads.is_empty() && !record.is_read();
        let has_committed = |transaction: &Transaction| match is_doubtful {
            true => transaction.state == State::Ended(model::history::Ending::Committed),
            false => transaction.is_committed(),
        };
        matches!(record.send_state(), SendState::Info | SendState::Open)
            && self.transaction_of(slot).is_some_and(|(_, transaction)| has_committed(transaction))
    }

    /// The result for one kind; `None`: another part checks it.
    pub(super) fn transaction_answer(
        &self,
        kind: Kind,
        collected: &mut TransactionRows,
    ) -> Option<Answer> {
        Some(match kind {
            Kind::G1a => self.aborted_reads(std::mem::take(&mut collected.aborted)),
            Kind::G1b | Kind::PrecommittedRead => self.early_reads(kind),
            Kind::TornTransaction => self.torn(collected),
            Kind::StaleEpochWrite => self.stale_writes(std::mem::take(&mut collected.stale)),
            _ => return None,
        })
    }

    fn aborted_reads(&self, rows: Vec<Row>) -> Answer {
        self.answer(Kind::G1a, rows, |run| {
            let (record, transaction) = self.first_of(run);
            // A read_uncommitted reader may have received it long before.
            let read = match self.checker.transactions.aborted_reads.get(&run[0].slot.0) {
                Some((reader, at_ms)) => format!("{} by session {}", at(*at_ms), reader.0),
                None => at(record.read_ms),
            };
            format!(
                "A read_committed reader received {} of {} from {}: offset {} (read {}) belongs to \
                 transaction {} of session {}, which was aborted {}.",
                count_of(run.len() as u64, "record"),
                self.log_of(run),
                if run.len() == 1 { "an aborted transaction" } else { "aborted transactions" },
                offset(record.offset),
                read,
                number(transaction.number),
                transaction.session.0,
                at(transaction.ended_ms),
            )
        })
    }

    /// Reads before the commit was requested: `precommitted-read` if the reader belongs to the
    /// same transaction, and otherwise `G1b`.
    fn early_reads(&self, kind: Kind) -> Answer {
        let own = kind == Kind::PrecommittedRead;
        let early = &self.checker.transactions.early;
        let wanted = |read: &&EarlyRead| {
            let transaction = &self.checker.transactions.list[read.transaction as usize];
            read.own == own && (own || !transaction.is_aborted())
        };
        let row = |read: &EarlyRead| {
            let slot = Slot(read.slot);
            let log = self.checker.records.get(slot).log;
            Row::new(log, Some(read.offset), slot)
        };
        let mut rows: Vec<Row> = early.iter().filter(wanted).map(row).collect();
        rows.sort_unstable();
        rows.dedup();
        self.answer(kind, rows, |run| {
            let first = early.iter().filter(wanted).find(|read| read.slot == run[0].slot.0);
            let (_, transaction) = self.first_of(run);
            let count = run.len() as u64;
            let what = match own {
                true => "which had written it itself and not yet committed",
                false => "before its client had requested the commit",
            };
            format!(
                "Session {}, a read_committed reader, received {} of {} from transaction {} of \
                 session {}, {what}. The first one was offset {}, {}.",
                first.map_or(0, |read| read.reader.0),
                count_of(count, "record"),
                self.log_of(run),
                number(transaction.number),
                transaction.session.0,
                offset(run[0].offset.unwrap_or(UNKNOWN_OFFSET)),
                at(first.map_or(0, |read| read.at_ms)),
            )
        })
    }

    fn torn(&self, collected: &TransactionRows) -> Answer {
        let visible = |index: &u32| collected.visible.get(index).copied().unwrap_or(0);
        let is_torn = |(index, _): &&(u32, Row)| visible(index) > 0;
        let rows = collected.missing.iter().filter(is_torn).map(|(_, row)| *row).collect();
        self.answer(Kind::TornTransaction, rows, |run| {
            let (index, transaction) =
                self.transaction_of(run[0].slot).expect("rows of transactions");
            let session = transaction.session.0;
            let missing =
                collected.missing.iter().filter(|(owner, _)| *owner == index).count() as u64;
            format!(
                "Transaction {} of session {session} {}. Read_committed readers receive {} of its \
                 records, but {} {} missing, the first from {}.",
                number(transaction.number),
                ending_in_words(transaction),
                number(visible(&index)),
                number(missing),
                prose::are(missing),
                self.log_of(run),
            )
        })
    }

    fn stale_writes(&self, rows: Vec<Row>) -> Answer {
        self.answer(Kind::StaleEpochWrite, rows, |run| {
            let (record, transaction) = self.first_of(run);
            let count = run.len() as u64;
            format!(
                "Session {} wrote {} of {} in transaction {}, and requested its commit after \
                 another session had taken its transactional id. A read_committed reader received \
                 offset {} {} nevertheless.",
                transaction.session.0,
                count_of(count, "record"),
                self.log_of(run),
                number(transaction.number),
                offset(record.offset),
                at(record.read_ms),
            )
        })
    }

    fn first_of(&self, run: &[Row]) -> (records::Record, &Transaction) {
        let slot = run[0].slot;
        let (_, transaction) = self.transaction_of(slot).expect("rows of transactions");
        (self.checker.records.get(slot), transaction)
    }
}

fn ending_in_words(transaction: &Transaction) -> &'static str {
    match transaction.state {
        State::Ended(Ending::Committed) => "was committed",
        State::Ended(Ending::Aborted) => "was aborted",
        State::Ended(Ending::Info) => "has an unknown outcome",
        State::Open | State::Ending { .. } => "was never ended",
    }
}

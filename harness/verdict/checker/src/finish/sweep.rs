//! One pass over all records, session by session in the order of sending, which collects the input
//! of every check. Pages of records may be packed or spilled, so each check on its own would load
//! all of them again.

use super::fold::Row;
use super::loss::LossRows;
use super::order::Order;
use super::removal::Removal;
use super::transactions::TransactionRows;
use super::*;

/// Records by the check that they are relevant to. A [`Row`] is one record.
pub(super) struct Sweep {
    pub(super) counts: Counts,
    pub(super) losses: LossRows,
    pub(super) order: Order,
    /// Read at more than one offset.
    pub(super) duplicates: Vec<Row>,
    /// Acknowledged at one offset, and read only at others.
    pub(super) acknowledged_elsewhere: Vec<Row>,
    /// Read although the send had definitely failed.
    pub(super) resurrected: Vec<Row>,
    /// By log: read, and never sent.
    pub(super) unsent: Vec<BTreeMap<i64, Sighting>>,
    pub(super) transactions: TransactionRows,
    /// By producer session: sends without an outcome.
    pub(super) open_sends: BTreeMap<Session, u64>,
}

impl FinalAnalysis<'_> {
    pub(super) fn sweep(&self) -> Sweep {
        let logs = self.checker.logs.len();
        let mut sweep = Sweep {
            counts: self.checker.counts.clone(),
            losses: LossRows::default(),
            order: Order::new(logs),
            duplicates: Vec::new(),
            acknowledged_elsewhere: Vec::new(),
            resurrected: Vec::new(),
            unsent: vec![BTreeMap::new(); logs],
            transactions: TransactionRows::default(),
            open_sends: BTreeMap::new(),
        };
        sweep.counts.foreign = self.checker.logs.iter().map(|state| state.foreign).sum();
        sweep.counts.read = 0;
        self.checker.records.each_in_order(|session, slot, record| {
            if record.is_sent() {
                let seen = self.finally_seen(record);
                sweep.count(record, seen);
                self.classify_sent(slot, record, seen, &mut sweep.losses);
                self.check_order(session, slot, record, &mut sweep.order);
                self.check_offsets(slot, record, seen, &mut sweep);
                self.classify_transactional(slot, record, seen, &mut sweep.transactions);
            } else if record.is_read() {
                self.add_unsent(slot, record, &mut sweep.unsent);
            }
        });
        sweep.counts.ok_removed = sweep.losses.removed;
        sweep.counts.ok_removed_unread = sweep.losses.removed_unread;
        sweep.counts.ok_undecided = sweep.losses.undecided;
        sweep.counts.unacknowledged_missing = sweep.losses.unacknowledged.len() as u64;
        sweep
    }

    /// Whether the complete final reads contain a record; `None`: those of its log are incomplete.
    pub(super) fn finally_seen(&self, record: &records::Record) -> Option<bool> {
        let mask = self.covered.get(record.log as usize)?.as_ref().ok()?;
        Some(record.finals & mask != 0)
    }

    /// Collects sends without an outcome, resurrected records, duplicates, and records that are not
    /// at their acknowledged offset. `seen` is the result of [`Self::finally_seen`].
    fn check_offsets(
        &self,
        slot: Slot,
        record: &records::Record,
        seen: Option<bool>,
        sweep: &mut Sweep,
    ) {
        let row = || Row::new(record.log, Some(record.offset), slot);
        match record.send_state() {
            SendState::Open => {
                let session = self.checker.records.id(slot).session;
                *sweep.open_sends.entry(session).or_default() += 1;
            }
            // A record of an aborted transaction is reported as G1a, and only if a read_committed
            // reader received it.
            SendState::Fail if record.is_read() && self.transaction_of(slot).is_none() => {
                sweep.resurrected.push(row());
            }
            _ => {}
        }
        let Some(multiple_offsets) = self.checker.records.multiple_offsets_of(slot, record) else {
            return;
        };
        if multiple_offsets.reads.len() > 1 && !record.is_carried_over() {
            sweep.duplicates.push(row());
        }
        if self.is_acknowledged_elsewhere(slot, record, seen, multiple_offsets) {
            sweep.acknowledged_elsewhere.push(row());
        }
    }

    /// Whether readers found a record only at other offsets than the acknowledged one.
    fn is_acknowledged_elsewhere(
        &self,
        slot: Slot,
        record: &records::Record,
        seen: Option<bool>,
        offsets: &records::MultipleOffsets,
    ) -> bool {
        let Some(acknowledged_at) = offsets.acknowledged_at else { return false };
        // A missing record is reported as lost.
        if record.send_state() != SendState::Ok || seen == Some(false) {
            return false;
        }
        // A retry may have written the record twice, and no reader may have come to the
        // acknowledged copy before it was removed.
        let log = record.log as usize;
        let there = self.checker.seen_at(&self.checker.logs[log], acknowledged_at);
        let may_be_removed =
            !matches!(self.removal(slot, record, Some(acknowledged_at)), Removal::Unexplained);
        if there.is_none() && may_be_removed {
            cov_mark::hit!(acknowledged_copy_removed_before_any_read);
        }
        let was_reached = there.is_some() || (self.covered[log].is_ok() && !may_be_removed);
        was_reached && offsets.reads.iter().all(|place| place.offset != acknowledged_at)
    }

    /// Adds a record that was read but never sent, at each offset at which it was read.
    fn add_unsent(
        &self,
        slot: Slot,
        record: &records::Record,
        by_log: &mut [BTreeMap<i64, Sighting>],
    ) {
        let checker = self.checker;
        let reader = checker.passes.reader_of(record.first_pass);
        let id = checker.records.id(slot);
        let sighting = Sighting { id, at_ms: record.read_ms, reader, sent_to: None };
        let unsent = &mut by_log[record.log as usize];
        unsent.insert(record.offset, sighting);
        let places = checker.records.multiple_offsets_of(slot, record).map(|known| &known.reads);
        unsent.extend(places.into_iter().flatten().map(|place| (place.offset, sighting)));
    }
}

impl Sweep {
    /// Counts a record that was sent.
    fn count(&mut self, record: &records::Record, seen: Option<bool>) {
        let counts = &mut self.counts;
        counts.read += u64::from(record.is_read());
        // If the final reads of its log are incomplete, any final pass counts.
        let finally_read = u64::from(seen.unwrap_or(record.finals != 0));
        match record.send_state() {
            SendState::Ok => counts.ok_read += finally_read,
            SendState::Open => {
                counts.info += 1;
                counts.info_read += finally_read;
            }
            SendState::Info => counts.info_read += finally_read,
            SendState::Unacknowledged => counts.unacknowledged_read += finally_read,
            SendState::Fail => {}
        }
    }
}

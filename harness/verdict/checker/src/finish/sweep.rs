//! One pass over all records, session by session in the order of sending, which collects the input
//! of every check. Pages of records may be packed or spilled, so each check on its own would load
//! all of them again.

use super::fold::Row;
use super::loss::Rows;
use super::order::Order;
use super::removal::Removal;
use super::transactions::Parts;
use super::*;

/// Records by the check that they are relevant to.
pub(super) struct Sweep {
    pub(super) counts: Counts,
    pub(super) losses: Rows,
    pub(super) order: Order,
    /// Read at more than one offset.
    pub(super) duplicates: Vec<Row>,
    /// Acknowledged at one offset, and read only at others.
    pub(super) acknowledged_elsewhere: Vec<Row>,
    /// Read although the send had definitely failed.
    pub(super) resurrected: Vec<Row>,
    /// By log: read, and never sent.
    pub(super) unsent: Vec<BTreeMap<i64, Sighting>>,
    pub(super) transactions: Parts,
    /// By producer session: sends without an outcome.
    pub(super) open_sends: BTreeMap<Session, u64>,
}

impl FinalAnalysis<'_> {
    pub(super) fn sweep(&self) -> Sweep {
        let logs = self.checker.logs.len();
        let mut sweep = Sweep {
            counts: self.checker.counts.clone(),
            losses: Rows::default(),
            order: Order::over(logs),
            duplicates: Vec::new(),
            acknowledged_elsewhere: Vec::new(),
            resurrected: Vec::new(),
            unsent: vec![BTreeMap::new(); logs],
            transactions: Parts::default(),
            open_sends: BTreeMap::new(),
        };
        sweep.counts.foreign = self.checker.logs.iter().map(|state| state.foreign).sum();
        sweep.counts.read = 0;
        self.checker.records.each_in_order(|session, slot, record| {
            if record.is_sent() {
                let seen = self.finally_seen(record);
                sweep.count(record, seen);
                self.classify_sent(slot, record, seen, &mut sweep.losses);
                self.order(session, slot, record, &mut sweep.order);
                self.check_offsets(slot, record, seen, &mut sweep);
                self.part_of_transaction(slot, record, seen, &mut sweep.transactions);
            } else if record.is_read() {
                self.unsent(slot, record, &mut sweep.unsent);
            }
        });
        sweep.counts.ok_removed = sweep.losses.removed;
        sweep.counts.ok_removed_unread = sweep.losses.removed_unread;
        sweep.counts.ok_undecided = sweep.losses.perhaps;
        sweep.counts.unacknowledged_missing = sweep.losses.unacknowledged.len() as u64;
        sweep
    }

    /// Whether the complete final reads contain a record; `None`: those of its log are incomplete.
    pub(super) fn finally_seen(&self, record: &records::Record) -> Option<bool> {
        let mask = self.covered.get(record.log as usize)?.as_ref().ok()?;
        Some(record.finals & mask != 0)
    }

    fn check_offsets(
        &self,
        slot: Slot,
        record: &records::Record,
        seen: Option<bool>,
        sweep: &mut Sweep,
    ) {
        let row = || Row { log: record.log, class: 0, offset: Some(record.offset), slot };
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
        let Some(acknowledged_at) = multiple_offsets.acknowledged_at else { return };
        // A retry may have written the record twice, and no reader may have come to the
        // acknowledged copy before it was removed.
        let log = record.log as usize;
        let was_reached = || {
            let there = self.checker.seen_at(&self.checker.logs[log], acknowledged_at);
            let may_be_removed =
                !matches!(self.removal(slot, record, Some(acknowledged_at)), Removal::Unexplained);
            if there.is_none() && may_be_removed {
                cov_mark::hit!(acknowledged_copy_removed_before_any_read);
            }
            there.is_some() || (self.covered[log].is_ok() && !may_be_removed)
        };
        // A missing record is reported as lost.
        let disagrees = record.send_state() == SendState::Ok
            && seen != Some(false)
            && was_reached()
            && multiple_offsets.reads.iter().all(|place| place.offset != acknowledged_at);
        if disagrees {
            sweep.acknowledged_elsewhere.push(row());
        }
    }

    fn unsent(&self, slot: Slot, record: &records::Record, by_log: &mut [BTreeMap<i64, Sighting>]) {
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
        let seen = u64::from(seen.unwrap_or(record.finals != 0));
        match record.send_state() {
            SendState::Ok => counts.ok_read += seen,
            SendState::Open => {
                counts.info += 1;
                counts.info_read += seen;
            }
            SendState::Info => counts.info_read += seen,
            SendState::Unacknowledged => counts.unacknowledged_read += seen,
            SendState::Fail => {}
        }
    }
}

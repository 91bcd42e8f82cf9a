//! The kind `reordered`: records of one session that a log has in another order than they were
//! sent.
//!
//! A record is *ahead* of another one if it was sent earlier but has the higher offset.

use super::fold::{Row, send_state_name};
use super::*;
use crate::prose::{count_of, offset};
use model::text::number;

/// The record of a session with the highest offset in a log so far.
#[derive(Clone, Copy)]
struct Furthest {
    session: usize,
    offset: i64,
    slot: Slot,
}

/// Consecutive records of a session in one log, and the record that is ahead of all of them.
struct Run {
    ahead: Slot,
    rows: Vec<Row>,
}

/// The state of the comparison, which sees the records of each session in the order of sending.
pub(super) struct Order {
    /// One entry for each log.
    furthest: Vec<Option<Furthest>>,
    /// By log: the index of the run that the next reordered record continues.
    open: Vec<Option<usize>>,
    runs: Vec<Run>,
    count: u64,
}

impl Order {
    pub(super) fn new(logs: usize) -> Order {
        Order { furthest: vec![None; logs], open: vec![None; logs], runs: Vec::new(), count: 0 }
    }
}

impl FinalAnalysis<'_> {
    /// Compares the offset of the next record of a session with those that it sent before.
    pub(super) fn check_order(
        &self,
        session: usize,
        slot: Slot,
        record: &records::Record,
        order: &mut Order,
    ) {
        let Some(offset) = self.first_appearance(slot, record) else { return };
        let log = record.log as usize;
        let is_ahead = |other: &Furthest| other.session == session && other.offset > offset;
        let Some(ahead) = order.furthest[log].filter(is_ahead) else {
            order.furthest[log] = Some(Furthest { session, offset, slot });
            order.open[log] = None;
            return;
        };
        order.count += 1;
        let row = Row::new(record.log, Some(offset), slot);
        match order.open[log] {
            Some(index) => order.runs[index].rows.push(row),
            None => {
                order.open[log] = Some(order.runs.len());
                order.runs.push(Run { ahead: ahead.slot, rows: vec![row] });
            }
        }
    }

    pub(super) fn reordered(&self, order: &Order) -> Answer {
        let findings = order
            .runs
            .iter()
            .take(self.checker.options.findings_max)
            .map(|Run { ahead, rows }| {
                let mut finding =
                    self.finding(Kind::Reordered, rows, self.order_because(*ahead, rows));
                finding.evidence.splice(0..0, self.evidence(*ahead));
                // The outcome of the earlier send, which arrived late.
                finding.outcome =
                    Some(send_state_name(self.checker.records.get(*ahead).send_state()).into());
                finding
            })
            .collect();
        Answer { count: order.count, findings, unknown: None }
    }

    /// The lowest offset at which the final reads found a record, or any readers if there are no
    /// complete final reads. `None` also if an earlier copy may have been removed.
    fn first_appearance(&self, slot: Slot, record: &records::Record) -> Option<i64> {
        // Its original log was deleted together with the producer state, so the retry was appended
        // to the new one in any order.
        if record.is_carried_over() {
            return None;
        }
        if !record.is_sent() || !record.is_read() || self.finally_seen(record) == Some(false) {
            return None;
        }
        let Some(multiple_offsets) = self.checker.records.multiple_offsets_of(slot, record) else {
            return Some(record.offset);
        };
        // The complete final passes over the log, one bit each; 0 if there are too few.
        let mask = *self.covered[record.log as usize].as_ref().unwrap_or(&0);
        let counts = |place: &&records::ReadOffset| mask == 0 || place.finals & mask != 0;
        let first = multiple_offsets.reads.iter().filter(counts).map(|place| place.offset).min()?;
        let removed_below = first.min(self.all_kept_from(record.log));
        let had_earlier_copy =
            multiple_offsets.reads.iter().any(|place| place.offset < removed_below);
        (!had_earlier_copy).then_some(first)
    }

    fn order_because(&self, ahead: Slot, run: &[Row]) -> String {
        let records = &self.checker.records;
        let first = records.id(run[0].slot);
        let before = records.id(ahead);
        let count = run.len() as u64;
        let where_ahead =
            self.first_appearance(ahead, &records.get(ahead)).unwrap_or(UNKNOWN_OFFSET);
        let (earlier, later) = (number(before.sequence), number(first.sequence));
        format!(
            "Session {} sent sequence {earlier} before sequence {later} to {}, but the log has \
             them in the opposite order: {later} at offset {}, {earlier} at offset {}. \
             {} precede{} a record that was sent earlier.",
            first.session.0,
            self.log_of(run),
            offset(run[0].offset.unwrap_or(UNKNOWN_OFFSET)),
            offset(where_ahead),
            count_of(count, "record"),
            if count == 1 { "s" } else { "" },
        )
    }
}

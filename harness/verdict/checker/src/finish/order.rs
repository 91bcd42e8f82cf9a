//! The kind `reordered`: records of one session that a log has in another order than they were
//! sent.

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

/// The state of the comparison.
pub(super) struct Order {
    furthest: Vec<Option<Furthest>>,
    /// By log: the index of the current run.
    open: Vec<Option<usize>>,
    /// Each run with the earlier record that it precedes. A run continues while the session's next
    /// records in this log precede the same record.
    runs: Vec<(Slot, Vec<Row>)>,
    count: u64,
}

impl Order {
    pub(super) fn over(logs: usize) -> Order {
        Order { furthest: vec![None; logs], open: vec![None; logs], runs: Vec::new(), count: 0 }
    }
}

impl FinalAnalysis<'_> {
    /// Compares the next record of a session.
    pub(super) fn order(
        &self,
        session: usize,
        slot: Slot,
        record: &records::Record,
        order: &mut Order,
    ) {
        let Some(offset) = self.first_appearance(slot, record) else { return };
        let log = record.log as usize;
        let ahead = order.furthest[log].filter(|ahead| ahead.session == session);
        let Some(ahead) = ahead.filter(|ahead| ahead.offset > offset) else {
            order.furthest[log] = Some(Furthest { session, offset, slot });
            order.open[log] = None;
            return;
        };
        order.count += 1;
        let row = Row { log: record.log, class: 0, offset: Some(offset), slot };
        match order.open[log] {
            Some(index) => order.runs[index].1.push(row),
            None => {
                order.open[log] = Some(order.runs.len());
                order.runs.push((ahead.slot, vec![row]));
            }
        }
    }

    pub(super) fn reordered(&self, order: &Order) -> Answer {
        let findings = order
            .runs
            .iter()
            .take(self.checker.options.findings_max)
            .map(|(ahead, run)| {
                let mut finding =
                    self.finding(Kind::Reordered, run, self.order_because(*ahead, run));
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
    /// complete final reads.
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
        let mask = *self.covered[record.log as usize].as_ref().unwrap_or(&0);
        let counts = |place: &&records::ReadOffset| mask == 0 || place.finals & mask != 0;
        multiple_offsets.reads.iter().filter(counts).map(|place| place.offset).min()
    }

    fn order_because(&self, ahead: Slot, run: &[Row]) -> String {
        let records = &self.checker.records;
        let first = records.id(run[0].slot);
        let before = records.id(ahead);
        let count = run.len() as u64;
        let where_ahead = self.first_appearance(ahead, &records.get(ahead)).unwrap_or(-1);
        format!(
            "Session {} sent sequence {} before sequence {} to {}, but the log has them in the \
             opposite order: {} at offset {}, {} at offset {}. {} precede{} a record that was sent \
             earlier.",
            first.session.0,
            number(before.sequence),
            number(first.sequence),
            self.log_of(run),
            number(first.sequence),
            offset(run[0].offset.unwrap_or(-1)),
            number(before.sequence),
            offset(where_ahead),
            count_of(count, "record"),
            if count == 1 { "s" } else { "" },
        )
    }
}

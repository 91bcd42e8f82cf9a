//! The kinds `poll-skip`, `reappeared` and `nonmonotonic-poll`: changes of a reader's position that
//! none of its events explains.
//!
//! A *gap* is a range of offsets that a reader passed without receiving a record. A *row* is one
//! affected record.

use super::fold::Row;
use super::*;
use crate::prose::{at, count_of, offset, them, were};
use model::text::number;

/// A range of offsets that a reader skipped.
struct SkippedRange {
    gap: Gap,
    /// The pass ended before it, although it was recorded as complete.
    at_end: bool,
}

impl FinalAnalysis<'_> {
    /// Finds the existing records that readers skipped. `poll-skip` counts a record once for each
    /// reader. `reappeared` counts only those that no reader had received before, each once.
    pub(super) fn skips(&self, kind: Kind) -> Answer {
        let mut answer = Answer::default();
        // Each replica compacts its own log, so a reader may skip records that another one receives
        // later.
        let logs = 0..self.checker.logs.len();
        for index in logs.filter(|index| !self.is_compacted(*index as u32)) {
            let mut reappeared = BTreeSet::new();
            for skipped in self.skipped_ranges(index) {
                let mut rows = self.skipped_records(index, &skipped.gap);
                if kind == Kind::Reappeared {
                    let gap_ms = skipped.gap.at_ms;
                    rows.retain(|row| {
                        let record = self.checker.records.get(row.slot);
                        record.read_ms > gap_ms && reappeared.insert(row.slot)
                    });
                }
                if rows.is_empty() {
                    continue;
                }
                answer.count += rows.len() as u64;
                if answer.findings.len() < self.checker.options.findings_max {
                    let because = match kind {
                        Kind::Reappeared => self.reappeared_because(index, &skipped, &rows),
                        _ => self.skip_because(index, &skipped, &rows),
                    };
                    answer.findings.push(self.finding(kind, &rows, because));
                }
            }
        }
        answer
    }

    /// The gaps in a log, and the offsets after the end of final passes that stopped too early.
    fn skipped_ranges(&self, index: usize) -> Vec<SkippedRange> {
        let state = &self.checker.logs[index];
        let mut skipped_ranges: Vec<SkippedRange> = state
            .gaps
            .iter()
            .map(|gap| {
                // Records that retention had removed before the reader started were not skipped.
                let from = if gap.from_start { gap.from.max(state.start_max) } else { gap.from };
                SkippedRange { gap: Gap { from, ..*gap }, at_end: false }
            })
            .collect();
        let Some(bounds) = state.settled else { return skipped_ranges };
        for (pass_index, pass) in self.checker.passes.list.iter().enumerate() {
            let Some(position) = pass.positions().get(index) else { continue };
            let coverage = position.coverage;
            // A reader that got a lower log end offset from a broker is incomplete, and skipped
            // nothing.
            let had_lower_end =
                coverage.end.is_some_and(|end| end.max(coverage.reached) < bounds.end);
            let claims_whole_log = pass.kind == PassKind::Final
                && pass.complete
                && coverage.is_assigned
                && !had_lower_end;
            if claims_whole_log && coverage.reached < bounds.end {
                let gap = Gap {
                    from: coverage.reached.max(bounds.start),
                    to: bounds.end,
                    at_ms: self.checker.now_ms,
                    pass: pass_index as u32,
                    from_start: false,
                };
                skipped_ranges.push(SkippedRange { gap, at_end: true });
            }
        }
        skipped_ranges
    }

    /// The records in a gap that existed when the reader passed it.
    fn skipped_records(&self, index: usize, gap: &Gap) -> Vec<Row> {
        let checker = self.checker;
        let existing = |(offset, occupant): (i64, u32)| {
            if occupant == FOREIGN {
                return None;
            }
            let slot = Slot(occupant);
            let record = checker.records.get(slot);
            let was_sent_before =
                record.is_sent() && record.log as usize == index && record.sent_ms <= gap.at_ms;
            if !was_sent_before {
                return None;
            }
            // Lost records are reported as lost: later readers cannot receive them.
            let was_due = (self.remains(&record, offset) && !self.is_uncommitted(slot))
                || self.was_due_in_tiered_log(slot, &record, offset, gap);
            if !was_due || (gap.from_start && self.may_have_expired(&record, gap.at_ms)) {
                return None;
            }
            Some(Row::new(index as u32, Some(offset), slot))
        };
        let table = &checker.logs[index].table;
        table.range(&checker.offsets, gap.from, gap.to).filter_map(existing).collect()
    }

    /// Whether a reader of a tiered log had to receive a record that the final reads need not have:
    /// retention has removed it since, or it was aborted and the reader is read_uncommitted. A
    /// broker that cannot read a remote segment must return an error, and not the next segment.
    fn was_due_in_tiered_log(
        &self,
        slot: Slot,
        record: &records::Record,
        offset: i64,
        gap: &Gap,
    ) -> bool {
        let checker = self.checker;
        let state = &checker.logs[record.log as usize];
        let reader = checker.passes.list[gap.pass as usize].reader;
        self.tiers_of(state.log).is_some()
            // The library of a group member moves it to the log start offset without an event.
            && checker.groups.index_of(reader).is_none()
            && !state.table.conflicts.contains_key(&offset)
            && !(self.is_uncommitted(slot) && checker.transactions.is_committed_reader(reader))
    }

    fn skip_because(&self, index: usize, skipped: &SkippedRange, rows: &[Row]) -> String {
        let checker = self.checker;
        let gap = skipped.gap;
        let pass = &checker.passes.list[gap.pass as usize];
        let (from, to) = (offset(gap.from), offset(gap.to));
        let movement = if skipped.at_end {
            format!("completed its final pass at offset {from}, although the log ends at {to},")
        } else if gap.from_start {
            format!("started at the beginning of the log and received offset {to} first")
        } else {
            format!("went from offset {} to {to}", offset(gap.from.saturating_sub(1)))
        };
        let record = checker.records.get(rows[0].slot);
        let other = checker.passes.reader_of(record.first_pass);
        format!(
            "Reader session {} of {} {movement} {} and skipped {}: offset {} was read by reader \
             session {} {}. No seek, reset or assignment explains that.",
            pass.reader.0,
            self.name_of(index as u32),
            at(gap.at_ms),
            count_of(rows.len() as u64, "existing record"),
            offset(rows[0].offset.unwrap_or(UNKNOWN_OFFSET)),
            other.0,
            at(record.read_ms),
        )
    }

    fn reappeared_because(&self, index: usize, skipped: &SkippedRange, rows: &[Row]) -> String {
        let checker = self.checker;
        let count = rows.len() as u64;
        let record = checker.records.get(rows[0].slot);
        format!(
            "{} of {} {} missing when reader session {} passed {} {}, and present later: \
             offset {} was first read {}.",
            count_of(count, "record"),
            self.name_of(index as u32),
            were(count),
            checker.passes.list[skipped.gap.pass as usize].reader.0,
            them(count),
            at(skipped.gap.at_ms),
            offset(rows[0].offset.unwrap_or(UNKNOWN_OFFSET)),
            at(record.read_ms),
        )
    }

    /// Readers that received an offset at or below the previous one.
    pub(super) fn backward_polls(&self) -> Answer {
        let mut answer = Answer::default();
        for state in &self.checker.logs {
            for step in &state.backward {
                answer.count += 1;
                if answer.findings.len() >= self.checker.options.findings_max {
                    continue;
                }
                let because = format!(
                    "Reader session {} of {} (pass {}) received offset {} after offset {} {}, \
                     without a seek, a reset or a new assignment.",
                    step.reader.0,
                    self.checker.log_name(state.log),
                    number(u64::from(step.pass)),
                    offset(step.to),
                    offset(step.from),
                    at(step.at_ms),
                );
                let evidence = model::finding::Evidence {
                    index: None,
                    at_ms: u64::from(step.at_ms),
                    what: "polled".into(),
                    session: step.reader.0,
                    id: None,
                    offset: Some(step.to),
                    broker: None,
                };
                answer.findings.push(Finding {
                    cycle: Vec::new(),
                    kind: Kind::NonmonotonicPoll,
                    log: state.log,
                    topic: self.checker.topic_name(state.log),
                    count: 1,
                    first_offset: Some(step.to),
                    last_offset: Some(step.from),
                    ids: Vec::new(),
                    outcome: None,
                    first_ack_ms: None,
                    last_ack_ms: None,
                    last_sent_ms: None,
                    because,
                    evidence: vec![evidence],
                });
            }
        }
        answer
    }
}

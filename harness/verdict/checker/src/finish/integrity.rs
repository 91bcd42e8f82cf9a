//! The kinds `duplicate`, `inconsistent-offsets`, `resurrected`, `corrupted` and `phantom`.
//!
//! A *row* is one affected record, and a *run* is the rows of one finding (see `fold`).

use super::fold::{Row, fold};
use super::*;
use crate::prose::{at, between, count_of, offset, them, were};
use model::text::number;

/// The most offsets that the text of a duplicate names.
const OFFSETS_SHOWN_MAX: usize = 6;
/// The most records that the text of a conflict at one offset names.
const RECORDS_SHOWN_MAX: usize = 4;

impl FinalAnalysis<'_> {
    pub(super) fn duplicates(&self, mut rows: Vec<Row>) -> Answer {
        // Duplicates that a new producer epoch explains get findings of their own.
        for row in &mut rows {
            row.class = u8::from(self.epoch_between(row).is_some());
        }
        let count = rows.len() as u64;
        let runs = fold(self, rows);
        let findings = runs.iter().take(self.checker.options.findings_max).map(|run| {
            let mut because = self.describe_duplicate(run);
            let epoch = self.epoch_between(&run[0]);
            if let Some(epoch) = epoch {
                because += &format!(
                    " In between, the producer's epoch was bumped: producer id {}, epoch {}, \
                     from offset {}.",
                    epoch.producer_id,
                    epoch.producer_epoch,
                    offset(epoch.first_offset),
                );
            }
            let mut finding = self.finding(Kind::Duplicate, run, because);
            if epoch.is_some() {
                finding.outcome = Some("new epoch".into());
            }
            finding
        });
        Answer { count, findings: findings.collect(), unknown: None }
    }

    fn describe_duplicate(&self, run: &[Row]) -> String {
        let id = self.checker.records.id(run[0].slot);
        let offsets = self.offsets_of(run[0].slot).into_iter().take(OFFSETS_SHOWN_MAX).map(offset);
        let offsets: Vec<String> = offsets.collect();
        format!(
            "{} of {} {} read at more than one offset: sequence {} of session {} is at offsets {}.",
            count_of(run.len() as u64, "record"),
            self.log_of(run),
            were(run.len() as u64),
            number(id.sequence),
            id.session.0,
            offsets.join(" and "),
        )
    }

    fn offsets_of(&self, slot: Slot) -> Vec<i64> {
        let known = self.checker.records.multiple_offsets(slot);
        let mut offsets: Vec<i64> =
            known.iter().flat_map(|known| &known.reads).map(|place| place.offset).collect();
        offsets.sort_unstable();
        offsets
    }

    /// The broker cannot detect a duplicate across producer epochs. If the producer began an epoch
    /// between every two neighbouring copies of a record, returns the one before the last copy.
    /// `None`: the broker could have detected at least one duplicate.
    fn epoch_between(&self, row: &Row) -> Option<&ProducerEpoch> {
        let state = &self.checker.logs[row.log as usize];
        let session = self.checker.records.id(row.slot).session;
        let is_its_own = |epoch: &&ProducerEpoch| {
            let first = self.checker.seen_at(state, epoch.first_offset);
            let first = first.filter(|occupant| *occupant != FOREIGN);
            first.is_some_and(|first| self.checker.records.id(Slot(first)).session == session)
        };
        let mut found = None;
        for offsets in self.offsets_of(row.slot).windows(2) {
            let between = offsets[0] + 1..=offsets[1];
            let epochs = state.producer_epochs.iter();
            let mut inside = epochs.filter(|epoch| between.contains(&epoch.first_offset));
            found = Some(inside.find(is_its_own)?);
        }
        found
    }

    pub(super) fn inconsistent_offsets(&self, rows: Vec<Row>) -> Answer {
        let mut answer = self.acknowledged_elsewhere(rows);
        for index in 0..self.checker.logs.len() {
            self.add_conflicts(index, &mut answer);
        }
        answer
    }

    fn acknowledged_elsewhere(&self, rows: Vec<Row>) -> Answer {
        let records = &self.checker.records;
        self.answer(Kind::InconsistentOffsets, rows, |run| {
            let record = records.get(run[0].slot);
            let id = records.id(run[0].slot);
            format!(
                "{} of {} {} acknowledged at other offsets than readers found {} at: \
                 sequence {} of session {} was acknowledged at {} and read at {}.",
                count_of(run.len() as u64, "record"),
                self.log_of(run),
                were(run.len() as u64),
                them(run.len() as u64),
                number(id.sequence),
                id.session.0,
                offset(records.acknowledged_offset(run[0].slot).unwrap_or(UNKNOWN_OFFSET)),
                offset(record.offset),
            )
        })
    }

    /// Finds offsets at which readers saw different records. If the complete final reads agree on a
    /// record, the others were overwritten after a truncation, and are reported as lost.
    fn add_conflicts(&self, index: usize, answer: &mut Answer) {
        let checker = self.checker;
        let state = &checker.logs[index];
        let finally_read = self.covered[index].is_ok();
        let is_anomaly = |seen: &[Conflict]| {
            let in_final_reads = seen.iter().filter(|conflict| conflict.finals != 0);
            !finally_read || in_final_reads.count() > 1
        };
        let mut offsets =
            state.table.conflicts.iter().filter(|(_, seen)| is_anomaly(seen)).peekable();
        while let Some((first, seen)) = offsets.next() {
            let mut last = *first;
            let mut rows: Vec<Row> = self.rows_at(index, *first, seen);
            while let Some((next, seen)) = offsets.next_if(|(next, _)| **next == last + 1) {
                last = *next;
                rows.extend(self.rows_at(index, *next, seen));
            }
            let count = (last - first) as u64 + 1;
            answer.count += count;
            if rows.is_empty() || answer.findings.len() >= checker.options.findings_max {
                continue;
            }
            let because = self.conflict_because(index, *first, last, seen);
            let mut finding = self.finding(Kind::InconsistentOffsets, &rows, because);
            finding.count = count;
            finding.outcome = (!finally_read).then(|| "overwritten".to_string());
            answer.findings.push(finding);
        }
    }

    fn rows_at(&self, index: usize, offset: i64, seen: &[Conflict]) -> Vec<Row> {
        let ours = seen.iter().filter(|conflict| conflict.occupant != FOREIGN);
        let row =
            |conflict: &Conflict| Row::new(index as u32, Some(offset), Slot(conflict.occupant));
        ours.map(row).collect()
    }

    fn conflict_because(&self, index: usize, first: i64, last: i64, seen: &[Conflict]) -> String {
        let describe = |conflict: &Conflict| {
            let what = match conflict.occupant {
                FOREIGN => "a record without this run's stamp".to_string(),
                slot => {
                    let id = self.checker.records.id(Slot(slot));
                    format!("sequence {} of session {}", number(id.sequence), id.session.0)
                }
            };
            let reader = self.checker.passes.reader_of(conflict.pass).0;
            format!("{what} (reader session {reader}, {})", at(conflict.at_ms))
        };
        let seen: Vec<String> = seen.iter().take(RECORDS_SHOWN_MAX).map(describe).collect();
        let mut text = format!(
            "Readers saw different records at {} of {}: at offset {}, {}.",
            count_of((last - first) as u64 + 1, "offset"),
            self.name_of(index as u32),
            offset(first),
            seen.join(" and "),
        );
        if self.covered[index].is_err() {
            text += " The final reads of this log are incomplete, so a truncation may explain the \
                     difference.";
        }
        text
    }

    pub(super) fn resurrected(&self, rows: Vec<Row>) -> Answer {
        self.answer(Kind::Resurrected, rows, |run| {
            let record = self.checker.records.get(run[0].slot);
            let id = self.checker.records.id(run[0].slot);
            format!(
                "{} of {} {} read although the client had reported a definite failure: \
                 sequence {} of session {} failed {} and was read at offset {} {}.",
                count_of(run.len() as u64, "record"),
                self.log_of(run),
                were(run.len() as u64),
                number(id.sequence),
                id.session.0,
                at(record.done_ms),
                offset(record.offset),
                at(record.read_ms),
            )
        })
    }

    pub(super) fn corrupted(&self) -> Answer {
        let mut answer = Answer::default();
        for state in &self.checker.logs {
            self.add_sightings(Kind::Corrupted, state, state.corrupted.iter(), &mut answer, |run| {
                let (first, seen) = run[0];
                let (_, last_seen) = run[run.len() - 1];
                format!(
                    "{} of {} {} read with another key, headers, value, checksum or timestamp than \
                     {} sent with: at offset {}, stamped as sequence {} of session {} ({}).",
                    count_of(run.len() as u64, "record"),
                    self.checker.log_name(state.log),
                    were(run.len() as u64),
                    if run.len() == 1 { "it was" } else { "they were" },
                    offset(first),
                    number(seen.id.sequence),
                    seen.id.session.0,
                    between(seen.at_ms, last_seen.at_ms),
                )
            });
        }
        answer
    }

    /// Records with this run's stamp in logs that they were not sent to.
    pub(super) fn phantoms(&self, unsent: Vec<BTreeMap<i64, Sighting>>) -> Answer {
        let mut answer = Answer::default();
        let why_truncated = self.checker.facts.cut.as_deref();
        let mut unmatched = 0;
        for (state, mut unsent) in self.checker.logs.iter().zip(unsent) {
            unsent.extend(state.phantoms.iter().map(|(offset, seen)| (*offset, *seen)));
            // If the history is truncated, their sends may be in the missing part.
            if why_truncated.is_some() {
                let before = unsent.len();
                let known = |seen: &Sighting| self.checker.records.is_sent(seen.id);
                unsent.retain(|_, seen| seen.sent_to.is_some() || known(seen));
                unmatched += (before - unsent.len()) as u64;
            }
            self.add_sightings(Kind::Phantom, state, unsent.iter(), &mut answer, |run| {
                let (first, seen) = run[0];
                let origin = match seen.sent_to {
                    Some(log) => format!("it was sent to {}", self.checker.log_name(log)),
                    None => "no client sent it there".to_string(),
                };
                format!(
                    "{} with this run's stamp {} read from {} without having been sent to it: \
                     at offset {}, sequence {} of session {} ({origin}).",
                    count_of(run.len() as u64, "record"),
                    were(run.len() as u64),
                    self.checker.log_name(state.log),
                    offset(first),
                    number(seen.id.sequence),
                    seen.id.session.0,
                )
            });
        }
        if unmatched > 0 {
            answer.unknown = Some(format!(
                "{} {} read whose sends are not in the history, which is truncated: {}",
                count_of(unmatched, "record"),
                were(unmatched),
                why_truncated.unwrap_or_default()
            ));
        }
        answer
    }

    /// Counts the sightings, and adds a finding for each run of them at consecutive offsets.
    fn add_sightings<'s>(
        &self,
        kind: Kind,
        state: &LogState,
        seen: impl Iterator<Item = (&'s i64, &'s Sighting)>,
        answer: &mut Answer,
        because: impl Fn(&[(i64, Sighting)]) -> String,
    ) {
        let seen: Vec<(i64, Sighting)> = seen.map(|(offset, seen)| (*offset, *seen)).collect();
        for run in seen.chunk_by(|(before, _), (next, _)| *next == before + 1) {
            answer.count += run.len() as u64;
            if answer.findings.len() >= self.checker.options.findings_max {
                continue;
            }
            let (first, first_seen) = run[0];
            let evidence = model::finding::Evidence {
                index: None,
                at_ms: u64::from(first_seen.at_ms),
                what: "polled".into(),
                session: first_seen.reader.0,
                id: Some(first_seen.id),
                offset: Some(first),
                broker: None,
            };
            answer.findings.push(Finding {
                cycle: Vec::new(),
                kind,
                log: state.log,
                topic: self.checker.topic_name(state.log),
                count: run.len() as u64,
                first_offset: Some(first),
                last_offset: run.last().map(|(offset, _)| *offset),
                ids: run
                    .iter()
                    .take(self.checker.options.ids_max)
                    .map(|(_, seen)| seen.id)
                    .collect(),
                outcome: None,
                first_ack_ms: None,
                last_ack_ms: None,
                last_sent_ms: None,
                because: because(run),
                evidence: vec![evidence],
            });
        }
    }
}

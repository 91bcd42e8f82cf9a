//! Findings about missing records, duplicates, phantoms, and offsets with different values.
//!
//! A *row* is one value at one offset of a key, and the *main* row of a value has its writer
//! ([`super::logs`]). A *position* is the rank of an offset ([`super::order`]).

use super::Cleanup;
use super::findings::{FindingBuilder, offsets};
use super::ids::{KeyId, OperationId, ProcessId, RowId};
use super::logs::{Log, SendState};
use super::report::Answer;
use super::table::DoneKind;
use crate::prose::{count_of, them, were};
use model::finding::{Finding, Kind};
use model::operation::Stage;
use rustc_hash::{FxHashMap, FxHashSet};

/// The most offsets or values that one finding names.
const ROWS_SHOWN_MAX: usize = 8;
/// The most other keys that the finding of a phantom names.
const KEYS_SHOWN_MAX: usize = 3;

/// A record that no poll returned.
#[derive(Clone, Copy)]
struct MissingRecord {
    /// Its first position; findings are sorted by it.
    position: Option<u32>,
    main: RowId,
    send_state: SendState,
    /// Retention or compaction may have removed it.
    excused: bool,
}

impl MissingRecord {
    /// Whether the next missing record belongs to the same finding.
    fn is_continued_by(&self, next: &MissingRecord) -> bool {
        let follows = next.position == self.position.map(|position| position + 1);
        follows && self.send_state == next.send_state && self.excused == next.excused
    }
}

/// The missing records of one key.
struct MissingRecords {
    key: KeyId,
    missing: Vec<MissingRecord>,
    /// The highest record that was read, which proves that readers skipped the ones before it.
    bound: Option<RowId>,
}

/// By key: reads that started at the beginning of the log, as the operation and the offset of its
/// first record.
pub(super) type Beginnings = FxHashMap<KeyId, Vec<(OperationId, i64)>>;

impl FindingBuilder<'_> {
    pub(super) fn lost(&mut self) -> Answer {
        let beginnings = self.beginnings();
        let missing_records: Vec<MissingRecords> =
            self.logs.keys().filter_map(|key| self.lost_in(key, &beginnings)).collect();
        let bounds: Vec<(KeyId, RowId)> =
            missing_records.iter().filter_map(|in_key| Some((in_key.key, in_key.bound?))).collect();
        self.find_readers(&bounds);
        self.missing(Kind::LostWrite, &missing_records)
    }

    pub(super) fn unseen(&mut self) -> Answer {
        let beginnings = self.beginnings();
        let missing_records: Vec<MissingRecords> = self
            .logs
            .keys()
            .filter_map(|key| {
                let log = self.logs.get(key);
                let missing = log
                    .mains()
                    .filter(|main| log.send_state(*main) == SendState::Ok && !log.is_polled(*main))
                    .map(|main| self.missing_record(key, log, main, &beginnings))
                    .collect();
                sorted(key, missing, None)
            })
            .collect();
        self.missing(Kind::Unseen, &missing_records)
    }

    /// The records of a key that took effect and that no poll returned, although an ok poll
    /// returned a later one.
    fn lost_in(&self, key: KeyId, beginnings: &Beginnings) -> Option<MissingRecords> {
        let log = self.logs.get(key);
        let order = &self.orders[key.index()];
        let read = log.mains().filter(|main| log.is_polled_ok(*main));
        let (highest_position, highest) =
            read.filter_map(|main| Some((order.extent(log, main)?.first, main))).max()?;
        let missing = log
            .mains()
            .filter(|main| {
                let passed =
                    order.extent(log, *main).is_some_and(|extent| extent.last <= highest_position);
                let committed = |writer| self.table.done(writer).committed;
                let took_effect = log.send_state(*main) == SendState::Ok
                    || log.writer(*main).is_some_and(committed);
                passed && took_effect && !log.is_polled(*main)
            })
            .map(|main| self.missing_record(key, log, main, beginnings))
            .collect();
        // A duplicated value has several rows. Prefer its row at that position.
        let row = order.row_at(highest_position);
        let bound = if log.main(row) == highest { row } else { highest };
        sorted(key, missing, Some(bound))
    }

    fn missing_record(
        &self,
        key: KeyId,
        log: &Log,
        main: RowId,
        beginnings: &Beginnings,
    ) -> MissingRecord {
        let position = self.orders[key.index()].extent(log, main).map(|extent| extent.first);
        let excused = match self.options.cleanup {
            None => false,
            Some(Cleanup::Compact) => true,
            Some(Cleanup::Delete) => {
                let writer = log.writer(main).unwrap_or(OperationId(0));
                self.offset(key, main).is_some_and(|at| is_removable(beginnings, key, writer, at))
            }
        };
        MissingRecord { position, main, send_state: log.send_state(main), excused }
    }

    /// Finds the reads that started at the beginning of a log. The result is empty unless retention
    /// may remove records, because only then the start of a log matters.
    pub(super) fn beginnings(&self) -> Beginnings {
        let mut beginnings = Beginnings::default();
        if self.options.cleanup != Some(Cleanup::Delete) {
            return beginnings;
        }
        // Readers that have received nothing of a key since their seek to its beginning.
        let mut sought: FxHashSet<(ProcessId, KeyId)> = FxHashSet::default();
        for number in self.table.ids() {
            let done = self.table.done(number);
            if done.kind != DoneKind::Records {
                let Some(assignment) = self.table.assignment(done) else { continue };
                if assignment.seek_to_beginning && done.stage == Stage::Ok {
                    sought.extend(assignment.keys.iter().map(|key| (done.process, *key)));
                }
                continue;
            }
            for run in self.table.runs(number) {
                if sought.remove(&(done.process, run.key))
                    && let Some(offset) = self.offset(run.key, run.row)
                {
                    beginnings.entry(run.key).or_default().push((number, offset));
                }
            }
        }
        beginnings
    }

    /// Creates one finding for each run of records with consecutive positions and the same outcome.
    fn missing(&self, kind: Kind, missing_records: &[MissingRecords]) -> Answer {
        let mut answer = Answer::default();
        let all = || missing_records.iter().flat_map(|in_key| &in_key.missing);
        let excused = all().filter(|missing| missing.excused).count() as u64;
        let certain = all().count() as u64 - excused;
        answer.count = if certain > 0 { certain } else { excused };
        if excused > 0 {
            let removed = format!("{} {}", self.removal_text(), count_of(excused, "record"));
            answer.unknown = (certain == 0).then(|| removed.clone());
            answer.note = (certain > 0).then(|| format!("not counted: {removed}"));
        }
        for in_key in missing_records {
            for part in in_key.missing.chunk_by(MissingRecord::is_continued_by) {
                if answer.findings.len() >= self.options.findings_max {
                    return answer;
                }
                answer.findings.push(self.missing_finding(kind, in_key, part));
            }
        }
        answer
    }

    fn missing_finding(
        &self,
        kind: Kind,
        in_key: &MissingRecords,
        part: &[MissingRecord],
    ) -> Finding {
        let (key, log) = (in_key.key, self.logs.get(in_key.key));
        let (first, last) = (part[0], part[part.len() - 1]);
        let count = part.len() as u64;
        let place = offsets(self.offset(key, first.main), self.offset(key, last.main));
        let outcome = if first.send_state == SendState::Ok { "ok" } else { "info" };
        let which = format!("{} of {} ({place})", count_of(count, "record"), self.key(key));
        let was = were(count);
        let sent = match first.send_state {
            SendState::Ok => format!("{which} {was} acknowledged"),
            _ => format!(
                "{which} belong to an indeterminate operation that took effect: \
                another of its records was read"
            ),
        };
        let rest = match (kind, in_key.bound) {
            (Kind::LostWrite, Some(bound)) => {
                let reader = match self.readers.get(&(key, bound)) {
                    Some(reader) => self.operation(*reader),
                    None => "a reader".to_owned(),
                };
                let later = self.place(key, bound);
                format!(
                    "No poll returned {}, but {reader} read a later record: {later}.",
                    them(count)
                )
            }
            _ => format!("No poll returned {}.", them(count)),
        };
        let mut because = format!("{sent}. {rest}");
        if first.excused {
            because += &format!(" But {} {}.", self.removal_text(), them(count));
        }
        let mut finding = self.finding(kind, key, count, because);
        finding.first_offset = self.offset(key, first.main);
        finding.last_offset = self.offset(key, last.main);
        let named = part.iter().take(self.options.ids_max);
        finding.ids = named.filter_map(|missing| self.id(key, missing.main)).collect();
        finding.outcome = Some(outcome.into());
        let times = part.iter().filter_map(|missing| log.writer(missing.main));
        let times = times.map(|writer| u64::from(self.table.done(writer).at_ms));
        if first.send_state == SendState::Ok {
            finding.first_ack_ms = times.clone().min();
            finding.last_ack_ms = times.max();
        }
        finding.evidence.extend(self.send_evidence(key, first.main));
        if count > 1 {
            finding.evidence.extend(self.send_evidence(key, last.main));
        }
        finding.evidence.extend(in_key.bound.and_then(|bound| self.read_evidence(key, bound)));
        finding
    }

    /// The possible cause of the removal, as the beginning of a sentence.
    fn removal_text(&self) -> &'static str {
        match self.options.cleanup {
            Some(Cleanup::Compact) => "compaction may have removed",
            _ => {
                "no later read from the beginning started at or below them, \
                 and retention may have removed"
            }
        }
    }

    pub(super) fn duplicates(&mut self) -> Answer {
        let mut answer = Answer::default();
        let mut kept = Vec::new();
        for key in self.logs.keys() {
            let log = self.logs.get(key);
            let has_second_row = |main: &RowId| log.rows_of_value(*main).nth(1).is_some();
            for main in log.mains().filter(has_second_row) {
                answer.count += 1;
                if kept.len() < self.options.findings_max {
                    kept.push((key, main));
                }
            }
        }
        let rows: Vec<(KeyId, RowId)> = kept
            .iter()
            .flat_map(|(key, main)| self.logs.get(*key).rows_of_value(*main).map(|row| (*key, row)))
            .collect();
        self.find_readers(&rows);
        answer.findings = kept.iter().map(|(key, main)| self.duplicate(*key, *main)).collect();
        answer
    }

    fn duplicate(&self, key: KeyId, main: RowId) -> Finding {
        let log = self.logs.get(key);
        let mut rows: Vec<RowId> = log.rows_of_value(main).collect();
        rows.sort_unstable_by_key(|row| log.row(*row).offset);
        let shown: Vec<String> =
            rows.iter().take(ROWS_SHOWN_MAX).map(|row| log.row(*row).offset.to_string()).collect();
        let more = rows.len().saturating_sub(shown.len());
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let because = format!(
            "Value {} was sent to {} once, but is there at offsets {}{more}.",
            self.value(key, main),
            self.key(key),
            shown.join(" and ")
        );
        let mut finding = self.finding(Kind::Duplicate, key, 1, because);
        finding.first_offset = rows.first().map(|row| log.row(*row).offset);
        finding.last_offset = rows.last().map(|row| log.row(*row).offset);
        finding.ids.extend(self.id(key, main));
        finding.evidence.extend(self.send_evidence(key, main));
        finding.evidence.extend(
            rows.iter().take(ROWS_SHOWN_MAX).filter_map(|row| self.read_evidence(key, *row)),
        );
        finding
    }

    pub(super) fn inconsistent_offsets(&mut self) -> Answer {
        let mut answer = Answer::default();
        let mut kept: Vec<(KeyId, Vec<RowId>)> = Vec::new();
        for key in self.logs.keys() {
            let log = self.logs.get(key);
            for rows in self.orders[key.index()].conflicts(log) {
                answer.count += 1;
                if kept.len() < self.options.findings_max {
                    kept.push((key, rows.to_vec()));
                }
            }
        }
        let rows: Vec<(KeyId, RowId)> =
            kept.iter().flat_map(|(key, rows)| rows.iter().map(|row| (*key, *row))).collect();
        self.find_readers(&rows);
        answer.findings = kept.iter().map(|(key, rows)| self.inconsistent(*key, rows)).collect();
        answer
    }

    fn inconsistent(&self, key: KeyId, rows: &[RowId]) -> Finding {
        let log = self.logs.get(key);
        let offset = log.row(rows[0]).offset;
        let values: Vec<String> = rows
            .iter()
            .take(ROWS_SHOWN_MAX)
            .map(|row| {
                let by = match self.readers.get(&(key, *row)) {
                    Some(reader) => format!("polled by {}", self.operation(*reader)),
                    None => match log.writer(log.main(*row)) {
                        Some(writer) => format!("acknowledged to {}", self.operation(writer)),
                        None => "never sent".into(),
                    },
                };
                format!("{} ({by})", self.value(key, *row))
            })
            .collect();
        let because = format!(
            "Offset {offset} of {} has the values {}.",
            self.key(key),
            values.join(" and ")
        );
        let mut finding = self.finding(Kind::InconsistentOffsets, key, 1, because);
        (finding.first_offset, finding.last_offset) = (Some(offset), Some(offset));
        for row in rows.iter().take(self.options.ids_max) {
            finding.ids.extend(self.id(key, *row));
            let read = self.read_evidence(key, *row);
            finding.evidence.extend(read.or_else(|| self.send_evidence(key, log.main(*row))));
        }
        finding
    }

    pub(super) fn phantoms(&mut self) -> Answer {
        let mut answer = Answer::default();
        let mut kept = Vec::new();
        for key in self.logs.keys() {
            let log = self.logs.get(key);
            let is_phantom =
                |main: &RowId| log.send_state(*main) == SendState::Unsent && log.is_polled(*main);
            for main in log.mains().filter(is_phantom) {
                answer.count += 1;
                if kept.len() < self.options.findings_max {
                    kept.push((key, main));
                }
            }
        }
        self.find_readers(&kept);
        answer.findings = kept.iter().map(|(key, main)| self.phantom(*key, *main)).collect();
        answer
    }

    fn phantom(&self, key: KeyId, main: RowId) -> Finding {
        let log = self.logs.get(key);
        let elsewhere: Vec<String> = self
            .logs
            .keys()
            .filter(|other| *other != key && self.logs.get(*other).was_sent(log.atom(main)))
            .map(|other| self.key(other))
            .take(KEYS_SHOWN_MAX)
            .collect();
        let elsewhere = match elsewhere.len() {
            0 => "no client sent it".to_owned(),
            _ => format!("it was sent to {} instead", elsewhere.join(" and ")),
        };
        let reader = self.readers.get(&(key, main)).map(|reader| self.operation(*reader));
        let because = format!(
            "{} polled {} of {}, but {elsewhere}.",
            reader.unwrap_or_else(|| "A reader".into()),
            self.place(key, main),
            self.key(key)
        );
        let mut finding = self.finding(Kind::Phantom, key, 1, because);
        finding.first_offset = self.offset(key, main);
        finding.last_offset = self.offset(key, main);
        finding.evidence.extend(self.read_evidence(key, main));
        finding
    }
}

/// Whether every later read from the beginning of the log started above this offset, so that
/// retention may have removed its record.
pub(super) fn is_removable(
    beginnings: &Beginnings,
    key: KeyId,
    operation: OperationId,
    offset: i64,
) -> bool {
    let later = beginnings.get(&key).into_iter().flatten();
    later.filter(|(number, _)| *number > operation).all(|(_, begin)| offset < *begin)
}

/// Sorts the missing records by position, those without one last. `None`: there are none.
fn sorted(
    key: KeyId,
    mut missing: Vec<MissingRecord>,
    bound: Option<RowId>,
) -> Option<MissingRecords> {
    missing.sort_unstable_by_key(|missing| {
        (missing.position.is_none(), missing.position, missing.main)
    });
    (!missing.is_empty()).then_some(MissingRecords { key, missing, bound })
}

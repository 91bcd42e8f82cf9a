//! The kind `wrong-offset-for-time`, and the facts about tiered storage.
//!
//! The answer of a search by time is wrong if the record there is older than the time, or if an
//! earlier record of the log is at least as new as the time. A correct answer may be the offset of
//! a transaction's marker, or of another record that no reader received. Searches of topics with
//! LogAppendTime are not checked, because the history lacks their timestamps.

use super::fold::Row;
use super::*;
use crate::prose::{at, offset};
use crate::state::tiers::{TIMESTAMP_ERROR_MS, TieredLog};
use model::finding::{Evidence, SKIPPED_BY_SEARCH};
use model::tiers::{LogTiers, Search, TierFacts};

/// Within this time a new leader reports the log start offset to which its predecessor has deleted
/// remote segments.
const LOG_START_DELAY_MS: u32 = 5_000;

/// A record with its timestamp.
type Timed = (Row, i64);

/// The offset below which the leader claims to have only older records.
fn passed_until(search: &Search) -> i64 {
    search.found.unwrap_or(search.end).min(search.end)
}

/// Whether a record with this timestamp is certainly not older than the time of the search.
fn is_match(search: &Search, timestamp_ms: i64) -> bool {
    timestamp_ms.saturating_sub(TIMESTAMP_ERROR_MS) >= search.timestamp_ms
}

impl FinalAnalysis<'_> {
    /// What was observed of a log's tiers. `None`: the run did not test tiered storage, or the
    /// log's topic does not have it.
    pub(super) fn tiers_of(&self, log: LogRef) -> Option<&TieredLog> {
        let tiers = self.checker.tiers.as_ref()?.logs.get(&log)?;
        self.checker.settings_since(log, 0).any(TopicSettings::is_tiered).then_some(tiers)
    }

    /// The logs whose searches can be checked, each with its index.
    fn searched_logs(&self) -> impl Iterator<Item = (u32, &TieredLog)> {
        (0..).zip(&self.checker.logs).filter_map(|(index, state)| {
            let mut settings = self.checker.settings_since(state.log, 0);
            let has_create_time =
                settings.all(|known| known.message_timestamp_type == "CreateTime");
            Some((index, self.tiers_of(state.log).filter(|_| has_create_time)?))
        })
    }

    pub(super) fn wrong_offsets_for_times(&self) -> Answer {
        let mut answer = Answer::default();
        for (log, tiers) in self.searched_logs() {
            let mut searches = tiers.searches.clone();
            searches.sort_by_key(|(_, search)| passed_until(search));
            // One pass over the log shows which searches need a closer look.
            let mut records = self.timed_records(log, 0, i64::MAX).peekable();
            let mut newest_ms = i64::MIN;
            for (at_ms, search) in &searches {
                let until = passed_until(search);
                let is_passed = |(row, _): &Timed| row.offset.is_none_or(|offset| offset < until);
                while let Some((_, timestamp_ms)) = records.next_if(is_passed) {
                    newest_ms = newest_ms.max(timestamp_ms);
                }
                let may_have_missed = is_match(search, newest_ms);
                let missed =
                    if may_have_missed { self.missed_record(log, *at_ms, search) } else { None };
                if let Some(proof) = missed.or_else(|| self.too_old_record(log, search)) {
                    answer.count += 1;
                    answer.findings.push(self.wrong_answer(*at_ms, search, proof));
                }
            }
        }
        answer
    }

    /// The records in `[from, to)` about which all readers agree.
    fn timed_records(&self, log: u32, from: i64, to: i64) -> impl Iterator<Item = Timed> {
        let Checker { logs, offsets, records, tiers, .. } = self.checker;
        let table = &logs[log as usize].table;
        table.range(offsets, from, to).filter_map(move |(offset, occupant)| {
            if occupant == FOREIGN || table.conflicts.contains_key(&offset) {
                return None;
            }
            let slot = Slot(occupant);
            let record = records.get(slot);
            if !record.is_sent() {
                return None;
            }
            let timestamp_ms = tiers.as_ref()?.timestamp_ms(records.id(slot), record.sent_ms)?;
            Some((Row::new(log, Some(offset), slot), timestamp_ms))
        })
    }

    /// The first record that the search has passed although it matches.
    fn missed_record(&self, log: u32, at_ms: u32, search: &Search) -> Option<Timed> {
        let trims = self.checker.logs[log as usize].trims.iter();
        let until_ms = at_ms.saturating_add(LOG_START_DELAY_MS);
        let starts = trims.take_while(|trim| trim.at_ms <= until_ms).map(|trim| trim.start);
        let log_start = starts.fold(search.start, i64::max);
        self.timed_records(log, log_start, passed_until(search))
            .find(|(_, timestamp_ms)| is_match(search, *timestamp_ms))
    }

    /// The record that the search has found although it does not match.
    fn too_old_record(&self, log: u32, search: &Search) -> Option<Timed> {
        let found = search.found?;
        self.timed_records(log, found, found.saturating_add(1)).find(|(_, timestamp_ms)| {
            timestamp_ms.saturating_add(TIMESTAMP_ERROR_MS) < search.timestamp_ms
        })
    }

    fn wrong_answer(&self, at_ms: u32, search: &Search, (row, timestamp_ms): Timed) -> Finding {
        let (relation, effect) = match timestamp_ms < search.timestamp_ms {
            true => ("older", "receives records from before that time"),
            false => ("newer", "skips it"),
        };
        let because = format!(
            "A search of {} for timestamp {} returned {} {}, while the log had offsets {} to {}. \
             The record at offset {} is {} ms {relation} than that timestamp. A consumer that \
             follows the answer {effect}.",
            self.name_of(row.log),
            search.timestamp_ms,
            search.found.map_or("no offset".into(), |found| format!("offset {}", offset(found))),
            at(at_ms),
            offset(search.start),
            offset(search.end.saturating_sub(1)),
            offset(row.offset.unwrap_or(UNKNOWN_OFFSET)),
            number(timestamp_ms.abs_diff(search.timestamp_ms)),
        );
        let mut finding = self.finding(Kind::WrongOffsetForTime, &[row], because);
        if timestamp_ms >= search.timestamp_ms {
            finding.evidence.push(Evidence {
                at_ms: at_ms.into(),
                what: SKIPPED_BY_SEARCH.into(),
                session: 0,
                id: None,
                offset: row.offset,
                index: None,
                broker: None,
            });
            finding.evidence.sort_by_key(|step| step.at_ms);
        }
        finding
    }

    pub(super) fn tier_facts(&self) -> Option<TierFacts> {
        let tiers = self.checker.tiers.as_ref()?;
        let mut facts = tiers.facts.clone();
        facts.reads.sort_by_key(|read| read.began_ms);
        facts.logs.extend(tiers.logs.iter().map(|(log, known)| LogTiers {
            log: *log,
            topic: self.checker.topic_name(*log),
            is_tiered: self.tiers_of(*log).is_some(),
            offsets: known.offsets.clone(),
            remote_records: known.remote_records,
        }));
        for (_, log) in self.searched_logs() {
            let is_remote = |(at_ms, search): &&(u32, Search)| {
                search.found.is_some_and(|found| found < log.at((*at_ms).into()).local_start)
            };
            facts.searches += log.searches.len() as u64;
            facts.remote_searches += log.searches.iter().filter(is_remote).count() as u64;
        }
        Some(facts)
    }
}

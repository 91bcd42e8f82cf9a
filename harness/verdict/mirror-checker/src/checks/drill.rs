//! Measures each move of the drill's clients, and checks that its group skips nothing.
//!
//! Records that the other cluster did not have during the loss are the RPO, not skipped records.

use super::records::summary;
use crate::history::{Departure, LogRef, Site, TopicRef};
use crate::kind::Kind;
use crate::ledger::{Ledger, Ruling, Subject, counted};
use crate::log::{Key, Row};
use crate::observed::{Activity, Move, Observed, Topic};
use crate::report::{self, Rpo};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeSet;
use std::ops::Range;

/// The time of something that did not happen: later than every event.
const NEVER_MS: u32 = u32::MAX;

pub(crate) fn check(observed: &Observed, ledger: &mut Ledger) -> Vec<report::Move> {
    let drill = Drill::new(observed);
    let mut moves = Vec::new();
    for (index, step) in observed.moves.iter().enumerate() {
        let next_ms = observed.moves.get(index + 1).and_then(|next| drill.resumed_ms(next));
        let stay = drill.resumed_ms(step).unwrap_or(NEVER_MS)..next_ms.unwrap_or(NEVER_MS);
        let measured = drill.measure(step, &stay, ledger);
        if let Some(why) = why_incomplete(&measured) {
            ledger.note_unobserved(Subject::Failover, why);
        }
        moves.push(measured);
    }
    ledger.count_examined(Subject::Failover, moves.len());
    if !observed.is_drained {
        ledger.note_unobserved(
            Subject::Failover,
            "the drill's group did not reach the end of its logs",
        );
    } else if let count @ 1.. = drill.count_unprocessed() {
        let records = counted(count, "acknowledged record");
        ledger.note_unobserved(
            Subject::Failover,
            format!("the drill's group never processed {records}"),
        );
    }
    moves
}

/// Why the measurements of a move are incomplete; `None`: they are complete.
fn why_incomplete(step: &report::Move) -> Option<String> {
    let to = step.from.other();
    if step.producer_rto_ms.is_none() {
        return Some(format!("the drill's producers did not resume in every partition on {to}"));
    }
    if step.consumer_rto_ms.is_none() {
        return Some(format!("the drill's group did not resume in every partition on {to}"));
    }
    if step.skipped.is_none() {
        return Some(format!("the drill's logs on {to} were not read to the end"));
    }
    if step.rpo.is_none() && step.departure != Departure::Planned {
        return Some(format!("it is not known which records {to} had during the loss"));
    }
    None
}

#[derive(Clone, Copy)]
struct DrillLog<'a> {
    id: LogRef,
    topic: &'a Topic,
    activity: &'a Activity,
}

struct Drill<'a> {
    observed: &'a Observed,
    /// The logs that the drill's producers write to, and their copies.
    logs: Vec<DrillLog<'a>>,
    /// When each record was first processed.
    processed_ms: FxHashMap<Key, u32>,
}

impl<'a> Drill<'a> {
    fn new(observed: &'a Observed) -> Drill<'a> {
        let mut drill = Drill { observed, logs: Vec::new(), processed_ms: FxHashMap::default() };
        for (&number, topic) in &observed.topics {
            if topic.has_producers() || is_copy_of_drill_topic(observed, number) {
                for (&partition, activity) in &topic.activity {
                    let id = LogRef { topic: number, partition };
                    drill.logs.push(DrillLog { id, topic, activity });
                }
            }
        }
        for row in drill.logs.iter().flat_map(|log| &log.activity.processed) {
            let first_ms = drill.processed_ms.entry(row.key).or_insert(NEVER_MS);
            *first_ms = row.live_ms().unwrap_or(NEVER_MS).min(*first_ms);
        }
        drill
    }

    fn logs_on(&self, site: Site) -> impl Iterator<Item = DrillLog<'a>> {
        self.logs.iter().copied().filter(move |log| log.topic.site == site)
    }

    fn was_processed(&self, key: Key, before_ms: u32) -> bool {
        self.processed_ms.get(&key).is_some_and(|at_ms| *at_ms < before_ms)
    }

    /// When the group began on the other cluster. In a planned move it follows the producers.
    fn resumed_ms(&self, step: &Move) -> Option<u32> {
        let later = step.moved_ms?..NEVER_MS;
        let logs = self.logs_on(step.from.other());
        logs.filter_map(|log| processed_during(log.activity, &later).next()?.live_ms()).min()
    }

    /// Measures one move, and reports skipped records. `stay` is the time that the group spent on
    /// the other cluster.
    fn measure(&self, step: &Move, stay: &Range<u32>, ledger: &mut Ledger) -> report::Move {
        let is_repeat = |row: &Row| self.was_processed(row.key, stay.start);
        let producer_rto_ms = self.rto_ms(step, |activity| {
            let moved_ms = step.moved_ms?;
            activity.acknowledged.iter().map(|(_, at_ms)| *at_ms).find(|at_ms| *at_ms >= moved_ms)
        });
        let consumer_rto_ms = self.rto_ms(step, |activity| {
            processed_during(activity, stay).find(|row| !is_repeat(row))?.live_ms()
        });
        let rows =
            self.logs_on(step.from.other()).flat_map(|log| processed_during(log.activity, stay));
        let again: FxHashSet<Key> = rows.filter(|row| is_repeat(row)).map(|row| row.key).collect();
        let skipped = self.check_skipped(step, stay, ledger);
        report::Move {
            from: step.from,
            departure: step.departure,
            left_ms: step.left_ms.into(),
            moved_ms: step.moved_ms.map(u64::from),
            returned_ms: step.returned_ms.map(u64::from),
            rpo: if step.departure == Departure::Planned { None } else { self.rpo(step) },
            producer_rto_ms,
            consumer_rto_ms,
            read_again: consumer_rto_ms.map(|_| again.len() as u64),
            skipped: skipped.filter(|count| *count > 0 || consumer_rto_ms.is_some()),
        }
    }

    /// The recovery time: from the departure until the slowest partition has resumed, in any of the
    /// drill's topics. `resumed_ms` says when a log resumed. `None`: a partition never did.
    fn rto_ms(&self, step: &Move, resumed_ms: impl Fn(&Activity) -> Option<u32>) -> Option<u64> {
        let loaded = self.logs.iter().filter(|log| !log.activity.sent.is_empty());
        let partitions: BTreeSet<u32> = loaded.map(|log| log.id.partition).collect();
        let mut resumed = Vec::new();
        for partition in partitions {
            let logs = self.logs_on(step.from.other()).filter(|log| log.id.partition == partition);
            let first_ms = logs.filter_map(|log| resumed_ms(log.activity)).min()?;
            resumed.push(first_ms);
        }
        let slowest_ms = resumed.into_iter().max()?;
        Some(slowest_ms.saturating_sub(step.left_ms).into())
    }

    /// Reports the records that the group passed on the other cluster without having processed
    /// them, and returns their number. `None`: a log was not read far enough to know it.
    fn check_skipped(&self, step: &Move, stay: &Range<u32>, ledger: &mut Ledger) -> Option<u64> {
        let (mut count, mut is_known) = (0, true);
        for DrillLog { id, topic, activity } in self.logs_on(step.from.other()) {
            let reached = processed_during(activity, stay).map(|row| row.offset).max();
            // The group cannot skip anything in a log that it has read from its start.
            let distinct: FxHashSet<i64> =
                processed_during(activity, stay).map(|row| row.offset).collect();
            let has_read_from_start = reached == Some(distinct.len() as i64 - 1);
            is_known &= activity.log.bounds.is_some() || has_read_from_start;
            let Some(end) = reached.or(step.copy_ends.get(&id).copied()) else { continue };
            let passed = activity.log.rows.iter().take_while(|row| row.offset < end);
            let rows: Vec<_> =
                passed.filter(|row| !self.was_processed(row.key, stay.end)).collect();
            let is_removed = rows.iter().all(|row| row.offset < activity.log.start());
            let text = format!("after it had moved to {}, the drill's group skipped", topic.site);
            let Some(mut anomaly) = summary(Kind::Skipped, &text, rows, "log") else { continue };
            anomaly.at_ms = step.moved_ms;
            count += anomaly.count;
            let may_be_removed = is_removed || topic.is_compacted || topic.is_recreated;
            let ruling =
                Ruling::unknown_if(reached.is_none(), "it may not have read this log at all")
                    .or(Ruling::unknown_if(may_be_removed, "they may have been removed by then"));
            let losses = self.logs.iter().map(|log| Ruling::after_possible_loss(log.topic));
            ledger.add(topic, Some(id.partition), anomaly, losses.fold(ruling, Ruling::or));
        }
        is_known.then_some(count)
    }

    /// Counts the acknowledged records that the other cluster lacked during the loss. `None`: that
    /// is not known, or no record was acknowledged.
    fn rpo(&self, step: &Move) -> Option<Rpo> {
        let mut rpo = Rpo { records: 0, ms: 0, acknowledged: 0, copied_later: 0 };
        // A response that was on its way at the loss is an acknowledgement too.
        let until_ms = step.returned_ms.unwrap_or(NEVER_MS);
        let loaded = self.logs_on(step.from).filter(|log| !log.activity.sent.is_empty());
        for DrillLog { id, activity: source, .. } in loaded {
            let flow = self.observed.flows.iter().find(|flow| flow.source == id.topic)?;
            let topic = &self.observed.topics[&flow.copy];
            let copy = &topic.activity[&id.partition].log;
            if topic.is_recreated {
                return None;
            }
            let final_end = copy.bounds.as_ref()?.end;
            let end = match step.copy_ends.get(&LogRef { topic: flow.copy, ..id }) {
                Some(end) => *end,
                // The lost cluster never returned, so nothing was copied after the loss.
                None if step.returned_ms.is_none() => final_end,
                None => return None,
            };
            // In reverse, so that the map keeps the first offset of a repeated record.
            let kept = copy.rows.iter().rev().filter(|row| !topic.has_lost(copy, row));
            let first_offsets: FxHashMap<Key, i64> =
                kept.map(|row| (row.key, row.offset)).collect();
            for (key, at_ms) in source.acknowledged.iter().filter(|(_, at_ms)| *at_ms < until_ms) {
                rpo.acknowledged += 1;
                let offset = first_offsets.get(key);
                if offset.is_none_or(|offset| *offset >= end) {
                    rpo.records += 1;
                    rpo.copied_later += u64::from(offset.is_some());
                    rpo.ms = rpo.ms.max(step.left_ms.saturating_sub(*at_ms).into());
                }
            }
        }
        (rpo.acknowledged > 0).then_some(rpo)
    }

    /// Acknowledged records that were never processed, without those of a cluster that the clients
    /// have left for good.
    fn count_unprocessed(&self) -> u64 {
        let last = self.observed.moves.last();
        let lost = last.filter(|step| step.departure != Departure::Planned).map(|step| step.from);
        let logs = self.logs.iter().filter(|log| Some(log.topic.site) != lost);
        let acknowledged = logs.flat_map(|log| &log.activity.acknowledged);
        acknowledged.filter(|(key, _)| !self.processed_ms.contains_key(key)).count() as u64
    }
}

fn is_copy_of_drill_topic(observed: &Observed, topic: TopicRef) -> bool {
    let mut flows = observed.flows.iter().filter(|flow| flow.copy == topic);
    flows.any(|flow| observed.topics[&flow.source].has_producers())
}

/// The records of the log that the group processed in that time.
fn processed_during<'a>(
    activity: &'a Activity,
    time: &Range<u32>,
) -> impl Iterator<Item = &'a Row> {
    activity.processed.iter().filter(|row| row.live_ms().is_some_and(|ms| time.contains(&ms)))
}

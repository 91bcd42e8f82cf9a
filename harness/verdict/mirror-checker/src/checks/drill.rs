//! Measures each move of the drill's clients, and checks that its group skips nothing.
//!
//! Records that the other cluster did not have during the loss are the RPO, not skipped records.

use super::records::summary;
use crate::history::{Departure, LogRef, Site};
use crate::kind::Kind;
use crate::ledger::{Ledger, Ruling, Subject, counted};
use crate::log::{Key, Row};
use crate::observed::{Activity, Move, Observed, Topic};
use crate::report::{self, Rpo};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeSet;
use std::ops::Range;

pub(crate) fn check(observed: &Observed, ledger: &mut Ledger) -> Vec<report::Move> {
    let drill = Drill::new(observed);
    let moves = observed.moves.iter().enumerate().map(|(index, step)| {
        let next_ms = observed.moves.get(index + 1).and_then(|next| drill.resumed_ms(next));
        let stay = drill.resumed_ms(step).unwrap_or(u32::MAX)..next_ms.unwrap_or(u32::MAX);
        let measured = drill.measure(step, &stay, ledger);
        if let Some(why) = shortfall(&measured) {
            ledger.miss(Subject::Failover, why);
        }
        measured
    });
    let moves: Vec<_> = moves.collect();
    ledger.examine(Subject::Failover, moves.len());
    if !observed.is_drained {
        ledger.miss(Subject::Failover, "the drill's group did not reach the end of its logs");
    } else if let count @ 1.. = drill.unprocessed() {
        let records = counted(count, "acknowledged record");
        ledger.miss(Subject::Failover, format!("the drill's group never processed {records}"));
    }
    moves
}

/// Why the measurements of a move are incomplete; `None`: they are complete.
fn shortfall(step: &report::Move) -> Option<String> {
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
    log: LogRef,
    topic: &'a Topic,
    activity: &'a Activity,
}

struct Drill<'a> {
    observed: &'a Observed,
    /// Those that its producers write to, and their copies.
    logs: Vec<DrillLog<'a>>,
    /// When each record was first processed.
    processed_ms: FxHashMap<Key, u32>,
}

impl<'a> Drill<'a> {
    fn new(observed: &'a Observed) -> Drill<'a> {
        let mut drill = Drill { observed, logs: Vec::new(), processed_ms: FxHashMap::default() };
        for (&number, topic) in &observed.topics {
            let mut flows = observed.flows.iter().filter(|flow| flow.copy == number);
            if topic.has_producers() || flows.any(|flow| observed.topics_of(flow).0.has_producers())
            {
                for (&partition, activity) in &topic.activity {
                    let log = LogRef { topic: number, partition };
                    drill.logs.push(DrillLog { log, topic, activity });
                }
            }
        }
        for row in drill.logs.iter().flat_map(|log| &log.activity.processed) {
            let first_ms = drill.processed_ms.entry(row.key).or_insert(u32::MAX);
            *first_ms = row.live_ms().unwrap_or(u32::MAX).min(*first_ms);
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
        let later = step.moved_ms?..u32::MAX;
        let logs = self.logs_on(step.from.other());
        logs.filter_map(|log| during(log.activity, &later).next()?.live_ms()).min()
    }

    /// `stay`: the time that the group spent on the other cluster.
    fn measure(&self, step: &Move, stay: &Range<u32>, ledger: &mut Ledger) -> report::Move {
        let is_old = |row: &Row| self.was_processed(row.key, stay.start);
        let producer_rto_ms = self.rto_ms(step, |activity| {
            let moved_ms = step.moved_ms?;
            activity.acknowledged.iter().map(|(_, at_ms)| *at_ms).find(|at_ms| *at_ms >= moved_ms)
        });
        let consumer_rto_ms = self
            .rto_ms(step, |activity| during(activity, stay).find(|row| !is_old(row))?.live_ms());
        let rows = self.logs_on(step.from.other()).flat_map(|log| during(log.activity, stay));
        let again: FxHashSet<Key> = rows.filter(|row| is_old(row)).map(|row| row.key).collect();
        let skipped = self.skipped(step, stay, ledger);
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

    /// Until the last partition has resumed, in any of the drill's topics.
    fn rto_ms(&self, step: &Move, resumed_ms: impl Fn(&Activity) -> Option<u32>) -> Option<u64> {
        let loaded = self.logs.iter().filter(|log| !log.activity.sent.is_empty());
        let partitions: BTreeSet<u32> = loaded.map(|DrillLog { log, .. }| log.partition).collect();
        let mut slowest_ms = None;
        for partition in partitions {
            let logs = self
                .logs_on(step.from.other())
                .filter(|DrillLog { log, .. }| log.partition == partition);
            let first_ms = logs.filter_map(|log| resumed_ms(log.activity)).min()?;
            slowest_ms = slowest_ms.max(Some(first_ms));
        }
        Some(slowest_ms?.saturating_sub(step.left_ms).into())
    }

    fn skipped(&self, step: &Move, stay: &Range<u32>, ledger: &mut Ledger) -> Option<u64> {
        let (mut count, mut is_known) = (0, true);
        for DrillLog { log, topic, activity } in self.logs_on(step.from.other()) {
            let reached = during(activity, stay).map(|row| row.offset).max();
            // The group cannot skip anything in a log that it has read from its start.
            let distinct: FxHashSet<i64> = during(activity, stay).map(|row| row.offset).collect();
            is_known &= activity.log.bounds.is_some() || reached == Some(distinct.len() as i64 - 1);
            let Some(end) = reached.or(step.copy_ends.get(&log).copied()) else { continue };
            let passed = activity.log.rows.iter().take_while(|row| row.offset < end);
            let rows: Vec<_> =
                passed.filter(|row| !self.was_processed(row.key, stay.end)).collect();
            let is_removed = rows.iter().all(|row| row.offset < activity.log.start());
            let text = format!("after it had moved to {}, the drill's group skipped", topic.site);
            let Some(mut anomaly) = summary(Kind::Skipped, &text, rows, "log") else { continue };
            anomaly.at_ms = step.moved_ms;
            count += anomaly.count;
            let ruling =
                Ruling::unknown_if(reached.is_none(), "it may not have read this log at all").or(
                    Ruling::unknown_if(
                        is_removed || topic.is_compacted || topic.is_recreated,
                        "they may have been removed by then",
                    ),
                );
            let losses = self.logs.iter().map(|log| Ruling::after_loss(log.topic, false));
            ledger.add(topic, Some(log.partition), anomaly, losses.fold(ruling, Ruling::or));
        }
        is_known.then_some(count)
    }

    fn rpo(&self, step: &Move) -> Option<Rpo> {
        let mut rpo = Rpo { records: 0, ms: 0, acknowledged: 0, copied_later: 0 };
        // A response that was on its way at the loss is an acknowledgement too.
        let until_ms = step.returned_ms.unwrap_or(u32::MAX);
        let loaded = self.logs_on(step.from).filter(|log| !log.activity.sent.is_empty());
        for DrillLog { log, activity: source, .. } in loaded {
            let flow = self.observed.flows.iter().find(|flow| flow.source == log.topic)?;
            let topic = &self.observed.topics[&flow.copy];
            let copy = &topic.activity[&log.partition].log;
            if topic.is_recreated {
                return None;
            }
            let final_end = copy.bounds.as_ref()?.end;
            let end = match step.copy_ends.get(&LogRef { topic: flow.copy, ..log }) {
                Some(end) => *end,
                // The lost cluster never returned, so nothing was copied after the loss.
                None if step.returned_ms.is_none() => final_end,
                None => return None,
            };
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
    fn unprocessed(&self) -> u64 {
        let last = self.observed.moves.last();
        let lost = last.filter(|step| step.departure != Departure::Planned).map(|step| step.from);
        let logs = self.logs.iter().filter(|log| Some(log.topic.site) != lost);
        let acknowledged = logs.flat_map(|log| &log.activity.acknowledged);
        acknowledged.filter(|(key, _)| !self.processed_ms.contains_key(key)).count() as u64
    }
}

/// The records of the log that the group processed in that time.
fn during<'a>(activity: &'a Activity, time: &Range<u32>) -> impl Iterator<Item = &'a Row> {
    activity.processed.iter().filter(|row| row.live_ms().is_some_and(|ms| time.contains(&ms)))
}

//! Tests tiered storage during the load. Records where the local and the remote tier of each log
//! begin, and runs *historical readers*, which read old records from the remote tier. Each read
//! starts at a random offset, or at the result of a search by time.

use super::pollers::Pollers;
use crate::variant::ActiveVariant;
use admin::tiers::{self, TierObserver};
use admin::{Admin, AdminError};
use model::history::{Event, LogRef, TopicRef};
use model::random::Random;
use model::settings::Isolation;
use model::tiers::TierOffsets;
use running_time::background::Stop;
use running_time::wall_ms;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use suite::{Context, HistoricalReader};

const INTERVAL: Duration = Duration::from_secs(1);
/// The pause between two reads of a reader.
const PAUSE: Duration = Duration::from_millis(300);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);
const READERS: [(&str, Isolation); 2] =
    [("h1", Isolation::ReadCommitted), ("h2", Isolation::ReadUncommitted)];

/// The tiered logs, which the observer shares with the readers.
type Logs = Arc<Mutex<BTreeMap<LogRef, ObservedLog>>>;

#[derive(Default)]
struct ObservedLog {
    tiers: TierOffsets,
    /// High watermarks with the times of their observation, oldest first, from the log start offset
    /// on.
    ends: VecDeque<Position>,
}

/// An offset of a log, and a wall time that belongs to it.
struct Position {
    offset: i64,
    wall_ms: i64,
}

impl ObservedLog {
    fn update(&mut self, tiers: TierOffsets) {
        self.tiers = tiers;
        self.ends.retain(|end| end.offset > tiers.start);
        self.ends.push_back(Position { offset: tiers.end, wall_ms: wall_ms() });
    }

    /// Draws an offset that only the remote tier has, often its first or last one, and a time near
    /// the send of that record.
    fn draw_start(&self, random: &mut Random) -> Option<Position> {
        let last = self.tiers.remote_only().checked_sub(1)?;
        let offset = self.tiers.start.saturating_add_unsigned(match random.below(8) {
            0 | 1 => 0,
            2 => last,
            _ => random.between(0, last),
        });
        let next_end = self.ends.iter().find(|end| end.offset > offset)?;
        let earlier_ms = random.below(INTERVAL.as_millis() as u64);
        Some(Position { offset, wall_ms: next_end.wall_ms.saturating_sub_unsigned(earlier_ms) })
    }
}

pub fn start(variants: &[ActiveVariant]) -> Pollers {
    let mut pollers = Pollers::default();
    for ActiveVariant { context, bootstrap, .. } in
        variants.iter().filter(|variant| variant.tests_tiering)
    {
        let logs = Logs::default();
        for (name, isolation) in READERS {
            let mut reads = Reads {
                reader: HistoricalReader::new(name, context, isolation),
                admin: Admin::new(bootstrap, SEARCH_TIMEOUT),
                random: Random::new(context.seed, &format!("tiers/{name}")),
                logs: logs.clone(),
            };
            let context = context.clone();
            pollers.spawn(name, move |stop| {
                while stop.sleep(PAUSE) {
                    reads.read_once(&context, stop);
                }
            });
        }
        let (admin, context) = (Admin::new(bootstrap, INTERVAL), context.clone());
        pollers.spawn("tiers", move |stop| record_tiers(admin, &context, &logs, stop));
    }
    pollers
}

fn record_tiers(mut admin: Admin, context: &Context, logs: &Logs, stop: &Stop) {
    let mut observers: BTreeMap<TopicRef, TierObserver> = BTreeMap::new();
    while stop.sleep(INTERVAL) {
        let before = context.topic.current();
        for (topic, created) in context.current_topics().take(context.loaded_topics().len()) {
            let found = observers.entry(topic).or_default().observe(&mut admin, &created.name);
            // The offsets may be those of a re-created topic.
            if before.is_deleted || context.topic.current() != before {
                break;
            }
            for (partition, offsets) in found {
                let log = LogRef { topic, partition };
                context.history.note(Event::TiersSeen { log, offsets });
                if created.settings.is_tiered() {
                    let mut logs = logs.lock().expect("no holder of this lock panics");
                    logs.entry(log).or_default().update(offsets);
                }
            }
        }
    }
}

/// Chooses where one reader starts.
struct Reads {
    reader: HistoricalReader,
    admin: Admin,
    random: Random,
    logs: Logs,
}

impl Reads {
    /// Does nothing if there is nothing to read at present.
    fn read_once(&mut self, context: &Context, stop: &Stop) {
        let before = context.topic.current();
        let is_current = || !before.is_deleted && context.topic.current() == before;
        let Some((log, start)) = self.draw_start() else { return };
        let Some((_, topic)) = context.current_topics().find(|(topic, _)| *topic == log.topic)
        else {
            return;
        };
        let mut from = start.offset;
        let searches_by_time = self.random.below(2) == 0;
        if searches_by_time {
            match tiers::search(&mut self.admin, &topic.name, log.partition, start.wall_ms) {
                Ok(Some(search)) if is_current() => {
                    context.history.note(Event::Searched { log, search });
                    let Some(found) = search.found else { return };
                    from = found;
                }
                Ok(_) => return,
                Err(error) => {
                    context.history.note(Event::SearchFailed { log, error: error_name(error) })
                }
            }
        }
        let goes_on = || is_current() && !stop.is_set();
        // If no reader can start, the run lacks its proof, and is unknown.
        let _ = self.reader.read(topic, log, from, goes_on);
    }

    fn draw_start(&mut self) -> Option<(LogRef, Position)> {
        let logs = self.logs.lock().expect("no holder of this lock panics");
        let index = self.random.below(logs.len().max(1) as u64);
        let (log, observed) = logs.iter().nth(index as usize)?;
        Some((*log, observed.draw_start(&mut self.random)?))
    }
}

fn error_name(error: AdminError) -> String {
    match error {
        AdminError::Broker { code, .. } => code,
        _ => "no response".to_owned(),
    }
}

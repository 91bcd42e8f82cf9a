//! Records when log start offsets move during a run in which records may expire.
//!
//! At the end of a long run, retention would explain any missing record. These events show whether it did when the record disappeared.
//! On an external cluster, an operator may also change the retention during the run.

use super::load::Shared;
use super::log_bounds::{self, LogBounds};
use super::startup::{CreatedTopic, settings_in_force};
use admin::Admin;
use model::history::{Event, LogRef};
use plan::{Needs, Plan, TargetKind};
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);

pub fn recorded_during<T>(
    plan: &Plan,
    topics: &[CreatedTopic],
    shared: &Shared,
    run: impl FnOnce() -> T,
) -> T {
    let time = plan.time;
    let phases = [time.warm_up, time.baseline, time.run, time.heal, time.settle, time.check];
    let length_ms = phases.iter().fold(0, |sum: i64, phase| sum.saturating_add_unsigned(phase.0));
    let may_expire = topics.iter().any(|topic| topic.settings.may_expire(length_ms, i64::MAX));
    std::thread::scope(|scope| {
        let (_running, ended) = channel();
        // A broker whose clock was set ahead deletes early.
        if may_expire && !plan.needs().contains(&Needs::Clocks) {
            scope.spawn(move || record(topics, shared, &ended));
        }
        let (_running, ended) = channel();
        if plan.target.kind == TargetKind::External {
            scope.spawn(move || record_retention(plan, topics, shared, &ended));
        }
        run()
    })
}

fn record(topics: &[CreatedTopic], shared: &Shared, ended: &Receiver<()>) {
    let mut admin = Admin::new(&shared.bootstrap, INTERVAL);
    let mut starts = BTreeMap::new();
    while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let before = shared.topic.current();
        for (topic, created) in shared.current(topics) {
            let found = log_bounds::present(&mut admin, &created.name);
            // The offsets may be those of a re-created topic.
            if before.is_deleted || shared.topic.current() != before {
                break;
            }
            for (partition, LogBounds { leader_epoch, start, end }) in found {
                let log = LogRef { topic, partition };
                if start > starts.insert(log, start).unwrap_or(0) {
                    shared.recorder.note(Event::LogBounds {
                        log,
                        leader_epoch,
                        start,
                        end,
                        settled: false,
                    });
                }
            }
        }
    }
}

fn record_retention(plan: &Plan, topics: &[CreatedTopic], shared: &Shared, ended: &Receiver<()>) {
    let mut admin = Admin::new(&shared.bootstrap, INTERVAL);
    let mut known = BTreeMap::new();
    while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
        for (topic, created) in shared.current(topics) {
            let Ok(properties) = admin.topic_settings(&created.name) else { continue };
            let first = &created.settings;
            let (settings, _) = settings_in_force(plan, first.replication_factor, properties);
            let now = (settings.retention_ms, settings.retention_bytes);
            if known.insert(topic, now).unwrap_or((first.retention_ms, first.retention_bytes))
                != now
            {
                shared.recorder.note(Event::Settings { topic, settings });
            }
        }
    }
}

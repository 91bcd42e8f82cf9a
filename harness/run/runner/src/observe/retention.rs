//! Records when log start offsets move during a run in which records may expire.
//!
//! At the end of a long run, retention would explain any missing record. These events show whether
//! it did when the record disappeared.

use super::pollers::Pollers;
use crate::variant::ActiveVariant;
use admin::{Admin, log_bounds};
use model::admin::LogBounds;
use model::history::{Event, LogRef};
use plan::{Needs, Plan};
use running_time::background::Stop;
use std::collections::BTreeMap;
use std::time::Duration;
use suite::{Context, CreatedTopic};

const INTERVAL: Duration = Duration::from_secs(1);

pub fn start(plan: &Plan, variants: &[ActiveVariant]) -> Pollers {
    let mut pollers = Pollers::default();
    for ActiveVariant { context, bootstrap, .. } in variants {
        // A broker whose clock was set ahead deletes early.
        if may_expire(plan.time, &context.topics) && !plan.needs().contains(&Needs::Clocks) {
            let (admin, context) = (Admin::new(bootstrap, INTERVAL), context.clone());
            pollers.spawn("retention", move |stop| record_log_starts(admin, &context, stop));
        }
    }
    pollers
}

/// Whether retention may delete records within the longest time that the run can take.
fn may_expire(time: plan::Time, topics: &[CreatedTopic]) -> bool {
    let phases = [time.warm_up, time.baseline, time.run, time.heal, time.settle, time.check];
    let length_ms = phases.iter().fold(0, |sum: i64, phase| sum.saturating_add_unsigned(phase.0));
    let unlimited_bytes = i64::MAX;
    topics.iter().any(|topic| topic.settings.may_expire(length_ms, unlimited_bytes))
}

fn record_log_starts(mut admin: Admin, context: &Context, stop: &Stop) {
    let mut starts = BTreeMap::new();
    while stop.sleep(INTERVAL) {
        let before = context.topic.current();
        for (topic, created) in context.current_topics() {
            let found = log_bounds::present(&mut admin, &created.name);
            // The offsets may be those of a re-created topic.
            if before.is_deleted || context.topic.current() != before {
                break;
            }
            for (partition, LogBounds { leader_epoch, start, end }) in found {
                let log = LogRef { topic, partition };
                let former_start = starts.insert(log, start).unwrap_or(0);
                if start > former_start {
                    context.history.note(Event::LogBounds {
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

//! Records the changes of the topics' settings on an external cluster.
//!
//! An operator may change a topic or the cluster's defaults during a run, and records are judged by
//! the settings of their time. A change is recorded only when a broker reports it.

use super::pollers::Pollers;
use crate::variant::ActiveVariant;
use admin::Admin;
use model::history::Event;
use plan::{Plan, TargetKind};
use running_time::background::Stop;
use std::collections::BTreeMap;
use std::time::Duration;
use suite::Context;
use targets::topics::settings_in_force;

/// The judge allows a change to be recorded one second late.
const INTERVAL: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

pub fn start(plan: &Plan, variants: &[ActiveVariant]) -> Pollers {
    let mut pollers = Pollers::default();
    if plan.target.kind != TargetKind::External {
        return pollers;
    }
    for ActiveVariant { context, bootstrap, .. } in variants {
        let (admin, context) = (Admin::new(bootstrap, REQUEST_TIMEOUT), context.clone());
        pollers.spawn("settings", move |stop| record_changes(admin, &context, stop));
    }
    pollers
}

fn record_changes(mut admin: Admin, context: &Context, stop: &Stop) {
    let mut known = BTreeMap::new();
    while stop.sleep(INTERVAL) {
        for (topic, created) in context.current_topics() {
            let Ok(properties) = admin.topic_settings(&created.name) else { continue };
            let first = &created.settings;
            let former = known.insert(topic, properties.clone());
            if *former.as_ref().unwrap_or(&first.properties) != properties {
                let settings =
                    settings_in_force(first.partitions, first.replication_factor, properties);
                context.history.note(Event::Settings { topic, settings });
            }
        }
    }
}
